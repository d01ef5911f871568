/* SPDX-License-Identifier: MIT */
/* The reader: the batch's core, with the model in the place of a mount. */
#include <stdio.h>
#include <sysexits.h>

#include "fs/cli/batch/run/core.h"
#include "fs/cli/batch/run/delivery.h"
#include "fs/cli/batch/run/losses.h"
#include "tests/sim/batch/world.h"

static struct {
	struct host *host; /* NULL: there is no reader */
	struct frames *wire;
	struct buf request;
	struct batch_core core;
	struct batch_facts facts;
	struct losses losses;
	struct tasks tasks;
	struct queue_counts counts;
	struct outcomes outcomes;
	struct model_key keys[N_ITEMS]; /* as its node has last seen them */
	unsigned evicted;		/* likewise */
	uint64_t due_ms;		/* 0 after an event */
} reader;

static void put(enum frame type)
{
	frames_put(reader.wire, type, NULL, 0);
}

/* ---- The watch ---- */

static void tell_state(const char *word, uint32_t i)
{
	const char *end = bw.items[i].is_bad ? "parked" : "done";
	struct text line = {0};
	struct record record;
	char name[16];

	snprintf(name, sizeof(name), "%u", i);
	text_puts(&line, word);
	record_add_string(&line, "key", name);
	record_add_string(&line, "state",
			  reader.keys[i].state == KEY_ENDED ? end : "pending");
	if (bw.items[i].is_bad)
		record_add_string(&line, "outcome", "failed");
	text_puts(&line, "\n");
	if (record_take(&(struct span){line.base, line.len}, &record) == 1)
		outcomes_on_record(&reader.outcomes, &record);
	text_finish(&line);
	reader.due_ms = 0;
}

static void catch_up(void)
{
	const struct model_cluster *c = reader.host->cluster;

	reader.evicted = c->evicted;
	reader.counts =
		(struct queue_counts){.are_known = true, .lacks_workers = true};
	for (uint32_t i = 0; i < N_ITEMS; i++) {
		bool had_ended = reader.keys[i].state == KEY_ENDED;
		const struct model_key *key = &c->keys[i];

		reader.keys[i] = *key;
		reader.counts.n_left += key_is_unfinished(key);
		reader.counts.n_done += key->state == KEY_ENDED;
		reader.counts.lacks_workers &= key->state != KEY_RUNNING;
		if (had_ended != (key->state == KEY_ENDED))
			tell_state("changed", i);
	}
}

static void answer(void)
{
	struct text questions = {0};

	outcomes_build_queries(&reader.outcomes, &questions);
	text_finish(&questions);
	for (uint32_t i = 0; i < reader.tasks.n; i++)
		if (tasks_at(&reader.tasks, i)->stage == TASK_ASKED)
			tell_state("answer", i);
}

/* ---- Results ---- */

static struct absence_facts look_up(void *data, const char *node)
{
	const struct host *h = &bw.hosts[node[1] - '1'];

	(void)data;
	return (struct absence_facts){
		.now_ms = bw.now_ms,
		.has_quorum = host_is_ready(reader.host) &&
			      bw.planted != PLANTED_PATIENT,
		.tolerance_ms = TOLERANCE_MS,
		.is_evicted = (reader.evicted & h->bit) != 0,
		.since_ms = h->quorum_ms};
}

static enum task_stage fetch(struct task *task)
{
	const struct host *h = reader.keys[task->number].host;
	struct fetch f[OUTPUT_N_STREAMS] = {0};

	memcpy(f->node, h->name, sizeof(h->name));
	if (!host_reaches(reader.host, h))
		f->cursor.state = bw.planted == PLANTED_HASTY
					  ? OUTPUT_NOT_STORED
					  : OUTPUT_NODE_DOWN;
	return losses_next_stage(&reader.losses, task, f);
}

/* In several frames, so that the reader can be lost in the middle. */
static void send_output(uint32_t i)
{
	char text[RESULT_SIZE];
	struct buf body = {0};

	result_of(i, reader.keys[i].run, text);
	for (size_t at = 0; at < strlen(text); at += 6) {
		buf_u8(&body, PART_STDOUT);
		buf_put(&body, text + at, least(strlen(text + at), 6));
		frames_put_buf(reader.wire, FRAME_OUTPUT, &body);
	}
}

static bool is_delivered(const struct task *task)
{
	return delivery_has_result(
		bytes_in_of(reader.request.base, reader.request.len),
		task->number);
}

static void collect(void)
{
	struct task *task = tasks_take(&reader.tasks, TASK_ENDED);
	enum task_stage stage =
		is_delivered(task) ? TASK_COLLECTED : fetch(task);
	struct buf body = {0};

	tasks_move(&reader.tasks, task, stage);
	batch_totals.n_deferred += stage == TASK_DEFERRED;
	batch_totals.n_lost += stage == TASK_LOST;
	if (stage != TASK_COLLECTED)
		return;
	if (!is_delivered(task))
		send_output(task->number);
	reader.facts.n_failed += task->has_failed;
	buf_u32(&body, task->number);
	buf_u8(&body, task->has_failed);
	frames_put_buf(reader.wire, FRAME_DELIVERED, &body);
}

/* ---- Actions ---- */

/* Submit or retry the tasks in stage, whose keys are expected in state. */
static void enqueue(enum task_stage stage, unsigned state)
{
	struct task *task = NULL;

	if (!host_has_quorum(reader.host) || reader.host->cluster->is_closed)
		return;
	while ((task = tasks_take(&reader.tasks, stage)) != NULL) {
		struct model_key *key =
			&reader.host->cluster->keys[task->number];

		if (key->state == KEY_ABSENT)
			key->submitter = batch_totals.n_callers;
		if (!bw.resumes && key->submitter != batch_totals.n_callers)
			bw_fail("item %u of an earlier run is used without "
				"--resume",
				task->number);
		if (key->state == state)
			key->state = KEY_WAITING;
		tasks_move(&reader.tasks, task, TASK_UNKNOWN);
	}
	catch_up();
}

static size_t count_foreign(void)
{
	size_t n = 0;

	for (size_t i = reader.tasks.n; i < N_ITEMS; i++)
		n += key_is_unfinished(&reader.keys[i]);
	return n;
}

static void check_input(void)
{
	const struct model_key *keys = reader.host->cluster->keys;

	for (size_t i = 0; i < N_ITEMS; i++) {
		if (keys[i].state == KEY_ABSENT)
			continue;
		if (keys[i].submitter == batch_totals.n_callers)
			bw_fail("the caller's own item %zu is refused", i);
		reader.facts.has_error = true;
	}
	batch_totals.n_refusals += reader.facts.has_error;
	if (!reader.facts.has_error)
		batch_core_checked(&reader.core);
}

static void perform(enum batch_action action)
{
	switch (action) {
	case BATCH_OPEN:
		if (host_has_quorum(reader.host))
			batch_core_opened(&reader.core, OPENED_FREE);
		break;
	case BATCH_CHECK:
		check_input();
		break;
	case BATCH_COMPARE:
		batch_core_compared(&reader.core, count_foreign());
		break;
	case BATCH_REFUSE:
		bw_fail("the same input is refused");
	case BATCH_RENEW:
		batch_core_renewed(&reader.core, 3600, bw.now_ms);
		break;
	case BATCH_REPORT_REVIEW:
		reader.host->cluster->is_reviewed = true;
		put(FRAME_REVIEWED);
		break;
	case BATCH_START_WORKERS:
		reader.host->cluster->is_reviewed = true;
		put(FRAME_ADMITTED);
		break;
	case BATCH_SUBMIT:
		enqueue(TASK_NEW, KEY_ABSENT);
		break;
	case BATCH_RETRY:
		enqueue(TASK_LOST, KEY_ENDED);
		break;
	case BATCH_COLLECT:
		collect();
		break;
	case BATCH_QUERY_DEFERRED:
		outcomes_requery_deferred(&reader.outcomes);
		break;
	case BATCH_COMPLETE:
		frames_put(reader.wire, FRAME_COMPLETE,
			   &(uint8_t){LEFT_NOTHING}, 1);
		break;
	case BATCH_EXIT:
		sim_reader_exit(reader.host,
				reader.facts.has_error
					? EX_CONFIG
					: reader.facts.n_failed > 0);
		break;
	case BATCH_WAIT:
		reader.due_ms = batch_core_due(&reader.core);
		break;
	default:
		break;
	}
}

void sim_reader_start(struct host *h, struct frames *wire,
		      struct bytes_in request)
{
	if (reader.host != NULL)
		bw_fail("there are two readers");
	bw_trace("%s reads", h->name);
	batch_totals.n_readers++;
	memset(&reader, 0, sizeof(reader));
	reader.host = h;
	reader.wire = wire;
	reader.core.config.has_command = true;
	reader.core.config.resumes = bw.resumes;
	reader.core.config.refuses_existing =
		!bw.resumes && (request.at[0] & READ_REVIEWED) == 0 &&
		bw.planted != PLANTED_UNCHECKED;
	reader.facts.awaits_caller = bw.planted != PLANTED_UNCONFIRMED;
	reader.losses.look_up = look_up;
	reader.facts.tasks = reader.outcomes.tasks = &reader.tasks;
	reader.facts.counts = reader.outcomes.counts = &reader.counts;
	reader.facts.may_act = true;
	buf_put(&reader.request, request.at, bytes_left(&request));
	tasks_init(&reader.tasks, "sim");
	put(FRAME_MORE);
}

void sim_reader_feed(struct bytes_in items)
{
	if (reader.host == NULL)
		return;
	reader.due_ms = 0;
	reader.facts.is_input_over = bytes_left(&items) == 0;
	if (!reader.facts.is_input_over)
		put(FRAME_MORE);
	while (bytes_left(&items) > 0) {
		const char *item = (const char *)items.at;

		tasks_add(&reader.tasks, item, TASK_NEW);
		bytes_take(&items, strlen(item) + 1);
	}
}

void sim_reader_receive(struct bytes_in receipt)
{
	if (reader.host == NULL || receipt.at[bytes_left(&receipt) - 1] == 0)
		return;
	reader.facts.awaits_caller = false;
	reader.due_ms = 0;
}

void sim_reader_tick(void)
{
	if (reader.host == NULL)
		return;
	if (host_has_quorum(reader.host))
		catch_up();
	answer();
	reader.facts.now_ms = bw.now_ms;
	if (reader.core.phase < BATCH_RUNNING || reader.facts.is_closed)
		reader.facts.is_closed = reader.host->cluster->is_closed;
	while (reader.host != NULL && bw.now_ms >= reader.due_ms) {
		enum batch_action action =
			batch_core_next(&reader.core, &reader.facts);

		perform(action);
		if (action == BATCH_WAIT)
			break;
	}
}

void sim_reader_exit(const struct host *h, uint8_t status)
{
	if (reader.host != h)
		return;
	if (bw.planted == PLANTED_EARLY && status > 1)
		status = EX_OK;
	frames_put(reader.wire, FRAME_EXITED, &status, 1);
	reader.host = NULL;
	free(reader.request.base);
	tasks_finish(&reader.tasks);
	losses_finish(&reader.losses);
}
