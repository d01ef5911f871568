/* SPDX-License-Identifier: MIT */
#include "fs/daemon/repair/proof.h"

static uint64_t required_barrier(struct proof *p, const struct gossip_id *id)
{
	for (size_t i = 0; i < p->n_seen && i < PROOF_INQUIRIES; i++)
		if (gossip_id_equal(&p->inquiries[i].id, id))
			return p->inquiries[i].barrier;
	struct proof_inquiry *q = &p->inquiries[p->n_seen++ % PROOF_INQUIRIES];

	*q = (struct proof_inquiry){*id, p->last_submitted + 1};
	return q->barrier;
}

static void on_proof_answered(struct ring_request *request)
{
	struct proof *p = request->data;

	p->is_pending = false;
	if (request->rc == 0)
		p->last_committed = p->last_submitted;
}

/* No key has this id, so the entry changes nothing. Every release can apply it. */
static void submit_barrier(struct proof *p, struct ring *ring, uint64_t now_ms)
{
	p->op = (struct ring_op){
		.type = RING_FINISH, .name = "no key", .id = UINT64_MAX};
	p->request = (struct ring_request){
		.ops = &p->op, .n_ops = 1, .cb = on_proof_answered, .data = p};
	p->is_pending = true;
	p->last_submitted++;
	ring_submit(ring, now_ms, &p->request);
}

bool proof_request(struct proof *p, struct ring *ring,
		   const struct gossip_id *inquiry, uint64_t now_ms)
{
	if (required_barrier(p, inquiry) <= p->last_committed)
		return true;
	if (!p->is_pending)
		submit_barrier(p, ring, now_ms);
	return false;
}
