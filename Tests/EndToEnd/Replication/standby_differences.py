#!/usr/bin/env python3
"""standby_differences.py BINARY [SCENARIO...]: clients see the same database after a promotion."""

import re
import shlex
import shutil
import sys
from dataclasses import replace
from pathlib import Path

from standby_source import PROGRAMS, ROLES, Standby, as_app, configure, plain_source, uri
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.imports import import_cluster
from support.machines import Fleet, isolate, settle
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.service import Service
from support.system import free_port
from support.waiting import wait_until

SINGLE = ("--replication", "single")
SEEN = """SELECT concat_ws(' ', '03/04/2027'::date, to_tsvector('Häuser') @@ plainto_tsquery('Haus'),
    replace(current_setting('search_path'), ', ', '+'), current_setting('TimeZone'), current_setting('work_mem'))"""
# The files of a locale that sorts characters beyond U+FFFF first, as C.UTF-8 of Debian 11 does.
OLD_ORDER = "LC_COLLATE\norder_start forward\n<U0001F600>\n<U0000>\n..\n<U007F>\nUNDEFINED\norder_end\nEND LC_COLLATE\n"


class OtherSystem(OutsidePostgreSQL):
    """A server whose C library takes its locales from the folder `locales` while that is set."""

    locales: str = ""

    def command(self, program: str, *arguments: str) -> list[str]:
        words = super().command(program, *arguments)
        position = words.index("-i") + 1
        return words[:position] + [f"LOCPATH={self.locales}"] * bool(self.locales) + words[position:]


def restart(source: OutsidePostgreSQL) -> None:
    source.stop("fast")
    source.start()


def parameters(space: Workspace) -> None:
    """Statements mean what they meant on the source: on the standby, in its copies, and after its promotion."""
    standby, expected = Standby(space), "2027-04-03 t app+public Asia/Tokyo 3MB"
    with plain_source() as source:
        configure(source, datestyle="iso, dmy", default_text_search_config="german", timezone="Europe/Berlin")
        configure(source, work_mem="9MB", synchronous_commit="off", log_min_duration_statement="2s")
        configure(source, shared_preload_libraries="pg_stat_statements", max_prepared_transactions=3)
        source.sql("ALTER SYSTEM SET search_path = app, public")
        source.sql("ALTER ROLE replicator SET datestyle = 'german'; ALTER ROLE replicator SET lock_timeout = '7s'")
        restart(source)
        said = standby.create(uri(source.login), *SINGLE, "--set", "parameters.work_mem=3MB")
        contains(said, "datestyle='ISO, DMY'", "log_min_duration_statement is '2s'", "pg_stat_statements.*")
        equal(standby.login.sql(SEEN), expected.replace("Asia/Tokyo", "Europe/Berlin"))
        equal(
            standby.login.sql("SELECT current_setting('lock_timeout'), current_setting('synchronous_commit')"), "0|on"
        )

        source.sql("GRANT pg_read_all_settings TO replicator")
        configure(source, timezone="Asia/Tokyo", track_commit_timestamp="on")
        configure(source, default_transaction_isolation="serializable")
        restart(source)
        standby.follows(source.login)
        standby.login.sees(SEEN, expected)
        contains(standby.tool("parameters"), "Asia/Tokyo", "adopted from the source")
        # The list can be read while the source still runs.
        contains(standby.tool("promote", code=1), "still running", "track_commit_timestamp is 'on'")
        equal(space.at("trial", "latest", SEEN).strip('"'), expected)
        with Exported(standby.tool("export", "plain", f"--parameter=port={free_port()}")) as plain:
            equal(plain.administer(SEEN).strip(), expected)
        source.stop("fast")
        Path("password").write_text(source.login.password)

    space.stop("trial")
    space.up("trial")
    equal(standby.login.sql(SEEN), expected)
    said = standby.tool("promote", "--password-file", "password", code=1)
    contains(said, "--accept-differences", "shared_preload_libraries is 'pg_stat_statements'", "work_mem is '9MB'")
    space.tool(*shlex.split(re.findall(r"run: borealis (parameters .*)", said)[0]))
    contains(standby.tool("promote", "--password-file", "password"), "every commit", "matches the one on the source")
    expected = expected.replace("3MB", "9MB")
    equal(standby.login.sql(SEEN), expected)
    equal(standby.login.sql("SHOW default_transaction_isolation"), "serializable")
    standby.login.sql("BEGIN; DELETE FROM accounts WHERE id = 1; PREPARE TRANSACTION 'one'")
    standby.login.sql("COMMIT PREPARED 'one'")
    standby.tool("add-reader")
    replace(standby.login, port=standby.port + 1).sees(SEEN, expected)


def moved(space: Workspace) -> None:
    """A clone and a service keep the adopted values, and a value that this machine lacks stops no server."""
    standby, query = Standby(space), "SELECT '03/04/2027'::date, current_setting('lc_time')"
    source = OtherSystem(programs=PROGRAMS)
    source.locales = str(space.path / "locales")
    for name in "C.utf8", "xx_XX.utf8":
        shutil.copytree("/usr/lib/locale/C.utf8", Path(source.locales, name))
    with source:
        source.sql(ROLES)
        configure(source, datestyle="iso, dmy", lc_time="xx_XX.utf8")
        contains(standby.create(uri(source.login), *SINGLE), "lc_time is 'xx_XX.utf8'", "install its locale")
        source.stop("fast")
    equal(standby.open_clone("clone", "--readers", "0").sql(query), "2027-04-03|C")
    space.stop("clone")
    contains(standby.tool("promote", "--force"), "lc_time is 'xx_XX.utf8'", "replaced by a generated one")
    space.stop("trial")
    with Service(space.binary) as service:
        contains(import_cluster(service, space.path / "trial", "shop", "--move").output, "was moved")
        equal(replace(as_app(service.login("shop")), database="postgres").sql(query), "2027-04-03|C")


def machines(space: Workspace) -> None:
    """The adopted values survive a move into a service of three machines, and the loss of two of them in turn."""
    standby, query = Standby(space), "SELECT '03/04/2027'::date, count(*) FROM days"
    with plain_source() as source:
        configure(source, datestyle="iso, dmy")
        standby.create(uri(source.login), *SINGLE)
        source.sql("CREATE TABLE days AS SELECT '01/02/2027'::date AS day; GRANT ALL ON days TO app")
        source.stop("fast")
    contains(standby.promote(), "every commit")
    space.stop("trial")
    with Fleet(space.binary) as fleet:
        contains(import_cluster(fleet, space.path / "trial", "shop", "--move", "--instances", "2").output, "was moved")
        login = replace(as_app(fleet.login("shop")), database="postgres")
        reader = replace(login, host=fleet.cluster("shop")["ReaderEndpoint"])
        for count in (2, 3):
            settle(fleet)
            members = fleet.cluster("shop")["DBClusterMembers"]
            (writer,) = (one["DBInstanceIdentifier"] for one in members if one["IsClusterWriter"])
            zone = fleet.rds.describe_db_instances(DBInstanceIdentifier=writer)["DBInstances"][0]["AvailabilityZone"]
            lost = fleet.machines[zone[-1]]
            fleet.route(avoiding=lost.name)
            lost.lose()
            login.sees("SELECT pg_is_in_recovery()", "f")
            login.sql("INSERT INTO days VALUES ('01/02/2027')")
            lost.boot()
            reader.sees(f"{query} WHERE day = '2027-02-01'", f"2027-04-03|{count}")


def files_and_logins(space: Workspace) -> None:
    """Missing files and locked-out roles are named before the copy, and again at the promotion if they are new."""
    standby = Standby(space)
    with plain_source() as source:
        source.sql("""CREATE ROLE guarded; ALTER ROLE guarded SET session_preload_libraries = guard;
            CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = simple);
            UPDATE pg_ts_dict SET dictinitoption = 'stopwords = ''absent''' WHERE dictname = 'words'""")
        contains(standby.refused(uri(source.login)), "the role guarded uses the library guard", "absent.stop")
        source.sql("""DROP ROLE guarded; DROP TEXT SEARCH DICTIONARY words; CREATE ROLE by_peer LOGIN;
            CREATE ROLE expired LOGIN PASSWORD 'x' VALID UNTIL '2020-01-01'; CREATE EXTENSION file_fdw;
            CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
            CREATE FOREIGN TABLE prices () SERVER files OPTIONS (filename '/nonexistent/prices.csv')""")
        # As under CloudNativePG, the user has no password, and all other databases ask for one.
        rules = source.path / "data/pg_hba.conf"
        rules.write_text("host postgres,replication replicator,postgres 127.0.0.1/32 trust\n" + rules.read_text())
        restart(source)
        source.sql("ALTER ROLE postgres VALID UNTIL '2020-01-01'")
        space.up("trial", *standby.creation(uri(source.login), *SINGLE))
        said = space.log("trial")
        contains(said, "not checked: template1", "have expired: expired", "pg_hba.conf is not copied", "prices.csv")
        wait_until("the roles are named", lambda: "gives them one: by_peer" in space.log("trial"))
        source.sql("CREATE ROLE late; ALTER ROLE late SET session_preload_libraries = later")
        source.stop("fast")
    contains(standby.tool("promote", "--accept-differences", code=1), "--password-file")
    Path("password").write_text("chosen-Password-2\n")
    said = standby.tool("promote", "--password-file", "password", code=1)
    contains(said, "the role late uses the library later", "by_peer", "does not match")
    equal(standby.login.sql("SELECT pg_is_in_recovery()"), "t")
    contains(standby.tool("promote", "--password-file", "password", "--accept-differences"), "does not match")
    equal(replace(standby.login, user="postgres", password="chosen-Password-2").sql("SELECT pg_is_in_recovery()"), "f")


def sort_order(space: Workspace) -> None:
    """A source whose C.UTF-8 sorts differently is refused, and one that begins to do so is named at the promotion."""
    standby, locales = Standby(space), space.path / "locales"
    shutil.copytree("/usr/lib/locale/C.utf8", locales / "C.utf8")
    Path("definition").write_text(OLD_ORDER)
    # The program fails because of the missing categories, but it writes the one that is defined.
    space.run("localedef", "--force", "-i", "definition", "-f", "UTF-8", "./compiled", code=1)
    shutil.copy("compiled/LC_COLLATE", locales / "C.utf8")
    source = OtherSystem(programs=PROGRAMS)
    source.locales = str(locales)
    with source:
        source.sql(ROLES)
        equal(source.sql("SELECT 'A' < U&'\\+01F600'"), "f")
        contains(standby.refused(uri(source.login)), "sorts text in the locale C.UTF-8 differently")
        source.locales = ""
        restart(source)
        source.sql("CREATE DATABASE bytes TEMPLATE template0 ENCODING 'SQL_ASCII'")
        standby.create(uri(source.login), *SINGLE)
        expect("now sorts" not in (said := standby.tool("promote", code=1)), said)
        source.locales = str(locales)
        restart(source)
        wait_until("the order is listed", lambda: "now sorts" in standby.tool("promote", code=1))


def origins(space: Workspace) -> None:
    """The source gets more replication origins than a cluster has room for by default."""
    standby, count = Standby(space), "SELECT count(*) FROM pg_replication_origin_status"

    def add(limit: int, first: int, last: int) -> None:
        is_new = int(source.sql("SHOW server_version_num")) >= 180000
        configure(source, **{"max_active_replication_origins" if is_new else "max_replication_slots": limit})
        restart(source)
        source.sql(f"""SELECT pg_replication_origin_create('o' || n), pg_replication_origin_advance('o' || n, '0/1')
            FROM generate_series({first}, {last}) n""")
        wait_until(
            "the standby has the origins", lambda: standby.login.attempt(f"{count} HAVING count(*) = {last}").stdout
        )

    with plain_source() as source:
        source.sql("GRANT SELECT ON pg_replication_origin_status TO app")
        source.sql("GRANT EXECUTE ON FUNCTION pg_show_replication_origin_status TO app")
        standby.create(uri(source.login), *SINGLE)
        add(40, 1, 30)
        expect("PANIC" not in space.log("trial"), space.log("trial"))
        add(1200, 31, 1100)
        equal(space.at("trial", "latest", count), "1100")
        with Exported(standby.tool("export", "plain", f"--parameter=port={free_port()}")) as plain:
            equal(plain.administer(count).strip(), "1100")
        source.stop("fast")
    contains(standby.promote(), "every commit")
    standby.tool("add-reader")
    replace(standby.login, port=standby.port + 1).sees(count, "1100")


if __name__ == "__main__":
    if sys.argv[2:] == ["machines"]:
        isolate()
        run_scenarios(machines, setup=Workspace)
    else:
        run_scenarios(parameters, moved, files_and_logins, sort_order, origins, setup=Workspace)
