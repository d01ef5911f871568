# SPDX-License-Identifier: MIT
# Makes clean Debian systems, for bare.bash and package.bash.
# shellcheck shell=bash

codename() { # 12|13|unstable
	case $1 in
	12) echo bookworm ;;
	13) echo trixie ;;
	unstable) echo unstable ;;
	*) echo "Debian $1: the releases are 12, 13 and unstable" >&2 && return 1 ;;
	esac
}

configured_mirror() { # LABEL
	# shellcheck disable=SC2016  # apt's variable
	apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Label: $1" |
		awk '/^http/ && !n++'
}

# Print the mirror in $MIRROR, or else this machine's.
debian_mirror() { echo "${MIRROR:-$(configured_mirror Debian)}"; }

# Use this machine's ways to reach the mirror.
# The mounts of mmdebstrap are private, so that none stays if it is killed.
bootstrap() { # 12|13|unstable FOLDER PACKAGE,... [OPTION...]
	local suite mirror security f options=("${@:4}")
	suite=$(codename "$1") || return
	mirror=$(debian_mirror)
	# An installed Debian has this source too, and Debian 12 has Clang 22 only there.
	[ "$1" = unstable ] || security=$(configured_mirror Debian-Security)
	for f in $(grep -l '^Acquire' /etc/apt/apt.conf.d/*); do
		options+=(--aptopt="$f")
	done
	[[ $mirror != https:* ]] || options+=(--include=ca-certificates)
	unshare --mount --pid --mount-proc --kill-child mmdebstrap --variant=apt \
		--dpkgopt=force-unsafe-io --include="$3" "${options[@]}" \
		"$suite" "$2" ${mirror:+"$mirror"} \
		${mirror:+${security:+"deb $security $suite-security main"}} </dev/null
}
