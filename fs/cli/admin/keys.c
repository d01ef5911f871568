/* SPDX-License-Identifier: MIT */
/* keys: show and change the cluster's secret keys. They are named by their
 * ids; only keygen and 'keys add FILE' ever see a key itself. */
#include "fs/cli/nodes.h"
#include "fs/cli/table.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"
#include "gossip/gossip.h"

#define LOOK_MS	       500
#define STEP_MS	       100
#define USE_MS	       10000
#define REMOVE_MS      10000
#define FILE_BYTES_MAX 8192 /* as for --key-file */

static bool json, by_hand;
static uint64_t timeout_ms;

static const struct cli_option options[] = {
	{"json", .flag = &json, .help = "list: print one JSON document"},
	{"by-hand", .flag = &by_hand,
	 .help = "add: do not send the key to other members, but wait until "
		 "FILE has been added in the same way on every member"},
	CLI_TIMEOUT_MS(&timeout_ms, "remove: wait at most TIME for the "
				    "members, up to 1d (default: 10s)"),
	{0}};

struct keys {
	const struct cli_mount *mount;
	const char *argument; /* NULL: none */
};

static int ask_ring(const struct keys *k, json_t **out)
{
	json_t *document;
	int rc = nodes_ask("keys", k->mount, &document);

	if (rc != EX_OK)
		return rc;
	*out = json_incref(json_object_get(document, "keyring"));
	if (*out == NULL)
		*out = json_array();
	json_decref(document);
	return EX_OK;
}

static void put_table(const json_t *ring, struct text *out)
{
	struct cli_table t = {.n_columns = 3, .left = 3};
	const json_t *key;
	size_t i;

	cli_table_add(&t, "ID");
	cli_table_add(&t, "STATE");
	cli_table_add(&t, "LACK");
	json_array_foreach(ring, i, key)
	{
		cli_table_add(&t, nodes_word(key, "id"));
		cli_table_add(&t, json_is_true(json_object_get(key, "used"))
					  ? "used"
					  : "held");
		cli_table_printf(&t, "%lld", nodes_number(key, "lack"));
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
}

static int list(const struct keys *k)
{
	struct text text = {0};
	json_t *ring;
	int rc = ask_ring(k, &ring);

	if (rc != EX_OK)
		return rc;
	if (json) {
		nodes_print(json_pack("{s:O}", "keyring", ring));
	} else {
		put_table(ring, &text);
		fwrite(text.base, 1, text.len, stdout);
		text_finish(&text);
	}
	json_decref(ring);
	return EX_OK;
}

/* Return the line with the key in the file at path: the first one that is not a
 * comment. On failure, reports it, sets *status and returns NULL. */
static char *read_line(const char *path, unsigned *number, int *status)
{
	static const struct textfile_limits limits = {.max_bytes =
							      FILE_BYTES_MAX};
	bool is_stdin = strcmp(path, "-") == 0;
	int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	char why[GOSSIP_ERRMSG_SIZE], *line = NULL;
	struct textfile f;
	struct text text;

	if (fd < 0) {
		*status = errno == EACCES ? EX_NOPERM : EX_OSERR;
		cli_say("keys", "'%s': %s", path, strerror(errno));
		return NULL;
	}
	int rc = textfile_read(fd, &limits, &text, why);
	if (!is_stdin)
		close(fd);
	*status = EX_USAGE;
	if (rc < 0) {
		cli_say("keys", "'%s': %s", path, why);
		return NULL;
	}
	textfile_init(&f, (struct span){text.base, text.len});
	while (line == NULL && textfile_next(&f))
		if (span_trim(f.line).at[0] != '#')
			line = span_copy(f.line);
	*number = f.number;
	explicit_bzero(text.base, text.len);
	text_finish(&text);
	if (line == NULL)
		cli_say("keys", "'%s' contains no secret key", path);
	return line;
}

static const json_t *find_key(const json_t *ring, const char *id)
{
	const json_t *key;
	size_t i;

	json_array_foreach(ring, i, key)
	{
		if (strcmp(nodes_word(key, "id"), id) == 0)
			return key;
	}
	return NULL;
}

static bool is_sent(const json_t *key)
{
	return json_is_true(json_object_get(key, "sent_from_here"));
}

/* Print the ids of the keys that this node did not have or send before. */
static int print_new(const struct keys *k, const json_t *before)
{
	const json_t *key;
	json_t *ring;
	size_t i;
	int rc = ask_ring(k, &ring);

	if (rc != EX_OK)
		return rc;
	json_array_foreach(ring, i, key)
	{
		const json_t *old = find_key(before, nodes_word(key, "id"));

		if (old == NULL || (is_sent(key) && !is_sent(old)))
			puts(nodes_word(key, "id"));
	}
	json_decref(ring);
	return EX_OK;
}

static const char *hint_of(int rc)
{
	switch (-rc) {
	case EEXIST:
		return " (this node already has this secret key)";
	case ENOENT:
		return " (there is no such secret key)";
	case EBUSY:
		return " (the secret key is in use, or some members lack the "
		       "key that would be used: see 'ringfs keys', and forget "
		       "members that will not come back)";
	default:
		return "";
	}
}

/* Set *most to the largest number of members that lack the same key. */
static int count_lack(const struct keys *k, long long *most)
{
	const json_t *key;
	json_t *ring;
	size_t i;
	int rc = ask_ring(k, &ring);

	*most = 0;
	if (rc != EX_OK)
		return rc;
	json_array_foreach(ring, i, key)
	{
		if (nodes_number(key, "lack") > *most)
			*most = nodes_number(key, "lack");
	}
	json_decref(ring);
	return EX_OK;
}

static int wait_for_all(const struct keys *k)
{
	long long lack, said = 0;
	int rc;

	while ((rc = count_lack(k, &lack)) == EX_OK && lack > 0) {
		if (lack != said)
			cli_say("keys",
				"members that lack the secret key: %lld", lack);
		said = lack;
		poll(NULL, 0, LOOK_MS);
	}
	return rc;
}

/* Print the new id. With --by-hand, also wait until all members have the
 * key. */
static int settle(const struct keys *k, const json_t *before)
{
	int rc = print_new(k, before);

	fflush(stdout);
	return rc == EX_OK && by_hand ? wait_for_all(k) : rc;
}

/* line is that of the key in its file; before is the keyring. */
static int refuse_add(int rc, unsigned line, const json_t *before)
{
	char hint[160];

	if (rc == -ENOSPC && json_array_size(before) >= GOSSIP_KEYS_MAX) {
		snprintf(hint, sizeof(hint),
			 " (a cluster has at most %d secret keys; remove one)",
			 GOSSIP_KEYS_MAX);
		return cli_refused_at_limit("keys", "add", hint);
	}
	if (rc == -EINVAL)
		snprintf(hint, sizeof(hint),
			 " (line %u is not a line of a key file)", line);
	else
		snprintf(hint, sizeof(hint), "%s", hint_of(rc));
	return cli_refused("keys", "add", rc, hint);
}

static int add(const struct keys *k)
{
	char *key = NULL, *verb;
	unsigned number = 0;
	json_t *before;
	int rc = EX_OK;

	if (k->argument != NULL) {
		key = read_line(k->argument, &number, &rc);
		if (key == NULL)
			return rc;
	}
	rc = ask_ring(k, &before);
	if (rc == EX_OK) {
		verb = xasprintf("%s%s%s", by_hand ? "key-put" : "key-add",
				 key != NULL ? " " : "",
				 key != NULL ? key : "");
		rc = cli_write_ctl(k->mount->fd, verb);
		explicit_bzero(verb, strlen(verb));
		free(verb);
		if (by_hand && rc == -EEXIST)
			rc = 0; /* an earlier attempt was interrupted */
		rc = rc < 0 ? refuse_add(rc, number, before)
			    : settle(k, before);
		json_decref(before);
	}
	if (key != NULL)
		explicit_bzero(key, strlen(key));
	free(key);
	return rc;
}

/* 0 or a negative errno. */
static int change(const struct keys *k, const char *verb)
{
	if (strlen(k->argument) != 16 ||
	    strspn(k->argument, "0123456789abcdef") != 16)
		cli_usage("keys",
			  "'%s': the ID of a secret key has 16 hex digits",
			  k->argument);
	char *line = xasprintf("%s %s", verb, k->argument);
	int rc = cli_write_ctl(k->mount->fd, line);

	free(line);
	return rc;
}

static bool is_exempt(const json_t *node)
{
	return json_is_true(json_object_get(node, "keyring_exempt"));
}

/* Name a member that the new key leaves behind. */
static void say_if_left_out(const struct keys *k, const json_t *node)
{
	if (is_exempt(node) &&
	    strcmp(nodes_word(node, "seals_with"), k->argument) != 0)
		cli_say("keys",
			"%s has retired, and is left out; to start it again, "
			"first copy a member's key file to it",
			nodes_word(node, "name"));
}

static bool is_down(const json_t *node)
{
	const char *state = nodes_word(node, "state");

	return strcmp(state, "dead") == 0 || strcmp(state, "left") == 0;
}

static bool lacks_key(const struct keys *k, const json_t *node)
{
	const json_t *id;
	size_t i;

	json_array_foreach(json_object_get(node, "keyring_lacks"), i, id)
	{
		if (json_is_string(id) &&
		    strcmp(json_string_value(id), k->argument) == 0)
			return !is_exempt(node);
	}
	return false;
}

/* Name a member that cannot receive the new key. It may have retired after a
 * crash, and then 'ringfs status' does not mention it. */
static void say_if_awaited(const struct keys *k, const json_t *node)
{
	if (!is_exempt(node) && is_down(node))
		cli_say("keys",
			"%s is down, and may lack the key; start it, or run "
			"'ringfs forget' if it is gone",
			nodes_word(node, "name"));
	else if (lacks_key(k, node))
		cli_say("keys", "%s lacks the key", nodes_word(node, "name"));
}

/* Name a member that cannot be told to remove the key. */
static void say_if_uninformed(const struct keys *k, const json_t *node)
{
	if (!is_exempt(node) && strcmp(nodes_word(node, "state"), "alive") != 0)
		cli_say("keys",
			"warning: %s is down, and may still accept the key; "
			"when "
			"it is back, check 'ringfs keys' there, and remove %s "
			"again if it is listed",
			nodes_word(node, "name"), k->argument);
}

static void report_members(const struct keys *k,
			   void (*say)(const struct keys *k,
				       const json_t *node))
{
	json_t *document;
	const json_t *node;
	size_t i;

	if (nodes_ask("keys", k->mount, &document) != EX_OK)
		return;
	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		say(k, node);
	}
	json_decref(document);
}

/* What becomes of a key that members lack. */
enum delivery {
	DELIVERY_NONE, /* this node does not send it */
	DELIVERY_UNDER_WAY,
	DELIVERY_BLOCKED, /* a member that lacks it, or this node, is down */
};

static enum delivery check_delivery(const struct keys *k)
{
	json_t *document;
	const json_t *node;
	size_t i;

	if (nodes_ask("keys", k->mount, &document) != EX_OK)
		return DELIVERY_BLOCKED;
	const json_t *key =
		find_key(json_object_get(document, "keyring"), k->argument);
	enum delivery delivery =
		is_sent(key) ? DELIVERY_UNDER_WAY : DELIVERY_NONE;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (is_down(node) && lacks_key(k, node))
			delivery = DELIVERY_BLOCKED;
	}
	json_decref(document);
	return delivery;
}

static void explain_lack(const struct keys *k, enum delivery delivery)
{
	report_members(k, say_if_awaited);
	if (delivery == DELIVERY_UNDER_WAY)
		cli_say("keys", "this node keeps sending the key; check the "
				"logs of those members, and try again");
	else if (delivery == DELIVERY_NONE)
		cli_say("keys",
			"this node does not send the key. If it was added with "
			"--by-hand, add it on those members, too. Otherwise "
			"run 'ringfs keys use' on the node that added it, or "
			"remove it and add another");
}

static int use(const struct keys *k)
{
	uint64_t end = boot_ms() + USE_MS;
	enum delivery delivery = DELIVERY_NONE;
	int rc;

	while ((rc = change(k, "key-use")) == -EBUSY &&
	       (delivery = check_delivery(k)) == DELIVERY_UNDER_WAY &&
	       boot_ms() < end)
		poll(NULL, 0, STEP_MS);
	if (rc == 0) {
		report_members(k, say_if_left_out);
		return EX_OK;
	}
	int status = cli_refused("keys", k->argument, rc, hint_of(rc));

	if (rc == -EBUSY)
		explain_lack(k, delivery);
	return status;
}

/* The key that this node seals with; "-" if there is none. */
static const char *used_key(const json_t *document)
{
	const json_t *key;
	size_t i;

	json_array_foreach(json_object_get(document, "keyring"), i, key)
	{
		if (json_is_true(json_object_get(key, "used")))
			return nodes_word(key, "id");
	}
	return "-";
}

/* Put into hint why the key cannot be removed yet. Returns false if there is no
 * point in waiting, since this node itself seals with the key. */
static bool is_changing(const struct keys *k, struct text *hint)
{
	json_t *document;
	const json_t *node;
	size_t i, n = 0;

	hint->len = 0;
	if (nodes_ask("keys", k->mount, &document) != EX_OK)
		return false;
	const char *used = used_key(document);
	bool is_ours = strcmp(used, k->argument) == 0;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (!is_ours && !is_exempt(node) &&
		    strcmp(nodes_word(node, "seals_with"), used))
			text_printf(hint, "%s%s", n++ == 0 ? " (" : ", ",
				    nodes_word(node, "name"));
	}
	if (n > 0)
		text_printf(hint, " may not encrypt with %s yet)", used);
	json_decref(document);
	return !is_ours;
}

/* After 'keys use', the other members take a moment to seal with the new key:
 * wait for them. */
static int drop(const struct keys *k)
{
	uint64_t end = boot_ms() + (timeout_ms != 0 ? timeout_ms : REMOVE_MS);
	struct text hint = {0};
	int rc;

	while ((rc = change(k, "key-remove")) == -EBUSY &&
	       is_changing(k, &hint) && boot_ms() < end)
		poll(NULL, 0, STEP_MS);
	if (rc == 0)
		report_members(k, say_if_uninformed);
	if (rc != -EBUSY)
		hint.len = 0;
	text_puts(&hint, hint.len == 0 ? hint_of(rc) : "");
	text_add(&hint, "", 1);
	rc = rc == 0 ? EX_OK : cli_refused("keys", k->argument, rc, hint.base);
	text_finish(&hint);
	return rc;
}

static const struct action {
	const char *word;
	int (*run)(const struct keys *k);
	int least, most; /* arguments */
} actions[] = {
	{"list", list, 0, 0},
	{"add", add, 0, 1},
	{"use", use, 1, 1},
	{"remove", drop, 1, 1},
};

static const struct action *find_action(const struct cli *c)
{
	size_t i = 0;

	if (c->n == 0)
		return &actions[0];
	while (strcmp(actions[i].word, c->args[0]) != 0)
		if (++i == sizeof(actions) / sizeof(actions[0]))
			cli_usage(c->verb,
				  "'%s': must be list, add, use or remove",
				  c->args[0]);
	return &actions[i];
}

static void check(const struct cli *c)
{
	const struct action *a = find_action(c);
	int n = c->n == 0 ? 0 : (int)c->n - 1;

	if (n < a->least)
		cli_usage(c->verb, "%s: the ID of a secret key is missing",
			  a->word);
	if (by_hand && (a->run != add || n == 0))
		cli_usage(c->verb, "--by-hand can only be used with add FILE");
	if (timeout_ms != 0 && a->run != drop)
		cli_usage(c->verb, "--timeout can only be used with remove");
	if (n > a->most)
		cli_usage(c->verb, "'%s': too many arguments", c->args[n]);
}

static int run(struct cli *c)
{
	struct keys k = {.mount = &c->m,
			 .argument = c->n > 1 ? c->args[1] : NULL};

	if (c->n == 0 && isatty(STDOUT_FILENO) && isatty(STDERR_FILENO))
		cli_say(c->verb, "these are the cluster's secret keys; to list "
				 "the keys in the mount, use 'ringfs list'");
	return find_action(c)->run(&k);
}

const struct cli_verb verb_keys = {
	.name = "keys",
	.summary = "show and change the cluster's secret keys",
	.usage = "[OPTION]... [list]\n"
		 "[OPTION]... add [FILE]\n"
		 "[OPTION]... use|remove ID",
	.about = "Show and change the secret keys that encrypt the cluster's "
		 "traffic. The members can decrypt with all of these keys, and "
		 "encrypt with one of them. A change is passed on to all "
		 "members. LACK is the number of known members that have not "
		 "confirmed the key yet, including dead ones.\n\n"
		 "To change the secret key: add a new key. When LACK is 0 for "
		 "the new key, use it. Then remove the old key. A step that "
		 "would lock out a member is refused; forget members that will "
		 "not come back. Members that have retired by a clean stop, or "
		 "whose name another node has taken, are left out.\n\n"
		 "If the current key has leaked, an attacker can read a new "
		 "key that is sent to the members. In that case create the new "
		 "key with 'ringfs keygen', copy the file to each machine, and "
		 "add it there with --by-hand.\n\n"
		 "  list               show ID, STATE (used or held) and LACK "
		 "of each key\n"
		 "  add [FILE]         add the key in FILE (-: stdin), or a "
		 "new one,\n"
		 "                     and print its ID\n"
		 "  use ID             encrypt with this key from now on\n"
		 "  remove ID          forget this key, once no member "
		 "encrypts with it",
	.options = options,
	.status = "0 success; 1 there is no such key, it was already added, it "
		  "is in use, or members lack it",
	.examples = {"ringfs keys",
		     "new=$(ringfs keys add) && sleep 5 && ringfs keys use "
		     "\"$new\"",
		     "ringfs keys --json | jq '.keyring[] | select(.lack > "
		     "0)'"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.most = CLI_MANY,
	.check = check,
	.run = run,
};

/* ---- keygen ---- */

static int print_new_key(char errmsg[GOSSIP_ERRMSG_SIZE])
{
	char text[GOSSIP_KEYFILE_SIZE];
	int rc = gossip_keygen(text);

	if (rc == 0)
		fputs(text, stdout);
	else
		snprintf(errmsg, GOSSIP_ERRMSG_SIZE,
			 "cannot get random numbers: %s", strerror(-rc));
	explicit_bzero(text, sizeof(text));
	return rc;
}

static int run_keygen(struct cli *c)
{
	char errmsg[GOSSIP_ERRMSG_SIZE];
	bool to_stdout = c->n == 0 || strcmp(c->args[0], "-") == 0;
	int rc = to_stdout ? print_new_key(errmsg)
			   : gossip_keygen_file(c->args[0], errmsg);

	if (rc == 0)
		return EX_OK;
	cli_say(c->verb, "%s", errmsg);
	return rc == -EACCES || rc == -EPERM ? EX_NOPERM
	       : rc == -EEXIST		     ? EX_CONFIG
					     : EX_OSERR;
}

const struct cli_verb verb_keygen = {
	.name = "keygen",
	.summary = "create a secret key for a cluster",
	.usage = "[FILE]",
	.about = "Create a new secret key for a cluster, and write it to FILE "
		 "or to stdout. FILE must not exist yet, and only its owner "
		 "can read it. All nodes of a cluster need the same key: copy "
		 "it to the file 'key' in the state directory, or name the "
		 "file with 'ringfs mount --key-file'. The node that starts a "
		 "cluster creates a key by itself.",
	.status = "0 success; 64 usage error; 71 system error; 77 permission "
		  "denied; 78 FILE already exists.",
	.examples = {"ringfs keygen ring.key",
		     "ringfs keygen | ssh n2 'umask 077; cat > ring.key'",
		     "ringfs keygen ring.key && ringfs mount --new --key-file "
		     "ring.key mnt"},
	.most = 1,
	.run = run_keygen,
};
