/* SPDX-License-Identifier: MIT */
/* Compares who may do what in a ring with who may do it elsewhere.
 *
 *	permits MOUNT DIR N USER USER USER [SEED]
 *
 * DIR is an empty directory on a disk. Each of N times, somebody tries something
 * with a file or directory of the ring, and with another one in DIR that has the
 * same mode, owner and group. If the kernel refuses it in DIR, the ring must
 * refuse it, too; and the ring may say EACCES only if the kernel refuses it. (The
 * ring has further rules, and other errors for them.) Who, what and where are
 * random. Root runs it; the last user is also the mount's --group.
 *
 * There are two exceptions. Users outside the group can use only the root and status/.
 * Values and logs ignore changes of mode, owner and times,
 * and must accept them from exactly those who may write the file in DIR. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define N_IDS 4

static unsigned ids[N_IDS]; /* root, and the users */

/* The entries of the ring that are tried. Names with a dot are scratch files,
 * whose mode and owner change all the time. */
static const char *const places[] = {
	"",	   "keys",	  "owned",     "status",       "model",
	"keys/.a", "keys/.b",	  "events/.c", "keys/k1",      "owned/k2",
	"keys/k1", "model/value", "ctl",       "status/state", "events/topic",
};

static _Noreturn void die(const char *what)
{
	fprintf(stderr, "permits: %s: %s\n", what, strerror(errno));
	exit(1);
}

static unsigned any(unsigned n)
{
	return (unsigned)random() % n;
}

/* ---- Who ---- */

struct person {
	unsigned uid, gid;
	gid_t groups[N_IDS];
	size_t n_groups;
};

static struct person anybody(void)
{
	struct person p = {.uid = ids[any(N_IDS)], .gid = ids[any(N_IDS)]};

	for (size_t i = 0; i < N_IDS; i++)
		if (any(4) == 0)
			p.groups[p.n_groups++] = ids[i];
	return p;
}

static bool is_kept_out(const struct person *p, const char *place)
{
	bool is_member = p->uid == 0 || p->gid == ids[N_IDS - 1];

	for (size_t i = 0; i < p->n_groups; i++)
		is_member |= p->groups[i] == ids[N_IDS - 1];
	return !is_member && place[0] != '\0' &&
	       strncmp(place, "status", strlen("status")) != 0;
}

/* The file system sees these ids; everything else stays root's. */
static void become(const struct person *p)
{
	setfsuid(0);
	if (syscall(SYS_setgroups, p->n_groups, p->groups) != 0)
		die("setgroups");
	setfsgid(p->gid);
	setfsuid(p->uid);
}

/* ---- What ---- */

static int open_with(const char *path, int flags)
{
	int fd = open(path, flags | O_CLOEXEC | O_NONBLOCK);

	return fd < 0 ? -1 : close(fd);
}

static int try_read(const char *path, unsigned x)
{
	(void)x;
	return open_with(path, O_RDONLY);
}

static int try_write(const char *path, unsigned x)
{
	return open_with(path, x & 1 ? O_WRONLY : O_RDWR);
}

static int try_open_truncated(const char *path, unsigned x)
{
	(void)x;
	return open_with(path, O_RDONLY | O_TRUNC);
}

static int try_truncate(const char *path, unsigned x)
{
	(void)x;
	return truncate(path, 0);
}

static int try_access(const char *path, unsigned x)
{
	int mask = x & 1 ? R_OK : x & 2 ? W_OK : R_OK | W_OK; /* noexec */

	return faccessat(AT_FDCWD, path, mask, AT_EACCESS);
}

static int try_chmod(const char *path, unsigned x)
{
	return chmod(path, x & 0777);
}

static int try_chown(const char *path, unsigned x)
{
	return chown(path, ids[x % N_IDS], (gid_t)-1);
}

static int try_chgrp(const char *path, unsigned x)
{
	return chown(path, (uid_t)-1, ids[x % N_IDS]);
}

static int try_touch(const char *path, unsigned x)
{
	(void)x;
	return utimensat(AT_FDCWD, path, NULL, 0);
}

static int try_times(const char *path, unsigned x)
{
	const struct timespec odd[2] = {
		{.tv_sec = 1, .tv_nsec = x & 1 ? UTIME_NOW : 0},
		{.tv_sec = 1, .tv_nsec = x & 1 ? UTIME_OMIT : 0}};

	return utimensat(AT_FDCWD, path, odd, 0);
}

static int try_setxattr(const char *path, unsigned x)
{
	(void)x;
	return setxattr(path, "user.some", "1", 1, 0);
}

/* cp -p does this before it uses chmod. */
static int try_acl(const char *path, unsigned x)
{
	/* u::rw-,g::r--,o::r--, as linux/posix_acl_xattr.h has it */
	static const unsigned char acl[] = {
		2, 0, 0,   0,	1,   0,	  6,  0, 255, 255, 255, 255, 4,	  0,
		4, 0, 255, 255, 255, 255, 32, 0, 4,   0,   255, 255, 255, 255};

	(void)x;
	return setxattr(path, "system.posix_acl_access", acl, sizeof(acl), 0);
}

/* These change names in the directory path. */

static int try_create(const char *path, unsigned x)
{
	int dir = open(path, O_PATH | O_CLOEXEC);
	int rc = x & 1 ? symlinkat("there", dir, ".new")
		       : mknodat(dir, ".new", S_IFREG | 0644, 0);

	unlinkat(dir, ".new", 0);
	close(dir);
	return rc;
}

static int try_rename(const char *path, unsigned x)
{
	int dir = open(path, O_PATH | O_CLOEXEC);
	int rc = renameat(dir, ".old", dir, x & 1 ? ".older" : ".old");

	renameat(dir, ".older", dir, ".old");
	close(dir);
	return rc;
}

static int try_unlink(const char *path, unsigned x)
{
	int dir = open(path, O_PATH | O_CLOEXEC);
	int rc = unlinkat(dir, ".old", (int)(x & 0));

	close(dir);
	return rc;
}

static const struct {
	const char *name;
	int (*try)(const char *path, unsigned x);
	bool is_in_dir;
} deeds[] = {
	{"open to read", try_read, false},
	{"open to write", try_write, false},
	{"open and truncate", try_open_truncated, false},
	{"truncate", try_truncate, false},
	{"access", try_access, false},
	{"chmod", try_chmod, false},
	{"chown", try_chown, false},
	{"chgrp", try_chgrp, false},
	{"touch", try_touch, false},
	{"set times", try_times, false},
	{"setxattr", try_setxattr, false},
	{"set an ACL", try_acl, false},
	{"create in", try_create, true},
	{"rename in", try_rename, true},
	{"unlink in", try_unlink, true},
};

#define N_PLACES (sizeof(places) / sizeof(places[0]))
#define N_DEEDS	 (sizeof(deeds) / sizeof(deeds[0]))

/* ---- Where ---- */

static void make_file(const char *path)
{
	if (open_with(path, O_WRONLY | O_CREAT) != 0 && errno != EEXIST)
		die(path);
}

/* Let path have the owner and the mode of st. */
static void own(const char *path, const struct stat *st)
{
	if (chown(path, st->st_uid, st->st_gid) != 0 ||
	    chmod(path, st->st_mode & 07777) != 0)
		die(path);
}

/* Make the scratch file at path again, and sometimes another one of it. */
static void renew(const char *path)
{
	struct stat st = {.st_uid = ids[any(N_IDS)],
			  .st_gid = ids[any(N_IDS)],
			  .st_mode = any(01000)};

	make_file(path);
	if (any(3) == 0)
		own(path, &st);
}

/* Make "copy", which has the same type and rights as path. */
static void mirror(const char *path, struct stat *st)
{
	if (stat(path, st) != 0)
		die(path);
	unlink("copy/.old");
	if (remove("copy") != 0 && errno != ENOENT)
		die("copy");
	if (S_ISDIR(st->st_mode) && mkdir("copy", 0700) != 0)
		die("copy");
	make_file(S_ISDIR(st->st_mode) ? "copy/.old" : "copy");
	own("copy", st);
}

/* Make a file that may be renamed or removed, if the directory has any. */
static void make_old_in(const char *path)
{
	int dir = open(path, O_PATH | O_CLOEXEC);

	(void)mknodat(dir, ".old", S_IFREG | 0644, 0);
	close(dir);
}

/* Return whether the ring ignores this deed in this place. */
static bool is_ignored(const char *place, int (*try)(const char *, unsigned))
{
	return (strcmp(place, "model/value") == 0 ||
		strcmp(place, "events/topic") == 0) &&
	       (try == try_chmod || try == try_chown || try == try_chgrp ||
		try == try_times);
}

static bool is_refusal(int error)
{
	return error == EACCES || error == EPERM;
}

/* Return 0 or the errno. Use a new process, because the daemon remembers the groups of a
 * thread for a moment. */
static int try_in_child(size_t deed, const char *path, unsigned x)
{
	pid_t pid = fork();
	int status = 0;

	if (pid == 0)
		_exit(deeds[deed].try(path, x) == 0 ? 0 : errno);
	if (pid < 0 || waitpid(pid, &status, 0) != pid || !WIFEXITED(status))
		die("fork");
	return WEXITSTATUS(status);
}

int main(int argc, char **argv)
{
	static const struct person root;
	char path[PATH_MAX];
	unsigned n_refused = 0;

	if (argc < 7) {
		fputs("usage: permits MOUNT DIR N USER USER USER [SEED]\n",
		      stderr);
		return 64;
	}
	unsigned n = (unsigned)atoi(argv[3]);
	unsigned seed = (unsigned)(argc > 7 ? atoi(argv[7]) : time(NULL));

	for (int i = 1; i < N_IDS; i++)
		ids[i] = (unsigned)atoi(argv[3 + i]);
	printf("seed %u\n", seed);
	srandom(seed);
	umask(0);
	if (chdir(argv[2]) != 0)
		die(argv[2]);
	for (unsigned i = 0; i < n; i++) {
		const char *place = places[any(N_PLACES)];
		size_t d = any(N_DEEDS);
		struct person p = anybody();
		unsigned x = any(INT_MAX);
		struct stat st;

		become(&root);
		snprintf(path, sizeof(path), "%s/%s", argv[1], place);
		if (strstr(place, "/.") != NULL)
			renew(path);
		mirror(path, &st);
		if (deeds[d].is_in_dir && !S_ISDIR(st.st_mode))
			continue;
		if (deeds[d].is_in_dir)
			make_old_in(path);
		become(&p);
		bool ignores = is_ignored(place, deeds[d].try);
		int rc = (ignores ? try_write : deeds[d].try)("copy", x);
		int there = is_kept_out(&p, place) ? EACCES
			    : rc == 0		   ? 0
						   : errno;
		int here = try_in_child(d, path, x);
		n_refused += is_refusal(there);
		bool is_allowed = ignores ? here == 0 : here != EACCES;
		if (is_refusal(there) ? here != 0 : is_allowed)
			continue;
		printf("%u: user %u, group %u and %zu others, %s /%s (%o "
		       "%u:%u) "
		       "%u: %s, elsewhere %s\n",
		       i, p.uid, p.gid, p.n_groups, deeds[d].name, place,
		       st.st_mode & 07777, st.st_uid, st.st_gid, x,
		       strerror(here), strerror(there));
		return 1;
	}
	become(&root);
	printf("%u times refused\n", n_refused);
	return 0;
}
