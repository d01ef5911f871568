/* SPDX-License-Identifier: MIT */
#include "fs/status/health_log.h"

#include "fs/log/log.h"
#include "fs/status/facts.h"

static void log_change(const struct health_row *row, const char *details)
{
	if (details == NULL)
		log_info("condition %s has ended", row->name);
	else
		log_warning("condition %s has begun: %s", row->name,
			    details[0] != '\0' ? details : row->message);
}

/* Return whether new conditions should be logged. Those during startup and
 * shutdown need no attention, and a failed startup logs its own message. */
static bool is_in_service(struct health_log *l, const struct health *h)
{
	l->has_started |= h->details[HEALTH_JOINING] == NULL &&
			  h->details[HEALTH_ISOLATED] == NULL;
	return l->has_started && h->details[HEALTH_STOPPING] == NULL;
}

void health_log_update(struct health_log *l, const struct facts *f,
		       unsigned needs)
{
	struct health h;

	if ((needs & FACTS_MEMBERS) != FACTS_MEMBERS)
		return;
	facts_health(f, &h);
	bool may_begin = is_in_service(l, &h);

	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		bool is_active = h.details[i] != NULL;
		bool is_known = health_rows[i].scope != HEALTH_OF_WORK ||
				needs & FACTS_QUEUES;

		if (!is_known || is_active == l->is_active[i] ||
		    (is_active && !may_begin))
			continue;
		l->is_active[i] = is_active;
		log_change(&health_rows[i], h.details[i]);
	}
	health_finish(&h);
}
