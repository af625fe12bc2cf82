"""Random requests that change and read the state of a session.

A *kind* of state has statements that change it and statements that show it. A *carrier* is a way to run such a change,
mostly without naming it in the request. The grammar combines every kind with every carrier.

The answers must depend only on the client's own requests. All advisory locks are therefore shared, each client has a
sequence of its own, and no statement reads the rows that another one writes.
"""

import random
import struct
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from proxy_wire import SYNC, Request, arguments, message, parse, pipeline, query, run

CLIENTS = 8
SET_CONFIG_OID = 2078


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


class Change(NamedTuple):
    statement: str
    name: str = ""  # The setting, if the statement sets one.
    value: str = ""


def setting(name: str, *values: str) -> tuple[Change, ...]:
    return (*(Change(f"SET {name} = {quoted(one)}", name, one) for one in values), Change(f"RESET {name}"))


def statements(*texts: str) -> tuple[Change, ...]:
    return tuple(map(Change, texts))


def show(*names: str) -> str:
    # The kind `unset` distinguishes NULL from an empty text.
    return "SELECT " + ", ".join(f"coalesce(current_setting('{name}', true), '')" for name in names)


def cached(name: str, source: str) -> str:
    """A table and a function whose plans contain the value that `source` had when they were made."""
    return f"""
    CREATE FUNCTION {name}() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN coalesce({source}, ''); END $$;
    CREATE TABLE {name}_rows AS SELECT unnest('{{t1,t2}}'::text[]) AS tenant;
    ALTER TABLE {name}_rows ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE POLICY own ON {name}_rows USING (tenant = {name}());
    CREATE FUNCTION {name}_inside() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN public.{name}(); END $$;"""


@dataclass(frozen=True)
class Kind:
    changes: tuple[Change, ...] = ()
    reads: tuple[str, ...] = ()
    schema: str = ""
    pins: bool = False
    # PostgreSQL may or may not keep a plan when its own session changes such a setting, so DISCARD PLANS follows.
    affects_plans: bool = False


MIDNIGHT = "extract(epoch FROM '01/02/2026'::timestamptz)"
KINDS = {
    "settings": Kind(
        setting("work_mem", "1MB", "2500kB")
        + setting("search_path", "hidden", "public")
        + setting("application_name", "first", "second", "")[:-1]
        + setting("random_page_cost", "1.25")
        + setting("IntervalStyle", "iso_8601")
        + setting("client_min_messages", "error")
        + setting("default_transaction_isolation", "repeatable read")
        + setting("default_transaction_read_only", "on", "off", "false", "no")
        + statements("SET LOCAL work_mem = '9MB'", "SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE"),
        (
            show("work_mem", "search_path", "application_name", "random_page_cost", "client_min_messages"),
            show("transaction_isolation", "transaction_read_only") + ", interval '1 day'",
            "SELECT * FROM notes",
        ),
        "CREATE SCHEMA hidden; CREATE TABLE hidden.notes (n text); GRANT USAGE ON SCHEMA hidden TO PUBLIC",
    ),
    "custom": Kind(
        setting("app.tenant", "t1", "t2", "it's ä \\ \n", "")
        + setting("App.Deep.Name", "1", "x" * 3000)
        + statements("SET LOCAL app.tenant = 'local'", "SET /* request 7 */ app.tenant = 't2'"),
        (show("app.tenant", "app.deep.name"), "TABLE public.tenant_rows"),
        """CREATE TABLE tenant_rows AS SELECT unnest('{t1,t2}'::text[]) AS tenant;
        ALTER TABLE tenant_rows ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY own ON tenant_rows USING (tenant = current_setting('app.tenant', true))""",
    ),
    "unset": Kind(reads=tuple(f"SELECT current_setting('app.{one}', true) IS NULL" for one in ("tenant", "guest"))),
    "roles": Kind(
        setting("role", "t1", "t2", "none") + statements("SET LOCAL ROLE t2"),
        ("SELECT current_user, session_user", "TABLE public.role_rows"),
        """CREATE TABLE role_rows AS SELECT unnest('{t1,t2}'::text[]) AS tenant;
        ALTER TABLE role_rows ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON role_rows USING (tenant = current_user)""",
    ),
    "extension_settings": Kind(
        statements("SELECT public.set_limit(0.5)", "SELECT public.set_limit(0.125)"),
        ("SELECT public.show_limit()",),
        "CREATE EXTENSION pg_trgm",
    ),
    "plans": Kind(
        setting("TimeZone", "Asia/Tokyo", "America/New_York")
        + setting("DateStyle", "ISO, DMY")
        + setting("app.owner", "t1", "t2"),
        (f"SELECT {MIDNIGHT}", "SELECT public.midnight(), public.owner_inside()", "TABLE public.owner_rows"),
        cached("owner", "current_setting('app.owner', true)")
        + f"CREATE FUNCTION midnight() RETURNS numeric LANGUAGE plpgsql AS $$ BEGIN RETURN {MIDNIGHT}; END $$",
        affects_plans=True,
    ),
    # `Script.local` uses these objects, always after the same settings for the transaction.
    "local_plans": Kind(schema=cached("guest", "current_setting('app.guest', true)") + cached("actor", "current_user")),
    "resets": Kind(statements("RESET ALL", "DISCARD ALL", "RESET application_name"), affects_plans=True),
    "deallocations": Kind(statements("DEALLOCATE ALL")),
    "sequences": Kind(
        reads=(
            "SELECT setval('public.counter{slot}', {n}), nextval('public.counter{slot}')",
            "SELECT currval('public.counter{slot}')",
            "SELECT currval('public.counter{n}')",
            "TABLE public.latest",
            "DISCARD SEQUENCES",
        ),
        schema="".join(f"CREATE SEQUENCE counter{slot} MINVALUE 0;" for slot in range(CLIENTS))
        + "CREATE VIEW latest AS SELECT lastval()",
    ),
    "temporary": Kind(
        statements(
            "CREATE TEMP TABLE scratch AS SELECT 1 AS temporary",
            "CREATE TEMP VIEW scratch AS SELECT true AS viewed",
            "CREATE TEMP TABLE brief (n int) ON COMMIT DROP",
            "CREATE FUNCTION pg_temp.mine() RETURNS int LANGUAGE sql AS 'SELECT 1'",
            "DROP TABLE scratch",
            "DISCARD TEMP",
        ),
        ("SELECT * FROM scratch", "SELECT to_regprocedure('pg_temp.mine()') IS NULL"),
        pins=True,
    ),
    "locks": Kind(
        statements(
            "SELECT pg_advisory_lock_shared(42)",
            "SELECT pg_try_advisory_lock_shared(4, 2)",
            "SELECT pg_advisory_unlock_all()",
        ),
        (
            "SELECT pg_advisory_unlock_shared(42), pg_advisory_unlock_shared(4, 2)",
            "SELECT pg_advisory_xact_lock_shared(7)",
        ),
        pins=True,
    ),
    "listeners": Kind(
        statements("LISTEN news", "NOTIFY news, 'hello'", "UNLISTEN *"), ("SELECT pg_listening_channels()",), pins=True
    ),
    "prepared": Kind(
        statements("PREPARE mine AS SELECT 1", "PREPARE mine AS SELECT 2", "DEALLOCATE mine"),
        ("DO $$ BEGIN EXECUTE 'EXECUTE mine'; END $$",),
        pins=True,
    ),
    "cursors": Kind(
        statements("DECLARE kept CURSOR WITH HOLD FOR SELECT generate_series(1, 9)", "CLOSE kept"),
        ("SELECT name FROM pg_cursors WHERE is_holdable", "MOVE kept"),
        pins=True,
    ),
    # A session without a seed draws a number that is not in the table.
    "seed": Kind(
        (Change("SELECT setseed(0.5)"), Change("SET seed = 0.5", "seed", "0.5")),
        ("SELECT (SELECT n FROM public.draws WHERE x = drawn) FROM random() drawn",),
        "SELECT setseed(0.5); CREATE TABLE draws AS SELECT n, random() AS x FROM generate_series(1, 100) n",
        pins=True,
    ),
}


class Carrier(NamedTuple):
    """Templates in which {id} is a row of the table `changes`. Those in `for_settings` need a name and a value."""

    general: tuple[str, ...] = ()
    for_settings: tuple[str, ...] = ()
    schema: str = ""


CARRIERS = {
    "statement": Carrier(("{statement}",), ("SELECT set_config({name}, {value}, false)",)),
    "computed": Carrier(
        ("DO $do$ BEGIN EXECUTE reverse({reversed}); END $do$",),
        (
            "SELECT set_config(name, value, false) FROM public.changes WHERE id = {id}",
            "SELECT set_config(name, value, true) FROM public.changes WHERE id = {id}",
            "WITH s (k, v) AS (VALUES ({name}, {value})) SELECT set_config(k, v, false) FROM s",
        ),
    ),
    "function": Carrier(("SELECT public.apply({id})",)),
    "nested": Carrier(
        ("SELECT public.scoped({id})", "SELECT public.undone({id})", "CALL public.committed({id})"),
        ("SELECT public.put({name}, {value})",),
        """CREATE FUNCTION scoped(int) RETURNS int LANGUAGE sql SET work_mem = '3MB' AS 'SELECT public.apply($1)';
        CREATE FUNCTION undone(int) RETURNS void LANGUAGE plpgsql
          AS 'BEGIN PERFORM public.apply($1) / 0; EXCEPTION WHEN division_by_zero THEN END';
        CREATE PROCEDURE committed(int) LANGUAGE plpgsql
          AS 'BEGIN PERFORM public.apply($1); COMMIT; RAISE division_by_zero; END';
        CREATE FUNCTION put(k text, v text) RETURNS text RETURN set_config(k, v, false)""",
    ),
    "failure": Carrier(("SELECT public.apply({id}) / 0",)),
    "trigger": Carrier(
        ("INSERT INTO public.at_once VALUES ({id})", "INSERT INTO public.at_commit VALUES ({id})"),
        schema="""CREATE TABLE at_once (id int); CREATE TABLE at_commit (id int);
        CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN PERFORM public.apply(NEW.id); RETURN NULL; END';
        CREATE TRIGGER fire BEFORE INSERT ON at_once FOR EACH ROW EXECUTE FUNCTION fire();
        CREATE CONSTRAINT TRIGGER fire AFTER INSERT ON at_commit INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION fire()""",
    ),
    "view": Carrier(
        ("SELECT * FROM public.applied WHERE id = {id}",),
        ("SELECT * FROM public.configured WHERE id = {id}",),
        """CREATE VIEW applied AS SELECT id, apply(id) FROM changes;
        CREATE VIEW configured AS SELECT id, set_config(name, value, false) FROM changes""",
    ),
    "rule": Carrier(
        ("INSERT INTO public.ruled VALUES ({id})",),
        ("INSERT INTO public.pairs VALUES ({name}, {value})",),
        """CREATE TABLE ruled (id int); CREATE RULE r AS ON INSERT TO ruled DO INSTEAD SELECT apply(NEW.id);
        CREATE TABLE pairs (k text, v text);
        CREATE RULE r AS ON INSERT TO pairs DO INSTEAD SELECT set_config(NEW.k, NEW.v, false)""",
    ),
    "extension": Carrier(
        ("SELECT * FROM public.crosstab('SELECT 1, 1, public.apply({id})') AS (a int, b int)",),
        schema="CREATE EXTENSION tablefunc",
    ),
    # `Script.step` and `Script.batch` call set_config with bound parameters and with a FunctionCall message.
    "protocol": Carrier(),
}
EVERYTHING = (*KINDS, *CARRIERS)
SCHEMA = """
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO PUBLIC;
CREATE TABLE notes AS SELECT generate_series(1, 3) AS n; CREATE TABLE shape AS SELECT 1 AS a;
CREATE TABLE changes (id int, statement text, name text, value text);
CREATE FUNCTION apply(int) RETURNS int LANGUAGE plpgsql
  AS 'BEGIN EXECUTE (SELECT statement FROM public.changes WHERE id = $1); RETURN 1; END'
"""
STATELESS = ("SELECT * FROM public.shape", "COPY public.notes TO STDOUT", "SELECT 1 / 0", "syntax error", "")
RELEASE = "ROLLBACK; CLOSE ALL; UNLISTEN *; DISCARD TEMP; SELECT pg_advisory_unlock_all(); DEALLOCATE ALL"


class Grammar:
    """A selection of kinds and carriers."""

    def __init__(self, names: Iterable[str] = EVERYTHING) -> None:
        self.names = set(names)
        self.kinds = [kind for name, kind in KINDS.items() if name in self.names]
        carriers = [carrier for name, carrier in CARRIERS.items() if name in self.names]
        self.reads = [text for kind in self.kinds for text in kind.reads]
        self.changes = [change for kind in self.kinds for change in kind.changes]
        self.forms: dict[Change, list[str]] = {}
        rows = []
        for number, change in enumerate(self.changes):
            words = {"id": number, "statement": change.statement, "reversed": quoted(change.statement[::-1])}
            words |= {"name": quoted(change.name), "value": quoted(change.value)}
            templates = [text for one in carriers for text in one.general + one.for_settings * bool(change.name)]
            self.forms[change] = [text.format(**words) for text in templates]
            rows.append(f"INSERT INTO changes VALUES ({number}, {', '.join(map(quoted, change))})")
        self.schema = ";".join([SCHEMA, *rows, *(one.schema for one in (*self.kinds, *carriers))])


class Script:
    """The requests of one client. Unless it may pin, each leaves no transaction and only state that can move."""

    def __init__(self, grammar: Grammar, seed: str, slot: int, may_pin: bool) -> None:
        self.grammar, self.random, self.slot, self.may_pin = grammar, random.Random(seed), slot, may_pin
        self.pick = self.random.choice
        self.parsed: set[str] = set()
        self.tenant = self.pick(["t1", "t2"])
        # Each client uses few of the kinds that pin, because one pin would hide that the proxy has missed another.
        pinning = [kind for kind in grammar.kinds if kind.pins and may_pin]
        pinning = self.random.sample(pinning, min(len(pinning), self.pick([1, 1, 2])))
        self.may_seed = KINDS["seed"] in pinning
        kinds = [kind for kind in grammar.kinds if not kind.pins] + pinning * 4
        self.changes = [one for kind in kinds if not kind.affects_plans for one in kind.changes]
        # Most clients keep their prepared statements, so that few of their requests fail.
        if self.random.random() < 0.7:
            self.changes = [one for one in self.changes if one not in KINDS["deallocations"].changes]
        self.profile = [one for kind in kinds if kind.affects_plans for one in kind.changes]
        self.settings = [one for one in self.changes if one.name and "protocol" in grammar.names]
        self.reads = grammar.reads + [text for kind in pinning * 4 for text in kind.reads]

    def opening(self) -> list[Request]:
        """Some clients keep the defaults, and so differ from each other only in what they do later."""
        return [query(self.change(self.profile)) for _ in range(self.pick([0, 2, 4]) if self.profile else 0)]

    def change(self, changes: list[Change]) -> str:
        forms = self.grammar.forms[self.pick(changes)]
        return forms[0] if self.random.random() < 0.2 else self.pick(forms)

    def filled(self, text: str) -> str:
        return text.format(slot=self.slot, n=self.random.randrange(CLIENTS))

    def statement(self) -> str:
        draw = self.random.random()
        if draw < 0.35 and self.changes:
            return self.change(self.changes)
        if draw > 0.9 and self.may_pin:
            return self.pick(["BEGIN", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s"])
        return self.pick(STATELESS) if 0.8 < draw < 0.9 else self.filled(self.pick(self.reads))

    def step(self, may_be_aborted: bool) -> bytes:
        name, draw = self.pick("abc"), self.random.randrange(12)
        if draw < 2:
            return message("C", b"S", name) * draw + parse(name, self.statement())
        if draw == 2 or name not in self.parsed:
            self.parsed.add(name)
            return message("C", b"S", name) + parse(name, self.statement()) + run(name)
        # In an aborted transaction, the proxy cannot prepare a statement in order to describe it.
        if draw == 3 and not may_be_aborted:
            return message("D", b"S", name)
        if draw < 7:
            return run(name, rows=self.pick([0, 0, 1]))
        if draw == 7 and self.settings:
            return parse("", "SELECT set_config($1, $2, false)") + run("", *self.pick(self.settings)[1:])
        return parse("", self.statement()) + run("")

    def batch(self, may_be_aborted: bool) -> Request:
        draw = self.random.randrange(40)
        if draw == 0:
            # Only queries are executed in this way, because a ROLLBACK would end the server process.
            return query(self.pick(["EXECUTE mine", "EXECUTE s0", "EXECUTE s2", "DEALLOCATE a"]))
        if draw == 1 and self.settings:
            values = arguments(*self.pick(self.settings)[1:], "false")
            return Request(message("F", struct.pack("!i", SET_CONFIG_OID), values))
        if draw < 24:
            return query("; ".join(self.statement() for _ in range(self.pick([1, 1, 1, 2]))))
        return Request(b"".join(self.step(may_be_aborted) for _ in range(self.pick([1, 1, 2, 3]))) + SYNC)

    def named(self, name: str, text: str, before: bytes = b"") -> Request:
        """Runs a statement that all clients prepare under one name, as the drivers of one application do."""
        execution = Request(before + run(name) + SYNC)
        if name in self.parsed and self.random.random() < 0.8:
            return execution
        self.parsed.add(name)
        return pipeline(Request(parse(name, text) + SYNC), execution)

    def local(self) -> Request:
        name, source = self.pick([("guest", "app.guest"), ("actor", "role")])
        enter = f"SELECT set_config('{source}', '{self.tenant}', true)"
        if self.random.random() < 0.5:
            return query(f"{enter}; SELECT public.{name}_inside()")
        return self.named(name, f"TABLE public.{name}_rows", parse("", enter) + run(""))

    def request(self, is_alone: bool = True) -> Request:
        draw = self.random.randrange(100)
        if draw < 2 and self.profile:
            return pipeline(query("ROLLBACK"), query(self.change(self.profile)), query("DISCARD PLANS"))
        if draw < 8 and self.may_pin:
            self.parsed.clear()
            return query(RELEASE)
        # A COPY waits for the client, which could itself be waiting for the answer to another client.
        if draw == 8 and is_alone:
            return Request(parse("", "COPY public.notes FROM STDIN WHERE false") + run("") + SYNC)
        if 8 < draw < 14 and "local_plans" in self.grammar.names:
            return self.local()
        if 14 <= draw < 30:
            number = self.random.randrange(len(self.grammar.reads))
            return self.named(f"s{number}", self.filled(self.grammar.reads[number]))
        if 30 <= draw < 35:
            undone = [query("SAVEPOINT s"), self.batch(True), query("ROLLBACK TO s")] * self.pick([0, 1])
            return pipeline(query("BEGIN"), self.batch(True), *undone, query(self.pick(["COMMIT", "ROLLBACK"])))
        return pipeline(*(self.batch(self.may_pin) for _ in range(self.pick([2, 3]) if draw >= 90 else 1)))
