"""A temporary directory in which a test runs the command line tool and its clusters."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from support.checks import contains, expect
from support.waiting import TIMEOUT, wait_until


class Workspace:
    """Stops all clusters when it is left, and removes its directory unless the test has failed."""

    def __init__(self, binary: str) -> None:
        self.binary = os.path.realpath(binary)
        self.path = Path(tempfile.mkdtemp(prefix="restore.")).resolve()
        self.path.chmod(0o711)  # Under root, PostgreSQL runs as another user.
        self.environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "PG", "BOREALIS_S"))
        }
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.mounts: list[str] = []

    def __enter__(self) -> "Workspace":
        os.chdir(self.path)
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        for name in reversed(list(self.running)):
            self.stop(name)
        for mount in self.mounts:
            subprocess.run(["umount", mount], check=True)
        if failure is None:
            shutil.rmtree(self.path)
        else:
            print(f"The files are kept in {self.path}.", file=sys.stderr)

    def run(self, *command: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            command,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        expect(
            done.returncode == code, f"{' '.join(command)} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        )
        return done

    def tool(self, *arguments: str, code: int = 0) -> str:
        """Runs the tool, and returns its output followed by its errors."""
        done = self.run(self.binary, *arguments, code=code)
        return done.stdout + done.stderr

    def objects(self, *arguments: str) -> list[Any]:
        return [json.loads(line) for line in self.run(self.binary, *arguments, "--json").stdout.splitlines()]

    def backup(self, name: str) -> dict[str, Any]:
        """The backup's part of a cluster's status."""
        return self.objects("status", name)[0]["backup"]

    def sql(self, name: str, statement: str) -> str:
        """Returns the last line of the result."""
        output = self.run(self.binary, "sql", "--cluster", name, "--mode", "csv", statement).stdout
        return "".join(output.splitlines()[-1:])

    def at(self, source: str, when: str, statement: str, *options: str) -> str:
        output = self.run(self.binary, "at", source, when, "--mode", "csv", *options, "--", statement).stdout
        return output.splitlines()[-1]

    def launch(self, name: str, *command: str) -> None:
        with Path(f"{name}.log").open("w") as log:
            self.running[name] = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)

    def up(self, name: str, *options: str) -> None:
        self.launch(name, self.binary, "up", name, *options)
        wait_until(
            f"{name} runs", lambda: "Ctrl-C stops it" in self.log(name) or self.running[name].poll() is not None, 0.1
        )
        contains(self.log(name), "Ctrl-C stops it")

    def log(self, name: str) -> str:
        return Path(f"{name}.log").read_text()

    def stop(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        process = self.running.pop(name)
        process.send_signal(how)
        process.wait(TIMEOUT)
