/* SPDX-License-Identifier: MIT */
/* The verbs: one table for main(), `help`, --help and the bash completion.
 *
 * A verb is one file, which defines `struct cli_verb verb_NAME`, and one line
 * in CLI_VERBS. verb.c parses its options, checks the number of arguments,
 * finds the ring and calls run(). One verb runs per process, so a verb keeps
 * the values of its options in static variables. */
#ifndef FS_CLI_VERB_H
#define FS_CLI_VERB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "fs/cli/cli.h"
#include "gossip/base/abbreviations.h"
#include "gossip/base/duration.h"

/* In the order of `ringfs help`. */
#define CLI_VERBS(V)                                                           \
	V(mount)                                                               \
	V(umount)                                                              \
	V(status)                                                              \
	V(claim)                                                               \
	V(finish)                                                              \
	V(submit)                                                              \
	V(retry)                                                               \
	V(show)                                                                \
	V(route)                                                               \
	V(track)                                                               \
	V(tail)                                                                \
	V(work)                                                                \
	V(once)                                                                \
	V(lead)                                                                \
	V(call)                                                                \
	V(serve)                                                               \
	V(members)                                                             \
	V(ring)                                                                \
	V(top)                                                                 \
	V(join)                                                                \
	V(drain)                                                               \
	V(resume)                                                              \
	V(upgrade)                                                             \
	V(leave)                                                               \
	V(forget)                                                              \
	V(keygen)                                                              \
	V(keys)                                                                \
	V(backup)                                                              \
	V(migrate)                                                             \
	V(recover_quorum)                                                      \
	V(help)                                                                \
	V(version)                                                             \
	V(herald)                                                              \
	V(takeover)

/* The values of an option that may be repeated. */
struct cli_words {
	const char **words;
	size_t n;
};

/* Exactly one of flag, text, words, number and duration_ms says where the value
 * is stored. */
struct cli_option {
	const char *name;  /* without the dashes; NULL ends the list */
	char letter;	   /* short option; 0: none */
	bool in_full;	   /* abbreviations are refused */
	const char *value; /* its name in the help text; NULL for a flag */
	const char *help;
	const char *const *abbreviations; /* see abbreviations_add() */
	bool *flag;
	const char **text;
	struct cli_words *words;
	unsigned *number, least, most; /* most: at most 999999999 */
	/* A TIME such as 90s, from least to most milliseconds. A bare number
	 * means seconds. */
	uint64_t *duration_ms;
	bool whole_seconds;
};

/* --timeout TIME: how long a verb waits, at most a day. */
#define CLI_TIMEOUT_MS(where, what)                                            \
	{                                                                      \
		"timeout", .value = "TIME", .duration_ms = (where),            \
			   .least = 1, .most = DAY_MS, .help = (what)          \
	}

/* How a verb finds its ring. */
enum cli_ring {
	CLI_NO_RING,
	CLI_ANY_RING, /* -m DIR, $RINGFS, ...: see cli_mount_find() */
	CLI_RING_AT,  /* the ring mounted at the first argument */
};

enum cli_arguments {
	CLI_WORDS,
	CLI_KEYS,	   /* names of keys; at least one, unless may_lack */
	CLI_KEYS_OR_STDIN, /* as CLI_KEYS; '-' stands for the lines of stdin */
	CLI_COMMAND,	   /* options end at the first argument */
	CLI_KEY_COMMAND,   /* a name, then a command, with or without -- */
};

/* The arguments of a verb's run(). */
struct cli {
	const char *verb; /* its name */
	char **args;	  /* what follows the options, terminated by NULL */
	size_t n;
	size_t n_given;	    /* before '-' was replaced by the names on stdin */
	struct cli_mount m; /* unless the verb has CLI_NO_RING */
};

struct cli_verb {
	const char *name;
	const char *summary; /* for `ringfs help`; NULL: not listed there */
	/* If set, replaces everything below; argv[0] is the verb. */
	int (*main)(int argc, char **argv);
	const char *usage; /* the arguments, one line for each form */
	/* Paragraphs. Help wraps them, except for lines that begin with a
	 * blank. */
	const char *about;
	const struct cli_option *options; /* without -m and -h; may be NULL */
	const char *status; /* its exit statuses, without those of any ring */
	const char *examples[3];
	enum cli_ring ring;
	enum cli_arguments arguments;
	size_t least, most; /* number of arguments; most may be CLI_MANY */
	bool may_lack;
	bool administers; /* it ends if the daemon does not answer */
	const char *what; /* the first argument, in messages: "the command" */
	/* Exits with 64 on wrong usage. May be NULL. */
	void (*check)(const struct cli *c);
	/* The same, before '-' is replaced by the names on stdin. */
	void (*check_early)(const struct cli *c);
	int (*run)(struct cli *c); /* returns the exit status */
	/* Called when there is no ring, and returns the exit status; NULL:
	 * 69. */
	int (*no_ring)(void);
};

#define CLI_MANY 0xffffffff

#define CLI_DECLARE(verb) extern const struct cli_verb verb_##verb;
CLI_VERBS(CLI_DECLARE)
#undef CLI_DECLARE

/* Run the verb that argv[0] names and return the exit status (verbs.c). */
int cli_run(int argc, char **argv);

/* Print the verbs, one per line (verbs.c). */
void cli_list_verbs(FILE *out);

/* Run v, which has no main; argv[0] is its name. Returns the exit status
 * (verb.c). */
int cli_run_verb(const struct cli_verb *v, int argc, char **argv);

/* Call run for each argument. Returns the highest exit status (verb.c). */
int cli_each(const struct cli *c,
	     int (*run)(const struct cli *c, const char *argument));

/* Print the text of --help for v (help.c). */
void cli_help(const struct cli_verb *v);

/* Run `mount.ringfs SOURCE DIR ...`, as mount(8) calls it (mount.c). */
int cli_mount_helper(int argc, char **argv);

#endif
