/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/fleet.h"

#include <assert.h>
#include <signal.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/census.h"
#include "fs/cli/batch/hosts/link.h"
#include "fs/cli/batch/hosts/net.h"
#include "fs/herald/fence.h"
#include "gossip/base/util.h"

#define PORT	 7400
#define TURN_MS	 200
#define PING_MS	 1000
#define LOGIN_MS 30000 /* silence allowed before the first report */
/* Silence allowed later, when a host reports every second. */
#define SILENCE_MS 8000
/* How long a host may be silent during cleanup, when it sends no reports. */
#define ENDING_MS  20000
#define LEAVING_MS 60000
/* How long to wait for hosts after a second ^C or SIGTERM. */
#define SECOND_SIGNAL_MS 3000

#define OUTAGE_MS 30000 /* the default of --outage */
/* Time to reconnect, elect a leader and renew a lease. */
#define RECOVERY_MS  5000
#define LEASE_MIN_MS 1500 /* with less, a busy host loses its keys */

/* Enlarge the pipes of only this many hosts, because the kernel limits a user's
 * pipe buffers to 64 MiB. */
#define WIDE_LINKS_MAX 8

struct peer {
	struct link link;
	bool has_job;
	uint64_t heard_ms;
	struct probe probed;
};

struct driver {
	struct fleet *fleet;
	struct plan *plan;
	struct peer *peers;
	struct pollfd *fds;
	uint64_t now_ms, boot_ms, ping_ms;
	/* When the second signal arrived. Until then, this equals now_ms. */
	uint64_t second_signal_ms;
	uint64_t id; /* random: lets a host recognize this caller */
};

static volatile sig_atomic_t interruption, got_second_signal;

/* ---- Actions ---- */

static void send_job(struct driver *d, size_t i)
{
	const char *login = d->fleet->logins->at[i].host;
	struct job *job = &d->fleet->job;
	struct buf b = {0};

	job->n_jobs = d->fleet->logins->at[i].n_jobs;
	job->has_begun = d->plan->is_admitted;
	job->n_hosts = (unsigned)d->fleet->logins->n;
	message_request(&(struct codec){.out = &b}, job);
	/* Each login gets its own ID, because two logins may lead to the same
	 * host. */
	buf_u64(&b, d->id + i);
	buf_put(&b, login, strlen(login));
	frames_put_buf(&d->peers[i].link.wire, FRAME_JOB, &b);
	d->peers[i].has_job = true;
}

static void put_probe(const struct driver *d, size_t i, struct buf *b)
{
	const struct plan_host *h = &d->plan->hosts[i];
	struct probe p = {.n = (unsigned)h->n_targets};

	for (size_t t = 0; t < h->n_targets; t++) {
		p.at[t].port = plan_node(d->plan, h->targets[t])->port;
		p.at[t].addresses =
			d->plan->hosts[h->targets[t]].report.addresses;
	}
	message_probe(&(struct codec){.out = b}, &p);
}

/* Return a lease time in ms that covers an outage, the recovery from it, and
 * the notice that commands get before a lease expires. Nodes retry less often
 * as an outage goes on, so they recover faster from a short one. */
static unsigned lease_ms_for_outage(const struct logins *l)
{
	uint64_t ms = l->outage_ms != 0 ? l->outage_ms : OUTAGE_MS;

	ms += least(2 * ms, RECOVERY_MS);
	ms += stop_notice_ms(ms + ms / 4);
	return ms > LEASE_MIN_MS ? (unsigned)ms : LEASE_MIN_MS;
}

/* Set s->join to the address of the next host that has the ring. A node uses it
 * if its own port has changed: if all nodes had to change ports, they could not
 * find each other otherwise. */
static void set_fallback_join(const struct plan *p, size_t i, struct start *s)
{
	size_t k = (i + 1) % p->n_hosts;

	while (k != i && !host_has_ring(p, k, p->ring))
		k = (k + 1) % p->n_hosts;
	if (k == i || p->hosts[k].report.addresses.n == 0)
		return;
	char *join = net_with_port(p->hosts[k].report.addresses.at[0],
				   plan_node(p, k)->port);

	snprintf(s->join, sizeof(s->join), "%s", join);
	free(join);
}

static void put_start(const struct driver *d, size_t i, struct buf *b)
{
	const struct plan_host *h = &d->plan->hosts[i];
	struct start s = h->start;

	s.lease_ms = lease_ms_for_outage(d->fleet->logins);
	if (h->via != PLAN_NOBODY) {
		const struct node_facts *member =
			plan_node(d->plan, h->targets[h->via]);
		char *join = net_with_port(
			d->peers[i].probed.at[h->via].addresses.at[0],
			member->port);

		snprintf(s.join, sizeof(s.join), "%s", join);
		free(join);
		memcpy(s.key, member->key, sizeof(s.key));
	} else if (host_has_ring(d->plan, i, d->plan->ring)) {
		set_fallback_join(d->plan, i, &s);
	}
	message_start(&(struct codec){.out = b}, &s);
}

static void print_plan_message(const struct driver *d, size_t i)
{
	const struct fleet *f = d->fleet;

	if (f->batch != NULL)
		f->batch->before_message();
	if (i == PLAN_NOBODY)
		cli_say(f->verb, "%s", d->plan->why);
	else
		cli_say(f->verb, "'%s': %s", f->logins->at[i].host,
			d->plan->hosts[i].why);
}

static void on_action(void *data, enum plan_action action, size_t i)
{
	static const enum frame frames[] = {
		[ACT_PROBE] = FRAME_PROBE,   [ACT_START] = FRAME_START,
		[ACT_WORK] = FRAME_WORK,     [ACT_READ] = FRAME_READ,
		[ACT_REOPEN] = FRAME_REOPEN, [ACT_STOP] = FRAME_STOP,
		[ACT_END] = FRAME_END,	     [ACT_ACCEPT] = FRAME_ACCEPT};
	struct driver *d = data;
	const struct fleet *f = d->fleet;
	struct buf body = {0};

	switch (action) {
	case ACT_PRINT:
		print_plan_message(d, i);
		return;
	case ACT_CONNECT:
		d->peers[i] = (struct peer){.heard_ms = d->now_ms};
		link_open(&d->peers[i].link, f->logins->ssh,
			  f->logins->at[i].host, f->dir_id);
		return;
	case ACT_DISCONNECT:
		if (d->plan->hosts[i].state == HOST_ENDED)
			link_release(&d->peers[i].link);
		else
			link_close(&d->peers[i].link);
		return;
	case ACT_PROBE:
		put_probe(d, i, &body);
		break;
	case ACT_START:
		put_start(d, i, &body);
		break;
	case ACT_READ:
		frames_enlarge_buffer(d->peers[i].link.wire.in);
		f->batch->begin(&body);
		break;
	case ACT_END:
		buf_u8(&body, (uint8_t)plan_ending(d->plan, i));
		buf_u8(&body, d->plan->closes_queue);
		break;
	case ACT_WORK:
	case ACT_ACCEPT:
	case ACT_REOPEN:
	case ACT_STOP:
		break;
	}
	assert(d->peers[i].has_job);
	frames_put_buf(&d->peers[i].link.wire, frames[action], &body);
}

/* ---- Events ---- */

static void handle_report(struct driver *d, size_t i, struct codec *c)
{
	struct report r = {0};

	message_report(c, &r);
	if (c->in.bad)
		return;
	plan_reported(d->plan, i, &r);
}

static void handle_probed(struct driver *d, size_t i, struct codec *c)
{
	struct probe *p = &d->peers[i].probed;
	bool reaches[PROBES_MAX];

	*p = (struct probe){0};
	message_probe(c, p);
	for (size_t t = 0; t < PROBES_MAX; t++)
		reaches[t] = p->at[t].addresses.n > 0;
	plan_probed(d->plan, i, reaches);
}

static void handle_failure(struct driver *d, size_t i, struct bytes_in body)
{
	char why[WHY_SIZE] = "";

	bytes_copy(&body, why, least(bytes_left(&body), sizeof(why) - 1));
	plan_declined(d->plan, i);
	plan_failed(d->plan, i, why, true);
}

static void handle_warning(const struct fleet *f, size_t i,
			   struct bytes_in body)
{
	const int len = (int)bytes_left(&body);
	const char *text = (const char *)body.at;

	if (f->batch != NULL)
		f->batch->before_message();
	if (f->job.is_loopback)
		cli_say(f->verb, "%.*s", len, text);
	else
		cli_say(f->verb, "'%s': %.*s", f->logins->at[i].host, len,
			text);
}

static void start_pull(struct driver *d, struct bytes_in located)
{
	struct buf request = {0};
	size_t i = d->fleet->batch->pull(located, &request);

	if (i == PLAN_NOBODY)
		return;
	if (i < WIDE_LINKS_MAX)
		frames_enlarge_buffer(d->peers[i].link.wire.in);
	frames_put_buf(&d->peers[i].link.wire, FRAME_PULL, &request);
}

static void handle_batch_frame(struct driver *d, size_t i, enum frame type,
			       struct bytes_in body)
{
	if (i == d->plan->reader && type == FRAME_LOCATED)
		start_pull(d, body);
	else if (i == d->plan->reader || type == FRAME_PULLED)
		d->fleet->batch->on_frame(type, body);
}

static void handle_frame(struct driver *d, size_t i, enum frame type,
			 struct bytes_in body)
{
	struct codec c = {.in = body};

	if (type == FRAME_REPORT)
		handle_report(d, i, &c);
	else if (type == FRAME_PROBED)
		handle_probed(d, i, &c);
	else if (type == FRAME_STARTED)
		plan_started(d->plan, i);
	else if (type == FRAME_STOPPED)
		plan_stopped(d->plan, i);
	else if (type == FRAME_ENDED)
		plan_ended(d->plan, i);
	else if (type == FRAME_FAILED)
		handle_failure(d, i, body);
	else if (type == FRAME_WARNING)
		handle_warning(d->fleet, i, body);
	else if (d->fleet->batch != NULL)
		handle_batch_frame(d, i, type, body);
	if (c.in.bad)
		plan_failed(d->plan, i,
			    "it runs an incompatible build of ringfs", false);
}

static uint64_t silence_limit_ms(const struct driver *d, size_t i)
{
	enum host_state state = d->plan->hosts[i].state;

	if (state == HOST_ENDING)
		return plan_ending(d->plan, i) == END_LEAVE ? LEAVING_MS
							    : ENDING_MS;
	return state == HOST_CONNECTING ? LOGIN_MS : SILENCE_MS;
}

static void serve_host(struct driver *d, size_t i)
{
	struct peer *p = &d->peers[i];
	struct bytes_in body;
	enum frame type;

	if (p->link.phase == LINK_CLOSED)
		return;
	int rc = link_serve(&p->link, &d->fds[i * LINK_N_FDS]);

	if (rc > 0)
		p->heard_ms = d->now_ms;
	if (p->link.has_agent && !p->has_job)
		send_job(d, i);
	while (p->link.has_agent && frames_next(&p->link.wire, &type, &body))
		handle_frame(d, i, type, body);
	if (rc < 0 && p->link.has_no_up_state)
		plan_declined(d->plan, i);
	if (rc < 0)
		plan_failed(d->plan, i, p->link.why, p->link.is_transient);
	else if (d->now_ms - p->heard_ms > silence_limit_ms(d, i))
		plan_failed(d->plan, i, "it does not answer", true);
	else if (d->now_ms - d->second_signal_ms > SECOND_SIGNAL_MS)
		plan_failed(d->plan, i,
			    "no longer waiting for it after a second signal",
			    false);
}

/* ---- The loop ---- */

static void on_signal(int signo)
{
	got_second_signal = interruption != 0;
	interruption = signo;
}

/* One ^C can arrive twice, for example through timeout(1), so a second signal only
 * shortens the wait. A hangup terminates the caller, and the batch continues. */
static void catch_signals(void)
{
	struct sigaction action = {.sa_handler = on_signal};
	struct sigaction was;

	if (sigaction(SIGINT, NULL, &was) == 0 && was.sa_handler != SIG_IGN)
		sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
}

static void serve_batch(struct driver *d, const struct pollfd p[2])
{
	struct fleet *f = d->fleet;
	int status =
		interruption != 0 ? 128 + interruption : f->batch->serve(p);
	struct buf body = {0};

	/* After a local error such as a full disk, let the hosts keep working.
	 * Any other error pauses the batch. */
	if (status != 0)
		plan_end(d->plan, status == EX_OSERR ? END_DETACH : END_PAUSE,
			 status);
	if (d->plan->reader == PLAN_NOBODY)
		return;
	struct frames *wire = &d->peers[d->plan->reader].link.wire;

	if (f->batch->put_next_items(&body))
		frames_put_buf(wire, FRAME_ITEMS, &body);
	if (f->batch->put_next_receipt(&body))
		frames_put_buf(wire, FRAME_RECEIVED, &body);
}

/* Do not count time during which this process was stopped or suspended. */
static void advance_clock(struct driver *d)
{
	uint64_t was_ms = d->boot_ms;

	d->boot_ms = boot_ms();
	d->now_ms += least(d->boot_ms - was_ms, PING_MS);
}

static void poll_once(struct driver *d)
{
	size_t n = d->plan->n_hosts;
	struct pollfd *own = &d->fds[n * LINK_N_FDS];
	bool is_ping_due = d->now_ms >= d->ping_ms;
	bool has_batch = d->fleet->batch != NULL && d->plan->ending == END_NONE;

	if (is_ping_due)
		d->ping_ms = d->now_ms + PING_MS;
	for (size_t i = 0; i < n; i++) {
		struct link *l = &d->peers[i].link;

		if (is_ping_due && l->has_agent && l->wire.unsent.len == 0)
			frames_put(&l->wire, FRAME_PING, NULL, 0);
		link_prepare_poll(l, &d->fds[i * LINK_N_FDS]);
	}
	if (has_batch)
		d->fleet->batch->prepare_poll(own);
	poll(d->fds, n * LINK_N_FDS + (has_batch ? 2 : 0), TURN_MS);
	advance_clock(d);
	if (!got_second_signal)
		d->second_signal_ms = d->now_ms;
	for (size_t i = 0; i < n; i++)
		serve_host(d, i);
	if (has_batch)
		serve_batch(d, own);
	plan_step(d->plan, d->now_ms);
}

int fleet_run(struct fleet *f)
{
	size_t n = f->logins->n;
	struct driver d = {.fleet = f,
			   .plan = &f->plan,
			   .peers = xcalloc(n, sizeof(*d.peers)),
			   .fds = xcalloc(n * LINK_N_FDS + 2, sizeof(*d.fds)),
			   .boot_ms = boot_ms()};

	random_fill(&d.id, sizeof(d.id));
	f->job.is_loopback = n == 1 && strcmp(f->logins->at[0].host, ":") == 0;
	f->job.is_port_given = f->logins->port != 0;
	f->job.port = f->job.is_port_given || f->job.is_loopback
			      ? f->logins->port
			      : PORT;
	f->plan.goal = (enum goal)f->job.goal;
	f->plan.hosts = xcalloc(n, sizeof(*f->plan.hosts));
	f->plan.n_hosts = n;
	f->plan.act = on_action;
	f->plan.data = &d;
	for (size_t i = 0; i < n; i++)
		logins_name(&f->logins->at[i], f->plan.hosts[i].name);
	proc_allow_files((unsigned)n * LINK_N_FDS + 64);
	signal(SIGPIPE, SIG_IGN);
	if (f->batch != NULL)
		catch_signals();
	plan_begin(&f->plan);
	while (!f->plan.is_over)
		poll_once(&d);
	f->plan.data = NULL;
	free(d.peers);
	free(d.fds);
	return f->plan.status;
}

void fleet_finish(struct fleet *f)
{
	free(f->plan.hosts);
	job_finish(&f->job);
	logins_finish(f->logins);
}
