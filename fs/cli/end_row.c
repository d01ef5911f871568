/* SPDX-License-Identifier: MIT */
#include "fs/cli/end_row.h"

#include <pwd.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/events.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

static bool has_succeeded(const struct ended_key *key)
{
	return strcmp(key->result, "succeeded") == 0;
}

const char *end_row_result(const struct ended_key *key)
{
	if (strcmp(key->state, "discarded") == 0 ||
	    strcmp(key->state, "parked") == 0)
		return key->state;
	return key->closer != 0 ? "closed" : key->result;
}

/* A lookup may ask a server, and a long list mostly repeats one user. */
const char *end_row_user(uint32_t uid)
{
	static uint32_t known_uid;
	static char *name;

	if (name != NULL && uid == known_uid)
		return name;
	const struct passwd *user = getpwuid(uid);

	free(name);
	known_uid = uid;
	name = user != NULL ? quote_string(user->pw_name)
			    : xasprintf("user %u", uid);
	return name;
}

/* Get the times of the last attempt. Returns false if its duration is unknown. Only a
 * success ends together with its attempt: a failed key may wait for days to be closed. */
static bool get_last_attempt(const struct ended_key *key, struct event *out)
{
	uint64_t until_us = has_succeeded(key) ? key->ended_us : key->failed_us;

	*out = (struct event){.began = (double)key->began_us / 1e6,
			      .ended = (double)until_us / 1e6};
	return key->began_us != 0 && until_us >= key->began_us;
}

void end_row_put_heading(bool has_queue, struct text *out)
{
	text_printf(out,
		    "ENDED                RESULT    NODE             TOOK "
		    "ATTEMPTS %sKEY\tCAUSE\n",
		    has_queue ? "QUEUE\t" : "");
}

static void put_cause(const struct ended_key *key, struct text *out)
{
	const char *why = key->error[0] != '\0' ? key->error : key->cause;

	if (key->closer != 0)
		text_printf(out, "\tby %s",
			    end_row_user((uint32_t)(key->closer - 1)));
	if (why[0] == '\0')
		return;
	if (key->closer != 0)
		text_puts(out, ", after: ");
	else
		text_puts(out, has_succeeded(key) ? "\tafter: " : "\t");
	quote_add(out, why, strlen(why));
}

void end_row_put(const struct ended_key *key, const char *queue,
		 struct text *out)
{
	char *node = quote_string(key->node[0] != '\0' ? key->node : "-");
	struct text took = {0};
	struct event last;

	if (get_last_attempt(key, &last))
		event_put_took(&last, &took);
	else
		text_puts(&took, "-");
	ended_keys_put_time(key->ended_us, out);
	text_printf(out, " %-9s %-12s %8.*s %8u ", end_row_result(key), node,
		    (int)took.len, took.base, (unsigned)key->n_attempts);
	if (queue != NULL) {
		quote_add(out, queue, strlen(queue));
		text_puts(out, "\t");
	}
	quote_add(out, key->item, strlen(key->item));
	put_cause(key, out);
	text_puts(out, "\n");
	text_finish(&took);
	free(node);
}

void end_row_put_json(const struct ended_key *key, const char *queue,
		      struct text *out)
{
	json_t *object = ended_keys_json(key, queue);
	struct event last;

	if (get_last_attempt(key, &last))
		json_object_set_new(
			object, "took_ms",
			json_integer((json_int_t)((last.ended - last.began) *
						  1000)));
	if (key->closer != 0)
		json_object_set_new(object, "closed_by",
				    json_integer((json_int_t)key->closer - 1));
	char *text = json_dumps(object, JSON_COMPACT);

	text_puts(out, text);
	free(text);
	json_decref(object);
}
