#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What release.bash runs, records and reports, with the real table of stages. In the small
# tree, each stage adds its name to $T/ran, and then runs the script $T/NAME if there is one.

load ../../helper
load guards

local_setup() {
	need git
	T=$BATS_TEST_TMPDIR
	small_tree .gitignore tests/runner/{release,stages}.bash tests/compat/releases.bash
	printf '%s\n' 1.0.0 1.1.0 >tests/compat/releases.tsv
	cp -r "$ROOT/tests/runner/lists" tests/runner/
	mkdir -p fs/packaging man tests/{fs,system}
	touch fs/main.c man/ringfs-{guide.7,status.5}.md tests/fs/a.bats tests/system/fleet.bats
	cat >tests/run.bash <<-EOF
		#!/bin/sh
		mkdir -p build
		echo "\${PWD##*/}" >>$T/ran
		[ ! -e "$T/\${PWD##*/}" ] || . "$T/\${PWD##*/}"
	EOF
	chmod +x tests/run.bash
	cp tests/run.bash tests/compat/suite.bash
	echo 'exit 0' >fs/packaging/deps
	chmod +x fs/packaging/deps
	printf 'tools static Makefile: ;\n%%:\n\t@tests/run.bash\n' >Makefile
	git init -q
	commit
}

change() { # FILE
	echo change >>"$1"
	commit
}

release() { # [STAGE...]
	: >"$T/ran"
	tests/runner/release.bash "$@"
}

ran() { # prints the stages of the last run
	sort "$T/ran" | xargs
}

has_row() { # STAGE RESULT
	grep -qE "^$1 +$2 " <<<"$output" || fail "$1 is not '$2' in: $output"
}

@test "a failed stage does not stop the others, and only it runs again" {
	echo 'echo the reason; false' >"$T/deb"
	run -1 release
	says 'the reason'
	has_row deb FAILED
	has_row bare-unstable passed
	has_row separate passed
	rm "$T/deb"
	run -0 release
	[ "$(ran)" = deb ]
}

@test "the log of each failed run of a stage is kept" {
	for reason in first second; do
		echo "echo $reason; false" >"$T/deb"
		run -1 release deb
	done
	rm "$T/deb"
	run -1 release deb
	has_row deb passed
	[ "$(grep -hxE 'first|second' build/release/deb-*.failed-[12].log | xargs)" = 'first second' ]
	[ "$(find build/release -name '*.failed-*' | wc -l)" = 2 ]
}

@test "no stage runs beside the old tests that measure time" {
	MAX_LOAD=9999 run -1 release suites-timed analysis
	[[ $output == *'suites-timed passed'*'compilers tidy >'* ]]
}

@test "each stage names a target or a stage that exists, and each kernel has a stage" {
	run -1 release deb
	for target in $(grep -oE ' make [a-z][a-z-]+' <<<"$output" | cut -d ' ' -f 3); do
		grep -q "^$target:" "$ROOT"/{Makefile,fs/packaging/install.mk,tests/runner/tests.mk}
	done
	for stage in $(sed -n 's/.* tests\/run.bash //p' <<<"$output"); do
		grep -q "^stage_$stage()" "$ROOT/tests/run.bash"
	done
	. "$ROOT/tests/system/kernels/packages.bash"
	for kernel in $(kernel_names); do has_row "linux-$kernel" 'not run'; done
}

@test "a change voids the stages that have the file, and a change to the program voids all" {
	run -0 release
	all=$(ran)
	commit
	run -0 release
	[ "$(ran)" = '' ]
	change man/ringfs-status.5.md
	run -0 release
	[ "$(ran)" = 'deb dsc manual rpm' ]
	change man/ringfs-guide.7.md
	run -0 release
	[ "$(ran)" = 'bare-12 bare-13 bare-unstable deb dsc manual rpm' ]
	change tests/fs/a.bats
	run -0 release
	[ "$(ran)" = 'ci-bats dsc manual sanitized-bats suite-1.0.0 suite-1.1.0 suites-timed' ]
	change tests/compat/suite-1.1.0.tsv
	run -0 release
	[ "$(ran)" = 'dsc manual suite-1.1.0 suites-timed' ]
	sed -i 's/make check-fleet/& -s/' tests/runner/stages.bash
	commit
	run -0 release
	[ "$(ran)" = 'dsc fleet manual' ]
	change fs/main.c
	run -0 release
	[ "$(ran)" = "$all" ]
	change a-file-of-a-new-kind
	run -0 release
	[ "$(ran)" = "$all" ]
}

@test "a stage sees its inputs and the shared build, and nothing else, even in git" {
	echo 'touch build/program' >"$T/build"
	echo "{ ls man tests/*/*.bats build/program; git ls-tree -r HEAD man; } >$T/seen 2>&-; :" >"$T/fleet"
	run -1 release fleet
	[ "$(xargs <"$T/seen")" = 'build/program tests/system/fleet.bats' ]
}

@test "uncommitted changes are refused, and later ones do not reach a stage" {
	touch new
	run -1 release
	says 'commit or remove'
	rm new
	echo "echo change >$PWD/fs/main.c" >"$T/build"
	echo '[ ! -s fs/main.c ]' >"$T/deb"
	run -1 release deb
	has_row deb passed
}

@test "stages run side by side, as far as their loads allow" {
	mkfifo "$T/pipe"
	echo "timeout 100 sh -c 'echo >$T/pipe'" >"$T/deb"
	echo "timeout 100 cat $T/pipe" >"$T/rpm"
	MAX_LOAD=2 run -1 release deb rpm fleet
	has_row deb passed
	has_row rpm passed
	[[ $output =~ (deb|rpm)\ passed.*make\ check-fleet\ \> ]]
}

@test "no stage runs after a failed build, and the packages are kept" {
	echo false >"$T/build"
	run -1 release
	[ "$(ran)" = build ]
	rm "$T/build"
	echo 'touch build/new.deb' >"$T/deb"
	run -1 release deb
	[ -e build/new.deb ]
}

@test "the source archives come from the stage that has all files" {
	echo 'find tests -name a.bats | tee build/a.dsc build/a.tar.gz build/a.tar.xz' |
		tee "$T"/{dsc,deb,rpm}
	run -1 release dsc deb rpm
	for file in build/a.{dsc,tar.gz,tar.xz}; do [ "$(<"$file")" = tests/fs/a.bats ]; done
}

@test "a reused result brings back the package that it tested" {
	echo 'cp man/ringfs-status.5.md build/new.deb' >"$T/deb"
	run -1 release deb
	change man/ringfs-status.5.md
	run -1 release deb
	[ "$(<build/new.deb)" = change ]
	git reset -q --hard HEAD^
	run -1 release deb
	[ "$(ran)" = '' ]
	cmp man/ringfs-status.5.md build/new.deb
}

@test "an interrupted run stops its stages, and is resumed there" {
	run -1 release deb
	echo "sleep 600 & echo \$! >$T/pid; wait" >"$T/rpm"
	spawn tests/runner/release.bash deb rpm
	pid=$!
	wait_for 10 test -s "$T/pid"
	run -1 release ssh
	says 'another run'
	kill "$pid"
	exits_with 130 "$pid"
	wait_for 10 gone "$(<"$T/pid")"
	rm "$T/rpm"
	run -1 release deb rpm
	[ "$(ran)" = rpm ]
}

@test "an interrupted run ends only when its stages have cleaned up" {
	echo "(trap 'sleep 3; touch $T/clean' TERM; sleep 600 & : >$T/began; wait)" >"$T/rpm"
	spawn tests/runner/release.bash rpm
	pid=$!
	wait_for 10 test -e "$T/began"
	kill "$pid"
	exits_with 130 "$pid"
	[ -e "$T/clean" ]
}

@test "the stage of a killed run blocks the next run, but a process that it leaves does not" {
	mkfifo "$T/pipe"
	echo "sleep 100 & echo \$! >$T/pid; timeout 100 cat $T/pipe" >"$T/rpm"
	spawn tests/runner/release.bash rpm
	pid=$!
	wait_for 10 test -s "$T/pid"
	kill -KILL "$pid"
	wait_for 10 gone "$pid"
	run -1 release deb
	echo >"$T/pipe"
	wait_for 10 flock -n build/release/lock true
	kill "$(<"$T/pid")"
	says 'a stage of a killed run'
	run -1 release deb
	has_row deb passed
	has_row rpm unfinished
}

@test "the caller's variables cannot shorten a stage, and bad arguments are refused" {
	echo '[ -z "$TRIALS" ]' >"$T/machines"
	TRIALS=install MAKEFLAGS=n run -1 release machines
	[ "$(ran)" = 'build machines' ]
	has_row machines passed
	run -1 release deb nothing
	says "no stage 'nothing'; the stages are: suites-timed "
	[ "$(ran)" = '' ]
	MAX_LOAD=abc run -1 release deb
	says 'MAX_LOAD must be'
	[ "$(ran)" = '' ]
}
