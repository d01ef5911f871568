/* SPDX-License-Identifier: MIT */
/* map: xargs for a cluster. This is its command line; input.c reads the items,
 * template.c makes their commands, and batch.c runs them. */
#include <fcntl.h>
#include <sched.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/batch.h"
#include "fs/cli/batch/template.h"
#include "fs/cli/proc.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

static struct input input = {.fd = STDIN_FILENO};
static struct batch batch = {.input = &input, .pool.is_quiet = true};
static struct template template;
static bool is_null;
static const char *halt, *arg_file;

static const struct cli_option options[] = {
	{"jobs", 'j', .value = "N", .number = &batch.pool.n_jobs, .least = 1,
	 .most = POOL_JOBS_MAX,
	 .abbreviations = ABBREVIATIONS("j", "jo", "job"),
	 .help = "run up to N commands at a time on this machine, 1 to 1024 "
		 "(default: one for each processor)"},
	{"max-procs", 'P', .value = "N", .number = &batch.pool.n_jobs,
	 .least = 1, .most = POOL_JOBS_MAX, .help = "the same as --jobs"},
	{"keep-order", 'k', .flag = &batch.keeps_order,
	 .help = "print the results in the order of the input"},
	{"tag", .flag = &batch.has_tags,
	 .help = "begin each line of output with its item and a tab"},
	{"null", '0', .flag = &is_null,
	 .help = "items end with a NUL byte, as with 'find -print0'"},
	{"arg-file", 'a', .value = "FILE", .text = &arg_file,
	 .help = "read the items from FILE; - is stdin"},
	{"replace", 'I', .value = "TEXT", .text = &template.mark,
	 .help = "TEXT stands for the item, in the place of {}"},
	{"timeout", .value = "TIME", .duration_ms = &batch.pool.timeout_ms,
	 .least = 1, .most = 7 * DAY_MS,
	 .help = "stop a CMD that runs for longer than TIME, up to 7d"},
	{"attempts", .value = "N", .number = &batch.pool.attempts, .least = 1,
	 .most = 65535,
	 .help = "an item has failed after N attempts (default, and at most: "
		 "the queue's attempts)"},
	{"retries", .value = "N", .number = &batch.pool.attempts, .least = 1,
	 .most = 65535, .abbreviations = ABBREVIATIONS("ret", "retr"),
	 .help = "the same as --attempts"},
	{"halt", .value = "N", .text = &halt,
	 .help = "end when N items have failed, and the running commands have "
		 "ended; with now,fail=N they are stopped"},
	{"fresh", .flag = &batch.is_fresh,
	 .help = "forget the results of earlier runs, and run all items"},
	{"retry-failed", .flag = &batch.retries_failed,
	 .help = "give the items that have failed new attempts"},
	{"joblog", .value = "FILE", .text = &batch.joblog,
	 .help = "write a line for each item to FILE, as GNU parallel does; "
		 "+FILE appends"},
	{0}};

static void parse_halt(const char *verb)
{
	struct span rest = {halt, strlen(halt)};

	if (strcmp(halt, "never") == 0)
		return;
	batch.halts_now = span_take(&rest, "now,fail=");
	if (!batch.halts_now)
		span_take(&rest, "soon,fail=");
	if (rest.len == 0 || rest.len > 8 ||
	    strspn(rest.at, "0123456789") != rest.len)
		cli_usage(verb,
			  "--halt %s: must be N, soon,fail=N, now,fail=N or "
			  "never",
			  halt);
	batch.halt_after = (unsigned)strtoul(rest.at, NULL, 10);
}

static char **make_argv(const struct pool *p, const char *item)
{
	(void)p;
	return template_fill(&template, item);
}

static unsigned count_processors(void)
{
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof(set), &set) < 0)
		return 1;
	return (unsigned)least((uint64_t)CPU_COUNT(&set), POOL_JOBS_MAX);
}

static void check(const struct cli *c)
{
	batch.began_us = wall_us();
	if (halt != NULL)
		parse_halt(c->verb);
	if (template.mark != NULL && template.mark[0] == '\0')
		cli_usage(c->verb, "--replace: the text is empty");
	if (batch.pool.n_jobs == 0)
		batch.pool.n_jobs = count_processors();
	template.words = batch.pool.command = c->args;
	template.n_words = batch.pool.n_words = c->n;
	batch.pool.make_argv = make_argv;
	input.verb = c->verb;
	input.delimiter = is_null ? '\0' : '\n';
	if (arg_file != NULL && strcmp(arg_file, "-") != 0)
		input.fd = open(arg_file, O_RDONLY | O_CLOEXEC);
	if (input.fd < 0) {
		cli_say(c->verb, "--arg-file %s: %s", arg_file,
			strerror(errno));
		exit(EX_OSERR);
	}
}

/* No queue is made for a command that cannot be run. */
static void check_command(const struct cli *c)
{
	int status = c->n > 0 ? proc_check_command(c->verb, c->args[0]) : EX_OK;

	if (status == EX_OK)
		return;
	if (strpbrk(c->args[0], " |;<>") != NULL)
		cli_say(c->verb, "no shell is involved; for one, write: sh -c "
				 "'echo \"$1\" | wc' sh {}");
	exit(status);
}

static char *name_queue(const struct cli *c)
{
	if (c->n == 0)
		cli_usage(c->verb, "the command, or -Q, is missing");
	char *dir = getcwd(NULL, 0);

	if (dir == NULL)
		cli_usage(c->verb,
			  "the working directory: %s; name a queue with -Q",
			  strerror(errno));
	char *name = template_queue(&template, dir);

	free(dir);
	batch.owns_queue = true;
	return name;
}

static int run(struct cli *c)
{
	return batch_run(c, &batch);
}

const struct cli_verb verb_map = {
	.name = "map",
	.summary = "run a command for each line of stdin, on the cluster",
	.usage = "[OPTION]... [--] CMD [ARG]...\n[OPTION]... -Q QUEUE",
	.about = "Submit each line of stdin as an item, run CMD for the items, "
		 "wait for all of them, and print the output of each, whole "
		 "and once. The same line on other machines helps, and so does "
		 "'ringfs work -Q'. Without CMD, only others work. Without -Q, "
		 "the queue is named after CMD, its arguments and the working "
		 "directory. A failing item is tried as often as the queue "
		 "says, 5 times by default. Of an output, a node keeps 65 MiB "
		 "by default (ringfs mount --output-mib); more is a failure.\n"
		 "In an ARG, {} stands for the item, {.} for it without its "
		 "extension, {/} for its last part, {//} for its directory, "
		 "and {/.} for its last part without extension. If there is "
		 "none of them, the item is the last argument. No shell is "
		 "involved.\n"
		 "After ^C, or the loss of any machine, the same line goes on "
		 "where it was, and prints the whole result. An item that has "
		 "ended runs again if its file, CMD, or a file that an ARG "
		 "names has changed since; with -Q, only with --fresh or "
		 "--retry-failed.",
	.options = options,
	.status = "0 all items have succeeded; 1 some have not: stderr has a "
		  "line for each; 64 an item was refused; 78 the queue keeps "
		  "nothing, or has abandoned items that are not in the input; "
		  "126, 127 CMD cannot be run, or does not exist",
	.examples =
		{"find scans -name '*.tif' | ringfs map -k -- ocr >all.txt",
		 "ls *.wav | ringfs map -j4 -- flac {} -o out/{.}.flac",
		 "ringfs map -Q urls --tag --timeout 30s -- curl -sI <urls"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_MAKES,
	.name_queue = name_queue,
	.arguments = CLI_COMMAND,
	.most = CLI_MANY,
	.check = check,
	.check_queue = check_command,
	.run = run,
};
