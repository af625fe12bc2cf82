#!/usr/bin/env python3
"""Runs two Regions of three machines each under load. Exit code 1 where the ledger does not hold.

Each Region has its own etcd and its own certificate authority, and a third authority connects them. The recovery point
is zero, so no fault may lose an acknowledged commit.
"""

import argparse
import json
import os
import signal
import sys
import time

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Machine
from support.ledger import HostLedger
from support.sessions import sql


class Region:
    def __init__(self, fleet: Fleet, name: str, keys: str, *options: str) -> None:
        self.fleet, self.name = fleet, name
        self.options = ["--region", name, "--region-bundle", f"{keys}/{name}.pem", *options]
        fleet.join()
        self.machines = fleet.machines
        for machine in self.machines:
            self.start(machine)

    def start(self, machine: Machine) -> None:
        machine.start("etcd", "node", "control")
        machine.start("host", options=self.options)

    def running(self) -> list[Machine]:
        return [machine for machine in self.machines if "host" in machine.running]

    def holder(self) -> Machine:
        """The machine of the latest writer assignment."""

        def assigned() -> Machine | None:
            names = [
                line.split("assigned the writer to host ")[1].split()
                for machine in self.machines
                for line in machine.said("control").splitlines()
                if "assigned the writer to host " in line
            ]
            name = max(names, key=lambda words: int(words[3].rstrip(":")), default=[None])[0]
            return next((machine for machine in self.running() if machine.name == name), None)

        return self.fleet.until(f"a host of {self.name} holds the volume", assigned)


def states(machine: Machine) -> dict[str, str]:
    said = machine.ask("global status", "--json", fails=None) if machine.status() else ""
    return {one["name"]: one["state"] for one in json.loads(said)["regions"]} if said.startswith("{") else {}


def settled(primary: Region, secondary: Region) -> None:
    wanted = {primary.name: "writing", secondary.name: "following"}
    for region in (primary, secondary):
        for machine in region.running():
            region.fleet.until(
                f"{machine.name} of {region.name} sees {wanted}", lambda machine=machine: states(machine) == wanted
            )


def check(ledger: HostLedger, primary: Region, secondary: Region, what: str, begin: float) -> None:
    settled(primary, secondary)
    ledger.check(primary.running() + secondary.running())
    # A reader endpoint without readers would route to the writer.
    for machine in secondary.running():
        secondary.fleet.until(
            f"{machine.name} of {secondary.name} has a reader",
            lambda machine=machine: any(
                one["host"] == machine.name and one["state"] == "available"
                for one in (machine.status() or {}).get("instances", [])
            ),
        )
    took, wait = time.monotonic() - begin, ledger.longest_wait(begin)
    print(f"{options.engine}, {what}: {took:.0f} s, at most {wait:.1f} s without a commit", flush=True)


def lose(region: Region, machine: Machine) -> None:
    machine.kill()
    region.fleet.unmount(machine.root)


def run(first: Fleet, second: Fleet) -> None:
    keys = first.work + "/between"
    first.tool("certs", keys, "--name", "orders", "--host", "eu", "--host", "us")
    eu = Region(first, "eu", keys)
    sql(first.writer(), "CREATE TABLE before (v TEXT)", "INSERT INTO before VALUES ('copied')")
    # This address need not be that of the writer's host.
    us = Region(second, "us", keys, "--follow", first.others(first.writer())[0].address + ":7500")
    settled(eu, us)
    us.machines[0].ask("global recovery-point", "0s")
    ledger = HostLedger(first, eu.machines + us.machines)
    second.endings.append(ledger.pause)
    check(ledger, eu, us, "two Regions", time.monotonic())
    expect(
        sql(us.machines[1], "SELECT v FROM before", endpoint="reader") == [["copied"]], "the initial copy lacks a row"
    )

    begin, lost = time.monotonic(), [(region, region.holder()) for region in (us, eu)]
    for region, machine in lost:
        lose(region, machine)
        check(ledger, eu, us, f"{region.name} loses the machine that holds its volume", begin)
        begin = time.monotonic()
    expect(
        not any("pages are compared" in machine.said("host") for machine in us.machines),
        "a host failover has needed a page comparison",
    )
    for region, machine in lost:
        region.start(machine)
    check(ledger, eu, us, "both machines return", begin)

    begin = time.monotonic()
    second.others(us.holder())[0].ask("global switchover")
    check(ledger, us, eu, "switchover", begin)

    lose(us, us.holder())
    ledger.goes_on(us.running())
    for machine in us.running():
        lose(us, machine)
    first.others(eu.holder())[0].ask("global failover", "--allow-data-loss")
    ledger.check(eu.machines)
    # With the clients running, six machines on two cores can take minutes for the base backup and the comparison.
    ledger.pause()
    for machine in us.machines:
        us.start(machine)
    settled(eu, us)
    ledger.resume()
    begin = time.monotonic()
    check(ledger, eu, us, "after a host failover, the loss of the Region, and its return", begin)
    ledger.pause()
    for machine in us.machines if options.engine == "sqlite" else []:
        expect(sql(machine, "PRAGMA integrity_check", endpoint="reader") == [["ok"]], "integrity_check finds damage")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("--engine", choices=["sqlite", "postgresql"], default="sqlite")
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it was told to end"))
with (
    Fleet(os.path.abspath(options.borealis), options.engine) as one,
    Fleet(os.path.abspath(options.borealis), options.engine) as other,
):
    run(one, other)
print("two Regions of three machines: nothing that was acknowledged is lost")
