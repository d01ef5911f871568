/* SPDX-License-Identifier: MIT */
#include "gossip/disk/records.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/buf.h"
#include "gossip/base/db.h"
#include "gossip/base/mem.h"
#include "gossip/base/util.h"
#include "gossip/disk/commits.h"
#include "gossip/disk/records_file.h"

#define APPLICATION_ID 0x72696e67
#define FORMAT	       2
/* A row of this kind in the table `lives` counts the commits (commits.h). Releases
 * before 1.8.0 ignore it. */
#define COMMITS_KIND "commits"

/* The SQL comments are for readers of .schema. There are no views, because with
 * one SQLite 3.40 may skip half of its check. */
static const char schema[] =
	"CREATE TABLE members ( -- whom a restart looks for, and where\n"
	"  id TEXT PRIMARY KEY,\n"
	"  address TEXT NOT NULL,\n"
	"  seen INTEGER NOT NULL, -- seconds since 1970\n"
	"  version INTEGER NOT NULL, -- of what it said of itself\n"
	"  facts BLOB NOT NULL,\n"
	"  sum INTEGER NOT NULL -- of this row, as in all tables\n"
	") WITHOUT ROWID;"
	"CREATE TABLE lives ( -- how much is known of what members have said\n"
	"  kind TEXT NOT NULL, -- of records: model, events, traits\n"
	"  member TEXT NOT NULL,\n"
	"  life INTEGER NOT NULL, -- of the member: each start is one\n"
	"  known INTEGER NOT NULL, -- all that counts up to this version\n"
	"  collected INTEGER NOT NULL, -- deletions up to this are over\n"
	"  heard INTEGER NOT NULL, -- nothing up to this is news\n"
	"  sum INTEGER NOT NULL,\n"
	"  PRIMARY KEY (kind, member, life)\n"
	") WITHOUT ROWID;"
	"CREATE TABLE records ( -- what members have said\n"
	"  place INTEGER PRIMARY KEY, -- in the order of arrival here\n"
	"  kind TEXT NOT NULL,\n"
	"  member TEXT NOT NULL, -- who said it, in which life, as what\n"
	"  life INTEGER NOT NULL,\n"
	"  version INTEGER NOT NULL,\n"
	"  is_deleted INTEGER NOT NULL, -- and not everybody knows it yet\n"
	"  name TEXT NOT NULL,\n"
	"  value BLOB NOT NULL,\n"
	"  head BLOB NOT NULL, -- what else is sent with it\n"
	"  sum INTEGER NOT NULL\n"
	");"
	"CREATE TABLE logs ( -- of events, as events/ shows them\n"
	"  id INTEGER PRIMARY KEY, -- the file's number there\n"
	"  topic TEXT NOT NULL,\n"
	"  is_former INTEGER NOT NULL, -- TOPIC.1\n"
	"  sum INTEGER NOT NULL\n"
	");"
	"CREATE TABLE lines (\n"
	"  log INTEGER NOT NULL,\n"
	"  number INTEGER NOT NULL, -- in the order of arrival here\n"
	"  at INTEGER NOT NULL, -- microseconds since 1970\n"
	"  line BLOB NOT NULL,\n"
	"  sum INTEGER NOT NULL,\n"
	"  PRIMARY KEY (log, number)\n"
	") WITHOUT ROWID;"
	"CREATE UNIQUE INDEX versions ON records"
	" (kind, member, life, version);";

static const struct db_tables tables = {schema, APPLICATION_ID, FORMAT};

/* ---- Checksums ---- */

static int64_t sum_of(struct buf *b)
{
	uint64_t sum = XXH3_64bits(b->base, b->len);

	free(b->base);
	return (int64_t)sum;
}

static int64_t records_sum_member(const struct records_member *m)
{
	struct buf b = {0};

	buf_put(&b, m->id.b, sizeof(m->id.b));
	buf_u64(&b, m->seen_s);
	buf_put(&b, m->address, strlen(m->address) + 1);
	buf_u64(&b, m->version);
	buf_put(&b, m->facts, m->len);
	return sum_of(&b);
}

static int64_t records_sum_row(const struct records_row *row)
{
	struct buf b = {0};

	buf_put(&b, row->kind, strlen(row->kind) + 1);
	buf_put(&b, row->member.b, sizeof(row->member.b));
	buf_u64(&b, row->life);
	buf_u64(&b, row->version);
	if (row->version == 0) {
		buf_u64(&b, row->max);
		buf_u64(&b, row->gc);
		buf_u64(&b, row->heard);
	} else {
		buf_u8(&b, row->is_deleted);
		buf_u8(&b, (uint8_t)row->head_len);
		buf_put(&b, row->body, row->len);
	}
	return sum_of(&b);
}

static int64_t records_sum_log(const struct records_log *log)
{
	struct buf b = {0};

	buf_u64(&b, log->id);
	buf_u8(&b, log->is_former);
	buf_put(&b, log->topic, strlen(log->topic));
	return sum_of(&b);
}

static int64_t records_sum_line(const struct records_line *line)
{
	struct buf b = {0};

	buf_u64(&b, line->log);
	buf_u64(&b, line->number);
	buf_u64(&b, line->at_us);
	buf_put(&b, line->bytes, line->len);
	return sum_of(&b);
}

/* ---- Reading ---- */

struct reading {
	uint64_t n_commits;
	sqlite3 *db;
	const struct records_load *load; /* NULL: only check the rows */
	struct buf body;
	int64_t last;	  /* the last place read */
	const char *what; /* the first damage found */
	char text[200];
	int error; /* such as -ENOMEM; the damage may then not be real */
};

static void damaged(struct reading *g, const char *table, const char *what)
{
	if (g->what != NULL)
		return;
	snprintf(g->text, sizeof(g->text), "table %s: %.150s", table, what);
	g->what = g->text;
}

static bool read_id(sqlite3_stmt *stmt, int at, struct gossip_id *id)
{
	const char *text = (const char *)sqlite3_column_text(stmt, at);

	return text != NULL && gossip_id_parse(text, id);
}

static uint64_t read_u64(sqlite3_stmt *stmt, int at)
{
	return (uint64_t)sqlite3_column_int64(stmt, at);
}

static const char *read_text(sqlite3_stmt *stmt, int at)
{
	const char *text = (const char *)sqlite3_column_text(stmt, at);

	return text != NULL ? text : "";
}

static bool read_member(struct reading *g, sqlite3_stmt *stmt)
{
	struct records_member m = {
		.address = read_text(stmt, 1),
		.seen_s = read_u64(stmt, 2),
		.version = read_u64(stmt, 3),
		.facts = sqlite3_column_blob(stmt, 4),
		.len = (size_t)sqlite3_column_bytes(stmt, 4)};

	if (!read_id(stmt, 0, &m.id) ||
	    records_sum_member(&m) != sqlite3_column_int64(stmt, 5))
		return false;
	if (g->load != NULL)
		g->load->on_member(g->load->data, &m);
	return true;
}

static bool read_life(struct reading *g, sqlite3_stmt *stmt)
{
	struct records_row row = {.kind = read_text(stmt, 0),
				  .life = read_u64(stmt, 2),
				  .max = read_u64(stmt, 3),
				  .gc = read_u64(stmt, 4),
				  .heard = read_u64(stmt, 5)};

	if (!read_id(stmt, 1, &row.member) ||
	    records_sum_row(&row) != sqlite3_column_int64(stmt, 6))
		return false;
	if (strcmp(row.kind, COMMITS_KIND) == 0)
		g->n_commits = row.max;
	else if (g->load != NULL)
		g->load->on_row(g->load->data, &row);
	return true;
}

static void read_bytes(struct buf *b, sqlite3_stmt *stmt, int at)
{
	const void *bytes = sqlite3_column_blob(stmt, at);

	buf_put(b, bytes, (size_t)sqlite3_column_bytes(stmt, at));
}

static bool read_record(struct reading *g, sqlite3_stmt *stmt)
{
	struct records_row row = {.kind = read_text(stmt, 1),
				  .life = read_u64(stmt, 3),
				  .version = read_u64(stmt, 4),
				  .is_deleted = sqlite3_column_int(stmt, 5)};

	g->last = sqlite3_column_int64(stmt, 0);
	g->body.len = 0;
	read_bytes(&g->body, stmt, 8);
	row.head_len = g->body.len;
	read_bytes(&g->body, stmt, 6);
	read_bytes(&g->body, stmt, 7);
	row.body = g->body.base;
	row.len = g->body.len;
	if (!read_id(stmt, 2, &row.member) || row.version == 0 ||
	    records_sum_row(&row) != sqlite3_column_int64(stmt, 9))
		return false;
	if (g->load != NULL)
		g->load->on_row(g->load->data, &row);
	return true;
}

static bool read_log(struct reading *g, sqlite3_stmt *stmt)
{
	struct records_log log = {.id = read_u64(stmt, 0),
				  .topic = read_text(stmt, 1),
				  .is_former = sqlite3_column_int(stmt, 2)};

	if (records_sum_log(&log) != sqlite3_column_int64(stmt, 3))
		return false;
	if (g->load != NULL)
		g->load->on_log(g->load->data, &log);
	return true;
}

static bool read_line(struct reading *g, sqlite3_stmt *stmt)
{
	struct records_line line = {
		.log = read_u64(stmt, 0),
		.number = read_u64(stmt, 1),
		.at_us = read_u64(stmt, 2),
		.bytes = sqlite3_column_blob(stmt, 3),
		.len = (size_t)sqlite3_column_bytes(stmt, 3)};

	if (records_sum_line(&line) != sqlite3_column_int64(stmt, 4))
		return false;
	if (g->load != NULL)
		g->load->on_line(g->load->data, &line);
	return true;
}

static void read_failed(struct reading *g, int rc, const char *table,
			const char *what)
{
	if (rc == -EUCLEAN)
		damaged(g, table, what);
	else
		g->error = rc;
}

typedef bool (*read_fn)(struct reading *g, sqlite3_stmt *stmt);

static int read_table(struct reading *g, const char *table, const char *sql,
		      read_fn read)
{
	sqlite3_stmt *stmt = NULL;
	int rc = sqlite3_prepare_v2(g->db, sql, -1, &stmt, NULL);

	if (rc == SQLITE_OK)
		sqlite3_bind_int64(stmt, 1, g->last);
	while (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
		if (!read(g, stmt))
			damaged(g, table, "a row is not what was written");
		rc = SQLITE_OK;
	}
	if (rc != SQLITE_DONE)
		read_failed(g, db_blame(g->db, rc), table,
			    sqlite3_errmsg(g->db));
	sqlite3_finalize(stmt);
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* Read all tables. If the records cannot be read in order because of damage,
 * also read from the end. */
static void read_all(struct reading *g)
{
	char what[DB_WHAT_SIZE];
	int rc = db_check(g->db, &tables, what);

	if (rc != 0)
		read_failed(g, rc, "of SQLite", what);
	read_table(g, "members", "SELECT * FROM members ORDER BY seen DESC",
		   read_member);
	read_table(g, "lives", "SELECT * FROM lives", read_life);
	read_table(g, "logs", "SELECT * FROM logs ORDER BY id", read_log);
	read_table(g, "lines", "SELECT * FROM lines ORDER BY log, number",
		   read_line);
	g->last = INT64_MIN;
	if (read_table(g, "records",
		       "SELECT * FROM records WHERE place > ?1 ORDER BY place",
		       read_record) != SQLITE_OK)
		read_table(g, "records",
			   "SELECT * FROM records WHERE place > ?1"
			   " ORDER BY place DESC",
			   read_record);
	free(g->body.base);
}

/* ---- Opening ---- */

static int load_all(struct records *r, struct records_load *load)
{
	struct reading g = {.db = r->db, .load = load};

	records_file_undo_renewal(r);
	int rc = records_file_open(r);

	g.db = r->db;
	if (rc == -EPROTONOSUPPORT)
		g.what = "another version of ringfs wrote it";
	else if (rc == -EUCLEAN || rc == -EIO)
		damaged(&g, "of SQLite", sqlite3_errmsg(r->db));
	else if (rc != 0)
		return rc;
	else
		read_all(&g);
	if (g.error != 0)
		return g.error;
	if (g.what == NULL && g.n_commits < commits_read(r->path))
		g.what = "changes that were written to it are missing";
	r->n_commits = g.n_commits;
	load->is_new = g.what != NULL;
	if (g.what == NULL)
		return 0;
	return records_file_renew(
		r, g.what,
		"its intact part is kept, and the rest is fetched from "
		"the other members; values and events that only this "
		"node had may be lost",
		load->note);
}

static const char *remedy(int rc)
{
	switch (rc) {
	case -ENOTDIR:
		return "; ringfs needs a directory there: move the file away";
	case -EAGAIN:
		return "; another program has records.db open";
	default:
		return "";
	}
}

int records_open(const char *dir, struct records_load *load,
		 struct records **out, char errmsg[GOSSIP_ERRMSG_SIZE])
{
	struct records *r = xcalloc(1, sizeof(*r));
	size_t size = strlen(dir) + sizeof("/gossip");

	load->note[0] = '\0';
	r->tables = &tables;
	r->path = xmalloc(size);
	snprintf(r->path, size, "%s/gossip", dir);
	r->link = xasprintf("%s/replaces", r->path);
	int rc = records_file_make_folder(r);
	if (rc == 0)
		rc = load_all(r, load);
	if (rc == 0) {
		*out = r;
		return 0;
	}
	gossip_refuse(errmsg, rc, "cannot use '%.300s': %s%s", r->path,
		      strerror(-rc), remedy(rc));
	records_close(r);
	return rc;
}

void records_close(struct records *r)
{
	if (r == NULL)
		return;
	records_shut(r);
	free(r->path);
	free(r->link);
	free(r);
}

/* ---- Writing a batch ---- */

static const char *const sql[RECORDS_N_VERBS] = {
	[RECORDS_PUT_MEMBER] =
		"REPLACE INTO members VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
	[RECORDS_DROP_MEMBERS] = "DELETE FROM members",
	[RECORDS_PUT_LIFE] =
		"REPLACE INTO lives VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
	[RECORDS_DROP_LIFE] = "DELETE FROM lives WHERE kind = ?1 AND member = "
			      "?2 AND life = ?3",
	[RECORDS_PUT_ROW] = "REPLACE INTO records VALUES"
			    " (NULL, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
	[RECORDS_DROP_ROW] = "DELETE FROM records WHERE kind = ?1 AND"
			     " member = ?2 AND life = ?3 AND version = ?4",
	[RECORDS_PUT_LOG] = "REPLACE INTO logs VALUES (?1, ?2, ?3, ?4)",
	[RECORDS_DROP_LOG] = "DELETE FROM logs WHERE id = ?1",
	[RECORDS_PUT_LINE] = "REPLACE INTO lines VALUES (?1, ?2, ?3, ?4, ?5)",
	[RECORDS_DROP_LINES] = "DELETE FROM lines WHERE log = ?1",
};

struct change {
	enum records_verb verb;
	struct records_member member;
	struct records_row row;
	struct records_log log;
	struct records_line line;
	size_t at; /* offset of the body, or of the facts and the address */
};

struct records_batch {
	struct change *changes;
	size_t n, cap, n_done;
	struct buf bytes;
};

struct records_batch *records_begin(void)
{
	return xcalloc(1, sizeof(struct records_batch));
}

static struct change *records_add(struct records_batch *b,
				  enum records_verb verb)
{
	if (b->n == b->cap) {
		b->cap = 2 * b->cap + 16;
		b->changes = xrealloc(b->changes, b->cap * sizeof(*b->changes));
	}
	struct change *c = &b->changes[b->n++];
	*c = (struct change){.verb = verb, .at = b->bytes.len};
	return c;
}

void records_put_member(struct records_batch *b, const struct records_member *m)
{
	records_add(b, RECORDS_PUT_MEMBER)->member = *m;
	buf_put(&b->bytes, m->facts, m->len);
	buf_put(&b->bytes, m->address, strlen(m->address) + 1);
}

void records_drop_members(struct records_batch *b)
{
	records_add(b, RECORDS_DROP_MEMBERS);
}

void records_put(struct records_batch *b, const struct records_row *row)
{
	bool is_life = row->version == 0;

	records_add(b, is_life ? RECORDS_PUT_LIFE : RECORDS_PUT_ROW)->row =
		*row;
	buf_put(&b->bytes, row->body, row->len);
}

void records_drop(struct records_batch *b, const struct records_row *row)
{
	bool is_life = row->version == 0;

	records_add(b, is_life ? RECORDS_DROP_LIFE : RECORDS_DROP_ROW)->row =
		*row;
}

void records_put_log(struct records_batch *b, const struct records_log *log)
{
	records_add(b, RECORDS_PUT_LOG)->log = *log;
	buf_put(&b->bytes, log->topic, strlen(log->topic) + 1);
}

void records_drop_log(struct records_batch *b, uint64_t id)
{
	records_add(b, RECORDS_DROP_LOG)->log.id = id;
	records_add(b, RECORDS_DROP_LINES)->log.id = id;
}

void records_put_line(struct records_batch *b, const struct records_line *line)
{
	records_add(b, RECORDS_PUT_LINE)->line = *line;
	buf_put(&b->bytes, line->bytes, line->len);
}

bool records_is_empty(const struct records_batch *b)
{
	return b->n == 0;
}

void records_end(struct records_batch *b)
{
	if (b == NULL)
		return;
	free(b->changes);
	free(b->bytes.base);
	free(b);
}

/* ---- Writing. Thread: worker ---- */

static void bind_id(sqlite3_stmt *stmt, int at, const struct gossip_id *id)
{
	char text[GOSSIP_ID_SIZE];

	gossip_id_text(id, text);
	sqlite3_bind_text(stmt, at, text, -1, SQLITE_TRANSIENT);
}

static void bind_text(sqlite3_stmt *stmt, int at, const void *text, size_t len)
{
	sqlite3_bind_text(stmt, at, len > 0 ? text : "", (int)len,
			  SQLITE_STATIC);
}

static void bind_member(sqlite3_stmt *stmt, const struct records_member *m)
{
	bind_id(stmt, 1, &m->id);
	bind_text(stmt, 2, m->address, strlen(m->address));
	sqlite3_bind_int64(stmt, 3, (int64_t)m->seen_s);
	sqlite3_bind_int64(stmt, 4, (int64_t)m->version);
	sqlite3_bind_blob(stmt, 5, m->facts, (int)m->len, SQLITE_STATIC);
	sqlite3_bind_int64(stmt, 6, records_sum_member(m));
}

static void bind_key(sqlite3_stmt *stmt, const struct records_row *row)
{
	bind_text(stmt, 1, row->kind, strlen(row->kind));
	bind_id(stmt, 2, &row->member);
	sqlite3_bind_int64(stmt, 3, (int64_t)row->life);
	if (row->version > 0)
		sqlite3_bind_int64(stmt, 4, (int64_t)row->version);
}

static void bind_life(sqlite3_stmt *stmt, const struct records_row *row)
{
	sqlite3_bind_int64(stmt, 4, (int64_t)row->max);
	sqlite3_bind_int64(stmt, 5, (int64_t)row->gc);
	sqlite3_bind_int64(stmt, 6, (int64_t)row->heard);
	sqlite3_bind_int64(stmt, 7, records_sum_row(row));
}

static void bind_body(sqlite3_stmt *stmt, const struct records_row *row)
{
	const uint8_t *name = row->body + row->head_len;
	size_t name_len = name[-1];
	const uint8_t *value = name + name_len;

	assert(row->head_len + name_len <= row->len);
	sqlite3_bind_int(stmt, 5, row->is_deleted);
	bind_text(stmt, 6, name, name_len);
	sqlite3_bind_blob(stmt, 7, value,
			  (int)(row->len - row->head_len - name_len),
			  SQLITE_STATIC);
	sqlite3_bind_blob(stmt, 8, row->body, (int)row->head_len,
			  SQLITE_STATIC);
	sqlite3_bind_int64(stmt, 9, records_sum_row(row));
}

static void bind_log(sqlite3_stmt *stmt, const struct records_log *log)
{
	bind_text(stmt, 2, log->topic, strlen(log->topic));
	sqlite3_bind_int(stmt, 3, log->is_former);
	sqlite3_bind_int64(stmt, 4, records_sum_log(log));
}

static void bind_line(sqlite3_stmt *stmt, const struct records_line *line)
{
	sqlite3_bind_int64(stmt, 1, (int64_t)line->log);
	sqlite3_bind_int64(stmt, 2, (int64_t)line->number);
	sqlite3_bind_int64(stmt, 3, (int64_t)line->at_us);
	sqlite3_bind_blob(stmt, 4, line->len > 0 ? line->bytes : (void *)"",
			  (int)line->len, SQLITE_STATIC);
	sqlite3_bind_int64(stmt, 5, records_sum_line(line));
}

static void bind_event(sqlite3_stmt *stmt, const struct change *c)
{
	sqlite3_bind_int64(stmt, 1, (int64_t)c->log.id);
	if (c->verb == RECORDS_PUT_LOG)
		bind_log(stmt, &c->log);
	if (c->verb == RECORDS_PUT_LINE)
		bind_line(stmt, &c->line);
}

static void bind(sqlite3_stmt *stmt, const struct change *c)
{
	if (c->verb >= RECORDS_PUT_LOG) {
		bind_event(stmt, c);
		return;
	}
	if (c->verb == RECORDS_PUT_MEMBER)
		bind_member(stmt, &c->member);
	else if (c->verb != RECORDS_DROP_MEMBERS)
		bind_key(stmt, &c->row);
	if (c->verb == RECORDS_PUT_LIFE)
		bind_life(stmt, &c->row);
	if (c->verb == RECORDS_PUT_ROW)
		bind_body(stmt, &c->row);
}

static int carry_out(struct records *r, const struct change *c)
{
	sqlite3_stmt **stmt = &r->verbs[c->verb];
	int rc = SQLITE_OK;

	if (*stmt == NULL)
		rc = sqlite3_prepare_v3(r->db, sql[c->verb], -1,
					SQLITE_PREPARE_PERSISTENT, stmt, NULL);
	if (rc != SQLITE_OK)
		return rc;
	bind(*stmt, c);
	sqlite3_step(*stmt);
	return sqlite3_reset(*stmt);
}

static int write_piece(struct records *r, struct records_batch *b)
{
	int rc = SQLITE_OK;

	if (b->n_done == 0)
		rc = sqlite3_exec(r->db, "BEGIN IMMEDIATE", NULL, NULL, NULL);
	for (; rc == SQLITE_OK && b->n_done < b->n; b->n_done++) {
		struct change c = b->changes[b->n_done];

		c.member.facts = b->bytes.base + c.at;
		c.member.address = (char *)b->bytes.base + c.at + c.member.len;
		c.log.topic = (char *)b->bytes.base + c.at;
		c.line.bytes = b->bytes.base + c.at;
		c.row.body = b->bytes.base + c.at;
		rc = carry_out(r, &c);
	}
	return rc;
}

static int commit(struct records *r)
{
	const struct change count = {
		.verb = RECORDS_PUT_LIFE,
		.row = {.kind = COMMITS_KIND, .max = r->n_commits + 1}};
	int rc = carry_out(r, &count);

	if (rc == SQLITE_OK)
		rc = sqlite3_exec(r->db, "COMMIT", NULL, NULL, NULL);
	if (rc != SQLITE_OK)
		return rc;
	commits_write(r->path, ++r->n_commits);
	if (!r->has_committed)
		unlink(r->link);
	r->has_committed = true;
	return rc;
}

/* SQLite keeps writing to a file that was deleted, but no start would find it. */
static bool is_removed(const struct records *r)
{
	int has_moved = 0;

	sqlite3_file_control(r->db, "main", SQLITE_FCNTL_HAS_MOVED, &has_moved);
	return has_moved != 0;
}

int records_check(struct records *r)
{
	struct reading g = {.db = r->db};

	if (r->db == NULL)
		return records_file_retry_renewal(r);
	sqlite3_db_release_memory(r->db); /* its cache would hide damage */
	if (is_removed(r))
		return -EUCLEAN;
	if (db_make_tables(r->db, &tables) != 0)
		return db_blame(r->db, sqlite3_errcode(r->db));
	read_all(&g);
	if (g.error != 0)
		return g.error;
	return g.what != NULL || g.n_commits < r->n_commits ? -EUCLEAN : 0;
}

int records_write(struct records *r, struct records_batch *b, bool is_last)
{
	if (r->db == NULL)
		return records_file_retry_renewal(r);
	if (b->n_done == 0 && is_removed(r))
		return -EUCLEAN;
	int rc = write_piece(r, b);
	if (rc == SQLITE_OK && is_last)
		rc = commit(r);
	if (rc == SQLITE_OK)
		return 0;
	rc = db_err(r->db, rc);
	b->n_done = 0;
	if (!sqlite3_get_autocommit(r->db))
		sqlite3_exec(r->db, "ROLLBACK", NULL, NULL, NULL);
	return rc;
}
