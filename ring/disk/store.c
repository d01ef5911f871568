/* SPDX-License-Identifier: MIT */
#include "ring/disk/store_impl.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "ring/disk/disk.h"
#include "ring/disk/wal.h"

#define LARGE_BYTES   (16 << 20)
#define YIELD_RECORDS 256 /* about a millisecond of writing */

static const char *const sql[STORE_N_STMTS] = {
	[STORE_OLD] = "SELECT sum FROM keys WHERE life = ?1",
	[STORE_NEWEST] = "SELECT max(life) FROM keys",
	[STORE_PUT] = "REPLACE INTO keys VALUES (?1, ?2, ?3)",
	[STORE_DELETE] = "DELETE FROM keys WHERE life = ?1",
	[STORE_PUT_STATE] = "REPLACE INTO states VALUES (?1, ?2, ?3)",
};

static int fail(const struct store *s, int rc, const char *what, char *errmsg)
{
	if (rc == -EUCLEAN)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%.200s/" STORE_FILE ": damaged: %.180s", s->path,
			 what);
	else if (rc == -EPROTONOSUPPORT)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%.200s was written by another version of ringfs",
			 s->path);
	else
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%.200s/" STORE_FILE ": %.180s: %s", s->path, what,
			 strerror(-rc));
	return rc;
}

void store_batch_finish(struct store_batch *b)
{
	free(b->records.base);
	free(b->meta.base);
	free(b->snapshot.base);
	*b = (struct store_batch){0};
}

/* Get a statement, which is prepared at its first use. Values that were bound
 * stay bound. */
static sqlite3_stmt *stmt_of(struct store *s, enum store_stmt which)
{
	if (s->stmts[which] == NULL)
		sqlite3_prepare_v3(s->db, sql[which], -1,
				   SQLITE_PREPARE_PERSISTENT, &s->stmts[which],
				   NULL);
	return s->stmts[which];
}

/* ---- Writing: these functions return SQLite's codes ---- */

/* Run a statement that returns no rows. */
static int finish(sqlite3_stmt *stmt)
{
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_NOMEM;

	if (stmt != NULL)
		sqlite3_reset(stmt);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int put_state(struct store *s, const char *name, const struct buf *b)
{
	sqlite3_stmt *stmt = stmt_of(s, STORE_PUT_STATE);

	sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC);
	sqlite3_bind_blob(stmt, 2, b->len > 0 ? b->base : (void *)"",
			  (int)b->len, SQLITE_STATIC);
	sqlite3_bind_int64(stmt, 3, store_state_sum(name, b->base, b->len));
	return finish(stmt);
}

static int put_census(struct store *s, const struct store_census *c)
{
	s->census.len = 0;
	buf_u64(&s->census, c->n);
	buf_u64(&s->census, c->sum);
	return put_state(s, STORE_CENSUS, &s->census);
}

/* Subtract the record under life, if there is one, from the census. */
static int uncount(struct store *s, uint64_t life, struct store_census *c)
{
	sqlite3_stmt *stmt = stmt_of(s, STORE_OLD);

	sqlite3_bind_int64(stmt, 1, (int64_t)life);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_NOMEM;
	if (rc == SQLITE_ROW) {
		c->n--;
		c->sum -= (uint64_t)sqlite3_column_int64(stmt, 0);
	}
	sqlite3_reset(stmt);
	return rc;
}

static int find_newest(struct store *s, int64_t *life)
{
	sqlite3_stmt *stmt = stmt_of(s, STORE_NEWEST);
	int rc = stmt != NULL ? sqlite3_step(stmt) : SQLITE_NOMEM;

	if (rc == SQLITE_ROW)
		*life = sqlite3_column_int64(stmt, 0);
	sqlite3_reset(stmt);
	return rc == SQLITE_ROW ? SQLITE_OK : rc;
}

/* No record is under a life above *newest, so most new keys need no search. */
static int write_record(struct store *s, struct bytes_in *r,
			struct store_census *c, int64_t *newest)
{
	uint64_t life = bytes_u64(r);
	uint32_t len = bytes_u32(r);
	const uint8_t *bytes = bytes_take(r, len);
	int rc = (int64_t)life > *newest ? SQLITE_DONE : uncount(s, life, c);

	assert(!r->bad);
	if ((int64_t)life > *newest)
		*newest = (int64_t)life;
	if (rc != SQLITE_ROW && (rc != SQLITE_DONE || len == 0))
		return rc == SQLITE_DONE ? SQLITE_OK : rc;
	sqlite3_stmt *stmt = stmt_of(s, len > 0 ? STORE_PUT : STORE_DELETE);
	sqlite3_bind_int64(stmt, 1, (int64_t)life);
	if (len > 0) {
		int64_t sum = store_sum(life, bytes, len);

		sqlite3_bind_blob(stmt, 2, bytes, (int)len, SQLITE_STATIC);
		sqlite3_bind_int64(stmt, 3, sum);
		c->n++;
		c->sum += (uint64_t)sum;
	}
	return finish(stmt);
}

struct record_at {
	uint64_t life;
	size_t offset; /* in the batch */
};

static int by_life(const void *record_a, const void *record_b)
{
	const struct record_at *a = record_a, *b = record_b;

	if (a->life != b->life)
		return a->life < b->life ? -1 : 1;
	return (a->offset > b->offset) - (a->offset < b->offset);
}

/* List the records in the order of the table, so that each page is read and
 * written only once. free() releases the list. */
static struct record_at *sort_records(const struct store_batch *b)
{
	struct bytes_in r = bytes_in_of(b->records.base, b->records.len);
	struct record_at *all = xcalloc(b->n_records + 1, sizeof(*all));
	bool is_sorted = true;

	for (size_t i = 0; i < b->n_records; i++) {
		all[i].offset = b->records.len - bytes_left(&r);
		all[i].life = bytes_u64(&r);
		bytes_chunk(&r);
		is_sorted &= i == 0 || all[i - 1].life <= all[i].life;
	}
	assert(!r.bad && bytes_left(&r) == 0);
	if (!is_sorted)
		qsort(all, b->n_records, sizeof(*all), by_life);
	return all;
}

static int write_all(struct store *s, const struct store_batch *b,
		     struct store_census *c)
{
	struct record_at *sorted = sort_records(b);
	int64_t newest = 0;
	int rc = find_newest(s, &newest);

	for (size_t i = 0; rc == SQLITE_OK && i < b->n_records; i++) {
		size_t at = sorted[i].offset;
		struct bytes_in r =
			bytes_in_of(b->records.base + at, b->records.len - at);

		rc = write_record(s, &r, c, &newest);
		if (b->background != NULL && (i + 1) % YIELD_RECORDS == 0)
			disk_yield(b->background);
	}
	free(sorted);
	if (rc == SQLITE_OK)
		rc = put_state(s, STORE_MACHINE, &b->meta);
	if (rc == SQLITE_OK)
		rc = put_state(s, STORE_SNAPSHOT, &b->snapshot);
	return rc == SQLITE_OK ? put_census(s, c) : rc;
}

int store_write(struct store *s, const struct store_batch *b)
{
	struct store_census c = {0};
	int rc = s->db == NULL ? store_open_db(s) : 0;

	if (rc == 0)
		rc = db_run(s->db, "BEGIN IMMEDIATE");
	if (rc == 0)
		rc = store_get_census(s->db, &c);
	if (rc == 0 || rc == -ENOENT)
		rc = db_err(s->db, write_all(s, b, &c));
	if (rc == 0)
		rc = db_run(s->db, "COMMIT");
	if (rc != 0 && s->db != NULL && !sqlite3_get_autocommit(s->db))
		db_run(s->db, "ROLLBACK");
	return rc;
}

void store_shrink(struct store *s)
{
	db_shrink(s->db);
}

/* ---- Loading ---- */

struct loading {
	int (*on_key)(void *data, const void *record, size_t len);
	void *data;
	int rc; /* on_key's */
	char what[DB_WHAT_SIZE];
	struct store_census seen;
};

static int bad_value(struct loading *l, const char *what)
{
	snprintf(l->what, sizeof(l->what), "%s", what);
	return -EUCLEAN;
}

static int load_key(struct loading *l, sqlite3_stmt *stmt)
{
	uint64_t life = (uint64_t)sqlite3_column_int64(stmt, 0);
	const void *bytes = sqlite3_column_blob(stmt, 1);
	size_t n = (size_t)sqlite3_column_bytes(stmt, 1);
	int64_t sum = sqlite3_column_int64(stmt, 2);

	if (sum != store_sum(life, bytes, n)) {
		snprintf(l->what, sizeof(l->what), "record %llu",
			 (unsigned long long)life);
		return -EUCLEAN;
	}
	l->seen.n++;
	l->seen.sum += (uint64_t)sum;
	l->rc = l->on_key(l->data, bytes, n);
	return l->rc;
}

static int load_keys(struct loading *l, struct store *s)
{
	sqlite3_stmt *stmt = NULL;
	int rc = db_err(
		s->db,
		sqlite3_prepare_v2(
			s->db,
			"SELECT life, record, sum FROM keys ORDER BY life", -1,
			&stmt, NULL));

	while (rc == 0) {
		int step = sqlite3_step(stmt);

		if (step != SQLITE_ROW) {
			rc = db_err(s->db, step);
			break;
		}
		rc = load_key(l, stmt);
	}
	sqlite3_finalize(stmt);
	return rc;
}

static int load_state(struct loading *l, struct store *s, const char *name,
		      struct buf *out)
{
	int rc = store_get_state(s->db, name, out);

	return rc == -ENOENT || rc == -EUCLEAN ? bad_value(l, name) : rc;
}

static int load_all(struct loading *l, struct store *s, struct buf *meta,
		    struct buf *snapshot)
{
	struct store_census c;
	int rc = load_keys(l, s);

	if (rc != 0)
		return rc;
	rc = store_get_census(s->db, &c);
	if (rc == -ENOENT && l->seen.n == 0)
		return 0; /* new, and never written to */
	if (rc != 0)
		return rc == -ENOENT ? bad_value(l, STORE_CENSUS) : rc;
	if (c.n != l->seen.n || c.sum != l->seen.sum)
		return bad_value(l, "records are missing or old");
	rc = load_state(l, s, STORE_MACHINE, meta);
	return rc != 0 ? rc : load_state(l, s, STORE_SNAPSHOT, snapshot);
}

/* The check of a large file takes half as long as loading it, so a thread with a
 * connection of its own does that meanwhile. */
struct page_check {
	sqlite3 *db;
	int rc;
	char what[DB_WHAT_SIZE];
};

static void *check_pages(void *data)
{
	struct page_check *c = data;

	c->rc = db_check_pages(c->db, c->what);
	return NULL;
}

static int load_and_check(struct loading *l, struct store *s, struct buf *meta,
			  struct buf *snapshot)
{
	char file[STORE_PATH_SIZE];
	struct page_check c = {0};
	pthread_t thread;

	snprintf(file, sizeof(file), "%s/" STORE_FILE, s->path);
	int rc = db_open_reader(file, &c.db);

	if (rc == 0)
		rc = -pthread_create(&thread, NULL, check_pages, &c);
	if (rc == 0) {
		rc = load_all(l, s, meta, snapshot);
		pthread_join(thread, NULL);
	}
	sqlite3_close(c.db);
	if (rc != 0)
		return rc;
	return c.rc == -EUCLEAN ? bad_value(l, c.what) : c.rc;
}

int store_load(struct store *s,
	       int (*on_key)(void *data, const void *record, size_t len),
	       void *data, struct buf *meta, struct buf *snapshot, char *errmsg)
{
	struct loading l = {.on_key = on_key, .data = data};

	*meta = *snapshot = (struct buf){0};
	int rc = (s->is_large ? load_and_check : load_all)(&l, s, meta,
							   snapshot);

	if (rc != 0) {
		free(meta->base);
		free(snapshot->base);
		*meta = *snapshot = (struct buf){0};
		if (l.what[0] == '\0')
			snprintf(l.what, sizeof(l.what), "%s",
				 sqlite3_errmsg(s->db));
	}
	return rc == 0 ? 0 : l.rc != 0 ? l.rc : fail(s, rc, l.what, errmsg);
}

/* ---- Opening ---- */

/* Create the store under another name, then rename it: after a crash, dir/store
 * is missing or complete. */
static int make_store(struct store *s, const char *dir)
{
	char path[STORE_PATH_SIZE];

	snprintf(path, sizeof(path), "%s/store.new", dir);
	store_dir_remove(path);
	int rc = store_fill(path);
	if (rc == 0 && rename(path, s->path) != 0)
		rc = -errno;
	if (rc == 0)
		rc = store_dir_flush(dir);
	if (rc != 0)
		store_dir_remove(path);
	return rc;
}

/* Check that the file is there and not empty: otherwise SQLite would silently
 * begin a new one. */
static int check_file(struct store *s, char *errmsg)
{
	char file[STORE_PATH_SIZE];
	struct stat st;

	snprintf(file, sizeof(file), "%s/" STORE_FILE, s->path);
	if (stat(file, &st) != 0) {
		if (errno != ENOENT)
			return fail(s, -errno, "cannot be opened", errmsg);
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%.200s/" STORE_FILE " is missing", s->path);
		return -ENOENT;
	}
	s->is_large = st.st_size >= LARGE_BYTES;
	return st.st_size == 0 ? fail(s, -EUCLEAN, "the file is empty", errmsg)
			       : 0;
}

static int open_checked(struct store *s, char *errmsg)
{
	char what[DB_WHAT_SIZE];
	int rc = store_open_file(s->path, &s->db);

	if (rc != 0)
		return fail(s, rc,
			    s->db != NULL ? sqlite3_errmsg(s->db)
					  : "cannot be opened",
			    errmsg);
	rc = (s->is_large ? db_check_tables : db_check)(s->db, &store_tables,
							what);
	return rc != 0 ? fail(s, rc, what, errmsg) : 0;
}

int store_open(const char *dir, struct store **out, char *errmsg)
{
	struct store *s = xcalloc(1, sizeof(*s));
	size_t size = strlen(dir) + sizeof("/store");
	int rc = 0;

	s->path = xmalloc(size);
	snprintf(s->path, size, "%s/store", dir);
	store_dir_tidy(dir);
	if (access(s->path, F_OK) != 0)
		rc = errno == ENOENT ? make_store(s, dir) : -errno;
	if (rc != 0)
		fail(s, rc, "cannot be created", errmsg);
	if (rc == 0)
		rc = check_file(s, errmsg);
	if (rc == 0)
		rc = open_checked(s, errmsg);
	if (rc != 0) {
		store_close(s);
		return rc;
	}
	*out = s;
	return 0;
}

static int skip_key(void *data, const void *record, size_t len)
{
	(void)data;
	(void)record;
	(void)len;
	return 0;
}

int store_check(struct store *s, char *errmsg)
{
	struct loading l = {.on_key = skip_key, .what = "cannot be opened"};
	struct store_batch b = {0};
	int rc = check_file(s, errmsg);

	if (rc != 0)
		return rc;
	rc = s->db == NULL ? store_open_db(s) : 0;
	if (rc == 0) {
		sqlite3_db_release_memory(
			s->db); /* its cache would hide damage */
		rc = db_make_tables(s->db, &store_tables);
	}
	if (rc == 0)
		rc = db_check(s->db, &store_tables, l.what);
	if (rc == 0)
		rc = load_all(&l, s, &b.meta, &b.snapshot);
	store_batch_finish(&b);
	return rc == 0 ? 0
		       : fail(s, rc,
			      l.what[0] != '\0' ? l.what : "cannot be read",
			      errmsg);
}

void store_close(struct store *s)
{
	if (s == NULL)
		return;
	store_close_db(s);
	free(s->census.base);
	free(s->path);
	free(s);
}

/* ---- Setting a store aside ---- */

static bool is_unused(const char *dir)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct store_census census;
	struct store *s = NULL;
	bool unused = store_open(dir, &s, errmsg) == 0 &&
		      store_get_census(s->db, &census) == -ENOENT;

	store_close(s);
	return unused;
}

int store_set_aside(const char *dir)
{
	return store_files(dir) == 0 || is_unused(dir)
		       ? 0
		       : store_dir_set_aside(dir);
}
