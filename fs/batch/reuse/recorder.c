/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/recorder.h"

#include <assert.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/cli/cli.h"
#include "fs/batch/reuse/inspect.h"
#include "fs/batch/reuse/rule.h"
#include "fs/ctl/record.h"

static struct {
	const struct paths *paths;
	bool has_begun;
	/* The version of each shared file at the last check. */
	uint64_t versions[PATHS_SHARED_MAX];
	uint64_t changed; /* bits for the queue's `changed` mask (paths.h) */
} recorder;

/* Return the version of a shared file, including its SQLite write-ahead log
 * NAME-wal. While a database has an open reader, writes may change only that
 * log. An empty log is ignored, because readers create one too. */
static uint64_t shared_file_version(const char *name)
{
	struct file_state file = inspect_role_and_version(name);
	struct stat st;

	if (file.role != FILE_INPUT)
		return file.version;
	char *log = xasprintf("%s-wal", name);

	if (stat(log, &st) == 0 && st.st_size > 0)
		file.version += (uint64_t)st.st_size +
				(uint64_t)st.st_mtim.tv_sec +
				(uint64_t)st.st_mtim.tv_nsec;
	free(log);
	return file.version;
}

static void detect_shared_changes(void)
{
	const struct path_list *shared = &recorder.paths->shared;

	for (size_t i = 0; i < shared->n; i++) {
		if (shared->at[i].traits & (PATH_COMMAND | PATH_SCRIPT) ||
		    recorder.changed & paths_shared_bit(i))
			continue;
		uint64_t version = shared_file_version(shared->at[i].name);

		if (recorder.has_begun && version != recorder.versions[i])
			recorder.changed |= paths_shared_bit(i);
		recorder.versions[i] = version;
	}
	recorder.has_begun = true;
}

/* Save one struct file_state for each of the item's paths in `state`, for
 * after_command(). */
static void before_command(const char *item, struct text *state)
{
	struct path_list own = paths_of_item(recorder.paths, item);

	if (!recorder.has_begun)
		detect_shared_changes();
	state->len = 0;
	for (size_t i = 0; i < own.n; i++) {
		struct file_state file =
			inspect_role_and_version(own.at[i].name);

		text_add(state, &file, sizeof(file));
	}
	path_list_finish(&own);
}

/* Record one of the item's files in f after the command has ended. A path that
 * existed neither before nor after the command is recorded only if the command
 * failed, because the missing file may be the cause. */
static void record_item_file(struct fingerprint *f,
			     const struct fingerprint *submitted,
			     const struct path *path, struct file_state before,
			     bool has_failed)
{
	struct file_state after = inspect_role_and_version(path->name);
	enum file_role role = rule_classify_file(path->traits, before, after);
	bool was_removed = before.role != FILE_ABSENT &&
			   after.role == FILE_ABSENT &&
			   !(path->traits & PATH_WRITTEN);
	bool is_listed = role != FILE_ABSENT || was_removed || has_failed;

	if (before.role == FILE_ABSENT && role != FILE_ABSENT && !has_failed)
		recorder.changed |=
			paths_bits_of_origins(recorder.paths, path->origin);
	if (!is_listed && submitted->n == 0)
		return;
	struct file_state file = inspect_item_file(path->name).state;

	file.role = role;
	if (is_listed)
		fingerprint_add(f, file);
	file.role = FILE_MODIFIED;
	if (before.version == after.version)
		rule_keep_submitter_copy(f, submitted, file);
	else if (before.role == FILE_INPUT && after.role == FILE_INPUT &&
		 !(path->traits & PATH_WRITTEN) &&
		 !rule_is_output(submitted, file.path))
		fingerprint_add(f, file);
}

static void after_command(const char *item, const char *facts,
			  const struct text *state, bool has_failed,
			  struct text *record)
{
	struct path_list own = paths_of_item(recorder.paths, item);
	struct fingerprint f = {0}, submitted;
	struct file_state before;
	struct text text = {0};

	recorder_parse_fingerprint(facts, &submitted);
	for (size_t i = 0; i < state->len / sizeof(before); i++) {
		assert(i < own.n);
		memcpy(&before, state->base + i * sizeof(before),
		       sizeof(before));
		record_item_file(&f, &submitted, &own.at[i], before,
				 has_failed);
	}
	if (f.n > 0) {
		fingerprint_format(&f, &text);
		record_add_string(record, "fingerprint", text.base);
	}
	detect_shared_changes();
	if (recorder.changed != 0)
		record_add_number(record, "changed", recorder.changed);
	text_finish(&text);
	path_list_finish(&own);
}

void recorder_attach(struct pool *pool, const struct paths *paths)
{
	recorder.paths = paths;
	pool->before_command = before_command;
	pool->after_command = after_command;
}

char *recorder_submit_fingerprint(const struct paths *paths, const char *item,
				  const struct fingerprint *earlier)
{
	if (paths == NULL)
		return NULL;
	struct path_list own = paths_of_item(paths, item);
	struct fingerprint f = {0};
	struct text text = {0};

	for (size_t i = 0; i < own.n; i++) {
		if (inspect_role_and_version(own.at[i].name).role != FILE_INPUT)
			continue;
		struct file_state copy =
			inspect_item_file(own.at[i].name).state;

		copy.role =
			earlier != NULL && rule_is_output(earlier, copy.path)
				? FILE_OUTPUT
				: FILE_COPY;
		fingerprint_add(&f, copy);
	}
	if (f.n > 0)
		fingerprint_format(&f, &text);
	path_list_finish(&own);
	return text.base;
}

void recorder_parse_fingerprint(const char *facts, struct fingerprint *out)
{
	int len = 0;
	const char *value = cli_fact_in(facts, "fingerprint", &len);

	fingerprint_parse(out, (struct span){value, (size_t)len});
}
