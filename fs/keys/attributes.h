/* SPDX-License-Identifier: MIT */
/* The extended attributes of a key, as ringfs-attributes(5) names them.
 * Thread: the loop. */
#ifndef FS_KEYS_ATTRIBUTES_H
#define FS_KEYS_ATTRIBUTES_H

#include "fs/text/attribute.h"
#include "fs/vfs/vfs.h"

#define ATTRIBUTE_PREFIX "user.ring."

/* Return the part of name after ATTRIBUTE_PREFIX, or "" without that prefix. */
const char *attributes_word(const char *name);

/* Return whether word, from attributes_word(), is meant for us but names no
 * attribute. */
bool attributes_is_typo(const char *word);

/* For struct files. Setting one replies: 0; EOPNOTSUPP, EINVAL, E2BIG, and the
 * errors of RING_SET. */
extern const char *const attributes_names[];
int attributes_get(struct tree *t, uint64_t id, const char *name,
		   struct text *out);
void attributes_set(struct call *c, const char *value, size_t len);
void attributes_remove(struct call *c); /* a time or a name can be removed */

/* The attributes that a user has set, before the ring has them. Start from {0};
 * attributes_finish() releases them. */
struct attributes {
	uint8_t sets;		 /* enum ring_attribute */
	struct ring_args args;	 /* GIVEN rows of fs/text/attribute.h */
	struct text after, item; /* as in struct ring_args */
	size_t n_after;
};

/* The target key, which may not exist yet, and the request that sets them. */
struct attributes_key {
	const struct call *call;
	uint32_t queue;
};

/* Set the attribute word of key. An `after` is added to those that a
 * has. 0; otherwise a is unchanged: -EOPNOTSUPP, there is no such attribute;
 * -EINVAL; -E2BIG, the item is too long,
 * or the dependencies are too many; -EPERM, one is in a private queue;
 * -EPROTONOSUPPORT, the feature level is too low. */
int attributes_parse(struct attributes *a, const struct attributes_key *key,
		     const char *word, const char *value, size_t len);

/* Fill in args with values borrowed from a. */
void attributes_lend(const struct attributes *a, struct ring_args *args);
/* Return args.sets for a RING_SUBMIT, so that an explicit priority of 0
 * replaces the priority of a resubmitted key. */
uint8_t attributes_resets(const struct tree *t, const struct attributes *a);
void attributes_finish(struct attributes *a);

/* For upgrades. The attributes must come last in a file's saved data. */
void attributes_save(const struct tree *t, const struct attributes *a,
		     struct buf *out);
void attributes_load(const struct tree *t, struct attributes *a,
		     struct bytes_in *in);

#endif
