/* SPDX-License-Identifier: MIT */
#include "gossip/records/grace.h"

#include <string.h>

#include "gossip/base/mem.h"

void grace_begin(struct grace **all, const struct model_view *value,
		 uint64_t now_us)
{
	struct grace *one = xcalloc(1, sizeof(*one) + value->key_len + 1 +
					       value->value_len);

	one->since_us = now_us;
	one->writer = value->source->id;
	one->counter = value->counter;
	one->len = value->value_len;
	one->bytes =
		memcpy(one->name + value->key_len + 1, value->value, one->len);
	memcpy(one->name, value->key, value->key_len);
	HASH_ADD_KEYPTR(hh, *all, one->name, value->key_len, one);
}

struct grace *grace_find(struct grace *all, const char *name, size_t len)
{
	struct grace *one = NULL;

	HASH_FIND(hh, all, name, len, one);
	return one;
}

uint64_t grace_due_us(const struct grace *all)
{
	return all != NULL ? all->since_us + MODEL_REMOVE_MS * UINT64_C(1000)
			   : UINT64_MAX;
}

void grace_end(struct grace **all, struct grace *one)
{
	if (one != NULL)
		HASH_DELETE(hh, *all, one);
	free(one);
}
