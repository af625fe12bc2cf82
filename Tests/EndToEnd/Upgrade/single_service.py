#!/usr/bin/env python3
"""single_service.py BINARY OLD: upgrades a service on one machine from 0.6.0, rolls it back, and finishes the upgrade.

The script needs PostgreSQL and boto3.
"""

import os
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import contains, equal, expect
from support.service import Service, restore_snapshot, take_snapshot
from support.system import run
from support.waiting import TIMEOUT, wait_until


def attempt(service: Service, *command: object) -> str:
    words = [service.binary, *map(str, command)]
    done = subprocess.run(words, env=service.environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    return done.stdout + done.stderr


def directory(service: Service, cluster: str) -> Path:
    (found,) = (one for one in service.cluster_directories() if one.name.startswith(f"{cluster}-"))
    return found


def levels(service: Service, *clusters: str) -> list[int]:
    return [int((directory(service, name) / "volume.meta").read_text().split()[1]) for name in clusters]


def restart_clusters(service: Service, *clusters: str) -> None:
    """Restarts the clusters with the service's program, as the manual describes."""
    for name in clusters:
        run(service.binary, "down", directory(service, name))
    version = run(service.binary, "--version").strip()
    for name in clusters:
        wait_until(f"{name} runs", lambda name=name: version in attempt(service, "status", directory(service, name)))
        service.login(name).sees("SELECT n FROM t", "7")


def install(service: Service, binary: str) -> None:
    service.binary = binary
    service.restart()


def main(new: str, old: str) -> None:
    with Service(old) as service:
        finish, check = ("upgrade", "finish", service.directory), ("check", service.directory, "--min-free", "1GB")
        service.create("shop").sql("CREATE TABLE t AS SELECT 7 AS n")
        take_snapshot(service, "shop", "before")
        service.binary = new
        contains(attempt(service, *finish), "still runs an earlier release")
        install(service, new)
        wait_until("the cluster is observed", lambda: service.cluster("shop")["Status"] == "available")
        contains(attempt(service, *finish), "nothing was changed: cluster shop", "borealis down")
        service.create("fresh").sql("CREATE TABLE t AS SELECT 7 AS n")
        restore_snapshot(service, "before", "copy")
        equal(levels(service, "shop", "fresh", "copy"), [4, 4, 4])

        install(service, old)
        restart_clusters(service, "fresh", "copy")
        print("The rollback needs no preparation.", flush=True)

        install(service, new)
        service.rds.stop_db_cluster(DBClusterIdentifier="copy")
        service.wait("copy", "stopped")
        restart_clusters(service, "shop", "fresh")
        wait_until("the check recommends finishing", lambda: "upgrade finish" in attempt(service, *check), 1)
        contains(attempt(service, "upgrade", "finish", directory(service, "shop")), "belongs to a service")
        contains(attempt(service, *finish), "have format level 5")
        equal(levels(service, "shop", "fresh", "copy"), [5, 5, 4])
        expect("upgrade finish" not in attempt(service, *check), "the check still recommends finishing")

        service.restart()
        service.rds.start_db_cluster(DBClusterIdentifier="copy")
        wait_until("the stopped cluster gets the level", lambda: levels(service, "copy") == [5])
        restore_snapshot(service, "before", "later").sees("SELECT n FROM t", "7")
        equal(levels(service, "later"), [5])

        service.stop()
        service.binary = old
        contains(attempt(service, "serve", service.directory, "--port", service.port), "has format 2")
        install(service, new)
        service.login("shop").sees("SELECT n FROM t", "7")
        print("After the finish, all clusters have level 5, and release 0.6.0 refuses the service.")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*map(os.path.realpath, sys.argv[1:]))
