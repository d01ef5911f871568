/* SPDX-License-Identifier: MIT */
#include "fs/cli/items/header.h"

#include <ctype.h>
#include <stdlib.h>
#include <sysexits.h>

#include "fs/cli/cli.h"

static char *join(const struct row *names)
{
	struct text list = {0};

	for (size_t i = 0; i < names->n; i++) {
		const char *name = names->columns[i];

		text_puts(&list, i > 0 ? " " : "");
		row_put_word(&list, (struct span){name, strlen(name)});
	}
	text_add(&list, "", 1);
	return list.base;
}

static bool is_letter(char c)
{
	return isalpha((unsigned char)c) || c == '_' || (unsigned char)c > 0x7f;
}

/* Return the length of what looks like a {name} at the brace `at`, or 0. */
static size_t placeholder_len(const char *at)
{
	size_t n = 1;

	/* {print} is a program for awk. */
	if (!is_letter(at[1]) || strncmp(at, "{print}", 7) == 0 ||
	    strncmp(at, "{print ", 7) == 0)
		return 0;
	while (is_letter(at[n]) || isdigit((unsigned char)at[n]) ||
	       at[n] == '-' || at[n] == ' ')
		n++;
	n += strspn(at + n, "/.");
	return at[n] == '}' ? n + 1 : 0;
}

static void report_unknown(const char *verb, const struct row *names,
			   const char *text, const char *at)
{
	/* The braces may belong to a program in Python, jq or TeX. */
	bool may_be_code = strcspn(text, "'(\\") < (size_t)(at - text);
	char *list = join(names);

	cli_say(verb, "%s%.*s is not a column%s; the header has: %.1000s",
		may_be_code ? "warning: " : "", (int)placeholder_len(at), at,
		may_be_code ? ", so it stays plain text" : "", list);
	free(list);
	if (!may_be_code)
		exit(EX_USAGE);
}

static void check_unique(const char *verb, const struct row *names,
			 unsigned column)
{
	const char *name = names->columns[column - 1];

	for (size_t i = column; i < names->n; i++)
		if (strcmp(names->columns[i], name) == 0)
			cli_usage(verb,
				  "several columns are named '%s'; write {%u} "
				  "or {%zu}",
				  name, column, i + 1);
}

void header_check(const char *verb, const struct mark_syntax *syntax,
		  const char *text)
{
	if (syntax->names.n == 0 || syntax->replacement != NULL)
		return;
	for (const char *at = text; (at = strchr(at, '{')) != NULL; at++) {
		struct span rest = {at, strlen(at)};
		int before = at > text ? at[-1] : ' ';
		struct mark m;

		if (before == '$')
			continue;
		if (mark_take(syntax, &rest, &m)) {
			if (m.is_named)
				check_unique(verb, &syntax->names, m.column);
		} else if (placeholder_len(at) > 0 &&
			   strchr("%@^\\{", before) == NULL) {
			report_unknown(verb, &syntax->names, text, at);
		}
	}
}

void header_export(const struct row *names)
{
	char *list = join(names);

	setenv(HEADER_VARIABLE, list, 1);
	free(list);
}

bool header_import(struct row *names)
{
	const char *list = getenv(HEADER_VARIABLE);

	if (list == NULL)
		return false;
	row_init(names, &(struct row_format){.is_quoted = true}, list);
	unsetenv(HEADER_VARIABLE);
	return true;
}
