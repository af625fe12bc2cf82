"""The archives of the data that releases have stored. The README of their folder describes them."""

import contextlib
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from support import ROOT
from support.system import run

# The folder in which most of the data was made, and which it names.
PLACE = Path("/var/lib/borealis-released")


@contextlib.contextmanager
def private_place(binary: str) -> Iterator[str]:
    """Mounts an empty folder on PLACE, and keeps it only after a failure. Call `machines.isolate` first."""
    folder = Path(tempfile.mkdtemp(prefix="released."))
    folder.chmod(0o711)  # The database servers run as other users.
    PLACE.mkdir(exist_ok=True)
    run("mount", "--bind", folder, PLACE)
    try:
        yield binary
    except BaseException:
        print(f"The files of {PLACE} are kept in {folder}.", file=sys.stderr)
        raise
    run("umount", "--lazy", PLACE)
    shutil.rmtree(folder)


def unpack(commit: str, name: str, state: str = "", into: Path = PLACE) -> Path:
    """Unpacks an archive, or one of its folders if it has several states of the same data."""
    archive = ROOT / f"Tests/Released/{commit}/{name}.tar.zst"
    selection = ["--strip-components=1", state] if state else []
    run("tar", "--use-compress-program=zstd --long=30", "-xSf", archive, "-C", into, *selection)
    return into / name
