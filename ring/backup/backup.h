/* SPDX-License-Identifier: MIT */
/* The ring's part of a backup: the state machine's metadata and key records, in
 * the store's format. Any release that can open the store can therefore read
 * the backup, and new key fields need no change here. */
#ifndef RING_BACKUP_BACKUP_H
#define RING_BACKUP_BACKUP_H

#include "ring/ring.h"

/* bytes are borrowed for the call. */
typedef void (*ring_dump_cb)(void *data, const void *bytes, size_t len);

/* Emit the metadata, then each key's record. This leaves r unusable, so call it
 * in a forked child. 0; -EBADMSG: the state in memory is damaged. */
int ring_dump(struct ring *r, ring_dump_cb on_meta, ring_dump_cb on_record,
	      void *data);

/* What a dump contained, in memory. */
struct ring_image;

struct ring_image *ring_image_create(void);
void ring_image_destroy(struct ring_image *image); /* accepts NULL */

/* Add what ring_dump() gave; the bytes are copied. ring_image_end() checks that
 * it is complete and consistent. 0; -EBADMSG: the image may only be
 * destroyed. */
int ring_image_meta(struct ring_image *image, const void *bytes, size_t len);
int ring_image_record(struct ring_image *image, const void *bytes, size_t len);
int ring_image_end(struct ring_image *image);

struct ring_census {
	uint64_t n_unfinished, n_parked, n_done; /* keys, in all queues */
	uint64_t n_queues, n_elections;
	unsigned level;
};

/* Count what a complete image contains. */
void ring_image_count(const struct ring_image *image, struct ring_census *out);

/* Check that the image has the settings asked for. 0, or -EINVAL with errmsg. */
int ring_image_check(const struct ring_image *image,
		     const struct ring_settings *asked,
		     char errmsg[RING_ERRMSG_SIZE]);

struct ring_founding {
	const char *dir; /* has neither a log nor a store */
	struct gossip_id cluster, node;
	const struct ring_settings *asked; /* must agree with the image's */
	uint64_t taken_us, now_us; /* wall clock: of the dump, and now */
};

/* Write the log and the store of a new cluster, whose only voter is f->node.
 * Blocks. 0; else errmsg is filled: -EINVAL (other settings), -ENOSPC, -EIO, ... */
int ring_image_found(struct ring_image *image, const struct ring_founding *f,
		     char errmsg[RING_ERRMSG_SIZE]);

/* Return the first token of a cluster restored at now_us. `last` is the highest
 * token in the dump, which was made at taken_us. */
uint64_t ring_first_token(uint64_t last, uint64_t taken_us, uint64_t now_us);

#endif
