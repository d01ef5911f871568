/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"

#include <assert.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/names.h"
#include "fs/cli/nodes.h"
#include "gossip/base/quote.h"
#include "gossip/base/util.h"

#define OPTIONS_MAX 16
#define LONG	    256 /* getopt's value of a verb's first option */

/* ---- Options ---- */

/* Set by -m, an option of every verb that looks for its ring. */
static const char *mount_dir;

static unsigned parse_number(const char *verb, const struct cli_option *o)
{
	size_t n = strspn(optarg, "0123456789");
	unsigned long v = n > 0 && n < 10 && optarg[n] == '\0'
				  ? strtoul(optarg, NULL, 10)
				  : ULONG_MAX;

	if (v < o->least || v > o->most)
		cli_usage(verb, "--%s %s: must be %u to %u", o->name, optarg,
			  o->least, o->most);
	return (unsigned)v;
}

static void parse_duration(const char *verb, const struct cli_option *o)
{
	struct duration_rule rule = {SECOND_MS, o->least, o->most,
				     o->whole_seconds};
	char why[GOSSIP_ERRMSG_SIZE];

	if (duration_parse(optarg, &rule, o->duration_ms, why) < 0)
		cli_usage(verb, "--%s %s: %s", o->name, optarg, why);
}

static void add_word(struct cli_words *w, const char *word)
{
	w->words = xrealloc(w->words, (w->n + 1) * sizeof(*w->words));
	w->words[w->n++] = word;
}

static void set(const struct cli_verb *v, const struct cli_option *o,
		const char *written)
{
	if (o->in_full && strcmp(written + strspn(written, "-"), o->name) != 0)
		cli_usage(v->name, "write --%s in full", o->name);
	if (o->flag != NULL)
		*o->flag = true;
	else if (o->text != NULL)
		*o->text = optarg;
	else if (o->words != NULL)
		add_word(o->words, optarg);
	else if (o->duration_ms != NULL)
		parse_duration(v->name, o);
	else
		*o->number = parse_number(v->name, o);
}

static bool has_command(const struct cli_verb *v)
{
	return v->arguments == CLI_COMMAND || v->arguments == CLI_KEY_COMMAND;
}

/* Fill in the arguments of getopt_long(): the verb's own options, then -m and
 * -h. */
static void fill_getopt(const struct cli_verb *v, char *letters,
			struct option *longs)
{
	size_t n = 0;

	/* With '+', getopt stops at the command, so that its options stay its
	 * own. */
	letters += sprintf(letters, has_command(v) ? "+h" : "h");
	for (const struct cli_option *o = v->options;
	     o != NULL && o->name != NULL; o++) {
		assert(o - v->options < OPTIONS_MAX);
		bool has_value = o->flag == NULL;
		longs[n++] = (struct option){o->name, has_value, NULL,
					     LONG + (int)(o - v->options)};
		n = abbreviations_add(longs, n, OPTIONS_MAX + ABBREVIATIONS_MAX,
				      o->abbreviations);
		if (o->letter != 0)
			letters += sprintf(letters, "%c%s", o->letter,
					   has_value ? ":" : "");
	}
	if (v->ring == CLI_ANY_RING) {
		strcpy(letters, "m:");
		longs[n++] = (struct option){"mount", true, NULL, 'm'};
	}
	longs[n++] = (struct option){"help", false, NULL, 'h'};
	longs[n] = (struct option){NULL, 0, NULL, 0};
}

static const struct cli_option *find_option(const struct cli_verb *v, int c)
{
	const struct cli_option *o = v->options;

	if (c >= LONG)
		return &o[c - LONG];
	while (o->letter != c)
		o++;
	return o;
}

/* Parse the options. Afterwards the arguments begin at optind. */
static void read_options(const struct cli_verb *v, int argc, char **argv)
{
	char letters[2 * OPTIONS_MAX + 8], program[64];
	struct option longs[OPTIONS_MAX + ABBREVIATIONS_MAX + 3];
	int c;

	fill_getopt(v, letters, longs);
	/* Makes getopt's own messages begin like ours. */
	snprintf(program, sizeof(program), "ringfs: %s", v->name);
	argv[0] = program;
	while ((c = quote_getopt(argc, argv, letters, longs)) >= 0) {
		if (c == 'h') {
			cli_help(v);
			exit(EX_OK);
		}
		if (c == '?')
			cli_exit_usage(v->name);
		if (c == 'm' && v->ring == CLI_ANY_RING)
			mount_dir = optarg;
		else
			set(v, find_option(v, c), argv[optind - 1]);
	}
}

/* ---- Arguments ---- */

/* Turn the arguments K [--] CMD ... into K CMD ... */
static void check_key_command(struct cli *c)
{
	cli_check_key(c->verb, c->args[0]);
	if (c->n > 1 && strcmp(c->args[1], "--") == 0) {
		c->args[1] = c->args[0];
		c->args++;
		c->n--;
	}
	if (c->n < 2)
		cli_usage(c->verb, "the command is missing");
}

static void check_arguments(const struct cli_verb *v, struct cli *c,
			    struct names *names)
{
	bool keys =
		v->arguments == CLI_KEYS || v->arguments == CLI_KEYS_OR_STDIN;

	if (c->n < (keys && !v->may_lack ? 1 : v->least))
		cli_usage(v->name, "%s is missing",
			  keys ? "the name of a key" : v->what);
	if (v->most == 0 && c->n > 0)
		cli_usage(v->name, "'%s': this verb takes no arguments",
			  c->args[0]);
	if (c->n > v->most)
		cli_usage(v->name, "'%s': one argument too many",
			  c->args[v->most]);
	if (v->arguments == CLI_KEYS_OR_STDIN) {
		names_init(names, v->name, c->args, c->n);
		c->args = names->names;
		c->n = names->n;
	}
	for (size_t i = 0; v->arguments == CLI_KEYS && i < c->n; i++)
		cli_check_key(v->name, c->args[i]);
	if (v->arguments == CLI_KEY_COMMAND)
		check_key_command(c);
	if (v->check != NULL)
		v->check(c);
}

/* ---- Running ---- */

int cli_each(const struct cli *c,
	     int (*run)(const struct cli *c, const char *argument))
{
	int status = EX_OK;

	for (size_t i = 0; i < c->n; i++) {
		int rc = run(c, c->args[i]);
		status = rc > status ? rc : status;
	}
	return status;
}

int cli_run_verb(const struct cli_verb *v, int argc, char **argv)
{
	struct cli c = {.verb = v->name, .m = {.fd = -1}};
	struct names names = {0};
	int rc = EX_OK;

	read_options(v, argc, argv);
	c.args = argv + optind;
	c.n = c.n_given = (size_t)(argc - optind);
	if (v->check_early != NULL)
		v->check_early(&c);
	check_arguments(v, &c, &names);
	if (v->ring == CLI_ANY_RING)
		rc = cli_mount_find(v->name, mount_dir, &c.m);
	if (v->ring == CLI_RING_AT)
		rc = cli_mount_at(v->name, c.args[0], &c.m);
	if (rc == EX_UNAVAILABLE && v->no_ring != NULL)
		rc = v->no_ring();
	if (rc == EX_OK && v->administers)
		rc = nodes_check(v->name, &c.m);
	if (rc == EX_OK) {
		names_prefer_existing(&names, c.m.fd);
		rc = v->run(&c);
	}
	cli_mount_finish(&c.m);
	if (v->arguments == CLI_KEYS_OR_STDIN) {
		names.names = c.args; /* the verb may have replaced them */
		names.n = c.n;
		names_finish(&names);
	}
	return rc;
}
