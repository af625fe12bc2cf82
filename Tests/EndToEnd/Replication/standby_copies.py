#!/usr/bin/env python3
"""standby_copies.py BINARY [SCENARIO...]: nothing that happens on the source makes a standby's data unusable."""

import json
import os
import shutil
import signal
from dataclasses import replace
from pathlib import Path

from standby_source import Standby, as_app, configure, digest, fill, plain_source, uri
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.login import Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.system import family, free_port, send
from support.waiting import wait_until

SINGLE = ("--replication", "single")
COUNT = "SELECT count(*) FROM accounts"


def exported(standby: Standby, name: str, statement: str, *notes: str, database: str = "postgres") -> str:
    said = standby.tool("export", name, f"--parameter=port={free_port()}")
    contains(said, *notes)
    with Exported(said) as plain:
        plain.command(*plain.client, "-c", "SELECT")
        return plain.administer(statement, database)


def promote_by_force(standby: Standby) -> None:
    Path("password").write_text("chosen-Password-2\n")
    standby.tool("promote", "--force", "--password-file", "password")


def names(space: Workspace) -> None:
    """The source renames and locks its superusers, drops and closes its databases, and breaks their logins."""
    standby = Standby(space)
    standby.login = replace(standby.login, database="shop")
    with plain_source() as source:
        source.sql("CREATE ROLE dba SUPERUSER LOGIN PASSWORD 'dba'")
        replace(source.login, database="template1").sql("ALTER DATABASE postgres RENAME TO shop")
        dba = replace(source.login, user="dba", password="dba", database="shop")
        standby.create(uri(dba).removesuffix("postgres") + "shop", *SINGLE)
        dba.sql("""ALTER ROLE postgres RENAME TO owner;
            ALTER ROLE owner NOLOGIN CONNECTION LIMIT 0 VALID UNTIL '2020-01-01';
            CREATE ROLE postgres LOGIN; ALTER DATABASE template1 ALLOW_CONNECTIONS false""")
        dba.sql("ALTER ROLE dba SET session_preload_libraries = 'absent'; DELETE FROM accounts WHERE id > 100")
        standby.login.sees(COUNT, "100")
        standby.kill()
        space.up("trial")
        standby.follows(as_app(dba))
        equal(space.sql("trial", "SELECT current_user || count(*) FROM accounts"), "dba100")
        contains(space.tool("sql", "--cluster", "trial", "\\d accounts"), "balance")
        equal(space.at("trial", "latest", "SELECT current_user || count(*) FROM accounts"), "owner100")
        equal(exported(standby, "renamed", COUNT, database="shop"), "100")
        dba.sql("ALTER ROLE dba RESET ALL", "options=-csession_preload_libraries=")
        space.stop("trial")
        space.up("trial", "--copy-again")
        standby.follows(as_app(dba))

        dba.sql("ALTER ROLE dba NOLOGIN; DELETE FROM accounts WHERE id > 50")
        standby.login.sees(COUNT, "50")
    standby.kill()
    space.up("trial")
    standby.login.sees(COUNT, "50")
    contains(space.tool("sql", "--cluster", "trial", "SELECT 1", code=1), "no superuser can log in")
    equal(exported(standby, "locked", COUNT, database="shop"), "50")
    promote_by_force(standby)
    owner = replace(standby.login, user="owner", password="chosen-Password-2")
    equal(owner.sql("SELECT rolname FROM pg_roles WHERE rolsuper AND rolcanlogin ORDER BY 1"), "borealisadmin\nowner")
    equal(json.loads(Path("trial/cluster.json").read_text())["superuser"], "owner")
    equal(space.sql("trial", "SELECT current_user"), "owner")
    equal(standby.tool("secrets password").strip(), owner.password)
    equal(space.at("trial", "latest", "SELECT current_user || count(*) FROM accounts"), "owner50")
    standby.check()


def closed_database(space: Workspace) -> None:
    """A closed database `postgres` keeps no command out of another one."""
    standby = Standby(space)
    with plain_source() as source:
        source.sql("CREATE DATABASE shop OWNER app")
        shop = replace(source.login, database="shop")
        fill(as_app(shop), 1)
        standby.login = replace(standby.login, database="shop")
        standby.create(uri(shop).removesuffix("postgres") + "shop", *SINGLE)
        shop.sql("ALTER DATABASE postgres ALLOW_CONNECTIONS false; DELETE FROM accounts WHERE id > 7")
        standby.follows(shop)
    equal(space.sql("trial", COUNT), "7")
    equal(space.at("trial", "latest", COUNT, "--database", "shop"), "7")
    equal(exported(standby, "plain", COUNT, database="shop"), "7")


def restart(source: OutsidePostgreSQL, **values: object) -> None:
    configure(source, **values)
    source.stop("fast")
    source.start()


def delete_above(login: Login, count: int) -> None:
    login.sql(f"DELETE FROM accounts WHERE id > {count}")


def minimal_wal(space: Workspace) -> None:
    """The source runs once with wal_level=minimal, and everything ends before that."""
    standby = Standby(space)
    with plain_source() as source:
        standby.create(uri(source.login), *SINGLE)
        delete_above(source.login, 100)
        restart(source, wal_level="minimal", max_wal_senders=0)
        delete_above(source.login, 50)
        restart(source, wal_level="replica", max_wal_senders=10)
        standby.await_failure("wal_level=minimal", "--copy-again")
        standby.login.sees(COUNT, "100")
    equal(space.at("trial", "latest", COUNT), "100")
    equal(exported(standby, "plain", COUNT, "lacks the source's commits", "wal_level=minimal"), "100")
    standby.kill()
    space.up("trial")
    standby.login.sees(COUNT, "100")
    promote_by_force(standby)
    contains(standby.tool("events"), "lacks the source's commits")
    delete_above(standby.login, 10)
    equal(standby.login.sql(COUNT), "10")


def other_records(space: Workspace) -> None:
    """An export ends before a tablespace, and a copy before any other record at which replay fails."""
    standby = Standby(space)
    with plain_source() as source:
        standby.create(uri(source.login), *SINGLE)
        place = source.path / "space"
        place.mkdir()
        shutil.chown(place, place.parent.owner())
        delete_above(source.login, 100)
        source.sql(f"CREATE TABLESPACE outside LOCATION '{place}'")
        delete_above(source.login, 50)
        standby.await_failure("has created a tablespace")
        equal(exported(standby, "plain", COUNT, "has created a tablespace"), "100")
        source.sql("DROP TABLESPACE outside")

        # The change of a page that has appeared without any WAL cannot be replayed.
        source.sql("CREATE TABLE stray (n int); CREATE TABLE model (n int); INSERT INTO model VALUES (1)")
        space.stop("trial")
        space.up("trial", "--copy-again")
        standby.follows(source.login)
        model, stray = (source.sql(f"SELECT pg_relation_filepath('{name}')") for name in ("model", "stray"))
        configure(source, full_page_writes="off")
        source.stop("fast")
        source.run("pg_checksums", "--disable", "-D", "data")
        shutil.copyfile(source.path / "data" / model, source.path / "data" / stray)
        source.start()
        source.sql("DELETE FROM stray")
        delete_above(source.login, 10)
        standby.await_failure("cannot be replayed (Heap/DELETE", "--copy-again")
        standby.login.sees(COUNT, "50")
    equal(space.at("trial", "latest", COUNT), "50")


def first_copy(space: Workspace) -> None:
    """The copy takes no logs, and holds the WAL that it needs, but only until it has arrived."""
    standby = Standby(space)
    with plain_source(64) as source:
        for folder in "pg_logs", "pg_stat/logs":
            (source.path / "data" / folder).mkdir()
            (source.path / "data" / folder / "server.log").write_text("a statement")
            shutil.chown(source.path / "data" / folder, source.path.owner())
        configure(source, wal_keep_size=0, min_wal_size="32MB", max_wal_size="32MB")
        with standby.with_password():
            space.launch("trial", space.binary, "up", "trial", *standby.creation(uri(source.login), *SINGLE))
        streamed = "SELECT pid FROM pg_stat_progress_basebackup WHERE backup_streamed > 0"
        sender = int(wait_until("the files are being sent", lambda: source.sql(streamed), 0.01))
        os.kill(sender, signal.SIGSTOP)
        try:
            own = space.running["trial"].pid
            os.kill(own, signal.SIGSTOP)
            try:
                for _ in range(4):
                    source.sql("INSERT INTO accounts SELECT max(id) + 1 FROM accounts; SELECT pg_switch_wal()")
                    source.sql("CHECKPOINT")
            finally:
                os.kill(own, signal.SIGCONT)
            held = "SELECT temporary, pg_current_wal_lsn() - restart_lsn <= 16 * 2^20 FROM pg_replication_slots"
            source.sees(held, "t|t")
        finally:
            os.kill(sender, signal.SIGCONT)
        wait_until("the standby runs", lambda: "Ctrl-C" in space.log("trial") or space.running["trial"].poll())
        contains(space.log("trial"), "pg_stat/logs", "pg_logs")
        standby.follows(source.login)
        equal(digest(standby.login), digest(source.login))
        source.sees("SELECT count(*) FROM pg_replication_slots", "0")
    logs = "SELECT count(*) FROM (SELECT pg_ls_dir('.') UNION SELECT pg_ls_dir('pg_stat')) f (name) WHERE name ~ 'logs'"
    equal(space.sql("trial", logs), "0")


def is_alive(pid: int) -> bool:
    try:
        return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
    except OSError:
        return False


def postmaster(directory: str) -> int:
    """The process that has locked the socket of a cluster's only instance, or 0."""
    try:
        return next((int(lock.read_text().split()[0]) for lock in Path(directory).glob("*/*/*/*/socket/.s.*.lock")), 0)
    except (OSError, IndexError):
        return 0


def kills(space: Workspace) -> None:
    """A start outlasts the server of a killed one, and the directory of a killed `borealis at` is removed."""
    standby = Standby(space)
    with plain_source() as source:
        standby.create(uri(source.login), *SINGLE)
    standby.tool("clone", "clone", "--port", str(free_port()), "--readers", "0", *SINGLE)
    space.launch("clone", space.binary, "up", "clone")
    former = wait_until("a server of the clone has its socket", lambda: postmaster("clone"), 0.002)
    send([former], signal.SIGSTOP)
    space.stop("clone", signal.SIGKILL)
    try:
        space.launch("clone", space.binary, "up", "clone")
        wait_until("another server has the socket", lambda: postmaster("clone") not in (0, former), 0.002)
        expect(not is_alive(former), "the former server can still remove the socket")
    finally:
        send([former], signal.SIGCONT)
    wait_until("the clone runs", lambda: "Ctrl-C" in space.log("clone"))
    space.stop("clone")

    temporary = space.path / "temporary"
    temporary.mkdir(0o711)
    space.environment["TMPDIR"] = str(temporary)
    space.launch("at", space.binary, "at", "trial", "latest", "--exec", "sh", "-c", "echo running; exec sleep 600")
    wait_until("the program runs", lambda: "running" in space.log("at"))
    in_use = sorted(temporary.iterdir())
    equal(space.at("trial", "latest", COUNT), "1024")
    equal(sorted(temporary.iterdir()), in_use)
    processes = family(space.running["at"].pid)
    send(processes, signal.SIGKILL)
    space.stop("at")
    wait_until("the processes have ended", lambda: not any(map(is_alive, processes)))
    equal(space.at("trial", "latest", COUNT), "1024")
    equal(list(temporary.iterdir()), [])


if __name__ == "__main__":
    run_scenarios(names, closed_database, minimal_wal, other_records, first_copy, kills, setup=Workspace)
