"""Waiting for a condition. The limits only end a test that hangs, and no scenario asserts a speed."""

import os
import time
from collections.abc import Callable
from typing import TypeVar

from support.checks import expect

TIMEOUT = 300 + int(os.environ.get("BOREALIS_MEBIBYTES", "0"))  # seconds; a large table adds to every copy
PATIENCE = 120  # seconds; the limit in the scenarios that use `support.hosts`
T = TypeVar("T")


def wait_until(what: str, condition: Callable[[], T], interval: float = 0.2, patience: float = TIMEOUT) -> T:
    """Returns the first result of `condition` that is true."""
    deadline = time.monotonic() + patience
    while not (result := condition()):
        expect(time.monotonic() < deadline, f"timed out while waiting until {what}")
        time.sleep(interval)
    return result
