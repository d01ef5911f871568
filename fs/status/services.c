/* SPDX-License-Identifier: MIT */
/* Finds the services and the elections whose command has failed, and writes service_reason. */
#include "fs/status/facts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#define SERVICES_NAMED 5

static bool is_vacant(const struct facts_service *s)
{
	return s->is_marked && s->n_leaders == 0;
}

/* Reports name only the first services. Those must be the same on all nodes, and must
 * include the ones that run nowhere. */
static int compare_services(const void *left, const void *right)
{
	const struct facts_service *a = left, *b = right;

	if (is_vacant(a) != is_vacant(b))
		return is_vacant(a) ? -1 : 1;
	return strcmp(a->name, b->name);
}

void facts_gather_services(struct facts *f, const struct ring *r)
{
	const struct ring_election *e = NULL;
	uint64_t now_us = wall_us();
	size_t cap = 0;

	f->services = NULL;
	f->n_services = f->n_vacant = 0;
	while ((e = ring_next_election(r, e)) != NULL) {
		uint32_t n = ring_election_failures(e, now_us);

		if (n == 0 && !e->is_service)
			continue;
		f->services = xgrown(f->services, f->n_services, &cap,
				     sizeof(*f->services));
		f->services[f->n_services] =
			(struct facts_service){.name = e->name,
					       .n_failures = n,
					       .status = e->failures.status,
					       .n_leaders = e->n_leaders,
					       .is_marked = e->is_service};
		f->n_vacant += is_vacant(&f->services[f->n_services++]);
	}
	if (f->n_services > 0)
		qsort(f->services, f->n_services, sizeof(*f->services),
		      compare_services);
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
