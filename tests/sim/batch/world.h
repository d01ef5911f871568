/* SPDX-License-Identifier: MIT */
/* `map -S` in virtual time. The decisions are made by the real code:
 *
 *   caller.c   hosts/plan.c and run/delivery.c
 *   reader.c   run/core.c, run/losses.c and wait/outcomes.c
 *
 * They exchange real frames. The agents, and in cluster.c the ring and its
 * workers, are models; tests/sim/queue runs the real ring and workers. main.c
 * injects the faults. The checks are:
 *
 * 1. A caller prints no result twice, and each exactly as one run produced it.
 * 2. A caller that exits with 0 or 1 has printed all, and its status is right.
 * 3. An item runs again only if the node of its previous run was lost, or the
 *    user interrupted that run. It never does after this caller has printed it.
 * 4. The exception is a blind start: no host that had answered had its items,
 *    so there is a second cluster. That must not replace the first one if the
 *    first turns up in working order within the outage tolerance.
 * 5. The batch finishes once the faults have ended.
 * 6. With three or more hosts, commands start in a cluster without three voters
 *    only after a warning, and never early unless there was a fault.
 * 7. After a host with a quorum has ended its part in a paused batch, no command
 *    starts until the user runs `map` again. A closed queue stays closed until a
 *    reader has reviewed it.
 * 8. Without --resume, an input is refused only if an earlier caller has submitted
 *    one of its items. Then no item is added, and no result is printed that is
 *    older than the caller. */
#ifndef TESTS_SIM_BATCH_WORLD_H
#define TESTS_SIM_BATCH_WORLD_H

#include "fs/cli/batch/hosts/frames.h"
#include "gossip/base/random.h"
#include "gossip/base/util.h"

#define N_HOSTS_MAX    5
#define N_ITEMS	       24
#define N_CLUSTERS_MAX 16
#define TICK_MS	       200
#define TOLERANCE_MS   30000
#define FOREVER	       UINT64_MAX
#define RESULT_SIZE    32

/* Bugs that can be planted, to show that the checks work. */
enum planted {
	PLANTED_NONE,
	PLANTED_FORGETFUL, /* the caller forgets what it has printed */
	PLANTED_SPLICE,	   /* it keeps half a result from the last reader */
	PLANTED_EARLY,	   /* it takes a killed reader for a finished one */
	PLANTED_HASTY,	   /* unreachable output counts as lost */
	PLANTED_PATIENT,   /* it never does */
	PLANTED_USURPER,   /* a new cluster never yields to an earlier one */
	PLANTED_RASH,	   /* a slow login counts as failed */
	PLANTED_RUNAWAY,   /* the queue is never closed */
	PLANTED_UNCHECKED, /* items are submitted before the input is checked */
	PLANTED_UNCONFIRMED, /* or before the caller knows of the check */
	N_PLANTED
};

struct model_key {
	enum {
		KEY_ABSENT,
		KEY_WAITING,
		KEY_RUNNING,
		KEY_ENDED
	} state;
	struct host *host; /* of the latest run */
	unsigned run;	   /* counts the runs of the item in all clusters */
	uint64_t end_ms;
	unsigned submitter; /* the number of the caller */
};

/* The sets have a bit for each host. */
struct model_cluster {
	char id[ID_SIZE];
	uint64_t began_ms;
	unsigned caller; /* that has bootstrapped it */
	unsigned voters, members, evicted;
	bool is_closed;	    /* its queue */
	bool is_reviewed;   /* by a reader, since it was paused */
	unsigned paused_by; /* the last caller that has paused it */
	struct model_key keys[N_ITEMS];
};

struct host {
	char name[8];
	unsigned bit;
	uint64_t off_ms, cut_ms; /* it has no power, or network, until then */
	struct model_cluster *cluster; /* on its disk, or NULL */
	unsigned voters;	       /* as it has last seen them */
	bool has_daemon, is_client, has_workers;
	uint64_t quorum_ms; /* when it was last in a quorum */
	uint64_t lost_ms;   /* when it was last dead, or away for too long */
};

struct model_item {
	bool is_bad; /* its command fails */
	unsigned n_runs;
	const struct host *host; /* of the latest run */
	uint64_t began_ms;
	bool is_excused; /* it may run once more */
	bool is_printed; /* by the current caller */
};

extern struct batch_world {
	uint64_t seed, now_ms;
	struct random random;
	enum planted planted;
	bool is_traced;
	bool has_blind_start, has_fault;
	bool resumes;	   /* the current caller has --resume */
	uint64_t ready_ms; /* see host_is_ready() */
	struct host hosts[N_HOSTS_MAX];
	size_t n_hosts, n_clusters;
	struct model_cluster clusters[N_CLUSTERS_MAX];
	struct model_item items[N_ITEMS];
} bw;

/* Of all seeds. They show that the interesting cases occur. */
extern struct batch_totals {
	unsigned n_callers, n_readers, n_torn, n_deferred, n_lost, n_repeats,
		n_blind, n_closed, n_without_failover, n_refusals;
} batch_totals;

static inline uint32_t bw_below(size_t n)
{
	return random_below(&bw.random, (uint32_t)n);
}

static inline bool host_is_reachable(const struct host *h)
{
	return bw.now_ms >= h->off_ms && bw.now_ms >= h->cut_ms;
}

static inline bool key_is_unfinished(const struct model_key *key)
{
	return key->state == KEY_WAITING || key->state == KEY_RUNNING;
}

/* main.c */
__attribute__((format(printf, 1, 2))) void bw_trace(const char *format, ...);
[[noreturn]] __attribute__((format(printf, 1, 2))) void
bw_fail(const char *format, ...);

/* cluster.c */
bool host_reaches(const struct host *from, const struct host *to);
bool host_has_quorum(const struct host *h);
/* A node stays ready for a while after it has lost its quorum. */
bool host_is_ready(const struct host *h);
void host_report(const struct host *h, struct report *r);
/* Start the node, which joins via unless that is NULL. False: it failed. */
bool host_start(struct host *h, const struct start *s, const struct host *via);
void host_stop_workers(struct host *h, bool is_excused);
void host_lose_power(struct host *h, uint64_t until_ms);
void hosts_tick(void);
void result_of(uint32_t item, unsigned run, char out[RESULT_SIZE]);

/* reader.c. There is at most one reader. It adds its frames to wire. */
void sim_reader_start(struct host *h, struct frames *wire,
		      struct bytes_in request);
void sim_reader_feed(struct bytes_in items);
void sim_reader_receive(struct bytes_in receipt);
void sim_reader_tick(void);
/* End the reader with this exit status, if it runs on h. */
void sim_reader_exit(const struct host *h, uint8_t status);

/* caller.c. There is at most one caller. */
void sim_caller_start(size_t n_hosts);
/* Returns the caller's exit status, or -1 while it runs. */
int sim_caller_tick(void);
/* Return whether any host has reported c to this caller. */
bool sim_caller_knows(const struct model_cluster *c);
void sim_caller_interrupt(void);
void sim_caller_lose_link(const struct host *h);
void sim_caller_finish(void);

#endif
