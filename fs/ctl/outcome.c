/* SPDX-License-Identifier: MIT */
#include "fs/ctl/outcome.h"

#include <errno.h>
#include <string.h>

#include "fs/keys/attempts.h"

int outcome_parse(const struct record *r, struct ring_op *op)
{
	struct span status = record_get(r, "status");
	struct span tail = record_get(r, "stderr");
	struct span name = record_get(r, "cause");
	enum ring_cause cause = ring_cause_parse(name.at, name.len);
	uint64_t outcome = record_number(r, "outcome");
	uint64_t blame = record_number(r, "blame");
	int sign = status.len > 0 && span_take(&status, "-") ? -1 : 1;
	int n = 0;

	for (size_t i = 0; i < status.len; i++) {
		if (status.at[i] < '0' || status.at[i] > '9' || i == 4)
			return -EINVAL;
		n = n * 10 + (status.at[i] - '0');
	}
	if (tail.len > RING_STDERR_MAX)
		tail = span_after(tail, tail.len - RING_STDERR_MAX);
	if (outcome >= RING_N_OUTCOMES || blame >= N_BLAMES ||
	    cause > RING_CAUSE_WORKER_DIED ||
	    (tail.len > 0 && memchr(tail.at, '\0', tail.len) != NULL))
		return -EINVAL;
	if (record_number(r, "running") != 0)
		attempts_require_running(op);
	op->args.outcome = (uint8_t)outcome;
	op->args.cause = (uint8_t)cause;
	op->args.blame = (uint8_t)blame;
	op->args.is_spent = record_number(r, "spent") != 0;
	op->args.status = (int16_t)(sign * n);
	op->args.stderr_tail = (struct ring_bytes){tail.at, tail.len};
	return 0;
}
