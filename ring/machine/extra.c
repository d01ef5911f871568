/* SPDX-License-Identifier: MIT */
/* The optional fields of a key (struct ring_extra), such as its start time,
 * item, dependencies, error and history. The error has a fixed position in the
 * key's record. The other fields, if set, follow those of schema.c with these
 * tags:
 *
 *   64  at_us
 *   65  the item
 *   66  for each dependency: queue u32 | id u64
 *   67  the number of attempts that have ended
 *   68  for each event: began_us u64 | ended_us u64 | number u32 | node u32
 *       | status i16 | outcome + 64 * exclusion u8 | why_len u32 | why
 *   69  the end of stderr
 *   70  retain_s
 *   71  the output
 *   72  began_us
 *   75  heartbeat_ms
 *   76  ready_us
 *   77  is_promised
 *   78  replaced_token
 *   80  if it was submitted again: n_submitted u64 | n_noted u64 | n_served u64
 *       | since_us u64 | at_us u64 | priority i16 | is_cancelled u8
 *       | note_len u32 | note
 *   81  n_failed of a resubmitted key
 *   82  the place of its pending submission
 *   90  the fingerprint
 *   91  closer
 *   92  n_earlier_attempts
 *   96  the name of its group, which is not in struct ring_extra
 *
 * A key that succeeds at its first attempt needs no history. Its record already
 * has the node and the end time, and began_us reuses the storage of `place`.
 *
 * A daemon restart gives every claimed key a history of one event, whose times
 * and node are also in the key's record. To save memory, these keys all point
 * to shared_restart_extra, except between key_begin() and key_end(). This
 * affects neither their stored form nor the memory charged for them. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/fields.h"
#include "gossip/base/util.h"

/* The sizes that are charged against the memory limit. All replicas must agree
 * on them, so they are fixed, and do not follow the sizes of the structs. */
#define EXTRA_BYTES 64
#define EVENT_BYTES 48
#define EDGE_BYTES  64
#define AGAIN_BYTES 80

#define SHORT_ERROR_MAX 40 /* bytes of an error that extra_abridge() keeps */

#define TAG_GROUP 96 /* must be the highest tag */

#define TARGET_BYTES (4 + 8)

/* An event's exclusion shares a byte with its outcome. */
#define EXCLUSION_UNIT 64

static_assert(RING_OUTPUT_MAX <= UINT16_MAX, "output_len has 16 bits");
static_assert(sizeof(struct ring_extra) <= 56, "put new fields in ring_rare");

enum {
	TAG_AT = SCHEMA_TAGS,
	TAG_ITEM,
	TAG_AFTER,
	TAG_ATTEMPTS,
	TAG_HISTORY,
	TAG_STDERR,
	TAG_RETAIN,
	TAG_OUTPUT,
	TAG_BEGAN,
	TAG_HEARTBEAT = 75,
	TAG_READY,
	TAG_PROMISED,
	TAG_REPLACED,
	TAG_AGAIN = 80,
	TAG_AGAIN_FAILED,
	TAG_AGAIN_PLACE,
	TAG_FINGERPRINT = 90,
	TAG_CLOSER,
	TAG_EARLIER_ATTEMPTS,
};

__extension__ static const struct ring_extra shared_restart_extra = {
	.n_history = 1,
	.n_attempts = 1,
	.history = {{.number = 1, .outcome = RING_OUTCOME_STOPPED}},
};

static size_t strlen_or_zero(const char *text)
{
	return text != NULL ? strlen(text) : 0;
}

void text_replace(char **text, const void *bytes, size_t len)
{
	free(*text);
	*text = NULL;
	if (len == 0)
		return;
	*text = xmalloc(len + 1);
	memcpy(*text, bytes, len);
	(*text)[len] = '\0';
}

bool text_fits(const void *bytes, size_t len, size_t most)
{
	return len == 0 || (len <= most && memchr(bytes, '\0', len) == NULL);
}

struct ring_extra *extra_of(struct ring_key *key)
{
	assert(key->extra != &shared_restart_extra);
	if (key->extra == NULL)
		key->extra = xcalloc(1, sizeof(*key->extra));
	return key->extra;
}

struct ring_rare *extra_rare_of(struct ring_key *key)
{
	struct ring_extra *x = extra_of(key);

	if (x->rare == NULL)
		x->rare = xcalloc(1, sizeof(*x->rare));
	return x->rare;
}

static void free_rare_fields(struct ring_rare *rare)
{
	if (rare == NULL)
		return;
	free(rare->stderr_tail);
	free(rare->fingerprint);
	if (rare->again != NULL)
		free(rare->again->note);
	free(rare->again);
	free(rare);
}

void extra_free(struct ring_extra *x)
{
	if (x == NULL || x == &shared_restart_extra)
		return;
	for (uint32_t i = 0; i < x->n_history; i++)
		free(x->history[i].why);
	free(x->error);
	free(x->item);
	free(x->output);
	free(x->after);
	free_rare_fields(x->rare);
	free(x);
}

void extra_set_error(const struct machine *k, struct ring_key *key,
		     enum ring_cause cause, const void *text, size_t len)
{
	if (k->level >= RING_LEVEL_1_3)
		key->cause = (uint8_t)cause;
	if (len > 0 || key->extra != NULL)
		text_replace(&extra_of(key)->error, text, len);
}

void extra_set_output(struct ring_key *key, const void *bytes, size_t len)
{
	if (len == 0 && key->extra == NULL)
		return;
	text_replace(&extra_of(key)->output, bytes, len);
	key->extra->output_len = (uint16_t)len;
}

void extra_set_fingerprint(struct ring_key *key, const void *text, size_t len)
{
	if (len > 0 || ring_rare(key->extra)->fingerprint != NULL)
		text_replace(&extra_rare_of(key)->fingerprint, text, len);
}

static void set_stderr_tail(struct ring_key *key, const void *text, size_t len)
{
	if (len > 0 || ring_rare(key->extra)->stderr_tail != NULL)
		text_replace(&extra_rare_of(key)->stderr_tail, text, len);
}

/* These fields do not count towards the memory limit, because the operations
 * that set them cannot be rejected. */
static bool has_uncharged_fields(const struct ring_rare *rare)
{
	return rare->began_us != 0 || rare->heartbeat_ms != 0 ||
	       rare->ready_us != 0 || rare->is_promised ||
	       rare->replaced_token != 0 || rare->closer != 0 ||
	       rare->n_earlier_attempts != 0;
}

static bool has_charged_rare_fields(const struct ring_rare *rare)
{
	return rare->stderr_tail != NULL || rare->retain_s != 0 ||
	       rare->again != NULL || rare->fingerprint != NULL;
}

static bool has_tagged_fields(const struct ring_extra *x)
{
	return x->at_us != 0 || x->item != NULL || x->after != NULL ||
	       x->n_history > 0 || x->output != NULL ||
	       has_charged_rare_fields(ring_rare(x));
}

void extra_trim(struct ring_key *key)
{
	struct ring_extra *x = key->extra;

	if (x == NULL)
		return;
	if (x->rare != NULL && !ring_key_is_running(key))
		x->rare->began_us = x->rare->heartbeat_ms = 0;
	if (x->rare != NULL && key->state != RING_DONE)
		x->rare->closer = 0;
	if (x->rare != NULL && !has_uncharged_fields(x->rare) &&
	    !has_charged_rare_fields(x->rare)) {
		free(x->rare);
		x->rare = NULL;
	}
	if (x->error != NULL || x->rare != NULL || has_tagged_fields(x))
		return;
	extra_free(key->extra);
	key->extra = NULL;
}

uint32_t extra_bytes(const struct ring_extra *x)
{
	if (x == NULL)
		return 0;
	if (!has_tagged_fields(x))
		return (uint32_t)strlen_or_zero(x->error);
	const struct ring_rare *rare = ring_rare(x);
	size_t n = EXTRA_BYTES + strlen_or_zero(x->error) +
		   strlen_or_zero(x->item) + strlen_or_zero(rare->stderr_tail) +
		   x->output_len + strlen_or_zero(rare->fingerprint) +
		   (x->after != NULL ? x->after->n * (size_t)EDGE_BYTES : 0);

	if (rare->again != NULL)
		n += AGAIN_BYTES + rare->again->note_len;
	for (uint32_t i = 0; i < x->n_history; i++)
		n += EVENT_BYTES + strlen_or_zero(x->history[i].why);
	return (uint32_t)n;
}

uint64_t extra_bytes_added(const struct ring_args *args)
{
	uint64_t n = args->item.len;

	for (size_t i = 0; i < args->after.len; i++)
		n += args->after.base[i] == '\0' ? EDGE_BYTES : 0;
	return n > 0 || args->at_us != 0 || args->retain_s != 0
		       ? n + EXTRA_BYTES
		       : 0;
}

struct after *after_create(size_t n)
{
	struct after *a = xcalloc(1, sizeof(*a) + n * sizeof(*a->edges));

	a->n = (uint32_t)n;
	return a;
}

bool key_group_name_fits(const void *name, size_t len)
{
	return len == 0 || (text_fits(name, len, RING_NAME_MAX) &&
			    memchr(name, '\n', len) == NULL);
}

/* Allocate a group with this name that belongs to no queue yet. */
struct key_group *key_group_draft(const void *name, size_t len)
{
	size_t size = offsetof(struct key_group, name) + len + 1;
	struct key_group *g = xcalloc(1, size > sizeof(*g) ? size : sizeof(*g));

	memcpy(g->name, name, len);
	return g;
}

/* ---- History ---- */

static bool has_history(const struct ring_key *key)
{
	return key->extra != NULL && key->extra->n_history > 0;
}

/* Takes ownership of event->why, and may reallocate key->extra. A full history
 * drops its second event, so that the first is always kept. */
static void append_event(struct ring_key *key, const struct ring_attempt *event)
{
	struct ring_extra *x = extra_of(key);

	if (x->n_history == RING_HISTORY_MAX) {
		free(x->history[1].why);
		memmove(&x->history[1], &x->history[2],
			(RING_HISTORY_MAX - 2) * sizeof(*event));
		x->n_history--;
	}
	x = xrealloc(x, sizeof(*x) + (x->n_history + 1) * sizeof(*event));
	key->extra = x;
	x->history[x->n_history++] = *event;
	if (event->number != 0)
		x->n_attempts = event->number;
}

static struct ring_attempt event_at(const struct ring_key *key, size_t i)
{
	struct ring_attempt event = key->extra->history[i];

	if (key->extra == &shared_restart_extra) {
		event.began_us = key->claimed_us;
		event.ended_us = key->since_us;
		event.node = key->from;
	}
	return event;
}

/* To save memory, replace key->extra with shared_restart_extra if it holds
 * nothing but one attempt that a daemon restart stopped. */
void extra_share(struct ring_key *key)
{
	struct ring_extra *x = key->extra;

	if (x == NULL || key->state != RING_OFFERED || x->n_history != 1 ||
	    x->n_attempts != 1 || x->at_us != 0 || x->item != NULL ||
	    x->error != NULL || x->after != NULL || x->rare != NULL ||
	    x->output != NULL)
		return;
	const struct ring_attempt *e = x->history;

	if (e->number != 1 || e->outcome != RING_OUTCOME_STOPPED ||
	    e->status != 0 || e->why != NULL || e->node != key->from ||
	    e->began_us != key->claimed_us || e->ended_us != key->since_us)
		return;
	extra_free(x);
	key->extra = (struct ring_extra *)&shared_restart_extra;
}

void extra_unshare(struct ring_key *key)
{
	if (key->extra != &shared_restart_extra)
		return;
	const struct ring_attempt event = event_at(key, 0);

	key->extra = NULL;
	append_event(key, &event);
}

size_t ring_key_history(const struct ring_key *key,
			struct ring_attempt out[RING_HISTORY_MAX])
{
	if (has_history(key)) {
		for (size_t i = 0; i < key->extra->n_history; i++)
			out[i] = event_at(key, i);
		return key->extra->n_history;
	}
	if (key->state != RING_DONE || key->began_us == 0)
		return 0;
	out[0] = (struct ring_attempt){.began_us = key->began_us,
				       .ended_us = key->since_us,
				       .number = 1,
				       .node = key->from,
				       .outcome = RING_OUTCOME_SUCCEEDED};
	return 1;
}

/* Return the wall clock time at which the running attempt started. That is
 * since_us, until a release request overwrites it. From feature level 5 on, the
 * start time is saved first. Below that it is estimated from state machine
 * time, which does not advance while the cluster is down. */
uint64_t machine_began_us(const struct machine *k, const struct ring_key *key)
{
	if (ring_rare(key->extra)->began_us != 0)
		return ring_rare(key->extra)->began_us;
	uint64_t ran_us = (k->now_ms - key->since_ms) * 1000;

	return key->state == RING_HELD || ran_us > k->wall_us
		       ? key->since_us
		       : k->wall_us - ran_us;
}

/* Save the running attempt's start time, before since_us is overwritten. */
void history_keep_begin(const struct machine *k, struct ring_key *key)
{
	uint64_t began_us = machine_began_us(k, key);

	if (k->level >= RING_LEVEL_1_3)
		extra_rare_of(key)->began_us = began_us;
}

/* Record whether the attempt that is ending was unsupervised. */
static void record_supervision(const struct machine *k, struct ring_key *key)
{
	if (k->level < RING_WAS_UNSUPERVISED_LEVEL || key->queue == RING_TOP)
		return;
	if (ring_key_is_unsupervised(key))
		key->supervision |= RING_WAS_UNSUPERVISED;
	else
		key->supervision &= (uint8_t)~RING_WAS_UNSUPERVISED;
}

void history_add(const struct machine *k, struct ring_key *key,
		 const struct ending *e)
{
	struct ring_attempt before[RING_HISTORY_MAX];
	struct ring_attempt event = {.began_us = k->wall_us,
				     .ended_us = k->wall_us,
				     .node = e->node,
				     .status = e->status,
				     .outcome = (uint8_t)e->outcome};

	if (k->level < RING_QUEUES_LEVEL)
		return;
	if (!has_history(key) && ring_key_history(key, before) > 0)
		append_event(key, &before[0]);
	if (ring_key_is_running(key) && !e->is_unbegun &&
	    !(key->flags & RING_FLAG_UNBEGUN)) {
		event.began_us = machine_began_us(k, key);
		event.number = ring_key_attempt(key);
		event.node = key->holder;
		record_supervision(k, key);
	}
	text_replace(&event.why, e->why.base, e->why.len);
	append_event(key, &event);
	if (event.number != 0)
		set_stderr_tail(key, e->stderr_tail.base, e->stderr_tail.len);
}

/* If the last event is a stopped attempt, remove it, and get its start time. */
static bool reopen_attempt(struct ring_key *key, uint64_t *began_us)
{
	if (!has_history(key))
		return false;
	struct ring_extra *x = key->extra;
	struct ring_attempt *last = &x->history[x->n_history - 1];

	/* Keep the only event of a shortened history: ring_key_attempt()
	 * ignores the attempt count if the history is empty. */
	if (last->outcome != RING_OUTCOME_STOPPED || last->number == 0 ||
	    (x->n_history == 1 && last->number > 1))
		return false;
	*began_us = last->began_us;
	x->n_attempts = last->number - 1;
	text_replace(&last->why, NULL, 0);
	x->n_history--;
	return true;
}

void history_resume(const struct machine *k, struct ring_key *key)
{
	uint64_t began_us;

	if (k->level < RING_LEVEL_1_2 || !reopen_attempt(key, &began_us))
		return;
	uint64_t ran_us = k->wall_us - least(began_us, k->wall_us);

	key->since_us = began_us;
	key->since_ms -= least(ran_us / 1000, key->since_ms);
}

void history_resume_kept(struct ring_key *key)
{
	uint64_t began_us;

	if (reopen_attempt(key, &began_us))
		extra_rare_of(key)->began_us = began_us;
}

void history_restart_count(const struct machine *k, struct ring_key *key)
{
	uint32_t n = ring_key_attempt(key) - 1;

	if (k->level >= RING_TRUE_ENDS_LEVEL && n > 0)
		extra_rare_of(key)->n_earlier_attempts = n;
}

void history_add_success(const struct machine *k, struct ring_key *key)
{
	key->began_us = 0;
	if (k->level < RING_QUEUES_LEVEL || !ring_key_is_running(key))
		return;
	record_supervision(k, key);
	if (has_history(key))
		history_add(
			k, key,
			&(struct ending){.outcome = RING_OUTCOME_SUCCEEDED});
	else
		key->began_us = machine_began_us(k, key);
}

void extra_abridge(struct ring_key *key)
{
	struct ring_extra *x = key->extra;

	if (x == NULL)
		return;
	for (uint32_t i = 0; i < x->n_history; i++)
		text_replace(&x->history[i].why, NULL, 0);
	set_stderr_tail(key, NULL, 0);
	extra_set_output(key, NULL, 0);
	if (strlen_or_zero(x->error) > SHORT_ERROR_MAX) {
		size_t len = SHORT_ERROR_MAX;

		while (len > 1 &&
		       (x->error[len] & 0xc0) == 0x80) /* mid-character */
			len--;
		x->error[len] = '\0';
		x->error = xrealloc(x->error, len + 1);
	}
	if (x->n_history <= 1)
		return;
	x->history[0] = x->history[x->n_history - 1];
	x->n_history = 1;
	key->extra = xrealloc(x, sizeof(*x) + sizeof(*x->history));
}

/* Return the bytes charged for stderr, output and history that extra_abridge()
 * would free. */
uint32_t extra_details(const struct ring_extra *x)
{
	size_t n = x != NULL ? strlen_or_zero(ring_rare(x)->stderr_tail) +
				       x->output_len
			     : 0;

	for (uint32_t i = 0; x != NULL && i < x->n_history; i++)
		n += (i > 0 ? EVENT_BYTES : 0) +
		     strlen_or_zero(x->history[i].why);
	return (uint32_t)n;
}

/* Return the additional bytes needed to store one event and a short error. */
uint32_t extra_reserve(const struct ring_extra *x)
{
	if (x == NULL)
		return EXTRA_BYTES + EVENT_BYTES + SHORT_ERROR_MAX;
	return (has_tagged_fields(x) ? 0 : EXTRA_BYTES) +
	       (x->n_history > 0 ? 0 : EVENT_BYTES) + SHORT_ERROR_MAX -
	       (uint32_t)least(strlen_or_zero(x->error), SHORT_ERROR_MAX);
}

const char *ring_outcome_name(enum ring_outcome outcome)
{
	static const char *const names[RING_N_OUTCOMES] = {
		[RING_OUTCOME_FAILED] = "failed",
		[RING_OUTCOME_SUCCEEDED] = "succeeded",
		[RING_OUTCOME_TIMEOUT] = "timeout",
		[RING_OUTCOME_WORKER_DIED] = "worker-died",
		[RING_OUTCOME_NODE_DIED] = "node-died",
		[RING_OUTCOME_STOPPED] = "stopped",
		[RING_OUTCOME_MOVED] = "moved",
		[RING_OUTCOME_POSTPONED] = "postponed",
		[RING_OUTCOME_CANCELLED] = "cancelled",
		[RING_OUTCOME_SKIPPED] = "skipped",
		[RING_OUTCOME_RETRIED] = "retried",
		[RING_OUTCOME_RESUBMITTED] = "resubmitted",
	};

	return names[outcome];
}

/* ---- Snapshot encoding ---- */

static void encode_text(struct buf *b, uint32_t tag, const char *text)
{
	if (text != NULL)
		field_put(b, tag, text, strlen(text));
}

static void encode_event(struct buf *b, struct ring_attempt e)
{
	buf_u64(b, e.began_us);
	buf_u64(b, e.ended_us);
	buf_u32(b, e.number);
	buf_u32(b, e.node);
	buf_u16(b, (uint16_t)e.status);
	buf_u8(b, (uint8_t)(e.outcome + EXCLUSION_UNIT * e.exclusion));
	buf_chunk(b, e.why, strlen_or_zero(e.why));
}

static void encode_resubmission(struct buf *b, const struct ring_again *a)
{
	buf_u64(b, a->n_submitted);
	buf_u64(b, a->n_noted);
	buf_u64(b, a->n_served);
	buf_u64(b, a->since_us);
	buf_u64(b, a->at_us);
	buf_u16(b, (uint16_t)a->priority);
	buf_u8(b, a->is_cancelled);
	buf_chunk(b, a->note, a->note_len);
}

void extra_put(struct buf *b, const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;
	const struct ring_rare *rare = ring_rare(x);
	struct buf list = {0};

	if (x == NULL)
		return;
	if (x->at_us != 0)
		field_put_number(b, TAG_AT, x->at_us);
	encode_text(b, TAG_ITEM, x->item);
	for (uint32_t i = 0; x->after != NULL && i < x->after->n; i++) {
		buf_u32(&list, x->after->edges[i].target.queue);
		buf_u64(&list, x->after->edges[i].target.id);
	}
	if (list.len > 0)
		field_put_nested(b, TAG_AFTER, &list);
	if (x->n_attempts != 0)
		field_put_number(b, TAG_ATTEMPTS, x->n_attempts);
	for (uint32_t i = 0; i < x->n_history; i++)
		encode_event(&list, event_at(key, i));
	if (list.len > 0)
		field_put_nested(b, TAG_HISTORY, &list);
	encode_text(b, TAG_STDERR, rare->stderr_tail);
	if (rare->retain_s != 0)
		field_put_number(b, TAG_RETAIN, rare->retain_s);
	if (x->output != NULL)
		field_put(b, TAG_OUTPUT, x->output, x->output_len);
	if (rare->began_us != 0)
		field_put_number(b, TAG_BEGAN, rare->began_us);
	if (rare->heartbeat_ms != 0)
		field_put_number(b, TAG_HEARTBEAT, rare->heartbeat_ms);
	if (rare->ready_us != 0)
		field_put_number(b, TAG_READY, rare->ready_us);
	if (rare->is_promised)
		field_put_number(b, TAG_PROMISED, 1);
	if (rare->replaced_token != 0)
		field_put_number(b, TAG_REPLACED, rare->replaced_token);
	if (rare->again != NULL) {
		encode_resubmission(&list, rare->again);
		field_put_nested(b, TAG_AGAIN, &list);
		if (rare->again->n_failed != 0)
			field_put_number(b, TAG_AGAIN_FAILED,
					 rare->again->n_failed);
		if (rare->again->place != 0)
			field_put_number(b, TAG_AGAIN_PLACE,
					 rare->again->place);
	}
	encode_text(b, TAG_FINGERPRINT, rare->fingerprint);
	if (rare->closer != 0)
		field_put_number(b, TAG_CLOSER, rare->closer);
	if (rare->n_earlier_attempts != 0)
		field_put_number(b, TAG_EARLIER_ATTEMPTS,
				 rare->n_earlier_attempts);
	free(list.base);
}

void key_group_put_name(struct buf *b, const struct ring_key *key)
{
	encode_text(b, TAG_GROUP, key->group);
}

static bool decode_group(struct bytes_in in, struct ring_key *key)
{
	size_t len = bytes_left(&in);

	if (len == 0 || !key_group_name_fits(in.at, len) ||
	    key->queue == RING_TOP || ring_key_is_once(key))
		return false;
	key->group = key_group_draft(in.at, len)->name;
	return true;
}

static bool decode_text(struct bytes_in in, size_t most, char **out)
{
	if (in.bad || !text_fits(in.at, bytes_left(&in), most))
		return false;
	text_replace(out, in.at, bytes_left(&in));
	return true;
}

static bool decode_dependencies(struct bytes_in in, struct ring_key *key)
{
	size_t n = bytes_left(&in) / TARGET_BYTES;

	if (n == 0 || n > RING_AFTER_MAX)
		return false;
	key->extra->after = after_create(n);
	for (size_t i = 0; i < n; i++) {
		struct target *t = &key->extra->after->edges[i].target;

		t->queue = bytes_u32(&in);
		t->id = bytes_u64(&in);
		if (t->id == key->id)
			return false;
	}
	return bytes_left(&in) == 0;
}

static bool decode_history(struct bytes_in in, struct ring_key *key)
{
	uint32_t n_attempts = key->extra->n_attempts;

	while (bytes_left(&in) > 0) {
		struct ring_attempt e = {.began_us = bytes_u64(&in)};

		e.ended_us = bytes_u64(&in);
		e.number = bytes_u32(&in);
		e.node = bytes_u32(&in);
		e.status = (int16_t)bytes_u16(&in);
		uint8_t both = bytes_u8(&in);

		e.outcome = both % EXCLUSION_UNIT;
		e.exclusion = both / EXCLUSION_UNIT;
		if (e.outcome >= RING_N_OUTCOMES ||
		    e.exclusion >= RING_N_EXCLUSIONS ||
		    key->extra->n_history == RING_HISTORY_MAX ||
		    !decode_text(bytes_chunk(&in), RING_ERROR_MAX, &e.why))
			return false;
		append_event(key, &e);
	}
	key->extra->n_attempts = n_attempts;
	return !in.bad;
}

static bool decode_resubmission(struct bytes_in in, struct ring_rare *rare)
{
	struct ring_again *a = rare->again = xcalloc(1, sizeof(*a));

	a->n_submitted = bytes_u64(&in);
	a->n_noted = bytes_u64(&in);
	a->n_served = bytes_u64(&in);
	a->since_us = bytes_u64(&in);
	a->at_us = bytes_u64(&in);
	a->priority = (int16_t)bytes_u16(&in);
	a->is_cancelled = bytes_u8(&in) != 0;
	struct bytes_in note = bytes_chunk(&in);

	if (in.bad || bytes_left(&in) > 0 || bytes_left(&note) > RING_NOTE_MAX)
		return false;
	a->note_len = (uint32_t)bytes_left(&note);
	text_replace(&a->note, note.at, a->note_len);
	return a->n_served <= a->n_noted && a->n_noted <= a->n_submitted;
}

static bool decode_field(struct bytes_in *in, struct field f,
			 struct ring_key *key)
{
	struct ring_extra *x = extra_of(key);
	const struct ring_rare *rare = ring_rare(x);

	switch (f.tag) {
	case TAG_AT:
		x->at_us = field_number(in, f, UINT64_MAX);
		return true;
	case TAG_ITEM:
		return decode_text(f.value, RING_ITEM_MAX, &x->item);
	case TAG_AFTER:
		return decode_dependencies(f.value, key);
	case TAG_ATTEMPTS:
		x->n_attempts = (uint32_t)field_number(in, f, UINT32_MAX);
		return true;
	case TAG_HISTORY:
		return decode_history(f.value, key);
	case TAG_STDERR:
		return decode_text(f.value, RING_STDERR_MAX,
				   &extra_rare_of(key)->stderr_tail);
	case TAG_FINGERPRINT:
		return decode_text(f.value, RING_FILES_MAX,
				   &extra_rare_of(key)->fingerprint);
	case TAG_OUTPUT:
		extra_set_output(key, f.value.at, bytes_left(&f.value));
		return x->output != NULL &&
		       bytes_left(&f.value) <= RING_OUTPUT_MAX;
	case TAG_AGAIN:
		return decode_resubmission(f.value, extra_rare_of(key));
	case TAG_AGAIN_FAILED:
		if (rare->again != NULL)
			rare->again->n_failed =
				field_number(in, f, rare->again->n_noted);
		return rare->again != NULL;
	case TAG_AGAIN_PLACE:
		if (rare->again != NULL)
			rare->again->place = field_number(in, f, UINT64_MAX);
		return rare->again != NULL;
	case TAG_BEGAN:
		extra_rare_of(key)->began_us = field_number(in, f, UINT64_MAX);
		return true;
	case TAG_HEARTBEAT:
		extra_rare_of(key)->heartbeat_ms =
			field_number(in, f, INT64_MAX);
		return true;
	case TAG_READY:
		extra_rare_of(key)->ready_us = field_number(in, f, UINT64_MAX);
		return true;
	case TAG_PROMISED:
		extra_rare_of(key)->is_promised = field_number(in, f, 1) != 0;
		return true;
	case TAG_REPLACED:
		extra_rare_of(key)->replaced_token =
			field_number(in, f, key->token);
		return true;
	case TAG_CLOSER:
		extra_rare_of(key)->closer =
			(uint32_t)field_number(in, f, UINT32_MAX);
		return true;
	case TAG_EARLIER_ATTEMPTS:
		extra_rare_of(key)->n_earlier_attempts =
			(uint32_t)field_number(in, f, UINT32_MAX);
		return true;
	case TAG_RETAIN:
		extra_rare_of(key)->retain_s =
			(uint32_t)field_number(in, f, RING_RETAIN_MAX_S);
		return true;
	default:
		return false;
	}
}

bool extra_get(struct bytes_in in, struct ring_key *key)
{
	struct field f;

	for (uint32_t last = 0; field_next(&in, &f); last = f.tag)
		if (f.tag <= last ||
		    !(f.tag == TAG_GROUP ? decode_group(f.value, key)
					 : decode_field(&in, f, key)))
			return false;
	return !in.bad;
}
