#!/usr/bin/env python3
"""Checks what a storage machine fetches when it returns, and what happens when a disk is rolled back.

The scenarios `returning` and `slow_link` count bytes in network namespaces, so they need root.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Loopback, Machine, Namespaces, Place
from support.sessions import sql

MEBIBYTE = 1 << 20
ROW_BYTES = 4000


def start(fleet: Fleet, *more: str) -> Place:
    """Starts the storage nodes of three machines, and a cluster on machine a."""
    fleet.join()
    for machine in fleet.machines:
        machine.start("node")
    place = fleet.place("single", fleet.machines[0].prefix)
    nodes = ",".join(f"{machine.address}:7400" for machine in fleet.machines)
    bundle = f"{fleet.work}/keys/shop.pem"
    place.up("--name", "orders", "--engine", fleet.engine, "--bundle", bundle, "--nodes", nodes, *more)
    return place


def nodes_of(place: Place, machine: Machine) -> list[dict]:
    return [node for node in (place.status() or {}).get("nodes", []) if node["address"] == f"{machine.address}:7400"]


def has_caught_up(place: Place, machine: Machine) -> bool:
    nodes = nodes_of(place, machine)
    return len(nodes) == 2 and all(
        node["isRunning"] and node["segments"] and not node["lagRecords"] and not node.get("trouble") for node in nodes
    )


def rows(place: Place) -> list[int]:
    return [int(row[0]) for row in sql(place, "SELECT n FROM t ORDER BY n")]


def node_directory(machine: Machine) -> Path:
    return Path(machine.directory + ".node")


def copy_disk(place: Place, machine: Machine) -> Path:
    """Copies the directory of a machine's nodes, as a snapshot of its disk would."""
    copy = Path(place.fleet.work, "disk-copy")
    machine.kill("node")
    shutil.copytree(node_directory(machine), copy)
    machine.start("node")
    place.fleet.until("the machine is back", lambda: has_caught_up(place, machine))
    return copy


def roll_back(machine: Machine, copy: Path) -> None:
    machine.wipe("node")
    copy.rename(node_directory(machine))


def peers(machine: Machine) -> str:
    path = node_directory(machine) / "peers.json"
    return path.read_text() if path.exists() else '{"nodes": {}}'


def rolled_back(fleet: Fleet) -> None:
    """A disk is rolled back while the other machines run: it is reported, and nothing is lost."""
    place = start(fleet)
    a, b, c = fleet.machines
    sql(place, "CREATE TABLE t (n BIGINT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    copy = copy_disk(place, a)
    expect("rolled back" not in b.said("node") + c.said("node"), "an ordinary restart was reported as a rollback")
    numbers = [1]

    def commit_until_recorded(before: str) -> bool:
        numbers.append(len(numbers) + 1)
        sql(place, f"INSERT INTO t VALUES ({numbers[-1]}) ON CONFLICT DO NOTHING")
        old, new = json.loads(before)["nodes"], json.loads(peers(b))["nodes"]
        return all(new[node]["position"] > old[node]["position"] for node in old)

    fleet.until("b knows all other nodes", lambda: len(json.loads(peers(b))["nodes"]) == 4)
    for _ in range(2):
        before = peers(b)
        fleet.until("b has recorded later writes", lambda before=before: commit_until_recorded(before))
    a.kill("node")
    roll_back(a, copy)
    a.start("node")
    fleet.until("the rollback is reported", lambda: "was rolled back to an older copy" in place.ask("events"))
    fleet.until("the machine has caught up", lambda: has_caught_up(place, a))
    c.kill("node")
    sql(place, "INSERT INTO t VALUES (0) ON CONFLICT DO NOTHING")
    expect(rows(place) == [0, *numbers], "commits are missing")
    expect("commits are missing" not in place.ask("events"), "lost commits were reported although none are lost")


def left_backup(refusal: str) -> str:
    return re.findall(r"was rolled back.*--leave-backup (\w+)", refusal)[0]


def all_rolled_back(fleet: Fleet) -> None:
    """No host writes after all machines have returned to an older state, unless an operator decides so each time."""
    fleet.backup = f"{fleet.work}/backups"
    fleet.join()

    def restart(action: Callable[[str], object]) -> None:
        for machine in fleet.machines:
            machine.kill()
        for machine in fleet.machines:
            action(machine.root)
            machine.start()

    def refusal() -> str:
        restart(lambda root: (shutil.rmtree(root), subprocess.run(["cp", "-a", root + ".old", root], check=True)))
        before = {one: one.said("host").count("was rolled back") for one in fleet.machines}
        fleet.until(
            "two hosts have refused",
            lambda: sum(one.said("host").count("was rolled back") > n for one, n in before.items()) > 1,
        )
        return fleet.until("the check says why", lambda: re.findall("was rolled.*", first.ask("check", fails=None)))[0]

    for machine in fleet.machines:
        machine.start()
    first = fleet.whole()
    sql(first, "CREATE TABLE t (n BIGINT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    first.ask("backups commits")
    restart(lambda root: subprocess.run(["cp", "-a", root, root + ".old"], check=True))
    sql(fleet.whole(), "INSERT INTO t VALUES (2)")
    first.ask("backups commits")
    for number in (3, 4):
        said = refusal()
        first.ask("claim", "--as", "original", "--leave-backup", left_backup(said))
        writer = fleet.whole()
        sql(writer, f"INSERT INTO t VALUES ({number})")
        expect(rows(writer) == [1, number], "the volume is not the older state")
    restored = fleet.place("restored")
    fleet.tool("restore", fleet.backup, restored.directory, "--replace", "--backup", left_backup(said))
    expect(rows(restored.up()) == [1, 2], "the former backup lacks the later commit")


def lost_commits(fleet: Fleet) -> None:
    """Only machine b has two commits when it returns: they are reported, saved, and can be restored."""
    place = start(fleet)
    a, b, c = fleet.machines
    sql(place, "CREATE TABLE t (n BIGINT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    place.ask("snapshot", "first")
    copy = copy_disk(place, a)
    fleet.until("c has the first row", lambda: has_caught_up(place, c))
    c.kill("node")
    # The commits come from a writer that neither the old disk nor machine c knows.
    place.stop()
    place.up()
    for number in (2, 3):
        place.ask("backups commits")
        sql(place, f"INSERT INTO t VALUES ({number}) ON CONFLICT DO NOTHING")
    for process in (place, a, b):
        process.kill()
    roll_back(a, copy)
    for machine in (a, c):
        machine.start("node")
    # The backup has at least the first of the two commits, so the operator has to give them up.
    place.ask("claim", "--as", "original", "--leave-backup", left_backup(place.ask("up", fails=True)))
    place.up()
    sql(place, "INSERT INTO t VALUES (4) ON CONFLICT DO NOTHING")
    expect(rows(place) == [1, 4], "the scenario has not lost the commits")

    b.start("node")
    fleet.until("the loss is reported", lambda: place.ask("events").count("acknowledged commits are missing") == 2)
    files = sorted(node_directory(b).glob("lost-commits-*"))
    expect(len(files) == 2 and all(file.name in place.ask("status") for file in files), f"status does not name {files}")
    b.kill("node")
    b.start("node")
    fleet.until(
        "the report survives a restart",
        lambda: all(str(files[0].parent) in node.get("trouble", "") for node in nodes_of(place, b)),
    )

    restored = fleet.place("restored")
    damaged = Path(fleet.work, "damaged")
    damaged.write_bytes(files[0].read_bytes()[:-1])
    refusal = fleet.tool("restore", place.directory, restored.directory, "--lost-commits", str(damaged), fails=True)
    expect("is damaged" in refusal, refusal)
    given = [word for file in files for word in ("--lost-commits", str(file))]
    fleet.tool("restore", place.directory, restored.directory, "--replication", "single", *given)
    expect(rows(restored.up()) == [1, 2, 3], "the restored cluster lacks the lost commits")
    restored.stop()

    for file in files:
        file.unlink()
    fleet.until("machine b is an ordinary copy again", lambda: has_caught_up(place, b))
    c.kill("node")
    sql(place, "INSERT INTO t VALUES (5) ON CONFLICT DO NOTHING")
    expect(rows(place) == [1, 4, 5], "machine b does not have the cluster's history")


def load(place: Place, mebibytes: int) -> int:
    """Fills a table, and returns the number of its rows."""
    sql(place, "CREATE TABLE t (n INTEGER PRIMARY KEY, v BLOB)")
    count = MEBIBYTE // ROW_BYTES
    numbers = f"WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {count})"
    for _ in range(mebibytes):
        sql(place, f"{numbers} INSERT INTO t (v) SELECT randomblob({ROW_BYTES}) FROM s")
    return count * mebibytes


def received(fleet: Fleet, machine: Machine) -> int:
    lines = Path(f"/proc/{fleet.network.holders[machine.name].pid}/net/dev").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if "eth0:" in line)


def check_through(place: Place, other: Machine, count: int) -> None:
    """Reads everything anew while another machine is down, so that the copies on the third one are needed."""
    other.kill("node")
    place.kill()
    place.up()
    expect(sql(place, "PRAGMA integrity_check") == [["ok"]], "integrity_check finds damage")
    expect(int(sql(place, "SELECT count(*) FROM t")[0][0]) == count, "rows are missing")


def returning(fleet: Fleet) -> None:
    """A machine returns after the others have dropped the log that it lacks, and after a restart of the writer."""
    # Tail copies would keep the log for the machine.
    place = start(fleet, "--replication", "aurora")
    _, b, c = fleet.machines
    count = load(place, options.mebibytes)
    fleet.until("c has the data", lambda: has_caught_up(place, c))
    c.kill("node")
    since = time.monotonic()
    place.kill()
    place.up()
    # The same rows are changed until their log has filled two chunks of 16 MiB.
    for _ in range(34 * MEBIBYTE // (count // 100 * ROW_BYTES)):
        sql(place, f"UPDATE t SET v = randomblob({ROW_BYTES}) WHERE n <= {count // 100}")
    size = 2 * options.mebibytes * MEBIBYTE
    fleet.until(
        "b has coalesced its log",
        lambda: sum(node["usedBytes"] for node in nodes_of(place, b)) < 1.1 * size + 32 * MEBIBYTE,
    )
    time.sleep(max(0, options.absence - (time.monotonic() - since)))
    before = received(fleet, c)
    c.start("node")
    fleet.until("c has caught up", lambda: has_caught_up(place, c))
    sent = received(fleet, c) - before
    print(f"returning: {sent / MEBIBYTE:.1f} MiB received for two copies of {options.mebibytes} MiB")
    # Besides the pages, each node fetches the log that its source has not coalesced, which is less than one chunk.
    expect(sent < size / 20 + 32 * MEBIBYTE, "too much was sent")
    expect("outside zone" not in place.ask("events"), "the zone was given up")
    check_through(place, b, count)


def slow_link(fleet: Fleet) -> None:
    """A replaced disk is rebuilt over 10 Mbit/s, and its machine is killed on the way."""
    place = start(fleet)
    _, b, c = fleet.machines
    mebibytes = 24
    count = load(place, mebibytes)
    c.kill("node")
    c.wipe("node")
    fleet.network.run("bridge", "tc qdisc add dev to-c root tbf rate 10mbit burst 32kbit latency 400ms", "")
    before, size = received(fleet, c), 2 * mebibytes * MEBIBYTE
    c.start("node", options=["--replace"])
    fleet.until("a third is copied", lambda: received(fleet, c) - before > size / 3)
    fleet.until(
        "status shows the progress", lambda: all(node.get("copy", {}).get("secondsLeft") for node in nodes_of(place, c))
    )
    print(*(line for line in place.ask("status").splitlines() if "received at" in line), sep="\n")
    c.kill("node")
    c.start("node")
    fleet.until("c has its copies", lambda: has_caught_up(place, c))
    sent = received(fleet, c) - before
    print(f"slow_link: {sent / MEBIBYTE:.1f} MiB received for two copies of {mebibytes} MiB")
    expect(sent < 1.2 * size, "too much was sent")
    fleet.network.run("bridge", "tc qdisc del dev to-c root", "")
    check_through(place, b, count)


SCENARIOS = {
    "rolled_back": (rolled_back, Loopback),
    "all_rolled_back": (all_rolled_back, Loopback),
    "lost_commits": (lost_commits, Loopback),
    "returning": (returning, Namespaces),
    "slow_link": (slow_link, Namespaces),
}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("scenarios", nargs="+", choices=SCENARIOS)
parser.add_argument("--engine", choices=["sqlite", "postgresql"], default="sqlite", help="for the rolled-back disks")
parser.add_argument("--mebibytes", type=int, default=128, help="the size of the table in `returning`")
parser.add_argument("--absence", type=int, default=0, help="the least number of seconds for which the machine is away")
options = parser.parse_args()
for name in options.scenarios:
    scenario, network = SCENARIOS[name]
    with Fleet(os.path.abspath(options.borealis), options.engine, network) as running:
        scenario(running)
    print(f"{name}: passed", flush=True)
