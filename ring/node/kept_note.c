/* SPDX-License-Identifier: MIT */
#include "ring/node/kept_note.h"

#include <string.h>

#include "gossip/base/util.h"
#include "ring/machine/fence.h"
#include "ring/ring_impl.h"

enum {
	KEPT_MIN = 256, /* less is not worth a search of the pending requests */
};

/* Return the key whose note op replaces, if that note is long enough to be kept. */
static const struct ring_key *find_long_note(const struct ring *r,
					     const struct ring_op *op)
{
	const struct ring_key *key =
		op->type == RING_NOTE ? machine_find_id(r->keys, op->id) : NULL;

	return key != NULL && key->note_len >= KEPT_MIN ? key : NULL;
}

/* Return whether op is refused if the attempt or submission that has written the note ends. */
static bool is_fenced(const struct ring_op *op, const struct ring_key *key)
{
	if (key->submitting)
		return op->args.is_producer && fence_admits(&op->args, key);
	return ring_key_is_running(key) && op->token == key->token;
}

static bool has_pending_write(const struct ring *r, uint64_t id)
{
	for (const struct ring_pending *p = r->requests.first; p; p = p->next)
		for (size_t i = 0; i < p->n_ops; i++)
			if (p->ops[i].id == id && p->ops[i].type == RING_NOTE)
				return true;
	return false;
}

static uint32_t common_prefix_len(const char *a, const char *b, uint32_t len)
{
	uint32_t n = 0;

	if (len == 0 || memcmp(a, b, len) == 0)
		return len;
	while (a[n] == b[n])
		n++;
	return n;
}

uint32_t kept_note_len(const struct ring *r, const struct ring_op *op)
{
	const struct ring_key *key = find_long_note(r, op);

	if (key == NULL || !is_fenced(op, key))
		return 0;
	uint32_t len =
		common_prefix_len(key->note, op->note,
				  (uint32_t)least(key->note_len, op->note_len));

	return len < KEPT_MIN || has_pending_write(r, key->id) ? 0 : len;
}

static bool follows_kept_note(const struct ring *r,
			      const struct ring_pending *p, uint64_t id)
{
	for (const struct ring_pending *q = r->requests.first; q != p;
	     q = q->next)
		if (q->ops[0].id == id && q->ops[0].args.kept_len > 0)
			return true;
	return false;
}

bool kept_note_blocks(const struct ring *r, const struct ring_pending *p)
{
	for (size_t i = 0; i < p->n_ops; i++)
		if (find_long_note(r, &p->ops[i]) != NULL &&
		    follows_kept_note(r, p, p->ops[i].id))
			return true;
	return false;
}
