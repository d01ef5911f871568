/* SPDX-License-Identifier: MIT */
/* status/index.html: everything on one page.
 *
 * The page has no script and loads nothing from elsewhere, so it works from
 * file:// and from any web server; the browser reloads it by itself. The lists
 * are limited: if there are many keys, only those that have waited, or been
 * worked on, for longest are shown.
 *
 * If you change the classes, also change the style sheet at the end. */
#include "fs/status/facts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/log/log.h"
#include "gossip/base/util.h"

#define LOG_LINES 12

/* ---- Pieces ---- */

static void put_age(struct text *out, uint64_t since_us)
{
	static const struct {
		uint64_t seconds;
		const char *unit;
	} units[] = {{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}};
	uint64_t now_us = wall_us(), s;
	size_t i = 0;

	s = now_us > since_us ? (now_us - since_us) / 1000000 : 0;
	while (i < 3 && s < 2 * units[i].seconds)
		i++;
	text_printf(out, "<td class=n>%" PRIu64 " %s", s / units[i].seconds,
		    units[i].unit);
}

static void put_text_cell(struct text *out, const char *s, size_t max)
{
	text_puts(out, "<td>");
	facts_put_xml(out, s, max);
}

/* Begin a section with a list that shows n_shown of n things. */
static void begin_section(struct text *out, const char *title, size_t n_shown,
			  size_t n)
{
	text_printf(out, "<section><h2>%s <small>", title);
	if (n_shown < n)
		text_printf(out, "%zu of ", n_shown);
	text_printf(out, "%zu</small></h2>\n", n);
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

static void put_tiles(const struct facts *f, struct text *out)
{
	static const struct {
		const char *what;
		enum ring_view view;
	} tiles[] = {
		{"unfinished keys", RING_VIEW_KEYS},
		{"worked on here", RING_VIEW_OWNED},
		{"offered here", RING_VIEW_RECOVER},
		{"failed", RING_VIEW_PARKED},
		{"done", RING_VIEW_DONE},
	};

	text_puts(out, "<ul>");
	for (size_t i = 0; i < sizeof(tiles) / sizeof(tiles[0]); i++)
		text_printf(out, "<li%s><b>%zu</b> %s",
			    tiles[i].view == RING_VIEW_PARKED &&
					    f->counts[RING_VIEW_PARKED] > 0
				    ? " class=bad"
				    : "",
			    f->counts[tiles[i].view], tiles[i].what);
	text_puts(out, "</ul>\n");
}

/* Return the word that says most about a member: its state, or the problem of a
 * member that is alive. */
static const char *word_of_peer(const struct peer *p)
{
	if (p->reach == PEER_TCP)
		return "no UDP";
	if (p->reach == PEER_UDP)
		return "no TCP";
	if (p->state == MEMBER_ALIVE && p->is_draining)
		return "draining";
	return member_state_name(p->state);
}

static bool is_missing(const struct peer *p)
{
	return p->reach == PEER_TCP || p->reach == PEER_UDP ||
	       (p->state != MEMBER_ALIVE && p->state != MEMBER_LEFT);
}

/* Return the word of `ringfs status`. If you change this, also change word_of()
 * in fs/cli/report/status.c. */
static const char *word_of_ring(const struct facts *f)
{
	const char *state = facts_state(f);

	if (strcmp(state, "isolated") == 0)
		return state;
	if (strcmp(state, "ready") != 0 || !facts_writable(f) ||
	    f->status.is_low)
		return "degraded";
	for (size_t i = 0; i < f->n_peers; i++)
		if (is_missing(&f->peers[i]))
			return "degraded";
	return "ok";
}

static void put_page_head(const struct facts *f, struct text *out)
{
	const char *word = word_of_ring(f);
	size_t n_missing = 0;

	text_puts(out, "<header><h1>");
	facts_put_xml(out, facts_node_name(f, f->self), 0);
	text_printf(out, " <b class=%s>%s</b></h1><p>",
		    strcmp(word, "ok") == 0 ? "good" : "bad", word);
	facts_put_xml(out, f->status.reason, 0);
	for (size_t i = 0; i < f->n_peers; i++) {
		if (!is_missing(&f->peers[i]) || ++n_missing > FACTS_ROWS)
			continue;
		text_puts(out, "; ");
		facts_put_xml(out, f->peers[i].shown, 40);
		text_printf(out, ": %s", word_of_peer(&f->peers[i]));
	}
	if (n_missing > FACTS_ROWS)
		text_printf(out, "; and %zu more", n_missing - FACTS_ROWS);
	text_puts(out, "</header>\n");
}

static void put_node_row(const struct facts *f, struct text *out,
			 const struct peer *p)
{
	const char *word = word_of_peer(p);
	const char *look =
		strcmp(word, "alive") == 0 ? "good"
		: strcmp(word, "left") == 0 || strcmp(word, "draining") == 0
			? "soft"
			: "bad";
	bool leads = p->node != RING_NONE && p->node == f->status.leader;

	text_puts(out, "<tr><td><i style=background:");
	facts_put_colour(out, p->node);
	text_puts(out, "></i>");
	facts_put_xml(out, p->shown, 40);
	text_printf(out, "<td><b class=%s>%s</b>", look, word);
	put_age(out, p->since_us);
	if (p->node == RING_NONE)
		text_puts(out, "<td><td>");
	else
		text_printf(out, "<td class=n>%" PRIu64 "<td class=n>%.1f %%",
			    p->n_keys,
			    100.0 * (double)p->n_vnodes / f->settings.vnodes);
	put_text_cell(out, leads ? "leader" : p->role, 0);
	put_text_cell(out, p->address, 0);
	text_puts(out, "\n");
}

static void put_node_table(const struct facts *f, struct text *out)
{
	begin_section(out, "Nodes", f->n_peers, f->n_peers);
	facts_donut(f, out);
	begin_table(out, "nodes",
		    "<th>name<th>state<th class=n>for<th class=n>keys"
		    "<th class=n>share<th>role<th>address");
	for (size_t i = 0; i < f->n_peers; i++)
		put_node_row(f, out, &f->peers[i]);
	end_table(out);
}

static void put_key_table(const struct facts *f, struct text *out,
			  const char *title, const struct facts_rows *rows)
{
	bool has_failed = rows == &f->failed;

	if (rows->n == 0)
		return;
	/* Of many keys, only some were examined. */
	size_t n_examined =
		f->failed.n_all + f->waiting.n_all + f->worked_on.n_all;

	if (n_examined >= f->counts[RING_VIEW_KEYS])
		begin_section(out, title, rows->n, rows->n_all);
	else if (has_failed)
		begin_section(out, title, rows->n, f->counts[RING_VIEW_PARKED]);
	else
		text_printf(out,
			    "<section><h2>%s <small>%zu of at least "
			    "%zu</small></h2>\n",
			    title, rows->n, rows->n_all);
	begin_table(out, has_failed ? "failed" : "keys",
		    has_failed ? "<th>key<th class=n>for<th class=n>attempts"
				 "<th>why"
			       : "<th>key<th class=n>for<th class=n>attempts"
				 "<th>node");
	for (size_t i = 0; i < rows->n; i++) {
		const struct ring_key *key = rows->keys[i];

		text_puts(out, "<tr>");
		put_text_cell(out, key->name, 60);
		put_age(out, key->since_us);
		text_printf(out, "<td class=n>%u", key->attempts);
		if (!has_failed)
			put_text_cell(out, facts_node_name(f, key->holder), 40);
		else
			put_text_cell(out, key->error != NULL ? key->error : "",
				      200);
		text_puts(out, "\n");
	}
	end_table(out);
}

static void put_leaders(const struct facts *f, struct text *out,
			const struct ring_election *e)
{
	if (e->n_leaders == 0) {
		text_puts(out, "nobody");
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
		text_printf(out, "<td class=n>%" PRIu32 "<td>",
			    e->n_candidates - e->n_leaders);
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

	text_puts(out, "<section><h2>What this node said last</h2><ol>\n");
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
	"--good:#176b35;--bad:#b3261e}\n"
	"@media(prefers-color-scheme:dark){\n"
	":root{--line:#444;--dim:#aaa;--tile:#2a2a2a;\n"
	"--good:#7bd694;--bad:#ff9d94}}\n"
	"body{font:15px/1.45 system-ui,sans-serif;\n"
	"max-width:68em;margin:0 auto;padding:1em}\n"
	"h1{font-size:1.5em;margin:0}h2{font-size:1.1em;margin:1.6em 0 .4em}\n"
	"p{margin:.2em 0 1em}\n"
	"small,th,.soft{color:var(--dim);font-weight:normal}\n"
	".good{color:var(--good)}.bad{color:var(--bad)}\n"
	"ul{display:grid;grid-template-columns:repeat(5,1fr);gap:.6em;\n"
	"list-style:none;margin:0;padding:0}\n"
	"li{overflow-wrap:anywhere}\n"
	"ul li{background:var(--tile);border-radius:.5em;padding:.6em .8em}\n"
	"ul b{display:block;font-size:1.6em}\n"
	"section{display:flow-root}div{overflow-x:auto}\n"
	"table{border-collapse:collapse;width:100%}\n"
	"td,th{text-align:left;vertical-align:top;white-space:nowrap;\n"
	"padding:.3em 1.5em .3em 0;border-bottom:1px solid var(--line)}\n"
	"td:first-child{min-width:11em}\n"
	"td:last-child{width:99%;white-space:normal;padding-right:0}\n"
	".n{text-align:right;font-variant-numeric:tabular-nums}\n"
	"i{display:inline-block;width:.7em;height:.7em;margin-right:.6em;\n"
	"border-radius:.2em}\n"
	"svg{float:right;width:9em;margin:1.6em 0 0 2em}\n"
	"ol{list-style:none;padding:0;font:13px/1.5 ui-monospace,monospace}\n"
	"@media(max-width:40em){ul{grid-template-columns:1fr 1fr}\n"
	"ul li:first-child{grid-column:span 2}\n"
	"svg{float:none;display:block;margin:1em auto}\n"
	"td,th{padding-right:1em}td:first-child{min-width:0}\n"
	".nodes :is(td,th):last-child,.failed th:last-child{display:none}\n"
	".failed table,.failed tbody{display:block}\n"
	".failed tr{display:grid;grid-template-columns:1fr 5em 6em;\n"
	"border-bottom:1px solid var(--line)}\n"
	".failed td,.failed th{border:0}\n"
	".failed td:last-child{grid-column:1/-1;width:auto}}\n"
	"</style>\n";

void facts_page(const struct facts *f, struct text *out)
{
	text_puts(out, head);
	text_puts(out, "<title>");
	facts_put_xml(out, facts_node_name(f, f->self), 0);
	text_printf(out, ": %s</title>\n<body>\n", word_of_ring(f));
	put_page_head(f, out);
	put_tiles(f, out);
	put_node_table(f, out);
	put_key_table(f, out, "Failed too often", &f->failed);
	put_key_table(f, out, "Waiting, on all nodes", &f->waiting);
	put_key_table(f, out, "Worked on, on all nodes", &f->worked_on);
	put_elections(f, out);
	put_log_lines(out);
	text_puts(out, "<p><small>ringfs ");
	facts_put_xml(out, f->version, 0);
	text_puts(out, "</small></html>\n");
}
