/* SPDX-License-Identifier: MIT */
#include "fs/cli/outage.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/daemon/mount/mounts.h"
#include "fs/daemon/mount/starting.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* The pause between two looks is a tenth of the time waited, within these bounds. */
#define PAUSE_MIN_MS 100
#define PAUSE_MAX_MS 1000
#define ASK_MS	     1000 /* timeout of one look, because the daemon may hang */

struct outage outage_begin(const char *verb, const char *dir)
{
	uint64_t now_ms = boot_ms();

	return (struct outage){.verb = verb,
			       .dir = dir,
			       .limit_ms = OUTAGE_LIMIT_MS,
			       .unmounted_limit_ms = OUTAGE_BRIEF_MS,
			       .since_ms = now_ms,
			       .mounted_ms = now_ms};
}

/* A daemon that was started with --no-wait answers EAGAIN until it is ready. */
bool outage_explains(const char *dir, int rc)
{
	return rc == -ENOTCONN || rc == -ECONNABORTED || rc == -EAGAIN ||
	       (rc == -ENOENT && mounts_ring_at(dir) < 0);
}

bool outage_is_too_long(struct outage *o)
{
	bool is_mounted =
		mounts_ring_at(o->dir) >= 0 || starting_pid(o->dir) != 0;
	uint64_t now_ms = boot_ms();
	char limit[DURATION_TEXT_SIZE];

	if (is_mounted)
		o->mounted_ms = now_ms;
	if (now_ms - o->since_ms < o->limit_ms &&
	    now_ms - o->mounted_ms < o->unmounted_limit_ms)
		return false;
	if (o->verb != NULL && is_mounted) {
		duration_format(o->limit_ms, limit, sizeof(limit));
		cli_say(o->verb, "'%s': no daemon has become ready within %s",
			o->dir, limit);
	} else if (o->verb != NULL) {
		cli_say(o->verb, "'%s': it was unmounted", o->dir);
	}
	return true;
}

static bool is_ready(const char *dir)
{
	if (mounts_ring_at(dir) < 0)
		return false;
	char *path = xasprintf("%s/status/state", dir);
	struct text state = {0};
	int rc = nodes_read_file(&(struct cli_mount){.fd = -1}, path, ASK_MS,
				 &state);

	text_add(&state, "", 1);
	bool is = rc == 0 && strcmp(state.base, "ready\n") == 0;

	text_finish(&state);
	free(path);
	return is;
}

static int pause_ms(const struct outage *o, uint64_t end_ms)
{
	uint64_t now_ms = boot_ms();
	uint64_t ms = most((now_ms - o->since_ms) / 10, PAUSE_MIN_MS);

	return (int)least(least(ms, PAUSE_MAX_MS),
			  end_ms - least(end_ms, now_ms));
}

/* Pause first, because a daemon that is about to exit may still say that it is ready. */
int outage_wait(struct outage *o, uint64_t end_ms, struct pollfd wake)
{
	do {
		if (poll(&wake, 1, pause_ms(o, end_ms)) > 0)
			return -EINTR;
		if (boot_ms() >= end_ms)
			return -ETIMEDOUT;
		if (is_ready(o->dir))
			return 0;
	} while (!outage_is_too_long(o));
	return -ENOTCONN;
}
