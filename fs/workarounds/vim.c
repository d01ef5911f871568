/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/vim.h"

/* A save counts as over this long after its last request, because no request marks the
 * end of a failed save. */
#define FAILED_SAVE_MS 5000

void vim_observe(struct vim *v, enum vim_event event, uint64_t now_ms)
{
	switch (event) {
	case VIM_CHECKS:
		v->state = VIM_CHECKED;
		break;
	case VIM_READS:
		if (v->state == VIM_CHECKED)
			v->state = VIM_READ_ONCE;
		else if (v->state == VIM_READ_ONCE)
			v->state = VIM_IDLE;
		break;
	case VIM_WRITES:
		v->state = VIM_SAVING;
		break;
	case VIM_HAS_SAVED:
		v->state = VIM_IDLE;
		break;
	}
	v->until_ms = now_ms + FAILED_SAVE_MS;
}

bool vim_is_saving(const struct vim *v, uint64_t now_ms)
{
	return (v->state == VIM_READ_ONCE || v->state == VIM_SAVING) &&
	       now_ms < v->until_ms;
}
