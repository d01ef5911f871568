/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/origin.h"

#include <ctype.h>
#include <fcntl.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/run/joblog.h"
#include "gossip/base/util.h"

/* Return whether *at looks like an operator of a regular expression, as in ' +'
 * or '[,;]'. Alone or doubled, such a character is an ordinary separator. */
static bool is_regex_operator(const char *text, const char *at)
{
	return *at == '[' ? strchr(at, ']') != NULL
			  : strchr("+*", *at) != NULL && at > text &&
				    at[-1] != *at;
}

/* Parse --colsep as literal text. GNU parallel takes a regular expression, so
 * accept backslash escapes such as \|, and reject text that looks like a
 * pattern. */
static void parse_colsep(struct origin *o, const char *verb,
			 struct row_format *format)
{
	static char text[64];
	size_t n = 0;

	for (const char *at = o->colsep; *at != '\0'; at++) {
		bool is_escape = at[0] == '\\' && at[1] != '\0';

		at += is_escape;
		if (n + 1 == sizeof(text) ||
		    (is_escape ? *at != 't' && isalnum((unsigned char)*at)
			       : is_regex_operator(o->colsep, at)))
			cli_usage(
				verb,
				"--colsep is not a regular expression, but "
				"literal text of up to 63 bytes; \\t is a tab, "
				"and \\+, \\* and \\[ are these characters");
		text[n++] = is_escape && *at == 't' ? '\t' : *at;
	}
	if (n == 0)
		cli_usage(verb, "--colsep: the text is empty");
	if (o->sources.is_csv && n > 1)
		cli_usage(verb, "with --csv, --colsep must be one character");
	o->sources.delimiter = text[0];
	format->separator = o->sources.is_csv ? NULL : text;
	o->sources.separator = format->separator;
}

static void parse_arg_file(struct origin *o, const char *verb)
{
	if (o->arg_files.n > 1)
		cli_usage(verb, "-a is given twice; for the items of all "
				"files: cat A B | ringfs map; for their "
				"combinations: :::: A B");
	if (o->arg_files.n > 0)
		o->arg_file = o->arg_files.words[0];
}

/* Parse the ::: and :::: lists, and return the number of words in the command. */
static size_t find_sources(struct origin *o, const struct cli *c)
{
	size_t n = sources_find_separator(c->args, c->n);

	o->sources.verb = c->verb;
	if (n < c->n && o->arg_file != NULL)
		cli_usage(c->verb,
			  "-a and %s cannot be combined; write :::: %s",
			  c->args[n], o->arg_file);
	if (n < c->n)
		sources_parse(&o->sources, c->args + n, c->n - n);
	else if (o->sources.is_csv || o->sources.has_header)
		sources_add_file(&o->sources,
				 o->arg_file != NULL ? o->arg_file : "-");
	return n;
}

/* Exit with a usage error if the input file `path` is also the job log. "-" is
 * stdin. */
static void check_not_joblog(const char *verb, const struct batch *b,
			     const char *path)
{
	if (joblog_is(b->joblog, strcmp(path, "-") != 0 ? path : NULL,
		      STDIN_FILENO))
		cli_usage(verb,
			  "--joblog %s: that file is also the input, and would "
			  "be overwritten",
			  b->joblog);
}

static void check_joblog(const struct origin *o, const char *verb,
			 const struct batch *b)
{
	if (b->joblog == NULL)
		return;
	if (o->sources.n == 0)
		check_not_joblog(verb, b,
				 o->arg_file != NULL ? o->arg_file : "-");
	for (size_t i = 0; i < o->sources.n; i++)
		if (o->sources.all[i].path != NULL)
			check_not_joblog(verb, b, o->sources.all[i].path);
}

static void check_header(const struct origin *o, const struct cli *c)
{
	if (c->n > 0 && strcmp(c->args[0], ":") == 0)
		cli_usage(c->verb, "--header takes no value; remove the ':'");
	if (!o->sources.is_csv && o->colsep == NULL)
		cli_usage(c->verb, "--header needs --csv or --colsep");
	for (size_t i = 0; i < o->sources.n; i++)
		if (o->sources.all[i].path != NULL)
			return;
	cli_usage(c->verb, "--header needs a file or standard input; a list "
			   "after ::: has no header");
}

size_t origin_parse(struct origin *o, const struct cli *c,
		    struct row_format *format)
{
	if (o->colsep != NULL)
		parse_colsep(o, c->verb, format);
	if (o->sources.is_csv && o->sources.is_nul_separated)
		cli_usage(c->verb, "--csv and -0 cannot be combined");
	parse_arg_file(o, c->verb);
	size_t n_words = find_sources(o, c);

	if (o->sources.has_header)
		check_header(o, c);
	return n_words;
}

static struct header_command command_of(const struct template *t)
{
	if (t->syntax.replacement != NULL)
		return (struct header_command){0};
	if (t->source != NULL)
		return (struct header_command){&t->source, 1};
	return (struct header_command){(const char *const *)t->words,
				       t->n_words};
}

void origin_open(struct origin *o, const char *verb, const struct batch *b)
{
	const char *path = o->arg_file;

	check_joblog(o, verb, b);
	b->input->verb = verb;
	b->input->delimiter = o->sources.is_nul_separated ? '\0' : '\n';
	if (o->sources.n > 0) {
		o->sources.command = command_of(b->template);
		sources_load(&o->sources, TASKS_MAX);
		b->input->sources = &o->sources;
		path = "/dev/null";
	}
	if (path != NULL && strcmp(path, "-") != 0)
		b->input->fd = open(path, O_RDONLY | O_CLOEXEC);
	if (b->input->fd < 0) {
		cli_say(verb, "--arg-file %s: %s", path, strerror(errno));
		exit(EX_OSERR);
	}
}
