/* SPDX-License-Identifier: MIT */
/* Keys that came with another node's store, and may have been made by a request
 * of ours that has no answer yet. They are hidden until it has one: if its caller
 * no longer waits, the key is parked, and that must not happen to a key that
 * was shown (holes 24).
 *
 * All requests that may have made such a key have a lower number than
 * ring.doubt_seq, which is 0 if there is none. */
#include "ring/ring_impl.h"

void doubt_on_replaced(struct ring *r, const struct machine *old)
{
	size_t n;

	if (r->requests.first == NULL)
		return;
	uint64_t *ids = machine_list_all(r->keys, &n);

	for (size_t i = 0; i < n; i++) {
		struct ring_key *key = machine_find_id(r->keys, ids[i]);

		if (key->state != RING_DONE &&
		    machine_find_id(old, ids[i]) == NULL &&
		    request_may_have_made(r, key, NULL)) {
			key->hidden |= HIDDEN_DOUBT;
			r->doubt_seq = r->requests.next_seq;
		}
	}
	free(ids);
}

/* Operation i of p was answered, and may have made a doubtful key. If it did
 * not, the key stays hidden while another unanswered request may have made
 * it. */
static void settle(struct ring *r, const struct ring_pending *p, size_t i,
		   const struct machine_answer *a)
{
	struct ring_key *key = request_key(r, &p->ops[i]);

	if (key == NULL || !(key->hidden & HIDDEN_DOUBT))
		return;
	bool has_made = a->rc == 0 && a->id == key->id;

	if (!has_made && request_may_have_made(r, key, p))
		return;
	if (has_made && request_is_unwanted(r, p, i, a))
		key->hidden = (key->hidden & (uint8_t)~HIDDEN_DOUBT) |
			      HIDDEN_ABANDONED;
	else
		view_unmark(r, key, HIDDEN_DOUBT);
}

void doubt_on_answer(struct ring *r, const struct ring_pending *p,
		     const struct machine_answer *answers)
{
	for (size_t i = 0; r->doubt_seq != 0 && i < p->n_ops; i++)
		if (p->ops[i].type == RING_CLAIM ||
		    p->ops[i].type == RING_SUBMIT)
			settle(r, p, i, &answers[i]);
}

/* Show the keys that are still in doubt when all requests that may have made
 * them are gone. Some never get an answer: those of a life that is over. */
void doubt_run(struct ring *r)
{
	const struct ring_pending *first = r->requests.first;
	size_t n;
	uint64_t *ids;

	if (r->doubt_seq == 0 || (first != NULL && first->seq < r->doubt_seq))
		return;
	r->doubt_seq = 0;
	ids = machine_list_all(r->keys, &n);
	for (size_t i = 0; i < n; i++)
		view_unmark(r, machine_find_id(r->keys, ids[i]), HIDDEN_DOUBT);
	free(ids);
}
