/* SPDX-License-Identifier: MIT */
#ifndef TESTS_SIM_NODE_FLOW_H
#define TESTS_SIM_NODE_FLOW_H

#include <stdint.h>

/* Run `sim flow`; argv[0] is "flow". Returns the exit status. */
int flow_main(uint64_t seed, int argc, char **argv);

#endif
