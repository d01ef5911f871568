/* SPDX-License-Identifier: MIT */
/* What is recorded about the files of a command, and its text form. Pure. */
#ifndef FS_BATCH_REUSE_FINGERPRINT_H
#define FS_BATCH_REUSE_FINGERPRINT_H

#include <stdint.h>

#include "gossip/base/textfile.h"

#define FINGERPRINT_FILES    96
#define FINGERPRINT_ANY_NODE UINT32_MAX /* matches every record; not stored */

/* These characters are stored. */
enum file_role {
	FILE_ABSENT = '-',
	FILE_INPUT = 'i',
	FILE_PROGRAM = 'p', /* or a script */
	FILE_COPY = 'k', /* of an input, on the node that submitted the item */
	FILE_OUTPUT = 'o',
	FILE_COMMON_OUTPUT = 'c', /* other items may write to it, too */
	FILE_DIRECTORY = 'd',	  /* an output whose contents are not known */
	/* These are notes, which are stored in addition to a file's record. */
	FILE_MODIFIED =
		'm',	    /* while its command ran, perhaps by someone else */
	FILE_PRESENT = 'e', /* when the batch ended; version 0: it was empty */
};

/* One file as one node has seen it. The numbers are hashes; 0 is unknown. */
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

/* Append f to out as one word, followed by a NUL. */
void fingerprint_format(const struct fingerprint *f, struct text *out);

/* Text that is not valid gives an empty fingerprint. */
void fingerprint_parse(struct fingerprint *f, struct span text);

#endif
