/* SPDX-License-Identifier: MIT */
/* The names of the open files in leaders/.
 *
 * A file is identified by the id of the election for which it was opened. The
 * ring may evict that election while the file is open. The file then refers to
 * whichever election has the same name, so the name is kept here. After an
 * explicit removal, the file refers to nothing. Thread: the loop. */
#ifndef FS_ELECTION_NAMES_H
#define FS_ELECTION_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct election_name; /* a table; NULL is the empty one */

/* Count one more open file of the election id. name is copied; NULL means that
 * it is unknown. */
void election_names_hold(struct election_name **table, uint64_t id,
			 const char *name);

/* Count one open file less, and drop the name with the last one. */
void election_names_release(struct election_name **table, uint64_t id);

/* Set the name of id, which is held, to a copy of the len bytes at name. */
void election_names_learn(struct election_name *table, uint64_t id,
			  const char *name, size_t len);

/* Drop the name of id, because the election was removed on purpose. */
void election_names_forget(struct election_name *table, uint64_t id);

bool election_names_is_held(struct election_name *table, uint64_t id);

/* Get the name of id, or NULL. It is borrowed until the table changes. */
const char *election_names_find(struct election_name *table, uint64_t id);

#endif
