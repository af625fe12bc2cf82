#!/usr/bin/env python3
"""Lints the chart, validates its manifests, and checks the decisions of its pods without a Kubernetes.

Run it with the Python of `Tests/install-dependencies.sh helm`, which is .build-schemas/bin/python3.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path
from typing import Any
from unittest import mock
from xml.etree import ElementTree

import kubernetes_validate
import mock_kubernetes
import yaml

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "Modules/Server/Container/entrypoint"))

import default_version
import pod_keys
import pod_peers
import pod_settings
import pod_stop
import pod_values
import relays
from mock_kubernetes import CORE
from pod import Machine, disable_group_kill
from pod_endpoints import wanted_ports
from pod_keys import choose_zone
from release import Conflict, Release, decoded, encoded, is_serving
from system import Problem

KUBERNETES = "1.34"
REQUIRED = {"image": "localhost/borealis", "backup": {"destination": "s3://backups/rds"}}
TEXT = 'no: "a" #{{ b }}\n- $(POD_NAME)'
EVERYTHING = {
    "backup": {"claim": "123"},
    "clusters": {"shop": {}, "no": {"engine": "aurora-mysql", "settings": {"Tags.Tag.1.Value": TEXT, "Port": 3307}}},
    "allowedNetworks": [],
    "defaultPostgreSQL": 17,
    "environmentSecret": "true",
    "imagePullSecrets": [{"name": "login"}],
    "mountedSecret": "0",
    "nodeSelector": {"disk": "1"},
    "options": [TEXT],
    "podAnnotations": {"note": TEXT},
    "priorityClassName": "null",
    "serviceMonitor": {"enabled": True, "labels": {"release": "1"}},
    "storage": {"className": "1"},
    "tolerations": [{"operator": "Exists"}],
    "zones": {"required": True, "keepApart": True},
}


def helm(values: dict[str, Any], *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [ROOT / ".build-helm/bin/helm", *arguments, ROOT / "Modules/Server/Chart", "--values=-"]
    command.append(f"--kube-version={KUBERNETES}.0")
    return subprocess.run(command, input=json.dumps(REQUIRED | values), capture_output=True, text=True, check=False)


class Chart(unittest.TestCase):
    def render(self, values: dict[str, Any]) -> list[dict[str, Any]]:
        done = helm(values, "template", "on", "--namespace=123")
        self.assertEqual(done.returncode, 0, done.stderr)
        return list(filter(None, yaml.safe_load_all(done.stdout)))

    def test_manifests_are_valid(self) -> None:
        for values in ({}, EVERYTHING):
            done = helm(values, "lint", "--strict")
            self.assertEqual(done.returncode, 0, done.stdout)
            # Kubernetes has no schema for the resources of the Prometheus Operator.
            manifests = [one for one in self.render(values) if one["kind"] != "ServiceMonitor"]
            self.assertEqual(len(manifests), 10)
            for manifest in manifests:
                kubernetes_validate.validate(manifest, KUBERNETES, strict=True)

    def test_values_stay_text(self) -> None:
        kinds = {one["kind"]: one for one in self.render(EVERYTHING)}
        settings, pod = (
            json.loads(kinds["ConfigMap"]["data"]["settings.json"]),
            kinds["StatefulSet"]["spec"]["template"],
        )
        self.assertEqual((settings["clusters"], settings["allowedNetworks"]), (EVERYTHING["clusters"], []))
        self.assertEqual(pod["metadata"]["annotations"]["note"], TEXT)
        self.assertEqual(pod["spec"]["containers"][0]["args"], ["pod", TEXT.replace("$", "$$")])
        self.assertIn({"name": default_version.VARIABLE, "value": "17"}, pod["spec"]["containers"][0]["env"])
        self.assertEqual(kinds["ServiceMonitor"]["metadata"]["labels"]["release"], "1")

    def test_the_pods_may_change_only_the_status_of_their_peers(self) -> None:
        (role,) = (one for one in self.render({"replicas": 4}) if one["kind"] == "Role")
        rules = {one["resources"][0]: (one["verbs"], one.get("resourceNames")) for one in role["rules"]}
        self.assertEqual(rules["pods"], (["list"], None))
        self.assertEqual(rules["pods/status"], (["patch"], ["on-0", "on-1", "on-2", "on-3"]))

    def test_only_root_can_read_the_mounted_secret(self) -> None:
        (found,) = (one for one in self.render(EVERYTHING) if one["kind"] == "StatefulSet")
        pod = found["spec"]["template"]["spec"]
        self.assertIn({"name": "secret", "secret": {"secretName": "0", "defaultMode": 0o400}}, pod["volumes"])
        # The kubelet does not renew a file that is mounted with a subPath.
        mount = {"name": "secret", "mountPath": "/etc/borealis/secret", "readOnly": True}
        self.assertIn(mount, pod["containers"][0]["volumeMounts"])

    def test_mistakes_are_refused(self) -> None:
        for values, message in [
            ({"image": ""}, "set image"),
            ({"backup": {}}, "set either"),
            ({"backup": {"destination": "/backups"}}, "destination"),
            ({"replicas": 2}, "replicas"),
            ({"defaultPostgreSQL": "17.2"}, "defaultPostgreSQL"),
            ({"replica": 4}, "replica"),
            ({"clusters": {"-keys": {}}}, "-keys"),
            ({"clusters": {"shop": {"settings": {"MasterUserPassword": "password"}}}}, "MasterUserPassword"),
        ]:
            self.assertIn(message, helm(values, "template", "rds").stderr)
        self.assertIn("name of the release", helm({}, "template", "my.rds").stderr)


class Upgrades(unittest.TestCase):
    CLAIM = {"claim": "backups"}
    BOTH = CLAIM | REQUIRED["backup"]
    STATEFUL_SET = "/apis/apps/v1/namespaces/db/statefulsets/rds"

    def setUp(self) -> None:
        self.objects = self.enterContext(mock_kubernetes.running()).objects

    def upgrade(self, **values: object) -> str:
        """Stores the manifests and returns an empty text, or returns why they are refused."""
        options = ["--namespace=db", "--dry-run=server", "--disable-openapi-validation", "--is-upgrade"]
        done = helm(values, "template", "rds", *options, "--take-ownership")
        if done.returncode != 0:
            return done.stderr
        kinds = {one["kind"]: one for one in yaml.safe_load_all(done.stdout) if one}
        self.objects[self.STATEFUL_SET] = kinds["StatefulSet"] | {"status": {"replicas": 3}}
        self.objects[f"{CORE}/configmaps/rds"] = kinds["ConfigMap"]
        return ""

    def test_a_claim_stays_mounted_until_a_destination_has_replaced_it(self) -> None:
        self.assertEqual(self.upgrade(backup=self.CLAIM), "")
        for backup in (REQUIRED["backup"], {"claim": "other"}):
            self.assertIn("keep it as backup.claim", self.upgrade(backup=backup))
        self.assertEqual(self.upgrade(backup=self.BOTH), "")
        self.assertIn("s3://backups/rds", self.objects[f"{CORE}/configmaps/rds"]["data"]["settings.json"])
        self.assertIn("claimName", str(self.objects[self.STATEFUL_SET]))
        self.assertIn("keep it as backup.claim", self.upgrade(backup=self.BOTH | {"claim": "other"}))
        self.assertEqual([self.upgrade(), self.upgrade(backup=self.CLAIM)], ["", ""])

    def test_a_new_key_needs_the_former_one(self) -> None:
        self.assertEqual(self.upgrade(), "")
        secret = self.objects[f"{CORE}/secrets/rds--keys"] = {"kind": "Secret", "data": encoded({"storage.key": "0"})}
        option = "--other-key=file:/run/borealis-container/storage.key"
        self.assertIn(option, self.upgrade(key="kms:alias/a"))
        self.assertEqual([self.upgrade(), self.upgrade(key="kms:alias/a", options=[option])], ["", ""])
        self.assertIn("--other-key=kms:alias/a", self.upgrade(key="kms:alias/b"))
        secret["data"] |= encoded({pod_settings.HISTORY: "{}"})
        self.assertEqual(self.upgrade(key="kms:alias/b"), "")

    def test_other_storage_needs_a_new_stateful_set(self) -> None:
        self.assertEqual([self.upgrade(storage={"size": "1024Gi"}) for _ in range(2)], ["", ""])
        for storage in ({"size": "2Ti"}, {"size": "1024Gi", "className": "fast"}):
            self.assertIn("--cascade=orphan", self.upgrade(storage=storage))
        del self.objects[self.STATEFUL_SET]
        self.assertEqual(self.upgrade(storage={"size": "2Ti"}), "")
        self.assertIn("cannot be changed", self.upgrade(storage={"size": "2Ti"}, endpointNetwork="10.200.0.0/16"))


class Pods(unittest.TestCase):
    def test_a_further_pod_joins_the_zone_of_its_location(self) -> None:
        founders = ["a", "b", "c"]
        self.assertRaises(Conflict, choose_zone, "east", founders, {})
        rows = [("a", "a", "east"), ("b", "b", "west"), ("c", "c", "north"), ("d", "a", "east")]
        places = {pod: {"zone": zone, "location": location} for pod, zone, location in rows}
        self.assertEqual([choose_zone(one, founders, places) for one in ("east", "north", "south")], ["a", "c", "b"])

    def test_only_the_own_control_group_stops_killing_all_its_processes(self) -> None:
        for membership, expected in [("0::/", "011"), ("0::/pods/a:b", "101"), ("4:memory:/pods/c\n0::/v1", "111")]:
            root = Path(self.enterContext(tempfile.TemporaryDirectory()))
            settings = [root / "sys/fs/cgroup" / group / "memory.oom.group" for group in ("", "pods/a:b", "pods/c")]
            for path, text in (dict.fromkeys(settings, "1") | {root / "proc/self/cgroup": membership}).items():
                path.parent.mkdir(parents=True)
                path.write_text(f"{text}\n")
            disable_group_kill(root)
            self.assertEqual("".join(path.read_text().strip() for path in settings), expected)

    def test_target_ports_are_unique_and_stable(self) -> None:
        endpoints = {f"rds-{number}": ("198.18.0.1", None) for number in range(1000)}
        first = wanted_ports(endpoints, {name: {"port": 3306, "targetPort": 10000} for name in ("rds-1", "rds-2")})
        self.assertEqual(len({one["targetPort"] for one in first.values()}), 1000)
        self.assertEqual(first["rds-1"]["port"], 3306)
        self.assertEqual(wanted_ports(endpoints, first), first)


class Spread(unittest.TestCase):
    def setUp(self) -> None:
        self.objects = self.enterContext(mock_kubernetes.running()).objects

    def add_node(self, name: str, zone: str, *taints: dict[str, str]) -> None:
        metadata = {"labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}}
        self.objects[f"/api/v1/nodes/{name}"] = {"kind": "Node", "metadata": metadata, "spec": {"taints": taints}}

    def minimums(self, **values: object) -> list[int | None]:
        """Returns the minimum numbers of nodes and of zones."""
        options = ["--namespace=db", "--dry-run=server", "--disable-openapi-validation", "--is-upgrade"]
        done = helm(values, "template", "rds", *options, "--show-only=templates/statefulset.yaml")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.rendered = yaml.safe_load(done.stdout)
        return [one.get("minDomains") for one in self.rendered["spec"]["template"]["spec"]["topologySpreadConstraints"]]

    def test_the_pods_stay_apart_if_the_nodes_allow_it(self) -> None:
        self.add_node("a", "east")
        self.assertEqual(self.minimums(zones={"required": True}), [None, None])
        self.assertEqual(self.minimums(zones={"keepApart": True}), [3, None])
        self.add_node("b", "west")
        self.add_node("c", "west", {"key": "reserved", "value": "db", "effect": "NoSchedule"})
        self.assertEqual(self.minimums(tolerations=[{"key": "reserved", "value": "web"}]), [None, None])
        for toleration in ({"key": "reserved", "value": "db"}, {"operator": "Exists"}):
            self.assertEqual(self.minimums(tolerations=[toleration], zones={"required": True}), [3, None])
        self.add_node("d", "north")
        self.assertEqual(self.minimums(zones={"required": True}), [3, 3])
        self.assertEqual(self.minimums(nodeSelector={"topology.kubernetes.io/zone": "east"}), [None, None])
        # With --reuse-values, the values of an earlier chart lack the key.
        self.assertEqual(self.minimums(zones={"keepApart": None}), [3, None])

    def test_an_upgrade_while_a_node_is_away_keeps_the_minimum(self) -> None:
        self.minimums(zones={"keepApart": True})
        self.objects["/apis/apps/v1/namespaces/db/statefulsets/rds"] = self.rendered | {"status": {"replicas": 3}}
        self.assertEqual(self.minimums(), [3, None])
        self.assertEqual(self.minimums(zones={"keepApart": False}), [None, None])


def ready_pod(number: int) -> dict[str, Any]:
    conditions = [{"type": "Ready", "status": "True"}, {"type": "PodScheduled", "status": "True"}]
    status = {"podIP": f"127.0.0.{number + 1}", "conditions": conditions}
    return {"metadata": {"name": f"rds-{number}", "resourceVersion": "1"}, "status": status}


def use_image(test: unittest.TestCase, *versions: int) -> None:
    """Gives the entry point an empty volume, and an image with these versions of PostgreSQL."""
    folder = Path(test.enterContext(tempfile.TemporaryDirectory()))
    for version in versions:
        (folder / f"{version}/bin/postgres").mkdir(parents=True)
    test.enterContext(mock.patch.multiple(default_version, SERVERS=folder, LINK=folder / "link"))


class DefaultVersion(unittest.TestCase):
    def setUp(self) -> None:
        use_image(self, 14, 15, 17, 18)
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, given: str = "") -> str:
        with mock.patch.dict(os.environ, {default_version.VARIABLE: given}):
            default_version.keep(self.directory)
            (self.directory / "catalog.json").touch()
            return os.environ[default_version.VARIABLE]

    def add_cluster(self, name: str, text: str) -> None:
        (self.directory / "catalog.json").touch()
        (self.directory / "clusters" / name).mkdir(parents=True)
        (self.directory / "clusters" / name / "cluster.json").write_text(text)

    def test_a_new_volume_keeps_the_newest_version_of_its_first_image(self) -> None:
        self.assertEqual(self.start(), "18")
        (default_version.SERVERS / "19/bin/postgres").mkdir(parents=True)
        self.assertEqual(self.start(), "18")

    def test_an_earlier_volume_keeps_15_also_after_it_gets_a_newer_cluster(self) -> None:
        for name, text in {"old": '{"initialVersion": 14}', "mysql": "{}", "damaged": "{"}.items():
            self.add_cluster(name, text)
        self.assertEqual(self.start(), "15")
        self.add_cluster("new", '{"initialVersion": 18}')
        self.assertEqual(self.start(), "15")

    def test_the_volume_of_an_earlier_image_with_17_keeps_17(self) -> None:
        self.add_cluster("app", '{"initialVersion": 17}')
        self.assertEqual(self.start(), "17")

    def test_a_choice_lasts_and_a_mistake_changes_nothing(self) -> None:
        self.assertEqual([self.start(), self.start("15")], ["18", "15"])
        for mistake in ("16", "15.2", "../15"):
            self.assertRaisesRegex(Problem, "14, 15, 17, 18", self.start, mistake)
        self.assertEqual(self.start(), "15")

    def test_an_image_without_the_version_leaves_the_record(self) -> None:
        self.start()
        (default_version.SERVERS / "18/bin/postgres").rmdir()
        self.start()
        self.assertEqual(default_version.recorded(), "18")

    def test_a_full_disk_does_not_prevent_the_start(self) -> None:
        self.add_cluster("app", '{"initialVersion": 15}')
        with mock.patch("pathlib.Path.symlink_to", side_effect=OSError("No space left on device")):
            self.assertEqual(self.start(), "15")


class Keys(unittest.TestCase):
    PATH = f"{CORE}/secrets/rds--keys"
    FILES = dict.fromkeys(["storage.key", "api.key", "api.crt", "api-ca.crt"], "dummy")
    FILES |= {"rds-0.pem": '"rds-0.rds--pods.db.svc.cluster.local"', "places.json": '{"rds-0": {}}'}
    EARLIER_FILES = FILES.copy()
    FILES |= {"default-postgresql": "18"}

    def setUp(self) -> None:
        self.api = self.enterContext(mock_kubernetes.running())
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.multiple(pod_keys, RUNTIME=folder, DIRECTORY=folder))
        self.enterContext(mock.patch("pod_keys.with_this_pod", lambda files, *_: files | self.EARLIER_FILES))
        use_image(self, 14, 15, 17, 18)

    def install(self) -> "pod_keys.Keys":
        return pod_keys.install(Release(), {"clusterDomain": "cluster.local"})

    def assert_protected(self, files: dict[str, str]) -> None:
        metadata = self.api.objects[self.PATH]["metadata"]
        self.assertNotIn("app.kubernetes.io/instance", metadata["labels"])
        self.assertEqual(metadata["annotations"]["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false")
        self.assertEqual(decoded(self.api.objects[self.PATH]), files)

    def test_a_new_secret_is_exempt_from_pruning(self) -> None:
        self.install()
        self.assert_protected(self.FILES)

    def test_the_secret_of_an_earlier_release_is_changed_once(self) -> None:
        self.api.objects[self.PATH] = {"metadata": {"labels": Release().labels("keys")}, "data": encoded(self.FILES)}
        for _ in range(2):
            self.install().protect()
        self.assert_protected(self.FILES)
        self.assertEqual(self.api.writes, [self.PATH])

    def test_an_empty_pod_gets_the_default_version_of_its_service(self) -> None:
        self.api.objects[self.PATH] = {"metadata": {"resourceVersion": "1"}, "data": encoded(self.EARLIER_FILES)}
        for given, expected in [("", "15"), ("", "15"), ("17", "17"), ("", "17")]:
            os.environ[default_version.VARIABLE] = given
            self.assertEqual(self.install().files["default-postgresql"], expected)
            self.assertEqual(decoded(self.api.objects[self.PATH]), self.FILES | {"default-postgresql": expected})
        self.assertEqual(len(self.api.writes), 2)

    def test_the_volume_has_the_default_version_if_a_tool_resets_the_secret(self) -> None:
        self.api.objects[self.PATH] = {"metadata": {"resourceVersion": "1"}, "data": encoded(self.EARLIER_FILES)}
        default_version.record("17")
        self.assertEqual(self.install().files["default-postgresql"], "17")

    def test_a_deleted_secret_returns_with_later_pods_and_the_key_in_use(self) -> None:
        keys, grown = self.install(), self.FILES | {"rds-3.pem": "dummy"}
        self.api.objects[self.PATH]["data"] = encoded(grown)
        keys.protect()
        self.api.objects[self.PATH]["data"] = encoded({"storage.key": "other"})
        self.assertRaisesRegex(Problem, "another storage.key", keys.protect)
        del self.api.objects[self.PATH]
        keys.protect()
        self.assert_protected(grown)

    def test_an_empty_pod_generates_no_key_for_a_running_service(self) -> None:
        self.api.objects[f"{CORE}/pods/rds-1"] = ready_pod(1)
        self.assertRaises(Conflict, self.install)
        self.assertEqual(self.api.writes, [])


class ChangedValues(unittest.TestCase):
    FIRST = {"key": "kms:a", "backup": "s3://a", "endpointNetwork": "198.18.0.0/15"}

    def setUp(self) -> None:
        self.objects = self.enterContext(mock_kubernetes.running()).objects
        self.objects[Keys.PATH] = {"metadata": {"resourceVersion": "1"}}
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        places = {"DIRECTORY": self.folder, "CLAIM": self.folder / "backups"}
        self.enterContext(mock.patch.multiple(pod_settings, run=self.probe, **places))
        self.adopt()
        (self.folder / "disk.json").touch()

    def probe(self, *command: object) -> None:
        if "typo" in str(command[-1]):
            raise Problem("it does not exist")

    def adopt(self, **changes: str) -> pod_settings.Settings:
        return pod_settings.adopt(Release(), self.FIRST | changes)

    def test_a_new_key_and_its_rollback_keep_the_other_keys(self) -> None:
        for key, former in [("kms:b", ["kms:a"]), ("kms:c", ["kms:a", "kms:b"]), ("kms:a", ["kms:b", "kms:c"])]:
            self.assertEqual(self.adopt(key=key), pod_settings.Settings(self.FIRST | {"key": key}, former))

    def test_a_pod_keeps_the_last_value_that_has_worked(self) -> None:
        for name, value in {"key": "kms:typo", "backup": "s3://typo", "endpointNetwork": "10.200.0.0/16"}.items():
            settings = self.adopt(**{name: value})
            self.assertEqual((settings.values, settings.former_keys, len(settings.refusals)), (self.FIRST, [], 1))
        self.assertEqual(self.adopt().refusals, [])

    def test_a_rebuild_does_not_use_a_former_destination(self) -> None:
        (self.folder / "disk.json").unlink()
        self.assertEqual(self.adopt(backup="s3://typo").values["backup"], "s3://typo")

    def list_destination(self, **entry: str) -> None:
        (self.folder / "destinations.json").write_text(json.dumps({"entries": [entry]}))

    def check(self, machine_file: str = "", **changes: str) -> None:
        pod_settings.check(pod_settings.Settings(self.FIRST | changes), machine_file)

    def test_a_pod_that_cannot_use_its_key_or_a_bucket_halts_the_rollout(self) -> None:
        self.check()
        self.assertRaisesRegex(Problem, "key stays kms:a", pod_settings.check, self.adopt(key="kms:typo"), "")
        for changes in ({"key": "kms:typo"}, {"backup": "s3://typo"}):
            self.assertRaises(Problem, self.check, **changes)
        self.list_destination(location="s3://typo")
        self.assertRaises(Problem, self.check)

    def test_a_named_key_is_needed_while_a_cluster_uses_it(self) -> None:
        used, options = ["blog", "default", "orders"], ["--key=blog=kms:b", "--key", "orders=kms:o"]
        pod_settings.check_key_names(used, options)
        self.assertRaisesRegex(Problem, "named blog", pod_settings.check_key_names, used, options[1:])

    def test_the_claim_is_needed_while_it_has_backups(self) -> None:
        pod_settings.block_unmounted_claim()
        self.assertRaises(OSError, (pod_settings.CLAIM / "rds").mkdir, parents=True)
        self.assertRaises(Problem, self.check, '{"backupTo":"/backups/rds"}')
        self.list_destination(location="s3://a")
        self.check('{"backupTo":"/backups/rds"}')
        self.list_destination(location="/backups/rds", mark="1")
        pod_settings.CLAIM.unlink()
        (marks := pod_settings.CLAIM / "rds/service/marks").mkdir(parents=True)
        self.assertRaises(Problem, self.check)
        (marks / "1").touch()
        self.check()


class Disruptions(unittest.TestCase):
    """The pod rds-0 has been ready. A wait takes no real time."""

    def setUp(self) -> None:
        self.objects = self.enterContext(mock_kubernetes.running()).objects
        self.objects |= {f"{CORE}/pods/rds-{number}": ready_pod(number) for number in range(3)}
        self.objects[Upgrades.STATEFUL_SET] = {"metadata": {}, "spec": {"replicas": 3}}
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ready, self.now = self.folder / "ready", 0.0
        for module in ("pod", "pod_stop"):
            self.enterContext(mock.patch.multiple(module, READY=self.ready, DIRECTORY=self.folder))
        for path in (self.ready, self.folder / "disk.json"):
            path.touch()
        clock = mock.Mock(monotonic=lambda: self.now, sleep=lambda seconds: setattr(self, "now", self.now + seconds))
        self.enterContext(mock.patch("pod_stop.time", clock))

    def delete(self, number: int, grace: int = 600) -> None:
        metadata = {"deletionTimestamp": "now", "deletionGracePeriodSeconds": grace}
        self.objects[f"{CORE}/pods/rds-{number}"]["metadata"] |= metadata

    def delay(self, code: int = 1, until: float = 1e9) -> float:
        """Returns how long the stop waits, if `borealis maintenance` exits with `code` for some seconds."""

        def maintenance(*_: object, **__: object) -> mock.Mock:
            return mock.Mock(returncode=code if self.now < until else 0, stdout="A copy is missing.", stderr="")

        self.now = 0
        with mock.patch("subprocess.run", maintenance):
            pod_stop.wait_for_other_zones(Release(), lambda: True)
        return self.now

    def test_a_deleted_pod_waits_within_its_grace_period(self) -> None:
        self.assertEqual(self.delay(), 0)
        self.delete(0)
        self.assertEqual([self.delay(0), self.delay(until=100), self.delay()], [0, 100, 450])
        self.delete(0, grace=60)
        self.assertEqual(self.delay(), 30)

    def test_a_pod_does_not_wait_for_itself_or_only_for_a_leader(self) -> None:
        self.delete(0)
        self.assertEqual(self.delay(2), 0)
        self.ready.unlink()
        self.assertEqual(self.delay(), 0)
        del self.objects[f"{CORE}/pods/rds-1"]
        self.assertEqual([self.delay(), self.delay(2)], [450, 450])

    def test_no_pod_waits_if_all_of_them_stop(self) -> None:
        for number in (0, 1):
            self.delete(number)
        self.assertEqual(self.delay(), 450)
        stateful_set = self.objects.pop(Upgrades.STATEFUL_SET)
        self.assertEqual(self.delay(), 0)
        self.objects[Upgrades.STATEFUL_SET] = stateful_set
        self.delete(2)
        self.assertEqual(self.delay(), 0)

    def test_only_a_pod_whose_own_storage_has_failed_is_not_ready(self) -> None:
        def is_ready(*lacking: int) -> bool:
            machine = Machine(Release(), pod_settings.Settings({}), [])
            machine.has_been_ready = True
            machines = {f"rds-{number}": {"lacksCopies": number in lacking} for number in range(3)}
            with mock.patch.object(machine, "status", lambda: (machines, {})), contextlib.suppress(Problem):
                machine.update_readiness()
            return self.ready.exists()

        self.assertEqual([is_ready(1), is_ready(0), is_ready(), is_ready(0, 1, 2)], [True, False, True, True])
        (self.folder / "disk.json").unlink()
        self.assertFalse(is_ready())


class Declarations(unittest.TestCase):
    def test_a_cluster_is_not_created_while_some_pods_have_the_former_image(self) -> None:
        objects, api = self.enterContext(mock_kubernetes.running()).objects, mock.Mock()
        api.describe.return_value = []

        def apply(*revisions: str) -> None:
            for number, revision in enumerate(revisions):
                metadata = {"name": f"rds-{number}", "labels": {"controller-revision-hash": revision}}
                objects[f"{CORE}/pods/rds-{number}"] = {"metadata": metadata}
            pod_values.apply_cluster(Release(), api, "shop", {"settings": {"EngineVersion": "18"}})

        self.assertRaisesRegex(Problem, "all pods have been updated", apply, "old", "new", "new")
        api.call.assert_not_called()
        apply("new", "new", "new")
        self.assertEqual(api.call.call_args_list[0].args, ("CreateDBCluster",))


class DeadNodes(unittest.TestCase):
    def setUp(self) -> None:
        self.api = self.enterContext(mock_kubernetes.running())
        self.report_ready()
        self.now, self.peers = 0.0, pod_peers.Peers(Release())
        self.enterContext(mock.patch("time.monotonic", lambda: self.now))
        self.serving_after(1)

    def report_ready(self) -> None:
        self.api.objects = {f"{CORE}/pods/rds-{number}": ready_pod(number) for number in range(3)}

    def serving_after(self, seconds: float, *silent: int) -> list[int]:
        end, addresses = self.now + seconds, [ready_pod(number)["status"]["podIP"] for number in silent]
        with mock.patch("pod_peers.is_reachable", lambda address: address not in addresses):
            while self.now < end:
                self.peers.check()
                self.now += pod_peers.PROBE_INTERVAL + (pod_peers.PROBE_TIMEOUT if silent else 0)
        return [number for number, pod in enumerate(self.api.objects.values()) if is_serving(pod)]

    def test_a_dead_pod_leaves_the_services_each_time(self) -> None:
        for _ in range(2):
            self.assertEqual(self.serving_after(7, 2), [0, 1])
            self.report_ready()
            self.assertEqual(self.serving_after(10), [0, 1, 2])
        self.assertEqual(self.api.writes, 2 * [f"{CORE}/pods/rds-2/status"])

    def test_short_interruptions_do_not_add_up(self) -> None:
        for _ in range(5):
            self.serving_after(4, 2)
            self.assertEqual(self.serving_after(1), [0, 1, 2])

    def test_a_pod_that_is_cut_off_or_not_ready_removes_no_other(self) -> None:
        self.assertEqual(self.serving_after(60, 1, 2), [0, 1, 2])
        self.api.objects[f"{CORE}/pods/rds-0"]["status"]["conditions"] = []
        self.assertEqual(self.serving_after(60, 2), [1, 2])

    def test_a_live_kubelet_prevails(self) -> None:
        self.serving_after(7, 2)
        self.report_ready()
        self.assertEqual(self.serving_after(120, 2), [0, 1, 2])

    def test_a_process_that_is_slow_or_restarts_is_reachable(self) -> None:
        with socket.socket() as listener:
            listener.bind(("127.0.0.1", 0))
            with mock.patch("pod_peers.API_PORT", listener.getsockname()[1]):
                self.assertTrue(pod_peers.is_reachable("127.0.0.1"))
                listener.listen()
                self.assertTrue(pod_peers.is_reachable("127.0.0.1"))
        with mock.patch("socket.create_connection", side_effect=TimeoutError):
            self.assertFalse(pod_peers.is_reachable("127.0.0.1"))


class Image(unittest.TestCase):
    def commands(self, **variables: str) -> str:
        """Runs the build script with programs that only print their arguments, and an archive of three servers."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        programs = {"podman": 'printf "<%s>" "$@"', "unshare": '"${@:2}"', "mmdebstrap": 'echo "$@"; touch "${@: -1}"'}
        for name, script in programs.items():
            (folder / name).write_text(f"#!/bin/bash\n{script}\n")
            (folder / name).chmod(0o755)
        variables["POSTGRESQL_ARCHIVE"] = str(folder / "postgresql.tar")
        with tarfile.open(variables["POSTGRESQL_ARCHIVE"], "w") as archive:
            for version in (14, 17, 18):
                archive.addfile(tarfile.TarInfo(f"usr/lib/postgresql/{version}/bin/postgres"))
        command = [ROOT / "Modules/Server/Container/make.sh", "/dev/null", "image"]
        return subprocess.check_output(command, env=variables | {"PATH": f"{folder}:/usr/bin:/bin"}, text=True)

    def test_the_version_does_not_depend_on_the_release_of_debian(self) -> None:
        commands = self.commands()
        self.assertEqual([word for word in commands.split() if word.startswith("postgresql")], ["postgresql-15"])
        self.assertIn("<POSTGRESQL=14 15 17 18>", commands)
        self.assertIn(" bookworm ", commands)

    def test_only_debian_12_can_build_the_image(self) -> None:
        for system, version, code in [("debian", "12", 0), ("debian", "13", 3), ("ubuntu", "24.04", 3)]:
            release = self.enterContext(tempfile.NamedTemporaryFile("w"))
            print(f'PRETTY_NAME="Linux {version}"\nVERSION_ID="{version}"\nID={system}', file=release, flush=True)
            command = [ROOT / "Modules/Server/Container/check-host.sh", release.name]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual((done.returncode, f"runs Linux {version}." in done.stderr), (code, code != 0))

    def test_versions_and_packages_can_be_chosen(self) -> None:
        commands = self.commands(IMAGE_POSTGRESQL="16 17", IMAGE_PACKAGES="jq less")
        for expected in (" postgresql-16 jq less ", "<POSTGRESQL=16 17>", "<PACKAGES=jq less>"):
            self.assertIn(expected, commands)


class RelayTests(unittest.TestCase):
    def test_a_change_that_the_api_shows_late_is_followed(self) -> None:
        api = mock.Mock()
        system = {"run": lambda *_: "[]", "DIRECTORY": mock.MagicMock(), "subprocess": mock.Mock()}
        with mock.patch.multiple(relays, **system), mock.patch("time.monotonic") as clock:
            subject = relays.Relays(api)
            for second in range(100):
                cluster = f"<c><Port>5432</Port><Endpoint>{'old' if second < 10 else 'new'}</Endpoint></c>"
                clock.return_value, api.describe.return_value = second, [ElementTree.fromstring(cluster)]
                subject.update()
                if second >= 20:
                    self.assertEqual(subject.targets, {5432: "new"})
        self.assertLess(api.describe.call_count, 10)


if __name__ == "__main__":
    unittest.main(buffer=True)
