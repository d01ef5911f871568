/* SPDX-License-Identifier: MIT */
/* The database of gossip/: writing, reading, and all kinds of damage. */
#include "gossip/disk/records.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/check.h"

static char dir[256], file[300], note[GOSSIP_ERRMSG_SIZE];
static unsigned there; /* rows in the file */

/* ---- A state: rows whose bytes follow from a seed and their version ---- */

struct got {
	unsigned n, n_lives, n_members;
	uint64_t log, n_lines;
	uint64_t seed; /* of the first */
	uint64_t life; /* the same in all rows */
	bool is_mixed, is_disordered;
	uint64_t last;
};

static size_t len_of(uint64_t seed, uint64_t version)
{
	static const size_t lens[] = {0, 1, 40, 2000, 5000, 60000};

	return lens[(seed + version) % 6];
}

static void fill(uint64_t seed, uint64_t version, uint8_t *bytes, size_t len)
{
	uint64_t r = seed * 1000003 + version;

	for (size_t i = 0; i < len; i++)
		bytes[i] =
			(uint8_t)(i % 8 == 0 ? check_random(&r) : r >> i % 7);
}

#define HEAD 3 /* a head of one byte, and a name of one byte */

static uint8_t scratch[1 << 17], other[1 << 17];

static size_t body(uint64_t seed, uint64_t version, uint8_t *bytes)
{
	size_t len = version == 1 ? 8 : len_of(seed, version);

	memcpy(bytes, "h\1n", HEAD);
	if (version == 1)
		memcpy(bytes + HEAD, &seed, 8);
	else
		fill(seed, version, bytes + HEAD, len);
	return HEAD + len;
}

static bool is_of(uint64_t seed, const struct records_row *row)
{
	size_t len = body(seed, row->version, other);

	return row->head_len == 2 && row->len == len &&
	       memcmp(row->body, other, len) == 0 && row->life == seed &&
	       row->is_deleted == (seed + row->version) % 2;
}

/* The first version's row contains the seed. */
static void on_row(void *data, const struct records_row *row)
{
	struct got *got = data;

	if (row->version == 0) {
		check(row->max == row->life + 1 && row->gc == UINT64_MAX &&
			      row->heard == 3,
		      "a life");
		got->n_lives++;
		return;
	}
	got->is_disordered |= got->n > 0 && row->version < got->last;
	got->n++;
	got->last = row->version;
	if (row->version == 1)
		memcpy(&got->seed, row->body + HEAD, 8);
	got->is_mixed |= !is_of(row->life, row) ||
			 (got->n > 1 && row->life != got->life);
	got->life = row->life;
}

static void on_member(void *data, const struct records_member *m)
{
	struct got *got = data;

	check(strcmp(m->address, "[::1]:7400") == 0 && m->id.b[15] == 0xab,
	      "%s", m->address);
	got->n_members++;
}

static void on_log(void *data, const struct records_log *log)
{
	struct got *got = data;

	check(strcmp(log->topic, "deploy") == 0 && !log->is_former, "%s",
	      log->topic);
	got->log = log->id;
}

/* Only the last log is left, with its lines in order. */
static void on_line(void *data, const struct records_line *line)
{
	struct got *got = data;

	/* After damage, lines may be missing, or their log. */
	got->is_disordered |=
		line->log != got->log || line->number != ++got->n_lines;
	check(line->at_us == 7 && line->len == line->number,
	      "line %lu of log %lu", (unsigned long)line->number,
	      (unsigned long)line->log);
}

static struct records *open_expecting(struct got *got, int expected_rc)
{
	struct records_load load = {.on_member = on_member,
				    .on_row = on_row,
				    .on_log = on_log,
				    .on_line = on_line,
				    .data = got,
				    .note = note};
	char errmsg[GOSSIP_ERRMSG_SIZE] = "";
	struct records *r = NULL;

	*got = (struct got){0};
	int rc = records_open(dir, &load, &r, errmsg);
	check(rc == expected_rc, "%d %s%s", rc, errmsg, note);
	check(load.is_new == (note[0] != '\0'), "%s", note);
	there = load.is_new ? 0 : got->n;
	return r;
}

static struct records *open_it(struct got *got)
{
	return open_expecting(got, 0);
}

static void put_others(struct records_batch *b, uint64_t was, uint64_t seed)
{
	struct records_member m = {.id = {{[15] = 0xab}},
				   .address = "[::1]:7400",
				   .seen_s = seed,
				   .version = seed,
				   .facts = scratch,
				   .len = 7};

	records_drop_log(b, was);
	records_put_log(b,
			&(struct records_log){.id = seed, .topic = "deploy"});
	for (unsigned i = 1; i <= 3; i++)
		records_put_line(b, &(struct records_line){.log = seed,
							   .number = i,
							   .at_us = 7,
							   .bytes = scratch,
							   .len = i});
	records_drop_members(b);
	records_put_member(b, &m);
	records_drop(b, &(struct records_row){.kind = "k", .life = seed - 1});
	records_put(b, &(struct records_row){.kind = "k",
					     .life = seed,
					     .max = seed + 1,
					     .gc = UINT64_MAX,
					     .heard = 3});
}

/* Replace the state `was` by another one. */
static int write_after(struct records *r, uint64_t was, uint64_t seed,
		       unsigned n)
{
	struct records_batch *b = records_begin();
	struct records_row row = {.kind = "k", .life = was, .head_len = 2};

	check(records_is_empty(b), "new");
	for (row.version = 1; row.version <= there; row.version++)
		records_drop(b, &row);
	row.life = seed;
	for (row.version = 1; row.version <= n; row.version++) {
		row.body = scratch;
		row.len = body(seed, row.version, scratch);
		row.is_deleted = (seed + row.version) % 2;
		records_put(b, &row);
		if (row.version == 7) /* sometimes in pieces */
			records_write(r, b, false);
	}
	put_others(b, was, seed);
	int rc = records_write(r, b, true);
	records_end(b);
	there = rc == 0 ? n : there;
	return rc;
}

static void read_back(uint64_t seed, unsigned n)
{
	struct got got;

	records_close(open_it(&got));
	check(note[0] == '\0', "%s", note);
	check_int(got.n, n);
	check_int(got.n_members, 1);
	check_int(got.n_lines, 3);
	check(n == 0 || (got.seed == seed && !got.is_mixed), "what was put");
	check(!got.is_disordered, "in the order in which it came");
}

static int remove_one(const char *path, const struct stat *st, int kind,
		      struct FTW *ftw)
{
	(void)st, (void)kind, (void)ftw;
	return remove(path);
}

static void clear(void)
{
	nftw(dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
	check_int(mkdir(dir, 0700), 0);
}

/* ---- Intact files ---- */

static void test_writing(void)
{
	struct got got;
	struct stat st;
	struct records *r = open_it(&got);

	check_int(got.n + got.n_lives + got.n_members, 0);
	check(note[0] == '\0', "%s", note);
	check_int(write_after(r, 0, 1, 20), 0);
	records_close(r);
	read_back(1, 20);
	check(stat(file, &st) == 0 && (st.st_mode & 077) == 0, "private");
	r = open_it(&got);
	for (uint64_t seed = 2; seed < 40; seed++)
		check_int(write_after(r, seed - 1, seed,
				      (unsigned)(seed * 7 % 50)),
			  0);
	records_close(r);
	read_back(39, 39 * 7 % 50);
	r = open_it(&got);
	check_int(write_after(r, 39, 40, 0), 0);
	records_close(r);
	read_back(0, 0);
	ok("each state is read back as it was written: more rows, fewer, "
	   "others, none");
}

/* RLIMIT_FSIZE is the closest approximation to a full disk. */
static void test_full(void)
{
	struct got got;
	struct records *r = open_it(&got);
	struct rlimit old, low;

	check_int(write_after(r, 40, 1, 20), 0);
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &old);
	low = (struct rlimit){.rlim_cur = 2 << 20, .rlim_max = old.rlim_max};
	setrlimit(RLIMIT_FSIZE, &low);
	check(write_after(r, 1, 2, 500) < 0, "too large");
	check(write_after(r, 1, 2, 500) < 0, "still");
	setrlimit(RLIMIT_FSIZE, &old);
	read_back(1, 20);
	check_int(write_after(r, 1, 3, 500), 0);
	records_close(r);
	read_back(3, 500);
	ok("on a full disk nothing is lost, and writing continues when there "
	   "is room");
}

/* ---- Damage ---- */

static void damage_aside(unsigned i, const char *word)
{
	char path[400];
	struct stat st;

	check(strstr(note, word) != NULL, "%s: %s", word, note);
	snprintf(path, sizeof(path), "%s/gossip.damaged-%u", dir, i);
	check(stat(path, &st) == 0, "%s", path);
	check(strstr(note, path) != NULL, "%s", note);
}

static void patch(off_t at, const void *bytes, size_t n)
{
	int fd = open(file, O_WRONLY);

	check(fd >= 0 && pwrite(fd, bytes, n, at) == (ssize_t)n, "%s", file);
	close(fd);
}

/* Write a new state, whatever was there before. */
static void begin(uint64_t seed, unsigned n)
{
	struct got got;

	clear();
	struct records *r = open_it(&got);
	check_int(write_after(r, 0, seed, n), 0);
	records_close(r);
}

static void test_damage(void)
{
	struct got got;
	char zeros[8192] = "";

	clear();
	for (unsigned i = 1; i <= 4; i++) {
		struct records *r = open_it(&got);
		check_int(write_after(r, 49 + i, i, 100), 0);
		records_close(r);
		switch (i) {
		case 1:
			patch(0, zeros, 8192);
			break;
		case 2:
			check_int(truncate(file, 100), 0);
			break;
		case 3:
			patch(0, "ABCD", 4);
			break;
		case 4:
			check_int(truncate(file, 9 * 4096), 0);
			break;
		}
		r = open_it(&got);
		damage_aside(i, "is damaged");
		check(!got.is_mixed, "only what is whole");
		check_int(write_after(r, 0, 50 + i, 30), 0);
		records_close(r);
		read_back(50 + i, 30);
	}
	ok("a file with bad magic, truncated or zeroed is set aside, and a new "
	   "one begun");
}

/* Damage the bytes of this row in the file. */
static void spoil_row(uint64_t seed, uint64_t version)
{
	struct stat st;
	int fd = open(file, O_RDWR);

	check_int(fstat(fd, &st), 0);
	body(seed, version, other);
	for (off_t at = 0; at < st.st_size; at += 4096) {
		check(pread(fd, scratch, 4096, at) == 4096, "page");
		if (memmem(other, 60000, scratch + 4, 4000) != NULL)
			pwrite(fd, "oops", 4, at + 200);
	}
	close(fd);
}

static void test_one_bad_row(void)
{
	struct got got;

	begin(9, 100);
	spoil_row(9, 8); /* of 60000 bytes, so it has pages of its own */
	struct records *r = open_it(&got);
	damage_aside(1, "table records: a row is not what was written");
	check_int(got.n, 99);
	check(!got.is_mixed, "only what is whole");
	check_int(records_renew(r, note), 0);
	damage_aside(2, "is damaged");
	check_int(write_after(r, 0, 10, 10), 0);
	records_close(r);
	read_back(10, 10);
	ok("intact rows of a damaged file are kept");
}

static void test_unfinished_renewal(void)
{
	struct got got;

	begin(9, 100);
	spoil_row(9, 8);
	records_close(open_it(&got));
	struct records *r = open_it(&got);

	check_int(got.n, 99);
	check_int(records_renew(r, note), 0);
	records_close(r);
	r = open_it(&got);
	check_int(got.n, 99);
	check_int(write_after(r, 0, 10, 10), 0);
	records_close(r);
	read_back(10, 10);
	ok("a damaged file is read again until its successor has been written");
}

static int rename_errno;

/* Replaces the C library's, because only some filesystems need space for a rename. */
int rename(const char *from, const char *to)
{
	if (rename_errno == 0)
		return renameat(AT_FDCWD, from, AT_FDCWD, to);
	errno = rename_errno;
	return -1;
}

static void test_failed_rename(void)
{
	struct got got;

	begin(9, 20);
	struct records *r = open_it(&got);

	rename_errno = ENOSPC;
	int rc = records_renew(r, note);

	records_close(r);
	read_back(9, 20);
	check_int(rc, -ENOSPC);
	ok("a database is not deleted if there is no room to set it aside");

	r = open_it(&got);
	rename_errno = EBUSY;
	check_int(records_renew(r, note), 0);
	rename_errno = 0;
	check_int(write_after(r, 0, 10, 10), 0);
	records_close(r);
	read_back(10, 10);
	ok("it is replaced if its directory is a mount point");
}

static sqlite3_mem_methods allocator;
static bool lacks_memory;

static void *failing_malloc(int size)
{
	bool is_largest_row = size >= 60000 && size < 61000;

	return lacks_memory && is_largest_row ? NULL : allocator.xMalloc(size);
}

static void wrap_allocator(void)
{
	check_int(sqlite3_config(SQLITE_CONFIG_GETMALLOC, &allocator), 0);
	sqlite3_mem_methods wrapper = allocator;

	wrapper.xMalloc = failing_malloc;
	check_int(sqlite3_config(SQLITE_CONFIG_MALLOC, &wrapper), 0);
}

static void test_no_memory(void)
{
	struct got got;

	begin(9, 20);
	lacks_memory = true;
	open_expecting(&got, -ENOMEM);
	lacks_memory = false;
	read_back(9, 20);
	ok("a lack of memory is not taken for damage");
}

static size_t read_file(uint8_t *bytes, size_t cap)
{
	int fd = open(file, O_RDONLY);
	ssize_t len = read(fd, bytes, cap);

	close(fd);
	check(len > 0 && len < (ssize_t)cap, "%zd", len);
	return (size_t)len;
}

static void spoil(const uint8_t *whole, size_t len, unsigned round,
		  uint64_t *seed)
{
	int fd = open(file, O_WRONLY | O_CREAT | O_TRUNC, 0600);

	check(write(fd, whole, len) == (ssize_t)len, "write");
	for (uint64_t i = 1 + check_random(seed) % 4; i > 0; i--) {
		uint64_t bits = check_random(seed);
		/* More often in places that hold the structure. */
		size_t at = check_random(seed) % (len / 4096) * 4096 +
			    check_random(seed) % 64;
		if (round % 3 == 0)
			at = check_random(seed) % len;
		pwrite(fd, &bits, 1 + bits % 8, (off_t)at);
	}
	if (round % 10 == 0)
		check_int(ftruncate(fd, (off_t)(check_random(seed) % len)), 0);
	close(fd);
}

/* Whatever the file contains: no crash, no hang, and no row that was
 * not written. */
static void test_random_damage(uint64_t seed)
{
	static uint8_t whole[8 << 20];
	struct got got;
	unsigned n_damaged = 0;
	char folder[300];

	snprintf(folder, sizeof(folder), "%s/gossip", dir);
	begin(77, 40);
	size_t len = read_file(whole, sizeof(whole));
	for (unsigned round = 0; round < 300; round++) {
		clear();
		check_int(mkdir(folder, 0700), 0);
		spoil(whole, len, round, &seed);
		records_close(open_it(&got));
		bool is_damaged = note[0] != '\0';
		check(!got.is_mixed, "round %u: never put", round);
		check(is_damaged || (got.n == 40 && got.n_lives == 1 &&
				     !got.is_disordered),
		      "round %u: all, or damaged: %u", round, got.n);
		n_damaged += is_damaged;
	}
	printf("# %u of 300 were damage that matters\n", n_damaged);
	check(n_damaged > 50, "some were");
	ok("random damage is detected, and does no harm");
}

/* Write one state after the other, and report each, until the process
 * is killed. */
static void write_for_ever(uint64_t seed, int fd)
{
	struct got got;
	struct records *r = open_it(&got);

	for (uint64_t was = got.seed;; was = seed++)
		if (write_after(r, was, seed, 100 + seed % 50) != 0 ||
		    write(fd, "", 1) != 1)
			_exit(1);
}

static void test_crashes(void)
{
	struct got got;
	uint64_t before = 0;
	char byte;
	int fd[2];

	clear();
	for (unsigned round = 1; round <= 30; round++) {
		check_int(pipe(fd), 0);
		pid_t pid = fork();
		check(pid >= 0, "fork");
		if (pid == 0)
			write_for_ever(round * 1000, fd[1]);
		check_int(read(fd[0], &byte, 1), 1);
		usleep(777 * round);
		kill(pid, SIGKILL);
		check_int(waitpid(pid, NULL, 0), pid);
		close(fd[0]);
		close(fd[1]);
		records_close(open_it(&got));
		check(note[0] == '\0', "round %u: %s", round, note);
		check(!got.is_mixed && got.n == 100 + got.seed % 50,
		      "one transaction, whole: %u", got.n);
		check(got.seed >= round * 1000 && got.seed > before, "new");
		before = got.seed;
	}
	ok("a kill leaves one transaction or the one before");
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);
	const char *tmp = getenv("TMPDIR");

	snprintf(dir, sizeof(dir), "%s/records_test.XXXXXX",
		 tmp != NULL ? tmp : "/tmp");
	check(mkdtemp(dir) != NULL, "%s", dir);
	snprintf(file, sizeof(file), "%s/gossip/records.db", dir);
	wrap_allocator();
	test_writing();
	test_full();
	test_damage();
	test_one_bad_row();
	test_unfinished_renewal();
	test_failed_rename();
	test_no_memory();
	test_random_damage(seed);
	test_crashes();
	nftw(dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
	return 0;
}
