"""Compares an uncontended lock through the Python client with its two bare requests."""

import os
import re
import socket
import statistics
import sys
import time
from typing import Callable

import holdfast

client = holdfast.Client()


def request(text: bytes) -> tuple[socket.socket, bytes]:
    connection, response = socket.socket(socket.AF_UNIX), b""
    connection.connect(os.environ["HOLDFAST_SOCKET"])
    connection.sendall(text)
    while b"}" not in response:
        response += connection.recv(4096) or sys.exit("the agent closed the connection")
    return connection, response


def bare() -> None:
    held, grant = request(b"POST /v1/locks/cost HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
    (lock_id,) = re.findall(rb'"id":"(\w+)"', grant)
    request(b"DELETE /v1/locks/cost?id=%s HTTP/1.0\r\n\r\n" % lock_id)[0].close()
    held.close()


def library() -> None:
    with client.lock("cost"):
        pass


def measure(operation: Callable[[], None]) -> float:
    start = time.perf_counter()
    operation()
    return (time.perf_counter() - start) * 1000


times = [(measure(bare), measure(library)) for _ in range(500)]
floor, cost = (statistics.median(pair[side] for pair in times) for side in (0, 1))
print(f"Python: {cost:.2f} ms, bare requests: {floor:.2f} ms, ratio {cost / floor:.2f}")
sys.exit(int(cost > 2 * floor))
