"""Finds the source files of one end-to-end suite, so that a change of another suite does not repeat it.

It relies on the indentation that swift-format enforces.
"""

import functools
import re
from typing import NamedTuple

DECLARATION = (r"(?:@\w+(?:\(.*\))? |(?!private|fileprivate)\w+ )*?"
               r"(?:struct|enum|class|actor|protocol|typealias|func|var|let) (\w+)")
PARENT_SUITE = "EndToEndTests"


class Names(NamedTuple):
    declared: set
    # The types that it extends, and the members that it adds to them.
    extended: set
    members: set
    # The types that get a conformance, an initializer, a subscript or an operator, which are used without a name.
    implicitly_extended: set
    used: set


@functools.cache
def names_in(file):
    text = re.sub(r"(?m)^ *//.*", "", file.read_text())
    names = Names(set(re.findall(f"(?m)^{DECLARATION}", text)), set(), set(), set(), set(re.findall(r"\w+", text)))
    for path, header, body in re.findall(r"(?ms)^(?:@\w+ )*extension ([\w.]+)([^{]*)\{(\}|.*?^\})", text):
        members = set(re.findall(f"(?m)^    {DECLARATION}", body))
        if path == PARENT_SUITE:
            names.declared.update(members)
            continue
        extended = path.removeprefix(f"{PARENT_SUITE}.").split(".")[0]
        names.extended.add(extended)
        names.members.update(members)
        if ":" in header or re.search(r"(?m)^    (\w+ )*(init|subscript|func \W)", body):
            names.implicitly_extended.add(extended)
    return names


def files_of(own, files):
    """Returns the files `own`, and those among `files` that declare or extend something that they use."""
    declared = set().union(*(names_in(file).declared for file in files))
    offers = {file: names.declared | (names.extended & declared) | (names.members if names.extended - declared else set())
              for file in files for names in [names_in(file)]}
    found = set(own) | {file for file in files if names_in(file).implicitly_extended - declared}
    while True:
        used = set().union(*(names_in(file).used for file in found))
        if not (more := {file for file in files if file not in found and not used.isdisjoint(offers[file])}):
            return sorted(found)
        found |= more
