/* SPDX-License-Identifier: MIT */
/* The groups of a caller. The kernel sends only one with a request. The others
 * are read from /proc, where a caller in an unrelated pid namespace is not
 * found.
 *
 * The kernel takes up to 20 ms to list the groups, and the loop waits for it.
 * Whoever has subordinate ids (subgid(5)) can join 65536 groups, in a user
 * namespace of his own. So after a long list, callers in other user namespaces
 * have only their main group for a while. */
#include "fs/posix/groups.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/log/log.h"
#include "gossip/base/util.h"

#define UNSEEN "only the main group of a caller counts, because "

enum {
	LONG_LIST = 16 << 10, /* bytes of a status */
	REST_MS = 1000,
};

/* Read the file name about a thread. It ends with a NUL; without such a thread
 * it contains nothing else. */
static struct text read_proc(pid_t tid, const char *name)
{
	char path[64], some[4096];
	struct text x = {0};
	ssize_t n;

	snprintf(path, sizeof(path), "/proc/%d/%s", (int)tid, name);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	while (fd >= 0 && (n = read(fd, some, sizeof(some))) > 0)
		text_add(&x, some, (size_t)n);
	if (fd >= 0)
		close(fd);
	text_add(&x, "", 1);
	return x;
}

static bool is_in_our_namespace(pid_t tid)
{
	struct text his = read_proc(tid, "gid_map");
	struct text ours = read_proc(getpid(), "gid_map");
	bool same = strcmp(his.base, ours.base) == 0;

	text_finish(&his);
	text_finish(&ours);
	return same;
}

/* Return whether the line of a status that begins with title contains id. */
static bool lists(const struct text *status, const char *title, unsigned id)
{
	const char *line = strstr(status->base, title);
	char *at = line == NULL ? NULL : (char *)line + strlen(title);

	while (at != NULL) {
		const char *begin = at;
		unsigned long n = strtoul(begin, &at, 10);

		if (at == begin)
			return false;
		if (n == id)
			return true;
	}
	return false;
}

bool groups_include(fuse_req_t req, gid_t gid)
{
	struct tree *t = fuse_req_userdata(req);
	const struct fuse_ctx *who = fuse_req_ctx(req);

	if (who->gid == gid)
		return true;
	uint64_t now_ms = boot_ms();

	if (who->pid == 0) {
		log_warning(UNSEEN "it is outside the daemon's pid namespace");
		return false;
	}
	if (now_ms < t->groups_rest_ms && !is_in_our_namespace(who->pid))
		return false;
	struct text status = read_proc(who->pid, "status");

	if (status.base[0] == '\0')
		log_warning(
			UNSEEN
			"/proc does not show it; with hidepid, the daemon "
			"needs CAP_SYS_PTRACE or the group in /proc's gid=");
	/* A worker thread of io_uring acts for its process, but has the groups
	 * of the time when it was made: perhaps those of root. */
	bool is_in = lists(&status, "\nUid:", who->uid) &&
		     lists(&status, "\nGroups:", gid);

	if (status.len > LONG_LIST)
		t->groups_rest_ms = now_ms + REST_MS;
	text_finish(&status);
	return is_in;
}
