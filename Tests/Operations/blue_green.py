#!/usr/bin/env python3
"""Blue/green deployments under load. Usage: blue_green.py BINARY [SCENARIO...]"""

import contextlib
import subprocess
import time
from collections.abc import Iterator

from workload import (
    IS_FULL_SIZE,
    SINGLE,
    Fleet,
    Load,
    Place,
    add_proxy,
    checksum,
    connect,
    equal,
    expect,
    fill,
    fleet_with_package,
    free_port,
    install,
    shop,
    sites,
    sql,
    start,
    value,
)


@contextlib.contextmanager
def clusters(binary: str) -> Iterator[tuple[Fleet, Place, Place]]:
    """A running blue cluster with logical WAL, and the place for green."""
    with fleet_with_package(binary) as fleet:
        blue, green = shop(fleet, *SINGLE, "--port", str(free_port())), fleet.place("green")
        install(fleet, "17.10")
        try:
            expect("wal_level" in blue.ask("blue-green create", green.directory, fails=True), "wal_level is not named")
            blue.ask("parameters", "set", "wal_level=logical")
            blue.ask("patch")
            yield fleet, blue, green
        finally:
            green.ask("down", fails=None)


def major(address: str) -> int:
    with connect(address) as connection:
        return int(value(connection, "SHOW server_version_num")) // 10000


def switches(binary: str) -> None:
    with clusters(binary) as (fleet, blue, green):
        fill(blue, 1024 if IS_FULL_SIZE else 5)
        sql(blue, "CREATE TABLE keyless (n int)")
        expect("keyless" in blue.ask("blue-green create", green.directory, fails=True), "the table is not named")
        sql(blue, "ALTER TABLE keyless REPLICA IDENTITY FULL", "CREATE DATABASE second")
        address, proxy, before = sites.address(blue), add_proxy(blue), checksum(blue)
        old = major(address)
        with Load(fleet, [address, proxy], 8) as load:
            blue.ask("blue-green create", green.directory, "--engine-version", "17")
            sql(blue, "ALTER TABLE ledger ADD extra int", fails=True)
            sql(green, "INSERT INTO ledger VALUES (-1)", fails=True)
            blue.ask("failover")
            load.goes_on()
            load.longest_pause = 0
            for version in (17, old, 17):
                with connect(address, autocommit=False) as unfinished:
                    unfinished.execute("INSERT INTO ledger VALUES (-2)")
                    blue.ask("blue-green switch")
                    unfinished.close()
                load.goes_on()
                equal((major(address), major(proxy)), (version, version))
        print(f"three switches with an open transaction: {load.longest_pause:.2f} s at most")
        green.ask("blue-green status")
        for place in (blue, green):
            load.check(place, without_errors=False)
            equal((checksum(place), sql(place, "SELECT count(*) FROM ledger WHERE n < 0")), (before, "0"))
        green.ask("blue-green finish")
        sql(green, "ALTER TABLE ledger ADD extra int")
        equal(sql(green, "SELECT count(*) FROM pg_replication_slots"), "0")
        green.ask("detach")
        sql(blue, "INSERT INTO ledger VALUES (-1)", fails=True)


def interruptions(binary: str) -> None:
    """The command and then a cluster are killed during switches, and no commit is lost."""
    with clusters(binary) as (fleet, blue, green):
        address = sites.address(blue)
        blue.ask("blue-green create", green.directory, "--engine-version", "17")
        with Load(fleet, [address], 4) as load:
            for number in range(12 if IS_FULL_SIZE else 4):
                with subprocess.Popen([binary, "blue-green", "switch", blue.directory]) as switching:
                    record = f"{blue.directory}/blue-green.json"
                    while switching.poll() is None and not is_switching(record):
                        time.sleep(0.002)
                    time.sleep(0.04 * number * (1 if IS_FULL_SIZE else 3))
                    switching.kill()
                if number % 2:
                    blue.kill()
                    fleet.unmount(blue.directory)
                    start(blue)
                blue.ask("blue-green switch")
                load.goes_on()
        blue.ask("blue-green status")
        for place in (blue, green):
            load.check(place, without_errors=False)
        equal(*(sql(place, "SELECT count(*) FROM ledger") for place in (blue, green)))


def is_switching(record: str) -> bool:
    with open(record) as file:
        return '"unfinished"' in file.read()


if __name__ == "__main__":
    sites.run_scenarios(switches, interruptions)
