/* SPDX-License-Identifier: MIT */
/* Finds what a user means by --after.
 *
 * A name with a slash has two readings: it is an item of the queue to which keys
 * are added, or it is Q/K, /K or Q/. The one that exists is meant; if both do,
 * the name is refused. Behind "queue:" there is only the second reading.
 * Thread: the main one. */
#ifndef FS_CLI_KEYS_AFTER_H
#define FS_CLI_KEYS_AFTER_H

#include <stdbool.h>

struct cli;

struct after_names {
	const struct cli *c;
	char *prefix; /* Q/ of the queue to which keys are added */
	char *why;    /* of the last refusal */
	struct after_name *all;
	bool has_caught_up;
};

/* Return why no key can wait for name, whatever exists; or NULL. */
const char *after_flaw(const char *name);

/* c is borrowed; its queue need not exist yet. */
void after_init(struct after_names *n, const struct cli *c);

/* Announce name, which has no flaw, before the first after_expect(). */
void after_mention(struct after_names *n, const char *name);

/* Let item count as a key of the queue from now on. That takes memory only if a
 * name that was mentioned can mean it. */
void after_expect(struct after_names *n, const char *item);

/* Choose the reading of name, which has no flaw. Exits if the ring cannot be
 * asked. 0; -ESRCH: none exists; -ENOTUNIQ: both do. Both set n->why. */
int after_resolve(struct after_names *n, const char *name);

/* Return the reading that was chosen for name, as struct new_key wants it. It is
 * borrowed until name is resolved again, or after_finish(). */
const char *after_meaning(const struct after_names *n, const char *name);

void after_finish(struct after_names *n);

#endif
