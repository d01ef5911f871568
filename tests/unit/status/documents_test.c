/* SPDX-License-Identifier: MIT */
/* What other programs read: metrics, the picture, and the page. */
#include <ctype.h>

#include "tests/unit/status/facts_rig.h"

/* ---- A strict reader of the Prometheus text format ---- */

static bool name_char(char c, bool first)
{
	return isalpha((unsigned char)c) || c == '_' || c == ':' ||
	       (!first && isdigit((unsigned char)c));
}

static size_t name_len(const char *s)
{
	size_t n = 0;

	while (name_char(s[n], n == 0))
		n++;
	check(n > 0, "a name is missing at \"%.30s\"", s);
	return n;
}

/* Read {a="b",...}, and return what follows. */
static const char *read_labels(const char *s)
{
	if (*s != '{')
		return s;
	do {
		s += 1 + name_len(s + 1);
		check(s[0] == '=' && s[1] == '"', "label at \"%.30s\"", s);
		for (s += 2; *s != '"'; s++) {
			check(*s != '\n' && *s != '\0', "open label");
			if (*s == '\\') {
				s++;
				check(*s == '\\' || *s == '"' || *s == 'n',
				      "escape \\%c", *s);
			}
		}
		s++;
	} while (*s == ',');
	check(*s == '}', "labels end with \"%.10s\"", s);
	return s + 1;
}

struct family {
	char name[128], type[16];
	unsigned samples;
};

/* A family begins with # HELP and # TYPE, in this order. */
static const char *read_head(const char *s, struct family *now)
{
	char type[128], kind[16];
	int n = 0;

	check(strncmp(s, "# HELP ", 7) == 0, "\"%.30s\"", s);
	size_t len = name_len(s + 7);
	snprintf(now->name, sizeof(now->name), "%.*s", (int)len, s + 7);
	check(s[7 + len] == ' ' && s[8 + len] != '\n', "no help");
	s = strchr(s, '\n') + 1;
	check(sscanf(s, "# TYPE %127s %15s%n", type, kind, &n) == 2, "type");
	check(strcmp(type, now->name) == 0, "%s after %s", type, now->name);
	check(!strcmp(kind, "counter") || !strcmp(kind, "gauge"), "%s", kind);
	snprintf(now->type, sizeof(now->type), "%s", kind);
	check(s[n] == '\n', "more after the type");
	now->samples = 0;
	return s + n + 1;
}

static const char *read_sample(const char *s, struct family *now)
{
	size_t len = name_len(s);
	char *end;

	check(strlen(now->name) == len && memcmp(s, now->name, len) == 0,
	      "\"%.40s\" outside of its family %s", s, now->name);
	s = read_labels(s + len);
	check(*s == ' ', "no space before the value: \"%.20s\"", s);
	double value = strtod(s + 1, &end);
	check(end > s + 1 && *end == '\n' && value >= 0, "value \"%.20s\"", s);
	now->samples++;
	return end + 1;
}

static unsigned read_metrics(const char *text)
{
	struct family families[128] = {{.samples = 1}};
	unsigned n = 0;

	for (const char *s = text; *s;) {
		if (*s != '#') {
			s = read_sample(s, &families[n]);
			continue;
		}
		check(families[n].samples > 0, "%s is empty", families[n].name);
		s = read_head(s, &families[++n]);
		const char *name = families[n].name;
		check(strncmp(name, "ringfs_", 7) == 0, "%s", name);
		bool total = strlen(name) > 6 &&
			     !strcmp(name + strlen(name) - 6, "_total");
		check_int(total, !strcmp(families[n].type, "counter"));
		for (unsigned i = 1; i < n; i++)
			check(strcmp(families[i].name, name), "%s twice", name);
	}
	check(families[n].samples > 0, "%s is empty", families[n].name);
	return n;
}

static void test_metrics(void)
{
	struct facts f = make_facts(3);

	rename_node(&f, 1, "a\"b\\c\nd");
	rename_node(&f, 2, "a\"b\\c");
	make_peers(&f);
	f.peers[1].weight = PEER_UNKNOWN;
	f.peers[1].state = MEMBER_LEFT;
	make_gossip(&f);
	char *text = render(&f, "metrics.prom");
	check(read_metrics(text) > 30, "few families");
	check(strstr(text, "\nringfs_keys 7\n"), "keys");
	check(strstr(text, "\nringfs_node_vnodes{node=\"node0\"} 22\n"),
	      "node");
	check(strstr(text, "{node=\"a\\\"b\\\\c\"} "), "%s", text);
	check(strstr(text, "{node=\"a\\\"b\\\\c%0Ad\"} "), "%s", text);
	check(strstr(text, "ringfs_node_weight{node=\"node0\"} 100\n"),
	      "weight");
	check(!strstr(text, "ringfs_node_weight{node=\"a\\\"b\\\\c%0Ad"),
	      "a weight that nobody knows");
	check(strstr(text, "ringfs_node_alive{node=\"node0\"} 1\n"), "alive");
	check(!strstr(text, "ringfs_node_alive{node=\"a\\\"b\\\\c%0Ad"),
	      "a node that has left");
	check(strstr(text, "\nringfs_members{state=\"dead\"} 1\n"), "dead");
	check(strstr(text, "{reason=\"no key\"} 4\n"), "refused");
	check(strstr(text, "{key=\"000000000000002f\",used=\"0\"} 3\n"),
	      "keyring");
	free(text);
	free_facts(&f);
	f = make_facts(0);
	text = render(&f, "metrics.prom");
	read_metrics(text);
	free(text);
	free_facts(&f);
	ok("metrics pass a strict reader of the text format");
}

/* ---- A small XML reader: tags are balanced, text is escaped ---- */

static const char *read_entity(const char *s)
{
	static const char *const known[] = {"&amp;", "&lt;", "&gt;"};

	for (size_t i = 0; i < 3; i++) {
		if (strncmp(s, known[i], strlen(known[i])) == 0)
			return s + strlen(known[i]);
	}
	check(false, "entity \"%.10s\"", s);
	return NULL;
}

static const char *read_tag(const char *s, char stack[][16], unsigned *depth)
{
	bool closes = s[1] == '/';
	size_t n = strspn(s + 1 + closes, "abcdefghijklmnopqrstuvwxyz");
	const char *name = s + 1 + closes;

	check(n > 0 && n < 16, "tag \"%.20s\"", s);
	s = name + n;
	if (closes) {
		check(*depth > 0 && strlen(stack[*depth - 1]) == n &&
			      memcmp(stack[*depth - 1], name, n) == 0,
		      "</%.*s>", (int)n, name);
		--*depth;
		check(*s == '>', "\"%.10s\"", s);
		return s + 1;
	}
	while (*s == ' ') {
		s += 1 + strspn(s + 1, "abcdefghijklmnopqrstuvwxyzBWH-123");
		check(s[0] == '=' && s[1] == '"', "attribute \"%.20s\"", s);
		size_t len = strcspn(s + 2, "\"<&");
		check(s[2 + len] == '"', "value \"%.20s\"", s);
		s += len + 3;
	}
	if (s[0] == '/' && s[1] == '>')
		return s + 2;
	check(*s == '>', "\"%.10s\"", s);
	check(*depth < 16, "too deep");
	snprintf(stack[(*depth)++], 16, "%.*s", (int)n, name);
	return s + 1;
}

static unsigned read_svg(const char *s)
{
	char stack[16][16];
	unsigned depth = 0, circles = 0;

	check(strncmp(s, "<svg ", 5) == 0, "%.20s", s);
	check(strstr(s, "<script") == NULL, "script");
	while (*s) {
		circles += strncmp(s, "<circle ", 8) == 0;
		if (*s == '<')
			s = read_tag(s, stack, &depth);
		else if (*s == '&')
			s = read_entity(s);
		else
			check(*s++ != '>', "a bare >");
		check(depth > 0 || strcmp(s, "\n") == 0 || *s == '\0',
		      "after the end: %s", s);
	}
	check_int(depth, 0);
	return circles;
}

static void test_svg(void)
{
	static const uint32_t sizes[] = {0, 1, 2, 20, 60};

	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct facts f = make_facts(sizes[i]);
		if (sizes[i] > 2)
			rename_node(&f, 2, "<&>\"a very long name, even so\"");
		if (sizes[i] > 3)
			rename_node(&f, 3, "\xc3\xbc\x01");
		char *text = render(&f, "ring.svg");
		check_int(read_svg(text), sizes[i] ? sizes[i] : 1);
		if (getenv("SVG_DIR")) {
			char *path = xasprintf("%s/%u.svg", getenv("SVG_DIR"),
					       sizes[i]);
			FILE *file = fopen(path, "w");
			fputs(text, file);
			fclose(file);
			free(path);
		}
		free(text);
		free_facts(&f);
	}
	ok("ring.svg is well-formed, with one arc per node");
}

/* A key of node 0, which free() releases. */
static struct ring_key *make_key(const char *name, uint8_t state)
{
	struct ring_key *key = calloc(1, sizeof(*key) + strlen(name) + 1);

	key->state = state;
	strcpy(key->name, name);
	return key;
}

static void test_page(void)
{
	struct facts f = make_facts(2);
	struct ring_key *bad = make_key("<script>&", RING_PARKED);
	struct ring_key *held = make_key("order-42", RING_HELD);
	char why[] = "<b>status 3</b>";

	bad->extra = &(struct ring_extra){.error = why};
	f.failed = (struct facts_rows){{bad}, 1, 1};
	f.worked_on = (struct facts_rows){{held}, 1, 300};
	rename_node(&f, 1, "<i>n1</i>");
	char *text = render(&f, "index.html");
	check(strstr(text, "<td>&lt;script&gt;&amp;<td") != NULL, "%s", text);
	check(strstr(text, "<td>&lt;b&gt;status 3&lt;/b&gt;") != NULL, "%s",
	      text);
	check(strstr(text, "<td>order-42<td") != NULL, "%s", text);
	check(strstr(text, "<small>1 of 300</small>") != NULL, "%s", text);
	check(strstr(text, "<svg ") != NULL, "%s", text);
	check(strstr(text, "<i>") == NULL && strstr(text, "<script") == NULL,
	      "%s", text);
	check(strstr(text, "src=") == NULL && strstr(text, "href=") == NULL &&
		      strstr(text, "url(") == NULL,
	      "%s", text);
	free(text);
	free(bad);
	free(held);
	free_facts(&f);
	ok("index.html shows failures with their reasons, and has no scripts "
	   "and no external resources");
}

static void check_has(const struct facts *f, const char *name, const char *want)
{
	char *text = render(f, name);

	check(strstr(text, want) != NULL, "no \"%s\" in %s", want, text);
	free(text);
}

static void test_page_word(void)
{
	struct facts f = make_facts(2);

	make_peers(&f);
	check_has(&f, "index.html", "<b class=good>ok</b></h1>");
	f.totals.parked = 1;
	check_has(&f, "index.html", "node0: warning</title>");
	check_has(&f, "index.html",
		  "<header class=warning><h1>node0 <b class=bad>warning</b>");
	check_has(&f, "json", "\"word\": \"ok\"");
	f.peers[1].state = MEMBER_DEAD;
	check_has(&f, "index.html", "<b class=bad>degraded</b></h1>");
	check_has(&f, "index.html", ": dead<p><b class=bad>member_down</b>");
	struct ring_key *key = make_key("k", RING_OFFERED);
	f.waiting = (struct facts_rows){{key}, 1, 47650};
	f.totals.waiting = 47650;
	check_has(&f, "index.html", "<small>1 of 47650</small>");
	check_has(&f, "index.html", "<b>47650</b> waiting");
	f.status.health = RING_ISOLATED;
	check_has(&f, "index.html", "<b class=bad>isolated</b></h1>");
	free(key);
	free_facts(&f);
	ok("index.html has the word of the worst condition, and true totals");
}

static void test_page_order(void)
{
	struct facts f = make_facts(2);

	rename_node(&f, 0, "n10");
	rename_node(&f, 1, "n9");
	make_peers(&f);
	char *text = render(&f, "index.html");
	const char *first = strstr(text, "</i>n9<");

	check(first != NULL && strstr(first, "</i>n10<") != NULL, "%s", text);
	free(text);
	free_facts(&f);
	ok("index.html sorts the nodes by name");
}

/* ---- Queues and clocks ---- */

/* Give f these n queues. */
static void make_queues(struct facts *f, struct ring_queue *all, size_t n)
{
	f->queues = xcalloc(n, sizeof(*f->queues));
	f->n_queues = n;
	for (size_t i = 0; i < n; i++) {
		all[i].id = (uint32_t)i + 1;
		f->queues[i] =
			(struct facts_queue){.queue = &all[i], .state = "idle"};
	}
}

static void test_queue_metrics(void)
{
	struct ring_queue all[] = {{.name = "mail", .n_succeeded = 12},
				   {.name = "a\1"},
				   {.name = "a%01"},
				   {.name = "\"x\""}};
	struct facts f = make_facts(1);

	make_queues(&f, all, 4);
	f.queues[0].counts.waiting = 5;
	char *text = render(&f, "metrics.prom");

	read_metrics(text);
	free(text);
	check_has(&f, "metrics.prom",
		  "ringfs_queue_waiting{queue=\"mail\"} 5\n"
		  "ringfs_queue_waiting{queue=\"a%01\"} 0\n"
		  "ringfs_queue_waiting{queue=\"a%2501\"} 0\n"
		  "ringfs_queue_waiting{queue=\"\\\"x\\\"\"} 0\n");
	check_has(&f, "metrics.prom", "_succeeded_total{queue=\"mail\"} 12\n");
	free_facts(&f);
	ok("each queue has its metrics, and no two have the same label");
}

static void test_many_queues(void)
{
	struct ring_queue *all = xcalloc(RING_QUEUES_MAX, sizeof(*all));
	struct facts f = make_facts(1);

	make_queues(&f, all, RING_QUEUES_MAX);
	strcpy(all[4000].name, "busy");
	f.queues[4000].counts.keys = 1;
	check_has(&f, "index.html", "Queues <small>50 of 4096</small>");
	check_has(&f, "index.html", "progress\n<tr><td>busy<td>");
	free_facts(&f);
	free(all);
	ok("of many queues, the page shows those that have work");
}

static void test_clocks(void)
{
	struct facts f = make_facts(3);
	struct text reason = {0};

	make_peers(&f);
	f.peers[0].has_clock = f.peers[1].has_clock = true;
	f.peers[1].clock_ms = -(FACTS_SKEW_MS - 1);
	f.peers[2].clock_ms = 99000; /* which is not known */
	facts_put_clock_reason(&f, &reason);
	check_int(reason.len, 0);
	f.peers[1].clock_ms--;
	check_has(
		&f, "json",
		"\"clocks differ: node0 (the leader) is 2 s ahead of node1\"");
	check_has(&f, "json", "\"clock_ahead_ms\": -2000,");
	f.peers[2].has_clock = true;
	check_has(&f, "index.html",
		  "clocks differ: node2 is 101 s ahead of node1");
	check_has(&f, "metrics.prom", "\nringfs_clock_skew_seconds 101.000\n");
	f.replicas.is_split = true;
	facts_put_clock_reason(&f, &reason);
	check_int(reason.len, 0);
	check_has(&f, "metrics.prom", "\nringfs_clock_skew_seconds 0.000\n");
	free_facts(&f);
	ok("clocks that differ by two seconds are named, unless the cluster "
	   "has "
	   "split");
}

int main(void)
{
	test_metrics();
	test_svg();
	test_page();
	test_page_word();
	test_page_order();
	test_queue_metrics();
	test_many_queues();
	test_clocks();
	return 0;
}
