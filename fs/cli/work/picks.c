/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/picks.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/ctl/record.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

/* Delay before listing again if a listed key could not be taken. */
#define RECHECK_MS	 1000
#define POLL_INTERVAL_MS 250 /* used if inotify is unavailable */
/* Maximum number of names to examine before returning to the event loop. */
#define PICKS_MAX 256

static struct {
	int inotify;
	/* recover/, open while workers wait: this attracts keys from other
	 * nodes. */
	int idle;

	char **names;	  /* the last listing */
	size_t n, n_seen; /* number of names, and how many were tried */
	bool is_stale;	  /* a new listing may differ */
	/* With --once: exit if this listing has no key to take. */
	bool is_last;
	/* Keys are reserved after a daemon restart, so --once must not exit
	 * yet. */
	bool awaits_restart;
	size_t n_picked;   /* listed keys for which `take` was sent */
	size_t n_deferred; /* listed keys that must wait for a suspect */
	/* pool_core.n_cleared when the first of those keys was deferred. A
	 * change means that a suspect has ended, so recover/ must be listed
	 * again. */
	size_t n_cleared;
	/* With --once: when to list again without an event. */
	uint64_t linger_ms;
} picks = {.inotify = -1, .idle = -1};

/* ---- Listing ---- */

static void free_listing(void)
{
	cli_list_free(picks.names, picks.n);
	picks.names = NULL;
	picks.n = picks.n_seen = 0;
}

static void list_offers(struct loop *l)
{
	int rc = 0;

	free_listing(); /* even an empty listing has an array */
	picks.is_last = l->pool.once && !picks.is_stale;
	picks.n_picked = picks.n_deferred = 0;
	l->look_again = false;
	/* --once must see every key that was offered before it started, so wait
	 * until this node has caught up with the log. Blocking is harmless
	 * while no command runs. */
	if (l->pool.once && pool_n_busy(&l->core) == 0)
		rc = cli_catch_up(l->dir);
	picks.awaits_restart = picks.is_last && work_awaits_restart(l->dir);
	if (rc == 0)
		rc = l->list(l, &picks.names, &picks.n);
	picks.is_stale = l->look_again;
	l->has_missed = false;
	picks.linger_ms = boot_ms();
	if (l->pool.once && take_awaits_quorum(l, rc)) {
		picks.is_last = false;
		picks.linger_ms += POLL_INTERVAL_MS;
	} else if (rc == -ENOENT) {
		l->has_lost_daemon = true;
	} else if (rc < 0) {
		take_refused(l, l->what, rc);
	}
}

/* With --once, the listing had no key to take. Exit, or decide when to list
 * again. */
static void exit_or_relist(struct loop *l)
{
	if (picks.n_deferred > 0) {
		picks.linger_ms = POOL_NEVER;
		return;
	}
	bool awaits_keys = picks.awaits_restart || work_awaits_probe(l->dir);

	if (!awaits_keys && picks.is_last && !picks.is_stale)
		TELL(l, NULL, POOL_ON_URGED, .urge = POOL_DRAIN);
	else if (awaits_keys || work_is_elsewhere(l->dir))
		picks.linger_ms = boot_ms() + WORK_LINGER_MS;
}

/* Return whether a listing could now name a key that this pool is already busy with. */
static bool is_listing_early(const struct loop *l)
{
	return l->is_once ? l->core.jobs != NULL : l->core.n_in[JOB_TAKES] > 0;
}

static bool has_names_or_may_list(const struct loop *l)
{
	return picks.n > 0 ||
	       (!is_listing_early(l) &&
		(picks.is_stale ||
		 (l->pool.once && boot_ms() >= picks.linger_ms)));
}

/* ---- Taking ---- */

void picks_add_take(const struct loop *l, const char *key, uint64_t token,
		    struct text *records)
{
	text_puts(records, "take");
	record_add_string(records, "key", key);
	if (token != 0)
		record_add_number(records, "token", token);
	if (l->is_once)
		record_add_number(records, "once", 1);
	text_puts(records, "\n");
}

/* Read the facts of the new job, and decide whether its key is to be taken now. */
static bool should_take(struct loop *l, struct job *job)
{
	char *path = work_path(l->keys_dir, l->is_once ? "keys" : "recover",
			       job->core.key);
	char facts[WORK_FACTS_SIZE];

	l->has_lost_daemon |= work_is_gone(work_facts_at(path, facts));
	free(path);
	job_set_facts(job, facts);
	/* A key that is reserved after a restart shows as held. If that happens
	 * later, the token in the `take` record makes the take fail. */
	if (!job_has_fact(facts, "state", "offered") ||
	    pool_job_adrift(&l->core, job->core.key) != NULL) {
		pool_schedule_look(&l->core, l->is_once ? 0 : RECHECK_MS);
		return false;
	}
	if (!pool_would_defer(&l->core, &job->core))
		return true;
	if (picks.n_deferred++ == 0)
		picks.n_cleared = l->core.n_cleared;
	return false;
}

static void pick(struct loop *l, const char *key, struct text *records)
{
	struct job *job = job_create(xstrdup(key));

	if (!should_take(l, job)) {
		job_destroy(job);
		return;
	}
	picks.n_picked++;
	picks_add_take(l, key, job->core.token, records);
	job->core.token =
		0; /* records about the former attempt are not for it */
	TELL(l, job, POOL_ON_TAKING);
}

static bool has_room(struct loop *l)
{
	l->core.terms.n_waiting = picks.n - picks.n_seen;
	return pool_n_wanted(&l->core) > 0;
}

static void pick_from_listing(struct loop *l, struct text *records)
{
	if (picks.n == 0)
		list_offers(l);
	for (int i = 0; i < PICKS_MAX && picks.n_seen < picks.n && has_room(l);
	     i++)
		pick(l, picks.names[picks.n_seen++], records);
	if (picks.n_seen < picks.n)
		return;
	free_listing();
	if (l->pool.once && picks.n_picked == 0)
		exit_or_relist(l);
}

/* Keep recover/ open while this pool waits for keys. The ring then sends keys
 * here from nodes that have no workers (ringfs-tree.5). */
static void advertise_idle(const struct loop *l, bool is_idle)
{
	if (!is_idle)
		fd_close(&picks.idle);
	if (!is_idle || picks.idle >= 0)
		return;
	char *path = xasprintf("%s/recover", l->dir);

	picks.idle = open(path, O_RDONLY | O_CLOEXEC);
	free(path);
}

uint64_t picks_advance(struct loop *l, struct text *records)
{
	if (picks.inotify < 0)
		pool_schedule_look(&l->core, POLL_INTERVAL_MS);
	if (picks.n_deferred > 0 && picks.n_cleared != l->core.n_cleared)
		picks.is_stale = true;
	if (has_room(l) && has_names_or_may_list(l))
		pick_from_listing(l, records);
	bool has_more = has_room(l) && has_names_or_may_list(l);
	bool waits = has_room(l) && !has_more && !is_listing_early(l);

	advertise_idle(l, waits && !l->is_once);
	if (has_more)
		return 0;
	return waits && l->pool.once ? picks.linger_ms : POOL_NEVER;
}

static struct job *find_taking_job(const struct loop *l, const char *key)
{
	struct pool_job *j = l->core.jobs;

	while (j != NULL && (j->state != JOB_TAKES || strcmp(j->key, key) != 0))
		j = j->next;
	return job_from(j);
}

struct job *picks_on_taken(const struct loop *l, const char *key)
{
	/* These two decide by the next listing whether to exit. */
	picks.is_stale |= l->pool.once || l->is_once;
	return find_taking_job(l, key);
}

void picks_on_missed(struct loop *l, const char *key, int rc)
{
	struct job *job = find_taking_job(l, key);

	if (job == NULL) /* it was a retake, which the core repeats */
		return;
	if (pool_is_transient_error(rc))
		free_listing(); /* the others would be refused, too */
	if (rc == -ENOENT || rc == -ESTALE || rc == -EBUSY) {
		l->has_missed = true;
		pool_schedule_look(&l->core, l->is_once ? 0 : RECHECK_MS);
	} else {
		take_refused(l, key, rc);
	}
	TELL(l, job, POOL_ON_LOST);
}

void picks_abandon(struct loop *l)
{
	free_listing();
	for (struct pool_job *j = l->core.jobs, *next = NULL; j; j = next) {
		next = j->next;
		if (j->state == JOB_TAKES)
			TELL(l, job_from(j), POOL_ON_LOST);
	}
}

/* ---- Events ---- */

/* `once` must not look up recover/: the daemon takes that for the sign of a recovery
 * script. If the user's inotify instances or watches are exhausted, fall back to
 * polling. */
static int start_watching(const struct loop *l)
{
	char *path = xasprintf("%s/%s", l->keys_dir,
			       l->is_once ? "done" : "recover");
	int rc = 0;

	picks.inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	if (picks.inotify < 0 ||
	    inotify_add_watch(picks.inotify, path, IN_CREATE | IN_MOVED_TO) <
		    0) {
		rc = -errno;
		fd_close(&picks.inotify);
	}
	free(path);
	return rc == -EMFILE || rc == -ENOSPC ? 0 : rc;
}

int picks_fd(void)
{
	return picks.inotify;
}

void picks_hear(struct loop *l)
{
	alignas(struct inotify_event) char all[16384];
	ssize_t n = 0;

	while ((n = read(picks.inotify, all, sizeof(all))) > 0) {
		for (char *p = all; p < all + n;) {
			/* inotify(7) guarantees the alignment. */
			const struct inotify_event *e = (const void *)p;

			if (e->mask & (IN_UNMOUNT | IN_IGNORED))
				l->has_lost_daemon = true;
			picks.is_stale |= !l->is_once || e->len == 0 ||
					  strcmp(e->name, l->what) == 0;
			p += sizeof(*e) + e->len;
		}
	}
}

void picks_look(const struct loop *l)
{
	picks.is_stale = true;
	if (picks.inotify < 0)
		start_watching(l);
}

int picks_open(const struct loop *l)
{
	picks.is_stale = true;
	return start_watching(l);
}

void picks_close(void)
{
	fd_close(&picks.inotify);
	fd_close(&picks.idle);
	free_listing();
}
