# SPDX-License-Identifier: MIT
# Downloads Debian's kernels into $KERNEL_CACHE. The folder of a kernel has the files
# vmlinuz, release and busybox, and the modules. Remove the cache to get newer kernels.
# shellcheck shell=bash

KERNEL_CACHE=$(realpath -m "${KERNEL_CACHE:-${BASH_SOURCE[0]%/*}/../../../build/kernels/cache}")

# For each kernel, its Debian release, the first version that is too new, and its flavour.
# From 6.12.119 on, splice(2) bypasses the page cache of files with direct I/O again.
declare -A KERNEL_SOURCES=(
	[5.10]='bullseye 5.11 amd64'
	[6.1]='bookworm 6.2 amd64'
	[6.12-old]='trixie 6.12.119 amd64'
	[6.12]='trixie 6.13 amd64'
	[arm64]='trixie 6.13 arm64-16k'
)

kernel_names() { printf '%s\n' "${!KERNEL_SOURCES[@]}" | sort -V | xargs; }
x86_kernel_names() { kernel_names | sed 's/ arm64//'; }

check_kernel_name() { # NAME
	[[ -n $1 && -n ${KERNEL_SOURCES[$1]-} ]] ||
		{ echo "the kernels are: $(kernel_names)" >&2 && exit 64; }
}

# Run apt with the sources and lists in the current directory, not with the machine's, for
# the architecture of the kernel flavour $FLAVOUR.
private_apt() { # get|cache ARG...
	"apt-$1" -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- \
		-o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" \
		-o "APT::Architecture=${FLAVOUR%-*}" -o "APT::Architectures=${FLAVOUR%-*}" \
		-o Dir::State::Status=/dev/null -o APT::Sandbox::User=root "${@:2}"
}

apt_source() { # MIRROR SUITE: prints nothing without a mirror
	[ -z "$1" ] || echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $1 $2 main"
}

fetch_lists() { # SUITE
	mkdir -p lists/partial
	apt_source "$(debian_mirror)" "$1" >sources.list
	apt_source "$(configured_mirror Debian-Security)" "$1-security" >>sources.list
	private_apt get update || echo "going on with the sources that answered"
}

# Print the releases that the archive has before VERSION, the newest first.
releases_before() { # VERSION
	{
		private_apt cache pkgnames linux-image- |
			sed -nE "s/^linux-image-([0-9.]+(-[0-9]+|\+deb[0-9.]+)-$FLAVOUR)\$/\1/p"
		echo "$1"
	} | sort -V | sed "/^$1\$/,\$d" | tac
}

# Drivers for real hardware are most of the package, and are left out.
unpack_kernel() { # RELEASE FOLDER
	local modules=$2/lib/modules/$1
	dpkg-deb -x "linux-image-$1"_*.deb package
	mkdir -p "${modules%/*}"
	mv "package/boot/vmlinuz-$1" "$2/vmlinuz"
	mv "$(find package -path "*/lib/modules/$1")" "$modules"
	find "$modules"/kernel/{drivers,sound} -type f -regextype egrep \
		! -regex '.*/drivers/(virtio|block|net)/[^/]*' -delete
	depmod -b "$2" "$1"
	echo "$1" >"$2/release"
}

download_busybox() { # FOLDER
	private_apt get download busybox-static
	dpkg-deb -x busybox-static_*.deb busybox
	mv "$(find busybox -path '*/bin/busybox')" "$1"
}

# The list of an old Debian release may name packages that have been removed.
download_kernel() { # NAME
	local suite too_new release FLAVOUR
	read -r suite too_new FLAVOUR <<<"${KERNEL_SOURCES[$1]}"
	fetch_lists "$suite"
	for release in $(releases_before "$too_new"); do
		private_apt get download "linux-image-$release" || continue
		unpack_kernel "$release" "$PWD/kernel"
		download_busybox kernel
		mv kernel "$KERNEL_CACHE/$1"
		return
	done
	echo "cannot download a kernel before $too_new from Debian $suite; set MIRROR to an archive that has one"
	return 1
}

cache_kernel() ( # NAME
	local folder=$KERNEL_CACHE/$1
	mkdir -p "$KERNEL_CACHE"
	exec 9>"$folder.lock"
	flock 9
	[ ! -e "$folder/busybox" ] || return 0
	rm -rf "$folder" "$folder.new"
	mkdir "$folder.new"
	cd "$folder.new" || return
	download_kernel "$1" >&2
	rm -rf "$folder.new"
)
