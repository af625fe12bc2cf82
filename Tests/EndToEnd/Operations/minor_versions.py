#!/usr/bin/env python3
"""PostgreSQL 15.18 never writes after 15.20 has, and a failover stays possible meanwhile. It needs root.

Usage: minor_versions.py BINARY [SCENARIO...]
"""

import glob
import os
import re
import signal
import subprocess
from pathlib import Path

from support import machines
from support.checks import contains, equal, expect
from support.credentials import REGION, without_account
from support.hosts import Fleet, Place, fail_over
from support.ledger import ledgers
from support.outside_postgresql import OutsidePostgreSQL
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.service import SHOP, refused, take_snapshot
from support.system import environment, free_port, run
from support.waiting import wait_until
from support.workload import SINGLE, installation, versions

OLD = "15.18"
TABLE = ("CREATE TYPE price AS (amount numeric, currency text)", "CREATE TABLE orders (total price)")
INSERT, TOTAL = "INSERT INTO orders VALUES ((20, 'USD'))", "SELECT sum((total).amount) FROM orders"
REFUSAL = "install version 15.20 or later"


def newer() -> str:
    """The programs of Debian's current version, which is on the other side of the boundary."""
    programs = Path(installation("extensions"), "bin").resolve()
    said = subprocess.check_output([programs / "postgres", "--version"], text=True)
    expect(int(re.findall(r" 15\.(\d+)", said)[0]) >= 20, f"Debian's package is too old: {said}")
    return str(programs)


def package(place: Place) -> Path:
    return Path(place.fleet.work, f"{place.name}-programs")


def outdated(place: Place) -> Place:
    """Gives a place a machine of its own with the older version."""
    place.prefix += ["env", f"PATH={os.environ['PATH']}:{installation(OLD)}/bin:{package(place)}"]
    return place


def updated(place: Place) -> Place:
    package(place).symlink_to(newer())
    return place


def volume(binary: str) -> None:
    """The older version is refused by a start, a clone, an export and a restart, also if the volume has no record."""
    with Fleet(binary, "postgresql") as fleet:
        shop = start(outdated(fleet.place("shop")), "--engine", "postgresql", "--readers", "1", *SINGLE)
        shop.ask("snapshot", "old")
        updated(shop).ask("patch")
        sql(shop, *TABLE, INSERT)
        shop.ask("snapshot", "new")
        package(shop).unlink()
        contains(shop.ask("check", fails=True), REFUSAL)
        contains(shop.ask("patch", fails=True), REFUSAL, "No instance was restarted")
        (writer,) = (one["identifier"] for one in shop.status()["instances"] if one["role"] == "writer")
        for command in (("reboot", writer), ("failover",), ("backtrack", "--to", "snapshot:new", "--yes")):
            contains(shop.ask(*command, fails=True), "the writer keeps running", REFUSAL)
        equal(sql(shop, TOTAL), "20")
        contains(shop.ask("at", "snapshot:new", "SELECT 1", fails=True), REFUSAL)
        contains(shop.ask("export", f"{fleet.work}/export", fails=True), REFUSAL)
        contains(shop.ask("at", "snapshot:old", "SELECT 4711"), "4711")
        shop.stop()
        contains(shop.ask("up", fails=True), REFUSAL)

        # Earlier releases leave neither the record nor their setting.
        for path in ("/minor-version", "/pgdata/postmaster.opts"):
            shop.ask("fs rm", path)
        contains(shop.ask("up", fails=True), REFUSAL)

        start(updated(shop))
        sql(shop, INSERT)
        equal(sql(shop, TOTAL), "40")


def standby(binary: str) -> None:
    """A newer source is refused, and so is the promotion after the source has been updated."""
    with Fleet(binary, "postgresql") as fleet, OutsidePostgreSQL(programs=f"{installation(OLD)}/bin") as source:
        uri = f"postgresql://postgres@127.0.0.1:{source.login.port}/postgres"
        with environment(PGPASSWORD=source.login.password):
            trial = start(outdated(fleet.place("trial")), "--standby-of", uri, *SINGLE)
            source.stop("fast")
            source.programs = Path(newer())
            source.start()
            contains(outdated(fleet.place("late")).ask("up", "--standby-of", uri, fails=True), REFUSAL)
        source.sql(";".join([*TABLE, INSERT]))
        count = ("sql", "--cluster", trial.directory, "SELECT 4710 + count(*) FROM orders")
        fleet.until("the standby has the row", lambda: "4711" in fleet.tool(*count, fails=None))
        fleet.until("the check explains the state", lambda: REFUSAL in trial.ask("check", fails=None))
        source.stop("fast")
        contains(trial.ask("promote", "--force", fails=True), "remains a standby", REFUSAL)
        updated(trial).ask("promote", "--accept-differences", "--password-file", str(source.path / "password"))
        sql(trial, INSERT)
        equal(sql(trial, TOTAL), "40")


def hosts(binary: str) -> None:
    """The writer stays on the older version until two zones have the newer one, and then never returns."""
    with Fleet(binary, "postgresql") as fleet:
        fleet.join()
        for machine in fleet.machines:
            outdated(machine).start()
        first = fleet.whole()
        contains(updated(first).ask("patch", fails=True), "no second zone", "No instance was restarted")
        contains(first.ask("check", fails=True), "no second zone")
        contains(first.ask("reboot", f"orders-{first.name}-1", fails=True), "no second zone")
        first.ask("chaos", "kill-writer")
        fleet.until("the writer has moved", lambda: fleet.writer() is not first)
        second = fleet.writer()
        equal(sql(second, "SHOW server_version"), OLD)
        contains(second.ask("failover", f"orders-{first.name}-1", fails=True), "no second zone")

        updated(second).ask("patch")
        sql(second, *TABLE, INSERT)
        (last,) = (one for one in fleet.others(first) if one is not second)
        fleet.until("the check explains the state", lambda: REFUSAL in first.ask("check", fails=None))
        contains(second.ask("failover", f"orders-{last.name}-1", fails=True), REFUSAL)
        second.kill("host")
        equal(fleet.writer([first, last]), first)
        sql(first, INSERT)
        second.start("host")
        updated(last)
        fleet.until("the host has noticed", lambda: REFUSAL not in first.ask("check", fails=None))
        equal(sql(fail_over(fleet, last), TOTAL), "40")


def regions(binary: str) -> None:
    """A Region with the older version follows and reads, but does not become the primary."""
    with Fleet(binary, "postgresql") as fleet:
        listen, options = f"127.0.0.1:{free_port()}", ("--readers", "0", *SINGLE)
        near = updated(outdated(fleet.place("near")))
        start(near, "--engine", "postgresql", "--region", "one", "--listen", listen, *options)
        sql(near, *TABLE, INSERT)
        far = outdated(fleet.place("far"))
        start(far, "--follow", listen, "--region", "two", "--listen", f"127.0.0.1:{free_port()}", *options)
        equal((versions(far), sql(far, TOTAL, endpoint="reader")), ({OLD}, "20"))
        contains(far.ask("global switchover", fails=True), REFUSAL)
        contains(far.ask("global failover", "--allow-data-loss", fails=True), REFUSAL)
        sql(near, INSERT)
        updated(far).ask("patch")
        fleet.until("the switchover is accepted", lambda: REFUSAL not in far.ask("global switchover", fails=None))
        equal([one["role"] for one in settle(far)["instances"]], ["writer"])
        sql(far, INSERT)
        equal(sql(far, TOTAL), "60")


def update(machine: machines.Machine) -> None:
    """Gives a machine of a service the newer version, until it loses power."""
    folder = machine.fleet.work / "package"
    run(*machine.command("mount", "-t", "tmpfs", "-o", "mode=755", "none", folder))
    run(*machine.command("ln", "-s", newer(), folder / "bin"))


def await_outdated(fleet: machines.Fleet, *older: machines.Machine) -> None:
    """Waits until `check` says of exactly these machines that they could not follow a writer of the newer version."""
    command = fleet.machines[fleet.front].command(fleet.binary, "check", fleet.directory)

    def named() -> set[str]:
        said = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        return set(re.findall(rf"Machine (\w) has version {OLD} .* cannot run the writer", said))

    wait_until("the check explains the state", lambda: named() == {one.name for one in older}, 1)


def expect_no_patch(fleet: machines.Fleet, patch: dict[str, object], reason: str) -> None:
    fleet.wait("shop")
    fleet.rds.modify_db_cluster(**patch)
    wait_until("the patch is refused", lambda: any("not carried" in one and reason in one for one in fleet.events()), 1)
    equal(fleet.wait("shop")["EngineVersion"], OLD)


def service(binary: str) -> None:
    """The only instance of a cluster, and that of its restore, move to the machines whose version may write."""
    fleet = machines.Fleet(binary)
    (fleet.work / "package").mkdir()
    fleet.environment["PATH"] += f":{installation(OLD)}/bin:{fleet.work}/package/bin"
    with fleet:
        # The API accepts only a version that the leader has, so that machine is updated first, and is never lost.
        first = fleet.leader()
        others = [one for one in fleet.machines.values() if one is not first]
        fleet.front = first.name
        fleet.route()
        login = fleet.create("shop", instances=0)
        fleet.add_instance("shop", "shop-1", AvailabilityZone=REGION + first.name)
        fleet.wait("shop")
        wait_until("only the instance has a host", lambda: fleet.hosts() == [first.name], 1)
        version = run(f"{newer()}/postgres", "--version").split()[2]
        patch = SHOP | {"EngineVersion": version, "ApplyImmediately": True}
        with ledgers(login, interval=0.5) as (ledger,):
            began = login.sql("SELECT pg_postmaster_start_time()")
            # The request arrives before the leader has noticed the update.
            update(first)
            expect_no_patch(fleet, patch, "no second zone")
            await_outdated(fleet, *others)
            instance, state = {"DBInstanceIdentifier": "shop-1"}, "InvalidDBInstanceState"
            contains(refused(state, fleet.rds.reboot_db_instance, **instance), "no second zone")
            resized = instance | {"DBInstanceClass": "db.t4g.large", "ApplyImmediately": True}
            contains(refused(state, fleet.rds.modify_db_instance, **resized), "no second zone")
            equal(login.sql("SELECT pg_postmaster_start_time()"), began)

            (server,) = (pid for pid, words in first.processes().items() if words[0].endswith("/postgres"))
            os.kill(server, signal.SIGKILL)
            login.sees(f"SELECT pg_postmaster_start_time() > '{began}'", "t")
            # The older version would not start if the newer one had written meanwhile.
            equal(login.sql("SHOW server_version"), OLD)
            ledger.advance()
            wait_until("the former host has ended", lambda: first.name not in fleet.hosts(), 1)
            second, last = others if fleet.hosts() == [others[0].name] else reversed(others)
            expect_no_patch(fleet, patch, f"has only version {OLD}")

            update(second)
            await_outdated(fleet, last)
            fleet.wait("shop")
            fleet.rds.modify_db_cluster(**patch)
            equal(fleet.wait("shop")["EngineVersion"], version)
            equal(login.sql("SHOW server_version").split()[0], version)
            login.sql(";".join([*TABLE, INSERT]))
            second.lose()
            ledger.advance()
            equal(fleet.hosts(), [first.name])
            login.sql(INSERT)
            equal(login.sql(TOTAL), "40")
            await_outdated(fleet, last)

        second.power_on()
        update(second)
        second.start()
        fleet.wait("shop")
        take_snapshot(fleet, "shop", "new")
        restored = {"DBClusterIdentifier": "copy", "SnapshotIdentifier": "new", "Engine": login.engine}
        fleet.rds.restore_db_cluster_from_snapshot(**restored)
        fleet.add_instance("copy", "copy-1", AvailabilityZone=REGION + last.name)
        fleet.wait("copy")
        copy = fleet.login("copy")
        copy.sql(INSERT)
        equal((copy.sql("SHOW server_version").split()[0], copy.sql(TOTAL)), (version, "60"))
        ledger.verify(copy)


if __name__ == "__main__":
    machines.isolate()
    # The machine's own server could be on either side of the boundary, so these processes do not see it.
    for server in glob.glob("/usr/lib/postgresql/*/bin/postgres"):
        subprocess.run(["mount", "--bind", "/dev/null", server], check=True)
    run_scenarios(volume, standby, hosts, regions, service, setup=without_account)
