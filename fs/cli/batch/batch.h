/* SPDX-License-Identifier: MIT */
/* The batch runner, as the rest of the program sees it. No file outside of
 * fs/cli/batch/ includes any of its other headers. */
#ifndef FS_CLI_BATCH_BATCH_H
#define FS_CLI_BATCH_BATCH_H

#include <jansson.h>

#include "fs/cli/verb.h"

/* ---- Subcommands ---- */

extern const struct cli_verb verb_map, verb_up, verb_down;
/* Internal subcommands, which ssh/bootstrap.sh starts on a host. */
extern const struct cli_verb verb_agent, verb_survey;

/* ---- The node of `up` ---- */

/* Return the state directory of the node that `ringfs up` created for this
 * user, or NULL if there is none. free() releases it. */
char *standing_state(void);

/* ---- Batches on other hosts ----
 *
 * A survey asks hosts which batches of `map -S` they have, for `queues -S` and
 * `top -S`. It removes expired batches, but changes nothing else, and does not
 * keep an abandoned batch alive. */

struct survey {
	struct cli_words lists, files;
	const char *ssh; /* --ssh, or NULL */

	/* The results of the last survey_read(). */

	/* An array, as printed by `queues -S --json`; see ringfs-hosts(7). */
	json_t *batches;
	json_t *errors; /* a message for each host that did not answer */

	/* Private. */
	struct logins *logins;
	struct survey_host *hosts;
};

/* clang-format off */
#define SURVEY_OPTIONS(s)                                                      \
	{"sshlogin", 'S', .value = "HOST,...", .words = &(s).lists,            \
	 .help = "show your batches of 'map -S' on these hosts instead; "      \
		 "needs no mount"},                                            \
	{"sshloginfile", .value = "FILE", .words = &(s).files,                 \
	 .help = "like -S, but read the hosts from FILE, one per line"},       \
	{"ssh", .value = "COMMAND", .text = &(s).ssh,                          \
	 .help = "connect with COMMAND HOST sh (default: ssh)"}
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
