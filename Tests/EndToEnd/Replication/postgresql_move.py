"""What the tests of a move share: the commands of the PostgreSQL guide, a source like RDS, and its clients."""

import contextlib
import os
import re
import shlex
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import psycopg
from support import ROOT
from support.checks import expect
from support.ledger import StreamLedger
from support.login import Login
from support.outside_postgresql import OutsidePostgreSQL
from support.waiting import TIMEOUT

PAGE: Path = ROOT / "Documentation/Guides/PostgreSQLMigration.md"
# The guide must quote this password for the subscription.
SOURCE_PASSWORD: str = "the source's \\password"
APP_PASSWORD: str = "app-password"
CHECK, PREPARE, SUBSCRIBE = "1. Check the source", "2. Copy the schema, and publish the tables", "3. Subscribe"
COPY, COMPARE, SWITCH, REMOVAL = "Moving with a dump", "4. Compare", "5. Switch", "6. Remove the replication"
REOPENED: str = "The source is open again"
# A dump changes the order of this table's columns.
REORDERED: str = "the column order of the relation public.private_notes"
SCHEMA: str = r"""
    CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL, pad text);
    CREATE TABLE orders (id bigserial PRIMARY KEY, account int REFERENCES accounts, at timestamptz DEFAULT now());
    CREATE TABLE ledger (n bigint PRIMARY KEY);
    CREATE TABLE "odd ""name"" 100%" (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, f float8, b bytea, j json,
        span interval, twice int GENERATED ALWAYS AS (id * 2) STORED, word citext);
    INSERT INTO "odd ""name"" 100%" (f, b, j, span, word)
        VALUES (0.1 + 1e-15, '\x00ff', '{"a":  1}', '-1 day', 'Größe');
    CREATE TABLE words (word text PRIMARY KEY) PARTITION BY RANGE (word);
    CREATE TABLE words_1 PARTITION OF words FOR VALUES FROM ('a') TO ('M');
    CREATE TABLE words_2 PARTITION OF words FOR VALUES FROM ('M') TO (MAXVALUE);
    INSERT INTO words VALUES ('Apple'), ('tea');
    CREATE TABLE notes (line text);
    ALTER TABLE notes REPLICA IDENTITY FULL;
    CREATE TABLE private_notes (id int PRIMARY KEY) INHERITS (notes);
    ALTER TABLE notes ADD later int;
    INSERT INTO private_notes VALUES ('hidden', 1, 2);
    ALTER TABLE private_notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM orders"""
TRANSACTION: str = r"""
    \set account random(1, :accounts)
    BEGIN;
    UPDATE accounts SET balance = balance + 1 WHERE id = :account;
    INSERT INTO orders (account) VALUES (:account) RETURNING id AS newest \gset
    DELETE FROM orders WHERE id = :newest - 1000;
    COMMIT;
"""


def connection(login: Login) -> str:
    return f"host={login.host} port={login.port} user={login.user} dbname={login.database}"


def connect(login: Login) -> psycopg.Connection:
    """A session whose statements form a transaction."""
    return psycopg.connect(connection(login), password=login.password)


def as_app(login: Login) -> Login:
    return replace(login, user="app", password=APP_PASSWORD, database="shop")


def set_password(target: Login) -> None:
    target.sql(f"ALTER ROLE app PASSWORD '{APP_PASSWORD}'")


@contextlib.contextmanager
def plain_source(mebibytes: int, programs: str = "", host: str = "127.0.0.1") -> Iterator[tuple[Login, Login]]:
    """Yields the master user and the superuser of a plain server with the database `shop` and the roles of RDS."""
    with OutsidePostgreSQL(programs=programs) as server:
        if host != server.login.host:
            server.sql(f"ALTER SYSTEM SET listen_addresses = '{server.login.host}, {host}'")
            with (server.path / "data/pg_hba.conf").open("a") as rules:
                rules.write("host all all samenet scram-sha-256\n")
            server.stop("fast")
            server.start()
            server.login = replace(server.login, host=host)
        password = SOURCE_PASSWORD.replace("'", "''")
        server.sql(f"""
            CREATE ROLE rdsadmin SUPERUSER LOGIN PASSWORD '{server.login.password}';
            CREATE ROLE rds_superuser IN ROLE pg_monitor, pg_signal_backend;
            CREATE ROLE master LOGIN CREATEDB CREATEROLE REPLICATION BYPASSRLS PASSWORD '{password}'
                IN ROLE rds_superuser;
            CREATE ROLE app LOGIN PASSWORD '{APP_PASSWORD}' ROLE master""")
        server.sql("CREATE DATABASE shop OWNER master TEMPLATE template0 LOCALE 'en_US.UTF-8'")
        master = replace(server.login, user="master", password=SOURCE_PASSWORD, database="shop")
        master.sql("CREATE EXTENSION citext; GRANT CREATE ON SCHEMA public TO app")
        server.sql("ALTER SYSTEM SET DateStyle = 'German, DMY'")
        server.sql("SELECT pg_reload_conf(); ALTER DATABASE shop SET TimeZone = 'Asia/Tokyo'")
        as_app(master).sql(SCHEMA)
        for first in range(0, mebibytes * 1024, 65536):
            numbers = f"generate_series({first + 1}, {min(first + 65536, mebibytes * 1024)})"
            master.sql(f"INSERT INTO accounts SELECT n, 0, repeat(md5(n::text), 30) FROM {numbers} n")
        yield master, replace(server.login, database="shop")


class Guide:
    """Runs the commands under the guide's headings in a shell. Only the addresses and the passwords are the test's.

    `accepted` has the names that each `borealis cutover` accepts.
    """

    def __init__(self, binary: str, work: Path, environment: dict[str, str] | None = None) -> None:
        self.work, self.variables, self.password = work, "", ""
        self.accepted: list[str] = [REORDERED]
        self.environment: dict[str, str] = dict(environment or {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"})
        self.environment |= {"PATH": f"{Path(binary).parent}:{self.environment['PATH']}", "HOME": str(work)}
        self.environment["PGPASSFILE"] = str(work / "pgpass")

    def name(self, source: Login, target: Login) -> None:
        """Takes the place of the section "Naming the two databases"."""
        self.source, self.target, self.password = connection(source), connection(target), source.password
        values = {"SOURCE": self.source, "TARGET": self.target}
        shown = re.findall(r"(?m)^(\w+)=", self.commands("Naming the two databases"))
        self.variables = "".join(f"{name}={shlex.quote(values[name])}\n" for name in shown)
        lines = [f"{one.host}:{one.port}:*:{one.user}:{one.password}\n" for one in (source, target)]
        (self.work / "pgpass").touch(0o600)
        (self.work / "pgpass").write_text("".join(lines).replace("\\", "\\\\"))

    @staticmethod
    def commands(heading: str) -> str:
        section = re.search(rf"(?ms)^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", PAGE.read_text())
        blocks = re.findall(r"(?ms)^```sh\n(.*?)^```$", section[1] if section else "")
        expect(blocks, f"the guide has no commands under '{heading}'")
        return "".join(blocks)

    def start(self, commands: str) -> subprocess.Popen[str]:
        options = "".join(f" --accept {shlex.quote(name)}" for name in self.accepted)
        commands = re.sub(r"borealis cutover \w+", lambda found: found[0] + options, commands)
        with tempfile.TemporaryFile("w+") as typed:
            print(self.password, file=typed, flush=True)
            typed.seek(0)
            return subprocess.Popen(
                ["bash", "-euo", "pipefail", "-c", self.variables + commands],
                cwd=self.work,
                env=self.environment,
                stdin=typed,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )

    def finish(self, shell: subprocess.Popen[str], code: int = 0) -> str:
        try:
            said = shell.communicate(timeout=TIMEOUT)[0]
        finally:
            shell.kill()
        expect(shell.returncode == code, f"{shell.args[-1]}\nexited with {shell.returncode}:\n{said}")
        expect(not self.password or self.password not in said, f"a password was printed:\n{said}")
        return said

    def run(self, *headings: str, code: int = 0) -> str:
        return "".join(self.finish(self.start(self.commands(heading)), code) for heading in headings)

    def replicate(self, target: Login) -> str:
        """Runs the steps up to the first complete copy."""
        said = self.run(CHECK, PREPARE, SUBSCRIBE)
        set_password(target)
        return said


class Application:
    """Changes random accounts and their orders, and fills the ledger. Its clients reconnect until they are stopped."""

    def __init__(self, login: Login) -> None:
        self.accounts: str = login.sql("SELECT max(id) FROM accounts")
        self.ledger: StreamLedger = StreamLedger(as_app(login), 0.02)
        self.load: subprocess.Popen[str] | None = None
        self.thread: threading.Thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def __enter__(self) -> "Application":
        self.ledger.measure_pause()
        return self

    def __exit__(self, *_: object) -> None:
        self.ledger.end(TIMEOUT)
        while self.thread.is_alive():
            if self.load:
                self.load.kill()
            self.thread.join(0.1)

    def work(self) -> None:
        while not self.ledger.is_stopped:
            login = self.ledger.login
            command = ["pgbench", "-n", "-f-", "-c2", "-R200", "-T86400", f"-Daccounts={self.accounts}"]
            environment = {"PATH": os.environ["PATH"], "PGPASSWORD": login.password}
            silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, "stdin": subprocess.PIPE}
            self.load = subprocess.Popen([*command, connection(login)], env=environment, text=True, **silent)
            self.load.communicate(TRANSACTION)
            time.sleep(0.2)

    def move(self, target: Login) -> tuple[float, psycopg.Connection]:
        """Points the clients at `target`. Returns their longest pause, and a snapshot from before their first write."""
        snapshot = connect(target)
        snapshot.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        self.ledger.login = as_app(target)
        pause = self.ledger.measure_pause()
        # A new order needs the advanced sequence.
        newest = snapshot.execute("SELECT max(id) FROM orders").fetchall()[0][0]
        expect(newest, "the load has placed no order")
        target.sees(f"SELECT max(id) > {newest} FROM orders", "t")
        self.ledger.verify(count=len(self.ledger.acknowledged))
        return pause, snapshot


def contents(session: psycopg.Connection) -> dict[str, object]:
    """Returns a digest of each table, computed in another way than the product's, and closes the session."""
    with session:
        session.execute("SET TimeZone = UTC; SET row_security = off")
        tables = (
            "SELECT oid::regclass::text FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
        )
        digest = "SELECT count(*), sum(('x' || left(md5(to_jsonb(t)::text), 15))::bit(60)::bigint) FROM ONLY {} t"
        return {name: session.execute(digest.format(name)).fetchall() for (name,) in session.execute(tables).fetchall()}
