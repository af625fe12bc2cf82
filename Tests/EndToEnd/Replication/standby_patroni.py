#!/usr/bin/env python3
"""Follows a Patroni cluster under load through a switchover and several crashes, and takes over from it; needs root.

No acknowledged commit may be lost, and no row may differ. BOREALIS_MEBIBYTES sets the size of the database, which is 16
by default. The scenario `wal_rate` measures how fast a standby cluster and a plain standby take in the same WAL.

Usage: standby_patroni.py BINARY [SCENARIO...]
"""

import contextlib
import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from standby_source import PROGRAMS, ROLES, Standby, as_app, configure, digest, fill, plain_source, uri
from support.checks import contains, equal
from support.directory import Workspace
from support.ledger import StreamLedger
from support.login import POSTGRESQL, Login
from support.machines import isolate
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.system import family, free_port, run, send
from support.waiting import TIMEOUT, wait_until

MEBIBYTES: int = int(os.environ.get("BOREALIS_MEBIBYTES", "16"))
BINARIES: Path = Path(PROGRAMS)
AS_POSTGRES: list[str] = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
UPDATE: str = f"\\set id random(1, {MEBIBYTES * 1024})\nUPDATE accounts SET balance = balance + 1 WHERE id = :id\n"


def say(text: str) -> None:
    print(f"{time.strftime('%X')} {text}", flush=True)


def pgbench(login: Login, script: str, *options: str) -> subprocess.Popen[bytes]:
    Path("script.sql").write_text(script)
    command = [
        "pgbench",
        "-n",
        "-fscript.sql",
        *options,
        f"-h{login.host}",
        f"-p{login.port}",
        f"-U{login.user}",
        "postgres",
    ]
    environment = {"PATH": os.environ["PATH"], "PGPASSWORD": login.password}
    return subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


class Patroni:
    """Two members in synchronous mode, and their etcd, on the loopback interface."""

    def __init__(self, space: Workspace) -> None:
        self.space, self.etcd = space, f"127.0.0.1:{free_port()}"
        self.logins = {
            name: Login(POSTGRESQL, "127.0.0.1", free_port(), "postgres", "super", "postgres") for name in "ab"
        }

    def __enter__(self) -> "Patroni":
        run("install", "-d", "-o", "postgres", "patroni")
        peers = f"http://127.0.0.1:{free_port()}"
        etcd = ["etcd", "--data-dir=patroni/etcd", f"--initial-cluster=default={peers}", f"--listen-peer-urls={peers}"]
        etcd += [f"--initial-advertise-peer-urls={peers}", f"--listen-client-urls=http://{self.etcd}"]
        self.space.launch("etcd", *etcd, f"--advertise-client-urls=http://{self.etcd}")
        wait_until("etcd runs", lambda: "enabled capabilities" in self.space.log("etcd"))
        for name, login in self.logins.items():
            Path(f"{name}.yml").write_text(json.dumps(self.configuration(name)))
            self.space.launch(name, *AS_POSTGRES, "env", "HOME=/nonexistent", "patroni", f"{name}.yml")
            login.sees("SELECT 1", "1")
        self.logins["a"].sees("SELECT sync_state FROM pg_stat_replication", "sync")
        return self

    def __exit__(self, *_: object) -> None:
        for name in self.logins:
            process = self.space.running.pop(name)
            process.kill()
            process.wait(TIMEOUT)
            if (file := Path(f"patroni/{name}/postmaster.pid")).exists():
                send(family(int(file.read_text().split()[0]))[:1], signal.SIGQUIT)
                wait_until(f"{name} has stopped", lambda file=file: not file.exists())

    def configuration(self, name: str) -> dict[str, object]:
        def listening(port: int) -> dict[str, str]:
            return dict.fromkeys(("listen", "connect_address"), f"127.0.0.1:{port}")

        parameters = {"wal_keep_size": "4GB", "unix_socket_directories": f"{self.space.path}/patroni"}
        return {
            "scope": "source",
            "name": name,
            "restapi": listening(free_port()),
            "etcd3": {"host": self.etcd, "use_proxies": True},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"loop_wait": 2, "ttl": 120, "retry_timeout": 50, "synchronous_mode": True}
                | {"postgresql": {"parameters": parameters}},
                "initdb": ["data-checksums", {"locale": "en_US.UTF-8"}],
            },
            "postgresql": {
                **listening(self.logins[name].port),
                "bin_dir": str(BINARIES),
                "data_dir": f"{self.space.path}/patroni/{name}",
                "pgpass": f"{self.space.path}/patroni/{name}.pgpass",
                "authentication": {
                    "superuser": {"username": "postgres", "password": "super"},
                    "replication": {"username": "patroni", "password": "members-Password"},
                },
                "pg_hba": ["host all,replication all 127.0.0.1/32 scram-sha-256"],
                "parameters": parameters,
            },
        }

    def control(self, *words: str) -> None:
        self.space.run("patronictl", "-c", "a.yml", *words)


@contextlib.contextmanager
def application(login: Login) -> Iterator[StreamLedger]:
    """Updates random accounts and fills the ledger, wherever the ledger's login points."""
    ledger = StreamLedger(as_app(login), 0.02)

    def update() -> None:
        while not ledger.is_stopped:
            pgbench(ledger.login, UPDATE, "-c2", "-R200", "-T3").wait()
            time.sleep(0.1)

    thread = threading.Thread(target=update, daemon=True)
    thread.start()
    try:
        yield ledger
    finally:
        ledger.end(TIMEOUT)
        thread.join(TIMEOUT)


def take_over(space: Workspace) -> None:
    standby = Standby(space)
    with Patroni(space) as patroni:
        first, second = patroni.logins.values()
        first.sql(ROLES)
        fill(as_app(first), MEBIBYTES)
        say(
            f"PostgreSQL {first.sql('SHOW server_version')} has "
            + first.sql("SELECT pg_size_pretty(pg_database_size('postgres'))")
        )
        with application(first) as ledger:
            standby.create(uri(second, first), "--standby-slot", "none")
            say("the copy is complete")
            standby.follows(first)
            standby.kill()
            space.up("trial")
            first.sees("SELECT sync_state FROM pg_stat_replication WHERE application_name = 'b'", "sync")
            patroni.control("switchover", "--master", "a", "--candidate", "b", "--force")
            ledger.login = as_app(second)
            ledger.advance()
            standby.follows(second)
            say("the standby has followed the switchover")
            standby.tool("chaos", "kill-writer")
            standby.follows(second)
            standby.kill()
            space.up("trial")
            count = len(ledger.acknowledged)
            standby.follows(second)
            clone = standby.open_clone("clone", "--readers", "0")
            ledger.verify(clone, count)
            clone.sql("UPDATE accounts SET pad = 'changed in the clone' WHERE id <= 1000")
            space.stop("clone")
            standby.tool("backups verify")
            say("the standby has survived three crashes, and its clone accepts writes")

            patroni.control("pause", "--wait")
            standby.follows(second)
            ledger.measure_pause()
            space.run(*AS_POSTGRES, str(BINARIES / "pg_ctl"), "stop", "-m", "fast", "-D", "patroni/b")
            began = time.monotonic()
            contains(standby.promote(), "every commit")
            seconds = time.monotonic() - began
            # The updates stay away, so that the rows can be compared with those of the remaining replica.
            standby.tool("snapshot create", "promoted")
            ledger.login = standby.login
            say(f"the promotion took {seconds:.1f} s, and the writes paused for {ledger.measure_pause()} s")
            standby.tool("add-reader")
            reader = replace(standby.login, port=standby.port + 1)
            for _ in range(3):
                equal(digest(reader).split("|")[0], str(MEBIBYTES * 1024))
        equal(first.sql("SELECT pg_is_in_recovery()"), "t")
        equal(digest(standby.open_clone("promoted", "--at", "snapshot:promoted", "--readers", "0")), digest(first))
        space.stop("promoted")
    ledger.verify()
    reader.sees("SELECT sum(balance) FROM accounts", standby.login.sql("SELECT sum(balance) FROM accounts"))
    standby.expect_no_corruption(BINARIES)
    say(f"no row differs, pg_amcheck passes, and all {len(ledger.acknowledged)} commits of the ledger were kept")


def catch_up(source: OutsidePostgreSQL, standby: Login, start: int) -> float:
    """Returns the MB/s at which a standby that has just started receives and replays the WAL from `start` on."""
    replayed, began = "SELECT pg_last_wal_replay_lsn() - '0/0'", time.monotonic()
    end = int(source.sql("SELECT pg_current_wal_flush_lsn() - '0/0'"))
    wait_until("the standby has caught up", lambda: int(standby.attempt(replayed).stdout or 0) >= end)
    return (end - start) / 1e6 / (time.monotonic() - began)


def wal_rate(space: Workspace) -> None:
    """Each side catches up with the same WAL while the other is stopped, and flushes its writes."""
    standby, seconds = Standby(space), os.environ.get("BOREALIS_LOAD_SECONDS", "3")
    loads = {
        "random updates": UPDATE,
        "bulk inserts": "INSERT INTO copies SELECT * FROM accounts WHERE id <= 1000\n",
    }
    with plain_source(MEBIBYTES) as source, OutsidePostgreSQL(standby_of=source.login, programs=PROGRAMS) as plain:
        configure(source, wal_keep_size="16GB")
        configure(plain, fsync="on", shared_buffers="128MB")
        as_app(source.login).sql("CREATE TABLE copies (LIKE accounts)")
        standby.create(uri(source.login))
        for name, script in loads.items():
            standby.follows(source.login)
            space.stop("trial")
            plain.stop("fast")
            start = int(source.sql("SELECT pg_current_wal_flush_lsn() - '0/0'"))
            pgbench(as_app(source.login), script, "-c2", f"-T{seconds}", *["-R25"] * (name == "bulk inserts")).wait()
            source.sql("CHECKPOINT")
            size = (int(source.sql("SELECT pg_current_wal_flush_lsn() - '0/0'")) - start) / 1e6
            plain.start()
            theirs = catch_up(source, plain.login, start)
            plain.sql("CHECKPOINT")
            space.up("trial")
            ours = catch_up(source, standby.login, start)
            say(f"{name}, {size:.0f} MB of WAL: {ours:.1f} MB/s, and {theirs:.1f} MB/s for a plain standby")
        equal(digest(standby.login, "copies"), digest(source.login, "copies"))


if __name__ == "__main__":
    isolate()
    run_scenarios(take_over, wal_rate, setup=Workspace)
