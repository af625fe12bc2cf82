"""Tests of the runner, and of its table: no Swift test and no script may be left out of the tiers."""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import changes
from execution import Executor, Result
from part import Part, Tier
from parts import PARTS
from run import ROOT


class TableTests(unittest.TestCase):
    def test_every_swift_test_is_in_a_part_and_every_target_in_the_quick_tier(self) -> None:
        command = [f"{os.environ['BUILD']}/borealisPackageTests.xctest", "--testing-library", "swift-testing"]
        tests = subprocess.run([*command, "--list-tests"], check=True, capture_output=True, text=True).stdout.split()
        self.assertEqual([test for test in tests if not any(part.selects(test) for part in PARTS)], [])
        quick = [part for part in PARTS if part.tier is Tier.QUICK]
        covered = {test.split(".")[0] for test in tests if any(part.selects(test) for part in quick)}
        self.assertEqual({folder.name for folder in ROOT.glob("Tests/*Tests")}, covered)

    def test_every_script_is_called_by_a_part(self) -> None:
        files = [path for pattern in ("*.sh", "*/*.sh", "*/*.py") for path in (ROOT / "Tests").glob(pattern)]
        tools = {ROOT / "Tests/Runner/run.py", ROOT / "Tests/Capacity/office_trace.py"}
        unreached = {path for path in files if os.access(path, os.X_OK)} - tools
        text = " ".join(part.command for part in PARTS) + " install-dependencies.sh lint-scripts.sh"
        while reached := {path for path in unreached if re.search(rf"\b{re.escape(path.name)}", text)}:
            unreached -= reached
            text = " ".join(path.read_text() for path in reached)
        self.assertEqual(unreached, set())

    def test_names_are_unique_and_sources_exist(self) -> None:
        self.assertEqual(len({part.name for part in PARTS}), len(PARTS))
        for part in PARTS:
            self.assertTrue(part.tier is Tier.LONG or not part.sources, part.name)
            self.assertEqual([source for source in part.sources if not (ROOT / source).exists()], [], part.name)


class ExecutionTests(unittest.TestCase):
    def execute(self, command: str, timeout: int = 300, tests: str = "") -> Result:
        with tempfile.TemporaryDirectory() as logs:
            part = Part("trial", Tier.QUICK, 1, timeout, command, tests=tests)
            return Executor(ROOT, pathlib.Path(logs), dict(os.environ)).run(part)

    def test_a_failure_in_the_middle_of_a_command_fails_the_part(self) -> None:
        self.assertEqual(self.execute("true").failure, "")
        self.assertEqual(self.execute("false | cat; true").failure, "exit code 1")

    def test_a_hanging_part_is_stopped(self) -> None:
        self.assertIn("timed out after 1 s", self.execute("exec sleep 600", timeout=1).failure)

    def test_a_filter_that_selects_nothing_fails(self) -> None:
        self.assertNotEqual(self.execute("", tests="^NoSuchTests").failure, "")

    def test_a_skipped_test_is_reported(self) -> None:
        result = self.execute("", tests=r"^WireTests\.FixtureTests")
        self.assertEqual((result.failure, len(result.skipped)), ("", 1))


class SelectionTests(unittest.TestCase):
    def test_changed_parts_are_chosen_until_the_budget_is_used(self) -> None:
        a, b, c = (Part(name, Tier.LONG, 60, 600, sources=(f"Modules/{name}/",)) for name in "abc")
        affected = changes.affected(
            [a, b, c], {"Modules/a/x.swift": 1, "Modules/b/x.swift": 50, "Modules/c/y.swift": 0}
        )
        self.assertEqual(affected, [b, a])
        self.assertEqual(changes.within_budget(affected, 100), ([b], [a]))
