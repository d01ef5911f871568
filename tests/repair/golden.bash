# SPDX-License-Identifier: MIT
# Describes the mount $M, for golden.bats and for tests/compat/write_state.bash.
# shellcheck shell=bash

# Print one line for each note, and for each attribute that a restart does not change.
contents() ( # RELEASE
	local keys='id|item|state|attempts|error|priority|at|after|group|submitter|stderr'
	local queues='limit|keep|backoff|again|private|patience|group_.*' root=() values=()
	[ "$1" = 1.2.0 ] || keys+='|result|cause'
	[[ $1 == 1.[23].0 ]] || queues+='|protect'
	[[ $1 == 1.[2-6].0 ]] || queues+='|heartbeat|max_age' root=(.)
	[[ $1 == 1.[2-7].0 ]] || queues+='|timeout' values=(model/{stored,logged})
	[[ $1 == 1.* ]] || queues+='|unattended'
	[[ $1 == 1.* || $1 == 2.0.0 ]] || keys+='|closed_by'
	[[ $1 == 1.* || $1 == 2.[01].0 ]] || queues+='|lease|service'
	shopt -s nullglob
	cd "$M" || exit
	# A key that a new submission would replace is only in parked/. 1.x had it in keys/.
	local file incomplete=()
	for file in queues/*/parked/*; do
		[ -e "${file/parked/keys}" ] || incomplete+=("$file")
	done
	{
		grep -r '' queues/*/{keys,done} keys model events "${incomplete[@]}"
		getfattr -m "ring\.($keys|$queues|ttl|version)$" -e text -d "${root[@]}" queues/* \
			queues/*/{keys,done}/* keys/* leaders/* "${values[@]}" "${incomplete[@]}" |
			awk '/^# file/ { file = $3; next } NF { print file, $0 }'
		[[ $1 == 1.2.0 || $1 != 1.* ]] || {
			getfattr --only-values -n user.ring queues/cp-*/done/*
			getfattr --only-values -n user.ring.activity queues/cp-*
		} | grep '^fingerprint '
	} | sed 's|^\(queues/[^/]*\)/parked/|\1/keys/|' | grep -v -- '-running/keys/.* user' | sort
)
