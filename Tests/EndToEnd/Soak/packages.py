"""Debian packages with the real units and maintainer scripts, for any build of the program.

They lack the manual pages and the statically linked runtime of the real package, which take minutes to build. The
containers get the toolchain's runtime instead.
"""

import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

REPOSITORY = Path(__file__).resolve().parents[3]
DEBIAN, RELEASE = "Modules/Server/Debian", "b39eb18c"


def output(*words: str | Path) -> str:
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout


class Package(NamedTuple):
    path: Path
    release: str


def build(binary: str, folder: Path, is_released: bool) -> Package:
    """Packs a program with the units and scripts of release 0.6.0, or with those of the working tree."""
    release = output(binary, "--version").strip()
    root = folder / release
    units = root / "usr/lib/systemd/system"
    for directory in (units, root / "usr/bin", root / "DEBIAN"):
        directory.mkdir(parents=True)
    shutil.copy(binary, root / "usr/bin/borealis")
    if is_released:
        names = output("git", "-C", REPOSITORY, "ls-tree", "--name-only", f"{RELEASE}:{DEBIAN}").split()
    else:
        names = [file.name for file in (REPOSITORY / DEBIAN).iterdir()]

    def read(name: str) -> str:
        if is_released:
            return output("git", "-C", REPOSITORY, "show", f"{RELEASE}:{DEBIAN}/{name}")
        return (REPOSITORY / DEBIAN / name).read_text()

    for name in names:
        if name.endswith((".service", ".target")):
            (units / name).write_text(read(name))
        elif (script := Path(name).stem) in ("postinst", "prerm", "postrm"):
            (root / "DEBIAN" / script).write_text(read(name))
            (root / "DEBIAN" / script).chmod(0o755)
    (root / "DEBIAN/control").write_text(
        f"Package: borealis\nVersion: {release}\nArchitecture: all\nMaintainer: Borealis <borealis@localhost>\n"
        "Description: Borealis for a test\n"
    )
    path = folder / f"borealis_{release}.deb"
    output("dpkg-deb", "--root-owner-group", "--build", "-Znone", root, path)
    shutil.rmtree(root)
    return Package(path, release)


def runtime(binary: str) -> str | None:
    """Returns the folder from which a program loads the Swift runtime, or None if that is linked statically."""
    paths = [line.split()[2] for line in output("ldd", binary).splitlines() if "libswiftCore" in line]
    return str(Path(paths[0]).parent) if paths else None
