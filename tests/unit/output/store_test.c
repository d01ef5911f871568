/* SPDX-License-Identifier: MIT */
/* The store of output, on real files, as a reader's cursor sees it. */
#include "fs/output/store.h"

#include <errno.h>
#include <fcntl.h>

#include "fs/output/bulk.h"
#include "gossip/base/db.h"
#include "gossip/base/util.h"
#include "tests/unit/scratch.h"

#define MIB   (UINT64_C(1) << 20)
#define LIMIT (16 * MIB)
#define HEAD  (LIMIT / OUTPUT_HEAD_SHARE)

static struct output_store *store;
static char dir[512];
static uint64_t n_dropped;

static void use_store(const char *name)
{
	output_store_destroy(store);
	if (name != NULL)
		scratch_make(dir, name, 0);
	store = output_store_create(dir, LIMIT);
}

static char byte_at(uint64_t at)
{
	return (char)(at * 2654435761u >> 13);
}

static int write_one(struct output_append a)
{
	struct buf appends = {0};

	output_put_append(&appends, &a);
	int rc = output_store_write(
		store, bytes_in_of(appends.base, appends.len), 0, &n_dropped);

	free(appends.base);
	return rc;
}

/* Append the bytes from at to behind to the standard output of a.name. */
static int write_range(struct output_append a, uint64_t at, uint64_t behind)
{
	static char piece[OUTPUT_PIECE_BYTES];
	uint8_t flags = a.flags;
	int rc;

	a.bytes = piece;
	do {
		a.len = (uint32_t)least(behind - at, sizeof(piece) - 7);
		for (uint32_t i = 0; i < a.len; i++)
			piece[i] = byte_at(at++);
		a.sizes[OUTPUT_STDOUT] = at;
		a.flags = at == behind ? flags : flags & ~OUTPUT_LAST;
		flags &= ~OUTPUT_FIRST;
		rc = write_one(a);
	} while (rc == 0 && at < behind);
	return rc;
}

static struct output_append named(uint64_t id, uint32_t attempt, uint8_t flags)
{
	return (struct output_append){.name = {id, 7, attempt}, .flags = flags};
}

static int write_whole(uint64_t id, uint32_t attempt, uint64_t size)
{
	return write_range(named(id, attempt, OUTPUT_FIRST | OUTPUT_LAST), 0,
			   size);
}

struct seen {
	enum output_state state;
	uint64_t n_bytes, n_gaps, behind;
};

/* Read to the end, and check each byte. */
static struct seen read_named(struct output_name name)
{
	struct output_cursor c = {.query = {.name = name, .max_len = 50000}};
	struct seen seen = {0};

	while (!c.is_at_end) {
		struct buf query = {0}, answer = {0};
		struct text shown = {0};
		struct output_answer a;

		output_put_query(&query, &c.query);
		output_store_read(store, bytes_in_of(query.base, query.len),
				  &answer);
		struct bytes_in in = bytes_in_of(answer.base, answer.len);

		check(output_get_answer(&in, &a), "no answer");
		for (uint32_t i = 0; i < a.len; i++)
			check_int(((const char *)a.bytes)[i],
				  byte_at(a.at + i));
		output_advance(&c, &a, &shown);
		seen.n_bytes += a.len;
		seen.n_gaps += shown.len > a.len;
		text_finish(&shown);
		free(query.base);
		free(answer.base);
	}
	seen.state = c.state;
	seen.behind = c.query.at;
	return seen;
}

static struct seen read_all(uint64_t id, uint32_t attempt)
{
	return read_named(named(id, attempt, 0).name);
}

static uint64_t file_size(void)
{
	char *path = xasprintf("%s/" OUTPUT_STORE_FILE, dir);
	struct stat st = {0};

	stat(path, &st);
	free(path);
	return (uint64_t)st.st_size;
}

static void test_complete_output(void)
{
	static const uint64_t sizes[] = {
		0, 1, 50000, 50001, 200000, HEAD + OUTPUT_TAIL_BYTES};

	use_store("whole");
	check_int(read_all(1, 1).state, OUTPUT_NOT_STORED);
	check_int(file_size(), 0);
	ok("reading from an empty store creates no database file");
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		check_int(write_whole(1 + i, 1, sizes[i]), 0);
		use_store(NULL);
		struct seen seen = read_all(1 + i, 1);

		check_int(seen.state, OUTPUT_WHOLE);
		check_int(seen.n_bytes, sizes[i]);
	}
	ok("output of any size up to the limit is complete after the store is "
	   "reopened");
	check_int(read_named((struct output_name){1, 8, 1}).state,
		  OUTPUT_NOT_STORED);
	ok("another key with the same id does not get the output");
}

static void test_gaps(void)
{
	use_store("gaps");
	check_int(write_whole(1, 1, 4 * MIB), 0);
	struct seen seen = read_all(1, 1);

	check_int(seen.state, OUTPUT_CUT);
	check_int(seen.n_gaps, 1);
	check_int(seen.behind, 4 * MIB);
	check(seen.n_bytes >= HEAD + OUTPUT_TAIL_BYTES &&
		      seen.n_bytes < HEAD + OUTPUT_TAIL_BYTES + MIB / 4,
	      "%zu bytes", (size_t)seen.n_bytes);
	ok("output over the size limit loses its middle");
	write_range(named(2, 1, OUTPUT_FIRST), 0, 10);
	check_int(read_all(2, 1).state, OUTPUT_RUNNING);
	write_range(named(2, 1, OUTPUT_LAST), 20, 30);
	write_range(named(3, 1, OUTPUT_LAST), 20, 30);
	write_range(named(4, 1, OUTPUT_FIRST), 0, 10);
	write_range(named(4, 1, OUTPUT_LAST), 30, 30);
	for (uint64_t id = 2; id <= 4; id++) {
		check_int(read_all(id, 1).state, OUTPUT_PARTIAL);
		check_int(read_all(id, 1).n_gaps, 1);
	}
	ok("a reader detects a lost middle, beginning or end");
}

static void test_attempts(void)
{
	struct output_append goes_on = named(2, 2, OUTPUT_LAST);

	use_store("attempts");
	write_whole(1, 1, 200000);
	write_whole(1, 1, 5);
	check_int(read_all(1, 1).n_bytes, 5);
	ok("reusing an attempt number discards that attempt's old output");
	write_range(named(2, 1, OUTPUT_FIRST), 0, 10);
	goes_on.former = 1;
	write_range(goes_on, 10, 20);
	check_int(read_all(2, 2).state, OUTPUT_WHOLE);
	check_int(read_all(2, 2).n_bytes, 20);
	ok("output moves to the next attempt if its command keeps running");
	for (uint32_t i = 1; i <= 40; i++)
		write_whole(3, i, 1);
	check_int(read_all(3, 1).state, OUTPUT_WHOLE);
	check_int(read_all(3, 24).state, OUTPUT_NOT_STORED);
	check_int(read_all(3, 25).state, OUTPUT_WHOLE);
	ok("the output of a key's first attempt and of its latest ones is "
	   "kept");
}

static void test_eviction(void)
{
	uint64_t ids[OUTPUT_LIST_MAX];
	size_t n;

	use_store("room");
	for (uint64_t id = 1; id <= 24; id++) {
		check_int(write_whole(id, 1, MIB), 0);
		write_range(named(99, 1, 0), id - 1, id);
	}
	check(n_dropped >= 8 && n_dropped <= 10, "%zu", (size_t)n_dropped);
	check_int(read_all(1, 1).state, OUTPUT_NOT_STORED);
	check_int(read_all(11, 1).state, OUTPUT_WHOLE);
	check_int(read_all(99, 1).n_bytes, 24);
	check(file_size() <= LIMIT + MIB / 8, "%zu", (size_t)file_size());
	ok("over the node's limit, what was written longest ago is dropped");
	check_int(output_store_list(store, 20, ids, &n), 0);
	check_int(n, 5);
	check_int(output_store_list(store, 0, ids, &n), 0);
	check_int(output_store_remove(store, ids, n), 0);
	check_int(read_all(24, 1).state, OUTPUT_NOT_STORED);
	check(file_size() < MIB, "%zu", (size_t)file_size());
	ok("removed output gives its space back");
}

static void test_corrupt_database(void)
{
	use_store("damage");
	char *path = xasprintf("%s/" OUTPUT_STORE_FILE, dir);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	check_int(write_all(fd, path, strlen(path)), 0);
	close(fd);
	check_int(read_all(1, 1).state, OUTPUT_UNREADABLE);
	check_int(write_whole(1, 1, 10), 0);
	check_int(read_all(1, 1).state, OUTPUT_WHOLE);
	ok("a damaged database is recreated");

	sqlite3 *db;

	use_store(NULL);
	check_int(db_open(path, &db), 0);
	sqlite3_close(db); /* This moves the log into the file. */
	fd = open(path, O_WRONLY | O_CLOEXEC);
	check_int(pwrite(fd, "\3", 1, 18), 1); /* SQLite's write version */
	close(fd);
	free(path);
	check_int(write_whole(2, 1, 10), -EUCLEAN);
	check_int(write_whole(3, 1, 10), 0);
	check_int(read_all(3, 1).state, OUTPUT_WHOLE);
	ok("a database whose header forbids writing is recreated");
}

static void test_small_disk(void)
{
	if (!scratch_make(dir, "small", 132 * MIB)) {
		scratch_skip("a small disk");
		return;
	}
	use_store(NULL);
	for (uint64_t id = 1; id <= 24; id++)
		write_whole(id, 1, MIB / 2);
	check_int(read_all(1, 1).state, OUTPUT_NOT_STORED);
	check(file_size() < 8 * MIB, "%zu", (size_t)file_size());
	check_int(write_whole(25, 1, MIB / 2), 0);
	check_int(read_all(25, 1).state, OUTPUT_WHOLE);
	ok("on a disk that fills up, new output replaces the oldest");
	check_int(mount(NULL, dir, NULL, MS_REMOUNT, "size=60m"), 0);
	check_int(write_whole(26, 1, 1), -ENOSPC);
	check_int(read_all(25, 1).state, OUTPUT_WHOLE);
	ok("the last free disk space is reserved for the ring");
}

static void write_paid(uint64_t id, uint32_t payer)
{
	struct output_append a = named(id, 1, OUTPUT_FIRST | OUTPUT_LAST);

	a.payer = payer;
	check_int(write_range(a, 0, MIB), 0);
}

static void test_user_quotas(void)
{
	use_store("shares");
	for (uint64_t id = 1; id <= 6; id++)
		write_paid(id, id <= 3 ? 0 : 8);
	for (uint64_t id = 11; id <= 30; id++) {
		write_paid(id, 9);
		if (id == 20)
			use_store(NULL);
	}
	for (uint64_t id = 1; id <= 6; id++)
		check_int(read_all(id, 1).state, OUTPUT_WHOLE);
	check_int(read_all(11, 1).state, OUTPUT_NOT_STORED);
	check_int(read_all(30, 1).state, OUTPUT_WHOLE);
	for (uint64_t id = 31; id <= 38; id++)
		write_paid(id, 0);
	check_int(read_all(1, 1).state, OUTPUT_NOT_STORED);
	check_int(read_all(29, 1).state, OUTPUT_WHOLE);
	ok("a user over quota loses output first, down to the allowed "
	   "share");
}

static void test_pins(void)
{
	use_store("pins");
	write_range(named(1, 1, OUTPUT_FIRST | OUTPUT_PIN), 0, 10);
	write_range(named(1, 1, OUTPUT_LAST | OUTPUT_PIN), 10, 12 * MIB);
	use_store(NULL);
	for (uint64_t id = 2; id <= 8; id++)
		write_whole(id, 1, MIB);
	check_int(read_all(1, 1).state, OUTPUT_WHOLE);
	check_int(read_all(2, 1).state, OUTPUT_NOT_STORED);
	ok("pinned output is neither truncated nor evicted");
	write_one(named(1, 1, OUTPUT_UNPIN));
	write_whole(9, 1, 2 * MIB);
	check_int(read_all(1, 1).state, OUTPUT_NOT_STORED);
	check_int(read_all(6, 1).state, OUTPUT_WHOLE);
	ok("an unpinned output is evicted by its original age");
}

static void test_bulk(void)
{
	struct output_append goes_on = named(1, 2, OUTPUT_LAST | OUTPUT_PIN);

	use_store("bulk");
	char *path = xasprintf("%s/" OUTPUT_BULK_DIR "/1.2", dir);

	write_range(named(1, 1, OUTPUT_FIRST | OUTPUT_PIN), 0, 3 * MIB);
	goes_on.former = 1;
	write_range(goes_on, 3 * MIB, 3 * MIB + 1);
	check_int(read_all(1, 2).state, OUTPUT_WHOLE);
	ok("a plain file follows its command to the next attempt");
	check_int(truncate(path, MIB), 0);
	check_int(read_all(1, 2).state, OUTPUT_PARTIAL);
	ok("a truncated plain file is reported as incomplete");
	output_store_remove(store, (uint64_t[]){1}, 1);
	check_int(mknod(path, S_IFREG | 0600, 0), 0);
	use_store(NULL);
	read_all(1, 2);
	check_int(access(path, F_OK), -1);
	ok("files are removed with their keys, and after a crash");
	free(path);
}

/* Ask where output 1 is, from its second MiB on. */
static struct output_answer locate(struct buf *answer)
{
	const struct output_query q = {.name = {1, 7, 1},
				       .at = MIB,
				       .max_len = OUTPUT_PIECE_BYTES,
				       .wants_location = true};
	struct buf query = {0};
	struct output_answer a;

	answer->len = 0;
	output_put_query(&query, &q);
	output_store_read(store, bytes_in_of(query.base, query.len), answer);
	free(query.base);
	struct bytes_in in = bytes_in_of(answer->base, answer->len);

	check(output_get_answer(&in, &a), "no answer");
	return a;
}

static void test_location(void)
{
	struct buf answer = {0};
	uint64_t offset = 0, size = 0;

	use_store("location");
	write_range(named(1, 1, OUTPUT_FIRST | OUTPUT_PIN), 0, 2 * MIB);
	check(!locate(&answer).is_location, "it is still running");
	write_range(named(1, 1, OUTPUT_LAST | OUTPUT_PIN), 2 * MIB, 3 * MIB);
	struct output_answer a = locate(&answer);
	int fd = bulk_open(bytes_in_of(a.bytes, a.len), &offset, &size);

	check(a.is_location && fd >= 0, "it has ended");
	check_int(size - offset, 2 * MIB);
	ok("a large output can be read directly from its file once the command "
	   "has ended");
	write_range(named(1, 1, OUTPUT_FIRST | OUTPUT_LAST | OUTPUT_PIN), 0,
		    3 * MIB);
	check_int(bulk_open(bytes_in_of(a.bytes, a.len), &offset, &size),
		  -ESTALE);
	ok("a direct read fails with ESTALE if the output file was replaced by "
	   "one of the same size");
	char *path = xasprintf("%s/" OUTPUT_BULK_DIR "/1.1", dir);

	check_int(truncate(path, 2 * MIB), 0);
	check(!locate(&answer).is_location, "it is truncated");
	ok("a truncated output file is not offered for a direct read");
	free(path);
	close(fd);
	free(answer.base);
}

static void body(uint64_t seed)
{
	(void)seed;
	test_complete_output();
	test_gaps();
	test_attempts();
	test_eviction();
	test_user_quotas();
	test_pins();
	test_bulk();
	test_location();
	test_corrupt_database();
	test_small_disk();
	output_store_destroy(store);
}

int main(void)
{
	return scratch_run(body, 0);
}
