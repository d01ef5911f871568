/* SPDX-License-Identifier: MIT */
/* How a state notices that it was copied, restored, or taken to another
 * machine. */
#include <inttypes.h>
#include <xxhash.h>

#include "fs/daemon/state/location.h"
#include "tests/unit/state/state_rig.h"

static bool is_moved(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	bool moved = s.is_moved;
	state_close(&s);
	return moved;
}

static void settle(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	check_int(state_settle(&s, errmsg), 0);
	check(!s.is_moved, "it is settled");
	state_close(&s);
	check(!is_moved(), "and was");
}

/* Write the file in the format of the state. */
static void write_place(uint64_t files, const char *machine)
{
	char bytes[FILE_SIZE];
	int n = snprintf(bytes, sizeof(bytes),
			 "files %016" PRIx64 "\nmachine %s\n", files, machine);

	n += snprintf(bytes + n, sizeof(bytes) - (size_t)n,
		      "check %016" PRIx64 "\n",
		      (uint64_t)XXH3_64bits(bytes, (size_t)n));
	write_file("place", bytes, (size_t)n);
}

static uint64_t files_in_place(void)
{
	char bytes[FILE_SIZE];
	uint64_t files = 0;

	read_file("place", bytes);
	check_int(sscanf(bytes, "files %" SCNx64 "\n", &files), 1);
	return files;
}

static void copy_file(const char *name)
{
	char bytes[FILE_SIZE];
	size_t n = read_file(name, bytes);

	unlink(path_of(name));
	write_file(name, bytes, n);
}

static uint64_t other_files(void)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY);
	struct location here;

	location_look(fd, &here);
	close(fd);
	return here.other_files;
}

static void moved(void)
{
	char away[128];
	struct state s;

	check(!is_moved(), "a new one");
	settle();
	unlink(path_of("place"));
	check(mkdir(path_of("wal"), 0700) == 0, "wal");
	check(!is_moved(), "of an older ringfs, which wrote no place");
	settle();
	check_int(open_state(&s), 0);
	calls[0] = '\0';
	check_int(state_settle(&s, errmsg), 0);
	check(calls[0] == '\0', "%s", calls);
	state_close(&s);
	snprintf(away, sizeof(away), "%s.away", dir);
	check(rename(dir, away) == 0 && mkdir(dir, 0700) == 0 &&
		      rename(away, dir) == 0,
	      "renamed");
	check(!is_moved(), "it was renamed");
	ok("a state is not moved if only its path has changed");

	copy_file("lock");
	check(is_moved() && is_moved(), "the lock is another file");
	settle();
	check(rename(path_of("wal"), away) == 0 &&
		      mkdir(path_of("wal"), 0700) == 0 && rmdir(away) == 0,
	      "wal");
	check(is_moved(), "the log was put back");
	settle();
	uint64_t files = files_in_place();
	write_place(files, "00000000000000aa");
	bool is_known = access("/etc/machine-id", R_OK) == 0;
	check_int(is_moved(), is_known);
	write_place(files, "0000000000000000");
	check(!is_moved(), "a machine without a name is any");
	write_place(other_files(), "0000000000000000");
	check(!is_moved(), "the hash with or without the inode number of wal/");
	write_place(files + 1, "0000000000000000");
	check(is_moved(), "other files");
	write_file("place", "files", 5);
	check(is_moved(), "a place that nobody wrote");
	unlink(path_of("place"));
	check(!is_moved(), "somebody is sure");
	ok("a state that was copied, restored, or taken to another machine is "
	   "moved");

	write_place(files + 1, "0000000000000000");
	check_int(open_state(&s), 0);
	check(s.is_moved && !s.has_joined, "a founder");
	check_int(state_renew(&s, errmsg), 0);
	state_close(&s);
	check(!exists("wal"), "the log is gone");
	check_int(open_state(&s), 0);
	check(!s.is_moved && s.has_joined, "without a log it waits for one");
	state_close(&s);
	remove_state();
	ok("state_renew() removes the log, and other nodes must fill the next "
	   "one");
}

static bool is_rebooted(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	bool rebooted = s.is_rebooted;

	state_close(&s);
	return rebooted;
}

static void rebooted(void)
{
	check(!is_rebooted(), "a state that has never served");
	settle();
	check(!is_rebooted(), "a restart");
	write_file("kernel", "another\n", 8);
	check(is_rebooted(), "another boot");
	check(is_rebooted(), "a start that has not served");
	settle();
	check(!is_rebooted(), "it has served since");
	remove_state();
	ok("a state is rebooted until its node has served under this kernel");
}

int main(void)
{
	state_rig_begin();
	moved();
	rebooted();
	state_rig_end();
	return 0;
}
