"""Records which parts have passed, so that a long run can continue where it stopped."""

import hashlib
import os
import pathlib
import re

from changes import git
from part import Part

# These variables change what the parts do. A part that passed with other values has to run again.
SETTINGS = re.compile(r"SEED|SIM_MINUTES|GIBIBYTES|BOREALIS_\w+")


def fingerprint(root: pathlib.Path) -> str | None:
    """A digest of the commit, the uncommitted changes and the settings, or None outside a repository."""
    commit = git(root, "rev-parse", "HEAD")
    status = git(root, "--no-optional-locks", "status", "--porcelain", "-z", "--no-renames", "--untracked-files=all")
    if commit is None or status is None:
        return None
    state: list[object] = [
        commit,
        sorted(item for item in os.environ.items() if item[1] and SETTINGS.fullmatch(item[0])),
    ]
    for name in sorted(entry.split(maxsplit=1)[1] for entry in status.split("\0") if entry):
        path = root / name
        try:
            state.append((name, path.stat().st_mode, hashlib.sha256(path.read_bytes()).hexdigest()))
        except OSError:  # The file was deleted, or is not readable.
            state.append(name)
    return hashlib.sha256(repr(state).encode()).hexdigest()


class Progress:
    """Keeps a file with the fingerprint of each part that has passed in `folder`.

    A run that does not resume neither uses nor adds such files, but it removes those of the parts that fail.
    """

    def __init__(self, root: pathlib.Path, folder: pathlib.Path, resumes: bool) -> None:
        self.root, self.folder = root, folder
        self.fingerprint = fingerprint(root) if resumes else None

    def has_passed(self, part: Part) -> bool:
        path = self.folder / part.name
        return self.fingerprint is not None and path.is_file() and path.read_text() == self.fingerprint

    def has_outdated_pass(self, part: Part) -> bool:
        """Whether the part passed before the latest change. Such parts are the least likely to fail, and run last."""
        return self.fingerprint is not None and (self.folder / part.name).is_file() and not self.has_passed(part)

    def record(self, part: Part, has_passed: bool) -> None:
        """Records an outcome. A pass does not count if the tree has changed since the run began."""
        path = self.folder / part.name
        if not has_passed:
            path.unlink(missing_ok=True)
        elif self.fingerprint is not None and self.fingerprint == fingerprint(self.root):
            self.folder.mkdir(exist_ok=True)
            path.write_text(self.fingerprint)
