# SPDX-License-Identifier: MIT
# The part of chaos.bash that concerns `flock keys/K`: applications that claim orders, or take
# those that are offered, while their daemons are killed and restarted.
# shellcheck shell=bash disable=SC2154,SC2016 # set by chaos.bash; the inner shells'

# $0 is the mount, $1 the key, and $2 the time that it takes.
ORDER='attempt=$(getfattr --absolute-names --only-values -n user.ring.path "$0/owned/$1") || exit
echo "began $1 $$"
sleep "$2"
[ $(($$ % 8)) != 0 ] || exit
echo "finishing $1 $$"
rm "$0/$attempt" && echo "finished $1 $$"'

take_orders() { # K
	local dir offers k i=0
	dir=$(mnt "n$1")
	trap 'exit 0' TERM # after the order
	while :; do
		offers=("$dir"/recover/order-*)
		k=${offers[0]##*/}
		[ "$k" != 'order-*' ] || k=order-$1-$((++i))
		flock -n "$dir/keys/$k" sh -c "$ORDER" "$dir" "$k" "$((RANDOM % 3)).$((RANDOM % 10))" \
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
# A key that nobody tried to finish still exists.
orders_add_up() { # MOUNT
	find "$1/keys" -name 'order-*' -printf 'exists %f\n' | cat "$D/orders" - | awk '
		$1 == "began" { begun[$2] = 1; rivals[$2, $3] = ++n_began[$2] }
		$1 == "finishing" { is_accounted[$2] = 1; alone[$2, $3] = rivals[$2, $3] == n_began[$2] }
		$1 == "finished" && !alone[$2, $3] { print "FAIL:", $2, "was taken from its worker"; bad = 1 }
		$1 == "exists" { is_accounted[$2] = 1 }
		END {
			for (k in begun)
				if (!is_accounted[k]) { print "FAIL:", k, "is lost"; bad = 1 }
			exit bad
		}' >&2
}

check_orders() { # MOUNT...
	say "$(grep -c ^finished "$D/orders") orders were finished, and" \
		"$(cat "$D"/log/n? | grep -c 'locked keys\? through') restarts kept one"
	wait_for 20 no_order_is_held "$@" || broken "an order has no worker"
	orders_add_up "$1" || broken "the orders are wrong"
}
