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

# Use the mirror in $MIRROR, or else this machine's, and its ways to reach that.
# The mounts of mmdebstrap are private, so that none stays if it is killed.
bootstrap() { # 12|13|unstable FOLDER PACKAGE,...
	local suite mirror f options=()
	suite=$(codename "$1") || return
	# shellcheck disable=SC2016  # apt's variable
	mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' \
		'Origin: Debian' 'Label: Debian' | grep -m 1 '^http')}
	for f in $(grep -l '^Acquire' /etc/apt/apt.conf.d/*); do
		options+=(--aptopt="$f")
	done
	[[ $mirror != https:* ]] || options+=(--include=ca-certificates)
	unshare --mount --pid --mount-proc --kill-child mmdebstrap --variant=apt \
		--dpkgopt=force-unsafe-io --include="$3" "${options[@]}" \
		"$suite" "$2" ${mirror:+"$mirror"} </dev/null
}
