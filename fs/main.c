/* SPDX-License-Identifier: MIT */
/* The main program, which dispatches to subcommands. When called as
 * mount.ringfs, it behaves like `ringfs mount` with the arguments of
 * mount(8). */
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/batch.h"
#include "fs/cli/no_ring.h"
#include "fs/herald/herald.h"
#include "fs/daemon/holder/holder.h"
#include "fs/daemon/upgrade/passed.h"
#include "fs/text/suggest.h"

/* ---- The table of subcommands ---- */

enum section {
	MOUNTING,
	KEYS,
	COMMANDS,
	INSPECTION,
	CLUSTER,
	N_SECTIONS
};

/* In the order of `ringfs help`. */
#define VERBS(V)                                                               \
	V(MOUNTING, mount)                                                     \
	V(MOUNTING, umount)                                                    \
	V(MOUNTING, up)                                                        \
	V(MOUNTING, down)                                                      \
	V(KEYS, claim)                                                         \
	V(KEYS, finish)                                                        \
	V(KEYS, submit)                                                        \
	V(KEYS, retry)                                                         \
	V(KEYS, cancel)                                                        \
	V(KEYS, wait)                                                          \
	V(KEYS, queues)                                                        \
	V(KEYS, queue)                                                         \
	V(COMMANDS, work)                                                      \
	V(COMMANDS, map)                                                       \
	V(COMMANDS, once)                                                      \
	V(COMMANDS, lead)                                                      \
	V(COMMANDS, call)                                                      \
	V(COMMANDS, serve)                                                     \
	V(INSPECTION, status)                                                  \
	V(INSPECTION, list)                                                    \
	V(INSPECTION, show)                                                    \
	V(INSPECTION, output)                                                  \
	V(INSPECTION, history)                                                 \
	V(INSPECTION, route)                                                   \
	V(INSPECTION, track)                                                   \
	V(INSPECTION, tail)                                                    \
	V(INSPECTION, members)                                                 \
	V(INSPECTION, ring)                                                    \
	V(INSPECTION, top)                                                     \
	V(INSPECTION, help)                                                    \
	V(INSPECTION, version)                                                 \
	V(CLUSTER, join)                                                       \
	V(CLUSTER, drain)                                                      \
	V(CLUSTER, resume)                                                     \
	V(CLUSTER, upgrade)                                                    \
	V(CLUSTER, leave)                                                      \
	V(CLUSTER, forget)                                                     \
	V(CLUSTER, keygen)                                                     \
	V(CLUSTER, keys)                                                       \
	V(CLUSTER, backup)                                                     \
	V(CLUSTER, repair)                                                     \
	V(CLUSTER, migrate)                                                    \
	V(CLUSTER, recover_quorum)                                             \
	V(CLUSTER, agent)                                                      \
	V(CLUSTER, survey)                                                     \
	V(CLUSTER, herald)                                                     \
	V(CLUSTER, takeover)

#define DECLARE(section, name) extern const struct cli_verb verb_##name;
VERBS(DECLARE)

#define ROW(section, name) {section, &verb_##name},
static const struct row {
	enum section section;
	const struct cli_verb *verb;
} rows[] = {VERBS(ROW){N_SECTIONS, NULL}};

static const struct cli_verb *find_verb(const char *name)
{
	const struct row *r = rows;

	while (r->verb != NULL && strcmp(r->verb->name, name) != 0)
		r++;
	return r->verb;
}

/* The bash completion parses this text. Between the heading "Subcommands:" and
 * the next empty line, each line indented by two spaces is a subcommand. */
static void list_verbs(FILE *out)
{
	static const char *const titles[N_SECTIONS] = {
		"Mounting", "Keys and queues", "Running commands", "Inspection",
		"Administration"};

	fputs("Usage: ringfs SUBCOMMAND [OPTION]... [ARGUMENT]...\n"
	      "Mount and manage a filesystem that shows who works on what.\n"
	      "Each unit of work is a file, called a key. Create the file to\n"
	      "claim the key, write progress to it, and remove it when done.\n"
	      "\n"
	      "Subcommands:\n",
	      out);
	for (const struct row *r = rows; r->verb != NULL; r++) {
		if (r == rows || r->section != r[-1].section)
			fprintf(out, " %s:\n", titles[r->section]);
		if (r->verb->summary != NULL)
			fprintf(out, "  %-16s%s\n", r->verb->name,
				r->verb->summary);
	}
	fputs("\n"
	      "For details, run 'ringfs help SUBCOMMAND' or see ringfs(1).\n"
	      "\n"
	      "Examples:\n"
	      "  ringfs mount /srv/ring && cd /srv/ring\n"
	      "  flock -n keys/order-42 sh -c 'ship && rm owned/order-42'\n"
	      "  ls recover\n"
	      "  ringfs status\n",
	      out);
}

static bool lacks_stdout; /* stdout was closed at startup */

/* Let each write to stdout fail, as it would without open_standard_fds(). */
static void make_stdout_unwritable(void)
{
	int fd = open("/dev/null", O_RDONLY);

	dup2(fd, STDOUT_FILENO);
	close(fd);
}

static int report_unknown_verb(const char *name)
{
	struct suggestion s = {.typed = name};
	char *quoted = cli_printable(name);

	for (const struct row *r = rows; r->verb != NULL; r++)
		if (r->verb->summary != NULL)
			suggest_consider(&s, r->verb->name);
	fprintf(stderr, "ringfs: '%s': no such subcommand", quoted);
	if (name[0] == '-')
		fputs("; options come after the subcommand", stderr);
	else if (s.best != NULL)
		fprintf(stderr, "; did you mean '%s'?", s.best);
	fputs("\nTry 'ringfs --help'\n", stderr);
	free(quoted);
	return EX_USAGE;
}

/* Run the subcommand that argv[0] names, and return the exit status. */
static int run_verb(int argc, char **argv)
{
	const struct cli_verb *v = find_verb(argv[0]);

	if (v != NULL && v->prints_results && lacks_stdout)
		make_stdout_unwritable();
	if (v != NULL)
		return v->main != NULL ? v->main(argc, argv)
				       : cli_run_verb(v, argc, argv);
	return report_unknown_verb(argv[0]);
}

/* ---- help and version ---- */

static int run_help(struct cli *c)
{
	char ask[] = "--help", *argv[] = {c->args[0], ask, NULL};

	if (c->n == 0) {
		list_verbs(stdout);
		return EX_OK;
	}
	const struct cli_verb *v = find_verb(argv[0]);

	if (v != NULL && v->summary == NULL)
		cli_usage(c->verb, "'%s': only the daemon uses this subcommand",
			  argv[0]);
	return run_verb(2, argv);
}

const struct cli_verb verb_help = {
	.name = "help",
	.summary = "show this text, or the help of a subcommand",
	.usage = "[SUBCOMMAND]",
	.about = "List the subcommands, or show the help of one subcommand.",
	.status = "0 success; 64 usage error, or no such subcommand.",
	.examples = {"ringfs help", "ringfs help work", "ringfs work --help"},
	.most = 1,
	.run = run_help,
};

static int run_version(struct cli *c)
{
	(void)c;
	printf("ringfs %s\n", VERSION);
	return EX_OK;
}

const struct cli_verb verb_version = {
	.name = "version",
	.summary = "print the version",
	.usage = "[OPTION]...",
	.about = "Print the version.\n"
		 "ringfs is under the MIT License. It uses, and its static "
		 "build "
		 "contains, glibc, libfuse, libcsv, libraft and libunistring "
		 "(GNU LGPL), and "
		 "Jansson, libsodium, libuv, LMDB, SQLite, uthash, xxHash and "
		 "zlib. Their notices, and how to get their sources, are in "
		 "the directory 'licenses' that comes with the static build "
		 "and the packages.",
	.status = "0 success; 64 usage error.",
	.examples = {"ringfs version", "ringfs --version",
		     "ringfs version | cut -d ' ' -f 2"},
	.run = run_version,
};

const struct cli_verb verb_herald = {.name = "herald", .main = herald_main};
const struct cli_verb verb_takeover = {.name = "takeover",
				       .main = successor_main};

/* ---- The process ---- */

/* Open the first three descriptors if they are closed. Otherwise the program's
 * own files would take their numbers, and messages would be written into
 * them. */
static void open_standard_fds(void)
{
	int fd;

	do
		fd = open("/dev/null", O_RDWR);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

/* Return large blocks to the system as soon as they are freed. By default,
 * glibc raises its mmap threshold over time, and large batches then fragment
 * the daemon's heap. Log entries, of up to 4 MiB, stay below this threshold,
 * because mapping each copy would take a third of the time of a large
 * submission. */
static void tune_malloc(void)
{
	mallopt(M_MMAP_THRESHOLD, 8 << 20);
	mallopt(M_TRIM_THRESHOLD, 32 << 20);
}

/* Exit with an error if any output could not be written. */
static void flush_stdout_or_fail(void)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return;
	fprintf(stderr, "ringfs: cannot write the answer: %s\n",
		strerror(errno));
	_exit(EX_OSERR);
}

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash == NULL ? path : slash + 1;
}

/* For the type fuse.ringfs, mount.fuse3(8) runs `ringfs SOURCE DIR -o OPTIONS`, and
 * mount(8) begins OPTIONS with rw or ro. SOURCE may be the name of a subcommand, such as
 * "ring", provided that the subcommand would reject -o. */
static bool has_fuse_arguments(int argc, char **argv)
{
	if (argc != 5 || strcmp(argv[3], "-o") != 0 || argv[2][0] == '-' ||
	    (strncmp(argv[4], "rw,", 3) != 0 &&
	     strncmp(argv[4], "ro,", 3) != 0))
		return false;
	const struct cli_verb *v = find_verb(argv[1]);

	return v == NULL || (v != &verb_mount && v->arguments != CLI_COMMAND &&
			     v->arguments != CLI_KEY_COMMAND);
}

int main(int argc, char **argv)
{
	char help[] = "help", version[] = "version";

	lacks_stdout = fcntl(STDOUT_FILENO, F_GETFD) < 0;
	open_standard_fds();
	/* If SIG_IGN was inherited, the kernel would reap our children, and
	 * their exit statuses would be lost. */
	signal(SIGCHLD, SIG_DFL);
	tune_malloc();
	atexit(flush_stdout_or_fail);
	no_ring_standing_state = standing_state;
	if (argc > 0 && strcmp(base_name(argv[0]), "mount.ringfs") == 0)
		return cli_mount_helper(argc, argv);
	if (has_fuse_arguments(argc, argv))
		return cli_mount_helper(argc, argv);
	if (argc > 0 && strcmp(argv[0], HOLDER_NAME) == 0)
		return holder_main();
	if (argc < 2) {
		list_verbs(stderr);
		return EX_USAGE;
	}
	if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)
		argv[1] = help;
	if (strcmp(argv[1], "--version") == 0)
		argv[1] = version;
	return run_verb(argc - 1, argv + 1);
}
