# SPDX-License-Identifier: MIT
# The stages of `make check-release`, for release.bash.
#
#	stage NAME LOAD COMMAND [INPUT...]
#
# LOAD is how much of the machine the stage needs; a processor carries LOAD_PER_CPU. A stage
# with the load 0 gets only the time that no other stage wants.
# The inputs of every stage are the files that are not in OPTIONAL. Each INPUT adds some of
# those, as a pattern of git, in which * also matches a slash.
# shellcheck shell=bash disable=SC2034 # used by release.bash
# shellcheck disable=SC2046,SC2207 # lists of patterns, which release.bash does not expand

LOAD_PER_CPU=4
ALONE=10000 # more than any MAX_LOAD
OPTIONAL=('*.md' man/demo.svg '*.bats' '*_test.c' tests/{bench,compat,fuzz,system}
	tests/{chaos,fuzz,lint,package}.bash tests/batch/hosts/slow
	tests/runner/{guards,lists,release.bash,stages.bash})

# Run once before the stages, which start from a copy of its results.
BUILD='fs/packaging/deps release && make -s -j"$(nproc)" CC=gcc WERROR=-Werror all tools &&
	make static'

listed() { # LIST...: prints these lists, and the files that they name
	local list
	for list; do
		echo "tests/runner/lists/$list.list"
		awk '/^[^#]/ { print "tests/" $1 }' "tests/runner/lists/$list.list"
	done
}

excluded=($(listed virtual manual)) # what a run of tests with real daemons leaves out
ci_tests=('*.bats' ':!tests/'{compat,system,runner/guards,batch/hosts/slow})
compat_scripts=(tests/compat/release{.bash,s.bash,s.tsv})
suite_inputs=('*.bats' tests/compat/{'*.bash','*.py',patches,releases.tsv,timed.list} tests/chaos.bash)
packaged_docs=(CHANGES.md README.md 'man/*.[1-8].md')

# The stages with the highest load come first, or the others would keep them waiting. Then
# come the longest. Only bare-* run `make check`, which plays the README and the guide.
bare=($(listed check) "${excluded[@]}" tests/system/bare.bash README.md man/ringfs-guide.7.md)
stage suites-timed $ALONE 'make check-compat PARTS=timed' "${suite_inputs[@]}" 'tests/compat/suite-*'
stage bare-unstable 5 'make check-bare RELEASE=unstable' "${bare[@]}" tests/system/uutils.bats
stage ci-bats 5 'tests/run.bash other_bats' "${ci_tests[@]}" tests/chaos.bash \
	$(listed check disk plain persistent separate) "${excluded[@]}"
stage sanitized-bats 5 'tests/run.bash sanitized_bats' \
	$(listed sanitized sanitized-soak) "${excluded[@]}"
stage machines 5 'make check-machines' tests/system/machines "${compat_scripts[@]}" CHANGES.md
stage bare-13 5 'make check-bare RELEASE=13' "${bare[@]}"
stage bare-12 5 'make check-bare RELEASE=12' "${bare[@]}"
stage separate 4 'tests/run.bash separate' $(listed separate-release) "${excluded[@]}" README.md

# These compare the old tests with today's. Without the manual, they play every old page.
for release in $(. tests/compat/releases.bash && release_versions); do
	stage "suite-$release" 2 "tests/compat/suite.bash --changed --untimed $release" \
		"${suite_inputs[@]}" "tests/compat/suite-$release.tsv"
done
stage compat-tests 1 'make check-compat PARTS=tests' tests/compat \
	':!tests/compat/'{'suite*',patches,timed.list,README.md}
for kernel in 5.10 6.12 6.1 6.12-old; do
	stage "linux-$kernel" 2 "make check-kernels KERNELS=$kernel" \
		tests/system/kernels $(listed kernels{,-changed,-reads,-commits})
done
stage unit 2 'tests/run.bash sanitized_unit other_unit' '*_test.c' $(listed check virtual)
stage fuzz 2 'tests/run.bash fuzz' tests/fuzz{,.bash}
stage chaos 2 'tests/run.bash chaos' tests/chaos.bash tests/system/jobs.bash
stage compat-chaos 2 'make check-compat PARTS=chaos' "${compat_scripts[@]}" \
	tests/{compat/run,chaos}.bash
stage deb 1 'make check-deb' tests/package.bash "${packaged_docs[@]}"
stage rpm 1 'make check-rpm' tests/package.bash "${packaged_docs[@]}"
stage dsc 1 'make check-dsc' '*'
stage ssh 2 'make check-ssh' tests/batch/hosts/slow man/ringfs-hosts.7.md
stage containers 1 'make check-containers' tests/system/containers.bash man/ringfs-containers.7.md
stage systemd 1 'make check-systemd' tests/system/systemd.bash \
	man/ringfs-{operating,recipes,upgrade}.7.md
stage simulation 1 'tests/run.bash other_simulation' $(listed check virtual)
stage fleet 2 'make check-fleet' tests/system/fleet.bats
stage manual 2 'tests/run.bash manual guards' '*'
stage analysis 0 'tests/run.bash compilers tidy' '*.[ch]'
