/* SPDX-License-Identifier: MIT */
/* A follower that is stopped while its disk is full, in virtual time. pwrite() is
 * defined here, in front of the C library's. */
#include <sys/syscall.h>

#include "tests/unit/log/group_rig.h"

#define ZEROS_BYTES 65536 /* a new segment is filled in writes of this size */

static bool is_full;
static unsigned n_refused;
static uint64_t next_id = 1;

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	if (!is_full || offset != 0 || n != ZEROS_BYTES)
		return syscall(SYS_pwrite64, fd, buf, n, offset);
	n_refused++;
	errno = ENOSPC;
	return -1;
}

/* Leave 20 to 30 kB in the leader's segment. Its room includes the spare one. */
static void fill_segment(void)
{
	const size_t spare = 8U << 20;

	for (size_t room = 0; (room = rig_status(0).room) > spare + 30000;)
		rig_write(&next_id, 1, room > spare + 600000 ? 500000 : 10000);
}

/* Node 0 gets entries that are never committed. The others replace them by an entry
 * that does not fit into its segment, and one that does. */
static void diverge(void)
{
	check_int(rig_leader(), 0);
	rig_cut_off(0, true);
	for (int i = 0; i < 4; i++)
		check_int(rig_propose(0, next_id++, 64), 0);
	rig_run(5000);
	rig_write(&next_id, 1, 60000);
	rig_write(&next_id, 1, 8000);
	rig_kill(0);
}

static void stop_with_full_disk(void)
{
	is_full = true;
	rig_start(0, false);
	rig_run(100);
	rig_cut_off(0, false);
	while (rig_status(0).durable_term != rig_status(1).term)
		rig_turn();
	rig.node[0].log_hangs = true; /* like a worker that waits for space */
	rig_run(3000);
	group_close(rig.node[0].g);
	rig.node[0].g = NULL;
	is_full = false;
	check(n_refused > 0, "no write has met the full disk");
}

static void body(uint64_t seed)
{
	rig_begin(seed);
	rig_make(3);
	fill_segment();
	diverge();
	stop_with_full_disk();
	for (unsigned i = 1; i < 3; i++) {
		rig_kill(i);
		rig_start(i, false);
	}
	rig_wait_leader(10000);
	rig_start(0, false);
	rig_run(3000);
	rig_write(&next_id, 1, 64);
	rig_wait_equal(20000);
	ok("a follower that stopped with a full disk applies no uncommitted "
	   "entry");
	rig_end();
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
