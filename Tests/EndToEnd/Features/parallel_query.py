#!/usr/bin/env python3
"""Parallel Query on storage machines, and in PostgreSQL. Usage: parallel_query.py BINARY [SCENARIO...]

The scenario `machines` counts bytes in network namespaces, so it needs root. It prints times, and asserts no speed.
"""

import re
import statistics
import subprocess
import sys
import threading
import time
from pathlib import Path

from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Namespaces, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.workload import SINGLE

REPORT = """SELECT count(*), round(sum(price * discount)) FROM items
WHERE shipped >= '2024-01-01' AND shipped < '2025-01-01' AND discount BETWEEN 0.05 AND 0.07 AND quantity < 24"""
SCRAPE = "import urllib.request as web; print(web.urlopen('http://127.0.0.1:9187/metrics').read().decode())"


def fill(place: Place, mebibytes: int) -> None:
    columns = "quantity INTEGER, price REAL, discount REAL, shipped TEXT, comment TEXT"
    sql(place, f"CREATE TABLE items (id INTEGER PRIMARY KEY, {columns})")
    rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500000)"
    values = "1 + abs(random() % 50), abs(random() % 10000000) / 100.0, abs(random() % 11) / 100.0"
    values += ", date(2458850 + abs(random() % 2555)), hex(randomblob(46))"
    for _ in range(mebibytes // 64):
        sql(place, f"{rows} INSERT INTO items SELECT NULL, {values} FROM n")


def report(place: Place, mode: str) -> tuple[str, float, int]:
    """Returns the output of the shell, the seconds, and the bytes that the instance's machine has received."""

    def received() -> int:
        text = Path(f"/proc/{place.running['up'].pid}/net/dev").read_text()
        return int(re.findall(r"eth0: *(\d+)", text)[0])

    before, begin = received(), time.monotonic()
    arguments = ["--cluster", place.directory, "--mode", "list", f"PRAGMA parallel_query = {mode}", REPORT]
    output = place.fleet.tool("sql", *arguments, prefix=place.prefix)
    return output, time.monotonic() - begin, received() - before


def machines(binary: str) -> None:
    with Fleet(binary, "sqlite", lambda: Namespaces("abcd")) as fleet:
        addresses = fleet.network.addresses
        del addresses["d"]
        fleet.join()
        for machine in fleet.machines:
            machine.start("node")
        place = fleet.place("shop", fleet.network.inside("d"))
        nodes = ",".join(f"{address}:7400" for address in addresses.values())
        start(
            place, "--name", "orders", "--bundle", f"{fleet.work}/keys/shop.pem", "--nodes", nodes, "--parallel-query"
        )
        fill(place, 192)
        size = int(sql(place, "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"))
        place.stop()
        start(place, "--metrics", "9187")
        fleet.network.run("bridge", "tc qdisc add dev to-d root tbf rate 1gbit burst 1mb latency 50ms", "")

        runs = {"on": [], "off": []}
        for mode in ["on", "off"] * 3:
            runs[mode].append(report(place, mode))
        # The shell adds a note to the result of a slow statement.
        answer, (note, _, moved) = runs["off"][0][0].partition("note: ")[0], runs["on"][0]
        expect(all(run[0].startswith(answer) for run in runs["on"]) and "pages pruned" in note, runs)
        on, off = (statistics.median(run[1] for run in runs[mode]) for mode in runs)
        print(f"{size >> 20} MiB over 1 Gbit/s: {off:.2f} s without, {on:.2f} s with; {100 * moved / size:.2f} % moved")
        expect(moved < size / 20, "too many bytes were moved")
        scrape = [*place.prefix, sys.executable, "-c", SCRAPE]
        rise = rb"(?m)^borealis_parallel_query_saved_bytes_total\S* [1-9]"
        fleet.until("the metric has risen", lambda: re.search(rise, subprocess.check_output(scrape)))

        threading.Timer(on / 3, lambda: fleet.machines[1].kill("node")).start()
        for _ in range(3):
            expect(report(place, "on")[0].startswith(answer), "the result has changed")
        equal(list(fleet.machines[1].running), [])


def postgresql(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = start(fleet.place("shop"), "--engine=postgresql", *SINGLE, "--readers=1", "--parallel-query")
        show = "SELECT current_setting('max_parallel_workers_per_gather')"
        equal(sql(place, show), "0")
        place.ask("modify", "demo-1", "--class", "local.medium")
        place.stop()
        start(place)
        # A standby does not start with fewer worker processes than its primary has.
        equal((sql(place, show), sql(place, show, endpoint="reader")), ("1", "0"))
        place.ask("failover")
        settle(place)
        equal((sql(place, show), sql(place, show, endpoint="reader")), ("0", "1"))


if __name__ == "__main__":
    run_scenarios(machines, postgresql, setup=without_account)
