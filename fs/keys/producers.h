/* SPDX-License-Identifier: MIT */
/* The producers of a file in submit/: the process that made it and those that
 * wrote to it, as long as they have it open.
 *
 * The kernel reports the close of each copy of the file, and waits for the reply.
 * That it was the last one, it says only afterwards, when close(2) has succeeded.
 * So the process that closes is looked up in /proc: whether a signal has killed
 * it, and whether it has another copy, or a child that may have inherited one.
 * When no producer has the file, the note is whole. A process that cannot be
 * looked up stays a producer. Thread: the loop. */
#ifndef FS_KEYS_PRODUCERS_H
#define FS_KEYS_PRODUCERS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "gossip/base/buf.h"
#include "ring/ring.h"

#define PRODUCERS_MAX 64 /* with so many, any process counts as one for good */

struct producers {
	pid_t all[PRODUCERS_MAX];
	uint8_t n;
	pid_t newest_pid; /* of the machine when the file was made; 0: unknown */
	bool is_written;
	bool lacks_note; /* a process was killed, and nobody has written */
	bool is_stdout;	 /* of the first producer, at its last close */
	/* Meanwhile a process was killed, and nobody has written since. It may
	 * have had the rest of the note. */
	bool is_doubtful;
};

/* The thread tid has made the file. */
void producers_init(struct producers *p, pid_t tid);

/* The thread tid writes to the file. */
void producers_write(struct producers *p, pid_t tid);

enum closing {
	CLOSING_COPY,	   /* more of the note may come */
	CLOSING_REDIRECTS, /* the same: it has become a standard stream */
	CLOSING_WHOLE,
	CLOSING_KILLED,	   /* a producer: the submission is to be withdrawn */
	CLOSING_BYSTANDER, /* another process was killed */
};

/* The thread tid closes a copy of the file submit/name, and waits for us. ino is
 * its inode number, as stat(2) shows it. */
enum closing producers_close(struct producers *p, pid_t tid, const char *name,
			     uint64_t ino);

/* Return whether the thread tid closes its files because a signal has killed it. */
bool producers_is_killed(pid_t tid);

/* Return the operation that ends a submission of which no part is known to be
 * missing, at this feature level. */
enum ring_op_type producers_verdict(const struct producers *p, unsigned level);

/* Save all and n, and restore them. */
void producers_save(const struct producers *p, struct buf *out);
void producers_load(struct producers *p, struct bytes_in *in);

/* The same for is_written, is_stdout and is_doubtful, in one byte that is 0 for
 * an unwritten file, as release 1.1.0 expects. */
uint8_t producers_get_flags(const struct producers *p);
void producers_set_flags(struct producers *p, uint8_t flags);

#endif
