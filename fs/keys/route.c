/* SPDX-License-Identifier: MIT */
/* route/K: a link to the ring owner of any name, claimed or not.
 *
 * Nothing is listed, since every name exists. The id consists of the vnode, in
 * the lowest bits, and 40 bits of a hash of the name. So different names have
 * different inodes, and the link can be derived from the id alone. */
#include "fs/vfs/vfs.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#define VNODE_BITS 16 /* ring_settings.vnodes is at most 65536 */

/* Return the owner's name, or "" if there is none. */
static const char *owner_of(const struct tree *t, uint64_t id)
{
	uint32_t vnode = (uint32_t)(id & ((1u << VNODE_BITS) - 1));

	return tree_node_name(t, ring_vnode_owner(t->ring, vnode));
}

static int route_lookup(struct tree *t, const struct node *at, const char *name,
			uint64_t *id)
{
	(void)at;
	if (name[0] == '.') /* shells and editors look for such names */
		return -ENOENT;
	/* The vnode consists of the top bits of the hash. */
	*id = ring_vnode(t->ring, name, strlen(name)) |
	      XXH3_64bits(name, strlen(name)) << 24 >> 24 << VNODE_BITS;
	return owner_of(t, *id)[0] == '\0' ? -ENOENT : 0;
}

static int route_attr(struct tree *t, uint64_t id, struct stat *st)
{
	st->st_mode = S_IFLNK | 0777;
	return owner_of(t, id)[0] == '\0' ? -ENOENT : 0;
}

static int route_readlink(struct tree *t, uint64_t id, struct text *out)
{
	const char *owner = owner_of(t, id);

	if (owner[0] == '\0')
		return -ENOENT;
	text_printf(out, "../peers/%s", owner);
	return 0;
}

static const struct files files_route = {
	.attr = route_attr,
	.readlink = route_readlink,
};

const struct dir dir_route = {
	.which = TREE_ROUTE,
	.name = "route",
	.files = &files_route,
	.lookup = route_lookup,
};
