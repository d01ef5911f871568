/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/instance.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/ssh/mounter.h"
#include "fs/cli/cli.h"
#include "fs/cli/front/title.h"
#include "fs/cli/nodes.h"
#include "fs/cli/batch/hosts/net.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/daemon/mount/mountpoint.h"
#include "fs/daemon/mount/mounts.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define STATUS_TIMEOUT_MS 2000
/* Time until SIGKILL. The daemon itself waits 8 s for its workers. */
#define STOP_MS 12000
/* Attempts to promote a client, because a busy daemon may refuse. */
#define PROMOTIONS_MAX 3
/* Attempts to upgrade a node, and how long each waits for a quorum. */
#define UPGRADES_MAX   3
#define QUORUM_MS      10000
#define PORT_RACES_MAX 16
#define STEP_MS	       5
/* Free space for a new node: the Raft log takes 16 MiB, and storing output
 * needs 64 MiB free. */
#define START_FREE_MIB 100
/* A practically unlimited --output-mib, so that a batch's output is never dropped. */
#define OUTPUT_MIB "16777216"

/* The file `options`. Only this host reads it:
 *   port " " is_client " " is_loopback " " name */
struct options {
	unsigned port, is_client, is_loopback;
	char name[NODE_NAME_SIZE];
	bool has_moved; /* the port has changed; not stored in the file */
};

/* ---- Disk space ---- */

bool instance_has_free_space(const char *dir, unsigned mib)
{
	struct statfs fs;

	return statfs(dir, &fs) < 0 ||
	       fs.f_bavail * (uint64_t)fs.f_bsize >= (uint64_t)mib << 20;
}

/* ---- Inspecting ---- */

static void read_string(const char *dir, const char *name, char *out,
			size_t size)
{
	struct text text = {0};

	cli_read_file(AT_FDCWD, workdir_path(dir, name), &text);
	snprintf(out, size, "%s", text.base);
	text_finish(&text);
}

static void read_options(const char *dir, struct options *o)
{
	char line[2 * NODE_NAME_SIZE], *at = line;

	read_string(dir, "options", line, sizeof(line));
	o->has_moved = false;
	o->port = (unsigned)strtoul(at, &at, 10);
	o->is_client = (unsigned)strtoul(at, &at, 10);
	o->is_loopback = (unsigned)strtoul(at, &at, 10);
	snprintf(o->name, sizeof(o->name), "%s", at + strspn(at, " "));
}

static int write_options(const char *dir, const struct options *o)
{
	char *line = xasprintf("%u %u %u %s", o->port, o->is_client,
			       o->is_loopback, o->name);
	int rc = workdir_write(dir, "options", line, strlen(line));

	free(line);
	return rc;
}

static json_t *read_status(const char *dir)
{
	struct cli_mount m = {
		.fd = open(workdir_path(dir, "mnt"), O_PATH | O_CLOEXEC)};
	json_t *document = NULL;

	if (m.fd < 0)
		return NULL;
	int rc = nodes_read(&m, STATUS_TIMEOUT_MS, &document);

	close(m.fd);
	return rc == 0 ? document : NULL;
}

pid_t instance_pid(const char *dir)
{
	int fd = open(workdir_path(dir, "state/lock"), O_RDONLY | O_CLOEXEC);
	char digits[16] = "";

	if (fd < 0)
		return 0;
	bool runs = flock(fd, LOCK_SH | LOCK_NB) < 0 &&
		    read(fd, digits, sizeof(digits) - 1) > 0;

	close(fd);
	return runs ? (pid_t)strtol(digits, NULL, 10) : 0;
}

static bool has_log(const char *dir)
{
	glob_t segments = {0};
	bool has = workdir_glob(dir, "/state/wal/*.seg", 0, &segments) == 0;

	globfree(&segments);
	return has;
}

bool instance_has_data(const char *dir)
{
	return workdir_has(dir, "state/identity") || has_log(dir);
}

/* The file `facts` may be missing, because a cleaner such as systemd-tmpfiles
 * deletes small files long before the Raft log. The log alone then proves
 * membership, unless the first start was incomplete: there is no file `place`,
 * and the identity says joining (format 2) or bootstrapping (format 3). */
bool instance_was_member(const char *dir)
{
	char format[sizeof("format N")];

	if (workdir_has(dir, "facts"))
		return instance_has_data(dir) ||
		       workdir_has(dir, "state/store/keys.db");
	read_string(dir, "state/identity", format, sizeof(format));
	const bool is_incomplete = !workdir_has(dir, "state/place") &&
				   (strcmp(format, "format 2") == 0 ||
				    strcmp(format, "format 3") == 0);

	return has_log(dir) && !is_incomplete;
}

void instance_invalidate_state(const char *dir)
{
	unlink(workdir_path(dir, "facts"));
	unlink(workdir_path(dir, "state/started"));
	workdir_remove(workdir_path(dir, "state/wal"));
}

/* Read the ID of the node's ring. It is empty if the node has never been ready. */
static void read_ring(const char *dir, char ring[ID_SIZE])
{
	char identity[256];

	read_string(dir, "state/identity", identity, sizeof(identity));
	const char *at = strstr(identity, "cluster ");

	snprintf(ring, ID_SIZE, "%s",
		 at != NULL && workdir_has(dir, "state/started") ? at + 8 : "");
}

static json_t *read_status_if_running(const char *dir)
{
	return instance_pid(dir) != 0 ? read_status(dir) : NULL;
}

bool instance_is_orphan(const char *dir)
{
	json_t *status =
		workdir_has(dir, "state/lock") ? NULL : read_status(dir);
	const bool is_orphan = status != NULL;

	json_decref(status);
	return is_orphan;
}

/* A retired member whose name another node has taken is shown as NAME~ID. It has
 * no vote and no keys, so the host of NAME stands for it too. */
static unsigned digest_of(const json_t *node)
{
	char *name = xstrdup(nodes_word(node, "name"));
	char *tilde = strrchr(name, '~');
	const char *id = nodes_word(node, "id");

	if (json_is_true(json_object_get(node, "retired")) && tilde != NULL &&
	    strstr(id, tilde + 1) == id)
		*tilde = '\0';
	unsigned digest = member_digest(name);

	free(name);
	return digest;
}

static void parse_members(const json_t *document, struct node_facts *f)
{
	const json_t *nodes = json_object_get(document, "nodes");

	f->n_members = f->n_voters = f->n_digests = 0;
	f->log_index = (uint64_t)nodes_number(document, "index");
	f->n_unfinished = (unsigned)nodes_number(
		json_object_get(document, "totals"), "keys");
	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);
		bool is_member = strcmp(nodes_word(node, "state"), "left") != 0;

		f->n_members += is_member;
		if (is_member && f->n_digests < DIGESTS_MAX)
			f->digests[f->n_digests++] = digest_of(node);
		if (strcmp(nodes_word(node, "role"), "voter") == 0 &&
		    f->n_voters < VOTERS_MAX)
			snprintf(f->voters[f->n_voters++], NODE_NAME_SIZE, "%s",
				 nodes_word(node, "name"));
	}
}

/* Unless the node has stopped, leave out what changes all the time. It would be
 * outdated after a crash. */
static void save_facts(const char *dir, struct node_facts f, bool has_stopped)
{
	struct buf b = {0};

	f.key[0] = '\0';
	f.is_ready = false;
	if (!has_stopped) {
		f.n_unfinished = COUNT_UNKNOWN;
		f.log_index = 0;
	}
	message_node(&(struct codec){.out = &b}, &f);
	message_membership(&(struct codec){.out = &b}, &f);
	workdir_write(dir, "facts", b.base, b.len);
	free(b.base);
}

void instance_inspect(const char *dir, struct node_facts *out,
		      json_t **document)
{
	struct text was = {0};
	struct options o;

	*out = (struct node_facts){0};
	cli_read_file(AT_FDCWD, workdir_path(dir, "facts"), &was);
	struct codec c = {.in = bytes_in_of(was.base, was.len)};

	message_node(&c, out);
	if (bytes_left(&c.in) > 0)
		message_membership(&c, out);
	if (c.in.bad)
		*out = (struct node_facts){.n_unfinished = COUNT_UNKNOWN};
	read_ring(dir, out->ring);
	out->has_state = out->ring[0] != '\0' || instance_was_member(dir) ||
			 instance_is_orphan(dir);
	read_string(dir, "state/key", out->key, sizeof(out->key));
	read_options(dir, &o);
	memcpy(out->name, o.name, sizeof(o.name));
	out->port = o.port;
	out->is_client = o.is_client;
	out->is_loopback = o.is_loopback;
	out->is_running = out->ring[0] != '\0' && instance_pid(dir) != 0;
	json_t *status = out->is_running ? read_status(dir) : NULL;

	if (status != NULL) {
		out->is_ready =
			strcmp(nodes_word(status, "state"), "ready") == 0;
		parse_members(status, out);
		save_facts(dir, *out, false);
	}
	text_finish(&was);
	if (document != NULL)
		*document = status;
	else
		json_decref(status);
}

json_t *instance_status(const char *dir)
{
	json_t *status = read_status_if_running(dir);

	if (status != NULL)
		return status;
	char *inside =
		xasprintf("/proc/%d/root%s", (int)instance_pid(dir), dir);
	char *mountpoint = mounter_path(dir);

	if (mountpoint != NULL && mounts_ring_at(mountpoint) < 0)
		status = read_status(inside);
	free(mountpoint);
	free(inside);
	return status;
}

const json_t *instance_queue(const json_t *status, const char *name)
{
	const json_t *queues = json_object_get(status, "queues"), *found = NULL;

	for (size_t i = 0; found == NULL && i < json_array_size(queues); i++) {
		char *other = nodes_name(json_array_get(queues, i));

		if (strcmp(other, name) == 0)
			found = json_array_get(queues, i);
		free(other);
	}
	return found;
}

/* ---- Starting and stopping ---- */

const char *instance_prepare(const char *dir, bool is_batch, pid_t keeper)
{
	static char why[WHY_SIZE];

	workdir_make_dirs(dir);
	if (workdir_has(dir, "state/started") ||
	    instance_has_free_space(dir, START_FREE_MIB))
		return mounter_prepare(dir, is_batch,
				       keeper != 0 ? keeper
						   : instance_pid(dir));
	snprintf(
		why, sizeof(why),
		"no room: the disk of %s has less than %d MiB free; make room, "
		"or set %s there",
		dir, START_FREE_MIB, is_batch ? "TMPDIR" : "XDG_STATE_HOME");
	return why;
}

static bool is_new_ring(const char *dir, const struct instance_config *config)
{
	return !workdir_has(dir, "state") && config->start.join[0] == '\0';
}

static int mount_node(const char *dir, const struct instance_config *config,
		      const struct options *o, struct text *stderr_text)
{
	char *bind = net_with_port(net_bind_address(o->is_loopback), o->port);
	int rc = write_options(dir, o);
	const char *argv[20] = {"ringfs", "mount", "--name", o->name,
				"--bind", bind,	   "--state"};
	size_t n = 7;
	char lease[32];

	snprintf(lease, sizeof(lease), "--lease=%ums", config->start.lease_ms);
	const bool is_first = is_new_ring(dir, config);
	char *mountpoint = mounter_create(dir);

	if (mountpoint == NULL)
		rc = -errno;
	workdir_make_dirs(workdir_path(dir, "state"));
	if (rc == 0 && config->start.key[0] != '\0' &&
	    !workdir_has(dir, "state/key"))
		rc = workdir_write(dir, "state/key", config->start.key,
				   strlen(config->start.key));
	argv[n++] = workdir_path(dir, "state");
	if (config->start.join[0] != '\0' &&
	    (config->start.key[0] != '\0' || o->has_moved)) {
		argv[n++] = "--join";
		argv[n++] = config->start.join;
	}
	if (is_first)
		argv[n++] = lease;
	/* A batch has no keys to rebalance, so it needs no --calm delay. */
	if (is_first && config->is_batch)
		argv[n++] = "--calm=0";
	if (o->is_client)
		argv[n++] = "--client";
	if (config->is_batch) {
		/* Nobody would unmount it after the death of the keeper. */
		argv[n++] = "-opersistent=no";
		argv[n++] = "--source=" MOUNTS_BATCH_SOURCE;
		argv[n++] = "--output-mib=" OUTPUT_MIB;
	}
	argv[n++] = mountpoint;
	if (rc < 0)
		text_printf(stderr_text, "%s: %s", dir, strerror(-rc));
	rc = rc < 0 ? 1 : workdir_run(argv, stderr_text);
	free(mountpoint);
	free(bind);
	return rc;
}

static bool runs_older_release(const char *dir)
{
	json_t *status = read_status_if_running(dir);
	bool is = status != NULL &&
		  strverscmp(nodes_word(status, "version"), VERSION) < 0;

	json_decref(status);
	return is;
}

static void discard_state(const char *dir)
{
	instance_stop(dir, STOP_ORDERLY);
	instance_invalidate_state(dir);
	unlink(workdir_path(dir, "state.member"));
	workdir_remove(workdir_path(dir, "state"));
}

/* If the first node of a new ring fails to start, its state must not remain: the
 * next caller would wait for that ring.
 *
 * Another program can take the port before the daemon binds it. The node then
 * moves to the next free one. */
static int start_daemon(const char *dir, const struct instance_config *config,
			struct options *o, struct text *stderr_text)
{
	const bool is_first = is_new_ring(dir, config);

	for (int i = 0; i < PORT_RACES_MAX; i++) {
		int status = mount_node(dir, config, o, stderr_text);

		if (status != 0 && is_first)
			discard_state(dir);
		if (status != EX_TEMPFAIL ||
		    !net_is_taken(o->is_loopback, o->port))
			return status;
		stderr_text->len = 0;
		/* Keep the port in an automatic restart: on another port, the
		 * node might not find its peers. */
		if (config->is_restart) {
			text_printf(stderr_text,
				    "another program has taken port %u; "
				    "'ringfs up' moves the node to a free one",
				    o->port);
			return status;
		}
		o->has_moved = true;
		o->port++;
		int listener = net_reserve(o->is_loopback, &o->port);

		if (listener < 0)
			break;
		close(listener);
	}
	text_puts(stderr_text, "no port is free; name one with --port");
	return 1;
}

/* Promote a running client node, so that it can become a voter. Unlike a
 * restart, this does not interrupt commands. */
static void promote(const char *dir, struct options *o)
{
	int fd = open(workdir_path(dir, "mnt"), O_PATH | O_CLOEXEC);

	for (int i = 0; i < PROMOTIONS_MAX && o->is_client &&
			cli_write_ctl(fd, "upgrade promote") == 0;
	     i++) {
		char outcome[sizeof("running")];

		do {
			poll(NULL, 0, 10 * STEP_MS);
			read_string(dir, "mnt/status/upgrade", outcome,
				    sizeof(outcome));
		} while (strcmp(outcome, "running") == 0);
		o->is_client = strncmp(outcome, "done", 4) != 0;
	}
	if (!o->is_client)
		write_options(dir, o);
	if (fd >= 0)
		close(fd);
}

static int run_upgrade(const char *dir, struct text *stderr_text)
{
	return workdir_run((const char *[]){"ringfs", "upgrade", "-m",
					    workdir_path(dir, "mnt"), NULL},
			   stderr_text);
}

static void await_quorum(const char *dir)
{
	uint64_t end_ms = boot_ms() + QUORUM_MS;
	struct node_facts node;

	for (;;) {
		instance_inspect(dir, &node, NULL);
		if (node.is_ready || !node.is_running || boot_ms() >= end_ms)
			return;
		poll(NULL, 0, 20 * STEP_MS);
	}
}

/* Upgrade a node of `up`, which also checks its state on disk. A refusal can be
 * temporary while the other hosts start or upgrade their nodes. Returns false if
 * the daemon refuses. It must not be restarted then: that stops its jobs, and its
 * memory may have the only intact copy of the keys. */
static bool upgrade_standing_node(const char *dir, struct text *stderr_text)
{
	struct text refusal = {0};
	bool is_refused = true;

	for (int i = 0; i < UPGRADES_MAX && is_refused; i++) {
		await_quorum(dir);
		refusal.len = 0;
		is_refused = run_upgrade(dir, &refusal) != EX_OK &&
			     instance_pid(dir) != 0;
	}
	if (is_refused)
		text_printf(stderr_text,
			    "its node was not upgraded (try again later, or "
			    "save the keys with 'ringfs backup --stale FILE', "
			    "and stop the node and its jobs with 'ringfs down' "
			    "first); %s",
			    workdir_last_line(&refusal));
	text_finish(&refusal);
	return !is_refused;
}

static int ensure_running(const char *dir, const struct instance_config *config,
			  struct text *stderr_text)
{
	struct options o;
	char ring[ID_SIZE];

	read_ring(dir, ring);
	read_options(dir, &o);
	if (config->is_restart)
		return ring[0] == '\0' || instance_pid(dir) != 0
			       ? 0
			       : start_daemon(dir, config, &o, stderr_text);
	if ((ring[0] == '\0' || strcmp(ring, config->start.replaces) == 0) &&
	    (config->is_batch || !instance_was_member(dir))) {
		discard_state(dir);
		o.name[0] = '\0';
	}
	if (o.name[0] == '\0') {
		o = (struct options){.is_client = config->start.is_client,
				     .is_loopback = config->is_loopback};
		memcpy(o.name, config->start.name, sizeof(o.name));
	}
	/* A node that moves has no peers, so check its state before the restart. */
	if (!config->is_batch && (config->moves || runs_older_release(dir)) &&
	    !upgrade_standing_node(dir, stderr_text))
		return 1;
	if (config->is_batch && runs_older_release(dir))
		run_upgrade(dir, stderr_text);
	if (config->is_batch && o.is_client > config->start.is_client)
		promote(dir, &o);
	if (runs_older_release(dir) || o.is_client > config->start.is_client ||
	    o.is_loopback > config->is_loopback ||
	    (config->moves && o.port != config->port))
		instance_stop(dir, STOP_ORDERLY);
	o.is_client &= config->start.is_client;
	o.is_loopback &= config->is_loopback;
	o.has_moved = o.port != config->port;
	o.port = config->port;
	return instance_pid(dir) != 0
		       ? 0
		       : start_daemon(dir, config, &o, stderr_text);
}

pid_t instance_start(const char *dir, const struct instance_config *config,
		     int errors)
{
	struct text stderr_text = {0};
	pid_t pid = fork();

	if (pid != 0) {
		setpgid(pid, pid);
		return pid;
	}
	setpgid(0, 0);
	dup2(errors, STDERR_FILENO);
	dup2(open("/dev/null", O_RDWR), STDIN_FILENO);
	dup2(STDIN_FILENO, STDOUT_FILENO);
	fd_close_range(3, UINT_MAX);
	workdir_reset_signals();
	title_set("starter");
	mounter_pass_on_capability();
	workdir_lock(dir, "starting", F_SETLKW, F_WRLCK);
	int status = ensure_running(dir, config, &stderr_text);

	if (status != 0)
		fputs(workdir_last_line(&stderr_text), stderr);
	_exit(status);
}

/* If the daemon has exited, detach its mount, even a busy one. The holder then exits too.
 * Returns whether both the daemon and the mount are gone. */
static bool detach_if_stopped(const char *dir, const char *mountpoint)
{
	if (instance_pid(dir) != 0)
		return false;
	if (mountpoint != NULL && mountpoint_is_dead(mountpoint))
		mountpoint_detach(mountpoint);
	return mountpoint == NULL || mounts_ring_at(mountpoint) < 0;
}

bool instance_stop(const char *dir, enum instance_stop how)
{
	struct node_facts facts;
	json_t *status = NULL;
	char *mountpoint = mounter_path(dir);

	instance_inspect(dir, &facts, &status);
	pid_t pid = instance_pid(dir);

	if (pid > 0)
		kill(pid, SIGTERM);
	else if (instance_is_orphan(dir))
		workdir_run((const char *[]){"ringfs", "umount",
					     workdir_path(dir, "mnt"), NULL},
			    NULL);
	/* A second signal makes the daemon stop at once. Use SIGINT, because
	 * the kernel could merge two SIGTERMs. */
	if (pid > 0 && how == STOP_NOW)
		kill(pid, SIGINT);
	for (int ms = 0; ms < STOP_MS + STATUS_TIMEOUT_MS &&
			 !detach_if_stopped(dir, mountpoint);
	     ms += STEP_MS) {
		if (ms == STOP_MS && pid > 0 && instance_pid(dir) == pid)
			kill(pid, SIGKILL);
		poll(NULL, 0, STEP_MS);
	}
	if (status != NULL)
		save_facts(dir, facts, true);
	bool is = detach_if_stopped(dir, mountpoint);

	if (is)
		mounter_remove(dir);
	json_decref(status);
	free(mountpoint);
	return is;
}
