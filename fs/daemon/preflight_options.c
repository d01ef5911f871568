/* SPDX-License-Identifier: MIT */
/* The installed program's answer to whether it accepts the options of a running node.
 *
 * The node's arguments are gone after an upgrade. But STATE/launch has all options of its
 * start, also if an earlier release wrote it, and STATE/config says which came from the file. */
#include "fs/daemon/preflight.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/config/changes.h"
#include "fs/daemon/config/options.h"
#include "fs/daemon/state/launch.h"
#include "fs/daemon/upgrade/keyfile.h"
#include "fs/daemon/upgrade/passed.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

/* Copy the options among words to out, but not those that came from the configuration file,
 * and return their number. A word is --NAME=VALUE, or NAME=VALUE after -o. */
static int copy_command_line(char *const *words, const char *record, char **out)
{
	int n = 0;

	for (; *words != NULL; words++) {
		const bool is_o = strcmp(*words, "-o") == 0 && words[1] != NULL;
		const bool is_long = strncmp(*words, "--", 2) == 0;

		if ((is_o && changes_has_entry(record, words[1])) ||
		    (is_long && changes_has_entry(record, *words + 2)))
			words += is_o;
		else
			out[n++] = *words;
	}
	return n;
}

/* Returns 0, or EX_CONFIG after a message. */
static int check_settings(const struct ring_settings *asked)
{
	struct ring_settings in_force = *asked;
	char errmsg[RING_ERRMSG_SIZE];
	struct buf bytes = {0};
	bool is_refused = buf_read_file(&bytes, PASSED_TRIAL_FD) == 0 &&
			  ring_settings_get(bytes_in_of(bytes.base, bytes.len),
					    &in_force) &&
			  ring_settings_agree(asked, &in_force, errmsg) != 0;

	free(bytes.base);
	if (is_refused)
		quote_say("mount", "%s", errmsg);
	return is_refused ? EX_CONFIG : 0;
}

/* A relative path depends on the working directory of the next start, which is unknown. */
static void name_key_file(const struct options *o, const char *state)
{
	if (o->seal == OPTIONS_CLEAR || o->is_key_file_relative)
		return;
	char *path = keyfile_path(o, state);

	if (strchr(path, '\n') == NULL)
		fprintf(stderr, PREFLIGHT_KEY_FILE "%s\n", path);
	free(path);
}

static int parse_again(char *const *words, size_t n_words, const char *state,
		       const char *config)
{
	char **args = (char **)xcalloc(n_words + 2, sizeof(*args));
	char *record = config != NULL ? changes_load(state) : NULL;
	char *option = config != NULL ? xasprintf("--config=%s", config) : NULL;
	struct options o;
	int n = copy_command_line(words, record, args);

	if (option != NULL)
		args[n++] = option;
	int rc = options_parse(n, args, &o);

	if (rc == 0) {
		rc = check_settings(&o.settings);
		if (rc == 0 && config != NULL)
			name_key_file(&o, state);
		options_finish(&o);
	}
	free(option);
	free(record);
	free((void *)args);
	return rc > 0 ? EX_CONFIG : 0;
}

int preflight_check_options(const char *state, const char *config)
{
	size_t n = 0;
	char **words = launch_mount_words(state, &n);
	int status = n > 0 ? parse_again(words + 1, n - 1, state, config) : 0;

	lseek(PASSED_TRIAL_FD, 0,
	      SEEK_END); /* shows the daemon that it was read */
	while (n > 0)
		free(words[--n]);
	free((void *)words);
	return status;
}
