/* SPDX-License-Identifier: MIT */
/* Detects that all jobs of a queue fail: several unfinished jobs have begun to fail
 * since the last success of a job.
 *
 * A queue remembers a few such jobs when they change or are loaded, so a report need
 * not search its backlog. No log entry's result depends on this state, so it is
 * neither stored nor hashed. */
#include "ring/machine/machine_impl.h"

#include "gossip/base/util.h"

#define MIN_JOBS 3 /* with fewer, the jobs themselves are the likely cause */

static bool is_job(const struct ring_key *key)
{
	return key->reason != RING_CLAIMED && !ring_key_is_once(key);
}

static bool is_unfinished(const struct ring_key *key)
{
	return key != NULL && key->state != RING_DONE &&
	       key->state != RING_PARKED;
}

/* The store has only the last success of any key, which may have been a claim. */
static uint64_t last_success_us(const struct queue *q)
{
	return q->outage.has_success_us ? q->outage.success_us
					: q->pub.last_done_us;
}

/* The consecutive failures at the end of a key's history, or NULLs. */
struct failures {
	const struct ring_attempt *first, *last;
};

static struct failures find_failures(const struct ring_key *key)
{
	struct failures found = {0};

	if (!is_unfinished(key) || key->extra == NULL)
		return found;
	for (size_t i = key->extra->n_history; i-- > 0;) {
		const struct ring_attempt *event = &key->extra->history[i];

		switch (event->outcome) {
		case RING_OUTCOME_FAILED:
		case RING_OUTCOME_TIMEOUT:
		case RING_OUTCOME_WORKER_DIED:
			found.first = event;
			found.last = found.last != NULL ? found.last : event;
			break;
		case RING_OUTCOME_NODE_DIED:
		case RING_OUTCOME_STOPPED:
		case RING_OUTCOME_MOVED:
			break; /* An interruption says nothing about the job. */
		default:
			return found;
		}
	}
	return found;
}

static uint64_t duration_us(const struct ring_attempt *attempt)
{
	return attempt->ended_us - least(attempt->began_us, attempt->ended_us);
}

/* Forget the jobs that are gone, or no longer failing. */
static void prune_jobs(const struct machine *k, struct outage *o)
{
	size_t n = 0;

	for (size_t i = 0; i < o->n_jobs; i++)
		if (find_failures(machine_find_id(k, o->jobs[i].id)).last !=
		    NULL)
			o->jobs[n++] = o->jobs[i];
	o->n_jobs = n;
}

/* Insert job in order. If there is no room, drop the one that began to fail last. */
static void add_job(struct outage *o, struct outage_job job)
{
	for (size_t i = 0; i < o->n_jobs; i++)
		if (o->jobs[i].id == job.id)
			return;
	for (size_t i = 0; i < o->n_jobs; i++) {
		struct outage_job other = o->jobs[i];

		if (job.since_us < other.since_us) {
			o->jobs[i] = job;
			job = other;
		}
	}
	if (o->n_jobs < OUTAGE_JOBS_MAX)
		o->jobs[o->n_jobs++] = job;
}

void outage_on_change(const struct machine *k, struct queue *q,
		      const struct ring_key *key)
{
	struct outage *o = &q->outage;

	if (!is_job(key))
		return;
	if (ring_key_is_running(key))
		o->start_us = most(o->start_us, key->since_us);
	if (key->extra == NULL || key->extra->n_history == 0)
		return;
	struct failures f = find_failures(key);

	prune_jobs(k, o);
	if (f.first == NULL || f.first->ended_us <= last_success_us(q))
		return;
	if (o->n_jobs == 0)
		o->failed_after_us = 0;
	o->failure_us = most(o->failure_us, f.last->ended_us);
	add_job(o, (struct outage_job){key->id, f.first->ended_us});
	/* An attempt from before the outage has spent its time on work. */
	if (f.last->began_us >= o->jobs[0].since_us)
		o->failed_after_us =
			most(o->failed_after_us, duration_us(f.last));
}

void outage_on_success(const struct machine *k, struct queue *q,
		       const struct ring_key *key)
{
	struct outage *o = &q->outage;

	o->success_us = is_job(key) ? k->wall_us : last_success_us(q);
	o->has_success_us = true;
	if (!is_job(key))
		return;
	o->n_jobs = 0;
	if (ring_key_is_running(key))
		o->succeeded_after_us =
			most(o->succeeded_after_us,
			     k->wall_us - least(key->since_us, k->wall_us));
}

/* A job that runs much longer than its last failed attempt has probably recovered. */
static bool is_still_failing(const struct ring_key *key, uint64_t now_ms)
{
	const struct ring_attempt *last = find_failures(key).last;

	if (last == NULL)
		return false;
	return !ring_key_is_running(key) ||
	       now_ms <= key->since_ms + 2 * duration_us(last) / 1000 +
				 BLAME_TRIAL_MS;
}

const struct outage_job *outage_find(const struct machine *k,
				     const struct queue *q, uint64_t now_ms)
{
	size_t n = 0;

	for (size_t i = 0; i < q->outage.n_jobs; i++) {
		const struct outage_job *job = &q->outage.jobs[i];

		if (is_still_failing(machine_find_id(k, job->id), now_ms) &&
		    ++n == MIN_JOBS)
			return job;
	}
	return NULL;
}

/* Jobs that run much longer than any successful one have probably begun to hang. */
bool outage_seems_over(const struct queue *q, uint64_t now_us,
		       uint64_t before_us)
{
	const struct outage *o = &q->outage;

	return o->start_us >= o->failure_us &&
	       o->start_us + 2 * o->failed_after_us < before_us &&
	       (o->succeeded_after_us == 0 ||
		now_us <= o->start_us + 2 * o->succeeded_after_us);
}
