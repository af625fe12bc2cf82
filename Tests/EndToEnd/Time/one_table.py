#!/usr/bin/env python3
"""Recovers a dropped table with the manual's commands, and checks how `borealis at --exec` treats its program."""

import datetime
import re
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

from export import fill, rows_of, start
from support import ROOT
from support.checks import contains, equal
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT


def recover(w: Workspace, engine: str, program: str) -> None:
    login = start(w, engine)
    login.sql("CREATE DATABASE store")
    login = replace(login, database="store")
    rows = fill(login)
    login.sql("CREATE TABLE later (n INT PRIMARY KEY)")
    before = datetime.datetime.now(datetime.UTC).isoformat()
    login.sql("DROP TABLE orders")
    login.sql("INSERT INTO later VALUES (1)")

    # The user's own settings must not lead the program to another server.
    Path(".my.cnf").write_text(f"[client]\nport={login.port}\nuser=unknown\n")
    Path("temporary").mkdir(mode=0o711)
    w.environment |= {"HOME": str(w.path), "TMPDIR": str(w.path / "temporary")}
    w.environment["PATH"] = f"{Path(w.binary).parent}:{w.environment['PATH']}"
    page = (ROOT / "Documentation/Operating/BackupAndRecovery.md").read_text()
    (commands,) = (one for one in re.findall(r"(?s)```sh\n(.*?)```", page) if f"--exec {program} " in one)
    w.run("sh", "-ec", commands.replace("10 min ago", before))
    equal(rows_of(login), rows)
    equal(login.sql("SELECT n FROM later"), "1")
    expect_no_remains(w)


def expect_no_remains(w: Workspace) -> None:
    equal(list(Path("temporary").iterdir()), [])
    equal(w.objects("backups", "shop")[0]["holds"], [])


def postgresql(w: Workspace) -> None:
    recover(w, "postgresql", "pg_dump")
    at = [w.binary, "at", "shop", "latest", "--database", "store", "--exec"]
    contains(w.run(*at, "no-such-program", code=127).stderr, "no-such-program")

    script = 'cat; printf "[%s]" "$@"; psql -XAtc "SELECT n FROM later"; '
    script += 'psql -c "DELETE FROM later" "$DATABASE_URL"; exit 7'
    arguments = ["--help", "-h", "--version", "--", "", "--mode=x y", "-abc"]
    environment = w.environment | {"PGSERVICE": "missing", "DATABASE_URL": "postgresql:///missing"}
    done = subprocess.run(
        [*at, "sh", "-c", script, "sh", *arguments],
        input=b"\xff\0",
        env=environment,
        capture_output=True,
        timeout=TIMEOUT,
        check=False,
    )
    equal((done.returncode, done.stdout), (7, b"\xff\0" + "".join(f"[{one}]" for one in arguments).encode() + b"1\n"))
    contains(done.stderr.decode(), "read-only transaction")

    for number, is_started in ((signal.SIGINT, True), (signal.SIGTERM, False)):
        command = [*at, "sh", "-c", "echo started >&2; exec sleep 1000"]
        with subprocess.Popen(
            command, env=w.environment, stderr=subprocess.PIPE, text=True, start_new_session=True
        ) as process:
            next(line for line in process.stderr if line.startswith("started" if is_started else "at "))
            process.send_signal(number)
            equal(process.wait(TIMEOUT), 128 + number)
        expect_no_remains(w)


def mysql(w: Workspace) -> None:
    recover(w, "mysql", "mysqldump")


def mariadb(w: Workspace) -> None:
    recover(w, "mariadb", "mariadb-dump")
    script = 'mariadb -Ne "SELECT @@read_only"; echo "${DATABASE_URL##*/}"'
    done = w.run(w.binary, "at", "shop", "latest", "--database", "store", "--exec", "sh", "-c", script)
    equal(done.stdout.split(), ["1", "store"])


if __name__ == "__main__":
    run_scenarios(postgresql, mysql, mariadb, setup=Workspace)
