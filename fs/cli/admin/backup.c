/* SPDX-License-Identifier: MIT */
/* backup: read a backup from ctl, check it on the way, and put it in place.
 *
 *   catch up with the cluster -> write `backup` to ctl -> read, check, write ...
 *      to a file: flush it -> give it its name
 *
 * A file has no name until it is complete, so whatever ends this program, the
 * former backup of that name stays, and nothing is left beside it. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "fs/backup/backup.h"
#include "fs/backup/format.h"
#include "fs/daemon/exitcode.h"
#include "gossip/base/util.h"

#define READ_BYTES (1u << 20)
#define PAUSE_MS   1

static bool allows_stale, verifies;

static const struct cli_option options[] = {
	{"stale", .flag = &allows_stale,
	 .help = "without a quorum, write this node's copy, which may lack the "
		 "latest changes"},
	{"verify", .flag = &verifies,
	 .help = "check FILE and print a summary and its age, without writing "
		 "anything; needs no mount"},
	{0}};

/* ---- Where the backup goes ---- */

struct output {
	int fd;
	char *path;  /* of the file to replace; NULL: fd is written as it is */
	char *draft; /* its name until then, in the same directory */
	bool has_draft; /* that name exists */
};

static int open_directory(const char *path, int flags)
{
	char *copy = xstrdup(path);
	int fd = open(dirname(copy), flags | O_CLOEXEC, 0600);
	int rc = fd < 0 ? -errno : fd;

	free(copy);
	return rc;
}

static int open_draft(struct output *o, const char *name)
{
	char *real = realpath(name, NULL); /* a link stays a link */
	uint32_t unique;
	struct stat st;

	if (real == NULL && lstat(name, &st) == 0)
		return -ENOENT; /* a link to a disk that is not mounted, say */
	random_fill(&unique, sizeof(unique));
	o->path = real != NULL ? real : xstrdup(name);
	o->draft = xasprintf("%s.%08x", o->path, unique);
	o->fd = open_directory(o->path, O_WRONLY | O_TMPFILE);
	if (o->fd != -EOPNOTSUPP && o->fd != -EISDIR)
		return o->fd < 0 ? o->fd : 0;
	/* This file system has no files without a name. */
	o->fd = open(o->draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	o->has_draft = o->fd >= 0;
	return o->fd < 0 ? -errno : 0;
}

static int open_output(struct output *o, const char *name)
{
	struct stat st;

	if (strcmp(name, "-") == 0)
		o->fd = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
	else if (stat(name, &st) == 0 && !S_ISREG(st.st_mode))
		o->fd = open(name, O_WRONLY | O_NOCTTY | O_CLOEXEC);
	else
		return open_draft(o, name);
	return o->fd < 0 ? -errno : 0;
}

static int name_draft(struct output *o)
{
	char *self = xasprintf("/proc/self/fd/%d", o->fd);
	int rc = linkat(AT_FDCWD, self, AT_FDCWD, o->draft, AT_SYMLINK_FOLLOW) <
				 0
			 ? -errno
			 : 0;

	free(self);
	o->has_draft = rc == 0;
	return rc;
}

static int commit_output(struct output *o)
{
	/* Pipes and terminals cannot be flushed. */
	int rc = fsync(o->fd) < 0 && errno != EINVAL ? -errno : 0;

	if (rc != 0 || o->path == NULL)
		return rc;
	if (!o->has_draft)
		rc = name_draft(o);
	if (rc == 0 && rename(o->draft, o->path) < 0)
		rc = -errno;
	if (rc != 0)
		return rc;
	o->has_draft = false;
	int dir = open_directory(o->path, O_RDONLY | O_DIRECTORY);

	if (dir < 0) /* a drop box: it may be written to, but not read */
		return dir == -EACCES ? 0 : dir;
	rc = fsync(dir) < 0 && errno != EINVAL ? -errno : 0;
	close(dir);
	return rc;
}

static void close_output(struct output *o)
{
	if (o->has_draft)
		unlink(o->draft);
	if (o->fd >= 0)
		close(o->fd);
	free(o->draft);
	free(o->path);
}

static int refuse_output(const struct cli *c, int rc)
{
	cli_say(c->verb, "cannot write '%s': %s", c->args[0], strerror(-rc));
	return rc == -EACCES || rc == -EPERM ? EX_NOPERM : EX_OSERR;
}

/* ---- Where it comes from ---- */

static int refuse_node(const struct cli *c, int rc)
{
	static const struct {
		int rc, status;
		const char *why;
	} known[] = {
		{-EPERM, EX_NOPERM,
		 "only the mount's owner and root may do this"},
		{-EACCES, EX_NOPERM,
		 "only the mount's owner and root may do this"},
		{-EINVAL, EX_UNAVAILABLE,
		 "the daemon is too old for this; see ringfs-upgrade(7)"},
		{-EBUSY, EX_TEMPFAIL, "too many backups are in progress"},
		{-ENODATA, EX_TEMPFAIL,
		 "the node is fetching values and events; try again"},
		{-ETIMEDOUT, EX_TEMPFAIL,
		 "the node aborted the backup, because it was upgraded or the "
		 "process that writes the backup was killed; try again"},
		{-EUCLEAN, EX_OSERR, "the node sent a damaged backup"},
		{-EBADMSG, EX_OSERR,
		 "the node's state is damaged in memory; back up another node, "
		 "then stop this one and run 'ringfs repair'"},
	};

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (known[i].rc != rc)
			continue;
		cli_say(c->verb, "'%s': %s", c->m.dir, known[i].why);
		return known[i].status;
	}
	return cli_refused(c->verb, c->m.dir, rc, "");
}

/* Make sure that the node has every change that was acknowledged anywhere.
 * Returns the exit status. */
static int catch_up(const struct cli *c)
{
	int rc = cli_catch_up(c->m.dir);

	if (rc == 0)
		return EX_OK;
	if (cli_status_of(rc) != EX_TEMPFAIL && rc != -ENOSPC && rc != -EIO)
		return refuse_node(c, rc);
	cli_say(c->verb,
		"the node cannot make sure that it has the latest changes "
		"(%s)%s",
		rc == -EROFS ? "it has no quorum" : strerror(-rc),
		allows_stale
			? "; the backup may lack some"
			: "; run it with --stale to back up this node's copy");
	return allows_stale ? EX_OK : EX_TEMPFAIL;
}

/* The file may be on the disk of the node's log. */
static int write_paced(int out, const char *bytes, size_t n,
		       size_t *n_unflushed)
{
	int rc = write_all(out, bytes, n);

	*n_unflushed += n;
	if (rc != 0 || *n_unflushed < FLUSH_BYTES)
		return rc;
	*n_unflushed = 0;
	return fdatasync(out) < 0 && errno != EINVAL ? -errno : 0;
}

/* Returns the exit status. */
static int copy(const struct cli *c, int ctl, int out)
{
	struct backup_reader checker = {0};
	char *bytes = xmalloc(READ_BYTES);
	int rc = write_all(ctl, "backup\n", 7), written = 0;
	size_t n_unflushed = 0;
	ssize_t n;

	while (rc == 0 && written == 0 &&
	       (n = read(ctl, bytes, READ_BYTES)) != 0) {
		if (n > 0 && backup_feed(&checker, bytes, (size_t)n) != 0)
			rc = -EUCLEAN;
		else if (n > 0)
			written = write_paced(out, bytes, (size_t)n,
					      &n_unflushed);
		else if (errno == EAGAIN || errno == EINTR)
			poll(NULL, 0, PAUSE_MS);
		else
			rc = -errno;
	}
	free(bytes);
	backup_reader_finish(&checker);
	if (written != 0)
		return refuse_output(c, written);
	if (rc == 0 && !checker.is_complete)
		rc = -EUCLEAN;
	return rc == 0 ? EX_OK : refuse_node(c, rc);
}

static int fetch(const struct cli *c, int out)
{
	int ctl = openat(c->m.fd, "ctl", O_RDWR | O_CLOEXEC);

	if (ctl < 0)
		return refuse_node(c, -errno);
	int status = catch_up(c);

	if (status == EX_OK)
		status = copy(c, ctl, out);
	close(ctl);
	return status;
}

/* ---- Verifying ---- */

static void show_contents(const struct backup_contents *b)
{
	const time_t taken = (time_t)(b->taken_us / 1000000);
	const time_t age = (time_t)(wall_us() / 1000000) - taken;
	char rounded[DURATION_TEXT_SIZE];
	char date[32];
	struct tm tm;

	strftime(date, sizeof(date), "%FT%TZ", gmtime_r(&taken, &tm));
	printf("ok\ntaken %s\nage %s\nage_s %lld\n", date,
	       age < 0 ? "unknown: this machine's clock is behind"
		       : duration_round((double)age, rounded),
	       (long long)age);
	printf("version %s\nlevel %u\n", b->version, b->ring.level);
	printf("keys %" PRIu64 "\nparked %" PRIu64 "\ndone %" PRIu64 "\n",
	       b->ring.n_unfinished, b->ring.n_parked, b->ring.n_done);
	printf("queues %" PRIu64 "\nelections %" PRIu64 "\n", b->ring.n_queues,
	       b->ring.n_elections);
}

/* Read the file as a restore does. Returns the exit status. */
static int verify(const struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct backup_contents contents;
	struct backup *b;
	int rc = backup_read(c->args[0], &b, errmsg);

	if (rc != 0) {
		cli_say(c->verb, "%s", errmsg);
		return rc == -EUCLEAN ? 1 : exitcode_of(rc);
	}
	backup_describe(b, &contents);
	show_contents(&contents);
	backup_destroy(b);
	return EX_OK;
}

/* ---- The verb ---- */

static void check(const struct cli *c)
{
	if (c->args[0][0] == '\0')
		cli_usage(c->verb, "the file name is empty");
	if (verifies && allows_stale)
		cli_usage(c->verb, "--verify and --stale cannot be combined");
	if (verifies) /* before a ring is looked for */
		exit(verify(c));
	if (strcmp(c->args[0], "-") == 0 && isatty(STDOUT_FILENO))
		cli_usage(c->verb, "a backup is not written to a terminal; "
				   "name a file, or redirect the output");
}

static int run(struct cli *c)
{
	struct output o = {.fd = -1};

	/* A reader that dies, or a limit on files, gets its message. */
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN);
	int rc = open_output(&o, c->args[0]);
	int status = rc == 0 ? fetch(c, o.fd) : EX_OK;

	if (rc == 0 && status == EX_OK)
		rc = commit_output(&o);
	close_output(&o);
	return rc != 0 ? refuse_output(c, rc) : status;
}

const struct cli_verb verb_backup = {
	.name = "backup",
	.summary = "write the cluster's data to a file",
	.usage = "[OPTION]... FILE",
	.about = "Write a consistent snapshot of all keys, notes, results, "
		 "elections, values and events to FILE, or to standard output "
		 "if FILE is -. The node keeps running. FILE is replaced only "
		 "by a complete backup, is readable only by its owner, and "
		 "contains no secret key.\n"
		 "'ringfs mount --restore FILE' bootstraps a new cluster from "
		 "the backup.",
	.options = options,
	.status = "0 success; 1 with --verify: FILE cannot be restored; 78 "
		  "FILE is missing; 71 FILE cannot be written, or the node's "
		  "state is damaged; 75 the node has "
		  "no quorum, or the backup was interrupted; 77 you are "
		  "neither the mount's owner nor root",
	.examples = {"ringfs backup /var/backups/ring.backup",
		     "ringfs backup - | gzip > ring.backup.gz",
		     "ringfs backup - | ringfs backup --verify -"},
	.ring = CLI_ANY_RING,
	.least = 1,
	.most = 1,
	.what = "the file",
	.administers = true,
	.check = check,
	.prints_results = true,
	.run = run,
};
