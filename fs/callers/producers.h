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
#ifndef FS_CALLERS_PRODUCERS_H
#define FS_CALLERS_PRODUCERS_H

#include <stdint.h>
#include <sys/types.h>

#include "fs/callers/closer.h"
#include "gossip/base/buf.h"
#include "ring/ring.h"

/* The most producers tracked per file. Once the list is full, every process is
 * treated as a producer. */
#define PRODUCERS_MAX 64

struct producers {
	pid_t all[PRODUCERS_MAX];
	uint8_t n;
	/* The last pid allocated when the file was created, or 0 if unknown. */
	pid_t newest_pid;
	bool is_written;
	/* A process that had the file open was killed, and nothing has been written. */
	bool lacks_note;
	/* The file was still the stdout of the first producer after its latest close. */
	bool is_stdout;
	/* A process was killed while is_stdout was set, or an inspection was
	 * abandoned, and nothing was written since. The note may be incomplete. */
	bool may_be_incomplete;
};

/* Initialize p for a file that the thread tid has created. */
void producers_init(struct producers *p, pid_t tid);

/* Record that the thread tid writes to the file. */
void producers_write(struct producers *p, pid_t tid);

enum closing {
	/* The note may be incomplete, for example because another descriptor for the
	 * file may still be open. */
	CLOSING_UNFINISHED,
	/* The producer still has the file as a standard stream, as after a shell
	 * redirection. */
	CLOSING_REDIRECTS,
	CLOSING_WHOLE,
	CLOSING_KILLED,	   /* a producer was killed: withdraw the submission */
	CLOSING_BYSTANDER, /* a process that is not a producer was killed */
	CLOSING_UNKNOWN, /* the inspection was abandoned: the close must fail */
};

/* Build the argument of closer_inspect() for the FLUSH request c of the file
 * submit/name, whose st_ino is ino. The caller must still set done(). */
struct closer producers_ask(const struct producers *p, struct call *c,
			    const char *name, uint64_t ino);

/* Update p with the result of closer_inspect(), and return what the close means for the
 * submission. */
enum closing producers_close(struct producers *p, const struct closer *closer);

/* Choose the operation to commit after the file's last close: RING_PARK if the note
 * may be incomplete, otherwise RING_OFFER. Do not call this if the note is known to be
 * incomplete. */
enum ring_op_type producers_verdict(const struct producers *p);

/* Save and load the list of producers in an upgrade. */
void producers_save(const struct producers *p, struct buf *out);
void producers_load(struct producers *p, struct bytes_in *in);

/* Encode and decode is_written, is_stdout and may_be_incomplete as one byte, for an upgrade.
 * The byte is 0 for an unwritten file. */
uint8_t producers_get_flags(const struct producers *p);
void producers_set_flags(struct producers *p, uint8_t flags);

#endif
