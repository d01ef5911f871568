/* SPDX-License-Identifier: MIT */
#include "fs/daemon/preflight.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/config/changes.h"
#include "fs/daemon/config/options.h"
#include "fs/daemon/upgrade/keyfile.h"
#include "fs/daemon/upgrade/probe.h"
#include "fs/daemon/upgrade/program.h"
#include "fs/log/log.h"
#include "fs/text/quote.h"
#include "gossip/base/apart.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* A longer time delays the warning, and a shorter one may catch a file half written. */
#define LOOK_MS	  2000
#define REPEAT_MS 60000 /* between two runs of a check that fails */

/* What stat(2) says about a file; all zero if it fails. */
struct stamp {
	uint64_t device, inode, size, changed_s, changed_ns;
};

struct inputs {
	struct stamp program, config, key_file;
	struct keyfile_ids keys;
};

/* The log's text for each fault, or "". */
struct faults {
	char key[GOSSIP_ERRMSG_SIZE];
	char key_file[PATH_MAX]; /* the path that key is about */
	char options[PROBE_SAID_SIZE];
};

enum refusal {
	REFUSAL_NONE,
	REFUSAL_OF_CHECK,
	REFUSAL_LATE,	/* no look has seen the program yet */
	REFUSAL_PENDING /* late, and the program is still to be run */
};

/* The thread owns this while is_looking. */
static struct {
	char *state;
	char *config, *key_file; /* NULL: there is no file that lasts */
	char *own_key_file; /* likewise; key_file is that of the next start */
	bool is_key_file_unseen; /* the configuration names another, which was missing */
	struct ring_settings settings; /* of the cluster */
	struct inputs now, before;
	struct inputs checked; /* what faults is about */
	struct faults faults;
	uint64_t
		repeat_ms; /* when the options and the refusal are checked again */
	enum refusal refusal;
	struct buf message;   /* of REFUSAL_OF_CHECK */
	struct stamp refused; /* the program of REFUSAL_PENDING */
} look;

static atomic_bool is_looking;

static struct {
	uint64_t due_ms;
	struct faults faults;
	bool is_refused;
	enum refusal refusal; /* for the next look */
	struct buf message;
} known;

/* ---- The inputs ---- */

static struct stamp stamp_of(const char *path)
{
	struct stat st;

	if (path == NULL || stat(path, &st) != 0)
		return (struct stamp){0};
	return (struct stamp){st.st_dev, st.st_ino, (uint64_t)st.st_size,
			      (uint64_t)st.st_ctim.tv_sec,
			      (uint64_t)st.st_ctim.tv_nsec};
}

static bool is_same(struct stamp a, struct stamp b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

static bool has_same_keys(const struct inputs *a, const struct inputs *b)
{
	return is_same(a->key_file, b->key_file) &&
	       keyfile_ids_equal(&a->keys, &b->keys);
}

static bool has_same_options(const struct inputs *a, const struct inputs *b)
{
	return is_same(a->program, b->program) && is_same(a->config, b->config);
}

static void stamp_inputs(struct inputs *in)
{
	in->program = stamp_of(program_path());
	in->config = stamp_of(look.config);
	in->key_file = stamp_of(look.key_file);
}

/* Return path, which is taken, or NULL if it is a pipe or a descriptor. Whoever starts the
 * node again provides those anew. */
static char *keep_if_lasting(char *path)
{
	struct stat st;

	if (path == NULL || (!program_is_descriptor(path) &&
			     (stat(path, &st) != 0 || S_ISREG(st.st_mode))))
		return path;
	free(path);
	return NULL;
}

/* The paths have their links resolved. If a file has gone together with its directory, a
 * link may lead to its next version, as in a volume of Kubernetes. So nothing is known. */
static bool is_checkable(const char *path)
{
	if (path == NULL)
		return false;
	char *copy = xstrdup(path);
	bool has_dir = access(dirname(copy), F_OK) == 0 || errno != ENOENT;

	free(copy);
	return has_dir;
}

/* ---- A look, in its thread ---- */

static void check_key(void)
{
	if ((!look.is_key_file_unseen && !is_checkable(look.key_file)) ||
	    keyfile_compare(look.key_file, &look.now.keys, look.faults.key) ==
		    0)
		look.faults.key[0] = '\0';
	else
		snprintf(look.faults.key_file, sizeof(look.faults.key_file),
			 "%s", look.key_file);
}

/* Watch the key file that the program has named, or else that of this daemon. */
static void follow_key_file(const char *said)
{
	const size_t n = strlen(PREFLIGHT_KEY_FILE);

	if (look.own_key_file == NULL)
		return;
	const bool is_other = strncmp(said, PREFLIGHT_KEY_FILE, n) == 0 &&
			      strlen(said) < PROBE_SAID_SIZE - 1 &&
			      strcmp(said + n, look.own_key_file) != 0;

	free(look.key_file);
	look.key_file = keep_if_lasting(
		xstrdup(is_other ? said + n : look.own_key_file));
	look.is_key_file_unseen = is_other && look.key_file != NULL &&
				  access(look.key_file, F_OK) != 0;
}

/* Returns whether to ask again later. A release without this question exits with EX_USAGE. */
static bool check_options(void)
{
	char name[] = "ringfs", verb[] = "takeover", options[] = "--options";
	char *config = is_checkable(look.config) ? look.config : NULL;
	char *args[] = {name, verb, options, look.state, config, NULL};
	struct buf settings = {0};

	ring_settings_put(&settings, &look.settings, RING_LEVEL);
	const char *installed = program_path();
	int rc = probe_run(probe_is_protected(installed) ? installed
							 : "/proc/self/exe",
			   args, &settings, look.faults.options);

	free(settings.base);
	if (rc == 0 || rc == EX_USAGE)
		follow_key_file(look.faults.options);
	if (rc != EX_CONFIG)
		look.faults.options[0] = '\0';
	return rc != 0 && rc != EX_USAGE && rc != -ENOENT;
}

static void repeat_refused_check(void)
{
	char name[] = "ringfs", verb[] = "takeover", check[] = "--check";
	char *args[] = {name, verb, check, NULL};
	char said[PROBE_SAID_SIZE];
	const char *installed = program_path();

	if (!probe_is_protected(installed))
		look.refusal = REFUSAL_LATE;
	else if (probe_run(installed, args, &look.message, said) == 0)
		look.refusal = REFUSAL_NONE;
}

static void follow_late_refusal(void)
{
	if (look.refusal == REFUSAL_LATE) {
		look.refusal = REFUSAL_PENDING;
		look.refused = look.now.program;
	}
	if (look.refusal == REFUSAL_PENDING &&
	    (!is_same(look.now.program, look.refused) ||
	     is_same(look.now.program, stamp_of("/proc/self/exe"))))
		look.refusal = REFUSAL_NONE;
}

/* Returns false if there was no need. */
static bool check_inputs(uint64_t now_ms)
{
	const bool is_due = now_ms >= look.repeat_ms;
	const bool has_new_keys = !has_same_keys(&look.now, &look.checked);
	const bool has_new_options =
		!has_same_options(&look.now, &look.checked);
	bool repeats = look.repeat_ms != UINT64_MAX;

	if (!is_due && !has_new_keys && !has_new_options)
		return false;
	if (is_due || has_new_options)
		repeats = check_options();
	check_key();
	if (look.refusal == REFUSAL_OF_CHECK)
		repeat_refused_check();
	repeats |=
		look.faults.key[0] != '\0' || look.refusal == REFUSAL_OF_CHECK;
	look.repeat_ms = repeats ? now_ms + REPEAT_MS : UINT64_MAX;
	look.checked = look.now;
	return true;
}

/* Return whether the files are as they were at the previous call. */
static bool have_settled(void)
{
	stamp_inputs(&look.now);
	const bool is_settled = has_same_keys(&look.now, &look.before) &&
				has_same_options(&look.now, &look.before);

	look.before = look.now;
	return is_settled;
}

static void *look_in_thread(void *)
{
	const struct faults former = look.faults;

	pthread_setname_np(pthread_self(), "ringfs-inputs");
	if (have_settled() && check_inputs(boot_ms()) && !have_settled()) {
		look.faults = former; /* it may have read half a change */
		look.repeat_ms = 0;
	}
	follow_late_refusal();
	is_looking = false;
	return NULL;
}

/* ---- The loop ---- */

void preflight_init(const struct options *o, bool is_parsed)
{
	look.state = xstrdup(o->state);
	look.config = keep_if_lasting(is_parsed ? changes_path_in(o->record)
						: changes_saved_path(o->state));
	if (o->seal != OPTIONS_CLEAR)
		look.key_file = keep_if_lasting(keyfile_path(o, o->state));
	if (look.key_file != NULL)
		look.own_key_file = xstrdup(look.key_file);
	look.repeat_ms = is_parsed ? UINT64_MAX : 0;
	stamp_inputs(&look.checked);
}

static void log_if_new(const char *fault, const char *former)
{
	if (fault[0] != '\0' && strcmp(fault, former) != 0)
		log_warning("this node could not start again: %s", fault);
}

static void collect(uint64_t now_ms)
{
	log_if_new(look.faults.key, known.faults.key);
	log_if_new(look.faults.options, known.faults.options);
	known.faults = look.faults;
	if (known.refusal == REFUSAL_NONE) {
		known.is_refused = look.refusal == REFUSAL_OF_CHECK ||
				   look.refusal == REFUSAL_PENDING;
		return;
	}
	free(look.message.base);
	look.message = known.message;
	look.refusal = known.refusal;
	if (look.refusal == REFUSAL_OF_CHECK)
		look.repeat_ms = least(look.repeat_ms, now_ms + REPEAT_MS);
	known.message = (struct buf){0};
	known.refusal = REFUSAL_NONE;
}

static void begin_look(const struct gossip *g, const struct ring *r)
{
	pthread_t thread;

	look.now.keys = keyfile_ids_in_use(g);
	look.settings = *ring_settings(r);
	is_looking = true;
	if (apart_start(&thread, look_in_thread, NULL) == 0)
		pthread_detach(thread);
	else
		is_looking = false;
}

uint32_t preflight_run(const struct gossip *g, const struct ring *r,
		       uint64_t now_ms)
{
	if (known.due_ms == 0)
		known.due_ms = now_ms + LOOK_MS;
	if (now_ms < known.due_ms)
		return (uint32_t)(known.due_ms - now_ms);
	known.due_ms = now_ms + LOOK_MS;
	if (!is_looking) {
		collect(now_ms);
		begin_look(g, r);
	}
	return LOOK_MS;
}

void preflight_on_refusal(const struct buf *message)
{
	known.refusal = message != NULL ? REFUSAL_OF_CHECK : REFUSAL_LATE;
	known.is_refused |= message != NULL;
	known.message.len = 0;
	if (message != NULL)
		buf_put(&known.message, message->base, message->len);
}

static void put_clause(struct text *out, const char *words, const char *path)
{
	text_printf(out, "%s%s", out->len > 0 ? "; " : "", words);
	if (path != NULL)
		quote_argument(out, path);
}

/* look.config never changes, so the loop may read it during a look. */
void preflight_put_reason(struct text *out)
{
	if (known.faults.key[0] != '\0')
		put_clause(out,
			   "a start could not read the secret key in use from ",
			   known.faults.key_file);
	if (known.faults.options[0] != '\0')
		put_clause(out,
			   look.config != NULL
				   ? "a start would refuse the command line or "
				   : "a start would refuse the command line",
			   look.config);
	if (known.is_refused)
		put_clause(out, "an upgrade was refused", NULL);
}

void preflight_finish(void)
{
	probe_cancel();
}
