#!/usr/bin/env python3
"""Compares the failovers of a service with those of Patroni. Run it alone, as root, on a release build.

Each side has three machines, one writer and two readers, and the sides take turns. A fault occurs under pgbench, and
the result is the time until a new connection has committed a row. Every acknowledged row must exist afterward.
"""

import contextlib
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from service_targets import writer_machine
from support.checks import expect
from support.ledger import StreamLedger
from support.login import PASSWORD, POSTGRESQL, Login
from support.machines import Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import wait_until

ROUNDS = 5
# These are the lowest values that current versions of Patroni accept. Its defaults are 30, 10 and 10 seconds.
TIMEOUTS = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}
WRITER = "target_session_attrs=read-write"


class PatroniMachine(Machine):
    def boot(self) -> None:
        self.power_on()
        shutil.chown(self.root, "postgres")
        members = ",".join(f"{name}=http://{address}:2380" for name, address in self.fleet.addresses.items())
        clients, peers = f"http://{self.address}:2379", f"http://{self.address}:2380"
        etcd = ["etcd", "--name", self.name, "--data-dir", "etcd", "--initial-cluster", members]
        etcd += ["--listen-client-urls", clients, "--advertise-client-urls", clients]
        etcd += ["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers]
        (self.root / "patroni.yml").write_text(json.dumps(self.configuration()))
        user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", "-C", self.root]
        # Patroni exits if a new etcd cluster has not agreed on its version yet.
        patroni = ["sh", "-c", "until patroni patroni.yml; do sleep 1; done"]
        with (self.fleet.work / "serve.log").open("a") as log:
            for program in etcd, patroni:
                command, environment = self.command(*user, *program), self.fleet.environment
                subprocess.Popen(command, env=environment, stdout=log, stderr=log, start_new_session=True)

    def configuration(self) -> dict[str, object]:
        def listening(port: int) -> dict[str, str]:
            return dict.fromkeys(("listen", "connect_address"), f"{self.address}:{port}")

        roles = {"superuser": "postgres", "replication": "replicator"}
        return {
            "scope": "baseline",
            "name": self.name,
            "restapi": listening(8008),
            "etcd3": {"host": f"{self.address}:2379", "use_proxies": True},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": TIMEOUTS | {"synchronous_mode": True, "postgresql": {"use_pg_rewind": True}}},
            "postgresql": {
                **listening(5432),
                "bin_dir": "/usr/lib/postgresql/15/bin",
                "data_dir": str(self.root / "data"),
                "pgpass": str(self.root / "pgpass"),
                "authentication": {role: {"username": name, "password": PASSWORD} for role, name in roles.items()},
                "pg_hba": ["host all,replication all samenet scram-sha-256"],
                "parameters": {"unix_socket_directories": str(self.root)},
            },
        }


class Patroni(Fleet):
    """Three machines with etcd and Patroni, on the bridge of a service. One standby is synchronous."""

    def __enter__(self) -> "Patroni":
        self.site, self.addresses = 1, {name: f"10.77.0.{number}" for number, name in enumerate("abc", 11)}
        with contextlib.ExitStack() as cleanup:
            cleanup.push(self)
            for name in self.addresses:
                self.machines[name] = PatroniMachine(self, name)
                self.machines[name].boot()
            cleanup.pop_all()
        return self

    def route(self, avoiding: str = "") -> None:
        """Clients connect to the machines directly."""

    def login(self) -> Login:
        """Lists only the machines that run, so that no client waits for a lost one."""
        hosts = ",".join(machine.address for machine in self.machines.values() if machine.holder)
        return Login(POSTGRESQL, hosts, 5432, "postgres", database="postgres")

    def healthy_writer(self) -> tuple[Machine, Login]:
        query = "SELECT inet_server_addr() FROM pg_stat_replication WHERE state = 'streaming' "
        query += "HAVING count(*) = 2 AND bool_or(sync_state = 'sync')"
        address = wait_until("both standbys stream", lambda: self.login().attempt(query, WRITER).stdout.strip(), 1)
        (machine,) = (one for one in self.machines.values() if one.address == address)
        return machine, replace(self.login(), host=address)


@dataclass
class Side:
    name: str
    healthy_writer: Callable[[], tuple[Machine, Login]]  # This waits until the last fault has been repaired.
    login: Callable[[], Login]


def pgbench(login: Login, *options: str) -> list[str]:
    return ["pgbench", *options, f"host={login.host} user={login.user} dbname={login.database} password={PASSWORD}"]


def kill_server(machine: Machine) -> None:
    """Kills all PostgreSQL processes of the writer, and none of a reader on the same machine."""
    (child,) = (pid for pid, words in machine.processes().items() if "walwriter" in words[0])
    parent = Path(f"/proc/{child}/stat").read_text().rsplit(")", 1)[1].split()[1]
    for pid in [parent, *Path(f"/proc/{parent}/task/{parent}/children").read_text().split()]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(pid), signal.SIGKILL)


def outage(side: Side, fault: Callable[[Machine], None]) -> float:
    machine, login = side.healthy_writer()
    machine.fleet.route(avoiding=machine.name)
    ledger = StreamLedger(login, 0.01)
    command = pgbench(login, "--no-vacuum", "--client=4", "--rate=200", "--time=600")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
        try:
            time.sleep(random.uniform(5, 7))  # The fault must not be in step with a periodic check.
            expect(load.poll() is None, "pgbench has ended before the fault")
            fault(machine)
        finally:
            began, ledger.is_stopped = time.monotonic(), True
            load.kill()
    insert = "INSERT INTO pgbench_history DEFAULT VALUES"
    wait_until("a commit succeeds", lambda: side.login().attempt(insert, WRITER).returncode == 0, 0.05)
    seconds = time.monotonic() - began
    if not machine.holder:
        machine.boot()
    ledger.verify(side.healthy_writer()[1])
    return seconds


def compare(fleet: Fleet) -> None:
    login = fleet.create("orders", instances=3)

    def healthy_writer() -> tuple[Machine, Login]:
        settle(fleet)
        return writer_machine(fleet, "orders"), login

    results: dict[str, list[float]] = defaultdict(list)
    with Patroni(fleet.binary) as patroni:
        os.environ["AWS_CA_BUNDLE"] = fleet.environment["AWS_CA_BUNDLE"]  # Every new `Service` clears the variable.
        sides = Side("Borealis", healthy_writer, lambda: login), Side("Patroni", patroni.healthy_writer, patroni.login)
        for side in sides:
            _, writer = side.healthy_writer()
            run(*pgbench(writer, "--initialize", "--scale=10"))
            writer.sql("CHECKPOINT")
        for name, fault in [("server killed", kill_server), ("machine lost", Machine.lose)] * ROUNDS:
            for side in sides:
                results[f"{side.name}, {name}"].append(seconds := outage(side, fault))
                print(f"{side.name}, {name}: {seconds:.2f} s", flush=True)
    for title, values in results.items():
        print(f"{title}: the median is {statistics.median(values):.2f} s ({min(values):.2f} to {max(values):.2f}).")


if __name__ == "__main__":
    isolate()
    run_scenarios(compare, setup=lambda binary: Fleet(binary, has_key=False))
