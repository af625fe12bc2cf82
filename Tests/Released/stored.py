"""Runs the stored clusters of a release in the folder in which they were made."""

import contextlib
import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

from support.checks import equal, expect
from support.credentials import NO_ACCOUNT
from support.machines import isolate
from support.released import PLACE, private_place
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import TIMEOUT, wait_until

TOTALS = "SELECT count(*) || ',' || sum(id) || ',' || sum(length(b)) FROM t"
WRITE, WRITTEN = "CREATE TABLE later AS SELECT count(*) AS n FROM t", "SELECT n FROM later"


def run_checks(*scenarios: Callable[[str], None]) -> None:
    """The main function of a script. Each scenario gets an empty PLACE, in private namespaces."""
    isolate()
    os.environ.update(NO_ACCOUNT)
    run_scenarios(*scenarios, setup=private_place)


def value(*command: object) -> str:
    """Runs a command that prints one value as CSV, below the name of its column."""
    return run(*command).splitlines()[-1].strip('"')


def query(binary: str, directory: Path, statement: str, endpoint: str = "cluster") -> str:
    return value(binary, "sql", "--cluster", directory, "--endpoint", endpoint, "--mode", "csv", statement)


@contextlib.contextmanager
def running(binary: str, directory: Path) -> Iterator[None]:
    """Runs a cluster of one machine during the block, and expects it to stop gracefully."""
    log = PLACE / f"{directory.name}.log"
    with log.open("w") as output:
        process = subprocess.Popen([binary, "up", directory], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        wait_until(f"{directory} runs", lambda: process.poll() is not None or "Ctrl-C stops it" in log.read_text())
        expect(process.poll() is None, f"{directory} has not started: {log.read_text()}")
        yield
    finally:
        process.terminate()
        process.wait(TIMEOUT)
    equal(process.returncode, 0)
