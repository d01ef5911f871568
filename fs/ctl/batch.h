/* SPDX-License-Identifier: MIT */
/* The language of ctl: parses a stream of bytes into verbs and keys, and
 * formats the answers.
 *
 * Two forms (ringfs-ctl.5), chosen by how the file was opened:
 *
 *   lines   write-only: each complete line is a verb with its arguments. Bytes
 *           after the last newline wait for the rest of their line.
 *   whole   read-write: nothing is parsed before batch_end(). The first record
 *           may be a bare `claim`, `submit`, `finish`, `keep` or `force`; then
 *           all others are names. Otherwise each record is a verb with its
 *           arguments. Records end with a NUL if the batch contains one (but
 *           the first may end with a newline), else with a newline. The last
 *           record need not be terminated.
 *           After the first line `records`, each record is one of record.h: its
 *           word is a verb about a key, without -at, and its fields are the
 *           arguments. Answers end with a NUL.
 *
 * Records that end with a newline are lines as in gossip/base/textfile.h: a byte
 * order mark and carriage returns around them are dropped, unless has_key()
 * knows the name with them. Records that end with a NUL are exact.
 *
 * The name of a key is everything after a single space: it may contain spaces
 * and, between NULs, newlines. The stream may be cut anywhere. This code knows
 * nothing of rings and files. Thread: any. */
#ifndef FS_CTL_BATCH_H
#define FS_CTL_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/ctl/record.h"
#include "fs/vfs/bounds.h"
#include "gossip/base/text.h"

#define BATCH_PART_BYTES (2 << 20)

enum batch_verb {
	BATCH_CLAIM,
	BATCH_SUBMIT,
	BATCH_OFFER, /* claim, and offer it to this node */
	BATCH_ONCE,  /* add it for `ringfs once` */
	BATCH_FINISH,
	BATCH_RETRY,  /* a parked or done key */
	BATCH_UNPARK, /* a parked key only */
	BATCH_REMOVE, /* a parked or done key */
	BATCH_KEEP,   /* finish and remember */
	BATCH_TAKE,
	BATCH_GIVE,
	BATCH_RETURN,  /* give back without having begun */
	BATCH_DECLINE, /* the same, with a reason */
	BATCH_PARK,
	BATCH_OPEN, /* offer on all nodes */
	BATCH_LET,  /* let go of a key of release/ */
	BATCH_SET,  /* set attributes; only as a record */
	BATCH_CANCEL,
	BATCH_FORCE,	/* finish, whichever node holds it */
	BATCH_MEMORY,	/* limit the memory of all keys; the name is a number */
	BATCH_PATIENCE, /* that of the top level; the name is its value */
	BATCH_ADMIN,	/* a verb about the node: see item.admin */
};

/* A request about one key. */
struct batch_item {
	enum batch_verb verb;
	uint64_t token; /* for verbs that end in -at; else 0 */
	/* Borrowed from the batch; terminated by a NUL. For BATCH_ADMIN it is
	 * everything after the verb, and may be empty. */
	const char *name;
	size_t len;
	/* The reason, for verbs that give back and park; borrowed likewise. ""
	 * if there is none. */
	const char *why;
	struct span fields; /* of its record, borrowed likewise; or empty */
	bool is_in_queue;
	const char *admin; /* the verb, a static string; or NULL */
	/* 0; -EINVAL, -ENAMETOOLONG: the name is not valid for a key. The
	 * caller may set other errors, which also mean that nothing is to be
	 * done. */
	int rc;
};

struct batch {
	char *base; /* records; when one is read, a NUL is put after it */
	size_t len, cap;
	size_t at; /* beginning of the next record */
	size_t n_newlines, n_nuls;
	bool whole, ended, named; /* named: records are names for verb */
	enum batch_verb verb;
	char *strings; /* for records: their names and reasons, terminated */
	size_t strings_len;
	bool is_in_queue; /* may be set before batch_next() */
	/* Says whether a key exists. May be set before batch_next(). */
	bool (*has_key)(const void *data, const char *name);
	const void *data;
};

/* Begin an empty stream, in the whole form or in that of lines. */
void batch_init(struct batch *b, bool whole);
/* Release the memory. */
void batch_finish(struct batch *b);
/* Return to the state after batch_init(): forget everything that was not read
 * yet. */
void batch_reset(struct batch *b);

/* Add the next n bytes; copied. 0; on an error, this stream is unusable:
 *
 * -EINVAL  a line is longer than BATCH_LINE_MAX
 * -EFBIG   more than BATCH_BYTES_MAX bytes, or BATCH_OPS_MAX records
 * -ENOMEM */
int batch_feed(struct batch *b, const void *bytes, size_t n);

/* The input is complete: a whole batch can be read now. */
void batch_end(struct batch *b);

/* Get the next item. 1; 0 if there is none (yet); -EINVAL: unknown verb, bad
 * arguments, or a record longer than BATCH_LINE_MAX. */
int batch_next(struct batch *b, struct batch_item *item);

/* Return how many operations of the ring item needs: 0, 1 or 2. */
size_t batch_n_ops(const struct batch_item *item);

/* Return how many of the n items, from the first on, fit into one request of
 * the ring, and store their number of operations in *n_ops. A request has at
 * most RING_OPS_MAX operations, its records about BATCH_PART_BYTES, and all or
 * none of its items are BATCH_FORCE. The result is above 0 if n is. */
size_t batch_part(const struct batch_item *items, size_t n, size_t *n_ops);

/* Return the error for the items that are not sent because a commit before them has
 * failed with rc. Their outcome is known, even if that of the commit is not. */
int batch_unsent_rc(int rc);

/* Add the answer to item: "ok K", "EEXIST K". It is terminated like the records
 * of the batch. */
void batch_answer(const struct batch *b, const struct batch_item *item, int rc,
		  struct text *out);

/* Add a line of help for each verb. */
void batch_help(struct text *out);

/* Return "EEXIST" for EEXIST and -EEXIST, "ok" for 0, and "EIO" for errors that
 * ringfs-ctl(5) does not name. */
const char *batch_errno_name(int err);

#endif
