/* SPDX-License-Identifier: MIT */
/* Keys to submit, as JSON Lines: one object per line, with the members key,
 * note, after, and the attributes that can be given (ringfs.1).
 * Thread: the main one. */
#ifndef FS_CLI_KEYS_JSONL_H
#define FS_CLI_KEYS_JSONL_H

#include "fs/cli/keys/adder.h"
#include "fs/cli/keys/after.h"

#define JSONL_MEMBER(id, name, ...) ", " name
#define JSONL_MEMBERS		    "key, note" ATTRIBUTES(ATTRIBUTE_SKIP, JSONL_MEMBER)

struct jsonl {
	const char *file; /* for messages */
	struct text text;
	const struct new_key *defaults; /* for what a line leaves out */
	bool is_queued;
	uint8_t uses;	/* enum ring_attribute: those that any line has */
	bool has_after; /* in any line */
	struct after_names *names;
};

/* Read the file at path, or stdin for "-", and check each line. path and
 * defaults are borrowed. Exits with 64 if a line is wrong, and with 71 if the
 * file cannot be read. */
void jsonl_read(struct jsonl *j, const char *path,
		const struct new_key *defaults, bool is_queued);

/* Find the dependencies of each line, in the ring or in earlier lines; needed if
 * j->has_after. names is borrowed. Exits with 64 if one is not clear. */
void jsonl_resolve(struct jsonl *j, struct after_names *names);

/* Add the keys of j to a, and release j. */
void jsonl_add(struct jsonl *j, struct adder *a);

#endif
