/* SPDX-License-Identifier: MIT */
#include "ring/log/lag.h"

#include "gossip/base/util.h"

/* Has a committed entry been waiting to be applied for LAG_APPLY_MS? */
static bool is_behind(struct lag *lag, const struct lag_view *view,
		      uint64_t now_ms)
{
	if (view->applied >= least(lag->target, view->committed)) {
		lag->target = view->committed;
		lag->target_ms = now_ms;
	}
	return now_ms - lag->target_ms >= LAG_APPLY_MS;
}

void lag_update(struct lag *lag, const struct lag_view *view, uint64_t now_ms)
{
	uint64_t durable = least(view->applied, view->stored);
	uint64_t progress = durable + view->n_snapshot_steps;
	bool is_moving = progress != lag->progress ||
			 durable >= view->committed ||
			 (view->is_candidate && !lag->is_stalled);

	lag->progress = progress;
	if (lag->progress_ms == 0 || (is_moving && !view->is_full))
		lag->progress_ms = now_ms;
	lag->is_stalled = (is_behind(lag, view, now_ms) || view->is_full ||
			   lag->is_stalled) &&
			  now_ms - lag->progress_ms >= LAG_STALL_MS;
}
