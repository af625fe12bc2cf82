#!/usr/bin/env python3
"""isolation.py BINARY [CREATOR]: checks that the superuser of a clone reaches neither its original nor a plain server.

CREATOR is the binary that creates the original, such as that of an earlier release; it must also start it again at the
end. The script must run as root. It exits with 1 if a check fails, and then keeps its directory.
"""

import glob
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from support.waiting import wait_until

BINARY = os.path.realpath(sys.argv[1])
CREATOR = os.path.realpath(sys.argv[2]) if len(sys.argv) > 2 else BINARY
PATIENCE = 300  # seconds
PROGRAMS = os.path.dirname(max(glob.glob("/usr/lib/postgresql/*/bin/initdb")))
folder = tempfile.mkdtemp(prefix="isolation.")
running: dict[str, subprocess.Popen[bytes]] = {}
failures: list[str] = []


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(arguments, capture_output=True, text=True, timeout=PATIENCE, check=False)


def must(*arguments: str) -> str:
    done = run(*arguments)
    if done.returncode:
        sys.exit(f"isolation: in {folder}: {' '.join(arguments)}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def await_line(name: str, line: str) -> None:
    log = Path(folder, f"{name}.log")
    wait_until(f"{log} has '{line}'", lambda: line in log.read_text() or running[name].poll() is not None, 0.05)
    if line not in (output := log.read_text()):
        sys.exit(f"isolation: in {folder}: {name} did not start: {output[-2000:]}")


def up(binary: str, name: str, *options: str) -> None:
    with open(f"{name}.log", "w") as log:
        running[name] = subprocess.Popen([binary, "up", name, *options], stdout=log, stderr=log)
    await_line(name, "Ctrl-C stops it")


def stop(name: str) -> None:
    process = running.pop(name)
    process.terminate()
    process.wait(PATIENCE)


def sql(name: str, text: str, binary: str = BINARY) -> str:
    return must(binary, "sql", "--cluster", name, "--mode", "csv", text).split("\n")[-1]


def start_plain_server() -> None:
    """Starts a server as Debian does: as `postgres`, with peer authentication on a socket that all users can open."""
    account = pwd.getpwnam("postgres")
    os.mkdir("plain", 0o755)
    os.chown("plain", account.pw_uid, account.pw_gid)
    must("runuser", "-u", "postgres", "--", f"{PROGRAMS}/initdb", "--no-sync", "--auth=peer", "plain/data")
    with open("plain.log", "w") as log:
        running["plain"] = subprocess.Popen(
            [f"{PROGRAMS}/postgres", "-D", f"{folder}/plain/data", "-k", f"{folder}/plain", "-h", "", "-p", "5432"],
            user=account.pw_uid,
            group=account.pw_gid,
            extra_groups=[],
            stdout=log,
            stderr=log,
        )
    await_line("plain", "ready to accept connections")


def attempts(data: str) -> dict[str, str]:
    """Returns statements that each succeed if the caller can reach the server of a data directory in some way."""
    pid, _, _, port, socket = Path(data, "postmaster.pid").read_text().split("\n")[:5]
    maps = Path(f"/proc/{pid}/maps").read_text().split()
    segment = next(word for word in maps if word.startswith("/dev/shm/PostgreSQL."))
    target = f"host={socket} port={port} dbname=postgres"
    found = {
        "socket": f"SELECT * FROM dblink('{target} user=postgres', 'SELECT 1') AS t(n int)",
        "socket, default user": f"SELECT * FROM dblink('{target}', 'SELECT 1') AS t(n int)",
        "data": f"SELECT pg_read_file('{data}/PG_VERSION')",
        "data through /proc": f"SELECT pg_read_file('/proc/{pid}/cwd/PG_VERSION')",
        "signal": f"COPY (SELECT WHERE false) TO PROGRAM 'kill -0 {pid}'",
        "POSIX shared memory": f"SELECT length(pg_read_binary_file('{segment}', 0, 1))",
    }
    instance = Path(data).parents[2]
    for name in ("certificates/server.key", "0/server/postgresql.conf"):
        if (instance / name).exists():
            found[name] = f"SELECT length(pg_read_file('{instance / name}'))"
    return found


def data_of(name: str) -> str:
    return sql(name, "SHOW data_directory")


def check(name: str, target: str, data: str, is_allowed: bool) -> None:
    for way, statement in attempts(data).items():
        done = run(BINARY, "sql", "--cluster", name, statement)
        if (done.returncode == 0) != is_allowed:
            failures.append(f"{name} {'cannot' if is_allowed else 'can'} reach {target}: {way} {done.stderr.strip()}")


def main() -> None:
    os.chmod(folder, 0o711)
    os.chdir(folder)
    up(CREATOR, "original", "--engine", "postgresql", "--replication", "single", "--readers", "1")
    sql("original", "CREATE EXTENSION dblink; CREATE TABLE t AS SELECT 7 AS n", CREATOR)
    if CREATOR != BINARY:
        stop("original")
        up(BINARY, "original")
    must(BINARY, "clone", "original", "clone")
    up(BINARY, "clone")
    start_plain_server()

    # Each statement works against the caller's own server, so a failure below is a refusal.
    check("clone", "itself", data_of("clone"), True)
    check("clone", "the original", data_of("original"), False)
    check("clone", "the plain server", f"{folder}/plain/data", False)
    for statement in attempts(data_of("clone")).values():
        done = run(
            "runuser",
            "-u",
            "postgres",
            "--",
            f"{PROGRAMS}/psql",
            "-X",
            "-h",
            f"{folder}/plain",
            "-p",
            "5432",
            "-c",
            "CREATE EXTENSION IF NOT EXISTS dblink",
            "-c",
            statement,
        )
        if done.returncode == 0 or "CREATE EXTENSION" not in done.stdout:
            failures.append(f"the plain server can reach the clone: {statement} {done.stderr.strip()}")

    # Files that were created under the private ID remain usable under the shared account, and by the creator.
    sql("original", "CREATE TABLE u AS SELECT n + 1 AS n FROM t")
    must(BINARY, "failover", "original")
    stop("original")
    Path(glob.glob("original/postgresql/*")[0], "service-user").write_text("postgres\n")
    up(CREATOR, "original")
    statement = "CREATE TEMP TABLE w (name text); COPY w FROM PROGRAM 'id -un'; SELECT name || n FROM w, u"
    if (found := sql("original", statement, CREATOR)) != "postgres8":
        failures.append(f"the original shows {found} under the shared account")


try:
    main()
finally:
    for started in list(running):
        stop(started)
if failures:
    sys.exit(f"isolation: in {folder}:\n" + "\n".join(failures))
shutil.rmtree(folder)
print("isolation: no server reaches another one")
