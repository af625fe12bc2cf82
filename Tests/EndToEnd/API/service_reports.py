#!/usr/bin/env python3
"""Reads what a service of several machines reports during faults, and after an interrupted major upgrade."""

import contextlib
import json
import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from machines import PAUSING, scrape
from partial_faults import suspended
from service_operations import attempt
from support.browser import Browser
from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL
from support.machines import Fleet, Machine, isolate, settle
from support.relay import Proxy
from support.scenarios import run_scenarios
from support.service import restore_snapshot
from support.system import run
from support.waiting import wait_until
from support.workload import UPGRADE_SOURCE, installation

INTERNAL = re.compile(r"\bh[0-9a-f]{9,}\b|up\.log")


def check(fleet: Fleet) -> str:
    """The messages of `borealis check`, one in a line."""
    done = attempt(fleet, "check", fleet.directory, "--json", "--min-free", "10MB")
    return "\n".join(one["message"] for one in json.loads(done.stdout)["findings"])


def machine_of(fleet: Fleet, instance: str) -> Machine:
    return fleet.machines[fleet.instance(instance)["AvailabilityZone"][-1]]


def running(fleet: Fleet, program: str) -> dict[int, list[str]]:
    """The arguments of a program's processes, except those that only ask for its version."""
    up = [one for one in fleet.machines.values() if one.holder]
    processes = [pair for one in up for pair in one.processes().items()]
    return {pid: words for pid, words in processes if words[0].endswith(program) and "--version" not in words}


def lost_machine(fleet: Fleet) -> None:
    """The console, `check` and the events show where the instances run, and an event reports a power cut."""
    fleet.create("orders", instances=2)
    settle(fleet)
    lost = machine_of(fleet, "orders-2")
    fleet.route(avoiding=lost.name)
    front, seen = fleet.machines[fleet.front], []
    with Browser() as browser, contextlib.closing(Proxy(front.address, 7480, listen="127.0.0.1")) as relay:
        browser.send("Security.setIgnoreCertificateErrors", ignore=True)

        def has_moved() -> bool:
            seen.extend([check(fleet), fleet.listing()])
            with contextlib.suppress(fleet.rds.exceptions.ClientError):
                return machine_of(fleet, "orders-2") != lost and len(fleet.hosts()) == 2
            return False

        lost.lose()
        wait_until("the reader has moved", has_moved)
        fleet.wait("orders")
        # A login ends with the leader, which may have been on the lost machine.
        link = front.borealis("console", fleet.directory, "--no-browser").strip()
        browser.open(re.sub(r"//[^/]+", f"//{relay.address}", link, count=1))
        browser.click("orders")
        zone = machine_of(fleet, "orders-2").name
        browser.sees(f"Zone {lost.name}", ".zone.lost")
        browser.sees(f"on machine {zone}", ".zone:not(.lost) .instance.reader")
        browser.sees("after the loss of machine", ".notice")
        browser.sees(f"on machine {lost.name} is down", ".notice")
        expect("Restore zone" not in browser.text(), "the console offers to end a drill")
        seen += [browser.text(), check(fleet), *fleet.events()]
    equal([line for text in seen for line in text.splitlines() if INTERNAL.search(line)], [])
    expect("Every cluster has all" not in fleet.listing(), "the missing copy is not reported")

    lost.boot()
    wait_until("the return is posted", lambda: any(f"Machine {lost.name} is back" in one for one in fleet.events()))
    settle(fleet)
    for machine in fleet.machines.values():
        machine.lose()
    for machine in fleet.machines.values():
        machine.boot()
    fleet.route()
    settle(fleet)
    # A machine that starts late gets an event of its own.
    wait_until("the power cut is posted", lambda: sum("without a shutdown" in one for one in fleet.events()) > 1)


def failing_leader(fleet: Fleet) -> None:
    """`check` quotes the error with which each leader exits, and a client of the API only learns the machine."""
    key, leader = fleet.work / "key", fleet.leader()
    key.rename(fleet.work / "moved")
    os.kill(next(pid for pid, words in leader.processes().items() if "--lead" in words), signal.SIGKILL)
    pattern = re.compile(rf"The leader has failed on machine .: .*{re.escape(str(key))}")
    text = wait_until("the cause is reported", lambda: pattern.search(check(fleet))).string
    expect("reset-etcd" not in text, text)
    status, page = scrape(fleet)
    expect(status == 503 and "failed on machine" in page and str(key) not in page, page)
    (fleet.work / "moved").rename(key)
    wait_until("the service is healthy", lambda: not check(fleet))
    print(text)


def full_disks(fleet: Fleet) -> None:
    """`check` names the full disks that leave the service without a leader, and freeing space repairs it."""
    machines = list(fleet.machines.values())
    with contextlib.ExitStack() as stack:
        for machine in machines:
            machine.lose()
            former = machine.root.rename(fleet.work / f"{machine.name}.former")
            machine.root.mkdir()
            run("mount", "-t", "tmpfs", "-o", "size=400M", "none", machine.root)
            stack.callback(run, "umount", "--lazy", machine.root)
            run("cp", "-a", f"{former}/.", machine.root)
        for machine in machines:
            machine.boot()
        fleet.route()
        fleet.leader()

        def finding() -> str:
            # The disks are filled repeatedly, because the agents free a block whenever they replace a file.
            for machine in machines:
                with (machine.root / "filler").open("ab", buffering=0) as filler, contextlib.suppress(OSError):
                    while True:
                        filler.write(bytes(1 << 20))
            text = check(fleet)
            return text if all(f"The disk of machine {name} is full" in text for name in fleet.machines) else ""

        text = wait_until("the disks are reported", finding)
        expect("reset-etcd" not in text, text)
        for machine in machines:
            (machine.root / "filler").unlink()
        wait_until("the service is healthy", lambda: not check(fleet))
        print(text)


def slow_resume(fleet: Fleet) -> None:
    """A client waits for a server that starts for longer than a host would hold it, and nothing reports a failure."""
    login = fleet.create("idle", MYSQL, instances=2, **PAUSING)
    wait_until("the cluster has paused", lambda: not fleet.hosts())
    earlier = len(fleet.events())
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(login.sql, "SELECT 7")
        with suspended(list(wait_until("a server starts", lambda: running(fleet, "mysqld"), 0.01))):
            began = time.monotonic()
            while time.monotonic() < began + 20:
                equal(check(fleet), "")
                equal(fleet.cluster("idle")["Status"], "available")
                time.sleep(1)
        equal(answer.result(), "7")
    equal([one for one in fleet.events()[earlier:] if "fail" in one], [])


def interrupt_upgrade(fleet: Fleet, loses_writer: bool) -> list[str]:
    """Interrupts the upgrade of `shop` in its downtime, and returns the identifiers of the snapshots afterwards."""
    leader = fleet.leader()
    writer = next(one for one in fleet.machines.values() if one != leader)
    login = fleet.create("shop", instances=0, EngineVersion=UPGRADE_SOURCE)
    fleet.add_instance("shop", "shop-1", AvailabilityZone=REGION + writer.name)
    fleet.wait("shop")
    login.sql("CREATE TABLE t AS SELECT 7 AS n")
    fleet.route(avoiding=writer.name)
    change = {"EngineVersion": "17.10", "AllowMajorVersionUpgrade": True, "ApplyImmediately": True}
    fleet.rds.modify_db_cluster(DBClusterIdentifier="shop", **change)

    def upgrading() -> list[int]:
        return [pid for pid, words in running(fleet, "pg_upgrade").items() if "/trials/" not in " ".join(words)]

    processes = wait_until("the cluster itself is upgraded", upgrading, 0.02)
    if loses_writer:
        writer.lose()
    else:
        with suspended(processes):
            os.kill(next(pid for pid, words in leader.processes().items() if "--lead" in words), signal.SIGKILL)

    def outcome() -> list[str]:
        with contextlib.suppress(fleet.rds.exceptions.ClientError):
            return [one for one in fleet.events() if "has been upgraded" in one or "was not carried out" in one]
        return []

    print(*wait_until("an event reports the outcome", outcome))
    if loses_writer:
        writer.boot()
    settle(fleet)
    snapshots = fleet.rds.describe_db_cluster_snapshots()["DBClusterSnapshots"]
    equal({one["EngineVersion"] for one in snapshots}, {UPGRADE_SOURCE})
    return [one["DBClusterSnapshotIdentifier"] for one in snapshots]


def expect_no_remains(fleet: Fleet, snapshots: list[str]) -> None:
    for snapshot in snapshots:
        fleet.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=snapshot)
    fleet.delete("shop")
    wait_until("the backup is gone", lambda: not list(fleet.work.glob("backups/shop-*")))
    equal(list(fleet.work.glob("*/s/trials/*")), [])


def upgrade_without_leader(fleet: Fleet) -> None:
    """The upgrade completes, and its snapshot is listed and restores the former version."""
    (snapshot,) = interrupt_upgrade(fleet, loses_writer=False)
    equal(fleet.cluster("shop")["EngineVersion"], "17.10")
    restored = restore_snapshot(fleet, snapshot, "before")
    equal(restored.sql("SELECT n, current_setting('server_version_num')::int / 10000 FROM t"), "7|16")
    fleet.delete("before")
    expect_no_remains(fleet, [snapshot])


def upgrade_without_writer(fleet: Fleet) -> None:
    """The snapshot of an abandoned attempt is listed too."""
    expect_no_remains(fleet, interrupt_upgrade(fleet, loses_writer=True))


if __name__ == "__main__":
    isolate()
    os.environ["PATH"] += f":{installation(UPGRADE_SOURCE)}/bin:{installation('17.10')}/bin"
    scenarios = lost_machine, failing_leader, full_disks, slow_resume, upgrade_without_leader, upgrade_without_writer
    run_scenarios(*scenarios, setup=Fleet)
