/* SPDX-License-Identifier: MIT */
/* LMDB maps its file and does not validate it, so a flipped bit or a truncated file can
 * crash the process. A child therefore reads the file, and sends each row through a
 * pipe:
 *
 *   transaction u64 | key_len u64 | value_len u64 | key | value */
#include "fs/migrate/table.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define LIBRARY "liblmdb.so.0"
#define ROW_MAX (1u << 30)

#define FUNCTIONS(F)                                                           \
	F(mdb_env_create)                                                      \
	F(mdb_env_open)                                                        \
	F(mdb_txn_begin)                                                       \
	F(mdb_txn_id)                                                          \
	F(mdb_dbi_open)                                                        \
	F(mdb_cursor_open)                                                     \
	F(mdb_cursor_get)

/* A static build cannot use dlopen(3), and is linked with liblmdb instead. In other
 * builds, these weak symbols are NULL. */
#define WEAK(name) extern typeof(name)(name) __attribute__((weak));
FUNCTIONS(WEAK)

#define MEMBER(name) typeof(name) *(name);
struct lmdb {
	FUNCTIONS(MEMBER)
};

/* ---- The child ---- */

static bool load_symbol(void *library, const char *name, void *function)
{
	void *address = library != NULL ? dlsym(library, name) : NULL;

	memcpy(function, &address, sizeof(address));
	return address != NULL;
}

static bool load_library(struct lmdb *l)
{
#define LINKED(name) name,
	*l = (struct lmdb){FUNCTIONS(LINKED)};
	if (l->mdb_env_open != NULL)
		return true;
	void *library = dlopen(LIBRARY, RTLD_NOW);

#define LOADED(name) load_symbol(library, #name, &l->name) &&
	return FUNCTIONS(LOADED) true;
}

/* Write all rows of the file at path to out. Returns 0 or an LMDB error code. Nothing
 * is freed, because the process exits next. */
static int send_rows(const struct lmdb *l, const char *path, FILE *out)
{
	MDB_env *env = NULL;
	MDB_txn *txn = NULL;
	MDB_cursor *cursor = NULL;
	MDB_dbi dbi = 0;
	MDB_val key, value;
	int rc = l->mdb_env_create(&env);

	if (rc == 0)
		rc = l->mdb_env_open(env, path,
				     MDB_RDONLY | MDB_NOLOCK | MDB_NOSUBDIR, 0);
	if (rc == 0)
		rc = l->mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
	if (rc == 0)
		rc = l->mdb_dbi_open(txn, NULL, 0, &dbi);
	if (rc == 0)
		rc = l->mdb_cursor_open(txn, dbi, &cursor);
	if (rc != 0)
		return rc;
	while ((rc = l->mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
		uint64_t head[] = {l->mdb_txn_id(txn), key.mv_size,
				   value.mv_size};

		fwrite(head, sizeof(head), 1, out);
		fwrite(key.mv_data, key.mv_size, 1, out);
		fwrite(value.mv_data, value.mv_size, 1, out);
	}
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* The main function of the child. Its exit status is 0 or a positive errno. */
[[noreturn]] static void run_reader(const char *path, int fd)
{
	struct lmdb l;
	FILE *out = fdopen(fd, "w");

	setrlimit(RLIMIT_CORE, &(struct rlimit){0});
	signal(SIGBUS, SIG_DFL); /* remove any sanitizer's handlers */
	signal(SIGSEGV, SIG_DFL);
	if (out == NULL)
		_exit(errno);
	if (!load_library(&l))
		_exit(ELIBACC);
	int rc = send_rows(&l, path, out);

	if (rc == EBADF) /* the file is empty; LMDB tried to write a header */
		rc = EUCLEAN;
	_exit(rc > 0					  ? rc
	      : rc < 0 || fflush(out) != 0 || ferror(out) ? EUCLEAN
							  : 0);
}

/* ---- The parent ---- */

struct reader {
	FILE *in;
	int (*on_row)(void *data, const struct table_row *row);
	void *data;
	uint8_t *last_key; /* the previous row, which starts with its key */
	size_t last_len;
};

/* Require increasing keys, so that a cycle of pages cannot cause an endless
 * loop. */
static bool is_after_last_key(const struct reader *r, const uint8_t *key,
			      size_t len)
{
	if (r->last_key == NULL)
		return true;
	int order = memcmp(key, r->last_key, least(len, r->last_len));

	return order > 0 || (order == 0 && len > r->last_len);
}

/* Read a row's key and value, and pass them to r->on_row(). head has the
 * transaction id, the key's length and the value's length. Returns false if the
 * row is damaged, out of order or refused. */
static bool receive_row(struct reader *r, const uint64_t head[3])
{
	if (head[1] > ROW_MAX || head[2] > ROW_MAX || head[2] < 8)
		return false;
	size_t key_len = head[1], len = key_len + head[2];
	uint8_t *bytes = xmalloc(len);
	bool is_good = fread(bytes, len, 1, r->in) == 1 &&
		       is_after_last_key(r, bytes, key_len);

	free(r->last_key);
	r->last_key = bytes;
	r->last_len = key_len;
	if (!is_good)
		return false;
	struct table_row row = {.value = bytes_in_of(bytes, len),
				.transaction = head[0]};

	row.key = bytes_part(&row.value, key_len);
	row.sum = bytes_u64(&row.value);
	return row.sum == XXH3_64bits_withSeed(row.value.at,
					       bytes_left(&row.value),
					       XXH3_64bits(bytes, key_len)) &&
	       r->on_row(r->data, &row) == 0;
}

/* Pass each row from the pipe fd to r->on_row, close fd, and reap child. Returns 0 or a
 * negative errno. */
static int receive_rows(struct reader *r, int fd, pid_t child)
{
	uint64_t head[3];
	bool is_good = true;
	int status = 0;

	r->in = mem_check(fdopen(fd, "r"));
	while (is_good && fread(head, sizeof(head), 1, r->in) == 1)
		is_good = receive_row(r, head);
	fclose(r->in);
	free(r->last_key);
	if (!is_good)
		kill(child, SIGKILL);
	if (waitpid(child, &status, 0) < 0)
		return -errno;
	return is_good && WIFEXITED(status) ? -WEXITSTATUS(status) : -EUCLEAN;
}

static int read_in_child(struct reader *r, const char *path)
{
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) < 0)
		return -errno;
	signal(SIGCHLD, SIG_DFL); /* waitpid() fails if this is ignored */
	pid_t child = fork();
	int rc = child < 0 ? -errno : 0;

	if (child == 0) {
		close(fds[0]);
		run_reader(path, fds[1]);
	}
	close(fds[1]);
	if (rc == 0)
		return receive_rows(r, fds[0], child);
	close(fds[0]);
	return rc;
}

int table_read(const char *path,
	       int (*on_row)(void *data, const struct table_row *row),
	       void *data, char errmsg[RING_ERRMSG_SIZE])
{
	struct reader r = {.on_row = on_row, .data = data};
	int rc = read_in_child(&r, path);

	if (rc == -ELIBACC)
		gossip_refuse(errmsg, rc,
			      "the library " LIBRARY " is needed to read this "
			      "state; install LMDB (on Debian: liblmdb0)");
	else if (rc == -EUCLEAN)
		gossip_refuse(errmsg, rc, "'%.300s' is damaged", path);
	else if (rc != 0)
		gossip_refuse(errmsg, rc, "cannot read '%.300s': %s", path,
			      strerror(-rc));
	return rc;
}
