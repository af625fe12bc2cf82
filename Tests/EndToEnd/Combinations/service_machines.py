"""The RDS API on a service of three machines, which are lost, partitioned, drained and restarted."""

import configparser
import json
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

from deployment import CLIENT_ADDRESS, COMMAND_SECONDS, pick, registering
from history import require
from rds_api import API, NETWORK, OPERATIONS, Cluster, Description
from sessions import Target, read_state

from api_operations import REGIONS, await_restorable, is_snapshot  # isort: skip
from support.system import family, send

NAMES = "abc"
SERVICE_OPERATIONS = dict(OPERATIONS)
operation = registering(SERVICE_OPERATIONS)


class Machines(API):
    operations = SERVICE_OPERATIONS

    def __init__(self, binary: str, layout: str, engine: str, variant: int) -> None:
        # The volumes always have six copies.
        super().__init__(binary, layout, engine, variant | 2)
        self.network, self.front = self.fleet.network, "c"
        self.addresses = self.network.addresses | self.network.further
        self.holders: dict[str, subprocess.Popen[bytes]] = {}
        self.serving: dict[str, subprocess.Popen[bytes]] = {}
        self.has_new_rules = False

    def prepare_network(self) -> None:
        for name in NAMES:
            self.network.run(name, "ip -batch -", f"route add local {NETWORK} dev lo\n")
        addresses = [self.network.addresses[name] for name in NAMES]
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=api", "-addext"]
        command += ["subjectAltName=IP:" + ",IP:".join(addresses), "-keyout", "api.key", "-out", "api.crt"]
        subprocess.run(command, cwd=self.work, check=True, capture_output=True)
        members = map("=".join, zip(NAMES, addresses, strict=True))
        self.tool("certs", self.work / "rds", "--service", "--name", "rds", "--backup-to", self.fleet.backup, *members)

    def start_service(self) -> None:
        os.environ["AWS_CA_BUNDLE"] = str(self.work / "api.crt")
        for name in NAMES:
            self.boot(name)
        self.route()
        self.eventually(self.check_machines)
        profiles = configparser.ConfigParser()
        path = self.service.directory / "credentials"
        self.eventually(lambda: require(profiles.read(path), "every machine has the access keys", path))
        keys = profiles["default"]
        self.service.key, self.service.secret = keys["aws_access_key_id"], keys["aws_secret_access_key"]
        self.trust_service()
        group = {"DBSecurityGroupName": "default"}
        for region in REGIONS:
            if CLIENT_ADDRESS not in str(self.rds("describe_db_security_groups", region, **group)):
                self.rds("authorize_db_security_group_ingress", region, **group, CIDRIP=f"{CLIENT_ADDRESS}/32")

    def rds(self, name: str, region: str | None = None, /, **arguments: object) -> Description:
        self.has_new_rules |= name.endswith("_ingress") or "VpcSecurityGroupIds" in arguments
        return super().rds(name, region, **arguments)

    def check_outsider(self, targets: list[Target], is_allowed: bool) -> None:
        # The gateways receive the rules with their next orders, for which the cluster's status does not wait.
        check = super().check_outsider
        if self.has_new_rules:
            self.eventually(lambda: check(targets, is_allowed))
        else:
            check(targets, is_allowed)
        self.has_new_rules = False

    # The machines.

    def boot(self, name: str, keys: Path | None = None) -> None:
        """Starts a machine with mounts and processes of its own."""
        self.tool("join", (keys or self.work / "rds") / f"{name}.pem", "--root", self.work / name, "--force")
        namespaces = ["unshare", "--pid", "--mount-proc", "--fork", "--kill-child"]
        init = ["bash", "-c", "echo; while :; do sleep 1000 & wait; done"]
        command = [*self.network.inside(name), *namespaces, *init]
        holder = self.holders[name] = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        require(holder.stdout and holder.stdout.readline(), "the driver completes", f"machine {name} has not started")
        self.serve(name)

    def add_spare(self, zone: str) -> None:
        """Joins machine d with keys of its own, so that the files of the other machines never name it."""
        keys = self.work / "spare-keys"
        shutil.rmtree(keys, ignore_errors=True)
        shutil.copytree(self.work / "rds", keys)
        self.tool("certs", keys, f"d={self.addresses['d']}", "--zone", zone)
        self.network.run("d", "ip -batch -", f"route replace local {NETWORK} dev lo\n")
        self.boot("d", keys)

    def serve(self, name: str) -> None:
        command = ["nsenter", "--target", child(self.holders[name]), "--net", "--pid", "--mount", self.binary]
        command += ["serve", self.work / name / "s", "--machine", self.work / name / "etc/borealis/rds"]
        command += ["--listen", self.addresses[name], "--memory", "16GiB", *self.service.options]
        command += ["--tls-certificate", self.work / "api.crt", "--tls-key", self.work / "api.key"]
        with (self.work / "serve.log").open("a") as log:
            self.serving[name] = subprocess.Popen(
                list(map(str, command)), stdout=log, stderr=log, start_new_session=True
            )

    def stop(self, name: str, how: signal.Signals) -> None:
        os.kill(child(self.serving[name]), how)
        self.serving.pop(name).wait(COMMAND_SECONDS)

    def lose(self, name: str, with_disk: bool) -> None:
        os.kill(child(self.holders[name]), signal.SIGKILL)
        for process in (self.serving.pop(name), self.holders.pop(name)):
            process.wait(COMMAND_SECONDS)
        if with_disk:
            shutil.rmtree(self.work / name)

    def route(self, avoiding: str = "") -> None:
        """Directs all clients at one machine, as a virtual router would."""
        self.front = next(name for name in self.front + NAMES if name != avoiding)
        address = self.network.addresses[self.front]
        for client in "xy":
            self.network.run(client, "ip -batch -", f"route replace {NETWORK} via {address}\n")
        self.service.endpoint, self.service.directory = f"https://{address}:7480", self.work / self.front / "s"
        self.clients = {}

    def restart_service(self, seconds: float = 0, is_healthy: bool = True) -> None:
        """Kills the leader together with the process of its machine."""
        name = next(one["record"]["name"] for one in self.eventually(self.machines)["machines"] if one["isLeader"])
        self.route(avoiding=name)
        self.stop(name, signal.SIGKILL)
        time.sleep(seconds)
        self.serve(name)
        self.eventually(self.check_machines if is_healthy else self.machines)

    def restart_with_options(self) -> None:
        for name in NAMES:
            self.route(avoiding=name)
            self.stop(name, signal.SIGTERM)
            self.serve(name)
            self.eventually(self.check_machines)

    def kill_clusters(self) -> None:
        hosts = subprocess.run(["pgrep", "-f", f" up {self.work}/"], capture_output=True, text=True, check=False)
        send([pid for host in hosts.stdout.split() for pid in family(int(host))], signal.SIGKILL)

    # Observations.

    def machines(self) -> dict:
        return json.loads(self.tool("machine", "list", self.service.directory, "--json"))

    def check_machines(self) -> dict:
        status = self.machines()
        healthy = [one for one in status["machines"] if one["record"]["hasEtcd"] and not one["problems"]]
        require(len(healthy) == len(NAMES), "all machines are healthy", status)
        return status

    def check_health(self) -> None:
        degraded = self.check_machines()["degraded"]
        require(not degraded, "every cluster has all its copies", degraded)
        self.tool("check", self.service.directory, "--min-free", "1GB")

    def check_services(self) -> None:
        for name, process in self.serving.items():
            require(process.poll() is None, "no service ends", f"machine {name}")

    def directory(self, cluster: Cluster) -> str:
        """The leader has a directory that leads to the cluster's writer."""
        leader = next(one["record"]["name"] for one in self.machines()["machines"] if one["isLeader"])
        return str(self.work / leader / "s/clusters" / self.describe(cluster)["DbClusterResourceId"])


def child(process: subprocess.Popen[bytes]) -> int:
    return int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text())


def check_loss_is_reported(d: Machines) -> None:
    rule = "a missing copy is reported"
    d.eventually(lambda: require(d.production.name in d.machines()["degraded"], rule, d.production.name))


@operation("machines", weight=2)
def lose_machine(d: Machines, number: int) -> None:
    name = pick(NAMES, number)
    d.route(avoiding=name)
    d.lose(name, with_disk=bool(number % 2))
    check_loss_is_reported(d)
    d.keep_clients_writing()
    d.boot(name)
    d.eventually(d.check_health)


@operation("machines", weight=2)
def partition(d: Machines, number: int) -> None:
    """Separates a machine from the others, while its clients can still reach it."""
    name = pick(NAMES, number)
    for other in NAMES.replace(name, ""):
        d.network.drop(name, other)
        d.network.drop(other, name)
    time.sleep(1 + number % 14)
    d.network.heal()
    d.eventually(d.check_health)


@operation("machines")
def restart_machine(d: Machines, number: int) -> None:
    name = pick(NAMES, number)
    d.route(avoiding=name)
    d.tool("maintenance", d.service.directory, "--machine", name, "--wait", "2min")
    d.stop(name, signal.SIGTERM)
    d.keep_clients_writing()
    d.serve(name)
    d.eventually(d.check_health)


@operation("machines")
def reset_etcd(d: Machines, number: int) -> None:
    """Two etcd members lose their data, while the volumes stay."""
    names = NAMES.replace(d.front, "")
    for name in names:
        d.lose(name, with_disk=False)
        shutil.rmtree(d.work / name / "s/etcd")
    for name in names:
        d.boot(name)
    d.eventually(lambda: d.tool("machine", "reset-etcd", d.service.directory))
    d.eventually(d.check_health)


@operation("machines")
def suspend_agents(d: Machines, number: int) -> None:
    """The storage nodes and the gateways get no CPU time, as in an overload."""
    agents = [child(process) for process in d.serving.values()]
    send(agents, signal.SIGSTOP)
    time.sleep(1 + number % 9)
    # nsenter suspends itself together with its child.
    send(agents + [process.pid for process in d.serving.values()], signal.SIGCONT)
    d.eventually(d.check_health)


@operation("machines")
def drain(d: Machines, number: int) -> None:
    d.tool("machine", "drain", d.service.directory, pick(NAMES, number))
    d.keep_clients_writing()
    d.tool("machine", "drain", d.service.directory, pick(NAMES, number), "--cancel")


@operation("machines")
def finish_release_upgrade(d: Machines, number: int) -> None:
    d.tool("upgrade", "finish", d.work / pick(NAMES, number) / "s")


@operation("machines")
def move_volume(d: Machines, number: int) -> None:
    """Moves the volume to an additional machine, whose removal then moves it back."""
    name, cluster = pick(NAMES, number), d.describe(d.production)["DbClusterResourceId"]
    d.add_spare(name)
    d.eventually(lambda: d.tool("machine", "move", d.service.directory, name, cluster, "--to", "d"))
    d.keep_clients_writing()
    d.eventually(d.check_health)
    d.tool("machine", "remove", d.service.directory, "d")
    d.lose("d", with_disk=True)
    d.eventually(d.check_health)


@operation("history")
def lose_directory(d: Machines, number: int) -> None:
    """Loses all machines with their disks. The backup destination remains."""
    d.stop_clients()
    d.check_data()
    await_restorable(d, time.time())
    for name in NAMES:
        d.lose(name, with_disk=True)
    d.start_service()
    d.eventually(lambda: read_state(d.writer()), "the backup destination is enough to rebuild a service")
    d.writers.rewinds += 1
    d.points = [point for point in d.points if is_snapshot(point)]
