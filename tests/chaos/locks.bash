# SPDX-License-Identifier: MIT
# The part of chaos.bash that concerns `flock keys/K`: applications that claim orders, or take
# those that are offered, while their daemons are killed and restarted.
# shellcheck shell=bash disable=SC2154,SC2016 # set by chaos.bash; the inner shells'

# $0 is the mount, $1 the key, $2 the time that it takes, and $3 the node. Every other order
# ends early if its daemon does. If its rm fails, it waits to see whether the key was kept.
ORDER='attempt=$(getfattr --absolute-names --only-values -n user.ring.path "$0/owned/$1") || exit
id=${attempt#*/}
echo "began $1 $$ ${id%%-*} $3"
if [ $(($$ % 2)) = 0 ] || ! read -r pid <"${0%/mnt}.pid"; then
	sleep "$2"
else
	timeout "${2}1" tail -f -s 0.05 --pid "$pid" /dev/null
fi
[ $(($$ % 8)) != 0 ] || exit
echo "finishing $1 $$"
read -r begin _ </proc/uptime
said=$(rm "$0/$attempt" 2>&1) && exec echo "finished $1 $$ ${id%%-*}"
read -r end _ </proc/uptime
until [ -e "$0/status/state" ]; do sleep 0.1; done
[ ! -e "$0/$attempt" ] || echo "refused $1 $3 $begin $end $said"'

take_orders() { # K
	local dir offers k i=0
	dir=$(mnt "n$1")
	trap 'exit 0' TERM # after the order
	while :; do
		offers=("$dir"/recover/order-*)
		k=${offers[0]##*/}
		[ "$k" != 'order-*' ] || k=order-$1-$((++i))
		flock -n "$dir/keys/$k" sh -c "$ORDER" "$dir" "$k" "$((RANDOM % 3)).$((RANDOM % 10))" "$1" \
			>>"$D/orders" 2>/dev/null || sleep 0.1
	done
}

begin_orders() { # K
	is_old_node "$1" && return
	spawn take_orders "$1" {WIRE_IN}>&- {WIRE_OUT}>&-
	RUNS+=($!)
}

no_order_is_held() { # MOUNT...
	! find "${@/%//owned}" -name 'order-*' | grep .
}

# An attempt that has finished its key had it all the time, so no other has begun meanwhile.
# None begins afterwards. A key that nobody tried to finish still exists.
orders_add_up() { # MOUNT
	find "$1/keys" -name 'order-*' -printf 'exists %f\n' | cat "$D/orders" - | awk '
		$1 == "began" { begun[$2] = 1; rivals[$2, $3] = ++n_began[$2] }
		$1 == "finishing" { is_accounted[$2] = 1; alone[$2, $3] = rivals[$2, $3] == n_began[$2] }
		$1 == "finished" && !alone[$2, $3] { print "FAIL:", $2, "was taken from its worker"; bad = 1 }
		$1 == "finished" { is_finished[$4] = 1 }
		$1 == "began" && $4 in is_finished { print "FAIL:", $2, "has outlived its rm"; bad = 1 }
		$1 == "exists" { is_accounted[$2] = 1 }
		END {
			for (k in begun)
				if (!is_accounted[k]) { print "FAIL:", k, "is lost"; bad = 1 }
			exit bad
		}' >&2
}

# The rm of a key that is kept waits for the next daemon, until the lease ends.
finishes_have_waited() {
	awk -v no_daemon="$NO_DAEMON" '
		FILENAME ~ /exits$/ { node[FNR] = $1; reaped[FNR] = $2; kept_until[FNR] = $3; next }
		$1 == "refused" && $0 ~ no_daemon {
			for (i in node)
				if (node[i] == $3 && $4 * 1e9 > reaped[i] + 1e6 && $5 * 1e9 < kept_until[i]) {
					print "FAIL:", $0
					bad = 1
				}
		}
		END { exit bad }' "$D/exits" "$D/orders" >&2
}

check_orders() { # MOUNT...
	say "$(grep -c ^finished "$D/orders") orders were finished, and" \
		"$(cat "$D"/log/n? | grep -c 'locked keys\? through') restarts kept one"
	wait_for 20 no_order_is_held "$@" || broken "an order has no worker"
	finishes_have_waited || broken "the rm of a kept key is lost"
	orders_add_up "$1" || broken "the orders are wrong"
}
