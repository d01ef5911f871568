/* SPDX-License-Identifier: MIT */
/* The life cycle of the gossip instance, our lobby, and the ring's messages. */
#include "fs/cluster/cluster_impl.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cluster/hello.h"
#include "fs/log/log.h"
#include "fs/cluster/port.h"
#include "fs/herald/herald.h"
#include "gossip/base/util.h"
#include "ring/run.h"

_Static_assert(PEER_ADDR_SIZE >= GOSSIP_ADDR_SIZE, "");
_Static_assert(RING_ERRMSG_SIZE >= GOSSIP_ERRMSG_SIZE, "");
_Static_assert(HELLO_MAX + HELLO_TAIL_MAX <= GOSSIP_HELLO_MAX, "");
_Static_assert(HERALD_RECEIPT_SIZE == GOSSIP_RECEIPT_SIZE, "");

/* ---- The lobby ---- */

/* Find another living member with this name. */
static bool find_member_named(const struct cluster *c, const char *name,
			      const struct gossip_id *id,
			      struct gossip_member *m)
{
	uint32_t cursor = 0;

	while (gossip_next(c->gossip, &cursor, m))
		if (strcmp(m->name, name) == 0 &&
		    memcmp(m->id.b, id->b, sizeof(m->id.b)) != 0 &&
		    (m->state == MEMBER_ALIVE || m->state == MEMBER_SUSPECT))
			return true;
	return false;
}

bool cluster_has_name(const struct cluster *c, const char *name,
		      const struct gossip_id *self)
{
	struct gossip_member m;

	return find_member_named(c, name, self, &m);
}

/* Judge a node that wants to join. If its name is in use, the name may soon be
 * free: perhaps the node was wiped, and now joins as a new one. So the answer
 * is to ask again; the joiner gives up, with this message, after its own
 * timeout. */
static int judge(const struct cluster *c, const struct hello *hello,
		 char why[RING_ERRMSG_SIZE])
{
	struct gossip_member m;

	if (!c->has_settings)
		return -EAGAIN; /* we have just joined ourselves */
	if (hello->level < c->level) {
		snprintf(why, RING_ERRMSG_SIZE,
			 "the cluster has feature level %u, and the new node "
			 "understands only level %u; install ringfs %s on it",
			 c->level, hello->level, VERSION);
		return -EPROTONOSUPPORT;
	}
	if (find_member_named(c, hello->name, &hello->id, &m)) {
		snprintf(why, RING_ERRMSG_SIZE,
			 "the name %s is taken by the member at %s; use --name",
			 hello->name, m.address);
		return -EAGAIN;
	}
	return ring_settings_agree(&hello->wanted, &c->settings, why);
}

static size_t put_answer(const struct cluster *c, const struct hello *hello,
			 uint8_t answer[GOSSIP_HELLO_MAX])
{
	size_t len = hello_put_answer(&c->settings, c->generation, answer);
	struct hello_report report;

	if (!hello->is_inquiry)
		return len;
	c->config.on_inquiry(c->config.data, &hello->id, &hello->about,
			     &report);
	return len + hello_put_report(&report, answer + len);
}

static int on_gossip_asked(void *data, const void *bytes, size_t len,
			   uint8_t answer[GOSSIP_HELLO_MAX],
			   char why[GOSSIP_ERRMSG_SIZE])
{
	struct cluster *c = data;
	char sentence[RING_ERRMSG_SIZE];
	struct hello hello;
	unsigned version;
	int rc = hello_get(bytes, len, &hello, &version);

	sentence[0] = '\0';
	if (rc == -EPROTONOSUPPORT)
		snprintf(sentence, sizeof(sentence),
			 "the new node speaks version %u of the protocol, and "
			 "this cluster version %d; install the same ringfs on "
			 "all nodes",
			 version, HELLO_VERSION);
	else if (rc < 0)
		snprintf(sentence, sizeof(sentence),
			 "the new node sent an invalid join request");
	else
		rc = judge(c, &hello, sentence);
	if (rc == 0)
		return (int)put_answer(c, &hello, answer);
	snprintf(why, GOSSIP_ERRMSG_SIZE, "%.*s", GOSSIP_ERRMSG_SIZE - 1,
		 sentence);
	return rc;
}

static void on_gossip_joined(void *data, const struct gossip_id *cluster,
			     const void *answer, size_t len)
{
	struct cluster *c = data;
	struct ring_settings settings;
	char why[RING_ERRMSG_SIZE];
	uint32_t generation;
	unsigned version;
	int rc =
		hello_get_answer(answer, len, &settings, &generation, &version);

	if (rc == 0) {
		c->id = *cluster;
		c->config.on_joined(c->config.data, &c->id, &settings,
				    generation);
		return;
	}
	if (rc == -EPROTONOSUPPORT)
		snprintf(why, sizeof(why),
			 "the cluster speaks version %u of the protocol, and "
			 "this node version %d; install the same ringfs on all "
			 "nodes",
			 version, HELLO_VERSION);
	else
		snprintf(
			why, sizeof(why),
			"the member sent an invalid reply to the join request");
	c->config.on_refused(c->config.data, why);
}

/* ---- The other callbacks ---- */

static void on_gossip_refused(void *data, const char *why)
{
	struct cluster *c = data;

	c->config.on_refused(c->config.data, why);
}

static void tell_member(struct cluster *c, const struct gossip_member *was,
			const struct gossip_member *is)
{
	const struct gossip_id *id = is != NULL ? &is->id : &was->id;

	if (!c->is_watched || (is != NULL ? is : was)->is_self)
		return;
	c->config.on_member(c->config.data, id,
			    is != NULL ? is->state : MEMBER_FORGOTTEN,
			    is != NULL ? cluster_level_of(c->gossip, is) : 1);
}

void cluster_watch(struct cluster *c)
{
	struct gossip_member m;
	uint32_t cursor = 0;

	c->is_watched = true;
	cluster_say_level(c);
	while (gossip_next(c->gossip, &cursor, &m))
		tell_member(c, NULL, &m);
}

/* The tree compares the members with what it has shown, so on_change carries no
 * details. */
static void on_gossip_member(void *data, const struct gossip_member *was,
			     const struct gossip_member *is)
{
	struct cluster *c = data;
	enum member_state before = was != NULL ? was->state : MEMBER_LEFT;

	tell_member(c, was, is);

	if (is != NULL && !is->is_self && (was == NULL || before != is->state))
		log_info("member %s at %s: %s", is->name, is->address,
			 member_state_name(is->state));
	else if (is == NULL && was != NULL)
		log_info("member %s at %s: forgotten", was->name, was->address);
	c->config.on_change(c->config.data);
}

/* Gossip has already logged this. */
static void on_gossip_isolated(void *data, bool is_isolated)
{
	struct cluster *c = data;

	(void)is_isolated;
	c->config.on_change(c->config.data);
}

static void on_gossip_copied(void *data)
{
	struct cluster *c = data;

	c->config.on_copied(c->config.data);
}

static void on_gossip_left(void *data)
{
	struct cluster *c = data;

	c->config.on_left(c->config.data);
}

static void on_gossip_value(void *data, const char *name)
{
	struct cluster *c = data;

	c->config.on_value(c->config.data, name);
}

static void on_gossip_topic(void *data, const char *topic,
			    enum gossip_topic news)
{
	struct cluster *c = data;

	c->config.on_topic(c->config.data, topic, news);
}

static void on_gossip_kept(void *data, uint64_t ticket, int rc)
{
	struct cluster *c = data;

	c->config.on_kept(c->config.data, ticket, rc);
}

static void on_gossip_message(void *data, const struct gossip_id *from,
			      const void *bytes, size_t len)
{
	struct cluster *c = data;

	c->config.on_message(c->config.data, from, bytes, len);
}

static struct gossip_line *on_gossip_dialled(void *data,
					     const struct gossip_id *from)
{
	struct cluster *c = data;

	return c->config.on_dialled(c->config.data, from);
}

/* If the ring accepts the obituary, SWIM can skip the suspicion and declare the
 * member dead. */
static bool on_gossip_obituary(void *data, const struct gossip_id *id,
			       uint32_t boot, const void *bytes, size_t len)
{
	struct cluster *c = data;

	if (c->config.on_obituary(c->config.data, bytes, len) != 0)
		return false;
	gossip_obituary(c->gossip, id, boot);
	return true;
}

static bool is_keyring_exempt(void *data, const struct gossip_id *id)
{
	const struct cluster *c = data;

	return c->config.is_keyring_exempt(c->config.data, id);
}

static void on_gossip_log(void *data, int level, const char *line)
{
	(void)data;
	log_line(level, line);
}

/* ---- Life cycle ---- */

static void make_hello(const struct cluster_config *config,
		       uint8_t bytes[GOSSIP_HELLO_MAX],
		       struct gossip_config *out)
{
	struct hello hello = {.id = config->gossip.self,
			      .wanted = config->wanted,
			      .level = RING_LEVEL};

	snprintf(hello.name, sizeof(hello.name), "%s", config->gossip.name);
	size_t len = hello_put(&hello, bytes);

	out->hello = bytes;
	out->hello_tail = hello_put_tail(&hello, bytes + len);
	out->hello_len = len + out->hello_tail;
}

static int create_gossip(struct cluster *c, char errmsg[RING_ERRMSG_SIZE])
{
	struct gossip_config config = c->config.gossip;
	uint8_t hello[GOSSIP_HELLO_MAX];

	config.udp_fd = c->config.port->udp_fd;
	config.tcp_fd = c->config.port->tcp_fd;
	config.bound = c->config.port->text;
	config.on_asked = on_gossip_asked;
	config.on_joined = on_gossip_joined;
	config.on_refused = on_gossip_refused;
	config.on_member = on_gossip_member;
	config.on_isolated = on_gossip_isolated;
	config.on_copied = on_gossip_copied;
	config.on_left = on_gossip_left;
	config.on_message = on_gossip_message;
	config.on_dialled = on_gossip_dialled;
	config.on_value = on_gossip_value;
	config.on_topic = on_gossip_topic;
	config.on_kept = on_gossip_kept;
	config.on_obituary = on_gossip_obituary;
	config.is_keyring_exempt = is_keyring_exempt;
	config.on_log = on_gossip_log;
	config.data = c;
	make_hello(&c->config, hello, &config);
	if (c->config.is_founder)
		config.cluster = (struct gossip_id){0};
	int rc = gossip_create(&config, &c->gossip, errmsg);
	if (rc == 0 && c->config.is_founder)
		gossip_found(c->gossip, &c->id);
	return rc;
}

int cluster_create(const struct cluster_config *config, struct cluster **out,
		   char errmsg[RING_ERRMSG_SIZE])
{
	struct cluster *c = xcalloc(1, sizeof(*c));

	c->config = *config;
	c->id = config->gossip.cluster;
	int rc = create_gossip(c, errmsg);
	if (rc == 0)
		*out = c;
	else
		free(c);
	return rc;
}

int cluster_start(struct cluster *c, char errmsg[RING_ERRMSG_SIZE])
{
	struct port *port = c->config.port;
	int rc = gossip_start(c->gossip);

	port->udp_fd = port->tcp_fd = -1; /* taken, even on an error */
	if (rc != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE, "cannot listen at %s: %s",
			 port->text, strerror(-rc));
	return rc;
}

static void on_gossip_closed(void *data)
{
	struct cluster *c = data;
	void (*cb)(void *data) = c->close_cb;
	void *cb_data = c->close_data;

	free(c);
	cb(cb_data);
}

void cluster_close(struct cluster *c, void (*cb)(void *data), void *data)
{
	c->close_cb = cb;
	c->close_data = data;
	gossip_close(c->gossip, on_gossip_closed, c);
}

struct gossip *cluster_gossip(const struct cluster *c)
{
	return c->gossip;
}

const char *cluster_waits(const struct cluster *c, bool *is_proved)
{
	return gossip_join_waits(c->gossip, is_proved);
}

bool cluster_is_unsure(const struct cluster *c)
{
	return gossip_join_is_unsure(c->gossip);
}

const char *cluster_address(const struct cluster *c)
{
	return gossip_address(c->gossip);
}

void cluster_set_settings(struct cluster *c,
			  const struct ring_settings *settings,
			  uint32_t generation)
{
	c->settings = *settings;
	c->generation = generation;
	c->has_settings = true;
}

void cluster_set_level(struct cluster *c, unsigned level)
{
	c->level = level;
}

/* ---- The ring's messages ---- */

/* The ring repeats lost messages if they still matter. */
void cluster_send(struct cluster *c, const struct ring_message *m,
		  const uint8_t *bytes)
{
	gossip_send(c->gossip, &m->to, m->is_bulk ? GOSSIP_BULK : GOSSIP_URGENT,
		    bytes, m->len);
}

struct traffic cluster_traffic(const struct cluster *c,
			       const struct gossip_id *id)
{
	return gossip_traffic(c->gossip, id);
}

int cluster_dial(struct cluster *c, const struct gossip_id *to,
		 struct gossip_line *line)
{
	return gossip_dial(c->gossip, to, line);
}

void cluster_lines_yield(struct cluster *c)
{
	gossip_lines_yield(c->gossip);
}

static void add_recipient(const struct gossip_member *m,
			  struct herald_obituary *out)
{
	struct sockaddr_in6 *to = &out->to[out->n_to];

	if (m->is_self || m->state > MEMBER_SUSPECT)
		return;
	*to = (struct sockaddr_in6){.sin6_family = AF_INET6,
				    .sin6_port = htons(m->addr.port)};
	memcpy(&to->sin6_addr, m->addr.ip, sizeof(m->addr.ip));
	out->n_to++;
}

bool cluster_seal_obituary(struct cluster *c, const struct gossip_id *first,
			   const void *bytes, size_t len,
			   struct herald_obituary *out, uint8_t *packet)
{
	struct gossip_member m;
	uint32_t cursor = 0;

	out->n_to = 0;
	if (first != NULL && gossip_find(c->gossip, first, &m))
		add_recipient(&m, out);
	while (out->n_to < HERALD_RECIPIENTS_MAX &&
	       gossip_next(c->gossip, &cursor, &m))
		if (first == NULL || !gossip_id_equal(&m.id, first))
			add_recipient(&m, out);
	random_fill(out->receipt, sizeof(out->receipt));
	int n = gossip_seal_obituary(c->gossip, out->receipt, bytes, len,
				     packet, HERALD_OBITUARY_MAX);

	out->bytes = packet;
	out->len = n > 0 ? (size_t)n : 0;
	return n > 0;
}

void cluster_send_obituary(struct cluster *c, const void *bytes, size_t len)
{
	gossip_send_obituary(c->gossip, bytes, len);
}
