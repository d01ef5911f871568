/* SPDX-License-Identifier: MIT */
/* An inquiry is sent as the hello message of a fictitious node that never
 * joins. A hello alone makes nobody a member. */
#include "fs/cluster/inquiry.h"

#include <poll.h>
#include <stdlib.h>

#include "gossip/inquiry.h"

/* Ask several times. A member may be slow, an election may be in progress, or the
 * members may not have noticed yet that the node has stopped. */
#define ROUNDS	 4
#define PAUSE_MS 700
/* Go on for longer while a member waits for the commit that proves its quorum. */
#define PROVING_ROUNDS 15

static enum inquiry_verdict classify_reply(const struct inquiry *q,
					   const struct gossip_reply *reply,
					   struct hello_report *report)
{
	*report = (struct hello_report){0};
	if (reply->kind == GOSSIP_SILENT)
		return INQUIRY_SILENT;
	if (reply->kind == GOSSIP_OTHER_KEY)
		return INQUIRY_OTHER_KEY;
	if (!gossip_id_is_zero(&q->cluster) &&
	    !gossip_id_is_zero(&reply->cluster) &&
	    !gossip_id_equal(&q->cluster, &reply->cluster))
		return INQUIRY_OTHER_CLUSTER;
	if (reply->kind == GOSSIP_NOT_READY ||
	    !hello_get_report(reply->answer, reply->len, report))
		return INQUIRY_NO_MAJORITY;
	if (q->needs_proof && report->proof != HELLO_PROVED)
		return INQUIRY_NO_MAJORITY;
	return report->has_leader && report->n_others > report->n_voters / 2
		       ? INQUIRY_MAJORITY
		       : INQUIRY_NO_MAJORITY;
}

static bool get_generation(const struct gossip_reply *reply, uint32_t *out)
{
	struct ring_settings settings;
	unsigned version = 0;

	return reply->len >= HELLO_ANSWER &&
	       hello_get_answer(reply->answer, HELLO_ANSWER, &settings, out,
				&version) == 0;
}

/* Returns whether a member is still proving its quorum. */
static bool keep_best_reply(const struct inquiry *q,
			    const struct gossip_reply *replies,
			    struct inquiry_result *best)
{
	bool is_proving = false, is_alive = false;

	for (size_t i = 0; i < GOSSIP_REPLIES_MAX; i++) {
		struct inquiry_result r = {.who = replies[i].join};

		r.verdict = classify_reply(q, &replies[i], &r.report);
		r.has_generation = r.report.n_voters > 0 &&
				   get_generation(&replies[i], &r.generation);
		if (r.verdict > best->verdict ||
		    (r.verdict == best->verdict && r.report.n_voters > 0))
			*best = r;
		is_proving |= r.report.proof == HELLO_PROVING;
		is_alive |= r.report.is_alive;
	}
	/* Members without a quorum may not hear each other, so one of them may be the
	 * only one that sees the node running. */
	if (best->verdict == INQUIRY_NO_MAJORITY)
		best->report.is_alive |= is_alive;
	return is_proving;
}

static bool is_final(const struct inquiry_result *r)
{
	return r->verdict == INQUIRY_MAJORITY && !r->report.is_alive;
}

int inquiry_run(const struct inquiry *q, struct inquiry_result *out,
		char errmsg[RING_ERRMSG_SIZE])
{
	struct hello hello = {.wanted = ring_settings_unset(),
			      .level = RING_LEVEL,
			      .is_inquiry = true,
			      .about = q->node};
	struct gossip_reply *replies =
		xcalloc(GOSSIP_REPLIES_MAX, sizeof(*replies));
	uint8_t bytes[HELLO_MAX + HELLO_TAIL_MAX];
	int n_rounds = ROUNDS;
	int rc = 0;

	random_fill(&hello.id, sizeof(hello.id));
	gossip_id_text(&hello.id, hello.name);
	size_t len = hello_put(&hello, bytes);
	size_t tail = hello_put_tail(&hello, bytes + len);
	const struct gossip_config config = {
		.self = hello.id,
		.version = VERSION,
		.key_file = q->key_file,
		.seal = q->is_insecure ? GOSSIP_CLEAR : GOSSIP_SEALED,
		.joins = (const char *const *)q->addresses,
		.n_joins = q->n,
		.hello = bytes,
		.hello_len = len + tail,
		.hello_tail = tail};

	*out = (struct inquiry_result){0};
	for (int i = 0; rc == 0 && i < n_rounds && !is_final(out); i++) {
		poll(NULL, 0, i > 0 ? PAUSE_MS : 0);
		rc = gossip_inquire(&config, replies, errmsg);
		bool is_proving = rc == 0 && keep_best_reply(q, replies, out);

		n_rounds = is_proving && out->verdict != INQUIRY_MAJORITY
				   ? PROVING_ROUNDS
				   : ROUNDS;
	}
	free(replies);
	return rc;
}
