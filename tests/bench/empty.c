/* SPDX-License-Identifier: MIT */
/* A FUSE server that keeps only names and short texts, in memory, and makes the kernel retry
 * each change as shared commits do (fs/vfs/sharing.c). It has the cache timeouts and open flags
 * of ringfs's keys. Its rates are what the kernel allows a server that sleeps between requests.
 *
 *   empty MNT
 *
 * Each name in the root is a directory. A file has the text of its last write. */
#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>
#include <uthash.h>

#define FOR_LONG 86400
#define ONE_CALL 0.001 /* as ONE_CALL_S in fs/vfs */

/* The node id of an entry is its address. */
struct entry {
	char path[64];
	fuse_ino_t parent;
	bool is_dir, exists;
	size_t size;
	char text[128];
	UT_hash_handle hh;
};

static struct entry *entries, root = {.is_dir = true};
static bool is_retrying[1 << 22]; /* by thread id */
static bool has_started;

/* libfuse 3.14 cannot set FUSE_PARALLEL_DIROPS, which ringfs uses. So this replaces the
 * function with which it sends replies; the first is that to INIT. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int n)
{
	if (!has_started && n == 2)
		((struct fuse_init_out *)parts[1].iov_base)->flags |=
			FUSE_PARALLEL_DIROPS;
	has_started = true;
	return syscall(SYS_writev, fd, parts, n);
}

static struct entry *entry_of(fuse_ino_t ino)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	return ino == FUSE_ROOT_ID ? &root : (struct entry *)ino;
}

static struct entry *find_or_add(fuse_ino_t parent, const char *name)
{
	struct entry wanted = {.is_dir = parent == FUSE_ROOT_ID}, *e = nullptr;

	if (snprintf(wanted.path, sizeof(wanted.path), "%s/%s",
		     entry_of(parent)->path, name) >= (int)sizeof(wanted.path))
		abort();
	HASH_FIND_STR(entries, wanted.path, e);
	if (e != nullptr)
		return e;
	e = malloc(sizeof(*e));
	if (e == nullptr)
		abort();
	*e = wanted;
	e->parent = parent;
	e->exists = e->is_dir;
	HASH_ADD_STR(entries, path, e);
	return e;
}

static struct fuse_entry_param describe(fuse_ino_t ino)
{
	bool is_dir = entry_of(ino)->is_dir;
	double dir_timeout = ino == FUSE_ROOT_ID ? FOR_LONG : 0;

	return (struct fuse_entry_param){
		.ino = ino,
		.entry_timeout = is_dir ? FOR_LONG : 0,
		.attr_timeout = is_dir ? dir_timeout : ONE_CALL,
		.attr = {.st_ino = ino,
			 .st_nlink = 1,
			 .st_size = (off_t)entry_of(ino)->size,
			 .st_mode = is_dir ? S_IFDIR | 0755 : S_IFREG | 0644}};
}

/* Answer the first request of a change with ESTALE, and return true. */
static bool demands_retry(fuse_req_t req)
{
	bool *is_first = &is_retrying[fuse_req_ctx(req)->pid];

	*is_first = !*is_first;
	if (*is_first)
		fuse_reply_err(req, ESTALE);
	return *is_first;
}

static void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	const struct entry *e = find_or_add(parent, name);
	const struct fuse_entry_param reply = describe((fuse_ino_t)e);

	/* NOLINTNEXTLINE(clang-analyzer-core.FixedAddressDereference): e is not 1 */
	if (e->exists)
		fuse_reply_entry(req, &reply);
	else
		fuse_reply_err(req, ENOENT);
}

static void op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		      mode_t, struct fuse_file_info *fi)
{
	if (name[0] != '.' && demands_retry(req))
		return;
	struct entry *e = find_or_add(parent, name);

	e->exists = true;
	e->size = 0;
	const struct fuse_entry_param reply = describe((fuse_ino_t)e);

	fi->direct_io = 1;
	fi->noflush = 1;
	fuse_reply_create(req, &reply, fi);
}

static void op_open(fuse_req_t req, fuse_ino_t, struct fuse_file_info *fi)
{
	fi->direct_io = 1;
	fi->noflush = 1;
	fuse_reply_open(req, fi);
}

static void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	if (demands_retry(req))
		return;
	find_or_add(parent, name)->exists = false;
	fuse_reply_err(req, 0);
}

static void op_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		      fuse_ino_t new_parent, const char *new_name, unsigned)
{
	if (demands_retry(req))
		return;
	struct entry *from = find_or_add(parent, name);
	struct entry *to = find_or_add(new_parent, new_name);

	from->exists = false;
	to->exists = true;
	to->size = from->size;
	memcpy(to->text, from->text, sizeof(to->text));
	fuse_reply_err(req, 0);
}

static void op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *)
{
	const struct fuse_entry_param e = describe(ino);

	fuse_reply_attr(req, &e.attr, e.attr_timeout);
}

static void op_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *, int,
		       struct fuse_file_info *fi)
{
	op_getattr(req, ino, fi);
}

static void op_write(fuse_req_t req, fuse_ino_t ino, const char *text,
		     size_t size, off_t offset, struct fuse_file_info *fi)
{
	struct entry *e = entry_of(ino);

	memcpy(e->text, text, MIN(size, sizeof(e->text)));
	e->size = (fi->flags & O_APPEND ? e->size : (size_t)offset) + size;
	fuse_reply_write(req, size);
}

static void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		    struct fuse_file_info *)
{
	const struct entry *e = entry_of(ino);
	size_t end = MIN(e->size, sizeof(e->text));
	size_t begin = MIN((size_t)offset, end);

	fuse_reply_buf(req, e->text + begin, MIN(size, end - begin));
}

/* An offset is the node id of the last entry that was returned. */
static void op_readdir(fuse_req_t req, fuse_ino_t ino, size_t size,
		       off_t offset, struct fuse_file_info *)
{
	static char reply[1 << 17];
	const struct entry *e = entries;
	size_t n = 0;

	if (offset > FUSE_ROOT_ID)
		e = entry_of((fuse_ino_t)offset)->hh.next;
	/* NOLINTNEXTLINE(clang-analyzer-core.FixedAddressDereference): e is not 1 */
	for (size = MIN(size, sizeof(reply)); e != nullptr; e = e->hh.next) {
		if (e->parent != ino || !e->exists)
			continue;
		const struct stat st = describe((fuse_ino_t)e).attr;
		size_t added = fuse_add_direntry(req, reply + n, size - n,
						 strrchr(e->path, '/') + 1, &st,
						 (off_t)st.st_ino);

		if (added > size - n)
			break;
		n += added;
	}
	fuse_reply_buf(req, reply, n);
}

/* Answer as ringfs does. `ls -l` then asks no other file for its ACL or label. */
static void op_getxattr(fuse_req_t req, fuse_ino_t, const char *, size_t)
{
	fuse_reply_err(req, EOPNOTSUPP);
}

int main(int argc, char **argv)
{
	static const struct fuse_lowlevel_ops ops = {
		.lookup = op_lookup,
		.create = op_create,
		.open = op_open,
		.unlink = op_unlink,
		.rename = op_rename,
		.getattr = op_getattr,
		.setattr = op_setattr,
		.write = op_write,
		.read = op_read,
		.readdir = op_readdir,
		.getxattr = op_getxattr,
	};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);

	if (argc != 2) {
		(void)fprintf(stderr, "usage: empty MNT\n");
		return 64;
	}
	struct fuse_session *session =
		fuse_session_new(&args, &ops, sizeof(ops), nullptr);

	if (session == nullptr || fuse_set_signal_handlers(session) != 0 ||
	    fuse_session_mount(session, argv[1]) != 0)
		return 1;
	fuse_session_loop(session);
	fuse_session_unmount(session);
	return 0;
}
