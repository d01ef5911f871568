/* SPDX-License-Identifier: MIT */
/* How much of each node's memory the keys take, and who may add to it.
 *
 * All keys together have a limit. Users other than root and the mount's owner
 * can fill half of it, and each of them a quarter. So no user can keep the
 * others from working, and all of them together leave room for root and the
 * owner. A user's share is computed from the records, so all replicas refuse
 * the same operations. Only operations that need more memory are refused, never
 * a finish. */
#include "ring/machine/machine_impl.h"

#include <errno.h>

#include "gossip/base/mem.h"

#define KEY_BYTES                                                              \
	256 /* of a key without name and note, its places in lists too */

struct user {
	uint32_t uid;
	uint64_t bytes;
	UT_hash_handle hh;
};

uint32_t memory_of(const struct ring_key *key)
{
	return KEY_BYTES + key->name_len + key->note_len +
	       extra_bytes(key->extra);
}

static uint64_t limit_of(const struct machine *k)
{
	uint32_t mib = k->memory_mib != 0 ? k->memory_mib : RING_MEMORY_MIB;

	return (uint64_t)mib << 20;
}

static struct user *find_user(const struct machine *k, uint32_t uid)
{
	struct user *u;

	HASH_FIND(hh, k->users, &uid, sizeof(uid), u);
	return u;
}

static void add(struct machine *k, uint32_t uid, uint32_t bytes)
{
	struct user *u = find_user(k, uid);

	if (u == NULL) {
		u = xcalloc(1, sizeof(*u));
		u->uid = uid;
		HASH_ADD(hh, k->users, uid, sizeof(u->uid), u);
	}
	u->bytes += bytes;
	k->memory += bytes;
}

static void subtract(struct machine *k, uint32_t uid, uint32_t bytes)
{
	struct user *u = find_user(k, uid);

	u->bytes -= bytes;
	k->memory -= bytes;
	if (uid == k->refused_uid)
		k->is_refused = false;
	if (u->bytes > 0)
		return;
	HASH_DEL(k->users, u);
	free(u);
}

void memory_count(struct machine *k, const struct machine_was *was,
		  const struct ring_key *key)
{
	uint32_t bytes = key != NULL ? memory_of(key) : 0;

	if (key != NULL && key->uid == was->uid && bytes == was->bytes)
		return;
	if (bytes > 0)
		add(k, key->uid, bytes);
	if (was->bytes > 0)
		subtract(k, was->uid, was->bytes);
}

/* Return how many bytes op adds to key, or takes for a new one. */
static uint64_t bytes_added(const struct entry_op *op,
			    const struct ring_key *key)
{
	uint64_t extra = extra_bytes_added(&op->args);

	if (key == NULL)
		return KEY_BYTES + op->name_len + op->note_len + extra;
	return extra + (op->note_len > key->note_len
				? op->note_len - key->note_len
				: 0);
}

bool memory_has_room(struct machine *k, const struct entry_op *op,
		     const struct ring_key *key)
{
	const struct user *u = find_user(k, op->uid);
	uint64_t bytes = bytes_added(op, key), limit = limit_of(k);
	uint64_t all = k->memory + bytes,
		 his = (u != NULL ? u->bytes : 0) + bytes;
	bool fits = bytes == 0 ||
		    (op->as_owner ? all <= limit
				  : all <= limit / 2 && his <= limit / 4);

	if (!fits) {
		k->is_refused = true;
		k->refused_uid = op->uid;
	}
	return fits;
}

int memory_set_limit(struct machine *k, const struct entry_op *op)
{
	if (!op->as_owner)
		return -EPERM;
	if (op->token == 0 || op->token > RING_MEMORY_MIB_MAX)
		return -EINVAL;
	k->memory_mib = (uint32_t)op->token;
	k->is_refused = false;
	return 0;
}

void machine_memory(const struct machine *k, struct ring_memory *out)
{
	const struct user *u =
		k->is_refused ? find_user(k, k->refused_uid) : NULL;

	*out = (struct ring_memory){.limit = limit_of(k),
				    .used = k->memory,
				    .is_refused = k->is_refused,
				    .refused_uid = k->refused_uid,
				    .refused_bytes = u != NULL ? u->bytes : 0};
}

void memory_finish(struct machine *k)
{
	struct user *u, *next;

	HASH_ITER (hh, k->users, u, next) {
		HASH_DEL(k->users, u);
		free(u);
	}
}
