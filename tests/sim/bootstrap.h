/* SPDX-License-Identifier: MIT */
/* sim bootstrap N_SEEDS [PLANTED_FAULT] */
#ifndef TESTS_SIM_BOOTSTRAP_H
#define TESTS_SIM_BOOTSTRAP_H

#include <stdint.h>

int bootstrap_main(uint64_t first_seed, int argc, char **argv);

#endif
