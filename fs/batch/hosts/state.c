/* SPDX-License-Identifier: MIT */
#include "fs/batch/hosts/state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/batch/hosts/place.h"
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

static struct lifecycle load(const char *place)
{
	struct lifecycle l = {.state = STATE_NEW, .keep_s = STATE_KEEP_S};
	char value[PLACE_VALUE_SIZE], *keep = value;

	place_get(place, "lifecycle", value);
	const char *name = strsep(&keep, " ");

	for (unsigned i = 0; keep != NULL && i <= STATE_KEPT; i++)
		if (strcmp(name, states[i].name) == 0)
			return (struct lifecycle){(enum batch_state)i,
						  strtoull(keep, NULL, 10),
						  false};
	if (place_has(place, "job"))
		l.state = STATE_RUNNING;
	else if (place_has(place, "state/started") || state_is_guest(place))
		l.state = STATE_PAUSED;
	l.is_legacy = l.state != STATE_NEW;
	return l;
}

static int save(const char *place, enum batch_state state, uint64_t keep_s)
{
	char value[PLACE_VALUE_SIZE];

	snprintf(value, sizeof(value), "%s %" PRIu64, states[state].name,
		 keep_s);
	return place_set(place, "lifecycle", value);
}

enum batch_state state_read(const char *place)
{
	return load(place).state;
}

const char *state_name(enum batch_state state)
{
	return states[state].name;
}

bool state_is_legacy(const char *place)
{
	return load(place).is_legacy;
}

int state_move(const char *place, enum batch_state to)
{
	int lock = place_lock(place, "lifecycle.lock", F_WRLCK), rc = -EINVAL;

	if (lock < 0)
		return -errno;
	struct lifecycle l = load(place);

	if (states[l.state].may_follow & 1U << to) {
		if (to == STATE_NEW)
			state_unset_guest(place);
		rc = save(place, to, to == STATE_NEW ? STATE_KEEP_S : l.keep_s);
	}
	close(lock);
	return rc;
}

/* ---- Expiry ---- */

uint64_t state_keep_s(const char *place)
{
	return load(place).keep_s;
}

int state_set_keep(const char *place, uint64_t keep_s)
{
	int lock = place_lock(place, "lifecycle.lock", F_WRLCK);

	if (lock < 0)
		return -errno;
	struct lifecycle l = load(place);
	int rc = l.keep_s != keep_s ? save(place, l.state, keep_s) : 0;

	close(lock);
	return rc;
}

void state_touch(const char *place)
{
	utimensat(AT_FDCWD, place_path(place, lock_files[LOCK_CALLERS]), NULL,
		  0);
}

bool state_is_expired(const char *place)
{
	time_t now = time(NULL);
	struct stat st;

	return stat(place_path(place, lock_files[LOCK_CALLERS]), &st) == 0 &&
	       now > st.st_mtime &&
	       (uint64_t)(now - st.st_mtime) > state_keep_s(place);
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

void state_set_progress(const char *place, struct state_progress p)
{
	char old[PLACE_VALUE_SIZE];
	char *value =
		xasprintf("%lld %lld %lld", p.n_items, p.n_done, p.n_failed);

	place_get(place, "progress", old);
	if (strcmp(old, value) != 0)
		place_set(place, "progress", value);
	free(value);
}

struct state_progress state_progress(const char *place)
{
	char value[PLACE_VALUE_SIZE], *at = value;
	struct state_progress p;

	place_get(place, "progress", value);
	p.n_items = strtoll(at, &at, 10);
	p.n_done = strtoll(at, &at, 10);
	p.n_failed = strtoll(at, &at, 10);
	return p;
}

/* ---- Replaced rings ---- */

void state_set_discarded(const char *place, const char *ring)
{
	struct stat st;

	/* After a cleanup, another user may have taken the name. */
	mkdir(place, 0700);
	if (lstat(place, &st) < 0 || !S_ISDIR(st.st_mode) ||
	    st.st_uid != geteuid())
		return;
	mknod(place_path(place, lock_files[LOCK_CALLERS]), S_IFREG | 0600, 0);
	place_set(place, "discarded", ring);
}

void state_discarded(const char *place, char ring[ID_SIZE])
{
	char value[PLACE_VALUE_SIZE];

	place_get(place, "discarded", value);
	snprintf(ring, ID_SIZE, "%.*s", ID_SIZE - 1, value);
}

/* ---- The ring of `up` ---- */

bool state_is_guest(const char *place)
{
	return place_has(place, "guest");
}

int state_set_guest(const char *place, const char *queue, const char *node_dir)
{
	char *line = xasprintf("%s/%s/mnt", queue, node_dir);
	int rc = place_write(place, "guest", line, strlen(line));

	free(line);
	return rc;
}

void state_unset_guest(const char *place)
{
	unlink(place_path(place, "guest"));
}

char *state_node_dir(const char *place)
{
	struct text line = {0};

	cli_read_file(AT_FDCWD, place_path(place, "guest"), &line);
	const char *first = strchr(line.base, '/'),
		   *last = strrchr(line.base, '/');
	char *dir = first != last ? xasprintf("%.*s", (int)(last - first - 1),
					      first + 1)
				  : xstrdup(place);

	text_finish(&line);
	return dir;
}

char *state_guest_queue(const char *place)
{
	struct text line = {0};

	cli_read_file(AT_FDCWD, place_path(place, "guest"), &line);
	int len = (int)strcspn(line.base, "/");
	char *queue = len > 0 ? xasprintf("%.*s", len, line.base) : NULL;

	text_finish(&line);
	return queue;
}

/* ---- Locks ---- */

int state_lock(const char *place, enum state_lock lock)
{
	return place_lock(place, lock_files[lock],
			  lock == LOCK_CALLERS ? F_RDLCK : F_WRLCK);
}

int state_try_lock(const char *place, enum state_lock lock)
{
	int fd = open(place_path(place, lock_files[lock]),
		      O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0 ||
	    fcntl(fd, F_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0)
		return fd;
	close(fd);
	return -1;
}

void state_replace_agent(const char *place, uint64_t caller_id)
{
	char *name = xasprintf("caller-%jx", (uintmax_t)caller_id);
	pid_t earlier = place_holder(place, name);

	if (earlier != 0)
		kill(earlier, SIGKILL);
	place_lock(place, name, F_WRLCK); /* until we exit */
	free(name);
}

pid_t state_holder(const char *place, enum state_lock lock)
{
	return place_holder(place, lock_files[lock]);
}
