/* SPDX-License-Identifier: MIT */
#include "fs/callers/fate.h"

#include <assert.h>
#include <errno.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/callers/proc.h"

/* The first version of struct pidfd_info, which older headers lack. */
struct exit_info {
	uint64_t mask, cgroup;
	uint32_t ids[11];
	int32_t status;
};
static_assert(sizeof(struct exit_info) == 64);

#define GET_INFO  _IOWR(0xFF, 11, struct exit_info)
#define INFO_EXIT (1U << 3)

bool fate_watch_init(struct fate_watch *w, pid_t pid)
{
	w->pidfd = pid > 0 ? (int)syscall(SYS_pidfd_open, pid, 0) : -1;
	w->pid = w->pidfd >= 0 ? pid : 0;
	return w->pid != 0;
}

void fate_watch_finish(struct fate_watch *w)
{
	if (w->pid != 0)
		close(w->pidfd);
	w->pid = 0;
}

uint64_t fate_serial(const struct fate_watch *w)
{
	struct stat st;

	return fstat(w->pidfd, &st) == 0 ? st.st_ino : 0;
}

/* From then on, /proc/PID may describe another process. */
static bool is_reaped(const struct fate_watch *w)
{
	assert(w->pid != 0);
	return syscall(SYS_pidfd_send_signal, w->pidfd, 0, NULL, 0) != 0 &&
	       errno == ESRCH;
}

static enum fate fate_of_reaped(const struct fate_watch *w)
{
	struct exit_info info = {.mask = INFO_EXIT};
	bool is_known =
		ioctl(w->pidfd, GET_INFO, &info) == 0 && info.mask & INFO_EXIT;

	return is_known && WIFSIGNALED(info.status) ? FATE_KILLED : FATE_EXITED;
}

enum fate fate_of(const struct fate_watch *w)
{
	char n_pages[2];

	if (is_reaped(w))
		return fate_of_reaped(w);
	if (proc_read(w->pid, "statm", n_pages, sizeof(n_pages)) > 0)
		return n_pages[0] == '0' ? FATE_DYING : FATE_ALIVE;
	return is_reaped(w) ? fate_of_reaped(w) : FATE_ALIVE;
}

int fate_read_status(pid_t pid)
{
	return (int)proc_stat(pid, PROC_EXIT_CODE);
}

bool fate_is_killed(const struct fate_watch *w, int status)
{
	return is_reaped(w) ? fate_of_reaped(w) == FATE_KILLED
			    : WIFSIGNALED(status);
}
