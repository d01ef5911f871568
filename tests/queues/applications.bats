#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Applications without a library: the examples in Python and Node.js, and what a
# session gives to a worker that has an event loop and no attributes.
load ../helper

local_setup() {
	need fuse python3 node
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	export RINGFS=$M TEXTS=$PWD/texts
	Q=$M/queues/words
	mkdir texts
	retry_on EPROTONOSUPPORT,EROFS mkdir "$Q"
	PY=(python3 "$ROOT/man/examples/words.py")
	JS=(node "$ROOT/man/examples/words.mjs")
}

has() { # WORD N
	[ "$(cat "$Q/status/$1")" = "$2" ]
}

# Reads records from descriptor 8 until one begins with WORD, and prints that.
hear() { # WORD
	local line
	while IFS= read -r -u 8 line; do
		[[ $line != "$1 "* ]] || break
	done
	echo "$line"
}

@test "Python and Node.js callers get results and exceptions from workers in either language" {
	ringfs queue words attempts=1
	yes 'four short words here' | head -n 50000 >large
	(($(wc -c <large) > 1000000))
	for language in PY JS; do
		local -n worker=$language
		spawn "${worker[@]}" work
		pid=$!
		run -0 "${PY[@]}" ask "py-$language" <large
		output_is <<<200000
		run -0 "${JS[@]}" ask "js-$language ü" <large
		output_is <<<200000
		run -1 "${PY[@]}" ask "py-empty-$language" </dev/null
		[[ $output == "py-empty-$language: "*"Error: the text is empty" ]]
		run -1 "${JS[@]}" ask "js-empty-$language" </dev/null
		[[ $output == "js-empty-$language: "*"Error: the text is empty" ]]
		kill $pid
		wait $pid || true
		wait_for 10 has workers 0
	done
	# A job that is known is not submitted again, and leaves nothing behind.
	run -0 "${PY[@]}" ask py-JS <<<other
	output_is <<<200000
	run -0 "${JS[@]}" ask py-JS <<<other
	output_is <<<200000
	# Neither does a name that is no key.
	for key in .hidden a/b ../ctl; do
		run -1 "${PY[@]}" ask "$key" <<<other
		[[ $output == *'a key is a file name'* ]]
		run -1 "${JS[@]}" ask "$key" <<<other
		[[ $output == *'a key is a file name'* ]]
	done
	[ "$(find texts -type f | wc -l)" = 8 ]
}

@test "a worker in Node.js waits for 16 keys, and can still read files and exit" {
	UV_THREADPOOL_SIZE=1 spawn "${JS[@]}" work 16
	pid=$!
	wait_for 10 has workers 16
	run -0 "${JS[@]}" ask one <<<'two words'
	output_is <<<2
	wait_for 10 has workers 16
	kill $pid
	wait $pid
	wait_for 10 has workers 0
}

@test "a producer that fails in the middle of its note has submitted nothing" {
	cat >half.py <<-'EOT'
		import json, runpy, sys
		def half(job, note):
		    note.write('{"text": ')
		    note.flush()
		    raise MemoryError
		json.dump = half
		runpy.run_path(sys.argv.pop(1))
	EOT
	run -1 python3 half.py "${PY[1]}" ask half <<<text
	[[ $output == *MemoryError ]]
	cat >half.cjs <<-'EOT'
		const fs = require('fs');
		fs.promises.writeFile = async (path) => {
			fs.writeFileSync(path, '{"text": ');
			throw new Error('half');
		};
		require('module').syncBuiltinESMExports();
	EOT
	run -1 node -r ./half.cjs "${JS[1]}" ask half <<<text
	output_is <<<half
	sync "$Q/status"
	[ -z "$(ls -A "$Q/keys")$(ls -A "$Q/submit")" ]
}

@test "a nonblocking session gets an inotify event for a new record, even if no key has changed" {
	run -0 timeout 100 node -e '
		const fs = require("fs"), { O_RDWR, O_NONBLOCK } = fs.constants;
		const fd = fs.openSync(process.argv[1] + "/ctl", O_RDWR | O_NONBLOCK);
		const bytes = Buffer.alloc(4096);
		fs.watch(process.argv[1] + "/status", () => {
			try {
				const text = bytes.toString("utf8", 0, fs.readSync(fd, bytes));
				if (text.includes("counts ")) process.exit();
				if (text.includes("policy ")) fs.writeSync(fd, "count\n");
			} catch (error) {
				if (error.code !== "EAGAIN") throw error;
			}
		});
		fs.writeSync(fd, "worker\n");' "$Q"
}

@test "a session can write the note of its own key and postpone it, but cannot change other keys" {
	ringfs submit -Q words --note old k
	exec 8<>"$Q/ctl"
	printf 'worker\nwant n=1:1\n' >&8
	local token
	token=$(hear key | grep -o ' token=[0-9:]*')
	echo "begin$token" >&8
	echo "note token=3:999 note=3:bad" >&8
	[ "$(hear saved)" = 'saved token=3:999 errno=1:2' ]
	printf 'note%s note=65537:%065537d\n' "$token" 0 >&8
	[ "$(hear saved)" = "saved$token errno=2:27" ]
	echo "set$token at=4:soon" >&8
	[ "$(hear saved)" = "saved$token errno=2:22" ]
	[ "$(cat "$Q/keys/k")" = old ]

	echo "note$token note=3:new" >&8
	[ "$(hear saved)" = "saved$token errno=1:0" ]
	echo "set$token at=3:+1h" >&8
	[ "$(hear saved)" = "saved$token errno=1:0" ]
	echo "give$token" >&8
	[ "$(hear 'done')" = "done$token errno=1:0" ]
	exec 8>&-
	[ "$(cat "$Q/keys/k")" = new ]
	has delayed 1
	[ "$(getfattr --only-values -n user.ring.attempts "$Q/keys/k" 2>/dev/null)" = 0 ]
}
