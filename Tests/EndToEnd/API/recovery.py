#!/usr/bin/env python3
"""recovery.py BINARY [SCENARIO...]: the times of snapshots, secondary clusters without instances, and lost disks."""

import contextlib
import os
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from lifecycle import moment, now
from support.checks import equal, expect
from support.login import MYSQL, POSTGRESQL, Login
from support.object_store import object_store
from support.scenarios import run_scenarios
from support.service import SMALL, Service, open_copy, refused, restore_snapshot, take_snapshot
from support.system import free_port
from support.waiting import TIMEOUT, wait_until
from support.workload import connect_as

ROWS = "SELECT count(*) FROM t"
SHOP = {"DBClusterIdentifier": "shop"}
WORLD = {"GlobalClusterIdentifier": "world"}
SECONDARY = {"MasterUsername": None, "MasterUserPassword": None, "DatabaseName": None}


@contextlib.contextmanager
def backed_up(binary: str) -> Iterator[Service]:
    """A service whose backup destination is outside its directory."""
    service = Service(binary)
    service.options = (*SMALL, "--backup-to", str(service.work / "backups"))
    with service:
        yield service


def fill(login: Login) -> None:
    login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (1)")


def insert(login: Login) -> None:
    login.sql("INSERT INTO t VALUES (1)")


def directory_of(service: Service, name: str, rds: Any = None) -> Path:
    return service.directory / "clusters" / service.cluster(name, rds)["DbClusterResourceId"]


def process_of(directory: Path) -> int:
    return int((directory / "up.pid").read_text())


def await_backup(service: Service, name: str) -> None:
    """Waits until the backup has every commit so far."""
    began = now()
    wait_until("the backup is current", lambda: service.cluster(name).get("LatestRestorableTime", began) > began)


def lose(service: Service, path: Path) -> None:
    """Kills the service and the clusters below a path, and removes that path."""
    service.stop(signal.SIGKILL)

    def has_ended() -> bool:
        found = [pid for pid, arguments in service.processes().items() if str(path) in " ".join(arguments)]
        for pid in found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return not found

    wait_until("the clusters have ended", has_ended)
    for line in Path("/proc/mounts").read_text().splitlines():
        if (mount := line.split()[1]).startswith(f"{path}/"):
            subprocess.run(["fusermount3", "-uz", mount], check=False)
    shutil.rmtree(path)


def start_again(service: Service) -> None:
    service.start()
    service.rds = service.client("rds")


def refuses_to_serve(service: Service, directory: Path, options: tuple[str, ...], reason: str) -> None:
    command = [service.binary, "serve", str(directory), "--port", "0", *options]
    done = subprocess.run(command, env=service.environment, capture_output=True, text=True, timeout=60, check=False)
    expect(done.returncode != 0 and reason in done.stderr, f"{command} gave: {done.stdout}{done.stderr}")


def snapshot(service: Service, name: str) -> dict[str, Any]:
    """Waits until a snapshot is no longer being created, and returns it."""

    def settled() -> dict[str, Any] | None:
        found = service.rds.describe_db_cluster_snapshots(DBClusterSnapshotIdentifier=name)["DBClusterSnapshots"][0]
        return None if found["Status"] == "creating" else found

    return wait_until(f"{name} has been taken", settled)


def times(service: Service) -> None:
    """A snapshot and a clone have the data of their requests, even if the service is killed right after the answers."""
    rds, source = service.rds, {"SourceDBClusterIdentifier": "shop", "Port": service.database_port}
    shop = service.create("shop")
    fill(shop)
    # While the cluster's process is suspended, the service cannot carry out the requests.
    process, before = process_of(directory_of(service, "shop")), now()
    os.kill(process, signal.SIGSTOP)
    try:
        answer = rds.create_db_cluster_snapshot(DBClusterSnapshotIdentifier="one", **SHOP)["DBClusterSnapshot"]
        expect(before <= answer["SnapshotCreateTime"] <= now(), answer)
        to_time = rds.restore_db_cluster_to_point_in_time
        to_time(DBClusterIdentifier="clone", RestoreType="copy-on-write", UseLatestRestorableTime=True, **source)
        service.stop(signal.SIGKILL)
    finally:
        os.kill(process, signal.SIGCONT)
    wait_until("a later commit succeeds", lambda: shop.attempt("INSERT INTO t VALUES (2)").returncode == 0)
    service.start()
    equal(snapshot(service, "one")["Status"], "available")
    rds.copy_db_cluster_snapshot(SourceDBClusterSnapshotIdentifier="one", TargetDBClusterSnapshotIdentifier="copy")
    equal(snapshot(service, "copy")["SnapshotCreateTime"], answer["SnapshotCreateTime"])
    service.wait("clone")
    # The clone has never run, so its snapshot precedes its own backup.
    take_snapshot(service, "clone", "of-clone")
    for name in ("copy", "of-clone"):
        equal(restore_snapshot(service, name, "restored").sql(ROWS), "1")
        service.delete("restored")
    earliest = wait_until("a time is restorable", lambda: service.cluster("shop").get("EarliestRestorableTime"))
    equal(earliest.microsecond, 0)
    to_time(DBClusterIdentifier="earliest", RestoreToTime=earliest, **source)
    service.wait("earliest")


def times_under_load(service: Service) -> None:
    """A snapshot and a clone have every commit that was acknowledged before the time that the API reports for them."""
    shop = service.create("shop")
    shop.sql("CREATE TABLE t (n int)")
    acknowledged, is_over = [], threading.Event()

    def write() -> None:
        with connect_as(shop) as connection:
            while not is_over.is_set():
                connection.execute("INSERT INTO t VALUES (1)")
                acknowledged.append(now())

    clone = {"SourceDBClusterIdentifier": "shop", "RestoreType": "copy-on-write", "Port": service.database_port}
    snapshots, clones = {}, {}
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            wait_until("the client commits", lambda: len(acknowledged) > 100)
            for name in ("a", "b", "c"):
                answer = service.rds.create_db_cluster_snapshot(DBClusterSnapshotIdentifier=name, **SHOP)
                snapshots[name] = answer["DBClusterSnapshot"]["SnapshotCreateTime"]
                snapshot(service, name)
                answer = service.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier=f"clone-{name}", **clone)
                clones[f"clone-{name}"] = answer["DBCluster"]["ClusterCreateTime"]
        finally:
            is_over.set()
        writing.result()
    for name, reported in (snapshots | clones).items():
        copy = restore_snapshot(service, name, f"from-{name}") if name in snapshots else open_copy(service, name)
        missing = sum(time < reported for time in acknowledged) - int(copy.sql(ROWS))
        expect(missing <= 0, f"{name} lacks {missing} commits from before its time")


def synchronization(service: Service) -> list[str]:
    members = service.rds.describe_global_clusters(**WORLD)["GlobalClusters"][0]["GlobalClusterMembers"]
    return [member.get("SynchronizationStatus") for member in members if not member["IsWriter"]]


def global_cluster(service: Service, instances: int) -> tuple[Login, Any]:
    """Creates the primary `shop` with one row and the secondary `away`; returns a login and the secondary's client."""
    away = service.client("rds", "eu-north-1")
    service.rds.create_global_cluster(Engine=POSTGRESQL, **WORLD)
    shop = service.create("shop", **WORLD)
    fill(shop)
    service.create("away", instances=instances, rds=away, **SECONDARY | WORLD)
    service.wait("shop")
    wait_until("the secondary follows", lambda: synchronization(service) == ["connected"])
    return shop, away


def headless(service: Service) -> None:
    """A secondary without instances replicates, and its snapshot and its removal have all commits while it lags."""
    shop, away = global_cluster(service, instances=0)
    closed = service.login("away", "ReaderEndpoint", away)
    closed.denied("SELECT 1", "Connection refused")
    service.add_instance("away", "away-1", away)
    service.wait("away", rds=away)
    closed.sees(ROWS, "1")
    away.delete_db_instance(DBInstanceIdentifier="away-1")
    wait_until("the instance is gone", lambda: not service.members("away", away))
    wait_until("the secondary follows again", lambda: synchronization(service) == ["connected"])
    closed.denied("SELECT 1", "Connection refused")

    process = process_of(directory_of(service, "away", away))
    os.kill(process, signal.SIGSTOP)
    try:
        wait_until("the API reports the secondary", lambda: synchronization(service) == ["pending-resync"])
        insert(shop)
        taken = away.create_db_cluster_snapshot(DBClusterIdentifier="away", DBClusterSnapshotIdentifier="behind")
        insert(shop)
        away.remove_from_global_cluster(DbClusterIdentifier=service.cluster("away", away)["DBClusterArn"], **WORLD)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGKILL)
    wait_until("the secondary has left", lambda: not synchronization(service))
    service.add_instance("away", "away-1", away)
    service.wait("away", rds=away)
    equal(service.login("away", rds=away).sql(ROWS), "3")
    service.delete("away", away)
    original = taken["DBClusterSnapshot"]["DBClusterSnapshotArn"]
    service.rds.copy_db_cluster_snapshot(
        SourceDBClusterSnapshotIdentifier=original, TargetDBClusterSnapshotIdentifier="here"
    )
    equal(snapshot(service, "here")["Status"], "available")
    equal(restore_snapshot(service, "here", "restored").sql(ROWS), "2")


def lost_disk(service: Service) -> None:
    """The backup destination and the key are enough to rebuild a service, but not while that service exists."""
    keyless, key, backups = service.options, service.work / "key", service.work / "backups"
    subprocess.run([service.binary, "key", "create", key], capture_output=True, timeout=TIMEOUT, check=True)
    service.options += ("--key", str(key))
    service.restart()
    rds, tags = service.rds, [{"Key": "team", "Value": "orders"}]
    shop = service.create("shop", StorageEncrypted=True, Tags=tags)
    fill(shop)
    take_snapshot(service, "shop", "one-row")
    insert(shop)
    two_rows = moment()
    insert(shop)
    service.client("secretsmanager").create_secret(Name="token", SecretString="very-secret")
    await_backup(service, "shop")
    authority = (service.directory / "ca.crt").read_text()
    refuses_to_serve(service, service.work / "second", service.options, "which still exists")
    # The last request before the loss is in the backup as soon as it is answered.
    service.create("empty", instances=0)

    old = service.work / "old"
    old.mkdir()
    shutil.copy(service.directory / "service.json", old)
    lose(service, service.directory)
    stored = b"".join(path.read_bytes() for path in (backups / "service").rglob("*") if path.is_file())
    equal([text for text in ("very-secret", service.secret, shop.password, "PRIVATE") if text.encode() in stored], [])
    refuses_to_serve(service, service.directory, keyless, "specify the service's key")
    service.start()
    # The client still has the former access key.
    equal(service.wait("shop")["TagList"], tags)
    equal((shop.sql(ROWS), (service.directory / "ca.crt").read_text()), ("3", authority))
    equal(service.client("secretsmanager").get_secret_value(SecretId="token")["SecretString"], "very-secret")
    equal(service.cluster("empty")["Status"], "available")
    refuses_to_serve(service, old, service.options, "was rebuilt from its backup")
    rds.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="earlier", SourceDBClusterIdentifier="shop", RestoreToTime=two_rows
    )
    equal(open_copy(service, "earlier").sql(ROWS), "2")
    service.delete("earlier")
    equal(restore_snapshot(service, "one-row", "restored").sql(ROWS), "1")


def lost_files(service: Service) -> None:
    """An outdated catalog, the lost directory of a stopped cluster, and the deletion of a cluster that has failed."""
    catalog, backups = service.directory / "catalog.json", service.work / "backups"
    outdated = catalog.read_bytes()
    shop = service.create("shop")
    fill(shop)
    service.stop()
    catalog.write_bytes(outdated)
    service.start()
    service.wait("shop")
    expect("catalog.json was outdated" in str(service.events()), service.events())
    service.client("secretsmanager").create_secret(Name="token", SecretString="very-secret")
    stored = b"".join(path.read_bytes() for path in (backups / "service/catalogs").rglob("*") if path.is_file())
    equal([text for text in ("very-secret", service.secret, shop.password, "PRIVATE") if text.encode() in stored], [])

    service.rds.stop_db_cluster(**SHOP)
    service.wait("shop", "stopped")
    directory = directory_of(service, "shop")
    shutil.rmtree(directory)
    service.restart()
    wait_until("the cluster is recovered", lambda: "The cluster has been recovered" in service.events())
    service.wait("shop", "stopped")
    service.rds.start_db_cluster(**SHOP)
    service.wait("shop")
    equal(shop.sql(ROWS), "1")

    # The directory may have later commits than the backup, so the service does not replace it.
    service.rds.stop_db_cluster(**SHOP)
    service.wait("shop", "stopped")
    (directory / "cluster.json").unlink()
    service.restart()
    wait_until("the cluster has failed", lambda: service.cluster("shop")["Status"] == "failed")
    refused(
        "InvalidDBClusterStateFault", service.rds.create_db_cluster_snapshot, DBClusterSnapshotIdentifier="s", **SHOP
    )
    service.delete("shop")
    wait_until("an event names the backup", lambda: "is kept until you remove it" in str(service.events()))
    expect('"expires":18446744073709551615' in catalog.read_text(), "the backup expires")
    expect(list((backups / directory.name / "histories").iterdir()), "the backup was removed")


def lost_regions(service: Service) -> None:
    """A global cluster is rebuilt without a key, and then fails over because only its primary is lost."""
    shop, _ = global_cluster(service, instances=1)
    await_backup(service, "shop")
    lose(service, service.directory)
    start_again(service)
    away = service.client("rds", "eu-north-1")
    service.wait("shop")
    service.wait("away", rds=away)
    insert(shop)
    service.login("away", "ReaderEndpoint", away).sees(ROWS, "2")

    lose(service, directory_of(service, "shop"))
    service.start()
    wait_until("the primary has failed", lambda: service.cluster("shop")["Status"] == "failed")
    target = service.wait("away", rds=away)["DBClusterArn"]
    away.failover_global_cluster(TargetDbClusterIdentifier=target, AllowDataLoss=True, **WORLD)
    wait_until("the former primary follows", lambda: synchronization(service) == ["connected"])
    insert(service.login("away", rds=away))
    service.login("shop", "ReaderEndpoint").sees(ROWS, "3")


def lone_primary(service: Service) -> None:
    """A primary that restarts while its secondary does not respond waits, until a failover to itself."""
    shop, away = global_cluster(service, instances=1)
    request = {**WORLD, "TargetDbClusterIdentifier": service.cluster("shop")["DBClusterArn"], "AllowDataLoss": True}
    refused("InvalidDBClusterStateFault", service.rds.failover_global_cluster, **request)
    secondary = process_of(directory_of(service, "away", away))
    os.kill(secondary, signal.SIGSTOP)
    try:
        os.kill(process_of(directory_of(service, "shop")), signal.SIGKILL)
        wait_until("clients learn of the wait", lambda: "FailoverGlobalCluster" in shop.attempt(ROWS).stderr)
        wait_until("the primary counts as started", lambda: service.cluster("shop")["Status"] == "available")
        service.rds.failover_global_cluster(**request)
        service.wait("shop")
        insert(shop)
    finally:
        os.kill(secondary, signal.SIGCONT)
    service.login("away", rds=away).sees(ROWS, "2")


def lost_mysql(service: Service) -> None:
    """The master user of MySQL keeps its password when the directories of all clusters are lost."""
    shop = service.create("shop", MYSQL)
    fill(shop)
    await_backup(service, "shop")
    lose(service, service.directory / "clusters")
    service.start()
    service.wait("shop")
    equal(shop.sql(ROWS), "1")


def lost_with_s3(service: Service) -> None:
    """Requests succeed while the object store is down, and are in the backup once it is back."""
    folder, port = service.work / "minio", free_port()
    service.stop()
    service.options = (*SMALL, "--backup-to", "s3://backups/rds")
    with object_store(folder, port) as environment:
        service.environment |= environment
        service.start()
        shop = service.create("shop")
        fill(shop)
    tags = [{"Key": "team", "Value": "orders"}]
    service.rds.add_tags_to_resource(ResourceName=service.cluster("shop")["DBClusterArn"], Tags=tags)
    wait_until("an event reports the outage", lambda: "The catalog is not backed up" in str(service.events()))
    with object_store(folder, port):
        wait_until("the outage has ended", lambda: "The catalog is backed up again" in service.events())
        await_backup(service, "shop")
        lose(service, service.directory)
        service.environment |= environment
        start_again(service)
        equal((service.wait("shop")["TagList"], shop.sql(ROWS)), (tags, "1"))
        service.delete("shop")


def in_ceph(service: Service) -> None:
    """The volumes are in the pool of Tests/EndToEnd/Ceph/cluster.sh, so a lost directory loses no commit."""

    def volumes() -> set[str]:
        listed = subprocess.run(["rados", "-p", "borealis", "--all", "ls"], capture_output=True, text=True, check=True)
        return {line.split()[0] for line in listed.stdout.splitlines()}

    service.environment |= {name: os.environ[name] for name in ("CEPH_CONF", "CEPH_ARGS")}
    refuses_to_serve(service, service.work / "other", ("--storage", "rados:no-such-pool"), "no-such-pool")
    service.options += ("--storage", "rados:borealis")
    service.restart()
    shop = service.create("shop")
    fill(shop)
    (directory,) = service.cluster_directories()
    equal((list(directory.glob("zone-*")), len(volumes())), ([], 1))
    take_snapshot(service, "shop", "one-row")
    insert(shop)
    lose(service, directory)
    start_again(service)
    shop.sees(ROWS, "2")
    equal((restore_snapshot(service, "one-row", "restored").sql(ROWS), len(volumes())), ("1", 2))
    for name in ("restored", "shop"):
        service.delete(name)
    equal(volumes(), set())


if __name__ == "__main__":
    scenarios = (
        times,
        times_under_load,
        headless,
        lost_disk,
        lost_files,
        lost_regions,
        lone_primary,
        lost_mysql,
        lost_with_s3,
        in_ceph,
    )
    run_scenarios(*scenarios, setup=backed_up)
