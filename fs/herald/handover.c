/* SPDX-License-Identifier: MIT */
/* Hands the running child and its queue over to the next program in an upgrade. */
#include "fs/herald/herald_impl.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "gossip/base/buf.h"
#include "gossip/base/fd.h"

bool herald_is_starting(const struct herald *h)
{
	return h->state == STARTING || h->state == IDLE;
}

bool herald_is_steady(const struct herald *h)
{
	return h->state == DOWN ||
	       (h->state == SERVING && !h->gone && h->out.len == 0);
}

/* Stop reading the child's packets, so that the next program receives them. */
static void detach_child(struct herald *h)
{
	h->is_left = true;
	h->state = DYING;
	uv_poll_stop(&h->poll);
	uv_idle_stop(&h->flush);
	uv_timer_stop(&h->timer);
}

void herald_pass_on(struct herald *h, struct buf *out)
{
	int fd = h->state == SERVING ? fcntl(h->fd, F_DUPFD, 0) : -1;

	if (fd >= 0)
		detach_child(h);
	herald_cpu_free(&h->cpu, h->tids, h->n_tids);
	herald_queue_save(&h->queue, out);
	buf_u32(out, (uint32_t)fd);
	buf_u32(out, (uint32_t)h->pid);
	buf_u64(out, h->mount_id);
	buf_u32(out, (uint32_t)h->n_tids);
	for (size_t i = 0; i < h->n_tids; i++)
		buf_u32(out, (uint32_t)h->tids[i]);
}

static void on_adopted_child_exit(uv_poll_t *poll, int status, int events)
{
	struct herald *h = poll->data;
	int wait_status = 0;

	(void)status;
	(void)events;
	if (waitpid(h->pid, &wait_status, WNOHANG) == 0)
		return;
	uv_poll_stop(poll);
	herald_on_exit(h, WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 0,
		       WIFSIGNALED(wait_status) ? WTERMSIG(wait_status) : 0);
}

static bool adopt_child(struct herald *h, struct bytes_in *in)
{
	herald_queue_load(&h->queue, in);
	h->fd = (int)bytes_u32(in);
	h->pid = (pid_t)bytes_u32(in);
	h->mount_id = bytes_u64(in);
	for (uint32_t n = bytes_u32(in); n > 0 && h->n_tids < HERALD_DIRS; n--)
		h->tids[h->n_tids++] = (pid_t)bytes_u32(in);
	h->begun = true;
	if (!in->bad && h->fd >= 0)
		h->pidfd = (int)syscall(SYS_pidfd_open, h->pid, 0);
	if (h->pidfd < 0) { /* the child has exited, or there was none */
		fd_close(&h->fd);
		h->n_tids = 0;
		herald_queue_settle(&h->queue);
		return false;
	}
	fcntl(h->fd, F_SETFD, FD_CLOEXEC);
	if (uv_poll_init(h->loop, &h->life.adopted, h->pidfd) != 0 ||
	    uv_poll_init(h->loop, &h->poll, h->fd) != 0)
		abort(); /* untested: out of descriptors */
	h->life.adopted.data = h;
	h->poll.data = h;
	h->n_child = 2;
	h->state = SERVING;
	uv_poll_start(&h->life.adopted, UV_READABLE, on_adopted_child_exit);
	herald_listen(h);
	return true;
}

int herald_adopt(const struct herald_config *config, struct bytes_in *in,
		 struct herald **out)
{
	int rc = herald_make(config, out);

	if (rc == 0 && !adopt_child(*out, in))
		herald_start(*out);
	return rc;
}
