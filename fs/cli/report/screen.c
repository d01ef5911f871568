/* SPDX-License-Identifier: MIT */
#include "fs/cli/report/screen.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define LINE_ROWS 3 /* a line of a table wraps to at most this many rows */
#define INDENT	  "    "

bool screen_is_there(void)
{
	const char *term = getenv("TERM");

	return isatty(STDOUT_FILENO) && term != NULL &&
	       strcmp(term, "dumb") != 0;
}

static struct winsize size_of_screen(void)
{
	struct winsize size;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_row < 2 ||
	    size.ws_col < 2 * strlen(INDENT))
		return (struct winsize){.ws_row = 24, .ws_col = 80};
	return size;
}

size_t screen_rows(void)
{
	return size_of_screen().ws_row;
}

size_t screen_columns(void)
{
	return size_of_screen().ws_col;
}

/* ---- Drawing ---- */

/* Return how many bytes of the UTF-8 text line fit in a row of width characters. A
 * longer line is broken at a space, if the last quarter of the row has one. */
static size_t fitting_bytes(struct span line, size_t width)
{
	size_t n = 0;
	size_t blank = 0;

	for (size_t used = 0; n < line.len; n++) {
		if (line.at[n] == ' ' && used > width * 3 / 4)
			blank = n;
		if ((line.at[n] & 0xc0) != 0x80 && used++ == width)
			return blank != 0 ? blank : n;
	}
	return n;
}

/* Wrap line at width, on at most n_rows rows, and draw them if is_drawn is set. Returns
 * the number of rows used. */
static size_t wrap_line(struct span line, size_t width, size_t n_rows,
			bool is_drawn)
{
	size_t i = 0;

	for (; i < n_rows && (i == 0 || line.len > 0); i++) {
		const char *indent = i > 0 ? INDENT : "";
		size_t n = fitting_bytes(line, width - strlen(indent));

		/* Clear the row before printing. Clearing afterwards would erase a
		 * character in the last column. */
		if (is_drawn)
			printf("\033[K%s%.*s\n", indent, (int)n, line.at);
		line = span_trim(span_after(line, n));
	}
	return i;
}

/* Remove the first line from rest, and return it without its newline. */
static struct span take_line(struct span *rest)
{
	const char *end = memchr(rest->at, '\n', rest->len);
	struct span line = {rest->at,
			    end != NULL ? (size_t)(end - rest->at) : rest->len};

	*rest = span_after(*rest, line.len + (end != NULL));
	return line;
}

size_t screen_height(const struct text *text, bool is_summary)
{
	const size_t width = screen_columns();
	struct span rest = {text->base, text->len};
	size_t n_rows = 0;

	while (rest.len > 0)
		n_rows += wrap_line(take_line(&rest), width,
				    is_summary ? SIZE_MAX : LINE_ROWS, false);
	return n_rows;
}

/* Clearing row by row, and the rest of the screen at the end, avoids flicker. Automatic
 * wrapping is turned off, so that the terminal truncates a row that double-width
 * characters make too long. */
void screen_draw(const struct text *frame)
{
	const struct winsize size = size_of_screen();
	struct span rest = {frame->base, frame->len};
	size_t n_rows = size.ws_row - 1U;
	size_t line_rows = n_rows;

	printf("\033[?7l\033[H");
	while (rest.len > 0 && n_rows > 0) {
		struct span line = take_line(&rest);

		if (line.len == 0)
			line_rows = LINE_ROWS;
		n_rows -= wrap_line(line, size.ws_col, least(line_rows, n_rows),
				    true);
	}
	printf("\033[J\033[?7h");
	(void)fflush(stdout); /* the caller checks ferror() */
}

/* ---- Keyboard input ---- */

/* Turn off line buffering and echo on stdin, and save the old mode in *before. Returns
 * false if stdin is not a terminal on which this process is in the foreground. */
static bool enter_cbreak_mode(struct termios *before)
{
	if (tcgetpgrp(STDIN_FILENO) != getpgrp() ||
	    tcgetattr(STDIN_FILENO, before) < 0)
		return false;
	struct termios raw = *before;

	raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	raw.c_cc[VMIN] = 1;
	raw.c_cc[VTIME] = 0;
	return tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0;
}

/* Wait up to ms for "q" on the descriptor keys (-1: none), or for one of signals, which
 * stays pending. Returns whether "q" was pressed. */
static bool wait_for_quit_key(const sigset_t *signals, uint64_t ms, int keys)
{
	struct pollfd p[] = {
		{.fd = signalfd(-1, signals, SFD_CLOEXEC), .events = POLLIN},
		{.fd = keys, .events = POLLIN}};
	uint64_t now_ms = boot_ms();
	uint64_t end_ms = now_ms + ms;
	char key = 0;

	for (; key != 'q' && p[0].revents == 0 && now_ms < end_ms;
	     now_ms = boot_ms())
		if (poll(p, 2, (int)(end_ms - now_ms)) > 0 &&
		    p[1].revents != 0 && read(keys, &key, 1) <= 0)
			p[1].fd = -1;
	if (p[0].fd >= 0)
		close(p[0].fd);
	return key == 'q';
}

/* The terminal's mode is changed only during this call. Signals that would stop or kill
 * the process are blocked until the mode is restored. */
bool screen_await_end(const sigset_t *ends, uint64_t ms, bool has_keys)
{
	sigset_t signals = *ends;
	sigset_t mask;
	struct termios before;

	sigaddset(&signals, SIGTSTP);
	sigaddset(&signals, SIGQUIT);
	sigaddset(&signals, SIGHUP);
	sigprocmask(SIG_BLOCK, &signals, &mask);
	has_keys = has_keys && enter_cbreak_mode(&before);
	bool is_q =
		wait_for_quit_key(&signals, ms, has_keys ? STDIN_FILENO : -1);

	if (has_keys)
		tcsetattr(STDIN_FILENO, TCSANOW, &before);
	sigprocmask(SIG_SETMASK, &mask, NULL);
	return is_q || sigtimedwait(ends, NULL, &(struct timespec){0}) > 0;
}
