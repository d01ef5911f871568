/* SPDX-License-Identifier: MIT */
/* Values and logs as gossip/ hands them to the layers above, which show them as
 * the files of model/ and events/. */
#ifndef GOSSIP_BASE_SHOWN_H
#define GOSSIP_BASE_SHOWN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/id.h"

#define GOSSIP_VALUE_MAX  (64u << 10)
#define GOSSIP_EVENT_MAX  (8u << 10)
#define GOSSIP_RETAIN_MAX 100000
#define GOSSIP_TOPICS_MAX 4096
/* Bytes of all values, and of all events. New ones may fill three quarters of
 * that, and the values of one member a quarter. */
#define GOSSIP_VALUES_MAX ((uint64_t)256 << 20)
#define GOSSIP_KEYS_MAX	  8   /* secret keys of a cluster */
#define GOSSIP_TOPIC_MAX  253 /* bytes in a new name; leaves room for ".1" */

struct gossip_value {
	const char *name; /* not terminated; all pointers are borrowed until
			   * the next call */
	size_t name_len;
	const void *bytes;
	size_t len;
	struct gossip_id writer;
	uint64_t version; /* rises with each change */
};

/* A log of events. */
struct gossip_log {
	uint64_t id;	   /* never reused, not even after a restart */
	const char *topic; /* borrowed until the next turn; NULL: the topic is
			 * gone, and the log is only held for a reader */
	bool is_former;
	const char *text; /* borrowed until the next turn; only grows */
	size_t len;
	uint64_t changed_us; /* wall clock */
	uint32_t retain;     /* how many lines it may have */
};

enum gossip_topic {
	GOSSIP_TOPIC_MADE,
	GOSSIP_TOPIC_ADDED,   /* lines were added */
	GOSSIP_TOPIC_ROTATED, /* the log became the former one; a
			       * new one began */
	GOSSIP_TOPIC_FORMER,  /* a former log has appeared */
	GOSSIP_TOPIC_GONE
};

#endif
