/* SPDX-License-Identifier: MIT */
/* Requests from other nodes: the right side of the drawing in lines.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cluster/cluster.h"
#include "fs/rpc/file.h"
#include "fs/rpc/lines.h"
#include "gossip/base/bytes.h"
#include "gossip/base/name.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define PROBE_MS 500

struct near {
	struct talk_end end; /* must be first; the asker, for the other node */
	struct gossip_line line;
	struct tree *tree;
	struct gossip_id from;
	bool is_known;			/* gossip has listed that member */
	char origin[RING_NAME_MAX + 1]; /* from ORIGIN, for the next ASK */
	/* Words that must be sent, in this order. */
	bool owes_queued, owes_waits, owes_done, owes_gone, owes_closing;
	uint8_t code;		     /* to send with DONE */
	bool has_called, has_repeat; /* READY, REPEAT were sent */
	bool is_going; /* GO was received, and was not too early */
	bool is_paused, owes_probe;
	uint64_t probe_ms; /* while it is paused: when to send PROBE */
	struct near *prev, *next;
};

static struct near *near_of(struct gossip_line *line)
{
	char *at = (char *)line - offsetof(struct near, line);

	return (struct near *)(void *)at;
}

static struct near **nears_of(struct tree *t)
{
	return &t->nears;
}

static void pause_near(struct near *n, bool on)
{
	if (n->is_paused == on)
		return;
	gossip_line_pause(&n->line, on);
	n->is_paused = on;
	n->probe_ms = boot_ms() + PROBE_MS;
}

/* ---- Sending ---- */

static void done(struct near *n, int rc)
{
	n->owes_done = true;
	n->code = (uint8_t)talk_code_of(rc);
	talk_leave(&n->end, rc == 0 ? 0 : -ECONNRESET, boot_ms());
	pause_near(n, false);
}

static void say_answer(struct near *n)
{
	if (!n->has_called && talk_is_called(&n->end)) {
		talk_say(&n->line, TALK_READY, NULL, 0);
		n->has_called = true;
	}
	if (!n->has_repeat && talk_is_repeatable(&n->end)) {
		talk_say(&n->line, TALK_REPEAT, NULL, 0);
		n->has_repeat = true;
	}
	int rc = talk_relay(&n->end, &n->line);

	if (rc != -EAGAIN)
		done(n, rc);
}

static void on_room(struct gossip_line *line)
{
	struct near *n = near_of(line);

	if (n->owes_probe)
		talk_say(line, TALK_PROBE, NULL, 0);
	n->owes_probe = false;
	if (n->owes_queued)
		talk_say(line, TALK_QUEUED, NULL, 0);
	n->owes_queued = false;
	if (n->owes_waits)
		talk_say(line, TALK_WAITS, NULL, 0);
	n->owes_waits = false;
	if (n->end.talk != NULL)
		say_answer(n);
	if (n->owes_done)
		talk_say(line, TALK_DONE, &n->code, 1);
	n->owes_done = false;
	if (n->owes_gone)
		talk_say(line, TALK_GONE, NULL, 0);
	n->owes_gone = false;
	if (n->owes_closing)
		talk_say(line, TALK_CLOSING, &(uint8_t){n->tree->is_held}, 1);
	n->owes_closing = false;
}

static void on_news(struct talk_end *e)
{
	struct near *n = (struct near *)(void *)e;

	if (n->is_paused && talk_may_write(e, TALK_ROOM / 2))
		pause_near(n, false);
	gossip_line_want(&n->line);
}

/* ---- Receiving ---- */

static bool is_name(const uint8_t *bytes, size_t len)
{
	size_t n_dot = len > 1 && bytes[0] == '.';

	return name_is_good(bytes + n_dot, len - n_dot);
}

/* A key of a queue is Q/K. */
static bool is_key(const uint8_t *at, size_t len)
{
	const uint8_t *slash = len > 0 ? memchr(at, '/', len) : NULL;

	if (slash == NULL)
		return is_name(at, len);
	size_t n_queue = (size_t)(slash - at);

	return name_is_good(at, n_queue) &&
	       name_is_good(slash + 1, len - n_queue - 1);
}

/* Parse cmd and key, and terminate each with a NUL. Handlers use them in paths,
 * so they must be valid names, whatever the other node sends. Each may have a
 * dot in front: a builtin command, or a member. */
static bool parse_ask(const uint8_t *bytes, size_t len,
		      char cmd[RING_NAME_MAX + 1], char key[TALK_KEY_MAX + 1])
{
	struct bytes_in in = bytes_in_of(bytes, len);
	size_t n_cmd = bytes_u8(&in);
	const uint8_t *at = bytes_take(&in, n_cmd);
	size_t n_key = bytes_left(&in);

	const uint8_t *rest = bytes_take(&in, n_key);

	if (at == NULL || !is_name(at, n_cmd) || !is_key(rest, n_key))
		return false;
	memcpy(cmd, at, n_cmd);
	cmd[n_cmd] = '\0';
	memcpy(key, rest, n_key);
	key[n_key] = '\0';
	return true;
}

static void on_origin(struct near *n, const uint8_t *bytes, size_t len)
{
	if (len >= sizeof(n->origin) || !name_is_good(bytes, len))
		return;
	memcpy(n->origin, bytes, len);
	n->origin[len] = '\0';
}

/* Return the name of the caller's node; borrowed from n or *peer. */
static const char *origin_of(const struct near *n, struct peer *peer)
{
	if (n->origin[0] != '\0')
		return n->origin;
	return cluster_find(n->tree->cluster, &n->from, peer) ? peer->name : "";
}

static void on_ask(struct near *n, const uint8_t *bytes, size_t len)
{
	char cmd[RING_NAME_MAX + 1], key[TALK_KEY_MAX + 1];
	struct peer peer;

	if (n->end.talk != NULL || !parse_ask(bytes, len, cmd, key)) {
		done(n, -ECONNRESET);
		return;
	}
	struct talks *talks = cmd[0] == '.' ? n->tree->builtin_talks
					    : talk_file_talks(n->tree);

	if (talks == NULL) {
		done(n, -EOPNOTSUPP);
		return;
	}
	n->has_called = n->has_repeat = n->is_going = false;
	const struct talk_topic topic = {
		.cmd = cmd,
		.key = key,
		.from = origin_of(n, &peer),
		.uid = n->tree->uid, /* this user has no quota */
	};
	talk_begin(talks, &n->end, &topic);
	talk_hold_back(&n->end);
	int rc = talk_ask(&n->end, boot_ms());

	if (rc != 0)
		done(n, rc);
}

/* Let the handler begin. A GO before READY counts only if there is one. */
static void on_go(struct near *n)
{
	if (!n->has_called && !talk_is_called(&n->end)) {
		n->owes_waits = true;
	} else {
		n->has_called = n->is_going = true;
		talk_let_go(&n->end);
	}
}

static void on_leave(struct near *n, uint8_t code)
{
	bool is_whole = code == TALK_WHOLE && n->is_going;

	talk_leave(&n->end, is_whole ? 0 : -ECONNRESET, boot_ms());
	pause_near(n, false);
	n->owes_queued = n->owes_waits = n->owes_done = false;
	n->owes_gone = true;
}

/* After the end of a conversation, only its LEAVE matters. */
static void on_heard(struct gossip_line *line, const uint8_t *bytes, size_t len)
{
	struct near *n = near_of(line);
	uint8_t word = len > 0 ? bytes[0] : 0;

	if (word == TALK_ORIGIN) {
		on_origin(n, bytes + 1, len - 1);
	} else if (word == TALK_ASK) {
		on_ask(n, bytes + 1, len - 1);
		n->origin[0] = '\0';
	} else if (word == TALK_LEAVE && len == 2) {
		on_leave(n, bytes[1]);
	} else if (n->end.talk == NULL) {
		return;
	} else if (word == TALK_CONFIRM) {
		n->owes_queued = true;
	} else if (word == TALK_GO) {
		on_go(n);
	} else if (!n->is_going) {
		return; /* it belongs to a GO that was too early */
	} else if (word == TALK_DATA) {
		talk_write(&n->end, (const char *)bytes + 1, len - 1);
		pause_near(n, !talk_may_write(&n->end, 1));
	} else if (word == TALK_END) {
		talk_finish(&n->end);
	}
}

/* ---- Beginning and end of a line ---- */

static void on_hung_up(struct gossip_line *line, int rc)
{
	struct near *n = near_of(line);

	(void)rc;
	talk_leave(&n->end, -ECONNRESET, boot_ms());
	DL_DELETE(*nears_of(n->tree), n);
	free(n);
}

static void cut(struct near *n)
{
	gossip_line_hang_up(&n->line);
	on_hung_up(&n->line, -ECONNRESET);
}

static bool is_member(const struct tree *t, const struct gossip_id *id)
{
	struct peer peer;

	return t->cluster != NULL && cluster_find(t->cluster, id, &peer);
}

struct gossip_line *tree_on_dialled(struct tree *t,
				    const struct gossip_id *from)
{
	if (t->draining)
		return NULL;
	struct near *n = xcalloc(1, sizeof(*n));

	n->end.on_news = on_news;
	n->line.on_heard = on_heard;
	n->line.on_room = on_room;
	n->line.on_hung_up = on_hung_up;
	n->tree = t;
	n->from = *from;
	n->is_known = is_member(t, from);
	DL_APPEND(*nears_of(t), n);
	return &n->line;
}

uint64_t talk_near_tick(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;

	for (struct near *n = t->nears; n != NULL; n = n->next) {
		if (!n->is_paused)
			continue;
		if (n->probe_ms <= now_ms) {
			n->probe_ms = now_ms + PROBE_MS;
			n->owes_probe = true;
			gossip_line_want(&n->line);
		}
		due_ms = least(due_ms, n->probe_ms);
	}
	return due_ms;
}

/* Just after an upgrade, a member can dial before gossip lists it again. */
void talk_near_on_peers(struct tree *t)
{
	struct near *n, *next;

	DL_FOREACH_SAFE(*nears_of(t), n, next)
	{
		n->is_known |= is_member(t, &n->from);
		if (n->is_known && !talk_is_alive(t, &n->from))
			cut(n);
	}
}

/* Return whether a handler is at work for n, or its answer is not sent yet. */
static bool is_busy(const struct near *n)
{
	if (n->end.talk != NULL)
		return !talk_is_held_back(&n->end);
	return n->owes_done || !gossip_line_is_sent(&n->line);
}

bool talk_near_is_busy(const struct tree *t)
{
	const struct near *n = t->nears;

	while (n != NULL && !is_busy(n))
		n = n->next;
	return n != NULL;
}

void talk_near_drain(struct tree *t)
{
	struct near *n;

	while ((n = *nears_of(t)) != NULL) {
		n->owes_closing = n->end.talk == NULL || !n->is_going;
		gossip_line_want(&n->line);
		cut(n);
	}
}
