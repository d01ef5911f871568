/* SPDX-License-Identifier: MIT */
/* Sending a store to another node, and receiving one.
 *
 * The sender reads in one transaction. So it sends the store as of one index,
 * however long that takes, and writes can go on meanwhile. The receiver writes
 * into a folder of its own, without a journal. The copy counts when its census
 * equals the sender's: the number of all records, and the sum of their
 * checksums, each over life and record. */
#include "ring/disk/store_impl.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "gossip/base/mem.h"

/* Open a separate connection, so that all reads belong to one transaction. The
 * transaction begins with the first SELECT. */
static int begin(struct store *s, struct store_reader *r)
{
	char file[STORE_PATH_SIZE];

	int rc = s->db == NULL ? store_open_db(s) : 0;
	if (rc != 0)
		return rc;
	snprintf(file, sizeof(file), "%s/" STORE_FILE, s->path);
	rc = db_open_reader(file, &r->db);
	if (rc == 0)
		rc = db_run(r->db, "BEGIN; SELECT count(*) FROM states");
	if (rc != 0)
		return rc;
	return db_err(
		r->db,
		sqlite3_prepare_v2(
			r->db,
			"SELECT life, record, sum FROM keys ORDER BY life", -1,
			&r->records, NULL));
}

int store_reader_open(struct store *s, struct store_reader **out)
{
	struct store_reader *r = xcalloc(1, sizeof(*r));
	int rc = begin(s, r);

	if (rc != 0) {
		sqlite3_close(r->db);
		free(r);
		return rc;
	}
	r->at = &s->readers;
	r->next = s->readers;
	if (r->next != NULL)
		r->next->at = &r->next;
	s->readers = r;
	*out = r;
	return 0;
}

int store_reader_metas(struct store_reader *r, struct store_batch *out,
		       struct store_census *census)
{
	if (r->db == NULL)
		return -ESTALE;
	int rc = store_get_census(r->db, census);

	if (rc == 0)
		rc = store_get_state(r->db, STORE_MACHINE, &out->meta);
	return rc == 0 ? store_get_state(r->db, STORE_SNAPSHOT, &out->snapshot)
		       : rc;
}

static int read_record(struct store_reader *r, struct store_batch *out)
{
	uint64_t life = (uint64_t)sqlite3_column_int64(r->records, 0);
	const void *bytes = sqlite3_column_blob(r->records, 1);
	size_t n = (size_t)sqlite3_column_bytes(r->records, 1);

	if (store_sum(life, bytes, n) != sqlite3_column_int64(r->records, 2))
		return -EUCLEAN;
	buf_u64(&out->records, life);
	buf_u32(&out->records, (uint32_t)n);
	buf_put(&out->records, bytes, n);
	out->n_records++;
	return 0;
}

int store_reader_next(struct store_reader *r, size_t bytes,
		      struct store_batch *out)
{
	int rc = 0;

	if (r->db == NULL)
		return -ESTALE;
	while (rc == 0 && r->records != NULL && out->records.len < bytes) {
		int step = sqlite3_step(r->records);

		if (step == SQLITE_ROW) {
			rc = read_record(r, out);
			continue;
		}
		rc = db_err(r->db, step);
		/* Without this, the next call would begin again. */
		sqlite3_finalize(r->records);
		r->records = NULL;
	}
	return rc;
}

void store_reader_close(struct store_reader *r)
{
	if (r == NULL)
		return;
	store_lose_reader(r);
	free(r);
}

/* A crash while the copy is filled loses nothing: the next start removes it. So
 * it needs neither a journal nor a flush before it is complete. */
int store_copy_open(const char *dir, struct store **out)
{
	struct store *s = xcalloc(1, sizeof(*s));
	size_t size = strlen(dir) + sizeof("/store.copy");

	s->path = xmalloc(size);
	snprintf(s->path, size, "%s/store.copy", dir);
	store_dir_remove(s->path);
	int rc = store_fill(s->path);

	if (rc == 0)
		rc = store_open_db(s);
	if (rc == 0)
		rc = db_run(s->db, "PRAGMA journal_mode = OFF;"
				   "PRAGMA synchronous = OFF");
	if (rc != 0) {
		store_close(s);
		return rc;
	}
	*out = s;
	return 0;
}

static int flush(sqlite3 *db)
{
	sqlite3_file *file = NULL;
	int rc = sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER,
				      &file);

	if (rc == SQLITE_OK)
		rc = file->pMethods->xSync(file, SQLITE_SYNC_NORMAL);
	return db_err(db, rc);
}

int store_copy_seal(struct store *s, const struct store_census *want)
{
	struct store_census have;
	int rc = s->db == NULL ? -EIO : store_get_census(s->db, &have);

	if (rc != 0)
		return rc;
	if (have.n != want->n || have.sum != want->sum)
		return -EBADMSG;
	return flush(s->db);
}

void store_copy_discard(struct store *s)
{
	store_close_db(s);
	store_dir_remove(s->path);
	store_close(s);
}

int store_swap(struct store *s, const char *dir, struct store *copy)
{
	store_close(copy);
	store_close_db(s);
	return store_dir_swap(dir, &s->swap_step);
}
