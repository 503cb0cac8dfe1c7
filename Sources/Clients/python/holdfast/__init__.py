"""Singleton processes, locks, leader election, values and tasks from the Holdfast agent on this host.

    import holdfast

    with holdfast.Client().lock("migrate", timeout=30) as lock:
        migrate(token=lock.token)

Times are in seconds. Every error of a request is a subclass of `Error`. Locks, elections and watches
also work with `async with` and `async for`. The other calls block, so use `asyncio.to_thread`.
"""

from ._client import Client, Location, Process, Task
from ._errors import (
    Busy,
    Conflict,
    Error,
    InvalidRequest,
    LockLost,
    NotFound,
    NotReady,
    OutcomeUnknown,
    PermissionDenied,
    Unavailable,
    Unreachable,
)
from ._job import Job, current_job
from ._lock import Lock
from ._watch import Change, Entry, State, Watch

__all__ = [
    "Busy",
    "Change",
    "Client",
    "Conflict",
    "Entry",
    "Error",
    "InvalidRequest",
    "Job",
    "Location",
    "Lock",
    "LockLost",
    "NotFound",
    "NotReady",
    "OutcomeUnknown",
    "PermissionDenied",
    "Process",
    "State",
    "Task",
    "Unavailable",
    "Unreachable",
    "Watch",
    "current_job",
]
