/* SPDX-License-Identifier: MIT */
/* A command that records when it ran, for tests/system/jobs.bash.
 *
 *   job FOLDER VERB NODE MS [KEY]
 *
 * Runs for up to MS milliseconds, and says so on stderr. Its record
 * in FOLDER is one line, which it rewrites every 10 ms, since it cannot write its
 * end when it is killed:
 *
 *   NAME VERB NODE BEGIN_MS LAST_MS running|done
 *
 * NAME is its key or election. The times are those of /proc/uptime. One run in
 * three ignores SIGTERM, and the others go on for a second after it. One in three
 * leaves the work to a child in a process group of its own, as timeout(1) does.
 *
 * Statuses: 0; 1 it was stopped, or cannot write the record; 64 usage. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define BEAT_MS	  10
#define LINGER_MS 1000

static volatile sig_atomic_t is_told;

static void on_term(int signo)
{
	(void)signo;
	is_told = 1;
}

struct run {
	const char *name, *verb, *node;
	long long begin_ms;
	int fd;
};

static long long now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_BOOTTIME, &t);
	return (long long)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static void record(const struct run *r, const char *state)
{
	char line[512];
	int n = snprintf(line, sizeof(line), "%s %s %s %lld %lld %-7s\n",
			 r->name, r->verb, r->node, r->begin_ms, now_ms(),
			 state);

	if (n >= (int)sizeof(line) || pwrite(r->fd, line, (size_t)n, 0) != n)
		_exit(1);
}

[[noreturn]] static void linger(const struct run *r)
{
	for (long long end_ms = now_ms() + LINGER_MS; now_ms() < end_ms;) {
		poll(NULL, 0, BEAT_MS);
		record(r, "running");
	}
	_exit(1);
}

/* Only the child returns. */
static void delegate(void)
{
	int status;
	pid_t child = fork();

	if (child == 0) {
		setpgid(0, 0);
		return;
	}
	_exit(child > 0 && waitpid(child, &status, 0) == child && status == 0
		      ? 0
		      : 1);
}

int main(int argc, char **argv)
{
	const char *key = getenv("RINGFS_KEY");
	struct run r = {.name = key != NULL ? key : getenv("RINGFS_ELECTION"),
			.begin_ms = now_ms()};
	char path[4096];

	if (argc < 5 || r.name == NULL)
		return 64;
	r.verb = argv[2];
	r.node = argv[3];
	long long most_ms = strtoll(argv[4], NULL, 10);
	long long end_ms = r.begin_ms + getpid() * 7919LL % (most_ms + 1);

	snprintf(path, sizeof(path), "%s/%lld.%d", argv[1], r.begin_ms,
		 (int)getpid());
	r.fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	record(&r, "running");
	if (r.begin_ms % 3 == 1)
		delegate();
	signal(SIGTERM, r.begin_ms % 3 == 0 ? SIG_IGN : on_term);
	fprintf(stderr, "%s %s begins\n", r.verb, r.name);
	while (now_ms() < end_ms && !is_told) {
		poll(NULL, 0, BEAT_MS);
		record(&r, "running");
	}
	if (is_told)
		linger(&r);
	record(&r, "done");
	return 0;
}
