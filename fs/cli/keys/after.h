/* SPDX-License-Identifier: MIT */
/* Resolves the arguments of --after.
 *
 * A name with a slash is ambiguous: it is either an item in the target queue,
 * or has the form Q/K, /K or Q/. Whichever exists is used, and the name is
 * rejected if both do. The prefix "queue:" forces the second meaning. Thread:
 * the main one. */
#ifndef FS_CLI_KEYS_AFTER_H
#define FS_CLI_KEYS_AFTER_H

struct cli;

struct after_names {
	const struct cli *c;
	char *prefix; /* "Q/" for the target queue; "/" for the top level */
	char *why;    /* the last error message of after_resolve() */
	struct after_name *all;
	bool has_caught_up;
};

/* Return why name can never be a valid dependency, or NULL. */
const char *after_flaw(const char *name);

/* c is borrowed; its queue need not exist yet. */
void after_init(struct after_names *n, const struct cli *c);

/* Record that a valid name is used as a dependency. Do this for all such names
 * before the first after_expect(). */
void after_mention(struct after_names *n, const char *name);

/* Treat item as an existing key of the queue, because it is about to be
 * submitted. This uses memory only if a name given to after_mention() could
 * refer to the item. */
void after_expect(struct after_names *n, const char *item);

/* Resolve a valid name. Exits if the ring cannot be queried. 0; -ESRCH: neither
 * meaning exists; -ENOTUNIQ: both exist. Errors set n->why. */
int after_resolve(struct after_names *n, const char *name);

/* Return the resolved form of name, for struct new_key. It is borrowed until
 * name is resolved again, or until after_finish(). */
const char *after_meaning(const struct after_names *n, const char *name);

void after_finish(struct after_names *n);

#endif
