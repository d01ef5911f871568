/* SPDX-License-Identifier: MIT */
/* Leaves the unchanged start of a note out of a request, so that a touch or a close sends
 * nothing, and an append only its own bytes.
 *
 * The note must not change before that request is applied. Only this node can change the note
 * of its attempt or open submission, so it suffices to order this node's requests. */
#ifndef RING_NODE_KEPT_NOTE_H
#define RING_NODE_KEPT_NOTE_H

#include "ring/ring.h"

struct ring_pending;

/* Return how many bytes of the note of op need not be sent. op is the first operation of a
 * request that is not pending yet. */
uint32_t kept_note_len(const struct ring *r, const struct ring_op *op);

/* Return whether p must not be sent yet, because it could be applied before an earlier request
 * that keeps a part of the same note. */
bool kept_note_blocks(const struct ring *r, const struct ring_pending *p);

#endif
