/* SPDX-License-Identifier: MIT */
/* Which lagging servers make the leader pause a burst, with a fake log and network. */
#include "ring/ring_impl.h"
#include "tests/unit/check.h"

enum {
	COMMITTED = 1000,
	LARGE_BYTES = 64 << 10,
};

static struct group_server server;
static struct ring ring = {.now_ms = 1000000,
			   .log = {.servers = &server, .n_servers = 1}};
static bool is_paused; /* as the sender was last told */

uint64_t group_committed_bytes(const struct group *, uint64_t after,
			       uint64_t last)
{
	return ((last < COMMITTED ? last : COMMITTED) - after) * LARGE_BYTES;
}

struct traffic ring_traffic(const struct ring *, const struct gossip_id *)
{
	return (struct traffic){};
}

void ring_send(struct ring *, const struct gossip_id *, const struct buf *b)
{
	is_paused = (uint8_t)b->base[0] == MESSAGE_PAUSE;
}

/* Let the server store one more entry and answer, while a node sends large requests. */
static void step(enum ring_role role)
{
	ring.now_ms += 10;
	server.role = role;
	server.match++;
	server.heard_ms = ring.now_ms;
	laggards_on_large(&ring, &(struct gossip_id){{1}});
	laggards_run(&ring);
}

int main()
{
	step(RING_ROLE_STANDBY);
	check(!is_paused, "a standby has paused it");
	step(RING_ROLE_SPARE);
	check(!is_paused, "a spare has paused it");
	step(RING_ROLE_VOTER);
	check(is_paused, "a voter has not paused it");
	ok("a lagging server pauses a burst only if it votes");

	step(RING_ROLE_STANDBY);
	check(!is_paused, "it is still paused");
	ok("a burst goes on when the lagging voter is demoted");
	laggards_clear(&ring);
	return 0;
}
