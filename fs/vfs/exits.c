/* SPDX-License-Identifier: MIT */
/* A watch is a pidfd. All of them are in one epoll set, so that the loop needs only one
 * handle, and a watch can end without waiting for a handle to close. */
#include "fs/vfs/exits.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

#include "gossip/base/mem.h"

struct exits {
	uv_loop_t *loop;
	void (*on_exited)(void *data);
	int set; /* -1 until the first watch */
	uv_poll_t poll;
};

struct exits *exits_create(struct uv_loop_s *loop,
			   void (*on_exited)(void *data))
{
	struct exits *e = xmalloc(sizeof(*e));

	*e = (struct exits){.loop = loop, .on_exited = on_exited, .set = -1};
	return e;
}

void exits_destroy(struct exits *e)
{
	if (e->set >= 0)
		close(e->set);
	free(e);
}

static void report_exits(uv_poll_t *handle, int status, int events)
{
	const struct exits *e = handle->data;
	struct epoll_event event;

	(void)status;
	(void)events;
	while (epoll_wait(e->set, &event, 1, 0) == 1)
		e->on_exited(event.data.ptr);
}

static void open_set(struct exits *e)
{
	int set = epoll_create1(EPOLL_CLOEXEC);

	if (set < 0)
		return;
	if (uv_poll_init(e->loop, &e->poll, set) != 0) {
		close(set);
		return;
	}
	e->set = set;
	e->poll.data = e;
	uv_poll_start(&e->poll, UV_READABLE, report_exits);
}

int exits_watch(struct exits *e, pid_t pid, void *data)
{
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = data};

	if (e->set < 0 && e->loop != NULL)
		open_set(e);
	int watch = e->set >= 0 ? (int)syscall(SYS_pidfd_open, pid, 0) : -1;

	if (watch < 0 || epoll_ctl(e->set, EPOLL_CTL_ADD, watch, &event) == 0)
		return watch;
	close(watch);
	return -1;
}

/* close(2) would leave the pidfd in the set while a forked child has a copy. */
void exits_unwatch(struct exits *e, int watch)
{
	if (watch < 0)
		return;
	epoll_ctl(e->set, EPOLL_CTL_DEL, watch, NULL);
	close(watch);
}
