# SPDX-License-Identifier: MIT
# What `work` reports when a node is lost. Outages of full length are tested in
# virtual time, in tests/unit/node/ring_outage_test.c.
load ../../helper
load ../../hosts
load ../../cluster

runs_on_n2() {
	ringfs work -m n2/mnt -Q q --once -- touch again 2>>second
	[ -e again ]
}

@test "with a long lease a killed daemon's key moves at once, and work says why it runs again" {
	MEMBER_ARGS=(--lease 10m)
	hosts 3
	members 3
	wait_for 20 voters n1 3
	cd "$BATS_TEST_TMPDIR"
	ringfs submit -m n1/mnt -Q q job
	spawn "$RINGFS_BIN" work -m n1/mnt -Q q -- sh -c ': >began; exec sleep 600' 2>first
	local worker=$!
	wait_for 20 test -e began
	[ ! -s first ]
	crash_node n1
	wait $worker || true
	wait_for 30 runs_on_n2
	grep "'job': running it again, because its node n1 died" second
}
