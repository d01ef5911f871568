/* SPDX-License-Identifier: MIT */
/* Whole nodes in one process, in virtual time. Each has a real ring (machine,
 * leases, roles, the log over C-Raft, write-ahead log and store in a real
 * directory) and SWIM as sim.h runs it. In between, this program does what
 * fs/cluster/cluster.c and fs/daemon/node.c do.
 *
 *	node.c        a node: its loop, its life, and the news that it gets
 *	node_said.c   news from SWIM
 *	node_plan.c   placements, which are computed once for all nodes
 *	node_net.c    streams between nodes, and the heralds' datagrams
 *	node_group.c  the few internals of a group and a machine that are needed
 *	node_disk.c   files: unflushed data is lost when the power fails
 *	node_check.c  the invariants, checked after every event
 *	node_call.c   callers: their requests, and the answers
 *	node_elect.c  elections: who leads, and the commands of leaders
 *	node_locks.c  workers whose locks outlive their daemons
 *	node_fault.c  the faults, and their times
 *	node_minority.c faults that never heal
 *	node_main.c   seeds: `sim nodes ...`
 *	node_work.c   workers, and how well they are supplied: `sim work ...`
 *	node_reach.c  the time until all nodes know of a claim, and what it costs
 *	              the leader: `sim reach ...`
 *	node_detour.c a node that is cut off from the leader alone: `sim detour ...`
 *	node_burst.c  large notes on slow links and disks: `sim burst`
 *
 * queue/queue.h adds the users of queues, and their checks.
 *
 * True time is in microseconds from 0. Each node has its own clock, with
 * another offset and rate. All random numbers come from the seed, including
 * those of the library and of the kernel (getrandom), and the wall clock is
 * virtual, too. So a seed repeats a run exactly; the hash of all its events
 * proves it.
 *
 * The program is linked with --wrap for the system calls of ring/, and for a
 * few functions of ring/ that the daemon has no setting for (the Makefile lists
 * them). The product's code is not changed.
 *
 * Only one world exists at a time, and everything runs on one thread. */
#ifndef TESTS_SIM_NODE_H
#define TESTS_SIM_NODE_H

#include "gossip/base/random.h"
#include "ring/disk/disk.h"
#include "ring/lease/lease_impl.h"
#include "ring/ring_impl.h"
#include "tests/sim/node_group.h"
#include "tests/sim/sim.h"

#define NODES_MAX    1000
#define FLEET	     16 /* above this size some checks are less frequent */
#define RECIPIENTS   8	/* of an obituary, as in fs/herald/herald.h */
#define DISKS	     2	/* of the log and of the store */
#define OBITUARY_MAX 256
#define EPOCH	     1700000000u /* of the wall clocks, in seconds */
#define NEVER_US     UINT64_MAX

/* ---- Files that are not flushed (node_disk.c) ---- */

struct disk_file { /* by inode, while part of it is unflushed */
	uint64_t inode;
	int fd;
	unsigned n_writes;
	struct disk_file *next;
};

struct disk_write {
	struct disk_file *file;
	uint64_t offset, len;
	uint64_t old_size; /* of the file, before the write */
	uint8_t *old;
};

enum disk_change_kind {
	DISK_MADE,
	DISK_RENAMED,
	DISK_REMOVED
};

/* A change of the log's directory. A file that was removed or replaced is kept
 * as `aside`. */
struct disk_change {
	enum disk_change_kind kind;
	char name[64], to[64], aside[64];
};

struct files {
	struct disk_file *list;
	struct disk_write *writes;
	size_t n_writes, cap_writes;
	struct disk_change *changes;
	size_t n_changes, cap_changes;
	uint64_t wal_inode; /* of that directory; 0: there is none yet */
	uint64_t serial;    /* for the names of files set aside */
	uint64_t n_steps;   /* counts writes, flushes, ... */
	uint64_t fail_at;   /* the step at which the power fails; or NEVER_US */
	uint64_t eio_at;    /* the step at which the disk fails; or NEVER_US */
	bool is_off;	    /* the power has failed: nothing has an effect */
	bool is_full;
};

/* ---- A node ---- */

/* Numbers of nodes. A number may occur twice. */
struct numbers {
	uint32_t *at;
	size_t n, cap;
};

/* What SWIM has reported about another node. */
struct said {
	struct gossip_id id;
	uint8_t state; /* state + 1; 0: nothing was reported */
};

enum node_state {
	NODE_OFF,
	NODE_UP,
	NODE_STOPPED
};

struct node {
	uint32_t number; /* the same as in struct sim */
	enum node_state state;
	bool is_dark;	 /* its host is off, and does not even refuse */
	bool is_leaving; /* ring_leave() was called */
	bool told_leave; /* swim_leave() was called */
	bool has_left;	 /* and its process has ended; its state is worthless */
	bool is_ending;	 /* its process is ending */
	bool has_joined; /* ring_config.join */
	bool is_client, is_drained;
	uint32_t weight;
	uint32_t serial;   /* of its process; events of others are void */
	uint32_t index;	   /* number of directories that it has had */
	uint32_t identity; /* number of identities that it has had */
	char dir[256], name[16];
	struct ring *ring;
	struct group *group;
	struct disk *disks[DISKS];
	bool disk_busy[DISKS];
	uint32_t disk_us[DISKS];     /* average duration of a batch */
	uint64_t disk_hangs[DISKS];  /* the disk hangs until then */
	uint64_t bytes_seen, n_seen; /* of the log, at its last batch */
	bool is_woken, flush_posted;
	uint64_t due_us;
	uint64_t continued_us; /* when it last continued after a stop */
	struct said *said;     /* about each other node */
	struct numbers news;   /* nodes that SWIM has reported on since */
	struct files files;
	struct {
		uint8_t bytes[OBITUARY_MAX];
		size_t len;
		uint32_t boot, to[RECIPIENTS], n_to;
	} obituary; /* entrusted to its herald */
	bool has_no_herald;
	bool host_known;
	uint64_t seed;			 /* of its group */
	struct event *held, **held_tail; /* events during a stop */
	unsigned shown[RING_N_VIEWS];	 /* counts by on_change */
	uint64_t checked_index;		 /* checked up to this index */
	bool was_shown;			 /* it showed something then */
	bool was_leased;		 /* it had a lease then */
	uint64_t least_index; /* it shows nothing before this is applied */
	const struct machine *checked; /* its machine then */
	struct numbers lives;	       /* that this machine has changed since */
	uint64_t hash;		       /* of its machine, when last checked */
	uint64_t n_messages, n_bytes;  /* on its streams, in and out */
	uint64_t sending_us; /* its link has urgent messages until then */
	uint32_t
		downlink; /* bytes per second of each bulk lane to it; 0: no limit */
	bool loses_large; /* its link drops the large packets that it sends */
	uint64_t
		n_flushed; /* bytes of the log that its disk has had time for */
	bool is_member_posted;
	int64_t wall_skew_us; /* with queues: how wrong its wall clock is */
	uint64_t upgrade_us;  /* an upgrade waits until then; 0: none does */
	uint64_t
		retire_us; /* it stops then at the latest; 0: it is not stopping */
	bool may_miscount; /* shown[] is not exact since the last upgrade */
	struct buf passed; /* for the process that takes over */
};

/* ---- Events ---- */

enum event_kind {
	EVENT_TICK,
	EVENT_FLUSH,
	EVENT_WAKE,
	EVENT_DISK,	/* a: which disk */
	EVENT_LANE,	/* node: receiver; a: sender; b: bulk */
	EVENT_MEMBER,	/* SWIM has news */
	EVENT_TOLD,	/* SWIM: the others know that we leave */
	EVENT_TELL,	/* a herald sends; data: the herald */
	EVENT_OBITUARY, /* a herald's datagram; data: the herald */
	EVENT_HINT,	/* a: the node to probe */
	EVENT_CALL,
	EVENT_ABANDON, /* data: the effect of the call */
	EVENT_WORK,    /* the loop of `ringfs work` */
	EVENT_FAULT,
	EVENT_START,
	EVENT_CONTINUE,
	EVENT_POWER,   /* off, unless it is off already */
	EVENT_END,     /* of a fault; a: which */
	EVENT_WORKER,  /* of a queue; data: the worker */
	EVENT_PRODUCE, /* a producer or an operator acts */
	EVENT_UPGRADE, /* see whether the node is at rest */
	EVENT_WAITERS, /* the verbs that wait for keys take a step */
	EVENT_POOL,    /* of `ringfs work`; data: the pool */
	EVENT_RETIRE,  /* see whether the node has handed over its vote */
	EVENT_N
};

struct event {
	uint64_t at_us, order;
	enum event_kind kind;
	uint32_t node, serial; /* serial 0: of the world */
	uint32_t a, b;
	void *data;
	struct event *next; /* while the node is stopped */
};

/* ---- The world ---- */

struct parcel {
	struct parcel *next;
	uint64_t due_us;
	uint64_t takes_us; /* on the sender's link */
	uint32_t boot;	   /* of the sender */
	struct gossip_id from, to;
	size_t len;
	uint8_t bytes[];
};

struct lane {
	uint64_t key; /* from, to, bulk */
	struct parcel *first, **last;
	uint64_t last_us, used_us, paused_us, stalled_us;
	uint64_t
		sending_us; /* if it is bulk: it has messages to send until then */
	uint64_t n_queued, lost_us; /* as in struct traffic */
	uint32_t pause_ms;
	struct gossip_id from; /* the sender whose newest boot was delivered: */
	uint32_t boot;
	UT_hash_handle hh;
};

/* The parameters of a run, drawn from the seed. */
struct plan {
	uint32_t n_nodes;
	uint64_t faults_us; /* duration of the faults */
	unsigned families;  /* bits of enum family */
	bool is_calm;	    /* do not read at every instant */
	bool is_timed;	    /* nor compare all keys */
	uint32_t op_timeout_ms, snapshot_entries, trailing_entries;
	uint32_t segment_bytes;
	struct ring_settings settings;
	uint32_t n_names, n_callers, think_us, fault_us;
	uint32_t fan_bits; /* for struct lease_config */
};

enum family {
	FAMILY_KILL,  /* processes end, with and without their heralds */
	FAMILY_POWER, /* hosts lose power, and unflushed data */
	FAMILY_STOP,  /* SIGSTOP, SIGCONT; suspended hosts */
	FAMILY_CUT,   /* in one or both directions, partitions */
	FAMILY_LINK,  /* loss, delay, jitter */
	FAMILY_DISK,  /* slow, hanging, full, failing */
	FAMILY_WIPE,  /* loss of states and logs */
	FAMILY_MOVE,  /* joins, leaves, drains, weights */
	FAMILY_ALL,   /* all nodes at once */
	/* Only runs with queues have the following. */
	FAMILY_UPGRADE, /* another process continues a node's life */
	FAMILY_CLOCK,	/* wall clocks are set, by seconds or by a year */
	FAMILY_N
};

/* Deliberate bugs, which the checks must find. */
enum planted {
	PLANTED_NONE,
	PLANTED_NOSYNC,	    /* flushes do nothing */
	PLANTED_LEASE,	    /* a node uses its lease after its end */
	PLANTED_BEHIND,	    /* or before it has caught up */
	PLANTED_LIAR,	    /* a herald reports the death of a stopped daemon */
	PLANTED_SKIP,	    /* a machine skips an entry */
	PLANTED_TTL,	    /* a death ends an election at once */
	PLANTED_PRIORITY,   /* a queue ignores priorities */
	PLANTED_ORDER,	    /* or the order within a batch */
	PLANTED_PLACE,	    /* the key of a dead worker loses its place */
	PLANTED_LIMIT,	    /* a queue ignores its limit, */
	PLANTED_RATE,	    /* its rate, */
	PLANTED_PAUSE,	    /* that it is paused, */
	PLANTED_UNEVEN,	    /* that it is to be spread, */
	PLANTED_EARLY,	    /* the times of keys, */
	PLANTED_AFTER,	    /* or their dependencies */
	PLANTED_TURNS,	    /* it ignores the groups of keys, */
	PLANTED_CROWD,	    /* the limit of groups, */
	PLANTED_BURST,	    /* or their rate */
	PLANTED_STALL,	    /* a group stays below its limit */
	PLANTED_IDLE,	    /* the machine holds keys back from idle workers */
	PLANTED_DEAF,	    /* a node does not tell the log of its workers */
	PLANTED_TWICE,	    /* two callers get one key */
	PLANTED_DROPPED,    /* a key is taken, and its caller is not told */
	PLANTED_LOST,	    /* a key that is given back is finished */
	PLANTED_NOTE,	    /* a checkpoint is acknowledged, and not stored */
	PLANTED_HERD,	    /* each key wakes all workers */
	PLANTED_ABSENT,	    /* a key that is gone has succeeded */
	PLANTED_RERUN,	    /* a retry forgets the dependencies */
	PLANTED_UNWATCHED,  /* commands of a pool outlast the lease */
	PLANTED_UNRESERVED, /* a restart does not reserve the keys of a pool */
	PLANTED_OVERDUE, /* commands outlast the reservations of their keys */
	PLANTED_HURRIED, /* or are stopped 3.5 s after a new daemon is ready */
	PLANTED_HASTY,	 /* a command has ended with its first process */
	PLANTED_TOLD,	 /* a pool misses the signal that its commands get */
	PLANTED_UNSURE,	 /* or that its records were refused */
	PLANTED_MISSED,	 /* a submission of a key that runs is lost */
	PLANTED_STALE, /* a key is submitted again, and its note is not kept */
	PLANTED_UNFENCED, /* a producer does not name its submission */
	PLANTED_LAGGING, /* a node that cannot follow the log keeps its lease */
	PLANTED_UNFORGIVEN, /* a handover does not reset the failures */
	PLANTED_UNMARKED,   /* an obituary does not ask to wait for the locks */
	PLANTED_LOWERED,    /* a shorter lease counts at once */
	PLANTED_N
};

struct world {
	uint64_t seed;
	struct sim sim;
	struct random random; /* of the world; calls and faults have others */
	struct random kernel; /* for getrandom() */
	struct plan plan;
	enum planted planted;
	bool log;
	bool has_queues;
	bool has_locks;	    /* see node_locks.h */
	bool changes_lease; /* the lease is raised and lowered among the faults */
	bool is_slow; /* links and disks have a bandwidth, and notes are large */
	bool is_elastic;   /* all nodes have --elastic, and a random --zone */
	uint32_t grace_ms; /* the --restart-grace of all nodes */
	bool reuses_names; /* queue/reuse.c replaces the other users of queues */
	bool checks_liveness; /* queue/live.c replaces all other users */
	char dir[256];
	struct gossip_id cluster;
	struct node nodes[NODES_MAX + 1]; /* from 1 */
	struct node *now;		  /* whose code runs, or NULL */
	struct heap events;		  /* of struct event */
	uint64_t n_events, n_run, hash;
	struct lane *lanes;			/* those that were ever used */
	bool cut[NODES_MAX + 1][NODES_MAX + 1]; /* by sender and receiver */
	uint32_t delay_us, jitter_us, loss;	/* loss in millionths */
	/* Of each node's link and log disk, in bytes per second; 0: no limit. */
	uint32_t bandwidth, disk_bandwidth;
	uint64_t n_sent; /* bytes, on all streams */
	bool is_over;	 /* no more faults */
	uint64_t counts[EVENT_N];
};

extern struct world world;

/* Return whether n has applied the first entry of the cluster. */
static inline bool has_founding(const struct node *n)
{
	return ring_level(n->ring) >= RING_LEVEL_MIN;
}

static inline uint32_t below(uint32_t n)
{
	return random_below(&world.random, n);
}

static inline bool one_in(uint32_t n)
{
	return below(n) == 0;
}

/* ---- node.c ---- */

/* plan is copied; NULL: draw one from the seed. */
void world_init(uint64_t seed, const struct plan *plan);
void world_finish(void);
void world_run(uint64_t until_us);
__attribute__((format(printf, 1, 2))) void say(const char *format, ...);
void post(struct event e, uint64_t in_us);
void note_number(struct numbers *all, uint32_t node);
/* Only for the node's current process. */
void post_node(enum event_kind kind, const struct node *n, uint64_t in_us);
uint64_t node_us(const struct node *n); /* its clock */
static inline uint64_t node_ms(const struct node *n)
{
	return node_us(n) / 1000;
}
uint64_t true_wall_us(void);
uint32_t number_of(const struct gossip_id *id); /* 0: no current node has it */
struct gossip_id id_of(uint32_t node);
void node_start(struct node *n);
enum end {
	END_TERM, /* is asked to end */
	END_KILL, /* SIGKILL; its herald reports the death */
	END_BOTH, /* SIGKILL to the herald, too */
	END_POWER,
};
void node_end(struct node *n, enum end how);
void node_wipe(struct node *n, bool all); /* all, or only the log */
/* Let another process take over, if the node comes to rest soon. */
void node_upgrade(struct node *n);
/* Let an elastic node hand over its vote, end, and start again later. */
void node_retire(struct node *n);
void node_stop(struct node *n);
void node_continue(struct node *n);
/* Call this after every call of the node's ring, as the loop would then
 * sleep. */
void node_turn(struct node *n);
void node_run_disk(struct node *n, uint32_t which);

/* ---- node_said.c ---- */

/* Tell the ring of those nodes that SWIM has reported on, or of all. */
void said_tell(struct node *n);
void said_tell_all(struct node *n);
void said_on_swim(void *data, uint32_t node, const struct swim_event *e);

/* ---- node_net.c ---- */

void net_set(void); /* configure sim's links like the world's */
void net_finish(void);
void net_deliver(uint32_t from, uint32_t to, bool bulk);
void net_on_end(uint32_t node, enum end how);
void net_on_continue(uint32_t node);
void net_entrust(struct node *n, const void *bytes, size_t len);
void net_herald(struct node *n, bool once);
void net_tell(struct event *e);
void net_obituary(struct event *e);
void net_release(void *herald); /* one of its events is over */
bool net_is_cut(uint32_t from, uint32_t to);
void net_break_from(
	const struct node *n); /* its outgoing connections are reset */
struct traffic net_traffic(void *node, const struct gossip_id *id);
void net_send(struct node *n, const struct ring_message *m,
	      const uint8_t *bytes);

/* ---- node_disk.c ---- */

/* Undo what a power failure destroys. */
void files_lose(struct node *n);
void files_forget(struct node *n); /* everything is flushed, or gone */
void remove_tree(const char *path);
/* True if the log's worker would wait for room. */
bool files_must_wait(struct node *n);

/* ---- node_check.c ---- */

void check_init(void);
void check_finish(void);
__attribute__((format(printf, 1, 2), noreturn)) void broken(const char *format,
							    ...);
void check_node(struct node *n); /* after each event of n */
void check_end(void);		 /* when all has become quiet */
bool check_is_quiet(const char **why);
uint64_t check_top(void); /* the highest index applied anywhere */
/* Requests from now on must take effect behind this index, the highest that
 * was answered. */
uint64_t check_top_told(void);

/* The effect of a request, identified by node, boot and number. */
struct effect {
	uint32_t node, state; /* state: which identity of the node */
	uint64_t boot, seq;
	uint64_t index; /* where it took effect; 0: it has not */
	bool is_asked, is_refused, is_adopted, has_finish;
	uint64_t after; /* it must take effect behind this index */
	int rc;		/* its result as a whole */
	uint32_t n;
	struct machine_answer *answers;
	struct effect *original; /* if the request had another number before */
	struct effect *next;
};
struct effect *check_effect(uint32_t node, uint64_t boot, uint64_t seq);
/* A caller was told that it has claimed this key. */
void check_told(uint64_t life);
void check_answered(uint64_t index);
unsigned long check_instants(void);
unsigned check_shown(const struct node *n, enum ring_view view);

/* ---- node_call.c ---- */

void calls_init(void);
void calls_finish(void);
void calls_run(void);		/* EVENT_CALL */
void calls_abandon(void *call); /* EVENT_ABANDON */
void calls_check(void);		/* no caller waits too long */
/* Attribute e to the call that has sent it after its adopted claim was refused. */
void calls_on_effect(struct effect *e);
unsigned calls_pending(void);
/* Send the node a request for a name of its own, which is then finished, to see
 * that it serves. */
void calls_probe(struct node *n);
bool calls_probed(const char **why);
void calls_print(void);

/* ---- node_elect.c ---- */

void elect_init(void);
void elect_finish(void);
void elect_run(struct node *n);
void elect_check(const struct node *n);
void elect_on_end(const struct node *n, bool is_off);
bool elect_is_quiet(const char **why);
unsigned long elect_led(void); /* how many terms of leadership have begun */

/* ---- node_fault.c ---- */

void faults_plan(void);
void faults_begin(void);
void faults_run(struct event *e);
void faults_heal(void);

/* ---- node_main.c ---- */

/* Make a plan for n nodes with a daemon's settings, without faults. */
struct plan nodes_plan(uint32_t n);
int nodes_main(int argc, char **argv);
bool nodes_plant(const char *name); /* false: there is no such bug */
/* Make world.dir, which exit() removes. If false, stderr says why. */
bool nodes_make_dir(void);

/* ---- node_work.c ---- */

int work_main(uint64_t seed, int argc, char **argv);
void work_run(struct node *n);
/* Submit req, which is of a caller. NULL: it was refused. */
struct effect *work_ask(struct node *n, struct ring_request *req);
void work_on_change(const struct ring_change *c);

/* ---- node_plan.c ---- */

void plans_finish(void);

/* ---- node_reach.c ---- */

int reach_main(uint64_t seed, int argc, char **argv);
/* Begin a world of n nodes without faults, with links of 0.5 ms, and run it
 * until all nodes are ready and the voters are chosen. */
void reach_begin(uint64_t seed, uint32_t n_nodes);
struct node *reach_leader(void);
/* Let n claim the key of that number. Gives the ms until n has the answer and
 * all nodes have applied the claim. */
double reach_claim(struct node *n, unsigned number);

/* ---- node_detour.c ---- */

int detour_main(uint64_t seed, int argc, char **argv);

#endif
