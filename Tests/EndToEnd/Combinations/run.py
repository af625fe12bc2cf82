#!/usr/bin/env python3
"""Runs random sequences of management operations on real clusters, and checks each step against a model.

A sequence is a setup, LAYOUT/ENGINE/VARIANT, and steps of the form OPERATION:NUMBER. It runs in network, mount and
process namespaces of its own, which need root. Tests/CombinationTest.md describes the rules.
"""

import argparse
import collections
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import supported

HERE = Path(__file__).resolve().parent
# PostgreSQL has the most operations, and so the most sequences.
ENGINES = ("postgresql", "sqlite", "postgresql", "mariadb", "postgresql", "sqlite", "mysql")
LAYOUTS = ("single", "api", "regions", "single", "hosts", "nodes")
PASSED_ON = ("BOREALIS_PATIENCE", "BOREALIS_MEBIBYTES", "BUILD", "TMPDIR")
ISOLATION = ["unshare", "--net", "--ipc", "--pid", "--mount-proc", "--fork", "--kill-child", "sh", "-c"]
# The shell is the namespace's first process, and collects the processes that a kill has orphaned.
ISOLATION += ['mount -t tmpfs none /dev/shm && "$@"; exit $?', "sh"]


@dataclass
class Outcome:
    setup: str
    steps: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    refusals: int = 0
    rule: str = "the driver completes"
    details: str = ""
    directory: str = ""

    def text(self) -> str:
        return " ".join([self.setup, *self.steps])


def setup_of(seed: int, pattern: str) -> str:
    """Fills in the stars of a pattern. Any 42 consecutive seeds combine every layout with every engine."""
    drawn = (LAYOUTS[seed % len(LAYOUTS)], ENGINES[seed % len(ENGINES)], random.Random(seed).randrange(128))
    given = pattern.split("/")
    layout, engine, variant = (one if text == "*" else text for one, text in zip(drawn, given, strict=True))
    # The API has no SQLite.
    if layout in ("api", "service") and engine == "sqlite":
        layout, engine = (layout, "postgresql") if given[1] == "*" else ("single", "sqlite")
    return f"{layout}/{engine}/{variant}"


def execute(binary: str, setup: str, words: list[str], is_verbose: bool = False) -> Outcome:
    """Runs a sequence. Its directory is kept if it has failed."""
    environment = {"PATH": os.environ["PATH"] + ":/usr/sbin", "HOME": "/nonexistent", "LC_ALL": "C.UTF-8"}
    environment |= {"AWS_EC2_METADATA_DISABLED": "true", "PYTHONDONTWRITEBYTECODE": "1", "NO_COLOR": "1"}
    environment |= {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    command = [*ISOLATION, sys.executable, str(HERE / "sequence.py"), binary, setup, *words]
    outcome = Outcome(setup)
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as run:
        for line in run.stdout or ():
            report = json.loads(line) if line.startswith("{") else {}
            outcome.directory = report.get("directory", outcome.directory)
            outcome.steps += [report["step"]] if "step" in report else []
            outcome.skipped += [report["skipped"]] if "skipped" in report else []
            outcome.refusals += bool(report.get("refusal"))
            if "rule" in report or "passed" in report:
                outcome.rule, outcome.details = report.get("rule", ""), report.get("details", "")
            if is_verbose and "seconds" in report:
                print(f"  {setup} {outcome.steps[-1]:30} {report['seconds']:5.1f} s  {report['refusal'][:300]}")
    if not outcome.rule:
        shutil.rmtree(outcome.directory)
    return outcome


def shortened(steps: list[str], fails: Callable[[list[str]], list[str] | None]) -> list[str]:
    """Removes ever smaller runs of steps. `fails` returns the steps up to the failure, if it still occurs."""
    size = len(steps) - 1
    while size >= 1:
        start = 0
        while start < len(steps) - 1:
            candidate = steps[:start] + steps[min(start + size, len(steps) - 1) :]
            if (failing := fails(candidate)) is None:
                start += size
            else:
                steps = failing
        size = min(size // 2, len(steps) - 1)
    return steps


def shorten(binary: str, failure: Outcome, seconds: float) -> str:
    deadline = time.monotonic() + seconds

    def fails(steps: list[str]) -> list[str] | None:
        if time.monotonic() > deadline:
            return None
        outcome = execute(binary, failure.setup, steps)
        shutil.rmtree(outcome.directory, ignore_errors=True)
        return outcome.steps if outcome.rule == failure.rule else None

    return " ".join([failure.setup, *shortened(failure.steps, fails)])


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", help="the borealis program")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="the first seed (default: the time)")
    parser.add_argument("--operations", type=int, default=60, help="stop after about this many (default: 60)")
    parser.add_argument("--length", type=int, default=20, help="the steps of a sequence (default: 20)")
    parser.add_argument("--setup", default="*/*/*", help="the setup, of which the seed chooses each star")
    parser.add_argument("--mebibytes", type=int, help="also load a table of this size, which must never change")
    parser.add_argument("--jobs", type=int, default=2, help="the sequences that run at a time (default: 2)")
    parser.add_argument("--shorten", type=float, default=300, help="seconds to spend on a failure (default: 300)")
    parser.add_argument("--keep-going", action="store_true", help="start further sequences after a failure")
    parser.add_argument("--replay", action="append", metavar="SEQUENCE", help="run this sequence; can be repeated")
    parser.add_argument("--regressions", nargs="?", const="", metavar="TEXT", help="replay regressions.txt, or a part")
    parser.add_argument("--supported", nargs="?", const="", metavar="TEXT", help="run every supported feature")
    parser.add_argument("--verbose", action="store_true", help="print every step")
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    sys.stdout.reconfigure(line_buffering=True)
    if options.mebibytes:
        os.environ["BOREALIS_MEBIBYTES"] = str(options.mebibytes)
    binary, replays = os.path.realpath(options.binary), options.replay or []
    if options.regressions is not None:
        lines = (HERE / "regressions.txt").read_text().splitlines()
        replays += [line for line in lines if line and line[0] != "#" and options.regressions in line]
        replays or sys.exit(f"No sequence of regressions.txt contains '{options.regressions}'.")
    if options.supported is not None:
        replays += [line for line in supported.sequences() if options.supported in line.split()[0]]
        replays or sys.exit(f"No setup contains '{options.supported}'.")
    outcomes: list[Outcome] = []
    lock, seeds, planned = threading.Lock(), itertools.count(options.seed), [0]

    def work() -> Iterator[tuple[str, str, list[str]]]:
        for text in replays:
            yield "replay", text.split()[0], text.split()[1:]
        while not replays and planned[0] < options.operations:
            if not options.keep_going and any(outcome.rule for outcome in outcomes):
                return
            seed = next(seeds)
            planned[0] += options.length
            yield f"seed {seed}", setup_of(seed, options.setup), ["random", str(seed), str(options.length)]

    queue = work()

    def lane() -> None:
        while True:
            with lock:
                label, setup, words = next(queue, ("", "", []))
            if not label:
                return
            began, outcome = time.monotonic(), execute(binary, setup, words, options.verbose)
            # Only a refusal can be the reason why a step of a given sequence does not apply.
            if outcome.skipped and not outcome.refusals and not outcome.rule:
                outcome.rule, outcome.details = "every step applies", f"These steps do not apply: {outcome.skipped}"
            if options.supported is not None and outcome.refusals and not outcome.rule:
                outcome.rule, outcome.details = "a supported feature is not refused", "--verbose shows the refusal."
            outcomes.append(outcome)
            counts = f"{len(outcome.steps)} operations, {outcome.refusals} refused, {time.monotonic() - began:.0f} s"
            if not outcome.rule:
                print(f"ok {label}: {setup}, {counts}")
                continue
            print(f"FAILED {label}: {counts}\n  {outcome.details}\n  Files: {outcome.directory}")
            print(f"  --replay '{outcome.text()}'")
            if options.shorten and len(outcome.steps) > 1 and not replays:
                print(f"Shortened {label}: --replay '{shorten(binary, outcome, options.shorten)}'")

    with ThreadPoolExecutor(options.jobs) as pool:
        for running in [pool.submit(lane) for _ in range(options.jobs)]:
            running.result()
    names = collections.Counter(step.split(":")[0] for outcome in outcomes for step in outcome.steps)
    failures = sum(bool(outcome.rule) for outcome in outcomes)
    print(f"{names.total()} operations of {len(names)} kinds in {len(outcomes)} sequences, of which {failures} failed")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
