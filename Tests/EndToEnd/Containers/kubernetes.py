#!/usr/bin/env python3
"""kubernetes.py PACKAGE [SCENARIO...]: runs the chart on a real Kubernetes of one node; needs root."""

import functools
import json
import os
import signal
import socket
import subprocess
import time
from dataclasses import replace

import boto3
from installation import Installation, Object, PodLogin
from sandbox import HERE, IMAGE, ROOT, attempt, build_released_image, enter, run, work
from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL, PASSWORD, POSTGRESQL, USER
from support.scenarios import run_scenarios
from support.waiting import wait_until

STORE = ("10.87.0.1", 9000)
SCRAPE = """
import os, ssl, urllib.request as http
token = {"Authorization": "Bearer " + open("/api/metrics-token").read()}
request = http.Request(os.environ["AWS_ENDPOINT_URL"] + "/metrics", headers=token)
print(http.urlopen(request, context=ssl.create_default_context(cafile="/api/ca.crt")).read().decode())
"""


def pods(release: Installation) -> set[str]:
    return {one["metadata"]["uid"] for one in release.get("pods", "rds-0", "rds-1", "rds-2")["items"]}


def machines(release: Installation) -> dict[str, int]:
    """Returns the number of volumes on each machine."""
    return {one["record"]["name"]: one["volumes"] for one in release.status()["machines"]}


def pod_of_writer(release: Installation) -> str:
    """Finds the pod that has the server process of a new connection to the writer."""
    login = release.login("shop")
    with subprocess.Popen(login.command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        print("BEGIN; SELECT pg_backend_pid();", file=client.stdin, flush=True)
        title = f"cat /proc/{int(client.stdout.readline())}/cmdline || true"
        (pod,) = (
            one
            for one in machines(release)
            if "in transaction" in release.kubectl("exec", one, "--", "sh", "-c", title)
        )
    return pod


def access(release: Installation) -> None:
    """The Secrets, the security group and declared clusters follow the values without a restart."""
    release.install()
    login, rds, first = release.login("shop"), release.rds(), pods(release)

    def is_reader(key: str) -> str:
        uri = release.secret("rds-shop")[key]
        return release.kubectl("exec", "client", "--", "psql", uri, "-Atc", "SELECT pg_is_in_recovery()")

    equal([is_reader("uri"), is_reader("reader-uri")], ["f", "t"])
    expect('"shop"' in release.kubectl("exec", "client", "--", "python3", "-c", SCRAPE), "shop has no metrics")
    rds.modify_db_cluster(DBClusterIdentifier="shop", RotateMasterUserPassword=True, ApplyImmediately=True)
    wait_until("the Secret has the new password", lambda: release.secret("rds-shop")["password"] != login.password, 2)
    login = release.login("shop")

    address = release.get("pod", "client")["status"]["podIP"]
    release.upgrade(allowedNetworks=[])
    psql = [
        "kubectl",
        "--namespace",
        release.namespace,
        "exec",
        "client",
        "--",
        "psql",
        release.secret("rds-shop")["uri"],
    ]
    wait_until("the client is refused", lambda: f"{address} is not in" in attempt(*psql).stderr, 1)
    release.upgrade(allowedNetworks=[f"{address}/32"], clusters={"shop": {}, "blog": {"engine": MYSQL, "instances": 1}})
    equal(release.login("blog").sql("SELECT database()"), "blog")
    release.kubectl("delete", "service", "rds-shop")
    login.sees("SELECT 1", "1")

    rds.modify_db_cluster(DBClusterIdentifier="shop", NewDBClusterIdentifier="store", ApplyImmediately=True)
    replace(login, host=login.host.replace("shop", "store")).sees("SELECT 1", "1")
    # The Secret returns in the same pass that would create `shop` again.
    for _ in range(2):
        release.kubectl("delete", "secret", "rds-blog")
        release.secret("rds-blog")
    equal({one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]}, {"blog", "store"})
    expect("rds-shop" not in release.names("services"), "the former name still has a Service")
    expect("cannot be changed" in release.helm(endpointNetwork="10.200.0.0/16").stderr, "the network was changed")
    equal(pods(release), first)


def failures(release: Installation) -> None:
    release.install()
    keys = release.secret("rds--keys")
    release.kubectl("delete", "secret", "rds--keys", "--wait=false")
    equal(release.secret("rds--keys"), keys)
    pod = pod_of_writer(release)
    with release.writing("Killing the writer's pod"):
        os.kill(release.process(pod), signal.SIGKILL)
        wait_until("it restarts", lambda: release.get("pod", pod)["status"]["containerStatuses"][0]["restartCount"], 2)
    pod = pod_of_writer(release)
    volume = release.get("pvc", f"data-{pod}")["spec"]["volumeName"]
    with release.writing("Deleting the writer's pod with its volume"):
        process = release.process(pod)
        release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
        os.kill(process, signal.SIGKILL)
        release.kubectl("delete", "pod", pod, "--now")
    expect(release.get("pvc", f"data-{pod}")["spec"]["volumeName"] != volume, "the pod has kept its volume")
    with release.writing("Deleting all pods at once"):
        release.kubectl("delete", "pods", "rds-0", "rds-1", "rds-2")


def dead_node(release: Installation) -> None:
    """A silent pod whose kubelet is stopped leaves the Services within 15 s, and returns with the kubelet."""
    release.install()
    pod, kubelet = pod_of_writer(release), int((work() / "kubernetes/kubelet.pid").read_text())
    nft = ["nsenter", "--net", "--target", release.process(pod), "nft", "--file", "-"]
    chains = [f"chain {hook} {{ type filter hook {hook} priority 0; policy drop; }};" for hook in ("input", "output")]

    def targets() -> set[str]:
        slices = release.get("endpointslices", "--selector=kubernetes.io/service-name in (rds,rds-shop)")["items"]
        return {one["targetRef"]["name"] for part in slices for one in part["endpoints"] if one["conditions"]["ready"]}

    others = targets() - {pod}
    with release.writing("Losing the writer's node"):
        os.kill(kubelet, signal.SIGSTOP)
        try:
            run(*nft, text=f"table ip outage {{ {' '.join(chains)} }}\n")
            began = time.monotonic()
            wait_until("only the other pods get connections", lambda: targets() == others, 0.5)
            seconds = time.monotonic() - began
            run(*nft, text="delete table ip outage\n")
        finally:
            os.kill(kubelet, signal.SIGCONT)
        print(f"The pod left the Services after {seconds:.0f} s.")
        expect(seconds < 15, "the pod got connections for more than 15 s")
        wait_until("the pod gets connections again", lambda: pod in targets(), 1)


def drain(release: Installation) -> None:
    """The pod of a drained node waits for it. The three nodes have no kubelet, so the pods are only scheduled."""
    nodes = {"node2", "node3", "node4"}
    for node in nodes:
        release.create("Node", node)
        release.kubectl("label", "node", node, "pool=drain", f"kubernetes.io/hostname={node}")
        status = {"status": {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "10"}}}
        release.kubectl("patch", "node", node, "--subresource=status", "--patch", json.dumps(status))
    tolerations = [{"key": f"node.kubernetes.io/{name}", "operator": "Exists"} for name in ("not-ready", "unreachable")]
    done = release.helm(nodeSelector={"pool": "drain"}, tolerations=tolerations)
    expect(done.returncode == 0, done.stderr)

    def placement() -> set[str]:
        """Returns the node of each pod, or the scheduler's reason why it has none."""
        found = [one for one in release.get("pods").get("items", []) if one["status"].get("conditions")]
        return {one["spec"].get("nodeName") or one["status"]["conditions"][0]["reason"] for one in found}

    wait_until("each node has a pod", lambda: placement() == nodes, 1)
    for node in nodes:
        release.kubectl("cordon", node)
        release.kubectl("delete", "pods", f"--field-selector=spec.nodeName={node}", "--force", "--wait=false")
        wait_until("the pod waits", lambda: "Unschedulable" in placement(), 1)
        equal(placement(), nodes - {node} | {"Unschedulable"})
        release.kubectl("uncordon", node)
        wait_until("each node has a pod again", lambda: placement() == nodes, 1)
    release.kubectl("delete", "statefulset/rds")
    release.kubectl("delete", "pods", "--all", "--force")
    release.kubectl("delete", "nodes", *nodes)


def upgrade(release: Installation) -> None:
    release.install(clusters={"shop": {}, "blog": {"engine": MYSQL}})
    first = pods(release)
    with release.writing("Upgrading all pods"):
        release.upgrade(options=["--storage-limit=50GiB"])
    equal(pods(release) & first, set())


def rollback(release: Installation) -> None:
    """A rollback deletes rds-2 while rds-1 catches up, and rds-2 keeps running until that has ended."""
    release.install()

    def pod(name: str) -> Object:
        return release.get("pod", name)

    def running_successor() -> bool:
        found = pod("rds-1")
        states = found.get("status", {}).get("containerStatuses", [{}])[0].get("state", {})
        return "running" in states and found["metadata"]["uid"] != first

    first = pod("rds-1")["metadata"]["uid"]
    with release.writing("Rolling back during a catch-up"):
        done = release.helm(options=["--storage-limit=50GiB"])
        expect(done.returncode == 0, done.stderr)
        wait_until("the upgrade has replaced rds-1", running_successor, 0.2)
        # The storage nodes get no packets, so the catch-up lasts for as long as this rule does.
        nft = ["nsenter", "--net", "--target", release.process("rds-1"), "nft", "--file", "-"]
        chain = "chain input { type filter hook input priority 0; tcp dport 20000-27999 drop; };"
        run(*nft, text=f"table ip slow {{ {chain} }}\n")
        waiting = pod("rds-2")["metadata"]["uid"]
        run("helm", "rollback", "rds", "--namespace", release.namespace)
        wait_until("rds-2 waits", lambda: "delays its stop" in release.kubectl("logs", "rds-2"), 2)
        for _ in range(20):
            release.ledgers[-1].advance()
            time.sleep(1)
        equal(pod("rds-2")["metadata"]["uid"], waiting)
        expect("this machine stops" not in release.kubectl("logs", "rds-2"), "a second zone has stopped")
        run(*nft, text="delete table ip slow\n")
    equal([pod(f"rds-{number}")["spec"]["containers"][0]["args"] for number in range(3)], 3 * [["pod"]])


def changed_values(release: Installation) -> None:
    """A key in the mounted Secret replaces the default one, and a bucket replaces the claim for new clusters."""
    variables = [f"--from-literal={name}={value}" for name, value in object_store().items()]
    release.kubectl("create", "secret", "generic", "bucket", *variables)
    release.kubectl("create", "secret", "generic", "files", f"--from-literal=new.key={os.urandom(32).hex()}")
    release.install(environmentSecret="bucket", mountedSecret="files")
    bucket = {"destination": "s3://backups/changed"}
    expect("keep it as backup.claim" in release.helm(backup=bucket).stderr, "the claim was unmounted")
    with release.writing("Changing the key and the destination"):
        release.upgrade(backup=release.values["backup"] | bucket, key="file:/etc/borealis/secret/new.key")
    check = ["kubectl", "--namespace", release.namespace, "exec", "rds-0", "--", "borealis", "check"]
    check += ["/var/lib/borealis/rds", "--min-free=1GB"]
    wait_until("the check names the claim", lambda: "shop stay in /backups/rds" in attempt(*check).stdout, 3)

    release.kubectl("patch", "secret", "files", "--patch", json.dumps({"stringData": {"token": "renewed"}}))
    listing = ["exec", "rds-0", "--", "ls", "/etc/borealis/secret"]
    wait_until("the pod has the new entry", lambda: "token" in release.kubectl(*listing), 3)
    current = pods(release)
    expect("--cascade=orphan" in release.helm(storage={"size": "200Gi"}).stderr, "the claim template was changed")
    release.kubectl("delete", "statefulset", "rds", "--cascade=orphan")
    release.upgrade(storage={"size": "200Gi"})
    equal(pods(release), current)


def earlier_image(release: Installation) -> None:
    """A service of the 0.5.0 image keeps PostgreSQL 15 as its default, also on a pod that has lost its volume."""
    released, archive = build_released_image(), work() / "released.tar"
    run("podman", "save", "--output", archive, released)
    run("ctr", "--namespace", "k8s.io", "images", "import", archive)
    release.install(image=released)
    with release.writing("Upgrading from the image of 0.5.0"):
        release.upgrade(
            image=IMAGE, clusters={"shop": {}, "blog": {"instances": 1, "settings": {"EngineVersion": "18"}}}
        )
    major = "SELECT current_setting('server_version_num')::int / 10000"
    equal([release.login(name).sql(major) for name in ("shop", "blog")], ["15", "18"])
    release.kubectl("delete", "pvc", "data-rds-0", "--wait=false")
    release.kubectl("delete", "pod", "rds-0")
    release.settle()
    for pod in machines(release):
        expect(
            "(PostgreSQL) 15." in release.kubectl("exec", pod, "--", "pg_dump", "--version"), f"{pod} has forgotten 15"
        )
    (default,) = release.rds().describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"]
    equal(default["MajorEngineVersion"], "15")


def resize(release: Installation) -> None:
    release.install()
    with release.writing("Growing to four pods"):
        release.upgrade(replicas=4)
    release.upgrade(clusters={"shop": {}, "blog": {}})
    with release.writing("Shrinking to three pods"):
        equal(machines(release)["rds-3"], 1)
        release.upgrade(replicas=3)
    equal(machines(release), {"rds-0": 2, "rds-1": 2, "rds-2": 2})
    with release.writing("Growing to five pods, one of them with its former volume"):
        release.upgrade(replicas=5)
    equal(len(machines(release)), 5)
    expect("one at a time" in release.helm(replicas=3).stderr, "two pods were removed at once")


@functools.cache
def object_store() -> dict[str, str]:
    """Starts MinIO once, which ends with the sandbox, and returns the variables of its clients."""
    key, secret, address = "borealis-test", "secret-of-the-test", f"{STORE[0]}:{STORE[1]}"
    settings = {"MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    with (work() / "logs/minio.log").open("w") as log:
        command = ["minio", "server", work() / "minio", "--address", address]
        subprocess.Popen(command, env=os.environ | settings, stdout=log, stderr=log)
    wait_until("MinIO listens", lambda: socket.socket().connect_ex(STORE) == 0)
    keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    boto3.client("s3", REGION, endpoint_url=f"http://{address}", **keys).create_bucket(Bucket="backups")
    variables = {"AWS_ENDPOINT_URL": f"http://{address}", "AWS_REGION": REGION, "AWS_EC2_METADATA_DISABLED": "true"}
    return variables | {name.upper(): value for name, value in keys.items()}


def rebuild(release: Installation) -> None:
    """The bucket and the saved Secret bring back the clusters with their names, passwords and certificates."""
    variables = [f"--from-literal={name}={value}" for name, value in object_store().items()]
    release.kubectl("create", "secret", "generic", "bucket", *variables)
    release.install(backup={"destination": "s3://backups/rds"}, environmentSecret="bucket")
    with release.writing("Writing before the uninstallation"):
        time.sleep(5)

    def secrets() -> list[dict[str, str]]:
        # The token for the metrics is not part of the backup.
        return [release.secret(name) | {"metrics-token": ""} for name in ("rds-shop", "rds--api")]

    before = secrets()
    saved = release.kubectl("get", "secret", "rds--keys", "--output=yaml")
    run("helm", "uninstall", "rds", "--namespace", release.namespace)
    wait_until(
        "the release is gone", lambda: release.names("pods,services,secrets") == {"client", "bucket", "rds--keys"}, 2
    )
    release.kubectl("delete", "secret/rds--keys", *(f"pvc/data-rds-{number}" for number in range(3)))
    release.kubectl("create", "--filename=-", text=saved)
    began = time.monotonic()
    release.upgrade()
    release.login("shop")
    print(f"The release was rebuilt in {time.monotonic() - began:.0f} s.")
    release.verify()
    equal(secrets(), before)


def opentofu(release: Installation) -> None:
    release.install(clusters={})
    provider = (ROOT / "Examples/Terraform/main.tf").read_text().partition("\nresource ")[0]
    release.kubectl(
        "exec", "-i", "client", "--", "tee", "/srv/main.tf", text=provider + (HERE / "cluster.tf").read_text()
    )
    values = {"endpoint": release.secret("rds--api")["AWS_ENDPOINT_URL"], "password": PASSWORD, "port": 5433}
    variables = ["CHECKPOINT_DISABLE=1", *(f"TF_VAR_{name}={value}" for name, value in values.items())]

    def tofu(*arguments: str) -> str:
        return release.kubectl("exec", "client", "--", "env", *variables, "/tofu/bin/tofu", "-chdir=/srv", *arguments)

    tofu("init", "-plugin-dir=/tofu/plugins")
    tofu("apply", "-auto-approve")
    tofu("plan", "-detailed-exitcode")
    hosts = json.loads(tofu("output", "-json", "endpoints"))
    equal(hosts, [f"rds-orders{suffix}.{release.namespace}.svc" for suffix in ("", "--ro", "-1--instance")])
    for host in hosts:
        PodLogin(POSTGRESQL, host, 5433, USER, PASSWORD, "orders", release.process("client")).sees("SELECT 1", "1")
    tofu("destroy", "-auto-approve")
    wait_until("the Services are gone", lambda: release.names("services") == {"rds", "rds--pods"}, 2)


if __name__ == "__main__":
    enter()
    subprocess.run([HERE / "start-kubernetes.sh"], stdout=subprocess.DEVNULL, check=True)
    run_scenarios(
        *(access, failures, dead_node, drain, upgrade, rollback, changed_values),
        *(earlier_image, resize, rebuild, opentofu),
        setup=Installation,
    )
