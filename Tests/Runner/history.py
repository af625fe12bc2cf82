"""Remembers when and at which commit each part last passed, and how long it took.

The results of this checkout are in .build-history. The baseline is a committed copy of them, so that a fresh clone
also knows which parts have passed, and which times are usual.
"""

import datetime
import json
import pathlib
from collections.abc import Sequence
from typing import Any, TypedDict

from execution import Result
from part import Part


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

    def update_baseline(self, parts: list[Part]) -> None:
        passes = {part.name: entry for part in parts if (entry := self.last_pass(part))}
        for entry in passes.values():
            entry.pop("fingerprint", None)
        write(self.baseline_folder / "parts.json", passes)
        modules = read(self.baseline_folder / "modules.json") | read(self.folder / "modules.json")
        write(self.baseline_folder / "modules.json", modules)
