/* SPDX-License-Identifier: MIT */
/* Leases, with the events in every possible order (holes 1, 2, 3, 11). A
 * renewal is sent, received, confirmed, granted and answered. A down entry is
 * proposed, committed or lost, and applied by the leader and by the node; so is
 * an up entry. Leaders change, and hear of it late. The node is killed, its
 * obituary arrives, and it starts again.
 *
 * From each of some starting states, all sequences of a given number of events
 * are tried, in virtual time and with clocks that run at different rates. These
 * must hold at each instant:
 * - The node is inside its lease only if the log says that it is up in that
 *   epoch.
 * - A leader without proof declares the node down only when the lease is over
 *   by the node's own clock.
 * - A leader with proof is right.
 *
 * Two nodes lead in turn, and a third one votes with them. The fourth, "the
 * node", does not vote. Either only the node is up; or all are, and then it
 * renews through the one that does not lead. A lease takes a minute, as 200 ppm
 * of less would not be noticed.
 *
 * lease_order_test [DEPTH [PATH [relay]]]: try only PATH, which a failure
 * prints. */
#include "tests/unit/lease/lease_world.h"

/* ---- All sequences ---- */

static void world_begin(struct world *w)
{
	memset(w, 0, sizeof(*w));
	w->now_us = 1000000000;
	w->term = 1;
	w->life.id.b[0] = NODE + 1;
	w->life.host[0] = 1;
	for (unsigned i = 0; i < N; i++) {
		struct lease_config config = {.id.b = {(uint8_t)(i + 1)},
					      .boot = 1,
					      .fan_bits = by_relay};

		if (i == NODE)
			continue;
		w->node[i].l = lease_create(&config);
		lease_set_duration(w->node[i].l, LEASE - RING_ELECTION_MS);
		tell_others(w, i);
		follow(w, i);
	}
	w->node[NODE].term = 1;
	start(w);
}

static void play(struct world *w, const char *events)
{
	for (; *events != '\0'; events++) {
		const char *at = strchr(letters, *events);

		check(at != NULL, "no event %c", *events);
		if (n_path < PATH_MAX_)
			path[n_path++] = *events;
		path[n_path] = '\0';
		happens(w, (enum event)(at - letters));
	}
}

static void explore(const struct world *w, unsigned depth)
{
	for (enum event e = 0; depth > 0 && e < N_EVENTS; e++) {
		struct world next;

		world_copy(&next, w);
		path[n_path++] = letters[e];
		path[n_path] = '\0';
		if (happens(&next, e)) {
			n_played++;
			explore(&next, depth - 1);
		}
		path[--n_path] = '\0';
		world_end(&next);
	}
}

/* The starting states. "cAjcAp" makes the node be up; first the barrier is
 * committed. */
struct begin {
	const char *path;
	bool is_deep;
};

static const struct begin begins[] = {
	{"cAjcAprRvha", true},	  /* it has a lease */
	{"cAjcAprRvhadw", true},  /* it was dead for half of the lease */
	{"cAjcAprRvhawwd", true}, /* a down is proposed */
	{"cAjcAprRve", true},	  /* a new leader; an answer is on its way */
	{"cAjcAprRvhadrRvecAro", true}, /* it asks the old leader again */
	{"cAjcAprRvharRvharRvharRvharRvhade", true}, /* up for long */
	{"cAjcAprRvhakSjcAprRvha", true}, /* the same after it was killed */
	{"cAjcAprRvhak", false},	  /* killed */
	{"cAjcAp", false},		  /* no lease yet */
};

/* It renews through a relay. */
#define RENEWS "roPRPvhha"
static const struct begin relayed[] = {
	{"cAjcAp" RENEWS, true},
	{"cAjcAp" RENEWS "roP", true},	   /* the relay has the next renewal */
	{"cAjcAp" RENEWS "roPRPvh", true}, /* the relay has the answer */
	{"cAjcAp" RENEWS "roPdw", true},
	{"cAjcAp" RENEWS "roPRe", true}, /* the relay leads */
	{"cAjcAp" RENEWS "roPRPvhksj", true},
};

static const int64_t clocks[][N] = {
	{200, 200, -200, 0}, /* dangerous: the lease lasts longer */
	{-200, -200, 200, 0},
	{200, -200, -200, 200},
	{0, 0, 0, 0},
};

static void play_from(const struct begin *begin, size_t n, unsigned depth)
{
	for (size_t c = 0; c < sizeof(clocks) / sizeof(*clocks); c++)
		for (size_t b = 0; b < n; b++) {
			struct world w;

			rates = clocks[c];
			n_path = 0;
			world_begin(&w);
			play(&w, begin[b].path);
			explore(&w, depth - (c > 0 || !begin[b].is_deep));
			world_end(&w);
		}
}

static void play_all(unsigned depth)
{
	play_from(begins, sizeof(begins) / sizeof(*begins), depth);
	by_relay = true;
	n_held = 0;
	play_from(relayed, sizeof(relayed) / sizeof(*relayed), depth - 1);
	check(n_held > 1000, "%lu", n_held);
}

static void play_one(const char *events)
{
	struct world w;

	for (size_t c = 0; c < sizeof(clocks) / sizeof(*clocks); c++) {
		rates = clocks[c];
		n_path = 0;
		world_begin(&w);
		play(&w, events);
		world_end(&w);
	}
}

int main(int argc, char **argv)
{
#ifdef __SANITIZE_ADDRESS__
	const unsigned default_depth = 4; /* see check_times() */
#else
	const unsigned default_depth = 5;
#endif
	unsigned depth = argc > 1 ? (unsigned)atoi(argv[1]) : default_depth;

	by_relay = argc > 3;
	if (argc > 2)
		play_one(argv[2]);
	else
		play_all(depth);
	for (unsigned i = 0; i < N; i++)
		lease_out_finish(&outs[i]);
	printf("# %lu grants, held at %lu looks; downs: %lu by proof, %lu "
	       "dead, %lu silent\n",
	       n_granted, n_held, n_downs[LEASE_PROOF], n_downs[LEASE_DEAD],
	       n_downs[LEASE_SILENT]);
	ok("holes 1, 2, 3, 11: %lu orders of events: no node is down, or about "
	   "to be, inside its lease",
	   n_played);
	return 0;
}
