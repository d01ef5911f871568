/* SPDX-License-Identifier: MIT */
/* The text of --help for a verb. */
#include "fs/cli/verb.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#define WIDTH	 72
#define MEANINGS 21 /* column at which an option's description begins */

/* Print the n bytes at s, wrapped at WIDTH columns. The first line continues at
 * column at, the others are indented by indent. */
static void wrap(const char *s, size_t n, int at, int indent)
{
	const char *end = s + n;

	while (s < end) {
		const char *blank = memchr(s, ' ', (size_t)(end - s));
		int word = (int)((blank != NULL ? blank : end) - s);
		if (at > indent && at + 1 + word > WIDTH) {
			putchar('\n');
			printf("%*s", at = indent, "");
		} else if (at > indent) {
			putchar(' ');
			at++;
		}
		printf("%.*s", word, s);
		at += word;
		s += word + (blank != NULL);
	}
	putchar('\n');
}

/* Print s. Each line is a paragraph to wrap, except for lines that begin with a
 * blank. */
static void put_text(const char *s)
{
	while (*s != '\0') {
		size_t n = strcspn(s, "\n");
		if (*s == ' ')
			printf("%.*s\n", (int)n, s);
		else
			wrap(s, n, 0, 0);
		s += n + (s[n] == '\n');
	}
}

static void put_option(char letter, const char *name, const char *value,
		       const char *help)
{
	int at = letter != 0 ? printf("  -%c, ", letter) : printf("      ");

	at += printf("--%s%s%s", name, value != NULL ? " " : "",
		     value != NULL ? value : "");
	if (at + 2 > MEANINGS) {
		putchar('\n');
		at = 0;
	}
	printf("%*s", MEANINGS - at, "");
	wrap(help, strlen(help), MEANINGS, MEANINGS);
}

static void put_usage(const struct cli_verb *v)
{
	const char *before = "Usage:";

	for (const char *s = v->usage; s != NULL;) {
		size_t n = strcspn(s, "\n");
		printf("%s ringfs %s %.*s\n", before, v->name, (int)n, s);
		before = "      ";
		s = s[n] == '\n' ? s + n + 1 : NULL;
	}
}

void cli_help(const struct cli_verb *v)
{
	bool finds = v->ring == CLI_ANY_RING;
	bool has_time = false;

	put_usage(v);
	put_text(v->about);
	puts("\nOptions:");
	for (const struct cli_option *o = v->options;
	     o != NULL && o->name != NULL; o++) {
		put_option(o->letter, o->name, o->value, o->help);
		has_time |= o->duration_ms != NULL;
	}
	if (finds)
		put_option('m', "mount", "DIR", "the ring mounted at DIR");
	put_option('h', "help", NULL, "show this text");
	if (has_time)
		put_text("A TIME has the units ms, s, m, h or d, as in 90s or "
			 "1h30m. A bare number means seconds.");
	if (finds)
		put_text("Without -m, the command uses the ring in $RINGFS, "
			 "else the one that contains the working directory, "
			 "else the only one that is mounted.");
	if (v->arguments == CLI_KEYS || v->arguments == CLI_KEYS_OR_STDIN)
		put_text("Put -- before a name that begins with a dash.");
	if (v->arguments == CLI_KEYS_OR_STDIN)
		put_text("If K is -, names are read from stdin, one per line, "
			 "or each terminated by a NUL byte. Lines may end with "
			 "CRLF, and blank ones are skipped.");
	char *status = xasprintf(
		"%s%s", v->status,
		finds ? "; for all verbs: 64 wrong usage, 69 no daemon, 71 "
			"system error, 77 permission denied."
		      : "");
	printf("\nExit status:");
	wrap(status, strlen(status), 12, 0);
	free(status);
	puts("\nExamples:");
	for (size_t i = 0; i < 3; i++)
		printf("  %s\n", v->examples[i]);
}
