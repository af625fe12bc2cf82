"""Checks that the container may do what the database servers need."""

import os
import re
import tempfile
from pathlib import Path

from system import Problem, run

# The numbers are those of linux/capability.h. Docker and Podman grant all but the last two by default.
CAPABILITIES = {"CHOWN": 0, "DAC_OVERRIDE": 1, "FOWNER": 3, "KILL": 5, "SETGID": 6, "SETUID": 7}
CAPABILITIES |= {"SYS_ADMIN": 21, "SYS_PTRACE": 19}


def missing_options() -> list[str]:
    """Returns the options that `podman run` or `docker run` lacks."""
    if os.geteuid() != 0:
        return ["--user root"]
    options = []
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError:
        options.append("--device /dev/fuse")
    granted = int(re.findall(r"CapEff:\s*(\w+)", Path("/proc/self/status").read_text())[0], 16)
    options += [f"--cap-add {name}" for name, bit in CAPABILITIES.items() if not granted >> bit & 1]
    if not options and not can_mount():
        options.append("--security-opt apparmor=unconfined")
    return options


def can_mount() -> bool:
    with tempfile.TemporaryDirectory() as folder:
        try:
            run("mount", "-t", "tmpfs", "tmpfs", folder)
        except Problem:
            return False
        run("umount", folder)
    return True
