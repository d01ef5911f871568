# SPDX-License-Identifier: MIT
# The user's ssh configuration, and hosts that restrict mounting.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

configure_ssh() { # LINE...
	printf '%s\n' "$@" >>"$BATS_TEST_TMPDIR/h$CALLER/home/ann/.ssh/config"
}

# Let fusermount3 work only on paths that match, as AppArmor does.
confine_fusermount() { # K PATTERN
	local helper
	helper=$(realpath "$(command -v fusermount3)")
	install -m 755 /dev/stdin "confined$1" <<-EOF
		#!/bin/sh
		for path; do :; done
		case \$path in $2) exec /run/fusermount3 "\$@" ;; esac
		echo 'fusermount3: mount failed: Permission denied' >&2
		exit 1
	EOF
	root_on "$1" cp -p "$helper" /run/fusermount3
	root_on "$1" mount -c --bind "/mnt/work/confined$1" "$helper"
}

@test "settings for interactive logins are ignored; a shared connection is used, but not created or closed" {
	logins 1
	configure_ssh 'ControlMaster auto' 'ControlPath ~/.ssh/shared' 'RequestTTY force' \
		'RemoteCommand false' 'PermitLocalCommand yes' 'LocalCommand touch local' \
		'LocalForward 127.0.0.1:2000 127.0.0.1:22' 'ExitOnForwardFailure yes'
	as_ann ssh -fN -S none n1 >/dev/null 2>&1 # it occupies the port
	rm local
	make_job 1
	start_as_ann /dev/null out ringfs map -S n1 ./job ::: 1
	local job=$!
	wait_for 60 works_on 1
	run ! as_ann ssh -O check n1
	rm hold
	wait $job
	[ ! -e local ]

	as_ann ssh -fN -o ClearAllForwardings=yes n1 >/dev/null 2>&1
	ann_on 1 rm /home/ann/.ssh/authorized_keys
	run -0 as_ann ringfs map -S n1 ./job ::: 1
	results 1 | output_is
	as_ann ssh -O check n1
}

@test "a login that a jump host drops is repeated, and one that it refuses is not" {
	logins 2
	start_sshd 1 -p 23 -o MaxStartups=1 -E /mnt/gate
	configure_ssh 'Host gate' 'HostName n1' 'HostKeyAlias n1' 'Port 23' 'Host n?' 'ProxyJump gate' \
		'ControlPath /tmp/%C' 'ControlPersist 60'
	run -0 as_ann ringfs down n1 n2
	ann_on 1 rm /home/ann/.ssh/authorized_keys
	run -69 as_ann ringfs map -S n2 echo ::: 1
	[[ $output == *"'n2': cannot log in: ann@n1: Permission denied"*ssh-copy-id* ]]
	wait_for 10 grep -q 'authenticating user' ../gate
	[ "$(grep -c 'authenticating user' ../gate)" = 1 ]
}

@test "a confined fusermount3 gets a mount point that it allows, also after a restart of the daemon" {
	logins 1
	confine_fusermount 1 '/tmp/*'
	make_job 1
	start_as_ann /dev/null out ringfs map -S n1 ./job ::: 1
	local job=$!
	wait_for 60 works_on 1
	ann_on 1 grep -q ' /tmp/.* fuse.ringfs ' /proc/mounts
	ann_on 1 sh -c 'kill -KILL $(cat /var/tmp/ringfs-*/state/lock)'
	wait_for 60 has_lines 2 starts
	rm hold
	wait $job
	results 1 | cmp - out
	are_bare 1

	run -0 ann_on 1 ringfs up
	ann_on 1 touch "$output/submit/k"
	ann_on 1 ringfs down
	ann_on 1 ringfs up
	ann_on 1 ringfs show k
	ann_on 1 ringfs down --remove --force
	are_bare 1
}

@test "if fusermount3 always fails, a batch uses a user namespace, and up leaves nothing behind" {
	logins 1
	ann_on 1 unshare --user true || skip "users have no namespaces here"
	confine_fusermount 1 nowhere
	run -1 as_ann ringfs up n1
	[[ $output == *"'n1': no FUSE: fusermount3: mount failed: Permission denied"* ]]
	are_bare 1
	run -0 as_ann ringfs map -S n1 echo ::: 1
	output_is <<<1
	are_bare 1
}

@test "a node starts although its previous start failed while mounting" {
	logins 1
	confine_fusermount 1 '*/.ringfs-mount-??????'
	run -69 as_ann ringfs map -S n1 echo ::: 1
	run -1 as_ann ringfs up n1
	are_bare 1
}

@test "after root has run up, another user's up starts a separate ring" {
	logins 1
	root_on 1 env -u RINGFS -u XDG_STATE_HOME HOME=/home /mnt/bin/ringfs up
	run -0 ann_on 1 ringfs up
	output_is <<</home/ann/.local/state/ringfs-up/n1/mnt
	ann_on 1 ringfs submit k
}

@test "the binary arrives stripped, in the best format that the caller and the host have" {
	need gzip zstd
	logins 2
	local program
	root_on 1 mount -t tmpfs -o mode=755 none /usr/local/bin
	for program in gzip zstd; do
		printf '#!/bin/sh\n[ "$1" != -d ] || echo %s >>/mnt/work/used\nexec %s "$@"\n' \
			$program "$(command -v $program)" |
			root_on 1 install /dev/stdin /usr/local/bin/$program
	done
	cp ../bin/ringfs ../bin/prepared
	"$ROOT/fs/packaging/payload" ../bin/prepared
	as_ann prepared down n1
	as_ann ringfs down n1
	root_on 1 mount -t tmpfs -o mode=755 none /usr/local/bin
	printf '#!/bin/sh\n[ "$1" != -d ] || echo no-zstd >>/mnt/work/used\nexec %s "$@"\n' \
		"$(command -v gzip)" | root_on 1 install /dev/stdin /usr/local/bin/gzip
	root_on 1 mount -c --bind /dev/null "$(realpath "$(command -v zstd)")"
	as_ann prepared down n1
	root_on 2 mount -c --bind /dev/null "$(realpath "$(command -v gzip)")"
	as_ann ringfs down n2
	root_on "$CALLER" mount -c --bind /dev/null "$(realpath "$(command -v gzip)")"
	run -0 as_ann ringfs map -S n1 -c 'cat /var/tmp/*/{} | wc -c' ::: ringfs
	((output > 0 && output < $(wc -c <../bin/ringfs)))
	[ "$(xargs <used)" = 'zstd gzip no-zstd' ]
}

@test "the demo names the capability that a container lacks" {
	need fuse root setpriv
	run -1 setpriv --bounding-set -sys_admin "$ROOT/tests/demo.sh"
	[[ $output == *"--cap-add SYS_ADMIN"* ]]
}
