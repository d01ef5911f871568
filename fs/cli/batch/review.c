/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/review.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "fs/cli/proc.h"
#include "fs/ctl/record.h"
#include "gossip/base/util.h"

#define SECOND_US 1000000
#define BATCH_MAX 4096 /* keys that are forgotten together */

static uint64_t later(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* ---- Files ---- */

static uint64_t us_of(struct timespec t)
{
	if (t.tv_sec < 0)
		return 0;
	return (uint64_t)t.tv_sec * SECOND_US + (uint64_t)t.tv_nsec / 1000;
}

/* Return when the newest symbolic link in path was made. It may lead to a file
 * that is older than the one before. */
static uint64_t linked_us(const char *path)
{
	char *part = xstrdup(path);
	uint64_t us = 0;

	for (char *end = part + strlen(part); end != NULL;
	     end = strrchr(part, '/')) {
		struct stat st;

		*end = '\0';
		if (lstat(part, &st) == 0 && S_ISLNK(st.st_mode))
			us = later(us, us_of(st.st_ctim));
	}
	free(part);
	return us;
}

static uint64_t file_changed_us(const char *path, bool is_own)
{
	struct stat st;

	if (path == NULL || stat(path, &st) < 0 || !S_ISREG(st.st_mode))
		return 0;
	return later(stale_changed_us(us_of(st.st_mtim), us_of(st.st_ctim),
				      wall_us(), is_own),
		     is_own ? linked_us(path) : 0);
}

static uint64_t program_changed_us(const char *name, bool is_own)
{
	char *path = proc_find_command(name);
	uint64_t us = file_changed_us(path, is_own);

	free(path);
	return us;
}

/* An argument names a file as a whole, or as in --config=FILE. */
static uint64_t argument_changed_us(const char *word, bool is_own)
{
	const char *equals = strchr(word, '=');

	return later(file_changed_us(word, is_own),
		     equals != NULL ? file_changed_us(equals + 1, is_own) : 0);
}

static uint64_t listed_changed_us(const struct text *names, bool is_own,
				  uint64_t (*changed_us)(const char *, bool))
{
	uint64_t us = 0;

	for (size_t at = 0; at < names->len; at += strlen(names->base + at) + 1)
		us = later(us, changed_us(names->base + at, is_own));
	return us;
}

static uint64_t script_changed_us(const struct script *s, bool is_own)
{
	return later(
		listed_changed_us(&s->programs, is_own, program_changed_us),
		listed_changed_us(&s->sources, is_own, file_changed_us));
}

/* Return the last change of the command's program, and of those in its scripts.
 * With is_own, putting an older file in the place of one counts, too. */
static uint64_t programs_changed_us(const struct batch *b, bool is_own)
{
	const struct pool *p = &b->pool;
	const struct template *t = b->template;
	uint64_t us = later(program_changed_us(p->command[0], is_own),
			    script_changed_us(&t->script, is_own));

	/* The command of a script is `sh -c SCRIPT`, and then its words. */
	for (size_t i = t->source != NULL ? 3 : 1; i < p->n_words; i++) {
		struct script inner;

		if (strcmp(p->command[i - 1], "-c") != 0)
			continue;
		(void)script_init(&inner, &t->syntax, p->command[i]);
		us = later(us, script_changed_us(&inner, is_own));
		script_finish(&inner);
	}
	return us;
}

/* Return the last change of the files that the commands of all items have. */
static uint64_t command_changed_us(const struct batch *b)
{
	uint64_t us = programs_changed_us(b, false);

	for (size_t i = 1; i < b->pool.n_words; i++)
		us = later(us, argument_changed_us(b->pool.command[i], false));
	return us;
}

/* Return when a directory was last moved that has such a file. */
static uint64_t command_moved_us(struct review *r)
{
	const struct pool *p = &r->batch->pool;
	uint64_t us = 0;

	for (size_t i = 0; i < p->n_words; i++)
		us = later(us, moved_us(&r->moved, p->command[i]));
	return us;
}

/* Commands may move directories, too, so that counts as for a shared file. */
static void stat_item(struct review *r, const char *item,
		      struct stale_result *out)
{
	const struct pool *p = &r->batch->pool;
	char **argv = p->make_command(p, item, pool_any_slot(p));

	out->own_us = file_changed_us(item, true);
	out->shared_us = moved_us(&r->moved, item);
	for (size_t i = 0; argv[i] != NULL; i++) {
		bool is_made =
			i >= p->n_words || strcmp(argv[i], p->command[i]) != 0;
		bool is_own = stale_is_own(argv[i], item);
		uint64_t *us = is_own ? &out->own_us : &out->shared_us;

		if (is_made && strcmp(argv[i], item) != 0)
			*us = later(*us, argument_changed_us(argv[i], is_own));
		if (is_made && strcmp(argv[i], item) != 0)
			out->shared_us = later(out->shared_us,
					       moved_us(&r->moved, argv[i]));
		free(argv[i]);
	}
	free((void *)argv);
}

/* ---- Keys ---- */

/* Return the time in a line `NAME SECONDS.MICROSECONDS` of facts, or 0. */
static uint64_t time_in(const char *facts, const char *name)
{
	int len = 0;
	const char *value = cli_fact_in(facts, name, &len);
	const char *dot = memchr(value, '.', (size_t)len);

	if (dot == NULL)
		return 0;
	return strtoull(value, NULL, 10) * SECOND_US +
	       strtoull(dot + 1, NULL, 10);
}

/* Get when the key in folder has ended, and its token. -ENOENT: it is not there
 * any more. */
static int read_end(const struct review *r, const char *folder, const char *key,
		    uint64_t *ended_us, uint64_t *token)
{
	char *path = cli_path_in(folder, key);
	struct text facts = {0};
	int rc = cli_read_xattr(r->tracker->c->m.keys_fd, path, NULL, &facts);
	int len = 0;
	const char *state = cli_fact_in(facts.base, "state", &len);

	*ended_us = time_in(facts.base, "since");
	*token = cli_number_in(facts.base, "token");
	if (rc == -ESTALE ||
	    (rc == 0 && strncmp(state, folder, strlen(folder)) != 0))
		rc = -ENOENT;
	text_finish(&facts);
	free(path);
	return rc;
}

/* Changes of keys, which are sent together. */
struct changes {
	struct text records;
	size_t n;
};

static void add_change(struct changes *c, const char *word, const char *key,
		       uint64_t token)
{
	if (c->n++ == 0)
		text_puts(&c->records, "records\n");
	ctl_add_key(&c->records, word, key);
	record_add_number(&c->records, "token", token);
	text_puts(&c->records, "\n");
}

/* ENOENT is no error: another machine was faster. */
static int send_changes(const struct review *r, struct changes *c)
{
	struct text answer = {0};
	size_t at = 0;
	int rc = c->n > 0 ? ctl_converse(r->tracker->c->m.keys_fd, &c->records,
					 &answer)
			  : 0;

	for (size_t i = 0; i < c->n && (rc == 0 || rc == -ENOENT); i++)
		rc = ctl_next_answer(&answer, &at);
	text_finish(&answer);
	text_finish(&c->records);
	c->n = 0;
	return rc == -ENOENT ? 0 : rc;
}

/* ---- Forgetting a batch ---- */

struct sweep {
	const struct review *review;
	const char *folder;
	bool unlinks; /* the daemon is of 1.1.0, and has no verb for it */
	struct changes changes;
	size_t n_forgotten;
	int rc;
};

static int unlink_key(const struct sweep *s, const char *name)
{
	char *path = cli_path_in(s->folder, name);
	int rc = unlinkat(s->review->tracker->c->m.keys_fd, path, 0) < 0
			 ? -errno
			 : 0;

	free(path);
	return rc;
}

static void on_result(void *data, const char *name)
{
	struct sweep *s = data;
	uint64_t ended_us = 0, token = 0;
	int rc = s->rc != 0 ? s->rc
			    : read_end(s->review, s->folder, name, &ended_us,
				       &token);

	if (rc == 0 && stale_is_earlier(&s->review->view, ended_us)) {
		s->n_forgotten++;
		if (s->unlinks)
			rc = unlink_key(s, name);
		else
			add_change(&s->changes, "remove", name, token);
	}
	if (s->changes.n == BATCH_MAX)
		rc = send_changes(s->review, &s->changes);
	s->rc = rc == -ENOENT ? 0 : rc;
}

static int forget_in(struct sweep *s, const char *folder)
{
	s->folder = folder;
	s->rc = 0;
	int listed = cli_visit(s->review->tracker->c->m.keys_dir, folder,
			       on_result, s);
	int sent = send_changes(s->review, &s->changes);

	if (s->rc == 0)
		s->rc = listed != 0 ? listed : sent;
	return s->rc;
}

static int forget_all(struct sweep *s)
{
	int rc = forget_in(s, "done");

	return rc == 0 ? forget_in(s, "parked") : rc;
}

/* ---- The review ---- */

void review_init(struct review *r, const struct batch *b, struct tracker *t)
{
	*r = (struct review){.batch = b,
			     .tracker = t,
			     .view = {.is_fresh = b->is_fresh,
				      .retries_failed = b->retries_failed,
				      .began_us = b->began_us}};
	if (b->owns_queue)
		r->touched_us = later(programs_changed_us(b, true),
				      command_moved_us(r));
}

static bool has_work(const struct review *r)
{
	return r->batch->owns_queue || r->view.is_fresh ||
	       r->view.retries_failed;
}

/* A daemon of 1.1.0 tells only the second of the last success. */
static int look_roughly(struct review *r)
{
	const struct tracker *t = r->tracker;
	long long done_s = cli_read_number(t->c->m.keys_fd, "status/last_done");

	r->view.is_running = t->counts.n_left > 0 && !t->counts.lacks_workers;
	r->view.ended_us = done_s > 0 ? (uint64_t)(done_s + 1) * SECOND_US : 0;
	return done_s < 0 && done_s != -ENOENT ? (int)done_s : 0;
}

static int look(struct review *r)
{
	const struct cli_mount *m = &r->tracker->c->m;
	uint64_t before_us = wall_us();
	struct text facts = {0};
	int rc = cli_catch_up(m->dir);

	if (rc == 0)
		rc = cli_read_xattr(-1, m->keys_dir, "activity", &facts);
	if (rc == 0) {
		r->view.skew_us = stale_skew(
			before_us, time_in(facts.base, "clock"), wall_us());
		r->view.ended_us = time_in(facts.base, "ended");
		r->view.is_running = cli_number_in(facts.base, "busy") != 0;
	} else if (rc == -ENODATA) {
		rc = look_roughly(r);
	}
	text_finish(&facts);
	return rc;
}

int review_look(struct review *r)
{
	if (r->has_looked)
		return 0;
	int rc = has_work(r) ? look(r) : 0;

	r->has_looked = rc == 0;
	if (r->has_looked && r->batch->caller != NULL)
		r->batch->caller->share_view(&r->view);
	return rc;
}

void review_expect(struct review *r, const char *item)
{
	if (r->batch->owns_queue)
		moved_look(&r->moved, item);
}

int review_batch(struct review *r)
{
	struct tracker *t = r->tracker;
	struct sweep s = {.review = r};

	if (!r->batch->owns_queue ||
	    !stale_is_batch(&r->view, command_changed_us(r->batch)))
		return 0;
	int rc = forget_all(&s);

	s.unlinks = rc == -EINVAL;
	if (s.unlinks)
		rc = forget_all(&s);
	if (rc == 0 && s.n_forgotten > 0 && !r->view.is_fresh &&
	    (t->has_terminal || r->view.retries_failed)) {
		tracker_hide(t);
		cli_say(t->c->verb,
			"the program or a file that it is given has "
			"changed, so all items run again");
	}
	return rc;
}

static int review_task(struct review *r, struct task *task,
		       struct changes *retries)
{
	char *item = tasks_item(&r->tracker->tasks, task);
	struct stale_result result = {.has_failed = task->is_parked};
	uint64_t token = 0;
	int rc = 0;

	if (r->batch->owns_queue)
		stat_item(r, item, &result);
	bool may_be_stale = r->view.is_fresh || task->is_parked ||
			    later(result.own_us, result.shared_us) != 0 ||
			    r->touched_us != 0;

	if (may_be_stale)
		rc = read_end(r, task->is_parked ? "parked" : "done", item,
			      &result.ended_us, &token);
	bool is_stale =
		may_be_stale && rc == 0 && stale_is_result(&r->view, &result);

	if (is_stale)
		add_change(retries, "retry", item, token);
	else if (may_be_stale && rc == 0)
		r->has_doubts |= stale_is_after(&r->view, r->touched_us,
						result.ended_us);
	/* It stays old until it is seen to run, or the retry has succeeded. */
	if (is_stale || rc == -ENOENT)
		tasks_move(&r->tracker->tasks, task, TASK_UNKNOWN);
	free(item);
	return rc == -ENOENT ? 0 : rc;
}

int review_tasks(struct review *r, struct task *const *tasks, size_t n)
{
	struct changes retries = {0};
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0 && has_work(r); i++)
		if (tasks[i]->is_old &&
		    (tasks[i]->is_parked || !tasks[i]->has_failed))
			rc = review_task(r, tasks[i], &retries);
	int sent = send_changes(r, &retries);

	for (size_t i = 0; i < n && sent == 0; i++)
		tasks[i]->is_old &= tasks[i]->stage == TASK_ENDED;
	return rc != 0 ? rc : sent;
}

bool review_is_edited(const struct review *r)
{
	const struct pool *p = &r->batch->pool;

	return p->n_words > 0 &&
	       program_changed_us(p->command[0], false) > r->view.began_us;
}

void review_finish(struct review *r)
{
	uint64_t now_us = wall_us();
	struct timespec coarse;

	moved_finish(&r->moved);
	for (int n = 0; r->batch->owns_queue && n < 20; n++) {
		clock_gettime(CLOCK_REALTIME_COARSE, &coarse);
		if (us_of(coarse) > now_us)
			return;
		poll(NULL, 0, 1);
	}
}
