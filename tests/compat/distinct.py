#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Choose the shell tests of a release that differ from today's.

Usage: distinct.py TREE LISTED CURRENT_TREE <FILES

TREE has the sources of the release, LISTED is its suite-RELEASE.tsv, and CURRENT_TREE
has today's sources. Standard input names the release's bats files,
relative to TREE/tests. The output has a line "FILE<tab>NAME" for each chosen test.

A test is made of pieces: its own text, the shell functions that it calls, the lines of
those files that are outside any function, and the scripts and pages that it names. A piece
is new if CURRENT_TREE lacks its text, in whichever file and under whichever title.
A test is chosen if

- its own text is new,
- it names a new script or page itself, since those are programs written for the release, or
- it uses a new piece that no test chosen so far uses.
"""
import re
import sys
from collections import namedtuple
from pathlib import Path

Piece = namedtuple("Piece", "name text")
Script = namedtuple("Script", "tests functions others loads")

HEAD = re.compile(r'@test "(.*)" \{$|([\w-]+)\(\) [{(]')
# Bats calls these for every test.
IMPLICIT = {"setup", "teardown", "setup_file", "teardown_file"}
DATA = ("README.md", "man/*.md", "man/examples/*", "tests/**/*.py", "tests/**/*.sh")


def parse(path):
    script = Script([], [], [], [])
    lines = iter(line for line in path.read_text(errors="replace").splitlines()
                 if line.strip() and not line.lstrip().startswith("#"))
    for line in lines:
        head = HEAD.match(line)
        if line.startswith("load "):
            script.loads.append((path.parent / f"{line[5:]}.bash").resolve())
        elif not head:
            script.others.append(Piece("setup", line))
        else:
            body = ["@test {" if head[1] else line.split(" # ")[0]]
            while body[-1] not in ("}", ")") and not body[0].endswith("; }"):
                body.append(next(lines, "}"))
            pieces = script.tests if head[1] else script.functions
            pieces.append(Piece(head[1] or head[2], "\n".join(body)))
    return script


class Tree:
    def __init__(self, top):
        top = Path(top).resolve()
        self.tests = top / "tests"
        self.scripts = {path: parse(path) for path in self.tests.glob("**/*.ba[ts][sh]")}
        self.data = [Piece(path.name.removesuffix(".md"), path.read_text(errors="replace"))
                     for pattern in DATA for path in top.glob(pattern)]

    def texts(self):
        yield from (piece.text for piece in self.data)
        for script in self.scripts.values():
            yield from (piece.text for piece in script.tests + script.functions + script.others)

    def data_named_in(self, text):
        return {piece for piece in self.data if piece.name in text}

    def pieces_used(self, script, test):
        """Follow the words of a test through the functions that its file can call."""
        by_name = {}
        for source in [script] + [self.scripts[path] for path in script.loads]:
            for piece in source.functions + source.others:
                by_name.setdefault(piece.name, []).append(piece)
        used, words = set(), IMPLICIT | set(re.findall(r"[\w-]+", test.text))
        while words:
            for piece in by_name.pop(words.pop(), []):
                used |= {piece} | self.data_named_in(piece.text)
                words |= set(re.findall(r"[\w-]+", piece.text))
        return used


def choose(tree, files, listed, known):
    chosen, covered, optional = [], set(), []
    for file in files:
        script = tree.scripts[tree.tests / file]
        for test in script.tests:
            own = {test} | tree.data_named_in(test.text)
            new = {p for p in tree.pieces_used(script, test) if p.text not in known}
            # A test that is expected to fail may end before it reaches its helpers.
            if (file, test.name) in listed:
                new = set()
            if any(piece.text not in known for piece in own):
                chosen.append((file, test.name))
                covered |= new
            else:
                optional.append((file, test.name, new))
    for file, name, new in optional:
        if new - covered:
            chosen.append((file, name))
            covered |= new
    return chosen


def main(top, listed_path, current):
    known = set(Tree(current).texts())
    listed = {tuple(line.split("\t")[:2]) for line in Path(listed_path).read_text().splitlines()}
    for file, name in choose(Tree(top), sys.stdin.read().split(), listed, known):
        print(file, name, sep="\t")


if __name__ == "__main__":
    main(*sys.argv[1:])
