"""Finds the tests in the sources, without building them.

It relies on the indentation that swift-format enforces. A run fails if it misses a test that was built.
"""

import os
import re
import sys
from pathlib import Path
from typing import NamedTuple

TESTS = Path(__file__).resolve().parent.parent
TYPE = r"^(?P<indent> *)(?:@\w+(?:\(.*\))? |\w+ )*?(?:struct|enum|class|actor|extension) (?P<type>[\w.]+).*(?:\{\}?|,|:.*)$"
TEST = r"^(?P<level> *)@Test\b(?P<traits>(?s:.*?))\bfunc (?P<name>\w+)\((?P<parameters>(?s:.*?))\)(?:\s+(?:async|throws))*\s+\{"
CLUSTER_PROGRAMS = ["HoldfastPrograms", "holdfast-recorder"]
# The programs that the tests of a target start, without depending on them in Package.swift.
STARTED_PROGRAMS = {
    "GoldenTests": ["HoldfastPrograms"],
    "HoldfastCommandTests": ["HoldfastPrograms"],
    "HoldfastDaemonTests": ["holdfast-run"],
    "HoldfastGuardTests": ["holdfast-guard", "holdfast-run", "holdfastd", "holdfast-recorder"],
    "GuardGateTests": ["holdfast-guard", "holdfast-run", "holdfastd"],
    "SmokeTests": CLUSTER_PROGRAMS,
    "EndToEndTests": [*CLUSTER_PROGRAMS, "conformance-actor", "holdfast-locker", "example-billing", "example-migration"],
}


class Test(NamedTuple):
    id: str  # Target.Suite/function(label:)
    file: Path
    directory: Path  # of the target
    is_timed: bool

    @property
    def target(self):
        return self.id.partition(".")[0]

    def matches(self, pattern):
        """As in Swift Testing, a pattern can also match the ID of an enclosing suite, or the name of the file."""
        suites = [self.id[:slash.start()] for slash in re.finditer("/", self.id)]
        return any(re.search(pattern, name) for name in [*suites, f"{self.id}/{self.file.name}:"])


def target_directories():
    directories = {path.name: path for path in sorted([*TESTS.glob("*Tests"), *TESTS.glob("*/*Tests")])}
    if "HOLDFAST_GATE" in os.environ:
        manifest = (TESTS.parent / "Package.swift").read_text()
        for name, path in re.findall(r'"(\w+Tests)",\s*\[[^\]]*\],\s*path: "Tests/(ReleaseGate/\w+)"', manifest):
            directories[name] = TESTS / path
    return directories


def with_programs(targets):
    """Returns these test targets and the programs that they start."""
    return sorted({name for target in targets for name in [target, *STARTED_PROGRAMS.get(target, [])]})


def labels(parameters):
    """Returns the argument labels of a parameter list, such as "seed:_:"."""
    flat = re.sub(r"\([^()]*\)|\[[^\[\]]*\]", "", parameters)
    return "".join(label + ":" for label in re.findall(r"(?:^|,)\s*(\w+)(?: \w+)?:", flat))


def tests_in(text):
    """Yields the ID of each test in a source file, without its target, and whether the test is timed."""
    types = {}
    for match in re.finditer(f"{TYPE}|{TEST}", text, re.MULTILINE):
        if match["type"]:
            types[len(match["indent"])] = match["type"].split(".")
        else:
            suites = [name for level in range(0, len(match["level"]), 4) for name in types.get(level, [])]
            function = f"{match['name']}({labels(match['parameters'])})"
            yield "/".join([*suites, function]), bool(re.search(r"[(,]\s*\.timed\b", match["traits"]))


def find(targets=None):
    """Returns the tests of some or all targets, with those of the gate if HOLDFAST_GATE is set."""
    return [Test(f"{target}.{name}", file, directory, is_timed)
            for target, directory in target_directories().items() if not targets or target in targets
            for file in sorted(directory.rglob("*.swift"))
            for name, is_timed in tests_in(file.read_text())]


def require(tests, arguments):
    """Returns the tests that the options --filter and --skip select, and exits if there is none."""
    patterns = {"--filter": [], "--skip": []}
    for option, pattern in zip(arguments[::2], arguments[1::2]):
        try:
            patterns[option].append(re.compile(pattern))
        except re.error as error:
            print(f"error: {option} '{pattern}' is not a regular expression: {error}", file=sys.stderr)
            sys.exit(64)
    selected = [test for test in tests if any(map(test.matches, patterns["--filter"] or [""]))
                and not any(map(test.matches, patterns["--skip"]))]
    return selected or sys.exit(
        "error: no test matches\n"
        "hint: 'Tests/Scripts/list-tests' prints the names. The tests in Tests/ReleaseGate run only in Tests/gate.")
