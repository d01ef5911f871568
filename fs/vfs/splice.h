/* SPDX-License-Identifier: MIT */
/* Keeps a splice that waits for a stream from blocking the reader of its pipe.
 *
 * Where splice(2) and sendfile(2) bypass the page cache (callers/mapping.h), they keep
 * the pipe locked until the daemon replies. Its reader then cannot get the bytes that
 * are already in it, and the stream may not go on until it has. Such a read must
 * therefore not wait. It fails with EINVAL, and programs then use read(2).
 *
 * The request does not name its system call, but has two signs:
 *
 *  - With FOPEN_STREAM, read(2) has the offset 0. A splice advances the offset.
 *  - A splice asks for no more than the free pages of its pipe. So it asks for
 *    fewer than before if the pipe has unread bytes.
 *
 * A splice into an empty pipe may wait, because some programs give up after an error
 * in any splice but the first.
 *
 * Thread: the loop. */
#ifndef FS_VFS_SPLICE_H
#define FS_VFS_SPLICE_H

#include "fs/vfs/call.h"

/* Call this for each READ, before its handler. */
void splice_on_read(const struct call *c);
/* Return whether c, a call on a stream, is a splice into a pipe with unread bytes. */
bool splice_blocks_reader(const struct call *c);

#endif
