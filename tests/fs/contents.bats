#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A note, a value and a submission get the same bytes as a local file.
# shellcheck disable=SC2016 # the scripts are for inner shells and perl
load ../helper

local_setup() {
	need fuse
	one_node
	cd "$BATS_TEST_TMPDIR" || return
	touch "$M/keys/k"
}

local_teardown() {
	cd /
}

compare() { # ROOT KIND
	need python3
	python3 "$BATS_TEST_DIRNAME/contents.py" "$1" "$2" "${SEED:-$RANDOM}" 200
}

paths() {
	echo "$M/owned/k" "$M/model/v"
	echo "$M/$(getfattr --absolute-names --only-values -n user.ring.path "$M/owned/k")"
}

# Run SCRIPT with each path as $0, which has an old text, and check the result.
leaves() { # TEXT SCRIPT
	local path
	for path in $(paths); do
		echo 'an old text' >"$path"
		bash -c "$2" "$path" || [ $? = 137 ]
		cmp "$path" <(printf %b "$1") || fail "$path after '$2': $(od -An -c "$path")"
	done
}

@test "random calls on a note give the bytes of a local file" {
	compare "$M" note
}

@test "random calls on a value give the bytes of a local file" {
	compare "$M" value
}

@test "random calls on a submission give the bytes of a local file" {
	mkdir "$M/queues/q"
	compare "$M" submission
	compare "$M/queues/q" submission
}

# bats test_tags=kernels
@test "after >, a note or value is empty for the writes of other files" {
	need getfattr
	leaves 'new\n' '{ echo new >>/dev/stdout; } >"$0"'
	leaves 'err\n' 'sh -c "echo err >&2" >"$0" 2>>"$0"'
	leaves 'err\n' 'sh -c "echo err >&2" 2>>"$0" >"$0"'
	leaves 'out\nerr\nlate\n' 'exec >"$0" 2>>"$0"; echo out; echo err >&2; exec >&-; echo late >&2'
	leaves 'new\nmore\n' 'exec 3<>"$0"; echo new >"$0"; perl -e "sysseek STDOUT, 0, 2; print qq(more\n)" >&3'
}

# bats test_tags=kernels
@test "after >, a writer sees the size 0, and a reader the old contents" {
	need getfattr python3
	leaves 'new' 'perl -e "sysseek STDOUT, 0, 2; syswrite STDOUT, q(new)" >"$0"'
	leaves '0 12' 'perl -e "print 0 + -s STDOUT, q( ), -s shift" "$0" >"$0"'
	leaves 'an old text\n' 'exec 3>"$0"; cp "$0" copy; cat copy >&3'
	leaves 'an old text\n' 'exec 3>"$0"; cat "$0" >copy; cat copy >&3'
	# This call stops at the size that the kernel has cached, and nothing refreshes that.
	echo 'import os, sys; os.sendfile(1, os.open(sys.argv[1], os.O_RDONLY), 0, 99)' >send.py
	leaves 'an old text\n' 'exec 3>"$0"; stat "$0" >copy; python3 send.py "$0" >copy; cat copy >&3'
}

@test "a writer finds the end of a file just after another writer has closed it" {
	need getfattr python3
	cat >seek.py <<-'PYTHON'
		import os, sys
		for i in range(200):
		    with open(sys.argv[1], "w") as f:
		        f.write("an old text")
		    first = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
		    second = os.open(sys.argv[1], os.O_RDWR)
		    os.write(second, b"new")
		    os.ftruncate(first, i % 2)
		    os.close(first)
		    assert os.lseek(second, 0, os.SEEK_END) == i % 2
		    os.close(second)
	PYTHON
	for path in $(paths); do
		python3 seek.py "$path"
	done
}

@test "a program can turn O_APPEND on and off in a redirected file, as make does" {
	need getfattr
	cat >make.pl <<-'PERL'
		use Fcntl;
		stat STDOUT;
		fcntl STDOUT, F_SETFL, O_APPEND or die;
		syswrite STDOUT, "$_\n" for qw(one two);
		fcntl STDOUT, F_SETFL, 0 or die;
	PERL
	leaves 'one\ntwo\nend\n' '{ cat "$0" >/dev/null; perl make.pl; echo end; } >"$0"'
}

@test "a step with two open files that is killed before it writes leaves the old contents" {
	need getfattr
	leaves 'an old text\n' 'exec >"$0" 2>>"$0"; kill -9 $$'
}

@test "two overlapping > do not mix their contents" {
	need getfattr
	leaves 'b\n' 'exec 3>"$0" 4>"$0"; echo longer >&3; echo b >&4'
	leaves 'b\n' 'exec 3>"$0" 4>"$0"; echo longer >&4; echo b >&3'
}

@test "a step with > and >> keeps its own value while another step sets it" {
	local v=$M/model/v other
	for other in 'echo b >"$0"' '{ echo b; echo b >&2; } >"$0" 2>>"$0"'; do
		{ echo out && sh -c "$other" "$v" && echo err >&3; } >"$v" 3>>"$v"
		[ "$(<"$v")" = $'out\nerr' ]
		{ echo out && sh -c "$other" "$v" && echo err >&3; } 3>>"$v" >"$v"
		[ "$(<"$v")" = $'out\nerr' ]
	done
}

@test "an append joins the > of its own step, also if another one was opened since" {
	local v=$M/model/v
	mkfifo opened go
	{
		echo out >&7
		spawn sh -c 'exec 3>"$0"; echo >opened; read -r _ <go' "$v" 7>&-
		read -r _ <opened
		echo err >>"$v"
	} 7>"$v"
	[ "$(<"$v")" = $'out\nerr' ]
	echo >go
}

@test "an upgrade keeps a truncation for the other open files" {
	need getfattr
	export RINGFS_BIN M
	leaves 'one\ntwo\n' 'exec 3>"$0" 4>>"$0"
		"$RINGFS_BIN" upgrade -m "$M" 3>&- 4>&- >/dev/null
		echo one >>"$0"; exec 3>&-; echo two >&4'
}

@test "> on one path of a note empties it for the others" {
	need getfattr
	local all
	read -rd '' -a all < <(paths) || true
	echo old >"$M/owned/k"
	{ echo new >>"${all[2]}"; } 7>"$M/owned/k"
	[ "$(<"$M/keys/k")" = new ]
}

@test "a note that was renamed over a truncated one is not truncated again" {
	local text
	echo same >"$M/owned/k"
	for text in same other; do
		{
			echo $text >"$M/owned/.k"
			mv "$M/owned/.k" "$M/owned/k"
			echo more >>"$M/owned/k"
		} 7>"$M/owned/k"
		[ "$(<"$M/keys/k")" = $text$'\nmore' ]
	done
}

@test "a worker that takes a key with 9>recover/K can append to its note" {
	echo order >"$M/submit/job"
	wait_for 10 test -e "$M/recover/job"
	{
		flock 9
		echo packed >>"$M/owned/job"
		[ "$(<"$M/keys/job")" = $'order\npacked' ]
	} 9>"$M/recover/job"
}
