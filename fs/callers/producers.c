/* SPDX-License-Identifier: MIT */
#include "fs/callers/producers.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/log/log.h"
#include "fs/callers/proc.h"
#include "fs/vfs/call.h"
#include "gossip/base/util.h"

/* Return the index of pid in p->all, or p->n if it is not there. */
static size_t index_of(const struct producers *p, pid_t pid)
{
	size_t i = 0;

	while (i < p->n && p->all[i] != pid)
		i++;
	return i;
}

static bool is_producer(const struct producers *p, pid_t pid)
{
	return index_of(p, pid) < p->n || p->n == PRODUCERS_MAX;
}

static void warn_of_other_namespace(void)
{
	static bool has_warned;

	if (!has_warned)
		log_warning("a producer is outside the daemon's PID namespace; "
			    "if it is killed, its half-written job will run; "
			    "run the daemon in the host's PID namespace");
	has_warned = true;
}

static void add_producer(struct producers *p, pid_t tid)
{
	if (tid == 0)
		warn_of_other_namespace();
	if (is_producer(p, tid))
		return;
	pid_t pid = proc_process_of(tid);

	if (!is_producer(p, pid))
		p->all[p->n++] = pid;
}

void producers_init(struct producers *p, pid_t tid)
{
	*p = (struct producers){.newest_pid = proc_newest_pid()};
	add_producer(p, tid);
}

void producers_write(struct producers *p, pid_t tid)
{
	p->is_written = true;
	p->lacks_note = p->may_be_incomplete = false;
	add_producer(p, tid);
}

struct closer producers_ask(const struct producers *p, struct call *c,
			    const char *name, uint64_t ino)
{
	struct closer closer = {.call = c,
				.pid = proc_process_of(c->pid),
				.newest_pid = p->newest_pid,
				.ino = ino};

	closer.seeks_copies =
		index_of(p, closer.pid) < p->n && p->n < PRODUCERS_MAX;
	(void)snprintf(closer.name, sizeof(closer.name), "%s", name);
	return closer;
}

enum closing producers_close(struct producers *p, const struct closer *closer)
{
	if (closer->stage == CLOSER_ABANDONED) {
		p->may_be_incomplete = true;
		return CLOSING_UNKNOWN;
	}
	/* A killed process may have lost part of the note in its output buffer,
	 * even if it only inherited the file. Assume so if nothing has been written
	 * yet, or if the file is the producer's stdout. The stdout case ignores
	 * SIGPIPE, which shows that the process was writing to a pipe instead. */
	if (closer->signo != 0) {
		p->lacks_note = !p->is_written;
		p->may_be_incomplete |=
			p->is_stdout && closer->signo != SIGPIPE;
		return is_producer(p, closer->pid) ? CLOSING_KILLED
						   : CLOSING_BYSTANDER;
	}
	size_t at = index_of(p, closer->pid);
	int copy = closer->copy;

	if (closer->stage == CLOSER_HIDDEN || at == p->n ||
	    p->n == PRODUCERS_MAX)
		return CLOSING_UNFINISHED;
	if (closer->stage == CLOSER_RUNS && at == 0)
		p->is_stdout = copy == STDOUT_FILENO;
	if (copy >= 0 && copy <= STDERR_FILENO)
		return CLOSING_REDIRECTS;
	if (copy != CLOSER_NO_COPY || closer->has_child)
		return CLOSING_UNFINISHED;
	p->all[at] = p->all[--p->n];
	return p->n == 0 && !p->lacks_note && !p->may_be_incomplete
		       ? CLOSING_WHOLE
		       : CLOSING_UNFINISHED;
}

enum ring_op_type producers_verdict(const struct producers *p)
{
	return p->may_be_incomplete ? RING_PARK : RING_OFFER;
}

void producers_save(const struct producers *p, struct buf *out)
{
	buf_u8(out, p->n);
	for (size_t i = 0; i < p->n; i++)
		buf_u32(out, (uint32_t)p->all[i]);
}

void producers_load(struct producers *p, struct bytes_in *in)
{
	p->n = (uint8_t)least(bytes_u8(in), PRODUCERS_MAX);
	for (size_t i = 0; i < p->n; i++)
		p->all[i] = (pid_t)bytes_u32(in);
}

uint8_t producers_get_flags(const struct producers *p)
{
	return p->is_written ? (uint8_t)(1 | p->is_stdout << 1 |
					 p->may_be_incomplete << 2)
			     : 0;
}

void producers_set_flags(struct producers *p, uint8_t flags)
{
	p->is_written = flags != 0;
	/* If flags is 0, is_stdout was not saved. Assume true, so that a note that
	 * may be incomplete is parked. */
	p->is_stdout = flags == 0 || (flags & 2) != 0;
	p->may_be_incomplete = (flags & 4) != 0;
}
