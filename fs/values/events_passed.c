/* SPDX-License-Identifier: MIT */
/* The saved data is the id and the length of each log, a zero, and then tagged fields. */
#include "fs/values/events_passed.h"

#include <stdlib.h>

#include "fs/values/events_retry.h"
#include "fs/values/values.h"
#include "fs/vfs/save.h"
#include "fs/values/dirs.h"
#include "gossip/base/fields.h"
#include "gossip/base/util.h"

enum tag {
	TAG_TOPIC = 1, /* the id of its newest log, and its name */
	TAG_OPEN_LOG =
		2, /* the id, the time of the last change, and the text */
	TAG_DROPPED_LOG = 3, /* the same, with the length instead of the text */
	TAG_RETRIES = 4	     /* see log_retry_save() */
};

/* ---- Saving ---- */

static void put_topic(const struct gossip_log *log, struct buf *fields)
{
	struct buf item = {0};

	buf_u64(&item, log->id);
	buf_string(&item, log->topic);
	field_put_nested(fields, TAG_TOPIC, &item);
	free(item.base);
}

static void put_open_log(const struct gossip_log *log, struct buf *fields)
{
	struct buf item = {0};

	buf_u64(&item, log->id);
	buf_u64(&item, log->changed_us);
	if (log->is_dropped)
		buf_u64(&item, log->len);
	else
		buf_chunk(&item, log->text, log->len);
	field_put_nested(fields,
			 log->is_dropped ? TAG_DROPPED_LOG : TAG_OPEN_LOG,
			 &item);
	free(item.base);
}

/* Return the ids of the open logs in ascending order, once for each file and retry. */
static uint64_t *list_open_logs(struct tree *t, size_t *n)
{
	uint64_t *ids =
		xcalloc(HASH_COUNT(t->handles) + HASH_COUNT(t->callers) + 1,
			sizeof(*ids));

	*n = 0;
	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next)
		if (c->log_retry != NULL && c->log_retry->holds_log)
			ids[(*n)++] = c->log_retry->log;
	for (const struct handle *h = t->handles; h != NULL; h = h->hh.next)
		if (h->files == t->dirs[TREE_EVENTS]->files && h->is_held &&
		    !h->is_opening)
			ids[(*n)++] = h->id;
	qsort(ids, *n, sizeof(*ids), compare_u64);
	return ids;
}

/* Save the open logs that are removed, or those that are not. Drop each text that does
 * not fit in *room. */
static void put_open_logs(struct tree *t, bool are_removed, size_t *room,
			  struct buf *fields)
{
	size_t n;
	uint64_t *ids = list_open_logs(t, &n);
	struct gossip_log log;

	for (size_t i = 0; i < n; i++) {
		if (i > 0 && ids[i] == ids[i - 1])
			continue;
		if (!gossip_log_get(cluster_gossip(t->cluster), ids[i], &log) ||
		    (log.topic == NULL) != are_removed)
			continue;
		log.is_dropped |= log.len > *room;
		put_open_log(&log, fields);
		*room -= log.is_dropped ? 0 : log.len;
	}
	free(ids);
}

void event_logs_save(struct tree *t, struct buf *out)
{
	struct gossip_log log, current;
	struct buf fields = {0}, retries = {0};
	size_t cursor = 0, room = GOSSIP_HELD_MAX;

	while (t->cluster != NULL &&
	       gossip_log_next(cluster_gossip(t->cluster), &cursor, &log)) {
		buf_u64(out, log.id);
		buf_u64(out, log.len);
		if (!log.is_former ||
		    !gossip_log_find(cluster_gossip(t->cluster), log.topic,
				     false, &current))
			put_topic(&log, &fields);
	}
	buf_u64(out, 0);
	put_open_logs(t, true, &room, &fields);
	/* Another node may remove these before the next program has loaded them. */
	put_open_logs(t, false, &room, &fields);
	log_retry_save(t, &retries);
	field_put_nested(&fields, TAG_RETRIES, &retries);
	free(retries.base);
	tree_save_fields(&fields, out);
}

/* ---- Loading ---- */

/* A log can also disappear through rotation, but that leaves a former log. */
static void announce_if_removed(struct tree *t, struct bytes_in *in)
{
	const struct gossip *g = cluster_gossip(t->cluster);
	uint64_t id = bytes_u64(in);
	char *topic = buf_string_of(in);
	struct gossip_log log;

	if (!in->bad && !gossip_log_get(g, id, &log) &&
	    !gossip_log_find(g, topic, true, &log))
		tree_on_topic(t, topic, GOSSIP_TOPIC_GONE);
	free(topic);
}

static void restore_open_log(struct tree *t, struct bytes_in *in,
			     bool is_dropped)
{
	struct gossip_log log = {.id = bytes_u64(in), .is_dropped = is_dropped};

	log.changed_us = bytes_u64(in);
	if (is_dropped) {
		log.len = bytes_u64(in);
	} else {
		const struct bytes_in text = bytes_chunk(in);

		log.text = (const char *)text.at;
		log.len = bytes_left(&text);
	}
	if (!in->bad)
		gossip_log_restore(cluster_gossip(t->cluster), &log);
}

/* Return the saved length of log id, or UINT64_MAX if it is a new one. */
static uint64_t len_of(struct bytes_in saved, uint64_t id)
{
	uint64_t other, len;

	while ((other = bytes_u64(&saved)) != 0) {
		len = bytes_u64(&saved);
		if (other == id)
			return len;
	}
	return UINT64_MAX;
}

static void announce_additions(struct tree *t, struct bytes_in saved)
{
	const struct gossip *g = cluster_gossip(t->cluster);
	struct gossip_log log, former;
	size_t cursor = 0;

	while (gossip_log_next(g, &cursor, &log)) {
		uint64_t len = len_of(saved, log.id);

		if (len == log.len || log.is_former)
			continue;
		if (len != UINT64_MAX)
			tree_on_topic(t, log.topic, GOSSIP_TOPIC_ADDED);
		else if (gossip_log_find(g, log.topic, true, &former))
			tree_on_topic(t, log.topic, GOSSIP_TOPIC_ROTATED);
		else
			tree_on_topic(t, log.topic, GOSSIP_TOPIC_MADE);
	}
}

void event_logs_load(struct tree *t, struct bytes_in *in)
{
	const struct bytes_in lengths = *in;

	while (bytes_u64(in) != 0)
		bytes_u64(in);
	struct bytes_in fields = tree_load_fields(in);

	if (t->cluster == NULL || in->bad)
		return;
	/* The topics come first, so a restored log does not hide a removal. */
	for (struct field f; field_next(&fields, &f);) {
		if (f.tag == TAG_TOPIC)
			announce_if_removed(t, &f.value);
		else if (f.tag == TAG_OPEN_LOG || f.tag == TAG_DROPPED_LOG)
			restore_open_log(t, &f.value, f.tag == TAG_DROPPED_LOG);
		else if (f.tag == TAG_RETRIES)
			log_retry_load(t, &f.value);
		in->bad |= f.value.bad;
	}
	announce_additions(t, lengths);
}
