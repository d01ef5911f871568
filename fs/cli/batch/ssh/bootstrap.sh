# SPDX-License-Identifier: MIT
# shellcheck shell=sh
# shellcheck disable=SC3065,SC3067 # see is_safe()
# The first thing that runs on a host. It finds or creates the work directory,
# asks for the ringfs binary if the host lacks it, and executes that binary.
#
# link.c embeds this file, and sends it to `sh` inside { }. The shell therefore
# reads all of it before running any, and the rest of stdin is left for the binary.
# If the host is the caller's own machine, $1 is the caller's binary.
#
# The caller ignores all output except these lines:
#   ringfs-send FORMATS send the binary now, in one of these formats (payload.h)
#   ringfs-bare         this host has no state of `ringfs up`
#   ringfs-no WHY       this host cannot be used

# link.c sets these variables.
: "${subcommand:?}" # agent or survey
: "${dir_id:?}"     # the last part of the work directory's name
: "${version:?}"    # the output of `ringfs version` on the caller's machine
: "${machine:?}"    # the output of `uname -sm` there

give_up() { # WHY...
	rmdir "$dir" 2>/dev/null
	[ -e "${XDG_STATE_HOME:-$HOME/.local/state}/ringfs-up/$host/state" ] ||
		[ -e "$up_dir/state" ] || printf '\nringfs-bare'
	printf '\nringfs-no %s\n' "$*"
	exit
}

# The tests -k and -O are not in POSIX, but dash, bash, ksh and BusyBox have them.
is_safe() { # DIR: other users cannot rename our files in it
	[ -d "$1" ] || return
	[ -k "$1" ] || [ -z "$(find "$1/." -prune \( -perm -020 -o -perm -002 \))" ]
}

is_ours() { # DIR
	[ -d "$1" ] && [ -O "$1" ] && [ ! -h "$1" ] && is_safe "${1%/*}"
}

allows_programs() { # DIR: it is writable, and not mounted with noexec
	touch "$1/x$$" && chmod 700 "$1/x$$" && [ -x "$1/x$$" ]
	result=$?
	rm -f "$1/x$$"
	return $result
}

is_same_release() { # BINARY
	[ -x "$1" ] && [ "$("$1" version 2>&1 </dev/null)" = "$version" ]
}

is_complete() { # BINARY
	[ "$(wc -c <"$1")" -eq "$size" ]
} 2>/dev/null

start() { # BINARY
	[ "$subcommand" = survey ] && exec "$1" survey "$dir" "$stem"
	exec "$1" agent "$dir" "$up_dir"
}

try_binaries() { # BINARY...: returns only if none is suitable
	for binary; do
		is_same_release "$binary" && start "$binary"
	done
}

# A survey needs no directory if it can use the binary of a batch. It then also
# works on a full disk.
try_binaries_of_batches() {
	for other in "$preferred/$stem"-* "/var/tmp/$stem"-* "/tmp/$stem"-*; do
		case $other in *.temporary) continue ;; esac
		is_ours "$other" && try_binaries "$other/ringfs"
	done
}

find_dirs() {
	for base in /tmp /var/tmp "$preferred"; do # the last match wins
		is_ours "$base/$stem-$dir_id" && dir=$base/$stem-$dir_id
	done
	for base in /tmp /var/tmp; do
		is_ours "$base/$stem-up" && up_dir=$base/$stem-up
	done
}

create_dir() {
	for base in "$preferred" /var/tmp /tmp; do
		is_safe "$base" || continue
		dir=$base/$stem-$dir_id
		mkdir -m 700 "$dir"
		is_ours "$dir" || continue
		allows_programs "$dir" && return
		rmdir "$dir"
	done 2>/dev/null
	dir=
	give_up "no room in /var/tmp or /tmp for a directory of yours" \
		"from which programs may run; $make_room"
}

download() { # asks on descriptor 3, writes the binary to stdout, and sets $size
	formats=plain
	for format in gzip zstd; do
		$format </dev/null >/dev/null 2>&1 && formats="$formats $format"
	done
	printf '\nringfs-send %s\n' "$formats" >&3
	read -r format length size || return
	case $format in
	gzip | zstd) head -c "$length" | $format -d ;;
	*) head -c "$length" ;;
	esac
}

# The agent of a killed caller may remove the directory during the transfer. In
# that case, create it again and repeat the transfer.
receive_binary() {
	draft=$dir/ringfs.$$
	for _ in 1 2 3; do
		mkdir -m 700 "$dir" 2>/dev/null
		is_ours "$dir" || continue
		{ download; } 3>&1 >"$draft"
		is_complete "$draft" && chmod 700 "$draft" && is_same_release "$draft" &&
			mv -f "$draft" "$dir/ringfs" && start "$dir/ringfs"
		[ -e "$draft" ] && break
	done
	is_ours "$dir" || draft=
	if is_complete "$draft"; then
		rm -f "$draft"
		give_up "the program does not run there; use the static one" \
			"(make static), or install $version there"
	fi
	rm -f "$draft"
	give_up "no room for the program in ${dir%/*}; $make_room"
}

trap '' HUP PIPE
host=$(uname -n | tr -c 'A-Za-z0-9.\n-' _)
stem=ringfs-$(id -u)-$host
dir='' up_dir='' make_room='make room, or set TMPDIR there'
preferred=${TMPDIR-}
case $dir_id:$preferred in up:* | *:[!/]* | *:) preferred=/var/tmp ;; esac

if [ "$subcommand" = survey ]; then
	try_binaries "${1-}" "$(command -v ringfs)"
	try_binaries_of_batches
fi
find_dirs
[ -n "$dir" ] || create_dir
try_binaries "${1-}" "$dir/ringfs" "${up_dir:+$up_dir/ringfs}" "$(command -v ringfs)"
[ "$(uname -sm)" = "$machine" ] ||
	give_up "it is $(uname -sm), and this program is for $machine; install $version there"
receive_binary
