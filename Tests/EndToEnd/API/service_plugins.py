#!/usr/bin/env python3
"""Runs the example CustomCommand as a service, on three machines and on one, with all five kinds of plugins."""

import contextlib
import dataclasses
import json
import shutil
import subprocess
from pathlib import Path

from support.checks import equal, expect
from support.ledger import ledgers
from support.login import DATABASE, PASSWORD, POSTGRESQL, USER
from support.machines import Fleet, isolate, settle
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import wait_until


def choose(service: Service) -> None:
    """Gives all clusters the backend and the resolver, and `shop` the other three plugins too."""
    choices = [f"backend=mine:{service.work}/nodes", "balancing=mine", "shop.replication=two-of-three"]
    choices += ["shop.scaler=mine", f"shop.backup-to=mine://{service.work}/mine"]
    service.options = (*service.options, *(f"--plugin={choice}" for choice in choices))


def logs(service: Service, cluster: str) -> list[Path]:
    """The logs of the storage nodes that have data in the custom backend."""
    return [log for log in service.work.glob(f"nodes/{cluster}-*/*/log") if log.stat().st_size]


def create_shop(service: Service) -> None:
    rds, common = service.rds, {"DBClusterIdentifier": "shop", "Engine": POSTGRESQL}
    master = {"MasterUsername": USER, "MasterUserPassword": PASSWORD, "DatabaseName": DATABASE}
    rds.create_db_cluster(**common, **master, ServerlessV2ScalingConfiguration={"MinCapacity": 1, "MaxCapacity": 4})
    for number in 1, 2, 3:
        rds.create_db_instance(**common, DBInstanceIdentifier=f"shop-{number}", DBInstanceClass="db.serverless")
    custom = rds.create_db_cluster_endpoint(
        DBClusterIdentifier="shop", DBClusterEndpointIdentifier="all", EndpointType="ANY"
    )
    service.wait("shop")
    wait_until("the endpoint exists", lambda: "creating" not in str(rds.describe_db_cluster_endpoints()))
    for host in service.cluster("shop")["ReaderEndpoint"], custom["Endpoint"]:
        login = dataclasses.replace(service.login("shop"), host=host)
        login.sees("SELECT aurora_db_instance_identifier()", "shop-3")
        equal({login.sql("SELECT aurora_db_instance_identifier()") for _ in range(12)}, {"shop-3"})
    equal(len(logs(service, "shop")), 3)
    equal([folder.name[:5] for folder in (service.work / "mine").iterdir()], ["shop-"])
    files = [*service.work.glob("*/s/hosts/*/cluster.json"), *service.directory.glob("clusters/*/cluster.json")]
    equal({one["size"] for file in files for one in json.loads(file.read_text())["instances"]}, {"mine"})


def copy_and_delete(service: Service) -> None:
    """A restored cluster gets the plugins for its own identifier, and its deletion empties the backend."""
    service.login("shop").sql("CREATE TABLE t AS SELECT 7 AS n")
    service.rds.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="copy", SourceDBClusterIdentifier="shop", UseLatestRestorableTime=True
    )
    service.add_instance("copy", "copy-1")
    service.wait("copy")
    equal((service.login("copy").sql("SELECT n FROM t"), len(logs(service, "copy"))), ("7", 6))
    service.delete("copy")
    wait_until("the backend is empty", lambda: not logs(service, "copy"))
    equal(service.login("shop").sql("SELECT n FROM t"), "7")


def offers_global_clusters(service: Service) -> bool:
    versions = service.rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"]
    return any(version["SupportsGlobalDatabases"] for version in versions)


def three_machines(binary: str) -> None:
    fleet = Fleet(binary)
    choose(fleet)
    with fleet:
        create_shop(fleet)
        expect(offers_global_clusters(fleet), "the API hides global clusters")
        with ledgers(fleet.login("shop")) as (ledger,):
            fleet.machines["a"].lose(with_disk=True)
            ledger.measure_pause()
            fleet.machines["a"].boot()
            wait_until("the new node uses the backend", lambda: len(logs(fleet, "shop")) == 4)
            settle(fleet)
            fleet.route(avoiding="b")
            fleet.machines["b"].stop()
            ledger.measure_pause()
            syncs = max(int(file.read_text()) for file in fleet.work.glob("nodes/shop-*/*/syncs"))
            expect(syncs > len(ledger.acknowledged) / 2, f"the backend has counted only {syncs} syncs")
            fleet.machines["b"].start()
            settle(fleet)
        copy_and_delete(fleet)


def one_machine(binary: str) -> None:
    """The loss of the cluster's directory leaves data in the backend, which must not hinder the recovery."""
    service = Service(binary, "--memory", "64GiB")
    choose(service)
    with service:
        create_shop(service)
        expect(offers_global_clusters(service), "the API hides global clusters")
        copy_and_delete(service)
        service.rds.stop_db_cluster(DBClusterIdentifier="shop")
        wait_until("the cluster has stopped", lambda: service.cluster("shop")["Status"] == "stopped")
        shutil.rmtree(next(service.directory.glob("clusters/shop-*")))
        wait_until("the cluster is restored", lambda: "has been recovered" in service.log())
        equal(len(logs(service, "shop")), 6)
        for choice, reason in {
            "backend=other": "valid values are mine",
            "shop.scaler=other": "unknown capacity scaler",
            "balancing=other": "unknown endpoint resolver",
            "resolver=mine": "is not a kind of plugin",
            "backup-to=/backups": "specify an address",
            "backend": "needs the form",
        }.items():
            command = [binary, "serve", str(service.work / "other"), "--port", "0", "--plugin", choice]
            said = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stderr
            expect(reason in said and not (service.work / "other").exists(), said)


if __name__ == "__main__":
    isolate()
    run_scenarios(three_machines, one_machine, setup=contextlib.nullcontext)
