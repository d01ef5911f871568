/* SPDX-License-Identifier: MIT */
/* Deferred truncations of notes, by key.
 *
 * After an open with O_TRUNC, readers still get the old note, but it is empty for all open
 * files that write. The first change through any of them applies the truncation:
 *
 *   PENDING -- a change is sent --> SENT -- it is committed --> NONE or OVERTAKEN
 *           <-- it has failed ----
 *
 * A truncation is overtaken if that change came through another file with a truncation of
 * its own. If its file then begins to write at offset 0, that replaces the note again.
 * Otherwise two concurrent `echo >K` would leave a mixture.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_TRUNCATION_H
#define FS_KEYS_TRUNCATION_H

#include "fs/vfs/vfs.h"

/* The numbers are saved in an upgrade. */
enum truncation_state {
	TRUNCATION_NONE,
	TRUNCATION_PENDING,
	TRUNCATION_SENT,
	TRUNCATION_OVERTAKEN,
	TRUNCATION_N_STATES
};

/* A part of each open file of a key. */
struct truncation {
	enum truncation_state state;
	bool has_rival; /* SENT through another file that has truncated */
	/* It concerns other files only while the key has this token, and its note this hash.
	 * So `9>recover/K` for flock(1) ends with the take, and any `>` with a rename. */
	uint64_t token, hash;
	struct truncated_key *key; /* NULL: it was never added */
	struct truncation *prev, *next;
};

/* The note of a key, as it will be after the changes that wait for their commit. */
struct truncation_note {
	const struct ring_key *key;
	struct text text;
	bool is_changing; /* there are such changes */
};

/* Record x, which stays in place until truncation_remove(), for the key id. */
void truncation_add(struct tree *t, struct truncation *x, uint64_t id);
void truncation_remove(struct tree *t, struct truncation *x);
/* Return whether the key id has an open file that has truncated it. */
bool truncation_exists(const struct tree *t, uint64_t id);

uint64_t truncation_hash(const struct text *note);
/* Return whether note is empty for a change through the file of own, which is NULL for a
 * change by path. */
bool truncation_is_pending(const struct tree *t,
			   const struct truncation_note *note,
			   const struct truncation *own);

/* A write or a resize of the key id is sent, through the file of own. is_applied: it has
 * begun with an empty note. */
void truncation_on_change(struct tree *t, uint64_t id, struct truncation *own,
			  bool is_applied);
/* A change of that key's note has been committed, or has failed. */
void truncation_on_result(struct tree *t, uint64_t id, bool is_committed);
/* The whole note is being replaced, so no earlier truncation concerns other files. */
void truncation_on_replaced(struct tree *t, uint64_t id);

#endif
