"""Runs checks in their stages, each after the builds that it needs, and records the results."""

import contextlib
import functools
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import builds
import inputs
import packages
import passes
import pool
import reads
from builds import BUILDS, OUT
from check import STAGES

INCONCLUSIVE = 75


def wait_until_idle():
    """Returns whether the processors are at least 85 % idle for one of the next 60 seconds."""
    def ticks():
        return [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]

    for _ in range(60):
        before = ticks()
        time.sleep(1)
        spent = [later - earlier for later, earlier in zip(ticks(), before)]
        if spent[3] >= 0.85 * sum(spent):
            return True
    return False


def result_of(check):
    if pool.SKIPPED.search(check.output) and not check.may_skip:
        check.fail("tests were skipped")
    if check.status == 0:
        return "passed"
    # The result is open if every failure is a time limit that was missed under overload.
    failures = re.findall("recorded an issue.*|^error: .*", check.output, re.MULTILINE)
    is_open = all("INCONCLUSIVE" in line for line in failures) and "INCONCLUSIVE" in check.output
    return "INCONCLUSIVE" if is_open and (failures or check.status == INCONCLUSIVE) else "FAILED"


class Gate:
    """One run of the checks `due`.

    Only a regular run records passes. Any run withdraws the pass of a check that fails.
    `names` has the names of all checks that exist.
    """

    def __init__(self, due, names, known_tests, is_regular, is_debug):
        self.due, self.names, self.known_tests = due, names, known_tests
        self.is_regular, self.is_debug = is_regular, is_debug
        self.history = passes.read()
        # The hashes at the start. A check loses its hash if an input changes during the run.
        self.hashes = {check.key: check.hash() for check in due}
        self.results, self.stage_seconds, self.queues = {}, {}, {}

    def unfinished(self):
        return [check for check in self.due if check.key not in self.results]

    def notice_edits(self, checks):
        inputs.forget_files()
        for check in checks:
            if self.hashes[check.key] != check.hash():
                self.hashes[check.key] = passes.NO_PASS

    def watch(self, check):
        """Returns the function with which the process of a check starts to report the files that it opens."""
        self.queues[check.key] = reads.open_queue()
        return functools.partial(reads.watch, self.queues[check.key])

    def compare_reads(self, check):
        opened = reads.opened_files(self.queues.pop(check.key)) & inputs.Inputs(paths=inputs.EVERYTHING).files()
        if missing := opened - check.all_inputs().files():
            check.fail("the check has read files that are not among its inputs; add them in Tests/ReleaseGate/Driver: "
                       + " ".join(map(str, sorted(missing))))

    def record(self, check):
        self.notice_edits([check])
        if check.key in self.queues:
            self.compare_reads(check)
        result = result_of(check)
        if result == "passed" and self.is_regular and self.hashes[check.key] == passes.NO_PASS:
            result, check.output = "INCONCLUSIVE", check.output + "error: its inputs have changed during the run\n"
        self.results[check.key] = result
        line = f"{result:6} {check.seconds:5.0f} s  {check.phase:13} {check.name}"
        earlier = self.history.get(check.key)
        # A check that has not run, or only in part, keeps its duration.
        seconds = earlier.seconds if earlier and not (self.is_regular and check.seconds) else round(check.seconds)
        if self.is_regular and result == "passed":
            passes.record(check.key, passes.Entry(self.hashes[check.key], seconds), self.names)
        elif self.is_regular or (earlier and result == "FAILED" and not self.is_debug):
            passes.record(check.key, passes.Entry(passes.NO_PASS, seconds), self.names)
        with open(OUT / f"{check.phase}.log", "a") as log:
            print(check.output + line, file=log)
        print(line, flush=True)

    def build(self, name, checks):
        """Makes a build, and returns whether it has succeeded. Otherwise the checks that need it fail."""
        began = time.monotonic()
        self.notice_edits(self.unfinished())
        job = builds.make(name, {target for check in checks for target in check.inputs.targets})
        self.stage_seconds["builds"] += time.monotonic() - began
        self.notice_edits(self.unfinished())
        for check in checks if job.status else []:
            check.output = job.output
            check.fail(f"the build '{name}' failed")
            self.record(check)
        return job.status == 0

    def prepare(self, name, programs):
        """Makes a build, and gives the checks that run its tests their command."""
        checks = [check for check in self.unfinished() if name in check.builds]
        if checks and self.build(name, checks) and BUILDS[name].tests:
            program = programs.enter_context(pool.TestProgram(self.known_tests, BUILDS[name].tests))
            for check in checks:
                check.command = check.command + (program.command_for(check.tests) if check.tests else [])

    def run_stage(self, stage):
        checks = [check for check in self.unfinished() if check.stage == stage]
        if not checks:
            return
        print(f"=== {stage}: {len(checks)} checks", flush=True)
        if stage == "quiet" and not wait_until_idle():
            for check in checks:
                check.status, check.output = INCONCLUSIVE, "INCONCLUSIVE: the machine is busy. Stop other work.\n"
                self.record(check)
            return

        def expected_seconds(check):
            return self.history[check.key].seconds if check.key in self.history else 10 * len(check.tests) or 300

        for check in checks:
            check.log = OUT / re.sub(r"[^\w.]+", "-", f"running {check.key}.log")
            if check.earlier:
                check.environment["HOLDFAST_EARLIER_PACKAGE"] = str(check.earlier)
            if check.is_watched and not self.is_debug and reads.is_possible():
                check.make_preparation = functools.partial(self.watch, check)
        # The longest start first, so that no worker is idle at the end.
        checks.sort(key=lambda check: (check.weight > 0, -check.weight, -expected_seconds(check)))
        for check in pool.run(checks, 3 if self.is_debug else STAGES[stage], echoes=len(self.due) == 1):
            self.record(check)

    def run(self, needs_packages):
        """Runs the checks, and returns the exit status. It can also build the packages if no check needs them."""
        began = time.monotonic()
        for log in OUT.glob("running-*.log"):
            log.unlink()
        phases = list(dict.fromkeys(check.phase for check in self.due))
        for phase in phases:
            (OUT / f"{phase}.log").write_text("")
        needed = sorted({name for phase in phases for name in packages.of_phase(phase)})
        if phases and subprocess.run(["Tests/Scripts/install-dependencies", *needed], check=False).returncode:
            sys.exit(1)
        # The hashes stand for the versions in this file, so no other version may be built.
        is_pinning = needs_packages or any(inputs.VERSIONS in check.inputs.files() for check in self.due)
        if is_pinning and subprocess.run(["units/pin-dependencies"], check=False).returncode:
            sys.exit("error: the gate needs the tested versions of the Swift dependencies; check the network, and try again")
        self.stage_seconds["builds"], built = time.monotonic() - began, set()
        if needs_packages and not self.build("all packages", []):
            return 1
        with contextlib.ExitStack() as programs:
            for stage in STAGES:
                names = {name for check in self.due if check.stage == stage for name in check.builds} - built
                for name in filter(names.__contains__, BUILDS):
                    self.prepare(name, programs)
                built |= names
                began = time.monotonic()
                self.run_stage(stage)
                self.stage_seconds[stage] = time.monotonic() - began
        if phases:
            self.summarize(phases)
        results = self.results.values()
        return 1 if "FAILED" in results else INCONCLUSIVE if "INCONCLUSIVE" in results else 0

    def summarize(self, phases):
        failures = {check.failures(): check for check in self.due if self.results[check.key] != "passed"}
        for text, check in failures.items():
            print(f"\n--- {check.key}\n{text}")
        print(f"\n=== summary (HOLDFAST_SEED={os.environ['HOLDFAST_SEED']})")
        for phase in phases:
            ran = [check for check in self.due if check.phase == phase]
            results = {self.results[check.key] for check in ran}
            text = "FAILED" if "FAILED" in results else "INCONCLUSIVE" if "INCONCLUSIVE" in results else ""
            text = f"{text}; see {OUT}/{phase}.log" if text else "passed"
            print(f"{phase:13} {sum(check.seconds for check in ran):5.0f} s  {text}")
        print("\nThe checks overlap. The stages took:")
        for stage, seconds in {**self.stage_seconds, "total": sum(self.stage_seconds.values())}.items():
            print(f"{stage:13} {seconds:5.0f} s")
        if self.is_debug:
            print("This is not a gate result: the programs were not the packaged ones, and no time limit was enforced.")
        known_issues = {line[:300] for check in self.due
                        for line in re.findall(".*recorded a known issue.*", check.output)}
        if known_issues:
            print("\nKnown issues in the product:", *sorted(known_issues), sep="\n")
