"""The work of the guide's servers. Each account logs its holders to a file of its own."""

import asyncio
import os
import time

import holdfast


def _log(account: str, word: str, lock: holdfast.Lock) -> None:
    with open(f"trace{account}", "a") as trace:
        trace.write(f"{word} {lock.token} {os.getpid()}\n")


def _is_slow() -> bool:
    """Returns whether the test wants this request to work until it loses its lock."""
    if is_slow := os.path.exists("slow"):
        os.remove("slow")
    return is_slow


def charge(account: str, lock: holdfast.Lock) -> str:
    _log(account, "enter", lock)
    if _is_slow():
        lock.lost.wait(60)
    time.sleep(0.002)
    _log(account, "leave", lock)
    return "paid"


async def charge_async(account: str, lock: holdfast.Lock) -> str:
    _log(account, "enter", lock)
    if _is_slow():
        await lock.wait_lost()
    await asyncio.sleep(0.002)
    _log(account, "leave", lock)
    return "paid"
