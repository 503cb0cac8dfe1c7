"""The checks that run a script or a program, with their inputs."""

import dataclasses
import subprocess
from pathlib import Path

from builds import (
    CHECKS,
    COMPILING,
    DEBIAN_13,
    DOCUMENTS,
    GUIDES_ON_DEBIAN_13,
    HOW_TO,
    OUT,
    PACKAGE,
    PACKAGED,
    PROGRAMS,
)
from check import STAGES, UPGRADE, Check
from inputs import EVERYTHING, Inputs, manifest
from swift_checks import inputs_of_target

DEB, BIN = f"{PACKAGE}/holdfast_*.deb", '"$HOLDFAST_PROGRAMS"'
INSTALLER = "Tests/Scripts/install-dependencies"
MACHINES = ["Tests/Scripts/systemd-machines.sh"]
ANSIBLE = [*MACHINES, f"{CHECKS}/ansible-control-node.sh", "examples/ansible"]
PYTHON, GO, CONFORMANCE = "Sources/Clients/python", "Sources/Clients/go", "Tests/Support/Conformance"
SANITIZED = ["GuardGateTests", "SmokeTests", "HoldfastGuardTests", "HoldfastStorageTests", "HoldfastDashboardTests"]


def shell(name, stage, command, inputs, builds=(), **fields):
    return Check(name, ["bash", "-ec", command], stage=stage, builds=builds, inputs=inputs, **fields)


def script(stage, command, paths=(), builds=("package",), targets=(), variant="", **fields):
    """Returns a check that runs a script of Tests/ReleaseGate/Checks, which reads the files at `paths`."""
    name = command.split()[0]
    inputs = Inputs(targets, [f"{CHECKS}/{name}", INSTALLER, *paths])
    return shell(f"{name} ({variant})" if variant else name, stage, f"{CHECKS}/{command}",
                 inputs + PROGRAMS if PACKAGED.keys() & builds else inputs, builds, **fields)


def on_programs(stage, name, arguments="", paths=(), **fields):
    """Returns a check whose script gets the directory with the packaged programs."""
    return script(stage, f"{name} {BIN} {arguments}".strip(), paths, ("programs",), **fields)


def on_debian_13(command, paths=(), **fields):
    """Returns a check whose machines run Debian 13."""
    check = script("pool", command, [*MACHINES, *paths], ("package", "Debian 13"), variant="Debian 13", **fields)
    return dataclasses.replace(check, command=["bash", "-ec", f"HOLDFAST_MACHINE_ROOT=$PWD/{DEBIAN_13} {CHECKS}/{command}"])


def in_background(check):
    """Lets a check that only computes, and has no time limit, fill the idle time of the pool."""
    return dataclasses.replace(check, is_background=True, weight=0)


def simulation(profile):
    return in_background(shell(profile, "pool", f"{CHECKS}/check-seeds .build/release/holdfast-simulate {profile}",
                               Inputs(["holdfast-simulate"], [f"{CHECKS}/check-seeds"]), ("simulator",)))


def sanitizer(target):
    # It links all programs again.
    inputs = inputs_of_target(target) + PROGRAMS + Inputs(
        paths=[f"{CHECKS}/check-sanitizer", "Tests/Scripts/pool.py", "Tests/Scripts/testlist.py", "Package.swift"])
    return shell(target, "pool", f"{CHECKS}/check-sanitizer {target}", inputs, ("tests",))


def ansible_layouts():
    """Returns the only check whose inputs omit the programs that it runs.

    It tests the role, for which the command reference stands for the programs. check-release tests them together.
    """
    check = script("pool", f"check-ansible-layouts {DEB}", [*ANSIBLE, "Sources/Documentation/reference/commands.md"])
    return dataclasses.replace(check, inputs=Inputs(paths=check.inputs.paths))


def by_phase():
    profiles = subprocess.check_output([f"{CHECKS}/list-profiles"], text=True).split()
    applications = f"{HOW_TO}/applications.md"
    return {
        "package": [script("compute", f"check-programs {PACKAGE}", DOCUMENTS, ("all packages",), weight=0)],
        "mutants": [in_background(script(
            "pool", "run-mutants", [f"{CHECKS}/build-mutants", "units/pin-dependencies"], (), ["holdfast-mutants"],
            is_watched=False))],
        "models": [
            in_background(shell("explore", "pool", ".build/release/holdfast-simulate explore all",
                                Inputs(["holdfast-simulate"]), ("simulator",))),
            # Some of these tests start the simulator.
            shell("holdfast-slow-tests", "compute", ".build/release/holdfast-slow-tests --testing-library swift-testing",
                  Inputs(["holdfast-slow-tests", "holdfast-simulate"], ["Tests/Golden/models"]),
                  ("simulator", "slow tests"))],
        "simulation": [simulation(profile) for profile in [*profiles, "sequences"]],
        "fuzz": [script("compute", "run-fuzzer 15",
                        ["LICENSE", "Tests/Golden/formats", "units/holdfast.yaml", "units/pin-dependencies",
                         *map(str, sorted(Path("examples").glob("*/jobs.yaml")))],
                        (), ["holdfast-fuzz"], is_watched=False)],
        "sanitizer": [sanitizer(target) for target in SANITIZED],
        "scripts": [
            script("pool", "check-shell", EVERYTHING, ()),
            shell("test_gate.py", "pool",
                  "/usr/bin/python3 -B -m pytest -q -p no:cacheprovider Tests/ReleaseGate/Driver/test_gate.py",
                  Inputs(paths=EVERYTHING))],
        "components": [
            # No test starts the benchmarks and some other tools.
            shell("all targets compile", "compute", "units/build --build-tests",
                  Inputs([target["name"] for target in manifest()["targets"]], COMPILING), is_watched=False)],
        "disks": [on_programs("pool", "check-disk-errors")],
        "logind": [on_programs("pool", "check-login-sessions", paths=MACHINES),
                   script("pool", f"check-ordinary-work {DEB}", MACHINES)],
        "interruptions": [
            on_programs("pool", "check-interruptions", f"{engine} 60", variant=engine, weight=STAGES["pool"])
            for engine in ("builtin", "postgresql")],
        "budgets": [on_programs("quiet", "check-budgets", weight=STAGES["quiet"])],
        "install": [
            script("quiet", f"check-package {DEB}", [*MACHINES, f"{HOW_TO}/configure-network.md"]),
            script("quiet", f"check-address {DEB}", [*MACHINES, "examples/floating-ip/jobs.yaml"]),
            script("quiet", f"compare-systemd {DEB}", MACHINES),
            script("pool", f"check-boot-order {DEB}", MACHINES),
            script("pool", f"check-rpm {PACKAGE}/*.rpm", [*MACHINES, f"{HOW_TO}/install.md"], ("all packages",)),
            script("pool", f"check-tarballs {PACKAGE}/*.tar.gz", (), ("all packages",))],
        UPGRADE: [
            *(script("pool", f'check-upgrade "$HOLDFAST_EARLIER_PACKAGE" {DEB} {engine}',
                     [*MACHINES, "Tests/Golden/releases/1.0.0-rc3"], variant=engine, weight=2) for engine in ("builtin", "postgresql")),
            script("quiet", f"check-package {DEB}", [*MACHINES, f"{HOW_TO}/configure-network.md"])],
        "release": [
            script("pool", f"check-release {PACKAGE}",
                   [*ANSIBLE, "units/release", "units/check-go-module", f"{HOW_TO}/install.md"], ("all packages",)),
            ansible_layouts(),
            shell("site", "pool", f"units/site {OUT}/site", Inputs(paths=[
                "units/site", "units/mkdocs", INSTALLER, "Sources/Documentation", "examples",
                "Sources/Agent/CHoldfastDashboard/Files/icon.svg"]))],
        "limits": [script("compute", "check-limits", [f"{CHECKS}/check-limits-guest"])],
        "manual": [script("pool", f"check-manual {DEB}", [*MACHINES, *DOCUMENTS, "README.md"], weight=3)],
        "systems": [
            script("pool", f"check-requirements {PACKAGE} {DEBIAN_13}",
                   [f"{CHECKS}/system-versions.txt", f"{HOW_TO}/install.md"], ("all packages", "Debian 13")),
            script("pool", f"check-podman {DEB} 4", MACHINES),
            on_debian_13(f"check-podman {DEB} 5"),
            on_debian_13(f"check-ordinary-work {DEB}"),
            on_debian_13(f"check-mail {DEB}"),
            on_debian_13(f"check-system-services {DEB}"),
            on_debian_13(f"check-manual {DEB} {' '.join(GUIDES_ON_DEBIAN_13)}", ["examples"], weight=3)],
        "interfaces": [
            on_programs("pool", "check-clients", paths=[CONFORMANCE, PYTHON, GO, "LICENSE", "units/wheel"]),
            on_programs("pool", "check-client-installs", "python", [applications, PYTHON, "LICENSE"], variant="python"),
            on_programs("pool", "check-client-installs", "go", [applications, GO, "LICENSE"], variant="go"),
            on_programs("compute", "check-client-installs", "swift", [applications, "examples/migration"],
                        variant="swift", is_watched=False),
            on_programs("quiet", "check-client-costs", paths=[CONFORMANCE, PYTHON, GO]),
            on_programs("pool", "check-dashboard", paths=[f"{CHECKS}/check-dashboard-browser", "examples/monitoring"]),
            on_programs("pool", "check-openapi"),
            script("compute", f"check-library-docs && {CHECKS}/check-library-api",
                   [f"{CHECKS}/check-library-api", "units/swift-api.txt", "Sources/Clients/Holdfast/Holdfast.docc"],
                   ("library",), ["Holdfast"])],
    }
