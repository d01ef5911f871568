/* SPDX-License-Identifier: MIT */
/* The table of key attributes, which the daemon and the subcommands share, and
 * the parsing and formatting of their values. Does no I/O. */
#ifndef FS_TEXT_ATTRIBUTE_H
#define FS_TEXT_ATTRIBUTE_H

#include "gossip/base/fields.h"
#include "gossip/base/textfile.h"
#include "ring/ring.h"

enum attribute_trait {
	IS_NUMBER = 1,	 /* a number in the JSON of `show` */
	IS_NAME = 2,	 /* a name, which may not be valid UTF-8 */
	IS_SUMMED = 4,	 /* included in the summary attribute user.ring */
	IS_OPTIONAL = 8, /* ENODATA instead of ENOENT if the key is gone */
	IS_QUEUED = 16,	 /* can be set only for a key in a queue */
	IS_TIME = 32, /* seconds since 1970; a date in `show` on a terminal */
};

/* The syntax of a value. An empty time or name means that it is unset. */
enum attribute_kind {
	KIND_NONE,
	KIND_FLAG,     /* 0 or 1; its option takes no value */
	KIND_PRIORITY, /* -1000 to 1000 */
	KIND_TIME,     /* see instant_parse() */
	KIND_NAME,     /* up to 255 bytes, without a newline or a NUL */
};

/*   SHOWN(ID, name, LISTED or UNLISTED, traits)
 *   GIVEN(the same, kind, member of struct ring_args, enum ring_attribute,
 *         feature level, the option's value, its help)
 *
 * Each row defines user.ring.NAME and, if LISTED, a line in `show`. A GIVEN
 * attribute can also be set by users. Its row additionally defines a ctl record
 * field, an option and JSON member of `submit`, and a field in the upgrade
 * message. The compiler reports a new row whose value is missing in
 * fs/keys/attributes.c. The item and dependencies can be set too, but have
 * their own code because they name keys. */
/* clang-format off */
#define ATTRIBUTES(SHOWN, GIVEN) \
	SHOWN(ONCE, "once", UNLISTED, IS_NUMBER | IS_SUMMED | IS_OPTIONAL) \
	SHOWN(TOKEN, "token", LISTED, IS_NUMBER | IS_SUMMED) \
	SHOWN(HOLDER, "holder", LISTED, IS_NAME | IS_SUMMED) \
	SHOWN(HEIR, "heir", LISTED, IS_NAME | IS_SUMMED) \
	SHOWN(VNODE, "vnode", LISTED, IS_NUMBER | IS_SUMMED) \
	SHOWN(STATE, "state", LISTED, IS_SUMMED) \
	SHOWN(REASON, "reason", LISTED, IS_SUMMED) \
	SHOWN(FROM, "from", LISTED, IS_NAME | IS_SUMMED) \
	SHOWN(ATTEMPTS, "attempts", LISTED, IS_NUMBER | IS_SUMMED) \
	SHOWN(SINCE, "since", LISTED, IS_TIME | IS_SUMMED) \
	SHOWN(CLAIMED, "claimed", LISTED, IS_TIME | IS_SUMMED) \
	SHOWN(ID, "id", UNLISTED, IS_SUMMED) \
	SHOWN(ATTEMPT, "attempt", UNLISTED, IS_SUMMED) \
	SHOWN(RESULT, "result", LISTED, IS_SUMMED | IS_OPTIONAL) \
	SHOWN(CAUSE, "cause", LISTED, IS_SUMMED | IS_OPTIONAL) \
	SHOWN(CLOSED_BY, "closed_by", LISTED, IS_NUMBER | IS_OPTIONAL) \
	SHOWN(ERROR, "error", LISTED, 0) \
	SHOWN(KEY, "key", LISTED, IS_NAME | IS_OPTIONAL) \
	SHOWN(QUEUE, "queue", LISTED, IS_OPTIONAL) \
	SHOWN(ITEM, "item", LISTED, IS_OPTIONAL) \
	GIVEN(PRIORITY, "priority", LISTED, \
	      IS_NUMBER | IS_SUMMED | IS_OPTIONAL | IS_QUEUED, \
	      PRIORITY, priority, RING_SETS_PRIORITY, 3, "N", \
	      "in a queue, keys with a higher N start first, -1000 to 1000 " \
	      "(default: 0)") \
	GIVEN(AT, "at", LISTED, IS_TIME | IS_SUMMED | IS_OPTIONAL, \
	      TIME, at_us, RING_SETS_AT, 3, "WHEN", \
	      "start no earlier than +10m, 2027-01-05T03:00Z, '2027-01-05 " \
	      "03:00' (local) or @SECONDS") \
	GIVEN(GROUP, "group", LISTED, \
	      IS_NAME | IS_SUMMED | IS_OPTIONAL | IS_QUEUED, \
	      NAME, group, RING_SETS_GROUP, 4, "G", \
	      "in a queue, a customer, host or the like: groups take turns, " \
	      "and each has the queue's group_limit and group_rate") \
	SHOWN(HOLD, "hold", UNLISTED, IS_OPTIONAL) \
	GIVEN(AGAIN, "again", LISTED, IS_NUMBER | IS_SUMMED | IS_OPTIONAL, \
	      FLAG, is_again, RING_SETS_AGAIN, 4, NULL, \
	      "if a key exists, replace its note, and make sure that the " \
	      "key runs again with that note or a newer one") \
	SHOWN(SUBMISSION, "submission", UNLISTED, \
	      IS_NUMBER | IS_SUMMED | IS_OPTIONAL) \
	SHOWN(READY, "ready", LISTED, IS_TIME | IS_SUMMED | IS_OPTIONAL) \
	SHOWN(AFTER, "after", LISTED, IS_OPTIONAL) \
	SHOWN(CANCELLED, "cancelled", LISTED, \
	      IS_NUMBER | IS_SUMMED | IS_OPTIONAL) \
	SHOWN(RESTARTING, "restarting", LISTED, \
	      IS_NUMBER | IS_SUMMED | IS_OPTIONAL) \
	SHOWN(FINGERPRINT, "fingerprint", UNLISTED, IS_SUMMED | IS_OPTIONAL) \
	SHOWN(STDERR, "stderr", UNLISTED, IS_OPTIONAL) \
	SHOWN(SUBMITTING, "submitting", UNLISTED, IS_OPTIONAL) \
	SHOWN(SUBMITTED, "submitted", UNLISTED, IS_OPTIONAL) \
	SHOWN(SUBMITTER, "submitter", UNLISTED, IS_OPTIONAL) \
	SHOWN(UNATTENDED, "unattended", UNLISTED, IS_OPTIONAL) \
	SHOWN(OBSTACLE, "obstacle", UNLISTED, IS_OPTIONAL) \
	SHOWN(PATH, "path", UNLISTED, IS_OPTIONAL) \
	SHOWN(HISTORY, "history", UNLISTED, 0)

#define ATTRIBUTE_SKIP(...)

enum attribute_id {
#define X(id, ...) ATTRIBUTE_##id,
	ATTRIBUTES(X, X)
#undef X
	N_ATTRIBUTES
};
/* clang-format on */

struct attribute {
	const char *name;
	enum attribute_id id;
	unsigned traits;
	/* The rest is 0 unless users can set the attribute. */
	enum attribute_kind kind;
	struct field_member member;
	uint8_t sets;
	unsigned level;
};

extern const struct attribute attribute_table[N_ATTRIBUTES];

/* Find an attribute by its name; NULL if there is none. */
const struct attribute *attribute_find(const char *name);

/* Iterate over the attributes that users can set. Pass NULL to get the first.
 * Returns NULL at the end. */
const struct attribute *attribute_next_given(const struct attribute *a);

/* Parse text as the value of attribute a, store it in args, and update
 * args->sets. A name is borrowed from text. 0; -EINVAL: why is "must be ...",
 * and args is unchanged. */
int attribute_parse(const struct attribute *a, struct span text,
		    struct ring_args *args, char why[GOSSIP_ERRMSG_SIZE]);

/* Append the value of attribute a in args to out, in the syntax of
 * attribute_parse(). */
void attribute_format(const struct attribute *a, const struct ring_args *args,
		      struct text *out);

/* Return whether attribute a has a non-default value in args. */
bool attribute_is_set(const struct attribute *a, const struct ring_args *args);

/* Return a pointer to the member of args that stores attribute a. */
static inline void *attribute_in(const struct attribute *a,
				 const struct ring_args *args)
{
	return (char *)args + a->member.offset;
}

#endif
