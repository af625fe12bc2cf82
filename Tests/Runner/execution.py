"""Runs parts side by side, enforces their timeouts, and measures them."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from part import Part

# Most parts wait for disks, servers and timeouts, so more of them run at a time than there are cores.
WAITING_LANES = 3
COMPUTING_LANES = 2
# The kernel shares the CPUs equally among sessions, whatever their processes' priority, so the session needs one too.
LOW_PRIORITY = "{ echo 19 >/proc/self/autogroup; } 2>/dev/null || true; "
# A part that is stopped has this long to unmount its file systems and stop its servers.
GRACE_SECONDS = 30


@dataclass
class Result:
    """The outcome of one part."""

    part: Part
    log: pathlib.Path
    wall: float = 0
    cpu: float = 0  # This includes the processes that the part has waited for, and so excludes daemons.
    failure: str = ""
    skipped: list[str] = field(default_factory=list)  # The Swift tests that were skipped, with their reasons.


def unfinished_tests(output: str) -> list[str]:
    """The Swift tests that started and did not end."""
    ended = set(re.findall(r"Test (.+?) (?:with \d+ test cases? )?(?:passed|failed) after", output))
    return [name for name in re.findall(r"Test (?!case |run )(.+) started\.", output) if name not in ended]


class Executor:
    """Runs parts in `root` with `environment`, and keeps their output in `logs`."""

    def __init__(self, root: pathlib.Path, logs: pathlib.Path, environment: dict[str, str]) -> None:
        self.root, self.logs, self.environment = root, logs, environment
        self.interrupted = threading.Event()
        self.is_crowded = False  # Parts of normal priority are running.

    def run_all(self, parts: list[Part], report: Callable[[Result], None]) -> None:
        """Runs the parts of each kind in the given order.

        The parts that wait run first, and then those that run alone. The computing parts run beside both.
        Only one lane takes the parts that run etcd, whose requests time out beside other clusters of several machines.
        That lane also takes the parts with many busy PostgreSQL backends, because each backend is a session of its own.
        """
        lock = threading.Lock()

        def lane(*queues: list[Part]) -> None:
            while not self.interrupted.is_set():
                with lock:
                    if not (queue := next(filter(None, queues), None)):
                        return
                    part = queue.pop(0)
                result = self.run(part)
                with lock:
                    report(result)

        def start(count: int, *queues: list[Part]) -> list[threading.Thread]:
            threads = [threading.Thread(target=lane, args=queues) for _ in range(count)]
            for thread in threads:
                thread.start()
            return threads

        self.is_crowded = True
        computing = start(COMPUTING_LANES, [part for part in parts if part.computes])
        waiting = [part for part in parts if not part.computes and not part.alone]
        with_etcd = [part for part in waiting if part.takes_etcd_lane]
        others = [part for part in waiting if not part.takes_etcd_lane]
        for thread in start(1, with_etcd, others) + start(WAITING_LANES - 1, others):
            thread.join()
        lane([part for part in parts if part.alone])
        self.is_crowded = False
        for thread in computing:
            thread.join()

    def run(self, part: Part) -> Result:
        result = Result(part, self.logs / f"{part.name}.log")
        script = LOW_PRIORITY * part.computes + part.shell_command()
        command = ["nice", "-n", "19"] * part.computes + ["bash", "-euo", "pipefail", "-c", script]
        began = time.monotonic()
        with result.log.open("wb") as log:
            process = subprocess.Popen(
                command,
                cwd=self.root,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        stopped_at = self._wait(process, began + part.timeout, result)
        result.wall = time.monotonic() - began
        output = result.log.read_text(errors="replace")
        result.skipped = re.findall(r"^\S+ (?:Test|Suite) (.+ skipped(?:[:.].*)?)$", output, re.MULTILINE)
        if stopped_at is not None:
            result.failure = "it was interrupted" if self.interrupted.is_set() else f"timed out after {part.timeout} s"
            if running := unfinished_tests(output):
                result.failure += "; still running: " + ", ".join(running[:5])
        elif process.returncode != 0:
            result.failure = f"exit code {process.returncode}"
        elif part.tests and not re.search(r"Test run with [1-9]\d* tests? .*passed", output):
            result.failure = "it ran no test"
        return result

    def _wait(self, process: subprocess.Popen[bytes], deadline: float, result: Result) -> float | None:
        """Waits for the process and ends its group. Returns when it was told to stop, if it was."""

        def send(number: int) -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, number)

        stopped_at = None
        while True:
            pid, status, usage = os.wait4(process.pid, os.WNOHANG)
            if pid:
                break
            now = time.monotonic()
            if result.part.computes and self.is_crowded:  # The part may be getting almost no CPU time.
                deadline = now + result.part.timeout
            if stopped_at is None and (now > deadline or self.interrupted.is_set()):
                stopped_at = now
                send(signal.SIGTERM)
            elif stopped_at is not None and now > stopped_at + GRACE_SECONDS:
                send(signal.SIGKILL)
            time.sleep(0.1)
        process.returncode = os.waitstatus_to_exitcode(status)
        result.cpu = usage.ru_utime + usage.ru_stime
        # The shell can end before its children have finished cleaning up.
        with contextlib.suppress(ProcessLookupError):
            while stopped_at is not None and time.monotonic() < stopped_at + GRACE_SECONDS:
                os.killpg(process.pid, 0)
                time.sleep(0.1)
        send(signal.SIGKILL)
        return stopped_at
