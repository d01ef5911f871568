/* SPDX-License-Identifier: MIT */
/* Facts made by hand, and their texts. */
#ifndef TESTS_UNIT_STATUS_FACTS_RIG_H
#define TESTS_UNIT_STATUS_FACTS_RIG_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/status/facts.h"
#include "gossip/base/util.h"
#include "tests/unit/check.h"

/* A cluster of n nodes that share 64 vnodes; free_nodes() releases it. */
static inline struct facts make_facts(uint32_t n)
{
	static const struct ring_queue top = {.id = RING_TOP};
	struct facts f = {
		.top = {.queue = &top, .state = "idle"},
		.version = "1.2.3",
		.mountpoint = "/srv/ring",
		.address = "127.0.0.1:7400",
		.pid = 4711,
		.events = {.claims = 3, .takes = 1, .changes = 9},
		.memory = {.limit = (uint64_t)4 << 30, .used = 1 << 20},
		.settings = {.vnodes = 64,
			     .claims = RING_CLAIMS_OWNER,
			     .lease_ms = 1500,
			     .calm_ms = 500,
			     .max_attempts = 5,
			     .keep_s = 604800},
		.n_nodes = n,
		.counts = {7, 3, 2, 1, 1},
		.herald = {.announced = 12, .pid = 4712},
	};

	f.status = (struct ring_status){
		.health = RING_READY,
		.term = 2,
		.index = 41,
		.epoch = 1,
		.n_voters = n > 3 ? 3 : n,
		.n_tolerated = n >= 3,
		.log_bytes = 8192,
		.n_entries = 41,
		.n_syncs = 40,
		.leader = n ? 0 : RING_NONE,
	};
	strcpy(f.status.reason, "All is well.");
	f.self = n ? 0 : RING_NONE;
	f.hash = 0x1f;
	f.n_standbys = n > 3 ? n - 3 : 0;
	f.nodes = xcalloc(n + 1, sizeof(f.nodes[0]));
	f.owners = xcalloc(64, sizeof(f.owners[0]));
	for (uint32_t i = 0; i < n; i++) {
		struct ring_node *node = xcalloc(1, sizeof(*node));
		snprintf(node->name, sizeof(node->name), "node%" PRIu32, i);
		node->id.b[0] = 0xab;
		node->id.b[15] = (uint8_t)i;
		node->boot = 5;
		node->up_us = 1795236297123456;
		node->weight = 100;
		node->n_vnodes = 64 / n + (i < 64 % n);
		node->n_keys = i + 3;
		node->up = true;
		node->index = i;
		f.nodes[i] = node;
	}
	for (uint32_t v = 0; v < 64; v++)
		f.owners[v] = n ? f.nodes[v % n] : NULL;
	return f;
}

/* Fill in what the tree derives from the nodes. Call it after all renaming. */
static inline void make_peers(struct facts *f)
{
	free(f->peers);
	f->n_peers = f->n_nodes;
	f->peers = xcalloc(f->n_nodes + 1, sizeof(f->peers[0]));
	for (uint32_t i = 0; i < f->n_nodes; i++) {
		const struct ring_node *node = f->nodes[i];

		f->peers[i] = (struct peer){
			.id = node->id,
			.name = node->name,
			.shown = node->name,
			.state = node->up ? MEMBER_ALIVE : MEMBER_DEAD,
			.boot = node->boot,
			.since_us = node->up_us,
			.weight = node->weight,
			.n_vnodes = node->n_vnodes,
			.n_keys = node->n_keys,
			.node = i,
			.is_self = i == f->self,
		};
	}
}

/* Fill in what gossip adds. */
static inline void make_gossip(struct facts *f)
{
	static const char *const reasons[] = {"no key", "replayed"};

	f->has_gossip = true;
	f->gossip = (struct cluster_stats){
		.seal = "sealed", .n_alive = 2, .n_dead = 1, .n_packets_in = 9};
	f->gossip.cluster.b[0] = 0xcd;
	for (size_t i = 0; i < 2; i++) {
		f->gossip.refused[i].reason = reasons[i];
		f->gossip.refused[i].n = i + 4;
	}
	f->gossip.n_keys = 2;
	f->gossip.keys = xcalloc(2, sizeof(f->gossip.keys[0]));
	f->gossip.keys[0] = (struct cluster_key){.id = 0x1f, .is_used = true};
	f->gossip.keys[1] = (struct cluster_key){.id = 0x2f, .n_lack = 3};
}

static inline void free_facts(struct facts *f)
{
	for (uint32_t i = 0; i < f->n_nodes; i++)
		free((void *)(uintptr_t)f->nodes[i]);
	facts_finish(f);
}

static inline void rename_node(struct facts *f, uint32_t i, const char *name)
{
	struct ring_node *node = (struct ring_node *)(uintptr_t)f->nodes[i];

	snprintf(node->name, sizeof(node->name), "%s", name);
}

static inline const char *word_of(const struct facts *f)
{
	struct health h;

	facts_health(f, &h);
	const char *word = health_word(&h);

	health_finish(&h);
	return word;
}

/* The text of status/NAME; free() releases it. */
static inline char *render(const struct facts *f, const char *name)
{
	for (const struct facts_file *file = facts_files; file->name; file++) {
		if (strcmp(file->name, name) != 0)
			continue;
		struct text x = {0};
		file->render(f, &x);
		text_add(&x, "", 1);
		return x.base;
	}
	check(false, "no file %s", name);
	return NULL;
}

static inline void is(const struct facts *f, const char *name, const char *want)
{
	char *got = render(f, name);

	check(strcmp(got, want) == 0, "%s: \"%s\", want \"%s\"", name, got,
	      want);
	free(got);
}

#endif
