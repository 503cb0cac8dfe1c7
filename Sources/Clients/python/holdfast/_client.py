"""The client, and the results of its requests."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import os
import time
from typing import Iterator, Sequence

from ._errors import Conflict, Error, NotFound, OutcomeUnknown
from ._lock import Lock
from ._transport import RETRY_DELAY, TRANSIENT, Document, Exchange, call, find_socket, target

#: The time for which the agent holds one request that waits for a task.
_LONG_POLL = 30.0


@dataclasses.dataclass(frozen=True)
class Entry:
    """A value in the key-value store."""

    value: bytes
    #: Increases with every write. Pass it as `if_token` to compare and swap.
    token: int

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()


@dataclasses.dataclass(frozen=True)
class Change:
    """The new state of a key. `entry` is `None` if the key was deleted or has expired."""

    key: str
    entry: Entry | None


@dataclasses.dataclass(frozen=True)
class Task:
    """A task in a queue."""

    id: str
    #: `pending`, `running`, `done`, `failed`, `held` or `deleted`.
    state: str
    attempts: int


@dataclasses.dataclass(frozen=True)
class Location:
    """The process that runs a job or holds a lock."""

    host: str
    pid: int
    token: int


class Client:
    """A client of the agent on this host. Threads and forked processes can share it.

    `socket` defaults to `$HOLDFAST_SOCKET`, and otherwise to the socket of the system's agent, the
    user's agent or `holdfast dev`. `timeout` limits the wait for each response.
    """

    def __init__(self, socket: str | None = None, timeout: float = 15) -> None:
        self.socket = socket or os.environ.get("HOLDFAST_SOCKET") or find_socket()
        self.timeout = timeout

    def lock(self, name: str, timeout: float | None = None) -> Lock:
        """Returns a lock that is not yet acquired. Without `timeout`, it waits indefinitely."""
        return Lock(self.socket, name, timeout, self.timeout)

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
            return _entry(self._call("GET", target("kv", bucket, key)))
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
        fence: int | None = None,
    ) -> Entry:
        """Writes a value, which expires after `ttl` if that is given.

        Raises `Conflict` unless the current value has `if_token`, where 0 means that the key does
        not exist. Also raises it if an earlier write had a higher `fence`.
        """
        condition = {"replace": if_token is None, "if_token": if_token or None}
        return self._put(bucket, key, value, {**condition, "until": ttl, "fence": fence})

    def delete(self, bucket: str, key: str, *, if_token: int | None = None) -> bool:
        """Deletes a value, and returns whether it existed.

        Raises `Conflict` if the value has a token other than `if_token`.
        """
        outcome = self._call("DELETE", target("kv", bucket, key, if_token=if_token))
        if outcome.get("refusal", "absent") != "absent":
            raise Conflict(f"cannot delete '{bucket}/{key}': {outcome['refusal']}")
        return bool(outcome["won"])

    def watch(self, bucket: str, prefix: str = "") -> Iterator[Change]:
        """Yields the current value of each key that has `prefix`, and then every change.

        Once it has started, the watch resumes after any interruption. It may then omit values that
        were overwritten in the meantime, but always arrives at the current state.
        """
        tokens: dict[str, int] = {}
        # An index that no agent has issued makes the stream start with the current values.
        index, has_started = "start:0", False
        while True:
            try:
                with contextlib.closing(Exchange(self.socket, "GET", self.timeout)) as exchange:
                    exchange.send(target("kv", bucket, watch=1, prefix=prefix or None, since=index))
                    exchange.set_timeout(None)
                    has_started = True
                    for event in exchange.documents(b"data:"):
                        yield from self._changes(event, tokens, bucket, prefix)
                        index = event.get("index", index)
            except TRANSIENT:
                if not has_started:
                    raise
            time.sleep(RETRY_DELAY)

    @contextlib.contextmanager
    def elect(
        self, bucket: str, key: str, value: str | bytes, timeout: float | None = None
    ) -> Iterator[Lock]:
        """Waits to become the leader, and publishes `value` under `key` until the block ends.

        The leader holds the lock `BUCKET/KEY`, with the errors and guarantees of `Lock`. If the
        leader dies, its value is deleted.
        """
        with self.lock(f"{bucket}/{key}", timeout) as lock:
            options = {"replace": True, "fence": lock.token, "while": {"key": lock.name}}
            entry = self._put(bucket, key, value, options)
            process_id = os.getpid()
            try:
                yield lock
            finally:
                # The cluster would delete the value too, but only after the release. A short
                # timeout keeps the release ahead of the lease deadline.
                if os.getpid() == process_id and not lock.lost.is_set():
                    with contextlib.suppress(Error):
                        Client(self.socket, 0.25).delete(bucket, key, if_token=entry.token)

    def observe(self, bucket: str, key: str) -> Iterator[Entry | None]:
        """Yields the value of each leader of an election, and `None` when a leader has gone.

        To read the value of the current leader once, call `get`.
        """
        return (change.entry for change in self.watch(bucket, key) if change.key == key)

    def enqueue(
        self, queue: str, arguments: Sequence[str], *, key: str | None = None, delay: float = 0
    ) -> Task:
        """Adds a task that runs the queue's `command` with `arguments`, after `delay`.

        If the queue already has a task with `key`, that task is returned. The default is a random
        key, so the request is safely repeated until the client's timeout. Pass your own key to
        repeat it later. Raises `Conflict` if an earlier task with the key has failed.
        """
        if isinstance(arguments, str):
            raise TypeError("'arguments' must be a list of strings, not a string")
        task_key = os.urandom(12).hex() if key is None else key
        body = {"arguments": list(arguments), "key": task_key, "delay": delay}
        deadline, may_exist = time.monotonic() + self.timeout, False
        while True:
            try:
                return _task(self._call("POST", target("queues", queue, "tasks"), body))
            except Error as error:
                may_exist = may_exist or isinstance(error, OutcomeUnknown)
                if not may_exist:
                    raise
                if not isinstance(error, TRANSIENT) or time.monotonic() >= deadline:
                    raise OutcomeUnknown(f"the task '{task_key}' may exist: {error}") from error
            time.sleep(RETRY_DELAY)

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

    def _put(self, bucket: str, key: str, value: str | bytes, options: Document) -> Entry:
        data = value.encode() if isinstance(value, str) else value
        body = {name: option for name, option in options.items() if option is not None}
        body["base64"] = base64.b64encode(data).decode()
        outcome = self._call("PUT", target("kv", bucket, key), body)
        if not outcome["won"]:
            raise Conflict(f"cannot put '{bucket}/{key}': {outcome['refusal']}")
        return Entry(data, outcome["entry"]["token"])

    def _changes(
        self, event: Document, tokens: dict[str, int], bucket: str, prefix: str
    ) -> Iterator[Change]:
        """Updates the tokens of the known keys with an event, and yields what has changed."""
        kind, key = event.get("kind"), event.get("key")
        gone: set[str] = set()
        if key is None:
            # The current values follow a gap, but the deletions in it are not reported.
            if kind == "skipped" and tokens:
                gone = tokens.keys() - self._keys(bucket, prefix)
        elif kind in ("deleted", "ended"):
            gone = {key} & tokens.keys()
        elif kind in ("put", "present") and tokens.get(key) != event["token"]:
            tokens[key] = event["token"]
            yield Change(key, _entry(event))
        for key in sorted(gone):
            del tokens[key]
            yield Change(key, None)

    def _keys(self, bucket: str, prefix: str) -> set[str]:
        try:
            listing = self._call("GET", target("kv", bucket, prefix=prefix or None))
        except NotFound:
            return set()
        return {entry["key"] for entry in listing["entries"]}


def _entry(document: Document) -> Entry:
    return Entry(base64.b64decode(document["base64"]), document["token"])


def _task(document: Document) -> Task:
    return Task(document["id"], document["state"], document["attempts"])
