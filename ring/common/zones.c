/* SPDX-License-Identifier: MIT */
#include "ring/common/zones.h"

#include <string.h>

#include "gossip/base/util.h"

/* Returns n_zones if the zone is unknown. */
static size_t find_zone_index(const struct zones *z, const char *name)
{
	size_t i = 0;

	while (i < z->n_zones && strcmp(z->items[i].name, name) != 0)
		i++;
	return i;
}

void zones_add(struct zones *z, const char *name)
{
	size_t i = find_zone_index(z, name);

	z->n_nodes++;
	if (i == ZONES_MAX)
		return;
	if (i == z->n_zones)
		z->items[z->n_zones++].name = name;
	z->items[i].n_nodes++;
}

size_t zones_count(const struct zones *z, const char *name)
{
	size_t i = find_zone_index(z, name);

	return i < z->n_zones ? z->items[i].n_nodes : 0;
}

bool zones_is_underused(const struct zones *z, const char *name)
{
	size_t n = zones_count(z, name);

	for (size_t i = 0; i < z->n_zones; i++)
		if (z->items[i].n_nodes >= n + 2)
			return true;
	return false;
}

/* Can n_voters be chosen so that each zone has only a minority of them? */
static bool can_spread(const struct zones *z, size_t n_voters)
{
	size_t n = 0;

	for (size_t i = 0; i < z->n_zones; i++)
		n += least(z->items[i].n_nodes, n_voters / 2);
	return n >= n_voters;
}

bool zones_prefer_three(const struct zones *z)
{
	return can_spread(z, 3) && !can_spread(z, 5);
}
