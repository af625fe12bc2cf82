"""Runs parts side by side, enforces their timeouts, and measures them."""

import contextlib
import math
import os
import pathlib
import random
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

    def run_all(self, parts: list[Part], report: Callable[[Result], None], deadline: float = math.inf) -> list[Part]:
        """Runs the parts, and returns those left out because they would end after the Unix time `deadline`.

        The longest parts run first, so that the lanes end at about the same time. With a deadline, the required parts
        run first, and the seed orders the others, so that different ones are left out for each commit.
        """
        ordered = sorted(parts, key=lambda part: -part.seconds)
        if deadline < math.inf:
            random.Random(self.environment.get("SEED")).shuffle(ordered)
            ordered.sort(key=lambda part: not part.is_required)
        alone = [part for part in ordered if part.alone]
        reserved = min(sum(part.seconds for part in alone), max(0, deadline - time.time()) / 3)
        deferred: list[Part] = []
        computing = [part for part in ordered if part.computes]
        waiting = [part for part in ordered if not part.computes and not part.alone]
        lock = threading.Lock()

        def lane(*queues: list[Part]) -> None:
            while not self.interrupted.is_set():
                with lock:
                    part = next((queue.pop(0) for queue in queues if queue), None)
                if part is None:
                    return
                if not part.is_required and time.time() + part.seconds + reserved * (not part.alone) > deadline:
                    deferred.append(part)
                    continue
                result = self.run(part)
                with lock:
                    report(result)

        lanes = [threading.Thread(target=lane, args=(waiting, computing)) for _ in range(WAITING_LANES)]
        lanes.append(threading.Thread(target=lane, args=(computing,)))
        for thread in lanes:
            thread.start()
        for thread in lanes:
            thread.join()
        lane(alone)
        return deferred

    def run(self, part: Part) -> Result:
        result = Result(part, self.logs / f"{part.name}.log")
        command = ["nice", "-n", "19"] * part.computes + ["bash", "-euo", "pipefail", "-c", part.shell_command()]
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
