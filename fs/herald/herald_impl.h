/* SPDX-License-Identifier: MIT */
/* The state that herald.c and handover.c share. Thread: the loop. */
#ifndef FS_HERALD_HERALD_IMPL_H
#define FS_HERALD_HERALD_IMPL_H

#include <uv.h>

#include "fs/herald/cpu.h"
#include "fs/herald/herald.h"
#include "fs/herald/queue.h"
#include "fs/herald/wire.h"

enum child_state {
	DOWN,
	STARTING,
	IDLE,
	SERVING,
	DYING
};

struct herald {
	uv_loop_t *loop;
	char *mountpoint;
	char *dirs[HERALD_DIRS];
	size_t rewritten, queues;
	struct herald_queue queue;
	void (*on_missing)(void *data);
	void *data;

	enum child_state state;
	pid_t pid; /* of the child, until it is reaped */
	union {
		uv_process_t process;
		/* Polls the pidfd of a child that was started before an
		 * upgrade. */
		uv_poll_t adopted;
	} life;
	int pidfd; /* of an adopted child; else -1 */
	uv_poll_t poll;
	int fd;		     /* our end of the socket, or -1 */
	int place;	     /* the mountpoint's lock, or -1 */
	unsigned n_child;    /* open libuv handles among `life` and `poll` */
	bool wants_write;    /* poll also waits for room in the socket */
	unsigned n_silent;   /* ticks since the child's last packet */
	uint64_t backoff_ms; /* delay before the next restart */
	uint64_t restarts;
	pid_t tids[HERALD_DIRS];
	size_t n_tids;
	struct herald_packet out;      /* unsent packet, if len > 0 */
	struct herald_packet obituary; /* death notice, if len > 0 */
	bool owes_obituary;	       /* `obituary` was not sent yet */
	struct herald_cpu cpu;

	bool begun;	   /* the mount is serving requests */
	bool gone;	   /* the mount is missing, or covered by another */
	unsigned n_gone;   /* ticks since the mount was last seen */
	uint64_t mount_id; /* 0 until the first child has reported it */
	dev_t device;	   /* see herald_begin() */
	unsigned n_ticks;  /* for retrying postponed records */

	/* The restart delay in the state DOWN, the timeout while closing,
	 * and otherwise a periodic tick. */
	uv_timer_t timer;
	uv_idle_t flush;  /* active: posted records can be sent */
	uv_idle_t sweep;  /* active: cancelled records remain */
	uv_timer_t delay; /* active: some records are delayed */
	unsigned n_open;  /* how many of the four above are open */
	bool is_persistent;
	bool closing;
	bool is_left; /* the child was handed over in an upgrade */
	void (*close_cb)(void *data);
	void *close_data;
};

/* Make a herald without a child; herald_start() starts the child. */
int herald_make(const struct herald_config *config, struct herald **out);
void herald_start(struct herald *h);

/* Begin to receive packets of the child. */
void herald_listen(struct herald *h);

/* Handle the end of the child, which was reaped. */
void herald_on_exit(struct herald *h, int status, int signal);

#endif
