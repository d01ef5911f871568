/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/flow.h"

#include "gossip/base/util.h"

#define WINDOW_BYTES (8u << 20)	 /* limit on bytes in flight to the printer */
#define AHEAD_BYTES  (64u << 20) /* the limit with FLOW_AHEAD */
#define PROBE_MS     500
/* Sweep for pinned results after this long without a result, plus 1 ms for each
 * ended key. */
#define SWEEP_MS 3000
/* Replaces SWEEP_MS after a sweep that left nothing pinned. */
#define CLEAN_MS 60000

struct flow_result {
	uint32_t sequence; /* the value of n_sent after this result */
	struct output_name name;
	uint64_t n_bytes;
};

/* Receipts that are sent together. */
struct receipts {
	struct flow *flow;
	int fd;
	struct fetch fetches[FLOW_GROUP_MAX];
	size_t n;
	bool may_leave_pins;
};

static void warn_of_backpressure(struct flow *f, const struct fetch *answer)
{
	if (answer->pressure == OUTPUT_FLOWING ||
	    answer->pressure == OUTPUT_CROWDED || f->warn == NULL)
		return;
	char *text =
		xasprintf("pausing new commands on %s until its results have "
			  "been read: its space for output is running low",
			  answer->node);

	tracker_erase_progress(f->tracker);
	f->warn(text);
	f->warn = NULL;
	free(text);
}

/* Prepare a fetch that only exchanges status with the key's node. Its offset is
 * beyond the end of the output, so it returns no data. */
static void init_empty_fetch(const struct flow *f, struct fetch *out,
			     const char *key)
{
	fetch_init(out, f->tracker->c->m.queue, key, OUTPUT_STDOUT);
	out->cursor.query.at = INT64_MAX / 2;
}

/* ---- What to fetch ---- */

static struct task *next_task(const struct flow *f)
{
	const struct tasks *all = &f->tracker->tasks;

	return f->next < all->n ? tasks_at(all, f->next) : NULL;
}

/* Return whether the command of the first uncollected task is running, and is
 * not blocked for lack of output space. This asks the command's node. */
static bool probe_next(struct flow *f, int fd)
{
	struct fetch probe, *one = &probe;

	f->probe_ms = boot_ms() + PROBE_MS;
	if (next_task(f) == NULL)
		return false;
	char *name = tasks_name(&f->tracker->tasks, next_task(f));

	init_empty_fetch(f, &probe, name);
	free(name);
	(void)fetch_next(fd, &one, 1);
	warn_of_backpressure(f, &probe);
	fetch_finish(&probe);
	return probe.cursor.state == OUTPUT_RUNNING &&
	       probe.pressure != OUTPUT_BLOCKED;
}

/* With -k, return whether to fetch results out of order although the printer is
 * full. They may occupy the space on a node that the next task needs in order
 * to start or finish, so leaving them there would be a deadlock. */
static bool must_make_space(struct flow *f, int fd)
{
	return boot_ms() >= f->probe_ms && !probe_next(f, fd) &&
	       f->demand == FLOW_NEXT && f->n == 0 &&
	       f->tracker->counts.n_retrying == 0;
}

static bool may_take_next(const struct flow *f)
{
	return f->demand == FLOW_NEXT && next_task(f) != NULL &&
	       next_task(f)->stage == TASK_ENDED;
}

bool flow_is_full(const struct flow *f)
{
	return !f->is_unlimited &&
	       f->sent_bytes >=
		       (f->demand == FLOW_AHEAD ? AHEAD_BYTES : WINDOW_BYTES);
}

bool flow_is_throttled(const struct flow *f)
{
	return f->has_pins && !f->is_unlimited &&
	       (flow_is_full(f) || f->demand == FLOW_NONE ||
		(f->demand == FLOW_NEXT && !may_take_next(f)));
}

size_t flow_take(struct flow *f, int fd, struct task *out[FLOW_GROUP_MAX])
{
	struct tasks *all = &f->tracker->tasks;
	size_t most =
		least(FLOW_GROUP_MAX, 1 + WINDOW_BYTES / (f->last_bytes + 1));
	size_t n = 0;

	if (flow_is_throttled(f) && !must_make_space(f, fd))
		return 0;
	if (!may_take_next(f)) {
		while (n < most &&
		       (out[n] = tasks_take(all, TASK_ENDED)) != NULL)
			n++;
		return n;
	}
	for (size_t i = f->next;
	     n < most && i < all->n && tasks_at(all, i)->stage == TASK_ENDED;
	     i++)
		out[n++] = tasks_at(all, i);
	return n;
}

/* ---- Receipts ---- */

static void flush_receipts(struct receipts *r)
{
	struct fetch *all[FLOW_GROUP_MAX];

	for (size_t i = 0; i < r->n; i++)
		all[i] = &r->fetches[i];
	if (r->n > 0 && fetch_next(r->fd, all, r->n) < 0)
		r->may_leave_pins = true;
	for (size_t i = 0; i < r->n; i++) {
		r->may_leave_pins |= all[i]->is_pinned ||
				     all[i]->cursor.state >= OUTPUT_NODE_DOWN;
		warn_of_backpressure(r->flow, &r->fetches[i]);
		fetch_finish(&r->fetches[i]);
	}
	r->n = 0;
}

static struct output_query *add_receipt(struct receipts *r, const char *key,
					enum output_receipt receipt)
{
	if (r->n == FLOW_GROUP_MAX)
		flush_receipts(r);
	struct fetch *f = &r->fetches[r->n++];

	init_empty_fetch(r->flow, f, key);
	f->cursor.query.receipt = receipt;
	return &f->cursor.query;
}

static bool is_received(const struct flow *f, size_t i)
{
	return i < f->n && f->sent[i].sequence <= f->n_received;
}

static void send_receipts(struct flow *f, int fd)
{
	struct receipts r = {.flow = f, .fd = fd};
	size_t n = 0;

	for (; is_received(f, n); n++) {
		add_receipt(&r, "", OUTPUT_RECEIVED)->name = f->sent[n].name;
		f->sent_bytes -= f->sent[n].n_bytes;
	}
	flush_receipts(&r);
	f->n -= n;
	memmove(f->sent, f->sent + n, f->n * sizeof(*f->sent));
}

static void on_ended_key(void *data, const char *name)
{
	struct receipts *r = data;
	const struct task *task = tasks_find(&r->flow->tracker->tasks, name);

	if (task == NULL)
		add_receipt(r, name, OUTPUT_UNWANTED);
	else if (task->stage == TASK_COLLECTED)
		add_receipt(r, name, OUTPUT_RECEIVED);
}

static uint64_t n_ended(const struct flow *f)
{
	return f->tracker->counts.n_done + f->tracker->counts.n_failed;
}

/* Send receipts for all ended keys that are collected or not in the input. A
 * lost receipt or a leftover of an earlier run would otherwise keep a result
 * pinned, and could pause the batch for ever. */
static void sweep_pinned_results(struct flow *f, int fd)
{
	struct receipts r = {.flow = f, .fd = fd};
	const char *dir = f->tracker->c->m.keys_dir;

	if (boot_ms() < f->clean_ms && n_ended(f) == f->n_swept)
		return;
	if (cli_visit(dir, "done", on_ended_key, &r) < 0 ||
	    cli_visit(dir, "parked", on_ended_key, &r) < 0)
		r.may_leave_pins = true;
	flush_receipts(&r);
	f->n_swept = n_ended(f);
	f->clean_ms = r.may_leave_pins ? 0 : boot_ms() + CLEAN_MS + f->n_swept;
}

static uint64_t sweep_due(const struct flow *f)
{
	const struct tracker *t = f->tracker;

	if (f->n > 0 || t->tasks.n_in[TASK_PENDING] == 0)
		return UINT64_MAX;
	return f->active_ms + SWEEP_MS + n_ended(f);
}

void flow_sent(struct flow *f, const struct fetch *streams)
{
	f->n_sent++;
	f->clean_ms = 0;
	f->active_ms = boot_ms();
	f->probe_ms = f->active_ms + PROBE_MS;
	while (next_task(f) != NULL && next_task(f)->stage == TASK_COLLECTED)
		f->next++;
	if (streams == NULL)
		return;
	const struct fetch *out = &streams[OUTPUT_STDOUT];
	const struct fetch *err = &streams[OUTPUT_STDERR];

	f->last_bytes = out->size + err->size;
	if (!out->is_pinned && !err->is_pinned)
		return;
	f->has_pins = true;
	f->sent_bytes += f->last_bytes;
	f->sent = xgrown(f->sent, f->n, &f->cap, sizeof(*f->sent));
	f->sent[f->n++] = (struct flow_result){
		f->n_sent, out->cursor.query.name, f->last_bytes};
}

void flow_received(struct flow *f, uint32_t n, enum flow_demand demand)
{
	f->n_received = n;
	f->demand = demand;
}

void flow_run(struct flow *f, int fd)
{
	if (is_received(f, 0))
		send_receipts(f, fd);
	if (boot_ms() < sweep_due(f))
		return;
	/* Do not sweep when the batch has only just begun. */
	if (f->active_ms != 0) {
		sweep_pinned_results(f, fd);
		if (f->warn != NULL)
			probe_next(f, fd);
	}
	f->active_ms = boot_ms();
}

uint64_t flow_due(const struct flow *f)
{
	if (is_received(f, 0))
		return f->active_ms;
	return least(sweep_due(f),
		     flow_is_throttled(f) ? f->probe_ms : UINT64_MAX);
}

void flow_finish(struct flow *f)
{
	free(f->sent);
}
