/* SPDX-License-Identifier: MIT */
/* The keeper maintains a batch on a host, even while no caller is connected. It
 * runs workers as the batch's state requires (state.h), restarts a daemon that
 * has died, and removes the work directory (workdir.h) once the batch is
 * abandoned. */
#ifndef FS_CLI_BATCH_AGENT_KEEPER_H
#define FS_CLI_BATCH_AGENT_KEEPER_H

/* Start the keeper, unless it is running. node_dir is workdir, or the directory
 * of the `up` node if the batch uses that node. */
void keeper_start(const char *workdir, const char *node_dir, const char *queue);

/* Make the keeper reread the batch's state immediately. */
void keeper_wake(const char *workdir);

/* Return 126 or 127 if the worker has exited because it cannot start the program,
 * and otherwise 0. No worker runs then, until keeper_forget_unable(). */
unsigned keeper_unable_status(const char *workdir);
void keeper_forget_unable(const char *workdir);

/* Stop the commands, and wait until they have ended. */
void keeper_pause(const char *workdir);

/* Like keeper_pause(), but do not wait. */
void keeper_begin_pause(const char *workdir);

/* If the batch is paused, wait until its commands have ended. Meanwhile, call on_wait
 * about once a second, unless it is NULL. */
void keeper_await_paused(const char *workdir, void (*on_wait)(void *data),
			 void *data);

/* Closing the batch's queue pauses the batch on all hosts, including those that
 * are unreachable now. A queue that the user has named in the ring of `up` may
 * have other users, so it is left alone, and never counts as closed. Call these
 * only while the node is ready. */
void keeper_set_closed(const char *workdir, const char *queue, bool is_closed);
bool keeper_is_closed(const char *workdir, const char *queue);

/* Stop the commands and the keeper, but not the node. */
void keeper_stop(const char *workdir);

/* Move a batch from STATE_FAILED to STATE_KEPT: stop its keeper and node, but
 * keep the results. Returns false if the node did not stop. */
bool keeper_keep_for_retry(const char *workdir);

/* Move a batch from STATE_KEPT to STATE_NEW, deleting its node's state. */
void keeper_reset(const char *workdir);

/* Stop the keeper and the node, and remove the work directory and the base
 * files. Returns whether everything was removed. */
bool keeper_remove_batch(const char *workdir);

/* Remove the batches beside workdir that use the node in node_dir and have no caller.
 * Their queues stay, for the other hosts. Returns whether that succeeded. */
bool keeper_remove_guest_batches(const char *workdir, const char *node_dir);

/* Remove this user's other batch directories next to workdir if they have expired
 * and have no keeper: those that are KEPT, or were left by a reboot. */
void keeper_remove_expired(const char *workdir);

#endif
