/* SPDX-License-Identifier: MIT */
/* `map -S`: the batch runs on other hosts (fs/cli/batch/hosts/fleet.h).
 *
 * The same command line runs in several roles. The caller reads the items and
 * prints the results. Each host checks the command and runs workers. On one
 * host, the reader submits the items and collects the results. If that host
 * fails, another host is sent the items and the list of delivered results.
 * caller.c implements the caller, and remote.c the other roles. */
#ifndef FS_CLI_BATCH_RUN_REMOTE_H
#define FS_CLI_BATCH_RUN_REMOTE_H

#include "fs/cli/batch/run/batch.h"
#include "fs/cli/batch/hosts/logins.h"

/* The options of -S. */
struct remote {
	struct cli_words hosts, files, base_files, variables;
	const char *cwd; /* --workdir */
	struct logins logins;
};

/* clang-format off */
#define REMOTE_OPTIONS(r)                                                      \
	{"sshlogin", 'S', .value = "HOST,...", .words = &(r).hosts,            \
	 .help = "run the batch on these hosts, by ssh; N/HOST runs N "        \
		 "commands at a time there, and : is this machine"},           \
	{"sshloginfile", .value = "FILE", .words = &(r).files,                 \
	 .help = "like -S, but read the hosts from FILE, one per line"},       \
	{"workdir", .value = "DIR", .text = &(r).cwd,                      \
	 .help = "with -S: run CMD in DIR (default: the same path as here)"},  \
	{"basefile", .value = "FILE", .words = &(r).base_files,                \
	 .help = "with -S: send FILE to that directory; may be repeated"},     \
	{"env", .value = "NAME", .words = &(r).variables,                      \
	 .help = "with -S: pass this variable to the hosts; may be repeated"}, \
	LOGINS_SSH((r).logins), LOGINS_PORT((r).logins),                       \
	LOGINS_OUTAGE((r).logins)
/* clang-format on */

static inline bool remote_has_hosts(const struct remote *r)
{
	return r->hosts.n + r->files.n > 0;
}

/* Return whether hosts were given. Exits with status 64 if an option that needs
 * hosts was given without any. */
bool caller_has_hosts(const struct cli *c, const struct remote *r);

/* Run b in `queue` on the hosts, and return the exit status. */
int caller_run(struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue);

/* Return whether an agent of `map -S` started this process. */
bool remote_is_host(void);
/* Return whether this `map` runs the commands on a host. */
bool remote_is_worker(void);
/* Return whether this `map` collects the results on a host. */
bool remote_is_reader(void);

/* On a host, adapt b to this host's settings. Call this after checking that the
 * command exists. With ROLE_CHECKER, it prints the limits such as -j, and
 * exits. */
void remote_prepare(struct batch *b);

/* On a host, set b->host_options and b->has_temporary_ring. */
void remote_prepare_hints(const struct cli *c, const struct remote *r,
			  struct batch *b);

/* On a host, call this instead of batch_run(). */
int remote_run(struct cli *c, struct batch *b);

#endif
