/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/results.h"

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/fetch.h"
#include "gossip/base/util.h"

#define GROUP_MAX   (OUTPUT_QUERIES_MAX / OUTPUT_N_STREAMS)
#define LOSSES_MAX  3 /* a task runs again so often for its output */
#define PIECE_BYTES (64 << 10)

/* In the spool, at task.output_at: where the two streams are. */
struct extent {
	uint64_t at, len;
};

/* ---- Printing ---- */

static void put(struct results *r, int stream, const char *bytes, size_t n)
{
	int fd = stream == OUTPUT_STDOUT ? STDOUT_FILENO : STDERR_FILENO;

	if (n == 0)
		return;
	if (r->is_terminal[stream]) {
		tracker_hide(r->tracker);
		r->tracker->is_mid_line = bytes[n - 1] != '\n';
	}
	int rc = write_all(fd, bytes, n);

	if (rc < 0 && stream == OUTPUT_STDOUT && r->tracker->status == 0) {
		cli_say(r->tracker->c->verb, "cannot write the results: %s",
			strerror(-rc));
		r->tracker->status = EX_OSERR;
	}
}

/* Put the tag before each line that begins in piece. */
static void put_tagged(struct results *r, int stream, const char *tag,
		       struct span piece, bool *is_mid_line)
{
	struct text tagged = {0};

	while (piece.len > 0) {
		const char *end = memchr(piece.at, '\n', piece.len);
		size_t len =
			end != NULL ? (size_t)(end + 1 - piece.at) : piece.len;

		if (!*is_mid_line)
			text_printf(&tagged, "%s\t", tag);
		text_add(&tagged, piece.at, len);
		*is_mid_line = end == NULL;
		piece = span_after(piece, len);
		if (piece.len == 0 || tagged.len >= PIECE_BYTES) {
			put(r, stream, tagged.base, tagged.len);
			tagged.len = 0;
		}
	}
	text_finish(&tagged);
}

static void print_stream(struct results *r, const struct task *task, int stream,
			 struct extent e)
{
	static char piece[PIECE_BYTES];
	char *tag = r->has_tags ? tasks_item(&r->tracker->tasks, task) : NULL;
	bool is_mid_line = false;

	if (tag != NULL && r->is_terminal[stream]) {
		char *exact = tag;

		tag = cli_printable(exact);
		free(exact);
	}
	for (uint64_t at = 0; at < e.len; at += PIECE_BYTES) {
		size_t n = least(e.len - at, PIECE_BYTES);

		spool_read(&r->spool, e.at + at, piece, n);
		if (tag != NULL)
			put_tagged(r, stream, tag, (struct span){piece, n},
				   &is_mid_line);
		else
			put(r, stream, piece, n);
	}
	if (is_mid_line) /* the next tag must begin a line */
		put(r, stream, "\n", 1);
	spool_discard(&r->spool, e.at, e.len);
	free(tag);
}

static void print_task(struct results *r, const struct task *task)
{
	struct extent extents[OUTPUT_N_STREAMS];

	spool_read(&r->spool, task->output_at, extents, sizeof(extents));
	for (int stream = 0; stream < OUTPUT_N_STREAMS; stream++)
		print_stream(r, task, stream, extents[stream]);
	if (--r->n_held == 0)
		spool_finish(&r->spool);
}

static void print_in_order(struct results *r, bool may_skip)
{
	const struct tasks *all = &r->tracker->tasks;

	for (; r->n_held > 0; r->n_passed++) {
		const struct task *task = tasks_at(all, r->n_passed);

		if (task->stage == TASK_COLLECTED)
			print_task(r, task);
		else if (!may_skip)
			return;
	}
}

/* ---- Collecting ---- */

static void accept_task(struct results *r, struct task *task,
			const struct extent extents[OUTPUT_N_STREAMS])
{
	task->output_at = spool_add(&r->spool, extents,
				    OUTPUT_N_STREAMS * sizeof(*extents));
	tasks_move(&r->tracker->tasks, task, TASK_COLLECTED);
	r->n_old += task->is_old && !task->has_failed;
	r->n_held++;
	if (r->keeps_order)
		print_in_order(r, false);
	else
		print_task(r, task);
}

/* Fetch the rest of f into the spool. 0 or a negative errno. */
static int fetch_rest(struct results *r, struct fetch *f, struct extent *out)
{
	int rc = 0;

	out->at = spool_size(&r->spool);
	while (rc == 0) {
		spool_add(&r->spool, f->bytes.base, f->bytes.len);
		f->bytes.len = 0;
		if (f->cursor.is_at_end || f->cursor.state == OUTPUT_RUNNING)
			break;
		rc = fetch_next(r->fd, &f, 1);
	}
	out->len = spool_size(&r->spool) - out->at;
	return rc;
}

static void fail_for_output(struct results *r, struct task *task,
			    const struct fetch *f)
{
	struct tasks *all = &r->tracker->tasks;
	char *item = tasks_item(all, task), *why = fetch_why(f);
	char *message = xasprintf("'%s': %s", item, why);

	if (!task->has_failed)
		tasks_set_failure(all, task, message);
	free(message);
	free(why);
	free(item);
}

/* Return whether this node has lost the output for lack of room. */
static bool is_lost_here(const struct results *r, const struct fetch *f)
{
	const struct cli *c = r->tracker->c;
	char self[RING_NAME_MAX + 1] = "";

	return f->lacks_room &&
	       readlinkat(c->m.fd, "peers/self", self, RING_NAME_MAX) >= 0 &&
	       strcmp(self, f->node) == 0;
}

/* Decide what becomes of a task whose standard output is as f says. Standard
 * error is no part of the result, and is not made again. */
static enum task_stage judge(struct results *r, struct task *task,
			     const struct fetch *f)
{
	enum output_state state = f->cursor.state;

	if (state == OUTPUT_WHOLE || !task->has_run)
		return TASK_COLLECTED;
	if (state == OUTPUT_RUNNING) {
		/* Somebody has retried it, or its node is behind this one. */
		tracker_fail(r->tracker, -EINTR);
		return TASK_UNKNOWN;
	}
	r->lacks_room |= is_lost_here(r, f);
	if (state == OUTPUT_CUT || task->n_losses == LOSSES_MAX) {
		fail_for_output(r, task, f);
		return TASK_COLLECTED;
	}
	task->n_losses++;
	task->is_old = false;
	return state == OUTPUT_NO_KEY ? TASK_NEW : TASK_LOST;
}

/* f has the first piece of both streams. 0 or a negative errno. */
static int collect_task(struct results *r, struct task *task, struct fetch *f)
{
	struct extent extents[OUTPUT_N_STREAMS] = {{0}};
	int rc = fetch_rest(r, &f[OUTPUT_STDOUT], &extents[OUTPUT_STDOUT]);

	if (rc == 0)
		rc = fetch_rest(r, &f[OUTPUT_STDERR], &extents[OUTPUT_STDERR]);
	if (rc < 0)
		return rc;
	enum task_stage stage = judge(r, task, &f[OUTPUT_STDOUT]);

	if (stage == TASK_COLLECTED)
		accept_task(r, task, extents);
	else
		tasks_move(&r->tracker->tasks, task, stage);
	return 0;
}

static int open_output(struct results *r)
{
	if (r->fd >= 0 && r->connection == r->tracker->n_connections)
		return 0;
	if (r->fd >= 0)
		close(r->fd);
	r->connection = r->tracker->n_connections;
	r->fd = fetch_open(r->tracker->c->m.dir);
	return r->fd < 0 ? r->fd : 0;
}

static void collect_group(struct results *r, struct task **group, size_t n)
{
	struct tracker *t = r->tracker;
	struct fetch *fetches = xcalloc(n * OUTPUT_N_STREAMS, sizeof(*fetches));
	struct fetch *all[OUTPUT_QUERIES_MAX];

	for (size_t i = 0; i < n * OUTPUT_N_STREAMS; i++) {
		char *name = tasks_name(&t->tasks, group[i / OUTPUT_N_STREAMS]);

		all[i] = &fetches[i];
		fetch_init(all[i], t->c->m.queue, name, i % OUTPUT_N_STREAMS);
		free(name);
	}
	int rc = open_output(r);

	if (rc == 0)
		rc = fetch_next(r->fd, all, n * OUTPUT_N_STREAMS);
	for (size_t i = 0; i < n; i++) {
		if (rc == 0)
			rc = collect_task(r, group[i],
					  all[i * OUTPUT_N_STREAMS]);
		if (rc < 0)
			tasks_move(&t->tasks, group[i], TASK_ENDED);
	}
	for (size_t i = 0; i < n * OUTPUT_N_STREAMS; i++)
		fetch_finish(all[i]);
	free(fetches);
	if (rc < 0)
		tracker_fail(t, rc);
}

void results_init(struct results *r, struct tracker *t)
{
	*r = (struct results){
		.tracker = t,
		.fd = -1,
		.is_terminal = {isatty(STDOUT_FILENO), isatty(STDERR_FILENO)}};
	spool_init(&r->spool, t->c->verb);
}

void results_finish(struct results *r)
{
	if (r->fd >= 0)
		close(r->fd);
	spool_finish(&r->spool);
}

void results_collect(struct results *r)
{
	static const struct extent nothing[OUTPUT_N_STREAMS];
	struct task *group[GROUP_MAX], *task = NULL;
	size_t n = 0;

	while (n < GROUP_MAX &&
	       (task = tasks_take(&r->tracker->tasks, TASK_ENDED)) != NULL) {
		if (task->has_begun)
			group[n++] = task;
		else
			accept_task(r, task, nothing);
	}
	if (n > 0)
		collect_group(r, group, n);
}

void results_flush(struct results *r)
{
	print_in_order(r, true);
}
