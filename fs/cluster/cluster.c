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
#include "fs/daemon/config/options.h"
#include "fs/cluster/port.h"
#include "fs/daemon/state/state.h"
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
			 "the request of the new node is invalid");
	else
		rc = judge(c, &hello, sentence);
	if (rc == 0)
		return (int)hello_put_answer(&c->settings, c->generation,
					     answer);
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
		snprintf(why, sizeof(why),
			 "the answer of the member is invalid");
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

static void on_gossip_log(void *data, int level, const char *line)
{
	(void)data;
	log_line(level, line);
}

/* ---- Life cycle ---- */

static char *key_path(const struct options *o, const char *state)
{
	return o->key_file != NULL ? xstrdup(o->key_file)
				   : xasprintf("%s/key", state);
}

int cluster_check_key(const struct options *o, char errmsg[RING_ERRMSG_SIZE])
{
	char *path = key_path(o, o->state);
	int rc = gossip_keyfile_check(path, errmsg);

	free(path);
	return rc == -ENOKEY && o->seal == OPTIONS_CLEAR ? 0 : rc;
}

/* Return whether this node makes the cluster's key. That is the founder, and
 * also the first node of a cluster from the time before nodes talked to each
 * other, which has no key yet. */
static bool makes_cluster_key(const struct cluster_config *config)
{
	const struct state *s = config->state;

	return s->is_founder || (state_has_cluster(s) && !s->has_gossip &&
				 config->options->n_joins == 0);
}

/* Make sure that there is a key, if one is needed. 0, or a negative errno with
 * errmsg. */
static int prepare_key(const struct cluster_config *config, const char *path,
		       char errmsg[RING_ERRMSG_SIZE])
{
	if (access(path, F_OK) == 0 || errno != ENOENT ||
	    config->options->seal == OPTIONS_CLEAR)
		return 0; /* if it is unusable, gossip reports that */
	if (makes_cluster_key(config))
		return gossip_keygen_file(path, errmsg);
	if (state_has_cluster(config->state))
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "the cluster's secret key, '%.300s', is missing; copy "
			 "the file from another member's state, or name it "
			 "with --key-file",
			 path);
	else
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "this node needs the cluster's secret key to join; "
			 "copy the file 'key' from a member's state to "
			 "'%.250s', or name it with --key-file",
			 path);
	return -ENOKEY;
}

static enum gossip_preset preset_of(enum options_preset preset)
{
	switch (preset) {
	case OPTIONS_LOCAL:
		return GOSSIP_LOCAL;
	case OPTIONS_WAN:
		return GOSSIP_WAN;
	case OPTIONS_LAN:
		break;
	}
	return GOSSIP_LAN;
}

static enum gossip_seal seal_of(enum options_seal seal)
{
	switch (seal) {
	case OPTIONS_CLEAR:
		return GOSSIP_CLEAR;
	case OPTIONS_SEALED_AND_CLEAR:
		return GOSSIP_BOTH;
	case OPTIONS_SEALED:
		break;
	}
	return GOSSIP_SEALED;
}

static void make_hello(const struct cluster_config *config,
		       uint8_t bytes[GOSSIP_HELLO_MAX],
		       struct gossip_config *out)
{
	struct hello hello = {.id = config->state->node,
			      .wanted = config->options->settings,
			      .level = RING_LEVEL};

	snprintf(hello.name, sizeof(hello.name), "%s", config->options->name);
	size_t len = hello_put(&hello, bytes);

	out->hello = bytes;
	out->hello_tail = hello_put_tail(&hello, bytes + len);
	out->hello_len = len + out->hello_tail;
}

static int create_gossip(struct cluster *c, const char *key,
			 char errmsg[RING_ERRMSG_SIZE])
{
	const struct options *o = c->config.options;
	const struct state *s = c->config.state;
	uint8_t hello[GOSSIP_HELLO_MAX];
	struct gossip_config config = {
		.loop = c->config.loop,
		.udp_fd = c->config.port->udp_fd,
		.tcp_fd = c->config.port->tcp_fd,
		.bound = c->config.port->text,
		.advertise = o->advertise,
		.dir = s->dir,
		.key_file = key,
		.seal = seal_of(o->seal),
		.preset = preset_of(o->preset),
		.self = s->node,
		.boot = s->boot,
		.name = o->name,
		.version = VERSION,
		.joins = (const char *const *)o->joins,
		.n_joins = o->n_joins,
		.on_asked = on_gossip_asked,
		.on_joined = on_gossip_joined,
		.on_refused = on_gossip_refused,
		.on_member = on_gossip_member,
		.on_isolated = on_gossip_isolated,
		.on_copied = on_gossip_copied,
		.on_left = on_gossip_left,
		.on_message = on_gossip_message,
		.on_dialled = on_gossip_dialled,
		.on_value = on_gossip_value,
		.on_topic = on_gossip_topic,
		.on_kept = on_gossip_kept,
		.on_obituary = on_gossip_obituary,
		.on_log = on_gossip_log,
		.data = c,
	};

	make_hello(&c->config, hello, &config);
	if (!s->is_founder)
		config.cluster = s->cluster;
	int rc = gossip_create(&config, &c->gossip, errmsg);
	if (rc == 0 && s->is_founder)
		gossip_found(c->gossip, &s->cluster);
	return rc;
}

int cluster_create(const struct cluster_config *config, struct cluster **out,
		   char errmsg[RING_ERRMSG_SIZE])
{
	struct cluster *c = xcalloc(1, sizeof(*c));
	char *key = key_path(config->options, config->state->dir);

	c->config = *config;
	c->id = config->state->cluster;
	int rc = prepare_key(config, key, errmsg);
	if (rc == 0)
		rc = create_gossip(c, key, errmsg);
	free(key);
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
