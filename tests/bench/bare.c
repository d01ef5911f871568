/* SPDX-License-Identifier: MIT */
/* The least that a file system over libfuse can do: one directory `keys` with a
 * table of names, on libfuse's single-threaded loop. The tree of ringfs is
 * compared with it, with the same mount options and timeouts: keys/ itself may
 * be cached for a day, its names not at all, their attributes for one call.
 *
 *   bare MNT N    serves keys/k0 .. k<N-1>, each with the same 20 bytes
 *
 * To measure the rate of the herald, mknod and unlink return success, but do
 * not change the listing. To measure producers, files can be created and written
 * in submit/, which stores nothing, and lists k0 once for each of them. */
#include <errno.h>
#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uthash.h>

#define KEYS_DIR   2
#define SUBMIT_DIR 3
#define FIRST_KEY  16
#define FOR_LONG   86400
#define ONE_CALL   0.001 /* as ONE_CALL_S in fs/vfs */

static const char note[] = "twenty bytes of note";

struct entry {
	char name[24];
	fuse_ino_t ino;
	UT_hash_handle hh;
};

static struct entry *entries, *by_name;
static size_t n_entries, n_created;

static bool stat_of(fuse_ino_t ino, struct stat *st)
{
	*st = (struct stat){.st_ino = ino};
	if (ino <= SUBMIT_DIR) {
		st->st_mode = S_IFDIR | 0755;
		st->st_nlink = 2;
		return true;
	}
	st->st_mode = S_IFREG | 0644;
	st->st_nlink = 1;
	st->st_size = sizeof(note) - 1;
	return ino >= FIRST_KEY;
}

static void reply_entry(fuse_req_t req, fuse_ino_t ino)
{
	bool is_dir = ino <= SUBMIT_DIR;
	struct fuse_entry_param e = {.ino = ino,
				     .generation = 1,
				     .attr_timeout =
					     is_dir ? FOR_LONG : ONE_CALL,
				     .entry_timeout = is_dir ? FOR_LONG : 0};

	stat_of(ino, &e.attr);
	fuse_reply_entry(req, &e);
}

static void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct entry *found;

	if (parent == FUSE_ROOT_ID && strcmp(name, "keys") == 0) {
		reply_entry(req, KEYS_DIR);
		return;
	}
	if (parent == FUSE_ROOT_ID && strcmp(name, "submit") == 0) {
		reply_entry(req, SUBMIT_DIR);
		return;
	}
	HASH_FIND_STR(by_name, name, found);
	if (found)
		reply_entry(req, found->ino);
	else
		fuse_reply_err(req, ENOENT);
}

static void op_getattr(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	struct stat st;

	(void)fi;
	if (stat_of(ino, &st))
		fuse_reply_attr(req, &st,
				ino < FIRST_KEY ? FOR_LONG : ONE_CALL);
	else
		fuse_reply_err(req, ENOENT);
}

static void op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	(void)ino;
	fi->direct_io = 1;
	fi->noflush = 1;
	fuse_reply_open(req, fi);
}

static void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		    struct fuse_file_info *fi)
{
	size_t at = (size_t)off;

	(void)ino;
	(void)fi;
	if (at >= sizeof(note) - 1)
		fuse_reply_buf(req, NULL, 0);
	else if (size > sizeof(note) - 1 - at)
		fuse_reply_buf(req, note + at, sizeof(note) - 1 - at);
	else
		fuse_reply_buf(req, note + at, size);
}

static void op_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		       struct fuse_file_info *fi)
{
	char *buf = malloc(size);
	size_t used = 0;

	(void)fi;
	if (!buf) {
		fuse_reply_err(req, ENOMEM);
		return;
	}
	size_t n_names = ino == KEYS_DIR     ? n_entries
			 : ino == SUBMIT_DIR ? n_created
					     : 0;

	for (size_t i = (size_t)off; i < n_names; i++) {
		const struct entry *e = &entries[ino == KEYS_DIR ? i : 0];
		struct stat st = {.st_ino = e->ino, .st_mode = S_IFREG};
		size_t n = fuse_add_direntry(req, buf + used, size - used,
					     e->name, &st, (off_t)(i + 1));
		if (n > size - used)
			break;
		used += n;
	}
	fuse_reply_buf(req, buf, used);
	free(buf);
}

static void op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name,
		     mode_t mode, dev_t rdev)
{
	static fuse_ino_t next = UINT32_MAX;

	(void)parent;
	(void)name;
	(void)mode;
	(void)rdev;
	reply_entry(req, ++next);
}

static void op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		      mode_t mode, struct fuse_file_info *fi)
{
	static fuse_ino_t next = (fuse_ino_t)1 << 40;
	struct fuse_entry_param e = {
		.ino = ++next, .generation = 1, .attr_timeout = ONE_CALL};

	(void)parent;
	(void)name;
	(void)mode;
	n_created++;
	stat_of(e.ino, &e.attr);
	fi->direct_io = 1;
	fuse_reply_create(req, &e, fi);
}

static void op_write(fuse_req_t req, fuse_ino_t ino, const char *bytes,
		     size_t size, off_t off, struct fuse_file_info *fi)
{
	(void)ino;
	(void)bytes;
	(void)off;
	(void)fi;
	fuse_reply_write(req, size);
}

/* Without it the kernel would stop asking, and close could report no error. */
static void op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	(void)ino;
	(void)fi;
	fuse_reply_err(req, 0);
}

static void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent;
	(void)name;
	fuse_reply_err(req, 0);
}

static const struct fuse_lowlevel_ops ops = {
	.lookup = op_lookup,
	.getattr = op_getattr,
	.open = op_open,
	.read = op_read,
	.readdir = op_readdir,
	.mknod = op_mknod,
	.create = op_create,
	.write = op_write,
	.flush = op_flush,
	.unlink = op_unlink,
};

static void fill(size_t n)
{
	entries = calloc(n, sizeof(*entries));
	if (!entries && n > 0)
		exit(1);
	for (size_t i = 0; i < n; i++) {
		struct entry *e = &entries[i];

		snprintf(e->name, sizeof(e->name), "k%zu", i);
		e->ino = FIRST_KEY + i;
		HASH_ADD_STR(by_name, name, e);
	}
	n_entries = n;
}

int main(int argc, char **argv)
{
	char *opts[] = {argv[0], (char[]){"-o"},
			(char[]){"fsname=bare,nosuid,nodev,noexec"}};
	struct fuse_args args = FUSE_ARGS_INIT(3, opts);

	if (argc != 3) {
		fprintf(stderr, "usage: bare MNT N\n");
		return 64;
	}
	fill(strtoul(argv[2], NULL, 10));
	struct fuse_session *se =
		fuse_session_new(&args, &ops, sizeof(ops), NULL);
	if (!se || fuse_set_signal_handlers(se) != 0 ||
	    fuse_session_mount(se, argv[1]) != 0)
		return 1;
	fuse_session_loop(se);
	fuse_session_unmount(se);
	fuse_remove_signal_handlers(se);
	fuse_session_destroy(se);
	HASH_CLEAR(hh, by_name);
	free(entries);
	return 0;
}
