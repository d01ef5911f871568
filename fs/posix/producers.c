/* SPDX-License-Identifier: MIT */
#include "fs/posix/producers.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/kcmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define FILES_MAX 1024 /* of a process, to look at while the loop waits */
#define NO_COPY	  INT_MAX

/* ---- What /proc knows ---- */

/* Read the beginning of the file whose path is in text into it. */
static bool read_into(char *text, size_t size)
{
	int fd = open(text, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, text, size - 1);

	if (fd >= 0)
		close(fd);
	text[n > 0 ? n : 0] = '\0';
	return n >= 0;
}

static bool read_proc(pid_t tid, const char *name, char *text, size_t size)
{
	(void)snprintf(text, size, "/proc/%d/%s", (int)tid, name);
	return read_into(text, size);
}

enum stage {
	STAGE_UNKNOWN, /* it is hidden from us, or in execve(2) */
	STAGE_RUNS,
	STAGE_EXITS,
};

/* Most files of a process wait for its execve(2), which may wait for us (fuse 1).
 * `statm` does not, and so comes first: a process that ends has no memory left,
 * and one that closes files in execve(2) has no code yet. */
static enum stage stage_of(pid_t tid)
{
	char text[256];
	char *at = text;

	if (tid == 0 || !read_proc(tid, "statm", text, sizeof(text)))
		return STAGE_UNKNOWN;
	if (text[0] == '0')
		return STAGE_EXITS;
	for (int i = 0; i < 3; i++) /* size, resident, shared */
		(void)strtoul(at, &at, 10);
	return strtoul(at, NULL, 10) != 0 ? STAGE_RUNS : STAGE_UNKNOWN;
}

/* Return the signal because of which a thread exits, or 0. */
static int signal_of(pid_t tid)
{
	enum {
		EXIT_CODE_FIELD = 52,
		SIGNAL_MASK = 0x7f
	};
	char text[2048];

	if (!read_proc(tid, "stat", text, sizeof(text)))
		return 0;
	const char *field = strrchr(text, ')'); /* the end of the second one */

	for (int i = 2; field != NULL && i < EXIT_CODE_FIELD; i++)
		field = strchr(field + 1, ' ');
	return field != NULL ? (int)(strtol(field, NULL, 10) & SIGNAL_MASK) : 0;
}

/* Signal 0 sends nothing. False also if we may not signal that process. */
static bool is_thread_of(pid_t tid, pid_t pid)
{
	return syscall(SYS_tgkill, pid, tid, 0) == 0;
}

/* Return the process of the thread tid; 0 if it is not known. /proc is slow, and
 * other producers wait meanwhile, so the two likely answers are tried first. */
static pid_t process_of(pid_t tid)
{
	static const char label[] = "\nTgid:";
	static pid_t last;
	char text[256];

	if (is_thread_of(tid, tid))
		return tid;
	if (is_thread_of(tid, last))
		return last;
	const char *line = read_proc(tid, "status", text, sizeof(text))
				   ? strstr(text, label)
				   : NULL;

	last = line != NULL ? (pid_t)strtol(line + strlen(label), NULL, 10) : 0;
	return last;
}

/* Return the id that was last given to a process; 0 if it is not known. */
static pid_t newest_pid(void)
{
	char text[128] = "/proc/loadavg";
	const char *last =
		read_into(text, sizeof(text)) ? strrchr(text, ' ') : NULL;

	return last != NULL ? (pid_t)strtol(last, NULL, 10) : 0;
}

/* Return whether the thread tid may have a child that is younger than the process
 * since. Ids wrap around. */
static bool has_child_since(pid_t tid, pid_t since)
{
	pid_t now = newest_pid();
	char text[4096];
	long pid;

	if (now == since && since != 0)
		return false;
	(void)snprintf(text, sizeof(text), "/proc/%d/task/%d/children",
		       (int)tid, (int)tid);
	if (!read_into(text, sizeof(text)) || strlen(text) == sizeof(text) - 1)
		return true;
	for (char *at = text; (pid = strtol(at, &at, 10)) > 0;)
		if (since != 0 && now > since ? pid > since && pid <= now
					      : pid > since || pid <= now)
			return true;
	return false;
}

/* Return whether a descriptor of the thread tid is known to have another inode
 * number than ino. Linux shows it from 5.14 on; stat(2) would call us. A kernel
 * with 32 bits folds the upper half into the lower. */
static bool is_other_inode(pid_t tid, int fd, uint64_t ino)
{
	static const char label[] = "\nino:";
	char text[256];

	(void)snprintf(text, sizeof(text), "/proc/%d/fdinfo/%d", (int)tid, fd);
	const char *line =
		read_into(text, sizeof(text)) ? strstr(text, label) : NULL;

	if (line == NULL)
		return false;
	uint64_t shown = strtoull(line + strlen(label), NULL, 10);

	return shown != ino && shown != (uint32_t)(ino ^ ino >> 32);
}

/* Return whether a descriptor is open for writing to a file with this name. Its
 * folder says nothing, since that may be mounted anywhere. The kernel may add
 * " (deleted)". The descriptor's name is added to seen, unless that is NULL. */
static bool is_named(int files, const char *number, const char *name,
		     struct open_files *seen)
{
	char path[PATH_MAX];
	ssize_t n = readlinkat(files, number, path, sizeof(path) - 1);

	path[n > 0 ? n : 0] = '\0';
	const char *base = strrchr(path, '/');
	size_t len = strlen(name);
	struct stat link;

	if (base != NULL && seen != NULL)
		buf_put(&seen->names, base, strlen(base));
	if (base == NULL || strncmp(++base, name, len) != 0 ||
	    (base[len] != '\0' && strcmp(base + len, " (deleted)") != 0))
		return false;
	return fstatat(files, number, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
	       (link.st_mode & S_IWUSR) != 0;
}

/* Return the lowest descriptor of the running thread tid for the file submit/name;
 * NO_COPY; or -1 if that is not known. The one that it is closing is gone
 * already. Root may list the descriptors of a process without being allowed to
 * read them, so `exe` is tried first. */
static int scan_files(pid_t tid, const char *name, uint64_t ino,
		      struct open_files *seen)
{
	char path[64], byte;
	const struct dirent *e;
	int found = NO_COPY;

	(void)snprintf(path, sizeof(path), "/proc/%d/exe", (int)tid);
	if (readlink(path, &byte, 1) < 0)
		return -1;
	(void)snprintf(path, sizeof(path), "/proc/%d/fd", (int)tid);
	DIR *files = opendir(path);

	if (files == NULL)
		return -1;
	for (int n = 0; found == NO_COPY && (e = readdir(files)) != NULL; n++) {
		int fd = (int)strtol(e->d_name, NULL, 10);

		if (n > FILES_MAX)
			found = -1;
		else if (e->d_name[0] != '.' &&
			 is_named(dirfd(files), e->d_name, name, seen) &&
			 !is_other_inode(tid, fd, ino))
			found = fd;
	}
	closedir(files);
	return found;
}

/* Threads usually share their descriptors, but need not. */
static bool shares_files(pid_t a, pid_t b)
{
	return syscall(SYS_kcmp, a, b, KCMP_FILES, 0UL, 0UL) == 0;
}

/* Like scan_files(), but skip the scan if shared proves that there is no copy. */
static int find_copy(pid_t tid, const char *name, uint64_t ino,
		     struct open_files *shared)
{
	if (shared == NULL)
		return scan_files(tid, name, ino, NULL);
	struct buf *names = &shared->names;
	char wanted[sizeof("/") + RING_NAME_MAX];

	(void)snprintf(wanted, sizeof(wanted), "/%s", name);
	if (shared->tid != 0 && names->len > 0 &&
	    memmem(names->base, names->len, wanted, strlen(wanted)) == NULL &&
	    shares_files(shared->tid, tid))
		return NO_COPY;
	names->len = 0;
	/* The kernel caches each thread's directory separately, so prefer one. */
	pid_t pid = process_of(tid);
	int copy = scan_files(shares_files(pid, tid) ? pid : tid, name, ino,
			      shared);

	shared->tid = copy == NO_COPY ? tid : 0;
	return copy;
}

/* ---- The list ---- */

/* Return the place of pid in the list, or its length. */
static size_t find(const struct producers *p, pid_t pid)
{
	size_t i = 0;

	while (i < p->n && p->all[i] != pid)
		i++;
	return i;
}

static bool is_producer(const struct producers *p, pid_t pid)
{
	return find(p, pid) < p->n || p->n == PRODUCERS_MAX;
}

static void add(struct producers *p, pid_t tid)
{
	if (is_producer(p, tid))
		return;
	pid_t pid = process_of(tid);

	if (!is_producer(p, pid))
		p->all[p->n++] = pid;
}

void producers_init(struct producers *p, pid_t tid)
{
	*p = (struct producers){.newest_pid = newest_pid()};
	add(p, tid);
}

void producers_write(struct producers *p, pid_t tid)
{
	p->is_written = true;
	p->lacks_note = p->is_doubtful = false;
	add(p, tid);
}

enum closing producers_close(struct producers *p, pid_t tid, const char *name,
			     uint64_t ino, struct open_files *shared)
{
	enum stage stage = stage_of(tid);

	if (stage == STAGE_UNKNOWN)
		return CLOSING_COPY;
	pid_t pid = process_of(tid);
	int signo = stage == STAGE_EXITS ? signal_of(tid) : 0;

	/* The death of a child that has merely inherited the file is harmless,
	 * unless no note ever comes: it may have had one in its buffer. One that
	 * dies of SIGPIPE has written to something else. */
	if (signo != 0) {
		p->lacks_note = !p->is_written;
		p->is_doubtful |= p->is_stdout && signo != SIGPIPE;
		return is_producer(p, pid) ? CLOSING_KILLED : CLOSING_BYSTANDER;
	}
	size_t at = find(p, pid);

	if (at == p->n || p->n == PRODUCERS_MAX)
		return CLOSING_COPY;
	int copy = stage == STAGE_EXITS ? NO_COPY
					: find_copy(tid, name, ino, shared);

	if (stage == STAGE_RUNS && at == 0)
		p->is_stdout = copy == STDOUT_FILENO;
	if (copy >= 0 && copy <= STDERR_FILENO)
		return CLOSING_REDIRECTS;
	if (copy != NO_COPY || has_child_since(tid, p->newest_pid))
		return CLOSING_COPY;
	p->all[at] = p->all[--p->n];
	return p->n == 0 && !p->lacks_note && !p->is_doubtful ? CLOSING_WHOLE
							      : CLOSING_COPY;
}

bool producers_is_exiting(pid_t tid)
{
	return stage_of(tid) == STAGE_EXITS;
}

bool producers_is_killed(pid_t tid)
{
	return producers_is_exiting(tid) && signal_of(tid) != 0;
}

enum ring_op_type producers_verdict(const struct producers *p, unsigned level)
{
	return p->is_doubtful && level >= RING_LEVEL_1_2 ? RING_PARK
							 : RING_OFFER;
}

void producers_save(const struct producers *p, struct buf *out)
{
	buf_u8(out, p->n);
	for (size_t i = 0; i < p->n; i++)
		buf_u32(out, (uint32_t)p->all[i]);
}

void producers_load(struct producers *p, struct bytes_in *in)
{
	p->n = (uint8_t)least(bytes_u8(in), PRODUCERS_MAX);
	for (size_t i = 0; i < p->n; i++)
		p->all[i] = (pid_t)bytes_u32(in);
}

uint8_t producers_get_flags(const struct producers *p)
{
	return p->is_written
		       ? (uint8_t)(1 | p->is_stdout << 1 | p->is_doubtful << 2)
		       : 0;
}

void producers_set_flags(struct producers *p, uint8_t flags)
{
	p->is_written = flags != 0;
	p->is_stdout = flags == 0 || (flags & 2) != 0; /* in doubt, park */
	p->is_doubtful = (flags & 4) != 0;
}
