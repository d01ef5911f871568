/* SPDX-License-Identifier: MIT */
#include "fs/daemon/dirs.h"

#include "fs/vfs/dir.h"

extern const struct dir dir_peers, dir_status, dir_ctl, dir_leaders,
	dir_leading, dir_scratch, dir_output, dir_edit;

const struct dir *const daemon_dirs[TREE_N_DIRS] = {
	[TREE_KEYS] = &dir_keys,
	[TREE_OWNED] = &dir_owned,
	[TREE_RECOVER] = &dir_recover,
	[TREE_RELEASE] = &dir_release,
	[TREE_PARKED] = &dir_parked,
	[TREE_DONE] = &dir_done,
	[TREE_SUBMIT] = &dir_submit,
	[TREE_PEERS] = &dir_peers,
	[TREE_ROUTE] = &dir_route,
	[TREE_STATUS] = &dir_status,
	[TREE_CTL] = &dir_ctl,
	[TREE_LEADERS] = &dir_leaders,
	[TREE_LEADING] = &dir_leading,
	[TREE_MODEL] = &dir_model,
	[TREE_EVENTS] = &dir_events,
	[TREE_CALL] = &dir_call,
	[TREE_SERVE] = &dir_serve,
	[TREE_SCRATCH] = &dir_scratch,
	[TREE_CALL_CMD] = &dir_call_cmd,
	[TREE_QUEUES] = &dir_queues,
	[TREE_NEXT] = &dir_next,
	[TREE_DRAFT] = &dir_draft,
	[TREE_QUEUE_STATUS] = &dir_queue_status,
	[TREE_OUTPUT] = &dir_output,
	[TREE_EDIT] = &dir_edit,
	[TREE_ATTEMPTS] = &dir_attempts,
	[TREE_ATTEMPT] = &dir_attempt,
	[TREE_TAKE] = &dir_take,
	[TREE_QUEUE_ROUTE] = &dir_queue_route,
};
