/* SPDX-License-Identifier: MIT */
/* Takes a node of `up` out of its ring, before `down --remove` deletes it.
 *
 * A stopped voter is started for that. Its own records cannot show that the
 * other voters still exist, but a confirmed `ringfs leave` does. */
#ifndef FS_CLI_BATCH_HOSTS_DEPARTURE_H
#define FS_CLI_BATCH_HOSTS_DEPARTURE_H

struct text;

struct departure {
	const char *dir; /* the node's directory */
	/* Called every second while the node starts. After a reboot, that takes
	 * as long as the ring's lease. */
	void (*on_wait)(void *data);
	void *data;
};

/* Make the node leave its ring. Returns false, with the reason and a
 * remedy in why, if the node stays. If it was stopped, it is then stopped again. */
bool departure_leave(const struct departure *d, struct text *why);

#endif
