#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What `make deps` and `make install` do to a machine, and what mount(8) makes of the
# result. tests/system/bare.bash does the same with the real apt.

load ../helper

local_setup() {
	cd "$BATS_TEST_TMPDIR" || return
	T=$BATS_TEST_TMPDIR
	chmod a+x "$BATS_RUN_TMPDIR" # another user needs to get through
	MAKE="env -u MAKEFLAGS make -s -C $T/src -o all"
	NOBODY=(setpriv --reuid 12345 --regid 12345 --clear-groups)
}

local_teardown() {
	cd /
}

# Make src/, from which `make -o all install` installs the program under test.
make_source() {
	mkdir -p src/{build,fs/cli,fs/packaging,man,tests/runner}
	cp -r "$ROOT/man/examples" src/man/
	cp "$ROOT/Makefile" src/
	cp "$ROOT/tests/runner/tests.mk" src/tests/runner/
	cp -r "$ROOT"/fs/packaging/{deps,units,install.mk} src/fs/packaging/
	cp "$ROOT/fs/cli/ringfs.bash-completion" src/fs/cli/
	cp "$RINGFS_BIN" src/build/ringfs
	chmod -R a+rX src
}

# Run a script where changes to /etc and /usr are private, after `make install`.
when_installed() { # SCRIPT
	make_source
	mkdir ring layers
	RINGFS_TEST=$T unshare -m bash -ec "
		mount -t tmpfs tmpfs layers
		for d in etc usr; do
			mkdir layers/\$d{,.work}
			mount -t overlay overlay /\$d -o \
				lowerdir=/\$d,upperdir=layers/\$d,workdir=layers/\$d.work
		done
		$MAKE install
		trap '! mountpoint -q ring || /usr/local/bin/ringfs umount ring' EXIT
		$1" 3>&-
}

# Make bin/, which has only these programs and those that fs/packaging/deps always uses.
only_programs() { # NAME...
	local name
	mkdir -p bin
	ln -s "$(command -v "$("$ROOT/fs/packaging/deps" --compiler)")" bin/cc
	for name in pkg-config make id sed sort mktemp chmod chown mkdir rm "$@"; do
		ln -s "$(command -v "$name")" bin/
	done
}

# pkg-config then misses these libraries, as long as the file hidden names them.
hide_libraries() { # NAME...
	printf '%s\n' "$@" >hidden
	cat >pkg-config <<-EOT
		#!/bin/sh
		while read -r name; do
			case \$* in *\$name*) exit 1 ;; esac
		done <$T/hidden
		exec $(command -v pkg-config) "\$@"
	EOT
	chmod +x pkg-config
	export PKG_CONFIG=$T/pkg-config
}

@test "deps needs neither root nor apt if all dependencies are installed" {
	need root setpriv
	only_programs fusermount3 getfattr inotifywait ps as
	cp "$ROOT/fs/packaging/deps" .
	run -0 "${NOBODY[@]}" env PATH="$T/bin" ./deps
	[ -z "$output" ]
}

@test "without apt, deps names what is missing, and only a library stops the build" {
	only_programs
	run -0 env PATH="$T/bin" "$ROOT/fs/packaging/deps"
	[[ $output == *"the program inotifywait (Debian: inotify-tools)"* ]]
	hide_libraries libsodium
	run -1 env PATH="$T/bin" "$ROOT/fs/packaging/deps"
	[[ $output == *"library libsodium"*"package manager"* ]]
}

@test "make names a missing library before it compiles, and warnings do not stop it" {
	hide_libraries jansson
	run -2 env -u MAKEFLAGS make -C "$ROOT" O="$T/build"
	[[ $output == *"the library jansson (Debian: libjansson-dev)"* ]]
	[ ! -e build ]
	run -0 env -u MAKEFLAGS -u WERROR -u CFLAGS make -n -C "$ROOT" O="$T/build"
	[[ $output == *-Wall* && $output != *-Werror* ]]
}

@test "make refuses an old compiler before it compiles, and finds a recent one beside it" {
	local make=(env -u MAKEFLAGS -u CC PATH="$T/old:$PATH" make -C "$ROOT" O="$T/build") real
	real=$(command -v "$("$ROOT/fs/packaging/deps" --compiler)")
	mkdir old
	printf '#!/bin/sh\nexec %s -U__GNUC__ -D__GNUC__=15 -U__clang_major__ "$@"\n' "$real" |
		install /dev/stdin old/cc
	run -2 "${make[@]}" CC=cc
	[[ $output == *"GCC 16 or Clang 22, which 'cc' is not"* ]]
	[ ! -e build ]
	printf '#!/bin/sh\nexec %s "$@"\n' "$real" | install /dev/stdin old/gcc-16
	run -0 "${make[@]}" -n
	[[ $output == *"gcc-16 -std=c23 "* ]]
}

@test "make builds libraft from the pinned sources, whatever version is installed" {
	local make=(env -u MAKEFLAGS make -C "$ROOT" O="$T/build" RAFT_DIR="$T/raft")
	printf '%s\n' 'Name: raft' 'Description: master' 'Version: 0.22.1' 'Libs: -lraft' >raft.pc
	export PKG_CONFIG_PATH=$T
	run -0 "${make[@]}" -n
	[[ $output == *"fs/packaging/raft $T/raft"*"-isystem $T/raft"*" $T/raft/libraft.a "* ]]
	[[ $output != *" -lraft"* ]]
	mkdir -p other/{src,include}
	touch other/{LICENSE,src/raft.c,include/raft.h.in}
	tar -czf other.tgz other
	run -2 "${make[@]}" RAFT_ARCHIVE="$T/other.tgz"
	[[ $output == *"wrong checksum: $T/other.tgz"* ]]
	[ -z "$(ls raft)" ]
}

# Make ./raft, a copy of the script that pins good.tgz. Its only tool for downloads is a
# curl that serves the files "mirror" and "upstream".
pin_small_library() {
	local contents
	mkdir -p good/{src,include/raft}
	touch good/{LICENSE,include/{raft.h.in,raft/a.h},src/{progress.h,{uv,compress,syscall}.c}}
	printf '#include <assert.h>\nvoid NAME(int *p) { assert(*p); }\n' >good/src/a.c
	tar -czf good.tgz good
	contents=$(cd good && sha256sum LICENSE include/raft.h.in include/raft/* src/* | sha256sum)
	sed -e "s/^CHECKSUM=.*/CHECKSUM=${contents%% *}/" \
		-e 's/^URL=.*/URL=upstream/; s/^APT_HELPER=.*/APT_HELPER=false/' \
		"$ROOT/fs/packaging/raft" | install /dev/stdin raft
	mkdir bin
	type -P cp dirname gzip mkdir mktemp rm sed sha256sum sort tar | xargs ln -st bin
	printf '#!/bin/sh\necho mirror\n' | install /dev/stdin bin/apt-get
	printf '#!/bin/sh\ncp "${6%%%%/*}" "$5"\n' | install /dev/stdin bin/curl
}

@test "a failed or wrong download of libraft is explained, and the next source is tried" {
	local fetch=(env -u RAFT_ARCHIVE PATH="$T/bin" ./raft --fetch got)
	pin_small_library
	echo 'a login page' >upstream
	run -1 "${fetch[@]}"
	[[ $output == *'use mirror/'*'No such file'*'use upstream'*'wrong checksum'*RAFT_ARCHIVE* ]]
	[ ! -e got ]
	mv upstream mirror
	cp good.tgz upstream
	run -0 "${fetch[@]}"
	cmp got good.tgz
	mv upstream mirror
	run -0 "${fetch[@]}"
	output_is <<<''
}

@test "a download of libraft is judged by its contents, not by the bytes of the archive" {
	local fetch=(env -u RAFT_ARCHIVE PATH="$T/bin" ./raft --fetch got)
	pin_small_library
	touch good/README
	tar -cf upstream good
	run -0 "${fetch[@]}"
	cmp got upstream
	echo '/* changed */' >>good/src/a.c
	tar -czf upstream good
	run -1 "${fetch[@]}"
	[[ $output == *'wrong checksum'* && ! -e got ]]
}

@test "make hardens the program with either compiler, unless CFLAGS is set" {
	local make=(env -u MAKEFLAGS -u CFLAGS make -s -C "$ROOT" RAFT_DIR="$ROOT/build/raft") cc
	for cc in "$("$ROOT/fs/packaging/deps" --compiler)" $(type -P clang-22); do
		"${make[@]}" -o "$ROOT/build/raft/libraft.a" O="$T/${cc##*/}" CC="$cc" \
			"$T/${cc##*/}/fs/log/log.o"
		run -0 nm -u "${cc##*/}/fs/log/log.o"
		[[ $output == *__stack_chk_fail* && $output == *printf_chk* ]]
	done
	run -0 "${make[@]}" -n O="$T/build"
	[[ $output == *'-z now'*-pie* ]]
	run -0 "${make[@]}" -n O="$T/build" CFLAGS=-O1
	[[ $output != *-fhardened* && $output != *FORTIFY* && $output != *'-z now'* ]]
}

@test "libraft gets the builder's flags, and assertions only with sanitizers" {
	pin_small_library
	export RAFT_ARCHIVE=good.tgz CPPFLAGS="-DNAME=' named'" CFLAGS=-fstack-protector-all
	SAN='' ./raft plain
	run -0 nm plain/libraft.a
	[[ $output == *__stack_chk_fail*named* && $output != *__assert_fail* ]]
	SAN=address ./raft checked
	run -0 nm checked/libraft.a
	[[ $output == *__asan*__assert_fail* ]]
}

@test "the static program loads no NSS module for an unknown user, and has its notices" {
	need root unshare
	cc -static -w -x c -o lookup "$ROOT/fs/cli/static.c" - <<-'EOT' 2>/dev/null
		#include <pwd.h>
		int main(void) { return getpwnam("no-such-user") != 0 || !getpwnam("root"); }
	EOT
	echo 'passwd: compat files' >nsswitch.conf
	unshare -m sh -c 'mount --bind nsswitch.conf /etc/nsswitch.conf && strace -o calls ./lookup'
	run -1 grep libnss calls
	"$ROOT/fs/packaging/licenses" notices
	grep 'apt-get source fuse3=' notices/SOURCES
	[[ -s notices/libfuse3 && -s notices/LGPL-2.1 ]]
}

@test "installing test dependencies starts no service, and restores the machine's service policy" {
	need root dpkg unshare
	only_programs dpkg grep mv cat env
	mkdir sbin
	printf '#!/bin/sh\nexit 104\n' >policy
	install policy sbin/policy-rc.d
	printf '#!/bin/sh\necho "$*" >>said\n' | install /dev/stdin bin/systemctl
	install /dev/stdin bin/apt-get <<-'EOT'
		#!/bin/sh
		case $* in *install*) echo "$*" >packages ;; *) exit 0 ;; esac
		/usr/sbin/policy-rc.d ssh start; echo "ours $?" >>said
		env -i /usr/sbin/policy-rc.d cron start; echo "others $?" >>said
		exit 100
	EOT
	run -1 unshare -m sh -c 'mount --bind sbin /usr/sbin && PATH=$PWD/bin "$0" test' \
		"$ROOT/fs/packaging/deps"
	diff said - <<<$'ours 101\nothers 104\n-q disable ssh.socket ssh'
	run -1 grep -E 'prometheus|tcsh|clang' packages
	cmp policy sbin/policy-rc.d
	[ "$(ls sbin)" = policy-rc.d ]
}

@test "a user installs below ~/.local, and the units name its paths" {
	need root setpriv
	make_source
	install -d -o 12345 home
	HOME=$T/home "${NOBODY[@]}" $MAKE install 'prefix=~/.local'
	prefix=$T/home/.local
	"$prefix/bin/ringfs" version
	[ -f "$prefix/etc/ringfs.conf" ]
	grep -x "ExecStart=$prefix/bin/ringfs mount -f --config $prefix/etc/ringfs.conf /srv/ring" \
		"$prefix/lib/systemd/system/ringfs.service"
	run -1 grep '^Exec[A-Za-z]*=ringfs' "$prefix"/lib/systemd/system/*
	[ -x home/.local/share/doc/ringfs/examples/recover.sh ]
	[ -z "$(find home -name system-sleep)" ]
	HOME=$T/home "${NOBODY[@]}" $MAKE uninstall 'prefix=~/.local'
	[ -z "$(find home ! -type d)" ]
}

# bats test_tags=manual
@test "man finds each subcommand by its name, and no page is hidden" {
	local verb page
	need man lowdown
	make_source
	cp "$ROOT"/man/{*.[1-8].md,to-roff.sh} src/man/
	$MAKE man
	for _ in new again; do $MAKE install DESTDIR="$T/my root" prefix=/usr; done
	export MANPATH="$T/my root/usr/share/man"
	for verb in $(ringfs help | sed -n '/^Subcommands:$/,/^$/s/^  \([a-z-]*\) .*/\1/p'); do
		man "ringfs-$verb" >shown
		# A page of another section that has this name refers to the subcommand's.
		page=$(ringfs help "$verb" | sed -n 's/^For details, see \(.*\)\.$/\1/p')
		grep -qiF "$page" shown || fail "$verb"
	done
	for page in src/build/man/*; do
		page=${page##*/}
		[[ $(man -w "${page%.*}") == "$MANPATH"/man?/"${page%.*}".? ]]
	done
	# Other names of pages, each with a word that it must lead to.
	while read -r section page word; do
		man "$section" "$page" | grep -F -- "$word" >/dev/null || fail "$page($section)"
	done <<-'EOT'
		1 ringfs-mount --shared-commits
		1 ringfs-run --patience
		5 ringfs.conf NAME = VALUE
		5 ringfs-attributes user.ring.heir
		7 ringfs-queues group_limit
		7 ringfs-recipes try-reload-or-restart
		7 ringfs-special sendfile
		7 ringfs-upgrade Downgrading
		8 mount.ringfs --shared-commits
	EOT
	$MAKE uninstall DESTDIR="$T/my root" prefix=/usr
	[ -z "$(find "my root" ! -type d)" ]
}

@test "the units follow prefix and sysconfdir, and not DESTDIR" {
	make_source
	$MAKE install DESTDIR="$T/root" prefix=/opt/ring sysconfdir=/etc/opt
	[ -f root/etc/opt/ringfs.conf ]
	grep -x "ExecStart=/opt/ring/bin/ringfs mount -f --config /etc/opt/ringfs.conf /srv/ring" \
		root/opt/ring/lib/systemd/system/ringfs.service
	[ "$(readlink "root$(realpath /sbin)/mount.ringfs")" = /opt/ring/bin/ringfs ]
	[ -x root/usr/lib/systemd/system-sleep/ringfs ]
}

@test "PREFIX counts only on the command line, and prefix overrides it" {
	make_source
	prefix=/other $MAKE install DESTDIR="$T/given" PREFIX=/opt/ring
	[ -x given/opt/ring/bin/ringfs ]
	$MAKE uninstall DESTDIR="$T/given" PREFIX=/opt/ring
	[ -z "$(find given ! -type d)" ]
	$MAKE install DESTDIR="$T/both" prefix=/opt/ring PREFIX=/other
	[ -x both/opt/ring/bin/ringfs ]
	PREFIX=/other $MAKE install DESTDIR="$T/exported"
	[ -x exported/usr/local/bin/ringfs ]
}

@test "directories may contain spaces, and a package keeps its suspend hook" {
	local dirs=(DESTDIR="$T/my root" prefix="/opt/my ring" sysconfdir="/etc/my ring")
	local hook="my root/usr/lib/systemd/system-sleep/ringfs"
	make_source
	$MAKE install "${dirs[@]}"
	grep -Fx 'ExecStart="/opt/my ring/bin/ringfs" mount -f --config "/etc/my ring/ringfs.conf" /srv/ring' \
		"my root/opt/my ring/lib/systemd/system/ringfs.service"
	[ "$(readlink "my root/opt/my ring/sbin/mount.ringfs")" = "/opt/my ring/bin/ringfs" ]
	[ -x "$hook" ]
	$MAKE uninstall "${dirs[@]}"
	[ -z "$(find "my root" ! -type d)" ]
	[[ ! -e my && ! -e src/root && ! -e src/ring ]]

	$MAKE install DESTDIR="$T/my root" prefix=/usr
	$MAKE install "${dirs[@]}"
	$MAKE uninstall "${dirs[@]}"
	[ -x "$hook" ]
	run -2 $MAKE install DESTDIR="$T/other" prefix='/a;b'
	[[ $output == *"must not contain ;"* && ! -e other ]]
}

# bats test_tags=manual
@test "after make install, mount(8) mounts the manual's line for fstab" {
	need fuse root unshare mount
	grep '^ring /srv/ring ringfs ' "$ROOT/man/ringfs-mount.8.md" |
		sed "s|/srv/ring|$T/ring|; s|/var/lib/ringfs|$T/state|
			s| 0 0\$|,listen=127.0.0.1:0,gid=adm&|" >fstab
	when_installed "cat fstab >/etc/fstab
		mount $T/ring
		timeout 30 sh -c 'until ringfs status -m ring; do sleep 0.1; done'
		stat -c %G ring/keys >group
		cat ring/peers/self >self
		ringfs umount ring
		$MAKE uninstall
		[ ! -L /sbin/mount.ringfs ]"
	[ "$(<group)" = adm ]
	grep '^address 127.0.0.1:' self
}

@test "mount(8) accepts the type fuse.ringfs, even if the source names a subcommand" {
	need fuse root unshare mount
	when_installed "for source in none ring status; do
			# mount(8) would turn the name of a file into an absolute path.
			env -C layers mount -t fuse.ringfs -o state=$T/state,listen=127.0.0.1:0 \$source $T/ring
			touch ring/keys/\$source
			grep ' $T/ring ' /proc/mounts >>mounted
			ringfs umount ring
		done"
	grep '^none .* fuse.ringfs rw,nosuid,nodev' mounted
	grep '^ring .* fuse.ringfs rw,nosuid,nodev' mounted
	grep '^status .* fuse.ringfs rw,nosuid,nodev' mounted
}

@test "a fake mount checks its options, and mounts nothing" {
	need fuse root unshare mount
	when_installed "mount -f -t ringfs -o state=$T/state,listen=127.0.0.1:0 none $T/ring
		mount -f -t ringfs -o state=$T/state,weight=heavy none $T/ring 2>said ||
			echo \$? >status"
	[ "$(<status)" = 1 ]
	grep 'weight.*heavy' said
	[ ! -e state ]
}

@test "the -o of a command or of a mistyped subcommand does not start a mount" {
	need fuse
	one_node
	run -0 ringfs map /bin/echo -o rw,x <<<item
	output_is <<<'-o rw,x item'
	run -64 ringfs muont "$T/missing" -o "state=$T/state"
	[[ $output == *"no such subcommand"* ]]
}

@test "mount(8) passes on every option, with listen for bind and gid for group" {
	need root unshare mount
	options=$(ringfs mount -o nonsense ring 2>&1 | sed -n 's/^There are //p' |
		sed 's/ and /, /; s/\bbind\b/listen/; s/\bgroup\b/gid/; s/, /=1,/g; s/$/=1/')
	[[ $options == *listen=1*gid=1*config=1 ]]
	when_installed "rm /sbin/mount.ringfs
		printf '#!/bin/sh\necho \"\$4\"\n' >/sbin/mount.ringfs
		chmod +x /sbin/mount.ringfs
		echo 'ring $T/ring ringfs $options' >/etc/fstab
		mount $T/ring >passed"
	[ "$(<passed)" = "rw,$options" ]
}

@test "a group= in fstab works, or else the mount says that mount(8) has dropped it" {
	need fuse root unshare mount
	echo "ring $T/ring ringfs state=$T/state,listen=127.0.0.1:0,group=adm" >fstab
	when_installed "cat fstab >/etc/fstab
		mount $T/ring 2>said
		stat -c %G ring/keys >group
		ringfs umount ring
		mount.ringfs ring $T/ring -f -o rw,state=$T/state 2>dropped"
	[[ $(<group)$(grep -c 'not passed on' said) == @(adm0|root1) ]]
	grep 'not passed on group=.*write gid=' dropped
}

@test "make help names only targets that exist" {
	make_source
	run -0 make -s -C src help
	targets=$(awk '/^  / { print $1 }' <<<"$output")
	grep -qx install <<<"$targets"
	for target in $targets; do grep -qr "^$target:" --include=Makefile --include='*.mk' src; done
}

@test "the archive of make dist has the tracked files, and reproduces itself without git or a network" {
	need root unshare git
	make_source
	cp "$ROOT"/fs/packaging/{deps,dist,raft} src/fs/packaging/
	git -C src init -q
	git -C src add Makefile fs tests
	git -C src -c user.name=test -c user.email=test@ringfs.example commit -qm test
	cp -r "$ROOT/build/raft" src/build/
	echo '# not committed' >>src/Makefile
	touch src/fs/key
	make -s -C src dist
	tar -xf src/build/ringfs-*.tar.gz
	cd ringfs-*
	[ ! -e build ]
	[ ! -e fs/key ]
	cmp Makefile ../src/Makefile
	touch key
	umask 077
	unshare --net make -s CFLAGS=-O0 dist
	[ -s build/raft/libraft.a ]
	cmp build/ringfs-*.tar.gz ../src/build/ringfs-*.tar.gz
}
