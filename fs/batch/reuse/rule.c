/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/rule.h"

#include "fs/batch/reuse/paths.h"

static bool is_regular(struct file_state file)
{
	return file.role != FILE_ABSENT && file.role != FILE_DIRECTORY;
}

static bool is_same_node_or_disk(struct file_state a, struct file_state b)
{
	return b.node == FINGERPRINT_ANY_NODE ||
	       (a.node != 0 && a.node == b.node) ||
	       (a.disk != 0 && a.disk == b.disk);
}

static bool has_role(const struct fingerprint *f, uint32_t path,
		     enum file_role role)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].path == path && f->files[i].role == role)
			return true;
	return false;
}

/* Return the index of the file's FILE_PRESENT entry for this node or disk, or
 * f->n if there is none. */
static size_t find_presence_record(const struct fingerprint *f,
				   struct file_state now)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].role == FILE_PRESENT &&
		    f->files[i].path == now.path &&
		    is_same_node_or_disk(f->files[i], now))
			return i;
	return f->n;
}

/* Look up the earlier state of the file `now`, as recorded on the same node or
 * disk, and store it in *was. Returns false if that state is unknown.
 *
 * A file that f does not list at all counts as formerly absent in two cases: it
 * is not a regular file now; or it would have been listed, because f is not
 * full and lists other files of this node or disk. */
static bool find_record(const struct fingerprint *f, struct file_state now,
			struct file_state *was)
{
	bool is_listed = false, was_here = false;

	for (size_t i = 0; i < f->n; i++) {
		*was = f->files[i];
		if (was->role == FILE_MODIFIED || was->role == FILE_PRESENT)
			continue;
		if (was->path == now.path && is_same_node_or_disk(*was, now))
			return true;
		is_listed |= was->path == now.path;
		was_here |= is_same_node_or_disk(*was, now);
	}
	*was = (struct file_state){.role = FILE_ABSENT};
	return !is_listed &&
	       (!is_regular(now) || (was_here && f->n < FINGERPRINT_FILES));
}

static enum reuse compare_with_record(struct file_state was,
				      struct file_state now)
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

enum file_role rule_classify_file(unsigned traits, struct file_state before,
				  struct file_state after)
{
	bool is_new = before.role == FILE_ABSENT;
	bool is_unique = traits & PATH_UNIQUE && !(traits & PATH_APPENDED);
	/* An item that is edited in place is still an input. */
	bool is_output = is_new || traits & PATH_WRITTEN ||
			 (before.version != after.version &&
			  !(traits & (PATH_ITEM | PATH_READ)));

	if (after.role == FILE_DIRECTORY && is_output && (is_new || is_unique))
		return FILE_DIRECTORY;
	/* Treat an unchanged directory as an input, although it may be an
	 * output that the command skipped. */
	if (after.role == FILE_DIRECTORY && is_unique && !(traits & PATH_ITEM))
		return FILE_INPUT;
	if (!is_regular(after))
		return FILE_ABSENT;
	if (!is_output)
		return FILE_INPUT;
	return is_unique ? FILE_OUTPUT : FILE_COMMON_OUTPUT;
}

void rule_keep_submitter_copy(struct fingerprint *f,
			      const struct fingerprint *submitted,
			      struct file_state file)
{
	for (size_t i = 0; i < submitted->n; i++) {
		struct file_state copy = submitted->files[i];

		if (copy.role == FILE_COPY && copy.path == file.path &&
		    !is_same_node_or_disk(copy, file))
			fingerprint_add(f, copy);
	}
}

bool rule_is_output(const struct fingerprint *f, uint32_t path)
{
	return has_role(f, path, FILE_OUTPUT) &&
	       !has_role(f, path, FILE_MODIFIED);
}

bool rule_has_output(const struct fingerprint *f)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].role == FILE_OUTPUT ||
		    f->files[i].role == FILE_COMMON_OUTPUT ||
		    f->files[i].role == FILE_DIRECTORY)
			return true;
	return false;
}

bool rule_has_removed_file(const struct fingerprint *f, uint32_t path)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].role == FILE_ABSENT &&
		    (path == 0 || f->files[i].path == path))
			return true;
	return false;
}

enum file_role rule_recorded_role(const struct fingerprint *f,
				  struct file_state now)
{
	struct file_state was;

	return find_record(f, now, &was) ? was.role : FILE_ABSENT;
}

enum reuse rule_check_item_file(const struct fingerprint *f,
				struct file_state now, unsigned traits)
{
	struct file_state was;
	enum reuse verdict = find_record(f, now, &was)
				     ? compare_with_record(was, now)
				     : REUSE_UNCHECKED;

	/* The missing file was recorded as an input, but may be an output that
	 * the command did not need to rewrite, as with `cp -u`. */
	if (verdict == REUSE_OK && now.role == FILE_ABSENT &&
	    was.role == FILE_INPUT && !(traits & (PATH_ITEM | PATH_READ))) {
		if (traits & PATH_CREATED)
			return REUSE_MISSING;
		if (!rule_has_output(f))
			return REUSE_GONE;
	}
	/* If another host recorded the same version, both hosts see the same
	 * file, although their IDs for the disk differ. */
	for (size_t i = 0; i < f->n && verdict == REUSE_UNCHECKED; i++)
		if (is_regular(now) && f->files[i].path == now.path &&
		    f->files[i].version == now.version &&
		    f->files[i].role != FILE_COPY)
			verdict = REUSE_OK;
	if (verdict >= REUSE_DOUBTFUL || !has_role(f, now.path, FILE_MODIFIED))
		return verdict;
	return traits & PATH_READ && is_regular(now) ? REUSE_CHANGED
						     : REUSE_MODIFIED;
}

bool rule_is_unverified(const struct fingerprint *f, struct file_state now)
{
	struct file_state was;

	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].path == now.path &&
		    f->files[i].role != FILE_INPUT &&
		    f->files[i].role != FILE_COPY)
			return false;
	return is_regular(now) && !find_record(f, now, &was);
}

enum reuse rule_check_shared_file(const struct fingerprint *f,
				  struct file_state now, unsigned traits,
				  bool was_written)
{
	struct file_state was;
	bool is_known = find_record(f, now, &was);
	bool is_input = was.role == FILE_PROGRAM ||
			(was.role == FILE_INPUT && traits & PATH_READ);

	if (now.role == FILE_ABSENT && find_presence_record(f, now) < f->n)
		return was_written && !is_input ? REUSE_MISSING : REUSE_GONE;
	if (now.role == FILE_ABSENT && (was_written || is_regular(was)))
		return REUSE_GONE;
	if (traits & PATH_WRITTEN ||
	    (now.role == FILE_DIRECTORY && !is_regular(was)))
		return REUSE_OK;
	if (!is_known)
		return REUSE_UNCHECKED;
	if (was_written && is_input && was.version == now.version)
		return REUSE_UNCHECKED; /* another host's copy has changed */
	return was_written && !is_input ? REUSE_DOUBTFUL
					: compare_with_record(was, now);
}

enum reuse rule_check_empty_file(const struct fingerprint *f,
				 struct file_state now, bool holds_results)
{
	size_t i = find_presence_record(f, now);

	if (i == f->n || f->files[i].version == 0)
		return REUSE_OK;
	return holds_results ? REUSE_EMPTIED : REUSE_CLEANED;
}

bool rule_record_presence(struct fingerprint *f, struct file_state now,
			  bool is_empty, bool was_written)
{
	size_t i = find_presence_record(f, now), n = f->n;

	now.version = is_empty ? 0 : 1;
	if (now.role == FILE_ABSENT) {
		/* The batch itself removed the file, so it was temporary. */
		if (i < n && was_written)
			f->files[i] = f->files[--f->n];
	} else if (i == n && (was_written || now.role == FILE_DIRECTORY)) {
		now.role = FILE_PRESENT;
		fingerprint_add(f, now);
	} else if (i < n && f->files[i].version != now.version) {
		f->files[i].version = now.version;
		return true;
	}
	return f->n != n;
}

/* The mask `origins` is stored in the version field of a dummy entry, which has
 * the role FILE_OUTPUT and the path 0. */
void rule_record_created_origins(struct fingerprint *f, uint64_t origins)
{
	if ((origins & ~rule_created_origins(f)) != 0)
		fingerprint_add(f, (struct file_state){.role = FILE_OUTPUT,
						       .version = origins});
}

uint64_t rule_created_origins(const struct fingerprint *f)
{
	uint64_t origins = 0;

	for (size_t i = 0; i < f->n; i++)
		if (f->files[i].role == FILE_OUTPUT && f->files[i].path == 0)
			origins |= f->files[i].version;
	return origins;
}

/* Convert a Raft log timestamp to the local clock. */
static int64_t local_us(const struct reuse_view *v, uint64_t log_us)
{
	return (int64_t)log_us - v->skew_us;
}

enum reuse rule_check_by_time(const struct reuse_view *v, uint64_t changed_us,
			      uint64_t ended_us, bool others_may_write)
{
	if (ended_us == 0 || (int64_t)changed_us <= local_us(v, ended_us))
		return REUSE_OK;
	return others_may_write ? REUSE_DOUBTFUL : REUSE_CHANGED;
}

int64_t rule_clock_skew_us(uint64_t before_us, uint64_t stamp_us,
			   uint64_t after_us)
{
	if (stamp_us > after_us)
		return (int64_t)(stamp_us - after_us);
	return stamp_us < before_us ? -(int64_t)(before_us - stamp_us) : 0;
}

bool rule_is_from_earlier_run(const struct reuse_view *v, uint64_t ended_us,
			      uint64_t token)
{
	return (token != 0 && token <= v->idle_token) ||
	       local_us(v, ended_us) <= (int64_t)v->began_us;
}

bool rule_is_rerun_requested(const struct reuse_view *v, uint64_t ended_us,
			     uint64_t token, bool has_failed)
{
	return rule_is_from_earlier_run(v, ended_us, token) &&
	       ((v->retries_failed && has_failed) ||
		(v->is_fresh && !v->is_running));
}
