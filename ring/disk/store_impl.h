/* SPDX-License-Identifier: MIT */
/* The inside of the store, shared by store_copy.c (sending and receiving a
 * store), store.c (writing, loading), store_db.c (the tables) and store_dir.c
 * (the folders). Each file calls only those that come after it in this list. */
#ifndef RING_DISK_STORE_IMPL_H
#define RING_DISK_STORE_IMPL_H

#include <stdbool.h>

#include "gossip/base/db.h"
#include "ring/disk/store.h"

#define STORE_FILE     "keys.db"
#define STORE_MACHINE  "machine"
#define STORE_SNAPSHOT "snapshot"
#define STORE_CENSUS   "census"

#define STORE_PATH_SIZE 4096

enum store_stmt {
	STORE_OLD,
	STORE_NEWEST,
	STORE_PUT,
	STORE_DELETE,
	STORE_PUT_STATE,
	STORE_N_STMTS
};

/* How far an unfinished swap has got. */
enum store_step {
	STORE_IN_PLACE,
	STORE_EXCHANGED, /* with store.copy */
	STORE_SET_ASIDE, /* as store.old */
	STORE_REPLACED,	 /* after that, by store.copy */
};

struct store {
	sqlite3 *db; /* NULL after a failed store_open_db() */
	sqlite3_stmt *stmts[STORE_N_STMTS]; /* NULL: not prepared yet */
	char *path;			    /* dir/store, or dir/store.copy */
	struct buf census;		    /* scratch space for writing it */
	struct store_reader *readers;
	bool is_large; /* so its pages are checked while it is loaded */
	enum store_step swap_step;
};

struct store_reader {
	sqlite3 *db; /* NULL: the store was closed or replaced */
	sqlite3_stmt *records;
	struct store_reader *next, **at; /* the store's list of readers */
};

/* ---- store_db.c ---- */

extern const struct db_tables store_tables;
/* Compute the checksum of a record. */
int64_t store_sum(uint64_t life, const void *bytes, size_t n);
/* Compute the checksum of the state with this name. */
int64_t store_state_sum(const char *name, const void *bytes, size_t n);
/* Append the value of the state called name to out. 0; -ENOENT; -EUCLEAN. */
int store_get_state(sqlite3 *db, const char *name, struct buf *out);
int store_get_census(sqlite3 *db, struct store_census *out);
/* Open the database in the folder path, and create its tables if it is new. The
 * caller closes *out, after an error too. */
int store_open_file(const char *path, sqlite3 **out);
int store_open_db(struct store *s);
void store_close_db(struct store *s); /* closes its readers, too */
void store_lose_reader(struct store_reader *r);
/* Create an empty store in the folder path. It is on disk when this returns. 0
 * or -errno. */
int store_fill(const char *path);

/* ---- store_dir.c ---- */

int store_dir_flush(const char *path);
void store_dir_remove(const char *path); /* and the files in it */
/* Remove what a crash has left of a copy or a swap. */
void store_dir_tidy(const char *dir);
/* Exchange dir/store.copy and dir/store, then remove the old store. After a
 * crash one of the two is in place. 0 or -errno. After -ENOSPC, call again with
 * the same *step. */
int store_dir_swap(const char *dir, enum store_step *step);
/* As store_set_aside(), whatever the store contains. */
int store_dir_set_aside(const char *dir);

#endif
