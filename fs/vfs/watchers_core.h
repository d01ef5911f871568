/* SPDX-License-Identifier: MIT */
/* Decides whether the top-level recover/ may be watched, when to ask the kernel again,
 * and when to announce the unseen keys (watchers.h). It does no I/O.
 *
 *	UNUSED --lookup--> WATCHED <--lookup---- UNWATCHED
 *	                     ^  `--last FORGET---^   ^
 *	                     |                       |
 *	restart --> UNSURE --+-- no FORGET comes     |
 *	               `------------last FORGET------'
 *
 * In doubt, the directory counts as watched. */
#ifndef FS_VFS_WATCHERS_CORE_H
#define FS_VFS_WATCHERS_CORE_H

#include <stddef.h>
#include <stdint.h>

/* The numbers are passed on in an upgrade. */
enum watchers_state {
	WATCHERS_UNUSED,    /* no process has looked up the directory */
	WATCHERS_UNWATCHED, /* no process can hear an event in it */
	WATCHERS_UNSURE,    /* the mount was adopted a moment ago */
	WATCHERS_WATCHED,   /* a process may hear events */
};

/* With this many cached names, even a busy directory is swept, slowly. Twice as many are
 * recorded at most, to limit the memory. With fewer, short bursts would be slowed down. */
#define WATCHERS_NAMES_MAX 65536

/* A new mount starts with all members 0. */
struct watchers_core {
	enum watchers_state state;
	uint64_t n_refs;   /* the kernel's lookup count; never too high */
	bool is_inherited; /* the kernel may have references of another daemon */
	bool needs_visit;  /* it may have none, and then sends no FORGET */
	bool has_strays;   /* it may cache names that nobody will sweep */

	uint64_t first_ms;    /* announce_ms of the mount's first lookup */
	uint64_t announce_ms; /* unseen keys are announced from then on */
	uint64_t lasting_ms;  /* the watch attracts keys from then on */
	uint64_t work_ms;     /* a take attracts keys until then */

	uint64_t quiet_ms;  /* nothing is swept or pruned before */
	uint64_t prune_ms;  /* when to ask the kernel again; 0: not planned */
	uint64_t pause_ms;  /* from that prune to the next */
	uint64_t forced_ms; /* a busy directory is not swept again before */
};

/* ---- Events ---- */

/* Count a lookup of the directory. is_own: it comes from the daemon or its herald. Returns
 * whether the kernel may cache the name; if it does, a watch is added without a request. */
bool watchers_core_on_lookup(struct watchers_core *c, uint64_t now_ms,
			     bool is_own);
/* The kernel drops n references. is_proof: it is known that a watch would have kept them.
 * Returns whether the kernel has forgotten the directory, with all names in it. */
bool watchers_core_on_forget(struct watchers_core *c, uint64_t now_ms,
			     uint64_t n, bool is_proof);
/* A name may have entered the kernel's cache, or a file was closed. */
void watchers_core_on_cached(struct watchers_core *c, uint64_t now_ms);
/* A process has listed the directory, or has used a name in it. */
void watchers_core_on_use(struct watchers_core *c, uint64_t now_ms);
/* A key was taken from the directory, or removed in it. */
void watchers_core_on_work(struct watchers_core *c, uint64_t now_ms);

/* Continue after a restart, which leaves no lookup count. Watchers may have missed events, so
 * all keys are announced as soon as a watch is certain. */
void watchers_core_inherit(struct watchers_core *c, uint64_t now_ms);

/* ---- Decisions ---- */

struct watchers_facts {
	size_t n_names; /* cached names that are not swept yet */
	bool is_busy;	/* an event or a change in the directory is under way */
	bool may_sweep; /* the helper is free */
};

enum watchers_step {
	WATCHERS_WAIT,
	WATCHERS_SWEEP, /* look up the directory, and some of the names */
	WATCHERS_PRUNE, /* make the kernel drop the directory's name */
};

/* Return whether watchers_core_step() may have something to do. Do not call that during a
 * sweep. */
bool watchers_core_is_due(const struct watchers_core *c, uint64_t now_ms,
			  size_t n_names);
enum watchers_step watchers_core_step(struct watchers_core *c, uint64_t now_ms,
				      const struct watchers_facts *facts);

/* Return whether the unseen keys are to be announced now. This ends WATCHERS_UNSURE when
 * its time is over. */
bool watchers_core_announces(struct watchers_core *c, uint64_t now_ms);
/* Return whether a key that comes to this node is likely to be run. */
bool watchers_core_is_active(const struct watchers_core *c, uint64_t now_ms);
/* Return the next time after now_ms at which a decision changes, or UINT64_MAX. */
uint64_t watchers_core_due_ms(const struct watchers_core *c, uint64_t now_ms);

#endif
