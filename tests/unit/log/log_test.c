/* SPDX-License-Identifier: MIT */
#include "fs/log/log.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <regex.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/log/repeats.h"
#include "tests/unit/check.h"

#define STAMP "^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:]{8}\\.[0-9]{3}Z "

static char name[] = "/tmp/log_test.XXXXXX"; /* stands in for stderr */
static char said[8192];
static int real_stderr;

static void watch(void)
{
	fflush(stderr);
	int fd = open(name, O_RDWR | O_TRUNC | O_APPEND);
	check(fd >= 0 && dup2(fd, STDERR_FILENO) >= 0, "%s", name);
	close(fd);
}

static void unwatch(void)
{
	FILE *f = fopen(name, "r");

	dup2(real_stderr, STDERR_FILENO);
	said[fread(said, 1, sizeof(said) - 1, f)] = '\0';
	fclose(f);
}

static void check_matches(const char *pattern)
{
	regex_t re;

	check(regcomp(&re, pattern, REG_EXTENDED | REG_NOSUB) == 0, "%s",
	      pattern);
	check(regexec(&re, said, 0, NULL, 0) == 0, "'%s' is not as %s", said,
	      pattern);
	regfree(&re);
}

static void private_names(void)
{
	watch();
	log_warning_in(NULL, -EPERM, "%s has %d", "key", 2);
	unwatch();
	check_matches("warning: key has 2: Operation not permitted\n$");
	watch();
	log_warning_in("hr", -EPERM, "%s has %zu%%s, %s", "a", (size_t)2, "b");
	unwatch();
	check_matches("warning: \\(private\\) has 2%s, \\(private\\): "
		      "Operation not permitted; in queue hr\n$");
	watch();
	log_warning_in("hr", 0, "key %.*s of %s", 2, "secret", "ann");
	unwatch();
	check_matches("warning: key ; in queue hr\n$");
	ok("a message about a private queue shows none of its strings");
}

static void text_lines(void)
{
	watch();
	log_warning("a %s of %d", "line", 2);
	unwatch();
	check_matches(STAMP "warning: a line of 2\n$");
	watch();
	log_info("key 'a\nb\x1b[0m'");
	unwatch();
	check_matches(STAMP "info: key 'a\\\\x0ab\\\\x1b\\[0m'\n$");
	watch();
	errno = EXDEV;
	log_debug("not said");
	log_line(LOG_LEVEL_NOTICE, "100% as it is");
	check_int(errno, EXDEV);
	unwatch();
	check_matches(STAMP "notice: 100% as it is\n$");
	log_set(LOG_LEVEL_ERROR, false);
	watch();
	log_warning("not said");
	log_error("said");
	unwatch();
	check_matches(STAMP "error: said\n$");
	ok("a record is one line, with a stamp and its level, and no control "
	   "characters");
}

static void journal(void)
{
	char stream[64];
	struct stat st;

	log_set(LOG_LEVEL_INFO, false);
	watch();
	check(fstat(STDERR_FILENO, &st) == 0, "%d", errno);
	snprintf(stream, sizeof(stream), "%llu:%llu",
		 (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
	setenv("JOURNAL_STREAM", stream, 1);
	log_warning("a\nb");
	unwatch();
	check(strcmp(said, "<4>a\\x0ab\n") == 0, "%s", said);
	snprintf(stream, sizeof(stream), "%llu:%llu",
		 (unsigned long long)st.st_dev,
		 (unsigned long long)st.st_ino + 1);
	setenv("JOURNAL_STREAM", stream, 1);
	watch();
	log_warning("elsewhere");
	unwatch();
	check_matches(STAMP "warning: elsewhere\n$");
	unsetenv("JOURNAL_STREAM");
	ok("levels are numbers only if stderr is the stream of the journal");
}

static void json_lines(void)
{
	static const char nasty[] = "quote \" back \\ tab \t \xc3\xa4 bad "
				    "\xff\xc0\x80 \xed\xa0\x80 "
				    "cut \xe2\x82";

	log_set(LOG_LEVEL_INFO, true);
	watch();
	log_line(LOG_LEVEL_INFO, nasty);
	unwatch();
	json_t *line = json_loads(said, 0, NULL);
	check(line != NULL && strchr(said, '\n') == said + strlen(said) - 1,
	      "%s", said);
	const char *message =
		json_string_value(json_object_get(line, "message"));
	static const char safe[] = "quote \" back \\ tab \t \xc3\xa4 bad "
				   "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd "
				   "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd "
				   "cut \xef\xbf\xbd\xef\xbf\xbd";
	check(strcmp(message, safe) == 0, "%s", message);
	check(strcmp(json_string_value(json_object_get(line, "level")),
		     "info") == 0,
	      "%s", said);
	json_decref(line);
	ok("a JSON line is valid, whatever the message contains");
}

static void repeats(void)
{
	static uint64_t now_ms = 1000;
	struct repeats r = {0};
	struct repeat again;
	char line[16];

	check(!repeats_add(&r, now_ms, 4, "a"), "said");
	check(repeats_add(&r, now_ms, 4, "a"), "counted");
	check(!repeats_add(&r, now_ms, 3, "a") &&
		      !repeats_add(&r, now_ms, 4, "b"),
	      "others");
	now_ms += REPEATS_MS - 1;
	check(repeats_add(&r, now_ms, 4, "a"), "not yet");
	check(!repeats_take(&r, now_ms, &again), "not yet");
	now_ms++;
	check(repeats_take(&r, now_ms, &again), "now");
	check(again.n == 2 && again.level == 4 && again.line[0] == 'a', "%zu",
	      again.n);
	free(again.line);
	check(!repeats_take(&r, now_ms, &again), "once");
	check(!repeats_add(&r, now_ms, 4, "a"), "said again");
	for (int i = 0; i < 100; i++) {
		snprintf(line, sizeof(line), "%d", i);
		check(!repeats_add(&r, now_ms, 4, line), "%s", line);
	}
	check(!repeats_add(&r, now_ms, 4, "a"), "forgotten");
	check(!repeats_add(&r, now_ms + 1, 4, "ready"), "new");
	check(!repeats_add(&r, now_ms + 2, 4, "isolated"), "new");
	check(repeats_add(&r, now_ms + 3, 4, "ready") &&
		      repeats_add(&r, now_ms + 4, 4, "isolated") &&
		      repeats_add(&r, now_ms + 5, 4, "ready"),
	      "counted");
	check(repeats_due_ms(&r, now_ms) == now_ms + 2 + REPEATS_MS, "due");
	check(!repeats_take(&r, now_ms + 1 + REPEATS_MS, &again), "in order");
	for (int i = 0; i < 2; i++) {
		check(repeats_take(&r, now_ms + 2 + REPEATS_MS, &again), "due");
		check(again.line[0] == (i == 0 ? 'i' : 'r'), "%s", again.line);
		free(again.line);
	}
	check(repeats_due_ms(&r, now_ms + 2 + REPEATS_MS) == UINT64_MAX,
	      "all said");
	for (size_t i = 0; i < REPEATS_MAX; i++)
		free(r.said[i].line);
	log_set(LOG_LEVEL_INFO, false);
	watch();
	for (int i = 0; i < 1000; i++)
		log_warning("the same");
	log_end();
	unwatch();
	check(strlen(said) < 200, "%s", said);
	check_matches(
		"warning: the same\n.*warning: 999 times more: the same\n$");
	ok("a repeated line is counted, not repeated");
}

static void tail(void)
{
	size_t n;
	char want[16];

	log_set(LOG_LEVEL_INFO, false);
	watch();
	for (int i = 0; i < 5000; i++)
		log_info("line %d", i);
	unwatch();
	char *text = log_tail(&n);
	check(n <= 65536 && n > 65536 - 64, "%zu", n);
	check(text[n - 1] == '\n' && text[0] == '2', "not whole lines");
	check(memcmp(text + n - 10, "line 4999\n", 10) == 0, "%.10s",
	      text + n - 10);
	int i = 4999; /* backwards, each line once */
	for (char *end = text + n - 1; end > text; i--) {
		char *start = memrchr(text, '\n', (size_t)(end - text));
		start = start == NULL ? text : start + 1;
		int len = snprintf(want, sizeof(want), "line %d", i);
		check(end - start > len &&
			      memcmp(end - len, want, (size_t)len) == 0,
		      "%.40s", start);
		end = start == text ? text : start - 1;
	}
	free(text);
	ok("the tail has complete lines, the last ones, of at most 64 KiB");

	char *long_line = malloc(200001);
	memset(long_line, 'x', 200000);
	long_line[200000] = '\0';
	watch();
	log_line(LOG_LEVEL_INFO, long_line);
	unwatch();
	text = log_tail(&n);
	check(n <= 65536, "%zu", n);
	free(text);
	free(long_line);
	close(STDERR_FILENO);
	log_error("nobody reads this");
	dup2(real_stderr, STDERR_FILENO);
	ok("a line longer than the tail and a closed stderr do no harm");
}

static void levels(void)
{
	check_int(log_level_of("error"), LOG_LEVEL_ERROR);
	check_int(log_level_of("warning"), LOG_LEVEL_WARNING);
	check_int(log_level_of("notice"), LOG_LEVEL_NOTICE);
	check_int(log_level_of("info"), LOG_LEVEL_INFO);
	check_int(log_level_of("debug"), LOG_LEVEL_DEBUG);
	check_int(log_level_of("Debug"), LOG_LEVEL_DEBUG);
	check_int(log_level_of(""), -1);
	ok("levels have names");
}

static off_t size_of(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 ? st.st_size : -1;
}

/* Write through the writer thread, which has finished when log_end()
 * returns. */
static void say_written(const char *line)
{
	log_begin();
	log_info("%s", line);
	log_end();
}

static void file(void)
{
	enum {
		LINE = 900000
	};
	char path[sizeof(name) + 8], old[sizeof(path) + 8], other[sizeof(old)];
	char *line = malloc(LINE + 1);

	snprintf(path, sizeof(path), "%s.log", name);
	snprintf(old, sizeof(old), "%s.1", path);
	snprintf(other, sizeof(other), "%s.moved", path);
	memset(line, 'x', LINE);
	line[LINE] = '\0';
	check_int(symlink("/dev/null", path), 0);
	check_int(log_open(path), -ELOOP);
	unlink(path);
	check_int(log_open(path), 0);
	for (int i = 0; i < 2 * (int)(LOG_FILE_MAX / LINE) + 2; i++) {
		line[i] = 'y'; /* equal lines would be counted */
		say_written(line);
	}
	check(size_of(path) > 0 && size_of(path) <= LOG_FILE_MAX, "%ld",
	      (long)size_of(path));
	check(size_of(old) > LOG_FILE_MAX - 2 * LINE &&
		      size_of(old) <= LOG_FILE_MAX,
	      "%ld", (long)size_of(old));
	ok("the file follows no link, and is rotated to .1 when it is full");

	check_int(rename(path, other), 0);
	log_begin();
	log_reopen();
	log_info("after");
	log_end();
	check(size_of(path) > 0 && size_of(path) < 100, "%ld",
	      (long)size_of(path));
	log_info("and directly"); /* by this thread; stderr moved, too */
	check(size_of(path) > 50, "%ld", (long)size_of(path));
	dup2(real_stderr, STDERR_FILENO);
	ok("log_reopen() starts a new file after the old one was moved");
	unlink(path);
	unlink(old);
	unlink(other);
	free(line);
}

int main(void)
{
	int fd = mkstemp(name);

	check(fd >= 0, "%s", name);
	close(fd);
	real_stderr = dup(STDERR_FILENO);
	unsetenv("JOURNAL_STREAM");
	levels();
	private_names();
	text_lines();
	journal();
	json_lines();
	repeats();
	tail();
	file();
	close(real_stderr);
	unlink(name);
	return 0;
}
