#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Compare the results of a release's tests with the failures that are expected.

Usage: verdict.py FOLDER LISTED

FOLDER is where suite.bash has run the tests, and LISTED is suite-RELEASE.tsv. The status is 0
if each chosen test has a result, and exactly the listed ones have failed, at their assertions.
"""
import re
import sys
from collections import Counter, defaultdict, namedtuple
from pathlib import Path

Result = namedtuple("Result", "has_passed directive output")

KINDS = ("corrected: ", "default: ", "incompatible: ", "internal: ", "sentence: ", "widened: ")
RESULT = re.compile(r"^(ok|not ok) \d+ (.*?)(?: in -?\d+ms)?(?: # (skip|timeout).*)?\n((?:#.*\n)*)",
                    re.MULTILINE)
TRACE = re.compile(r"# \((?:.*,\n)*.*\)\n")
FRAME = re.compile(r"in (?:test )?file (\S+), line (\d+)")


def lines_of(path):
    return path.read_text(errors="replace").split("\n")


def line_of_test(tests, file, title):
    """Return the number of the test's first line, or None."""
    lines = lines_of(tests / file) if (tests / file).is_file() else []
    return next((n for n, line in enumerate(lines, 1) if line.startswith(f'@test "{title}" ')), None)


def read_rows(path, tests):
    """Return the expected assertion for each (file, title)."""
    rows = {}
    for number, line in enumerate(lines_of(path), 1):
        if not line or line.startswith("#"):
            continue
        row = line.split("\t")
        if len(row) != 4 or not row[3].startswith(KINDS):
            sys.exit(f"{path}:{number}: expected FILE, TITLE, ASSERTION and 'KIND: reason'")
        if (row[0], row[1]) in rows or not line_of_test(tests, row[0], row[1]):
            sys.exit(f"{path}:{number}: this test does not exist, or is listed twice")
        rows[row[0], row[1]] = row[2]
    return rows


def read_results(folder, files):
    """Return the results for each (file, title), and for hooks such as teardown_file."""
    results = defaultdict(list)
    for file in files:
        for log in folder.glob(f"logs/*/{file.replace('/', '-')}.*.log"):
            for word, title, directive, output in RESULT.findall(log.read_text(errors="replace")):
                results[file, title].append(Result(word == "ok", directive, output))
    return results


def assertion_of(tests, test, result):
    """Describe where a test has failed: "+LINE COMMAND > COMMAND IN THAT FUNCTION ...", or None."""
    trace = TRACE.match(result.output)
    if not trace:
        return None
    frames = [(tests / file, int(line)) for file, line in reversed(FRAME.findall(trace[0]))]
    # The inside of run, wait_for, fail and the like adds nothing.
    frames[1:] = [(file, line) for file, line in frames[1:] if file.name != "helper.bash"]
    text = " > ".join(" ".join(lines_of(file)[line - 1].split()) for file, line in frames)
    if frames[0][0] == tests / test[0]:
        text = f"{frames[0][1] - (line_of_test(tests, *test) or 0):+} {text}"
    return f"{text} (timeout)" if result.directive == "timeout" else text


def report(test, problem, details=""):
    print(f"not ok - {test[0]}: {test[1]}: {problem}\n{details}", end="")
    return "wrong"


def judge(tests, test, result, expected):
    if result is None:
        return report(test, "it has no result")
    if result.directive == "skip":
        return "skipped"
    if result.has_passed:
        return "passed" if expected is None else report(test, "it is listed, but passes")
    assertion = assertion_of(tests, test, result)
    if assertion is None:
        return report(test, "it fails, and bats does not say where", result.output)
    if assertion == expected:
        return "failed as listed"
    problem = "it fails" if expected is None else f"it fails, but not at: {expected}"
    return report(test, problem, f"{result.output}row: {test[0]}\t{test[1]}\t{assertion}\n")


def main(folder, listed):
    tests = folder / "tree/tests"
    rows = read_rows(listed, tests)
    chosen = {tuple(line.split("\t")) for line in lines_of(folder / "chosen") if line}
    results = read_results(folder, {file for file, _ in chosen})
    counts = Counter(judge(tests, test, result, rows.get(test))
                     for test in sorted(chosen | set(results))
                     for result in results.get(test, [None]))
    print(f"{folder.name}'s tests:", ", ".join(
        f"{counts[word]} {word}" for word in ("passed", "skipped", "failed as listed", "wrong")))
    return counts["wrong"] > 0


if __name__ == "__main__":
    sys.exit(main(*map(Path, sys.argv[1:])))
