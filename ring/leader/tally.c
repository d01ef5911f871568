/* SPDX-License-Identifier: MIT */
/* Decides which nodes have diverged; see tally.h. */
#include "ring/leader/tally.h"

static bool has_answered(const struct hash_tally *t,
			 const struct gossip_id *node)
{
	for (size_t i = 0; i < t->n; i++)
		if (gossip_id_equal(&t->answers[i].node, node))
			return true;
	return false;
}

void tally_add(struct hash_tally *t, const struct tally_answer *answer)
{
	if (t->n < (answer->is_voter ? TALLY_MAX : TALLY_OTHERS_MAX) &&
	    !has_answered(t, &answer->node))
		t->answers[t->n++] = *answer;
}

bool tally_names(const struct message_verdict *v, const struct gossip_id *node)
{
	for (size_t i = 0; i < v->n; i++)
		if (gossip_id_equal(&v->nodes[i].id, node))
			return true;
	return false;
}

static size_t count_votes(const struct hash_tally *t, uint64_t hash)
{
	size_t n = 0;

	for (size_t i = 0; i < t->n; i++)
		n += t->answers[i].is_voter && t->answers[i].hash == hash;
	return n;
}

static const struct tally_answer *find_majority(const struct hash_tally *t)
{
	for (size_t i = 0; i < t->n; i++)
		if (2 * count_votes(t, t->answers[i].hash) > t->n_voters)
			return &t->answers[i];
	return NULL;
}

static void add_diverged(struct message_verdict *v,
			 const struct gossip_id *node, uint8_t age)
{
	if (v->n < MESSAGE_DIVERGED_MAX)
		v->nodes[v->n++] = (struct message_diverged){*node, age};
}

static void add_nodes_with_other_hash(struct message_verdict *v,
				      const struct hash_tally *t, uint64_t hash)
{
	for (size_t i = 0; i < t->n; i++)
		if (t->answers[i].hash != hash)
			add_diverged(v, &t->answers[i].node, 0);
}

static void keep_until_expired(struct message_verdict *v,
			       const struct message_diverged *node)
{
	if (node->age < TALLY_AGE_MAX)
		add_diverged(v, &node->id, node->age + 1);
}

static struct message_verdict
diverged_without_majority(const struct hash_tally *t,
			  const struct message_verdict *previous)
{
	struct message_verdict v = {.is_tie = true};

	add_diverged(&v, &t->answers[0].node, 0);
	add_nodes_with_other_hash(&v, t, t->answers[0].hash);
	if (v.n > 1)
		return v;
	/* Too few nodes have replied, so keep the previous verdict. */
	v = (struct message_verdict){.is_tie = previous->is_tie};
	for (size_t i = 0; i < previous->n; i++)
		keep_until_expired(&v, &previous->nodes[i]);
	return v;
}

struct message_verdict tally_judge(const struct hash_tally *t,
				   const struct message_verdict *previous)
{
	const struct tally_answer *majority = find_majority(t);
	struct message_verdict v = {0};

	if (majority == NULL)
		return diverged_without_majority(t, previous);
	add_nodes_with_other_hash(&v, t, majority->hash);
	for (size_t i = 0; !previous->is_tie && i < previous->n; i++)
		if (!has_answered(t, &previous->nodes[i].id))
			keep_until_expired(&v, &previous->nodes[i]);
	return v;
}
