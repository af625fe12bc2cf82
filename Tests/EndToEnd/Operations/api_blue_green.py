#!/usr/bin/env python3
"""Blue/green deployments through the RDS API. Usage: api_blue_green.py BINARY [SCENARIO...]"""

import contextlib
import dataclasses
import itertools
import signal
import threading
import time
from collections.abc import Iterator

import psycopg
from support.branches import create_group
from support.checks import equal, expect
from support.credentials import without_account
from support.login import DATABASE, PASSWORD, POSTGRESQL, USER, Login
from support.scenarios import run_scenarios
from support.service import SMALL, Description, Service, refused
from support.system import environment
from support.waiting import wait_until
from support.workload import UPGRADE_SOURCE, connect, installation, path_with_package

SHOP = {"DBClusterIdentifier": "shop"}
OPTIONS = (*SMALL, "--memory", "8GiB")
LEDGER = "CREATE TABLE ledger (n int PRIMARY KEY, serial bigserial UNIQUE)"
LAUNCHERS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_cron scheduler'"


def logical_group(service: Service, version: str) -> str:
    group = {"DBClusterParameterGroupName": f"logical{version}"}
    family = f"aurora-postgresql{version}"
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="-")
    logical = {"ParameterName": "rds.logical_replication", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=[logical])
    return group["DBClusterParameterGroupName"]


def default_group(service: Service) -> str:
    version = service.rds.describe_db_engine_versions(Engine="aurora-postgresql", DefaultOnly=True)
    return logical_group(service, version["DBEngineVersions"][0]["MajorEngineVersion"])


class Deployment:
    def __init__(self, service: Service, **settings: object) -> None:
        self.service = service
        source = {"BlueGreenDeploymentName": "next", "Source": service.cluster("shop")["DBClusterArn"]}
        created = service.rds.create_blue_green_deployment(**source, **settings)["BlueGreenDeployment"]
        self.id = {"BlueGreenDeploymentIdentifier": created["BlueGreenDeploymentIdentifier"]}
        self.green = created["Target"].split(":")[-1]

    def settled(self) -> Description:
        def describe() -> Description | None:
            found = self.service.rds.describe_blue_green_deployments(**self.id)["BlueGreenDeployments"][0]
            return None if found["Status"] in ("PROVISIONING", "SWITCHOVER_IN_PROGRESS") else found

        return wait_until("the deployment has settled", describe)

    def reaches(self, status: str, details: str = "") -> None:
        found = self.settled()
        expect(found["Status"] == status and details in found.get("StatusDetails", ""), (found, self.service.events()))
        # RDS has the status INVALID_CONFIGURATION only for a deployment, and not for its members.
        members = {one["Status"] for one in found["SwitchoverDetails"]} - {"MISSING_TARGET"}
        equal(members, {"PROVISIONING" if status == "INVALID_CONFIGURATION" else status})

    def switch_over(self) -> None:
        for name in ("shop", self.green):
            self.service.wait(name)
        self.service.rds.switchover_blue_green_deployment(**self.id)


@contextlib.contextmanager
def writing(login: Login) -> Iterator[None]:
    """Commits to one address all the time, and expects every acknowledged row there afterwards."""
    times: dict[int, float] = {}
    is_done = threading.Event()

    def write() -> None:
        numbers = itertools.count()
        while not is_done.wait(0.02):
            address = f"{login.host}:{login.port}"
            with contextlib.suppress(psycopg.Error), connect(address, USER, PASSWORD, dbname=DATABASE) as client:
                while not is_done.wait(0.005):
                    client.execute("INSERT INTO ledger VALUES (%s)", [number := next(numbers)])
                    times[number] = time.monotonic()

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        yield
        count = len(times)
        wait_until("the client commits", lambda: len(times) > count + 10)
    finally:
        is_done.set()
    writer.join()
    equal(set(times) - set(map(int, login.sql("SELECT n FROM ledger").split())), set())
    pause = max(later - earlier for earlier, later in itertools.pairwise(times.values()))
    print(f"{len(times)} commits; the longest pause took {pause:.1f} s")


def upgrade(binary: str) -> None:
    """Green has the next version, and takes over the names, the addresses and the proxy of blue under writes."""
    path = f"{path_with_package('/nonexistent')}:{installation('17.10')}/bin"
    with environment(PATH=path), Service(binary, *OPTIONS) as service:
        rds, old = service.rds, UPGRADE_SOURCE.split(".")[0]
        shop = service.create(
            "shop", instances=2, EngineVersion=old, DBClusterParameterGroupName=logical_group(service, old)
        )
        equal(service.cluster("shop")["EngineVersion"], UPGRADE_SOURCE)
        shop.sql(f"{LEDGER}; CREATE EXTENSION pg_buffercache; REVOKE CONNECT ON DATABASE shop FROM PUBLIC")
        custom = rds.create_db_cluster_endpoint(
            **SHOP, DBClusterEndpointIdentifier="reports", EndpointType="ANY", StaticMembers=["shop-2"]
        )
        proxy = rds.create_db_proxy(
            DBProxyName="pool", EngineFamily="POSTGRESQL", RoleArn="arn:aws:iam::000000000000:role/r",
            VpcSubnetIds=["a", "b"], Auth=[{"IAMAuth": "DISABLED"}],
        )["DBProxy"]  # fmt: skip
        rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["shop"])
        service.wait("shop")
        refused("InvalidParameterCombination", Deployment, service=service, TargetEngineVersion="17")
        with writing(shop):
            group = logical_group(service, "17")
            deployment = Deployment(service, TargetEngineVersion="17", TargetDBClusterParameterGroupName=group)
            deployment.reaches("AVAILABLE")
            green = service.login(deployment.green)
            equal(green.sql("SHOW server_version"), "17.10")
            green.denied("INSERT INTO ledger VALUES (-1)", "read-only")
            shop.denied("CREATE TABLE t ()", "blue/green")
            refused("InvalidDBClusterStateFault", rds.stop_db_cluster, **SHOP)
            rds.failover_db_cluster(**SHOP)
            wait_until("blue has failed over", lambda: service.members("shop")[0] == "shop-2")
            deployment.switch_over()
            deployment.reaches("SWITCHOVER_COMPLETED")
        equal((service.wait("shop")["EngineVersion"], service.login("shop")), ("17.10", shop))
        shop.sql("CREATE TABLE t (); CREATE EXTENSION amcheck; CREATE ROLE app")
        equal(shop.sql("SELECT count(*) FROM pg_roles WHERE rolname = 'borealis_blue_green'"), "0")
        identity = "SELECT aurora_db_instance_identifier(), current_setting('server_version')"
        dataclasses.replace(shop, host=custom["Endpoint"]).sees(identity, "shop-2|17.10")
        dataclasses.replace(shop, host=proxy["Endpoint"], port=5432).sees(identity, "shop-1|17.10")
        service.wait("shop-old1")
        service.login("shop-old1").denied("DELETE FROM ledger", "read-only")
        delete = rds.delete_blue_green_deployment
        refused("InvalidBlueGreenDeploymentStateFault", delete, **deployment.id, DeleteTarget=True)
        delete(**deployment.id)
        service.delete("shop-old1")
        equal(shop.sql("SELECT count(*) FROM pg_subscription"), "0")


def refusals(binary: str) -> None:
    """A deployment that cannot work says why, and leaves blue as it was."""
    with Service(binary, *OPTIONS) as service:
        rds, shop = service.rds, service.create("shop")
        refused("SourceClusterNotSupportedFault", Deployment, service=service)
        rds.modify_db_cluster(**SHOP, DBClusterParameterGroupName=default_group(service))
        service.wait("shop")
        rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
        service.wait("shop")
        shop.sql(f"{LEDGER}; CREATE TABLE keyless (n int)")
        deployment = Deployment(service)
        deployment.reaches("INVALID_CONFIGURATION", "keyless has no replica identity")
        rds.delete_blue_green_deployment(**deployment.id, DeleteTarget=True)
        refused("BlueGreenDeploymentNotFoundFault", rds.describe_blue_green_deployments, **deployment.id)

        # The expressions of a table must not run as a superuser on green.
        check = "NOT (SELECT rolsuper FROM pg_catalog.pg_roles WHERE rolname = current_user)"
        shop.sql(f"DROP TABLE keyless; CREATE FUNCTION is_plain() RETURNS bool LANGUAGE sql AS 'SELECT {check}'")
        shop.sql("ALTER TABLE ledger ADD CHECK (public.is_plain())")
        deployment = Deployment(service)
        deployment.reaches("AVAILABLE")
        green = service.login(deployment.green)
        shop.sql("INSERT INTO ledger VALUES (1); TRUNCATE ledger; INSERT INTO ledger VALUES (2)")
        green.sees("SELECT n FROM ledger", "2")
        green.sql("BEGIN READ WRITE; INSERT INTO ledger VALUES (-1, -1); COMMIT")
        deployment.switch_over()
        deployment.reaches("SWITCHOVER_FAILED", "ledger")
        shop.sql("INSERT INTO ledger VALUES (3)")
        green.sees("SELECT max(n) FROM ledger", "3")
        rds.delete_blue_green_deployment(**deployment.id)
        for name in ("shop", deployment.green):
            service.wait(name)
            wait_until("DDL works", lambda name=name: service.login(name).attempt("CREATE TABLE t ()").returncode == 0)
            equal(service.login(name).sql("SELECT count(*) FROM pg_replication_slots"), "0")
        equal(
            {one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]}, {"shop", deployment.green}
        )


def crashes(binary: str) -> None:
    """The service is killed again and again during the creation and the switchover."""
    with Service(binary, *OPTIONS) as service:
        shop = service.create("shop", DBClusterParameterGroupName=default_group(service))
        shop.sql(LEDGER)

        def interrupt(deployment: Deployment) -> None:
            for count in itertools.count(1):
                found = service.rds.describe_blue_green_deployments(**deployment.id)["BlueGreenDeployments"][0]
                if found["Status"] not in ("PROVISIONING", "SWITCHOVER_IN_PROGRESS"):
                    return
                time.sleep(0.15 * count)
                service.restart(signal.SIGKILL)

        with writing(shop):
            deployment = Deployment(service)
            interrupt(deployment)
            deployment.reaches("AVAILABLE")
            deployment.switch_over()
            interrupt(deployment)
            deployment.reaches("SWITCHOVER_COMPLETED")
        equal(service.wait("shop")["DbClusterResourceId"].startswith("shop-green"), True)


def jobs(binary: str) -> None:
    """Only production runs a scheduler, before and after the switchover."""
    with Service(binary, *OPTIONS) as service:
        values = {"rds.logical_replication": "1", "shared_preload_libraries": "pg_cron"}
        shop = service.create("shop", **create_group(service, POSTGRESQL, values))
        deployment = Deployment(service)
        deployment.reaches("AVAILABLE")
        equal((shop.sql(LAUNCHERS), service.login(deployment.green).sql(LAUNCHERS)), ("1", "0"))
        deployment.switch_over()
        deployment.reaches("SWITCHOVER_COMPLETED")
        shop.sees(LAUNCHERS, "1")
        service.wait("shop-old1")
        equal(service.login("shop-old1").sql(LAUNCHERS), "0")
        service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1-old1")
        service.login("shop-old1").sees(LAUNCHERS, "1")


if __name__ == "__main__":
    run_scenarios(upgrade, refusals, crashes, jobs, setup=without_account)
