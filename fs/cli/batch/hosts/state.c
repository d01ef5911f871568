/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "gossip/base/util.h"

#define TO(state) (1U << STATE_##state)
#define TO_ACTIVE (TO(PAUSED) | TO(RUNNING) | TO(DELIVERED) | TO(FAILED))

static const struct {
	const char *name;
	unsigned may_follow;
} states[] = {
	[STATE_NEW] = {"new", TO(NEW) | TO(PAUSED)},
	[STATE_PAUSED] = {"paused", TO_ACTIVE},
	[STATE_RUNNING] = {"running", TO_ACTIVE},
	[STATE_DELIVERED] = {"delivered", TO_ACTIVE},
	[STATE_FAILED] = {"failed", TO_ACTIVE | TO(KEPT)},
	[STATE_KEPT] = {"kept", TO(KEPT) | TO(PAUSED) | TO(NEW)},
};

static const char *const lock_files[] = {[LOCK_CALLERS] = "callers",
					 [LOCK_ADMITTING] = "admitting",
					 [LOCK_KEEPER] = "keeper",
					 [LOCK_WORKERS] = "workers",
					 [LOCK_BLOCKED] = "blocked"};

struct lifecycle {
	enum batch_state state;
	uint64_t keep_s;
	bool is_legacy;
};

static struct lifecycle load(const char *workdir)
{
	struct lifecycle l = {.state = STATE_NEW, .keep_s = STATE_KEEP_S};
	char value[WORKDIR_VALUE_SIZE], *keep = value;

	workdir_get(workdir, "lifecycle", value);
	const char *name = strsep(&keep, " ");

	for (unsigned i = 0; keep != NULL && i <= STATE_KEPT; i++)
		if (strcmp(name, states[i].name) == 0)
			return (struct lifecycle){(enum batch_state)i,
						  strtoull(keep, NULL, 10),
						  false};
	if (workdir_has(workdir, "job"))
		l.state = STATE_RUNNING;
	else if (workdir_has(workdir, "state/started") ||
		 state_is_guest(workdir))
		l.state = STATE_PAUSED;
	l.is_legacy = l.state != STATE_NEW;
	return l;
}

static int save(const char *workdir, enum batch_state state, uint64_t keep_s)
{
	char value[WORKDIR_VALUE_SIZE];

	snprintf(value, sizeof(value), "%s %" PRIu64, states[state].name,
		 keep_s);
	return workdir_set(workdir, "lifecycle", value);
}

enum batch_state state_read(const char *workdir)
{
	return load(workdir).state;
}

bool state_is_legacy(const char *workdir)
{
	return load(workdir).is_legacy;
}

int state_move(const char *workdir, enum batch_state to)
{
	int lock = workdir_lock(workdir, "lifecycle.lock", F_SETLKW, F_WRLCK),
	    rc = -EINVAL;

	if (lock < 0)
		return -errno;
	struct lifecycle l = load(workdir);

	if (states[l.state].may_follow & 1U << to) {
		if (to == STATE_NEW)
			state_unset_guest(workdir);
		rc = save(workdir, to,
			  to == STATE_NEW ? STATE_KEEP_S : l.keep_s);
	}
	close(lock);
	return rc;
}

/* ---- Expiry ---- */

uint64_t state_keep_s(const char *workdir)
{
	return load(workdir).keep_s;
}

int state_set_keep(const char *workdir, uint64_t keep_s)
{
	int lock = workdir_lock(workdir, "lifecycle.lock", F_SETLKW, F_WRLCK);

	if (lock < 0)
		return -errno;
	struct lifecycle l = load(workdir);
	int rc = l.keep_s != keep_s ? save(workdir, l.state, keep_s) : 0;

	close(lock);
	return rc;
}

void state_touch(const char *workdir)
{
	utimensat(AT_FDCWD, workdir_path(workdir, lock_files[LOCK_CALLERS]),
		  NULL, 0);
}

bool state_is_expired(const char *workdir)
{
	time_t now = time(NULL);
	struct stat st;

	return stat(workdir_path(workdir, lock_files[LOCK_CALLERS]), &st) ==
		       0 &&
	       now > st.st_mtime &&
	       (uint64_t)(now - st.st_mtime) > state_keep_s(workdir);
}

/* ---- Progress ---- */

struct state_progress state_progress_of(const json_t *queue)
{
	long long n_done = nodes_number(queue, "done");

	return (struct state_progress){
		.n_items = n_done + nodes_number(queue, "keys"),
		.n_done = n_done,
		.n_failed = nodes_number(queue, "parked")};
}

void state_set_progress(const char *workdir, struct state_progress p)
{
	char old[WORKDIR_VALUE_SIZE];
	char *value =
		xasprintf("%lld %lld %lld", p.n_items, p.n_done, p.n_failed);

	workdir_get(workdir, "progress", old);
	if (strcmp(old, value) != 0)
		workdir_set(workdir, "progress", value);
	free(value);
}

struct state_progress state_progress(const char *workdir)
{
	char value[WORKDIR_VALUE_SIZE], *at = value;
	struct state_progress p;

	workdir_get(workdir, "progress", value);
	p.n_items = strtoll(at, &at, 10);
	p.n_done = strtoll(at, &at, 10);
	p.n_failed = strtoll(at, &at, 10);
	return p;
}

/* ---- The ring of `up` ---- */

bool state_is_guest(const char *workdir)
{
	return workdir_has(workdir, "guest");
}

int state_set_guest(const char *workdir, const char *queue,
		    const char *node_dir)
{
	char *line = xasprintf("%s/%s/mnt", queue, node_dir);
	int rc = workdir_write(workdir, "guest", line, strlen(line));

	free(line);
	return rc;
}

void state_unset_guest(const char *workdir)
{
	unlink(workdir_path(workdir, "guest"));
}

char *state_node_dir(const char *workdir)
{
	struct text line = {0};

	cli_read_file(AT_FDCWD, workdir_path(workdir, "guest"), &line);
	const char *first = strchr(line.base, '/'),
		   *last = strrchr(line.base, '/');
	char *dir = first != last ? xasprintf("%.*s", (int)(last - first - 1),
					      first + 1)
				  : xstrdup(workdir);

	text_finish(&line);
	return dir;
}

char *state_guest_queue(const char *workdir)
{
	struct text line = {0};

	cli_read_file(AT_FDCWD, workdir_path(workdir, "guest"), &line);
	int len = (int)strcspn(line.base, "/");
	char *queue = len > 0 ? xasprintf("%.*s", len, line.base) : NULL;

	text_finish(&line);
	return queue;
}

/* ---- Locks ---- */

int state_lock(const char *workdir, enum state_lock lock)
{
	return workdir_lock(workdir, lock_files[lock], F_SETLKW,
			    lock == LOCK_CALLERS ? F_RDLCK : F_WRLCK);
}

int state_try_lock(const char *workdir, enum state_lock lock)
{
	return workdir_lock(workdir, lock_files[lock], F_SETLK, F_WRLCK);
}

void state_replace_agent(const char *workdir, uint64_t caller_id)
{
	char *name = xasprintf("caller-%jx", (uintmax_t)caller_id);
	pid_t earlier = workdir_lock_holder(workdir, name);

	if (earlier != 0)
		kill(earlier, SIGKILL);
	/* Hold this lock until the process exits. */
	workdir_lock(workdir, name, F_SETLKW, F_WRLCK);
	free(name);
}

pid_t state_lock_holder(const char *workdir, enum state_lock lock)
{
	return workdir_lock_holder(workdir, lock_files[lock]);
}
