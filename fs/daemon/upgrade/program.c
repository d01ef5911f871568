/* SPDX-License-Identifier: MIT */
/* /proc/self/exe does not name the installed program: it follows a rename of the running
 * one, and has its symbolic links resolved. So use the path that execve(2) was given. */
#include "fs/daemon/upgrade/program.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/buf.h"

#define SELF	  "/proc/self/exe"
#define INHERITED "RINGFS_UPGRADE_PROGRAM"
/* The path by which the daemon was first started. */
#define ORIGINAL "RINGFS_UPGRADE_ORIGINAL"

static char given[PATH_MAX], resolved[PATH_MAX];
static struct buf links_at_start;

bool program_is_descriptor(const char *path)
{
	return strncmp(path, "/proc/", 6) == 0 ||
	       strncmp(path, "/dev/fd/", 8) == 0 ||
	       strcmp(path, "/dev/stdin") == 0;
}

static void record_given(const char *path)
{
	char *dir = path[0] == '/' ? NULL : get_current_dir_name();
	int len =
		snprintf(given, sizeof(given), "%s%s%s", dir != NULL ? dir : "",
			 dir != NULL ? "/" : "", path);

	if (len >= PATH_MAX || given[0] != '/' || program_is_descriptor(given))
		given[0] = '\0';
	free(dir);
}

/* Append the position and the final target of each symbolic link among the directories
 * of the given path, from left to right. A link before ".." may only have been the
 * working directory, and is left out. */
static void list_links(struct buf *out)
{
	char dir[PATH_MAX], target[PATH_MAX];
	struct stat st;

	for (size_t i = 0; given[i] != '\0'; i++) {
		dir[i] = '\0';
		if (given[i] == '/' && strstr(given + i, "/../") == NULL &&
		    lstat(dir, &st) == 0 && S_ISLNK(st.st_mode)) {
			buf_u64(out, i);
			buf_string(out,
				   realpath(dir, target) != NULL ? target : "");
		}
		dir[i] = given[i];
	}
}

/* Removing a link only shortens the list. */
static bool has_switched_link(void)
{
	struct buf links = {0};

	list_links(&links);
	bool is_switched =
		links.len > links_at_start.len ||
		(links.len > 0 &&
		 memcmp(links.base, links_at_start.base, links.len) != 0);

	free(links.base);
	return is_switched;
}

void program_init(void)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	const char *path = (const char *)getauxval(AT_EXECFN);
	const char *inherited = getenv(INHERITED);

	if (path != NULL)
		record_given(inherited != NULL && strcmp(path, SELF) == 0
				     ? inherited
				     : path);
	if (inherited != NULL) /* Otherwise ps(1) would show "exe". */
		prctl(PR_SET_NAME, "ringfs");
	unsetenv(INHERITED);
	if (realpath(given[0] != '\0' ? given : SELF, resolved) == NULL)
		memcpy(resolved, given, sizeof(resolved));
	const char *original = getenv(ORIGINAL);

	if (original != NULL)
		record_given(original);
	unsetenv(ORIGINAL);
	list_links(&links_at_start);
}

const char *program_path(void)
{
	struct stat st;

	return lstat(given, &st) == 0 || has_switched_link() ? given : resolved;
}

/* The next program is started by another path if the given one is missing, or is a
 * wrapper script. Later upgrades must still use the given one. */
static void pass_given_path(void)
{
	if (given[0] != '\0')
		setenv(ORIGINAL, given, 1);
}

void program_exec(const char *path, char *const args[])
{
	pass_given_path();
	execv(path, args);
}

void program_exec_self(char *const args[])
{
	pass_given_path();
	setenv(INHERITED, program_path(), 1);
	execv(SELF, args);
}
