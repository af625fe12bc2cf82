#!/usr/bin/env python3
"""Opens the clusters and the service of three machines that release 0.4.0 (commit 6bff8be8) made.

The data names the folder in which it was made, and fixed addresses. Private namespaces provide both, so the script
needs root. It also needs zstd, PostgreSQL, etcd and boto3.
"""

import contextlib
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
from stored import TOTALS, WRITE, WRITTEN, query, run_checks, running, value
from support.checks import equal, expect
from support.credentials import NO_ACCOUNT
from support.login import POSTGRESQL, Login
from support.machines import Fleet, Machine
from support.released import unpack
from support.system import environment, run
from support.workload import installation

COMMIT = "6bff8be8"
SMALL, PASSWORD = "1000,500500,400000", "fixture-only"


@contextlib.contextmanager
def checked_cluster(binary: str, name: str, totals: str, **snapshots: str) -> Iterator[Path]:
    """Runs a cluster of one machine during the block, after checking its data, a new commit and its backup."""
    directory = unpack(COMMIT, name)
    with running(binary, directory):
        status = json.loads(run(binary, "status", directory, "--json"))
        equal((status["formatLevel"], status["replication"]), (3, "full-and-tail"))
        equal(status["endpoints"][0]["members"], [f"{name}-2"])
        for endpoint in ("cluster", "reader"):
            equal(query(binary, directory, TOTALS, endpoint), totals)
        run(binary, "sql", "--cluster", directory, WRITE)
        for snapshot, rows in snapshots.items():
            equal(value(binary, "at", directory, f"snapshot:{snapshot}", "--mode", "csv", TOTALS), rows)
        equal(value(binary, "at", directory, "latest", "--mode", "csv", WRITTEN), totals.split(",")[0])
        run(binary, "backups", "verify", directory)
        yield directory


def packs(binary: str) -> None:
    """The snapshot `large` needs an incremental base backup."""
    large = "61000,1860530500,24400006"
    with checked_cluster(binary, "packs", "62000,1922031000,24800006", small=SMALL, large=large) as directory:
        equal(query(binary, directory, "PRAGMA integrity_check"), "ok")


def pg(binary: str) -> None:
    """The writer endpoint and the proxy keep their ports, and the cluster keeps its password and its settings."""
    totals = "60000,1800030000,24000000"
    # PostgreSQL 15.20 has written this cluster, which an earlier server on this machine would damage.
    path = f"{os.environ['PATH']}:{installation('extensions')}/bin"
    with environment(PATH=path), checked_cluster(binary, "pg", totals, small=SMALL) as directory:
        password = (directory / "postgresql/pg/secrets/superuser-password").read_text().strip()
        for port in (29930, 29934):
            login = Login(POSTGRESQL, "127.0.0.1", port, "postgres", password, "postgres")
            login.sees(TOTALS, totals)
            equal(login.sql("SHOW lock_timeout"), "9s")
        settings = [line.split() for line in run(binary, "set", directory).splitlines()]
        expect(
            any(row[:1] + row[-1:] == ["maxReaderLag", "5"] for row in settings), f"maxReaderLag is lost: {settings}"
        )


def machines(binary: str) -> None:
    """The service starts from the copies on its machines, and restores its snapshot."""
    fleet = Fleet(binary)
    fleet.work.rmdir()
    fleet.work = unpack(COMMIT, "machines")
    fleet.environment |= NO_ACCOUNT | {"HOME": str(fleet.work)}
    run("mount", "--bind", fleet.work / "hosts", "/etc/hosts")
    os.environ["AWS_CA_BUNDLE"] = str(fleet.work / "api.crt")
    with contextlib.ExitStack() as stack:
        stack.push(fleet)  # Entering the fleet would create new keys.
        for name in "abc":
            fleet.machines[name] = Machine(fleet, name)
            fleet.machines[name].boot()
        fleet.log_in()
        fleet.leader()
        check_service(fleet)


def check_service(fleet: Fleet) -> None:
    cluster = fleet.wait("shop")
    equal(sorted(fleet.members("shop")), ["shop-1", "shop-2"])
    equal(cluster["Endpoint"], "shop.cluster-b3b2e35ea567.eu-west-1.rds.amazonaws.com")
    equal((cluster["DBClusterParameterGroup"], cluster["TagList"]), ("tuned", [{"Key": "team", "Value": "orders"}]))
    writer, reader = (fleet.login("shop", endpoint, password=PASSWORD) for endpoint in ("Endpoint", "ReaderEndpoint"))
    equal((writer.user, writer.database), ("master", "shop"))
    for login in (writer, reader):
        login.sees(TOTALS, "5000,12502500,2000000")
        login.sees("SHOW lock_timeout", "9s")
    # The service can still be moving an instance, so the statement must be repeatable.
    writer.sees(f"{WRITE.replace('TABLE', 'TABLE IF NOT EXISTS')}; {WRITTEN}", "5000")
    reader.sees(WRITTEN, "5000")
    fleet.wait_for_copies()
    # A rebuilt copy, and a volume or catalog that comes from the backup, are reported in this category.
    logs = [(machine.directory / "events.log").read_text() for machine in fleet.machines.values()]
    equal([line for log in logs for line in log.splitlines() if '"recovery"' in line], [])
    fleet.rds.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="copy", SnapshotIdentifier="small", Engine=POSTGRESQL
    )
    fleet.add_instance("copy", "copy-1")
    fleet.wait("copy")
    fleet.login("copy", password=PASSWORD).sees(TOTALS, SMALL)


if __name__ == "__main__":
    run_checks(packs, pg, machines)
