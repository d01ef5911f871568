/* SPDX-License-Identifier: MIT */
/* SQLite as this project uses it: one file, written by one connection, with a
 * write-ahead log. A commit costs one flush, or one for each FLUSH_BYTES, and
 * readers in this process neither block the writer nor wait for it.
 *
 * Other processes cannot open the file meanwhile. To let them in, SQLite would
 * map a file in which all of them keep an index of the log. If the disk is
 * stuck, a thread that writes to such a map hangs in a page fault, and then
 * every thread of the process hangs that starts a child or allocates memory.
 *
 * A connection may be used from any thread, but only from one at a time, and
 * only with the descriptor table in which it was opened. */
#ifndef GOSSIP_BASE_DB_H
#define GOSSIP_BASE_DB_H

#include <sqlite3.h>
#include <stdint.h>

#define DB_WHAT_SIZE 200

/* Translate SQLite's result into an errno: -ENOSPC; -EUCLEAN: damaged; -EAGAIN:
 * another process has the file open; -EROFS; else the system's error, or -EIO
 * if there is none. db may be NULL. */
int db_err(sqlite3 *db, int rc);

/* Open the file; a missing one is created, readable by its owner only. Even on
 * an error *out may be set: ask sqlite3_errmsg() for details, then close it. */
int db_open(const char *path, sqlite3 **out);
/* The same with a page size for a new file. An existing file keeps its own. */
int db_open_paged(const char *path, int page_bytes, sqlite3 **out);
/* Open one more connection to a file that is open, to read in a transaction of
 * its own. Errors as in db_open(). */
int db_open_reader(const char *path, sqlite3 **out);
/* Run statements that return no rows. */
int db_run(sqlite3 *db, const char *sql);

/* Make the file smaller by the pages that are not used, up to 64 MiB. This is
 * done in steps of 4 MiB, since the disk may be almost full. It ends early if
 * somebody reads the file. */
void db_shrink(sqlite3 *db);

struct db_tables {
	const char *schema;
	uint32_t application; /* identifies the program that owns the file */
	uint32_t format;
};
/* Create the tables in an empty file. 0; -EPROTONOSUPPORT: it has
 * other tables. */
int db_make_tables(sqlite3 *db, const struct db_tables *tables);

/* Return why a statement of this thread could not read the file, and ended with rc:
 * -EUCLEAN if it is damaged or has a bad sector, or else an error such as -ENOMEM,
 * -ENOSPC or -ETIMEDOUT, which says nothing about the file. */
int db_blame(sqlite3 *db, int rc);

/* Check that the file's structure is intact, and its tables are as they were
 * created. 0, or as db_blame(); what says what is wrong, and where. */
int db_check(sqlite3 *db, const struct db_tables *tables,
	     char what[DB_WHAT_SIZE]);

/* The two halves of that. The second reads the whole file, and works with a reader,
 * too. */
int db_check_tables(sqlite3 *db, const struct db_tables *tables,
		    char what[DB_WHAT_SIZE]);
int db_check_pages(sqlite3 *db, char what[DB_WHAT_SIZE]);

#endif
