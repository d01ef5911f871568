/* SPDX-License-Identifier: MIT */
/* The log on disk: entries, term and vote, in preallocated segments.
 *
 * A segment is a file dir/wal/NNNNNNNNNNNNNNNN.seg (its number in hex, from 1).
 * It is filled with zeros and flushed before it is used. So an append costs one
 * flush: it changes no file size, and allocates no block unless the file system
 * copies on write. wal_format.c describes the format field by field.
 *
 * One append is one batch, the unit that a crash may tear. A batch that did not
 * reach the disk complete and was not flushed is cut off: nobody had been told
 * that it was written. Any other damage, even a flipped bit in the last batch,
 * is reported with file and offset. wal_salvage() drops it if the store has all
 * entries up to there.
 *
 * An entry replaces everything that earlier batches held at its index and
 * above. That is how a conflicting tail is cut, without a separate call.
 *
 * Thread: wal_open runs on the loop's thread while nothing else runs. The other
 * functions run on the log's worker, but wal_prepare and wal_trim on the
 * store's worker: these two only touch files that the log's worker does not use
 * yet, or has finished with. */
#ifndef RING_DISK_WAL_H
#define RING_DISK_WAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "ring/ring.h"

#define WAL_SEGMENT_BYTES (8u << 20) /* default size of a segment */

#define WAL_DAMAGED_DIR "damaged-log" /* beside dir/wal: see wal_salvage() */

struct wal;

/* Return whether rc, an error of wal_open() or store_open(), means that a file
 * is damaged, missing, outdated or foreign. Other errors, such as a full disk or
 * a denied access, say nothing about the files. */
bool wal_is_damage(int rc);
struct witness;

struct wal_entry {
	uint64_t index, term;
	uint8_t type; /* not interpreted here */
	const void *data;
	size_t len; /* at most 64 MiB; a large one gets its own segment */
};

struct wal_config {
	const char *dir;	  /* borrowed during wal_open */
	struct gossip_id cluster; /* written into every segment, and checked */
	struct gossip_id node;	  /* the same */
	uint64_t server;	  /* raft id of a new log; 0: a random one */
	uint32_t generation;	  /* of a new log */
	size_t segment_bytes;	  /* of new segments; a multiple of 4096 */
	bool has_witness; /* check it, and keep it up to date: witness.h */
};

/* What wal_open has found. All of it is flushed. */
struct wal_found {
	uint64_t term, vote;
	uint64_t server;     /* raft id; made at random with a new log */
	uint32_t generation; /* see wal_next_generation() */
	uint64_t first;	     /* index of entry[0]; the entries are consecutive.
			      * Without entries: the last index + 1 */
	struct wal_entry *entry; /* data points into memory of its own, which
				  * wal_found_finish() releases */
	size_t n_entries;
	uint64_t torn_bytes; /* bytes cut off the tail, to be reported */
};
void wal_found_finish(struct wal_found *f);

/* Open dir/wal. If there is none and create is set, make it. A torn tail is cut
 * off. If the first segments are missing, found->first is higher than the
 * caller has trimmed: the caller must check that.
 * 0; else nothing was changed, and errmsg (RING_ERRMSG_SIZE) has one sentence
 * with the file, and the offset if there is one:
 * -EUCLEAN damaged; -ENOENT a segment, or the whole log, is missing;
 * -EXDEV another cluster's or node's; -EPROTONOSUPPORT another version's;
 * -ESTALE older than its witness; -ENOSPC; -EIO; -EACCES ... */
int wal_open(const struct wal_config *config, bool create, struct wal **out,
	     struct wal_found *found, char *errmsg);

/* Check the log as wal_open would, but change nothing: another process may be
 * appending to it. Errors as above. */
int wal_check(const struct wal_config *config, char *errmsg);

/* What the store knows about the beginning of the log. */
struct wal_cover {
	uint64_t index;		   /* it has all entries up to this one */
	uint64_t only_voter;	   /* raft id; 0 if there are several voters */
	uint64_t only_voter_since; /* index of that configuration */
};

/* Drop the beginning of a damaged log that is not open, if that loses nothing. The
 * old segments are moved to dir/WAL_DAMAGED_DIR.
 * 0; -EUCLEAN: something would be lost, or there is no damage; -ENOSPC; -EIO ... */
int wal_salvage(const struct wal_config *config, const struct wal_cover *cover,
		bool is_dry_run);

/* Correct a log that is not open, and in which exactly one byte is wrong. The
 * checksum identifies that byte. 0; -EUCLEAN: that is not the case; -EIO ... */
int wal_correct(const struct wal_config *config, bool is_dry_run);

/* Read whose log is in dir, from any segment with a sound header. False: there
 * is none. */
bool wal_owner(const char *dir, struct gossip_id *cluster,
	       struct gossip_id *node);

/* Append n consecutive entries as one batch. They are on disk after the next
 * wal_sync().
 *
 * 0
 * -ENOSPC     the disk is full, or an earlier entry did not fit. Nothing was
 *             appended, but a part may be on disk, as after a crash. So either
 *             repeat the same call when there is room, or append nothing more
 * -EMSGSIZE   more than 1 GiB; nothing was written
 * -EIO, ...   what is on disk is unknown: stop. All later calls give -EIO */
int wal_append(struct wal *w, const struct wal_entry *entries, size_t n);

/* Record term and vote, as a batch of its own. Errors, and the need for a
 * flush, are as in wal_append, except that any call may follow -ENOSPC. */
int wal_set_vote(struct wal *w, uint64_t term, uint64_t vote);

/* A generation is the number of recoveries, followed by random bits: if
 * recover-quorum is run on two nodes, their generations differ, too. */
#define WAL_GENERATION_BITS 16
uint32_t wal_next_generation(uint32_t generation);

/* Append entry and raise the generation, as one batch: after a crash both are
 * there, or neither is. Errors as in wal_append. */
int wal_recover(struct wal *w, const struct wal_entry *entry,
		uint32_t generation);

/* Begin the log anew at index first, after a snapshot has replaced it: the
 * entries before first no longer count; term and vote do. On disk when this
 * returns 0. After a crash the log is either as it was or begun anew. Errors as
 * in wal_append. */
int wal_restart(struct wal *w, uint64_t first);

/* Flush what was appended: with one fdatasync, or none if there is nothing to
 * flush. 0; -ENOSPC: it may not be on disk, call again when there is room;
 * -EIO, ...: stop; -ENOENT: the log was removed. */
int wal_sync(struct wal *w);

/* Return whether somebody has deleted a segment before the current one. */
bool wal_has_lost_segment(struct wal *w);

/* Get the room for appends in the current and the spare segment, in bytes. A
 * batch takes 40 bytes plus 22 per entry, besides the entries' data, rounded up
 * to a multiple of 64. Thread: any. */
size_t wal_room(const struct wal *w);

/* Is there a spare segment? Thread: any. */
bool wal_has_spare(const struct wal *w);

/* Make the spare segment if there is none: a flushed file of zeros. 0; -ENOSPC,
 * -EIO: there is none, and the log is as it was. Meanwhile only an append that
 * needs a new segment has to wait. */
int wal_prepare(struct wal *w);

/* Remove the oldest segments, as far as all their entries are below index. No
 * entry below index may be appended afterwards. 0 or -EIO. */
int wal_trim(struct wal *w, uint64_t index);

/* Get the size of all segments on disk, in bytes. Thread: any. */
uint64_t wal_bytes(const struct wal *w);

/* Get the log's witness, which is borrowed until wal_close(). */
const struct witness *wal_witness(const struct wal *w);

void wal_close(struct wal *w); /* flushes; accepts NULL */

/* Remove the log in dir, which must not be open. After a crash it is either
 * complete or gone. 0 or negative errno. */
int wal_remove(const char *dir);

/* Close this thread's descriptors of the log. Call it when the thread has got
 * its own descriptor table, before the first append. From then on only the
 * workers may use w. */
void wal_leave(const struct wal *w);

#endif
