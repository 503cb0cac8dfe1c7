"""The errors of the client."""

from __future__ import annotations

import functools
from typing import Any


class Error(Exception):
    """A failed request. Nothing was changed, unless the error is `OutcomeUnknown` or `NotReady`."""


class Unreachable(Error):
    """The agent on this host is not running, or does not respond."""


class Unavailable(Error):
    """The cluster has no quorum, or a quota is exhausted. Try again later."""


class OutcomeUnknown(Error):
    """The change may or may not take effect. Read the current state before you repeat it."""


class PermissionDenied(Error):
    """The user has no grant for the request. The message shows the grant to add."""


class NotFound(Error):
    """The job, queue or task does not exist."""


class Conflict(Error):
    """A condition does not hold, or the request conflicts with the current state."""


class InvalidRequest(Error):
    """A name or value is invalid."""


class Busy(Error):
    """Another process held the lock until the timeout, or the wait was canceled."""


class NotReady(Error):
    """The job of a `run` or `connect` has ended, or was not ready in time. It may still start."""


class LockLost(Error):
    """The lock was lost while it was held, so the work under it may be incomplete."""


_BY_STATUS = {
    403: PermissionDenied,
    404: NotFound,
    409: Conflict,
    424: NotReady,
    500: OutcomeUnknown,
    503: Unavailable,
    504: OutcomeUnknown,
}
_TEMPORARY_EXIT_STATUS = 75
# An error in a stream has no HTTP status, but names the exit status of a command.
_STATUS_BY_EXIT_STATUS = {65: 409, _TEMPORARY_EXIT_STATUS: 409, 77: 403}


def from_document(document: dict[str, Any], status: int | None = None) -> Error:
    """Converts an error document of the API."""
    if status is None:
        status = _STATUS_BY_EXIT_STATUS.get(document.get("exit", 0), 503)
    kind = _BY_STATUS.get(status, InvalidRequest)
    if kind is Conflict and document.get("exit") == _TEMPORARY_EXIT_STATUS:
        kind = Busy
    return kind(f"{document.get('error')}: {document.get('cause')} (hint: {document.get('hint')})")


@functools.cache
def as_connection_error(kind: type) -> type[Error]:
    """Returns a subclass of an error that code for sockets also catches."""
    return type(kind.__name__, (kind, ConnectionError), {"__module__": kind.__module__})
