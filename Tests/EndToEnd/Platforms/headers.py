#!/usr/bin/env python3
"""headers.py BUILD [--all]: checks the sources against the system headers of Debian 13, for x86_64 and for aarch64.

The C code is compiled, and the Swift modules that import a system library are type-checked with the other modules of
BUILD. A toolchain has Swift's libraries for only one architecture, so for the other one only the imported C
declarations change. With --all, every module and test target is checked for aarch64.
"""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from support import ROOT

TARGETS = {"amd64": "x86_64-unknown-linux-gnu", "arm64": "aarch64-unknown-linux-gnu"}
# Unlike the C targets, a system library has its module map beside its headers.
SYSTEM_LIBRARIES = sorted(ROOT.glob("Plugins/**/C/module.modulemap"))
Check = tuple[str, list[str]]


def headers(architecture: str) -> Path:
    return ROOT / ".build-headers" / architecture


def c_checks(clang: Path, architecture: str, work: Path) -> list[Check]:
    sources = sorted(
        path for folder in ("Modules", "Plugins", "Tests/Testing") for path in ROOT.glob(f"{folder}/**/*.c")
    )
    for number, module in enumerate(SYSTEM_LIBRARIES):
        # A compiler generates code for an inline function only if it is used, so a module is compiled as one file.
        names = re.findall(r'header "(.+)"', module.read_text())
        sources.append(work / f"{module.parents[1].name}-{number}.c")
        sources[-1].write_text("".join(f'#include "{module.parent / name}"\n' for name in names))
    folders = [path for folder in ("Modules", "Plugins", "Tests/Testing") for path in ROOT.glob(f"{folder}/**/include")]
    command = [str(clang), f"--target={TARGETS[architecture]}", f"--sysroot={headers(architecture)}"]
    command += [*(f"-I{folder}" for folder in folders), '-DBOREALIS_COMMIT_SUFFIX=""', "-femit-all-decls"]
    command += ["-std=gnu11", "-Wall", "-Wtype-limits", "-Werror", "-c", "-o", "/dev/null"]
    return [(f"{source.name} for {architecture}", [*command, str(source)]) for source in sources]


def swift_checks(modules: list[dict[str, Any]], architecture: str, work: Path, is_complete: bool) -> list[Check]:
    names = [re.findall(r"module (\w+)", module.read_text())[0] for module in SYSTEM_LIBRARIES]
    imports = re.compile(rf"\bimport ({'|'.join(['Glibc', *names])})\b")
    folders = ("Modules", "Plugins", "Examples", "Tests") if is_complete else ("Modules", "Plugins")
    checks = []
    for module in modules:
        sources = [Path(source) for source in module["sources"]]
        if not any(sources[0].is_relative_to(ROOT / folder) for folder in folders):
            continue
        if not is_complete and not any(imports.search(source.read_text()) for source in sources):
            continue
        command = [module["executable"], "-wmo", "-warnings-as-errors", "-module-name", module["moduleName"]]
        # The compiler converts a closure to a C function only when it generates SIL, which can fail for aarch64.
        command += ["-emit-silgen", "-o", "/dev/null"] if architecture == "arm64" else ["-typecheck"]
        command += ["-sdk", str(headers(architecture)), "-Xfrontend", "-clang-target", "-Xfrontend"]
        command += [TARGETS[architecture], "-I", module["importPath"], "-module-cache-path", str(work)]
        words = iter(module["otherArguments"])
        for word in words:
            if word in ("-Xcc", "-swift-version", "-enable-upcoming-feature", "-package-name", "-plugin-path"):
                command += [word, next(words)]
            elif word.startswith("-D") or word in ("-parse-as-library", "-enable-testing"):
                command.append(word)
        checks.append((f"{module['moduleName']} for {architecture}", [*command, *map(str, sources)]))
    if not any(name.startswith("BorealisMount ") for name, _ in checks):
        sys.exit("The build lacks BorealisMount, or belongs to another checkout. Run 'make test PART=headers'.")
    return checks


def main() -> None:
    modules = list(json.loads(Path(sys.argv[1], "description.json").read_text())["swiftCommands"].values())
    clang = Path(modules[0]["executable"]).resolve().with_name("clang")
    failed = 0
    with tempfile.TemporaryDirectory() as work:
        checks = [check for architecture in TARGETS for check in c_checks(clang, architecture, Path(work))]
        checks += swift_checks(modules, "amd64", Path(work), False)
        checks += swift_checks(modules, "arm64", Path(work), sys.argv[2:] == ["--all"])
        for name, command in checks:
            result = subprocess.run(command, check=False, capture_output=True, text=True)
            print(f"FAILED {name}\n{result.stderr[:3000]}" if result.returncode else f"ok     {name}")
            failed += result.returncode != 0
    print(f"{len(checks) - failed} of {len(checks)} checks against the headers of Debian 13 passed.")
    sys.exit(failed != 0)


if __name__ == "__main__":
    main()
