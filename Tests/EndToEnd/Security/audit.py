#!/usr/bin/env python3
"""The audit trail, used from outside. Usage: audit.py BINARY [SCENARIO...]"""

import getpass
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios

SINGLE = ("--replication", "single")


def records(place: Place, kind: str) -> list[dict[str, Any]]:
    found = [json.loads(line) for line in place.ask("audit", "--json").splitlines() if line.startswith("{")]
    return [record for record in found if record["kind"] == kind]


def requests(binary: str) -> None:
    """Requests are recorded once, survive kill -9, a backtrack and an outage, and cannot be removed unnoticed."""
    with Fleet(binary, "sqlite") as fleet:
        backup = Path(fleet.work, "disk/backup")
        shop = start(fleet.place("shop"), *SINGLE, "--backup-to", str(backup), "--audit-sql")
        sql(shop, "CREATE TABLE t (v)", "SELECT 1")
        shop.ask("snapshot", "empty")
        sql(shop, "INSERT INTO t VALUES ('undone')")
        shop.ask("add-reader")
        shop.ask("remove", "missing", fails=True)
        shop.ask("backtrack", "--to", "snapshot:empty", "--yes")
        shop.kill()
        start(shop)
        done = [record["text"] for record in records(shop, "succeeded")]
        equal([sum(word in text for text in done) for word in ("snapshot create", "addReader", "backtrack")], [1, 1, 1])
        equal((len(done), len(records(shop, "request"))), (3, 4))
        (refusal,) = records(shop, "refused")
        expect("missing" in refusal["text"] and f"user {getpass.getuser()}" in refusal["caller"], refusal)
        equal(
            [record["text"] for record in records(shop, "sql")],
            ["CREATE TABLE t (v)", "INSERT INTO t VALUES ('undone')"],
        )

        backup.parent.rename(backup.parent.with_name("away"))
        backup.parent.write_text("The destination cannot be reached while this file is in its place.")
        shop.ask("failover")
        fleet.until("the status warns", lambda: "audit records are not in" in shop.ask("status"))
        shop.ask("audit", "--verify", fails=True)
        backup.parent.unlink()
        backup.parent.with_name("away").rename(backup.parent)
        fleet.until("the records have arrived", lambda: "failover" in fleet.tool("audit", str(backup)))
        shop.stop()
        expect("intact" in shop.ask("audit", "--verify"), "the trail is not intact")

        objects = sorted(backup.glob("audit/demo/*/*"))
        for path in (objects[0], objects[-1]):
            whole = path.read_text()
            lines = whole.splitlines(keepends=True)
            for changed in ("".join(lines[1:]), "".join(lines[:-1]), whole.replace("user ", "usr ", 1), None):
                path.unlink() if changed is None else path.write_text(changed)
                expect("PROBLEM" in shop.ask("audit", "--verify", fails=True), f"a change of {path} was not found")
                path.write_text(whole)

        # A copy of the directory begins a chain of its own.
        twin = fleet.place("twin")
        shutil.copytree(shop.directory, twin.directory)
        twin.ask("claim", "--as", "copy")
        for place in (shop, twin):
            place.ask("snapshot", place.name)
            place.ask("audit", "--verify")
        equal(len(list(backup.glob("audit/demo/*"))), 2)


def statements(binary: str, engine: str, user: str) -> None:
    with Fleet(binary, engine) as fleet:
        shop = start(fleet.place("shop"), "--engine", engine, *SINGLE, "--audit-sql")
        identified = "PASSWORD" if engine == "postgresql" else "IDENTIFIED BY"
        sql(shop, "CREATE TABLE t (v int)", f"CREATE USER app {identified} 'hidden-1'", "SELECT 4711")
        for number in range(3):
            sql(shop, f"INSERT INTO t\nVALUES (10{number})")
            shop.ask("failover")
            settle(shop)
        command = [binary, "secrets", "rotate-password", shop.directory, "--stdin"]
        subprocess.run(command, input="hidden-2\n", text=True, stdout=subprocess.DEVNULL, check=True)
        found = records(shop, "sql")
        equal([sum(f"(10{number})" in record["text"] for record in found) for number in range(3)], [1, 1, 1])
        expect(all(f"user={user}" in record["caller"] for record in found if "INSERT INTO t" in record["text"]), found)
        text = shop.ask("audit")
        expect("CREATE USER app" in text and "rotate-password" in text, text)
        expect("hidden-" not in text and "SELECT 4711" not in text, text)
        shop.ask("audit", "--verify")


def postgresql(binary: str) -> None:
    statements(binary, "postgresql", "postgres")


def mariadb(binary: str) -> None:
    statements(binary, "mariadb", "admin")


if __name__ == "__main__":
    run_scenarios(requests, postgresql, mariadb, setup=without_account)
