/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/replace.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "fs/posix/permit.h"
#include "fs/posix/proc.h"
#include "fs/workarounds/edit.h"
#include "fs/workarounds/program.h"
#include "fs/workarounds/tools.h"
#include "fs/workarounds/undo.h"
#include "gossip/base/util.h"

#define VIM_PROBE "4913" /* the file with which vim tests a directory */

static struct tool *tool_of(const struct call *c)
{
	return tools_find_or_add(c->tree, c->pid);
}

/* Without edits, a running key can only be replaced by claiming it again. */
static bool is_protected(const struct tree *t, const struct ring_key *key)
{
	if (key == NULL)
		return false;
	if (!ring_key_is_running(key))
		return true;
	return edit_is_available(t) &&
	       (key->queue != RING_TOP || key->reason != RING_CLAIMED);
}

/* The path of an attempt cannot be claimed again, so every key is protected there. */
static bool is_protected_from(const struct call *c, const struct ring_key *key)
{
	return is_protected(c->tree, key) ||
	       (key != NULL && c->dir->which == TREE_ATTEMPT);
}

/* A vim that /proc does not show gives itself away with its probe. That is needed
 * only in keys/, where undo.h cannot put the job back. */
static bool is_vim(const struct call *c)
{
	const struct tool *tool = tools_find(c->tree, c->pid);

	return (tool != NULL && c->dir->view == RING_VIEW_KEYS &&
		vim_is_saving(&tool->vim, boot_ms())) ||
	       program_of(c->pid) == PROGRAM_VIM;
}

static bool is_from(const struct call *c, const char *program)
{
	char name[PROC_NAME_SIZE];

	return proc_name(c->pid, name) && strcmp(name, program) == 0;
}

static void observe(const struct call *c, enum vim_event event)
{
	vim_observe(&tool_of(c)->vim, event, boot_ms());
}

/* Return whether one of the functions below asks for the program behind r, even if it has
 * not seen that thread before. */
static bool depends_on_program(const struct tree *t, const struct request *r,
			       const struct node *n)
{
	switch (r->type) {
	case REQUEST_ACCESS:
		return r->flags == W_OK;
	case REQUEST_OPEN:
		return n->in != NULL &&
		       (!(n->in->flags & DIR_VIEW) ||
			is_protected(t, ring_find_id(t->ring, n->id)));
	case REQUEST_UNLINK:
		return n->dir != NULL &&
		       (!(n->dir->flags & DIR_VIEW) ||
			is_protected(t,
				     ring_find_in(t->ring, n->queue, r->name)));
	case REQUEST_CREATE:
	case REQUEST_MKNOD:
		return strchr(r->name, '~') != NULL;
	default:
		return false;
	}
}

bool replace_needs_program(struct tree *t, const struct request *r, pid_t tid)
{
	struct node n = tree_node(t, r->ino);
	const struct dir *d = n.dir != NULL ? n.dir : n.in;

	if (d == NULL || d->hides == NULL) /* it has no keys */
		return false;
	/* A known thread is inspected to see whether its id was reused. */
	return tools_find(t, tid) != NULL ||
	       (depends_on_program(t, r, &n) && program_has_known_name(tid));
}

void replace_on_access(struct tree *t, const struct request *r, pid_t tid)
{
	const struct dir *d = tree_node(t, r->ino).in;

	if (r->flags == W_OK && d != NULL && d->flags & DIR_VIEW &&
	    program_of(tid) == PROGRAM_VIM)
		vim_observe(&tools_find_or_add(t, tid)->vim, VIM_CHECKS,
			    boot_ms());
}

void replace_on_open(const struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);
	struct tool *tool = tools_find(c->tree, c->pid);

	if (tool != NULL) {
		/* Only the first open after the rename can be its copy. */
		if (tool->has_read_unmoved || tool->unmoved != c->id)
			tool->unmoved = 0;
		tool->has_read_unmoved = true;
	}
	if (!is_protected_from(c, key))
		return;
	enum program program = program_of(c->pid);

	if (program == PROGRAM_OTHER)
		return;
	tool = tool_of(c);
	tool->opened = edit_target_of(c->dir, key);
	if (program != PROGRAM_VIM)
		return;
	observe(c,
		(c->fi.flags & O_ACCMODE) == O_RDONLY ? VIM_READS : VIM_WRITES);
	if (tool->vim.state == VIM_IDLE)
		tool->loaded_waiting = ring_key_is_running(key) ? 0 : key->id;
}

/* The directories that accept new notes are those that receive files. */
static int check_replace(const struct call *c, const struct ring_key *key)
{
	if (c->dir->receive == NULL || !edit_is_available(c->tree) ||
	    !permit_key(c->tree, key, c->uid))
		return -EPERM;
	if (ring_key_is_running(key) && key->holder != ring_self(c->tree->ring))
		return -EREMOTE;
	return 0;
}

bool replace_unlink(struct call *c)
{
	struct ring *ring = c->tree->ring;
	const struct ring_key *key = ring_find_in(ring, c->queue, c->name);

	if (!is_protected_from(c, key) || !ring_shows(ring, key, c->dir->view))
		return false;
	const struct tool *tool = tools_find(c->tree, c->pid);

	if (tool != NULL && tool->opened.id == key->id &&
	    vim_is_saving(&tool->vim, boot_ms())) {
		call_reply(c, -EBUSY);
		return true;
	}
	enum program program = program_of(c->pid);

	if (program == PROGRAM_OTHER || program == PROGRAM_VIM ||
	    (program == PROGRAM_MV && tool_of(c)->opened.id != 0))
		return false;
	int rc = check_replace(c, key);

	if (rc == 0)
		tool_of(c)->target = edit_target_of(c->dir, key);
	call_reply(c, rc);
	return true;
}

bool replace_in_place(const struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	if ((c->fi.flags & (O_ACCMODE | O_APPEND)) != O_WRONLY ||
	    !is_protected(c->tree, key) || program_of(c->pid) != PROGRAM_VIM ||
	    check_replace(c, key) != 0)
		return false;
	if (ring_key_is_running(key) && tool_of(c)->loaded_waiting == key->id)
		return false; /* its worker has read the old note */
	tool_of(c)->target = edit_target_of(c->dir, key);
	return true;
}

bool replace_moves_to_backup(const struct call *c, const struct ring_key *key,
			     const char *new_name)
{
	if (!is_protected(c->tree, key) ||
	    strncmp(new_name, key->name, key->name_len) != 0)
		return false;
	return new_name[strlen(new_name) - 1] == '~' || is_from(c, "sed");
}

bool replace_is_probe(const struct call *c)
{
	return strcmp(c->name, VIM_PROBE) == 0 && c->fi.flags & O_NOFOLLOW;
}

/* The backup of a job would be a key. If it is refused, vim uses another directory. */
static bool creates_backup(const struct call *c)
{
	const char *name = c->name;
	size_t len = strlen(name);

	if (len < 2 || name[len - 1] != '~')
		return false;
	char original[RING_NAME_MAX + 1] = "";

	memcpy(original, name, len - 1);
	const struct ring_key *key =
		ring_find_in(c->tree->ring, c->queue, original);

	if (!is_protected(c->tree, key))
		return false;
	if (!is_vim(c))
		return is_from(c, "rsync");
	tool_of(c)->opened = edit_target_of(c->dir, key);
	observe(c, VIM_WRITES);
	return true;
}

static bool is_named(const struct edit_target *target, const struct call *c)
{
	return target->queue == c->queue && strcmp(target->name, c->name) == 0;
}

/* This goes by the name, since the key may have ended in the meantime. The edit
 * then fails, where a claim would leave a key that nobody works on. */
bool replace_create(struct call *c)
{
	if (replace_is_probe(c))
		observe(c, VIM_WRITES);
	if (creates_backup(c)) {
		call_reply(c, -EPERM);
		return true;
	}
	struct tool *tool = tools_find(c->tree, c->pid);

	if (tool == NULL || c->handle == NULL)
		return false;
	if (!is_named(&tool->target, c)) {
		if (!is_named(&tool->opened, c) ||
		    program_of(c->pid) != PROGRAM_VIM)
			return false;
		if (!undo_create(c, 0)) /* the job ended while it was edited */
			call_reply(c, -ESTALE);
		return true;
	}
	edit_create(c, &tool->target);
	tool->target = (struct edit_target){0};
	return true;
}

void replace_on_refused_move(const struct call *c)
{
	const struct ring_key *key =
		ring_find_in(c->tree->ring, c->queue, c->name);

	/* From owned/ to submit/, the copy asks for another run, and the unlink
	 * ends only the current one. */
	if (key == NULL || c->pid == 0 ||
	    (ring_key_is_running(key) && c->to->which == TREE_SUBMIT))
		return;
	struct tool *tool = tool_of(c);

	tool->unmoved = key->id;
	tool->has_read_unmoved = false;
}

bool replace_is_self_copy(const struct call *c, const struct ring_key *key)
{
	struct tool *tool = key != NULL ? tools_find(c->tree, c->pid) : NULL;

	if (tool == NULL || tool->unmoved != key->id)
		return false;
	tool->unmoved = 0;
	return tool->has_read_unmoved;
}

bool replace_hides(struct tree *t, fuse_ino_t ino, pid_t tid)
{
	const struct tool *tool = tools_find(t, tid);

	return tool != NULL && tool->target.ino == ino;
}
