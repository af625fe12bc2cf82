#!/usr/bin/env python3
"""Kills the writer's host while clients on the other hosts commit. Usage: writers.py BINARY [SCENARIO...]"""

import itertools
import random
import threading
import time

from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import sql
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT
from support.workload import IS_FULL_SIZE


class Client(threading.Thread):
    """Commits numbers in turns as single statements and as transactions; no key would hide a repeated one."""

    numbers = itertools.count(1)

    def __init__(self, place: Place) -> None:
        super().__init__(daemon=True)
        self.place, self.is_over, self.acknowledged, self.errors = place, False, [], []
        self.start()

    def run(self) -> None:
        while not self.is_over:
            numbers = [next(self.numbers) for _ in range(100)]
            inserts = [f"INSERT INTO ledger VALUES ({number})" for number in numbers]
            statements = [
                one for i, insert in enumerate(inserts) for one in (["BEGIN", insert, "COMMIT"] if i % 2 else [insert])
            ]
            try:
                sql(self.place, *statements)
                self.acknowledged += numbers
            except Exception as error:  # noqa: BLE001
                self.errors.append(str(error)[-300:])


def killed_writers(binary: str) -> None:
    kills, acknowledged = 100 if IS_FULL_SIZE else 3, []
    with Fleet(binary, "sqlite") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start("etcd", "node", "control")
            machine.start("host", options=["--multiple-writers"])
        sql(fleet.whole(), "CREATE TABLE ledger (n)")
        for kill in range(kills):
            writer = fleet.writer()
            clients = [Client(machine) for machine in fleet.others(writer) for _ in range(2)]
            fleet.until("all clients commit", lambda all_=clients: all(one.acknowledged or one.errors for one in all_))
            time.sleep(random.random() / 2)
            writer.kill("host")
            fleet.writer(fleet.others(writer))
            for client in clients:
                client.is_over = True
            for client in clients:
                client.join(TIMEOUT)
                expect(not client.is_alive(), "a client hangs")
                equal(client.errors, [])
                acknowledged += client.acknowledged
            writer.start("host")
            if kill % 10 == 9:
                print(f"{kill + 1} writers are killed", flush=True)
        stored = sql(fleet.writer(), "SELECT count(*), count(DISTINCT n), sum(n) FROM ledger")
        equal(stored, f"{len(acknowledged)}|{len(acknowledged)}|{sum(acknowledged)}")
        print(f"{kills} killed writers: {len(acknowledged)} commits, each once, and no error")


if __name__ == "__main__":
    run_scenarios(killed_writers, setup=without_account)
