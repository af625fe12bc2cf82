"""Unpacks and runs the stored clusters of a release in the folder in which they were made."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from support.checks import equal, expect
from support.credentials import NO_ACCOUNT
from support.system import run
from support.waiting import TIMEOUT, wait_until

HERE = Path(__file__).resolve().parent
PLACE = Path("/var/lib/borealis-released")
TOTALS = "SELECT count(*) || ',' || sum(id) || ',' || sum(length(b)) FROM t"
WRITE, WRITTEN = "CREATE TABLE later AS SELECT count(*) AS n FROM t", "SELECT n FROM later"


@contextlib.contextmanager
def private_place(binary: str) -> Iterator[str]:
    """Mounts an empty folder on PLACE, and keeps it only after a failure."""
    folder = Path(tempfile.mkdtemp(prefix="released."))
    folder.chmod(0o711)  # The database servers run as other users.
    PLACE.mkdir(exist_ok=True)
    run("mount", "--bind", folder, PLACE)
    os.environ.update(NO_ACCOUNT)
    try:
        yield binary
    except BaseException:
        print(f"The files of {PLACE} are kept in {folder}.", file=sys.stderr)
        raise
    run("umount", "--lazy", PLACE)
    shutil.rmtree(folder)


def unpack(commit: str, name: str) -> Path:
    run("tar", "--use-compress-program=zstd --long=30", "-xSf", HERE / f"{commit}/{name}.tar.zst", "-C", PLACE)
    return PLACE / name


def value(*command: object) -> str:
    """Runs a command that prints one value as CSV, below the name of its column."""
    return run(*command).splitlines()[-1].strip('"')


def query(binary: str, directory: Path, statement: str, endpoint: str = "cluster") -> str:
    return value(binary, "sql", "--cluster", directory, "--endpoint", endpoint, "--mode", "csv", statement)


@contextlib.contextmanager
def running(binary: str, directory: Path) -> Iterator[None]:
    """Runs a cluster of one machine during the block, and expects it to stop gracefully."""
    log = PLACE / "up.log"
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
