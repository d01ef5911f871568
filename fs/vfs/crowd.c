/* SPDX-License-Identifier: MIT */
#include "fs/vfs/crowd.h"

#include "gossip/base/util.h"

enum {
	RETRIES_PER_MS = 5, /* how many callers join a batch in a millisecond */
	JOIN_US = 30,	    /* the least time in which one passes the lock */
	/* A prompt thread is back within this time, or within that of a commit. A longer one
	 * would make the others wait for threads that do work between their calls. */
	PROMPT_US = 2000,
	FIRST_COMMIT_US = 1000,
	/* After this time, assume that the timed change will get no result. */
	SENDER_US = 1000000,
};

static uint64_t commit_us(const struct crowd *c)
{
	return c->commit_us != 0 ? c->commit_us : FIRST_COMMIT_US;
}

/* Find the record of tid. A new one replaces the oldest. */
static struct regular *regular_of(struct crowd *c, pid_t tid)
{
	struct regular *oldest = c->regulars;

	for (size_t i = 0; i < CROWD_PROMPT_MAX; i++) {
		struct regular *r = &c->regulars[i];

		if (r->tid == tid)
			return r;
		if (r->joined_us < oldest->joined_us)
			oldest = r;
	}
	*oldest = (struct regular){.tid = tid};
	return oldest;
}

void crowd_on_join(struct crowd *c, pid_t tid, uint64_t now_us)
{
	struct regular *r = regular_of(c, tid);

	r->joined_us = now_us;
	r->is_prompt = r->left_us != 0 &&
		       now_us - r->left_us < most(commit_us(c), PROMPT_US);
	c->last_tid = tid;
}

/* Count the prompt threads that have not missed several commits since. Return 0 if it does
 * not pay to wait for them. */
static unsigned count_awaited(const struct crowd *c, uint64_t now_us)
{
	unsigned n = 0;

	for (size_t i = 0; i < CROWD_PROMPT_MAX; i++)
		n += c->regulars[i].is_prompt &&
		     now_us - c->regulars[i].joined_us <
			     3 * commit_us(c) + PROMPT_US;
	bool is_few = most(n, c->n_retries) < CROWD_PROMPT_MAX &&
		      (uint64_t)n * JOIN_US <= commit_us(c);

	return n > 1 && is_few ? n : 0;
}

uint8_t crowd_cork_ms(const struct crowd *c)
{
	return (uint8_t)least(c->n_retries / RETRIES_PER_MS, CROWD_CORK_MAX_MS);
}

static void send_batch(struct crowd *c, pid_t tid, uint64_t now_us)
{
	c->n_corked = 0;
	if (c->sender == 0 || now_us - c->sent_us > SENDER_US) {
		c->sender = tid;
		c->sent_us = now_us;
	}
}

uint8_t crowd_on_submit(struct crowd *c, pid_t tid, uint64_t now_us)
{
	unsigned n_awaited = count_awaited(c, now_us);

	if (++c->n_corked >= (n_awaited > 0 ? n_awaited : c->n_retries / 2)) {
		send_batch(c, tid, now_us);
		return 0;
	}
	if (n_awaited == 0)
		return crowd_cork_ms(c);
	/* Some of them may still wait for the last commit. */
	return (uint8_t)least((commit_us(c) + PROMPT_US) / 1000 + 1,
			      CROWD_CORK_MAX_MS);
}

void crowd_on_result(struct crowd *c, pid_t tid, uint64_t now_us)
{
	if (tid != c->sender)
		return;
	/* A single stall of the disk should hardly count. */
	uint64_t took_us = least(now_us - c->sent_us, 2 * commit_us(c));

	c->commit_us = most((7 * commit_us(c) + took_us) / 8, JOIN_US);
	c->sender = 0;
}

void crowd_on_leave(struct crowd *c, pid_t tid, uint64_t now_us)
{
	for (size_t i = 0; i < CROWD_PROMPT_MAX; i++)
		if (c->regulars[i].tid == tid)
			c->regulars[i].left_us = now_us;
}
