/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/tools.h"

#include <stdlib.h>
#include <unistd.h>

#include "fs/vfs/save.h"
#include "fs/workarounds/program.h"
#include "gossip/base/fields.h"
#include "gossip/base/util.h"

#define TAG_TOOL 1 /* field tag in the upgrade message */

/* Return the current time in clock ticks since boot, the unit of start times in /proc. */
static uint64_t now_ticks(void)
{
	return boot_ms() * (uint64_t)sysconf(_SC_CLK_TCK) / 1000;
}

struct tool *tools_find(struct tree *t, pid_t tid)
{
	struct caller *caller = caller_find(t, tid);
	struct tool *tool = caller != NULL ? caller->tool : NULL;

	if (tool == NULL || !program_is_current(tid))
		return tool;
	if (program_start_time(tid) <= tool->start_time) {
		tool->start_time = program_start_time(tid);
		return tool;
	}
	caller->tool = NULL; /* the thread id was reused */
	free(tool);
	return NULL;
}

struct tool *tools_find_or_add(struct tree *t, pid_t tid)
{
	struct tool *tool = tools_find(t, tid);

	if (tool != NULL)
		return tool;
	tool = caller_of(t, tid)->tool = xcalloc(1, sizeof(*tool));
	tool->start_time =
		program_is_current(tid) ? program_start_time(tid) : now_ticks();
	return tool;
}

/* ---- Upgrades ---- */

void tools_save(struct tree *t, struct buf *out)
{
	struct buf fields = {0};

	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next) {
		const struct tool *tool = c->tool;
		struct buf one = {0};

		if (tool == NULL)
			continue;
		buf_u32(&one, (uint32_t)c->tid);
		buf_u64(&one, tool->start_time);
		edit_target_save(&tool->opened, &one);
		edit_target_save(&tool->target, &one);
		buf_u8(&one, tool->vim.state);
		buf_u64(&one, tool->vim.until_ms);
		buf_u64(&one, tool->loaded_waiting_id);
		buf_u64(&one, tool->refused_move_id);
		buf_u8(&one, tool->has_opened_source);
		field_put_nested(&fields, TAG_TOOL, &one);
		free(one.base);
	}
	tree_save_fields(&fields, out);
}

void tools_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);

	for (struct field f; field_next(&fields, &f);) {
		if (f.tag != TAG_TOOL)
			continue;
		struct tool *tool =
			tools_find_or_add(t, (pid_t)bytes_u32(&f.value));

		tool->start_time = bytes_u64(&f.value);
		edit_target_load(&tool->opened, &f.value);
		edit_target_load(&tool->target, &f.value);
		tool->vim.state = bytes_u8(&f.value);
		tool->vim.until_ms = bytes_u64(&f.value);
		tool->loaded_waiting_id = bytes_u64(&f.value);
		tool->refused_move_id = bytes_u64(&f.value);
		tool->has_opened_source = bytes_u8(&f.value) != 0;
		in->bad |= f.value.bad;
	}
}
