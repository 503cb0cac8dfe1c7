"""Locks that survive a restart of the agent. The manual's reference describes the protocol."""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import os
import threading
import time
import weakref
from typing import Callable, Iterator

from ._errors import Busy, Error, LockLost, NotFound, OutcomeUnknown, Unreachable, from_document
from ._threads import in_thread, result_of
from ._transport import RETRY_DELAY, TRANSIENT, Document, Exchange, call, target

#: How long a waiter repeats its request while the agent restarts.
_RESTART_TIMEOUT = 60.0
#: How long a caller waits for the commit of a release, which then continues in the background.
_RELEASE_TIMEOUT = 3.0
#: How long it may take to read the updates that arrived while this process was paused.
_CATCH_UP_TIME = 0.05
_MAX_EARLIER_NONCES = 64
_NEVER = float("inf")


class Lock:
    """A cluster-wide lock. Get one from `Client.lock`, and use it in `with` or `async with`.

    As with `threading.Lock`, threads and tasks can share one, any of them can release it, and it
    is not reentrant. A forked child does not hold its parent's lock, and never sees `lost` set.

    `lost` is set shortly before the lock ends: if the host loses the quorum or shuts down, if the
    agent stops responding, or if an operator breaks the lock. Unless the lock is released by then,
    **this process is killed,** with the processes that it has started under the lock. With
    `on_lost="notify"` nothing is killed, so only `lost` and `token` protect the work.

    `with` raises `Busy` after the timeout, and `LockLost` at its end if `lost` was set.
    """

    def __init__(
        self, socket: str, name: str, timeout: float | None, agent_timeout: float, options: Document
    ) -> None:
        self.name = name
        #: The fencing token, which increases with every grant. It is 0 until the lock is acquired.
        self.token = 0
        #: Set when the work under the lock must stop, and cleared at the next grant.
        self.lost = threading.Event()
        self._socket = socket
        self._timeout = _NEVER if timeout is None else timeout
        self._agent_timeout = agent_timeout
        self._options = options
        self._reset()
        _locks.add(self)

    def _reset(self) -> None:
        self._changed = threading.Condition()
        self._waiters: set[_Waiter] = set()
        #: The caller that holds the lock or asks the agent for it. The others wait for their turn.
        self._first: _Waiter | None = None
        self._grant: _Grant | None = None

    def __enter__(self) -> Lock:
        self._acquire(_Waiter(self._timeout))
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        with contextlib.suppress(*[LockLost] if kind else []):
            self._end_holding()()

    async def __aenter__(self) -> Lock:
        waiter = _Waiter(self._timeout)
        future = in_thread(lambda: self._acquire(waiter))
        try:
            await result_of(future)
        except BaseException:
            waiter.cancel()
            with self._changed:
                self._changed.notify_all()
            future.add_done_callback(lambda _: future.exception() or in_thread(self._end_holding()))
            raise
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        with contextlib.suppress(*[LockLost] if kind else []):
            await result_of(in_thread(self._end_holding()))

    def acquire(self, blocking: bool = True, timeout: float | None = -1) -> bool:
        """Waits for the lock, and returns whether it was acquired. All hosts share one queue.

        The default `timeout` is that of `Client.lock`, and `None` waits indefinitely. After any
        error, the lock is not held.
        """
        if not blocking and timeout not in (-1, None):
            raise ValueError("a call that does not block cannot have a timeout")
        seconds = self._timeout if timeout == -1 else _NEVER if timeout is None else timeout
        try:
            self._acquire(_Waiter(seconds if blocking else 0))
        except Busy:
            return False
        return True

    def release(self) -> None:
        """Releases the lock, and raises `LockLost` if `lost` was set before the call.

        If the lock is not held, this is the same as `cancel`.
        """
        with self._changed:
            if not self._grant:
                self.cancel()
            finish = self._end_holding()
        finish()

    def cancel(self) -> None:
        """Ends all current waits for this object, as if they had timed out."""
        with self._changed:
            for waiter in self._waiters:
                waiter.cancel()
            self._changed.notify_all()

    def locked(self) -> bool:
        """Returns whether this object has been acquired, and has not been released since."""
        return self._grant is not None

    async def wait_lost(self) -> None:
        """Waits until `lost` is set or the lock is released. A loss cancels no task by itself."""
        if grant := self._grant:
            await result_of(grant.outcome)

    def _did_acquire(self, token: int) -> None:
        """Called under the lock, before the caller gets it."""

    def _will_release(self, token: int) -> None:
        """Called under the lock, after the caller has given it up."""

    def _acquire(self, waiter: _Waiter) -> None:
        unanswered: list[str] = []
        grant = None
        # A signal handler can raise an exception at any point.
        try:
            self._wait_for_turn(waiter)
            exchange, update = self._request_until_granted(waiter, unanswered)
            unanswered[:] = [update["id"]]
            self.lost.clear()
            grant = _Grant(self._socket, self.name, self._options, update, exchange, self.lost)
            grant.start()
            self._did_acquire(update["token"])
            with self._changed:
                waiter.check(self.name)
                self._waiters.discard(waiter)
                self.token, self._grant = update["token"], grant
        except BaseException:
            if grant:
                grant.stop()
                grant.disconnect()
            # An agent may have granted one of these requests.
            for nonce in unanswered:
                _release_in_background(self._socket, target("locks", self.name, id=nonce))
            self._leave(waiter)
            raise

    def _wait_for_turn(self, waiter: _Waiter) -> None:
        with self._changed:
            self._waiters.add(waiter)
            while self._first:
                waiter.check(self.name)
                if not waiter.remaining:
                    raise Busy(f"cannot lock '{self.name}': this process holds it or waits for it")
                self._changed.wait(min(waiter.remaining, threading.TIMEOUT_MAX))
            self._first = waiter

    def _leave(self, waiter: _Waiter | None) -> None:
        with self._changed:
            self._waiters -= {waiter}
            if self._first is waiter:
                self._first = self._grant = None
                self._changed.notify_all()

    def _end_holding(self) -> Callable[[], None]:
        """Decides whether the work ended in time, and returns the blocking rest of the release."""
        grant = holder = None
        # A signal handler can raise an exception at any point.
        try:
            with self._changed:
                grant, holder, self._grant = self._grant, self._first, None
            if not grant:
                return lambda: None
            grant.stop()
            return functools.partial(self._finish_release, grant, holder)
        except BaseException:
            if grant:
                grant.stop()
                in_thread(functools.partial(self._finish_release, grant, holder))
            raise

    def _finish_release(self, grant: _Grant, holder: _Waiter | None) -> None:
        with contextlib.ExitStack() as steps:
            steps.callback(self._leave, holder)
            steps.callback(grant.release)
            if not grant.outcome.result():
                self._will_release(self.token)

    def _request_until_granted(
        self, waiter: _Waiter, unanswered: list[str]
    ) -> tuple[Exchange, Document]:
        last_contact = time.monotonic()
        while True:
            body: Document = {**self._options, "pid": os.getpid(), "earlier": list(unanswered)}
            body["nonce"], patience = os.urandom(16).hex(), None
            if waiter.deadline < _NEVER:
                body["timeout"] = waiter.remaining
                patience = body["timeout"] + self._agent_timeout
            exchange = Exchange(self._socket, "POST", patience)
            unanswered.append(body["nonce"])
            try:
                with waiter.interrupting(exchange):
                    waiter.check(self.name)
                    exchange.send(target("locks", self.name), body)
                    for update in exchange.documents():
                        del unanswered[:-1]
                        if update["state"] == "held":
                            return exchange, update
                        if "error" in update:
                            raise from_document(update["error"])
                        last_contact = _NEVER
            except BaseException as error:
                exchange.interrupt()
                exchange.close()
                if isinstance(error, Error) and not isinstance(error, OutcomeUnknown):
                    unanswered.pop()
                del unanswered[:-_MAX_EARLIER_NONCES]
                if not isinstance(error, TRANSIENT):
                    raise
                waiter.check(self.name)
                if not unanswered:
                    raise
                now = time.monotonic()
                if now >= waiter.deadline and last_contact > now:
                    raise Busy(f"cannot lock '{self.name}': the timeout has passed") from error
                last_contact = min(last_contact, now)
                if now >= min(last_contact + _RESTART_TIMEOUT, waiter.deadline):
                    raise Unreachable(f"cannot lock '{self.name}': {error}") from error
            time.sleep(RETRY_DELAY)


_locks: weakref.WeakSet[Lock] = weakref.WeakSet()


def _reset_locks() -> None:
    for lock in _locks:
        lock._reset()


os.register_at_fork(after_in_child=_reset_locks)


class _Waiter:
    """One wait for a lock, which another thread can cancel."""

    def __init__(self, timeout: float) -> None:
        self.deadline = time.monotonic() + timeout
        self._is_canceled = False
        self._exchange: Exchange | None = None
        self._mutex = threading.RLock()

    @property
    def remaining(self) -> float:
        return max(0, self.deadline - time.monotonic())

    def cancel(self) -> None:
        with self._mutex:
            self._is_canceled = True
            if self._exchange:
                self._exchange.interrupt()

    def check(self, name: str) -> None:
        if self._is_canceled:
            raise Busy(f"cannot lock '{name}': the wait was canceled")

    @contextlib.contextmanager
    def interrupting(self, exchange: Exchange) -> Iterator[None]:
        self._exchange = exchange
        try:
            yield
        finally:
            with self._mutex:
                self._exchange = None


class _Grant:
    """A held lock, and the thread that follows its state."""

    def __init__(
        self,
        socket: str,
        name: str,
        options: Document,
        update: Document,
        exchange: Exchange,
        lost: threading.Event,
    ) -> None:
        #: The reason for the loss, or `None` if the work ended first.
        self.outcome: concurrent.futures.Future[str | None] = concurrent.futures.Future()
        self.outcome.set_running_or_notify_cancel()
        self._socket, self._name, self._id = socket, name, update["id"]
        self._resumption = {**options, "pid": os.getpid(), "id": self._id}
        self._exchange = exchange
        self._lost = lost
        self._mutex = threading.RLock()
        #: When the work must stop, unless the agent reports a renewal.
        self._deadline: float = update["valid_until"]
        self._is_disconnected = False
        self._monitor = threading.Thread(target=self._follow, name="holdfast lock", daemon=True)

    def start(self) -> None:
        self._monitor.start()

    def stop(self) -> None:
        """Records the end of the work, after which a loss no longer concerns the caller."""
        if _uptime() >= self._deadline and not self.outcome.done():
            time.sleep(_CATCH_UP_TIME)
            self._check_deadline()
        self._decide(None)

    def disconnect(self) -> None:
        self._is_disconnected = True
        self._exchange.interrupt()

    def release(self) -> None:
        loss = self.outcome.result()
        request = target("locks", self._name, id=self._id, lost=1 if loss else None)
        deadline, is_first, is_answered = time.monotonic() + _RELEASE_TIMEOUT, True, False
        try:
            while not is_answered and time.monotonic() < deadline:
                try:
                    call(self._socket, "DELETE", request, _RELEASE_TIMEOUT)
                except TRANSIENT:
                    is_first = False
                    time.sleep(RETRY_DELAY)
                    continue
                except NotFound:
                    if is_first and not loss:
                        loss = f"the lock '{self._name}' had already ended"
                is_answered = True
        finally:
            # A restarted agent would not notice that the connection ends.
            if not is_answered:
                _release_in_background(self._socket, request)
            self.disconnect()
        if loss:
            raise LockLost(loss)

    def _decide(self, loss: str | None) -> None:
        with self._mutex:
            if not self.outcome.done():
                if loss:
                    self._lost.set()
                self.outcome.set_result(loss)

    def _check_deadline(self) -> None:
        if _uptime() >= self._deadline:
            self._decide(f"the lock '{self._name}' was lost: the agent has stopped responding")

    def _patience(self) -> float | None:
        """Returns the timeout for the next read."""
        if self.outcome.done():
            return None
        return max(_CATCH_UP_TIME, self._deadline - _uptime())

    def _follow(self) -> None:
        try:
            while self._read_updates() and self._resume():
                pass
        finally:
            self._decide(f"the agent no longer has a record of the lock '{self._name}'")
            # Closing the connection releases the lock, so it stays open until the lock has ended.
            self._exchange.close()

    def _read_updates(self) -> bool:
        """Reads until the lock or the connection ends, and returns whether it was the latter."""
        self._exchange.on_silence(self._patience, self._check_deadline)
        with contextlib.suppress(OutcomeUnknown):
            for update in self._exchange.documents():
                self._deadline = update.get("valid_until", self._deadline)
                if "error" in update:
                    self._decide(str(from_document(update["error"])))
                if update["state"] in ("released", "lost", "refused"):
                    return False
        return True

    def _resume(self) -> bool:
        """Connects to a restarted agent, and returns whether the lock is still held."""
        while True:
            self._check_deadline()
            self._exchange.close()
            self._exchange = Exchange(self._socket, "POST", 0)
            self._exchange.on_silence(self._patience, self._check_deadline)
            if self._is_disconnected:
                return False
            try:
                self._exchange.send(target("locks", self._name), self._resumption)
                return not self._is_disconnected
            except NotFound:
                return False
            except Error:
                time.sleep(RETRY_DELAY)


def _uptime() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _release_in_background(socket: str, request: str) -> None:
    """Repeats a release until an agent has answered it, because a lock can outlast any outage."""

    def release() -> None:
        delay = RETRY_DELAY
        while True:
            try:
                call(socket, "DELETE", request, _RELEASE_TIMEOUT)
                return
            except TRANSIENT:
                time.sleep(delay := min(delay * 1.2, 30))

    in_thread(release)
