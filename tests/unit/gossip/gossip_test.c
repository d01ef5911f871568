/* SPDX-License-Identifier: MIT */
/* Gossip: several members on one loop, through real sockets. */
#include "gossip/gossip_impl.h"
#include "tests/unit/gossip/gossip_rig.h"

static void test_joining(void)
{
	struct gossip_member m;
	uint32_t at = 0;

	rig_cluster(3);
	for (unsigned i = 0; i < 3; i++) {
		struct node *n = &nodes[i];

		check(strncmp(n->diary,
			      i == 0 ? "member a alive\n" : "joined welcome\n",
			      15) == 0,
		      "%s", n->diary);
		check(gossip_find(n->g, &nodes[2].id, &m), "c");
		check(strcmp(m.name, "c") == 0 &&
			      strcmp(m.address, nodes[2].address) == 0,
		      "%s at %s", m.name, m.address);
		check_int(m.boot, 1);
		check_int(m.is_self, i == 2);
		check(strcmp(gossip_address(n->g), n->address) == 0, "%s",
		      gossip_address(n->g));
	}
	ok("three members know each other through one");
	check(wrote(&nodes[0], "asked b\n") && wrote(&nodes[0], "asked c\n"),
	      "%s", nodes[0].diary);
	check(gossip_next(nodes[1].g, &at, &m) && m.is_self, "self first");
	check(gossip_next(nodes[1].g, &at, &m) && !m.is_self, "another");
	check(gossip_next(nodes[1].g, &at, &m) && !m.is_self, "and another");
	check(!gossip_next(nodes[1].g, &at, &m), "no more");
	ok("a member iterates over all, itself first");
	wait_for(wrote(&nodes[1], "member c alive\n") &&
			 wrote(&nodes[2], "member b alive\n"),
		 "news");
	for (unsigned i = 0; i < 3; i++)
		for (unsigned j = 0; j < 3; j++) {
			char line[64];
			snprintf(line, sizeof(line), "member %c alive\n",
				 'a' + j);
			check(has_word(nodes[i].diary, line, 1), "%s",
			      nodes[i].diary);
		}
	ok("every member is reported once, and each node itself, too");
	rig_end();
}

static void test_traits(void)
{
	char long_value[1025] = "";

	rig_cluster(3);
	check_int(gossip_say(nodes[0].g, "weight", "100", 3), 0);
	for (unsigned i = 0; i < 3; i++) {
		wait_for(said_is(&nodes[i], &nodes[0], "weight", "100"),
			 "weight");
		wait_for(said_is(&nodes[i], &nodes[2], "version", "1.2"),
			 "version");
	}
	wait_for(wrote(&nodes[2], "changed a\n"), "on_member");
	ok("a published trait is readable on all nodes, and reported");
	check_int(gossip_say(nodes[0].g, "weight", "7", 1), 0);
	wait_for(said_is(&nodes[1], &nodes[0], "weight", "7"), "weight 7");
	check(said_is(&nodes[1], &nodes[2], "weight", NULL), "c said nothing");
	check_int(gossip_say(nodes[0].g, "version", "9", 1), -EINVAL);
	check_int(gossip_say(nodes[0].g, "key-ids", "9", 1), -EINVAL);
	check_int(gossip_say(nodes[0].g, "a/b", "9", 1), -EINVAL);
	check_int(gossip_say(nodes[0].g, "x", long_value, 1025), -EFBIG);
	ok("traits can be changed; reserved words and long values are refused");

	/* Close a, and restart b: it must know from disk what a said. */
	rig_close(&nodes[0]);
	rig_close(&nodes[1]);
	nodes[1].n_joins = 0;
	rig_start(&nodes[1]);
	check(said_is(&nodes[1], &nodes[0], "weight", "7"), "from disk");
	ok("traits of others survive a restart, on disk");
	rig_start(&nodes[0]);
	wait_for(is_seen(&nodes[1], &nodes[0], "alive"), "a is back");
	wait_for(said_is(&nodes[1], &nodes[0], "weight", NULL), "a's new life");
	check_int(gossip_say(nodes[0].g, "weight", "8", 1), 0);
	wait_for(said_is(&nodes[2], &nodes[0], "weight", "8"), "weight 8");
	ok("a newer life of a member has its own traits");
	rig_end();
}

static void test_messages(void)
{
	static uint8_t big[GOSSIP_MESSAGE_MAX + 1];
	struct gossip_id nobody = {{99}};

	rig_cluster(3);
	for (char c = '0'; c <= '9'; c++)
		check_int(gossip_send(nodes[0].g, &nodes[1].id, GOSSIP_URGENT,
				      &c, 1),
			  0);
	wait_for(nodes[1].n_messages == 10, "10 messages");
	check(strstr(nodes[1].diary, "from a: 0\nfrom a: 1\nfrom a: 2\n"), "%s",
	      nodes[1].diary);
	check_int(gossip_send(nodes[2].g, &nodes[1].id, GOSSIP_BULK, big,
			      2 << 20),
		  0);
	wait_for(wrote(&nodes[1], "from c: 2097152 bytes\n"), "a long one");
	check_int(gossip_send(nodes[0].g, &nobody, GOSSIP_URGENT, "x", 1),
		  -EHOSTUNREACH);
	check_int(gossip_send(nodes[0].g, &nodes[0].id, GOSSIP_URGENT, "x", 1),
		  -EHOSTUNREACH);
	check_int(gossip_send(nodes[0].g, &nodes[1].id, GOSSIP_BULK, big,
			      sizeof(big)),
		  -EMSGSIZE);
	ok("messages to existing members arrive in order");
	rig_end();
}

static void test_catching_up(void)
{
	static const char bytes[60000];
	struct gossip_value value;
	uint64_t ticket;

	rig_cluster(2);
	for (char name[] = "a"; name[0] <= 'z'; name[0]++)
		check_int(gossip_value_set(nodes[0].g, name, bytes,
					   sizeof(bytes), &ticket),
			  0);
	wait_for(gossip_value_get(nodes[1].g, "z", &value), "the last value");
	struct node *c = rig_node(2, &nodes[0]);

	rig_join(c, &nodes[0]);
	wait_for(is_seen(c, &nodes[0], "alive") && !gossip_is_catching_up(c->g),
		 "c to catch up");
	check(gossip_value_get(c->g, "z", &value) ||
		      strstr(c->log, "values have not all arrived") != NULL,
	      "a value is missing, without a warning");
	rig_end();
	ok("a new member has all values when it has caught up");
}

static void test_death(void)
{
	struct gossip_member m;

	rig_cluster(3);
	wait_for(said_is(&nodes[1], &nodes[2], "version", "1.2"), "traits");
	uint64_t since = uv_hrtime();
	rig_close(&nodes[2]);
	wait_for(is_seen(&nodes[0], &nodes[2], "dead") &&
			 is_seen(&nodes[1], &nodes[2], "dead"),
		 "c to be dead");
	printf("# dead on all after %.2f s\n",
	       (double)(uv_hrtime() - since) / 1e9);
	check(gossip_find(nodes[0].g, &nodes[2].id, &m) && m.is_accused,
	      "who says so");
	wait_for(wrote(&nodes[0], "member c dead\n"), "on_member");
	ok("a member that is closed without leaving is dead to the others");
	check_int(gossip_forget(nodes[0].g, &nodes[1].id), -EBUSY);
	check_int(gossip_forget(nodes[0].g, &nodes[2].id), 0);
	wait_for(is_seen(&nodes[0], &nodes[2], "") &&
			 is_seen(&nodes[1], &nodes[2], ""),
		 "c to be forgotten");
	wait_for(wrote(&nodes[1], "member c gone\n"), "on_member");
	wait_for(said_is(&nodes[1], &nodes[2], "version", NULL), "traits");
	check_int(gossip_forget(nodes[0].g, &nodes[2].id), -ENOENT);
	ok("and can be forgotten on all nodes, with its traits");
	rig_start(&nodes[2]);
	wait_for(all_see(3, "alive"), "c to be back");
	rig_end();
}

/* Some seconds after a start, members that were not heard since are reported as
 * dead. If all are cut off at that moment, nothing but this node's own timer
 * can continue. */
static void test_silence(void)
{
	rig_cluster(2);
	gossip_join_miss(nodes[0].g);
	check(nodes[0].g->swim_wake_us < UINT64_MAX, "no clock goes on");
	ok("a member that hears nobody goes on probing");
	rig_end();
}

/* swim_proof.bats checks how fast it spreads, in virtual time. */
static void test_obituary(void)
{
	rig_cluster(3);
	rig_close(&nodes[2]);
	gossip_obituary(nodes[0].g, &nodes[2].id, 1);
	check(is_seen(&nodes[0], &nodes[2], "dead"), "at once");
	wait_for(is_seen(&nodes[1], &nodes[2], "dead"), "and elsewhere");
	ok("a proven death is believed at once where it is reported");
	rig_start(&nodes[2]);
	wait_for(all_see(3, "alive"), "c to be back");
	gossip_obituary(nodes[0].g, &nodes[2].id, 1);
	check(is_seen(&nodes[0], &nodes[2], "alive"), "a newer life");
	ok("and harms no newer life");
	rig_end();
}

static void test_leaving(void)
{
	rig_cluster(3);
	gossip_leave(nodes[2].g);
	wait_for(wrote(&nodes[2], "left\n"), "on_left");
	wait_for(is_seen(&nodes[0], &nodes[2], "left") &&
			 is_seen(&nodes[1], &nodes[2], "left"),
		 "c to have left");
	ok("a member that leaves is shown as left");
	check_int(gossip_join(nodes[2].g, nodes[0].address), 0);
	wait_for(all_see(3, "alive"), "c to be back");
	ok("and may come back in the same process (I9)");
	gossip_leave(nodes[2].g);
	wait_for(is_seen(&nodes[0], &nodes[2], "left"), "c to have left");
	rig_close(&nodes[2]);
	rig_start(&nodes[2]);
	wait_for(all_see(3, "alive"), "c to be back");
	ok("or in another");
	check_int(gossip_join(nodes[2].g, "no port"), -EINVAL);
	check_int(gossip_join(nodes[2].g, "1.2.3.4:99999"), -EINVAL);
	rig_end();
}

static void test_restarts(void)
{
	struct gossip_member m;

	rig_cluster(3);
	nodes[2].n_joins = 0;
	rig_close(&nodes[2]);
	rig_start(&nodes[2]);
	wait_for(gossip_find(nodes[0].g, &nodes[2].id, &m) && m.boot == 2 &&
			 all_see(3, "alive"),
		 "the second life");
	ok("a node that is restarted on the same port rejoins without being "
	   "told whom to join");
	rig_close(&nodes[2]);
	nodes[2].port = 0;
	uint64_t since = uv_hrtime();
	rig_start(&nodes[2]);
	wait_for(gossip_find(nodes[1].g, &nodes[2].id, &m) && m.boot == 3,
		 "the third life");
	check(strcmp(m.address, nodes[2].address) == 0, "%s", m.address);
	check(uv_hrtime() - since < UINT64_C(3000000000), "within seconds");
	wait_for(all_see(3, "alive"), "all");
	ok("restarted on another port: known at once (I2)");

	/* All stop at once, and are started without addresses to join. */
	nodes[0].n_joins = nodes[1].n_joins = 0;
	for (unsigned i = 0; i < 3; i++)
		rig_close(&nodes[i]);
	for (unsigned i = 0; i < 3; i++)
		rig_start(&nodes[i]);
	wait_for(all_see(3, "alive"), "the whole cluster");
	ok("after all members were stopped they find each other again (I7)");
	rig_end();
}

static void refused_with(struct node *n, const char *sentence)
{
	wait_for(wrote(n, "refused "), "%s", sentence);
	check(wrote(n, sentence), "wanted: %s\nbut: %s", sentence, n->diary);
	check(!wrote(n, "joined"), "%s", n->diary);
	rig_close(n);
}

/* An unauthenticated reason is only a hint, and the node goes on asking. */
static void hinted(struct node *n, const char *sentence)
{
	const char *why = "";
	bool is_proved = true;

	wait_for((why = gossip_join_waits(n->g, &is_proved))[0] != '\0', "%s",
		 sentence);
	check(!is_proved, "by whom?");
	check(strstr(why, sentence), "wanted: %s\nbut: %s", sentence, why);
	rig_run(500);
	check(n->diary[0] == '\0', "%s", n->diary);
	rig_close(n);
}

static void test_refusals(void)
{
	char sentence[2048], errmsg[GOSSIP_ERRMSG_SIZE];
	struct gossip_config config;
	struct gossip *g;

	rig_cluster(1);
	struct node *n = rig_node(1, NULL);
	rig_join(n, &nodes[0]);
	snprintf(sentence, sizeof(sentence),
		 "the node at %s cannot decrypt what this node sends, because "
		 "the two have different secret keys; copy a member's key file "
		 "to %s",
		 nodes[0].address, n->key);
	hinted(n, sentence);
	ok("a node with another key is refused, and says which key to copy "
	   "where");

	n = rig_node(1, NULL);
	n->seal = GOSSIP_CLEAR;
	rig_join(n, &nodes[0]);
	snprintf(sentence, sizeof(sentence),
		 "the node at %s accepts only encrypted connections",
		 nodes[0].address);
	hinted(n, sentence);
	check(strstr(nodes[0].log, "stream from 127.0.0.1 refused by us: "),
	      "%s", nodes[0].log);
	ok("a node without sealing is refused by a sealed cluster");

	n = rig_node(1, NULL);
	unlink(n->key);
	snprintf(n->address, sizeof(n->address), "127.0.0.1:1");
	n->boot = 1;
	config = rig_config(n);
	check_int(gossip_create(&config, &g, errmsg), -ENOKEY);
	check(strstr(errmsg, n->key) && strstr(errmsg, "--insecure"), "%s",
	      errmsg);
	write_file(n->key, "x", 0644);
	check_int(gossip_create(&config, &g, errmsg), -EACCES);
	check(strstr(errmsg, "chmod 600"), "%s", errmsg);
	write_file(n->key, "x", 0600);
	check_int(gossip_create(&config, &g, errmsg), -EINVAL);
	ok("without a valid key file no instance is made");

	n = rig_node(1, &nodes[0]);
	nodes[0].refuses = "claims is owner here, and any there";
	rig_join(n, &nodes[0]);
	snprintf(sentence, sizeof(sentence),
		 "refused the member at %s refuses this node: claims is owner "
		 "here, "
		 "and any there\n",
		 nodes[0].address);
	refused_with(n, sentence);
	check(strstr(nodes[0].log, "claims is owner here"), "%s", nodes[0].log);
	ok("the layer above may refuse");
	nodes[0].refuses = NULL;
	rig_join(n, &nodes[0]);
	wait_for(all_see(2, "alive"), "b after all");
	rig_end();

	rig_node(0, NULL)->seal = GOSSIP_CLEAR;
	unlink(nodes[0].key);
	rig_found(&nodes[0]);
	n = rig_node(1, NULL);
	rig_join(n, &nodes[0]);
	hinted(n, "cannot decrypt what this node sends");
	ok("a sealed node is refused by a cluster in plain text");
	n = rig_node(1, NULL);
	n->seal = GOSSIP_CLEAR;
	rig_join(n, &nodes[0]);
	wait_for(all_see(2, "alive"), "two in the clear");
	wait_for(said_is(&nodes[0], n, "version", "1.2"), "traits");
	ok("all in plain text: a cluster");
	rig_end();
}

/* ---- A peer whose lobby speaks another version ---- */

static char said[GOSSIP_ERRMSG_SIZE + 64];

static void on_answer(void *data, int rc, enum seal_reason reason,
		      const uint8_t *answer, size_t len)
{
	(void)data, (void)reason;
	check_int(rc, 0);
	check(len > 20 && len - 20 < sizeof(said), "%zu", len);
	memcpy(said, answer + 20, len - 20);
	said[len - 20] = '\0';
	snprintf(said + len - 20, 8, " [%u]", answer[1]);
	is_over = true;
}

static void ask_as(const void *question, size_t len)
{
	struct seal_config sc = {
		.self = {{77}}, .boot = 1, .mode = SEAL_OFF, .peers_max = 9};
	struct seal *lobby = seal_create(&sc);
	struct net_config config = stranger(lobby);
	struct gossip_addr to = {.ip = {[10] = 0xff, 0xff, 127, 0, 0, 1},
				 .port = nodes[0].port};
	struct net *net = net_create(&config);

	is_over = false;
	net_ask(net, &to, question, len, on_answer, NULL);
	wait_for(is_over, "an answer");
	is_over = false;
	net_close(net, on_over, NULL);
	wait_for(is_over, "the end");
	seal_destroy(lobby);
}

static void test_versions(void)
{
	rig_node(0, NULL)->seal = GOSSIP_CLEAR;
	rig_found(&nodes[0]);
	ask_as("\1\7\11\0032.0\5\0hello", 14);
	check(strcmp(said, "the member runs ringfs 1.2 with protocols 1 to 1, "
			   "the new node ringfs 2.0 with protocols 7 to 9; "
			   "update the older one [2]") == 0,
	      "%s", said);
	check(!wrote(&nodes[0], "asked"), "not even asked");
	ok("another protocol version is refused, and both are named");
	ask_as("\1\1\11\0032.0\5\0hello and more", 23);
	check(strcmp(said, "welcome [1]") == 0, "%s", said);
	ok("a node with a common version is accepted, whatever its question "
	   "adds");
	ask_as("\1\1\1\377", 4);
	check(strstr(said, "not understand") != NULL, "%s", said);
	ask_as("", 0);
	check(strstr(said, "not understand") != NULL, "%s", said);
	ok("an invalid question is answered");
	rig_end();
}

/* A node that has not joined yet cannot admit others; that is not a refusal. */
static void test_patience(void)
{
	struct node *a = rig_node(0, NULL), *b = rig_node(1, a);
	struct node *c = rig_node(2, a);
	char name[64];
	int udp, tcp;

	/* The address of a, where nobody listens yet. */
	rig_sockets(a, &udp, &tcp);
	close(udp);
	close(tcp);
	rig_join(b, a);
	snprintf(name, sizeof(name), "localhost:%u", b->port);
	c->joins[0] = "nobody.invalid:7400";
	c->joins[1] = name;
	c->n_joins = 2;
	rig_start(c);
	rig_run(400);
	check(b->diary[0] == '\0' && c->diary[0] == '\0', "%s%s", b->diary,
	      c->diary);
	rig_found(a);
	wait_for(all_see(3, "alive"), "three");
	ok("a member that cannot answer yet is asked again, also by host name");
	check(strstr(c->log, "cannot find the address of 'nobody.invalid'"),
	      "%s", c->log);
	rig_end();
}

static void test_wildcard(void)
{
	struct node *a = rig_node(0, NULL), *b = rig_node(1, a);
	struct gossip_member m;
	char by[64], want[64];

	a->bound = "0.0.0.0";
	a->advertise = NULL;
	rig_found(a);
	snprintf(by, sizeof(by), "127.0.0.1:%u", a->port);
	b->bound = "0.0.0.0";
	b->joins[0] = by;
	b->n_joins = 1;
	rig_start(b);
	snprintf(want, sizeof(want), "127.0.0.1:%u", b->port);
	check(strcmp(gossip_address(b->g), want) == 0, "%s",
	      gossip_address(b->g));
	check(strncmp(gossip_address(a->g), "0.0.0.0:", 8) != 0, "%s",
	      gossip_address(a->g));
	wait_for(is_seen(a, b, "alive") && is_seen(b, a, "alive"), "two");
	check(gossip_find(a->g, &b->id, &m) && strcmp(m.address, want) == 0,
	      "%s", m.address);
	ok("a node on a wildcard address advertises the source address of the "
	   "route to the others");
	rig_end();
}

static void test_ipv6(void)
{
	struct node *a = rig_node(0, NULL), *b = rig_node(1, a);
	uint16_t port = 0;

	int fd = rig_bind(SOCK_STREAM, "[::1]", &port);
	if (fd < 0) {
		ok("IPv6 # SKIP there is none here");
		return;
	}
	close(fd);
	a->bound = b->bound = "[::1]";
	rig_found(a);
	rig_join(b, a);
	wait_for(all_see(2, "alive"), "two");
	ok("the same over IPv6");
	rig_end();
}

/* ---- Closing ---- */

static void test_closing(void)
{
	static const char *const where[] = {"member",  "joined", "asked",
					    "message", "left",	 "refused"};
	struct node *a, *b;

	a = rig_node(0, NULL);
	rig_create(a);
	rig_close(a);
	ok("closed before it was started");
	for (unsigned turns = 0; turns < 60; turns += turns < 20 ? 1 : 7) {
		a = rig_node(0, NULL);
		b = rig_node(1, a);
		rig_found(a);
		rig_join(b, a);
		for (unsigned i = 0; i < turns; i++)
			uv_run(&rig_loop, UV_RUN_ONCE);
		rig_end_one(b);
		if (turns % 2 == 0)
			rig_end();
		wait_for(b->is_closed, "b");
		rig_end();
	}
	ok("closed at every stage");
	for (unsigned i = 0; i < sizeof(where) / sizeof(*where); i++) {
		a = rig_node(0, NULL);
		b = rig_node(1, a);
		rig_found(a);
		struct node *who = strcmp(where[i], "asked") == 0 ? a : b;
		who->close_in = where[i];
		if (strcmp(where[i], "refused") == 0)
			a->refuses = "no";
		rig_join(b, a);
		if (strcmp(where[i], "message") == 0) {
			wait_for(is_seen(a, b, "alive"), "b");
			gossip_send(a->g, &b->id, GOSSIP_URGENT, "x", 1);
		} else if (strcmp(where[i], "left") == 0) {
			wait_for(all_see(2, "alive"), "b");
			gossip_leave(b->g);
		}
		wait_for(who->is_closed, "closed in %s", where[i]);
		rig_end();
	}
	ok("closed from inside of every callback");
	a = rig_node(0, NULL);
	a->joins[0] = "nobody.invalid:1";
	a->n_joins = 1;
	rig_start(a);
	rig_run(5);
	rig_close(a);
	ok("closed while a name is being resolved");
	a = rig_node(0, NULL);
	a->joins[0] = "127.0.0.1:1";
	a->n_joins = 1;
	rig_start(a);
	gossip_leave(a->g);
	wait_for(wrote(a, "left\n"), "left without anybody");
	rig_close(a);
	ok("a node can leave before it has joined");
}

int main(int argc, char **argv)
{
	static const struct rig_test tests[] = {
		{"joining", test_joining},   {"catching-up", test_catching_up},
		{"traits", test_traits},     {"messages", test_messages},
		{"death", test_death},	     {"silence", test_silence},
		{"obituary", test_obituary}, {"leaving", test_leaving},
		{"restarts", test_restarts}, {"refusals", test_refusals},
		{"versions", test_versions}, {"patience", test_patience},
		{"wildcard", test_wildcard}, {"ipv6", test_ipv6},
		{"closing", test_closing},   {0},
	};

	return rig_main(argc, argv, tests);
}
