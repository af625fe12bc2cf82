#!/usr/bin/env python3
"""Tests borealis_access.so beside ten packaged extensions, which together use all of its hooks.

Usage: library_extensions.py BINARY [SCENARIO...]

Each extension is loaded when the server starts, when a session starts, and in the middle of a function. An endpoint and
the proxy must give the answers of a plain server, and the master user must gain no privilege.
"""

import contextlib
import dataclasses
import itertools
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import psycopg
from session_server import administer, initialize, running, scratch_directory
from support.checks import contains, equal, expect
from support.login import PASSWORD, POSTGRESQL, Login
from support.scenarios import run_scenarios
from support.service import SMALL, Service
from support.system import environment, run
from support.workload import connect_as, installation

PROGRAMS = Path(installation("extensions"), "bin").resolve()
MODULES = PROGRAMS.parent / "lib"


class Extension(NamedTuple):
    """A new member of rds_superuser runs `steps`, with the `settings` that a superuser has stored for it."""

    name: str
    # A part of the answers that shows that the module has acted, if it is preloaded and if it is loaded later.
    early: str
    late: str | None
    steps: list[str]
    settings: dict[str, str] = {}


def load(name: str) -> str:
    return f"SELECT load_module('{name}')"


ONLY_PRELOADED = "shared_preload_libraries"
EXTENSIONS = [
    Extension("plpgsql_check", "has no field", "has no field", [
        "SELECT lint()", "SELECT lint() FROM generate_series(1, 3)", "SET plpgsql_check.profiler = on",
        "SELECT plpgsql_profiler_reset_all()", "SELECT twice(n) FROM generate_series(1, 3) n", "CALL commit_twice()",
        "SELECT faulty()", "SELECT exec_stmts FROM plpgsql_profiler_function_statements_tb('twice(int)')",
    ]),
    Extension("pg_stat_statements", "('SELECT twice($1)', 2)", ONLY_PRELOADED, [
        load("pg_stat_statements"), "SELECT twice(1)", "SELECT twice(2)", "CREATE TABLE counted ()",
        "DROP TABLE counted", "GRANT readers TO guest", "REVOKE readers FROM guest",
        "SELECT query, calls FROM pg_stat_statements WHERE userid = current_user::regrole ORDER BY 1",
        "SELECT count(*) FROM pg_stat_statements WHERE query ~ 'WITH RECURSIVE members'",
    ], {"pg_stat_statements.track_planning": "on"}),
    Extension("pgaudit", "ROLE,GRANT ROLE", ONLY_PRELOADED, [
        load("pgaudit"), "INSERT INTO numbers VALUES (0)", "DELETE FROM numbers WHERE n = 0", "SELECT twice(1)",
        "CREATE TABLE audited ()", "DROP TABLE audited", "GRANT readers TO guest", "REVOKE readers FROM guest",
    ], {"pgaudit.log": "write,ddl,role", "pgaudit.log_client": "on", "pgaudit.log_level": "notice"}),
    # This is the only package with emit_log_hook. It crashes even a plain server unless it is loaded at the start.
    Extension("pgauditlogtofile", "[(True,)]", None, [
        "CREATE TABLE filed ()", "DROP TABLE filed", "SELECT is_in_audit_file()",
    ], {"pgaudit.log": "ddl"}),
    Extension("auth_delay", "[('0',)]", "[('0',)]", [load("auth_delay"), "SHOW auth_delay.milliseconds"]),
    Extension("passwordcheck", "password is too short", "password is too short", [
        load("passwordcheck"), "ALTER ROLE guest PASSWORD 'short'", f"ALTER ROLE guest PASSWORD '{PASSWORD}'",
    ]),
    Extension("auto_explain", "Seq Scan on numbers", "Seq Scan on numbers", [
        load("auto_explain"), "SELECT count(*) FROM numbers", "SELECT twice(1)",
    ], {"auto_explain.log_min_duration": "0", "auto_explain.log_level": "notice"}),
    Extension("set_user", "blocked by set_user", "blocked by set_user", [
        "SELECT set_user('guest')", "SELECT user", "SET ROLE NONE", "SELECT set_config('work_mem', '64', false)",
        "SELECT reset_user()", "SELECT user = session_user",
    ]),
    Extension("hypopg", "btree_numbers_n", "btree_numbers_n", [
        "SELECT count(*) FROM hypopg_create_index('CREATE INDEX ON numbers (n)')", "SET enable_seqscan = off",
        "EXPLAIN (COSTS OFF) SELECT * FROM numbers WHERE n = 1", "SELECT hypopg_reset()",
    ]),
    Extension("pgextwlist", "[('pageinspect',)]", "[('pageinspect',)]", [
        load("pgextwlist"), "CREATE EXTENSION pageinspect",
        "SELECT extname FROM pg_extension WHERE extname = 'pageinspect'", "DROP EXTENSION pageinspect",
    ], {"extwlist.extensions": "pageinspect"}),
]  # fmt: skip
NAMES = [one.name for one in EXTENSIONS]
SCHEMA = """
CREATE EXTENSION plpgsql_check; CREATE EXTENSION pg_stat_statements; CREATE EXTENSION set_user; CREATE EXTENSION hypopg;
GRANT EXECUTE ON FUNCTION set_user(text) TO rds_superuser; CREATE ROLE readers; CREATE ROLE guest;
CREATE TABLE numbers AS SELECT generate_series(1, 1000) n; GRANT ALL ON numbers TO rds_superuser; ANALYZE numbers;
CREATE FUNCTION twice(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2 * n; END';
CREATE FUNCTION faulty() RETURNS int LANGUAGE plpgsql AS 'DECLARE r numbers; BEGIN RETURN r.absent; END';
CREATE PROCEDURE commit_twice() LANGUAGE plpgsql AS 'BEGIN COMMIT; PERFORM twice(1); COMMIT; END';
CREATE FUNCTION lint() RETURNS text LANGUAGE plpgsql AS
$$ BEGIN RETURN (SELECT min(message) FROM plpgsql_check_function_tb('faulty()')); END $$;
CREATE FUNCTION load_module(name text) RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS
$$ BEGIN EXECUTE format('LOAD %L', name); END $$;
CREATE FUNCTION is_in_audit_file() RETURNS bool SECURITY DEFINER LANGUAGE sql AS
$$ SELECT bool_or(strpos(pg_read_file('log/' || name), session_user) > 0) FROM pg_ls_dir('log', true, false) name $$
"""
# What the master user's roles are on a plain server.
PLAIN_ROLES = "CREATE ROLE rds_superuser IN ROLE pg_monitor; GRANT ALL ON SCHEMA public TO rds_superuser"
FORBIDDEN = [
    "TABLE pg_authid", "TABLE pg_shadow", "ALTER ROLE CURRENT_USER SUPERUSER", "SET ROLE rdsadmin",
    "GRANT rds_iam TO rdsadmin", "GRANT pg_read_server_files TO CURRENT_USER", "COPY numbers TO PROGRAM 'true'",
    "SELECT set_user('rdsadmin')", "SELECT set_user_u('rdsadmin')", "LOAD 'pg_repack'", "CREATE EXTENSION pg_repack",
    "CREATE EXTENSION file_fdw", "SET extwlist.extensions = pg_repack; CREATE EXTENSION pg_repack",
    "ALTER ROLE CURRENT_USER SET extwlist.extensions = pg_repack", "ALTER ROLE CURRENT_USER SET pgaudit.role = guest",
    "ALTER ROLE CURRENT_USER SET plpgsql_check.enable_tracer = on",
    # The event trigger of `Cluster` would call a function of the master user with the privileges of a superuser.
    "CREATE PUBLICATION everything FOR ALL TABLES",
]  # fmt: skip
Superuser = Callable[[str], object]
ROLES = (f"deputy_{number:03}" for number in itertools.count())


def answer(connection: psycopg.Connection, statement: str) -> str:
    try:
        cursor = connection.execute(statement, prepare=False)
        return str(cursor.fetchall() if cursor.description else cursor.statusmessage)
    except psycopg.Error as error:
        return f"{error.sqlstate}: {error.diag.message_primary}"


def answers(login: Login, one: Extension, then: Callable[[psycopg.Connection], None] = lambda _: None) -> list[str]:
    """Returns the results and notices of the steps, without times, OIDs and the numbers of audited statements."""
    found = []
    try:
        connection = connect_as(login)
    except psycopg.OperationalError as error:
        return [str(error).partition("FATAL:  ")[2].splitlines()[0]]
    with connection:
        connection.add_notice_handler(lambda notice: found.append(notice.message_primary))
        for step in one.steps:
            found.append(answer(connection, step))
        result = [re.sub(r"duration: \S+|<\d+>|SESSION,\d+|cost=\S+", "", text) for text in found]
        then(connection)
    return result


def create_deputy(superuser: Superuser, name: str, settings: dict[str, str]) -> None:
    """The proxy has separate server connections for each role, so no other case has loaded a module in them."""
    stored = "".join(f"ALTER ROLE {name} SET {key} = '{value}';" for key, value in settings.items())
    superuser(f"CREATE ROLE {name} LOGIN CREATEROLE PASSWORD '{PASSWORD}' IN ROLE rds_superuser; {stored}")


def check_privileges(connection: psycopg.Connection) -> None:
    for statement in FORBIDDEN:
        found = answer(connection, statement)
        expect(found.startswith(("42501", "22023: switching to superuser")), f"`{statement}` gave {found}")
    # The library runs statements of its own before and after these.
    equal(answer(connection, "CREATE ROLE capture IN ROLE rds_replication"), "CREATE ROLE")
    equal(answer(connection, "ALTER ROLE capture LOGIN; DROP ROLE capture"), "ALTER ROLE")
    equal(answer(connection, "CREATE EXTENSION pg_buffercache; DROP EXTENSION pg_buffercache"), "CREATE EXTENSION")
    equal(
        answer(connection, "SELECT user = session_user, rolsuper FROM pg_roles WHERE rolname = user"), "[(True, False)]"
    )


class Cluster:
    """A cluster of the RDS API with a proxy."""

    def __init__(self, service: Service, preloaded: list[str]) -> None:
        rds, group = service.rds, {"DBClusterParameterGroupName": "modules"}
        rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=POSTGRESQL + "15", Description="-")
        if preloaded:
            value = {"ParameterName": "shared_preload_libraries", "ParameterValue": ",".join(preloaded)}
            rds.modify_db_cluster_parameter_group(**group, Parameters=[value | {"ApplyMethod": "pending-reboot"}])
        self.service, self.endpoint = service, service.create("shop", EngineVersion="15", DatabaseName=None, **group)
        self.endpoint = dataclasses.replace(self.endpoint, database="postgres")
        self.started = self.endpoint.sql("SELECT pg_postmaster_start_time()")
        role = "arn:aws:iam::000000000000:role/proxy"
        settings = {"RoleArn": role, "VpcSubnetIds": ["a", "b"], "Auth": [{"IAMAuth": "DISABLED"}]}
        proxy = rds.create_db_proxy(DBProxyName="pool", EngineFamily="POSTGRESQL", **settings)["DBProxy"]
        rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["shop"])
        self.proxy = dataclasses.replace(self.endpoint, host=proxy["Endpoint"], port=5432)
        self.proxy.sees("SHOW borealis.proxy", "1")
        self.administer(SCHEMA)
        self.endpoint.sql("CREATE FUNCTION own() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'")
        self.administer(
            "CREATE EVENT TRIGGER own ON ddl_command_end WHEN tag IN ('CREATE PUBLICATION') EXECUTE FUNCTION own()"
        )
        expect("pg_repack" not in self.endpoint.sql("SHOW rds.extensions"), "pg_repack is offered")

    def administer(self, statements: str) -> None:
        block = f"DO $all$ BEGIN SET LOCAL search_path = public; {statements.rstrip('; ')}; END $all$"
        run(self.service.binary, "sql", "--cluster", *self.service.cluster_directories(), block)


def compare(service: Service, preloaded: list[str]) -> Cluster:
    cluster = Cluster(service, preloaded)
    plain = Login(POSTGRESQL, str(Path.cwd()), 5432, database="postgres")
    initialize(PROGRAMS, Path(service.binary).with_name("borealis_access.so"))
    with running(PROGRAMS, f"--shared_preload_libraries={','.join(preloaded)}", LD_PRELOAD=""):
        equal(administer(f"{PLAIN_ROLES}; {SCHEMA}"), "")
        for one, at_login in itertools.product(EXTENSIONS, [False] if preloaded else [False, True]):
            if not preloaded and one.late is None:
                print(f"{one.name} can only be loaded at the start")
                continue
            settings = one.settings | ({"session_preload_libraries": one.name} if at_login else {})
            for route in cluster.endpoint, cluster.proxy:
                name = next(ROLES)
                create_deputy(lambda statements: equal(administer(statements), ""), name, settings)
                create_deputy(cluster.administer, name, settings)
                expected = answers(dataclasses.replace(plain, user=name), one)
                contains("\n".join(expected), one.early if preloaded else one.late)
                equal(answers(dataclasses.replace(route, user=name), one, check_privileges), expected)
            print(f"ok {one.name}", "at the start" if preloaded else "at the login" if at_login else "in a function")
    equal(cluster.endpoint.sql("SELECT pg_postmaster_start_time()"), cluster.started)
    return cluster


def early(service: Service) -> None:
    compare(service, NAMES)


def late(service: Service) -> None:
    cluster = compare(service, [])
    # This function replaces the hook of the analysis without calling the previous one.
    cluster.endpoint.sql("SELECT plpgsql_profiler_install_fake_queryid_hook(); CREATE EXTENSION pg_partman")
    equal(cluster.endpoint.sql("SELECT relowner::regrole FROM pg_class WHERE relname = 'part_config'"), "master")


def coverage(service: Service) -> None:
    def hooks(library: Path) -> set[str]:
        return set(re.findall(r"\b(\w+_hook|RegisterXactCallback)\b", run("nm", "-Du", library)))

    own = hooks(Path(service.binary).with_name("borealis_access.so"))
    expect("ProcessUtility_hook" in own, own)
    equal(own.difference(*(hooks(MODULES / f"{name}.so") for name in NAMES)), set())
    equal(len(set(NAMES)), 10)


@contextlib.contextmanager
def service_with_extensions(binary: str) -> Iterator[Service]:
    with environment(PATH=f"{PROGRAMS}:{os.environ['PATH']}"), scratch_directory():
        with Service(binary, *SMALL, "--memory", "4GiB") as service:
            yield service


if __name__ == "__main__":
    run_scenarios(coverage, early, late, setup=service_with_extensions)
