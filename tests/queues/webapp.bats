#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The jobs of a web application on three nodes, as ringfs-guide(7) describes
# them: mails by workers in plain Python, thumbnails by workers in shell. Order,
# limit, rate, pause and delay must hold while workers and nodes are killed.
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse python3 getfattr
	cd "$BATS_TEST_TMPDIR" || return
	declare -gA WORKERS=()
	# Each job leaves "TOKEN KEY SINCE RUNNING": the token gives the order of
	# the takes, and the last two are what the log says at its start.
	cat >mail.py <<-'EOT'
		import os, sys
		log = open(sys.argv[2], "a", buffering=1)
		os.chdir(sys.argv[1])
		while True:
		    try:
		        with open("next", "r+") as job:
		            fact = lambda name: os.getxattr(job.fileno(), "user.ring." + name).decode()
		            key = fact("key")
		            running = open("status/running").read().strip()
		            log.write(f"{fact('token')} {key} {fact('since')} {running}\n")
		            os.rename("owned/" + key, "done/" + key)
		    except OSError:
		        if not os.path.exists("next"):
		            break
	EOT
	cat >thumb.sh <<-'EOT'
		cd "$1" || exit
		while { k=$(getfattr --only-values -n user.ring.key /dev/fd/3)
			echo "$k $(date +%s)" >>"$2" && mv "owned/$k" done/; :; } 3<>next; do :; done
	EOT
	: >mails
	: >thumbs
	cluster 3
}

local_teardown() {
	local pid
	for pid in "${WORKERS[@]}"; do
		kill -KILL "$pid" 2>/dev/null || true
		wait "$pid" 2>/dev/null || true
	done
}

at() { # ID VERB ARG...
	RINGFS=$(mnt "$1") ringfs "${@:2}"
}

count() { # ID QUEUE WORD
	cat "$(mnt "$1")/queues/$2/status/$3"
}

has() { # ID QUEUE WORD N
	[ "$(count "$1" "$2" "$3")" = "$4" ]
}

mail_worker() { # ID NAME
	spawn python3 mail.py "$(mnt "$1")/queues/mail" "$PWD/mails"
	WORKERS[$2]=$!
}

thumb_worker() { # ID
	spawn sh thumb.sh "$(mnt "$1")/queues/thumbs" "$PWD/thumbs" 2>/dev/null
	WORKERS[thumb-$1]=$!
}

sent_more() { # N: than that
	(($(wc -l <mails) > $1))
}

goes_on() {
	wait_for 30 sent_more $(($(wc -l <mails) + 20))
}

# Pause the mails, and wait until none runs any more.
settle() { # ID
	wait_for 30 at "$1" queue mail paused=1
	wait_for 30 has "$1" mail running 0
}

# bats test_tags=timed
@test "order, limit, rate, pause and delay hold while a worker, a node and the leader are killed" {
	local id first follower third
	first=$(leader n1)
	read -r follower third < <(others 3 "$first" | xargs)
	at n1 queue mail paused=1 limit=2 rate=100/s attempts=0 backoff=0
	seq -f 'm%05g' 50000 | at n2 submit -Q mail -
	at n3 submit -Q mail --at +1d --priority 9 tomorrow
	at n3 queue thumbs attempts=0
	for id in n1 n2 n3; do
		wait_for 10 has $id mail delayed 1
		wait_for 10 has $id thumbs workers 0
		mail_worker $id $id-a
		mail_worker $id $id-b
	done
	wait_for 20 has n1 mail workers 6

	# The backlog of mails holds up no thumbnail, and the pause holds.
	thumb_worker "$third"
	echo cat.jpg >"$(mnt n1)/queues/thumbs/submit/cat"
	wait_for 10 grep -q '^cat ' thumbs
	[ ! -s mails ]

	at n1 queue mail paused=0
	goes_on
	kill -KILL "${WORKERS[$third-a]}"
	goes_on
	crash_node "$follower"
	goes_on
	back "${follower#n}"
	wait_for 30 is_ok "$follower"
	mail_worker "$follower" "$follower-c"
	local due=$((EPOCHSECONDS + 3))
	insist at "$third" submit -Q thumbs --at "@$due" later
	crash_node "$first"
	goes_on
	wait_for 30 grep -q '^later ' thumbs
	(($(awk '$1 == "later" { print $2; exit }' thumbs) >= due))

	# The urgent mail is the very next one, before some 49,000 others.
	settle "$third"
	local n_before
	n_before=$(wc -l <mails)
	insist at "$follower" submit -Q mail --priority 1 urgent
	wait_for 30 at "$third" queue mail paused=0
	goes_on
	settle "$third"
	[ "$(tail -n +$((n_before + 1)) mails | sort -n | awk '{ print $2; exit }')" = urgent ]

	# A key comes out of order only if its first worker died before the line. The
	# seconds of the wall clock are not exactly those of the log: allow one more.
	sort -n mails | awk '
		$2 == "tomorrow" { print "too early"; exit 1 }
		$4 > 2 { print "over the limit: " $0; exit 1 }
		++per_second[int($3)] > 101 { print "over the rate: " $0; exit 1 }
		$2 ~ /^m/ && !seen[$2]++ { late += $2 < last; if ($2 > last) last = $2 }
		END { if (late > 6) { print late " out of order"; exit 1 } }'
	# No mail is lost: each has been sent, or still waits.
	wait_for 30 accounted_for "$third"
}

accounted_for() { # ID
	local q
	q=$(mnt "$1")/queues/mail
	(($(count "$1" mail waiting) + $(count "$1" mail "done") == 50001)) &&
		[ -z "$(comm -23 <(ls "$q/done") <(cut -d' ' -f2 mails | sort -u))" ]
}
