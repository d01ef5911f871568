/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/joblog.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/events.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

static const char header[] = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\t"
			     "Exitval\tSignal\tCommand\n";

int joblog_open(const char *verb, const char *path)
{
	bool appends = path[0] == '+';
	int fd = open(path + appends,
		      O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC |
			      (appends ? 0 : O_TRUNC),
		      0666);
	int rc = fd < 0 ? -errno : 0;

	if (rc == 0 && (!appends || lseek(fd, 0, SEEK_END) <= 0))
		rc = write_all(fd, header, strlen(header));
	if (rc == 0)
		return fd;
	cli_say(verb, "--joblog %s: %s", path, strerror(-rc));
	exit(EX_OSERR);
}

static void put_command(const struct pool *p, const char *item,
			struct text *out)
{
	size_t begin = out->len;

	if (p->n_words == 0) {
		text_puts(out, item);
	} else {
		char **argv = p->make_argv(p, item);

		for (size_t i = 0; argv[i] != NULL; i++) {
			text_puts(out, i > 0 ? " " : "");
			quote_for_shell(out, argv[i]);
			free(argv[i]);
		}
		free((void *)argv);
	}
	for (size_t i = begin; i < out->len; i++)
		if (out->base[i] == '\n') /* GNU parallel does the same */
			out->base[i] = '\0';
}

/* An item that has failed without a status or a signal has the Exitval -1, as one
 * that is out of time has in GNU parallel. */
static void put_attempt(const struct event *last, const struct joblog_entry *e,
			struct text *out)
{
	int status = e->has_failed ? last->status : 0;
	bool has_no_status =
		e->has_failed && (status == 0 || event_is(last, "timeout"));

	text_printf(out,
		    "%" PRIu64 "\t%s\t%.3f\t%10.3f\t0\t%" PRIu64 "\t%d\t%d\t",
		    e->number, last->node[0] != '\0' ? last->node : "-",
		    last->began,
		    last->ended > last->began ? last->ended - last->began : 0,
		    e->n_bytes, has_no_status ? -1 : (status > 0) * status,
		    status < 0 ? -status : 0);
}

int joblog_put(const struct cli_mount *m, const struct pool *p,
	       const struct joblog_entry *e, struct text *out)
{
	char *path = cli_key_path(m->keys_fd, e->item);
	struct event last = {.node = "", .outcome = ""};
	struct events events;
	int rc = events_read(m->keys_fd, path, &events);

	for (size_t i = 0; rc == 0 && i < events.n; i++)
		if (events.all[i].attempt != 0 && events.all[i].ended != 0)
			last = events.all[i];
	put_attempt(&last, e, out);
	put_command(p, e->item, out);
	text_puts(out, "\n");
	events_finish(&events);
	free(path);
	return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
}
