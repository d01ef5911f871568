/* SPDX-License-Identifier: MIT */
/* A stalled connection races with a new one. Socket filters drop the packets,
 * so the test decides which of the two gets through first. */
#include "tests/unit/net/net_rig.h"

/* The message that stalls fits into one segment. */
#define STALLED_BYTES 1000

struct race {
	struct node *a, *b;
	struct net_conn *old; /* from a to b, at a */
	int old_fd;	      /* its socket at b */
	uint64_t old_since_ms;
};

/* Cut packets with a whole message to n_bytes, and drop the shorter ones. */
static void cut_packets(int fd, unsigned n_bytes)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_LEN, 0),
		BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, STALLED_BYTES, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, n_bytes),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};

	filter_packets(fd,
		       (struct sock_fprog){sizeof(code) / sizeof(*code), code});
}

/* Send a message that the old connection cannot deliver. */
static void stall(struct race *r, char letter)
{
	char text[STALLED_BYTES + 1] = "";

	memset(text, letter, STALLED_BYTES);
	drop_packets(r->old_fd);
	check_int(send_text(r->a, r->b, GOSSIP_URGENT, text), 0);
	await(net_conn_is_stalled(r->old));
}

static bool is_racing(const struct race *r)
{
	return r->a->n->conns->next != NULL;
}

/* Return with a stalled connection, and a new one whose SYNs are dropped. */
static struct race begin_race(void)
{
	struct race r = {.a = node_new(1), .b = node_new(2)};

	r.a->n->limits.connect_ms = r.a->n->limits.user_ms = 120000;
	r.a->n->limits.proof_ms = r.b->n->limits.proof_ms = 120000;
	check_int(send_text(r.a, r.b, GOSSIP_URGENT, "1"), 0);
	await(r.b->n_messages == 1);
	r.old = r.a->n->conns;
	r.old_since_ms = r.old->since_ms;
	check_int(uv_fileno((uv_handle_t *)&r.b->n->conns->tcp, &r.old_fd), 0);
	drop_packets(r.b->n->tcp_fd);
	stall(&r, '2');
	await((net_link_heard(r.a->n, &r.b->addr), is_racing(&r)));
	return r;
}

/* Let the new connection through. True if it replaces the old one. */
static bool new_one_wins(struct race *r)
{
	pass_packets(r->b->n->tcp_fd);
	await(!is_racing(r));
	return r->a->n->conns->since_ms != r->old_since_ms;
}

static void test_silent(void)
{
	struct race r = begin_race();

	check(new_one_wins(&r), "the silent connection was kept");
	check_int(send_text(r.a, r.b, GOSSIP_URGENT, "3"), 0);
	await(r.b->n_messages == 2);
	check_int(r.b->messages[1].first, '3');
	node_close(r.a);
	node_close(r.b);
	ok("a connection without an acknowledgement during the race is "
	   "replaced");
}

static void test_partly_acknowledged(void)
{
	struct race r = begin_race();
	uint64_t first_byte = r.old->n_written - STALLED_BYTES;

	cut_packets(r.old_fd, STALLED_BYTES / 2);
	await(first_byte + net_conn_n_unacknowledged(r.old) <
		      r.old->n_written &&
	      net_conn_is_stalled(r.old));
	check(new_one_wins(&r), "the broken connection was kept");
	node_close(r.a);
	node_close(r.b);
	ok("a connection that delivers only a part of its backlog during the "
	   "race is replaced");
}

static void test_stalled_again(void)
{
	struct race r = begin_race();

	pass_packets(r.old_fd);
	await(r.b->n_messages == 2 && !net_conn_is_stalled(r.old));
	stall(&r, '3');
	check(!new_one_wins(&r), "a working connection was replaced");
	pass_packets(r.old_fd);
	await(r.b->n_messages == 3);
	check_int(r.b->messages[2].first, '3');
	node_close(r.a);
	node_close(r.b);
	ok("a connection that delivers its backlog during the race keeps its "
	   "messages, even if it stalls again");
}

static struct traffic traffic_of(const struct race *r)
{
	struct traffic t = {.lost_ago_ms = UINT64_MAX};

	net_add_traffic(r->a->n, &r->b->addr, &r->b->id, GOSSIP_URGENT, &t);
	return t;
}

static void test_traffic(void)
{
	struct race r = begin_race();
	struct traffic t = traffic_of(&r);

	check(t.n_queued == 1 + STALLED_BYTES, "a wrong position");
	check(t.n_undelivered >= STALLED_BYTES && t.is_stalled, "no stall");
	check(t.lost_ago_ms == UINT64_MAX, "a stall counts as a loss");
	check(new_one_wins(&r), "the silent connection was kept");
	await(traffic_of(&r).n_undelivered == 0);
	t = traffic_of(&r);
	check(t.lost_ago_ms != UINT64_MAX && !t.is_stalled, "no loss");
	node_close(r.a);
	node_close(r.b);
	ok("a message is reported as undelivered, and as lost only when its "
	   "connection is replaced");
}

int main(void)
{
	rig_start();
	test_silent();
	test_partly_acknowledged();
	test_stalled_again();
	test_traffic();
	rig_finish();
	return 0;
}
