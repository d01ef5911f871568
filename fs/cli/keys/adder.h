/* SPDX-License-Identifier: MIT */
/* Submits any number of keys, with their notes and attributes, by batches of
 * records in ctl (ringfs-tree.5). Thread: the main one. */
#ifndef FS_CLI_KEYS_ADDER_H
#define FS_CLI_KEYS_ADDER_H

#include <stdint.h>

#include "gossip/base/textfile.h"

/* About the most that is sent at a time. It is much less than ctl allows, because
 * a batch counts towards the memory of its user in the daemon. */
#define ADDER_BYTES_MAX (4 << 20)

struct cli_mount;

struct new_key {
	const char *item; /* see fs/text/item.h */
	struct span note;
	int priority;
	uint64_t at_us;	    /* 0: at once */
	const char **after; /* each K, Q/K or Q/, where K is an item */
	size_t n_after;
};

/* Set the first three, and leave the rest zero. */
struct adder {
	const struct cli_mount *m;
	/* Gets the result for each key, 0 or a negative errno, in the order in
	 * which they were added. */
	void (*on_result)(void *data, const char *item, int rc);
	void *data;

	struct text records; /* that are not sent yet */
	struct span fields;  /* of the key whose result is reported */
};

/* Return why a key cannot wait for after; or NULL. */
const char *adder_after_flaw(const char *after);

/* Add key, which is copied, to what the next adder_send() submits. */
void adder_add(struct adder *a, const struct new_key *key);

/* During on_result(): return the first dependency of the key that does not
 * exist; or NULL. free() releases it. */
char *adder_missing_after(const struct adder *a);

/* Submit all that was added, report the results, and release the memory.
 * -EINVAL: the daemon does not know such batches; nothing was done or
 * reported. */
int adder_send(struct adder *a);

#endif
