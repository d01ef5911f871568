/* SPDX-License-Identifier: MIT */
/* The hash for tables in memory, and uthash, which uses it.
 *
 * Users choose the names in most tables. If they could compute the hash, they
 * could put them all into one bucket, and stop the loop of every node (Crosby,
 * Wallach, "Denial of Service via Algorithmic Complexity Attacks", 2003). So it
 * has a secret seed, which differs in each process. Nothing may depend on its
 * values, or on the order of buckets; uthash iterates in the order of arrival. */
#ifndef GOSSIP_BASE_HASH_H
#define GOSSIP_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/base/mem.h"

/* Hash n bytes. Thread: any. */
uint64_t hash_bytes(const void *bytes, size_t n);
/* The same for a number, in less time. */
uint64_t hash_number(uint64_t number);

#define HASH_FUNCTION(bytes, n, hash) ((hash) = (unsigned)hash_bytes(bytes, n))
#define uthash_malloc(size)	      xmalloc(size)
#include <uthash.h>

/* Empty the table head, and free() its items. Their handle must be called hh. */
#define HASH_FREE_ALL(head)                                                    \
	do {                                                                   \
		__typeof__(head) item_ = (head);                               \
		HASH_CLEAR(hh, head);                                          \
		for (void *next_ = NULL; item_ != NULL; item_ = next_) {       \
			next_ = item_->hh.next;                                \
			free(item_);                                           \
		}                                                              \
	} while (0)

#endif
