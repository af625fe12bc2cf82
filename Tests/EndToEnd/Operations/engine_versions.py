#!/usr/bin/env python3
"""Patches and major upgrades, with real installations. Usage: engine_versions.py BINARY [SCENARIO...]"""

import re
import subprocess
import time
from pathlib import Path

from support import places
from support.checks import equal, expect
from support.credentials import new_key, without_account
from support.hosts import Fleet, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.system import free_port
from support.workload import (
    IS_FULL_SIZE,
    SINGLE,
    Load,
    add_proxy,
    checksum,
    connect,
    create_ledger,
    fill,
    fleet_with_package,
    install,
    proxy_address,
    shop,
    value,
    versions,
)


def majors(place: Place) -> set[str]:
    return {str(version).split(".")[0] for version in versions(place)}


def patch(binary: str) -> None:
    for readers in ("1", "0"):
        with fleet_with_package(binary) as fleet:
            install(fleet, "17.9")
            place = shop(fleet, "--readers", readers)
            address = add_proxy(place)
            expect("No running server" in place.ask("patch"), "a patch without a change has done something")
            install(fleet, "17.10")
            equal({one["pendingEngineVersion"] for one in place.status()["instances"]}, {"17.10"})
            equal(versions(place), {"17.9"})
            with Load(fleet, [address], 200 if IS_FULL_SIZE else 20) as load:
                place.ask("patch")
                equal(versions(place), {"17.10"})
                place.ask("parameters", "set", "max_prepared_transactions=7")
                place.ask("patch")
            load.check(place, without_errors=True)
            print(f"two patches with {readers} readers: {load.longest_pause:.2f} s at most")
            equal(sql(place, "SHOW max_prepared_transactions", endpoint="reader"), "7")


def refused_patch(binary: str) -> None:
    """A server that cannot start, and an open transaction, leave the running servers alone."""
    with fleet_with_package(binary) as fleet:
        install(fleet, "17.9")
        place = shop(fleet, *SINGLE)
        with connect(places.address(place)) as client:
            programs, real = Path(fleet.work, "pg/bin"), Path(fleet.work, "pg/bin").resolve()
            programs.parent.unlink()
            programs.mkdir(parents=True)
            for program in real.iterdir():
                (programs / program.name).symlink_to(program)
            (programs / "postgres").unlink()
            (programs / "postgres").write_text(
                '#!/bin/sh\n[ "$1" = --version ] && exec echo "postgres (PostgreSQL) 17.11"\necho damaged >&2; exit 1\n'
            )
            (programs / "postgres").chmod(0o755)
            said = place.ask("patch", fails=True)
            expect("damaged" in said and "No instance was restarted" in said, said)
            equal((value(client, "SELECT 1"), versions(place)), (1, {"17.9"}))
            programs.parent.rename(Path(fleet.work, "damaged"))
            install(fleet, "17.10")
            with client.transaction():
                client.execute("INSERT INTO ledger VALUES (1)")
                time.sleep(3)
                expect("long transactions" in place.ask("patch", "--patience", "1s", fails=True), "it has not waited")
        place.ask("patch")
        equal((versions(place), sql(place, "SELECT count(*) FROM ledger")), ({"17.10"}, "1"))


def mysql_patch(binary: str) -> None:
    with Fleet(binary, "mariadb") as fleet:
        place = start(fleet.place("shop"), "--engine", "mariadb", *SINGLE)
        expect(
            "not support a connection proxy" in place.ask("proxy add", fails=True),
            "the refusal does not say that there is no proxy",
        )
        expect(None not in versions(place), "the status has no versions")
        place.ask("parameters", "set", "back_log=77")
        said = place.ask("patch")
        expect("temporary reader" in said and "back_log" in said, said)
        settle(place)
        equal([sql(place, "SELECT @@back_log", endpoint=name) for name in ("cluster", "reader")], ["77", "77"])


def upgrade(binary: str) -> None:
    with fleet_with_package(binary) as fleet:
        place = shop(fleet, *SINGLE, "--class", "local.medium", "--key", new_key(fleet))
        fill(place, 5120 if IS_FULL_SIZE else 20)
        old, before, address = majors(place), checksum(place), add_proxy(place)

        def run(fails: bool = False) -> str:
            command = [binary, "upgrade", place.directory, "--engine-version", "17"]
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
            expect((done.returncode != 0) == fails, done.stdout)
            return done.stdout

        expect("postgresql-17" in run(fails=True), "the missing package is not named")
        install(fleet, "17.10")
        subscription = "CREATE SUBSCRIPTION feed CONNECTION 'host=/nonexistent' PUBLICATION p"
        sql(place, f"{subscription} WITH (connect = false, slot_name = NONE)")
        sql(place, "SET allow_in_place_tablespaces = on", "CREATE TABLESPACE inner_space LOCATION ''")
        said = run(fails=True)
        expect("subscription feed" in said and "tablespace inner_space" in said and "rehears" not in said, said)
        sql(place, "DROP SUBSCRIPTION feed", "DROP TABLESPACE inner_space")
        place.ask("parameters", "set", "trace_recovery_messages=notice")
        expect("parameter trace_recovery_messages" in run(fails=True), "the parameter is not named")
        place.ask("parameters", "reset", "trace_recovery_messages")
        sql(place, "CREATE TABLE obsolete (p regproc)")
        said = run(fails=True)
        expect("obsolete" in said and "was not touched" in said, said)
        sql(place, "DROP TABLE obsolete")
        with Load(fleet, [address], 4) as load:
            said = run()
        load.check(place, without_errors=True)
        print(f"clients of the proxy have waited for {load.longest_pause:.1f} s")
        equal((majors(place), checksum(place), checksum(place, "reader")), ({"17"}, before, before))
        expect("only be upgraded to a later one" in run(fails=True), "a second upgrade was not refused")
        place.ask("failover")
        place.kill()
        fleet.unmount(fleet.work)
        start(place)
        equal((majors(place), checksum(place)), ({"17"}, before))
        # The older version lacks this parameter.
        place.ask("parameters", "set", "transaction_timeout=1h")
        snapshot = re.findall(r"snapshot:[\w-]+", said)[0]
        expect("4711" in place.ask("at", snapshot, "SELECT 4711"), "the past cannot be read")
        place.ask("backtrack", "--to", snapshot, "--yes")
        equal((majors(place), checksum(place), checksum(place, "reader")), (old, before, before))
        expect("transaction_timeout has no effect" in place.ask("check", fails=True), "the parameter is not reported")
        place.ask("parameters", "set", "work_mem=5MB")
        fleet.until("the server has reloaded", lambda: sql(place, "SHOW work_mem") == "5MB")
        place.ask("parameters", "set", "transaction_timeout=2h", fails=True)


def killed_upgrade(binary: str) -> None:
    """kill -9 of all processes, after one step after the other."""
    with fleet_with_package(binary) as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0")
        fill(place, 20)
        old, before = majors(place), checksum(place)
        install(fleet, "17.10")
        for number, step in enumerate(range(0, 26, 2) if IS_FULL_SIZE else (8, 18)):
            sql(place, f"INSERT INTO ledger VALUES ({number})")
            place.ask("snapshot", f"step-{number}")
            command = [binary, "upgrade", place.directory, "--engine-version", "17"]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as upgrading:
                seen: list[str] = []
                while upgrading.poll() is None and len(seen) <= step:
                    doing = re.sub(r" \(\d+ s\)", "", (place.status() or {}).get("underWay", [""])[-1])
                    if any(word in doing for word in ("catalogs", "pg_upgrade", "statistics")) and doing not in seen:
                        seen.append(doing)
                    time.sleep(0.005)
                place.kill()
            expect(seen, "the status has shown no step of the upgrade")
            fleet.unmount(fleet.work)
            start(place)
            equal((checksum(place), sql(place, "SELECT count(*) FROM ledger")), (before, str(number + 1)))
            print(f"killed after {seen[-1]!r}: version {min(majors(place))}", flush=True)
            if majors(place) != old:
                place.ask("backtrack", "--to", f"snapshot:step-{number}", "--yes")
                equal(majors(place), old)
        place.ask("upgrade", "--engine-version", "17")
        equal((majors(place), checksum(place)), ({"17"}, before))


def hosts(binary: str) -> None:
    with fleet_with_package(binary, backup="backup") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        create_ledger(fleet.whole())
        add_proxy(fleet.machines[0])
        install(fleet, "17.9")
        with Load(fleet, [proxy_address(machine) for machine in fleet.machines], 3) as load:
            fleet.others(fleet.writer())[0].ask("upgrade", "--engine-version", "17")
            fleet.until("all hosts run 17.9", lambda: all(versions(one) == {"17.9"} for one in fleet.machines))
            install(fleet, "17.10")
            fleet.machines[0].ask("patch")
            fleet.until("all hosts run 17.10", lambda: all(versions(one) == {"17.10"} for one in fleet.machines))
            fleet.machines[0].ask("failover")
        load.check(fleet.machines[0], without_errors=True)


def regions(binary: str) -> None:
    with fleet_with_package(binary) as fleet:
        listen = f"127.0.0.1:{free_port()}"
        near = shop(fleet, *SINGLE, "--region", "one", "--listen", listen, "--readers", "0")
        follow = ["--follow", listen, "--region", "two", "--listen", f"127.0.0.1:{free_port()}", "--readers", "0"]
        far = start(fleet.place("far"), *follow, *SINGLE)
        install(fleet, "17.9")
        sql(near, "INSERT INTO ledger VALUES (1)")
        near.ask("upgrade", "--engine-version", "17")
        fleet.until("the secondary Region runs 17.9", lambda: versions(far) == {"17.9"})
        install(fleet, "17.10")
        restarts = [line for line in far.ask("patch").splitlines() if "was restarted" in line]
        equal([line.split(":")[0] for line in restarts], ["Region two", "Region one"])
        equal((versions(near), versions(far)), ({"17.10"}, {"17.10"}))
        equal(sql(far, "SELECT count(*) FROM ledger", endpoint="reader"), "1")


if __name__ == "__main__":
    run_scenarios(patch, refused_patch, mysql_patch, upgrade, killed_upgrade, hosts, regions, setup=without_account)
