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

#define LINE_ROWS 3 /* that one line may take */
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

/* Return how many bytes of line go into a row of width characters. The row ends
 * before a blank, if there is one near its end. */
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

/* Returns how many of n_rows are left. */
static size_t draw_line(struct span line, size_t width, size_t n_rows)
{
	for (int i = 0; i < LINE_ROWS && n_rows > 0 && (i == 0 || line.len > 0);
	     i++, n_rows--) {
		const char *indent = i > 0 ? INDENT : "";
		size_t n = fitting_bytes(line, width - strlen(indent));

		/* Clearing first keeps the character in the last column. */
		printf("\033[K%s%.*s\n", indent, (int)n, line.at);
		line = span_trim(span_after(line, n));
	}
	return n_rows;
}

/* Clearing row by row, and the rest of the screen at the end, avoids flicker. The
 * terminal cuts what characters of double width push over the edge. */
void screen_draw(const struct text *frame)
{
	const struct winsize size = size_of_screen();
	struct span rest = {frame->base, frame->len};
	size_t n_rows = size.ws_row - 1U;

	printf("\033[?7l\033[H");
	while (rest.len > 0 && n_rows > 0) {
		const char *end = memchr(rest.at, '\n', rest.len);
		size_t n = end != NULL ? (size_t)(end - rest.at) : rest.len;

		n_rows = draw_line((struct span){rest.at, n}, size.ws_col,
				   n_rows);
		rest = span_after(rest, n + (end != NULL));
	}
	printf("\033[J\033[?7h");
	(void)fflush(stdout); /* the caller asks ferror() */
}

/* ---- Keys ---- */

/* Let the terminal pass on each key at once. False: it is not ours to change. */
static bool take_keys(struct termios *before)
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

/* Wait for the time, for q, or for a signal, which stays pending. Returns whether
 * it was q. */
static bool await_q(const sigset_t *signals, uint64_t ms, int keys)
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

/* Only this function changes the terminal's mode. Signals that would leave it
 * changed are blocked until it is restored. */
bool screen_await_end(const sigset_t *ends, uint64_t ms, bool has_keys)
{
	sigset_t signals = *ends;
	sigset_t mask;
	struct termios before;

	sigaddset(&signals, SIGTSTP);
	sigaddset(&signals, SIGQUIT);
	sigaddset(&signals, SIGHUP);
	sigprocmask(SIG_BLOCK, &signals, &mask);
	has_keys = has_keys && take_keys(&before);
	bool is_q = await_q(&signals, ms, has_keys ? STDIN_FILENO : -1);

	if (has_keys)
		tcsetattr(STDIN_FILENO, TCSANOW, &before);
	sigprocmask(SIG_SETMASK, &mask, NULL);
	return is_q || sigtimedwait(ends, NULL, &(struct timespec){0}) > 0;
}
