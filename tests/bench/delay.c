/* SPDX-License-Identifier: MIT */
/* Runs a command on a slow disk.
 *
 *   delay MS COMMAND [ARG]...
 *
 * Each fsync and fdatasync of COMMAND waits for MS milliseconds before the kernel
 * carries it out. Go programs such as etcd ignore LD_PRELOAD, so this uses seccomp
 * notifications, which need root and Linux 5.19. COMMAND keeps our process ID. */
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#define N_THREADS 4 /* flushes that can wait at the same time */

static int listener, delay_ms;

static int intercept_flushes(void)
{
	struct sock_filter filter[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
	};
	struct sock_fprog program = {sizeof(filter) / sizeof(filter[0]),
				     filter};

	/* Go's frequent signals must not restart the delay. */
	return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
			    SECCOMP_FILTER_FLAG_NEW_LISTENER |
				    SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
			    &program);
}

static void *delay_flushes(void *unused)
{
	for (;;) {
		struct seccomp_notif flush = {0};

		if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &flush) != 0)
			continue; /* The caller was interrupted. */
		struct seccomp_notif_resp reply = {
			.id = flush.id,
			.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE,
		};

		poll(NULL, 0, delay_ms);
		ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
	}
	return unused;
}

static void supervise(pid_t parent)
{
	pthread_t thread;

	if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
		return;
	/* A disk does not wait for a processor. */
	if (setpriority(PRIO_PROCESS, 0, -20) != 0)
		err(1, "setpriority");
	for (int i = 1; i < N_THREADS; i++)
		if (pthread_create(&thread, NULL, delay_flushes, NULL) != 0)
			errx(1, "cannot create a thread");
	delay_flushes(NULL);
}

int main(int argc, char **argv)
{
	if (argc < 3)
		errx(64, "see the head of tests/bench/delay.c");
	delay_ms = (int)strtol(argv[1], NULL, 10);
	listener = intercept_flushes();
	if (listener < 0)
		err(1, "seccomp");
	pid_t parent = getpid();
	pid_t child = fork();

	if (child < 0)
		err(1, "fork");
	if (child == 0) {
		supervise(parent);
		return 1;
	}
	execvp(argv[2], argv + 2);
	err(1, "%s", argv[2]);
}
