#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The life of a cluster that an autoscaler runs: all machines have the same
# configuration file, and nobody uses an administrative subcommand.
#
# Run it with `make check-fleet`, which provides a private mount namespace. SEED picks
# the order of the machines, and BOOT_GAP is the seconds between the last boots.

load ../helper
load ../hosts
load ../cluster

MACHINES=() # the numbers of those that exist
WORKERS=()  # pids, by number

local_setup() {
	need root fuse jq
	[ -n "${PRIVATE_MOUNTS-}" ] || fail "run this test with 'make check-fleet'"
	cd "$BATS_TEST_TMPDIR" || return
	echo "# seed ${SEED:=$RANDOM}" >&3
	RANDOM=$SEED
	touch etc-hosts accepted finished
	mount --bind etc-hosts /etc/hosts
	mkdir -p /run/netns
	mount -t tmpfs tmpfs /run/netns
	ringfs keygen key
	cat >ringfs.conf <<-EOF
		new = yes
		join = ring.test:7400
		expect = 3
		elastic = yes
		key-file = $PWD/key
	EOF
}

local_teardown() {
	kill -KILL "${WORKERS[@]}" ${PRODUCER-} 2>/dev/null || true
	[ -z "${PRIVATE_MOUNTS-}" ] || umount /etc/hosts
}

shuffle() { # K...: sets ORDER
	local k at
	ORDER=()
	for k; do
		at=$((RANDOM % (${#ORDER[@]} + 1)))
		ORDER=("${ORDER[@]:0:at}" "$k" "${ORDER[@]:at}")
	done
}

# ---- Machines ----

publish() {
	printf '10.77.0.%d ring.test\n' "${MACHINES[@]}" >etc-hosts
}

create() { # K...
	local k
	for k; do MACHINES[k]=$k; done
	publish
}

boot() { # K
	ON="nsenter --net=/run/netns/$(host_ns "$1")" BIND=$(addr "$1") \
		launch_node "n$1" --config ringfs.conf --zone "zone-$(($1 % 3))"
}

# Wait until the machines are ready in the one cluster, and start their workers.
employ() { # K...
	local k id
	for k; do
		wait_for 60 is "n$k" ready
		id=$(jq -er .cluster "$(mnt "n$k")/status/json")
		[ "$id" = "${CLUSTER:=$id}" ] || fail "n$k is in another cluster"
		spawn "$RINGFS_BIN" work -m "$(mnt "n$k")" -Q jobs -j 2 -- \
			sh -c 'sleep 1 && echo "$1" >>finished' job >>log/workers 2>&1
		WORKERS[k]=$!
	done
}

boot_together() { # K...
	local k
	shuffle "$@"
	for k in "${ORDER[@]}"; do
		boot "$k"
		pause "0.$((RANDOM % 10))"
	done
	employ "$@"
}

kill_worker() { # K
	kill -KILL "${WORKERS[$1]}" 2>/dev/null || true
	wait "${WORKERS[$1]}" 2>/dev/null || true
	unset "WORKERS[$1]"
}

# A machine that is off does not even refuse connections.
set_links() { # up|down K...
	local k
	for k in "${@:2}"; do on "$k" ip link set eth0 "$1"; done
}

power_off() { # K...
	local k
	set_links down "$@"
	cut_power "${@/#/n}"
	for k; do kill_worker "$k"; done
}

terminate() { # K
	stop_node "n$1"
	kill_worker "$1"
	set_links down "$1"
	unset "MACHINES[$1]"
	publish
}

# ---- Jobs ----

# Submit to each machine in turn, and record the jobs that were accepted.
produce() {
	local n=0 file
	until [ -e enough ]; do
		for file in n*.pid; do
			n=$((n + 1))
			if "$RINGFS_BIN" submit -m "${file%.pid}/mnt" -Q jobs "job-$n"; then
				echo "job-$n" >>accepted
			fi
			sleep 0.4
		done
	done
}

has_finished_after() { # N: a job that was not among the first N to be accepted
	tail -n "+$(($1 + 1))" accepted | grep -qxFf finished
}

works() { # PHASE
	wait_for 60 has_finished_after "$(wc -l <accepted)"
	echo "# $SECONDS s, $(wc -l <finished) jobs: $1" >&3
}

# Every machine's check returns to 0 by itself. A dead one retires after a minute.
heals() {
	wait_for 120 is_healed "${MACHINES[@]/#/n}"
}

all_miss() { # K...: all other machines report that members are down
	local k
	for k in "${MACHINES[@]}"; do
		[[ " $* " == *" $k "* ]] || wait_for 60 has_condition "n$k" member_down
	done
}

is_spread() { # ID: five vote, and any zone may fail
	voters "$1" 5 && grep -qx 'tolerates 2' "$(mnt "$1")/status/quorum" &&
		! grep 'the loss of zone' "$(mnt "$1")/status/json"
}

@test "a cluster forms, grows, loses a zone, is replaced, shrinks and reboots without an operator" {
	hosts 27
	create 1 2 3
	boot_together 1 2 3
	export -f produce
	spawn bash -c produce >>log/producer 2>&1
	PRODUCER=$!
	works "three machines have formed a cluster"
	heals

	create {4..9}
	boot_together {4..9}
	wait_for 60 is_spread n9
	works "it has nine machines in three zones"
	heals

	first=$((1 + RANDOM % 3))
	zone=("$first" $((first + 3)) $((first + 6)))
	power_off "${zone[@]}"
	for k in "${zone[@]}"; do wait_for 60 sees "n$((first + 1))" "n$k" dead; done
	works "one zone has no power"
	wait_for 60 grep -qx 'tolerates 2' "$(mnt "n$((first + 1))")/status/quorum"
	all_miss "${zone[@]}"
	set_links up "${zone[@]}"
	boot_together "${zone[@]}"
	wait_for 60 is_spread n9
	works "the zone is back"
	heals

	shuffle {1..9}
	for old in "${ORDER[@]}"; do
		create $((old + 9))
		boot_together $((old + 9))
		terminate "$old"
	done
	works "every machine is replaced"
	heals

	old=$((10 + RANDOM % 9))
	power_off "$old"
	unset "MACHINES[old]"
	all_miss "$old"
	create $((old + 9))
	boot_together $((old + 9))
	works "a machine has died, and is replaced"
	heals

	shuffle "${MACHINES[@]}"
	for old in "${ORDER[@]:3}"; do terminate "$old"; done
	works "three machines are left"
	ACCEPTED=zone_critical # two of them may share a zone
	heals

	power_off "${MACHINES[@]}"
	shuffle "${MACHINES[@]}"
	for k in "${ORDER[@]}"; do
		((k == ORDER[0])) || pause "${BOOT_GAP:-60}"
		set_links up "$k"
		boot "$k"
		((k == ORDER[1])) || continue
		employ "${ORDER[@]:0:2}"
		works "two of them have booted"
		wait_for 60 has_condition "n$k" no_failover
	done
	employ "${ORDER[2]}"
	works "all have booted"
	heals

	touch enough
	wait "$PRODUCER"
	PRODUCER=
	ringfs wait -m "$(mnt "n${ORDER[0]}")" -Q jobs --timeout 2m
	run -1 grep -vxFf finished accepted
	wait_for 30 agree "${MACHINES[@]/#/n}"
}
