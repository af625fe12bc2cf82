#!/usr/bin/env python3
"""Tests the session reports of borealis_access.so on bare PostgreSQL servers, by acting as the proxy.

Usage: session_reports.py LIBRARY [DIRECTORY_WITH_POSTGRES...]

The default is the oldest server of Debian's packages.
"""

import os
import signal
import sys
from pathlib import Path

from session_server import (
    Client,
    Server,
    administer,
    execute,
    initialize,
    message,
    parse,
    running,
    scratch_directory,
    until,
)
from support.checks import equal

SCHEMA = """
CREATE ROLE t1; CREATE ROLE app LOGIN IN ROLE t1; CREATE ROLE other LOGIN; GRANT ALL ON SCHEMA public TO app;
CREATE EXTENSION dblink; CREATE EXTENSION pgcrypto; CREATE EXTENSION pg_trgm;
CREATE SCHEMA a AUTHORIZATION app CREATE TABLE t (a int); CREATE SCHEMA b AUTHORIZATION app CREATE TABLE t (b int);
CREATE FUNCTION planned_at() RETURNS timestamptz IMMUTABLE LANGUAGE internal AS 'clock_timestamp';
SET ROLE app; CREATE SEQUENCE cached CACHE 1000; CREATE SEQUENCE plain; CREATE TABLE written (n int);
SET check_function_bodies = off;
CREATE FUNCTION run(t text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE t; END';
CREATE FUNCTION tenant() RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT current_setting('app.tenant') $$;
CREATE FUNCTION shape() RETURNS json LANGUAGE plpgsql AS 'DECLARE r t := ROW(1); BEGIN RETURN to_json(r); END';
CREATE FUNCTION hour() RETURNS int LANGUAGE plpgsql AS
$$ BEGIN RETURN extract(hour FROM '2026-01-01'::timestamptz AT TIME ZONE 'UTC'); END $$;
CREATE FUNCTION eastern_hour() RETURNS int SET timezone = 9 LANGUAGE sql AS 'SELECT hour()';
CREATE DOMAIN own AS text CHECK (VALUE = tenant()); RESET ROLE
"""


def settings(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, "SELECT set_config('app.' || 'x', '7', false), set_config('app.y', '8', true), set_limit(0.5)")
    one(a, "SELECT run('SET ROLE t1'); SET application_name = 'set'; SET borealis.proxy = 0")
    read = """SELECT concat_ws(',', current_user, current_setting('app.x', true), current_setting('app.y', true),
        show_limit(), current_setting('application_name'))"""
    for server in one, two, one:
        equal(server(b, read), "app,0.3,b")
        equal((server(a, read), server.pins), ("t1,7,,0.5,set", []))
    one(a, "DISCARD ALL")
    equal(one(a, read), "app,,,0.3,a")


def plans(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, parse("tenant", "SELECT public.tenant()"))
    for scope in "LOCAL", "SESSION":
        for name, request, *cases in [
            ("app.tenant", execute("tenant"), ("1", "1"), ("2", "2")),
            ("app.tenant", "SELECT current_setting('app.tenant')::own", ("3", "3"), ("4", "4")),
            ("timezone", "SELECT hour()", ("9", "15"), ("-5", "5")),
            ("search_path", "SELECT public.shape()", ("a", '{"a":1}'), ("b", '{"b":1}')),
        ]:
            for client, (value, expected) in list(zip((a, b), cases, strict=True)) * 2:
                one(client, f"BEGIN; SET {scope} {name} = {value}")
                equal(one(client, request), expected)
                one(client, "COMMIT")
    equal(two(Client(), "SET timezone = 9; COMMIT; SELECT hour(); RESET timezone"), "15")
    equal(two(Client(), "SELECT hour()"), "0")
    # A client must not use inherited plans once it has changed a setting.
    for change in "SET LOCAL timezone = 9", "SET timezone = 9", "SELECT set_config('timezone', '9', true)":
        equal([two(Client(), change + "; SELECT hour()"), two(Client(), "SELECT hour()")], ["15", "0"])
    equal(two(Client(), "SELECT eastern_hour()"), "15")
    b.state = dict(a.state)
    equal(one(a, execute("tenant")), "3")
    one(b, "BEGIN; SET LOCAL app.tenant = 5")
    equal(one(b, execute("tenant")), "5")


def local_settings_keep_plans(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, parse("s", "SELECT planned_at(), count(*) FROM a.t WHERE a = current_setting('app.tenant')::int"))
    times = set()
    for client in a, b, a, b:
        one(client, f"BEGIN; SELECT set_config('app.tenant', '{client.id}', true)")
        times.add(one(client, execute("s")))
        one(client, "COMMIT")
    equal([":" in time for time in times], [True])


def relative_times(one: Server, two: Server, a: Client, b: Client) -> None:
    literals = ["'now'::timestamptz", "' NOW '::time", "'now'::timetz", r"E'{n\x6fw}'::timestamp[]", "'Today'::date"]
    for literal in *literals, "'[yesterday,)'::daterange", "'tomorrow 10:00'::timestamp":
        one(a, parse(literal, f"SELECT planned_at(), {literal}"))
        equal(len({one(client, execute(literal)) for client in (a, a, b)}), 2)
    one(a, parse("fixed", "SELECT planned_at(), 'Monday 2026-01-05'::date, 'now'"))
    equal(one(a, execute("fixed")), one(b, execute("fixed")))


def planner_settings(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, parse("s", "SELECT planned_at(), show_limit()"))
    for change in "enable_seqscan = off", "jit = off", "work_mem = 64", "pg_trgm.similarity_threshold = 1":
        before = one(b, execute("s"))
        one(a, f"BEGIN; SET LOCAL {change}")
        during = one(a, execute("s"))
        one(a, "COMMIT")
        equal(len({before, during, one(b, execute("s"))}), 3)


def immutable_sequence_value(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, "CREATE SEQUENCE s; CREATE FUNCTION latest() RETURNS bigint IMMUTABLE RETURN lastval()")
    equal([one(client, "SELECT nextval('s')") for client in (b, a)], ["1", "2"])
    b.name = a.name
    one(a, parse("s", "SELECT latest()"))
    equal([one(client, execute("s")) for client in (a, b)], ["2", "1"])


def idle_timeout(one: Server, two: Server, a: Client, b: Client) -> None:
    """The timeout of the pinned client shows that the earlier and shorter one would have expired."""
    if one(a, "SET idle_session_timeout = 500") != "":
        # The server was so slow that the timeout has ended the client's own request.
        return idle_timeout(Server(), two, Client(), b)
    process = two(b, "LISTEN x; SELECT pg_backend_pid()")
    two(b, "SET idle_session_timeout = 600")
    until(
        "the process has exited",
        lambda: administer(f"SELECT count(*) FROM pg_stat_activity WHERE pid = {process}") == "0",
    )
    return equal(one(Client(), "SHOW idle_session_timeout"), "0")


def types_of_roles(one: Server, two: Server, a: Client, b: Client) -> None:
    body = "LANGUAGE plpgsql AS 'DECLARE r u := ROW(1); BEGIN RETURN to_json(r); END'"
    create = f"CREATE OR REPLACE FUNCTION public.plain_shape() RETURNS json {body}"
    schema = f"""CREATE TABLE u (app int); CREATE TABLE t1.u (t1 int); GRANT ALL ON SCHEMA public TO t1; SET ROLE t1;
        {create}; CREATE FUNCTION public.own_path() RETURNS json SET search_path = "$user", public {body}"""
    equal(administer(schema), "")
    for role in "t1", "app", "t1", "app":
        expected = f'{{"{role}":1}}'
        late = f"SELECT CASE WHEN set_config('role', '{role}', true) > '' THEN plain_shape() END"
        equal(one(Client(), late), expected)
        two(a, "SET search_path = public")
        b.state = dict(a.state)
        equal(two(a if role == "t1" else b, f"SET LOCAL ROLE {role}; SELECT own_path()"), expected)
    equal([one(Client(), f"SET LOCAL ROLE t1; {create}"), one(Client(), "SELECT plain_shape()")], ["", '{"app":1}'])


def procedures(one: Server, two: Server, a: Client, b: Client) -> None:
    """The hook around each call of PL/pgSQL must not prevent transaction control."""
    body = "BEGIN INSERT INTO steps VALUES (n); COMMIT; IF n > 1 THEN CALL step(n - 1); END IF; ROLLBACK; END"
    one(a, f"CREATE TABLE steps (n int); CREATE PROCEDURE step(n int) LANGUAGE plpgsql AS '{body}'")
    equal([one(a, "CALL step(3)"), one(b, "CALL step(2)"), one(a, "SELECT sum(n) FROM steps")], ["", "", "9"])


def variable_types(one: Server, two: Server, a: Client, b: Client) -> None:
    schema = """CREATE SCHEMA AUTHORIZATION t1 CREATE TABLE t (t1 int);
        CREATE FUNCTION a.shape() RETURNS json SET search_path = a LANGUAGE sql AS 'SELECT public.shape()';
        CREATE FUNCTION b.shape() RETURNS json SET search_path = b LANGUAGE sql AS 'SELECT public.shape()'"""
    equal(administer(schema), "")
    cases = [("SELECT a.shape()", "a"), ("SELECT b.shape()", "b"), ("SET LOCAL ROLE t1; SELECT shape()", "t1")]
    for request, column in cases * 2:
        equal(one(Client(), request), f'{{"{column}":1}}')
    equal(one(Client(), "SELECT setseed(0); SELECT a.shape()"), '{"a":1}')


def recursion(one: Server, two: Server, a: Client, b: Client) -> None:
    server = Server("postgres")
    body = "BEGIN SET LOCAL timezone = 3; RETURN CASE n WHEN 0 THEN 0 ELSE recur(n - 1) END; END"
    equal(administer(f"CREATE FUNCTION recur(n int) RETURNS int LANGUAGE plpgsql AS '{body}'"), "")
    copies = "SELECT count(*) FROM pg_backend_memory_contexts WHERE ident = 'recur(integer)'"
    for _ in range(3):
        equal([server(a, "SELECT recur(1)"), server(b, copies)], ["0", "1"])


def remote_sessions(one: Server, two: Server, a: Client, b: Client) -> None:
    schema = f"""CREATE EXTENSION postgres_fdw;
        CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{Path.cwd()}', dbname 'postgres');
        CREATE USER MAPPING FOR app SERVER own OPTIONS (user 'postgres', password_required 'false');
        CREATE VIEW visits AS SELECT set_config('app.n', concat(current_setting('app.n', true), 'x'), false) AS n;
        CREATE FOREIGN TABLE remote (n text) SERVER own OPTIONS (table_name 'visits'); GRANT ALL ON remote TO app"""
    equal(administer(schema), "")
    equal(([one(client, "TABLE remote") for client in (a, a, b)], one.pins), (["x", "xx", "x"], []))


def local_syntax(one: Server, two: Server, a: Client, b: Client) -> None:
    """The proxy must learn that a statement was read under a setting that has ended before the Sync."""
    for name, value in ("standard_conforming_strings", "off"), ("client_encoding", "LATIN1"):
        change = message("P", "", f"SELECT set_config('{name}', '{value}', true)", bytes(2)) + execute("")
        one(a, change.removesuffix(message("S")) + parse(name, "SELECT 1"))
        equal(one.parameters[-2], [name, value])


def late_signal(one: Server, two: Server, a: Client, b: Client) -> None:
    """A signal for an earlier client must not revive a cancel request that has found this client idle."""
    process = int(one(a, "SELECT pg_backend_pid()"))
    equal(two(b, f"SELECT pg_cancel_backend({a.id}), pg_advisory_lock(2)"), "t")
    one.send(a, "SELECT 1 FROM pg_advisory_xact_lock(2)")
    until("a session waits for a lock", lambda: two(b, "SELECT count(*) FROM pg_locks WHERE NOT granted") == "1")
    os.kill(process, signal.SIGWINCH)
    two(b, "SELECT pg_advisory_unlock(2)")
    equal(one.receive(), "1")


def pins(one: Server, two: Server, a: Client, b: Client) -> None:
    server = Server("postgres")
    for reason, create, remove in [
        ("temporary objects", "CREATE TYPE pg_temp.e AS ENUM ()", "DISCARD TEMP"),
        ("advisory locks", "SELECT pg_advisory_lock(1); SELECT 1 / 0", "SELECT pg_advisory_unlock_all()"),
        ("held cursors", "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "CLOSE c"),
        ("LISTEN", "LISTEN x", "UNLISTEN x"),
        ("PREPARE", "PREPARE p AS SELECT 1", "DEALLOCATE p"),
        ("SET SESSION AUTHORIZATION", "SET SESSION AUTHORIZATION app", "DISCARD ALL"),
        ("superuser settings", "SET session_replication_role = replica", "RESET ALL"),
    ]:
        server(a, f"SELECT run('{create}')")
        equal(server.pins, [reason])
        server(a, remove)
        equal(server.pins, [])
    for reason, create in [
        ("a random seed", "SELECT setseed(0)"),
        ("a random seed", "BEGIN; SET LOCAL seed = 0; ROLLBACK"),
        ("LOAD", "LOAD 'plpgsql'"),
        ("the module dblink", "SELECT dblink_connect('invalid')"),
        # The server does not announce a function that is SECURITY DEFINER, as this one is.
        ("the module dblink", "SELECT dblink_connect_u('invalid')"),
    ]:
        server = Server("postgres")
        server(Client(), create)
        server(server.owner, "DISCARD ALL")
        equal(server.pins, [reason])
    equal(one(a, "CREATE TEMP TABLE t ON COMMIT DROP AS SELECT gen_random_bytes(1)"), "")
    equal(one.reports[b"p"], b"\0")
    equal((one(b, "SET temp_buffers = '64MB'"), one.reports[b"p"]), ("", b"\1"))


def sequences(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, "SELECT nextval('plain'), nextval('plain'), nextval('cached')")
    outdated = dict(a.state)
    reads = ["SELECT lastval()", "SELECT currval('plain')", "SELECT nextval('cached')"]
    equal([one(b, text) for text in reads], ["55000", "55000", "1001"])
    equal([two(a, text) for text in reads], ["1", "2", "2"])
    a.state = outdated
    equal([one(a, text) for text in reads], ["1", "2", "2001"])


def statements(one: Server, two: Server, a: Client, b: Client) -> None:
    one(a, parse("s", "SELECT 7"))
    equal(one(a, "EXECUTE s"), "7")
    equal(one(b, "SELECT count(*) FROM pg_prepared_statements"), "0")
    for text in "EXECUTE s", "EXPLAIN EXECUTE s", "CREATE TABLE c AS EXECUTE s", "DEALLOCATE s":
        equal([one(b, text), one(b, f"SELECT run('{text}')")], ["26000"] * 2)
    equal(one(b, execute("s")), "7")
    equal((one(b, "PREPARE s AS SELECT 8; EXECUTE s"), one.reports[b"d"]), ("8", b"s"))


def process_ids(one: Server, two: Server, a: Client, b: Client) -> None:
    def sleep(client: Client) -> None:
        one.send(client, "SELECT pg_sleep(600)")
        until(
            "the statement runs",
            lambda: administer("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1",
        )

    listener = Client()
    two(listener, "LISTEN x; NOTIFY x")
    one(b, "NOTIFY x, 'b'")
    # The next notification can replace this one's entry in the table of senders.
    until("the second notification has arrived", lambda: two(listener, "") == "" and len(two.senders) == 2)
    one(a, "SELECT pg_notify('x', 'a')")
    until("the third notification has arrived", lambda: two(listener, "") == "" and len(two.senders) == 3)
    equal(two.senders, [listener.id, b.id, a.id])
    equal(administer(f"SELECT pg_terminate_backend({a.id}, 300000)"), "t")
    sleep(b)
    equal(administer(f"SELECT pg_terminate_backend({a.id})"), "t")
    equal(Server("other")(Client(), f"SELECT pg_cancel_backend({b.id})"), "42501")
    equal(two(listener, f"SET jit_above_cost = 0; SELECT pg_cancel_backend({b.id})"), "t")
    equal(one.receive(), "57014")
    equal(Server()(a, "SELECT 1"), "57P01 closed")
    sleep(b)
    equal((administer(f"SELECT pg_terminate_backend({b.id})"), one.receive()), ("t", "57P01 closed"))


def defaults(one: Server, two: Server, a: Client, b: Client) -> None:
    read = "RESET ALL; SELECT concat_ws(',', hour(), current_setting('app.x', true))"
    a.state[b"i"] = one.reports[b"i"]
    administer("ALTER ROLE app SET timezone = 9; ALTER ROLE app SET app.x = 1")
    changed = Server()
    b.state[b"i"] = changed.reports[b"i"]
    administer("ALTER ROLE app RESET ALL")
    equal([changed(a, read), two(b, read)], ["0", "15,1"])


def failed_changes(one: Server, two: Server, a: Client, b: Client) -> None:
    insert = "INSERT INTO written VALUES (1)"
    for state, error in (b"srole\0postgres\0", "42501"), (b"slog_statement\0all\0", "42501"), (b"sx", "08P01"):
        a.state[b"s"] = state
        equal(Server()(a, insert), error + " closed")
    for server, text in (one, "BEGIN"), (two, "LISTEN x"):
        server(b, text)
        equal(server(Client(), insert), "08P01 closed")
    equal(administer("SELECT count(*) FROM written"), "0")


TESTS = [
    settings, plans, local_settings_keep_plans, relative_times, planner_settings, immutable_sequence_value,
    variable_types, types_of_roles, procedures, recursion, remote_sessions, local_syntax, late_signal, pins, sequences,
    statements, idle_timeout, process_ids, defaults, failed_changes
]  # fmt: skip


def main() -> None:
    library, *directories = [Path(argument).resolve() for argument in sys.argv[1:]]
    installed = sorted(path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    if not directories and not installed:
        sys.exit("PostgreSQL is not installed. Run Tests/install-dependencies.sh.")
    for programs in directories or installed[:1]:
        with scratch_directory():
            initialize(programs, library)
            with running(programs):
                equal(administer(SCHEMA), "")
                for test in TESTS:
                    test(Server(), Server(), Client("a"), Client("b"))
                    print(f"ok {test.__name__} on {programs}")


if __name__ == "__main__":
    main()
