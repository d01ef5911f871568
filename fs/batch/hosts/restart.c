/* SPDX-License-Identifier: MIT */
#include "fs/batch/hosts/restart.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/batch/hosts/workdir.h"
#include "fs/cli/nodes.h"
#include "fs/daemon/state/launch.h"
#include "fs/daemon/state/repair.h"
#include "fs/daemon/upgrade/keyfile.h"
#include "gossip/base/db.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

/* The copy leaves the daemon room for two segments of its log. */
#define SPARE_BYTES (UINT64_C(32) << 20)
/* A copy can look damaged only because the daemon wrote to the original. */
#define COPIES_MAX 3

/* ---- The copy ---- */

static bool has_room_for(int file)
{
	struct statfs fs;
	struct stat st;

	return fstat(file, &st) == 0 && fstatfs(file, &fs) == 0 &&
	       fs.f_bavail * (uint64_t)fs.f_bsize >=
		       (uint64_t)st.st_size + SPARE_BYTES;
}

static int copy_file(const char *from, const char *copy, const char *name)
{
	int in = open(from, O_RDONLY | O_CLOEXEC), out = -1;
	int rc = in < 0 ? -errno : 0;

	if (rc == 0 && !has_room_for(in))
		rc = -ENOSPC;
	if (rc == 0)
		out = open(workdir_path(copy, name),
			   O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (rc == 0 && out < 0)
		rc = -errno;
	for (ssize_t n = 1; rc == 0 && n > 0;) {
		n = sendfile(out, in, NULL, 1 << 30);
		rc = n < 0 ? -errno : 0;
	}
	fd_close(&out);
	fd_close(&in);
	return rc;
}

/* Copy the store before the log, which must continue where the store ends. */
static int copy_state(const char *state, const char *copy, char *errmsg)
{
	glob_t files = {0};
	int rc = 0;

	workdir_make_dirs(workdir_path(copy, "gossip"));
	workdir_make_dirs(workdir_path(copy, "store"));
	workdir_make_dirs(workdir_path(copy, "wal"));
	workdir_glob(state,
		     "/{identity,boot,started,gossip/records.db*,store/"
		     "keys.db*,wal/*}",
		     GLOB_BRACE, &files);
	for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++) {
		const char *path = files.gl_pathv[i];

		rc = copy_file(path, copy, path + strlen(state) + 1);
		if (rc != 0)
			gossip_refuse(errmsg, rc,
				      "cannot copy '%.300s' to check it: %s",
				      path, strerror(-rc));
	}
	globfree(&files);
	return rc;
}

static int check_keys(const char *copy, char *errmsg)
{
	struct state_exam exam;
	int rc = state_examine(copy, &exam, errmsg);

	if (rc != 0)
		return rc;
	if (exam.damage != DAMAGE_NONE)
		rc = gossip_refuse(errmsg, -EUCLEAN,
				   "a copy of its state fails the check: %s",
				   exam.what);
	state_exam_finish(&exam);
	return rc;
}

static int check_values(const char *copy, char *errmsg)
{
	const char *path = workdir_path(copy, "gossip/records.db");
	char what[DB_WHAT_SIZE];
	struct stat st;
	sqlite3 *db = NULL;
	bool is_intact = stat(path, &st) == 0 && st.st_size > 0 &&
			 db_open(path, &db) == 0 &&
			 db_check_pages(db, what) == 0;

	sqlite3_close(db);
	return is_intact ? 0
			 : gossip_refuse(errmsg, -EUCLEAN,
					 "the database of values and events is "
					 "damaged");
}

static int check_copy(const char *state, char *errmsg)
{
	char *copy = xasprintf("%s.check", state);

	workdir_remove(copy);
	int rc = copy_state(state, copy, errmsg);

	if (rc == 0)
		rc = check_values(copy, errmsg);
	if (rc == 0)
		rc = check_keys(copy, errmsg);
	workdir_remove(copy);
	free(copy);
	return rc;
}

/* ---- The running daemon ---- */

/* After a failed write, the files can be intact and yet lack what is in memory. */
static bool has_written_everything(const json_t *status)
{
	const json_t *nodes = json_object_get(status, "nodes");

	if (strcmp(nodes_word(status, "reason_code"), "failed") == 0)
		return false;
	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);

		if (json_is_true(json_object_get(node, "self")))
			return strcmp(nodes_word(node, "disk"), "full") != 0;
	}
	return false;
}

bool restart_is_safe(const char *dir, const json_t *status,
		     char errmsg[RING_ERRMSG_SIZE])
{
	char *state = xasprintf("%s/state", dir);
	enum state_remedy remedy;
	bool is_intact = false;

	if (!has_written_everything(status))
		gossip_refuse(errmsg, -EIO,
			      "the daemon does not answer, or cannot write to "
			      "its disk");
	else if (state_check_running(state, &remedy, errmsg) == 0)
		for (int i = 0; i < COPIES_MAX && !is_intact; i++)
			is_intact = check_copy(state, errmsg) == 0;
	free(state);
	return is_intact &&
	       keyfile_check_current(workdir_path(dir, "state/key"),
				     workdir_path(dir, "mnt"), errmsg) == 0;
}

/* ---- The daemon's program ---- */

/* Return whether another file has taken the place of the program of pid. */
static bool was_program_replaced(pid_t pid)
{
	static const char suffix[] = " (deleted)";
	const ssize_t suffix_len = sizeof(suffix) - 1;
	char link[32], path[PATH_MAX] = "";

	snprintf(link, sizeof(link), "/proc/%d/exe", (int)pid);
	ssize_t len = readlink(link, path, sizeof(path) - 1) - suffix_len;

	if (len <= 0 || strcmp(path + len, suffix) != 0)
		return false;
	path[len] = '\0';
	return access(path, F_OK) == 0;
}

/* Older daemons do not record the path. /proc follows a move of their program, so it
 * shows the original path only if the file was unlinked there. */
bool restart_has_program(const char *dir, const json_t *status, pid_t pid)
{
	char state[PATH_MAX] = "";
	struct launch l;

	if (realpath(workdir_path(dir, "state"), state) == NULL)
		return false;
	launch_load(state, &l);
	const char *path = l.field[LAUNCH_PROGRAM];
	const char *version = l.field[LAUNCH_VERSION];
	const bool is_recorded =
		path != NULL && version != NULL &&
		strcmp(version, nodes_word(status, "version")) == 0;
	const bool has = is_recorded ? access(path, F_OK) == 0
				     : was_program_replaced(pid);

	launch_finish(&l);
	return has;
}
