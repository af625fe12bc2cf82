#!/usr/bin/env python3
"""Loses so many copies that a volume cannot be opened, and saves what remains with `borealis salvage`."""

import argparse
import hashlib
import os
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.amcheck import expect_no_corruption
from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.scenarios import run_in_parallel
from support.sessions import sql
from support.system import run

ROWS = 2000  # Each row has a kilobyte.
NO_BACKUP = ("--backup-to", "none")
NODES = {f"n{number}" for number in range(6)}


def start(fleet: Fleet, *options: str) -> Place:
    place = fleet.place("orders").up("--engine", fleet.engine, "--readers", "0", *options)
    create(place)
    return place


def filling(place: Place) -> str:
    if place.fleet.engine == "sqlite":
        return "hex(randomblob(500))"
    return "(SELECT string_agg(md5(random()::text || id || i), '') FROM generate_series(1, 31) i)"


def create(place: Place) -> None:
    numbers = f"WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < {ROWS})"
    sql(place, "CREATE TABLE t (id integer PRIMARY KEY, version integer, b text)")
    sql(place, f"{numbers} INSERT INTO t SELECT id, 0, {filling(place)} FROM n")


def contents(place: Place) -> object:
    return sql(place, "SELECT id, version, substr(b, 900, 16) FROM t ORDER BY id")


def update(place: Place, times: int = 1, rows: int = ROWS) -> list[object]:
    """Commits that many transactions, and returns the contents after each."""
    states = []
    for _ in range(times):
        sql(place, f"UPDATE t SET version = version + 1, b = {filling(place)} WHERE id <= {rows}")
        states.append(contents(place))
    return states


def confirm(place: Place) -> None:
    """Waits until all running nodes have stored that the commits so far were durable, which a later commit ensures."""
    for _ in range(2):
        sql(place, "CREATE TABLE IF NOT EXISTS later (n integer)", "INSERT INTO later VALUES (1)")
        vdl = place.status()["vdl"]
        place.fleet.until(
            f"the nodes have reached LSN {vdl}",
            lambda: all(node["lagRecords"] == 0 for node in place.status()["nodes"] if node["isRunning"]),
        )


def folder(place: Place, node: str) -> Path:
    return Path(place.directory, f"zone-{'abc'[int(node[1:]) % 3]}", f"node-{node[1:]}")


def crash(place: Place, keeping: set[str]) -> None:
    place.kill()
    place.fleet.unmount(place.directory)
    for node in NODES - keeping:
        shutil.rmtree(folder(place, node))


def fingerprint(directory: str) -> dict[Path, object]:
    """Describes all files but the records that the cluster was salvaged."""
    paths = sorted(one for one in Path(directory).rglob("*") if not {"identity.json", "successors"} & set(one.parts))
    return {one: one.is_file() and (one.stat().st_mtime_ns, hashlib.sha1(one.read_bytes()).digest()) for one in paths}


def salvage(source: Place, *options: str) -> tuple[Place, str]:
    """Starts and checks the new cluster, and returns it with the output of the command."""
    new, before = source.fleet.place(f"salvaged{len(source.fleet.places)}"), fingerprint(source.directory)
    said = source.ask("salvage", new.directory, *options)
    contains(said, "The last commit that it contains is", "Later commits may be missing")
    expect(fingerprint(source.directory) == before, "the original has changed")
    new.up()
    if source.fleet.engine == "sqlite":
        equal(sql(new, "PRAGMA integrity_check"), [["ok"]])
    else:
        expect_no_corruption(new)
    return new, said


def single_copy(fleet: Fleet) -> None:
    """One full copy of an encrypted cluster has every commit, and the new cluster is independent."""
    key = f"file:{fleet.work}/key"
    fleet.tool("key", "create", f"{fleet.work}/key")
    place = start(fleet, "--key", key, *NO_BACKUP)
    if fleet.engine == "postgresql":
        sql(place, "CREATE SUBSCRIPTION outside CONNECTION 'host=/nonexistent' PUBLICATION p WITH (connect = false)")
    wanted = update(place, 10)[-1]
    confirm(place)
    contains(place.ask("salvage", f"{fleet.work}/new", fails=True), "still runs")
    crash(place, keeping={"n1"})
    new, said = salvage(place)
    contains(said, " UTC, LSN ")
    expect(contents(new) == wanted, "commits are missing")
    equal(new.status()["redundancy"]["requiredCopies"], 6)
    expect(key in Path(new.directory, "cluster.json").read_text(), "the new cluster is not encrypted")
    expect(len({Path(one.directory, "volume.id").read_text() for one in (place, new)}) == 2, "the identity is shared")
    if fleet.engine == "postgresql":
        equal(sql(new, "SELECT subname, subslotname IS NULL FROM pg_subscription"), [["outside", "t"]])
    wanted, restored = update(new)[-1], fleet.place("restored")
    new.ask("restore", restored.directory)
    new.stop()
    expect(contents(restored.up()) == wanted, "the new cluster's backup has other contents")


def zone_was_down(fleet: Fleet) -> None:
    """Zone c has left the group when n0 and n1 are lost. The tail copies bring its full copy up to date if they can."""
    place = start(fleet, *NO_BACKUP)
    states = update(place)
    confirm(place)
    place.ask("chaos", "zone-down", "c")
    fleet.until("zone c has left", lambda: place.status()["nodes"][2]["segments"] == 0, 300)
    states += update(place, 3, rows=10)
    early = fleet.place("early")
    place.freeze()
    for node in ("n2", "n3", "n4"):
        run("mkdir", "-p", folder(early, node).parent)
        run("cp", "-a", folder(place, node), folder(early, node))
    place.thaw()
    shutil.copy(f"{place.directory}/cluster.json", early.directory)
    new, said = salvage(early)
    expect(contents(new) == states[-1], f"the logs of the tail copies were not used: {said}")
    new.stop()

    states += update(place, 30)
    for node in ("n0", "n1"):
        place.ask("chaos", "kill-node", node)
    place.ask("chaos", "zone-up", "c")
    crash(place, keeping={"n2", "n3", "n4", "n5"})
    place.ask("up", fails=True)
    new, said = salvage(place)
    found = contents(new)
    expect(found in states, "the contents are those of no commit")
    # The tail copies drop their old records in the background, so they may still have had all of them.
    expect(("are missing" in said) == (found != states[-1]), f"the report does not match the contents: {said}")


def newer_backup(fleet: Fleet) -> None:
    """The command names a backup that has more than the disks, and its advice works."""
    place = start(fleet)
    old = update(place)[-1]
    confirm(place)
    place.ask("chaos", "kill-node", "n0")
    wanted = update(place)[-1]
    place.stop()
    crash(place, keeping={"n0"})
    new, said = salvage(place)
    expect(contents(new) == old, "the contents are not those of the outdated copy")
    command = said.split("The backup has a newer commit")[1].split("`")[1]
    restored = fleet.place("restored")
    fleet.tool(*command.replace("NEW-DIRECTORY", restored.directory).split()[1:])
    expect(contents(restored.up()) == wanted, "the backup has other contents")


def clone(fleet: Fleet) -> None:
    """The pages that a clone inherits are copied, also from a backup that has moved and that it does not keep."""
    original, place = start(fleet), fleet.place("clone")
    original.ask("clone", place.directory, "--readers", "0", *NO_BACKUP)
    original.stop()
    wanted = update(place.up(), rows=100)[-1]
    confirm(place)
    crash(place, keeping={"n2"})
    moved = Path(original.directory, "backup").rename(f"{fleet.work}/moved")
    shutil.rmtree(Path(place.directory, "backup/sources"))
    contains(place.ask("salvage", f"{fleet.work}/new", fails=True), "--backup-source")
    expect(not Path(fleet.work, "new").exists(), "a failed attempt has left files")
    new, _ = salvage(place, "--backup-source", str(moved))
    new.stop()
    shutil.rmtree(moved)
    expect(contents(new.up()) == wanted, "the contents differ from the clone's")


def refusals(fleet: Fleet) -> None:
    """Wrong paths, missing information, tail copies alone and a damaged page create no cluster."""
    key, new = f"file:{fleet.work}/key", f"{fleet.work}/new"
    fleet.tool("key", "create", f"{fleet.work}/key")
    place = start(fleet, "--key", key, *NO_BACKUP)
    sql(place, f"CREATE TABLE large AS SELECT {filling(place)} FROM t, (SELECT 1 FROM t LIMIT 30)")
    wanted = update(place)[-1]
    confirm(place)
    fleet.until("the log is coalesced", lambda: all(n["uncoalescedBytes"] < 32 << 20 for n in place.status()["nodes"]))
    crash(place, keeping={"n0", "n1", "n3"})
    contains(place.ask("salvage", f"{place.directory}/new", fails=True), "inside")
    contains(place.ask("salvage", fleet.work, fails=True), "is not empty")
    Path(place.directory, "cluster.json").unlink()
    contains(place.ask("salvage", new, fails=True), "--source-key", "no readable storage node")
    contains(place.ask("salvage", new, "--source-key", key, fails=True), "--engine")
    options = ("--source-key", key, "--engine", "sqlite")
    with Path(folder(place, "n0"), "log").open("r+b") as log:
        for offset in range(8 << 20, 64 << 20, 16 << 20):
            log.seek(offset)
            log.write(bytes(1 << 20))
    salvaged, _ = salvage(place, *options)
    expect(contents(salvaged) == wanted, "the second copy has not replaced the damaged pages")
    shutil.rmtree(folder(place, "n1"))
    shutil.move(folder(place, "n3"), f"{fleet.work}/n3")
    contains(place.ask("salvage", new, *options, fails=True), "is damaged on every disk")
    shutil.rmtree(folder(place, "n0"))
    shutil.move(f"{fleet.work}/n3", folder(place, "n3"))
    contains(place.ask("salvage", new, *options, fails=True), "no disk has a complete set of the pages")
    expect(not Path(new).exists(), "a failed attempt has left files")


def separate_copies(fleet: Fleet) -> None:
    """The disks of two copies of a cluster directory that have both been started are not mixed."""
    place, other = start(fleet, *NO_BACKUP), fleet.place("other")
    place.stop()
    run("cp", "-a", place.directory, other.directory)
    Path(other.directory, "identity.json").unlink()  # On another machine, a copy does not find its original.
    for copy, node in ((place, "n0"), (other, "n3")):
        update(copy.up(), 2 if copy is place else 4)
        if copy is other:
            copy.ask("reboot", copy.status()["instances"][0]["identifier"])
        confirm(copy)
        crash(copy, keeping={node})
    folder(other, "n3").rename(folder(place, "n3"))
    contains(place.ask("salvage", f"{fleet.work}/new", fails=True), "have run separately")


def interruptions(fleet: Fleet) -> None:
    """A full disk and a kill leave no cluster behind, and the command can then be repeated."""
    place, new = start(fleet, *NO_BACKUP), fleet.place("new")
    sql(place, f"CREATE TABLE large AS SELECT {filling(place)} FROM t, (SELECT 1 FROM t LIMIT 50)")
    wanted = update(place)[-1]
    confirm(place)
    crash(place, keeping={"n0"})
    Path(new.directory).mkdir()
    for size in ("1m", "400m"):
        run("mount", "-t", "tmpfs", "-o", f"size={size},mode=755", "tmpfs", new.directory)
        try:
            contains(place.ask("salvage", new.directory, fails=True), "is full")
            equal(os.listdir(new.directory), [])
        finally:
            run("umount", new.directory)
    new.launch("salvage", [fleet.binary, "salvage", place.directory, new.directory])
    fleet.until("the copy has begun", Path(new.directory, "restore.incomplete/volume.meta").exists)
    new.kill()
    contains(new.ask("up", fails=True), "unfinished")
    place.ask("salvage", new.directory)
    expect(contents(new.up()) == wanted, "commits are missing")


def machines(fleet: Fleet) -> None:
    """The storage nodes of one of three machines are copied to a directory, together with a host's cluster.json."""
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    writer = fleet.whole()
    create(writer)
    wanted = update(writer)[-1]
    confirm(writer)
    for machine in fleet.machines:
        machine.kill()
    copies, survivor = fleet.place("copies"), fleet.machines[2]
    Path(copies.directory).mkdir()
    run("cp", "-a", survivor.directory + ".node", f"{copies.directory}/c")
    shutil.copy(f"{survivor.directory}/cluster.json", copies.directory)
    expect(contents(salvage(copies)[0]) == wanted, "commits are missing")


def main() -> None:
    functions = (single_copy, zone_was_down, newer_backup, clone, refusals, separate_copies, interruptions, machines)
    scenarios = {one.__name__.replace("_", "-"): one for one in functions}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.realpath)
    parser.add_argument("scenarios", nargs="*", help=f"any of {', '.join(scenarios)}; all by default")
    parser.add_argument("--engine", choices=["sqlite", "postgresql"], default="sqlite")
    options = parser.parse_intermixed_args()
    if unknown := set(options.scenarios) - set(scenarios):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")

    def run_one(name: str) -> None:
        with Fleet(options.binary, options.engine) as fleet:
            scenarios[name](fleet)

    run_in_parallel(run_one, options.scenarios or scenarios, 2)


if __name__ == "__main__":
    main()
