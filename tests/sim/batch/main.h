/* SPDX-License-Identifier: MIT */
/* The subcommand `sim batch`; see world.h. */
#ifndef TESTS_SIM_BATCH_MAIN_H
#define TESTS_SIM_BATCH_MAIN_H

int batch_main(int argc, char **argv);

#endif
