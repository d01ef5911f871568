/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/inspect.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "fs/daemon/mount/mounts.h"
#include "gossip/base/util.h"

#define HEAD_BYTES  (1 << 20) /* bytes to hash of a file that all items name */
#define DISKS_MAX   16	      /* entries in the cache of disk_of() */
#define TICK_MAX_MS 20

#define NETWORK_TYPES                                                          \
	"@(nfs*|cifs|smb3|ceph|lustre|gpfs|beegfs|fuse.sshfs|fuse.glusterfs)"
/* Filesystem types on which inode numbers may change from one mount to the next. */
#define RENUMBERING_TYPES "@(fuse*|*fat|cifs|smb3|9p|overlay|vboxsf)"

struct disk {
	uint64_t mount;
	uint32_t major, minor;
	uint32_t id; /* hash that identifies the disk; 0: unknown */
	bool keeps_inodes, is_ring;
};

static char node_name[NAME_MAX + 1];
static uint32_t node;

/* ---- Disks ---- */

struct disk_search {
	struct disk *disk;
	const char *boot;
};

/* Callback for mounts_each(): if m is the mount of search->disk, fill in that
 * disk. Its ID covers the mount point, the mount's root directory, and either
 * the file server or, for a local filesystem, the device number and boot ID. */
static bool identify_disk(void *data, const struct mounted *m)
{
	const struct disk_search *search = data;
	struct disk *d = search->disk;
	char device[32];

	snprintf(device, sizeof(device), "%u:%u", d->major, d->minor);
	if (d->mount != 0 ? (uint64_t)m->id != d->mount
			  : strcmp(m->device, device) != 0)
		return false;
	bool is_remote = fnmatch(NETWORK_TYPES, m->type, FNM_EXTMATCH) == 0;
	char *name = xasprintf("%s %s %s %s", is_remote ? "" : search->boot,
			       is_remote ? m->source : m->device, m->root,
			       m->escaped_dir);

	d->id = fingerprint_id(name);
	d->is_ring = m->is_ring;
	d->keeps_inodes =
		fnmatch(RENUMBERING_TYPES, m->type, FNM_EXTMATCH) != 0;
	free(name);
	return d->id != 0;
}

static struct disk disk_of(const struct statx *st)
{
	static struct disk known[DISKS_MAX];
	static size_t n_seen;
	struct disk d = {.mount = st->stx_mask & STATX_MNT_ID ? st->stx_mnt_id
							      : 0,
			 .major = st->stx_dev_major,
			 .minor = st->stx_dev_minor};
	struct text boot = {0};

	for (size_t i = 0; i < least(n_seen, DISKS_MAX); i++)
		if (known[i].mount == d.mount && known[i].major == d.major &&
		    known[i].minor == d.minor)
			return known[i];
	if (cli_read_file(-1, "/proc/sys/kernel/random/boot_id", &boot) == 0)
		mounts_each(identify_disk,
			    &(struct disk_search){&d, boot.base});
	text_finish(&boot);
	known[n_seen++ % DISKS_MAX] = d;
	return d;
}

/* A missing file belongs to the disk of its nearest existing directory. */
static struct disk disk_of_ancestor(const char *path)
{
	char *copy = xstrdup(path), *dir = copy;
	struct statx st;
	int rc = 0;

	do {
		dir = dirname(dir);
		rc = statx(AT_FDCWD, dir, 0, STATX_MNT_ID, &st);
	} while (rc < 0 && strcmp(dir, ".") != 0 &&
		 dir[strspn(dir, "/")] != '\0');
	free(copy);
	return rc == 0 ? disk_of(&st) : (struct disk){0};
}

/* ---- Files ---- */

/* Return whether path is in /dev (except /dev/shm), /proc or /sys. Such files
 * cannot be compared: /dev/stdout, for example, differs for each process. */
static bool is_kernel_path(const char *path)
{
	struct span s = {path, strlen(path)};

	return !span_take(&s, "/dev/shm/") &&
	       (span_take(&s, "/dev/") || span_take(&s, "/proc/") ||
		span_take(&s, "/sys/"));
}

static enum file_role stat_file(const char *path, int flags, struct statx *st)
{
	if (is_kernel_path(path) ||
	    statx(AT_FDCWD, path, flags, STATX_BASIC_STATS | STATX_MNT_ID, st) <
		    0)
		return FILE_ABSENT;
	if (S_ISDIR(st->stx_mode))
		return FILE_DIRECTORY;
	return S_ISREG(st->stx_mode) ? FILE_INPUT : FILE_ABSENT;
}

static uint64_t timestamp_us(struct statx_timestamp t)
{
	return t.tv_sec < 0 ? 0
			    : (uint64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static uint64_t hash_file_version(const struct statx *st, uint64_t a,
				  uint64_t b)
{
	const uint64_t facts[] = {htole64(st->stx_size),
				  htole64(timestamp_us(st->stx_mtime)),
				  htole64(a), htole64(b)};

	return fingerprint_hash(facts, sizeof(facts));
}

/* Return the state of the file at path, except for its version. Bypass the NFS
 * attribute cache, which may predate a write by another host. */
static struct file_state
stat_without_version(const char *name, const char *path, struct statx *st)
{
	enum file_role role = stat_file(path, AT_STATX_FORCE_SYNC, st);
	struct disk disk =
		role != FILE_ABSENT ? disk_of(st) : disk_of_ancestor(path);

	return (struct file_state){role, fingerprint_id(name), node, disk.id,
				   0};
}

static uint64_t hash_file_start(const char *path, bool *is_program)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char *head = xmalloc(HEAD_BYTES);
	struct span s = {head, 0};
	ssize_t n = 0;

	while (fd >= 0 && (n = read(fd, head + s.len, HEAD_BYTES - s.len)) > 0)
		s.len += (size_t)n;
	uint64_t hash = fingerprint_hash(s.at, s.len);

	*is_program |= span_take(&s, "#!") || span_take(&s, "\177ELF");
	if (fd >= 0)
		close(fd);
	free(head);
	return hash;
}

static bool is_empty_directory(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *e = NULL;

	if (dir == NULL)
		return false;
	do {
		errno = 0;
		e = readdir(dir);
	} while (e != NULL &&
		 (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0));
	bool is_empty = e == NULL && errno == 0;

	closedir(dir);
	return is_empty;
}

void inspect_init(int mount_fd)
{
	if (readlinkat(mount_fd, "peers/self", node_name, NAME_MAX) > 0)
		node = fingerprint_id(node_name);
}

const char *inspect_node_name(void)
{
	return node_name;
}

struct file_state inspect_role_and_version(const char *path)
{
	struct statx st;
	struct file_state file = {.role = stat_file(path, 0, &st)};

	if (file.role != FILE_ABSENT)
		file.version = hash_file_version(
			&st, timestamp_us(st.stx_ctime), st.stx_ino);
	return file;
}

struct inspection inspect_item_file(const char *path)
{
	struct statx st;
	struct inspection p = {.state = stat_without_version(path, path, &st)};

	if (p.state.role != FILE_INPUT)
		return p;
	p.changed_us = timestamp_us(st.stx_ctime);
	p.state.version = hash_file_version(
		&st, p.changed_us, disk_of(&st).keeps_inodes ? st.stx_ino : 0);
	return p;
}

struct inspection inspect_shared_file(const struct path *path)
{
	bool is_program = (path->traits & (PATH_COMMAND | PATH_SCRIPT)) != 0;
	char *found = path->traits & PATH_COMMAND
			      ? proc_find_command(path->name)
			      : NULL;
	const char *file = found != NULL ? found : path->name;
	struct statx st;
	struct inspection p = {
		.state = stat_without_version(path->name, file, &st)};

	p.is_empty = p.state.role == FILE_DIRECTORY
			     ? is_empty_directory(file)
			     : p.state.role == FILE_INPUT && st.stx_size == 0;
	if (p.state.role == FILE_INPUT && !(path->traits & PATH_WRITTEN)) {
		p.changed_us = least(timestamp_us(st.stx_mtime),
				     timestamp_us(st.stx_ctime));
		/* Do not read a file in a ringfs mount, where open(2) can send
		 * a request or take a key. */
		uint64_t head = disk_of(&st).is_ring
					? 0
					: hash_file_start(file, &is_program);

		p.state.version =
			hash_file_version(&st, head, st.stx_mode & S_IXUSR);
		p.state.role = is_program ? FILE_PROGRAM : FILE_INPUT;
	}
	free(found);
	return p;
}

void inspect_wait_for_clock_tick(void)
{
	uint64_t now_us = wall_us();
	struct timespec t;

	for (int n = 0; n < TICK_MAX_MS; n++) {
		clock_gettime(CLOCK_REALTIME_COARSE, &t);
		if ((uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000 >
		    now_us)
			return;
		poll(NULL, 0, 1);
	}
}
