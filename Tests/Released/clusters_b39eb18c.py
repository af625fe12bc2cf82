#!/usr/bin/env python3
"""Opens the clusters and services that release 0.6.0 (commit b39eb18c) made.

The data names the folder in which it was made, and fixed ports. Private namespaces provide both, so the script needs
root. It also needs zstd, PostgreSQL and boto3.
"""

import configparser
import json
import sys
from dataclasses import replace

sys.dont_write_bytecode = True
from stored import TOTALS, WRITE, WRITTEN, query, run_checks, running, value
from support.branches import parse_uri
from support.checks import contains, equal, expect
from support.released import PLACE, unpack
from support.service import SHOP, SMALL, Service, refused
from support.system import run
from support.waiting import wait_until

COMMIT, PASSWORD = "b39eb18c", "fixture-only"


def standby(binary: str) -> None:
    """The standby cluster serves reads without its source, and can be promoted."""
    directory, totals = unpack(COMMIT, "standby"), "5000,12502500,2000000"
    with running(binary, directory):
        equal(json.loads(run(binary, "status", directory, "--json"))["formatLevel"], 4)
        equal(query(binary, directory, TOTALS), totals)
        equal(query(binary, directory, "SELECT pg_is_in_recovery()::int"), "1")
        equal(value(binary, "at", directory, "snapshot:small", "--mode", "csv", TOTALS), "2000,2001000,800000")
        run(binary, "promote", directory, "--force")
        equal(query(binary, directory, TOTALS), totals)
        run(binary, "sql", "--cluster", directory, WRITE)
        equal(value(binary, "at", directory, "latest", "--mode", "csv", WRITTEN), "5000")
        run(binary, "backups", "verify", directory)


def regions(binary: str) -> None:
    """Both Regions have the data, replicate, and can exchange their roles."""
    folder = unpack(COMMIT, "regions")
    eu, us = folder / "eu", folder / "us"
    with running(binary, us), running(binary, eu):

        def status() -> dict:
            return json.loads(run(binary, "global", "status", us, "--json"))

        wait_until("eu follows", lambda: [one["state"] for one in status()["regions"]] == ["writing", "following"])
        equal((status()["primary"], status()["formatLevel"]), ("us", 4))
        equal(query(binary, us, TOTALS), "2000,2001000,800000")
        equal(query(binary, eu, TOTALS, "reader"), "2000,2001000,800000")
        run(binary, "sql", "--cluster", us, WRITE)
        run(binary, "global", "switchover", us, "eu")
        equal(query(binary, eu, "UPDATE later SET n = n + 1 RETURNING n"), "2001")
        equal(query(binary, eu, "PRAGMA integrity_check"), "ok")
        run(binary, "global", "switchover", eu, "us")
        equal(query(binary, us, WRITTEN), "2001")


def service(binary: str) -> None:
    """The backtracked cluster and its branch keep their data and passwords, and the limited key its limits."""
    unpack(COMMIT, "service")
    served = Service(binary, *SMALL, f"--key=file:{PLACE}/fixture.key")
    served.directory = PLACE / "rds"
    with served:
        for name in ("shop", "shop-pr"):
            served.wait(name)
        parent, branch = served.login("shop", password=PASSWORD), parse_uri((PLACE / "branch-uri").read_text())
        for login, totals in ((parent, "3000,4501500,1200000"), (branch, "4000,8002000,1600000")):
            login.sees(TOTALS, totals)
            equal(login.sql(f"{WRITE}; {WRITTEN}"), totals.split(",")[0])
        replace(branch, password=PASSWORD).denied("SELECT 1", "password authentication failed")

        profiles = configparser.ConfigParser()
        profiles.read(PLACE / "limited-profile")
        key, secret = (profiles["ci"][name] for name in ("aws_access_key_id", "aws_secret_access_key"))
        limited = served.client("rds", key=key, secret=secret)
        equal(served.cluster("shop", limited)["DBClusterIdentifier"], "shop")
        refused("AccessDenied", limited.stop_db_cluster, **SHOP)


def unstarted(binary: str) -> None:
    """A branch that still has the passwords of its parent is cleaned before it accepts a client."""
    served = Service(binary)
    served.directory = unpack(COMMIT, "unstarted")
    contains((served.directory / "catalog.json").read_text(), "still has the passwords of its parent")
    with served:
        master = served.login("shop", password=PASSWORD)
        parents = [master, replace(master, user="app", password="app-fixture-only")]
        formers = [replace(login, host=served.cluster("shop-new")["Endpoint"]) for login in parents]
        served.add_instance("shop-new", "shop-new-1")

        def is_available() -> bool:
            for login in formers:
                expect(login.attempt("SELECT 1").returncode, f"the branch has accepted the password of {login.user}")
            return served.instance("shop-new-1")["DBInstanceStatus"] == "available"

        wait_until("the branch has started", is_available, 0.05)
        served.rds.modify_db_cluster(DBClusterIdentifier="shop-new", MasterUserPassword="own-Password-2")
        served.wait("shop-new")
        served.login("shop-new", password="own-Password-2").sees(TOTALS, "1000,500500,400000")
        for parent, former in zip(parents, formers, strict=True):
            parent.sees(TOTALS, "1000,500500,400000")
            former.denied("SELECT 1", "password authentication failed")


if __name__ == "__main__":
    run_checks(standby, regions, service, unstarted)
