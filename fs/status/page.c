/* SPDX-License-Identifier: MIT */
/* status/index.html: everything on one page.
 *
 * The page has no script and loads nothing from elsewhere, so it works from
 * file:// and from any web server; the browser reloads it by itself. The lists
 * are limited, and say of how many things they show a part.
 *
 * If you change the classes, also change the style sheet at the end. */
#include "fs/status/facts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/log/log.h"
#include "fs/status/word.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

#define LOG_LINES  12
#define QUEUE_ROWS 50
#define CRON_ROWS  50
#define ITEM_SHOWN 160 /* characters */

/* ---- Pieces ---- */

/* On a narrow screen, a cell is shown with its label in place of the column's
 * head. */
static void put_number(struct text *out, const char *label, uint64_t n)
{
	text_printf(out, "<td class=\"n%s\" data-label=%s>%" PRIu64,
		    n == 0			   ? " soft"
		    : strcmp(label, "parked") == 0 ? " bad"
						   : "",
		    label, n);
}

static void put_time(struct text *out, const char *label, uint64_t seconds)
{
	char time[DURATION_TEXT_SIZE];

	text_printf(out, "<td class=n data-label=%s>%s", label,
		    duration_round((double)seconds, time));
}

static void put_age(struct text *out, uint64_t since_us)
{
	uint64_t now_us = wall_us();

	put_time(out, "for", (now_us - least(now_us, since_us)) / 1000000);
}

static void put_name_cell(struct text *out, const char *label, const char *s)
{
	text_printf(out, s[0] != '\0' ? "<td data-label=%s>" : "<td>", label);
	facts_put_xml(out, s, 40);
}

static void put_text_cell(struct text *out, const char *s, size_t max)
{
	text_puts(out, "<td>");
	facts_put_xml(out, s, max);
}

/* Begin a section with a list that shows n_shown of n things. n is 0 if it is
 * not known. */
static void begin_section(struct text *out, const char *title, size_t n_shown,
			  size_t n)
{
	text_printf(out, "<section><h2>%s <small>", title);
	if (n_shown < n)
		text_printf(out, "%zu of ", n_shown);
	if (n > 0)
		text_printf(out, "%zu", n);
	text_puts(out, "</small></h2>\n");
}

static void begin_table(struct text *out, const char *look, const char *heads)
{
	text_printf(out, "<div class=%s><table><tr>%s\n", look, heads);
}

static void end_table(struct text *out)
{
	text_puts(out, "</table></div></section>\n");
}

/* ---- Parts ---- */

static void put_tile(struct text *out, uint64_t n, const char *what,
		     bool is_bad)
{
	text_printf(out, "<li%s><b>%" PRIu64 "</b> %s",
		    is_bad && n > 0 ? " class=bad" : "", n, what);
}

/* What batches have left behind needs no attention, and has a row among the queues. */
static void put_tiles(const struct facts *f, struct text *out)
{
	const struct facts_counts *c = &f->totals, *left = &f->batches.counts;

	text_puts(out, "<ul>");
	put_tile(out, c->keys - left->keys, "unfinished", false);
	put_tile(out, c->waiting - left->waiting, "waiting", false);
	put_tile(out, c->delayed + c->blocked - left->delayed - left->blocked,
		 "not ready", false);
	put_tile(out, c->running - left->running, "running", false);
	put_tile(out, c->parked - left->parked, "parked", true);
	put_tile(out, c->done - left->done, "done", false);
	text_printf(out,
		    "</ul>\n<p><small>Keys of the whole cluster. At the top "
		    "level, %zu are worked on here, and %zu offered here."
		    "</small>\n",
		    f->counts[RING_VIEW_OWNED], f->counts[RING_VIEW_RECOVER]);
}

static void put_condition(const struct health_row *row, const char *details,
			  struct text *out)
{
	text_printf(out, "<p><b class=bad>%s</b> ", row->name);
	facts_put_xml(out, row->message, 0);
	if (details[0] == '\0')
		return;
	text_puts(out, "<br><span class=bad>");
	facts_put_xml(out, details, 0);
	text_puts(out, "</span>");
}

static void put_missing_members(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_peers; i++) {
		const char *word = facts_peer_word(&f->peers[i]);

		if (!word_is_missing(word) || ++n > FACTS_ROWS)
			continue;
		text_puts(out, "; ");
		facts_put_xml(out, f->peers[i].shown, 40);
		text_printf(out, ": %s", word);
	}
	if (n > FACTS_ROWS)
		text_printf(out, "; and %zu more", n - FACTS_ROWS);
}

/* health_word() ignores warnings, but `status --check` fails for them. */
static const char *headline_word(const struct health *h)
{
	const char *word = health_word(h);

	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (h->details[i] != NULL && strcmp(word, "ok") == 0)
			return "warning";
	return word;
}

static void put_page_head(const struct facts *f, const struct health *h,
			  struct text *out)
{
	const char *word = headline_word(h);

	text_printf(out, "<header class=%s><h1>", word);
	facts_put_xml(out, facts_node_name(f, f->self), 0);
	text_printf(out, " <b class=%s>%s</b></h1><p>",
		    strcmp(word, "ok") == 0 ? "good" : "bad", word);
	facts_put_xml(out, f->status.reason, 0);
	put_missing_members(f, out);
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (h->details[i] != NULL)
			put_condition(&health_rows[i], h->details[i], out);
	text_puts(out, "</header>\n");
}

/* Shards never finish, so their progress is how many of them run. */
static void put_progress(const struct facts_queue *q, struct text *out)
{
	uint64_t n = q->is_spread ? q->counts.running
				  : ring_queue_n_succeeded(q->queue);
	uint64_t all = q->counts.keys + (q->is_spread ? 0 : n);
	uint64_t left = q->counts.waiting + q->counts.running;
	char time[DURATION_TEXT_SIZE];

	text_puts(out, "<td>");
	if (all == 0)
		return;
	text_printf(out,
		    "<progress value=%" PRIu64 " max=%" PRIu64
		    "></progress> %" PRIu64 " of %" PRIu64 " %s",
		    n, all, n, all, q->is_spread ? "run" : "done");
	/* The rate does not tell when delayed or blocked keys start. */
	if (!q->is_spread && q->counts.running > 0 && q->rate > 0 &&
	    q->counts.delayed + q->counts.blocked == 0)
		text_printf(out, ", %s left",
			    duration_round((double)left / q->rate, time));
}

static void put_counts(const struct facts_counts *c, struct text *out)
{
	put_number(out, "waiting", c->waiting);
	put_number(out, "delayed", c->delayed);
	put_number(out, "blocked", c->blocked);
	put_number(out, "running", c->running);
	put_number(out, "parked", c->parked);
}

static bool has_overdue_key(const struct overdue_keys *o, const char *queue)
{
	for (size_t i = 0; o != NULL && i < least(o->n, OVERDUE_NAMED); i++)
		if (strcmp(o->at[i].queue, queue) == 0)
			return true;
	return false;
}

static void put_queue_row(const struct facts *f, const struct facts_queue *q,
			  struct text *out)
{
	bool is_overdue = has_overdue_key(f->overdue, q->queue->name);
	bool is_stuck = is_overdue || strcmp(q->state, "no-worker") == 0 ||
			q->obstacle.kind != RING_OBSTACLE_NONE || q->bars.n > 0;

	text_puts(out, "<tr>");
	put_text_cell(out,
		      q->queue->id == RING_TOP ? "/ (top level)"
					       : q->queue->name,
		      60);
	text_printf(out, "<td><b class=%s>%s%s</b>",
		    is_stuck		    ? "bad"
		    : q->counts.running > 0 ? "good"
					    : "soft",
		    q->state, is_overdue ? ", overdue" : "");
	put_counts(&q->counts, out);
	put_time(out, "oldest", q->oldest_s);
	text_printf(out, "<td class=n data-label=rate>%.*f/s",
		    q->rate > 0 && q->rate < 1 ? 2 : q->rate < 100, q->rate);
	put_number(out, "workers", q->n_workers);
	put_progress(q, out);
	text_puts(out, "\n");
}

/* Those with more unfinished keys come first, else the older ones. */
static int by_keys(const void *x, const void *y)
{
	const struct facts_queue *a = x, *b = y;

	if (a->counts.keys != b->counts.keys)
		return a->counts.keys > b->counts.keys ? -1 : 1;
	return a->queue->id < b->queue->id ? -1 : 1;
}

/* Rows keep their places from one reload to the next, unless some must be left
 * out. */
static void put_queue_table(const struct facts *f, struct text *out)
{
	bool has_top =
		f->top.counts.keys + f->top.n_workers > 0 || f->top.rate > 0;

	if (f->n_queues == 0 && !has_top)
		return;
	struct facts_queue *rows = xcalloc(f->n_queues + 1, sizeof(*rows));
	size_t n_rows = 0;

	for (const struct facts_queue *q = facts_next_row(f, NULL); q != NULL;
	     q = facts_next_row(f, q))
		rows[n_rows++] = *q;
	size_t n = least(n_rows, QUEUE_ROWS);

	if (n < n_rows)
		qsort(rows, n_rows, sizeof(*rows), by_keys);
	begin_section(out, "Queues", n, n_rows);
	begin_table(out, "queues",
		    "<th>queue<th>state<th class=n>waiting<th class=n>delayed"
		    "<th class=n>blocked<th class=n>running<th class=n>parked"
		    "<th class=n>oldest<th class=n>rate<th class=n>workers"
		    "<th>progress");
	for (size_t i = 0; i < n; i++)
		put_queue_row(f, &rows[i], out);
	if (has_top)
		put_queue_row(f, &f->top, out);
	end_table(out);
	free(rows);
}

static void put_shard_table(const struct facts *f, const struct facts_queue *q,
			    struct text *out)
{
	const struct ring_shards *s = &q->shards;

	text_puts(out, "<section><h2>Shards of ");
	facts_put_xml(out, q->queue->name, 60);
	text_printf(out, " <small>%" PRIu32, s->n_shards);
	if (s->n_moving + s->n_surplus > 0)
		text_printf(out,
			    "; %" PRIu32 " moving, %" PRIu32 " more to move",
			    s->n_moving, s->n_surplus);
	if (s->n_unplaced > 0)
		text_printf(out,
			    "; <b class=bad>%" PRIu32 " without a worker</b>",
			    s->n_unplaced);
	text_puts(out, "</small></h2>\n");
	begin_table(
		out, "shards",
		"<th>node<th class=n>held<th class=n>moving<th class=n>share"
		"<th class=n>capacity<th>why");
	for (const struct ring_shard_node *n = s->nodes;
	     n != NULL && n < s->nodes + s->n_nodes; n++) {
		const char *why = ring_shard_reason(s, n);

		text_puts(out, "<tr>");
		put_text_cell(out, facts_node_name(f, n->node), 40);
		put_number(out, "held", n->n_held);
		put_number(out, "moving", n->n_releasing);
		put_number(out, "share", n->share);
		put_number(out, "capacity", n->capacity);
		put_text_cell(out, why != NULL ? why : "", 0);
		text_puts(out, "\n");
	}
	end_table(out);
}

static void put_shard_tables(const struct facts *f, struct text *out)
{
	for (size_t i = 0, n = 0; i < f->n_queues && n < FACTS_ROWS; i++) {
		if (f->queues[i].shards.n_shards == 0)
			continue;
		put_shard_table(f, &f->queues[i], out);
		n++;
	}
}

static void put_node_row(const struct facts *f, struct text *out,
			 const struct peer *p)
{
	const char *word = facts_peer_word(p);
	const char *look = word_is_missing(word)	? "bad"
			   : strcmp(word, "alive") == 0 ? "good"
							: "soft";
	bool leads = p->node != RING_NONE && p->node == f->status.leader;

	text_puts(out, "<tr><td><i style=background:");
	facts_put_colour(out, p->node);
	text_puts(out, "></i>");
	facts_put_xml(out, p->shown, 40);
	text_printf(out, "<td><b class=%s>%s</b>", look, word);
	put_age(out, p->since_us);
	if (p->node == RING_NONE) {
		text_puts(out, "<td><td><td>");
	} else {
		put_number(out, "running", p->n_running);
		put_number(out, "keys", p->n_keys);
		text_printf(out, "<td class=n data-label=share>%.1f %%",
			    100.0 * (double)p->n_vnodes / f->settings.vnodes);
	}
	put_text_cell(out, leads ? "leader" : p->role, 0);
	put_text_cell(out, p->address, 0);
	text_puts(out, "\n");
}

static int by_name(const void *x, const void *y)
{
	const struct peer *const *a = x, *const *b = y;

	return strverscmp((*a)->shown, (*b)->shown);
}

static void put_node_table(const struct facts *f, struct text *out)
{
	const struct peer **rows = xcalloc(f->n_peers + 1, sizeof(rows[0]));

	for (size_t i = 0; i < f->n_peers; i++)
		rows[i] = &f->peers[i];
	qsort(rows, f->n_peers, sizeof(rows[0]), by_name);
	begin_section(out, "Nodes", f->n_peers, f->n_peers);
	facts_donut(f, out);
	begin_table(out, "nodes",
		    "<th>name<th>state<th class=n>for<th class=n>running"
		    "<th class=n>keys<th class=n>share<th>role<th>address");
	for (size_t i = 0; i < f->n_peers; i++)
		put_node_row(f, out, rows[i]);
	end_table(out);
	free(rows);
}

static void put_error_cell(struct text *out, const char *error)
{
	char *shown = facts_without_tabs(error != NULL ? error : "");

	put_text_cell(out, shown, 200);
	free(shown);
}

static void put_key_row(const struct facts *f, struct text *out,
			const struct ring_key *key, bool has_failed)
{
	text_puts(out, "<tr>");
	put_text_cell(out, ring_key_item(key), ITEM_SHOWN);
	if (f->n_queues > 0)
		put_name_cell(out, "queue", facts_queue_name(f, key->queue));
	put_age(out, key->since_us);
	put_number(out, "attempts", key->attempts);
	if (has_failed)
		put_error_cell(out, ring_key_error(key));
	else
		put_name_cell(out, "node", facts_node_name(f, key->holder));
	text_puts(out, "\n");
}

static void put_key_table(const struct facts *f, struct text *out,
			  const char *title, const struct facts_rows *rows)
{
	bool has_failed = rows == &f->failed || rows == &f->retrying;

	if (rows->n == 0)
		return;
	char *heads =
		xasprintf("<th>key%s<th class=n>for<th class=n>attempts<th>%s",
			  f->n_queues > 0 ? "<th>queue" : "",
			  has_failed ? "why" : "node");

	begin_section(out, title, rows->n, rows->n_all);
	begin_table(out, has_failed ? "failed" : "keys", heads);
	for (size_t i = 0; i < rows->n; i++)
		put_key_row(f, out, rows->keys[i], has_failed);
	end_table(out);
	free(heads);
}

static void put_slot_cell(struct text *out, const char *label, struct slot slot)
{
	char text[SLOT_TEXT_SIZE];

	slot_format(slot, text);
	put_name_cell(out, label, text);
}

static void put_cron_row(const struct cron_facts *c, struct text *out)
{
	char every[DURATION_TEXT_SIZE];

	duration_format(c->last.every_s * SECOND_MS, every, sizeof(every));
	text_puts(out, "<tr>");
	put_text_cell(out, c->name, ITEM_SHOWN);
	put_name_cell(out, "queue", c->queue);
	put_name_cell(out, "every", every);
	text_printf(out, "<td><b class=%s>%s</b>",
		    word_is_cron_trouble(c->state) ? "bad" : "good", c->state);
	put_slot_cell(out, "last", c->last);
	put_name_cell(out, "result",
		      c->last_result != NULL ? c->last_result : "");
	put_slot_cell(out, "next", c->next);
	text_puts(out, "\n");
}

/* Add up to n rows of the jobs that need attention, or of the others. Returns how many of
 * the n rows are left. */
static size_t put_cron_rows(const struct facts *f, bool are_bad, size_t n,
			    struct text *out)
{
	for (size_t i = 0; i < f->n_crons && n > 0; i++) {
		const struct cron_facts *c = &f->crons[i];

		if (c->is_retired || word_is_cron_trouble(c->state) != are_bad)
			continue;
		put_cron_row(c, out);
		n--;
	}
	return n;
}

static void put_cron_table(const struct facts *f, struct text *out)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n_crons; i++)
		n += !f->crons[i].is_retired;
	if (n == 0)
		return;
	begin_section(out, "Cron jobs", least(n, CRON_ROWS), n);
	begin_table(out, "cron",
		    "<th>job<th>queue<th>every<th>state<th>last slot"
		    "<th>last result<th>next slot");
	put_cron_rows(f, false, put_cron_rows(f, true, CRON_ROWS, out), out);
	end_table(out);
}

static void put_leaders(const struct facts *f, struct text *out,
			const struct ring_election *e)
{
	if (e->n_leaders == 0) {
		text_puts(out, e->is_service ? "<b class=bad>runs nowhere</b>"
					     : "nobody");
		return;
	}
	facts_put_xml(out, facts_node_name(f, e->candidates->node), 40);
	if (e->n_leaders > 1)
		text_printf(out, " and %" PRIu32 " more", e->n_leaders - 1);
}

static void put_elections(const struct facts *f, struct text *out)
{
	if (f->n_shown_elections == 0)
		return;
	begin_section(out, "Who leads", f->n_shown_elections, f->n_elections);
	begin_table(out, "elections",
		    "<th>election<th class=n>for<th class=n>waiting<th>leader");
	for (size_t i = 0; i < f->n_shown_elections; i++) {
		const struct ring_election *e = f->elections[i];

		text_puts(out, "<tr>");
		put_text_cell(out, e->name, 60);
		if (e->n_leaders > 0)
			put_age(out, e->candidates->since_us);
		else
			text_puts(out, "<td>");
		put_number(out, "waiting", e->n_candidates - e->n_leaders);
		text_puts(out, "<td data-label=leader>");
		put_leaders(f, out, e);
		text_puts(out, "\n");
	}
	end_table(out);
}

/* Add the last lines of the log, newest first. */
static void put_log_lines(struct text *out)
{
	size_t len;
	char *tail = log_tail(&len);

	text_puts(out, "<section><h2>Recent log messages</h2><ol>\n");
	for (int i = 0; i < LOG_LINES && len > 0; i++) {
		tail[len - 1] = '\0'; /* replaces the newline */
		char *line = strrchr(tail, '\n');

		line = line == NULL ? tail : line + 1;
		text_puts(out, "<li>");
		facts_put_xml(out, line, 300);
		text_puts(out, "\n");
		len = (size_t)(line - tail);
	}
	text_puts(out, "</ol></section>\n");
	free(tail);
}

static const char head[] =
	"<!DOCTYPE html>\n<html lang=en><meta charset=utf-8>\n"
	"<meta http-equiv=refresh content=5>\n"
	"<meta name=viewport content=\"width=device-width\">\n"
	"<meta name=color-scheme content=\"light dark\">\n"
	"<style>\n"
	":root{--line:#ddd;--dim:#666;--tile:#f4f4f4;\n"
	"--good:#176b35;--warn:#8f5f00;--bad:#b3261e}\n"
	"@media(prefers-color-scheme:dark){\n"
	":root{--line:#444;--dim:#aaa;--tile:#2a2a2a;\n"
	"--good:#7bd694;--warn:#f5c451;--bad:#ff9d94}}\n"
	"body{font:15px/1.45 system-ui,sans-serif;\n"
	"max-width:74em;margin:0 auto;padding:1em}\n"
	"h1{font-size:1.5em;margin:0}h2{font-size:1.1em;margin:1.6em 0 .4em}\n"
	"p{margin:.2em 0 1em}\n"
	"small,th,.soft{color:var(--dim);font-weight:normal}\n"
	".good{color:var(--good)}.bad{color:var(--bad)}\n"
	".warning .bad{color:var(--warn)}\n"
	"ul{display:grid;grid-template-columns:repeat(6,1fr);gap:.6em;\n"
	"list-style:none;margin:0;padding:0}\n"
	"h1,h2,p,li{overflow-wrap:anywhere}\n"
	"ul li{background:var(--tile);border-radius:.5em;padding:.6em .8em}\n"
	"ul b{display:block;font-size:1.6em}\n"
	"section{display:flow-root}div{overflow-x:auto}\n"
	"table{border-collapse:collapse;width:100%}\n"
	"td,th{text-align:left;vertical-align:top;white-space:nowrap;\n"
	"padding:.3em 1.5em .3em 0;border-bottom:1px solid var(--line)}\n"
	"td:first-child,td:last-child{white-space:normal;overflow-wrap:"
	"anywhere}\n"
	"td:first-child{min-width:7em}\n"
	"td:last-child{width:99%;min-width:8em;padding-right:0}\n"
	":is(.keys,.failed) td:first-child{min-width:22em}\n"
	".cron td:first-child{min-width:14em}\n"
	".queues :is(td,th):not(:last-child){padding-right:1em}\n"
	"progress{width:4em;margin-right:.3em;accent-color:var(--good)}\n"
	".n{text-align:right;font-variant-numeric:tabular-nums}\n"
	"i{display:inline-block;width:.7em;height:.7em;margin-right:.6em;\n"
	"border-radius:.2em}\n"
	"svg{float:right;width:9em;margin:1.6em 0 0 2em}\n"
	"ol{list-style:none;padding:0;font:13px/1.5 ui-monospace,monospace}\n"
	/* On a phone, each row becomes a card of labelled cells. */
	"@media(max-width:64em){ul{grid-template-columns:repeat(3,1fr)}\n"
	"ul li{padding:.5em}ul b{font-size:1.3em}\n"
	"svg{float:none;display:block;margin:1em auto}\n"
	"table,tbody{display:block}\n"
	"tr{display:flex;flex-wrap:wrap;gap:.1em 1em;padding:.5em 0;\n"
	"border-top:1px solid var(--line)}\n"
	"tr:first-child,td:empty{display:none!important}\n"
	"td{border:0;white-space:normal;overflow-wrap:anywhere;\n"
	"padding:0!important;width:auto!important;min-width:0!important}\n"
	"td:first-child{font-weight:600}\n"
	"td[data-label]::before{color:var(--dim);\n"
	"content:attr(data-label) ' '}\n"
	":is(.keys,.failed,.elections,.cron) td:first-child,\n"
	".failed td:last-child{flex-basis:100%}\n"
	":is(.queues,.nodes,.shards) tr{display:grid;gap:.2em .5em;\n"
	"grid-template-columns:repeat(4,1fr)}\n"
	":is(.queues,.nodes,.shards) .n{text-align:left}\n"
	":is(.queues,.nodes,.shards) td::before{display:block;font-size:.8em}\n"
	":is(.queues,.nodes) td:nth-child(-n+2){grid-column:span 2}\n"
	".nodes td:last-child{grid-column:span 3}\n"
	".queues td:last-child,\n"
	".shards :is(td:first-child,td:last-child){grid-column:1/-1}}\n"
	"</style>\n";

void facts_page(const struct facts *f, struct text *out)
{
	struct health h;

	facts_health(f, &h);
	text_puts(out, head);
	text_puts(out, "<title>");
	facts_put_xml(out, facts_node_name(f, f->self), 0);
	text_printf(out, ": %s</title>\n<body>\n", headline_word(&h));
	put_page_head(f, &h, out);
	health_finish(&h);
	put_tiles(f, out);
	put_queue_table(f, out);
	put_key_table(f, out, "Parked", &f->failed);
	put_key_table(f, out, "Failed, to be tried again", &f->retrying);
	put_cron_table(f, out);
	put_node_table(f, out);
	put_shard_tables(f, out);
	put_key_table(f, out, "Running", &f->worked_on);
	put_key_table(f, out, "Waiting at the top level", &f->waiting);
	put_elections(f, out);
	if (!f->is_redacted)
		put_log_lines(out);
	text_puts(out, "<p><small>ringfs ");
	facts_put_xml(out, f->version, 0);
	text_puts(out, "</small></html>\n");
}
