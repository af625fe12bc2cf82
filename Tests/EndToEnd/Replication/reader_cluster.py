"""A MySQL or MariaDB cluster whose readers a test compares with the writer, without the product's own comparison."""

import contextlib
import os
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import pymysql
from support.checks import expect
from support.hosts import Fleet
from support.places import settle, start
from support.sessions import Refusal, login
from support.waiting import TIMEOUT

Rows = list[tuple[Any, ...]]
# The errors with which a server ends a connection or its statement, and the first error number of the client library.
INTERRUPTIONS, CLIENT_ERRORS = (1053, 1317, 1927), range(2000, 3000)


def run(connection: pymysql.Connection, statement: str) -> Rows:
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return list(cursor.fetchall())


def is_lost(error: Exception) -> bool:
    number = error.args[0] if isinstance(error, pymysql.MySQLError) and error.args else 0
    return not number or number in INTERRUPTIONS or number in CLIENT_ERRORS


def answer(connection: pymysql.Connection, statement: str) -> Rows | str:
    """Returns the rows of a query, or its error, which is an answer that a reader must give too."""
    try:
        rows = run(connection, statement)
    except pymysql.MySQLError as error:
        if is_lost(error):
            raise
        return f"error {error.args[0]}"
    if statement.startswith("SHOW CREATE"):
        # The writer also uses up numbers in statements that fail, and that a reader therefore never receives.
        return [(re.sub(r" AUTO_INCREMENT=\d+", "", row[1]),) for row in rows]
    return rows


class Cluster:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet, self.engine = fleet, fleet.engine
        self.place = start(fleet.place("main"), "--engine", fleet.engine, "--replication", "single")

    def connect(self, name: str = "cluster") -> pymysql.Connection:
        """Makes one attempt to connect to an endpoint or an instance."""
        return pymysql.connect(**login(self.place, name), autocommit=True, read_timeout=TIMEOUT)

    def on(self, name: str, action: Callable[[pymysql.Connection], Any]) -> Any:
        """Returns the first true result of an action, which gets a new connection for each attempt."""

        def attempt() -> Any:
            try:
                with contextlib.closing(self.connect(name)) as connection:
                    return action(connection)
            except (Refusal, OSError, pymysql.MySQLError) as error:
                if isinstance(error, pymysql.MySQLError) and not is_lost(error):
                    raise
                return None

        return self.fleet.until(f"{name} answers and is current", attempt, TIMEOUT)

    def session(self) -> pymysql.Connection:
        self.on("cluster", lambda connection: run(connection, "SELECT @@read_only") == [(0,)])
        return self.connect()

    def write(self, *statements: str) -> None:
        with contextlib.closing(self.session()) as connection:
            for statement in statements:
                run(connection, statement)

    def readers(self) -> list[str]:
        found = [one["identifier"] for one in settle(self.place)["instances"] if one["role"] == "reader"]
        expect(found, "the cluster has no reader")
        return sorted(found)

    def on_current(self, reader: str, action: Callable[[pymysql.Connection], Any]) -> Any:
        """Runs an action once on a server of the reader that has applied everything that the writer has committed."""
        variable, wait = ("gtid_binlog_pos", "MASTER_GTID_WAIT")
        if self.engine == "mysql":
            variable, wait = ("gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET")
        position = self.on("cluster", lambda connection: run(connection, f"SELECT @@GLOBAL.{variable}"))[0][0]

        def attempt(connection: pymysql.Connection) -> list[Any] | None:
            return [action(connection)] if run(connection, f"SELECT {wait}('{position}', 1)") == [(0,)] else None

        return self.on(reader, attempt)[0]

    def servers(self) -> list[Rows]:
        """The IDs of the readers' servers, which change at each replacement."""
        return [self.on_current(name, lambda line: run(line, "SELECT @@server_id")) for name in self.readers()]

    def compare(self, queries: Sequence[str]) -> list[Rows | str]:
        """Fails unless each reader gives the writer's answers as soon as it is current; returns those answers."""

        def answers(connection: pymysql.Connection) -> list[Rows | str]:
            return [answer(connection, query) for query in queries]

        wanted = self.on("cluster", lambda connection: [answers(connection)])[0]
        for reader in self.readers():
            for query, expected, found in zip(queries, wanted, self.on_current(reader, answers), strict=True):
                expect(found == expected, f"{query}\n  on the writer: {expected}\n  on {reader}: {found}")
        return wanted

    def set_parameter(self, name: str, value: str) -> str:
        """Sets a parameter that needs no restart, and returns the writer's former value when it has the new one."""

        def current() -> str:
            return self.on("cluster", lambda line: run(line, f"SHOW GLOBAL VARIABLES LIKE '{name}'"))[0][1]

        before = current()
        self.place.ask("parameters", "set", f"{name}={value}")
        self.fleet.until(f"the writer has {name}={value}", lambda: current() == value, TIMEOUT)
        return before


@contextlib.contextmanager
def cluster(binary: str, engine: str) -> Iterator[Cluster]:
    # The background comparison would replace a reader that differs, and could thus hide the difference.
    os.environ["BOREALIS_READER_COMPARISON"] = "off"
    with Fleet(os.path.abspath(binary), engine) as fleet:
        running = Cluster(fleet)
        yield running
        running.place.stop()
