#!/usr/bin/env python3
"""Replication with outside PostgreSQL servers through the RDS API, with only the rights of the master user.

Usage: postgresql_api.py BINARY [SCENARIO...]
"""

import contextlib
import functools
import shutil
from collections.abc import Iterator

from postgresql_partners import FEED, SLOT, Exchange
from support.checks import equal
from support.login import POSTGRESQL, Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.service import Service, open_copy, take_snapshot
from support.waiting import wait_until

GROUP = {"DBClusterParameterGroupName": "logical"}


@contextlib.contextmanager
def recoverable(binary: str) -> Iterator[Service]:
    """A service whose backup destination is outside its directory."""
    service = Service(binary)
    service.options += ("--backup-to", str(service.work / "backups"))
    with service:
        yield service


def create(service: Service) -> Login:
    family = service.rds.describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"][0]
    service.rds.create_db_cluster_parameter_group(
        **GROUP, DBParameterGroupFamily=family["DBParameterGroupFamily"], Description="-"
    )
    values = {"rds.logical_replication": "1", "max_logical_replication_workers": "4"}
    listed = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**GROUP, Parameters=listed)
    return service.create("shop", **GROUP)


def await_event(service: Service, cause: str) -> None:
    def is_posted() -> bool:
        return any(all(part in event for part in (SLOT[:23], FEED[:17], cause)) for event in service.events())

    wait_until(f"an event says that the database was {cause}", is_posted)


def restore(service: Service) -> None:
    """A restore whose parameter group allows workers does not take the original's slot."""
    shop = create(service)
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop, outside)
        take_snapshot(service, "shop", "before")
        shop.sql("ALTER SUBSCRIPTION feed DISABLE")
        exchange.write()
        service.rds.restore_db_cluster_from_snapshot(
            DBClusterIdentifier="copy", SnapshotIdentifier="before", Engine=POSTGRESQL, **GROUP
        )
        copy = open_copy(service, "copy")
        equal(copy.sql("SELECT subenabled FROM pg_subscription"), "f")
        copy.sql("DROP SUBSCRIPTION feed")
        equal(copy.sql("SELECT count(pg_drop_replication_slot(slot_name)::text) FROM pg_replication_slots"), "1")
        shop.sql("ALTER SUBSCRIPTION feed ENABLE")
        exchange.flows()


def rebuild(service: Service) -> None:
    """A cluster that the service recovers from its backup ends its replication, which its master user sets up again."""
    shop = create(service)
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop, outside)
        service.stop()
        length = len(outside.log())
        for directory in service.cluster_directories():
            wait_until("the cluster has stopped", functools.partial(service.stop_cluster, directory))
            shutil.rmtree(directory)
        service.start()
        wait_until("the cluster is recovered", lambda: "The cluster has been recovered" in service.events())
        service.wait("shop")
        exchange.has_ended(length)
        await_event(service, "restored")
        exchange.set_up_again()


if __name__ == "__main__":
    run_scenarios(restore, rebuild, setup=recoverable)
