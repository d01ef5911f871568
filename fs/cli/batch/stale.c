/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/stale.h"

#include <assert.h>
#include <string.h>

int64_t stale_skew(uint64_t before_us, uint64_t stamp_us, uint64_t after_us)
{
	if (stamp_us > after_us)
		return (int64_t)(stamp_us - after_us);
	return stamp_us < before_us ? -(int64_t)(before_us - stamp_us) : 0;
}

uint64_t stale_changed_us(uint64_t mtime_us, uint64_t ctime_us, uint64_t now_us,
			  bool is_own)
{
	return mtime_us > now_us || (is_own && ctime_us > mtime_us) ? ctime_us
								    : mtime_us;
}

/* Convert a time of the log into one of our clock. */
static int64_t ours(const struct stale_view *v, uint64_t log_us)
{
	return (int64_t)log_us - v->skew_us;
}

bool stale_is_after(const struct stale_view *v, uint64_t changed_us,
		    uint64_t ended_us)
{
	return changed_us != 0 && (int64_t)changed_us > ours(v, ended_us);
}

bool stale_is_batch(const struct stale_view *v, uint64_t changed_us)
{
	return !v->is_running &&
	       (v->is_fresh || stale_is_after(v, changed_us, v->ended_us));
}

bool stale_is_earlier(const struct stale_view *v, uint64_t ended_us)
{
	return ours(v, ended_us) <= (int64_t)v->began_us;
}

bool stale_is_result(const struct stale_view *v, const struct stale_result *r)
{
	assert(r->ended_us != 0);
	if (stale_is_after(v, r->own_us, r->ended_us))
		return true;
	return stale_is_earlier(v, r->ended_us) &&
	       ((v->retries_failed && r->has_failed) ||
		stale_is_batch(v, r->shared_us));
}

bool stale_is_own(const char *argument, const char *item)
{
	const char *slash = strrchr(item, '/');
	const char *base = slash != NULL && slash[1] != '\0' ? slash + 1 : item;
	const char *dot = strrchr(base, '.');
	size_t len =
		dot != NULL && dot > base ? (size_t)(dot - base) : strlen(base);

	return memmem(argument, strlen(argument), base, len) != NULL;
}
