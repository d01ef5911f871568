# SPDX-License-Identifier: MIT
# The stages of `make check-release`, for release.bash. The longest come first.
#
#	stage NAME LOAD COMMAND [INPUT...]
#
# LOAD is how much of the machine the stage needs; a processor carries LOAD_PER_CPU.
# The inputs of every stage are the files that are not in OPTIONAL. Each INPUT adds some of
# those, as a pattern of git, in which * also matches a slash.
# shellcheck shell=bash disable=SC2034 # used by release.bash

LOAD_PER_CPU=3
OPTIONAL=('*.md' man/demo.svg '*.bats' '*_test.c' tests/{bench,compat,fuzz,system}
	tests/runner/{guards,lists})

# Run once before the stages, which start from a copy of its results.
BUILD='fs/packaging/deps release && make -s -j"$(nproc)" CC=gcc WERROR=-Werror all tools &&
	make static'

shell_tests=('*.bats' tests/runner/lists)
all_tests=("${shell_tests[@]}" '*_test.c' 'tests/bench/*.[ch]' tests/{compat,fuzz})
compat_scripts=('tests/compat/*.bash' 'tests/compat/*.tsv')
packaged_docs=(CHANGES.md README.md 'man/*.[1-8].md')

stage ci 4 'tests/run.bash programs' "${all_tests[@]}"
stage release 3 'tests/run.bash release' "${all_tests[@]}" tests/system/jobs.bash
stage compat-tests 1 'make check-compat PARTS=tests' tests/compat
for kernel in 5.10 6.12 6.1 6.12-old; do
	stage "linux-$kernel" 1 "make check-kernels KERNELS=$kernel" \
		tests/system/kernels tests/runner/lists 'tests/fs/*.bats' tests/workers/toolsets.bats
done
stage machines 4 'make check-machines' tests/system/machines "${compat_scripts[@]}" CHANGES.md
# These are the only runs of `make check`, which plays the README and the guide.
for release in 12 13 unstable; do
	stage "bare-$release" 3 "make check-bare RELEASE=$release" "${shell_tests[@]}" '*_test.c' \
		tests/system/bare.bash README.md man/ringfs-guide.7.md
done
# This compares the old tests with today's. Without the manual, it plays every old page.
stage compat-suite 2 'make check-compat PARTS=changed' tests/compat '*.bats'
stage compat-chaos 2 'make check-compat PARTS=chaos' "${compat_scripts[@]}"
stage ssh 2 'make check-ssh' 'tests/batch/hosts/slow' man/ringfs-hosts.7.md
stage manual 2 'tests/run.bash manual guards' '*'
stage deb 2 'make check-deb' "${packaged_docs[@]}"
stage rpm 2 'make check-rpm' "${packaged_docs[@]}"
stage containers 1 'make check-containers' tests/system/containers.bash man/ringfs-operating.7.md
stage fleet 2 'make check-fleet' tests/system/fleet.bats
stage systemd 1 'make check-systemd' tests/system/systemd.bash man/ringfs-{operating,recipes}.7.md
stage shared 3 'tests/run.bash shared' "${shell_tests[@]}" README.md
