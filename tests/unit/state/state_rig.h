/* SPDX-License-Identifier: MIT */
/* A state in a scratch folder, for the tests that open it again and again. The
 * order of the calls shows what the state guarantees after a crash, so fsync
 * and renameat of the program replace those of the C library. */
#ifndef TESTS_UNIT_STATE_STATE_RIG_H
#define TESTS_UNIT_STATE_STATE_RIG_H

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/daemon/state/state.h"
#include "tests/unit/check.h"

#define FILE_SIZE 512

static char folder[] = "/tmp/state_test.XXXXXX";
static char dir[64]; /* the state */
static char errmsg[RING_ERRMSG_SIZE];
static char calls[1024]; /* by the last open: "sync FILE" and "to FILE" */
static int fail_sync;	 /* the errno of every fsync */

static inline void note_call(const char *what, const char *name)
{
	size_t n = strlen(calls);

	snprintf(calls + n, sizeof(calls) - n, "%s %s, ", what, name);
}

/* ---- Replacements for the C library ---- */

int fsync(int fd)
{
	char path[64], target[512];

	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	ssize_t n = readlink(path, target, sizeof(target) - 1);
	target[n < 0 ? 0 : n] = '\0';
	const char *slash = strrchr(target, '/');
	note_call("sync", slash == NULL ? target : slash + 1);
	if (fail_sync != 0) {
		errno = fail_sync;
		return -1;
	}
	return (int)syscall(SYS_fsync, fd);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	note_call("to", to);
	return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
}

/* ---- Helpers ---- */

static inline const char *path_of(const char *name)
{
	static char path[128];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return path;
}

static inline size_t read_file(const char *name, char out[FILE_SIZE])
{
	FILE *f = fopen(path_of(name), "r");

	check(f != NULL, "%s", name);
	size_t n = fread(out, 1, FILE_SIZE - 1, f);
	out[n] = '\0';
	fclose(f);
	return n;
}

static inline void write_file(const char *name, const char *bytes, size_t n)
{
	FILE *f = fopen(path_of(name), "w");

	check(f != NULL && fwrite(bytes, 1, n, f) == n, "%s", name);
	fclose(f);
}

static inline bool exists(const char *name)
{
	return access(path_of(name), F_OK) == 0;
}

static inline void remove_state(void)
{
	static const char *const names[] = {
		"lock", "identity", "boot",  "identity.new", "boot.new",
		"wal",	"key",	    "place", "kernel"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		unlink(path_of(names[i]));
	rmdir(path_of("store"));
	rmdir(path_of("gossip"));
	rmdir(path_of("wal"));
	rmdir(dir);
}

static struct state_wish wish; /* for the next open */

static inline int open_state(struct state *s)
{
	errmsg[0] = calls[0] = '\0';
	int rc = state_open(dir, &wish, s, errmsg);
	check(rc <= 0, "%d", rc);
	check((rc == 0) == (errmsg[0] == '\0'), "'%s'", errmsg);
	return rc;
}

/* Open the state as a node that then serves. */
static inline void serve(struct state *s)
{
	check_int(open_state(s), 0);
	check_int(state_settle(s, errmsg), 0);
}

#define check_said(part)                                                       \
	check(strstr(errmsg, part) != NULL, "got '%s', want '%s'", errmsg, part)

static inline void state_rig_begin(void)
{
	check(mkdtemp(folder) != NULL, "%s", folder);
	snprintf(dir, sizeof(dir), "%s/state", folder);
}

static inline void state_rig_end(void)
{
	check(rmdir(folder) == 0, "%s: %d", folder, errno);
}

#endif
