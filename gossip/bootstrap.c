/* SPDX-License-Identifier: MIT */
/* Runs bootstrap/core.c on the rounds of join requests (lobby.c). An empty node
 * appends its report to each answer, where earlier releases ignore it:
 *
 *	id:16  list_hash:8  rank:1  history:1  candidate:16  ballot:8  backup_hash:8 */
#include "gossip/bootstrap.h"

#include <stdarg.h>
#include <stdio.h>
#include <xxhash.h>

#include "gossip/gossip_impl.h"

/* An existing cluster gets this long to contact a node that has started empty. */
#define LISTEN_US (3 * SECOND)

struct bootstrapper {
	struct gossip_bootstrap_config config;
	struct bootstrap core;
	uint64_t listen_until_us;
	struct address_list list; /* as of the beginning of this round */
	struct bootstrap_answer answers[ADDRESS_LIST_MAX + 1];
	char waits[GOSSIP_ERRMSG_SIZE];
};

/* ---- The list ---- */

/* Return the index of addr, or l->n. */
static size_t list_find(const struct address_list *l,
			const struct gossip_addr *addr)
{
	size_t i = 0;

	while (i < l->n && !gossip_addr_equal(&l->addrs[i], addr))
		i++;
	return i;
}

static void list_add(struct address_list *l, const struct gossip_addr *addr)
{
	if (l->n <= ADDRESS_LIST_MAX && list_find(l, addr) == l->n)
		l->addrs[l->n++] = *addr;
}

void gossip_bootstrap_list(const struct gossip *g, struct address_list *out)
{
	const struct gossip_bootstrap_config *c = &g->bootstrapper->config;

	*out = (struct address_list){0};
	for (size_t i = 0; i < c->n_list; i++) {
		const struct join *j = gossip_join_find(g, c->list[i]);

		if (j == NULL || (j->n_addrs == 0 && !j->is_own_name)) {
			out->unresolved = c->list[i];
			continue;
		}
		if (j->is_own_name)
			list_add(out, &g->self);
		for (unsigned k = 0; k < j->n_addrs; k++)
			list_add(out, &j->addrs[k]);
	}
}

/* The hash does not depend on the order, which name servers change. */
uint64_t gossip_bootstrap_hash(const struct address_list *l)
{
	uint64_t sum = 0;

	for (const struct gossip_addr *a = l->addrs; a < l->addrs + l->n; a++)
		sum += XXH3_64bits_withSeed(a->ip, sizeof(a->ip), a->port);
	return sum;
}

bool gossip_bootstrap_omits(const struct gossip *g, const struct gossip_id *id)
{
	struct swim_view view;
	struct address_list list;

	if (g->bootstrapper == NULL || gossip_join_is_resolving(g) ||
	    !swim_find(g->swim, id, &view))
		return false;
	gossip_bootstrap_list(g, &list);
	return list.n <= ADDRESS_LIST_MAX &&
	       list_find(&list, &view.facts->addr) == list.n;
}

/* ---- Reports ---- */

bool gossip_bootstrap_is_active(const struct gossip *g)
{
	return g->bootstrapper != NULL && g->phase == PHASE_LOBBY;
}

void gossip_bootstrap_put_report(const struct gossip *g, struct bytes_out *out)
{
	if (!gossip_bootstrap_is_active(g))
		return;
	const struct bootstrap_report *r = &g->bootstrapper->core.self;

	bytes_put(out, &r->id, sizeof(r->id));
	bytes_put_u64(out, r->list_hash);
	bytes_put_u8(out, (uint8_t)r->rank);
	bytes_put_u8(out, (uint8_t)r->history);
	bytes_put(out, &r->vote.candidate, sizeof(r->vote.candidate));
	bytes_put_u64(out, r->vote.ballot);
	bytes_put_u64(out, r->backup_hash);
}

static bool get_report(struct bytes_in in, struct bootstrap_report *r)
{
	bytes_copy(&in, &r->id, sizeof(r->id));
	r->list_hash = bytes_u64(&in);
	r->rank = bytes_u8(&in);
	r->history = bytes_u8(&in);
	bytes_copy(&in, &r->vote.candidate, sizeof(r->vote.candidate));
	r->vote.ballot = bytes_u64(&in);
	r->backup_hash = bytes_u64(&in);
	return !in.bad;
}

void gossip_bootstrap_on_answer(struct gossip *g,
				const struct gossip_id *cluster,
				struct bytes_in report)
{
	if (!gossip_bootstrap_is_active(g))
		return;
	struct bootstrapper *b = g->bootstrapper;
	size_t i = list_find(&b->list, &g->lobby.asked);

	if (i == b->list.n)
		return;
	if (!gossip_id_is_zero(cluster))
		b->answers[i].kind = BOOTSTRAP_IN_CLUSTER;
	else if (get_report(report, &b->answers[i].report))
		b->answers[i].kind = BOOTSTRAP_EMPTY;
	else
		b->answers[i].kind = BOOTSTRAP_ONLY_JOINS;
}

/* ---- What the node waits for ---- */

__attribute__((format(printf, 2, 3))) static void
append(struct bootstrapper *b, const char *format, ...)
{
	size_t len = strlen(b->waits);
	va_list args;

	va_start(args, format);
	vsnprintf(b->waits + len, sizeof(b->waits) - len, format, args);
	va_end(args);
}

static void append_address(struct bootstrapper *b, const char *before, size_t i)
{
	char text[GOSSIP_ADDR_SIZE];

	net_addr_text(&b->list.addrs[i], text);
	append(b, "%s%s", before, text);
}

/* Return the rest of a sentence about the node that has sent a. */
static const char *describe(enum bootstrap_result result,
			    const struct bootstrap_answer *a)
{
	switch (result) {
	case BOOTSTRAP_IN_CLUSTER:
		return "belongs to a cluster, which has not admitted this node "
		       "yet";
	case BOOTSTRAP_ONLY_JOINS:
		return "was started without --new";
	case BOOTSTRAP_OTHER_LIST:
		return "has other addresses for --join";
	case BOOTSTRAP_OTHER_BACKUP:
		return "has a backup that the creator would not restore; "
		       "restart the nodes that have --restore with the same "
		       "backup, or use it on only one server";
	case BOOTSTRAP_HAS_HISTORY:
		if (a->report.history != BOOTSTRAP_WAS_MEMBER)
			return "was contacted by an existing cluster; add one "
			       "of its members to --join";
		return "was a member of a cluster; start a member that has its "
		       "state. If none is left, start one node with --restore "
		       "FILE, or with --new but without --join";
	default:
		return "has not agreed yet on who creates the cluster";
	}
}

static void explain(struct bootstrapper *b, enum bootstrap_result result,
		    size_t who)
{
	b->waits[0] = '\0';
	if (b->list.unresolved != NULL) {
		append(b, "'%s' is not resolved yet", b->list.unresolved);
	} else if (b->list.n > ADDRESS_LIST_MAX) {
		append(b, "--join has more than %d addresses",
		       ADDRESS_LIST_MAX);
	} else if (result == BOOTSTRAP_SILENT) {
		append_address(b, "no answer from ", who);
		for (size_t i = who + 1; i < b->list.n; i++)
			if (b->answers[i].kind == BOOTSTRAP_SILENT)
				append_address(b, ", ", i);
	} else if (result == BOOTSTRAP_UNLISTED) {
		append(b, "--join lists neither this node nor a member");
	} else if (result == BOOTSTRAP_TOO_FEW) {
		append(b, "--join lists fewer than the %u nodes of --expect",
		       b->core.expect);
	} else if (result == BOOTSTRAP_ONLY_CLIENTS) {
		append(b, "--join lists only clients");
	} else if (result == BOOTSTRAP_VOTED_ELSEWHERE) {
		append(b, "the node that was chosen to create it is missing");
	} else {
		append_address(b, "the node at ", who);
		append(b, " %s", describe(result, &b->answers[who]));
	}
	if (result != BOOTSTRAP_EMPTY &&
	    bootstrap_durable_vote(&b->core).ballot != 0)
		append(b, "; " GOSSIP_BOOTSTRAP_REMEDY);
}

const char *gossip_bootstrap_waits(const struct gossip *g)
{
	return gossip_bootstrap_is_active(g) ? g->bootstrapper->waits : "";
}

/* ---- Rounds ---- */

void gossip_bootstrap_begin_round(struct gossip *g)
{
	struct bootstrapper *b = g->bootstrapper;
	bool was_unresolved = b->list.unresolved != NULL;

	gossip_bootstrap_list(g, &b->list);
	/* A round takes seconds for each machine that is down. */
	if (was_unresolved && b->list.unresolved == NULL) {
		b->waits[0] = '\0';
		append(b, "not all listed nodes have answered yet");
	}
	b->core.self.list_hash = gossip_bootstrap_hash(&b->list);
	memset(b->answers, 0, sizeof(b->answers));
}

static void answer_self(struct gossip *g)
{
	struct bootstrapper *b = g->bootstrapper;
	struct gossip_stats stats;

	gossip_stats(g, &stats);
	b->core.self.history =
		b->config.was_member ? BOOTSTRAP_WAS_MEMBER : BOOTSTRAP_FRESH;
	if (stats.foreign[0] != '\0')
		b->core.self.history = BOOTSTRAP_CONTACTED;
	for (size_t i = 0; i < b->list.n; i++)
		if (gossip_join_is_self(g, &b->list.addrs[i]))
			b->answers[i] = (struct bootstrap_answer){
				BOOTSTRAP_EMPTY, b->core.self};
}

/* Let a decision take effect, unless it is too early or cannot be stored. */
static bool commit(struct bootstrapper *b, const struct bootstrap *next)
{
	struct bootstrap_vote vote = bootstrap_durable_vote(next);

	if (boot_us() < b->listen_until_us)
		return false;
	if (!bootstrap_vote_equal(vote, bootstrap_durable_vote(&b->core)) &&
	    !b->config.on_vote(b->config.data, &vote))
		return false;
	b->core = *next;
	return true;
}

void gossip_bootstrap_end_round(struct gossip *g)
{
	struct bootstrapper *b = g->bootstrapper;
	bool is_usable =
		b->list.unresolved == NULL && b->list.n <= ADDRESS_LIST_MAX;
	size_t who = 0;

	answer_self(g);
	struct bootstrap next = b->core;
	enum bootstrap_result result = bootstrap_decide(
		&next, b->answers, is_usable ? b->list.n : 0, &who);

	explain(b, result, who);
	if (commit(b, &next) && result == BOOTSTRAP_CREATE)
		b->config.on_create(b->config.data);
}

void gossip_bootstrap_enable(struct gossip *g,
			     const struct gossip_bootstrap_config *config)
{
	struct bootstrapper *b = g->bootstrapper = xcalloc(1, sizeof(*b));

	b->config = *config;
	b->listen_until_us = boot_us() + LISTEN_US;
	b->core = (struct bootstrap){
		.self = {.id = g->config.self,
			 .rank = config->rank,
			 .backup_hash = config->backup_hash,
			 .vote = config->vote},
		.expect = config->expect,
		.last_ballot = incarnation_of(g->config.boot, 0)};
	gossip_bootstrap_begin_round(g);
}
