"""Observes which files of the checkout a check opens, so that an input that is missing from its hash is noticed."""

import contextlib
import ctypes
import functools
import os
import struct
from pathlib import Path

from pool import ROOT

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, MS_BIND, MS_REC, MS_SLAVE = 0x20000, 0x1000, 0x4000, 0x80000
FAN_CLOEXEC, FAN_NONBLOCK, FAN_UNLIMITED_QUEUE, FAN_MARK_ADD, FAN_MARK_MOUNT, FAN_OPEN = 1, 2, 0x10, 1, 0x10, 0x20
EVENT = struct.Struct("IBBHQii")


def require(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def open_queue():
    return require(LIBC.fanotify_init(FAN_CLOEXEC | FAN_NONBLOCK | FAN_UNLIMITED_QUEUE, os.O_RDONLY | os.O_NONBLOCK))


def watch(queue):
    """Gives this process a mount of the checkout that only it and its children use; see fanotify(7)."""
    require(LIBC.unshare(CLONE_NEWNS))
    require(LIBC.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_SLAVE), None))
    # The builds get another mount, which is not watched.
    for directory in (ROOT, ROOT / ".build"):
        require(LIBC.mount(bytes(directory), bytes(directory), None, ctypes.c_ulong(MS_BIND | MS_REC), None))
    require(LIBC.fanotify_mark(queue, FAN_MARK_ADD | FAN_MARK_MOUNT, ctypes.c_uint64(FAN_OPEN), -1, bytes(ROOT)))
    os.chdir(ROOT)


@functools.cache
def is_possible():
    """Returns whether the kernel permits it. An unprivileged container does not."""
    if (child := os.fork()) == 0:
        try:
            watch(open_queue())
            os._exit(0)
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] == 0


def opened_files(queue):
    """Closes the queue, and returns the files that were opened."""
    files = set()
    with contextlib.suppress(BlockingIOError):
        while True:
            for *_, descriptor, _ in EVENT.iter_unpack(os.read(queue, 100 * EVENT.size)):
                # Once its mount is gone, a path is relative to that mount.
                path = os.readlink(f"/proc/self/fd/{descriptor}").removeprefix(f"{ROOT}/")
                files.add(Path(path.lstrip("/")))
                os.close(descriptor)
    os.close(queue)
    return files
