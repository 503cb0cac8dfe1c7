"""The behavior that only the Python client has: threads, asyncio and the fixture."""

import asyncio
import concurrent.futures
import os
import pathlib
import socket
import subprocess
import sys
import threading
import time
from typing import Callable

import pytest

import holdfast
import holdfast.testing


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_acquire_is_like_threading(holdfast_client: holdfast.Client) -> None:
    lock, other = holdfast_client.lock("a"), holdfast.Client().lock("a")
    lost = lock.lost
    assert lock.acquire() and lock.locked()
    for loser in (lock, other):
        assert not loser.acquire(blocking=False) and not loser.acquire(timeout=0.1)
    with pytest.raises(ValueError):
        other.acquire(False, 1)
    assert holdfast_client.whereis("a")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(lock.release).result()
    assert not lock.locked() and lock.acquire(timeout=30) and lock.lost is lost
    lock.release()


@pytest.mark.parametrize("method", ["cancel", "release"])
def test_wait_ends(holdfast_client: holdfast.Client, method: str) -> None:
    waiter = holdfast_client.lock("b")
    with holdfast_client.lock("b"), concurrent.futures.ThreadPoolExecutor() as pool:
        waits = [pool.submit(waiter.acquire, timeout=60) for _ in range(2)]
        time.sleep(0.5)
        getattr(waiter, method)()
        assert [wait.result(30) for wait in waits] == [False, False]
    eventually(lambda: not holdfast_client.whereis("b"))


def test_canceled_tasks_leak_no_lock(holdfast_client: holdfast.Client) -> None:
    shared, inside = holdfast_client.lock("c"), []

    async def work(lock: holdfast.Lock) -> None:
        async with lock:
            inside.append(lock.token)
            try:
                await asyncio.sleep(0.002)
                assert len(inside) == 1
            finally:
                inside.pop()

    async def main() -> None:
        for step in range(150):
            locks = shared, shared, holdfast_client.lock("c"), holdfast_client.lock("c")
            tasks = [asyncio.create_task(work(lock)) for lock in locks]
            await asyncio.sleep(step / 5000)
            for task in tasks:
                task.cancel()
            for result in await asyncio.gather(*tasks, return_exceptions=True):
                assert result is None or isinstance(result, asyncio.CancelledError)
        await asyncio.wait_for(work(shared), 30)

    asyncio.run(main())
    eventually(lambda: not holdfast_client.whereis("c"))


def test_async_election(holdfast_client: holdfast.Client) -> None:
    async def main() -> None:
        leaders = holdfast_client.observe("app", "d")
        assert await leaders.__anext__() is None
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(leaders.__anext__(), 0.1)
        async with holdfast_client.elect("app", "d", "me") as lock:
            async for leader in leaders:
                assert leader and leader.text == "me"
                break
        assert await leaders.__anext__() is None
        with pytest.raises(holdfast.Conflict):
            holdfast_client.put("app", "d", "late", fence=lock.token)

    asyncio.run(asyncio.wait_for(main(), 60))


def test_watch_is_closed_by_another_thread(holdfast_client: holdfast.Client) -> None:
    watch = holdfast_client.watch("empty", states=True)
    assert next(watch) is holdfast.State.CURRENT
    threading.Timer(0.1, watch.close).start()
    assert list(watch) == []


def test_cluster_hides_production(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_ADDRESS", "ssh://127.0.0.1:1")
    with holdfast.testing.cluster() as client:
        subprocess.run(["holdfast", "kv", "put", "k", "v", "--bucket", "app"], check=True)
        assert client.get("app", "k")
    assert os.environ["HOLDFAST_ADDRESS"] == "ssh://127.0.0.1:1"


def test_run_with_socket(holdfast_client: holdfast.Client, tmp_path: pathlib.Path) -> None:
    program = """import pathlib, socket
pathlib.Path("w.sock").unlink(missing_ok=True)
server = socket.create_server("w.sock", family=socket.AF_UNIX)
while True:
    try: server.accept()[0].sendall(b"hello")
    except OSError: pass"""
    spec = {"command": [sys.executable, "-c", program], "directory": str(tmp_path),
            "socket": {"path": "w.sock", "idle_timeout": "1s"}, "start": "on-demand"}
    first = holdfast_client.run("worker", spec)
    with first.connect(30) as connection:
        assert connection.recv(9) == b"hello"
    eventually(lambda: holdfast_client.whereis("worker") is None)
    assert holdfast_client.run("worker", spec).token > first.token


def test_run_waits_for_stopping_process(holdfast_client: holdfast.Client) -> None:
    spec = {"shell": "trap '' TERM; exec sleep 60", "ready": {"after": "200ms"}, "stop": {"grace": "2s"}}
    first = holdfast_client.run("slow", spec)
    assert not holdfast_client.stop("slow", 0)
    with pytest.raises(holdfast.Conflict, match="stopped"):
        holdfast_client.run("slow", spec)
    holdfast_client.delete_job("slow")
    second = holdfast_client.run("slow", spec)
    assert second.token > first.token
    with concurrent.futures.ThreadPoolExecutor() as pool:
        has_exited = pool.submit(holdfast_client.stop, "slow")
        eventually(lambda: b'"stopping"' in subprocess.check_output(["holdfast", "show", "slow", "--json"]))
        subprocess.run(["holdfast", "start", "slow", "--no-wait"], check=True)
        assert holdfast_client.run("slow", spec).token > second.token
        assert has_exited.result()


def test_run_notices_deletion(holdfast_client: holdfast.Client) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        location = pool.submit(holdfast_client.run, "silent", {"command": ["sleep", "60"], "ready": "notify"})
        eventually(lambda: holdfast_client.whereis("silent") is not None)
        assert holdfast_client.delete_job("silent")
        with pytest.raises(holdfast.NotReady, match="deleted"):
            location.result()


def test_run_connects_despite_port_conflict(holdfast_client: holdfast.Client) -> None:
    with socket.create_server(("0.0.0.0", 0)) as other:
        spec = {"shell": f"exec {sys.executable} -m http.server -b 127.0.0.1 $PORT", "port": other.getsockname()[1]}
        with holdfast_client.run("blocked", spec).connect(30) as connection:
            connection.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
            assert connection.recv(12) == b"HTTP/1.0 200"


def test_run_keeps_restart_delay(holdfast_client: holdfast.Client, tmp_path: pathlib.Path) -> None:
    spec = {"shell": f"echo >>{tmp_path}/runs; exit 1", "ready": "notify", "restart": {"delay": "1m", "max_delay": "1m"}}
    for _ in range(3):
        with pytest.raises(holdfast.NotReady):
            holdfast_client.run("broken", spec, 0.5)
        eventually((tmp_path / "runs").exists)
    assert (tmp_path / "runs").read_text() == "\n"
