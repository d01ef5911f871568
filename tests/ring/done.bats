# SPDX-License-Identifier: MIT
# done/: what is finished is remembered by all nodes, so that none does it
# twice.
load ../helper
load ../hosts
load ../cluster

refuses() { # DIR KEY, on n2
	run -1 touch "$(mnt n2)/$1/$2"
	[[ $output == *": File exists" ]]
}

@test "what one node has done no other does again, unless a user asks for it" {
	hosts 2
	member 1
	member 2
	wait_for 10 agree n1 n2
	watch n2 'done'
	echo draft >"$(mnt n1)/keys/k"
	echo result >"$(mnt n1)/owned/k"
	mv "$(mnt n1)/owned/k" "$(mnt n1)/done/"
	wait_for 10 heard n2 'done CREATE k' 1
	[ "$(<"$(mnt n2)/done/k")" = result ]
	[ "$(names n2 keys)" = "" ]
	refuses keys k
	refuses submit k
	run -1 touch "$(mnt n2)/done/k"
	run -1 bash -c 'echo lie >"$1"' - "$(mnt n2)/done/k"
	[ "$(<"$(mnt n1)/done/k")" = result ]
	mv "$(mnt n2)/done/k" "$(mnt n2)/recover/"
	[ "$(names n2 keys)" = k ]
	wait_for 10 agree n1 n2
	[ "$(names n1 'done')" = "" ]
}

@test "keep in ctl finishes a batch, and rm in done/ frees the names" {
	hosts 1
	member 1
	exec 8<>"$(mnt n1)/ctl"
	{ echo claim; seq 100; } >&8
	cat <&8 >/dev/null
	{ echo keep; seq 2 101; } >&8
	run -0 grep -v ^ok <&8
	exec 8>&-
	[ "$output" = "ENOENT 101" ]
	[ "$(names n1 'done' | wc -l)" = 99 ]
	[ "$(<"$(mnt n1)/status/done")" = 99 ]
	[ "$(names n1 keys)" = 1 ]
	run -1 bash -c 'echo finish 7 >"$1"' - "$(mnt n1)/ctl"
	[ -e "$(mnt n1)/done/7" ]
	rm "$(mnt n1)/done/7"
	touch "$(mnt n1)/keys/7"
}

@test "finish --force says that a key is done already, and how to free its name" {
	one_node
	touch "$M/keys/k"
	mv "$M/owned/k" "$M/done/"
	run -0 ringfs finish --force -m "$M" k none
	output_is <<-EOT
		ringfs: finish: 'k': it is done already; to free the name: rm $M/done/k
		ringfs: finish: 'none': there is no such key; that counts as finished
	EOT
	rm "$M/done/k"
	touch "$M/keys/k"
}
