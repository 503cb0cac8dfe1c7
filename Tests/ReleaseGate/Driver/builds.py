"""The builds that checks need."""

from pathlib import Path
from typing import NamedTuple

import pool
from inputs import Inputs, forget_files

OUT = Path(".build/gate")
PACKAGE = OUT / "package"
# The hashes of the inputs from which the packages were built.
STAMPS = PACKAGE / "sources"
DEBIAN_13 = OUT / "debian-13"
CHECKS = "Tests/ReleaseGate/Checks"
HOW_TO = "Sources/Documentation/how-to"
# These guides name the programs that the machines with Debian 13 need.
GUIDES_ON_DEBIAN_13 = [f"{HOW_TO}/{name}.md" for name in ("external-store", "containers", "alerts")]


class Build(NamedTuple):
    # A build of tests gets the targets of its checks in $targets, with commas between them.
    command: str
    # What decides the result, besides the targets.
    paths: list
    # The directory of its test program, if it has one.
    tests: str = ""


PROGRAMS = Inputs(["HoldfastPrograms"])
COMPILING = ["units/build", "units/headers", "units/pin-dependencies"]
STRIPPING = [*COMPILING, "units/package"]
# The package also carries these files, but they affect only a check that reads them.
DOCUMENTS = ["Sources/Documentation", "examples", "units/documents"]
OTHER_FORMATS = ["units/rpm", "units/sbom"]
NOT_PACKAGED = ["units/check-go-module", "units/mkdocs", "units/release", "units/site", "units/swift-api.txt"]
INSTALLED = ["LICENSE", "Sources/Clients/python", "Sources/Clients/go",
             *sorted({str(path) for path in Path("units").iterdir()} - {*DOCUMENTS, *OTHER_FORMATS, *NOT_PACKAGED})]
# Each kind of package build includes the ones after it.
PACKAGED = {"all packages": INSTALLED + OTHER_FORMATS + DOCUMENTS, "package": INSTALLED + DOCUMENTS, "programs": STRIPPING}


def stamps(name):
    """Returns the hashes of what a package build makes, starting with its own."""
    kinds = list(PACKAGED)
    return [(PROGRAMS + Inputs(paths=PACKAGED[kind])).hash(kind) for kind in kinds[kinds.index(name):]]


def package(*options):
    return f"""
        rm -rf {PACKAGE}
        env -u HOLDFAST_GATE units/package {" ".join(options)} {PACKAGE}
        dpkg-deb -x {PACKAGE}/holdfast_*.deb {PACKAGE}/root
        install -D -t {PACKAGE}/programs {PACKAGE}/root/usr/{{bin,sbin}}/*"""


def make(name, targets):
    """Makes a build, unless it is up to date, and returns its job."""
    job = pool.Job(name, ["bash", "-ec", BUILDS[name].command], {"targets": ",".join(sorted(targets))}, status=0)
    forget_files()
    before = stamps(name) if name in PACKAGED else None
    if before and STAMPS.exists() and before[0] in STAMPS.read_text().split():
        return job
    print(f"Build: {name}", flush=True)
    [job] = pool.run([job], 1, echoes=True)
    forget_files()
    # After an edit during the build, it is unknown what the packages contain.
    if before and job.status == 0:
        STAMPS.write_text("".join(f"{stamp}\n" for stamp in before if stamp in stamps(name)))
    return job


RELEASE = "units/build -c release --static-swift-stdlib --product"
# In the order in which they are made.
BUILDS = {
    "all packages": Build(package("--all"), INSTALLED + OTHER_FORMATS),
    "package": Build(package(), INSTALLED),
    "programs": Build(package(), STRIPPING),
    "Debian 13": Build(f"{CHECKS}/make-debian-13 {DEBIAN_13}", [f"{CHECKS}/make-debian-13", *GUIDES_ON_DEBIAN_13]),
    "simulator": Build(f"{RELEASE} holdfast-simulate", COMPILING),
    "slow tests": Build(f"{RELEASE} holdfast-slow-tests", COMPILING),
    "library": Build("units/build --target Holdfast", COMPILING),
    # The tests are not optimized, and share their build with Tests/run.
    "tests": Build("HOLDFAST_TESTS=$targets units/build --build-tests", COMPILING, ".build/debug"),
    "optimized tests": Build(
        f"HOLDFAST_TESTS=$targets {CHECKS}/build-mutants --build-tests",
        [f"{CHECKS}/build-mutants", "units/pin-dependencies", "Tests/ReleaseGate/Mutants/Mutant.swift"],
        ".build/mutants/build/release"),
}
