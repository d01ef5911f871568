/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "gossip/base/mem.h"

struct parser {
	const char *verb, *shell;
	bool is_bash;
	char error[256]; /* the shell's message about the last script */
};

static bool has_basename(const char *path, const char *name)
{
	return path != NULL && strcmp(basename(path), name) == 0;
}

bool shell_is_supported(const char *shell)
{
	return has_basename(shell, "sh") || has_basename(shell, "bash") ||
	       has_basename(shell, "dash");
}

bool shell_is_bash(const char *shell)
{
	char *path = proc_find_command(shell);
	char *target = path != NULL ? realpath(path, NULL) : NULL;
	bool is_bash =
		has_basename(shell, "bash") || has_basename(target, "bash");

	free(target);
	free(path);
	return is_bash;
}

/* Start `shell -n`. Returns a pipe from its standard error. */
static int start_parser(const struct parser *p, const char *script,
			struct proc *child)
{
	const char *argv[8] = {p->shell};
	char *environment[] = {NULL}; /* no startup files or locale warnings */
	size_t n = 1;
	int ends[2];

	if (p->is_bash)
		argv[n++] = "--norc";
	/* `shopt -s extglob` changes the grammar, but -n does not run it. */
	if (p->is_bash && strstr(script, "extglob") != NULL) {
		argv[n++] = "-O";
		argv[n++] = "extglob";
	}
	argv[n++] = "-nc";
	argv[n] = script;
	if (pipe2(ends, O_CLOEXEC) < 0)
		exit(proc_cannot_run(p->verb, p->shell, -errno));
	struct proc_how how = {.argv = (char *const *)argv,
			       .environment = environment,
			       .in = -1,
			       .out = ends[1],
			       .err = ends[1],
			       .keep = -1};
	int rc = proc_start(child, &how);

	if (rc < 0)
		exit(proc_cannot_run(p->verb, p->shell, rc));
	close(ends[1]);
	return ends[0];
}

static bool parses(struct parser *p, const char *script)
{
	struct text message = {0};
	struct proc child;
	int fd = start_parser(p, script, &child);

	cli_read_fd(fd, &message);
	close(fd);
	while (waitpid(child.pid, &child.status, 0) < 0 && errno == EINTR)
		continue;
	text_add(&message, "", 1);
	snprintf(p->error, sizeof(p->error), "%.*s",
		 (int)strcspn(message.base, "\n"), message.base);
	text_finish(&message);
	/* bash reports an error inside [[ ]], but exits with status 0. */
	return child.status == 0 && strstr(p->error, "conditional") == NULL;
}

/* Return whether the shell would read a &> in script as & followed by >. To let
 * the shell decide what is quoted, each &> is changed to &|>. That is a syntax
 * error except in quotes, comments and here-documents. */
static bool misreads_redirection(struct parser *p, const char *script)
{
	struct text probe = {0};

	if (strstr(script, "&>") == NULL || parses(p, "&>/dev/null :"))
		return false;
	for (const char *at = script; *at != '\0'; at++) {
		text_add(&probe, at, 1);
		if (at[0] == '&' && at[1] == '&')
			text_add(&probe, ++at, 1);
		else if (at[0] == '&' && at[1] == '>')
			text_puts(&probe, "|");
	}
	text_add(&probe, "", 1);
	bool is_misread = !parses(p, probe.base);

	text_finish(&probe);
	return is_misread;
}

/* Return why the shell cannot run `text`, the output of script_put() for s, or
 * NULL. free() releases the message. */
static char *find_syntax_error(struct parser *p, const struct script *s,
			       const char *text)
{
	if (!parses(p, text)) {
		if (s->appends && parses(p, s->source.at))
			return xstrdup("the script has no placeholder; write "
				       "{} where the item belongs");
		return xasprintf(
			"%s%s", p->error,
			has_basename(p->shell, "bash")
				? ""
				: "; for bash syntax, add --shell bash");
	}
	if (!misreads_redirection(p, text))
		return NULL;
	return xasprintf("%s does not support &>, and would run the command in "
			 "the background; add --shell bash, or write "
			 ">FILE 2>&1",
			 p->shell);
}

void shell_check(const char *verb, const char *shell, const struct script *s)
{
	struct parser p = {.verb = verb, .shell = shell, .is_bash = s->is_bash};
	struct text text = {0};

	script_put(s, &text);
	text_add(&text, "", 1);
	char *error = find_syntax_error(&p, s, text.base);

	text_finish(&text);
	if (error != NULL) {
		cli_say(verb, "-c: %s", error);
		free(error);
		exit(EX_USAGE);
	}
}

void shell_warn_of_bashism(const char *verb, const char *shell,
			   const struct script *s)
{
	if (!s->is_bash && s->bashism.len > 0)
		cli_say(verb,
			"warning: %.*s is bash syntax, but %s runs the script; "
			"add --shell bash",
			(int)s->bashism.len, s->bashism.at, shell);
}

void shell_warn_of_redirection(const char *verb, char *const *words, size_t n)
{
	if (n < 3 || !shell_is_supported(words[0]) ||
	    fnmatch("-*([a-z])c", words[1], FNM_EXTMATCH) != 0 ||
	    strstr(words[2], "&>") == NULL)
		return;
	char *path = proc_find_command(words[0]);
	struct parser p = {.verb = verb, .shell = path};

	if (path != NULL && access(path, X_OK) == 0 &&
	    misreads_redirection(&p, words[2]))
		cli_say(verb,
			"warning: %s does not support &>, so the command runs "
			"in the background, and its failure counts as a "
			"success; use bash, or write >FILE 2>&1",
			words[0]);
	free(path);
}
