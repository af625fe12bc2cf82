"""Remembers when and at which commit each part last passed, and how long it took.

The results of this checkout are in .build-history. The baseline is a committed copy of them, so that a fresh clone
also knows which parts have waited longest, and which times are usual.
"""

import datetime
import json
import pathlib
import random
from collections.abc import Sequence
from typing import Any, TypedDict

from execution import Result
from part import Part

# A part fits into spare time only if it could take this much longer than expected.
MARGIN = 1.25


class Pass(TypedDict, total=False):
    date: str
    commit: str
    build: str  # This is "release" if the part ran on the package, and otherwise "test".
    wall: int  # For a computing part, this excludes the time for which other parts had the CPUs.
    cpu: int  # This is measured only with the test build, because the release build needs less.
    fingerprint: str  # The inputs with which the part passed in the release tests. The baseline omits it.


def read(path: pathlib.Path) -> dict[str, Any]:
    return dict(json.loads(path.read_text())) if path.exists() else {}


def write(path: pathlib.Path, table: dict[str, Any]) -> None:
    """Replaces the file atomically, with one line for each entry."""
    lines = [f"  {json.dumps(name)}: {json.dumps(table[name], sort_keys=True)}" for name in sorted(table)]
    path.parent.mkdir(parents=True, exist_ok=True)
    staged = path.with_suffix(".new")
    staged.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    staged.replace(path)


class History:
    def __init__(self, root: pathlib.Path, others: Sequence[pathlib.Path] = ()) -> None:
        """Reads the results of the checkout in `root`, and those of other machines from the folders `others`."""
        self.folder, self.baseline_folder = root / ".build-history", root / "Tests/Runner/Baseline"
        self.local: dict[str, Pass] = read(self.folder / "parts.json")
        self.baseline: dict[str, Pass] = read(self.baseline_folder / "parts.json")
        self.others: list[dict[str, Pass]] = [read(folder / "parts.json") for folder in others]

    def last_pass(self, part: Part) -> Pass:
        """The latest figures of a part, which are empty if it has never passed."""
        known = [table[part.name] for table in (self.baseline, self.local, *self.others) if part.name in table]
        merged: Pass = {}
        for one in sorted(known, key=lambda one: one["date"]):
            merged.update(one)
        return merged

    def seconds(self, part: Part) -> int:
        return self.last_pass(part).get("wall", part.seconds)

    def has_passed(self, part: Part, fingerprint: str | None) -> bool:
        return fingerprint is not None and self.local.get(part.name, {}).get("fingerprint") == fingerprint

    def record_pass(self, result: Result, commit: str, is_test_build: bool, fingerprint: str | None) -> None:
        self.local = read(self.folder / "parts.json")  # Another run may have added to it.
        entry = self.local.setdefault(result.part.name, {})
        entry["date"] = datetime.datetime.now(datetime.timezone.utc).date().isoformat()
        entry["commit"], entry["build"] = commit, "test" if is_test_build else "release"
        entry["wall"] = round(min(result.wall, result.cpu) if result.part.computes else result.wall)
        if is_test_build:
            entry["cpu"] = round(result.cpu)
        if fingerprint:
            entry["fingerprint"] = fingerprint
        write(self.folder / "parts.json", self.local)

    def record_failure(self, part: Part) -> None:
        self.local = read(self.folder / "parts.json")
        self.local.pop(part.name, None)
        write(self.folder / "parts.json", self.local)

    def longest_waiting(self, parts: list[Part], seconds: float, seed: int) -> Part | None:
        """The part with the oldest pass that fits into `seconds`. The seed chooses among those of the same day.

        A part that has never passed has no measured duration, and is left to the release tests. The table's estimate
        counts too, because it includes builds that the measured run may have found in a cache.
        """
        known = [part for part in parts if self.last_pass(part)]
        fitting = [part for part in known if MARGIN * max(part.seconds, self.seconds(part)) <= seconds]
        random.Random(seed).shuffle(fitting)
        return min(fitting, key=lambda part: self.last_pass(part)["date"], default=None)

    def update_baseline(self, parts: list[Part]) -> None:
        passes = {part.name: entry for part in parts if (entry := self.last_pass(part))}
        for entry in passes.values():
            entry.pop("fingerprint", None)
        write(self.baseline_folder / "parts.json", passes)
        modules = read(self.baseline_folder / "modules.json") | read(self.folder / "modules.json")
        write(self.baseline_folder / "modules.json", modules)
