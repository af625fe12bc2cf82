"""A `borealis up` in a temporary directory, and the other helpers that the monitoring tests share."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support.checks import expect
from support.waiting import TIMEOUT, wait_until


def fetch(url: str, body: object = None, **headers: str) -> tuple[int, str]:
    """Returns the status and the text of a response from the loopback interface."""
    expect(url.startswith("http://127.0.0.1:"), f"{url} is not a server of this test")
    request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


@contextlib.contextmanager
def background(*command: object, log: Path | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program for the duration of a block."""
    with open(log or os.devnull, "ab") as output:
        process = subprocess.Popen([*map(str, command)], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.send_signal(signal.SIGCONT)
        process.terminate()
        process.wait(TIMEOUT)


class Cluster:
    """Runs the cluster `shop` while it is entered, and afterwards stops every cluster beside it."""

    def __init__(self, binary: str, *options: object) -> None:
        self.binary = os.path.realpath(binary)
        self.options = [*map(str, options)]
        self.work = Path(tempfile.mkdtemp(prefix="monitoring.")).resolve()
        self.work.chmod(0o711)  # Under root, the database servers run as other users.
        self.directory = self.work / "shop"

    def __enter__(self) -> "Cluster":
        self.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        for file in self.work.glob("*/cluster.json"):
            self.attempt("down", file.parent)
        self.process.wait(TIMEOUT)
        if failure is None:
            shutil.rmtree(self.work)
        else:
            print(f"The files are kept in {self.work}.", file=sys.stderr)

    def start(self) -> None:
        with (self.work / "up.log").open("a") as log:
            command = [self.binary, "up", str(self.directory), "--name", "shop", *self.options]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def is_running() -> bool:
            expect(self.process.poll() is None, (self.work / "up.log").read_text())
            done = self.attempt("status", self.directory, "--json")
            return done.returncode == 0 and all(i["state"] == "available" for i in json.loads(done.stdout)["instances"])

        wait_until("the cluster runs", is_running)

    def attempt(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        command = [self.binary, *map(str, arguments)]
        return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def run(self, command: str, *arguments: object) -> str:
        """Runs a command on the cluster's directory, which must succeed."""
        done = self.attempt(command, self.directory, *arguments)
        expect(done.returncode == 0, f"borealis {command} failed: {done.stdout}{done.stderr}")
        return done.stdout

    def status(self) -> dict[str, Any]:
        return json.loads(self.run("status", "--json"))

    def sql_command(self, *statements: str, name: str = "shop") -> list[str]:
        return [self.binary, "sql", "--cluster", str(self.work / name), "--mode", "list", "--", *statements]

    def sql(self, *statements: str, name: str = "shop") -> str:
        """Returns the last line of the output."""
        done = self.attempt(*self.sql_command(*statements, name=name)[1:])
        expect(done.returncode == 0, f"{statements} failed: {done.stderr}")
        return done.stdout.strip().split("\n")[-1]


@contextlib.contextmanager
def console(cluster: Cluster) -> Iterator[tuple[str, subprocess.Popen[bytes]]]:
    """Runs the console of a cluster, and yields its first link and its process."""
    log = cluster.work / "console.log"
    log.write_text("")
    with background(cluster.binary, "console", cluster.directory, "--no-browser", log=log) as process:
        yield wait_until("there is a link", lambda: re.search(r"http://\S+(?=\n)", log.read_text()))[0], process
