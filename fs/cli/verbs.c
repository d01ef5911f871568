/* SPDX-License-Identifier: MIT */
/* The table of the verbs, and the verb `help`, which prints it. */
#include "fs/cli/verb.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#define ADDRESS(verb) &verb_##verb,
static const struct cli_verb *const verbs[] = {CLI_VERBS(ADDRESS) NULL};
#undef ADDRESS

static const struct cli_verb *find_verb(const char *name)
{
	for (size_t i = 0; verbs[i] != NULL; i++)
		if (strcmp(verbs[i]->name, name) == 0)
			return verbs[i];
	return NULL;
}

/* The last job has all verbs that no other one names. */
static const struct {
	const char *title, *names;
} jobs[] = {
	{"Keys", " claim finish submit retry "},
	{"Running commands", " work once lead call serve "},
	{"Looking", " status show route track tail members ring top help "
		    "version "},
	{"The cluster", NULL},
};

static size_t job_of(const struct cli_verb *v)
{
	char name[32];
	size_t job = 0;

	snprintf(name, sizeof(name), " %s ", v->name);
	while (jobs[job].names != NULL && strstr(jobs[job].names, name) == NULL)
		job++;
	return job;
}

/* The completion for bash takes each line with two blanks in front for a verb,
 * up to the first empty line. */
static void list_job(FILE *out, size_t job)
{
	fprintf(out, " %s:\n", jobs[job].title);
	for (size_t i = 0; verbs[i] != NULL; i++)
		if (verbs[i]->summary != NULL && job_of(verbs[i]) == job)
			fprintf(out, "  %-16s%s\n", verbs[i]->name,
				verbs[i]->summary);
}

void cli_list_verbs(FILE *out)
{
	fputs("Usage: ringfs VERB [OPTION]... [ARGUMENT]...\n"
	      "Show the ownership of a cluster's work as files.\n"
	      "\n"
	      "Verbs:\n",
	      out);
	for (size_t job = 0; job < sizeof(jobs) / sizeof(jobs[0]); job++)
		list_job(out, job);
	fputs("\n"
	      "'ringfs help VERB' or 'ringfs VERB --help' says more.\n"
	      "\n"
	      "Examples:\n"
	      "  ringfs mount /srv/ring\n"
	      "  ringfs claim order-42 && ship order-42 && "
	      "ringfs finish order-42\n"
	      "  ringfs status\n",
	      out);
}

int cli_run(int argc, char **argv)
{
	const struct cli_verb *v = find_verb(argv[0]);

	if (v != NULL)
		return v->main != NULL ? v->main(argc, argv)
				       : cli_run_verb(v, argc, argv);
	char *quoted = cli_printable(argv[0]);
	fprintf(stderr, "ringfs: '%s': no such verb%s\nTry 'ringfs --help'\n",
		quoted,
		argv[0][0] == '-' ? "; options come after the verb" : "");
	free(quoted);
	return EX_USAGE;
}

/* ---- help ---- */

static int run_help(struct cli *c)
{
	char ask[] = "--help", *argv[] = {c->args[0], ask, NULL};

	if (c->n == 0) {
		cli_list_verbs(stdout);
		return EX_OK;
	}
	for (size_t i = 0; verbs[i] != NULL; i++)
		if (strcmp(verbs[i]->name, argv[0]) == 0 &&
		    verbs[i]->summary == NULL)
			cli_usage(c->verb,
				  "'%s': only the daemon uses this verb",
				  argv[0]);
	return cli_run(2, argv);
}

const struct cli_verb verb_help = {
	.name = "help",
	.summary = "show this text, or the help of a verb",
	.usage = "[VERB]",
	.about = "List all verbs, or show the help of one verb.",
	.status = "0 success; 64 wrong usage, or no such verb.",
	.examples = {"ringfs help", "ringfs help work", "ringfs work --help"},
	.most = 1,
	.run = run_help,
};
