#!/usr/bin/env python3
"""Compares what borealis_access.so assumes of PostgreSQL's binary interface with the headers of each supported version.

Usage: library_layout.py [--mutate] DIRECTORY_WITH_POSTGRES...

`--mutate` checks the test itself: it changes each number of the table in turn, and expects a difference.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from session_server import SOURCES, compile_with_headers, major_version, scratch_directory
from support import ROOT
from support.checks import equal, expect
from support.system import run

CHECKER = Path(__file__).resolve().with_suffix(".c")
TABLE = (SOURCES / "layout.c").read_text()


def supported_versions() -> list[int]:
    source = (ROOT / "Plugins/ComputeEngine/PostgreSQL/Server/PostgreSQLInstallation.swift").read_text()
    first, last = re.search(r"let versions = (\d+)\.\.\.(\d+)", source).groups()
    return list(range(int(first), int(last) + 1))


def differences(table: str, version: int) -> str:
    Path("table.c").write_text(table)
    run(shutil.which("cc") or "clang", f"-I{SOURCES}", "table.c", f"{version}.o", "-o", "checker")
    done = subprocess.run(["./checker"], capture_output=True, text=True, check=False)
    equal(done.returncode, 1 if done.stdout else 0)
    return done.stdout


def mutate() -> None:
    rows = re.search(r"layouts\[\] = \{.*?\n\};", TABLE, re.DOTALL)
    numbers = list(re.compile(r"\b\d+\b").finditer(TABLE, *rows.span()))
    expect(numbers, "the table has no numbers")
    for number in numbers:
        version = int(re.findall(r"\.version = (\d+)", TABLE[: number.end()])[-1])
        name = re.findall(r"\.(\w+) =", TABLE[: number.start()])[-1]
        changed = f"{TABLE[: number.start()]}{int(number[0]) + 1}{TABLE[number.end() :]}"
        expect(differences(changed, version), f"a change of `{name}` in the row of version {version} is not noticed")
    print(f"ok a change of any of the {len(numbers)} numbers is noticed")


def main() -> None:
    directories = [Path(argument).resolve() for argument in sys.argv[1:] if argument != "--mutate"]
    servers = {major_version(programs): programs for programs in directories}
    equal(sorted(servers), supported_versions())
    equal([int(version) for version in re.findall(r"\.version = (\d+)", TABLE)], supported_versions())
    with scratch_directory():
        for version, programs in servers.items():
            compile_with_headers(programs, "-c", CHECKER, "-o", f"{version}.o")
            found = differences(TABLE, version)
            expect(not found, f"The library differs from the headers of version {version}:\n{found}")
            print(f"ok the headers of version {version}")
        if "--mutate" in sys.argv:
            mutate()


if __name__ == "__main__":
    main()
