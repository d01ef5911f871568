/* SPDX-License-Identifier: MIT */
/* The message from a daemon to the program that takes over from it. It is a
 * memfd, whose descriptor is inherited:
 *
 *	ringfs takeover --check   could this program take over? It reads the
 *				  head from descriptor 3, and prints the reason
 *				  if it could not
 *	ringfs takeover FD DIR    take over the mount at DIR
 *
 * Integers are little-endian, as buf.h writes them. A chunk is a length of 4
 * bytes, and so many bytes.
 *
 *	head   u64 PASSED_MAGIC, u32 PASSED_FORMAT
 *	       options_save(), the address (a string), mount_save() (a chunk)
 *	rest   u32 each: the descriptors of the FUSE device, the lock of the
 *	       state, the lock of the place, the UDP and the TCP socket
 *	       a chunk each: ring_pass_on(), herald_pass_on(), tree_save()
 *
 * If you change what one of these functions writes, also change PASSED_FORMAT.
 * Then the programs refuse to take over from each other, and the daemon must be
 * restarted. */
#ifndef FS_DAEMON_PASSED_H
#define FS_DAEMON_PASSED_H

#define PASSED_MAGIC  UINT64_C(0x7361702073667272)
#define PASSED_FORMAT 6

/* Run `ringfs takeover`. Return the exit status. */
int successor_main(int argc, char **argv);

#endif
