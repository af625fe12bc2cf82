#!/usr/bin/env python3
"""Checks that parameters, settings and passwords arrive wherever a PostgreSQL cluster runs next.

The scenarios are `single` (one directory and its backup), `hosts` (three machines) and `regions` (two Regions).
"""

import argparse
import glob
import json
import os
import shutil
import signal
import stat
import sys
from collections.abc import Callable
from typing import Any

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Place
from support.sessions import sql

SLOT = """SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')
WHERE NOT EXISTS (SELECT FROM pg_replication_slots)"""


def read(path: str) -> str:
    with open(path) as file:
        return file.read()


def write(path: str, text: str) -> None:
    """Replaces a file atomically, as an editor does."""
    with open(path + ".tmp", "w") as file:
        file.write(text)
    os.rename(path + ".tmp", path)


def settings(place: Place) -> dict[str, Any]:
    return json.loads(read(place.directory + "/cluster.json"))


def edit(place: Place, change: Callable[[dict[str, Any]], object]) -> None:
    file = settings(place)
    change(file)
    write(place.directory + "/cluster.json", json.dumps(file))


def show(place: Place, name: str, endpoint: str = "cluster") -> str:
    return sql(place, f"SHOW {name}", endpoint=endpoint)[0][0]


def pending(place: Place) -> list[list[str]]:
    return [one.get("pendingRestart", []) for one in (place.status() or {}).get("instances", [])]


def problems(place: Place) -> str:
    return "\n".join((place.status() or {}).get("definitionProblems", []))


def password_file(place: Place) -> str:
    return glob.glob(place.directory + "/postgresql/*/secrets/superuser-password")[0]


def refused(place: Place, assignment: str, reason: str) -> None:
    before = settings(place).get("parameters")
    said = place.ask("parameters", "set", assignment, fails=True)
    expect(reason in said, f"{assignment} was refused with: {said}")
    expect(settings(place).get("parameters") == before, f"{assignment} was refused, but is in cluster.json")


def change_password(fleet: Fleet, place: Place, places: list[Place]) -> None:
    """Changes the password in the database and in the file of a directory that does not run the writer."""
    sql(place, "ALTER ROLE postgres PASSWORD 'second-password'")
    write(password_file(place), "second-password\n")

    def has_spread() -> bool:
        expect(read(password_file(place)) == "second-password\n", "the edited password file was overwritten")
        return all(read(password_file(other)) == "second-password\n" for other in places)

    fleet.until("all directories have the new password", has_spread)


def single(fleet: Fleet) -> None:
    backup = fleet.work + "/backup"
    shop = fleet.place("shop").up("--engine", "postgresql", "--replication", "single", "--backup-to", backup)
    shop.ask("parameters", "set", "work_mem=24MB", "wal_level=logical", "archive_command=true hunter2")
    expect(pending(shop) == [["wal_level"]] * 2, f"these wait for a restart: {pending(shop)}")
    expect("demo-2 waits for a restart to apply wal_level" in shop.ask("status"), "status omits the restart")
    fleet.until("both reload", lambda: {show(shop, "work_mem", one) for one in ("cluster", "reader")} == {"24MB"})
    refused(shop, "shared_preload_libraries=missing", "missing")
    refused(shop, "ssl_ciphers=unknown", "cipher")
    refused(shop, "fsync=off", "commits could be lost")

    edit(shop, lambda file: file["parameters"].update(work_mem="12 furlongs"))
    fleet.until("the invalid edit is reported", lambda: "12 furlongs" in problems(shop))
    shop.ask("failover")
    expect((show(shop, "wal_level"), show(shop, "work_mem")) == ("logical", "24MB"), "the new writer has other values")
    fleet.until("no instance waits", lambda: pending(shop) == [[], []])
    edit(shop, lambda file: file["parameters"].update(work_mem="12MB"))
    fleet.until("the edit is applied", lambda: show(shop, "work_mem") == "12MB" and not problems(shop))
    sql(shop, SLOT)
    refused(shop, "wal_level=replica", "logical replication slot")

    def stored() -> str:
        try:
            return "".join(read(path) for path in glob.glob(backup + "/*/definitions/*"))
        except FileNotFoundError:
            return ""

    text = fleet.until("the backup has the definition", lambda: (text := stored()) and "12MB" in text and text)
    for secret in ("hunter2", "PRIVATE KEY", read(password_file(shop)).strip()):
        expect(secret not in text, "the backup reveals a secret")

    # This is a directory as the previous release leaves it, with parameters that are too low for its data.
    shop.kill()
    fleet.unmount(shop.directory)
    os.remove(shop.directory + "/definition.json")
    edit(shop, lambda file: file["parameters"].pop("wal_level"))
    os.chmod(shop.directory + "/cluster.json", 0o644)
    shop.up()
    expect((show(shop, "wal_level"), show(shop, "work_mem")) == ("logical", "12MB"), "the restart has other values")
    expect(stat.S_IMODE(os.stat(shop.directory + "/cluster.json").st_mode) == 0o600, "cluster.json is not private")
    shop.stop()
    shop.ask("parameters", "reset", "work_mem")
    expect("work_mem" not in settings(shop)["parameters"], "a stopped cluster's parameter was not reset")


def hosts(fleet: Fleet) -> None:
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    first = fleet.whole()
    editor, stale = fleet.others(first)
    editor.ask("parameters", "set", "wal_level=logical", "work_mem=24MB")
    fleet.until("all instances wait for a restart", lambda: pending(first) == [["wal_level"]] * 3)
    stale.ask("modify", f"orders-{stale.name}-1", "--tier", "5")

    # A host that was stopped during a change has an old copy, and a command line with the old destination.
    stale.stop("host")
    editor.ask("parameters", "reset", "work_mem")
    moved = fleet.backup + "-moved"
    edit(editor, lambda file: file.update(backupTo=moved, backupDays=3))
    fleet.until("the edit reaches the writer's host", lambda: settings(first).get("backupDays") == 3)
    expect("waits for a restart to apply backupTo" in problems(first), "status omits the changed destination")
    for _ in range(2):
        stale.start("host")
        fleet.until("the host runs", stale.status)
        file = settings(stale)
        expect((file["parameters"], file["backupTo"]) == ({"wal_level": "logical"}, moved), f"a stale host has {file}")
        stale.stop("host")

    stale.wipe("host")
    stale.start("host")
    fleet.whole()
    file = settings(stale)
    expect((file["backupTo"], file["instances"][0]["tier"]) == (moved, 5), f"a new directory has {file}")

    first.ask("failover", f"orders-{editor.name}-1")
    fleet.writer()
    sql(editor, SLOT)
    change_password(fleet, first, fleet.machines)
    editor.kill()
    writer = fleet.writer(fleet.others(editor))
    expect((show(writer, "wal_level"), show(writer, "work_mem")) == ("logical", "4MB"), "the new writer differs")
    expect(sql(writer, "SELECT slot_name FROM pg_replication_slots") == [["cdc"]], "the slot is lost")


def regions(fleet: Fleet) -> None:
    east, west = fleet.place("east"), fleet.place("west")
    addresses = [address + ":7401" for address in fleet.network.addresses.values()]
    small = ["--replication", "single", "--readers", "0"]
    own = ["--tier", "io-optimized", "--backup-to", fleet.work + "/east-backup"]
    east.up("--engine", "postgresql", "--region", "east", "--listen", addresses[0], *small, *own)
    east.ask("parameters", "set", "timezone=Europe/Berlin")
    west.up("--follow", addresses[0], "--listen", addresses[1], *small)
    file = settings(west)
    expect((file["storageTier"], file.get("backupTo")) == ("io-optimized", None), f"a new Region has {file}")
    expect(show(west, "timezone", "reader") == "Europe/Berlin", "a new Region lacks the parameters")

    west.ask("parameters", "set", "work_mem=24MB")
    fleet.until("the primary reloads", lambda: show(east, "work_mem") == "24MB")
    edit(east, lambda file: file.update(localParameters={"work_mem": "8MB"}))
    fleet.until("the primary has its own value", lambda: show(east, "work_mem") == "8MB")
    change_password(fleet, west, [east, west])

    east.kill()
    fleet.unmount(east.directory)
    fleet.tool("global", "failover", west.directory, "--allow-data-loss")
    expect(show(west, "work_mem") == "24MB", "the new primary has another value")
    west.ask("parameters", "set", "timezone=Asia/Tokyo")
    east.up()
    fleet.until("the old primary follows", lambda: settings(east)["parameters"]["timezone"] == "Asia/Tokyo")
    expect(settings(west)["parameters"]["timezone"] == "Asia/Tokyo", "the stale copy has overwritten a revision")


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in (single, hosts, regions)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("borealis")
    parser.add_argument("scenarios", nargs="+", choices=list(scenarios))
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("it was told to end"))
    if "hosts" in options.scenarios and not shutil.which("etcd"):
        sys.exit("the scenario `hosts` needs etcd")
    for name in options.scenarios:
        with Fleet(os.path.abspath(options.borealis), "postgresql", backup="backup") as fleet:
            scenarios[name](fleet)
        print(f"{name}: passed", flush=True)


main()
