#!/usr/bin/env python3
"""collation_version.py BINARY [SCENARIO...]: moves a PostgreSQL cluster to another glibc, as the manual describes.

Borealis asks `getconf` for the version, so the test replaces that program in a private mount namespace, which needs
root. It also replaces the locale en_US.UTF-8 with one that sorts by code point, so the former indexes are corrupt.
"""

import contextlib
import dataclasses
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support.checks import contains, equal, expect
from support.login import DATABASE, POSTGRESQL, Login
from support.machines import isolate
from support.released import private_place, unpack
from support.scenarios import run_scenarios
from support.service import SHOP, Service, refused
from support.waiting import TIMEOUT, wait_until

GROUP = {"DBClusterParameterGroupName": "own"}
GETCONF, LOCALES, NEW_VERSION = "/usr/bin/getconf", "/usr/lib/locale", "9.99"
OLD_VERSION = os.confstr("CS_GNU_LIBC_VERSION").split()[1]
RESTRICTED = "admits only the master user"
WORDS = """
    CREATE USER app PASSWORD 'app-Password-1'; GRANT app TO master; GRANT CREATE ON SCHEMA public TO app;
    CREATE TABLE words (word text PRIMARY KEY); INSERT INTO words VALUES ('Z'), ('a'), ('B'); GRANT ALL ON words TO app
"""
BY_INDEX = "SET enable_sort = off; SELECT word FROM words ORDER BY word"
OLD_ORDER, NEW_ORDER = "a\nB\nZ", "B\nZ\na"
INVALID = "SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indexrelid) FROM pg_index WHERE NOT indisvalid"
# The function needs the search path of the database, which PostgreSQL 17 and later ignore in REINDEX.
PEOPLE = """
    CREATE SCHEMA extensions; CREATE EXTENSION unaccent SCHEMA extensions;
    ALTER DATABASE shop SET search_path = public, extensions; SET search_path = public, extensions;
    CREATE FUNCTION fold(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN lower(unaccent($1)); END';
    CREATE TABLE people (name text); CREATE INDEX folded ON people (fold(name)); INSERT INTO people VALUES ('René')
"""


@contextlib.contextmanager
def new_glibc(folder: Path) -> Iterator[None]:
    replacement, locales = folder / "replacement", folder / "locales"
    if not replacement.exists():
        original = shutil.copy(GETCONF, folder)
        replacement.write_text(
            f'#!/bin/sh\n[ "$1" = GNU_LIBC_VERSION ] || exec {original} "$@"\necho glibc {NEW_VERSION}\n'
        )
        replacement.chmod(0o755)
        for name in ("C.utf8", "en_US.utf8"):
            shutil.copytree(f"{LOCALES}/C.utf8", locales / name)
    subprocess.run(["mount", "--bind", replacement, GETCONF], check=True)
    subprocess.run(["mount", "--bind", locales, LOCALES], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", GETCONF, LOCALES], check=True)


def set_parameters(service: Service, values: dict[str, str]) -> None:
    changes = [{"ParameterName": n, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for n, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**GROUP, Parameters=changes)


def request(service: Service, version: str) -> None:
    set_parameters(service, {"borealis.collation_version": version})


def create(service: Service, instances: int = 2, **settings: object) -> tuple[Login, Login]:
    """Returns the logins of the master user and of an application."""
    versions = service.rds.describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"]
    family = versions[0]["DBParameterGroupFamily"]
    service.rds.create_db_cluster_parameter_group(**GROUP, DBParameterGroupFamily=family, Description="-")
    set_parameters(service, {"max_prepared_transactions": "4", "rds.logical_replication": "1"})
    master = service.create("shop", instances=instances, **GROUP, **settings)
    master.sql(WORDS)
    return master, dataclasses.replace(master, user="app", password="app-Password-1")


def on_reader(service: Service, login: Login) -> Login:
    return dataclasses.replace(login, host=service.instance(service.members("shop")[1])["Endpoint"]["Address"])


def stop(service: Service) -> None:
    service.rds.stop_db_cluster(**SHOP)
    service.wait("shop", "stopped")


def await_available(service: Service) -> None:
    """Unlike `Service.wait`, it tolerates a failed cluster, which the service keeps trying to start."""

    def statuses() -> set[str]:
        instances = service.rds.describe_db_instances()["DBInstances"]
        return {service.cluster("shop")["Status"], *(one["DBInstanceStatus"] for one in instances)}

    wait_until("the cluster is available", lambda: statuses() == {"available"}, patience=2 * TIMEOUT)


def start(service: Service, version: str) -> None:
    request(service, version)
    service.rds.start_db_cluster(**SHOP)
    await_available(service)


def await_event(service: Service, text: str) -> None:
    wait_until(f"an event says '{text}'", lambda: any(text in event for event in service.events()))


def await_check(service: Service, *texts: str) -> None:
    """Waits until `borealis check` reports all texts, or without any, until it reports nothing about indexes."""

    def is_reported() -> bool:
        command = [service.binary, "check", service.cluster_directories()[0], "--min-free", "0%"]
        said = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False).stdout
        return all(text in said for text in texts) if texts else said.startswith("OK")

    wait_until(f"the check reports {texts or 'OK'}", is_reported, interval=1)


def rebuild(service: Service) -> None:
    """The cluster refuses to start until the parameter is set, and then rebuilds its indexes once."""
    (master, app), index_file = create(service), "SELECT pg_relation_filenode('words_pkey')"
    master.sql(PEOPLE)
    equal(app.sql(BY_INDEX), OLD_ORDER)
    stop(service)

    with new_glibc(service.work):
        service.rds.start_db_cluster(**SHOP)
        await_event(service, f"borealis.collation_version to {NEW_VERSION}")
        wait_until("the cluster has failed", lambda: service.cluster("shop")["Status"] == "failed")
        expect(master.attempt("SELECT 1").returncode != 0, "the cluster serves the indexes of another version")

        request(service, NEW_VERSION)
        equal(wait_until("the cluster serves", lambda: app.attempt(BY_INDEX).stdout.strip()), NEW_ORDER)
        await_available(service)
        app.denied("INSERT INTO words VALUES ('a')", "words_pkey")
        equal(on_reader(service, app).sql(BY_INDEX), NEW_ORDER)
        if int(master.sql("SHOW server_version_num")) >= 170000:
            await_check(service, "index-invalid", "public.folded")
            master.sql("ALTER FUNCTION fold SET search_path FROM CURRENT; REINDEX INDEX folded")
        equal(master.sql(INVALID), "")
        await_check(service)

        rebuilt = master.sql(index_file)
        stop(service)
        start(service, NEW_VERSION)
        equal(master.sql(index_file), rebuilt)


def failed_indexes(service: Service) -> None:
    """Indexes that fail stay out of use, and those of constraints keep all clients but the master user out."""
    master, app = create(service, EnableHttpEndpoint=True)
    # In the new order, 'Y' and 'Z' come before 'a'.
    app.sql(
        """
        CREATE TABLE seats (n int, name text); INSERT INTO seats VALUES (1, 'Y'), (1, 'Z');
        CREATE UNIQUE INDEX one_seat ON seats (n) WHERE name < 'a';
        CREATE TABLE rooms (LIKE seats, CONSTRAINT one_room EXCLUDE (n WITH =) WHERE (name < 'a'));
        INSERT INTO rooms TABLE seats; CREATE INDEX ratio ON seats ((1 / (name > 'a')::int), name)
        """
    )
    app.denied("CREATE UNIQUE INDEX CONCURRENTLY abandoned ON seats (n, (name > ''))", "could not create")
    secret = json.dumps({"username": app.user, "password": app.password})
    secret_arn = service.client("secretsmanager").create_secret(Name="app", SecretString=secret)["ARN"]
    statement = {"resourceArn": service.cluster("shop")["DBClusterArn"], "secretArn": secret_arn, "sql": "SELECT 1"}
    proxy = service.rds.create_db_proxy(
        DBProxyName="pool",
        EngineFamily="POSTGRESQL",
        Auth=[{"SecretArn": secret_arn}],
        RoleArn="arn:aws:iam::000000000000:role/proxy",
        VpcSubnetIds=["subnet-a", "subnet-b"],
    )["DBProxy"]
    service.rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["shop"])
    pooled = dataclasses.replace(app, host=proxy["Endpoint"], port=5432)
    pooled.sees("SELECT 1", "1")
    stop(service)

    with new_glibc(service.work):
        start(service, NEW_VERSION)
        await_event(service, "public.one_seat of database shop could not be rebuilt: rows of its table conflict")
        await_event(service, f"database shop {RESTRICTED}")
        expect("(n)=" not in str(service.events()), "an event has the values of a row")
        for _ in range(2):
            await_check(service, "database-restricted", "public.one_seat, public.one_room", "index-invalid", "ratio")
            for login in (app, on_reader(service, app), pooled):
                login.denied("SELECT 1", RESTRICTED)
            data_api = service.client("rds-data").execute_statement
            contains(refused("DatabaseErrorException", data_api, **statement, database=DATABASE), RESTRICTED)
            equal(dataclasses.replace(app, database="postgres").sql("SELECT 1"), "1")
            for login in (master, on_reader(service, master)):
                contains(login.attempt("SELECT 1").stderr, "NOTICE", RESTRICTED)
                equal((login.sql(INVALID), login.sql(BY_INDEX)), ("one_seat one_room ratio abandoned", NEW_ORDER))
            reader = service.members("shop")[1]
            service.rds.failover_db_cluster(**SHOP)
            wait_until("the reader is promoted", lambda name=reader: service.members("shop")[0] == name)
            await_available(service)

        master.denied("REINDEX INDEX one_seat", "is duplicated")
        master.sql("UPDATE seats SET n = 2 WHERE name = 'Z'; REINDEX INDEX one_seat")
        await_check(service, "(public.one_room)")
        app.denied("SELECT 1", RESTRICTED)
        master.sql("ALTER TABLE rooms DROP CONSTRAINT one_room")
        for login in (app, on_reader(service, app), pooled):
            login.sees("SELECT count(*) FROM seats", "2")
        app.sql("INSERT INTO seats VALUES (3, 'X')")
        app.denied("INSERT INTO seats VALUES (3, 'W')", "one_seat")
        await_check(service, "WARNING", "index-invalid", "(public.ratio)")
        app.sql("DROP INDEX ratio")
        await_check(service)
        await_event(service, "all invalid indexes have been rebuilt or dropped")
        logs = [path.read_text() for path in service.cluster_directories()[0].glob("*.log")]
        expect(
            logs and "NOTICE" not in "".join([*logs, service.log()]), "Borealis has printed the notices of its logins"
        )


def prepared_transactions(service: Service) -> None:
    """The master user ends the prepared transactions on the new glibc, of which one has created an index."""
    master, app = create(service)
    app.sql("BEGIN; INSERT INTO words VALUES ('c'); PREPARE TRANSACTION 'row'")
    master.sql("BEGIN; CREATE TABLE more AS TABLE words; CREATE INDEX ON more (word); PREPARE TRANSACTION 'index'")
    stop(service)

    with new_glibc(service.work):
        start(service, NEW_VERSION)
        await_check(service, "database-restricted", "'row' of role app in database shop", "COMMIT PREPARED")
        for login in (app, on_reader(service, app)):
            login.denied("SELECT 1", "prepared transactions")
        master.sql("COMMIT PREPARED 'index'")
        for login in (master, on_reader(service, master)):
            login.sees("SELECT count(*) FROM more", "3")
            equal([login.sql(BY_INDEX.replace("words", table)) for table in ("words", "more")], [NEW_ORDER] * 2)
        master.sql("COMMIT PREPARED 'row'", "options='-c role=app'")
        app.sees(BY_INDEX, NEW_ORDER + "\nc")
        await_available(service)
        equal((master.sql(INVALID), master.sql(BY_INDEX.replace("words", "more"))), ("", NEW_ORDER))
        app.denied("INSERT INTO words VALUES ('c')", "words_pkey")
        on_reader(service, app).sees(BY_INDEX, NEW_ORDER + "\nc")


def interruptions(service: Service) -> None:
    """A rebuild is killed and continued on the former glibc, and an index that always ends the server is skipped."""
    master, app = create(service, instances=1)
    master.sql(
        """
        CREATE FUNCTION hang(text) RETURNS text IMMUTABLE LANGUAGE plpgsql
          AS $$ BEGIN IF 'Z' < 'a' THEN PERFORM pg_sleep(3600); END IF; RETURN $1; END $$;
        CREATE INDEX hanging ON words (hang(word))
        """
    )
    stop(service)
    killed: set[int] = set()

    def await_hanging_backend() -> int:
        def rebuilding() -> set[int]:
            return {pid for pid, words in service.processes().items() if words[0].rstrip().endswith("REINDEX")} - killed

        # The other index has three rows, so a backend that is seen 20 times in a row has reached this one.
        seen: list[set[int]] = []
        wait_until("the rebuild hangs", lambda: seen.append(rebuilding()) or (len(seen) >= 20 and all(seen[-20:])))
        killed.update(seen[-1])
        return min(seen[-1])

    with new_glibc(service.work):
        request(service, NEW_VERSION)
        service.rds.start_db_cluster(**SHOP)
        await_hanging_backend()
        service.stop(signal.SIGKILL)
        os.kill(int((service.cluster_directories()[0] / "up.pid").read_text().split()[0]), signal.SIGKILL)
    service.start()
    await_event(service, "a rebuild of the indexes has not finished")
    expect(master.attempt("SELECT 1").returncode != 0, "the cluster serves indexes of two orders")
    request(service, OLD_VERSION)
    await_available(service)
    equal((app.sql(BY_INDEX), master.sql(INVALID)), (OLD_ORDER, ""))
    stop(service)

    with new_glibc(service.work):
        request(service, NEW_VERSION)
        service.rds.start_db_cluster(**SHOP)
        for _ in range(2):
            os.kill(await_hanging_backend(), signal.SIGKILL)
        await_available(service)
        await_check(service, "index-invalid", "public.hanging")
        app.sql("INSERT INTO words VALUES ('c')")
        equal((app.sql(BY_INDEX), master.sql(INVALID)), (NEW_ORDER + "\nc", "hanging"))

        source = service.cluster("shop")["DBClusterArn"]
        service.rds.create_blue_green_deployment(BlueGreenDeploymentName="next", Source=source)
        describe = service.rds.describe_blue_green_deployments
        wait_until("a deployment is refused", lambda: "the index public.hanging was not rebuilt" in str(describe()))


def extension_tables(service: Service) -> None:
    """A new writer tries an index again that the master user cannot rebuild, because a superuser owns its table."""
    master, app = create(service, instances=1)
    superuser = [service.binary, "sql", "--cluster", service.cluster_directories()[0], "--database", DATABASE]
    table = "CREATE TABLE own AS SELECT * FROM words; CREATE UNIQUE INDEX ON own ((1)) WHERE word < 'a'"
    subprocess.run([*superuser, table], capture_output=True, timeout=TIMEOUT, check=True)
    stop(service)
    with new_glibc(service.work):
        start(service, NEW_VERSION)
        app.denied("SELECT 1", RESTRICTED)
        master.sql("DELETE FROM own WHERE word = 'B'")
        master.denied("REINDEX INDEX own_expr_idx", "must be owner")
        service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
        app.sees(f"SELECT ({INVALID}) IS NULL", "t")


def regions(service: Service) -> None:
    """The readers of a secondary Region follow a postponed rebuild, the restriction after it, and its end."""
    away, world = service.client("rds", "eu-north-1"), {"GlobalClusterIdentifier": "world"}
    service.rds.create_global_cluster(Engine=POSTGRESQL, **world)
    master, app = create(service, instances=1, **world)
    unset = {"MasterUsername": None, "MasterUserPassword": None, "DatabaseName": None}
    service.create("away", rds=away, **unset, **world)
    remote = dataclasses.replace(app, host=service.cluster("away", away)["ReaderEndpoint"])
    master.sql("CREATE UNIQUE INDEX early ON words ((1)) WHERE word < 'a'")
    master.sql("BEGIN; INSERT INTO words VALUES ('c'); PREPARE TRANSACTION 'row'")
    remote.sees(BY_INDEX, OLD_ORDER)
    service.stop()
    for directory in service.cluster_directories():
        subprocess.run([service.binary, "down", directory], capture_output=True, timeout=TIMEOUT, check=True)

    def await_refusal(reason: str) -> None:
        def is_refused() -> bool:
            done = remote.attempt(BY_INDEX)
            expect(done.returncode != 0, f"the secondary has answered {done.stdout}")
            return reason in done.stderr

        wait_until(f"the secondary reports {reason}", is_refused)

    with new_glibc(service.work):
        service.start()
        request(service, NEW_VERSION)
        await_refusal("prepared transactions")
        master.sql("ROLLBACK PREPARED 'row'")
        await_refusal("a unique or exclusion index")
        master.sql("DROP INDEX early")
        remote.sees(BY_INDEX, NEW_ORDER)
        equal(remote.sql("SHOW enable_indexscan"), "on")


def left_by_release(fresh: Service) -> None:
    """A cluster opens whose rebuild release 0.5.0 could not finish, because it did not find a function of PEOPLE."""
    with private_place(fresh.binary), new_glibc(fresh.work):
        service = Service(fresh.binary)
        service.directory = unpack("d8bf3f08", "collation")
        with service:
            await_available(service)
            master = service.login("shop")
            equal(dataclasses.replace(master, user="app", password="app-Password-1").sql(BY_INDEX), NEW_ORDER)
            equal(master.sql(INVALID), "")
            await_check(service)


if __name__ == "__main__":
    isolate()
    scenarios = [rebuild, failed_indexes, prepared_transactions, interruptions, extension_tables, regions]
    run_scenarios(*scenarios, left_by_release, setup=Service)
