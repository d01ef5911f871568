/* SPDX-License-Identifier: MIT */
/* release/: keys that are held here, but this node is asked to let go of them.
 * The contents name the heir. Removing a file lets go. */
#include <errno.h>
#include <stdlib.h>

#include "fs/keys/keyfile.h"
#include "gossip/base/util.h"

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	int rc = keyfile_attr(t, id, st);

	st->st_size = -1; /* that of the rendered text */
	return rc;
}

static int render(struct tree *t, uint64_t id, struct text *out)
{
	const struct ring_key *key = ring_find_id(t->ring, id);

	if (key == NULL)
		return -ENOENT;
	uint32_t heir = ring_vnode_owner(t->ring, key->vnode);

	text_printf(out, "%s\n", tree_node_name(t, heir));
	return 0;
}

static void let_go(struct call *c)
{
	keyfile_act(c, RING_LET);
}

/* After a change of the placement, the files may name other heirs. An
 * unnecessary MODIFY does no harm, so only the latest placement is
 * remembered. */
static void on_status(struct tree *t)
{
	uint64_t **told = (uint64_t **)tree_data(t, TREE_RELEASE);
	struct ring_status status;
	size_t n;

	if (*told == NULL)
		*told = xcalloc(1, sizeof(**told));
	ring_status(t->ring, &status);
	if (**told == status.epoch)
		return;
	**told = status.epoch;
	uint64_t *ids = keyfile_list(t, &dir_release, &n);

	for (size_t i = 0; i < n; i++) {
		const char *name = keyfile_name_of(t, &dir_release, ids[i]);

		if (name != NULL)
			tree_post(t, TREE_RELEASE, name, HERALD_MODIFY);
	}
	free(ids);
}

static void finish(struct tree *t)
{
	free(*tree_data(t, TREE_RELEASE));
}

static const struct files release_files = {
	.attr = attr,
	.render = render,
	.xattr_names = keyfile_xattr_names,
	.xattr = keyfile_xattr,
};

const struct dir dir_release = {
	.which = TREE_RELEASE,
	.name = "release",
	.flags = DIR_WRITABLE | DIR_HERALDED,
	.files = &release_files,
	.view = RING_VIEW_RELEASE,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.unlink = let_go,
	.on_status = on_status,
	.finish = finish,
};
