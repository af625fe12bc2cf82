#!/usr/bin/env python3
"""Breaks clusters on three machines under load, and holds them to what their clients were told. Exit code 1 where one fails.

A set is `ci` (the default), `all` (every scenario that needs no root) or `partitions` (network namespaces; for root). The
engines run side by side. With KEEP=1 in the environment the folders and their logs stay after a success, too.
"""
import argparse, os, signal, subprocess, sys, time

sys.dont_write_bytecode = True
import hosts, nodes
from support.checks import expect
from support.hosts import Fleet, Loopback, Namespaces
from support.ledger import HostLedger
from support.relay import Proxy
from support.sessions import sql

# Kinds of clusters, and their scenarios.
KINDS = {
    "hosts": "planned kills servers machine_lost frozen stopped alone without_etcd etcd_forgets disk_lost machine_replaced "
    "directory_lost restart power_cut instances shared_backup",
    "own backups": "own_backups large",
    "nodes": "proxies operations old_metadata second_up node_replaced time_travel restore_to_nodes",
    "partitions": "isolated mute deaf one_link reader_isolated all_apart lossy",
}
SETS = {
    "ci": "planned kills machine_lost frozen stopped alone without_etcd etcd_forgets disk_lost proxies",
    "all": " ".join(names for kind, names in KINDS.items() if kind != "partitions"),
    "partitions": KINDS["partitions"],
}


def set_up(fleet, kind):
    """Starts a cluster; gives the places of its clients, and what waits until it is whole."""
    fleet.join()
    if kind != "nodes":
        for machine in fleet.machines:
            machine.start()
        return fleet.machines, fleet.whole
    for machine in fleet.machines:
        machine.start("node")
    fleet.proxies = [Proxy(machine.address, 7400) for machine in fleet.machines]
    fleet.endings += [proxy.close for proxy in fleet.proxies]
    fleet.options = ["--name", "orders", "--engine", fleet.engine, "--bundle", fleet.work + "/keys/shop.pem"]
    fleet.options += ["--nodes", ",".join(proxy.address for proxy in fleet.proxies)]
    fleet.single = fleet.place("single").up(*fleet.options)

    def is_whole():
        status = fleet.single.status()
        return status and all(one["state"] == "available" for one in status["instances"]) and all(one["isRunning"] for one in status["nodes"])

    return [fleet.single], lambda: fleet.until("nothing is amiss", is_whole)


def run(engine, kind, names):
    network = Namespaces if kind == "partitions" else Loopback
    with Fleet(binary, engine, network, backup="backup" if kind == "hosts" else None) as fleet:
        fleet.seconds_without_etcd, fleet.mebibytes = options.seconds_without_etcd, options.mebibytes
        places, whole = set_up(fleet, kind)
        whole()
        ledger = HostLedger(fleet, places)
        ledger.check()
        for name in names * options.rounds:
            begin = time.monotonic()
            try:
                note = getattr(nodes if kind == "nodes" else hosts, name)(fleet, ledger)
                whole()
                ledger.check()
            except Exception as error:
                print(f"{engine}, {name}: {error!r}")
                raise
            took, wait = time.monotonic() - begin, ledger.longest_wait(begin)
            print(f"{engine}, {name}: {took:.0f} s, at most {wait:.1f} s without a commit" + (f"; {note}" if note else ""), flush=True)
        if engine == "sqlite":
            expect(sql(places[0], "PRAGMA integrity_check") == [["ok"]], "integrity_check finds damage")


def end(*_):
    """A time limit from outside must leave nothing behind, so a second signal does not interrupt the clearing up."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    sys.exit("it was told to end")


def main():
    names = [name for word in options.scenarios for name in SETS.get(word, word).split()]
    if unknown := set(names) - set(" ".join(KINDS.values()).split()):
        parser.error(f"there is no scenario {', '.join(unknown)}")
    if options.engine:
        for kind, known in KINDS.items():
            if chosen := [name for name in names if name in known.split()]:
                run(options.engine, kind, chosen)
        return
    children = [subprocess.Popen([sys.executable, *sys.argv, "--engine", engine]) for engine in ("sqlite", "postgresql")]
    try:
        if any([child.wait() for child in children]):
            sys.exit(1)
    finally:
        for child in children:
            child.terminate()
            child.wait()
    print(f"{len(names)} scenarios with each engine: nothing that was acknowledged is lost")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("scenarios", nargs="*", default=["ci"], help="sets, or some of: " + " ".join(KINDS.values()))
parser.add_argument("--engine", choices=["sqlite", "postgresql", "mysql", "mariadb"])
parser.add_argument("--rounds", type=int, default=1)
parser.add_argument("--seconds-without-etcd", type=int, default=3)
parser.add_argument("--mebibytes", type=int, default=32, help="of the table of the scenario `large`")
options = parser.parse_args()
binary = os.path.abspath(options.borealis)
signal.signal(signal.SIGTERM, end)
main()
