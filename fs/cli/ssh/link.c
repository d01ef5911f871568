/* SPDX-License-Identifier: MIT */
#include "fs/cli/ssh/link.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/proc.h"
#include "fs/cli/ssh/place.h"
#include "gossip/base/util.h"

#define SAID_BYTES   600
#define BANNER_BYTES (1 << 20)
#define LAST_WORD_MS 200

/* It is one command, so the shell has read all of it before it runs any, and
 * nothing more is sent until it asks. $1 is the program on the caller's machine.
 * A place lies in a directory in which no other user can rename it. What
 * is left of a killed caller may remove it meanwhile; it is then made again. */
/* clang-format off */
static const char script[] =
"trap '' HUP PIPE\n"
"no() {\n"
" rmdir \"$d\" 2>/dev/null; s=${XDG_STATE_HOME:-$HOME/.local/state}/ringfs-up\n"
" [ -e \"$s/$host/state\" ] || [ -e \"$up/state\" ] || printf '\\nringfs-bare'\n"
" printf '\\nringfs-no %s\\n' \"$*\"; exit\n"
"}\n"
"safe() {\n"
" [ -d \"$1\" ] && { [ -k \"$1\" ] || [ -z \"$(find \"$1/.\" -prune \\\n"
"  \\( -perm -020 -o -perm -002 \\))\" ]; }\n"
"}\n"
"ours() { [ -d \"$1\" ] && [ -O \"$1\" ] && [ ! -h \"$1\" ] && safe \"${1%/*}\"; }\n"
"fits() {\n"
" [ -x \"$1\" ] && [ \"$(\"$1\" version 2>&1 </dev/null)\" = \"$version\" ]\n"
"}\n"
"runs() {\n"
" touch \"$1\" && chmod 700 \"$1\" && [ -x \"$1\" ]; s=$?; rm -f \"$1\"; return $s\n"
"}\n"
"host=$(uname -n | tr -c 'A-Za-z0-9.\\n-' _); stem=ringfs-$(id -u)-$host\n"
"first=${TMPDIR-} d= up= room='make room, or set TMPDIR there'\n"
"case $place:$first in up:* | *:[!/]* | *:) first=/var/tmp; esac\n"
"for b in \"$first\" /var/tmp /tmp; do\n"
" [ -z \"$d\" ] && ours \"$b/$stem-$place\" && d=$b/$stem-$place\n"
"done\n"
"for b in /tmp /var/tmp; do ours \"$b/$stem-up\" && up=$b/$stem-up; done\n"
"for b in \"$first\" /var/tmp /tmp; do\n"
" [ -z \"$d\" ] && safe \"$b\" || continue\n"
" d=$b/$stem-$place; mkdir -m 700 \"$d\"\n"
" ours \"$d\" && runs \"$d/x$$\" || { ours \"$d\" && rmdir \"$d\"; d=; }\n"
"done 2>/dev/null\n"
"[ -n \"$d\" ] || no \"no room in /var/tmp or /tmp for a directory of yours\" \\\n"
" \"from which programs may run; $room\"\n"
"for p in \"${1-}\" \"$d/ringfs\" \"${up:+$up/ringfs}\" \"$(command -v ringfs)\"; do\n"
" fits \"$p\" && exec \"$p\" agent \"$d\" \"$up\"\n"
"done\n"
"[ \"$(uname -sm)\" = \"$machine\" ] || no \"it is $(uname -sm), and this\" \\\n"
" \"program is for $machine; install $version there\"\n"
"p=$d/ringfs.$$\n"
"whole() { [ \"$(wc -c <\"$p\")\" -eq $size ]; } 2>/dev/null\n"
"for attempt in 1 2 3; do\n"
" mkdir -m 700 \"$d\" 2>/dev/null; ours \"$d\" || continue\n"
" (umask 077; { printf '\\nringfs-send\\n' >&3; head -c $size; } 3>&1 >\"$p\")\n"
" whole && chmod 700 \"$p\" && fits \"$p\" && mv -f \"$p\" \"$d/ringfs\" &&\n"
"  exec \"$d/ringfs\" agent \"$d\" \"$up\"\n"
" [ -e \"$p\" ] && break\n"
"done\n"
"ours \"$d\" || p=\n"
"whole || { rm -f \"$p\"; no \"no room for the program in ${d%/*}; $room\"; }\n"
"rm -f \"$p\"; no \"the program does not run there; use the static one\" \\\n"
" \"(make static), or install $version there\"\n"
"exit\n";
/* clang-format on */

/* ---- The program ---- */

static int open_beside(const char *name)
{
	const char *self = place_program();
	char *path = xasprintf("%.*s/%s", (int)(strrchr(self, '/') - self),
			       self, name);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	free(path);
	return fd;
}

/* Prefer a static program, which runs whatever libraries a host has: this one,
 * the one of its package, or that of its build unless that is outdated. */
static int open_program(void)
{
	int self = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	struct stat own, built;

	if (getauxval(AT_BASE) == 0)
		return self;
	int fd = open_beside("ringfs-static");

	if (fd >= 0 && (fstat(self, &own) < 0 || fstat(fd, &built) < 0 ||
			built.st_mtime < own.st_mtime)) {
		close(fd);
		fd = -1;
	}
	if (fd < 0)
		fd = open_beside("../lib/ringfs/ringfs-static");
	close(fd >= 0 ? self : -1);
	return fd >= 0 ? fd : self;
}

/* The mapping serves all links, and stays. *size is 0 if there is none. */
static const char *map_program(size_t *size)
{
	static const char *bytes;
	static size_t n;
	struct stat st;
	int fd = bytes == NULL ? open_program() : -1;

	if (fd >= 0 && fstat(fd, &st) == 0) {
		bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE,
			     fd, 0);
		n = bytes != MAP_FAILED ? (size_t)st.st_size : 0;
	}
	if (fd >= 0)
		close(fd);
	*size = n;
	return bytes;
}

/* ---- ssh ---- */

/* OpenSSH must not ask questions: many run at once, and again in the middle of a
 * batch. The user's options come first, and so they win. */
static char *ssh_line(const char *ssh)
{
	size_t len = strcspn(ssh, " \t");
	bool is_openssh = len >= 3 && strncmp(ssh + len - 3, "ssh", 3) == 0 &&
			  (len == 3 || ssh[len - 4] == '/');

	return xasprintf("exec %s%s \"$1\" sh", ssh,
			 is_openssh ? " -T -x -o BatchMode=yes -o "
				      "ConnectTimeout=10 -o RemoteCommand=none"
				    : "");
}

/* In a session of its own, ^C does not reach it: the link must carry the request
 * to stop the commands. */
static _Noreturn void be_ssh(const char *ssh, const char *host,
			     int ends[LINK_N_FDS][2])
{
	setsid();
	place_reset_signals();
	for (int fd = 0; fd < LINK_N_FDS; fd++)
		dup2(ends[fd][fd != STDIN_FILENO], fd);
	if (strcmp(host, ":") == 0)
		execl("/bin/sh", "sh", "-s", place_program(), (char *)NULL);
	else
		execl("/bin/sh", "sh", "-c",
		      ssh_line(ssh != NULL ? ssh : "ssh"), "sh", host,
		      (char *)NULL);
	_exit(PROC_NOT_FOUND);
}

static void put_script(struct link *l, const char *place)
{
	struct utsname own = {0};
	size_t size = 0;

	uname(&own);
	l->program = map_program(&size);
	char *text = xasprintf("{ place=%s version='ringfs %s' machine='%s %s' "
			       "size=%zu\n%s}\n",
			       place, VERSION, own.sysname, own.machine, size,
			       script);

	buf_put(&l->wire.unsent, text, strlen(text));
	free(text);
}

void link_open(struct link *l, const char *ssh, const char *host,
	       const char *place)
{
	int ends[LINK_N_FDS][2] = {{-1, -1}, {-1, -1}, {-1, -1}}, rc = 0;

	*l = (struct link){.host = host};
	for (int fd = 0; fd < LINK_N_FDS && rc == 0; fd++)
		rc = pipe2(ends[fd], O_CLOEXEC);
	l->pid = rc == 0 ? fork() : -1;
	if (l->pid == 0)
		be_ssh(ssh, host, ends);
	if (l->pid < 0)
		snprintf(l->why, sizeof(l->why), "cannot start ssh: %s",
			 strerror(errno));
	for (int fd = 0; fd < LINK_N_FDS; fd++) {
		close(ends[fd][fd != STDIN_FILENO]);
		fcntl(ends[fd][fd == STDIN_FILENO], F_SETFL, O_NONBLOCK);
	}
	l->wire = (struct frames){.in = ends[1][0], .out = ends[0][1]};
	l->errors = ends[2][0];
	put_script(l, place);
}

/* The end of its input tells the agent that we are gone. On this machine it may
 * then have to clean up, so only ssh is ended. */
void link_close(struct link *l)
{
	if (l->pid == 0)
		return;
	frames_close(&l->wire);
	if (l->errors >= 0)
		close(l->errors);
	if (l->pid > 0 && strcmp(l->host, ":") != 0)
		place_end_child(l->pid, SIGTERM);
	text_finish(&l->said);
	l->pid = 0;
	l->has_agent = false;
}

/* ---- Failures ---- */

static void hear_errors(struct link *l)
{
	char bytes[SAID_BYTES];
	ssize_t n = read(l->errors, bytes, sizeof(bytes));

	if (n > 0)
		text_add(&l->said, bytes, (size_t)n);
	if (l->said.len > SAID_BYTES) {
		memmove(l->said.base, l->said.base + l->said.len - SAID_BYTES,
			SAID_BYTES);
		l->said.len = SAID_BYTES;
	}
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) {
		close(l->errors);
		l->errors = -1;
	}
}

/* A refused login is not tried again: that could lock the account. */
static int fail(struct link *l)
{
	static const struct {
		const char *sign, *remedy;
	} causes[] = {
		{"Host key verification failed",
		 "; log in once with ssh, and check its host key"},
		{"Permission denied", "; ssh must log in without asking: see "
				      "ssh-copy-id(1) and ssh-add(1)"},
		{"Too many authentication",
		 "; see IdentitiesOnly in ssh_config(5)"},
		{": not found", "; install ssh, or name another with --ssh"},
	};
	struct pollfd p = {.fd = l->errors, .events = POLLIN};
	uint64_t end_ms = boot_ms() + LAST_WORD_MS;
	const char *remedy = "";

	if (l->why[0] != '\0')
		return -1;
	while (l->errors >= 0 && boot_ms() < end_ms &&
	       poll(&p, 1, LAST_WORD_MS) > 0)
		hear_errors(l);
	const char *line = place_last_line(&l->said);

	for (size_t i = 0; i < sizeof(causes) / sizeof(causes[0]); i++)
		if (!l->has_agent && strstr(line, causes[i].sign) != NULL)
			remedy = causes[i].remedy;
	l->may_pass = remedy[0] == '\0';
	snprintf(l->why, sizeof(l->why), "%s%s%s%s",
		 l->has_agent ? "the connection is lost" : "cannot log in",
		 line[0] != '\0' ? ": " : "", line, remedy);
	return -1;
}

/* ---- Serving ---- */

/* Skip what the login has printed, up to the agent's greeting. */
static int hear_script(struct link *l)
{
	struct frames *w = &l->wire;

	while (!l->has_agent && w->n_taken < w->received.len) {
		char *line = (char *)w->received.base + w->n_taken;
		char *end = memchr(line, '\n', w->received.len - w->n_taken);

		if (end == NULL)
			return w->received.len > BANNER_BYTES ? fail(l) : 0;
		*end = '\0';
		w->n_taken += (size_t)(end + 1 - line);
		l->has_agent = strcmp(line, "ringfs-agent") == 0;
		l->is_bare |= strcmp(line, "ringfs-bare") == 0;
		if (strcmp(line, "ringfs-send") == 0)
			l->program = map_program(&l->n_program);
		if (strncmp(line, "ringfs-no ", 10) == 0) {
			snprintf(l->why, sizeof(l->why), "%s", line + 10);
			return -1;
		}
	}
	return 0;
}

/* If a write fails, the reason is still to be read. */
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

void link_want(const struct link *l, struct pollfd p[LINK_N_FDS])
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
	if (l->pid < 0)
		return -1;
	bool has_sent = p[0].revents != 0 && send_some(l);

	if (p[2].revents != 0)
		hear_errors(l);
	int rc = p[1].revents != 0 ? frames_fill(&l->wire) : -EAGAIN;

	if (rc == -EAGAIN)
		return has_sent;
	if (rc < 0)
		return fail(l);
	return hear_script(l) < 0 ? -1 : l->has_agent;
}
