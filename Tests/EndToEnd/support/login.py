"""SQL on an endpoint, with the command line client of its engine."""

import os
import shutil
import subprocess
from dataclasses import dataclass

from support.checks import expect
from support.waiting import TIMEOUT, wait_until

POSTGRESQL, MYSQL = "aurora-postgresql", "aurora-mysql"
USER, PASSWORD, DATABASE = "master", "first-Password-1", "shop"


@dataclass(frozen=True)
class Login:
    """An endpoint and an account. `dataclasses.replace` derives the login of another endpoint or user."""

    engine: str
    host: str
    port: int
    user: str = USER
    password: str = PASSWORD
    database: str = DATABASE

    def attempt(self, statement: str, options: str = "") -> subprocess.CompletedProcess[str]:
        """Runs SQL with the engine's own client. `options` are further connection options of libpq."""
        environment = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8", "HOME": "/nonexistent"}
        if self.engine == POSTGRESQL:
            environment |= {"PGPASSWORD": self.password, "PGCONNECT_TIMEOUT": str(TIMEOUT)}
            target = f"host={self.host} port={self.port} user={self.user} dbname={self.database or 'postgres'}"
            command = ["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", f"{target} {options}", "-c", statement]
        else:
            environment["MYSQL_PWD"] = self.password
            command = [shutil.which("mariadb") or "mysql", "--no-defaults", "--protocol=tcp", "-BN", f"-h{self.host}"]
            command += [f"-P{self.port}", f"-u{self.user}", "-e", statement, *filter(None, [self.database])]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def sql(self, statement: str, options: str = "") -> str:
        """Returns the rows of a statement that must succeed at the first attempt."""
        done = self.attempt(statement, options)
        expect(done.returncode == 0, f"`{statement}` failed at {self.host}:{self.port}: {done.stderr}")
        return done.stdout.strip()

    def denied(self, statement: str, reason: str) -> None:
        done = self.attempt(statement)
        expect(done.returncode != 0 and reason in done.stderr, f"`{statement}` gave: {done.stdout}{done.stderr}")

    def grow_until_refused(self, table: str) -> str:
        """Adds text to a table of one column until a statement fails, and returns the error.

        The text is random, because a storage limit applies to the compressed size.
        """
        if self.engine == POSTGRESQL:
            rows = "SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 300000) n GROUP BY n / 30"
        else:
            numbers = "WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 100)"
            rows = f"{numbers} SELECT hex(random_bytes(480)) FROM s a, s b"
        return wait_until(f"{table} stops growing", lambda: self.attempt(f"INSERT INTO {table} {rows}").stderr, 1)

    def sees(self, statement: str, rows: str) -> None:
        """Waits for a result, as on a reader that may lag."""
        wait_until(f"`{statement}` gives {rows} at {self.host}", lambda: self.attempt(statement).stdout.strip() == rows)
