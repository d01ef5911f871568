/* SPDX-License-Identifier: MIT */
#include "fs/ctl/nodes.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/cluster/cluster.h"
#include "fs/election/elect.h"
#include "fs/status/status.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

static int join(struct tree *t, const char *argument)
{
	return gossip_join(cluster_gossip(t->cluster), argument);
}

/* Leave the cluster. The node stops when its keys have moved and the other
 * members know that it leaves. If it leads an election, a command depends on
 * that here, which must end first. */
static int leave(struct tree *t, const char *argument)
{
	bool force = strcmp(argument, "force") == 0;

	if (!force && argument[0] != '\0')
		return -EINVAL;
	if (!force && elect_is_leading(t))
		return -EBUSY;
	return ring_leave(t->ring, boot_ms(), force);
}

static int stay(struct tree *t, const char *argument)
{
	if (argument[0] != '\0')
		return -EINVAL;
	return ring_stay(t->ring, boot_ms());
}

static int drain(struct tree *t, const char *argument)
{
	if (argument[0] != '\0')
		return -EINVAL;
	ring_drain(t->ring, boot_ms(), true);
	return 0;
}

static int resume(struct tree *t, const char *argument)
{
	int rc = stay(t, argument);

	if (rc == 0)
		ring_drain(t->ring, boot_ms(), false);
	return rc;
}

static int upgrade(struct tree *t, const char *argument)
{
	bool promotes = strcmp(argument, "promote") == 0;

	if ((!promotes && argument[0] != '\0') || t->on_upgrade == NULL)
		return -EINVAL;
	return t->on_upgrade(t->data_of_owner, promotes);
}

static int weight(struct tree *t, const char *argument)
{
	size_t n = strspn(argument, "0123456789");

	if (n == 0 || n > 5 || argument[n] != '\0')
		return -EINVAL;
	return ring_set_weight(t->ring, boot_ms(),
			       (uint32_t)strtoul(argument, NULL, 10));
}

static int forget(struct tree *t, const char *argument)
{
	return dir_peers_forget(t, argument, false);
}

static int key_add(struct tree *t, const char *argument)
{
	uint64_t id;

	return gossip_key_add(cluster_gossip(t->cluster),
			      argument[0] == '\0' ? NULL : argument, false,
			      &id);
}

static int key_put(struct tree *t, const char *argument)
{
	uint64_t id;

	return gossip_key_add(cluster_gossip(t->cluster), argument, true, &id);
}

/* Parse 16 hex digits. 0 or -EINVAL. */
static int parse_id(const char *s, uint64_t *out)
{
	static const char digits[] = "0123456789abcdef";

	*out = 0;
	if (strlen(s) != 16)
		return -EINVAL;
	for (; *s != '\0'; s++) {
		const char *digit = strchr(digits, *s);

		if (digit == NULL)
			return -EINVAL;
		*out = *out << 4 | (uint64_t)(digit - digits);
	}
	return 0;
}

static int key_use(struct tree *t, const char *argument)
{
	uint64_t id;
	int rc = parse_id(argument, &id);

	return rc == 0 ? gossip_key_use(cluster_gossip(t->cluster), id) : rc;
}

static int key_remove(struct tree *t, const char *argument)
{
	uint64_t id;
	int rc = parse_id(argument, &id);

	return rc == 0 ? gossip_key_remove(cluster_gossip(t->cluster), id) : rc;
}

static bool is_waiting_leave(const struct call *c, const char *verb,
			     const char *argument)
{
	return strcmp(verb, "leave") == 0 &&
	       (strcmp(argument, "wait") == 0 ||
		strcmp(argument, "force wait") == 0) &&
	       c->handle != NULL && (c->handle->flags & O_ACCMODE) == O_WRONLY;
}

int dir_ctl_admin(const struct call *c, const char *verb, const char *argument,
		  size_t len)
{
	static const struct {
		const char *verb;
		int (*run)(struct tree *t, const char *argument);
	} verbs[] = {
		{"join", join},	      {"leave", leave},
		{"stay", stay},	      {"drain", drain},
		{"resume", resume},   {"weight", weight},
		{"upgrade", upgrade}, {"forget", forget},
		{"key-add", key_add}, {"key-put", key_put},
		{"key-use", key_use}, {"key-remove", key_remove},
	};
	struct tree *t = c->tree;
	size_t i = 0;
	int rc = call_may_administer(c);

	if (rc != 0)
		return rc;
	if (t->cluster == NULL || c->queue != RING_TOP ||
	    strlen(argument) != len)
		return -EINVAL;
	if (is_waiting_leave(c, verb, argument)) {
		rc = leave(t, argument[0] == 'f' ? "force" : "");
		return rc != 0 ? rc : -EINPROGRESS;
	}
	while (strcmp(verbs[i].verb, verb) != 0) {
		i++;
		assert(i < sizeof(verbs) / sizeof(verbs[0]));
	}
	return verbs[i].run(t, argument);
}

/* ---- Callers of `leave wait` ---- */

struct leaver {
	struct call *call;
	struct leaver *next;
};

static struct leaver *leavers; /* a process has one tree */

static void answer_leaver(struct leaver *l, int rc)
{
	LL_DELETE(leavers, l);
	call_go_on(l->call);
	call_reply(l->call, rc);
	free(l);
}

static void on_left(void *leaver)
{
	answer_leaver(leaver, 0);
}

void dir_ctl_await_leave(struct call *c)
{
	struct leaver *l = xcalloc(1, sizeof(*l));

	l->call = c;
	LL_PREPEND(leavers, l);
	call_wait_long(c, on_left, l);
}

void dir_ctl_answer_leave(struct tree *t)
{
	struct ring_status status;

	if (leavers == NULL)
		return;
	ring_status(t->ring, &status);
	while (leavers != NULL && (status.has_left || !status.is_leaving))
		answer_leaver(leavers, status.has_left ? 0 : -EBUSY);
}
