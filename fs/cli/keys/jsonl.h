/* SPDX-License-Identifier: MIT */
/* Keys to submit, as JSON objects (json_stream.h) with the members key,
 * note, after, and the attributes that can be given (ringfs.1).
 * Thread: the main one. */
#ifndef FS_CLI_KEYS_JSONL_H
#define FS_CLI_KEYS_JSONL_H

#include "fs/cli/keys/adder.h"
#include "fs/cli/keys/after.h"
#include "fs/cli/wait/spill.h"

#define JSONL_MEMBER(id, name, ...) ", " name
#define JSONL_MEMBERS		    "key, note" ATTRIBUTES(ATTRIBUTE_SKIP, JSONL_MEMBER)

struct jsonl {
	const struct new_key *defaults; /* for members that a line omits */
	struct after_names *names;
	bool is_queued;
	uint8_t uses;	    /* mask of enum ring_attribute, for all lines */
	bool has_after;	    /* some line has dependencies */
	const char **files; /* for messages */
	size_t n_files;
	struct spill lines; /* validated lines */
};

/* defaults and names are borrowed. */
void jsonl_init(struct jsonl *j, const struct new_key *defaults,
		struct after_names *names, bool is_queued);

/* Read the file at path, or stdin for "-", and check each line. path is borrowed.
 * Exits with 64 if a line is wrong, and with 71 if the file cannot be read. */
void jsonl_read(struct jsonl *j, const char *path);

/* Resolve each line's dependencies against the ring and earlier lines. Required
 * if j->has_after. Exits with status 64 if one cannot be resolved. */
void jsonl_resolve(struct jsonl *j);

/* Add the keys of j to a, and release j. */
void jsonl_add(struct jsonl *j, struct adder *a);

#endif
