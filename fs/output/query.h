/* SPDX-License-Identifier: MIT */
/* Routes output queries to the nodes that have the output.
 *
 * The ring records where each attempt ran. One read opens one RPC session
 * (fs/rpc/talk.h) per node, which that node's daemon handles itself. The local
 * node is queried in the same way, unless the output is in the log (brief.h).
 * Queries are idempotent, so an upgrade saves nothing and repeats the read.
 *
 * Thread: the loop. */
#ifndef FS_OUTPUT_QUERY_H
#define FS_OUTPUT_QUERY_H

#include "fs/output/attempt.h"
#include "fs/output/wire.h"
#include "fs/vfs/vfs.h"

/* Validate untrusted queries. Returns their number, or 0 if they are malformed or
 * exceed the limits in wire.h. */
size_t output_count_queries(struct bytes_in queries);

/* Get an answer to each of queries, which are borrowed, within 10 s. All answers
 * together have less than max_bytes. done must end with call_reply() or
 * call_reply_bytes(); it is not called if c fails or is interrupted. */
typedef void (*output_query_cb)(struct call *c, struct bytes_in answers);
void output_query(struct call *c, struct bytes_in queries, size_t max_bytes,
		  output_query_cb done);

/* Callbacks for the struct dir of output/. */
void output_queries_init(struct tree *t);
void output_queries_finish(struct tree *t);
void output_queries_hold(struct tree *t);
uint64_t output_queries_run(struct tree *t, uint64_t now_ms);

#endif
