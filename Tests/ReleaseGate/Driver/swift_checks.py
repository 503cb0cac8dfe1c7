"""The checks that run Swift tests, with their inputs. Each is one module or one end-to-end suite."""

import re

import suites
import testlist
from builds import HOW_TO
from check import STAGES, UPGRADE, Check
from inputs import EVERYTHING, Inputs, files_in

END_TO_END = "EndToEndTests"
# The chaos tests that judge only safety, and the engines' own tests.
BESIDE_COMPUTE = r"ChaosTests/(underLoad|onEtcd|onPostgreSQL)"
ON_ETCD, ON_POSTGRESQL = "EtcdTests|ChaosTests/onEtcd", "PostgreSQLTests|ChaosTests/onPostgreSQL"
# The tests of these modules only compute, and the gate gives them many more seeds, so it optimizes the modules.
OPTIMIZED = [f"Holdfast{name}Tests" for name in ("Calendar", "GuardCore", "Node", "Records", "Sequences", "Spec")]
SELECTIONS = {
    "components": r"^(?!EndToEndTests\.)",
    "end-to-end": rf"^EndToEndTests\.(?!.*({BESIDE_COMPUTE}|{ON_ETCD}|{ON_POSTGRESQL}))",
    "chaos": "ChaosTests/underLoad",
    "etcd": rf"^SmokeTests\.SmokeTests|^HoldfastEngineTests|EffectTests|{ON_ETCD}",
    "postgresql": rf"^SmokeTests\.SmokeTests|^HoldfastEngineTests|EffectTests|{ON_POSTGRESQL}",
    UPGRADE: r"^EndToEndTests\..*/UpgradeTests/",
}
CONFINED = r"SmokeTests|Holdfast(|API|Command|Daemon|Guard|Import|Listeners|Processes|Storage|System|Transport)Tests"
SHIPPED = {"HoldfastPrograms", "holdfast-guard", "holdfast-run", "holdfastd"}

FORMATS, CONFORMANCE = "Tests/Golden/formats", "Tests/Support/Conformance"
# TestPrograms.swift copies these files for every cluster.
CLUSTER = ["Sources/Clients/python/holdfast", f"{CONFORMANCE}/actor.py", f"{CONFORMANCE}/later-agent",
           "Tests/Golden/openapi.json", "Tests/Support/Keys", "Tests/Support/Peers/port-test-peer"]
# What a module or an end-to-end suite reads outside its own directory.
READS = {
    "HoldfastCoreTests": [FORMATS],
    "HoldfastDaemonTests": [FORMATS, "units/holdfast-agent.service", "units/user/holdfast-agent.service"],
    "HoldfastGuardCoreTests": [FORMATS],
    "HoldfastNodeTests": [FORMATS],
    "HoldfastRunCoreTests": [FORMATS],
    "HoldfastSequencesTests": [FORMATS],
    "HoldfastSpecTests": ["examples/quickstart/jobs.yaml", "examples/cron-worker/jobs.yaml"],
    "HoldfastTransportTests": [FORMATS],
    "HoldfastTrustTests": [FORMATS],
    "GoldenTests": ["Tests/Golden", "Sources/Documentation/reference"],
    "GuardGateTests": ["Sources/Documentation/internals/system-calls.md"],
    "SmokeTests": [*CLUSTER, "Tests/Golden/releases"],
    "TidyTests": EVERYTHING,
    END_TO_END: CLUSTER,
    "ClientConformanceTests": [CONFORMANCE, "Sources/Clients/go", f"{HOW_TO}/applications.md", f"{HOW_TO}/fencing-tokens.md"],
    "ConnectionFloodTests": ["examples", "Tests/Support/Peers/flood-handshakes"],
    "EffectTests": [CONFORMANCE, "Sources/Clients/go"],
    **{f"{name}Tests": ["examples"] for name in (
        "ClientCertificate", "Container", "CronWorkerExample", "ObjectIDExample", "Port", "Privilege", "ProjectsExample",
        "Recipe", "ServiceExample")},
}


def inputs_of_target(target):
    return Inputs(testlist.with_programs([target]), READS.get(target, []))


def inputs_of(name, tests):
    inputs = inputs_of_target(tests[0].target)
    if tests[0].target != END_TO_END:
        return inputs
    directory = tests[0].directory.relative_to(testlist.TESTS.parent)
    own = {test.file.relative_to(testlist.TESTS.parent) for test in tests}
    return inputs + Inputs(paths=READS.get(name, []), only={END_TO_END: suites.files_of(own, files_in(directory))})


def of_phase(phase, known, selection, is_debug):
    """Returns one check for the tests of each module or end-to-end suite in each stage."""
    groups = {}
    for test in testlist.require([test for test in known if re.search(SELECTIONS[phase], test.id)], selection):
        stage = ("pool" if is_debug else "quiet" if test.is_timed
                 else "compute" if re.search(BESIDE_COMPUTE, test.id) or test.target in OPTIMIZED else "pool")
        name = re.split("[./]", test.id)[-2] if test.target == END_TO_END else test.target
        groups.setdefault((name, stage), []).append(test)
    checks = []
    for (name, stage), tests in groups.items():
        inputs = inputs_of(name, tests)
        environment = {"HOLDFAST_TEST_ENGINE": phase} if phase in ("etcd", "postgresql") else {}
        builds = ("optimized tests",) if name in OPTIMIZED and stage == "compute" else ("tests",)
        if SHIPPED.isdisjoint(inputs.targets):
            environment["HOLDFAST_PROGRAMS"] = "/nonexistent"
        elif not is_debug:
            builds += ("programs",)
        # These load the machine themselves, and their time limits allow no other load.
        is_alone = stage == "quiet" and name in ("ChaosTests", "ConnectionFloodTests")
        weight = STAGES["quiet"] if is_alone else 0 if (name, stage) == ("ChaosTests", "compute") else 1
        checks.append(Check(name + (" (timed)" if stage == "quiet" else ""), environment=environment, weight=weight,
                            tests=tests, stage=stage, builds=builds, inputs=inputs))
    return checks


def confined(known):
    """Returns checks that repeat the everyday tests that start processes, with fewer rights."""
    script = "Tests/Scripts/run-confined"
    return [
        Check(f"{target} ({setting})", [script, setting, "env", "-u", "HOLDFAST_GATE", "-u", "HOLDFAST_PROGRAMS"],
              tests=[test for test in known if test.target == target], builds=("tests",), may_skip=True,
              inputs=inputs_of_target(target) + Inputs(paths=[script, "Tests/Scripts/pool.py"]))
        for target in sorted({test.target for test in known if re.fullmatch(CONFINED, test.target)})
        for setting in ("container", "user")]
