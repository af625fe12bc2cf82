"""Keeps the default version of PostgreSQL, so that a new image does not change what a request without one gets."""

import json
import os
import sys
from pathlib import Path

from system import VOLUME, Problem

# `borealis serve` reads this variable too.
VARIABLE = "BOREALIS_DEFAULT_POSTGRESQL"
SERVERS = Path("/usr/lib/postgresql")
# This link to a folder of SERVERS records the version. The image's pg_dump, pg_dumpall and pg_restore follow it.
LINK = VOLUME / "default-postgresql"
# The images before release 0.6.0 recorded nothing, and had this default unless they were built with other versions.
FORMER_DEFAULT = 15


def installed() -> list[str]:
    """Returns the major versions in the image, oldest first."""
    return sorted(program.parents[1].name for program in SERVERS.glob("[0-9][0-9]/bin/postgres"))


def recorded() -> str:
    return LINK.readlink().name if LINK.is_symlink() else ""


def choose(known: str, directories: list[Path], is_existing: bool = False) -> str:
    """Returns the default version of a service.

    `known` is the recorded version, if any, and `directories` are those that may contain the service. `is_existing`
    says that it exists on other machines, even if it has no files here.
    """
    versions = installed()
    if given := os.environ.get(VARIABLE):
        if given not in versions:
            raise Problem(f"{VARIABLE} is {given}, but the image has only these versions: {', '.join(versions)}")
        return given
    if known or not versions:
        return known
    services = [one for one in directories if any(os.path.exists(one / name) for name in ("catalog.json", "disk.json"))]
    if is_existing or services:
        files = [
            file for one in services for kind in ("clusters", "hosts") for file in one.glob(f"{kind}/*/cluster.json")
        ]
        if (former := str(max([FORMER_DEFAULT, *map(initial_version, files)]))) in versions:
            return former
    return versions[-1]


def initial_version(cluster_file: Path) -> int:
    """Returns 0 for another engine, and for a damaged file, which the service reports itself."""
    try:
        return int(json.loads(cluster_file.read_text())["initialVersion"])
    except (OSError, ValueError, LookupError, TypeError):
        return 0


def use(version: str) -> None:
    """Records the version in the volume, and passes it to the programs that this process starts."""
    if not version:
        return
    os.environ[VARIABLE] = version
    if version not in installed():
        print(f"warning: the image lacks PostgreSQL {version}, so its newest version is the default", file=sys.stderr)
    try:
        if version != recorded():
            record(version)
    except OSError as error:
        # A full disk must not keep the databases from starting.
        print(f"warning: cannot record the default version of PostgreSQL: {error}", file=sys.stderr)


def record(version: str) -> None:
    partial = LINK.with_suffix(".partial")
    partial.unlink(missing_ok=True)
    partial.symlink_to(SERVERS / version)
    partial.replace(LINK)
    folder = os.open(LINK.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def keep(*directories: Path) -> None:
    """Chooses and uses the default version of a service of one machine."""
    use(choose(recorded(), list(directories)))
