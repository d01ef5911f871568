/* SPDX-License-Identifier: MIT */
#include "fs/ctl/throttle.h"

#include "gossip/base/util.h"

#define SHARE_PERCENT 40 /* of one processor */

/* Update the idle time that the event loop owes to keep its processor use at
 * SHARE_PERCENT. */
static void update_idle_debt(struct throttle *t, struct load_sample now)
{
	uint64_t used_us = now.cpu_us - t->last.cpu_us;
	uint64_t owed_us = t->debt_us + used_us * 100 / SHARE_PERCENT;
	uint64_t paid_us = least(now.now_us - t->last.now_us, owed_us);

	t->debt_us = least(owed_us - paid_us, THROTTLE_MAX_US);
	t->last = now;
}

bool throttle_admit(struct throttle *t, struct load_sample now)
{
	update_idle_debt(t, now);
	if (t->resume_us == 0)
		t->resume_us = now.now_us + THROTTLE_MAX_US;
	if (now.is_overloaded && t->debt_us > 0 && now.now_us < t->resume_us)
		return false;
	t->resume_us = 0;
	return true;
}
