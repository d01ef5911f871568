/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/ssh/mounter.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/capability.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/daemon/mount/mounts.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define REASON_SIZE 512

static bool is_in_namespace;

/* ---- The mount point ---- */

/* Get the directory that contains the mount point. Returns whether dir/mnt is a
 * link to another directory. */
static bool find_parent(const char *dir, char parent[PATH_MAX])
{
	char *link = xasprintf("%s/mnt", dir);
	char target[PATH_MAX] = "";
	bool is_link = readlink(link, target, sizeof(target) - 1) > 0;

	snprintf(parent, PATH_MAX, "%s", is_link ? dirname(target) : dir);
	free(link);
	return is_link;
}

bool mounter_owns_dir(const char *path)
{
	struct stat st;

	errno = EEXIST;
	return lstat(path, &st) == 0 && S_ISDIR(st.st_mode) &&
	       st.st_uid == geteuid();
}

char *mounter_path(const char *dir)
{
	char parent[PATH_MAX], real[PATH_MAX];

	if (find_parent(dir, parent) && !mounter_owns_dir(parent))
		return NULL;
	return realpath(parent, real) != NULL ? xasprintf("%s/mnt", real)
					      : NULL;
}

char *mounter_create(const char *dir)
{
	char parent[PATH_MAX];

	find_parent(dir, parent);
	mkdir(parent, 0700);
	char *path = mounter_path(dir);

	if (path != NULL)
		mkdir(path, 0700);
	return path;
}

void mounter_remove(const char *dir)
{
	char parent[PATH_MAX];
	char *path = find_parent(dir, parent) ? mounter_path(dir) : NULL;

	if (path == NULL)
		return;
	rmdir(path);
	rmdir(parent);
	free(path);
}

/* ---- fusermount3 ---- */

/* Run fusermount3 as libfuse does. It sends the FUSE descriptor to a socket, which
 * here also receives its messages. */
static bool run_fusermount(const char *option, const char *path,
			   struct text *messages)
{
	const char *const argv[] = {"fusermount3", option, "--", path, NULL};
	int ends[2], status = -1;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return false;
	pid_t pid = fork();

	if (pid == 0) {
		dup2(ends[1], STDOUT_FILENO);
		dup2(ends[1], STDERR_FILENO);
		char *comm = xasprintf("%d", dup(ends[1]));

		setenv("_FUSE_COMMFD", comm, 1);
		execv("/usr/bin/fusermount3", (char *const *)argv);
		execvp(argv[0], (char *const *)argv);
		fputs("fusermount3 is missing; install the package fuse3\n",
		      stderr);
		_exit(1);
	}
	close(ends[1]);
	cli_read_fd(ends[0], messages);
	close(ends[0]);
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* Try to mount and unmount a new directory below base, because only a trial
 * shows what AppArmor or SELinux allows. Returns the directory's path, or NULL
 * on failure. The directory is removed again; free() releases the path. */
static char *try_mount_below(const char *base, struct text *messages)
{
	char *path = xasprintf("%s/.ringfs-mount-XXXXXX", base);
	bool works = false;

	if (mkdtemp(path) != NULL) {
		works = run_fusermount(
			"-osubtype=ringfs,fsname=" MOUNTS_BATCH_SOURCE, path,
			messages);
		if (works)
			run_fusermount("-uz", path, messages);
		rmdir(path);
	} else {
		text_printf(messages, "%s: %s\n", base, strerror(errno));
	}
	if (works)
		return path;
	free(path);
	return NULL;
}

/* Find a directory in which fusermount3 may mount, and link dir/mnt to it if
 * necessary. XDG_RUNTIME_DIR is tried last, because it is removed at logout. */
static bool choose_mount_point(const char *dir, struct text *messages)
{
	const char *bases[] = {dir, "/tmp", getenv("HOME"),
			       getenv("XDG_RUNTIME_DIR")};
	char *link = xasprintf("%s/mnt", dir), *found = NULL;
	size_t n_tried = 0;

	mounter_remove(dir);
	unlink(link);
	while (found == NULL && n_tried < sizeof(bases) / sizeof(bases[0])) {
		const char *base = bases[n_tried++];

		if (base != NULL && base[0] == '/')
			found = try_mount_below(base, messages);
	}
	bool works = found != NULL;

	if (works && n_tried > 1) {
		char *target = xasprintf("%s/mnt", found);

		rmdir(link);
		works = symlink(target, link) == 0 || errno == EEXIST;
		free(target);
	}
	free(found);
	free(link);
	return works;
}

/* Return whether dir/mnt already links to a mount point elsewhere. That link
 * must be kept, because another agent may be about to mount there. */
static bool has_outside_mount_point(const char *dir)
{
	char parent[PATH_MAX];

	return find_parent(dir, parent) && mounter_owns_dir(parent);
}

/* ---- User namespaces ---- */

static bool write_file(const char *path, const char *line)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return false;
	bool is_done = write_all(fd, line, strlen(line)) == 0;

	close(fd);
	return is_done;
}

/* Join the "user" or "mnt" namespace of pid. Returns false on failure, which
 * includes already being in that user namespace. */
static bool join_namespace(pid_t pid, const char *kind)
{
	char *path = xasprintf("/proc/%d/ns/%s", (int)pid, kind);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	free(path);
	if (fd < 0)
		return false;
	bool is_done = setns(fd, 0) == 0;

	close(fd);
	return is_done;
}

/* Enter new user and mount namespaces, keeping our user and group IDs. Ubuntu
 * allows that but denies mounting there, which the final mount(2) detects. */
static bool create_namespace(void)
{
	char uids[32], gids[32];

	snprintf(uids, sizeof(uids), "%u %u 1", geteuid(), geteuid());
	snprintf(gids, sizeof(gids), "%u %u 1", getegid(), getegid());
	return unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0 &&
	       write_file("/proc/self/setgroups", "deny") &&
	       write_file("/proc/self/uid_map", uids) &&
	       write_file("/proc/self/gid_map", gids) &&
	       mount(NULL, "/", NULL, MS_SLAVE, NULL) == 0;
}

static bool has_capability(void)
{
	struct __user_cap_header_struct head = {_LINUX_CAPABILITY_VERSION_3, 0};
	struct __user_cap_data_struct caps[2] = {{0}};

	syscall(SYS_capget, &head, caps);
	return (caps[0].effective & 1U << CAP_SYS_ADMIN) != 0;
}

void mounter_pass_on_capability(void)
{
	struct __user_cap_header_struct head = {_LINUX_CAPABILITY_VERSION_3, 0};
	struct __user_cap_data_struct caps[2] = {{0}};

	if (!is_in_namespace)
		return;
	syscall(SYS_capget, &head, caps);
	caps[0].inheritable |= 1U << CAP_SYS_ADMIN;
	syscall(SYS_capset, &head, caps);
	prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_SYS_ADMIN, 0, 0);
}

/* ---- Choosing ---- */

static bool choose_mount_method(const char *dir, bool may_use_namespace,
				char why[REASON_SIZE])
{
	struct text messages = {0};
	bool works = has_capability() || has_outside_mount_point(dir) ||
		     choose_mount_point(dir, &messages);
	bool is_confined = prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN, 0, 0, 0) == 0;

	if (!works && may_use_namespace)
		works = is_in_namespace = create_namespace();
	text_add(&messages, "", 1);
	snprintf(why, REASON_SIZE, "no FUSE: %.*s%s",
		 (int)strcspn(messages.base, "\n"), messages.base,
		 is_confined ? "; a container needs --cap-add SYS_ADMIN" : "");
	text_finish(&messages);
	return works;
}

const char *mounter_prepare(const char *dir, bool may_use_namespace,
			    pid_t running)
{
	static char why[REASON_SIZE];
	int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);

	if (fd < 0) {
		snprintf(why, sizeof(why),
			 "no FUSE: /dev/fuse: %s; it needs the module fuse, "
			 "mode 0666, and in a container --device /dev/fuse",
			 strerror(errno));
		return why;
	}
	close(fd);
	if (running == 0)
		return choose_mount_method(dir, may_use_namespace, why) ? NULL
									: why;
	is_in_namespace = may_use_namespace &&
			  join_namespace(running, "user") &&
			  join_namespace(running, "mnt");
	return NULL;
}
