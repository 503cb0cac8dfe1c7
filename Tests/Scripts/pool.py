"""Runs commands and built tests in a pool of processes, for Tests/run and Tests/gate."""

import contextlib
import ctypes
import dataclasses
import fcntl
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
SKIPPED = re.compile(r"^\S+ +(?:Test|Suite) .* skipped(?:\.$|: )", re.MULTILINE)


@dataclasses.dataclass
class Job:
    name: str
    command: list = dataclasses.field(default_factory=list)
    environment: dict = dataclasses.field(default_factory=dict)
    # The number of workers that the job stands for.
    weight: int = 1
    # Whether it gets only the processor time that no other process wants. Such jobs run one at a time.
    is_background: bool = False
    # If there are tests, the command is that of the test program, and it gets a network of its own.
    tests: list = dataclasses.field(default_factory=list)
    # The file that has the output while the job runs, and stays if it is interrupted.
    log: Path | None = None
    # It is called just before the job starts, and returns a function that the job's process calls.
    make_preparation: Callable | None = None
    status: int | None = None
    output: str = ""
    seconds: float = 0

    def fail(self, reason):
        self.status, self.output = 1, f"{self.output}error: {reason}\n"

    def count_skipped(self):
        """Returns how many tests were left to the gate, and how many were skipped for lack of rights."""
        reasons = re.findall(r"^\S+ +Test .* skipped(\.|: .*)$", self.output, re.MULTILINE)
        slow = sum("Tests/gate" in reason for reason in reasons)
        return slow, len(reasons) - slow

    def failures(self):
        """Returns the parts of the output that explain a failure."""
        lines = self.output.splitlines()
        starts = [number for number, line in enumerate(lines) if re.search("recorded an issue|[Ff]atal error|^FAIL|^error:", line)]
        numbers = sorted({number for start in starts[:10] for number in range(start, min(start + 7, len(lines)))})
        return "\n".join([lines[number] for number in numbers] or lines[-30:])


class TestProgram:
    """The built tests and the programs that they start.

    They are hard links, so that a build during a long run does not replace them.
    """

    def __init__(self, known, build=".build/debug"):
        self.known, self.build = known, ROOT / build

    def __enter__(self):
        self.directory = Path(tempfile.mkdtemp(prefix="run.", dir=ROOT / ".build"))
        # Some tests run the programs as another user.
        self.directory.chmod(0o755)
        for file in self.build.iterdir():
            if file.is_file() and os.access(file, os.X_OK):
                os.link(file, self.directory / file.name)
        self.command = [self.directory / "holdfastPackageTests.xctest", "--testing-library", "swift-testing"]
        built = subprocess.check_output([*self.command, "--list-tests"], text=True).split()
        targets = {test.target for test in self.known}
        if missed := {name for name in built if name.partition(".")[0] in targets} - {test.id for test in self.known}:
            self.__exit__()
            sys.exit("\n".join(["error: correct Tests/Scripts/testlist.py, which does not find these tests:", *missed]))
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.directory)

    def command_for(self, tests):
        """Returns a command that runs exactly these tests, one at a time. Each pattern slows down its start."""
        wanted = [test.id for test in tests]
        prefix = os.path.commonprefix(wanted)
        others = [test.id for test in self.known if test.id.startswith(prefix) and test.id not in wanted]
        filters, skips = ([prefix], others) if len(others) < len(wanted) else (wanted, [])
        options = [("--filter", text) for text in filters] + [("--skip", text) for text in skips]
        return [*self.command, "--no-parallel", *(f"{option}=^{re.escape(text)}" for option, text in options)]


def use_only_idle_time():
    """Gives this process and its children the lowest priority. It must be the leader of a new session."""
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    # With autogroups, a priority counts only within a session; see sched(7).
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text("19")


def isolate_network():
    """Moves this process into a new network namespace with a loopback interface, if it is allowed to."""
    clone_newnet, set_interface_flags, up = 0x40000000, 0x8914, 1
    if ctypes.CDLL(None).unshare(clone_newnet) == 0:
        with socket.socket() as control:
            fcntl.ioctl(control, set_interface_flags, struct.pack("16sH22x", b"lo", up))


class Worker:
    def __init__(self, job):
        preparation = job.make_preparation and job.make_preparation()

        def prepare():
            if preparation:
                preparation()
            # A shell's background jobs ignore these signals, and the programs under test would inherit that.
            for number in (signal.SIGINT, signal.SIGQUIT):
                signal.signal(number, signal.SIG_DFL)
            if job.tests:
                isolate_network()
            if job.is_background:
                os.setsid()
                use_only_idle_time()

        self.job, self.began, self.unread = job, time.monotonic(), 0
        self.file = job.log.open("wb+") if job.log else tempfile.TemporaryFile()
        fcntl.fcntl(self.file, fcntl.F_SETFL, os.O_APPEND)
        self.process = subprocess.Popen(
            job.command, cwd=ROOT, env=os.environ | job.environment, stdin=subprocess.DEVNULL,
            stdout=self.file, stderr=subprocess.STDOUT, preexec_fn=prepare,
            process_group=None if job.is_background else 0)

    def read(self, start=0):
        return os.pread(self.file.fileno(), os.fstat(self.file.fileno()).st_size, start)

    def echo(self):
        new = self.read(self.unread)
        self.unread += len(new)
        print(new.decode(errors="replace"), end="", flush=True)

    def finish(self):
        job = self.job
        job.seconds, job.status = time.monotonic() - self.began, self.process.returncode
        # Some arguments of tests are 100 kB long.
        job.output = "".join(line[:4000] + "\n" for line in self.read().decode(errors="replace").splitlines())
        self.file.close()
        if job.log:
            job.log.unlink()
        count = re.search(r" Test run with (\d+)", job.output)
        if not count and (job.tests or " Test run started" in job.output):
            job.fail("the test process ended before its last test")
        elif job.tests and int(count[1]) != len(job.tests):
            job.fail(f"{count[1]} tests ran instead of {len(job.tests)}")
        return job


def child_groups(pid):
    """Returns the process groups of a process's children. The harness gives each program its own."""
    groups = set()
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            groups |= {os.getpgid(int(child)) for child in file.read_text().split()}
    return groups


def stop(workers):
    """Signals each process group once, and gives the scripts time to remove their machines and mounts."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    groups = {worker.process.pid for worker in workers}
    groups |= {group for worker in workers if worker.job.tests for group in child_groups(worker.process.pid)}
    for group in groups:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(group, signal.SIGTERM)
            os.killpg(group, signal.SIGCONT)
    for worker in workers:
        # The last lines show the test that hung.
        last = worker.read().decode(errors="replace").splitlines()[-3:]
        with contextlib.suppress(OSError):
            print(f"{worker.job.name} was interrupted after:", *(line[:300] for line in last), sep="\n  ")
    deadline = time.monotonic() + 30
    for group in groups:
        with contextlib.suppress(ProcessLookupError):
            while time.monotonic() < deadline:
                for worker in workers:
                    worker.process.poll()
                os.killpg(group, 0)
                time.sleep(0.1)
            os.killpg(group, signal.SIGKILL)


def run(jobs, capacity, echoes=False):
    """Starts the jobs in order while their weights fit the capacity, and yields each one when it has ended."""
    waiting, workers = [job for job in jobs if not job.is_background], []
    background = [job for job in jobs if job.is_background]
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        while waiting or background or workers:
            if background and not any(worker.job.is_background for worker in workers):
                workers.append(Worker(background.pop(0)))
            while waiting and sum(w.job.weight for w in workers) + min(waiting[0].weight, capacity) <= capacity:
                workers.append(Worker(waiting.pop(0)))
            time.sleep(0.1)
            for worker in list(workers):
                has_ended = worker.process.poll() is not None
                if echoes:
                    worker.echo()
                if has_ended:
                    workers.remove(worker)
                    yield worker.finish()
    finally:
        if workers:
            stop(workers)
