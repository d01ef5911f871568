/* SPDX-License-Identifier: MIT */
/* The messages with which a node reads a record of ended keys, be it its own or that of
 * another member. Each request gets one page, and the answering node keeps no state.
 *
 *   request    u8 version, gap, selection, chunk cursor
 *   selection  u64 since_us, u8 is_newest, chunk of queues, chunk of names
 *   queue      u32 id, u64 made_us
 *   page       chunk cursor, items
 *   item       u8 1 and an end (format.h), or u8 2 and a gap
 *   gap        u64 lineage, first, last, after_us, until_us
 *
 * A name ends with a NUL. Only the node that wrote a cursor decodes it. It is empty in the
 * first request, and in the last page. No I/O. */
#ifndef FS_ENDED_WIRE_H
#define FS_ENDED_WIRE_H

#include "fs/ended/format.h"

#define ENDED_QUEUE_BYTES	12
#define ENDED_MESSAGE_BYTES_MAX (512u << 10)

/* A part of the log whose ends a record may lack. */
struct ended_gap_range {
	/* The log that has the entries from first to last. 0: no log is known to. */
	uint64_t lineage, first, last;
	/* 0 if the record begins with the gap, and if it ends with it. */
	uint64_t after_us, until_us;
};

/* The bytes are borrowed. */
struct ended_selection {
	uint64_t since_us; /* earlier ends and gaps are left out */
	/* Whatever precedes the newest end of each name may be left out. */
	bool is_newest;
	struct bytes_in queues;
	struct bytes_in names; /* empty: all keys */
};

struct ended_request {
	struct ended_gap_range gap; /* to fill; zeros: read the whole record */
	struct ended_selection selection;
	struct bytes_in cursor;
};

struct ended_item {
	bool is_gap;
	struct ended_gap_range gap;
	struct ring_end end; /* borrows from the page */
};

void ended_put_queue(struct buf *out, const struct ring_queue *q);
void ended_put_request(struct buf *out, const struct ended_request *r);
void ended_put_end_item(struct buf *out, const void *end, size_t n_bytes);
void ended_put_gap_item(struct buf *out, const struct ended_gap_range *gap);

/* These return false if the input is malformed. */
bool ended_get_request(struct bytes_in in, struct ended_request *out);
bool ended_get_item(struct bytes_in *items, struct ended_item *out);

/* Return a hash of the fields that identify an end, which all nodes agree on. */
uint64_t ended_hash(const struct ring_end *end);

/* Consume one of the queues of a selection, and return its id. */
uint32_t ended_next_queue(struct bytes_in *queues);
/* Consume one of the names of a selection. Returns NULL after the last. */
const char *ended_next_name(struct bytes_in *names);

#endif
