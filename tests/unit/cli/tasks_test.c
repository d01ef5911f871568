/* SPDX-License-Identifier: MIT */
#include "fs/cli/wait/tasks.h"

#include <malloc.h>

#include "tests/unit/check.h"

#define N_MANY 100000

static struct tasks all;

static void test_stages(void)
{
	tasks_init(&all, "test");
	check_int(tasks_add(&all, "a/1", TASK_NEW), 0);
	check_int(tasks_add(&all, "b", TASK_NEW), 0);
	check_int(tasks_add(&all, "a/1", TASK_NEW), -EEXIST);
	struct task *a = tasks_at(&all, 0), *b = tasks_find(&all, "b");

	tasks_move(&all, a, TASK_ENDED);
	tasks_set_failure(&all, a, "no paper");
	check_int(all.n_failed, 1);
	check(tasks_take(&all, TASK_NEW) == b, "a has left the stage");
	tasks_move(&all, a, TASK_PENDING);
	check_int(all.n_failed, 0);
	tasks_move(&all, a, TASK_ENDED);
	check(tasks_take(&all, TASK_ENDED) == a, "it is back");
	check(tasks_take(&all, TASK_ENDED) == NULL, "but only once");
	tasks_finish(&all);
	ok("a task is dequeued only once, and only from its current stage");
}

static void test_many(void)
{
	struct mallinfo2 before = mallinfo2();
	char item[256], room[ITEM_NAME_SIZE];

	tasks_init(&all, "test");
	for (int i = 0; i < N_MANY; i++) {
		snprintf(item, sizeof(item), "%0200d", i);
		check_int(tasks_add(&all, item, TASK_NEW), 0);
	}
	struct mallinfo2 after = mallinfo2();
	size_t used =
		after.uordblks + after.hblkhd - before.uordblks - before.hblkhd;

	check(used < (size_t)N_MANY * 80 + (3 << 20), "%zu bytes", used);
	for (int i = 0; i < N_MANY; i += 7) {
		snprintf(item, sizeof(item), "%0200d", i);
		check(tasks_find(&all, item_name(item, room)) ==
			      tasks_at(&all, (size_t)i),
		      "%d", i);
	}
	tasks_finish(&all);
	ok("long items are not kept in memory, but can still be looked up");
}

int main(void)
{
	test_stages();
	test_many();
	return 0;
}
