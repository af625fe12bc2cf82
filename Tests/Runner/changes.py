"""Derives the simulator's seeds and the long parts to run from the git history."""

import os
import pathlib
import secrets
import subprocess

from part import Part

# Without another base, the commits of this many seconds before HEAD count as the change.
RECENT_SECONDS = 6 * 3600


def git(root: pathlib.Path, *arguments: str) -> str | None:
    """The output of a git command, or None if it fails."""
    try:
        done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return None
    return done.stdout.strip() if done.returncode == 0 else None


def first_seed(root: pathlib.Path) -> int:
    """$SEED, or else the first 48 bits of the commit hash. Outside a repository the seed is random."""
    if os.environ.get("SEED"):
        return int(os.environ["SEED"])
    return int((git(root, "rev-parse", "HEAD") or secrets.token_hex(6))[:12], 16)


def base_commit(root: pathlib.Path) -> str | None:
    """$BASE, or else where HEAD left origin/main, or else the last commit before the recent ones."""
    if os.environ.get("BASE"):
        return os.environ["BASE"]
    fork = git(root, "merge-base", "HEAD", "origin/main")
    if fork and fork != git(root, "rev-parse", "HEAD"):
        return fork
    committed = git(root, "log", "-1", "--format=%ct")
    return committed and git(root, "rev-list", "-1", f"--min-age={int(committed) - RECENT_SECONDS}", "HEAD")


def changed_lines(root: pathlib.Path, base: str) -> dict[str, int] | None:
    """The number of changed lines of each file since `base`, or None if git does not know that commit."""
    table = git(root, "diff", "--numstat", "-z", "--find-renames", "-l0", base)
    if table is None:
        return None
    fields, lines = iter(table.split("\0")), {}
    for entry in filter(None, fields):
        added, removed, path = entry.split("\t")
        if not path:  # A renamed file is followed by its old and its new path.
            _, path = next(fields), next(fields)
        lines[path] = 1 if added == "-" else int(added) + int(removed)
    return lines


def affected(parts: list[Part], lines: dict[str, int]) -> list[Part]:
    """The parts whose sources changed, those with the most changed lines for each second of testing first."""
    changed = {part: sum(count for path, count in lines.items() if path.startswith(part.sources)) for part in parts}
    return sorted((part for part in parts if changed[part]), key=lambda part: -changed[part] / part.seconds)


def within_budget(parts: list[Part], seconds: float) -> tuple[list[Part], list[Part]]:
    """Splits parts, in order, into those whose usual times add up to at most `seconds`, and the rest."""
    chosen, deferred = [], []
    for part in parts:
        if part.seconds <= seconds:
            chosen.append(part)
            seconds -= part.seconds
        else:
            deferred.append(part)
    return chosen, deferred
