#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Permissions of another user, a member of the group, and the mount's owner. The
# users are just numbers, without accounts.

load ../helper

STRANGER=12345
MEMBER=12346
COLLEAGUE=12347
OWNER=12348
GROUP=23456

local_setup() {
	need fuse root setpriv
	M=$BATS_TEST_TMPDIR/a/mnt
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
}

local_teardown() {
	cd /
	# Only the daemons can remove their mounts from a namespace that they have to themselves.
	((${#WHERE[@]} == 0)) || cat "$BATS_TEST_TMPDIR"/*.pid | xargs -r kill -INT || true
}

WHERE=() # what enters the mount's namespace, if it has one of its own

as() { # UID COMMAND...
	local uid=$1
	shift
	"${WHERE[@]}" setpriv --reuid "$uid" --regid "$uid" --clear-groups "$@"
}

as_member() { # UID COMMAND...
	local uid=$1
	shift
	"${WHERE[@]}" setpriv --reuid "$uid" --regid "$uid" --groups "$GROUP" "$@"
}

# The command must fail with STATUS, and its last line must end with TEXT.
refused() { # STATUS TEXT COMMAND...
	local status=$1 text=$2
	shift 2
	run "-$status" "$@" </dev/null
	[[ $output == *": $text" ]] || fail "$*: $output"
}

names() { # DIR
	(cd "$M" && ls "$1")
}

is_listed() { # DIR NAME
	names "$1" | grep -qxF -- "$2"
}

owner_of() { # FILE
	stat -c %u:%g "$1"
}

@test "without --allow-other the kernel keeps other users out" {
	start_node a
	touch "$M/keys/k"
	refused 2 "Permission denied" as "$STRANGER" ls "$M"
	refused 1 "Permission denied" as "$STRANGER" cat "$M/keys/k"
	refused 1 "Permission denied" as "$STRANGER" touch "$M/keys/l"
	[ "$(names keys)" = k ]
}

@test "with --allow-other another user reads everything and changes nothing" {
	start_node a --allow-other
	echo note >"$M/keys/k"
	[ "$(as "$STRANGER" cat "$M/keys/k")" = note ]
	[ "$(as "$STRANGER" cat "$M/status/state")" = ready ]
	as "$STRANGER" ls -lR "$M" >/dev/null
	as "$STRANGER" grep -r . "$M" >/dev/null
	as "$STRANGER" flock -n "$M/keys/k" true
	for command in "touch $M/keys/new" "touch $M/submit/new" \
		"rm -f $M/keys/k" "rm -f $M/owned/k" "mv $M/owned/k $M/recover/" \
		"mv $M/owned/k $M/parked/" "cp /dev/null $M/owned/k" \
		"touch $M/keys/k" "truncate -s 0 $M/owned/k" "cp /dev/null $M/ctl"; do
		refused 1 "Permission denied" as "$STRANGER" $command
	done
	install -m 755 "$RINGFS_BIN" ringfs
	refused 77 "Operation not permitted" as "$STRANGER" ./ringfs umount "$M"
	[ "$(names keys)" = k ]
	[ "$(<"$M/owned/k")" = note ]
}

@test "a stranger who has locked a key does not keep the daemon from stopping" {
	start_node a --allow-other
	touch "$M/keys/k"
	spawn setpriv --reuid "$STRANGER" --regid "$STRANGER" --clear-groups \
		flock "$M/owned/k" sleep 100
	local locker=$!
	wait_for 5 eval '! flock -n "$M/owned/k" true'
	stop_node a
	run -1 grep "although workers" "$(log_of a)"
	kill "$locker" $(pgrep -P "$locker")
	wait "$locker" || true
}

@test "once and work fail, instead of waiting, if the user may take nothing" {
	local denied='Permission denied (the ring was mounted without --group,'
	denied+=' so only its owner and root may change it)'
	start_node a --allow-other
	touch "$M/submit/k"
	wait_for 10 is_listed recover k
	install -m 755 "$RINGFS_BIN" ringfs
	refused 77 "$denied" as "$STRANGER" \
		timeout 60 ./ringfs once -m "$M" new -- true
	echo 'once offered' >"$M/ctl"
	refused 77 "$denied" as "$STRANGER" \
		timeout 60 ./ringfs once -m "$M" offered -- true
	refused 77 "$denied" as "$STRANGER" \
		timeout 60 ./ringfs work -m "$M" -- true
	is_listed recover k
}

@test "members work off what root and others have submitted" {
	start_node a --group "$GROUP"
	install -m 755 "$RINGFS_BIN" ringfs
	touch "$M/submit/"{flock,mv,work}
	as_member "$COLLEAGUE" touch "$M/submit/theirs"
	for k in flock mv work theirs; do wait_for 10 is_listed recover "$k"; done
	as_member "$MEMBER" flock -n "$M/recover/flock" rm "$M/owned/flock"
	as_member "$MEMBER" mv "$M/recover/mv" "$M/owned/"
	# It is the taker's now, and not every member's.
	refused 1 "Operation not permitted" \
		as_member "$COLLEAGUE" rm -f "$M/owned/mv"
	as_member "$MEMBER" rm "$M/owned/mv"
	as_member "$MEMBER" ./ringfs work -m "$M" --once -- true
	[ -z "$(names keys)" ]
}

@test "everybody can read the facts of a key, and nobody can set them" {
	start_node a --allow-other
	touch "$M/keys/k"
	run -0 as "$STRANGER" getfattr --absolute-names --only-values \
		-n user.ring.holder "$M/keys/k"
	[ "$output" = a ]
	as "$STRANGER" getfattr --absolute-names -d "$M/keys/k" |
		grep -q '^user.ring.token='
	refused 1 "Permission denied" as "$STRANGER" \
		setfattr -n user.ring.token -v 1 "$M/keys/k"
	refused 1 "Operation not supported" \
		setfattr -n user.ring.token -v 1 "$M/keys/k"
}

@test "directories are 0755, with --group 0770 and owned by the group, never sticky" {
	start_node a --allow-other
	for d in keys owned recover release parked submit; do
		[ "$(stat -c %a:%u:%g "$M/$d")" = 755:0:0 ]
	done
	touch "$M/keys/k"
	[ "$(stat -c %a "$M/keys/k")" = 644 ]
	[ "$(stat -c %a:%u:%g "$M/ctl")" = 644:0:0 ]
	stop_node a
	start_node a --group "$GROUP"
	for d in keys owned recover release parked submit; do
		[ "$(stat -c %a:%u:%g "$M/$d")" = "770:0:$GROUP" ]
	done
	[ "$(stat -c %a "$M/status")" = 755 ]
	[ "$(stat -c %a:%u:%g "$M/ctl")" = "664:0:$GROUP" ]
	[ "$(stat -c %a "$M/recover/k")" = 644 ]
}

@test "a member of the group claims keys, and works on its own ones" {
	start_node a --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/k"
	[ "$(owner_of "$M/keys/k")" = "$MEMBER:$MEMBER" ]
	as_member "$MEMBER" sh -c 'echo note >"$1"' - "$M/owned/k"
	[ "$(<"$M/keys/k")" = note ]
	as_member "$MEMBER" mv "$M/owned/k" "$M/parked/"
	as_member "$MEMBER" mv "$M/parked/k" "$M/recover/"
	as_member "$MEMBER" mv "$M/recover/k" "$M/owned/"
	as_member "$MEMBER" sh -c 'echo again >>"$1"' - "$M/owned/k"
	as_member "$MEMBER" rm "$M/owned/k"
	[ -z "$(names keys)" ]
	refused 1 "Permission denied" as "$STRANGER" touch "$M/keys/k"
}

@test "a member's duplicate fails with EEXIST, whoever has the file" {
	start_node a --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/claim"
	mv "$M/owned/claim" "$M/parked/"
	refused 1 "File exists" as_member "$MEMBER" tee "$M/keys/claim"
	exec 5>"$M/submit/open"
	refused 1 "File exists" as_member "$MEMBER" tee "$M/submit/open"
	refused 1 "Permission denied" as "$STRANGER" tee "$M/submit/open"
	exec 5>&-
	run -1 tee "$M/submit/open" </dev/null # its lookup makes the kernel cache the name
	refused 1 "File exists" as_member "$MEMBER" tee "$M/submit/open"
}

@test "a member may not finish, move or write keys of others" {
	start_node a --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/k"
	for command in "rm -f $M/keys/k" "rm -f $M/owned/k" \
		"mv $M/owned/k $M/recover/" "mv $M/owned/k $M/parked/"; do
		refused 1 "Operation not permitted" as_member "$COLLEAGUE" $command
	done
	for command in "cp /dev/null $M/owned/k" "touch $M/keys/k" \
		"touch $M/owned/k"; do
		refused 1 "Permission denied" as_member "$COLLEAGUE" $command
	done
	[ "$(owner_of "$M/owned/k")" = "$MEMBER:$MEMBER" ]
	stop_node a
	start_node a --group "$GROUP"
	for command in "rm -f $M/recover/k" "mv $M/recover/k $M/parked/"; do
		refused 1 "Operation not permitted" as_member "$COLLEAGUE" $command
	done
	is_listed recover k
}

@test "modes, owners and groups mean the same as on a disk" {
	start_node a --group "$COLLEAGUE"
	mkdir disk
	as_member "$COLLEAGUE" touch "$M/keys/k1"
	touch "$M/keys/k2"
	echo value >"$M/model/value"
	echo event >"$M/events/topic"
	"$TOOLS/permits" "$M" "$PWD/disk" 5000 "$STRANGER" "$MEMBER" "$COLLEAGUE"
}

# Sends a batch from standard input as a member, and prints the answers.
batch_of() { # UID
	as_member "$1" bash -c 'exec 8<>"$1"; cat >&8; cat <&8' - "$M/ctl"
}

@test "a member can use ctl for its own keys" {
	start_node a --group "$GROUP"
	run -0 batch_of "$MEMBER" <<<$'claim\nk1\nk2\nk3'
	output_is <<<$'ok k1\nok k2\nok k3'
	[ "$(owner_of "$M/keys/k1")" = "$MEMBER:$MEMBER" ]
	touch "$M/keys/root"
	token=$(getfattr --absolute-names --only-values -n user.ring.token \
		"$M/keys/k3")
	run -0 batch_of "$COLLEAGUE" <<<"claim k1
finish k1
finish root
give-at $token k3
park-at $token k3
claim k4"
	output_is <<-'EOT'
		EEXIST k1
		EPERM k1
		EPERM root
		EPERM k3
		EPERM k3
		ok k4
	EOT
	refused 1 "Operation not permitted" as_member "$COLLEAGUE" \
		bash -c 'echo "finish k2" >"$0"' "$M/ctl"
	refused 1 "Permission denied" as "$STRANGER" \
		bash -c 'echo "claim l" >"$0"' "$M/ctl"
	run -0 batch_of "$MEMBER" <<<"finish k1
park-at $token k3"
	output_is <<<$'ok k1\nok k3'
	run -0 names keys
	output_is <<<$'k2\nk3\nk4\nroot'
}

# The kernel sends only a few requests at a time in the background, and closes
# are among them.
@test "a member whose writes wait does not keep the files of others from being closed" {
	local who=(setpriv --reuid "$MEMBER" --regid "$MEMBER" --groups "$GROUP")
	start_node a --group "$GROUP"
	install -m 755 "$TOOLS/intruder" .
	spawn "${who[@]}" bash -c 'exec 3<>"$0"; exec sleep 100' "$M/serve/deaf"
	local handler=$!
	spawn "${who[@]}" "$PWD/intruder" hold "$M/call/deaf/k" 20 >held
	local intruder=$!
	wait_for 10 grep -qx ready held
	touch "$M/submit/k" # its last close offers the key
	wait_for 5 is_listed recover k
	kill "$handler" "$intruder"
	wait "$handler" "$intruder" || true
}

@test "requests that a member has abandoned are limited in number until they are handled" {
	start_node a --group "$GROUP"
	spawn bash -c 'exec 3<>"$0"; exec sleep 100' "$M/serve/deaf"
	local handler=$!
	wait_for 5 bash -c 'echo >"$0"' "$M/call/deaf/k"
	refused 1 "No space left on device" as_member "$MEMBER" bash -c '
		for i in {1..300}; do head -c 200000 /dev/zero >"$0" || exit; done' \
		"$M/call/deaf/k"
	kill "$handler"
	wait "$handler" || true
}

@test "a member fills his share of the memory, and keeps nobody from working" {
	start_node a --group "$GROUP"
	install -m 755 "$RINGFS_BIN" ringfs
	head -c 60000 /dev/zero >note
	refused 1 "Operation not permitted" as_member "$MEMBER" \
		bash -c 'echo memory 9999 >"$0"' "$M/ctl"
	echo memory 1 >"$M/ctl"
	grep -qx "memory_mib 1" "$M/status/limits"
	refused 1 "No space left on device" as_member "$MEMBER" bash -c '
		for i in {1..9}; do cp note "$0/keys/k$i" || exit; done' "$M"
	[[ $(<"$M/status/reason") == *"user $MEMBER, "*" could not add more"* ]]
	seq 200 >names
	run -75 as_member "$MEMBER" ./ringfs submit -m "$M" - <names
	[[ $output == *"No space left on device (this node serves; keys take "* ]]
	as_member "$COLLEAGUE" cp note "$M/keys/hers"
	cp note "$M/keys/roots"
	as_member "$MEMBER" mv "$M/owned/k1" "$M/done/"
	as_member "$MEMBER" mv "$M/owned/k2" "$M/recover/"
	as_member "$MEMBER" rm "$M/done/k1"
	[ "$(<"$M/status/reason")" = "this node serves" ]
	as_member "$MEMBER" cp note "$M/keys/k1"
	stop_node a
	start_node a --group "$GROUP"
	grep -qx "memory_mib 1" "$M/status/limits"
}

@test "a read-only file can be copied with its mode" {
	start_node a --group "$GROUP"
	# cp -p tries this before it uses chmod. Another error would end it.
	as_member "$MEMBER" install -m 400 /dev/null "$M/keys/.copy"
	refused 1 "Operation not supported" as_member "$MEMBER" setfattr \
		-n system.posix_acl_access \
		-v 0x0200000001000400ffffffff04000000ffffffff20000000ffffffff \
		"$M/keys/.copy"
}

# Reading 65536 groups takes the daemon 20 ms. Users can have so many in a
# namespace of their own.
@test "after a long list of groups, users in their own namespaces have only one for a while" {
	need unshare
	unshare -U true || skip "this machine makes no user namespace"
	start_node a --group "$GROUP"
	local crowd='
		my ($uid, $group, @command) = @ARGV;
		$( = $uid;
		$) = join " ", $uid, 30000 .. 95000, $group;
		($<, $>) = ($uid, $uid);
		exec @command or die $!;'
	local append='
		for (1 .. 1000) {
			open my $f, ">>", $ARGV[0] or die "perl: $!\n";
		}'
	refused 13 "Permission denied" perl -e "$crowd" "$MEMBER" "$GROUP" \
		unshare -U perl -e "$append" "$M/ctl"
	as_member "$MEMBER" perl -e "$append" "$M/ctl"
	perl -e "$crowd" "$MEMBER" "$GROUP" touch "$M/keys/k"
	wait_for 5 as_member "$MEMBER" unshare -U touch "$M/submit/k2"
}

@test "a worker thread of io_uring has no groups that its process has given up" {
	start_node a --group "$GROUP"
	run "$TOOLS/worker" "$M/ctl" "$STRANGER" "$GROUP"
	((status != 77)) || skip "this machine has no io_uring"
	output_is <<<"Permission denied"
}

@test "values and topics of members leave the owner room" {
	start_node a --group "$GROUP"
	refused 28 "No space left on device" as_member "$MEMBER" perl -e '
		for (1 .. 5000) {
			open my $f, ">", "$ARGV[0]/model/$_" or die "perl: $!\n";
			syswrite $f, "x" x 65536 or die "perl: $!\n";
			close $f or die "only the close has failed\n";
		}' "$M"
	echo value >"$M/model/roots"
	as_member "$MEMBER" perl -e '
		fork for 1 .. 3; # at the same time: each waits for the disk
		for (1 .. 300) {
			open my $f, ">", "$ARGV[0]/events/$$-$_" or last;
		}
		1 while wait > 0;' "$M"
	refused 1 "No space left on device" as_member "$MEMBER" \
		cp /dev/null "$M/events/more"
	echo event >"$M/events/roots"
}

@test "logs that were removed take little memory, however many are open" {
	start_node a
	run -0 perl -e '
		my @f;
		chdir "$ARGV[0]/events" or die $!;
		for my $t (1 .. 3) { # 8 MB each; those that were removed have 16
			open my $w, ">", $t or die $!;
			syswrite $w, "x" x 7999 . "\n" or die $! for 1 .. 1000;
			close $w or die $!;
			open $f[$t], "<", $t or die $!;
		}
		unlink $_ or die $! for 1 .. 3;
		for my $t (1 .. 3) {
			my ($n, $all) = (0, 0);
			$all += $n while $n = sysread $f[$t], my $x, 65536;
			print "$t $all\n";
		}' "$M"
	output_is <<<$'1 0\n2 8000000\n3 8000000'
}

@test "other users can call with an empty request, and with no other" {
	start_node a --allow-other
	install -m 755 "$RINGFS_BIN" ringfs
	spawn ./ringfs serve -m "$M" who -- sh -c 'echo "$RINGFS_KEY: $(cat)"'
	wait_for 5 cat "$M/call/who/k"
	run -0 as "$STRANGER" "$PWD/ringfs" call -m "$M" who k </dev/null
	output_is <<<"k: "
	run -77 as "$STRANGER" "$PWD/ringfs" call -m "$M" who k <<<x
	[[ $output == *"Permission denied (the ring was mounted without --group"* ]]
}

@test "whoever is below call stays there, whatever a stranger looks up" {
	start_node a --allow-other
	cd "$M/call/get"
	as "$STRANGER" perl -e 'stat "$ARGV[0]/call/$_/k" for 1 .. 20000' "$M"
	run -0 stat -c %F k
	[ "$output" = "regular empty file" ]
	[ "$PWD" -ef "$M/call/get" ]
}

@test "a member submits with touch, cp -p and install" {
	start_node a --group "$GROUP"
	echo note >file
	as_member "$MEMBER" touch "$M/submit/k1"
	as_member "$MEMBER" cp -p file "$M/submit/k2"
	as_member "$MEMBER" install -m 644 file "$M/submit/k3"
	for k in k1 k2 k3; do wait_for 10 is_listed recover "$k"; done
	[ "$(<"$M/recover/k3")" = note ]
}

@test "a member sets values with programs that also set modes, owners and times" {
	start_node a --group "$GROUP"
	mkdir home
	echo old | tee home/file >home/moved
	chown -R "$MEMBER:$MEMBER" home
	echo first >"$M/model/roots"
	run -0 as_member "$MEMBER" sh -ec '
		install home/file "$0/installed"
		cp -p home/file "$0/copied"
		cp -p home/file "$0/roots"
		sed -i s/old/new/ "$0/copied"
		mv home/moved "$0/moved"
		chmod 4777 "$0/moved"
		chown "$1:$1" "$0/moved"
		touch -d @1 "$0/moved"' "$M/model" "$MEMBER"
	[ -z "$output" ] || fail "$output"
	[ "$(cat "$M"/model/{installed,copied,moved})" = $'old\nnew\nold' ]
	# The last close does not wait for the daemon.
	wait_for 10 eval '[ "$(owner_of "$M/model/moved")" = "0:$GROUP" ]'
	[ "$(stat -c %a "$M/model/moved")" = 664 ]
	[ "$(stat -c %Y "$M/model/moved")" != 1 ]
	refused 1 "Permission denied" as "$STRANGER" chmod 666 "$M/model/moved"
}

@test "a writer is shown as the owner of a value, and gains no rights by it" {
	start_node a --group "$GROUP"
	spawn setpriv --reuid "$MEMBER" --regid "$MEMBER" --groups "$GROUP" \
		bash -c 'exec 8>"$0"; exec sleep 100' "$M/model/k"
	local writer=$!
	wait_for 10 eval '[ "$(owner_of "$M/model/k")" = "$MEMBER:$GROUP" ]'
	refused 1 "Permission denied" as "$MEMBER" cp /dev/null "$M/model/k"
	as_member "$COLLEAGUE" cp /dev/null "$M/model/k"
	kill "$writer"
	wait "$writer" || true
}

# The user leads election e, or waits for that, until the process $! is killed.
stand_as() { # UID
	spawn setpriv --reuid "$1" --regid "$1" --groups "$GROUP" \
		bash -c 'exec 8<>"$0"; flock 8; exec sleep 100' "$M/leaders/e"
}

say_as() { # UID VALUE
	as_member "$1" bash -c 'echo "$1" >"$0"' "$M/leading/e" "$2"
}

@test "a member who leads writes the value, and no other member does" {
	start_node a --group "$GROUP"
	stand_as "$MEMBER"
	local first=$!
	wait_for 10 test -e "$M/leading/e"
	stand_as "$COLLEAGUE"
	local second=$!
	wait_for 10 grep -q waiting "$M/leaders/e"
	say_as "$MEMBER" one
	ringfs upgrade -m "$M"
	say_as "$MEMBER" two
	refused 1 "Permission denied" say_as "$COLLEAGUE" stolen
	grep -qx "value two" "$M/leaders/e"
	kill "$first"
	wait_for 10 say_as "$COLLEAGUE" three
	refused 1 "Permission denied" say_as "$MEMBER" stolen
	grep -qx "value three" "$M/leaders/e"
	kill "$second"
	wait "$first" "$second" || true
}

@test "the user who locks an election leads it, not the one who has opened it" {
	start_node a --group "$GROUP"
	exec 8<>"$M/leaders/e"
	as_member "$MEMBER" flock 8
	as_member "$COLLEAGUE" flock 8 # it leads already: this changes nothing
	say_as "$MEMBER" mine
	refused 1 "Permission denied" say_as "$COLLEAGUE" stolen
	exec 8>&-
}

@test "with two seats on a node, one leader cannot write the value of the other" {
	start_node a --group "$GROUP"
	touch "$M/leaders/e"
	setfattr -n user.ring.seats -v 2 "$M/leaders/e"
	exec 7<>"$M/leaders/e" 8<>"$M/leaders/e"
	as_member "$MEMBER" flock 7
	as_member "$COLLEAGUE" flock 8
	say_as "$MEMBER" first
	refused 1 "Permission denied" say_as "$COLLEAGUE" stolen
	as_member "$COLLEAGUE" sh -c 'echo second >&8'
	run -0 grep ^value "$M/leading/e"
	output_is <<<$'value first\nvalue second'
	exec 7>&- 8>&-
}

@test "root finishes, moves and writes what anybody claimed" {
	start_node a --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/k1" "$M/keys/k2"
	echo note >"$M/owned/k1"
	[ "$(owner_of "$M/owned/k1")" = "$MEMBER:$MEMBER" ]
	mv "$M/owned/k1" "$M/parked/"
	rm "$M/parked/k1" "$M/keys/k2"
	[ -z "$(names keys)" ]
}

@test "another user's lock neither becomes the worker of a new key, nor gives it back" {
	need /usr/bin/python3
	start_node a --group "$GROUP"
	mkfifo -m 666 go
	# As flock(1) does, but with a pause between the claim and the lock.
	spawn as_member "$MEMBER" /usr/bin/python3 -c 'if True:
		import fcntl, os, sys
		fd = os.open(sys.argv[1], os.O_RDONLY | os.O_CREAT, 0o666)
		print("claimed", flush=True)
		open("go").read()
		fcntl.flock(fd, fcntl.LOCK_EX)' "$M/keys/k" >creator
	local creator=$!
	wait_for 10 test -s creator
	run -1 as_member "$COLLEAGUE" flock -n "$M/keys/k" echo ran
	[ -z "$output" ]
	# When a later key is back, the daemon has handled that close.
	run -1 flock -n "$M/keys/probe" false
	wait_for 10 is_listed recover probe
	[ "$(owner_of "$M/owned/k")" = "$MEMBER:$MEMBER" ]
	echo >go
	wait "$creator"
	wait_for 10 is_listed recover k
	[ "$(getfattr --absolute-names --only-values -n user.ring.attempts "$M/keys/k")" = 1 ]
}

@test "an offered key belongs to the mount's owner, a taken one to the user who took it" {
	start_node a --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/k1" "$M/keys/k2"
	stop_node a
	start_node a --group "$GROUP"
	[ "$(owner_of "$M/recover/k1")" = "0:$GROUP" ]
	[ "$(owner_of "$M/keys/k1")" = "0:$GROUP" ]
	as_member "$MEMBER" mv "$M/recover/k1" "$M/owned/"
	[ "$(owner_of "$M/owned/k1")" = "$MEMBER:$MEMBER" ]
	mv "$M/recover/k2" "$M/owned/"
	[ "$(owner_of "$M/keys/k2")" = 0:0 ]
	refused 1 "Operation not permitted" as_member "$MEMBER" rm -f "$M/owned/k2"
}

# Starts a mount that does not belong to root, in its own mount namespace. There
# users may open /dev/fuse and use allow_other, and the owner has the account
# that fusermount3 needs.
start_owned() { # [ARG...]
	mkdir -p a/mnt
	install -m 755 "$RINGFS_BIN" ringfs
	chown -R "$OWNER:$OWNER" a
	chmod 1777 log
	echo user_allow_other >fuse.conf
	cp /etc/passwd passwd
	echo "owner:x:$OWNER:$OWNER::/:/bin/sh" >>passwd
	spawn unshare --mount --propagation private sh -c '
		mount -t tmpfs -o mode=755 none /mnt &&
		mknod -m 666 /mnt/fuse c 10 229 &&
		mount --bind /mnt/fuse /dev/fuse &&
		mount --bind fuse.conf /etc/fuse.conf &&
		mount --bind passwd /etc/passwd &&
		exec "$@"' - setpriv --reuid "$OWNER" --regid "$OWNER" \
		--clear-groups "$PWD/ringfs" mount -f --state "$PWD/a/state" \
		--name a --bind 127.0.0.1:0 "$@" "$M" </dev/null \
		>>"$(log_of a)" 2>&1
	echo $! >a.pid
	WHERE=(nsenter -t $! -m --wdns="$PWD")
	wait_for 10 as "$OWNER" grep -qx ready "$M/status/state"
}

can_own() {
	need unshare nsenter
	unshare --mount --propagation private sh -c '
		mount -t tmpfs none /mnt && mknod -m 666 /mnt/fuse c 10 229 &&
		mount --bind /mnt/fuse /dev/fuse && test -e /etc/fuse.conf &&
		: <>/dev/fuse && test -u "$(command -v fusermount3)"' 2>/dev/null ||
		skip "this machine makes no mount namespace with a /dev/fuse"
}

@test "a user who is not root mounts, works, and keeps even root out" {
	can_own
	start_owned
	as "$OWNER" touch "$M/keys/k"
	[ "$(as "$OWNER" stat -c %u:%g "$M/owned/k")" = "$OWNER:$OWNER" ]
	as "$OWNER" sh -c 'echo note >"$1"' - "$M/owned/k"
	[ "$(as "$OWNER" cat "$M/keys/k")" = note ]
	refused 1 "Permission denied" "${WHERE[@]}" cat "$M/keys/k"
	refused 1 "Permission denied" "${WHERE[@]}" touch "$M/keys/root"
	as "$OWNER" mv "$M/owned/k" "$M/parked/"
	as "$OWNER" rm "$M/parked/k"
}

@test "the owner of a mount finishes and moves what a member claimed" {
	can_own
	start_owned --group "$GROUP"
	as_member "$MEMBER" touch "$M/keys/k1" "$M/keys/k2"
	as "$OWNER" rm -f "$M/owned/k1"
	# A note that another user works on does not belong to the mount's
	# owner, as in any directory.
	refused 1 "Permission denied" as "$OWNER" \
		cp /dev/null "$M/owned/k2"
	stop_node a
	start_owned --group "$GROUP"
	[ "$("${WHERE[@]}" stat -c %u:%g "$M/recover/k2")" = "$OWNER:$GROUP" ]
	as "$OWNER" mv "$M/recover/k2" "$M/owned/"
	as "$OWNER" sh -c 'echo mine >"$1"' - "$M/owned/k2"
	[ "$("${WHERE[@]}" cat "$M/keys/k2")" = mine ]
	as "$OWNER" rm "$M/owned/k2"
}

@test "rings of other users do not matter to root, who need not name his own" {
	can_own
	start_owned --allow-other --source user_id=0 # it does not help to lie
	mkdir -p b/mnt
	"${WHERE[@]}" awk -v mine="$M" '/ - fuse\.ringfs / && $5 != mine {
		print $5 }' /proc/self/mountinfo |
		xargs -r "${WHERE[@]}" umount -l # mounts of others on this machine
	spawn "${WHERE[@]}" "$PWD/ringfs" mount -f --state "$PWD/b/state" \
		--name b --bind 127.0.0.1:0 "$PWD/b/mnt" </dev/null \
		>>"$(log_of b)" 2>&1
	echo $! >b.pid
	wait_for 10 "${WHERE[@]}" grep -qx ready b/mnt/status/state
	unset RINGFS
	[ "$("${WHERE[@]}" "$PWD/ringfs" route k)" = b ]
	[ "$(as "$OWNER" "$PWD/ringfs" route k)" = a ]
	[ "$(as "$STRANGER" "$PWD/ringfs" route -m "$M" k)" = a ]
}

@test "a user's ring is unmounted while its herald is busy in it" {
	can_own
	start_owned
	pid=$(pid_of a)
	seq 20000 | as "$OWNER" "$PWD/ringfs" submit -m "$M" - >/dev/null
	as "$OWNER" "$PWD/ringfs" umount "$M"
	gone "$pid"
}

@test "a state that another user has made, or could change, is refused; its log follows no link" {
	mkdir -p a/mnt a/state
	chown "$STRANGER" a/state
	run -77 ringfs mount -f --state a/state --bind 127.0.0.1:0 "$M"
	[[ $output == *"belongs to another user, $STRANGER,"*chown* ]]
	chown 0 a/state
	chmod 777 a/state
	run -77 ringfs mount -f --state a/state --bind 127.0.0.1:0 "$M"
	[[ $output == *"everybody may write to "* ]]
	chmod 755 a/state
	ln -s "$PWD/victim" a/state/log
	run -0 ringfs mount --state a/state --bind 127.0.0.1:0 "$M"
	[[ $output == *"/log: Too many levels of symbolic links; the daemon runs without a log" ]]
	ringfs umount "$M"
	[ ! -e victim ]
}

# Lock and unlock KEY as a reader, and return whether it was given back.
is_recovered_despite_lock() { # KEY
	as_member $COLLEAGUE sh -c 'flock -s 0 <"$0"' "$M/keys/$1" || true
	is_listed recover "$1"
}

@test "--recover-after counts the locks of all who may take keys, but not those of a reader" {
	start_node a --group $GROUP --recover-after 3s
	local mount=$M M=$M/queues/q
	mkdir -m 700 "$M"
	chgrp $MEMBER "$M"
	chmod 775 "$M"
	mkfifo -m 666 gate
	hold() { # UID KEY
		spawn setpriv --reuid "$1" --regid "$1" --groups $GROUP \
			sh -c 'exec <"$0"; flock -s 0 && echo locked && exec sleep 600' "$M/owned/$2" >"$1.$2"
		holders+=($!)
		wait_for 10 test -s "$1.$2"
	}
	as_member $MEMBER touch "$M/keys/used"
	hold $COLLEAGUE used
	hold $MEMBER used
	touch "$M/keys/by-root"
	spawn as_member $MEMBER sh -c 'exec <"$0"; flock 0 && echo locked && read -r _ <>"$1"' \
		"$M/owned/by-root" "$PWD/gate" >member
	wait_for 10 test -s member
	as_member $MEMBER touch "$M/keys/read"
	hold $COLLEAGUE read
	ringfs upgrade -m "$mount"
	wait_for 20 is_recovered_despite_lock read
	[ "$(names owned | xargs)" = 'by-root used' ]
	echo >gate
	wait_for 20 is_listed recover by-root
	kill "${holders[@]}"
}
