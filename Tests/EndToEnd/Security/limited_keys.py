#!/usr/bin/env python3
"""Limited access keys, each role with the AWS CLI against two clusters. Usage: limited_keys.py BINARY [SCENARIO...]"""

import configparser
import json
import shlex
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from botocore.exceptions import ClientError
from support.checks import equal, expect
from support.credentials import REGION, token, without_account
from support.login import POSTGRESQL
from support.machines import Fleet, isolate
from support.places import client
from support.scenarios import run_scenarios
from support.service import Service, refused, take_snapshot
from support.system import run
from support.waiting import TIMEOUT, wait_until

BRANCH = {"RestoreType": "copy-on-write", "Tags": [{"Key": "borealis:branch", "Value": "unlimited"}]}
BRANCH |= {"ServerlessV2ScalingConfiguration": {"MinCapacity": 0, "MaxCapacity": 1}}


class Key:
    """A key that `tool` adds to a service, and the clients that use its profile."""

    def __init__(self, service: Service, tool: Callable[..., str], role: str, *options: str) -> None:
        self.service, self.name, self.path = service, role, service.work / f"{role}.profile"
        self.path.write_text(tool("access-key", "add", service.directory, role, "--role", role, *options) + "\n")
        profiles = configparser.ConfigParser()
        profiles.read(self.path)
        self.id, self.secret = profiles[role]["aws_access_key_id"], profiles[role]["aws_secret_access_key"]

    def client(self, name: str = "rds") -> Any:
        return self.service.client(name, key=self.id, secret=self.secret)

    def aws(self, line: str, error: str = "") -> Any:
        command = ["aws", "--endpoint-url", self.service.endpoint, "--region", REGION, "--profile", self.name]
        environment = self.service.environment | {"AWS_SHARED_CREDENTIALS_FILE": str(self.path)}
        done = subprocess.run(
            command + shlex.split(line), env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        expect(f"({error})" in done.stderr if error else done.returncode == 0, f"{line}: {done.stdout}{done.stderr}")
        return json.loads(done.stdout or "null")

    def login(self, service: Service, cluster: str, user: str) -> str | None:
        found = service.cluster(cluster)
        target = f"{found['Endpoint']}:{found['Port']}"
        return client("postgresql", target, user, token(target, user, self.id, self.secret))


def check_listings(key: Key) -> None:
    """Every listing of a key with full access names the other team, and that of a limited key only its own."""
    listings = [("rds", f"describe_{name}", {}) for name in ("db_clusters", "db_instances", "events")]
    listings += [("rds", f"describe_db_cluster_{name}", {}) for name in ("snapshots", "endpoints", "parameter_groups")]
    listings += [("rds", f"describe_{name}", {}) for name in ("db_proxies", "db_proxy_endpoints", "global_clusters")]
    listings += [("rds", "describe_db_snapshots", {}), ("rds", "describe_db_cluster_automated_backups", {})]
    listings += [("secretsmanager", "list_secrets", {}), ("cloudwatch", "list_metrics", {})]
    listings += [("logs", "describe_log_groups", {})]
    listings += [("application-autoscaling", "describe_scalable_targets", {"ServiceNamespace": "rds"})]
    for api, name, arguments in listings:
        full = getattr(key.service.client(api), name)
        wait_until(f"{name} lists blog", lambda full=full, arguments=arguments: "blog" in str(full(**arguments)))
        expect("blog" not in (seen := str(getattr(key.client(api), name)(**arguments))), f"{key.name}: {seen}")
    equal(key.aws("rds describe-db-clusters --query DBClusters[].DBClusterIdentifier"), ["shop"])


def create_teams(service: Service) -> None:
    rds = service.rds
    settings = {"EnableHttpEndpoint": True, "EnableIAMDatabaseAuthentication": True, "EngineVersion": "15"}
    for team in ("shop", "blog"):
        login = service.create(team, EnableCloudwatchLogsExports=["postgresql"], **settings)
        login.sql("CREATE USER app IN ROLE rds_iam")
        rds.modify_db_cluster(DBClusterIdentifier=team, ManageMasterUserPassword=True)
    for team in ("shop", "blog"):
        service.wait(team)
    take_snapshot(service, "blog", "shop-misnamed")
    rds.create_db_snapshot(DBInstanceIdentifier="blog-1", DBSnapshotIdentifier="blog-instance")
    rds.create_db_cluster_parameter_group(
        DBClusterParameterGroupName="blog", DBParameterGroupFamily="aurora-postgresql15", Description="-"
    )
    proxy = {"RoleArn": "arn:aws:iam::000000000000:role/proxy", "VpcSubnetIds": ["subnet-1"]}
    rds.create_db_proxy(DBProxyName="blog", EngineFamily="POSTGRESQL", Auth=[{"IAMAuth": "DISABLED"}], **proxy)
    rds.create_global_cluster(GlobalClusterIdentifier="blog", Engine=POSTGRESQL)
    target = {"ServiceNamespace": "rds", "ScalableDimension": "rds:cluster:ReadReplicaCount"}
    scaling = service.client("application-autoscaling")
    scaling.register_scalable_target(**target, ResourceId="cluster:blog", MinCapacity=0, MaxCapacity=0)
    # The name of this cluster is then given to the other team, which must not inherit its backup.
    service.create("shop-blog", EngineVersion="15")
    service.delete("shop-blog", FinalDBSnapshotIdentifier="shop-final", DeleteAutomatedBackups=False)


def statement(service: Service, cluster: str, secret: str) -> str:
    arn, found = service.cluster(cluster)["DBClusterArn"], service.cluster(secret)["MasterUserSecret"]["SecretArn"]
    return f"rds-data execute-statement --resource-arn {arn} --secret-arn {found} --sql 'SELECT 1 AS confidential'"


def check_owner(service: Service, owner: Key) -> None:
    equal(owner.aws(statement(service, "shop", "shop"))["records"], [[{"longValue": 1}]])
    owner.aws(statement(service, "blog", "blog"), "AccessDeniedException")
    owner.aws(statement(service, "shop", "blog"), "AccessDeniedException")
    owner.aws("ec2 create-security-group --group-name shop --description shop", "UnauthorizedOperation")
    owner.aws("rds delete-db-instance --db-instance-identifier BLOG-1", "AccessDenied")
    owner.aws("rds create-db-cluster-snapshot --db-cluster-identifier shop --db-cluster-snapshot-identifier shop-own")
    rds = owner.client()
    restore = {"DBClusterIdentifier": "shop-copy", "Engine": POSTGRESQL}
    for snapshot in ("shop-misnamed", "shop-final"):
        refused("AccessDenied", rds.restore_db_cluster_from_snapshot, **restore, SnapshotIdentifier=snapshot)
    refused("AccessDenied", rds.modify_db_cluster, DBClusterIdentifier="shop", NewDBClusterIdentifier="blog-2")
    rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="shop-own")
    rds.restore_db_cluster_from_snapshot(**restore, SnapshotIdentifier="shop-own")
    service.delete("shop-copy", rds)
    refused("DBClusterNotFoundFault", rds.describe_db_clusters, DBClusterIdentifier="shop-copy")
    expect(owner.login(service, "shop", "app"), "a key without database users signs tokens")


def check_branches(service: Service, key: Key) -> None:
    rds = key.client()

    def create(number: int) -> str | None:
        name, parent = f"shop-pr{number}", {"SourceDBClusterIdentifier": "shop"}
        try:
            rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier=name, **parent, **BRANCH)
        except ClientError as error:
            equal(error.response["Error"]["Code"], "DBClusterQuotaExceededFault")
            return None
        return name

    with ThreadPoolExecutor(8) as pool:
        created = [name for name in pool.map(create, range(8)) if name]
    equal(len(created), 2)
    key.aws(f"rds modify-db-cluster --db-cluster-identifier {created[0]} --master-user-password Another-1")
    key.aws("rds modify-db-cluster --db-cluster-identifier shop --master-user-password Another-1", "AccessDenied")
    key.aws(statement(service, "shop", "shop"), "AccessDeniedException")
    other = {"DBClusterIdentifier": "blog-pr", "SourceDBClusterIdentifier": "blog"}
    refused("AccessDenied", rds.restore_db_cluster_to_point_in_time, **other, **BRANCH)
    for name in created:
        service.delete(name, rds)
    # The key has no right to another cluster that gets the name of its former branch.
    service.create(created[0], instances=0)
    key.aws(f"rds delete-db-cluster --db-cluster-identifier {created[0]} --skip-final-snapshot", "AccessDenied")
    expect(create(9), "a deleted branch still counts")
    options = ["shop-job", "--profile", key.name, "--endpoint-url", service.endpoint, "--region", REGION]
    branch = ["env", "-u", "AWS_ACCESS_KEY_ID", "-u", "AWS_SECRET_ACCESS_KEY"]
    branch += [f"AWS_SHARED_CREDENTIALS_FILE={key.path}", service.binary, "branch"]
    equal(run("psql", "-XAtc", "SELECT 1", run(*branch, "create", "shop", *options).strip()).strip(), "1")
    run(*branch, "delete", *options)


def roles(binary: str) -> None:
    def tool(*words: object) -> str:
        return run(binary, *words)

    with Service(binary) as service:
        create_teams(service)
        reader = Key(service, tool, "read-only", "--clusters", "Shop", "--database-users", "app")
        owner = Key(service, tool, "owner", "--clusters", "shop,shop-*")
        branches = Key(service, tool, "branches", "--clusters", "shop", "--max-branches", "2")
        for key in (reader, owner, branches):
            check_listings(key)
        log = "rds download-db-log-file-portion --log-file-name error/postgresql.log --db-instance-identifier"
        expect(reader.aws(f"{log} shop-1")["LogFileData"], "the log is empty")
        reader.aws(f"{log} blog-1", "AccessDenied")
        reader.aws("rds stop-db-cluster --db-cluster-identifier shop", "AccessDenied")
        secret = service.cluster("shop")["MasterUserSecret"]["SecretArn"]
        reader.aws(f"secretsmanager get-secret-value --secret-id {secret}", "AccessDeniedException")
        equal(reader.login(service, "shop", "app"), None)
        expect(reader.login(service, "blog", "app"), "a token opens another team's cluster")
        check_owner(service, owner)
        check_branches(service, branches)
        service.rds.modify_db_cluster(DBClusterIdentifier="shop", NewDBClusterIdentifier="moved")
        wait_until("a rename ends the key's logins", lambda: reader.login(service, "moved", "app"))

        trail = tool("audit", service.directory)
        for action in ("GetSecretValue", "ExecuteStatement", "DownloadDBLogFilePortion", "access-key add owner"):
            expect(action in trail, f"{action} is not audited: {trail}")
        listing = "".join(tool("access-key", "list", service.directory, *form) for form in ((), ("--json",)))
        expect(owner.id in listing and owner.secret not in listing + trail and "confidential" not in trail, listing)
        with (service.directory / "credentials").open("a") as file:
            file.write(owner.path.read_text())
        tool("access-key", "remove", service.directory, "owner")
        refused("InvalidClientTokenId", owner.client().describe_db_clusters)
        equal(len(reader.client().describe_db_clusters()["DBClusters"]), 0)
        service.cluster("blog")


def machines(binary: str) -> None:
    """Every machine has a change when the command returns, and the next leader has it too."""
    with Fleet(binary) as fleet:
        fleet.create("shop", EnableIAMDatabaseAuthentication=True).sql("CREATE USER app IN ROLE rds_iam")
        leader = fleet.leader()
        fleet.route(avoiding=leader.name)
        front = fleet.machines[fleet.front]
        reader = Key(fleet, front.borealis, "read-only", "--clusters", "shop", "--database-users", "app")
        owner = Key(fleet, front.borealis, "owner", "--clusters", "blog")
        equal(reader.login(fleet, "shop", "app"), None)
        equal(len(reader.client().describe_db_clusters()["DBClusters"]), 1)
        leader.borealis("access-key", "remove", leader.directory, "read-only")
        expect(reader.login(fleet, "shop", "app"), "a removed key signs tokens")
        refused("InvalidClientTokenId", reader.client().describe_db_clusters)
        for machine in fleet.machines.values():
            listed = json.loads(machine.borealis("access-key", "list", machine.directory, "--json"))
            equal([one["name"] for one in listed], ["owner"])
        leader.lose()
        wait_until("another machine leads", lambda: fleet.leader() is not leader)
        equal(owner.client().describe_db_clusters()["DBClusters"], [])
        refused("InvalidClientTokenId", reader.client().describe_db_clusters)


if __name__ == "__main__":
    isolate()
    run_scenarios(roles, machines, setup=without_account)
