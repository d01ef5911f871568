/* SPDX-License-Identifier: MIT */
#include "tests/sim/replay.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char line[1024];
static pid_t main_pid;

static void print_line(void)
{
	if (getpid() == main_pid &&
	    write(STDERR_FILENO, line, strlen(line)) < 0)
		_exit(1);
}

static void on_end(int status, void *data)
{
	(void)data;
	(void)fflush(stdout);
	if (status == 1)
		print_line();
}

static void on_crash(int signum)
{
	print_line();
	(void)raise(signum);
}

void replay_init(void)
{
	const struct sigaction crash = {.sa_handler = on_crash,
					.sa_flags = SA_RESETHAND};

	main_pid = getpid();
	on_exit(on_end, NULL);
	sigaction(SIGABRT, &crash, NULL);
#ifndef __SANITIZE_ADDRESS__ /* The sanitizer's own report says more. */
	sigaction(SIGSEGV, &crash, NULL);
#endif
}

static void append(const char *separator, const char *text)
{
	size_t len = strlen(line);

	(void)snprintf(line + len, sizeof(line) - len, "%s%s", separator, text);
}

void replay_set(const char *head, int n_words, char *const *words,
		const char *tail)
{
	(void)snprintf(line, sizeof(line), "to repeat it: sim %s", head);
	for (int i = 0; i < n_words; i++)
		append(" ", words[i]);
	if (tail[0] != '\0')
		append(" ", tail);
	append("", "\n");
}
