/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/tools.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/vfs/save.h"
#include "fs/workarounds/program.h"
#include "gossip/base/fields.h"
#include "gossip/base/util.h"

#define TAG_TOOL  1  /* in an upgrade */
#define SWEEP_MIN 64 /* new tools between two sweeps */

struct tools {
	struct tool *by_tid;
	unsigned n_after_sweep;
};

/* ---- The table ---- */

static struct tools *tools_of(struct tree *t)
{
	void **data = tree_data(t, TREE_OWNED);

	if (*data == NULL)
		*data = xcalloc(1, sizeof(struct tools));
	return *data;
}

static void insert(struct tools *all, struct tool *tool)
{
	HASH_ADD(hh, all->by_tid, tid, sizeof(tool->tid), tool);
}

/* Forget the tools that have exited, or all of them. */
static void sweep(struct tools *all, bool keeps_running)
{
	struct tool *tool = all->by_tid;

	HASH_CLEAR(hh, all->by_tid);
	for (struct tool *next = NULL; tool != NULL; tool = next) {
		next = tool->hh.next;
		if (keeps_running &&
		    (kill(tool->tid, 0) == 0 || errno != ESRCH))
			insert(all, tool);
		else
			free(tool);
	}
	all->n_after_sweep = HASH_COUNT(all->by_tid);
}

/* Return the start time that a thread would get now. */
static uint64_t now_ticks(void)
{
	return boot_ms() * (uint64_t)sysconf(_SC_CLK_TCK) / 1000;
}

struct tool *tools_find(struct tree *t, pid_t tid)
{
	struct tools *all = tools_of(t);
	struct tool *tool = NULL;

	HASH_FIND(hh, all->by_tid, &tid, sizeof(tid), tool);
	if (tool == NULL || !program_is_current(tid))
		return tool;
	if (program_start_time(tid) <= tool->start_time) {
		tool->start_time = program_start_time(tid);
		return tool;
	}
	HASH_DEL(all->by_tid, tool); /* the id was reused */
	free(tool);
	return NULL;
}

struct tool *tools_find_or_add(struct tree *t, pid_t tid)
{
	struct tools *all = tools_of(t);
	struct tool *tool = tools_find(t, tid);

	if (tool != NULL)
		return tool;
	if (HASH_COUNT(all->by_tid) >= 2 * all->n_after_sweep + SWEEP_MIN)
		sweep(all, true);
	tool = xcalloc(1, sizeof(*tool));
	tool->tid = tid;
	tool->start_time =
		program_is_current(tid) ? program_start_time(tid) : now_ticks();
	insert(all, tool);
	return tool;
}

/* ---- Upgrades ---- */

void tools_save(struct tree *t, struct buf *out)
{
	const struct tool *tool = tools_of(t)->by_tid;
	struct buf fields = {0};

	for (; tool != NULL; tool = tool->hh.next) {
		struct buf one = {0};

		buf_u32(&one, (uint32_t)tool->tid);
		buf_u64(&one, tool->start_time);
		edit_target_save(&tool->opened, &one);
		edit_target_save(&tool->target, &one);
		buf_u8(&one, tool->vim.state);
		buf_u64(&one, tool->vim.until_ms);
		buf_u64(&one, tool->loaded_waiting);
		buf_u64(&one, tool->unmoved);
		buf_u8(&one, tool->has_read_unmoved);
		field_put_nested(&fields, TAG_TOOL, &one);
		free(one.base);
	}
	tree_save_fields(t, &fields, out);
}

void tools_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(t, in);

	for (struct field f; field_next(&fields, &f);) {
		if (f.tag != TAG_TOOL)
			continue;
		struct tool *tool = xcalloc(1, sizeof(*tool));

		tool->tid = (pid_t)bytes_u32(&f.value);
		tool->start_time = bytes_u64(&f.value);
		edit_target_load(&tool->opened, &f.value);
		edit_target_load(&tool->target, &f.value);
		tool->vim.state = bytes_u8(&f.value);
		tool->vim.until_ms = bytes_u64(&f.value);
		tool->loaded_waiting = bytes_u64(&f.value);
		tool->unmoved = bytes_u64(&f.value);
		tool->has_read_unmoved = bytes_u8(&f.value) != 0;
		insert(tools_of(t), tool);
		in->bad |= f.value.bad;
	}
}

void tools_finish(struct tree *t)
{
	struct tools *all = tools_of(t);

	sweep(all, false);
	free(all);
}
