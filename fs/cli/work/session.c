/* SPDX-License-Identifier: MIT */
/* Keys from a queue or the top level, through one open file of its ctl: a worker's
 * session (ringfs-ctl.5). Nothing here waits for a commit.
 *
 *   want -> key -> begin -> the command runs -> finish, give, let ... -> done
 *              `-> return, because no command will run soon
 *
 * The session holds all keys of the pool, and each command inherits a hold on its own
 * attempt (fs/ctl/hold.h). If the daemon has no holds, commands inherit the session.
 *
 * While keys are taken ahead, records are collected for some milliseconds, so
 * that many share a commit. An urgent key waits behind those that were taken
 * ahead, so their time is short. */
#include "fs/cli/work/trust.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/channel.h"
#include "fs/cli/cli.h"
#include "fs/cli/work/share.h"
#include "fs/ctl/record.h"
#include "fs/text/item_risk.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define SHORT_MS       50 /* a command that ends earlier is very short */
#define AHEAD	       8 /* at most, keys that are taken ahead for each command */
#define AHEAD_MAX      256  /* ... and for all */
#define AHEAD_MS       100  /* for such a key to wait */
#define GATHER_MS      25   /* for records, while keys are taken ahead */
#define TOP_GATHER_MS  10   /* the same at the top level, which takes fewer */
#define COUNT_MS       250  /* with --once: between two looks at the queue */
#define LINGER_LOOK_MS 10   /* at least, between two looks at other nodes */
#define REJOIN_MS      3000 /* for the answer to a retake */
#define WANTS_MAX      (POOL_JOBS_MAX + AHEAD_MAX)

static struct session {
	struct channel ctl;
	struct text out;      /* records that are not sent yet */
	uint64_t send_ms;     /* out may wait until then */
	size_t n_wanted;      /* keys that were asked for, and have not come */
	uint64_t expected_ms; /* until then, they are probably being taken */
	/* Each counts for the user's quota. If that has no room, fewer at a time
	 * still fill all slots. */
	size_t most_wanted;
	uint64_t count_ms;  /* when to send `count` */
	uint64_t linger_ms; /* since when keys of other nodes are awaited */
	bool was_empty;	    /* by the last counts, and no key has come since */
	bool is_paused;
	bool has_holds;	      /* the daemon supports them */
	bool has_warned;      /* of a hold that could not be opened */
	bool awaited_restart; /* work_awaits_restart() before the last `count` */
	struct share share;
} session = {.ctl = {.fd = -1, .news = -1}};

/* ---- Writing ---- */

static void add_record(struct text *out, const char *word, const char *name,
		       uint64_t number)
{
	text_puts(out, word);
	if (name != NULL)
		record_add_number(out, name, number);
	text_puts(out, "\n");
}

static int send_records(struct loop *l, struct text *records)
{
	int rc = channel_send(&session.ctl, records);

	l->has_lost_daemon |= work_is_gone(rc);
	return rc;
}

static void add_begin(struct text *out, const struct job *job)
{
	text_puts(out, "begin");
	record_add_number(out, "token", job->core.token);
	add_record(out, "", job->lock >= 0 ? "hold" : NULL, 1);
}

/* It does no harm to begin a key twice. */
static int send_begin(struct loop *l, const struct job *job)
{
	struct text record = {0};

	add_begin(&record, job);
	int rc = send_records(l, &record);

	text_finish(&record);
	return rc;
}

/* A key that is withdrawn while it is being taken is returned, and at the top level its
 * reason changes. So a pool that only stops to take keys ahead lets them arrive. */
static bool expects_keys(const struct loop *l)
{
	return l->queue == NULL && session.n_wanted > 0 &&
	       boot_ms() < session.expected_ms && !pool_is_off(&l->core);
}

/* Withdraw surplus requests for keys. Call this before giving a key back, or
 * the same key would be dispatched here again at once. */
static void want_less(const struct loop *l)
{
	if (session.n_wanted <= pool_room(&l->core) ||
	    pool_depth(&l->core) > 0 || expects_keys(l))
		return;
	add_record(&session.out, "rest", NULL, 0);
	session.n_wanted = 0;
}

static void want_more(const struct loop *l)
{
	size_t n = least(pool_room(&l->core), session.most_wanted);
	size_t limit = share_limit(&session.share, boot_ms());
	size_t n_held = pool_n_busy(&l->core) + l->core.n_in[JOB_RESERVED];

	n = least(n, limit - least(limit, n_held));
	if (n <= session.n_wanted)
		return;
	text_puts(&session.out, "want");
	record_add_number(&session.out, "n", n - session.n_wanted);
	add_record(&session.out, "", l->pool.halt_after != 0 ? "halt" : NULL,
		   l->pool.halt_after);
	session.n_wanted = n;
	if (pool_depth(&l->core) > 0)
		session.expected_ms = boot_ms() + WORK_SHORT_MS;
}

static void settle(struct loop *l, struct job *job)
{
	want_less(l);
	verdict_add(l, job, &session.out);
}

static void put_back(struct loop *l, struct job *job)
{
	want_less(l);
	add_record(&session.out, "return", "token", job->core.token);
	session.send_ms = 0;
}

static void retake(struct loop *l, struct job *job)
{
	(void)l;
	text_puts(&session.out, "take");
	record_add_string(&session.out, "key", job->core.key);
	text_puts(&session.out, "\n");
}

/* advance() starts the command, so that `begin` can share a write with other records. */
static void start(struct loop *l, struct job *job)
{
	if (!supervisor_has_time() || job_is_left(l, job))
		TELL(l, job, POOL_ON_DEFERRED);
}

/* Ask for the counts that the share depends on. Returns when to call this again. */
static uint64_t ask_share(void)
{
	if (share_limit(&session.share, boot_ms()) == SHARE_ALL)
		return POOL_NEVER;
	if (boot_ms() >= session.count_ms) {
		session.count_ms = POOL_NEVER; /* until the answer */
		add_record(&session.out, "count", NULL, 0);
	}
	return least(session.count_ms, session.share.until_ms);
}

/* Return whether --once ends if no key is left. In a queue it first waits for its
 * commands, because their keys may be retried. At the top level, a free slot is enough. */
static bool is_idle(const struct loop *l)
{
	const struct pool_core *c = &l->core;

	if (l->queue != NULL)
		return c->urge == POOL_GO_ON && c->jobs == NULL;
	return pool_room(c) > 0 && pool_n_busy(c) < c->n_jobs &&
	       c->n_in[JOB_RESERVED] + c->n_in[JOB_DEFERRED] == 0;
}

/* Put off the next `count` while other nodes have keys that may move here, for up to
 * WORK_LINGER_MS. At the end of a batch, their own workers soon finish them. */
static void linger(const struct loop *l)
{
	uint64_t waited_ms = boot_ms() - session.linger_ms;

	if (waited_ms < WORK_LINGER_MS && work_is_elsewhere(l->dir))
		session.count_ms =
			boot_ms() + least(LINGER_LOOK_MS + waited_ms / 2,
					  WORK_LINGER_MS - waited_ms);
}

/* With --once: ask whether anything is left. Returns when that is due. */
static uint64_t ask_counts(const struct loop *l)
{
	if (!is_idle(l) && session.count_ms != POOL_NEVER) {
		session.count_ms = 0; /* ask as soon as it is */
		session.was_empty = false;
	}
	if (!is_idle(l))
		return POOL_NEVER;
	if (l->queue == NULL && session.was_empty &&
	    boot_ms() >= session.count_ms)
		linger(l);
	if (boot_ms() >= session.count_ms) {
		session.count_ms = POOL_NEVER; /* until the answer */
		session.awaited_restart = l->queue == NULL &&
					  session.was_empty &&
					  work_awaits_restart(l->dir);
		add_record(&session.out, "count", NULL, 0);
	}
	return session.count_ms;
}

/* The daemon is there, but may have dropped any record of the last write. */
static void on_refused(struct loop *l, int rc)
{
	session.most_wanted = session.n_wanted / 2;
	if (session.most_wanted == 0)
		take_refused(l, l->what, rc);
	if (session.most_wanted == 0 && l->pool.once)
		TELL(l, NULL, POOL_ON_URGED, .urge = POOL_DRAIN);
	if (session.n_wanted > 0)
		add_record(&session.out, "rest", NULL, 0);
	session.n_wanted = 0;
	session.count_ms = boot_ms() + COUNT_MS;
	TELL(l, NULL, POOL_ON_UNSURE, .rc = rc);
}

/* Without a hold, a command is still supervised. Its key is then not kept for its
 * descendants if all of our processes are killed. */
static void open_hold(const struct loop *l, struct job *job)
{
	char *path = xasprintf("/proc/self/fd/%d", session.ctl.fd);

	job->lock = open(path, O_RDONLY | O_SYNC | O_CLOEXEC);
	int rc = job->lock < 0 ? -errno : 0;

	free(path);
	if (rc == 0 || rc == -ESTALE || work_is_gone(rc) || session.has_warned)
		return;
	session.has_warned = true;
	cli_say(l->verb,
		"warning: '%s': its command inherits no descriptor that holds "
		"the key: %s",
		job_item(job), strerror(-rc));
}

/* Return the next job that is to start, or NULL. Its hold is the newest one, as `begin`
 * requires. */
static struct job *prepare_next(const struct loop *l)
{
	struct pool_job *j = l->core.jobs;

	while (j != NULL && j->state != JOB_STARTS)
		j = j->next;
	if (j != NULL && session.has_holds)
		open_hold(l, job_from(j));
	return job_from(j);
}

/* rc is the result of the job's `begin`. */
static void start_begun(struct loop *l, struct job *job, int rc)
{
	/* The daemon may have hung for so long that other nodes have the key. */
	if (rc == 0 && supervisor_has_time())
		job_start(l, job,
			  session.has_holds ? job->lock : session.ctl.fd);
	else
		TELL(l, job, rc == -ESTALE ? POOL_ON_LOST : POOL_ON_DEFERRED);
	fd_close(&job->lock);
}

/* Send the collected records, with the `begin` of the first job that is to start. After
 * an error, that record is sent again, to find out whether it has failed. */
static void send_collected(struct loop *l)
{
	struct job *job = prepare_next(l);

	session.send_ms =
		boot_ms() + (l->queue != NULL ? GATHER_MS : TOP_GATHER_MS);
	if (job != NULL)
		add_begin(&session.out, job);
	int rc = send_records(l, &session.out);

	if (rc < 0 && rc != -ESTALE && !work_is_gone(rc))
		on_refused(l, rc);
	if (job != NULL)
		start_begun(l, job, rc == 0 ? 0 : send_begin(l, job));
}

static uint64_t advance(struct loop *l)
{
	const struct pool_core *c = &l->core;
	struct job *job = NULL;
	uint64_t due_ms = l->pool.once ? ask_counts(l) : ask_share();

	want_less(l);
	want_more(l);
	/* Records may wait if the next command finds a key without them. */
	bool is_due = pool_depth(c) == 0 || c->n_in[JOB_RESERVED] == 0 ||
		      boot_ms() >= session.send_ms;

	if (is_due && session.out.len > 0)
		send_collected(l);
	while ((job = prepare_next(l)) != NULL)
		start_begun(l, job, send_begin(l, job));
	if (expects_keys(l))
		due_ms = least(due_ms, session.expected_ms);
	return session.out.len > 0 ? session.send_ms : due_ms;
}

static void look(struct loop *l)
{
	(void)l;
	session.most_wanted = least(2 * session.most_wanted + 1, WANTS_MAX);
}

/* ---- Reading ---- */

static void on_key(struct loop *l, const struct record *r)
{
	struct job *job = job_create(span_copy(record_get(r, "key")));
	struct span note = record_get(r, "note");
	struct span item = record_get(r, "item");
	char *facts = span_copy(record_get(r, "facts"));

	job_set_facts(job, facts);
	free(facts);
	session.has_holds = record_number(r, "hold") != 0;
	struct pool_job *adrift = pool_job_of_life(&l->core, &job->core);

	if (adrift != NULL) {
		if (record_number(r, "wanted") != 0)
			session.n_wanted -= session.n_wanted > 0;
		if (send_begin(l, job) == 0)
			job_adopt(l, job_from(adrift), job);
		else
			job_destroy(job);
		return;
	}
	if (item.len > 0 &&
	    (l->queue != NULL || item_risk_has_digest(job->core.key)))
		job->item = span_copy(item);
	if (l->queue != NULL) /* else the daemon skips such keys */
		job->objection =
			trust_objection(l, "keys", job->core.key, job->item);
	if (note.len > 0)
		text_add(&job->note, note.at, note.len);
	session.n_wanted -= session.n_wanted > 0;
	session.was_empty = false;
	l->core.terms.n_waiting = record_number(r, "waiting");
	/* After the last offer, --once need not wait to count again. */
	if (l->queue == NULL && l->core.terms.n_waiting == 0 &&
	    session.count_ms != POOL_NEVER)
		session.count_ms = 0;
	TELL(l, job, POOL_ON_TAKEN);
}

static void on_skipped(const struct loop *l, const struct record *r)
{
	char *key = span_copy(record_get(r, "key"));
	char *item = span_copy(record_get(r, "item"));
	const char *why = item_risk(key, item, true);

	if (why != NULL)
		trust_report_left(l, item, why);
	free(item);
	free(key);
}

/* The daemon tries again by itself. */
static void on_take_refused(struct loop *l, const struct record *r)
{
	char *key = span_copy(record_get(r, "key"));

	take_refused(l, key, -(int)record_number(r, "errno"));
	free(key);
}

/* Without --handover, a top-level key stays until it is forced to leave. */
static bool must_release(const struct loop *l, const struct record *r)
{
	return l->queue != NULL || l->pool.handover ||
	       record_number(r, "cancelled") != 0 ||
	       record_number(r, "leaving") != 0;
}

static void on_news(struct loop *l, const struct record *r)
{
	struct job *job =
		job_from(pool_job_with(&l->core, record_number(r, "token")));
	int rc = -(int)record_number(r, "errno");

	if (job == NULL ||
	    rc == -EBUSY) /* the answer to the first one follows */
		return;
	if (record_is(r, "done")) {
		TELL(l, job, POOL_ON_SETTLED, .rc = rc,
		     .is_parked = record_number(r, "parked") != 0);
		return;
	}
	jobs_reap(l);
	if (record_number(r, "path") != 0 ||
	    record_number(r, "finished") != 0) {
		TELL(l, job, POOL_ON_SELF_ENDED);
		return;
	}
	TELL(l, job, record_is(r, "lost") ? POOL_ON_LOST : POOL_ON_RELEASED,
	     .end = record_number(r, "cancelled") != 0 ? JOB_CANCELLED
						       : JOB_MOVED);
}

static void on_policy(struct loop *l, const struct record *r)
{
	struct pool_terms *t = &l->core.terms;
	uint64_t attempts = record_number(r, "attempts");

	l->timeout_ms = record_number(r, "timeout_ms");
	session.is_paused = record_number(r, "paused") != 0;
	t->is_spread = record_number(r, "spread") != 0;
	t->max_attempts = attempts != 0 ? attempts : UINT64_MAX;
	t->n_ahead = least(AHEAD * (size_t)l->pool.n_jobs, AHEAD_MAX);
	/* A top-level key that is returned loses its reason, and all keys of a node
	 * that dies count as failed. */
	if (l->queue == NULL)
		t->n_ahead = l->pool.n_jobs;
	/* A key that is taken ahead would count against these. */
	if (attempts == 1 || t->is_spread || session.is_paused ||
	    record_number(r, "limit") != 0 || record_number(r, "rate") != 0 ||
	    record_number(r, "group_limit") != 0 ||
	    record_number(r, "group_rate") != 0)
		t->n_ahead = 0;
}

/* A key that was just dispatched to this node no longer counts as waiting, but
 * may arrive after the counts. So the queue is only known to be empty after two
 * such answers in a row. */
static void on_counts(struct loop *l, const struct record *r)
{
	uint64_t n = record_number(r, "waiting") + record_number(r, "retrying");
	int rc = -(int)record_number(r, "errno");
	bool is_empty = is_idle(l) && (n == 0 || session.is_paused);

	if (is_idle(l) && rc < 0)
		take_refused(l, l->what, rc);
	if (is_empty && session.was_empty && n > 0)
		cli_say(l->verb,
			"'%s' is paused, so its keys were not run; their "
			"number is %" PRIu64,
			l->queue, n);
	if ((is_idle(l) && rc < 0) || (is_empty && session.was_empty))
		TELL(l, NULL, POOL_ON_URGED, .urge = POOL_DRAIN);
	session.was_empty = is_empty;
	session.count_ms = is_idle(l) && !is_empty ? boot_ms() + COUNT_MS : 0;
}

/* At the top level, keys of other nodes get time to arrive between the two answers. */
static void on_top_counts(struct loop *l, const struct record *r)
{
	int rc = -(int)record_number(r, "errno");
	bool was_empty = session.was_empty;

	if (rc < 0 && is_idle(l) && pool_n_busy(&l->core) == 0)
		take_refused(l, l->what, rc);
	session.was_empty =
		is_idle(l) && (rc < 0 || record_number(r, "offered") == 0);
	session.count_ms =
		boot_ms() + (is_idle(l) && !session.was_empty ? COUNT_MS : 0);
	if (!session.was_empty)
		return;
	bool awaits_keys = session.awaited_restart || work_awaits_probe(l->dir);

	if (was_empty && !awaits_keys)
		TELL(l, NULL, POOL_ON_URGED, .urge = POOL_DRAIN);
	else if (awaits_keys)
		session.count_ms += WORK_LINGER_MS;
	else
		session.linger_ms = boot_ms();
}

static void on_share_counts(const struct record *r)
{
	share_on_counts(&session.share,
			record_number(r, "waiting") +
				record_number(r, "running"),
			record_number(r, "nodes"));
	session.count_ms = boot_ms() + SHARE_POLL_MS;
}

static void on_record(void *loop, const struct record *r)
{
	struct loop *l = loop;

	if (record_is(r, "key")) {
		on_key(l, r);
	} else if (record_is(r, "done") || record_is(r, "lost") ||
		   (record_is(r, "release") && must_release(l, r))) {
		on_news(l, r);
	} else if (record_is(r, "policy")) {
		on_policy(l, r);
	} else if (record_is(r, "skipped")) {
		on_skipped(l, r);
	} else if (record_is(r, "refused")) {
		on_take_refused(l, r);
	} else if (record_is(r, "counts") && l->queue == NULL) {
		on_top_counts(l, r);
	} else if (record_is(r, "counts") && l->pool.once) {
		on_counts(l, r);
	} else if (record_is(r, "counts")) {
		on_share_counts(r);
	} else if (record_is(r, "stopping")) {
		jobs_reap(l);
		TELL(l, NULL, POOL_ON_STOPPING);
	} else if (record_is(r, "removed")) {
		cli_say(l->verb, "'%s': the queue was removed", l->queue);
		l->status = EX_UNAVAILABLE;
		TELL(l, NULL, POOL_ON_URGED, .urge = POOL_DRAIN);
	}
}

static void get_fds(int fds[2])
{
	fds[0] = session.ctl.news;
}

static void hear(struct loop *l, const bool is_readable[2])
{
	int rc = is_readable[0] ? channel_receive(&session.ctl, on_record, l)
				: 0;

	l->has_lost_daemon |= rc < 0;
	if (rc == -EACCES) {
		l->status = EX_NOPERM;
		jobs_reap(l);
		TELL(l, NULL, POOL_ON_DENIED);
	} else if (rc < 0 && rc != -EROFS && !work_is_gone(rc)) {
		/* EROFS only means that the daemon is shutting down. */
		cli_say(l->verb, "'%s': %s", l->keys_dir, strerror(-rc));
	}
}

/* ---- The file ---- */

static int open_session(struct loop *l)
{
	struct pool_terms *t = &l->core.terms;
	bool is_queue = l->queue != NULL;

	t->rejoin_ms = is_queue ? REJOIN_MS : WORK_REJOIN_MS;
	t->short_ms = is_queue ? SHORT_MS : WORK_SHORT_MS;
	t->ahead_ms = is_queue ? AHEAD_MS : WORK_AHEAD_MS;
	session = (struct session){.most_wanted = WANTS_MAX,
				   .share = share_begin(l->pool.n_hosts,
							l->pool.n_jobs,
							boot_ms())};
	struct text first = {0};

	text_puts(&first, "worker\n");
	if (!is_queue && !l->pool.takes_unsafe)
		add_record(&first, "trust", "uid", geteuid());
	text_add(&first, "", 1);
	int rc = channel_open(&session.ctl, l->keys_dir, first.base);

	text_finish(&first);
	return rc;
}

static void close_session(struct loop *l)
{
	(void)l;
	channel_close(&session.ctl);
	text_finish(&session.out);
}

const struct source session_source = {
	.open = open_session,
	.close = close_session,
	.fds = get_fds,
	.hear = hear,
	.advance = advance,
	.look = look,
	.start = start,
	.settle = settle,
	.put_back = put_back,
	.retake = retake,
};
