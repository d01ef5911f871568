/* SPDX-License-Identifier: MIT */
/* The record can have a million ends, so each is printed when it arrives, and the columns
 * have fixed widths. */
#include "fs/cli/cron/past_ends.h"

#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "fs/cli/ended_keys.h"
#include "fs/cli/events.h"
#include "fs/text/quote.h"

#define PRINT_BYTES (64 << 10)

struct ends_printer {
	const struct cli *c;
	bool is_json;
	bool exists; /* the named key */
	size_t n_ends;
	uint64_t last_us;  /* the time of the last end, or else since_us */
	bool has_open_gap; /* one that lasts until now was printed */
	json_t *gaps;
	struct text out;
};

static void flush_ends(struct ends_printer *p)
{
	cli_put(p->c->verb, p->out.base, p->out.len);
	p->out.len = 0;
}

static void put_heading(struct ends_printer *p)
{
	text_puts(&p->out, p->is_json
				   ? "{\"ends\":["
				   : "ENDED                RESULT    NODE      "
				     "       TOOK ATTEMPTS KEY\tCAUSE\n");
}

static void put_compact_json(const json_t *value, struct text *out)
{
	char *text = json_dumps(value, JSON_COMPACT);

	text_puts(out, text);
	free(text);
}

static void put_end_row(const struct ended_key *key, struct text *out)
{
	const struct event last = {.began = (double)key->began_us / 1e6,
				   .ended = (double)key->ended_us / 1e6};
	const char *why = key->error[0] != '\0' ? key->error : key->cause;
	bool is_discarded = strcmp(key->state, "discarded") == 0;
	char *node = quote_string(key->node[0] != '\0' ? key->node : "-");
	struct text took = {0};

	/* A discarded key may have been parked for long after its last attempt. */
	if (key->began_us != 0 && !is_discarded)
		event_put_took(&last, &took);
	else
		text_puts(&took, "-");
	ended_keys_put_time(key->ended_us, out);
	text_printf(out, " %-9s %-12s %8.*s %8u ",
		    is_discarded ? key->state : key->result, node,
		    (int)took.len, took.base, (unsigned)key->n_attempts);
	quote_add(out, key->item, strlen(key->item));
	if (why[0] != '\0') {
		text_puts(out, strcmp(key->result, "succeeded") == 0
				       ? "\tafter: "
				       : "\t");
		quote_add(out, why, strlen(why));
	}
	text_puts(out, "\n");
	text_finish(&took);
	free(node);
}

static void print_end(void *data, const struct ended_key *key)
{
	struct ends_printer *p = data;

	p->last_us = key->ended_us;
	if (p->n_ends++ == 0)
		put_heading(p);
	if (p->is_json) {
		json_t *object = ended_keys_json(key, p->c->m.queue);

		text_puts(&p->out, p->n_ends > 1 ? ",\n" : "\n");
		put_compact_json(object, &p->out);
		json_decref(object);
	} else {
		put_end_row(key, &p->out);
	}
	if (p->out.len >= PRINT_BYTES)
		flush_ends(p);
}

static json_t *seconds_or_null(uint64_t us)
{
	return us != 0 ? json_integer((json_int_t)(us / 1000000)) : json_null();
}

static void print_gap(void *data, struct ended_gap gap)
{
	struct ends_printer *p = data;
	struct text sentence = {0};

	p->has_open_gap |= gap.until_us == 0;
	json_array_append_new(p->gaps,
			      json_pack("{so so}", "from",
					seconds_or_null(gap.after_us), "until",
					seconds_or_null(gap.until_us)));
	if (!p->is_json)
		flush_ends(p);
	ended_keys_put_gap(gap, &sentence);
	cli_say(p->c->verb, "%.*s", (int)sentence.len, sentence.base);
	text_finish(&sentence);
}

static void note_existing_key(void *data, const char *name)
{
	(void)name;
	((struct ends_printer *)data)->exists = true;
}

static void count_name(void *n, const char *name)
{
	(void)name;
	++*(size_t *)n;
}

/* The list lacks the keys that have not ended, and with them most failures. */
static void say_what_is_omitted(const struct ends_printer *p, bool has_since)
{
	const struct cli *c = p->c;
	size_t n_parked = 0;

	if (p->exists)
		cli_say(c->verb,
			"'%s': a key of this name exists, and has not ended; "
			"'ringfs show' has its attempts",
			c->args[0]);
	else if (c->n_given > 0 && has_since && p->n_ends == 0)
		cli_say(c->verb,
			"'%s': no key of this name has ended since then; for a "
			"job of 'once --every', leave out --since",
			c->args[0]);
	else if (c->n_given == 0 &&
		 cli_visit(c->m.keys_dir, "parked", count_name, &n_parked) ==
			 0 &&
		 n_parked > 0)
		cli_say(c->verb,
			"parked keys have not ended; 'ringfs list --state "
			"parked' lists the %zu that there are",
			n_parked);
}

/* A node that is behind may lack any end after the last one that was printed. Returns
 * catch_up_rc if the result would otherwise be that the named key has never ended. */
static int print_lag(struct ends_printer *p, int catch_up_rc)
{
	if (p->last_us == 0)
		return catch_up_rc;
	if (!p->has_open_gap)
		print_gap(p, (struct ended_gap){.after_us = p->last_us});
	cli_say(p->c->verb, "this node cannot catch up with the cluster; "
			    "'ringfs status' says why");
	return 0;
}

int past_ends_print(const struct cli *c, uint64_t since_us, bool is_json,
		    int catch_up_rc)
{
	struct ends_printer p = {.c = c,
				 .is_json = is_json,
				 .last_us = since_us,
				 .gaps = json_array()};
	struct ended_query q = {.since_us = since_us,
				.on_end = print_end,
				.on_gap = print_gap,
				.on_exists = note_existing_key,
				.data = &p};
	int status = EX_OK;

	if (c->n_given > 0)
		ended_keys_select(&q, c->args[0]);
	int rc = ended_keys_read(c->m.keys_dir, &q);

	if (rc == 0 && catch_up_rc < 0)
		rc = print_lag(&p, catch_up_rc);
	if (rc < 0) {
		status = cli_refused(c->verb, c->m.keys_dir, rc, "");
	} else if (p.n_ends == 0 && since_us == 0) {
		cli_say(c->verb,
			"'%s': no run of 'once --every' is on record, and no "
			"end of such a key",
			c->args[0]);
		status = 1;
	} else if (p.n_ends == 0) {
		put_heading(&p);
	}
	if (status == EX_OK && is_json) {
		text_puts(&p.out, "\n],\"gaps\":");
		put_compact_json(p.gaps, &p.out);
		text_puts(&p.out, "}\n");
	}
	flush_ends(&p);
	if (rc == 0 && !is_json)
		say_what_is_omitted(&p, since_us != 0);
	text_finish(&p.out);
	json_decref(p.gaps);
	return status;
}
