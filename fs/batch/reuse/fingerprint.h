/* SPDX-License-Identifier: MIT */
/* A fingerprint records the role and version of each file that a command names.
 * This file defines it and its text encoding. No I/O. */
#ifndef FS_BATCH_REUSE_FINGERPRINT_H
#define FS_BATCH_REUSE_FINGERPRINT_H

#include <stdint.h>

#include "gossip/base/textfile.h"

#define FINGERPRINT_FILES 96
/* A wildcard for file_state.node, which matches a record made by any node. It
 * is never stored. */
#define FINGERPRINT_ANY_NODE UINT32_MAX

/* How a command uses a file. The values are stored, so they must not change. */
enum file_role {
	FILE_ABSENT = '-',
	FILE_INPUT = 'i',
	FILE_PROGRAM = 'p', /* an executable or a script */
	FILE_COPY = 'k',    /* the submitting node's copy of an input */
	FILE_OUTPUT = 'o',
	/* An output that other items may write to as well. */
	FILE_COMMON_OUTPUT = 'c',
	/* An output directory, whose contents are not tracked. */
	FILE_DIRECTORY = 'd',

	/* The remaining roles mark extra entries, which are stored in addition
	 * to a file's main record. */

	/* The file changed while its command ran, perhaps by another process. */
	FILE_MODIFIED = 'm',
	/* The file existed when the batch ended. Version 0 means that it was
	 * empty. */
	FILE_PRESENT = 'e',
};

/* The state of one file, as seen by one node. The numbers are hashes, and 0
 * means unknown. */
struct file_state {
	enum file_role role;
	uint32_t path, node, disk; /* from fingerprint_id() */
	uint64_t version;	   /* from fingerprint_hash() */
};

struct fingerprint {
	struct file_state files[FINGERPRINT_FILES];
	size_t n;
};

/* These hashes are the same on all machines, and never 0. */
uint64_t fingerprint_hash(const void *bytes, size_t n);
uint32_t fingerprint_id(const char *name);

/* Add a file, unless f is full. */
void fingerprint_add(struct fingerprint *f, struct file_state file);

/* Append the text encoding of f, which has no spaces, and a NUL to out. */
void fingerprint_format(const struct fingerprint *f, struct text *out);

/* Decode text into f. If text is invalid, f is left empty. */
void fingerprint_parse(struct fingerprint *f, struct span text);

#endif
