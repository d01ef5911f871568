#!/bin/bash
# SPDX-License-Identifier: MIT
# Which rooms may include which others. The include lines of a room are its
# dependencies: each room has one line here, and everything else is refused. The
# same holds for foreign libraries.
set -u
cd "$(dirname "$0")/.." || exit
bad=0

complain() { # SENTENCE HITS
	[ -z "$2" ] || { printf 'layers: %s:\n%s\n' "$1" "$2"; bad=1; }
}

# ROOM may include its own headers, those of gossip/base/, and the ones listed:
# of a whole room, or a single header.
may_include() { # ROOM [ROOM|HEADER]...
	local room=$1 allowed=$1/ other
	for other in gossip/base "${@:2}"; do
		[[ $other == *.h ]] || other+='/[a-z0-9_]+\.h'
		allowed+="|$other"
	done
	allowed=${allowed/#$room\//$room/[a-z0-9_]+\\.h}
	complain "$room may not include" "$(
		grep -HnE '^#include "' "$room"/*.[ch] |
			grep -vE "#include \"($allowed)\""
	)"
	rooms+=" $room"
}

# Only the files that match PATTERN may include the HEADER of a library.
only_in() { # HEADER PATTERN
	complain "$1 is not for" "$(
		grep -rnE --include='*.[ch]' "^#include <$1" fs ring gossip |
			grep -vE "^($2)"
	)"
}

# Calls between files must not form a cycle; this is checked by the symbols of
# the linker, so all files must have been built.
one_way() {
	local objects defined
	mapfile -t objects < <(find fs ring gossip -name '*.c' -printf 'build/%p\n' |
		sed 's/c$/o/')
	defined=$(nm -A --defined-only "${objects[@]}") || {
		complain "circles cannot be found" "files are not built; try 'make layers'"
		return
	}
	complain "these files call each other in a circle" "$(
		join <(nm -A -u "${objects[@]}" | awk '{ print $NF, $1 }' |
			sort) <(awk '{ print $NF, $1 }' <<<"$defined" | sort) |
			sed 's/:[0-9a-f]*//g' |
			awk '$2 != $3 { print $2, $3 }' | sort -u |
			tsort 2>&1 >/dev/null | sed -n 's/^tsort: build/ /p'
	)"
}

rooms=
may_include gossip/base
may_include gossip/swim
may_include gossip/records
may_include gossip/seal gossip/gossip.h
may_include gossip/net gossip/gossip.h gossip/seal/seal.h
may_include gossip/disk gossip/gossip.h
may_include gossip gossip/swim gossip/records gossip/seal gossip/net gossip/disk

may_include ring/settings
may_include ring/disk ring/ring.h
may_include ring/machine ring/ring.h ring/disk/store.h
may_include ring/log ring/ring.h ring/disk
may_include ring/lease ring/ring.h
may_include ring/common ring/{ring,run,ring_impl}.h ring/machine ring/log/group.h \
	ring/lease/lease.h
may_include ring/leader ring/ring.h ring/ring_impl.h ring/machine ring/common
may_include ring/recover ring/ring.h ring/machine ring/disk/wal.h \
	ring/log/group.h
may_include ring/backup ring/ring.h ring/ring_impl.h ring/machine/dump.h \
	ring/log/seed.h
may_include ring/migrate ring/ring.h ring/machine/placement.h ring/disk \
	ring/log/seed.h
may_include ring/node ring/ring.h ring/ring_impl.h ring/machine ring/disk/wal.h \
	ring/log/group.h ring/common
may_include ring ring/common ring/settings ring/machine ring/log/group.h ring/lease/lease.h \
	ring/leader ring/node

may_include fs/backup ring/ring.h ring/backup/backup.h gossip/image.h
may_include fs/migrate ring/ring.h ring/migrate/migrate.h \
	ring/recover/recover.h gossip/image.h
may_include fs/log
may_include fs/herald fs/log/log.h
for room in fuse vfs posix status rpc values election ctl keys; do
	may_include fs/$room ring/ring.h fs/log/log.h fs/cluster/cluster.h \
		fs/herald/herald.h fs/{vfs,posix,status,rpc,values,election,ctl,keys}
done
may_include fs/output ring/{ring,queues}.h fs/log/log.h fs/vfs fs/rpc/lines.h
for room in cluster daemon daemon/{config,state,mount,upgrade}; do
	may_include fs/$room fs/backup/backup.h fs/migrate/convert.h \
		ring/ring.h ring/run.h ring/recover/recover.h gossip/gossip.h \
		fs/status/peers.h fs/herald/{herald,fence}.h fs/vfs/{tree,dir}.h \
		fs/fuse/ops.h fs/{keys,rpc,values}/dirs.h fs/output/spool.h \
		fs/{log,cluster,daemon} fs/daemon/{config,state,mount,upgrade}
done
may_include fs/cli ring/ring.h fs/ctl/{batch,record}.h fs/output/wire.h \
	fs/daemon/{config,mount}
for room in cli/{keys,admin,report,run}; do
	may_include fs/$room ring/ring.h ring/settings ring/recover/recover.h \
		fs/herald/fence.h fs/ctl/record.h fs/backup/format.h fs/output/wire.h \
		fs/{cluster,daemon,cli} fs/daemon/{config,state,mount}
done
may_include fs/cli/work ring/ring.h fs/herald/fence.h fs/ctl/record.h \
	fs/daemon/mount fs/cli fs/cli/run
may_include fs fs/cli fs/herald/herald.h fs/daemon/upgrade

one_way

complain "these folders have no line here" "$(
	find fs ring gossip -name '*.[ch]' -printf '%h\n' | sort -u |
		grep -vxF "${rooms// /$'\n'}"
)"

only_in 'raft(\.h|/)' 'ring/log/(group_impl|wire)\.h'
only_in lmdb 'fs/migrate/table\.c'
only_in sqlite3 'gossip/base/db\.h'
only_in uthash 'gossip/base/hash\.h'
only_in sodium 'gossip/(seal/crypto|base/item)\.c'
only_in jansson 'fs/'
only_in uv 'fs/|gossip/(net/)?[a-z_]+\.[ch]'
only_in '(fuse3/)?fuse' 'fs/(daemon/mount|vfs|posix|status|rpc|values|election|ctl|keys)/'
exit $bad
