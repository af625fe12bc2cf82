"""Scenarios for `borealis up --nodes`, which reaches the storage nodes of three machines through proxies."""
import os, shutil, time
from support.checks import expect
from support.sessions import sql
from hosts import backtrack, replace_disk, restored


def proxies(fleet, ledger):
    """Messages are delayed, swallowed on the way to one machine and to two, and cut in the middle."""
    for fault, count in [("delay", 3), ("blackhole", 1), ("blackhole", 2), ("cut", 3)]:
        for proxy in fleet.proxies[:count]:
            proxy.fault = fault
        if count == 2:
            since = time.monotonic()
            time.sleep(1.5)
            expect(all(begin < since for _, begin, _ in list(ledger.acknowledged.values())), "a commit was acknowledged without a quorum")
        elif fault == "cut":
            fleet.until("each proxy has cut connections", lambda: all(proxy.cuts >= 3 for proxy in fleet.proxies))
        else:
            ledger.goes_on()
        for proxy in fleet.proxies:
            proxy.fault = None
        ledger.check()


def operations(fleet, ledger):
    """Readers, endpoints, failovers and chaos."""
    place = fleet.single
    place.ask("add-reader")
    place.ask("endpoint add", "reports")
    sql(place, "SELECT count(*) FROM ledger", endpoint="reports")
    place.ask("failover")
    for fault, mending, target in [("kill-node", "start-node", "n0"), ("zone-down", "zone-up", "b")]:
        place.ask("chaos", fault, target)
        fleet.until("a node is down", lambda: not all(node["isRunning"] for node in place.status()["nodes"]))
        ledger.goes_on()
        place.ask("chaos", mending, target)
        fleet.until("all nodes run", lambda: all(node["isRunning"] for node in place.status()["nodes"]))
    place.ask("chaos", "kill-writer")


def old_metadata(fleet, ledger):
    """`up` is killed, and finds an old volume.meta, or none."""
    place, path = fleet.single, fleet.single.directory + "/volume.meta"
    old = open(path, "rb").read()
    place.ask("failover")
    for change in (lambda: open(path, "wb").write(old), lambda: os.remove(path)):
        ledger.goes_on()
        place.kill()
        change()
        place.up()
        ledger.check()


def second_up(fleet, ledger):
    """Another `up` on the same nodes is refused, and takes over with a new directory once the first is gone."""
    second = fleet.place("second")
    expect("another process runs the cluster" in second.ask("up", *fleet.options, fails=True), "the refusal does not say why")
    ledger.goes_on()
    fleet.single.kill()
    wanted = set(ledger.acknowledged)
    if fleet.engine != "sqlite":
        # Without them it would give the superuser a new password.
        shutil.copytree(fleet.single.directory + f"/{fleet.engine}/orders/secrets", second.directory + f"/{fleet.engine}/orders/secrets")
    expect(wanted <= ledger.numbers_on(second.up(*fleet.options)), "the second directory lacks commits")
    second.stop()
    fleet.single.up()


def node_replaced(fleet, ledger):
    """Each machine in turn loses its disk, so that no first node is left."""
    for machine in fleet.machines:
        machine.kill("node")
        machine.wipe("node")
        ledger.goes_on()
        replace_disk(fleet, machine, fleet.single)
    fleet.single.kill()
    fleet.single.up()


def time_travel(fleet, ledger):
    """A snapshot, a clone of it, a restore, and a backtrack."""
    place = fleet.single
    for name, wanted in backtrack(fleet, ledger, place, [place]):
        found = restored(fleet, ledger, place.directory, wanted, "--at", "snapshot:" + name, "--replication", "single", command="clone")
        expect(found == wanted, "the clone has more than the snapshot")
        restored(fleet, ledger, place.directory, set(ledger.acknowledged), "--replication", "single")
        place.ask("backups verify")


def restore_to_nodes(fleet, ledger):
    """All disks of the nodes are lost: `up` refuses the empty ones, and a restore fills them."""
    place = fleet.single
    ledger.pause()
    fleet.tool("restore", place.directory, fleet.work + "/refused", *fleet.options, fails=True)
    place.stop()
    for machine in fleet.machines:
        machine.kill("node")
        machine.wipe("node")
        machine.start("node")
    expect("restore" in place.ask("up", fails=True), "the refusal of empty nodes does not say what to do")
    old, place.directory = place.directory, place.directory + "-restored"
    fleet.tool("restore", old, place.directory, *fleet.options)
    place.up()
    ledger.resume()
