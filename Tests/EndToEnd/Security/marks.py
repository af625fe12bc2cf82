"""Searches files for a text, also inside zstd frames and in files that are open but have no name."""

import contextlib
import ctypes
import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from support.hosts import Place
from support.system import family

MARK = "Plaintext-Mark-5f1c"
ZSTD = ctypes.CDLL("libzstd.so.1")
ZSTD.ZSTD_findFrameCompressedSize.restype = ZSTD.ZSTD_decompress.restype = ctypes.c_ssize_t


def contains(data: bytes, text: str = MARK) -> bool:
    if text.encode() in data:
        return True
    plain = ctypes.create_string_buffer(1 << 20)
    for found in re.finditer(re.escape(b"\x28\xb5\x2f\xfd"), data):
        frame = data[found.start() : found.start() + len(plain)]
        size = ZSTD.ZSTD_findFrameCompressedSize(frame, ctypes.c_size_t(len(frame)))
        count = ZSTD.ZSTD_decompress(plain, ctypes.c_size_t(len(plain)), frame, ctypes.c_size_t(max(size, 0)))
        if count > 0 and text.encode() in plain.raw[:count]:
            return True
    return False


def files(folder: str | Path) -> Iterator[Path]:
    """The regular files below a folder, without the mounts, which show the plaintext to the servers."""
    mounts = {line.split()[1] for line in Path("/proc/mounts").read_text().splitlines()}
    for parent, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if f"{parent}/{name}" not in mounts]
        yield from (path for name in names if (path := Path(parent, name)).is_file())


def marked(folder: str | Path, text: str = MARK) -> list[str]:
    """The files below a folder that contain a text."""
    found = []
    for path in files(folder):
        with contextlib.suppress(FileNotFoundError):
            if contains(path.read_bytes(), text):
                found.append(str(path))
    return found


def unlinked(place: Place) -> list[bytes]:
    """The contents of the files without a name that the processes of a cluster have open."""
    contents = []
    for pid in (pid for process in place.running.values() for pid in family(process.pid)):
        for descriptor in Path(f"/proc/{pid}/fd").glob("*"):
            with contextlib.suppress(OSError):
                name = os.readlink(descriptor)
                is_stored = not name.startswith(("/memfd:", "/dev/shm/", "/[aio]")) and "-mount/" not in name
                if name.endswith(" (deleted)") and is_stored:
                    contents.append(descriptor.read_bytes())
    return contents


def digests(folder: str) -> dict[str, str]:
    """The hashes of all files of a stopped cluster but its lease, which every attempt to start it writes."""
    kept = (path for path in files(folder) if path.name not in ("up.pid", "up.inode"))
    return {str(path): hashlib.sha256(path.read_bytes()).hexdigest() for path in kept}
