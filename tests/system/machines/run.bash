#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/machines/run.bash NEW.deb OLD.deb [TRIAL...]
#
# Tries the package on three booted Debian 13 machines, for what containers cannot show:
# boots, shutdowns, the OOM killer, power failures. OLD is the former release's package.
# trials.bash has the trials; without names, all of them run. This needs root and x86-64.
#
# IMAGE   where the guests' disk is kept, and logs/ of the run; build/machines by default
# ACCEL   kvm or tcg; by default KVM if it works. Emulated, each trial takes minutes
set -eu
HERE=$(realpath "$(dirname "$0")")
. "$HERE/../../lib/debian.bash"
. "$HERE/../../lib/qemu.bash"
. "$HERE/image.bash"
. "$HERE/guests.bash"
. "$HERE/trials.bash"
(($# >= 2)) || { sed -n 's/^# \(Usage\)/\1/p' "$0" >&2 && exit 64; }
# shellcheck disable=SC2034 # for trials.bash
NEW=$(realpath -e "$1") OLD=$(realpath -m "$2")
shift 2
(($# > 0)) || set -- "${TRIALS[@]}"
IMAGE=$(realpath -m "${IMAGE:-$HERE/../../../build/machines}")
D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-machines.XXXXXX")
LOGS=$IMAGE/logs
has_ring='' passed=0 failed=0
exec 3>&1

within() { # SECONDS COMMAND...
	local end=$((SECONDS + $1))
	until "${@:2}" </dev/null >"$D/attempt" 2>&1; do
		((SECONDS < end)) || { echo "in vain: ${*:2}" && cat "$D/attempt" && return 1; }
		sleep 2
	done
}

show_failure() { # NAME
	local guest
	echo "not ok - $1; $LOGS has more"
	tail -n 30 "$LOGS/$1" | sed 's/^/# /'
	for guest in "${GUESTS[@]}"; do
		! pid_of "$guest" >/dev/null ||
			on "$guest" 'journalctl -q -n 2000' </dev/null >"$LOGS/$1.$guest" 2>&1
	done
}

clean_up() {
	set +e
	cut_power
	ip netns del "$NET" 2>/dev/null
	rm -rf "$D"
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP

# After a failure the guests are not trusted: the next trial gets new ones.
run_trial() { # NAME
	local began=$SECONDS status
	set +e
	(
		set -eE
		trap 'echo "line ${BASH_LINENO[0]}, $LINENO: $BASH_COMMAND" >&2' ERR
		"trial_$1"
	) </dev/null >"$LOGS/$1" 2>&1
	status=$?
	has_ring=
	if ((status == 0)); then
		echo "ok - $1: $(sed -n "s/^trial_$1() { # //p" "$HERE/trials.bash") ($((SECONDS - began)) s)"
		[[ $1 == @(upgrade|control) ]] || has_ring=1
		passed=$((passed + 1))
	else
		show_failure "$1"
		failed=$((failed + 1))
	fi
	set -e
}

for name; do
	[[ " ${TRIALS[*]} " == *" $name "* ]] ||
		{ echo "the trials are: ${TRIALS[*]}" >&2 && exit 64; }
done
image_make
choose_accelerator "$IMAGE/kernel"
echo "# accelerator: $ACCEL"
rm -rf "$LOGS"
mkdir "$LOGS"
make_network
for name; do
	if [[ -z $has_ring && $name != @(upgrade|install) ]]; then
		run_trial install
		[ -n "$has_ring" ] || break
	fi
	run_trial "$name"
done
echo "$passed passed, $failed failed"
((failed == 0))
