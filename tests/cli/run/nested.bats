#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Verbs that are started by the command of a job.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

INNER='echo "real $1"; echo "$1.part" | "$0" map -- echo inner'

@test "map inside a job leaves the job's queue alone, also from its directory" {
	batch_node
	cd "$M"
	ringfs submit -Q jobs j1 j2
	cd queues/jobs
	run -0 --separate-stderr ringfs work --once -- sh -c "$INNER" "$RINGFS_BIN"
	output_is < <(printf 'real %s\ninner %s.part\n' j1 j1 j2 j2)
	[ "$(ls "done")" = $'j1\nj2' ]
	cd "$BATS_TEST_TMPDIR"
}

@test "map inside map has a queue of its own, even with the same command" {
	batch_node
	cat >walk <<-'EOT'
		#!/bin/sh
		echo "$1"
		case $1 in ?) echo "$1$1" | "$RINGFS_BIN" map -j1 -- ./walk ;; esac
	EOT
	chmod +x walk
	export RINGFS_BIN
	run -0 --separate-stderr ringfs map -j1 -k --timeout 20s --attempts 1 -- ./walk <<<$'a\nb'
	output_is <<<$'a\naa\nb\nbb'
	[ -z "$(ls "$M/queues")" ]
}

@test "inside a job, work and once need -Q, and submit uses the job's queue" {
	batch_node
	ringfs submit -Q jobs j1 j2
	ringfs submit -Q other o
	run -0 --separate-stderr ringfs work -Q jobs --once -- sh -c '
		echo "real $1"
		[ "$1" = j1 ] || exit 0
		"$0" work --once -- echo wrong; echo $?
		"$0" once j2 -- echo wrong; echo $?
		"$0" work -Q other --once -- echo right
		"$0" once -Q "" j2 -- echo top
		"$0" submit j3' "$RINGFS_BIN"
	output_is < <(printf '%s\n' 'real j1' 64 64 'right o' top 'real j2' 'real j3')
	[[ $stderr == *"inside a job, name the queue with -Q"* ]]
}

@test "inside a job of the top level, work and once use the top level" {
	batch_node
	ringfs submit outer
	run -0 --separate-stderr ringfs work --once -- sh -c '
		"$0" submit inner && "$0" once o -- echo once &&
			"$0" work --once -- echo' "$RINGFS_BIN"
	output_is <<<$'once\ninner'
}
