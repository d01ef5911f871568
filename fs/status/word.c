/* SPDX-License-Identifier: MIT */
#include "fs/status/word.h"

#include <string.h>

static bool is(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

const char *word_of_cluster(const char *state, bool is_healthy,
			    bool is_complete)
{
	if (is(state, "isolated"))
		return "isolated";
	return is(state, "ready") && is_healthy && is_complete ? "ok"
							       : "degraded";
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

bool word_is_missing(const char *word)
{
	return !is(word, "alive") && !is(word, "left") &&
	       !is(word, "draining") && !is(word, "retired");
}
