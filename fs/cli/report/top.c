/* SPDX-License-Identifier: MIT */
/* top: show what happens, again and again. No clock is shown, so that `watch
 * -d` highlights only real changes. No descriptor of the tree stays open
 * between two frames, so that it can be unmounted. */
#include "fs/cli/report/shares.h"
#include "fs/cli/progress.h"
#include "fs/cli/table.h"
#include "fs/cli/verb.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define OLDEST	  10
#define LOOKED_AT 1000 /* keys of owned/ to look at: each costs two requests */

static uint64_t delay_ms = SECOND_MS;
static unsigned n_frames;

static const struct cli_option options[] = {
	{"delay", 'd', .value = "TIME", .duration_ms = &delay_ms, .least = 100,
	 .most = HOUR_MS,
	 .help = "refresh every TIME, 100ms to 1h (default: 1s)"},
	{"frames", 'n', .value = "N", .number = &n_frames, .least = 1,
	 .most = 999999999, .help = "end after N refreshes"},
	{0}};

/* ---- The parts of a frame ---- */

/* Add the elections that this node leads, as part of a line. */
static void put_leads(const json_t *document, struct text *out)
{
	const char *before = "; leads ";
	const json_t *election;
	size_t i;

	json_array_foreach(json_object_get(document, "leads"), i, election)
	{
		text_printf(out, "%s%s", before, nodes_word(election, "name"));
		before = ", ";
	}
}

static void put_state(const json_t *document, const char *dir, struct text *out)
{
	static const char *const counts[] = {
		"keys", "owned", "recovering", "releasing", "parked", "done"};
	char *at = cli_printable(dir);

	text_printf(out, "%s: %s\n", nodes_word(document, "state"),
		    nodes_word(document, "reason"));
	text_printf(out, "node %s, leader %s, mount %s\n",
		    nodes_word(document, "name"),
		    nodes_word(document, "leader"), at);
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++)
		text_printf(out, "%s%s %lld", i ? ", " : "", counts[i],
			    nodes_number(document, counts[i]));
	put_leads(document, out);
	text_puts(out, "\n");
	free(at);
}

/* The last two readings of status/json. before is NULL after the first. */
struct readings {
	json_t *before, *now;
	uint64_t between_ms;
};

static const char *const events[] = {"claims", "submits", "finishes",
				     "offers", "takes",	  "gives",
				     "parks",  "retries", "notes"};

#define N_EVENTS (sizeof(events) / sizeof(events[0]))

static void put_events(const struct readings *r, struct text *out)
{
	struct cli_table t = {.n_columns = N_EVENTS + 1, .left = 1};
	const json_t *now = json_object_get(r->now, "events");
	const json_t *before = json_object_get(r->before, "events");

	cli_table_add(&t, "EVENTS");
	for (size_t i = 0; i < N_EVENTS; i++)
		cli_table_add(&t, events[i]);
	cli_table_add(&t, "all");
	for (size_t i = 0; i < N_EVENTS; i++)
		cli_table_printf(&t, "%lld", nodes_number(now, events[i]));
	cli_table_add(&t, "per second");
	for (size_t i = 0; i < N_EVENTS; i++) {
		long long n = nodes_number(now, events[i]) -
			      nodes_number(before, events[i]);
		/* The counter went back: there is a new daemon. */
		if (before == NULL || r->between_ms == 0 || n < 0)
			cli_table_add(&t, "-");
		else
			cli_table_printf(&t, "%.1f",
					 (double)n * 1000 /
						 (double)r->between_ms);
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
	text_puts(out, "\n");
}

struct owned {
	char *name;
	double since; /* in seconds since the epoch */
};

struct oldest {
	struct owned keys[OLDEST]; /* oldest first */
	size_t n, n_looked;
};

static void sort_in(struct oldest *o, const char *name, double since)
{
	size_t at = o->n;

	while (at > 0 && since < o->keys[at - 1].since)
		at--;
	if (at == OLDEST)
		return;
	if (o->n == OLDEST)
		free(o->keys[--o->n].name);
	memmove(&o->keys[at + 1], &o->keys[at],
		(o->n - at) * sizeof(o->keys[0]));
	o->keys[at] = (struct owned){xstrdup(name), since};
	o->n++;
}

/* Return a fact of owned/KEY, or "-" if there is none. free() releases it. */
static char *fact(int root, const char *key, const char *name)
{
	char *path = xasprintf("owned/%s", key);
	struct text value = {0};
	int rc = cli_read_xattr(root, path, name, &value);
	char *s = xstrdup(rc == 0 ? value.base : "-");
	text_finish(&value);
	free(path);
	return s;
}

static void find_oldest(int root, struct oldest *o)
{
	int fd = openat(root, "owned", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *d = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *e;

	while (d != NULL && o->n_looked < LOOKED_AT &&
	       (e = readdir(d)) != NULL) {
		if (e->d_name[0] == '.')
			continue;
		char *since = fact(root, e->d_name, "since");
		if (strcmp(since, "-") != 0) /* else it is gone by now */
			sort_in(o, e->d_name, strtod(since, NULL));
		free(since);
		o->n_looked++;
	}
	if (d != NULL)
		closedir(d);
}

static void add_key(struct cli_table *t, int root, const struct owned *key)
{
	static const char *const names[] = {"token", "attempts", "reason"};
	char when[32];
	time_t since = (time_t)key->since;
	struct tm tm;

	gmtime_r(&since, &tm);
	strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%SZ", &tm);
	cli_table_add(t, when);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		char *value = fact(root, key->name, names[i]);
		cli_table_add(t, value);
		free(value);
	}
	cli_table_add(t, key->name);
}

/* The name is the last column, because it may be long. */
static void put_oldest(int root, struct text *out)
{
	static const char *const titles[] = {"SINCE", "TOKEN", "ATTEMPTS",
					     "REASON", "OLDEST IN OWNED"};
	struct cli_table t = {.n_columns = 5, .left = 1u | 1u << 3 | 1u << 4};
	struct oldest o = {.n = 0};

	find_oldest(root, &o);
	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < o.n; i++) {
		add_key(&t, root, &o.keys[i]);
		free(o.keys[i].name);
	}
	text_puts(out, "\n");
	cli_table_put(&t, out);
	if (o.n_looked == LOOKED_AT)
		text_printf(out, "(of %d that were looked at)\n", LOOKED_AT);
	cli_table_finish(&t);
}

/* ---- Frames ---- */

static bool is_screen(void)
{
	const char *term = getenv("TERM");

	return isatty(STDOUT_FILENO) && term != NULL &&
	       strcmp(term, "dumb") != 0;
}

/* Draw the frame over the previous one. Clearing each line only behind its
 * text, and the rest of the screen at the end, avoids flicker. The terminal
 * cuts long lines; surplus lines are cut here. */
static void draw(const struct text *frame)
{
	struct winsize size = {.ws_row = 24};
	const char *p = frame->base, *end = p + frame->len;

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_row < 2)
		size.ws_row = 24;
	fputs("\033[?7l\033[H", stdout);
	for (int row = 1; p < end && row < size.ws_row; row++) {
		const char *eol = memchr(p, '\n', (size_t)(end - p));
		size_t n = (size_t)((eol != NULL ? eol : end) - p);
		fwrite(p, 1, n, stdout);
		fputs("\033[K\n", stdout);
		p += n + (eol != NULL);
	}
	fputs("\033[J\033[?7h", stdout);
	fflush(stdout);
}

struct top {
	struct cli_mount mount; /* mount.fd is only open during a frame */
	struct readings readings;
	struct progress progress;
	uint64_t read_ms;
	bool screen;
	unsigned n_shown;
};

static int show_frame(struct top *t)
{
	struct readings *r = &t->readings;
	struct text frame = {0};
	json_t *now;
	int rc = nodes_ask("top", &t->mount, &now);

	if (rc != EX_OK)
		return rc;
	uint64_t now_ms = boot_ms();
	json_decref(r->before);
	*r = (struct readings){r->now, now, now_ms - t->read_ms};
	t->read_ms = now_ms;
	put_state(now, t->mount.dir, &frame);
	progress_read(&t->progress, now, now_ms);
	progress_put(&t->progress, &frame);
	text_puts(&frame, "\n\n");
	put_events(r, &frame);
	nodes_put_shares(now, &frame);
	put_oldest(t->mount.fd, &frame);
	if (t->screen) {
		draw(&frame);
	} else {
		if (t->n_shown > 0)
			putchar('\n');
		fwrite(frame.base, 1, frame.len, stdout);
		fflush(stdout);
	}
	t->n_shown++;
	text_finish(&frame);
	return EX_OK;
}

static int next_frame(struct top *t)
{
	t->mount.fd = open(t->mount.dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (t->mount.fd < 0) {
		cli_say("top", "'%s': %s", t->mount.dir, strerror(errno));
		return EX_UNAVAILABLE;
	}
	int rc = show_frame(t);
	close(t->mount.fd);
	t->mount.fd = -1;
	return rc;
}

/* Show n frames; 0: endlessly. */
static int show(struct top *t, unsigned n)
{
	struct timespec delay = {.tv_sec = delay_ms / 1000,
				 .tv_nsec = (long)(delay_ms % 1000) * 1000000};
	sigset_t ends;
	int rc;

	sigemptyset(&ends);
	sigaddset(&ends, SIGINT);
	sigaddset(&ends, SIGTERM);
	sigprocmask(SIG_BLOCK, &ends, NULL);
	close(t->mount.fd);
	t->screen = is_screen();
	if (t->screen)
		fputs("\033[H\033[J", stdout);
	while ((rc = next_frame(t)) == EX_OK && !ferror(stdout)) {
		if (n != 0 && t->n_shown == n)
			break;
		if (sigtimedwait(&ends, NULL, &delay) > 0)
			break;
	}
	json_decref(t->readings.before);
	json_decref(t->readings.now);
	return rc;
}

static int run(struct cli *c)
{
	struct top t = {.mount = c->m};

	c->m.fd = -1; /* show() closes it */
	if (n_frames == 0 && !is_screen())
		n_frames = 1;
	return show(&t, n_frames);
}

const struct cli_verb verb_top = {
	.name = "top",
	.summary = "show an overview that is refreshed regularly",
	.usage = "[OPTION]...",
	.about = "Show an overview: the state of this node, the counts of "
		 "keys, the progress of all work, the rate of events that this "
		 "node sees, the nodes, and the keys that have been in owned/ "
		 "for longest. On a terminal the overview is refreshed "
		 "regularly; elsewhere it is printed once.",
	.options = options,
	.status = "0 success, or stopped by INT or TERM",
	.examples = {"ringfs top", "ringfs top -d 5 -m /srv/ring",
		     "watch -d ringfs top -n 1"},
	.ring = CLI_ANY_RING,
	.run = run,
};
