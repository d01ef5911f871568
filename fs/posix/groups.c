/* SPDX-License-Identifier: MIT */
/* The kernel takes up to 20 ms to list the groups, and the loop waits for it.
 * A user with subordinate ids (subgid(5)) can join 65536 groups in a user
 * namespace. So after a long list, callers in other user namespaces have only
 * their primary group for a while. */
#include "fs/posix/groups.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/log/log.h"
#include "fs/callers/proc.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define UNSEEN                                                                 \
	"only the main group of a caller is checked (not its supplementary "   \
	"groups), because "

enum {
	LONG_LIST = 16 << 10, /* bytes of a status */
	REST_MS = 1000,
	/* How long a membership is remembered. Each request of a system call is
	 * checked, and reading /proc costs as much as a request. */
	MEMBER_MS = 100,
	N_MEMBERS = 256,
};

struct membership {
	struct groups_caller who;
	gid_t gid;
	uint64_t until_ms;
};

struct groups {
	uint64_t rest_ms; /* the end of the pause after a long list */
	struct membership recent[N_MEMBERS]; /* by hash of thread and group */
};

/* Read the file name about a thread. It ends with a NUL; without such a thread
 * it contains nothing else. */
static struct text read_proc(pid_t tid, const char *name)
{
	char some[4096];
	struct text x = {0};
	ssize_t n;

	int fd = proc_open(tid, name);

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

static bool is_remembered(const struct membership *m, struct groups_caller who,
			  gid_t gid, uint64_t now_ms)
{
	return now_ms < m->until_ms && m->gid == gid && m->who.tid == who.tid &&
	       m->who.uid == who.uid && m->who.gid == who.gid;
}

bool groups_include(struct groups **groups, struct groups_caller who, gid_t gid)
{
	if (who.gid == gid)
		return true;
	if (who.tid == 0) {
		log_warning(UNSEEN "it is outside the daemon's pid namespace");
		return false;
	}
	if (*groups == NULL)
		*groups = xcalloc(1, sizeof(**groups));
	struct groups *g = *groups;
	struct membership *m = &g->recent[((gid_t)who.tid + gid) % N_MEMBERS];
	uint64_t now_ms = boot_ms();

	if (is_remembered(m, who, gid, now_ms))
		return true;
	if (now_ms < g->rest_ms && !is_in_our_namespace(who.tid))
		return false;
	struct text status = read_proc(who.tid, "status");

	if (status.base[0] == '\0')
		log_warning(
			UNSEEN
			"/proc does not show it; with hidepid, the daemon "
			"needs CAP_SYS_PTRACE or the group in /proc's gid=");
	/* A worker thread of io_uring acts for its process, but has the groups
	 * of the time when it was made: perhaps those of root. */
	bool is_in = lists(&status, "\nUid:", who.uid) &&
		     lists(&status, "\nGroups:", gid);

	if (status.len > LONG_LIST)
		g->rest_ms = now_ms + REST_MS;
	else if (is_in)
		*m = (struct membership){who, gid, now_ms + MEMBER_MS};
	text_finish(&status);
	return is_in;
}
