#!/usr/bin/env python3
"""Creates branches of all engines, and checks what they lose, when they open and when they expire."""

import contextlib
import signal
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from support.branches import TAG, branch, client_environment, create_branch, create_group, parse_uri, without_mysql
from support.checks import contains, equal, expect
from support.credentials import REGION
from support.login import MYSQL, POSTGRESQL, Login
from support.machines import Fleet, isolate
from support.scenarios import run_scenarios
from support.service import Service, open_copy, refused
from support.system import family, send
from support.waiting import wait_until

COUNT, APP = "SELECT count(*) FROM items", {"user": "app", "password": "app-Password-1"}
ITEMS = "CREATE TABLE items (n int PRIMARY KEY); INSERT INTO items VALUES (1), (2), (3)"
LOST = ("pg_user_mappings", "pg_subscription", "pg_replication_slots", "cron.job", "pg_prepared_xacts")
LEFT = "SELECT " + ", ".join(f"(SELECT count(*) FROM {table})" for table in LOST)
LAUNCHERS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_cron scheduler'"


def create_parent(service: Service) -> Login:
    """Creates a PostgreSQL cluster that has one of each thing that a branch loses."""
    values = {"shared_preload_libraries": "pg_cron", "cron.database_name": "shop", "rds.logical_replication": "1"}
    parent = service.create("shop", **create_group(service, POSTGRESQL, values | {"max_prepared_transactions": "2"}))
    for statement in (
        f"{ITEMS}; CREATE ROLE app LOGIN PASSWORD '{APP['password']}'; GRANT SELECT ON items TO app",
        "CREATE EXTENSION postgres_fdw; CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw",
        "CREATE USER MAPPING FOR master SERVER other OPTIONS (user 'remote', password 'secret')",
        "CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1 password=secret' PUBLICATION p WITH (connect = false)",
        "SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')",
        "CREATE EXTENSION pg_cron; SELECT cron.schedule('0 0 1 1 *', 'DELETE FROM items')",
        "BEGIN; CREATE ROLE late LOGIN PASSWORD 'late'; PREPARE TRANSACTION 'late'",
    ):
        parent.sql(statement)
    equal(parent.sql(LEFT), "1|1|1|1|1")
    return parent


def request_branch(service: Service, name: str, lifetime: str = "unlimited", **settings: object) -> Login:
    """Requests a branch without an instance, and returns the login that its parent's password would give."""
    source = {"SourceDBClusterIdentifier": "shop", "RestoreType": "copy-on-write"}
    tags = [{"Key": TAG, "Value": lifetime}]
    service.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier=name, Tags=tags, **source, **settings)
    return service.login(name)


def expect_no_former_login(parent: Login, copy: Login) -> None:
    for former in parent, replace(parent, **APP):
        equal(former.sql(COUNT), "3")
        reason = "password authentication failed" if parent.engine == POSTGRESQL else "Access denied"
        replace(former, host=copy.host).denied("SELECT 1", reason)


@contextlib.contextmanager
def refusing(login: Login) -> Iterator[None]:
    """Tries a login again and again, and expects that it never succeeds."""
    done = threading.Event()

    def attempt() -> None:
        while not done.wait(0.05):
            expect(login.attempt("SELECT 1").returncode, "a password of the parent was accepted")

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(attempt)
        try:
            yield
        finally:
            done.set()
        result.result()


def set_password(service: Service, name: str) -> Login:
    service.rds.modify_db_cluster(DBClusterIdentifier=name, MasterUserPassword="own-Password-2")
    service.wait(name)
    return service.login(name, password="own-Password-2")


def postgresql(binary: str) -> None:
    with Service(binary) as service:
        parent = create_parent(service)
        copy = create_branch(service, "shop", "shop-a")
        equal((copy.sql(COUNT), copy.sql(LEFT)), ("3", "0|0|0|0|0"))
        expect_no_former_login(parent, copy)
        copy.sees(LAUNCHERS, "1")
        equal(service.instance("shop-a-1")["DBInstanceClass"], "db.serverless")
        equal(service.cluster("shop-a")["ServerlessV2ScalingConfiguration"]["MinCapacity"], 0)
        copy.sql("DELETE FROM items; CREATE USER MAPPING FOR master SERVER other; DROP SERVER other CASCADE")
        equal(parent.sql(LEFT), "1|1|1|1|1")
        contains(branch(service, "create", "shop", "shop-a", code=1).stderr, "already exists")
        contains(branch(service, "delete", "shop", code=1).stderr, "lacks the tag")
        contains(branch(service, "delete", "shop-a").stdout, "is deleted")
        contains(branch(service, "delete", "shop-a").stdout, "does not exist")
        longest = "x" * 61 + "-y"
        equal(create_branch(service, "shop", longest).sql(COUNT), "3")
        contains(branch(service, "delete", longest).stdout, "is deleted")
        interrupt(service, parent)


def interrupt(service: Service, parent: Login) -> None:
    """The service and the branch are killed before the cleaning, and nothing leads back to that time."""
    name = {"DBClusterIdentifier": "shop-b"}
    former = request_branch(service, "shop-b", BacktrackWindow=3600)
    directory = str(service.directory / "clusters" / service.cluster("shop-b")["DbClusterResourceId"])
    state = "InvalidDBClusterStateFault"
    refused(state, service.rds.create_db_cluster_snapshot, **name, DBClusterSnapshotIdentifier="early")
    early = {"DBClusterIdentifier": "early", "SourceDBClusterIdentifier": "shop-b"}
    refused(state, service.rds.restore_db_cluster_to_point_in_time, **early, RestoreType="copy-on-write")
    with refusing(former):
        for number in 1, 2:
            service.add_instance("shop-b", f"shop-b-{number}")

        def has_server() -> bool:
            commands = [" ".join(words) for words in service.processes().values()]
            return any(directory in command and "bin/postgres" in command for command in commands)

        wait_until("its server starts", has_server, 0.02)
        processes = [pid for pid, words in service.processes().items() if directory in words]
        send([pid for process in processes for pid in family(process)], signal.SIGKILL)
        service.restart()
        created = service.wait("shop-b")["ClusterCreateTime"]
    copy = set_password(service, "shop-b")
    equal(copy.sql(LEFT), "0|0|0|0|0")
    expect_no_former_login(parent, replace(copy, host=service.cluster("shop-b")["ReaderEndpoint"]))
    refused("InvalidParameterValue", service.rds.backtrack_db_cluster, **name, BacktrackTo=created)
    refused("InvalidParameterValue", service.rds.restore_db_cluster_to_point_in_time, **early, RestoreToTime=created)
    first = wait_until("it can be restored", lambda: service.cluster("shop-b").get("EarliestRestorableTime"))
    service.rds.restore_db_cluster_to_point_in_time(**early, RestoreToTime=first)
    expect_no_former_login(parent, open_copy(service, "early"))


def mysql(binary: str) -> None:
    with Service(binary) as service:
        parent = service.create("shop", MYSQL, **create_group(service, MYSQL, {"event_scheduler": "ON"}))
        source = "'127.0.0.1', 1, 'replica', 'secret'"
        is_mariadb = "MariaDB" in parent.sql("SELECT version()")
        call = f"master_gtid({source}, '0-1-1', 0)" if is_mariadb else f"source({source}, 'log.000001', 4, 0)"
        parent.sql(f"{ITEMS}; CREATE USER app IDENTIFIED BY '{APP['password']}'; GRANT SELECT ON shop.* TO app")
        parent.sql("CREATE ROLE readers; CREATE USER `o'dd` IDENTIFIED BY 'odd'")
        parent.sql("CREATE EVENT `pur``ge` ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO DELETE FROM items")
        parent.sql(f"CALL mysql.rds_set_external_{call}")
        left = "SHOW REPLICA STATUS; SELECT event_name FROM information_schema.events"
        contains(parent.sql(left), "replica", "pur`ge")
        copy = create_branch(service, "shop", "shop-a")
        equal((copy.sql(COUNT), copy.sql(left)), ("3", ""))
        expect_no_former_login(parent, copy)
        replace(copy, user="o'dd", password="odd", database="").denied("SELECT 1", "Access denied")
        copy.sql("ALTER USER app IDENTIFIED BY 'own'")
        equal(replace(copy, user="app", password="own").sql(COUNT), "3")
        contains(parent.sql(left), "replica", "pur`ge")


def mariadb(binary: str) -> None:
    with without_mysql():
        mysql(binary)


def expiry(binary: str) -> None:
    """Only the branch that was neither renamed nor protected expires, and its backup can be restored."""
    with Service(binary) as service:
        rds = service.rds
        service.create("shop").sql(ITEMS)
        rds.add_tags_to_resource(
            ResourceName=service.cluster("shop")["DBClusterArn"], Tags=[{"Key": TAG, "Value": "1s"}]
        )
        refused("InvalidParameterValue", request_branch, service=service, name="bad", lifetime="soon")
        protected = {"service": service, "name": "bad", "lifetime": "1h", "DeletionProtection": True}
        refused("InvalidParameterCombination", request_branch, **protected)
        request_branch(service, "renamed", "45s")
        for old, name in ("renamed", "other"), ("other", "renamed"):
            rds.modify_db_cluster(DBClusterIdentifier=old, NewDBClusterIdentifier=name)
        request_branch(service, "protected", "45s")
        for is_on in True, False:
            rds.modify_db_cluster(DBClusterIdentifier="protected", DeletionProtection=is_on)
        equal(service.cluster("protected")["TagList"], [{"Key": TAG, "Value": "of shop"}])
        copy = create_branch(service, "shop", "short", "--lifetime", "60s")
        copy.sql("INSERT INTO items VALUES (4)")
        rds.modify_db_cluster(DBClusterIdentifier="short", ManageMasterUserPassword=True)
        found = service.cluster("short")
        contains(found["TagList"][0]["Value"], "of shop until 20")

        def names() -> set[str]:
            return {one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]}

        wait_until("the branch has expired", lambda: "short" not in names(), 1, patience=300)
        equal(names(), {"shop", "renamed", "protected"})
        equal(service.client("secretsmanager").list_secrets()["SecretList"], [])
        retained = {"SourceDbClusterResourceId": found["DbClusterResourceId"], "UseLatestRestorableTime": True}
        rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="back", **retained)
        open_copy(service, "back")
        equal(set_password(service, "back").sql(COUNT), "4")


def settings(binary: str) -> None:
    """A profile is enough, and without an endpoint or a key, the command connects to nothing."""
    with Service(binary) as service, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        own = f"http://127.0.0.1:{listener.getsockname()[1]}"
        bare = {"HOME": str(service.work), "AWS_EC2_METADATA_SERVICE_ENDPOINT": own, "https_proxy": own}
        bare |= {"http_proxy": own, "AWS_CONTAINER_CREDENTIALS_FULL_URI": own}
        full = {name: value for name, value in client_environment(service).items() if not name.endswith("_FILE")}
        for missing, reason in (
            (("AWS_ENDPOINT_URL",), "endpoint is not known"),
            (("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "no access key"),
            (("AWS_REGION", "AWS_DEFAULT_REGION"), "Region is not known"),
        ):
            kept = {name: value for name, value in full.items() if not name.startswith((*missing, "AWS_EC2"))}
            contains(branch(service, "create", "shop", "shop-a", code=1, environment=kept | bare).stderr, reason)
        (service.work / ".aws").mkdir()
        (service.work / ".aws/credentials").write_text(
            f"[ci]\naws_access_key_id = {service.key}\naws_secret_access_key = {service.secret}\n"
            f"region = {REGION}\nendpoint_url = {service.endpoint}\n"
        )
        wrong = bare | {"AWS_ACCESS_KEY_ID": "wrong", "AWS_SECRET_ACCESS_KEY": "wrong"}
        done = branch(service, "create", "shop", "shop-a", "--profile", "ci", code=1, environment=wrong)
        contains(done.stderr, "DBClusterNotFoundFault")
        contains(branch(service, "delete", "shop-a", "--profile", "absent", code=1, environment=bare).stderr, "absent")
        contains(branch(service, "create", "shop", "shop-a", "--lifetime", "2", code=64).stderr, "--lifetime")
        with contextlib.suppress(BlockingIOError):
            expect(not listener.accept(), "the command has asked another host")


def machines(binary: str) -> None:
    """The command outlasts the loss of the leader and of the branch's host before the cleaning."""
    with Fleet(binary) as fleet, ThreadPoolExecutor(1) as pool:
        parent, leader = create_parent(fleet), fleet.leader()
        fleet.route(avoiding=leader.name)

        def hosts() -> set[int]:
            found = [item for one in fleet.machines.values() for item in one.processes().items()]
            return {pid for pid, words in found if "--existing" in words}

        before = hosts()
        command = pool.submit(branch, fleet, "create", "shop", "shop-a")
        new = wait_until("the branch has a host", lambda: hosts() - before, 0.05)
        with refusing(fleet.login("shop-a")):
            leading = [pid for pid, words in leader.processes().items() if "--lead" in words]
            send([*leading, *(pid for host in new for pid in family(host))], signal.SIGKILL)
            copy = parse_uri(command.result().stdout)
            equal((copy.sql(COUNT), copy.sql(LEFT)), ("3", "0|0|0|0|0"))
        expect_no_former_login(parent, copy)
        copy.sees(LAUNCHERS, "1")
        branch(fleet, "delete", "shop-a")


if __name__ == "__main__":
    isolate()
    run_scenarios(settings, postgresql, mysql, mariadb, expiry, machines)
