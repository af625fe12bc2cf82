#!/usr/bin/env python3
"""destination.py BINARY [SCENARIO...]: changes the backup destination behind the back of running clusters.

The scenarios run side by side, each with a SQLite cluster of its own. `small_disk` mounts a tmpfs and needs root.
The exit code is 1 if a scenario fails, and its folder is then kept.
"""

import datetime
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from support.checks import Failure
from support.waiting import wait_until

BINARY = os.path.realpath(sys.argv[1])
TIMEOUT_SECONDS = 300
until = partial(wait_until, interval=0.5)


def tool(*arguments: str | Path) -> str:
    done = subprocess.run([BINARY, *arguments], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, f"borealis {arguments}: {done.stdout}{done.stderr}"
    return done.stdout


def now() -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M:%S.%fZ")


class Shop:
    """A cluster with one table, and its backup destination."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.directory = folder / "shop"
        self.destination = folder / "destination"
        self.log = folder / "shop.log"
        self.process: subprocess.Popen[bytes] | None = None

    def up(self) -> None:
        with self.log.open("w") as log:
            arguments = [BINARY, "up", str(self.directory), "--readers", "0", "--backup-to", str(self.destination)]
            process = self.process = subprocess.Popen(arguments, stdout=log, stderr=log)
        until("it runs", lambda: "Ctrl-C stops it" in self.log.read_text() or process.poll() is not None)
        assert process.poll() is None, self.log.read_text()
        self.sql("CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v BLOB)")

    def end(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(TIMEOUT_SECONDS)
            self.process = None

    def sql(self, text: str) -> None:
        tool("sql", "--cluster", self.directory, text)

    def insert(self, size: int = 10) -> None:
        self.sql(f"INSERT INTO t (v) VALUES (randomblob({size}))")

    def backup(self) -> dict[str, Any]:
        return json.loads(tool("status", self.directory, "--json"))["backup"]

    def wait_until_archived(self) -> None:
        time_ns = time.time_ns()
        until("the present is restorable", lambda: self.backup().get("latest", 0) >= time_ns)

    def has_event(self, text: str) -> bool:
        return text in self.log.read_text()

    def rows(self, source: Path, point: str = "latest") -> int:
        return int(tool("at", source, point, "--mode", "csv", "--", "SELECT count(*) FROM t").split()[-1])


def emptied(shop: Shop) -> None:
    """An idle cluster notices by itself that its destination is empty, and writes a new backup."""
    shop.up()
    shop.insert()
    shop.wait_until_archived()
    before = time.time_ns()
    for entry in shop.destination.glob("[!.]*"):
        shutil.rmtree(entry)
    until("the loss is reported", lambda: shop.has_event("are missing or unreadable"))
    print(f"emptied: reported after {(time.time_ns() - before) // 10**9} s")
    until("the repair is reported", lambda: shop.has_event("was repaired"))
    assert shop.backup()["earliest"] > before
    shop.end(signal.SIGKILL)
    assert shop.rows(shop.destination) == 1


def hole(shop: Shop) -> None:
    """The latest commit of a running cluster includes everything, although a log file before it is lost."""
    shop.up()
    for _ in range(2):
        shop.insert()
        shop.wait_until_archived()
    max(shop.destination.glob("*/log/*")).unlink()
    shop.insert()
    tool("snapshot", shop.directory, "now")
    assert shop.rows(shop.destination, "snapshot:now") == 3
    assert shop.backup()["gaps"] == 1


def elsewhere(shop: Shop) -> None:
    """The path leads to another directory for a while, and the window of the first one returns with it."""
    shop.up()
    shop.insert()
    shop.wait_until_archived()
    early = now()
    shop.insert()
    shop.wait_until_archived()
    shop.destination.rename(shop.folder / "original")
    shop.destination.mkdir(exist_ok=True)
    shop.insert()
    assert shop.rows(shop.directory) == 3
    shop.destination.rename(shop.folder / "other")
    shutil.copytree(shop.folder / "original", shop.destination, dirs_exist_ok=True)
    shop.insert()
    assert shop.rows(shop.directory) == 4
    assert shop.rows(shop.directory, early) == 1
    assert shop.backup()["gaps"] == 1


def outage(shop: Shop) -> None:
    """An outage with a kill and an orderly restart in it leaves no gap."""
    shop.up()
    shop.wait_until_archived()
    shop.destination.rename(shop.folder / "original")
    shop.destination.touch()
    for _ in range(10):
        shop.insert(4_000_000)
    before_delete = now()
    shop.sql("DELETE FROM t WHERE id > 1")
    for how in (signal.SIGKILL, signal.SIGTERM):
        shop.end(how)
        shop.up()
        shop.insert()
        # The nodes have time to coalesce their logs before this is reported.
        until("the outage is reported", lambda: shop.has_event("the backup is stalled"))
    assert "latest" not in shop.backup()
    shop.destination.unlink()
    (shop.folder / "original").rename(shop.destination)
    shop.wait_until_archived()
    assert not shop.has_event("has a gap") and shop.backup()["gaps"] == 0
    assert shop.rows(shop.destination, before_delete) == 10


def stopped(shop: Shop) -> None:
    """A time between the last commit and an orderly stop can be restored from the destination alone."""
    shop.up()
    shop.insert()
    shop.wait_until_archived()
    later = now()
    shop.end()
    assert shop.rows(shop.destination, later) == 1


def small_disk(shop: Shop) -> None:
    """The backup continues on a disk that is much smaller than the log."""
    shop.destination.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40m", "none", shop.destination], check=True)
    try:
        shop.up()
        for _ in range(14):
            shop.sql("REPLACE INTO t VALUES (1, randomblob(3000000))")
            shop.wait_until_archived()
        assert not shop.has_event("has a gap")
        assert shop.rows(shop.directory) == 1
    finally:
        shop.end()
        subprocess.run(["umount", shop.destination], check=True)


def run(scenario: Callable[[Shop], None]) -> bool:
    shop = Shop(Path(tempfile.mkdtemp(prefix=f"destination-{scenario.__name__}.")))
    try:
        scenario(shop)
    except (AssertionError, Failure, KeyError, OSError, subprocess.SubprocessError):
        print(f"{scenario.__name__} failed in {shop.folder}:\n{traceback.format_exc()}")
        return False
    finally:
        shop.end(signal.SIGKILL)
    shutil.rmtree(shop.folder)
    print(f"{scenario.__name__}: passed")
    return True


if __name__ == "__main__":
    scenarios = {one.__name__: one for one in (emptied, hole, elsewhere, outage, stopped, small_disk)}
    with ThreadPoolExecutor(len(scenarios)) as pool:
        results = list(pool.map(run, [scenarios[name] for name in sys.argv[2:] or scenarios]))
    sys.exit(0 if all(results) else 1)
