/* SPDX-License-Identifier: MIT */
/* The list merges two sources: the keys that have failed without ending, and the record of
 * ends. A failed run can be closed at any time after its row is dated, so all rows wait in
 * a heap until both are read. The size of the record limits their number. */
#include "fs/cli/cron/past_ends.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/channel.h"
#include "fs/cli/end_row.h"
#include "fs/cli/scope.h"
#include "fs/text/item.h"
#include "fs/text/quote.h"
#include "fs/text/slot.h"
#include "gossip/base/hash.h"
#include "gossip/base/heap.h"
#include "gossip/base/util.h"

#define PRINT_BYTES (64 << 10)

struct held_row {
	uint64_t time_us;
	size_t serial;
	char *text;
	bool is_message; /* for standard error, at this place in the table */
};

/* A failure that has a row. If its key is closed before the record is read, the record
 * has it too. */
struct listed_failure {
	UT_hash_handle hh;
	char id[]; /* see failure_id() */
};

struct ends_printer {
	const struct cli *c;
	struct past_ends_request request;
	const char *name; /* the key or job that the user has named, or NULL */
	const char
		*queue; /* whose failures are being read; NULL: the top level */
	uint64_t last_us; /* the time of the newest end, or else since_us */
	struct heap held;
	struct listed_failure *failures;
	struct text row; /* room to format one */
	size_t n_rows, n_printed;
	bool exists;	   /* the named key, and it has not ended */
	bool has_failed;   /* that key has a row */
	bool has_open_gap; /* one that lasts until now was printed */
	json_t *gaps;
	struct text out;
};

/* ---- Printing ---- */

static void flush_ends(struct ends_printer *p)
{
	cli_put(p->c->verb, p->out.base, p->out.len);
	p->out.len = 0;
}

static void put_heading(struct ends_printer *p)
{
	if (p->request.is_json)
		text_puts(&p->out, "{\"ends\":[");
	else
		end_row_put_heading(p->request.is_for_all_queues, &p->out);
}

static void begin_row(struct ends_printer *p)
{
	if (p->out.len >= PRINT_BYTES)
		flush_ends(p);
	if (p->n_printed++ == 0)
		put_heading(p);
	if (p->request.is_json)
		text_puts(&p->out, p->n_printed > 1 ? ",\n" : "\n");
}

/* queue is NULL or "" for the top level. */
static void put_row(const struct ends_printer *p, const struct ended_key *key,
		    const char *queue, struct text *out)
{
	if (p->request.is_json)
		end_row_put_json(key, queue, out);
	else if (p->request.is_for_all_queues)
		end_row_put(key, queue != NULL ? queue : "", out);
	else
		end_row_put(key, NULL, out);
}

static bool is_earlier(const void *row_a, const void *row_b, const void *)
{
	const struct held_row *a = row_a, *b = row_b;

	return a->time_us != b->time_us ? a->time_us < b->time_us
					: a->serial < b->serial;
}

static const struct heap_order by_time = {.size = sizeof(struct held_row),
					  .is_before = is_earlier};

static void hold_row(struct ends_printer *p, const struct ended_key *key,
		     const char *queue, uint64_t time_us)
{
	p->row.len = 0;
	put_row(p, key, queue, &p->row);
	text_add(&p->row, "", 1);
	heap_push(&p->held, &by_time,
		  &(struct held_row){.time_us = time_us,
				     .serial = p->held.n,
				     .text = xstrdup(p->row.base)});
	p->n_rows++;
}

/* Say message after the newest end so far. It must not interrupt a JSON document. */
static void hold_message(struct ends_printer *p, const char *message)
{
	if (p->request.is_json) {
		cli_say(p->c->verb, "%s", message);
		return;
	}
	heap_push(&p->held, &by_time,
		  &(struct held_row){.time_us = p->last_us,
				     .serial = p->held.n,
				     .text = xstrdup(message),
				     .is_message = true});
}

static void print_held(struct ends_printer *p)
{
	for (struct held_row row; p->held.n > 0; free(row.text)) {
		heap_pop(&p->held, &by_time, &row);
		if (row.is_message) {
			flush_ends(p);
			cli_say(p->c->verb, "%s", row.text);
		} else {
			begin_row(p);
			text_puts(&p->out, row.text);
		}
	}
}

static void drop_held(struct ends_printer *p)
{
	for (struct held_row row; p->held.n > 0; free(row.text))
		heap_pop(&p->held, &by_time, &row);
	heap_finish(&p->held);
}

static void print_rest(struct ends_printer *p)
{
	print_held(p);
	if (p->n_printed == 0)
		put_heading(p);
	if (!p->request.is_json)
		return;
	char *gaps = json_dumps(p->gaps, JSON_COMPACT);

	text_printf(&p->out, "\n],\"gaps\":%s}\n", gaps);
	free(gaps);
}

/* ---- Failures that have a row ---- */

/* free() releases the result. A queue's name has no slash. */
static char *failure_id(const struct ended_key *key, const char *queue)
{
	return xasprintf("%" PRIu64 "/%" PRIu64 "/%s/%s", key->claimed_us,
			 key->failed_us, queue != NULL ? queue : "", key->item);
}

static void remember_failure(struct ends_printer *p,
			     const struct ended_key *key, const char *queue)
{
	char *id = failure_id(key, queue);
	size_t len = strlen(id);
	struct listed_failure *f = xcalloc(1, sizeof(*f) + len + 1);

	memcpy(f->id, id, len + 1);
	HASH_ADD_KEYPTR(hh, p->failures, f->id, len, f);
	free(id);
}

static bool is_listed(const struct ends_printer *p, const struct ended_key *key,
		      const char *queue)
{
	char *id = failure_id(key, queue);
	const struct listed_failure *f;

	HASH_FIND_STR(p->failures, id, f);
	free(id);
	return f != NULL;
}

/* ---- Reading ---- */

static bool is_named_key(const struct ends_printer *p, const char *item)
{
	char room[ITEM_NAME_SIZE], named_room[ITEM_NAME_SIZE];

	return p->name != NULL && strcmp(item_name(item, room),
					 item_name(p->name, named_room)) == 0;
}

/* Return whether item is the marker of `history --retire`, which is not a run. */
static bool is_retirement(const char *item)
{
	const char *at = strrchr(item, '@'), *suffix = strrchr(item, '+');

	if (at == NULL || suffix == NULL || suffix < at ||
	    strcmp(suffix, SLOT_RETIRED) != 0)
		return false;
	char *job = xasprintf("%.*s", (int)(at - item), item);
	char *run = xasprintf("%.*s", (int)(suffix - item), item);
	char room[ITEM_NAME_SIZE];
	bool is = slot_parse(job, item_name(run, room), &(struct slot){0});

	free(run);
	free(job);
	return is;
}

static bool is_wanted(const struct ends_printer *p, const char *item)
{
	char room[ITEM_NAME_SIZE];
	struct slot slot;

	if (p->name == NULL)
		return !is_retirement(item);
	return is_named_key(p, item) ||
	       slot_parse(p->name, item_name(item, room), &slot);
}

static void on_failure(void *data, const struct record *r)
{
	struct ends_printer *p = data;
	struct ended_key key;

	ended_keys_parse(r, &key);
	if (key.ended_us < p->request.since_us || !is_wanted(p, key.item))
		return;
	p->has_failed |= is_named_key(p, key.item);
	hold_row(p, &key, p->queue, key.ended_us);
	remember_failure(p, &key, p->queue);
}

/* `once` moves a failed run to done/ when the job next runs or is retired. */
static bool is_closed_failure(const struct ended_key *key)
{
	return key->failed_us != 0 && key->closer == 0 &&
	       strcmp(key->state, "done") == 0 &&
	       strcmp(key->result, "failed") == 0;
}

static void on_end(void *data, const struct ended_key *key)
{
	struct ends_printer *p = data;

	if (!is_wanted(p, key->item))
		return;
	const char *queue =
		p->request.is_for_all_queues ? key->queue : p->c->m.queue;

	/* Ends keep the order of the log, even if a clock was set back. */
	p->last_us = most(p->last_us, key->ended_us);
	if (!is_closed_failure(key)) {
		hold_row(p, key, queue, p->last_us);
	} else if (key->failed_us >= p->request.since_us &&
		   !is_listed(p, key, queue)) {
		struct ended_key failure = *key;

		failure.ended_us = key->failed_us;
		hold_row(p, &failure, queue, key->failed_us);
	}
}

static json_t *seconds_or_null(uint64_t us)
{
	return us != 0 ? json_integer((json_int_t)(us / 1000000)) : json_null();
}

static void on_gap(void *data, struct ended_gap gap)
{
	struct ends_printer *p = data;
	struct text sentence = {0};

	p->has_open_gap |= gap.until_us == 0;
	json_array_append_new(p->gaps,
			      json_pack("{so so}", "from",
					seconds_or_null(gap.after_us), "until",
					seconds_or_null(gap.until_us)));
	ended_keys_put_gap(gap, &sentence);
	text_add(&sentence, "", 1);
	hold_message(p, sentence.base);
	text_finish(&sentence);
}

static void on_exists(void *data, const char *)
{
	((struct ends_printer *)data)->exists = true;
}

static int read_failures(struct ends_printer *p, const struct cli_mount *m)
{
	p->queue = m->queue;
	int rc =
		channel_list(m->keys_dir, "keys failures=1:1\n", on_failure, p);

	return rc == -ECANCELED ? -EAGAIN : rc;
}

/* The record has no items of a `map` without -Q, so leave out its failures too. */
static int read_unless_batch(void *data, const struct cli_mount *m)
{
	int rc = cli_queue_is_batch(m) ? 0 : read_failures(data, m);

	return rc == -EACCES && m->queue != NULL ? 0 : rc;
}

/* Read the failures first, so that a key that is closed meanwhile is still listed. */
static int read_rows(struct ends_printer *p)
{
	const struct cli_mount *m = &p->c->m;
	bool is_for_all = p->request.is_for_all_queues;
	struct ended_query q = {.since_us = p->request.since_us,
				.is_for_all_queues = is_for_all,
				.on_end = on_end,
				.on_gap = on_gap,
				.on_exists = on_exists,
				.data = p};
	int rc = is_for_all ? scope_each_queue(m, read_unless_batch, p)
			    : read_failures(p, m);

	if (rc < 0)
		return rc;
	/* The daemon selects only whole names, and the runs of a job have others. */
	if (p->name != NULL && p->request.since_us == 0 && !is_for_all)
		ended_keys_select(&q, p->name);
	return ended_keys_read(is_for_all ? m->dir : m->keys_dir, &q);
}

/* A node that is behind may lack any end after the last one that was printed. Returns
 * catch_up_rc if the result would otherwise be that the named key has never ended. */
static int print_lag(struct ends_printer *p)
{
	if (p->last_us == 0)
		return p->request.catch_up_rc;
	if (!p->has_open_gap)
		on_gap(p, (struct ended_gap){.after_us = p->last_us});
	hold_message(p, "this node cannot catch up with the cluster; "
			"'ringfs status' says why");
	return 0;
}

/* ---- Advice ---- */

static void say_that_key_exists(const struct cli *c)
{
	char *option = scope_option(c->m.queue);
	char *key = quote_argument_string(c->args[0]);

	cli_say(c->verb,
		"'%s': a key of this name exists, and has not ended; 'ringfs "
		"show%s %s' has its attempts",
		c->args[0], option, key);
	free(key);
	free(option);
}

static void say_what_is_omitted(const struct ends_printer *p)
{
	if (p->request.is_json || p->request.is_for_all_queues)
		return;
	if (p->exists && !p->has_failed)
		say_that_key_exists(p->c);
	else if (p->name == NULL &&
		 (p->n_printed == 0 || isatty(STDERR_FILENO)))
		scope_mention_queues(p->c);
}

int past_ends_print(const struct cli *c, struct past_ends_request request)
{
	struct ends_printer p = {.c = c,
				 .request = request,
				 .name = c->n_given > 0 ? c->args[0] : NULL,
				 .last_us = request.since_us,
				 .gaps = json_array()};
	int status = EX_OK;
	int rc = read_rows(&p);

	if (rc == 0 && request.catch_up_rc < 0)
		rc = print_lag(&p);
	if (rc == -EINVAL && request.is_for_all_queues) {
		cli_say(c->verb, "this daemon cannot list all queues; use -Q, "
				 "or run 'ringfs upgrade'");
		status = EX_CONFIG;
	} else if (rc < 0) {
		status = cli_refused(c->verb, c->m.keys_dir, rc, "");
	} else if (p.n_rows == 0 && request.since_us == 0) {
		print_held(&p);
		cli_say(c->verb,
			"'%s': no run of 'once --every' is on record, and no "
			"end of such a key",
			p.name);
		status = 1;
	} else {
		print_rest(&p);
	}
	flush_ends(&p);
	if (rc == 0)
		say_what_is_omitted(&p);
	drop_held(&p);
	HASH_FREE_ALL(p.failures);
	text_finish(&p.row);
	text_finish(&p.out);
	json_decref(p.gaps);
	return status;
}
