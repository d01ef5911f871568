/* SPDX-License-Identifier: MIT */
/* What status/ says about stalled and dead voters. */
#include "fs/status/facts.h"

#include "tests/unit/status/facts_rig.h"

static struct facts f;

static void begin(uint32_t n_voters)
{
	free_facts(&f);
	f = make_facts(n_voters);
	f.status.n_voters = n_voters;
	f.n_standbys = 0;
	make_peers(&f);
	for (uint32_t i = 0; i < n_voters; i++)
		(void)snprintf(f.peers[i].role, PEER_ROLE_SIZE, "voter");
}

static bool has(const char *file, const char *words)
{
	char *text = render(&f, file);
	bool is_found = strstr(text, words) != NULL;

	free(text);
	return is_found;
}

static void test_stalled(void)
{
	begin(3);
	f.status.n_tolerated = 1;
	check(strcmp(word_of(&f), "ok") == 0, "%s", word_of(&f));
	check(!has("json", "voter_reason") && !has("json", "stalled"), "quiet");
	check(has("quorum", "\ntolerates 1\n"), "quorum");
	check(has("metrics.prom", "\nringfs_failures_tolerated 1\n"), "metric");
	check(has("metrics.prom", "{kind=\"voter\"} 0\n"), "no warning");
	ok("a healthy ring shows how many failures it tolerates");

	f.peers[2].stall = RING_STALL_FULL;
	check(strcmp(word_of(&f), "degraded") == 0, "%s", word_of(&f));
	check(has("json", "\"disk-full\""), "the cause as a word");
	check(has("json", "voter node2") && has("index.html", "disk is full"),
	      "the sentence");
	check(has("metrics.prom", "{kind=\"voter\"} 1\n"), "warning");
	ok("a stalled voter is named, and makes the ring degraded");

	f.peers[2].stall = RING_STALL_SILENT;
	check(!has("json", "TCP"), "nothing is known about TCP");
	f.peers[2].reach = PEER_UDP;
	check(has("json", "TCP"), "connections to it break");
	ok("TCP is named as the cause only if gossip has found that out");
}

static void test_no_redundancy(void)
{
	begin(2);
	check(strcmp(word_of(&f), "ok") == 0, "two never tolerate a failure");
	begin(3);
	f.status.n_tolerated = 0;
	check(strcmp(word_of(&f), "degraded") == 0, "%s", word_of(&f));
	f.peers[2].is_evicted = true;
	check(has("json", "node2 has not rejoined"), "the sentence");
	ok("three voters that tolerate no failure are degraded");
}

static void test_forget(void)
{
	begin(5);
	for (uint32_t i = 3; i < 5; i++) {
		f.peers[i].state = MEMBER_DEAD;
		f.peers[i].is_evicted = true;
	}
	check(!has("json", "voter_reason"), "it would not help");
	f.status.would_forget_help = true;
	check(has("json", "'ringfs forget node3 node4'"), "the remedy");
	f.n_standbys = 1;
	check(!has("json", "voter_reason"), "a standby takes over");
	ok("ringfs forget is named only where it is the remedy");
}

int main(void)
{
	test_stalled();
	test_no_redundancy();
	test_forget();
	free_facts(&f);
	return 0;
}
