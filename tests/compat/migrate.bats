#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs migrate`, with states that release a6dedb8 makes here and now.
# tests/cli/admin/migrate.bats does without that program: with KEEP_STATES=DIR, the
# first two tests leave its golden files there.

load ../helper
load ../hosts
load ../cluster
load ../cli/admin/migrate

setup_file() {
	OLD=$("$ROOT/tests/compat/release.bash" a6dedb8)
	export OLD
}

local_setup() {
	need fuse python3
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

old() { # COMMAND...: a helper, with the old program
	RINGFS_BIN=$OLD "$@"
}

ctl() { # ID WORD...
	echo "${*:2}" >"$(mnt "$1")/ctl"
}

ctl_at() { # ID VERB KEY
	ctl "$1" "$2-at" "$(xattr "$1" "$3" token)" "$3"
}

# Make a key of each kind on the only node.
fill() { # ID PREFIX
	local m key
	m=$(mnt "$1")
	echo "two of three packed" >"$m/keys/$2held"
	printf 'a\0b' >"$m/keys/-$2 odd name"
	for key in offered taken failed parked retried finished; do
		echo "note of $key" >"$m/submit/$2$key"
		wait_for 10 shows "$1" recover "$2$key"
	done
	for key in taken failed finished; do ctl_at "$1" take "$2$key"; done
	ctl_at "$1" give "$2failed"
	ctl_at "$1" park "$2parked"
	ctl_at "$1" park "$2retried"
	mv "$m/parked/$2retried" "$m/recover/"
	rm "$m/owned/$2finished"
}

# Write entries until the store has a snapshot, which is due after 8192. A submit
# that is refused is an entry, too, and waits for no other node's heartbeat.
force_snapshot() { # ID
	local i size
	size=$(stat -c %s "$1/state/store/data.mdb")
	for ((i = 1; i <= 8400; i++)); do
		echo submit filler 2>/dev/null >"$1/mnt/ctl" || true
		((i % 100 > 0)) || ! has_grown "$1" "$size" || break
	done
	ctl "$1" force filler
	wait_for 20 has_grown "$1" "$size"
}

has_grown() { # ID SIZE
	(($(stat -c %s "$1/state/store/data.mdb") > $2))
}

keep() { # NAME ID...
	local id files=(listing)
	[ -n "${KEEP_STATES-}" ] || return 0
	for id in "${@:2}"; do files+=("$id/state"); done
	tar --exclude=place --exclude=lock --exclude=spare --owner=0 --group=0 \
		-czf "$KEEP_STATES/a6dedb8-$1.tgz" "${files[@]}"
}

# The old program, started on a copy, must show what the new one shows after the
# migration: both see a restart.
same_as_old() { # NAME
	mkdir copy
	cp -a n1/state copy/
	old start_node copy --name n1
	listing copy >listing
	stop_node copy
	keep "$1" n1
	migrate n1
	start_node n1
	wait_for 20 matches_listing n1
}

@test "the migrated state of a killed node has what the old program would show" {
	old start_node n1 --vnodes 64 --max-attempts 3 --lease 2000
	fill n1 ""
	crash_node n1
	same_as_old log
	(($(wc -l <listing) == 7))
}

@test "a migrated state with a snapshot and later entries has what the old program would show" {
	old start_node n1 --vnodes 64 --max-attempts 3 --lease 2000
	fill n1 ""
	force_snapshot n1
	fill n1 later-
	stop_node n1
	same_as_old snapshot
	(($(wc -l <listing) == 14))
}

# Restart each leader until the election falls on ID.
make_leader() { # ID
	local id i
	for ((i = 0; i < 20; i++)); do
		id=$(leader "$1")
		[ "$id" != "$1" ] || return 0
		stop_node "$id"
		old back "${id#n}"
	done
	fail "$1 is never elected"
}

# n3 lacks the last keys. n1, the leader, has one that it could not commit.
uneven_cluster() {
	local id
	MEMBER_ARGS=(--vnodes 64 --claims any)
	old cluster 3
	make_leader n1
	for id in n1 n2 n3; do claim_some "$id" 2; done
	ctl_at n2 park n2-2
	cut_power n3
	claim_noted n2 late
	wait_for 10 agree n1 n2
	listing n1 >listing
	split 1 2
	run ! touch "$(mnt n1)/keys/in-doubt"
	cut_power n2
	cut_power n1
	heal
}

@test "three migrated nodes with logs of different lengths resume, and keep their peers" {
	uneven_cluster
	keep three n1 n2 n3
	migrate n1 n2 n3
	for k in 1 2 3; do launch_again $k; done
	for k in 1 2 3; do started n$k; done
	wait_for 20 agree n1 n2 n3
	listing n3 | grep -v ^in-doubt | lasting | diff -u <(lasting listing) -
	can_claim n3 new
}

@test "a node that is migrated before the others does not harm them, and is not harmed by them" {
	MEMBER_ARGS=(--claims any)
	old cluster 3
	claim_some n3 2
	stop_node n3
	migrate n3
	launch_again 3
	wait_for 30 grep -q 'not ready after' "$(log_of n3)"
	claim_noted n1 meanwhile
	stop_node n1
	stop_node n2
	migrate n1 n2
	for k in 1 2; do launch_again $k; done
	for k in 1 2 3; do started n$k; done
	wait_for 20 agree n1 n2 n3
	[ "$(names n3 keys | xargs)" = "meanwhile n3-1 n3-2" ]
}

@test "the old program can still use the original state after a migration" {
	old start_node n1
	fill n1 ""
	listing n1 >listing
	stop_node n1
	migrate n1
	start_node n1
	touch "$(mnt n1)/keys/only-new"
	stop_node n1
	old start_node n1 --state n1/state/before-migration
	listing n1 | lasting | diff -u <(lasting listing) -
}

@test "a state that a release has refused is migrated all the same" {
	old start_node n1
	fill n1 ""
	listing n1 >listing
	stop_node n1
	run -78 "$("$ROOT/tests/compat/release.bash" latest)" mount -f \
		--state n1/state --bind 127.0.0.1:0 n1/mnt
	migrate n1
	start_node n1
	listing n1 | lasting | diff -u <(lasting listing) -
}

# Do something to some key on some node. Much of it is refused, which is as good.
churn() { # ROUNDS ID...
	local i id key verbs=(take take take give park finish force) ids=("${@:2}")
	for ((i = 0; i < $1; i++)); do
		id=${ids[RANDOM % ${#ids[@]}]} key=k$((RANDOM % 40))
		case $((RANDOM % 12)) in
		0 | 1) echo "$i" >"$(mnt "$id")/keys/$key" ;;
		2 | 3) echo "$i" >"$(mnt "$id")/submit/$key" ;;
		4) ctl "$id" submit "$key" ;;
		5) mv "$(mnt "$id")/parked/$key" "$(mnt "$id")/recover/" ;;
		6) rm "$(mnt "$id")/release/$key" ;;
		*) ctl_at "$id" "${verbs[RANDOM % ${#verbs[@]}]}" "$key" ;;
		esac 2>/dev/null || true
	done
}

rows() { # ID: everything in the store
	sqlite3 "$1/state/store/keys.db" 'SELECT hex(record) FROM keys ORDER BY life;
		SELECT name, hex(value) FROM states ORDER BY name'
}

# The old program's snapshot says what its log comes to. So a state must give the
# same bytes whether it is migrated from that snapshot or from the log alone.
log_comes_to_snapshot() { # CLAIMS
	need sqlite3
	RANDOM=${SEED:=$SRANDOM}
	echo "SEED=$SEED"
	MEMBER_ARGS=(--vnodes 16 --claims "$1" --max-attempts 2 --calm 0)
	old cluster 3
	cp -a n1/state/store empty-store
	churn 150 n1 n2 n3
	ctl n2 weight 300
	churn 100 n1 n2 n3
	exec {OPEN}>"$(mnt n3)/submit/half-written"
	crash_node n3
	exec {OPEN}>&-
	churn 150 n1 n2
	old back 3
	ctl n2 drain
	churn 100 n1 n2 n3
	for id in n1 n3; do ctl $id weight 0; done # nobody owns anything
	churn 50 n1 n2 n3
	ctl n2 resume
	stop_node n3
	old back 3
	churn 100 n1 n2 n3
	force_snapshot n1
	stop_nodes

	mkdir whole
	cp -a n1/state whole/
	rm -r whole/state/store
	mv empty-store whole/state/store
	migrate n1 whole
	(($(rows n1 | wc -l) > 20))
	cmp <(rows n1) <(rows whole)
}

@test "replaying the log gives what the old program stored, with claims=owner" {
	log_comes_to_snapshot owner
}

@test "replaying the log gives what the old program stored, with claims=any" {
	log_comes_to_snapshot any
}
