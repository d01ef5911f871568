/* SPDX-License-Identifier: MIT */
/* The kernel's messages for the requests that have no reply yet. An upgrade hands
 * them to the next program, which handles them from the beginning.
 *
 * libfuse does not tell which requests are unanswered. Therefore, whatever stores
 * a fuse_req_t to reply later must call pending_hold(), and pending_release() when
 * it has replied. Otherwise its caller would hang after an upgrade.
 *
 * A process has one FUSE session, and so one set of requests. Thread: the loop. */
#ifndef FS_VFS_PENDING_H
#define FS_VFS_PENDING_H

#include <fuse_lowlevel.h>
#include <stdbool.h>

struct buf;

/* Let session handle a message, and copy it if its request is still held then. */
void pending_dispatch(struct fuse_session *session,
		      const struct fuse_buf *message);

/* The calls for one request may be nested. req is only compared, so it may be
 * released after the reply that frees it. */
void pending_hold(fuse_req_t req);
void pending_release(fuse_req_t req);

bool pending_is_empty(void);

/* Append the number of messages as a u32, and each as a chunk, oldest first. */
void pending_save(struct buf *out);

#endif
