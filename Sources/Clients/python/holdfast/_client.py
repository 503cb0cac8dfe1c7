"""The client, and the results of its requests."""

from __future__ import annotations

import base64
import builtins
import contextlib
import dataclasses
import os
import socket
import time
from typing import Literal, Mapping, Sequence, overload

from ._errors import Conflict, Error, NotFound, OutcomeUnknown, as_connection_error
from ._lock import Lock
from ._transport import RETRY_DELAY, TRANSIENT, Document, call, connect_by_key, find_socket, target
from ._watch import Change, Entry, State, Stream, Watch, entry_of, leaders

#: The time for which the agent holds one request that waits for a task.
_LONG_POLL = 30.0


@dataclasses.dataclass(frozen=True)
class Task:
    """A task in a queue."""

    id: str
    #: `pending`, `running`, `done`, `failed`, `held` or `deleted`.
    state: str
    attempts: int
    #: Of the last attempt that has ended, or 128 plus its signal. `None` if it has neither.
    exit_status: int | None = None


@dataclasses.dataclass(frozen=True)
class Location:
    """The process that runs a job or holds a lock."""

    host: str
    pid: int
    token: int


@dataclasses.dataclass(frozen=True)
class Process(Location):
    """The process of a job that is ready."""

    key: str
    _client: Client = dataclasses.field(repr=False, compare=False)

    def connect(self, timeout: float | None = None) -> socket.socket:
        """Connects to the key, as `Client.connect` does. It may have a later process by now."""
        return self._client.connect(self.key, timeout)


class Client:
    """A client of the agent on this host. Threads and forked processes can share it.

    `socket` defaults to `$HOLDFAST_SOCKET`, and otherwise to the socket of the system's agent, the
    user's agent or `holdfast dev`. `timeout` limits the wait for each response.
    """

    def __init__(self, socket: str | None = None, timeout: float = 15) -> None:
        self.socket = socket or os.environ.get("HOLDFAST_SOCKET") or find_socket()
        self.timeout = timeout

    def lock(
        self,
        name: str,
        timeout: float | None = None,
        *,
        permits: int = 1,
        on_lost: Literal["kill", "notify"] = "kill",
    ) -> Lock:
        """Returns a lock that is not yet acquired. Without `timeout`, it waits indefinitely.

        Up to `permits` objects can hold it at once, and all must name the same number. `Lock`
        explains `on_lost`.
        """
        options = {"permits": permits, "on_lost": on_lost, "renewals": True}
        return Lock(self.socket, name, timeout, self.timeout, options)

    def run(self, key: str, spec: Mapping[str, object], timeout: float = 30) -> Process:
        """Returns the process of a key once it is ready, and starts it from `spec` if there is none.

        `spec` has the fields of a job in a jobs file, such as `{"command": ["worker"], "port": {}}`, and
        `restart` defaults to `on-failure`. All callers on all hosts get the same process, which keeps
        the definition that started it. A job that has ended is forgotten after a day.

        Raises `InvalidRequest` with the name of an invalid field, `Conflict` if the job is stopped or has
        reached its restart limit, and `NotReady` if the run that this call started has ended or
        `timeout` is over. It needs the rights of `holdfast run`.
        """
        request = target("keys", key, "run", wait=f"{timeout:.3f}", require_ready=1)
        job = call(self.socket, "POST", request, timeout + self.timeout, dict(spec))
        return Process(job["host"], job["pid"], job["token"], key, self)

    def connect(self, key: str, timeout: float | None = None) -> socket.socket:
        """Connects to the `port` or `socket` of a job on any host, and starts it if it is on demand.

        A stored template starts its key. The call waits up to the `timeout` of the job's port.
        `timeout` limits that wait too, and becomes the timeout of the socket. The connection never
        leads to the process of another key. An end of file means that the job has closed it. After
        any other end, such as a crash or a lost host, reading raises `ConnectionResetError`.

        Raises `NotFound`, `PermissionDenied` without a grant, `Conflict` if the job is stopped,
        `NotReady` if it has failed to start or is not ready in time, and `Unavailable` if there is no
        quorum or the template is full. Nothing was sent to the job then. Each of these errors is also a
        `ConnectionError`, like that of any other socket.
        """
        try:
            return connect_by_key(self.socket, key, timeout)
        except Error as error:
            kind: type = type(error)
            raise as_connection_error(kind)(str(error)) from error.__cause__

    def stop(self, key: str, timeout: float = 30) -> bool:
        """Stops a job, and returns whether it has exited within `timeout`. Raises `NotFound`."""
        request = target("keys", key, "stop", wait=f"{timeout:.3f}")
        return "host" not in call(self.socket, "POST", request, timeout + self.timeout)

    def delete_job(self, key: str) -> bool:
        """Stops and deletes a job, and returns whether it has exited within 20 s. Raises `NotFound`."""
        return "host" not in call(self.socket, "DELETE", target("keys", key), _LONG_POLL + self.timeout)

    def whereis(self, name: str) -> Location | None:
        """Returns where a job runs or a lock is held, or `None` if it is nowhere."""
        with contextlib.suppress(NotFound):
            key = self._call("GET", target("keys", name))
            for found in key.get("lock", {}).get("holders") or [key]:
                if all(field in found for field in ("host", "pid", "token")):
                    return Location(found["host"], found["pid"], found["token"])
        return None

    def get(self, bucket: str, key: str) -> Entry | None:
        """Reads a value from a quorum. Returns `None` if the key does not exist."""
        try:
            return entry_of(self._call("GET", target("kv", bucket, key)))
        except NotFound:
            return None

    def put(
        self,
        bucket: str,
        key: str,
        value: str | bytes,
        *,
        if_token: int | None = None,
        ttl: float | None = None,
        while_alive: bool = False,
        while_held: str | None = None,
        fence: int | None = None,
    ) -> Entry:
        """Writes a value. It can end after `ttl`, with this process, or with a lock or a job's run.

        Raises `Conflict` unless the current value has `if_token`, where 0 means that the key does
        not exist. Also raises it if an earlier write had a higher `fence`. A leader that passes
        its token as `fence` keeps its value tied to its leadership.
        """
        data = value.encode() if isinstance(value, str) else value
        lifetime = _present(pid=os.getpid() if while_alive else None, key=while_held)
        body = _present(replace=if_token is None, if_token=if_token or None, until=ttl, fence=fence)
        body.update(_present(base64=base64.b64encode(data).decode(), **{"while": lifetime or None}))
        outcome = self._call("PUT", target("kv", bucket, key), body)
        if not outcome["won"]:
            raise Conflict(f"cannot put '{bucket}/{key}': {outcome['refusal']}")
        return Entry(data, outcome["entry"]["token"])

    def list(self, bucket: str, prefix: str = "", *, stale: bool = False) -> builtins.list[str]:
        """Returns the sorted keys that have `prefix`. This host may not know the latest writes.

        Raises `Unavailable` without a quorum, unless `stale` is set.
        """
        keys: builtins.list[str] = []
        page: Document = {}
        with contextlib.suppress(NotFound):
            while not page or "next" in page:
                request = target(
                    "kv",
                    bucket,
                    prefix=prefix or None,
                    after=page.get("next"),
                    stale="true" if stale else None,
                )
                page = self._call("GET", request)
                keys += (entry["key"] for entry in page["entries"])
        return keys

    def delete(self, bucket: str, key: str, *, if_token: int | None = None) -> bool:
        """Deletes a value, and returns whether it existed.

        Raises `Conflict` if the value has a token other than `if_token`.
        """
        outcome = self._call("DELETE", target("kv", bucket, key, if_token=if_token))
        if outcome.get("refusal", "absent") != "absent":
            raise Conflict(f"cannot delete '{bucket}/{key}': {outcome['refusal']}")
        return bool(outcome["won"])

    @overload
    def watch(self, bucket: str, prefix: str = "") -> Watch[Change]:
        ...

    @overload
    def watch(self, bucket: str, prefix: str = "", *, states: bool) -> Watch[Change | State]:
        ...

    def watch(
        self, bucket: str, prefix: str = "", *, states: bool = False
    ) -> Watch[Change | State]:
        """Yields the current value of each key that has `prefix`, and then the changes.

        It can omit a value that was soon overwritten, but always arrives at the current state.
        With `states`, it also yields a `State` whenever that changes.
        """
        stream = Stream(self.socket, self.timeout, bucket, prefix)
        return Watch(stream, (item for item in stream if states or isinstance(item, Change)))

    def elect(
        self,
        bucket: str,
        key: str,
        value: str | bytes,
        timeout: float | None = None,
        *,
        on_lost: Literal["kill", "notify"] = "kill",
    ) -> Lock:
        """Returns the lock `BUCKET/KEY`, whose holder leads and publishes `value` under `key`.

        The value is deleted when the leadership ends. `lost` is also set when the host is drained,
        to ask the leader to resign.
        """
        options = {"on_lost": on_lost, "renewals": True, "resigns_on_drain": True}
        return _Election(self, bucket, key, value, timeout, options)

    def observe(self, bucket: str, key: str) -> Watch[Entry | None]:
        """Yields the value of an election's leader, at first and after each change.

        It yields `None` if there is no leader, or if this host is cut off and cannot know. To
        read the value once, call `get`.
        """
        stream = Stream(self.socket, self.timeout, bucket, key)
        return Watch(stream, leaders(stream, key))

    def next_number(self, sequence: str, *, agreed: bool | None = None) -> int:
        """Allocates the lowest unused number of a sequence.

        A new sequence is agreed, so it needs a quorum and issues no number twice. With `agreed=False`,
        it is free, and both sides of a partition can allocate the same number. Raises `Conflict` if
        the sequence is exhausted, or is not of the kind that `agreed` names.
        """
        request = target("sequences", sequence, "next", agreed=None if agreed is None else int(agreed))
        return int(self._call("POST", request)["ranges"][0]["first"])

    def enqueue(
        self, queue: str, arguments: Sequence[str], *, key: str | None = None, delay: float = 0
    ) -> Task:
        """Adds a task that runs the queue's `command` with `arguments`, after `delay`.

        If the queue already has a task with `key`, that task is returned. The default is a random
        key, which `OutcomeUnknown` names. Repeating the call with that key is safe only within the
        queue's `retention`. Raises `Conflict` if an earlier task with the key has failed.
        """
        if isinstance(arguments, str):
            raise TypeError("'arguments' must be a list of strings, not a string")
        task_key = os.urandom(12).hex() if key is None else key
        body = {"arguments": list(arguments), "key": task_key, "delay": delay}
        try:
            return _task(self._call("POST", target("queues", queue, "tasks"), body))
        except OutcomeUnknown as error:
            raise OutcomeUnknown(f"the task '{task_key}' may exist: {error}") from error

    def wait(self, queue: str, task_id: str, timeout: float | None = None) -> Task:
        """Returns a task when it is no longer pending or running, or as it is after `timeout`.

        Raises `NotFound` if the task was deleted, or is older than the queue's `retention`.
        """
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        task = _task(self._call("GET", target("queues", queue, "tasks", task_id)))
        while task.state in ("pending", "running") and time.monotonic() < deadline:
            wait = max(0, min(_LONG_POLL, deadline - time.monotonic()))
            request = target("queues", queue, "tasks", task_id, wait=f"{wait:.3f}")
            with contextlib.suppress(*TRANSIENT):
                task = _task(call(self.socket, "GET", request, wait + self.timeout))
            if task.state in ("pending", "running"):
                time.sleep(RETRY_DELAY)
        return task

    def _call(self, method: str, request: str, body: Document | None = None) -> Document:
        return call(self.socket, method, request, self.timeout, body)


class _Election(Lock):
    """A lock whose holder publishes a value."""

    def __init__(
        self,
        client: Client,
        bucket: str,
        key: str,
        value: str | bytes,
        timeout: float | None,
        options: Document,
    ) -> None:
        super().__init__(client.socket, f"{bucket}/{key}", timeout, client.timeout, options)
        self._client, self._bucket, self._key, self._value = client, bucket, key, value

    def _did_acquire(self, token: int) -> None:
        self._client.put(self._bucket, self._key, self._value, while_held=self.name, fence=token)

    def _will_release(self, token: int) -> None:
        # The cluster would delete the value too, but only after the release. The fence rejects
        # later writes of this leader, and the timeout keeps the release ahead of the deadline.
        with contextlib.suppress(Error):
            call(self._socket, "DELETE", target("kv", self._bucket, self._key, fence=token + 1), 0.25)


def _present(**fields: object) -> Document:
    return {name: value for name, value in fields.items() if value is not None}


def _task(document: Document) -> Task:
    run = max(document.get("runs") or [{}], key=lambda run: run.get("token", 0))
    status = 128 + run["signal"] if "signal" in run else run.get("code")
    return Task(document["id"], document["state"], document["attempts"], status)
