/* SPDX-License-Identifier: MIT */
#include "fs/output/store.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/output/bulk.h"
#include "gossip/base/db.h"
#include "gossip/base/share.h"
#include "gossip/base/util.h"

/* Disk space reserved for the Raft log and the keys. With less free space than
 * this, no output is written; with less than twice as much, the database does not
 * grow. */
#define RESERVE_BYTES RING_DISK_LOW_BYTES
/* The output of a key's first attempt is kept, and that of this many latest ones. */
#define N_ATTEMPTS 16
#define ROW_BYTES  128 /* approximate overhead of one output */
/* Pinned output may use more of the disk, but leaves the log room to grow. */
#define PIN_RESERVE_BYTES (RESERVE_BYTES + RING_DISK_FULL_BYTES)
/* The size of the free pages above which the database is worth shrinking. */
#define SHRINK_BYTES	(4u << 20)
#define ENDED_TOO_LARGE 2 /* a value of has_ended */

/* Each append replaces the row in outputs, so the lowest rowid is the output
 * that was written longest ago. */
static const struct db_tables tables = {
	.schema = "CREATE TABLE outputs (id INTEGER, attempt INTEGER,"
		  " claimed_us INTEGER, stdout_size INTEGER,"
		  " stderr_size INTEGER, has_ended INTEGER,"
		  " UNIQUE (id, attempt));"
		  "CREATE TABLE pieces (id INTEGER, attempt INTEGER,"
		  " stream INTEGER, at INTEGER, bytes BLOB,"
		  " UNIQUE (id, attempt, stream, at));",
	.application = 0x72664f75,
	.format = 1,
};

/* Quota accounting. `charges` has a row for each output that is charged to a user,
 * oldest first, and `payers` has each user's total. Release 1.1.0 ignores these
 * tables, so a charge can outlive its output. Evicting that output again removes the
 * charge. */
static const char payers_schema[] =
	"CREATE TABLE IF NOT EXISTS charges (id INTEGER, attempt INTEGER,"
	" payer INTEGER, bytes INTEGER, UNIQUE (id, attempt));"
	"CREATE INDEX IF NOT EXISTS by_payer ON charges (payer);"
	"CREATE TABLE IF NOT EXISTS payers (payer INTEGER PRIMARY KEY,"
	" bytes INTEGER);"
	"CREATE TRIGGER IF NOT EXISTS charge AFTER INSERT ON charges BEGIN"
	" INSERT OR IGNORE INTO payers VALUES (new.payer, 0);"
	" UPDATE payers SET bytes = bytes + new.bytes WHERE payer = new.payer;"
	" END;"
	"CREATE TRIGGER IF NOT EXISTS refund AFTER DELETE ON charges BEGIN"
	" UPDATE payers SET bytes = bytes - old.bytes WHERE payer = old.payer;"
	" DELETE FROM payers WHERE payer = old.payer AND bytes = 0;"
	" END;";

/* A row in the table `files` says that `len` bytes of stdout, from position `at`,
 * are in a plain file instead of the table `pieces`. */
static const char batches_schema[] =
	"CREATE TABLE IF NOT EXISTS pins (id INTEGER PRIMARY KEY,"
	" attempt INTEGER);"
	"CREATE TABLE IF NOT EXISTS files (id INTEGER, attempt INTEGER,"
	" at INTEGER, len INTEGER, PRIMARY KEY (id, attempt)) WITHOUT ROWID;";

enum statement {
	PUT_PIN,
	GET_PIN,
	DROP_PINS,
	LIST_PINS,
	PUT_FILE,
	GET_FILE,
	DROP_FILE,
	RENAME_FILE,
	SUM_FILES,
	GET_ROWID,
	PUT_CHARGE,
	DROP_CHARGES,
	GET_EXCESS,
	PUT_OUTPUT,
	PUT_PIECE,
	GET_OUTPUT,
	GET_PIECES,
	DROP_OUTPUTS,
	DROP_PIECES,
	DROP_MIDDLE,
	RENAME_OUTPUT,
	RENAME_PIECES,
	GET_OLDEST,
	GET_SIZES,
	LIST_IDS,
	N_STATEMENTS
};

#define OF_ATTEMPT  " WHERE id = ?1 AND attempt = ?2"
#define OF_ATTEMPTS " WHERE id = ?1 AND attempt BETWEEN ?2 AND ?3"
#define OF_STREAM   OF_ATTEMPT " AND stream = ?3"
#define NOT_PINNED                                                             \
	" NOT EXISTS (SELECT 1 FROM pins"                                      \
	" WHERE id = o.id AND attempt = o.attempt)"

static const char *const sql[N_STATEMENTS] = {
	[PUT_PIN] = "REPLACE INTO pins VALUES (?, ?)",
	[GET_PIN] = "SELECT 1 FROM pins" OF_ATTEMPT,
	[DROP_PINS] = "DELETE FROM pins" OF_ATTEMPTS,
	[LIST_PINS] = "SELECT id, attempt, stdout_size, stderr_size"
		      " FROM pins JOIN outputs USING (id, attempt)",
	[PUT_FILE] = "REPLACE INTO files VALUES (?, ?, ?, ?)",
	[GET_FILE] = "SELECT at, len, attempt FROM files" OF_ATTEMPTS,
	[DROP_FILE] = "DELETE FROM files" OF_ATTEMPT,
	[RENAME_FILE] = "UPDATE OR REPLACE files SET attempt = ?3" OF_ATTEMPT,
	[SUM_FILES] = "SELECT sum(len) FROM files",
	[GET_ROWID] = "SELECT rowid FROM outputs" OF_ATTEMPT,
	[PUT_CHARGE] = "INSERT INTO charges VALUES (?, ?, ?, ?)",
	[DROP_CHARGES] = "DELETE FROM charges" OF_ATTEMPTS,
	[GET_EXCESS] = "SELECT id, attempt FROM charges o WHERE payer ="
		       " (SELECT payer FROM payers WHERE bytes > ?"
		       " ORDER BY bytes DESC LIMIT 1) AND" NOT_PINNED
		       " ORDER BY rowid LIMIT 1",
	[PUT_OUTPUT] = "REPLACE INTO outputs VALUES (?, ?, ?, ?, ?, ?)",
	[PUT_PIECE] = "REPLACE INTO pieces VALUES (?, ?, ?, ?, ?)",
	[GET_OUTPUT] = "SELECT stdout_size, stderr_size, has_ended"
		       " FROM outputs" OF_ATTEMPT " AND claimed_us = ?3",
	[GET_PIECES] = "SELECT at, bytes FROM pieces" OF_STREAM " AND at >="
		       " (SELECT ifnull(max(at), 0) FROM pieces" OF_STREAM
		       " AND at <= ?4) ORDER BY at",
	[DROP_OUTPUTS] = "DELETE FROM outputs" OF_ATTEMPTS,
	[DROP_PIECES] = "DELETE FROM pieces" OF_ATTEMPTS,
	[DROP_MIDDLE] = "DELETE FROM pieces" OF_STREAM " AND at >= ?4"
			" AND at < ?5 AND at + length(bytes) <= ?5",
	[RENAME_OUTPUT] =
		"UPDATE OR REPLACE outputs SET attempt = ?3" OF_ATTEMPT,
	[RENAME_PIECES] =
		"UPDATE OR REPLACE pieces SET attempt = ?3" OF_ATTEMPT,
	[GET_OLDEST] =
		"SELECT id, attempt, rowid FROM outputs o"
		" WHERE rowid >= ? AND" NOT_PINNED " ORDER BY rowid LIMIT 1",
	[GET_SIZES] = "SELECT page_count * page_size,"
		      " (page_count - freelist_count) * page_size FROM"
		      " pragma_page_count, pragma_freelist_count,"
		      " pragma_page_size",
	[LIST_IDS] = "SELECT DISTINCT id FROM outputs WHERE id > ? ORDER BY id",
};

struct output_store {
	char *dir, *path, *bulk_dir;
	uint64_t limit_bytes, head_bytes;
	uint64_t db_bytes, bulk_bytes; /* disk usage: database, plain files */
	uint64_t evict_from; /* all outputs with a lower rowid are pinned */
	bool is_counted;     /* the three members above are valid */
	sqlite3 *db;	     /* NULL: not open */
	sqlite3_stmt *statements[N_STATEMENTS];
	/* The first error of the current call. No statement runs after it. */
	int rc;
};

/* ---- Statements ---- */

/* The parameters of a statement. */
#define WITH(...) ((const uint64_t[6]){__VA_ARGS__})

static bool next_row(struct output_store *s, sqlite3_stmt *st)
{
	int rc = s->rc == 0 ? sqlite3_step(st) : SQLITE_DONE;

	if (rc != SQLITE_ROW && rc != SQLITE_DONE)
		s->rc = db_err(s->db, rc);
	return rc == SQLITE_ROW;
}

/* Return the statement `which` with values bound to it. The caller must reset
 * it. */
static sqlite3_stmt *bind_statement(const struct output_store *s,
				    enum statement which,
				    const uint64_t values[6])
{
	sqlite3_stmt *st = s->statements[which];

	for (int i = 0; i < sqlite3_bind_parameter_count(st); i++)
		sqlite3_bind_int64(st, i + 1, (int64_t)values[i]);
	return st;
}

/* Run a statement, and copy its first result row to row. Returns false if it has
 * none. */
static bool query_row(struct output_store *s, enum statement which,
		      const uint64_t values[6], uint64_t row[3])
{
	sqlite3_stmt *st = bind_statement(s, which, values);
	bool has_row = next_row(s, st);

	for (int i = 0; has_row && i < sqlite3_column_count(st); i++)
		row[i] = (uint64_t)sqlite3_column_int64(st, i);
	sqlite3_reset(st);
	return has_row;
}

static void execute(struct output_store *s, enum statement which,
		    const uint64_t values[6])
{
	uint64_t none[3];

	query_row(s, which, values, none);
}

/* ---- The database ---- */

static void close_database(struct output_store *s)
{
	for (int i = 0; i < N_STATEMENTS; i++) {
		sqlite3_finalize(s->statements[i]);
		s->statements[i] = NULL;
	}
	sqlite3_close(s->db);
	s->db = NULL;
}

static int open_database(struct output_store *s)
{
	int rc = db_open(s->path, &s->db);

	if (rc == 0)
		rc = db_run(s->db, "PRAGMA synchronous = NORMAL;"
				   "PRAGMA temp_store = MEMORY");
	if (rc == 0)
		rc = db_make_tables(s->db, &tables);
	if (rc == 0)
		rc = db_run(s->db, payers_schema);
	if (rc == 0)
		rc = db_run(s->db, batches_schema);
	for (int i = 0; rc == 0 && i < N_STATEMENTS; i++)
		rc = db_err(s->db, sqlite3_prepare_v2(s->db, sql[i], -1,
						      &s->statements[i], NULL));
	if (rc != 0)
		close_database(s);
	else /* a daemon that stops need not wait for a flush */
		sqlite3_db_config(s->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1,
				  NULL);
	return rc;
}

static void remove_database(struct output_store *s)
{
	char *log = xasprintf("%s-wal", s->path);

	close_database(s);
	unlink(log);
	unlink(s->path);
	free(log);
}

/* The part of a standard output that is in a plain file. */
struct range {
	uint64_t at, len;
};

static bool is_within(uint64_t at, struct range r)
{
	return at >= r.at && at < r.at + r.len;
}

static struct range bulk_range(struct output_store *s, struct output_name name)
{
	uint64_t row[3] = {0};

	if (s->bulk_bytes > 0)
		query_row(s, GET_FILE,
			  WITH(name.id, name.attempt, name.attempt), row);
	return (struct range){row[0], row[1]};
}

/* Tell bulk_prune() whether to keep a file. After a database error, all files are
 * kept. */
static bool has_file_row(void *data, struct output_name name)
{
	struct output_store *s = data;

	return bulk_range(s, name).len > 0 || s->rc != 0;
}

/* Return the size of all stored output, and update s->db_bytes. */
static uint64_t used_bytes(struct output_store *s)
{
	uint64_t sizes[3] = {0}; /* file size, bytes in used pages */

	query_row(s, GET_SIZES, WITH(0), sizes);
	s->db_bytes = sizes[0];
	return sizes[1] + s->bulk_bytes;
}

/* Recompute the disk usage, and remove the plain files that have no row. A crash
 * or a rollback can leave such files. */
static void recount_and_prune(struct output_store *s)
{
	uint64_t sum[3] = {0};

	s->db_bytes = s->evict_from = 0;
	if (s->db != NULL) {
		query_row(s, SUM_FILES, WITH(0), sum);
		used_bytes(s);
	}
	s->bulk_bytes = sum[0];
	bulk_prune(s->bulk_dir, has_file_row, s);
	s->is_counted = true;
}

/* Open the database if necessary, and begin a transaction. Returns false if there is
 * no database, or after an error, which is in s->rc. Always call end_transaction() afterwards. */
static bool begin_transaction(struct output_store *s, bool makes_file)
{
	s->rc = 0;
	if (s->db == NULL && (makes_file || access(s->path, F_OK) == 0))
		s->rc = open_database(s);
	if (s->db != NULL)
		s->rc = db_run(s->db, "BEGIN");
	if (s->rc == 0 && !s->is_counted)
		recount_and_prune(s);
	return s->db != NULL && s->rc == 0;
}

static int end_transaction(struct output_store *s)
{
	if (s->db != NULL && s->rc == 0)
		s->rc = db_run(s->db, "COMMIT");
	if (s->db != NULL && s->rc != 0)
		db_run(s->db, "ROLLBACK");
	if (s->rc == -EUCLEAN)
		remove_database(s);
	s->is_counted &= s->rc == 0;
	return s->rc;
}

struct output_store *output_store_create(const char *dir, uint64_t limit_bytes)
{
	struct output_store *s = xcalloc(1, sizeof(*s));

	s->dir = xstrdup(dir);
	s->path = xasprintf("%s/" OUTPUT_STORE_FILE, dir);
	s->bulk_dir = xasprintf("%s/" OUTPUT_BULK_DIR, dir);
	s->limit_bytes = limit_bytes;
	s->head_bytes = limit_bytes / OUTPUT_HEAD_SHARE;
	return s;
}

void output_store_destroy(struct output_store *s)
{
	if (s == NULL)
		return;
	close_database(s);
	free(s->bulk_dir);
	free(s->path);
	free(s->dir);
	free(s);
}

/* ---- Space ---- */

/* Return how much the store can hold while `reserve` bytes stay free. */
static uint64_t capacity_with_reserve(const struct output_store *s,
				      uint64_t free_bytes, uint64_t reserve)
{
	uint64_t total = s->db_bytes + s->bulk_bytes + free_bytes;

	return least(s->limit_bytes, total - least(total, reserve));
}

struct output_space output_store_space(const struct output_store *s)
{
	struct statvfs disk;
	uint64_t free_bytes = statvfs(s->dir, &disk) == 0
				      ? (uint64_t)disk.f_bavail * disk.f_frsize
				      : 0;

	return (struct output_space){
		capacity_with_reserve(s, free_bytes, PIN_RESERVE_BYTES),
		free_bytes};
}

/* Return the total size above which output is evicted. Even on a small disk, unpinned
 * output gets a quarter of the capacity that the pins leave. */
static uint64_t eviction_threshold(const struct output_store *s,
				   uint64_t pinned_bytes,
				   struct output_space space)
{
	uint64_t room =
		capacity_with_reserve(s, space.free_bytes, 2 * RESERVE_BYTES);
	uint64_t spare = space.capacity_bytes -
			 least(space.capacity_bytes, pinned_bytes);
	uint64_t minimum = pinned_bytes > 0
				   ? pinned_bytes + spare / 4
				   : least(s->db_bytes, s->limit_bytes);

	return room > minimum ? room : minimum;
}

/* ---- Writing ---- */

static void drop_files(struct output_store *s, uint64_t id,
		       uint64_t first_attempt, uint64_t last_attempt)
{
	uint64_t file[3] = {0}; /* at, len, attempt */

	while (s->bulk_bytes > 0 &&
	       query_row(s, GET_FILE, WITH(id, first_attempt, last_attempt),
			 file)) {
		bulk_remove(s->bulk_dir,
			    (struct output_name){id, 0, (uint32_t)file[2]});
		execute(s, DROP_FILE, WITH(id, file[2]));
		s->bulk_bytes -= file[1];
	}
}

static void drop_attempts(struct output_store *s, uint64_t id,
			  uint64_t first_attempt, uint64_t last_attempt)
{
	execute(s, DROP_OUTPUTS, WITH(id, first_attempt, last_attempt));
	execute(s, DROP_PIECES, WITH(id, first_attempt, last_attempt));
	drop_files(s, id, first_attempt, last_attempt);
	execute(s, DROP_PINS, WITH(id, first_attempt, last_attempt));
	execute(s, DROP_CHARGES, WITH(id, first_attempt, last_attempt));
}

/* Evict the oldest unpinned output, preferably of the user who is furthest over
 * quota. room is the eviction threshold. Returns false if all remaining output is
 * pinned. */
static bool evict_one(struct output_store *s, uint64_t room)
{
	uint64_t row[3] = {0}; /* id, attempt, rowid */

	if (!query_row(s, GET_EXCESS, WITH(share_max(room)), row)) {
		bool is_found =
			query_row(s, GET_OLDEST, WITH(s->evict_from), row);

		s->evict_from = is_found ? row[2] : INT64_MAX;
		if (!is_found)
			return false;
	}
	drop_attempts(s, row[0], row[1], row[1]);
	return true;
}

static void unpin(struct output_store *s, struct output_name name)
{
	uint64_t row[3] = {0};

	execute(s, DROP_PINS, WITH(name.id, name.attempt, name.attempt));
	if (query_row(s, GET_ROWID, WITH(name.id, name.attempt), row))
		s->evict_from = least(s->evict_from, row[0]);
}

/* Append the bytes of a to a plain file, if they are part of a large pinned
 * stdout and leave no gap in the file. Returns false if they belong in the
 * database. */
static bool put_bulk(struct output_store *s, const struct output_append *a)
{
	uint64_t size = a->sizes[a->stream], at = size - a->len;

	if (!(a->flags & OUTPUT_PIN) || a->stream != OUTPUT_STDOUT ||
	    size < OUTPUT_PIECE_BYTES)
		return false;
	struct range file = bulk_range(s, a->name);

	if (s->rc != 0 || (file.len > 0 && file.at + file.len != at))
		return false;
	s->rc = bulk_write(s->bulk_dir, a, file.len);
	s->bulk_bytes += a->len;
	execute(s, PUT_FILE,
		WITH(a->name.id, a->name.attempt, at - file.len,
		     file.len + a->len));
	return true;
}

static void put_piece(struct output_store *s, const struct output_append *a)
{
	uint64_t id = a->name.id, attempt = a->name.attempt;
	uint64_t size = a->sizes[a->stream];
	sqlite3_stmt *st = bind_statement(
		s, PUT_PIECE, WITH(id, attempt, a->stream, size - a->len));

	sqlite3_bind_blob(st, 5, a->bytes, (int)a->len, SQLITE_STATIC);
	next_row(s, st);
	sqlite3_reset(st);
	if (size > s->head_bytes + OUTPUT_TAIL_BYTES)
		execute(s, DROP_MIDDLE,
			WITH(id, attempt, a->stream, s->head_bytes,
			     size - OUTPUT_TAIL_BYTES));
}

static void charge_payer(struct output_store *s, const struct output_append *a)
{
	uint64_t id = a->name.id, attempt = a->name.attempt;
	struct range file = bulk_range(s, a->name);
	uint64_t bytes = ROW_BYTES + file.len;

	for (int i = 0; i < OUTPUT_N_STREAMS; i++)
		bytes += least(i == OUTPUT_STDOUT && file.len > 0 ? file.at
								  : a->sizes[i],
			       s->head_bytes + OUTPUT_TAIL_BYTES);
	if (a->former != 0)
		execute(s, DROP_CHARGES, WITH(id, a->former, a->former));
	execute(s, DROP_CHARGES, WITH(id, attempt, attempt));
	execute(s, PUT_CHARGE, WITH(id, attempt, a->payer, bytes));
}

static void store_append(struct output_store *s, const struct output_append *a)
{
	uint64_t id = a->name.id, attempt = a->name.attempt;
	uint64_t ended = a->flags & OUTPUT_TOO_LARGE ? ENDED_TOO_LARGE : 1;

	if (a->flags & OUTPUT_FIRST)
		execute(s, DROP_PIECES, WITH(id, attempt, attempt));
	/* A result that was too large is unusable, so its file must not keep the disk
	 * full. */
	if (a->flags & (OUTPUT_FIRST | OUTPUT_TOO_LARGE))
		drop_files(s, id, attempt, attempt);
	if (a->flags & OUTPUT_FIRST && attempt > N_ATTEMPTS)
		drop_attempts(s, id, 2, attempt - N_ATTEMPTS);
	if (a->former != 0) {
		execute(s, RENAME_OUTPUT, WITH(id, a->former, attempt));
		execute(s, RENAME_PIECES, WITH(id, a->former, attempt));
		execute(s, RENAME_FILE, WITH(id, a->former, attempt));
		bulk_rename(s->bulk_dir, a->name, a->former);
	}
	if (a->flags & OUTPUT_PIN)
		execute(s, PUT_PIN, WITH(id, attempt));
	if (a->len > 0 && !put_bulk(s, a))
		put_piece(s, a);
	if (a->payer != SHARE_NO_PAYER)
		charge_payer(s, a);
	execute(s, PUT_OUTPUT,
		WITH(id, attempt, a->name.claimed_us, a->sizes[OUTPUT_STDOUT],
		     a->sizes[OUTPUT_STDERR],
		     a->flags & OUTPUT_LAST ? ended : 0));
	s->evict_from = least(s->evict_from,
			      (uint64_t)sqlite3_last_insert_rowid(s->db));
}

static bool changes_pins(struct bytes_in appends)
{
	struct output_append a;

	while (output_get_append(&appends, &a))
		if (a.flags & (OUTPUT_PIN | OUTPUT_UNPIN))
			return true;
	return false;
}

/* Store the appends, or only the pinned ones unless has_room is set. Returns
 * false if an append was left out. */
static bool append_all(struct output_store *s, struct bytes_in appends,
		       bool has_room)
{
	struct output_append a;
	bool is_complete = true;

	while (s->rc == 0 && output_get_append(&appends, &a))
		if (a.flags & OUTPUT_UNPIN)
			unpin(s, a.name);
		else if (a.flags & OUTPUT_PIN || has_room)
			store_append(s, &a);
		else
			is_complete = false;
	return is_complete;
}

int output_store_write(struct output_store *s, struct bytes_in appends,
		       uint64_t pinned_bytes, uint64_t *n_dropped)
{
	if (s->db == NULL && !changes_pins(appends) &&
	    output_store_space(s).free_bytes < RESERVE_BYTES)
		return -ENOSPC;
	if (!begin_transaction(s, true))
		return end_transaction(s);
	uint64_t used = used_bytes(s), n = bytes_left(&appends);
	struct output_space space = output_store_space(s);
	uint64_t room = eviction_threshold(s, pinned_bytes, space);
	bool has_room = space.free_bytes >= RESERVE_BYTES && n <= room;
	/* Evicting from the database alone would not help a full disk. */
	bool evicts = has_room || s->bulk_bytes > 0 ||
		      (space.free_bytes >= RESERVE_BYTES && pinned_bytes > 0);

	while (used + n > room && evicts && evict_one(s, room)) {
		used = used_bytes(s);
		++*n_dropped;
	}
	/* Plain files cannot use the database's free pages. */
	uint64_t on_disk = s->db_bytes + s->bulk_bytes;
	bool shrinks = s->bulk_bytes > 0 && on_disk > room &&
		       on_disk > used + n + SHRINK_BYTES;
	bool is_complete = append_all(s, appends, has_room);

	if (end_transaction(s) == 0 && shrinks) {
		db_shrink(s->db);
		used_bytes(s);
	}
	return s->rc == 0 && !is_complete ? -ENOSPC : s->rc;
}

/* ---- Reading ---- */

/* Append the first contiguous stored bytes at or after q->at, up to q->max_len.
 * Returns their position in the stream. */
static uint64_t get_pieces(struct output_store *s, const struct output_query *q,
			   struct buf *bytes)
{
	sqlite3_stmt *st = bind_statement(
		s, GET_PIECES,
		WITH(q->name.id, q->name.attempt, q->stream, q->at));
	uint64_t next = q->at;
	size_t len = 0;

	while (len < q->max_len && next_row(s, st)) {
		uint64_t at = (uint64_t)sqlite3_column_int64(st, 0);
		const char *piece = sqlite3_column_blob(st, 1);
		uint64_t piece_end = at + (uint64_t)sqlite3_column_bytes(st, 1);

		if (at > next && len > 0)
			break;
		if (at > next)
			next = at;
		if (piece_end <= next)
			continue;
		size_t n = least(piece_end - next, q->max_len - len);

		buf_put(bytes, piece + (next - at), n);
		next += n;
		len += n;
	}
	sqlite3_reset(st);
	return next - len;
}

/* Like get_pieces(), but read from the plain file if it covers q->at. */
static uint64_t get_bytes(struct output_store *s, const struct output_query *q,
			  struct range file, struct buf *bytes)
{
	if (s->rc != 0 || !is_within(q->at, file))
		return get_pieces(s, q, bytes);
	uint64_t offset = q->at - file.at;

	s->rc = bulk_read(s->bulk_dir, q->name, offset,
			  least(file.len - offset, q->max_len), bytes);
	return q->at;
}

static void answer_query(struct output_store *s, const struct output_query *q,
			 struct buf *out)
{
	struct output_answer a = {.state = OUTPUT_NOT_STORED, .name = q->name};
	struct range file = {0};
	uint64_t row[3] = {0}; /* the sizes of the streams; has_ended */

	if (s->db != NULL &&
	    query_row(s, GET_OUTPUT,
		      WITH(q->name.id, q->name.attempt, q->name.claimed_us),
		      row)) {
		a.state = row[2] != 0 ? OUTPUT_WHOLE : OUTPUT_RUNNING;
		a.size = row[q->stream];
		if (q->stream == OUTPUT_STDOUT) {
			file = bulk_range(s, q->name);
			a.is_too_large = row[2] == ENDED_TOO_LARGE;
		}
		a.is_over_limit = a.is_too_large ||
				  (file.len == 0 &&
				   a.size > s->head_bytes + OUTPUT_TAIL_BYTES);
		a.is_pinned = query_row(s, GET_PIN,
					WITH(q->name.id, q->name.attempt), row);
	}
	/* Write a provisional header, read the bytes directly after it, and then
	 * rewrite the header. */
	size_t head_at = out->len;

	if (head_at == 0 && q->at + OUTPUT_PIECE_BYTES < a.size)
		buf_grow(out, OUTPUT_READ_BYTES); /* more will follow */
	memcpy(a.node, q->node, sizeof(a.node));
	output_put_answer_head(out, &a);
	size_t bytes_at = out->len;

	a.at = q->at;
	a.is_location = q->wants_location && a.state == OUTPUT_WHOLE &&
			is_within(q->at, file) &&
			q->max_len >= BULK_LOCATION_BYTES &&
			bulk_locate(s->bulk_dir, q->name, q->at - file.at,
				    file.len, out);
	if (q->at < a.size && !a.is_location)
		a.at = get_bytes(s, q, file, out);
	a.len = (uint32_t)(out->len - bytes_at);
	if (a.len == 0)
		a.at = a.size;
	if (s->rc != 0)
		a = (struct output_answer){.state = OUTPUT_UNREADABLE,
					   .has_read_error = true,
					   .name = q->name};
	a.pressure = q->pressure;
	if (a.is_too_large && q->is_crowded && a.size <= s->limit_bytes)
		a.pressure = OUTPUT_CROWDED;
	a.lacks_room = a.state != OUTPUT_WHOLE &&
		       output_store_space(s).free_bytes < RESERVE_BYTES;
	out->len = head_at;
	output_put_answer_head(out, &a);
	out->len += a.len;
}

int output_store_read(struct output_store *s, struct bytes_in queries,
		      struct buf *out)
{
	struct output_query q;

	begin_transaction(s, false);
	while (output_get_query(&queries, &q))
		answer_query(s, &q, out);
	return end_transaction(s);
}

int output_store_list_pins(struct output_store *s, struct buf *out)
{
	if (!begin_transaction(s, false))
		return end_transaction(s);
	sqlite3_stmt *st = s->statements[LIST_PINS];

	while (next_row(s, st)) {
		struct output_append a = {
			.name.id = (uint64_t)sqlite3_column_int64(st, 0),
			.name.attempt = (uint32_t)sqlite3_column_int64(st, 1),
			.sizes = {(uint64_t)sqlite3_column_int64(st, 2),
				  (uint64_t)sqlite3_column_int64(st, 3)}};

		output_put_append(out, &a);
	}
	sqlite3_reset(st);
	return end_transaction(s);
}

/* ---- Cleaning up ---- */

int output_store_list(struct output_store *s, uint64_t after,
		      uint64_t ids[OUTPUT_LIST_MAX], size_t *n)
{
	*n = 0;
	if (begin_transaction(s, false)) {
		sqlite3_stmt *st = bind_statement(s, LIST_IDS, WITH(after));

		while (*n < OUTPUT_LIST_MAX && next_row(s, st))
			ids[(*n)++] = (uint64_t)sqlite3_column_int64(st, 0);
		sqlite3_reset(st);
	}
	return end_transaction(s);
}

int output_store_remove(struct output_store *s, const uint64_t *ids, size_t n)
{
	bool is_open = begin_transaction(s, false);

	for (size_t i = 0; is_open && i < n; i++)
		drop_attempts(s, ids[i], 0, UINT32_MAX);
	if (end_transaction(s) == 0 && is_open) {
		db_shrink(s->db);
		used_bytes(s);
	}
	return s->rc;
}
