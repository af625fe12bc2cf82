#!/usr/bin/env python3
"""Kills and stops PostgreSQL's processes, the writer and storage nodes at random, under DDL and large rows.

The storage nodes run in three processes of their own. Afterward the writer must have every acknowledged commit, each
change must be complete or absent, and a reader and a restore must have the same contents as the writer.
"""

import argparse
import collections
import itertools
import os
import random
import signal
import subprocess
import sys
import time
from typing import Any

sys.dont_write_bytecode = True
from support.amcheck import expect_no_corruption
from support.checks import equal, expect
from support.hosts import Fleet, Place
from support.ledger import HostLedger
from support.sessions import Refusal, session, sql
from support.system import family, send

ACCOUNTS, BALANCE, SLOTS = 200, 1000, 4
SCHEMA = (
    "CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance int NOT NULL)",
    "CREATE INDEX IF NOT EXISTS balances ON accounts (balance)",
    f"INSERT INTO accounts SELECT i, {BALANCE} FROM generate_series(1, {ACCOUNTS}) i ON CONFLICT DO NOTHING",
    "CREATE TABLE IF NOT EXISTS large (slot int PRIMARY KEY, n bigint, body text, digest text)",
    "CREATE TABLE IF NOT EXISTS reloaded (n bigint, i int, PRIMARY KEY (n, i))",
)
TABLES = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1"


class Workload(HostLedger):
    """Adds clients whose transactions insert a number of the ledger together with a transfer, a large row or DDL."""

    def __init__(self, fleet: Fleet, place: Place, seed: int) -> None:
        self.seed, self.kinds = seed, collections.Counter[str]()
        # For each table or row that a transaction replaces, the number of the last acknowledged one.
        self.latest: dict[str, int] = {}
        sql(place, *SCHEMA)
        super().__init__(fleet, [place])

    def resume(self) -> None:
        super().resume()
        for changes in ([self.transfer], [self.large_row], [self.new_table, self.reload, self.rewrite]):
            self.start(self.change, changes)

    def change(self, changes: list[Any]) -> None:
        place, line, chance = self.places[0], None, random.Random(f"{self.seed} {changes[0].__name__}")
        for make in itertools.cycle(changes):
            if self.is_paused:
                break
            try:
                line = line or session(place)
                number = next(self.numbers)
                subject, statements = make(line, number, chance)
                for statement in ("BEGIN", *statements, f"INSERT INTO ledger VALUES ({number})"):
                    line.run(statement)
                self.settle(line, place, number, "COMMIT")
                self.kinds[make.__name__] += 1
                if subject:
                    self.latest[subject] = number
                time.sleep(0.05)
            except Refusal as error:
                self.failures.append(f"{make.__name__}: {error}")
                line = line and line.close()
                time.sleep(0.25)
        if line:
            line.close()

    def transfer(self, _: Any, number: int, chance: random.Random) -> tuple[str, list[str]]:
        payer, payee = chance.sample(range(1, ACCOUNTS + 1), 2)
        return "", [
            f"UPDATE accounts SET balance = balance + {amount} WHERE id = {account}"
            for account, amount in ((payer, -7), (payee, 7))
        ]

    def large_row(self, _: Any, number: int, chance: random.Random) -> tuple[str, list[str]]:
        """Replaces a row with one of 1.5 MB that does not compress."""
        slot, body = chance.randrange(SLOTS), f"string_agg(md5('{number} ' || i), '')"
        return f"large WHERE slot = {slot}", [
            f"DELETE FROM large WHERE slot = {slot}",
            f"INSERT INTO large SELECT {slot}, {number}, {body}, md5({body}) FROM generate_series(1, 47000) i",
        ]

    def new_table(self, _: Any, number: int, chance: random.Random) -> tuple[str, list[str]]:
        table = f"created_{chance.randrange(SLOTS)}"
        return table, [
            f"DROP TABLE IF EXISTS {table}",
            f"CREATE TABLE {table} AS SELECT {number} AS n, i, md5(i::text) FROM generate_series(1, 3000) i",
            f"CREATE INDEX ON {table} (md5)",
            f"ALTER TABLE {table} ALTER i TYPE bigint",
        ]

    def reload(self, _: Any, number: int, chance: random.Random) -> tuple[str, list[str]]:
        return "reloaded", ["TRUNCATE reloaded", f"INSERT INTO reloaded SELECT {number}, generate_series(1, 3000)"]

    def rewrite(self, line: Any, number: int, chance: random.Random) -> tuple[str, list[str]]:
        line.run(chance.choice(["VACUUM FULL accounts", "VACUUM FULL large", "VACUUM large", "CHECKPOINT"]))
        return "", [f"REINDEX TABLE {chance.choice(['accounts', 'reloaded'])}"]

    def expect_consistent(self, place: Place) -> None:
        """Checks that no transaction is partly present, and that no acknowledged one has been undone."""
        stored = self.numbers_on(place)
        self.expect_kept(stored, place.name)
        equal(sql(place, "SELECT count(*), sum(balance) FROM accounts"), [[str(ACCOUNTS), str(ACCOUNTS * BALANCE)]])
        equal(sql(place, "SELECT count(*) FROM large WHERE md5(body) <> digest"), [["0"]])
        for subject, last in self.latest.items():
            rows = sql(place, f"SELECT n, count(*) FROM {subject} GROUP BY n")
            equal([count for _, count in rows], ["1" if subject.startswith("large") else "3000"])
            number = int(rows[0][0])
            expect(number >= last and number in stored, f"{subject} is from commit {number}, but {last} was later")


def contents(place: Place, endpoint: str = "cluster") -> dict[str, object]:
    digest = "SELECT count(*), md5(string_agg(md5(t::text), '' ORDER BY md5(t::text))) FROM {} t"
    tables = [row[0] for row in sql(place, TABLES, endpoint=endpoint)]
    return {table: sql(place, digest.format(table), endpoint=endpoint) for table in tables}


class Faults:
    def __init__(self, fleet: Fleet, place: Place, seed: int) -> None:
        self.fleet, self.place, self.chance = fleet, place, random.Random(seed)

    def pause(self) -> None:
        time.sleep(self.chance.choice([0.2, 1, 3, 8]))

    def suspend(self, processes: list[int]) -> None:
        send(processes, signal.SIGSTOP)
        try:
            self.pause()
        finally:
            send(processes, signal.SIGCONT)

    def backend(self) -> list[int]:
        """Chooses a process of the writer's server, which is a session in half of the cases."""
        kind = "backend_type = 'client backend'" if self.chance.random() < 0.5 else "true"
        rows = sql(self.place, f"SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND {kind}")
        own = family(self.place.running["up"].pid)
        return [pid for pid in [int(self.chance.choice(rows)[0])] if pid in own]

    def kill_backend(self) -> None:
        send(self.fleet.until("a backend runs", self.backend), signal.SIGKILL)

    def stop_backend(self) -> None:
        self.suspend(self.fleet.until("a backend runs", self.backend))

    def kill_writer(self) -> None:
        """Kills only the Borealis process, so that its successor has to end the servers that remain."""
        process: subprocess.Popen[bytes] = self.place.running.pop("up")
        process.kill()
        process.wait()
        self.place.up()

    def stop_writer(self) -> None:
        self.suspend([self.place.running["up"].pid])

    def kill_nodes(self) -> None:
        machines = self.chance.sample(self.fleet.machines, self.chance.choice([1, 1, 2, 3]))
        for machine in machines:
            machine.kill("node")
        self.pause()
        for machine in machines:
            machine.start("node")

    def stop_nodes(self) -> None:
        machines = self.chance.sample(self.fleet.machines, self.chance.choice([1, 2]))
        self.suspend([machine.running["node"].pid for machine in machines])

    def inject(self, workload: Workload, rounds: int) -> None:
        """Injects each kind of fault once in each round, and some of them before the clients have recovered."""
        faults = [self.kill_backend, self.stop_backend, self.kill_writer, self.stop_writer]
        faults += [self.kill_nodes, self.stop_nodes]
        for _ in range(rounds):
            for fault in self.chance.sample(faults, len(faults)):
                print(fault.__name__, flush=True)
                fault()
                if self.chance.random() < 0.7:
                    workload.goes_on()
                time.sleep(self.chance.uniform(0, 2))


def run(fleet: Fleet, seed: int, rounds: int) -> None:
    fleet.join()
    for machine in fleet.machines:
        machine.start("node")
    place = fleet.place("orders").up(
        *("--engine", "postgresql", "--readers", "1", "--bundle", f"{fleet.work}/keys/shop.pem"),
        *("--nodes", ",".join(f"{machine.address}:7400" for machine in fleet.machines)),
    )
    workload = Workload(fleet, place, seed)
    workload.goes_on()
    Faults(fleet, place, seed).inject(workload, rounds)
    fleet.until("each kind of change has been committed", lambda: len(workload.kinds) == 5)
    workload.check()
    workload.pause()
    workload.expect_consistent(place)
    expect_no_corruption(place)
    wanted = contents(place)
    fleet.until("a reader runs", lambda: sql(place, "SELECT pg_is_in_recovery()", endpoint="reader") == [["t"]])
    fleet.until("the reader has the writer's contents", lambda: contents(place, "reader") == wanted)
    restored = fleet.place("restored")
    place.ask("restore", restored.directory, "--readers", "0")
    place.stop()
    equal(contents(restored.up()), wanted)
    expect_no_corruption(restored)
    print(f"ok: {len(workload.acknowledged)} acknowledged commits, including {dict(workload.kinds)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.realpath)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--rounds", type=int, default=3, help="how often each kind of fault occurs (default: 3)")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    with Fleet(options.binary, "postgresql") as fleet:
        run(fleet, options.seed, options.rounds)


if __name__ == "__main__":
    main()
