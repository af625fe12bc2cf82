#!/usr/bin/env python3
"""Checks what install-dependencies.sh says on systems with a library that is too old, and on systems without apt-get.

The old libraries are headers that include the installed one and replace its version. Nothing is installed.
"""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from support import ROOT
from support.checks import contains, equal

# The columns are a header, the macro with its version, the oldest suitable version, an older one, and the message.
MINIMUMS = [
    ("sqlite3.h", "SQLITE_VERSION_NUMBER", "3037000", "3036000", "SQLite 3.37 or later"),
    ("fuse3/fuse_lowlevel.h", "FUSE_MINOR_VERSION", "10", "9", "libfuse 3.10 or later"),
    ("openssl/crypto.h", "OPENSSL_VERSION_NUMBER", "0x30000000", "0x1010117f", "OpenSSL 3.0 or later"),
    ("curl/curl.h", "LIBCURL_VERSION_NUM", "0x075700", "0x075600", "libcurl 7.87 or later"),
]
UTILITIES = ("bash", "chmod", "dirname", "id", "ln", "locale", "realpath", "sed", "sort", "uname")


def check(work: Path, header: str, text: str, programs: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
    """Runs the script with one replaced header, on a system that has no apt-get and only these further programs."""
    shutil.rmtree(work)
    for folder in (work / "bin", (work / header).parent):
        folder.mkdir(parents=True, exist_ok=True)
    (work / header).write_text(text)
    for name in UTILITIES:
        (work / "bin" / name).symlink_to(shutil.which(name) or name)
    for name in programs:
        (work / "bin" / name).symlink_to("/bin/true")
    # The script always searches /usr/sbin, which has no apt-get.
    environment = {
        "PATH": f"{work}/bin",
        "CPATH": str(work),
        "SWIFT": shutil.which(os.environ.get("SWIFT", "swift")) or "",
    }
    command = [ROOT / "Tests/install-dependencies.sh", "server"]
    return subprocess.run(command, env=environment, check=False, capture_output=True, text=True)


def main() -> None:
    programs = ("postgres", "psql", "fusermount3", "fincore", "mkfs.ext4", "openssl", "python3", "ss", "zstd")
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        for header, macro, oldest, too_old, message in MINIMUMS:
            text = f"#include_next <{header}>\n#undef {macro}\n#define {macro} "
            accepted = check(work, header, text + oldest, programs)
            equal((accepted.returncode, accepted.stderr), (0, ""))
            refused = check(work, header, text + too_old, programs)
            equal(refused.returncode, 1)
            contains(refused.stderr, f"Borealis needs {message}")
        lacking = check(work, "fuse3/fuse_lowlevel.h", "#include <absent.h>\n")
        equal(lacking.returncode, 1)
        for words in ("libfuse 3, with its headers", "the program fusermount3", "the program zstd", "package manager"):
            contains(lacking.stderr, words)
    print("Old and missing libraries are reported by name.")


if __name__ == "__main__":
    main()
