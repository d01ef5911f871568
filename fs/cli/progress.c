/* SPDX-License-Identifier: MIT */
#include "fs/cli/progress.h"

#include "fs/cli/nodes.h"
#include "gossip/base/text.h"

#define SMOOTH 0.2 /* weight of the latest reading in the average */

void progress_read(struct progress *p, const json_t *document, uint64_t now_ms)
{
	const json_t *events = json_object_get(document, "events");
	long long finishes = nodes_number(events, "finishes");
	long long n = finishes - p->finishes;

	/* The counter went back: there is a new daemon. */
	if (p->read_ms == 0 || n < 0) {
		p->rate = -1;
		n = 0;
	} else if (now_ms > p->read_ms) {
		double rate = (double)n * 1000 / (double)(now_ms - p->read_ms);
		p->rate = p->rate < 0 ? rate
				      : p->rate + (rate - p->rate) * SMOOTH;
	}
	p->done += n;
	p->finishes = finishes;
	p->read_ms = now_ms;
	p->left = nodes_number(document, "keys") -
		  nodes_number(document, "parked");
}

static void put_time(double s, struct text *out)
{
	if (s < 120)
		text_printf(out, "%.0f s", s);
	else if (s < 7200)
		text_printf(out, "%.0f min", s / 60);
	else
		text_printf(out, "%.0f h", s / 3600);
}

void progress_put(const struct progress *p, struct text *out)
{
	if (p->done + p->left == 0)
		return;
	text_printf(out, "%lld of %lld done", p->done, p->done + p->left);
	if (p->rate < 0 || p->left == 0)
		return;
	text_printf(out, ", %.1f a second", p->rate);
	if (p->rate * 1e6 < (double)p->left)
		return; /* practically no progress */
	text_puts(out, ", ");
	put_time((double)p->left / p->rate, out);
	text_puts(out, " left");
}
