/* SPDX-License-Identifier: MIT */
/* status/ring.svg: the ring as a donut chart with a legend.
 *
 * There is one arc per node. Each arc is a dash of the same circle's stroke, so
 * no trigonometry is needed, and a node that owns everything is not a special
 * case. The picture is self-contained and has no script.
 *
 *   +------------------------------------------------+
 *   |   ____      [] name           vnodes  %  keys  |
 *   |  /    \     [] name           vnodes  %  keys  |
 *   |  \____/     [] nobody         vnodes  %        |
 *   +------------------------------------------------+ */
#include "fs/status/facts.h"

#include <inttypes.h>

#define RADIUS	      120.0
#define CIRCUMFERENCE (2 * 3.14159265358979 * RADIUS)
#define ROW	      24 /* height of a line in the legend */
#define HEIGHT_MIN    340
#define WIDTH	      820
#define NAME_SHOWN    24 /* length of a name in the legend */

void facts_put_colour(struct text *out, uint32_t index)
{
	/* Readable on white and on black, also by people who cannot tell red
	 * from green. Red itself is missing, because it would mean trouble. */
	static const char *const colours[] = {
		"#3b82c4", "#e0912f", "#2a9d8f", "#9c6ade",
		"#8c9a2b", "#d0679d", "#5aa9d6", "#a8744f",
	};

	text_puts(out, index == RING_NONE ? "#d0d0d0" : colours[index % 8]);
}

void facts_put_xml(struct text *out, const char *name, size_t max)
{
	struct text shown = {0};
	size_t n = 0;

	facts_put_sentence(&shown, name);
	for (size_t i = 0; i < shown.len; i++) {
		char c = shown.base[i];
		if (((unsigned char)c & 0xc0) != 0x80 && max && n++ == max) {
			text_puts(out, "\xe2\x80\xa6"); /* an ellipsis */
			break;
		}
		if (c == '&')
			text_puts(out, "&amp;");
		else if (c == '<')
			text_puts(out, "&lt;");
		else if (c == '>')
			text_puts(out, "&gt;");
		else
			text_add(out, &c, 1);
	}
	text_finish(&shown);
}

static double percent(const struct facts *f, uint32_t n_vnodes)
{
	return 100.0 * n_vnodes / f->settings.vnodes;
}

static uint32_t index_of(const struct ring_node *node)
{
	return node != NULL ? node->index : RING_NONE;
}

/* Add an arc for n vnodes, after the first `start` ones. node is NULL if they
 * have no owner. */
static void put_arc(const struct facts *f, struct text *out,
		    const struct ring_node *node, uint32_t start, uint32_t n)
{
	double unit = CIRCUMFERENCE / f->settings.vnodes;
	double len = unit * n;
	double gap = n == f->settings.vnodes ? 0 : len > 4 ? 1.5 : len * 0.3;

	if (n == 0)
		return;
	text_printf(out, "<circle r=\"%.0f\" stroke=\"", RADIUS);
	facts_put_colour(out, index_of(node));
	text_printf(out,
		    "\" stroke-dasharray=\"%.3f %.3f\" "
		    "stroke-dashoffset=\"%.3f\"><title>",
		    len - gap, CIRCUMFERENCE - len + gap, -unit * start);
	facts_put_xml(out, node != NULL ? node->name : "nobody", 0);
	text_printf(out, ": %.2f %%</title></circle>\n", percent(f, n));
}

static void put_row(const struct facts *f, struct text *out,
		    const struct ring_node *node, uint32_t n, int y)
{
	bool is_self = node != NULL && node->index == f->self;

	text_printf(out,
		    "<rect x=\"360\" y=\"%d\" width=\"14\" height=\"14\" "
		    "rx=\"3\" fill=\"",
		    y - 12);
	facts_put_colour(out, index_of(node));
	text_printf(out, "\"/>\n<text x=\"384\" y=\"%d\"%s>", y,
		    is_self ? " font-weight=\"bold\"" : "");
	facts_put_xml(out, node != NULL ? node->name : "nobody", NAME_SHOWN);
	if (node != NULL && !node->up && !is_self)
		text_puts(out, " (dead)");
	else if (node != NULL && node->is_draining)
		text_puts(out, " (draining)");
	text_printf(out,
		    "</text>\n<g text-anchor=\"end\">"
		    "<text x=\"660\" y=\"%d\">%" PRIu32 "</text>"
		    "<text x=\"745\" y=\"%d\">%.2f %%</text>",
		    y, n, y, percent(f, n));
	if (node != NULL)
		text_printf(out, "<text x=\"800\" y=\"%d\">%" PRIu32 "</text>",
			    y, node->n_keys);
	text_puts(out, "</g>\n");
}

static void put_donut(const struct facts *f, struct text *out, int x, int y)
{
	uint32_t start = 0;

	text_printf(out,
		    "<g transform=\"translate(%d %d) rotate(-90)\" "
		    "fill=\"none\" stroke-width=\"52\">\n",
		    x, y);
	for (uint32_t i = 0; i < f->n_nodes; i++) {
		put_arc(f, out, f->nodes[i], start, f->nodes[i]->n_vnodes);
		start += f->nodes[i]->n_vnodes;
	}
	put_arc(f, out, NULL, start, f->settings.vnodes - start);
	text_puts(out, "</g>\n");
}

void facts_donut(const struct facts *f, struct text *out)
{
	text_puts(out, "<svg viewBox=\"-146 -146 292 292\">\n");
	put_donut(f, out, 0, 0);
	text_puts(out, "</svg>\n");
}

void facts_svg(const struct facts *f, struct text *out)
{
	uint32_t free_vnodes = f->settings.vnodes;
	int height = 70 + ROW * ((int)f->n_nodes + 1);
	int y = 36 + ROW;

	if (height < HEIGHT_MIN)
		height = HEIGHT_MIN;
	text_printf(out,
		    "<svg xmlns=\"http://www.w3.org/2000/svg\" "
		    "width=\"%d\" height=\"%d\" viewBox=\"0 0 %d %d\" "
		    "font-family=\"sans-serif\" font-size=\"14\" "
		    "fill=\"#222\">\n<title>Who owns how much of the ring"
		    "</title>\n<rect width=\"100%%\" height=\"100%%\" "
		    "fill=\"#fff\"/>\n",
		    WIDTH, height, WIDTH, height);
	put_donut(f, out, 170, HEIGHT_MIN / 2);
	text_printf(out,
		    "<g text-anchor=\"middle\"><text x=\"170\" y=\"%d\" "
		    "font-size=\"34\">%zu</text><text x=\"170\" y=\"%d\" "
		    "fill=\"#666\">%s</text></g>\n",
		    HEIGHT_MIN / 2 + 4, f->counts[RING_VIEW_KEYS],
		    HEIGHT_MIN / 2 + 28,
		    f->counts[RING_VIEW_KEYS] == 1 ? "key" : "keys");
	text_puts(out, "<g fill=\"#666\" font-size=\"12\">"
		       "<text x=\"384\" y=\"36\">node</text>"
		       "<g text-anchor=\"end\"><text x=\"660\" y=\"36\">vnodes"
		       "</text><text x=\"745\" y=\"36\">share</text>"
		       "<text x=\"800\" y=\"36\">keys</text></g></g>\n");
	for (uint32_t i = 0; i < f->n_nodes; i++, y += ROW) {
		put_row(f, out, f->nodes[i], f->nodes[i]->n_vnodes, y);
		free_vnodes -= f->nodes[i]->n_vnodes;
	}
	if (free_vnodes > 0)
		put_row(f, out, NULL, free_vnodes, y);
	text_puts(out, "</svg>\n");
}
