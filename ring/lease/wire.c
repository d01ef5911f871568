/* SPDX-License-Identifier: MIT */
/* The messages of the leases. Integers are little-endian; a message that is
 * shorter or longer than its kind is malformed.
 *
 *   RENEWAL    1 u8 | hops u8 | number u64 | round u64 | word u8, 0 or 1
 *              | lives
 *   GRANT      2 u8 | number u64 | round u64 | term u64 | changed u64
 *              | applied u64 | duration_ms u32 | next_ms u32 | log_ms u64
 *              | lives
 *   CONFIRM    3 u8 | term u64 | round u64
 *   CONFIRMED  4 u8 | term u64 | round u64 | server u64
 *   OBITUARY   5 u8 | node 16 | boot u64 | epoch u64 | round u64
 *   STOPPED    6 u8 | like OBITUARY, but written by a daemon that is stopped
 *
 *   lives      n times: first 16 | is_range u8, 0 or 1 | last 16, of a range.
 *              They rise, and have no node in common
 *
 * A renewal is asked for, and granted, for many nodes at once: for each node
 * from first to last that is up. So a thousand nodes that have all renewed are
 * one range.
 *
 * hops     0: the message comes from the node itself, and names it alone; else
 *          it was gathered, and has been passed on so often
 * number   chosen by the sender of this message; the grant repeats it
 * round    the last of a leader's rounds that all nodes in it had heard of; in
 *          a grant, the round that allowed it
 * word     what the sender wants its leader to know: see lease_set_word()
 * changed  index in the log: the grant is for nodes that have applied it, and
 *          were up by then; see hold.c
 * applied  index of the last entry that the leader had applied
 * next_ms  when the next renewal is to be sent, so that all come together
 * log_ms   the log's time when the message was sent
 * boot     and epoch: the life that is over (11). The first byte of an obituary
 *          has LEASE_MAY_RETURN added if the leader is to wait for the node's lease
 * server   raft id of the voter that answers (21)
 *
 * The messages travel on sealed streams between members. An obituary also
 * travels alone, in a packet that the daemon has sealed for its herald. */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "ring/lease/lease_impl.h"

void lease_put_lives(struct buf *b, const struct gossip_id *first,
		     const struct gossip_id *last)
{
	bool is_range = memcmp(first, last, sizeof(*first)) != 0;

	buf_put(b, first->b, sizeof(first->b));
	buf_u8(b, is_range);
	if (is_range)
		buf_put(b, last->b, sizeof(last->b));
}

void lease_encode(struct buf *b, const struct lease_packet *p)
{
	buf_u8(b, (uint8_t)(p->kind | (p->may_return ? LEASE_MAY_RETURN : 0)));
	switch (p->kind) {
	case LEASE_RENEWAL:
		buf_u8(b, p->hops);
		buf_u64(b, p->number);
		buf_u64(b, p->round);
		buf_u8(b, p->word);
		buf_put(b, p->lives, p->lives_len);
		break;
	case LEASE_GRANT:
		buf_u64(b, p->number);
		buf_u64(b, p->round);
		buf_u64(b, p->term);
		buf_u64(b, p->changed);
		buf_u64(b, p->applied);
		buf_u32(b, p->duration_ms);
		buf_u32(b, p->next_ms);
		buf_u64(b, p->log_ms);
		buf_put(b, p->lives, p->lives_len);
		break;
	case LEASE_CONFIRM:
	case LEASE_CONFIRMED:
		buf_u64(b, p->term);
		buf_u64(b, p->round);
		if (p->kind == LEASE_CONFIRMED)
			buf_u64(b, p->server);
		break;
	case LEASE_OBITUARY:
	case LEASE_STOPPED:
		buf_put(b, p->id.b, sizeof(p->id.b));
		buf_u64(b, p->boot);
		buf_u64(b, p->epoch);
		buf_u64(b, p->round);
		break;
	case LEASE_N_KINDS:
		break;
	}
}

void lease_mark_stopped(uint8_t *obituary)
{
	assert((obituary[0] & ~LEASE_MAY_RETURN) == LEASE_OBITUARY);
	obituary[0] = LEASE_STOPPED | (obituary[0] & LEASE_MAY_RETURN);
}

void lease_mark_returning(uint8_t *obituary, bool may_return)
{
	obituary[0] = (uint8_t)((obituary[0] & ~LEASE_MAY_RETURN) |
				(may_return ? LEASE_MAY_RETURN : 0));
}

static void expect(struct bytes_in *r, bool cond)
{
	if (!cond)
		r->bad = true;
}

static bool get_bool(struct bytes_in *r)
{
	uint8_t v = bytes_u8(r);

	expect(r, v <= 1);
	return v;
}

bool lease_next_lives(struct bytes_in *lives, struct lease_lives *out)
{
	if (lives->bad || bytes_left(lives) == 0)
		return false;
	bytes_copy(lives, &out->first, sizeof(out->first));
	out->last = out->first;
	if (get_bool(lives)) {
		bytes_copy(lives, &out->last, sizeof(out->last));
		expect(lives,
		       memcmp(&out->first, &out->last, sizeof(out->last)) < 0);
	}
	return !lives->bad;
}

/* Read the ranges, which are the rest of the message. */
static void get_lives(struct bytes_in *r, struct lease_packet *p)
{
	struct bytes_in lives = *r;
	struct lease_lives at, before = {0};
	bool is_first = true;

	p->lives_len = bytes_left(r);
	p->lives = bytes_take(r, p->lives_len);
	while (lease_next_lives(&lives, &at)) {
		expect(r, is_first || memcmp(&before.last, &at.first,
					     sizeof(at.first)) < 0);
		is_first = false;
		before = at;
	}
	expect(r, !lives.bad);
}

static void get_grant(struct bytes_in *r, struct lease_packet *p)
{
	p->number = bytes_u64(r);
	p->round = bytes_u64(r);
	p->term = bytes_u64(r);
	p->changed = bytes_u64(r);
	p->applied = bytes_u64(r);
	p->duration_ms = bytes_u32(r);
	p->next_ms = bytes_u32(r);
	p->log_ms = bytes_u64(r);
	expect(r, p->duration_ms > 0 && p->duration_ms <= LEASE_MS_MAX);
	get_lives(r, p);
}

static void get_rest(struct bytes_in *r, struct lease_packet *p)
{
	switch (p->kind) {
	case LEASE_RENEWAL:
		p->hops = bytes_u8(r);
		p->number = bytes_u64(r);
		p->round = bytes_u64(r);
		p->word = get_bool(r);
		get_lives(r, p);
		break;
	case LEASE_GRANT:
		get_grant(r, p);
		break;
	case LEASE_CONFIRM:
	case LEASE_CONFIRMED:
		p->term = bytes_u64(r);
		p->round = bytes_u64(r);
		if (p->kind == LEASE_CONFIRMED)
			p->server = bytes_u64(r);
		break;
	case LEASE_OBITUARY:
	case LEASE_STOPPED:
		bytes_copy(r, &p->id, sizeof(p->id));
		p->boot = bytes_u64(r);
		p->epoch = bytes_u64(r);
		p->round = bytes_u64(r);
		expect(r, p->epoch > 0);
		break;
	case LEASE_N_KINDS:
		break;
	}
}

int lease_decode(const void *bytes, size_t len, struct lease_packet *out)
{
	struct bytes_in r = bytes_in_of(bytes, len);
	unsigned first = bytes_u8(&r), kind = first & ~LEASE_MAY_RETURN;

	if (kind == 0 || kind >= LEASE_N_KINDS ||
	    (kind != first && kind != LEASE_OBITUARY && kind != LEASE_STOPPED))
		return -EBADMSG;
	*out = (struct lease_packet){.kind = (enum lease_kind)kind,
				     .may_return = kind != first};
	get_rest(&r, out);
	return r.bad || bytes_left(&r) > 0 ? -EBADMSG : 0;
}
