#!/usr/bin/env python3
"""Uses a service of several machines through the RDS API, and loses, replaces and restarts its machines.

No scenario fails for being slow. They print the longest pauses of their clients instead.
"""

import dataclasses
import datetime
import json
import os
import re
import signal
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.checks import equal, expect
from support.credentials import REGION
from support.ledger import ledgers, report
from support.login import DATABASE, MYSQL, PASSWORD, POSTGRESQL, USER, Login
from support.machines import CLIENT, Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.service import refused
from support.system import run
from support.waiting import wait_until

PAUSING = {"ServerlessV2ScalingConfiguration": {"MinCapacity": 0, "MaxCapacity": 1, "SecondsUntilAutoPause": 3}}
# Every local user can read these files, which have no data and no secret.
PUBLIC_FILES = (".crt", ".so", ".record", "/aws-config", "/up.inode", "/up.pid", "/allowed-networks", "/address")
PUBLIC_FILES += ("/user-id", "/.topology", "/usage.json", "/data-mount/collation")


def three_clusters(fleet: Fleet) -> list[Login]:
    """PostgreSQL with a reader, MySQL with a reader, and PostgreSQL alone."""
    first = fleet.create("orders", instances=2, StorageEncrypted=True)
    return [first, fleet.create("shop", MYSQL, instances=2), fleet.create("alone")]


def lost_machine(fleet: Fleet) -> None:
    """The leader's machine and then the two others are lost in turn, the last one with its disk."""
    logins = three_clusters(fleet)
    equal(sorted(set(fleet.hosts())), ["a", "b", "c"])
    with ledgers(*logins) as running:
        first = fleet.leader()
        for number, machine in enumerate([first, *(one for one in fleet.machines.values() if one != first)]):
            tags = {"ResourceName": fleet.cluster("alone")["DBClusterArn"]}
            fleet.rds.add_tags_to_resource(**tags, Tags=[{"Key": "answered", "Value": machine.name}])
            began = time.monotonic()
            machine.lose(with_disk=number == 2)
            equal(fleet.rds.list_tags_for_resource(**tags)["TagList"], [{"Key": "answered", "Value": machine.name}])
            print(f"The API answered {time.monotonic() - began:.1f} s after the loss.")
            report(f"machine {machine.name} lost", running)
            wait_until("the loss is reported", lambda: "lack a copy" in fleet.listing())
            machine.boot()
            settle(fleet)
            report(f"machine {machine.name} back", running)


def lost_requests(fleet: Fleet) -> None:
    """The leader is killed during two requests. The read is answered, and the change has an unknown outcome."""
    leader = fleet.leader()
    fleet.route(avoiding=leader.name)
    login = fleet.create("orders", EnableHttpEndpoint=True)
    secret = fleet.client("secretsmanager").create_secret(
        Name="master", SecretString=json.dumps({"username": USER, "password": PASSWORD})
    )
    call = {"resourceArn": fleet.cluster("orders")["DBClusterArn"], "secretArn": secret["ARN"], "database": DATABASE}
    statement, waiter = fleet.client("rds-data").execute_statement, fleet.rds.get_waiter("db_instance_available")
    with ThreadPoolExecutor() as pool:
        change = pool.submit(refused, "InternalFailure", statement, sql="SELECT pg_sleep(40)", **call)
        login.sees("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1")
        (process,) = (one for one, words in leader.processes().items() if "--lead" in words)
        fleet.add_instance("orders", "orders-2")
        # The leader delays its answer to a waiter until the instance is available.
        read = pool.submit(waiter.wait, DBInstanceIdentifier="orders-2", WaiterConfig={"Delay": 1, "MaxAttempts": 600})
        time.sleep(0.3)
        os.kill(process, signal.SIGKILL)
        read.result()
        expect("Check whether the request has taken effect" in change.result(), change.result())


def maintenance(fleet: Fleet) -> None:
    """Machines are restarted, drained, added and removed under writes."""
    with ledgers(*three_clusters(fleet)) as running:
        for machine in list(fleet.machines.values()):
            fleet.route(avoiding=machine.name)
            machine.stop()
            machine.start()
            wait_until("the machine is back", lambda: "unavailable" not in (fleet.listing() or "unavailable"))
            settle(fleet)
            report(f"machine {machine.name} restarted", running)
        fleet.machine("drain", "b")
        expect("b" not in fleet.hosts(), "a drained machine runs a host")
        fleet.machine("drain", "b", "--cancel")
        report("machine b drained", running)
        fleet.add("d", zone="a")
        fleet.route(avoiding="a")
        fleet.machine("remove", "a")
        equal(list((fleet.machines["a"].directory / "volumes").iterdir()), [])
        fleet.machines["a"].lose(with_disk=True)
        settle(fleet)
        report("machine a removed", running)
        fleet.machines["b"].lose()
        time.sleep(6)
        report("machine b lost afterwards", running)
        fleet.leader()


def pausing(fleet: Fleet, count: int) -> list[Login]:
    def create(number: int) -> Login:
        login = fleet.create(f"idle{number}", [POSTGRESQL, MYSQL][number % 2], **PAUSING)
        login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (7)")
        return login

    with ThreadPoolExecutor(2) as pool:
        logins = list(pool.map(create, range(count)))
    wait_until("no cluster has a process", lambda: not fleet.hosts())
    return logins


def paused(fleet: Fleet) -> None:
    """Paused clusters resume, have snapshots and clones, and survive the loss of two machines in turn."""
    logins = pausing(fleet, 2)
    equal(fleet.cluster("idle0")["Status"], "available")
    for login in logins * 2:
        began = time.monotonic()
        equal(login.sql("SELECT n FROM t"), "7")
        print(f"The first query on {login.engine} took {time.monotonic() - began:.1f} s.")
        wait_until("the cluster has paused again", lambda: not fleet.hosts())
    before = set((fleet.directory / "volumes").iterdir())
    source = {"SourceDBClusterIdentifier": "idle0", "UseLatestRestorableTime": True, "RestoreType": "copy-on-write"}
    fleet.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="clone", **source)
    fleet.wait("clone")
    (volume,) = set((fleet.directory / "volumes").iterdir()) - before
    wait_until("the clone takes little space", lambda: int(run("du", "-sk", volume).split()[0]) < 16 * 1024 // 3)
    equal(fleet.hosts(), [])

    fleet.machines["b"].lose(with_disk=True)
    fleet.machines["b"].boot()
    wait_until("the new disk is noticed", lambda: any("has a new disk" in event for event in fleet.events()))
    fleet.wait_for_copies()
    fleet.add("d", zone="a")
    fleet.machines["a"].lose(with_disk=True)
    wait_until("the loss is reported", lambda: "lack a copy" in fleet.listing())
    fleet.wait_for_copies()
    fleet.machine("remove", "a")
    wait_until("no cluster has a process", lambda: not fleet.hosts())
    fleet.machines["c"].lose(with_disk=True)
    for login in logins:
        equal(login.sql("INSERT INTO t VALUES (8); SELECT sum(n) FROM t"), "15")
    fleet.add_instance("clone", "clone-1")
    fleet.wait("clone")
    equal(fleet.login("clone").sql("SELECT n FROM t"), "7")


def rebuilt(fleet: Fleet) -> None:
    """The backup destination and the keys bring back the clusters with their names and passwords."""
    (idle,) = pausing(fleet, 1)
    logins = [fleet.create("orders", instances=2, StorageEncrypted=True), fleet.create("shop", MYSQL)]
    with ledgers(*logins) as running:
        time.sleep(1)
    for name in ("orders", "shop"):
        fleet.rds.create_db_cluster_snapshot(DBClusterIdentifier=name, DBClusterSnapshotIdentifier=name)
    snapshots = fleet.rds.describe_db_cluster_snapshots
    wait_until("the backups are complete", lambda: "creating" not in str(snapshots()["DBClusterSnapshots"]))
    key, token = fleet.key, (fleet.directory / "metrics-token").read_text().strip()
    earliest = fleet.cluster("orders")["EarliestRestorableTime"]
    for machine in fleet.machines.values():
        machine.lose(with_disk=True)
    began, outage = time.monotonic(), datetime.datetime.now(datetime.UTC)
    for machine in fleet.machines.values():
        machine.boot()
    fleet.log_in()
    equal(fleet.key, key)
    idle.sees("SELECT n FROM t", "7")
    for ledger in running:
        ledger.login.sees("SELECT 1", "1")
        ledger.verify()
    print(f"The service was rebuilt in {time.monotonic() - began:.0f} s.")
    settle(fleet)
    equal(scrape(fleet, token)[0], 200)
    wait_until("the window is whole", lambda: fleet.cluster("orders").get("EarliestRestorableTime") == earliest)
    source = {"SourceDBClusterIdentifier": "orders", "RestoreToTime": outage}
    fleet.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="copy", **source)
    fleet.add_instance("copy", "copy-1")
    fleet.wait("copy")
    running[0].verify(fleet.login("copy"))


def console(fleet: Fleet, call: str, token: str = "", **request: object) -> dict:
    headers = {"Authorization": f"Bearer {token}"}
    post = urllib.request.Request(f"{fleet.endpoint}/console/api/{call}", json.dumps(request).encode(), headers)
    context = ssl.create_default_context(cafile=fleet.work / "api.crt")
    with urllib.request.build_opener(urllib.request.HTTPSHandler(context=context)).open(post) as response:
        return json.load(response)


def scrape(fleet: Fleet, token: str = "") -> tuple[int, str]:
    """The HTTP status and the text of the metrics."""
    token = token or (fleet.directory / "metrics-token").read_text().strip()
    request = urllib.request.Request(f"{fleet.endpoint}/metrics", headers={"Authorization": f"Bearer {token}"})
    try:
        with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=fleet.work / "api.crt")) as page:
            return page.status, page.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def features(fleet: Fleet) -> None:
    """What the API offers on one machine works on several, or is refused."""
    leader = fleet.leader().name
    fleet.route(avoiding=leader)
    rds, orders = fleet.rds, {"DBClusterIdentifier": "orders"}
    security = {"StorageEncrypted": True, "EnableIAMDatabaseAuthentication": True}
    writer = fleet.create("orders", instances=2, BacktrackWindow=3600, **security)
    reader, verified = (
        fleet.login("orders", "ReaderEndpoint"),
        f"sslmode=verify-full sslrootcert={fleet.directory}/ca.crt",
    )
    writer.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (1)", verified)
    reader.sees("SELECT aurora_db_instance_identifier(), count(*) FROM aurora_replica_status()", "orders-2|2")
    own = dataclasses.replace(writer, host=fleet.instance("orders-2")["Endpoint"]["Address"])
    equal(own.sql("SELECT pg_is_in_recovery()", verified), "t")
    sleeping = ["timeout", "-s", "INT", "3", "psql", "-X", f"host={writer.host} user={USER} dbname={DATABASE}"]
    canceled = subprocess.run(
        [*sleeping, "-c", "SELECT pg_sleep(600)"], env=os.environ | {"PGPASSWORD": PASSWORD}, capture_output=True
    )
    expect(b"canceling statement" in canceled.stderr, canceled.stderr)

    endpoint = rds.create_db_cluster_endpoint(**orders, DBClusterEndpointIdentifier="reports", EndpointType="READER")
    rds.failover_db_cluster(**orders)
    wait_until("the failover has finished", lambda: fleet.members("orders")[0] == "orders-2")
    fleet.wait("orders")
    dataclasses.replace(writer, host=endpoint["Endpoint"]).sees("SELECT aurora_db_instance_identifier()", "orders-1")
    rds.reboot_db_instance(DBInstanceIdentifier="orders-1")
    fleet.wait("orders")
    moment = datetime.datetime.now(datetime.UTC)
    writer.sql("INSERT INTO t VALUES (2)")
    rds.create_db_cluster_snapshot(**orders, DBClusterSnapshotIdentifier="two")
    rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="two", WaiterConfig={"Delay": 1})
    rds.backtrack_db_cluster(**orders, BacktrackTo=moment)
    fleet.wait("orders")
    equal(writer.sql("SELECT sum(n) FROM t"), "1")
    rds.restore_db_cluster_from_snapshot(DBClusterIdentifier="copy", SnapshotIdentifier="two", Engine=POSTGRESQL)
    fleet.add_instance("copy", "copy-1")
    fleet.wait("copy")
    equal(fleet.login("copy").sql("SELECT sum(n) FROM t"), "3")

    # The copy stops growing at its limit, and its neighbor does not notice.
    limited, arn = fleet.login("copy"), fleet.cluster("copy")["DBClusterArn"]
    limit = {"Key": "borealis:storage-limit", "Value": "much"}
    refused("InvalidParameterValue", rds.add_tags_to_resource, ResourceName=arn, Tags=[limit])
    rds.add_tags_to_resource(ResourceName=arn, Tags=[limit | {"Value": "96MiB"}])
    limited.sql("CREATE TABLE large (t text)")
    error = limited.grow_until_refused("large")
    expect("space" in error, error)
    writer.sql("CREATE USER app; GRANT rds_iam TO app")
    limited.sql("DROP TABLE large")
    dropped = time.monotonic()
    limited.sees("CREATE TABLE small AS SELECT generate_series(1, 100000); SELECT 1", "1")
    print(f"The limit was lifted {time.monotonic() - dropped:.1f} s after the table was dropped.")
    fleet.delete("copy")

    token = rds.generate_db_auth_token(writer.host, writer.port, "app")
    equal(dataclasses.replace(writer, user="app", password=token).sql("SELECT current_user"), "app")
    rds.modify_db_cluster(**orders, MasterUserPassword="second-Password-2", BackupRetentionPeriod=3)
    fleet.wait("orders")
    writer = dataclasses.replace(writer, password="second-Password-2")
    proxy = rds.create_db_proxy(
        DBProxyName="pool", EngineFamily="POSTGRESQL", RoleArn="arn:aws:iam::000000000000:role/proxy",
        VpcSubnetIds=["subnet-1"], Auth=[{"AuthScheme": "SECRETS", "IAMAuth": "DISABLED"}],
    )["DBProxy"]  # fmt: skip
    rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["orders"])
    pooled = dataclasses.replace(writer, host=proxy["Endpoint"])
    pooled.sees("SELECT sum(n) FROM t", "1")
    wait_until("the certificate has the proxy's name", lambda: pooled.attempt("SELECT 1", verified).returncode == 0)
    for name in ("orders-1", "orders-2"):
        log = rds.download_db_log_file_portion(DBInstanceIdentifier=name, LogFileName="error/postgresql.log")
        expect("database system" in log["LogFileData"], log)
    metrics = fleet.client("cloudwatch")
    selection = {"Dimensions": [{"Name": "DBInstanceIdentifier", "Value": "orders-1"}]}
    wait_until("the reader has metrics", lambda: metrics.list_metrics(**selection)["Metrics"], 2)
    rds.modify_db_cluster(**orders, MonitoringInterval=1, MonitoringRoleArn="arn:aws:iam::000000000000:role/monitor")
    logs, group = fleet.client("logs"), {"logGroupName": "RDSOSMetrics"}
    wait_until("both instances are sampled", lambda: len(logs.describe_log_streams(**group)["logStreams"]) == 2)
    for name, process in (("orders-1", "startup"), ("orders-2", "walwriter")):
        samples = logs.get_log_events(**group, logStreamName=fleet.instance(name)["DbiResourceId"])["events"]
        expect(process in samples[-1]["message"], samples[-1])

    link = fleet.machines[fleet.front].borealis("console", fleet.directory, "--no-browser")
    session = console(fleet, "login", code=link.strip().split("#code=")[1])["token"]
    page = console(fleet, "clusters", session)
    equal([one["record"]["name"] for one in page["fleet"]["machines"] if one["isLeader"]], [leader])
    equal(page["clusters"][0]["overview"]["findings"], [])
    answer = console(fleet, "query", session, cluster=page["clusters"][0]["overview"]["id"], sql="SELECT 6 * 7")
    expect("42" in str(answer), answer)

    rds.stop_db_cluster(**orders)
    fleet.wait("orders", "stopped")
    wait_until("the hosts have ended", lambda: not fleet.hosts())
    rds.start_db_cluster(**orders)
    fleet.wait("orders")
    rds.delete_db_instance(DBInstanceIdentifier=fleet.members("orders")[0])
    wait_until("one instance is left", lambda: len(fleet.members("orders")) == 1)
    writer.sees("INSERT INTO t VALUES (4); SELECT 1", "1")
    rds.revoke_db_security_group_ingress(DBSecurityGroupName="default", CIDRIP=f"{CLIENT}/32")
    wait_until("the client is refused", lambda: "allow-list" in writer.attempt("SELECT 1").stderr)
    fleet.delete("orders")
    wait_until("the volumes are deleted", lambda: not list(fleet.work.glob("?/s/volumes/*")))


def single_faults(fleet: Fleet) -> None:
    """A machine is cut off, an agent is killed, and etcd loses its keys. The simulator tries sequences of faults."""

    def recover(fault: str) -> None:
        time.sleep(6)
        settle(fleet)
        report(fault, running)

    with ledgers(*three_clusters(fleet)) as running:
        machine = fleet.leader()
        machine.connect(False)
        time.sleep(10)
        machine.connect(True)
        recover("partition")
        machine = fleet.leader()
        os.kill(next(p for p, words in machine.processes().items() if "serve" in words and "--lead" not in words), 9)
        machine.process.wait()
        machine.start()
        recover("killed agent")
        etcdctl(fleet, "del", "--prefix", "/")
        recover("deleted keys")


def etcdctl(fleet: Fleet, *arguments: str) -> str:
    folder = fleet.machines[fleet.front].folder
    keys = ["--cert", folder / "bundle.pem", "--key", folder / "bundle.pem", "--cacert", folder / "authority.crt"]
    endpoint = f"https://{fleet.machines[fleet.front].address}:7402"
    return run("env", "ETCDCTL_API=3", "etcdctl", "--endpoints", endpoint, *keys, *arguments).strip()


def usage(fleet: Fleet, seconds: int = 20, only: Machine | None = None) -> str:
    """The processor time and the memory of all machines together, or of one."""
    pids = [pid for one in ([only] if only else fleet.machines.values()) if one.holder for pid in one.processes()]

    def total(name: str, pattern: str) -> int:
        texts = [path.read_text() for pid in pids if (path := Path(f"/proc/{pid}/{name}")).exists()]
        return sum(int(number) for text in texts for match in re.findall(pattern, text) for number in match.split())

    ticks = r"\) (?:\S+ ){11}(\d+ \d+)"
    before = total("stat", ticks)
    time.sleep(seconds)
    cores = (total("stat", ticks) - before) / os.sysconf("SC_CLK_TCK") / seconds
    return f"{cores:.3f} cores and {total('smaps_rollup', r'Pss: +([0-9]+)') >> 10} MiB"


def writers(machine: Machine) -> set[Path]:
    """The directories of the machine's hosts that run a writer."""
    return {path.parent for path in machine.directory.glob("hosts/*/ports.json") if "writer" in path.read_text()}


def neighbors(fleet: Fleet) -> None:
    """The user ID of a database server can read no volume, backup or secret, and no data of another cluster."""
    for name, engine in (("orders", POSTGRESQL), ("shop", MYSQL)):
        fleet.create(name, engine, instances=0)
        fleet.add_instance(name, f"{name}-1", AvailabilityZone=f"{REGION}a")
        fleet.wait(name)
    machine = fleet.machines["a"]
    users = {Path(f"/proc/{pid}").stat().st_uid for pid in machine.processes() if Path(f"/proc/{pid}").exists()} - {0}
    equal(len(users), 2)
    listing = machine.command("find", machine.root, fleet.work / "backups", "-type", "f", "-printf", "%U %p\\n")
    files = [line.split(" ", 1) for line in subprocess.run(listing, capture_output=True, text=True).stdout.splitlines()]
    for part in ("/volumes/", "/backups/", "/secrets/", "bundle.pem", "/replicas/"):
        expect(any(part in path for _, path in files), f"no path has {part}")
    exposed = []
    for user in users:
        (own,) = {path.split("/hosts/")[1].split("/")[0] for owner, path in files if owner == str(user)}
        others = "".join(f"{path}\n" for _, path in files if f"/hosts/{own}/" not in path)
        identity = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        probe = machine.command(*identity, "sh", "-c", 'while read -r f; do [ ! -r "$f" ] || echo "$f"; done')
        readable = subprocess.run(probe, input=others, capture_output=True, text=True, check=True).stdout.split()
        exposed += [path for path in readable if not path.endswith(PUBLIC_FILES)]
    equal(exposed, [])


if __name__ == "__main__":
    isolate()
    run_scenarios(
        lost_machine, lost_requests, maintenance, paused, rebuilt, features, single_faults, neighbors,
        setup=lambda binary: Fleet(binary, "--replace-after", "30s"),
    )  # fmt: skip
