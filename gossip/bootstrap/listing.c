/* SPDX-License-Identifier: MIT */
#include "gossip/bootstrap/listing.h"

static const struct listing_entry *find(const struct listing *l,
					uint64_t process)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->entries[i].process == process)
			return &l->entries[i];
	return NULL;
}

/* Return an entry of a whose node is certainly not in b, or NULL. */
static const struct listing_entry *find_extra(const struct listing *a,
					      const struct listing *b)
{
	if (b->is_partial || find(b, 0) != NULL)
		return NULL;
	for (size_t i = 0; i < a->n; i++)
		if (a->entries[i].process != 0 &&
		    find(b, a->entries[i].process) == NULL)
			return &a->entries[i];
	return NULL;
}

struct listing_difference listing_compare(const struct listing *own,
					  const struct listing *other)
{
	const struct listing_entry *e = find(other, 0);

	if (e != NULL)
		return (struct listing_difference){LISTING_WAITS, e->addr};
	e = find_extra(other, own);
	if (e != NULL)
		return (struct listing_difference){LISTING_INCLUDES, e->addr};
	e = find_extra(own, other);
	if (e != NULL)
		return (struct listing_difference){LISTING_OMITS, e->addr};
	return (struct listing_difference){.kind = LISTING_UNKNOWN};
}

void listing_put(const struct listing *l, struct bytes_out *out)
{
	size_t n = l->n < LISTING_SENT_MAX ? l->n : LISTING_SENT_MAX;

	bytes_put_u8(out, l->is_partial || n < l->n);
	bytes_put_u8(out, (uint8_t)n);
	for (const struct listing_entry *e = l->entries; e < l->entries + n;
	     e++) {
		bytes_put(out, e->addr.ip, sizeof(e->addr.ip));
		bytes_put_u16(out, e->addr.port);
		bytes_put_u64(out, e->process);
	}
}

void listing_get(struct bytes_in in, struct listing *out)
{
	static_assert(LISTING_MAX >= UINT8_MAX, "any count fits");
	out->is_partial = bytes_u8(&in) != 0;
	out->n = bytes_u8(&in);
	for (struct listing_entry *e = out->entries; e < out->entries + out->n;
	     e++) {
		bytes_copy(&in, e->addr.ip, sizeof(e->addr.ip));
		e->addr.port = bytes_u16(&in);
		e->process = bytes_u64(&in);
	}
	if (in.bad)
		*out = (struct listing){.is_partial = true};
}
