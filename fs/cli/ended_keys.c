/* SPDX-License-Identifier: MIT */
#include "fs/cli/ended_keys.h"

#include <errno.h>
#include <string.h>

#include "fs/cli/channel.h"
#include "fs/cli/events.h"
#include "fs/cli/nodes.h"
#include "fs/text/item.h"

#define SECOND_US 1000000

void ended_keys_select(struct ended_query *q, const char *item)
{
	char room[ITEM_NAME_SIZE];

	record_add_string(&q->names, "key", item_name(item, room));
}

void ended_keys_parse(const struct record *r, struct ended_key *key)
{
	record_copy(r, "item", key->item, sizeof(key->item));
	record_copy(r, "queue", key->queue, sizeof(key->queue));
	record_copy(r, "state", key->state, sizeof(key->state));
	record_copy(r, "result", key->result, sizeof(key->result));
	record_copy(r, "cause", key->cause, sizeof(key->cause));
	record_copy(r, "node", key->node, sizeof(key->node));
	record_copy(r, "group", key->group, sizeof(key->group));
	record_copy(r, "error", key->error, sizeof(key->error));
	key->n_attempts = record_number(r, "attempts");
	key->claimed_us = record_number(r, "claimed_us");
	key->began_us = record_number(r, "began_us");
	key->ended_us = record_number(r, "since_us");
	key->failed_us = record_number(r, "failed_us");
	key->closer = record_get(r, "closed_by").at != NULL
			      ? record_number(r, "closed_by") + 1
			      : 0;
}

static void dispatch_record(void *data, const struct record *r)
{
	const struct ended_query *q = data;
	struct ended_key key;

	if (record_is(r, "key")) {
		ended_keys_parse(r, &key);
		q->on_end(q->data, &key);
	} else if (record_is(r, "gap")) {
		q->on_gap(q->data,
			  (struct ended_gap){record_number(r, "after_us"),
					     record_number(r, "until_us")});
	} else if (record_is(r, "exists") && q->on_exists != NULL) {
		record_copy(r, "item", key.item, sizeof(key.item));
		q->on_exists(q->data, key.item);
	}
}

int ended_keys_read(const char *keys_dir, struct ended_query *q)
{
	struct text request = {0};

	text_puts(&request, q->is_for_all_queues ? "all-ends" : "ends");
	record_add_number(&request, "newest", q->is_newest);
	record_add_number(&request, "since_us", q->since_us);
	if (q->names.len > 0)
		text_add(&request, q->names.base, q->names.len);
	text_add(&request, "\n", 2);
	int rc = channel_ask(keys_dir, request.base,
			     q->end_ms != 0 ? q->end_ms : UINT64_MAX,
			     dispatch_record, q);

	text_finish(&request);
	text_finish(&q->names);
	return rc == -ECANCELED ? -EAGAIN : rc;
}

void ended_keys_put_time(uint64_t us, struct text *out)
{
	event_put_began(&(struct event){.began = (double)us / SECOND_US}, out);
}

void ended_keys_put_gap(struct ended_gap gap, struct text *out)
{
	text_puts(out, "this node's record of ended keys has a gap");
	if (gap.after_us != 0) {
		text_puts(out, " from ");
		ended_keys_put_time(gap.after_us, out);
	}
	text_puts(out, " until ");
	if (gap.until_us != 0)
		ended_keys_put_time(gap.until_us, out);
	else
		text_puts(out, "now");
}

static void set_text(json_t *object, const char *name, const char *value)
{
	nodes_set_bytes(object, name, value, strlen(value));
}

static void set_integer(json_t *object, const char *name, uint64_t n)
{
	json_object_set_new(object, name, json_integer((json_int_t)n));
}

json_t *ended_keys_json(const struct ended_key *key, const char *queue)
{
	json_t *object = json_object();

	set_text(object, "key", key->item);
	set_text(object, "queue", queue != NULL ? queue : "");
	set_text(object, "state", key->state);
	set_text(object, "node", key->node);
	set_text(object, "error", key->error);
	set_text(object, "result", key->result);
	if (key->cause[0] != '\0')
		set_text(object, "cause", key->cause);
	if (key->group[0] != '\0')
		set_text(object, "group", key->group);
	set_integer(object, "attempts", key->n_attempts);
	set_integer(object, "since", key->ended_us / SECOND_US);
	set_integer(object, "claimed", key->claimed_us / SECOND_US);
	if (key->began_us != 0)
		set_integer(object, "began", key->began_us / SECOND_US);
	return object;
}
