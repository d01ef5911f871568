/* SPDX-License-Identifier: MIT */
/* Simulates a bug in the state machine. Loaded by LD_PRELOAD, it kills the process
 * when that applies a log entry with the note in RINGFS_FATAL_NOTE.
 *
 * The state machine hashes each note that it stores. Other code hashes a note only
 * as a part of an entry, so the entry is replicated and committed as usual. */
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

static const char *fatal_note;
static XXH64_hash_t (*real_hash)(const void *, size_t, XXH64_hash_t);

__attribute__((constructor)) static void init(void)
{
	fatal_note = getenv("RINGFS_FATAL_NOTE");
	*(void **)&real_hash = dlsym(RTLD_NEXT, "XXH3_64bits_withSeed");
}

XXH64_hash_t XXH3_64bits_withSeed(const void *data, size_t len,
				  XXH64_hash_t seed)
{
	if (fatal_note != NULL && len == strlen(fatal_note) &&
	    memcmp(data, fatal_note, len) == 0)
		raise(SIGKILL);
	return real_hash(data, len, seed);
}
