"""The command line of the release gate. Tests/gate describes it, and starts this program."""

import fcntl
import os
import random
import re
import sys
from pathlib import Path

sys.path.append("Tests/Scripts")

import inputs
import passes
import script_checks
import swift_checks
import testlist
from builds import OUT, PACKAGE
from check import UPGRADE
from gate import Gate

PHASES = ["package", "mutants", "models", "simulation", "fuzz", "sanitizer", "confined", "scripts", "components",
          "end-to-end", "chaos", "etcd", "postgresql", "disks", "logind", "interruptions", "budgets", "install", UPGRADE,
          "release", "limits", "manual", "systems", "interfaces"]


def fail(status, text):
    print(f"error: {text}", file=sys.stderr)
    sys.exit(status)


def usage_error(text):
    fail(64, f"{text}; see 'Tests/gate --help'")


def parse(arguments):
    """Returns the named phases, the arguments that select tests, the other options, and the earlier package."""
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
        elif argument in ("--status", "--debug", "--update-golden"):
            options.add(argument)
        elif argument not in PHASES:
            usage_error(f"unknown {'option' if argument.startswith('-') else 'phase'} '{argument}'")
        elif argument not in phases:
            phases.append(argument)
    if "--status" in options and (selection or len(options) > 1):
        usage_error("--status takes only phases and --earlier")
    if (selection or "--debug" in options) and " ".join(phases) not in ("components", "end-to-end", "etcd", "postgresql"):
        usage_error("--debug, --filter and --skip need exactly one phase, components, end-to-end, etcd or postgresql")
    if "--update-golden" in options and phases != ["models"]:
        usage_error("--update-golden needs the phase models; 'Tests/run --update-golden' rewrites the other files")
    if UPGRADE in phases and not earlier and "--status" not in options:
        usage_error(f"the phase {UPGRADE} needs --earlier with the .deb file of an earlier release")
    if earlier and (selection or "--debug" in options):
        usage_error(f"--earlier applies only to the phase {UPGRADE}, which takes no --debug, --filter or --skip")
    if earlier and phases and UPGRADE not in phases:
        print(f"note: --earlier applies only to the phase {UPGRADE}, which is not selected", file=sys.stderr)
    if not re.fullmatch("[1-9][0-9]{0,17}", os.environ.get("HOLDFAST_SEED", "1")):
        usage_error("HOLDFAST_SEED must be a number of 1 to 18 digits with no leading zero")
    return phases, selection, options, earlier


def all_checks(known):
    scripts, checks = script_checks.by_phase(), []
    for phase in PHASES:
        tests = (swift_checks.of_phase(phase, known, [], False) if phase in swift_checks.SELECTIONS
                 else swift_checks.confined(known) if phase == "confined" else [])
        checks += [check.in_phase(phase) for check in scripts.get(phase, []) + tests]
    assert len({check.key for check in checks}) == len(checks), "two checks have the same name"
    for check in checks:
        if gone := [path for path in check.all_inputs().paths if not os.path.exists(path)]:
            fail(1, f"{gone[0]} does not exist, but is an input of the check '{check.key}'\n"
                    "hint: restore it, or correct the inputs in Tests/ReleaseGate/Driver")
    return checks


def not_green(checks):
    entries = passes.read()
    return [check for check in checks if not check.is_green(entries)]


def print_status(checks):
    entries, due = passes.read(), not_green(checks)
    for check in due:
        print(f"{entries[check.key].seconds:5} s" if check.key in entries else "    ? s", check.key, sep="  ")
    if not due:
        print(f"All {len(checks)} checks are green.")
        return 0
    minutes = sum(entries[check.key].seconds for check in due if check.key in entries) / 60
    print(f"{len(due)} of {len(checks)} checks are not green. Their known durations add up to {minutes:.0f} min, "
          "but several run at a time.")
    return 1


def main(arguments):
    phases, selection, options, earlier = parse(arguments)
    is_debug = "--debug" in options
    # Variables such as HOLDFAST_CHAOS_FAULTS must not reduce a whole run.
    ignored = "EARLIER_PACKAGE|GATE|PROGRAMS|TESTS|TEST_ENGINE|UPDATE_GOLDEN" if phases else "(?!SEED$).*"
    for name in [name for name in os.environ if re.fullmatch(f"HOLDFAST_({ignored})", name)]:
        del os.environ[name]
    is_regular = not (selection or options or any(name.startswith("HOLDFAST_") for name in os.environ))
    os.environ.setdefault("HOLDFAST_SEED", str(random.randrange(1, 10**9)))
    os.environ["HOLDFAST_GATE"] = "debug" if is_debug else "1"
    if not is_debug:
        os.environ["HOLDFAST_PROGRAMS"] = str((PACKAGE / "programs").resolve())
    if "--update-golden" in options:
        os.environ["HOLDFAST_UPDATE_GOLDEN"] = "1"

    known = testlist.find()
    checks = all_checks(known)
    for check in checks:
        check.earlier = earlier if check.phase == UPGRADE else None
    chosen = [check for check in checks if check.phase in (phases or PHASES)]
    if "--status" in options:
        return print_status(chosen)
    if selection or is_debug:
        chosen = [check.in_phase(phases[0]) for check in swift_checks.of_phase(phases[0], known, selection, is_debug)]
    chosen = [check for check in chosen if check.phase != UPGRADE or earlier]

    if os.geteuid() != 0:
        fail(77, "the gate must run as root, because it creates namespaces, cgroups and file systems\n"
                 "hint: run 'sudo env \"PATH=$PATH\" Tests/gate', or 'Tests/run' for the everyday tests")
    OUT.mkdir(parents=True, exist_ok=True)
    with open(OUT / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            fail(1, "another gate is running in this checkout; wait for it to end")
        due = not_green(chosen) if is_regular else chosen
        if len(due) < len(chosen):
            print(f"Skipping {len(chosen) - len(due)} of {len(chosen)} checks, which have passed on their present inputs.")
        gate = Gate(due, {check.key for check in checks}, known, is_regular, is_debug)
        status = gate.run(needs_packages="package" in phases)
    if is_regular:
        inputs.forget_files()
        remaining = not_green(checks)
        print(f"\n{len(remaining)} of {len(checks)} checks are not green; 'Tests/gate --status' lists them." if remaining
              else f"\nAll {len(checks)} checks are green.")
        if not phases and not earlier and any(check.phase == UPGRADE for check in remaining):
            print(f"The phase {UPGRADE} has not run, because it needs --earlier.")
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
