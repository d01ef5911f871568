/* SPDX-License-Identifier: MIT */
/* The format of the record of ended keys. A file is a series of blocks:
 *
 *   block  4 bytes magic, u64 checksum of the rest, u32 size of the block, u64 serial,
 *          u64 written_us, u64 after_us, mark, ends
 *   mark   u64 lineage, index, log_ms, wall_us, newest_us; u32 n_ends; u8 is_settled
 *   end    u16 size of the rest, u32 queue, u64 queue_made_us, name, u64 index,
 *          claimed_us, began_us, ended_us, u32 n_attempts, u8 kind, result, cause,
 *          item, group, node, error, [u32 closer, u64 failed_us]
 *
 * A string ends with a NUL. The fields in brackets are left out if both are 0. Release
 * 2.0.0 never writes them, and skips them.
 *
 * Two blocks with consecutive serial numbers have no gap between them. A reader skips
 * damaged bytes up to the next block, so damage, a failed write and a deleted file all
 * appear as gaps. No I/O. */
#ifndef FS_ENDED_FORMAT_H
#define FS_ENDED_FORMAT_H

#include "gossip/base/buf.h"
#include "ring/ends.h"

#define ENDED_HEAD_BYTES 85
/* A block is sealed once it has this many bytes. One end has less than 8 KiB. */
#define ENDED_BLOCK_BYTES     (56u << 10)
#define ENDED_BLOCK_BYTES_MAX (64u << 10)

/* A position in the log, up to which ends are recorded. */
struct ended_mark {
	uint64_t lineage; /* see struct ring_status; 0: unknown */
	struct ring_position at;
	uint64_t newest_us; /* the highest wall_us so far */
	uint32_t n_ends;    /* recorded for this entry */
	bool is_settled;    /* the entry has no further ends */
};

struct ended_block {
	uint64_t serial;
	uint64_t written_us; /* by this node's clock */
	/* The time of the entry after which the block begins. 0: the log's start. */
	uint64_t after_us;
	struct ended_mark mark; /* after the block's last end */
	struct bytes_in ends;
};

void ended_put_end(struct buf *out, const struct ring_end *end);
void ended_put_block(struct buf *out, const struct ended_block *block);

/* Consume in up to the end of its first intact block. If there is none, return false and
 * leave what may be the beginning of one, unless is_last says that no bytes follow. */
bool ended_get_block(struct bytes_in *in, bool is_last,
		     struct ended_block *out);

/* Consume one end of a block, and decode only its queue and name. The result has the
 * other fields, for ended_get_details(). It is `bad` if the end is malformed. */
struct bytes_in ended_get_name(struct bytes_in *ends, struct ring_end *out);
/* Returns false if the end is malformed. */
bool ended_get_details(struct bytes_in details, struct ring_end *out);

#endif
