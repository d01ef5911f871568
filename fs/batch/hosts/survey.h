/* SPDX-License-Identifier: MIT */
/* Asks hosts which batches of `map -S` they have, for `queues -S` and `top -S`.
 *
 * Each host runs inventory.c, which answers each FRAME_PING with a FRAME_REPORT
 * that holds a JSON array of its batches. A survey removes expired batches,
 * but changes nothing else, and does not keep an abandoned batch alive. */
#ifndef FS_BATCH_HOSTS_SURVEY_H
#define FS_BATCH_HOSTS_SURVEY_H

#include <jansson.h>

#include "fs/batch/hosts/logins.h"
#include "fs/cli/verb.h"

struct survey {
	struct cli_words lists, files;
	struct logins logins;

	/* The results of the last survey_read(). */
	json_t *batches; /* as ringfs(1) describes for `queues -S --json` */
	json_t *errors;	 /* a message for each host that did not answer */

	struct survey_host *hosts; /* private */
};

/* clang-format off */
#define SURVEY_OPTIONS(s)                                                      \
	{"sshlogin", 'S', .value = "HOST,...", .words = &(s).lists,            \
	 .help = "show your batches of 'map -S' on these hosts instead; "      \
		 "needs no mount"},                                            \
	{"sshloginfile", .value = "FILE", .words = &(s).files,                 \
	 .help = "like -S, but read the hosts from FILE, one per line"},       \
	LOGINS_SSH((s).logins)
/* clang-format on */

/* Check the options, and return whether they name any host. Exits with status 64
 * if they are invalid. */
bool survey_init(struct survey *s, const struct cli *c);
void survey_finish(struct survey *s);

/* Ask all hosts. The first call waits for the logins; later calls reconnect to
 * lost hosts without waiting. Returns the exit status: 0, 1 if some hosts did not
 * answer, or 69 if none did. */
int survey_read(struct survey *s);

/* Append a table of the batches. */
void survey_put_table(const struct survey *s, struct text *out);

#endif
