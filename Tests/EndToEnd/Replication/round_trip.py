#!/usr/bin/env python3
"""Moves a database under load from a plain server to one machine, into a service of three, and out again; needs root.

No acknowledged commit may be lost, and no row may differ after a move. The script prints the longest time without a
commit in each move. BOREALIS_MEBIBYTES sets the size of the database, which is 16 by default.

Usage: round_trip.py BINARY
"""

import os
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import psycopg
from postgresql_move import REMOVAL, SWITCH, Application, Guide, connect, contents, plain_source
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.login import PASSWORD, POSTGRESQL, Login
from support.machines import Fleet, isolate
from support.scenarios import run_scenarios
from support.system import free_port
from support.waiting import TIMEOUT

MEBIBYTES: int = int(os.environ.get("BOREALIS_MEBIBYTES", "16"))
# The network namespace of the test has no other listeners.
PORT: int = 15432


def say(text: str) -> None:
    print(f"{time.strftime('%X')} {text}", flush=True)


def compare(what: str, pause: float, arrived: psycopg.Connection, left: psycopg.Connection) -> None:
    found = contents(arrived)
    equal(found, contents(left))
    say(f"{what}: no row differs in {len(found)} tables, and the writes paused for {pause} s")


def start_cluster(space: Workspace) -> Login:
    space.up("shop", "--name", "shop", "--engine", "postgresql", "--readers", "0", "--port", str(PORT))
    space.tool("parameters", "shop", "set", "wal_level=logical")
    space.tool("patch", "shop")
    password = Path("shop/postgresql/shop/secrets/superuser-password").read_text().strip()
    return Login(POSTGRESQL, "127.0.0.1", PORT, "postgres", password, "shop")


def into_one_machine(space: Workspace, application: Application, source: Login, superuser: Login) -> Login:
    guide, target = Guide(space.binary, space.path), start_cluster(space)
    guide.name(source, target)
    guide.replicate(target)
    say(f"the subscription has copied the tables; the longest wait was {application.ledger.measure_pause()} s")
    said = guide.run(SWITCH)
    pause, arrived = application.move(target)
    say(said.splitlines()[-1])
    compare("from a plain server to one machine", pause, arrived, connect(superuser))
    guide.run(REMOVAL)
    return target


def into_service(space: Workspace, application: Application, source: Login, fleet: Fleet) -> Login:
    (space.path / "master-password").write_text(PASSWORD)
    machine = fleet.machines["a"]
    words = ("import", machine.directory, space.path / "shop", "shop", "--move", "--instances", "2")
    command = machine.command(space.binary, *words, "--password-file", space.path / "master-password")
    application.ledger.measure_pause()
    space.tool("down", "shop")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        expect(any("accepts connections" in line for line in process.stdout), "the import has failed")
        target = replace(fleet.login("shop"), database="shop")
        target.sql("ALTER ROLE CURRENT_USER BYPASSRLS")
        pause, arrived = application.move(target)
        contains(process.stdout.read(), "was moved with its last commit")
        equal(process.wait(TIMEOUT), 0)
    space.stop("shop")
    space.tool("claim", "shop", "--as", "original")
    space.up("shop")
    compare("from one machine to a service of three", pause, arrived, connect(source))
    space.stop("shop")
    return target


def out_of_service(application: Application, source: Login, fleet: Fleet) -> None:
    leader, target = fleet.leader(), replace(source, host="127.0.0.1", port=free_port())
    directory = leader.directory / "clusters" / fleet.cluster("shop")["DbClusterResourceId"]
    application.ledger.measure_pause()
    fleet.rds.stop_db_cluster(DBClusterIdentifier="shop")
    fleet.wait("shop", "stopped")
    said = leader.borealis("export", directory, fleet.work / "plain", f"--parameter=port={target.port}")
    with Exported(said):
        pause, arrived = application.move(target)
        fleet.rds.start_db_cluster(DBClusterIdentifier="shop")
        fleet.wait("shop")
        compare("from the service to a plain server", pause, arrived, connect(source))


def round_trip(space: Workspace) -> None:
    with plain_source(MEBIBYTES) as (source, superuser), Application(source) as application:
        say(f"the source has {source.sql('SELECT pg_size_pretty(pg_database_size(current_database()))')}")
        single = into_one_machine(space, application, source, superuser)
        with Fleet(space.binary) as fleet:
            out_of_service(application, into_service(space, application, single, fleet), fleet)
    say(f"all {len(application.ledger.acknowledged)} acknowledged commits of the ledger were kept")


if __name__ == "__main__":
    isolate()
    run_scenarios(round_trip, setup=Workspace)
