/* SPDX-License-Identifier: MIT */
/* Prints the command that repeats a run of the simulator, if that run fails. */
#ifndef TESTS_SIM_REPLAY_H
#define TESTS_SIM_REPLAY_H

/* Print the command when this process exits with status 1, aborts or crashes. Its
 * children print nothing. */
void replay_init(void);

/* Set the command to "sim", head, the words and tail. All are copied. */
void replay_set(const char *head, int n_words, char *const *words,
		const char *tail);

#endif
