"""Tests of the runner, and of its table: no Swift test and no script may be left out of the tiers."""

import argparse
import contextlib
import dataclasses
import io
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from unittest import mock

import history
import run
import times
from execution import Executor, Result
from inputs import MANUAL, Inputs, git, group_of
from part import EVERYTHING, Part, Tier
from parts import PARTS
from run import ROOT
from shards import Shard

TEST_TARGETS = [*ROOT.glob("Tests/*Tests"), *ROOT.glob("Tests/*/*Tests")]


class TableTests(unittest.TestCase):
    def test_every_swift_test_is_in_a_part_and_every_target_in_every_run(self) -> None:
        command = [f"{os.environ['BUILD']}/borealisPackageTests.xctest", "--testing-library", "swift-testing"]
        tests = subprocess.run([*command, "--list-tests"], check=True, capture_output=True, text=True).stdout.split()
        release = run.select("core,product,ci,long")
        self.assertEqual([test for test in tests if not any(part.selects(test) for part in release)], [])
        for part in PARTS:
            self.assertEqual({test.split(".")[0] for test in tests if part.selects(test)}, set(part.test_targets))
        quick = [part for part in PARTS if part.tier in (Tier.CORE, Tier.PRODUCT)]
        covered = {test.split(".")[0] for test in tests if any(part.selects(test) for part in quick)}
        self.assertEqual({folder.name for folder in TEST_TARGETS}, covered)

    def test_every_script_is_called_by_a_part(self) -> None:
        patterns = ("*.sh", "*/*.sh", "*/*.py", "EndToEnd/*/*.sh", "EndToEnd/*/*.py")
        files = [path for pattern in patterns for path in (ROOT / "Tests").glob(pattern)]
        tools = {ROOT / "Tests/Runner/run.py", ROOT / "Tests/EndToEnd/Capacity/office_trace.py"}
        unreached = {path for path in files if os.access(path, os.X_OK)} - tools
        text = " ".join(part.command for part in PARTS) + " install-dependencies.sh lint-scripts.sh measure_build.py"
        while reached := {path for path in unreached if re.search(rf"\b{re.escape(path.name)}", text)}:
            unreached -= reached
            text = " ".join(path.read_text() for path in reached)
        self.assertEqual(unreached, set())

    def test_the_exclusive_parts_of_a_release_take_at_most_three_hours(self) -> None:
        baseline = history.History(ROOT).baseline
        exclusive = [part for part in run.select("core,product,ci,long") if part.alone]
        seconds = {part.name: baseline.get(part.name, {}).get("wall", part.seconds) for part in exclusive}
        self.assertLessEqual(sum(seconds.values()), 3 * 3600, seconds)

    def test_every_path_in_a_command_exists(self) -> None:
        paths = {path for part in PARTS for path in re.findall(r"\b(?:Tests|Documentation)/[\w./-]+", part.command)}
        self.assertEqual({path for path in paths if not (ROOT / path).exists()}, set())

    def test_every_test_target_is_a_group_of_inputs(self) -> None:
        for folder in TEST_TARGETS:
            self.assertEqual(group_of(f"{folder.relative_to(ROOT)}/Fixtures/file"), folder.name)

    def test_names_are_unique(self) -> None:
        self.assertEqual(len({part.name for part in PARTS} | {tier.value for tier in Tier}), len(PARTS) + len(Tier))

    def test_the_core_tier_needs_no_further_program_and_does_not_build_the_tool(self) -> None:
        needs = json.loads(pathlib.Path(os.environ["BUILD"], "description.json").read_text())["targetDependencyMap"]
        self.assertLessEqual({target for part in PARTS for target in part.targets}, {EVERYTHING, *needs})
        for part in run.select("core"):
            self.assertEqual((part.needs, part.needs_root), ((), False), part.name)
            modules = {module for target in part.targets for module in needs[target]}
            self.assertEqual(modules & {"BorealisRADOS", "BorealisService", "GRDB"}, set(), part.name)

    def test_a_module_is_rebuilt_when_an_indirect_dependency_changes(self) -> None:
        commands = json.loads(pathlib.Path(os.environ["BUILD"], "description.json").read_text())["swiftCommands"]
        (command,) = (one for one in commands.values() if one["moduleName"] == "Quickstart")
        self.assertIn("BorealisVolumeHost.swiftmodule", {pathlib.Path(one["name"]).name for one in command["inputs"]})

    def test_the_inputs_of_a_part_include_the_scripts_that_it_imports(self) -> None:
        groups = Inputs(ROOT).groups(*run.select("killed-writers"))
        self.assertLessEqual({"Features", "support"}, groups)
        self.assertEqual(groups & {MANUAL, "VolumeTests"}, set())

    def test_every_script_depends_on_the_support_package(self) -> None:
        inputs = Inputs(ROOT)
        for part in PARTS:
            if re.search(r"Tests/(EndToEnd|Released)/", part.command):
                self.assertIn(group_of("Tests/EndToEnd/support/ledger.py"), inputs.groups(part), part.name)

    def test_no_script_imports_from_another_folder_of_tests(self) -> None:
        for path in [*ROOT.glob("Tests/EndToEnd/**/*.py"), *ROOT.glob("Tests/Released/*.py")]:
            text = path.read_text()
            self.assertEqual([line for line in re.findall(r"sys\.path\b.*", text) if "Modules/" not in line], [], path)
            if re.search(r"^from support\b", text, re.MULTILINE) and path.parent.name != "support":
                self.assertEqual((path.parent / "support").resolve(), ROOT / "Tests/EndToEnd/support", path)


class ExecutionTests(unittest.TestCase):
    def execute(self, command: str, timeout: int = 300, tests: str = "") -> Result:
        with tempfile.TemporaryDirectory() as logs:
            part = Part("trial", Tier.CORE, 1, timeout, command, tests=tests)
            return Executor(ROOT, pathlib.Path(logs), dict(os.environ)).run(part)

    def test_a_failure_in_the_middle_of_a_command_fails_the_part(self) -> None:
        self.assertEqual(self.execute("true").failure, "")
        self.assertEqual(self.execute("false | cat; true").failure, "exit code 1")

    def test_a_hanging_part_is_stopped(self) -> None:
        self.assertIn("timed out after 1 s", self.execute("exec sleep 600", timeout=1).failure)

    def test_the_timeout_of_a_computing_part_begins_when_the_other_parts_have_ended(self) -> None:
        parts = [Part("a", Tier.CI, 1, 1, "exec sleep 600", computes=True), Part("b", Tier.CI, 1, 300, "sleep 2")]
        results: list[Result] = []
        with tempfile.TemporaryDirectory() as logs:
            Executor(ROOT, pathlib.Path(logs), dict(os.environ)).run_all(parts, results.append)
        self.assertEqual([result.failure for result in results], ["", "timed out after 1 s"])

    def test_parts_with_etcd_run_beside_other_parts_but_not_beside_each_other(self) -> None:
        results: list[Result] = []
        with tempfile.TemporaryDirectory() as logs:
            command = f"mkdir {logs}/etcd; until test -e {logs}/other; do sleep 0.1; done; sleep 0.3; rmdir {logs}/etcd"
            parts = [Part(name, Tier.CI, 1, 60, command, needs=("etcd",)) for name in "ab"]
            parts.append(Part("c", Tier.CI, 1, 60, command, starves_etcd=True))
            parts.append(Part("d", Tier.CI, 1, 60, f"touch {logs}/other"))
            Executor(ROOT, pathlib.Path(logs), dict(os.environ)).run_all(parts, results.append)
        self.assertEqual([result.failure for result in results], [""] * 4)

    def test_a_filter_that_selects_nothing_fails(self) -> None:
        self.assertNotEqual(self.execute("", tests="^NoSuchTests").failure, "")

    def test_a_skipped_test_is_reported(self) -> None:
        result = self.execute("", tests=r"^WireTests\.FixtureTests")
        self.assertEqual((result.failure, len(result.skipped)), ("", 1))


class HistoryTests(unittest.TestCase):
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
        self.shell("echo '*build*' >.gitignore; echo 1 >source; git add .; git commit -qm First")

    def shell(self, command: str) -> None:
        subprocess.run(["sh", "-ec", command], cwd=self.root, check=True)

    def executed(self, resumes: bool = True, **commands: str) -> list[str]:
        """Runs a part for each command, and returns the names of those that were started."""
        trace = self.build / "trace"
        trace.write_text("")
        parts = [Part(name, Tier.LONG, 1, 300, f"echo {name} >>build/trace; {text}") for name, text in commands.items()]
        parts = [dataclasses.replace(part, reads_manual=part.name == "manual") for part in parts]
        with contextlib.redirect_stdout(io.StringIO()) as output:
            current = run.Run(self.build, self.build / "borealis.deb" if resumes else None)
            (current.resume if resumes else current.execute)(parts)
            self.has_passed = current.summarize(is_strict=True)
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

    def test_any_change_of_the_product_the_command_or_the_settings_repeats_a_part(self) -> None:
        self.executed(a="true")
        edits = ["echo 2 >source", "echo 3 >source", "chmod +x source", "rm source", "mkdir d; echo 1 >'d/a b'"]
        for command in [*edits, "echo 2 >'d/a b'"]:
            self.shell(command)
            self.assertEqual((self.executed(a="true"), self.executed(a="true")), (["a"], []), command)
        os.environ["GIBIBYTES"] = "123"
        self.assertEqual((self.executed(a="true"), self.executed(a="true; true")), (["a"], ["a"]))

    def test_a_commit_the_manual_and_other_tests_do_not_repeat_a_part(self) -> None:
        self.shell("mkdir -p Documentation Tests/EndToEnd/Aa Tests/EndToEnd/Bb Tests/EndToEnd/Cc")
        self.shell("echo '. ../Bb/b.sh' >Tests/EndToEnd/Aa/a.sh")
        commands = {"a": "true Tests/EndToEnd/Aa/a.sh", "manual": "true"}
        self.executed(**commands)
        os.environ["BOREALIS_COMMIT"] = "another"
        for change, expected in [
            ("git add .; git commit -qm Second", []),
            ("echo 1 >README.md; echo 1 >Documentation/console.png", ["manual"]),
            ("echo 1 >Tests/EndToEnd/Cc/c.sh", []),
            ("echo 1 >Tests/EndToEnd/Bb/b.sh", ["a"]),
        ]:
            self.shell(change)
            self.assertEqual(self.executed(**commands), expected, change)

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

    def test_the_tool_comes_from_the_folder_of_the_package(self) -> None:
        tool = self.build.resolve() / "package"
        tool.mkdir()
        part = Part("a", Tier.LONG, 1, 300, 'echo $BUILD $BOREALIS "$PACKAGE"')
        with contextlib.redirect_stdout(io.StringIO()):
            run.Run(self.build, tool / "a.deb").execute([part])
        self.assertEqual((tool / "test-logs/a.log").read_text(), f"{self.build} {tool}/borealis {tool}/a.deb\n")

    def test_a_run_on_the_package_builds_the_laboratory_only_for_a_part_that_uses_it(self) -> None:
        (self.root / "Makefile").write_text("tool: ; echo made >>build/trace\n")
        self.assertEqual(self.executed(a="true"), ["a"])
        command = 'echo "$LAB" >>build/trace'
        self.assertEqual(self.executed(resumes=False, b=command), [f"{self.build}/borealis-lab", "b"])
        self.assertEqual(self.executed(c=command), [f"{self.root}/.build/release/borealis-lab", "c", "made"])

    def test_a_pass_names_its_commit_and_its_build(self) -> None:
        commit = git(self.root, "rev-parse", "--short=8", "HEAD")
        self.executed(a="true")
        self.shell("echo 1 >untracked")
        self.executed(resumes=False, b="true")
        recorded = {name: (one["commit"], one["build"]) for name, one in history.History(self.root).local.items()}
        self.assertEqual(recorded, {"a": (commit, "release"), "b": (f"{commit}-modified", "test")})

    def test_the_baseline_takes_the_newest_pass_of_all_machines(self) -> None:
        self.executed(a="true")
        older = {"date": "2020-01-01", "commit": "other", "fingerprint": "private"}
        history.write(self.build / "other/parts.json", {"a": older, "b": older})
        parts = [Part(name, Tier.LONG, 1, 300, "true") for name in "abc"]
        history.History(self.root, [self.build / "other"]).update_baseline(parts)
        baseline = history.History(self.root).baseline
        self.assertEqual(baseline["a"]["commit"], git(self.root, "rev-parse", "--short=8", "HEAD"))
        self.assertEqual((baseline["b"], "c" in baseline), ({"date": "2020-01-01", "commit": "other"}, False))


class ShardTests(unittest.TestCase):
    def test_every_part_is_in_exactly_one_shard(self) -> None:
        baseline = history.History(ROOT).baseline
        for count in (1, 2, 7):
            # The machines may name the tiers in different orders.
            orders = [PARTS if number % 2 else PARTS[::-1] for number in range(count)]
            shares = [Shard(index + 1, count).select(list(parts), baseline) for index, parts in enumerate(orders)]
            self.assertCountEqual([part for share in shares for part in share], PARTS)

    def test_the_shards_are_balanced_by_recorded_times_and_lanes(self) -> None:
        exclusive = Part("exclusive", Tier.LONG, 1, 300, "true", alone="it measures time")
        parts = [exclusive, *(Part(name, Tier.LONG, 100, 300, "true") for name in "abc")]
        self.assertEqual(Shard(1, 2).select(parts, {"exclusive": {"wall": 100}}), [exclusive])

    def test_a_shard_that_does_not_exist_is_refused(self) -> None:
        self.assertEqual(Shard.parse("2/3"), Shard(2, 3))
        for text in ("0/3", "4/3", "1/0", "2", "a/b", "1/2/3"):
            self.assertRaises(argparse.ArgumentTypeError, Shard.parse, text)


class TimesTests(unittest.TestCase):
    def test_growth_is_named_and_a_slower_machine_is_not(self) -> None:
        baseline = dict.fromkeys("abcdef", 50.0) | {"tiny": 1.0}
        slower = {name: 2 * seconds for name, seconds in baseline.items()} | {"tiny": 4.0, "new": 70.0}
        self.assertEqual(times.comparison("part", slower, baseline)[-1], "No part has grown by a fifth.")
        grown = times.comparison("part", slower | {"a": 121.0, "b": 119.0}, baseline)
        self.assertTrue(grown[-1].endswith(": a (121 s instead of 100 s)"), grown[-1])
