/* SPDX-License-Identifier: MIT */
/* The cases of the record of ended keys that a real daemon cannot be steered into. */
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ended/files.h"
#include "fs/ended/recorder.h"
#include "fs/ended/search.h"
#include "gossip/base/duration.h"
#include "gossip/base/text.h"
#include "tests/unit/check.h"

static struct recorder recorder;
static struct buf file;

static void step(enum ring_step kind, uint64_t index, uint64_t time)
{
	recorder_on_step(
		&recorder, kind,
		(struct ring_position){index, time,
				       kind != RING_STEP_LOADED ? time : 0});
}

static void end_key(const char *name)
{
	recorder_on_end(&recorder, &(struct ring_end){.name = name,
						      .item = "",
						      .group = "",
						      .node = "",
						      .error = ""});
}

/* Check the names and gaps on record, and continue as a new daemon would. */
static void expect_and_restart(const char *want)
{
	static const uint8_t top_level[ENDED_QUEUE_BYTES];
	struct ended_search search;
	struct ended_block block = {0};
	struct ended_item item;
	struct buf items = {0};
	struct text got = {0};

	ended_search_init(
		&search,
		&(struct ended_request){.selection.queues = bytes_in_of(
						top_level, sizeof(top_level))});
	recorder_seal(&recorder);
	buf_put(&file, recorder.blocks.base, recorder.blocks.len);
	for (struct bytes_in in = bytes_in_of(file.base, file.len);
	     ended_get_block(&in, true, &block);)
		ended_search_block(&search, &block, &items);
	for (struct bytes_in in = bytes_in_of(items.base, items.len);
	     ended_get_item(&in, &item);)
		text_puts(&got, item.is_gap ? "|" : item.end.name);
	text_add(&got, "", 1);
	check(strcmp(got.base, want) == 0, "got %s, want %s", got.base, want);
	text_finish(&got);
	free(items.base);
	ended_search_finish(&search);
	recorder_finish(&recorder);
	recorder_init(&recorder, &block);
}

static void stop_inside_entry_5(void)
{
	file.len = 0;
	recorder_finish(&recorder);
	recorder_init(&recorder, &(struct ended_block){0});
	recorder_set_lineage(&recorder, 1);
	step(RING_STEP_LOADED, 0, 0);
	step(RING_STEP_BEGUN, 5, 50);
	end_key("a");
	expect_and_restart("a");
}

static void replay_entry_5(uint64_t time)
{
	step(RING_STEP_LOADED, 0, 0);
	step(RING_STEP_BEGUN, 5, time);
	end_key("a");
	end_key("b");
	step(RING_STEP_SETTLED, 5, time);
}

static void test_replay(void)
{
	stop_inside_entry_5();
	replay_entry_5(50);
	expect_and_restart("ab");
	step(RING_STEP_LOADED, 5, 50);
	expect_and_restart("ab");
	ok("a replay completes an entry that was recorded in part");

	stop_inside_entry_5();
	step(RING_STEP_LOADED, 5, 50);
	expect_and_restart("a|");
	ok("a snapshot of that entry leaves a gap");

	stop_inside_entry_5();
	replay_entry_5(49);
	expect_and_restart("a|ab");
	ok("another entry with the same index is not skipped");

	stop_inside_entry_5();
	replay_entry_5(50);
	recorder_set_lineage(&recorder, 2);
	expect_and_restart("ab|");
	ok("a new lineage leaves a gap, although the log continues");
}

static void test_batch(void)
{
	stop_inside_entry_5(); /* as if 2.0.0 had recorded the item a of a batch */
	step(RING_STEP_LOADED, 0, 0);
	step(RING_STEP_BEGUN, 5, 50);
	for (int i = 0; i < 2; i++)
		recorder_on_end(&recorder,
				&(struct ring_end){.is_in_batch_queue = true});
	end_key("b");
	expect_and_restart("ab");
	step(RING_STEP_LOADED, 0, 0);
	step(RING_STEP_BEGUN, 5, 50);
	for (int i = 0; i < 2; i++)
		recorder_on_end(&recorder,
				&(struct ring_end){.is_in_batch_queue = true});
	end_key("b");
	end_key("c");
	expect_and_restart("abc");
	ok("the ends of a batch are not stored, but a replay counts them");
}

static void test_expiry(void)
{
	const char *tmp = getenv("TMPDIR");
	char *dir = xasprintf("%s/ended.XXXXXX", tmp != NULL ? tmp : "/tmp");
	const uint64_t day_us = DAY_MS * 1000, now_us = wall_us();
	struct ended_files f;

	check(mkdtemp(dir) != NULL, "cannot create %s", dir);
	ended_files_init(&f, dir);
	check_int(ended_files_append(&f, &file), 0);
	ended_files_expire(&f, now_us + 3 * day_us);
	check_int(access(f.current, F_OK), 0);
	ended_files_expire(&f, now_us + 6 * day_us);
	check_int(access(f.old, F_OK), 0);
	ended_files_expire(&f, now_us + 7 * day_us);
	check_int(rmdir(dir), 0);
	ended_files_finish(&f);
	free(dir);
	ok("the files are gone after seven days");
}

int main(void)
{
	test_replay();
	test_batch();
	test_expiry();
	recorder_finish(&recorder);
	free(file.base);
	return 0;
}
