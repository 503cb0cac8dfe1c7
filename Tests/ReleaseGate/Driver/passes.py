"""The record of passes, which has a line for each check: its name, the hash of its inputs, and its duration."""

import os
import re
import sys
from pathlib import Path
from typing import NamedTuple

FILE = Path("Tests/ReleaseGate/passes.txt")
# It is outside Tests, which some checks copy meanwhile.
NEW_FILE = Path(".passes.new")
# The hash of a check whose last run has not passed.
NO_PASS = "-"


class Entry(NamedTuple):
    hash: str
    seconds: int


def read():
    entries = {}
    for number, line in enumerate(FILE.read_text().splitlines() if FILE.exists() else [], 1):
        if not (match := re.fullmatch(r"(\S.*?) +([0-9a-f+]{16,}|-) +(\d+) s", line)):
            sys.exit(f"error: {FILE}:{number}: the gate has not written this line\n"
                     "hint: restore the file from a commit, such as either side of a merge, or remove it")
        entries[match[1]] = Entry(match[2], int(match[3]))
    return entries


def record(name, entry, names):
    """Sets the line of one check, and drops the lines of checks that are not among `names`."""
    entries = read() | {name: entry}
    with NEW_FILE.open("w") as file:
        for each in sorted(entries.keys() & names):
            print(f"{each:60} {entries[each].hash:16} {entries[each].seconds:5} s", file=file)
        file.flush()
        os.fsync(file.fileno())
    NEW_FILE.replace(FILE)
