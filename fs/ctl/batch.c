/* SPDX-License-Identifier: MIT */
#include "fs/ctl/batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "gossip/base/name.h"
#include "gossip/base/textfile.h"
#include "ring/ring.h" /* RING_NAME_MAX, RING_OPS_MAX */

static const struct verb {
	const char *word;
	enum batch_verb verb;
	bool token; /* the first argument is a token */
	const char *usage, *help;
} verbs[] = {
	{"claim", BATCH_CLAIM, false, "claim K", "claim K for this node"},
	{"submit", BATCH_SUBMIT, false, "submit K",
	 "add K, and offer it to its ring owner"},
	{"finish", BATCH_FINISH, false, "finish K",
	 "finish K, if this node holds it"},
	{"finish-at", BATCH_FINISH, true, "finish-at T K",
	 "finish K, if its token is still T"},
	{"keep", BATCH_KEEP, false, "keep K",
	 "finish K, and remember it in done"},
	{"keep-at", BATCH_KEEP, true, "keep-at T K",
	 "the same, if its token is still T"},
	{"retry", BATCH_RETRY, false, "retry K",
	 "offer K again, if it is parked or done"},
	{"unpark", BATCH_UNPARK, false, "unpark K",
	 "offer K again, only if it is parked"},
	{"remove-at", BATCH_REMOVE, true, "remove-at T K",
	 "remove K from parked or done, if its token is still T"},
	{"force", BATCH_FORCE, false, "force K",
	 "finish K, whichever node holds it"},
	{"force-at", BATCH_FORCE, true, "force-at T K",
	 "the same, if its token is still T"},
	{"offer", BATCH_OFFER, false, "offer K",
	 "add K, and offer it to this node"},
	{"once", BATCH_ONCE, false, "once K",
	 "add K for 'ringfs once': no worker takes it"},
	{"take-at", BATCH_TAKE, true, "take-at T K",
	 "take K from recover, if its token is still T"},
	{"give-at", BATCH_GIVE, true, "give-at T K[/WHY]",
	 "give K back, if its token is still T; counts as a failure, for the "
	 "reason WHY"},
	{"return-at", BATCH_RETURN, true, "return-at T K",
	 "the same, but does not count as a failure"},
	{"decline-at", BATCH_DECLINE, true, "decline-at T K/WHY",
	 "like return-at, and record the reason WHY"},
	{"park-at", BATCH_PARK, true, "park-at T K[/WHY]",
	 "park K, if its token is still T"},
	{"open-at", BATCH_OPEN, true, "open-at T K",
	 "offer K on all nodes, if its token is still T"},
	{"let-at", BATCH_LET, true, "let-at T K",
	 "release K from release/, if its token is still T"},
	{"cancel", BATCH_CANCEL, false, "cancel K",
	 "park K; if it runs, ask its worker to stop first"},
	{"memory", BATCH_MEMORY, false, "memory MIB",
	 "limit the memory that all keys take on each node"},
	{"patience", BATCH_PATIENCE, false, "patience TIME|none",
	 "how long top-level keys may lack a worker before status warns"},
	{"join", BATCH_ADMIN, false, "join ADDR:PORT",
	 "contact the member at this address"},
	{"leave", BATCH_ADMIN, false, "leave [force]",
	 "leave the cluster, and unmount"},
	{"stay", BATCH_ADMIN, false, "stay", "cancel leave"},
	{"drain", BATCH_ADMIN, false, "drain",
	 "own nothing and claim nothing; finish what is held"},
	{"resume", BATCH_ADMIN, false, "resume",
	 "cancel drain or leave: own and claim keys again"},
	{"weight", BATCH_ADMIN, false, "weight W",
	 "set this node's share of the ring, 0 to 10000"},
	{"upgrade", BATCH_ADMIN, false, "upgrade",
	 "replace the program by the installed one, and keep the mount"},
	{"forget", BATCH_ADMIN, false, "forget NAME",
	 "forget a member that is dead or has left"},
	{"key-add", BATCH_ADMIN, false, "key-add [LINE]",
	 "add a secret key: a new one, or that in LINE of a key file"},
	{"key-put", BATCH_ADMIN, false, "key-put LINE",
	 "add a secret key on this node only; add it on all others, too"},
	{"key-use", BATCH_ADMIN, false, "key-use ID",
	 "encrypt with this secret key from now on"},
	{"key-remove", BATCH_ADMIN, false, "key-remove ID",
	 "remove a secret key that is not in use"},
};

#define N_VERBS (sizeof(verbs) / sizeof(verbs[0]))

void batch_init(struct batch *b, bool whole)
{
	*b = (struct batch){.whole = whole};
}

void batch_finish(struct batch *b)
{
	free(b->base);
	free(b->strings);
	b->base = b->strings = NULL;
}

void batch_reset(struct batch *b)
{
	batch_finish(b);
	batch_init(b, b->whole);
}

/* Drop the lines that were read. Less than one line remains. */
static void forget_read(struct batch *b)
{
	if (b->whole || b->at == 0)
		return;
	memmove(b->base, b->base + b->at, b->len - b->at);
	b->len -= b->at;
	b->at = 0;
}

/* Make room for n more bytes, and for a NUL after the last record. */
static int reserve(struct batch *b, size_t n)
{
	if (n > BATCH_BYTES_MAX - b->len)
		return -EFBIG;
	size_t need = b->len + n + 1;
	if (need <= b->cap)
		return 0;
	size_t cap = b->cap < 4096 ? 4096 : b->cap;
	while (cap < need)
		cap *= 2;
	char *base = realloc(b->base, cap);
	if (base == NULL)
		return -ENOMEM; /* untested: needs a machine out of memory */
	b->base = base;
	b->cap = cap;
	return 0;
}

static size_t count(const char *bytes, size_t n, char wanted)
{
	size_t found = 0;
	const char *end = bytes + n;

	while ((bytes = memchr(bytes, wanted, (size_t)(end - bytes)))) {
		found++;
		if (++bytes == end)
			break;
	}
	return found;
}

/* Return the number of bytes after the last newline. */
static size_t tail_len(const struct batch *b)
{
	const char *nl = memrchr(b->base, '\n', b->len);

	return nl ? b->len - (size_t)(nl - b->base) - 1 : b->len;
}

#define RECORDS "records\n"

static bool has_records(const struct batch *b)
{
	return b->whole && b->len >= strlen(RECORDS) &&
	       memcmp(b->base, RECORDS, strlen(RECORDS)) == 0;
}

int batch_feed(struct batch *b, const void *bytes, size_t n)
{
	assert(!b->ended);
	if (n == 0)
		return 0;
	forget_read(b);
	int rc = reserve(b, n);
	if (rc != 0)
		return rc;
	memcpy(b->base + b->len, bytes, n);
	b->len += n;
	if (!b->whole)
		return tail_len(b) > BATCH_LINE_MAX ? -EINVAL : 0;

	/* If there are too many newlines, a later NUL might still turn them
	 * into few names. But the first of these would be far too long. */
	b->n_newlines += count(bytes, n, '\n');
	b->n_nuls += count(bytes, n, '\0');
	size_t records = b->n_nuls ? b->n_nuls : b->n_newlines;
	if (has_records(b)) /* their values may contain anything */
		return 0;
	return records > BATCH_OPS_MAX + 1 ? -EFBIG : 0; /* 1: bare verb */
}

void batch_end(struct batch *b)
{
	assert(b->whole);
	b->ended = true;
}

static char separator(const struct batch *b)
{
	return b->n_nuls > 0 || has_records(b) ? '\0' : '\n';
}

/* Return the record at b->at, of *len bytes, without consuming it; NULL if it
 * is incomplete. */
static char *record(const struct batch *b, char sep, size_t *len)
{
	if (b->at == b->len)
		return NULL;
	char *start = b->base + b->at;
	char *end = memchr(start, sep, b->len - b->at);
	if (end == NULL) {
		if (!b->ended)
			return NULL;
		end = b->base + b->len;
	}
	*len = (size_t)(end - start);
	return start;
}

static void step_over(struct batch *b, char *start, size_t len)
{
	start[len] = '\0'; /* for the last one reserve() has kept a byte */
	b->at += len + 1;
	if (b->at > b->len)
		b->at = b->len;
}

static const struct verb *find_verb(const char *word, size_t len)
{
	for (size_t i = 0; i < N_VERBS; i++) {
		if (strlen(verbs[i].word) == len &&
		    memcmp(verbs[i].word, word, len) == 0)
			return &verbs[i];
	}
	return NULL;
}

static bool is_blank(const char *line, size_t len)
{
	return span_trim(textfile_clean((struct span){line, len})).len == 0;
}

/* Drop the blank lines at the end of a whole batch. */
static void drop_blank_end(struct batch *b)
{
	while (b->len > 0 && separator(b) == '\n') {
		size_t end = b->len - (b->base[b->len - 1] == '\n');
		const char *newline = memrchr(b->base, '\n', end);
		size_t start =
			newline == NULL ? 0 : (size_t)(newline + 1 - b->base);

		if (end - start > BATCH_LINE_MAX ||
		    !is_blank(b->base + start, end - start))
			break;
		b->len = start;
	}
}

static struct span unread(const struct batch *b)
{
	return (struct span){b->base + b->at, b->len - b->at};
}

/* Return the next record like record(), but skip blank lines. Between names
 * they count, so that each answer is in the line of its name. */
static char *next_record(struct batch *b, size_t *len)
{
	char *start;

	while ((start = record(b, separator(b), len)) != NULL &&
	       separator(b) == '\n' && *len <= BATCH_LINE_MAX && !b->named &&
	       is_blank(start, *len))
		step_over(b, start, *len);
	return start;
}

/* At the beginning of a whole batch: check for a bare verb that is followed by
 * names. 0; -EINVAL if the verb is a line, and the names begin with the mark of UTF-16,
 * or one of them is only a newline, as in UTF-16 without a mark. */
static int read_header(struct batch *b)
{
	size_t len, nul_len;
	char *start = record(b, '\n', &len);

	if (start == NULL)
		return 0;
	if (record(b, '\0', &nul_len) && nul_len < len)
		len = nul_len;
	struct span word = span_trim(textfile_clean((struct span){start, len}));
	const struct verb *verb = find_verb(word.at, word.len);
	if (verb == NULL || verb->token || verb->verb >= BATCH_MEMORY)
		return 0;
	bool is_line = len < b->len - b->at && start[len] == '\n';

	b->named = true;
	b->verb = verb->verb;
	step_over(b, start, len);
	struct span names = unread(b);

	if (is_line && (textfile_has_utf16_mark(names) ||
			memmem(names.at, names.len, "\0\n\0", 3) != NULL))
		return -EINVAL;
	return 0;
}

/* Parse a decimal number above 0 and the space after it. Returns what
 * follows. */
static char *read_token(char *s, const char *end, uint64_t *token)
{
	uint64_t value = 0;

	for (; s < end && *s >= '0' && *s <= '9'; s++) {
		if (value > (UINT64_MAX - 9) / 10)
			return NULL;
		value = value * 10 + (uint64_t)(*s - '0');
	}
	if (value == 0 || s == end || *s != ' ')
		return NULL;
	*token = value;
	return s + 1;
}

/* Split off the reason, which follows a slash: names contain none. */
static void split_reason(struct batch_item *item, char *name)
{
	char *slash = memchr(name, '/', item->len);

	if (slash == NULL)
		return;
	*slash = '\0';
	item->len = (size_t)(slash - name);
	item->why = slash + 1; /* terminated by step_over() */
}

/* Is this a line of the help that ctl shows to its readers? A restored copy of
 * ctl would otherwise claim a key called "K   claim K for this node". */
static bool is_help(const struct verb *verb, const char *s, size_t len)
{
	size_t n = strlen(verb->help);

	return len > n && memcmp(s + len - n, verb->help, n) == 0;
}

/* Parse a verb with its arguments. The verb is looked for in clean, a part of
 * the record; the arguments reach to the record's end. */
static int read_line(char *s, size_t len, struct span clean,
		     struct batch_item *item)
{
	char *end = s + len;
	char *space = memchr(s, ' ', len);
	const struct verb *verb =
		find_verb(clean.at, space == NULL ? clean.len
						  : (size_t)(space - clean.at));
	if (verb == NULL || (space == NULL && verb->verb != BATCH_ADMIN) ||
	    is_help(verb, clean.at, clean.len))
		return -EINVAL;
	char *name = space == NULL ? end : space + 1;
	if (verb->verb == BATCH_ADMIN)
		item->admin = verb->word;
	if (verb->token) {
		name = read_token(name, end, &item->token);
		if (name == NULL)
			return -EINVAL;
	}
	item->verb = verb->verb;
	item->name = name;
	item->len = (size_t)(end - name);
	if (verb->verb == BATCH_GIVE || verb->verb == BATCH_DECLINE ||
	    verb->verb == BATCH_PARK)
		split_reason(item, name);
	return 1;
}

/* Remove what an editor has added to the line of item: from its reason, and
 * from its name, unless a key has those very bytes. */
static void clean_item(struct batch *b, struct batch_item *item)
{
	struct span raw = {item->name, item->len};
	struct span why = {item->why, strlen(item->why)};

	if (why.len > 0) {
		why = textfile_clean(why);
		b->base[why.at + why.len - b->base] = '\0';
	}
	struct span name = textfile_clean(raw);
	bool is_key = item->admin == NULL;
	bool is_bad = is_key &&
		      (textfile_flaw(name) != NULL || span_trim(name).len == 0);

	if (!is_bad && name.len == raw.len)
		return;
	if (is_key && b->has_key != NULL && name_is_good(raw.at, raw.len) &&
	    b->has_key(b->data, raw.at))
		return;
	b->base[name.at + name.len - b->base] = '\0';
	item->name = name.at;
	item->len = name.len;
	item->rc = is_bad ? -EINVAL : 0;
}

/* ---- Records ---- */

/* Find the verb of r. False: it is none about a key. */
static bool verb_of_record(const struct record *r, enum batch_verb *out)
{
	*out = BATCH_SET;
	for (size_t i = 0; i < N_VERBS; i++)
		if (verbs[i].verb < BATCH_MEMORY &&
		    strcspn(verbs[i].word, "-") == r->word.len &&
		    memcmp(verbs[i].word, r->word.at, r->word.len) == 0)
			*out = verbs[i].verb;
	return *out != BATCH_SET || record_is(r, "set");
}

static const char *keep_string(struct batch *b, struct span s)
{
	char *copy = b->strings + b->strings_len;

	if (s.len == 0)
		return "";
	memcpy(copy, s.at, s.len);
	copy[s.len] = '\0';
	b->strings_len += s.len + 1;
	return copy;
}

static int next_of_records(struct batch *b, struct batch_item *item)
{
	struct record r;

	if (b->at == 0) {
		b->at = strlen(RECORDS);
		b->strings = xmalloc(b->len); /* they are parts of the input */
	}
	struct span rest = unread(b);

	if (rest.len == 0)
		return 0;
	*item = (struct batch_item){.is_in_queue = b->is_in_queue};
	if (record_take(&rest, &r) != 1 || !verb_of_record(&r, &item->verb))
		return -EINVAL;
	b->at = b->len - rest.len;
	struct span name = record_get(&r, "key"), why = record_get(&r, "why");

	item->fields = r.fields;
	item->token = record_number(&r, "token");
	item->name = keep_string(b, name);
	item->len = strlen(item->name);
	item->why = keep_string(b, why);
	item->rc = name_check(name.at, name.len);
	/* A token that cannot be read must not turn into "any". */
	if (item->token == 0 && record_get(&r, "token").at != NULL)
		item->rc = -EINVAL;
	if (why.len > RING_ERROR_MAX)
		item->rc = -EFBIG;
	return 1;
}

int batch_next(struct batch *b, struct batch_item *item)
{
	size_t len;

	if (b->whole && !b->ended)
		return 0;
	if (has_records(b))
		return next_of_records(b, item);
	if (b->whole && b->at == 0) {
		drop_blank_end(b);
		next_record(b, &len);
		if (read_header(b) < 0)
			return -EINVAL;
	}
	*item = (struct batch_item){
		.verb = b->verb, .why = "", .is_in_queue = b->is_in_queue};
	char *start = next_record(b, &len);
	if (start == NULL)
		return 0;
	if (len > BATCH_LINE_MAX)
		return -EINVAL;
	step_over(b, start, len);
	bool is_line = separator(b) == '\n';
	struct span raw = {start, len};

	item->name = start;
	item->len = len;
	if (!b->named &&
	    read_line(start, len, is_line ? textfile_clean(raw) : raw, item) <
		    0)
		return -EINVAL;
	if (is_line)
		clean_item(b, item);
	if (item->admin == NULL && item->rc == 0)
		item->rc = name_check(item->name, item->len);
	return 1;
}

size_t batch_n_ops(const struct batch_item *item)
{
	if (item->rc != 0 || item->verb == BATCH_ADMIN)
		return 0;
	/* At the top level, a second operation offers the key. */
	bool offers = item->verb == BATCH_SUBMIT || item->verb == BATCH_OFFER ||
		      item->verb == BATCH_ONCE;

	return offers && !item->is_in_queue ? 2 : 1;
}

static bool is_forced(const struct batch_item *item)
{
	return item->verb == BATCH_FORCE;
}

size_t batch_part(const struct batch_item *items, size_t n, size_t *n_ops)
{
	size_t i, sum = 0, n_bytes = 0;

	for (i = 0; i < n; i++) {
		size_t more = batch_n_ops(&items[i]);

		if (more > RING_OPS_MAX - sum || n_bytes >= BATCH_PART_BYTES ||
		    is_forced(&items[i]) != is_forced(&items[0]))
			break;
		sum += more;
		n_bytes += items[i].fields.len;
	}
	*n_ops = sum;
	return i;
}

int batch_unsent_rc(int rc)
{
	return rc == -ETIMEDOUT || rc == -EINTR || rc == -ECANCELED ? -EAGAIN
								    : rc;
}

void batch_answer(const struct batch *b, const struct batch_item *item, int rc,
		  struct text *out)
{
	char sep = separator(b);

	text_puts(out, batch_errno_name(rc));
	text_add(out, " ", 1);
	text_add(out, item->name, item->len);
	text_add(out, &sep, 1);
}

void batch_help(struct text *out)
{
	for (size_t i = 0; i < N_VERBS; i++)
		text_printf(out, "%-17s %s\n", verbs[i].usage, verbs[i].help);
	text_printf(out, "%-17s %s\n", "backup",
		    "reply with a backup of the cluster; must be alone in its "
		    "batch");
}

#define NAMED(error) [error] = #error

const char *batch_errno_name(int err)
{
	static const char *const names[] = {
		[0] = "ok",
		NAMED(E2BIG),
		NAMED(EAGAIN),
		NAMED(EBUSY),
		NAMED(ECANCELED),
		NAMED(ECONNRESET),
		NAMED(EEXIST),
		NAMED(EFBIG),
		NAMED(EHOSTUNREACH),
		NAMED(EINTR),
		NAMED(EINVAL),
		NAMED(ELOOP),
		NAMED(ENAMETOOLONG),
		NAMED(ENODATA),
		NAMED(ENOENT),
		NAMED(ENOSPC),
		NAMED(EOPNOTSUPP),
		NAMED(EPERM),
		NAMED(EPROTONOSUPPORT),
		NAMED(EREMOTE),
		NAMED(EROFS),
		NAMED(ESRCH),
		NAMED(ESTALE),
		NAMED(ETIMEDOUT),
	};
	size_t i = (size_t)llabs(err);

	return i < sizeof(names) / sizeof(names[0]) && names[i] != NULL
		       ? names[i]
		       : "EIO";
}
