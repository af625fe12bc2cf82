#!/usr/bin/env python3
"""Changes the settings of running clusters, connects from another machine, and runs a command with plugins."""

import argparse
import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Loopback, Namespaces, Place
from support.ledger import HostLedger
from support.sessions import sql


def stored(place: Place) -> dict[str, Any]:
    return json.loads(Path(place.directory, "cluster.json").read_text())


def listen(fleet: Fleet) -> None:
    """Clients of other machines verify the certificate, need TLS, and are subject to the allow-list."""
    network = fleet.network
    own, place = network.addresses["a"], fleet.place("shop", network.inside("a"))
    secrets = Path(place.directory, fleet.engine, "shop/secrets")

    def connect(machine: str, port: int, *, has_tls: bool = True) -> str:
        password, authority = (secrets / "superuser-password").read_text().strip(), secrets / "ca.crt"
        mode = f"verify-full sslrootcert={authority}" if has_tls else "disable"
        command = ["psql", "-XqAtw", f"host={own} port={port} user=postgres sslmode={mode}", "-c", "SELECT 41 + 1"]
        if fleet.engine != "postgresql":
            tls = ["--ssl-verify-server-cert", f"--ssl-ca={authority}"] if has_tls else ["--skip-ssl"]
            command = ["mariadb", "--no-defaults", "-N", "-h", own, f"-P{port}", "-uadmin", *tls, "-e", "SELECT 41 + 1"]
        environment = os.environ | {"PGPASSWORD": password, "MYSQL_PWD": password}
        run = subprocess.run([*network.inside(machine), *command], env=environment, capture_output=True, check=False)
        return (run.stdout + run.stderr).decode().strip()

    options = ["--name", "shop", "--engine", fleet.engine, "--replication", "single", "--port", "5432"]
    said = place.ask("up", *options, "--listen", network.addresses["b"], fails=True)
    expect("is not an address of this machine" in said, said)
    place.up(*options, "--listen", own)
    ports = [5432, 5433]
    if fleet.engine == "postgresql":
        place.ask("set", "proxy.port=6432")
        ports.append(6432)
    for address in (own, "0.0.0.0"):
        for port in ports:
            expect(connect("c", port) == "42", f"{address}:{port}: {connect('c', port)}")
            expect(connect("c", port, has_tls=False) != "42", f"{address}:{port} accepts a client without TLS")
        expect(place.status()["security"].get("isOpenToAllNetworks"), "the status omits that everybody may connect")
        place.ask("set", "allow=" + network.addresses["b"])
        place.ask("failover")
        for port in ports:
            fleet.until("an admitted client connects", lambda port=port: connect("b", port) == "42")
            expect(connect("c", port) != "42", f"{address}:{port} ignores the allow-list")
        answer = fleet.tool("sql", "--cluster", place.directory, "SELECT 41 + 1", prefix=place.prefix)
        expect("42" in answer, answer)
        said = place.ask("set", "allow=all", "listen=0.0.0.0")
        expect(("listen waits for a restart" in said) == (address == own), said)
        place.stop()
        place.up()
    place.stop()
    place.ask("set", "listen=default")
    place.up()
    expect(connect("b", 5432) != "42", "the loopback interface is not the default")


def hosts(fleet: Fleet) -> None:
    """A change on one host reaches all of them, and any host reboots any instance, while clients write."""
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    writer = fleet.whole()
    ledger, (first, second) = HostLedger(fleet, [writer]), fleet.others(writer)
    changes = ["backupDays=9", "auditDays=30", "balancing=least-connections", "readerScaling=0-1 cpu 0.99"]
    said = first.ask("set", *changes)
    expect("backupDays is applied; all hosts" in said and "readerScaling is applied on this host" in said, said)
    fleet.until("the writer keeps its backup longer", lambda: writer.status()["backup"]["windowSeconds"] == 9 * 86400)
    expect((stored(second)["auditDays"], stored(second).get("readerScaling")) == (30, None), stored(second))
    said = second.ask("set", "backupDays=2", "healthChecks.failuresMax=0", fails=True)
    expect("Nothing was changed" in said and stored(second)["backupDays"] == 9, said)
    for machine in (second, writer):
        first.ask("reboot", f"orders-{machine.name}-1")
    expect(fleet.whole() is writer, "a reboot has moved the writer")
    expect("no-such" in first.ask("reboot", "no-such", fails=True), "an unknown instance was rebooted")
    for machine in fleet.machines:
        problems = "".join(machine.status().get("definitionProblems", []))
        expect("waits for a restart to apply balancing, auditDays" in problems, problems)
        machine.stop("host")
        machine.start("host")
        fleet.whole()
    fleet.until("nothing waits", lambda: not writer.status().get("definitionProblems"))
    ledger.check()


def plugins(fleet: Fleet) -> None:
    """The example's command uses its five plugins, also after a restart and in a restore."""
    examples = os.environ.get("BUILD", os.path.dirname(fleet.binary))
    stock, fleet.binary = fleet.binary, os.path.join(examples, "CustomCommand")
    place, backup = fleet.place("shop"), f"mine://{fleet.work}/backup"
    choices = ["--replication", "mine", "--class", "mine", "--backup-to", backup, "--set", "balancing=mine"]
    place.up(*choices, "--readers", "2", "--set", f"backend=mine:{fleet.work}/nodes", "--set", "pageSize=4096")
    sql(place, "CREATE TABLE t (n)", "INSERT INTO t VALUES (7)")
    place.ask("add-reader", "--class", "mine")
    place.stop()
    status = place.up().status()
    expect({one["size"] for one in status["instances"]} == {"mine"} and len(status["nodes"]) == 2, status)
    expect(len(os.listdir(fleet.work + "/nodes")) == 2, "the backend was not used")
    for _ in range(5):
        sql(place, "SELECT n FROM t", endpoint="reader")
    used = [one["identifier"] for one in place.status()["instances"] if one["role"] == "reader" and one["queries"]]
    expect(used == ["demo-4"], f"the resolver has chosen {used}")
    place.stop()
    copy = fleet.place("copy")
    said = fleet.tool("restore", backup, copy.directory)
    expect("The setting backend has the default" in said, said)
    expect(sql(copy.up(), "SELECT n FROM t") == [["7"]] and stored(copy)["balancing"] == "mine", stored(copy))
    fleet.binary = stock
    expect("invalid" in place.ask("up", fails=True), "a command without the plugins has started the cluster")


def main() -> None:
    scenarios = {
        "listen": (listen, "postgresql", Namespaces),
        "listen_mariadb": (listen, "mariadb", Namespaces),
        "hosts": (hosts, "postgresql", Loopback),
        "plugins": (plugins, "sqlite", Loopback),
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("borealis")
    parser.add_argument("scenarios", nargs="+", choices=list(scenarios))
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test was stopped"))
    for name in options.scenarios:
        scenario, engine, network = scenarios[name]
        with Fleet(os.path.abspath(options.borealis), engine, network, backup="backup") as fleet:
            scenario(fleet)
        print(f"{name}: passed", flush=True)


if __name__ == "__main__":
    main()
