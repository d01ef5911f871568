/* SPDX-License-Identifier: MIT */
/* The least that a durable claim can cost: a bare file system whose CREATE and
 * UNLINK return when a record of 128 bytes is on the disks of a majority.
 * Claims through ringfs are compared with it, so it has the same mount options
 * and timeouts.
 *
 *   floor MNT DIR N    serves MNT/keys. N servers, this one included, append
 *                      to preallocated files in DIR.
 *
 * For each change, the leader sends the record to its followers, which are
 * separate processes connected by TCP on loopback. Meanwhile it appends the
 * record to its own log, and then waits for as many followers as it needs for a
 * majority. It remembers only one name: the last one that was created. */
#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define RECORD	  128
#define LOG_BYTES (8 << 20)
#define MOST	  16 /* servers */
#define KEYS_DIR  2
#define KEY	  3
#define FOR_LONG  86400
#define ONE_CALL  0.001 /* as ONE_CALL_S in fs/vfs */

static struct {
	int fd;		   /* of the leader's own log */
	int followers;	   /* their number */
	int socks[MOST];   /* one to each follower */
	int unacked[MOST]; /* records that it has not confirmed */
} leader;

static char live[256]; /* the name that exists, or "" */

static void die(const char *what)
{
	fprintf(stderr, "floor: %s: %s\n", what, strerror(errno));
	exit(1);
}

/* ---- The log ---- */

static int log_make(const char *dir, int k)
{
	static const char zeros[65536];
	char path[4096];

	snprintf(path, sizeof(path), "%s/floor%d", dir, k);
	int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0)
		die(path);
	for (size_t done = 0; done < LOG_BYTES; done += sizeof(zeros))
		if (write(fd, zeros, sizeof(zeros)) != sizeof(zeros))
			die(path);
	if (fsync(fd) != 0)
		die(path);
	return fd;
}

static void log_append(int fd, const char *record)
{
	static off_t at;

	if (pwrite(fd, record, RECORD, at) != RECORD || fdatasync(fd) != 0)
		die("append");
	at = (at + RECORD) % LOG_BYTES;
}

/* ---- Followers ---- */

static void set_nodelay(int fd)
{
	int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

/* Make a TCP connection on loopback, and return both ends. */
static void connect_pair(int ends[2])
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(addr);
	int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	ends[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (listener < 0 || ends[0] < 0 ||
	    bind(listener, (struct sockaddr *)&addr, len) != 0 ||
	    listen(listener, 1) != 0 ||
	    getsockname(listener, (struct sockaddr *)&addr, &len) != 0 ||
	    connect(ends[0], (struct sockaddr *)&addr, len) != 0)
		die("connect");
	ends[1] = accept(listener, NULL, NULL);
	if (ends[1] < 0)
		die("accept");
	close(listener);
	set_nodelay(ends[0]);
	set_nodelay(ends[1]);
}

static void follow(int sock, int log)
{
	char record[RECORD];

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	while (recv(sock, record, RECORD, MSG_WAITALL) == RECORD) {
		log_append(log, record);
		if (write(sock, "", 1) != 1)
			break;
	}
	_exit(0);
}

static void start_followers(const char *dir, int n)
{
	leader.followers = n;
	for (int k = 0; k < n; k++) {
		int ends[2], log = log_make(dir, k + 1);

		connect_pair(ends);
		pid_t pid = fork();
		if (pid < 0)
			die("fork");
		if (pid == 0)
			follow(ends[1], log);
		close(ends[1]);
		close(log);
		leader.socks[k] = ends[0];
	}
	leader.fd = log_make(dir, 0);
}

/* Read the confirmations that have arrived. Return how many followers have
 * confirmed everything; slower ones confirm older records first. */
static int count_current(void)
{
	struct pollfd polls[MOST];
	int n_current = 0;
	char acks[64];

	for (int k = 0; k < leader.followers; k++)
		polls[k] = (struct pollfd){leader.socks[k], POLLIN, 0};
	poll(polls, (nfds_t)leader.followers, -1);
	for (int k = 0; k < leader.followers; k++) {
		if (polls[k].revents != 0) {
			ssize_t n = read(leader.socks[k], acks, sizeof(acks));

			if (n <= 0)
				die("a follower has ended");
			leader.unacked[k] -= (int)n;
		}
		n_current += leader.unacked[k] == 0;
	}
	return n_current;
}

static void replicate(void)
{
	char record[RECORD];
	static int i;

	memset(record, ++i | 1, sizeof(record));
	for (int k = 0; k < leader.followers; k++) {
		if (write(leader.socks[k], record, RECORD) != RECORD)
			die("send");
		leader.unacked[k]++;
	}
	log_append(leader.fd, record);
	int needed = (leader.followers + 1) / 2;
	while (needed > 0 && count_current() < needed)
		;
}

/* ---- The file system ---- */

static void fill_entry(fuse_ino_t ino, struct fuse_entry_param *e)
{
	*e = (struct fuse_entry_param){
		.ino = ino,
		.attr_timeout = ino == KEY ? ONE_CALL : FOR_LONG,
		.entry_timeout = ino == KEY ? 0 : FOR_LONG};
	e->attr.st_ino = ino;
	e->attr.st_mode = ino == KEY ? S_IFREG | 0644 : S_IFDIR | 0755;
	e->attr.st_nlink = 1;
}

static void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fuse_entry_param e;
	bool is_dir = parent == FUSE_ROOT_ID && strcmp(name, "keys") == 0;

	if (!is_dir && (parent != KEYS_DIR || strcmp(name, live) != 0)) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	fill_entry(is_dir ? KEYS_DIR : KEY, &e);
	fuse_reply_entry(req, &e);
}

static void op_getattr(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	struct fuse_entry_param e;

	(void)fi;
	fill_entry(ino, &e);
	fuse_reply_attr(req, &e.attr, e.attr_timeout);
}

static void op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		      mode_t mode, struct fuse_file_info *fi)
{
	struct fuse_entry_param e;

	(void)parent;
	(void)mode;
	replicate();
	snprintf(live, sizeof(live), "%s", name);
	fill_entry(KEY, &e);
	fuse_reply_create(req, &e, fi);
}

static void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent;
	(void)name;
	replicate();
	live[0] = '\0';
	fuse_reply_err(req, 0);
}

static void op_done(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	(void)ino;
	(void)fi;
	fuse_reply_err(req, 0);
}

static const struct fuse_lowlevel_ops ops = {
	.lookup = op_lookup,
	.getattr = op_getattr,
	.create = op_create,
	.unlink = op_unlink,
	.flush = op_done,
	.release = op_done,
};

int main(int argc, char **argv)
{
	char *opts[] = {argv[0], (char[]){"-o"},
			(char[]){"fsname=floor,nosuid,nodev,noexec"}};
	struct fuse_args args = FUSE_ARGS_INIT(3, opts);
	int n = argc == 4 ? atoi(argv[3]) : 0;

	if (n < 1 || n > MOST) {
		fprintf(stderr, "usage: floor MNT DIR N\n");
		return 64;
	}
	signal(SIGPIPE, SIG_IGN);
	start_followers(argv[2], n - 1);
	struct fuse_session *se =
		fuse_session_new(&args, &ops, sizeof(ops), NULL);
	if (!se || fuse_set_signal_handlers(se) != 0 ||
	    fuse_session_mount(se, argv[1]) != 0)
		return 1;
	fuse_session_loop(se);
	fuse_session_unmount(se);
	fuse_remove_signal_handlers(se);
	fuse_session_destroy(se);
	return 0;
}
