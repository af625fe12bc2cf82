"""A plain server on the directory that `borealis export` has written, started with the commands that it has printed."""

import contextlib
import os
import re
import shlex
import sqlite3
import subprocess
from pathlib import Path
from typing import Any

import psycopg
import pymysql
from support.checks import expect
from support.waiting import TIMEOUT, wait_until

# No variable may lead the server to a file of Borealis.
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "HOME": "/nonexistent"}


class Exported:
    """Runs the server until its `with` block is left. `output` is that of `borealis export --parameter port=…`."""

    def __init__(self, output: str) -> None:
        self.path = Path(re.search(r"(?m)^exported .*? to (/.*)$", output)[1])
        lines = re.findall(r"(?m)^(?:Start the server|Administer it): +(.*)$", output)
        self.start, self.client = map(shlex.split, lines) if lines else ([], [])
        self.is_postgresql = (self.path / "PG_VERSION").exists()
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> "Exported":
        if self.is_postgresql:
            self.command(*self.start)
        elif self.start:
            with (self.path / "server.log").open("w") as log:
                self.process = subprocess.Popen(self.start, env=ENVIRONMENT, cwd="/", stdout=log, stderr=log)
            wait_until("the plain server starts", lambda: "ready for conn" in self.log() or self.process.poll())
            expect(self.process.poll() is None, self.log())
        return self

    def __exit__(self, *_: object) -> None:
        if self.is_postgresql:
            self.command(*self.start[: self.start.index("start")], "stop", "-D", str(self.path))
        elif self.process:
            self.administer("SHUTDOWN")
            self.process.wait(TIMEOUT)

    def log(self) -> str:
        path = self.path / "server.log"
        return path.read_text(errors="replace") if path.exists() else ""

    def command(self, *words: str) -> str:
        done = subprocess.run(
            words, env=ENVIRONMENT, cwd="/", capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        expect(done.returncode == 0, f"{words} failed: {done.stdout}{done.stderr}{self.log()}")
        return done.stdout.strip()

    def administer(self, statement: str, database: str = "postgres") -> str:
        """Runs SQL with the printed client command. Only PostgreSQL takes the database."""
        if self.is_postgresql:
            return self.command(*self.client[:-1], "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", statement, database)
        return self.command(*self.client, "-BN", "-e", statement)

    def connect(self, database: str) -> Any:
        """Connects as the administrator, with the engine's driver."""
        if not self.start:
            return sqlite3.connect(os.fspath(self.path))
        if self.is_postgresql:
            host, port, user = (self.client[self.client.index(option) + 1] for option in ("-h", "-p", "-U"))
            return psycopg.connect(host=host, port=port, user=user, dbname=database, autocommit=True)
        login = dict(re.findall(r'(\w+) = "(.*)"', (self.path / "client.cnf").read_text()))
        return pymysql.connect(unix_socket=login.pop("socket"), **login, database=database)

    def rows(self, statement: str, database: str = "") -> list[list[str]]:
        with contextlib.closing(self.connect(database)) as connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            found = cursor.fetchall()
        return [[value.decode() if isinstance(value, bytes) else str(value) for value in row] for row in found]
