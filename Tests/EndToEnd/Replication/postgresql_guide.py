#!/usr/bin/env python3
"""Runs the commands of the PostgreSQL migration guide, and plants the faults that `borealis cutover` must refuse.

The source is a plain server, and the target a cluster of a service. Neither user is a superuser. The source has
Debian's version, or that in the directory BOREALIS_SOURCE_PROGRAMS. The other servers have the version of an `initdb`
on the PATH, if there is one.

Usage: postgresql_guide.py BINARY [SCENARIO...]
"""

import contextlib
import os
import signal
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace

from postgresql_move import (
    CHECK,
    COMPARE,
    COPY,
    PREPARE,
    REMOVAL,
    REOPENED,
    REORDERED,
    SUBSCRIBE,
    SWITCH,
    Application,
    Guide,
    as_app,
    connect,
    contents,
    plain_source,
    set_password,
)
from support.checks import contains, equal, expect
from support.exported import Exported
from support.login import PASSWORD, Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.service import Service
from support.system import free_port
from support.waiting import wait_until

PROGRAMS: str = os.path.dirname(shutil.which("initdb") or "")
SOURCE_PROGRAMS: str = os.environ.get("BOREALIS_SOURCE_PROGRAMS", "")
PUBLISH_ALL: str = "ALTER PUBLICATION borealis_cutover SET (publish = 'insert, update, delete, truncate')"

AWKWARD: str = """
    CREATE ROLE rdstation_sync; COMMENT ON ROLE rdstation_sync IS 'Is no SUPERUSER';
    CREATE ROLE analyst LOGIN IN ROLE rdstation_sync; ALTER ROLE analyst SET search_path = rds_metrics, "A, b", public;
    CREATE ROLE "borealis fan's ""own"" 100%s; \\" ROLE analyst;
    CREATE SCHEMA rds_metrics; GRANT USAGE ON SCHEMA rds_metrics TO analyst;
    ALTER DEFAULT PRIVILEGES IN SCHEMA rds_metrics GRANT SELECT ON TABLES TO rdstation_sync;
    CREATE SCHEMA "ACL - SCHEMA ""x"" ";
    CREATE TABLE "ACL - SCHEMA ""x"" "."new\nline" (id serial PRIMARY KEY, note text);
    INSERT INTO "ACL - SCHEMA ""x"" "."new\nline" (note) VALUES ('kept');
    CREATE TABLE given (id int PRIMARY KEY); ALTER TABLE given OWNER TO "borealis fan's ""own"" 100%s; \\";
    CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
    CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit(); COMMENT ON EVENT TRIGGER audit IS 'Log'"""
LATE_CHANGES: tuple[tuple[str, str, str, str], ...] = (
    ("source", "GRANT SELECT ON orders TO PUBLIC", "REVOKE ALL ON orders FROM PUBLIC", "the relation public.orders"),
    ("source", "CREATE TYPE mood AS ENUM ()", "DROP TYPE mood", "the type public.mood"),
    ("source", "ALTER ROLE app SET array_nulls = off", "ALTER ROLE app RESET ALL", "array_nulls of the role app"),
    ("target", "ALTER ROLE app CREATEDB", "ALTER ROLE app NOCREATEDB", "CREATEDB of the role app"),
    ("target", "ALTER DATABASE shop SET xmloption = document", "ALTER DATABASE shop RESET xmloption", "xmloption"),
)


@dataclass
class Move:
    service: Service
    guide: Guide
    source: Login
    superuser: Login
    target: Login

    def refused(self, *reasons: str, step: str = SWITCH) -> None:
        contains(self.guide.run(step, code=1), *reasons)
        self.is_open()

    def is_open(self) -> None:
        as_app(self.source).sql("INSERT INTO orders (account) VALUES (1)")

    def awaits(self, switch: subprocess.Popen[str], login: Login, statement: str) -> None:
        """Waits until a statement of the switch waits for a lock."""
        query = f"SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND starts_with(query, '{statement}')"

        def is_waiting() -> bool:
            expect(switch.poll() is None, switch.poll() is not None and switch.communicate()[0])
            return replace(login, database="postgres").sql(f"SELECT EXISTS ({query})") == "t"

        wait_until(f"the switch waits in {statement}", is_waiting)

    @contextlib.contextmanager
    def before_closing(self) -> Iterator[subprocess.Popen[str]]:
        """Holds a switch after all its checks, just before it closes the source."""
        with connect(replace(self.superuser, database="postgres")) as blocker:
            blocker.execute("ALTER DATABASE shop CONNECTION LIMIT 99")
            switch = self.guide.start("exec " + self.guide.commands(SWITCH))
            self.awaits(switch, self.superuser, "BEGIN; ALTER DATABASE")
            yield switch
            blocker.rollback()

    @contextlib.contextmanager
    def during_pause(self) -> Iterator[subprocess.Popen[str]]:
        """Holds a switch while the source is closed and locked."""
        with connect(self.target) as blocker:
            with self.before_closing() as switch:
                blocker.execute("ALTER SEQUENCE orders_id_seq CACHE 1")
            self.awaits(switch, self.target, "SELECT setval")
            yield switch
            blocker.rollback()


@contextlib.contextmanager
def prepared(binary: str) -> Iterator[Move]:
    with Service(binary) as service, plain_source(2, SOURCE_PROGRAMS) as (source, superuser):
        guide = Guide(binary, service.work, service.environment)
        (service.work / "master-password").write_text(PASSWORD)
        creation = guide.commands("Creating the target").replace("--port 5432", f"--port {service.database_port}")
        endpoint = guide.finish(guide.start(creation)).split()[-1]
        target = replace(service.login("shop"), host=endpoint, database="shop")
        guide.name(source, target)
        yield Move(service, guide, source, superuser, target)


def dump(move: Move) -> None:
    """The database moves in with a dump, and out with an export."""
    move.is_open()
    contains(move.guide.run(COPY), "set those of app")
    set_password(move.target)
    equal(as_app(move.target).sql("SELECT to_char('03.04.2027'::date, 'Mon')"), "Apr")
    contains(move.guide.run(COPY, code=1), "the target's database already has")
    equal(contents(connect(move.target)), contents(connect(move.source)))
    as_app(move.target).sql("INSERT INTO orders (account) VALUES (1); REFRESH MATERIALIZED VIEW totals")
    left, plain = contents(connect(move.target)), replace(move.target, host="127.0.0.1", port=free_port())
    commands = move.guide.commands("With an export").replace("5433", str(plain.port))
    commands = commands.replace("/srv", str(move.service.work))
    commands = commands.replace("/var/lib/borealis/rds", str(move.service.directory))
    with Exported(move.guide.finish(move.guide.start(commands))):
        equal(contents(connect(plain)), left)


def replication(move: Move) -> None:
    """The application moves in and out again under load."""
    guide = move.guide
    with Application(move.source) as application, OutsidePostgreSQL(programs=PROGRAMS) as outside:
        guide.replicate(move.target)
        said = guide.run(COMPARE)
        contains(said, "materialized view public.totals", "a move of its own: postgres", "has the same rows")
        contains(said, f"accepted: {REORDERED} differs")
        print(guide.run(SWITCH).splitlines()[-1])
        as_app(move.source).denied("SELECT 1", "too many connections")
        move.superuser.denied("DELETE FROM orders", "read-only transaction")
        equal(contents(application.move(move.target)[1]), contents(connect(move.superuser)))
        guide.run(REMOVAL)
        equal(move.superuser.sql("SELECT count(*) FROM pg_replication_slots"), "0")
        equal(move.target.sql("SELECT count(*) FROM pg_publication"), "0")

        back = replace(outside.login, database="shop")
        guide.name(move.target, back)
        guide.run("With a dump or replication")
        guide.accepted = []
        guide.replicate(back)
        guide.run(SWITCH)
        arrived = contents(application.move(back)[1])
        guide.run(REMOVAL, "If a switch fails")
        equal(arrived, contents(connect(move.target)))


def refuse_source(move: Move) -> None:
    move.source.sql("""
        CREATE TABLE keyless (n int); CREATE UNLOGGED TABLE cache (n int PRIMARY KEY); SELECT lo_create(77);
        CREATE TABLE late (n int PRIMARY KEY DEFERRABLE)""")
    reasons = ("public.keyless has no replica identity", "public.cache is unlogged", "large objects")
    move.refused(*reasons, "its key is deferrable", step=CHECK)
    move.source.sql("DROP TABLE keyless, late, cache; SELECT lo_unlink(77)")
    move.superuser.sql("ALTER ROLE master NOBYPASSRLS; CREATE TABLE foreign_rows (n int PRIMARY KEY)")
    reasons = ("hides rows of the table public.private_notes", "cannot read and update public.foreign_rows")
    move.refused(*reasons, step=CHECK)
    move.superuser.sql("ALTER ROLE master BYPASSRLS; DROP TABLE foreign_rows")
    with connect(move.superuser):
        move.refused("cannot end the sessions of postgres", step=CHECK)
    for arguments, reason in (
        ('"$SOURCE password=typed-secret"', "put it into ~/.pgpass"),
        ('"postgresql://master:typed-secret@[/shop"', "is invalid"),
        ('"$SOURCE" --target "$SOURCE"', "is both the source and the target"),
    ):
        said = move.guide.finish(move.guide.start(f"borealis cutover check --source {arguments}"), 1)
        expect(reason in said and "typed-secret" not in said, said)


def refuse_differences(move: Move) -> None:
    source, target = move.source, move.target
    # The load keeps changing this table, but not this row, which a replicated update would repair.
    source.sql("INSERT INTO accounts VALUES (0, 0, 'still')")
    target.sees("SELECT pad FROM accounts WHERE id = 0", "still")
    target.sql("UPDATE accounts SET pad = upper(pad) WHERE id = 0")
    move.refused("the target has other rows in public.accounts")
    target.sql("UPDATE accounts SET pad = lower(pad) WHERE id = 0")
    source.sql(
        "CREATE TABLE missed (n int PRIMARY KEY); INSERT INTO missed VALUES (1); CREATE INDEX late ON orders (at)"
    )
    move.refused("the target lacks the table public.missed", "only the source has the valid index public.late")
    target.sql("CREATE TABLE missed (n bigint PRIMARY KEY)")
    move.refused("public.missed has other columns", "public.missed is missing from the publication")
    target.sql("CREATE INDEX late ON orders (at)")
    target.sql("ALTER TABLE missed ALTER n TYPE int")
    source.sql("ALTER PUBLICATION borealis_cutover ADD TABLE ONLY public.missed")
    move.refused("the subscription lacks the table public.missed")
    target.sql("ALTER SUBSCRIPTION borealis_cutover REFRESH PUBLICATION")
    target.sees("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel", "t")
    source.sql("ALTER PUBLICATION borealis_cutover SET (publish = 'insert, update, delete')")
    move.refused("the publication omits some kinds of changes")
    source.sql(PUBLISH_ALL)


def refuse_late_changes(move: Move) -> None:
    """Each of these changes comes after the comparison of the rows."""
    guide, source, target = move.guide, move.source, move.target
    with move.before_closing() as switch:
        target.sql("INSERT INTO missed VALUES (2)")
    contains(guide.finish(switch, 1), "a client has written to the database shop of the target", REOPENED)
    target.sql("DELETE FROM missed WHERE n = 2")
    with connect(target) as session:
        with move.before_closing() as switch:
            session.execute("INSERT INTO missed VALUES (2)")
        contains(guide.finish(switch, 1), "a client is writing to the table public.missed of the target", REOPENED)
        session.rollback()
    with move.before_closing() as switch:
        source.sql(f"ALTER PUBLICATION borealis_cutover SET (publish = 'insert'); {PUBLISH_ALL}")
    contains(guide.finish(switch, 1), "has changed the source during the comparison", REOPENED)
    for login, change, reversal, name in LATE_CHANGES:
        with move.before_closing() as switch:
            getattr(move, login).sql(change)
        contains(guide.finish(switch, 1), f"{name} has changed on the {login}", REOPENED)
        getattr(move, login).sql(reversal)
    # Only superusers can connect during the pause. The sessions of rdsadmin are tolerated, unless they write.
    writers = {"postgres": "cannot end the sessions of postgres", "rdsadmin": "writing to the table public.missed"}
    for number, (user, reason) in enumerate(writers.items(), 3):
        with move.during_pause() as switch:
            as_app(source).denied("SELECT 1", "too many connections")
            write = f"BEGIN READ WRITE; INSERT INTO missed VALUES ({number}); COMMIT"
            late = guide.start(f"PGPASSWORD={move.superuser.password} psql \"$SOURCE user={user}\" -c '{write}'")
            move.awaits(late, move.superuser, "BEGIN READ WRITE")
        contains(guide.finish(switch, 1), reason, REOPENED)
        guide.finish(late)
        target.sees("SELECT max(n) FROM missed", str(number))


def interrupt(move: Move) -> None:
    guide = move.guide
    with move.during_pause() as switch:
        sessions = "pg_stat_activity WHERE application_name = 'borealis cutover'"
        replace(move.superuser, database="postgres").sql(f"SELECT pg_terminate_backend(pid, 60000) FROM {sessions}")
    contains(guide.finish(switch, 1), "on the source", REOPENED)
    move.is_open()
    # Both statements that hold these switches are still blocked when the command ends.
    for hold, number in ((move.before_closing, signal.SIGINT), (move.during_pause, signal.SIGTERM)):
        with hold() as switch:
            switch.send_signal(number)
            contains(guide.finish(switch, 1), "the command was interrupted", REOPENED)
        for login in (replace(move.superuser, database="postgres"), move.target):
            login.sees(f"SELECT count(*) FROM {sessions}", "0")
        move.is_open()
    with move.during_pause() as switch:
        switch.kill()
    contains(guide.finish(switch, -signal.SIGKILL), "ALTER DATABASE shop CONNECTION LIMIT -1")
    contains(guide.run(SWITCH, code=1), "CONNECTION LIMIT -1")
    guide.run("If a switch fails")
    move.target.sees(f"SELECT count(*) FROM {sessions}", "0")
    guide.run(SWITCH, "If a switch fails")
    move.refused("ALTER SUBSCRIPTION borealis_cutover ENABLE")
    move.target.sql("ALTER SUBSCRIPTION borealis_cutover ENABLE")


def refusals(move: Move) -> None:
    """No planted fault is missed, each leaves the source usable, and the move succeeds in the end."""
    refuse_source(move)
    with Application(move.source) as application:
        move.guide.replicate(move.target)
        refuse_differences(move)
        refuse_late_changes(move)
        interrupt(move)
        move.guide.run(SWITCH)
        equal(contents(application.move(move.target)[1]), contents(connect(move.superuser)))


def awkward_names(move: Move) -> None:
    """The database `postgres` moves into the cluster's own, with names and objects that a text filter gets wrong."""
    guide, source, target = move.guide, *(replace(one, database="postgres") for one in (move.superuser, move.target))
    guide.name(source, target)
    guide.accepted = []
    source.sql(AWKWARD)
    # A cluster keeps the settings of `postgres` for itself, so the source's value is set in its parameter group.
    value = {"ParameterName": "datestyle", "ParameterValue": "German, DMY", "ApplyMethod": "immediate"}
    move.service.rds.modify_db_cluster_parameter_group(DBClusterParameterGroupName="logical", Parameters=[value])
    target.sees("SHOW DateStyle", "German, DMY")
    contains(guide.run(PREPARE, code=1), "the locale of the database differs", "name a database that does not exist")
    guide.accepted = ["the locale of the database"]
    contains(guide.run(PREPARE, code=1), "only a superuser can create the event trigger audit")
    equal(source.sql("SELECT count(*) FROM pg_publication"), "0")
    equal(target.sql("SELECT to_regrole('analyst')"), "")
    guide.accepted.append("the event trigger audit")
    guide.run(PREPARE, SUBSCRIBE, SWITCH, REMOVAL)
    equal(replace(source, database="template1").sql("SELECT count(*) FROM pg_replication_slots"), "0")
    equal(target.sql('SELECT note FROM "ACL - SCHEMA ""x"" "."new\nline"'), "kept")
    equal(target.sql("SELECT shobj_description('rdstation_sync'::regrole, 'pg_authid')"), "Is no SUPERUSER")
    target.sql("ALTER ROLE analyst PASSWORD 'analyst-password'")
    analyst = replace(target, user="analyst", password="analyst-password")
    equal(analyst.sql("SHOW search_path"), 'rds_metrics, "A, b", public')
    target.sql("SET ROLE postgres; CREATE TABLE rds_metrics.later (n int)")
    equal(analyst.sql("SELECT count(*) FROM later"), "0")


if __name__ == "__main__":
    run_scenarios(dump, replication, refusals, awkward_names, setup=prepared)
