/* SPDX-License-Identifier: MIT */
/* Selects ends from the blocks of the record, and finds the gaps between the blocks. It
 * does no I/O. */
#ifndef FS_ENDED_SEARCH_H
#define FS_ENDED_SEARCH_H

#include "fs/ended/format.h"
#include "gossip/base/index.h"
#include "gossip/base/text.h"

struct ended_search {
	uint32_t queue;
	uint64_t queue_made_us;
	uint64_t since_us; /* earlier ends and gaps are left out */
	/* These append a result to out, and may run in any thread. after_us is 0 if the
	 * record begins with the gap, and until_us is 0 if it ends with it. */
	void (*put_end)(const struct ring_end *end, struct text *out);
	void (*put_gap)(uint64_t after_us, uint64_t until_us, struct text *out);

	/* Private to search.c. */
	char **names;
	size_t n_names, cap_names;
	struct index by_name;
	uint64_t serial, wall_us; /* of the last block; 0 before the first */
};

/* Select the ends of this key, and take over name. Without names, all are selected. */
void ended_search_add(struct ended_search *s, char *name);
void ended_search_finish(struct ended_search *s);

/* Search the next block, in the order of the files. */
void ended_search_block(struct ended_search *s, const struct ended_block *b,
			struct text *out);
/* Add a final gap, unless the last block had this serial number. */
void ended_search_end(const struct ended_search *s, uint64_t serial,
		      struct text *out);

#endif
