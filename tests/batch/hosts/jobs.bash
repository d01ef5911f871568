# SPDX-License-Identifier: MIT
# Commands and callers for the hosts of logins.bash.
# shellcheck shell=bash

has_lines() { # N FILE
	(($(wc -l <"$2") >= $1))
}

# ./job prints its item and its host. It notes its start, and waits while the file
# `hold` exists, from item $1 on.
make_job() { # FIRST
	cat >job <<-EOF
		#!/bin/sh
		echo "\$1 \$(uname -n)" >>starts
		while [ "\$1" -ge $1 ] && [ -e hold ]; do sleep 0.2; done
		echo "result of \$1"
	EOF
	chmod 755 job
	install -m 666 /dev/null starts
	: >hold
}

# With --ssh 'sh via', a login to the host in the file `slow` takes 6 s, and one to the
# host in `dead` fails.
make_via() {
	cat >via <<-'EOF'
		case " $* " in
		*" $(cat slow 2>&-) "*) sleep 6 ;;
		*" $(cat dead 2>&-) "*) exit 255 ;;
		esac
		exec ssh "$@"
	EOF
}

drop_batch() { # with the command that map has suggested on stdin
	as_ann sh -c "$(grep -o 'ringfs down .*')"
}

resume_on() { # K: print the option that resumes the only batch on that host
	local dirs=("$BATS_TEST_TMPDIR/h$1"/var-tmp/ringfs-*-????????????)
	[[ ${#dirs[@]} == 1 && -d ${dirs[0]} ]] || fail "n$1 has these batches: ${dirs[*]}"
	echo "--resume=${dirs[0]##*-}"
}

results() { # N
	seq -f 'result of %g' "$1"
}

works_on() { # K
	grep -q " n$1\$" starts
}

# A batch starts without a host whose login is slow. It can survive a loss only
# after that host has become a voter.
knows_three_voters() { # K
	ann_on "$1" sh -c 'grep -x "voters 3" /var/tmp/*/mnt/status/quorum'
}

# Run ann's command, and kill it as it is about to make its Nth write: each request to
# a host is one. The status is 137 unless it has fewer. Its ssh is not traced.
killed_at() { # N COMMAND...
	as_ann env ASAN_OPTIONS=detect_leaks=0 strace -o /dev/null -e trace=write \
		-e "inject=write:signal=KILL:when=$1" "${@:2}"
}

install_on() { # K...: then the hundreds of writes that send the program are not made
	local k
	for k; do root_on "$k" mount -c --bind /mnt/bin /usr/local/bin; done
}

# The recipe of the manual, and an `ocr` that prints its file. It notes its start, and
# waits, as ./job does.
make_slurm_recipe() {
	sed -n '/^#!.bin.sh$/,/ocr >all.txt$/p' "$ROOT/man/ringfs-hosts.7.md" >recipe
	grep -q srun recipe
	mkdir scans
	seq -f 'scans/%g.tif' 30 | awk '{ print NR >$0; close($0) }'
	find scans -name '*.tif' -exec cat {} + >serial
	install -m 666 /dev/null starts
	install -m 755 /dev/stdin ../bin/ocr <<-'EOF'
		#!/bin/sh
		echo "$1 $(uname -n)" >>starts
		while [ -e hold ]; do sleep 0.2; done
		cat "$1"
	EOF
}
