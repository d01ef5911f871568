/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/link.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/batch/ssh/openssh.h"
#include "fs/cli/batch/ssh/payload.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "gossip/base/util.h"

#define STDERR_BYTES 4096 /* how much of the end of ssh's stderr is kept */
#define BANNER_BYTES (1 << 20)
/* Time to wait for the error message of a failed ssh. */
#define STDERR_WAIT_MS 200
#define REDIAL_MS      200 /* delay before reconnecting; doubles each time */
#define REDIALS_MAX    5
/* Maximum simultaneous reconnections. sshd's default MaxStartups is 10. */
#define STARTUPS_MAX 8U

static const char link_script[] = {
#embed "../ssh/bootstrap.sh" suffix(, 0)
};

static unsigned n_redialing; /* links in LINK_REDIALING */

/* ---- ssh ---- */

/* ssh gets its own session, so that it survives ^C and can still carry the request
 * to stop the commands. */
[[noreturn]] static void exec_ssh(const char *ssh, const char *host,
				  int ends[LINK_N_FDS][2])
{
	setsid();
	workdir_reset_signals();
	for (int fd = 0; fd < LINK_N_FDS; fd++)
		dup2(ends[fd][fd != STDIN_FILENO], fd);
	if (strcmp(host, ":") == 0)
		execl("/bin/sh", "sh", "-s", workdir_program(), (char *)NULL);
	else
		execl("/bin/sh", "sh", "-c", openssh_command(ssh), "sh", host,
		      (char *)NULL);
	_exit(PROC_NOT_FOUND);
}

static void put_script(struct link *l)
{
	struct utsname own = {0};

	uname(&own);
	char *text =
		xasprintf("{ subcommand=%s dir_id=%s version='ringfs %s' "
			  "machine='%s %s'\n%s}\n",
			  l->dir_id != NULL ? "agent" : "survey",
			  l->dir_id != NULL ? l->dir_id : "survey.$$.temporary",
			  VERSION, own.sysname, own.machine, link_script);

	buf_put(&l->wire.unsent, text, strlen(text));
	free(text);
}

static void set_phase(struct link *l, enum link_phase phase)
{
	n_redialing -= l->phase == LINK_REDIALING;
	n_redialing += phase == LINK_REDIALING;
	l->phase = phase;
}

static void dial(struct link *l)
{
	int ends[LINK_N_FDS][2] = {{-1, -1}, {-1, -1}, {-1, -1}}, rc = 0;

	set_phase(l, l->n_drops > 0 ? LINK_REDIALING : LINK_DIALING);
	for (int fd = 0; fd < LINK_N_FDS && rc == 0; fd++)
		rc = pipe2(ends[fd], O_CLOEXEC);
	l->pid = rc == 0 ? fork() : -1;
	if (l->pid == 0)
		exec_ssh(l->ssh, l->host, ends);
	if (l->pid < 0)
		snprintf(l->why, sizeof(l->why), "cannot start ssh: %s",
			 strerror(errno));
	for (int fd = 0; fd < LINK_N_FDS; fd++) {
		close(ends[fd][fd != STDIN_FILENO]);
		fcntl(ends[fd][fd == STDIN_FILENO], F_SETFL, O_NONBLOCK);
	}
	l->wire = (struct frames){.in = ends[1][0], .out = ends[0][1]};
	l->errors = ends[2][0];
	put_script(l);
}

void link_open(struct link *l, const char *ssh, const char *host,
	       const char *dir_id)
{
	*l = (struct link){.ssh = ssh, .host = host, .dir_id = dir_id};
	dial(l);
}

void link_release(struct link *l)
{
	if (l->pid != 0) {
		frames_close(&l->wire);
		if (l->errors >= 0)
			close(l->errors);
	}
	text_finish(&l->stderr_text);
	l->pid = 0;
	l->has_agent = false;
	set_phase(l, LINK_CLOSED);
}

/* For the host ":", our child is the agent itself rather than ssh. Do not kill
 * it: it cleans up and exits when its stdin closes. */
void link_close(struct link *l)
{
	pid_t pid = l->pid;

	link_release(l);
	if (pid > 0 && strcmp(l->host, ":") != 0)
		workdir_end_child(pid, SIGTERM);
}

/* ---- Failures ---- */

static void read_stderr(struct link *l)
{
	char bytes[STDERR_BYTES];
	ssize_t n = read(l->errors, bytes, sizeof(bytes));

	if (n > 0)
		text_add(&l->stderr_text, bytes, (size_t)n);
	if (l->stderr_text.len > STDERR_BYTES) {
		memmove(l->stderr_text.base,
			l->stderr_text.base + l->stderr_text.len - STDERR_BYTES,
			STDERR_BYTES);
		l->stderr_text.len = STDERR_BYTES;
	}
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) {
		close(l->errors);
		l->errors = -1;
	}
}

static void drain_stderr(struct link *l)
{
	struct pollfd p = {.fd = l->errors, .events = POLLIN};
	uint64_t end_ms = boot_ms() + STDERR_WAIT_MS;

	while (l->errors >= 0 && boot_ms() < end_ms &&
	       poll(&p, 1, STDERR_WAIT_MS) > 0)
		read_stderr(l);
	text_add(&l->stderr_text, "", 1);
}

/* A jump host drops connections while too many others are authenticating. After
 * each drop, wait longer and allow fewer logins at the same time. */
static void redial_when_due(struct link *l)
{
	if (boot_ms() >= l->redial_ms &&
	    (n_redialing == 0 ||
	     n_redialing < STARTUPS_MAX >> (l->n_drops - 1)))
		dial(l);
}

/* Handle the end of the connection. Returns 1 if a reconnection is scheduled,
 * or -1 with a message in l->why. */
static int handle_disconnect(struct link *l)
{
	if (l->why[0] != '\0')
		return -1;
	drain_stderr(l);
	struct openssh_diagnosis d = openssh_diagnose(l->stderr_text.base);

	if (d.failure == OPENSSH_DROPPED && l->phase != LINK_LOGGED_IN &&
	    l->n_drops < REDIALS_MAX) {
		link_close(l);
		set_phase(l, LINK_WAITING);
		l->redial_ms = boot_ms() + (REDIAL_MS << l->n_drops++);
		return 1;
	}
	l->is_transient = l->has_agent || d.failure != OPENSSH_REFUSED;
	snprintf(l->why, sizeof(l->why), "%s%s%.*s%s",
		 l->has_agent ? "the connection is lost" : "cannot log in",
		 d.cause.len > 0 ? ": " : "", (int)d.cause.len, d.cause.at,
		 l->has_agent ? "" : d.remedy);
	return -1;
}

/* ---- Serving ---- */

static void queue_program(struct link *l, const char *formats)
{
	const struct text *payload = payload_get(workdir_program(), formats);

	l->program = payload->base;
	l->n_program = payload->len;
}

/* Handle the lines that bootstrap.sh prints before the agent's greeting, and
 * skip other text such as login banners. Returns -1 if the link has failed. */
static int parse_script_output(struct link *l)
{
	struct frames *w = &l->wire;

	while (!l->has_agent && w->n_taken < w->received.len) {
		char *line = (char *)w->received.base + w->n_taken;
		char *end = memchr(line, '\n', w->received.len - w->n_taken);

		if (end == NULL)
			return w->received.len > BANNER_BYTES
				       ? handle_disconnect(l)
				       : 0;
		*end = '\0';
		w->n_taken += (size_t)(end + 1 - line);
		l->has_agent = strcmp(line, "ringfs-agent") == 0;
		l->has_no_up_state |= strcmp(line, "ringfs-bare") == 0;
		if (strncmp(line, "ringfs-send ", 12) == 0)
			queue_program(l, line + 12);
		if (strncmp(line, "ringfs-no ", 10) == 0) {
			snprintf(l->why, sizeof(l->why), "%s", line + 10);
			return -1;
		}
	}
	return 0;
}

/* A failed write is ignored here; the read side reports it, with ssh's reason. */
static bool send_some(struct link *l)
{
	if (frames_flush(&l->wire) < 0)
		l->wire.n_sent = l->wire.unsent.len = 0;
	ssize_t n = l->n_program > 0
			    ? write(l->wire.out, l->program, l->n_program)
			    : 0;

	if (n < 0 && errno != EAGAIN && errno != EINTR)
		l->n_program = 0;
	if (n > 0) {
		l->program += n;
		l->n_program -= (size_t)n;
	}
	return n > 0;
}

void link_prepare_poll(const struct link *l, struct pollfd p[LINK_N_FDS])
{
	bool is_open = l->pid > 0;
	bool has_more = l->wire.unsent.len > 0 || l->n_program > 0;

	p[0] = (struct pollfd){is_open && has_more ? l->wire.out : -1, POLLOUT,
			       0};
	p[1] = (struct pollfd){is_open ? l->wire.in : -1, POLLIN, 0};
	p[2] = (struct pollfd){is_open ? l->errors : -1, POLLIN, 0};
}

int link_serve(struct link *l, const struct pollfd p[LINK_N_FDS])
{
	if (l->phase == LINK_WAITING) {
		redial_when_due(l);
		return 1;
	}
	if (l->pid < 0)
		return -1;
	bool has_sent = p[0].revents != 0 && send_some(l);

	if (p[2].revents != 0)
		read_stderr(l);
	int rc = p[1].revents != 0 ? frames_fill(&l->wire) : -EAGAIN;

	if (rc == -EAGAIN)
		return has_sent;
	if (rc < 0)
		return handle_disconnect(l);
	set_phase(l, LINK_LOGGED_IN);
	return parse_script_output(l) < 0 ? -1 : l->has_agent;
}
