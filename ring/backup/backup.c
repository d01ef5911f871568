/* SPDX-License-Identifier: MIT */
#include "ring/backup/backup.h"

#include <errno.h>
#include <stdlib.h>

#include "gossip/base/mem.h"
#include "ring/log/seed/seed.h"
#include "ring/machine/dump.h"
#include "ring/ring_impl.h"

/* The highest token accepted in a dump; the filesystem has 56 bits for a key
 * id. Real tokens stay below 2^53, the exact range of JSON numbers, for two
 * centuries. */
#define TOKEN_MAX (UINT64_C(1) << 55)

/* Added to the first token if the clock is earlier than the dump's timestamp,
 * so that the dump's age is unknown. It covers a year at a million tokens per
 * second. */
#define UNKNOWN_AGE_MARGIN (UINT64_C(1) << 45)

struct ring_image {
	struct machine *machine;
};

int ring_dump(struct ring *r, ring_dump_cb on_meta, ring_dump_cb on_record,
	      void *data)
{
	return machine_dump(r->keys, on_meta, on_record, data);
}

struct ring_image *ring_image_create(void)
{
	struct ring_image *image = xmalloc(sizeof(*image));

	image->machine = machine_create(&(struct machine_events){0});
	return image;
}

void ring_image_destroy(struct ring_image *image)
{
	if (image == NULL)
		return;
	machine_destroy(image->machine);
	free(image);
}

int ring_image_load_meta(struct ring_image *image, const void *bytes,
			 size_t len)
{
	return machine_load_meta(image->machine, bytes, len);
}

int ring_image_load_record(struct ring_image *image, const void *bytes,
			   size_t len)
{
	return machine_load_key(image->machine, bytes, len);
}

int ring_image_end(struct ring_image *image)
{
	struct machine *k = image->machine;

	if (machine_settings(k) == NULL || machine_index(k) <= 1 ||
	    machine_last_token(k) > TOKEN_MAX)
		return -EBADMSG;
	return machine_load_end(k);
}

void ring_image_count(const struct ring_image *image,
		      struct ring_image_counts *out)
{
	const struct machine *k = image->machine;
	const struct ring_election *e = NULL;
	size_t n_keys;
	uint64_t *ids = machine_list_all(k, &n_keys);

	*out = (struct ring_image_counts){.n_unfinished =
						  machine_n_unfinished(k),
					  .level = machine_level(k)};
	for (size_t i = 0; i < n_keys; i++) {
		const struct ring_key *key = machine_find_id(k, ids[i]);

		out->n_parked += key->state == RING_PARKED;
		out->n_done += key->state == RING_DONE;
	}
	free(ids);
	for (const struct ring_queue *q = machine_next_queue(k, NULL);
	     q != NULL; q = machine_next_queue(k, q))
		out->n_queues += q->id != RING_TOP;
	while ((e = machine_next_election(k, e)) != NULL)
		out->n_elections++;
}

/* It is unknown how many tokens were issued after the dump, by the old cluster
 * or by one that was restored earlier. But no cluster sustains a million per
 * second. So starting at the number of microseconds since 1970 exceeds all
 * earlier tokens, whichever dump they came from. */
uint64_t ring_first_token(uint64_t last, uint64_t taken_us, uint64_t now_us)
{
	uint64_t at_dump = last > taken_us ? last : taken_us;

	return at_dump +
	       (now_us > taken_us ? now_us - taken_us : UNKNOWN_AGE_MARGIN);
}

int ring_image_check(const struct ring_image *image,
		     const struct ring_settings *asked,
		     char errmsg[RING_ERRMSG_SIZE])
{
	const struct ring_settings *own = machine_settings(image->machine);

	return ring_settings_agree(asked, own, errmsg) != 0 ? -EINVAL : 0;
}

int ring_image_bootstrap(struct ring_image *image,
			 const struct ring_image_target *f,
			 char errmsg[RING_ERRMSG_SIZE])
{
	struct machine *k = image->machine;
	struct machine_new_cluster founding = {
		.cluster = f->cluster,
		.token = ring_first_token(machine_last_token(k), f->taken_us,
					  f->now_us),
		.wall_us = f->now_us};
	struct group_seed seed = {.dir = f->dir,
				  .cluster = f->cluster,
				  .node = f->node,
				  .term = SEED_TERM,
				  .index = machine_index(k)};
	struct store_batch batch = {0};

	if (ring_image_check(image, f->asked, errmsg) != 0)
		return -EINVAL;
	machine_reset_for_new_cluster(k, &founding);
	machine_collect(k, &batch);
	int rc = group_seed(&seed, &batch, errmsg);

	store_batch_finish(&batch);
	return rc;
}
