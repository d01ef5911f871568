/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/pick.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/cli.h"
#include "fs/cli/work/work_impl.h"
#include "gossip/base/util.h"

struct suspect {
	char *key;
	bool is_last; /* another failure parks it */
	struct suspect *next;
};

static bool begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_suspect(const char *facts)
{
	int len = 0;
	const char *error = cli_fact_in(facts, "error", &len);

	return begins_with(error, RING_ERROR_WORKER) ||
	       begins_with(error, RING_ERROR_NODE);
}

static enum pick pick_suspect(struct picker *p, const char *key, bool is_last)
{
	for (const struct suspect *s = p->suspects; s != NULL; s = s->next)
		if (is_last || s->is_last)
			return PICK_LATER;
	struct suspect *s = xmalloc(sizeof(*s));

	*s = (struct suspect){xstrdup(key), is_last, p->suspects};
	p->suspects = s;
	return PICK_TAKE;
}

enum pick pick_by_facts(struct picker *p, const char *key, const char *facts)
{
	if (!is_suspect(facts))
		return PICK_TAKE;
	return pick_suspect(p, key,
			    cli_number_in(facts, "attempts") + 1 >=
				    p->max_attempts);
}

enum pick pick_offer(struct picker *p, const char *dir, const char *key)
{
	char facts[WORK_FACTS_SIZE];
	char *path = work_path(dir, "recover", key);
	int rc = work_facts_at(path, facts);

	free(path);
	if (rc < 0) /* the attempt to take it reports other errors */
		return rc == -ENOENT ? PICK_SKIP : PICK_TAKE;
	if (begins_with(facts, "once 1\n"))
		return PICK_SKIP;
	return pick_by_facts(p, key, facts);
}

bool pick_forget(struct picker *p,
		 bool (*has_key)(const void *worker, const char *key),
		 const void *worker)
{
	bool has_forgotten = false;

	for (struct suspect **at = &p->suspects; *at != NULL;) {
		struct suspect *s = *at;

		if (has_key != NULL && has_key(worker, s->key)) {
			at = &s->next;
			continue;
		}
		*at = s->next;
		free(s->key);
		free(s);
		has_forgotten = true;
	}
	return has_forgotten;
}
