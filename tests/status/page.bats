#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# status/index.html of a real cluster, in a real browser: see check.html.

load ../helper
load busy

# Print the document after its scripts have run. The browser may look up no host.
browse() { # FILE
	local sandbox=()
	((EUID != 0)) || sandbox=(--no-sandbox) # which root cannot have
	HOME=$T RINGFS_TEST=$T timeout 200 chromium --headless "${sandbox[@]}" \
		--disable-gpu --no-first-run --disable-background-networking \
		--disable-component-update --disable-sync --disable-crash-reporter \
		--host-resolver-rules='MAP * ~NOTFOUND' --user-data-dir="$T/browser" \
		--allow-file-access-from-files --dump-dom "file://$1" </dev/null 3>&-
}

@test "the page fits phone and desktop screens, is legible in dark mode, and escapes HTML" {
	need chromium
	busy_cluster "<img src=x>/$(printf 'long%.0s' {1..100}).tif"
	join_node c a
	crash_node c
	wait_for 30 grep -q 'c: dead' "$B/status/index.html"
	wait_for 30 json_is "$B" '.totals.running == 7 and .writable'
	cp "$B/status/index.html" "$BATS_TEST_DIRNAME/check.html" "$T"
	run -0 --separate-stderr browse "$T/check.html"
	output=$(sed -n 's/.*<pre id="found">//; /^\(phone\|desk\)-/p' <<<"$output")
	[[ $output != *FAULT* ]] || fail "$(grep FAULT <<<"$output")"
	for device in phone desk; do
		for scheme in light dark; do
			view=$device-$scheme
			shows "$view is $scheme"
			shows "$view shows b degraded"
			shows "$view shows 7 running"
			shows "$view shows mail working 3 1 1 2 0 .* 2 4 of 11 done.*"
			shows "$view shows a [23] [12] 2 4 above its share"
			shows "$view shows invoice-1 mail .* b"
			shows "$view shows &lt;img src=x&gt;/long.* status 3: &lt;b&gt;not a TIFF"
		done
	done
}

@test "the page shows an error with a tab as plain text" {
	need fuse
	one_node
	ringfs queue q attempts=1
	ringfs submit -Q q k
	run ringfs work -Q q --once -- sh -c 'printf "café:\tno milk\n" >&2; exit 1'
	wait_for 20 grep 'the command ended .*café: no milk' "$M/status/index.html"
}
