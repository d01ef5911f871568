/* SPDX-License-Identifier: MIT */
#include "fs/cli/wait/tracker.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/reason.h"
#include "fs/ctl/record.h"
#include "gossip/base/util.h"

#define ASKED_MAX    1024 /* questions without an answer */
#define AGAIN_MS     250  /* after an error that may pass */
#define GONE_MINUTES 5	  /* for the next daemon to come */
#define DRAW_MS	     250
#define RATE_MS	     1000 /* between two samples of the rate */
#define BAR_COLUMNS  20

/* ---- The connection ---- */

static void ask_again(struct tracker *t, enum task_stage stage)
{
	for (size_t i = 0; t->tasks.n_in[stage] > 0; i++)
		if (tasks_at(&t->tasks, i)->stage == stage)
			tasks_move(&t->tasks, tasks_at(&t->tasks, i),
				   TASK_UNKNOWN);
}

static void disconnect(struct tracker *t)
{
	if (t->is_connected)
		channel_close(&t->channel);
	t->is_connected = t->counts.are_known = false;
	ask_again(t, TASK_ASKED);
	ask_again(t, TASK_PENDING);
}

static void lose_daemon(struct tracker *t)
{
	disconnect(t);
	if (t->gone_ms == 0) {
		t->gone_ms = boot_ms();
		cli_say(t->c->verb,
			"the daemon has ended; waiting for the next one");
	} else if (boot_ms() - t->gone_ms > GONE_MINUTES * MINUTE_MS) {
		cli_say(t->c->verb, "no other daemon has come in %d minutes",
			GONE_MINUTES);
		t->status = EX_UNAVAILABLE;
	}
}

/* What this node knows must be as new as the verb: the keys may have been
 * submitted on another node a moment ago. */
static void connect_to_daemon(struct tracker *t)
{
	struct cli_mount *m = &t->c->m;
	int rc = cli_mount_return(m);

	if (rc == 0)
		rc = channel_open(&t->channel, m->keys_dir, "watch\n");
	if (rc < 0) {
		tracker_fail(t, rc);
		return;
	}
	t->is_connected = true;
	t->n_connections++;
	t->gone_ms = 0;
	t->said_rc = 0;
}

static void ask(struct tracker *t)
{
	struct text questions = {0};
	struct task *task = NULL;

	/* Half of them at a time, rather than one for each answer. */
	if (t->tasks.n_in[TASK_ASKED] > ASKED_MAX / 2)
		return;
	while (t->tasks.n_in[TASK_ASKED] < ASKED_MAX &&
	       (task = tasks_take(&t->tasks, TASK_UNKNOWN)) != NULL) {
		char *name = tasks_name(&t->tasks, task);

		text_puts(&questions, "ask");
		record_add_string(&questions, "key", name);
		text_puts(&questions, "\n");
		tasks_move(&t->tasks, task, TASK_ASKED);
		free(name);
	}
	int rc = channel_send(&t->channel, &questions);

	text_finish(&questions);
	if (rc < 0) {
		disconnect(t);
		tracker_fail(t, rc);
	}
}

/* ---- Records ---- */

static bool has_value(const struct record *r, const char *name,
		      const char *value)
{
	struct span rest = record_get(r, name);

	return rest.at != NULL && span_take(&rest, value) && rest.len == 0;
}

static void add_field(struct text *out, const struct record *r,
		      const char *name)
{
	struct span value = record_get(r, name);

	text_add(out, value.at, value.len);
}

static void explain_parked(const struct record *r, struct text *why)
{
	uint64_t n_attempts = record_number(r, "attempts");

	if (record_number(r, "cancelled") != 0) {
		text_puts(why, "it was cancelled");
		return;
	}
	if (record_get(r, "error").len > 0)
		add_field(why, r, "error");
	else
		text_puts(why, "it was parked");
	if (n_attempts > 1)
		text_printf(why, " (%u attempts)", (unsigned)n_attempts);
}

static void explain_stuck(const struct record *r, struct text *why)
{
	text_puts(why, "it waits for '");
	if (record_get(r, "queue").at != NULL) {
		add_field(why, r, "queue");
		text_puts(why, "/");
	}
	add_field(why, r, "after");
	text_puts(why, "', which cannot succeed");
}

static void fail_task(struct tracker *t, struct task *task,
		      const struct record *r)
{
	struct span given = record_get(r, "item");
	char *item =
		given.len > 0 ? span_copy(given) : tasks_item(&t->tasks, task);
	struct text why = {0};

	text_printf(&why, "'%s': ", item);
	if (task->is_parked)
		explain_parked(r, &why);
	else if (has_value(r, "state", "stuck"))
		explain_stuck(r, &why);
	else if (has_value(r, "state", "discarded"))
		text_puts(&why, "it was discarded");
	else
		text_puts(&why, "there is no such key, or it was finished "
				"without being kept");
	text_add(&why, "", 1);
	tasks_set_failure(&t->tasks, task, why.base);
	text_finish(&why);
	free(item);
}

/* A key that has existed and is gone was finished, as far as can be known. */
static void set_state(struct tracker *t, struct task *task,
		      const struct record *r)
{
	bool is_absent = has_value(r, "state", "none");

	task->was_seen |= !is_absent;
	if (has_value(r, "state", "pending")) {
		task->is_old = false;
		tasks_move(&t->tasks, task, TASK_PENDING);
		return;
	}
	bool has_succeeded = has_value(r, "state", "done") ||
			     has_value(r, "state", "finished") ||
			     (is_absent && task->was_seen);

	task->is_parked = has_value(r, "state", "parked");
	task->has_run = has_succeeded || has_value(r, "outcome", "failed") ||
			has_value(r, "outcome", "timeout");
	task->has_begun = has_succeeded || record_get(r, "outcome").len > 0;
	tasks_move(&t->tasks, task, TASK_ENDED);
	if (has_succeeded)
		tasks_set_failure(&t->tasks, task, NULL);
	else
		fail_task(t, task, r);
}

/* A change that comes before the answer to a question is older than that. */
static void hear_key(struct tracker *t, const struct record *r, bool is_answer)
{
	char *name = span_copy(record_get(r, "key"));

	/* It will be in no listing, and in no count. */
	if (t->is_for_all && has_value(r, "state", "discarded"))
		tasks_add(&t->tasks, name, TASK_PENDING);
	struct task *task = tasks_find(&t->tasks, name);

	free(name);
	if (!is_answer && (task != NULL || t->is_for_all))
		t->n_ends += !has_value(r, "state", "pending");
	if (task == NULL)
		return;
	if (is_answer
		    ? task->stage == TASK_ASKED
		    : task->stage == TASK_PENDING || task->stage == TASK_ENDED)
		set_state(t, task, r);
}

static void hear_counts(struct tracker *t, const struct record *r)
{
	t->counts = (struct tracker_counts){
		.are_known = true,
		.lacks_workers = has_value(r, "workers", "0"),
		.is_paused = record_number(r, "paused") != 0,
		.n_left = record_number(r, "left"),
		.n_failed = record_number(r, "failed"),
		.n_retrying = record_number(r, "retrying"),
		.n_done = record_number(r, "done")};
	/* A node that catches up may skip the states between two ends. */
	if (t->counts.n_left == 0)
		ask_again(t, TASK_PENDING);
}

static void hear_record(void *data, const struct record *r)
{
	struct tracker *t = data;

	if (record_is(r, "answer") || record_is(r, "changed")) {
		hear_key(t, r, record_is(r, "answer"));
	} else if (record_is(r, "counts")) {
		hear_counts(t, r);
	} else if (record_is(r, "missed")) {
		ask_again(t, TASK_PENDING);
	} else if (record_is(r, "removed")) {
		tracker_fail(t, -ENOENT);
	}
}

/* ---- Progress ---- */

static void put_bar(const struct progress *p, struct text *out)
{
	long long n_ended = p->done + p->failed;
	long long n_full = BAR_COLUMNS * n_ended / (n_ended + p->left);

	text_puts(out, "[");
	for (int i = 0; i < BAR_COLUMNS; i++)
		text_puts(out, i < n_full ? "#" : ".");
	text_puts(out, "] ");
}

static void count_progress(struct tracker *t, uint64_t now_ms)
{
	struct progress *p = &t->progress;
	const struct tasks *all = &t->tasks;

	if (now_ms >= p->read_ms + RATE_MS)
		progress_sample(p, (long long)t->n_ends, now_ms);
	p->left = t->is_for_all ? t->counts.n_left : tracker_left(t);
	p->failed = t->is_for_all ? t->counts.n_failed : all->n_failed;
	p->done = t->is_for_all ? t->counts.n_done
				: all->n - tracker_left(t) - all->n_failed;
}

static void draw(struct tracker *t, uint64_t now_ms)
{
	struct winsize size = {0};
	struct text line = {0};

	t->draw_ms = now_ms + DRAW_MS;
	count_progress(t, now_ms);
	if (t->progress.left == 0 || t->is_mid_line)
		return;
	put_bar(&t->progress, &line);
	progress_put(&t->progress, &line);
	if (t->counts.is_paused)
		text_puts(&line, "; paused");
	else if (t->counts.lacks_workers)
		text_puts(&line, "; no workers");
	/* A line that wraps could not be erased. */
	if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0)
		line.len = least(line.len, size.ws_col - 1U);
	text_puts(&line, "\033[K\r");
	t->is_drawn = write_all(STDERR_FILENO, line.base, line.len) == 0;
	text_finish(&line);
}

/* ---- The tracker ---- */

void tracker_init(struct tracker *t, struct cli *c)
{
	*t = (struct tracker){.c = c, .has_terminal = isatty(STDERR_FILENO)};
	tasks_init(&t->tasks, c->verb);
}

void tracker_finish(struct tracker *t)
{
	tracker_hide(t);
	if (t->is_connected)
		channel_close(&t->channel);
	tasks_finish(&t->tasks);
}

void tracker_add(struct tracker *t, char *const *items, size_t n)
{
	for (size_t i = 0; i < n && t->status == 0; i++) {
		if (tasks_add(&t->tasks, items[i], TASK_UNKNOWN) != -EFBIG)
			continue;
		cli_say(t->c->verb, "there are more than %d keys", TASKS_MAX);
		t->status = EX_USAGE;
	}
}

int tracker_add_unfinished(struct tracker *t)
{
	char **names = NULL;
	size_t n = 0;
	int rc = cli_list(t->c->m.keys_dir, "keys", &names, &n);

	if (rc == 0)
		tracker_add(t, names, n);
	cli_list_free(names, n);
	return rc;
}

void tracker_wait(struct tracker *t, struct pollfd *more, size_t n,
		  uint64_t due_ms)
{
	struct pollfd p[TRACKER_MORE_MAX + 1];
	uint64_t now_ms = boot_ms();

	assert(n <= TRACKER_MORE_MAX);
	if (t->again_ms != 0 && now_ms >= t->again_ms)
		t->again_ms = due_ms = 0; /* the verb may act again */
	if (!t->is_connected && t->again_ms == 0)
		connect_to_daemon(t);
	if (t->is_connected)
		ask(t);
	if (t->status != 0)
		return;
	if (t->has_terminal && now_ms >= t->draw_ms)
		draw(t, now_ms);
	if (t->has_terminal)
		due_ms = least(due_ms, t->draw_ms);
	if (t->again_ms != 0)
		due_ms = least(due_ms, t->again_ms);
	for (size_t i = 0; i < n; i++)
		p[i] = (struct pollfd){more[i].fd, more[i].events, 0};
	p[n] = (struct pollfd){t->is_connected ? t->channel.news : -1, POLLIN,
			       0};
	poll(p, n + 1,
	     due_ms > now_ms ? (int)least(due_ms - now_ms, DAY_MS) : 0);
	for (size_t i = 0; i < n; i++)
		more[i].revents = p[i].revents;
	int rc = p[n].revents != 0
			 ? channel_receive(&t->channel, hear_record, t)
			 : 0;

	if (rc < 0) {
		disconnect(t);
		tracker_fail(t, rc);
	}
}

bool tracker_await(struct tracker *t, uint64_t end_ms)
{
	while (tracker_left(t) > 0 && t->status == 0 && boot_ms() < end_ms)
		tracker_wait(t, NULL, 0, end_ms);
	tracker_hide(t);
	return tracker_left(t) == 0;
}

void tracker_ask_again(struct tracker *t)
{
	ask_again(t, TASK_PENDING);
}

bool tracker_may_act(const struct tracker *t)
{
	return t->is_connected && t->status == 0 && t->again_ms == 0;
}

static void say_refused(const struct tracker *t, int rc, const char *then)
{
	int root = open(t->c->m.dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct reason reason = {0};

	if (root >= 0) {
		reason_read(root, &reason);
		close(root);
	}
	const char *sentence = reason_for(&reason, rc);

	cli_say(t->c->verb, "%s%s", sentence != NULL ? sentence : strerror(-rc),
		then);
}

void tracker_fail(struct tracker *t, int rc)
{
	t->again_ms = boot_ms() + AGAIN_MS;
	if (t->status != 0 || rc == -EINTR)
		return;
	tracker_hide(t);
	if (cli_status_of(rc) == EX_UNAVAILABLE) {
		lose_daemon(t);
	} else if (rc == -ENOENT) {
		cli_say(t->c->verb, "the queue was removed");
		t->status = 1;
	} else if (rc == -EINVAL) {
		cli_say(t->c->verb, "the daemon is of an older release; "
				    "'ringfs upgrade' replaces it");
		t->status = EX_UNAVAILABLE;
	} else if (cli_status_of(rc) != EX_TEMPFAIL) {
		say_refused(t, rc, "");
		t->status = cli_status_of(rc);
	} else if (rc != t->said_rc && t->gone_ms == 0) {
		say_refused(t, rc, "; trying again");
		t->said_rc = rc;
	}
}

size_t tracker_left(const struct tracker *t)
{
	return t->tasks.n - t->tasks.n_in[TASK_ENDED] -
	       t->tasks.n_in[TASK_COLLECTED];
}

void tracker_hide(struct tracker *t)
{
	if (!t->is_drawn)
		return;
	fputs("\033[K", stderr);
	t->is_drawn = false;
	t->draw_ms = 0;
}

void tracker_end_line(struct tracker *t)
{
	if (t->is_mid_line && t->has_terminal)
		fputs("\n", stderr);
	t->is_mid_line = false;
}

static void advise(const struct tracker *t)
{
	const char *queue = t->c->m.queue;
	char *option =
		queue != NULL ? xasprintf(" -Q '%s'", queue) : xstrdup("");

	cli_say(t->c->verb, "to see why:   ringfs show%s ITEM", option);
	cli_say(t->c->verb, "their output: ringfs output%s --stderr ITEM",
		option);
	cli_say(t->c->verb, "to try again: ringfs retry%s, and then this line",
		option);
	free(option);
}

int tracker_sum_up(struct tracker *t)
{
	const struct tasks *all = &t->tasks;
	bool has_parked = false;

	tracker_hide(t);
	if (all->n_failed == 0)
		return EX_OK;
	tracker_end_line(t);
	for (size_t i = 0; i < all->n; i++) {
		const struct task *task = tasks_at(all, i);
		char *why = task->has_failed ? tasks_why(all, task) : NULL;

		if (why != NULL)
			cli_say(t->c->verb, "%s", why);
		has_parked |= why != NULL && task->is_parked;
		free(why);
	}
	if (t->has_terminal && has_parked) {
		count_progress(t, boot_ms());
		cli_say(t->c->verb, "%lld done, %lld failed", t->progress.done,
			t->progress.failed);
		advise(t);
	}
	return 1;
}
