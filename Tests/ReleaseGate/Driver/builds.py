"""The builds that checks need. Each does nothing if its result is up to date."""

from pathlib import Path
from typing import NamedTuple

from inputs import Inputs

OUT = Path(".build/gate")
PACKAGE = OUT / "package"
DEBIAN_13 = OUT / "debian-13"
CHECKS = "Tests/ReleaseGate/Checks"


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
    """Returns a command that builds the packages, unless the file `sources` lists the first of $stamps."""
    return f"""
        ! grep -qsx "${{stamps%% *}}" {PACKAGE}/sources || exit 0
        rm -rf {PACKAGE}
        env -u HOLDFAST_GATE units/package {" ".join(options)} {PACKAGE}
        dpkg-deb -x {PACKAGE}/holdfast_*.deb {PACKAGE}/root
        install -D -t {PACKAGE}/programs {PACKAGE}/root/usr/{{bin,sbin}}/*
        printf '%s\\n' $stamps >{PACKAGE}/sources"""


def environment_of(name, targets):
    return {"stamps": " ".join(stamps(name))} if name in PACKAGED else {"targets": ",".join(sorted(targets))}


RELEASE = "units/build -c release --static-swift-stdlib --product"
# In the order in which they are made.
BUILDS = {
    "all packages": Build(package("--all"), INSTALLED + OTHER_FORMATS),
    "package": Build(package(), INSTALLED),
    "programs": Build(package(), STRIPPING),
    "Debian 13": Build(f"{CHECKS}/make-debian-13 {DEBIAN_13}", [f"{CHECKS}/make-debian-13"]),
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
