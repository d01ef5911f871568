/* SPDX-License-Identifier: MIT */
/* Which members ping a vacant listed address (I15), as seen by a socket at that
 * address. The ids of the four members ascend, so the last one pings only while
 * another one does not have its list. */
#include "gossip/bootstrap.h"
#include "gossip/swim/wire.h"
#include "tests/unit/gossip/gossip_rig.h"

/* With its topic byte. The other pings to this address carry a record. */
#define PING_BYTES (SEAL_PACKET_EXTRA + 1 + WIRE_HEADER_BYTES)
#define N_MEMBERS  4

static int vacant_fd;
static char vacant[GOSSIP_ADDR_SIZE];
/* The first address has a live member, so only the watchers ping the second. */
static char *list[] = {nodes[0].address, vacant};

/* Restart n with the first n_list addresses of the list. */
static void restart(struct node *n, size_t n_list)
{
	struct gossip_bootstrap_config config = {.list = list,
						 .n_list = n_list};

	rig_close(n);
	n->joins[0] = list[0];
	n->joins[1] = list[1];
	n->n_joins = 2;
	rig_create(n);
	if (n_list > 0)
		gossip_bootstrap_enable(n->g, &config);
	check_int(gossip_start(n->g), 0);
}

/* Return the port of the next ping's sender, or 0 if there is none. */
static uint16_t receive_ping(void)
{
	uint8_t packet[PING_BYTES + 1];
	struct sockaddr_in from = {0};
	socklen_t len = sizeof(from);
	ssize_t n = recvfrom(vacant_fd, packet, sizeof(packet), 0,
			     (struct sockaddr *)&from, &len);

	return n == PING_BYTES ? ntohs(from.sin_port) : 0;
}

/* Return whether the last member pings from now until the third ping of the first.
 * Two would not be enough: both ping once a second, but in either order. */
static bool last_pings(void)
{
	unsigned n_first = 0;
	bool has_pinged = false;

	while (recv(vacant_fd, NULL, 0, 0) >= 0)
		; /* discard earlier packets */
	while (n_first < 3) {
		uint16_t port;

		wait_for((port = receive_ping()) != 0, "a ping");
		n_first += port == nodes[0].port;
		has_pinged |= port == nodes[N_MEMBERS - 1].port;
	}
	return has_pinged;
}

/* The members need some rounds to learn of a change. */
static void wait_until_last_pings(bool does_ping)
{
	wait_for(all_see(N_MEMBERS, "alive") && last_pings() == does_ping,
		 "the last member to %s", does_ping ? "ping" : "stop");
}

static void test_watchers(void)
{
	uint16_t port = 0;

	vacant_fd = rig_bind(SOCK_DGRAM, "127.0.0.1", &port);
	(void)snprintf(vacant, sizeof(vacant), "127.0.0.1:%u", port);
	rig_cluster(N_MEMBERS);
	for (unsigned i = 0; i < N_MEMBERS; i++)
		restart(&nodes[i], 2);
	wait_until_last_pings(false);
	ok("I15: a fourth member with the same join list does not ping a "
	   "vacant address");
	restart(&nodes[2], 0);
	wait_until_last_pings(true);
	check(last_pings(), "only during the restart");
	ok("I15: a fourth member takes over the pings of one that restarts "
	   "without a join list");
	restart(&nodes[2], 1);
	wait_until_last_pings(true);
	check(last_pings(), "only during the restart");
	ok("I15: a fourth member takes over the pings of one with a different "
	   "join list");
	rig_end();
	close(vacant_fd);
}

int main(int argc, char **argv)
{
	static const struct rig_test tests[] = {{"watchers", test_watchers},
						{NULL, NULL}};

	return rig_main(argc, argv, tests);
}
