#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/release.bash [STAGE...]
# `make check-release`: what a release must pass in addition to CI. The stages are those
# below and those of run.bash; tests/README.md says what each covers. Named stages run one
# after another. A stage that fails does not end the run.
#
# All stages share build/, so that each variant of the program is built once.

# Keep only the variables that describe this machine. Others, such as TRIALS, could make a
# stage pass with a part of its tests.
INHERITED=(PATH PWD HOME USER LOGNAME TERM TMPDIR {http,https,no}_proxy MIRROR RAFT_ARCHIVE
	RINGFS_RELEASES IMAGE KERNEL_CACHE ACCEL CLOCK_RATE LIMIT)
for name in $(compgen -e); do
	[[ " ${INHERITED[*]} " == *" $name "* ]] || unset "$name"
done

# shellcheck source=tests/run.bash
. "$(dirname "$0")/../run.bash"
STRICT=1 CLEANUP_SECONDS=120

target() { # NAME ARG...: for make
	part "$1" one isolated make -s "${@:2}"
}

stage_build() {
	build_and_mount
	required_part "build static" build static benches
}

stage_analyzer() { idle target "analyzer" tidy TIDY_STEPS=40000; }
stage_bare() { target "Debian 13" check-bare RELEASE=13; }
stage_containers() { target "containers" check-containers; }
stage_deb() { target "deb" check-deb check-dsc; }
stage_fleet() { target "fleet" check-fleet; }
stage_kernels() { target "kernels" check-kernels KERNELS='5.10 6.12-old'; }
stage_overlap() { target "overlap" check-overlap; }
stage_ssh() { target "ssh" check-second-runs check-ssh; }
stage_suite() { target "previous suite" check-compat PARTS=changed; }
stage_systemd() { target "systemd" check-systemd; }

# Like the simulator, the model gets seeds that no release has run.
stage_seeds() {
	target "new seeds" check-seeds
	SEED=$(($(grep -vc '^#' tests/compat/releases.tsv) * 1000000)) TMPDIR=$DISK \
		TEST_FILES=tests/model/life.bats shell_part "model" build 1 +timed
}

stage_compat() {
	target "compat" check-compat PARTS=long
	target "mixed chaos" check-compat PARTS=chaos
}

in_turn() { # STAGE...
	local stage
	for stage; do "stage_$stage"; done
}

# Three sequences keep two processors busy. The stages that run many tests at once are in
# the same sequence. The previous release's suite runs alone, because it measures time.
stage_all() {
	in_turn bare sanitized chaos repair compat overlap &
	in_turn kernels containers ssh seeds &
	in_turn deb systemd fleet guards fuzz analyzer
	wait
	run_timed
	stage_suite
}

# `make check-systems`: the systems that the release leaves out, and the damage sweep.
stage_systems() {
	target "other kernels" check-kernels KERNELS='6.1 6.12' &
	target "Debian 12" check-bare RELEASE=12
	target "Debian unstable" check-bare RELEASE=unstable
	target "rpm" check-rpm
	target "damage" check-damage
	wait
	target "arm64" check-arm64
	target "machines" check-machines
}

# A bare Debian clones HEAD, and the other stages use the working tree.
changes=$(git status --porcelain --untracked-files=normal) && [ -z "$changes" ] ||
	die "commit or remove the changes that 'git status' shows"
# A failure may not happen again, so no run replaces the logs of another.
LOG=build/release/$(date +%Y%m%d-%H%M%S)-$$
echo "check: testing $(git rev-parse --short HEAD); the logs are in $LOG"
main build "${@:-all}"
