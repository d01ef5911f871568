/* SPDX-License-Identifier: MIT */
/* status/metrics.prom: Prometheus text format 0.0.4.
 *
 * A collector rejects the whole file because of a single bad line, so the tests
 * check it with a strict parser. Units are base units, and the names of
 * counters end in _total. The name of a key is never used as a label, because
 * the number of keys has no limit. */
#include "fs/status/facts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

static void head(struct text *out, const char *name, const char *type,
		 const char *help)
{
	text_printf(out, "# HELP ringfs_%s %s\n# TYPE ringfs_%s %s\n", name,
		    help, name, type);
}

static void gauge(struct text *out, const char *name, uint64_t value,
		  const char *help)
{
	head(out, name, "gauge", help);
	text_printf(out, "ringfs_%s %" PRIu64 "\n", name, value);
}

static bool is_counter(const struct facts_number *n)
{
	size_t len = strlen(n->metric);

	return len > 6 && strcmp(n->metric + len - 6, "_total") == 0;
}

static void number_head(struct text *out, const struct facts_number *n)
{
	head(out, n->metric, is_counter(n) ? "counter" : "gauge", n->help);
}

/* Add those numbers of the list that have a metric. */
static void put_list(const struct facts *f, struct text *out, facts_list *list)
{
	struct facts_number numbers[FACTS_MAX_NUMBERS];

	list(f, numbers);
	for (const struct facts_number *n = numbers; n->word; n++) {
		if (n->metric == NULL)
			continue;
		number_head(out, n);
		text_printf(out, "ringfs_%s %" PRIu64 "\n", n->metric,
			    n->value);
	}
}

/* Add the value of a label: UTF-8 with backslash and quote escaped. A clean
 * name contains no newline. */
static void put_label(struct text *out, const char *name)
{
	struct text shown = {0};

	facts_put_name(&shown, name);
	for (size_t i = 0; i < shown.len; i++) {
		if (shown.base[i] == '\\' || shown.base[i] == '"')
			text_add(out, "\\", 1);
		text_add(out, &shown.base[i], 1);
	}
	text_finish(&shown);
}

/* A node that has left has no value here, so that it raises no alert. */
static uint64_t alive_of(const struct peer *p)
{
	return p->state == MEMBER_LEFT || p->is_retired
		       ? PEER_UNKNOWN
		       : p->state == MEMBER_ALIVE;
}

static uint64_t peer_weight(const struct peer *p)
{
	return p->weight;
}

static uint64_t vnodes_of(const struct peer *p)
{
	return p->n_vnodes;
}

static uint64_t keys_of(const struct peer *p)
{
	return p->n_keys;
}

static uint64_t running_of(const struct peer *p)
{
	return p->node != RING_NONE ? p->n_running : PEER_UNKNOWN;
}

static uint64_t draining_of(const struct peer *p)
{
	return p->node != RING_NONE ? p->is_draining : PEER_UNKNOWN;
}

/* Write the head only if there is a sample: some readers reject a metric
 * without samples. */
static void node_family(const struct facts *f, struct text *out,
			const char *name, const char *help,
			uint64_t (*value_of)(const struct peer *p))
{
	bool begun = false;

	for (size_t i = 0; i < f->n_peers; i++) {
		uint64_t value = value_of(&f->peers[i]);

		if (value == PEER_UNKNOWN)
			continue;
		if (!begun)
			head(out, name, "gauge", help);
		begun = true;
		text_printf(out, "ringfs_%s{node=\"", name);
		put_label(out, f->peers[i].shown);
		text_printf(out, "\"} %" PRIu64 "\n", value);
	}
}

static void put_nodes(const struct facts *f, struct text *out)
{
	gauge(out, "nodes", f->n_peers, "Nodes known.");
	node_family(f, out, "node_alive",
		    "Whether the node is alive, unless it has left or retired.",
		    alive_of);
	node_family(
		f, out, "node_draining",
		"Whether the node owns nothing because it drains or leaves.",
		draining_of);
	node_family(f, out, "node_weight", "Configured weight of the node.",
		    peer_weight);
	node_family(f, out, "node_vnodes", "Vnodes owned by the node.",
		    vnodes_of);
	node_family(f, out, "node_keys",
		    "Keys held by the node or offered to it.", keys_of);
	node_family(f, out, "node_running",
		    "Keys that the node works on, in all queues.", running_of);
	head(out, "clock_skew_seconds", "gauge",
	     "Largest difference between the wall clocks of two nodes.");
	text_printf(out, "ringfs_clock_skew_seconds %.3f\n",
		    (double)facts_clock_skew_ms(f) / 1000);
}

static void put_member_metrics(const struct facts *f, struct text *out)
{
	struct facts_number states[FACTS_MAX_NUMBERS];

	facts_list_members(f, states);
	head(out, "members", "gauge", "Members known by gossip, by state.");
	for (size_t i = 0; states[i].word != NULL; i++)
		text_printf(out, "ringfs_members{state=\"%s\"} %" PRIu64 "\n",
			    states[i].word, states[i].value);
	gauge(out, "gossip_isolated", f->gossip.is_isolated,
	      "Whether no other member is reachable.");
}

static void put_refused_metrics(const struct cluster_stats *s, struct text *out)
{
	if (s->refused[0].reason == NULL)
		return;
	head(out, "gossip_refused_total", "counter",
	     "Packets and streams that were rejected, by reason.");
	for (size_t i = 0; s->refused[i].reason != NULL; i++) {
		text_puts(out, "ringfs_gossip_refused_total{reason=\"");
		put_label(out, s->refused[i].reason);
		text_printf(out, "\"} %" PRIu64 "\n", s->refused[i].n);
	}
}

static void put_keyring(const struct cluster_stats *s, struct text *out)
{
	if (s->n_keys == 0)
		return;
	head(out, "keyring_lack", "gauge",
	     "Known members that have not confirmed the key.");
	for (size_t i = 0; i < s->n_keys; i++)
		text_printf(out,
			    "ringfs_keyring_lack{key=\"%016" PRIx64
			    "\",used=\"%d\"} %" PRIu32 "\n",
			    s->keys[i].id, s->keys[i].is_used,
			    s->keys[i].n_lack);
}

static void put_status(const struct facts *f, struct text *out)
{
	const struct ring_status *s = &f->status;

	head(out, "build_info", "gauge", "Always 1; the version is a label.");
	text_puts(out, "ringfs_build_info{version=\"");
	put_label(out, f->version);
	text_puts(out, "\"} 1\n");
	gauge(out, "ready", strcmp(facts_state(f), "ready") == 0,
	      "Whether status/state reads ready.");
	gauge(out, "writable", facts_writable(f),
	      "Whether changes are accepted.");
	gauge(out, "leader", f->self != RING_NONE && s->leader == f->self,
	      "Whether this node is the Raft leader.");
	gauge(out, "term", s->term, "Term of the log.");
	gauge(out, "index", s->index, "Last entry of the log applied.");
	gauge(out, "epoch", s->epoch, "Epoch of the placement.");
	gauge(out, "vnodes", f->settings.vnodes, "Vnodes of the ring.");
	gauge(out, "voters", s->n_voters, "Nodes that vote on the log.");
	gauge(out, "standbys", f->n_standbys,
	      "Nodes that follow the log without a vote.");
	gauge(out, "replicas_diverged", f->replicas.n_diverged,
	      "Nodes whose state differs from that of other nodes.");
	gauge(out, "failures_tolerated", s->n_tolerated,
	      "Voters that may fail now without stopping the ring.");
	gauge(out, "last_repair_timestamp_seconds", f->last_repair_s,
	      "When this node's state was last repaired, or 0.");
}

/* ---- Queues ---- */

/* Every user can name a queue or a cron job, and two samples with the same labels would spoil the file. So a
 * '%' in a clean name is encoded, too. */
static void put_users_label(struct text *out, const char *name)
{
	struct text label = {0};
	bool is_clean = facts_is_clean(name);

	put_label(&label, name);
	for (size_t i = 0; i < label.len; i++) {
		text_add(out, &label.base[i], 1);
		if (is_clean && label.base[i] == '%')
			text_puts(out, "25");
	}
	text_finish(&label);
}

/* Begin a sample of a queue, up to the end of that label's value. */
static void begin_sample(struct text *out, const char *metric, const char *name)
{
	text_printf(out, "ringfs_%s{queue=\"", metric);
	put_users_label(out, name);
}

#define RECENT_BATCHES 16

/* Return the queue with its own samples that follows q, or the first one for NULL.
 * These are the rows of the status, and the newest of the idle batches. *n_idle counts
 * the idle batches so far. */
static const struct facts_queue *
next_sampled(const struct facts *f, const struct facts_queue *q, size_t *n_idle)
{
	if (q == &f->batches)
		return NULL;
	for (size_t i = q != NULL ? (size_t)(q - f->queues) + 1 : 0;
	     i < f->n_queues; i++)
		if (!f->queues[i].is_folded ||
		    ++*n_idle + RECENT_BATCHES > f->n_batches)
			return &f->queues[i];
	return f->n_batches > 0 ? &f->batches : NULL;
}

/* The samples of a metric must stand together, so each has a text of its own.
 * The row of the batches has no counters, since its sums also fall. */
static void put_queues(const struct facts *f, struct text *out)
{
	struct text families[FACTS_MAX_NUMBERS] = {{0}};
	struct facts_number numbers[FACTS_MAX_NUMBERS];
	const struct facts_queue *q = NULL;

	for (size_t n_idle = 0; (q = next_sampled(f, q, &n_idle)) != NULL;) {
		facts_list_queue(q, numbers);
		for (size_t i = 0; numbers[i].word != NULL; i++) {
			if (q == &f->batches && is_counter(&numbers[i]))
				continue;
			if (families[i].len == 0)
				number_head(&families[i], &numbers[i]);
			begin_sample(&families[i], numbers[i].metric,
				     q->queue->name);
			text_printf(&families[i], "\"} %" PRIu64 "\n",
				    numbers[i].value);
		}
	}
	for (size_t i = 0; i < FACTS_MAX_NUMBERS; i++) {
		text_add(out, families[i].base, families[i].len);
		text_finish(&families[i]);
	}
}

/* The top level's metrics have their own names, so that sums over queues exclude it. */
static void put_top_level(const struct facts *f, struct text *out)
{
	struct facts_number numbers[FACTS_MAX_NUMBERS];

	facts_list_queue(&f->top, numbers);
	for (const struct facts_number *n = numbers; n->word != NULL; n++) {
		char *name =
			xasprintf("top_level_%s", n->metric + strlen("queue_"));

		head(out, name, is_counter(n) ? "counter" : "gauge", n->help);
		text_printf(out, "ringfs_%s %" PRIu64 "\n", name, n->value);
		free(name);
	}
}

/* Add two counters for each queue, whose quotient is the mean. */
static void put_durations(const struct facts *f, struct text *out,
			  enum ring_phase phase)
{
	static const struct facts_number metrics[RING_N_PHASES][2] = {
		{{.metric = "queue_waits_total",
		  .help = "Waits for a worker that have ended."},
		 {.metric = "queue_wait_seconds_total",
		  .help = "Time that those waits have taken."}},
		{{.metric = "queue_runs_total",
		  .help = "Attempts that have ended."},
		 {.metric = "queue_run_seconds_total",
		  .help = "Time that those attempts have taken."}}};

	for (int is_time = 0; is_time < 2; is_time++) {
		const struct facts_number *n = &metrics[phase][is_time];
		const struct facts_queue *row = NULL;

		if (f->n_queues > 0)
			number_head(out, n);
		for (size_t n_idle = 0;
		     (row = next_sampled(f, row, &n_idle)) != NULL;) {
			const struct ring_queue *q = row->queue;

			if (row == &f->batches)
				continue;
			begin_sample(out, n->metric, q->name);
			text_printf(out, "\"} %.*f\n", is_time ? 3 : 0,
				    is_time ? (double)q->phases[phase].ms / 1000
					    : (double)q->phases[phase].n);
		}
	}
}

static void put_totals(const struct facts *f, struct text *out)
{
	struct facts_number states[FACTS_MAX_NUMBERS];

	facts_list_states(&f->totals, states);
	head(out, "cluster_keys", "gauge",
	     "Keys of the top level and of all queues, by state.");
	/* The first number is a sum of others. */
	for (size_t i = 1; states[i].word != NULL; i++)
		text_printf(out,
			    "ringfs_cluster_keys{state=\"%s\"} %" PRIu64 "\n",
			    states[i].word, states[i].value);
	gauge(out, "cluster_keys_cancelled", f->totals.cancelled,
	      "Parked keys of the top level and of all queues that were "
	      "cancelled.");
}

static void put_conditions(const struct health *h, struct text *out)
{
	gauge(out, "ok", strcmp(health_word(h), "ok") == 0,
	      "Whether ringfs status says ok.");
	head(out, "condition", "gauge",
	     "Whether the health condition is active.");
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		text_printf(out,
			    "ringfs_condition{name=\"%s\",severity=\"%s\","
			    "scope=\"%s\"} %d\n",
			    health_rows[i].name,
			    health_severity_name(health_rows[i].severity),
			    health_scope_name(health_rows[i].scope),
			    h->details[i] != NULL);
}

static void put_warnings(const struct facts *f, struct text *out)
{
	static const char *const kinds[][2] = {
		{"disk", "disk_reason"},
		{"bootstrap", "bootstrap_reason"},
		{"foreign", "foreign_reason"},
		{"memory", "memory_reason"},
		{"voter", "voter_reason"},
		{"events", "events_reason"}};
	struct health h;

	facts_health(f, &h);
	put_conditions(&h, out);
	gauge(out, "keys_unstaffed", facts_lacks_workers(&f->top),
	      "Whether keys of the top level have had no worker for longer "
	      "than "
	      "their patience.");
	gauge(out, "once_failed", f->status.n_once_failed,
	      "Keys of ringfs once that have failed, and wait for another "
	      "caller.");
	head(out, "warning", "gauge",
	     "Whether status has a reason of this kind.");
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		struct text sentence = {0};

		health_put_field(&h, kinds[i][1], &sentence);
		text_printf(out, "ringfs_warning{kind=\"%s\"} %d\n",
			    kinds[i][0], sentence.len > 0);
		text_finish(&sentence);
	}
	health_finish(&h);
}

/* Prometheus has a label `job` of its own. */
static void put_crons(const struct facts *f, struct text *out)
{
	struct text families[3] = {{0}};

	for (const struct cron_facts *c = f->crons;
	     c != NULL && c < f->crons + f->n_crons; c++) {
		const struct facts_number numbers[] = {
			{NULL, c->last_success_s,
			 "cron_last_success_timestamp_seconds",
			 "When a run of the cron job has last succeeded, or "
			 "0."},
			{NULL, c->n_missed, "cron_missed",
			 "Time slots that have passed since the cron job last "
			 "ran."},
			{NULL, c->n_skipped, "cron_skipped",
			 "Runs that were skipped because an earlier run is "
			 "still in progress."}};

		for (size_t i = 0; !c->is_retired && i < 3; i++) {
			if (families[i].len == 0)
				number_head(&families[i], &numbers[i]);
			begin_sample(&families[i], numbers[i].metric, c->queue);
			text_puts(&families[i], "\",name=\"");
			put_users_label(&families[i], c->name);
			text_printf(&families[i], "\"} %" PRIu64 "\n",
				    numbers[i].value);
		}
	}
	for (size_t i = 0; i < 3; i++) {
		text_add(out, families[i].base, families[i].len);
		text_finish(&families[i]);
	}
}

static void put_service(struct text *out, const char *metric,
			const struct facts_service *s, uint32_t value)
{
	text_printf(out, "ringfs_%s{election=\"", metric);
	put_users_label(out, s->name);
	text_printf(out, "\"} %" PRIu32 "\n", value);
}

static void put_service_failures(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_services; i++) {
		const struct facts_service *s = &f->services[i];

		if (s->n_failures == 0)
			continue;
		if (n++ == 0)
			head(out, "election_failures", "gauge",
			     "Consecutive failures of the command of ringfs "
			     "lead.");
		put_service(out, "election_failures", s, s->n_failures);
	}
}

/* Any user can make elections, and each label costs Prometheus a time series. */
#define SERVICE_LABELS_MAX 100

static void put_service_leaders(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_services && n < SERVICE_LABELS_MAX; i++) {
		const struct facts_service *s = &f->services[i];

		if (!s->is_marked)
			continue;
		if (n++ == 0)
			head(out, "service_leaders", "gauge",
			     "Leaders of a service of ringfs lead; 0 if it "
			     "runs nowhere.");
		put_service(out, "service_leaders", s, s->n_leaders);
	}
}

void facts_metrics(const struct facts *f, struct text *out)
{
	put_status(f, out);
	put_list(f, out, facts_list_log);
	put_nodes(f, out);
	put_list(f, out, facts_list_counts);
	put_totals(f, out);
	put_warnings(f, out);
	put_top_level(f, out);
	put_queues(f, out);
	put_crons(f, out);
	put_durations(f, out, RING_PHASE_WAIT);
	put_durations(f, out, RING_PHASE_RUN);
	gauge(out, "keys_bytes", f->memory.used,
	      "Memory that keys take on each node.");
	gauge(out, "keys_pinned_bytes", f->memory.pinned,
	      "Memory of keys that cannot be evicted for new keys.");
	gauge(out, "keys_bytes_limit", f->memory.limit,
	      "Memory that keys may take on each node.");
	gauge(out, "elections", f->n_elections, "Elections of the cluster.");
	gauge(out, "elections_led", f->n_leads, "Elections this node leads.");
	put_service_failures(f, out);
	put_service_leaders(f, out);
	put_list(f, out, facts_list_events);
	put_list(f, out, facts_list_herald);
	if (!f->has_gossip)
		return;
	put_member_metrics(f, out);
	put_list(f, out, facts_list_gossip);
	put_refused_metrics(&f->gossip, out);
	put_keyring(&f->gossip, out);
}
