#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/page.bash
# Runs all benchmarks once, and writes tests/bench/README.md, with a picture for each
# curve, and the table of figures in README.md. It needs root and a quiet machine.
#
# There is no way to measure a part again, or with other sizes: a page whose misses
# were repeated until they passed would show luck. If a part fails, takes too long, or
# is interrupted, the page says so. The output of each part stays in build/page. To
# work on one figure, run its script, which writes no page.
set -u
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C
PAGE=tests/bench/README.md
COMMIT=$(git describe --always --dirty --exclude '*')
OUT=build/page
LIMIT_S=300 # for each part; four times as much for endure and short
RUNNING='' INTERRUPTED='' FAILED=0

# Call FUNCTION for each group of figures, with: TITLE SCRIPT PART...
each_group() { # FUNCTION
	"$1" "Three nodes" cluster serial touches batch isolated grow behind follower
	"$1" "Queues: producers and workers" cluster crowds slow_link growth
	"$1" "Queues: the command" cluster commands large_notes large_outputs
	"$1" "Queues: a long backlog, on one node" run backlog lines
	"$1" "Queues: groups, on one node" run grouped
	"$1" "A million keys, beside another caller" run stalls_{queue,after,chain,top,nodes,start}
	"$1" "Five million jobs through 64 MiB, on one node" run endure
	"$1" "From ssh to a running batch" ssh first many short large
	"$1" "Workers at the top level" cluster jobs_rate work
	"$1" "Loss of a node, until others offer its keys" cluster kill script busy freeze siege many
	"$1" "Persistent mounts and abandoned keys" cluster options
	"$1" "Locks" cluster elect waiters
	"$1" "Events and values" cluster events
	"$1" "Requests" cluster requests
	"$1" "One node" run memory durable batch read herald beside keys snapshot
	"$1" "A large cluster" cluster fleet
	"$1" "Membership" net 10
	"$1" "Beside the previous release" cluster release_{claims,queues,commands,failover}
	"$1" "Beside the previous release, on one node" run release
}

# The figures at the top: how the name of the row begins, what a user would call
# it, and what it is compared with, if anything. A fourth field names another row
# that has the figure for comparison.
HEADLINES='claim and finish on the follower, and etcd|claim a key and finish it|etcd, put and delete
64 processes touch|64 processes claim keys on one node|etcd, 64 clients
a node has its cable cut|a machine is lost, until its keys are offered elsewhere|`etcdctl lock`, with its shortest lease|from kill -9 to the handler
from kill -9 to the handler|a daemon is killed, until `recover.sh` runs the handler elsewhere|
run a command under a free lock|run a command under a cluster-wide lock|`etcdctl lock`
the same, and NATS|64 producers submit jobs as files|NATS JetStream, which does not wait for its disks
ringfs map, and GNU parallel|`map` runs empty commands|GNU parallel'

# ---- Measuring ----

interrupt() {
	INTERRUPTED=1
	[ -z "$RUNNING" ] || kill "$RUNNING" 2>/dev/null
}

# Each part is a process of its own, so that no other part is lost with it, and gets
# no variables that would change its sizes. The file *.missing says why a part has no
# results, or not all; it is empty if the part is complete.
run_part() { # SCRIPT PART
	local at=$OUT/$1-$2 status=0 begin=$SECONDS LIMIT_S=$LIMIT_S
	[[ $2 != endure && $2 != short ]] || LIMIT_S=$((4 * LIMIT_S))
	local script=tests/bench/$1.bash
	[ "$1" != ssh ] || script=tests/batch/hosts/bench.bash
	echo interrupted >"$at.missing"
	[ -z "$INTERRUPTED" ] || return
	env -i PATH="$PATH" HOME="$HOME" LC_ALL=C \
		RINGFS_RELEASES="${RINGFS_RELEASES-}" ROWS="$at.rows" POINTS="$at.points" \
		timeout -k 30 $LIMIT_S "$script" "$2" >"$at.log" 2>&1 &
	RUNNING=$!
	while :; do # a signal interrupts `wait`
		wait $RUNNING
		status=$?
		kill -0 $RUNNING 2>/dev/null || break
	done
	RUNNING=
	cat "$at.log"
	echo "-- $1-$2: $((SECONDS - begin)) s, status $status"
	[ -z "$INTERRUPTED" ] || return
	case $status in
	0) : >"$at.missing" ;;
	124 | 137) echo "it took more than $LIMIT_S s" >"$at.missing" ;;
	*) echo "it failed with status $status" >"$at.missing" ;;
	esac
}

run_group() { # TITLE SCRIPT PART...
	local part
	for part in "${@:3}"; do run_part "$2" "$part"; done
}

# Print how busy the processors are, in percent. The load average would still show
# the build.
busy_percent() {
	{ head -n 1 /proc/stat && sleep 2 && head -n 1 /proc/stat; } | awk '
		{ all = -all; idle = $5 + $6 - idle; for (i = 2; i <= 9; i++) all += $i }
		END { printf "%.0f", 100 - 100 * idle / all }'
}

# ---- The page ----

# Functions of awk. 1234567.8 is 1,234,568, and a unit follows a space that does not
# break.
FORMAT='
	function number(v, tail) {
		if (v !~ /^[0-9.]+$/ || v + 0 < 100)
			return v
		v = sprintf("%.0f", v)
		for (; length(v) > 3; v = substr(v, 1, length(v) - 3))
			tail = "," substr(v, length(v) - 2) tail
		return v tail
	}
	function numbers(text, n, i, word, all) {
		n = split(text, word, " ")
		for (i = 1; i <= n; i++)
			all = all (i > 1 ? " " : "") number(word[i])
		return all
	}
	function value(v, unit) {
		return number(v) (v ~ /^[0-9.]+$/ && unit != "" ? "\302\240" unit : "")
	}'

all_rows() {
	cat "$OUT"/*.rows 2>/dev/null
}

print_headlines() {
	printf '| | ringfs | for comparison |\n|---|--:|---|\n'
	all_rows | HEADLINES=$HEADLINES awk -F '\t' "$FORMAT"'
		function find(name, k) {
			for (k = 1; k <= NR && index(rows[k], name) != 1; k++)
				;
			return rows[k]
		}
		{ rows[NR] = $0 }
		END {
			n = split(ENVIRON["HEADLINES"], lines, "\n")
			for (i = 1; i <= n; i++) {
				split(lines[i], line, "|")
				is_measured = split(find(line[1]), f, "\t")
				split(find(line[4] == "" ? line[1] : line[4]), other, "\t")
				is_compared = line[3] != "" && other[3] != ""
				printf "| %s | %s | %s |\n", line[2],
					(is_measured ? value(f[2], f[4]) : "not measured"),
					(is_compared ? value(other[3], other[4]) ": " line[3] : "")
			}
		}'
}

# Rows that compare unlike things get a mark, which is explained below their table.
print_rows() { # as a table
	awk -F '\t' "$FORMAT"'
		NR == 1 { print "| | ringfs | other | goal | result |\n|---|--:|--:|---|---|" }
		$8 != "" && !($8 in mark) { note[mark[$8] = ++n] = $8 }
		{ printf "| %s%s | %s | %s | %s | %s |\n", numbers($1),
			($8 != "" ? " (" mark[$8] ")" : ""),
			value($2, $4), value($3, $4), numbers($6),
			($7 == "MISSED" ? "**missed**" : $7) \
			($7 != "" && $5 != "" ? ": " : "") number($5) }
		END { for (i = 1; i <= n; i++) printf "\n(%d) Not alike: %s.\n", i, note[i] }'
}

print_group() { # TITLE SCRIPT PART...
	local part
	printf '\n### %s\n\n' "$1"
	for part in "${@:3}"; do cat "$OUT/$2-$part.rows" 2>/dev/null; done | print_rows
	for part in "${@:3}"; do
		[ -s "$OUT/$2-$part.missing" ] || continue
		printf '\n**The part `%s` is incomplete:** %s.\n' "$2.bash $part" \
			"$(<"$OUT/$2-$part.missing")"
		FAILED=1
	done
}

# Curves are named in the scripts, where they are measured.
# With $LINEAR, the x axis is not logarithmic, and has marks of its own.
plot() { # NAME X-LABEL Y-LABEL CURVE...
	local name=$1 x=$2 y=$3 curve lines=() marks=':xtic(1)' scale='set logscale x'
	[ -z "${LINEAR-}" ] || marks='' scale=''
	shift 3
	rm -f "tests/bench/plots/$name.svg" # no picture of an earlier run may stay
	for curve; do
		awk -F '\t' -v c="$curve" '$1 == c { print $2, $3 }' \
			"$OUT"/*.points >"$OUT/$name-${#lines[@]}" 2>/dev/null
		[ -s "$OUT/$name-${#lines[@]}" ] || return 0 # it is missing
		lines+=("'$OUT/$name-${#lines[@]}'
			using 1:2$marks with linespoints title '$curve'")
	done
	gnuplot <<-EOT || { FAILED=1 && return; }
		set terminal svg size 420,280 background '#0d1117' font 'sans-serif,12'
		set output 'tests/bench/plots/$name.svg'
		set linetype 1 lc rgb '#7ee787' lw 2 pt 7 ps 0.5
		set linetype 2 lc rgb '#79c0ff' lw 2 pt 7 ps 0.5
		set linetype 3 lc rgb '#ffa657' lw 2 pt 7 ps 0.5
		set border 3 lc rgb '#b1bac4'
		set grid ytics lc rgb '#30363d' lt 1 lw 1
		set tics nomirror textcolor rgb '#b1bac4'
		set xlabel '$x' textcolor rgb '#b1bac4'
		set ylabel '$y' textcolor rgb '#b1bac4'
		set key top left reverse Left textcolor rgb '#b1bac4'
		$scale
		unset mxtics
		set rmargin 4
		$( ((${#lines[@]} > 1)) || echo unset key)
		set yrange [0:]
		set offsets graph 0, 0, graph 0.3, 0
		plot $(IFS=, && echo "${lines[*]}" | tr '\n' ' ')
	EOT
	echo "![$y by $x](plots/$name.svg)"
}

print_curves() {
	printf '\n## How cost grows\n\n'
	plot nodes nodes microseconds "claim and finish" "the same by the floor" \
		"processor time of all nodes"
	plot keys "keys of one node" microseconds "a claim" "a write and a flush"
	plot snapshot "keys of one node" "milliseconds of a snapshot" \
		"the store is written" "callers wait"
	plot callers callers "claims per second" "in one directory" \
		"in six, on three nodes"
	plot crowd callers "jobs per second" "producers on ctl" workers \
		"producers in submit/"
	plot queues queues "jobs per second" "files in submit/" "next, and rm in owned/"
	plot backlog "waiting keys" microseconds "take and finish" "a flush"
	LINEAR=1 plot endure "thousands of jobs" MiB "resident memory" "state on disk"
}

count() { # VERDICT
	all_rows | awk -F '\t' -v v="$1" '$7 == v { n++ } END { print n + 0 }'
}

machine() {
	echo "$(nproc) processors" \
		"($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1))," \
		"$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)" \
		"GiB of memory, $(df --output=fstype build | tail -n 1), Linux $(uname -r)"
}

print_method() {
	fold -s -w 90 <<-EOT | sed 's/ $//'
		From one run of \`make bench\` on $(date -I), at $COMMIT. All nodes, and what they are compared with, share one machine: $(machine). There are three nodes unless a row says otherwise, and their network has no delay.
	EOT
}

print_profiles() {
	cat <<-'EOT'

		## Where the time goes

		These profiles cover the goals that are hardest to meet. They were recorded with
		`perf record -e cpu-clock` on three nodes that share two processors with other work,
		separately from the run above. The figures are shares of processor time.

		| work | kernel | libraries and commands | ringfs |
		|---|--:|--:|--:|
		| 64 producers write files in `submit/` | 61 % | 19 % | 20 % |
		| `true` from the top level's `recover/` | 69 % | 21 % | 10 % |
		| `true` from a queue | 67 % | 23 % | 10 % |
		| `map` with `gzip` and `wc` | 75 % | 22 % | 3 % |
		| `submit --jsonl` with notes of 2,000 bytes | 51 % | 37 % | 12 % |
		| `retry` of a queue, daemons only | 16 % | 44 % | 40 % |
		| `queue --remove`, daemons only | 18 % | 40 % | 42 % |

		- **Files in `submit/`.** A job takes six FUSE requests. The kernel locks the directory
		  for two of them, so producers pass one at a time. Each close also inspects its process
		  in `/proc` (5 % of the time) and waits for a commit, so that a job never runs with an
		  incomplete note. With many producers, a request waits up to 5 ms to share its commit.
		  Threads of one process share a scan of their descriptors. The processors are idle for
		  about a fifth of the time. Records on `ctl` take two requests and no lock.
		- **A producer with many descriptors.** Each close reads all of the process's links in
		  `/proc/PID/fd`, which takes the kernel about 4 us each. A helper thread does that, so only
		  the producer waits. From Linux 6.2 on, a process with more than 1,024 is not scanned.
		- **The commits of one file.** The write needs a commit, because bash ignores errors from
		  close. The close needs one to mark the note as complete. The kernel reports only
		  afterwards that this was the last close, so offering the job is a third commit. In a
		  series of files, it is shared with the next write.
		- **Records on `ctl`.** More than half of the daemons' time is spent in the kernel and the
		  C library. Unlike ringfs, NATS does not wait for a flush.
		- **Short commands at the top level.** `true` itself uses 30 % of the time. A key
		  costs the worker about 12 FUSE requests, and its inotify events cost about 9. The
		  kernel switches between threads 65 times for each key, and 4 times under xargs.
		  There are about 4 commits for 10 keys, and each is flushed on three nodes. Reserving more
		  keys in advance would save commits, but they count as failed if their node dies.
		  The processors are idle for about an eighth of the run.
		- **Short commands from a queue.** `true` itself uses half of the time; `sh`, `gzip`
		  and `wc` use 79 %. The processors are idle for 5 % and 12 % of these runs.
		  A key costs fewer than three FUSE requests and about a quarter of a commit.
		  Reporting results less often would save commits, but more finished commands would run
		  again after a worker is killed.
		- **Large notes with `submit --jsonl`.** Three nodes each write every note to their log
		  and their store. Two fifths of the kernel's share is clearing new pages. The C library
		  takes 18 %, mostly for copies, encryption 9 %, and SQLite 7 %. The processors are idle
		  for about a fifth of the time: the client checks all lines first, and then sends one
		  batch at a time.
		- **`sync` on a follower during a bulk change.** The follower must first apply all earlier
		  commits, and the leader does not slow down for it. During `retry` and `queue --remove`,
		  the three event loops take three fifths of the daemons' time, and the threads that write
		  the stores a third or more. All six share two processors with `sync`, which has a lower
		  priority. The largest single cost, about a tenth, is finding keys by their ids.
		- **Memory per key.** Every key has 16 bytes for its group, its submitter and the user who
		  is charged for its memory, even if they are unused. A history takes at least 112 bytes
		  more. Claimed keys share the history of a restart, but only until they change again.
		- **A node that neither votes nor works.** Its cost comes from wake-ups. Each includes a
		  flush, and finds the caches cold because 50 nodes share two processors.
		- **Starting a node.** Half of the time reads the store. The other half builds hash tables
		  and heaps on one processor, and mostly waits for memory.
		- **A million keys.** A caller waits for about five iterations of the event loop. Longer
		  waits usually coincide with slow flushes. Two steps still block the loop until they are
		  complete: listing the keys of a store received from another node, and applying a
		  follower's backlog when it becomes the leader or two changes of voters overlap.
	EOT
}

print_page() {
	printf '# Figures\n\n'
	print_headlines
	echo
	print_method
	cat <<-EOT
		Other programs used $BUSY % of the processors before the run, which took $(((SECONDS + 30) / 60)) minutes.
		On real machines, add the network's round trip to each change. Times depend most of all
		on how long the disk takes to flush.

		## All figures

		Goals met: $(count met). Goals missed: $(count MISSED). Each part ran once, with the repetitions that
		its script fixes, and none was measured again.

		"Other" is what ringfs is compared with in the same run; the goal names it. The number in
		"result" is the ratio that the goal is about; without a goal it is ringfs divided by the
		other. "The floor" (floor.c) is a bare FUSE file system whose changes are on the disks of
		two out of three servers, and "a bare FUSE loop" (bare.c) serves a fixed table. Both have
		the mount options and cache timeouts of ringfs, and neither checks permissions. etcd
		$(etcd --version | sed -n 's/^etcd Version: //p') has three members with its defaults, and a client in C (etcd.c) unless a row names
		etcdctl.

		Jobs have notes of 100 bytes, and one client in C (crowd.c) serves all queues. NATS
		$(nats-server -v | sed 's/.* v//') has three servers with their defaults, and a work queue in files with three
		replicas. $(beanstalkd -v) has its log on the same disk. "Slow disk" adds 3 ms to each
		flush. "Slow link" delays each frame between two servers by 1 ms in each direction, in a
		program that shares the processors.

		Beside an operation on a million keys, another process claims and finishes a key every
		20 ms; "claim" is its longest wait, and "other" that of a third process, which only writes
		and flushes a file on the same disk. "Turn" is the longest processor time of one turn of
		any node's loop, which no disk prolongs. The five million jobs have notes of 500 bytes,
		and come 10,000 at a time, beside a cron job of every 5 seconds and a long job that writes
		two checkpoints a second. The hosts for ssh are network namespaces with OpenSSH.
	EOT
	each_group print_group
	print_curves
	print_profiles
	cat <<-EOT

		## Repeat it

		    make bench                       # as root: all parts, and this page
		    make bench-quick                 # ten ratios, beside those in quick.tsv
		    tests/bench/cluster.bash kill    # one part, which writes no page

		\`make bench\` installs Debian's etcd, serf, nats-server, beanstalkd, parallel and gnuplot,
		and turns off the services that come with those that were missing. It builds release
		$BESIDE from the history.
	EOT
}

print_readme() {
	sed '/^<!-- figures/q' README.md
	echo
	print_headlines
	echo
	print_method
	echo
	sed -n '/^<!-- end of figures/,$p' README.md
}

(($# == 0)) || {
	echo "usage: tests/bench/page.bash" >&2
	exit 64
}
fs/packaging/deps bench || exit
BESIDE=$(. tests/bench/rows.bash && echo "$BESIDE")
RINGFS_RELEASE_OPT=-O2 tests/compat/release.bash "$BESIDE" >/dev/null # not on a part's time
SECONDS=0
BUSY=$(busy_percent)
trap interrupt INT TERM HUP
rm -rf "$OUT"
mkdir -p "$OUT"
each_group run_group >&2
print_page >"$OUT/page" && mv "$OUT/page" "$PAGE"
print_readme >"$OUT/readme" && mv "$OUT/readme" README.md
echo "$PAGE: $(count met) goals met, $(count MISSED) missed, in $((SECONDS / 60)) minutes"
((FAILED == 0)) || {
	echo "bench: parts are missing; the page says which" >&2
	exit 1
}
