/* SPDX-License-Identifier: MIT */
/* Writes the warnings about stalled or missing voters and critical zones, with
 * their remedies. */
#include "fs/status/facts.h"

#include <string.h>

#include "fs/status/word.h"

static const char *stall_cause(const struct peer *p)
{
	switch (p->stall) {
	case RING_STALL_FAILED:
	case RING_STALL_DAMAGED:
		return "its disk or log has failed; see 'ringfs status' there";
	case RING_STALL_HUNG:
		return "its disk is slow or hangs";
	case RING_STALL_FULL:
		return "its disk is full";
	case RING_STALL_SILENT:
		return p->reach == PEER_UDP ? "it cannot be reached by TCP"
					    : "it does not answer the leader";
	case RING_STALL_NONE:
	case RING_STALL_UNKNOWN:
		break;
	}
	return NULL;
}

static void put_stalled(const struct peer *p, struct text *out)
{
	text_puts(out,
		  strcmp(p->role, "voter") == 0 ? "the voter " : "the node ");
	facts_put_name(out, p->shown);
	text_puts(out, " does not store the log");
	if (stall_cause(p) != NULL)
		text_printf(out, " (%s)", stall_cause(p));
}

/* Return whether the cluster has no failover, and p is a voter that is alive in
 * gossip but still evicted from the ring. */
static bool has_not_rejoined(const struct facts *f, const struct peer *p)
{
	return word_lacks_voters(f->status.n_voters, f->status.n_tolerated) &&
	       p->state == MEMBER_ALIVE && p->is_evicted &&
	       p->stall == RING_STALL_NONE && strcmp(p->role, "voter") == 0;
}

static void put_not_rejoined(const struct peer *p, struct text *out)
{
	text_puts(out, "the voter ");
	facts_put_name(out, p->shown);
	text_puts(out, " has not rejoined yet");
}

static void put_forget_advice(const struct facts *f, struct text *out)
{
	text_puts(out, "start the dead voters; or if they will not return, "
		       "'ringfs forget");
	for (size_t i = 0; i < f->n_peers; i++) {
		const struct peer *p = &f->peers[i];

		if (p->state != MEMBER_DEAD || !p->is_evicted ||
		    strcmp(p->role, "voter") != 0)
			continue;
		text_puts(out, " ");
		facts_put_name(out, p->shown);
	}
	text_puts(out, "' lets the ring tolerate another failure");
}

void facts_put_stall_reason(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_peers; i++) {
		const struct peer *p = &f->peers[i];

		if (p->stall == RING_STALL_NONE ||
		    word_is_gone(facts_peer_word(p)))
			continue;
		text_puts(out, n++ > 0 ? "; " : "");
		put_stalled(p, out);
	}
}

void facts_put_failover_reason(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_peers; i++) {
		if (!has_not_rejoined(f, &f->peers[i]))
			continue;
		text_puts(out, n++ > 0 ? "; " : "");
		put_not_rejoined(&f->peers[i], out);
	}
	/* A standby would replace the dead voters without help. */
	if (f->status.would_forget_help && f->n_standbys == 0) {
		text_puts(out, n > 0 ? "; " : "");
		put_forget_advice(f, out);
	}
}

void facts_put_zone_reason(const struct facts *f, struct text *out)
{
	if (f->status.critical_zone[0] == '\0')
		return;
	text_puts(out, "the loss of zone ");
	facts_put_name(out, f->status.critical_zone);
	text_puts(out, " would stop the ring");
}
