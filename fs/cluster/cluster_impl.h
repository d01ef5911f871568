/* SPDX-License-Identifier: MIT */
/* Declarations shared by the files of the cluster:
 *
 *	cluster.c        life cycle, the lobby, the ring's messages
 *	members.c        what is known about members, and what we publish */
#ifndef FS_CLUSTER_CLUSTER_IMPL_H
#define FS_CLUSTER_CLUSTER_IMPL_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/cluster/cluster.h"
#include "gossip/gossip.h"

/* A trait of which only lasting changes are published. */
struct lasting_trait {
	uint32_t value;	 /* as published */
	uint64_t due_ms; /* when a new value is published; 0: there is none */
};

struct cluster {
	struct gossip *gossip;
	struct cluster_config config;
	struct gossip_id id; /* id of the cluster, once known */
	struct ring_settings settings;
	uint32_t generation;
	unsigned level;	   /* the cluster's feature level */
	bool has_settings; /* other nodes may be admitted */
	struct cluster_self said;
	bool has_said;
	enum ring_stall stall; /* as published */
	bool is_full;	       /* as published */
	struct lasting_trait workers, listener;
	uint64_t say_ms;	/* earliest time of the next cluster_say() */
	int64_t origin_ms;	/* of the clock, as published; 0: none yet */
	uint64_t clock_epoch;	/* published with origin_ms */
	uint64_t clock_look_ms; /* when the clock is looked at again */
	bool is_watched;	/* on_member is called */
	void (*close_cb)(void *data);
	void *close_data;
};

/* Get the highest feature level that m understands, and publish our own. */
unsigned cluster_level_of(const struct gossip *g,
			  const struct gossip_member *m);
void cluster_say_level(struct cluster *c);

#endif
