/* SPDX-License-Identifier: MIT */
#include "fs/callers/proc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/kcmp.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/callers/inspector.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define PATH_SIZE 64

/* Return whether reading /proc/TID/name never blocks, and so is safe in the
 * event loop. */
static bool is_nonblocking_file(const char *name)
{
	static const char *const names[] = {"comm", "statm", "status",
					    "gid_map", NULL};
	const char *const *at = names;

	while (*at != NULL && strcmp(*at, name) != 0)
		at++;
	return *at != NULL;
}

static void format_proc_path(pid_t tid, const char *name, char path[PATH_SIZE])
{
	if (!is_nonblocking_file(name))
		assert(inspector_is_running());
	(void)snprintf(path, PATH_SIZE, "/proc/%d/%s", (int)tid, name);
}

static ssize_t read_as_string(int fd, char *text, size_t size)
{
	ssize_t n = fd < 0 ? -1 : pread(fd, text, size - 1, 0);

	text[n > 0 ? n : 0] = '\0';
	return n;
}

/* Return whether tid is a thread of the process pid, by testing with signal 0. Also
 * returns false if we may not signal that process. */
static bool is_thread_of(pid_t tid, pid_t pid)
{
	return syscall(SYS_tgkill, pid, tid, 0) == 0;
}

int proc_open(pid_t tid, const char *name)
{
	char path[PATH_SIZE];

	format_proc_path(tid, name, path);
	return open(path, O_RDONLY | O_CLOEXEC);
}

ssize_t proc_read(pid_t tid, const char *name, char *text, size_t size)
{
	int fd = proc_open(tid, name);
	ssize_t n = read_as_string(fd, text, size);

	if (fd >= 0)
		close(fd);
	return n;
}

ssize_t proc_readlink(pid_t tid, const char *name, char *text, size_t size)
{
	char path[PATH_SIZE];

	format_proc_path(tid, name, path);
	ssize_t n = readlink(path, text, size - 1);

	text[n > 0 ? n : 0] = '\0';
	return n;
}

/* Remove the newline from the contents of /proc/TID/comm. */
static bool trim_name(char name[PROC_NAME_SIZE])
{
	name[strcspn(name, "\n")] = '\0';
	return name[0] != '\0';
}

bool proc_name(pid_t tid, char name[PROC_NAME_SIZE])
{
	proc_read(tid, "comm", name, PROC_NAME_SIZE);
	return trim_name(name);
}

/* The open file belongs to one thread. Once that has exited, reading it fails, even if
 * its id was reused. */
bool proc_name_again(pid_t tid, char name[PROC_NAME_SIZE])
{
	static int fd = -1;
	static pid_t last_tid;

	if (tid != last_tid || read_as_string(fd, name, PROC_NAME_SIZE) <= 0) {
		fd_close(&fd);
		fd = proc_open(tid, "comm");
		last_tid = tid;
		read_as_string(fd, name, PROC_NAME_SIZE);
	}
	return trim_name(name);
}

bool proc_is_user_thread(pid_t tid)
{
	char n_pages[2];

	/* Try getpgid(2) first, which is much cheaper than /proc: kernel threads
	 * have no process group. A thread that we may not signal can be hidden in
	 * /proc, and must then count as one that cannot be inspected. */
	if (tid > 0 && getpgid(tid) > 0 && kill(tid, 0) == 0)
		return true;
	return proc_read(tid, "statm", n_pages, sizeof(n_pages)) > 0 &&
	       n_pages[0] != '0';
}

char proc_state(pid_t tid)
{
	static const char title[] = "\nState:\t";
	char status[256];

	proc_read(tid, "status", status, sizeof(status));
	const char *line = strstr(status, title);

	if (line != NULL)
		return line[strlen(title)];
	return kill(tid, 0) != 0 && errno == ESRCH ? 'X' : '?';
}

#define SIGNAL_BIT(signo) (UINT64_C(1) << ((signo)-1))

/* Parse the first 64 signals of the set with this label in /proc/TID/status. */
static uint64_t signal_set(const char *status, const char *label)
{
	const size_t n_digits = 16;
	const char *line = strstr(status, label);

	if (line == NULL)
		return 0;
	return strtoull(strchrnul(line + 1, '\n') - n_digits, NULL, 16);
}

/* The kernel turns a fatal signal into SIGKILL, but not if it dumps core, or if another
 * signal is already pending. */
int proc_has_fatal_signal(pid_t tid)
{
	char status[16 << 10]; /* the groups come before the signals */
	uint64_t harmless = SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) |
			    SIGNAL_BIT(SIGSTOP) | SIGNAL_BIT(SIGTSTP) |
			    SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU) |
			    SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH);

	proc_read(tid, "status", status, sizeof(status));
	if (strstr(status, "\nCapInh:") == NULL) /* it follows the signals */
		return -ESRCH;
	harmless |= signal_set(status, "\nSigBlk:") |
		    signal_set(status, "\nSigIgn:") |
		    signal_set(status, "\nSigCgt:");
	if (signal_set(status, "\nShdPnd:") & ~harmless)
		return 2;
	return (signal_set(status, "\nSigPnd:") & ~harmless) != 0;
}

/* /proc/TID/syscall reads "running" until the thread sleeps. The daemon may have
 * preempted the thread just after it sent its request, so poll the file. */
long proc_system_call(pid_t tid, unsigned wait_ms, char *text, size_t size)
{
	const unsigned pause_us = 50, tries_max = wait_ms * 1000 / pause_us;

	for (unsigned i = 0; i < tries_max; i++) {
		if (proc_read(tid, "syscall", text, size) <= 0)
			return -EACCES;
		if (strncmp(text, "running", strlen("running")) != 0)
			return strtol(text, NULL, 10);
		usleep(pause_us);
	}
	return -ETIMEDOUT;
}

uint64_t proc_argument(const char *text, unsigned position)
{
	for (unsigned i = 0; i < position && text != NULL; i++)
		text = strchr(text + 1, ' ');
	return text != NULL ? strtoull(text, NULL, 0) : 0;
}

static bool is_renameat(long number)
{
#ifdef SYS_renameat
	if (number == SYS_renameat)
		return true;
#endif
	return number == SYS_renameat2;
}

bool proc_renames_into(pid_t tid, const char *dir)
{
	const unsigned wait_ms = 500;
	char text[PATH_MAX], link[PATH_SIZE];

	if (!is_renameat(proc_system_call(tid, wait_ms, text, sizeof(text))))
		return false;
	int newdirfd = (int)proc_argument(text, 3);

	(void)snprintf(link, sizeof(link), "fd/%d", newdirfd);
	proc_readlink(tid, link, text, sizeof(text));
	const char *slash = strrchr(text, '/');

	return slash != NULL && strcmp(slash + 1, dir) == 0;
}

bool proc_renames_no_replace(pid_t tid)
{
	const unsigned wait_ms = 500;
	char text[256];

	if (proc_system_call(tid, wait_ms, text, sizeof(text)) != SYS_renameat2)
		return false;
	return (proc_argument(text, 5) & RENAME_NOREPLACE) != 0;
}

uint64_t proc_stat(pid_t tid, enum proc_field field)
{
	char text[2048];

	proc_read(tid, "stat", text, sizeof(text));
	return proc_stat_number(text, field);
}

/* A 32-bit kernel shows the XOR of the two halves of a 64-bit inode number. Only
 * a 32-bit build can run on such a kernel, so a 64-bit build does not accept this
 * form. */
bool proc_is_inode(const char *text, uint64_t ino)
{
	uint64_t shown = strtoull(text, NULL, 10);

	return shown == ino || (sizeof(long) < sizeof(ino) &&
				shown == (uint32_t)(ino ^ ino >> 32));
}

bool proc_shares_files(pid_t a, pid_t b)
{
	assert(inspector_is_running());
	return syscall(SYS_kcmp, a, b, KCMP_FILES, 0UL, 0UL) == 0;
}

/* Return the pid after this label near the start of /proc/TID/status, or -1. */
static pid_t read_status_pid(pid_t tid, const char *label)
{
	char text[256];

	proc_read(tid, "status", text, sizeof(text));
	const char *line = strstr(text, label);

	if (line == NULL)
		return -1;
	return (pid_t)strtol(line + strlen(label), NULL, 10);
}

pid_t proc_parent_of(pid_t tid)
{
	return read_status_pid(tid, "\nPPid:");
}

/* Reading /proc/TID/status is slow, so first test two guesses: tid belongs to the
 * process that the previous read found, or tid is a main thread. */
pid_t proc_process_of(pid_t tid)
{
	static thread_local pid_t last;

	if (last != 0 && is_thread_of(tid, last))
		return last;
	if (is_thread_of(tid, tid))
		return tid;
	pid_t pid = read_status_pid(tid, "\nTgid:");

	last = pid > 0 ? pid : 0;
	return last;
}

/* Open a file whose last word is the newest pid in our namespace. ns_last_pid needs
 * CONFIG_CHECKPOINT_RESTORE. An LXC container covers loadavg with a file of another
 * filesystem, which shows the host's pid. */
static int open_newest_pid(void)
{
	struct statfs fs;
	int fd = open("/proc/sys/kernel/ns_last_pid", O_RDONLY | O_CLOEXEC);

	if (fd >= 0)
		return fd;
	fd = open("/proc/loadavg", O_RDONLY | O_CLOEXEC);
	if (fstatfs(fd, &fs) != 0 || fs.f_type != PROC_SUPER_MAGIC)
		fd_close(&fd);
	return fd;
}

/* Opening the file costs more than reading it, so each thread keeps it open. */
pid_t proc_newest_pid(void)
{
	static thread_local int fd = -1;
	char text[128];

	if (fd < 0)
		fd = open_newest_pid();
	read_as_string(fd, text, sizeof(text));
	const char *blank = strrchr(text, ' ');

	return (pid_t)strtol(blank != NULL ? blank : text, NULL, 10);
}
