/* SPDX-License-Identifier: MIT */
/* The state directory: who may open it, and what is in it after each crash. */
#include <fcntl.h>
#include <inttypes.h>
#include <sys/wait.h>
#include <xxhash.h>

#include "tests/unit/state/state_rig.h"

/* ---- Checks ---- */

static void first_start(void)
{
	struct state s;
	struct stat st;
	char identity[FILE_SIZE], boot[FILE_SIZE];

	check_int(open_state(&s), 0);
	check(stat(dir, &st) == 0 && (st.st_mode & 07777) == 0700, "%o",
	      st.st_mode);
	check(stat(path_of("identity"), &st) == 0 &&
		      (st.st_mode & 07777) == 0600,
	      "%o", st.st_mode);
	check_int(s.boot, 1);
	check(strcmp(s.dir, dir) == 0, "%s", s.dir);
	check(memcmp(&s.cluster, &s.node, sizeof(s.node)) != 0, "the same ids");
	check_int(read_file("identity", identity), 111);
	check(strncmp(identity, "format 3\ncluster ", 17) == 0, "%s", identity);
	read_file("boot", boot);
	check(strncmp(boot, "boot 1\ncheck ", 13) == 0, "%s", boot);
	check(fcntl(s.lock_fd, F_GETFD) & FD_CLOEXEC, "lock");
	ok("the first start creates the directory, the identity and the count");

	struct state again;
	struct gossip_id cluster = s.cluster, node = s.node;
	check_int(state_settle(&s, errmsg), 0);
	state_close(&s);
	check_int(open_state(&again), 0);
	check(memcmp(&again.cluster, &cluster, sizeof(cluster)) == 0 &&
		      memcmp(&again.node, &node, sizeof(node)) == 0,
	      "another identity");
	check_int(again.boot, 2);
	state_close(&again);
	remove_state();
	check_int(open_state(&s), 0);
	check(memcmp(&s.node, &node, sizeof(node)) != 0, "the same identity");
	state_close(&s);
	remove_state();
	ok("the identity is permanent, and a new state has a new one");
}

static void synced(void)
{
	struct state s;

	serve(&s);
	state_close(&s);
	for (uint64_t boot = 2; boot <= 12; boot++) {
		check_int(open_state(&s), 0);
		check_int(s.boot, boot);
		state_close(&s);
		check(strstr(calls, "sync boot.new, to boot, sync state, ") !=
			      NULL,
		      "%s", calls);
	}
	check(!exists("boot.new") && !exists("identity.new"), "left behind");
	ok("each start raises boot by one, on disk before the state is open");

	char before[FILE_SIZE], after[FILE_SIZE];
	read_file("boot", before);
	fail_sync = EIO;
	check_int(open_state(&s), -EIO);
	fail_sync = ENOSPC;
	check_int(open_state(&s), -ENOSPC);
	fail_sync = 0;
	read_file("boot", after);
	check(strcmp(before, after) == 0, "%s", after);
	check(!exists("boot.new"), "left behind");
	check_int(open_state(&s), 0);
	check_int(s.boot, 13);
	state_close(&s);
	remove_state();
	ok("if the disk fails, the start is refused and nothing changes");
}

static void locked(void)
{
	struct state s, other;
	int pipes[2][2], status;
	char byte, want[64];

	check(pipe(pipes[0]) == 0 && pipe(pipes[1]) == 0, "pipe");
	pid_t child = fork();
	if (child == 0) {
		char ignored[RING_ERRMSG_SIZE];
		if (state_open(dir, &wish, &other, ignored) != 0 ||
		    write(pipes[0][1], "", 1) != 1 ||
		    read(pipes[1][0], &byte, 1) != 1)
			_exit(1);
		_exit(0); /* the process takes the lock with it */
	}
	check(read(pipes[0][0], &byte, 1) == 1, "the child has no lock");
	check_int(open_state(&s), -EBUSY);
	snprintf(want, sizeof(want), "process %ld;", (long)child);
	check_said(want);
	check_said("--state DIR");
	check(s.lock_fd == -1 || s.lock_fd < 0, "open");
	check(write(pipes[1][1], "", 1) == 1, "pipe");
	check(waitpid(child, &status, 0) == child && status == 0, "%d", status);
	check_int(open_state(&s), 0);
	check_int(s.boot, 2);
	check_int(open_state(&other), -EBUSY);
	state_close(&s);
	for (int i = 0; i < 4; i++)
		close(pipes[i / 2][i % 2]);
	remove_state();
	ok("a second daemon is refused, and the message names the first "
	   "process");
}

/* Damage each byte of the file, and cut the file at each length. */
static void spoil(const char *name, uint64_t *seed)
{
	char good[FILE_SIZE], bad[FILE_SIZE], want[128];
	struct state s;
	size_t n = read_file(name, good);

	for (size_t i = 0; i < n; i++) {
		memcpy(bad, good, n);
		bad[i] = (char)(bad[i] ^ (1 << check_random(seed) % 8));
		write_file(name, bad, n);
		check_int(open_state(&s), -EUCLEAN);
		snprintf(want, sizeof(want), "%s/%s' is damaged at byte ", dir,
			 name);
		check_said(want);
		unsigned at = 9999;
		const char *told = strstr(errmsg, " at byte ");
		check(told != NULL && sscanf(told, " at byte %u", &at) == 1,
		      "%s", errmsg);
		check(at < n, "%u", at);
	}
	for (size_t i = 0; i < n; i++) {
		write_file(name, good, i);
		check_int(open_state(&s), -EUCLEAN);
		check_said("is damaged at byte ");
	}
	memcpy(bad, good, n);
	bad[n] = '\n';
	write_file(name, bad, n + 1);
	check_int(open_state(&s), -EUCLEAN);
	memset(bad, 'x', sizeof(bad));
	write_file(name, bad, sizeof(bad));
	check_int(open_state(&s), -EUCLEAN);
	check_said("too long");
	write_file(name, good, n);
}

static void damaged(uint64_t seed)
{
	struct state s;

	serve(&s);
	struct gossip_id node = s.node;
	state_close(&s);
	spoil("identity", &seed);
	check_int(open_state(&s), 0);
	check(memcmp(&s.node, &node, sizeof(node)) == 0, "another identity");
	check_int(s.boot, 2);
	state_close(&s);
	ok("an identity with any damaged or missing byte is refused");
	spoil("boot", &seed);
	check_int(open_state(&s), 0);
	check_int(s.boot, 3);
	state_close(&s);
	ok("a count with any damaged or missing byte is refused");

	char bytes[FILE_SIZE];
	size_t n = read_file("identity", bytes);
	bytes[20] = bytes[20] == 'a' ? 'b' : 'a';
	write_file("identity", bytes, n);
	check_int(open_state(&s), -EUCLEAN);
	check_said("at byte 94"); /* the checksum */
	check_int(s.remedy, REMEDY_REPAIR);
	bytes[20] = 'g';
	write_file("identity", bytes, n);
	check_int(open_state(&s), -EUCLEAN);
	check_said("at byte 20");
	ok("the message names the offset of the damage");
	remove_state();
}

static void missing(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	state_close(&s);
	unlink(path_of("identity"));
	check_int(open_state(&s), -EUCLEAN);
	check_said("identity' is missing, but there is 'boot'");
	unlink(path_of("boot"));
	check(mkdir(path_of("store"), 0700) == 0, "store");
	check_int(open_state(&s), -EUCLEAN);
	check_said("identity' is missing, but there is 'store'");
	rmdir(path_of("store"));
	serve(&s);
	check_int(s.boot, 1);
	state_close(&s);
	write_file("wal", "", 0);
	unlink(path_of("boot"));
	check_int(open_state(&s), -EUCLEAN);
	check_said("boot' is missing, but there is 'wal'");
	unlink(path_of("wal"));
	check_int(open_state(&s), 0); /* a crash before the first count */
	check_int(s.boot, 1);
	state_close(&s);
	remove_state();
	ok("if other files exist, a missing one is not created again");
}

static void counted_out(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	state_close(&s);
	/* 2^32 - 1 starts; the checksum is XXH3_64bits of the line before. */
	char text[64] = "boot 4294967295\n";
	size_t n = strlen(text);
	n += (size_t)snprintf(text + n, sizeof(text) - n, "check %016llx\n",
			      (unsigned long long)XXH3_64bits(text, n));
	write_file("boot", text, n);
	check_int(open_state(&s), -EUCLEAN);
	remove_state();
	ok("a count that no packet can carry is refused, not wrapped");
}

static void founding(void)
{
	struct state s;

	wish = (struct state_wish){0};
	check_int(open_state(&s), 0);
	check(s.is_founder && state_has_cluster(&s) && !s.has_gossip, "first");
	check_int(state_settle(&s, errmsg), 0);
	check(!s.is_founder, "it is done");
	state_close(&s);
	check(mkdir(path_of("gossip"), 0700) == 0, "gossip");
	check_int(open_state(&s), 0);
	check(!s.is_founder && s.has_gossip, "second");
	state_close(&s);
	unlink(path_of("identity"));
	unlink(path_of("boot"));
	check_int(open_state(&s), -EUCLEAN);
	check_said("identity' is missing, but there is 'gossip'");
	remove_state();
	ok("a node without --join and state starts a cluster, once");

	mkdir(dir, 0700);
	write_file("key", "", 0);
	check_int(open_state(&s), -EINVAL);
	check_said("/state/key', but no state; join the cluster of that key "
		   "with --join ADDR:PORT, or start a new cluster with --new");
	check_int(s.remedy, REMEDY_CHOOSE);
	check(!exists("identity") && !exists("boot"), "made nevertheless");
	wish.is_new = true;
	check_int(open_state(&s), 0);
	check(s.is_founder, "founder");
	state_close(&s);
	wish.is_new = false;
	check_int(open_state(&s), 0); /* with a state, a key is no problem */
	state_close(&s);
	remove_state();
	wish.key_file = "/else/where";
	check_int(open_state(&s), -EINVAL);
	check_said("'/else/where' does not exist");
	wish.is_new = true;
	check_int(open_state(&s), 0);
	state_close(&s);
	remove_state();
	wish = (struct state_wish){0};
	ok("holes 22: a wiped node with a key starts a cluster only with "
	   "--new");
}

/* For example, the port was in use, or mounting failed. */
static void never_served(void)
{
	struct state s;

	check_int(open_state(&s), 0);
	struct gossip_id cluster = s.cluster;
	state_close(&s);
	check(mkdir(path_of("wal"), 0700) == 0, "wal");
	write_file("started", "", 0);
	write_file("key", "", 0);
	check_int(open_state(&s), 0);
	check(s.is_founder && !gossip_id_equal(&s.cluster, &cluster), "same");
	check(!exists("wal") && !exists("started"), "its log binds nobody");
	state_close(&s);
	wish.joins = true;
	check_int(open_state(&s), 0);
	check(!s.is_founder && !state_has_cluster(&s), "has a cluster");
	state_close(&s);
	wish.joins = false;
	remove_state();
	serve(&s);
	cluster = s.cluster;
	state_close(&s);
	wish.joins = true;
	check_int(open_state(&s), 0);
	check(gossip_id_equal(&s.cluster, &cluster), "it has served");
	state_close(&s);
	wish.joins = false;
	remove_state();
	ok("a start that never served may begin another cluster, or join one");
}

static void joining(void)
{
	struct gossip_id node, cluster = {{1, 2, 3}};
	struct state s;

	wish = (struct state_wish){.joins = true, .key_file = "/a/key"};
	check_int(open_state(&s), 0);
	check(!state_has_cluster(&s) && !s.is_founder, "has a cluster");
	state_close(&s);
	wish = (struct state_wish){0};
	check_int(open_state(&s), -EINVAL);
	check_said("has joined no cluster yet; use --join ADDR:PORT");
	wish.joins = true;
	check_int(open_state(&s), 0);
	check(!state_has_cluster(&s), "has a cluster");
	node = s.node;
	calls[0] = '\0';
	check_int(state_join(&s, &cluster, errmsg), 0);
	check(strcmp(calls, "sync identity.new, to identity, sync state, ") ==
		      0,
	      "%s", calls);
	check(state_has_cluster(&s), "no cluster");
	state_close(&s);
	wish = (struct state_wish){0};
	check_int(open_state(&s), 0);
	check(memcmp(&s.cluster, &cluster, sizeof(cluster)) == 0, "cluster");
	check(memcmp(&s.node, &node, sizeof(node)) == 0, "another node");
	check(!s.is_founder, "founder");
	state_close(&s);
	remove_state();
	ok("the joined cluster is on disk when state_join() returns");

	wish = (struct state_wish){.joins = true};
	check_int(open_state(&s), 0);
	fail_sync = ENOSPC;
	check_int(state_join(&s, &cluster, errmsg), -ENOSPC);
	fail_sync = 0;
	state_close(&s);
	check_int(open_state(&s), 0);
	check(!state_has_cluster(&s), "has a cluster");
	state_close(&s);
	wish = (struct state_wish){.is_new = true};
	check_int(open_state(&s), 0);
	check(s.is_founder && state_has_cluster(&s), "founder");
	state_close(&s);
	wish = (struct state_wish){0};
	check_int(open_state(&s), 0);
	state_close(&s);
	remove_state();
	ok("a node that has not managed to join may join or start a cluster "
	   "later");
}

static void looked_at(void)
{
	struct state s, other;

	check_int(state_look(dir, &s, errmsg), -ENOENT);
	check(!exists(""), "made");
	check_int(open_state(&s), 0);
	check_int(state_look(dir, &other, errmsg), -EBUSY);
	check_said("in use by another ringfs");
	struct gossip_id node = s.node;
	state_close(&s);
	check_int(state_look(dir, &other, errmsg), 0);
	check(memcmp(&other.node, &node, sizeof(node)) == 0, "another");
	check_int(open_state(&s), -EBUSY); /* it is locked */
	state_close(&other);
	check_int(open_state(&s), 0);
	check_int(s.boot, 2); /* looking does not count */
	state_close(&s);
	unlink(path_of("identity"));
	check_int(state_look(dir, &other, errmsg), -ENOENT);
	check_said("not the state of a node");
	check(!exists("identity"), "made");
	remove_state();
	ok("state_look() creates and counts nothing, but takes the lock");
}

static void no_directory(void)
{
	char saved[sizeof(dir)];
	struct state s;

	memcpy(saved, dir, sizeof(dir));
	FILE *f = fopen(dir, "w");
	fclose(f);
	check_int(open_state(&s), -ENOTDIR);
	check_said("is not a directory");
	snprintf(dir, sizeof(dir), "%.50s/below", saved);
	check_int(open_state(&s), -ENOTDIR);
	unlink(saved);
	check_int(open_state(&s), 0); /* it makes missing parents */
	state_close(&s);
	remove_state();
	memcpy(dir, saved, sizeof(dir));
	rmdir(dir);
	check(symlink("/etc/passwd", dir) == 0, "symlink");
	check_int(open_state(&s), -ENOTDIR);
	unlink(dir);
	ok("a file instead of a directory is refused; missing parents are "
	   "created");

	mkdir(dir, 0700);
	check(symlink("/etc/passwd", path_of("lock")) == 0, "symlink");
	check_int(open_state(&s), -ELOOP);
	check_said("lock': Too many levels of symbolic links");
	remove_state();
	ok("links in the state are not followed");
}

/* Root may do everything, so a child process first becomes another user. */
static void forbidden(void)
{
	int status;
	pid_t child = fork();

	if (child == 0) {
		struct state s;
		if (geteuid() == 0 &&
		    (chown(folder, 65534, 65534) != 0 || setgid(65534) != 0 ||
		     setuid(65534) != 0))
			_exit(77);
		mkdir(dir, 0500);
		check_int(open_state(&s), -EACCES);
		check_said("cannot be written to");
		check(chmod(dir, 0) == 0, "%d", errno);
		check_int(open_state(&s), -EACCES);
		check_said("no permission to keep the state in");
		check(chmod(folder, 0500) == 0, "%d", errno);
		rmdir(dir);
		check(chmod(folder, 0700) == 0 && rmdir(dir) == 0, "%d", errno);
		check(chmod(folder, 0500) == 0, "%d", errno);
		check_int(open_state(&s), -EACCES);
		check_said("--state DIR");
		check(chmod(folder, 0700) == 0, "%d", errno);
		check_int(open_state(&s), 0);
		state_close(&s);
		check(chmod(path_of("identity"), 0) == 0, "%d", errno);
		check_int(open_state(&s), -EACCES);
		check_said("/identity': Permission denied");
		exit(0);
	}
	check(waitpid(child, &status, 0) == child, "%d", errno);
	remove_state();
	if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
		printf("# cannot become another user here\n");
		return;
	}
	check_int(status, 0);
	ok("each missing permission has its own message");
}

static void client(void)
{
	struct state s;

	wish.is_client = true;
	check_int(open_state(&s), -EINVAL);
	check_said("a client does not vote");
	check_said("--join");
	wish.is_new = true;
	check_int(open_state(&s), -EINVAL);
	wish.is_new = wish.is_client = false;
	serve(&s);
	state_close(&s);
	wish.is_client = true;
	check_int(open_state(&s), 0);
	state_close(&s);
	wish.is_client = false;
	remove_state();
	ok("a client starts no cluster, but a node may become a client");
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	state_rig_begin();
	first_start();
	synced();
	locked();
	damaged(seed);
	missing();
	counted_out();
	founding();
	never_served();
	joining();
	looked_at();
	no_directory();
	forbidden();
	client();
	state_rig_end();
	return 0;
}
