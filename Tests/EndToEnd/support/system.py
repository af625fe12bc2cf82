"""Processes, ports and the environment of the machine that runs the test."""

import contextlib
import glob
import os
import socket
import subprocess
from collections.abc import Iterable, Iterator

from support.checks import expect


def run(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=1800, check=False)
    expect(done.returncode == 0, f"{command} failed: {done.stdout}{done.stderr}")
    return done.stdout


def family(pid: int) -> list[int]:
    """A process and its descendants."""
    found = [pid]
    for one in found:
        for path in glob.glob(f"/proc/{one}/task/*/children"):
            # A thread that has just ended must not hide the children of the others.
            with contextlib.suppress(OSError), open(path) as children:
                found += map(int, children.read().split())
    return found


def send(pids: Iterable[int], number: int) -> None:
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


def free_port() -> int:
    """A port that is free on all addresses, below the range from which the kernel assigns ports to clients."""
    while True:
        port = 20000 + int.from_bytes(os.urandom(2), "big") % 7000
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("", port))
            return port


@contextlib.contextmanager
def environment(**values: str) -> Iterator[None]:
    before = dict(os.environ)
    os.environ.update(values)
    try:
        yield
    finally:
        os.environ.clear()
        os.environ.update(before)
