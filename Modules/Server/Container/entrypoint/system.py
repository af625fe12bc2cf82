"""The paths, processes and background tasks of the entry point."""

import http.client
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path

VOLUME = Path("/var/lib/borealis")
DIRECTORY = VOLUME / "rds"
RUNTIME = Path("/run/borealis-container")
READY = RUNTIME / "ready"
API_PORT = 7480


class Problem(Exception):
    """A failure whose message is meant for the user."""


FAILURES = (Problem, OSError, http.client.HTTPException, subprocess.TimeoutExpired)


def run(*command: object, text: str = "", timeout: float | None = 120) -> str:
    """Runs a program with `text` as its input, and returns its output."""
    words = list(map(str, command))
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=timeout, check=False)
    if done.returncode != 0:
        raise Problem(f"`{' '.join(words[:2])}` failed: {done.stderr.strip()}")
    return done.stdout


def write_private(path: Path, text: str) -> None:
    """Replaces a file atomically with one that only its owner can read."""
    partial = path.with_name(path.name + ".partial")
    with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    partial.replace(path)


def prepare_directories() -> None:
    # A restarted container still has the files of its former run.
    shutil.rmtree(RUNTIME, ignore_errors=True)
    RUNTIME.mkdir(exist_ok=True)
    RUNTIME.chmod(0o700)
    # The database servers run as other users, which must be able to pass through the volume but not to change it.
    VOLUME.chmod(VOLUME.stat().st_mode & 0o755 | 0o011)


def repeat(task: str, interval: float, step: Callable[[], bool | None]) -> None:
    """Calls `step` in a thread until it returns True, and reports each failure that has lasted for ten seconds."""

    def loop() -> None:
        reported, succeeded = "", time.monotonic()
        while True:
            try:
                if step():
                    return
                reported, succeeded = "", time.monotonic()
            except Exception as error:
                message = str(error) if isinstance(error, FAILURES) else traceback.format_exc()
                if message != reported and time.monotonic() - succeeded > 10:
                    reported = message
                    print(f"warning: cannot {task}: {message}", file=sys.stderr)
            time.sleep(interval)

    threading.Thread(target=loop, name=task, daemon=True).start()


class Server:
    """The process of `borealis serve`."""

    def __init__(self, *options: object) -> None:
        self.is_stopping = False
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: setattr(self, "is_stopping", True))
        # With a session of its own, it does not receive Ctrl-C in addition to the signal of `stop`.
        self.process = subprocess.Popen(["borealis", "serve", DIRECTORY, *map(str, options)], start_new_session=True)

    def wait_until(self, condition: Callable[[], object] = lambda: False) -> bool:
        """Returns False if the process exits, or the container is told to stop, before the condition holds."""
        while not self.is_stopping and self.process.poll() is None:
            if condition():
                return True
            time.sleep(0.5)
        return False

    def stop(self) -> int:
        """Returns the exit code for the container."""
        READY.unlink(missing_ok=True)
        self.process.terminate()
        code = self.process.wait()
        return code if code >= 0 else 128 - code
