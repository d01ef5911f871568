/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/named.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/cli/batch/run/mark.h"
#include "fs/cli/batch/run/template.h"
#include "gossip/base/apart.h"
#include "gossip/base/util.h"
#include "ring/queues.h"

#define RENEW_MS (RING_RESERVED_MS / 3)
/* The workers of many hosts renew less often, because any renewal counts for all. */
#define RENEW_MS_PER_HOST 100
#define RENEW_MAX_MS	  (RING_RESERVED_WORKING_MS / 3)

static struct {
	atomic_bool is_held;
	pid_t holder; /* its children do not release the reservation */
	char *dir;
	char *renewal, *release; /* values of user.ring.batch */
	int renew_ms;
} reservation;

void named_create(const struct cli *c)
{
	if (cli_queue_make(&c->m, false) == 0)
		(void)mark_queue(c->m.keys_dir, "created");
}

/* This allocates no memory and takes no lock, because the process forks. */
static void *renew(void *unused)
{
	static const char message[] = "ringfs: map: a map with another command "
				      "has taken over the queue\n";

	do
		poll(NULL, 0, reservation.renew_ms);
	while (reservation.is_held &&
	       mark_write(reservation.dir, reservation.renewal) != -EBUSY);
	if (atomic_exchange(&reservation.is_held, false)) {
		kill(getpid(), SIGTERM);
		write_all(STDERR_FILENO, message, strlen(message));
	}
	return unused;
}

int named_reserve(const struct cli *c, const struct batch *b)
{
	uint64_t hosts_ms = (uint64_t)b->pool.n_hosts * RENEW_MS_PER_HOST;
	char digest[ITEM_DIGEST_SIZE];
	pthread_t thread;

	if (batch_has_private_queue(b) || b->pool.n_words == 0 ||
	    reservation.dir != NULL)
		return 0;
	template_digest(b->template, "", digest);
	char *request = xasprintf("reserve %.16s", digest);
	int rc = mark_queue(c->m.keys_dir, request);

	free(request);
	if (rc < 0)
		return rc;
	reservation.dir = xstrdup(c->m.keys_dir);
	reservation.renewal = xasprintf("renew %.16s", digest);
	reservation.release = xasprintf("release %.16s", digest);
	reservation.renew_ms = (int)least(RENEW_MS + hosts_ms, RENEW_MAX_MS);
	reservation.holder = getpid();
	reservation.is_held = true;
	rc = apart_start(&thread, renew, NULL);
	if (rc < 0)
		exit(cli_refused(c->verb, c->m.queue, rc, ""));
	pthread_detach(thread);
	return 0;
}

void named_release(void)
{
	if (reservation.holder == getpid() &&
	    atomic_exchange(&reservation.is_held, false))
		(void)mark_write(reservation.dir, reservation.release);
}
