#!/usr/bin/env python3
"""configurations.py BINARY [SCENARIO...]: sends what real configurations send, and expects the answers of RDS."""

import contextlib
import datetime
import subprocess

from support.checks import equal, expect
from support.login import MYSQL, POSTGRESQL
from support.scenarios import run_scenarios
from support.service import SMALL, Service, refused, window
from support.waiting import wait_until

SHOP = {"DBClusterIdentifier": "shop"}
TIMES = ["1970-01-01", "09:00:00", "2026-07-01", "14:00:00"]


def set_group(service: Service, name: str, family: str, values: dict[str, str]) -> None:
    group = {"DBClusterParameterGroupName": name}
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="-")
    listed = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=listed)
    found = service.rds.describe_db_cluster_parameters(**group, Source="user")["Parameters"]
    equal({one["ParameterName"]: one["ParameterValue"] for one in found}, values)


def deferred(service: Service) -> None:
    """A new class waits for a reboot, the window or ApplyImmediately, also across a crash of the service."""
    rds, one = service.rds, {"DBInstanceIdentifier": "shop-1"}
    shop = service.create("shop", instances=2, PreferredMaintenanceWindow=window(48))
    expect(service.instance("shop-1")["PreferredMaintenanceWindow"].islower(), "RDS returns the window in lowercase")
    limits = [service.login("shop", end).sql("SHOW max_connections") for end in ("Endpoint", "ReaderEndpoint")]
    equal(limits[0], limits[1])

    def classes() -> tuple[str, dict[str, str]]:
        service.wait("shop")
        found = service.instance("shop-1")
        return found["DBInstanceClass"], found["PendingModifiedValues"]

    started = shop.sql("SELECT pg_postmaster_start_time()")
    refused("InvalidParameterValue", rds.modify_db_instance, **one, DBInstanceClass="db.huge")
    rds.modify_db_instance(**one, DBInstanceClass="db.r8g.large", AllowMajorVersionUpgrade=True)
    service.restart()
    equal(classes(), ("db.t4g.medium", {"DBInstanceClass": "db.r8g.large"}))
    equal(shop.sql("SELECT pg_postmaster_start_time()"), started)
    rds.reboot_db_instance(**one)
    equal(classes(), ("db.r8g.large", {}))
    rds.modify_db_instance(**one, DBInstanceClass="local.small")
    rds.modify_db_instance(**one, DBInstanceClass="db.r8g.large")
    equal(classes(), ("db.r8g.large", {}))
    rds.modify_db_instance(**one, DBInstanceClass="db.t4g.medium")
    rds.modify_db_instance(**one, ApplyImmediately=True)
    equal(classes(), ("db.t4g.medium", {}))
    rds.modify_db_instance(**one, DBInstanceClass="local.small")
    rds.modify_db_cluster(**SHOP, PreferredMaintenanceWindow=window(-1))
    wait_until("the window has applied the class", lambda: classes() == ("local.small", {}))

    def fails_over() -> bool:
        # The reader is unavailable during the reboot that applies the class.
        with contextlib.suppress(rds.exceptions.InvalidDBClusterStateFault):
            return bool(rds.failover_db_cluster(**SHOP))
        return False

    wait_until("the failover is accepted", fails_over)
    wait_until("the failover is an event", lambda: len(service.events(EventCategories=["failover"])) >= 2)
    equal(service.events(EventCategories=["failure"]), [])


def answers(service: Service) -> None:
    """Descriptions have the members that RDS always returns, and Aurora's parameters are accepted."""
    rds = service.rds
    family = rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    set_group(service, "logical", family, {"rds.logical_replication": "1", "ssl": "1", "rds.force_ssl": "1"})
    off = [{"ParameterName": "ssl", "ParameterValue": "0", "ApplyMethod": "pending-reboot"}]
    group = {"DBClusterParameterGroupName": "logical"}
    refused("InvalidParameterValue", rds.modify_db_cluster_parameter_group, **group, Parameters=off)
    shop = service.create("shop", instances=2, MasterUsername="root", **group)
    equal(shop.sql("SHOW wal_level"), "logical")
    for login in (shop, service.login("shop", "ReaderEndpoint")):
        expect("no encryption" in login.attempt("SELECT 1", "sslmode=disable").stderr, "TLS is not required")
    rds.reset_db_cluster_parameter_group(**group, Parameters=[{"ParameterName": "rds.force_ssl"}])
    wait_until("TLS is optional", lambda: shop.attempt("SELECT 1", "sslmode=disable").returncode == 0)
    instance = service.instance("shop-1")
    equal(instance["DBSubnetGroup"]["DBSubnetGroupName"], "default")
    for found in (instance, service.cluster("shop")):
        equal({"PreferredBackupWindow", "PreferredMaintenanceWindow", "AutoMinorVersionUpgrade"} - set(found), set())
    rds.create_db_cluster_snapshot(**SHOP, DBClusterSnapshotIdentifier="kept")
    rds.modify_db_cluster(**SHOP, NewDBClusterIdentifier="store", ApplyImmediately=True)
    (snapshot,) = rds.describe_db_cluster_snapshots(DBClusterIdentifier="store")["DBClusterSnapshots"]
    equal((snapshot["DBClusterIdentifier"], snapshot["LicenseModel"]), ("store", "postgresql-license"))
    now, metric = datetime.datetime.now(datetime.UTC), {"Namespace": "AWS/RDS", "MetricName": "CPUUtilization"}
    service.client("cloudwatch").get_metric_data(
        MetricDataQueries=[{"Id": "a", "MetricStat": {"Metric": metric, "Period": 60, "Stat": "Sum"}}],
        StartTime=now - datetime.timedelta(hours=1),
        EndTime=now,
        LabelOptions={"Timezone": "+0100"},
    )


def collation(service: Service) -> None:
    """A cluster keeps the locale with which it was created, and so does a clone with another parameter group."""
    rds = service.rds
    family = rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    set_group(service, "binary", family, {"borealis.locale": "C.UTF-8"})
    for name in ("borealis.locale", "borealis.collation_version"):
        wrong = [{"ParameterName": name, "ParameterValue": "de_DE", "ApplyMethod": "pending-reboot"}]
        change = {"DBClusterParameterGroupName": "binary", "Parameters": wrong}
        refused("InvalidParameterValue", rds.modify_db_cluster_parameter_group, **change)
    sorting, usual = "SELECT string_agg(x, '' ORDER BY x) FROM unnest('{a,B,Z}'::text[]) x", f"default.{family}"
    for name, group, other, order in (("shop", usual, "binary", "aBZ"), ("bytes", "binary", usual, "BZa")):
        login = service.create(name, DBClusterParameterGroupName=group)
        equal(login.sql(sorting), order)
        login.sql("CREATE DATABASE restored TEMPLATE template0 LOCALE 'en_US.UTF-8'")
        rds.restore_db_cluster_to_point_in_time(
            SourceDBClusterIdentifier=name,
            DBClusterIdentifier="clone",
            RestoreType="copy-on-write",
            UseLatestRestorableTime=True,
            DBClusterParameterGroupName=other,
            Port=service.database_port,
        )
        service.add_instance("clone", "clone-1")
        service.wait("clone")
        equal(service.login("clone").sql(sorting), order)
        service.delete("clone")


def related(service: Service) -> None:
    """The groups, roles, keys and log groups that modules create survive a crash, and serve their cluster."""
    refused("UnsupportedOperationException", service.client("kms").create_key)
    key_file = str(service.work / "service.key")
    subprocess.run([service.binary, "key", "create", key_file], capture_output=True, check=True)
    service.options += ("--key", "file:" + key_file)
    service.restart()
    ec2, iam, kms, logs = (service.client(name) for name in ("ec2", "iam", "kms", "logs"))
    tags = [{"Key": "team", "Value": "<a & b>"}]
    specified = [{"ResourceType": "security-group", "Tags": tags}]
    group = {
        "GroupId": ec2.create_security_group(GroupName="a", Description="-", TagSpecifications=specified)["GroupId"]
    }
    rule = {"IpProtocol": "tcp", "FromPort": 5432, "ToPort": 5432, "IpRanges": [{"CidrIp": "10.0.0.0/8"}]}
    ec2.authorize_security_group_ingress(**group, IpPermissions=[rule])
    refused("InvalidPermission.Duplicate", ec2.authorize_security_group_ingress, **group, IpPermissions=[rule])
    short = {"IpProtocol": "tcp", "FromPort": 5432, "ToPort": 5432, "CidrIp": "10.0.0.0/8"}
    refused("InvalidPermission.Duplicate", ec2.authorize_security_group_ingress, **group, **short)
    for wrong in ({"FromPort": 6000}, {"IpRanges": [{"CidrIp": "10.0.0.0/33"}]}):
        refused("InvalidParameterValue", ec2.authorize_security_group_ingress, **group, IpPermissions=[rule | wrong])
    ingress = ec2.update_security_group_rule_descriptions_ingress
    egress = ec2.update_security_group_rule_descriptions_egress
    own = {"Filters": [{"Name": "group-id", "Values": [group["GroupId"]]}]}
    outbound, inbound = ec2.describe_security_group_rules(**own)["SecurityGroupRules"]
    by_id = [{"SecurityGroupRuleId": outbound["SecurityGroupRuleId"], "Description": "out"}]
    egress(**group, SecurityGroupRuleDescriptions=by_id)
    ingress(**group, IpPermissions=[rule | {"IpRanges": [{"CidrIp": "10.0.0.0/8", "Description": "in"}]}])
    refused("InvalidParameterValue", ingress, **group, SecurityGroupRuleDescriptions=by_id)
    refused("InvalidPermission.NotFound", ingress, **group, IpPermissions=[rule, rule | {"FromPort": 1}])
    refused("MissingParameter", egress, **group)
    described = [outbound | {"Description": "out"}, inbound | {"Description": "in"}]
    equal(ec2.describe_security_group_rules(**own)["SecurityGroupRules"], described)
    ingress(**group, IpPermissions=[rule])  # This removes the description.
    role = iam.create_role(RoleName="monitor", AssumeRolePolicyDocument='{"Statement": []}', Tags=tags)["Role"]
    key, name = kms.create_key()["KeyMetadata"]["Arn"], "/aws/rds/cluster/shop/postgresql"
    logs.create_log_group(logGroupName=name)
    settings = {"KmsKeyId": key, "VpcSecurityGroupIds": [group["GroupId"]], "MonitoringRoleArn": role["Arn"]}
    shop = service.create("shop", EnableCloudwatchLogsExports=["postgresql"], **settings)
    service.restart()

    (found,) = ec2.describe_security_groups(Filters=[{"Name": "group-name", "Values": ["a"]}])["SecurityGroups"]
    equal((found["Tags"], found["IpPermissions"][0]["IpRanges"]), (tags, rule["IpRanges"]))
    equal(iam.get_role(RoleName="Monitor")["Role"], role)
    equal((service.cluster("shop")["KmsKeyId"], service.cluster("shop")["StorageEncrypted"]), (key, True))
    shop.denied("SELECT no_such_column", "no_such_column")
    stream = {"logGroupName": name, "logStreamName": "shop-1"}
    wait_until("the log has the error", lambda: "no_such_column" in str(logs.get_log_events(**stream)["events"]))
    service.rds.modify_db_cluster(**SHOP, CloudwatchLogsExportConfiguration={"DisableLogTypes": ["postgresql"]})
    equal(logs.describe_log_streams(logGroupName=name)["logStreams"], [])
    refused("KMSInvalidStateException", kms.schedule_key_deletion, KeyId=key)
    refused("DependencyViolation", ec2.delete_security_group, **group)
    service.delete("shop")
    kms.schedule_key_deletion(KeyId=key)
    ec2.delete_security_group(**group)
    refused("InvalidGroup.NotFound", ec2.describe_security_groups, GroupIds=[group["GroupId"]])
    refused("KMSKeyNotAccessibleFault", service.create, name="shop", KmsKeyId=key)


def deleted(service: Service) -> None:
    """A deleted cluster is restored to its last commit and to an earlier time, until its backup is deleted."""
    rds, rows = service.rds, "SELECT count(*) FROM t"
    shop = service.create("shop")
    shop.sql("CREATE TABLE t AS SELECT 1 AS n")
    earlier, source = datetime.datetime.now(datetime.UTC), service.cluster("shop")["DbClusterResourceId"]
    shop.sql("INSERT INTO t VALUES (2)")
    service.delete("shop", DeleteAutomatedBackups=False)
    service.restart()
    (backup,) = rds.describe_db_cluster_automated_backups(**SHOP)["DBClusterAutomatedBackups"]
    times = backup["RestoreWindow"]
    expect(times["EarliestTime"] < earlier < times["LatestTime"], backup)

    def restore(name: str, **point: object) -> None:
        rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier=name, SourceDbClusterResourceId=source, **point)

    refused("InvalidParameterValue", restore, name="early", RestoreToTime=earlier - datetime.timedelta(hours=1))
    restore("shop", UseLatestRestorableTime=True)
    restore("before", RestoreToTime=earlier)
    rds.delete_db_cluster_automated_backup(DbClusterResourceId=source)
    refused("DBClusterNotFoundFault", restore, name="late", UseLatestRestorableTime=True)
    for name, count in (("shop", "2"), ("before", "1")):
        service.add_instance(name, name + "-1")
        service.wait(name)
        equal(service.login(name).sql(rows), count)
        service.delete(name)
    service.expect_nothing_is_stored()


def mysql_root(service: Service) -> None:
    """A master user named root has no more privileges than any other, also after a reboot and on a reader."""
    set_group(
        service,
        "usual",
        "aurora-mysql8.0",
        {"binlog_format": "ROW", "character_set_client": "utf8mb4", "time_zone": "Asia/Tokyo"},
    )
    shop = service.create("shop", MYSQL, 2, MasterUsername="root", DBClusterParameterGroupName="usual")
    shop.sql("CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (7)")
    service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
    service.wait("shop")
    service.login("shop", "ReaderEndpoint").sees("SELECT n FROM t", "7")
    required = {"ParameterName": "require_secure_transport", "ParameterValue": "ON", "ApplyMethod": "immediate"}
    for login in (shop, service.login("shop", "ReaderEndpoint")):
        equal(
            login.sql("SELECT FROM_UNIXTIME(0), CONVERT_TZ('2026-07-01 12:00', 'UTC', 'Europe/Berlin')").split(), TIMES
        )
    shop.denied("SET GLOBAL read_only = ON", "denied")
    equal(shop.sql("SELECT count(*) FROM mysql.user WHERE user = 'root' AND 'Y' IN (Super_priv, File_priv)"), "0")
    (directory,) = service.cluster_directories()
    command = [service.binary, "sql", "--cluster", directory, "SELECT n + 35 FROM t"]
    expect("42" in subprocess.run(command, capture_output=True, text=True, check=True).stdout, "no row was returned")
    service.rds.modify_db_cluster_parameter_group(DBClusterParameterGroupName="usual", Parameters=[required])
    command[-1] = "SELECT 41 + @@require_secure_transport"
    wait_until("TLS is required", lambda: "42" in subprocess.run(command, capture_output=True, text=True).stdout)


if __name__ == "__main__":
    run_scenarios(
        deferred,
        answers,
        collation,
        related,
        deleted,
        mysql_root,
        setup=lambda binary: Service(binary, *SMALL, "--memory", "4GiB"),
    )
