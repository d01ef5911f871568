# SPDX-License-Identifier: MIT
"""Usage: replace_in_memory.py PID OLD NEW

Simulates bad memory: replaces a string in a stopped process by one of the same length.
"""
import re
import sys

REGION_MAX = 100 << 20  # a sanitizer's shadow memory is larger
pid, old, new = sys.argv[1:]

with open(f"/proc/{pid}/maps", "rb") as maps, open(f"/proc/{pid}/mem", "r+b", 0) as memory:
    for line in maps:
        addresses, rights = line.split()[:2]
        start, end = (int(address, 16) for address in addresses.split(b"-"))
        if rights != b"rw-p" or end - start > REGION_MAX:
            continue
        memory.seek(start)
        for found in re.finditer(old.encode(), memory.read(end - start)):
            memory.seek(start + found.start())
            memory.write(new.encode())
