#!/usr/bin/env python3
"""Moves clusters of `borealis up` into services, and restores a service's copied snapshot in another one."""

import os
import shutil
import signal
import subprocess
import time
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from support.checks import contains, equal, expect
from support.credentials import REGION
from support.directory import Workspace
from support.imports import finish_import, import_cluster, on_machine, start_import
from support.login import MYSQL, Login
from support.machines import Fleet, isolate
from support.object_store import object_store
from support.scenarios import run_scenarios
from support.service import SMALL, Service, restore_snapshot, take_snapshot
from support.system import family, free_port, run, send
from support.waiting import wait_until

COUNT = "SELECT count(*) FROM items"


def start_source(work: Workspace, engine: str, *options: str) -> Path:
    work.up("source", "--engine", engine, "--readers", "0", *SMALL, *options)
    work.sql("source", "CREATE TABLE items (n int PRIMARY KEY)")
    work.sql("source", "INSERT INTO items VALUES (1), (2), (3)")
    return work.path / "source"


def new_key(work: Workspace, name: str) -> str:
    work.tool("key", "create", f"file:{work.path}/{name}")
    return f"file:{work.path}/{name}"


def holds(work: Workspace) -> list[object]:
    return work.objects("backups", "source")[0]["holds"]


def tool(service: Service, *arguments: object) -> str:
    done = subprocess.run(
        on_machine(service, *arguments), env=service.environment, capture_output=True, text=True, check=False
    )
    expect(done.returncode == 0, f"{arguments} failed: {done.stdout}{done.stderr}")
    return done.stdout


def expect_refusal(service: Service, source: object, options: tuple[str, ...], *reasons: str) -> None:
    contains(import_cluster(service, source, "shop", *options, code=1).output, *reasons)
    equal(service.rds.describe_db_clusters()["DBClusters"], [])


def postgresql(work: Workspace) -> None:
    """An encrypted source with superusers and parameters moves, and is then destroyed together with its key."""
    key = new_key(work, "source.key")
    source = start_source(work, "postgresql", "--key", key, "--set", "parameters.lock_timeout=77s")
    for statement in (
        "ALTER SYSTEM SET work_mem = '9MB'",
        "ALTER SYSTEM SET archive_command = 'true'",
        "CREATE ROLE boss SUPERUSER LOGIN PASSWORD 'boss'",
        "CREATE ROLE app LOGIN PASSWORD 'app' IN ROLE postgres, pg_read_server_files",
        "GRANT SELECT ON items TO app",
        "CREATE FUNCTION peek() RETURNS text SECURITY DEFINER LANGUAGE sql AS 'SELECT pg_read_file(''PG_VERSION'')'",
    ):
        work.sql("source", statement)
    with Service(work.binary, *SMALL, "--key", new_key(work, "service.key")) as service:
        expect_refusal(service, source, ("--move",), "would not be a move")
        expect_refusal(service, source, (), "--omit-parameter archive_command")
        omitted = ("--omit-parameter", "archive_command")
        expect_refusal(service, source, omitted, "boss is a superuser", "app is a member of postgres")
        equal(holds(work), [])

        work.sql("source", "INSERT INTO items VALUES (4)")
        work.stop("source")
        options, began = ("--move", "--disable-superusers", "--instances", "2", *omitted), time.monotonic()
        moved = import_cluster(service, source, "shop", *options)
        print(f"The cluster accepted connections after {(moved.served_at or 0) - began:.1f} s.")
        contains(moved.output, "was moved with its last commit", "boss is a superuser")
        equal(holds(work), [])
        contains(import_cluster(service, source, "shop", *options).output, "was moved")
        taken = "has already taken the source's place"
        contains(import_cluster(service, source, "twin", *options, code=1).output, "would not be a move", taken)
        copied = import_cluster(service, source, "twin", "--disable-superusers", *omitted)
        contains(copied.output, "is a copy as of", taken)
        service.delete("twin")
        contains(work.tool("up", "source", code=1), "was moved", "the cluster shop of the service")
        shutil.rmtree(source)
        (work.path / "source.key").unlink()

        found, master = service.wait("shop"), service.login("shop")
        equal((found["MasterUsername"], found["StorageEncrypted"]), ("postgres", True))
        service.login("shop", "ReaderEndpoint").sees(COUNT, "4")
        settings = [master.sql(f"SHOW {name}") for name in ("work_mem", "lock_timeout", "is_superuser")]
        equal(settings, ["9MB", "77s", "off"])
        equal(master.sql("SELECT count(*) FROM pg_settings WHERE sourcefile LIKE '%auto.conf'"), "0")
        master.sql("ALTER TABLE items ADD note text")
        app = replace(master, user="app", password="app")
        equal(app.sql(COUNT), "4")
        app.denied("SET ROLE rdsadmin", "permission denied")
        app.denied("SELECT peek()", "permission denied")
        replace(master, user="boss", password="boss").denied("SELECT 1", "not permitted to log in")
        expect_independence(service, "4")
        tool(service, "key", "status", service.directory)


def expect_independence(service: Service, rows: str) -> None:
    """The cluster starts again without its source, and its whole backup can be read."""
    service.rds.stop_db_cluster(DBClusterIdentifier="shop")
    service.wait("shop", "stopped")
    service.rds.start_db_cluster(DBClusterIdentifier="shop")
    found = service.wait("shop")
    directory = service.directory / "clusters" / found["DbClusterResourceId"]
    contains(tool(service, "backups", directory), "self-contained")
    contains(tool(service, "backups", "verify", directory), "is intact")
    take_snapshot(service, "shop", "later")
    equal(restore_snapshot(service, "later", "again", found["Engine"]).sql(COUNT), rows)
    await_health(service)


def await_health(service: Service) -> None:
    command = on_machine(service, "check", service.directory, "--ignore", "disk-nearly-full", "--min-free", "1MB")
    wait_until("the service is healthy", lambda: not subprocess.run(command, check=False).returncode, 1)


def mysql(work: Workspace, engine: str = "mysql") -> None:
    """A killed source gives a copy, in which no account keeps more than the master user's privileges."""
    source = start_source(work, engine, "--set", "parameters.lock_wait_timeout=77")
    database = work.sql("source", "SELECT database()")
    host, port = work.objects("status", "source")[0]["instances"][0]["address"].split(":")
    secret = next(source.glob("*/*/secrets/cluster-password")).read_text().strip()
    Login(MYSQL, host, int(port), "borealisadmin", secret, database).sql(
        "CREATE USER boss IDENTIFIED BY 'boss'; GRANT SUPER, FILE, SELECT, INSERT ON *.* TO boss"
    )
    work.tool("snapshot", "source", "archived")
    work.stop("source", signal.SIGKILL)
    with Service(work.binary) as service:
        expect_refusal(service, source, (), "`boss`@`%` has FILE, SUPER")
        copied = import_cluster(service, source, "shop", "--disable-superusers").output
        contains(copied, "is a copy as of 20", "not known to have stopped in order")
        expect("admin`@" not in copied and "rds_superuser_role" not in copied, copied)
        equal(holds(work), [])
        master = replace(service.login("shop"), database=database)
        equal(master.sql("SELECT count(*), @@lock_wait_timeout, @@event_scheduler FROM items"), "3\t77\tOFF")
        grants = master.sql("SHOW GRANTS FOR boss")
        contains(grants, "GRANT SELECT, INSERT ON *.*", *["REVOKE INSERT ON `mysql`.*"] * (engine == "mysql"))
    # The next start removes the mounts of the killed process.
    work.up("source")


def mariadb(work: Workspace) -> None:
    # A service prefers MySQL. The mounts belong to this script's own namespace.
    for folder in Path("/opt").glob("mysql*"):
        run("mount", "-t", "tmpfs", "none", folder)
        work.mounts.append(str(folder))
    work.environment["PATH"] = without_mysql = "/usr/local/bin:/usr/bin:/bin:/usr/sbin"
    with patch.dict(os.environ, PATH=without_mysql):
        mysql(work, "mariadb")


def copied_snapshot(work: Workspace) -> None:
    """A second service restores a snapshot from S3, after the first one has been deleted with its key."""
    archive, key = "s3://backups/archive", new_key(work, "archive.key")
    with object_store(work.path / "minio", free_port()) as variables:
        variables["AWS_REGION"] = REGION
        with Service(work.binary, *SMALL, "--key", new_key(work, "first.key")) as first:
            first.create("shop", StorageEncrypted=True).sql("CREATE TABLE items AS SELECT 1")
            take_snapshot(first, "shop", "monthly")
            first.login("shop").sql("INSERT INTO items VALUES (2)")
            work.environment |= variables
            work.tool("snapshot", "copy", str(first.directory), "monthly", "--to", archive, "--key", key)
        (work.path / "first.key").unlink()
        stored = work.objects("backups", archive, "--source-key", key)[0]
        equal([one["name"] for one in stored["snapshots"]], ["monthly"])

        second = Service(work.binary)
        second.environment |= variables
        with second:
            second.environment = {"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true"} | variables
            options = ("--source-key", key, "--to", "snapshot:monthly")
            expect_refusal(second, archive, options, "--master-username")
            options += ("--master-username", "master")
            expect_refusal(second, archive, options, "--key none")
            contains(import_cluster(second, archive, "shop", *options, "--key", "none").output, "is a copy as of")
            master = replace(second.login("shop"), database="shop")
            equal(master.sql(COUNT), "1")
            master.sql("DROP TABLE items")
            equal(work.objects("backups", archive, "--source-key", key)[0]["holds"], [])


def between_services(work: Workspace) -> None:
    """A stopped cluster of one service moves to another, which also reads a copied snapshot on a read-only disk."""
    with Service(work.binary) as first, Service(work.binary) as second:
        first.create("shop", BackupRetentionPeriod=5).sql("CREATE TABLE items AS SELECT 1")
        take_snapshot(first, "shop", "monthly")
        archive = work.path / "archive"
        tool(first, "snapshot", "copy", first.directory, "monthly", "--to", archive)
        expect('"sealed"' not in next(archive.glob("*/definitions/*")).read_text(), "the copy has secrets")
        first.login("shop").sql("INSERT INTO items VALUES (2)")
        first.rds.stop_db_cluster(DBClusterIdentifier="shop")
        source = first.directory / "clusters" / first.wait("shop", "stopped")["DbClusterResourceId"]
        import_cluster(second, source, "shop", "--move", "--master-username", "master")
        first.delete("shop")
        equal(second.wait("shop")["BackupRetentionPeriod"], 5)
        equal(replace(second.login("shop"), database="shop").sql(COUNT), "2")

        run("mount", "--bind", "-o", "ro", archive, archive)
        work.mounts.append(str(archive))
        import_cluster(second, archive, "earlier", "--master-username", "master")
        equal(replace(second.login("earlier"), database="shop").sql(COUNT), "1")


def interruptions(work: Workspace) -> None:
    """An import outlives its command, the service and its own process, and a deleted one releases its hold."""
    source = start_source(work, "postgresql")
    work.stop("source")
    with Service(work.binary) as service:
        with start_import(service, source, "shop") as process:
            wait_until("the source is held", lambda: holds(work), 0.05)
            process.kill()
        service.stop(signal.SIGKILL)
        send([pid for one in service.processes() for pid in family(one)], signal.SIGKILL)
        service.start()
        contains(import_cluster(service, source, "shop").output, "was moved")
        equal((service.login("shop").sql(COUNT), holds(work)), ("3", []))

        with start_import(service, source, "unwanted") as process:
            wait_until("the source is held", lambda: holds(work), 0.05)
            process.kill()
        service.delete("unwanted")
        wait_until("the hold is released", lambda: not holds(work))


def machines(work: Workspace) -> None:
    """A move into three machines survives the loss of the leader, and a restarted source makes the next one a copy."""
    backup = work.path / "backups"
    key = new_key(work, "source.key")
    source = start_source(work, "postgresql", "--backup-to", str(backup), "--key", key)
    work.stop("source")
    record = shutil.copy(source / "backup.state", work.path / "stop.json")
    options = ("--source-key", key, "--stop-record", record, "--move")
    with Fleet(work.binary) as fleet:
        run(*fleet.machines["b"].command("mount", "-t", "tmpfs", "none", backup))
        contains(import_cluster(fleet, backup, "shop", *options, code=1).output, "machine b", "same names")
        run(*fleet.machines["b"].command("umount", backup))

        leader = fleet.leader()
        fleet.route(avoiding=leader.name)
        process = start_import(fleet, backup, "shop", *options, "--instances", "2")
        wait_until("the source is held", lambda: holds(work), 0.1)
        os.kill(next(pid for pid, words in leader.processes().items() if "--lead" in words), signal.SIGKILL)
        contains(finish_import(process).output, "was moved with its last commit")
        equal(holds(work), [])
        contains(import_cluster(fleet, backup, "shop", "--source-key", key, code=1).output, "already exists")

        # Only the backup has the record of that move.
        contains(import_cluster(fleet, source, "late", "--move", code=1).output, "already taken", "borealis claim")
        work.tool("claim", "source", "--as", "original")
        process = start_import(fleet, source, "late", "--move")
        wait_until("the source is held", lambda: holds(work), 0.1)
        # nsenter stops itself when it sees that its child has stopped, which must precede the signal to continue.
        command = family(process.pid)
        send(command[1:], signal.SIGSTOP)
        wait_until("nsenter has stopped", lambda: "State:\tT" in Path(f"/proc/{process.pid}/status").read_text())
        contains(work.tool("up", "source", code=1), "was moved")
        work.tool("claim", "source", "--as", "original")
        work.up("source")
        send(command, signal.SIGCONT)
        contains(finish_import(process, code=1).output, "only a copy")
        work.stop("source")
        fleet.delete("late")
        shutil.rmtree(backup)
        (work.path / "source.key").unlink()

        fleet.wait("shop")
        fleet.rds.failover_db_cluster(DBClusterIdentifier="shop")
        fleet.wait("shop")
        fleet.login("shop").sees(COUNT, "3")
        await_health(fleet)
        take_snapshot(fleet, "shop", "grown")
        tool(fleet, "snapshot", "copy", fleet.directory, "grown", "--to", work.path / "archive", "--key", "none")
        equal(work.at(str(work.path / "archive"), "snapshot:grown", COUNT), "3")


if __name__ == "__main__":
    isolate()
    scenarios = (postgresql, mysql, mariadb, copied_snapshot, between_services, interruptions, machines)
    run_scenarios(*scenarios, setup=Workspace)
