#!/usr/bin/env python3
"""Checks that the Swift examples of the last release still compile as the programs of a user.

programs.py BUILD_DIR  type-checks them against the modules of a complete build. They are compiled outside the package,
                       so they cannot use its `package` declarations.
programs.py --package  builds them in the outside package `client`, which also tests the products and traits, and runs
                       some of them. SWIFT is the toolchain's command.

An example is left out if the changelog has named it since that release, as in `Examples/Quickstart`.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
from release import ROOT, changelog_names, extract
from swiftbuild import Build

FEATURES = ["ExistentialAny", "MemberImportVisibility", "NonisolatedNonsendingByDefault"]
FLAGS = ["-DAPI", "-DRouter", "-DS3", *(word for one in FEATURES for word in ("-enable-upcoming-feature", one))]
# This example imports a module that is not a product.
INTERNAL = "ClusterDemo"
RUN = {"Integrations", "Quickstart", "VolumeQuickstart"}


def examples(folder: Path) -> list[Path]:
    """Extracts the examples, and returns the folders of those that must compile."""
    extract(folder, "Examples")
    broken = {name.split("/")[1] for name in changelog_names() if name.startswith("Examples/")}
    found = {source.parent for source in folder.glob("Examples/*/*.swift")}
    if not (found := {one for one in found if one.name not in {INTERNAL, *broken}}):
        sys.exit("The release has no examples to check.")
    return sorted(found)


def products(example: Path) -> list[str]:
    texts = [source.read_text() for source in example.glob("*.swift")]
    return sorted({name for text in texts for name in re.findall(r"(?m)^\s*import (Borealis\w*)$", text)})


def type_checks(build: Build, example: Path) -> bool:
    modules = products(example)
    build.require(modules)
    command = ["swiftc", "-typecheck", "-swift-version", "6", "-wmo", "-module-name", example.name, *FLAGS]
    command += ["-suppress-warnings", "-module-cache-path", str(build.path / "ModuleCache")]
    command += [] if (example / "main.swift").exists() else ["-parse-as-library"]
    command += [*build.import_arguments(modules), *map(str, sorted(example.glob("*.swift")))]
    works = subprocess.run(command, check=False).returncode == 0
    print(f"{example.name}: {'ok' if works else 'FAILED'}", flush=True)
    return works


def build_package(folder: Path, released: list[Path]) -> None:
    client = Path(shutil.copytree(Path(__file__).with_name("client"), folder / "client"))
    (folder / "borealis").symlink_to(ROOT)
    for example in released:
        shutil.copytree(example, client / "Sources" / example.name, ignore=shutil.ignore_patterns("*.sh", "*.py"))
    # The variables of the project's own builds change its manifest.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("BOREALIS_")}
    environment["EXAMPLES"] = " ".join(",".join([one.name, *products(one)]) for one in released)
    command = [*os.environ.get("SWIFT", "swift").split(), "build", "-debug-info-format", "none"]
    subprocess.run([*command, "--disable-index-store"], cwd=client, env=environment, check=True)
    for program in sorted((client / "Sources").iterdir()):
        if program.name in RUN:
            subprocess.run([client / ".build/debug" / program.name], cwd=folder, check=True)


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="released.") as folder:
        released = examples(Path(folder))
        if arguments == ["--package"]:
            build_package(Path(folder), released)
            return 0
        build = Build(arguments[0])
        return int([type_checks(build, example) for example in released].count(False) > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
