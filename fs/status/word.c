/* SPDX-License-Identifier: MIT */
#include "fs/status/word.h"

#include <string.h>

static bool str_equal(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

bool word_lacks_voters(unsigned n_voters, unsigned n_tolerated)
{
	return n_voters >= 3 && n_tolerated == 0;
}

const char *word_of_member(const char *state, const char *reach,
			   bool is_draining, bool is_stalled, bool is_retired)
{
	if (is_retired)
		return "retired";
	if (str_equal(reach, "tcp"))
		return "no-udp";
	if (str_equal(reach, "udp"))
		return "no-tcp";
	if (str_equal(state, "alive") && is_stalled)
		return "stalled";
	return str_equal(state, "alive") && is_draining ? "draining" : state;
}

bool word_is_gone(const char *word)
{
	return str_equal(word, "left") || str_equal(word, "retired");
}

bool word_is_missing(const char *word)
{
	return !str_equal(word, "alive") && !str_equal(word, "draining") &&
	       !word_is_gone(word);
}

bool word_is_cron_trouble(const char *state)
{
	return strcmp(state, "failed") == 0 || strcmp(state, "missed") == 0 ||
	       strcmp(state, "hangs") == 0;
}
