/* SPDX-License-Identifier: MIT */
/* Decides how long a request waits for a quorum (rule 46).
 *
 * While the lease lasts, nobody else can get the keys that run on this node. Refusing their
 * checkpoints and results would only make finished work run again, so those wait instead.
 *
 * The end of the wait is fixed when the request is submitted. Later renewals must not move it:
 * a lease needs no disk, so it can go on for ever while the log is stuck. */
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

/* A wait ends this long before the lease does, so that its caller still finds the key. After
 * EROFS, rm(1) looks for the file again, and with -f it reports success if there is none. */
#define LAST_LOOK_MS 100

static bool is_checkpoint(const struct ring_op *op)
{
	return op->type == RING_NOTE || op->type == RING_SET;
}

bool ring_op_may_wait(const struct ring *r, const struct ring_op *op)
{
	bool gives_up =
		machine_op_is(op->type, OP_RELEASES) || op->type == RING_CANCEL;

	if (r->log.is_alone || (!gives_up && !is_checkpoint(op)))
		return false;
	const struct ring_key *key = request_key(r, op);

	return key != NULL && key->holder == r->life.self &&
	       ring_key_is_running(key);
}

uint32_t patience_ms(const struct ring *r, const struct ring_request *req)
{
	if (!req->is_patient || !r->views.shows)
		return 0;
	uint64_t ms = ring_lease_ms(r, r->now_ms);
	uint64_t keeps_ms = ring_keeps_ms(r, r->now_ms);

	ms -= least(ms, LAST_LOOK_MS);
	for (size_t i = 0; i < req->n_ops; i++) {
		if (!ring_op_may_wait(r, &req->ops[i]))
			return 0;
		/* A command that is blocked in a call cannot handle its SIGTERM. */
		if (is_checkpoint(&req->ops[i]))
			ms = least(ms,
				   keeps_ms - least(keeps_ms, req->notice_ms));
	}
	return (uint32_t)ms;
}

bool ring_has_patient_request(const struct ring *r)
{
	for (const struct ring_pending *p = r->requests.first; p; p = p->next)
		if (p->req != NULL && p->transit.patient_until_ms > r->now_ms)
			return true;
	return false;
}
