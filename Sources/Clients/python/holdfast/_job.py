"""The job that runs this process."""

from __future__ import annotations

import dataclasses
import os
import socket


@dataclasses.dataclass(frozen=True)
class Job:
    """A run of a job or task."""

    key: str
    #: The fencing token, which increases with every run.
    token: int
    host: str

    def notify_ready(self) -> None:
        """Reports that the job is ready, if it has `ready: notify`."""
        _notify(b"READY=1")

    def notify_alive(self) -> None:
        """Resets the job's watchdog, if it has one."""
        _notify(b"WATCHDOG=1")


def current_job() -> Job | None:
    """Returns the job that runs this process, or `None` if Holdfast did not start it."""
    try:
        key, token, host = (os.environ[f"HOLDFAST_{name}"] for name in ("KEY", "TOKEN", "HOST"))
    except KeyError:
        return None
    return Job(key, int(token), host)


def _notify(message: bytes) -> None:
    """Sends a message as sd_notify(3) does."""
    if address := os.environ.get("NOTIFY_SOCKET"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            connection.sendto(message, "\0" + address[1:] if address[0] == "@" else address)
