/* SPDX-License-Identifier: MIT */
/* A model of the nodes of a batch, and of their workers. */
#include <assert.h>
#include <stdio.h>

#include "tests/sim/batch/world.h"

#define N_SLOTS 2

static unsigned count_bits(unsigned set)
{
	return (unsigned)__builtin_popcount(set);
}

bool host_reaches(const struct host *from, const struct host *to)
{
	return from->has_daemon && to->has_daemon &&
	       from->cluster == to->cluster &&
	       (from == to ||
		(host_is_reachable(from) && host_is_reachable(to)));
}

bool host_has_quorum(const struct host *h)
{
	unsigned reached = 0;

	if (!h->has_daemon || h->cluster == NULL)
		return false;
	for (size_t i = 0; i < bw.n_hosts; i++)
		if (host_reaches(h, &bw.hosts[i]))
			reached |= bw.hosts[i].bit;
	return 2 * count_bits(reached & h->cluster->voters) >
	       count_bits(h->cluster->voters);
}

bool host_is_ready(const struct host *h)
{
	return host_has_quorum(h) ||
	       (h->has_daemon && bw.now_ms < h->quorum_ms + bw.ready_ms);
}

void host_report(const struct host *h, struct report *r)
{
	struct node_facts *node = &r->own;

	snprintf(r->id, sizeof(r->id), "%s", h->name);
	if (h->cluster == NULL)
		return;
	memcpy(node->ring, h->cluster->id, ID_SIZE);
	memcpy(node->name, h->name, sizeof(h->name));
	node->has_state = true;
	r->state = h->has_workers ? STATE_RUNNING : STATE_PAUSED;
	for (size_t i = 0; i < N_ITEMS; i++)
		node->n_unfinished += key_is_unfinished(&h->cluster->keys[i]);
	node->is_ready = host_is_ready(h);
	r->is_closed = node->is_ready && h->cluster->is_closed;
	node->is_client = h->is_client;
	node->n_members = count_bits(h->cluster->members);
	for (size_t i = 0; i < bw.n_hosts; i++)
		if (h->voters & bw.hosts[i].bit)
			memcpy(node->voters[node->n_voters++], bw.hosts[i].name,
			       sizeof(h->name));
}

static void stop_commands(struct model_cluster *c, const struct host *h,
			  bool is_excused)
{
	for (size_t i = 0; c != NULL && i < N_ITEMS; i++) {
		if (c->keys[i].state != KEY_RUNNING || c->keys[i].host != h)
			continue;
		c->keys[i].state = KEY_WAITING;
		bw.items[i].is_excused |= is_excused;
	}
}

void host_stop_workers(struct host *h, bool is_excused)
{
	h->has_workers = false;
	stop_commands(h->cluster, h, is_excused);
}

static struct model_cluster *bootstrap(const struct host *h)
{
	if (bw.n_clusters == N_CLUSTERS_MAX)
		bw_fail("too many clusters were bootstrapped");
	struct model_cluster *c = &bw.clusters[bw.n_clusters++];

	snprintf(c->id, sizeof(c->id), "ring%zu", bw.n_clusters);
	c->voters = h->bit;
	c->began_ms = bw.now_ms;
	c->caller = batch_totals.n_callers;
	return c;
}

static void check_replacement(const struct host *h,
			      const struct model_cluster *by)
{
	if (by > h->cluster && by->caller == batch_totals.n_callers &&
	    bw.now_ms < by->began_ms + TOLERANCE_MS && h->has_workers &&
	    host_has_quorum(h))
		bw_fail("the working cluster on %s is replaced by a new one",
			h->name);
}

/* The caller has chosen c, which may be new, or left from an aborted start. */
static void note_blind_start(const struct model_cluster *c)
{
	if (bw.has_blind_start || c->keys[0].state != KEY_ABSENT)
		return;
	for (size_t i = 0; i < bw.n_clusters; i++)
		bw.has_blind_start |=
			bw.clusters[i].keys[0].state != KEY_ABSENT &&
			!sim_caller_knows(&bw.clusters[i]);
	batch_totals.n_blind += bw.has_blind_start;
}

bool host_start(struct host *h, const struct start *s, const struct host *via)
{
	if (h->cluster != NULL && strcmp(s->replaces, h->cluster->id) == 0) {
		if (via != NULL && via->cluster != NULL)
			check_replacement(h, via->cluster);
		host_stop_workers(h, false);
		h->cluster = NULL;
		h->has_daemon = false;
	}
	if (h->cluster == NULL) {
		if (via != NULL &&
		    !(host_is_reachable(via) && host_has_quorum(via)))
			return false;
		h->cluster = via != NULL ? via->cluster : bootstrap(h);
		assert(h->cluster != NULL);
		h->cluster->members |= h->bit;
		h->voters = h->cluster->voters;
		h->quorum_ms = bw.now_ms;
	}
	note_blind_start(h->cluster);
	h->has_daemon = true;
	h->is_client = s->is_client;
	bw_trace("%s is a %s of %s", h->name,
		 h->is_client ? "client" : "server", h->cluster->id);
	return true;
}

void host_lose_power(struct host *h, uint64_t until_ms)
{
	h->off_ms = until_ms;
	h->has_daemon = false;
	/* Its finished work survives, unless it stays away. */
	host_stop_workers(h, true);
}

void result_of(uint32_t item, unsigned run, char out[RESULT_SIZE])
{
	snprintf(out, RESULT_SIZE, "item %u, run %u.", item, run);
}

static void start_command(struct host *h, size_t i)
{
	struct model_item *item = &bw.items[i];

	bw_trace("%s runs item %zu", h->name, i);
	if (h->cluster->paused_by == batch_totals.n_callers &&
	    !bw.has_blind_start)
		bw_fail("%s starts item %zu after the batch was stopped",
			h->name, i);
	item->is_excused |= bw.has_blind_start;
	if (item->is_printed && !bw.has_blind_start)
		bw_fail("item %zu runs again after it was printed", i);
	if (item->n_runs > 0 && !item->is_excused &&
	    item->host->lost_ms < item->began_ms)
		bw_fail("item %zu runs again, but %s was not lost", i,
			item->host->name);
	batch_totals.n_repeats += item->n_runs > 0;
	item->host = h;
	item->began_ms = bw.now_ms;
	item->is_excused = false;
	h->cluster->keys[i] = (struct model_key){
		KEY_RUNNING, h, ++item->n_runs,
		bw.now_ms + bw_below(bw_below(3) == 0 ? 60000 : 4000),
		h->cluster->keys[i].submitter};
}

static void work(struct host *h)
{
	struct model_key *keys = h->cluster->keys;
	size_t n_running = 0;

	for (size_t i = 0; i < N_ITEMS; i++) {
		if (keys[i].state != KEY_RUNNING || keys[i].host != h)
			continue;
		if (bw.now_ms >= keys[i].end_ms)
			keys[i].state = KEY_ENDED;
		else
			n_running++;
	}
	for (size_t i = 0; i < N_ITEMS && n_running < N_SLOTS; i++) {
		if (keys[i].state == KEY_WAITING) {
			start_command(h, i);
			n_running++;
		}
	}
}

static void take_part(struct host *h)
{
	struct model_cluster *c = h->cluster;

	h->quorum_ms = bw.now_ms;
	c->evicted &= ~h->bit;
	if (!h->is_client && bw_below(3) == 0)
		c->voters |= h->bit;
	h->voters = c->voters;
	if (h->has_workers && c->is_closed)
		host_stop_workers(h, true);
	if (h->has_workers)
		work(h);
}

void hosts_tick(void)
{
	for (struct host *h = bw.hosts; h < bw.hosts + bw.n_hosts; h++) {
		if (host_has_quorum(h)) {
			take_part(h);
		} else if (h->cluster != NULL &&
			   bw.now_ms >= h->quorum_ms + TOLERANCE_MS) {
			h->lost_ms = bw.now_ms;
			h->cluster->evicted |= h->bit;
			stop_commands(h->cluster, h, false);
		}
	}
}
