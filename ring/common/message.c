/* SPDX-License-Identifier: MIT */
/* Messages between nodes. Integers are little-endian.
 *
 *   message   kind u8 | body | generation u32
 *
 *   GROUP     1 u8 | see log/wire.c
 *   LEASE     2 u8 | see lease/wire.c
 *   ITEMS     3 u8 | items UP, SHARE and REQUEST, see machine/entry.c
 *   JOIN      4 u8 | hops u8 | node 16 | cluster 16 | server u64 | settings
 *             | name_len u8 | name
 *   REFUSAL   5 u8 | whom u64 | why u8 | settings
 *   FAREWELL  6 u8 | number u64 | is_over u8, 0 or 1 | to 16, or nothing
 *   FINISH    7 u8 | n times: id u64 | token u64 | uid u32 | as_owner u8
 *             | then once, or not at all: expires_ms u64 | last_token u64
 *   LEAVE     8 u8 | hops u8 | node 16 | number u64 | boot u64 | epoch u64
 *             | wish u8
 *   DENIAL    9 u8 | n times, as in FINISH
 *   RELAY    10 u8 | hops u8 | origin 16 | as ITEMS
 *   STALLS   11 u8 | term u64 | number u64
 *             | up to 16 times: server u64 | match u64 | cause u8
 *   CAUSE    12 u8 | cause u8, an enum ring_stall
 *   AUDIT    13 u8 | term u64 | number u64 | index u64 | hash u64 | is_tie u8
 *             | up to 16 times: node 16 | age u8
 *   HASH     14 u8 | term u64 | number u64 | hash u64 | node 16
 *
 *   settings  vnodes u32 | claims u32 | lease_ms u32 | calm_ms u32
 *             | max_attempts u32 | handover_timeout_ms u32 | keep_s u32
 *
 * A JOIN, REFUSAL, FAREWELL or LEAVE that is longer or shorter is malformed. */
#include "ring/common/message.h"

#include <errno.h>
#include <string.h>

#include "ring/machine/machine_impl.h"

enum message_kind message_kind(const void *bytes, size_t len,
			       struct bytes_in *body)
{
	*body = bytes_in_of(bytes, len);
	uint8_t kind = bytes_u8(body);

	return body->bad || kind >= MESSAGE_N_KINDS ? 0 : kind;
}

void message_put_generation(struct buf *b, uint32_t generation)
{
	buf_u32(b, generation);
}

bool message_cut_generation(const void *bytes, size_t *len, uint32_t *out)
{
	const size_t size = sizeof(*out);

	if (*len < size)
		return false;
	*len -= size;
	struct bytes_in r = bytes_in_of((const uint8_t *)bytes + *len, size);

	*out = bytes_u32(&r);
	return true;
}

void message_put_kind(struct buf *b, enum message_kind kind)
{
	buf_u8(b, (uint8_t)kind);
}

static void put_settings(struct buf *b, const struct ring_settings *s)
{
	for (size_t i = 0; i < RING_N_FIXED_SETTINGS; i++)
		buf_u32(b, ring_setting_get(s, i));
}

static void get_settings(struct bytes_in *r, struct ring_settings *s)
{
	*s = ring_settings_unset();
	for (size_t i = 0; i < RING_N_FIXED_SETTINGS; i++)
		ring_setting_set(s, i, bytes_u32(r));
}

/* Check that everything was read, and nothing is left. */
static int end(const struct bytes_in *r)
{
	return r->bad || bytes_left(r) > 0 ? -EBADMSG : 0;
}

void message_put_relay(struct buf *b, const struct message_relay *relay)
{
	message_put_kind(b, MESSAGE_RELAY);
	buf_u8(b, relay->hops);
	buf_put(b, relay->origin.b, sizeof(relay->origin.b));
}

int message_get_relay(struct bytes_in *body, struct message_relay *out)
{
	*out = (struct message_relay){.hops = bytes_u8(body)};
	bytes_copy(body, &out->origin, sizeof(out->origin));
	return body->bad ? -EBADMSG : 0;
}

void message_put_join(struct buf *b, const struct message_join *join)
{
	size_t len = strlen(join->name);

	message_put_kind(b, MESSAGE_JOIN);
	buf_u8(b, join->hops);
	buf_put(b, join->node.b, sizeof(join->node.b));
	buf_put(b, join->cluster.b, sizeof(join->cluster.b));
	buf_u64(b, join->server);
	put_settings(b, &join->settings);
	buf_u8(b, (uint8_t)len);
	buf_put(b, join->name, len);
}

int message_get_join(struct bytes_in *body, struct message_join *out)
{
	*out = (struct message_join){.hops = bytes_u8(body)};
	bytes_copy(body, &out->node, sizeof(out->node));
	bytes_copy(body, &out->cluster, sizeof(out->cluster));
	out->server = bytes_u64(body);
	get_settings(body, &out->settings);
	size_t len = bytes_u8(body);
	const char *name = (const char *)bytes_take(body, len);

	if (end(body) != 0 || out->hops > 1 || out->server == 0 ||
	    name_check(name, len) != 0)
		return -EBADMSG;
	memcpy(out->name, name, len);
	return 0;
}

void message_put_refusal(struct buf *b, const struct message_refusal *refusal)
{
	message_put_kind(b, MESSAGE_REFUSAL);
	buf_u64(b, refusal->whom);
	buf_u8(b, (uint8_t)refusal->why);
	put_settings(b, &refusal->settings);
}

int message_get_refusal(struct bytes_in *body, struct message_refusal *out)
{
	*out = (struct message_refusal){.whom = bytes_u64(body)};
	uint8_t why = bytes_u8(body);

	out->why = why;
	get_settings(body, &out->settings);
	return why == 0 || why >= MESSAGE_N_WHY ? -EBADMSG : end(body);
}

void message_put_leave(struct buf *b, const struct message_leave *leave)
{
	message_put_kind(b, MESSAGE_LEAVE);
	buf_u8(b, leave->hops);
	buf_put(b, leave->node.b, sizeof(leave->node.b));
	buf_u64(b, leave->number);
	buf_u64(b, leave->boot);
	buf_u64(b, leave->epoch);
	buf_u8(b, (uint8_t)leave->wish);
}

int message_get_leave(struct bytes_in *body, struct message_leave *out)
{
	*out = (struct message_leave){.hops = bytes_u8(body)};
	bytes_copy(body, &out->node, sizeof(out->node));
	out->number = bytes_u64(body);
	out->boot = bytes_u64(body);
	out->epoch = bytes_u64(body);
	uint8_t wish = bytes_u8(body);

	out->wish = wish;
	return out->hops > 1 || wish == 0 || wish >= MESSAGE_N_WISHES
		       ? -EBADMSG
		       : end(body);
}

void message_put_farewell(struct buf *b,
			  const struct message_farewell *farewell)
{
	message_put_kind(b, MESSAGE_FAREWELL);
	buf_u64(b, farewell->number);
	buf_u8(b, farewell->is_over);
	if (!gossip_id_is_zero(&farewell->to))
		buf_put(b, farewell->to.b, sizeof(farewell->to.b));
}

int message_get_farewell(struct bytes_in *body, struct message_farewell *out)
{
	*out = (struct message_farewell){.number = bytes_u64(body)};
	uint8_t is_over = bytes_u8(body);

	out->is_over = is_over;
	if (is_over > 1)
		return -EBADMSG;
	if (bytes_left(body) == 0)
		return end(body);
	bytes_copy(body, &out->to, sizeof(out->to));
	return gossip_id_is_zero(&out->to) ? -EBADMSG : end(body);
}

void message_put_life(struct buf *b, const struct message_life *life)
{
	buf_u64(b, life->id);
	buf_u64(b, life->token);
	buf_u32(b, life->uid);
	buf_u8(b, life->as_owner);
}

bool message_next_life(struct bytes_in *body, struct message_life *out)
{
	if (body->bad || bytes_left(body) == 0)
		return false;
	out->id = bytes_u64(body);
	out->token = bytes_u64(body);
	out->uid = bytes_u32(body);
	uint8_t as_owner = bytes_u8(body);

	out->as_owner = as_owner;
	return !body->bad && as_owner <= 1;
}

void message_put_limits(struct buf *b, const struct message_limits *limits)
{
	buf_u64(b, limits->expires_ms);
	buf_u64(b, limits->last_token);
	buf_u32(b, limits->n_submissions);
}

int message_get_limits(struct bytes_in body, struct message_limits *out)
{
	size_t len = bytes_left(&body) % MESSAGE_LIFE_BYTES;

	if (len != 2 * sizeof(uint64_t) + sizeof(uint32_t))
		return -EBADMSG;
	body.at += bytes_left(&body) - len;
	out->expires_ms = bytes_u64(&body);
	out->last_token = bytes_u64(&body);
	out->n_submissions = bytes_u32(&body);
	return 0;
}

/* A later release may know more causes. */
static enum ring_stall get_cause(struct bytes_in *body)
{
	uint8_t cause = bytes_u8(body);

	return cause > RING_STALL_NONE && cause <= RING_STALL_FULL
		       ? cause
		       : RING_STALL_UNKNOWN;
}

void message_put_stalls(struct buf *b, const struct message_stalls *stalls)
{
	message_put_kind(b, MESSAGE_STALLS);
	buf_u64(b, stalls->term);
	buf_u64(b, stalls->number);
	for (size_t i = 0; i < stalls->n; i++) {
		buf_u64(b, stalls->items[i].server);
		buf_u64(b, stalls->items[i].match);
		buf_u8(b, (uint8_t)stalls->items[i].cause);
	}
}

int message_get_stalls(struct bytes_in *body, struct message_stalls *out)
{
	*out = (struct message_stalls){.term = bytes_u64(body)};
	out->number = bytes_u64(body);
	while (!body->bad && bytes_left(body) > 0 &&
	       out->n < MESSAGE_STALLS_MAX) {
		struct message_stall *stall = &out->items[out->n++];

		stall->server = bytes_u64(body);
		stall->match = bytes_u64(body);
		stall->cause = get_cause(body);
	}
	return end(body);
}

void message_put_cause(struct buf *b, enum ring_stall cause)
{
	message_put_kind(b, MESSAGE_CAUSE);
	buf_u8(b, (uint8_t)cause);
}

int message_get_cause(struct bytes_in *body, enum ring_stall *out)
{
	*out = get_cause(body);
	return end(body);
}

void message_put_audit(struct buf *b, const struct message_audit *audit)
{
	const struct message_verdict *v = &audit->verdict;

	message_put_kind(b, MESSAGE_AUDIT);
	buf_u64(b, audit->term);
	buf_u64(b, audit->number);
	buf_u64(b, audit->index);
	buf_u64(b, audit->hash);
	buf_u8(b, v->is_tie);
	for (size_t i = 0; i < v->n; i++) {
		buf_put(b, &v->nodes[i].id, sizeof(v->nodes[i].id));
		buf_u8(b, v->nodes[i].age);
	}
}

int message_get_audit(struct bytes_in *body, struct message_audit *out)
{
	struct message_verdict *v = &out->verdict;

	*out = (struct message_audit){.term = bytes_u64(body)};
	out->number = bytes_u64(body);
	out->index = bytes_u64(body);
	out->hash = bytes_u64(body);
	v->is_tie = bytes_u8(body) != 0;
	while (!body->bad && bytes_left(body) > 0 &&
	       v->n < MESSAGE_DIVERGED_MAX) {
		struct message_diverged *node = &v->nodes[v->n++];

		bytes_copy(body, &node->id, sizeof(node->id));
		node->age = bytes_u8(body);
	}
	return end(body);
}

void message_put_hash(struct buf *b, const struct message_hash *answer)
{
	message_put_kind(b, MESSAGE_HASH);
	buf_u64(b, answer->term);
	buf_u64(b, answer->number);
	buf_u64(b, answer->hash);
	buf_put(b, &answer->node, sizeof(answer->node));
}

int message_get_hash(struct bytes_in *body, struct message_hash *out)
{
	*out = (struct message_hash){.term = bytes_u64(body)};
	out->number = bytes_u64(body);
	out->hash = bytes_u64(body);
	bytes_copy(body, &out->node, sizeof(out->node));
	return end(body);
}

static void take_up(const struct item *item, struct message_item *out)
{
	out->is_up = true;
	out->up = (struct machine_up){.id = item->origin.id,
				      .life = item->life,
				      .boot = item->origin.boot,
				      .weight = item->weight,
				      .grace_ms = item->grace_ms,
				      .level = item->level,
				      .is_client = item->is_client,
				      .is_draining = item->is_draining};
	memcpy(out->up.host, item->host, sizeof(out->up.host));
	memcpy(out->name, item->name, item->name_len);
	out->up.name = out->name;
}

static void take_share(const struct item *item, struct message_item *out)
{
	out->is_share = true;
	out->share = (struct machine_share){.id = item->origin.id,
					    .boot = item->origin.boot,
					    .epoch = item->origin.epoch,
					    .weight = item->weight,
					    .is_draining = item->is_draining,
					    .promotes = item->promotes,
					    .voting = item->voting,
					    .disk = item->disk};
}

static bool may_ask(const struct item *item, const struct gossip_id *from)
{
	if (memcmp(&item->origin.id, from, sizeof(*from)) != 0)
		return false;
	switch (item->type) {
	case ITEM_UP:
		return name_check(item->name, item->name_len) == 0;
	case ITEM_REQUEST:
	case ITEM_SHARE:
		return true;
	default:
		return false;
	}
}

int message_next_item(struct bytes_in *body, const struct gossip_id *from,
		      struct message_item *out)
{
	struct entry_op op;
	struct item item;

	*out = (struct message_item){.bytes = body->at};
	if (!body->bad && bytes_left(body) == 0)
		return 0;
	if (!entry_next(body, &item) || !may_ask(&item, from))
		return -EBADMSG;
	for (uint32_t i = 0; i < item.n_ops && !body->bad; i++)
		entry_op(body, &op);
	if (body->bad)
		return -EBADMSG;
	out->origin = item.origin;
	out->n_ops = item.n_ops;
	out->len = (size_t)(body->at - out->bytes);
	if (item.type == ITEM_UP)
		take_up(&item, out);
	if (item.type == ITEM_SHARE)
		take_share(&item, out);
	return 1;
}
