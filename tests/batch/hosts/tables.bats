# SPDX-License-Identifier: MIT
# --header and --shell with `map -S`.
# shellcheck disable=SC2016 # the script's own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

@test "hosts get the header's names, and check the script with their own shell" {
	logins 1
	echo 'greeting=hello' >"$BATS_TEST_TMPDIR/h1/home/ann/.bashrc"
	printf 'id;dose mg\r\na b;010\r\n' >table
	run -0 --separate-stderr as_ann ringfs map -S n1 --csv --header -a table --shell bash \
		-c 'cat <(echo {id} $(({dose mg} + 1))$greeting)'
	output_is <<<'a b 11'
	run -64 as_ann ringfs map -S n1 --shell dash -c 'echo {} &>ran' ::: a
	[[ $output == *'add --shell bash'* ]]
	[ ! -e ran ]
	are_bare 1
}
