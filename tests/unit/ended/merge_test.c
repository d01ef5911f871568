/* SPDX-License-Identifier: MIT */
/* Members record one log in real files, and lose random blocks. The merged list must have
 * each end that a member has kept, once and in order, and a gap wherever one is missing. */
#include <unistd.h>

#include "fs/ended/merge.h"
#include "fs/ended/recorder.h"
#include "fs/ended/scan.h"
#include "gossip/base/util.h"
#include "tests/unit/check.h"

#define N_MEMBERS 3
#define N_ENTRIES 60
#define N_ENDS	  (N_ENTRIES * 40)
#define N_NAMES	  50
#define ROUNDS	  check_times(150)

static struct member {
	struct ended_files files;
	struct ended_progress goal;
	bool has[N_ENDS];
	size_t n_pages_left; /* it fails after that many */
} members[N_MEMBERS];

static const struct ring_queue queue = {.id = 7, .made_us = 1000};
static size_t first_end[N_ENTRIES + 2]; /* of each entry, from 1 */
static size_t n_ends;
static uint64_t seed;

static size_t draw(size_t n)
{
	return check_random(&seed) % n;
}

/* The time of the claim says which end it is. Long errors give several pages. */
static void report_end(struct recorder *r, uint64_t index, size_t number)
{
	char name[16], error[RING_ERROR_MAX + 1] = "";

	snprintf(name, sizeof(name), "k%zu", number % N_NAMES);
	memset(error, 'e', RING_ERROR_MAX);
	recorder_on_end(r, &(struct ring_end){.index = index,
					      .queue = queue.id,
					      .queue_made_us = queue.made_us,
					      .claimed_us = number,
					      .ended_us = index * 10,
					      .name = name,
					      .item = "",
					      .group = "",
					      .node = "",
					      .error = error});
}

/* Write or lose the ends from *n_sealed up to n. */
static void seal(struct member *m, struct recorder *r, size_t *n_sealed,
		 size_t n, size_t percent_lost)
{
	bool is_kept = draw(100) >= percent_lost;

	recorder_seal(r);
	if (is_kept)
		check_int(ended_files_append(&m->files, &r->blocks), 0);
	r->blocks.len = 0;
	while (*n_sealed < n)
		m->has[(*n_sealed)++] = is_kept;
}

static void record_log(struct member *m, size_t percent_lost)
{
	struct recorder r;
	size_t n_sealed = 0;

	unlink(m->files.current);
	unlink(m->files.old);
	recorder_init(&r, &(struct ended_block){.serial = 1 + draw(1000)});
	recorder_set_lineage(&r, 1);
	for (uint64_t i = 1; i <= N_ENTRIES; i++) {
		struct ring_position at = {i, i, i * 10};

		recorder_on_step(&r, RING_STEP_BEGUN, at);
		for (size_t e = first_end[i]; e < first_end[i + 1]; e++) {
			report_end(&r, i, e);
			if (i > 1 && draw(40) == 0)
				seal(m, &r, &n_sealed, e + 1, percent_lost);
		}
		recorder_on_step(&r, RING_STEP_SETTLED, at);
		if (draw(2) == 0 || i == N_ENTRIES)
			seal(m, &r, &n_sealed, first_end[i + 1], percent_lost);
		if (i == N_ENTRIES / 2 &&
		    rename(m->files.current, m->files.old) == 0)
			m->files.number++;
	}
	m->goal = (struct ended_progress){
		.serial = r.serial, .lineage = 1, .next_index = N_ENTRIES + 1};
	m->n_pages_left = SIZE_MAX;
	recorder_finish(&r);
}

static void answer(struct ended_merge *merge)
{
	struct buf request = {0};
	struct member *m = &members[ended_merge_request(merge, &request)];
	struct ended_scan scan = {.goal = m->goal};

	check(ended_get_request(bytes_in_of(request.base, request.len),
				&scan.request),
	      "the request is malformed");
	if (m->n_pages_left > 0) {
		m->n_pages_left--;
		while (!ended_scan_step(&scan, &m->files))
			continue;
	}
	ended_merge_on_page(merge, bytes_in_of(scan.page.base, scan.page.len));
	ended_scan_finish(&scan);
	free(request.base);
}

struct result {
	bool is_listed[N_ENDS];
	size_t n_listed, n_gaps;
	size_t newest;	/* the number of the last end */
	bool is_unsure; /* a gap follows that end */
};

static struct result merge_all(const struct ring_queue *q,
			       struct ended_selection selection)
{
	struct result r = {0};
	struct buf queues = {0};
	struct ended_merge merge;
	struct ended_item item;
	enum ended_merge_step step;
	uint64_t index = 0;

	ended_put_queue(&queues, q);
	selection.queues = bytes_in_of(queues.base, queues.len);
	ended_merge_init(&merge, &selection, N_MEMBERS);
	while ((step = ended_merge_next(&merge, &item)) != ENDED_MERGE_DONE) {
		if (step == ENDED_MERGE_NEEDS_PAGE) {
			answer(&merge);
		} else if (item.is_gap) {
			r.n_gaps++;
			r.is_unsure = true;
		} else {
			r.newest = item.end.claimed_us;
			check(!r.is_listed[r.newest], "%zu is repeated",
			      r.newest);
			check(item.end.index >= index, "%zu is late", r.newest);
			index = item.end.index;
			r.is_listed[r.newest] = true;
			r.n_listed++;
			r.is_unsure = false;
		}
	}
	ended_merge_finish(&merge);
	free(queues.base);
	return r;
}

static void check_list(uint64_t since_index, size_t n_working)
{
	const struct result r = merge_all(
		&queue, (struct ended_selection){.since_us = since_index * 10});
	size_t first = first_end[since_index];

	for (size_t e = 0; e < n_ends; e++) {
		bool is_known = false;

		for (size_t i = 0; i < n_working; i++)
			is_known |= members[i].has[e];
		check(e < first ? !r.is_listed[e] : r.is_listed[e] || !is_known,
		      "end %zu is listed wrongly", e);
	}
	check(r.n_listed == n_ends - first || r.n_gaps > 0,
	      "ends are missing without a gap");
}

static void check_newest(void)
{
	size_t number = n_ends - 1 - draw(N_NAMES);
	char name[16];
	int len = snprintf(name, sizeof(name), "k%zu", number % N_NAMES);
	const struct result r = merge_all(
		&queue, (struct ended_selection){
				.is_newest = true,
				.names = bytes_in_of(name, (size_t)len + 1)});

	check(r.is_unsure || r.newest == number, "%zu is taken for %zu",
	      r.newest, number);
}

static void make_log(void)
{
	for (size_t i = 1; i <= N_ENTRIES; i++)
		first_end[i + 1] = first_end[i] + (draw(3) > 0 ? draw(40) : 0);
	n_ends = first_end[N_ENTRIES + 1];
}

static void test_losses(void)
{
	for (int round = 0; round < ROUNDS; round++) {
		make_log();
		for (size_t i = 0; i < N_MEMBERS; i++)
			record_log(&members[i], draw(101));
		check_list(0, N_MEMBERS);
		check_list(draw(N_ENTRIES), N_MEMBERS);
		check_newest();
		members[N_MEMBERS - 1].n_pages_left = draw(4);
		check_list(0, N_MEMBERS - 1);
	}
	ok("each end that a member has is listed once, and the others are "
	   "gaps");
}

static void test_one_whole_record(void)
{
	for (int round = 0; round < ROUNDS; round++) {
		make_log();
		for (size_t i = 0; i < N_MEMBERS; i++)
			record_log(&members[i],
				   i == N_MEMBERS - 1 ? 0 : draw(101));
		members[1].n_pages_left = draw(8);
		struct result r =
			merge_all(&queue, (struct ended_selection){0});

		check_int(r.n_gaps, 0);
		check_int(r.n_listed, n_ends);
	}
	ok("one whole record leaves no gap, even if another member fails");
}

static void test_own_record(void)
{
	const struct ring_queue restored = {.id = queue.id, .made_us = 2000};
	const struct ended_selection newest = {.is_newest = true,
					       .names = bytes_in_of("k0", 3)};

	record_log(&members[0], 0);
	members[1].n_pages_left = members[2].n_pages_left = 1;
	check_int(merge_all(&queue, (struct ended_selection){0}).n_listed,
		  n_ends);
	check_int(members[1].n_pages_left + members[2].n_pages_left, 2);
	ok("without a gap, nobody is asked");

	check(merge_all(&queue, newest).n_listed < n_ends / N_NAMES / 2,
	      "the older ends were read");
	ok("a search for the newest end does not read the whole record");

	check_int(merge_all(&restored, (struct ended_selection){0}).n_listed,
		  0);
	ok("a queue does not get the ends of an earlier one with its id");
}

int main(int argc, char **argv)
{
	const char *tmp = getenv("TMPDIR");

	seed = check_seed(argc, argv);
	for (size_t i = 0; i < N_MEMBERS; i++) {
		char *dir = xasprintf("%s/ended.XXXXXX",
				      tmp != NULL ? tmp : "/tmp");

		check(mkdtemp(dir) != NULL, "cannot create %s", dir);
		ended_files_init(&members[i].files, dir);
		free(dir);
	}
	test_losses();
	test_one_whole_record();
	test_own_record();
	for (size_t i = 0; i < N_MEMBERS; i++) {
		unlink(members[i].files.current);
		unlink(members[i].files.old);
		check_int(rmdir(members[i].files.dir), 0);
		ended_files_finish(&members[i].files);
	}
	return 0;
}
