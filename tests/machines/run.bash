#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/machines/run.bash NEW.deb OLD.deb [TRIAL...]
#
# Tries the package on three booted Debian 13 machines, for what containers cannot show:
# boots, shutdowns, the OOM killer, power failures. OLD is the former release's package.
# trials.bash has the trials; without names, all of them run. This needs root and x86-64.
#
# IMAGE   where the guests' disk is kept; build/machines by default
# ACCEL   kvm or tcg; by default KVM if it works. Emulated, each trial takes minutes
set -eu
HERE=$(realpath "$(dirname "$0")")
. "$HERE/../debian.bash"
. "$HERE/image.bash"
. "$HERE/guests.bash"
. "$HERE/trials.bash"
(($# >= 2)) || { sed -n 's/^# \(Usage\)/\1/p' "$0" >&2 && exit 64; }
# shellcheck disable=SC2034 # for trials.bash
NEW=$(realpath -e "$1") OLD=$(realpath -m "$2")
shift 2
(($# > 0)) || set -- "${TRIALS[@]}"
IMAGE=$(realpath -m "${IMAGE:-$HERE/../../build/machines}")
D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-machines.XXXXXX")
HAS_RING='' trial=''
exec 3>&1

within() { # SECONDS COMMAND...
	local end=$((SECONDS + $1))
	until "${@:2}" </dev/null >"$D/attempt" 2>&1; do
		((SECONDS < end)) || { echo "in vain: ${*:2}" && cat "$D/attempt" && return 1; }
		sleep 2
	done
}

show_failure() {
	local guest
	echo "not ok - $trial"
	tail -n 30 "$D/log"
	for guest in "${!QEMU[@]}"; do
		on "$guest" "journalctl -q -n 25 -u 'ringfs*'" </dev/null || tail "$D/$guest.console"
	done
}

clean_up() {
	set +e
	[ -z "$trial" ] || show_failure >&3 2>&1
	cut_power
	ip netns del "$NET" 2>/dev/null
	rm -rf "$D"
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
set -E
trap 'echo "line ${BASH_LINENO[0]}, $LINENO: $BASH_COMMAND" >&2' ERR

run_trial() { # NAME
	local began=$SECONDS
	trial=$1
	"trial_$1" </dev/null >"$D/log" 2>&1
	echo "ok - $1: $(sed -n "s/^trial_$1() { # //p" "$HERE/trials.bash") ($((SECONDS - began)) s)"
	trial=
}

for name; do
	[[ " ${TRIALS[*]} " == *" $name "* ]] ||
		{ echo "the trials are: ${TRIALS[*]}" >&2 && exit 64; }
done
image_make
choose_accelerator
echo "# accelerator: $ACCEL"
make_network
for name; do
	[[ -n $HAS_RING || $name == @(upgrade|install) ]] || run_trial install
	[ "$name" != upgrade ] || HAS_RING=
	run_trial "$name"
done
echo "$# passed, 0 failed"
