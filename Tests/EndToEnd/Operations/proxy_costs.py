#!/usr/bin/env python3
"""Prints what common patterns cost through the proxy, and asserts no speed. Usage: proxy_costs.py BINARY

The workloads take turns, so that they share the machine's noise. BOREALIS_PROXY_BASELINE names a second program that
takes part, BOREALIS_PROXY_ROUNDS is the number of turns, and BOREALIS_PROXY_SECONDS is the length of each.
"""

import collections
import itertools
import os
import re
import statistics
import subprocess

from proxy_wire import speed_up_logins
from support.checks import expect
from support.credentials import without_account
from support.hosts import Fleet
from support.places import sql
from support.scenarios import run_scenarios
from support.workload import PASSWORD, SINGLE, USER, add_proxy, connect, shop

ROUNDS, SECONDS = int(os.environ.get("BOREALIS_PROXY_ROUNDS", 5)), os.environ.get("BOREALIS_PROXY_SECONDS", "3")
SELECT = "\\set n random(1, 10000)\nSELECT serial FROM ledger WHERE n = :n;\n"
UNUSED = "CREATE FUNCTION unused() RETURNS void LANGUAGE sql AS 'SET LOCAL work_mem = 100'"
# Each workload has a script, and the name of the workload that it is compared with.
WORKLOADS = {
    "select": (SELECT, "select"),
    "transaction": (f"BEGIN;\nSELECT 1;\n{SELECT}COMMIT;", "transaction"),
    "set_config": (f"BEGIN;\nSELECT set_config('app.tenant', :client_id::text, true);\n{SELECT}COMMIT;", "transaction"),
    "unused function": (SELECT, "select"),
}


def measure(address: str, workload: str, protocol: str) -> float:
    with connect(address) as connection:
        connection.execute(UNUSED if workload == "unused function" else "DROP FUNCTION IF EXISTS unused")
    url = f"postgresql://{USER}:{PASSWORD}@{address}/postgres?sslmode=disable"
    # Each client has a thread, because pgbench blocks while it prepares a statement, even if the pool is exhausted.
    command = ["pgbench", "-n", "-c", "60", "-j", "60", "-T", SECONDS, "-M", protocol, "-f", "-", url]
    done = subprocess.run(command, input=WORKLOADS[workload][0], capture_output=True, text=True, check=False)
    expect(done.returncode == 0, done.stderr)
    return float(re.findall(r"tps = ([\d.]+)", done.stdout)[0])


def patterns(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        addresses = {}
        for name, program in {"current": binary, "baseline": os.environ.get("BOREALIS_PROXY_BASELINE")}.items():
            if program:
                fleet.binary = program
                place = shop(fleet, *SINGLE, "--readers", "0", name=name)
                speed_up_logins(place)
                rows = "INSERT INTO ledger SELECT generate_series(1, 10000)"
                sql(place, f"GRANT ALL ON SCHEMA public TO {USER}", rows, "VACUUM ANALYZE ledger")
                addresses[name] = add_proxy(place)
                measure(addresses[name], "select", "simple")
        for protocol in ("simple", "prepared"):
            rates = collections.defaultdict(list)
            for _, name, workload in itertools.product(range(ROUNDS), addresses, WORKLOADS):
                rates[name, workload].append(measure(addresses[name], workload, protocol))
            for (name, workload), own in rates.items():
                line = f"{protocol}, {name}, {workload}: {statistics.median(own):.0f} transactions/s"
                line += f" ({min(own):.0f} to {max(own):.0f})"
                for other in [(name, WORKLOADS[workload][1]), ("baseline", workload)]:
                    if other in rates and other != (name, workload):
                        ratio = statistics.median(a / b for a, b in zip(own, rates[other], strict=True))
                        line += f", {ratio:.2f} of {' '.join(other)}"
                print(line, flush=True)
        print(f"The load average was {os.getloadavg()[0]:.1f}.")


if __name__ == "__main__":
    run_scenarios(patterns, setup=without_account)
