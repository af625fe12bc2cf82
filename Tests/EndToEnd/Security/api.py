#!/usr/bin/env python3
"""The security features of `borealis serve`. Usage: api.py BINARY [SCENARIO...]"""

import json
import os
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

from marks import MARK, marked
from support.checks import equal, expect
from support.credentials import token, without_account
from support.hosts import Namespaces
from support.login import MYSQL, PASSWORD, POSTGRESQL
from support.places import client
from support.scenarios import run_scenarios
from support.service import Service, refused
from support.waiting import wait_until

SINGLE = ("--replication", "single")


def borealis(binary: str, *arguments: object, fails: bool = False) -> str:
    done = subprocess.run([binary, *map(str, arguments)], capture_output=True, text=True, timeout=300, check=False)
    expect((done.returncode != 0) == fails, f"{arguments}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def encryption(binary: str) -> None:
    with tempfile.TemporaryDirectory() as keys:
        for name in ("first", "second", "orders"):
            borealis(binary, "key", "create", f"{keys}/{name}")
        named = ("--key", f"orders={keys}/orders")
        with Service(binary, *SINGLE, "--key", f"{keys}/first", *named) as service:
            rds = service.rds
            refused(
                "KMSKeyNotAccessibleFault", service.create, name="none", StorageEncrypted=True, KmsKeyId="alias/none"
            )
            login = service.create("shop", StorageEncrypted=True)
            login.sql(f"CREATE TABLE t AS SELECT '{MARK}' || i AS v FROM generate_series(1, 1000) i")
            login.denied(f"SELECT missing FROM t WHERE v = '{MARK}'", "missing")
            replace(login, user=MARK).denied("SELECT 1", "authentication failed")
            service.client("secretsmanager").create_secret(Name="app", SecretString=MARK)
            expect(service.instance("shop-1")["StorageEncrypted"], "the instance is not shown as encrypted")
            log = rds.download_db_log_file_portion(DBInstanceIdentifier="shop-1", LogFileName="error/postgresql.log")
            expect(MARK in log["LogFileData"], log)
            rds.create_db_cluster_snapshot(DBClusterIdentifier="shop", DBClusterSnapshotIdentifier="one")
            rds.get_waiter("db_cluster_snapshot_available").wait(
                DBClusterSnapshotIdentifier="one", WaiterConfig={"Delay": 1}
            )

            service.stop()
            for options, reason in (((), "specify its key"), (("--key", f"{keys}/second"), f"{keys}/first")):
                expect(
                    reason in borealis(binary, "serve", service.directory, "--port", 0, *options, fails=True), reason
                )
            service.options = (*SINGLE, "--key", f"{keys}/second", "--other-key", f"{keys}/first", *named)
            service.start()
            (directory,) = service.cluster_directories()
            wait_until(
                "the cluster has the new key",
                lambda: "now wrapped" in borealis(binary, "events", directory),
            )
            os.unlink(f"{keys}/first")
            service.delete("shop")
            arn = "arn:aws:kms:eu-west-1:111122223333:key/orders"
            rds.restore_db_cluster_from_snapshot(
                DBClusterIdentifier="copy", SnapshotIdentifier="one", Engine=POSTGRESQL, KmsKeyId=arn
            )
            service.add_instance("copy", "copy-1")
            equal(service.wait("copy")["KmsKeyId"], arn)
            equal(service.login("copy").sql("SELECT count(*) FROM t"), "1000")
            equal([marked(service.directory, text) for text in (MARK, PASSWORD, "PRIVATE KEY")], [[], [], []])

            refused("InvalidClientTokenId", service.client("rds", key="STRANGER").describe_db_clusters)
            trail = borealis(binary, "audit", service.directory)
            for text in (
                f"succeeded | access key {service.key} from 127.0.0.1 | rds DeleteDBCluster",
                "refused | access key STRANGER",
                "KMSKeyNotAccessibleFault",
            ):
                expect(text in trail, f"{text} is not in:\n{trail}")
            expect(PASSWORD not in trail and MARK not in trail and "Describe" not in trail, trail)
            borealis(binary, "audit", service.directory, "--verify")


def snapshot_copies(binary: str) -> None:
    """A copy with a key needs that key and no other, even if the service is killed while it copies."""
    with tempfile.TemporaryDirectory() as keys:

        def options(*names: str) -> tuple[str, ...]:
            return (*SINGLE, f"--key={keys}/default", *(f"--key={name}={keys}/{name}" for name in names))

        for name in ("default", "source", "kept", "lost"):
            borealis(binary, "key", "create", f"{keys}/{name}")
        with Service(binary, *options("source", "kept", "lost")) as service:
            home, away = service.rds, service.client("rds", "eu-north-1")

            def available(rds: Any, name: str) -> dict[str, Any]:
                snapshot = {"DBClusterSnapshotIdentifier": name}
                rds.get_waiter("db_cluster_snapshot_available").wait(
                    **snapshot, WaiterConfig={"Delay": 1, "MaxAttempts": 300}
                )
                return rds.describe_db_cluster_snapshots(**snapshot)["DBClusterSnapshots"][0]

            def copy(rds: Any, source: str, name: str, **key: str) -> None:
                rds.copy_db_cluster_snapshot(
                    SourceDBClusterSnapshotIdentifier=source, TargetDBClusterSnapshotIdentifier=name, **key
                )

            def restore(rds: Any, name: str, **key: str) -> None:
                rds.restore_db_cluster_from_snapshot(
                    DBClusterIdentifier=name, SnapshotIdentifier=name, Engine=POSTGRESQL, **key
                )

            login = service.create("shop", KmsKeyId="alias/source")
            login.sql(f"CREATE TABLE t AS SELECT '{MARK}' || md5(i::text) AS v FROM generate_series(1, 200000) i")
            service.delete("shop", FinalDBSnapshotIdentifier="one")
            original = available(home, "one")["DBClusterSnapshotArn"]
            refused("KMSKeyNotAccessibleFault", copy, rds=away, source=original, name="far", KmsKeyId="alias/none")
            arn = "arn:aws:kms:eu-north-1:111122223333:key/kept"
            copy(away, original, "far", KmsKeyId=arn)
            wait_until("the copy has begun", lambda: any(service.directory.glob("backups/far-*/*/pages/*")), 0.005)
            service.restart()
            equal(available(away, "far")["KmsKeyId"], arn)
            copy(away, original, "lost", KmsKeyId="alias/lost")
            reported = available(away, "lost")["KmsKeyId"].split(":")
            equal((reported[3], reported[5]), ("eu-north-1", "key/lost"))
            copy(home, original, "near", KmsKeyId="alias/kept")
            available(home, "near")
            copy(home, "near", "shared")
            home.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="near")
            available(home, "shared")

            service.stop()
            os.unlink(f"{keys}/lost")
            service.options = options("source", "kept")
            service.start()
            expect("named lost" in refused("InvalidParameterValue", restore, rds=away, name="lost"), "no key is named")
            restore(away, "lost", KmsKeyId="alias/source")
            wait_until("the restore has failed", lambda: service.cluster("lost", away)["Status"] == "failed")
            service.delete("lost", away)

            service.stop()
            os.unlink(f"{keys}/source")
            service.options = options("kept")
            service.start()
            for rds, name in ((away, "far"), (home, "shared")):
                restore(rds, name)
                service.add_instance(name, f"{name}-1", rds)
                equal(service.wait(name, rds=rds)["KmsKeyId"], available(rds, name)["KmsKeyId"])
                equal(service.login(name, rds=rds).sql("SELECT count(*) FROM t"), "200000")
            equal(marked(service.directory, MARK), [])


def passwords(binary: str, engine: str) -> None:
    """IAM tokens and managed passwords."""
    with Service(binary) as service:
        refused("KMSKeyNotAccessibleFault", service.create, name="none", StorageEncrypted=True)
        login = service.create(
            "shop", engine, 2, MasterUserPassword=None, ManageMasterUserPassword=True, BacktrackWindow=600
        )
        secrets, arn = service.client("secretsmanager"), service.cluster("shop")["MasterUserSecret"]["SecretArn"]
        kind = "postgresql" if engine == POSTGRESQL else "mysql"
        writer, reader = (f"{service.cluster('shop')[name]}:{login.port}" for name in ("Endpoint", "ReaderEndpoint"))

        def current() -> str:
            return json.loads(secrets.get_secret_value(SecretId=arn)["SecretString"])["password"]

        def errors(text: str) -> list[str | None]:
            return [client(kind, target, "master", text) for target in (writer, reader)]

        first = current()
        replace(login, password=first).sql("CREATE TABLE t (v int)")
        wait_until("the table is in the backup", lambda: "LatestRestorableTime" in service.cluster("shop"))
        earlier = secrets.describe_secret(SecretId=arn)["CreatedDate"].now().astimezone()
        for number in range(3):
            before = current()
            if number == 0:
                service.rds.modify_db_cluster(
                    DBClusterIdentifier="shop", RotateMasterUserPassword=True, ApplyImmediately=True
                )
            else:
                secrets.rotate_secret(SecretId=arn, RotationRules={"ScheduleExpression": "rate(30 days)"})
            wait_until("the secret has a new version", lambda old=before: current() != old, 0.05)
            expect(errors(before)[0], "the writer accepts the previous password")
            wait_until("the reader has the rotation", lambda: errors(current()) == [None, None])
            service.wait("shop")
        expect(all(errors(first)) and secrets.describe_secret(SecretId=arn)["RotationEnabled"], "the first one works")
        service.rds.backtrack_db_cluster(DBClusterIdentifier="shop", BacktrackTo=earlier)
        wait_until(
            "the backtrack is complete",
            lambda: (
                service.rds.describe_db_cluster_backtracks(DBClusterIdentifier="shop")["DBClusterBacktracks"][0][
                    "Status"
                ]
                == "completed"
            ),
        )
        expect(all(errors(first)), "the backtrack has revived the first password")
        wait_until("the current password works after the backtrack", lambda: not any(errors(current())))

        service.rds.modify_db_cluster(DBClusterIdentifier="shop", EnableIAMDatabaseAuthentication=True)
        expect(service.wait("shop")["IAMDatabaseAuthenticationEnabled"], "IAM authentication is not shown")
        master = replace(login, password=current())
        if engine == POSTGRESQL:
            master.sql("CREATE USER app; GRANT rds_iam TO app")
        else:
            master.sql("CREATE USER app IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
        for target in (writer, reader):
            signed = token(target, "app", service.key, service.secret)
            wait_until(f"{target} takes a token", lambda at=target, text=signed: not client(kind, at, "app", text))
        expect(
            client(kind, writer, "app", token(f"127.0.0.1:{login.port}", "app", service.key, service.secret)),
            "another cluster's token was taken",
        )
        with Path(service.directory, "credentials").open("a") as file:
            file.write("[app]\naws_access_key_id = APP\naws_secret_access_key = secret\ndatabase_users = app\n")
        equal(client(kind, writer, "app", token(writer, "app", "APP", "secret")), None)
        refused("InvalidClientTokenId", service.client("rds", key="APP", secret="secret").describe_db_clusters)
        service.rds.modify_db_cluster(DBClusterIdentifier="shop", EnableIAMDatabaseAuthentication=False)
        service.wait("shop")
        expect(client(kind, writer, "app", token(writer, "app", "APP", "secret")), "a token works although IAM is off")


def postgresql(binary: str) -> None:
    passwords(binary, POSTGRESQL)


def mysql(binary: str) -> None:
    passwords(binary, MYSQL)


def security_groups(binary: str) -> None:
    """Run in a network namespace of its own, which gets a second one for the client."""
    expect(
        [line for line in Path("/proc/net/dev").read_text().splitlines()[2:] if " lo:" not in line] == [],
        "run this under `unshare --net`",
    )
    network = Namespaces("b")
    try:
        pair = f"link add hub type veth peer name eth1 netns {network.holders['b'].pid}"
        own = f"link set lo up\n{pair}\naddress add 198.51.100.1/24 dev hub\nlink set hub up\n"
        own += "route add local 10.88.0.0/16 dev lo\n"
        subprocess.run(["ip", "-batch", "-"], input=own, text=True, check=True)
        network.run(
            "b",
            "ip -batch -",
            "address add 198.51.100.2/24 dev eth1\nlink set eth1 up\nroute add 10.88.0.0/16 via 198.51.100.1\n",
        )
        with Service(binary, *SINGLE, "--addresses", "10.88.0.0/16") as service:
            rds, login = service.rds, service.create("shop", PubliclyAccessible=False)
            targets = [
                f"{host}:{login.port}" for host in (login.host, service.instance("shop-1")["Endpoint"]["Address"])
            ]

            def is_admitted() -> bool:
                service.wait("shop")
                equal(login.sql("SELECT 1"), "1")
                errors = [client("postgresql", at, "master", PASSWORD, prefix=network.inside("b")) for at in targets]
                expect(not any(errors) or all("allow-list" in (error or "") for error in errors), errors)
                return not any(errors)

            expect(not is_admitted(), "a new cluster is open")
            group = {"DBSecurityGroupName": "sg-apps"}
            refused(
                "InvalidParameterValue",
                rds.modify_db_cluster,
                DBClusterIdentifier="shop",
                VpcSecurityGroupIds=["sg-apps"],
            )
            rds.create_db_security_group(**group, DBSecurityGroupDescription="Applications")
            rds.authorize_db_security_group_ingress(**group, CIDRIP="198.51.100.0/24")
            expect(not is_admitted(), "a group applies to a cluster that does not use it")
            rds.modify_db_cluster(DBClusterIdentifier="shop", VpcSecurityGroupIds=["sg-apps"])
            expect(is_admitted(), "the group has no effect")
            refused("InvalidDBSecurityGroupState", rds.delete_db_security_group, **group)
            rds.revoke_db_security_group_ingress(**group, CIDRIP="198.51.100.0/24")
            expect(not is_admitted(), "a revoked network is admitted")
            equal(
                [one["DBSecurityGroupName"] for one in rds.describe_db_security_groups()["DBSecurityGroups"]],
                ["default", "sg-apps"],
            )
            ec2 = service.client("ec2")
            own = {"GroupId": ec2.create_security_group(GroupName="apps", Description="-")["GroupId"]}
            rule = {"IpProtocol": "tcp", "FromPort": 80, "ToPort": 443, "IpRanges": [{"CidrIp": "198.51.100.9/24"}]}
            added = ec2.authorize_security_group_ingress(**own, IpPermissions=[rule])["SecurityGroupRules"][0]
            rds.modify_db_cluster(DBClusterIdentifier="shop", VpcSecurityGroupIds=[own["GroupId"]])
            expect(not is_admitted(), "a rule for other ports admits a client")
            wider = {"IpProtocol": "tcp", "FromPort": 80, "ToPort": 65535, "CidrIpv4": added["CidrIpv4"]}
            update = {"SecurityGroupRuleId": added["SecurityGroupRuleId"], "SecurityGroupRule": wider}
            ec2.modify_security_group_rules(**own, SecurityGroupRules=[update])
            expect(is_admitted(), "the rule has no effect")
            refused("DependencyViolation", ec2.delete_security_group, **own)
            ec2.revoke_security_group_ingress(**own, SecurityGroupRuleIds=[added["SecurityGroupRuleId"]])
            expect(not is_admitted(), "a revoked rule admits a client")
    finally:
        network.close()


if __name__ == "__main__":
    run_scenarios(encryption, snapshot_copies, postgresql, mysql, security_groups, setup=without_account)
