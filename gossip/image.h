/* SPDX-License-Identifier: MIT */
/* Dumps gossip's persistent state for a backup, and builds such state for a
 * node that has not started yet. */
#ifndef GOSSIP_IMAGE_H
#define GOSSIP_IMAGE_H

#include "gossip/gossip.h"

/* row is borrowed for the call. */
typedef void (*gossip_dump_cb)(void *data, const void *row, size_t len);

/* Pass all values and events to on_row. Members, traits and secret keys are not
 * included. This leaves g unusable, so call it in a forked child. 0; -EAGAIN:
 * the node is still refetching its records. */
int gossip_dump(struct gossip *g, gossip_dump_cb on_row, void *data);

struct gossip_image;

struct gossip_image *gossip_image_create(void);
void gossip_image_destroy(struct gossip_image *image); /* accepts NULL */

/* Add a row that gossip_dump() gave; it is copied. 0 or -EBADMSG. */
int gossip_image_row(struct gossip_image *image, const void *row, size_t len);

/* A member that the node is to look for when it starts. */
struct gossip_contact {
	struct gossip_id id;
	const char *name; /* NULL: unknown */
	struct gossip_addr addr;
	uint64_t seen_s; /* wall clock */
};
void gossip_image_member(struct gossip_image *image,
			 const struct gossip_contact *member);

/* Make DIR/gossip, which must not exist, durably. Blocks. 0; else errmsg is
 * filled: -ENOSPC, -EIO, ... */
int gossip_image_write(struct gossip_image *image, const char *dir,
		       char errmsg[GOSSIP_ERRMSG_SIZE]);

#endif
