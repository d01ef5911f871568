/* SPDX-License-Identifier: MIT */
/* Declarations shared by records.c and records_file.c. */
#ifndef GOSSIP_DISK_RECORDS_FILE_H
#define GOSSIP_DISK_RECORDS_FILE_H

#include "gossip/base/db.h"
#include "gossip/disk/records.h"

enum records_verb {
	RECORDS_PUT_MEMBER,
	RECORDS_DROP_MEMBERS,
	RECORDS_PUT_LIFE,
	RECORDS_DROP_LIFE,
	RECORDS_PUT_ROW,
	RECORDS_DROP_ROW,
	RECORDS_PUT_LOG,
	RECORDS_DROP_LOG,
	RECORDS_PUT_LINE,
	RECORDS_DROP_LINES,
	RECORDS_N_VERBS
};

struct records {
	char *path; /* DIR/gossip */
	uint64_t n_commits;
	/* DIR/gossip/replaces is a symbolic link to the directory that was set aside. Until
	 * the first commit, that directory has the only copy on disk. */
	char *link;
	bool has_committed;
	const struct db_tables *tables;
	sqlite3 *db;
	sqlite3_stmt *verbs[RECORDS_N_VERBS]; /* NULL: not prepared yet */
};

int records_file_open(struct records *r);
int records_file_make_folder(const struct records *r);
/* As records_renew(). The note names the damage, what, and ends with outcome. */
int records_file_renew(struct records *r, const char *what, const char *outcome,
		       char *note);
int records_file_retry_renewal(struct records *r);
void records_file_undo_renewal(struct records *r);

#endif
