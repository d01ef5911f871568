/* SPDX-License-Identifier: MIT */
/* Which requests a node sends to another one, and which it holds. The test
 * plays the lines, and the node at their other end. */
#include <errno.h>
#include <string.h>

#include "fs/cluster/cluster.h"
#include "fs/rpc/lines.h"
#include "gossip/base/util.h"
#include "tests/unit/check.h"

enum {
	LINES = 64, /* the limits in ringfs-tree(5) */
	AHEAD = 8,
	MOST = 2 * LINES,
};

static const struct gossip_id other = {{2}};
static struct tree tree;
static struct talks *talks;
static struct talk_end askers[MOST];
static struct gossip_line *lines[MOST];
static unsigned n_askers, n_lines, n_sent;
static int route = 1; /* the result of talk_route() */
static uint64_t deadline_ms;

/* ---- In the place of the network ---- */

int cluster_dial(struct cluster *c, const struct gossip_id *to,
		 struct gossip_line *line)
{
	(void)c;
	(void)to;
	lines[n_lines++] = line;
	return 0;
}

void gossip_line_want(struct gossip_line *line)
{
	(void)line;
}

size_t gossip_line_room(const struct gossip_line *line)
{
	(void)line;
	return GOSSIP_LINE_MAX;
}

bool gossip_line_is_former(const struct gossip_line *line)
{
	(void)line;
	return false;
}

void gossip_line_pause(struct gossip_line *line, bool on)
{
	(void)line;
	(void)on;
}

void gossip_line_hang_up(struct gossip_line *line)
{
	(void)line;
}

void talk_say(struct gossip_line *line, enum talk_word word, const void *bytes,
	      size_t len)
{
	(void)line;
	(void)bytes;
	(void)len;
	n_sent += word == TALK_ASK;
}

int talk_relay(struct talk_end *e, struct gossip_line *line)
{
	(void)e;
	(void)line;
	return -EAGAIN;
}

int talk_errno_of(uint8_t code)
{
	return code == TALK_WHOLE ? 0 : -EIO;
}

int talk_route(struct tree *t, const char *key, struct gossip_id *id)
{
	(void)t;
	(void)key;
	*id = other;
	return route;
}

uint64_t talk_upgrade_deadline_ms(const struct tree *t)
{
	(void)t;
	return deadline_ms;
}

bool talk_is_alive(const struct tree *t, const struct gossip_id *id)
{
	(void)t;
	(void)id;
	return true;
}

/* ---- Steps ---- */

static void on_over(void *data, const struct talk_topic *topic)
{
	(void)data;
	(void)topic;
}

/* Let the node send what it wants to. */
static void turn(void)
{
	talk_far_tick(&tree, boot_ms());
	for (unsigned i = 0; i < n_lines; i++)
		lines[i]->on_room(lines[i]);
}

static void ask(const char *cmd, const char *key)
{
	const struct talk_topic topic = {.cmd = cmd, .key = key, .from = "n1"};
	struct talk_end *asker = &askers[n_askers++];

	talk_begin(talks, asker, &topic);
	talk_far_ask(&tree, asker, &other);
	turn();
}

static void answer(unsigned line, enum talk_word word)
{
	const uint8_t bytes[] = {word, TALK_WHOLE};

	lines[line]->on_heard(lines[line], bytes, word == TALK_DONE ? 2 : 1);
	turn();
}

static void end_all(void)
{
	talk_far_drain(&tree);
	for (unsigned i = 0; i < n_askers; i++)
		talk_leave(&askers[i], -ECONNRESET, boot_ms());
	memset(askers, 0, sizeof(askers));
	n_askers = n_lines = n_sent = 0;
}

/* ---- Tests ---- */

static void test_member(void)
{
	for (unsigned i = 0; i < AHEAD + 1; i++)
		ask("who", "k");
	check_int(n_sent, AHEAD);
	for (unsigned i = 0; i < AHEAD + 1; i++)
		ask("who", ".n2");
	check_int(n_sent, 2 * AHEAD);
	end_all();
	ok("requests for keys do not hold back those for a member");
}

static void test_free_lines(void)
{
	for (unsigned i = 0; i < LINES; i++) {
		ask("long", "k");
		answer(i, TALK_READY);
	}
	for (unsigned i = 0; i < 3 * AHEAD; i++)
		ask("slow", "k");
	check_int(n_sent, LINES);
	for (unsigned i = 0; i < LINES; i++)
		answer(i, TALK_DONE);
	check_int(n_sent, LINES + AHEAD);
	ok("requests that have waited for a line are held like others");
	for (unsigned i = 0; i < 3 * AHEAD; i++)
		answer(i, TALK_READY);
	check_int(n_sent, LINES + 3 * AHEAD);
	end_all();
	ok("all of them are sent in the end");
}

/* Queue more requests than are sent at once. Then close their lines with CLOSING,
 * and lose the route. Return how many requests still wait. */
static unsigned count_waiting(const char *key, bool is_upgrade)
{
	const uint8_t closing[] = {TALK_CLOSING, is_upgrade};
	unsigned n = 0;

	for (unsigned i = 0; i < 2 * AHEAD; i++)
		ask("job", key);
	route = -EHOSTUNREACH;
	for (unsigned i = 0; i < n_lines; i++)
		lines[i]->on_heard(lines[i], closing, sizeof(closing));
	for (unsigned i = 0; i < MOST; i++)
		talk_far_tick(&tree, UINT64_MAX - 1);
	for (unsigned i = 0; i < n_askers; i++)
		n += talk_is_called(&askers[i]);
	route = 1;
	end_all();
	return n;
}

static void test_upgrade(void)
{
	deadline_ms = UINT64_MAX;
	check_int(count_waiting(".n2", true), 2 * AHEAD);
	ok("requests wait for an upgrade, also those that were held");
	check_int(count_waiting("q/k", true), 0);
	ok("they do not wait for a job that has ended");
	check_int(count_waiting(".n2", false), 0);
	ok("requests do not wait for a node that stops");
	deadline_ms = boot_ms();
	check_int(count_waiting(".n2", true), 0);
	ok("they do not wait beyond the lease");
}

int main(void)
{
	talks = talks_create(on_over, NULL);
	test_member();
	test_free_lines();
	test_upgrade();
	talks_destroy(talks);
	return 0;
}
