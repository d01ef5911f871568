/* SPDX-License-Identifier: MIT */
#include "gossip/base/db.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdalign.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define BUSY_MS	     1000 /* an administrator's sqlite3 may be open */
#define SHRINK_STEPS 16
#define READ_TRIES   2
#define STEP_BYTES   (4 << 20) /* of a checkpoint, or a step of shrinking */
#define PAGE_BYTES   4096      /* by default */

int db_err(sqlite3 *db, int rc)
{
	int err = db != NULL ? sqlite3_system_errno(db) : 0;

	switch (rc & 0xff) {
	case SQLITE_OK:
	case SQLITE_DONE:
		return 0;
	case SQLITE_FULL:
		return -ENOSPC;
	case SQLITE_NOMEM:
		return -ENOMEM;
	case SQLITE_ERROR: /* our statements fit the file as we made it */
	case SQLITE_CORRUPT:
	case SQLITE_NOTADB:
		return -EUCLEAN;
	case SQLITE_BUSY:
	case SQLITE_LOCKED:
		return -EAGAIN;
	case SQLITE_READONLY:
		/* db_open() has opened the file for writing, so without a more
		 * exact cause it is the header that forbids it. */
		return db != NULL && sqlite3_extended_errcode(db) ==
					       SQLITE_READONLY
			       ? -EUCLEAN
			       : -EROFS;
	case SQLITE_IOERR:
	case SQLITE_CANTOPEN:
		return err == EDQUOT ? -ENOSPC : err > 0 ? -err : -EIO;
	default:
		return -EIO;
	}
}

int db_run(sqlite3 *db, const char *sql)
{
	errno = 0;
	int rc = sqlite3_exec(db, sql, NULL, NULL, NULL);

	/* SQLite does not record the errno of a failed commit. */
	if ((rc & 0xff) == SQLITE_IOERR && (errno == ENOSPC || errno == EDQUOT))
		return -ENOSPC;
	return db_err(db, rc);
}

/* ---- Failures that say nothing about the file ----
 *
 * SQLite's check reports any page that it cannot get as damaged, whatever the cause. So
 * the cause is recorded where it occurs. */

static _Thread_local int system_error;
static sqlite3_mem_methods default_memory;

static void *check_allocation(void *p)
{
	if (p == NULL)
		system_error = -ENOMEM;
	return p;
}

static void *checked_malloc(int size)
{
	return check_allocation(default_memory.xMalloc(size));
}

static void *checked_realloc(void *p, int size)
{
	return check_allocation(default_memory.xRealloc(p, size));
}

static void watch_allocations(void)
{
	sqlite3_config(SQLITE_CONFIG_GETMALLOC, &default_memory);
	sqlite3_mem_methods checked = default_memory;

	checked.xMalloc = checked_malloc;
	checked.xRealloc = checked_realloc;
	sqlite3_config(SQLITE_CONFIG_MALLOC, &checked);
}

/* Return whether a disk or a file system uses this errno for data that is lost. */
static bool is_bad_sector(int error)
{
	return error == EIO || error == EBADMSG || error == EUCLEAN ||
	       error == ENODATA || error == EILSEQ;
}

/* ---- SQLite's own file system, with a flush after each FLUSH_BYTES ---- */

static sqlite3_vfs *unix_vfs, paced_vfs;

/* It stands behind the file of unix_vfs. */
struct pacing {
	sqlite3_io_methods methods;
	const sqlite3_io_methods *unix_methods;
	size_t n_unflushed;
};

static struct pacing *pacing_of(sqlite3_file *file)
{
	return (struct pacing *)file->pMethods;
}

static int paced_sync(sqlite3_file *file, int flags)
{
	pacing_of(file)->n_unflushed = 0;
	return pacing_of(file)->unix_methods->xSync(file, flags);
}

static int paced_write(sqlite3_file *file, const void *bytes, int n,
		       sqlite3_int64 at)
{
	struct pacing *p = pacing_of(file);
	int rc = p->n_unflushed >= FLUSH_BYTES
			 ? paced_sync(file, SQLITE_SYNC_NORMAL)
			 : SQLITE_OK;

	p->n_unflushed += (size_t)n;
	return rc == SQLITE_OK ? p->unix_methods->xWrite(file, bytes, n, at)
			       : rc;
}

/* Repeat a read that fails, because the file would otherwise count as damaged. */
static int read_with_retry(sqlite3_file *file, void *bytes, int n,
			   sqlite3_int64 at)
{
	const sqlite3_io_methods *methods = pacing_of(file)->unix_methods;
	int error = 0;

	for (int i = 1;; i++) {
		int rc = methods->xRead(file, bytes, n, at);

		if (rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ)
			return rc;
		if (i < READ_TRIES)
			continue;
		methods->xFileControl(file, SQLITE_FCNTL_LAST_ERRNO, &error);
		if (error == 0 || is_bad_sector(error))
			return rc;
		system_error = -error;
		errno = error; /* for sqlite3_system_errno() */
		return SQLITE_IOERR_READ;
	}
}

static int paced_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
		      int flags, int *out_flags)
{
	int rc = unix_vfs->xOpen(unix_vfs, name, file, flags, out_flags);
	struct pacing *p = (struct pacing *)((char *)file + vfs->szOsFile) - 1;

	if (rc != SQLITE_OK)
		return rc;
	*p = (struct pacing){*file->pMethods, file->pMethods, 0};
	p->methods.xRead = read_with_retry;
	p->methods.xWrite = paced_write;
	p->methods.xSync = paced_sync;
	file->pMethods = &p->methods;
	return SQLITE_OK;
}

static void set_up_sqlite(void)
{
	const size_t align = alignof(struct pacing);

	/* Its statistics would take a lock for each allocation. */
	sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
	watch_allocations();
	unix_vfs = mem_check(sqlite3_vfs_find("unix-excl"));
	paced_vfs = *unix_vfs;
	paced_vfs.zName = "paced";
	paced_vfs.szOsFile =
		(int)(((size_t)unix_vfs->szOsFile + align - 1) / align * align +
		      sizeof(struct pacing));
	paced_vfs.xOpen = paced_open;
	sqlite3_vfs_register(&paced_vfs, 0);
}

/* ---- Connections ---- */

static int connect_to(const char *path, int flags, sqlite3 **out)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, set_up_sqlite);
	int rc = sqlite3_open_v2(path, out, flags | SQLITE_OPEN_NOMUTEX,
				 paced_vfs.zName);

	return db_err(*out, rc);
}

static int on_number(void *data, int n, char **columns, char **names)
{
	(void)names;
	*(long *)data =
		n > 0 && columns[0] != NULL ? strtol(columns[0], NULL, 10) : 0;
	return 0;
}

static int read_number(sqlite3 *db, const char *sql, long *out)
{
	*out = 0;
	return db_err(db, sqlite3_exec(db, sql, on_number, out, NULL));
}

static int set_pragma(sqlite3 *db, const char *name, long value)
{
	char sql[64];

	(void)snprintf(sql, sizeof(sql), "PRAGMA %s = %ld", name, value);
	return db_run(db, sql);
}

static int pages_per_step(sqlite3 *db)
{
	long bytes = 0;

	read_number(db, "PRAGMA page_size", &bytes);
	return (int)(STEP_BYTES / (bytes > 0 ? bytes : PAGE_BYTES));
}

/* Make SQLite recover from what is on the disk. A killed process may not have flushed
 * its last commit. And after a failed flush, the kernel caches pages that it will never
 * write: a power failure would then lose all commits behind them. Such pages are
 * dropped here, also if this flush fails. */
static void flush_old_log(const char *path)
{
	char *name = xasprintf("%s-wal", path);
	int fd = open(name, O_RDONLY | O_CLOEXEC);

	free(name);
	if (fd < 0)
		return;
	(void)fdatasync(fd);
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	close(fd);
}

int db_open(const char *path, sqlite3 **out)
{
	return db_open_paged(path, PAGE_BYTES, out);
}

int db_open_paged(const char *path, int page_bytes, sqlite3 **out)
{
	struct stat file;
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	*out = NULL;
	if (fd < 0)
		return -errno;
	close(fd);
	flush_old_log(path);
	int rc = connect_to(path, SQLITE_OPEN_READWRITE, out);
	if (rc != 0)
		return rc;
	sqlite3_busy_timeout(*out, BUSY_MS);
	if (stat(path, &file) == 0 && file.st_size == 0) {
		set_pragma(*out, "page_size", page_bytes);
		/* db_shrink() needs auto_vacuum. An empty file has nothing that a journal
		 * could protect, and the change to WAL below flushes it. */
		db_run(*out, "PRAGMA journal_mode = MEMORY;"
			     "PRAGMA synchronous = OFF;"
			     "PRAGMA auto_vacuum = INCREMENTAL;"
			     "PRAGMA synchronous = FULL");
	}
	rc = db_run(*out, "PRAGMA cell_size_check = ON;"
			  "PRAGMA secure_delete = OFF;"
			  "PRAGMA journal_mode = WAL;"
			  "PRAGMA journal_size_limit = 67108864;"
			  "PRAGMA synchronous = FULL");
	if (rc == 0)
		sqlite3_wal_autocheckpoint(*out, pages_per_step(*out));
	return rc;
}

int db_open_reader(const char *path, sqlite3 **out)
{
	return connect_to(path, SQLITE_OPEN_READONLY, out);
}

int db_make_tables(sqlite3 *db, const struct db_tables *tables)
{
	char pragma[100];
	long id = 0, format = 0, n = 0;
	int rc = read_number(db, "PRAGMA application_id", &id);

	if (rc == 0)
		rc = read_number(db, "PRAGMA user_version", &format);
	if (rc == 0)
		rc = read_number(db, "SELECT count(*) FROM sqlite_master", &n);
	if (rc != 0 || (id == tables->application && format == tables->format))
		return rc;
	if (n > 0 || id != 0 || format != 0)
		return -EPROTONOSUPPORT;
	snprintf(pragma, sizeof(pragma),
		 "PRAGMA application_id = %u; PRAGMA user_version = %u; COMMIT",
		 tables->application, tables->format);
	rc = db_run(db, "BEGIN IMMEDIATE");
	if (rc == 0)
		rc = db_run(db, tables->schema);
	return rc == 0 ? db_run(db, pragma) : rc;
}

void db_shrink(sqlite3 *db)
{
	for (int i = 0; i < SHRINK_STEPS; i++) {
		long n_free = 0, is_busy = 0;

		if (read_number(db, "PRAGMA freelist_count", &n_free) != 0 ||
		    n_free == 0 ||
		    set_pragma(db, "incremental_vacuum", pages_per_step(db)) !=
			    0 ||
		    read_number(db, "PRAGMA wal_checkpoint(TRUNCATE)",
				&is_busy) != 0 ||
		    is_busy)
			return;
	}
}

static int on_check(void *data, int n, char **columns, char **names)
{
	const char *what = n > 0 && columns[0] != NULL ? columns[0] : "ok";
	const char *line =
		strchr(what, '\n'); /* the first line names the database */

	(void)names;
	if (strcmp(what, "ok") != 0)
		snprintf(data, DB_WHAT_SIZE, "%s",
			 line != NULL ? line + 1 : what);
	return 0;
}

struct look {
	const char *schema;
	char *what;
};

/* SQLite stores the text of each statement that created a table, and takes the
 * schema from it. */
static int on_table(void *data, int n, char **columns, char **names)
{
	struct look *look = data;

	(void)names;
	if (n > 0 && columns[0] != NULL &&
	    strstr(look->schema, columns[0]) == NULL)
		snprintf(look->what, DB_WHAT_SIZE, "the schema was changed");
	return 0;
}

int db_blame(sqlite3 *db, int rc)
{
	const int cause = system_error;
	const int error = db_err(db, rc);

	system_error = 0;
	if (cause != 0)
		return cause;
	return error == -ENOMEM || error == -ENOSPC ? error : -EUCLEAN;
}

static int check_result(sqlite3 *db, int rc, char what[DB_WHAT_SIZE])
{
	if (what[0] == '\0')
		return 0;
	rc = db_blame(db, rc);
	if (rc != -EUCLEAN)
		snprintf(what, DB_WHAT_SIZE, "cannot be checked");
	return rc;
}

int db_check_tables(sqlite3 *db, const struct db_tables *tables,
		    char what[DB_WHAT_SIZE])
{
	struct look look = {tables->schema, what};

	what[0] = '\0';
	system_error = 0;
	int rc = sqlite3_exec(db, "SELECT sql FROM sqlite_master", on_table,
			      &look, NULL);
	if (rc != SQLITE_OK)
		snprintf(what, DB_WHAT_SIZE, "%s", sqlite3_errmsg(db));
	else if (sqlite3_db_readonly(db, "main") == 1)
		snprintf(what, DB_WHAT_SIZE, "the header forbids writing");
	return check_result(db, rc, what);
}

int db_check_pages(sqlite3 *db, char what[DB_WHAT_SIZE])
{
	what[0] = '\0';
	system_error = 0;
	int rc =
		sqlite3_exec(db, "PRAGMA quick_check(1)", on_check, what, NULL);

	if (rc != SQLITE_OK)
		snprintf(what, DB_WHAT_SIZE, "%s", sqlite3_errmsg(db));
	return check_result(db, rc, what);
}

int db_check(sqlite3 *db, const struct db_tables *tables,
	     char what[DB_WHAT_SIZE])
{
	int rc = db_check_tables(db, tables, what);

	return rc != 0 ? rc : db_check_pages(db, what);
}
