"""The phases and stages of the release gate. Tests/gate describes them, and starts this program."""

import contextlib
import dataclasses
import fcntl
import functools
import hashlib
import json
import os
import random
import re
import shlex
import subprocess
import sys
import time
from pathlib import Path

import pool
import testlist

OUT = Path(".build/gate")
PACKAGE = OUT / "package"
DEBIAN_13 = OUT / "debian-13"
INCONCLUSIVE = 75
# The number of checks at a time. The pool comes first, because it finds most failures.
STAGES = {"pool": 2 * len(os.sched_getaffinity(0)) + 1, "compute": 2, "quiet": 3}

# --- Inputs. A directory stands for the files in it.

PROGRAMS = ["Package.swift", "units/dependencies.txt", "units/package", "units/Programs",
            "units/build", "units/headers",
            *(str(path.relative_to(pool.ROOT)) for path in sorted(pool.ROOT.glob("Sources/*/"))
              if path.is_dir() and path.name != "Documentation")]
PACKAGED = ["LICENSE", "Sources", "units", "examples"]
MACHINES = [*PACKAGED, "Tests/Scripts/systemd-machines.sh"]
ANSIBLE = [*MACHINES, "Tests/ReleaseGate/Checks/ansible-control-node.sh"]
SIMULATOR = [f"Tests/Support/{name}"
             for name in ("Simulation", "Linearizability", "MemoryStore", "ModelChecking", "holdfast-simulate")]
HARNESS = ["Tests/Support", "Tests/Golden", "Tests/Support/Peers/port-test-peer", "Tests/Support/Peers/flood-handshakes",
           "units", "examples"]
EVERYDAY_TESTS = [str(path.relative_to(pool.ROOT)) for path in sorted(pool.ROOT.glob("Tests/*"))
                  if path.name not in ("ReleaseGate", "Scripts")] + ["Tests/Scripts/testlist.py"]
EVERYTHING = [*PACKAGED, "Tests", "README.md", ".github", ".ci"]


def files_in(path):
    path = Path(path)
    if not path.is_dir():
        return [path]
    return [file for entry in sorted(path.iterdir()) if entry.name not in (".build", "__pycache__")
            for file in files_in(entry)]


@functools.cache
def digest_of(path):
    return [(str(file), hashlib.sha256(file.read_bytes()).hexdigest()) for file in files_in(path)]


@functools.cache
def compiler():
    return subprocess.check_output(["swift", "--version"], stderr=subprocess.STDOUT, text=True)


def digest(paths, *details):
    """Returns a hash of the programs' sources, the compiler, the files at `paths` and `details`."""
    return hashlib.sha256(repr([compiler(), *map(digest_of, PROGRAMS + paths), details]).encode()).hexdigest()


# --- Phases

@dataclasses.dataclass
class Check(pool.Job):
    phase: str = ""
    stage: str = "pool"
    builds: tuple = ()
    inputs: list = dataclasses.field(default_factory=list)
    # Of the inputs when the gate started.
    hash: str = ""

    @property
    def key(self):
        return f"{self.phase} {self.name}"

    def hash_inputs(self):
        return digest(self.inputs, [test.id for test in self.tests] or self.command)


def script(stage, command, inputs=(), builds=("package",), weight=1):
    """Returns a check that runs a shell command, whose first word is an input if it is a script."""
    program = command.split()[0]
    own = [program] if program.startswith(("Tests/", "units/")) else []
    return Check(Path(program).name, ["bash", "-ec", command], weight=weight, stage=stage, builds=builds,
                 inputs=[*own, *inputs])


def background(command, inputs, builds):
    """Returns a check that only computes and has no time limit, so it can fill the idle time of the pool."""
    return dataclasses.replace(script("pool", command, inputs, builds, weight=0), is_background=True)


def on_debian_13(command, weight=1):
    """Returns a check whose machines run Debian 13."""
    check = script("pool", command, [*MACHINES, "Tests/ReleaseGate/Checks/make-debian-13"], ("package", "Debian 13"), weight)
    return dataclasses.replace(check, name=f"{check.name} (Debian 13)",
                               environment={"HOLDFAST_MACHINE_ROOT": str(pool.ROOT / DEBIAN_13)})


def script_phases():
    deb, programs = f"{PACKAGE}/holdfast_*.deb", '"$HOLDFAST_PROGRAMS"'
    return {
        "package": [script("compute", f"Tests/ReleaseGate/Checks/check-programs {PACKAGE}", weight=0)],
        "mutants": [background("Tests/ReleaseGate/Checks/run-mutants", [*SIMULATOR, "Tests/ReleaseGate/Mutants"], ())],
        "models": [
            background(".build/release/holdfast-simulate explore all", SIMULATOR, ("simulator",)),
            script("compute", ".build/release/holdfast-slow-tests --testing-library swift-testing",
                   [*SIMULATOR, "Tests/ReleaseGate/Slow", "Tests/Golden/models"], ("simulator", "slow tests"))],
        "simulation": [
            background("Tests/ReleaseGate/Checks/check-seeds .build/release/holdfast-simulate", SIMULATOR, ("simulator",))],
        "fuzz": [script("compute", "Tests/ReleaseGate/Checks/run-fuzzer 15",
                        ["Tests/ReleaseGate/Fuzz", "Tests/Golden", "Tests/Support/API", "examples", "units"], ())],
        "sanitizer": [script("pool", "Tests/ReleaseGate/Checks/check-sanitizer",
                             [*EVERYDAY_TESTS, "Tests/ReleaseGate/Guard"], ("tests",))],
        "confined": [script("pool", "Tests/ReleaseGate/Checks/check-confined", [*EVERYDAY_TESTS, "Tests/Scripts/run-confined"],
                            ("tests",), weight=3)],
        "shell": [script("pool", "Tests/ReleaseGate/Checks/check-shell", EVERYTHING, ())],
        "disks": [script("pool", f"Tests/ReleaseGate/Checks/check-disk-errors {programs}")],
        "logind": [script("pool", f"Tests/ReleaseGate/Checks/check-login-sessions {programs}", MACHINES)],
        "interruptions": [
            script("pool", f"Tests/ReleaseGate/Checks/check-interruptions {programs} builtin 60 && "
                           f"Tests/ReleaseGate/Checks/check-interruptions {programs} postgresql 60", weight=STAGES["pool"])],
        "budgets": [script("quiet", f"Tests/ReleaseGate/Checks/check-budgets {programs}", weight=STAGES["quiet"])],
        "install": [
            script("quiet", f"Tests/ReleaseGate/Checks/check-package {deb}", MACHINES),
            script("quiet", f"Tests/ReleaseGate/Checks/check-address {deb}", MACHINES),
            script("quiet", f"Tests/ReleaseGate/Checks/compare-systemd {deb}", MACHINES),
            *(script("pool", " && ".join(f"Tests/ReleaseGate/Checks/check-upgrade {shlex.quote(earlier)} {deb} {engine}"
                                         for engine in ("builtin", "postgresql")), MACHINES, weight=2)
              for earlier in [os.environ.get("HOLDFAST_EARLIER_PACKAGE")] if earlier),
            script("pool", f"Tests/ReleaseGate/Checks/check-boot-order {deb}", MACHINES),
            script("pool", f"Tests/ReleaseGate/Checks/check-rpm {PACKAGE}/*.rpm", MACHINES),
            script("pool", f"Tests/ReleaseGate/Checks/check-tarballs {PACKAGE}/*.tar.gz", PACKAGED)],
        "release": [
            script("pool", f"Tests/ReleaseGate/Checks/check-release {PACKAGE}", ANSIBLE),
            script("pool", f"Tests/ReleaseGate/Checks/check-ansible-layouts {deb}", ANSIBLE),
            script("pool", f"units/site {OUT.resolve()}/site", [*PACKAGED, "README.md"], ())],
        "limits": [script("compute", "Tests/ReleaseGate/Checks/check-limits", ["Tests/ReleaseGate/Checks/check-limits-guest", "units"])],
        "manual": [script("pool", f"Tests/ReleaseGate/Checks/check-manual {deb}", [*MACHINES, "README.md"], weight=3)],
        "systems": [
            script("pool", f"Tests/ReleaseGate/Checks/check-requirements {PACKAGE} {DEBIAN_13}",
                   [*PACKAGED, "Tests/ReleaseGate/Checks/system-versions.txt"], ("package", "Debian 13")),
            script("pool", f"Tests/ReleaseGate/Checks/check-podman {deb} 4", MACHINES),
            on_debian_13(f"Tests/ReleaseGate/Checks/check-podman {deb} 5"),
            on_debian_13(f"Tests/ReleaseGate/Checks/check-mail {deb}"),
            on_debian_13(f"Tests/ReleaseGate/Checks/check-system-services {deb}"),
            on_debian_13(f"Tests/ReleaseGate/Checks/check-manual {deb} "
                         "Sources/Documentation/how-to/{external-store,containers,alerts}.md", weight=3)],
        "interfaces": [
            script("pool", f"Tests/ReleaseGate/Checks/check-clients {programs}", ["Tests/Support/Conformance", "units/wheel"]),
            *(dataclasses.replace(
                script(stage, f"Tests/ReleaseGate/Checks/check-client-installs {programs} {language}",
                       ["Sources/Documentation/how-to/applications.md"]), name=f"check-client-installs ({language})")
              for stage, language in (("pool", "python"), ("pool", "go"), ("compute", "swift"))),
            script("quiet", f"Tests/ReleaseGate/Checks/check-client-costs {programs}", ["Tests/Support/Conformance"]),
            script("pool", f"Tests/ReleaseGate/Checks/check-dashboard {programs}",
                   ["Tests/ReleaseGate/Checks/check-dashboard-browser", "examples"]),
            script("pool", f"Tests/ReleaseGate/Checks/check-openapi {programs}", ["Tests/Golden/openapi.json"]),
            script("compute", "Tests/ReleaseGate/Checks/check-library-docs && Tests/ReleaseGate/Checks/check-library-api",
                   ["Tests/ReleaseGate/Checks/check-library-api", "units/swift-api.txt"], ("library",))],
    }


# The chaos tests that judge only safety, and the engines' own tests.
BESIDE_COMPUTE = r"ChaosTests/(underLoad|onEtcd|onPostgreSQL)"
ON_ETCD, ON_POSTGRESQL = "EtcdTests|ChaosTests/onEtcd", "PostgreSQLTests|ChaosTests/onPostgreSQL"
# The tests of these modules only compute, and the gate gives them many more seeds, so it optimizes the modules.
OPTIMIZED = [f"Holdfast{name}Tests" for name in ("Calendar", "GuardCore", "Node", "Records", "Sequences", "Spec")]
TEST_PROGRAMS = {"tests": ".build/debug", "optimized tests": ".build/mutants/build/release"}
TEST_PHASES = {
    "components": r"^(?!EndToEndTests\.)",
    "end-to-end": rf"^EndToEndTests\.(?!.*({BESIDE_COMPUTE}|{ON_ETCD}|{ON_POSTGRESQL}))",
    "chaos": "ChaosTests/underLoad",
    "etcd": rf"^SmokeTests\.SmokeTests|^HoldfastEngineTests|EffectTests|{ON_ETCD}",
    "postgresql": rf"^SmokeTests\.SmokeTests|^HoldfastEngineTests|EffectTests|{ON_POSTGRESQL}",
}
PHASES = ("package mutants models simulation fuzz sanitizer confined shell components end-to-end chaos "
          "etcd postgresql disks logind interruptions budgets install release limits manual systems interfaces").split()


def debian_packages(phase):
    """Returns the packages of a phase. They are installed first, because machines overlay this one's files."""
    tests = "curl fish python3-jsonschema perl iproute2 nftables e2fsprogs openssh-client strace zsh "
    machines = "iproute2 systemd-container "
    if phase == "manual":
        pages = "".join(page.read_text() for page in [Path("README.md"), *Path("Sources/Documentation").rglob("*.md")])
        return (machines + " ".join(re.findall(r"<!-- test: needs (.*) -->", pages))).split()
    return {
        "components": tests,
        "end-to-end": tests + "postgresql-15 redis-server celery python3-redis nginx-light iputils-arping podman crun "
                              "slirp4netns uidmap catatonit busybox-static golang-go openssh-server gunicorn python3-flask "
                              "python3-fastapi python3-uvicorn fossil socat",
        "sanitizer": tests,
        "confined": tests + "python3-seccomp tini",
        "shell": "shellcheck",
        "chaos": tests,
        "etcd": tests + "etcd-server etcd-client",
        "postgresql": tests + "postgresql-15 pgbouncer",
        "disks": "e2fsprogs iproute2 python3-fusepy",
        "logind": machines + "dbus libpam-systemd sudo podman crun busybox-static",
        "interruptions": "iproute2 postgresql-15 strace tini",
        "budgets": "valgrind",
        "install": machines + "curl nftables nginx-light rpm",
        "release": machines + "ansible-core ansible-lint apt-utils curl gnupg openssh-client openssh-server "
                              "postgresql-15 python3-apt python3-venv rpm sudo",
        "limits": "binutils busybox-static cpio qemu-system-x86 systemd",
        "systems": machines + "binutils busybox-static catatonit crun curl debian-archive-keyring libpq5 mmdebstrap "
                              "podman rpm slirp4netns uidmap",
        "interfaces": "chromium curl python3-venv python3-pytest golang-go",
    }.get(phase, "").split()


def test_checks(phase, known, selection, is_debug):
    """Returns one check for the tests of each module or end-to-end suite in each stage."""
    groups = {}
    for test in testlist.require([test for test in known if re.search(TEST_PHASES[phase], test.id)], selection):
        stage = ("pool" if is_debug else "quiet" if test.is_timed
                 else "compute" if re.search(BESIDE_COMPUTE, test.id) or test.target in OPTIMIZED else "pool")
        name = re.split("[./]", test.id)[-2] if test.target == "EndToEndTests" else test.target
        groups.setdefault((name, stage), []).append(test)
    files_with_tests = {test.file for test in known}
    checks = []
    for (name, stage), tests in groups.items():
        files = files_in(tests[0].directory)
        if tests[0].target == "EndToEndTests":
            # The file of another suite counts only if this suite names it, or if it extends the harness.
            own = {test.file for test in tests}
            text = "".join(file.read_text() for file in own)
            files = [file for file in files if file in own or file not in files_with_tests or file.stem in text
                     or re.search(r"^extension (?!EndToEndTests)", file.read_text(), re.MULTILINE)]
        inputs = HARNESS + [str(file.relative_to(pool.ROOT)) for file in files]
        if any(re.search(rb"Documentation|README", file.read_bytes()) for file in files):
            inputs += ["Sources/Documentation", "README.md"]
        # The timed chaos test restarts whole clusters, and its limit is for an idle machine.
        weight = {"quiet": STAGES["quiet"], "compute": 0}.get(stage, 1) if name == "ChaosTests" else 1
        checks.append(Check(
            name + (" (timed)" if stage == "quiet" else ""), tests=tests, stage=stage, weight=weight,
            environment={"HOLDFAST_TEST_ENGINE": phase} if phase in ("etcd", "postgresql") else {},
            builds=("tests",) if is_debug else ("optimized tests",) if name in OPTIMIZED and stage == "compute"
            else ("package", "tests"),
            inputs=EVERYTHING if name == "TidyTests" else inputs))
    return checks


# --- Builds. Each does nothing if its result is up to date.

def build_commands(checks, builds_tools):
    release = "units/build -c release --static-swift-stdlib --product"
    targets = ",".join(sorted({test.target for check in checks if "tests" in check.builds for test in check.tests}))
    return {
        "package": f"""
            sources() {{ echo {digest(PACKAGED)} | cat - Package.resolved 2>/dev/null | sha256sum; }}
            [ "$(sources)" != "$(cat {PACKAGE}/sources 2>/dev/null)" ] || exit 0
            rm -rf {PACKAGE}
            env -u HOLDFAST_GATE units/package --all {PACKAGE}
            dpkg-deb -x {PACKAGE}/holdfast_*.deb {PACKAGE}/root
            install -D -t {PACKAGE}/programs {PACKAGE}/root/usr/{{bin,sbin}}/*
            sources >{PACKAGE}/sources""",
        "Debian 13": f"Tests/ReleaseGate/Checks/make-debian-13 {DEBIAN_13}",
        "simulator": f"{release} holdfast-simulate",
        # The slow tests link dynamically, but the shared modules name two libraries that are only static.
        "slow tests": "LIBRARY_PATH=$(swiftc -print-target-info -static-stdlib | grep -o -m1 '/.*/swift_static/linux') "
                      f"{release} holdfast-slow-tests",
        "library": "units/build --target Holdfast",
        # The tests are not optimized, and share their build with Tests/run. Only a build of all targets
        # includes the benchmarks and the other tools that no test starts.
        "tests": ("" if builds_tools else f"HOLDFAST_TESTS={targets} ") + "units/build --build-tests",
        "optimized tests": f"HOLDFAST_TESTS={','.join(OPTIMIZED)} Tests/ReleaseGate/Checks/build-mutants --build-tests",
    }


def build(names, checks, builds_tools):
    """Makes the named builds, and fails the checks whose build fails."""
    for name, command in build_commands(checks, builds_tools).items():
        dependents = [check for check in checks if name in check.builds and check.status is None]
        if name not in names or not dependents:
            continue
        print(f"Build: {name}", flush=True)
        [job] = pool.run([pool.Job(name, ["bash", "-ec", command])], 1, echoes=True)
        for check in dependents if job.status else []:
            check.output = job.output
            check.fail(f"the build '{name}' failed")


# --- Running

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
    if pool.SKIPPED.search(check.output):
        check.fail("tests were skipped")
    if check.status == 0:
        return "passed"
    # The result is open if every failure is a time limit that was missed under overload.
    failures = re.findall("recorded an issue.*|^error: .*", check.output, re.MULTILINE)
    is_open = all("INCONCLUSIVE" in line for line in failures) and "INCONCLUSIVE" in check.output
    return "INCONCLUSIVE" if is_open and (failures or check.status == INCONCLUSIVE) else "FAILED"


class Gate:
    def __init__(self, phases, selection, options):
        self.phases, self.is_debug = phases, "--debug" in options
        self.is_regular = not (selection or self.is_debug or any(
            name.startswith("HOLDFAST_") for name in os.environ))
        self.builds_tools = bool({"components", "sanitizer", "confined"} & {*phases}) and not (selection or self.is_debug)
        os.environ.setdefault("HOLDFAST_SEED", str(random.randrange(1, 10**9)))
        os.environ["HOLDFAST_GATE"] = "debug" if self.is_debug else "1"
        if not self.is_debug:
            os.environ["HOLDFAST_PROGRAMS"] = str((PACKAGE / "programs").resolve())
        self.known, scripts, self.checks = testlist.find(), script_phases(), []
        for phase in phases:
            for check in scripts.get(phase) or test_checks(phase, self.known, selection, self.is_debug):
                check.phase, check.hash = phase, check.hash_inputs()
                check.log = OUT / re.sub(r"[^\w.]+", "-", f"running {check.key}.log")
                assert all(check.key != other.key for other in self.checks), f"two checks are named {check.key}"
                self.checks.append(check)
        # For each check, the hash of its inputs if it has passed, and its latest duration.
        self.path = OUT / "results.json"
        self.history = json.loads(self.path.read_text()) if self.path.exists() else {}
        repeats = "--all" in options or not self.is_regular
        self.due = [check for check in self.checks if self.earlier(check).get("passed") != check.hash
                    or repeats or check.phase == "package"]
        self.results, self.stage_seconds = {}, {}

    def earlier(self, check):
        return self.history.get(check.key, {})

    def record(self, check):
        result = self.results[check.key] = result_of(check)
        line = f"{result:6} {check.seconds:5.0f} s  {check.phase:11} {check.name}"
        print(line, flush=True)
        with open(OUT / f"{check.phase}.log", "a") as log:
            print(check.output + line, file=log)
        if self.is_regular:
            # After an edit during the run, it is unknown which version has passed.
            digest_of.cache_clear()
            has_passed = result == "passed" and check.hash == check.hash_inputs()
            self.history[check.key] = {"seconds": round(check.seconds), "passed": has_passed and check.hash}
        elif result == "FAILED":
            self.earlier(check).pop("passed", None)
        self.path.with_suffix(".new").write_text(json.dumps(self.history, indent=1, sort_keys=True))
        self.path.with_suffix(".new").replace(self.path)

    def run_stage(self, stage):
        checks = [check for check in self.due if check.stage == stage and check.key not in self.results]
        if not checks:
            return
        print(f"=== {stage}: {len(checks)} checks", flush=True)
        if stage == "quiet" and not wait_until_idle():
            for check in checks:
                check.status, check.output = INCONCLUSIVE, "INCONCLUSIVE: the machine is busy. Stop other work.\n"
                self.record(check)
            return
        # The longest start first, so that no worker is idle at the end.
        checks.sort(key=lambda check: (
            check.weight > 0, -check.weight, -self.earlier(check).get("seconds", 10 * len(check.tests) or 300)))
        for check in pool.run(checks, 3 if self.is_debug else STAGES[stage], echoes=len(self.due) == 1):
            self.record(check)

    def run(self):
        began = time.monotonic()
        for log in OUT.glob("running-*.log"):
            log.unlink()
        for phase in {check.phase for check in self.due}:
            (OUT / f"{phase}.log").write_text("")
        packages = sorted({name for check in self.due for name in debian_packages(check.phase)})
        if subprocess.run(["Tests/Scripts/install-dependencies", *packages]).returncode:
            sys.exit(1)
        self.stage_seconds["builds"], built = time.monotonic() - began, set()
        with contextlib.ExitStack() as programs:
            for stage in STAGES:
                began = time.monotonic()
                names = {name for check in self.due if check.stage == stage for name in check.builds} - built
                self.prepare(names, programs)
                built |= names
                self.stage_seconds["builds"] += time.monotonic() - began
                began = time.monotonic()
                self.run_stage(stage)
                self.stage_seconds[stage] = time.monotonic() - began

    def prepare(self, names, programs):
        """Makes the named builds, and gives the checks that use their tests a command."""
        build(names, self.due, self.builds_tools)
        for check in self.due:
            if check.status is not None and check.key not in self.results:
                self.record(check)
        for name in TEST_PROGRAMS.keys() & names:
            checks = [check for check in self.due if name in check.builds and check.tests and check.status is None]
            program = checks and programs.enter_context(pool.TestProgram(self.known, TEST_PROGRAMS[name]))
            for check in checks:
                check.command = program.command_for(check.tests)

    def summarize(self):
        """Prints the failures and the summary, and returns the exit status."""
        failures = {check.failures(): check for check in self.due if self.results[check.key] != "passed"}
        for text, check in failures.items():
            print(f"\n--- {check.key}\n{text}")
        print(f"\n=== summary (HOLDFAST_SEED={os.environ['HOLDFAST_SEED']})")
        for phase in self.phases:
            ran = [check for check in self.due if check.phase == phase]
            skipped = sum(check.phase == phase for check in self.checks) - len(ran)
            results = {self.results[check.key] for check in ran}
            text = ("FAILED" if "FAILED" in results else "INCONCLUSIVE: the machine was too busy"
                    if "INCONCLUSIVE" in results else "")
            text = (f"{text}; see {OUT}/{phase}.log" if text
                    else "skipped: it has passed on the same programs and tests" if not ran
                    else f"passed; {skipped} checks had passed before" if skipped else "passed")
            print(f"{phase:12} {sum(check.seconds for check in ran):5.0f} s  {text}")
        print("\nThe checks overlap. The stages took:")
        for stage, seconds in {**self.stage_seconds, "total": sum(self.stage_seconds.values())}.items():
            print(f"{stage:12} {seconds:5.0f} s")
        if self.is_debug:
            print("This is not a gate result: the programs were not the packaged ones, and no time limit was enforced.")
        if "HOLDFAST_EARLIER_PACKAGE" not in os.environ and any(check.name == "UpgradeTests" for check in self.due):
            print("Without --earlier, the upgrade tests replaced the programs with the same build.")
        known_issues = {line[:300] for check in self.due
                        for line in re.findall(".*recorded a known issue.*", check.output)}
        if known_issues:
            print("\nKnown issues in the product:", *sorted(known_issues), sep="\n")
        results = self.results.values()
        return 1 if "FAILED" in results else INCONCLUSIVE if "INCONCLUSIVE" in results else 0


def fail(status, text):
    print(f"error: {text}", file=sys.stderr)
    sys.exit(status)


def usage_error(text):
    fail(64, f"{text}; see 'Tests/gate --help'")


def main(arguments):
    phases, selection, options, earlier = [], [], set(), None
    while arguments:
        argument = arguments.pop(0)
        if argument in ("--filter", "--skip"):
            if not arguments or arguments[0].startswith("-"):
                usage_error(f"{argument} needs a regular expression")
            selection += [argument, arguments.pop(0)]
        elif argument == "--earlier":
            if not arguments or not (earlier := Path(os.environ["OLDPWD"], arguments.pop(0))).is_file():
                usage_error("--earlier needs the .deb file of an earlier release")
        elif argument in ("--all", "--debug", "--update-golden"):
            options.add(argument)
        elif argument not in PHASES:
            usage_error(f"unknown {'option' if argument.startswith('-') else 'phase'} '{argument}'")
        elif argument not in phases:
            phases.append(argument)
    if (selection or "--debug" in options) and " ".join(phases) not in ("components", "end-to-end", "etcd", "postgresql"):
        usage_error("--debug, --filter and --skip need exactly one phase, components, end-to-end, etcd or postgresql")
    if "--update-golden" in options and phases != ["models"]:
        usage_error("--update-golden needs the phase models; 'Tests/run --update-golden' rewrites the other files")
    if not re.fullmatch("[1-9][0-9]{0,17}", os.environ.get("HOLDFAST_SEED", "1")):
        usage_error("HOLDFAST_SEED must be a number of 1 to 18 digits with no leading zero")
    if os.geteuid() != 0:
        fail(77, "the gate must run as root, because it creates namespaces, cgroups and file systems\n"
                 "hint: run 'sudo env \"PATH=$PATH\" Tests/gate', or 'Tests/run' for the everyday tests")
    # Variables such as HOLDFAST_CHAOS_FAULTS must not reduce a whole run.
    ignored = "EARLIER_PACKAGE|GATE|PROGRAMS|TESTS|TEST_ENGINE|UPDATE_GOLDEN" if phases else "(?!SEED$).*"
    for name in [name for name in os.environ if re.fullmatch(f"HOLDFAST_({ignored})", name)]:
        del os.environ[name]
    if "--update-golden" in options:
        os.environ["HOLDFAST_UPDATE_GOLDEN"] = "1"
    if earlier:
        os.environ["HOLDFAST_EARLIER_PACKAGE"] = str(earlier)
    OUT.mkdir(parents=True, exist_ok=True)
    with open(OUT / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            fail(1, "another gate is running in this checkout; wait for it to end")
        gate = Gate(phases or PHASES, selection, options)
        gate.run()
        return gate.summarize()


sys.exit(main(sys.argv[1:]))
