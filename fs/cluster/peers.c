/* SPDX-License-Identifier: MIT */
#include "fs/cluster/peers.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/log/log.h"
#include "gossip/base/fields.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

/* The facts whose changes are reported as events. Those that change with every
 * packet or claim are not. */
struct told {
	enum member_state state;
	uint64_t incarnation, weight, n_vnodes, tags_hash;
	char address[PEER_ADDR_SIZE];
};

struct entry {
	struct gossip_id id;
	uint64_t number;
	uint64_t since_us;
	uint64_t epoch;
	uint32_t node;
	char *name;  /* "" if it cannot be a file name */
	char *shown; /* NULL: not decided yet */
	struct told told, now;
	bool is_new, is_there;
	bool was_saved; /* the previous process has shown this name */
	UT_hash_handle by_id, by_number, by_shown;
};

struct peers {
	struct entry *ids;     /* in order of arrival */
	struct entry *numbers; /* in order of arrival */
	struct entry *shown;
	uint64_t last_number;
	void (*on_event)(void *data, const char *shown, enum peers_event event);
	void *data;
};

const char *peers_flaw(const char *name)
{
	if (name[0] == '\0')
		return "must not be empty";
	if (strlen(name) > RING_NAME_MAX)
		return "must not be longer than 255 bytes";
	if (name[0] == '.')
		return "must not begin with a dot";
	if (strchr(name, '/') != NULL)
		return "must not have a slash";
	if (strcmp(name, "self") == 0)
		return "is reserved for the link peers/self";
	for (const char *p = name; *p != '\0'; p++)
		if ((unsigned char)*p <= ' ' || *p == 0x7f)
			return "must not have spaces or control characters";
	return NULL;
}

static bool is_tag_letter(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
	       (c >= '0' && c <= '9') || c == '-' || c == '_';
}

const char *peers_tag_flaw(const char *text, size_t len, struct peer_tag *out)
{
	size_t n = 0;

	while (n < len && is_tag_letter(text[n]))
		n++;
	if (n == 0 || len < n + 2 || text[n] != '=')
		return "must be NAME=VALUE, where NAME consists of letters, "
		       "digits, - and _";
	if (len > PEER_TAG_MAX)
		return "must not be longer than 256 bytes";
	for (size_t i = n + 1; i < len; i++)
		if (text[i] <= ' ' || text[i] > '~')
			return "must be printable ASCII without spaces";
	*out = (struct peer_tag){text, len, n};
	return NULL;
}

const char *peers_reach_name(enum peer_reach reach)
{
	static const char *const names[] = {
		[PEER_NOT] = "",
		[PEER_BOTH] = "both",
		[PEER_UDP] = "udp",
		[PEER_TCP] = "tcp",
	};

	return names[reach];
}

const char *peers_stall_name(enum ring_stall stall)
{
	static const char *const names[] = {
		[RING_STALL_NONE] = "",
		[RING_STALL_UNKNOWN] = "unknown",
		[RING_STALL_SILENT] = "unreachable",
		[RING_STALL_FAILED] = "disk-failed",
		[RING_STALL_HUNG] = "disk-slow",
		[RING_STALL_FULL] = "disk-full",
		[RING_STALL_DAMAGED] = "disk-failed",
	};

	return names[stall];
}

const char *peers_role_name(enum ring_role role)
{
	switch (role) {
	case RING_ROLE_VOTER:
		return "voter";
	case RING_ROLE_STANDBY:
	case RING_ROLE_SPARE:
		return "standby";
	case RING_ROLE_NONE:
		break;
	}
	return "";
}

/* ---- Names ---- */

static bool lives(const struct entry *e)
{
	return e->now.state == MEMBER_ALIVE || e->now.state == MEMBER_SUSPECT;
}

static struct entry *who_shows(const struct peers *p, const char *shown)
{
	struct entry *e;

	HASH_FIND(by_shown, p->shown, shown, strlen(shown), e);
	return e;
}

static bool has_own_name(const struct entry *e)
{
	return e->shown != NULL && strcmp(e->shown, e->name) == 0;
}

static void drop_shown_name(struct peers *p, struct entry *e)
{
	if (e->shown == NULL)
		return;
	HASH_DELETE(by_shown, p->shown, e);
	p->on_event(p->data, e->shown, PEERS_DELETE);
	free(e->shown);
	e->shown = NULL;
}

/* Takes shown. */
static void give_name(struct peers *p, struct entry *e, char *shown)
{
	assert(e->shown == NULL && who_shows(p, shown) == NULL);
	e->shown = shown;
	HASH_ADD_KEYPTR(by_shown, p->shown, e->shown, strlen(e->shown), e);
	p->on_event(p->data, e->shown, PEERS_CREATE);
	e->told = e->now; /* whoever gets the event reads the current facts */
}

/* Return NAME~ with n hex digits of the id. If another member really has that
 * name, again adds a number. The result has at most 255 bytes. */
static char *other_name(const struct entry *e, int n, unsigned again)
{
	char hex[GOSSIP_ID_SIZE], tail[64];

	gossip_id_text(&e->id, hex);
	int len = snprintf(tail, sizeof(tail), "~%.*s", n, hex);
	if (again > 0)
		len += snprintf(tail + len, sizeof(tail) - (size_t)len, "-%u",
				again);
	return xasprintf("%.*s%s", RING_NAME_MAX - len, e->name, tail);
}

static void give_other_name(struct peers *p, struct entry *e)
{
	char *shown = other_name(e, 8, 0);

	for (unsigned again = 0; who_shows(p, shown) != NULL; again++) {
		free(shown);
		shown = other_name(e, 2 * sizeof(e->id.b), again);
	}
	if (e->name[0] == '\0')
		log_warning(
			"the name of a member is not valid for a file; it is "
			"shown as peers/%s",
			shown);
	else if (lives(e))
		log_warning("two members have the name %s; the other one is "
			    "shown as peers/%s",
			    e->name, shown);
	else
		log_info("a former member named %s is shown as peers/%s",
			 e->name, shown);
	give_name(p, e, shown);
}

/* Of two dead members, the one that came up last has the name. So all nodes mean
 * the same member by it, in whatever order they have learned of the two. */
static bool outranks(const struct entry *e, const struct entry *owner)
{
	return !lives(owner) && (lives(e) || e->epoch > owner->epoch);
}

/* Return whether e can have the name it has chosen. If a member that it
 * outranks has it, that member loses it. */
static bool win_name(struct peers *p, const struct entry *e)
{
	struct entry *owner = who_shows(p, e->name);

	if (owner == NULL)
		return true;
	/* Another member may really be called NAME~XXXXXXXX. */
	if (!outranks(e, owner) || !has_own_name(owner))
		return false;
	drop_shown_name(p, owner); /* peers_end() gives it another */
	return true;
}

/* Returns true if a name has changed, so that another one may have become
 * free. */
static bool settle_name(struct peers *p, struct entry *e)
{
	if (e->name[0] == '\0' || has_own_name(e) || !win_name(p, e))
		return false;
	drop_shown_name(p, e);
	give_name(p, e, xstrdup(e->name));
	return true;
}

/* Give the members their own names where possible, living members first. This
 * terminates, since a name only passes to a member that outranks its owner. */
static void settle_names(struct peers *p)
{
	struct entry *e, *next;
	bool again = true;

	while (again) {
		again = false;
		HASH_ITER (by_id, p->ids, e, next)
			if (lives(e))
				again |= settle_name(p, e);
		HASH_ITER (by_id, p->ids, e, next)
			again |= settle_name(p, e);
	}
}

/* ---- Filling the table ---- */

static uint64_t hash_tags(const struct peer *peer)
{
	uint64_t hash = peer->n_tags;

	for (uint32_t i = 0; i < peer->n_tags; i++)
		hash = XXH3_64bits_withSeed(peer->tags[i].text,
					    peer->tags[i].len, hash);
	return hash;
}

struct peers *peers_create(void)
{
	return xcalloc(1, sizeof(struct peers));
}

static void remove_entry(struct peers *p, struct entry *e)
{
	HASH_DELETE(by_id, p->ids, e);
	HASH_DELETE(by_number, p->numbers, e);
	free(e->name);
	free(e);
}

static void no_event(void *data, const char *shown, enum peers_event event)
{
	(void)data;
	(void)shown;
	(void)event;
}

void peers_destroy(struct peers *p)
{
	struct entry *e, *next;

	if (p == NULL)
		return;
	p->on_event = no_event;
	HASH_ITER (by_id, p->ids, e, next) {
		drop_shown_name(p, e);
		remove_entry(p, e);
	}
	free(p);
}

void peers_begin(struct peers *p)
{
	struct entry *e, *next;

	HASH_ITER (by_id, p->ids, e, next)
		e->is_there = false;
}

static struct entry *entry_of(struct peers *p, const struct gossip_id *id)
{
	struct entry *e;

	HASH_FIND(by_id, p->ids, id, sizeof(*id), e);
	if (e != NULL)
		return e;
	e = xcalloc(1, sizeof(*e));
	e->id = *id;
	e->number = ++p->last_number;
	HASH_ADD(by_id, p->ids, id, sizeof(e->id), e);
	HASH_ADD(by_number, p->numbers, number, sizeof(e->number), e);
	return e;
}

void peers_put(struct peers *p, const struct peer *peer)
{
	struct entry *e = entry_of(p, &peer->id);

	if (e->is_there)
		return;
	e->is_there = true;
	e->node = peer->node;
	e->epoch = peer->epoch;
	if (e->since_us == 0 || e->now.state != peer->state ||
	    e->now.incarnation != peer->incarnation)
		e->since_us = peer->since_us;
	e->now = (struct told){.state = peer->state,
			       .incarnation = peer->incarnation,
			       .weight = peer->weight,
			       .n_vnodes = peer->n_vnodes,
			       .tags_hash = hash_tags(peer)};
	snprintf(e->now.address, sizeof(e->now.address), "%s", peer->address);
	const char *name = peers_flaw(peer->name) == NULL ? peer->name : "";
	if (e->name == NULL || strcmp(e->name, name) != 0) {
		/* peers_end() removes the old name, where this can be
		 * reported. */
		free(e->name);
		e->name = xstrdup(name);
		e->is_new = true;
	}
}

static bool is_told(const struct told *a, const struct told *b)
{
	return a->state == b->state && a->incarnation == b->incarnation &&
	       a->weight == b->weight && a->n_vnodes == b->n_vnodes &&
	       a->tags_hash == b->tags_hash &&
	       strcmp(a->address, b->address) == 0;
}

void peers_end(struct peers *p,
	       void (*on_event)(void *data, const char *shown,
				enum peers_event event),
	       void *data)
{
	struct entry *e, *next;

	p->on_event = on_event;
	p->data = data;
	HASH_ITER (by_id, p->ids, e, next) {
		if (!e->is_there || e->is_new)
			drop_shown_name(p, e);
		if (!e->is_there)
			remove_entry(p, e);
		else
			e->is_new = false;
	}
	settle_names(p);
	HASH_ITER (by_id, p->ids, e, next) {
		if (e->shown == NULL)
			give_other_name(p, e);
		if (is_told(&e->now, &e->told))
			continue;
		e->told = e->now;
		on_event(data, e->shown, PEERS_MODIFY);
	}
}

/* ---- Upgrades ---- */

#define TAG_MEMBER 1 /* the name of its file | hash_told() u64 */

static uint64_t hash_told(const struct told *t)
{
	const uint64_t numbers[] = {t->state, t->incarnation, t->weight,
				    t->n_vnodes, t->tags_hash};

	return XXH3_64bits_withSeed(t->address, strlen(t->address),
				    XXH3_64bits(numbers, sizeof(numbers)));
}

void peers_save(const struct peers *p, struct buf *out)
{
	struct buf member = {0};

	for (const struct entry *e = p->ids; e != NULL; e = e->by_id.next) {
		buf_string(&member, e->shown);
		buf_u64(&member, hash_told(&e->told));
		field_put_nested(out, TAG_MEMBER, &member);
	}
	free(member.base);
}

static void compare_member(struct peers *p, struct bytes_in *saved)
{
	char *shown = buf_string_of(saved);
	struct entry *e = who_shows(p, shown);

	if (e != NULL) {
		e->was_saved = true;
		if (bytes_u64(saved) != hash_told(&e->told))
			p->on_event(p->data, shown, PEERS_MODIFY);
	} else if (peers_flaw(shown) == NULL) {
		p->on_event(p->data, shown, PEERS_DELETE);
	}
	free(shown);
}

void peers_report_since(struct peers *p, struct bytes_in *saved)
{
	for (struct field f; field_next(saved, &f);)
		if (f.tag == TAG_MEMBER)
			compare_member(p, &f.value);
	for (const struct entry *e = p->ids; e != NULL; e = e->by_id.next)
		if (!e->was_saved)
			p->on_event(p->data, e->shown, PEERS_CREATE);
}

/* ---- Lookups ---- */

static bool give_line(const struct entry *e, struct peers_line *out)
{
	if (e != NULL)
		*out = (struct peers_line){e->number, e->id, e->node,
					   e->since_us, e->shown};
	return e != NULL;
}

bool peers_next(const struct peers *p, uint64_t *cursor, struct peers_line *out)
{
	const struct entry *e = p->numbers;

	if (*cursor != 0) {
		HASH_FIND(by_number, p->numbers, cursor, sizeof(*cursor), e);
		assert(e != NULL);
		e = e->by_number.next;
	}
	if (e != NULL)
		*cursor = e->number;
	return give_line(e, out);
}

bool peers_by_name(const struct peers *p, const char *shown,
		   struct peers_line *out)
{
	return give_line(who_shows(p, shown), out);
}

bool peers_by_number(const struct peers *p, uint64_t number,
		     struct peers_line *out)
{
	const struct entry *e;

	HASH_FIND(by_number, p->numbers, &number, sizeof(number), e);
	return give_line(e, out);
}

bool peers_by_id(const struct peers *p, const struct gossip_id *id,
		 struct peers_line *out)
{
	const struct entry *e;

	HASH_FIND(by_id, p->ids, id, sizeof(*id), e);
	return give_line(e, out);
}
