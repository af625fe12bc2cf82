"""Clusters that `borealis serve` runs, and that boto3 manages."""

import datetime
import json
import os
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import outside_operations  # noqa: F401
import sql_operations
from botocore.exceptions import ClientError
from deployment import CLIENT_ADDRESS, Deployment, Operation, Refused, registering
from history import Point, require
from sessions import DATABASE, Target, create_schema, query, read_state
from support.credentials import REGION
from support.login import MYSQL, POSTGRESQL
from support.service import Service
from support.system import family, send

OPERATIONS: dict[str, Operation] = dict(sql_operations.OPERATIONS)
operation = registering(OPERATIONS)
NETWORK, SMALL_CLASS = "10.88.0.0/16", "db.t4g.medium"
SETTINGS = ("BackupRetentionPeriod", "StorageType", "StorageEncrypted", "IAMDatabaseAuthenticationEnabled", "Port")
SETTINGS += ("HttpEndpointEnabled", "DBClusterParameterGroup", "DBSubnetGroup", "VpcSecurityGroups", "TagList")
SETTINGS += ("CustomEndpoints", "Endpoint", "ReaderEndpoint", "MasterUsername")
Description = dict[str, Any]


@dataclass
class Cluster:
    """What the user has chosen for a cluster."""

    name: str
    region: str = REGION
    instances: dict[str, str] = field(default_factory=dict)
    settings: Description = field(default_factory=dict)

    @property
    def arn(self) -> str:
        return f"arn:aws:rds:{self.region}:000000000000:cluster:{self.name}"


class API(Deployment):
    operations = OPERATIONS
    master_user = "master"

    def __init__(self, binary: str, layout: str, engine: str, variant: int) -> None:
        super().__init__(binary, layout, engine, variant)
        self.rds_engine = POSTGRESQL if self.is_postgresql else MYSQL
        self.locale = "C.UTF-8" if self.has_features else "en_US.UTF-8"
        self.production = Cluster("orders")
        self.secondary: Cluster | None = None
        self.was_global, self.has_group, self.is_outsider_allowed = False, False, False
        self.proxy_address = ""
        self.keys: dict[str, str] = {}
        self.clients: dict[str, Any] = {}
        self.authority = str(self.work / "trusted.crt")

    def prepare_network(self) -> None:
        subprocess.run(["ip", "route", "add", "local", NETWORK, "dev", "lo"], check=True)
        self.fleet.network.run("x", "ip -batch -", f"route add {NETWORK} via {CLIENT_ADDRESS}\n")

    def create(self) -> None:
        self.prepare_network()
        if self.engine == "mariadb":
            # The service prefers MySQL, so this sequence does not see it.
            for folder in Path("/opt").glob("mysql*"):
                subprocess.run(["mount", "-t", "tmpfs", "none", folder], check=True)
        options = ["--addresses", NETWORK, "--backup-to", self.fleet.backup]
        options += ["--storage", "rados:borealis"] * self.is_in_ceph
        if self.has_plugins:
            choices = ["balancing=mine", "scaler=mine", "replication=two-of-three", f"backend=mine:{self.work}/backend"]
            options += [f"--plugin={one}" for one in (*choices, f"backup-to=mine://{self.work}/mine")]
        else:
            options += self.replication_options() + ["--plugin", "balancing=least-connections"] * self.has_features
        options += ["--allow-extension=insert_username", "--allow-parameter=auth_delay.*"] * self.has_features
        self.service = Service(self.binary, *options)
        if self.is_encrypted:
            self.set_keys(["default", "orders"])
        self.service.environment |= self.environment
        self.service.work.rmdir()
        self.service.work, self.service.directory = self.work, self.work / "service"
        self.start_service()
        self.password = "first-Password-1"
        self.create_parameter_groups()
        self.rds(
            "create_db_cluster",
            DBClusterIdentifier=self.production.name,
            Engine=self.rds_engine,
            MasterUsername=self.master_user,
            MasterUserPassword=self.password,
            DatabaseName=DATABASE,
            BackupRetentionPeriod=3,
            BacktrackWindow=3600,
            DBClusterParameterGroupName=self.group_name(),
            StorageEncrypted=self.is_encrypted,
            **{"KmsKeyId": "alias/orders"} if self.is_encrypted else {},
            EnableIAMDatabaseAuthentication=self.has_tokens,
            # An early minor version leaves room for patches.
            **{"EngineVersion": self.version + ".1" * self.has_features} if self.version else {},
        )
        for _ in range(2):
            self.add_instance(self.production)
        self.adopt(self.production)
        create_schema(self.master(), self.has_tokens)
        self.writers.begin_epoch(read_state(self.writer()))

    def set_keys(self, names: list[str]) -> None:
        """Creates new keys with these names for the next start of the service."""
        options = [one for one in self.service.options if not str(one).startswith(("--key=", "--other-key="))]
        options += [f"--other-key={self.keys['default']}"] if self.keys else []
        for name in names:
            self.keys[name] = f"file:{self.work}/{name}{next(self.writers.numbers)}.key"
            self.tool("key", "create", self.keys[name])
        self.service.options = (*options, *(f"--key={name}={key}" for name, key in self.keys.items()))

    def restart_with_options(self) -> None:
        self.restart_service()

    def start_service(self) -> None:
        self.service.start()
        self.trust_service()

    def restart_service(self, seconds: float = 0, is_healthy: bool = True) -> None:
        self.service.stop(signal.SIGKILL)
        time.sleep(seconds)
        self.start_service()

    def kill_clusters(self) -> None:
        send([pid for process in self.service.processes() for pid in family(process)], signal.SIGKILL)

    def trust_service(self) -> None:
        self.clients = {}
        shutil.copy(self.service.directory / "ca.crt", self.authority + ".new")
        Path(self.authority + ".new").replace(self.authority)

    def group_name(self, version: str | None = None) -> str:
        return f"tuned{version or self.version}"

    def create_parameter_groups(self, region: str = REGION) -> None:
        """Creates a cluster parameter group for each installed version."""
        for found in self.rds("describe_db_engine_versions", region, Engine=self.rds_engine)["DBEngineVersions"]:
            family = found["DBParameterGroupFamily"]
            name = self.group_name(family[-2:] if self.is_postgresql else "")
            if name in [one["DBClusterParameterGroupName"] for one in self.groups(region)]:
                continue
            group = {"DBClusterParameterGroupName": name}
            self.rds(
                "create_db_cluster_parameter_group", region, **group, DBParameterGroupFamily=family, Description="-"
            )
            if self.is_postgresql:
                values = {"max_prepared_transactions": "8"}
                if self.has_features:
                    values["borealis.locale"] = self.locale
                if self.is_encrypted:
                    # The installed version stays in a group after a rebuild of the indexes, and must have no effect.
                    values["borealis.collation_version"] = os.confstr("CS_GNU_LIBC_VERSION").split()[1]
                parameters = [
                    {"ParameterName": key, "ParameterValue": value, "ApplyMethod": "pending-reboot"}
                    for key, value in values.items()
                ]
                self.rds("modify_db_cluster_parameter_group", region, **group, Parameters=parameters)

    def groups(self, region: str) -> list[Description]:
        return self.rds("describe_db_cluster_parameter_groups", region)["DBClusterParameterGroups"]

    def allows_partners(self) -> bool:
        # The other Region has parameter groups of its own.
        return not self.secondary

    def allow_logical_replication(self) -> None:
        settings = "SELECT current_setting('wal_level'), current_setting('max_logical_replication_workers')"
        if query(self.writer(), settings) != [["logical", "4"]]:
            self.replicate_logically({self.version})

    def replicate_logically(self, versions: set[str]) -> None:
        # A restored or cloned cluster has no replication workers, unless its parameter group sets them.
        values = {"rds.logical_replication": "1", "max_logical_replication_workers": "4"}
        logical = [
            {"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()
        ]
        for group in {self.production.settings["DBClusterParameterGroup"], *map(self.group_name, versions)}:
            self.rds("modify_db_cluster_parameter_group", DBClusterParameterGroupName=group, Parameters=logical)
        self.settle()
        for name in sorted(self.production.instances):
            self.rds("reboot_db_instance", DBInstanceIdentifier=name)
            self.settle()

    # Requests.

    def call(self, service: str, name: str, region: str, /, **arguments: object) -> Description:
        if (service, region) not in self.clients:
            self.clients[service, region] = self.service.client(service, region)
        if not name.startswith(("describe", "list")):
            with (self.work / "commands.log").open("a") as log:
                print(time.strftime("%T"), region, name, arguments, file=log)
        try:
            return getattr(self.clients[service, region], name)(**arguments)
        except ClientError as error:
            require(error.response["Error"]["Code"] != "InternalFailure", "no request fails internally", error)
            raise Refused(str(error)) from None

    def rds(self, name: str, region: str | None = None, /, **arguments: object) -> Description:
        return self.call("rds", name, region or self.production.region, **arguments)

    def on(self, cluster: Cluster, name: str, /, **arguments: object) -> Description:
        return self.rds(name, cluster.region, DBClusterIdentifier=cluster.name, **arguments)

    def add_instance(self, cluster: Cluster, size: str = SMALL_CLASS) -> None:
        name = f"db{next(self.writers.numbers)}"
        self.on(cluster, "create_db_instance", DBInstanceIdentifier=name, Engine=self.rds_engine, DBInstanceClass=size)
        cluster.instances[name] = size

    def delete_instance(self, cluster: Cluster, name: str) -> None:
        self.rds("delete_db_instance", cluster.region, DBInstanceIdentifier=name)
        del cluster.instances[name]

    def delete(self, cluster: Cluster, **options: object) -> None:
        for name in sorted(cluster.instances):
            self.delete_instance(cluster, name)
        self.on(cluster, "delete_db_cluster", **options or {"SkipFinalSnapshot": True}, DeleteAutomatedBackups=True)

        def is_gone() -> None:
            names = [
                one["DBClusterIdentifier"] for one in self.rds("describe_db_clusters", cluster.region)["DBClusters"]
            ]
            require(cluster.name not in names, "a deleted cluster disappears", cluster.name)

        self.eventually(is_gone)

    # Observations.

    def describe(self, cluster: Cluster) -> Description:
        return self.on(cluster, "describe_db_clusters")["DBClusters"][0]

    def instances(self, cluster: Cluster) -> list[Description]:
        selection = [{"Name": "db-cluster-id", "Values": [cluster.name]}]
        return self.rds("describe_db_instances", cluster.region, Filters=selection)["DBInstances"]

    def check_status(self, cluster: Cluster, wanted: str = "available") -> Description:
        found, instances = self.describe(cluster), self.instances(cluster)
        statuses = [found["Status"], *(one["DBInstanceStatus"] for one in instances)]
        if set(statuses) != {wanted}:
            events = self.rds("describe_events", cluster.region, MaxRecords=1000)["Events"][-3:]
            details = f"{cluster.name} has {statuses}; {[event['Message'] for event in events]}"
            require(False, "the API reports a problem if and only if there is one", details)
        classes = {one["DBInstanceIdentifier"]: one["DBInstanceClass"] for one in instances}
        require(classes == cluster.instances, "settings are those chosen", f"{cluster.name} has {classes}")
        return found

    def settle(self, cluster: Cluster | None = None, status: str = "available") -> Description:
        return self.eventually(lambda: self.check_status(cluster or self.production, status))

    def adopt(self, cluster: Cluster) -> None:
        """Takes the present settings of a new cluster as the user's choice."""
        found = self.settle(cluster)
        cluster.settings = {name: found.get(name) for name in SETTINGS}

    def clusters(self) -> list[Cluster]:
        return [self.production, *filter(None, [self.secondary])]

    def target(self, cluster: Cluster, host: str | None = None, name: str = "cluster") -> Target:
        address = f"{host or cluster.settings['Endpoint']}:{cluster.settings['Port']}"
        return Target(self.engine, address, self.authority, name)

    def targets(self) -> list[Target]:
        proxies = [Target(self.engine, self.proxy_address, self.authority, "proxy")] * bool(self.proxy_address)
        return [self.target(self.production), *proxies]

    def readers(self) -> list[Target]:
        found = []
        for cluster in self.clusters():
            members = self.check_status(cluster)["DBClusterMembers"]
            writers = [one["DBInstanceIdentifier"] for one in members if one["IsClusterWriter"]]
            for one in self.instances(cluster):
                if one["DBInstanceIdentifier"] not in writers:
                    found.append(self.target(cluster, one["Endpoint"]["Address"], one["DBInstanceIdentifier"]))
        return found

    def directory(self, cluster: Cluster) -> str:
        resource = self.describe(cluster)["DbClusterResourceId"].split("-")[-1].lower()
        found = [path for path in self.service.cluster_directories() if resource in path.name.lower()]
        require(len(found) == 1, "a cluster has a directory", resource)
        return str(found[0])

    def directories(self) -> list[str]:
        return [self.directory(self.production)]

    def current_point(self) -> Point:
        # boto3 drops the fractions of a second.
        now = int(time.time()) + 1
        time.sleep(now - time.time())
        moment = datetime.datetime.fromtimestamp(now, datetime.timezone.utc)
        return Point(moment.isoformat(), self.writers.epoch, now, now, self.version)

    def check_settings(self) -> None:
        for cluster in self.clusters():
            found, wanted = self.check_status(cluster), cluster.settings
            wrong = [f"{name} is {found.get(name)}" for name in wanted if found.get(name) != wanted[name]]
            require(not wrong, "settings are those chosen", f"{cluster.name}: {'; '.join(wrong)}")
        status = json.loads(self.tool("status", self.directory(self.production), "--json"))
        found = (status.get("redundancy", {}).get("requiredCopies"), status.get("backup", {}).get("windowSeconds"))
        wanted = (self.copies, self.production.settings["BackupRetentionPeriod"] * 86400)
        require(found == wanted, "settings are those chosen", f"the copies and the retention are {found}")
        if self.is_postgresql:
            locale = query(self.writer(), "SELECT datcollate FROM pg_database WHERE datname = current_database()")
            require(locale == [[self.locale]], "settings are those chosen", f"the locale is {locale}")

    def check_access(self) -> None:
        super().check_access()
        self.check_outsider(self.targets(), self.is_outsider_allowed)
