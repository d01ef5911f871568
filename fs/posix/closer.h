/* SPDX-License-Identifier: MIT */
/* Inspects a thread that closes a file: whether it exits, whether a signal killed it,
 * and whether it or a child may have another descriptor for the file.
 * Thread: the loop. */
#ifndef FS_POSIX_CLOSER_H
#define FS_POSIX_CLOSER_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "ring/ring.h"

#define CLOSER_NO_COPY INT_MAX

struct call;

enum closer_stage {
	CLOSER_ABANDONED, /* the inspection has no result */
	CLOSER_HIDDEN,	  /* it is hidden from us, or in execve(2) */
	CLOSER_RUNS,
	CLOSER_EXITS,
};

struct closer {
	/* The question. */
	struct call *call; /* the flush, which done() must answer */
	void (*done)(struct call *c, const struct closer *closer);
	bool seeks_copies; /* the next four are set */
	pid_t pid;
	pid_t newest_pid; /* when the file was made; 0: unknown */
	uint64_t ino;	  /* as stat(2) shows it */
	char name[RING_NAME_MAX + 1];

	/* The answer. */
	enum closer_stage stage;
	int signo; /* the signal because of which it exits, or 0 */
	/* Its lowest other descriptor that writes to the file; CLOSER_NO_COPY;
	 * or -1 if that is not known. */
	int copy;
	bool has_child; /* it may have one that is younger than the file */

	pid_t tid; /* private */
};

/* Inspect n closers, which are copied, and then call the done() of each. Threads of
 * one process share a scan of its descriptors. */
void closer_inspect(const struct closer *all, size_t n);

#endif
