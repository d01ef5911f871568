# SPDX-License-Identifier: MIT
# `map -S`, on hosts that have OpenSSH's server and no ringfs.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

has_no_job() { # K
	! root_on "$1" pgrep -x job
}

# bats test_tags=check
@test "the README's command prints the serial result after a host loses power and map is killed" {
	logins 3
	mkdir scans
	seq -f 'scans/page %g.tif' "${FILES:-3000}" | awk '{ print NR * NR >$0; close($0) }'
	mkfifo -m 666 gate
	cat >../bin/ocr <<-'EOF'
		#!/bin/sh
		case $1 in *7.tif) [ ! -p gate ] || [ ! -e closed ] || : <gate ;; esac
		read -r text <"$1"
		echo "$1: $text"
	EOF
	chmod 755 ../bin/ocr
	local k line="find scans -name '*.tif' | ringfs map -S n1,n2,n3 -k -- ocr"
	grep -o "find scans.*ringfs map -S.*ocr" "$ROOT/README.md" | grep -qxF "$line"
	for k in 1 2 3; do
		root_on $k sh -c 'mount -t tmpfs none /usr/local/bin && cp /mnt/bin/ocr /usr/local/bin'
	done
	find scans -name '*.tif' | awk '{ getline text <$0; close($0); print $0 ": " text }' >serial

	line=${line/ -k / -k --outage 100ms }
	start_as_ann /dev/null first bash -c "exec ${line#*| } < <(${line% |*})"
	local job=$!
	wait_for 60 has_lines 30 first
	: >closed
	wait_for 30 knows_three_voters 2
	wait_for 30 knows_three_voters 3
	power_off 1
	wait_for 60 grep -q "'n1': it does not answer" first.err
	signal_job KILL $job
	wait $job || true
	run ! cmp -s first serial
	cmp -n "$(wc -c <first)" first serial
	exec {k}<>gate
	as_ann sh -c "${line/ -k / -k $(resume_on 2) } >all.txt"
	cmp all.txt serial
	are_bare 2 3 4

	boot 1
	run ! is_bare 1
	local old
	old=$(resume_on 1)
	as_ann sh -c "${line/\'\*.tif\'/\'* 1.tif\'}" >one
	[ "$(<one)" = "scans/page 1.tif: 1" ]
	as_ann ringfs down --batch "${old#*=}" n1
	are_bare 1 2 3
}

@test "another host takes over from a dead reader, and no printed result is repeated or recomputed" {
	logins 3
	make_job 11
	seq 40 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j2 -k --joblog log --outage 100ms -- ./job
	local job=$!
	wait_for 60 has_lines 10 out
	wait_for 30 works_on 2
	wait_for 30 works_on 3
	wait_for 30 knows_three_voters 2
	wait_for 30 knows_three_voters 3
	power_off 1
	rm hold
	wait $job
	results 40 | cmp - out
	[ "$(awk '$1 <= 10' starts | wc -l)" = 10 ]
	[ "$(cut -f 1 log | xargs)" = "Seq $(seq 40 | xargs)" ]
	[ "$(grep -v -e 'was interrupted on n1' -e 'down --batch .* n1$' out.err)" = "ringfs: map: 'n1': it does not answer" ]
	are_bare 2 3
}

# bats test_tags=check
@test "the batch goes on without its caller; ^C stops it everywhere; a host that is added takes part" {
	logins 3
	make_job 1
	seq 12 >items
	start_as_ann items out ringfs map -S 1/n1,2/n2 -k -- ./job
	local job=$! status=0
	wait_for 60 has_lines 3 starts
	[ "$(cut -d ' ' -f 2 starts | sort | xargs)" = "n1 n2 n2" ]
	# Other verbs do not find the batch's ring.
	run -69 ann_on 1 ringfs status
	signal_job INT $job
	wait $job || status=$?
	((status == 130))
	has_no_job 1
	has_no_job 2
	grep -q 'repeat the command with --resume=job-.*; to drop it: ringfs down --batch' out.err
	local resume
	resume=$(grep -oE -- '--resume=[^;]+' out.err)

	start_as_ann items out ringfs map "$resume" -S 1/n1,2/n2,1/n3 -k -- ./job
	job=$!
	wait_for 60 works_on 3
	signal_job KILL $job
	wait $job || true
	rm hold
	wait_for 60 ann_on 1 sh -c '[ "$(ls /var/tmp/ringfs-*/mnt/queues/*/done | wc -l)" = 12 ]'
	cp starts before
	run -0 --separate-stderr as_ann ringfs map "$resume" -S 1/n1,2/n2,1/n3 -k -- ./job <items
	results 12 | output_is
	cmp starts before
	are_bare 1 2 3
}

@test "a returning host joins the batch; down --batch removes a batch; an abandoned batch expires" {
	logins 3
	make_job 1
	seq 12 >items
	halt_host 3
	start_as_ann items out ringfs map -S n1,n2,n3 -j1 -- ./job
	local job=$!
	wait_for 60 works_on 2
	grep -q "'n3': cannot log in: .*Connection refused" out.err
	boot 3
	wait_for 60 works_on 3
	signal_job TERM $job
	wait $job || true
	run ! is_bare 2
	# shellcheck disable=SC2046 # a command line
	as_ann $(grep -o 'ringfs down .*' out.err)
	are_bare 1 2 3

	start_as_ann items out ringfs map -S n1 -j1 -Q q -- ./job
	job=$!
	wait_for 60 ann_on 1 pgrep -x job
	ann_on 1 sh -c 'ringfs queue -m /var/tmp/ringfs-*/mnt q keep=1s'
	signal_job TERM $job
	are_bare 1
}

@test "no remote shell evaluates an item, argument or path, whatever the login shell is or prints" {
	need tcsh
	logins 2
	sed "/^ann/s|/bin/sh|$(command -v tcsh)|" ../etc/passwd >"$BATS_TEST_TMPDIR/h1/passwd"
	echo 'echo -n "Welcome! No newline"' >"$BATS_TEST_TMPDIR/h1/home/ann/.cshrc"
	local evil=$'a b\'"$(touch /mnt/work/pwned)`touch /mnt/work/pwned`;!\\\n\xff*'
	local dir=${evil//\//}
	mkdir -m 777 "$dir"
	printf '#!/bin/sh\nprintf "%%s|" "$V" "${PWD##*/}" "$@"\n' >script
	chmod 755 script
	printf '%s\0' "$evil" -n >items
	as_ann env V="$evil" ringfs map -S n1 -0 -k -a items --env V --workdir "$dir" \
		--basefile script -- ./script "$evil" >out
	printf '%s|' "$evil" "$dir" "$evil" "$evil" "$evil" "$dir" "$evil" -n | cmp - out
	[ ! -e pwned ]
	rmdir "$dir"
	are_bare 1

	run -64 as_ann ringfs map -S -oProxyCommand=x echo
	[[ $output == *"cannot begin with a dash"* ]]
	run -64 as_ann ringfs map -S 'n1;x' echo
	run -64 as_ann ringfs map -S 0/n1 echo
	run -64 as_ann ringfs map --basefile items echo
	printf '# mine\r\n2/n2 # two\r\n\r\n' >hosts
	run -1 --separate-stderr as_ann ringfs map --sshloginfile hosts -k --tag --attempts 1 \
		-- sh -c 'echo "$1"; echo err >&2; exit "$1"' sh <<<$'0\n3'
	output_is <<<$'0\t0\n3\t3'
	[[ $stderr == $'0\terr\n3\terr\nringfs: map: \'3\': '*3* ]]
	drop_batch <<<"$stderr"
	printf 'a b\nc\n' >list
	run -0 as_ann ringfs map -S n2 -k --slots GPU=7 -c 'echo {2}-{1} $GPU | cat' ::: 1 2 :::: list
	printf '%s 7\n' 'a b-1' c-1 'a b-2' c-2 | output_is
	are_bare 2
}

@test "each unusable host is reported with the cause, and the other hosts run the batch" {
	BEFORE_SSHD=([2]='chmod 600 /dev/fuse'
		[3]='mount -t tmpfs -o size=100k none /var/tmp'
		[4]='mount -t tmpfs -o size=80m none /var/tmp'
		[5]='mount -t tmpfs -o mode=755 none /mnt/work'
		[6]='rm /home/ann/.ssh/authorized_keys'
		[7]='printf "#!/bin/sh\necho Linux vax\n" >/run/uname; chmod 755 /run/uname
			mount --bind /run/uname /usr/bin/uname')
	logins 8
	make_job 9
	mkdir -m 777 sub
	printf 'Host %s\nHostName n8\nHostKeyAlias %s\n' stranger stranger \
		>>"$BATS_TEST_TMPDIR/h9/home/ann/.ssh/config"
	run -0 --separate-stderr as_ann ringfs map -k -S n1,n2,n3,n4,n5,n6,n7,stranger,n1 \
		-- ./job <<<$'1\n2'
	results 2 | output_is
	local cause
	for cause in "'n1' is named twice" "'n2': no FUSE" "'n3': no room for the program" \
		"'n4': no room: the disk" "'n5': .*job.*" "'n6': .*Permission denied.*ssh-copy-id" \
		"'n7': it is Linux vax" "'stranger': .*Host key verification failed"; do
		grep -q "^ringfs: map: $cause" <<<"$stderr" || fail "$cause: $stderr"
	done
	run -69 as_ann ringfs map -S n5 --workdir sub -- echo <<<1
	[[ $output == *"'n5': the directory /mnt/work/sub: No such"*"no host can take part"* ]]
	run -0 as_ann ringfs map -S n8,10.77.0.8 -- echo <<<1
	[[ $output == *"it is the same host as"* ]]
	are_bare 1 2 3 4 5 6 7 8
	root_on 3 sh -c '[ -z "$(ls /var/tmp)" ]'
	root_on 4 sh -c '[ -z "$(ls /var/tmp)" ]'
}

@test "map -S exits with 127 for a missing command, and with 126 if it is not executable" {
	logins 1
	install -m 666 /dev/null starts
	run -127 as_ann ringfs map -S n1 -- no-such-command <<<1
	run -126 as_ann ringfs map -S n1 -- ./starts <<<1
	are_bare 1
}

@test "of two hosts with a firewall between them, one is left out" {
	logins 3
	make_job 1
	split 1 3
	seq 6 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j1 -k -- ./job
	local job=$! in=1 out=3
	wait_for 60 works_on '[13]'
	wait_for 60 works_on 2
	works_on 1 || in=3 out=1 # a batch begins without a host that is slow to log in
	wait_for 60 grep -q "'n$out': n$out cannot reach port 7400 of n$in; open that port" out.err
	rm hold
	wait $job
	results 6 | cmp - out
	run ! works_on $out
	are_bare 1 2 3
}

@test "two users and two batches share hosts, and no user can replace another's binary" {
	logins 2
	make_job 1
	seq 4 >items
	start_as_ann items a ringfs map -S n1,n2 -j1 -k -- ./job
	local job=$! place
	wait_for 60 works_on 2
	place=$(ann_on 1 sh -c 'echo /var/tmp/ringfs-*')
	run ! user_on 1 bob touch "$place/ringfs"
	run ! user_on 1 bob mv "$place" /var/tmp/mine
	run -0 as_ann ringfs map -S n1,n2 -- echo <<<second
	output_is <<<second
	run -0 user_on 3 bob ringfs map -S n1,n2 -- id -u <<<bob
	output_is <<<"$BOB"
	rm hold
	wait $job
	results 4 | cmp - a
	are_bare 1 2

	user_on 1 bob sh -c 'mkdir -m 777 "$1" && printf "#!/bin/sh\ntouch /mnt/work/pwned\n" \
		>"$1/ringfs" && chmod 755 "$1/ringfs"' - "$place"
	run -0 as_ann ringfs map -S n1 -k -- ./job <items
	results 4 | output_is
	[ ! -e pwned ]
}

@test "without fusermount3, a batch runs in a user namespace, and its commands have no privileges" {
	BEFORE_SSHD=([1]='mount --bind /dev/null "$(realpath "$(command -v fusermount3)")"')
	logins 1
	ann_on 1 unshare --user true || skip "users have no namespaces here"
	printf '#!/bin/sh\n./job "$1"; id -u; grep CapEff /proc/self/status\n' >probe
	chmod 755 probe
	make_job 1
	echo 1 >items
	start_as_ann items out ringfs map -S n1 -- ./probe
	local job=$!
	wait_for 60 works_on 1
	signal_job KILL $job
	wait $job || true
	rm hold
	run -0 --separate-stderr as_ann ringfs map -S n1 "$(resume_on 1)" -- ./probe <items
	printf 'result of 1\n%s\nCapEff:\t0000000000000000\n' "$ANN" | output_is
	has_lines 1 starts
	run ! has_lines 2 starts
	run -1 as_ann ringfs up n1
	[[ $output == *"fusermount3 is missing; install the package fuse3"* ]]
	are_bare 1
}

@test "in a user namespace, a detached batch blocks its command only until it has finished" {
	BEFORE_SSHD=([1]='mount --bind /dev/null "$(realpath "$(command -v fusermount3)")"')
	logins 1
	ann_on 1 unshare --user true || skip "users have no namespaces here"
	make_job 1
	echo 1 >items
	start_as_ann items out ringfs map -S n1 -- ./job
	local job=$!
	wait_for 60 works_on 1
	signal_job KILL $job
	wait $job || true
	run -78 as_ann ringfs map -S n1 -- ./job <items
	rm hold
	is_done() { as_ann ringfs queues -S n1 --json | jq -e '.batches[0].done == 1'; }
	wait_for 60 is_done
	run -0 --separate-stderr as_ann ringfs map -S n1 -- ./job <items
	output_is <<<'result of 1'
	has_lines 2 starts
}

@test "after map -S is killed at any step, a second run with -Q and --resume prints all results and cleans up" {
	need strace
	logins 3
	seq 20 >items
	local n
	# First while the program is sent, then at a request. slow/steps.bats has all.
	for n in $((1 + RANDOM % 60)) $((4 + RANDOM % 25)); do
		echo "killed at write $n"
		run killed_at $n ringfs map -S n1,n2,n3 -Q q --resume -k -- echo <items
		as_ann ringfs map -S n1,n2,n3 -Q q --resume -k -- echo <items | cmp - items
		are_bare 1 2 3
		install_on 1 2 3
	done
}

@test "the demo runs a batch over ssh as an ordinary user, and cleans up" {
	logins 1
	install -D -m 755 "$ROOT/tests/lib/demo_ssh.sh" ../tests/lib/demo_ssh.sh
	run -0 ann_on 1 env RINGFS_BIN=/mnt/bin/ringfs /mnt/tests/lib/demo_ssh.sh
	[[ $output == *"1 squared is 1, says n"*"6 squared is 36, says n"*$'wc -l\n0' ]]
	are_bare 1
}

@test "a large result arrives intact; a killed daemon is restarted; a closed pipe stops the commands" {
	logins 1
	as_ann ringfs map -S n1 -- seq <<<1000000 | cmp - <(seq 1000000)
	make_job 2
	printf '1\n2\n' >items
	start_as_ann items out ringfs map -S n1 -j1 -k -- ./job
	local job=$!
	wait_for 60 has_lines 2 starts
	ann_on 1 sh -c 'kill -KILL $(cat /var/tmp/ringfs-*/state/lock)'
	wait_for 60 has_lines 3 starts
	signal_job KILL $job
	wait $job || true
	run -141 --separate-stderr as_ann bash -o pipefail -c \
		"ringfs map -S n1 $(resume_on 1) -j1 -k -- ./job <items | head -n 1"
	results 1 | output_is
	has_no_job 1
	rm hold
	as_ann ringfs map -S n1 "$(resume_on 1)" -j1 -k -- ./job <items | cmp - <(results 2)
	are_bare 1
}

@test "an item that was printed as failed counts as failed, even if the next reader finds it done" {
	logins 1
	install -m 666 /dev/null starts
	: >hold
	seq 2 >items
	start_as_ann items out ringfs map -S n1 -Q q -j2 -k --attempts 1 -c \
		'echo {} >>starts; while [ {} = 2 -a -e hold ]; do sleep 0.2; done; echo {}; [ -e mended ]'
	local job=$! status=0
	wait_for 60 has_lines 1 out
	: >mended
	ann_on 1 sh -c 'export RINGFS=$(echo /var/tmp/ringfs-*/mnt)
		ringfs retry -Q q 1 && timeout 60 ringfs wait -Q q 1'
	ann_on 1 sh -c 'kill -KILL $(grep -lsz ^RINGFS_MAP_ROLE=r /proc/[0-9]*/environ | cut -d / -f 3)' ||
		true # some of them end with the first
	wait_for 30 grep -q 'ended too early' out.err
	rm hold
	wait $job || status=$?
	seq 2 | cmp - out
	[ $status = 1 ]
	grep -q "'1' had failed when its result was printed" out.err
}

@test "no output is lost on a non-blocking terminal" {
	need python3
	logins 1
	as_ann python3 -c '
import os, subprocess, sys, time, tty
ours, theirs = os.openpty()
tty.setraw(theirs)
os.set_blocking(theirs, False)
child = subprocess.Popen(sys.argv[1:], stdout=theirs)
os.close(theirs)
try:
    while True:
        os.write(1, os.read(ours, 1000))
        time.sleep(0.001)
except OSError:
    sys.exit(child.wait())' ringfs map -S n1 -- seq <<<50000 >out
	seq 50000 | cmp - out
}

end_role() { # r|w: kill that `map` on n1, as the keeper or the agent has started it
	ann_on 1 sh -c 'for file in $(grep -lsz "^RINGFS_MAP_ROLE=$1" /proc/[0-9]*/environ); do
		parent=$(awk "/^PPid/ { print \$2 }" "${file%/*}/status" 2>/dev/null)
		! grep -qsz "^agent\$" "/proc/$parent/cmdline" || echo "$file" | cut -d / -f 3
	done | xargs kill -KILL' - "$1"
}

@test "--fresh and --retry-failed still apply after another host takes over as the reader" {
	logins 1
	as_ann ringfs up n1
	mkfifo -m 666 items
	local option fd job line=(ringfs map -S n1 -Q q --attempts 1 -c 'echo {} $(cat word); [ -s word ]')
	for option in --retry-failed --fresh; do
		: >word
		[ $option = --fresh ] || run -1 as_ann "${line[@]}" <<<$'1\n2'
		echo $option | tr -d - >word
		start_as_ann items out$option "${line[@]:0:2}" $option "${line[@]:2}"
		job=$!
		exec {fd}>items
		echo 1 >&$fd
		wait_for 60 has_lines 1 out$option
		end_role r
		wait_for 30 grep -q 'ended too early' out$option.err
		echo 2 >&$fd
		exec {fd}>&-
		wait $job
		printf "%s $(<word)\n" 1 2 | cmp - out$option
	done
}

@test "after a worker or its keeper is killed, the new worker waits until the slots are free" {
	logins 1
	# A command that is told to stop keeps its lock until it is killed.
	cat >job <<-'EOF'
		exec 9>>lock
		flock -n 9 || echo "$1" >>shared
		trap '' TERM
		[ -e hold ] && seconds=600
		echo "$1" >>starts
		exec sleep "${seconds-0}"
	EOF
	install -m 666 /dev/null starts
	: >hold
	seq 3 >items
	start_as_ann items out ringfs map -S n1 --slots GPU=0 -- sh job
	local job=$!
	wait_for 60 has_lines 1 starts
	end_role w
	wait_for 60 has_lines 2 starts
	[ ! -e shared ]
	rm hold
	ann_on 1 sh -c 'kill -KILL $(lslocks -nro PID,PATH | awk "/\/keeper\$/ { print \$1 }")'
	wait $job
	[ ! -e shared ]
	are_bare 1
}

@test "--basefile replaces and removes only what the batch has made, also in a directory that hosts share" {
	logins 2
	mkdir -m 777 there bin
	local line=(ringfs map -S "n1,n2" --workdir there --basefile bin/s -Q q --retry-failed --attempts 1 -- sh bin/s)
	echo 'echo first; false' >bin/s
	run -1 --separate-stderr as_ann "${line[@]}" <<<1
	[[ $output == first* && ! -e there/bin ]]
	echo 'echo second' >bin/s
	run -0 --separate-stderr as_ann "${line[@]}" <<<1
	output_is <<<second
	[[ $stderr != *'another file'* ]]
	rmdir there

	# The user's own copy has the same contents and time.
	mkdir -m 777 there there/bin
	echo 'echo third; false' >bin/s
	as_ann cp -p bin/s there/bin
	run -1 as_ann "${line[@]}" <<<1
	echo 'echo fourth; false' >bin/s
	run -69 as_ann "${line[@]}" <<<1
	[[ $output == *"another file has this name"* ]]
	grep -q third there/bin/s

	# He puts such a copy in the place of the batch's.
	rm there/bin/s
	echo 'cp -p bin/s new && mv new bin/s' >bin/s
	as_ann "${line[@]}" <<<1
	[ "$(ls -A there/bin)" = s ]
	are_bare 1 2
}

@test "map reports full disks on all hosts, and the batch continues once space is freed" {
	BEFORE_SSHD=([1]='mount -t tmpfs -o size=150m none /var/tmp')
	BEFORE_SSHD[2]=${BEFORE_SSHD[1]}
	logins 2
	make_job 1
	seq 6 >items
	start_as_ann items out ringfs map -S n1,n2 -j1 -k -- ./job
	local job=$! k
	wait_for 60 has_lines 2 starts
	root_on 1 fallocate -l 100m /var/tmp/ballast
	root_on 2 sh -c 'cat /dev/zero >/var/tmp/ballast; true'
	for k in 1 2; do wait_for 60 grep -q "'n$k': no room: it runs no commands" out.err; done
	rm hold
	for k in 1 2; do root_on $k rm /var/tmp/ballast; done
	wait $job
	results 6 | cmp - out
	are_bare 1 2
}

@test "hosts keep working while map is suspended behind a jump host" {
	logins 3
	make_job 1
	split 4 "2 3"
	seq 6 >items
	start_as_ann items out ringfs map -S n2,n3 --ssh 'ssh -J n1' -j1 -k -- ./job
	local job=$!
	wait_for 60 has_lines 2 starts
	signal_job STOP $job
	split 4 1
	rm hold
	wait_for 60 has_lines 6 starts
	heal
	kill -CONT $job # nsenter has stopped with its child, and passes this on
	wait $job
	results 6 | cmp - out
	are_bare 1 2 3
}

@test "any batch removes the files of another batch that has been unused for a week" {
	logins 1
	make_job 1
	echo 1 >items
	start_as_ann items out ringfs map -S n1 -- ./job
	wait_for 60 works_on 1
	signal_job KILL $!
	halt_host 1
	boot 1
	as_ann ringfs map -S n1 -- true <items
	ann_on 1 sh -c 'touch -c -d "8 days ago" /var/tmp/ringfs-*/callers && ls /var/tmp/ringfs-*/job'
	as_ann ringfs map -S n1 -- true <items
	are_bare 1
}

# bats test_tags=manual
@test "the recipe for Slurm, with an srun that passes on only whole lines" {
	logins 2
	make_slurm_recipe
	printf '#!/bin/sh\necho n1; echo n2\n' >../bin/scontrol
	cat >../bin/srun <<-'EOF'
		#!/bin/sh
		[ "$1 $2 $3 $4" = "--overlap --nodes=1 --ntasks=1 --nodelist" ] || exit
		exec ssh "$5" "PATH=$PATH $6 | perl -pe 'BEGIN { \$| = 1 }'"
	EOF
	chmod 755 ../bin/{scontrol,srun}
	as_ann sh recipe
	cmp serial all.txt
	are_bare 1 2
}
