#!/usr/bin/env python3
"""Removes, readdresses and rebuilds the machines of a service as ChangingMachines.md says; needs root."""

import datetime
import json
import re
import shutil
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from service_operations import attempt, findings
from support.checks import contains, equal, expect
from support.ledger import ledgers
from support.login import DATABASE, Login
from support.machines import Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import TIMEOUT, wait_until


def certs(fleet: Fleet, *arguments: str) -> str:
    return run(fleet.binary, "certs", fleet.work / "keys", *arguments)


def join(machine: Machine, *options: str) -> subprocess.CompletedProcess[str]:
    words = [machine.binary, "join", machine.fleet.work / f"keys/{machine.name}.pem", "--root", machine.root, *options]
    return subprocess.run(words, capture_output=True, text=True, check=False)


def zone(machine: Machine) -> str:
    return json.loads((machine.folder / "machine.json").read_text())["own"]["zone"]


def restart(machine: Machine) -> None:
    machine.fleet.route(avoiding=machine.name)
    machine.stop()
    machine.start()
    await_health(machine.fleet)


def await_health(fleet: Fleet) -> None:
    wait_until("`borealis check` has no finding", lambda: not findings(fleet), 1)
    settle(fleet)


def shift_zones(fleet: Fleet) -> None:
    """Rewrites the key directory as release 0.5.0 left it after the removal of a, with d at the end of the list."""

    def shifted(invitation: dict) -> dict:
        del invitation["zones"]
        return invitation | {"machines": sorted(invitation["machines"], key=lambda one: one["name"])}

    path = fleet.work / "keys/certificates.json"
    record = json.loads(path.read_text())
    path.write_text(json.dumps(record | {"cluster": shifted(record["cluster"])}))
    for name in "bcd":
        path = fleet.work / f"keys/{name}.pem"
        head, bundle = path.read_text().split("\n", 1)
        mark, text = head.split(" ", 1)
        path.write_text(f"{mark} {json.dumps(shifted(json.loads(text)))}\n{bundle}")


def removed_founder(fleet: Fleet) -> None:
    """No zone changes when the first machine is removed, and the files of release 0.5.0 are repaired."""
    with ledgers(fleet.create("orders")):
        fleet.add("d", zone="a")
        fleet.route(avoiding="a")
        fleet.machine("remove", "a")
        fleet.machines.pop("a").lose(with_disk=True)
        certs(fleet, "--remove", "a")
        b, c, d = machines = [fleet.machines[name] for name in "bcd"]
        equal([join(machine).returncode for machine in machines], [0, 0, 0])
        equal([zone(machine) for machine in machines], ["b", "c", "a"])
        await_health(fleet)

        shift_zones(fleet)
        expect("from zone b to zone a" in join(b).stderr, "`join` has changed a zone")
        for machine in b, c:
            join(machine, "--force")
            expect(zone(machine) != machine.name, "the file is not that of release 0.5.0")
            (machine.directory / "etcd/kept").touch()
            restart(machine)
            equal(zone(machine), machine.name)
            expect((machine.directory / "etcd/kept").exists(), "the data of etcd was deleted")
        expect("Repaired the zones" in certs(fleet, "--renew"), "the key directory was not repaired")
        equal([join(machine).returncode for machine in machines], [0, 0, 0])
        equal([zone(machine) for machine in machines], ["b", "c", "a"])
        restart(d)


def new_address(fleet: Fleet) -> None:
    """A machine with a new address is reported, and joins again under a new name."""
    with ledgers(fleet.create("orders")):
        machine, address = fleet.machines["a"], fleet.addresses["d"]
        fleet.route(avoiding="a")
        machine.stop()
        run(*machine.command("sh", "-ec", f"ip address flush dev eth0; ip address add {address}/24 dev eth0"))
        machine.address = address
        certs(fleet, f"a={address}")
        expect("changes the address of machine a" in join(machine).stderr, "`join` has changed an address")
        equal(join(machine, "--force").returncode, 0)
        machine.start()
        wait_until("the address is reported", lambda: f"it has the address {address}" in fleet.listing())
        expect("active, unavailable" in fleet.listing(), fleet.listing())

        certs(fleet, f"d={address}", "--zone", "a", "--remove", "a")
        machine.stop()
        machine.directory.rename(machine.root / "old")
        machine.name = "d"
        fleet.machines["d"] = fleet.machines.pop("a")
        equal(join(machine, "--force").returncode, 0)
        machine.start()
        wait_until("machine d has joined", lambda: "\n  d " in fleet.listing())
        fleet.machine("remove", "a")
        equal([join(fleet.machines[name]).returncode for name in "bc"], [0, 0])
        await_health(fleet)


def expired_authority(fleet: Fleet) -> None:
    """An expired authority is replaced in one step, while machines still run with the old one."""
    login, authority = fleet.create("orders"), fleet.work / "keys/authority.pem"
    login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (7)")
    valid = run("openssl", "x509", "-in", authority)
    expired = run("openssl", "x509", "-in", authority, "-key", authority, "-days", "-1")
    for path in [*authority.parent.glob("*.pem"), *(one.folder / "bundle.pem" for one in fleet.machines.values())]:
        path.write_text(path.read_text().replace(valid, expired))
    refusal = attempt(fleet, "certs", authority.parent, "--renew").stderr
    expect("--rotate-authority start" in refusal, refusal)
    expect("in one step" in certs(fleet, "--rotate-authority", "start"), "the authority was not replaced")
    equal([join(machine).stderr for machine in fleet.machines.values()], ["", "", ""])
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: (machine.stop(), machine.start()), fleet.machines.values()))
    await_health(fleet)
    login.sees("SELECT n FROM t", "7")


def late_machine(fleet: Fleet) -> None:
    """A rebuild waits for the share, and a machine that returns afterwards joins and keeps its commits."""
    a, b, c = fleet.machines.values()
    with ledgers(fleet.create("orders")) as (ledger,):
        ledger.advance()
        began = datetime.datetime.now(datetime.UTC)
        wait_until("rows are archived", lambda: fleet.cluster("orders").get("LatestRestorableTime", began) > began)
    for machine in a, b, c:
        machine.lose(with_disk=machine != c)
    # The machines of a test see each other's files, so the old disk would pass for a service that still exists.
    disk = c.root.rename(fleet.work / "disk")
    for machine in a, b:
        machine.power_on()
        run(*machine.command("mount", "-t", "tmpfs", "local", fleet.work / "backups"))
        equal(join(machine).returncode, 0)
        machine.start()
    wait_until("the rebuild is refused", lambda: "neither created nor rebuilt" in fleet.log())
    for machine in a, b:
        run(*machine.command("umount", "--lazy", fleet.work / "backups"))
    fleet.front = "a"
    fleet.log_in()
    equal(fleet.cluster("orders")["DBClusterIdentifier"], "orders")

    disk.rename(c.root)
    c.power_on()
    c.start()
    wait_until("the last copy is reported", lambda: any("Machine c keeps" in event for event in fleet.events()))
    wait_until("only the cluster has findings", lambda: {name for _, name in findings(fleet)} == {"orders"}, 1)
    # The etcd member of c must work, because that of b is gone.
    b.lose()
    fleet.leader()
    b.boot()

    fleet.route(avoiding="c")
    c.stop()
    (volume,) = (c.directory / "volumes").iterdir()
    saved = fleet.work / "saved"
    run(fleet.binary, "salvage", volume, saved, "--engine", "postgresql")
    definition = saved / "cluster.json"
    definition.write_text(json.dumps(json.loads(definition.read_text()) | {"superuser": "rdsadmin"}))
    c.start()
    with subprocess.Popen([fleet.binary, "up", saved], stdout=subprocess.DEVNULL) as process:
        try:
            query = [fleet.binary, "sql", "--cluster", saved, "--database", DATABASE, "SELECT n FROM ledger"]
            rows = wait_until("it runs", lambda: subprocess.run(query, capture_output=True, text=True).stdout, 1)
        finally:
            process.terminate()
    # The last commit may have reached only the other two machines.
    ledger.expect_kept(set(map(int, re.findall(r"\d+", rows))), "the salvaged cluster", list(ledger.acknowledged)[:-1])

    source = {"SourceDBClusterIdentifier": "orders", "UseLatestRestorableTime": True}
    fleet.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="restored", **source)
    fleet.add_instance("restored", "restored-1")
    fleet.wait("restored")
    fleet.delete("orders")
    await_health(fleet)
    ledger.verify(fleet.login("restored"), count=1)


def create_archived(fleet: Fleet) -> Login:
    """Creates the cluster `orders` with one row, and waits until its backup has that row."""
    login = fleet.create("orders")
    login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (7)")
    ended = datetime.datetime.now(datetime.UTC)
    wait_until("the row is archived", lambda: fleet.cluster("orders").get("LatestRestorableTime", ended) > ended)
    return login


def boot_empty(fleet: Fleet, *machines: Machine) -> None:
    for machine in machines:
        machine.lose(with_disk=machine.root.exists())
    for machine in machines:
        machine.boot()
    fleet.front = machines[0].name


def isolated_machine(fleet: Fleet) -> None:
    """A machine that has kept running without a network joins the service that was rebuilt meanwhile."""
    create_archived(fleet)
    # The machines see each other's files, so those of the last leader would pass for a service that still exists.
    leader = fleet.leader()
    other, old = (machine for machine in fleet.machines.values() if machine != leader)
    old.connect(False)
    boot_empty(fleet, leader, other)
    fleet.log_in()
    old.connect(True)
    wait_until("only the cluster has findings", lambda: {name for _, name in findings(fleet)} == {"orders"}, 1)
    # The etcd member of the old machine must work without the leader's.
    fleet.leader().lose()
    fleet.leader()
    equal(len(list((old.directory / "volumes").iterdir())), 1)


def outdated_machines(fleet: Fleet) -> None:
    """The machines from before a rebuild refuse to lead, until the operator lets them rebuild the service again."""
    login, machines = create_archived(fleet), list(fleet.machines.values())
    for machine in machines:
        machine.lose()
    disks = [machine.root.rename(fleet.work / f"disk-{machine.name}") for machine in machines]
    boot_empty(fleet, *machines)
    fleet.log_in()
    login.sees("INSERT INTO t VALUES (8); SELECT sum(n) FROM t", "15")
    ended = datetime.datetime.now(datetime.UTC)
    wait_until("the row is archived", lambda: fleet.cluster("orders").get("LatestRestorableTime", ended) > ended)
    for machine in machines:
        machine.lose(with_disk=True)
    for machine, disk in zip(machines, disks, strict=True):
        disk.rename(machine.root)
        machine.boot()
    volumes = list(fleet.work.glob("?/s/volumes/*"))
    wait_until("the leader refuses", lambda: "have only the catalog from before" in fleet.log())
    for machine in machines[:2]:
        machine.stop()
        shutil.rmtree(machine.directory / "replicas")
        machine.start()
    fleet.route()
    wait_until("the old volumes are reported", lambda: all(str(path) in fleet.listing() for path in volumes), 1)
    for path in volumes:
        shutil.rmtree(path)
    await_health(fleet)
    login.sees("SELECT sum(n) FROM t", "15")


def rolled_back_machines(fleet: Fleet) -> None:
    """After a rollback of all machines, a cluster accepts no writes, and both remedies of its message work."""
    login, machines = create_archived(fleet), list(fleet.machines.values())

    def restart(action: Callable[[Machine], object]) -> None:
        for machine in machines:
            machine.lose()
        for machine in machines:
            action(machine)
            machine.boot()
        fleet.route()
        fleet.leader()

    restart(lambda machine: run("cp", "-a", machine.root, fleet.work / f"disk-{machine.name}"))
    login.sees("SELECT sum(n) FROM t", "7")
    login.sql("INSERT INTO t VALUES (8)")
    ended = datetime.datetime.now(datetime.UTC)
    wait_until("the row is archived", lambda: fleet.cluster("orders").get("LatestRestorableTime", ended) > ended)
    restart(lambda machine: (shutil.rmtree(machine.root), (fleet.work / f"disk-{machine.name}").rename(machine.root)))
    (event, *_) = wait_until("it is reported", lambda: [one for one in fleet.events() if "has failed, b" in one], 1)
    equal(fleet.cluster("orders")["Status"], "failed")
    contains(attempt(fleet, "check", fleet.directory).stdout, "was rolled back")

    # The refusal also holds on another machine.
    lost = fleet.machines[fleet.hosts()[0]]
    fleet.route(avoiding=lost.name)
    lost.lose()
    wait_until("the instance has moved", fleet.hosts, 1)
    lost.boot()
    source = {"SourceDBClusterIdentifier": "orders", "UseLatestRestorableTime": True}
    fleet.leader()
    fleet.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier="restored", **source)
    fleet.add_instance("restored", "restored-1")
    fleet.wait("restored")
    equal(fleet.login("restored").sql("SELECT sum(n) FROM t"), "15")
    equal(fleet.cluster("orders")["Status"], "failed")

    (command,) = re.findall(r"`borealis (claim [^`]*)`", event)
    leader = fleet.leader()
    leader.borealis(*command.replace("DIR", str(leader.directory)).split())
    login.sees("SELECT sum(n) FROM t", "7")
    wait_until("the cluster is available", lambda: fleet.cluster("orders")["Status"] == "available", 1)
    await_health(fleet)


def former_leader(fleet: Fleet) -> None:
    """What a leader has left of a cluster neither starts nor changes the backup, and `status` names the leader."""
    fleet.create("shop")
    former = fleet.leader()
    directory = former.directory / "clusters" / fleet.cluster("shop")["DbClusterResourceId"]
    fleet.route(avoiding=former.name)
    former.lose()
    wait_until("another machine leads", lambda: fleet.leader() is not former, 1)
    former.boot()

    def refusal(*words: object) -> str:
        command = former.command(fleet.binary, *words)
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        equal(done.returncode, 1)
        return done.stderr

    before = sorted(directory.rglob("*"))
    for options in ((), ("--existing",)):
        contains(refusal("up", directory, *options), "only stands in for a cluster")
    wait_until("the leader is named", lambda: f"is machine {fleet.leader().name}" in refusal("status", directory), 1)
    equal(sorted(directory.rglob("*")), before)
    contains(refusal("snapshot", directory, "stray"), "only stands in for a cluster")


if __name__ == "__main__":
    isolate()
    rebuilds = late_machine, isolated_machine, outdated_machines, rolled_back_machines
    run_scenarios(removed_founder, new_address, expired_authority, former_leader, *rebuilds, setup=Fleet)
