#!/usr/bin/env python3
"""crashes.py BINARY [SCENARIO...]: kills the service and its clusters with SIGKILL while a client commits.

The variable SEED selects the delays before the kills.
"""

import os
import random
import signal
import time
from collections.abc import Callable

from support.checks import equal, expect
from support.ledger import LoginLedger
from support.login import PASSWORD, POSTGRESQL, USER
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import wait_until

SEED = int(os.environ.get("SEED") or random.randrange(1 << 32))
RANDOM = random.Random(SEED)


def service_killed(service: Service) -> None:
    """The service is killed twice during each step of a life cycle, and every step still ends."""
    rds, shop, port = service.rds, {"DBClusterIdentifier": "shop"}, service.database_port

    def step(request: Callable[..., object], **arguments: object) -> None:
        request(**arguments)
        for _ in range(2):
            time.sleep(RANDOM.choice((0, 0.03, 0.3, 2)) * RANDOM.random())
            service.restart()

    def delete(name: str, **settings: object) -> None:
        for member in service.members(name):
            step(rds.delete_db_instance, DBInstanceIdentifier=member)
        step(rds.delete_db_cluster, DBClusterIdentifier=name, DeleteAutomatedBackups=True, **settings)
        selection = [{"Name": "db-cluster-id", "Values": [name]}]
        wait_until(f"{name} is gone", lambda: not rds.describe_db_clusters(Filters=selection)["DBClusters"])

    account = {"MasterUsername": USER, "MasterUserPassword": PASSWORD}
    step(rds.create_db_cluster, Engine=POSTGRESQL, Port=port, **account | shop)
    step(service.add_instance, cluster="shop", name="shop-1")
    service.wait("shop")
    ledger = LoginLedger(service.login("shop"))
    service.stop(signal.SIGKILL)
    ledger.advance()
    service.start()

    step(service.add_instance, cluster="shop", name="shop-2")
    service.wait("shop")
    step(rds.failover_db_cluster, TargetDBInstanceIdentifier="shop-2", **shop)
    service.wait("shop")
    equal(service.members("shop"), ["shop-2", "shop-1"])
    ledger.advance()
    before_snapshot = len(ledger.acknowledged)
    step(rds.create_db_cluster_snapshot, DBClusterSnapshotIdentifier="middle", **shop)
    rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="middle")
    step(
        rds.restore_db_cluster_to_point_in_time,
        DBClusterIdentifier="clone",
        SourceDBClusterIdentifier="shop",
        RestoreType="copy-on-write",
        UseLatestRestorableTime=True,
        Port=port,
    )
    step(service.add_instance, cluster="clone", name="clone-1")
    service.wait("clone")
    ledger.verify(service.login("clone"), before_snapshot)
    delete("clone", SkipFinalSnapshot=True)

    step(rds.stop_db_cluster, **shop)
    service.wait("shop", "stopped")
    service.expect_nothing_runs()
    step(rds.start_db_cluster, **shop)
    service.wait("shop")
    ledger.advance()
    ledger.end()
    ledger.verify(ledger.login)

    delete("shop", FinalDBSnapshotIdentifier="final")
    step(rds.restore_db_cluster_from_snapshot, SnapshotIdentifier="final", Engine=POSTGRESQL, Port=port, **shop)
    step(service.add_instance, cluster="shop", name="shop-1")
    service.wait("shop")
    ledger.verify(service.login("shop"))
    delete("shop", SkipFinalSnapshot=True)
    for name in ("middle", "final"):
        step(rds.delete_db_cluster_snapshot, DBClusterSnapshotIdentifier=name)
    wait_until("the snapshots are gone", lambda: not rds.describe_db_cluster_snapshots()["DBClusterSnapshots"])
    # A hold that was left would keep its backup.
    service.expect_nothing_is_stored()


def kill_cluster(service: Service) -> None:
    """Kills the process of the service's only cluster."""

    def candidates() -> list[int]:
        return [pid for pid, arguments in service.processes().items() if arguments[1:2] == ["up"]]

    os.kill(min(wait_until("the cluster has a process", candidates, 0.02)), signal.SIGKILL)


def cluster_killed(service: Service) -> None:
    """A cluster's process is killed while it is created, while it runs, while the service is down, and at its end."""
    service.create("shop", instances=0)
    service.add_instance("shop", "shop-1")
    wait_until("the cluster has a process", service.processes, 0.02)
    time.sleep(RANDOM.random() * 2)
    kill_cluster(service)
    service.wait("shop")
    service.login("shop").sees("SELECT 1", "1")
    ledger = LoginLedger(service.login("shop"))
    ledger.advance()
    kill_cluster(service)
    ledger.advance()
    service.stop(signal.SIGKILL)
    kill_cluster(service)
    service.start()
    ledger.advance()
    ledger.end()
    service.wait("shop")
    ledger.verify(ledger.login)
    expect(service.events(SourceType="db-cluster", SourceIdentifier="shop"), "the cluster has no events")
    kill_cluster(service)
    service.delete("shop")
    service.expect_nothing_is_stored()


if __name__ == "__main__":
    print(f"SEED={SEED}", flush=True)
    run_scenarios(service_killed, cluster_killed, setup=Service)
