"""A real cluster of one host for the tests of an application. It needs the program `holdfast`.

For pytest, `holdfast.pytest_plugin` has the fixture `holdfast_client`.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
import tempfile
import time
from typing import Iterator

from ._client import Client
from ._errors import Error, Unreachable

_START_TIMEOUT = 60.0
# The cluster stops at the end of its input, and so does not outlive tests that are killed.
_SCRIPT = """exec 3<&0; (read -r _ <&3 || kill $$) &
exec holdfast dev --hosts 1 --directory "$0/cluster" >"$0/log" 2>&1"""


@contextlib.contextmanager
def cluster() -> Iterator[Client]:
    """Starts a cluster, and returns its client. The cluster and its data end with the block.

    Meanwhile, the environment selects this cluster for every new client and `holdfast` command.
    Release all locks before the end, because a shutdown stops their holders. Raises `Unreachable`
    if the cluster does not start.
    """
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory(prefix="holdfast-test.", dir="/tmp") as directory, _selecting(
        f"{directory}/cluster/h1/holdfast.sock"
    ):
        process = subprocess.Popen(["sh", "-c", _SCRIPT, directory], stdin=subprocess.PIPE)
        try:
            client = Client()
            deadline = time.monotonic() + _START_TIMEOUT
            while not _is_ready(client):
                if process.poll() is not None or time.monotonic() >= deadline:
                    log = pathlib.Path(directory, "log").read_text().strip()
                    raise Unreachable(f"'holdfast dev' did not start: {log}")
                time.sleep(0.05)
            yield client
        finally:
            process.terminate()
            process.communicate(b"\n")


@contextlib.contextmanager
def _selecting(socket: str) -> Iterator[None]:
    """Overrides every variable that selects a cluster, so that a test cannot reach another one."""
    names = ("HOLDFAST_SOCKET", "HOLDFAST_ADDRESS", "HOLDFAST_CERTIFICATES")
    saved = {name: os.environ.pop(name) for name in names if name in os.environ}
    os.environ["HOLDFAST_SOCKET"] = socket
    try:
        yield
    finally:
        os.environ.pop("HOLDFAST_SOCKET", None)
        os.environ.update(saved)


def _is_ready(client: Client) -> bool:
    try:
        with client.lock("holdfast-test", 1, on_lost="notify"):
            return True
    except Error:
        return False
