"""Connections to all engines with the drivers that applications use, and the queries that read the modelled state."""

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import psycopg
import pymysql
from history import PREPARED, State
from support.sessions import Refusal, SocketSession

__all__ = ["Refusal"]
USER, PASSWORD, DATABASE = "app", "app-password", "shop"
CONNECT_SECONDS = 60
# A table of this many rows of 1 KiB makes every operation work on a large database.
BALLAST_ROWS = int(os.environ.get("BOREALIS_MEBIBYTES", 0)) * 1024
# The errors with which MySQL and MariaDB refuse a statement before it has an effect.
MYSQL_REFUSALS = (1044, 1142, 1227, 1235, 1290, 1674, 1792)


@dataclass(frozen=True)
class Target:
    """An address and an account. The address of a SQLite cluster is its directory."""

    engine: str
    address: str
    authority: str = ""
    endpoint: str = "cluster"
    user: str = USER
    password: str = PASSWORD

    @property
    def is_mysql(self) -> bool:
        return self.engine in ("mysql", "mariadb")

    def __str__(self) -> str:
        return f"{self.endpoint} at {self.address}"


class ServerSession:
    """A connection that verifies the server's certificate. Every error becomes a `Refusal`."""

    def __init__(self, target: Target, database: str) -> None:
        host, port = target.address.rsplit(":", 1)
        login: dict[str, Any] = {"host": host, "port": int(port), "user": target.user, "password": target.password}
        login |= {"autocommit": True, "connect_timeout": CONNECT_SECONDS}
        try:
            if target.is_mysql:
                tls = {"ssl_ca": target.authority, "ssl_verify_cert": True}
                self.connection: Any = pymysql.connect(**login, **tls, database=database or None)
            else:
                tls = {"sslmode": "verify-ca", "sslrootcert": target.authority}
                self.connection = psycopg.connect(**login, **tls, dbname=database or "postgres", prepare_threshold=None)
        except (psycopg.Error, pymysql.Error, OSError) as error:
            raise Refusal(f"{target}: {error}", True) from None

    def run(self, statement: str) -> list[list[str]]:
        try:
            with self.connection.cursor() as cursor:
                cursor.execute(statement)
                rows = cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            is_known = (error.sqlstate or "08")[:2] not in ("08", "53", "57", "58", "XX")
            raise Refusal(f"{statement}: {error}", is_known) from None
        except (pymysql.Error, OSError) as error:
            raise Refusal(f"{statement}: {error}", bool(error.args) and error.args[0] in MYSQL_REFUSALS) from None
        return [[value.decode() if isinstance(value, bytes) else str(value) for value in row] for row in rows]

    def close(self) -> None:
        with contextlib.suppress(pymysql.Error):
            self.connection.close()


Session = ServerSession | SocketSession


@contextlib.contextmanager
def connected(target: Target, database: str = DATABASE) -> Iterator[Session]:
    if target.engine == "sqlite":
        session: Session = SocketSession(SimpleNamespace(directory=target.address), target.endpoint)
    else:
        session = ServerSession(target, database)
    try:
        yield session
    finally:
        with contextlib.suppress(OSError):
            session.close()


def query(target: Target, *statements: str, database: str = DATABASE) -> list[list[str]]:
    """Returns the rows of the last statement."""
    with connected(target, database) as session:
        return [session.run(statement) for statement in statements][-1]


def is_admitted(target: Target) -> bool:
    try:
        return query(target, "SELECT 1") == [["1"]]
    except Refusal:
        return False


def create_schema(master: Target, has_tokens: bool) -> None:
    """Creates the application's account and table, a guest whom operations lock out, and two users for IAM tokens."""
    ledger = "CREATE TABLE ledger (n BIGINT, part INT, PRIMARY KEY (n, part))"
    if master.engine == "sqlite":
        query(master, ledger, *ballast(master))
        return
    if master.is_mysql:
        statements = [f"CREATE DATABASE IF NOT EXISTS {DATABASE}"]
        statements += [f"CREATE USER {user} IDENTIFIED BY '{PASSWORD}'" for user in (USER, "guest")]
        statements += [f"GRANT SELECT, CREATE USER ON *.* TO {USER}", f"GRANT SELECT ON {DATABASE}.* TO guest"]
        statements += [f"GRANT SELECT, INSERT, UPDATE, CREATE, ALTER, DROP ON {DATABASE}.* TO {USER} WITH GRANT OPTION"]
        statements += [f"GRANT XA_RECOVER_ADMIN ON *.* TO {USER}"] * (master.engine == "mysql")
        for user in ("reports", "payroll") * has_tokens:
            statements += [f"CREATE USER {user} IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'"]
            statements += [f"GRANT SELECT ON {DATABASE}.* TO {user}"]
        query(master, *statements, database="")
    else:
        if not query(master, f"SELECT 1 FROM pg_database WHERE datname = '{DATABASE}'", database=""):
            query(master, f"CREATE DATABASE {DATABASE}", database="")
        statements = [
            f"CREATE USER {USER} CREATEROLE PASSWORD '{PASSWORD}'",
            f"CREATE USER guest PASSWORD '{PASSWORD}'",
        ]
        statements += [f"CREATE USER {user} IN ROLE rds_iam" for user in ("reports", "payroll") * has_tokens]
        statements += [f"REVOKE CONNECT ON DATABASE {DATABASE} FROM PUBLIC", f"GRANT ALL ON SCHEMA public TO {USER}"]
        statements += [f"GRANT CONNECT ON DATABASE {DATABASE} TO {USER}, guest{', rds_iam' * has_tokens}"]
        query(master, *statements)
    query(Target(master.engine, master.address, master.authority), ledger, *ballast(master))


def ballast(target: Target) -> list[str]:
    """The statements that load the large table, 4 MiB at a time."""
    if not BALLAST_ROWS:
        return []
    numbers = "WITH RECURSIVE d(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 63)"
    text = "hex(randomblob(480))" if target.engine == "sqlite" else "repeat(md5(concat(a.i, '-', b.i)), 30)"
    rows = "INSERT INTO ballast " + numbers + " SELECT {} + 64 * a.i + b.i, " + text + " FROM d AS a, d AS b"
    inserts = [rows.format(first) for first in range(0, BALLAST_ROWS, 4096)]
    return ["CREATE TABLE ballast (n BIGINT PRIMARY KEY, pad TEXT)", *inserts]


ROWS = "SELECT 'row', n, count(*) FROM ledger GROUP BY n"
# Each query returns the two words of a key, and its value.
CATALOG = {
    "sqlite": ["SELECT 'table', name, (SELECT count(*) FROM pragma_table_info(m.name)) FROM sqlite_master m"
               " WHERE type = 'table' AND name GLOB 't[0-9]*'"],
    "postgresql": [
        "SELECT 'table', relname, relnatts FROM pg_class WHERE relname ~ '^t[0-9]+$'",
        "SELECT 'index', relname, indisvalid::int FROM pg_index JOIN pg_class c ON c.oid = indexrelid"
        " WHERE relname ~ '^i[0-9]+$'",
        "SELECT 'role', rolname, has_table_privilege(oid, 'ledger', 'SELECT')::int FROM pg_roles"
        " WHERE rolname ~ '^r[0-9]+$'",
        f"SELECT 'guest', 'connects', has_database_privilege('guest', '{DATABASE}', 'CONNECT')::int",
        "SELECT 'guest', 'setting', setconfig[1] FROM pg_db_role_setting WHERE setrole = 'guest'::regrole",
    ],
    "mysql": [
        "SELECT 'table', table_name, count(*) FROM information_schema.columns"
        f" WHERE table_schema = '{DATABASE}' AND table_name REGEXP '^t[0-9]+$' GROUP BY table_name",
        "SELECT 'role', user, user IN (SELECT user FROM mysql.tables_priv) FROM mysql.user"
        " WHERE user REGEXP '^r[0-9]+$'",
        "SELECT 'guest', 'connects', count(*) FROM mysql.db WHERE user = 'guest'",
    ],
}  # fmt: skip


def read_state(target: Target, is_reader: bool = False) -> State:
    """Reads everything that the clients write. Only the writer lists the transactions that are prepared."""
    with connected(target) as session:
        return state_in(session, target, is_reader)


def state_in(session: Any, target: Target, is_reader: bool = False) -> State:
    state: State = {}
    if target.engine != "sqlite" and not is_reader:
        listing = "XA RECOVER" if target.is_mysql else "SELECT gid FROM pg_prepared_xacts"
        state |= {f"row {row[-1]}": PREPARED for row in session.run(listing)}
    for statement in (ROWS, *CATALOG["mysql" if target.is_mysql else target.engine]):
        state |= {f"{kind} {name}": value for kind, name, value in session.run(statement)}
    if BALLAST_ROWS:
        state["ballast totals"] = " ".join(session.run("SELECT sum(n), sum(length(pad)) FROM ballast")[0])
    for table in [key.split()[1] for key in state if key.startswith("table ")]:
        state |= {f"cells {table}": " ".join(row) for row in session.run(f"SELECT * FROM {table}")}
    return state
