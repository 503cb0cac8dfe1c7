"""Runs one step of the clients' conformance suite. ClientConformance.swift describes the steps."""

import os
import subprocess
import sys
import threading
import time
from typing import Optional

import holdfast

client = holdfast.Client()


def say(*words: object) -> None:
    print(*words, flush=True)


def work(lock: holdfast.Lock, stop_file: str) -> None:
    say("held", lock.token)
    while not os.path.exists(stop_file):
        if lock.lost.wait(0.02):
            return say("lost")


def count(name: str, trace: str) -> None:
    def contend() -> None:
        for _ in range(10):
            with client.lock(name) as lock, open(trace, "a", buffering=1) as file:
                file.write(f"enter {lock.token}\n")
                time.sleep(0.005)
                file.write(f"leave {lock.token}\n")

    threads = [threading.Thread(target=contend) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def hold(name: str, timeout: str, stop_file: str, child: str = "") -> None:
    with client.lock(name, float(timeout)) as lock:
        if child:
            if (fork := os.fork()) == 0:
                lock.release()
                try:
                    client.lock(name, 0).acquire()
                except holdfast.Busy:
                    os._exit(0)
                os._exit(1)
            assert os.waitpid(fork, 0)[1] == 0, "a forked child has released or shared the lock"
            say("child", subprocess.Popen(["sleep", "300"]).pid)
        work(lock, stop_file)
    say("released")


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
    with client.elect("app", "leader", value) as lock:
        work(lock, stop_file)


def observe() -> None:
    for entry in client.observe("app", "leader"):
        show("leader", entry)


def task(argument: str) -> None:
    first = client.enqueue("tasks", [argument], key="once")
    assert client.enqueue("tasks", [argument], key="once").id == first.id
    say(client.wait("tasks", first.id).state, client.wait("tasks", client.enqueue("tasks", []).id).state)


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
