/* SPDX-License-Identifier: MIT */
#include "fs/cli/reuse/paths.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#define SHELLS "@(|a|ba|da|k|z)sh"
#define INTERPRETERS                                                           \
	"@(" SHELLS                                                            \
	"|.|source|python*([0-9.])|perl|ruby|node|php|Rscript|julia)"
#define SCRIPTS "*.@(sh|bash|py|pl|rb|R|jl|lua|awk|sed|jq|jar)"
/* These are followed by another command. */
#define WRAPPERS                                                               \
	"@(if|then|elif|else|while|until|do|{|!|exec|time|env|nice|ionice|"    \
	"nohup|timeout|taskset|stdbuf|xargs)"

/* These end a path inside a longer word. */
#define DELIMITERS " \t\n\"'`()[]<>|&;,:=@"

/* What the earlier words of a command say about the next one. */
struct position {
	unsigned expected; /* PATH_COMMAND, PATH_SCRIPT or 0 */
	bool is_wrapped;
};

static bool matches(const char *pattern, const char *path)
{
	const char *slash = strrchr(path, '/');
	const char *base = slash != NULL ? slash + 1 : path;

	return strlen(base) <= NAME_MAX &&
	       fnmatch(pattern, base, FNM_EXTMATCH) == 0;
}

static struct path *find(const struct path_list *list, const char *name)
{
	for (size_t i = 0; i < list->n; i++)
		if (strcmp(list->at[i].name, name) == 0)
			return &list->at[i];
	return NULL;
}

static void add(struct path_list *list, size_t most, const char *name,
		unsigned traits)
{
	struct path *known = find(list, name);

	if (known != NULL)
		known->traits =
			((known->traits | traits) & ~(unsigned)PATH_READ) |
			(known->traits & traits & PATH_READ);
	if (known != NULL || list->n == most || name[0] == '\0')
		return;
	list->at = xgrown(list->at, list->n, &list->cap, sizeof(*list->at));
	list->at[list->n++] = (struct path){xstrdup(name), traits};
}

/* Take $0 to $9, with or without braces, and return the digit's value; or -1. */
static int take_parameter(struct span *rest)
{
	struct span s = *rest;
	bool is_braced = span_take(&s, "${");

	if (!(is_braced || span_take(&s, "$")) ||
	    !isdigit((unsigned char)s.at[0]) || (is_braced && s.at[1] != '}'))
		return -1;
	*rest = span_after(s, is_braced ? 2 : 1);
	return s.at[0] - '0';
}

/* Take a placeholder, or in a script $1 to $9. */
static bool take_mark(const struct paths *p, unsigned traits, struct span *rest,
		      struct mark *m)
{
	struct span s = *rest;
	int column = traits & PATH_SHELL ? take_parameter(&s) : -1;

	if (column < 1)
		return mark_take(p->syntax, rest, m);
	*m = (struct mark){.column = (unsigned)column};
	*rest = s;
	return true;
}

/* ---- The command line ---- */

static void add_name(struct paths *p, const char *word, unsigned traits)
{
	struct span rest = {word, strlen(word)};
	bool is_at_home = p->home != NULL && (span_take(&rest, "~/") ||
					      span_take(&rest, "$HOME/"));
	bool is_here = !is_at_home && span_take(&rest, "$PWD/");
	char *name =
		is_at_home || is_here
			? xasprintf("%s/%s", is_here ? "." : p->home, rest.at)
			: xstrdup(word);
	bool has_mark = false;

	for (struct mark m; rest.len > 0 && !has_mark;)
		if (!(has_mark = take_mark(p, traits, &rest, &m)))
			rest = span_after(rest, 1);
	if (has_mark)
		add(traits & PATH_PART ? &p->parts : &p->patterns,
		    PATHS_OWN_MAX, name, traits);
	else
		add(&p->shared, PATHS_SHARED_MAX, name,
		    traits | (matches(SCRIPTS, name) ? PATH_SCRIPT : 0));
	free(name);
}

/* Return the traits of word, and move past it. */
static unsigned advance(struct position *at, const char *word)
{
	unsigned traits = at->expected;

	if (word[0] == '-' || strchr(word, '=') != NULL ||
	    (at->is_wrapped && isdigit((unsigned char)word[0])))
		return 0;
	at->is_wrapped = traits == PATH_COMMAND && matches(WRAPPERS, word);
	if (!at->is_wrapped)
		at->expected = matches(INTERPRETERS, word) &&
					       (traits != 0 || word[1] != '\0')
				       ? PATH_SCRIPT
				       : 0;
	return traits;
}

/* Add the parts of word that have a placeholder, as in open("in/{}.txt") or
 * file:{}.png. The other parts are mostly code or prose. */
static void add_parts(struct paths *p, const char *word, unsigned traits)
{
	struct span rest = {word, strlen(word)};

	while (rest.len > 0) {
		const char *start = rest.at;
		bool has_mark = false;

		for (struct mark m; rest.len > 0;)
			if (take_mark(p, traits, &rest, &m))
				has_mark = true;
			else if (strchr(DELIMITERS, rest.at[0]) == NULL)
				rest = span_after(rest, 1);
			else
				break;
		char *part = span_copy(
			(struct span){start, (size_t)(rest.at - start)});

		if (has_mark && part[0] != '-' && strcmp(part, word) != 0)
			add_name(p, part, traits | PATH_PART);
		free(part);
		rest = span_after(rest, least(rest.len, 1));
	}
}

/* A word names a file as a whole, or as in --config=FILE and -oFILE. The short
 * endings of words like -la and -j16 are not taken for files. */
static void add_word(struct paths *p, const char *word, unsigned traits)
{
	const char *equals = strchr(word, '=');

	if (word[0] != '-')
		add_name(p, word, traits);
	else if (isalpha((unsigned char)word[1]) &&
		 (strlen(word) > 4 || strpbrk(word, "{$/") != NULL))
		add_name(p, word + 2, traits);
	if (equals != NULL)
		add_name(p, equals + 1, traits);
	add_parts(p, word, traits);
}

static void add_script(struct paths *p, const struct text *names,
		       unsigned traits)
{
	struct position at = {PATH_COMMAND, false};

	for (size_t i = 0; i < names->len; i += strlen(names->base + i) + 1) {
		char kind = names->base[i];
		const char *word = names->base + i + 1;

		if (kind == SCRIPT_FIRST)
			at = (struct position){PATH_COMMAND, false};
		if (kind == SCRIPT_APPENDED)
			add_name(p, word,
				 traits | PATH_WRITTEN | PATH_APPENDED);
		else if (kind == SCRIPT_WRITTEN)
			add_name(p, word, traits | PATH_WRITTEN);
		else if (kind == SCRIPT_READ)
			add_name(p, word, traits | PATH_READ);
		else
			add_word(p, word, traits | advance(&at, word));
	}
}

/* Append the value of $i in `sh -c SCRIPT ARG...`, which is one of the n ARGs, or
 * the placeholder of an appended column. False: it cannot be a part of a path. */
static bool put_argument(const struct paths *p, char *const *args, size_t n,
			 size_t i, struct text *out)
{
	const char *item = p->syntax->replacement;

	if (i < n ? strlen(args[i]) >= PATH_MAX : !p->appends)
		return false;
	if (i < n)
		text_puts(out, args[i]);
	else if (item == NULL && p->syntax->has_columns)
		text_printf(out, "{%zu}", i - n + 1);
	else if (i == n)
		text_puts(out, item != NULL ? item : "{}");
	return true;
}

/* Add the script of `sh -c SCRIPT ARG...`, with its parameters replaced. */
static void add_inner_script(struct paths *p, const char *source,
			     char *const *args, size_t n)
{
	struct script inner;
	struct text names = {0};

	/* After a flaw, the words before it still count. */
	(void)script_init(&inner, p->syntax, source);
	for (struct span rest = {inner.names.base, inner.names.len};
	     rest.len > 0;) {
		struct span after = rest;
		int i = take_parameter(&after);

		if (i >= 0 && put_argument(p, args, n, (size_t)i, &names)) {
			rest = after;
		} else {
			text_add(&names, rest.at, 1);
			rest = span_after(rest, 1);
		}
	}
	add_script(p, &names, 0);
	text_finish(&names);
	script_finish(&inner);
}

void paths_add_words(struct paths *p, char *const *words, size_t n)
{
	struct position at = {PATH_COMMAND, false};
	bool has_shell = false;

	for (size_t i = 0; i < n; i++) {
		unsigned traits = advance(&at, words[i]);

		if (has_shell && matches("-*([a-z])c", words[i - 1])) {
			add_inner_script(p, words[i], words + i + 1, n - i - 1);
			continue;
		}
		add_word(p, words[i], traits);
		has_shell = matches(SHELLS, words[i]) ||
			    (has_shell && words[i][0] == '-');
	}
}

void paths_add_script(struct paths *p, const struct script *s)
{
	add_script(p, &s->names, PATH_SHELL);
}

void paths_add_input(struct paths *p, const char *name)
{
	struct path *known = find(&p->shared, name);

	if (known == NULL)
		add(&p->shared, PATHS_SHARED_MAX, name, PATH_READ);
	else
		known->traits |= PATH_READ;
}

void paths_finish(struct paths *p)
{
	path_list_finish(&p->shared);
	path_list_finish(&p->patterns);
	path_list_finish(&p->parts);
}

/* ---- One item ---- */

static void add_own(const struct paths *p, struct path_list *own,
		    const char *name, unsigned traits)
{
	const struct path *shared = find(&p->shared, name);

	/* A mention, as in echo "reading {}", says nothing about a known file. */
	if (traits & PATH_PART && find(own, name) != NULL)
		return;
	if (shared == NULL || !(shared->traits & PATH_WRITTEN))
		add(own, PATHS_OWN_MAX, name, traits);
}

/* A word with {%} is skipped, because the next run may use another slot. */
static void expand(const struct paths *p, const struct path *pattern,
		   const struct row *r, struct path_list *own)
{
	struct span rest = {pattern->name, strlen(pattern->name)};
	uint64_t unused = r->n < 64 ? (UINT64_C(1) << r->n) - 1 : UINT64_MAX;
	struct text name = {0};
	struct mark m;

	while (rest.len > 0) {
		struct span part = {rest.at, 1};

		if (!take_mark(p, pattern->traits, &rest, &m)) {
			rest = span_after(rest, 1);
		} else if (m.part == MARK_SLOT || m.column > r->n) {
			name.len = 0;
			break;
		} else {
			part = mark_value(m, r, "");
			if (m.part != MARK_DIR && m.column == 0)
				unused = 0;
			else if (m.part != MARK_DIR && m.column < 64)
				unused &= ~(UINT64_C(1) << (m.column - 1));
		}
		text_add(&name, part.at, part.len);
	}
	text_add(&name, "", 1);
	add_own(p, own, name.base,
		pattern->traits | (unused == 0 ? PATH_UNIQUE : 0));
	text_finish(&name);
}

struct path_list paths_of_item(const struct paths *p, const char *item)
{
	struct path_list own = {0};
	struct row r;

	row_init(&r, p->format, item);
	for (size_t i = 0; i < p->patterns.n; i++)
		expand(p, &p->patterns.at[i], &r, &own);
	for (size_t i = 0; i < r.n; i++) {
		struct path *known = find(&own, r.columns[i]);
		unsigned traits = r.n == 1 ? PATH_ITEM | PATH_UNIQUE : 0;

		if (known == NULL)
			add_own(p, &own, r.columns[i], traits);
		else
			known->traits |= traits;
	}
	for (size_t i = 0; i < p->parts.n; i++)
		expand(p, &p->parts.at[i], &r, &own);
	row_finish(&r);
	return own;
}

void path_list_finish(struct path_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		free(list->at[i].name);
	free(list->at);
}
