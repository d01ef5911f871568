/* SPDX-License-Identifier: MIT */
/* The node's address: one port for UDP and TCP, reserved together.
 *
 * An address is written ADDR:PORT or [IPv6]:PORT. ADDR may be a name; port 0
 * means any port that is free for both protocols. An IPv6 socket only accepts
 * IPv6, so 0.0.0.0 and [::] never overlap.
 *
 * The UDP socket keeps a second node from using the same port. The TCP socket
 * is bound with SO_REUSEADDR, because a restarted node must not wait for
 * connections of the former process (TIME_WAIT).
 *
 * Thread: any, but one at a time. port_open() blocks while it resolves a
 * name. */
#ifndef FS_CLUSTER_PORT_H
#define FS_CLUSTER_PORT_H

#include "ring/ring.h" /* RING_ERRMSG_SIZE */

#define PORT_TEXT_SIZE 96
#define PORT_DEFAULT   "7400"

struct port {
	/* Bound, non-blocking, close-on-exec. tcp_fd does not listen yet. */
	int udp_fd, tcp_fd;
	char text[PORT_TEXT_SIZE]; /* as bound: numeric, with the actual port */
};

/* Check the syntax of bind, without resolving names. 0, or -EINVAL with the
 * reason in errmsg. */
int port_check(const char *bind, char errmsg[RING_ERRMSG_SIZE]);

/* Return a copy of address, with the default port added if it is only a host name,
 * an IPv4 address or [IPv6]. free() releases it. */
char *port_complete(const char *address);

/* Like port_check(), for an address that port_complete() will be applied to. */
int port_check_optional(const char *address, char errmsg[RING_ERRMSG_SIZE]);

/* Bind both sockets. 0; else errmsg says what is wrong:
 *
 * -EINVAL         not ADDR:PORT, or a name that only leads to loopback addresses
 * -EADDRINUSE     another program uses the port
 * -EADDRNOTAVAIL  not an address of this machine, or an unknown name, so far
 * -EACCES         a port below 1024, without permission
 * -EMFILE, ... */
int port_open(const char *bind, struct port *out,
	      char errmsg[RING_ERRMSG_SIZE]);
/* Identify the place where this node runs, for the ring: a hash of the
 * machine's boot_id and the address. If that is unknown, the result is zeros,
 * which equal no other place. */
void port_place(const struct port *p, uint8_t out[RING_HOST_SIZE]);

void port_close(struct port *p);

#endif
