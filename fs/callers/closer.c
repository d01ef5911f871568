/* SPDX-License-Identifier: MIT */
#include "fs/callers/closer.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/callers/proc.h"
#include "fs/callers/inspector.h"
#include "fs/vfs/vfs.h"

/* Scan at most this many descriptors of a process, since its close(2) is waiting. */
#define FILES_MAX   1024
#define SIGNAL_MASK 0x7f /* the signal number in a wait status */

/* The open files of the process that was scanned last. All closes in one inspection
 * began before that scan, so its result is valid for all of them. */
struct open_files {
	pid_t pid, tid; /* tid is 0 if the list is incomplete */
	/* The files' base names, each preceded by a slash. */
	struct buf names;
};

/* ---- On a helper thread ---- */

/* Return whether the thread tid is running or exiting. Most files in /proc/TID block
 * during an execve(2), which may itself be waiting for this inspection. `statm` never
 * blocks, so it is read first. It shows a total size of 0 for an exiting process, and a
 * text size of 0 for one that closes files in execve(2). */
static enum closer_stage read_thread_stage(pid_t tid)
{
	char text[256];
	char *at = text;

	if (tid == 0 || proc_read(tid, "statm", text, sizeof(text)) < 0)
		return CLOSER_HIDDEN;
	if (text[0] == '0')
		return CLOSER_EXITS;
	for (int i = 0; i < 3; i++) /* skip size, resident and shared */
		(void)strtoul(at, &at, 10);
	return strtoul(at, NULL, 10) != 0 ? CLOSER_RUNS : CLOSER_HIDDEN;
}

/* Return whether the thread tid may have a child whose pid is in the range (since,
 * now], allowing for wraparound. Returns true if the list of children cannot be read. */
static bool has_child_since(pid_t tid, pid_t since, pid_t now)
{
	char name[32], text[4096];
	long pid;

	if (now == since && since != 0)
		return false;
	(void)snprintf(name, sizeof(name), "task/%d/children", (int)tid);
	ssize_t n = proc_read(tid, name, text, sizeof(text));

	if (n < 0 || (size_t)n == sizeof(text) - 1)
		return true;
	for (char *at = text; (pid = strtol(at, &at, 10)) > 0;)
		if (since != 0 && now > since ? pid > since && pid <= now
					      : pid > since || pid <= now)
			return true;
	return false;
}

/* Return whether the descriptor fd of the thread tid is known to have an inode number
 * other than ino. fdinfo shows that number since Linux 5.14. stat(2) is not used,
 * because it would send a request to this daemon. */
static bool is_other_inode(pid_t tid, int fd, uint64_t ino)
{
	static const char label[] = "\nino:";
	char name[32], text[256];

	(void)snprintf(name, sizeof(name), "fdinfo/%d", fd);
	proc_read(tid, name, text, sizeof(text));
	const char *line = strstr(text, label);

	return line != NULL && !proc_is_inode(line + strlen(label), ino);
}

/* Return whether a descriptor is open for writing to a file with the base name `name`,
 * and add its base name to seen. files is the directory /proc/TID/fd, and number is the
 * descriptor's entry there. The rest of the path is ignored, because the directory may
 * be mounted anywhere. The kernel may append " (deleted)". */
static bool writes_to_name(int files, const char *number, const char *name,
			   struct open_files *seen)
{
	char path[PATH_MAX];
	ssize_t n = readlinkat(files, number, path, sizeof(path) - 1);

	path[n > 0 ? n : 0] = '\0';
	const char *base = strrchr(path, '/');
	size_t len = strlen(name);
	struct stat link;

	if (base != NULL)
		buf_put(&seen->names, base, strlen(base));
	if (base == NULL || strncmp(++base, name, len) != 0 ||
	    (base[len] != '\0' && strcmp(base + len, " (deleted)") != 0))
		return false;
	return fstatat(files, number, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
	       (link.st_mode & S_IWUSR) != 0;
}

/* Scan dir, which is /proc/TID/fd, and return the value for closer.copy.
 *
 * Since Linux 6.2, the size of that directory is the number of descriptors. If it
 * exceeds FILES_MAX, check only the standard streams: producers.c treats a
 * duplicate in any other descriptor like an unknown result. Use getdents64(2)
 * with a small buffer, because readdir(3) would fetch a thousand entries at
 * once. */
static int scan_fd_directory(int dir, pid_t tid, const struct closer *c,
			     struct open_files *seen)
{
	alignas(struct dirent64) char entries[1024];
	struct stat st;
	bool has_too_many = fstat(dir, &st) == 0 && st.st_size > FILES_MAX;
	int n_seen = 0;
	long size = 0;

	while ((size = syscall(SYS_getdents64, dir, entries, sizeof(entries))) >
	       0) {
		for (const char *at = entries; at < entries + size;) {
			const struct dirent64 *e = (const void *)at;
			int fd = (int)strtol(e->d_name, NULL, 10);

			at += e->d_reclen;
			if (e->d_name[0] == '.')
				continue;
			if (++n_seen > FILES_MAX ||
			    (has_too_many && fd > STDERR_FILENO))
				return -1;
			if (writes_to_name(dir, e->d_name, c->name, seen) &&
			    !is_other_inode(tid, fd, c->ino))
				return fd;
		}
	}
	return size == 0 ? CLOSER_NO_COPY : -1;
}

/* Return the lowest other descriptor through which the running thread of c can
 * write to the file, CLOSER_NO_COPY if there is none, or -1 if that is unknown. The
 * descriptor being closed is no longer listed. Root may be able to list
 * /proc/TID/fd but not read its links, so test that permission on `exe` first. */
static int find_duplicate_fd(const struct closer *c, struct open_files *seen)
{
	/* The kernel caches /proc/TID/fd separately for each thread. Use that of the
	 * main thread if it has the same descriptors. */
	bool is_shared = c->pid != c->tid && proc_shares_files(c->pid, c->tid);
	pid_t tid = is_shared ? c->pid : c->tid;
	char exe[2];

	if (proc_readlink(tid, "exe", exe, sizeof(exe)) < 0)
		return -1;
	int dir = proc_open(tid, "fd");

	if (dir < 0)
		return -1;
	seen->names.len = 0;
	int copy = scan_fd_directory(dir, tid, c, seen);

	close(dir);
	seen->pid = c->pid;
	seen->tid = copy == CLOSER_NO_COPY ? c->tid : 0;
	return copy;
}

/* Return whether the previous scan already proves that the thread of c is running, and
 * has no other descriptor for the file. That requires it to share the scanned
 * descriptor table, as threads usually do. An exiting thread fails this test, because
 * it detaches from its table before it closes any file. The main thread is excluded,
 * because a thread in execve(2) has become the main thread by the time it closes files. */
static bool is_covered_by_scan(const struct closer *c,
			       const struct open_files *seen)
{
	const struct buf *names = &seen->names;
	char wanted[sizeof("/") + RING_NAME_MAX];

	if (seen->tid == 0 || c->pid != seen->pid || c->tid == c->pid)
		return false;
	(void)snprintf(wanted, sizeof(wanted), "/%s", c->name);
	return (names->len == 0 || memmem(names->base, names->len, wanted,
					  strlen(wanted)) == NULL) &&
	       proc_shares_files(seen->tid, c->tid);
}

static void inspect_closer(struct closer *c, struct open_files *shared,
			   pid_t newest_pid)
{
	bool has_no_copy = is_covered_by_scan(c, shared);

	c->stage = has_no_copy ? CLOSER_RUNS : read_thread_stage(c->tid);
	if (c->stage == CLOSER_EXITS)
		c->signo =
			(int)(proc_stat(c->tid, PROC_EXIT_CODE) & SIGNAL_MASK);
	if (c->stage == CLOSER_HIDDEN || c->signo != 0 || !c->seeks_copies)
		return;
	c->copy = has_no_copy || c->stage == CLOSER_EXITS
			  ? CLOSER_NO_COPY
			  : find_duplicate_fd(c, shared);
	c->has_child = c->copy == CLOSER_NO_COPY &&
		       has_child_since(c->tid, c->newest_pid, newest_pid);
}

static void inspect_closers(void *payload, size_t size)
{
	struct closer *all = payload;
	struct open_files shared = {0};
	/* Read this only once: the closing threads are blocked, and so cannot
	 * fork. */
	pid_t newest_pid = proc_newest_pid();

	for (size_t i = 0; i < size / sizeof(*all); i++)
		inspect_closer(&all[i], &shared, newest_pid);
	free(shared.names.base);
}

/* ---- On the loop ---- */

struct closer_batch {
	size_t n;
	struct closer all[];
};

static void on_inspected(void *data, const void *payload)
{
	struct closer_batch *batch = data;
	const struct closer *all = payload != NULL ? payload : batch->all;

	for (size_t i = 0; i < batch->n; i++)
		all[i].done(all[i].call, &all[i]);
	free(batch);
}

void closer_inspect(const struct closer *all, size_t n)
{
	struct closer_batch *batch = xmalloc(sizeof(*batch) + n * sizeof(*all));

	batch->n = n;
	for (size_t i = 0; i < n; i++) {
		struct closer *c = &batch->all[i];

		*c = all[i];
		c->tid = c->call->pid;
		c->stage = CLOSER_ABANDONED;
		c->copy = -1;
	}
	inspector_start(all->call->tree->inspector,
			&(struct inspection){.uid = all->call->uid,
					     .payload = batch->all,
					     .size = n * sizeof(*all),
					     .run = inspect_closers,
					     .done = on_inspected,
					     .data = batch});
}
