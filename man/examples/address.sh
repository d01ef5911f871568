#!/bin/sh
# This machine has ADDRESS/BITS on DEVICE while it leads and is healthy.
address=$1 device=$2
trap exit TERM
trap 'ip addr del "$address" dev "$device"' EXIT
renew() {
	ip addr replace "$address" dev "$device" valid_lft 3 preferred_lft 3
}

renew && arping -qUc 2 -I "$device" "${address%/*}" # update ARP caches
while renew && wget -qO /dev/null -T 2 http://localhost/; do
	sleep 1
done
