/* SPDX-License-Identifier: MIT */
#include "fs/ctl/listing.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <utlist.h>

#include "fs/ctl/ends.h"
#include "fs/ctl/throttle.h"
#include "fs/posix/permit.h"
#include "fs/text/item.h"
#include "fs/vfs/node.h"
#include "gossip/base/heap.h"
#include "gossip/base/util.h"
#include "ring/ends.h"

#define SLICE		 2048 /* keys per loop iteration: about 1 ms */
#define UNREAD_BYTES_MAX (256 << 10)
/* A rank is a 64-bit sort key. From the most significant bit, it has 3 bits of
 * state, 11 bits of priority, and TIME_BITS of time. */
#define TIME_BITS 50

/* The states of keys, in the order in which a listing shows them. */
enum state {
	STATE_RUNNING,
	STATE_WAITING,
	STATE_DELAYED,
	STATE_BLOCKED,
	STATE_SUBMITTING,
	STATE_PARKED,
	STATE_DONE,
	N_STATES
};

static const char *const state_names[N_STATES] = {
	"running",    "waiting", "delayed", "blocked",
	"submitting", "parked",	 "done"};

struct entry {
	uint64_t rank, id;
};

#define KEY_BYTES (sizeof(uint64_t) + sizeof(struct entry))

struct listing {
	struct stream *stream;
	enum {
		PHASE_IDLE,
		PHASE_SEARCHING,
		PHASE_SORTING,
		PHASE_SENDING,
		PHASE_DONE
	} phase;
	unsigned states; /* bits of enum state */
	bool has_details;
	bool is_for_failures;	    /* the field `failures` */
	struct ring_search *search; /* for dependents, or NULL */
	uint64_t *ids; /* those from n_sorted on are not in the heap yet */
	size_t n_ids, n_sorted;
	struct heap heap;
	struct ends *ends; /* for the request `ends`, or NULL */
	struct listing *prev, *next;
};

static struct listing *listings; /* global: a daemon has only one mount */
static struct throttle throttle;

/* ---- The order ---- */

static enum state state_of(const struct ring *r, const struct ring_key *key)
{
	if (ring_is_restarting(r, key))
		return STATE_RUNNING;
	switch (key->state) {
	case RING_OFFERED:
		return key->submitting ? STATE_SUBMITTING : STATE_WAITING;
	case RING_DELAYED:
		return STATE_DELAYED;
	case RING_BLOCKED:
		return STATE_BLOCKED;
	case RING_PARKED:
		return STATE_PARKED;
	case RING_DONE:
		return STATE_DONE;
	default:
		return STATE_RUNNING;
	}
}

/* Return the sort key. Ties are broken by id, which is the order of submission. */
static uint64_t rank_of(const struct ring *r, const struct ring_key *key)
{
	enum state state = state_of(r, key);
	uint64_t priority_rank = 0;
	uint64_t time = key->since_us / 1000;

	if (state == STATE_WAITING || state == STATE_BLOCKED)
		priority_rank = (uint64_t)(RING_PRIORITY_MAX - key->priority);
	if (state == STATE_WAITING)
		time = key->queue != RING_TOP ? key->place
					      : key->since_ms + key->backoff_ms;
	else if (state == STATE_DELAYED)
		time = ring_ready_us(r, key) / 1000;
	else if (state == STATE_BLOCKED)
		time = 0;
	return (uint64_t)state << (TIME_BITS + 11) |
	       priority_rank << TIME_BITS |
	       least(time, (UINT64_C(1) << TIME_BITS) - 1);
}

/* A key that waits behind a delayed key of its group, such as one in its backoff, is
 * listed right after that key. */
static uint64_t rank_in_group(const struct ring *r, const struct ring_key *key)
{
	const struct ring_key *ahead;

	if (key->group != NULL && state_of(r, key) == STATE_WAITING &&
	    ring_key_hold(r, key, &ahead) == RING_HOLD_ORDER &&
	    ahead->state == RING_DELAYED)
		return rank_of(r, ahead) + 1;
	return rank_of(r, key);
}

static bool has_lower_rank(const void *entry_a, const void *entry_b,
			   const void *data)
{
	const struct entry *a = entry_a;
	const struct entry *b = entry_b;

	(void)data;
	return a->rank != b->rank ? a->rank < b->rank : a->id < b->id;
}

static const struct heap_order by_rank = {.size = sizeof(struct entry),
					  .is_before = has_lower_rank};

/* ---- Slices ---- */

static bool is_selected(const struct listing *l, const struct ring_key *key)
{
	enum state state = state_of(l->stream->tree->ring, key);

	return (l->states & 1U << state) != 0 ||
	       (l->is_for_failures && state != STATE_RUNNING &&
		ring_key_is_once_failed(key));
}

/* Returns NULL if the key is gone, hidden, or not in a requested state. */
static const struct ring_key *find_listable(const struct listing *l,
					    uint64_t id)
{
	const struct ring *r = l->stream->tree->ring;
	const struct ring_key *key = ring_find_id(r, id);

	if (key == NULL || !is_selected(l, key))
		return NULL;
	if (key->queue != l->stream->queue &&
	    ring_queue_is_private(ring_queue_id(r, key->queue)) &&
	    !permit_key(l->stream->tree, key, l->stream->uid))
		return NULL;
	enum ring_view view = key->state == RING_DONE	  ? RING_VIEW_DONE
			      : key->state == RING_PARKED ? RING_VIEW_PARKED
							  : RING_VIEW_KEYS;

	return ring_shows(r, key, view) ? key : NULL;
}

static void add_ids(struct listing *l, const uint64_t *ids, size_t n)
{
	if (n == 0)
		return;
	l->ids = xrealloc(l->ids, (l->n_ids + n) * sizeof(*ids));
	memcpy(l->ids + l->n_ids, ids, n * sizeof(*ids));
	l->n_ids += n;
}

static void end_search(struct listing *l)
{
	ring_search_destroy(l->search);
	l->search = NULL;
}

static void search_step(struct listing *l)
{
	size_t n = 0;

	if (!ring_search_step(l->stream->tree->ring, l->search, SLICE))
		return;
	const uint64_t *ids = ring_search_found(l->search, &n);

	add_ids(l, ids, n);
	end_search(l);
	l->phase = PHASE_SORTING;
}

static void sort_step(struct listing *l)
{
	size_t end = least(l->n_sorted + SLICE, l->n_ids);

	for (; l->n_sorted < end; l->n_sorted++) {
		const struct ring_key *key =
			find_listable(l, l->ids[l->n_sorted]);

		if (key != NULL)
			heap_push(&l->heap, &by_rank,
				  &(struct entry){
					  rank_in_group(l->stream->tree->ring,
							key),
					  key->id});
	}
	if (l->n_sorted < l->n_ids)
		return;
	free(l->ids);
	l->ids = NULL;
	l->phase = PHASE_SENDING;
}

static void add_details(const struct tree *t, const struct ring_key *key,
			struct text *out)
{
	uint32_t node = key->holder != RING_NONE ? key->holder : key->from;
	struct ring_verdict v = ring_key_verdict(key);

	record_add_string(out, "state", state_names[state_of(t->ring, key)]);
	record_add_string(out, "result", ring_result_name(v.result));
	if (v.cause != RING_CAUSE_NONE)
		record_add_string(out, "cause", ring_cause_name(v.cause));
	record_add_number(out, "attempts", key->attempts);
	record_add_number(out, "since_us", key->since_us);
	record_add_number(out, "token", key->token);
	if (node != RING_NONE)
		record_add_string(out, "node", tree_node_name(t, node));
	if (key->group != NULL)
		record_add_string(out, "group", key->group);
	if (ring_key_error(key) != NULL)
		record_add_string(out, "error", ring_key_error(key));
}

/* Add the fields of an end, for a key that has failed without ending. */
static void add_failure(const struct ring *r, const struct ring_key *key,
			struct text *out)
{
	struct ring_end end;

	ring_describe_end(r, key, &end);
	record_add_string(out, "state", state_names[state_of(r, key)]);
	record_add_string(out, "result", ring_result_name(RING_RESULT_FAILED));
	if (end.verdict.cause != RING_CAUSE_NONE)
		record_add_string(out, "cause",
				  ring_cause_name(end.verdict.cause));
	record_add_number(out, "attempts", end.n_attempts);
	/* A waiting key changes its time whenever it is offered to another node. */
	record_add_number(out, "since_us",
			  key->state != RING_PARKED && end.failed_us != 0
				  ? end.failed_us
				  : end.ended_us);
	record_add_number(out, "claimed_us", end.claimed_us);
	record_add_number(out, "began_us", end.began_us);
	record_add_number(out, "failed_us", end.failed_us);
	record_add_string(out, "node", end.node);
	record_add_string(out, "group", end.group);
	record_add_string(out, "error", end.error);
}

static void send_step(struct listing *l)
{
	struct text *out = stream_output(l->stream);

	for (size_t i = 0; i < SLICE && l->heap.n > 0 &&
			   stream_unread(l->stream) < UNREAD_BYTES_MAX;
	     i++) {
		struct entry first;

		heap_pop(&l->heap, &by_rank, &first);
		const struct ring_key *key = find_listable(l, first.id);

		if (key == NULL)
			continue;
		const char *queue =
			tree_queue_name(l->stream->tree, key->queue);

		text_puts(out, "key");
		record_add_string(out, "item",
				  item_or_name(ring_key_item(key), key->name));
		if (key->queue != l->stream->queue)
			record_add_string(out, "queue",
					  queue != NULL ? queue : "");
		if (l->is_for_failures)
			add_failure(l->stream->tree->ring, key, out);
		else if (l->has_details)
			add_details(l->stream->tree, key, out);
		text_puts(out, "\n");
	}
	if (l->heap.n > 0)
		return;
	text_puts(out, "end\n");
	heap_finish(&l->heap);
	l->stream->n_bytes = 0;
	stream_charge(l->stream, 0);
	l->phase = PHASE_DONE;
}

static bool has_work(const struct listing *l)
{
	return l->phase == PHASE_SEARCHING || l->phase == PHASE_SORTING ||
	       (l->phase == PHASE_SENDING &&
		stream_unread(l->stream) < UNREAD_BYTES_MAX);
}

/* ---- The request ---- */

/* Return the `state` fields of r as a bit set of enum state, or 0 if a name is
 * unknown. The default is every state except `done`. */
static unsigned parse_states(const struct record *r)
{
	unsigned states = 0;
	struct span name;

	for (struct span rest = r->fields;
	     record_next(&rest, "state", &name);) {
		unsigned i = 0;

		while (i < N_STATES &&
		       (strlen(state_names[i]) != name.len ||
			memcmp(state_names[i], name.at, name.len) != 0))
			i++;
		if (i == N_STATES)
			return 0;
		states |= 1U << i;
	}
	return states != 0 ? states : (1U << STATE_DONE) - 1;
}

static int copy_ids(struct listing *l, enum ring_view view)
{
	size_t n;
	const uint64_t *ids = ring_lives(l->stream->tree->ring,
					 l->stream->queue, view, RING_NONE, &n);
	int rc = stream_charge(l->stream, n * KEY_BYTES);

	if (rc == 0)
		add_ids(l, ids, n);
	return rc;
}

static bool has_once_failed(const struct listing *l)
{
	struct ring_status status;

	ring_status(l->stream->tree->ring, &status);
	return status.n_once_failed > 0;
}

static int select_keys(struct listing *l)
{
	unsigned unfinished = l->states & ~(1U << STATE_DONE);
	bool is_only_parked = unfinished == 1U << STATE_PARKED &&
			      !(l->is_for_failures && has_once_failed(l));
	int rc = 0;

	if (unfinished != 0)
		rc = copy_ids(l, is_only_parked ? RING_VIEW_PARKED
						: RING_VIEW_KEYS);
	if (rc == 0 && l->states != unfinished)
		rc = copy_ids(l, RING_VIEW_DONE);
	l->phase = PHASE_SORTING;
	return rc;
}

static int select_dependents(struct listing *l, const struct record *r)
{
	const struct ring *ring = l->stream->tree->ring;
	struct span field;

	if (l->search == NULL)
		l->search = ring_search_create();
	size_t before = ring_search_bytes(l->search);

	for (struct span rest = r->fields; record_next(&rest, "key", &field);) {
		char *name = span_copy(field);
		const struct ring_key *key =
			ring_find_in(ring, l->stream->queue, name);

		free(name);
		if (key != NULL)
			ring_search_add(l->search, key);
	}
	if (record_number(r, "more") == 0) {
		ring_search_step(ring, l->search, 0); /* lists the candidates */
		l->phase = PHASE_SEARCHING;
	}
	/* Charge the quota for the worst case, in which every candidate is
	 * listed. */
	return stream_charge(l->stream,
			     (ring_search_bytes(l->search) - before) /
				     sizeof(uint64_t) * KEY_BYTES);
}

static int handle_request(struct stream *s, const struct record *r)
{
	struct listing *l = s->data;
	bool wants_dependents = record_is(r, "dependents");
	bool wants_ends = record_is(r, "ends") || record_is(r, "all-ends");
	bool is_single = record_is(r, "keys") || wants_ends;

	if (l->phase != PHASE_IDLE || parse_states(r) == 0 ||
	    (!wants_dependents && (!is_single || l->search != NULL)))
		return -EINVAL;
	if (ring_queue_id(l->stream->tree->ring, l->stream->queue) == NULL)
		return -ENOENT;
	if (wants_ends) {
		l->phase = PHASE_DONE;
		return ends_begin(s, r, &l->ends);
	}
	l->is_for_failures = record_number(r, "failures") != 0;
	l->states = l->is_for_failures ? 1U << STATE_PARKED : parse_states(r);
	l->has_details = record_number(r, "details") != 0;
	int rc = wants_dependents ? select_dependents(l, r) : select_keys(l);

	if (rc != 0) {
		end_search(l);
		l->phase = PHASE_DONE;
	}
	return rc;
}

/* ---- The stream ---- */

static int begin_listing(struct stream *s)
{
	struct listing *l = s->data = xcalloc(1, sizeof(*l));

	l->stream = s;
	DL_APPEND(listings, l);
	return 0;
}

static void end_listing(struct stream *s)
{
	struct listing *l = s->data;

	assert(listings != NULL);
	DL_DELETE(listings, l);
	end_search(l);
	ends_destroy(l->ends);
	heap_finish(&l->heap);
	free(l->ids);
	free(l);
}

const struct stream_form listing_form = {
	.line = "list\n",
	.begin = begin_listing,
	.take = handle_request,
	.end = end_listing,
};

/* Return whether l may use the processor now. Listings of up to SLICE keys are
 * never throttled. */
static bool passes_throttle(const struct listing *l)
{
	return l->n_ids <= SLICE || throttle_admit(&throttle, load_measure());
}

/* Each call runs one slice of one listing, in round-robin order. */
uint64_t listings_tick(uint64_t now_ms)
{
	struct listing *l = listings;
	uint64_t due_ms = UINT64_MAX;

	for (; l != NULL; l = l->next) {
		if (!has_work(l))
			continue;
		if (passes_throttle(l))
			break;
		due_ms = now_ms + THROTTLE_POLL_MS;
	}
	if (l == NULL)
		return due_ms;
	if (l->phase == PHASE_SEARCHING)
		search_step(l);
	if (l->phase == PHASE_SORTING)
		sort_step(l);
	if (l->phase == PHASE_SENDING)
		send_step(l);
	DL_DELETE(listings, l);
	DL_APPEND(listings, l);
	return now_ms;
}
