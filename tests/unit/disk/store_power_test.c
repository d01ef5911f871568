/* SPDX-License-Identifier: MIT */
/* After a power loss at any step, the store opens, and has either the last snapshot
 * that was reported as written, or the one that was being written. */
#include "ring/disk/store_impl.h"
#include "ring/ring.h"
#include "tests/unit/disk/power.h"

enum {
	N_RECORDS = 12,
	RECORD_BYTES = 3000, /* so that a snapshot has several pages */
};

static char dir[POWER_PATH_SIZE];
static char errmsg[RING_ERRMSG_SIZE];
static struct store *store;

/* Snapshots are numbered from 1, and each of their bytes is that number. */
static uint8_t begun, acknowledged;

static bool can_exchange = true;

int renameat2(int from_fd, const char *from, int to_fd, const char *to,
	      unsigned flags)
{
	power_cut();
	if (can_exchange)
		return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to,
				    flags);
	errno = EINVAL;
	return -1;
}

static struct store *open_store(const char *path)
{
	struct store *s = NULL;

	check(store_open(path, &s, errmsg) == 0, "cut %u: %s", power.n_cuts,
	      errmsg);
	return s;
}

static int count_record(void *data, const void *record, size_t len)
{
	unsigned *counts = data;

	check_int(len, RECORD_BYTES);
	counts[*(const uint8_t *)record]++;
	return 0;
}

static void examine(const char *path)
{
	struct store *s = open_store(path);
	struct store_batch b = {0};
	unsigned counts[UINT8_MAX + 1] = {0};
	int rc = store_load(s, count_record, counts, &b.meta, &b.snapshot,
			    errmsg);

	check(rc == 0, "cut %u: %s", power.n_cuts, errmsg);
	uint8_t found = b.snapshot.len > 0 ? b.snapshot.base[0] : 0;

	check(found == acknowledged || found == begun,
	      "cut %u: snapshot %d instead of %d", power.n_cuts, found,
	      acknowledged);
	check_int(counts[found], found > 0 ? N_RECORDS : 0);
	store_batch_finish(&b);
	store_close(s);
}

static void write_snapshot(struct store *s, uint8_t number)
{
	struct store_batch b = {.n_records = N_RECORDS};
	uint8_t record[RECORD_BYTES];

	memset(record, number, sizeof(record));
	for (uint64_t life = 1; life <= N_RECORDS; life++) {
		buf_u64(&b.records, life);
		buf_chunk(&b.records, record, sizeof(record));
	}
	buf_u8(&b.meta, number);
	buf_u8(&b.snapshot, number);
	check_int(store_write(s, &b), 0);
	store_batch_finish(&b);
}

static void acknowledge(void)
{
	acknowledged = begun;
	power_cut();
}

static void take_snapshot(void)
{
	write_snapshot(store, ++begun);
	acknowledge();
}

static void receive_snapshot(void)
{
	struct store *copy = NULL;
	struct store_census census;

	check_int(store_copy_open(dir, &copy), 0);
	write_snapshot(copy, begun + 1);
	check_int(store_get_census(copy->db, &census), 0);
	check_int(store_copy_seal(copy, &census), 0);
	begun++;
	check_int(store_swap(store, dir, copy), 0);
	acknowledge();
}

static void body(uint64_t seed)
{
	scratch_make(dir, "state", 0);
	power_init(dir, examine, seed);
	store = open_store(dir);
	take_snapshot();
	take_snapshot();
	ok("a new store and its snapshots survive a power loss at each step");

	store_close(store);
	store = open_store(dir);
	take_snapshot();
	ok("a store that is closed and reopened survives a power loss");

	receive_snapshot();
	take_snapshot();
	ok("a received snapshot, and the one after it, survive a power loss");

	can_exchange = false;
	receive_snapshot();
	take_snapshot();
	store_close(store);
	power_cut();
	ok("snapshots survive even if directories cannot be exchanged (%u "
	   "power losses in all)",
	   power.n_cuts);
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
