/* SPDX-License-Identifier: MIT */
/* The workload of `sim nodes --reuse`: all nodes submit the same few names. */
#ifndef TESTS_SIM_QUEUE_REUSE_H
#define TESTS_SIM_QUEUE_REUSE_H

#include "tests/sim/node.h"

void reuse_run(void); /* EVENT_PRODUCE */
/* Check a change of a key in a queue, in the order of the log. */
void reuse_on_key(const struct ring_key *key, bool is_removed);
void reuse_print(void);

#endif
