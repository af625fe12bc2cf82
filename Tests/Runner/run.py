#!/usr/bin/env python3
"""Runs tiers of the tests, or single parts, with the programs in a build directory. parts.py lists the parts."""

import argparse
import io
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import times
from execution import Executor, Result
from history import History
from inputs import Inputs, checked_out_commit, first_seed
from part import EVERYTHING, Part
from parts import EXPECTED_SKIPS, PARTS
from shards import Shard

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The exit code of install-dependencies.sh for a program that cannot be installed on this machine.
UNAVAILABLE = 3


def select(names: str) -> list[Part]:
    """The parts in a list of tiers and parts, which are separated by commas or spaces."""
    selected: list[Part] = []
    for name in names.replace(",", " ").split():
        found = [part for part in PARTS if name in (part.name, part.tier.value)]
        selected += found or sys.exit(f"There is no tier or part '{name}'. Run 'make test-list' to see them all.")
    return list(dict.fromkeys(selected))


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


def build_package(build: pathlib.Path) -> pathlib.Path:
    """Packages the tool of a test build, without compression."""
    folder, scripts = build / "package", ROOT / "Modules/Server/Debian"
    shutil.rmtree(folder, ignore_errors=True)
    print("Building the Debian package of the test build.")
    subprocess.run([scripts / "link.sh", build, folder / "borealis"], check=True)
    subprocess.run([scripts / "make.sh", folder / "borealis", folder, "none"], check=True)
    return next(folder.glob("*.deb"))


def build_laboratory() -> pathlib.Path:
    """Builds the release build of borealis-lab, which is not part of the package, and returns its directory."""
    subprocess.run(["make", "tool"], cwd=ROOT, check=True)
    return ROOT / ".build/release"


def environment(build: pathlib.Path, tool: pathlib.Path, seed: int) -> dict[str, str]:
    """The environment of the parts. It keeps S3 clients away from the user's account and from Amazon's hosts."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    return inherited | {
        "BUILD": str(build),
        "BOREALIS": str(tool / "borealis"),
        "PACKAGE": "",  # This and the next are set when the first part needs them.
        "LAB": "",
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


class Run:
    """One run of the tests, with the programs in `build`.

    With a `package` from `make package`, the parts use it and the release build of `borealis` that lies beside it.
    They then take borealis-lab from `make tool`.
    """

    def __init__(self, build: pathlib.Path, package: pathlib.Path | None = None) -> None:
        self.build, self.package = build, package
        self.history, self.seed, self.began = History(ROOT), first_seed(ROOT), time.monotonic()
        self.commit = checked_out_commit(ROOT)
        self.inputs = Inputs(ROOT) if package else None
        tool = package.parent if package else build
        (tool / "test-logs").mkdir(exist_ok=True)
        self.executor = Executor(ROOT, tool / "test-logs", environment(build, tool, self.seed))
        self.earlier: list[Part] = []
        self.planned: list[Part] = []
        self.results: list[Result] = []
        self.skips: list[str] = []

    def fingerprint(self, part: Part) -> str | None:
        return self.inputs.fingerprint(part) if self.inputs else None

    def resume(self, parts: list[Part]) -> None:
        """Runs the parts that have not passed with the present inputs, and first those that are most likely to fail."""
        self.earlier = [part for part in parts if self.history.has_passed(part, self.fingerprint(part))]
        if self.earlier:
            print(
                f"{len(self.earlier)} parts have passed with the same files, and are not run again: "
                f"{', '.join(part.name for part in self.earlier)}\nTo run them again, remove {self.history.folder}."
            )
        elif not (self.inputs and self.inputs.files):
            print("This run cannot be continued if it stops, because git cannot list the files.")
        remaining = [part for part in parts if part not in self.earlier]
        never = [part for part in remaining if not self.history.last_pass(part)]
        self.execute(never, [part for part in remaining if part not in never])

    def execute(self, *stages: list[Part]) -> None:
        """Runs each list of parts to its end before the next."""
        reasons = unavailable([part for stage in stages for part in stage])
        self.skips += [f"{part.name}: {reason}" for part, reason in reasons.items()]
        parts = [part for stage in stages for part in stage if part not in reasons]
        self.planned += parts
        if not self.executor.environment["PACKAGE"] and any(part.uses_package for part in parts):
            self.executor.environment["PACKAGE"] = str(self.package or build_package(self.build))
        if not self.executor.environment["LAB"] and any(part.uses_laboratory for part in parts):
            folder = build_laboratory() if self.package else self.build
            self.executor.environment["LAB"] = str(folder / "borealis-lab")
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: self.executor.interrupted.set())
        # Lanes end at about the same time if their longest parts come first. The single lane has no such gain, and
        # gives most results early with its shortest parts first.
        parts.sort(key=lambda part: self.history.seconds(part) * (1 if part.alone else -1))
        for stage in stages:
            self.executor.run_all([part for part in parts if part in stage], self.report)

    def report(self, result: Result) -> None:
        part, skips = result.part, unexpected_skips(result)
        if result.failure or skips:
            self.history.record_failure(part)
        else:
            # A pass is not reused if the part's files have changed since the run began.
            fingerprint = self.fingerprint(part)
            is_current = fingerprint is not None and fingerprint == Inputs(ROOT).fingerprint(part)
            self.history.record_pass(result, self.commit, self.package is None, fingerprint if is_current else None)
        self.skips += [f"{part.name}: {test}" for test in skips]
        self.results.append(result)
        show(result, f"[{len(self.results):2}/{len(self.planned)}]")

    def summarize(self, is_strict: bool) -> bool:
        """Prints the summary, and returns whether the run has passed."""
        for skip in self.skips:
            print(f"SKIPPED {skip}")
        failed = [result for result in self.results if result.failure]
        earlier, passed = len(self.earlier), len(self.results) - len(failed)
        shares = f", {earlier} in earlier runs and {passed}" if earlier else ""
        print(
            f"{earlier + passed} of {earlier + len(self.planned)} parts passed{shares} "
            f"in {time.monotonic() - self.began:.0f} s, with {sum(result.cpu for result in self.results):.0f} s "
            f"of CPU time. Their output is in {self.executor.logs}."
        )
        # The causes are repeated here, because a long log is often read only at its end.
        for result in failed:
            print(f"FAILED {result.part.name}: {result.failure}\n{excerpt(result, max(3, 12 // len(failed)))}")
        if failed:
            target, names = "test-release" if self.package else "test", ",".join(one.part.name for one in failed)
            print(f"To repeat the failed parts, run: make {target} PART={names} SEED={self.seed}")
        if self.skips and is_strict:
            print("The run fails, because CI is set and tests were skipped.")
        return passed == len(self.planned) and not (self.skips and is_strict)


def run(options: argparse.Namespace) -> bool:
    current = Run(options.build.resolve(), options.package and options.package.resolve())
    parts = options.parts
    if shard := options.shard:
        parts = shard.select(parts, current.history.baseline)
        print(f"Shard {shard.number} of {shard.count} has {len(parts)} of the {len(options.parts)} parts.")
    print(f"Running {len(parts)} parts. New seeds start at {current.seed}; SEED={current.seed} repeats them.")
    if options.resume:
        current.resume(parts)
    else:
        current.execute(parts)
    return current.summarize(is_strict=bool(os.environ.get("CI")))


def list_parts(history: History) -> None:
    print(f"{'part':26} {'tier':7} {'usual':>7} {'timeout':>8}  last pass")
    for part in PARTS:
        last = history.last_pass(part)
        passed = last.get("date", "none") + (f", {last['build']} build of {last['commit']}" if "commit" in last else "")
        print(f"{part.name:26} {part.tier.value:7} {history.seconds(part):5} s {part.timeout:6} s  {passed}")


def history_folder(text: str) -> pathlib.Path:
    if not pathlib.Path(text, "parts.json").is_file():
        raise argparse.ArgumentTypeError(f"{text} has no file parts.json. Name a copy of the folder .build-history.")
    return pathlib.Path(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    selection = argparse.ArgumentParser(add_help=False)
    selection.add_argument("parts", type=select, help="tiers or parts, with commas")
    commands = parser.add_subparsers(dest="command", required=True)
    runs = commands.add_parser("run", parents=[selection], help="run the parts")
    runs.add_argument("build", type=pathlib.Path, help="the directory of the test build")
    runs.add_argument("--package", type=pathlib.Path, help="the result of `make package`, to test instead of the tool")
    runs.add_argument("--resume", action="store_true", help="omit the parts that have passed with the same files")
    runs.add_argument("--shard", type=Shard.parse, help="run only one share of the parts, such as 2/3")
    commands.add_parser("targets", parents=[selection], help="print the targets to build, or nothing for all targets")
    commands.add_parser("install", parents=[selection], help="install the programs that the parts need")
    commands.add_parser("list", help="list the parts")
    commands.add_parser("times", help="compare the CPU times of this checkout with the baseline")
    baseline = commands.add_parser("baseline", help="copy the results of this checkout into the baseline")
    baseline.add_argument("others", nargs="*", type=history_folder, help="the .build-history of other machines")
    options = parser.parse_args()
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    match options.command:
        case "run":
            sys.exit(0 if run(options) else 1)
        case "targets":
            # The smallest target stands in where the parts need none.
            targets = {target for part in options.parts for target in part.targets} or {"CBorealisCommit"}
            print("" if EVERYTHING in targets else ",".join(sorted(targets)))
        case "install":
            unavailable(options.parts)
        case "list":
            list_parts(History(ROOT))
        case "times":
            print(times.report(History(ROOT)))
        case "baseline":
            History(ROOT, options.others).update_baseline(PARTS)


if __name__ == "__main__":
    main()
