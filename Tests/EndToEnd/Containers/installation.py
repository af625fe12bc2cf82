"""A release of the chart in a namespace of its own, and a pod from which clients use it."""

import base64
import contextlib
import json
import os
import secrets
import subprocess
import time
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
from sandbox import IMAGE, ROOT, attempt, run, work
from support.checks import equal
from support.credentials import REGION
from support.ledger import StreamLedger
from support.login import POSTGRESQL, Login
from support.waiting import TIMEOUT, wait_until

TOFU = Path(os.environ.get("BOREALIS_TOFU") or ROOT / ".build-tofu").resolve()
Object = dict[str, Any]


@dataclass(frozen=True)
class PodLogin(Login):
    """A login whose clients run in a pod, and verify the name of the endpoint."""

    process: int = 0

    def command(self) -> list[str]:
        # The start of `kubectl exec` would count as part of each pause.
        inside = ["nsenter", "--target", str(self.process), "--net", "--mount", "env"]
        if self.engine == POSTGRESQL:
            target = f"host={self.host} port={self.port} user={self.user} dbname={self.database} connect_timeout=10"
            target += " sslmode=verify-full sslrootcert=/api/database-ca.crt"
            # The newest psql finds its libraries through /proc/self, which a process from outside the pod lacks.
            psql = "/usr/lib/postgresql/15/bin/psql"
            return [*inside, f"PGPASSWORD={self.password}", psql, "-XAtqw", "-v", "ON_ERROR_STOP=1", target]
        client = ["mariadb", "--no-defaults", "-BNn", "--skip-reconnect", "--connect-timeout=10"]
        client += ["--ssl-ca=/api/database-ca.crt", "--ssl-verify-server-cert", f"-h{self.host}", f"-P{self.port}"]
        return [*inside, f"MYSQL_PWD={self.password}", *client, f"-u{self.user}", self.database]

    def attempt(self, statement: str, options: str = "") -> subprocess.CompletedProcess[str]:
        return attempt(*self.command(), text=statement)


class PodLedger(StreamLedger):
    login: PodLogin

    def client(self) -> subprocess.Popen[bytes]:
        with (work() / "logs/ledger.log").open("a") as log:
            print(time.strftime("%X"), "connecting to", self.login.host, file=log, flush=True)
            return subprocess.Popen(self.login.command(), 0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)


class Installation:
    def __init__(self, _: str) -> None:
        self.namespace = f"test-{secrets.token_hex(2)}"
        self.values: Object = {"image": IMAGE, "imagePullPolicy": "Never", "backup": {"claim": "backups"}}
        self.values["resources"] = {"requests": {"cpu": "350m", "memory": "1Gi"}, "limits": {"memory": "4Gi"}}
        self.values["clusters"] = {"shop": {}}
        self.ledgers: list[PodLedger] = []

    def __enter__(self) -> "Installation":
        self.kubectl("create", "namespace", self.namespace)
        for number, mode in enumerate(["ReadWriteMany"] + 8 * ["ReadWriteOnce"]):
            name = f"{self.namespace}-{number}"
            folder = {"path": str(work() / name), "type": "DirectoryOrCreate"}
            self.create("PersistentVolume", name, capacity={"storage": "100Gi"}, accessModes=[mode], hostPath=folder)
        size = {"requests": {"storage": "1Gi"}}
        self.create("PersistentVolumeClaim", "backups", accessModes=["ReadWriteMany"], resources=size)
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure is None:
            self.kubectl("delete", "statefulset/rds", "pod/client", "--cascade=foreground", "--ignore-not-found")
            self.kubectl("delete", "namespace", self.namespace, "--wait=false")
            return
        print(self.kubectl("get", "pods,services", "--output=wide"))
        (work() / "logs/events.log").write_text(self.kubectl("events"))
        for path in work().glob("test-*/rds/hosts/*/*.log"):
            (work() / "logs" / f"{path.parent.name}-{path.name}").write_bytes(path.read_bytes())

    def kubectl(self, *arguments: object, text: str = "") -> str:
        return run("kubectl", "--namespace", self.namespace, *arguments, text=text)

    def get(self, *what: str) -> Object:
        return json.loads(self.kubectl("get", *what, "--ignore-not-found", "--output=json") or "{}")

    def names(self, kind: str) -> set[str]:
        return {one["metadata"]["name"] for one in self.get(kind).get("items", [])}

    def create(self, kind: str, name: str, **spec: object) -> None:
        manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.kubectl("create", "--filename=-", text=json.dumps(manifest))

    def secret(self, name: str) -> dict[str, str]:
        found = wait_until(f"the Secret {name} exists", lambda: self.get("secret", name), 2)
        return {key: base64.b64decode(value).decode() for key, value in found["data"].items()}

    def process(self, pod: str) -> int:
        """Returns the first process of a pod's container."""
        container = self.get("pod", pod)["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
        tasks = run("ctr", "--namespace", "k8s.io", "tasks", "list").split()
        return int(tasks[tasks.index(container) + 1])

    def helm(self, **values: object) -> subprocess.CompletedProcess[str]:
        command = ["helm", "upgrade", "--install", "rds", ROOT / "Modules/Server/Chart", "--namespace", self.namespace]
        return attempt(*command, "--values=-", text=json.dumps(self.values | values))

    def upgrade(self, **values: object) -> None:
        self.values |= values
        done = self.helm()
        equal((done.returncode, done.stderr if done.returncode else ""), (0, ""))
        self.settle()

    def install(self, **values: object) -> None:
        """Installs the chart, and starts the pod of the clients."""
        began = time.monotonic()
        self.upgrade(**values)
        self.secret("rds--api")
        print(f"The release was ready after {time.monotonic() - began:.0f} s.")
        volumes = [{"name": "api", "secret": {"secretName": "rds--api"}}]
        volumes.append({"name": "tofu", "hostPath": {"path": str(TOFU)}})
        container: Object = {"name": "client", "image": IMAGE, "imagePullPolicy": "Never", "args": ["sleep", "inf"]}
        container["volumeMounts"] = [{"name": n, "mountPath": f"/{n}", "readOnly": True} for n in ("api", "tofu")]
        container["envFrom"] = [{"secretRef": {"name": "rds--api"}}]
        container["env"] = [{"name": "AWS_CA_BUNDLE", "value": "/api/ca.crt"}]
        self.create("Pod", "client", containers=[container], volumes=volumes)
        self.kubectl("wait", "--for=condition=Ready", "pod/client", f"--timeout={TIMEOUT}s")

    def status(self) -> Object:
        command = ["borealis", "machine", "list", "/var/lib/borealis/rds", "--json"]
        return json.loads(self.kubectl("exec", "service/rds", "--", *command))

    def settle(self) -> None:
        """Waits until exactly the wanted pods are current and ready, and every cluster has all its copies."""

        def is_settled() -> bool:
            found, *pods = self.get("statefulsets,pods", "--selector=app.kubernetes.io/component=machine")["items"]
            for pod in pods:
                self.keep_log(pod)
            status, count = found["status"], self.values.get("replicas", 3)
            counts = {len(pods), *(status.get(name) for name in ("updatedReplicas", "availableReplicas"))}
            return status.get("observedGeneration") == found["metadata"]["generation"] and counts == {count}

        wait_until("the pods are ready", is_settled, 3)
        wait_until("every cluster has all its copies", lambda: not self.status()["degraded"], 3)

    def keep_log(self, pod: Object) -> None:
        """Links a pod's log files, which the kubelet deletes with the pod."""
        for path in work().glob(f"logs/pods/*_{pod['metadata']['uid']}/*/*.log"):
            with contextlib.suppress(FileExistsError, FileNotFoundError):
                os.link(path, work() / "logs" / f"{path.parents[1].name}-{path.name}")

    def rds(self) -> Any:
        secret = self.secret("rds--api")
        keys = {name.lower(): secret[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
        # The node does not use the cluster's DNS. OpenTofu verifies the certificate, from a pod.
        address = self.get("service", "rds")["spec"]["clusterIP"]
        warnings.filterwarnings("ignore", "Unverified HTTPS")
        return boto3.client("rds", REGION, endpoint_url=f"https://{address}:7480", verify=False, **keys)

    def login(self, cluster: str) -> PodLogin:
        """Returns the login in a declared cluster's Secret, once all instances are available."""
        found, rds = self.secret(f"rds-{cluster}"), self.rds()

        def states() -> set[str]:
            return {one["DBInstanceStatus"] for one in rds.describe_db_instances()["DBInstances"]}

        wait_until("all instances are available", lambda: states() == {"available"}, 2)
        account = (found[key] for key in ("username", "password", "database"))
        login = PodLogin(found["engine"], found["host"], int(found["port"]), *account, self.process("client"))
        login.sees("SELECT 1", "1")
        return login

    @contextlib.contextmanager
    def writing(self, step: str) -> Iterator[None]:
        """Writes to every declared cluster during a step, and checks that no acknowledged row is missing."""
        ledgers = [PodLedger(self.login(name), 0.1) for name in self.values["clusters"]]
        self.ledgers += ledgers
        for ledger in ledgers:
            ledger.measure_pause()
        began = time.monotonic()
        yield
        self.settle()
        pauses = ", ".join(f"{ledger.measure_pause()} s for {ledger.login.database}" for ledger in ledgers)
        for ledger in ledgers:
            ledger.end(TIMEOUT)
        self.verify()
        count = sum(len(ledger.acknowledged) for ledger in ledgers)
        print(f"{step} took {time.monotonic() - began:.0f} s and kept {count} commits. The longest pause was {pauses}.")

    def verify(self) -> None:
        for ledger in self.ledgers:
            ledger.verify()
