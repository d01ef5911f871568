/* SPDX-License-Identifier: MIT */
/* ring: show who owns how much. Everything comes from a single reading of
 * status/json, so that all numbers are from the same instant. */
#include "fs/cli/report/shares.h"
#include "fs/cli/table.h"
#include "fs/cli/verb.h"

#include <stdio.h>
#include <sysexits.h>

#include "gossip/base/text.h"

static bool json, svg, plan;

static const struct cli_option options[] = {
	{"json", .flag = &json, .help = "print one JSON document"},
	{"plan", .flag = &plan,
	 .help = "show what would move with other weights"},
	{"svg", .flag = &svg, .help = "print a picture in SVG format"},
	{0}};

static long long all_vnodes(const json_t *document)
{
	return nodes_number(json_object_get(document, "limits"), "vnodes");
}

/* Return whether the node has a part in this node's ring. Other members of the
 * cluster may not. */
static bool is_placed(const json_t *node)
{
	return !json_is_false(json_object_get(node, "placed"));
}

/* Return the number of vnodes without an owner. */
static long long left_vnodes(const json_t *document)
{
	long long n = all_vnodes(document);
	const json_t *node;
	size_t i;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (is_placed(node))
			n -= nodes_number(node, "vnodes");
	}
	return n;
}

static double share(const json_t *document, long long vnodes)
{
	long long all = all_vnodes(document);

	return all > 0 ? 100.0 * (double)vnodes / (double)all : 0;
}

void nodes_put_shares(const json_t *document, struct text *out)
{
	static const char *const titles[] = {"NAME", "VNODES", "SHARE%",
					     "KEYS", "WEIGHT", "STATE"};
	struct cli_table t = {.n_columns = 6, .left = 1u << 0 | 1u << 5};
	long long left = left_vnodes(document);
	const json_t *node;
	size_t i;

	for (i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		long long vnodes = nodes_number(node, "vnodes");
		if (!is_placed(node))
			continue;
		cli_table_add(&t, nodes_word(node, "name"));
		cli_table_printf(&t, "%lld", vnodes);
		cli_table_printf(&t, "%.2f", share(document, vnodes));
		cli_table_printf(&t, "%lld", nodes_number(node, "keys"));
		cli_table_printf(&t, "%lld", nodes_number(node, "weight"));
		cli_table_add(&t, nodes_state(node));
	}
	if (left > 0) {
		cli_table_add(&t, "-");
		cli_table_printf(&t, "%lld", left);
		cli_table_printf(&t, "%.2f", share(document, left));
		for (i = 0; i < 3; i++)
			cli_table_add(&t, "-");
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
}

static json_t *share_of(const json_t *document, json_t *node)
{
	static const char *const names[] = {"name",   "name_encoded", "self",
					    "vnodes", "keys",	      "weight",
					    "state",  "draining"};
	json_t *o = json_object();
	double part = share(document, nodes_number(node, "vnodes"));

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		json_object_set(o, names[i], json_object_get(node, names[i]));
	/* Round to two decimals, as in the table. */
	json_object_set_new(
		o, "share",
		json_real((double)(long long)(part * 100 + 0.5) / 100));
	return o;
}

static void ring_json(const json_t *document)
{
	json_t *nodes = json_array(), *node;
	size_t i;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (is_placed(node))
			json_array_append_new(nodes, share_of(document, node));
	}
	nodes_print(json_pack(
		"{s:I, s:I, s:o}", "vnodes", (json_int_t)all_vnodes(document),
		"unowned", (json_int_t)left_vnodes(document), "nodes", nodes));
}

static int ring_svg(const struct cli_mount *m)
{
	struct text picture = {0};
	int rc = cli_read_file(m->fd, "status/ring.svg", &picture);

	if (rc == 0)
		fwrite(picture.base, 1, picture.len, stdout);
	text_finish(&picture);
	return rc == 0 ? EX_OK : cli_refused("ring", "status/ring.svg", rc, "");
}

static void check(const struct cli *c)
{
	if (svg && (json || plan))
		cli_usage(c->verb, "--%s and --svg cannot be combined",
			  json ? "json" : "plan");
	if (plan)
		nodes_check_changes(c->verb, c->args, (int)c->n);
	else if (c->n > 0)
		cli_usage(c->verb, "'%s': only --plan takes arguments",
			  c->args[0]);
}

static int run(struct cli *c)
{
	struct text text = {0};
	json_t *document;

	if (plan)
		return nodes_plan(&c->m, c->args, (int)c->n, json);
	if (svg)
		return ring_svg(&c->m);
	int rc = nodes_ask(c->verb, &c->m, &document);
	if (rc != EX_OK)
		return rc;
	if (json)
		ring_json(document);
	else
		nodes_put_shares(document, &text);
	fwrite(text.base, 1, text.len, stdout);
	text_finish(&text);
	json_decref(document);
	return EX_OK;
}

const struct cli_verb verb_ring = {
	.name = "ring",
	.summary = "show how much of the ring each node owns",
	.usage = "[OPTION]...\n"
		 "--plan [OPTION]... NAME:WEIGHT...",
	.about = "Show how much of the ring each node owns. There is one line "
		 "for each node that owns a part, with the number of vnodes, "
		 "the share in per cent, the number of keys that it holds or "
		 "is offered, its weight and its state.\n\n"
		 "With --plan, show which parts of the ring would move if each "
		 "node NAME had the given WEIGHT. Use weight 0 for a node that "
		 "will leave, and a new NAME for a node that will join. Each "
		 "line names the old and the new owner, and the number of "
		 "vnodes and unfinished keys that would move. For each queue "
		 "with spread=even, a second table shows each node's shards "
		 "before and after. Nothing is changed.",
	.options = options,
	.status = "0 success; 1 --plan: there is no such node; 75 --plan: the "
		  "ring is changing all the time",
	.examples = {"ringfs ring --plan n4:100 n1:0",
		     "ringfs ring --svg > ring.svg",
		     "ringfs ring --json | jq '.nodes[] | select(.share > "
		     "50)'"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.most = CLI_MANY,
	.check = check,
	.run = run,
};
