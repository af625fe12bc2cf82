#!/usr/bin/env python3
"""postgresql_suites.py BINARY: runs PostgreSQL's own isolation and regression suites on a cluster with one reader.

The reader must replay both suites. The writer is then killed, and pg_amcheck checks the regression database on its
successor. `Tests/install-dependencies.sh postgresql-suites` provides the suites.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from support.checks import expect
from support.directory import Workspace
from support.waiting import wait_until

SUITES = Path(__file__).resolve().parents[3] / ".build-postgresql-suites"
VERSION = "15"
PROGRAMS = Path("/usr/lib/postgresql", VERSION, "bin")
DRIVERS = PROGRAMS.parent / "lib/pgxs/src/test"
CLUSTER = "suites"


def address(work: Workspace, role: str) -> list[str]:
    """Returns the client options for the available instance with this role, or an empty list."""
    for instance in work.objects("status", CLUSTER)[0]["instances"]:
        if (instance["role"], instance["state"]) == (role, "available") and instance.get("address"):
            host, port = instance["address"].rsplit(":", 1)
            return [f"--host={host}", f"--port={port}"]
    return []


def query(work: Workspace, role: str, statement: str) -> str:
    """Returns the result, or an empty string while the instance does not answer."""
    if not (options := address(work, role)):
        return ""
    command = [f"{PROGRAMS}/psql", "-XAtw", *options, "-d", "postgres", "-c", statement]
    return subprocess.run(command, env=work.environment, stdout=subprocess.PIPE, text=True, check=False).stdout.strip()


def run_on_writer(work: Workspace, program: Path, *arguments: str) -> bool:
    options = address(work, "writer")
    expect(options, f"the cluster has no writer:\n{work.log(CLUSTER)}")
    return subprocess.run([program, *options, *arguments], env=work.environment, check=False).returncode == 0


def start(work: Workspace) -> None:
    work.up(CLUSTER, "--engine", "postgresql", "--engine-version", VERSION, "--readers", "1")
    password = work.run(work.binary, "secrets", "password", CLUSTER).stdout.strip()
    work.environment |= {"PGUSER": "postgres", "PGPASSWORD": password, "LANG": "C.UTF-8"}
    # The expected output has libpq's message about a closed connection, which is different with TLS.
    work.environment["PGSSLMODE"] = "disable"
    wait_until("the reader answers", lambda: query(work, "reader", "SELECT 1"))
    # Tests such as `horizons` expect dead rows to be removable at once, which a reader's feedback prevents.
    work.tool("parameters", CLUSTER, "set", "hot_standby_feedback=off")
    released = "SELECT bool_and(backend_xmin IS NULL) FROM pg_stat_replication"
    wait_until("the reader has reloaded", lambda: query(work, "reader", "SHOW hot_standby_feedback") == "off")
    wait_until("the writer keeps no rows for the reader", lambda: query(work, "writer", released) == "t")


def run_suite(work: Workspace, name: str, driver: str, schedule: str) -> bool:
    # The server, which may run as another user, reads the libraries and the data, and writes to `results`.
    folder = work.path / name
    shutil.copytree(SUITES / name, folder)
    work.run("chmod", "-R", "u=rwX,go=rX", str(folder))
    (folder / "results").mkdir()
    (folder / "results").chmod(0o777)
    options = [f"--{option}={folder}" for option in ("inputdir", "outputdir", "dlpath")]
    options += [f"--bindir={PROGRAMS}", f"--schedule={folder / schedule}"]
    has_passed = run_on_writer(work, DRIVERS / name / driver, *options)
    if (differences := folder / "regression.diffs").exists():
        print(differences.read_text(errors="replace")[:20_000], flush=True)
    return has_passed


def wait_for_replay(work: Workspace) -> None:
    position = work.sql(CLUSTER, "SELECT pg_current_wal_flush_lsn()::text")
    replayed = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
    wait_until("the reader has replayed the suites", lambda: query(work, "reader", replayed) == "t")


def start_time(work: Workspace, role: str) -> str:
    return query(work, role, "SELECT pg_postmaster_start_time()")


def kill_writer(work: Workspace) -> None:
    started = start_time(work, "writer")
    postmaster = work.sql(CLUSTER, "SELECT split_part(pg_read_file('postmaster.pid'), chr(10), 1)")
    os.kill(int(postmaster), signal.SIGKILL)
    replaced = f"SELECT pg_postmaster_start_time() <> '{started}' AND NOT pg_is_in_recovery()"
    wait_until("a new writer answers", lambda: query(work, "writer", replaced) == "t")


def main(binary: str) -> None:
    expect((SUITES / "installed").exists(), "run Tests/install-dependencies.sh postgresql-suites first")
    os.umask(0o022)  # The server reads files that psql has written.
    with Workspace(binary) as work:
        start(work)
        reader_started = start_time(work, "reader")
        # The regression suite runs last, so that crash recovery replays its WAL.
        results = {
            "the isolation suite": run_suite(work, "isolation", "pg_isolation_regress", "isolation_schedule"),
            "the regression suite": run_suite(work, "regress", "pg_regress", "parallel_schedule"),
        }
        wait_for_replay(work)
        # A reader that fails in replay restarts at a later read point, which would hide the failure.
        results["replay without a restart"] = start_time(work, "reader") == reader_started
        kill_writer(work)
        results["pg_amcheck"] = run_on_writer(
            work, PROGRAMS / "pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check", "regression"
        )
        failures = [name for name, has_passed in results.items() if not has_passed]
        expect(not failures, ", ".join(failures))
    print("postgresql-suites: both suites pass, and pg_amcheck finds no corruption after the failover")


if __name__ == "__main__":
    main(*sys.argv[1:])
