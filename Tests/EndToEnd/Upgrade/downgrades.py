#!/usr/bin/env python3
"""Checks which downgrades the package's prerm script refuses, with dpkg and empty packages in a temporary root."""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PRERM = (ROOT / "Modules/Server/Debian/prerm.sh").read_text()
REFUSES = "#!/bin/sh\nexit 1\n"
Package = tuple[str, str]  # This is a version and its prerm script.
CURRENT: Package = ("0.7.0", PRERM)
RELEASED = ["git", "-C", str(ROOT), "show", "b39eb18c:Modules/Server/Debian/prerm.sh"]
PREVIOUS: Package = ("0.6.0+2230.b39eb18c", subprocess.check_output(RELEASED, text=True))
LEVEL_FILES = {
    "orders.node/node.json": '{"format":%d}',
    "orders/volume.meta": "version %d\n",
    "rds/clusters/shop-1/volume.meta": "version %d\n",
    "rds/volumes/shop-1/node.json": '{"format":%d}',
}
# The columns are the installed package, the format level of its storage, the next package, and a part of the refusal,
# which is None if dpkg installs that package. When a script fails, dpkg lets that of the next package decide.
CASES: list[tuple[Package, int, Package, str | None]] = [
    (PREVIOUS, 4, CURRENT, None),
    (CURRENT, 4, PREVIOUS, None),
    (CURRENT, 5, PREVIOUS, "its format level is above 4"),
    (CURRENT, 5, ("0.7.1", PRERM), None),
    (CURRENT, 1, ("0.5.0+1821.d8bf3f08", REFUSES), "install 0.6.0"),
    (("0.8.0", REFUSES), 5, CURRENT, "pre-removal script"),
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
    (control / "prerm").write_text(re.sub(r" (?=/(var|usr|etc)/)", f" {root}", script))
    (control / "prerm").chmod(0o755)
    subprocess.run(["dpkg-deb", "--build", control.parent, root / "next.deb"], check=True, capture_output=True)
    command = ["dpkg", f"--root={root}", f"--log={root}/log", "--force-script-chrootless,not-root,bad-path"]
    return subprocess.run([*command, "--install", root / "next.deb"], capture_output=True, text=True, check=False)


def change(installed: Package, files: dict[str, str], following: Package) -> subprocess.CompletedProcess[str]:
    """Replaces a package on a machine that has these files."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        for name, text in ({"var/lib/dpkg/status": ""} | files).items():
            (root / name).parent.mkdir(parents=True)
            (root / name).write_text(text)
        install(root, installed).check_returncode()
        return install(root, following)


def main() -> None:
    for installed, level, following, refusal in CASES:
        for name, text in LEVEL_FILES.items():
            done = change(installed, {f"var/lib/borealis/{name}": text % level}, following)
            if (done.returncode == 0) != (refusal is None) or (refusal or "") not in done.stderr:
                sys.exit(f"from {installed[0]} to {following[0]} with level {level} in {name}:\n{done.stderr}")
    print(f"dpkg decides {len(CASES) * len(LEVEL_FILES)} changes of the release as expected")


if __name__ == "__main__":
    main()
