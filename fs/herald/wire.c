/* SPDX-License-Identifier: MIT */
#include "fs/herald/wire.h"

#include <assert.h>
#include <string.h>

void herald_put(struct herald_packet *p, const void *bytes, size_t n)
{
	assert(n <= herald_room(p));
	memcpy(p->data + p->len, bytes, n);
	p->len += n;
}

void herald_put_uint(struct herald_packet *p, uint64_t v, size_t n_bytes)
{
	assert(n_bytes <= herald_room(p));
	for (size_t i = 0; i < n_bytes; i++)
		p->data[p->len++] = (uint8_t)(v >> (8 * i));
}

size_t herald_room(const struct herald_packet *p)
{
	return sizeof(p->data) - p->len;
}

void herald_put_start(struct herald_packet *p, const char *mountpoint,
		      char *const dirs[HERALD_DIRS], size_t rewritten,
		      size_t queues)
{
	size_t len = strlen(mountpoint);

	herald_put_uint(p, HERALD_START, 1);
	herald_put_uint(p, len, 2);
	herald_put(p, mountpoint, len);
	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		if (dirs[i] == NULL)
			continue;
		len = strlen(dirs[i]);
		herald_put_uint(p, i, 1);
		herald_put_uint(
			p, queues >> i & 1 ? HERALD_QUEUES : rewritten >> i & 1,
			1);
		herald_put_uint(p, len, 1);
		herald_put(p, dirs[i], len);
	}
}

void herald_put_obituary(struct herald_packet *p,
			 const struct herald_obituary *o)
{
	assert(o->n_to <= HERALD_RECIPIENTS_MAX);
	assert(o->len <= HERALD_OBITUARY_MAX);
	p->len = 0;
	herald_put_uint(p, HERALD_OBITUARY, 1);
	herald_put(p, o->receipt, sizeof(o->receipt));
	herald_put_uint(p, o->n_to, 1);
	for (size_t i = 0; i < o->n_to; i++) {
		herald_put(p, &o->to[i].sin6_addr, 16);
		herald_put_uint(p, ntohs(o->to[i].sin6_port), 2);
	}
	herald_put(p, o->bytes, o->len);
}

/* Read a string of n bytes, which must be without NUL and shorter than size. */
static void get_string(struct bytes_in *r, size_t n, char *out, size_t size)
{
	const uint8_t *at = bytes_take(r, n);

	out[0] = '\0';
	if (at == NULL)
		return;
	if (n >= size || memchr(at, '\0', n) != NULL) {
		r->bad = true;
		return;
	}
	memcpy(out, at, n);
	out[n] = '\0';
}

void herald_get_name(struct bytes_in *r, size_t n,
		     char name[HERALD_NAME_MAX + 1])
{
	get_string(r, n, name, HERALD_NAME_MAX + 1);
	if (name[0] == '\0' || strchr(name, '/') != NULL ||
	    strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
		r->bad = true;
}

void herald_get_path(struct bytes_in *r, size_t n, char *path, size_t size)
{
	get_string(r, n, path, size);
	if (path[0] != '/')
		r->bad = true;
}
