#!/usr/bin/env python3
"""Checks which downgrades the package's prerm script refuses, with dpkg and empty packages in a temporary root."""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

PRERM = (Path(__file__).resolve().parents[3] / "Modules/Server/Debian/prerm.sh").read_text()
ACCEPTS, REFUSES = "#!/bin/sh\n", "#!/bin/sh\nexit 1\n"
Package = tuple[str, str]  # This is a version and its prerm script, which is empty if the package has none.
CURRENT: Package = ("0.6.0", PRERM)
NEW_OPTIONS = ("--enforce-sizes", "--local-cache", "--allow-extension", "--allow-parameter")
# The columns are the installed package, the format level of its storage, the next package, whether dpkg installs
# that one, and whether the format level is reported. When a script fails, dpkg lets that of the next package decide.
CASES: list[tuple[Package, int, Package, bool, bool]] = [
    (CURRENT, 1, ("0.2.0", ""), True, False),
    (CURRENT, 2, ("0.2.0", ""), False, True),
    (CURRENT, 2, ("0.3.0+914.1341bc83", ACCEPTS), True, False),
    (CURRENT, 3, ("0.3.0+914.1341bc83", ACCEPTS), True, True),
    (CURRENT, 3, ("0.3.0+1104.6bff8be8", ACCEPTS), True, False),
    (CURRENT, 4, ("0.3.0+1104.6bff8be8", ACCEPTS), True, True),
    (CURRENT, 4, ("0.5.0+1821.d8bf3f08", ACCEPTS), True, False),
    (("0.7.0", REFUSES), 3, CURRENT, False, False),
    (("0.3.0+1104.6bff8be8", REFUSES), 3, CURRENT, True, False),
]


def install(root: Path, package: Package) -> subprocess.CompletedProcess[str]:
    version, script = package
    control = root / version / "DEBIAN"
    control.mkdir(parents=True)
    control.chmod(0o755)
    (control / "control").write_text(
        f"Package: borealis\nVersion: {version}\nArchitecture: all\nMaintainer: Borealis <borealis@localhost>\n"
        "Description: Borealis for a test\n"
    )
    if script:
        (control / "prerm").write_text(re.sub(r" (?=/(var|usr|etc)/)", f" {root}", script))
        (control / "prerm").chmod(0o755)
    subprocess.run(["dpkg-deb", "--build", control.parent, root / "next.deb"], check=True, capture_output=True)
    command = ["dpkg", f"--root={root}", f"--log={root}/log", "--force-script-chrootless,not-root,bad-path"]
    return subprocess.run([*command, "--install", root / "next.deb"], capture_output=True, text=True, check=False)


def change(installed: Package, files: dict[str, str], following: Package) -> subprocess.CompletedProcess[str]:
    """Replaces a package on a machine that has these files."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for name, text in ({"var/lib/dpkg/status": "", "usr/bin/borealis": ""} | files).items():
            (root / name).parent.mkdir(parents=True)
            (root / name).write_text(text)
        install(root, installed).check_returncode()
        return install(root, following)


def main() -> None:
    for installed, level, following, is_installed, is_reported in CASES:
        done = change(installed, {"var/lib/borealis/orders.node/node.json": f'{{"format":{level}}}'}, following)
        if (done.returncode == 0, "format level" in done.stderr) != (is_installed, is_reported):
            sys.exit(f"from {installed[0]} to {following[0]} at level {level}, dpkg said:\n{done.stdout}{done.stderr}")
    for option in (*NEW_OPTIONS, "--memory"):
        files = {"etc/borealis/rds/environment": f"BOREALIS_SERVE_OPTIONS={option} value"}
        done = change(CURRENT, files, ("0.5.0+1821.d8bf3f08", ACCEPTS))
        if (f"cannot start a service with {option}" in done.stderr) != (option in NEW_OPTIONS):
            sys.exit(f"with the option {option}, dpkg said:\n{done.stdout}{done.stderr}")
    print(f"dpkg decides {len(CASES)} changes of the release as expected, and names the options that 0.5.0 lacks")


if __name__ == "__main__":
    main()
