#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Runs the examples of the manual as they are printed. In a block of the kind
# `console`, "$ " begins a command, "> " continues it, and all other lines are
# its complete output, in which "..." stands for anything. A block after the
# comment `file: NAME` is the contents of that file. Under the heading
# "Examples" no other blocks are allowed.

load ../helper
load ../lib/transcript

local_setup() {
	need fuse
	MAN=$ROOT/man
	HOME=$BATS_TEST_TMPDIR/home
	export HOME
	mkdir -p "$HOME/bin"
	PATH=$HOME/bin:$PATH
	# Use any free port instead of the manual's.
	cat >"$HOME/bin/ringfs" <<-'EOT'
		#!/bin/bash
		[ "$1" != mount ] || set -- mount --bind 127.0.0.1:0 "${@:2}"
		exec "$RINGFS_BIN" "$@" 3>&-
	EOT
	for command in ship work; do
		printf '#!/bin/sh\n' >"$HOME/bin/$command"
	done
	chmod +x "$HOME"/bin/*
	unset -f ringfs # the helper's
	export RINGFS_TEST=$BATS_TEST_TMPDIR
	cd "$HOME" || return
}

local_teardown() {
	cd /
	mounts | while read -r dir; do "$RINGFS_BIN" umount "$dir"; done
}

mount_ring() { # a node n1 for the examples
	mkdir "$HOME/ring"
	"$RINGFS_BIN" mount --name n1 --state "$HOME/state" \
		--bind 127.0.0.1:0 "$HOME/ring" 3>&-
}

@test "each page of the manual that has examples is played here" {
	for page in "$MAN"/*.[1-8].md; do
		[ -n "$(examples "$page")" ] || continue
		page=$(basename "$page" .md)
		grep -q "^	play $page\$" "$BATS_TEST_FILENAME" "$ROOT/tests/batch/hosts/guide.bats" ||
			fail "$page is not played"
	done
}

@test "ringfs-mount(8)" {
	play ringfs-mount.8
}

@test "the line for fstab in ringfs-mount(8) mounts, and adopts its mount after a crash" {
	need mount
	mkdir ring
	examples "$MAN/ringfs-mount.8.md" | sed -n '/^file fstab/,/^[^t]/s/^text //p' |
		sed "s|/srv/ring|$HOME/ring|; s|/var/lib/ringfs|$HOME/state|" >fstab
	read -r what where type options _ <fstab
	[ "$type" = ringfs ]
	ln -s "$RINGFS_BIN" bin/mount.ringfs
	bin/mount.ringfs "$what" "$where" -o "$options,bind=127.0.0.1:0" 3>&-
	is_mounted "$HOME/ring"
	# Otherwise `mount -a` would mount it again.
	[ "$(findmnt -no SOURCE "$HOME/ring")" = "$what" ]
	wait_for 20 grep -q 'serves the ring' state/log
	daemon=$(<state/lock)
	kill -KILL "$daemon"
	wait_for 10 gone "$daemon"
	bin/mount.ringfs "$what" "$where" -o "$options,bind=127.0.0.1:0" 3>&-
	wait_for 20 grep -q 'adopted the mount' state/log
}

# Runs a unit as systemd would, except for the paths.
run_unit() { # UNIT COMMAND
	local line
	line=$(sed -n "s/%i/$2/g; s/ \$OPTIONS//; s/^ExecStart=//p" "$ROOT/fs/packaging/units/$1.service")
	line=${line//"/etc/ringfs.conf /srv/ring"/"$HOME/conf $HOME/ring"}
	spawn "$TOOLS/listen" "$HOME/$1.notify" >"$1.said"
	wait_for 10 test -S "$1.notify"
	# shellcheck disable=SC2086
	NOTIFY_SOCKET=$HOME/$1.notify RINGFS=$HOME/ring spawn $line </dev/null 2>"$1.log"
	PIDS+=($!)
	wait_for 10 grep -qx READY=1 "$1.said"
}

@test "each unit for systemd says READY, and does what ringfs-operating(7) says" {
	sed "\$a state = $HOME/state" "$ROOT/fs/packaging/units/ringfs.conf" >conf
	for name in convert deploy get; do
		printf '#!/bin/sh\necho %s "$@"; [ %s != deploy ] || exec sleep 60\n' $name $name >bin/$name
		chmod +x bin/$name
	done
	mkdir ring
	PIDS=()
	run_unit ringfs
	run_unit ringfs-work@ convert >work.out
	run_unit ringfs-lead@ deploy >lead.out
	run_unit ringfs-serve@ get
	echo >ring/submit/a.tif
	wait_for 10 grep -qx 'convert a.tif' work.out
	wait_for 10 grep -qx deploy lead.out
	[ "$("$RINGFS_BIN" call -m ring get user-17 </dev/null)" = get ]
	kill -TERM "${PIDS[@]:1}"
	wait "${PIDS[@]:1}" || true
	"$RINGFS_BIN" umount ring
	wait "${PIDS[0]}"
}

@test "the metrics in the examples for Prometheus and Grafana exist" {
	mount_ring
	wait_for 10 mkdir ring/queues/q
	"$RINGFS_BIN" once -m ring --every 1d job -- true
	wait_for 10 grep -q ringfs_cron ring/status/metrics.prom
	run -1 "$RINGFS_BIN" lead -m ring web -- false
	wait_for 10 grep -q ringfs_election_failures ring/status/metrics.prom
	for name in $(grep -ohE 'ringfs_[a-z_]+' "$MAN"/examples/* | sort -u); do
		grep -q "^# TYPE $name " ring/status/metrics.prom || fail "$name"
	done
}

@test "ringfs-coordination(5)" {
	mount_ring
	cd ring
	play ringfs-coordination.5
}

@test "ringfs-ctl(5)" {
	mount_ring
	cd ring
	play ringfs-ctl.5
}

@test "ringfs-programming(7), with the programs of the examples" {
	need python3 getfattr
	cp "$MAN"/examples/{answer.sh,worker.py} .
	play ringfs-programming.7
}

@test "the submit lines of the manual can run concurrently in one shell" {
	mount_ring
	q=$HOME/ring/queues/q
	wait_for 10 mkdir "$q"
	cd "$q"
	produce() { echo "$key"; }
	for page in programming.7 tree.5; do
		line=$(sed -nE '/mv .*submit.*rm -f/{s/^[$ ]+//; s/echo .two books./produce/; s/(order-1|K) /$key /p}' \
			"$MAN/ringfs-$page.md")
		(
			for key in "$page"-{1..10}; do eval "$line" & done
			wait
		)
		for key in "$page"-{1..10}; do [ "$(<"keys/$key")" = "$key" ]; done
	done
}

@test "the line of ringfs-programming(7) that records standard error lets a command open /dev/stderr" {
	mount_ring
	line=$(grep '^    if ship' "$MAN/ringfs-programming.7.md")
	ship() { echo "no stamps" >/dev/stderr && [[ $1 == */good ]]; }
	log=$HOME/log
	cd ring
	wait_for 10 test -e take
	for key in good bad; do
		touch "submit/$key"
		(read -r job <&3 && eval "$line") 3<>take
	done
	[ -e done/good ]
	"$RINGFS_BIN" show -m . bad | grep '^error.*no stamps'
}

# Runs the entries of the crontab on standard input whose command matches, as cron does:
# with its environment, and up to an unescaped "%". /usr/local/bin stands for bin/.
run_crontab() { # PATTERN
	local line variables=(PATH=/usr/bin:/bin)
	while read -r line; do
		if [[ $line == PATH=* ]]; then
			variables+=("${line//\/usr\/local\/bin/$HOME/bin}")
		elif [[ $line == *$1* ]]; then
			line=$(sed -E 's/^([^ ]+ +){5}//; s/([^\\])%.*/\1/; s/\\%/%/g' <<<"$line")
			env "${variables[@]}" RINGFS="$HOME/ring" sh -c "$line" </dev/null || return
		fi
	done
}

@test "the crontab of ringfs-work(1) finds ringfs, and only one caller runs its pipeline" {
	mount_ring
	sed -n '/^### ringfs once/,/^- /s/^    \([P0-9*]\)/\1/p' "$MAN/ringfs-work.1.md" |
		sed 's/--every 1d/--every 366d/' >entries
	printf '#!/bin/sh\necho data\n' >bin/dump
	printf '#!/bin/sh\necho "got $(cat)" >>uploads\n' >bin/upload
	chmod +x bin/{dump,upload}
	for _ in 1 2; do run_crontab '|' <entries; done
	[ "$(<uploads)" = 'got data' ]
}

@test "run-parts runs the hourly backup of ringfs-operating(7)" {
	need run-parts
	mount_ring
	mkdir hourly backups
	awk '/\/etc\/cron.hourly/ { on = 1 } on && /^```/ { if (n++) exit; next } n' \
		"$MAN/ringfs-operating.7.md" |
		sed "s|/srv/ring|$HOME/ring|; s|/var/backups|$HOME/backups|" >hourly/ringfs
	chmod +x hourly/ringfs
	run-parts hourly
	ringfs backup --verify backups/ringfs.??
}

@test "the nightly line of ringfs-programming(7) repeats a failed job, and not a successful one" {
	mount_ring
	export RINGFS=$HOME/ring
	examples "$MAN/ringfs-programming.7.md" | sed -n '/^file nightly/,/^[^t]/s/^text //p' |
		sed 's/--every 1d/--every 366d/' >entries
	printf '#!/bin/sh\ntest -e database && echo ok >>ran && exit\necho failed >>ran; exit 3\n' >bin/export-orders
	chmod +x bin/export-orders
	for _ in first second third; do run -3 run_crontab export-orders <entries; done
	wait_for 20 eval 'ringfs status --check | grep "WARNING.*export"'
	touch database
	for _ in first second third; do run_crontab export-orders <entries; done
	printf '%s\n' failed failed failed ok | diff - ran
	wait_for 20 ringfs status --check
}

@test "the monthly line of ringfs-programming(7) runs its job once in each calendar month" {
	mount_ring
	examples "$MAN/ringfs-programming.7.md" | sed -n '/^file crontab/,/^[^t]/s/^text //p' >entries
	printf '#!/bin/sh\nexec %s -d "$TODAY" "$@"\n' "$(type -P date)" >bin/date
	printf '#!/bin/sh\necho "$TODAY" >>ran\n' >bin/backup
	chmod +x bin/{date,backup}
	for day in 2027-02-01 2027-02-01 2027-03-01 2027-03-01 2028-03-01; do
		TODAY=$day run_crontab backup <entries
	done
	printf '%s\n' 2027-02-01 2027-03-01 2028-03-01 | diff - ran
}

@test "a step of the pipeline can be repeated, and fails if it cannot submit the next" {
	mount_ring
	export RINGFS=$HOME/ring
	examples "$MAN/ringfs-programming.7.md" | sed -n '/^file count.sh/,/^[^t]/s/^text //p' >count.sh
	for _ in first again; do sh count.sh ann <<<'two words'; done
	[ "$(<ring/queues/report/keys/ann)" = 2 ]
	ringfs finish -Q report --force ann
	ringfs queue report closed=1
	run ! sh count.sh ann <<<'two words'
}

@test "the line of ringfs-programming(7) requeues a job with its note" {
	mount_ring
	export RINGFS=$HOME/ring
	line=$(grep '^    ringfs submit --again' "$MAN/ringfs-programming.7.md")
	wait_for 10 mkdir ring/queues/q
	ringfs submit -Q q --note input a/b
	ringfs work -Q q --once -- sh -c "$line"
	[ "$(ringfs list -Q q --state delayed)" = a/b ]
	[ "$(cat ring/queues/q/keys/*)" = input ]
}

# Prints the name under which a browser finds each heading.
anchors() { # FILE
	awk '/^ *```/ { code = !code } !code && sub(/^#+ /, "")' "$1" |
		tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}

@test "each link in the documents leads to a file, and to a heading in it" {
	local doc link file n=0
	for doc in "$ROOT"/*.md "$ROOT"/{fs,ring,gossip,tests,man,tests/bench}/*.md; do
		while read -r link; do
			file=${doc%/*}/${link%%#*}
			[[ $link != '#'* ]] || file=$doc
			[ -e "$file" ] || fail "$doc: $link"
			[[ $link != *'#'* ]] || anchors "$file" | grep -qx -- "${link#*#}" ||
				fail "$doc: $link"
			((++n))
		done < <(grep -oP '\]\(\K(?!https?:)[^) ]+(?=\))' "$doc" | sort -u)
	done
	((n > 0))
}

@test "in man(1), a link has a note with its page and heading, unless its text names them" {
	need man lowdown
	printf '%s\n' '# other(5) - a page' '## keys/K' '### The `path` of it' >other.5.md
	cat >page.7.md <<-'EOT'
		# page(7) - a page

		## Here

		See [a](other.5.md#keysk), [`b`](other.5.md#the-path-of-it), [c](other.5.md#keysk),
		[other(5)](other.5.md), [d](other.5.md), [e](#here), [here](#here) and [f](examples/f.sh).

		| nodes | voters | failures |
		|---|---|---|
		| 3 | three. | one |
	EOT
	"$MAN/to-roff.sh" page.7.md 0 >page.7
	MANWIDTH=200 man -l page.7 | sed -n '/^HERE/,$p' | sed '$d' | awk 'NF { $1 = $1; print }' >shown
	diff - shown <<-'EOT'
		HERE
		See a[1], b[2], c[1], other(5), d[3], e[4], here and f[5].
		nodes: 3
		voters: three.
		failures: one
		NOTES
		1. other(5), "keys/K"
		2. other(5), "The path of it"
		3. other(5)
		4. page(7), "Here"
		5. examples/f.sh, in the documentation or the sources of ringfs
	EOT
	for page in "$MAN"/*.[1-8].md; do "$MAN/to-roff.sh" "$page" 0; done >all
	run ! grep -E '\([1-8]\), (""|\\\(dq\\\(dq)' all
}
