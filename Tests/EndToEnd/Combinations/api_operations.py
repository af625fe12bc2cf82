"""The operations of the RDS API, and the faults of the service."""

import contextlib
import datetime
import json
import math
import shutil
import signal
import time
from dataclasses import replace

from deployment import NEW_VERSION, OLD_VERSION, OUTSIDE_ADDRESS, Refused, pick
from exports import check_export, check_program
from history import Point, State, require
from rds_api import SMALL_CLASS, API, Cluster, Description, operation
from sessions import is_admitted, query, read_state
from support.branches import TAG, client_environment, parse_uri

GLOBAL = {"GlobalClusterIdentifier": "world"}
STORAGE_LIMIT = "borealis:storage-limit"
REGIONS = ("eu-west-1", "eu-north-1")


def is_alone(d: API) -> bool:
    return d.secondary is None


def modify(d: API, settings: Description, **changes: object) -> None:
    d.on(d.production, "modify_db_cluster", ApplyImmediately=True, **changes or settings)
    d.production.settings |= settings
    d.settle()


# Failures.


@operation("failures", when=lambda d: len(d.production.instances) > 1)
def failover(d: API, number: int) -> None:
    d.on(d.production, "failover_db_cluster")
    if number % 3 == 0:
        d.restart_service()
    d.settle()


@operation("failures")
def reboot(d: API, number: int) -> None:
    d.rds("reboot_db_instance", DBInstanceIdentifier=pick(sorted(d.production.instances), number))
    d.settle()


@operation("failures")
def kill(d: API, number: int) -> None:
    """Sends SIGKILL to the service, to the processes of its clusters, or to both."""
    if number % 3:
        d.kill_clusters()
    if number % 3 != 1:
        d.restart_service()
    d.keep_clients_writing()


@operation("failures", may_refuse=lambda d: d.secondary)
def stop_and_start(d: API, number: int) -> None:
    d.on(d.production, "stop_db_cluster")
    d.settle(status="stopped")
    if number % 2:
        snapshot(d, 1, status="stopped")
    d.on(d.production, "start_db_cluster")
    d.settle()


@operation("history")
def lose_directory(d: API, number: int) -> None:
    """Loses the service's disk, or only the directories of its clusters. The backup destination remains."""
    d.stop_clients()
    d.check_data()
    quiet = time.time()
    await_restorable(d, quiet)
    d.service.stop(signal.SIGKILL)
    d.kill_clusters()
    d.fleet.unmount(str(d.work))
    shutil.rmtree(d.service.directory / ("clusters" if number % 2 else ""))
    d.start_service()
    d.eventually(lambda: read_state(d.writer()), "the backup destination is enough to rebuild a service")
    d.writers.rewinds += 1
    d.points = [point for point in d.points if is_snapshot(point)]


# Instances and settings.


@operation("instances", when=lambda d: len(d.production.instances) < 3)
def add_instance(d: API, number: int) -> None:
    d.add_instance(d.production)


@operation("instances")
def delete_instance(d: API, number: int) -> None:
    """After the last instance, a new one must find the data."""
    d.delete_instance(d.production, pick(sorted(d.production.instances), number))
    d.settle()
    if not d.production.instances:
        if number % 2:
            snapshot(d, 1)
        d.add_instance(d.production)
        d.settle()


@operation("instances")
def modify_instance(d: API, number: int) -> None:
    name, size = pick(sorted(d.production.instances), number), pick((SMALL_CLASS, "db.t4g.large"), number // 3)
    d.rds("modify_db_instance", DBInstanceIdentifier=name, DBInstanceClass=size, ApplyImmediately=bool(number % 2))
    if not number % 2:
        d.rds("modify_db_instance", DBInstanceIdentifier=name, ApplyImmediately=True)
    d.production.instances[name] = size
    d.settle()


@operation("instances")
def scale_readers(d: API, number: int) -> None:
    """Auto scaling adds a reader, and removes it again."""
    cluster, readers = d.production, len(d.production.instances)
    target = {"ServiceNamespace": "rds", "ResourceId": f"cluster:{cluster.name}"}
    target["ScalableDimension"] = "rds:cluster:ReadReplicaCount"

    def scale(name: str, **arguments: object) -> None:
        d.call("application-autoscaling", name, cluster.region, **target, **arguments)

    scale("register_scalable_target", MinCapacity=readers, MaxCapacity=readers)
    metric = {"PredefinedMetricSpecification": {"PredefinedMetricType": "RDSReaderAverageCPUUtilization"}}
    policy = {"PolicyType": "TargetTrackingScaling", "TargetTrackingScalingPolicyConfiguration": metric}
    metric["TargetValue"] = 60
    scale("put_scaling_policy", PolicyName="cpu", **policy)
    d.eventually(lambda: require(len(d.instances(cluster)) > readers, "auto scaling adds a reader", cluster.name))
    scale("delete_scaling_policy", PolicyName="cpu")
    scale("deregister_scalable_target")


@operation("instances")
def custom_endpoint(d: API, number: int) -> None:
    name = {"DBClusterEndpointIdentifier": f"reports{next(d.writers.numbers)}"}
    members = sorted(d.production.instances)
    created = d.on(d.production, "create_db_cluster_endpoint", **name, EndpointType="ANY", StaticMembers=members[:1])
    d.eventually(lambda: d.rds("modify_db_cluster_endpoint", **name, StaticMembers=members[-1:]))
    d.eventually(lambda: query(d.target(d.production, created["Endpoint"]), "SELECT 1"))
    d.eventually(lambda: d.rds("delete_db_cluster_endpoint", **name))


@operation("settings")
def modify_cluster(d: API, number: int) -> None:
    cluster, kind = d.production, number % 5
    if kind == 0:
        modify(d, {"BackupRetentionPeriod": 1 + number % 7})
    elif kind == 1:
        modify(d, {"StorageType": "aurora-iopt1"})
    elif kind == 2:
        is_enabled = cluster.settings["HttpEndpointEnabled"]
        d.rds("disable_http_endpoint" if is_enabled else "enable_http_endpoint", ResourceArn=cluster.arn)
        cluster.settings["HttpEndpointEnabled"] = not is_enabled
    elif kind == 3 and cluster.settings["TagList"]:
        d.rds("remove_tags_from_resource", ResourceName=cluster.arn, TagKeys=["team", STORAGE_LIMIT])
        cluster.settings["TagList"] = []
    elif kind == 3:
        cluster.settings["TagList"] = [{"Key": STORAGE_LIMIT, "Value": "1TiB"}, {"Key": "team", "Value": f"<{number}>"}]
        d.rds("add_tags_to_resource", ResourceName=cluster.arn, Tags=cluster.settings["TagList"])
    else:
        name = f"orders{next(d.writers.numbers)}"
        d.on(cluster, "modify_db_cluster", NewDBClusterIdentifier=name, ApplyImmediately=True)
        cluster.name = name


@operation("settings")
def set_parameter(d: API, number: int) -> None:
    name, value = "lock_timeout" if d.is_postgresql else "lock_wait_timeout", str(1_000_000 + number)
    group = {"DBClusterParameterGroupName": d.production.settings["DBClusterParameterGroup"]}
    parameter = {"ParameterName": name, "ApplyMethod": "immediate"}
    if name in d.parameters and number % 3 == 0:
        d.rds("reset_db_cluster_parameter_group", **group, Parameters=[parameter])
        del d.parameters[name]
    else:
        d.rds("modify_db_cluster_parameter_group", **group, Parameters=[parameter | {"ParameterValue": value}])
        d.parameters[name] = value


@operation("settings")
def unused_groups(d: API, number: int) -> None:
    """Creates, changes and deletes groups that no cluster uses, which may affect none."""
    family_name = d.rds("describe_db_engine_versions", Engine=d.rds_engine)["DBEngineVersions"][0][
        "DBParameterGroupFamily"
    ]
    parameter = {
        "ParameterName": "lock_timeout" if d.is_postgresql else "lock_wait_timeout",
        "ApplyMethod": "immediate",
    }
    group, new = {"DBParameterGroupName": "unused"}, {"DBParameterGroupFamily": family_name, "Description": "-"}
    d.rds("create_db_parameter_group", **group, **new)
    d.rds("modify_db_parameter_group", **group, Parameters=[parameter | {"ParameterValue": "7"}])
    d.rds("reset_db_parameter_group", **group, ResetAllParameters=True)
    for noun, source in (("DB", "unused"), ("DBCluster", d.production.settings["DBClusterParameterGroup"])):
        copy = {"SourceIdentifier": source, "TargetIdentifier": "copy", "TargetDescription": "-"}
        members = {f"{key[:6]}{noun}ParameterGroup{key[6:]}": value for key, value in copy.items()}
        d.rds("copy_db_parameter_group" if noun == "DB" else "copy_db_cluster_parameter_group", **members)
    d.rds("delete_db_parameter_group", DBParameterGroupName="copy")
    d.rds("delete_db_cluster_parameter_group", DBClusterParameterGroupName="copy")
    d.rds("delete_db_parameter_group", **group)
    d.rds("create_db_cluster_parameter_group", DBClusterParameterGroupName="unused", **new)
    d.rds("delete_db_cluster_parameter_group", DBClusterParameterGroupName="unused")
    subnets = {"DBSubnetGroupName": "unused"}
    d.rds("create_db_subnet_group", **subnets, DBSubnetGroupDescription="-", SubnetIds=["subnet-a", "subnet-b"])
    d.rds("modify_db_subnet_group", **subnets, SubnetIds=["subnet-a", "subnet-c"])
    d.rds("delete_db_subnet_group", **subnets)
    d.rds("create_db_security_group", DBSecurityGroupName="sg-unused", DBSecurityGroupDescription="-")
    d.rds("authorize_db_security_group_ingress", DBSecurityGroupName="sg-unused", CIDRIP="0.0.0.0/0")
    d.rds("delete_db_security_group", DBSecurityGroupName="sg-unused")


@operation("settings")
def ec2_group(d: API, number: int) -> None:
    """Gives the cluster a group of EC2, changes its rules, and takes it away, which may affect no local client."""

    def ec2(name: str, **arguments: object) -> Description:
        return d.call("ec2", name, d.production.region, **arguments)

    group = {
        "GroupId": ec2("create_security_group", GroupName=f"apps-{next(d.writers.numbers)}", Description="-")["GroupId"]
    }
    rules = {"IpPermissions": [{"IpProtocol": "-1", "IpRanges": [{"CidrIp": "192.0.2.0/24"}]}]}
    former = d.on(d.production, "describe_db_clusters")["DBClusters"][0]["VpcSecurityGroups"]
    modify(d, {}, VpcSecurityGroupIds=[group["GroupId"]])
    added = ec2("authorize_security_group_ingress", **group, **rules)["SecurityGroupRules"][0]["SecurityGroupRuleId"]
    ec2("update_security_group_rule_descriptions_ingress", **group, **rules)
    other = {"IpProtocol": "-1", "CidrIpv4": "198.51.100.0/24"}
    ec2(
        "modify_security_group_rules",
        **group,
        SecurityGroupRules=[{"SecurityGroupRuleId": added, "SecurityGroupRule": other}],
    )
    ec2("revoke_security_group_ingress", **group, SecurityGroupRuleIds=[added])
    modify(d, {}, VpcSecurityGroupIds=[one["VpcSecurityGroupId"] for one in former])
    ec2("delete_security_group", **group)


@operation("settings", may_refuse=lambda _: True)
def invalid_request(d: API, number: int) -> None:
    requests: list[tuple[str, Description]] = [
        ("modify_db_cluster", {"BackupRetentionPeriod": 9, "MasterUserPassword": "short"}),
        ("modify_db_cluster", {"MasterUserPassword": "unused-Password-1", "DBClusterParameterGroupName": "absent"}),
        ("failover_db_cluster", {"TargetDBInstanceIdentifier": "absent"}),
        ("backtrack_db_cluster", {"BacktrackTo": "2001-01-01T00:00:00Z"}),
        ("delete_db_cluster", {"SkipFinalSnapshot": True}),
    ]
    name, arguments = pick(requests, number)
    d.on(d.production, name, **arguments)
    require(False, "an invalid request is refused", (name, arguments))


@operation(
    "versions",
    when=lambda d: d.is_upgradable and d.version == OLD_VERSION and not d.partners,
    may_refuse=lambda d: d.was_global,
    has_only_rows=True,
)
def upgrade(d: API, number: int) -> None:
    group = d.group_name(NEW_VERSION)
    changes = {"EngineVersion": NEW_VERSION, "AllowMajorVersionUpgrade": True, "DBClusterParameterGroupName": group}
    modify(d, {"DBClusterParameterGroup": group}, **changes)
    d.version, d.parameters = NEW_VERSION, {}


# Access.


def set_password(d: API) -> None:
    password = f"pass'\\Word-{next(d.writers.numbers)}"
    modify(d, {}, MasterUserPassword=password)
    d.change_password(password)


@operation("access")
def rotate_password(d: API, number: int) -> None:
    set_password(d)


@operation("access")
def managed_password(d: API, number: int) -> None:
    """Lets the service keep the password in a secret, rotates it there, and takes the password back."""
    region = d.production.region

    def secret() -> str:
        arn = d.settle()["MasterUserSecret"]["SecretArn"]
        return json.loads(d.call("secretsmanager", "get_secret_value", region, SecretId=arn)["SecretString"])[
            "password"
        ]

    modify(d, {}, ManageMasterUserPassword=True)
    d.change_password(d.eventually(secret), is_old_one_retired=False)
    d.call("secretsmanager", "rotate_secret", region, SecretId=d.settle()["MasterUserSecret"]["SecretArn"])
    d.eventually(lambda: require(secret() != d.password, "a rotation publishes a new password", "it has not changed"))
    d.change_password(secret())
    d.eventually(lambda: query(d.master(), "SELECT 1"), "the current password works")
    password = f"pass'\\Word-{next(d.writers.numbers)}"
    modify(d, {}, ManageMasterUserPassword=False, MasterUserPassword=password)
    d.change_password(password)


@operation("access")
def security_group(d: API, number: int) -> None:
    """Admits the outside machine through the default group of every Region, or locks it out again."""
    name = "revoke_db_security_group_ingress" if d.is_outsider_allowed else "authorize_db_security_group_ingress"
    for region in REGIONS:
        d.rds(name, region, DBSecurityGroupName="default", CIDRIP=f"{OUTSIDE_ADDRESS}/32")
    d.is_outsider_allowed = not d.is_outsider_allowed
    d.settle()


@operation("access", when=lambda d: not d.is_outsider_allowed)
def revoke_at_once(d: API, number: int) -> None:
    """Takes a permission back while the cluster is still applying it."""
    rule = {"DBSecurityGroupName": "default", "CIDRIP": f"{OUTSIDE_ADDRESS}/32"}
    for attempt in range(5):
        d.rds("authorize_db_security_group_ingress", **rule)
        time.sleep(attempt / 100)
        d.rds("revoke_db_security_group_ingress", **rule)
        d.settle()
        d.check_outsider(d.targets(), is_allowed=False)


def delete_proxy(d: API) -> None:
    if d.proxy_address:
        d.proxy_address = ""
        d.rds("deregister_db_proxy_targets", DBProxyName="pool", DBClusterIdentifiers=[d.production.name])
        d.rds("delete_db_proxy", DBProxyName="pool")
        d.settle()


@operation("access", when=lambda d: d.is_postgresql)
def proxy(d: API, number: int) -> None:
    name, subnets = {"DBProxyName": "pool"}, {"VpcSubnetIds": ["a", "b"]}
    if not d.proxy_address:
        role = {"RoleArn": "arn:aws:iam::000000000000:role/proxy", "Auth": [{"IAMAuth": "DISABLED"}]}
        created = d.eventually(lambda: d.rds("create_db_proxy", **name, **role, **subnets, EngineFamily="POSTGRESQL"))
        d.rds("register_db_proxy_targets", **name, DBClusterIdentifiers=[d.production.name])
        d.proxy_address = created["DBProxy"]["Endpoint"] + ":5432"
    elif number % 3 == 0:
        delete_proxy(d)
    elif number % 3 == 1:
        d.rds("modify_db_proxy", **name, IdleClientTimeout=1000 + number)
        pool = {"MaxConnectionsPercent": 50 + number % 40, "MaxIdleConnectionsPercent": number % 50}
        d.rds("modify_db_proxy_target_group", **name, TargetGroupName="default", ConnectionPoolConfig=pool)
    else:
        endpoint = {"DBProxyEndpointName": "reading"}
        d.rds("create_db_proxy_endpoint", **name, **endpoint, **subnets, TargetRole="READ_ONLY")
        d.settle()
        d.rds("delete_db_proxy_endpoint", **endpoint)
    d.settle()


# Snapshots, restores and backtracks.


def is_snapshot(point: Point) -> bool:
    return point.name.startswith("arn:")


def snapshots(d: API) -> list[Point]:
    return [point for point in d.points if is_snapshot(point)]


def times(d: API) -> list[Point]:
    return [point for point in d.points if not is_snapshot(point)]


def await_snapshot(d: API, name: str, began: float, answered: float) -> Point:
    def describe() -> Description:
        found = d.rds("describe_db_cluster_snapshots", DBClusterSnapshotIdentifier=name)["DBClusterSnapshots"][0]
        require(found["Status"] == "available", "a snapshot becomes available", found["Status"])
        return found

    found = d.eventually(describe)
    reported = found["SnapshotCreateTime"].timestamp()
    require(reported <= answered, "a copy's time is not later than the answer", f"{name}: {reported - answered:.3f} s")
    return Point(found["DBClusterSnapshotArn"], d.writers.epoch, max(began, reported), answered, d.version)


@operation("history", weight=2)
def snapshot(d: API, number: int, status: str = "available") -> None:
    """Sometimes the service is killed as soon as it has answered, and the clients write on without it."""
    name, began = f"s{next(d.writers.numbers)}", time.time()
    if number % 5 == 4:
        d.rds("create_db_snapshot", DBSnapshotIdentifier=name, DBInstanceIdentifier=min(d.production.instances))
        d.eventually(lambda: d.rds("delete_db_snapshot", DBSnapshotIdentifier=name))
        return
    d.on(d.production, "create_db_cluster_snapshot", DBClusterSnapshotIdentifier=name)
    answered = time.time()
    if number % 2 == 0:
        d.restart_service(seconds=1)
    d.points.append(await_snapshot(d, name, began, answered))
    d.settle(status=status)


@operation("history", when=snapshots)
def copy_snapshot(d: API, number: int) -> None:
    """Replaces a snapshot with its copy."""
    point, name = pick(snapshots(d), number), f"s{next(d.writers.numbers)}"
    region, old_name = point.name.split(":")[3], point.name.split(":")[-1]
    names = {"SourceDBClusterSnapshotIdentifier": point.name, "TargetDBClusterSnapshotIdentifier": name}
    key = {"KmsKeyId": "alias/aws/rds"} if d.is_encrypted and number % 2 else {}
    d.rds("copy_db_cluster_snapshot", **names, **key)
    point.name = await_snapshot(d, name, 0, time.time()).name
    attribute = {"AttributeName": "restore", "ValuesToRemove": ["all"]}
    d.rds("modify_db_cluster_snapshot_attribute", DBClusterSnapshotIdentifier=name, **attribute)
    d.rds("delete_db_cluster_snapshot", region, DBClusterSnapshotIdentifier=old_name)


def await_restorable(d: API, moment: float) -> datetime.datetime:
    def is_restorable() -> None:
        latest = d.describe(d.production).get("LatestRestorableTime")
        require(latest and latest.timestamp() >= moment, "the backup keeps up", latest)

    d.eventually(is_restorable)
    return datetime.datetime.fromtimestamp(moment, datetime.timezone.utc)


def copy_options(d: API, version: str) -> Description:
    options = {"DBClusterParameterGroupName": d.group_name(version), "BacktrackWindow": 3600}
    return options | {"EnableIAMDatabaseAuthentication": d.has_tokens}


def open_copy(d: API, cluster: Cluster, point: Point) -> State:
    d.add_instance(cluster)
    d.adopt(cluster)
    require(cluster.settings["StorageEncrypted"] == d.is_encrypted, "settings are those chosen", "a copy's encryption")
    return d.check_copy(d.target(cluster), point)


def move_to(d: API, cluster: Cluster, state: State, point: Point) -> None:
    """The application continues on a copy, which has the master password of its time."""
    if point.version != d.version:
        d.parameters = {}
    d.production, d.version, d.was_global, d.points = cluster, point.version, False, snapshots(d)
    d.writers.begin_epoch(state)
    d.writers.rewinds += 1
    d.retired_passwords.clear()
    set_password(d)


def check_or_move(d: API, cluster: Cluster, point: Point, number: int) -> None:
    """Deletes the copy, or its source, which the copy must outlive."""
    state = open_copy(d, cluster, point)
    if number % 3 or d.secondary:
        d.delete(cluster)
        return
    d.stop_clients()
    d.check_data()
    delete_proxy(d)
    d.delete(d.production)
    move_to(d, cluster, state, point)


def start_restore(d: API, point: Point) -> Cluster:
    cluster = Cluster(f"copy{next(d.writers.numbers)}", point.name.split(":")[3])
    options = copy_options(d, point.version) | {"SnapshotIdentifier": point.name, "Engine": d.rds_engine}
    d.on(cluster, "restore_db_cluster_from_snapshot", **options)
    return cluster


@operation("history", weight=3, when=snapshots)
def restore_snapshot(d: API, number: int) -> None:
    point = pick(reversed(snapshots(d)), number // 3)
    check_or_move(d, start_restore(d, point), point, number)


@operation("history", weight=2, when=snapshots)
def import_snapshot(d: API, number: int) -> None:
    """Copies a snapshot out of the service, imports the copy, and destroys it before the cluster is checked."""
    point = pick(reversed(snapshots(d)), number // 3)
    region, name = point.name.split(":")[3], point.name.split(":")[-1]
    cluster = Cluster(f"copy{next(d.writers.numbers)}", region)
    archive, password, key = (d.work / f"{cluster.name}.{kind}" for kind in ("archive", "password", "key"))
    password.write_text("imported-Password-1")
    d.tool("key", "create", f"file:{key}")
    copy = ["--to", archive, "--region", region, "--key", f"file:{key}"]
    d.tool("snapshot", "copy", d.service.directory, name, *copy)
    options = ["--source-key", f"file:{key}", "--key", "orders" if d.is_encrypted else "none", "--region", region]
    options += ["--master-username", d.master_user, "--password-file", password]
    d.tool("import", d.service.directory, archive, cluster.name, *options)
    shutil.rmtree(archive)
    key.unlink()
    cluster.instances[f"{cluster.name}-1"] = SMALL_CLASS
    d.on(cluster, "modify_db_cluster", ApplyImmediately=True, **copy_options(d, point.version))
    if number % 2:
        d.kill_clusters()
        d.keep_clients_writing()
        d.settle()
    check_or_move(d, cluster, point, number)


@operation("history")
def restore_or_clone(d: API, number: int) -> None:
    cluster = Cluster(f"copy{next(d.writers.numbers)}", d.production.region)
    request: Description = {"SourceDBClusterIdentifier": d.production.name}
    if times(d) and number % 2:
        point = pick(reversed(times(d)), number // 6)
        request["RestoreToTime"] = await_restorable(d, point.latest)
    else:
        point = Point("the latest commit", d.writers.epoch, time.time(), 0, d.version)
        request |= {"UseLatestRestorableTime": True, "RestoreType": pick(("copy-on-write", "full-copy"), number // 6)}
    d.on(cluster, "restore_db_cluster_to_point_in_time", **request, **copy_options(d, point.version))
    if not point.latest:
        point.latest = time.time()
        reported = d.describe(cluster)["ClusterCreateTime"].timestamp()
        require(reported <= point.latest, "a copy's time is not later than the answer", cluster.name)
        point.earliest = max(point.earliest, reported)
    if number % 5 == 0:
        d.restart_service(seconds=1)
    check_or_move(d, cluster, point, number)


@operation("history")
def branch(d: API, number: int) -> None:
    """A branch has the data of its parent and none of its passwords."""
    cluster = Cluster(f"copy{next(d.writers.numbers)}", d.production.region)
    point = Point("the latest commit", d.writers.epoch, time.time(), 0, d.version)
    variables = [f"{name}={value}" for name, value in client_environment(d.service).items() if name.startswith("AWS_")]
    options, prefix = ["--region", cluster.region], ["env", *variables]
    said = d.tool("branch", "create", d.production.name, cluster.name, "--lifetime", "1d", *options, prefix=prefix)
    login, point.latest = parse_uri(said.splitlines()[0]), time.time()
    cluster.instances[f"{cluster.name}-1"] = "db.serverless"
    if number % 3 == 0:
        d.kill_clusters()
        d.keep_clients_writing()
    d.adopt(cluster)
    point.earliest = max(point.earliest, d.describe(cluster)["ClusterCreateTime"].timestamp())
    target = d.target(cluster)
    master = replace(target, user=login.user, password=login.password)
    d.eventually(lambda: query(master, "SELECT 1"))
    for former in target, replace(master, password=d.password):
        require(not is_admitted(former), "a branch has no password of its parent", former.user)
    change = f"ROLE {target.user} PASSWORD" if d.is_postgresql else f"USER {target.user} IDENTIFIED BY"
    query(master, f"ALTER {change} '{target.password}'")
    d.check_copy(target, point)
    d.tool("branch", "delete", cluster.name, *options, prefix=prefix)


@operation("history")
def expire_branch(d: API, number: int) -> None:
    """A branch expires at some point of its creation, and its parent stays although it has the same tag."""
    cluster, tags = Cluster(f"copy{next(d.writers.numbers)}", d.production.region), [{"Key": TAG, "Value": "1s"}]
    source = {"SourceDBClusterIdentifier": d.production.name, "RestoreType": "copy-on-write"}
    lifetime = [{"Key": TAG, "Value": f"{1 + number % 8}s"}]
    d.on(cluster, "restore_db_cluster_to_point_in_time", **source, Tags=lifetime)
    with contextlib.suppress(Refused):
        d.add_instance(cluster)
    # A service counts its downtime only a day later, so after a restart the branch may have to be deleted.
    deadline = time.monotonic() + 15 if d.service.log().count("export AWS_REGION") != 1 else math.inf

    def is_gone() -> None:
        # A change of the catalog makes the service look for expired branches at once.
        d.rds("add_tags_to_resource", ResourceName=d.production.arn, Tags=tags)
        found = d.rds("describe_db_clusters", Filters=[{"Name": "db-cluster-id", "Values": [cluster.name]}])
        d.rds("remove_tags_from_resource", ResourceName=d.production.arn, TagKeys=[TAG])
        if found["DBClusters"] and time.monotonic() > deadline:
            return d.delete(cluster)
        require(not found["DBClusters"], "a branch expires", cluster.name)

    d.eventually(is_gone)


@operation("history")
def export(d: API, number: int) -> None:
    check_export(d, d.directory(d.production))


@operation("history")
def run_on_the_past(d: API, number: int) -> None:
    check_program(d, d.directory(d.production), "latest")


@operation("history", when=is_alone)
def delete_with_final_snapshot(d: API, number: int) -> None:
    d.stop_clients()
    d.check_data()
    delete_proxy(d)
    name, began = f"s{next(d.writers.numbers)}", time.time()
    d.delete(d.production, FinalDBSnapshotIdentifier=name)
    point = await_snapshot(d, name, began, time.time())
    d.points.append(point)
    cluster = start_restore(d, point)
    move_to(d, cluster, open_copy(d, cluster, point), point)


@operation("history", when=times, may_refuse=lambda d: d.was_global or any(p.version != d.version for p in times(d)))
def backtrack(d: API, number: int) -> None:
    point = pick(reversed(times(d)), number)
    moment, began = await_restorable(d, point.latest), time.time()
    started = d.on(d.production, "backtrack_db_cluster", BacktrackTo=moment)

    def is_complete() -> None:
        listed = d.on(
            d.production, "describe_db_cluster_backtracks", BacktrackIdentifier=started["BacktrackIdentifier"]
        )
        status = listed["DBClusterBacktracks"][0]["Status"].lower()
        require(status == "completed", "an accepted backtrack completes", status)

    d.eventually(is_complete)
    d.writers.rewind(point, began)
    d.version = point.version
    d.settle()


# Global clusters.


def await_members(d: API) -> None:
    def check() -> None:
        found = d.rds("describe_global_clusters", **GLOBAL)["GlobalClusters"][0]
        members = {one["DBClusterArn"]: one["IsWriter"] for one in found["GlobalClusterMembers"]}
        wanted = {cluster.arn: cluster is d.production for cluster in d.clusters()}
        require((found["Status"], members) == ("available", wanted), "a global cluster has the chosen members", found)

    d.eventually(check)


@operation(
    "regions",
    weight=2,
    when=lambda d: is_alone(d) and not d.partners,
    may_refuse=lambda d: d.describe(d.production).get("CloneGroupId"),
)
def add_secondary(d: API, number: int) -> None:
    """Adds a secondary cluster, with an instance or without."""
    region = next(region for region in REGIONS if region != d.production.region)
    secondary = Cluster(f"secondary{next(d.writers.numbers)}", region)
    d.create_parameter_groups(region)
    d.on(d.production, "modify_db_cluster", BacktrackWindow=0)
    d.was_global = True
    d.rds("create_global_cluster", **GLOBAL, SourceDBClusterIdentifier=d.production.arn)
    d.rds("modify_global_cluster", **GLOBAL, DeletionProtection=False)
    options = copy_options(d, d.version) | {"Engine": d.rds_engine, "StorageEncrypted": d.is_encrypted}
    del options["BacktrackWindow"]
    try:
        d.on(secondary, "create_db_cluster", **GLOBAL, **options)
    except Exception:
        dissolve(d)
        raise
    d.secondary = secondary
    if number % 3:
        d.add_instance(secondary)
    d.adopt(secondary)
    await_members(d)


def dissolve(d: API) -> None:
    d.eventually(lambda: d.rds("remove_from_global_cluster", **GLOBAL, DbClusterIdentifier=d.production.arn))
    d.eventually(lambda: d.rds("delete_global_cluster", **GLOBAL))


@operation("regions", weight=3, when=lambda d: d.secondary)
def secondary_instance(d: API, number: int) -> None:
    """Deletes the secondary's instance, or adds one."""
    assert d.secondary
    if d.secondary.instances:
        d.delete_instance(d.secondary, min(d.secondary.instances))
    else:
        d.add_instance(d.secondary)
    d.settle(d.secondary)


@operation("regions", when=lambda d: d.secondary)
def write_forwarding(d: API, number: int) -> None:
    """Disables or enables it for one member, which keeps the setting through later switchovers."""
    cluster, is_enabled = pick(d.clusters(), number), number % 4 > 1
    d.on(cluster, "modify_db_cluster", EnableGlobalWriteForwarding=is_enabled)
    cluster.settings["GlobalWriteForwardingRequested"] = is_enabled
    wanted = None if cluster is d.production else "enabled" if is_enabled else "disabled"

    def check() -> None:
        found = d.describe(cluster).get("GlobalWriteForwardingStatus")
        require(found == wanted, "settings are those chosen", f"write forwarding is {found}")

    d.eventually(check)


@operation("regions", weight=3, when=lambda d: d.secondary, may_refuse=lambda d: not d.secondary.instances)
def switch_regions(d: API, number: int) -> None:
    assert d.secondary
    delete_proxy(d)
    name = pick(("switchover_global_cluster", "failover_global_cluster"), number)
    d.rds(name, **GLOBAL, TargetDbClusterIdentifier=d.secondary.arn)
    d.production, d.secondary, d.points = d.secondary, d.production, snapshots(d)
    if not d.production.instances:
        d.add_instance(d.production)
    await_members(d)
    # The groups of the new primary's Region apply now.
    d.parameters = {}


@operation("regions", weight=3, when=lambda d: d.secondary)
def remove_secondary(d: API, number: int) -> None:
    """The removed cluster must have every commit that was acknowledged before the request."""
    assert d.secondary
    removed, began = d.secondary, time.time()
    d.rds("remove_from_global_cluster", removed.region, **GLOBAL, DbClusterIdentifier=removed.arn)
    d.secondary = None
    await_members(d)
    if not removed.instances:
        d.add_instance(removed)
    d.settle(removed)
    d.check_copy(d.target(removed), Point("the removed secondary", d.writers.epoch, began, time.time()))
    d.delete(removed)
    dissolve(d)
