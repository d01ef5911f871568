/* SPDX-License-Identifier: MIT */
#include "fs/vfs/held.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/heap.h"
#include "gossip/base/util.h"

/* The maximum number of waits cancelled per loop iteration. This bounds the latency
 * when thousands of callers are killed at once. */
#define ENDS_PER_TURN 1024

/* A FUSE message whose handler is running. The message is copied only if the
 * request is still unanswered when the handler returns. */
struct dispatch {
	const struct fuse_buf *message;
	uint64_t signal_ms, limit_ms; /* carried over by held_redispatch() */
	bool was_held;
	struct held *held; /* NULL again after its reply */
	struct dispatch *outer;
};

static struct {
	struct fuse_session *session;
	struct dispatch *dispatch; /* the innermost one, or NULL */
	struct held *oldest;
	struct heap waiting; /* struct held pointers, ordered by due_ms */
	unsigned n_ending;
	uint64_t longest_ms; /* for which a request may be held; 0: no limit */
} requests;

/* ---- The kernel's timeout ---- */

/* Read a timeout in seconds; 0 if it is not set, or this kernel does not have it. */
static uint64_t read_seconds(const char *path)
{
	FILE *file = fopen(path, "re");
	char text[32] = "";

	if (file == NULL)
		return 0;
	bool has_text = fgets(text, sizeof(text), file) != NULL;

	(void)fclose(file);
	return has_text ? strtoull(text, NULL, 10) : 0;
}

/* The kernel aborts the whole mount when a request takes too long, so stay well below. */
void held_read_timeout(void)
{
	uint64_t usual =
		read_seconds("/proc/sys/fs/fuse/default_request_timeout");
	uint64_t max = read_seconds("/proc/sys/fs/fuse/max_request_timeout");

	if (usual == 0 || (max != 0 && max < usual))
		usual = max;
	requests.longest_ms = usual * 1000 / 4 * 3;
}

uint64_t held_longest_ms(void)
{
	return requests.longest_ms;
}

/* Return the limit of a request that arrives now. An old one may have used
 * three quarters of the timeout, and gets half of the rest. */
static uint64_t new_limit_ms(bool is_old)
{
	if (requests.longest_ms == 0)
		return UINT64_MAX;
	return boot_ms() + requests.longest_ms / (is_old ? 6 : 1);
}

/* ---- States ---- */

static bool is_due_before(const void *a, const void *b, const void *data)
{
	(void)data;
	return (*(struct held *const *)a)->due_ms <
	       (*(struct held *const *)b)->due_ms;
}

static void on_heap_move(const void *item, uint32_t at, const void *data)
{
	(void)data;
	(*(struct held *const *)item)->heap_index = at;
}

static const struct heap_order by_due = {sizeof(void *), is_due_before,
					 on_heap_move, NULL};

static uint64_t deadline_of(const struct held *h)
{
	return h->wait.until_ms != 0 ? least(h->wait.until_ms, h->limit_ms)
				     : h->limit_ms;
}

static uint64_t wait_end_ms(const struct held *h)
{
	return held_is_interrupted(h)
		       ? least(deadline_of(h), h->signal_ms + h->wait.grace_ms)
		       : deadline_of(h);
}

static void add_waiter(struct held *h)
{
	h->due_ms = wait_end_ms(h);
	heap_push(&requests.waiting, &by_due, &h);
	if (h->wait.queue != NULL)
		DL_APPEND(*h->wait.queue, h);
}

static void remove_waiter(struct held *h)
{
	heap_remove(&requests.waiting, &by_due, h->heap_index);
	if (h->wait.queue != NULL)
		DL_DELETE(*h->wait.queue, h);
}

static void set_state(struct held *h, enum held_state state)
{
	assert(h->state != HELD_RELEASED);
	assert(state != HELD_WAITING || h->state != HELD_WAITING);
	assert(state != HELD_ENDING || h->state == HELD_WAITING);
	if (h->state == HELD_WAITING)
		remove_waiter(h);
	requests.n_ending -= h->state == HELD_ENDING;
	h->state = state;
	requests.n_ending += h->state == HELD_ENDING;
	if (h->state == HELD_WAITING)
		add_waiter(h);
}

/* ---- Holding and answering ---- */

struct held *held_create(fuse_req_t req)
{
	struct dispatch *d = requests.dispatch;
	struct held *h = xmalloc(sizeof(*h));

	assert(d != NULL && !d->was_held);
	*h = (struct held){.req = req,
			   .message = *d->message,
			   .signal_ms = d->signal_ms,
			   .limit_ms = d->limit_ms};
	d->was_held = true;
	d->held = h;
	DL_APPEND2(requests.oldest, h, older, newer);
	return h;
}

/* Unlink and free h. Returns its copy of the message, which the caller must free,
 * or NULL if no copy was made yet. */
static void *free_except_message(struct held *h)
{
	void *copy = h->message.mem;

	set_state(h, HELD_RELEASED);
	for (struct dispatch *d = requests.dispatch; d != NULL; d = d->outer)
		if (d->held == h) {
			d->held = NULL;
			copy = NULL;
		}
	DL_DELETE2(requests.oldest, h, older, newer);
	free(h);
	return copy;
}

void held_release(struct held *h)
{
	free(free_except_message(h));
}

void held_fail(struct held *h, int error)
{
	fuse_reply_err(h->req, error);
	held_release(h);
}

static void dispatch(const struct fuse_buf *message, uint64_t signal_ms,
		     uint64_t limit_ms)
{
	struct dispatch d = {message, signal_ms, limit_ms,
			     .outer = requests.dispatch};

	requests.dispatch = &d;
	fuse_session_process_buf(requests.session, message);
	requests.dispatch = d.outer;
	if (d.held != NULL)
		d.held->message.mem = memcpy(xmalloc(message->size),
					     message->mem, message->size);
}

void held_dispatch(struct fuse_session *session, const struct fuse_buf *message,
		   bool is_old)
{
	requests.session = session;
	dispatch(message, 0, new_limit_ms(is_old));
}

void held_redispatch(struct held *h)
{
	const struct fuse_buf message = h->message;
	uint64_t signal_ms = h->signal_ms;
	uint64_t limit_ms = h->limit_ms;

	fuse_reply_none(h->req); /* dispatch() creates a new request */
	void *copy = free_except_message(h);

	dispatch(&message, signal_ms, limit_ms);
	free(copy);
}

/* ---- Waiting ---- */

/* This runs inside libfuse, which holds the lock of the request, so no function may be
 * called on the request (fuse 2). */
static void on_interrupt(fuse_req_t req, void *held)
{
	struct held *h = held;

	(void)req;
	if (!held_is_interrupted(h))
		h->signal_ms = boot_ms();
	if (h->state == HELD_WAITING) {
		h->due_ms = wait_end_ms(h);
		heap_replace(&requests.waiting, &by_due, h->heap_index, &h);
	}
}

static void cancel_wait(struct held *h, enum held_cause cause)
{
	unsigned n_ending = requests.n_ending;

	set_state(h, HELD_ENDING);
	h->wait.on_end(h, cause);
	/* on_end() must have freed h or made it wait again. */
	assert(requests.n_ending == n_ending);
}

void held_wait(struct held *h, const struct held_wait *wait)
{
	const struct tree *t = fuse_req_userdata(h->req);

	h->wait = *wait;
	set_state(h, HELD_WAITING);
	if (t->draining)
		cancel_wait(h, HELD_SHUTDOWN);
	else /* calls on_interrupt() at once if already interrupted */
		fuse_req_interrupt_func(h->req, on_interrupt, h);
}

void held_resume(struct held *h)
{
	if (h->state == HELD_WAITING)
		set_state(h, HELD_ACTIVE);
}

uint32_t held_interrupted_ms(const struct held *h)
{
	return (uint32_t)(boot_ms() - h->signal_ms);
}

bool held_is_overdue(void)
{
	const struct dispatch *d = requests.dispatch;
	uint64_t now_ms = boot_ms();

	return now_ms >= d->limit_ms ||
	       (d->signal_ms != 0 && now_ms >= d->signal_ms + HELD_GRACE_MS);
}

static struct held *earliest_waiter(void)
{
	struct held **first = heap_first(&requests.waiting);

	return first != NULL ? *first : NULL;
}

uint64_t held_due_ms(void)
{
	return requests.waiting.n > 0 ? earliest_waiter()->due_ms : UINT64_MAX;
}

void held_tick(uint64_t now_ms)
{
	for (int i = 0; i < ENDS_PER_TURN; i++) {
		struct held *h = earliest_waiter();

		if (h == NULL || h->due_ms > now_ms)
			return;
		cancel_wait(h, h->due_ms < deadline_of(h) ? HELD_SIGNAL
							  : HELD_DEADLINE);
	}
}

void held_drain(void)
{
	while (requests.waiting.n > 0)
		cancel_wait(earliest_waiter(), HELD_SHUTDOWN);
}

/* ---- Upgrades ---- */

bool held_is_empty(void)
{
	return requests.oldest == NULL;
}

/* An interrupted request cannot be handed over in an upgrade: the kernel sends
 * FUSE_INTERRUPT only once, so the new program would miss it. */
bool held_is_busy(void)
{
	for (const struct held *h = requests.oldest; h != NULL; h = h->newer)
		if (h->state == HELD_WAITING &&
		    (!h->wait.may_repeat || held_is_interrupted(h)))
			return true;
	return false;
}

void held_save(struct buf *out)
{
	uint32_t n = 0;

	for (const struct held *h = requests.oldest; h != NULL; h = h->newer)
		n++;
	buf_u32(out, n);
	for (const struct held *h = requests.oldest; h != NULL; h = h->newer)
		buf_chunk(out, h->message.mem, h->message.size);
}
