#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What common tools do on a mount: which of them work, which are refused and
# with what message, and which of them finish a key.

load ../helper

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	D=$BATS_TEST_TMPDIR/data
	mkdir "$D"
	cd "$D" || return
	echo "a note" >file
	touch -d "2001-02-03 04:05:06" file
	start_node a
}

local_teardown() {
	cd /
}

token() { # KEY: each life has another one
	getfattr --absolute-names --only-values -n user.ring.token \
		"$M/keys/$1" 2>/dev/null
}

names() { # DIR: like ls, sorted by bytes
	(cd "$M" && ls "$1")
}

is_listed() { # DIR NAME
	names "$1" | grep -qxF -- "$2"
}

# The command must fail with STATUS, and key k must live on. Its output must be
# standard input ("-": anything, if it contains the name of a random file).
refused() { # STATUS COMMAND...
	local status=$1 before want
	shift
	want=$(cat)
	before=$(token k)
	run "-$status" "$@" </dev/null
	[ "$want" = - ] || output_is <<<"$want"
	[ "$(token k)" = "$before" ] || fail "$1 has finished k"
}

@test "cp, cp -p and cp -a into keys claim a key, with the file as its note" {
	cp file "$M/keys/plain"
	cp -p file "$M/keys/kept"
	cp -a file "$M/keys/all"
	for k in plain kept all; do cmp file "$M/owned/$k"; done
}

@test "cp onto a key that exists is refused, and its note stays" {
	echo mine >"$M/keys/k"
	refused 1 cp file "$M/keys/k" <<-EOT
		cp: cannot create regular file '$M/keys/k': File exists
	EOT
	refused 1 cp -p file "$M/keys/k" <<-EOT
		cp: cannot create regular file '$M/keys/k': File exists
	EOT
	[ "$(<"$M/keys/k")" = mine ]
}

@test "cp into owned replaces the note of a key that is held, and claims none" {
	echo mine >"$M/keys/k"
	before=$(token k)
	cp -p file "$M/owned/k"
	cmp file "$M/keys/k"
	[ "$(token k)" = "$before" ]
	refused 1 cp -p file "$M/owned/other" <<-EOT
		cp: cannot create regular file '$M/owned/other': Operation not permitted
	EOT
	[ ! -e "$M/keys/other" ]
}

@test "cp -a out of the mount keeps notes, times and attributes" {
	echo mine >"$M/keys/k"
	cp -a "$M/keys" copy
	diff -r "$M/keys" copy
	[ "$(stat -c %Y copy/k)" = "$(stat -c %Y "$M/keys/k")" ]
}

@test "install into keys claims a key, and into submit it submits one" {
	install file "$M/keys/k"
	cmp file "$M/owned/k"
	install -m 600 file "$M/keys/l"
	[ "$(stat -c %a "$M/keys/l")" = 644 ]
	install -m 644 file "$M/submit/job"
	wait_for 10 is_listed recover job
	cmp file "$M/recover/job"
}

@test "mv from elsewhere into keys claims, into submit submits, and into owned makes no key" {
	cp file one
	cp file two
	mv one "$M/keys/"
	cmp file "$M/owned/one"
	mv two "$M/submit/"
	wait_for 10 is_listed recover two
	cmp file "$M/recover/two"
	[ ! -e one ]
	[ ! -e two ]
	cp file three
	run -1 mv three "$M/owned/k"
	cmp file three
	[ ! -e "$M/keys/k" ]
}

@test "mv within the mount renames only what the tree allows" {
	echo mine >"$M/keys/k"
	for to in keys/other keys/ recover/other status/ submit/ owned/.k owned/other; do
		run -1 mv "$M/owned/k" "$M/$to"
		[[ $output == *": Operation not permitted" ]] ||
			fail "mv owned/k $to: $output"
	done
	refused 1 mv "$M/keys/k" "$M/keys/other" <<-EOT
		mv: cannot move '$M/keys/k' to '$M/keys/other': Operation not permitted
	EOT
	[ "$(<"$M/owned/k")" = mine ]
}

@test "mv out of the mount copies and then removes, so it finishes the key" {
	echo mine >"$M/keys/k"
	mv "$M/owned/k" .
	[ "$(<k)" = mine ]
	run -0 names keys
	output_is <<<""
}

@test "mv takes a key out of the mount and back without a complaint" {
	touch "$M/keys/k"
	mv "$M/owned/k" . # with its attributes, which cannot be set in a ring
	run -0 mv k "$M/keys/"
	output_is <<<""
}

@test "tar archives notes, and extracts into keys as claims" {
	echo one >"$M/keys/k1"
	echo two >"$M/keys/k2"
	tar -cf all.tar -C "$M" keys
	tar -xf all.tar
	diff -r "$M/keys" keys
	tar -cf in.tar file
	tar -xf in.tar -C "$M/keys"
	cmp file "$M/owned/file"
	run -2 tar -xkf in.tar -C "$M/keys"
	[[ $output == "tar: file: Cannot open: File exists"* ]]
	run -2 tar -xkf in.tar -C "$M/recover"
	[[ $output == "tar: file: Cannot open: Operation not permitted"* ]]
	[ ! -e "$M/recover/file" ]
}

@test "rsync -a copies a tree out, and files in as claims" {
	need rsync
	echo one >"$M/keys/k1"
	rsync -a "$M/keys/" out/
	diff -r "$M/keys" out
	mkdir in
	cp file in/k2
	rsync -r --inplace in/ "$M/keys/"
	cmp file "$M/owned/k2"
	rm -r in
	mkdir in
	cp file in/k3
	rsync -a in/ "$M/keys/"
	cmp file "$M/owned/k3"
	run -23 rsync -aI in/ "$M/keys/" # k3 exists
	[[ $output == *'rename '*': File exists (17)'* ]]
	[ -z "$(find "$M/keys" -name '.*')" ]
}

@test "a saved copy of ctl that is written back is refused, whoever writes it" {
	need rsync
	cp "$M/ctl" ctl
	for cmd in "cp ctl $M/ctl" "rsync -aI --inplace ctl $M/" \
		"rsync -aI ctl $M/"; do
		run ! $cmd
	done
	while read -r line; do
		run -1 bash -c 'echo "$1" >"$2"' - "$line" "$M/ctl"
	done <ctl
	run -0 names keys
	output_is <<<""
	[ "$(<"$M/status/state")" = ready ]
}

# Tools that write a new file and rename it over the old one.
@test "sed -i, perl -i, patch, vim, rsync -a and cp -p change a note, not its key" {
	need rsync perl patch
	echo "a note" >"$M/keys/k"
	before=$(token k)
	sed -i s/note/song/ "$M/owned/k"
	[ "$(<"$M/keys/k")" = "a song" ]
	perl -pi -e s/song/tale/ "$M/owned/k"
	[ "$(<"$M/keys/k")" = "a tale" ]
	diff -u "$M/owned/k" file >changes || true
	patch -s -o "$M/owned/.k" "$M/owned/k" changes
	mv "$M/owned/.k" "$M/owned/k"
	cmp file "$M/keys/k"
	mkdir in
	echo sent >in/k
	for _ in 1 2; do
		rsync -aI in/ "$M/owned/"
		[ "$(<"$M/keys/k")" = sent ]
	done
	echo more >in/k
	rsync -aI --inplace in/ "$M/owned/"
	[ "$(<"$M/keys/k")" = more ]
	if command -v vim >/dev/null; then
		vim -es -u NONE -c s/more/less/ -c wq "$M/owned/k" </dev/null
		[ "$(<"$M/keys/k")" = less ]
	fi
	[ "$(token k)" = "$before" ]
	run -0 names keys
	output_is <<<k
	[ -z "$(find "$M" -name '.*')" ]
}

# Tools that remove the old file first.
@test "mv, install, tar -x and cp --remove-destination leave the key here, with a new note" {
	tar -cf file.tar file
	touch "$M/keys/file"
	before=$(token file)
	for command in "mv copy $M/owned/file" "install copy $M/owned/file" \
		"tar -xf file.tar -C $M/owned" \
		"cp --remove-destination copy $M/owned/file"; do
		echo mine >"$M/owned/file"
		cp file copy
		$command
		cmp file "$M/keys/file" || fail "$command"
		[ "$(token file)" = "$before" ]
		run -0 names owned
		output_is <<<file
	done
}

@test "a backup of vim or sed -i.old in owned does not become a key" {
	echo "a note" >"$M/keys/k"
	run -4 sed -i.old s/note/song/ "$M/owned/k"
	[ "$(<"$M/keys/k")" = "a note" ]
	if command -v vim >/dev/null; then
		vim -es -u NONE -c 'set nocp backupskip= backupcopy=auto' \
			-c s/note/tale/ -c wq "$M/owned/k" </dev/null
		[ "$(<"$M/keys/k")" = "a tale" ]
	fi
	run -0 names keys
	output_is <<<k
}

@test "find sees types, names and times, and runs commands on keys" {
	touch "$M/keys/old"
	sleep 0.05 # a file's time is that of the last clock tick
	touch reference
	sleep 0.05
	echo fresh >"$M/keys/new"
	run -0 find "$M/keys" -newer reference -type f -printf '%f\n'
	output_is <<<new
	run -0 find "$M/owned" -name new -exec cat {} +
	output_is <<<fresh
	run -0 find "$M/keys" -type f -empty -printf '%f\n'
	output_is <<<old
	find "$M" -type d -empty >/dev/null
}

@test "grep -r reads the whole mount and ends" {
	echo "a needle" >"$M/keys/k"
	run -0 timeout 20 grep -rl needle "$M"
	sort <<<"$output" | diff - <(printf '%s\n' "$M/keys/k" "$M/owned/k")
}

@test "ls -lR, wc, head, tail, cut, sort, cmp and stat read true sizes" {
	seq 100 >"$M/keys/k"
	ls -lR "$M" >/dev/null
	[ "$(wc -c <"$M/keys/k")" = 292 ]
	[ "$(wc -l "$M"/keys/* | awk '{ print $1 }')" = 100 ]
	[ "$(head -c 3 "$M/owned/k")" = $'1\n2' ]
	[ "$(tail -c 4 "$M/owned/k")" = 100 ]
	[ "$(tail -n 1 "$M/keys/k")" = 100 ]
	[ "$(sort -rn "$M/keys/k" | head -n 1)" = 100 ]
	[ "$(stat -c %s "$M/keys/k")" = 292 ]
	cmp "$M/keys/k" "$M/owned/k"
	diff -r "$M/keys" "$M/owned"
}

@test "du and df show the mount" {
	seq 1000 >"$M/keys/k"
	[ "$(du -sb "$M/keys" | cut -f 1)" -ge 3893 ]
	du -s "$M" >/dev/null
	run -0 df --output=source,target "$M"
	[[ ${lines[1]} == ringfs*"$M" ]]
	run -0 df --output=iused "$M"
	[ "${lines[1]// /}" = 1 ]
	df "$M" | grep -qF "$M"
}

@test "dd reads and writes a note at any offset" {
	printf 0123456789 >"$M/keys/k"
	[ "$(dd if="$M/keys/k" bs=1 skip=3 count=4 status=none)" = 3456 ]
	printf XY | dd of="$M/owned/k" bs=1 seek=4 conv=notrunc status=none
	[ "$(<"$M/keys/k")" = 0123XY6789 ]
	printf new | dd of="$M/owned/k" status=none
	[ "$(<"$M/keys/k")" = new ]
	refused 1 dd if=file of="$M/keys/k" <<-EOT
		dd: failed to open '$M/keys/k': File exists
	EOT
}

@test "tee -a and >> append to a note of owned, truncate cuts it" {
	echo one >"$M/keys/k"
	echo two | tee -a "$M/owned/k" >/dev/null
	echo three >>"$M/owned/k"
	[ "$(<"$M/keys/k")" = $'one\ntwo\nthree' ]
	truncate -s 7 "$M/owned/k"
	[ "$(<"$M/keys/k")" = $'one\ntwo' ]
	run -1 truncate -s 65537 "$M/owned/k"
	[[ $output == *": File too large" ]]
	[ "$(<"$M/keys/k")" = $'one\ntwo' ]
	refused 1 tee -a "$M/keys/k" <<<"tee: $M/keys/k: File exists"
}

@test "tail -F follows a note" {
	echo one >"$M/keys/k"
	spawn tail -n +1 -s 0.1 -F "$M/owned/k" >followed 2>&1
	tail=$!
	wait_for 10 grep -qx one followed
	echo two >>"$M/owned/k"
	wait_for 10 grep -qx two followed
	kill "$tail"
	diff followed - <<<$'one\ntwo'
}

@test "ed, and vim if installed, edit a note in owned, and ed is refused in keys" {
	need ed
	local before
	echo "a note" >"$M/keys/k"
	printf '%s\n' s/note/song/ w q | ed -s "$M/owned/k"
	[ "$(<"$M/keys/k")" = "a song" ]
	before=$(token k)
	printf '%s\n' s/song/lie/ w >script
	run -1 ed -s "$M/keys/k" <script
	grep -qxF "$M/keys/k: File exists" <<<"$output" # a newer ed warns first
	if command -v vim >/dev/null; then
		vim -es -u NONE -c s/song/tale/ -c wq "$M/owned/k" </dev/null
		[ "$(<"$M/keys/k")" = "a tale" ]
		echo "a song" >"$M/owned/k"
	fi
	[ "$(<"$M/keys/k")" = "a song" ]
	[ "$(token k)" = "$before" ]
	run -0 names owned
	output_is <<<k
}

@test "sed -i is refused in keys, which has no renames" {
	echo "a note" >"$M/keys/k"
	refused 4 sed -i s/note/lie/ "$M/keys/k" <<<-
	[[ $output == "sed: cannot rename $M/keys/sed"*": Operation not permitted" ]]
	run -0 names keys # sed has finished the key that it had claimed
	output_is <<<k
	[ "$(<"$M/keys/k")" = "a note" ]
}

@test "mktemp claims a free name; a hidden name stays on this node, and a directory is refused" {
	path=$(mktemp -p "$M/keys")
	[ -e "$M/owned/${path##*/}" ]
	path=$(mktemp -p "$M/keys" .XXXXXX)
	[ -e "$path" ]
	[ "$(names keys | wc -l)" = 1 ]
	rm "$path"
	run -1 mktemp -d -p "$M/keys"
	[[ $output == *": Operation not permitted" ]]
}

@test "mkdir, ln, mkfifo, rmdir and files outside of the directories are refused" {
	touch "$M/keys/k"
	refused 1 mkdir "$M/keys/d" <<-EOT
		mkdir: cannot create directory '$M/keys/d': Operation not permitted
	EOT
	refused 1 ln "$M/keys/k" "$M/keys/l" <<-EOT
		ln: failed to create hard link '$M/keys/l' => '$M/keys/k': Operation not permitted
	EOT
	refused 1 ln -s k "$M/keys/l" <<-EOT
		ln: failed to create symbolic link '$M/keys/l': Operation not permitted
	EOT
	refused 1 ln -sf x "$M/keys/k" <<-EOT
		ln: failed to create symbolic link '$M/keys/k': Operation not permitted
	EOT
	refused 1 mkfifo "$M/keys/f" <<-EOT
		mkfifo: cannot create fifo '$M/keys/f': Operation not permitted
	EOT
	refused 1 rmdir "$M/keys" <<-EOT
		rmdir: failed to remove '$M/keys': Operation not permitted
	EOT
	refused 1 touch "$M/file" <<-EOT
		touch: cannot touch '$M/file': Operation not permitted
	EOT
	refused 1 rm "$M/ctl" <<-EOT
		rm: cannot remove '$M/ctl': Operation not permitted
	EOT
}

@test "chmod, chown and old times change nothing; only owned accepts them" {
	touch "$M/keys/k"
	before=$(stat -c '%a %u %Y' "$M/keys/k")
	refused 1 chmod 600 "$M/keys/k" <<-EOT
		chmod: changing permissions of '$M/keys/k': Operation not permitted
	EOT
	refused 1 touch -c "$M/keys/k" <<-EOT
		touch: setting times of '$M/keys/k': File exists
	EOT
	chown 12345 "$M/owned/k"
	chmod 600 "$M/owned/k"
	touch -d 2001-02-03 "$M/owned/k"
	[ "$(stat -c '%a %u %Y' "$M/keys/k")" = "$before" ]
}

@test "touch in owned sets the time of the note, visible to all" {
	echo mine >"$M/keys/k"
	before=$(token k)
	sleep 0.05 # a file's time is that of the last clock tick
	touch reference
	sleep 0.05
	[ ! "$M/keys/k" -nt reference ]
	touch "$M/owned/k"
	[ "$M/keys/k" -nt reference ]
	[ "$(token k)" = "$before" ]
	[ "$(<"$M/keys/k")" = mine ]
}

@test "a submission that was refused is not submitted" {
	head -c 70000 /dev/zero >big
	run -1 cp big "$M/submit/big"
	[[ $output == *": File too large" ]]
	cp file "$M/submit/small"
	wait_for 10 is_listed recover small
	run -0 names keys
	output_is <<<small
}

@test "xargs -P 16 touch of one name has one winner, for each of 50 names" {
	# The name is passed as an argument, because xargs -I would also replace
	# it in the path of the test's directory, which is random and may
	# contain any letter.
	for n in {1..50}; do
		rm -rf won lost
		mkdir lost # one file each: touch writes its message in two pieces
		yes "$n" | head -n 16 | xargs -P 16 -n 1 sh -c \
			'touch "$0/keys/$1" 2>lost/$$ && echo "$1" >>won; :' "$M"
		[ "$(cat won)" = "$n" ] || fail "$n: $(cat won lost/*)"
		[ "$(cat lost/* | grep -cxF \
			"touch: cannot touch '$M/keys/$n': File exists")" = 15 ] ||
			fail "$n: $(cat lost/*)"
	done
	[ "$(names owned | wc -l)" = 50 ]
}

@test "rm -r of the files in owned finishes only those" {
	touch "$M"/keys/k{1..20}
	mv "$M/owned/k7" "$M/parked/"
	rm -r "$M"/owned/*
	run -0 names keys
	output_is <<<k7
	run -1 rm -r "$M/owned"
	output_is <<-EOT
		rm: cannot remove '$M/owned': Operation not permitted
	EOT
}

@test "test -ef and test -nt compare keys as files" {
	touch "$M/keys/k" "$M/keys/l"
	[ "$M/keys/k" -ef "$M/keys/k" ]
	[ ! "$M/keys/k" -ef "$M/keys/l" ]
	[ "$M/peers/self" -ef "$M/peers/a" ]
	[ "$M/keys/k" -nt file ]
	[ -s "$M/status/state" ]
	[ ! -s "$M/keys/k" ]
}

@test "flock of a claimed key runs one command at a time" {
	touch "$M/keys/k"
	for i in {1..8}; do
		spawn flock "$M/keys/k" sh -c \
			'n=$(cat n 2>/dev/null || echo 0); sleep 0.01
			echo $((n + 1)) >n'
		pids+=($!)
	done
	for i in "${pids[@]}"; do wait "$i"; done
	[ "$(<n)" = 8 ]
}

@test "tools that overwrite a file in keys do not finish its key" {
	echo mine >"$M/keys/k"
	cp file k
	tar -cf k.tar k
	mkdir empty
	spared=(
		"cp k $M/keys" "cp -u k $M/keys" "cp -n k $M/keys"
		"cp -al k $M/keys" "cp --backup k $M/keys" "mv -n k $M/keys"
		"mv --backup=simple k $M/keys" "ln -f k $M/keys"
		"tar -xkf k.tar -C $M/keys" "rsync -r k $M/keys"
		"rsync -r --inplace k $M/keys" "rsync -r --delete empty/ $M/route"
		"sort -o $M/keys/k k" "shuf -o $M/keys/k k"
		"dd if=k of=$M/keys/k" "tee $M/keys/k" "touch $M/keys/k"
		"truncate -s 0 $M/keys/k" "sed -i s/m/M/ $M/keys/k"
		"perl -pi -e s/m/M/ $M/keys/k" "rmdir $M/keys/k"
		"find $M -type f -exec cat {} +" "grep -r . $M" "du -a $M"
		"ls -lR $M" "tar -cf all.tar $M" "cp -a $M copied"
	)
	for command in "${spared[@]}"; do
		before=$(token k)
		timeout 20 $command </dev/null >/dev/null 2>&1 || true
		[ "$(token k)" = "$before" ] || fail "finished by: $command"
		[ "$(<"$M/owned/k")" = mine ] || fail "changed by: $command"
	done
	# These begin with an unlink, like rm, but replace only the note.
	for command in "install k $M/keys" "cp -f k $M/keys" \
		"cp --remove-destination k $M/keys" "tar -xf k.tar -C $M/keys"; do
		echo mine >"$M/owned/k"
		$command
		[ "$(token k)" = "$before" ] || fail "finished by: $command"
		cmp k "$M/owned/k"
	done
}
