#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Usage: former_records.py STATE KIND N_MACHINES [N_RECORDS]

Adds what former machines have left behind to the state of a stopped node, which is much
cheaper than running them. With the KIND model or events, the records of each machine are
removals; with traits, they are metadata. The formats are those of gossip/disk/records.c.
"""
import ctypes
import os
import sqlite3
import struct
import sys

LIFE = 1 << 32
xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
xxh3.restype, xxh3.argtypes = ctypes.c_int64, [ctypes.c_char_p, ctypes.c_size_t]


def checksum(kind, member, version, rest):
    row = kind.encode() + b"\0" + member + struct.pack("<QQ", LIFE, version) + rest
    return xxh3(row, len(row))


def add_record(db, kind, member, version, number):
    is_deleted, name, stamp = kind != "traits", str(number), struct.pack("<Q", number)
    head = {"model": stamp + bytes(8), "events": stamp + bytes(5), "traits": b""}[kind]
    head += bytes([len(name)])
    rest = bytes([is_deleted, len(head)]) + head + name.encode()
    db.execute("INSERT INTO records VALUES (NULL, ?, ?, ?, ?, ?, ?, x'', ?, ?)",
               (kind, member.hex(), LIFE, version, is_deleted, name, head,
                checksum(kind, member, version, rest)))


def add_machine(db, kind, index, n_records):
    member, versions = os.urandom(16), (n_records, 0, n_records)
    db.execute("INSERT INTO lives VALUES (?, ?, ?, ?, ?, ?, ?)",
               (kind, member.hex(), LIFE, *versions,
                checksum(kind, member, 0, struct.pack("<3Q", *versions))))
    for version in range(1, n_records + 1):
        add_record(db, kind, member, version, index * n_records + version)


def main(state, kind, n_machines, n_records=1):
    with sqlite3.connect(f"{state}/gossip/records.db") as db:
        for index in range(int(n_machines)):
            add_machine(db, kind, index, int(n_records))


if __name__ == "__main__":
    main(*sys.argv[1:])
