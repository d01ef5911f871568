/* SPDX-License-Identifier: MIT */
/* Selects ends from the blocks of the record, and finds the gaps between the blocks. The
 * results are the items of wire.h, in the order of the log.
 *
 * Most requests are about the recent past. So a search first rewinds from the end of the
 * record until nothing earlier matters, and then reads forwards. It does no I/O. */
#ifndef FS_ENDED_SEARCH_H
#define FS_ENDED_SEARCH_H

#include "fs/ended/wire.h"
#include "gossip/base/index.h"

/* The place in the log behind a block. All zeros is the start of the record. */
struct ended_progress {
	uint64_t serial, lineage, wall_us;
	uint64_t next_index; /* of the first entry that may have further ends */
};

struct ended_search {
	struct ended_progress past; /* behind the last block */

	/* Private to search.c. */
	struct ended_request request;
	struct index queues, names;
	struct index rewound; /* the names whose ends were rewound over */
	bool is_rewound;
};

/* The bytes of request are borrowed. */
void ended_search_init(struct ended_search *s,
		       const struct ended_request *request);
void ended_search_finish(struct ended_search *s);

/* Return whether blocks before those that were rewound over may be of no interest. */
bool ended_search_can_rewind(const struct ended_search *s);
/* Rewind over a block, in any order. */
void ended_search_rewind(struct ended_search *s, const struct ended_block *b);
/* Return whether the search may begin with the earliest of those blocks. */
bool ended_search_is_rewound(const struct ended_search *s);

/* Search the next block, in the order of the files. */
void ended_search_block(struct ended_search *s, const struct ended_block *b,
			struct buf *items);
/* Return whether the search has passed the gap that it is to fill. */
bool ended_search_is_complete(const struct ended_search *s);
/* Add a final gap, unless the search has reached `end`, where the record should stop. */
void ended_search_end(const struct ended_search *s,
		      const struct ended_progress *end, struct buf *items);

#endif
