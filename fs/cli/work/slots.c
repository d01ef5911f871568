/* SPDX-License-Identifier: MIT */
/* Parses the option --slots. presence.c waits for the slots of a killed worker. */
#include "fs/cli/work/pool.h"

#include <stdlib.h>
#include <string.h>

#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

static bool is_variable_name(const char *text, size_t len)
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"
				      "abcdefghijklmnopqrstuvwxyz0123456789";

	return len > 0 && strspn(text, letters) == len &&
	       strspn(text, "0123456789") == 0;
}

static void parse_values(const char *verb, struct pool_slots *s,
			 const char *list)
{
	static char *values[POOL_JOBS_MAX];
	static char *copy; /* lives as long as the process, like the option */
	char *rest = copy = xstrdup(list);

	for (s->values = values; rest != NULL; s->n++) {
		if (s->n == POOL_JOBS_MAX)
			cli_usage(verb,
				  "--slots: there are more than %d values",
				  POOL_JOBS_MAX);
		values[s->n] = strsep(&rest, ",");
		if (values[s->n][0] == '\0')
			cli_usage(verb, "--slots: %s is empty",
				  list[0] == '\0' ? "the list" : "a value");
	}
}

void pool_parse_slots(const char *verb, struct pool *p)
{
	struct pool_slots *s = &p->slots;

	if (s->option == NULL)
		return;
	size_t len = strcspn(s->option, "=");

	if (!is_variable_name(s->option, len))
		cli_usage(verb, "--slots must be NAME=VALUE,... or NAME, where "
				"NAME is an environment variable");
	if (strncmp(s->option, "RINGFS", strlen("RINGFS")) == 0)
		cli_usage(verb, "--slots: names that begin with RINGFS are "
				"reserved");
	s->name = span_copy((struct span){s->option, len});
	const char *list =
		s->option[len] == '=' ? s->option + len + 1 : getenv(s->name);

	if (list == NULL)
		cli_usage(verb,
			  "--slots: the environment variable %s is not set; "
			  "write %s=VALUE,...",
			  s->name, s->name);
	parse_values(verb, s, list);
	if (p->n_jobs == 0 || p->n_jobs > s->n)
		p->n_jobs = (unsigned)s->n;
}
