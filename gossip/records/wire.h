/* SPDX-License-Identifier: MIT */
/* The wire format of scuttlebutt. A message is checked completely before
 * any part of it takes effect: an invalid one changes nothing (D9).
 * Integers are little-endian.
 *
 *	header of every message: SB_HEADER_BYTES
 *	 0  version   1   SB_VERSION
 *	 1  kind      1   enum sb_kind
 *	 2  channel   1   which instance: struct sb_class
 *	 3  flags     1   enum sb_flag; unknown ones are ignored
 *	 4  epoch     4   of a digest: the answer repeats it
 *	                  of a delta: that of the digest that it answers
 *	 8  vector    8   hash of the sender's versions
 *	16  content   8   hash of the sender's records
 *
 *	hello: the header alone
 *
 *	digest: header, then an entry for each source
 *	 0  id       16   source
 *	16  life      8   bit 63: it has no records, and is not in the vector
 *	24  gc        8
 *	32  max       8
 *
 *	news: the same, with recently changed sources only: a hello with hints
 *
 *	part: the same, with the sources that may differ. If the vector of all
 *	other sources is the same at the receiver, this is as good as a digest
 *
 *	delta: header, then sections, each
 *	 0  id       16   source
 *	16  life      8
 *	24  gc        8
 *	32  from      8   the sender's live records in (from, to]
 *	40  to        8
 *	48  n         4   how many
 *	    and n records by rising version
 *	 0  version   8
 *	 8  flags     1   1: tombstone; other bits make the message invalid
 *	 9  length    4   at most SB_BODY_MAX
 *	13  body */
#ifndef GOSSIP_RECORDS_WIRE_H
#define GOSSIP_RECORDS_WIRE_H

#include "gossip/base/bytes.h"
#include "gossip/records/scuttlebutt.h"

#define SB_VERSION	 1
#define SB_ENTRY_BYTES	 40
#define SB_SECTION_BYTES 52
#define SB_RECORD_BYTES	 13

enum sb_kind {
	SB_HELLO = 1, /* asks whether the receiver agrees */
	SB_DIGEST,    /* versions of all sources that the sender has */
	SB_DELTA,     /* records that the receiver lacks */
	SB_NEWS,      /* a hello that lists recent changes */
	SB_PART,      /* versions of sources that may differ */
};

enum sb_flag {
	SB_ANSWER = 1, /* on a digest: it answers one of the receiver's */
	SB_MORE = 2,   /* on a delta: there is more, ask again */
	SB_WALKS = 4,  /* on a digest: the sender walks; answer when it
		       * is through */
	SB_RESETS = 8, /* reserved: releases up to 1.7.0 send it */
	SB_AGAIN = 16, /* on a part or digest: the receiver's did not suffice */
	SB_NEW = 32,   /* on a digest: also send the sources without records */
	SB_STALE = 64, /* the sender has not caught up since its start */
};

struct sb_header {
	uint8_t kind, channel, flags;
	uint32_t epoch;
	uint64_t vector, content;
};

#define SB_SILENT (1ull << 63) /* bit of a life: the source has no records */

struct sb_entry {
	struct gossip_id id;
	uint64_t life, gc, max;
};

struct sb_section {
	struct gossip_id id;
	uint64_t life, gc, from, to;
	uint32_t n;
};

struct sb_item {
	uint64_t version;
	bool is_tomb;
	uint32_t len;
	const uint8_t *body; /* borrowed */
};

/* Decode the header and check the whole message. in is left behind the header.
 *
 * 0; -EPROTONOSUPPORT: an unknown version; -EBADMSG. */
int sb_wire_decode(struct bytes_in *in, struct sb_header *header);
/* Read the next element of a checked message; false at the end. */
bool sb_wire_entry(struct bytes_in *in, struct sb_entry *entry);
bool sb_wire_section(struct bytes_in *in, struct sb_section *section);
void sb_wire_item(struct bytes_in *in, struct sb_item *item);

void sb_wire_put_header(struct bytes_out *out, const struct sb_header *h);
void sb_wire_patch_flags(struct bytes_out *message, uint8_t flags);
void sb_wire_put_entry(struct bytes_out *out, const struct sb_entry *e);
void sb_wire_put_section(struct bytes_out *out, const struct sb_section *s);
void sb_wire_patch_section(struct bytes_out *out, size_t at,
			   const struct sb_section *s);
/* Write the whole record, or nothing and return false if there is no room. */
bool sb_wire_put_record(struct bytes_out *out, const struct sb_record *r);

#endif
