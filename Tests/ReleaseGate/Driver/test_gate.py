"""Tests the gate's record of passes on a copy of the checkout, in which short scripts replace the long ones."""

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest
from inputs import EVERYTHING

ROOT = Path(__file__).resolve().parents[3]
PASSES = "Tests/ReleaseGate/passes.txt"
# Records a pass for every check, as a complete run would.
PASS_ALL = """
import os, sys
sys.path.insert(0, "Tests/ReleaseGate/Driver")
os.environ["HOLDFAST_GATE"] = "1"
import main, passes, testlist
checks = main.all_checks(testlist.find())
passes.FILE.write_text("".join(f"{check.key}  {check.hash()}  7 s\\n" for check in checks))
"""
EMPTY_PACKAGE = r"""
mkdir -p .build/gate/package .build/empty/{DEBIAN,usr/bin,usr/sbin}
touch .build/empty/usr/{bin/a,sbin/b}
printf 'Package: a\nVersion: 1\nArchitecture: all\n' >.build/empty/DEBIAN/control
dpkg-deb -b .build/empty .build/gate/package/holdfast_1.deb
"""
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}


class Checkout:
    def __init__(self, path, source=ROOT):
        self.path, self.runs = path, path.parent / "runs"
        path.mkdir()
        for name in EVERYTHING:
            if (source / name).is_dir():
                shutil.copytree(source / name, path / name, symlinks=True, ignore=shutil.ignore_patterns(".build"))
            else:
                shutil.copy(source / name, path)
        self.runs.touch()

    def replace(self, script, command="true"):
        name = Path(script).name
        (self.path / script).write_text(f'#!/bin/bash\necho {name} "${{@: 2}}" >>{self.runs}\n{command}\n')

    def count(self, name):
        return sum(line.split()[0] == name for line in self.runs.read_text().splitlines())

    def append(self, file, text="\n"):
        with (self.path / file).open("a") as stream:
            stream.write(text)

    def start(self, *arguments, **environment):
        return subprocess.Popen([self.path / "Tests/gate", *arguments], env=ENVIRONMENT | environment, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def gate(self, *arguments, status=0, **environment):
        process = self.start(*arguments, **environment)
        output = process.communicate()[0]
        assert process.returncode == status, output
        return output

    def pass_all(self):
        subprocess.run(["python3", "-B", "-c", PASS_ALL], cwd=self.path, env=ENVIRONMENT, check=True)

    def not_green(self, *arguments):
        return set(re.findall(r"(?m)^ *[\d?]+ s  (.*)", self.gate("--status", *arguments, status=1)))


@pytest.fixture
def checkout(tmp_path):
    checkout = Checkout(tmp_path / "first")
    (checkout.path / PASSES).unlink(missing_ok=True)
    for script in ("Tests/Scripts/install-dependencies", "units/build", "units/pin-dependencies",
                   "Tests/ReleaseGate/Checks/run-mutants"):
        checkout.replace(script)
    return checkout


@pytest.fixture(scope="module")
def green(tmp_path_factory):
    checkout = Checkout(tmp_path_factory.mktemp("green") / "tree")
    checkout.pass_all()
    return checkout


def test_status_builds_nothing(green):
    assert "checks are green" in green.gate("--status")
    assert not (green.path / ".build").exists()


@pytest.mark.parametrize(("file", "detecting", "unaffected"), [
    ("Sources/Common/HoldfastCore/Version.swift", "components HoldfastCoreTests", "release site"),
    ("Sources/Consensus/HoldfastPaxos/Acceptor.swift", "models explore", "components HoldfastCalendarTests"),
    ("Sources/Cluster/HoldfastNode/Node.swift", "simulation mixed", "components HoldfastPaxosTests"),
    ("Sources/Agent/CHoldfastDashboard/Files/dashboard.js", "interfaces check-dashboard", "mutants run-mutants"),
    ("Sources/Guard/HoldfastGuard/Agent/LaunchPolicyCache.swift", "sanitizer GuardGateTests", "simulation guards"),
    ("Sources/Runner/HoldfastContainer/ContainerOptions.swift", "systems check-podman", "fuzz run-fuzzer"),
    ("Sources/Clients/python/holdfast/_lock.py", "interfaces check-clients", "budgets check-budgets"),
    ("Sources/CommandLine/HoldfastCommand/HoldfastCommand.swift", "end-to-end QueueTests", "mutants run-mutants"),
    ("Sources/Documentation/how-to/locks.md", "manual check-manual", "install check-address"),
    ("Tests/Support/ClusterHarness/Cluster.swift", "end-to-end QueueTests", "manual check-manual"),
    ("Tests/ReleaseGate/EndToEnd/Chaos/Faults/ChaosFault+Disks.swift", "chaos ChaosTests", "end-to-end QueueTests"),
    ("Tests/Scripts/systemd-machines.sh", "logind check-login-sessions", "end-to-end QueueTests"),
    ("units/dependencies.txt", "components HoldfastTransportTests", "components HoldfastPaxosTests"),
])
def test_an_edit_withdraws_only_the_passes_that_depend_on_it(green, file, detecting, unaffected):
    original = (green.path / file).read_bytes()
    green.append(file)
    try:
        due = green.not_green()
    finally:
        (green.path / file).write_bytes(original)
    assert detecting in due
    assert unaffected not in due


def test_only_the_settings_of_its_own_targets_count(checkout):
    checkout.pass_all()
    checkout.append("Package.swift", 'package.targets.first { $0.name == "HoldfastCommand" }?.swiftSettings = []\n')
    due = checkout.not_green()
    assert "components HoldfastCommandTests" in due
    assert "mutants run-mutants" not in due


def test_a_killed_gate_continues_in_another_clone(checkout, tmp_path):
    # The third profile hangs once, until the gate is gone.
    checkout.replace("Tests/ReleaseGate/Checks/check-seeds",
                     f'[ "$(grep -c check-seeds {checkout.runs})" != 3 ] || while kill -0 $PPID; do sleep 0.1; done')
    gate = checkout.start("simulation")
    deadline = time.monotonic() + 300
    while checkout.count("check-seeds") < 3:
        assert gate.poll() is None and time.monotonic() < deadline
        time.sleep(0.1)
    gate.send_signal(signal.SIGKILL)
    gate.communicate()
    clone = Checkout(tmp_path / "second", checkout.path)
    remaining = len(clone.not_green("simulation"))
    clone.gate("simulation")
    clone.gate("--status", "simulation")
    runs = [line for line in checkout.runs.read_text().splitlines() if line.startswith("check-seeds")]
    assert len(runs) == 3 + remaining == len(set(runs)) + 1


def test_a_failure_withdraws_the_pass(checkout):
    checkout.replace("Tests/ReleaseGate/Checks/run-mutants", '[ "$HOLDFAST_SEED" != 5 ]')
    checkout.gate("mutants", HOLDFAST_SEED="4")
    assert checkout.not_green("mutants") == {"mutants run-mutants"}
    checkout.gate("mutants")
    checkout.gate("--status", "mutants")
    checkout.gate("mutants", status=1, HOLDFAST_SEED="5")
    assert checkout.not_green("mutants") == {"mutants run-mutants"}


def test_an_edit_during_a_check_leaves_no_pass(checkout):
    checkout.replace("Tests/ReleaseGate/Checks/run-mutants", "echo >>Sources/Cluster/HoldfastNode/Node.swift")
    assert "inputs have changed" in checkout.gate("mutants", status=75)
    shutil.copy(ROOT / "Sources/Cluster/HoldfastNode/Node.swift", checkout.path / "Sources/Cluster/HoldfastNode")
    assert checkout.not_green("mutants") == {"mutants run-mutants"}


def test_a_package_that_was_built_during_an_edit_is_not_used(checkout):
    file = "Sources/Cluster/HoldfastNode/Node.swift"
    checkout.replace("Tests/ReleaseGate/Checks/check-disk-errors")
    checkout.replace("units/package", f"{EMPTY_PACKAGE}[ -e .build/edited ] || echo | tee .build/edited >>{file}")
    checkout.gate("disks", status=75)
    shutil.copy(ROOT / file, checkout.path / file)
    checkout.gate("disks")
    assert checkout.count("package") == 2
    checkout.gate("disks", HOLDFAST_SEED="1")
    assert checkout.count("package") == 2


def test_a_check_that_reads_more_than_its_inputs_fails(checkout):
    checkout.replace("Tests/ReleaseGate/Checks/check-seeds", '[ "$2" != locks ] || head -c 1 README.md')
    assert re.search("not among its inputs.*: README.md", checkout.gate("simulation", status=1))
    assert checkout.not_green("simulation") == {"simulation locks"}


def test_the_earlier_package_is_an_input_of_the_upgrade(checkout, tmp_path):
    for name in ("a", "b"):
        (tmp_path / name).write_text(name)
    checkout.replace("Tests/ReleaseGate/Checks/check-upgrade", 'test "$(cat "$1")" = a')
    checkout.replace("units/package", EMPTY_PACKAGE)
    checkout.pass_all()
    # The other checks of the upgrade have passed with the package "a", whose checksum begins with these digits.
    lines = (checkout.path / PASSES).read_text().replace("+ ", "+ca978112 ").splitlines(keepends=True)
    (checkout.path / PASSES).write_text("".join(line for line in lines if "check-upgrade" not in line))
    assert "needs --earlier" in checkout.gate()
    assert checkout.not_green() == {"upgrade check-upgrade (builtin)", "upgrade check-upgrade (postgresql)"}
    for _ in range(2):
        checkout.gate("--earlier", tmp_path / "a")
    assert checkout.count("check-upgrade") == 2
    checkout.gate("--status")
    assert {key.split()[0] for key in checkout.not_green("--earlier", tmp_path / "b")} == {"upgrade"}


def test_a_damaged_record_is_refused(checkout):
    checkout.append(PASSES, "<<<<<<< HEAD\n")
    assert f"{PASSES}:1: " in checkout.gate("--status", status=1)
