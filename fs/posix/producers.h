/* SPDX-License-Identifier: MIT */
/* Tracks the producers of a file in submit/: the processes that created or
 * wrote to the file and still have it open.
 *
 * The kernel waits for a reply each time a descriptor is closed, but reports
 * the last close only after close(2) has returned. The closing process is
 * therefore inspected (closer.h), to see whether a signal killed it, and whether
 * it or a child may have another descriptor. The note is complete when no
 * producer has the file open. A process that cannot be inspected remains a
 * producer. Thread: the loop. */
#ifndef FS_POSIX_PRODUCERS_H
#define FS_POSIX_PRODUCERS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/posix/closer.h"
#include "gossip/base/buf.h"
#include "ring/ring.h"

#define PRODUCERS_MAX 64 /* once reached, every process counts as a producer */

struct producers {
	pid_t all[PRODUCERS_MAX];
	uint8_t n;
	pid_t newest_pid; /* last pid allocated at creation; 0: unknown */
	bool is_written;
	bool lacks_note; /* a process was killed, and nobody has written */
	bool is_stdout;	 /* was the first producer's stdout at its last close */
	/* A process was killed while is_stdout was set, or an inspection was
	 * abandoned, and nothing was written since. The note may be incomplete. */
	bool is_doubtful;
};

/* The thread tid has made the file. */
void producers_init(struct producers *p, pid_t tid);

/* The thread tid writes to the file. */
void producers_write(struct producers *p, pid_t tid);

enum closing {
	CLOSING_COPY,	   /* more of the note may come */
	CLOSING_REDIRECTS, /* likewise; the file became a standard stream */
	CLOSING_WHOLE,
	CLOSING_KILLED,	   /* a producer was killed: withdraw the submission */
	CLOSING_BYSTANDER, /* another process was killed */
	CLOSING_UNKNOWN, /* the inspection was abandoned: the close must fail */
};

/* Return the question for closer_inspect() about the flush c of the file submit/name,
 * without its done(). ino is the file's inode number, as stat(2) shows it. */
struct closer producers_ask(const struct producers *p, struct call *c,
			    const char *name, uint64_t ino);

/* Record that close, with the answer. */
enum closing producers_close(struct producers *p, const struct closer *closer);

/* Return the operation that ends a submission at this feature level, if no data
 * is known to be missing. */
enum ring_op_type producers_verdict(const struct producers *p, unsigned level);

/* Save all and n, and restore them. */
void producers_save(const struct producers *p, struct buf *out);
void producers_load(struct producers *p, struct bytes_in *in);

/* The same for is_written, is_stdout and is_doubtful, in one byte that is 0 for
 * an unwritten file, as release 1.1.0 expects. */
uint8_t producers_get_flags(const struct producers *p);
void producers_set_flags(struct producers *p, uint8_t flags);

#endif
