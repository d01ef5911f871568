/* SPDX-License-Identifier: MIT */
/* `map -S`: the batch runs on other hosts (fs/cli/ssh/fleet.h).
 *
 * The same command line is run in several roles. The caller reads the items, and
 * prints. Each host checks the command, and runs workers. One host's `map`, the
 * reader, does all the rest; if it is lost, another gets the items again, and is
 * told which results the caller has. caller.c is the caller, remote.c the others. */
#ifndef FS_CLI_BATCH_REMOTE_H
#define FS_CLI_BATCH_REMOTE_H

#include "fs/cli/batch/batch.h"
#include "fs/cli/ssh/logins.h"

/* The options of -S. */
struct remote {
	struct cli_words hosts, files, base_files, variables;
	const char *workdir;
	struct logins logins;
};

/* clang-format off */
#define REMOTE_OPTIONS(r)                                                      \
	{"sshlogin", 'S', .value = "HOST,...", .words = &(r).hosts,            \
	 .help = "run the batch on these hosts, by ssh; N/HOST runs N "        \
		 "commands at a time there, and : is this machine"},           \
	{"sshloginfile", .value = "FILE", .words = &(r).files,                 \
	 .help = "the same, for the hosts in the lines of FILE"},              \
	{"workdir", .value = "DIR", .text = &(r).workdir,                      \
	 .help = "with -S: run CMD in DIR (default: the same path as here)"},  \
	{"basefile", .value = "FILE", .words = &(r).base_files,                \
	 .help = "with -S: send FILE to that directory; may be repeated"},     \
	{"env", .value = "NAME", .words = &(r).variables,                      \
	 .help = "with -S: pass this variable; may be repeated"},              \
	LOGINS_SSH((r).logins), LOGINS_PORT((r).logins)
/* clang-format on */

static inline bool remote_has_hosts(const struct remote *r)
{
	return r->hosts.n + r->files.n > 0;
}

/* Return whether hosts are named. Exits with 64 if only options for them are. */
bool caller_is_wanted(const struct cli *c, const struct remote *r);

/* Run b on the hosts, and return the exit status. queue is that of -Q; if it is
 * NULL, name_queue gives one. */
int caller_run(struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue, char *(*name_queue)(const struct cli *c));

/* Return whether this `map` was started on a host. */
bool remote_is_host(void);
/* The same, and it is the one that runs the commands there. */
bool remote_is_worker(void);

/* On a host, once the command is known to exist: exit if that was all to do. Else
 * adapt b to this host. */
void remote_prepare(struct batch *b);

/* On a host, take the place of batch_run(). */
int remote_run(struct cli *c, struct batch *b);

#endif
