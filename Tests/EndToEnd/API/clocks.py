#!/usr/bin/env python3
"""Snapshots, clones and restores of a service whose clocks differ or jump."""

import datetime
import functools
import os
import signal
import time
from collections.abc import Callable

from support.checks import equal, expect
from support.clock import Clock
from support.login import POSTGRESQL, Login
from support.machines import Fleet, Machine, isolate
from support.scenarios import run_scenarios
from support.service import SHOP, Service, open_copy, refused, restore_snapshot
from support.system import run
from support.waiting import wait_until

ROWS, DAY = "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t", 86_400


def now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


def insert(login: Login, number: int) -> None:
    statement = f"INSERT INTO t VALUES ({number}) ON CONFLICT DO NOTHING"
    wait_until(f"row {number} is committed", lambda: login.attempt(statement).returncode == 0)


def writer(fleet: Fleet) -> Machine:
    return fleet.machines[fleet.instance(fleet.members("shop")[0])["AvailabilityZone"][-1]]


def create(fleet: Fleet) -> tuple[Login, Machine]:
    """Creates the cluster `shop`, and returns its login and its writer's machine, which is not the leader's."""
    login = fleet.create("shop", instances=2)
    login.sql("CREATE TABLE t (n int PRIMARY KEY)")
    if writer(fleet) is fleet.leader():
        reader = fleet.members("shop")[1]
        fleet.rds.failover_db_cluster(**SHOP)
        wait_until("the failover has finished", lambda: fleet.members("shop")[0] == reader)
        fleet.wait("shop")
    fleet.route(avoiding=writer(fleet).name)
    return login, writer(fleet)


def request_snapshot(fleet: Fleet, name: str) -> None:
    fleet.rds.create_db_cluster_snapshot(**SHOP, DBClusterSnapshotIdentifier=name)


def request_copy(fleet: Service, name: str, **point: object) -> None:
    point = point or {"UseLatestRestorableTime": True, "RestoreType": "copy-on-write"}
    fleet.rds.restore_db_cluster_to_point_in_time(SourceDBClusterIdentifier="shop", DBClusterIdentifier=name, **point)


def expect_copy(fleet: Service, name: str, rows: str) -> None:
    equal(open_copy(fleet, name).sql(ROWS), rows)
    fleet.delete(name)


def expect_snapshot(fleet: Fleet, name: str, rows: str) -> None:
    def status() -> str | None:
        (found,) = fleet.rds.describe_db_cluster_snapshots(DBClusterSnapshotIdentifier=name)["DBClusterSnapshots"]
        return None if found["Status"] == "creating" else found["Status"]

    equal(wait_until(f"the snapshot {name} has been taken", status), "available")
    equal(restore_snapshot(fleet, name, f"from-{name}").sql(ROWS), rows)
    fleet.delete(f"from-{name}")


def on_machines(scenario: Callable[[Fleet], None]) -> Callable[[str], None]:
    @functools.wraps(scenario)
    def with_fleet(binary: str) -> None:
        with Fleet(binary, has_clocks=True) as fleet:
            scenario(fleet)

    return with_fleet


@on_machines
def different_clocks(fleet: Fleet) -> None:
    """A copy has exactly the commits from before its request, whether the writer's clock is ahead or behind."""
    login, machine = create(fleet)
    machine.set_clock(20)
    insert(login, 1)
    request_copy(fleet, "ahead")
    insert(login, 2)
    expect_copy(fleet, "ahead", "1")

    machine.set_clock(-20)
    insert(login, 3)
    leader = next(process for process, words in fleet.leader().processes().items() if "--lead" in words)
    request_snapshot(fleet, "behind")
    os.kill(leader, signal.SIGKILL)
    insert(login, 4)
    expect_snapshot(fleet, "behind", "1 2 3")

    machine.set_clock(20)
    insert(login, 5)
    for process, words in machine.processes().items():
        if "--existing" in words:
            os.kill(process, signal.SIGKILL)
    request_snapshot(fleet, "without-writer")
    insert(login, 6)
    expect_snapshot(fleet, "without-writer", "1 2 3 4 5")

    fleet.wait("shop")
    for one in fleet.machines.values():
        one.set_clock(20 if one is writer(fleet) else 0)
    insert(login, 7)
    fleet.rds.stop_db_cluster(**SHOP)
    fleet.wait("shop", "stopped")
    request_copy(fleet, "stopped")
    fleet.rds.start_db_cluster(**SHOP)
    fleet.wait("shop")
    insert(login, 8)
    fleet.delete("shop", FinalDBSnapshotIdentifier="final")
    expect_copy(fleet, "stopped", "1 2 3 4 5 6 7")
    expect_snapshot(fleet, "final", "1 2 3 4 5 6 7 8")


@on_machines
def corrected_clock(fleet: Fleet) -> None:
    """After the writer's clock was two days ahead, all times are restorable, except those that occurred twice."""
    login, machine = create(fleet)
    insert(login, 1)
    before = now()
    machine.set_clock(2 * DAY)
    insert(login, 2)
    future = now() + datetime.timedelta(days=1)
    wait_until("the row is archived", lambda: fleet.cluster("shop").get("LatestRestorableTime", future) > future)
    machine.set_clock(0)
    request_snapshot(fleet, "at-once")
    insert(login, 3)
    after = now()
    insert(login, 4)
    request_copy(fleet, "after", RestoreToTime=after)
    request_copy(fleet, "before", RestoreToTime=before)
    expect_snapshot(fleet, "at-once", "1 2")
    expect_copy(fleet, "after", "1 2 3")
    expect_copy(fleet, "before", "1")
    cluster = fleet.cluster("shop")
    expect(cluster["EarliestRestorableTime"] < after < cluster["LatestRestorableTime"] <= now(), cluster)

    twice = now()
    time.sleep(2)
    insert(login, 5)
    machine.set_clock(-round((now() - twice).total_seconds() + 2))
    insert(login, 6)
    time.sleep(3)
    insert(login, 7)
    request = {"SourceDBClusterIdentifier": "shop", "DBClusterIdentifier": "twice", "RestoreToTime": twice}
    message = refused("InvalidParameterValue", fleet.rds.restore_db_cluster_to_point_in_time, **request)
    expect("ambiguous" in message, message)


def one_machine(binary: str) -> None:
    """A jump expires neither the restorable window nor a deleted cluster's backup, even if everything restarts."""
    service = Service(binary)
    clock = Clock(service.work / "clock")
    service.environment |= clock.environment
    with service:
        service.create("gone")
        deleted = service.cluster("gone")["DbClusterResourceId"]
        service.delete("gone", DeleteAutomatedBackups=False)
        login = service.create("shop")
        (directory,) = service.cluster_directories()
        login.sql("CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (1)")
        before = now()
        insert(login, 2)
        run(binary, "backups", "base", directory)
        clock.set(2 * DAY)
        insert(login, 3)
        service.stop()
        wait_until("the cluster has stopped", lambda: service.stop_cluster(directory))
        service.start()
        insert(login, 4)
        # Expired objects are deleted after a requested base backup.
        for _ in range(2):
            run(binary, "backups", "base", directory)
        clock.set(0)
        service.wait("shop")
        request_copy(service, "before", RestoreToTime=before, Port=service.database_port)
        expect_copy(service, "before", "1")
        source = {"SourceDbClusterResourceId": deleted, "UseLatestRestorableTime": True, "Port": service.database_port}
        service.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="back", **source)
        equal(open_copy(service, "back").sql("SELECT 1"), "1")


def regions(binary: str) -> None:
    """A secondary Region can be restored to a time after the primary's clock was corrected."""
    service = Service(binary)
    path, world = service.work / "clock", {"GlobalClusterIdentifier": "world"}
    service.environment |= Clock(path).environment
    with service:
        service.rds.create_global_cluster(Engine=POSTGRESQL, **world)
        login = service.create("shop", **world)
        login.sql("CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (1)")
        away = service.client("rds", "eu-north-1")
        service.create("away", rds=away, MasterUsername=None, MasterUserPassword=None, DatabaseName=None, **world)
        service.wait("shop")
        secondary = service.directory / "clusters" / service.cluster("away", away)["DbClusterResourceId"]
        service.stop()
        wait_until("the secondary has stopped", lambda: service.stop_cluster(secondary))
        # The primary keeps the renamed file, and the processes that start again get a new one.
        primary_clock = Clock(path.rename(service.work / "primary.clock"))
        Clock(path)
        service.start()
        service.wait("away", rds=away)
        reader = service.login("away", "ReaderEndpoint", away)
        primary_clock.set(2 * DAY)
        insert(login, 2)
        reader.sees(ROWS, "1 2")
        future = now() + datetime.timedelta(days=1)
        wait_until("the row is archived", lambda: service.cluster("shop").get("LatestRestorableTime", future) > future)
        primary_clock.set(0)
        insert(login, 3)
        after = now()
        insert(login, 4)
        reader.sees(ROWS, "1 2 3 4")
        away.restore_db_cluster_to_point_in_time(
            SourceDBClusterIdentifier="away", DBClusterIdentifier="copy", RestoreToTime=after
        )
        service.add_instance("copy", "copy-1", away)
        service.wait("copy", rds=away)
        equal(service.login("copy", rds=away).sql(ROWS), "1 2 3")


if __name__ == "__main__":
    isolate()
    run_scenarios(different_clocks, corrected_clock, one_machine, regions)
