/* SPDX-License-Identifier: MIT */
/* A node installs a snapshot that it has received, and the machine stops at
 * each of the system calls which that takes. After each stop the node must
 * start again and catch up with the others.
 *
 * The system calls that change a disk are defined here, in front of the C
 * library's: from the n-th one on, those of this node have no effect. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "ring/log/wire.h"
#include "tests/unit/log/group_rig.h"

static struct {
	bool armed, stopped;
	int victim;
	unsigned n, at;
	int error; /* of the calls that have no effect */
} stop = {.victim = -1, .error = EIO};

/* The thread that has put a received store in place; 0: none, or the other
 * worker has been slowed down already. */
static atomic_int swapper;

static void slow_down(void)
{
	int tid = atomic_load(&swapper);

	if (tid != 0 && tid != gettid() &&
	    atomic_compare_exchange_strong(&swapper, &tid, 0))
		usleep(300000);
}

/* Has the machine stopped before this call? */
static bool is_off(void)
{
	slow_down();
	if (!stop.armed || rig.in_disk != stop.victim)
		return false;
	if (++stop.n >= stop.at)
		stop.stopped = true;
	if (stop.stopped)
		errno = stop.error;
	return stop.stopped;
}

ssize_t pwrite(int fd, const void *bytes, size_t n, off_t at)
{
	return is_off() ? -1 : syscall(SYS_pwrite64, fd, bytes, n, at);
}

ssize_t pwrite64(int fd, const void *bytes, size_t n, off64_t at)
{
	return is_off() ? -1 : syscall(SYS_pwrite64, fd, bytes, n, at);
}

ssize_t pwritev(int fd, const struct iovec *iov, int n, off_t at)
{
	return is_off() ? -1 : syscall(SYS_pwritev, fd, iov, n, at, 0);
}

ssize_t pwritev64(int fd, const struct iovec *iov, int n, off64_t at)
{
	return is_off() ? -1 : syscall(SYS_pwritev, fd, iov, n, at, 0);
}

int fdatasync(int fd)
{
	return is_off() ? -1 : (int)syscall(SYS_fdatasync, fd);
}

int fsync(int fd)
{
	return is_off() ? -1 : (int)syscall(SYS_fsync, fd);
}

int rename(const char *from, const char *to)
{
	return is_off() ? -1
			: (int)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD,
				       to, 0);
}

int renameat(int a, const char *from, int b, const char *to)
{
	return is_off() ? -1 : (int)syscall(SYS_renameat2, a, from, b, to, 0);
}

static bool no_exchange; /* the file system cannot exchange two names */

int renameat2(int a, const char *from, int b, const char *to, unsigned flags)
{
	if (is_off())
		return -1;
	if (no_exchange && flags != 0) {
		errno = EINVAL;
		return -1;
	}
	if (rig.threads && flags == RENAME_EXCHANGE)
		atomic_store(&swapper, gettid());
	return (int)syscall(SYS_renameat2, a, from, b, to, flags);
}

int mkdir(const char *path, mode_t mode)
{
	return is_off() ? -1 : (int)syscall(SYS_mkdirat, AT_FDCWD, path, mode);
}

int unlinkat(int dirfd, const char *name, int flags)
{
	return is_off() ? -1 : (int)syscall(SYS_unlinkat, dirfd, name, flags);
}

int remove(const char *path)
{
	if (is_off())
		return -1;
	if (syscall(SYS_unlinkat, AT_FDCWD, path, 0) == 0)
		return 0;
	return (int)syscall(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR);
}

/* ---- The test ---- */

static uint64_t round_id;

static void write_some(unsigned n)
{
	while (n > 0) {
		int l = rig_leader();
		/* Use few slots, so that the state stays small. */
		uint64_t id = round_id * RIG_SLOTS + round_id % 40;

		if (l >= 0 && rig_propose((unsigned)l, id, 200) == 0) {
			round_id++;
			n--;
		}
		rig_turn();
	}
	rig_run(50);
}

/* Begin with three nodes that soon need a snapshot. Returns a follower. */
static unsigned begin(uint64_t seed, bool threads)
{
	rig_begin(seed);
	if (threads) {
		rig.threads = true;
		rig.now_ms = rig_clock_ms();
	}
	rig.snapshot_entries = 30;
	rig.trailing_entries = 5;
	rig_make(3);
	return rig_wait_leader(1000) == 2 ? 1 : 2;
}

/* Stop at call number at while the snapshot is received and installed. False:
 * there were fewer calls. */
static bool stop_at(uint64_t seed, unsigned at)
{
	unsigned f = begin(seed, false);

	write_some(10);
	rig_cut_off(f, true);
	write_some(100);
	rig_cut_off(f, false);
	stop.victim = (int)f;
	stop.n = 0;
	stop.at = at;
	stop.armed = true;
	for (unsigned t = 0; t < 2000 && !stop.stopped; t++) {
		rig_turn();
		if (rig.node[f].n_resets > 0 && rig_are_equal())
			break;
	}
	rig_run(20);
	bool stopped = stop.stopped;

	check(stopped || rig.node[f].n_resets > 0, "no snapshot was sent");
	rig_kill(f);
	stop.armed = stop.stopped = false;
	rig_start(f, false);
	write_some(3);
	rig_wait_equal(20000);
	check(group_server_id(rig.node[f].g) != 0, "server");
	rig_end();
	return stopped;
}

static void stop_everywhere(uint64_t seed)
{
	unsigned n = 1;

	while (stop_at(seed, n))
		n++;
	check(n > 20, "only %u calls", n);
	ok("holes 17, 18: an installation can be stopped at each of its %u "
	   "system calls%s",
	   n - 1, no_exchange ? ", without exchange of names" : "");
}

/* A node has lost its log. It begins a new one, and stops at call number at.
 * False: there were fewer calls. */
static bool stop_begin(uint64_t seed, unsigned at)
{
	char wal[600];

	rig_begin(seed);
	rig.snapshot_entries = 10;
	rig_make(1);
	write_some(15);
	rig_kill(0);
	snprintf(wal, sizeof(wal), "%s/wal", rig.node[0].dir);
	scratch_remove(wal);
	stop.victim = rig.in_disk = 0;
	stop.n = 0;
	stop.at = at;
	stop.armed = true;
	(void)rig_open(0, false);
	bool stopped = stop.stopped;

	rig_kill(0);
	stop.armed = stop.stopped = false;
	rig_start(0, false);
	check_int(rig.node[0].m.n, 0);
	rig_end();
	return stopped;
}

static void stop_begin_everywhere(uint64_t seed)
{
	unsigned n = 1;

	/* The first 128 write the zeros of a segment. */
	while (stop_begin(seed, n))
		n += n <= 128 ? 16 : 1;
	check(n > 150, "only %u calls", n);
	ok("holes 21: a node that has lost its log can be stopped while it "
	   "begins a new one");
}

/* Node 3 reaches only f, and f receives a store. The log's worker of f needs
 * 300 ms to begin the new log. Meanwhile node 3 asks f for the same store. */
static void read_while_installing(uint64_t seed)
{
	unsigned f = begin(seed, true);

	rig.has_readers = true;
	rig_add(false);
	rig_cut_off(3, true);
	rig.cut[f][3] = rig.cut[3][f] = false;
	write_some(10);
	for (unsigned i = 0; i < 10 && rig.node[f].n_resets == 0; i++) {
		rig_cut_off(f, true);
		write_some(200);
		rig_cut_off(f, false);
		for (unsigned t = 0; t < 3000 && rig.node[f].n_resets == 0; t++)
			rig_turn();
	}
	check(rig.node[f].n_resets > 0, "no snapshot was sent");
	rig_wait_equal(20000);
	check(rig.node[3].n_resets > 0, "it read no store");
	ok("another node reads a store that was received just now");
	rig_end();
}

/* The others write all the time, and their stores are slow: so a snapshot is
 * being written whenever a copy begins. */
static void catch_up_under_load(uint64_t seed)
{
	unsigned f = begin(seed, false);

	for (unsigned i = 0; i < 3; i++)
		rig.node[i].store_delay = 60;
	rig_cut_off(f, true);
	write_some(100);
	for (unsigned t = 0; t < 4000; t++) {
		int l = rig_leader();

		if (t == 500)
			rig_cut_off(f, false);
		if (l >= 0 && rig_propose((unsigned)l, round_id, 200) == 0)
			round_id++;
		rig_turn();
	}
	rig_wait_equal(20000);
	check_int(rig.node[f].n_resets, 1);
	rig_end();
}

/* The receiver's log hangs while it installs a copy, and meanwhile the leader
 * takes more snapshots. Returns the receiver. */
static unsigned fall_behind_while_installing(uint64_t seed)
{
	unsigned f = begin(seed, false);

	write_some(10);
	rig_cut_off(f, true);
	write_some(100);
	rig.node[f].log_hangs = true;
	rig_cut_off(f, false);
	rig_run(1000);
	write_some(100);
	rig_run(1000);
	check_int(rig.node[f].n_resets, 0);
	return f;
}

static void install_slowly(uint64_t seed)
{
	unsigned f = fall_behind_while_installing(seed);

	rig.node[f].log_hangs = false;
	rig_wait_equal(5000);
	check_int(rig.node[f].n_resets, 1);
	ok("a node that is slow to install a copy gets no second one");
	rig_end();
}

static unsigned receiver, n_received;

/* The receiver gets all of a copy except its end. It gets no entries either: a
 * leader whose snapshot is late still has all that the receiver lacks. */
static bool stop_the_copy(unsigned from, unsigned to, bool bulk,
			  const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)from, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	bool is_end = m.kind == WIRE_CHUNK && m.chunk.part == WIRE_END;
	bool has_entries = m.kind == RAFT_APPEND_ENTRIES &&
			   m.raft.append_entries.n_entries > 0;

	group_wire_finish(&m);
	return to != receiver || !(is_end || has_entries);
}

/* Let the receiver's worker hang when the end of a copy is sent, and let no
 * chunk through after that one. */
static bool hang_at_end(unsigned from, unsigned to, bool bulk,
			const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)from, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	bool is_chunk = to == receiver && m.kind == WIRE_CHUNK;
	bool passes = !is_chunk || n_received == 0;

	if (is_chunk && m.chunk.part == WIRE_END && n_received++ == 0)
		rig.node[receiver].store_hangs = true;
	group_wire_finish(&m);
	return passes;
}

/* Let the receiver's store hang when it has said that it has the whole copy. */
static bool hang_when_done(unsigned from, unsigned to, bool bulk,
			   const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)to, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	if (from == receiver && m.kind == WIRE_ACK && m.ack.state == WIRE_DONE)
		rig.node[receiver].store_hangs = true;
	group_wire_finish(&m);
	return true;
}

static void lose_before_installing(uint64_t seed)
{
	receiver = begin(seed, false);
	rig_cut_off(receiver, true);
	write_some(100);
	rig.on_send = hang_when_done;
	rig_cut_off(receiver, false);
	rig_run(2000);
	check(rig.node[receiver].store_hangs, "no copy has arrived");
	write_some(100);
	rig.on_send = NULL;
	rig_kill(receiver);
	rig_start(receiver, false);
	rig_wait_equal(3000);
	check_int(rig.node[receiver].n_resets, 1);
	ok("a node that is killed before it installs its copy gets another");
	rig_end();
}

static void load_without_sender(uint64_t seed)
{
	receiver = begin(seed, false);
	rig_cut_off(receiver, true);
	write_some(100);
	n_received = 0;
	rig.on_send = hang_at_end;
	rig_cut_off(receiver, false);
	for (unsigned t = 0; t < 5000 && n_received == 0; t++)
		rig_turn();
	rig_run(100);
	rig_cut_off(receiver, true);
	rig_run(20000);
	rig.node[receiver].store_hangs = false;
	rig_run(100);
	rig_cut_off(receiver, false);
	rig_wait_equal(20000);
	ok("a copy that has arrived is kept, however long it takes to load");
	rig_end();
}

static void receive_without_room(uint64_t seed)
{
	unsigned f = begin(seed, false);

	rig_cut_off(f, true);
	write_some(100);
	stop.victim = (int)f;
	stop.at = 0;
	stop.error = ENOSPC;
	stop.armed = true;
	rig_cut_off(f, false);
	rig_run(3000);
	check(rig_status(f).copy_full, "it does not say so");
	stop.armed = stop.stopped = false;
	stop.error = EIO;
	rig_wait_equal(20000);
	check(!rig_status(f).copy_full, "it still says so");
	ok("a node says that it has no room for a copy, until it has");
	rig_end();
}

/* Stop the node, and return whether this thread still has all descriptors that
 * it has opened before. */
static bool stops_alone(unsigned node)
{
	int first = open("/dev/null", O_RDONLY | O_CLOEXEC), last = first;
	bool all = true;

	while (last < first + 100)
		last = open("/dev/null", O_RDONLY | O_CLOEXEC);
	rig_kill(node);
	for (int fd = first; fd <= last; fd++)
		all &= fcntl(fd, F_GETFD) >= 0;
	close_range((unsigned)first, (unsigned)last, 0);
	return all;
}

/* Only the worker may close the files of a store that has arrived in part. */
static void close_while_receiving(uint64_t seed)
{
	char copy[600];

	receiver = begin(seed, true);
	rig_cut_off(receiver, true);
	rig_write(&round_id, 200, 10000);
	rig.on_send = stop_the_copy;
	rig_cut_off(receiver, false);
	snprintf(copy, sizeof(copy), "%s/store.copy/keys.db",
		 rig.node[receiver].dir);
	for (unsigned t = 0; t < 5000 && access(copy, F_OK) != 0; t++)
		rig_turn();
	check_int(access(copy, F_OK), 0);
	check(stops_alone(receiver), "a descriptor of this thread was closed");
	check_int(access(copy, F_OK), -1);
	ok("a node that is receiving a store closes only its own files");
	rig_end();
}

static void body(uint64_t seed)
{
	for (unsigned i = 0; i < check_times(20); i++)
		catch_up_under_load(seed + i);
	ok("a node needs one copy to catch up, while others write");
	install_slowly(seed);
	lose_before_installing(seed);
	close_while_receiving(seed);
	load_without_sender(seed);
	receive_without_room(seed);
	read_while_installing(seed);
	stop_begin_everywhere(seed);
	stop_everywhere(seed);
	no_exchange = true;
	stop_everywhere(seed + 1);
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
