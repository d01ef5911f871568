/* SPDX-License-Identifier: MIT */
/* Traits: what each member says of itself, key by key. A class of scuttlebutt,
 * for small things that change: the numbers of its vnodes and keys, its load,
 * its version. (swim's facts, name and address, are what is needed to reach a
 * member at all.)
 *
 * Only the member itself writes its traits. A newer life of it replaces
 * everything that older ones said (I6). Deleted traits leave tombstones, as in
 * all classes. Thread: loop. Private to gossip/. */
#ifndef GOSSIP_RECORDS_TRAITS_H
#define GOSSIP_RECORDS_TRAITS_H

#include "gossip/records/scuttlebutt.h"

#define TRAITS_VALUE_MAX 1024
#define TRAITS_CHANNEL	 3
#define TRAITS_HEAD	 1 /* bytes before the name in a record's body */

struct traits;

struct trait {
	const struct gossip_id *id; /* these are borrowed until the next call */
	const char *key;
	size_t key_len;
	const uint8_t *value; /* NULL: the trait was deleted */
	size_t value_len;
};

/* A trait has changed. Must not call back. */
typedef void (*traits_cb)(void *data, const struct trait *trait);

/* Make an instance. Never NULL. cb may be NULL. */
struct traits *traits_create(const struct sb_config *config,
			     const struct sb_self *self, traits_cb cb,
			     void *data);
void traits_destroy(struct traits *t);
struct sb *traits_sb(const struct traits *t);

/* Set a trait of ourselves; does nothing if it has this value already. Call
 * sb_tick() afterwards. 0; -EINVAL: the key; -EFBIG; -ENOSPC. */
int traits_set(struct traits *t, const char *key, const void *value,
	       size_t value_len);

bool traits_get(const struct traits *t, const struct gossip_id *id,
		const char *key, struct trait *trait);
/* Get the next trait of all members, in no particular order: from cursor 0
 * until false. */
bool traits_next(const struct traits *t, size_t *cursor, struct trait *trait);
/* Drop the traits of a forgotten member. Each member does that by itself. */
void traits_forget(struct traits *t, const struct gossip_id *id);

/* Drop the traits of former members that traits_forget() has missed, if they are the
 * majority of more than n_max members with traits. Call this every second. */
typedef bool (*traits_member_cb)(void *data, const struct gossip_id *id);
void traits_prune(struct traits *t, size_t n_max, traits_member_cb is_member);

#endif
