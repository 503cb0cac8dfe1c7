"""HTTP requests to the agent's Unix socket."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import socket
import time
import urllib.parse
from typing import Any, Callable, Iterator

from ._errors import InvalidRequest, NotReady, OutcomeUnknown, Unavailable, Unreachable, from_document

Document = dict[str, Any]

SYSTEM_SOCKET = "/run/holdfast/holdfast.sock"
RETRY_DELAY = 0.1
#: The errors after which the same request can succeed, for example once the agent has restarted.
TRANSIENT = (Unreachable, Unavailable, OutcomeUnknown)


def find_socket() -> str:
    """Returns the socket of the system's agent, the user's agent or the only `holdfast dev`."""
    runtime = os.environ.get("XDG_RUNTIME_DIR") or "/nonexistent"
    for path in (SYSTEM_SOCKET, f"{runtime}/holdfast/holdfast.sock"):
        if os.path.exists(path):
            return path
    found = set()
    for directory in (f"{runtime}/holdfast-dev", f"/tmp/holdfast-dev-{os.getuid()}"):
        with contextlib.suppress(OSError):
            status = os.lstat(directory)
            # Another user could otherwise pose as the agent.
            if status.st_uid == os.getuid() and not status.st_mode & 0o022:
                for pointer in pathlib.Path(directory).iterdir():
                    found.add(pointer.read_text().rstrip("\n") + "/h1/holdfast.sock")
    running = [path for path in found if os.path.exists(path)]
    return running[0] if len(running) == 1 else SYSTEM_SOCKET


def target(*segments: str, **query: object) -> str:
    """Returns the target of a request, without the parameters that are `None`."""
    path = "/".join(urllib.parse.quote(segment, safe="") for segment in segments)
    present = {name: value for name, value in query.items() if value is not None}
    parameters = urllib.parse.urlencode(present, quote_via=urllib.parse.quote)
    return f"/v1/{path}?{parameters}" if parameters else f"/v1/{path}"


def _dial(connection: socket.socket, path: str, is_canceled: Callable[[], bool]) -> None:
    deadline = time.monotonic() + (connection.gettimeout() or 0)
    while True:
        try:
            return connection.connect(path)
        except BlockingIOError:
            # A socket with a timeout does not wait for room in the agent's backlog.
            if is_canceled() or time.monotonic() >= deadline:
                raise
            time.sleep(0.01)


def connect_by_key(api_path: str, key: str, timeout: float | None) -> socket.socket:
    """Returns a connection to a job through the shared socket, which is beside the API's."""
    if any(character < " " or "\ud800" <= character <= "\udfff" for character in key):
        raise InvalidRequest("cannot connect: the key is invalid (hint: use no control characters)")
    path = api_path.removesuffix(".sock") + ".d/.any"
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout)
        try:
            _dial(connection, path, lambda: False)
            with contextlib.suppress(BrokenPipeError):  # The refusal has already arrived.
                connection.sendall(key.encode() + b"\traw\n", socket.MSG_NOSIGNAL)
            # The job's first bytes follow the reply, and must stay in the socket.
            reply = connection.recv(1)
            if reply == b"\n":
                return connection.dup()
            while not reply.endswith(b"\n") and (data := connection.recv(4096)):
                reply += data
            refusal = json.loads(reply)
        except socket.timeout:
            raise NotReady(f"cannot reach '{key}': it has not accepted the connection in time") from None
        except (OSError, ValueError) as error:
            cause = error if isinstance(error, OSError) else "it closed the connection"
            raise Unreachable(
                f"cannot reach the agent at {path}: {cause} (hint: start Holdfast, or set HOLDFAST_SOCKET)"
            ) from error
    raise from_document(refusal["error"], refusal["status"])


class Exchange:
    """One request on its own connection, which no other thread or process has to share.

    It uses HTTP/1.0, in which a response needs no framing and ends with the connection.
    """

    def __init__(self, path: str, method: str, timeout: float | None) -> None:
        self._path = path
        self._method = method
        self._buffer = b""
        self._is_interrupted = False
        self._silence: tuple[Callable[[], float | None], Callable[[], None]] | None = None
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout)

    def send(self, request_target: str, body: Document | None = None) -> None:
        """Sends the request and reads the head of the response, or raises the agent's error."""
        content = b"" if body is None else json.dumps(body).encode()
        head = f"{self._method} {request_target} HTTP/1.0\r\nContent-Length: {len(content)}\r\n\r\n"
        try:
            self._connect()
        except OSError as error:
            raise Unreachable(
                f"cannot reach the agent at {self._path}: {error}"
                " (hint: start Holdfast, or set HOLDFAST_SOCKET)"
            ) from error
        # An agent that refuses the request may respond without reading all of it.
        with contextlib.suppress(OSError):
            self._socket.sendall(head.encode() + content, socket.MSG_NOSIGNAL)
        status = int(self._read_line().split()[1])
        while self._read_line().strip():
            pass
        # A failed condition has the same kind of body as a success.
        if status >= 400 and status != 412:
            raise from_document(self.document(), status)

    def document(self) -> Document:
        """Reads a response that has one JSON document."""
        while data := self._receive():
            self._buffer += data
        try:
            return dict(json.loads(self._buffer))
        except ValueError:
            raise self._interruption("it closed the connection") from None

    def documents(self, prefix: bytes = b"") -> Iterator[Document]:
        """Reads the document in each line that has `prefix`, and raises an error at the end."""
        while True:
            line = self._read_line()
            if line.startswith(prefix) and line.strip():
                yield json.loads(line[len(prefix) :])

    def set_timeout(self, timeout: float | None) -> None:
        self._socket.settimeout(timeout)

    def on_silence(self, patience: Callable[[], float | None], handler: Callable[[], None]) -> None:
        """Makes a read call `handler` instead of failing, whenever `patience` seconds have passed."""
        self._silence = patience, handler

    def interrupt(self) -> None:
        """Ends the connection, even if a thread reads it or a forked child has inherited it."""
        self._is_interrupted = True
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._socket.close()

    def _connect(self) -> None:
        _dial(self._socket, self._path, lambda: self._is_interrupted)
        # An earlier interruption had no connection to end.
        if self._is_interrupted:
            self.interrupt()

    def _read_line(self) -> bytes:
        while b"\n" not in self._buffer:
            data = self._receive()
            if not data:
                raise self._interruption("it closed the connection")
            self._buffer += data
        line, self._buffer = self._buffer.split(b"\n", 1)
        return line

    def _receive(self) -> bytes:
        while True:
            try:
                if self._silence:
                    self._socket.settimeout(self._silence[0]())
                return self._socket.recv(65536)
            except ConnectionError:
                return b""
            except socket.timeout as error:
                if not self._silence:
                    raise self._interruption("the request timed out") from error
                self._silence[1]()

    def _interruption(self, cause: str) -> Exception:
        kind = Unreachable if self._method == "GET" else OutcomeUnknown
        return kind(f"no response from the agent at {self._path}: {cause}")


def call(
    path: str, method: str, request_target: str, timeout: float, body: Document | None = None
) -> Document:
    """Sends a request and returns the document of its response."""
    with contextlib.closing(Exchange(path, method, timeout)) as exchange:
        exchange.send(request_target, body)
        return exchange.document()
