/* SPDX-License-Identifier: MIT */
#include "fs/daemon/repair/remedy.h"

#include <stdlib.h>
#include <string.h>

#include "fs/cluster/port.h"
#include "gossip/base/util.h"

/* ---- Gathering the facts ---- */

/* r->joins come first, because the list has a maximum length. */
static void add_joins(struct repair *r)
{
	struct state_peers *known = &r->exam.peers;
	struct state_peers all = {0};

	for (size_t i = 0; i < r->n_joins; i++) {
		char *address = port_complete(r->joins[i]);

		state_peers_add(&all, address);
		free(address);
	}
	for (size_t i = 0; i < known->n; i++)
		state_peers_add(&all, known->addresses[i]);
	for (size_t i = 0; i < r->options->n_joins; i++)
		state_peers_add(&all, r->options->joins[i]);
	state_peers_finish(known);
	*known = all;
}

int remedy_examine(struct repair *r, char errmsg[RING_ERRMSG_SIZE])
{
	int rc = state_examine(r->options->state, &r->exam, errmsg);

	if (rc == 0)
		add_joins(r);
	return rc;
}

void remedy_ask_members(struct repair *r)
{
	const struct options *o = r->options;
	const struct state_exam *e = &r->exam;
	char *key = o->key_file != NULL ? xstrdup(o->key_file)
					: xasprintf("%s/key", o->state);
	const struct inquiry q = {.addresses = e->peers.addresses,
				  .n = e->peers.n,
				  .key_file = key,
				  .is_insecure = o->seal == OPTIONS_CLEAR,
				  .needs_proof = r->needs_proof,
				  .cluster = e->state.cluster,
				  .node = e->state.node};

	r->inquiry_rc = inquiry_run(&q, &r->answer, r->inquiry_errmsg);
	free(key);
}

/* ---- Choosing ---- */

bool remedy_has_majority(const struct repair *r)
{
	return r->answer.verdict == INQUIRY_MAJORITY;
}

/* The members may not have noticed yet that a node has stopped, so it proves little
 * that they call it alive, unless this state is at another place. */
bool remedy_is_copy(const struct repair *r)
{
	const struct state_exam *e = &r->exam;
	const struct hello_report *report = &r->answer.report;

	return e->is_copy || (report->is_alive && e->is_moved) ||
	       (e->has_boot && report->boot > e->state.boot);
}

/* A member without a quorum may be the one that a recovery has left behind. */
bool remedy_is_other_generation(const struct repair *r)
{
	const struct ring_branch *own = &r->exam.branch;

	return own->is_known && r->answer.has_generation &&
	       own->generation != r->answer.generation &&
	       (own->generation < r->answer.generation ||
		remedy_has_majority(r));
}

bool remedy_has_diverged(const struct repair *r)
{
	return r->exam.branch.is_forked || remedy_is_other_generation(r);
}

bool remedy_is_rejected(const struct repair *r)
{
	return remedy_is_copy(r) || r->exam.has_left || remedy_has_diverged(r);
}

bool remedy_is_intact(const struct repair *r)
{
	return r->exam.damage == DAMAGE_NONE && !remedy_is_rejected(r);
}

bool remedy_keeps_values(const struct repair *r)
{
	return r->answer.verdict >= INQUIRY_NO_MAJORITY;
}

/* Rebuilding `boot` raises the start count, so a copy would displace its original. */
static bool can_rebuild_counters(const struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (e->damage > DAMAGE_COUNTERS || e->has_left ||
	    remedy_has_diverged(r))
		return false;
	if (e->peers.n == 0 && e->is_alone)
		return e->damage == DAMAGE_COUNTERS || e->is_copy;
	return e->damage == DAMAGE_COUNTERS && !remedy_is_copy(r) &&
	       !e->is_moved;
}

const char *remedy_local_reason(const struct repair *r)
{
	if (r->exam.is_salvageable)
		return "the store has all entries in the damaged part of the "
		       "log";
	if (r->exam.is_correctable)
		return "one byte is wrong, and the checksum identifies it";
	if (r->exam.bare.is_whole &&
	    (!remedy_has_majority(r) || remedy_has_diverged(r)))
		return "the log is sound, and the store can be rebuilt from it";
	return NULL;
}

enum repair_step remedy_choose(const struct repair *r, bool allows_local)
{
	if (allows_local && remedy_local_reason(r) != NULL)
		return REPAIR_LOCALLY;
	return can_rebuild_counters(r) ? REPAIR_COUNTERS : REPAIR_FROM_MEMBERS;
}

/* ---- Applying ---- */

static int apply_locally(const struct state_exam *e, char **aside, char *errmsg)
{
	const struct state *s = &e->state;

	if (!e->is_salvageable && !e->is_correctable)
		return state_set_store_aside(e, aside, errmsg);
	int rc = (e->is_salvageable ? ring_salvage_log : ring_correct_log)(
		s->dir, &s->cluster, &s->node, false);

	if (rc != 0)
		gossip_refuse(errmsg, rc, "cannot rewrite the log: %s",
			      strerror(-rc));
	return rc;
}

/* Give the node a new id if its id is lost, another node may be running with
 * that id, or its start count is unknown. */
static void choose_identity(struct state_exam *e,
			    const struct inquiry_result *r)
{
	struct state *s = &e->state;
	const bool is_known = r->verdict == INQUIRY_MAJORITY;
	const bool may_be_duplicate =
		r->report.is_alive || (!is_known && e->is_copy);

	if (r->report.boot > s->boot)
		s->boot = r->report.boot;
	if (!gossip_id_is_zero(&s->node) && !may_be_duplicate &&
	    (s->boot > 0 || is_known))
		return;
	random_fill(&s->node, sizeof(s->node));
}

static int prepare_rejoin(struct repair *r, char **aside, char *errmsg)
{
	char **addresses = r->exam.peers.addresses;
	char *first = addresses[0];

	/* Put the member that replied first, because the file `rejoin` may not have
	 * room for all addresses. */
	addresses[0] = addresses[r->answer.who];
	addresses[r->answer.who] = first;
	choose_identity(&r->exam, &r->answer);
	return state_set_aside(&r->exam, !remedy_keeps_values(r), aside,
			       errmsg);
}

int remedy_apply(struct repair *r, enum repair_step step, char **aside,
		 char errmsg[RING_ERRMSG_SIZE])
{
	*aside = NULL;
	r->has_changed = true;
	if (step == REPAIR_LOCALLY)
		return apply_locally(&r->exam, aside, errmsg);
	if (step == REPAIR_COUNTERS)
		return state_repair_identity_and_boot(&r->exam, errmsg);
	return prepare_rejoin(r, aside, errmsg);
}
