/* SPDX-License-Identifier: MIT */
/* Requests of users. */
#include "fs/cluster/cluster_impl.h"

#include <stdio.h>
#include <string.h>

int cluster_join(struct cluster *c, const char *addr)
{
	return gossip_join(c->gossip, addr);
}

const char *cluster_waits(const struct cluster *c, bool *is_proved)
{
	return gossip_join_waits(c->gossip, is_proved);
}

bool cluster_is_unsure(const struct cluster *c)
{
	return gossip_join_is_unsure(c->gossip);
}

void cluster_leave(struct cluster *c)
{
	gossip_leave(c->gossip);
}

int cluster_forget(struct cluster *c, const struct gossip_id *id)
{
	return gossip_forget(c->gossip, id);
}

int cluster_key_add(struct cluster *c, const char *line, bool by_hand)
{
	uint64_t id;

	return gossip_key_add(c->gossip, line, by_hand, &id);
}

int cluster_key_use(struct cluster *c, uint64_t id)
{
	return gossip_key_use(c->gossip, id);
}

int cluster_key_remove(struct cluster *c, uint64_t id)
{
	return gossip_key_remove(c->gossip, id);
}

int cluster_keygen(const char *path, char errmsg[RING_ERRMSG_SIZE])
{
	char text[GOSSIP_KEYFILE_SIZE];

	if (path != NULL)
		return gossip_keygen_file(path, errmsg);
	int rc = gossip_keygen(text);
	if (rc == 0)
		fputs(text, stdout);
	else
		snprintf(errmsg, RING_ERRMSG_SIZE, "no random numbers: %s",
			 strerror(-rc));
	explicit_bzero(text, sizeof(text));
	return rc;
}
