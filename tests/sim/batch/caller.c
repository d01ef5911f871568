/* SPDX-License-Identifier: MIT */
/* The caller: the plan and the delivery, with models of ssh and of the agents. */
#include <signal.h>
#include <stdio.h>

#include "fs/cli/batch/run/delivery.h"
#include "tests/sim/batch/world.h"

#define REPORT_MS  1000
#define SILENCE_MS 8000	 /* as in fleet.c */
#define VOTERS_MS  15000 /* as in the manual */

/* An ssh connection. A partition delays its frames, and loses none. */
struct connection {
	bool is_open, is_broken;
	bool works; /* the agent restarts workers that have stopped */
	struct frames down, up; /* to the agent, and from it */
	uint64_t login_ms, report_ms, heard_ms;
};

static struct {
	struct plan plan;
	struct plan_host hosts[N_HOSTS_MAX];
	struct connection links[N_HOSTS_MAX];
	struct delivery delivery;
	struct tasks tasks;
	struct text buffer;
	uint64_t began_ms;
	bool has_warned; /* that there is no failover */
	bool has_heard[N_CLUSTERS_MAX];
	bool had_heard[N_CLUSTERS_MAX]; /* when it last started a node */
	size_t first;	/* the order of the hosts differs between callers */
	unsigned delay; /* mean ticks between two items of the input */
} caller;

static struct host *host_at(size_t i)
{
	return &bw.hosts[(caller.first + i) % caller.plan.n_hosts];
}

/* Take the next frame of w, unless it is delayed. */
static bool receive(struct frames *w, enum frame *type, struct bytes_in *body)
{
	buf_put(&w->received, w->unsent.base, w->unsent.len);
	w->unsent.len = 0;
	return w->n_taken < w->received.len && bw_below(3) != 0 &&
	       frames_next(w, type, body);
}

/* ---- The output ---- */

static uint64_t store(const void *bytes, size_t n)
{
	text_add(&caller.buffer, bytes, n);
	return caller.buffer.len - n;
}

static bool is_result(uint32_t item, struct extent output)
{
	char text[RESULT_SIZE];

	for (unsigned run = 1; run <= bw.items[item].n_runs; run++) {
		result_of(item, run, text);
		if (output.len == strlen(text) &&
		    memcmp(caller.buffer.base + output.at, text, output.len) ==
			    0)
			return true;
	}
	return false;
}

static void print(struct task *task, const struct extent parts[N_PARTS])
{
	uint32_t i = task->number;

	bw_trace("item %u is printed", i);
	if (bw.items[i].is_printed)
		bw_fail("item %u is printed twice", i);
	if (!is_result(i, parts[PART_STDOUT]))
		bw_fail("item %u is printed with the wrong output", i);
	bw.items[i].is_printed = true;
}

/* ---- The plan's actions ---- */

static void begin_reading(struct buf *body)
{
	struct delivery *d = &caller.delivery;
	const struct extent half = d->reader.parts[PART_STDOUT];

	batch_totals.n_torn += delivery_is_receiving(d);
	if (bw.planted == PLANTED_FORGETFUL && bw.items[0].is_printed &&
	    bw.items[0].host == host_at(caller.plan.reader))
		tasks_move(&caller.tasks, tasks_at(&caller.tasks, 0), TASK_NEW);
	delivery_begin(d, body);
	if (bw.planted == PLANTED_SPLICE)
		d->reader.parts[PART_STDOUT] = half;
}

static void disconnect(size_t i)
{
	struct connection *c = &caller.links[i];

	if (!c->is_open)
		return;
	sim_reader_exit(host_at(i), 128 + SIGKILL);
	frames_close(&c->down);
	frames_close(&c->up);
	c->is_open = false;
}

static void check_failover(const struct host *h)
{
	if (caller.plan.n_hosts < 3 || h->cluster == NULL ||
	    __builtin_popcount(h->cluster->voters) >= 3)
		return;
	batch_totals.n_without_failover++;
	if (!caller.has_warned)
		bw_fail("commands start without failover, and without a "
			"warning");
	if (!bw.has_fault && bw.now_ms < caller.began_ms + VOTERS_MS)
		bw_fail("commands start without failover, but no host has "
			"failed");
}

static void on_action(void *data, enum plan_action action, size_t i)
{
	static const enum frame frames[] = {
		[ACT_PROBE] = FRAME_PROBE,   [ACT_START] = FRAME_START,
		[ACT_WORK] = FRAME_WORK,     [ACT_READ] = FRAME_READ,
		[ACT_REOPEN] = FRAME_REOPEN, [ACT_STOP] = FRAME_STOP,
		[ACT_END] = FRAME_END};
	struct buf body = {0};

	(void)data;
	if (action == ACT_PRINT && i == PLAN_NOBODY) {
		bw_trace("map: %s", caller.plan.why);
		caller.has_warned |=
			strstr(caller.plan.why, "failover") != NULL;
	} else if (action == ACT_PRINT) {
		bw_trace("map: %s: %s", host_at(i)->name, caller.hosts[i].why);
	} else if (action == ACT_CONNECT) {
		caller.links[i] = (struct connection){
			.is_open = true,
			.down = FRAMES_CLOSED,
			.up = FRAMES_CLOSED,
			.login_ms = bw.now_ms +
				    bw_below(bw_below(6) == 0 ? 20000 : 500),
			.heard_ms = bw.now_ms};
	} else if (action == ACT_DISCONNECT) {
		disconnect(i);
	} else {
		if (action == ACT_START)
			memcpy(caller.had_heard, caller.has_heard,
			       sizeof(caller.has_heard));
		if (action == ACT_WORK)
			check_failover(host_at(i));
		if (action == ACT_READ)
			begin_reading(&body);
		frames_put_buf(&caller.links[i].down, frames[action], &body);
	}
}

/* ---- An agent. It reads its instructions directly from the plan. ---- */

static void report(size_t i)
{
	struct report r = {0};

	host_report(host_at(i), &r);
	if (host_at(i)->cluster != NULL)
		caller.has_heard[host_at(i)->cluster - bw.clusters] = true;
	caller.links[i].report_ms = bw.now_ms + REPORT_MS;
	plan_reported(&caller.plan, i, &r);
}

static void probe(size_t i)
{
	const struct plan_host *h = &caller.hosts[i];
	bool reaches[PROBES_MAX] = {0};

	for (size_t t = 0; t < h->n_targets; t++)
		reaches[t] = host_is_reachable(host_at(h->targets[t]));
	plan_probed(&caller.plan, i, reaches);
}

static void start(size_t i)
{
	const struct plan_host *h = &caller.hosts[i];
	const struct host *via =
		h->via != PLAN_NOBODY ? host_at(h->targets[h->via]) : NULL;
	bool has_started = host_start(host_at(i), &h->start, via);

	report(i);
	if (has_started) {
		plan_started(&caller.plan, i);
		return;
	}
	plan_declined(&caller.plan, i);
	plan_failed(&caller.plan, i, "its node cannot join", true);
}

static void stop(size_t i)
{
	caller.links[i].works = false;
	host_stop_workers(host_at(i), caller.plan.status == 128 + SIGINT);
}

static void pause_cluster(struct model_cluster *c)
{
	c->paused_by = batch_totals.n_callers;
	if (!caller.plan.closes_queue || bw.planted == PLANTED_RUNAWAY)
		return;
	batch_totals.n_closed += !c->is_closed;
	c->is_closed = true;
	c->is_reviewed = false;
}

static void end(size_t i)
{
	if (caller.plan.ending != END_DETACH)
		stop(i);
	if (caller.plan.ending == END_PAUSE && host_has_quorum(host_at(i))) {
		pause_cluster(host_at(i)->cluster);
		report(i);
	}
	for (size_t k = 0; k < N_ITEMS && caller.plan.ending == END_REMOVE; k++)
		if (!bw.items[k].is_printed)
			bw_fail("the batch is removed, but item %zu was not "
				"printed",
				k);
	plan_ended(&caller.plan, i);
}

static void obey(size_t i, enum frame type, struct bytes_in body)
{
	struct host *h = host_at(i);

	switch (type) {
	case FRAME_PROBE:
		probe(i);
		break;
	case FRAME_START:
		start(i);
		break;
	case FRAME_WORK:
		caller.links[i].works = h->has_workers = true;
		break;
	case FRAME_READ:
		sim_reader_start(h, &caller.links[i].up, body);
		break;
	case FRAME_ITEMS:
		sim_reader_feed(body);
		break;
	case FRAME_RECEIVED:
		sim_reader_receive(body);
		break;
	case FRAME_REOPEN:
		if (!host_has_quorum(h))
			break;
		if (h->cluster->is_closed && !h->cluster->is_reviewed)
			bw_fail("the queue is reopened before its review");
		h->cluster->is_closed = false;
		break;
	case FRAME_STOP:
		stop(i);
		plan_stopped(&caller.plan, i);
		break;
	default:
		end(i);
	}
}

static void serve(size_t i)
{
	struct connection *c = &caller.links[i];
	struct bytes_in body;
	enum frame type;

	if (!c->is_open || bw.now_ms < c->login_ms)
		return;
	if (!host_is_reachable(host_at(i))) {
		if (bw.now_ms > c->heard_ms + SILENCE_MS)
			plan_failed(&caller.plan, i, "it does not answer",
				    true);
		return;
	}
	if (c->is_broken) {
		plan_failed(&caller.plan, i, "the connection was reset", true);
		return;
	}
	c->heard_ms = bw.now_ms;
	host_at(i)->has_workers |= c->works;
	if (bw.now_ms >= c->report_ms)
		report(i);
	while (c->is_open && receive(&c->up, &type, &body))
		if (i == caller.plan.reader)
			delivery_handle_frame(&caller.delivery, type, body);
	while (c->is_open && receive(&c->down, &type, &body))
		obey(i, type, body);
}

/* ---- The caller ---- */

void sim_caller_start(size_t n_hosts)
{
	bw_trace("map starts with %zu hosts", n_hosts);
	batch_totals.n_callers++;
	memset(&caller, 0, sizeof(caller));
	caller.began_ms = bw.now_ms;
	caller.first = bw_below(n_hosts);
	caller.delay = bw_below(3) == 0 ? 10 : 0;
	caller.plan = (struct plan){.goal = GOAL_BATCH,
				    .hosts = caller.hosts,
				    .n_hosts = n_hosts,
				    .act = on_action};
	caller.delivery = (struct delivery){.plan = &caller.plan,
					    .tasks = &caller.tasks,
					    .store = store,
					    .print = print};
	tasks_init(&caller.tasks, "sim");
	for (size_t i = 0; i < n_hosts; i++)
		snprintf(caller.hosts[i].name, NODE_NAME_SIZE, "%s",
			 host_at(i)->name);
	plan_begin(&caller.plan);
}

int sim_caller_tick(void)
{
	struct plan *p = &caller.plan;
	struct buf items = {0}, receipt = {0};
	char item[24];

	while (caller.tasks.n < N_ITEMS && bw_below(caller.delay + 1) == 0) {
		snprintf(item, sizeof(item), "%zu", caller.tasks.n);
		tasks_add(&caller.tasks, item, TASK_NEW);
	}
	for (size_t i = 0; i < p->n_hosts; i++)
		serve(i);
	if (bw_below(10) == 0) /* stdout is slow */
		delivery_flushed(&caller.delivery);
	if (p->reader != PLAN_NOBODY &&
	    delivery_put_next_items(&caller.delivery, caller.tasks.n == N_ITEMS,
				    &items))
		frames_put_buf(&caller.links[p->reader].down, FRAME_ITEMS,
			       &items);
	if (p->reader != PLAN_NOBODY &&
	    delivery_put_next_receipt(&caller.delivery, FLOW_ALL, bw.now_ms,
				      &receipt))
		frames_put_buf(&caller.links[p->reader].down, FRAME_RECEIVED,
			       &receipt);
	if (bw.planted == PLANTED_USURPER)
		p->resume_ms = 0;
	for (size_t i = 0; bw.planted == PLANTED_RASH && i < p->n_hosts; i++)
		caller.hosts[i].n_failures |= 1;
	plan_step(p, bw.now_ms - caller.began_ms);
	return p->is_over ? p->status : -1;
}

bool sim_caller_knows(const struct model_cluster *c)
{
	return caller.had_heard[c - bw.clusters];
}

void sim_caller_interrupt(void)
{
	plan_end(&caller.plan, END_PAUSE, 128 + SIGINT);
}

void sim_caller_lose_link(const struct host *h)
{
	sim_reader_exit(h, 128 + SIGKILL);
	for (size_t i = 0; i < caller.plan.n_hosts; i++)
		caller.links[i].is_broken |= host_at(i) == h;
}

void sim_caller_finish(void)
{
	for (size_t i = 0; i < caller.plan.n_hosts; i++)
		disconnect(i);
	for (size_t i = 0; i < N_ITEMS; i++)
		bw.items[i].is_printed = false;
	tasks_finish(&caller.tasks);
	text_finish(&caller.buffer);
}
