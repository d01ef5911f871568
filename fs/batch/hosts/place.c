/* SPDX-License-Identifier: MIT */
#include "fs/batch/hosts/place.h"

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

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "gossip/base/util.h"

#define END_MS	    10000
#define STEP_MS	    2
#define ENTRIES_MAX 3 /* times that a place may vanish before it is entered */

const char *place_path(const char *dir, const char *name)
{
	static char paths[4][PATH_MAX];
	static unsigned next;
	char *path = paths[next++ % 4];

	/* A truncated path might name something else. */
	if (snprintf(path, PATH_MAX, "%s/%s", dir, name) >= PATH_MAX)
		path[0] = '\0';
	return path;
}

char *place_in_home(const char *name)
{
	const char *base = getenv("XDG_STATE_HOME");
	const char *home = getenv("HOME");

	if (base != NULL && base[0] == '/')
		return xasprintf("%s/%s", base, name);
	if (home != NULL && home[0] == '/' && access(home, W_OK) == 0)
		return xasprintf("%s/.local/state/%s", home, name);
	return NULL;
}

bool place_has(const char *dir, const char *name)
{
	return access(place_path(dir, name), F_OK) == 0;
}

void place_make_dirs(const char *path)
{
	char *at = xasprintf("%s/", path);

	for (char *end = strchr(at + 1, '/'); end; end = strchr(end + 1, '/')) {
		*end = '\0';
		mkdir(at, 0700);
		*end = '/';
	}
	free(at);
}

bool place_file_is(const char *path, const void *bytes, size_t n)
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

int place_write(const char *dir, const char *name, const void *bytes, size_t n)
{
	if (place_file_is(place_path(dir, name), bytes, n))
		return 0;
	char *draft = xasprintf("%s/%s.%d", dir, name, (int)getpid());
	int fd = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rc = fd < 0 ? -errno : write_all(fd, bytes, n);

	if (fd >= 0)
		close(fd);
	if (rc == 0 && rename(draft, place_path(dir, name)) < 0)
		rc = -errno;
	if (rc < 0)
		unlink(draft);
	free(draft);
	return rc;
}

int place_set(const char *dir, const char *name, const char *value)
{
	char *draft = xasprintf("%s/%s.%d", dir, name, (int)getpid());
	int rc = 0;

	unlink(draft);
	if (symlink(value, draft) < 0 ||
	    rename(draft, place_path(dir, name)) < 0)
		rc = -errno;
	free(draft);
	return rc;
}

void place_get(const char *dir, const char *name, char value[PLACE_VALUE_SIZE])
{
	ssize_t n =
		readlink(place_path(dir, name), value, PLACE_VALUE_SIZE - 1);

	value[n > 0 ? n : 0] = '\0';
}

void place_list_others(const char *place, struct strings *out)
{
	char *pattern = xasprintf("%.*s-????????????",
				  (int)(strrchr(place, '-') - place), place);
	glob_t found = {0};

	glob(pattern, GLOB_NOSORT, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *other = found.gl_pathv[i];
		struct stat st;

		if (strcmp(other, place) != 0 && lstat(other, &st) == 0 &&
		    S_ISDIR(st.st_mode) && st.st_uid == geteuid())
			strings_add(out, other, strlen(other));
	}
	globfree(&found);
	free(pattern);
}

static void restore_program(const char *dir)
{
	struct text bytes = {0};

	if (strcmp(place_program(), place_path(dir, "ringfs")) == 0 &&
	    !place_has(dir, "ringfs") &&
	    cli_read_file(AT_FDCWD, "/proc/self/exe", &bytes) == 0 &&
	    place_write(dir, "ringfs", bytes.base, bytes.len) == 0)
		chmod(place_program(), 0700);
	text_finish(&bytes);
}

int place_enter(const char *dir)
{
	for (int i = 0; i < ENTRIES_MAX; i++) {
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
		/* It fails on a file system without locks. */
		if (flock(fd, LOCK_SH) < 0 ||
		    (lstat(dir, &named) == 0 && named.st_ino == held.st_ino)) {
			restore_program(dir);
			return fd;
		}
		close(fd);
	}
	return -1;
}

int place_lock(const char *dir, const char *name, short type)
{
	int fd =
		open(place_path(dir, name), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	struct flock lock = {.l_type = type};

	if (fd < 0 || fcntl(fd, F_SETLKW, &lock) == 0)
		return fd;
	close(fd);
	return -1;
}

pid_t place_holder_of(int fd)
{
	struct flock lock = {.l_type = F_WRLCK};

	if (fcntl(fd, F_GETLK, &lock) < 0 || lock.l_type == F_UNLCK)
		return 0;
	return lock.l_pid > 0 ? lock.l_pid : 0;
}

pid_t place_holder(const char *dir, const char *name)
{
	int fd = open(place_path(dir, name), O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return 0;
	pid_t pid = place_holder_of(fd);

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

int place_remove(const char *path)
{
	/* An exiting process may create a file during the walk. */
	for (int i = 0; i < 3 && access(path, F_OK) == 0; i++)
		nftw(path, on_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	return access(path, F_OK) == 0 ? -ENOTEMPTY : 0;
}

/* ---- Processes ---- */

const char *place_program(void)
{
	static char path[PATH_MAX];

	if (path[0] == '\0' &&
	    readlink("/proc/self/exe", path, sizeof(path) - 1) < 0)
		snprintf(path, sizeof(path), "/proc/self/exe");
	char *mark = strstr(path, " (deleted)");

	if (mark != NULL) /* another caller has sent the same program */
		*mark = '\0';
	return path;
}

void place_reset_signals(void)
{
	sigset_t none;

	for (int signo = 1; signo < SIGRTMIN; signo++)
		signal(signo, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

int place_await(pid_t pid, int errors, struct text *said)
{
	int status = 0;

	cli_read_fd(errors, said);
	close(errors);
	if (pid <= 0 || waitpid(pid, &status, 0) < 0)
		return EX_OSERR;
	return proc_exit_status(status);
}

int place_run(const char *const *argv, struct text *said)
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
		place_reset_signals();
		execv(place_program(), (char *const *)argv);
		perror(place_program());
		_exit(PROC_NOT_FOUND);
	}
	close(ends[1]);
	return place_await(pid, ends[0], said);
}

const char *place_last_line(struct text *said)
{
	while (said->len > 0 && strchr("\r\n .", said->base[said->len - 1]))
		said->len--;
	text_add(said, "", 1);
	const char *line = strrchr(said->base, '\n');

	line = line != NULL ? line + 1 : said->base;
	const char *rest = strncmp(line, "ringfs: ", 8) == 0
				   ? strstr(line + 8, ": ")
				   : NULL;

	return rest != NULL ? rest + 2 : line;
}

void place_end_child(pid_t pid, int signo)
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
