/* SPDX-License-Identifier: MIT */
#include "fs/cli/reuse/rule.h"

#include "fs/cli/reuse/paths.h"

static bool is_regular(struct file_state file)
{
	return file.role != FILE_ABSENT && file.role != FILE_DIRECTORY;
}

static bool is_comparable(struct file_state a, struct file_state b)
{
	return (a.node != 0 && a.node == b.node) ||
	       (a.disk != 0 && a.disk == b.disk);
}

/* Get the record to compare now with. False: there is none. A file that is not
 * listed was absent wherever the others were recorded, unless f had no room. */
static bool find(const struct fingerprint *f, struct file_state now,
		 struct file_state *was)
{
	bool is_listed = false, was_here = false;

	for (size_t i = 0; i < f->n; i++) {
		*was = f->files[i];
		if (was->path == now.path && is_comparable(*was, now))
			return true;
		is_listed |= was->path == now.path;
		was_here |= is_comparable(*was, now);
	}
	*was = (struct file_state){.role = FILE_ABSENT};
	return !is_listed &&
	       (!is_regular(now) || (was_here && f->n < FINGERPRINT_FILES));
}

static enum reuse compare(struct file_state was, struct file_state now)
{
	if (was.role == FILE_ABSENT)
		return is_regular(now) ? REUSE_CHANGED : REUSE_OK;
	if (was.role == FILE_COPY)
		return is_regular(now) && was.version != now.version
			       ? REUSE_CHANGED
			       : REUSE_UNCHECKED;
	if (now.role == FILE_ABSENT)
		return was.role == FILE_INPUT || was.role == FILE_PROGRAM
			       ? REUSE_OK
			       : REUSE_MISSING;
	if (was.role == FILE_DIRECTORY || was.version == now.version)
		return REUSE_OK;
	return was.role == FILE_COMMON_OUTPUT ? REUSE_DOUBTFUL : REUSE_CHANGED;
}

enum file_role rule_role(unsigned traits, struct file_state before,
			 struct file_state after)
{
	bool is_new = before.role == FILE_ABSENT;
	bool is_unique = traits & PATH_UNIQUE && !(traits & PATH_APPENDED);
	/* An item that is edited in place is still an input. */
	bool is_output =
		is_new || traits & PATH_WRITTEN ||
		(before.version != after.version && !(traits & PATH_ITEM));

	if (after.role == FILE_DIRECTORY && is_output && (is_new || is_unique))
		return FILE_DIRECTORY;
	if (!is_regular(after))
		return FILE_ABSENT;
	if (!is_output)
		return FILE_INPUT;
	return is_unique ? FILE_OUTPUT : FILE_COMMON_OUTPUT;
}

void rule_keep_copy(struct fingerprint *f, const struct fingerprint *submitted,
		    struct file_state file)
{
	for (size_t i = 0; i < submitted->n; i++) {
		struct file_state copy = submitted->files[i];

		if (copy.role == FILE_COPY && copy.path == file.path &&
		    !is_comparable(copy, file))
			fingerprint_add(f, copy);
	}
}

enum reuse rule_own(const struct fingerprint *f, struct file_state now)
{
	struct file_state was;

	return find(f, now, &was) ? compare(was, now) : REUSE_UNCHECKED;
}

enum reuse rule_shared(const struct fingerprint *f, struct file_state now,
		       unsigned traits, bool was_written)
{
	struct file_state was;

	if (traits & PATH_WRITTEN)
		return was_written && now.role == FILE_ABSENT ? REUSE_DOUBTFUL
							      : REUSE_OK;
	if (!find(f, now, &was))
		return REUSE_UNCHECKED;
	return was_written && was.role != FILE_PROGRAM ? REUSE_DOUBTFUL
						       : compare(was, now);
}

/* Convert a time of the log into one of our clock. */
static int64_t local_us(const struct reuse_view *v, uint64_t log_us)
{
	return (int64_t)log_us - v->skew_us;
}

enum reuse rule_unrecorded(const struct reuse_view *v, uint64_t changed_us,
			   uint64_t ended_us, bool others_may_write)
{
	if (ended_us == 0 || (int64_t)changed_us <= local_us(v, ended_us))
		return REUSE_OK;
	return others_may_write ? REUSE_DOUBTFUL : REUSE_CHANGED;
}

int64_t rule_skew(uint64_t before_us, uint64_t stamp_us, uint64_t after_us)
{
	if (stamp_us > after_us)
		return (int64_t)(stamp_us - after_us);
	return stamp_us < before_us ? -(int64_t)(before_us - stamp_us) : 0;
}

bool rule_is_earlier(const struct reuse_view *v, uint64_t ended_us)
{
	return local_us(v, ended_us) <= (int64_t)v->began_us;
}

bool rule_is_rejected(const struct reuse_view *v, uint64_t ended_us,
		      bool has_failed)
{
	return rule_is_earlier(v, ended_us) &&
	       ((v->retries_failed && has_failed) ||
		(v->is_fresh && !v->is_running));
}
