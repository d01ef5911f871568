/* SPDX-License-Identifier: MIT */
#include "fs/fuse/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fuse/raw.h"
#include "fs/text/json.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* The placeholder's first node id and file handle. The tree does not use this
 * range, and ignores a FORGET for such a node (fs/vfs/node.c). */
#define FIRST_ID (UINT64_C(254) << 56)

/* Number of reason texts kept. An open file reads the text from the time of its
 * open, or fails with ESTALE once that text has been dropped. */
#define N_REASONS 8

#define OPCODE_STATX 52 /* missing from the headers of Linux before 6.6 */

enum entry {
	STATUS,
	STATE,
	REASON,
	JSON,
	N_ENTRIES
};

struct placeholder {
	struct placeholder_config config;
	char *reasons[N_REASONS]; /* index: handle % N_REASONS */
	uint64_t handle;	  /* file handle for the latest reason */
	uint64_t failed_handle;	  /* first handle that shows "failed", or 0 */
	bool is_retired;
};

struct placeholder *placeholder_create(const struct placeholder_config *config)
{
	struct placeholder *p = xcalloc(1, sizeof(*p));

	p->config = *config;
	p->handle = FIRST_ID;
	return p;
}

void placeholder_destroy(struct placeholder *p)
{
	for (size_t i = 0; p != NULL && i < N_REASONS; i++)
		free(p->reasons[i]);
	free(p);
}

void placeholder_retire(struct placeholder *p)
{
	p->is_retired = true;
}

/* ---- Contents ---- */

/* Fetch the current reason. A changed text gets a new file handle, so that files
 * that are already open keep their text. */
static void update_reason(struct placeholder *p)
{
	const char *latest = p->reasons[p->handle % N_REASONS];
	char *reason = p->config.reason(p->config.data);

	if (latest != NULL && strcmp(latest, reason) != 0)
		p->handle++;
	free(p->reasons[p->handle % N_REASONS]);
	p->reasons[p->handle % N_REASONS] = reason;
}

void placeholder_fail(struct placeholder *p)
{
	update_reason(p);
	p->failed_handle = p->handle;
}

static const char *state_of(const struct placeholder *p, uint64_t handle)
{
	return p->failed_handle != 0 && handle >= p->failed_handle ? "failed"
								   : "joining";
}

static void put_json_member(struct text *out, const char *name,
			    const char *value)
{
	text_printf(out, ", \"%s\": ", name);
	json_add_string(out, value, strlen(value));
}

static void put_json(const struct placeholder *p, const char *state,
		     const char *reason, struct text *out)
{
	text_printf(out,
		    "{\"starting\": true, \"writable\": false, \"pid\": %d",
		    getpid());
	put_json_member(out, "name", p->config.name);
	put_json_member(out, "version", VERSION);
	put_json_member(out, "mountpoint", p->config.mountpoint);
	put_json_member(out, "state", state);
	put_json_member(out, "reason_code", state);
	put_json_member(out, "reason", reason);
	text_puts(out, "}\n");
}

static struct fuse_attr attributes_of(uint64_t id)
{
	bool is_file = id > FIRST_ID + STATUS;

	return (struct fuse_attr){.ino = id,
				  .mode = is_file ? S_IFREG | 0444
						  : S_IFDIR | 0755,
				  .nlink = 1,
				  .uid = getuid(),
				  .gid = getgid()};
}

/* ---- Requests: each function appends the reply to out, or returns an errno ---- */

static int look_up(const struct fuse_in_header *in, struct text *out)
{
	static const char *const names[N_ENTRIES] = {"status", "state",
						     "reason", "json"};

	for (uint64_t i = 0; i < N_ENTRIES; i++) {
		uint64_t parent =
			i == STATUS ? FUSE_ROOT_ID : FIRST_ID + STATUS;
		const struct fuse_entry_out entry = {
			.nodeid = FIRST_ID + i,
			.attr = attributes_of(FIRST_ID + i)};

		if (in->nodeid == parent &&
		    strcmp((const char *)(in + 1), names[i]) == 0) {
			text_add(out, (const char *)&entry, sizeof(entry));
			return 0;
		}
	}
	return EAGAIN;
}

static int get_attributes(const struct fuse_in_header *in, struct text *out)
{
	const struct fuse_attr_out reply = {.attr = attributes_of(in->nodeid)};

	text_add(out, (const char *)&reply, sizeof(reply));
	return 0;
}

static int get_statfs(struct text *out)
{
	const struct fuse_statfs_out reply = raw_empty_statfs();

	text_add(out, (const char *)&reply, sizeof(reply));
	return 0;
}

static int open_file(struct placeholder *p, const struct fuse_in_header *in,
		     struct text *out)
{
	const struct fuse_open_in *args = (const void *)(in + 1);

	if ((args->flags & O_ACCMODE) != O_RDONLY)
		return EACCES;
	update_reason(p);
	const struct fuse_open_out reply = {.fh = p->handle,
					    .open_flags = FOPEN_DIRECT_IO};

	text_add(out, (const char *)&reply, sizeof(reply));
	return 0;
}

static int read_file(const struct placeholder *p,
		     const struct fuse_in_header *in, struct text *out)
{
	const struct fuse_read_in *args = (const void *)(in + 1);
	const char *reason = p->reasons[args->fh % N_REASONS];
	const char *state = state_of(p, args->fh);
	struct text all = {0};

	if (p->handle - args->fh >= N_REASONS)
		return ESTALE;
	if (in->nodeid == FIRST_ID + JSON)
		put_json(p, state, reason, &all);
	else
		text_printf(&all, "%s\n",
			    in->nodeid == FIRST_ID + STATE ? state : reason);
	if (args->offset < all.len)
		text_add(out, all.base + args->offset,
			 least(args->size, all.len - args->offset));
	text_finish(&all);
	return 0;
}

/* A retired placeholder replies ESTALE, so that the kernel looks up the path
 * again and reaches the real tree. */
static int handle_request(struct placeholder *p,
			  const struct fuse_in_header *in, struct text *out)
{
	switch (in->opcode) {
	case FUSE_LOOKUP:
		return p->is_retired ? ESTALE : look_up(in, out);
	case FUSE_OPEN:
		return p->is_retired ? ESTALE : open_file(p, in, out);
	case FUSE_READ:
		return read_file(p, in, out);
	case FUSE_GETATTR:
		return get_attributes(in, out);
	case FUSE_STATFS:
		return get_statfs(out);
	case FUSE_ACCESS:
	case FUSE_FLUSH:
	case FUSE_RELEASE:
		return 0;
	case FUSE_GETXATTR:
	case FUSE_LISTXATTR:
		return EOPNOTSUPP;
	case OPCODE_STATX:
		return ENOSYS;
	default:
		return p->is_retired ? ESTALE : EAGAIN;
	}
}

bool placeholder_answer(struct placeholder *p, int device,
			const struct fuse_in_header *in)
{
	struct text reply = {0};

	if (p->is_retired && in->nodeid - FIRST_ID >= N_ENTRIES)
		return false;
	int error = handle_request(p, in, &reply);

	if (error == EAGAIN && p->failed_handle != 0)
		error = EIO;
	if (error == 0)
		raw_reply(device, in, reply.base, reply.len);
	else
		raw_refuse(device, in, error);
	text_finish(&reply);
	return true;
}
