/* SPDX-License-Identifier: MIT */
#include "fs/keys/attributes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/posix/permit.h"
#include "fs/text/item.h"
#include "gossip/base/duration.h"
#include "gossip/base/name.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define WORD_BYTES_MAX 64 /* of a priority or a time */

/* Those up to ERROR have one line each in user.ring. That one comes last,
 * because it may contain newlines. */
enum attribute {
	ONCE,
	TOKEN,
	HOLDER,
	HEIR,
	VNODE,
	STATE,
	REASON,
	FROM,
	ATTEMPTS,
	SINCE,
	CLAIMED,
	ID,
	ATTEMPT,
	PRIORITY,
	AT,
	READY,
	CANCELLED,
	ERROR,
	KEY,
	QUEUE,
	ITEM,
	AFTER,
	STDERR,
	SUBMITTING,
	SUBMITTER,
	HISTORY,
	N_ATTRIBUTES,
};

static const char *const words[N_ATTRIBUTES] = {
	"once",	     "token",	 "holder",   "heir",  "vnode",	   "state",
	"reason",    "from",	 "attempts", "since", "claimed",   "id",
	"attempt",   "priority", "at",	     "ready", "cancelled", "error",
	"key",	     "queue",	 "item",     "after", "stderr",	   "submitting",
	"submitter", "history",
};

const char *const attributes_names[] = {
	"user.ring.token",     "user.ring.holder",
	"user.ring.heir",      "user.ring.vnode",
	"user.ring.state",     "user.ring.reason",
	"user.ring.from",      "user.ring.attempts",
	"user.ring.since",     "user.ring.claimed",
	"user.ring.error",     "user.ring.key",
	"user.ring.queue",     "user.ring.item",
	"user.ring.priority",  "user.ring.at",
	"user.ring.ready",     "user.ring.after",
	"user.ring.cancelled", NULL,
};

const char *attributes_word(const char *name)
{
	size_t n = strlen(ATTRIBUTE_PREFIX);

	return strncmp(name, ATTRIBUTE_PREFIX, n) == 0 ? name + n : "";
}

static enum attribute find(const char *word)
{
	enum attribute i = 0;

	while (i < N_ATTRIBUTES && strcmp(word, words[i]) != 0)
		i++;
	return i;
}

bool attributes_is_typo(const char *word)
{
	return word[0] != '\0' && find(word) == N_ATTRIBUTES;
}

/* ---- Reading ---- */

/* These return whether there is a value. */
static bool put_string(struct text *out, const char *s)
{
	if (s != NULL)
		text_puts(out, s);
	return s != NULL;
}

static bool put_number(struct text *out, uint64_t n)
{
	text_printf(out, "%" PRIu64, n);
	return true;
}

static bool put_time(struct text *out, const char *prefix, uint64_t us)
{
	text_printf(out, "%s%" PRIu64 ".%06" PRIu64, prefix, us / 1000000,
		    us % 1000000);
	return true;
}

static bool put_after(const struct tree *t, const struct ring_key *key,
		      struct text *out)
{
	struct ring_after after[RING_AFTER_MAX];
	size_t n = key->extra != NULL ? ring_key_after(t->ring, key, after) : 0;

	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			text_puts(out, "\n");
		if (after[i].is_all || after[i].queue != key->queue) {
			put_string(out, tree_queue_name(t, after[i].queue));
			text_puts(out, "/");
		}
		if (!after[i].is_all)
			text_puts(out, after[i].key->name);
	}
	return n > 0;
}

static void put_field(struct text *out, const char *s, char end)
{
	for (; s != NULL && *s != '\0'; s++)
		text_add(out, (unsigned char)*s < ' ' ? " " : s, 1);
	text_add(out, &end, 1);
}

static void put_event(const struct tree *t, const struct ring_attempt *a,
		      const char *outcome, struct text *out)
{
	text_printf(out, "%u\t", a->number);
	put_field(out, tree_node_name(t, a->node), '\t');
	put_time(out, "", a->began_us);
	text_puts(out, "\t");
	if (a->ended_us != 0)
		put_time(out, "", a->ended_us);
	text_printf(out, "\t%s\t%d\t", outcome, a->status);
	put_field(out, a->why, '\n');
}

static bool put_history(const struct tree *t, const struct ring_key *key,
			struct text *out)
{
	struct ring_attempt events[RING_HISTORY_MAX];
	size_t n = ring_key_history(key, events);
	const struct ring_attempt made = {.began_us = key->claimed_us,
					  .ended_us = key->claimed_us,
					  .node = key->claimer};
	const struct ring_attempt running = {
		.began_us = ring_began_us(t->ring, key),
		.number = ring_key_attempt(key),
		.node = key->holder};

	put_event(t, &made, "submitted", out);
	for (size_t i = 0; i < n; i++)
		put_event(t, &events[i], ring_outcome_name(events[i].outcome),
			  out);
	if (ring_key_is_running(key))
		put_event(t, &running, "running", out);
	return true;
}

static bool put(const struct tree *t, const struct ring_key *key,
		enum attribute which, struct text *out)
{
	static const struct ring_extra none;
	const struct ring_extra *extra =
		key->extra != NULL ? key->extra : &none;
	bool is_queued = key->queue != RING_TOP;

	switch (which) {
	case ONCE:
		return ring_key_is_once(key) && put_number(out, 1);
	case TOKEN:
		return put_number(out, key->token);
	case HOLDER:
		return put_string(out, tree_node_name(t, key->holder));
	case HEIR:
		return put_string(
			out, tree_node_name(
				     t, ring_vnode_owner(t->ring, key->vnode)));
	case VNODE:
		return put_number(out, key->vnode);
	case STATE:
		return put_string(out, ring_is_let_go(key)
					       ? "leaving"
					       : ring_state_name(key->state));
	case REASON:
		return put_string(out, ring_reason_name(key->reason));
	case FROM:
		return put_string(out, tree_node_name(t, key->from));
	case ATTEMPTS:
		return put_number(out, key->attempts);
	case SINCE:
		return put_time(out, "", key->since_us);
	case CLAIMED:
		return put_time(out, "", key->claimed_us);
	case ID:
		return put_number(out, key->id);
	case ATTEMPT:
		return put_number(out, ring_key_attempt(key));
	case PRIORITY:
		if (is_queued)
			text_printf(out, "%d", key->priority);
		return is_queued;
	case AT:
		return extra->at_us != 0 && put_time(out, "@", extra->at_us);
	case READY:
		return key->state == RING_DELAYED &&
		       put_time(out, "", ring_ready_us(t->ring, key));
	case CANCELLED:
		return key->flags & RING_FLAG_CANCELLED && put_number(out, 1);
	case ERROR:
		return put_string(out, ring_key_error(key) != NULL
					       ? ring_key_error(key)
					       : "");
	case KEY:
		return is_queued && put_string(out, key->name);
	case QUEUE:
		return put_string(out, tree_queue_name(t, key->queue));
	case ITEM:
		return put_string(out, extra->item);
	case AFTER:
		return put_after(t, key, out);
	case STDERR:
		return put_string(out, extra->stderr_tail);
	case SUBMITTING:
		return key->submitting && put_number(out, 1);
	case SUBMITTER:
		return put_number(out, ring_key_submitter(key));
	case HISTORY:
		return put_history(t, key, out);
	default:
		return false;
	}
}

static void put_all(const struct tree *t, const struct ring_key *key,
		    struct text *out)
{
	for (enum attribute i = 0; i <= ERROR; i++) {
		size_t len = out->len;

		text_puts(out, words[i]);
		text_puts(out, " ");
		if (put(t, key, i, out))
			text_puts(out, "\n");
		else
			out->len = len;
	}
}

int attributes_get(struct tree *t, uint64_t id, const char *name,
		   struct text *out)
{
	const struct ring_key *key = ring_find_id(t->ring, id);
	enum attribute which = find(attributes_word(name));
	bool is_all = strcmp(name, "user.ring") == 0;
	bool is_optional =
		which == ONCE ||
		(which >= PRIORITY && which != ERROR && which != HISTORY);

	if (key == NULL)
		return is_optional && !is_all ? -ENODATA : -ENOENT;
	if (is_all)
		put_all(t, key, out);
	return is_all || put(t, key, which, out) ? 0 : -ENODATA;
}

/* ---- Setting ---- */

static int parse_priority(struct attributes *a, const char *s)
{
	char *end = NULL;
	long n = strtol(s, &end, 10);

	if (end == s || *end != '\0' || n < -RING_PRIORITY_MAX ||
	    n > RING_PRIORITY_MAX)
		return -EINVAL;
	a->priority = (int16_t)n;
	a->sets |= RING_SETS_PRIORITY;
	return 0;
}

static int parse_at(struct attributes *a, const char *s)
{
	char why[GOSSIP_ERRMSG_SIZE];
	uint64_t us = 0;

	if (*s != '\0' && instant_parse(s, INSTANT_RELATIVE, &us, why) != 0)
		return -EINVAL;
	a->at_us = us;
	a->sets |= RING_SETS_AT;
	return 0;
}

/* Return whether s is K, Q/K or Q/, where Q may be empty. */
static bool is_dependency(struct span s)
{
	const char *slash = memchr(s.at, '/', s.len);

	if (slash == NULL)
		return name_is_good(s.at, s.len);
	size_t n = (size_t)(slash - s.at);

	return (n == 0 || name_is_good(s.at, n)) &&
	       (n + 1 == s.len || name_is_good(slash + 1, s.len - n - 1));
}

/* To wait for a key of another queue is to learn what becomes of it. */
static bool may_await(const struct call *c, struct span dependency)
{
	const char *slash = memchr(dependency.at, '/', dependency.len);

	if (slash == NULL || slash == dependency.at)
		return true;
	char *name = span_copy(
		(struct span){dependency.at, (size_t)(slash - dependency.at)});
	const struct ring_queue *q = ring_queue(c->tree->ring, name);

	free(name);
	return !ring_queue_is_private(q) ||
	       (c->req != NULL &&
		permit_queue(c->req, q->id, PERMIT_READ) == 0);
}

/* The dependencies are lines, or end with a NUL if value has one. */
static int parse_after(struct attributes *a, const struct call *c,
		       struct span value)
{
	char sep = value.len > 0 && memchr(value.at, '\0', value.len) ? '\0'
								      : '\n';
	size_t had = a->after.len, n = a->n_after;
	int rc = 0;

	while (rc == 0 && value.len > 0) {
		const char *end = memchr(value.at, sep, value.len);
		struct span one = {value.at, end != NULL
						     ? (size_t)(end - value.at)
						     : value.len};

		rc = is_dependency(one) ? 0 : -EINVAL;
		if (rc == 0 && !may_await(c, one))
			rc = -EPERM;
		text_add(&a->after, one.at, one.len);
		text_add(&a->after, "", 1);
		value = span_after(value, one.len + (end != NULL));
		n++;
	}
	if (rc == 0 && n > RING_AFTER_MAX)
		rc = -E2BIG;
	if (rc != 0) {
		a->after.len = had;
		return rc;
	}
	a->n_after = n;
	a->sets |= RING_SETS_AFTER;
	return 0;
}

/* Whoever looks for a key by its item must get no other item. */
static int parse_item(struct attributes *a, const char *name, struct span value)
{
	if (value.len > RING_ITEM_MAX)
		return -E2BIG;
	char room[ITEM_NAME_SIZE];
	char *item = span_copy(value.len > 0 ? value : (struct span){"", 0});
	bool fits = value.len == 0 || strcmp(item_name(item, room), name) == 0;

	free(item);
	if (!fits)
		return -EINVAL;
	a->item.len = 0;
	text_add(&a->item, value.at, value.len);
	a->sets |= RING_SETS_ITEM;
	return 0;
}

int attributes_parse(struct attributes *a, const struct attributes_key *key,
		     const char *word, const char *value, size_t len)
{
	enum attribute which = find(word);
	char s[WORD_BYTES_MAX + 1] = "";

	if (which == AFTER)
		return parse_after(a, key->call, (struct span){value, len});
	if (which != AT && which != ITEM &&
	    (which != PRIORITY || key->queue == RING_TOP))
		return -EOPNOTSUPP;
	if (len > 0 && memchr(value, '\0', len) != NULL)
		return -EINVAL;
	if (which == ITEM)
		return parse_item(a, key->name, (struct span){value, len});
	if (len > WORD_BYTES_MAX)
		return -EINVAL;
	if (len > 0)
		memcpy(s, value, len - (value[len - 1] == '\n'));
	return which == AT ? parse_at(a, s) : parse_priority(a, s);
}

void attributes_lend(const struct attributes *a, struct ring_args *args)
{
	args->priority = a->priority;
	args->at_us = a->at_us;
	args->after = (struct ring_bytes){a->after.base, a->after.len};
	args->item = (struct ring_bytes){a->item.base, a->item.len};
}

void attributes_finish(struct attributes *a)
{
	text_finish(&a->after);
	text_finish(&a->item);
	*a = (struct attributes){0};
}

void attributes_set(struct call *c, const char *value, size_t len)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);
	struct attributes a = {0};
	const struct attributes_key of = {c,
					  key != NULL ? key->queue : RING_TOP,
					  key != NULL ? key->name : ""};
	int rc =
		attributes_parse(&a, &of, attributes_word(c->name), value, len);

	if (key == NULL || rc != 0) {
		call_reply(c, rc != 0 ? rc : -ENOENT);
		attributes_finish(&a);
		return;
	}
	c->op = (struct ring_op){
		.type = RING_SET,
		.name = key->name,
		.id = key->id,
		.uid = c->uid,
		.gid = c->gid,
		.as_owner = call_may_administer(c) == 0,
		.args.sets = a.sets,
	};
	attributes_lend(&a, &c->op.args);
	call_commit(c, NULL);
	attributes_finish(&a);
}

void attributes_remove(struct call *c)
{
	if (find(attributes_word(c->name)) == AT)
		c->files->set_xattr(c, "", 0);
	else
		call_reply(c, -EOPNOTSUPP);
}
