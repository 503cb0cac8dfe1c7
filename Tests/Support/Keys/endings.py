#!/usr/bin/python3 -B
"""Checks how connections to jobs end.

    endings.py serve                 is the job: it reads a line "ENDING SIZE", answers, and ends in that way
    endings.py check KEY             tries every ending on a key
    endings.py stop KEY              stops a key while a worker of its process is answering, and expects a reset
    endings.py hang KEY FILE         creates the file in the middle of an answer, and expects a reset
"""
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import threading
import time


def serve():
    path = os.environ.get("HOLDFAST_LISTEN")
    address = path or ("127.0.0.1", int(os.environ["PORT"]))
    server = socket.create_server(address, family=socket.AF_UNIX if path else socket.AF_INET)
    threading.Thread(target=time.sleep, args=(3600,), daemon=True).start()
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    while True:
        with server.accept()[0] as client, client.makefile("rb") as lines, contextlib.suppress(ConnectionError):
            for line in lines:
                ending, size = line.split()
                if ending == b"fork":
                    signal.signal(signal.SIGTERM, signal.SIG_IGN)
                    if os.fork():
                        break
                    signal.signal(signal.SIGTERM, signal.SIG_DFL)
                client.sendall(b"x" * int(size))
                if ending == b"close":
                    break
                if ending == b"kill":
                    os.kill(os.getpid(), signal.SIGKILL)
                if ending.startswith(b"exit"):
                    os._exit(int(ending[4:]))


def connect(key):
    import holdfast

    for _ in range(100):
        # A run that has just died may still accept a connection.
        with contextlib.suppress(OSError):
            connection = holdfast.Client().connect(key, 60)
            connection.sendall(b"more 1\n")
            if connection.recv(1) == b"x":
                return connection
        time.sleep(0.2)
    raise AssertionError(f"cannot reach {key}")


def read(connection):
    """Returns the size of the answer, and whether it has ended with an end of file."""
    size = 0
    try:
        while data := connection.recv(65536):
            size += len(data)
    except ConnectionResetError:
        return size, False
    return size, True


def check(key):
    for ending, is_whole in [("close", True), ("exit0", True), ("kill", False), ("exit3", False)]:
        for is_half_closed in (False, True):
            with connect(key) as connection:
                connection.sendall(f"{ending} 300000\n".encode())
                if is_half_closed:
                    connection.shutdown(socket.SHUT_WR)
                found = read(connection)
                assert found == (300000, is_whole), (ending, is_half_closed, found)
    with connect(key) as connection:
        subprocess.run(["holdfast", "restart", key], check=True, stdout=subprocess.DEVNULL)
        assert read(connection) == (0, False), "a stop is no end of file"
    # The answer waits in the buffers while its process exits, and the key starts again.
    with connect(key) as connection:
        connection.sendall(b"exit0 150000\n")
        time.sleep(2)
        connect(key).close()
        found = read(connection)
        assert found == (150000, True), found


def stop(key):
    with connect(key) as connection:
        connection.sendall(b"fork 1\n")
        assert connection.recv(1) == b"x"
        subprocess.run(["holdfast", "stop", key], check=True, stdout=subprocess.DEVNULL)
        assert read(connection) == (0, False)


def hang(key, file):
    with connect(key) as connection:
        pathlib.Path(file).touch()
        assert read(connection) == (0, False)


globals()[sys.argv[1]](*sys.argv[2:])
