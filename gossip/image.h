/* SPDX-License-Identifier: MIT */
/* Dumps gossip's persistent state for a backup, and builds such state for a
 * node that has not started yet. */
#ifndef GOSSIP_IMAGE_H
#define GOSSIP_IMAGE_H

#include "gossip/gossip.h"

/* row is borrowed for the call. */
typedef void (*gossip_dump_cb)(void *data, const void *row, size_t len);

/* Pass all values and events to on_row. Members, traits and secret keys are not
 * included. This leaves g unusable, so call it in a forked child. */
void gossip_dump(struct gossip *g, gossip_dump_cb on_row, void *data);

struct gossip_image;

struct gossip_image *gossip_image_create(void);
void gossip_image_destroy(struct gossip_image *image); /* accepts NULL */

/* Add a copy of a row from gossip_dump(). Returns 0 or -EBADMSG. */
int gossip_image_row(struct gossip_image *image, const void *row, size_t len);

/* A member that the node will try to contact when it starts. */
struct gossip_contact {
	struct gossip_id id;
	const char *name; /* NULL: unknown */
	struct gossip_addr addr;
	uint64_t seen_s; /* Unix time when it was last seen */
};
void gossip_image_member(struct gossip_image *image,
			 const struct gossip_contact *member);

/* Write image to DIR/gossip, which must not exist, and sync it. Blocks. Returns 0, or a
 * negative errno such as -ENOSPC with errmsg. */
int gossip_image_write(struct gossip_image *image, const char *dir,
		       char errmsg[GOSSIP_ERRMSG_SIZE]);

#endif
