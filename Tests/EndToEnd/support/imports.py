"""Runs `borealis import` and other commands on a machine of a service."""

import subprocess
import time
from dataclasses import dataclass

from support.checks import expect
from support.login import PASSWORD
from support.machines import Fleet
from support.service import Service
from support.waiting import TIMEOUT


@dataclass(frozen=True)
class Outcome:
    """What `borealis import` has printed, and when it announced the endpoint, on the clock `time.monotonic`."""

    output: str
    served_at: float | None


def on_machine(service: Service, *arguments: object) -> list[str]:
    """The command line that runs `borealis` on the service's machine, or on a reachable one of several."""
    command = [service.binary, *map(str, arguments)]
    return service.machines[service.front].command(*command) if isinstance(service, Fleet) else command


def start_import(service: Service, source: object, name: str, *options: object) -> subprocess.Popen[str]:
    """Starts an import whose master user gets `PASSWORD`."""
    password = service.work / "master.password"
    password.write_text(PASSWORD + "\n")
    words = ["import", service.directory, source, name, "--password-file", password, "--port", service.database_port]
    return subprocess.Popen(
        on_machine(service, *words, *options),
        env=service.environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def finish_import(process: subprocess.Popen[str], code: int = 0) -> Outcome:
    """Waits for the end of an import, which must have the exit code."""
    output, served_at = "", None
    with process:
        for line in process.stdout or ():
            output += line
            served_at = served_at or (time.monotonic() if " accepts connections at " in line else None)
        expect(process.wait(TIMEOUT) == code, f"the import exited with {process.returncode}:\n{output}")
    return Outcome(output, served_at)


def import_cluster(service: Service, source: object, name: str, *options: object, code: int = 0) -> Outcome:
    return finish_import(start_import(service, source, name, *options), code)
