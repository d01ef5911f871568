/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/workdir.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/ssh/mounter.h"
#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "gossip/base/util.h"

#define END_MS	10000
#define STEP_MS 2
/* Attempts to lock a work directory that another process may be removing. */
#define ENTER_ATTEMPTS 3

const char *workdir_path(const char *dir, const char *name)
{
	static char paths[4][PATH_MAX];
	static unsigned next;
	char *path = paths[next++ % 4];

	/* A truncated path might name something else. */
	if (snprintf(path, PATH_MAX, "%s/%s", dir, name) >= PATH_MAX)
		path[0] = '\0';
	return path;
}

int workdir_glob(const char *prefix, const char *pattern, int flags,
		 glob_t *out)
{
	struct text whole = {0};

	for (const char *c = prefix; *c != '\0'; c++) {
		if (strchr("*?[\\", *c) != NULL)
			text_puts(&whole, "\\");
		text_add(&whole, c, 1);
	}
	text_add(&whole, pattern, strlen(pattern) + 1);
	int rc = glob(whole.base, flags, NULL, out);

	text_finish(&whole);
	return rc;
}

char *workdir_in_home(const char *name)
{
	const char *base = getenv("XDG_STATE_HOME");
	const char *home = getenv("HOME");

	if (base != NULL && base[0] == '/')
		return xasprintf("%s/%s", base, name);
	if (home != NULL && home[0] == '/' && access(home, W_OK) == 0)
		return xasprintf("%s/.local/state/%s", home, name);
	return NULL;
}

bool workdir_has(const char *dir, const char *name)
{
	return access(workdir_path(dir, name), F_OK) == 0;
}

void workdir_make_dirs(const char *path)
{
	char *at = xasprintf("%s/", path);

	for (char *end = strchr(at + 1, '/'); end; end = strchr(end + 1, '/')) {
		*end = '\0';
		mkdir(at, 0700);
		*end = '/';
	}
	free(at);
}

bool workdir_file_equals(const char *path, const void *bytes, size_t n)
{
	struct text text = {0};
	struct stat st;
	bool is = stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
		  (size_t)st.st_size == n &&
		  cli_read_file(AT_FDCWD, path, &text) == 0 && text.len == n &&
		  memcmp(text.base, bytes, n) == 0;

	text_finish(&text);
	return is;
}

int workdir_write(const char *dir, const char *name, const void *bytes,
		  size_t n)
{
	if (workdir_file_equals(workdir_path(dir, name), bytes, n))
		return 0;
	char *temp_path = xasprintf("%s/%s.%d", dir, name, (int)getpid());
	int fd =
		open(temp_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rc = fd < 0 ? -errno : write_all(fd, bytes, n);

	if (fd >= 0)
		close(fd);
	if (rc == 0 && rename(temp_path, workdir_path(dir, name)) < 0)
		rc = -errno;
	if (rc < 0)
		unlink(temp_path);
	free(temp_path);
	return rc;
}

int workdir_set(const char *dir, const char *name, const char *value)
{
	char *temp_path = xasprintf("%s/%s.%d", dir, name, (int)getpid());
	int rc = 0;

	unlink(temp_path);
	if (symlink(value, temp_path) < 0 ||
	    rename(temp_path, workdir_path(dir, name)) < 0)
		rc = -errno;
	free(temp_path);
	return rc;
}

void workdir_get(const char *dir, const char *name,
		 char value[WORKDIR_VALUE_SIZE])
{
	ssize_t n = readlink(workdir_path(dir, name), value,
			     WORKDIR_VALUE_SIZE - 1);

	value[n > 0 ? n : 0] = '\0';
}

void workdir_list_others(const char *workdir, struct strings *out)
{
	char *prefix = xasprintf("%.*s", (int)(strrchr(workdir, '-') - workdir),
				 workdir);
	glob_t found = {0};

	workdir_glob(prefix, "-????????????", GLOB_NOSORT, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *other = found.gl_pathv[i];

		if (strcmp(other, workdir) != 0 && mounter_owns_dir(other))
			strings_add(out, other, strlen(other));
	}
	globfree(&found);
	free(prefix);
}

static void restore_program(const char *dir)
{
	struct text bytes = {0};

	if (strcmp(workdir_program(), workdir_path(dir, "ringfs")) == 0 &&
	    !workdir_has(dir, "ringfs") &&
	    cli_read_file(AT_FDCWD, "/proc/self/exe", &bytes) == 0 &&
	    workdir_write(dir, "ringfs", bytes.base, bytes.len) == 0)
		chmod(workdir_program(), 0700);
	text_finish(&bytes);
}

int workdir_enter(const char *dir)
{
	for (int i = 0; i < ENTER_ATTEMPTS; i++) {
		struct stat held, named;

		mkdir(dir, 0700);
		int fd = open(dir,
			      O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

		if (fd < 0)
			continue;
		if (fstat(fd, &held) < 0 || held.st_uid != geteuid()) {
			close(fd);
			errno = EPERM;
			return -1;
		}
		/* Check that the directory was not removed while we waited for
		 * the lock. If the filesystem has no locks, go on without
		 * one. */
		if (flock(fd, LOCK_SH) < 0 ||
		    (lstat(dir, &named) == 0 && named.st_ino == held.st_ino)) {
			restore_program(dir);
			return fd;
		}
		close(fd);
	}
	return -1;
}

int workdir_lock(const char *dir, const char *name, int command, short type)
{
	int fd = open(workdir_path(dir, name), O_RDWR | O_CREAT | O_CLOEXEC,
		      0600);
	struct flock lock = {.l_type = type};

	if (fd < 0 || fcntl(fd, command, &lock) == 0)
		return fd;
	close(fd);
	return -1;
}

pid_t workdir_fd_lock_holder(int fd)
{
	struct flock lock = {.l_type = F_WRLCK};

	if (fcntl(fd, F_GETLK, &lock) < 0 || lock.l_type == F_UNLCK)
		return 0;
	return lock.l_pid > 0 ? lock.l_pid : 0;
}

pid_t workdir_lock_holder(const char *dir, const char *name)
{
	int fd = open(workdir_path(dir, name), O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return 0;
	pid_t pid = workdir_fd_lock_holder(fd);

	close(fd);
	return pid;
}

static int on_entry(const char *path, const struct stat *st, int type,
		    struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	remove(path);
	return 0;
}

int workdir_remove(const char *path)
{
	/* An exiting process may create a file during the walk. */
	for (int i = 0; i < 3 && access(path, F_OK) == 0; i++)
		nftw(path, on_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	return access(path, F_OK) == 0 ? -ENOTEMPTY : 0;
}

/* ---- Processes ---- */

const char *workdir_program(void)
{
	static char path[PATH_MAX];

	if (path[0] == '\0' &&
	    readlink("/proc/self/exe", path, sizeof(path) - 1) < 0)
		snprintf(path, sizeof(path), "/proc/self/exe");
	char *suffix = strstr(path, " (deleted)");

	/* Another caller has replaced the file with a new copy, so the path is
	 * still usable. */
	if (suffix != NULL)
		*suffix = '\0';
	return path;
}

void workdir_reset_signals(void)
{
	sigset_t none;

	for (int signo = 1; signo < SIGRTMIN; signo++)
		signal(signo, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

int workdir_wait_child(pid_t pid, int errors, struct text *stderr_text)
{
	struct text ignored = {0};
	int status = 0;

	cli_read_fd(errors, stderr_text != NULL ? stderr_text : &ignored);
	text_finish(&ignored);
	close(errors);
	if (pid <= 0 || waitpid(pid, &status, 0) < 0)
		return EX_OSERR;
	return proc_exit_status(status);
}

int workdir_run(const char *const *argv, struct text *stderr_text)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return EX_OSERR;
	pid_t pid = fork();

	if (pid == 0) {
		int null = open("/dev/null", O_RDWR | O_CLOEXEC);

		dup2(null, STDIN_FILENO);
		dup2(null, STDOUT_FILENO);
		dup2(ends[1], STDERR_FILENO);
		workdir_reset_signals();
		execv(workdir_program(), (char *const *)argv);
		perror(workdir_program());
		_exit(PROC_NOT_FOUND);
	}
	close(ends[1]);
	return workdir_wait_child(pid, ends[0], stderr_text);
}

void workdir_remove_queue(const char *mount_dir, const char *queue)
{
	workdir_run((const char *[]){"ringfs", "queue", "--remove", "--force",
				     "-m", mount_dir, "--", queue, NULL},
		    NULL);
}

const char *workdir_last_line(struct text *stderr_text)
{
	while (stderr_text->len > 0 &&
	       strchr("\r\n .", stderr_text->base[stderr_text->len - 1]))
		stderr_text->len--;
	text_add(stderr_text, "", 1);
	const char *line = strrchr(stderr_text->base, '\n');

	line = line != NULL ? line + 1 : stderr_text->base;
	const char *rest = strncmp(line, "ringfs: ", 8) == 0
				   ? strstr(line + 8, ": ")
				   : NULL;

	return rest != NULL ? rest + 2 : line;
}

void workdir_end_child(pid_t pid, int signo)
{
	kill(pid, signo);
	for (int ms = 0; waitpid(pid, NULL, WNOHANG) == 0; ms += STEP_MS) {
		if (ms == END_MS)
			kill(pid, SIGKILL);
		if (ms == 2 * END_MS)
			return;
		poll(NULL, 0, STEP_MS);
	}
}
