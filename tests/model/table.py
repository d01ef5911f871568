#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Usage: table.py

Read the rows of table.md. As a program, print those that ringfs-tree(5) shows.
"""
from dataclasses import dataclass
from pathlib import Path

WORKING = {"locked", "taken", "running"}
OWNED = WORKING | {"open", "held"}
STATES = OWNED | {"none", "offered", "delayed", "parked", "done"}
FAILED = {"failed", "crashed"}  # last only until the rows of a failure are applied
GROUPS = {"working": WORKING, "owned": OWNED, "any": STATES}


@dataclass(frozen=True, eq=False)
class Row:
    line: int
    cells: tuple  # call, state, condition, result and next state, as they are written
    is_in_manual: bool
    call: str
    states: frozenset
    conditions: frozenset
    results: frozenset  # names of errors, or "ok"
    effects: tuple

    def __str__(self):
        return f"table.md:{self.line}: " + " | ".join(self.cells)


def words(cell, separator=", "):
    return [word.strip("`") for word in cell.split(separator) if word]


def parse_row(number, line):
    mark, *cells = (cell.strip() for cell in line.strip().strip("|").split("|"))
    call, state, condition, result, effect = cells
    states = frozenset().union(*(GROUPS.get(word, {word}) for word in words(state)))
    assert states <= STATES | FAILED, f"table.md:{number}: unknown state"
    return Row(number, tuple(cells), mark == "*", call.strip("`"), states,
               frozenset(words(condition, " and ")), frozenset(words(result, " or ") or ["ok"]),
               tuple(words(effect)))


def read_rows():
    lines = Path(__file__).with_name("table.md").read_text().splitlines()
    return [parse_row(number, line) for number, line in enumerate(lines, 1)
            if line.startswith("| ") and "| next state |" not in line]


ROWS = read_rows()

if __name__ == "__main__":
    print("| call or event | state | condition | outcome |\n|---|---|---|---|")
    for row in ROWS:
        call, state, condition, result, effect = row.cells
        if row.is_in_manual:
            outcome = result or effect or "no change"
            print(f"| {call} | {state} | {condition} | {outcome} |".replace("|  |", "| |"))
