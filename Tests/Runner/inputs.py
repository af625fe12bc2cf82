"""Finds what the result of a part depends on: the simulator's seeds, the settings and the files of the repository."""

import hashlib
import os
import pathlib
import re
import secrets
import subprocess
from collections import defaultdict

from part import Part

# These variables change what the parts do. A part that passed with other values has to run again.
SETTINGS = re.compile(r"SEED|GIBIBYTES|CEPH|BOREALIS_(?!COMMIT$|RELEASE_CACHE$)\w+")
# The two groups of files that are not a folder of Tests.
PRODUCT, MANUAL = "the product", "the manual"
# These folders of Tests only arrange other folders, each of which is a group of files with a unique name.
CATEGORIES = {"Base", "Protocols", "Storage", "ControlPlane", "Library", "Server", "Plugins", "Testing", "EndToEnd"}
# The package that the scripts import. They name no path to it, so every script is taken to depend on it.
SCRIPT_SUPPORT = "support"
# A component of a path, or a quoted word. Tests refer to other folders of Tests in these ways.
FOLDER_NAME = re.compile(rb"""(?<=[/"'])[A-Z]\w+(?=[/"' ]|$)""")


def git(root: pathlib.Path, *arguments: str) -> str | None:
    """The output of a git command, or None if it fails."""
    try:
        done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return None
    return done.stdout.strip() if done.returncode == 0 else None


def checked_out_commit(root: pathlib.Path) -> str:
    """The abbreviated commit hash, with the suffix "-modified" if the files differ from that commit."""
    commit = git(root, "rev-parse", "--short=8", "HEAD")
    if commit is None:
        return "unknown"
    return commit if git(root, "status", "--porcelain") == "" else f"{commit}-modified"


def first_seed(root: pathlib.Path) -> int:
    """$SEED, or else the first 48 bits of the commit hash. Outside a repository the seed is random."""
    if os.environ.get("SEED"):
        return int(os.environ["SEED"])
    return int((git(root, "rev-parse", "HEAD") or secrets.token_hex(6))[:12], 16)


def group_of(path: str) -> str:
    if path.startswith("Documentation/") or path.endswith(".md"):
        return MANUAL
    if not path.startswith("Tests/"):
        return PRODUCT
    return next((folder for folder in path.split("/")[1:-1] if folder not in CATEGORIES), PRODUCT)


class Inputs:
    """The contents of the files that git does not ignore, at one moment. Commits themselves do not matter."""

    def __init__(self, root: pathlib.Path) -> None:
        self.files: dict[str, list[tuple[str, bool, str]]] = defaultdict(list)
        self.references: dict[str, set[str]] = defaultdict(set)
        listed = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard") or ""
        for name in sorted(filter(None, listed.split("\0"))):
            try:
                content = (root / name).read_bytes()
            except OSError:  # The file was deleted, or is not readable.
                continue
            group = group_of(name)
            self.files[group].append((name, os.access(root / name, os.X_OK), hashlib.sha256(content).hexdigest()))
            if group not in (PRODUCT, MANUAL) and name.endswith((".py", ".sh", ".swift")):
                self.references[group] |= {word.decode() for word in FOLDER_NAME.findall(content)}

    def groups(self, part: Part) -> set[str]:
        """The product, the support code, the part's folders of Tests, and every folder that those name in turn."""
        if part.reads_repository:
            return set(self.files)
        pending = [PRODUCT, *(word.decode() for word in FOLDER_NAME.findall(part.command.encode()))]
        if "Tests/" in part.command:
            pending.append(SCRIPT_SUPPORT)
        if part.tests:
            pending += [*part.test_targets, "Support", "AllocationCounter", "MountProbe"]
        found = {MANUAL} if part.reads_manual else set()
        while pending:
            if (group := pending.pop()) in self.files and group not in found:
                found.add(group)
                pending += self.references[group]
        return found

    def fingerprint(self, part: Part) -> str | None:
        """A digest of everything that can change the part's result, or None outside a repository."""
        if not self.files:
            return None
        settings = sorted(item for item in os.environ.items() if item[1] and SETTINGS.fullmatch(item[0]))
        files = [self.files.get(group) for group in sorted(self.groups(part))]
        return hashlib.sha256(repr((part.shell_command(), settings, files)).encode()).hexdigest()
