/* SPDX-License-Identifier: MIT */
/* The packets between the daemon and the herald's child.
 *
 * They are sent over a pair of SOCK_SEQPACKET sockets, so a packet is one
 * message, never cut and never empty. Integers are little-endian. Neither side
 * trusts the other: a packet that does not parse ends the child. A child outlasts
 * an upgrade, so what older programs send keeps its meaning.
 *
 *   daemon -> child
 *   START    type:1  path length:2  mountpoint
 *            then per directory   dir:1  enum herald_kind:1  length:1  name
 *   BEGIN    type:1  mount id:8 (0: find it out)  device number:8 (or 0)
 *   RECORDS  type:1  then per record   dir:1  what:1  seq:8  length:1  name
 *            with HERALD_IN_QUEUE in what, the name is that of a queue, and
 *            another length and name follow
 *   OBITUARY type:1  receipt:16  number:1  then per recipient  ip:16  port:2
 *            then the bytes to send
 *
 *   child -> daemon
 *   HELLO    type:1  then per thread   tid:4
 *   MOUNTED  type:1  mount id:8 (0: there is none)
 *   DONE     type:1  then per record   dir:1  seq:8  errno:2
 *
 * START is answered by HELLO, and BEGIN by MOUNTED. DONE reports the records of
 * a directory in order. This file knows nothing of sockets, or of the meaning
 * of records. */
#ifndef FS_HERALD_WIRE_H
#define FS_HERALD_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/herald/herald.h"
#include "gossip/base/bytes.h"

enum herald_packet_type {
	HERALD_START = 1,
	HERALD_BEGIN,
	HERALD_RECORDS,
	HERALD_OBITUARY,
	HERALD_HELLO,
	HERALD_MOUNTED,
	HERALD_DONE,
};

/* The most records of a directory that may be in flight: sent by the daemon,
 * but not reported yet. */
#define HERALD_WINDOW 256

#define HERALD_NAME_MAX	   255
#define HERALD_PACKET_SIZE 16384
#define HERALD_RECORD_SIZE (1 + 1 + 8 + HERALD_PATH_SIZE) /* at most */
#define HERALD_IN_QUEUE	   0x80

/* What the entries of a directory are. */
enum herald_kind {
	HERALD_FILES,
	HERALD_REWRITTEN_FILES,
	HERALD_QUEUES,
};

/* The child's argument with herald_config.is_persistent. */
#define HERALD_PERSISTENT "--persistent"

/* The child's descriptors. */
#define HERALD_FD_SOCKET 3
#define HERALD_FD_DAEMON 4 /* the daemon's pidfd */
#define HERALD_FD_PLACE	 5 /* herald_config.place */

struct herald_packet {
	size_t len;
	uint8_t data[HERALD_PACKET_SIZE];
};

/* Append to the packet; there must be room for it (asserted). bytes.h reads
 * packets. */
void herald_put(struct herald_packet *p, const void *bytes, size_t n);
void herald_put_uint(struct herald_packet *p, uint64_t v, size_t n_bytes);
size_t herald_room(const struct herald_packet *p);

/* Append complete packets. */
void herald_put_start(struct herald_packet *p, const char *mountpoint,
		      char *const dirs[HERALD_DIRS], size_t rewritten,
		      size_t queues);
void herald_put_obituary(struct herald_packet *p,
			 const struct herald_obituary *o);

/* Read a name of n bytes into name and terminate it. Sets r->bad if it is not a
 * valid name: empty, longer than HERALD_NAME_MAX, "." or "..", or with a slash
 * or NUL in it. */
void herald_get_name(struct bytes_in *r, size_t n,
		     char name[HERALD_NAME_MAX + 1]);
/* Like herald_get_name(), for an absolute path that is shorter than size. */
void herald_get_path(struct bytes_in *r, size_t n, char *path, size_t size);

#endif
