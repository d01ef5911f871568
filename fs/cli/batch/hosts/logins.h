/* SPDX-License-Identifier: MIT */
/* The hosts named on a command line. An invalid host exits with status 64. */
#ifndef FS_CLI_BATCH_HOSTS_LOGINS_H
#define FS_CLI_BATCH_HOSTS_LOGINS_H

#include "fs/cli/batch/hosts/message.h"
#include "gossip/base/duration.h"

#define LOGINS_MAX 1024

struct login {
	char *host;	 /* an ssh destination, or ":" for this machine */
	unsigned n_jobs; /* from N/HOST; 0: not given */
};

struct logins {
	const char *ssh;    /* --ssh, or NULL */
	unsigned port;	    /* --port, or 0 */
	uint64_t outage_ms; /* --outage, or 0 */
	struct login *at;
	size_t n, cap;
};

/* The options that say how hosts are reached, for a table of cli_option. */
#define LOGINS_SSH(logins)                                                     \
	{                                                                      \
		"ssh", .value = "COMMAND", .text = &(logins).ssh,              \
		       .help = "connect with COMMAND HOST sh (default: "       \
			       "ssh)"                                          \
	}
#define LOGINS_PORT(logins)                                                    \
	{                                                                      \
		"port", .value = "N", .number = &(logins).port, .least = 1,    \
			.most = 65535,                                         \
			.help = "a new node uses the first free port, "        \
				"starting at N (default: 7400)"                \
	}
#define LOGINS_OUTAGE(logins)                                                  \
	{                                                                      \
		"outage",                                                      \
			.value = "TIME", .duration_ms = &(logins).outage_ms,   \
			.least = 1, .most = 9 * MINUTE_MS,                     \
			.help = "give a new ring a lease that covers a "       \
				"network outage of this length (default: 30s)" \
	}

/* Add the hosts in a comma-separated list, skipping duplicates. */
void logins_add(struct logins *l, const char *verb, const char *list);
/* Add the hosts in a file, which has one list per line and '#' comments. */
void logins_add_file(struct logins *l, const char *verb, const char *path);
void logins_finish(struct logins *l);

/* Append " --ssh COMMAND", quoted for a shell, if that option was given. */
void logins_put_options(const struct logins *l, struct text *out);

/* Get the name for a new node on that host. */
void logins_name(const struct login *login, char name[NODE_NAME_SIZE]);

#endif
