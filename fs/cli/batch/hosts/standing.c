/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/standing.h"

#include <ctype.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/cli/batch/ssh/mounter.h"
#include "fs/cli/cli.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/batch.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/daemon/state/location.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

#define ZFS_MAGIC 0x2fc12fc1
#define LINK	  ".link"

/* ---- Paths ---- */

/* Return the filesystem type of path, or of its nearest existing ancestor. */
static unsigned file_system_of(const char *path)
{
	char *at = xstrdup(path);
	struct statfs fs = {0};

	while (statfs(at, &fs) < 0 && strrchr(at, '/') > at)
		*strrchr(at, '/') = '\0';
	free(at);
	return (unsigned)fs.f_type;
}

static bool is_on_local_disk(const char *path)
{
	unsigned type = file_system_of(path);

	return type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC ||
	       type == BTRFS_SUPER_MAGIC || type == F2FS_SUPER_MAGIC ||
	       type == OVERLAYFS_SUPER_MAGIC || type == ZFS_MAGIC ||
	       type == TMPFS_MAGIC;
}

static char *home_base(void)
{
	return workdir_in_home("ringfs-up");
}

/* Return $XDG_STATE_HOME/ringfs-up/HOSTNAME followed by suffix, or NULL. The
 * hostname is taken from the name of workdir. */
static char *home_path(const char *workdir, const char *suffix)
{
	const char *host =
		strchr(strrchr(workdir, '/') + strlen("/ringfs-"), '-') + 1;
	int len = (int)(strrchr(host, '-') - host);
	char *base = home_base();
	char *path = NULL;

	if (base != NULL)
		path = xasprintf("%s/%.*s%s", base, len, host, suffix);
	free(base);
	return path;
}

/* Read a symbolic link. target is empty if the link is missing or relative. */
static void read_link(const char *link, char target[PATH_MAX])
{
	ssize_t n = link != NULL ? readlink(link, target, PATH_MAX - 1) : 0;

	target[n > 0 && target[0] == '/' ? n : 0] = '\0';
}

static void read_remembered(const char *workdir, char dir[PATH_MAX])
{
	char *link = home_path(workdir, LINK);

	read_link(link, dir);
	free(link);
}

static bool has_own_node(const char *dir)
{
	return mounter_owns_dir(dir) && instance_has_data(dir);
}

/* ---- States that were made under another hostname ---- */

/* Return whether dir may hold this host's node. Hosts may share a directory, so
 * a running node whose mount is not visible here belongs to another host. */
static bool may_be_ours(const char *dir)
{
	return has_own_node(dir) && is_on_local_disk(dir) &&
	       (instance_pid(dir) == 0 || workdir_has(dir, "mnt/status"));
}

static bool has_our_machine_id(const char *dir)
{
	struct text recorded = {0};
	struct location here;

	location_look(-1, &here);
	cli_read_file(AT_FDCWD, workdir_path(dir, "state/place"), &recorded);
	char *line = xasprintf("machine %016" PRIx64, here.machine);
	bool has = here.machine != 0 && strstr(recorded.base, line) != NULL;

	free(line);
	text_finish(&recorded);
	return has;
}

/* Return whether the node in dir belongs to this host. A node is named after
 * the ssh destination of its host, so compare that. For ":", compare the
 * machine ID, but only for a loopback node, because cloned machines have the
 * same ID. */
static bool is_ours(const char *dir, const char *login)
{
	struct node_facts node;

	instance_inspect(dir, &node, NULL);
	if (strcmp(login, ":") == 0)
		return node.is_loopback && has_our_machine_id(dir);
	return login[0] != '\0' && strcmp(node.name, login) == 0;
}

/* List this user's directories of `up`, for any hostname. globfree() releases out. */
static void list_dirs(glob_t *out)
{
	char *base = home_base();
	char *workdirs = xasprintf("{/var,}/tmp/ringfs-%u-*-up", geteuid());

	*out = (glob_t){0};
	glob(workdirs, GLOB_BRACE, NULL, out);
	if (base != NULL)
		workdir_glob(base, "/*", GLOB_APPEND, out);
	free(workdirs);
	free(base);
}

/* Find the directory that this host used under an earlier hostname. Returns
 * NULL unless exactly one matches. */
static char *find_renamed(const char *login)
{
	const char *found = NULL;
	size_t n = 0;
	glob_t dirs;

	list_dirs(&dirs);
	for (size_t i = 0; i < dirs.gl_pathc; i++) {
		if (may_be_ours(dirs.gl_pathv[i]) &&
		    is_ours(dirs.gl_pathv[i], login)) {
			found = dirs.gl_pathv[i];
			n++;
		}
	}
	char *dir = n == 1 ? xstrdup(found) : NULL;

	globfree(&dirs);
	return dir;
}

/* ---- Choosing the directory ---- */

static char *default_dir(const char *workdir, const char *up_workdir)
{
	char *dir = home_path(workdir, "");

	if (dir != NULL && is_on_local_disk(dir) &&
	    (up_workdir == NULL || !workdir_has(up_workdir, "options")))
		return dir;
	free(dir);
	return up_workdir != NULL ? xstrdup(up_workdir) : NULL;
}

char *standing_dir(const char *workdir, const char *up_workdir,
		   const char *login)
{
	char remembered[PATH_MAX];

	read_remembered(workdir, remembered);
	if (has_own_node(remembered))
		return xstrdup(remembered);
	char *dir = default_dir(workdir, up_workdir);

	if (remembered[0] != '\0' || (dir != NULL && instance_has_data(dir)))
		return dir;
	char *renamed = find_renamed(login);

	if (renamed == NULL)
		return dir;
	free(dir);
	return renamed;
}

char *standing_state(void)
{
	char host[HOST_NAME_MAX + 1] = "";

	gethostname(host, sizeof(host) - 1);
	/* Sanitize the hostname as ssh/bootstrap.sh does. */
	for (char *c = host; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) && *c != '.' && *c != '-')
			*c = '_';
	char *workdir = xasprintf("/var/tmp/ringfs-%u-%s-up", geteuid(), host);
	char *dir = standing_dir(workdir, workdir, ":");
	char *state = dir != NULL && (has_own_node(dir) ||
				      workdir_has(dir, "options"))
			      ? xasprintf("%s/state", dir)
			      : NULL;

	free(dir);
	free(workdir);
	return state;
}

bool standing_mounts_at(const char *dir)
{
	char *state = standing_state();
	char *mountpoint = state != NULL ? mounter_path(dirname(state)) : NULL;
	const bool is = mountpoint != NULL && strcmp(mountpoint, dir) == 0;

	free(mountpoint);
	free(state);
	return is;
}

/* ---- Warnings ---- */

static void warn_of_unused(const char *workdir, struct text *out)
{
	char *link = home_path(workdir, LINK);
	size_t i = 0;
	glob_t dirs;

	list_dirs(&dirs);
	while (i < dirs.gl_pathc && !may_be_ours(dirs.gl_pathv[i]))
		i++;
	if (i < dirs.gl_pathc) {
		text_printf(out,
			    "warning: starting a new node, although there is a "
			    "state directory for another hostname in %s",
			    dirs.gl_pathv[i]);
		if (link != NULL) {
			text_puts(out, "; if this host was renamed, run on it: "
				       "ringfs down && ln -sfn ");
			quote_for_shell(out, dirs.gl_pathv[i]);
			text_puts(out, " ");
			quote_for_shell(out, link);
			text_puts(out, " && ringfs up :");
		}
		text_puts(out, "\n");
	}
	globfree(&dirs);
	free(link);
}

char *standing_orphan_advice(const char *dir)
{
	struct text out = {0};

	text_puts(&out, "the state of this running node is gone; if its keys "
			"are on other nodes or not needed, run 'ringfs down "
			"--remove --force' on that host; otherwise run: d=");
	quote_for_shell(&out, dir);
	text_puts(&out, " && ringfs backup --stale -m \"$d/mnt\" FILE"
			" && ringfs umount \"$d/mnt\""
			" && ringfs mount --restore FILE --state \"$d/state\""
			" --bind 127.0.0.1:0 \"$d/mnt\""
			" && ringfs umount \"$d/mnt\" && ringfs up :");
	text_add(&out, "", 1);
	return out.base;
}

static bool is_temporary(const char *dir)
{
	return strncmp(dir, "/tmp/", strlen("/tmp/")) == 0 ||
	       strncmp(dir, "/var/tmp/", strlen("/var/tmp/")) == 0 ||
	       file_system_of(dir) == TMPFS_MAGIC;
}

void standing_warn(const char *workdir, const char *dir, struct text *out)
{
	char remembered[PATH_MAX];
	char *usual = default_dir(workdir, workdir);

	read_remembered(workdir, remembered);
	const bool is_remembered = remembered[0] != '\0';

	if (instance_has_data(dir)) {
		if (!is_remembered && strcmp(dir, usual) != 0)
			text_printf(out,
				    "the hostname has changed; using the state "
				    "in %s\n",
				    dir);
	} else if (is_remembered || workdir_has(dir, "facts")) {
		text_printf(
			out,
			"warning: the state in %s is gone, with all keys that "
			"no other node has; starting with an empty state\n",
			is_remembered ? remembered : dir);
	} else {
		warn_of_unused(workdir, out);
	}
	if (is_temporary(dir) && instance_pid(dir) == 0)
		text_printf(out,
			    "warning: the state is in %s, which the system may "
			    "delete while the node is down; see "
			    "ringfs-hosts(7) for how to move it\n",
			    dir);
	free(usual);
}

/* ---- The link ---- */

void standing_remember(const char *workdir, const char *dir)
{
	char remembered[PATH_MAX];
	char *link = home_path(workdir, LINK);
	char *base = home_base();

	read_link(link, remembered);
	if (link != NULL && base != NULL && strcmp(remembered, dir) != 0) {
		workdir_make_dirs(base);
		unlink(link);
		/* Ignore errors: a node must start even if the home directory
		 * is full. */
		(void)!symlink(dir, link);
	}
	free(base);
	free(link);
}

void standing_forget(const char *dir)
{
	char target[PATH_MAX];
	char *base = home_base();
	glob_t links = {0};

	if (base == NULL)
		return;
	workdir_glob(base, "/*" LINK, 0, &links);
	for (size_t i = 0; i < links.gl_pathc; i++) {
		read_link(links.gl_pathv[i], target);
		if (strcmp(target, dir) == 0)
			unlink(links.gl_pathv[i]);
	}
	globfree(&links);
	free(base);
}

void standing_remove_empty(void)
{
	static const char *const names[] = {"/ringfs-up", "/state", "/.local",
					    NULL};
	char *dir = home_base();

	for (size_t i = 0; dir != NULL && names[i] != NULL; i++) {
		char *name = strrchr(dir, '/');

		if (name == NULL || strcmp(name, names[i]) != 0 ||
		    rmdir(dir) < 0)
			break;
		*name = '\0';
	}
	free(dir);
}
