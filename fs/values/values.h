/* SPDX-License-Identifier: MIT */
/* The names in model/. This stores what gossip does not keep for a value: its
 * id in this tree, the time of its last change here, and its open files.
 *
 * A name exists while it has a value, or while the program that has made it
 * keeps the file open. Thread: the loop. */
#ifndef FS_VALUES_VALUES_H
#define FS_VALUES_VALUES_H

#include "fs/cluster/cluster.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/hash.h"

/* The node id of a value is its id, with its revision above these bits. */
#define VALUE_ID_BITS 48

struct value {
	uint64_t id;
	uint8_t revision; /* changes when a rename replaces it while it is open */
	char *name;	  /* NULL: removed here, but still open */
	struct timespec mtime;
	uint64_t changed_ms; /* by a program here */
	uint64_t busy_ms;    /* it has changed all the time since then */
	bool is_set;	     /* it has a value */
	uint64_t n_changes;  /* since this program started */
	size_t copy_len;     /* of the copy that was opened or resized last */
	struct copy *copies; /* its open files, newest first */
	unsigned n_makers;   /* how many of these have made the name */
	/* The one that was opened for writing last; NULL once it is closed. */
	const struct handle *writer;
	struct copy *edited;	/* the copy that has changed last, or NULL */
	uint64_t saved_version; /* before the last upgrade; 0: it had none */
	UT_hash_handle by_name, by_id;
};

static inline uint64_t values_node_id(const struct value *v)
{
	return v->id | (uint64_t)v->revision << VALUE_ID_BITS;
}

/* The init() of model/: add all values that exist now. */
void values_init(struct tree *t);

/* Return the value shown as name, or NULL. */
struct value *values_find(struct tree *t, const char *name);
/* id may be the node id of any revision. */
struct value *values_find_id(struct tree *t, uint64_t id);
bool values_is_shown(const struct value *v);
/* Like values_find(), but makes the value if there is none. */
struct value *values_add(struct tree *t, const char *name);
/* Remove the name of v; v exists while it is open. */
void values_remove(struct tree *t, struct value *v);
void values_rename(struct tree *t, struct value *v, const char *name);
/* Release v if it is not needed any more. Call this when v was closed, or has
 * lost its value. */
void values_tidy(struct tree *t, struct value *v);
void values_touch(struct tree *t, struct value *v);
uint64_t *values_list(struct tree *t, size_t *n);

/* Return the contents, borrowed until the next change; NULL and 0 if there is
 * no value. */
const void *values_text(struct tree *t, const struct value *v, size_t *len);

/* Get the cluster's gossip, for changes of values or events that count for
 * uid. */
struct gossip *values_writer(const struct tree *t, uid_t uid);

/* Check that uid may set name to a value of len bytes, and make him the writer of what
 * follows. Root and the mount's owner need keep to no share. 0; -ENOSPC. */
int values_check_room(const struct tree *t, uid_t uid, const char *name,
		      size_t len);

/* Set v to these bytes. 0 or a negative errno. ticket as in gossip. */
int values_set(struct tree *t, struct value *v, const void *bytes, size_t len,
	       uint64_t *ticket);

/* Note that a program has changed v. Returns until when it has to wait, in terms
 * of boot_ms(); 0: not at all. While a value changes all the time, the other
 * nodes do not hear of it: whenever they ask for a change, it has already been
 * replaced. So a short rest is necessary now and then. */
uint64_t values_rest_ms(struct value *v);

/* Return the version of the value called name, or 0 if it has none. */
uint64_t values_version(const struct tree *t, const char *name);

/* Get the data of awaited.c, which is NULL until the first request. */
struct awaited **values_awaited(struct tree *t);

/* The finish(), save() and load() of model/. */
void values_finish(struct tree *t);
void values_save(struct tree *t, struct buf *out);
void values_load(struct tree *t, struct bytes_in *in);

/* Return rc. If it is -ENOSPC although the disk has room, log that uid has reached one
 * of `limits`, a phrase that lists them. */
int values_log_limit(const struct tree *t, uid_t uid, int rc,
		     const char *limits);

#endif
