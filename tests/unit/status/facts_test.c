/* SPDX-License-Identifier: MIT */
/* The texts of status/ and peers/, rendered from facts made by hand. */
#include "fs/status/facts.h"

#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "tests/unit/status/facts_rig.h"

#define BIT(view) (1u << (view))

static void test_one_line(void)
{
	struct facts f = make_facts(1);

	is(&f, "state", "ready\n");
	is(&f, "writable", "1\n");
	is(&f, "reason", "All is well.\n");
	is(&f, "leader", "node0\n");
	is(&f, "term", "2\n");
	is(&f, "index", "41\n");
	is(&f, "hash", "41 000000000000001f\n");
	is(&f, "quorum", "voters 1\nstandbys 0\nneeded 1\ntolerates 0\n");
	is(&f, "keys", "7\n");
	is(&f, "owned", "3\n");
	is(&f, "recovering", "2\n");
	is(&f, "releasing", "1\n");
	is(&f, "parked", "1\n");
	is(&f, "epoch", "1\n");
	is(&f, "version", "1.2.3\n");
	is(&f, "limits",
	   "name_bytes 255\nnote_bytes 65536\nbatch_ops 200000\n"
	   "restart_grace_ms 0\npersistent 0\nshared_commits 0\n"
	   "reserve_ms 6000\nmemory_mib 4096\n"
	   "memory_used_mib 1\nqueues 4096\n"
	   "elections 4096\ncandidates 65536\nleader_value_bytes 1024\n"
	   "value_bytes 65536\nvalues_mib 192\nnode_values_mib 64\n"
	   "topics 4096\ntopic_bytes 255\nevent_bytes 8192\nevents_mib 192\n"
	   "retain_lines 100000\nsecret_keys 8\ntags 16\ntag_bytes 256\n"
	   "scratch_files 8192\nscratch_mib 64\nuser_scratch_files 2048\n"
	   "user_scratch_mib 8\nuser_open_files 1024\nuser_buffers_mib 64\n"
	   "vnodes 64\nclaims owner\nlease_ms 1500\n"
	   "calm_ms 500\nmax_attempts 5\n"
	   "handover_timeout_ms never\nkeep_s 604800\n");
	is(&f, "lease", "");
	f.keeps_ms = 1200;
	f.notice_ms = 300;
	is(&f, "lease", "left_ms 1200\nnotice_ms 300\n");
	f.settings.handover_timeout_ms = 3000;
	char *limits = render(&f, "limits");
	check(strstr(limits, "handover_timeout_ms 3000\n"), "%s", limits);
	free(limits);
	is(&f, "events",
	   "claims 3\nsubmits 0\nfinishes 0\noffers 0\ntakes 1\ngives 0\n"
	   "parks 0\nretries 0\nnotes 0\nchanges 9\nstatus 0\n");
	free_facts(&f);
	ok("each fact has its own line");
}

static void test_health(void)
{
	static const struct {
		enum ring_health health;
		const char *state, *writable;
	} want[] = {
		{RING_JOINING, "joining\n", "0\n"},
		{RING_READY, "ready\n", "1\n"},
		{RING_ISOLATED, "isolated\n", "0\n"},
		{RING_DRAINING, "draining\n", "0\n"},
		{RING_STOPPING, "stopping\n", "0\n"},
		{RING_FAILED, "ready\n", "0\n"},
		{RING_FULL, "ready\n", "0\n"},
	};
	struct facts f = make_facts(1);

	f.status.is_shown = true;
	for (size_t i = 0; i < sizeof(want) / sizeof(want[0]); i++) {
		f.status.health = want[i].health;
		is(&f, "state", want[i].state);
		is(&f, "writable", want[i].writable);
	}
	f.status.health = RING_FAILED;
	f.status.is_shown = false;
	is(&f, "state", "isolated\n");
	free_facts(&f);
	f = make_facts(0);
	f.status.health = RING_JOINING;
	is(&f, "leader", "\n");
	free_facts(&f);
	ok("a node that shows nothing is isolated; with a full disk it is "
	   "ready, but not writable");
}

static void test_vnodes(void)
{
	struct facts f = make_facts(3);
	char *text = render(&f, "vnodes"), *at = text;

	for (unsigned v = 0; v < 64; v++) {
		char line[64];
		int n = snprintf(line, sizeof(line), "%u node%u\n", v, v % 3);
		check(strncmp(at, line, (size_t)n) == 0, "vnode %u", v);
		at += n;
	}
	check_int(*at, '\0');
	free(text);
	free_facts(&f);
	f = make_facts(0);
	text = render(&f, "vnodes");
	check(strncmp(text, "0 \n1 \n", 6) == 0, "%.20s", text);
	free(text);
	free_facts(&f);
	ok("vnodes is a table of all vnodes with their owners");
}

static void peer_is(const struct peer *p, const char *want)
{
	struct text x = {0};

	facts_peer(p, &x);
	text_add(&x, "", 1);
	check(strcmp(x.base, want) == 0, "%s", x.base);
	text_finish(&x);
}

static void test_peer(void)
{
	struct peer p = {.id = {{0xab}},
			 .state = MEMBER_SUSPECT,
			 .address = "127.0.0.1:7400",
			 .incarnation = UINT64_C(5) << 32 | 1,
			 .boot = 5,
			 .since_us = 1795236297123456,
			 .rtt_us = 150,
			 .weight = 100,
			 .n_vnodes = 32,
			 .n_keys = 3,
			 .version = "1.2.3",
			 .role = "voter",
			 .accuser = "n3",
			 .seals_with = 0xab12,
			 .node = 0};

	peer_is(&p,
		"id ab000000000000000000000000000000\n"
		"address 127.0.0.1:7400\nstate suspect\n"
		"incarnation 21474836481\nboot 5\n"
		"since 1795236297.123456\nweight 100\ndraining 0\nvnodes 32\n"
		"keys 3\nrtt_us 150\nversion 1.2.3\nrole voter\n"
		"suspected_by n3\nseals_with 000000000000ab12\n");
	p = (struct peer){.id = {{0xab}},
			  .state = MEMBER_DEAD,
			  .node = RING_NONE,
			  .boot = 5,
			  .since_us = 1795236297123456,
			  .weight = PEER_UNKNOWN,
			  .n_vnodes = PEER_UNKNOWN,
			  .n_keys = PEER_UNKNOWN};
	peer_is(&p, "id ab000000000000000000000000000000\nstate dead\n"
		    "boot 5\nsince 1795236297.123456\n");
	p.weight = 0;
	strcpy(p.version, "1\nstate alive");
	strcpy(p.accuser, "\xff");
	peer_is(&p, "id ab000000000000000000000000000000\nstate dead\n"
		    "boot 5\nsince 1795236297.123456\nweight 0\n"
		    "version 1%0Astate%20alive\nsuspected_by %FF\n");
	p.version[0] = p.accuser[0] = '\0';
	p.n_tags = 2;
	check(!peers_tag_flaw("role=web", 8, &p.tags[0]), "a tag");
	check(!peers_tag_flaw("a-b_1=x=y", 9, &p.tags[1]), "a tag");
	peer_is(&p, "id ab000000000000000000000000000000\nstate dead\n"
		    "boot 5\nsince 1795236297.123456\nweight 0\n"
		    "tag.role web\ntag.a-b_1 x=y\n");
	ok("the text of a peer has exactly the known facts");
}

static void test_keyring(void)
{
	struct facts f = make_facts(1);

	is(&f, "quorum", "voters 1\nstandbys 0\nneeded 1\ntolerates 0\n");
	f.expect = 3;
	is(&f, "quorum",
	   "voters 1\nstandbys 0\nneeded 1\nexpect 3\ntolerates 0\n");
	make_gossip(&f);
	is(&f, "keyring", "000000000000001f used 0\n000000000000002f held 3\n");
	free_facts(&f);
	ok("keyring lists ids, which one is used, and how many members lack "
	   "each");
}

static void test_names(void)
{
	static const struct {
		const char *name;
		bool clean;
		const char *shown;
	} want[] = {
		{"host-1.example", true, NULL},
		{"100%", true, NULL},
		{"a b\"<&>\\'", true, NULL},
		{"\xc3\xbc\xe2\x82\xac\xf0\x9f\x92\xbe", true, NULL},
		{"a\nb", false, "a%0Ab"},
		{"a\x7f", false, "a%7F"},
		{"\xff%", false, "%FF%25"},
		{"\xc3", false, "%C3"},	       /* cut off */
		{"\xc0\xaf", false, "%C0%AF"}, /* overlong */
		{"\xe0\x9f\xbf", false, "%E0%9F%BF"},
		{"\xed\xa0\x80", false, "%ED%A0%80"}, /* a surrogate */
		{"\xf4\x90\x80\x80", false, "%F4%90%80%80"},
		{"\xc2\x85", false, "%C2%85"}, /* next line */
		{"\xef\xbf\xbf", false, "%EF%BF%BF"},
	};

	for (size_t i = 0; i < sizeof(want) / sizeof(want[0]); i++) {
		struct text x = {0};
		check_int(facts_is_clean(want[i].name), want[i].clean);
		facts_put_name(&x, want[i].name);
		text_add(&x, "", 1);
		const char *shown =
			want[i].shown ? want[i].shown : want[i].name;
		check(strcmp(x.base, shown) == 0, "%s", x.base);
		text_finish(&x);
	}
	ok("only names that would break a text are percent-encoded");
}

static void test_count(void)
{
	struct ring_key *key = xcalloc(1, sizeof(*key) + 1);
	struct facts_events e = {0};
	struct ring_change c = {.key = key};

	key->id = key->token = 5;
	key->reason = RING_CLAIMED;
	c.after = BIT(RING_VIEW_KEYS) | BIT(RING_VIEW_OWNED);
	facts_count(&e, &c);
	check_int(e.claims, 1);

	c.before = c.after; /* the lease has expired: hidden, not given */
	c.after = BIT(RING_VIEW_KEYS);
	facts_count(&e, &c);
	check_int(e.gives, 0);

	key->state = RING_OFFERED;
	key->reason = RING_GIVEN_BACK;
	facts_count(&e, &c);
	check_int(e.gives, 1);

	c.before = c.after;
	c.after |= BIT(RING_VIEW_RECOVER);
	facts_count(&e, &c);
	check_int(e.offers, 1);
	check_int(e.gives, 1);

	key->state = RING_HELD;
	key->token = 6;
	c.before = c.after;
	c.after = BIT(RING_VIEW_KEYS) | BIT(RING_VIEW_OWNED);
	facts_count(&e, &c);
	check_int(e.takes, 1);

	key->state = RING_PARKED;
	c.before = c.after;
	c.after = BIT(RING_VIEW_KEYS) | BIT(RING_VIEW_PARKED);
	facts_count(&e, &c);
	check_int(e.parks, 1);
	check_int(e.gives, 1);

	c.before = c.after;
	c.after = 0;
	c.removed = true;
	facts_count(&e, &c);
	check_int(e.finishes, 1);
	check_int(e.retries, 0);
	check_int(e.claims, 1);
	check_int(e.changes, 7);
	free(key);
	ok("a key's life is counted step by step");
}

static json_t *document(const struct facts *f)
{
	json_error_t error;
	char *text = render(f, "json");
	json_t *o = json_loads(text, JSON_REJECT_DUPLICATES, &error);

	check(o != NULL, "%s at %d: %s", error.text, error.line, text);
	check(text[strlen(text) - 1] == '\n', "no newline at the end");
	free(text);
	return o;
}

static const char *word(const json_t *o, const char *key)
{
	const char *s = json_string_value(json_object_get(o, key));

	return s ? s : "(none)";
}

static void test_json(void)
{
	struct facts f = make_facts(2);

	rename_node(&f, 1, "\xff");
	f.mountpoint = "/srv/\xfe";
	make_peers(&f);
	f.peers[1].node = RING_NONE;
	f.peers[1].n_keys = PEER_UNKNOWN;
	make_gossip(&f);
	json_t *o = document(&f);
	check_int(json_integer_value(json_object_get(o, "pid")), 4711);
	check(strcmp(word(o, "name"), "node0") == 0, "%s", word(o, "name"));
	check(strcmp(word(o, "state"), "ready") == 0, "%s", word(o, "state"));
	check(json_is_true(json_object_get(o, "writable")), "writable");
	check(strcmp(word(o, "hash"), "000000000000001f") == 0, "hash");
	check(json_is_false(json_object_get(o, "name_encoded")), "flag");
	check(json_is_true(json_object_get(o, "mountpoint_encoded")), "flag");
	check(strcmp(word(o, "mountpoint"), "/srv/%FE") == 0, "%s",
	      word(o, "mountpoint"));
	json_t *nodes = json_object_get(o, "nodes");
	check_int(json_array_size(nodes), 2);
	json_t *node = json_array_get(nodes, 1);
	check(strcmp(word(node, "name"), "%FF") == 0, "%s", word(node, "name"));
	check(json_is_true(json_object_get(node, "name_encoded")), "flag");
	check(json_is_false(json_object_get(node, "self")), "self");
	check(json_is_false(json_object_get(node, "placed")), "placed");
	check(json_object_get(node, "keys") == NULL, "keys");
	node = json_array_get(nodes, 0);
	check(json_is_true(json_object_get(node, "self")), "self");
	check(json_is_true(json_object_get(node, "placed")), "placed");
	check_int(json_integer_value(json_object_get(node, "keys")), 3);
	check(strcmp(word(o, "cluster"), "cd000000000000000000000000000000") ==
		      0,
	      "%s", word(o, "cluster"));
	json_t *keyring = json_object_get(o, "keyring");
	check_int(json_array_size(keyring), 2);
	check(strcmp(word(json_array_get(keyring, 1), "id"),
		     "000000000000002f") == 0,
	      "id");
	check_int(json_integer_value(
			  json_object_get(json_array_get(keyring, 1), "lack")),
		  3);
	json_t *gossip = json_object_get(o, "gossip");
	check_int(json_integer_value(json_object_get(gossip, "dead")), 1);
	check_int(json_integer_value(json_object_get(
			  json_object_get(gossip, "refused"), "replayed")),
		  5);
	check_int(json_integer_value(json_object_get(o, "recovering")), 2);
	check_int(json_integer_value(json_object_get(
			  json_object_get(o, "herald"), "announced")),
		  12);
	json_decref(o);
	free_facts(&f);

	f = make_facts(0);
	o = document(&f);
	check(json_is_null(json_object_get(o, "leader")), "leader");
	json_decref(o);
	free_facts(&f);
	ok("json is one valid document, whatever the names contain");
}

int main(void)
{
	test_one_line();
	test_health();
	test_vnodes();
	test_peer();
	test_keyring();
	test_names();
	test_count();
	test_json();
	return 0;
}
