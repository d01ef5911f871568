/* SPDX-License-Identifier: MIT */
#include "fs/daemon/autorepair.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/mount/starting.h"
#include "fs/daemon/repair/remedy.h"
#include "fs/daemon/sdnotify.h"
#include "fs/daemon/upgrade/program.h"
#include "fs/log/log.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

#define REFUSAL "RINGFS_REPAIR_REFUSAL"
/* After a power failure, the other machines may boot later than this one. */
#define WAIT_MS 300000
/* A week. A failing disk, or a bug that damages every state, needs a person. */
#define INTERVAL_S 604800
#define WAITING	   "waiting to repair the damaged state: "

/* ---- Reporting the wait ---- */

/* An inquiry blocks for seconds, so a thread answers `ringfs status`. It runs until the
 * process exits, or executes itself. */
static struct {
	int fd;
	bool is_public;
	_Atomic(const char *) reason; /* a string constant */
} waiting = {.reason = "checking the files, and asking the members"};

static void *answer_status_queries(void *arg)
{
	struct pollfd listener = {.fd = waiting.fd, .events = POLLIN};

	while (poll(&listener, 1, -1) > 0 || errno == EINTR) {
		char *sentence = xasprintf(STARTING_TEXT ": " WAITING "%s",
					   atomic_load(&waiting.reason));

		starting_answer(waiting.fd, sentence, waiting.is_public);
		free(sentence);
	}
	return arg;
}

static void listen_for_status(const struct options *o)
{
	pthread_t thread;

	waiting.fd = starting_listen(o->mountpoint);
	waiting.is_public = o->allow_other;
	if (waiting.fd >= 0 &&
	    pthread_create(&thread, NULL, answer_status_queries, NULL) == 0)
		pthread_detach(thread);
}

static void report_wait(const char *reason)
{
	if (atomic_exchange(&waiting.reason, reason) == reason)
		return;
	char *status = xasprintf("STATUS=" WAITING "%s", reason);

	log_warning(WAITING "%s", reason);
	sdnotify(status);
	free(status);
}

/* ---- Deciding ---- */

/* Return why only a person may repair this state, or NULL. */
static const char *find_objection(const struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (e->is_unreadable)
		return "a file has an I/O error, or is from a newer release";
	if (gossip_id_is_zero(&e->state.node))
		return "no file names this node and its cluster";
	if (e->has_left || remedy_has_diverged(r))
		return "the log may have changes that the cluster lacks";
	/* With its id, the node could displace the original. With a new id, it would
	 * lose its stored output. */
	if (e->is_moved)
		return "the state was moved or copied, and its original may "
		       "return";
	return r->inquiry_rc != 0 ? r->inquiry_errmsg : NULL;
}

/* Return why the step is not safe yet, or NULL. */
static const char *find_obstacle(const struct inquiry_result *answer,
				 enum repair_step step)
{
	const struct hello_report *report = &answer->report;

	/* A clone of a whole machine does not look moved. */
	if (report->is_alive)
		return "the other nodes still see this node running";
	if (step != REPAIR_FROM_MEMBERS || answer->verdict == INQUIRY_MAJORITY)
		return NULL;
	if (answer->verdict == INQUIRY_SILENT)
		return "no member answers";
	if (answer->verdict == INQUIRY_OTHER_KEY)
		return "the other nodes have a different secret key";
	if (answer->verdict == INQUIRY_OTHER_CLUSTER)
		return "the other nodes belong to another cluster";
	if (answer->verdict == INQUIRY_TOO_OLD ||
	    (report->has_leader && report->proof == HELLO_UNPROVED))
		return "the other nodes run a release that cannot prove a "
		       "quorum";
	return "the other nodes have no quorum without this one";
}

/* An interrupted repair does not count, so that the next start can complete it. */
static bool was_repaired_recently(const char *dir)
{
	const struct state_repair_record last = state_last_repair(dir);

	return last.is_complete &&
	       wall_us() / 1000000 < last.time_s + INTERVAL_S;
}

/* ---- Repairing ---- */

/* Ask the members until a step is safe. Returns NULL, or why none is. */
static const char *await_step(struct repair *r, enum repair_step *step)
{
	const uint64_t until_ms = boot_ms() + WAIT_MS;
	const char *why = find_objection(r);

	while (why == NULL) {
		remedy_ask_members(r);
		*step = remedy_choose(r, !r->has_changed);
		why = find_objection(r);
		if (why != NULL)
			break;
		const char *obstacle = find_obstacle(&r->answer, *step);

		if (obstacle == NULL || boot_ms() >= until_ms)
			return obstacle;
		report_wait(obstacle);
		sleep(1);
	}
	return why;
}

static int perform_step(struct repair *r, enum repair_step step, char *errmsg)
{
	char *aside = NULL;
	int rc = state_record_repair(&r->exam, false, errmsg);

	if (rc == 0)
		rc = remedy_apply(r, step, &aside, errmsg);
	if (rc == 0 && aside != NULL)
		log_warning("moved the old files to '%s'", aside);
	free(aside);
	if (rc != 0 || step != REPAIR_LOCALLY)
		return rc;
	state_exam_finish(&r->exam);
	return remedy_examine(r, errmsg);
}

/* Returns NULL if the state was repaired. Otherwise the reason, which may be errmsg. */
static const char *repair_state(struct repair *r, char *errmsg)
{
	enum repair_step step = REPAIR_LOCALLY;

	if (remedy_examine(r, errmsg) != 0)
		return errmsg;
	if (r->exam.damage < DAMAGE_COUNTERS && !remedy_is_rejected(r))
		return "a check of the files has found no damage";
	if (was_repaired_recently(r->options->state))
		return "the last repair was less than a week ago; check the "
		       "disk";
	if (find_objection(r) == NULL)
		log_warning("the state is damaged: %s",
			    r->exam.damage != DAMAGE_NONE
				    ? r->exam.what
				    : "it is an outdated copy");
	while (step == REPAIR_LOCALLY && !remedy_is_intact(r)) {
		const char *why = await_step(r, &step);

		if (why != NULL)
			return why;
		if (perform_step(r, step, errmsg) != 0)
			return errmsg;
	}
	if (state_record_repair(&r->exam, true, errmsg) != 0)
		return errmsg;
	log_warning("repaired the state; this node %s",
		    step == REPAIR_FROM_MEMBERS
			    ? "fetches all keys from the cluster"
			    : "keeps its log");
	return NULL;
}

/* ---- The process ---- */

/* A repair may be interrupted at any point, so there is nothing to clean up. */
static void exit_on_signal(int signum)
{
	(void)signum;
	_exit(EX_OK);
}

static bool try_repair(const struct options *o)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct repair r = {.options = o, .needs_proof = true};

	signal(SIGTERM, exit_on_signal);
	signal(SIGINT, exit_on_signal);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	log_set(o->log_level, o->log_json);
	listen_for_status(o);
	const char *why = repair_state(&r, errmsg);

	if (why != NULL)
		log_error("no automatic repair: %s", why);
	state_exam_finish(&r.exam);
	return why == NULL;
}

bool autorepair_is_enabled(const struct options *o)
{
	return o->foreground && options_join_or_create(o) && !o->must_restore;
}

void autorepair_exec(char *const args[], const char *refusal)
{
	if (setenv(REFUSAL, refusal, 1) == 0)
		program_exec_self(args);
}

bool autorepair_is_requested(void)
{
	return getenv(REFUSAL) != NULL;
}

int autorepair_main(const struct options *o, char *const args[])
{
	/* The configuration file was read again, and may have changed. */
	if (!autorepair_is_enabled(o) || !try_repair(o)) {
		quote_say("mount", "%s", getenv(REFUSAL));
		return EX_CONFIG;
	}
	sdnotify("STATUS=starting after a repair");
	unsetenv(REFUSAL);
	program_exec_self(args);
	log_error("cannot start again after the repair: %s", strerror(errno));
	return EX_OSERR;
}
