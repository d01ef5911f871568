/* SPDX-License-Identifier: MIT */
#include "fs/status/facts.h"

#include <stdlib.h>
#include <string.h>

#include "fs/status/word.h"
#include "fs/text/json.h"
#include "fs/text/quote.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

#define BIT(view) (1u << (view))

/* A new key becomes visible with its first token, and with the reason for which
 * it was made; it disappears when its life is over. Only the node that holds a
 * key sees TAKE and GIVE. A key also disappears from owned/ when the lease has
 * run out, so a GIVE is recognized by the key's state. */
void facts_count(struct facts_events *e, const struct ring_change *change)
{
	const struct ring_key *key = change->key;
	unsigned gone = change->before & ~change->after;
	unsigned come = change->after & ~change->before;

	e->changes++;
	if (key->queue != RING_TOP) /* queues have counts of their own */
		return;
	e->notes += change->note;
	e->finishes += (come & BIT(RING_VIEW_DONE)) != 0 ||
		       (change->removed && key->state != RING_DONE);
	if (change->removed)
		return;
	if (come & BIT(RING_VIEW_KEYS)) {
		e->claims += key->reason == RING_CLAIMED &&
			     key->token == ring_key_first_token(key);
		e->submits += key->reason == RING_SUBMITTED;
	}
	e->parks += (come & BIT(RING_VIEW_PARKED)) != 0;
	e->retries +=
		(gone & (BIT(RING_VIEW_PARKED) | BIT(RING_VIEW_DONE))) != 0 &&
		key->reason == RING_RETRIED;
	e->offers += (come & BIT(RING_VIEW_RECOVER)) != 0;
	e->takes += (gone & BIT(RING_VIEW_RECOVER)) != 0 &&
		    (come & BIT(RING_VIEW_OWNED)) != 0;
	e->gives += (gone & BIT(RING_VIEW_OWNED)) != 0 &&
		    key->state == RING_OFFERED &&
		    key->reason == RING_GIVEN_BACK;
}

static void gather_rows(struct facts *f, const struct ring *r)
{
	const struct ring_election *e = NULL;

	facts_gather_keys(f, r);
	f->n_shown_elections = 0;
	while (f->n_shown_elections < FACTS_ROWS &&
	       (e = ring_next_election(r, e)) != NULL)
		f->elections[f->n_shown_elections++] = e;
}

void facts_gather_nodes(struct facts *f, const struct ring *r)
{
	const struct ring_node *n = NULL;
	size_t cap = 0;

	f->nodes = NULL;
	f->n_nodes = f->n_standbys = 0;
	while ((n = ring_next_node(r, n)) != NULL) {
		f->nodes =
			xgrown(f->nodes, f->n_nodes, &cap, sizeof(f->nodes[0]));
		f->nodes[f->n_nodes++] = n;
		f->n_standbys += n->up && !n->is_client &&
				 ring_node_role(r, n->index) != RING_ROLE_VOTER;
	}
}

void facts_gather(struct facts *f, const struct ring *r, const struct herald *h,
		  unsigned needs)
{
	ring_status(r, &f->status);
	f->hash = needs & FACTS_HASH ? ring_hash(r) : 0;
	f->settings = *ring_settings(r);
	ring_memory(r, &f->memory);
	ring_replicas(r, &f->replicas);
	f->self = ring_self(r);
	f->top.queue = ring_queue_id(r, RING_TOP);
	for (int view = 0; view < RING_N_VIEWS; view++)
		f->counts[view] = ring_count(r, (enum ring_view)view);
	f->herald = (struct herald_stats){0};
	if (h)
		herald_stats(h, &f->herald);

	facts_gather_nodes(f, r);

	if (needs & FACTS_QUEUES)
		facts_gather_queues(f, r);
	if (needs & FACTS_LISTS)
		gather_rows(f, r);
	f->owners = NULL;
	if (!(needs & FACTS_OWNERS))
		return;
	f->owners = xcalloc(f->settings.vnodes, sizeof(f->owners[0]));
	for (uint32_t v = 0; v < f->settings.vnodes; v++)
		f->owners[v] = ring_node(r, ring_vnode_owner(r, v));
}

void facts_finish(struct facts *f)
{
	while (f->n_queues > 0)
		free(f->queues[--f->n_queues].shards.nodes);
	free(f->queues);
	free(f->crons);
	f->crons = NULL;
	free(f->services);
	f->services = NULL;
	f->n_services = f->n_vacant = 0;
	free(f->nodes);
	free(f->owners);
	free(f->peers);
	free(f->leads);
	free(f->handovers);
	cluster_stats_finish(&f->gossip);
	f->queues = NULL;
	f->nodes = NULL;
	f->owners = NULL;
	f->peers = NULL;
	f->leads = NULL;
	f->handovers = NULL;
}

/* ---- Helpers of the renderers ---- */

/* The word `isolated` means that the node does not show what it holds, because
 * it has no majority or the cluster refuses it. A node with a full or failed
 * disk is still part of the cluster and answers every read: its state is
 * `ready`, and `writable` and `reason` say what it refuses. */
const char *facts_state(const struct facts *f)
{
	if (f->status.is_leaving && f->status.health != RING_STOPPING)
		return "leaving";
	switch (f->status.health) {
	case RING_JOINING:
		return "joining";
	case RING_ISOLATED:
		return "isolated";
	case RING_DRAINING:
		return "draining";
	case RING_STOPPING:
		return "stopping";
	case RING_FAILED:
		if (!f->status.is_shown)
			return "isolated";
		break;
	case RING_READY:
	case RING_FULL:
		if (f->status.awaits_vote)
			return "joining";
		break;
	}
	return "ready";
}

bool facts_writable(const struct facts *f)
{
	return f->status.health == RING_READY;
}

const char *facts_peer_word(const struct peer *p)
{
	return word_of_member(member_state_name(p->state),
			      peers_reach_name(p->reach), p->is_draining,
			      p->stall != RING_STALL_NONE, p->is_retired);
}

void facts_put_replica_reason(const struct facts *f, struct text *out)
{
	facts_put_sentence(out, f->replicas.reason);
}

/* Find the members whose clocks are behind and ahead of all others, and return
 * the difference. */
static uint64_t find_skew(const struct facts *f, const struct peer **behind,
			  const struct peer **ahead)
{
	*behind = *ahead = NULL;
	/* Clocks are published relative to the time of the log, and each fork has
	 * its own. */
	if (f->replicas.is_split)
		return 0;
	for (const struct peer *p = f->peers;
	     p != NULL && p < f->peers + f->n_peers; p++) {
		if (!p->has_clock)
			continue;
		if (*behind == NULL || p->clock_ms < (*behind)->clock_ms)
			*behind = p;
		if (*ahead == NULL || p->clock_ms > (*ahead)->clock_ms)
			*ahead = p;
	}
	return *ahead != NULL
		       ? (uint64_t)((*ahead)->clock_ms - (*behind)->clock_ms)
		       : 0;
}

uint64_t facts_clock_skew_ms(const struct facts *f)
{
	const struct peer *behind, *ahead;

	return find_skew(f, &behind, &ahead);
}

static void put_clock_owner(const struct facts *f, const struct peer *p,
			    struct text *out)
{
	facts_put_name(out, p->shown);
	if (p->node != RING_NONE && p->node == f->status.leader)
		text_puts(out, " (the leader)");
}

void facts_put_clock_reason(const struct facts *f, struct text *out)
{
	const struct peer *behind, *ahead;
	uint64_t skew_ms = find_skew(f, &behind, &ahead);
	char time[DURATION_TEXT_SIZE];

	if (skew_ms < FACTS_SKEW_MS)
		return;
	text_puts(out, "clocks differ: ");
	put_clock_owner(f, ahead, out);
	text_printf(out, " is %s ahead of ",
		    duration_round((double)skew_ms / 1000, time));
	put_clock_owner(f, behind, out);
}

static void put_disks(const struct facts *f, enum ring_disk disk,
		      const char *begin, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_peers; i++) {
		if (f->peers[i].disk != disk || n++ >= FACTS_ROWS)
			continue;
		text_puts(out, n == 1 ? begin : ", ");
		facts_put_name(out, f->peers[i].shown);
	}
	if (n > FACTS_ROWS)
		text_printf(out, " and %zu more", n - FACTS_ROWS);
}

void facts_put_full_disk_reason(const struct facts *f, struct text *out)
{
	put_disks(f, RING_DISK_FULL, "the disk is full on ", out);
}

void facts_put_low_disk_reason(const struct facts *f, struct text *out)
{
	put_disks(f, RING_DISK_LOW,
		  "less than 64 MiB are free, so no output is kept, on ", out);
}

/* Done keys stop piling up when the oldest one expires. */
void facts_foresee(struct facts *f, const struct trend *t, uint64_t now_ms,
		   uint64_t log_ms)
{
	const struct ring_memory *m = &f->memory;
	uint64_t ms = m->largest != NULL
			      ? trend_reaches_ms(t, m->shared, now_ms)
			      : UINT64_MAX;

	f->fills_s = 0;
	if (ms != UINT64_MAX &&
	    (m->is_backlog || m->expiry_ms == 0 || m->expiry_ms > log_ms + ms))
		f->fills_s = ms / 1000 + 1;
}

void facts_put_foreign_reason(const struct facts *f, struct text *out)
{
	if (f->gossip.foreign[0] != '\0')
		text_printf(
			out,
			"a member of another cluster, at %s, treats this node "
			"as a member of that cluster: there may be two rings "
			"instead of one (if this node was bootstrapped by "
			"mistake: stop it, copy that member's key file, and "
			"run 'ringfs repair --join %s --state DIR --force', "
			"which sets this node's keys aside)",
			f->gossip.foreign, f->gossip.foreign);
}

void facts_put_bootstrap_reason(const struct facts *f, struct text *out)
{
	if (f->gossip.is_list_silent)
		text_puts(
			out,
			"the option new is set, but no live member answers at "
			"any address in join, so rebuilding the listed "
			"machines "
			"could create a second cluster; start a listed member, "
			"update join, or remove new");
}

void facts_put_events_reason(const struct facts *f, struct text *out)
{
	if (f->is_displaced)
		text_puts(out, "this node sends no inotify events, because its "
			       "mount point was unmounted or covered; uncover "
			       "it, or restart the daemon");
	else if (f->herald.is_failing)
		text_puts(out, "this node sends no inotify events, because its "
			       "herald cannot be started; see status/log");
	else if (f->herald.is_blocked)
		text_puts(out,
			  "inotify events are delayed until the herald can "
			  "write to the mount again; check whether a part "
			  "of it was moved, covered or made read-only");
}

static void put_quota(const struct ring_memory *m, struct text *out)
{
	if (m->is_quota_shared)
		text_puts(out, "the unprivileged users have reached their "
			       "shared memory quota");
	else
		text_printf(out, "user %u has reached the memory quota",
			    (unsigned)m->refused_uid);
}

void facts_put_memory_reason(const struct facts *f, struct text *out)
{
	const struct ring_memory *m = &f->memory;
	const struct ring_queue *q = m->largest;
	bool is_full = m->is_full && !m->is_only_quota;
	char time[DURATION_TEXT_SIZE];

	if (m->is_only_quota)
		put_quota(m, out);
	if (q == NULL || (!is_full && f->fills_s == 0))
		return;
	text_puts(out, m->is_only_quota ? "; " : "");
	if (is_full)
		text_puts(out, "the memory is full");
	else
		text_printf(out, "at this rate the memory is full in %s",
			    duration_round((double)f->fills_s, time));
	text_puts(out, q->id == RING_TOP ? ": the top level" : ": the queue ");
	facts_put_argument(out, q->name);
	text_puts(out, " has most of it");
}

/* Whoever waits for a batch is told by `map`; else it was interrupted. */
static bool has_only_batch(const struct ring_queue *q)
{
	return q->is_batch || (q->is_undelivered && !q->is_mixed);
}

bool facts_lacks_workers(const struct facts_queue *q)
{
	return !has_only_batch(q->queue) &&
	       q->unstaffed_s >
		       ring_patience_s(q->queue->policy[RING_POLICY_PATIENCE]);
}

static void put_name_in(struct text *out, const char *name, const char *queue)
{
	if (strcmp(name, CRON_HIDDEN_NAME) == 0)
		text_puts(out, name);
	else
		facts_put_argument(out, name);
	if (queue[0] != '\0') {
		text_puts(out, " in ");
		facts_put_argument(out, queue);
	}
}

static void put_cron_trouble(const struct cron_facts *c, struct text *out)
{
	char time[DURATION_TEXT_SIZE];

	text_puts(out, "cron job ");
	put_name_in(out, c->name, c->queue);
	if (c->n_skipped >= CRON_SKIPPED_WARN)
		text_printf(out, " has run for %s, and %llu runs were skipped",
			    duration_round((double)c->running_s, time),
			    (unsigned long long)c->n_skipped);
	else
		text_printf(out, " has missed %llu run%s",
			    (unsigned long long)c->n_missed,
			    c->n_missed == 1 ? "" : "s");
}

/* Both commands work on any node, and neither counts as a success. */
static void put_once_remedy(const char *option, size_t n, size_t n_slots,
			    struct text *out)
{
	text_puts(out, "run it again, or give it up with ");
	if (n_slots < n)
		text_printf(out, "'ringfs finish%s --force KEY'%s", option,
			    n_slots > 0 ? ", or a cron job with " : "");
	if (n_slots > 0)
		text_printf(out, "'ringfs history%s --retire NAME'", option);
}

/* Describe the recent failures, or the others. Returns whether there are any. */
static bool put_failures(const struct facts *f, bool is_recent,
			 const char *separator, struct text *out)
{
	const char *option = "";
	size_t n = 0, n_slots = 0;

	for (size_t i = 0; i < f->n_failures; i++) {
		if (f->failures[i].is_recent != is_recent)
			continue;
		if (f->failures[i].queue[0] != '\0')
			option = " -Q QUEUE";
		n_slots += f->failures[i].is_slot;
		if (n++ == 0)
			text_printf(out, "%sonce has failed for ", separator);
		else
			text_puts(out, ", ");
		put_name_in(out, f->failures[i].name, f->failures[i].queue);
	}
	if (n == 0)
		return false;
	text_printf(out, " ('ringfs show%s KEY' says why; ", option);
	if (is_recent)
		text_puts(out, "a waiting caller may still retry it");
	else
		put_once_remedy(option, n, n_slots, out);
	text_puts(out, ")");
	return true;
}

void facts_put_once_reason(const struct facts *f, struct text *out)
{
	bool has_old = put_failures(f, false, "", out);

	put_failures(f, true, has_old ? "; " : "", out);
}

void facts_put_cron_reason(const struct facts *f, struct text *out)
{
	bool has_missed = false, has_queue = false;
	size_t n = 0;

	for (size_t i = 0; i < f->n_crons; i++) {
		const struct cron_facts *c = &f->crons[i];
		bool hangs = c->n_skipped >= CRON_SKIPPED_WARN;

		if ((!hangs && c->n_missed == 0) || n++ >= FACTS_ROWS)
			continue;
		text_puts(out, n == 1 ? "" : "; ");
		put_cron_trouble(c, out);
		has_missed |= !hangs;
		has_queue |= !hangs && c->queue[0] != '\0';
	}
	if (n > FACTS_ROWS)
		text_printf(out, "; and %zu more", n - FACTS_ROWS);
	if (has_missed)
		text_printf(out,
			    " (if that is intended: ringfs history%s --retire "
			    "NAME)",
			    has_queue ? " -Q QUEUE" : "");
}

const struct facts_queue *facts_next_row(const struct facts *f,
					 const struct facts_queue *row)
{
	if (row == &f->batches)
		return NULL;
	for (size_t i = row != NULL ? (size_t)(row - f->queues) + 1 : 0;
	     i < f->n_queues; i++)
		if (!f->queues[i].is_folded)
			return &f->queues[i];
	return f->n_batches > 0 ? &f->batches : NULL;
}

const char *facts_queue_name(const struct facts *f, uint32_t id)
{
	for (size_t i = 0; i < f->n_queues; i++)
		if (f->queues[i].queue->id == id)
			return f->queues[i].queue->name;
	return "";
}

uint32_t facts_needed(const struct facts *f)
{
	return f->status.n_voters / 2 + 1;
}

void facts_put_level_reason(const struct facts *f, struct text *out)
{
	size_t n = 0;

	if (f->status.level >= RING_LEVEL)
		return;
	text_printf(out, "the cluster has feature level %u of %d",
		    f->status.level, RING_LEVEL);
	for (size_t i = 0; i < f->n_peers; i++) {
		const struct peer *p = &f->peers[i];

		if (p->level == 0 || p->level >= RING_LEVEL ||
		    n++ >= FACTS_ROWS)
			continue;
		text_puts(out, n == 1 ? "; upgrade ringfs on " : ", ");
		facts_put_name(out, p->shown);
		if (p->state >= MEMBER_DEAD)
			text_puts(out, " (or forget it)");
	}
	if (n > FACTS_ROWS)
		text_printf(out, " and %zu more", n - FACTS_ROWS);
	if (n == 0)
		text_puts(out, "; it rises when the leader has heard from all "
			       "members");
}

const struct ring_node *facts_node(const struct facts *f, uint32_t index)
{
	for (uint32_t i = 0; i < f->n_nodes; i++)
		if (f->nodes[i]->index == index)
			return f->nodes[i];
	return NULL;
}

const char *facts_node_name(const struct facts *f, uint32_t index)
{
	const struct ring_node *n = facts_node(f, index);

	return n != NULL ? n->name : "";
}

void facts_put_id(struct text *out, const struct gossip_id *id)
{
	char hex[GOSSIP_ID_SIZE];

	gossip_id_text(id, hex);
	text_puts(out, hex);
}

bool facts_is_clean(const char *name)
{
	const unsigned char *s = (const unsigned char *)name;

	if (!json_is_utf8(name, strlen(name)))
		return false;
	for (; *s; s++) {
		if (*s < 0x20 || *s == 0x7f)
			return false;
		if (s[0] == 0xc2 && s[1] < 0xa0) /* U+0080 to U+009F */
			return false;
		if (s[0] == 0xef && s[1] == 0xbf && s[2] >= 0xbe)
			return false; /* U+FFFE, U+FFFF: not allowed in XML */
	}
	return true;
}

/* Bytes below lowest are encoded. */
static void put_encoded(struct text *out, const char *s, unsigned char lowest)
{
	if (facts_is_clean(s)) {
		text_puts(out, s);
		return;
	}
	for (; *s; s++) {
		unsigned char c = (unsigned char)*s;
		if (c >= lowest && c < 0x7f && c != '%')
			text_add(out, s, 1);
		else
			text_printf(out, "%%%02X", c);
	}
}

void facts_put_name(struct text *out, const char *s)
{
	put_encoded(out, s, '!');
}

void facts_put_sentence(struct text *out, const char *s)
{
	put_encoded(out, s, ' ');
}

char *facts_without_tabs(const char *s)
{
	char *copy = xstrdup(s);

	for (char *c = copy; *c != '\0'; c++)
		if (*c == '\t')
			*c = ' ';
	return copy;
}

/* `status --check` cannot print a bar, which begins the numbers for Nagios. */
static bool needs_escapes(const char *name)
{
	return !facts_is_clean(name) || strpbrk(name, "|'") != NULL;
}

void facts_put_quoted(struct text *out, const char *s)
{
	if (needs_escapes(s))
		quote_escaped_for_shell(out, s);
	else
		text_printf(out, "'%s'", s);
}

void facts_put_argument(struct text *out, const char *s)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyz0123456789"
				    "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_.+/@:";

	if (s[strspn(s, plain)] == '\0')
		text_puts(out, s);
	else if (facts_is_clean(s) && strchr(s, '\'') != NULL &&
		 strchr(s, '|') == NULL)
		quote_for_shell(out, s); /* dash lacks $'...' */
	else
		facts_put_quoted(out, s);
}

bool facts_setting_word(const struct facts *f, size_t i,
			char word[RING_SETTING_SIZE])
{
	ring_setting_text(i, ring_setting_get(&f->settings, i), word);
	return word[0] < '0' || word[0] > '9';
}
