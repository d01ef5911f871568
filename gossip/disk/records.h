/* SPDX-License-Identifier: MIT */
/* What gossip/ keeps on disk: DIR/gossip/records.db, an SQLite database that an
 * administrator may inspect while no daemon runs, or in a copy of the folder
 * (records.c has its tables):
 *
 *	sqlite3 -readonly DIR/gossip/records.db 'SELECT name, value FROM records'
 *
 * Only changes are written, one transaction after the other. Everything in it
 * can be recovered from other members, except their addresses, and records that
 * nobody else has received yet. So a damaged file does not prevent a start: it
 * is set aside as DIR/gossip.damaged-N, and its intact rows are taken over.
 * SQLite finds damage in its own structure, and every row has a checksum.
 *
 * Thread: the loop; records_write(), records_check(), records_renew() and
 * records_shut() run on a worker, one at a time, and no other function may run
 * meanwhile. Private to gossip/. */
#ifndef GOSSIP_DISK_RECORDS_H
#define GOSSIP_DISK_RECORDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/gossip.h"

struct records;
struct records_batch;

/* A member as it was last heard. */
struct records_member {
	struct gossip_id id;
	const char *address; /* for human readers; the facts contain it, too */
	uint64_t seen_s;     /* wall clock */
	uint64_t version;    /* of the facts */
	const uint8_t *facts;
	size_t len;
};

/* A record; or with version 0 a life of a member, and how much of it is
 * known. */
struct records_row {
	const char *kind; /* class of the record: model, events or traits */
	struct gossip_id member;
	uint64_t life, version;
	uint64_t max, gc, heard; /* of a life */
	/* The body consists of a head, whose last byte is the length of the
	 * name, then the name and the value. */
	const uint8_t *body; /* borrowed for the call */
	size_t len, head_len;
	bool is_deleted;
};

/* A log of events as it is shown: lines in order of arrival. */
struct records_log {
	uint64_t id; /* never reused */
	const char *topic;
	bool is_former; /* it was rotated out */
};

struct records_line {
	uint64_t log, number; /* from 1 */
	uint64_t at_us;	      /* wall clock */
	const uint8_t *bytes; /* borrowed for the call */
	size_t len;
};

struct records_load {
	void (*on_log)(void *data, const struct records_log *log);
	void (*on_line)(void *data, const struct records_line *line);
	void (*on_member)(void *data, const struct records_member *m);
	/* Called for all lives first, then for the records in the order in
	 * which they were put. */
	void (*on_row)(void *data, const struct records_row *row);
	void *data;
	char *note;  /* GOSSIP_ERRMSG_SIZE; what became of a damaged
		      * file, or "" */
	bool is_new; /* gives: the file is new and empty */
};

/* Open DIR/gossip, create it if it is missing, and report everything that is in
 * it. Blocks. 0; else errmsg is filled: -EACCES, -ENOSPC, -EROFS, ... */
int records_open(const char *dir, struct records_load *load,
		 struct records **out, char errmsg[GOSSIP_ERRMSG_SIZE]);
/* Close the file. From the first write on, only the thread that writes may do
 * this, as it may have a descriptor table of its own. */
void records_shut(struct records *r);
void records_close(struct records *r); /* accepts NULL; releases r */
/* Read the whole file, between two transactions. 0; -EUCLEAN: it is damaged or was
 * removed; another negative errno: it cannot be opened. */
int records_check(struct records *r);
/* Set the file aside, because it was found damaged, and begin an empty one.
 * 0 or a negative errno; note says what became of it. */
int records_renew(struct records *r, char note[GOSSIP_ERRMSG_SIZE]);

/* A batch of changes, written in this order as one transaction. Everything is
 * copied. More changes may be put after a piece was written. */
struct records_batch *records_begin(void);
void records_put_member(struct records_batch *b,
			const struct records_member *m);
void records_drop_members(struct records_batch *b); /* all */
void records_put(struct records_batch *b, const struct records_row *row);
/* Identified by kind, member, life and version. */
void records_drop(struct records_batch *b, const struct records_row *row);
void records_put_log(struct records_batch *b, const struct records_log *log);
void records_drop_log(struct records_batch *b,
		      uint64_t id); /* with its lines */
void records_put_line(struct records_batch *b, const struct records_line *line);
bool records_is_empty(const struct records_batch *b);
/* Write the changes since the last piece. With is_last, commit everything
 * durably. Thread: worker.
 *
 * 0; -ENOSPC, -EIO, -EAGAIN, ...: nothing was changed, and the next piece
 * contains the whole batch; -EUCLEAN: see records_renew(). */
int records_write(struct records *r, struct records_batch *b, bool is_last);
void records_end(struct records_batch *b); /* accepts NULL */

#endif
