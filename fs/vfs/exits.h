/* SPDX-License-Identifier: MIT */
/* Reports the exit of a process, as early as its parent can learn of it.
 * Thread: the loop. */
#ifndef FS_VFS_EXITS_H
#define FS_VFS_EXITS_H

#include <sys/types.h>

struct uv_loop_s;

/* on_exited() gets the data of a watch, and must end that watch. loop is borrowed, and
 * may be NULL. Its handles must be closed before exits_destroy(). */
struct exits *exits_create(struct uv_loop_s *loop,
			   void (*on_exited)(void *data));
void exits_destroy(struct exits *e);

/* Watch the process pid. Returns the watch, or -1 if that is not possible. */
int exits_watch(struct exits *e, pid_t pid, void *data);
/* End a watch. Does nothing for -1. */
void exits_unwatch(struct exits *e, int watch);

#endif
