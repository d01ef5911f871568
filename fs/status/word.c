/* SPDX-License-Identifier: MIT */
#include "fs/status/word.h"

#include <string.h>

static bool is(const char *a, const char *b)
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
	if (is(reach, "tcp"))
		return "no-udp";
	if (is(reach, "udp"))
		return "no-tcp";
	if (is(state, "alive") && is_stalled)
		return "stalled";
	return is(state, "alive") && is_draining ? "draining" : state;
}

bool word_is_gone(const char *word)
{
	return is(word, "left") || is(word, "retired");
}

bool word_is_missing(const char *word)
{
	return !is(word, "alive") && !is(word, "draining") &&
	       !word_is_gone(word);
}
