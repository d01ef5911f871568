/* SPDX-License-Identifier: MIT */
/* Inspects callers on helper threads, so that the loop never waits for one.
 *
 * Many files in /proc/PID wait for a lock that the process may hold while it
 * waits for us (callers/proc.h). A request that needs such a file is held until a
 * helper has read it. An inspection that hangs is abandoned after about 3 s, and
 * keeps its thread. Each user may occupy only a few threads.
 *
 * Thread: the loop, unless stated otherwise. */
#ifndef FS_CALLERS_INSPECTOR_H
#define FS_CALLERS_INSPECTOR_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct held;
struct inspector;
struct uv_loop_s;

struct inspection {
	uid_t uid;	     /* of the caller */
	const void *payload; /* input and output of run(); copied */
	size_t size;
	/* Store the results in the copy of payload. Must access no other state of
	 * the daemon. Thread: a helper. */
	void (*run)(void *payload, size_t size);
	/* payload is borrowed during the call. It is NULL if the inspection was
	 * abandoned. */
	void (*done)(void *data, const void *payload);
	void *data;
};

/* loop is borrowed, and all its handles must be closed before inspector_destroy().
 * Without a loop, each inspection runs inside inspector_start(). */
struct inspector *inspector_create(struct uv_loop_s *loop);
void inspector_destroy(struct inspector *in);

/* Begin an inspection, which is copied. Its done() is called once, from
 * inspector_tick() or inspector_drain(), or here if it cannot begin. */
void inspector_start(struct inspector *in, const struct inspection *inspection);

/* Suspend the request h while run() inspects its caller on a helper thread, using a
 * copy of payload. done() then gets that copy, and takes ownership of h. If the
 * inspection is abandoned, which also happens HELD_GRACE_MS after a signal, done()
 * gets the unmodified payload. */
void inspector_ask(struct held *h, const void *payload, size_t size,
		   void (*run)(void *payload, size_t size),
		   void (*done)(struct held *h, const void *payload));

/* Call done() for the inspections that have finished or timed out. Call this in
 * each loop iteration, and at inspector_due_ms(). */
void inspector_tick(struct inspector *in, uint64_t now_ms);
uint64_t inspector_due_ms(const struct inspector *in);

/* Return whether a request waits for an inspection. */
bool inspector_is_busy(const struct inspector *in);

/* Abandon all present and future inspections. */
void inspector_drain(struct inspector *in);

/* Return whether this thread is in the run() of an inspection. Thread: any. */
bool inspector_is_running(void);

#endif
