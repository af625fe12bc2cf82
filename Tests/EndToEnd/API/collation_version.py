#!/usr/bin/env python3
"""collation_version.py BINARY: moves a PostgreSQL cluster to another version of glibc, as the manual describes.

Borealis asks `getconf` for the version, so the test replaces that program in a private mount namespace, which needs
root. The order of text does not change, and a rebuilt index is recognized by its new file.
"""

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from support.checks import equal, expect
from support.login import POSTGRESQL
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import wait_until

SHOP, GROUP = {"DBClusterIdentifier": "shop"}, {"DBClusterParameterGroupName": "own"}
GETCONF, NEW_VERSION = "/usr/bin/getconf", "9.99"


@contextlib.contextmanager
def new_glibc(folder: Path) -> Iterator[None]:
    original, replacement = shutil.copy(GETCONF, folder), folder / "replacement"
    replacement.write_text(
        f'#!/bin/sh\n[ "$1" = GNU_LIBC_VERSION ] || exec {original} "$@"\necho glibc {NEW_VERSION}\n'
    )
    replacement.chmod(0o755)
    subprocess.run(["mount", "--bind", replacement, GETCONF], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", GETCONF], check=True)


def rebuild(service: Service) -> None:
    """The cluster refuses to start until the parameter is set, and then rebuilds its indexes once."""
    rds, index_file = service.rds, "SELECT pg_relation_filenode('words_pkey')"
    family = rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    rds.create_db_cluster_parameter_group(**GROUP, DBParameterGroupFamily=family, Description="-")
    shop = service.create("shop", instances=2, **GROUP)
    shop.sql("CREATE TABLE words (word text PRIMARY KEY); INSERT INTO words VALUES ('Z'), ('a')")
    original = shop.sql(index_file)
    rds.stop_db_cluster(**SHOP)
    service.wait("shop", "stopped")

    with new_glibc(service.work):
        rds.start_db_cluster(**SHOP)
        remedy = f"borealis.collation_version to {NEW_VERSION}"
        wait_until("an event names the remedy", lambda: remedy in str(service.events(EventCategories=["failure"])))
        wait_until("the cluster has failed", lambda: service.cluster("shop")["Status"] == "failed")
        expect(shop.attempt("SELECT 1").returncode != 0, "the cluster serves the indexes of another version")

        # The service keeps trying to start the cluster.
        version = {"ParameterName": "borealis.collation_version", "ParameterValue": NEW_VERSION}
        rds.modify_db_cluster_parameter_group(**GROUP, Parameters=[version | {"ApplyMethod": "pending-reboot"}])
        rebuilt = wait_until("the cluster serves", lambda: shop.attempt(index_file).stdout.strip())
        expect(rebuilt != original, "the cluster has accepted a client before rebuilding the index")
        wait_until("the cluster is available", lambda: service.cluster("shop")["Status"] == "available")
        service.wait("shop")
        shop.sql("INSERT INTO words VALUES ('B')")
        shop.denied("INSERT INTO words VALUES ('a')", "words_pkey")
        ordered = "SET enable_sort = off; SELECT word FROM words WHERE pg_is_in_recovery() ORDER BY word"
        service.login("shop", "ReaderEndpoint").sees(ordered, "a\nB\nZ")

        rds.stop_db_cluster(**SHOP)
        service.wait("shop", "stopped")
        rds.start_db_cluster(**SHOP)
        service.wait("shop")
        equal(shop.sql(index_file), rebuilt)


if __name__ == "__main__":
    if os.environ.get("BOREALIS_ISOLATED_PROCESS") != str(os.getpid()):
        os.environ["BOREALIS_ISOLATED_PROCESS"] = str(os.getpid())
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    run_scenarios(rebuild, setup=Service)
