/* SPDX-License-Identifier: MIT */
#include "fs/status/rates.h"

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#define BUCKET_MS     5000
#define N_BUCKETS     12
#define WINDOW_MIN_MS 1000 /* a shorter window would inflate the initial rate */

struct rate {
	uint32_t queue;
	uint64_t total;
	uint64_t began_ms; /* the first success after a minute without any */
	uint64_t newest;   /* the last bucket in use, as time / BUCKET_MS */
	uint32_t counts[N_BUCKETS];
	UT_hash_handle hh;
};

static struct rate *find_rate(const struct rates *all, uint32_t queue)
{
	struct rate *r;

	HASH_FIND(hh, all->by_queue, &queue, sizeof(queue), r);
	return r;
}

/* Get the first bucket of the window that ends at now_ms. */
static uint64_t first_bucket(uint64_t now_ms)
{
	uint64_t last = now_ms / BUCKET_MS;

	return last - least(last, N_BUCKETS - 1);
}

static uint64_t sum_window(const struct rate *r, uint64_t now_ms)
{
	uint64_t n = 0;

	for (uint64_t b = first_bucket(now_ms); b <= r->newest; b++)
		n += r->counts[b % N_BUCKETS];
	return n;
}

static void add_successes(struct rate *r, uint64_t n, uint64_t now_ms)
{
	uint64_t bucket = now_ms / BUCKET_MS;

	if (sum_window(r, now_ms) == 0)
		r->began_ms = now_ms;
	for (uint64_t i = least(bucket - r->newest, N_BUCKETS); i > 0; i--)
		r->counts[(r->newest + i) % N_BUCKETS] = 0;
	r->newest = bucket;
	r->counts[bucket % N_BUCKETS] += (uint32_t)n;
}

void rates_finish(struct rates *all)
{
	HASH_FREE_ALL(all->by_queue);
}

void rates_note(struct rates *all, uint32_t queue, uint64_t total,
		uint64_t now_ms)
{
	struct rate *r = find_rate(all, queue);

	if (r == NULL) {
		r = xcalloc(1, sizeof(*r));
		r->queue = queue;
		HASH_ADD(hh, all->by_queue, queue, sizeof(r->queue), r);
	} else if (total > r->total) {
		add_successes(r, total - r->total, now_ms);
	}
	r->total = total;
}

void rates_forget(struct rates *all, uint32_t queue)
{
	struct rate *r = find_rate(all, queue);

	if (r == NULL)
		return;
	HASH_DEL(all->by_queue, r);
	free(r);
}

double rates_get(const struct rates *all, uint32_t queue, uint64_t now_ms)
{
	const struct rate *r = find_rate(all, queue);

	if (r == NULL)
		return 0;
	uint64_t ms = least(now_ms - r->began_ms,
			    now_ms - first_bucket(now_ms) * BUCKET_MS);

	return (double)sum_window(r, now_ms) * 1000 /
	       (double)(ms > WINDOW_MIN_MS ? ms : WINDOW_MIN_MS);
}
