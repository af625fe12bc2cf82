"""Tests of the driver itself: it knows every operation of the product, and its model rejects wrong states."""

import json
import math
import os
import re
import subprocess
import unittest
from pathlib import Path
from typing import Any

from botocore import xform_name
from history import ANY, Epoch, Point, Violation, Write, differences
from run import shortened
from supported import IN_SETUP, STEPS, features

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SOURCE = "".join(path.read_text() for path in sorted(HERE.glob("*.py")) if path != Path(__file__).resolve())

# Each of these lists has the reason why the driver does not use its entries.
READING_COMMANDS = {"events", "cost", "top", "logs", "capacity", "secrets show", "proxy show"}
READING_COMMANDS |= {"endpoint list", "endpoint connection-string", "backups commits", "machine list"}
READING_COMMANDS |= {"global status", "blue-green status"}
# These commands work on no cluster.
STANDALONE_COMMANDS = {"format", "fs", "mount"}
# The driver reaches these through the units' command lines, the class `Service` and the socket of `borealis sql`.
INDIRECT_COMMANDS = {"node", "host", "control", "serve", "sql"}
# These options change what the process prints or measures, or how it forwards connections.
OUTPUT_OPTIONS = {"help", "version", "verbose", "metrics", "record-load", "slow-query-time", "forwarding"}
# These settings are not combined yet. Each has tests of its own. Remove an entry when you can, and add none.
UNCOMBINED_OPTIONS = {"zone-pools", "spares", "server-names", "other-key", "backup-source"}
UNCOMBINED_OPTIONS |= {"wait-for-secondary", "reader-scaling"}
READING_REQUESTS = ("Describe", "List", "Get", "Download")
# The Data API only runs SQL, and these requests of Secrets Manager change only the user's own secrets and tags.
UNRELATED_REQUESTS = {"ExecuteStatement", "BatchExecuteStatement", "BeginTransaction", "CommitTransaction"}
UNRELATED_REQUESTS |= {"RollbackTransaction", "CreateSecret", "UpdateSecret", "PutSecretValue", "DeleteSecret"}
UNRELATED_REQUESTS |= {"UpdateSecretVersionStage", "RestoreSecret", "CancelRotateSecret"}
UNRELATED_REQUESTS |= {"TagResource", "UntagResource", "CreateTags", "DeleteTags"}
# These change only resources that are stored and that no running cluster reads.
UNRELATED_REQUESTS |= {"AuthorizeSecurityGroupEgress", "RevokeSecurityGroupEgress", "CreateLogGroup", "DeleteLogGroup"}
UNRELATED_REQUESTS |= {"PutRetentionPolicy", "DeleteRetentionPolicy", "CreateRole", "UpdateRole", "DeleteRole"}
UNRELATED_REQUESTS |= {"UpdateRoleDescription", "UpdateAssumeRolePolicy", "AttachRolePolicy", "DetachRolePolicy"}
UNRELATED_REQUESTS |= {"TagRole", "UntagRole", "CreateKey", "UpdateKeyDescription", "PutKeyPolicy"}
UNRELATED_REQUESTS |= {"ScheduleKeyDeletion", "DeleteDBClusterAutomatedBackup"}
UNRELATED_REQUESTS |= {"UpdateSecurityGroupRuleDescriptionsEgress"}


def commands(command: dict[str, Any], path: tuple[str, ...] = ()) -> dict[str, dict[str, Any]]:
    """The commands without subcommands, by their words."""
    below = [one for one in command.get("subcommands") or [] if one.get("shouldDisplay", True)]
    below = [one for one in below if one["commandName"] != "help"]
    found = [commands(one, (*path, one["commandName"])) for one in below]
    return {name: one for part in found for name, one in part.items()} if below else {" ".join(path): command}


def is_used(words: str) -> bool:
    """Whether the driver has these words as one argument, or as consecutive ones."""
    return f'"{words}"' in SOURCE or '"{}"'.format('", "'.join(words.split())) in SOURCE


class CompletenessTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        command = [os.environ["BOREALIS"], "--experimental-dump-help"]
        cls.commands = commands(json.loads(subprocess.run(command, check=True, capture_output=True).stdout)["command"])

    def test_the_driver_uses_every_command(self) -> None:
        exempt = READING_COMMANDS | STANDALONE_COMMANDS | INDIRECT_COMMANDS
        self.assertGreater(len(self.commands), 60)
        unknown = [name for name in self.commands if not (is_used(name) or {name, name.split()[0]} & exempt)]
        self.assertEqual(unknown, [])

    def test_the_driver_knows_every_feature(self) -> None:
        self.assertEqual(features(), STEPS.keys() | IN_SETUP)

    def test_the_driver_injects_every_fault(self) -> None:
        faults = next(one for one in self.commands["chaos"]["arguments"] if one["valueName"] == "fault")["allValues"]
        self.assertEqual([fault for fault in faults if not is_used(fault)], [])

    def test_the_driver_uses_every_setting_of_a_new_cluster(self) -> None:
        names = [one["preferredName"]["name"] for one in self.commands["up"]["arguments"] if "preferredName" in one]
        exempt = OUTPUT_OPTIONS | UNCOMBINED_OPTIONS
        settings = sorted({name.removeprefix("no-") for name in names} - exempt)
        self.assertEqual([name for name in settings if not is_used(f"--{name}")], [])

    def test_the_driver_sends_every_request_of_the_api(self) -> None:
        # The scenario `manual` of the API's tests checks that this page names every operation that has a handler.
        page = (ROOT / "Documentation/Reference/AWSAPI.md").read_text().split("## Operations")[1].split("\n## ")[0]
        cells = [line.split("|")[2] for line in page.splitlines() if line.startswith("|")]
        names = {name for cell in cells for name in re.findall(r"`(\w+)`", cell)}
        self.assertGreater(len(names), 100)
        changing = sorted(name for name in names - UNRELATED_REQUESTS if not name.startswith(READING_REQUESTS))
        self.assertEqual([name for name in changing if not is_used(xform_name(name))], [])


def acknowledged(key: str, value: str | None, began: float) -> Write:
    return Write({key: value}, began, began + 1, is_acknowledged=True)


class ModelTests(unittest.TestCase):
    def setUp(self) -> None:
        unknown, refused = Write({"row 3": "1"}, 30, 31), Write({"row 4": "1"}, 40, 41, is_refused=True)
        self.epoch = Epoch.after({"row 0": "1"})
        self.epoch.writes += [acknowledged("row 1", "1", 10), acknowledged("row 2", "2", 20), unknown, refused]
        self.epoch.writes += [acknowledged("row 0", None, 50), acknowledged("cells t", ANY, 60)]
        self.right = {"row 1": "1", "row 2": "2", "cells t": "x"}

    def test_production_may_have_or_lack_only_a_commit_with_an_unknown_outcome(self) -> None:
        choices = self.epoch.choices(math.inf, math.inf)
        self.assertEqual(differences(self.right, choices) + differences(self.right | {"row 3": "1"}, choices), [])
        wrong = [self.right | change for change in ({"row 2": "1"}, {"row 4": "1"}, {"row 0": "1"}, {"row 9": "1"})]
        wrong += [{key: value for key, value in self.right.items() if key != lost} for lost in self.right]
        self.assertEqual([len(differences(state, choices)) for state in wrong], [1] * 7)

    def test_a_copy_is_neither_earlier_nor_later_than_its_time(self) -> None:
        Point("exact", self.epoch, 15, 15).expect({"row 0": "1", "row 1": "1"})
        for state in ({"row 0": "1"}, {"row 0": "1", "row 1": "1", "row 2": "2"}):
            self.assertRaises(Violation, Point("wrong", self.epoch, 15, 15).expect, state)

    def test_a_copy_may_not_report_a_time_before_a_commit_that_preceded_its_request(self) -> None:
        self.assertRaises(Violation, Point("stale", self.epoch, 15, 5).expect, {"row 0": "1"})

    def test_two_copies_of_a_point_are_equal(self) -> None:
        point = Point("during a commit", self.epoch, 10.5, 10.5)
        point.expect({"row 0": "1"})
        self.assertRaises(Violation, point.expect, {"row 0": "1", "row 1": "1"})

    def test_a_backtrack_undoes_later_commits_and_may_undo_those_that_overlap_it(self) -> None:
        choices = self.epoch.rewound(Point("target", self.epoch, 15, 15), 55).choices(math.inf, math.inf)
        state = {"row 0": "1", "row 1": "1"}
        self.assertEqual(differences(state, choices) + differences(state | {"cells t": "x"}, choices), [])
        self.assertEqual(len(differences(state | {"row 2": "2"}, choices)), 1)


class ShorteningTests(unittest.TestCase):
    def test_only_the_steps_that_cause_a_failure_remain(self) -> None:
        def fails(steps: list[str]) -> list[str] | None:
            return steps if {"c", "h", "z"} <= set(steps) else None

        self.assertEqual(shortened([*"abcdefghijk", "z"], fails), ["c", "h", "z"])
