/* SPDX-License-Identifier: MIT */
/* A node's log while no ring is open: to read it, to make it a cluster of one,
 * or to give it up. The last resort when a majority of the voters is lost for
 * good.
 *
 * Thread: any; blocks. */
#ifndef RING_RECOVER_RECOVER_H
#define RING_RECOVER_RECOVER_H

#include "ring/ring.h"

struct ring_server {
	struct gossip_id id;
	enum ring_role role;
	bool is_self;
	char name[RING_NAME_MAX + 1]; /* empty: it never was up */
	uint32_t n_keys;	      /* held by it, or offered to it */
};

/* Which branch of the cluster's history a log belongs to. */
struct ring_branch {
	bool is_known;
	bool is_forked; /* it has acknowledged changes that the cluster lacks */
	uint32_t generation;
};

/* Get that from the witness, for a log that cannot be read. */
struct ring_branch ring_witnessed_branch(const char *dir);

#define RING_LOG_TERMS 64

/* An entry of the log. */
struct ring_log_place {
	uint64_t term, index;
};

/* What a node's own log says. */
struct ring_log {
	uint64_t index, term; /* of the last entry: to compare survivors */
	/* The newest entry that is known to be committed; zeros: none is. */
	struct ring_log_place committed;
	/* The first known entry of each of the newest terms, the oldest first. */
	struct ring_log_place terms[RING_LOG_TERMS];
	size_t n_terms;
	uint64_t written_us; /* wall clock time of the last write to the log */
	uint64_t boot;	     /* the last start of this node that came up */
	uint32_t n_recoveries;
	struct ring_branch branch;
	uint32_t lease_ms; /* no node shows what it holds for longer */
	/* The longest restart grace of another node, or ttl of an election. A
	 * command may outlast its node's quorum for that long. */
	uint32_t commands_ms;
	char commands_cause[RING_NAME_MAX + 1]; /* that node or election */
	bool is_cause_election;
	size_t n_keys;
	struct ring_server *servers; /* of the configuration in force */
	size_t n_servers, n_voters;
};

/* Read the log. ring_log_finish() releases out. Errors as in ring_open;
 * -ENODATA: the log is empty. */
int ring_look(const char *dir, const struct gossip_id *cluster,
	      const struct gossip_id *id, struct ring_log *out,
	      char errmsg[RING_ERRMSG_SIZE]);
void ring_log_finish(struct ring_log *log);
/* The same, but as a start would: -ESTALE if the log is older than its witness
 * says. */
int ring_check_log(const char *dir, const struct gossip_id *cluster,
		   const struct gossip_id *id, struct ring_log *out,
		   char errmsg[RING_ERRMSG_SIZE]);

/* Check the log of a ring that is open in another process, as its next start
 * would. The store is not checked, since that process has locked it. */
int ring_check_open_log(const char *dir, const struct gossip_id *cluster,
			const struct gossip_id *id,
			char errmsg[RING_ERRMSG_SIZE]);

/* Return whether rc, an error of ring_open() or of the functions above, is about
 * the contents of the log or the store, so that a repair may help. */
bool ring_is_damage(int rc);

/* A sound log beside a store that is damaged. */
struct ring_bare_log {
	uint64_t index, term; /* of the last entry */
	bool is_whole;	      /* it begins with entry 1, so it needs no store */
};

/* Return whether dir has such a log, with at least one entry. */
bool ring_find_bare_log(const char *dir, const struct gossip_id *cluster,
			const struct gossip_id *id, struct ring_bare_log *out);

/* Make a start accept the log as it is. 0 or a negative errno. */
int ring_accept_log(const char *dir);
/* Read whose log it is. False: that cannot be read, and nothing is set. */
bool ring_log_owner(const char *dir, struct gossip_id *cluster,
		    struct gossip_id *id);

/* Make this node the only voter, and raise the generation. What only the other
 * nodes knew is lost, and those of them that are alive must begin anew. Before
 * the call, wait until no lease can be in force. After a crash, it was done
 * completely or not at all. Errors as in ring_open. */
int ring_recover(const char *dir, const struct gossip_id *cluster,
		 const struct gossip_id *id, char errmsg[RING_ERRMSG_SIZE]);

/* After ring_recover(), skip all tokens and election terms that the lost voters may
 * have issued. Otherwise do nothing. The process may be killed between the two
 * calls, so also call this before each ring_open(). Errors as in ring_open. */
int ring_complete_recovery(const char *dir, const struct gossip_id *cluster,
			   const struct gossip_id *id,
			   char errmsg[RING_ERRMSG_SIZE]);

/* Give up the log in dir, which no ring has open. With its next log, this node
 * is a new server, which the others fill. 0 or negative errno. */
int ring_remove_log(const char *dir);

/* Drop the damaged beginning of the log if the store has all its entries. 0;
 * -EUCLEAN: that is not the case; -ENOSPC, -EIO ... */
int ring_salvage_log(const char *dir, const struct gossip_id *cluster,
		     const struct gossip_id *id, bool is_dry_run);

/* Correct a log in which exactly one byte is wrong. Results as above. */
int ring_correct_log(const char *dir, const struct gossip_id *cluster,
		     const struct gossip_id *id, bool is_dry_run);

#endif
