# SPDX-License-Identifier: MIT
# Helpers for tests of `ringfs migrate`. Load this file after helper.bash,
# hosts.bash and cluster.bash; the working directory is the test's.
# shellcheck shell=bash

# Print a line for each key, with what both releases show in the same way:
# name, time of the claim, user, checksum of the note, then state, token,
# holder and reason. A key that is recovered while it is open must be opened again.
listing() { # ID
	python3 - "$(mnt "$1")/keys" <<-'EOF'
		import errno, os, sys, zlib
		os.chdir(sys.argv[1])
		for name in sorted(os.listdir()):
		    def fact(word):
		        try:
		            return os.getxattr(name, "user.ring." + word).decode()
		        except OSError:
		            return "-"
		    def note():
		        token = fact("token")
		        try:
		            with open(name, "rb") as file:
		                return file.read()
		        except OSError as error:
		            if error.errno != errno.ESTALE or fact("token") == token:
		                raise
		            return note()
		    print(name.replace(" ", "_"), fact("claimed"), os.stat(name).st_uid,
		          zlib.crc32(note()), *map(fact, ("state", "token", "holder", "reason")))
	EOF
}

# Compare the keys of a node with the file `listing`. A key that was taken is reserved for some
# seconds after the restart, and is then offered with a new token.
matches_listing() { # ID
	# shellcheck disable=SC2016 # a program for awk
	local masked='$NF == "restart" { $6 = "-" } 1'
	listing "$1" | awk "$masked" | diff -u <(awk "$masked" listing) -
}

# Keep of a listing what does not depend on the order in which nodes come up.
lasting() {
	awk '{ print $1, $2, $3, $4, $5 == "parked" ? $6 : "" }' "$@"
}

sums() { # DIR: of all files but the lock
	(cd "$1" && find . -type f ! -name lock -print0 | sort -z | xargs -0 cksum)
}

migrate() { # ID...
	local id
	for id; do ringfs migrate --state "$id/state" >/dev/null; done
}
