"""Locks that survive a restart of the agent. The manual's reference describes the protocol."""

from __future__ import annotations

import contextlib
import os
import threading
import time

from ._errors import Busy, Conflict, Error, LockLost, NotFound, OutcomeUnknown, Unreachable
from ._errors import from_document
from ._transport import RETRY_DELAY, TRANSIENT, Document, Exchange, call, target

#: How long to repeat a request while the agent restarts.
_RESTART_TIMEOUT = 60.0
#: How long a new agent may report a lock as unknown before it has heard from the guard.
_ADOPTION_TIMEOUT = 8.0
#: How long to wait for the commit of a release, which the agent completes in any case.
_RELEASE_TIMEOUT = 3.0
_MAX_EARLIER_NONCES = 64

#: The socket, name, process and thread of a lock that is held.
_Holding = tuple[str, str, int, threading.Thread]
_holdings: set[_Holding] = set()


class Lock:
    """A cluster-wide lock for this process. Get one from `Client.lock`, and use it in `with`.

    If the host loses the quorum, `lost` is set. Unless the lock is then released before the
    host's lease expires, **this process is killed,** with the processes that it has started under
    the lock. The lock passes on only after that. If the agent itself is down or hangs for that
    long, the process is killed without warning.

    Each thread needs its own `Lock`. A forked child does not hold its parent's lock.
    """

    def __init__(self, socket: str, name: str, timeout: float | None, agent_timeout: float) -> None:
        self.name = name
        #: The fencing token, which increases with every grant. It is 0 until the lock is acquired.
        self.token = 0
        #: Set when the work under the lock must stop.
        self.lost = threading.Event()
        self._socket = socket
        self._timeout = None if timeout == float("inf") else timeout
        self._agent_timeout = agent_timeout
        self._grant: _Grant | None = None

    def __enter__(self) -> Lock:
        self.acquire()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            self.release()
        except LockLost:
            if kind is None:
                raise

    def acquire(self) -> None:
        """Waits for the lock. Requests from all hosts are served in order.

        Raises `Busy` after the timeout, and `Conflict` if this thread already holds the lock or
        the name belongs to a job. After any error, the lock is not held.
        """
        holding = (self._socket, self.name, os.getpid(), threading.current_thread())
        if holding in _holdings or self._grant and self._grant.is_in_this_process:
            raise Conflict(f"cannot lock '{self.name}': this thread or object already holds it")
        unanswered: list[str] = []
        # A signal handler can raise an exception at any point.
        try:
            exchange, update = self._request_until_granted(unanswered)
            unanswered[:] = [update["id"]]
            self.token, self.lost = update["token"], threading.Event()
            self._grant = _Grant(holding, update["id"], exchange, self.lost)
            self._grant.start()
        except BaseException:
            grant, self._grant = self._grant, None
            if grant and grant.is_in_this_process:
                grant.disconnect()
            # An agent may have granted one of these requests.
            for nonce in unanswered:
                _release_in_background(self._socket, self.name, nonce)
            raise

    def release(self) -> None:
        """Releases the lock, if this process holds it. Raises `LockLost` if it had been lost."""
        grant, self._grant = self._grant, None
        if grant and grant.is_in_this_process:
            grant.release()

    def _request_until_granted(self, unanswered: list[str]) -> tuple[Exchange, Document]:
        deadline = None if self._timeout is None else time.monotonic() + self._timeout
        last_contact = time.monotonic()
        while True:
            body: Document = {"nonce": os.urandom(16).hex(), "earlier": list(unanswered)}
            patience = None
            if deadline is not None:
                body["timeout"] = max(0, deadline - time.monotonic())
                patience = body["timeout"] + self._agent_timeout
            exchange = Exchange(self._socket, "POST", patience)
            unanswered.append(body["nonce"])
            try:
                exchange.send(target("locks", self.name), body)
                for update in exchange.documents():
                    del unanswered[:-1]
                    if update["state"] == "held":
                        return exchange, update
                    if "error" in update:
                        raise from_document(update["error"])
                    last_contact = float("inf")
            except BaseException as error:
                exchange.interrupt()
                exchange.close()
                if isinstance(error, Error) and not isinstance(error, OutcomeUnknown):
                    unanswered.pop()
                del unanswered[:-_MAX_EARLIER_NONCES]
                if not isinstance(error, TRANSIENT) or not unanswered:
                    raise
                now = time.monotonic()
                if deadline is not None and now >= deadline and last_contact > now:
                    raise Busy(f"cannot lock '{self.name}': the timeout has passed") from error
                last_contact = min(last_contact, now)
                if now >= min(last_contact + _RESTART_TIMEOUT, deadline or float("inf")):
                    raise Unreachable(f"cannot lock '{self.name}': {error}") from error
            time.sleep(RETRY_DELAY)


class _Grant:
    """A held lock, and the thread that follows its state."""

    def __init__(
        self, holding: _Holding, id: str, exchange: Exchange, lost: threading.Event
    ) -> None:
        self._holding = holding
        self._socket, self._name, self._process_id, _ = holding
        self._id = id
        self._exchange = exchange
        self._lost = lost
        self._loss = LockLost(f"the lock '{self._name}' was released by another client")
        self._is_releasing = False
        self._is_released = False
        self._monitor = threading.Thread(target=self._follow, name="holdfast lock", daemon=True)

    def start(self) -> None:
        _holdings.add(self._holding)
        self._monitor.start()

    def disconnect(self) -> None:
        self._is_releasing = self._is_released = True
        self._exchange.interrupt()
        _holdings.discard(self._holding)

    @property
    def is_in_this_process(self) -> bool:
        return self._process_id == os.getpid()

    def release(self) -> None:
        try:
            self._is_releasing = True
            deadline = time.monotonic() + _RESTART_TIMEOUT
            while self._monitor.is_alive():
                start = time.monotonic()
                try:
                    request = target("locks", self._name, id=self._id)
                    call(self._socket, "DELETE", request, _RELEASE_TIMEOUT)
                    break
                except (NotFound, *TRANSIENT):
                    if time.monotonic() >= min(start + _RELEASE_TIMEOUT, deadline):
                        break
                self._monitor.join(RETRY_DELAY)
        except BaseException:
            # A restarted agent would not notice that the connection ends.
            _release_in_background(self._socket, self._name, self._id)
            raise
        finally:
            self.disconnect()
        if self._lost.is_set():
            raise self._loss

    def _follow(self) -> None:
        try:
            while self._read_updates() and self._resume():
                pass
        finally:
            if not self._is_releasing:
                self._lost.set()
            # Closing the connection releases the lock, so it stays open until the lock has ended.
            self._exchange.close()

    def _read_updates(self) -> bool:
        """Reads until the lock or the connection ends, and returns whether it was the latter."""
        self._exchange.set_timeout(None)
        with contextlib.suppress(OutcomeUnknown):
            for update in self._exchange.documents():
                if "error" in update:
                    self._loss = LockLost(str(from_document(update["error"])))
                    self._lost.set()
                if update["state"] in ("released", "lost", "refused"):
                    return False
        return True

    def _resume(self) -> bool:
        """Connects to a restarted agent, and returns whether the lock is still held."""
        unknown_since = float("inf")
        while time.monotonic() < unknown_since + _ADOPTION_TIMEOUT:
            self._exchange.close()
            self._exchange = Exchange(self._socket, "POST", None)
            if self._is_released:
                break
            try:
                self._exchange.send(target("locks", self._name), {"id": self._id})
                return not self._is_released
            except NotFound:
                unknown_since = min(unknown_since, time.monotonic())
            except Error:
                pass
            time.sleep(RETRY_DELAY)
        self._loss = LockLost(f"the agent no longer has a record of the lock '{self._name}'")
        return False


def _release_in_background(socket: str, name: str, id: str) -> None:
    def release() -> None:
        deadline = time.monotonic() + _RESTART_TIMEOUT
        while time.monotonic() < deadline:
            try:
                call(socket, "DELETE", target("locks", name, id=id), _RELEASE_TIMEOUT)
                return
            except TRANSIENT:
                time.sleep(1)
            except Error:
                return

    threading.Thread(target=release, name="holdfast release", daemon=True).start()
