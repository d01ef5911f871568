/* SPDX-License-Identifier: MIT */
#include "fs/cli/cron/runs.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/ctl.h"
#include "fs/cli/events.h"
#include "fs/cli/fetch.h"
#include "fs/ctl/record.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

#define XATTR_SIZE 4096 /* buffer for the xattr user.ring */

static int compare_runs(const void *a, const void *b)
{
	const struct slot *x = &((const struct run *)a)->slot;
	const struct slot *y = &((const struct run *)b)->slot;

	if (x->begin_s != y->begin_s)
		return x->begin_s < y->begin_s ? -1 : 1;
	return (x->every_s > y->every_s) - (x->every_s < y->every_s);
}

void runs_finish(struct runs *runs)
{
	for (size_t i = 0; i < runs->n; i++)
		free(runs->all[i].name);
	free(runs->all);
}

int runs_list(struct runs *runs, const char *folder)
{
	size_t n = 0, n_sorted = runs->n;
	char **names = NULL;
	struct run run = {0};
	int rc = cli_list(runs->keys_dir, folder, &names, &n);

	for (size_t i = 0; i < n; i++) {
		if (!slot_parse(runs->job, names[i], &run.slot) ||
		    (n_sorted > 0 &&
		     bsearch(&run, runs->all, n_sorted, sizeof(run),
			     compare_runs) != NULL))
			continue;
		run.name = xstrdup(names[i]);
		runs->all = xgrown(runs->all, runs->n, &runs->cap, sizeof(run));
		runs->all[runs->n++] = run;
	}
	cli_list_free(names, n);
	if (runs->n > 0)
		qsort(runs->all, runs->n, sizeof(run), compare_runs);
	return rc;
}

/* Return when the run of slot was created, or 0 if there is none. */
static uint64_t creation_us(const char *keys_dir, const char *job,
			    struct slot slot)
{
	char buffer[ITEM_NAME_SIZE], *item = slot_item(job, slot);
	const char *name = item_name(item, buffer);
	char *unfinished = xasprintf("%s/keys/%s", keys_dir, name);
	char *done = xasprintf("%s/done/%s", keys_dir, name);
	struct stat st;
	bool exists = stat(unfinished, &st) == 0 || stat(done, &st) == 0;

	free(done);
	free(unfinished);
	free(item);
	return exists ? (uint64_t)(st.st_ctime * 1000000 +
				   st.st_ctim.tv_nsec / 1000)
		      : 0;
}

static int compare_times(const void *a, const void *b)
{
	const struct run *x = a, *y = b;

	if (x->time_s != y->time_s)
		return x->time_s < y->time_s ? -1 : 1;
	return (x->created_us > y->created_us) -
	       (x->created_us < y->created_us);
}

void runs_sort_by_time(struct runs *runs)
{
	for (size_t i = 0; i < runs->n; i++) {
		struct run *run = &runs->all[i];

		run->created_us =
			creation_us(runs->keys_dir, runs->job, run->slot);
		run->time_s =
			slot_run_time_s(run->slot, run->created_us / 1000000);
	}
	if (runs->n > 0)
		qsort(runs->all, runs->n, sizeof(*runs->all), compare_times);
}

struct slot runs_choose_slot(const char *keys_dir, const char *job,
			     uint64_t now_s, uint64_t every_s)
{
	struct slot utc = slot_at(now_s, every_s);
	struct slot local = slot_of_caller(now_s, every_s);

	if (local.begin_s == utc.begin_s)
		return utc;
	/* Ignore errors: without a quorum, use this node's possibly stale state. */
	(void)cli_catch_up(keys_dir);
	uint64_t created_s = creation_us(keys_dir, job, utc) / 1000000;

	if (creation_us(keys_dir, job, local) != 0 ||
	    (created_s != 0 && slot_is_used_up(now_s, every_s, created_s)))
		return local;
	return utc;
}

bool runs_is_under_way(const char *state)
{
	return strcmp(state, "held") == 0 || strcmp(state, "releasing") == 0 ||
	       strcmp(state, "leaving") == 0;
}

struct activity {
	uint64_t token;
	bool is_under_way;
	/* The key was taken back after a daemon restart, and got a new token. Its
	 * command may therefore have started before runs with lower tokens. */
	bool was_restarted;
	bool is_reserved;
	char holder[RING_NAME_MAX + 1];
};

/* Read the state and the token of run. A single getxattr(2) keeps them consistent, even
 * if the key is taken at that moment. */
static int read_activity(const struct runs *runs, const struct run *run,
			 struct activity *a)
{
	char *path = xasprintf("%s/keys/%s", runs->keys_dir, run->name);
	char facts[XATTR_SIZE] = "";
	int rc = getxattr(path, "user.ring", facts, sizeof(facts) - 1) < 0
			 ? cli_mount_error(path, -errno)
			 : 0;
	int len = 0;
	const char *word = cli_fact_in(facts, "state", &len);
	char *state = xasprintf("%.*s", len, word);

	a->token = cli_number_in(facts, "token");
	a->is_reserved = cli_number_in(facts, "restarting") != 0;
	a->is_under_way = runs_is_under_way(state) || a->is_reserved;
	word = cli_fact_in(facts, "holder", &len);
	(void)snprintf(a->holder, sizeof(a->holder), "%.*s", len, word);
	word = cli_fact_in(facts, "reason", &len);
	a->was_restarted =
		len > 0 && strncmp(word, "restart", (size_t)len) == 0;
	free(state);
	free(path);
	return rc == -ENOENT ? 0 : rc;
}

struct holder {
	bool is_confirmed; /* the daemon that holds the keys is believed to run */
	bool has_namesake; /* n_acks may be that of another member */
	uint64_t n_acks;
};

/* Read what gossip knows of node. A machine may have been replaced under the same
 * name, so also check the files NODE~ID. */
static struct holder read_holder(const char *mount, const char *node)
{
	bool has_doubt = false;
	uint64_t n_acks = 0;
	size_t n = 0, n_alive = 0, len = strlen(node);
	char **names = NULL;

	cli_list(mount, "peers", &names, &n);
	for (size_t i = 0; i < n; i++) {
		if (strncmp(names[i], node, len) != 0 ||
		    (names[i][len] != '\0' && names[i][len] != '~'))
			continue;
		char *path = xasprintf("%s/peers/%s", mount, names[i]);
		struct text facts = {0};

		has_doubt |= cli_read_file(-1, path, &facts) != 0 ||
			     cli_number_in(facts.base, "unconfirmed") != 0;
		if (strstr(facts.base, "\nstate alive\n") != NULL) {
			n_alive++;
			n_acks = cli_number_in(facts.base, "acks");
		}
		text_finish(&facts);
		free(path);
	}
	cli_list_free(names, n);
	return (struct holder){.is_confirmed = n_alive > 0 && !has_doubt,
			       .has_namesake = n_alive > 1,
			       .n_acks = n_acks};
}

/* Return whether h has answered a gossip probe that began after the first call for the
 * run with this token. Other members relay probes, so this needs no direct link. */
static bool has_answered_probe(struct runs_watch *w, uint64_t token,
			       struct holder h)
{
	if (!h.is_confirmed || h.has_namesake)
		return false;
	for (size_t i = 0; i < w->n_seen; i++) {
		struct run_seen *seen = &w->seen[i];

		if (seen->token != token)
			continue;
		/* The count may have started again from 0. */
		seen->n_acks = least(seen->n_acks, h.n_acks);
		/* The first ack may already have been on its way. */
		return h.n_acks >= seen->n_acks + 2;
	}
	w->seen = xgrown(w->seen, w->n_seen, &w->cap_seen, sizeof(*w->seen));
	w->seen[w->n_seen++] = (struct run_seen){token, h.n_acks};
	return false;
}

/* Return whether the node of run answers now. Gossip still shows a node as alive for a
 * second or two after its death, so ask the node itself, for the output of the run. */
static bool holder_answers(const char *mount, const char *queue,
			   const struct run *run)
{
	struct fetch output, *all = &output;
	int fd = fetch_open(mount);

	if (fd < 0)
		return false;
	fetch_init(&output, queue, run->name, OUTPUT_STDOUT);
	output.cursor.query.at = INT64_MAX / 2; /* no bytes are needed */
	bool answers = fetch_next(fd, &all, 1) == 0 &&
		       (output.cursor.state < OUTPUT_NO_KEY ||
			output.cursor.state == OUTPUT_NOT_STORED ||
			output.has_read_error);

	fetch_finish(&output);
	close(fd);
	return answers;
}

static bool is_holder_alive(struct runs_watch *w, const struct run *run,
			    const struct activity *a)
{
	if (has_answered_probe(w, a->token, read_holder(w->mount, a->holder)))
		return true;
	bool answers = holder_answers(w->mount, w->queue, run);
	struct holder h = read_holder(w->mount, a->holder);

	return answers ? h.is_confirmed : has_answered_probe(w, a->token, h);
}

/* Read the key again at the end, because its node may have been restarted since a
 * was read. */
static bool is_run_alive(struct runs_watch *w, const struct runs *runs,
			 const struct run *run, const struct activity *a)
{
	struct activity later;

	return !a->is_reserved && is_holder_alive(w, run, a) &&
	       read_activity(runs, run, &later) == 0 && later.token == a->token;
}

int runs_overlap(struct runs_watch *w, const char *keys_dir, const char *job,
		 uint64_t token, enum runs_overlap *out)
{
	struct runs runs = {.keys_dir = keys_dir, .job = job};
	int rc = runs_list(&runs, "keys");

	*out = RUNS_NONE;
	for (size_t i = 0; i < runs.n && rc == 0 && *out != RUNS_ALIVE; i++) {
		struct activity other;

		rc = read_activity(&runs, &runs.all[i], &other);
		if (other.is_under_way && other.token != token &&
		    (other.token < token || other.was_restarted))
			*out = is_run_alive(w, &runs, &runs.all[i], &other)
				       ? RUNS_ALIVE
				       : RUNS_UNCONFIRMED;
	}
	runs_finish(&runs);
	return rc;
}

static bool has_later_run(const char *keys_dir, const char *folder,
			  const char *job, struct slot slot)
{
	struct runs runs = {.keys_dir = keys_dir, .job = job};
	bool has = false;

	runs_list(&runs, folder);
	for (size_t i = 0; i < runs.n && !has; i++) {
		if (runs.all[i].slot.begin_s <= slot.begin_s)
			continue;
		char *path = xasprintf("%s/%s/%s", keys_dir, folder,
				       runs.all[i].name);
		struct ring_verdict v;

		has = events_read_verdict(-1, path, &v) == 0 &&
		      v.cause != RING_CAUSE_MISSED;
		free(path);
	}
	runs_finish(&runs);
	return has;
}

/* Check keys/ first, so that a run that moves to done/ in between is still found. */
bool runs_is_superseded(const char *keys_dir, const char *job, struct slot slot)
{
	return has_later_run(keys_dir, "keys", job, slot) ||
	       has_later_run(keys_dir, "done", job, slot);
}

static void add_record(struct text *records, const char *word, const char *name,
		       uint64_t token)
{
	ctl_add_key(records, word, name);
	if (token != 0)
		record_add_number(records, "token", token);
	if (strcmp(word, "keep") == 0)
		record_add_number(records, "outcome", RING_OUTCOME_SKIPPED);
	text_puts(records, "\n");
}

int runs_skip(const char *keys_dir, const char *name, uint64_t token)
{
	struct text records = {0};

	add_record(&records, "keep", name, token);
	int rc = ctl_tell(keys_dir, &records);

	text_finish(&records);
	return rc;
}

/* Return the token of run, or 0 if the run is active or cannot be read. An operation
 * that carries this token cannot affect an attempt that starts later. */
static uint64_t idle_token(const struct runs *runs, const struct run *run)
{
	struct activity a;

	return read_activity(runs, run, &a) == 0 && !a.is_under_way ? a.token
								    : 0;
}

/* Send the ctl command `word` for each inactive run whose slot begins in the
 * range [from_s, before_s). */
static void send_for_idle_runs(const struct runs *runs, const char *word,
			       uint64_t from_s, uint64_t before_s)
{
	struct text records = {0};
	uint64_t token;

	for (size_t i = 0; i < runs->n; i++)
		if (runs->all[i].slot.begin_s >= from_s &&
		    runs->all[i].slot.begin_s < before_s &&
		    (token = idle_token(runs, &runs->all[i])) != 0)
			add_record(&records, word, runs->all[i].name, token);
	if (records.len > 0)
		ctl_tell(runs->keys_dir, &records);
	text_finish(&records);
}

static void move_to_done_before(const struct runs *runs, uint64_t before_s)
{
	/* Cancel first, to withdraw each key from the node to which it is offered.
	 * "keep" then moves it to done/. */
	send_for_idle_runs(runs, "cancel", 0, before_s);
	send_for_idle_runs(runs, "keep", 0, before_s);
}

/* Return the Unix time from which a slot is in the future by two clocks. By
 * this machine's clock, that is after the end of the slot `done`. By the
 * leader's clock, it is after the run of that slot finished. */
static uint64_t future_start_s(const struct runs *runs, struct slot done)
{
	char buffer[ITEM_NAME_SIZE], *item = slot_item(runs->job, done);
	char *path = xasprintf("%s/done/%s", runs->keys_dir,
			       item_name(item, buffer));
	struct text since = {0};
	uint64_t now_s = UINT64_MAX;

	if (cli_read_xattr(-1, path, "since", &since) == 0)
		now_s = strtoull(since.base, NULL, 10) + 1;
	text_finish(&since);
	free(path);
	free(item);
	return now_s > slot_end_s(done) ? now_s : slot_end_s(done) + 1;
}

void runs_close(const char *keys_dir, const char *job, struct slot done,
		uint64_t before_s)
{
	struct runs runs = {.keys_dir = keys_dir, .job = job};

	runs_list(&runs, "keys");
	move_to_done_before(&runs, before_s);
	uint64_t from_s = runs.n > 0 ? future_start_s(&runs, done) : UINT64_MAX;

	send_for_idle_runs(&runs, "cancel", from_s, UINT64_MAX);
	send_for_idle_runs(&runs, "finish", from_s, UINT64_MAX);
	runs_finish(&runs);
}

void runs_thin(const char *keys_dir, const char *job, struct slot now,
	       uint64_t before_s)
{
	struct runs runs = {.keys_dir = keys_dir, .job = job};
	uint64_t newest_s = 0;

	runs_list(&runs, "keys");
	for (size_t i = 0; i < runs.n; i++)
		if (runs.all[i].slot.begin_s < now.begin_s)
			newest_s = runs.all[i].slot.begin_s;
	move_to_done_before(&runs, least(before_s, newest_s));
	runs_finish(&runs);
}

/* The retirement marker is a key in done/. It is created with the ctl command `once`,
 * so that no worker takes it, and is retained for as long as a run. */
int runs_retire(const char *keys_dir, const char *job, struct slot last,
		uint64_t patience_s)
{
	static const char *const words[] = {"once", "cancel", "keep"};
	char *item = slot_retirement(job, last);
	struct runs runs = {.keys_dir = keys_dir, .job = job};
	int rc = runs_list(&runs, "keys");

	move_to_done_before(&runs, UINT64_MAX);
	runs_finish(&runs);
	for (size_t i = 0; i < 3 && rc == 0; i++) {
		struct text record = {0};

		ctl_add_key(&record, words[i], item);
		if (i == 0)
			record_add_number(&record, "retain",
					  slot_retain_s(last, patience_s));
		text_puts(&record, "\n");
		rc = ctl_tell(keys_dir, &record);
		if (rc == (i == 0 ? -EEXIST : -ENOENT)) /* already retired */
			rc = 0;
		text_finish(&record);
	}
	free(item);
	return rc;
}
