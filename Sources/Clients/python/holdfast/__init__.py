"""Locks, leader election, values and tasks from the Holdfast agent on this host.

    import holdfast

    with holdfast.Client().lock("migrate", timeout=30) as lock:
        migrate(token=lock.token)

Times are in seconds. Every error of a request is a subclass of `Error`.
"""

from ._client import Change, Client, Entry, Location, Task
from ._errors import (
    Busy,
    Conflict,
    Error,
    InvalidRequest,
    LockLost,
    NotFound,
    OutcomeUnknown,
    PermissionDenied,
    Unavailable,
    Unreachable,
)
from ._job import Job, current_job
from ._lock import Lock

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
    "OutcomeUnknown",
    "PermissionDenied",
    "Task",
    "Unavailable",
    "Unreachable",
    "current_job",
]
