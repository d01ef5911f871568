/* SPDX-License-Identifier: MIT */
/* The key file on disk: checked carefully when it is read, replaced as a whole
 * when it is written. seal.h describes its contents. Only its owner may be able
 * to read it.
 *
 * Thread: any; blocks. Private to gossip/. */
#ifndef GOSSIP_SEAL_KEYRING_H
#define GOSSIP_SEAL_KEYRING_H

#include <stddef.h>

#include "gossip/gossip.h"
#include "gossip/seal/seal.h"

/* Read the keys; the caller wipes them.
 *
 * 0; else errmsg says in a sentence what is wrong and the way out: -ENOKEY:
 * there is no such file; -EACCES: others can read it, or we cannot; -EINVAL,
 * -EBADMSG, -EPROTONOSUPPORT, -E2BIG: its contents; -EISDIR, -EIO, ... */
int keyring_load(const char *path, struct seal_key keys[SEAL_KEYS_MAX],
		 size_t *n, char errmsg[GOSSIP_ERRMSG_SIZE]);
/* Replace the file; the first key is the one in use. Mode 0600, synced. After a
 * crash there is either the old file or the new one. Several writers may do so
 * at the same time. 0 or a negative errno; -ETIMEDOUT: the disk does not answer,
 * and the file may still be replaced; then the same call succeeds later.
 * Thread: the loop. */
int keyring_save(const char *path, const struct gossip_id *writer,
		 const struct seal_key *keys, size_t n);

#endif
