#!/usr/bin/env python3
"""Measures which lines of Modules/Storage the simulator executes, on the build of `make sim-coverage`.

The seeds are fixed, so the result changes only with the code. The script fails if a module's share has fallen below the
recorded one, or if one of the required functions did not run.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

STORAGE = pathlib.Path(__file__).resolve().parents[3] / "Modules/Storage"
RECORD = pathlib.Path(__file__).with_name("shares.json")
# Any change of the product changes what the seeds do, which moves a share by a few lines. This is in percentage points.
TOLERANCE = 0.5
# Seeds above 2^32 draw all the features of the campaigns whose small seeds keep an earlier meaning.
FIRST_SEED = 1 << 40
# The simulators of `borealis-lab sim`, and their numbers of seeds.
CAMPAIGNS = {
    "world": 300,
    "pages": 20,
    "backup": 20,
    "backup-damage": 20,
    "large-commits": 20,
    "hosts": 10,
    "regions": 40,
    "moves": 3,
    "losses": 10,
    "damaged-pages": 10,
    "scrubs": 10,
}
# Functions that decide about data, and that only large data or rare faults reach.
REQUIRED = [
    "applyTogether",
    "askForRun",
    "beginCompactionStep",
    "checkRecordsPerGroup",
    "compactCache",
    "failForWrongBase",
    "handleWrongBase",
    "LayerFrame.decompress",
    "LostCommitsExporter.",
    "ReadAhead.",
]


@dataclass(frozen=True, order=True)
class Function:
    """A named function of a storage module."""

    file: str
    line: int
    name: str
    has_run: bool


def toolchain(name: str) -> str:
    """The path of a program of the Swift toolchain, whose LLVM tools match the compiler's profile format."""
    swift = shutil.which(os.environ.get("SWIFT", "swift")) or sys.exit("There is no Swift toolchain on the PATH.")
    info = json.loads(subprocess.check_output([swift, "-print-target-info"]))
    return str(pathlib.Path(info["paths"]["runtimeResourcePath"]).parents[1] / "bin" / name)


def run_campaigns(program: pathlib.Path, profiles: pathlib.Path) -> None:
    """Runs each campaign on one thread, because threads would lose increments of the counters."""

    def run(name: str) -> None:
        command = [str(program), "sim", name, "--threads", "1", "--seed", str(FIRST_SEED)]
        command += ["--seeds", str(CAMPAIGNS[name])]
        environment = os.environ | {"LLVM_PROFILE_FILE": str(profiles / "%p.profraw")}
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            sys.exit(f"{result.stdout}{result.stderr}\nThis campaign has failed: {' '.join(command)}")
        print(f"{CAMPAIGNS[name]} seeds of 'sim {name}' have passed.", flush=True)

    shutil.rmtree(profiles, ignore_errors=True)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(run, CAMPAIGNS))


def export(program: pathlib.Path, profiles: pathlib.Path) -> Any:
    """Merges the profiles, and returns the report of llvm-cov."""
    merged = profiles / "all.profdata"
    subprocess.run([toolchain("llvm-profdata"), "merge", *profiles.glob("*.profraw"), "-o", merged], check=True)
    command = [toolchain("llvm-cov"), "export", str(program), f"-instr-profile={merged}", str(STORAGE)]
    return json.loads(subprocess.check_output(command))["data"][0]


def count_lines(report: Any) -> dict[str, tuple[int, int]]:
    """The executed lines and all executable lines of each module."""
    modules: dict[str, tuple[int, int]] = {}
    for file in report["files"]:
        module, lines = pathlib.Path(file["filename"]).relative_to(STORAGE).parts[0], file["summary"]["lines"]
        executed, total = modules.get(module, (0, 0))
        modules[module] = (executed + lines["covered"], total + lines["count"])
    return dict(sorted(modules.items()))


def functions(report: Any) -> Iterator[Function]:
    """The functions of the storage modules, without closures and initial values."""
    entries = [entry for entry in report["functions"] if pathlib.Path(entry["filenames"][0]).is_relative_to(STORAGE)]
    # The symbol of a private function follows the name of its file.
    symbols = "\n".join(entry["name"].rpartition(":")[2] for entry in entries)
    names = subprocess.check_output([toolchain("swift-demangle"), "--simplified"], input=symbols, text=True)
    for entry, name in zip(entries, names.splitlines(), strict=True):
        if not re.search("closure #|default argument|variable initialization|one-time init|\\$defer", name):
            file = str(pathlib.Path(entry["filenames"][0]).relative_to(STORAGE))
            yield Function(file, entry["regions"][0][0], name, entry["count"] > 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="the directory of an instrumented build")
    parser.add_argument("--record", action="store_true", help=f"write the shares to {RECORD.name}")
    arguments = parser.parse_args()
    program, profiles = arguments.build.resolve() / "borealis-lab", arguments.build.resolve() / "profiles"
    run_campaigns(program, profiles)
    report = export(program, profiles)

    known = sorted(functions(report))
    print("\nThese functions never ran:")
    for function in known:
        if not function.has_run:
            print(f"  {function.file}:{function.line} {function.name}")

    lines = count_lines(report)
    shares = {module: round(100 * executed / total, 1) for module, (executed, total) in lines.items()}
    if arguments.record:
        RECORD.write_text(json.dumps(shares, indent=2) + "\n")
    recorded: dict[str, float] = json.loads(RECORD.read_text())
    print(f"\n{'module':16} {'lines':>6} {'executed':>9} {'recorded':>9}")
    for module, share in shares.items():
        bar = "█" * round(share / 4) + "░" * (25 - round(share / 4))
        print(f"{module:16} {lines[module][1]:6} {share:7.1f} % {recorded.get(module, 0):7.1f} %  {bar}")
    executed, total = (sum(counts) for counts in zip(*lines.values(), strict=True))
    print(f"{'all':16} {total:6} {100 * executed / total:7.1f} %")

    problems = [
        f"The simulator executes {shares.get(module, 0)} % of {module}, but the record is {share} %."
        for module, share in recorded.items()
        if shares.get(module, 0) < share - TOLERANCE
    ]
    problems += [
        f"The simulator no longer reaches {name}"
        for name in REQUIRED
        if not any(name in function.name and function.has_run for function in known)
    ]
    if problems:
        sys.exit("\n".join([*problems, "Add a workload or a fault that reaches the functions in the list above."]))


if __name__ == "__main__":
    main()
