/* SPDX-License-Identifier: MIT */
/* A cluster in one process, in virtual time: the real cores, connected by links
 * that delay, lose, duplicate, reorder and refuse packets.
 *
 * Time is an integer number of microseconds from 0; simultaneous events run in
 * the order in which they were created. All random numbers come from one seed,
 * so a seed repeats a run; the hash of all deliveries proves it. Links carry
 * bytes that one core encodes and another decodes (D11); a codec may seal and
 * open them on the way. The invariants are checked after each event.
 *
 * Addresses: node N, counted from 1, has ip ::N, and port N until it
 * changes. */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "gossip/base/heap.h"
#include "gossip/base/random.h"
#include "gossip/swim/swim.h"

#define SIM_KINDS	(WIRE_RECORDS + 1)
#define SIM_RULES_MAX	64
#define SIM_INBOX_MAX	512 /* datagrams kept for a stopped node */
#define SIM_CHECKED_MAX 40  /* all invariants are checked up to this size */

#define SIM_TRACE_EVENTS 128 /* a trace topic: events for the layer above */

/* A set of nodes by number, from 1. */
struct sim_set {
	struct {
		uint32_t first, last;
	} ranges[16];
	unsigned n;
};

bool sim_set_has(const struct sim_set *set, uint32_t node);

/* How a link treats packets; shares are in millionths. */
struct sim_link {
	uint32_t delay_us, jitter_us; /* even over [delay, delay + jitter] */
	uint32_t loss, duplicate, reorder; /* reorder: takes 10 x the delay */
	uint32_t mtu;			   /* longer datagrams are lost */
	bool is_cut;			   /* everything is lost, streams too */
	bool fails;			   /* sending returns an error (F3) */
};

enum sim_link_field {
	SIM_DELAY,
	SIM_JITTER,
	SIM_LOSS,
	SIM_DUPLICATE,
	SIM_REORDER,
	SIM_MTU,
	SIM_CUT,
	SIM_FAILS
};

struct sim_rule {
	struct sim_set from, to;
	enum sim_link_field field;
	uint32_t value;
};

enum sim_state {
	SIM_OFF,
	SIM_RUNNING,
	SIM_STOPPED,
	SIM_DOWN
};

struct sim_packet;

struct sim_node {
	struct sim *sim;
	uint32_t number;
	struct swim *swim; /* NULL: no process */
	enum sim_state state;
	struct gossip_id id; /* on disk */
	uint32_t boot;	     /* on disk */
	uint16_t port;
	int32_t rate_ppm;	   /* of its clock */
	uint64_t clock_base;	   /* its clock at time 0 */
	uint64_t wake_us;	   /* of its event in the heap, in true time */
	uint64_t tx_free_us;	   /* with limited bandwidth: busy until then */
	struct sim_packet **inbox; /* packets that arrive during a stop */
	uint32_t n_inbox;
	unsigned topics; /* trace topics */
	uint64_t n_sent[SIM_KINDS];
	uint64_t n_bytes; /* sent, including UDP, IP and the seal */
};

struct sim_event {
	uint64_t at_us, id;
	uint32_t node;
	uint32_t process;	   /* the receiver; it may have ended */
	struct sim_packet *packet; /* NULL: a timer */
};

/* Optional: processes the bytes on a link. Each function returns the new
 * length; open returns 0 for rejected bytes. */
struct sim_codec {
	size_t (*seal)(void *data, uint32_t from, const uint8_t *in, size_t len,
		       uint8_t *out);
	size_t (*open)(void *data, uint32_t to, const uint8_t *in, size_t len,
		       uint8_t *out);
	void *data;
	size_t overhead;	    /* the most bytes that seal adds */
	void (*finish)(void *data); /* NULL: nothing to do */
};

struct sim {
	struct swim_config config;
	uint64_t seed, now_us, hash;
	struct random random;
	struct facts_pool pool;
	struct sim_node **nodes; /* number 1 is nodes[0] */
	uint32_t n_nodes;
	struct sim_link link; /* of all links without a rule */
	struct sim_rule rules[SIM_RULES_MAX];
	unsigned n_rules;
	uint32_t bandwidth; /* of each node, bytes per second; 0: no limit */
	bool refuses;	    /* hosts without a process send ICMP errors */
	/* Optional: says whether a link is cut, regardless of the rules. */
	bool (*is_cut)(uint32_t from, uint32_t to);
	const struct sim_codec *codec;
	struct heap events; /* of struct sim_event */
	uint64_t n_events;
	struct swim_out out;
	FILE *trace;
	/* Called for each event of a core, and for each packet sent,
	 * with hook_data. */
	void (*on_event)(void *data, uint32_t node, const struct swim_event *e);
	void (*on_send)(void *data, uint32_t from, uint32_t to, unsigned kind);
	void *hook_data;
	struct sim_shadow *shadow; /* see sim_check.c */
};

void sim_init(struct sim *sim, uint64_t seed, const struct swim_config *config);
void sim_finish(struct sim *sim);

/* Add n nodes, without starting them. */
void sim_add(struct sim *sim, uint32_t n);
/* Start a process, with a higher boot counter. sim_kill() ends it
 * without warning. */
void sim_start(struct sim *sim, uint32_t node);
void sim_kill(struct sim *sim, uint32_t node);
void sim_stop(struct sim *sim, uint32_t node); /* as SIGSTOP */
void sim_continue(struct sim *sim, uint32_t node);
void sim_wipe(struct sim *sim, uint32_t node); /* new disk, new id */
void sim_join(struct sim *sim, uint32_t node, uint32_t by);
void sim_leave(struct sim *sim, uint32_t node);
int sim_forget(struct sim *sim, uint32_t node, uint32_t other);
int sim_obituary(struct sim *sim, uint32_t node, uint32_t other, uint32_t boot);
void sim_meta(struct sim *sim, uint32_t node, const char *meta);
void sim_trace(struct sim *sim, uint32_t node, unsigned topics);
/* Deliver bytes that nobody sent to `node`, as if from the address of
 * node `from`. */
void sim_inject(struct sim *sim, uint32_t node, uint32_t from,
		const uint8_t *bytes, size_t len);
/* Make all running nodes know each other. */
void sim_acquaint(struct sim *sim);
void sim_rule(struct sim *sim, const struct sim_rule *rule);

/* Carry out the next event, unless it is after until_us. */
bool sim_step(struct sim *sim, uint64_t until_us);
void sim_run(struct sim *sim, uint64_t us);

struct sim_node *sim_node(struct sim *sim, uint32_t node);
/* Convert between a node's clock and true time. True time is rounded up, so
 * that no node wakes too early. */
uint64_t sim_local_us(const struct sim *sim, const struct sim_node *n);
uint64_t sim_true_us(const struct sim *sim, const struct sim_node *n,
		     uint64_t local);
/* Get the number of the node with this id; 0: none. */
uint32_t sim_number(const struct sim *sim, const struct gossip_id *id);
/* Get the state in which node sees other; SWIM_UNKNOWN also if other is
 * unverified. */
unsigned sim_sees(struct sim *sim, uint32_t node, uint32_t other);
/* True if all running nodes have the same table. */
bool sim_agree(struct sim *sim);

/* sim_check.c: the invariants. */
void sim_check_init(struct sim *sim);
void sim_check_finish(struct sim *sim);
void sim_check_node(struct sim *sim, uint32_t node);
void sim_check_reset(struct sim *sim, uint32_t node); /* its memory is lost */

/* codec.c: seals with gossip/seal/seal.h. Each node has its own seal:
 * duplicates are dropped, as are packets of former lives. sim_finish()
 * releases it. */
const struct sim_codec *sim_codec_seal(struct sim *sim);

/* script.c: run a script. 0, or the exit status. */
int script_run(struct sim *sim, FILE *in);

/* measure.c, measure_faults.c: `sim measure NAME [ARG...]`. False:
 * unknown name. */
bool measure(uint64_t seed, int argc, char **argv);

#endif
