#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Who may do what with the keys and queues of other users (ringfs-security.7).
# Root has mounted the ring, and runs workers. The users are just numbers.

load ../helper

GROUP=23456 # of the mount
TEAM=23457
declare -gA UIDS=([root]=0 [ann]=12346 [bob]=12347 [cat]=12348 [stranger]=12345)
declare -gA GROUPS_OF=([root]=0 [ann]="$GROUP,$TEAM" [bob]=$GROUP
	[cat]="$GROUP,$TEAM" [stranger]=12345)

local_setup() {
	need fuse root setpriv
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
	install -D -m 755 "$RINGFS_BIN" bin/ringfs
	M=$BATS_TEST_TMPDIR/a/mnt
	start_node a --group "$GROUP" --allow-other
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/open"
}

local_teardown() {
	cd /
}

as() { # USER COMMAND...
	setpriv --reuid "${UIDS[$1]}" --regid "${UIDS[$1]}" --groups "${GROUPS_OF[$1]}" \
		env RINGFS="$M" PATH="$BATS_TEST_TMPDIR/bin:$PATH" timeout 60 "${@:2}"
}

attribute() { # PATH NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$M/$1"
}

dependencies() { # USER PATH
	as "$1" getfattr --absolute-names --only-values -n user.ring.after "$M/$2"
}

is_in_state() { # PATH STATE
	[ "$(attribute "$1" state)" = "$2" ]
}

@test "another user's item is not run if its path could escape a directory" {
	as ann ringfs submit ../private /etc/x .profile a/../../b docs/a
	as root ringfs submit ../mine
	[ "$(as root ringfs work --once -- echo | sort | xargs)" = "../mine docs/a" ]
	[[ $(as bob ringfs show ../private) == *"a worker of user ${UIDS[ann]}, or one with --unsafe-items"* ]]
	# It does not become root's by passing through root's hands.
	local name
	name=$(cd "$M/recover" && echo private~*)
	mv "$M/recover/$name" "$M/owned/"
	echo "return-at $(attribute "keys/$name" token) $name" >"$M/ctl"
	[ "$(attribute "recover/$name" submitter)" = "${UIDS[ann]}" ]
	[ -z "$(as root ringfs work --once -- echo 2>said)" ]
	[ "$(grep -c 'not run: .*--unsafe-items' said)" = 4 ]
	[ "$(as ann ringfs work --once --only '/*' -- echo)" = /etc/x ]
	[ "$(as root ringfs work --once --unsafe-items -- echo | LC_ALL=C sort | xargs)" = \
		"../private .profile a/../../b" ]
}

submit_mismatched() { # USER DIR NAME ITEM
	as "$1" bash -c 'exec 7<>"$0/ctl"
		printf "records\nsubmit key=%d:%s item=%d:%s\n" ${#1} "$1" ${#2} "$2" >&7
		grep -qz ^ok <&7' "${@:2}"
}

@test "an item that does not match its key's name runs only for a worker that trusts its submitter" {
	local name
	name=docs_a~$(printf docs/a | b2sum -l 128 | cut -d ' ' -f 1)
	submit_mismatched ann "$M" "$name" other
	run -0 as root ringfs work --once -- echo ran
	[[ $output == *"'other': not run: "*"does not match"* && $output != *"ran other"* ]]
	[ "$(as ann ringfs work --once -- echo)" = other ]

	submit_mismatched ann "$M/queues/open" s_a s/a
	submit_mismatched root "$M/queues/open" s_b s/b
	as ann ringfs submit -Q open s/c
	[ "$(as bob ringfs work -Q open --once -- echo 2>said | xargs)" = "s/b s/c" ]
	grep "does not match" said
	[[ $(attribute queues/open/parked/s_a error) == *--unsafe-items* ]]
	as ann ringfs list -Q open --state parked | as ann ringfs retry -Q open -
	[ "$(as ann ringfs work -Q open --once -- echo)" = s/a ]
	as ann ringfs retry -Q open s_a
	[ "$(as bob ringfs work -Q open --once --unsafe-items -- echo)" = s/a ]
}

@test "list shows all that a user may read, and reading allows no change" {
	as ann ringfs queue first private=1
	as ann ringfs submit -Q first secret
	as bob ringfs submit -Q open k
	[ "$(as cat ringfs list --all-queues)" = $'open\tk' ]
	as cat ringfs retry --all-queues
	chgrp "$TEAM" "$M/queues/first"
	chmod 750 "$M/queues/first"
	[ "$(as cat ringfs list --all-queues)" = $'first\tsecret\nopen\tk' ]
	run -77 as cat ringfs submit -Q first more
	run -77 as bob ringfs list -Q first
}

@test "mkdir enforces a mode that withholds reading, unless a umask withholds it only from others" {
	need busybox
	local mode q=$M/queues
	for mode in 700 1700 750 730 770; do
		as ann sh -c 'umask 022; mkdir -m $0 "$1/$0"' $mode "$q"
		[ "$(stat -c %a:%g "$q/$mode")" = "${mode: -3}:${UIDS[ann]}" ]
		as ann touch "$q/$mode/submit/k"
		run -77 as bob ringfs list -Q $mode
	done
	for mode in 007 027 077; do
		as ann sh -c 'umask $0; mkdir -m 770 "$1/m$0"' $mode "$q"
		[ "$(stat -c %a:%g "$q/m$mode")" = "770:${UIDS[ann]}" ]
	done
	as ann busybox mkdir -m 700 "$q/busybox"
	run -77 as bob ringfs list -Q busybox
	for mode in 000 002 007 022 027 077; do
		as ann sh -c 'umask $0; mkdir "$1/u$0"' $mode "$q"
		[ $mode = 077 ] || as bob touch "$q/u$mode/submit/k"
	done
	run -77 as bob ringfs list -Q u077
}

@test "chmod and chgrp protect an open queue, also from inotify" {
	need inotifywait
	local q=$M/queues
	as ann mkdir "$q"/{closed,readable,team}
	as bob ls "$q"/closed/{keys,submit}
	run ! as bob chmod 700 "$q/closed"
	as ann chmod go-rwx "$q/closed"
	run -77 as bob ringfs list -Q closed
	wait_for 10 eval '[[ $(as bob inotifywait -t 1 "$q/closed/submit" 2>&1) == *denied* ]]'
	run -1 as bob inotifywait -t 1 "$q/closed/keys"

	as ann chmod 750 "$q/readable"
	[ "$(stat -c %a:%g "$q/readable")" = "750:$GROUP" ]
	as bob ringfs list -Q readable
	run -77 as bob ringfs submit -Q readable k

	as ann chgrp $TEAM "$q/team"
	as ann chmod o-rwx "$q/team"
	as cat ringfs submit -Q team k
	run -77 as bob ringfs list -Q team
}

@test "a chmod that keeps the group's permissions does not end its workers" {
	as bob ringfs work -Q open -- true 3>&- &
	local worker=$!
	wait_for 20 grep -qx 1 "$M/queues/open/status/workers"
	chmod o-rwx "$M/queues/open"
	as ann ringfs submit -Q open k
	as ann ringfs wait -Q open k
	chmod 700 "$M/queues/open"
	as root ringfs submit -Q open last
	exits_with 77 $worker
}

@test "subcommands create open queues under any umask, and their commands keep it" {
	local name
	umask 077
	as root ringfs submit -Q submit k
	as root ringfs queue queue limit=3
	[ "$(as root ringfs once -Q once k -- sh -c umask)" = 0077 ]
	as root ringfs map -Q map true ::: k
	for name in submit queue once map; do as bob ringfs submit -Q $name other; done
}

@test "a public key does not reveal the name of its private dependency" {
	as ann ringfs queue pay private=1
	as ann ringfs submit -Q pay bonus
	as ann ringfs submit -Q pay --after bonus inner
	as ann ringfs submit -Q open --after pay/bonus k
	[ "$(dependencies bob queues/open/keys/k)" = "pay/(private)" ]
	[ "$(dependencies ann queues/open/keys/k)" = pay/bonus ]
	as ann ringfs cancel -Q pay bonus
	wait_for 10 grep -qF 'cancelled: pay/(private)' "$M/status/json"
	run -1 grep -r bonus "$M/status"
	[[ $(attribute queues/pay/parked/inner error) == *pay/bonus ]]
	# The error has only 60 bytes of a queue's name, and those name a public one.
	local long
	long=$(printf '%060d' 0)
	as ann ringfs queue "$long" private=0
	as ann ringfs queue "$long-pay" private=1
	as ann ringfs submit -Q "$long-pay" raise
	as ann ringfs submit -Q open --after "$long-pay/raise" k2
	as ann ringfs cancel -Q "$long-pay" raise
	wait_for 10 test -e "$M/queues/open/parked/k2"
	[[ $(attribute queues/open/parked/k2 error) == *"/(private)" ]]
}

@test "a private key does not reveal a name in another private queue" {
	as ann ringfs queue pay private=1
	as ann ringfs queue payroll private=1
	as ann ringfs submit -Q payroll bonus
	as ann ringfs submit -Q pay --after payroll/bonus k
	as ann chmod 770 "$M/queues/pay"
	as ann chgrp $TEAM "$M/queues/pay" "$M/queues/payroll"
	[ "$(dependencies ann queues/pay/keys/k)" = payroll/bonus ]
	[ "$(dependencies cat queues/pay/keys/k)" = "payroll/(private)" ]
	as ann chmod 750 "$M/queues/payroll"
	[ "$(dependencies cat queues/pay/keys/k)" = payroll/bonus ]
	chmod 700 "$M/queues/pay"
	chown "${UIDS[bob]}" "$M/queues/pay"
	[ "$(dependencies bob queues/pay/keys/k)" = "payroll/(private)" ]
	as ann rm "$M/queues/payroll/keys/bonus"
	wait_for 10 test -e "$M/queues/pay/parked/k"
	run -0 as bob ringfs show -Q pay k
	[[ $output == *"discarded: payroll/(private)"* && $output != *bonus* ]]
}

@test "root's cp -a keeps a dependency in another private queue" {
	as ann ringfs queue pay private=1
	as ann ringfs queue team private=1
	as ann chmod 770 "$M/queues/team"
	as ann ringfs submit -Q pay bonus
	as ann ringfs submit -Q team --after pay/bonus k
	cp -a "$M/queues/team/keys/k" "$M/queues/team/submit/copy"
	wait_for 10 test -e "$M/queues/team/keys/copy"
	[ "$(dependencies root queues/team/keys/copy)" = pay/bonus ]
}

@test "only those who may retry the last run can retire a periodic job" {
	local job
	for job in backup /bin/backup; do
		as ann ringfs once --every 1d "$job" -- true
		run -77 as bob ringfs history --retire "$job"
	done
	job=$(cd "$M/done" && echo backup@*)
	as bob touch "$M/keys/$job+end"
	[[ $(as bob ringfs history) != *retired* ]]
	rm "$M/keys/$job+end"
	as ann ringfs history --retire backup
	as root ringfs history --retire /bin/backup
	[ "$(as bob ringfs history | grep -c retired)" = 2 ]
}

@test "a submitter can cancel and retry a job that another user has taken" {
	local key=queues/open/keys/job
	as ann ringfs submit -Q open job
	spawn "$RINGFS_BIN" work -m "$M" -Q open -- sh -c 'exec sleep 100'
	local worker=$!
	wait_for 20 is_in_state $key held
	run -77 as bob ringfs cancel -Q open job
	run ! as ann rm -f "$M/queues/open/owned/job" # that would be a success
	as ann ringfs cancel -Q open job
	wait_for 20 is_in_state $key parked
	kill $worker
	wait $worker
	run -77 as bob ringfs retry -Q open job
	as ann ringfs retry -Q open job
	is_in_state $key offered
}

@test "a key that root's worker has finished still counts towards its submitter's quota" {
	echo memory 1 >"$M/ctl"
	head -c 30000 /dev/zero >note
	local i=0
	while as ann cp note "$M/submit/k$((++i))"; do
		retry_on ENOENT,EROFS mv "$M/recover/k$i" "$M/owned/"
		mv "$M/owned/k$i" "$M/done/"
	done
	((i > 4 && i < 10)) # a quarter
	as bob cp note "$M/submit/his"
	as ann rm -f "$M"/done/k[12]
	as ann cp note "$M/submit/more"
}

@test "a member's worker can save notes while root's backlog takes over half of the memory" {
	echo memory 1 >"$M/ctl"
	as root ringfs queue open attempts=1
	as root ringfs submit -Q open --note "$(printf %060000d 1)" k{1..10}
	as bob touch "$M/keys/small"
	as ann ringfs work -Q open --once sh -c 'echo saved >>"$RINGFS_NOTE"'
	[ "$(<"$M/queues/open/status/done")" = 10 ]
}

@test "at a quota, the advice names a queue only if its keys count for that quota" {
	note=$(printf %020000d 1)
	echo memory 1 >"$M/ctl"
	run -75 as ann ringfs submit -Q open --note "$note" a{1..20}
	[[ $output == *"the queue 'open' has "* ]]
	as root ringfs submit -Q large --note "$note" k{1..16}
	run -75 as ann ringfs submit -Q open --note "$note" more
	[[ $output == *"remove the user's keys, or raise the limit"* ]]
	wait_for 20 grep "^memory_full .* user $(as ann id -u) has reached the memory quota$" "$M/status/health"
	run -75 as bob ringfs submit -Q second --note "$note" b{1..20}
	run -75 as cat ringfs submit -Q second --note "$note" c{1..20}
	[[ $output == *"shared quota: finish or remove their keys"* ]]
	wait_for 20 grep "^memory_full .* their shared memory quota$" "$M/status/health"
	rm "$M"/queues/open/keys/*
	as cat ringfs submit -Q second --note "$note" more
}

@test "one member can make only a quarter of the queues" {
	run -1 as ann mkdir "$M"/queues/q{1..1025}
	[[ $output == *q1025*"No space left on device" && ${#lines[@]} == 1 ]]
	grep "user ${UIDS[ann]} has reached the limit of 1024 queues" "$M/status/log"
	as bob mkdir "$M/queues/his"
}

@test "the limit on a member's open files is named" {
	ulimit -n 2000
	run ! as ann perl -e 'open $f[$_], "<", $ARGV[0] or die "$_: $!\n" for 1 .. 1100' "$M/status/state"
	[ "$output" = "1025: Too many open files" ]
	grep "user ${UIDS[ann]} has reached the limit of 1024 open files" "$M/status/log"
}

# Make files $2-1 ... $2-$3 in a directory, side by side, as each waits for the disk.
make_many() { # USER PREFIX N
	as "$1" perl -e '
		my ($prefix, $n, $failed) = @ARGV;
		for my $part (1 .. 16) {
			next if fork;
			for (my $i = $part; $i <= $n; $i += 16) {
				open my $f, ">", "$prefix-$i" or die "$prefix-$i: $!\n";
			}
			exit;
		}
		$failed |= $? while wait > 0;
		exit !!$failed;' "${@:2}"
}

is_full_for() { # USER FILE
	run -1 as "$1" cp /dev/null "$2"
	[[ $output == *"No space left on device" ]]
}

@test "one member can make only a quarter of the topics and elections, on all nodes together" {
	local dir other=$BATS_TEST_TMPDIR/b/mnt
	for dir in events leaders; do make_many ann "$M/$dir/her" 1024; done
	join_node b a --group "$GROUP" --allow-other
	for dir in events leaders; do
		wait_for 60 eval '[ "$(ls "$other/$dir" | wc -l)" = 1024 ]'
		as bob touch "$other/$dir/his"
	done
	is_full_for ann "$other/events/more"
	grep "user ${UIDS[ann]} has reached the limit of 4096 topics.*a quarter" "$other/status/log"
	as ann rm "$other/events/her-1"
	as ann touch "$other/events/more"
	# One of her own unused elections makes room.
	as ann touch "$other/leaders/more"
	[ "$(ls "$other/leaders" | wc -l)" = 1025 ]
	[ -e "$other/leaders/his" ]
}

@test "one member can fill only a quarter of a node's values, also after a restart" {
	run ! as ann perl -e '
		for (1 .. 1000) {
			open my $f, ">", "$ARGV[0]/model/$_" or die "$!\n";
			syswrite $f, "x" x 65536 or die "$!\n";
			close $f or die "$!\n";
		}' "$M"
	[ "$output" = "No space left on device" ]
	[ "$(cat "$M/model/255" | wc -c)" = 65536 ]
	[ ! -e "$M/model/257" ]
	grep 'reached the limit of 192 MiB of values' "$M/status/log"
	stop_node a
	start_node a --group "$GROUP" --allow-other
	wait_for 20 test -e "$M/queues/open"
	run -1 as ann cp "$M/model/1" "$M/model/more"
	as bob cp "$M/model/1" "$M/model/his"
	as ann rm "$M/model/2"
	as ann cp "$M/model/1" "$M/model/more"
	cmp "$M/model/1" "$M/model/more"
}

@test "one member can fill only a quarter of the events" {
	as ann touch "$M/events/hers"
	as ann setfattr -n user.ring.retain -v 100000 "$M/events/hers"
	run ! as ann perl -e '
		open my $f, ">>", $ARGV[0] or die;
		for (1 .. 60) { # of 1 MiB
			my $lines = ("x" x 8191 . "\n") x 128;
			substr $lines, 0, syswrite($f, $lines) // die("$!\n"), "" while length $lines;
		}' "$M/events/hers"
	[ "$output" = "No space left on device" ]
	(($(stat -c %s "$M/events/hers") > 45 << 20))
	grep 'reached the limit of 192 MiB of events' "$M/status/log"
	run ! setfattr -n user.ring.retain -v 100001 "$M/events/hers"
	grep 'user.ring.retain .* 100000 lines' "$M/status/log"
	head -n 1 "$M/events/hers" | as bob tee "$M/events/his" >/dev/null
}

@test "the cron jobs of one member do not crowd those of another out of status/" {
	as ann ringfs once -Q open --every 366d j -- true
	local run
	run=$(ls "$M/queues/open/done")
	as ann bash -c 'exec 3<>"$RINGFS/queues/open/ctl"
		printf "%s\n" once {1..4100}"$1" >&3
		cat <&3 >/dev/null' _ "$run"
	as bob ringfs once -Q open --every 366d his -- true
	# A status/json of this size is cached for a while.
	wait_for 20 eval 'as bob ringfs history >listed && grep -q "^his " listed'
	[ "$(grep -c 'j  *open' listed)" = 1024 ]
}

@test "output of one member's jobs under root's worker does not evict another member's output" {
	stop_node a
	start_node a --group "$GROUP" --allow-other --output-mib 16
	retry_on EROFS,ETIMEDOUT as bob ringfs submit -Q open his
	as ann ringfs submit -Q open {1..20}
	as root ringfs work -Q open --once -- sh -c 'head -c 1000000 /dev/zero' >/dev/null
	[ "$(as bob ringfs output -Q open his | wc -c)" = 1000000 ]
	run -65 as ann ringfs output -Q open 1
}

@test "with group_by_user, one user cannot take up a queue's whole limit by naming several groups" {
	as root ringfs queue open limit=2 group_limit=1 group_by_user=1
	as ann ringfs submit -Q open --priority 9 a1 a2
	as ann ringfs submit -Q open --priority 9 --group other a3
	as ann setfattr -n user.ring.group -v third "$M/queues/open/keys/a2"
	echo note | as ann tee "$M/queues/open/submit/a4" >/dev/null
	as bob ringfs submit -Q open b1
	wait_for 20 is_in_state queues/open/keys/a4 offered
	for name in a{1..4}; do
		[ "$(attribute "queues/open/keys/$name" group)" = "user-${UIDS[ann]}" ]
	done
	spawn "$RINGFS_BIN" work -m "$M" -Q open -j4 -- sh -c 'exec sleep 100'
	local worker=$!
	wait_for 20 is_in_state queues/open/keys/b1 held
	[ "$(ls "$M/queues/open/owned")" = $'a1\nb1' ]
	as root ringfs cancel -Q open --all
	kill $worker
	wait $worker
}

# ---- Private queues ----

# Each way to the queue $1, as a script that succeeds if it gets there. The queue
# has the done key "old" and the waiting key "new"; $2 is a name that is not used.
declare -gA WAYS=(
	[ls]='ls "$RINGFS/queues/$1/keys"'
	[note]='grep -q payroll "$RINGFS/queues/$1/done/old"'
	[attribute]='getfattr -n user.ring.history "$RINGFS/queues/$1/done/old"'
	[output/]='grep -q payroll "$RINGFS/queues/$1/output/old"'
	[output]='ringfs output -Q $1 old | grep -q payroll'
	[show]='ringfs show -Q $1 old'
	[after]='ringfs submit -Q open --after queue:$1/old $2'
	[list]='ringfs list -Q $1 | grep -q new'
	[wait]='ringfs wait -Q $1 old'
	[submit/]='echo x >"$RINGFS/queues/$1/submit/$2"'
	[submit]='ringfs submit -Q $1 $2'
	[session]='exec 3<>"$RINGFS/queues/$1/ctl" && echo worker >&3 && head -c 1 <&3'
	[next]='exec 3<>"$RINGFS/queues/$1/next"'
	[flock]='flock -n "$RINGFS/queues/$1/recover/new" true'
	[mv]='cd "$RINGFS/queues/$1" && mv recover/new owned/ && mv owned/new recover/'
	[claim]='ringfs claim -Q $1 $2 && ringfs finish -Q $1 $2'
	[touch]='touch "$RINGFS/queues/$1/keys/$2" && rm "$RINGFS/queues/$1/owned/$2"'
	[once]='ringfs once -Q $1 $2 -- true'
	[scratch]='grep -q payroll "$RINGFS/queues/$1/submit/.hers"'
	[rename]='cd "$RINGFS/queues/$1/submit" && echo x >.$2 && grep -q x .$2 && mv .$2 $2'
	[withdraw]='ringfs submit -Q $1 $2 && ringfs cancel -Q $1 $2 && ringfs retry -Q $1 $2'
	[group]='ringfs submit -Q $1 --group g $2'
	[again]='ringfs submit -Q $1 $2 && ringfs submit -Q $1 --again --note x $2'
	[groups]='ringfs list -Q $1 --group payroll | grep -q late'
	[resubmit]='ringfs submit -Q $1 --again --priority -1 --note x late'
	[regroup]='setfattr -n user.ring.group -v payroll "$RINGFS/queues/$1/keys/late"'
	[history]='ringfs history -Q $1 | grep -q payroll'
	[cancel]='ringfs cancel -Q $1 late && ringfs retry -Q $1 late'
	[policy]='ringfs queue $1 limit=9'
	[chmod]='cd "$RINGFS/queues" && chmod u+x $1'
)
READ='ls note attribute output/ output show scratch history'
ADD='submit/ submit rename withdraw group again'
TAKE='after list wait session next flock mv claim touch once groups'
OWN='cancel resubmit regroup policy chmod'

fill() { # QUEUE
	as ann ringfs queue "$1" attempts=0 backoff=0
	echo payroll | as ann tee "$M/queues/$1/submit/old" >/dev/null
	as ann ringfs work -Q "$1" --once -- sh -c cat >/dev/null
	as ann ringfs submit -Q "$1" new
	as ann ringfs submit -Q "$1" --group payroll --priority -1 late # no taker gets it
	echo payroll | as ann tee "$M/queues/$1/submit/.hers" >/dev/null
	as ann ringfs once -Q "$1" --every 1d payroll -- true
}

may() { # USER QUEUE WAY...: these, and no others
	local way got=() want has
	for way in "${!WAYS[@]}"; do
		if as "$1" bash -c "${WAYS[$way]}" _ "$2" "k$((++SERIAL))" &>/dev/null; then
			got+=("$way")
		fi
		wait_for 10 test -z "$(ls "$M/queues/$2/owned")"
	done
	want=$(printf '%s\n' "${@:3}" | sort | xargs)
	has=$(printf '%s\n' "${got[@]}" | sort | xargs)
	[ "$has" = "$want" ] || fail "$1 in $2 may: $has; expected: $want"
}

@test "ended keys are as private as their queue, also after its name is reused" {
	reads() { # USER OPTION...: prints all that the user learns of the key
		as "$1" sh -c 'for verb in show history wait; do ringfs $verb "$@" k; done
			ringfs history --since 1h "$@"' - "${@:2}" 2>&1 || true
	}
	as ann ringfs queue q private=1
	local queue
	for queue in '' '-Q q'; do
		as ann ringfs submit $queue k
		run -1 as ann ringfs work $queue --once --attempts 1 -- sh -c 'echo payroll >&2; exit 3'
		as ann rm "$M/${queue:+queues/q/}parked/k"
		[[ $(reads ann $queue) == *payroll* ]]
		[[ $(reads stranger $queue) != *@(payroll|discarded)* ]]
	done
	[[ $(reads bob) == *payroll* ]]
	[[ $(reads bob -Q q) != *@(payroll|discarded)* ]]
	as ann ringfs queue --remove q
	as bob ringfs queue q private=1
	[[ $(reads bob -Q q) != *@(payroll|discarded)* ]]
}

@test "history names the user who has closed a job, and searches only readable queues" {
	as ann ringfs queue q private=1
	as ann ringfs submit -Q q payroll parked-payroll
	as ann ringfs cancel -Q q payroll parked-payroll
	as ann ringfs finish -Q q payroll
	as ann ringfs history --json --all-queues --since 1h |
		jq -e --argjson uid "${UIDS[ann]}" '[.ends[].closed_by] == [null, $uid]'
	run -0 as bob ringfs history --all-queues --since 1h
	[[ $output != *payroll* ]]
	local verb
	for verb in show history; do
		run -1 as ann ringfs $verb payroll
		[[ $output == *"-Q 'q'" ]]
		run -1 as bob ringfs $verb payroll
		[[ $output != *queue* ]]
	done
}

@test "each kind of user has the expected permissions in an open queue" {
	as ann mkdir "$M/queues/q"
	fill q
	as ann chmod 755 "$M/queues/q"
	may bob q $READ $ADD $TAKE
	may stranger q history # the name of a cron job is a label of the metrics
}

@test "each kind of user has the expected permissions in a private queue" {
	as ann ringfs queue q private=1
	fill q
	[ "$(stat -c %a:%u:%g "$M/queues/q")" = "700:${UIDS[ann]}:${UIDS[ann]}" ]
	may root q $READ $ADD $TAKE $OWN
	may ann q $READ $ADD $TAKE $OWN
	may cat q
	may stranger q
	as ann chgrp $TEAM "$M/queues/q"
	as ann chmod 770 "$M/queues/q"
	may cat q $READ $ADD $TAKE
	may bob q
	as ann chmod 750 "$M/queues/q"
	may cat q $READ after list groups
	as ann chmod 730 "$M/queues/q"
	may cat q $ADD
}

is_closed() { # PATH
	[ -z "$(find /proc/[0-9]*/fd -lname "$M/$1*" 2>/dev/null)" ]
}

@test "cancel outlives a restart for a user who may only submit" {
	as ann ringfs queue q private=1
	as ann chgrp $TEAM "$M/queues/q"
	as ann chmod 730 "$M/queues/q"
	as cat ringfs submit -Q q job
	mv "$M/queues/q/recover/job" "$M/queues/q/owned/"
	as cat ringfs cancel -Q q --timeout 1d job 2>said 3>&- &
	local caller=$!
	wait_for 10 test -e "$M/queues/q/release/job"
	wait_for 10 is_closed queues/q/ctl
	stop_node a
	wait_for 10 grep 'waiting for it to restart' said
	start_node a --group "$GROUP" --allow-other
	exits_with 0 $caller
}

@test "a user who may only submit cannot read another user's open submission" {
	as ann ringfs queue q private=1
	as ann chgrp $TEAM "$M/queues/q"
	as ann chmod 730 "$M/queues/q"
	exec 7>"$M/queues/q/submit/job"
	echo note >&7
	getfattr -n user.ring.state "$M/queues/q/submit/job"
	run -1 as cat getfattr -n user.ring.state "$M/queues/q/submit/job"
	[[ $output == *"Permission denied" ]]
	exec 7>&-
	run -77 as cat ringfs output -Q q job
	run -77 as cat ringfs submit -Q open --after queue:q/job next
	[[ $output == *"private queue"* ]]
	run -1 as cat ringfs cancel -Q q none
	[[ $output == *"there is no such key" ]]
}

@test "a queue is private on all nodes, and after a restart" {
	as ann ringfs queue q private=1
	fill q
	as ann chmod 710 "$M/queues/q"
	stop_node a
	start_node a --group "$GROUP" --allow-other
	wait_for 20 test -e "$M/queues/q"
	join_node b a --group "$GROUP" --allow-other
	for M in "$M" "$BATS_TEST_TMPDIR/b/mnt"; do
		wait_for 20 as ann grep -q payroll "$M/queues/q/done/old"
		[ "$(stat -c %a "$M/queues/q")" = 710 ]
		run -1 as bob cat "$M/queues/q/done/old"
		[[ $output == *"Permission denied" ]]
	done
}

@test "status/ names no key of a private queue" {
	as ann ringfs queue q private=1 attempts=1
	as ann ringfs submit -Q q payroll
	as ann ringfs submit -Q q --group payroll --at +1h later
	run -1 as ann ringfs work -Q q --once -- sh -c 'echo payroll >&2; false'
	as ann ringfs once -Q q --every 1d payroll-1 -- true
	as ann ringfs once -Q q --every 1d payroll-2 -- true
	[ "$(as ann ringfs history | grep -c '^payroll-[12]  *q ')" = 2 ]
	[ "$(as bob ringfs history | grep -c '^(private)  *q ')" = 1 ]
	as ann ringfs queue q attempts=2 backoff=1h
	run -1 as ann ringfs once -Q q payroll-3 -- false
	grep -qF 'once has failed for (private) in q' "$M/status/json"
	as ann ringfs submit -Q open --after queue:q/ other
	run -1 as bob grep -rl payroll "$M/status" "$M/peers"
	as bob ringfs queues >out
	grep -q '^q ' out
	as bob ringfs top >>out
	run ! as bob ringfs wait -Q open other
	run -1 grep payroll out - <<<"$output"
}

@test "status/ names a barred node of a private queue, but not what its command has printed" {
	# shellcheck disable=SC2016 # the command's own variable
	local job='[ "$RINGFS_NODE" = a ] || { echo payroll >&2; exit 3; }; sleep 0.2'
	local id workers=()
	join_node b a --group "$GROUP" --allow-other
	retry_on EPROTONOSUPPORT,EROFS as root ringfs queue open private=1
	for id in a b; do
		"$RINGFS_BIN" work -m $id/mnt -Q open -- sh -c "$job" 2>/dev/null 3>&- &
		workers+=($!)
	done
	wait_for 20 grep -qx 2 "$M/queues/open/status/workers"
	seq 500 | as root ringfs submit -Q open -
	wait_for 30 grep -q 'keys of open fail on b' "$M/status/json"
	grep -q 'status 3: payroll' "$M/queues/open/status/json"
	run -1 as bob grep -rl payroll "$M/status"
	kill "${workers[@]}"
	wait "${workers[@]}" || true
}

@test "workers that wait get no key of a queue that has become private" {
	as bob ringfs work -Q open -- touch 2>said 3>&- &
	local worker=$!
	spawn as bob bash -c 'cat <>"$RINGFS/queues/open/next"'
	local taker=$!
	wait_for 20 grep -qx 2 "$M/queues/open/status/workers"
	as root ringfs queue open private=1
	as root ringfs submit -Q open a b
	local rc=0
	wait $worker || rc=$?
	((rc == 77))
	[[ $(<said) == *"you may no longer take keys of this queue" && $(wc -l <said) == 1 ]]
	wait $taker || rc=$?
	((rc == 1))
	[ "$(as root ringfs work -Q open --once -- echo | sort | xargs)" = "a b" ]
}

@test "map creates a private queue" {
	local queue
	rmdir "$M/queues/open"
	run -1 as ann ringfs map -c 'echo {}; id -u; false' ::: x
	queue=$(ls "$M/queues")
	[ "$(stat -c %a:%u "$M/queues/$queue")" = "700:${UIDS[ann]}" ]
	run -77 as bob ringfs submit -Q "$queue" /etc/shadow
	run -77 as bob ringfs output -Q "$queue" x
	run -77 as bob ringfs map --resume="$queue" echo ::: x
	[ "$(as root ringfs output -Q "$queue" x | xargs)" = "x ${UIDS[ann]}" ]
}

@test "names in a private queue appear nowhere that other users can read" {
	need perl getfattr
	local q=$M/queues/hr
	as ann mkdir -m 700 "$q"
	as ann ringfs submit -Q hr MARKER-removed MARKER-replaced
	as ann ringfs cancel -Q hr MARKER-replaced
	as ann rm "$q/keys/MARKER-removed"
	as ann touch "$q/submit/.MARKER-scratch"
	# The job cannot be put back into a closed queue.
	as ann ringfs queue hr closed=1
	as ann perl -e 'unlink $ARGV[0]; open F, ">", $ARGV[0]' "$q/parked/MARKER-replaced"
	wait_for 10 grep -q "user ${UIDS[ann]} discarded.*(private).*hr" "$M/status/log"
	wait_for 10 grep -q '(private).*cannot be restored' "$M/status/log"

	as bob grep -q '(private)' "$M/status/index.html"
	local user
	for user in bob stranger; do
		run as "$user" grep -rs MARKER "$M/status" "$M/peers" "$q"
		[ -z "$output" ]
		run -0 as "$user" getfattr -n user.ring.activity "$q"
		[[ $output == *busy* && $output != *MARKER* ]]
	done

	# At its end, the daemon logs scratch files and the remaining discards.
	stop_node a
	grep '(private).*scratch' "$(log_of a)"
	run -1 grep MARKER "$(log_of a)"
}

@test "another user cannot put a scratch file beside the path of an attempt" {
	as ann touch "$M/keys/k"
	note=$M/$(attribute owned/k path)
	run ! as bob touch "$note.tmp"
	as bob touch "$M/owned/.mine"
	run ! as bob mv "$M/owned/.mine" "$note.tmp"
	as ann tee "$note.tmp" <<<new
	as ann mv "$note.tmp" "$note"
	[ "$(<"$note")" = new ]
}
