/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/paths.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "fs/batch/reuse/expansion.h"
#include "gossip/base/util.h"

#define SHELLS "@(|a|ba|da|k|z)sh"
#define INTERPRETERS                                                           \
	"@(" SHELLS                                                            \
	"|.|source|python*([0-9.])|perl|ruby|node|php|Rscript|julia)"
#define SCRIPTS "*.@(sh|bash|py|pl|rb|R|jl|lua|awk|sed|jq|jar)"
/* Shell keywords and programs that are followed by another command. */
#define WRAPPERS                                                               \
	"@(if|then|elif|else|while|until|do|{|!|exec|time|env|nice|ionice|"    \
	"nohup|timeout|taskset|stdbuf|xargs)"

/* Characters that delimit a path inside a longer word. */
#define QUOTES	   "\"'"
#define DELIMITERS " \t\n\"'`()[]<>|&;,:=@"

/* Stop adding file names found inside longer words, as in open("config"), once
 * there are this many shared paths. */
#define SHARED_PARTS_LIMIT 48

/* Parser state: the kind of word that is expected next in a command. */
struct position {
	unsigned expected; /* PATH_COMMAND, PATH_SCRIPT or 0 */
	bool is_wrapped;
};

static bool basename_matches(const char *pattern, const char *path)
{
	const char *slash = strrchr(path, '/');
	const char *base = slash != NULL ? slash + 1 : path;

	return strlen(base) <= NAME_MAX &&
	       fnmatch(pattern, base, FNM_EXTMATCH) == 0;
}

static struct path *find_path(const struct path_list *list, const char *name)
{
	for (size_t i = 0; i < list->n; i++)
		if (strcmp(list->at[i].name, name) == 0)
			return &list->at[i];
	return NULL;
}

static void add_path(struct path_list *list, size_t limit, const char *name,
		     unsigned traits)
{
	struct path *known = find_path(list, name);

	if (known != NULL)
		known->traits =
			((known->traits | traits) & ~(unsigned)PATH_READ) |
			(known->traits & traits & PATH_READ);
	if (known != NULL || list->n == limit || name[0] == '\0')
		return;
	list->at = xgrown(list->at, list->n, &list->cap, sizeof(*list->at));
	list->at[list->n++] =
		(struct path){.name = xstrdup(name), .traits = traits};
}

/* A reference to the item: a placeholder, or in a script $1 to $9. */
struct reference {
	struct placeholder placeholder;
	struct span removal; /* the "%.txt" of ${1%.txt}; may be empty */
};

static bool parse_item_reference(const struct paths *p, unsigned traits,
				 struct span *rest, struct reference *out)
{
	struct span s = *rest;
	struct parameter parameter;

	*out = (struct reference){0};
	if (!(traits & PATH_SHELL) ||
	    !expansion_take_parameter(&s, &parameter) || parameter.number == 0)
		return placeholder_take(p->syntax, rest, &out->placeholder);
	out->placeholder.column = parameter.number;
	out->removal = parameter.removal;
	*rest = s;
	return true;
}

/* ---- The command line ---- */

static void add_candidate_path(struct paths *p, const char *word,
			       unsigned traits)
{
	struct span rest = {word, strlen(word)};
	bool is_at_home = p->home != NULL && (span_take(&rest, "~/") ||
					      span_take(&rest, "$HOME/"));
	bool is_here = !is_at_home && span_take(&rest, "$PWD/");
	char *name =
		is_at_home || is_here
			? xasprintf("%s/%s", is_here ? "." : p->home, rest.at)
			: xstrdup(word);
	bool has_placeholder = false;

	for (struct reference ref; rest.len > 0 && !has_placeholder;)
		if (!(has_placeholder =
			      parse_item_reference(p, traits, &rest, &ref)))
			rest = span_after(rest, 1);
	if (has_placeholder)
		add_path(traits & PATH_PART ? &p->parts : &p->patterns,
			 PATHS_PER_ITEM_MAX, name, traits);
	else
		add_path(&p->shared, PATHS_SHARED_MAX, name,
			 traits | (basename_matches(SCRIPTS, name) ? PATH_SCRIPT
								   : 0));
	free(name);
}

/* Return PATH_COMMAND, PATH_SCRIPT or 0 for word, and update *at for the next
 * word. */
static unsigned classify_word(struct position *at, const char *word)
{
	unsigned traits = at->expected;

	if (word[0] == '-' || strchr(word, '=') != NULL ||
	    (at->is_wrapped && isdigit((unsigned char)word[0])))
		return 0;
	at->is_wrapped =
		traits == PATH_COMMAND && basename_matches(WRAPPERS, word);
	if (!at->is_wrapped)
		at->expected = basename_matches(INTERPRETERS, word) &&
					       (traits != 0 || word[1] != '\0')
				       ? PATH_SCRIPT
				       : 0;
	return traits;
}

/* Return whether the part of word from start to end is quoted or prefixed like
 * a file name, as in open("config"), @body.json or file:logo.png. */
static bool looks_like_file_name(const char *word, const char *start,
				 const char *end)
{
	if (start == word || strncmp(start, "//", 2) == 0)
		return false;
	return strchr("@:", start[-1]) != NULL
		       ? *end == '\0'
		       : strchr(QUOTES, start[-1]) != NULL && *end == start[-1];
}

/* Split word at the delimiters, and add the parts that have a placeholder, as
 * in open("in/{}.txt"), or look like a file name. The other parts are mostly
 * code or prose. */
static void add_embedded_paths(struct paths *p, const char *word,
			       unsigned traits, const char *delimiters)
{
	struct span rest = {word, strlen(word)};

	while (rest.len > 0) {
		const char *start = rest.at;
		bool has_placeholder = false;

		for (struct reference ref; rest.len > 0;)
			if (parse_item_reference(p, traits, &rest, &ref))
				has_placeholder = true;
			else if (strchr(delimiters, rest.at[0]) == NULL)
				rest = span_after(rest, 1);
			else
				break;
		char *part = span_copy(
			(struct span){start, (size_t)(rest.at - start)});

		if (has_placeholder && part[0] != '-' &&
		    strcmp(part, word) != 0)
			add_candidate_path(p, part, traits | PATH_PART);
		else if (looks_like_file_name(word, start, rest.at) &&
			 part[strspn(part, "./")] != '\0')
			add_path(&p->shared_parts, PATHS_PER_ITEM_MAX, part,
				 PATH_PART);
		free(part);
		rest = span_after(rest, least(rest.len, 1));
	}
}

/* Add the paths that word may name: the whole word, the FILE of --config=FILE
 * or -oFILE, and its parts. Short options such as -la and -j16 are not read as
 * -oFILE. */
static void add_word(struct paths *p, const char *word, unsigned traits)
{
	const char *equals = strchr(word, '=');

	if (word[0] != '-')
		add_candidate_path(p, word, traits);
	else if (isalpha((unsigned char)word[1]) &&
		 (strlen(word) > 4 || strpbrk(word, "{$/") != NULL))
		add_candidate_path(p, word + 2, traits);
	if (equals != NULL)
		add_candidate_path(p, equals + 1, traits);
	add_embedded_paths(p, word, traits, DELIMITERS);
	add_embedded_paths(p, word, traits, QUOTES); /* for names with spaces */
}

static void add_shell_word(struct paths *p, const char *word, unsigned traits)
{
	struct text words = {0};

	expansion_expand_braces(word, &words);
	for (size_t i = 0; i < words.len; i += strlen(words.base + i) + 1)
		add_word(p, words.base + i, traits);
	text_finish(&words);
}

/* Append the file names that were found inside longer words to p->shared. They
 * are seldom real files, so they come last: each shared path needs one of the
 * few bits of the queue's `changed` mask. */
static void add_embedded_shared_paths(struct paths *p)
{
	for (size_t i = 0;
	     i < p->shared_parts.n && p->shared.n < SHARED_PARTS_LIMIT; i++)
		if (find_path(&p->shared, p->shared_parts.at[i].name) == NULL)
			add_candidate_path(p, p->shared_parts.at[i].name,
					   PATH_PART);
}

static void add_script_words(struct paths *p, const struct text *names)
{
	struct position at = {PATH_COMMAND, false};

	for (size_t i = 0; i < names->len; i += strlen(names->base + i) + 1) {
		char kind = names->base[i];
		const char *word = names->base + i + 1;

		if (kind == SCRIPT_FIRST)
			at = (struct position){PATH_COMMAND, false};
		if (kind == SCRIPT_APPENDED)
			add_candidate_path(p, word,
					   PATH_SHELL | PATH_WRITTEN |
						   PATH_APPENDED);
		else if (kind == SCRIPT_WRITTEN)
			add_candidate_path(p, word, PATH_SHELL | PATH_WRITTEN);
		else if (kind == SCRIPT_READ)
			add_candidate_path(p, word, PATH_SHELL | PATH_READ);
		else
			add_shell_word(p, word,
				       PATH_SHELL | classify_word(&at, word));
	}
}

/* If word is exactly one unmodified column, such as {2} or $2, return the
 * column's number. {} counts as column 1. Otherwise return 0. */
static size_t column_of(const struct paths *p, const char *word)
{
	struct span rest = {word, strlen(word)};
	struct reference ref;

	if (!parse_item_reference(p, PATH_SHELL, &rest, &ref) || rest.len > 0 ||
	    ref.placeholder.part != PLACEHOLDER_ALL || ref.removal.len > 0)
		return 0;
	return ref.placeholder.column > 0 ? ref.placeholder.column : 1;
}

/* Append the value of a positional parameter of `sh -c SCRIPT ARG...` to out.
 * That is one of the n ARGs, a reference to a column, or "${unknown}". */
static void substitute_parameter(const struct paths *p, char *const *args,
				 size_t n, struct parameter parameter,
				 struct text *out)
{
	size_t i = parameter.number;
	size_t column = i < n	     ? column_of(p, args[i])
			: p->appends ? i - n + 1
				     : 0;

	if (i < n && parameter.removal.len == 0 && strlen(args[i]) < PATH_MAX)
		text_puts(out, args[i]);
	else if (column > 0)
		text_printf(out, "${%zu%.*s}", column,
			    (int)parameter.removal.len, parameter.removal.at);
	else
		text_puts(out, "${unknown}");
}

/* Add the paths in the SCRIPT of `sh -c SCRIPT ARG...`, after substituting the
 * ARGs for its positional parameters. */
static void add_sh_c_script(struct paths *p, const char *source,
			    char *const *args, size_t n)
{
	struct script inner;
	struct text names = {0};

	/* Ignore a parse error: the words before it are still usable. */
	(void)script_init(&inner, p->syntax, source);
	for (struct span rest = {inner.names.base, inner.names.len};
	     rest.len > 0;) {
		struct parameter parameter;

		if (expansion_take_parameter(&rest, &parameter)) {
			substitute_parameter(p, args, n, parameter, &names);
		} else {
			text_add(&names, rest.at, 1);
			rest = span_after(rest, 1);
		}
	}
	add_script_words(p, &names);
	text_finish(&names);
	script_finish(&inner);
}

/* Return whether words[i] is the SCRIPT of `sh [OPTION]... -c SCRIPT`. */
static bool is_sh_c_script(char *const *words, size_t i)
{
	if (i < 2 || !basename_matches("-*([a-z])c", words[--i]))
		return false;
	while (i > 0 && (words[i][0] == '-' ||
			 basename_matches("-*([a-z])o", words[i - 1])))
		i--;
	return basename_matches(SHELLS, words[i]);
}

void paths_add_words(struct paths *p, char *const *words, size_t n)
{
	struct position at = {PATH_COMMAND, false};

	for (size_t i = 0; i < n; i++) {
		unsigned traits = classify_word(&at, words[i]);

		if (is_sh_c_script(words, i))
			add_sh_c_script(p, words[i], words + i + 1, n - i - 1);
		else
			add_word(p, words[i], traits);
	}
	add_embedded_shared_paths(p);
}

/* Add the paths of each `sh -c SCRIPT` in the command that begins at offset
 * `at` in names. Returns the offset of the next command. */
static size_t add_nested_scripts(struct paths *p, const struct text *names,
				 size_t at)
{
	char *words[PATHS_PER_ITEM_MAX];
	size_t n = 0;

	do {
		char *name = names->base + at;

		if ((name[0] == SCRIPT_FIRST || name[0] == SCRIPT_ARGUMENT) &&
		    n < PATHS_PER_ITEM_MAX)
			words[n++] = name + 1;
		at += strlen(name) + 1;
	} while (at < names->len && names->base[at] != SCRIPT_FIRST);
	for (size_t i = 0; i < n; i++)
		if (is_sh_c_script(words, i))
			add_sh_c_script(p, words[i], words + i + 1, n - i - 1);
	return at;
}

void paths_add_script(struct paths *p, const struct script *s)
{
	add_script_words(p, &s->names);
	for (size_t at = 0; at < s->names.len;)
		at = add_nested_scripts(p, &s->names, at);
	add_embedded_shared_paths(p);
}

void paths_add_input(struct paths *p, const char *name)
{
	struct path *known = find_path(&p->shared, name);

	if (known == NULL)
		add_path(&p->shared, PATHS_SHARED_MAX, name, PATH_READ);
	else
		known->traits |= PATH_READ;
}

/* ---- One item ---- */

static void add_item_path(const struct paths *p, struct path_list *own,
			  const char *name, unsigned traits, size_t origin)
{
	const struct path *shared = find_path(&p->shared, name);
	size_t n = own->n;

	/* A part of a word, as in echo "reading {}", must not change the traits
	 * of a path that is already listed. */
	if (traits & PATH_PART && find_path(own, name) != NULL)
		return;
	if (shared == NULL || !(shared->traits & PATH_WRITTEN))
		add_path(own, PATHS_PER_ITEM_MAX, name, traits);
	if (own->n > n && origin < PATHS_ORIGINS_MAX)
		own->at[n].origin = UINT64_C(1) << origin;
}

/* Return a bit mask of the input columns that ref inserts into a path. Returns
 * 0 if it inserts only a directory name or a trimmed value, because those are
 * often equal for different items. */
static uint64_t distinguishing_columns(struct reference ref)
{
	if (ref.placeholder.part == PLACEHOLDER_DIR || ref.removal.len > 0 ||
	    ref.placeholder.column >= 64)
		return 0;
	return ref.placeholder.column == 0
		       ? UINT64_MAX
		       : UINT64_C(1) << (ref.placeholder.column - 1);
}

/* Substitute the columns of row r into pattern, and add the resulting path to
 * `own`. Skip a pattern with the job slot number {%}, which may differ in the
 * next run. */
static void expand_pattern(const struct paths *p, const struct path *pattern,
			   size_t origin, const struct row *r,
			   struct path_list *own)
{
	struct span rest = {pattern->name, strlen(pattern->name)};
	uint64_t unused = r->n < 64 ? (UINT64_C(1) << r->n) - 1 : UINT64_MAX;
	struct text name = {0};
	struct reference ref;

	while (rest.len > 0) {
		struct span part = {rest.at, 1};

		if (!parse_item_reference(p, pattern->traits, &rest, &ref)) {
			rest = span_after(rest, 1);
		} else if (ref.placeholder.part == PLACEHOLDER_SLOT ||
			   ref.placeholder.column > r->n) {
			name.len = 0;
			break;
		} else {
			part = expansion_trim_pattern(
				placeholder_value(ref.placeholder, r, ""),
				ref.removal);
			unused &= ~distinguishing_columns(ref);
		}
		text_add(&name, part.at, part.len);
	}
	text_add(&name, "", 1);
	add_item_path(p, own, name.base,
		      pattern->traits | (unused == 0 ? PATH_UNIQUE : 0),
		      origin);
	text_finish(&name);
}

struct path_list paths_of_item(const struct paths *p, const char *item)
{
	struct path_list own = {0};
	struct row r;

	row_init(&r, p->format, item);
	for (size_t i = 0; i < p->patterns.n; i++)
		expand_pattern(p, &p->patterns.at[i], i, &r, &own);
	for (size_t i = 0; i < r.n; i++) {
		struct path *known = find_path(&own, r.columns[i]);
		unsigned traits = r.n == 1 ? PATH_ITEM | PATH_UNIQUE : 0;

		if (known == NULL)
			add_item_path(p, &own, r.columns[i], traits,
				      p->patterns.n + p->parts.n + i);
		else
			known->traits |= traits;
	}
	for (size_t i = 0; i < p->parts.n; i++)
		expand_pattern(p, &p->parts.at[i], p->patterns.n + i, &r, &own);
	row_finish(&r);
	return own;
}

void path_list_finish(struct path_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		free(list->at[i].name);
	free(list->at);
}

uint64_t paths_bits_of_origins(const struct paths *p, uint64_t origins)
{
	return origins << least(p->shared.n, PATHS_SHARED_BITS) & INT64_MAX;
}

uint64_t paths_origins_in(const struct paths *p, uint64_t bits)
{
	return bits >> least(p->shared.n, PATHS_SHARED_BITS);
}
