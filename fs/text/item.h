/* SPDX-License-Identifier: MIT */
/* Items: any string as the name of a key.
 *
 * A valid name is its own item. Any other item gets a name that consists of its
 * end, made harmless, and of its BLAKE2b digest, as `b2sum -l 128` prints it:
 *
 *   scans/2027/a b.tif  ->  scans_2027_a_b.tif~<32 hexadecimal digits>
 *
 * Such names are stored, so the rule must never change. The digest is a
 * cryptographic one because strangers may choose the items, as with URLs.
 * Thread: any. */
#ifndef FS_TEXT_ITEM_H
#define FS_TEXT_ITEM_H

#include <stdbool.h>
#include <stddef.h>

#include "gossip/base/name.h"

#define ITEM_BYTES_MAX	 4096
#define ITEM_NAME_SIZE	 (NAME_BYTES_MAX + 1)
#define ITEM_DIGEST_SIZE 33

/* Return why item cannot be one, as a sentence; or NULL. */
const char *item_flaw(const char *item);

/* Return the name of the key for item: item itself if it is a valid name, else
 * room, to which the name was written. So a name may be passed for an item. */
const char *item_name(const char *item, char room[ITEM_NAME_SIZE]);

/* Could item, as a path, lead out of a folder, or to a hidden file in it? No
 * name can. */
bool item_is_unsafe(const char *item);

/* Write the digest of n bytes, in hexadecimal. */
void item_digest(const void *bytes, size_t n, char out[ITEM_DIGEST_SIZE]);

#endif
