"""A wall clock that a test can set, for the processes of Borealis. Database servers and etcd keep the real one."""

import shutil
import struct
from pathlib import Path

from support.system import run


class Clock:
    """The clock of all programs that are started with `environment`. Its files begin with `path`."""

    def __init__(self, path: Path) -> None:
        self.path, library = path, path.parent / "clock.so"
        if not library.exists():
            source = Path(__file__).with_suffix(".c")
            run(shutil.which("cc") or "clang", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl")
        if not path.exists():
            path.write_bytes(bytes(8))
        self.environment = {"LD_PRELOAD": str(library), "TEST_CLOCK_FILE": str(path)}

    def set(self, seconds: int) -> None:
        """Steps the clock to the real time plus `seconds`, in all running processes at once."""
        with self.path.open("r+b") as file:
            file.write(struct.pack("q", seconds))
