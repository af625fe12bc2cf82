#!/usr/bin/env python3
"""pods.py BINARY [SCENARIO...]: runs the chart's entry point on three machines, without Kubernetes; needs root.

The API server is a mock, and the scenarios act as the kubelet and as the controller of the StatefulSet.
"""

import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from pathlib import Path

from mock_kubernetes import CORE, Kubernetes
from support.checks import contains, equal, expect
from support.ledger import ledgers, report
from support.login import Login
from support.machines import CLIENT, Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.service import take_snapshot
from support.system import run
from support.waiting import TIMEOUT, wait_until


class Pod(Machine):
    fleet: "Pods"

    def __init__(self, fleet: "Pods", name: str) -> None:
        super().__init__(fleet, name)
        self.pod = f"rds-{'abc'.index(name)}"
        self.path, self.log = f"{CORE}/pods/{self.pod}", fleet.work / f"{self.pod}.log"
        self.directory = self.root / "volume/rds"

    def boot(self) -> None:
        """Creates the pod and its container, which has the pod's folders at the same paths as every other one."""
        self.power_on()
        fleet, inside = self.fleet, self.fleet.container
        run(*self.command("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", inside))
        shutil.rmtree(self.root / "runtime", ignore_errors=True)
        mounts = {"volume": self.root / "volume", "runtime": self.root / "runtime"}
        for name, source in (mounts | ({"backups": fleet.work / "claim"} if fleet.has_claim else {})).items():
            source.mkdir(exist_ok=True)
            run(*self.command("mount", "--mkdir", "--bind", source, inside / name))
        metadata = {"name": self.pod, "labels": {}, "resourceVersion": "1"}
        with fleet.api.lock:
            fleet.api.objects[self.path] = {"metadata": metadata, "status": {"podIP": self.address}}
        variables = {"POD_NAME": self.pod, "NODE_NAME": self.name, "PATH": f"{fleet.work}/bin:{os.environ['PATH']}"}
        variables |= {"KUBERNETES_SERVICE_HOST": CLIENT, "KUBERNETES_SERVICE_PORT": str(fleet.api.server_port)}
        variables |= {"HOME": str(fleet.work), "AWS_EC2_METADATA_DISABLED": "true"}
        command = self.command(sys.executable, "-Bu", Path(__file__).resolve().with_name("pod_launcher.py"), inside)
        command += [f"--key=orders=file:{fleet.work}/orders.key"] * fleet.has_named_key
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, env=variables, stdout=log, stderr=log, start_new_session=True)

    def is_ready(self) -> bool:
        return (self.root / "runtime/ready").exists()

    def await_log(self, text: str) -> None:
        wait_until(f"{self.pod} logs '{text}'", lambda: text in self.log.read_text())

    def delete(self) -> None:
        self.fleet.route(avoiding=self.name)
        with self.fleet.api.lock:
            metadata = self.fleet.api.objects[self.path]["metadata"]
            metadata |= {"deletionTimestamp": "now", "deletionGracePeriodSeconds": 600}
        (entry_point,) = (pid for pid, words in self.processes().items() if "-Bu" in words)
        os.kill(entry_point, signal.SIGTERM)

    def await_end(self) -> None:
        equal(self.process.wait(TIMEOUT), 0)
        with self.fleet.api.lock:
            del self.fleet.api.objects[self.path]
        self.lose()

    def replace(self) -> None:
        self.delete()
        self.await_end()
        self.boot()


class Pods(Fleet):
    def __enter__(self) -> "Pods":
        self.container, self.has_claim, account = self.work / "pod", True, self.work / "account"
        for folder in (self.container, account, self.work / "bin"):
            folder.mkdir()
        (self.work / "bin/borealis").symlink_to(self.binary)
        self.has_named_key = True
        run(self.binary, "key", "create", self.work / "orders.key")
        (account / "namespace").write_text("db")
        (account / "token").write_text("dummy")
        files = ["-keyout", account / "key", "-out", account / "ca.crt", "-addext", f"subjectAltName=IP:{CLIENT}"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=kubernetes", *files)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(account / "ca.crt", account / "key")
        self.api = Kubernetes(CLIENT)
        self.api.socket = tls.wrap_socket(self.api.socket, server_side=True, do_handshake_on_connect=False)
        self.api.objects["/apis/apps/v1/namespaces/db/statefulsets/rds"] = {"metadata": {}, "spec": {"replicas": 3}}
        self.api.objects |= {f"/api/v1/nodes/{name}": {"metadata": {"name": name}} for name in "abc"}
        self.settings = {"key": "", "backup": f"{self.container}/backups/rds", "endpointNetwork": self.endpoints}
        self.settings |= {"clusterDomain": "test", "zoneLabel": "zone", "clusters": {}, "allowedNetworks": [CLIENT]}
        self.declare()
        self.pods = [Pod(self, name) for name in "abc"]
        self.machines, self.is_running = {pod.name: pod for pod in self.pods}, True
        (self.work / "hosts").touch()
        run("mount", "--bind", self.work / "hosts", "/etc/hosts")
        self.write_hosts()
        for task in (self.api.serve_forever, self.report_readiness):
            threading.Thread(target=task, daemon=True).start()
        try:
            for pod in self.pods:
                pod.boot()
            wait_until("all pods are ready", lambda: all(pod.is_ready() for pod in self.pods))
            wait_until("the values are applied", lambda: f"{CORE}/secrets/rds--api" in self.api.objects)
            shutil.copy(self.pods[0].root / "runtime/api-ca.crt", self.work / "api.crt")
            os.environ["AWS_CA_BUNDLE"] = str(self.work / "api.crt")
            self.log_in()
        except BaseException as error:
            self.__exit__(error)
            raise
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.is_running = False
        self.api.shutdown()
        self.api.server_close()
        for path in sorted(self.work.glob("rds-?.log")) if failure else []:
            print(f"{path.name}:\n{path.read_text()[-3000:]}", file=sys.stderr)
        super().__exit__(failure)

    def report_readiness(self) -> None:
        while self.is_running:
            with self.api.lock:
                for pod in (one for one in self.pods if one.path in self.api.objects):
                    condition = {"type": "Ready", "status": str(pod.is_ready())}
                    self.api.objects[pod.path]["status"]["conditions"] = [condition]
            time.sleep(0.2)

    def declare(self, **values: str) -> None:
        self.settings |= values
        data = {"settings.json": json.dumps(self.settings)}
        with self.api.lock:
            self.api.objects[f"{CORE}/configmaps/rds"] = {"metadata": {"uid": "1"}, "data": data}

    def roll_out(self) -> None:
        for pod in reversed(self.pods):
            pod.replace()
            wait_until(f"{pod.pod} is ready", pod.is_ready)

    def write_hosts(self) -> None:
        """Gives the names that the DNS of Kubernetes would resolve."""
        lines = ["127.0.0.1 localhost", f"{self.addresses[self.front]} rds.db.svc"]
        lines += [f"{pod.address} {pod.pod}.rds--pods.db.svc.test" for pod in self.pods]
        endpoints = self.machines[self.front].root / "runtime/hosts"
        text = "\n".join(lines) + "\n" + (endpoints.read_text() if endpoints.exists() else "")
        # The file is never empty, because the pods read it at any time.
        with (self.work / "hosts").open("r+") as file:
            file.write(text.ljust(4096) + "\n")

    def route(self, avoiding: str = "") -> None:
        super().route(avoiding)
        self.write_hosts()
        self.endpoint, self.directory = "https://rds.db.svc:7480", self.container / "volume/rds"
        self.rds = self.client("rds") if hasattr(self, "key") else None

    def connect(self, name: str) -> Login:
        self.wait(name)
        self.route()
        return self.login(name)

    def check(self) -> str:
        command = self.machines[self.front].command(self.binary, "check", self.directory, "--min-free=1GB")
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def disruptions(fleet: Pods) -> None:
    """Neither a rollback during a catch-up nor a drain beside a failed disk stops a second zone."""
    fleet.create("shop")
    first, second, third = fleet.pods

    def expect_delay() -> None:
        third.delete()
        third.await_log("delays its stop")
        for _ in range(10):
            running[0].advance()
            time.sleep(1)
        expect("this machine stops" not in third.log.read_text(), "a second zone has stopped")

    fleet.front = first.name
    with ledgers(fleet.connect("shop")) as running:
        second.delete()
        second.await_end()
        second.boot()
        chain = "chain input { type filter hook input priority 0; tcp dport 20000-27999 drop; };"
        run(*second.command("nft", f"table ip slow {{ {chain} }}"))
        second.await_log("these clusters lack a copy")
        expect_delay()
        run(*second.command("nft", "delete table ip slow"))
        third.await_end()
        third.boot()
        wait_until("all pods are ready", lambda: all(pod.is_ready() for pod in fleet.pods))
        report("rollback during a catch-up", running)

        run(*second.command("mount", "--rbind", "-o", "ro", fleet.directory, fleet.directory))
        wait_until("the pod with the failed disk is not ready", lambda: not second.is_ready())
        equal([first.is_ready(), third.is_ready()], [True, True])
        expect_delay()
        run(*second.command("umount", "--lazy", fleet.directory))
        wait_until("the repaired pod is ready", second.is_ready)
        third.await_end()
        report("deletion beside a failed disk", running)


def values(fleet: Pods) -> None:
    """A key and a destination change and return, and the pod of a change that cannot work halts the rollout."""
    fleet.create("shop", StorageEncrypted=True)
    fleet.create("orders", instances=0, KmsKeyId="alias/orders")
    fleet.connect("shop").sql("CREATE TABLE t AS SELECT 7 AS n")
    take_snapshot(fleet, "shop", "early")
    first, last, key = dict(fleet.settings), fleet.pods[-1], fleet.work / "new.key"

    fleet.declare(key=f"file:{key}", backup=f"{fleet.work}/bucket")
    last.replace()
    last.await_log("cannot be ready: key stays")
    fleet.wait_for_copies()
    expect(not last.is_ready(), "the rollout continues with a key that does not exist")
    run(fleet.binary, "key", "create", key)
    fleet.roll_out()
    settle(fleet)
    wait_until("the check names the claim", lambda: f"orders stay in {first['backup']}" in fleet.check(), 2)
    restore = {"DBClusterIdentifier": "copy", "SnapshotIdentifier": "early", "Engine": "aurora-postgresql"}
    fleet.rds.restore_db_cluster_from_snapshot(**restore)
    fleet.add_instance("copy", "copy-1")
    equal(fleet.connect("copy").sql("SELECT n FROM t"), "7")
    fleet.delete("copy")

    fleet.has_claim = False
    last.replace()
    last.await_log("set backup.claim")
    expect(not last.is_ready(), "the rollout continues without the claim")
    contains(run(*last.command("stat", "--format=%F", fleet.container / "backups")), "file")

    fleet.has_claim, fleet.has_named_key = True, False
    last.replace()
    last.await_log("a cluster uses the key named orders")
    expect(not last.is_ready(), "the rollout continues without a named key")

    fleet.has_named_key = True
    fleet.declare(**first)
    fleet.roll_out()
    settle(fleet)
    equal(fleet.connect("shop").sql("SELECT n FROM t"), "7")


if __name__ == "__main__":
    isolate()
    run_scenarios(disruptions, values, setup=Pods)
