/* SPDX-License-Identifier: MIT */
/* Internals of standing for election, for elect.c and elect_passed.c. */
#ifndef FS_ELECTION_ELECT_IMPL_H
#define FS_ELECTION_ELECT_IMPL_H

#include "fs/election/elect.h"

enum {
	/* As for local locks: a signal whose handler returns does not cost the
	 * place. */
	ELECT_GRACE_MS = 100,
};

/* A flock that waits for its answer. */
struct asker {
	struct seat *seat;
	struct call *call;
	bool may_wait;	   /* false: LOCK_NB */
	uint64_t until_ms; /* the kernel would end the wait then */
	struct asker *prev, *next;
};

/* The state of an open file. */
struct seat {
	struct tree *tree;
	uint64_t election;
	bool as_owner;	 /* root or the mount's owner opened the file */
	uid_t uid;	 /* the user whose lock made it a candidate */
	uint64_t number; /* its number as a candidate; 0: it is none */
	uint64_t term;	 /* term in which it was seen leading; or 0 */
	bool is_asked;	 /* a request to stand is under way */
	bool has_stood;	 /* this number has been a candidate */
	bool is_told;	 /* a caller knows that it leads, and acts on it */
	bool is_lost;
	bool is_shown; /* announced in leading/ */
	bool is_marked;
	struct text value;
	struct asker *askers;	  /* oldest first */
	uint64_t until_ms;	  /* without askers: end of its grace period */
	struct seat *prev, *next; /* list of marked ones */
	UT_hash_handle hh;
};

struct elect {
	struct seat *by_number; /* all that stand, or want to */
	struct seat *marked;	/* to be checked in this turn */
	uint64_t last_number;
	uint64_t look_ms; /* when to check all of them */
	bool is_draining;
};

struct elect *elect_of(const struct tree *t);
/* Return the seat of h, which is made when it is first needed. */
struct seat *elect_seat_of(struct tree *t, struct handle *h);

#endif
