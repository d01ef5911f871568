/* SPDX-License-Identifier: MIT */
/* Keys to submit, as JSON Lines: one object per line, with the members key,
 * note, priority, at and after (ringfs.1). Thread: the main one. */
#ifndef FS_CLI_KEYS_JSONL_H
#define FS_CLI_KEYS_JSONL_H

#include "fs/cli/keys/adder.h"

/* Add the keys in the file at path, or on stdin for "-", to a. What a line
 * leaves out is as in defaults. Exits with 64 if a line is wrong, and with 71 if
 * the file cannot be read. */
void jsonl_read(const char *path, const struct new_key *defaults,
		struct adder *a);

#endif
