/* SPDX-License-Identifier: MIT */
/* status/json: everything from status/ and peers/ in one document.
 *
 * JSON is Unicode, but a name is bytes. So each name has a companion
 * NAME_encoded, which is true if the string is percent-encoded. Words are the
 * same as in the flat-keyed files. The hash is a string, because readers
 * convert large numbers to doubles. */
#include "fs/status/facts.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/election/elect.h"
#include "fs/text/json.h"
#include "gossip/base/util.h"

/* ---- The writer ---- */

/* The document is written from start to end, without a tree in memory: with a
 * thousand nodes, that would keep the event loop busy for too long. */
struct json {
	struct text *out;
	size_t depth;  /* objects and arrays that have begun */
	bool is_empty; /* the innermost of them has no value yet */
};

static void new_line(struct json *j)
{
	static const char spaces[] = "              ";

	assert(2 * j->depth < sizeof(spaces));
	text_add(j->out, "\n", 1);
	text_add(j->out, spaces, 2 * j->depth);
}

/* Write everything in front of a value. key is NULL in an array. */
static void next(struct json *j, const char *key)
{
	if (!j->is_empty)
		text_add(j->out, ",", 1);
	j->is_empty = false;
	new_line(j);
	if (key == NULL)
		return;
	json_add_string(j->out, key, strlen(key));
	text_add(j->out, ": ", 2);
}

/* Begin the object or array key, or an element of an array if key is NULL. */
static void begin(struct json *j, const char *key, const char *bracket)
{
	next(j, key);
	text_puts(j->out, bracket);
	j->depth++;
	j->is_empty = true;
}

static void end(struct json *j, const char *bracket)
{
	j->depth--;
	if (!j->is_empty)
		new_line(j);
	text_puts(j->out, bracket);
	j->is_empty = false;
}

static void set_word(struct json *j, const char *key, const char *value)
{
	next(j, key);
	json_add_string(j->out, value, strlen(value));
}

static void set_count(struct json *j, const char *key, uint64_t value)
{
	char digits[21];

	next(j, key);
	snprintf(digits, sizeof(digits), "%" PRIu64, value);
	text_puts(j->out, digits);
}

static void set_bool(struct json *j, const char *key, bool value)
{
	next(j, key);
	text_puts(j->out, value ? "true" : "false");
}

static void set_null(struct json *j, const char *key)
{
	next(j, key);
	text_puts(j->out, "null");
}

/* ---- Values of several kinds ---- */

static void set_numbers(struct json *j, const struct facts_number *numbers)
{
	for (size_t i = 0; numbers[i].word != NULL; i++)
		set_count(j, numbers[i].word, numbers[i].value);
}

static void set_list(struct json *j, const struct facts *f, facts_list *list)
{
	struct facts_number numbers[FACTS_MAX_NUMBERS];

	list(f, numbers);
	set_numbers(j, numbers);
}

/* Set a string, as put() shows it. */
static void set_as(struct json *j, const char *key, const char *value,
		   void (*put)(struct text *out, const char *s))
{
	struct text shown = {0};

	put(&shown, value);
	next(j, key);
	json_add_string(j->out, shown.base, shown.len);
	text_finish(&shown);
}

static void set_shown(struct json *j, const char *key, const char *value)
{
	set_as(j, key, value, facts_put_name);
}

/* Set a name that a program may want to open, and the flag that says whether it
 * is encoded. */
static void set_node_name(struct json *j, const char *key, const char *name)
{
	char *flag = xasprintf("%s_encoded", key);

	set_shown(j, key, name);
	set_bool(j, flag, !facts_is_clean(name));
	free(flag);
}

/* Set 64 bits as a string. */
static void set_hex(struct json *j, const char *key, uint64_t value)
{
	char hex[17];

	snprintf(hex, sizeof(hex), "%016" PRIx64, value);
	set_word(j, key, hex);
}

static void set_id(struct json *j, const char *key, const struct gossip_id *id)
{
	char hex[GOSSIP_ID_SIZE];

	gossip_id_text(id, hex);
	set_word(j, key, hex);
}

/* Set a time in seconds. */
static void set_time(struct json *j, const char *key, uint64_t us)
{
	char seconds[32];

	next(j, key);
	snprintf(seconds, sizeof(seconds), "%" PRIu64 ".%06" PRIu64,
		 us / 1000000, us % 1000000);
	text_puts(j->out, seconds);
}

static void set_known(struct json *j, const char *key, uint64_t value)
{
	if (value != PEER_UNKNOWN)
		set_count(j, key, value);
}

static void set_said(struct json *j, const char *key, const char *value)
{
	if (value[0] != '\0')
		set_shown(j, key, value);
}

/* ---- Parts of the document ---- */

static void set_lacked_keys(struct json *j, const struct peer *p)
{
	if (p->n_lacked == 0)
		return;
	begin(j, "keyring_lacks", "[");
	for (size_t i = 0; i < p->n_lacked; i++)
		set_hex(j, NULL, p->lacked[i]);
	end(j, "]");
}

static void set_tags(struct json *j, const struct peer *p)
{
	begin(j, "tags", "{");
	for (uint32_t i = 0; i < p->n_tags; i++) {
		const struct peer_tag *tag = &p->tags[i];
		char *name = xasprintf("%.*s", (int)tag->name_len, tag->text);

		next(j, name);
		json_add_string(j->out, tag->text + tag->name_len + 1,
				tag->len - tag->name_len - 1);
		free(name);
	}
	end(j, "}");
}

/* The member "placed" is true if the node is part of this node's ring. */
static void add_node(struct json *j, const struct peer *p)
{
	begin(j, NULL, "{");
	set_node_name(j, "name", p->shown);
	set_id(j, "id", &p->id);
	set_bool(j, "self", p->is_self);
	set_bool(j, "placed", p->node != RING_NONE);
	set_said(j, "address", p->address);
	set_word(j, "state", member_state_name(p->state));
	if (p->incarnation != 0)
		set_count(j, "incarnation", p->incarnation);
	set_count(j, "boot", p->boot);
	set_time(j, "since", p->since_us);
	set_said(j, "reach", peers_reach_name(p->reach));
	set_known(j, "weight", p->weight);
	if (p->node != RING_NONE) {
		set_bool(j, "draining", p->is_draining);
		set_bool(j, "evicted", p->is_evicted);
	}
	if (p->is_retired)
		set_bool(j, "retired", true);
	if (p->is_keyring_exempt)
		set_bool(j, "keyring_exempt", true);
	if (p->disk == RING_DISK_LOW || p->disk == RING_DISK_FULL)
		set_word(j, "disk", p->disk == RING_DISK_LOW ? "low" : "full");
	set_said(j, "stalled", peers_stall_name(p->stall));
	if (p->is_flapping)
		set_bool(j, "flapping", true);
	set_known(j, "vnodes", p->n_vnodes);
	set_known(j, "keys", p->n_keys);
	if (p->node != RING_NONE)
		set_count(j, "running", p->n_running);
	if (p->has_clock) {
		next(j, "clock_ahead_ms");
		text_printf(j->out, "%" PRId64, p->clock_ms);
	}
	if (p->rtt_us != 0)
		set_count(j, "rtt_us", p->rtt_us);
	set_said(j, "version", p->version);
	if (p->level != 0)
		set_count(j, "level", p->level);
	set_said(j, "role", p->role);
	set_said(j, "zone", p->zone);
	set_said(j, "suspected_by", p->accuser);
	if (p->seals_with != 0)
		set_hex(j, "seals_with", p->seals_with);
	set_lacked_keys(j, p);
	set_tags(j, p);
	end(j, "}");
}

static void set_keyring(struct json *j, const struct cluster_stats *s)
{
	begin(j, "keyring", "[");
	for (size_t i = 0; i < s->n_keys; i++) {
		begin(j, NULL, "{");
		set_hex(j, "id", s->keys[i].id);
		set_bool(j, "used", s->keys[i].is_used);
		set_count(j, "lack", s->keys[i].n_lack);
		if (s->keys[i].is_sent_from_here)
			set_bool(j, "sent_from_here", true);
		end(j, "}");
	}
	end(j, "]");
}

static void set_gossip(struct json *j, const struct facts *f)
{
	const struct cluster_stats *s = &f->gossip;

	begin(j, "gossip", "{");
	set_word(j, "seal", s->seal);
	set_list(j, f, facts_list_members);
	set_bool(j, "isolated", s->is_isolated);
	set_list(j, f, facts_list_gossip);
	begin(j, "refused", "{");
	for (size_t i = 0; s->refused[i].reason != NULL; i++)
		set_count(j, s->refused[i].reason, s->refused[i].n);
	end(j, "}");
	end(j, "}");
}

static void set_quorum(struct json *j, const struct facts *f)
{
	begin(j, "quorum", "{");
	set_count(j, "voters", f->status.n_voters);
	set_count(j, "standbys", f->n_standbys);
	set_count(j, "needed", facts_needed(f));
	set_count(j, "tolerates", f->status.n_tolerated);
	if (f->expect != 0)
		set_count(j, "expect", f->expect);
	end(j, "}");
}

static void set_limits(struct json *j, const struct facts *f)
{
	begin(j, "limits", "{");
	set_list(j, f, facts_list_limits);
	for (size_t i = 0; i < RING_N_SETTINGS; i++) {
		const char *name = ring_setting_names[i].fact;
		char word[RING_SETTING_SIZE];

		if (facts_setting_word(f, i, word))
			set_word(j, name, word);
		else
			set_count(j, name, ring_setting_get(&f->settings, i));
	}
	end(j, "}");
}

static void set_herald(struct json *j, const struct facts *f)
{
	begin(j, "herald", "{");
	if (f->herald.pid != 0)
		set_count(j, "pid", (uint64_t)f->herald.pid);
	else
		set_null(j, "pid"); /* it is being replaced */
	set_list(j, f, facts_list_herald);
	end(j, "}");
}

/* Set the elections that this node leads. */
static void set_leads(struct json *j, const struct facts *f)
{
	begin(j, "leads", "[");
	for (size_t i = 0; i < f->n_leads; i++) {
		begin(j, NULL, "{");
		set_node_name(j, "name", f->leads[i]);
		end(j, "}");
	}
	end(j, "]");
}

static void set_vacant_services(struct json *j, const struct facts *f)
{
	if (f->n_vacant == 0)
		return;
	begin(j, "vacant_services", "{");
	set_count(j, "count", f->n_vacant);
	begin(j, "first", "[");
	for (size_t i = 0; i < f->n_vacant && i < FACTS_ROWS; i++) {
		begin(j, NULL, "{");
		set_node_name(j, "name", f->services[i].name);
		end(j, "}");
	}
	end(j, "]");
	end(j, "}");
}

static void set_handovers(struct json *j, const struct facts *f)
{
	static const char *const states[] = {[ELECT_MOVING] = "moving",
					     [ELECT_NO_STANDBY] = "no-standby",
					     [ELECT_LOCKED] = "locked"};

	if (f->n_handovers == 0)
		return;
	begin(j, "handovers", "[");
	for (size_t i = 0; i < f->n_handovers; i++) {
		begin(j, NULL, "{");
		set_node_name(j, "name", f->handovers[i].name);
		set_word(j, "state", states[f->handovers[i].fate]);
		end(j, "}");
	}
	end(j, "]");
}

/* Set the members about this node and its process. */
static void set_self(struct json *j, const struct facts *f)
{
	if (facts_node(f, f->self) != NULL)
		set_node_name(j, "name", facts_node_name(f, f->self));
	set_word(j, "version", f->version);
	set_count(j, "pid", (uint64_t)f->pid);
	set_node_name(j, "mountpoint", f->mountpoint);
	if (f->address)
		set_shown(j, "address", f->address);
	if (f->last_repair_s != 0)
		set_count(j, "last_repair", f->last_repair_s);
}

/* Get what the reason is about. Programs read this, not the sentence. */
static const char *reason_code(const struct facts *f)
{
	static const char *const codes[] = {
		[RING_JOINING] = "joining",   [RING_DRAINING] = "draining",
		[RING_STOPPING] = "stopping", [RING_ISOLATED] = "isolated",
		[RING_FAILED] = "failed",     [RING_FULL] = "disk-full",
	};

	if (f->status.health != RING_READY)
		return codes[f->status.health];
	if (f->status.is_low)
		return "store-full";
	if (f->memory.is_full)
		return "memory";
	return "serves";
}

/* Set a sentence, unless it is empty. Takes it. */
static void set_sentence(struct json *j, const char *key, struct text *sentence)
{
	if (sentence->len > 0) {
		next(j, key);
		json_add_string(j->out, sentence->base, sentence->len);
	}
	text_finish(sentence);
}

static void add_condition(struct json *j, const struct health_row *row,
			  const char *details)
{
	begin(j, NULL, "{");
	set_word(j, "name", row->name);
	set_word(j, "severity", health_severity_name(row->severity));
	set_word(j, "scope", health_scope_name(row->scope));
	set_word(j, "message", row->message);
	set_word(j, "details", details);
	end(j, "}");
}

static void set_health(struct json *j, const struct facts *f)
{
	struct health h;

	facts_health(f, &h);
	set_word(j, "word", health_word(&h));
	begin(j, "conditions", "[");
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (h.details[i] != NULL)
			add_condition(j, &health_rows[i], h.details[i]);
	end(j, "]");
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		struct text reason = {0};

		if (health_rows[i].test != NULL) /* each field only once */
			continue;
		health_put_field(&h, health_rows[i].field, &reason);
		set_sentence(j, health_rows[i].field, &reason);
	}
	health_finish(&h);
}

/* Set the members that correspond to the one-line files. */
static void set_status(struct json *j, const struct facts *f)
{
	const struct ring_status *s = &f->status;
	struct text level_reason = {0};

	set_health(j, f);
	set_word(j, "state", facts_state(f));
	set_bool(j, "writable", facts_writable(f));
	set_bool(j, "shows_keys", s->is_shown);
	set_bool(j, "disk_low", s->is_low);
	set_as(j, "reason", s->reason, facts_put_sentence);
	set_word(j, "reason_code", reason_code(f));
	if (facts_node(f, s->leader) != NULL)
		set_node_name(j, "leader", facts_node_name(f, s->leader));
	else
		set_null(j, "leader");
	set_count(j, "term", s->term);
	set_count(j, "index", s->index);
	set_hex(j, "hash", f->hash);
	set_count(j, "epoch", s->epoch);
	if (s->n_once_failed > 0)
		set_count(j, "once_failed", s->n_once_failed);
	set_count(j, "level", s->level);
	facts_put_level_reason(f, &level_reason);
	set_sentence(j, "level_reason", &level_reason);
	set_count(j, "clock_skew_ms", facts_clock_skew_ms(f));
	set_quorum(j, f);
}

static void set_object(struct json *j, const char *key, const struct facts *f,
		       facts_list *list)
{
	begin(j, key, "{");
	set_list(j, f, list);
	end(j, "}");
}

/* ---- Queues and keys ---- */

static void set_bars(struct json *j, const struct facts *f,
		     const struct facts_bars *bars)
{
	if (bars->n == 0)
		return;
	begin(j, "barred", "[");
	for (size_t i = 0; i < bars->n && i < FACTS_BARS; i++) {
		begin(j, NULL, "{");
		set_node_name(j, "name", facts_node_name(f, bars->at[i].node));
		set_as(j, "error", bars->at[i].error, facts_put_sentence);
		end(j, "}");
	}
	end(j, "]");
}

static void set_states(struct json *j, const struct facts_counts *counts)
{
	struct facts_number numbers[FACTS_MAX_NUMBERS];

	facts_list_states(counts, numbers);
	set_numbers(j, numbers);
}

static void set_policy_value(struct json *j, enum ring_policy p, uint64_t value)
{
	char text[RING_POLICY_SIZE];

	ring_policy_text(p, value, text);
	set_word(j, ring_policy_names[p], text);
}

static void set_policy(struct json *j, const struct ring_queue *q)
{
	begin(j, "policy", "{");
	for (enum ring_policy p = 0; p < RING_N_POLICIES; p++)
		if (ring_policy_is_in_queue(p))
			set_policy_value(j, p, q->policy[p]);
	end(j, "}");
}

/* `ring --plan` divides the shards anew from these members. */
static void add_shard_node(struct json *j, const struct facts *f,
			   const struct ring_shards *s,
			   const struct ring_shard_node *n)
{
	const char *reason = ring_shard_reason(s, n);

	begin(j, NULL, "{");
	set_node_name(j, "name", facts_node_name(f, n->node));
	set_count(j, "held", n->n_held);
	set_count(j, "moving", n->n_releasing);
	set_count(j, "share", n->share);
	set_count(j, "capacity", n->capacity);
	set_count(j, "weight", n->weight);
	set_bool(j, "draining", n->is_draining);
	set_bool(j, "newest", n->is_newest);
	if (reason != NULL)
		set_word(j, "reason", reason);
	end(j, "}");
}

static void set_shards(struct json *j, const struct facts *f,
		       const struct ring_shards *s)
{
	begin(j, "shards", "{");
	set_count(j, "count", s->n_shards);
	set_count(j, "moving", s->n_moving);
	set_count(j, "surplus", s->n_surplus);
	set_count(j, "unplaced", s->n_unplaced);
	begin(j, "nodes", "[");
	for (size_t i = 0; i < s->n_nodes; i++)
		add_shard_node(j, f, s, &s->nodes[i]);
	end(j, "]");
	end(j, "}");
}

static void set_groups(struct json *j, const struct facts_queue *q)
{
	begin(j, "groups", "[");
	for (size_t i = 0; i < q->n_groups; i++) {
		begin(j, NULL, "{");
		set_node_name(j, "name", q->groups[i].name);
		set_count(j, "keys", q->groups[i].n_keys);
		set_count(j, "running", q->groups[i].n_running);
		end(j, "}");
	}
	end(j, "]");
}

static void set_figures(struct json *j, const struct facts_queue *q)
{
	struct facts_number numbers[FACTS_MAX_NUMBERS];

	set_word(j, "state", q->state);
	facts_list_queue(q, numbers);
	for (const struct facts_number *n = numbers; n->word != NULL; n++)
		if (strcmp(n->word, "paused") == 0)
			set_bool(j, n->word, n->value != 0);
		else
			set_count(j, n->word, n->value);
	next(j, "rate");
	text_printf(j->out, "%.3f", q->rate);
}

static void set_queue(struct json *j, const struct facts *f,
		      const struct facts_queue *q)
{
	set_node_name(j, "name", q->queue->name);
	set_figures(j, q);
	if (q->queue->is_batch)
		set_bool(j, "batch", true);
	if (q == &f->batches)
		set_count(j, "count", f->n_batches);
	else
		set_policy(j, q->queue);
	if (q->n_groups > 0)
		set_groups(j, q);
	set_bars(j, f, &q->bars);
	if (q->is_spread)
		set_shards(j, f, &q->shards);
}

static void add_key(struct json *j, const struct facts *f,
		    const struct ring_key *key)
{
	begin(j, NULL, "{");
	set_node_name(j, "name", key->name);
	set_as(j, "item", ring_key_item(key), facts_put_sentence);
	set_bool(j, "item_encoded", !facts_is_clean(ring_key_item(key)));
	if (key->queue != RING_TOP)
		set_node_name(j, "queue", facts_queue_name(f, key->queue));
	if (facts_node(f, key->holder) != NULL)
		set_node_name(j, "node", facts_node_name(f, key->holder));
	set_time(j, "since", key->since_us);
	set_count(j, "token", key->token);
	set_count(j, "attempts", key->attempts);
	set_word(j, "reason", ring_reason_name(key->reason));
	if (ring_key_error(key) != NULL)
		set_as(j, "error", ring_key_error(key), facts_put_sentence);
	end(j, "}");
}

static void set_keys(struct json *j, const char *key, const struct facts *f,
		     const struct facts_rows *rows)
{
	begin(j, key, "[");
	for (size_t i = 0; i < rows->n; i++)
		add_key(j, f, rows->keys[i]);
	end(j, "]");
}

static void add_cron(struct json *j, const struct cron_facts *c)
{
	begin(j, NULL, "{");
	set_node_name(j, "name", c->name);
	set_node_name(j, "queue", c->queue);
	set_word(j, "state", c->state);
	set_count(j, "every_s", c->last.every_s);
	set_count(j, "patience_s", c->patience_s);
	set_count(j, "last_slot", c->last.begin_s);
	if (c->last_result != NULL)
		set_word(j, "last_result", c->last_result);
	if (!c->is_retired)
		set_count(j, "next_slot", c->next.begin_s);
	set_count(j, "last_success", c->last_success_s);
	set_count(j, "missed", c->n_missed);
	set_count(j, "skipped", c->n_skipped);
	end(j, "}");
}

static void set_crons(struct json *j, const struct facts *f)
{
	begin(j, "cron", "[");
	for (size_t i = 0; i < f->n_crons; i++)
		add_cron(j, &f->crons[i]);
	end(j, "]");
}

static void set_work(struct json *j, const struct facts *f)
{
	const struct ring_queue *top = f->top.queue;

	set_crons(j, f);
	set_vacant_services(j, f);
	begin(j, "totals", "{");
	set_states(j, &f->totals);
	end(j, "}");
	if (f->n_restarting > 0)
		set_count(j, "restarting", f->n_restarting);
	begin(j, "top_level", "{");
	set_figures(j, &f->top);
	set_bars(j, f, &f->top.bars);
	if (top->n_restarting > 0)
		set_count(j, "restarting", top->n_restarting);
	if (f->is_top_shut)
		set_bool(j, "withheld", true);
	if (top->policy[RING_POLICY_PATIENCE] != 0)
		set_policy_value(j, RING_POLICY_PATIENCE,
				 top->policy[RING_POLICY_PATIENCE]);
	end(j, "}");
	begin(j, "queues", "[");
	for (size_t i = 0; i < f->n_queues; i++) {
		begin(j, NULL, "{");
		set_queue(j, f, &f->queues[i]);
		end(j, "}");
	}
	end(j, "]");
	if (f->n_batches > 0) {
		begin(j, "batches", "{");
		set_queue(j, f, &f->batches);
		end(j, "}");
	}
	set_keys(j, "running_keys", f, &f->worked_on);
	set_keys(j, "retrying_keys", f, &f->retrying);
	set_keys(j, "parked_keys", f, &f->failed);
}

void facts_json(const struct facts *f, struct text *out)
{
	struct json j = {.out = out, .depth = 1, .is_empty = true};

	text_puts(out, "{");
	set_self(&j, f);
	set_status(&j, f);
	set_list(&j, f, facts_list_counts);
	set_count(&j, "elections", f->n_elections);
	set_leads(&j, f);
	set_handovers(&j, f);
	set_word(&j, "claims",
		 f->settings.claims == RING_CLAIMS_ANY ? "any" : "owner");
	set_limits(&j, f);
	set_object(&j, "events", f, facts_list_events);
	set_herald(&j, f);
	set_object(&j, "log", f, facts_list_log);
	if (f->has_gossip) {
		set_id(&j, "cluster", &f->gossip.cluster);
		set_gossip(&j, f);
		set_keyring(&j, &f->gossip);
	}
	set_work(&j, f);
	begin(&j, "nodes", "[");
	for (size_t i = 0; i < f->n_peers; i++)
		add_node(&j, &f->peers[i]);
	end(&j, "]");
	end(&j, "}");
	text_puts(out, "\n");
}

void facts_queue_json(const struct facts *f, const struct facts_queue *q,
		      struct text *out)
{
	struct json j = {.out = out, .depth = 1, .is_empty = true};

	text_puts(out, "{");
	set_queue(&j, f, q);
	if (f->n_crons > 0)
		set_crons(&j, f);
	end(&j, "}");
	text_puts(out, "\n");
}
