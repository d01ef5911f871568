#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What release.bash runs, records and reports. Each target of the small tree adds its
# name to build/ran, and then runs the script build/TARGET if there is one.

load ../../helper
load guards

local_setup() {
	need git
	small_tree .gitignore tests/runner/release.bash tests/system/kernels/packages.bash
	printf 'chec%%:\n\t@%s\n' \
		'echo $@ $(KERNELS) $(TRIALS) >>build/ran; [ ! -e build/$@ ] || . build/$@' >Makefile
	mkdir build
	git init -q
	commit
}

commit() {
	git add -A
	git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m test
}

release() { # [STAGE...]
	: >build/ran
	tests/runner/release.bash "$@"
}

has_row() { # STAGE RESULT
	grep -qE "^$1 +$2 " <<<"$output" || fail "$1 is not '$2' in: $output"
}

@test "a failed stage does not stop the others, and only it runs again" {
	echo 'echo the reason; false' >build/check-deb
	run -1 release
	says 'the reason'
	has_row deb FAILED
	has_row bare-unstable passed
	grep -qx 'check-kernels 6.1' build/ran
	for target in $(cut -d ' ' -f 1 build/ran | uniq); do
		grep -q "^$target:" "$ROOT/Makefile" "$ROOT/tests/runner/tests.mk"
	done
	rm build/check-deb
	run -0 release
	[ "$(<build/ran)" = check-deb ]
}

@test "a result counts for the same files in another commit, but not for other files" {
	run -1 release deb
	commit
	run -1 release rpm
	has_row deb passed
	touch new
	run -1 release
	says 'commit or remove'
	[ ! -s build/ran ]
	commit
	run -1 release rpm
	has_row deb 'not run'
}

@test "a stage does not count if the files change while it runs" {
	echo 'touch new' >build/check-deb
	run -1 release deb
	rm new
	run -1 release rpm
	has_row deb unfinished
}

@test "an interrupted run stops its stage, and is resumed there" {
	echo 'sleep 60 & echo $! >build/pid; wait' >build/check-rpm
	spawn tests/runner/release.bash deb rpm
	pid=$!
	wait_for 10 test -s build/pid
	run -1 release ssh
	says 'another run'
	kill "$pid"
	exits_with 130 "$pid"
	wait_for 10 gone "$(<build/pid)"
	rm build/check-rpm
	run -1 release deb rpm
	[ "$(<build/ran)" = check-rpm ]
}

@test "the caller's variables cannot shorten a stage, and an unknown stage is refused" {
	TRIALS=install MAKEFLAGS=n run -1 release machines
	[ "$(<build/ran)" = check-machines ]
	run -1 release deb nothing
	says 'the stages are: all '
	[ ! -s build/ran ]
}
