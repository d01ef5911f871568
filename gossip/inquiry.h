/* SPDX-License-Identifier: MIT */
/* Lets a non-member, such as `ringfs repair`, list the members recorded in a
 * state directory and query them without joining. Thread: any; blocks. */
#ifndef GOSSIP_INQUIRY_H
#define GOSSIP_INQUIRY_H

#include "gossip/gossip.h"

#define GOSSIP_INQUIRY_MAX 32  /* addresses or names in one inquiry */
#define GOSSIP_REPLIES_MAX 256 /* addresses to which those may resolve */

/* Call on_member with the addresses of up to GOSSIP_INQUIRY_MAX members in DIR/gossip,
 * the most recently seen first. A file that is missing or damaged gives fewer, or none.
 * address is borrowed for the call. */
void gossip_known_members(const char *dir,
			  void (*on_member)(void *data, const char *address),
			  void *data);

/* Return how many other members DIR/gossip lists, not counting those whose trait has the
 * given value. Every running member must publish that trait. *is_complete is false if the
 * records may have lost members, as after damage. */
unsigned gossip_count_members_except(const char *dir, const char *trait,
				     const char *value, bool *is_complete);

/* Read the ids of the secret keys in a key file, with the active key first, and set *n
 * to their number. The return value is as for gossip_keyfile_check(). */
int gossip_keyfile_ids(const char *path, uint64_t ids[GOSSIP_KEYS_MAX],
		       size_t *n, char errmsg[GOSSIP_ERRMSG_SIZE]);

enum gossip_reply_kind {
	GOSSIP_SILENT,	  /* no connection, or no reply in time */
	GOSSIP_OTHER_KEY, /* our secret key is wrong or missing */
	GOSSIP_NOT_READY, /* the key is right, but joins are refused now */
	GOSSIP_ANSWERED,
};

struct gossip_reply {
	enum gossip_reply_kind kind;
	size_t join; /* the index in config->joins that led to this address */
	struct gossip_id cluster; /* zeros: unknown */
	uint8_t answer[GOSSIP_HELLO_MAX];
	size_t len;
};

/* Send config->hello to all addresses of the at most GOSSIP_INQUIRY_MAX entries of
 * config->joins, and wait up to two seconds for the replies. The only other members of
 * config that are used are self, version, key_file and seal.
 *
 * replies receives one element for each address, and the rest is silent. Returns 0, or a negative errno with
 * errmsg if the key file is unusable or libsodium cannot be initialized. */
int gossip_inquire(const struct gossip_config *config,
		   struct gossip_reply replies[GOSSIP_REPLIES_MAX],
		   char errmsg[GOSSIP_ERRMSG_SIZE]);

#endif
