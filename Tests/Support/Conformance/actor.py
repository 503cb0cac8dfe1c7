"""Runs one step of the clients' conformance suite. ClientConformance.swift describes the steps."""

import concurrent.futures
import contextlib
import os
import random
import subprocess
import sys
import threading
import time
from typing import Optional

import holdfast

client = holdfast.Client()


def say(*words: object) -> None:
    print(*words, flush=True)


def work(lock: holdfast.Lock, stop_file: str, is_deaf: bool = False) -> None:
    say("held", lock.token)
    while not os.path.exists(stop_file):
        if lock.lost.wait(0.02):
            say("lost")
            return time.sleep(300 if is_deaf else 0)


def count(name: str, trace: str) -> None:
    shared = client.lock(name)

    def contend() -> None:
        for _ in range(10):
            with shared, open(trace, "a", buffering=1) as file:
                file.write(f"enter {shared.token}\n")
                time.sleep(0.005)
                file.write(f"leave {shared.token}\n")

    threads = [threading.Thread(target=contend) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def hold(name: str, timeout: str, stop_file: str, option: str = "") -> None:
    if option == "lead":
        lock = client.elect("app", name[len("app/") :], "", float(timeout))
    else:
        permits = 2 if option == "permits" else 1
        lock = client.lock(
            name, float(timeout), permits=permits, on_lost="notify" if "notify" in option else "kill"
        )
    with lock:
        if option == "child":
            if (fork := os.fork()) == 0:
                lock.release()
                os._exit(lock.locked() or lock.acquire(blocking=False))
            assert os.waitpid(fork, 0)[1] == 0, "a forked child has released or shared the lock"
            say("child", subprocess.Popen(["sleep", "300"]).pid)
        work(lock, stop_file, option == "notify-deaf")
    say("released")


def basics() -> None:
    client.put("app", "b/1", "")
    client.put("app", "b/2", "", while_alive=True)
    say(*client.list("app", "b/"))
    say(*(client.next_number("orders") for _ in range(2)))


def states() -> None:
    for event in client.watch("app", "s/", states=True):
        if isinstance(event, holdfast.State):
            say(event.value)
        else:
            show(event.key, event.entry)


def values() -> None:
    key = "a b+c/é"
    first = client.put("app", key, b"\xff\x00", if_token=0)
    assert client.get("app", key) == first
    second = client.put("app", key, "", if_token=first.token, ttl=600, fence=2)
    for rejected in (
        lambda: client.put("app", key, "x", if_token=0),
        lambda: client.put("app", key, "x", if_token=first.token),
        lambda: client.put("app", key, "x", fence=1),
        lambda: client.delete("app", key, if_token=first.token),
    ):
        try:
            rejected()  # type: ignore[no-untyped-call]
        except holdfast.Conflict:
            say("conflict")
    say("deleted", client.delete("app", key, if_token=second.token), client.delete("app", key))
    assert client.get("app", key) is None and client.whereis("app/none") is None


def show(key: str, entry: Optional[holdfast.Entry]) -> None:
    say(f"{key}={entry.text if entry else 'gone'}")


def watch() -> None:
    for change in client.watch("app", "w/"):
        show(change.key, change.entry)


def lead(value: str, stop_file: str) -> None:
    with client.elect("app", "leader", "starting") as lock:
        client.put("app", "leader", value, fence=lock.token)
        work(lock, stop_file)


def observe() -> None:
    for entry in client.observe("app", "leader"):
        show("leader", entry)


def task(argument: str) -> None:
    first = client.enqueue("tasks", [argument], key="once")
    assert client.enqueue("tasks", [argument], key="once").id == first.id
    good, bad = client.wait("tasks", first.id), client.wait("tasks", client.enqueue("tasks", []).id)
    say(good.state, good.exit_status, bad.state, bad.exit_status)


def run(key: str, program: str, field: str, seconds: str) -> None:
    def call(_: int) -> holdfast.Process:
        process = client.run(key, {"command": [program], field: 8123, "ready": {"tcp": True}}, float(seconds))
        with process.connect() as connection:
            assert int(connection.recv(32)) == process.pid
        return process

    with concurrent.futures.ThreadPoolExecutor(10) as pool:
        for process in pool.map(call, range(10)):
            say("process", process.host, process.pid, process.token)


def ask(key: str) -> str:
    with client.connect(key) as connection:
        return connection.makefile().read()


def connect(key: str) -> None:
    try:
        say("answer", ask(key))
    except ConnectionResetError:
        say("error Reset")


def tally(template: str, trace: str, stop_file: str) -> None:
    file = os.open(trace, os.O_WRONLY | os.O_APPEND)
    while not os.path.exists(stop_file):
        key, start = f"{template}{random.randint(1, 4)}", time.monotonic_ns()
        with contextlib.suppress(holdfast.Error, OSError):
            if answer := ask(key):
                os.write(file, f"{key} {start} {time.monotonic_ns()} {answer}\n".encode())
        time.sleep(random.uniform(0, 0.4))


def effects(name: str, trace: str, stop_file: str) -> None:
    file = os.open(trace, os.O_WRONLY | os.O_APPEND)
    while not os.path.exists(stop_file):
        effect, outcome = f"{name}-{time.monotonic_ns()}", "ok"
        try:
            client.enqueue("effects", [effect])
        except holdfast.Error as error:
            outcome = "unknown" if isinstance(error, holdfast.OutcomeUnknown) else "refused"
        os.write(file, f"{effect} {outcome}\n".encode())
        time.sleep(0.2)


def remove(key: str) -> None:
    assert client.stop(key) and client.delete_job(key)
    say("removed")


def repeat(verb: str, rounds: str, size: str) -> None:
    value = b"v" * int(size)
    for _ in range(int(rounds)):
        if verb == "put":
            client.put("app", "repeated", value)
        elif verb == "get":
            client.get("app", "repeated")
        else:
            with client.lock("repeated"):
                pass


def job() -> None:
    run = holdfast.current_job()
    assert run
    run.notify_ready()
    run.notify_alive()
    while client.whereis(run.key) != holdfast.Location(run.host, os.getpid(), run.token):
        time.sleep(0.05)
    say("found", run.token)


try:
    globals()[sys.argv[1]](*sys.argv[2:])
except holdfast.Error as error:
    say("error", type(error).__name__, error)
say("end")
time.sleep(300)
