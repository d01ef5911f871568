/* SPDX-License-Identifier: MIT */
/* The terminal on which `top` draws. */
#ifndef FS_CLI_REPORT_SCREEN_H
#define FS_CLI_REPORT_SCREEN_H

#include <signal.h>
#include <stddef.h>
#include <stdint.h>

struct text;

/* Return whether stdout is a terminal that can move its cursor. */
bool screen_is_there(void);
size_t screen_rows(void);
size_t screen_columns(void);

/* Draw frame over the previous one. Long lines are wrapped. The summary, which ends at the
 * first empty line, is shown in full, and each later line gets at most three rows. Rows
 * below the bottom of the screen are omitted. */
void screen_draw(const struct text *frame);

/* Return how many rows screen_draw() needs for text, which is a summary or later lines. */
size_t screen_height(const struct text *text, bool is_summary);

/* Wait up to ms, and return whether the user asked to quit: with a signal in
 * `ends`, which must be blocked, or by pressing q if has_keys is set. */
bool screen_await_end(const sigset_t *ends, uint64_t ms, bool has_keys);

#endif
