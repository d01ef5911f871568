/* SPDX-License-Identifier: MIT */
/* A burst of large notes on slow links and disks; see node_burst.c. */
#ifndef TESTS_SIM_NODE_BURST_H
#define TESTS_SIM_NODE_BURST_H

#include <stdint.h>

int burst_main(uint64_t seed, int argc);

#endif
