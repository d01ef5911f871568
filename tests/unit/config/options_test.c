/* SPDX-License-Identifier: MIT */
#include "fs/daemon/config/options_impl.h"

#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/log/log.h"
#include "tests/unit/check.h"

#define ARGS_MAX 16

static char folder[] = "/tmp/options_test.XXXXXX";
static char said[4096];	 /* to stderr, by the last run */
static struct options o; /* of the last run */

/* Call options_parse() with the words in the array, which ends with NULL. */
static int parse(const char *const words[])
{
	char *argv[ARGS_MAX + 1];
	int argc = 0;

	for (; words[argc] != NULL; argc++) {
		check(argc < ARGS_MAX, "too many words");
		argv[argc] = strdup(words[argc]);
	}
	argv[argc] = NULL;
	char *copies[ARGS_MAX + 1];
	memcpy(copies, argv, sizeof(argv));
	FILE *f = tmpfile();
	int saved = dup(STDERR_FILENO);
	dup2(fileno(f), STDERR_FILENO);
	options_finish(&o);
	int rc = options_parse(argc, argv, &o);
	fflush(stderr);
	dup2(saved, STDERR_FILENO);
	close(saved);
	rewind(f);
	said[fread(said, 1, sizeof(said) - 1, f)] = '\0';
	fclose(f);
	while (argc > 0)
		free(copies[--argc]);
	return rc;
}

#define PARSE(...) parse((const char *const[]){"mount", __VA_ARGS__, NULL})

#define check_said(sentence)                                                   \
	check(strcmp(said, sentence) == 0, "got '%s', want '%s'", said,        \
	      sentence)
#define check_str(got, want)                                                   \
	check(strcmp(got, want) == 0, "got '%s', want '%s'", got, want)

#define IN_MS " (units: ms, s, m, h, d; a bare number is in ms)"
#define IN_S  ", in whole seconds (units: ms, s, m, h, d; a bare number is in s)"
#define TRY   "Try 'ringfs mount --help'\n"

static void write_file(const char *name, const char *text)
{
	FILE *f = fopen(name, "w");

	check(f != NULL, "%s", name);
	fputs(text, f);
	fclose(f);
}

static void defaults(void)
{
	char host[HOST_NAME_MAX + 1], dir[PATH_MAX];

	check_int(PARSE("mnt"), 0);
	check_said("");
	gethostname(host, sizeof(host));
	check_str(o.name, host);
	snprintf(dir, sizeof(dir), "%s/mnt", folder);
	check_str(o.mountpoint, dir);
	snprintf(dir, sizeof(dir), "%s/xdg/ringfs", folder);
	check_str(o.state, dir);
	check_str(o.bind, "0.0.0.0:7400");
	check(!o.foreground && !o.allow_other && !o.has_group, "flags");
	check_int(o.weight, 100);
	check_int(o.op_timeout_ms, 2000);
	check_int(o.settings.vnodes, RING_UNSET);
	check_int(o.settings.claims, RING_UNSET);
	check_int(o.settings.lease_ms, RING_UNSET);
	check_int(o.settings.calm_ms, RING_UNSET);
	check_int(o.settings.max_attempts, RING_UNSET);
	check_int(o.settings.handover_timeout_ms, RING_UNSET);
	check(o.advertise == NULL && o.n_joins == 0 && o.key_file == NULL,
	      "cluster");
	check_int(o.seal, OPTIONS_SEALED);
	check_int(o.preset, OPTIONS_LAN);
	check_int(o.expect, 1);
	check(!o.is_new && !o.is_client, "new, client");
	check_int(o.log_level, LOG_LEVEL_INFO);
	check(!o.log_json, "json");
	check(o.is_persistent && o.shares_commits, "persistent, shared");
	ok("missing options have the documented defaults");

	unsetenv("XDG_STATE_HOME");
	check_int(PARSE("mnt"), 0);
	if (geteuid() == 0)
		check_str(o.state, "/var/lib/ringfs");
	setenv("XDG_STATE_HOME", "relative", 1);
	check_int(PARSE("mnt"), 0);
	check(o.state[0] == '/' && strstr(o.state, "relative") == NULL, "%s",
	      o.state);
	setenv("XDG_STATE_HOME", "xdg", 1);
	snprintf(dir, sizeof(dir), "%s/xdg", folder);
	setenv("XDG_STATE_HOME", dir, 1);
	ok("the default of --state follows XDG, and relative values are "
	   "ignored");
}

static void every_option(void)
{
	check_int(PARSE("-f", "--name", "n1", "--state", "st", "--bind",
			"[::1]:0", "--weight=0", "--op-timeout=10ms",
			"--claims=any", "--vnodes=16", "--allow-other", "mnt"),
		  0);
	check(o.foreground && o.allow_other, "flags");
	check_str(o.name, "n1");
	check_str(o.bind, "[::1]:0");
	check_int(o.weight, 0);
	check_int(o.op_timeout_ms, 10);
	check_int(o.settings.claims, RING_CLAIMS_ANY);
	check_int(o.settings.vnodes, 16);
	check_int(PARSE("--calm=0", "--lease=600000", "--handover-timeout=7",
			"--max-attempts=65535", "--log-level=debug",
			"--log-format=json", "--group=root", "mnt"),
		  0);
	check_int(o.settings.calm_ms, 0);
	check_int(o.settings.lease_ms, 600000);
	check_int(o.settings.handover_timeout_ms, 7000);
	check_int(o.settings.max_attempts, 65535);
	check_int(o.log_level, LOG_LEVEL_DEBUG);
	check(o.log_json && o.has_group && o.group == 0, "json, group");
	check(o.allow_other, "a group lets others in");
	check_int(PARSE("--keep=7d", "mnt"), 0);
	check_int(o.settings.keep_s, 604800);
	check_int(PARSE("--keep=90", "mnt"), 0);
	check_int(o.settings.keep_s, 90);
	check_int(PARSE("--keep=0", "mnt"), 0);
	check_int(o.settings.keep_s, 0);
	check_int(
		PARSE("--group", "12345", "--handover-timeout", "never", "mnt"),
		0);
	check_int(o.group, 12345);
	ok("every option sets its value");

	check_int(PARSE("--weight=1", "--weight=2", "mnt"), 64);
	check_int(PARSE("--weight=2", "--weight=2", "mnt"), 0);
	check_int(PARSE("-o", "weight=1", "-o", "weight=2", "mnt"), 0);
	check_int(o.weight, 2);
	check_int(PARSE("--", "-mnt"), 0);
	check(strstr(o.mountpoint, "/-mnt") != NULL, "%s", o.mountpoint);
	check_int(PARSE("mnt/"), 0);
	check(strstr(o.mountpoint, "/mnt") != NULL &&
		      o.mountpoint[strlen(o.mountpoint) - 1] != '/',
	      "%s", o.mountpoint);
	check_int(PARSE("/"), 0);
	check_str(o.mountpoint, "/");
	check_int(PARSE("."), 0);
	check_str(o.mountpoint, folder);
	check_int(PARSE("./none/../mnt"), 0);
	check(o.mountpoint[0] == '/', "%s", o.mountpoint);
	ok("the last of a repeated option wins; paths become absolute");
}

static void default_port(void)
{
	static const char *const refused[] = {
		"7400",	  "10.0.0", "10.0.0.1.7401", "a;b", "a:", "[a, b]",
		"$HOSTS", "<n1>",   "10.0.0.0/24",   "::1", "-",  ""};

	write_file("conf", "join = n1 10.0.0.2, [fd00::3] 4n.example. n5:7\n");
	check_int(PARSE("--config=conf", "mnt"), 0);
	check_int(o.n_joins, 5);
	check_str(o.joins[0], "n1:7400");
	check_str(o.joins[1], "10.0.0.2:7400");
	check_str(o.joins[2], "[fd00::3]:7400");
	check_str(o.joins[3], "4n.example.:7400");
	check_str(o.joins[4], "n5:7");
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
		check(PARSE("--join", refused[i], "mnt") == 64, "%s",
		      refused[i]);
	ok("a host to join has the port 7400, but other words are not hosts");
}

static void turned_off(void)
{
	static const char *const words[] = {"0", "0s", "0m", "off", "OFF"};
	char text[256];

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		const char *w = words[i];

		snprintf(text, sizeof(text),
			 "recover-after = %s\nremind = %s\nkeep = %s\n"
			 "restart-grace = %s\ncalm = %s\n",
			 w, w, w, w, w);
		write_file("conf", text);
		check(PARSE("--config=conf", "mnt") == 0, "%s", said);
		check_said("");
		check_int(o.recover_after_ms | o.remind_ms | o.settings.keep_s |
				  o.restart_grace_ms | o.settings.calm_ms,
			  0);
	}
	check_int(PARSE("--handover-timeout=off", "--remind=never", "mnt"), 0);
	check_int(o.settings.handover_timeout_ms | o.remind_ms, 0);
	check_int(PARSE("--remind=500ms", "mnt"), 64);
	check_int(PARSE("--lease=off", "mnt"), 64);
	check_int(PARSE("--keep=never", "mnt"), 64);
	check_int(PARSE("--name=off", "mnt"), 0);
	check_str(o.name, "off");
	ok("0s and off turn an option off, wherever 0 does");
}

static void durations(void)
{
	check_int(PARSE("--lease=5s", "--calm=1m", "--op-timeout=1.5s",
			"--restart-grace=1h", "--handover-timeout=2m",
			"--keep=1d12h", "mnt"),
		  0);
	check_said("");
	check_int(o.settings.lease_ms, 5000);
	check_int(o.settings.calm_ms, 60000);
	check_int(o.op_timeout_ms, 1500);
	check_int(o.restart_grace_ms, 3600000);
	check_int(o.settings.handover_timeout_ms, 120000);
	check_int(o.settings.keep_s, 129600);
	check_int(PARSE("--keep=1500ms", "mnt"), 64);
	ok("every duration takes units");

	write_file("conf", "restart-grace = 5\n");
	check_int(PARSE("--config=conf", "mnt"), 78);
	check_said("ringfs: mount: conf:1: restart-grace = 5: needs a unit; "
		   "write 5s for seconds, or 5ms for milliseconds\n");
	check_int(PARSE("--op-timeout=30", "mnt"), 64);
	check_int(PARSE("--lease=999", "mnt"), 64);
	check_int(PARSE("-o", "calm=1", "mnt"), 64);
	check_int(PARSE("--restart-grace=5ms", "--op-timeout=1000", "--calm=0",
			"--lease=1000", "--keep=30", "--remind=30", "mnt"),
		  0);
	check_said("");
	check_int(o.restart_grace_ms, 5);
	check_int(o.op_timeout_ms, 1000);
	check_int(o.settings.lease_ms, 1000);
	ok("a number of milliseconds that looks like seconds is refused");
}

static void tags(void)
{
	static const struct {
		const char *tag, *why;
	} wrong[] = {
		{"role", "must be NAME=VALUE, where NAME consists of letters, "
			 "digits, - and _"},
		{"=web", "must be NAME=VALUE, where NAME consists of letters, "
			 "digits, - and _"},
		{"role=", "must be NAME=VALUE, where NAME consists of letters, "
			  "digits, - and _"},
		{"a.b=c", "must be NAME=VALUE, where NAME consists of letters, "
			  "digits, - and _"},
		{"a=b\xa7", "must be printable ASCII without spaces"},
		{"a=\xc3\xa4", "must be printable ASCII without spaces"},
		{"a=b a=c", "this tag already has a value"},
		{"a=1 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1 j=1 k=1 l=1 m=1 n=1 o=1 "
		 "p=1 q=1",
		 "a node can have at most 16 tags"},
	};
	char text[300], line[600];

	check_int(PARSE("--tag", "role=web", "--tag=rack-1=a,b", "mnt"), 0);
	check_int(o.n_tags, 2);
	check_str(o.tags[1], "rack-1=a,b");
	check_int(PARSE("-o", "tag=role=db,tag=x=1", "mnt"), 0);
	check_int(o.n_tags, 2);
	check_str(o.tags[0], "role=db");
	write_file("conf", "tag = role=web  rack=3\ntag = x=1\n");
	check_int(PARSE("--config", "conf", "mnt"), 0);
	check_int(o.n_tags, 3);
	check_str(o.tags[1], "rack=3");
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		check_int(PARSE("--tag", wrong[i].tag, "mnt"), 64);
		snprintf(line, sizeof(line),
			 "ringfs: mount: --tag %s: %s\n" TRY, wrong[i].tag,
			 wrong[i].why);
		check_said(line);
	}
	snprintf(text, sizeof(text), "a=%0254d", 0);
	check_int(PARSE("--tag", text, "mnt"), 0);
	snprintf(text, sizeof(text), "a=%0255d", 0);
	check_int(PARSE("--tag", text, "mnt"), 64);
	ok("--tag: at most 16 tags of 256 bytes, and each name once");
}

static void cluster(void)
{
	char path[PATH_MAX];

	check_int(PARSE("--join", "10.0.0.1:7400", "--join=[fd00::1]:1",
			"--join", "host.example:65535", "--advertise",
			"ring.example:7401", "--key-file=key", "mnt"),
		  0);
	check_int(o.n_joins, 3);
	check_str(o.joins[0], "10.0.0.1:7400");
	check_str(o.joins[1], "[fd00::1]:1");
	check_str(o.joins[2], "host.example:65535");
	check_str(o.advertise, "ring.example:7401");
	snprintf(path, sizeof(path), "%s/key", folder);
	check_str(o.key_file, path);
	check_int(PARSE("-o", "join=a:1,join=b:2", "mnt"), 0);
	check_int(o.n_joins, 2);
	check_str(o.joins[1], "b:2");
	check_int(PARSE("-o", "join=a:1,join=b:2", "--join", "c:3", "mnt"), 0);
	check_int(o.n_joins, 1);
	check_str(o.joins[0], "c:3");
	write_file("conf", "join = a:1\njoin = b:2 c:3\ninsecure = both\n"
			   "new = no\nclient = yes\n");
	check_int(PARSE("--config", "conf", "mnt"), 0);
	check_int(o.n_joins, 3);
	check_str(o.joins[2], "c:3");
	check_int(o.seal, OPTIONS_SEALED_AND_CLEAR);
	check(o.is_client && !o.is_new && o.weight == 0, "a client");
	ok("--join may be repeated; values of different sources are not mixed");
	tags();

	check_int(PARSE("--insecure", "mnt"), 0);
	check_int(o.seal, OPTIONS_CLEAR);
	check_int(PARSE("--insecure=both", "mnt"), 0);
	check_int(o.seal, OPTIONS_SEALED_AND_CLEAR);
	check_int(PARSE("-o", "insecure", "mnt"), 0);
	check_int(o.seal, OPTIONS_CLEAR);
	check_int(PARSE("-o", "insecure=no", "mnt"), 0);
	check_int(o.seal, OPTIONS_SEALED);
	check_int(PARSE("--preset=wan", "--expect=65535", "--new", "mnt"), 0);
	check_int(o.preset, OPTIONS_WAN);
	check_int(o.expect, 65535);
	check(o.is_new, "new");
	check_int(PARSE("--preset=local", "--client", "mnt"), 0);
	check_int(o.preset, OPTIONS_LOCAL);
	check(o.is_client && o.weight == 0, "a client has no weight");
	check_int(PARSE("--client", "--weight=0", "mnt"), 0);
	ok("the cluster options set their values");

	check_int(PARSE("--new", "--join=a:1", "mnt"), 64);
	check_said("ringfs: mount: --new with --join needs --expect N, the "
		   "number of nodes that create the cluster\n" TRY);
	check_int(
		PARSE("--new", "--join=a:1", "--expect=3", "--insecure", "mnt"),
		64);
	check_int(PARSE("--new", "--join=a:1", "--expect=3", "mnt"), 0);
	check_int(PARSE("--client", "--weight=1", "mnt"), 64);
	check_said("ringfs: mount: --client and --weight contradict each "
		   "other: a client owns nothing\n" TRY);
	ok("contradicting options are refused");
}

static void ranges(void)
{
	static const struct {
		const char *word, *sentence;
	} bad[] = {
		{"--remind=2d",
		 "--remind 2d: must be 1s to 1d (units: ms, s, m, h, d; "
		 "a bare number is in s), or 0 for never"},
		{"--weight=10001", "--weight 10001: must be 0 to 10000"},
		{"--weight=-1", "--weight -1: must be 0 to 10000"},
		{"--weight=", "--weight : must be 0 to 10000"},
		{"--weight=4294967396",
		 "--weight 4294967396: must be 0 to 10000"},
		{"--weight=99999999999999999999",
		 "--weight 99999999999999999999: must be 0 to 10000"},
		{"--weight=1x", "--weight 1x: must be 0 to 10000"},
		{"--op-timeout=9ms",
		 "--op-timeout 9ms: must be 10ms to 10m" IN_MS},
		{"--vnodes=8",
		 "--vnodes 8: must be a power of two, 16 to 65536"},
		{"--vnodes=100",
		 "--vnodes 100: must be a power of two, 16 to 65536"},
		{"--vnodes=131072",
		 "--vnodes 131072: must be a power of two, 16 to 65536"},
		{"--calm=600001", "--calm 600001: must be 0 to 10m" IN_MS},
		{"--lease=99ms", "--lease 99ms: must be 100ms to 10m" IN_MS},
		{"--max-attempts=0", "--max-attempts 0: must be 1 to 65535"},
		{"--handover-timeout=0",
		 "--handover-timeout 0: must be 1s to 4000000s" IN_S
		 ", or never"},
		{"--handover-timeout=4000001",
		 "--handover-timeout 4000001: must be 1s to 4000000s" IN_S
		 ", or never"},
		{"--claims=all", "--claims all: must be owner or any"},
		{"--keep=4w", "--keep 4w: must be 0 to 36500d" IN_S},
		{"--keep=36501d", "--keep 36501d: must be 0 to 36500d" IN_S},
		{"--log-level=loud",
		 "--log-level loud: must be error, warning, notice, info or "
		 "debug"},
		{"--log-format=xml", "--log-format xml: must be text or json"},
		{"--group=no-such-group",
		 "--group no-such-group: there is no such group"},
		{"--name=", "--name : must not be empty"},
		{"--name=.n", "--name .n: must not begin with a dot"},
		{"--name=a/b", "--name a/b: must not have a slash"},
		{"--name=self",
		 "--name self: is reserved for the link peers/self"},
		{"--name=a b",
		 "--name a b: must not have spaces or control characters"},
		{"--state=", "--state : must not be empty"},
		{"--join=a:0", "--join a:0: the port must be 1 to 65535"},
		{"--join=fd00::1",
		 "--join fd00::1: 'fd00::1' is not ADDR:PORT or [IPv6]:PORT: "
		 "an IPv6 address needs brackets"},
		{"--join=a 7401", "--join a 7401: '7401' is not a host name or "
				  "an IP address"},
		{"--advertise=a:0",
		 "--advertise a:0: the port must be 1 to 65535"},
		{"--key-file=", "--key-file : must not be empty"},
		{"--insecure=maybe",
		 "--insecure maybe: must be no, both or yes"},
		{"--preset=moon", "--preset moon: must be lan, local or wan"},
		{"--expect=0", "--expect 0: must be 1 to 65535"},
		{"--expect=65536", "--expect 65536: must be 1 to 65535"},
		{"--bind=7400",
		 "--bind 7400: '7400' is not ADDR:PORT or [IPv6]:PORT: there "
		 "is no colon"},
	};
	char want[512];

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		check_int(PARSE(bad[i].word, "mnt"), 64);
		snprintf(want, sizeof(want), "ringfs: mount: %s\n" TRY,
			 bad[i].sentence);
		check_said(want);
	}
	ok("a value out of range is refused, and the message names the range");

	char name[300] = "--name=";
	memset(name + 7, 'n', 256);
	check_int(PARSE(name, "mnt"), 64);
	check(strstr(said, "longer than 255 bytes") != NULL, "%s", said);
	name[7 + 255] = '\0';
	check_int(PARSE(name, "mnt"), 0);
	ok("a name of 255 bytes is accepted, one of 256 is refused");
}

static void usage(void)
{
	check_int(parse((const char *const[]){"mount", NULL}), 64);
	check_said("ringfs: mount: the directory to mount on is missing\n" TRY);
	check_int(PARSE("a", "b"), 64);
	check_said("ringfs: mount: more than one directory was given\n" TRY);
	check_int(PARSE("--no-such", "mnt"), 64);
	check_said("ringfs: mount: unrecognized option '--no-such'\n" TRY);
	check_int(PARSE("-x", "mnt"), 64);
	check_said("ringfs: mount: invalid option -- 'x'\n" TRY);
	check_int(PARSE("mnt", "--name"), 64);
	check_said("ringfs: mount: option '--name' requires an argument\n" TRY);
	ok("wrong usage gives one sentence and a hint at the help");
}

static void mount_options(void)
{
	check_int(PARSE("-o", "name=n1,weight=7,allow_other", "mnt"), 0);
	check_str(o.name, "n1");
	check_int(o.weight, 7);
	check(o.allow_other, "allow_other");
	check_int(PARSE("-o", "op_timeout=77ms", "-o", "claims=any", "mnt"), 0);
	check_int(o.op_timeout_ms, 77);
	check_int(o.settings.claims, RING_CLAIMS_ANY);
	check_int(PARSE("-o", "allow-other=no,foreground=yes", "mnt"), 0);
	check(!o.allow_other && o.foreground, "yes and no");
	check_int(PARSE("-o", "name=a\\,b\\\\,weight=1", "mnt"), 0);
	check_str(o.name, "a,b\\");
	ok("-o accepts every option, with _ or -, and escaped commas");

	check_int(PARSE("-o",
			"rw,defaults,noauto,nofail,_netdev,nodev,noexec,nosuid,"
			"relatime,users,x-systemd.automount,X-mount.mkdir,,",
			"mnt"),
		  0);
	check_said("");
	ok("-o ignores the options that mount(8) passes to all file systems");

	check_int(PARSE("-o", "rw,nosuch=1", "mnt"), 64);
	check(strstr(said, "-o nosuch: unknown option\nThere are "
			   "foreground, no-wait, persistent, ") != NULL,
	      "%s", said);
	check_int(PARSE("-o", "remount,weight=5", "mnt"), 64);
	check(strstr(said, "keeps its options until it is unmounted") != NULL,
	      "%s", said);
	check_int(PARSE("-o", "ro", "mnt"), 64);
	check_said("ringfs: mount: -o ro: a ring cannot be mounted "
		   "read-only\n" TRY);
	check_int(PARSE("-o", "name", "mnt"), 64);
	check_said("ringfs: mount: -o name: needs =VALUE\n" TRY);
	check_int(PARSE("-o", "weight=x", "mnt"), 64);
	check_said("ringfs: mount: -o weight=x: must be 0 to 10000\n" TRY);
	check_int(PARSE("--sloppy", "-o", "nosuch=1,weight=3", "mnt"), 0);
	check_int(o.weight, 3);
	ok("-o refuses unknown options, except with --sloppy");
}

static void config_file(void)
{
	write_file("conf", "# a comment\n"
			   "; another\n"
			   "\n"
			   "name = n7\n"
			   "  weight=5  \n"
			   "op_timeout = 50ms\n"
			   "allow-other = yes\n");
	check_int(PARSE("--config", "conf", "mnt"), 0);
	check_said("");
	check_str(o.name, "n7");
	check_int(o.weight, 5);
	check_int(o.op_timeout_ms, 50);
	check(o.allow_other, "allow-other");
	check_int(PARSE("-o", "config=conf", "mnt"), 0);
	check_str(o.name, "n7");
	ok("--config reads lines of NAME = VALUE");

	check_int(PARSE("--config=conf", "-o", "weight=6,op_timeout=60ms",
			"--op-timeout=70ms", "mnt"),
		  0);
	check_str(o.name, "n7");
	check_int(o.weight, 6);
	check_int(o.op_timeout_ms, 70);
	check_int(PARSE("--op-timeout=70ms", "-o", "op_timeout=60ms", "mnt"),
		  0);
	check_int(o.op_timeout_ms, 70);
	ok("the command line overrides -o, and -o overrides the file");
}

/* Parse a file with this text, which must be accepted without a word. */
static void accept_config(const char *text)
{
	write_file("conf", text);
	check(PARSE("--config", "conf", "mnt") == 0, "%s: %s", text, said);
	check_said("");
}

static void saved_config(void)
{
	static const char *const same[] = {
		"state = \"/x y\"\nname = \"n1\"\n",
		"state = '/x y' # big disk\nname='n1';first\n",
		"state = /x y # big disk\nname = n1\t; first\n",
		"state = \xe2\x80\x9c/x y\xe2\x80\x9d\nname\xc2\xa0=\xc2\xa0n1",
		"\xef\xbb\xbfstate = /x y\r\n \r\n\tname: n1\r\n\x1a",
		"# old Mac\rstate = /x y\rname = n1\r",
	};
	char text[1000];

	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		accept_config(same[i]);
		check_str(o.state, "/x y");
		check_str(o.name, "n1");
	}
	accept_config("state = \"/x #2\"\nname = #1\ntag = colour=#fff\n");
	check_str(o.state, "/x #2");
	check_str(o.name, "#1");
	check_str(o.tags[0], "colour=#fff");
	snprintf(text, sizeof(text), "# %0300d\ntag = a=%0254d\n", 0, 0);
	accept_config(text);
	check_int(strlen(o.tags[0]), 256);
	ok("quotes, comments and line ends are not part of a value");

	accept_config(
		"NAME = N1\nOp_Timeout = 50ms\nLog-Level = NOTICE\n"
		"log-format = JSON\nclaims = Any\nhandover-timeout = Never\n");
	check_str(o.name, "N1");
	check(o.op_timeout_ms == 50 && o.log_json, "other values");
	ok("the case of names, and of values from a list, is ignored");

	accept_config("allow-other = true\nclient = ON\nnew = Yes\n"
		      "foreground = 0\ninsecure = False\n");
	check(o.allow_other && o.is_client && o.is_new && !o.foreground,
	      "flags");
	check_int(o.seal, OPTIONS_SEALED);
	accept_config("listen = 127.0.0.1:1\ngid = 7\n");
	check_str(o.bind, "127.0.0.1:1");
	check_int(o.group, 7);
	ok("yes and no have their usual spellings, bind and group a second "
	   "name");
}

static void saved_lists(void)
{
	static const char *const same[] = {
		"tag = role=web, hall=3\njoin = a:1,[::1]:2\n",
		"tag = role=web\thall=3\njoin = a:1\t[::1]:2, # two\n",
		"tag = \"role=web\",\"hall=3\"\njoin = 'a:1', '[::1]:2'\n",
		"tag = role=\"web\" hall='3'\njoin = \"a:1, [::1]:2\"\n",
	};

	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		accept_config(same[i]);
		check(o.n_tags == 2 && o.n_joins == 2, "%s", same[i]);
		check_str(o.tags[0], "role=web");
		check_str(o.tags[1], "hall=3");
		check_str(o.joins[0], "a:1");
		check_str(o.joins[1], "[::1]:2");
	}
	accept_config("tag = zones=a,b dn=\"c=d,e=f\"\n");
	check_str(o.tags[0], "zones=a,b");
	check_str(o.tags[1], "dn=c=d,e=f");
	check_int(PARSE("--tag", "a=1,b=2", "mnt"), 0);
	check_str(o.tags[0], "a=1,b=2");
	check(strstr(said, "warning: a=1,b=2 is one tag") != NULL, "%s", said);
	ok("blanks and commas separate a list, but a tag keeps an inner comma");
}

static void home_paths(void)
{
	setenv("HOME", "/no-such-home", 1);
	accept_config("state = ~/x\nkey-file = \"~/k\"\n");
	check_str(o.state, "/no-such-home/x");
	check_str(o.key_file, "/no-such-home/k");
	check_int(PARSE("-o", "state=~/y", "mnt"), 0);
	check_str(o.state, "/no-such-home/y");
	ok("~ is the home directory");
}

static void literal_paths(void)
{
	static const char *const odd[] = {"\"st\"", "st # big disk", "~",
					  "st\rname = a\rweight = 1"};
	char path[PATH_MAX], text[PATH_MAX];

	for (size_t i = 0; i < sizeof(odd) / sizeof(odd[0]); i++) {
		snprintf(path, sizeof(path), "%s/identity", odd[i]);
		snprintf(text, sizeof(text), "state = %s", odd[i]);
		check_int(mkdir(odd[i], 0700), 0);
		accept_config(text);
		write_file(path, "");
		check_int(PARSE("--config", "conf", "mnt"), 78);
		check(strstr(said, "has left its data in </") != NULL, "%s",
		      said);
		check(unlink(path) == 0 && rmdir(odd[i]) == 0, "%s", path);
	}
	write_file("key # secret", "");
	write_file("conf", "key-file = key # secret\n");
	check_int(PARSE("--config", "conf", "mnt"), 78);
	accept_config("key-file = 'key # secret'\n");
	check_int(rename("key # secret", "key;"), 0);
	accept_config("key-file = key;\n");
	check_int(unlink("key;"), 0);
	ok("data at the path as 1.0.0 read it is never left behind in silence");
}

static void bad_config(void)
{
	static const struct {
		const char *text, *sentence;
	} bad[] = {
		{"name = a\nnosuch = 1\n", "conf:2: nosuch: unknown option"},
		{"config = other\n", "conf:1: config: unknown option"},
		{"name = a\n\nname = b\n",
		 "conf:3: name: given in line 1 already"},
		{"name\n", "conf:1: expected NAME = VALUE"},
		{"weight = 5\n junk\nnosuch = 1\n",
		 "conf:2: expected NAME = VALUE"},
		{"nosuch = 1\njunk\n", "conf:1: nosuch: unknown option"},
		{"[mount]\nname = a\n",
		 "conf:1: [mount]: this file has no sections"},
		{"name = a\n[mount]\n",
		 "conf:2: [mount]: this file has no sections"},
		{"\nweight = 99999\n",
		 "conf:2: weight = 99999: must be 0 to 10000"},
		{"join = 1\njoin = b:2\n",
		 "conf:1: join = 1: '1' is not a host name or an IP address"},
		{"name = \"n1\n", "conf:1: name: the quote must be closed at "
				  "the end of the value"},
		{"tag = 'a=1\n", "conf:1: tag = 'a=1: the quote is not closed"},
		{"state = # to do\n", "conf:1: state = : must not be empty"},
		{"state = $HOME/x\n",
		 "conf:1: state = $HOME/x: variables are not expanded; write "
		 "~/ or the whole path"},
		{"state = /x;\n",
		 "conf:1: state = /x;: has stray punctuation; if that is part "
		 "of the path, put the path in quotes"},
		{"state = ~no-such-user/x\n",
		 "conf:1: state = ~no-such-user/x: there is no such home "
		 "directory"},
		{"# a\rstate = /x\n",
		 "conf:1: has a carriage return before its end"},
		{"name = \033[2J\xc2\x9b\n",
		 "conf:1: name = \\x1b[2J\\xc2\\x9b: must not have spaces or "
		 "control characters"},
		{"allow-other = maybe\n",
		 "conf:1: allow-other = maybe: must be yes or no"},
	};
	char want[512], line[17000];

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		write_file("conf", bad[i].text);
		check_int(PARSE("--config", "conf", "mnt"), 78);
		snprintf(want, sizeof(want), "ringfs: mount: %s\n",
			 bad[i].sentence);
		check_said(want);
	}
	check_int(PARSE("--config", "none", "mnt"), 78);
	check_said("ringfs: mount: --config none: No such file or directory\n");
	check_int(PARSE("--config", ".", "mnt"), 78);
	ok("an invalid file is refused, and the message names file and line");

	snprintf(line, sizeof(line), "state = /%0*d\n", 16384 - 8, 0);
	write_file("conf", line);
	check_int(PARSE("--config", "conf", "mnt"), 78);
	check_said("ringfs: mount: --config conf: line 1 is longer than 16384 "
		   "bytes\n");
	check_int(PARSE("--config", "/dev/zero", "mnt"), 78);
	check_said("ringfs: mount: --config /dev/zero: is longer than 1048576 "
		   "bytes\n");
	snprintf(line, sizeof(line), "state = /%0*d\n", 16384 - 9, 0);
	write_file("conf", line);
	check_int(PARSE("--config", "conf", "mnt"), 0);
	check_int(strlen(o.state), 16384 - 8);
	ok("a line that is too long is refused, not cut");
}

static bool is_same(const struct cli_option *def, const struct options *a,
		    const struct options *b)
{
	if (def->member.kind == CLI_SCALAR)
		return field_member_get(def->member.field, a) ==
		       field_member_get(def->member.field, b);
	struct options_strings x = options_strings_of(def, a);
	struct options_strings y = options_strings_of(def, b);

	return x.n == y.n && (x.n == 0 || strcmp(x.at[0], y.at[0]) == 0);
}

/* Parse def with the first of some values that changes its member. */
static void parse_changed(const struct cli_option *def,
			  const struct options *usual)
{
	static const char *const values[] = {
		"yes",	 "128",	  "1h",	  "127.0.0.1:1", "a=b", "wan",
		"owner", "debug", "json", "no",		 "7s",	NULL};
	char word[128];

	for (size_t i = 0;; i++) {
		check(values[i] != NULL, "no value of --%s changes its member",
		      def->name);
		snprintf(word, sizeof(word), "%s=%s", def->name, values[i]);
		if (PARSE("-o", word, "mnt") == 0 && !is_same(def, &o, usual))
			return;
	}
}

static void check_passed(const struct cli_option *def)
{
	char unknown[OPTIONS_NAME_SIZE];
	struct buf bytes = {0};
	struct options got;

	options_save_named(&o, &bytes);
	check(options_load_named(&got, bytes_in_of(bytes.base, bytes.len),
				 unknown),
	      "%s", def->name);
	check(is_same(def, &o, &got) != def->is_start_only, "%s", def->name);
	check_int(got.has_group, o.has_group);
	options_finish(&got);
	free(bytes.base);
}

static void handover(void)
{
	check_int(PARSE("mnt"), 0);
	struct options usual = o;

	o = (struct options){0};
	for (size_t i = 0; i < options_n_defs; i++) {
		parse_changed(&options_defs[i], &usual);
		check_passed(&options_defs[i]);
	}
	options_finish(&usual);
	ok("each option sets the member that its row names, and survives an "
	   "upgrade");
}

int main(void)
{
	char xdg[64];

	check(mkdtemp(folder) != NULL && chdir(folder) == 0, "%s", folder);
	snprintf(xdg, sizeof(xdg), "%s/xdg", folder);
	mkdir("xdg", 0700);
	setenv("XDG_STATE_HOME", xdg, 1);
	defaults();
	every_option();
	handover();
	default_port();
	turned_off();
	durations();
	cluster();
	ranges();
	usage();
	mount_options();
	config_file();
	saved_config();
	saved_lists();
	home_paths();
	literal_paths();
	bad_config();
	options_finish(&o);
	unlink("conf");
	rmdir("xdg");
	check(chdir("/") == 0 && rmdir(folder) == 0, "%s", folder);
	return 0;
}
