/* SPDX-License-Identifier: MIT */
#include "fs/cli/progress.h"

#include "fs/cli/nodes.h"
#include "gossip/base/duration.h"
#include "gossip/base/text.h"

#define SMOOTH 0.2 /* weight of the latest reading in the average */

void progress_sample(struct progress *p, long long finishes, uint64_t now_ms)
{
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
}

void progress_read(struct progress *p, const json_t *document, uint64_t now_ms)
{
	const json_t *events = json_object_get(document, "events");
	/* A queue's document has its counts itself. */
	const json_t *top = json_object_get(document, "top_level");

	progress_sample(p, nodes_number(events, "finishes"), now_ms);
	p->left = nodes_number(document, "keys") -
		  nodes_number(document, "parked");
	p->has_delayed =
		nodes_number(top != NULL ? top : document, "delayed") > 0;
}

void progress_put_left(long long left, double rate, struct text *out)
{
	char time[DURATION_TEXT_SIZE];

	if (rate > 0 && rate * 1e6 >= (double)left)
		text_printf(out, ", %s left",
			    duration_round((double)left / rate, time));
}

void progress_put(const struct progress *p, struct text *out)
{
	if (p->done + p->left == 0)
		return;
	text_printf(out, "%lld of %lld done", p->done,
		    p->done + p->failed + p->left);
	if (p->failed > 0)
		text_printf(out, ", %lld failed", p->failed);
	if (p->rate < 0 || p->left == 0)
		return;
	text_printf(out, ", %.1f a second", p->rate);
	if (!p->has_delayed)
		progress_put_left(p->left, p->rate, out);
}
