#!/usr/bin/env python3
"""Runs three Regions under load, as `borealis up` on three addresses. Exit code 1 where a ledger does not hold.

It moves the writer by switchovers, kills secondaries, and kills all of the primary ROUNDS times. A switchover may lose nothing. A failover may
lose what was acknowledged within one recovery point, and the old primary's snapshot must have that.
"""
import argparse, glob, json, os, re, signal, sys, time

sys.dont_write_bytecode = True
from support.checks import Failure, expect
from support.hosts import Fleet
from support.ledger import HostLedger
from support.sessions import sql
from support.waiting import PATIENCE
from hosts import commit_fails_or_stays, open_transaction

BOUND = 1  # The recovery point, in seconds.


def ask(region, *words):
    return json.loads(region.fleet.tool("global", words[0], region.directory, *words[1:], "--json"))


def settled(fleet, regions):
    """Waits until all Regions see one primary that the others follow; gives that."""

    last = []

    def agreed():
        if not all(region.status() for region in regions):
            return None
        views = [ask(region, "status") for region in regions]
        last[:] = views
        states = [sorted(one["state"] for one in view["regions"]) for view in views]
        if len({view.get("primary") for view in views}) == 1 and all(s == ["following"] * (len(regions) - 1) + ["writing"] for s in states):
            return next(region for region in regions if region.name == views[0]["primary"])

    try:
        return fleet.until("all Regions follow one primary", agreed, PATIENCE + options.mebibytes)
    except Failure:
        print(*last, sep="\n")
        raise


def fill(region, mebibytes):
    sql(region, "CREATE TABLE IF NOT EXISTS bulk (n BIGINT PRIMARY KEY, filling TEXT)")
    filling = "hex(randomblob(496))" if region.fleet.engine == "sqlite" else "repeat(md5(i::text), 31)"
    for first in range(0, mebibytes * 1000, 16000):
        if region.fleet.engine in ("mysql", "mariadb"):
            numbers = "WITH RECURSIVE s(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s WHERE i < 999)"
            rows = f"SELECT {first} + a.i * 1000 + b.i, repeat(md5(b.i), 31) FROM s a, s b WHERE a.i < 16"
            sql(region, f"INSERT IGNORE INTO bulk {numbers} {rows}")
            continue
        numbers = f"WITH RECURSIVE s(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM s WHERE i < {first + 15999})"
        sql(region, f"{numbers} INSERT INTO bulk SELECT i, {filling} FROM s WHERE true ON CONFLICT DO NOTHING")


def switchover(fleet, regions, ledger):
    """With a transaction open in the third Region, which commits or fails as it is told."""
    old = settled(fleet, regions)
    new, third = [region for region in regions if region is not old]
    line, number = open_transaction(ledger, third)
    change = ask(new, "switchover")
    commit_fails_or_stays(ledger, line, third, number)
    expect(settled(fleet, regions) is new, "the writer has not moved")
    return f"{change['milliseconds']} ms"


def numbers_at(fleet, command):
    said = fleet.tool(*command.split(), "--mode", "csv", "--", "SELECT n FROM ledger")
    return {int(word) for word in re.findall(r"^\s*(\d+)\s*$", said, re.M)}


def restart(fleet, regions, ledger):
    """Kills a secondary under load. What the primary commits meanwhile has the same LSNs there."""
    primary = settled(fleet, regions)
    other = next(region for region in regions if region is not primary)
    other.kill()
    time.sleep(1)
    missed = ask(primary, "status")["regions"][0]["lsn"]
    fleet.unmount(other.directory)
    other.up()
    settled(fleet, regions)
    ledger.pause()
    fleet.until("all volumes end at one LSN", lambda: len({one["lsn"] for one in ask(primary, "status")["regions"]}) == 1)
    if fleet.has_backup:
        wanted, found = [numbers_at(fleet, f"at {region.directory} lsn:{missed}") for region in (primary, other)]
        expect(wanted and found == wanted, f"at LSN {missed} {other.name} has {len(found)} rows, and the primary {len(wanted)}")
    ledger.resume()
    return f"{other.name} has the log of {primary.name}"


def failover(fleet, regions, ledger, is_cut_off_first):
    """Where the others stand still first, the primary has commits that nobody else has."""
    old = settled(fleet, regions)
    others = [region for region in regions if region is not old]
    if is_cut_off_first:
        for region in others:
            region.kill()
        time.sleep(2 * BOUND)
    old.kill()
    killed = time.monotonic()
    for region in others if is_cut_off_first else []:
        region.up()
    fleet.until("the others hear each other", lambda: sum(one["state"] == "silent" for one in ask(others[0], "status")["regions"]) == 1)
    expect("A failover loses" in fleet.tool("global", "failover", others[0].directory, fails=True), "a failover does not say what it loses")
    change = ask(others[0], "failover", "--allow-data-loss")
    before = {number for number, (_, begin, _) in list(ledger.acknowledged.items()) if begin < killed}
    lost = before - ledger.numbers_on(others[0])
    told = [ledger.acknowledged.pop(number) for number in lost]
    # Each was acknowledged between its begin and its end.
    span = max(begin for _, begin, _ in told) - min(end for _, _, end in told) if lost else 0
    expect(span <= BOUND, f"the commits of {span:.1f} s are lost")
    notes, begin = set(glob.glob(old.directory + "/diverged-*.txt")), time.monotonic()
    fleet.unmount(old.directory)
    old.up()
    expect(settled(fleet, regions).name == change["to"], "the old primary has not given way")
    back = time.monotonic() - begin
    if lost:
        note = min(set(glob.glob(old.directory + "/diverged-*.txt")) - notes)
        kept, *begun = [numbers_at(fleet, command) for command in re.findall(r"`borealis (at .*?)`", open(note).read())]
        expect(lost <= kept, f"the snapshot lacks {sorted(lost - kept)[:20]}")
        expect(len(begun) == fleet.has_backup, "the note does not say where the histories part")
        for numbers in begun:
            expect(numbers == kept & ledger.numbers_on(others[0]), "the note names another state than the one that the new primary began with")
    return f"{change['milliseconds']} ms, {len(lost)} commits lost, the old primary follows after {back:.1f} s"


def run(engine):
    with Fleet(binary, engine) as fleet:
        regions, addresses = [fleet.place(name) for name in "abc"], fleet.network.addresses
        fleet.has_backup = engine not in options.without_backup.split(",")
        common = ["--replication", options.replication] + ([] if fleet.has_backup else ["--backup-to", "none"])
        regions[0].up("--engine", engine, "--region", "a", "--listen", addresses["a"] + ":7401", *common)
        fill(regions[0], options.mebibytes)
        ledger, begin = HostLedger(fleet, regions[:1]), time.monotonic()
        for region, other in zip(regions[1:], "ab"):
            region.up("--follow", addresses[other] + ":7401", "--listen", addresses[region.name] + ":7401", *common)
        settled(fleet, regions)
        sent = [one["bytesSent"] >> 20 for one in ask(regions[0], "status")["regions"][1:]]
        print(f"{engine}: two Regions have copied {sent} MiB in {time.monotonic() - begin:.0f} s", flush=True)
        fleet.tool("global", "recovery-point", regions[1].directory, f"{BOUND}s")
        ledger.pause()
        ledger.places = regions
        ledger.resume()
        ledger.check()
        for round in range(options.rounds):
            if round % 4 == 0:
                print(f"{engine}, switchover:", switchover(fleet, regions, ledger), flush=True)
                ledger.check()
                print(f"{engine}, kill -9 of a secondary:", restart(fleet, regions, ledger), flush=True)
            print(f"{engine}, failover {round + 1}:", failover(fleet, regions, ledger, round % 2 == 0), flush=True)
            ledger.check()
        ledger.pause()
        primary = settled(fleet, regions)
        leaving = next(region for region in regions if region is not primary)
        wanted = [sql(primary, f"SELECT count(*), sum(n), sum(length(filling)) FROM {table}") for table in ("bulk", "ledger")]
        fleet.until("the reader has all", lambda: ledger.numbers_on(leaving, "reader") == ledger.numbers_on(primary))
        fleet.tool("global", "detach", leaving.directory)
        found = [sql(leaving, f"SELECT count(*), sum(n), sum(length(filling)) FROM {table}") for table in ("bulk", "ledger")]
        expect(found == wanted, f"the detached Region has {found}, and the primary {wanted}")
        sql(leaving, "DELETE FROM ledger")
        expect(ledger.numbers_on(primary) >= set(ledger.acknowledged), "the detached Region has written to the primary")
        settled(fleet, [region for region in regions if region is not leaving])
        for region in regions:
            expect(engine != "sqlite" or sql(region, "PRAGMA integrity_check", endpoint="reader") == [["ok"]], "integrity_check finds damage")
        for region in regions:
            region.stop()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("--engine", choices=["sqlite", "postgresql", "mysql", "mariadb"])
parser.add_argument("--rounds", type=int, default=2)
parser.add_argument("--mebibytes", type=int, default=16, help="of a table that is there before the other Regions")
parser.add_argument("--replication", default="single")
parser.add_argument("--without-backup", default="sqlite", help="the engines whose Regions have none, with commas")
options = parser.parse_args()
binary = os.path.abspath(options.borealis)
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it was told to end"))
for engine in [options.engine] if options.engine else ["sqlite", "postgresql"]:
    run(engine)
print(f"{options.rounds} primaries lost: no more is missing than was said")
