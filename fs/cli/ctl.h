/* SPDX-License-Identifier: MIT */
/* Batches written to the file ctl: one commit for any number of names. */
#ifndef FS_CLI_CTL_H
#define FS_CLI_CTL_H

#include <stdbool.h>
#include <stddef.h>

#include "gossip/base/text.h"

struct cli;
struct cli_mount;

struct ctl_batch {
	const char *word;  /* the verb of ctl: claim, finish, force, ... */
	const char *token; /* send WORD-at TOKEN; needs a single key */
	bool force;	   /* a key that no longer exists counts as success */
	bool quiet;	   /* do not report keys that exist already */
	bool may_lack;	   /* ENOENT is no failure, and not reported */
	bool is_ordered;   /* send no more keys after a commit has failed */
};

/* Apply b to all keys among the arguments of c, in as many batches as needed,
 * and report each failure on stderr. Returns the highest exit status of all
 * keys. */
int ctl_run(const struct cli *c, const struct ctl_batch *b);

/* Like ctl_run(), for n keys that fit into one batch; but put the results into
 * rcs, and report nothing. */
void ctl_ask(const struct cli *c, const struct ctl_batch *b, char *const *keys,
	     size_t n, int *rcs);

/* Make all keys in folder, "keys/" or "parked/", the arguments of c. The old ones
 * are not freed. 0 or a negative errno. */
int ctl_list(struct cli *c, const char *folder);
/* The same after catching up, for c without arguments. Returns the exit status. */
int ctl_name_all(struct cli *c, const char *folder);

/* Begin a record (fs/ctl/record.h) about the item key. */
void ctl_add_key(struct text *records, const char *word, const char *key);

/* Send one record to DIR/ctl, and return its result. */
int ctl_tell(const char *dir, const struct text *record);

/* Write ask to ctl and read the reply into answer. 0 or a negative errno. */
int ctl_converse(int dir_fd, const struct text *ask, struct text *answer);

/* Return the result in the record at *at, 0 or a negative errno, and advance
 * *at to the next record. The records of the batch must have been separated by
 * NULs. */
int ctl_next_answer(const struct text *answer, size_t *at);

/* Update *unsent_rc, which is 0 at first, with the result rc of the next key of a batch.
 * If it is not 0 after the last key, a commit has failed. Later batches must then not be
 * sent, and it is the result for their keys. */
void ctl_track_commits(int *unsent_rc, int rc);

/* If key is held but no process is known to work on it, add prefix and a sentence
 * that says so, and how to release the key. */
void ctl_hint_unattended(const struct cli_mount *m, const char *key,
			 const char *prefix, struct text *hint);

bool ctl_is_closed(const struct cli_mount *m); /* its queue */

/* Like cli_refused(), with a hint that is looked up in the tree. */
int ctl_refused(const struct cli_mount *m, const char *verb, const char *key,
		int rc);

/* Reports the results for any number of keys. Set c, and leave the rest zero. */
struct ctl_report {
	const struct cli *c;
	int status; /* the highest so far */
	size_t n_refused;
	int alike_rc;	/* the latest refusal that is the node's, not a key's */
	size_t n_alike; /* keys that have got it */
	struct text said; /* messages that are not written yet */
};

/* Like ctl_refused(), but rc may be 0, and many refusals take little time. */
void ctl_report(struct ctl_report *r, const char *key, int rc);
/* Write the remaining messages, and return the highest exit status. */
int ctl_report_end(struct ctl_report *r);

#endif
