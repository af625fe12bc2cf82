#!/usr/bin/env python3
"""Checks what can be checked for macOS without a Mac: the manifest, and the C code of the embedded library.

Zig has the C headers of macOS. Swift needs Apple's SDK, so the Swift code is not compiled.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from support import ROOT
from support.checks import expect

PRODUCTS = ("Borealis", "BorealisConformance", "BorealisFoundation", "BorealisGRDB", "BorealisTesting")
TARGETS = ("aarch64-macos.15.0", "x86_64-macos.15.0")
Json = dict[str, Any]


def read_manifest(work: str) -> Json:
    # With BOREALIS_TARGETS, the manifest would omit the library products.
    environment = {name: value for name, value in os.environ.items() if name != "BOREALIS_TARGETS"}
    command = [os.environ.get("SWIFT") or "swift", "package", "--package-path", str(ROOT), "--scratch-path", work]
    return json.loads(subprocess.check_output([*command, "dump-package"], env=environment))


def embedded_targets(manifest: Json) -> list[Json]:
    """Returns the targets that a program builds if it uses the products of the embedded library."""
    targets = {target["name"]: target for target in manifest["targets"]}
    names = [name for product in manifest["products"] if product["name"] in PRODUCTS for name in product["targets"]]
    expect(set(PRODUCTS) <= set(names), f"some of the products {PRODUCTS} are missing")
    for name in names:
        dependencies = [one["byName"][0] for one in targets[name]["dependencies"] if "byName" in one]
        names += [other for other in dependencies if other not in names]
    return [targets[name] for name in sorted(set(names))]


def c_sources(target: Json) -> list[Path]:
    folder = ROOT / target["path"]
    excluded = [folder / name for name in target["exclude"]]
    return [path for path in sorted(folder.rglob("*.c")) if not any(map(path.is_relative_to, excluded))]


def main() -> None:
    with tempfile.TemporaryDirectory() as work:
        manifest = read_manifest(work)
        platforms = {one["platformName"]: one["version"] for one in manifest["platforms"]}
        expect(platforms == {"macos": "15.0"}, f"Synchronization needs macOS 15, but the manifest has {platforms}")
        targets = embedded_targets(manifest)
        libraries = [target["name"] for target in targets if target["type"] == "system"]
        expect(libraries == ["CBorealisSQLite"], f"a Mac has only SQLite, but the library needs {libraries}")
        sources = [source for target in targets for source in c_sources(target)]
        expect(any(source.name == "system.c" for source in sources), f"system.c is not among {sources}")
        command = [str(ROOT / ".build-zig/bin/python"), "-m", "ziglang", "cc", "-std=c11", "-Wall", "-Werror"]
        command += [f"-I{source.parent / 'include'}" for source in sources]
        command += ['-DBOREALIS_COMMIT_SUFFIX=""', "-c", "-o", f"{work}/object.o"]
        environment = {**os.environ, "ZIG_GLOBAL_CACHE_DIR": work, "ZIG_LOCAL_CACHE_DIR": work}
        for platform in TARGETS:
            for source in sources:
                subprocess.run([*command, "-target", platform, str(source)], env=environment, check=True)
                print(f"ok     {source.name} for {platform}")


if __name__ == "__main__":
    main()
