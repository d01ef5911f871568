/* SPDX-License-Identifier: MIT */
/* An intrusive sorted set, implemented as a treap (Seidel and Aragon,
 * "Randomized Search Trees", 1996).
 *
 * Each call takes expected O(log n) time. A node is two pointers, and there is
 * no table to resize. A node's weight is a hash of its address, so users cannot
 * control the tree's shape, and code must not depend on the shape. A NULL root
 * is the empty set. All functions are inline, so that the comparison can be
 * inlined. */
#ifndef RING_MACHINE_TREAP_H
#define RING_MACHINE_TREAP_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

struct treap {
	struct treap *left, *right;
};

/* Returns a negative number, 0 or a positive number if sought sorts before,
 * equal to or after node. */
typedef int (*treap_compare_cb)(const void *sought, const struct treap *node);

/* Hash the node's address with the finalizer of SplitMix64. */
static inline uint64_t treap_weight(const struct treap *node)
{
	uint64_t x = (uintptr_t)node;

	x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
	return x ^ x >> 31;
}

/* Get the first node that does not come before sought; or NULL. */
static inline struct treap *treap_lower_bound(struct treap *root,
					      const void *sought,
					      treap_compare_cb compare)
{
	struct treap *found = NULL;

	while (root != NULL) {
		int side = compare(sought, root);

		if (side == 0)
			return root;
		if (side < 0)
			found = root;
		root = side < 0 ? root->left : root->right;
	}
	return found;
}

/* Insert node with the sort key `sought`, which must not be in the set. */
static inline void treap_insert(struct treap **at, struct treap *node,
				const void *sought, treap_compare_cb compare)
{
	struct treap **left = &node->left, **right = &node->right;
	uint64_t weight = treap_weight(node);

	while (*at != NULL && treap_weight(*at) > weight)
		at = compare(sought, *at) < 0 ? &(*at)->left : &(*at)->right;
	struct treap *rest = *at;

	*at = node;
	while (rest != NULL) {
		if (compare(sought, rest) < 0) {
			*right = rest;
			right = &rest->left;
			rest = rest->left;
		} else {
			*left = rest;
			left = &rest->right;
			rest = rest->right;
		}
	}
	*left = *right = NULL;
}

/* Remove the node *at, which may be the root, and return it. */
static inline struct treap *treap_unlink(struct treap **at)
{
	struct treap *node = *at;
	struct treap *left = node->left, *right = node->right;

	while (left != NULL && right != NULL) {
		if (treap_weight(left) > treap_weight(right)) {
			*at = left;
			at = &left->right;
			left = left->right;
		} else {
			*at = right;
			at = &right->left;
			right = right->left;
		}
	}
	*at = left != NULL ? left : right;
	return node;
}

/* Remove and return the node that equals sought. That node must exist. */
static inline struct treap *treap_remove(struct treap **at, const void *sought,
					 treap_compare_cb compare)
{
	for (;;) {
		assert(*at != NULL);
		int side = compare(sought, *at);

		if (side == 0)
			return treap_unlink(at);
		at = side < 0 ? &(*at)->left : &(*at)->right;
	}
}

#endif
