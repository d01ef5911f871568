/* SPDX-License-Identifier: MIT */
/* The daemon's part in repairs. It tells the user which command to run, reports
 * to another node's `ringfs repair` whether the cluster needs that node's log,
 * and marks this machine as a member. */
#include "fs/daemon/node_impl.h"

#include <stdlib.h>
#include <string.h>

#include "fs/cluster/cluster.h"
#include "fs/cluster/hello.h"
#include "fs/daemon/autorepair.h"
#include "fs/daemon/state/launch.h"
#include "fs/log/log.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/absent.h"

/* ---- Suggesting a repair command ---- */

static void put_option(struct text *out, const char *name, const char *path)
{
	text_printf(out, " --%s ", name);
	quote_for_shell(out, path);
}

/* sentence advises --join or --new. Return a copy that adds what to do if the
 * node is started by `ringfs up` or from a configuration file. */
static char *add_join_advice(const struct options *o, const char *sentence)
{
	if (launch_is_by_up(o->state))
		return xasprintf("%s; with 'ringfs up', name a running member "
				 "as another HOST, or delete this node first: "
				 "ringfs down --remove --force",
				 sentence);
	if (o->restore != NULL && !o->must_restore)
		return xasprintf("%s; " OPTIONS_RESTORE_HINT, sentence);
	if (o->record != NULL)
		return xasprintf(
			"%s; in %.*s, write 'join = ADDR:PORT' or 'new = yes'",
			sentence, (int)strcspn(o->record, "\n"), o->record);
	return xstrdup(sentence);
}

char *node_repair_command(const struct options *o)
{
	char *program = launch_program();
	struct text out = {0};

	text_printf(&out, "%s repair", program);
	free(program);
	put_option(&out, "state", o->state);
	if (o->key_file != NULL)
		put_option(&out, "key-file", o->key_file);
	if (o->seal == OPTIONS_CLEAR)
		text_puts(&out, " --insecure");
	text_add(&out, "", 1);
	return out.base;
}

/* A damaged state may name no member, so pass on those that the node was to join. */
static void put_joins(struct text *out, const struct options *o)
{
	for (size_t i = 0; i < o->n_joins; i++)
		put_option(out, "join", o->joins[i]);
}

char *node_advice(const struct options *o, enum state_remedy remedy,
		  const char *sentence)
{
	const char *lead_in = state_remedy_lead_in(remedy);

	if (remedy == REMEDY_CHOOSE)
		return add_join_advice(o, sentence);
	if (lead_in == NULL)
		return xstrdup(sentence);
	char *command = node_repair_command(o);
	struct text advice = {0};

	text_printf(&advice, "%s%srun: %s", sentence, lead_in, command);
	free(command);
	put_joins(&advice, o);
	text_add(&advice, "", 1);
	return advice.base;
}

/* The ring reports an outdated copy as -ESTALE, with advice of its own. */
bool node_will_repair(const struct node *n)
{
	return (n->state.remedy == REMEDY_REPAIR || n->error == -ESTALE) &&
	       !n->serving && n->term_ms == 0 &&
	       autorepair_is_enabled(n->options);
}

static bool is_join_option(const struct options *o, const char *address)
{
	for (size_t i = 0; i < o->n_joins; i++)
		if (strcmp(o->joins[i], address) == 0)
			return true;
	return false;
}

void node_drop_bad_joins(struct node *n)
{
	struct state_peers *p = &n->state.rejoin;
	char errmsg[GOSSIP_ERRMSG_SIZE];

	for (size_t i = p->n; i-- > 0 && p->n > 1;) {
		char *address = p->addresses[i];

		if (is_join_option(n->options, address) ||
		    gossip_check_join(n->port.text, address, errmsg) == 0)
			continue;
		log_warning("ignoring an address from the last repair: %s",
			    errmsg);
		p->addresses[i] = p->addresses[--p->n];
		free(address);
	}
}

char *const *node_joins(const struct node *n, size_t *n_joins)
{
	const struct state_peers *rejoin = &n->state.rejoin;

	*n_joins = rejoin->n > 0 ? rejoin->n : n->options->n_joins;
	return rejoin->n > 0 ? rejoin->addresses : n->options->joins;
}

/* ---- Another node's repair ---- */

static bool is_alive(const struct node *n, const struct gossip_id *id)
{
	struct gossip_member m;

	return gossip_find(cluster_gossip(n->cluster), id, &m) &&
	       m.state == MEMBER_ALIVE && !m.is_silent;
}

static bool has_failed_disk(const struct node *n, const struct gossip_id *id)
{
	struct peer peer;

	return cluster_find(n->cluster, id, &peer) &&
	       (peer.stall == RING_STALL_FAILED ||
		peer.stall == RING_STALL_DAMAGED);
}

static bool is_voter(const struct node *n, const struct gossip_id *id)
{
	struct gossip_id ids[GOSSIP_PINS_MAX];
	size_t n_voters = ring_voters(n->ring, ids, GOSSIP_PINS_MAX);

	for (size_t i = 0; i < n_voters; i++)
		if (gossip_id_equal(&ids[i], id))
			return true;
	return false;
}

void node_report(void *node, const struct gossip_id *inquiry,
		 const struct gossip_id *about, struct hello_report *out)
{
	struct node *n = node;
	const struct ring_node *other = NULL;
	struct ring_status status;
	struct gossip_member m;
	bool has_sound_store = false;

	*out = (struct hello_report){0};
	if (n->ring == NULL || n->stopping)
		return;
	ring_status(n->ring, &status);
	out->n_voters = status.n_voters;
	out->is_nonvoter = !is_voter(n, about);
	if (status.has_quorum && status.error == 0) {
		out->has_leader =
			proof_request(&n->proof, n->ring, inquiry, boot_ms());
		out->proof = out->has_leader ? HELLO_PROVED : HELLO_PROVING;
	}
	out->is_alive = is_alive(n, about);
	if (gossip_find(cluster_gossip(n->cluster), about, &m))
		out->boot = m.boot;
	while ((other = ring_next_node(n->ring, other)) != NULL) {
		if (gossip_id_equal(&other->id, about)) {
			out->boot = (uint32_t)most(out->boot, other->boot);
		} else if (is_alive(n, &other->id) &&
			   ring_node_role(n->ring, other->index) ==
				   RING_ROLE_VOTER) {
			out->n_others++;
			has_sound_store |= !has_failed_disk(n, &other->id);
		}
	}
	/* One of them must be able to send the keys to the repaired node. */
	if (!has_sound_store)
		out->n_others = 0;
}

/* ---- The membership marker, STATE.member ---- */

/* Thread: libuv's pool. */
static void write_member_marker(uv_work_t *work)
{
	struct node *n = work->data;

	n->mark.rc = state_mark_member(n->state.dir, n->mark.address);
}

static void on_marker_written(uv_work_t *work, int status)
{
	const struct node *n = work->data;

	if (status == 0 && n->mark.rc != 0)
		log_info("cannot create '%s.member' (%s): if the state is ever "
			 "removed, start this node with --join",
			 n->state.dir, strerror(-n->mark.rc));
}

static bool is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 ||
	       strncmp(address, "[::1]", 5) == 0;
}

/* Write the marker only when a member on another machine is seen. Nodes that
 * share one machine are assumed to be an experiment, whose state directories are
 * often removed on purpose. */
void node_mark_member(struct node *n, const struct gossip_id *other)
{
	const struct gossip *g = cluster_gossip(n->cluster);
	struct gossip_member self;
	struct gossip_member m;

	if (n->mark.address[0] != '\0' || !gossip_find(g, other, &m) ||
	    !gossip_find(g, &n->state.node, &self) || m.state != MEMBER_ALIVE ||
	    is_loopback(m.address) || is_loopback(self.address) ||
	    memcmp(m.addr.ip, self.addr.ip, sizeof(m.addr.ip)) == 0)
		return;
	memcpy(n->mark.address, m.address, sizeof(m.address));
	n->mark.work.data = n;
	uv_queue_work(&n->loop, &n->mark.work, write_member_marker,
		      on_marker_written);
}
