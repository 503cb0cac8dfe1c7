"""Finds the files on which a check depends, and hashes them. All paths are relative to the checkout."""

import functools
import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import passes

EVERYTHING = [".ci", ".github", "LICENSE", "Package.swift", "README.md", "Sources", "Tests", "examples", "units"]
VERSIONS = Path("units/dependencies.txt")
GENERATED = re.compile(r"\.build|\.swiftpm|__pycache__|Package\.resolved|.*\.egg-info")


@functools.cache
def files_in(path):
    """Returns the files of a directory, or the file itself. The record of passes is never an input."""
    path = Path(path)
    if not path.is_dir():
        return [] if path == passes.FILE else [path]
    return [file for entry in sorted(path.iterdir()) if not GENERATED.fullmatch(entry.name) for file in files_in(entry)]


@functools.cache
def content_of(file):
    """Returns the checksum of a file, and whether it is executable."""
    try:
        return hashlib.sha256(file.read_bytes()).hexdigest(), bool(file.stat().st_mode & 0o100)
    except FileNotFoundError:
        return "missing", False


def digest(value):
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


@functools.cache
def sources_in(path):
    return [file for file in files_in(path) if file.suffix != ".md"]


@functools.cache
def digest_of(find_files, path):
    return digest({str(file): content_of(file) for file in find_files(path)})


def forget_files():
    """Makes the next hash read the files again."""
    for function in (files_in, sources_in, content_of, digest_of, manifest, settings_of):
        function.cache_clear()


@functools.cache
def compiler():
    return subprocess.check_output(["swift", "--version"], stderr=subprocess.STDOUT, text=True)


@functools.cache
def evaluate_manifest(_content):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    # With a directory of its own, SwiftPM does not wait for a running build.
    with tempfile.TemporaryDirectory() as scratch:
        # These variables add the gate's targets, and the linker flags of the packaged programs.
        environment |= {"HOLDFAST_GATE": "1", "HOLDFAST_STATIC_PIE": "1"}
        result = subprocess.run(["swift", "package", "--scratch-path", scratch, "dump-package"], check=False,
                                env=environment, stdout=subprocess.PIPE)
    return json.loads(result.stdout) if result.returncode == 0 else sys.exit("error: SwiftPM cannot read Package.swift")


@functools.cache
def manifest():
    return evaluate_manifest(content_of(Path("Package.swift")))


def with_dependencies(names):
    """Returns SwiftPM's descriptions of these targets, and of all that they depend on."""
    targets = {target["name"]: target for target in manifest()["targets"]}
    found, pending = set(), list(names)
    while pending:
        if (name := pending.pop()) not in found:
            found.add(name)
            pending += [each["byName"][0] for each in targets[name]["dependencies"] if "byName" in each]
    return [targets[name] for name in sorted(found)]


@functools.cache
def settings_of(names):
    """Returns a hash of the manifest's parts that apply to these targets, and whether they need other packages."""
    targets = with_dependencies(names)
    names = {target["name"] for target in targets}
    packages = {each["product"][1] for target in targets for each in target["dependencies"] if "product" in each}
    return digest({
        **manifest(), "packageKind": None, "targets": targets,
        "products": [each for each in manifest()["products"] if names.issuperset(each["targets"])],
        "dependencies": [each for each in manifest()["dependencies"] if each["sourceControl"][0]["identity"] in packages],
    }), bool(packages)


class Inputs:
    """Targets of the package, which are compiled with their dependencies, and other files or directories.

    `only` limits the sources of a target to some of its files.
    """

    def __init__(self, targets=(), paths=(), only=None):
        self.targets, self.paths, self.only = list(targets), list(paths), only or {}

    def __add__(self, other):
        return Inputs(self.targets + other.targets, self.paths + other.paths, self.only | other.only)

    def parts(self):
        """Returns pairs of a function that finds files, and the path in which it finds them."""
        sources = [path for target in with_dependencies(self.targets)
                   for path in self.only.get(target["name"], [target["path"]])]
        _, needs_packages = settings_of(frozenset(self.targets))
        others = self.paths + ([VERSIONS] if needs_packages else [])
        return [(sources_in, path) for path in sources] + [(files_in, path) for path in others]

    def files(self):
        return {file for find_files, path in self.parts() for file in find_files(path)}

    def hash(self, *details):
        built = [compiler(), settings_of(frozenset(self.targets))] if self.targets else None
        return digest([built, sorted({digest_of(*part) for part in self.parts()}), details])[:16]
