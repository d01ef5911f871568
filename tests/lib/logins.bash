# SPDX-License-Identifier: MIT
# Hosts with OpenSSH's server, and without ringfs. Load this after hosts.bash.
#
#	logins 3                hosts n1 to n3; host 4 is the caller's, without FUSE
#	as_ann COMMAND...       run it on the caller's host, in /mnt/work
#	ann_on 2 COMMAND...     the same on n2, without ssh
#	power_off 2; boot 2     its disks stay
#	is_bare 2               no process, mount or file of a user is there
#
# Each host has its own name, processes, users, /tmp, /var/tmp, /run and /home, which
# lie in the folder hK. All share /mnt, the folder `shared`. BEFORE_SSHD[K] is a script
# that runs on host K when it boots. It finds the folder SYSTEM[K] in /run/system.
# shellcheck shell=bash

ANN=60001 BOB=60002
BEFORE_SSHD=() SYSTEM=()

make_accounts() {
	local dir=$BATS_TEST_TMPDIR k user
	mkdir -p "$dir"/shared/{etc,work,log,skel/.ssh,bin}
	ssh-keygen -q -t ed25519 -N '' -f "$dir/shared/etc/host_key"
	ssh-keygen -q -t ed25519 -N '' -f "$dir/shared/skel/.ssh/id_ed25519"
	cp "$dir"/shared/skel/.ssh/{id_ed25519.pub,authorized_keys}
	echo "n?,n??,10.77.0.* $(<"$dir/shared/etc/host_key.pub")" \
		>"$dir/shared/skel/.ssh/known_hosts"
	echo 'KexAlgorithms curve25519-sha256' >"$dir/shared/skel/.ssh/config"
	grep -E '^(root|sshd|nobody):' /etc/passwd >"$dir/shared/etc/passwd"
	for user in ann:$ANN bob:$BOB; do
		echo "${user%:*}:*:${user#*:}:${user#*:}::/home/${user%:*}:/bin/sh"
	done >>"$dir/shared/etc/passwd"
	for ((k = 1; k <= HOSTS; k++)); do echo "10.77.0.$k n$k"; done >"$dir/shared/etc/hosts"
	cat >"$dir/shared/etc/sshd_config" <<-EOF
		HostKey /mnt/etc/host_key
		PidFile /run/sshd.pid
		UsePAM no
		SetEnv RINGFS_TEST=$dir ASAN_OPTIONS=log_path=/mnt/log/asan UBSAN_OPTIONS=log_path=/mnt/log/ubsan
	EOF
	objcopy --strip-debug "$RINGFS_BIN" "$dir/shared/bin/ringfs"
	chmod 1777 "$dir"/shared/{work,log}
	chmod 755 "$dir"/shared{,/etc,/bin,/bin/ringfs}
}

make_disks() { # K
	local dir=$BATS_TEST_TMPDIR/h$1 user
	mkdir -p "$dir"/{tmp,var-tmp,home}
	chmod 1777 "$dir"/{tmp,var-tmp}
	cp "$BATS_TEST_TMPDIR/shared/etc/passwd" "$dir/passwd"
	for user in ann:$ANN bob:$BOB; do
		cp -r "$BATS_TEST_TMPDIR/shared/skel" "$dir/home/${user%:*}"
		chown -R "${user#*:}:${user#*:}" "$dir/home/${user%:*}"
	done
}

# sshd returns before it listens, but writes its PID file afterwards.
start_sshd() { # K [OPTION...]
	local pid_file
	pid_file=/proc/$(init_of "$1")/root/run/sshd.pid
	rm -f "$pid_file"
	root_on "$1" /usr/sbin/sshd -f /mnt/etc/sshd_config "${@:2}"
	wait_for 10 test -s "$pid_file"
}

# The first process of a host. It stays, to reap daemons.
host_init() { # K SCRIPT SYSTEM
	# These copies would keep the daemons and disks of other tests busy.
	awk '$5 != "/" && (/ - fuse.ringfs / || $5 ~ /^.run.netns.|bats-run-/) { print $5 }' \
		/proc/self/mountinfo | tac | xargs -r -d '\n' umount -lci 2>/dev/null
	set -e
	cd "$BATS_TEST_TMPDIR/h$1"
	hostname "n$1"
	mount -t tmpfs -o mode=755 none /run
	mkdir /run/sshd
	mknod -m 666 /run/fuse c 10 229
	mount -c --bind /run/fuse /dev/fuse
	[ -z "$3" ] || mount -c --bind --mkdir "$3" /run/system
	mount -c --bind ../shared /mnt
	mount -c --bind passwd /etc/passwd
	mount -c --bind /mnt/etc/hosts /etc/hosts
	mount -c --bind home /home
	mount -c --bind var-tmp /var/tmp
	mount -c --bind tmp /tmp
	eval "$2"
	/usr/sbin/sshd -f /mnt/etc/sshd_config -E "/mnt/sshd.$1"
	until [ -s /run/sshd.pid ]; do sleep 0.02; done # as in start_sshd
	: >up
	sleep infinity &
	wait
}

launch_host() { # K
	local dir=$BATS_TEST_TMPDIR/h$1
	rm -f "$dir/up"
	spawn nsenter --net="/run/netns/$(host_ns "$1")" unshare --mount --uts --pid \
		--mount-proc --kill-child env BATS_TEST_TMPDIR="$BATS_TEST_TMPDIR" \
		bash -c "$(declare -f host_init); host_init \"\$@\"" - "$1" \
		"${BEFORE_SSHD[$1]-}" "${SYSTEM[$1]-}" </dev/null >>"$BATS_TEST_TMPDIR/log/hosts" 2>&1
	echo $! >"$dir/unshare"
}

boot() { # K
	launch_host "$1"
	wait_for 10 test -e "$BATS_TEST_TMPDIR/h$1/up"
	heal
}

init_of() { # K
	local pid
	pid=$(<"$BATS_TEST_TMPDIR/h$1/unshare")
	grep -o '[0-9]*' "/proc/$pid/task/$pid/children"
}

halt_host() { # K
	local file=$BATS_TEST_TMPDIR/h$1/unshare
	[ -e "$file" ] || return 0
	kill -KILL "$(init_of "$1")" || true
	wait "$(<"$file")" 2>/dev/null || true
	rm "$file"
}

power_off() { # K: not even the end of a connection gets out
	wire cut "$1" 0
	wire cut 0 "$1"
	halt_host "$1"
}

logins() { # N
	local k
	need fuse root ssh ssh-keygen /usr/sbin/sshd unshare setpriv objcopy
	CALLER=$(($1 + 1))
	hosts "$CALLER"
	make_accounts
	BEFORE_SSHD[CALLER]=${BEFORE_SSHD[CALLER]-chmod 600 /dev/fuse}
	for ((k = 1; k <= HOSTS; k++)); do
		make_disks "$k"
		launch_host "$k"
	done
	for ((k = 1; k <= HOSTS; k++)); do
		wait_for 10 test -e "$BATS_TEST_TMPDIR/h$k/up"
	done
	cd "$BATS_TEST_TMPDIR/shared/work" || return
}

# Sets LOGIN to the words that run a command as a user on a host.
login() { # K ann|bob
	local uid=${2^^}
	LOGIN=(nsenter -t "$(init_of "$1")" -m -n -u -p --wdns=/mnt/work
		setpriv --reuid "${!uid}" --regid "${!uid}" --clear-groups
		env -i "HOME=/home/$2" PATH=/mnt/bin:/usr/bin:/bin "RINGFS_TEST=$BATS_TEST_TMPDIR"
		ASAN_OPTIONS=log_path=/mnt/log/asan UBSAN_OPTIONS=log_path=/mnt/log/ubsan)
}

user_on() { # K USER COMMAND...
	login "$1" "$2"
	"${LOGIN[@]}" "${@:3}" 3>&-
}

ann_on() { user_on "$1" ann "${@:2}"; }
as_ann() { user_on "$CALLER" ann "$@"; }

root_on() { # K COMMAND...
	nsenter -t "$(init_of "$1")" -m -n -u -p "${@:2}" 3>&-
}

# Start a command of ann's with these files. Its job is $!.
start_as_ann() { # INPUT OUTPUT COMMAND...; stderr goes to OUTPUT.err
	login "$CALLER" ann
	env --default-signal=INT,HUP "${LOGIN[@]}" "${@:3}" <"$1" >"$2" 2>"$2.err" 3>&- &
}

signal_job() { # SIGNAL JOB: nsenter runs the command in a child
	kill "-$1" "$(grep -o '[0-9]*' "/proc/$2/task/$2/children")"
}

is_bare() { # K
	local dir=$BATS_TEST_TMPDIR/h$1 init left
	init=$(init_of "$1")
	left=$(
		grep -lE "^Uid:.($ANN|$BOB)" "/proc/$init/root/proc"/[0-9]*/status 2>/dev/null |
			while read -r left; do tr '\0' ' ' <"${left%status}cmdline"; done
		grep fuse.ringfs "/proc/$init/mountinfo"
		find "$dir"/{tmp,var-tmp} -mindepth 1
		find "$dir/home" -mindepth 2 -name .ssh -prune -o -name '.*rc' -o -print
	) || true
	[ -z "$left" ] || fail "left on n$1: $left"
}

# Only the processes of the last login may still be ending.
are_bare() { # K...
	local k
	for k; do wait_for 10 is_bare "$k" || return; done
}

local_teardown() {
	local k
	for ((k = 1; k <= ${HOSTS-0}; k++)); do halt_host "$k"; done
	[ ! -d "$BATS_TEST_TMPDIR/shared" ] ||
		find "$BATS_TEST_TMPDIR/shared" \( -name '*san.*' -o -name '*.err' \) \
			-exec cp {} "$BATS_TEST_TMPDIR/log" \;
}
