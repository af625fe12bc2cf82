#!/usr/bin/env python3
"""Proxies and version changes through the RDS API. Usage: api.py BINARY [SCENARIO...]"""

import dataclasses
import shutil
import tempfile
from pathlib import Path

from support.checks import equal, expect
from support.credentials import without_account
from support.login import DATABASE, PASSWORD, USER
from support.scenarios import run_scenarios
from support.service import Service, refused, window
from support.system import environment
from support.waiting import wait_until
from support.workload import UPGRADE_SOURCE, connect, installation, path_with_package, value

ROLE = "arn:aws:iam::000000000000:role/proxy"


def proxies(binary: str) -> None:
    with Service(binary) as service:
        rds, login = service.rds, service.create("shop", instances=2)
        settings = {"RoleArn": ROLE, "VpcSubnetIds": ["a", "b"], "Auth": [{"IAMAuth": "DISABLED"}]}
        refused("InvalidParameterValue", rds.create_db_proxy, DBProxyName="pool", EngineFamily="MYSQL", **settings)
        proxy = rds.create_db_proxy(DBProxyName="pool", EngineFamily="POSTGRESQL", **settings)["DBProxy"]
        rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["shop"])

        def health() -> set[str]:
            targets = rds.describe_db_proxy_targets(DBProxyName="pool")["Targets"]
            return {one["TargetHealth"]["State"] for one in targets if one["Type"] == "RDS_INSTANCE"}

        wait_until("the targets are available", lambda: health() == {"AVAILABLE", "UNUSED"})
        reading = rds.create_db_proxy_endpoint(
            DBProxyName="pool", DBProxyEndpointName="reading", TargetRole="READ_ONLY", VpcSubnetIds=["a"]
        )["DBProxyEndpoint"]
        dataclasses.replace(login, host=reading["Endpoint"], port=5432).sees("SELECT pg_is_in_recovery()", "t")
        with connect(f"{proxy['Endpoint']}:5432", USER, PASSWORD, dbname=DATABASE) as client:
            client.execute("CREATE TABLE t AS SELECT 7 AS n")
            rds.failover_db_cluster(DBClusterIdentifier="shop")
            wait_until("the writer has moved", lambda: service.members("shop")[0] == "shop-2")
            rds.modify_db_proxy_target_group(
                DBProxyName="pool", TargetGroupName="default", ConnectionPoolConfig={"MaxConnectionsPercent": 50}
            )
            service.restart()
            equal(value(client, "SELECT n FROM t"), 7)
        equal([one["DBProxyName"] for one in service.aws("rds", "describe-db-proxies")["DBProxies"]], ["pool"])
        rds.delete_db_proxy(DBProxyName="pool")
        through = dataclasses.replace(login, host=proxy["Endpoint"], port=5432)
        wait_until("the proxy has stopped", lambda: through.attempt("SELECT 1").returncode != 0)
        refused("DBProxyNotFoundFault", rds.describe_db_proxies, DBProxyName="pool")


def engine_versions(binary: str) -> None:
    folder = Path(tempfile.mkdtemp(prefix="package."))
    folder.chmod(0o755)
    package = folder / "pg"
    package.symlink_to(installation("17.9"))
    with environment(PATH=path_with_package(folder)), Service(binary) as service:
        rds = service.rds
        oldest = UPGRADE_SOURCE
        for name, version in (("old", oldest.split(".")[0]), ("new", "17")):
            group = {"DBParameterGroupFamily": f"aurora-postgresql{version}", "Description": "-"}
            rds.create_db_parameter_group(DBParameterGroupName=name, **group)
        timeout = {"ParameterName": "transaction_timeout", "ParameterValue": "1h", "ApplyMethod": "immediate"}
        rds.modify_db_parameter_group(DBParameterGroupName="new", Parameters=[timeout])
        login = service.create("shop", instances=2, EngineVersion=oldest)
        first = {"DBInstanceIdentifier": "shop-1"}
        refused("InvalidParameterCombination", rds.modify_db_instance, **first, DBParameterGroupName="new")
        rds.modify_db_instance(**first, DBParameterGroupName="old")
        login.sql("CREATE TABLE t AS SELECT 7 AS n, 'now'::regproc AS p")
        equal(login.sql("SHOW server_version").split()[0], oldest)
        change = {"DBClusterIdentifier": "shop", "EngineVersion": "17.9", "ApplyImmediately": True}
        refused("InvalidParameterCombination", rds.modify_db_cluster, **change)
        upgrade = change | {"AllowMajorVersionUpgrade": True}
        refused("InvalidParameterCombination", rds.modify_db_cluster, **upgrade)
        upgrade["DBInstanceParameterGroupName"] = "new"
        rds.modify_db_cluster(**upgrade)
        wait_until("an event explains the failure", lambda: any("rehearsal" in one for one in service.events()))
        equal(service.wait("shop")["EngineVersion"], oldest)
        login.sql("ALTER TABLE t DROP p")
        rds.modify_db_cluster(**upgrade | {"ApplyImmediately": False, "PreferredMaintenanceWindow": window(48)})
        equal(service.wait("shop")["PendingModifiedValues"], {"EngineVersion": "17.9"})
        equal(service.instance("shop-1")["DBParameterGroups"][0]["DBParameterGroupName"], "old")
        rds.modify_db_cluster(DBClusterIdentifier="shop", PreferredMaintenanceWindow=window(-1))
        wait_until("the window has applied the upgrade", lambda: service.wait("shop")["EngineVersion"] == "17.9")
        login.sees("SHOW transaction_timeout", "1h")
        equal(login.sql("SELECT n, current_setting('server_version') FROM t"), "7|17.9")
        equal(login.sql("SELECT DISTINCT datcollate, 'a' < 'B' FROM pg_database"), "en_US.UTF-8|t")
        snapshots = rds.describe_db_cluster_snapshots(DBClusterIdentifier="shop")["DBClusterSnapshots"]
        expect(oldest in [one["EngineVersion"] for one in snapshots], snapshots)
        package.unlink()
        package.symlink_to(installation("17.10"))
        rds.modify_db_cluster(**change | {"EngineVersion": "17.10"})
        equal(service.wait("shop")["EngineVersion"], "17.10")
        equal(login.sql("SHOW server_version"), "17.10")
    shutil.rmtree(folder)


if __name__ == "__main__":
    run_scenarios(proxies, engine_versions, setup=without_account)
