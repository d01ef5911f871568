/* SPDX-License-Identifier: MIT */
/* The inotify events that a change of a topic raises in events/. */
#include <stdio.h>
#include <string.h>

#include "fs/values/dirs.h"
#include "fs/vfs/vfs.h"

void tree_on_topic(struct tree *t, const char *topic, enum gossip_topic news)
{
	char former[RING_NAME_MAX + 3];

	tree_touch(t, TREE_EVENTS);
	snprintf(former, sizeof(former), "%s.1", topic);
	if (news == GOSSIP_TOPIC_MADE)
		tree_post(t, TREE_EVENTS, topic, HERALD_CREATE);
	if (news == GOSSIP_TOPIC_ADDED || news == GOSSIP_TOPIC_ROTATED)
		tree_post(t, TREE_EVENTS, topic, HERALD_MODIFY);
	if (news == GOSSIP_TOPIC_GONE)
		tree_post(t, TREE_EVENTS, topic, HERALD_DELETE);
	if (strlen(former) > RING_NAME_MAX)
		return;
	if (news == GOSSIP_TOPIC_FORMER || news == GOSSIP_TOPIC_ROTATED)
		tree_post(t, TREE_EVENTS, former, HERALD_CREATE);
	if (news == GOSSIP_TOPIC_GONE)
		tree_post(t, TREE_EVENTS, former, HERALD_DELETE);
}
