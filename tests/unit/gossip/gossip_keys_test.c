/* SPDX-License-Identifier: MIT */
/* The cluster's keys on several members: adding, using and removing them, also
 * while a member is away; and switching sealing on. */
#include "tests/unit/gossip/gossip_rig.h"

#include "gossip/gossip_impl.h"

static unsigned n_keys(const struct node *n, uint64_t *used)
{
	struct gossip_key k;
	unsigned count = 0;

	for (size_t at = 0; gossip_key_next(n->g, &at, &k); count++)
		if (k.is_used && used != NULL)
			*used = k.id;
	return count;
}

static uint64_t used_key(const struct node *n)
{
	uint64_t id = 0;

	n_keys(n, &id);
	return id;
}

static uint32_t n_lack(const struct node *n, uint64_t id)
{
	struct gossip_key k;

	for (size_t at = 0; gossip_key_next(n->g, &at, &k);)
		if (k.id == id)
			return k.n_lack;
	return 999;
}

static void test_keys(void)
{
	char text[2048];
	uint64_t old, new, id;

	rig_cluster(3);
	old = used_key(&nodes[0]);
	rig_run(200);
	rig_close(&nodes[2]);
	wait_for(is_seen(&nodes[0], &nodes[2], "dead") &&
			 is_seen(&nodes[1], &nodes[2], "dead"),
		 "c to be dead");

	check_int(gossip_key_add(nodes[0].g, "rubbish", false, &id), -EINVAL);
	check_int(gossip_key_add(nodes[0].g, NULL, false, &new), 0);
	wait_for(n_keys(&nodes[1], NULL) == 2, "b to have it");
	wait_for(n_lack(&nodes[0], new) == 1, "only c to lack it, not %u",
		 n_lack(&nodes[0], new));
	check_int(gossip_key_use(nodes[0].g, new), -EBUSY);
	check_int(gossip_key_use(nodes[1].g, new), -EBUSY);
	check_int(gossip_key_use(nodes[0].g, 12345), -ENOENT);
	check_int(gossip_key_remove(nodes[0].g, old), -EBUSY);
	check_int(gossip_key_remove(nodes[0].g, 12345), -ENOENT);
	ok("a key that an absent member lacks is not used (K1)");
	read_file(nodes[0].key, text, sizeof(text));
	check_int(gossip_key_add(nodes[0].g, text, false, &id), -EINVAL);
	*strstr(strstr(text, "ringfs-key"), "\n") = '\0';
	check_int(gossip_key_add(nodes[0].g, text, false, &id), -EEXIST);
	check(id == old, "the first in the file is the one in use");
	ok("adding one again does no harm");

	rig_start(&nodes[2]);
	wait_for(n_keys(&nodes[2], NULL) == 2, "c to have it");
	wait_for(n_lack(&nodes[0], new) == 0 && n_lack(&nodes[1], new) == 0,
		 "all to have confirmed it");
	ok("a member that was away gets the key when it returns");
	wait_for(nodes[0].g->wishes[0].is_paused, "the requests to end");
	ok("a request to add a key pauses once all members have it");

	rig_close(&nodes[2]); /* it returns with the old key in use */
	check_int(gossip_key_use(nodes[0].g, new), 0);
	wait_for(used_key(&nodes[1]) == new, "b to use it");
	rig_run(200);
	check_int(gossip_key_remove(nodes[0].g, old), -EBUSY);
	check_int(gossip_key_remove(nodes[1].g, old), -EBUSY);
	ok("a key that an absent member seals with is not removed");
	rig_start(&nodes[2]);
	wait_for(used_key(&nodes[2]) == new &&all_see(3, "alive"), "c");
	wait_for(gossip_key_remove(nodes[0].g, old) == 0, "the old one to go");
	for (unsigned i = 0; i < 3; i++)
		wait_for(n_keys(&nodes[i], NULL) == 1, "%s to drop it",
			 nodes[i].name);
	rig_run(500);
	check(all_see(3, "alive"), "all is well");
	for (unsigned i = 0; i < 3; i++) {
		struct stat st;

		check_int(used_key(&nodes[i]), new);
		read_file(nodes[i].key, text, sizeof(text));
		check(strstr(text, "ringfs-key-1") != NULL &&
			      strstr(strstr(text, "ringfs-key-1") + 1,
				     "ringfs-key-1") == NULL,
		      "one key: %s", text);
		check(stat(nodes[i].key, &st) == 0 &&
			      (st.st_mode & 0777) == 0600,
		      "mode");
	}
	ok("K2: a key was replaced on all, in memory and on disk");
	check_int(gossip_send(nodes[0].g, &nodes[1].id, GOSSIP_BULK, "hi", 2),
		  0);
	wait_for(wrote(&nodes[1], "from a: hi\n"), "a message");
	for (unsigned i = 0; i < 3; i++)
		rig_close(&nodes[i]);
	for (unsigned i = 0; i < 3; i++)
		rig_start(&nodes[i]);
	wait_for(all_see(3, "alive"), "all to be back");
	ok("and the members find each other with it");
	rig_end();
}

/* Deliver a request to add a key. A negative count is left out. */
static void receive_add(struct node *n, const struct seal_key *key, int count)
{
	uint8_t bytes[64];
	struct bytes_out out = bytes_out_of(bytes, sizeof(bytes));

	bytes_put_u8(&out, 1);
	bytes_put_u8(&out, 1);
	bytes_put_u64(&out, seal_key_id(key));
	bytes_put(&out, key->b, sizeof(key->b));
	if (count >= 0)
		bytes_put_u32(&out, (uint32_t)count);
	gossip_keys_recv(n->g, &(struct net_from){.is_sealed = true},
			 bytes_in_of(bytes, out.len));
}

static void wait_for_keys(unsigned n_nodes, unsigned count)
{
	for (unsigned i = 0; i < n_nodes; i++)
		wait_for(n_keys(&nodes[i], NULL) == count, "%s to have %u keys",
			 nodes[i].name, count);
}

static void test_removal_lasts(void)
{
	char text[GOSSIP_KEYFILE_SIZE];
	struct seal_key key;
	uint64_t id;

	rig_cluster(3);
	check_int(gossip_keygen(text), 0);
	check_int(gossip_key_add(nodes[2].g, text, false, &id), 0);
	check_int(seal_key_get(nodes[2].g->lobby_seal, id, &key), 0);
	const struct wish add = nodes[2].g->wishes[0];

	wait_for_keys(3, 2);
	wait_for(n_lack(&nodes[0], used_key(&nodes[0])) == 0, "the traits");
	rig_close(&nodes[2]);
	check_int(gossip_key_remove(nodes[0].g, id), 0);
	wait_for_keys(2, 1);
	for (unsigned round = 0; round < 2; round++) {
		rig_close(&nodes[0]);
		rig_close(&nodes[1]);
		for (unsigned i = 0; i < 2; i++) {
			rig_start(&nodes[i]);
			receive_add(&nodes[i], &key, 0);
			check_int(n_keys(&nodes[i], NULL), 1);
		}
		wait_for(all_see(2, "alive"), "a and b");
	}
	ok("a request from before a removal is refused, also after restarts");

	/* As if c was partitioned before any member had confirmed the key. */
	rig_start(&nodes[2]);
	nodes[2].g->wishes[nodes[2].g->n_wishes++] = add;
	wait_for(nodes[2].g->n_wishes == 0, "c to drop its request");
	check_int(n_keys(&nodes[0], NULL) + n_keys(&nodes[1], NULL), 2);
	ok("the member that added the key stops sending it");

	for (unsigned i = 0; i < 2; i++) {
		check_int(gossip_key_add(nodes[i].g, text, false, &id), 0);
		wait_for_keys(3, 2);
		check_int(gossip_key_remove(nodes[2].g, id), 0);
		wait_for_keys(3, 1);
	}
	ok("a removed key can be added again");
	receive_add(&nodes[0], &key, -1);
	check_int(n_keys(&nodes[0], NULL), 1);
	ok("a request without the number of removals is ignored");
	rig_end();
}

static size_t n_keys_seen(const struct node *by, const struct node *of)
{
	struct trait trait;

	return traits_get(by->g->traits, &of->id, WORD_KEYS, &trait)
		       ? trait.value_len / 8
		       : 0;
}

/* Add a new key on a, and remove it there once all three nodes have it. */
static void add_and_remove(char text[GOSSIP_KEYFILE_SIZE], struct seal_key *key)
{
	uint64_t id;

	check_int(gossip_keygen(text), 0);
	check_int(gossip_key_add(nodes[0].g, text, false, &id), 0);
	check_int(seal_key_get(nodes[0].g->lobby_seal, id, key), 0);
	wait_for(n_lack(&nodes[0], id) == 0, "all to confirm the key");
	check_int(gossip_key_remove(nodes[0].g, id), 0);
	wait_for_keys(3, 1);
	wait_for(n_keys_seen(&nodes[0], &nodes[1]) == 1, "a to see that");
	wait_for(n_keys_seen(&nodes[1], &nodes[0]) == 1, "b to see that");
}

/* Give n the key without a request to keep it, as after a restart with an old key file. */
static void put_on(struct node *n, const char *text)
{
	uint64_t id;

	check_int(gossip_key_add(n->g, text, true, &id), 0);
	n->g->n_wishes = 0;
	check_int(n_keys(n, NULL), 2);
}

static void test_return_of_removed_key(void)
{
	char text[GOSSIP_KEYFILE_SIZE];
	struct seal_key key;

	rig_cluster(3);
	add_and_remove(text, &key);
	put_on(&nodes[1], text);
	wait_for_keys(3, 1);
	ok("a removed key that returns without a request is removed again");
	rig_end();
}

static void test_by_hand_after_removal(void)
{
	char text[GOSSIP_KEYFILE_SIZE];
	struct seal_key key;
	uint64_t id;

	rig_cluster(3);
	add_and_remove(text, &key);
	check_int(gossip_key_add(nodes[1].g, text, true, &id), 0);
	put_on(&nodes[2], text);
	wait_for(n_keys(&nodes[2], NULL) == 1, "a to repeat the removal");
	check_int(gossip_key_use(nodes[1].g, id), -EBUSY);
	rig_run(2500); /* by now a key that is passed on would be there */
	check_int(n_keys(&nodes[0], NULL), 1);
	check_int(n_keys(&nodes[1], NULL), 2);
	ok("a removed key that is added by hand is kept, and is not sent");

	check_int(gossip_key_add(nodes[0].g, text, true, &id), 0);
	check_int(gossip_key_add(nodes[2].g, text, true, &id), 0);
	wait_for(n_lack(&nodes[2], id) == 0, "all to have it");
	check_int(gossip_key_remove(nodes[2].g, id), 0);
	wait_for_keys(3, 1);
	ok("it can be removed again");
	rig_end();
}

/* A thief has the key, and is a member like the others. */
static void test_by_hand(void)
{
	char text[2048], errmsg[GOSSIP_ERRMSG_SIZE], path[512];
	uint64_t old, new, id;

	rig_cluster(4);
	struct node *thief = &nodes[3];
	old = used_key(&nodes[0]);
	snprintf(path, sizeof(path), "%s/new", rig_dir);
	check_int(gossip_keygen_file(path, errmsg), 0);
	read_file(path, text, sizeof(text));
	check_int(gossip_key_add(nodes[0].g, NULL, true, &new), -EINVAL);
	check_int(gossip_key_add(nodes[0].g, text, true, &new), 0);
	rig_run(2500); /* by now a key that is passed on would be there */
	check_int(n_keys(&nodes[1], NULL), 1);
	check_int(n_lack(&nodes[0], new), 3);
	check_int(gossip_key_use(nodes[0].g, new), -EBUSY);
	for (unsigned i = 1; i < 3; i++)
		check_int(gossip_key_add(nodes[i].g, text, true, &id), 0);
	wait_for(n_lack(&nodes[0], new) == 1, "only the thief to lack it");
	ok("a key that is added by hand is not sent");
	rig_close(thief);
	wait_for(is_seen(&nodes[0], thief, "dead"), "a cut cable");
	check_int(gossip_forget(nodes[0].g, &thief->id), 0);
	wait_for(gossip_key_use(nodes[0].g, new) == 0, "the new one in use");
	for (unsigned i = 0; i < 3; i++)
		wait_for(used_key(&nodes[i]) == new, "all to use it");
	wait_for(gossip_key_remove(nodes[0].g, old) == 0, "the old one to go");
	for (unsigned i = 0; i < 3; i++)
		wait_for(n_keys(&nodes[i], NULL) == 1, "all to drop it");
	rig_start(thief);
	rig_run(3000);
	check_int(n_keys(thief, NULL), 1);
	check(is_seen(&nodes[0], thief, ""), "%s", sees(&nodes[0], thief));
	check(!is_seen(thief, &nodes[0], "alive"), "he hears us");
	ok("so a thief with the old key is shut out");
	rig_end();
}

/* Send a message of a member that does not seal. */
static void send_in_clear(const struct node *to, const struct node *as,
			  const uint8_t *bytes, size_t len)
{
	struct seal_config sc = {.cluster = to->cluster,
				 .self = as->id,
				 .boot = 99,
				 .mode = SEAL_OFF,
				 .peers_max = 9};
	struct seal *seal = seal_create(&sc);
	struct net_config config = stranger(seal);
	struct gossip_addr addr = {.ip = {[10] = 0xff, 0xff, 127, 0, 0, 1},
				   .port = to->port};
	struct net *net = net_create(&config);

	net_set_seal(net, seal);
	net_set_self(net, &addr);
	check_int(
		net_send(net, &addr, NULL, GOSSIP_URGENT, NET_KEYS, bytes, len),
		0);
	check_int(net_send(net, &addr, NULL, GOSSIP_URGENT, NET_LAYER, "after",
			   5),
		  0);
	wait_for(to->n_messages > 0, "the message after it");
	is_over = false;
	net_close(net, on_over, NULL);
	wait_for(is_over, "the end");
	seal_destroy(seal);
}

static void test_keys_in_the_clear(void)
{
	struct gossip_stats before, after;
	uint8_t bytes[42] = {1, 1};
	struct seal_key key;
	uint64_t id;

	rig_node(0, NULL)->seal = GOSSIP_CLEAR;
	rig_found(&nodes[0]);
	rig_node(1, &nodes[0])->seal = GOSSIP_CLEAR;
	rig_join(&nodes[1], &nodes[0]);
	wait_for(all_see(2, "alive"), "two");
	rig_run(1500);
	gossip_stats(nodes[0].g, &before);
	check_int(gossip_key_add(nodes[0].g, NULL, false, &id), 0);
	rig_run(3000);
	gossip_stats(nodes[0].g, &after);
	check_int(after.stream_bytes_out, before.stream_bytes_out);
	check_int(n_keys(&nodes[0], NULL), 2);
	check_int(n_keys(&nodes[1], NULL), 1);
	ok("no key is sent in the clear");
	check_int(seal_key_make(&key), 0);
	id = seal_key_id(&key);
	for (unsigned i = 0; i < 8; i++)
		bytes[2 + i] = (uint8_t)(id >> 8 * i);
	memcpy(bytes + 10, key.b, sizeof(key.b));
	send_in_clear(&nodes[1], &nodes[2], bytes, sizeof(bytes));
	check_int(n_keys(&nodes[1], NULL), 1);
	ok("nor is one accepted that was sent so");
	rig_end();
}

static void test_sealing_a_running_cluster(void)
{
	enum gossip_seal steps[] = {GOSSIP_BOTH, GOSSIP_SEALED};

	rig_node(0, NULL)->seal = GOSSIP_CLEAR;
	rig_found(&nodes[0]);
	rig_node(1, &nodes[0])->seal = GOSSIP_CLEAR;
	rig_join(&nodes[1], &nodes[0]);
	wait_for(all_see(2, "alive"), "two");
	for (unsigned step = 0; step < 2; step++)
		for (unsigned i = 0; i < 2; i++) {
			rig_close(&nodes[i]);
			nodes[i].seal = steps[step];
			rig_start(&nodes[i]);
			wait_for(all_see(2, "alive"), "step %u of %u", step, i);
			check_int(gossip_send(nodes[i].g, &nodes[1 - i].id,
					      GOSSIP_BULK, "hi", 2),
				  0);
			wait_for(wrote(&nodes[1 - i], "hi\n"), "a message");
			nodes[1 - i].diary[0] = '\0';
		}
	ok("a cluster is sealed one member after the other (K5)");
	rig_end();
}

int main(void)
{
	rig_begin();
	test_keys();
	test_removal_lasts();
	test_return_of_removed_key();
	test_by_hand_after_removal();
	test_by_hand();
	test_keys_in_the_clear();
	test_sealing_a_running_cluster();
	rig_finish();
	return 0;
}
