/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/delivery.h"

#include <sysexits.h>

#include "fs/cli/batch/hosts/census.h"
#include "fs/cli/proc.h"

/* Approximate limit for the body of one FRAME_ITEMS. */
#define ITEMS_BYTES (256 << 10)
/* Interval at which a receipt is repeated, because the agent may drop it. */
#define RECEIPT_MS 500
/* Give up after this many reader crashes without a new result. */
#define CRASHES_MAX 6

/* ---- To the reader ---- */

/* Return whether a host's job is pending, and count the workers that it would stop. */
static bool find_pending(const struct plan *p, uint32_t *n_old_workers)
{
	bool is_found = false;

	*n_old_workers = 0;
	for (size_t i = 0; i < p->n_hosts; i++) {
		const struct report *r = &p->hosts[i].report;

		if (!is_in(p, i, HAS_AGENT) || !r->is_pending)
			continue;
		is_found = true;
		*n_old_workers += r->n_old_workers;
	}
	return is_found;
}

void delivery_begin(struct delivery *d, struct buf *body)
{
	memset(&d->reader, 0, sizeof(d->reader));
	d->reader.state = READER_READING;
	bool is_resumed =
		d->plan->is_admitted || d->tasks->n_in[TASK_COLLECTED] > 0;
	uint32_t n_old_workers = 0;
	bool is_pending =
		!d->plan->is_admitted && find_pending(d->plan, &n_old_workers);

	buf_u8(body, (is_resumed ? READ_RESUMED : 0) |
			     (is_pending ? READ_PENDING : 0) |
			     (d->plan->is_reviewed ? READ_REVIEWED : 0) |
			     (d->is_refreshed ? READ_REFRESHED : 0));
	buf_u32(body, n_old_workers);
	for (size_t i = 0; i < d->tasks->n; i++) {
		if (i % 8 == 0)
			buf_u8(body, 0);
		if (tasks_at(d->tasks, i)->stage == TASK_COLLECTED)
			body->base[body->len - 1] |= 1U << i % 8;
	}
}

bool delivery_has_result(struct bytes_in request, uint32_t number)
{
	size_t at = DELIVERY_HEAD_BYTES + number / 8;

	return at < bytes_left(&request) &&
	       (request.at[at] >> number % 8 & 1) != 0;
}

bool delivery_put_next_items(struct delivery *d, bool is_input_over,
			     struct buf *body)
{
	if (!d->reader.wants_items ||
	    (d->reader.n_sent == d->tasks->n && !is_input_over))
		return false;
	while (d->reader.n_sent < d->tasks->n && body->len < ITEMS_BYTES) {
		char *item = tasks_item(d->tasks,
					tasks_at(d->tasks, d->reader.n_sent++));

		buf_put(body, item, strlen(item) + 1);
		free(item);
	}
	d->reader.wants_items = false;
	return true;
}

static void end_pull(struct delivery *d)
{
	d->reader.is_pulling = false;
	d->reader.awaits_receipt = true;
	d->reader.n_pulls++;
}

bool delivery_put_next_receipt(struct delivery *d, enum flow_demand demand,
			       uint64_t now_ms, struct buf *body)
{
	if (d->reader.is_pulling &&
	    d->plan->hosts[d->reader.source].state != HOST_MEMBER)
		end_pull(d);
	bool is_stored =
		d->plan->is_accepted && !find_pending(d->plan, &(uint32_t){0});
	bool is_due = d->reader.awaits_receipt ||
		      is_stored != d->reader.is_stored ||
		      demand != d->reader.demand ||
		      d->reader.n_new_bytes >= OUTPUT_PIECE_BYTES ||
		      now_ms >= d->reader.reported_ms + RECEIPT_MS;

	if (d->reader.state != READER_READING || !is_due)
		return false;
	d->reader.demand = demand;
	d->reader.is_stored = is_stored;
	d->reader.reported_ms = now_ms;
	d->reader.n_new_bytes = 0;
	d->reader.awaits_receipt = false;
	buf_u32(body, d->reader.n_received);
	buf_u8(body, (uint8_t)demand);
	buf_u32(body, d->reader.n_pulls);
	buf_u64(body, d->reader.pulled_bytes);
	buf_u8(body, is_stored);
	buf_u8(body, d->plan->is_reviewed);
	return true;
}

/* ---- From the reader ---- */

/* Store more bytes of one part of the incoming result. Parts are not
 * interleaved, so each is contiguous in the buffer. */
static void add_piece(struct delivery *d, unsigned part, struct bytes_in body)
{
	size_t n = bytes_left(&body);

	if (part >= N_PARTS || n == 0)
		return;
	struct extent *extent = &d->reader.parts[part];
	uint64_t at = d->store(body.at, n);

	if (extent->len == 0)
		extent->at = at;
	extent->len += n;
}

static void add_output(struct delivery *d, struct bytes_in body)
{
	unsigned part = bytes_u8(&body);

	add_piece(d, part, body);
}

static void add_pulled(struct delivery *d, struct bytes_in body)
{
	if (!d->reader.is_pulling || bytes_u32(&body) != d->pull_serial)
		return;
	add_piece(d, PART_STDOUT, body);
	d->reader.pulled_bytes += bytes_left(&body);
	if (bytes_left(&body) == 0)
		end_pull(d);
}

static void end_result(struct delivery *d, struct bytes_in body)
{
	uint32_t number = bytes_u32(&body);
	bool has_failed = bytes_u8(&body) != 0;
	struct task *task =
		number < d->tasks->n ? tasks_at(d->tasks, number) : NULL;

	d->reader.n_received += task != NULL;
	for (size_t i = 0; i < N_PARTS; i++)
		d->reader.n_new_bytes += d->reader.parts[i].len;
	if (task != NULL && task->stage != TASK_COLLECTED) {
		if (has_failed && d->first_failed == NULL)
			d->first_failed = task;
		d->n_crashes = 0;
		tasks_set_failure(d->tasks, task, has_failed ? "" : NULL);
		tasks_move(d->tasks, task, TASK_COLLECTED);
		d->print(task, d->reader.parts);
	}
	memset(d->reader.parts, 0, sizeof(d->reader.parts));
}

static void end_reader(struct delivery *d, int status)
{
	bool has_crashed = status == EX_UNAVAILABLE || status == EX_TEMPFAIL ||
			   status >= PROC_NOT_EXECUTABLE;

	if (!has_crashed) {
		d->reader.status = status;
		d->reader.state = d->reader.state == READER_COMPLETE
					  ? READER_FINISHED
					  : READER_STOPPED;
		return;
	}
	d->reader.state = READER_NONE;
	plan_failed(d->plan, d->plan->reader,
		    "the 'ringfs map' process on this host ended too early",
		    true);
	if (++d->n_crashes == CRASHES_MAX)
		plan_end(d->plan, END_PAUSE, EX_UNAVAILABLE);
}

void delivery_handle_frame(struct delivery *d, enum frame type,
			   struct bytes_in body)
{
	switch (type) {
	case FRAME_MORE:
		d->reader.wants_items = true;
		break;
	case FRAME_REFRESHED:
		d->is_refreshed = true;
		break;
	case FRAME_ACCEPTED:
		d->plan->is_accepted = true;
		break;
	case FRAME_REVIEWED:
		d->reader.awaits_receipt |= !d->plan->is_reviewed;
		d->plan->is_reviewed = true;
		break;
	case FRAME_ADMITTED:
		plan_admitted(d->plan);
		break;
	case FRAME_OUTPUT:
		add_output(d, body);
		break;
	case FRAME_PULLED:
		add_pulled(d, body);
		break;
	case FRAME_DELIVERED:
		end_result(d, body);
		break;
	case FRAME_COMPLETE:
		d->reader.state = READER_COMPLETE;
		d->reader.leftovers = (enum leftovers)bytes_u8(&body);
		break;
	case FRAME_EXITED:
		end_reader(d, bytes_u8(&body));
		break;
	default:
		break;
	}
}

static size_t host_of(const struct plan *p, const char *node)
{
	for (size_t i = 0; i < p->n_hosts; i++)
		if (p->hosts[i].state == HOST_MEMBER &&
		    strcmp(plan_node(p, i)->name, node) == 0)
			return i;
	return PLAN_NOBODY;
}

size_t delivery_pull(struct delivery *d, struct bytes_in located,
		     struct buf *request)
{
	char *node = buf_string_of(&located);

	d->reader.source = host_of(d->plan, node);
	d->reader.pulled_bytes = 0;
	free(node);
	if (d->reader.source == PLAN_NOBODY) {
		end_pull(d);
		return PLAN_NOBODY;
	}
	d->reader.is_pulling = true;
	buf_u32(request, ++d->pull_serial);
	buf_put(request, located.at, bytes_left(&located));
	return d->reader.source;
}

bool delivery_is_halted(const struct delivery *d)
{
	return d->reader.state == READER_STOPPED && d->reader.status == 1;
}

bool delivery_is_receiving(const struct delivery *d)
{
	for (size_t i = 0; i < N_PARTS; i++)
		if (d->reader.parts[i].len > 0)
			return true;
	return false;
}

/* What the hosts have reported about the batch. */
struct situation {
	unsigned
		found; /* bit set of the states in which the agents have found it */
	bool has_other_caller, had_other_caller;
};

#define FOUND(state) (1U << STATE_##state)

static struct situation survey_hosts(const struct plan *p)
{
	struct situation s = {0};

	for (size_t i = 0; i < p->n_hosts; i++) {
		const struct report *r = &p->hosts[i].report;

		if (r->state != STATE_NEW)
			s.found |= 1U << r->state;
		s.has_other_caller |=
			r->has_other_caller && p->hosts[i].state == HOST_MEMBER;
		s.had_other_caller |= r->had_other_caller;
	}
	return s;
}

/* Return the ending that leaves the batch as a refused run has found it. */
static enum ending ending_after_refusal(struct situation s)
{
	if (s.found == 0)
		return END_REMOVE;
	if (s.had_other_caller)
		return END_DETACH;
	if (s.found == FOUND(KEPT))
		return END_KEEP;
	return s.found == FOUND(PAUSED) ? END_PAUSE : END_DETACH;
}

/* Return how to end a run whose items all have their results. */
static enum ending ending_after_completion(const struct delivery *d,
					   struct situation s)
{
	enum leftovers left = d->reader.leftovers;
	/* The results of a run that had lost its caller may not have been printed. */
	bool was_abandoned = s.found != 0 && !s.had_other_caller;

	/* A -Q queue in the ring of `ringfs up` keeps the results by itself, so
	 * the hosts can remove the batch's files. */
	if (d->plan->is_guest && d->keeps_queue)
		return END_REMOVE;
	if (left == LEFT_WORK)
		return s.has_other_caller ? END_DETACH : END_PAUSE;
	if (d->reader.status == 1 || left == LEFT_FAILURES ||
	    left == LEFT_OUTPUT || (left == LEFT_RESULTS && was_abandoned) ||
	    (left == LEFT_SUPERSEDED && d->has_bad_input))
		return END_KEEP;
	return END_REMOVE;
}

/* Return whether the reader, or the caller itself, has refused the input. */
static bool is_refused(const struct delivery *d)
{
	int status = d->reader.status;

	if (d->tasks->n == 0 && d->has_bad_input)
		return true;
	return !d->plan->is_admitted &&
	       (status == EX_CONFIG || status == EX_USAGE ||
		status == EX_NOPERM);
}

void delivery_flushed(struct delivery *d)
{
	int status = d->reader.status;
	enum ending ending = END_PAUSE;

	if (d->reader.state != READER_FINISHED &&
	    d->reader.state != READER_STOPPED)
		return;
	if (is_refused(d)) {
		ending = ending_after_refusal(survey_hosts(d->plan));
	} else if (d->reader.state == READER_FINISHED) {
		ending = ending_after_completion(d, survey_hosts(d->plan));
		d->is_left_to_other = ending == END_DETACH;
	}
	plan_end(d->plan, ending, status);
}
