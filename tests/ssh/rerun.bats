# SPDX-License-Identifier: MIT
# Which results `map -S` reuses if each host has its own copies of the files.
# shellcheck disable=SC2016 # the commands' own variables
load ../helper
load ../hosts
load ../logins

@test "separate disks repeat no item, and a changed input is seen wherever its item ran" {
	logins 2
	local k line=(ringfs map -S 'n1,n2' -j1 -k --retry-failed --attempts 1 --workdir /tmp
		--basefile job -- sh job {} '{}.out' ::: a b bad)
	# Each host gets one of the first two items.
	cat >job <<-'EOF'
		[ $1 != bad ] || exec test -e /mnt/work/fixed
		echo $1 >>/mnt/work/ran
		until [ $(wc -l </mnt/work/ran) -ge 2 ]; do sleep 0.1; done
		tee $2 <$1
	EOF
	for k in 1 2; do ann_on $k sh -c 'echo old | tee /tmp/a >/tmp/b'; done
	run -1 as_ann "${line[@]}"
	run -1 as_ann "${line[@]}"
	[[ $output == *'was not compared'*'2 of the results'* ]]
	(($(wc -l <ran) == 2))
	for k in 1 2; do ann_on $k sh -c 'echo new | tee /tmp/a >/tmp/b'; done
	touch fixed
	run -0 --separate-stderr as_ann "${line[@]}"
	output_is <<<$'new\nnew'
}
