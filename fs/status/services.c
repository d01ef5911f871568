/* SPDX-License-Identifier: MIT */
/* Finds the elections whose command has failed, and writes service_reason. */
#include "fs/status/facts.h"

#include <inttypes.h>

#include "gossip/base/util.h"

#define SERVICES_NAMED 5

void facts_gather_services(struct facts *f, const struct ring *r)
{
	const struct ring_election *e = NULL;
	uint64_t now_us = wall_us();
	size_t cap = 0;

	f->services = NULL;
	f->n_services = 0;
	while ((e = ring_next_election(r, e)) != NULL) {
		uint32_t n = ring_election_failures(e, now_us);

		if (n == 0)
			continue;
		f->services = xgrown(f->services, f->n_services, &cap,
				     sizeof(*f->services));
		f->services[f->n_services++] =
			(struct facts_service){.name = e->name,
					       .n_failures = n,
					       .status = e->failures.status};
	}
}

void facts_put_service_reason(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_services; i++) {
		const struct facts_service *s = &f->services[i];

		if (s->n_failures < FACTS_SERVICE_FAILURES ||
		    n++ >= SERVICES_NAMED)
			continue;
		text_puts(out, n > 1 ? "; the service " : "the service ");
		facts_put_argument(out, s->name);
		text_printf(out, " has failed %" PRIu32 " times in a row",
			    s->n_failures);
		if (!f->is_redacted)
			text_printf(out, ", last with status %u", s->status);
	}
	if (n > SERVICES_NAMED)
		text_printf(out, "; and %zu more", n - SERVICES_NAMED);
}
