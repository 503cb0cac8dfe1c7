"""Runs blocking calls for asyncio."""

from __future__ import annotations

import asyncio
import concurrent.futures
import threading
from typing import Callable, TypeVar

_Result = TypeVar("_Result")


def in_thread(function: Callable[[], _Result]) -> concurrent.futures.Future[_Result]:
    """Calls `function` in a new thread. In a pool, the waiters could leave none for the holder."""
    future: concurrent.futures.Future[_Result] = concurrent.futures.Future()
    # A running future cannot be canceled, so its result is never dropped.
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, name="holdfast", daemon=True).start()
    return future


async def result_of(future: concurrent.futures.Future[_Result]) -> _Result:
    """Waits for a future. Canceling the wait does not affect the future."""
    return await asyncio.wrap_future(future)
