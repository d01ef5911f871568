/* SPDX-License-Identifier: MIT */
/* Inspects a thread that closes a file: whether it exits, whether a signal killed it,
 * and whether it or a child may have another descriptor for the file.
 * Thread: the loop. */
#ifndef FS_CALLERS_CLOSER_H
#define FS_CALLERS_CLOSER_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

#include "ring/ring.h"

#define CLOSER_NO_COPY INT_MAX

struct call;

enum closer_stage {
	CLOSER_ABANDONED, /* the inspection did not complete */
	CLOSER_HIDDEN,	  /* /proc hides the thread, or it is in execve(2) */
	CLOSER_RUNS,
	CLOSER_EXITS,
};

struct closer {
	/* Input, set by the caller. */
	struct call *call; /* the FLUSH request; done() must reply */
	void (*done)(struct call *c, const struct closer *closer);
	/* Also look for other descriptors of the file, and for children that may have
	 * inherited one. This needs the next four members. */
	bool seeks_copies;
	pid_t pid;
	/* The last pid allocated when the file was created, or 0 if unknown. */
	pid_t newest_pid;
	uint64_t ino; /* the file's st_ino */
	char name[RING_NAME_MAX + 1];

	/* Output, set by the inspection. */
	enum closer_stage stage;
	int signo; /* the signal that killed the thread, or 0 */
	/* The lowest other descriptor through which the process can write to the file.
	 * CLOSER_NO_COPY if there is none, and -1 if that is not known. */
	int copy;
	/* The thread may have a child that was forked after the file was created. */
	bool has_child;

	pid_t tid; /* private */
};

/* Inspect the n closing threads in `all` on a helper thread, and then call the
 * done() of each with its result. The array is copied. Threads of one process share
 * a scan of its descriptors. */
void closer_inspect(const struct closer *all, size_t n);

#endif
