/* SPDX-License-Identifier: MIT */
/* The store's database: its tables, their checksums, opening and closing it. */
#include "ring/disk/store_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#define APPLICATION_ID 0x72696e6b
#define FORMAT	       2
/* SQLite makes several system calls for each page, and a record of just over 2 KiB
 * would leave half of a default page empty. */
#define PAGE_BYTES 16384

/* The SQL comments are for administrators who type .schema. Damage that SQLite
 * itself does not notice shows in the sums, each over a value and seeded with
 * its key. A missing row shows in the census, the number and the sum of the
 * keys' sums.
 *
 * In a record, a byte with the name's length stands in front of the name. SQL
 * can turn that byte into a number only by its hex digits. The column has no
 * type: if it had one, SQLite would compute every name at each start, to check
 * the type. There are no views, because with one SQLite 3.40 may skip half of
 * its integrity check. */
#define TEXT_OF(x) #x
#define TEXT(x)	   TEXT_OF(x)
#define NAME_AT	   TEXT(STORE_NAME_AT)
#define DIGIT(i)                                                               \
	"(instr('0123456789ABCDEF', substr(hex(substr(record, 1 + " NAME_AT    \
	", 1)), " #i ", 1)) - 1)"
#define NAME_LEN "16 * " DIGIT(1) " + " DIGIT(2)
static const char schema[] =
	"CREATE TABLE keys ( -- of the whole cluster, with what is done\n"
	"  life INTEGER PRIMARY KEY, -- a name may be claimed again later\n"
	"  name GENERATED ALWAYS AS\n"
	"    (CAST(substr(record, 2 + " NAME_AT ", " NAME_LEN ") AS TEXT)),\n"
	"  record BLOB NOT NULL, -- its layout: ring/machine/rows.c\n"
	"  sum INTEGER NOT NULL\n"
	");"
	"CREATE TABLE states (\n"
	"  name TEXT PRIMARY KEY, -- machine: nodes, who owns what, answers\n"
	"                         -- snapshot: the place in the log\n"
	"                         -- census: number and sum of the keys\n"
	"  value BLOB NOT NULL,\n"
	"  sum INTEGER NOT NULL\n"
	") WITHOUT ROWID;";

const struct db_tables store_tables = {schema, APPLICATION_ID, FORMAT};

int64_t store_sum(uint64_t life, const void *bytes, size_t n)
{
	return (int64_t)XXH3_64bits_withSeed(bytes, n, life);
}

int64_t store_state_sum(const char *name, const void *bytes, size_t n)
{
	return store_sum(XXH3_64bits(name, strlen(name)), bytes, n);
}

/* ---- Opening and closing ---- */

int store_open_file(const char *path, sqlite3 **out)
{
	char file[STORE_PATH_SIZE];

	snprintf(file, sizeof(file), "%s/" STORE_FILE, path);
	int rc = db_open_paged(file, PAGE_BYTES, out);
	return rc == 0 ? db_make_tables(*out, &store_tables) : rc;
}

int store_open_db(struct store *s)
{
	int rc = store_open_file(s->path, &s->db);

	if (rc != 0) {
		sqlite3_close(s->db);
		s->db = NULL;
	}
	return rc;
}

void store_lose_reader(struct store_reader *r)
{
	if (r->db == NULL)
		return;
	sqlite3_finalize(r->records);
	sqlite3_close(r->db);
	r->db = NULL;
	*r->at = r->next;
	if (r->next != NULL)
		r->next->at = r->at;
}

void store_close_db(struct store *s)
{
	while (s->readers != NULL)
		store_lose_reader(s->readers);
	for (size_t i = 0; i < STORE_N_STMTS; i++) {
		sqlite3_finalize(s->stmts[i]);
		s->stmts[i] = NULL;
	}
	sqlite3_close(s->db);
	s->db = NULL;
}

int store_fill(const char *path)
{
	sqlite3 *db = NULL;

	if (mkdir(path, 0700) != 0 && errno != EEXIST)
		return -errno;
	int rc = store_open_file(path, &db);
	sqlite3_close(db); /* this flushes SQLite's write-ahead log */
	return rc == 0 ? store_dir_flush(path) : rc;
}

/* ---- States ---- */

int store_get_state(sqlite3 *db, const char *name, struct buf *out)
{
	sqlite3_stmt *stmt = NULL;
	int rc = sqlite3_prepare_v2(
		db, "SELECT value, sum FROM states WHERE name = ?1", -1, &stmt,
		NULL);

	if (rc == SQLITE_OK) {
		sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC);
		rc = sqlite3_step(stmt);
	}
	if (rc == SQLITE_ROW) {
		const void *bytes = sqlite3_column_blob(stmt, 0);
		size_t n = (size_t)sqlite3_column_bytes(stmt, 0);

		buf_put(out, bytes, n);
		rc = store_state_sum(name, bytes, n) ==
				     sqlite3_column_int64(stmt, 1)
			     ? 0
			     : -EUCLEAN;
	} else {
		rc = rc == SQLITE_DONE ? -ENOENT : db_err(db, rc);
	}
	sqlite3_finalize(stmt);
	return rc;
}

int store_get_census(sqlite3 *db, struct store_census *out)
{
	struct buf b = {0};
	int rc = store_get_state(db, STORE_CENSUS, &b);
	struct bytes_in in = bytes_in_of(b.base, b.len);

	*out = (struct store_census){0};
	if (rc == 0) {
		out->n = bytes_u64(&in);
		out->sum = bytes_u64(&in);
		rc = in.bad || bytes_left(&in) != 0 ? -EUCLEAN : 0;
	}
	free(b.base);
	return rc;
}
