/* SPDX-License-Identifier: MIT */
/* Logs when a condition (health.h) begins and ends.
 *
 * The conditions of this node and of the cluster are evaluated after membership
 * changes. Those about keys and jobs need a scan of the queues, so they are
 * evaluated only when a reader of status/ has caused one. Thread: the loop. */
#ifndef FS_STATUS_HEALTH_LOG_H
#define FS_STATUS_HEALTH_LOG_H

#include "fs/status/health.h"

struct facts;

/* Start from {0}. */
struct health_log {
	bool is_active[HEALTH_N_CONDITIONS]; /* as last logged */
	bool has_started; /* the node has been part of a quorum */
	bool is_stale;	  /* the conditions need another evaluation */
	uint64_t rest_ms; /* earliest time of that evaluation */
};

/* Log the conditions that have begun or ended, skipping those for which f lacks
 * the data. needs: the FACTS_... flags with which f was gathered. */
void health_log_update(struct health_log *l, const struct facts *f,
		       unsigned needs);

#endif
