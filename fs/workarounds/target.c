/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/target.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct edit_target edit_target_of(const struct dir *dir,
				  const struct ring_key *key)
{
	struct edit_target target = {
		.id = key->id,
		.token = key->token,
		.n_submissions = ring_key_n_submissions(key),
		.ino = tree_ino_of(dir->which, key->id),
		.queue = key->queue,
		.is_running = ring_key_is_running(key),
	};

	memcpy(target.name, key->name, key->name_len);
	return target;
}

void edit_target_save(const struct edit_target *target, struct buf *out)
{
	buf_u64(out, target->id);
	buf_u64(out, target->token);
	buf_u64(out, target->n_submissions);
	buf_u64(out, target->ino);
	buf_u32(out, target->queue);
	buf_u8(out, target->is_running);
	buf_string(out, target->name);
}

void edit_target_load(struct edit_target *target, struct bytes_in *in)
{
	target->id = bytes_u64(in);
	target->token = bytes_u64(in);
	target->n_submissions = bytes_u64(in);
	target->ino = bytes_u64(in);
	target->queue = bytes_u32(in);
	target->is_running = bytes_u8(in) != 0;
	char *name = buf_string_of(in);

	(void)snprintf(target->name, sizeof(target->name), "%s", name);
	free(name);
}
