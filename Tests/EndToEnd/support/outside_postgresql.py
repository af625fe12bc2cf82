"""A plain PostgreSQL server on the loopback interface, which replicates with a cluster."""

import glob
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from support.checks import expect
from support.login import POSTGRESQL, Login
from support.system import free_port
from support.waiting import TIMEOUT, wait_until


def connection_string(login: Login) -> str:
    """The libpq string with which a subscription or a standby connects."""
    return f"host={login.host} port={login.port} dbname={login.database} user={login.user} password={login.password}"


class OutsidePostgreSQL:
    """Runs a server with `wal_level=logical` until its `with` block is left, and then removes its files.

    `login` is its superuser. With `standby_of`, it is a physical standby of that server, optionally with the new
    replication slot `slot`. `programs` is the directory of its programs, by default that of Debian's newest version.
    `options` are further ones for `initdb`. If `path` has the files of a stopped server, that one is started, and
    `port` must be its port.
    """

    def __init__(
        self,
        standby_of: Login | None = None,
        slot: str = "",
        programs: str = "",
        options: tuple[str, ...] = (),
        path: Path | None = None,
        port: int = 0,
    ) -> None:
        self.programs = Path(programs or Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parent)
        self.standby_of, self.slot, self.options = standby_of, slot, options
        self.path = path or Path(tempfile.mkdtemp(prefix="outside."))
        account = (standby_of.user, standby_of.password) if standby_of else ("postgres", "outside-password")
        self.login = Login(POSTGRESQL, "127.0.0.1", port or free_port(), *account, "postgres")
        self.sql, self.sees = self.login.sql, self.login.sees
        self.connection = connection_string(self.login)

    def __enter__(self) -> "OutsidePostgreSQL":
        if not (self.path / "data").exists():
            self.create()
        self.start()
        return self

    def create(self) -> None:
        if os.geteuid() == 0:
            shutil.chown(self.path, "postgres")
        if self.standby_of:
            slot = ["--create-slot", "--slot", self.slot] if self.slot else []
            source = connection_string(self.standby_of)
            self.run("pg_basebackup", "-D", "data", "-d", source, "-R", "--checkpoint=fast", "--no-sync", *slot)
        else:
            (self.path / "password").write_text(self.login.password)
            (self.path / "password").chmod(0o644)
            self.run(
                "initdb",
                "-D",
                "data",
                "-U",
                "postgres",
                "--pwfile=password",
                "--auth=scram-sha-256",
                "--no-sync",
                *self.options,
            )
        # A standby needs at least the limits of its primary.
        limits = "max_connections=500\nmax_wal_senders=32\nmax_locks_per_transaction=256\n" if self.standby_of else ""
        with (self.path / "data/postgresql.conf").open("a") as settings:
            settings.write(
                f"listen_addresses='127.0.0.1'\nport={self.login.port}\nunix_socket_directories=''\nwal_level=logical\n"
                f"fsync=off\nshared_buffers=16MB\nwal_retrieve_retry_interval=1s\n{limits}"
            )

    def __exit__(self, failure: object, *_: object) -> None:
        if failure:
            print("The log of an outside server ends with:", *self.log().splitlines()[-6:], sep="\n", file=sys.stderr)
        if (self.path / "data/postmaster.pid").exists():
            self.stop()
        shutil.rmtree(self.path)

    def command(self, program: str, *arguments: str) -> list[str]:
        """The command that runs one of the server's programs as its user."""
        user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []
        return [*user, "env", "-i", "HOME=/nonexistent", "LC_ALL=C.UTF-8", str(self.programs / program), *arguments]

    def run(self, program: str, *arguments: str) -> None:
        command = self.command(program, *arguments)
        done = subprocess.run(command, cwd=self.path, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        expect(done.returncode == 0, f"{program} failed: {done.stdout}{done.stderr}{self.log()}")

    def start(self) -> None:
        self.run("pg_ctl", "start", "-D", "data", "-l", "log", "-t", str(TIMEOUT))

    def stop(self, mode: str = "immediate") -> None:
        self.run("pg_ctl", "stop", "-D", "data", "-m", mode, "-t", str(TIMEOUT))

    def log(self) -> str:
        return (self.path / "log").read_text() if (self.path / "log").exists() else ""

    def await_log(self, *texts: str, after: int = 0) -> None:
        """Waits until the log has one of `texts` beyond its first `after` characters."""
        wait_until(f"the outside server logs one of {texts}", lambda: any(one in self.log()[after:] for one in texts))
