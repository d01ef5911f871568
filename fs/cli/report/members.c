/* SPDX-License-Identifier: MIT */
#include "fs/cli/nodes.h"
#include "fs/cli/table.h"
#include "fs/cli/verb.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

#include "fs/text/date.h"
#include "gossip/base/text.h"

static bool json;
static struct cli_words tags;

static const struct cli_option options[] = {
	{"json", .flag = &json, .help = "print one JSON document"},
	{"tag", .value = "NAME=VALUE", .words = &tags,
	 .help = "show only members with this tag; may be repeated"},
	{0}};

static void add_since(struct cli_table *t, const json_t *node)
{
	time_t since =
		(time_t)json_number_value(json_object_get(node, "since"));
	char date[DATE_SIZE];

	cli_table_add(t, date_format(since, date));
}

/* A member that has not published its facts yet has no such number. */
static void add_number(struct cli_table *t, const json_t *node,
		       const char *name)
{
	if (json_object_get(node, name) == NULL)
		cli_table_add(t, "-");
	else
		cli_table_printf(t, "%lld", nodes_number(node, name));
}

/* Return whether the node has all the tags that the user asked for. */
static bool is_wanted(const json_t *node)
{
	const json_t *its = json_object_get(node, "tags");

	for (size_t i = 0; i < tags.n; i++) {
		const char *tag = tags.words[i];
		size_t name_len = strcspn(tag, "=");
		const char *value =
			json_string_value(json_object_getn(its, tag, name_len));

		if (value == NULL || strcmp(value, tag + name_len + 1) != 0)
			return false;
	}
	return true;
}

static json_t *select_nodes(const json_t *document)
{
	json_t *wanted = json_array(), *node;
	size_t i;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (is_wanted(node))
			json_array_append(wanted, node);
	}
	return wanted;
}

/* While the cluster is being upgraded, there is a column for the level. */
static bool shows_levels(const json_t *document)
{
	return json_object_get(document, "level_reason") != NULL;
}

static void put_members(const json_t *nodes, bool has_levels, struct text *out)
{
	static const char *const titles[] = {"NAME",	"STATE",   "ROLE",
					     "WEIGHT",	"KEYS",	   "SINCE",
					     "VERSION", "ADDRESS", "LEVEL"};
	struct cli_table t = {.n_columns = has_levels ? 9 : 8, .left = 0xe7};
	const json_t *node;
	size_t i;

	for (i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	json_array_foreach(nodes, i, node)
	{
		cli_table_add(&t, nodes_word(node, "name"));
		cli_table_add(&t, nodes_state(node));
		cli_table_add(&t, nodes_word(node, "role"));
		add_number(&t, node, "weight");
		add_number(&t, node, "keys");
		add_since(&t, node);
		cli_table_add(&t, nodes_word(node, "version"));
		cli_table_add(&t, nodes_word(node, "address"));
		if (has_levels)
			add_number(&t, node, "level");
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
}

static void check(const struct cli *c)
{
	for (size_t i = 0; i < tags.n; i++)
		if (strcspn(tags.words[i], "=") + 1 >= strlen(tags.words[i]))
			cli_usage(c->verb, "--tag %s: must be NAME=VALUE",
				  tags.words[i]);
}

static int run(struct cli *c)
{
	struct text text = {0};
	json_t *document;
	int rc = nodes_ask(c->verb, &c->m, &document);

	if (rc != EX_OK)
		return rc;
	json_t *nodes = select_nodes(document);
	if (json)
		nodes_print(json_pack("{s:O}", "nodes", nodes));
	else
		put_members(nodes, shows_levels(document), &text);
	if (text.len > 0)
		fwrite(text.base, 1, text.len, stdout);
	text_finish(&text);
	json_decref(nodes);
	json_decref(document);
	return EX_OK;
}

const struct cli_verb verb_members = {
	.name = "members",
	.summary = "show the members of the cluster",
	.usage = "[OPTION]...",
	.about = "Show the members of the cluster, one per line. Dead members "
		 "are shown until they are forgotten. If a member can be "
		 "reached only by TCP, its state is no-udp; if only by UDP, "
		 "no-tcp. SINCE is the time in UTC when the state began. If "
		 "older members limit the cluster's feature level, LEVEL shows "
		 "the highest level that each member supports. Unknown values "
		 "are shown as '-'.",
	.options = options,
	.status = "0 success",
	.examples = {"ringfs members", "ringfs members | awk '$2 != \"alive\"'",
		     "ringfs members --tag role=web --json | "
		     "jq -r '.nodes[].name'"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.check = check,
	.run = run,
};
