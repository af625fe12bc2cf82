"""A plain server that a standby cluster follows, and the commands with which a test drives that cluster."""

import contextlib
import glob
import json
import shutil
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.login import Login
from support.outside_postgresql import OutsidePostgreSQL
from support.system import family, free_port, send
from support.waiting import TIMEOUT, wait_until

# The sources have the version of an `initdb` on the PATH, or else Debian's.
PROGRAMS: str = str(Path(shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).resolve().parent)
PASSWORD: str = "source:Pass\\word-7"
APP_PASSWORD: str = "app-Password-1"
ROLES: str = f"""
    CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}';
    CREATE ROLE app LOGIN PASSWORD '{APP_PASSWORD}'; GRANT ALL ON SCHEMA public TO app"""


def as_app(login: Login) -> Login:
    return replace(login, user="app", password=APP_PASSWORD)


def fill(login: Login, mebibytes: int) -> None:
    """Creates the table `accounts`, whose rows hardly compress."""
    login.sql("CREATE TABLE accounts (id int PRIMARY KEY, balance int, pad text); CREATE INDEX ON accounts (balance)")
    pad = "(SELECT string_agg(encode(sha512((n * 16 + i)::text::bytea), 'base64'), '') FROM generate_series(1, 10) i)"
    for first in range(0, mebibytes * 1024, 65536):
        numbers = f"generate_series({first + 1}, {min(first + 65536, mebibytes * 1024)})"
        login.sql(f"INSERT INTO accounts SELECT n, 0, {pad} FROM {numbers} n")


def digest(login: Login, table: str = "accounts") -> str:
    return login.sql(f"SELECT count(*), sum(hashtextextended(t::text, 0)) FROM {table} t")


def configure(server: OutsidePostgreSQL, **values: object) -> None:
    for name, value in values.items():
        server.sql(f"ALTER SYSTEM SET {name} = '{value}'")
    server.sql("SELECT pg_reload_conf()")


@contextlib.contextmanager
def plain_source(mebibytes: int = 1, programs: str = PROGRAMS) -> Iterator[OutsidePostgreSQL]:
    """A server with data checksums, a user for replication that is no superuser, and the table `accounts`."""
    with OutsidePostgreSQL(programs=programs, options=("--data-checksums",)) as server:
        server.sql(ROLES)
        configure(server, wal_keep_size="1GB")
        fill(as_app(server.login), mebibytes)
        yield server


def uri(*sources: Login) -> str:
    return f"postgresql://replicator@{','.join(f'{one.host}:{one.port}' for one in sources)}/postgres"


class Standby:
    """The standby cluster `name` of a workspace."""

    def __init__(self, space: Workspace, name: str = "trial") -> None:
        self.space, self.name, self.port = space, name, free_port()
        self.login: Login = Login("aurora-postgresql", "127.0.0.1", self.port, "app", APP_PASSWORD, "postgres")

    def creation(self, source: str, *options: str) -> tuple[str, ...]:
        return ("--standby-of", source, "--port", str(self.port), *options)

    @contextlib.contextmanager
    def with_password(self) -> Iterator[None]:
        self.space.environment["PGPASSWORD"] = PASSWORD
        try:
            yield
        finally:
            del self.space.environment["PGPASSWORD"]

    def create(self, source: str, *options: str) -> str:
        with self.with_password():
            self.space.up(self.name, *self.creation(source, *options))
        return self.space.log(self.name)

    def refused(self, source: str, *options: str) -> str:
        with self.with_password():
            said = self.space.tool("up", self.name, *self.creation(source, *options), code=1)
        expect(not Path(self.name, "cluster.json").exists(), "a refused command has created a cluster")
        return said

    def tool(self, command: str, *arguments: str, code: int = 0) -> str:
        return self.space.tool(*command.split(), self.name, *arguments, code=code)

    def promote(self, code: int = 0) -> str:
        """Promotes the cluster without force, and accepts that it differs from the source."""
        Path("superuser-password").write_text("promoted-Password-3\n")
        return self.tool("promote", "--accept-differences", "--password-file", "superuser-password", code=code)

    def replication(self) -> dict[str, Any]:
        """The state of the replication in the status, which is empty while the instance starts."""
        status = json.loads(self.tool("status", "--json").splitlines()[0])
        return next(iter(status["instances"][0].get("externalReplication", [])), {})

    def await_failure(self, *texts: str) -> None:
        def has_failed() -> bool:
            found = self.replication()
            return found.get("state") == "failed" and texts[0] in found["problem"]

        wait_until(f"the standby reports '{texts[0]}'", has_failed)
        contains(self.check(code=1), "external-replication-failed", *texts)

    def check(self, code: int = 0) -> str:
        return self.tool("check", "--ignore", "disk-nearly-full", code=code)

    def follows(self, source: Login) -> None:
        """Waits until the standby streams, and has replayed what the source has written so far."""
        position = source.sql("SELECT pg_current_wal_flush_lsn()")
        self.login.sees(f"SELECT pg_last_wal_replay_lsn() >= '{position}'", "t")
        wait_until("the status shows that the standby follows", lambda: self.replication().get("state") == "running")

    def kill(self) -> None:
        """Kills the cluster's process and its server at once."""
        process = self.space.running.pop(self.name)
        send(family(process.pid), signal.SIGKILL)
        process.wait(TIMEOUT)

    def open_clone(self, name: str, *options: str) -> Login:
        port = free_port()
        self.tool("clone", name, "--port", str(port), "--replication", "single", *options)
        self.space.up(name)
        return replace(self.login, port=port)

    def expect_no_corruption(self, programs: Path) -> None:
        password = self.tool("secrets password").strip()
        command = [programs / "pg_amcheck", "--all", "--install-missing", "--heapallindexed", "--parent-check"]
        command += ["-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres"]
        done = subprocess.run(command, env={"PGPASSWORD": password}, capture_output=True, text=True, check=False)
        equal((done.returncode, done.stdout), (0, ""))
