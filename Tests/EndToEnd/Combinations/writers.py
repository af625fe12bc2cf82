"""The clients that write during every operation: rows, long and prepared transactions, DDL, roles and grants."""

import contextlib
import itertools
import threading
import time
from collections.abc import Callable

from history import ANY, PREPARED, Epoch, Point, State, Write
from sessions import DATABASE, Refusal, Session, Target, connected

Action = Callable[[Session], None]


class Writers:
    """Runs the clients, and records every statement that commits in the current epoch."""

    def __init__(self, engine: str) -> None:
        self.engine, self.is_mysql = engine, engine in ("mysql", "mariadb")
        self.numbers = itertools.count(1)
        self.state: State = {}
        self.epoch = Epoch({})
        self.lock = threading.Lock()
        # How often production has been rewound or replaced with a copy, which may end replication with other servers.
        self.rewinds = 0
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []
        # When the last row that was acknowledged at an address began, and the last error there.
        self.committed: dict[str, float] = {}
        self.errors: dict[str, str] = {}
        self.victims: dict[str, list[str]] = {"table": [], "role": []}

    def begin_epoch(self, state: State) -> None:
        self.state, self.epoch = state, Epoch.after(state)
        self.victims = {
            kind: [key.split()[1] for key in state if key.startswith(kind + " ") and key != "table t0"]
            for kind in self.victims
        }

    def rewind(self, point: Point, began: float) -> None:
        with self.lock:
            self.epoch = self.epoch.rewound(point, began)
        self.rewinds += 1

    def start(self, targets: list[Target], has_only_rows: bool) -> None:
        """Starts a client that inserts rows at each address, and one client of each other kind."""
        self.stopping.clear()
        clients: list[tuple[Target, Action, float]] = [(target, self.insert, 0.04) for target in targets]
        others: list[Action] = [] if has_only_rows else [self.change_table]
        if self.engine != "sqlite":
            others += [self.long_transaction] if has_only_rows else [self.long_transaction, self.xa, self.change_role]
        clients += [(targets[next(self.numbers) % len(targets)], action, 0.6) for action in others]
        self.threads = [threading.Thread(target=self.work, args=client, daemon=True) for client in clients]
        for thread in self.threads:
            thread.start()

    def stop(self, seconds: float) -> bool:
        """Returns whether all clients have finished their statements."""
        self.stopping.set()
        deadline = time.monotonic() + seconds
        for thread in self.threads:
            thread.join(max(0, deadline - time.monotonic()))
        return not any(thread.is_alive() for thread in self.threads)

    def work(self, target: Target, action: Action, interval: float) -> None:
        while not self.stopping.is_set():
            try:
                with connected(target) as session:
                    while not self.stopping.is_set():
                        began = time.time()
                        action(session)
                        if action == self.insert:
                            self.committed[target.address] = began
                        self.stopping.wait(interval)
            except Refusal as error:
                if action == self.insert:
                    self.errors[target.address] = str(error)
                self.stopping.wait(max(0.15, interval))

    def commit(self, session: Session, statement: str, changes: dict[str, str | None]) -> None:
        with self.lock:
            write = Write(changes)
            self.epoch.writes.append(write)
        try:
            session.run(statement)
            write.is_acknowledged = True
        except Refusal as error:
            write.is_refused = error.is_known
            raise
        finally:
            write.ended = time.time()

    # Actions.

    def insert(self, session: Session) -> None:
        number = next(self.numbers)
        self.commit(session, f"INSERT INTO ledger VALUES ({number}, 1)", {f"row {number}": "1"})

    def long_transaction(self, session: Session) -> None:
        """Inserts two rows with a pause between them, so that most operations meet an open transaction."""
        number = next(self.numbers)
        session.run("BEGIN")
        session.run(f"INSERT INTO ledger VALUES ({number}, 1)")
        self.stopping.wait(1.5)
        session.run(f"INSERT INTO ledger VALUES ({number}, 2)")
        self.commit(session, "COMMIT", {f"row {number}": "2"})

    def prepare(self, session: Session) -> int:
        number = next(self.numbers)
        session.run(f"XA START '{number}'" if self.is_mysql else "BEGIN")
        session.run(f"INSERT INTO ledger VALUES ({number}, 1)")
        if self.is_mysql:
            session.run(f"XA END '{number}'")
        statement = "XA PREPARE" if self.is_mysql else "PREPARE TRANSACTION"
        self.commit(session, f"{statement} '{number}'", {f"row {number}": PREPARED})
        return number

    def commit_prepared(self, session: Session, number: int) -> None:
        statement = "XA COMMIT" if self.is_mysql else "COMMIT PREPARED"
        self.commit(session, f"{statement} '{number}'", {f"row {number}": "1"})

    def xa(self, session: Session) -> None:
        self.commit_prepared(session, self.prepare(session))

    def change_table(self, session: Session) -> None:
        """Creates a table, adds a column whose value the server computes, and drops an older table."""
        name = f"t{(number := next(self.numbers))}"
        table, cells = f"table {name}", f"cells {name}"
        self.commit(session, f"CREATE TABLE {name} (n INT PRIMARY KEY)", {table: "1"})
        self.commit(session, f"INSERT INTO {name} VALUES (1)", {cells: "1"})
        # A reader of MySQL or MariaDB is replaced after such a value, so they get one less often.
        computed = {"postgresql": "gen_random_uuid()", "sqlite": "'x'"}.get(self.engine, "(UUID())")
        default = "'x'" if self.is_mysql and number % 8 else computed
        # An engine may refuse this statement, but its readers may not get another value than the writer.
        with contextlib.suppress(Refusal):
            self.commit(session, f"ALTER TABLE {name} ADD u VARCHAR(36) DEFAULT {default}", {table: "2", cells: ANY})
        for old in self.older("table", name):
            self.commit(session, f"DROP TABLE {old}", {f"table {old}": None, f"cells {old}": None})

    def change_role(self, session: Session) -> None:
        name = f"r{next(self.numbers)}"
        table = f"{DATABASE}.ledger" if self.is_mysql else "ledger"
        self.commit(session, f"CREATE USER {name}", {f"role {name}": "0"})
        self.commit(session, f"GRANT SELECT ON {table} TO {name}", {f"role {name}": "1"})
        for old in self.older("role", name):
            if not self.is_mysql:
                self.commit(session, f"REVOKE SELECT ON {table} FROM {old}", {f"role {old}": "0"})
            self.commit(session, f"DROP USER {old}", {f"role {old}": None})

    def older(self, kind: str, created: str) -> list[str]:
        """Takes the objects to drop, so that only a few exist at a time."""
        names = [*self.victims[kind], created]
        self.victims[kind] = names[-3:]
        return names[:-3]
