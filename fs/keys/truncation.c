/* SPDX-License-Identifier: MIT */
#include "fs/keys/truncation.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>
#include <xxhash.h>

struct truncated_key {
	uint64_t id;
	struct truncation *all; /* never empty */
	UT_hash_handle hh;
};

static struct truncation *first_of(const struct tree *t, uint64_t id)
{
	struct truncated_key *key = NULL;

	HASH_FIND(hh, t->truncated_keys, &id, sizeof(id), key);
	assert(key == NULL || key->all != NULL);
	return key != NULL ? key->all : NULL;
}

void truncation_add(struct tree *t, struct truncation *x, uint64_t id)
{
	const struct truncation *other = first_of(t, id);

	assert(x->key == NULL);
	x->key = other != NULL ? other->key : xcalloc(1, sizeof(*x->key));
	if (other == NULL) {
		x->key->id = id;
		HASH_ADD(hh, t->truncated_keys, id, sizeof(id), x->key);
	}
	DL_APPEND(x->key->all, x);
}

void truncation_remove(struct tree *t, struct truncation *x)
{
	struct truncated_key *key = x->key;

	if (key == NULL)
		return;
	DL_DELETE(key->all, x);
	x->key = NULL;
	if (key->all != NULL)
		return;
	HASH_DEL(t->truncated_keys, key);
	free(key);
}

bool truncation_exists(const struct tree *t, uint64_t id)
{
	return first_of(t, id) != NULL;
}

/* hash_bytes() would give another result after an upgrade. */
uint64_t truncation_hash(const struct text *note)
{
	return note->len > 0 ? XXH3_64bits(note->base, note->len) : 0;
}

/* The result of an interrupted change is not reported, so SENT can outlast it. */
static bool is_unapplied(const struct truncation *x,
			 const struct truncation_note *note)
{
	return x->state == TRUNCATION_PENDING ||
	       (x->state == TRUNCATION_SENT && !note->is_changing);
}

/* The last close of another file that has truncated the note may have emptied it. */
static bool concerns_others(const struct truncation *x,
			    const struct truncation_note *note)
{
	return x->token == note->key->token &&
	       (note->text.len == 0 || x->hash == truncation_hash(&note->text));
}

bool truncation_is_pending(const struct tree *t,
			   const struct truncation_note *note,
			   const struct truncation *own)
{
	for (const struct truncation *x = first_of(t, note->key->id); x != NULL;
	     x = x->next)
		if (is_unapplied(x, note) &&
		    (x == own || concerns_others(x, note)))
			return true;
	return false;
}

void truncation_on_change(struct tree *t, uint64_t id, struct truncation *own,
			  bool is_applied)
{
	bool has_truncated = own != NULL && own->state != TRUNCATION_NONE;

	if (has_truncated)
		own->state = is_applied ? TRUNCATION_SENT : TRUNCATION_NONE;
	if (!is_applied)
		return;
	for (struct truncation *x = first_of(t, id); x != NULL; x = x->next) {
		if (x->state == TRUNCATION_PENDING)
			x->state = TRUNCATION_SENT;
		if (x->state == TRUNCATION_SENT)
			x->has_rival = has_truncated && x != own;
	}
}

void truncation_on_result(struct tree *t, uint64_t id, bool is_committed)
{
	for (struct truncation *x = first_of(t, id); x != NULL; x = x->next) {
		if (x->state != TRUNCATION_SENT)
			continue;
		if (!is_committed)
			x->state = TRUNCATION_PENDING;
		else
			x->state = x->has_rival ? TRUNCATION_OVERTAKEN
						: TRUNCATION_NONE;
	}
}

void truncation_on_replaced(struct tree *t, uint64_t id)
{
	for (struct truncation *x = first_of(t, id); x != NULL; x = x->next)
		x->token = 0;
}
