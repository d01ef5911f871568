/* SPDX-License-Identifier: MIT */
/* What keyfile.c and submission.c share. */
#ifndef FS_KEYS_KEYFILE_IMPL_H
#define FS_KEYS_KEYFILE_IMPL_H

#include "fs/keys/keyfile.h"

/* The data of an open file. */
struct keyfile {
	uint64_t token;
	struct maker *maker;	       /* if this handle made the key */
	struct submission *submission; /* if it did so in submit/ */
	bool is_torn; /* the last write or truncation has failed */
	off_t next;   /* where the last read ended */

	bool replaces;	 /* this file has truncated an existing note */
	struct text old; /* the previous note; charged to the handle */
	uint64_t hash;	 /* of the note after this file's last change */
	int refusal;	 /* error that restored `old`; later writes fail too */
};

/* Return the key of h, or NULL if h may not change it any more. */
const struct ring_key *keyfile_key_of(const struct tree *t,
				      const struct handle *h);

/* Commit the note of key once more as it is, with the flags in c->op. */
void keyfile_resend(struct call *c, const struct ring_key *key,
		    void (*done)(struct call *c, int rc));

/* Return the flags for a note that may still be incomplete. */
static inline uint8_t submission_flags(const struct tree *t)
{
	return ring_level(t->ring) >= RING_LEVEL_1_2 ? RING_FLAG_PARTIAL : 0;
}

#endif
