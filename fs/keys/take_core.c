/* SPDX-License-Identifier: MIT */
#include "fs/keys/take_core.h"

#include <assert.h>

static unsigned cancel_or_return_key(struct take_core *core)
{
	enum take_state state = core->state;

	if (state == TAKE_IDLE || state == TAKE_DELIVERED)
		return 0;
	core->state = TAKE_IDLE;
	return state == TAKE_ASKING ? TAKE_CANCEL : TAKE_RETURN;
}

static unsigned on_poll_or_read(struct take_core *core, bool is_read,
				uint64_t now_ms)
{
	unsigned actions = 0;

	if (core->state == TAKE_RESERVED && now_ms >= core->until_ms)
		actions = cancel_or_return_key(core);
	if (core->state == TAKE_IDLE) {
		core->state = TAKE_ASKING;
		actions |= TAKE_ASK;
	} else if (core->state == TAKE_RESERVED && is_read) {
		core->state = TAKE_DELIVERED;
		actions |= TAKE_DELIVER;
	}
	return actions;
}

unsigned take_core_step(struct take_core *core, enum take_event event,
			uint64_t now_ms)
{
	if (event == TAKE_ON_POLL || event == TAKE_ON_READ)
		return on_poll_or_read(core, event == TAKE_ON_READ, now_ms);
	if (event == TAKE_ON_WITHDRAW)
		return cancel_or_return_key(core);
	assert(core->state == TAKE_ASKING);
	core->state = event == TAKE_ON_KEY ? TAKE_RESERVED : TAKE_IDLE;
	core->until_ms = now_ms + TAKE_RESERVED_MS;
	return 0;
}
