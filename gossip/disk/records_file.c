/* SPDX-License-Identifier: MIT */
/* Opens the file records.db, and renews it after damage: its directory is set aside, and
 * an empty database takes its place. records.c reads and writes the rows. */
#include "gossip/disk/records_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define DAMAGED_MAX 99 /* then damaged files are deleted */

void records_shut(struct records *r)
{
	for (size_t i = 0; i < RECORDS_N_VERBS; i++) {
		sqlite3_finalize(r->verbs[i]);
		r->verbs[i] = NULL;
	}
	sqlite3_close(r->db);
	r->db = NULL;
}

int records_file_open(struct records *r)
{
	char name[PATH_MAX];
	int n = snprintf(name, sizeof(name), "%s/records.db", r->path);

	if (n < 0 || (size_t)n >= sizeof(name))
		return -ENAMETOOLONG;
	int rc = db_open(name, &r->db);
	return rc == 0 ? db_make_tables(r->db, r->tables) : rc;
}

int records_file_make_folder(const struct records *r)
{
	struct stat st;

	if (mkdir(r->path, 0700) != 0 && errno != EEXIST)
		return -errno;
	if (stat(r->path, &st) != 0)
		return -errno;
	return S_ISDIR(st.st_mode) ? 0 : -ENOTDIR;
}

/* Create the successor of the directory aside, or else move that back. */
static int make_successor(const struct records *r, const char *aside)
{
	char *target = xasprintf("..%s", strrchr(aside, '/'));
	int rc = records_file_make_folder(r);

	if (rc == 0 && symlink(target, r->link) != 0)
		rc = -errno;
	if (rc != 0)
		(void)rename(aside, r->path);
	free(target);
	return rc;
}

/* Rename the directory to a free name. */
static int set_aside(const struct records *r, char to[PATH_MAX])
{
	for (unsigned i = 1; i <= DAMAGED_MAX; i++) {
		int n = snprintf(to, PATH_MAX, "%s.damaged-%u", r->path, i);

		if (n < 0 || n >= PATH_MAX)
			return -ENAMETOOLONG;
		if (access(to, F_OK) == 0)
			continue;
		return rename(r->path, to) != 0 ? -errno : 0;
	}
	return -EEXIST;
}

/* Delete the files, if so many were set aside before that no name is free. */
static void remove_files(const struct records *r)
{
	static const char *const ends[] = {"", "-wal", "-shm"};
	char name[PATH_MAX];

	for (size_t i = 0; i < 3; i++) {
		snprintf(name, sizeof(name), "%s/records.db%s", r->path,
			 ends[i]);
		unlink(name);
	}
}

static int create_db(struct records *r)
{
	int rc = records_file_make_folder(r);

	if (rc == 0)
		rc = records_file_open(r);
	if (rc != 0)
		records_shut(r);
	return rc;
}

int records_file_renew(struct records *r, const char *what, const char *outcome,
		       char *note)
{
	char to[PATH_MAX], fate[PATH_MAX + 100];

	records_shut(r);
	int rc = set_aside(r, to);
	/* Such a disk may not take a new database either, so keep the only copy. */
	if (rc == -ENOSPC || rc == -EDQUOT || rc == -EIO)
		return rc;
	if (rc == 0)
		snprintf(fate, sizeof(fate), "was set aside as '%.120s'", to);
	else
		snprintf(fate, sizeof(fate),
			 "is replaced, as it cannot be set aside (%s)",
			 strerror(-rc));
	snprintf(note, GOSSIP_ERRMSG_SIZE,
		 "'%.100s/records.db' is damaged (%.90s) and %.140s: %.140s",
		 r->path, what, fate, outcome);
	r->has_committed = false;
	if (rc != 0)
		remove_files(r);
	else if ((rc = make_successor(r, to)) != 0)
		return rc;
	return create_db(r);
}

int records_renew(struct records *r, char note[GOSSIP_ERRMSG_SIZE])
{
	return records_file_renew(r, "found while running",
				  "it is written again from memory", note);
}

/* records_renew() has failed. Ask for it again once a database can be created. */
int records_file_retry_renewal(struct records *r)
{
	int rc = create_db(r);

	return rc == 0 ? -EUCLEAN : rc;
}

/* Every commit writes a row to this table. */
static bool is_unwritten(struct records *r)
{
	sqlite3_stmt *stmt = NULL;
	bool is_empty = records_file_open(r) == 0 &&
			sqlite3_prepare_v2(r->db, "SELECT 1 FROM lives", -1,
					   &stmt, NULL) == SQLITE_OK &&
			sqlite3_step(stmt) == SQLITE_DONE;

	sqlite3_finalize(stmt);
	records_shut(r);
	return is_empty;
}

/* If the last daemon set a damaged database aside, and ended before it had written the new
 * one, go back to the damaged one. Most of that is usually intact. */
void records_file_undo_renewal(struct records *r)
{
	char aside[PATH_MAX];

	while (realpath(r->link, aside) != NULL && is_unwritten(r)) {
		remove_files(r);
		if (unlink(r->link) != 0 || rename(aside, r->path) != 0)
			return;
	}
}
