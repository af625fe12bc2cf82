#!/usr/bin/env python3
"""Tests the hooks of borealis_access.so on bare servers, beside the module in library_module.c.

Usage: library_hooks.py LIBRARY DIRECTORY_WITH_POSTGRES...

The servers must have their headers. All tests run, also after one has failed.
"""

import contextlib
import os
import signal
import sys
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from session_server import (
    Client,
    Server,
    administer,
    compile_with_headers,
    initialize,
    major_version,
    running,
    scratch_directory,
    until,
)
from support.checks import Failure, contains, equal

MODULE = Path(__file__).resolve().with_name("library_module.c")
DENIED = "42501"
SCHEMA = """
CREATE ROLE rds_superuser; CREATE ROLE rds_iam; CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE SEQUENCE cached CACHE 10;
CREATE ROLE master LOGIN CREATEROLE; GRANT rds_superuser, rds_iam TO master WITH ADMIN OPTION;
GRANT ALL ON DATABASE postgres TO master; GRANT ALL ON SCHEMA public TO master; GRANT ALL ON cached TO app;
DO $$ BEGIN IF to_regrole('pg_read_all_data') IS NOT NULL THEN GRANT pg_read_all_data TO master; END IF; END $$;
CREATE FUNCTION load_module() RETURNS int STABLE LANGUAGE c AS '{module}';
CREATE FUNCTION load_inside() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN load_module(); END'
"""


class Installation(NamedTuple):
    programs: Path
    version: int

    @contextlib.contextmanager
    def serving(self, behavior: str = "", loading: str = "", crashes: int = 0) -> Iterator[None]:
        """Runs the server of a managed cluster. `loading` is `shared` or `session` if the module is preloaded."""
        module = Path("module.so").resolve()
        options = [f"--{loading}_preload_libraries={module}"] if loading else []
        variables = {"MODULE": behavior, "BOREALIS_POSTGRESQL_VERSION": str(self.version)}
        with running(self.programs, *options, crashes=crashes, **variables):
            equal(administer(SCHEMA.format(module=module)), "")
            yield

    def masters(self) -> Iterator[tuple[Server, Client | None]]:
        """The master user's direct connection, and one of the proxy if the version has session reports."""
        yield Server("master", is_proxy=False), None
        if self.version >= 15:
            yield Server("master"), Client()

    def check_guards(self) -> None:
        for server, client in self.masters():
            for statement in "TABLE pg_authid", "TABLE pg_shadow", "COPY pg_authid TO STDOUT":
                equal(server(client, statement), DENIED)
            for statement in "GRANT rds_iam TO postgres", "ALTER GROUP rds_iam ADD USER postgres":
                equal(server(client, statement), DENIED)
            equal(server(client, "SELECT rolpassword FROM pg_roles WHERE rolname = 'app'"), "********")
            contains(server(client, "SHOW rds.extensions"), "aurora_stat_utils")

    def check_elevation(self, first: str = "") -> None:
        """A statement that runs as the superuser calls no function of the master user, here in an event trigger."""
        publish = "CREATE PUBLICATION everything FOR ALL TABLES"
        for server, client in self.masters():
            server(client, first)
            equal(server(client, f"{publish}; DROP PUBLICATION everything"), "")
            for clause in "", "SET work_mem = 64":
                function = f"FUNCTION own() RETURNS event_trigger {clause} LANGUAGE plpgsql AS 'BEGIN END'"
                equal(server(client, f"CREATE {function}"), "")
                equal(administer("CREATE EVENT TRIGGER own ON ddl_command_end EXECUTE FUNCTION own()"), "")
                equal(server(client, publish), DENIED)
                equal(administer("DROP FUNCTION own CASCADE"), "")


def guards(one: Installation) -> None:
    with one.serving():
        one.check_guards()
        statistics = "SELECT string_agg(attname, ',') FROM pg_stats WHERE attname IN ('rolname', 'rolpassword')"
        equal(administer(f"ANALYZE pg_authid; COMMIT; {statistics}"), "rolname")
        master = Server("master", is_proxy=False)
        equal(master(None, "CREATE ROLE r; GRANT r TO app; CREATE EXTENSION aurora_stat_utils; SELECT 1"), "1")
        # An error of the level FATAL ends only its own session, although version 13 has other numbers for the levels.
        own = f"dblink('host={Path.cwd()} user=postgres', 'SELECT 1') AS one (n int)"
        equal(administer(f"CREATE EXTENSION dblink; SELECT * FROM {own}"), "08001")
        contains(Path("log").read_text(), "FATAL:  the server cannot connect to its own Unix socket")


def unknown_version(one: Installation) -> None:
    try:
        with running(one.programs, BOREALIS_POSTGRESQL_VERSION="99"):
            outcome = "the server runs without its guards"
    except Failure as failure:
        outcome = str(failure)
    contains(outcome, "does not support PostgreSQL 99")


def first_module(one: Installation) -> None:
    with one.serving("first", "shared"):
        one.check_guards()


def preloaded_module_skips_hooks(one: Installation) -> None:
    # Earlier versions load the modules of a session after its first transaction.
    for loading in ("shared", "session") if one.version >= 15 else ("shared",):
        with one.serving("replacing", loading):
            one.check_guards()
            if one.version >= 15:
                one.check_elevation()
                server = Server()
                equal((server(Client(), "LISTEN x"), server.pins), ("", ["LISTEN"]))


def audit(one: Installation) -> None:
    """A preloaded module sees each login, and each statement once, also if the library divides or replaces it."""
    with one.serving("audit", "shared"):
        equal(administer("CREATE ROLE old"), "")
        master = Server("master", is_proxy=False)
        contains(Path("log").read_text(), "the module has seen the login of master")
        for statement in (
            "CREATE ROLE new IN ROLE old",
            "GRANT old, new TO app, master",
            "REVOKE old, new FROM app",
            "CREATE EXTENSION aurora_stat_utils",
        ):
            equal(master(None, statement), "")
            equal(Path("log").read_text().count(f"LOG:  {statement}\n"), 1)
        equal(master(None, "SELECT pg_has_role('new', 'USAGE') AND NOT pg_has_role('app', 'new', 'USAGE')"), "t")


def elevation(one: Installation) -> None:
    with one.serving():
        one.check_elevation()


def late_module_keeps_state(one: Installation) -> None:
    with one.serving("calls"):
        for server, client in one.masters():
            equal(server(client, "SELECT sum(load_inside()) FROM generate_series(1, 3)"), "3")


def late_module_takes_calls(one: Installation) -> None:
    with one.serving("calls"):
        one.check_elevation(first="SELECT load_module()")


def late_hooks_pin(one: Installation) -> None:
    for behavior, pins in ("", []), ("calls", ["the module module"]), ("replacing", ["the hooks of a module"]):
        with one.serving(behavior):
            server = Server()
            equal((server(Client(), "SELECT load_module()"), server.pins), ("1", pins))


def output(one: Installation) -> None:
    with one.serving("output", "session"):
        for server, client in one.masters():
            server(client, "DO $$ BEGIN RAISE NOTICE 'twice'; END $$")
            equal(server.notices, ["twice"] * 2)


def protections(one: Installation) -> None:
    """The table of built-in functions can share its pages with variables or with code, as on aarch64."""
    for behavior in "writable", "executable":
        with one.serving(behavior, "shared"):
            server, client = Server(), Client()
            equal(server(client, f"SELECT pg_cancel_backend({client.id}), pg_sleep(600)"), "57014")


def replaced_builtin(one: Installation) -> None:
    with one.serving("builtin", "shared"):
        equal(administer("SELECT pg_cancel_backend(0)"), "t")


def crash(one: Installation) -> None:
    """The library forgets cached values of sequences after a crash, without the hook that announces one."""
    with one.serving("replacing", "shared", crashes=1):
        server, client = Server(), Client()
        equal(server(client, "SELECT nextval('cached')"), "1")
        equal(Server()(client, "SELECT nextval('cached')"), "2")
        os.kill(int(administer("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")), signal.SIGKILL)
        until("the server has recovered", lambda: Path("log").read_text().count("ready to accept") == 2)
        value = Server()(client, "SELECT nextval('cached')")
        equal((value.isdigit(), value != "3"), (True, True))


TESTS = [guards, unknown_version, first_module, preloaded_module_skips_hooks, audit]
SINCE_15 = [
    elevation, late_module_keeps_state, late_module_takes_calls, late_hooks_pin, output, protections, replaced_builtin,
    crash
]  # fmt: skip


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    library, *directories = [Path(argument).resolve() for argument in sys.argv[1:]]
    failures = 0
    for programs in directories:
        one = Installation(programs, major_version(programs))
        with scratch_directory():
            compile_with_headers(programs, "-shared", "-fPIC", MODULE, "-o", "module.so")
            Path("module.so").chmod(0o755)
            initialize(programs, library)
            for test in TESTS + SINCE_15 * (one.version >= 15):
                try:
                    test(one)
                    print(f"ok {test.__name__} on version {one.version}")
                except Failure:
                    print(f"FAILED {test.__name__} on version {one.version}\n{traceback.format_exc()}")
                    failures += 1
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
