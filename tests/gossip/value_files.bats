#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A value behaves like a file: appends, killed writers, sizes, locks and names with a dot.
# shellcheck disable=SC2016 # the scripts are for inner shells and perl

load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	start_node a
	V=a/mnt/model/v
}

local_teardown() {
	cd /
}

has() { # FILE TEXT
	[ "$(cat "$1")" = "$2" ]
}

# Run SCRIPT with the value "old" open as its standard output, and check the result.
leaves() { # TEXT REDIRECTION SCRIPT
	echo old >"$V"
	bash -c "exec $2$V; $3" 2>/dev/null || true
	has "$V" "$1" || fail "after '$3', the value is '$(cat "$V")'"
}

is_refused() { # SCRIPT
	run -1 bash -c "$1" "$V"
	[[ $output == *"Operation not permitted" ]] || fail "$1: $output"
}

@test "write(2) refuses an append, which changes and creates nothing" {
	is_refused 'echo more >>"$0"'
	[ ! -e "$V" ]
	echo old >"$V"
	is_refused 'echo more >>"$0"'
	is_refused 'exec 8>>"$0"; echo old >"$0"; echo more >&8'
	is_refused 'perl -MFcntl -e "fcntl STDOUT, F_SETFL, O_APPEND; exec qw(echo more)" 1<>"$0"'
	has "$V" old
	grep -q 'cannot append to a value' a/mnt/status/log
}

@test "a temporary file that is built with appends replaces a value, also once it has spread" {
	local tmp
	join_node b a
	echo old >"$V"
	tmp=$(mktemp a/mnt/model/.XXXXXX)
	echo one >>"$tmp"
	wait_for 20 has "b/${tmp#a/}" one
	echo two >>"$tmp"
	mv "$tmp" "$V"
	wait_for 10 has b/mnt/model/v $'one\ntwo'
	is_refused 'echo more >>"$0"'
}

@test "an append creates a name with a dot, and is refused once that is renamed" {
	exec 8>>a/mnt/model/.tmp
	echo one >&8
	mv a/mnt/model/.tmp "$V"
	is_refused 'echo more >&8'
	exec 8>&-
	has "$V" one
}

@test "concurrent appends to a name with a dot keep all lines of one node" {
	local pids=() i
	for i in 1 2 3 4; do
		spawn bash -c 'for n in {1..25}; do echo "$0 $n" >>a/mnt/model/.tmp; done' "$i"
		pids+=($!)
	done
	for i in "${pids[@]}"; do wait "$i"; done
	[ "$(sort -u a/mnt/model/.tmp | wc -l)" = 100 ]
	[ "$(wc -l <a/mnt/model/.tmp)" = 100 ]
}

@test "an append cannot continue a truncation that another node has overwritten" {
	join_node b a
	exec 8>"$V"
	echo theirs >b/mnt/model/v
	wait_for 10 has "$V" theirs
	is_refused 'echo more >>"$0"'
	exec 8>&-
	has "$V" theirs
}

@test "a file that is open for appending can be locked, and a new one can be given O_APPEND" {
	echo old >"$V"
	flock 9 9>>"$V"
	has "$V" old
	perl -MFcntl -e 'sysopen F, shift, O_WRONLY | O_CREAT | O_EXCL or die;
		fcntl F, F_SETFL, O_APPEND; syswrite F, "new" or die' "$V.new"
	has "$V.new" new
}

@test "write(2) refuses an append that the copy has no room for" {
	exec 7>"$V" 8>>"$V"
	head -c 65534 /dev/zero >&7
	run -1 bash -c 'echo long >&8'
	[[ $output == *"File too large" ]]
	exec 7>&- 8>&-
	[ "$(wc -c <"$V")" = 65534 ]
}

@test "a killed process drops its own writes, and a truncation without writes" {
	leaves old '>' 'printf half; kill -9 $$'
	leaves old '>' 'kill $$'
	leaves old '>' "exec 2>>$V >&2; printf half; kill \$\$"
	leaves old '>' 'printf half; /bin/true; kill -9 $$'
	leaves old '>' 'printf half; sh -c "kill \$\$"; kill $$'
	leaves old '>' 'printf one; sh -c "printf half; kill \$\$"; kill $$'
	leaves new '>' 'echo new; sh -c "printf half; kill \$\$"; :'
	run -137 bash -c 'exec >"$0"; printf half; kill -9 $$' "$V.new"
	[ ! -e "$V.new" ]
}

@test "the writes of a killed process's other threads are dropped too" {
	need python3
	echo old >"$V"
	run -137 python3 -c 'import os, sys, threading
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
writer = threading.Thread(target=os.write, args=(fd, b"half"))
writer.start()
writer.join()
os.kill(os.getpid(), 9)' "$V"
	has "$V" old
}

@test "closed files and the writes of other processes survive a kill" {
	leaves new '>' 'echo new; sh -c "kill \$\$"; :'
	leaves new '>' 'sh -c "kill \$\$"; echo new'
	leaves new '>' '/bin/echo new; kill $$'
	leaves 'half end' '>' 'sh -c "printf half; kill \$\$"; echo " end"'
	leaves '' '>' 'exit 1'
}

@test "an upgrade keeps what is written, and who has written it" {
	echo start | tee "$V" "$V.2"
	mkfifo go
	spawn bash -c 'exec 3>"$0" >>"$0"; echo mine; exec 4<go; read -ru 4; echo more' "$V"
	local appender=$!
	spawn bash -c 'exec >"$0"; printf half; exec sleep 100' "$V.2"
	local writer=$!
	exec 8>go
	wait_for 10 grep -qx sleep "/proc/$writer/comm"
	ringfs upgrade -m a/mnt
	echo >&8
	exec 8>&-
	wait "$appender"
	kill "$writer"
	wait "$writer" || true
	has "$V" $'mine\nmore'
	has "$V.2" start
}

@test "a file that was only created or truncated does not undo a later write" {
	flock "$V" sh -c 'echo made >"$0"' "$V"
	has "$V" made
	{ flock 9 && echo later >"$V"; } 9>"$V"
	has "$V" later
	flock "$V.lock" true
	wait_for 10 getfattr -n user.ring.version "$V.lock"
}

@test "getting a lock renews an unwritten copy, and keeps a written one" {
	local pids=()
	echo 0 >"$V"
	for _ in 1 2 3; do
		spawn bash -c 'for _ in {1..15}; do
			{ flock 9 && read -r n <&9 && echo $((n + 1)) >"$0"; } 9<"$0"
		done' "$V"
		pids+=($!)
	done
	wait "${pids[@]}"
	has "$V" 45
	exec 7<"$V" 8<"$V"
	echo longer >"$V.tmp"
	cp "$V.tmp" a/mnt/model/.tmp
	mv a/mnt/model/.tmp "$V"
	flock 8
	[ "$(cat <&7) $(cat <&8)" = '45 longer' ]
	exec 7<&- 8<&-
	perl -e 'open F, "+<", $ARGV[0] or die; syswrite F, "L"; flock F, 2 or die;
		close F or die' "$V"
	has "$V" Longer
}

@test "a reader that trusts the size gets a whole value, and stat(2) the current size" {
	local long='a rather long value'
	printf %s "$long" >"$V"
	exec 8<"$V"
	printf short >"$V"
	[ "$(perl -e 'sysread STDIN, $_, -s STDIN; print' <&8)" = "$long" ]
	[ "$(perl -e 'print sysseek STDIN, 0, 2' <&8)" = ${#long} ]
	[ "$(stat -c %s "$V")" = 5 ]
	[ "$(perl -e 'open F, $ARGV[0]; print -s F' "$V")" = 5 ]
	exec 8<&-
	run -0 perl -e 'open F, $ARGV[0]; system "echo much longer >$ARGV[0]";
		print -s $ARGV[0], " ", -s F' "$V"
	[ "$output" = '12 5' ]
}

@test "a reader that trusts the size gets a whole note, and any other the current one" {
	echo short >a/mnt/keys/k
	run -0 perl -e 'open F, $ARGV[0]; open G, $ARGV[0]; my $size = -s F;
		system "echo another note >$ARGV[0]";
		sysread F, $_, $size; print; sysread G, $_, 4096; print' a/mnt/owned/k
	[ "$output" = $'short\nanother note' ]
}

@test "a name with a dot is saved at its close, and reaches other nodes" {
	echo one >a/mnt/model/.env
	crash_node a
	start_node a
	has a/mnt/model/.env one
	join_node b a
	echo two >.profile
	mv .profile a/mnt/model/
	wait_for 20 has b/mnt/model/.profile two
	has b/mnt/model/.env one
	rm b/mnt/model/.env
	wait_for 10 test ! -e a/mnt/model/.env
}

@test "two nodes can use the same temporary name with a dot" {
	join_node b a
	echo a >a/mnt/model/.tmp
	echo b >b/mnt/model/.tmp
	# Later values and commits overtake the temporary files.
	for n in a b; do
		echo "$n" >"$n/mnt/model/after-$n"
		touch "$n/mnt/keys/$n"
	done
	wait_for 10 test -e a/mnt/model/after-b -a -e b/mnt/model/after-a
	for n in a b; do mv "$n/mnt/model/.tmp" "$n/mnt/model/of-$n"; done
	wait_for 10 has b/mnt/model/of-a a
	wait_for 10 has a/mnt/model/of-b b
	[ ! -e a/mnt/model/.tmp ]
	[ ! -e b/mnt/model/.tmp ]
}

@test "a file that is renamed while it is open replaces the value without a gap" {
	local name
	for name in .tmp tmp; do
		echo old >"$V"
		run -0 perl -e 'my ($from, $to) = @ARGV;
			open F, ">", $from or die; syswrite F, "new";
			rename $from, $to or die; open G, $to; print <G>;
			syswrite F, "er"; close F or die' "a/mnt/model/$name" "$V"
		[ "$output" = new ]
		has "$V" newer
	done
}

@test "write(2) reports that the node's values have no room, also to its owner" {
	run -0 perl -e 'for (1 .. 1100) {
		open my $f, ">", "$ARGV[0]$_" or die "open: $!";
		syswrite $f, "x" x 65536 or print($!), last;
		close $f or die "close: $!";
	}' "$V"
	[ "$output" = 'No space left on device' ]
}
