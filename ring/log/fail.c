/* SPDX-License-Identifier: MIT */
/* How a group logs, and how it fails. */
#include "ring/log/group_impl.h"

#include <stdarg.h>
#include <stdio.h>

__attribute__((format(printf, 3, 4))) void group_say(struct group *g, int level,
						     const char *format, ...)
{
	char line[RING_ERRMSG_SIZE];
	va_list args;

	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	g->config.on_log(g->config.data, level, line);
}

__attribute__((format(printf, 2, 3))) void group_fail(struct group *g,
						      const char *format, ...)
{
	va_list args;

	if (g->failed)
		return;
	g->failed = true;
	va_start(args, format);
	vsnprintf(g->errmsg, sizeof(g->errmsg), format, args);
	va_end(args);
	group_say(g, 3, "%s: no more changes until this daemon is restarted",
		  g->errmsg);
}

/* SQLite keeps writing to a file that was deleted, but no start would find it. */
bool group_has_lost_store(struct group *g)
{
	if (pthread_mutex_trylock(&g->store_files_lock) != 0)
		return false;
	const unsigned files = store_files(g->dir);
	const bool has_lost = (g->store_files & ~files) != 0;

	g->store_files |= files;
	pthread_mutex_unlock(&g->store_files_lock);
	return has_lost;
}

void group_fail_removed(struct group *g, const char *what)
{
	group_fail(g, "the %s was removed (" GROUP_BACKUP_ADVICE ")", what);
}

void group_set_time(struct group *g, uint64_t now_ms)
{
	if (now_ms > g->now_ms)
		g->now_ms = now_ms;
}
