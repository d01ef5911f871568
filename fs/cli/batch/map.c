/* SPDX-License-Identifier: MIT */
/* The command line of `ringfs map`, an xargs for a cluster. origin.c selects
 * the source of the items, and run/input.c reads them. run/template.c builds
 * their commands, and run/batch.c runs the batch. */
#include <ctype.h>
#include <limits.h>
#include <sched.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/advice.h"
#include "fs/cli/batch/dry_run.h"
#include "fs/cli/batch/run/messages.h"
#include "fs/cli/batch/run/named.h"
#include "fs/cli/batch/origin.h"
#include "fs/cli/batch/run/remote.h"
#include "fs/cli/batch/input/header.h"
#include "fs/cli/batch/input/shell.h"
#include "fs/cli/front/title.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/run/unnamed.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"
#include "fs/daemon/state/absent.h"

#define NOT_GIVEN UINT_MAX

static struct template template;
static struct origin origin;
static struct remote remote;
static struct input input = {.fd = STDIN_FILENO, .template = &template};
static struct batch batch = {.input = &input,
			     .template = &template,
			     .pool.is_quiet = true,
			     .pool.exits_if_unable = true};
static bool is_dry_run, skips_empty_input, is_mount_named, is_fresh;
static const char *halt, *max_args;
/* The batch of --resume, or "yes" if none is named. */
static const char *resume;
static unsigned n_jobs = NOT_GIVEN, n_retries = NOT_GIVEN;

static const struct cli_option options[] = {
	{"jobs", 'j', .value = "N", .number = &n_jobs, .most = POOL_JOBS_MAX,
	 .help = "run up to N commands at a time on this machine, 1 to 1024, "
		 "or 0 for 1024 (default: one for each processor)"},
	{"max-procs", 'P', .value = "N", .number = &n_jobs,
	 .most = POOL_JOBS_MAX, .help = "the same as --jobs"},
	POOL_SLOTS_OPTION(batch.pool),
	{"command", 'c', .value = "SCRIPT", .text = &template.source,
	 .help = "run SCRIPT with /bin/sh instead of CMD; each placeholder "
		 "expands to one word, and is not executed unless SCRIPT "
		 "evaluates it, as eval, ssh and sh -c do"},
	{"shell", .value = "SHELL", .text = &template.shell,
	 .help = "run SCRIPT with SHELL: bash, dash, sh, or a path to one"},
	{"dry-run", .flag = &is_dry_run,
	 .help = "print the commands without running them; needs no mount"},
	{"keep-order", 'k', .flag = &batch.keeps_order,
	 .help = "print the results in the order of the input"},
	{"tag", .flag = &batch.has_tags,
	 .help = "begin each line of output with its item and a tab"},
	{"null", '0', .flag = &origin.sources.is_nul_separated,
	 .help = "items end with a NUL byte, as with 'find -print0'"},
	{"arg-file", 'a', .value = "FILE", .words = &origin.arg_files,
	 .help = "read the items from FILE; - is stdin"},
	{"colsep", 'C', .value = "TEXT", .text = &origin.colsep,
	 .help = "split items into {1}, {2} ... at TEXT; \\t is a tab"},
	{"csv", .flag = &origin.sources.is_csv,
	 .help = "parse the input as CSV"},
	{"header", .flag = &origin.sources.has_header,
	 .help = "with --csv or --colsep: a row names the columns, and "
		 "{name} expands to a column"},
	{"replace", 'I', .value = "TEXT", .text = &template.syntax.replacement,
	 .help = "use TEXT as the placeholder instead of {}"},
	{"timeout", .value = "TIME", .duration_ms = &batch.pool.timeout_ms,
	 .least = 1, .most = 7 * DAY_MS,
	 .help = "stop a CMD that runs for longer than TIME, up to 7d"},
	{"attempts", .value = "N", .number = &batch.pool.attempts, .least = 1,
	 .most = 65535,
	 .help = "give up on an item after N attempts (default: a failed "
		 "command does not run again, but an interrupted one does)"},
	{"retries", .value = "N", .number = &n_retries, .most = 65535,
	 .help = "the same as --attempts; 0: until it succeeds"},
	{"max-args", 'n', .value = "1", .text = &max_args,
	 .help = "for compatibility: each command always gets one item"},
	{"no-run-if-empty", 'r', .flag = &skips_empty_input,
	 .help = "for compatibility: nothing runs if there are no items"},
	{"halt", .value = "N", .text = &halt,
	 .help = "after N items have failed, wait for the running commands and "
		 "exit; now,fail=N stops them instead"},
	{"resume", .value = "[=BATCH]", .text = &resume,
	 .help = "continue BATCH, or the queue of -Q: run only the items that "
		 "have no result"},
	{"retry-failed", .flag = &batch.retries_failed,
	 .help = "like --resume, but also run the items that have failed"},
	{"fresh", .flag = &is_fresh,
	 .help = "run every item, even if the queue of -Q has its result, or "
		 "a detached batch of -S has the same command"},
	{"joblog", .value = "FILE", .text = &batch.joblog,
	 .help = "write a line for each item to FILE, as GNU parallel does; "
		 "+FILE appends"},
	REMOTE_OPTIONS(remote),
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

static char **make_command(const struct pool *p, const char *item,
			   const char *slot)
{
	(void)p;
	return template_make_argv(&template, item, slot);
}

static unsigned count_processors(void)
{
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof(set), &set) < 0)
		return 1;
	return (unsigned)least((uint64_t)CPU_COUNT(&set), POOL_JOBS_MAX);
}

static void parse_numbers(const char *verb)
{
	if (halt != NULL)
		parse_halt(verb);
	if (max_args != NULL && strcmp(max_args, "1") != 0)
		cli_usage(verb, "--max-args %s: %s", max_args,
			  advice_for("-N"));
	if (n_retries != NOT_GIVEN && batch.pool.attempts != 0 &&
	    n_retries != batch.pool.attempts)
		cli_usage(verb, "--attempts and --retries cannot be combined");
	if (n_retries != NOT_GIVEN)
		batch.pool.attempts = n_retries;
	batch.pool.parks_failures = n_retries != 0;
	if (n_jobs != NOT_GIVEN)
		batch.pool.n_jobs = n_jobs != 0 ? n_jobs : POOL_JOBS_MAX;
	if (!remote_has_hosts(&remote) || remote_is_host() || is_dry_run)
		pool_parse_slots(verb, &batch.pool);
	if (batch.pool.n_jobs == 0)
		batch.pool.n_jobs = count_processors();
}

/* ---- The command ---- */

static const char *explain_stray_placeholder(struct span placeholder)
{
	switch (placeholder.at[1]) {
	case '#':
		return "here; to number the items: nl -w1 | ringfs map "
		       "--colsep '\\t'";
	case '=':
		return "here; compute it in a script: -c SCRIPT";
	case '-':
		return "here; count the columns from the left: {1}, {2}";
	case '%':
		return "without --slots";
	default:
		return "without :::, --colsep or --csv";
	}
}

/* As plain text, a placeholder of GNU parallel would make all items share one file
 * name. {2} and higher are let through, as counts in regular expressions. */
static void check_stray_placeholder(const char *verb)
{
	struct span text = template_stray_placeholder(&template);

	if (text.len == 0 || remote_is_host())
		return;
	if (!isdigit((unsigned char)text.at[1]) ||
	    strtoul(text.at + 1, NULL, 10) == 1)
		cli_usage(verb,
			  "%.*s is not a placeholder %s; to pass it as text, "
			  "choose another placeholder with -I",
			  (int)text.len, text.at,
			  explain_stray_placeholder(text));
	cli_say(verb, "warning: %.*s is plain text %s", (int)text.len, text.at,
		explain_stray_placeholder(text));
}

static void set_script_command(struct pool *p)
{
	static char option[] = "-c";

	p->command = xcalloc(4, sizeof(*p->command));
	p->command[p->n_words++] = xstrdup(template_shell(&template));
	p->command[p->n_words++] = option;
	p->command[p->n_words++] = xstrdup(template.source);
}

static void parse_shell(const char *verb)
{
	const char *shell = template_shell(&template);

	if (template.shell != NULL && template.source == NULL)
		cli_usage(verb, "--shell needs -c SCRIPT");
	if (!shell_is_supported(shell))
		cli_usage(verb,
			  "--shell %s: must be bash, dash, sh, or a path to "
			  "one of them",
			  shell);
	template.syntax.is_bash =
		template.source != NULL &&shell_is_bash(shell);
}

/* With -S, each host checks the script, since its shell may differ from ours. */
static void check_script(const char *verb)
{
	const char *shell = template_shell(&template);

	if (!remote_has_hosts(&remote) || remote_is_host() || is_dry_run)
		shell_check(verb, shell, &template.script);
	if (!remote_is_host())
		shell_warn_of_bashism(verb, shell, &template.script);
}

static void check_column_names(const struct cli *c, size_t n_words)
{
	if (template.source != NULL)
		header_check(c->verb, &template.syntax, template.source);
	for (size_t i = 1; i < n_words; i++)
		header_check(c->verb, &template.syntax, c->args[i]);
}

/* With --header, get the column names, which are needed to parse the command's
 * placeholders. This loads the input early, except on a host of -S. */
static void read_header(const struct cli *c, size_t n_words)
{
	struct cli_words *sent = &remote.variables;

	if (remote_is_host()) {
		if (!header_import(&template.syntax.names))
			cli_usage(c->verb, "--header: this host received no "
					   "column names from 'ringfs map -S'");
		return;
	}
	origin_open(&origin, c->verb, &batch);
	template.syntax.names = origin.sources.names;
	if (template.syntax.names.n > 0)
		check_column_names(c, n_words);
	if (!remote_has_hosts(&remote))
		return;
	header_export(&template.syntax.names);
	sent->words = (const char **)xrealloc(
		(void *)sent->words, (sent->n + 1) * sizeof(*sent->words));
	sent->words[sent->n++] = HEADER_VARIABLE;
}

static void parse_command(const struct cli *c, size_t n_words)
{
	const char *replacement = template.syntax.replacement;

	if (replacement != NULL && replacement[0] == '\0')
		cli_usage(c->verb, "--replace: the text is empty");
	if (template.source != NULL && n_words > 0)
		cli_usage(c->verb,
			  "'%s': with -c, the whole script is one "
			  "argument, and there is no other command",
			  c->args[0]);
	template.words = batch.pool.command = c->args;
	template.n_words = batch.pool.n_words = n_words;
	template.syntax.has_columns =
		origin.sources.n > 0 || origin.colsep != NULL;
	template.syntax.has_slot = batch.pool.slots.option != NULL;
	template.format.is_quoted = sources_are_quoted(&origin.sources);
	parse_shell(c->verb);
	if (origin.sources.has_header)
		read_header(c, n_words);
	else if (!remote_is_host() &&
		 (origin.sources.is_csv || origin.colsep != NULL))
		check_column_names(c, n_words);
	const char *error = template_init(&template);

	if (error != NULL)
		cli_usage(c->verb, "-c: %s", error);
	if (template.source != NULL) {
		check_script(c->verb);
		set_script_command(&batch.pool);
	} else if (!remote_is_host()) {
		shell_warn_of_redirection(c->verb, c->args, n_words);
	}
	batch.pool.make_command = make_command;
	check_stray_placeholder(c->verb);
}

static void check(const struct cli *c)
{
	parse_numbers(c->verb);
	parse_command(c, origin_parse(&origin, c, &template.format));
	if (!remote_is_host() && !origin.sources.has_header)
		origin_open(&origin, c->verb, &batch);
	if (is_dry_run)
		exit(dry_run(c->verb, &batch));
	if (!remote_has_hosts(&remote) || remote_is_worker())
		pool_await_slots(&batch.pool);
}

/* Exit if the command cannot be executed, before a queue is created for it. A reader of -S
 * runs no command, and its host may not have the base files yet. */
static void check_command(const struct cli *c)
{
	const struct pool *p = &batch.pool;
	int status = p->n_words > 0 && !remote_is_reader()
			     ? proc_check_command(c->verb, p->command[0])
			     : EX_OK;

	if (status == EX_OK)
		return;
	if (strpbrk(p->command[0], " |;<>") != NULL)
		cli_say(c->verb, "no shell is involved; to use a shell, write: "
				 "-c 'gzip <{} | wc -c'");
	exit(status);
}

static void check_queue(const struct cli *c)
{
	check_command(c);
	if (!batch.owns_queue)
		named_create(c);
	else if (batch.resumes && !remote_is_host())
		unnamed_check(c);
}

/* Check the options that say which batch is meant. queue is that of -Q, or NULL. */
static void choose_batch(const struct cli *c, const char *queue)
{
	bool has_queue = queue != NULL && queue[0] != '\0';

	if (resume != NULL && strcmp(resume, "yes") != 0)
		batch.name = resume;
	batch.resumes = resume != NULL || batch.retries_failed;
	batch.owns_queue = !has_queue;
	batch.was_fresh_given = is_fresh;
	batch.is_fresh = is_fresh && has_queue;
	batch.refuses_existing = has_queue && !is_fresh && !batch.resumes;
	if (is_fresh && batch.resumes)
		cli_usage(c->verb, "--fresh cannot be combined with --resume "
				   "or --retry-failed");
	if (batch.name != NULL && has_queue)
		cli_usage(c->verb, "with -Q, --resume takes no batch");
	if (batch.name != NULL)
		cli_check_key(c->verb, batch.name);
	if (batch.resumes && !has_queue && batch.name == NULL)
		cli_usage(c->verb,
			  "name the batch with --resume=BATCH, as map has "
			  "printed it, or with -Q; 'ringfs queues' lists the "
			  "batches");
	if (batch.pool.n_words == 0 && !has_queue && batch.name == NULL)
		cli_usage(c->verb, "the command, or -Q, is missing");
}

static char *name_queue(const struct cli *c)
{
	if (remote_is_host())
		batch.name = xstrdup(getenv("RINGFS_QUEUE"));
	else if (batch.name == NULL)
		batch.name = unnamed_create_name(c, &template);
	return xstrdup(batch.name);
}

/* Return the queue's limit on attempts if it is lower than what was asked for, or 0. */
static uint64_t lower_attempts_limit(const struct cli *c)
{
	unsigned wanted = batch.pool.attempts;
	uint64_t limit = 0;

	if ((wanted == 0 && n_retries != 0) ||
	    cli_read_policy(c->m.keys_dir, RING_POLICY_ATTEMPTS, &limit) < 0)
		return 0;
	return wanted == 0 || wanted > limit ? limit : 0;
}

/* A named queue belongs to the user, so follow its limit if the user has set one. */
static void follow_attempts_policy(const struct cli *c)
{
	uint64_t limit = lower_attempts_limit(c);
	struct text facts = {0};

	if (cli_read_xattr(-1, c->m.keys_dir, "batch", &facts) == 0)
		batch.pool.parks_failures &=
			cli_number_in(facts.base, "has_attempts") == 0;
	text_finish(&facts);
	if (limit != 0 && batch.pool.attempts == 0)
		messages_attempts_limited(c, &batch, limit);
}

/* Let the batch's own queue allow the attempts that were asked for. */
static void raise_attempts_policy(const struct cli *c)
{
	char text[sizeof("4294967295")];

	snprintf(text, sizeof(text), "%u", batch.pool.attempts);
	if (lower_attempts_limit(c) != 0)
		setxattr(c->m.keys_dir, "user.ring.attempts", text,
			 strlen(text), 0);
}

static void on_accepted(const struct cli *c)
{
	if (batch_has_private_queue(&batch))
		raise_attempts_policy(c);
	if (batch.owns_queue && !batch.resumes && !remote_is_host())
		unnamed_remove_surplus(c);
}

/* On a host of `map -S`, prepare this process for its role. On the user's machine,
 * if the batch has hosts, run it on them and exit. */
static void prepare_host_or_run_on_hosts(struct cli *c, const char *queue)
{
	title_enable();
	is_mount_named = c->given_mount != NULL;
	choose_batch(c, queue);
	if (remote_is_host()) {
		title_set(remote_is_worker() ? "supervisor" : "relay");
		check_command(c);
		remote_prepare(&batch);
	} else if (caller_has_hosts(c, &remote)) {
		exit(caller_run(c, &remote, &batch,
				batch.owns_queue ? name_queue(c) : queue));
	}
}

static int suggest_hosts(void)
{
	char *advice = absent_advice();

	if (!is_mount_named && batch.pool.n_words > 0 && !remote_is_host() &&
	    advice == NULL && !cli_mount_is_expected())
		cli_say("map",
			"or add '-S :' to run on this machine without a mount");
	free(advice);
	return EX_UNAVAILABLE;
}

static int run(struct cli *c)
{
	title_set_if_forked(remote_is_worker() ? "supervisor" : "reader");
	if (remote_is_host())
		remote_prepare_hints(c, &remote, &batch);
	else if (batch.owns_queue)
		unnamed_enter(c);
	if (!batch_has_private_queue(&batch))
		follow_attempts_policy(c);
	else if (remote_is_worker())
		raise_attempts_policy(c);
	batch.on_accepted = on_accepted;
	return remote_is_host() ? remote_run(c, &batch) : batch_run(c, &batch);
}

const struct cli_verb verb_map = {
	.name = "map",
	.summary = "run a command for each line of stdin, on the cluster",
	.usage = "[OPTION]... [--] CMD [ARG]... [::: ITEM...]...\n"
		 "[OPTION]... -c SCRIPT [::: ITEM...]...\n"
		 "[OPTION]... -Q QUEUE",
	.about =
		"Submit each line of stdin as an item, run CMD for each item, "
		"and print each item's complete output once. Each run is a "
		"batch of its own. To add workers on other machines, name the "
		"queue with -Q, and run 'ringfs work -Q' there. Without CMD, "
		"only those workers run the items. An item fails if its output "
		"exceeds what a node stores, 1 GiB by default (ringfs mount "
		"--output-mib), or a quarter of that for a member of the "
		"mount's group.\n"
		"An ARG can contain placeholders: {} is the item, {.} the item "
		"without its extension, {/} its base name, {//} its directory, "
		"and {/.} its base name without the extension. Without a "
		"placeholder, the item is the last argument. Without -c, no "
		"shell is involved. Items may also follow :::, or be in files "
		"that follow ::::. Several such lists give all their "
		"combinations, as {1}, {2} and so on. With --slots, {%} is the "
		"value assigned to the command.\n"
		"After ^C or a failure, map names the option that resumes the "
		"batch. Earlier results are used only with --resume or "
		"--retry-failed. With -Q and neither these nor --fresh, map "
		"refuses an input of which the queue already has an item.",
	.options = options,
	.status = "0 all items have succeeded; 1 some have not: stderr has a "
		  "line for each; 64 an item was refused; 78 the queue has "
		  "keep=0, already has an item, has abandoned items that "
		  "the input lacks, or is used with another CMD, or BATCH has "
		  "no item of the input, or a detached "
		  "batch of CMD is still running; "
		  "126, 127 CMD cannot be run, or does not exist",
	.examples =
		{"find scans -name '*.tif' | ringfs map -S n1,n2,n3 -k -- ocr",
		 "ringfs map -S : -c 'flac -c {} >out/{/.}.flac' ::: *.wav",
		 "ringfs map --tag --timeout 30s -- curl -sI <urls"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_MAKES,
	.name_queue = name_queue,
	.arguments = CLI_COMMAND,
	.most = CLI_MANY,
	.check = check,
	.before_ring = prepare_host_or_run_on_hosts,
	.no_ring = suggest_hosts,
	.check_queue = check_queue,
	.advise = advice_for,
	.prints_results = true,
	.run = run,
};
