#!/usr/bin/env python3
"""lifecycle.py BINARY [SCENARIO...]: drives real clusters with the AWS CLI and boto3, with SQL on the endpoints."""

import contextlib
import datetime
import http.client
import re
import stat
import subprocess
import time
from dataclasses import replace
from unittest import mock

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import ROOT
from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL, PASSWORD, POSTGRESQL, USER, Login
from support.scenarios import run_scenarios
from support.service import Description, Service, open_copy, refused, restore_snapshot, take_snapshot
from support.waiting import TIMEOUT, wait_until

TABLE = "CREATE TABLE t (n int PRIMARY KEY); INSERT INTO t VALUES (1)"
ROWS = "SELECT count(*) FROM t"
IS_READER = "SELECT pg_is_in_recovery()"
MARKUP = "</Value>&amp;<![CDATA[ \"é\" '$(id)' ]]>"


def now() -> datetime.datetime:
    return datetime.datetime.now(datetime.timezone.utc)


def moment() -> datetime.datetime:
    """A time between the commits before and after the call. Clients drop fractions of a second."""
    time.sleep(1.1)
    result = now().replace(microsecond=0)
    time.sleep(0.1)
    return result


def at_instance(service: Service, login: Login, name: str) -> Login:
    endpoint = service.instance(name)["Endpoint"]
    return replace(login, host=endpoint["Address"], port=endpoint["Port"])


def commands(service: Service) -> None:
    """The commands of a first session with Aurora work unchanged."""
    began = now()
    for command in (
        "rds create-db-cluster --db-cluster-identifier aurora-demo-cluster --engine aurora-mysql --master-username"
        " admin --master-user-password MyStrongPassword123 --engine-version 8.0.mysql_aurora.3.04.2",
        "rds create-db-instance --db-instance-identifier aurora-demo-instance --db-cluster-identifier"
        " aurora-demo-cluster --engine aurora-mysql --db-instance-class db.r6g.large",
        "rds create-db-snapshot --db-snapshot-identifier aurora-snapshot-01 --db-instance-identifier"
        " aurora-demo-instance",
    ):
        service.aws(*command.split())

    def datapoints() -> list[Description]:
        command = (
            "cloudwatch get-metric-statistics --namespace AWS/RDS --metric-name CPUUtilization --dimensions"
            " Name=DBInstanceIdentifier,Value=aurora-demo-instance --statistics Average --period 60"
        )
        start, end = began - datetime.timedelta(minutes=5), now() + datetime.timedelta(minutes=1)
        times = ("--start-time", start.isoformat(), "--end-time", end.isoformat())
        return service.aws(*command.split(), *times)["Datapoints"]

    datapoints()
    service.aws("rds", "wait", "db-instance-available", "--db-instance-identifier", "aurora-demo-instance")
    login = service.login("aurora-demo-cluster", password="MyStrongPassword123")
    equal((login.user, login.port), ("admin", 3306))
    equal(login.sql(f"CREATE DATABASE d; USE d; {TABLE}; {ROWS}"), "1")
    service.aws("rds", "wait", "db-snapshot-available", "--db-snapshot-identifier", "aurora-snapshot-01")
    for point in wait_until("CPUUtilization has a data point", datapoints, 2):
        expect(point["Unit"] == "Percent" and 0 <= point["Average"] <= 100, point)
    events = service.events()
    expect(any(re.search(r"(MySQL|MariaDB) \d", event) for event in events), f"no event names the server: {events}")


def smoke(service: Service) -> None:
    """One cluster from its creation to its deletion, and a restart of the service between them."""
    login = service.create("shop")
    login.sql(TABLE, f"sslmode=verify-full sslrootcert={service.directory}/ca.crt")
    service.stop()
    login.sql("INSERT INTO t VALUES (2)")
    service.start()
    service.aws("rds", "wait", "db-instance-available", "--db-instance-identifier", "shop-1")
    equal(login.sql("""SELECT 'a' < 'B', 'a' < 'B' COLLATE "en_US" """), "t|t")
    equal(service.login("shop", "ReaderEndpoint").sql(ROWS), "2")
    service.delete("shop")
    service.expect_nothing_is_stored()


def check_endpoints(service: Service, writer: Login) -> None:
    rds = service.rds
    equal(service.members("shop"), ["shop-1", "shop-2"])
    reader = service.login("shop", "ReaderEndpoint")
    first, second = (at_instance(service, writer, name) for name in ("shop-1", "shop-2"))
    equal([login.sql(IS_READER) for login in (writer, reader, first, second)], ["f", "t", "f", "t"])
    reader.sees(ROWS, "1")
    reader.denied("INSERT INTO t VALUES (9)", "read-only")

    name = {"DBClusterEndpointIdentifier": "reports"}

    def custom_endpoint() -> Login:
        def statuses() -> list[str]:
            return [one["Status"] for one in rds.describe_db_cluster_endpoints(**name)["DBClusterEndpoints"]]

        wait_until("the endpoint is available", lambda: statuses() == ["available"])
        return replace(writer, host=rds.describe_db_cluster_endpoints(**name)["DBClusterEndpoints"][0]["Endpoint"])

    rds.create_db_cluster_endpoint(DBClusterIdentifier="shop", EndpointType="ANY", StaticMembers=["shop-2"], **name)
    equal(custom_endpoint().sql(IS_READER), "t")
    rds.modify_db_cluster_endpoint(StaticMembers=["shop-1"], **name)
    equal(custom_endpoint().sql(IS_READER), "f")
    rds.delete_db_cluster_endpoint(**name)
    wait_until("the endpoint is gone", lambda: not rds.describe_db_cluster_endpoints(**name)["DBClusterEndpoints"])


def check_parameters(service: Service, writer: Login) -> None:
    rds, group = service.rds, {"DBClusterParameterGroupName": "tuned"}
    family = rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    rds.create_db_cluster_parameter_group(DBParameterGroupFamily=family, Description="A test", **group)
    rds.modify_db_cluster(DBClusterIdentifier="shop", ApplyImmediately=True, **group)
    service.wait("shop")
    dynamic = {"ParameterName": "work_mem", "ParameterValue": "8192", "ApplyMethod": "immediate"}
    static = {"ParameterName": "max_files_per_process", "ParameterValue": "500", "ApplyMethod": "pending-reboot"}
    rds.modify_db_cluster_parameter_group(Parameters=[dynamic, static], **group)
    writer.sees("SHOW work_mem", "8MB")
    equal(writer.sql("SHOW max_files_per_process"), "1000")

    def status() -> str:
        return next(one for one in service.cluster("shop")["DBClusterMembers"] if one["IsClusterWriter"])[
            "DBClusterParameterGroupStatus"
        ]

    wait_until("a reboot is pending", lambda: status() == "pending-reboot")
    rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
    service.wait("shop")
    equal(at_instance(service, writer, "shop-1").sql("SHOW max_files_per_process"), "500")
    equal(service.members("shop")[0], "shop-1")
    unsafe = {"ParameterName": "fsync", "ParameterValue": "off", "ApplyMethod": "immediate"}
    refused("InvalidParameterValue", rds.modify_db_cluster_parameter_group, Parameters=[unsafe], **group)
    refused("InvalidDBParameterGroupState", rds.delete_db_cluster_parameter_group, **group)
    rds.reset_db_cluster_parameter_group(
        Parameters=[{"ParameterName": "work_mem", "ApplyMethod": "immediate"}], **group
    )
    writer.sees("SHOW work_mem", "4MB")


def change_password(service: Service, old: Login) -> Login:
    new = replace(old, password="second'$Pass\\word;--")
    service.rds.modify_db_cluster(DBClusterIdentifier="shop", MasterUserPassword=new.password, ApplyImmediately=True)
    service.wait("shop")
    equal(new.sql("SELECT 1"), "1")
    old.denied("SELECT 1", "password")
    expect(new.password not in service.log() + str(service.events()), "the password was logged")
    return new


def fail_over(service: Service, writer: Login) -> None:
    service.rds.failover_db_cluster(DBClusterIdentifier="shop", TargetDBInstanceIdentifier="shop-2")
    service.wait("shop")
    equal(service.members("shop"), ["shop-2", "shop-1"])
    at_instance(service, writer, "shop-2").sql("INSERT INTO t VALUES (2)")
    equal(writer.sql(ROWS), "2")


def postgresql(service: Service) -> None:
    """Endpoints, parameters, the password, a failover, a stop, and a time without instances."""
    rds = service.rds
    writer = service.create("shop", instances=2)
    writer.sql(TABLE)
    check_endpoints(service, writer)
    check_parameters(service, writer)
    writer = change_password(service, writer)
    fail_over(service, writer)

    writer.attempt("SELECT this_is_logged")
    log = rds.describe_db_log_files(DBInstanceIdentifier="shop-2")["DescribeDBLogFiles"][0]["LogFileName"]
    portion = rds.download_db_log_file_portion(DBInstanceIdentifier="shop-2", LogFileName=log)
    expect("this_is_logged" in portion["LogFileData"], portion)
    expect(service.events(SourceType="db-cluster", SourceIdentifier="shop", EventCategories=["failover"]), "no event")

    rds.stop_db_cluster(DBClusterIdentifier="shop")
    service.wait("shop", "stopped")
    service.expect_nothing_runs()
    refused("InvalidDBClusterStateFault", rds.failover_db_cluster, DBClusterIdentifier="shop")
    rds.start_db_cluster(DBClusterIdentifier="shop")
    service.wait("shop")
    equal(writer.sql(ROWS), "2")

    for name in service.members("shop"):
        rds.delete_db_instance(DBInstanceIdentifier=name)
    wait_until("the instances are gone", lambda: not rds.describe_db_instances()["DBInstances"])
    service.wait("shop")
    service.expect_nothing_runs()
    service.add_instance("shop", "again")
    service.wait("shop")
    equal(writer.sql(ROWS), "2")
    service.delete("shop")
    service.expect_nothing_is_stored()


def history(service: Service) -> None:
    """Snapshots, both restores, a backtrack, and a clone and a final snapshot that outlive their source."""
    rds, port = service.rds, service.database_port
    began = now()
    source = service.create("shop", BacktrackWindow=3600)
    source.sql(TABLE)
    take_snapshot(service, "shop", "one-row")
    source.sql("INSERT INTO t VALUES (2)")
    two_rows = moment()
    source.sql("INSERT INTO t VALUES (3)")
    wait_until("the time is restorable", lambda: service.cluster("shop").get("LatestRestorableTime", began) > two_rows)

    equal(restore_snapshot(service, "one-row", "restored").sql(ROWS), "1")
    service.delete("restored")
    restore = {"SourceDBClusterIdentifier": "shop", "Port": port}
    early = two_rows - datetime.timedelta(days=3)
    to_time = rds.restore_db_cluster_to_point_in_time
    refused("InvalidParameterValue", to_time, DBClusterIdentifier="early", RestoreToTime=early, **restore)
    to_time(DBClusterIdentifier="earlier", RestoreToTime=two_rows, **restore)
    equal(open_copy(service, "earlier").sql(ROWS), "2")
    service.delete("earlier")
    to_time(DBClusterIdentifier="clone", RestoreType="copy-on-write", UseLatestRestorableTime=True, **restore)
    clone = open_copy(service, "clone")
    clone.sql("INSERT INTO t VALUES (4)")
    equal((source.sql(ROWS), clone.sql(ROWS)), ("3", "4"))

    rds.backtrack_db_cluster(DBClusterIdentifier="shop", BacktrackTo=two_rows)
    service.wait("shop")
    backtracks = rds.describe_db_cluster_backtracks(DBClusterIdentifier="shop")["DBClusterBacktracks"]
    equal(([one["Status"].lower() for one in backtracks], source.sql(ROWS)), (["completed"], "2"))

    service.delete("shop", FinalDBSnapshotIdentifier="final")
    rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="one-row")
    equal(restore_snapshot(service, "final", "shop").sql(ROWS), "2")
    service.delete("shop")
    rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="final")
    wait_until("the snapshots are gone", lambda: not rds.describe_db_cluster_snapshots()["DBClusterSnapshots"])
    # After a restart, the clone has nothing in its cache.
    rds.stop_db_cluster(DBClusterIdentifier="clone")
    service.wait("clone", "stopped")
    rds.start_db_cluster(DBClusterIdentifier="clone")
    service.wait("clone")
    equal(clone.sql(ROWS), "4")
    service.delete("clone")
    service.expect_nothing_is_stored()


def scaling(service: Service) -> None:
    """Serverless v2, the storage type, a new instance class and an Auto Scaling policy."""
    rds = service.rds
    writer = service.create("shop", ServerlessV2ScalingConfiguration={"MinCapacity": 0.5, "MaxCapacity": 1})
    writer.sql(TABLE)
    wider = {"MinCapacity": 1.0, "MaxCapacity": 2.0}
    rds.modify_db_cluster(
        DBClusterIdentifier="shop", ServerlessV2ScalingConfiguration=wider, StorageType="aurora-iopt1"
    )
    cluster = service.wait("shop")
    equal((cluster["ServerlessV2ScalingConfiguration"], cluster["StorageType"]), (wider, "aurora-iopt1"))
    status = subprocess.run(
        [service.binary, "cost", service.cluster_directories()[0]], capture_output=True, text=True, check=True
    )
    expect("I/O-Optimized" in status.stdout, status.stdout)

    scaler = service.client("application-autoscaling")
    target = {"ServiceNamespace": "rds", "ResourceId": "cluster:shop"}
    target["ScalableDimension"] = "rds:cluster:ReadReplicaCount"
    scaler.register_scalable_target(MinCapacity=1, MaxCapacity=2, **target)
    metric = {"PredefinedMetricType": "RDSReaderAverageCPUUtilization"}
    scaler.put_scaling_policy(
        PolicyName="cpu",
        PolicyType="TargetTrackingScaling",
        TargetTrackingScalingPolicyConfiguration={"TargetValue": 60, "PredefinedMetricSpecification": metric},
        **target,
    )
    added = wait_until("a reader is added", lambda: service.members("shop")[1:])[0]
    service.wait("shop")
    equal(at_instance(service, writer, added).sql(IS_READER), "t")
    scaler.deregister_scalable_target(**target)
    equal(scaler.describe_scaling_policies(ServiceNamespace="rds")["ScalingPolicies"], [])

    rds.modify_db_instance(DBInstanceIdentifier="shop-1", DBInstanceClass="db.t4g.medium", ApplyImmediately=True)
    service.wait("shop")
    equal((service.instance("shop-1")["DBInstanceClass"], writer.sql(ROWS)), ("db.t4g.medium", "1"))
    service.delete("shop")
    service.expect_nothing_is_stored()


def mysql(service: Service) -> None:
    """A reader, a failover, a snapshot, a new password, and the limits of the master user."""
    writer = service.create("shop", MYSQL, instances=2)
    writer.sql(TABLE)
    reader = service.login("shop", "ReaderEndpoint")
    reader.sees(ROWS, "1")
    reader.denied("INSERT INTO t VALUES (9)", "read-only")
    expect(writer.attempt("SELECT LOAD_FILE('/etc/passwd')").stdout.strip() in ("", "NULL"), "a file was read")
    take_snapshot(service, "shop", "one-row")
    fail_over(service, change_password(service, writer))
    service.delete("shop")
    # A restore has the password of its moment.
    equal(restore_snapshot(service, "one-row", "restored", MYSQL).sql(ROWS), "1")
    service.delete("restored")
    service.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="one-row")
    service.expect_nothing_is_stored()


def regions(service: Service) -> None:
    """A global cluster replicates to a second Region, switches over, and releases a member."""
    home, away, name = service.rds, service.client("rds", "eu-north-1"), {"GlobalClusterIdentifier": "world"}
    home.create_global_cluster(Engine=POSTGRESQL, **name)
    first = service.create("home", **name)
    first.sql(TABLE)
    second = service.create("away", rds=away, MasterUsername=None, MasterUserPassword=None, DatabaseName=None, **name)
    refused("DBClusterNotFoundFault", home.describe_db_clusters, DBClusterIdentifier="away")
    service.wait("home")
    first.sql("INSERT INTO t VALUES (2)")
    service.login("away", "ReaderEndpoint", away).sees(ROWS, "2")
    arns = [service.cluster("home")["DBClusterArn"], service.cluster("away", away)["DBClusterArn"]]

    def members() -> list[tuple[str, bool]]:
        found = home.describe_global_clusters(**name)["GlobalClusters"][0]
        listed = [(member["DBClusterArn"], member["IsWriter"]) for member in found["GlobalClusterMembers"]]
        return sorted(listed, key=lambda member: not member[1]) if found["Status"] == "available" else []

    wait_until("both are members", lambda: members() == [(arns[0], True), (arns[1], False)])
    refused("InvalidGlobalClusterStateFault", home.delete_global_cluster, **name)
    home.switchover_global_cluster(TargetDbClusterIdentifier=arns[1], **name)
    wait_until("the roles are exchanged", lambda: members() == [(arns[1], True), (arns[0], False)])
    service.wait("away", rds=away)
    second.sql("INSERT INTO t VALUES (3)")
    service.login("home", "ReaderEndpoint").sees(ROWS, "3")
    home.remove_from_global_cluster(DbClusterIdentifier=arns[0], **name)
    wait_until("one member is left", lambda: members() == [(arns[1], True)])
    service.wait("home")
    first.sql("INSERT INTO t VALUES (4)")
    equal((first.sql(ROWS), second.sql(ROWS)), ("4", "3"))
    away.remove_from_global_cluster(DbClusterIdentifier=arns[1], **name)
    service.delete("home")
    service.delete("away", away)
    home.delete_global_cluster(**name)
    service.expect_nothing_is_stored()


def listing(service: Service) -> None:
    """Pagination, filters and tags, on clusters without instances."""
    rds, names = service.rds, [f"c{number:02}" for number in range(23)]
    for name in names:
        service.create(name, instances=0, Tags=[{"Key": "name", "Value": name}])
    pages = list(rds.get_paginator("describe_db_clusters").paginate(PaginationConfig={"PageSize": 20}))
    equal([[one["DBClusterIdentifier"] for one in page["DBClusters"]] for page in pages], [names[:20], names[20:]])
    arn = service.cluster("C07")["DBClusterArn"]
    found = rds.describe_db_clusters(Filters=[{"Name": "db-cluster-id", "Values": ["c03", arn, "absent"]}])
    equal([one["DBClusterIdentifier"] for one in found["DBClusters"]], ["c03", "c07"])
    refused("InvalidParameterValue", rds.describe_db_clusters, Filters=[{"Name": "color", "Values": ["red"]}])
    refused("InvalidParameterValue", rds.describe_db_clusters, MaxRecords=5000)

    tags = [{"Key": "note", "Value": MARKUP}]
    rds.add_tags_to_resource(ResourceName=arn, Tags=tags)
    rds.remove_tags_from_resource(ResourceName=arn, TagKeys=["name"])
    service.restart()
    equal((rds.list_tags_for_resource(ResourceName=arn)["TagList"], service.cluster(arn)["TagList"]), (tags, tags))
    equal(service.client("rds", "eu-north-1").describe_db_clusters()["DBClusters"], [])
    equal(service.processes(), {})


def refusals(service: Service) -> None:
    """What is invalid or not implemented is refused with the code of AWS, and changes nothing."""
    rds, shop = service.rds, {"DBClusterIdentifier": "shop"}
    new = {"DBClusterIdentifier": "new", "Engine": POSTGRESQL, "MasterUsername": USER, "MasterUserPassword": PASSWORD}
    new["Port"] = service.database_port
    service.create("shop", instances=0, DeletionProtection=True)
    for code, change in (
        ("DBClusterAlreadyExistsFault", {"DBClusterIdentifier": "SHOP"}),
        ("InvalidParameterValue", {"DBClusterIdentifier": "../up"}),
        ("InvalidParameterValue", {"Engine": "oracle-ee"}),
        ("InvalidParameterValue", {"EngineVersion": "9.6"}),
        ("InvalidParameterValue", {"EngineMode": "serverless"}),
        ("InvalidParameterValue", {"MasterUsername": 'a"; DROP ROLE x; --'}),
        ("InvalidParameterValue", {"MasterUserPassword": "short"}),
        ("InvalidParameterValue", {"Port": service.port + 65536}),
        ("KMSKeyNotAccessibleFault", {"StorageEncrypted": True}),
        ("KMSKeyNotAccessibleFault", {"KmsKeyId": "alias/key"}),
        ("DBClusterParameterGroupNotFound", {"DBClusterParameterGroupName": "absent"}),
        ("DBSubnetGroupNotFoundFault", {"DBSubnetGroupName": "absent"}),
        ("GlobalClusterNotFoundFault", {"GlobalClusterIdentifier": "absent"}),
    ):
        refused(code, rds.create_db_cluster, **new | change)
    instance = {"DBInstanceIdentifier": "one", "Engine": POSTGRESQL, "DBInstanceClass": "db.t4g.medium"}
    refused("InvalidParameterValue", rds.create_db_instance, **instance)
    refused("InvalidParameterValue", rds.create_db_instance, **instance | shop | {"DBInstanceClass": "db.huge"})
    refused("DBClusterNotFoundFault", rds.create_db_instance, DBClusterIdentifier="absent", **instance)
    refused("DBInstanceNotFound", rds.describe_db_instances, DBInstanceIdentifier="absent")
    refused("DBClusterSnapshotNotFoundFault", rds.delete_db_cluster_snapshot, DBClusterSnapshotIdentifier="absent")
    refused("InvalidAction", rds.describe_export_tasks)
    refused("UnknownOperationException", service.client("secretsmanager").stop_replication_to_replica, SecretId="a")
    message = refused("InvalidParameterCombination", rds.delete_db_cluster, SkipFinalSnapshot=True, **shop)
    expect("disable deletion protection" in message, message)
    rds.modify_db_cluster(DeletionProtection=False, **shop)
    refused("InvalidParameterCombination", rds.delete_db_cluster, **shop)
    equal([one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]], ["shop"])
    service.add_instance("shop", "one")
    refused("DBInstanceAlreadyExists", rds.create_db_instance, **instance | shop)
    refused("InvalidDBClusterStateFault", rds.delete_db_cluster, SkipFinalSnapshot=True, **shop)
    service.delete("shop")
    service.expect_nothing_is_stored()


def authentication(service: Service) -> None:
    """Only a current signature of the whole request with the service's key is accepted."""
    body = b"Action=DescribeDBClusters&Version=2014-10-31"
    form = {"Content-Type": "application/x-www-form-urlencoded"}

    def signed(age: datetime.timedelta = datetime.timedelta()) -> dict[str, str]:
        request = AWSRequest("POST", f"{service.endpoint}/", form, body)
        with mock.patch("botocore.auth.get_current_datetime", return_value=now() - age):
            SigV4Auth(Credentials(service.key, service.secret), "rds", REGION).add_auth(request)
        return dict(request.headers)

    def send(headers: dict[str, str], content: bytes) -> tuple[int, str]:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", service.port, timeout=TIMEOUT)) as connection:
            connection.request("POST", "/", content, headers)
            response = connection.getresponse()
            return response.status, "".join(re.findall(r"<Code>(\w+)<", response.read().decode()))

    equal(send(signed(), body), (200, ""))
    equal(send(form, body), (403, "MissingAuthenticationToken"))
    equal(send(signed(), body + b"&MaxRecords=20"), (403, "SignatureDoesNotMatch"))
    equal(send(signed(datetime.timedelta(minutes=20)), body), (403, "SignatureDoesNotMatch"))
    # The declared size is refused before the body has arrived.
    equal(send(signed() | {"Content-Length": str(1 << 30)}, body)[0], 413)
    refused("SignatureDoesNotMatch", service.client("rds", secret="wrong").describe_db_clusters)
    refused("InvalidClientTokenId", service.client("rds", key="test", secret="test").describe_db_clusters)
    expect(service.aws("sts", "get-caller-identity")["Account"].isdigit(), "the account is not a number")
    equal(stat.S_IMODE((service.directory / "credentials").stat().st_mode), 0o600)
    expect(service.secret not in service.log(), "the secret key was printed")


def isolation(service: Service) -> None:
    """A master user administers its own database, and reaches neither the machine nor another cluster."""
    mine = service.create("mine")
    other = replace(service.create("other", MasterUserPassword="other-Password"), password="other-Password")
    mine.sql("CREATE ROLE application LOGIN PASSWORD 'application'")
    mine.sql("CREATE DATABASE second")
    equal(mine.sql("SELECT rolsuper FROM pg_roles WHERE rolname = current_user"), "f")
    for statement in (
        "COPY (SELECT 1) TO PROGRAM 'true'",
        f"COPY (SELECT 1) TO '{service.work}/written'",
        f"SELECT pg_read_file('{service.directory}/credentials')",
        f"SELECT lo_import('{service.directory}/credentials')",
        "ALTER SYSTEM SET archive_command = 'true'",
        f"ALTER ROLE {USER} SUPERUSER",
        f"GRANT pg_execute_server_program TO {USER}",
        f"GRANT pg_read_server_files TO {USER}",
        f"GRANT pg_write_server_files TO {USER}",
    ):
        mine.denied(statement, "ERROR")
    equal(other.sql("SELECT 1"), "1")
    replace(other, password=mine.password).denied("SELECT 1", "password")


def storage_limit(service: Service) -> None:
    """The limit stops a MySQL cluster's growth, also after a stop and a start, and a clone has its own."""
    rds, shop = service.rds, {"DBClusterIdentifier": "shop"}
    login = service.create("shop", MYSQL, Tags=[{"Key": "borealis:storage-limit", "Value": "64MiB"}])
    login.sql("CREATE TABLE t (t text)")
    numbers = "WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 100)"
    rows = f"INSERT INTO t {numbers} SELECT repeat(md5(rand()), 30) FROM s a, s b"

    def expect_limit() -> None:
        error = login.grow_until_refused("t")
        expect("full" in error, error)

    expect_limit()
    rds.stop_db_cluster(**shop)
    service.wait("shop", "stopped")
    service.restart()
    rds.start_db_cluster(**shop)
    service.wait("shop")
    expect_limit()
    source = {"SourceDBClusterIdentifier": "shop", "UseLatestRestorableTime": True, "RestoreType": "copy-on-write"}
    rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="clone", **source)
    service.add_instance("clone", "clone-1")
    service.wait("clone")
    for _ in range(3):
        service.login("clone").sql(rows)
    rds.remove_tags_from_resource(
        ResourceName=service.cluster("shop")["DBClusterArn"], TagKeys=["borealis:storage-limit"]
    )
    login.sees(f"{rows}; {rows}; SELECT 1", "1")


def manual(_: Service) -> None:
    """The manual names every operation that has a handler."""
    sources = "".join(path.read_text() for path in (ROOT / "Modules/Server/API").rglob("*.swift"))
    names = set(re.findall(r'(?:[oO]peration|targetChange)\(\s*(?:\.\w+,\s*)?"(\w+)"', sources))
    expect(len(names) > 50, f"only these operations were found: {names}")
    page = (ROOT / "Documentation/Reference/AWSAPI.md").read_text()
    equal(sorted(name for name in names if f"`{name}`" not in page), [])


if __name__ == "__main__":
    run_scenarios(
        *(smoke, authentication, refusals, listing, manual, commands),
        *(postgresql, history, scaling, mysql, regions, isolation, storage_limit),
        setup=Service,
    )
