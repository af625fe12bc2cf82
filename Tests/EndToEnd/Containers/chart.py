#!/usr/bin/env python3
"""Lints the chart, validates its manifests, and checks the decisions of its pods without a Kubernetes.

Run it with the Python of `Tests/install-dependencies.sh helm`, which is .build-schemas/bin/python3.
"""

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
import pod_values
import relays
from mock_kubernetes import CORE
from pod import disable_group_kill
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
