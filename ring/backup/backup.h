/* SPDX-License-Identifier: MIT */
/* The ring's part of a backup: the state machine's metadata and key records, in
 * the store's format. Any release that can open the store can therefore read
 * the backup, and new key fields need no change here. */
#ifndef RING_BACKUP_BACKUP_H
#define RING_BACKUP_BACKUP_H

#include "ring/ring.h"

/* bytes is valid only during the call. */
typedef void (*ring_dump_cb)(void *data, const void *bytes, size_t len);

/* Emit the metadata, then each key's record. This leaves r unusable, so call it
 * in a forked child. Returns 0, or -EBADMSG if the state in memory is
 * damaged. */
int ring_dump(struct ring *r, ring_dump_cb on_meta, ring_dump_cb on_record,
	      void *data);

/* A dump that has been loaded into memory. */
struct ring_image;

struct ring_image *ring_image_create(void);
void ring_image_destroy(struct ring_image *image); /* accepts NULL */

/* Load the output of ring_dump(); the bytes are copied. ring_image_end() checks
 * that the image is complete and consistent. Each returns 0 or -EBADMSG. After
 * an error, the image may only be destroyed. */
int ring_image_load_meta(struct ring_image *image, const void *bytes,
			 size_t len);
int ring_image_load_record(struct ring_image *image, const void *bytes,
			   size_t len);
int ring_image_end(struct ring_image *image);

struct ring_image_counts {
	uint64_t n_unfinished, n_parked, n_done; /* keys, in all queues */
	uint64_t n_queues, n_elections;
	unsigned level;
};

/* Count what a complete image contains. */
void ring_image_count(const struct ring_image *image,
		      struct ring_image_counts *out);

/* Check that the requested settings agree with the image's. Returns 0, or
 * -EINVAL with errmsg set. */
int ring_image_check(const struct ring_image *image,
		     const struct ring_settings *asked,
		     char errmsg[RING_ERRMSG_SIZE]);

struct ring_image_target {
	const char *dir; /* has neither a log nor a store */
	struct gossip_id cluster, node;
	const struct ring_settings *asked; /* must agree with the image's */
	uint64_t taken_us, now_us; /* wall clock: of the dump, and now */
};

/* Bootstrap a new cluster from image: write its log and store, with f->node as
 * the only voter. Blocks. Returns 0, or sets errmsg and returns -EINVAL for
 * conflicting settings, or an I/O error such as -ENOSPC or -EIO. */
int ring_image_bootstrap(struct ring_image *image,
			 const struct ring_image_target *f,
			 char errmsg[RING_ERRMSG_SIZE]);

/* Return the first token of a cluster restored at now_us. `last` is the highest
 * token in the dump, which was made at taken_us. */
uint64_t ring_first_token(uint64_t last, uint64_t taken_us, uint64_t now_us);

#endif
