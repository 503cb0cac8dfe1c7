"""Watches of values, which resume after any interruption."""

from __future__ import annotations

import base64
import concurrent.futures
import dataclasses
import enum
import itertools
import threading
import time
import weakref
from typing import Generic, Iterator, TypeVar

from ._threads import in_thread, result_of
from ._transport import RETRY_DELAY, TRANSIENT, Document, Exchange, target

#: The agent repeats the state of a watch every second, so it hangs if it is silent for this long.
_SILENCE_TIMEOUT = 5.0

_Item = TypeVar("_Item", covariant=True)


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


def entry_of(document: Document) -> Entry:
    return Entry(base64.b64decode(document["base64"]), document["token"])


@dataclasses.dataclass(frozen=True)
class Change:
    """The new state of a key. `entry` is `None` if the key was deleted or has expired."""

    key: str
    entry: Entry | None


class State(enum.Enum):
    """Whether the changes that a watch has yielded so far give the current values."""

    #: They do. The first one marks the end of the initial values.
    CURRENT = "current"
    #: The host is cut off or its agent is down, so they may be out of date.
    STALE = "stale"


class Watch(Generic[_Item]):
    """An iterator for `for` or `async for`. It ends only when it is closed or refused."""

    def __init__(self, stream: Stream, items: Iterator[_Item]) -> None:
        self._stream = stream
        self._items = items
        self._pending: concurrent.futures.Future[list[_Item]] | None = None
        weakref.finalize(self, stream.close)

    def close(self) -> None:
        """Ends the iteration, even if another thread waits in it. The end of `with` does this."""
        self._stream.close()

    def __enter__(self) -> Watch[_Item]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Watch[_Item]:
        return self

    def __next__(self) -> _Item:
        return next(self._items)

    def __aiter__(self) -> Watch[_Item]:
        return self

    async def __anext__(self) -> _Item:
        # The read of a canceled call continues, and the next call gets its item.
        items = self._items
        self._pending = self._pending or in_thread(lambda: list(itertools.islice(items, 1)))
        found = await result_of(self._pending)
        self._pending = None
        if not found:
            raise StopAsyncIteration
        return found[0]


class Stream:
    """The changes to the keys with a prefix, and their state."""

    def __init__(self, socket: str, timeout: float, bucket: str, prefix: str) -> None:
        self._socket, self._timeout, self._bucket, self._prefix = socket, timeout, bucket, prefix
        self._is_closed = False
        self._exchange: Exchange | None = None
        self._mutex = threading.RLock()

    def close(self) -> None:
        with self._mutex:
            self._is_closed = True
            if self._exchange:
                self._exchange.interrupt()

    def __iter__(self) -> Iterator[Change | State]:
        tokens: dict[str, int] = {}
        # The keys that have not been listed since the last gap, in which they may have been deleted.
        missing: set[str] = set()
        state = None
        for event in self._events():
            kind, key = event.get("kind"), event.get("key")
            gone: set[str] = set()
            if kind == "skipped" and key is None:
                missing = set(tokens)
            elif kind == "current":
                gone, missing = missing, set()
            elif kind in ("deleted", "ended"):
                gone = {event["key"]}
            elif kind in ("put", "present"):
                missing.discard(event["key"])
                if tokens.get(event["key"]) != event["token"]:
                    tokens[event["key"]] = event["token"]
                    yield Change(event["key"], entry_of(event))
            for name in sorted(gone & tokens.keys()):
                del tokens[name]
                yield Change(name, None)
            if kind in ("current", "stale") and kind != state:
                state = kind
                yield State(kind)

    def _events(self) -> Iterator[Document]:
        index, has_started = None, False
        while True:
            exchange = self._exchange = Exchange(self._socket, "GET", self._timeout)
            try:
                if self._is_closed:
                    return
                prefix = self._prefix or None
                exchange.send(target("kv", self._bucket, watch=1, state=1, prefix=prefix, since=index))
                exchange.set_timeout(_SILENCE_TIMEOUT)
                has_started = True
                for event in exchange.documents(b"data:"):
                    if self._is_closed:
                        return
                    yield event
                    index = event.get("index", index)
            except TRANSIENT:
                if self._is_closed:
                    return
                if not has_started:
                    raise
            finally:
                with self._mutex:
                    self._exchange = None
                exchange.close()
            yield {"kind": "stale"}
            time.sleep(RETRY_DELAY)


def leaders(events: Stream, key: str) -> Iterator[Entry | None]:
    """Yields the value of `key` whenever it changes, and `None` while it is absent or unknown."""
    entry, is_current = None, False
    reported: list[Entry | None] = []
    for event in events:
        if isinstance(event, State):
            is_current = event is State.CURRENT
        elif event.key == key:
            entry = event.entry
        if is_current or isinstance(event, State):
            leader = entry if is_current else None
            if reported != [leader]:
                reported = [leader]
                yield leader
