#!/usr/bin/env python3
"""measure_build.py FILE COMMAND...: runs a build, and records in FILE the CPU seconds of each module that it compiles.

SwiftPM reports no such times, so this samples the compiler's processes. The entries of other modules remain in FILE.
"""

import os
import pathlib
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator

from history import read, write

SAMPLE_SECONDS = 0.5
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def compilers(ancestor: int) -> Iterator[tuple[int, str, float]]:
    """The process ID, the module and the CPU seconds of each Swift compiler that descends from a process."""
    children = defaultdict(list)
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/stat", "rb") as file:
                name, _, rest = file.read().rpartition(b")")
        except OSError:  # The process has ended.
            continue
        fields = rest.split()
        children[int(fields[1])].append((int(pid), name, int(fields[11]) + int(fields[12])))
    pending = children.pop(ancestor, [])
    while pending:
        process, name, ticks = pending.pop()
        pending += children.pop(process, [])
        if not name.endswith(b"(swift-frontend"):
            continue
        try:
            words = pathlib.Path(f"/proc/{process}/cmdline").read_bytes().split(b"\0")
        except OSError:
            continue
        # Package manifests are compiled too, but are not modules.
        if b"-module-name" in words and b"-package-description-version" not in words:
            yield process, words[words.index(b"-module-name") + 1].decode(), ticks / TICKS_PER_SECOND


def main(record: pathlib.Path, command: list[str]) -> int:
    samples: dict[tuple[int, str], float] = {}
    with subprocess.Popen(command) as build:
        while build.poll() is None:
            samples |= {(pid, module): seconds for pid, module, seconds in compilers(build.pid)}
            time.sleep(SAMPLE_SECONDS)
    modules: dict[str, float] = defaultdict(float)
    for (_, module), seconds in samples.items():
        modules[module] += seconds
    write(record, read(record) | {module: round(seconds, 1) for module, seconds in modules.items()})
    return build.returncode


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    try:
        sys.exit(main(pathlib.Path(sys.argv[1]), sys.argv[2:]))
    except KeyboardInterrupt:
        sys.exit(130)
