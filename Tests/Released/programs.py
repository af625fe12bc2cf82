#!/usr/bin/env python3
"""Compiles the released programs against the modules of an existing build, without building the libraries again.

programs.py BUILD_DIR [client|examples]

`client` compiles, links and runs the programs in client/. `examples` compiles and links the released examples. The
default is both. The programs are compiled outside the package, so they cannot use its `package` declarations. A program
that is identical in several releases is compiled once.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

from swiftbuild import Build

HERE = Path(__file__).resolve().parent
FEATURES = ["ExistentialAny", "MemberImportVisibility", "NonisolatedNonsendingByDefault"]
# The folders of each section's programs, and the compiler arguments with which they were released.
SECTIONS = {
    "examples": (
        "examples-*/*",
        ["-DAPI", "-DRouter", "-DS3", *(word for one in FEATURES for word in ("-enable-upcoming-feature", one))],
    ),
    "client": ("client/Sources/*", ["-DWITH_TRAITS"]),
}


def link(build: Build, program: Path, arguments: list[str], output: Path) -> bool:
    sources = sorted(program.glob("*.swift"))
    imports = {name for one in sources for name in re.findall(r"(?m)^\s*import (\w+)$", one.read_text())}
    modules = sorted(name for name in imports if name.startswith("Borealis") or name in build.commands)
    build.require(modules)
    objects = output.with_suffix(".objects")
    objects.write_text("".join(f'"{one}"\n' for one in build.objects(modules)))
    command = ["swiftc", "-swift-version", "6", "-Onone", "-wmo", "-module-name", program.name, *arguments]
    # Released programs use names that have been deprecated since.
    command += ["-suppress-warnings", "-module-cache-path", str(build.path / "ModuleCache")]
    command += ["-use-ld=lld"]
    command += [] if (program / "main.swift").exists() else ["-parse-as-library"]
    command += [*build.import_arguments(modules), *map(str, sources), f"@{objects}", "-o", str(output)]
    return subprocess.run(command, check=False).returncode == 0


def run(executable: Path) -> bool:
    result = subprocess.run([executable], capture_output=True, text=True, check=False)
    print(result.stdout + result.stderr if result.returncode else result.stdout, end="")
    return result.returncode == 0


def main(arguments: list[str]) -> int:
    if not arguments or not set(arguments[1:]) <= set(SECTIONS):
        sys.exit(__doc__)
    build, failed = Build(arguments[0]), False
    for section in arguments[1:] or SECTIONS:
        pattern, flags = SECTIONS[section]
        if not (programs := sorted(HERE.glob(pattern))):
            sys.exit(f"{HERE} has no programs in {pattern}")
        compiled: dict[tuple[tuple[str, bytes], ...], Path] = {}
        for program in programs:
            sources = tuple((one.name, one.read_bytes()) for one in sorted(program.glob("*.swift")))
            if (first := compiled.setdefault(sources, program)) != program:
                print(f"{program.relative_to(HERE)}: identical to {first.relative_to(HERE)}")
                continue
            with tempfile.TemporaryDirectory() as folder:
                executable = Path(folder, program.name)
                works = link(build, program, flags, executable) and (section != "client" or run(executable))
            print(f"{program.relative_to(HERE)}: {'ok' if works else 'FAILED'}", flush=True)
            failed = failed or not works
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
