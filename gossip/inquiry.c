/* SPDX-License-Identifier: MIT */
/* An inquiry has its own event loop and network layer. The network layer is
 * never started, so it does not listen, and has only outgoing connections. */
#include "gossip/inquiry.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/db.h"
#include "gossip/gossip_impl.h"
#include "gossip/seal/keyring.h"

/* Return a statement for the records in dir, or NULL. The caller closes *db either way. */
static sqlite3_stmt *prepare_query(const char *dir, const char *sql,
				   sqlite3 **db)
{
	char *path = xasprintf("%s/gossip/records.db", dir);
	sqlite3_stmt *rows = NULL;

	if (access(path, F_OK) == 0 && db_open(path, db) == 0)
		sqlite3_prepare_v2(*db, sql, -1, &rows, NULL);
	free(path);
	return rows;
}

void gossip_known_members(const char *dir,
			  void (*on_member)(void *data, const char *address),
			  void *data)
{
	sqlite3 *db = NULL;
	sqlite3_stmt *rows = prepare_query(
		dir, "SELECT address FROM members ORDER BY seen DESC", &db);
	struct gossip_addr addr;

	for (unsigned i = 0; rows != NULL && i < GOSSIP_INQUIRY_MAX &&
			     sqlite3_step(rows) == SQLITE_ROW;
	     i++) {
		const char *text = (const char *)sqlite3_column_text(rows, 0);

		if (text != NULL && address_parse(text, &addr) == 0)
			on_member(data, text);
	}
	sqlite3_finalize(rows);
	sqlite3_close(db);
}

static bool has_damaged_copy(const char *dir)
{
	char *path = xasprintf("%s/gossip.damaged-1", dir);
	const bool exists = access(path, F_OK) == 0;

	free(path);
	return exists;
}

/* A running node records its own trait, but does not list itself. So if no unlisted member
 * has the trait, a start that failed has created these records anew. */
unsigned gossip_count_members_except(const char *dir, const char *trait,
				     const char *value, bool *is_complete)
{
	static const char sql[] =
		"WITH latest AS (SELECT member, value, max(place) FROM records"
		" WHERE kind = 'traits' AND name = ?1 GROUP BY member) "
		"SELECT (SELECT count(*) FROM members WHERE id NOT IN"
		" (SELECT member FROM latest WHERE value = CAST(?2 AS BLOB))),"
		" (SELECT count(*) FROM latest WHERE member NOT IN"
		" (SELECT id FROM members))";
	sqlite3 *db = NULL;
	sqlite3_stmt *row = prepare_query(dir, sql, &db);
	const bool has_row =
		row != NULL &&
		sqlite3_bind_text(row, 1, trait, -1, NULL) == SQLITE_OK &&
		sqlite3_bind_text(row, 2, value, -1, NULL) == SQLITE_OK &&
		sqlite3_step(row) == SQLITE_ROW;
	const unsigned n = has_row ? (unsigned)sqlite3_column_int(row, 0) : 0;

	*is_complete = has_row && sqlite3_column_int(row, 1) > 0 &&
		       !has_damaged_copy(dir);
	sqlite3_finalize(row);
	sqlite3_close(db);
	return n;
}

int gossip_keyfile_ids(const char *path, uint64_t ids[GOSSIP_KEYS_MAX],
		       size_t *n, char errmsg[GOSSIP_ERRMSG_SIZE])
{
	struct seal_key keys[SEAL_KEYS_MAX];
	int rc = keyring_load(path, keys, n, errmsg);

	for (size_t i = 0; rc == 0 && i < *n; i++)
		ids[i] = seal_key_id(&keys[i]);
	seal_wipe(keys, sizeof(keys));
	return rc;
}

struct inquiry {
	struct net *net;
	size_t n_pending; /* unanswered requests, plus 1 while sending */
};

struct request {
	struct inquiry *inquiry;
	struct gossip_reply *reply;
};

static void on_message(void *data, const struct net_from *from,
		       enum net_topic topic, const uint8_t *bytes, size_t len)
{
	(void)data, (void)from, (void)topic, (void)bytes, (void)len;
}

static size_t on_ask(void *data, const struct net_from *from,
		     const uint8_t *bytes, size_t len, uint8_t *answer,
		     size_t cap)
{
	(void)data, (void)from, (void)bytes, (void)len, (void)cap;
	*answer = 0;
	return 0;
}

static void on_send_failed(void *data, const struct gossip_addr *to)
{
	(void)data, (void)to;
}

static void on_log(void *data, int level, const char *line)
{
	(void)data, (void)level, (void)line;
}

static void on_closed(void *data)
{
	(void)data;
}

static void end_request(struct inquiry *q)
{
	assert(q->n_pending > 0);
	if (--q->n_pending == 0)
		net_close(q->net, on_closed, NULL);
}

static void on_answer(void *data, int rc, enum seal_reason reason,
		      const uint8_t *answer, size_t len)
{
	const struct request *a = data;

	if (rc == 0)
		gossip_lobby_get_reply(answer, len, a->reply);
	else if (rc == -EPROTO &&
		 (reason == SEAL_NO_KEY || reason == SEAL_FORGED ||
		  reason == SEAL_CLEAR))
		a->reply->kind = GOSSIP_OTHER_KEY;
	end_request(a->inquiry);
}

/* Store up to max addresses, and return their number. A node that does not run has no
 * address of its own, so those of both families count. */
static unsigned resolve(const char *text, struct gossip_addr *out, unsigned max)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	char host[ADDRESS_HOST_SIZE];
	struct addrinfo *found;
	uint16_t port;

	if (address_parse(text, out) == 0)
		return 1;
	if (address_split(text, host, &port) != 0 ||
	    getaddrinfo(host, NULL, &hints, &found) != 0)
		return 0;
	unsigned n = address_list(found, port, out, max);

	freeaddrinfo(found);
	return n;
}

static void query_all(const struct gossip_config *config, struct seal *seal,
		      struct gossip_reply *replies)
{
	struct request requests[GOSSIP_REPLIES_MAX];
	struct gossip_addr to[GOSSIP_REPLIES_MAX];
	unsigned n = 0;
	uint8_t question[LOBBY_QUESTION_MAX];
	size_t len = gossip_lobby_put_question(config, question);
	struct gossip_addr dummy;
	uv_loop_t loop;

	/* Resolve names before the loop's clock starts, so that slow DNS does not use
	 * up the timeout of the requests. */
	for (size_t i = 0; i < config->n_joins; i++) {
		/* Leave room for one address of each later entry. */
		unsigned n_later = (unsigned)(config->n_joins - 1 - i);
		unsigned end = n + resolve(config->joins[i], &to[n],
					   GOSSIP_REPLIES_MAX - n - n_later);

		while (n < end)
			replies[n++].join = i;
	}
	if (uv_loop_init(&loop) != 0)
		return;
	struct inquiry q = {.n_pending = 1,
			    .net = net_create(&(struct net_config){
				    .loop = &loop,
				    .lobby = seal,
				    .n_asks = GOSSIP_REPLIES_MAX,
				    .on_packet = on_message,
				    .on_message = on_message,
				    .on_ask = on_ask,
				    .on_send_failed = on_send_failed,
				    .on_log = on_log})};

	/* The protocol requires the sender's listening address. No peer connects back,
	 * so a dummy address will do. */
	address_parse("127.0.0.1:9", &dummy);
	net_set_self(q.net, &dummy);
	for (unsigned i = 0; i < n; i++) {
		requests[i] = (struct request){&q, &replies[i]};
		q.n_pending++;
		net_ask(q.net, &to[i], question, len, on_answer, &requests[i]);
	}
	end_request(&q);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_loop_close(&loop);
}

int gossip_inquire(const struct gossip_config *config,
		   struct gossip_reply replies[GOSSIP_REPLIES_MAX],
		   char errmsg[GOSSIP_ERRMSG_SIZE])
{
	const bool is_clear = config->seal == GOSSIP_CLEAR;
	struct seal_key keys[SEAL_KEYS_MAX];
	size_t n_keys = 0;

	assert(config->n_joins <= GOSSIP_INQUIRY_MAX);
	memset(replies, 0, GOSSIP_REPLIES_MAX * sizeof(*replies));
	struct seal *seal = seal_create(&(struct seal_config){
		.self = config->self,
		.boot = 1,
		.mode = is_clear ? SEAL_OFF : SEAL_REQUIRED,
		.peers_max = GOSSIP_REPLIES_MAX});

	if (seal == NULL)
		return gossip_refuse(errmsg, -EIO,
				     "libsodium cannot be initialized");
	int rc = keyring_load(config->key_file, keys, &n_keys, errmsg);

	for (size_t i = 0; rc == 0 && i < n_keys; i++)
		seal_add(seal, &keys[i]);
	seal_wipe(keys, sizeof(keys));
	if (rc == -ENOKEY && is_clear)
		rc = 0;
	if (rc == 0)
		query_all(config, seal, replies);
	seal_destroy(seal);
	return rc;
}
