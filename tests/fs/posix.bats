#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What system calls do here: each test holds a promise of ringfs-tree(5), call by
# call and errno by errno. The calls are made by perl, whose functions are thin.

load ../helper

local_setup() {
	need fuse perl
	one_node
	cd "$M" || return
}

local_teardown() {
	cd /
}

# The program runs with its arguments in @ARGV; `is WHAT, GOT, WANTED` compares, and
# `fails ERRNO, sub { CALL }` wants a call to fail in that way.
calls() { # PROGRAM [ARG...]
	perl -Mstrict -MErrno -MFcntl=:DEFAULT,:flock,:seek,:mode -MPOSIX= \
		-e 'my $bad = 0;
		sub is {
			my ($what, $got, $want) = @_;
			return if $got eq $want;
			print "$what: $got, not $want\n";
			$bad = 1;
		}
		sub fails {
			my ($want, $call) = @_;
			$! = 0;
			my $rc = $call->();
			return if !$rc && $!{$want};
			my $got = $rc ? "success" : "$!";
			print "line ", (caller)[2], ": $got, not $want\n";
			$bad = 1;
		}
		sub slurp { open my $f, "<", $_[0] or return "$!"; local $/; <$f> // "" }

#line 1
		'"$1"'
		exit $bad;' "${@:2}"
}

@test "a name of 255 bytes is one, and one of 256 is too long for every call" {
	calls '
	my ($fits, $long) = ("x" x 255, "x" x 256);
	for my $d (qw(keys owned submit leaders model)) {
		fails "ENAMETOOLONG", sub { sysopen my $f, "$d/$long", O_CREAT | O_RDWR };
		fails "ENAMETOOLONG", sub { unlink "$d/$long" };
		fails "ENAMETOOLONG", sub { stat "$d/$long" };
		fails "ENOENT", sub { stat "$d/$fits" };
		fails "ENOENT", sub { unlink "$d/$fits" };
	}
	sysopen my $f, "keys/$fits", O_CREAT | O_EXCL | O_WRONLY or die $!;
	fails "ENAMETOOLONG", sub { rename "owned/$fits", "owned/$long" };
	is "its size", -s "keys/$fits", 0;
	is "removed", unlink("keys/$fits"), 1;'
}

# bats test_tags=kernels-commits
@test "O_EXCL makes a name once, and O_CREAT alone opens what is there to be read" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_EXCL | O_WRONLY or die $!;
	syswrite $f, "note";
	close $f or die $!;
	for my $d (qw(keys owned submit)) {
		fails "EEXIST", sub { sysopen my $g, "$d/k", O_CREAT | O_EXCL | O_WRONLY };
	}
	fails "EEXIST", sub { sysopen my $g, "keys/k", O_CREAT | O_WRONLY };
	fails "EEXIST", sub { sysopen my $g, "keys/k", O_RDWR };
	sysopen my $g, "keys/k", O_CREAT | O_RDONLY or die $!;
	is "read", <$g>, "note";'
}

@test "O_TRUNC empties a note in owned with the first change, and touches none in keys" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_WRONLY or die $!;
	syswrite $f, "note";
	close $f or die $!;
	fails "EEXIST", sub { sysopen my $g, "keys/k", O_WRONLY | O_TRUNC };
	fails "EEXIST", sub { truncate "keys/k", 0 };
	is "kept", slurp("keys/k"), "note";
	sysopen my $g, "owned/k", O_WRONLY | O_TRUNC or die $!;
	is "not yet", slurp("keys/k"), "note";
	truncate $g, 3 or die $!;
	is "filled up", slurp("keys/k"), "\0" x 3;
	fails "EFBIG", sub { truncate "owned/k", 65537 };
	is "as it was", -s "owned/k", 3;'
}

@test "writes go where the offset says, and with O_APPEND to the end" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_RDWR or die $!;
	sysopen my $a, "owned/k", O_WRONLY | O_APPEND or die $!;
	syswrite $f, "abc";
	syswrite $a, "de";
	sysseek $f, 1, SEEK_SET;
	syswrite $f, "B";
	syswrite $a, "f";
	is "the note", slurp("keys/k"), "aBcdef";
	is "the end", sysseek($f, 0, SEEK_END), 6;
	is "behind it", sysread($f, my $x, 10), 0;
	fails "EINVAL", sub { sysseek $f, -1, SEEK_SET };
	sysseek $f, 65536, SEEK_SET;
	fails "EFBIG", sub { syswrite $f, "x" };
	fails "EBADF", sub { sysread $a, my $y, 1 };'
}

# bats test_tags=kernels-commits
@test "a rename onto itself changes nothing, and each other refusal has its errno" {
	calls '
	for my $k (qw(k l)) { sysopen my $f, "keys/$k", O_CREAT | O_WRONLY or die $! }
	my @before = stat "owned/k";
	is "onto itself", rename("owned/k", "owned/k"), 1;
	is "in keys, too", rename("keys/k", "keys/k"), 1;
	is "its inode", (stat "owned/k")[1], $before[1];
	is "its time", (stat "owned/k")[10], $before[10];
	fails "ENOENT", sub { rename "owned/none", "recover/none" };
	fails "ENOENT", sub { rename "recover/k", "owned/k" };
	fails "EPERM", sub { rename "keys/k", "keys/m" };
	fails "EPERM", sub { rename "owned/k", "recover/m" };
	fails "EPERM", sub { rename "owned/k", "status/k" };
	fails "EPERM", sub { rename "keys", "kees" };
	fails "ENOTDIR", sub { rename "keys", "owned/k" };
	fails "EISDIR", sub { rename "owned/k", "recover" };
	is "both are there", join(" ", sort map { s,.*/,,r } glob "keys/*"), "k l";'
}

@test "files are files and directories are directories, for every call" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_WRONLY or die $!;
	fails "EISDIR", sub { sysopen my $g, "keys", O_WRONLY };
	fails "EISDIR", sub { POSIX::unlink("keys") } if $> != 0;
	fails "EPERM", sub { rmdir "keys" };
	fails "ENOTDIR", sub { rmdir "keys/k" };
	fails "ENOTDIR", sub { opendir my $d, "keys/k" };
	fails "ENOTDIR", sub { stat "keys/k/." };
	fails "ENOTDIR", sub { stat "keys/k/../k" };
	fails "ENOTDIR", sub { sysopen my $g, "keys/k/l", O_CREAT | O_WRONLY };
	fails "EEXIST", sub { mkdir "keys" };
	fails "EPERM", sub { mkdir "keys/d" };
	fails "EPERM", sub { link "keys/k", "keys/l" };
	fails "EPERM", sub { symlink "k", "keys/l" };
	fails "EPERM", sub { POSIX::mkfifo("keys/l", 0600) };
	fails "ELOOP", sub { sysopen my $g, "peers/self", O_RDONLY | O_NOFOLLOW };
	fails "EINVAL", sub { readlink "keys/k" };
	is "the link", readlink "peers/self", "a";'
}

@test "dot-dot leads back from every directory, and from where somebody is" {
	calls '
	my $root = (stat ".")[1];
	for my $d (qw(keys owned status call serve leaders)) {
		is "$d/..", (stat "$d/..")[1], $root;
		is "$d/../$d", (stat "$d/../$d")[1], (stat $d)[1];
	}
	is "call/get/..", (stat "call/get/..")[1], (stat "call")[1];
	chdir "call/get" or die $!;
	is "from there", (stat "../../keys")[1], (stat "../../owned/../keys")[1];
	is "the top", (stat "../..")[1], $root;'
}

# bats test_tags=kernels-commits
@test "a key that was removed is stale for who has it open; a value is read on" {
	calls '
	{ sysopen my $made, "keys/k", O_CREAT | O_WRONLY or die $! }
	sysopen my $f, "owned/k", O_RDWR or die $!;
	syswrite $f, "note";
	is "removed", unlink("keys/k"), 1;
	fails "ENOENT", sub { stat "owned/k" };
	fails "ESTALE", sub { stat $f };
	sysseek $f, 0, SEEK_SET;
	fails "ESTALE", sub { sysread $f, my $x, 4 };
	fails "ESTALE", sub { syswrite $f, "x" };
	sysopen my $new, "keys/k", O_CREAT | O_EXCL | O_RDWR or die $!;
	fails "ESTALE", sub { syswrite $f, "x" };
	is "the new life", -s "keys/k", 0;

	sysopen my $v, "model/v", O_CREAT | O_WRONLY or die $!;
	syswrite $v, "value";
	close $v or die $!;
	sysopen $v, "model/v", O_RDONLY or die $!;
	is "removed", unlink("model/v"), 1;
	fails "ENOENT", sub { stat "model/v" };
	is "its size", (stat $v)[7], 5;
	is "read on", sysread($v, my $x, 10), 5;'
}

@test "who reads a directory gets each name once that stays, whatever comes and goes" {
	calls '
	sub make { for (@_) { sysopen my $f, "keys/$_", O_CREAT | O_WRONLY or die $! } }
	make(map { "stay$_" } 1 .. 30);
	make(map { "go$_" } 1 .. 30);
	opendir my $d, "keys" or die $!;
	my %n;
	for my $i (1 .. 30) {
		$n{readdir $d // last}++;
		unlink "keys/go$i" or die $!;
		make("new$i");
	}
	while (defined(my $name = readdir $d)) { $n{$name}++ }
	is "stay$_", $n{"stay$_"}, 1 for 1 .. 30;
	is "twice", join(" ", grep { $n{$_} > 1 } keys %n), "";
	rewinddir $d;
	is "from the beginning", scalar(grep { /^new/ } readdir $d), 30;'
}

@test "telldir and seekdir lead to the same name again" {
	calls '
	for (1 .. 50) { sysopen my $f, "keys/k$_", O_CREAT | O_WRONLY or die $! }
	opendir my $d, "keys" or die $!;
	my (@at, @name);
	for (;;) {
		my $at = telldir $d;
		my $name = readdir $d // last;
		push @at, $at;
		push @name, $name;
	}
	is "names", scalar(@name), 52;
	for my $i (reverse 0 .. $#at) {
		seekdir $d, $at[$i];
		is "at $at[$i]", scalar(readdir $d), $name[$i];
	}'
}

@test "a lock is the open file's: shared by fork and dup, and by nobody else" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_RDWR or die $!;
	sysopen my $other, "owned/k", O_RDONLY or die $!;
	flock $f, LOCK_EX or die $!;
	fails "EWOULDBLOCK", sub { flock $other, LOCK_EX | LOCK_NB };
	open my $copy, "<&", $f or die $!;
	is "by its copy", flock($copy, LOCK_EX | LOCK_NB), 1;
	close $copy;
	fails "EWOULDBLOCK", sub { flock $other, LOCK_SH | LOCK_NB };
	my $child = fork // die $!;
	POSIX::_exit(flock($f, LOCK_UN) ? 0 : 1) if $child == 0;
	waitpid $child, 0;
	is "the child", $?, 0;
	is "was the last word", flock($other, LOCK_EX | LOCK_NB), 1;'
}

@test "record locks are refused, and a descriptor's flags can be changed" {
	calls '
	sysopen my $f, "keys/k", O_CREAT | O_RDWR or die $!;
	my $lock = pack "s! s! x![l!] l! l! i x![l!]", F_WRLCK, SEEK_SET, 0, 0, 0;
	fails "ENOLCK", sub { fcntl $f, F_SETLK, $lock };
	fails "ENOLCK", sub { fcntl $f, F_GETLK, $lock };
	syswrite $f, "ab";
	sysseek $f, 0, SEEK_SET;
	fcntl $f, F_SETFL, O_APPEND or die $!;
	syswrite $f, "c";
	is "at the end", slurp("keys/k"), "abc";'
}

# bats test_tags=kernels-commits
@test "a watcher hears one program's calls in their order, a rename as a pair" {
	need inotifywait
	local heard=$BATS_TEST_TMPDIR/heard
	touch keys/k
	wait_for 10 has_announced "$M"
	spawn inotifywait -m -e create,modify,close_write,moved_from,moved_to,delete \
		--format '%e %f' owned parked >"$heard" 2>"$heard.ready"
	local watcher=$!
	wait_for 10 grep -q established "$heard.ready"
	calls '
	sysopen my $f, "owned/k", O_CREAT | O_WRONLY or die $!;
	syswrite $f, "note";
	close $f or die $!;
	rename "owned/k", "parked/k" or die $!;
	unlink "parked/k" or die $!;'
	wait_for 10 grep -q DELETE "$heard"
	kill "$watcher"
	wait "$watcher" || true
	run -0 cat "$heard"
	output_is <<-'EOT'
		MODIFY k
		CLOSE_WRITE,CLOSE k
		MOVED_FROM k
		MOVED_TO k
		DELETE k
	EOT
}
