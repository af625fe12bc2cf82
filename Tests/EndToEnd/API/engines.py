#!/usr/bin/env python3
"""engines.py BINARY [SCENARIO...]: expects of the endpoints and the engines what Aurora's drivers and tools need."""

import contextlib
import dataclasses
import re
import subprocess
import threading

import psycopg
from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL, PASSWORD, POSTGRESQL, USER
from support.scenarios import run_scenarios
from support.service import SHOP, SMALL, Service
from support.waiting import TIMEOUT, wait_until
from support.workload import connect_as

OWN_INSTANCE = {POSTGRESQL: "SELECT aurora_db_instance_identifier()", MYSQL: "SELECT @@aurora_server_id"}
TOPOLOGY = {POSTGRESQL: "aurora_replica_status()", MYSQL: "information_schema.replica_host_status"}


def logical_group(service: Service) -> dict[str, str]:
    """Creates a parameter group that allows logical replication, and returns the argument that selects it."""
    family = service.rds.describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"][0]
    group = {"DBClusterParameterGroupName": "logical"}
    service.rds.create_db_cluster_parameter_group(
        **group, DBParameterGroupFamily=family["DBParameterGroupFamily"], Description="-"
    )
    values = {"rds.logical_replication": "1", "shared_preload_libraries": "pg_stat_statements"}
    listed = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=listed)
    return group


def names(service: Service) -> None:
    """Names have the form of RDS, match the certificates, and follow a swap of two identifiers.

    The test reads the file itself and passes addresses to its clients, so that no name reaches a resolver.
    """
    old = service.create("shop", EnableIAMDatabaseAuthentication=True)
    hosts = service.work / "hosts"
    hosts.write_text("127.0.0.1 localhost")
    service.options += ("--hosts-file", str(hosts))
    service.restart()
    service.create("spare")

    def sql(name: str, statement: str, user: str = USER, password: str = PASSWORD) -> subprocess.CompletedProcess[str]:
        listed = {line.split()[1]: line.split()[0] for line in hosts.read_text().splitlines() if line[0] != "#"}
        options = f"host={name} hostaddr={listed[name]} sslmode=verify-full sslrootcert={service.directory}/ca.crt"
        return dataclasses.replace(old, user=user, password=password).attempt(statement, options)

    def answer(name: str, statement: str, **account: str) -> str:
        done = sql(name, statement, **account)
        expect(done.returncode == 0, done.stderr)
        return done.stdout.strip()

    cluster = service.wait("shop")
    domain = re.fullmatch(rf"shop\.cluster-([a-z0-9]{{12}}\.{REGION}\.rds\.amazonaws\.com)", cluster["Endpoint"])
    expect(domain, cluster["Endpoint"])
    equal(cluster["ReaderEndpoint"], f"shop.cluster-ro-{domain[1]}")
    equal(service.instance("shop-1")["Endpoint"]["Address"], f"shop-1.{domain[1]}")
    for name in (cluster["Endpoint"], cluster["ReaderEndpoint"], f"shop-1.{domain[1]}"):
        equal(answer(name, OWN_INSTANCE[POSTGRESQL]), "shop-1")
    old.sql("CREATE USER app; GRANT rds_iam TO app", f"sslmode=verify-full sslrootcert={service.directory}/ca.crt")
    token = service.rds.generate_db_auth_token(cluster["Endpoint"], old.port, "app")
    wait_until("the token works", lambda: sql(cluster["Endpoint"], "SELECT 1", "app", token).returncode == 0)
    other = service.rds.generate_db_auth_token(service.cluster("spare")["Endpoint"], old.port, "app")
    expect(sql(cluster["Endpoint"], "SELECT 1", "app", other).returncode != 0, "another cluster's token works")

    service.rds.modify_db_cluster(**SHOP, NewDBClusterIdentifier="damaged", ApplyImmediately=True)
    service.rds.modify_db_cluster(DBClusterIdentifier="spare", NewDBClusterIdentifier="shop", ApplyImmediately=True)
    equal(service.wait("shop")["Endpoint"], cluster["Endpoint"])
    equal(answer(cluster["Endpoint"], OWN_INSTANCE[POSTGRESQL]), "spare-1")
    equal(answer(service.wait("damaged")["Endpoint"], OWN_INSTANCE[POSTGRESQL]), "shop-1")
    for name in ("shop", "damaged"):
        service.delete(name)
    wait_until("the names are gone", lambda: hosts.read_text() == "127.0.0.1 localhost\n")


def topology(service: Service, engine: str) -> None:
    """Every instance reports the instances and the writer that the API reports."""
    shop = service.create("shop", engine, 2)
    reader = service.login("shop", "ReaderEndpoint")
    listing = f"SELECT server_id FROM {TOPOLOGY[engine]} ORDER BY session_id <> 'MASTER_SESSION_ID', server_id"

    def expect_topology(*instances: str) -> None:
        equal(service.members("shop")[0], instances[0])
        for login in (shop, reader):
            login.sees(listing, "\n".join(instances))
        equal(shop.sql(OWN_INSTANCE[engine]), instances[0])

    expect_topology("shop-1", "shop-2")
    equal(reader.sql(OWN_INSTANCE[engine]), "shop-2")
    expect(re.fullmatch(r"\d+\.\d+\.\d+", shop.sql("SELECT aurora_version()")), "aurora_version() has another form")
    service.rds.failover_db_cluster(**SHOP)
    wait_until("the reader is the writer", lambda: service.members("shop")[0] == "shop-2")
    service.wait("shop")
    expect_topology("shop-2", "shop-1")
    service.rds.modify_db_instance(DBInstanceIdentifier="shop-1", NewDBInstanceIdentifier="z", ApplyImmediately=True)
    service.wait("shop")
    expect_topology("shop-2", "z")
    service.rds.delete_db_instance(DBInstanceIdentifier="z")
    expect_topology("shop-2")


def postgresql_topology(service: Service) -> None:
    topology(service, POSTGRESQL)
    shop = service.login("shop")
    service.add_instance("shop", "shop-3")
    service.wait("shop")
    successor = dataclasses.replace(shop, host=service.instance("shop-3")["Endpoint"]["Address"])
    with connect_as(shop) as busy:
        busy.execute("BEGIN; SELECT pg_current_xact_id()")
        service.rds.failover_db_cluster(**SHOP)
        wait_until("the failover has begun", lambda: sum("has started" in one for one in service.events()) == 2, 0.02)
        # A driver that looks for the next writer must not be given a connection that the promotion ends.
        equal(successor.sql("SELECT pg_is_in_recovery()"), "f")
        busy.close()
    service.wait("shop")
    successor = dataclasses.replace(shop, host=service.instance("shop-2")["Endpoint"]["Address"])
    successor.sees("SELECT pg_is_in_recovery()", "t")
    with connect_as(shop) as busy, contextlib.suppress(psycopg.OperationalError):
        kill = subprocess.Popen([service.binary, "chaos", *service.cluster_directories(), "kill-writer"])
        busy.execute("SELECT pg_sleep(%s)", [TIMEOUT])
    with connect_as(successor) as promoted:
        equal(promoted.execute("SELECT pg_is_in_recovery()").fetchone(), (False,))
    equal(kill.wait(), 0)
    shop.sql("CREATE DATABASE other TEMPLATE template0")
    equal(dataclasses.replace(shop, database="other").sql(OWN_INSTANCE[POSTGRESQL]), "shop-2")
    command = ["pg_dump", "--schema-only", f"host={shop.host} port={shop.port} user={USER} dbname=other"]
    dump = subprocess.run(command, env=service.environment | {"PGPASSWORD": PASSWORD}, capture_output=True, text=True)
    expect(dump.returncode == 0 and "aurora" not in dump.stdout and "pg_stat_reset" not in dump.stdout, dump)


def mysql_topology(service: Service) -> None:
    topology(service, MYSQL)


def master_user(service: Service) -> None:
    """The master user has the privileges of rds_superuser, and cannot become more."""
    shop = service.create("shop", **logical_group(service))
    for name in ("pg_stat_statements", "postgres_fdw", "dblink", "pg_buffercache", "pg_prewarm", "pgstattuple"):
        shop.sql(f"CREATE EXTENSION {name}")
    shop.sql("CREATE EXTENSION amcheck; DROP EXTENSION amcheck; CREATE TABLE t AS SELECT 7 AS n")
    shop.sql("SELECT pg_stat_statements_reset(), pg_stat_reset(), pg_prewarm('t'), pgstattuple('t')")
    shop.sql("SET session_replication_role = replica; CHECKPOINT; SELECT count(*) FROM pg_buffercache")
    expect(int(shop.sql("SELECT count(*) FROM pg_stat_statements WHERE query = 'CHECKPOINT'")) == 1, "no statement")
    shop.sql(
        f"CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{shop.host}', port '{shop.port}', "
        f"dbname 'shop'); CREATE USER MAPPING FOR {USER} SERVER s OPTIONS (user '{USER}', password '{PASSWORD}'); "
        "CREATE FOREIGN TABLE remote (n int) SERVER s OPTIONS (table_name 't')"
    )
    equal(shop.sql("SELECT n FROM remote"), "7")

    for statement in (
        "CREATE EXTENSION file_fdw",
        "CREATE EXTENSION adminpack",
        "COPY t TO PROGRAM 'true'",
        "SELECT pg_read_file('PG_VERSION')",
        f"GRANT pg_read_server_files TO {USER}",
        f"GRANT pg_execute_server_program TO {USER}",
        f"ALTER ROLE {USER} SUPERUSER",
        f"GRANT rdsadmin TO {USER}",
        "ALTER SYSTEM SET work_mem = '1MB'",
        "CREATE FUNCTION f() RETURNS int LANGUAGE c AS 'libc.so.6', 'getpid'",
        f"ALTER USER MAPPING FOR {USER} SERVER s OPTIONS (password_required 'false')",
        "SELECT dblink_connect_u('dbname=shop user=rdsadmin')",
        "SELECT dblink_connect('dbname=shop user=rdsadmin')",
        "CREATE SUBSCRIPTION own CONNECTION 'dbname=shop user=rdsadmin' PUBLICATION p",
        "UPDATE pg_authid SET rolsuper = true",
    ):
        expect(shop.attempt(statement).returncode != 0, f"the master user may run `{statement}`")
    shop.sql(f"GRANT rds_replication TO {USER}")
    equal(shop.sql("IDENTIFY_SYSTEM", "replication=database").split("|")[-1], "shop")
    expect("pg_hba" in shop.attempt("IDENTIFY_SYSTEM", "replication=true").stderr, "physical replication is allowed")
    shop.sql("CREATE USER app PASSWORD 'other'; GRANT ALL ON DATABASE shop TO app")
    dataclasses.replace(shop, user="app", password="other").denied("CREATE EXTENSION amcheck", "permission denied")
    equal(shop.sql("SELECT rolsuper FROM pg_roles WHERE rolname = current_user"), "f")


def replication(service: Service) -> None:
    """A subscription migrates a database into a cluster, and a slot captures its changes across a failover."""
    group = logical_group(service)
    source, shop = service.create("source", **group), service.create("shop", instances=2, **group)
    for login in (source, shop):
        login.sql("CREATE TABLE t (n int PRIMARY KEY)")
    source.sql("INSERT INTO t SELECT generate_series(-1000, 0); CREATE PUBLICATION everything FOR ALL TABLES")
    shop.sql("SELECT pg_create_logical_replication_slot('capture', 'test_decoding')")
    address = f"host={source.host} port={source.port} dbname=shop user={USER} password={PASSWORD}"
    shop.sql(f"CREATE SUBSCRIPTION migration CONNECTION '{address}' PUBLICATION everything")
    shop.sees("SELECT count(*) FROM t", "1001")

    last, is_done, captured = [0], threading.Event(), set[int]()

    def write() -> None:
        with connect_as(source) as connection:
            while not is_done.wait(0.01):
                connection.execute("INSERT INTO t VALUES (%s)", [last[0] + 1])
                last[0] += 1

    def capture() -> set[int]:
        changes = shop.attempt("SELECT data FROM pg_logical_slot_get_changes('capture', NULL, NULL)").stdout
        captured.update(int(number) for number in re.findall(r"INSERT: n\[integer\]:(-?\d+)", changes))
        return captured

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    wait_until("changes arrive", lambda: 50 in capture())
    service.rds.failover_db_cluster(**SHOP)
    wait_until("the reader is the writer", lambda: service.members("shop")[0] == "shop-2")
    goal = last[0] + 50
    wait_until("changes arrive after the failover", lambda: goal in capture())
    is_done.set()
    writer.join()
    wait_until("all changes are captured", lambda: last[0] in capture())
    equal(captured, set(range(-1000, last[0] + 1)))
    equal(shop.sql("SELECT count(*) FROM t"), source.sql("SELECT count(*) FROM t"))
    shop.sql("DROP SUBSCRIPTION migration")
    source.sql("DROP PUBLICATION everything")


if __name__ == "__main__":
    scenarios = (names, postgresql_topology, mysql_topology, master_user, replication)
    run_scenarios(*scenarios, setup=lambda binary: Service(binary, *SMALL, "--memory", "4GiB"))
