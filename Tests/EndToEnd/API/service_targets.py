#!/usr/bin/env python3
"""Measures a service of three machines for Documentation/Reference/Performance.md. Run it alone, on a release build."""

import contextlib
import json
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from machines import PAUSING, usage, writers
from partial_faults import START_TIME
from support.checks import equal
from support.credentials import REGION
from support.ledger import ledgers, report
from support.login import DATABASE, PASSWORD, USER, Login
from support.machines import Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import wait_until


def seconds(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return round(time.monotonic() - began, 3)


@contextlib.contextmanager
def busy_loops(count: int) -> Iterator[None]:
    """Each loop has a session of its own, among which the kernel divides the CPUs."""
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"], start_new_session=True) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
        for loop in loops:
            loop.wait()


def overload(fleet: Fleet) -> None:
    """Twenty clusters are idle, and then commit while sixteen busy loops run for a minute."""
    print(f"Without clusters, the three machines take {usage(fleet)}.", flush=True)
    with ThreadPoolExecutor(2) as pool:
        logins = list(pool.map(fleet.create, (f"c{number}" for number in range(20))))
    time.sleep(30)
    print(f"With 20 idle clusters, they take {usage(fleet, 60)}.", flush=True)
    started = [login.sql(START_TIME) for login in logins]
    with ledgers(*logins, interval=1) as running:
        with busy_loops(16):
            time.sleep(60)
        ended = time.monotonic()
        wait_until("all clusters commit", lambda: all(ledger.last > ended for ledger in running), 0.05)
        print(f"All clusters had committed {time.monotonic() - ended:.1f} s after the overload.")
        report("overload", running)
    restarts = sum(login.sql(START_TIME) != before for login, before in zip(logins, started, strict=True))
    print(f"{restarts} writers have restarted.")


def writer_machine(fleet: Fleet, cluster: str) -> Machine:
    return next(
        machine
        for machine in fleet.machines.values()
        if any(f'"{cluster}-' in (host / "cluster.json").read_text() for host in writers(machine))
    )


def failover(fleet: Fleet) -> None:
    """The writer's machine is lost, with and without a reader, and then again just after a load of a gigabyte."""
    logins = {}
    for name, zones in ("pair", "ab"), ("alone", "a"):
        logins[name] = fleet.create(name, instances=0)
        for zone in zones:
            fleet.add_instance(name, f"{name}-{zone}", AvailabilityZone=REGION + zone)
        fleet.wait(name)
    with ledgers(*logins.values()) as running:
        for name, scale in ("pair", 0), ("pair", 70), ("alone", 70):
            machine = writer_machine(fleet, name)
            fleet.route(avoiding=machine.name)
            lost = [one for one in logins if writer_machine(fleet, one) == machine]
            lost += ["the leader"] * (fleet.leader() == machine)
            if scale:
                target = f"host={logins[name].host} user={USER} dbname={DATABASE} password={PASSWORD}"
                print(f"{name} was loaded in {seconds(lambda: run('pgbench', '-iq', '-s', scale, target))} s.")  # noqa: B023
            report("before the loss", running)
            machine.lose()
            report(f"pair and alone, after the loss of {lost}", running)
            machine.boot()
            settle(fleet)
    for login in logins.values():
        equal(login.sql("SELECT count(*) FROM pgbench_accounts"), "7000000")


def resume(fleet: Fleet) -> None:
    """Ten paused PostgreSQL clusters resume, one at a time and then at once."""

    def first_query(login: Login) -> float:
        return seconds(lambda: equal(login.sql("SELECT n FROM t"), "7"))

    def create(number: int) -> Login:
        login = fleet.create(f"idle{number}", **PAUSING)
        login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (7)")
        return login

    def wait_for_pauses() -> None:
        wait_until("no cluster has a process", lambda: not fleet.hosts(), 1)
        time.sleep(4)

    with ThreadPoolExecutor(2) as pool:
        logins = list(pool.map(create, range(10)))
    wait_for_pauses()
    times = []
    for login in logins * 2:
        times.append(first_query(login))
        time.sleep(1)
    print(f"The first queries took {sorted(times)} s.")
    wait_for_pauses()
    with ThreadPoolExecutor(10) as pool:
        print(f"Ten at once took {sorted(pool.map(first_query, logins))} s.")


def thousand(fleet: Fleet) -> None:
    """The catalog has 1,000 paused clusters. All but one are copies of its record, whose volumes nothing opens."""
    login = fleet.create("idle0", **PAUSING)
    wait_until("the cluster has paused", lambda: not fleet.hosts())
    time.sleep(5)
    print(f"With one paused cluster, the three machines take {usage(fleet)}.", flush=True)
    for machine in fleet.machines.values():
        machine.lose()
    for path in fleet.work.glob("?/s/replicas/*"):
        replica = json.loads(path.read_text())
        catalog = json.loads(replica["files"]["catalog.json"])
        (real,) = catalog["clusters"]
        networks = [f"10.{88 + n // 256}.{n % 256}" for n in range(1000)]
        for number, network in enumerate([one for one in networks if one != real["network"]][:999], 1):
            copy = json.loads(json.dumps(real).replace("idle0", f"idle{number}"))
            catalog["clusters"].append(copy | {"network": network})
        replica["files"]["catalog.json"] = json.dumps(catalog)
        path.write_text(json.dumps(replica))
    for machine in fleet.machines.values():
        machine.boot()
    fleet.route()
    print(f"The leader is {fleet.leader().name}.")
    tag = {"ResourceName": fleet.cluster("idle999")["DBClusterArn"]}
    times = []
    for number in range(20):
        tag["Tags"] = [{"Key": "n", "Value": str(number)}]
        times.append(seconds(lambda: fleet.rds.add_tags_to_resource(**tag)))
        time.sleep(1)
    print(f"A change took {statistics.median(times):.3f} s in the median, and at most {max(times)} s.")
    print(f"The first query took {seconds(lambda: login.sql('SELECT 1'))} s.")
    time.sleep(30)
    for machine in fleet.machines.values():
        print(f"With 1,000, machine {machine.name} takes {usage(fleet, only=machine)}.", flush=True)


if __name__ == "__main__":
    isolate()
    run_scenarios(overload, failover, resume, thousand, setup=lambda binary: Fleet(binary, has_key=False))
