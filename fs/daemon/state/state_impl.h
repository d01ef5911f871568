/* SPDX-License-Identifier: MIT */
/* Declarations shared by the files of the state:
 *
 *	migrate.c  converts a state of release a6dedb8
 *	repair.c   examines a damaged state, and sets files aside
 *	bootstrap.c  creates a cluster by agreement with other nodes
 *	state.c          identity, number of starts, place
 *	damaged.c  keeps the files that a state gives up
 *	restore.c  fills an empty state from a backup
 *	peers.c    the way back to a cluster
 *	dir.c      the directory and its lock
 *	file.c     the small files: format, reading and replacing */
#ifndef FS_DAEMON_STATE_STATE_IMPL_H
#define FS_DAEMON_STATE_STATE_IMPL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/daemon/state/state.h"

#define FILE_MAX 256 /* in bytes; none of our files is longer */

#define STATE_MIGRATING "migrating"
#define STATE_REJOIN	"rejoin"
#define STATE_RESTORED	"restored"
#define STATE_VOTE	"vote"

/* A state that is being opened. */
struct opening {
	const char *dir; /* as given by the user */
	const struct state_wish *wish;
	int fd;
	bool is_unserved;      /* the node made its cluster, but never served */
	struct backup *backup; /* read from wish->restore, or NULL */
	char *errmsg;
	enum state_remedy *remedy; /* gives the remedy for an error, or NULL */
};

/* Write a message to o->errmsg and return rc. */
int state_refuse(const struct opening *o, int rc, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* The same, for an error that has a remedy. */
int state_refuse_with(const struct opening *o, enum state_remedy remedy, int rc,
		      const char *format, ...)
	__attribute__((format(printf, 4, 5)));
int state_refuse_file(const struct opening *o, int rc, const char *name);

/* ---- state.c ---- */

/* Read DIR/identity into s. As state_load(). */
int state_read_identity(struct opening *o, struct state *s);
int state_write_identity(const struct opening *o, const struct state *s);
/* Give an empty state a new cluster, and write its identity. */
int state_found(const struct opening *o, struct state *s);
/* Read DIR/boot; 0 in a state that has never run. 0, or an error with a
 * message. */
int state_read_boot(const struct opening *o, uint32_t *out);
int state_write_boot(const struct opening *o, uint32_t boot);
bool state_was_moved(const struct opening *o);

/* ---- peers.c ---- */

/* These two add to out what the file has, if it exists. */
void state_read_rejoin(const struct opening *o, struct state_peers *out);
void state_read_member(const char *dir, struct state_peers *out);
int state_write_rejoin(const struct opening *o, const struct state_peers *p);
/* Refuse to found a cluster on a machine that has one, unless that is wished. */
int state_check_member(const struct opening *o);

/* ---- restore.c ---- */

/* Record that the cluster came from wish->restore. */
int state_mark_restored(const struct opening *o);
/* Check that a state which has served came from wish->restore. */
int state_check_restored(const struct opening *o);
/* Make a new folder DIR/damaged-N, whose path the caller frees. Returns its
 * descriptor. */
int state_make_aside(const struct opening *o, char **path);
/* Return whether there is such a folder. */
bool state_has_aside(const struct opening *o);
/* Move a file, if it exists, into that folder, durably. */
int state_move_file(const struct opening *o, int to, const char *name);
/* Do both. */
int state_move_aside(const struct opening *o, const char *name, char **aside);

/* Read the backup for an empty state. */
int state_read_backup(struct opening *o);
/* Write it into the state s, whose identity and number of starts are on disk. */
int state_restore(const struct opening *o, const struct state *s);
/* Remove what that has written, if anything. 0 or a negative errno, without a
 * message. */
int state_remove_restored(const struct opening *o);

/* ---- dir.c ---- */

/* Make the directory if it is missing, and open it as o->fd. */
int state_open_dir(struct opening *o);
/* Check that no other user can change the contents. */
int state_check_owner(const struct opening *o);
/* Open a state that must exist as o->fd, which is negative or to be closed. */
int state_open_existing(struct opening *o);
bool state_has(const struct opening *o, const char *name);
/* Return whether the state is of release a6dedb8, or is being converted. */
bool state_is_old(const struct opening *o);
/* Refuse such a state, and name the command that converts it. */
int state_refuse_old(const struct opening *o);
/* Remove name with all that is in it, if it exists. 0 or a negative errno,
 * without a message. */
int state_remove_tree(const struct opening *o, const char *name);
/* Lock the directory. Returns the descriptor that holds the lock. */
int state_take_lock(const struct opening *o);
/* Keep systemd-tmpfiles from deleting old files of the state until state_close(). It
 * skips a directory that is locked with flock(2); see "Age" in tmpfiles.d(5). */
void state_guard(const struct opening *o, struct state *s);

/* ---- file.c ---- */

/* Read a whole file. 0; -EFBIG: it is too long to be one of ours; ... */
int state_read_file(int dir_fd, const char *name, char out[FILE_MAX],
		    size_t *len);
/* Replace a file. After a crash at any moment, either the old or the new one is
 * there. */
int state_replace_file(int dir_fd, const char *name, const char *bytes,
		       size_t n);
/* Return the first of names that exists, or NULL. */
const char *state_first_of(int dir_fd, const char *const names[]);

struct scan {
	const char *bytes;
	size_t len, at; /* at: current position; when bad, that of the error */
	bool bad;
};

/* Each of these parses a required item. If it is missing, s is bad from then
 * on. */
void scan_word(struct scan *s, const char *word);
uint64_t scan_hex(struct scan *s, int n_digits);
void scan_id(struct scan *s, struct gossip_id *id);
uint64_t scan_number(struct scan *s);
/* Parse the last line, which must end the file. */
void scan_check(struct scan *s);
/* Add that line after the first len bytes. Returns the new length. */
int scan_add_check(char bytes[FILE_MAX], int len);

/* Read the file and prepare a scan. 0; -ENOENT, without a message; or another
 * error with one. */
int state_load(const struct opening *o, const char *name, char out[FILE_MAX],
	       struct scan *s);
int state_refuse_damage(const struct opening *o, const char *name,
			const struct scan *s);
/* Report a missing file that must exist, because others prove that this node
 * has run before. */
int state_refuse_missing(const struct opening *o, const char *name,
			 const char *because);

#endif
