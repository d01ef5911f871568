/* SPDX-License-Identifier: MIT */
/* The caller's side of a survey. Each host runs agent/inventory.c, which answers
 * each FRAME_PING with a FRAME_REPORT that holds a JSON array of its batches. */
#include "fs/cli/batch/batch.h"

#include <signal.h>
#include <sysexits.h>

#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "fs/cli/progress.h"
#include "fs/cli/batch/hosts/link.h"
#include "fs/cli/batch/hosts/logins.h"
#include "fs/cli/table.h"
#include "gossip/base/util.h"

#define TURN_MS 100
/* Silence allowed from a host during the first survey_read(). */
#define FIRST_MS      30000
#define SILENCE_MS    8000 /* silence allowed during later calls */
#define RECONNECT_MS  10000
#define COMMAND_BYTES 200 /* the table truncates longer commands */

struct survey_host {
	struct link link;
	bool is_asked;
	json_t *answer; /* the reply to the current request, or NULL */
	uint64_t heard_ms, reconnect_ms;
	char why[WHY_SIZE]; /* the last failure */
};

/* ---- Asking ---- */

static void disconnect_host(struct survey_host *h, const char *why,
			    bool is_transient)
{
	snprintf(h->why, sizeof(h->why), "%s", why);
	h->reconnect_ms = is_transient ? boot_ms() + RECONNECT_MS : UINT64_MAX;
	link_close(&h->link);
}

static bool is_pending(const struct survey_host *h)
{
	return h->link.phase != LINK_CLOSED && h->answer == NULL;
}

static void serve_host(struct survey_host *h, const struct pollfd *fds,
		       uint64_t timeout_ms)
{
	struct link *l = &h->link;
	int rc = link_serve(l, fds);
	struct bytes_in body;
	enum frame type;

	if (rc > 0)
		h->heard_ms = boot_ms();
	if (h->is_asked && is_pending(h) && frames_next(&l->wire, &type, &body))
		h->answer = json_loadb((const char *)body.at, bytes_left(&body),
				       0, NULL);
	if (rc < 0)
		disconnect_host(h, l->why, l->is_transient);
	else if (is_pending(h) && boot_ms() - h->heard_ms > timeout_ms)
		disconnect_host(h, "it does not answer", true);
}

/* Poll all hosts once. Returns whether to keep waiting for replies. */
static bool poll_once(struct survey *s, struct pollfd *fds)
{
	bool is_first = s->batches == NULL, waits = false;

	for (size_t i = 0; i < s->logins->n; i++) {
		struct survey_host *h = &s->hosts[i];

		if (h->link.has_agent && !h->is_asked)
			frames_put(&h->link.wire, FRAME_PING, NULL, 0);
		h->is_asked = h->link.has_agent;
		link_prepare_poll(&h->link, &fds[i * LINK_N_FDS]);
	}
	bool is_active = poll(fds, s->logins->n * LINK_N_FDS, TURN_MS) > 0;

	for (size_t i = 0; i < s->logins->n; i++) {
		struct survey_host *h = &s->hosts[i];

		if (h->link.phase != LINK_CLOSED)
			serve_host(h, &fds[i * LINK_N_FDS],
				   is_first ? FIRST_MS : SILENCE_MS);
		waits |= is_pending(h) &&
			 (is_first || is_active || h->link.has_agent);
	}
	return waits;
}

static void ask_all(struct survey *s)
{
	struct pollfd *fds = xcalloc(s->logins->n * LINK_N_FDS, sizeof(*fds));
	sighandler_t on_pipe = signal(SIGPIPE, SIG_IGN);

	for (size_t i = 0; i < s->logins->n; i++) {
		struct survey_host *h = &s->hosts[i];

		h->is_asked = false;
		h->heard_ms = boot_ms();
		if (h->link.phase == LINK_CLOSED &&
		    h->heard_ms >= h->reconnect_ms)
			link_open(&h->link, s->ssh, s->logins->at[i].host,
				  NULL);
	}
	while (poll_once(s, fds))
		continue;
	signal(SIGPIPE, on_pipe);
	free(fds);
}

/* ---- Merging the answers ---- */

/* Rank one host's view of a batch; the lowest rank is shown. Active states come
 * first, because a partitioned or rebooted host knows less than the others. */
static size_t rank_of(const json_t *batch)
{
	static const char *const states[] = {"attached", "blocked",
					     "detached", "failed",
					     "stopped",	 "no-quorum"};
	size_t i = 0;

	while (i < sizeof(states) / sizeof(states[0]) &&
	       strcmp(states[i], nodes_word(batch, "state")) != 0)
		i++;
	return i;
}

static bool is_better(const json_t *a, const json_t *b)
{
	if (rank_of(a) != rank_of(b))
		return rank_of(a) < rank_of(b);
	return nodes_number(a, "done") > nodes_number(b, "done");
}

static void merge(json_t *batches, json_t *batch, const char *host)
{
	json_t *known = NULL;

	for (size_t i = 0; i < json_array_size(batches); i++)
		if (strcmp(nodes_word(json_array_get(batches, i), "id"),
			   nodes_word(batch, "id")) == 0)
			known = json_array_get(batches, i);
	if (known == NULL) {
		known = batch;
		json_object_set_new(known, "hosts", json_array());
		json_array_append(batches, known);
	} else if (is_better(batch, known)) {
		json_object_update(known, batch);
	}
	json_array_append_new(json_object_get(known, "hosts"),
			      json_string(host));
}

static void take_answer(struct survey *s, struct survey_host *h,
			const char *host)
{
	if (h->answer == NULL) {
		char *line = xasprintf("'%s': %s", host, h->why);

		json_array_append_new(s->errors,
				      nodes_string(line, strlen(line)));
		free(line);
	}
	for (size_t i = 0; i < json_array_size(h->answer); i++)
		merge(s->batches, json_array_get(h->answer, i), host);
	json_decref(h->answer);
	h->answer = NULL;
}

/* ---- The table ---- */

static void add_progress(struct cli_table *t, const json_t *batch)
{
	long long items = nodes_number(batch, "items");
	long long done = nodes_number(batch, "done");
	struct text cell = {0};

	text_printf(&cell, "%lld of %lld done", done, items);
	if (strcmp(nodes_word(batch, "state"), "blocked") == 0)
		text_puts(&cell, ", waiting for its output to be collected");
	else if (nodes_number(batch, "running") > 0 &&
		 nodes_number(batch, "delayed") == 0)
		progress_put_left(
			items - done - nodes_number(batch, "failed"),
			json_number_value(json_object_get(batch, "rate")),
			&cell);
	cli_table_printf(t, "%.*s", (int)cell.len, cell.base);
	text_finish(&cell);
}

static void add_row(struct cli_table *t, const json_t *batch)
{
	const char *command = nodes_word(batch, "command");

	cli_table_add(t, nodes_word(batch, "id"));
	cli_table_add(t, nodes_word(batch, "queue"));
	cli_table_add(t, nodes_word(batch, "state"));
	cli_table_printf(t, "%zu",
			 json_array_size(json_object_get(batch, "hosts")));
	cli_table_printf(t, "%lld", nodes_number(batch, "running"));
	cli_table_printf(t, "%lld", nodes_number(batch, "failed"));
	add_progress(t, batch);
	cli_table_add(t, nodes_word(batch, "directory"));
	cli_table_printf(t, "%.*s%s", COMMAND_BYTES, command,
			 strlen(command) > COMMAND_BYTES ? "..." : "");
}

/* ---- The interface ---- */

bool survey_init(struct survey *s, const struct cli *c)
{
	s->logins = xcalloc(1, sizeof(*s->logins));
	for (size_t i = 0; i < s->lists.n; i++)
		logins_add(s->logins, c->verb, s->lists.words[i]);
	for (size_t i = 0; i < s->files.n; i++)
		logins_add_file(s->logins, c->verb, s->files.words[i]);
	if (s->logins->n == 0 && s->ssh != NULL)
		cli_usage(c->verb, "--ssh needs -S");
	if (s->logins->n == 0)
		return false;
	if (c->given_mount != NULL)
		cli_usage(c->verb, "-S and -m cannot be used together");
	s->hosts = xcalloc(s->logins->n, sizeof(*s->hosts));
	proc_allow_files((unsigned)s->logins->n * LINK_N_FDS + 64);
	return true;
}

void survey_finish(struct survey *s)
{
	for (size_t i = 0; i < s->logins->n; i++)
		if (s->hosts[i].link.has_agent)
			link_release(&s->hosts[i].link);
		else
			link_close(&s->hosts[i].link);
	free(s->hosts);
	json_decref(s->batches);
	json_decref(s->errors);
	logins_finish(s->logins);
	free(s->logins);
}

int survey_read(struct survey *s)
{
	ask_all(s);
	json_decref(s->batches);
	json_decref(s->errors);
	s->batches = json_array();
	s->errors = json_array();
	for (size_t i = 0; i < s->logins->n; i++)
		take_answer(s, &s->hosts[i], s->logins->at[i].host);
	size_t n_errors = json_array_size(s->errors);

	return n_errors == s->logins->n ? EX_UNAVAILABLE : n_errors > 0;
}

void survey_put_table(const struct survey *s, struct text *out)
{
	static const char *const titles[] = {
		"BATCH",  "QUEUE",    "STATE",	   "HOSTS",  "RUNNING",
		"FAILED", "PROGRESS", "DIRECTORY", "COMMAND"};
	struct cli_table t = {
		.n_columns = 9, .left = 7U | 7U << 6, .expendable = {7, 1, 3}};

	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < json_array_size(s->batches); i++)
		add_row(&t, json_array_get(s->batches, i));
	cli_table_put(&t, out);
	cli_table_finish(&t);
}
