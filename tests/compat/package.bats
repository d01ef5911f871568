#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The upgrade from the previous release as the packages do it: they replace the program,
# and run fs/packaging/reload.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../hosts
load ../cluster
load ../lib/calls
load compat
load use

# A reload looks at all mounts of the machine, and another test may have a daemon that hangs.
ignoring_others() { # COMMAND...
	local said status=0
	said=$("$@" 2>&1) || status=$?
	[ -z "$said" ] ||
		awk -v ours="$BATS_TEST_TMPDIR/" '!/no daemon answers at/ || index($0, ours)' <<<"$said"
	return $status
}

reload() { # ID
	ignoring_others "$ROOT/fs/packaging/reload" "$BATS_TEST_TMPDIR/$1/ringfs"
}

# On each node, the old release runs a job, a `once`, a `lead` and a locked key. All wait
# for the file `end`.
begin_commands() { # ID
	local m stay='echo began >>"$0"; until [ -e end ]; do sleep 0.2; done; echo ended >>"$0"'
	m=$(mnt "$1")
	"$OLD" submit -m "$m" -Q "q-$1" job
	spawn "$OLD" work -m "$m" -Q "q-$1" --once -- sh -c "$stay" "ran.job-$1"
	COMMANDS+=($!)
	spawn "$OLD" once -m "$m" "once-$1" -- sh -c "$stay" "ran.once-$1"
	COMMANDS+=($!)
	spawn "$OLD" lead -m "$m" "lead-$1" -- sh -c "$stay" "ran.lead-$1"
	COMMANDS+=($!)
	touch "$m/keys/lock-$1"
	spawn flock "$m/owned/lock-$1" sh -c "$stay; rm \"\$1\"" "ran.lock-$1" "$m/owned/lock-$1"
	COMMANDS+=($!)
}

have_begun() { # COUNT
	[ "$(cat ran.* | grep -c began)" = "$1" ]
}

@test "three nodes that are upgraded at the same moment stop no job, once or lead" {
	local id pid reloads=() COMMANDS=()
	cluster_of "$OLD" "$OLD" "$OLD"
	for id in n1 n2 n3; do begin_commands $id; done
	wait_for 20 have_begun 12

	for id in n1 n2 n3; do install_on $id "$NEW"; done
	for id in n1 n2 n3; do
		spawn reload $id
		reloads+=($!)
	done
	for pid in "${reloads[@]}"; do wait "$pid"; done
	for id in n1 n2 n3; do
		[ "/proc/$(pid_of $id)/exe" -ef $id/ringfs ]
		wait_for 20 has_level $id "$NEW_LEVEL"
		can_claim $id "after-$id"
	done

	touch end
	for pid in "${COMMANDS[@]}"; do wait "$pid"; done
	for id in ran.*; do [ "$(xargs <"$id")" = 'began ended' ]; done
	for id in n1 n2 n3; do ringfs wait -m "$(mnt n1)" -Q q-$id job; done
}

@test "a refused reload says why and succeeds, and leaves other daemons alone" {
	start_tagged_cluster
	begin_use
	install_on n1 "$NEW"
	install_on n2 "$NEW"
	mv n1/state/key key
	run -0 reload n1
	[[ $output == *'continues as before'*key*"ringfs upgrade -m '$M'" ]]
	mv key n1/state/key
	still_used refused

	run -0 reload n1
	output_is <<<"ringfs: the daemon of $M is upgraded"
	still_used upgraded
	run ! test "/proc/$(pid_of n2)/exe" -ef n2/ringfs
	run -0 reload n1
	[ -z "$output" ]
	end_use
}

@test "a mount whose path has a space and a digit is reloaded" {
	install_on 'a 1' "$OLD"
	as 'a 1' start_node 'a 1' --name a
	install_on 'a 1' "$NEW"
	run -0 reload 'a 1'
	output_is <<<"ringfs: the daemon of $(mnt 'a 1') is upgraded"
	unmount_node 'a 1'
}

@test "subcommands work between the installation and the reload" {
	alone "$OLD"
	ringfs queue q attempts=1 keep=1d
	ringfs submit -Q q good bad cancelled
	ringfs cancel -Q q cancelled
	run -1 ringfs work -Q q --once --output -- sh -c 'echo "out $0"; [ $0 = good ]'
	ringfs wait -Q q good
	run -1 ringfs wait -Q q bad
	[ "$(ringfs output -Q q good)" = 'out good' ]
	ringfs show -Q q bad | grep parked
	ringfs history -Q q --since 1h | grep 'succeeded.*good'
	ringfs retry -Q q bad
	ringfs finish -Q q --force bad
	[ "$(ringfs list -Q q --state parked)" = cancelled ]
	ringfs claim k
	ringfs finish k
	for _ in 1 2; do ringfs once --every 366d nightly -- sh -c 'echo ran >>once'; done
	[ "$(<once)" = ran ]
	ringfs history nightly
	ringfs lead db -- touch led
	[ -e led ]
	[ "$(ringfs map -k -- echo ::: a b | xargs)" = 'a b' ]
	ringfs queues | grep -w q
	ringfs members | grep -w n1
	ringfs top </dev/null | grep -w n1
	ringfs backup saved
	ringfs status --check --ignore keys_parked
	ringfs drain --wait
}

@test "a reload names a daemon that hangs, and a configuration that would prevent a restart" {
	echo 'op-timeout = 900ms' >conf
	alone "$OLD" --config "$PWD/conf"
	echo 'op-timeout = 900' >conf
	install_on n1 "$NEW"
	kill -STOP "$(pid_of n1)"
	run -0 reload n1
	kill -CONT "$(pid_of n1)"
	[[ $output == *"no daemon answers at $M;"*"ringfs upgrade -m '$M'" ]]

	run -0 reload n1
	[[ $output == *"prevent a restart; correct $PWD/conf"*'is upgraded' ]]
	grep 'conf:1: .*900ms' log/n1
}

# Run the package's script on standard input for n1, with a shell function as systemctl.
run_script() { # SYSTEMCTL ARG
	sed -e "s|/srv/ring|$M|g; s|/run/systemd/system|$PWD|; s|/var/lib/ringfs|$PWD/n1/state|" \
		-e "s|/usr/lib/ringfs|$ROOT/fs/packaging|; s|/usr/bin/ringfs|$PWD/n1/ringfs|" \
		-e "s|%{_prefix}/lib/ringfs|$ROOT/fs/packaging|; s|%{_bindir}|$PWD/n1|" \
		-e "s|/usr/sbin/policy-rc.d|$PWD/policy|g" \
		-e 's|systemd-run -q --wait --collect ||; /^%/d' >script
	ignoring_others sh -c "getent() { :; }; systemctl() { $1; }; . ./script" - "$2"
}

# bats test_tags=compat-short
@test "postinst upgrades the daemon before the new unit applies" {
	alone "$OLD"
	install_on n1 "$NEW"
	run_script "cp /proc/$(pid_of n1)/exe at-\$1" configure <"$ROOT/fs/packaging/debian/ringfs.postinst"
	cmp at-daemon-reload "$NEW"
}

set_policy() { # STATUS
	printf '#!/bin/sh\necho "$@" >asked\nexit %s\n' "$1" >policy
	chmod +x policy
}

check_policy() { # SCRIPT ARG
	alone "$OLD"
	install_on n1 "$NEW"
	set_policy 101
	run -0 run_script : "$2" <"$1"
	output_is <<<"ringfs: $PWD/policy forbids upgrading the daemon of $M; to do so, run: ringfs upgrade -m '$M'"
	[ "$(<asked)" = 'ringfs.service reload' ]
	runs n1 "$OLD"

	set_policy 104
	run_script : "$2" <"$1"
	runs n1 "$NEW"
}

# bats test_tags=compat-short
@test "the deb upgrades the daemon only if policy-rc.d allows it" {
	check_policy "$ROOT/fs/packaging/debian/ringfs.postinst" configure
}

@test "the rpm upgrades the daemon only if policy-rc.d allows it" {
	sed -n '/^%posttrans/,/^%files/p' "$ROOT/fs/packaging/ringfs.spec" >posttrans
	check_policy posttrans 1
}

@test "the removal of the deb stops the services only if policy-rc.d allows it" {
	alone "$NEW"
	set_policy 101
	run -0 run_script 'touch "did-$1"' remove <"$ROOT/fs/packaging/debian/ringfs.prerm"
	[[ $output == *'forbids stopping services; to do so, run: systemctl stop '* ]]
	[ ! -e did-stop ]
	set_policy 0
	run_script 'touch "did-$1"' remove <"$ROOT/fs/packaging/debian/ringfs.prerm"
	[ -e did-stop ]
}

@test "a reload names a daemon once despite bind mounts, and no daemon that is stopped" {
	need root
	alone "$OLD"
	ringfs queue q attempts=1
	install_on n1 "$NEW"
	set_policy 101
	mkdir whole part
	run -0 ignoring_others unshare -m sh -ec 'mount --bind "$1" whole; mount --bind "$1/queues/q" part; "$2" "$3" "$4"' \
		- "$M" "$ROOT/fs/packaging/reload" "$PWD/n1/ringfs" "$PWD/policy"
	[[ ${#lines[@]} = 1 && $output == *"forbids upgrading the daemon of $M;"* ]]

	reload n1
	stop_node n1
	is_mounted "$M"
	run -0 reload n1
	[ -z "$output" ]
	ringfs umount "$M"
}

@test "a reload without /proc says nothing" {
	need root
	run -0 unshare -m sh -ec 'mount -t tmpfs none /proc; "$1" "$2"' - "$ROOT/fs/packaging/reload" "$NEW"
	[ -z "$output" ]
}

@test "needrestart leaves the units of the package alone, and no others" {
	need perl
	run -0 perl -le 'do shift; for $unit (@ARGV) { $unit =~ $_ && !$nrconf{override_rc}{$_} and print $unit
		for keys %{$nrconf{override_rc}} }' "$ROOT/fs/packaging/needrestart.conf" \
		ringfs.service ringfs-lead@web.service ringfsx.service cron.service
	[ "${lines[*]}" = 'ringfs.service ringfs-lead@web.service' ]
}

# The lock and the lease make calls wait for a next daemon until the test has ended.
check_removal() { # ARG, and the script on standard input
	cat >removal
	alone "$NEW" --lease 5m
	lock_keys k
	run_script : "$1" <removal
	is_mounted "$M" # a daemon that systemd has not started
	stop_at_once n1
	run_script : "$1" <removal
	run ! is_mounted "$M"
	kill "${LOCKERS[@]}"
}

# bats test_tags=compat-short
@test "the removal of the deb just after the stop removes the mount" {
	check_removal remove <"$ROOT/fs/packaging/debian/ringfs.prerm"
}

# bats test_tags=compat-short
@test "the removal of the rpm just after the stop removes the mount" {
	sed -n '/^%preun/,/^%postun/p' "$ROOT/fs/packaging/ringfs.spec" >preun
	check_removal 0 <preun
}
