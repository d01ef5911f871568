/* SPDX-License-Identifier: MIT */
#include "fs/daemon/config/options_impl.h"

#include <errno.h>
#include <grp.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "fs/daemon/config/config.h"
#include "fs/log/log.h"
#include "fs/cluster/port.h"
#include "fs/status/peers.h"
#include "gossip/base/abbreviations.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

static void *member(struct options *o, const struct options_def *def)
{
	return (char *)o + def->at;
}

static bool parse_u32(const char *s, uint32_t *out)
{
	size_t n = strspn(s, "0123456789");

	if (n == 0 || n > 10 || s[n] != '\0')
		return false;
	unsigned long long v = strtoull(s, NULL, 10);
	*out = (uint32_t)v;
	return v <= UINT32_MAX;
}

static int set_bounded(struct options *o, const struct options_def *def,
		       const char *value, char why[RING_ERRMSG_SIZE])
{
	uint32_t n;

	if (!parse_u32(value, &n) || n < def->min || n > def->max) {
		snprintf(why, RING_ERRMSG_SIZE, "must be %u to %u", def->min,
			 def->max);
		return -EINVAL;
	}
	*(uint32_t *)member(o, def) = n;
	return 0;
}

/* A bare number means milliseconds. */
static int set_duration(struct options *o, const struct options_def *def,
			const char *value, char why[RING_ERRMSG_SIZE])
{
	struct duration_rule rule = {1, def->min, def->max, false};
	uint64_t ms;
	int rc = duration_parse(value, &rule, &ms, why);

	if (rc == 0)
		*(uint32_t *)member(o, def) = (uint32_t)ms;
	return rc;
}

/* Hardly any daemon is back in less than a second, so a small bare number was
 * probably meant as seconds. */
static int set_restart_grace(struct options *o, const struct options_def *def,
			     const char *value, char why[RING_ERRMSG_SIZE])
{
	uint32_t n;

	if (parse_u32(value, &n) && n > 0 && n < SECOND_MS)
		snprintf(why, RING_ERRMSG_SIZE,
			 "warning: this means %ums; for seconds, write %us", n,
			 n);
	return set_duration(o, def, value, why);
}

/* Set one of the settings of the whole cluster. */
static int set_setting(struct options *o, const struct options_def *def,
		       const char *value, char why[RING_ERRMSG_SIZE])
{
	uint32_t n;
	size_t i = 0;

	while (strcmp(ring_setting_names[i].option, def->name) != 0)
		i++;
	int rc = ring_setting_parse(i, value, &n, why);
	if (rc == 0)
		ring_setting_set(&o->settings, i, n);
	return rc;
}

/* Return "yes" or "no" for their usual spellings; any other value as it is. */
static const char *plain_boolean(const char *value)
{
	static const char *const words[][2] = {
		{"no", "yes"}, {"false", "true"}, {"off", "on"}, {"0", "1"}};

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		for (size_t truth = 0; truth < 2; truth++)
			if (strcasecmp(value, words[i][truth]) == 0)
				return words[0][truth];
	return value;
}

static int set_flag(struct options *o, const struct options_def *def,
		    const char *value, char why[RING_ERRMSG_SIZE])
{
	value = plain_boolean(value);
	bool yes = strcmp(value, "yes") == 0;

	if (!yes && strcmp(value, "no") != 0) {
		snprintf(why, RING_ERRMSG_SIZE, "must be yes or no");
		return -EINVAL;
	}
	*(bool *)member(o, def) = yes;
	return 0;
}

int options_set_name(struct options *o, const char *value,
		     char why[RING_ERRMSG_SIZE])
{
	const char *reason = peers_flaw(value);

	if (reason != NULL) {
		snprintf(why, RING_ERRMSG_SIZE, "%s", reason);
		return -EINVAL;
	}
	o->name = xstrdup(value);
	return 0;
}

static int set_own_name(struct options *o, const struct options_def *def,
			const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	return options_set_name(o, value, why);
}

char *options_absolute(const char *path)
{
	char *out = realpath(path, NULL);

	if (out != NULL)
		return out;
	char *for_dir = xstrdup(path), *for_base = xstrdup(path);
	const char *base = basename(for_base);
	char *dir = realpath(dirname(for_dir), NULL);
	char *cwd = path[0] == '/' ? NULL : getcwd(NULL, 0);
	if (dir != NULL && strcmp(base, "..") != 0)
		out = xasprintf("%s/%s", dir[1] == '\0' ? "" : dir, base);
	else if (cwd != NULL)
		out = xasprintf("%s/%s", cwd, path);
	else
		out = xstrdup(path);
	free(cwd);
	free(dir);
	free(for_base);
	free(for_dir);
	return out;
}

static int set_state_dir(struct options *o, const struct options_def *def,
			 const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (value[0] == '\0') {
		snprintf(why, RING_ERRMSG_SIZE, "must not be empty");
		return -EINVAL;
	}
	o->state = options_absolute(value);
	return 0;
}

static int set_bind(struct options *o, const struct options_def *def,
		    const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (port_check(value, why) < 0)
		return -EINVAL;
	o->bind = xstrdup(value);
	return 0;
}

/* Check the address of another member: its port cannot be 0. */
static int check_peer(const char *value, char why[RING_ERRMSG_SIZE])
{
	if (port_check(value, why) < 0)
		return -EINVAL;
	if (strtoul(strrchr(value, ':') + 1, NULL, 10) != 0)
		return 0;
	snprintf(why, RING_ERRMSG_SIZE, "the port must be 1 to 65535");
	return -EINVAL;
}

static int set_advertise(struct options *o, const struct options_def *def,
			 const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (check_peer(value, why) < 0)
		return -EINVAL;
	o->advertise = xstrdup(value);
	return 0;
}

struct list {
	struct span rest;
	const char *quote; /* the mark that closes the open quote; or NULL */
	bool commas_in_items;
};

/* Advance past one separator or quotation mark, if there is one. */
static bool take_separator(struct list *l)
{
	struct span rest = l->rest, next = span_after(rest, rest.len > 0);

	if (l->quote != NULL && span_take(&l->rest, l->quote)) {
		l->quote = NULL;
		return true;
	}
	size_t n = span_blank(rest);
	if (rest.len > 0 && rest.at[0] == ',' &&
	    (!l->commas_in_items || next.len == 0 || span_blank(next) > 0))
		n = 1;
	l->rest = span_after(rest, n);
	return n > 0;
}

/* Return the next item, or NULL. free() releases it. */
static char *take_item(struct list *l)
{
	while (take_separator(l) || span_take(&l->rest, ",") ||
	       (l->quote == NULL &&
		(l->quote = config_take_quote(&l->rest)) != NULL))
		continue;
	struct span item = {l->rest.at, 0};

	for (; l->rest.len > 0 && !take_separator(l); item.len++)
		l->rest = span_after(l->rest, 1);
	return item.len == 0 ? NULL : span_copy(item);
}

/* Call add for each item. Blanks and commas separate them; with
 * commas_in_items, a comma does so only at the end of a word. */
static int set_list(struct options *o, const char *value, bool commas_in_items,
		    int (*add)(struct options *o, const char *item, char *why),
		    char why[RING_ERRMSG_SIZE])
{
	struct list l = {{value, strlen(value)}, NULL, commas_in_items};
	char *item = take_item(&l);
	int rc = item == NULL ? add(o, value, why) : 0;

	while (item != NULL) {
		rc = add(o, item, why);
		free(item);
		item = rc == 0 ? take_item(&l) : NULL;
	}
	if (rc == 0 && l.quote != NULL)
		return gossip_refuse(why, -EINVAL, "the quote is not closed");
	return rc;
}

static int add_join(struct options *o, const char *address, char *why)
{
	if (check_peer(address, why) < 0)
		return -EINVAL;
	o->joins = xrealloc(o->joins, (o->n_joins + 1) * sizeof(o->joins[0]));
	o->joins[o->n_joins++] = xstrdup(address);
	return 0;
}

static int set_join(struct options *o, const struct options_def *def,
		    const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	return set_list(o, value, false, add_join, why);
}

static const char *store_tag(struct options *o, const char *text)
{
	struct peer_tag tag, other;
	const char *flaw = peers_tag_flaw(text, strlen(text), &tag);

	if (flaw != NULL)
		return flaw;
	if (o->n_tags == PEER_TAGS_MAX)
		return "a node can have at most 16 tags";
	for (size_t i = 0; i < o->n_tags; i++) {
		peers_tag_flaw(o->tags[i], strlen(o->tags[i]), &other);
		if (other.name_len == tag.name_len &&
		    memcmp(other.text, text, tag.name_len) == 0)
			return "this tag has a value already";
	}
	o->tags = xrealloc(o->tags, (o->n_tags + 1) * sizeof(o->tags[0]));
	o->tags[o->n_tags++] = xstrdup(text);
	return NULL;
}

/* Quotes around the value are dropped. A comma in it is kept, as in a list of
 * zones, but a=1,b=2 may well be meant as two tags. */
static int add_tag(struct options *o, const char *text, char *why)
{
	int name_len = (int)strcspn(text, "=");
	struct span value = {text + name_len, strlen(text + name_len)};
	bool has_value = span_take(&value, "=");
	size_t len = value.len;

	config_unquote(&value);
	char *tag = xasprintf("%.*s%.*s", name_len + has_value, text,
			      (int)value.len, value.at);
	const char *flaw = store_tag(o, tag), *comma = strchr(text, ',');

	free(tag);
	if (flaw != NULL)
		return gossip_refuse(why, -EINVAL, "%s", flaw);
	if (value.len == len && comma != NULL && strchr(comma, '=') != NULL)
		snprintf(why, RING_ERRMSG_SIZE,
			 "warning: %s is one tag; for two, put a blank after "
			 "the comma; for one, put its value in quotes",
			 text);
	return 0;
}

static int set_tag(struct options *o, const struct options_def *def,
		   const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	return set_list(o, value, true, add_tag, why);
}

static int set_key_file(struct options *o, const struct options_def *def,
			const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (value[0] == '\0') {
		snprintf(why, RING_ERRMSG_SIZE, "must not be empty");
		return -EINVAL;
	}
	o->key_file = options_absolute(value);
	return 0;
}

/* Links are not resolved: the path must be the same at the next start, when a
 * link to the latest backup leads elsewhere. */
static int set_restore(struct options *o, const struct options_def *def,
		       const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (value[0] == '\0')
		return gossip_refuse(why, -EINVAL, "must not be empty");
	if (value[0] == '/' || strcmp(value, "-") == 0) {
		o->restore = xstrdup(value);
		return 0;
	}
	char *here = options_absolute(".");

	o->restore = xasprintf("%s/%s", here, value);
	free(here);
	return 0;
}

/* Return the index of value in words, which ends with NULL; or -1, with the
 * reason in why. */
static int word_in(const char *const words[], const char *value,
		   char why[RING_ERRMSG_SIZE])
{
	size_t n = 0;

	for (int i = 0; words[i] != NULL; i++)
		if (strcasecmp(words[i], value) == 0)
			return i;
	n += (size_t)snprintf(why, RING_ERRMSG_SIZE, "must be %s", words[0]);
	for (int i = 1; words[i] != NULL; i++)
		n += (size_t)snprintf(why + n, RING_ERRMSG_SIZE - n, "%s%s",
				      words[i + 1] == NULL ? " or " : ", ",
				      words[i]);
	return -1;
}

static int set_insecure(struct options *o, const struct options_def *def,
			const char *value, char why[RING_ERRMSG_SIZE])
{
	static const char *const words[] = {[OPTIONS_SEALED] = "no",
					    [OPTIONS_SEALED_AND_CLEAR] = "both",
					    [OPTIONS_CLEAR] = "yes",
					    NULL};
	int i = word_in(words, plain_boolean(value), why);

	(void)def;
	if (i < 0)
		return -EINVAL;
	o->seal = (enum options_seal)i;
	return 0;
}

static int set_preset(struct options *o, const struct options_def *def,
		      const char *value, char why[RING_ERRMSG_SIZE])
{
	static const char *const words[] = {[OPTIONS_LAN] = "lan",
					    [OPTIONS_LOCAL] = "local",
					    [OPTIONS_WAN] = "wan",
					    NULL};
	int i = word_in(words, value, why);

	(void)def;
	if (i < 0)
		return -EINVAL;
	o->preset = (enum options_preset)i;
	return 0;
}

static int set_group(struct options *o, const struct options_def *def,
		     const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	const struct group *g = getgrnam(value);
	uint32_t gid;
	if (g != NULL) {
		o->group = g->gr_gid;
	} else if (parse_u32(value, &gid) && gid != UINT32_MAX) {
		o->group = gid;
	} else {
		snprintf(why, RING_ERRMSG_SIZE, "there is no such group");
		return -EINVAL;
	}
	o->has_group = true;
	return 0;
}

static int set_source(struct options *o, const struct options_def *def,
		      const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	if (value[0] == '\0') {
		snprintf(why, RING_ERRMSG_SIZE, "must not be empty");
		return -EINVAL;
	}
	o->source = xstrdup(value);
	return 0;
}

static int set_log_level(struct options *o, const struct options_def *def,
			 const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	o->log_level = log_level_of(value);
	if (o->log_level >= 0)
		return 0;
	snprintf(why, RING_ERRMSG_SIZE,
		 "must be error, warning, notice, info or debug");
	return -EINVAL;
}

static int set_log_format(struct options *o, const struct options_def *def,
			  const char *value, char why[RING_ERRMSG_SIZE])
{
	(void)def;
	o->log_json = strcmp(value, "json") == 0;
	if (o->log_json || strcmp(value, "text") == 0)
		return 0;
	snprintf(why, RING_ERRMSG_SIZE, "must be text or json");
	return -EINVAL;
}

#define AT(m) offsetof(struct options, m)

const struct options_def options_defs[] = {
	{.name = "foreground",
	 .set = set_flag,
	 .at = AT(foreground),
	 .is_flag = true},
	{.name = "name", .set = set_own_name},
	{.name = "state", .set = set_state_dir, .data_suffix = "/identity"},
	{.name = "bind", .alias = "listen", .set = set_bind},
	{.name = "advertise", .set = set_advertise},
	{.name = "join", .set = set_join, .is_list = true},
	{.name = "tag", .set = set_tag, .is_list = true},
	{.name = "key-file",
	 .abbreviations = ABBREVIATIONS("k", "ke"),
	 .set = set_key_file,
	 .data_suffix = ""},
	{.name = "restore", .set = set_restore, .data_suffix = ""},
	{.name = "insecure",
	 .set = set_insecure,
	 .is_flag = true,
	 .has_value = true},
	{.name = "preset", .set = set_preset},
	{.name = "expect",
	 .set = set_bounded,
	 .at = AT(expect),
	 .min = 1,
	 .max = 65535},
	{.name = "new", .set = set_flag, .at = AT(is_new), .is_flag = true},
	{.name = "client",
	 .set = set_flag,
	 .at = AT(is_client),
	 .is_flag = true},
	{.name = "weight",
	 .set = set_bounded,
	 .at = AT(weight),
	 .max = RING_WEIGHT_MAX},
	{.name = "op-timeout",
	 .set = set_duration,
	 .at = AT(op_timeout_ms),
	 .min = 10,
	 .max = 600000},
	{.name = "restart-grace",
	 .abbreviations = ABBREVIATIONS("r", "re", "res", "rest"),
	 .set = set_restart_grace,
	 .at = AT(restart_grace_ms),
	 .max = 3600000},
	{.name = "claims", .set = set_setting},
	{.name = "vnodes", .set = set_setting},
	{.name = "calm", .set = set_setting},
	{.name = "lease", .set = set_setting},
	{.name = "handover-timeout", .set = set_setting},
	{.name = "max-attempts", .set = set_setting},
	{.name = "keep", .set = set_setting},
	{.name = "allow-other",
	 .set = set_flag,
	 .at = AT(allow_other),
	 .is_flag = true},
	{.name = "group", .alias = "gid", .set = set_group},
	{.name = "source", .set = set_source},
	{.name = "log-level", .set = set_log_level},
	{.name = "log-format", .set = set_log_format},
};

_Static_assert(sizeof(options_defs) / sizeof(options_defs[0]) == OPTIONS_N, "");
