#!/usr/bin/env python3
"""Breaks a cluster on three machines, and verifies what `status`, `events` and PostgreSQL clients are told.

Usage: status.py BOREALIS [hosts|firewall|single|regions]...

The scenario `firewall` needs root, and runs only if it is named.
"""

import http.client
import json
import os
import re
import ssl
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import Failure, expect
from support.hosts import Fleet, Loopback, Machine, Namespaces, Place
from support.waiting import PATIENCE


def lacks(place: Place) -> dict[str, set[str]]:
    """What the rest of the cluster would lack after the loss of each machine."""
    machines = (place.status() or {}).get("fleet", {}).get("machines", [])
    return {one["name"]: {reason["component"] for reason in one["loss"]["reasons"]} for one in machines}


def verdicts(place: Place, **wanted: str) -> None:
    """Waits until the loss of each named machine would lack these components, and that of the others none."""
    expected = {name: set(wanted.get(name, "").split()) for name in "abc"}
    try:
        place.fleet.until(f"the verdicts are {expected}", lambda: lacks(place) == expected)
    except Failure:
        print(place.ask("status", fails=None))
        raise
    line = f"survives the loss of any one machine: {'NO' if wanted else 'yes'}"
    place.fleet.until(f"the status says '{line}'", lambda: line in place.ask("status"))


def set_alarm(machine: Machine, action: str) -> None:
    context = ssl.create_default_context(cafile=f"{machine.root}/etc/borealis/orders/authority.crt")
    context.load_cert_chain(f"{machine.root}/etc/borealis/orders/bundle.pem")
    connection = http.client.HTTPSConnection(machine.address, 7402, context=context, timeout=PATIENCE)
    connection.request(
        "POST", "/v3/maintenance/alarm", json.dumps({"action": action, "memberID": 1, "alarm": "NOSPACE"})
    )
    expect(connection.getresponse().status == 200, "etcd did not change the alarm")
    connection.close()


def psql(place: Place, target: str) -> str:
    """Runs one query, and returns its result or the errors."""
    password = Path(place.directory, "postgresql/orders/secrets/superuser-password").read_text().strip()
    done = subprocess.run(
        [*place.prefix, "psql", "-XAtw", target, "-c", "SELECT 'writer' WHERE NOT pg_is_in_recovery()"],
        env={**os.environ, "PGPASSWORD": password, "LC_ALL": "C"},
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    return (done.stdout + done.stderr).strip()


def availability(place: Place) -> dict[str, float]:
    return place.fleet.until("the cluster answers", place.status)["availability"]


def start(fleet: Fleet) -> Machine:
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    return fleet.whole()


def hosts(fleet: Fleet) -> None:
    writer = start(fleet)
    asked, other = fleet.others(writer)
    verdicts(asked)
    fleet.until("all hosts reach the writer's port", lambda: reaching(asked) == [True] * 3)
    ports = fleet.until("the servers have addresses", lambda: server_ports(asked))
    expect(all(7410 <= port <= 7441 for port in ports), f"the ports are not the fixed ones: {ports}")

    other.kill("etcd")
    verdicts(asked, **{writer.name: "etcd", asked.name: "etcd"})
    other.start("etcd")
    verdicts(asked)
    set_alarm(asked, "ACTIVATE")
    verdicts(asked, a="etcd", b="etcd", c="etcd")
    fleet.until("the status names the alarm", lambda: "NOSPACE" in asked.ask("status"))
    fleet.until("the alarm is an event", lambda: "etcd has the alarm NOSPACE" in asked.ask("events"))
    set_alarm(asked, "DEACTIVATE")
    other.kill("node")
    verdicts(asked, **{writer.name: "storage", asked.name: "storage"})
    other.start("node")
    for machine in (asked, other):
        machine.kill("control")
    verdicts(asked, **{writer.name: "controller"})

    marks = re.compile(r"^\S+  \[(\w)\] ", re.MULTILINE)
    fleet.until("the events are those of all hosts", lambda: set(marks.findall(asked.ask("events"))) == set("abc"))
    target = asked.ask("endpoint connection-string").strip()
    expect(target.startswith(f"host={','.join(one.address for one in fleet.machines)} port=5432 "), target)
    expect("connect_timeout=5" in target and target in asked.ask("status"), target)
    fleet.until("the connection string works", lambda: psql(asked, target) == "writer")

    # Without a controller, the outage lasts until one is started.
    writer.kill("control")
    # On an overloaded machine, the writer may have moved during the earlier steps.
    writer = fleet.writer()
    asked = fleet.others(writer)[0]
    before = availability(asked)["unavailableSeconds"]
    target = asked.ask("endpoint connection-string").strip()
    writer.kill("host")
    fleet.until("both remaining hosts close the port", lambda: psql(asked, target).count("Connection refused") == 3)
    fleet.until("the status gives the reason", lambda: f"a writer on host {writer.name}" in asked.ask("status"))
    expect(f"the events of host {writer.name} are missing" in asked.ask("events"), "the lost host is not named")
    expect(asked.ask("endpoint connection-string").strip() == target, "the connection string has changed")
    fleet.until("the outage is counted", lambda: availability(asked)["unavailableSeconds"] >= before + 5)
    asked.start("control")
    fleet.until("a new writer accepts connections", lambda: psql(asked, target) == "writer")
    writer.start("host")
    fleet.until("the old writer learns of the outage", lambda: availability(writer)["unavailableSeconds"] >= before + 5)


def server_ports(place: Place) -> list[int]:
    instances = (place.status() or {}).get("instances", [])
    return [int(one["address"].split(":")[1]) for one in instances if "address" in one]


def reaching(place: Place) -> list[bool | None]:
    return [host.get("reachesWriterPort") for host in (place.status() or {}).get("fleet", {}).get("hosts", [])]


def firewall(fleet: Fleet) -> None:
    writer = start(fleet)
    blocked, other = fleet.others(writer)
    fleet.network.drop(blocked.name, writer.name, "tcp dport 7410-7441")
    expected = [machine is not blocked for machine in fleet.machines]
    fleet.until("the status names the blocked host", lambda: reaching(other) == expected)
    fleet.until("the check reports the port", lambda: "writer-port-unreachable" in other.ask("check", fails=None))
    fleet.until("there is an event", lambda: "cannot connect to the writer's port" in other.ask("events"))
    # Without a timeout, only the error makes the client try the second host.
    target = blocked.ask("endpoint connection-string").strip() + " connect_timeout=0"
    refusal = psql(blocked, f"{target} host={blocked.address}")
    expect("cannot connect to the database server" in refusal, refusal)
    result = psql(blocked, f"{target} host={blocked.address},{other.address}")
    expect(result == "writer", result)
    fleet.network.heal()
    fleet.until("all hosts reach the port again", lambda: reaching(other) == [True] * 3)


def single(fleet: Fleet) -> None:
    place = fleet.place("single").up()
    fleet.until("time is recorded", lambda: availability(place)["availableSeconds"] > 0)
    for node in ("n0", "n2", "n4"):
        place.ask("chaos", "kill-node", node)
    fleet.until("the lost quorum is counted", lambda: availability(place)["unavailableSeconds"] >= 1)
    for node in ("n0", "n2", "n4"):
        place.ask("chaos", "start-node", node)
    before = availability(place)
    place.stop()
    after = availability(place.up())
    expect(after["since"] == before["since"] and after["outages"] >= 1, f"{before} became {after}")
    expect(after["unavailableSeconds"] >= before["unavailableSeconds"], f"{before} became {after}")
    expect(after["unobservedSeconds"] > before["unobservedSeconds"], f"the stop is not unobserved: {after}")


def regions(fleet: Fleet) -> None:
    primary, secondary = fleet.place("a"), fleet.place("b")
    addresses = {name: f"{address}:7401" for name, address in fleet.network.addresses.items()}
    primary.up("--region", "a", "--listen", addresses["a"])
    secondary.up("--region", "b", "--listen", addresses["b"], "--follow", addresses["a"])
    fleet.until("the secondary follows", lambda: re.search(r"b +secondary +following", primary.ask("status")))
    fleet.until("the secondary counts the primary's writer", lambda: availability(secondary)["availableSeconds"] > 0)
    secondary.kill()
    fleet.until("the secondary is missed", lambda: re.search(r"b +secondary +UNREACHABLE", primary.ask("status")))


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in (hosts, firewall, single, regions)}
    for name in sys.argv[2:] or ["hosts", "single", "regions"]:
        engine = "postgresql" if name in ("hosts", "firewall") else "sqlite"
        with Fleet(os.path.abspath(sys.argv[1]), engine, Namespaces if name == "firewall" else Loopback) as fleet:
            scenarios[name](fleet)
        print(f"{name}: passed", flush=True)


if __name__ == "__main__":
    main()
