#!/usr/bin/env python3
"""Runs a tier of the tests, or single parts, with the programs in a build directory. parts.py lists the parts."""

import argparse
import math
import os
import pathlib
import signal
import subprocess
import sys
import time

import changes
from execution import Executor, Result
from part import Part
from parts import EXPECTED_SKIPS, LONG_BUDGET_SECONDS, PARTS
from progress import Progress

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The exit code of install-dependencies.sh for a program that cannot be installed on this machine.
UNAVAILABLE = 3


def select(name: str) -> list[Part]:
    """The parts of a tier, the long parts whose sources changed, or one part."""
    if name != "changed":
        found = [part for part in PARTS if name in (part.name, part.tier.value)]
        return found or sys.exit(f"There is no tier or part '{name}'. Run 'make test-list' to see them all.")
    base = changes.base_commit(ROOT)
    lines = changes.changed_lines(ROOT, base) if base else None
    parts = [part for part in PARTS if part.sources]
    if lines is None:
        print("The base commit is unknown, so every long part counts as changed.")
    else:
        parts = changes.affected(parts, lines)
        print(f"Since {base}, the sources of {len(parts)} long parts have changed.")
    chosen, deferred = changes.within_budget(parts, LONG_BUDGET_SECONDS)
    show_deferred(deferred)
    return chosen


def show_deferred(parts: list[Part]) -> None:
    if parts:
        names = ",".join(part.name for part in parts)
        print(f"NOT RUN, because they exceed the time budget. Run them with: make test PART={names}")


def unavailable(parts: list[Part]) -> dict[Part, str]:
    """Installs what the parts need, and returns the reason for each part that cannot run on this machine."""
    reasons = {part: "it needs root" for part in parts if part.needs_root and os.geteuid() != 0}
    for group in sorted({group for part in parts if part not in reasons for group in part.needs}):
        code = subprocess.run([ROOT / "Tests/install-dependencies.sh", group], check=False).returncode
        if code == UNAVAILABLE:
            reasons |= {part: f"{group} cannot be installed" for part in parts if group in part.needs}
        elif code != 0:
            sys.exit(code)
    return reasons


def environment(build: pathlib.Path, tool: pathlib.Path, seed: int) -> dict[str, str]:
    """The environment of the parts. It keeps S3 clients away from the user's account and from Amazon's hosts."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    return inherited | {
        "BUILD": str(build),
        "BOREALIS": str(tool / "borealis"),
        "SEED": str(seed),
        "NO_COLOR": "1",
        "PYTHONUNBUFFERED": "1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def excerpt(result: Result, count: int) -> str:
    """The first issues of a failed part's Swift tests, its failed seeds, or else the last lines of its output."""
    lines = result.log.read_text(errors="replace").splitlines()
    first = next((index for index, line in enumerate(lines) if line.startswith("✘")), len(lines))
    issues = [line for line in lines[first:] if line.startswith(("✘", "↳"))][:count]
    issues = issues or [line for line in lines if line.startswith("seed ") and ": FAILED " in line][:count]
    rest = [line for line in lines if not line.startswith(("↳", "◇", "✔"))][-count:]
    return "\n".join("    " + line[:1000] for line in issues or rest)


def show(result: Result, progress: str) -> None:
    lines = result.log.read_text(errors="replace").splitlines()
    note = f"{result.failure}; see {result.log}" if result.failure else "".join(lines[-1:])[:90]
    verdict = "FAILED" if result.failure else "ok"
    print(f"{progress} {verdict:6} {result.part.name:24} {result.wall:4.0f} s {result.cpu:4.0f} s CPU  {note}")
    if result.failure:
        print(excerpt(result, 60))


def unexpected_skips(result: Result) -> list[str]:
    return [test for test in result.skipped if not any(reason in test for reason in EXPECTED_SKIPS)]


def run(
    parts: list[Part],
    build: pathlib.Path,
    is_strict: bool,
    resumes: bool = False,
    deadline: float = math.inf,
    tool: pathlib.Path | None = None,
) -> bool:
    """Runs the parts and prints a summary. Returns whether the run has passed.

    `tool` is the build directory of `borealis`, if it is not `build`. It also receives the logs and the results.
    """
    tool = tool.resolve() if tool else build
    progress = Progress(ROOT, tool / "passed-parts", resumes)
    earlier = [part for part in parts if progress.has_passed(part)]
    if earlier:
        print(
            f"{len(earlier)} parts have passed for this commit and tree, and are not run again: "
            f"{', '.join(part.name for part in earlier)}\nTo run them again, remove {progress.folder}."
        )
    elif resumes and progress.fingerprint is None:
        print("This run cannot be continued if it stops, because git cannot identify the commit.")
    parts = [part for part in parts if part not in earlier]
    reasons = unavailable(parts)
    parts = [part for part in parts if part not in reasons]
    logs = tool / "test-logs"
    logs.mkdir(exist_ok=True)
    seed = changes.first_seed(ROOT)
    print(f"Running {len(parts)} parts. New simulator seeds start at {seed}; SEED={seed} repeats them.")
    executor = Executor(ROOT, logs, environment(build, tool, seed))
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: executor.interrupted.set())
    results: list[Result] = []

    def report(result: Result) -> None:
        results.append(result)
        progress.record(result.part, has_passed=not result.failure and not unexpected_skips(result))
        show(result, f"[{len(results):2}/{len(parts)}]")

    began = time.monotonic()
    repeated = [part for part in parts if progress.has_outdated_pass(part)]
    deferred = executor.run_all([part for part in parts if part not in repeated], report, deadline)
    deferred += executor.run_all(repeated, report, deadline)
    show_deferred(deferred)
    skips = [f"{part.name}: {reason}" for part, reason in reasons.items()]
    skips += [f"{result.part.name}: {test}" for result in results for test in unexpected_skips(result)]
    for skip in skips:
        print(f"SKIPPED {skip}")
    failed = [result.part.name for result in results if result.failure]
    shares = f", {len(earlier)} in earlier runs and {len(results) - len(failed)}" if earlier else ""
    print(
        f"{len(earlier) + len(results) - len(failed)} of {len(earlier) + len(parts)} parts passed{shares} "
        f"in {time.monotonic() - began:.0f} s, "
        f"with {sum(result.cpu for result in results):.0f} s of CPU time. Their output is in {logs}."
    )
    # The causes are repeated here, because a long log is often read only at its end.
    for result in results:
        if result.failure:
            print(f"FAILED {result.part.name}: {result.failure}\n{excerpt(result, max(3, 12 // len(failed)))}")
    if failed:
        target = "test" if tool == build else "test-long"
        print(f"To repeat the failed parts, run: make {target} PART={','.join(failed)} SEED={seed}")
    if skips and is_strict:
        print("The run fails, because CI is set and tests were skipped.")
    return not failed and len(results) + len(deferred) == len(parts) and not (skips and is_strict)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, nargs="?", help="the build directory; without it, list the parts")
    parser.add_argument("names", nargs="?", default="quick", help="quick, ci, long, changed or parts, with commas")
    parser.add_argument("--tool", type=pathlib.Path, help="another build directory, for `borealis` and its package")
    parser.add_argument("--resume", action="store_true", help="omit the parts that passed for this commit and tree")
    parser.add_argument("--deadline", type=float, default=math.inf, help="the Unix time by which optional parts end")
    options = parser.parse_intermixed_args()
    sys.stdout.reconfigure(line_buffering=True)
    if options.build is None:
        print(f"{'part':24} {'tier':6} {'usual':>7} {'timeout':>8}")
        for part in PARTS:
            print(f"{part.name:24} {part.tier.value:6} {part.seconds:5} s {part.timeout:6} s")
        return
    parts = list(dict.fromkeys(part for name in options.names.split(",") for part in select(name)))
    is_strict = bool(os.environ.get("CI"))
    has_passed = run(parts, options.build.resolve(), is_strict, options.resume, options.deadline, options.tool)
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
