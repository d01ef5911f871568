/* SPDX-License-Identifier: MIT */
/* The part of a fake gossip that fs/values/awaited.c calls: no value is ever missing. */
#ifndef TESTS_UNIT_VALUES_FAKE_VERSIONS_H
#define TESTS_UNIT_VALUES_FAKE_VERSIONS_H

#include "gossip/gossip.h"

bool gossip_values_tell(struct gossip *g)
{
	(void)g;
	return true;
}

bool gossip_values_want(struct gossip *g, const struct gossip_id *writer,
			struct values_version version)
{
	(void)g;
	(void)writer;
	(void)version;
	return true;
}

uint64_t gossip_value_grace_us(const struct gossip *g, const char *name)
{
	(void)g;
	(void)name;
	return UINT64_MAX;
}

bool gossip_values_are_arriving(const struct gossip *g)
{
	(void)g;
	return false;
}

void gossip_values_fetch(struct gossip *g, const struct gossip_id *from)
{
	(void)g;
	(void)from;
}

bool gossip_find(const struct gossip *g, const struct gossip_id *id,
		 struct gossip_member *out)
{
	(void)g;
	(void)id;
	(void)out;
	return false;
}

#endif
