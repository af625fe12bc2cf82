"""A service of several machines, each in network, mount and process namespaces of its own; needs root.

The test itself is a client on the same bridge. It moves its route to the endpoints when a machine is lost, as a
virtual router would.
"""

import configparser
import contextlib
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from support.checks import equal
from support.clock import Clock
from support.credentials import REGION
from support.service import Service
from support.system import run
from support.waiting import TIMEOUT, wait_until

CLIENT, ENDPOINTS = "10.77.0.254", "10.88.0.0/13"
ADDRESSES = {name: f"10.77.0.{number}" for number, name in enumerate("abcde", 1)}


def isolate() -> None:
    """Runs this script again in namespaces of its own, so that it changes nothing on the machine."""
    if os.environ.get("BOREALIS_ISOLATED") != "1":
        os.environ["BOREALIS_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "hub", "up", "type", "bridge")
    run("ip", "address", "add", f"{CLIENT}/24", "dev", "hub")


class Machine:
    def __init__(self, fleet: "Fleet", name: str) -> None:
        self.fleet, self.name, self.address = fleet, name, fleet.addresses[name]
        self.binary = fleet.program(name)
        self.root = fleet.work / name
        self.directory, self.folder = self.root / "s", self.root / "etc/borealis/rds"
        self.holder: subprocess.Popen[bytes] | None = None
        self.link = ""
        self.clock = Clock(fleet.work / f"{name}.clock") if fleet.has_clocks else None

    @property
    def init(self) -> int:
        """The first process of the machine."""
        assert self.holder
        children = Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children")
        return int(wait_until("the machine exists", children.read_text, 0.01))

    def command(self, *command: object) -> list[str]:
        clock = ["env", *map("=".join, self.clock.environment.items())] if self.clock else []
        return ["nsenter", "--target", str(self.init), "--net", "--pid", "--mount", *clock, *map(str, command)]

    def set_clock(self, seconds: int) -> None:
        """Steps the machine's wall clock to the real time plus `seconds`; needs `Fleet(has_clocks=True)`."""
        assert self.clock
        self.clock.set(seconds)

    def borealis(self, *arguments: object) -> str:
        return run(*self.command(self.binary, *arguments))

    def power_on(self) -> None:
        namespaces = ["--net", "--pid", "--mount", "--mount-proc", "--fork", "--kill-child"]
        init = ["bash", "-c", "while :; do sleep 1000 & wait; done"]
        self.holder = subprocess.Popen(["unshare", *namespaces, *init], stderr=subprocess.DEVNULL)
        self.link = f"{self.name}{self.holder.pid}"
        mac = f"02:00:00:00:0{self.fleet.site}:0{self.name}"
        run("ip", "link", "add", self.link, "type", "veth", "peer", "eth0", "address", mac, "netns", self.init)
        run("ip", "link", "set", self.link, "master", "hub", "up")
        steps = f"ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up"
        run(*self.command("sh", "-ec", f"{steps}; ip route add local {self.fleet.endpoints} dev lo"))
        self.root.mkdir(mode=0o711, exist_ok=True)

    def boot(self) -> None:
        self.power_on()
        run(self.binary, "join", self.fleet.work / f"keys/{self.name}.pem", "--root", self.root)
        self.start()

    def start(self) -> None:
        """Starts what the unit `borealis-serve@` starts."""
        lines = (self.folder / "environment").read_text().splitlines()
        joined = next(line for line in lines if line.startswith("BOREALIS_SERVE_OPTIONS=")).split("=", 1)[1].split()
        work = self.fleet.work
        options = ["--listen", self.address, "--tls-certificate", work / "api.crt", "--tls-key", work / "api.key"]
        options += ["--addresses", self.fleet.endpoints, "--hosts-file", "/etc/hosts", *joined, *self.fleet.options]
        with (work / "serve.log").open("a") as log:
            command = self.command(self.binary, "serve", self.directory, *options)
            # The kernel divides the CPUs among sessions, and each database process has one.
            self.process = subprocess.Popen(
                command,
                env=self.fleet.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def processes(self) -> dict[int, list[str]]:
        """The arguments of the machine's processes."""
        found, own = {}, os.readlink(f"/proc/{self.init}/ns/pid")
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(entry / "ns/pid") == own:
                    found[int(entry.name)] = (entry / "cmdline").read_text(errors="replace").split("\0")
        return found

    def stop(self) -> None:
        """Stops `borealis serve` gracefully."""
        os.kill(next(p for p, words in self.processes().items() if "serve" in words and "--lead" not in words), 15)
        equal(self.process.wait(TIMEOUT), 0)

    def connect(self, is_connected: bool) -> None:
        run("ip", "link", "set", self.link, *(["master", "hub"] if is_connected else ["nomaster"]))
        (self.fleet.unreachable.discard if is_connected else self.fleet.unreachable.add)(self.name)
        self.fleet.route()

    def lose(self, with_disk: bool = False) -> None:
        """Cuts the power, so that no peer gets a reset."""
        if self.holder:
            self.connect(False)
            os.kill(self.init, signal.SIGKILL)
            self.holder.wait(TIMEOUT)
            self.holder = None
            self.fleet.unreachable.discard(self.name)
        if with_disk:
            shutil.rmtree(self.root)


class Fleet(Service):
    """The machines a, b and c, with the helpers of `Service` directed at one that is reachable."""

    def __init__(self, binary: str, *options: str, has_key: bool = True, has_clocks: bool = False) -> None:
        super().__init__(binary, "--memory", "64GiB", *options)
        self.database_port, self.has_key, self.has_clocks = 5432, has_key, has_clocks
        self.machines: dict[str, Machine] = {}
        self.unreachable: set[str] = set()
        self.front = "c"
        # A second service on the same bridge is at another site, and has other addresses.
        self.site, self.addresses, self.endpoints = 0, ADDRESSES, ENDPOINTS

    def __enter__(self) -> "Fleet":
        if not self.site:
            shutil.copy("/etc/hosts", self.work / "hosts")
            run("mount", "--bind", self.work / "hosts", "/etc/hosts")
        names = "subjectAltName=" + ",".join(f"IP:{address}" for address in self.addresses.values())
        files = ["-keyout", self.work / "api.key", "-out", self.work / "api.crt"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=api", "-addext", names, *files)
        os.environ["AWS_CA_BUNDLE"] = str(self.work / "api.crt")
        (self.work / "key").write_text(os.urandom(32).hex())
        (self.work / "key").chmod(0o600)
        service = ["--service", "--name", "rds", "--backup-to", self.work / "backups"]
        service += ["--key", self.work / "key"] if self.has_key else []
        service += [f"{name}={self.addresses[name]}" for name in "abc"]
        run(self.binary, "certs", self.work / "keys", *service)
        try:
            for name in "abc":
                self.machines[name] = Machine(self, name)
                self.machines[name].boot()
            self.log_in()
            self.rds.authorize_db_security_group_ingress(DBSecurityGroupName="default", CIDRIP=f"{CLIENT}/32")
            wait_until("all machines have joined", lambda: self.listing().count(" etcd") == 3)
        except BaseException as error:
            self.__exit__(error)
            raise
        return self

    def program(self, machine: str) -> str:
        """The path of `borealis` on a machine."""
        return self.binary

    def log_in(self) -> None:
        """Reads the access key, which every machine has."""
        path = self.machines[self.front].directory / "credentials"
        wait_until("the machines have a leader", path.exists)
        profiles = configparser.ConfigParser()
        profiles.read(path)
        self.key, self.secret = (profiles["default"][name] for name in ("aws_access_key_id", "aws_secret_access_key"))
        self.environment |= {"AWS_SHARED_CREDENTIALS_FILE": str(path), "AWS_CA_BUNDLE": str(self.work / "api.crt")}
        self.environment |= {"AWS_DEFAULT_REGION": REGION, "AWS_EC2_METADATA_DISABLED": "true"}
        self.route()

    def __exit__(self, failure: object, *_: object) -> None:
        for machine in self.machines.values():
            machine.lose()
        if not self.site:
            run("umount", "/etc/hosts")
        if failure is not None:
            print(f"The files are kept in {self.work}. The machines printed:\n{self.log()[-5000:]}", file=sys.stderr)
        else:
            shutil.rmtree(self.work)

    def route(self, avoiding: str = "") -> None:
        """Directs the API's clients and the route to the endpoints at a machine that is reachable."""
        up = [name for name, one in self.machines.items() if one.holder and name not in {*self.unreachable, avoiding}]
        if up:
            self.front = self.front if self.front in up else up[-1]
            run("ip", "route", "replace", self.endpoints, "via", self.addresses[self.front])
            self.endpoint = f"https://{self.addresses[self.front]}:7480"
            self.directory = self.machines[self.front].directory
            self.rds = self.client("rds") if hasattr(self, "key") else None

    def add(self, name: str, zone: str) -> Machine:
        run(self.binary, "certs", self.work / "keys", f"{name}={self.addresses[name]}", "--zone", zone)
        self.machines[name] = Machine(self, name)
        self.machines[name].boot()
        wait_until(f"machine {name} has joined", lambda: self.addresses[name] in self.listing())
        return self.machines[name]

    def machine(self, command: str, *arguments: str) -> str:
        return self.machines[self.front].borealis("machine", command, self.directory, *arguments)

    def listing(self) -> str:
        command = self.machines[self.front].command(self.program(self.front), "machine", "list", self.directory)
        return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False).stdout

    def leader(self) -> Machine:
        rows = wait_until("there is a leader", lambda: [row for row in self.listing().split("\n") if "leader" in row])
        return self.machines[rows[0].split()[0]]

    def wait_for_copies(self) -> None:
        wait_until("every cluster has all its copies", lambda: "Every cluster has all" in self.listing(), 1)

    def hosts(self) -> list[str]:
        """The names of the machines, once for each host process that runs there."""
        up = [one for one in self.machines.values() if one.holder]
        return [one.name for one in up for words in one.processes().values() if "--existing" in words]


def settle(fleet: Fleet) -> None:
    fleet.wait_for_copies()
    for cluster in fleet.rds.describe_db_clusters()["DBClusters"]:
        fleet.wait(cluster["DBClusterIdentifier"])
