"""Tests of the runner, and of its table: no Swift test and no script may be left out of the tiers."""

import contextlib
import io
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from unittest import mock

import changes
import run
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

    def test_after_the_deadline_only_required_parts_run(self) -> None:
        required, optional = (Part(name, Tier.CI, 1, 300, "true", is_required=name == "a") for name in "ab")
        for deadline, expected in ((0, ([optional], ["a"])), (1e12, ([], ["a", "b"]))):
            results: list[Result] = []
            with tempfile.TemporaryDirectory() as logs:
                executor = Executor(ROOT, pathlib.Path(logs), dict(os.environ))
                deferred = executor.run_all([required, optional], results.append, deadline)
            self.assertEqual((deferred, sorted(result.part.name for result in results)), expected)

    def test_a_filter_that_selects_nothing_fails(self) -> None:
        self.assertNotEqual(self.execute("", tests="^NoSuchTests").failure, "")

    def test_a_skipped_test_is_reported(self) -> None:
        result = self.execute("", tests=r"^WireTests\.FixtureTests")
        self.assertEqual((result.failure, len(result.skipped)), ("", 1))


class ResumptionTests(unittest.TestCase):
    """Runs parts in a repository of their own. Each part appends its name to a file in the build directory."""

    def setUp(self) -> None:
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.build = self.root / "build"
        self.build.mkdir()
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        isolated = inherited | {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CEILING_DIRECTORIES": str(self.root.parent)}
        stack.enter_context(mock.patch.dict(os.environ, isolated, clear=True))
        stack.enter_context(mock.patch("run.ROOT", self.root))
        stack.enter_context(mock.patch("signal.signal"))
        self.shell("git init -q; git config user.name Test; git config user.email test@example.com")
        self.shell("echo build >.gitignore; echo 1 >source; git add .; git commit -qm First")

    def shell(self, command: str) -> None:
        subprocess.run(["sh", "-ec", command], cwd=self.root, check=True)

    def executed(self, resumes: bool = True, **commands: str) -> list[str]:
        """Runs a part for each command, and returns the names of those that were started."""
        trace = self.build / "trace"
        trace.write_text("")
        parts = [Part(name, Tier.LONG, 1, 300, f"echo {name} >>build/trace; {text}") for name, text in commands.items()]
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.has_passed = run.run(parts, self.build, is_strict=True, resumes=resumes)
        self.output = output.getvalue()
        return sorted(trace.read_text().split())

    def test_only_the_remaining_parts_run_and_the_summary_counts_all(self) -> None:
        self.assertEqual(self.executed(a="true", b="false"), ["a", "b"])
        self.assertFalse(self.has_passed)
        self.assertEqual(self.executed(a="true", b="true", c="true"), ["b", "c"])
        self.assertTrue(self.has_passed)
        self.assertIn("are not run again: a\n", self.output)
        self.assertIn("3 of 3 parts passed, 1 in earlier runs and 2 in", self.output)
        self.assertEqual((self.executed(a="true", b="true", c="true"), self.has_passed), ([], True))

    def test_any_change_of_the_commit_the_tree_or_the_settings_repeats_a_part(self) -> None:
        self.executed(a="true")
        edits = ["echo 2 >source", "echo 3 >source", "chmod +x source", "rm source", "mkdir d; echo 1 >'d/a b'"]
        for command in ["git commit -qm Second --allow-empty", *edits, "echo 2 >'d/a b'"]:
            self.shell(command)
            self.assertEqual((self.executed(a="true"), self.executed(a="true")), (["a"], []), command)
        os.environ["SIM_MINUTES"] = "123"
        self.assertEqual(self.executed(a="true"), ["a"])

    def test_after_a_change_the_parts_that_have_never_passed_run_first(self) -> None:
        self.executed(a="true", b="false")
        self.shell("echo 2 >source")
        self.assertEqual(self.executed(a="test -e build/b", b="sleep 0.5; touch build/b"), ["a", "b"])
        self.assertTrue(self.has_passed)

    def test_an_ordinary_run_omits_nothing_and_its_failure_cancels_a_pass(self) -> None:
        self.executed(a="true", b="true")
        self.assertEqual(self.executed(resumes=False, a="true", b="false"), ["a", "b"])
        self.assertEqual(self.executed(a="true", b="true"), ["b"])

    def test_a_pass_does_not_count_with_a_skipped_test(self) -> None:
        for _ in range(2):
            self.assertEqual((self.executed(a="echo '- Test x() skipped.'"), self.has_passed), (["a"], False))

    def test_a_pass_does_not_count_if_the_tree_changed_during_the_run(self) -> None:
        self.executed(a="echo 2 >source")
        self.shell("echo 1 >source")
        self.assertEqual(self.executed(a="true"), ["a"])

    def test_nothing_is_omitted_outside_a_repository(self) -> None:
        self.shell("rm -rf .git")
        self.assertEqual((self.executed(a="true"), self.executed(a="true")), (["a"], ["a"]))

    def test_the_tool_can_come_from_another_build(self) -> None:
        tool = self.build.resolve() / "release"
        tool.mkdir()
        with contextlib.redirect_stdout(io.StringIO()):
            run.run([Part("a", Tier.LONG, 1, 300, 'echo "$BUILD $BOREALIS"')], self.build, is_strict=True, tool=tool)
        self.assertEqual((tool / "test-logs/a.log").read_text(), f"{self.build} {tool}/borealis\n")

    def test_only_the_whole_long_run_resumes(self) -> None:
        lines = [line for line in (ROOT / "Makefile").read_text().splitlines() if "--resume" in line]
        self.assertEqual(len(lines), 1)
        self.assertRegex(lines[0], r"\.build-long/release \$\(or \$\(PART\),\S+ --resume\)$")


class SelectionTests(unittest.TestCase):
    def test_changed_parts_are_chosen_until_the_budget_is_used(self) -> None:
        a, b, c = (Part(name, Tier.LONG, 60, 600, sources=(f"Modules/{name}/",)) for name in "abc")
        affected = changes.affected(
            [a, b, c], {"Modules/a/x.swift": 1, "Modules/b/x.swift": 50, "Modules/c/y.swift": 0}
        )
        self.assertEqual(affected, [b, a])
        self.assertEqual(changes.within_budget(affected, 100), ([b], [a]))
