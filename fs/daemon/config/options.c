/* SPDX-License-Identifier: MIT */
/* Parses the options. They are defined in one table. Three readers
 * (cmdline.c, -o, config.c) only collect words for it. The words are converted to
 * values at the end, so that a message about a wrong value can say where it
 * came from. */
#include "fs/daemon/config/options.h"

#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cluster/port.h"
#include "fs/daemon/config/changes.h"
#include "fs/daemon/config/config.h"
#include "fs/daemon/config/options_impl.h"
#include "fs/log/log.h"
#include "fs/text/quote.h"
#include "fs/text/suggest.h"
#include "gossip/base/util.h"

#define WHY_SIZE RING_ERRMSG_SIZE

/* ---- Words and their sources ---- */

enum source {
	NOT_GIVEN,
	FROM_FILE,
	FROM_O,
	FROM_FLAG
};

struct parse {
	/* Of each option, the words from its strongest source so far. Only a
	 * list has more than one. */
	struct given {
		enum source source;
		struct options_word *words;
		size_t n, cap;
	} * given;
	char *config;
	struct text entries; /* of that file, for changes.h */
	bool config_is_flag; /* it was not given by -o */
	bool sloppy;	     /* mount(8) -s: ignore unknown names in -o */
};

static int usage(void)
{
	return cmdline_hint("mount");
}

/* Return the option that was probably meant by an unknown name, or NULL. */
static const char *similar_name(const char *given)
{
	struct suggestion s = {.typed = given};

	for (size_t i = 0; i < options_n_defs; i++)
		suggest_consider(&s, options_defs[i].name);
	return s.best;
}

static void drop_words(struct given *g)
{
	for (; g->n > 0; g->n--) {
		free(g->words[g->n - 1].value);
		free(g->words[g->n - 1].literal);
	}
}

/* Returns the word, or NULL if a stronger source has the option. */
static struct options_word *put_word(struct parse *p, size_t i,
				     const char *value, enum source source)
{
	struct given *g = &p->given[i];

	assert(source != NOT_GIVEN);
	if (source < g->source)
		return NULL;
	if (source > g->source || options_defs[i].member.kind != CLI_LIST)
		drop_words(g);
	g->source = source;
	g->words = xgrown(g->words, g->n, &g->cap, sizeof(*g->words));
	g->words[g->n] = (struct options_word){.value = xstrdup(value),
					       .literal = xstrdup(value)};
	return &g->words[g->n++];
}

/* ---- -o ---- */

/* Options that mount(8) and fstab pass to every file system. A ring is always
 * nodev, nosuid and noexec. */
static bool is_generic(const char *name)
{
	static const char *const generic[] = {
		"rw",	   "defaults", "auto",	      "noauto",	   "user",
		"nouser",  "users",    "owner",	      "nofail",	   "_netdev",
		"dev",	   "nodev",    "exec",	      "noexec",	   "suid",
		"nosuid",  "async",    "atime",	      "noatime",   "diratime",
		"silent",  "loud",     "nodiratime",  "relatime",  "norelatime",
		"comment", "nomand",   "strictatime", "nolazytime"};

	for (size_t i = 0; i < sizeof(generic) / sizeof(generic[0]); i++)
		if (strcmp(name, generic[i]) == 0)
			return true;
	return strncmp(name, "x-", 2) == 0 || strncmp(name, "X-", 2) == 0;
}

/* Report that there is no option name, and list those that exist. */
static int refuse_mount_option(const char *name)
{
	if (strcmp(name, "ro") == 0) {
		fputs("ringfs: mount: -o ro: a ring cannot be mounted "
		      "read-only\n",
		      stderr);
		return usage();
	}
	if (strcmp(name, "remount") == 0) {
		fputs("ringfs: mount: -o remount: a ring keeps its options "
		      "until it is unmounted; only its weight can be changed "
		      "while it is mounted, with: echo weight N > DIR/ctl\n",
		      stderr);
		return EX_USAGE;
	}
	quote_say("mount", "-o %s: unknown option", name);
	if (similar_name(name) != NULL) {
		quote_say("mount", "did you mean '%s'?", similar_name(name));
		return usage();
	}
	fputs("There are", stderr);
	for (size_t i = 0; i < options_n_defs; i++)
		fprintf(stderr, "%s %s", i > 0 ? "," : "",
			options_defs[i].name);
	fputs(" and config\n", stderr);
	return usage();
}

/* mount(8) leaves the quotes of fstab in a value. Lists remove their own. */
static void unquote_word(size_t i, struct options_word *w)
{
	if (w == NULL || options_defs[i].member.kind == CLI_LIST)
		return;
	struct span value = {w->literal, strlen(w->literal)};

	if (!config_unquote(&value))
		return;
	free(w->value);
	w->value = span_copy(value);
}

static int put_mount_option(struct parse *p, char *name)
{
	char *value = strchr(name, '=');
	const char *text = value == NULL ? "yes" : value + 1;

	if (value != NULL)
		*value = '\0';
	if (strcmp(name, "config") == 0 && value != NULL) {
		if (!p->config_is_flag) {
			free(p->config);
			p->config = xstrdup(text);
		}
		return 0;
	}
	size_t i = options_def_of(name);
	const char *needed = options_defs[i].value;

	if (i < options_n_defs &&
	    (value != NULL || needed == NULL || needed[0] == '[')) {
		unquote_word(i, put_word(p, i, text, FROM_O));
		return 0;
	}
	if (i == options_n_defs && (p->sloppy || is_generic(name)))
		return 0;
	if (i == options_n_defs && strcmp(name, "config") != 0)
		return refuse_mount_option(name);
	fprintf(stderr, "ringfs: mount: -o %s: needs =VALUE\n", name);
	return usage();
}

/* Parse NAME[=VALUE],... A backslash makes a comma part of the value, and so
 * do double quotes around the value. */
static int put_mount_options(struct parse *p, const char *text)
{
	char *item = xmalloc(strlen(text) + 1);
	int rc = 0;

	while (*text != '\0' && rc == 0) {
		size_t n = 0;
		const char *value = text + strcspn(text, "=,");
		const char *quote_end = strncmp(value, "=\"", 2) == 0
						? strchr(value + 2, '"')
						: NULL;
		if (quote_end == NULL)
			quote_end = text;
		for (; *text != '\0' && (*text != ',' || text < quote_end);
		     text++) {
			if (text[0] == '\\' &&
			    (text[1] == ',' || text[1] == '\\'))
				text++;
			item[n++] = *text;
		}
		item[n] = '\0';
		text += *text == ',';
		if (n > 0)
			rc = put_mount_option(p, item);
	}
	free(item);
	return rc;
}

/* ---- --config FILE ---- */

static int put_entry(struct parse *p, const char *name,
		     const struct config_entry *e, char why[WHY_SIZE])
{
	struct span value = e->value;
	size_t i = options_def_of(name);

	/* A secret key ends with '=', so a line with one parses as a long name. */
	if (i == options_n_defs && strlen(name) >= QUOTE_SECRET_LEN)
		return gossip_refuse(why, -EINVAL,
				     "unknown option; a secret key belongs in "
				     "a file of its own, named by key-file");
	if (i == options_n_defs && similar_name(name) != NULL)
		return gossip_refuse(why, -EINVAL,
				     "%s: unknown option; did you mean '%s'?",
				     name, similar_name(name));
	if (i == options_n_defs)
		return gossip_refuse(why, -EINVAL, "%s: unknown option", name);
	/* In a list, each item may have quotes of its own. */
	bool is_list = options_defs[i].member.kind == CLI_LIST;

	if (p->given[i].source == FROM_FILE && !is_list)
		return gossip_refuse(why, -EINVAL,
				     "%s: given in line %u already", name,
				     p->given[i].words[0].line);
	if (!is_list && !config_unquote(&value))
		return gossip_refuse(why, -EINVAL,
				     "%s: the quote must be closed at the end "
				     "of the value",
				     name);
	char *text = span_copy(value);
	struct options_word *w = put_word(p, i, text, FROM_FILE);

	free(text);
	if (w != NULL) {
		free(w->literal);
		w->literal = span_copy(e->literal);
		w->line = e->line;
		w->is_quoted = value.len != e->value.len;
	}
	return 0;
}

static int on_entry(void *data, const struct config_entry *e,
		    char why[WHY_SIZE])
{
	struct parse *p = data;
	char *name = span_copy(e->name);
	int rc = put_entry(p, name, e, why);

	changes_add_entry(&p->entries, e);
	free(name);
	return rc;
}

/* ---- The command line ---- */

static int on_option(void *data, const struct cli_option *o, const char *value)
{
	struct parse *p = data;

	if (o == &options_sources[OPTIONS_HELP]) {
		options_put_help();
		return -1;
	}
	if (o == &options_sources[OPTIONS_O])
		return put_mount_options(p, value);
	if (o == &options_sources[OPTIONS_SLOPPY]) {
		p->sloppy = true;
	} else if (o == &options_sources[OPTIONS_CONFIG]) {
		free(p->config);
		p->config = xstrdup(value);
		p->config_is_flag = true;
	} else {
		put_word(p, (size_t)(o - options_defs), value, FROM_FLAG);
	}
	return 0;
}

/* Stores DIR in *dir. */
static int read_command_line(struct parse *p, int argc, char **argv,
			     const char **dir)
{
	struct cmdline line = {.verb = "mount",
			       .tables = {options_defs, options_sources},
			       .on_option = on_option,
			       .data = p};
	int rc = cmdline_read(&line, argc, argv);

	if (rc != 0)
		return rc;
	if (argc - optind == 1 && argv[optind][0] != '\0') {
		*dir = argv[optind];
		return 0;
	}
	fprintf(stderr, "ringfs: mount: %s\n",
		argc == optind ? "the directory to mount on is missing"
			       : "more than one directory was given");
	return usage();
}

/* ---- Applying the words ---- */

static int set_word(const struct cli_option *def, const struct options_word *w,
		    char why[WHY_SIZE])
{
	char *path;

	if (def->data_suffix == NULL)
		return cmdline_set(def, w->value, why);
	int rc = options_find_path(def, w, &path, why);
	if (rc == 0)
		rc = cmdline_set(def, path, why);
	free(path);
	return rc;
}

static int apply_word(const struct parse *p, size_t i,
		      const struct options_word *w)
{
	enum source source = p->given[i].source;
	const char *name = options_defs[i].name;
	char why[WHY_SIZE] = "";
	int rc = set_word(&options_defs[i], w, why);

	if (rc == 0 && why[0] == '\0')
		return 0;
	if (source == FROM_FILE)
		quote_say("mount", "%s:%u: %s = %s: %s", p->config, w->line,
			  name, w->value, why);
	else if (source == FROM_O)
		quote_say("mount", "-o %s=%s: %s", name, w->value, why);
	else
		quote_say("mount", "--%s %s: %s", name, w->value, why);
	if (rc == 0)
		return 0;
	return source == FROM_FILE ? EX_CONFIG : usage();
}

static int default_name(void)
{
	char host[HOST_NAME_MAX + 1] = "", why[WHY_SIZE];

	gethostname(host, sizeof(host) - 1);
	if (cmdline_set(&options_defs[options_def_of("name")], host, why) == 0)
		return 0;
	quote_say("mount", "the host name '%s' %s; use --name", host, why);
	return EX_CONFIG;
}

char *options_default_state(void)
{
	const char *xdg = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
	char *dir = NULL;

	if (xdg != NULL && xdg[0] == '/') /* relative paths must be ignored */
		dir = xasprintf("%s/ringfs", xdg);
	else if (geteuid() == 0)
		dir = xstrdup(OPTIONS_ROOT_STATE);
	else if (home != NULL && home[0] == '/')
		dir = xasprintf("%s/.local/state/ringfs", home);
	char *absolute = dir != NULL ? options_absolute(dir) : NULL;

	free(dir);
	return absolute;
}

static int default_state(struct options *o)
{
	o->state = options_default_state();
	if (o->state != NULL)
		return 0;
	fputs("ringfs: mount: neither XDG_STATE_HOME nor HOME is set; "
	      "use --state DIR\n",
	      stderr);
	return EX_CONFIG;
}

/* The service names the package's group in the environment: an option in its
 * unit would override the configuration, and fail if there is no such group.
 * Without that group, as after `make install`, the mount must not become public. */
static void default_group(struct options *o)
{
	const char *name = getenv("RINGFS_MOUNT_GROUP");

	if (name == NULL || name[0] == '\0')
		return;
	const struct group *g = getgrnam(name);

	/* No group has the id 65535, which was -1 in 16 bits. */
	o->group = g != NULL ? g->gr_gid : UINT16_MAX;
	o->has_group = true;
}

static char *make_record(const struct parse *p)
{
	char *path = options_absolute(p->config);
	char *record = xasprintf("%s\n%.*s", path, (int)p->entries.len,
				 p->entries.len > 0 ? p->entries.base : "");

	free(path);
	return record;
}

static void spell_option(struct text *out, const char *name, const char *value)
{
	const size_t i = options_def_of(name);
	/* Only -o can give a flag the value "no". */
	const bool is_flag =
		i < options_n_defs && options_defs[i].value == NULL;

	text_printf(out, is_flag ? " -o %s=" : " --%s=", name);
	quote_for_shell(out, value);
}

/* Spell the options from the source weakest and stronger ones, with absolute paths.
 * Those that only a first start needs are left out. Together, --new and --join also
 * make a member guard against a second cluster, so an ordinary start keeps them. */
static char *spell(const struct parse *p, const struct options *o,
		   enum source weakest)
{
	const bool keeps_list =
		weakest > FROM_FILE && o->is_new && o->n_joins > 0;
	struct text out = {0};

	if (weakest > FROM_FILE && p->config != NULL) {
		char *path = options_absolute(p->config);

		spell_option(&out, "config", path);
		free(path);
	}
	spell_option(&out, "state", o->state);
	if (o->key_file != NULL)
		spell_option(&out, "key-file", o->key_file);
	for (size_t i = 0; i < options_n_defs; i++) {
		const struct given *g = &p->given[i];
		const bool is_path = options_defs[i].data_suffix != NULL;
		const bool is_list = i == options_def_of("join") ||
				     i == options_def_of("new");

		if (g->source < weakest || is_path ||
		    (is_list && !keeps_list) ||
		    i == options_def_of("foreground"))
			continue;
		for (size_t k = 0; k < g->n; k++)
			spell_option(&out, options_defs[i].name,
				     g->words[k].value);
	}
	text_add(&out, "", 1);
	return out.base;
}

static bool is_given(const struct parse *p, const char *name)
{
	return p->given[options_def_of(name)].source != NOT_GIVEN;
}

/* Refuse options that contradict each other. */
static int check_together(const struct parse *p, struct options *o)
{
	const char *why = NULL;

	if (options_join_or_create(o) && !is_given(p, "expect"))
		why = "--new with --join needs --expect N, the number of nodes "
		      "that create the cluster";
	else if (options_join_or_create(o) && o->seal != OPTIONS_SEALED)
		why = "--new with --join needs a shared secret key, and cannot "
		      "be used with --insecure";
	else if (o->is_client && is_given(p, "weight") && o->weight != 0)
		why = "--client and --weight contradict each other: a client "
		      "owns nothing";
	if (o->is_client)
		o->weight = 0;
	/* In a file, the option may have been left from an earlier restore. If
	 * the state is lost then, the key must keep the node from founding a
	 * second cluster (holes 22). */
	o->must_restore =
		p->given[options_def_of("restore")].source == FROM_FLAG;
	if (o->must_restore && o->n_joins == 0)
		o->is_new = true;
	if (why == NULL)
		return 0;
	fprintf(stderr, "ringfs: mount: %s\n", why);
	return usage();
}

static int apply(struct parse *p, const char *dir, struct options *out)
{
	int rc = 0;

	if (p->config != NULL && config_read(p->config, on_entry, p) < 0)
		return EX_CONFIG;
	for (size_t i = 0; i < options_n_defs; i++)
		for (size_t k = 0; k < p->given[i].n && rc == 0; k++)
			rc = apply_word(p, i, &p->given[i].words[k]);
	if (rc == 0)
		rc = check_together(p, out);
	if (rc == 0 && out->name == NULL)
		rc = default_name();
	if (rc == 0 && out->state == NULL)
		rc = default_state(out);
	if (rc != 0)
		return rc;
	if (out->bind == NULL)
		out->bind = xstrdup("0.0.0.0:" PORT_DEFAULT);
	if (out->allow_other && !out->has_group)
		default_group(out);
	if (p->config != NULL)
		out->record = make_record(p);
	out->given_words = spell(p, out, FROM_O);
	out->all_words = spell(p, out, FROM_FILE);
	out->allow_other |= out->has_group;
	out->mountpoint = options_absolute(dir);
	return 0;
}

struct options options_defaults(void)
{
	struct options o = {0};

	for (const struct cli_option *def = options_defs; def->name; def++) {
		assert(def->member.kind != 0);
		if (def->member.kind == CLI_SCALAR)
			field_member_set(def->member.field, &o, def->initial);
	}
	o.settings = ring_settings_unset();
	return o;
}

int options_parse(int argc, char **argv, struct options *out)
{
	struct parse p = {.given = xcalloc(options_n_defs, sizeof(*p.given))};
	const char *dir = NULL;

	options_parsed = options_defaults();
	int rc = read_command_line(&p, argc, argv, &dir);
	if (rc == 0)
		rc = apply(&p, dir, &options_parsed);
	*out = options_parsed;
	options_parsed = (struct options){0};
	for (size_t i = 0; i < options_n_defs; i++) {
		drop_words(&p.given[i]);
		free(p.given[i].words);
	}
	free(p.given);
	free(p.config);
	text_finish(&p.entries);
	if (rc != 0)
		options_finish(out);
	return rc;
}

struct options_strings options_strings_of(const struct cli_option *def,
					  const struct options *o)
{
	void *member = (char *)o + def->member.field.offset;
	const void *count = (const char *)o + def->member.count_at;

	if (def->member.kind == CLI_LIST)
		return (struct options_strings){*(char ***)member,
						*(const size_t *)count};
	return (struct options_strings){member, *(char **)member != NULL};
}

static void free_strings(const struct cli_option *def, struct options *o)
{
	struct options_strings strings = options_strings_of(def, o);

	for (size_t i = 0; i < strings.n; i++)
		free(strings.at[i]);
	if (def->member.kind == CLI_LIST)
		free(strings.at);
}

void options_finish(struct options *o)
{
	for (const struct cli_option *def = options_defs; def->name; def++)
		if (def->member.kind != CLI_SCALAR)
			free_strings(def, o);
	free(o->mountpoint);
	free(o->record);
	free(o->given_words);
	free(o->all_words);
	*o = (struct options){0};
}
