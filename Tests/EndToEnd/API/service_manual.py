#!/usr/bin/env python3
"""service_manual.py BINARY: runs the procedure of Documentation/Operating/Service.md on four machines; needs root.

The first line of a block says where it runs. Every command must succeed, and the comment `# Prints TEXT.` gives the
last line of its output. The machines are namespaces with the page's addresses, and this process is the client.
keepalived is real. These things are replaced:

- `apt-get` does nothing, `scp` copies files, and this script starts the units that `systemctl` has enabled.
- The AWS CLI gets a loopback address that relays to the page's address of the API.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from support.checks import Failure, expect
from support.machines import isolate
from support.relay import Proxy
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import TIMEOUT, wait_until

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "Documentation/Operating/Service.md"
UNIT = ROOT / "Modules/Server/Debian/borealis-serve@.service"
ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}
CLIENT, VIRTUAL, API_PORT = "10.0.0.20", "10.0.0.10", 7480
DIRECTORY, SERVICE = "/var/lib/borealis/rds", "borealis-serve@rds"
CHECK = ("borealis", "check", DIRECTORY)
SUBSTITUTES = {
    "apt-get": "",
    "systemctl": """
        case "$1 $2" in
        "enable --now") touch "/etc/systemd/enabled/$3" ;;
        "is-active --quiet") test -e "/run/$3.active" ;;
        *) exit 1 ;;
        esac""",
    "scp": 'exec cp $(echo " $*" | sed -E "s# root@([0-9.]+):/# $WORK/\\1/#g; s# root@([0-9.]+):# $WORK/\\1/root#g")',
}
# `with_checks` passes the expected last line and the command to this function.
PRINTS = 'prints() { local said; said=$("${@:2}" | tail -n 1); echo "$said"; [ "$said" = "$1" ]; }\n'


def blocks() -> list[tuple[str, str]]:
    """The place and the commands of each block of the procedure."""
    setup = PAGE.read_text().split("\n## Setup\n")[1].split("\n## ")[0]
    found = re.findall(r"(?ms)^```sh\n# On (.*?)\n(.*?)^```$", setup)
    expect(found and len(found) == setup.count("```") // 2, "a block does not say where it runs")
    return found


def with_checks(commands: str) -> str:
    joined = commands.replace("\\\n", "")
    checked = re.sub(r"(?m)^(.*?) +# Prints (\S+)\.$", r"prints \2 \1", joined)
    expect(" # " not in checked, f"a comment is not in a form that can be checked:\n{commands}")
    return checked


class Machine:
    def __init__(self, site: "Site", name: str) -> None:
        self.site, self.name, self.root = site, name, site.work / ADDRESSES[name]
        self.process: subprocess.Popen[bytes] | None = None
        self.init, self.started = 0, set[str]()
        for folder in "root", "var/lib", "etc", "changes":
            (self.root / folder).mkdir(parents=True)
        # An overlay cannot keep its changes on every kind of file system.
        changes = self.root / "changes"
        site.mount("-t", "tmpfs", "none", changes)
        for folder in "upper", "work":
            (changes / folder).mkdir()
        layers = f"lowerdir=/etc,upperdir={changes}/upper,workdir={changes}/work"
        site.mount("-t", "overlay", "-o", layers, "none", self.root / "etc")
        (self.root / "etc/systemd/enabled").mkdir(parents=True)

    def command(self, *command: object) -> list[str]:
        enter = ["nsenter", "--target", str(self.init), "--net", "--pid", "--mount"]
        return [*enter, "env", "-i", "-C", f"{self.root}/root", f"PATH={self.site.path}", *map(str, command)]

    def attempt(self, *command: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*command), capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def boot(self) -> None:
        namespaces = ["--net", "--pid", "--mount", "--mount-proc", "--fork", "--kill-child"]
        init = ["bash", "-c", "echo; while :; do sleep 1000 & wait; done"]
        self.process = subprocess.Popen(
            ["unshare", *namespaces, *init], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        expect(self.process.stdout and self.process.stdout.readline(), f"machine {self.name} has not started")
        self.init = int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())
        peer = ["peer", "eth0", "address", f"02:00:00:00:00:0{self.name}", "netns", self.init]
        run("ip", "link", "add", f"to{self.init}", "up", "master", "hub", "type", "veth", *peer)
        steps = f"""
            ip link set lo up; ip address add {ADDRESSES[self.name]}/24 dev eth0; ip link set eth0 up
            mount --bind {self.root}/etc /etc; mount --bind {self.root}/var/lib /var/lib
            mount --bind {self.site.work}/mnt /mnt; mount -t tmpfs none /run
            mount --bind {self.site.work}/bin/systemctl /usr/bin/systemctl"""
        run(*self.command("sh", "-ec", steps))
        self.start_units()

    def start_units(self) -> None:
        for unit in sorted({path.name for path in self.root.glob("etc/systemd/enabled/*")} - self.started):
            self.started.add(unit)
            script = "keepalived --dont-fork --log-console" if unit == "keepalived" else self.script(unit)
            script = f"touch /run/{unit}.active; ({script}) & echo $! >/run/{unit}.main; wait; rm /run/{unit}.active"
            command = self.command("sh", "-c", script)
            with (self.site.work / f"{self.name}.log").open("a") as log:
                subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def script(self, unit: str) -> str:
        """The commands of the package's unit and of its additions, with the variables of its environment file."""
        name = unit.removeprefix("borealis-serve@")
        files = [UNIT, *sorted(self.root.glob(f"etc/systemd/system/{unit}.service.d/*.conf"))]
        text = "".join(path.read_text() for path in files).replace("%i", name).replace("/usr/bin/borealis", "borealis")
        variables = re.findall(r"(?m)^(\w+)=(.*)", (self.root / f"etc/borealis/{name}/environment").read_text())
        commands = [f"export {key}={shlex.quote(value)}" for key, value in variables]
        commands += re.findall(r"(?m)^ExecStartPre=\+?(.*)", text)
        return " && ".join(commands + [f"exec {line}" for line in re.findall(r"(?m)^ExecStart=(.*)", text)])

    def stop_service(self) -> None:
        run(*self.command("sh", "-c", f"kill $(cat /run/{SERVICE}.main)"))
        wait_until("the service has stopped", lambda: self.attempt("test", "-e", f"/run/{SERVICE}.active").returncode)
        self.started.remove(SERVICE)

    def power_off(self) -> None:
        if self.process:
            run("ip", "link", "delete", f"to{self.init}")
            os.kill(self.init, signal.SIGKILL)
            self.process.wait(TIMEOUT)
            self.process, self.started = None, set()


class Site:
    """The three machines and the client's shell."""

    def __init__(self, binary: str) -> None:
        self.work = Path(tempfile.mkdtemp(prefix="manual.")).resolve()
        self.path = f"{self.work}/bin:{Path(binary).parent}:{os.environ['PATH']}"
        self.mounts: list[object] = []
        self.machines: list[Machine] = []

    def mount(self, *arguments: object) -> None:
        run("mount", *arguments)
        self.mounts.append(arguments[-1])

    def __enter__(self) -> "Site":
        for folder in "bin", "client", "mnt/backups":
            (self.work / folder).mkdir(parents=True)
        for name, script in SUBSTITUTES.items():
            (self.work / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.work / "bin" / name).chmod(0o755)
        run("ip", "address", "add", f"{CLIENT}/24", "dev", "hub")
        self.relay = Proxy(VIRTUAL, API_PORT, listen="127.0.0.1")
        environment = {name: value for name, value in os.environ.items() if name.startswith("PYENV_")}
        environment |= {"PATH": self.path, "HOME": str(self.work / "client"), "WORK": str(self.work)}
        environment |= {"AWS_ENDPOINT_URL": f"https://{self.relay.address}", "AWS_EC2_METADATA_DISABLED": "true"}
        home = self.work / "client"
        self.shell = subprocess.Popen(
            ["bash", "-e"], stdin=subprocess.PIPE, text=True, cwd=home, env=environment, start_new_session=True
        )
        self.machines = [Machine(self, name) for name in ADDRESSES]
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if self.shell.poll() is None:
            os.killpg(self.shell.pid, signal.SIGKILL)
        for machine in self.machines:
            machine.power_off()
        for path in reversed(self.mounts):
            run("umount", "--lazy", path)
        if failure is None:
            return shutil.rmtree(self.work)
        for log in sorted(self.work.glob("*.log")):
            print(f"{log} ends with:\n{log.read_text()[-2000:]}", file=sys.stderr)

    def on_client(self, commands: str) -> None:
        """Runs commands in the client's one shell, which keeps its variables."""
        done, script = self.work / "done", self.work / "block"
        done.unlink(missing_ok=True)
        script.write_text(PRINTS + with_checks(commands).replace(f"{VIRTUAL}:{API_PORT}", self.relay.address))
        print(f". {script} </dev/null; touch {done}", file=self.shell.stdin, flush=True)
        wait_until(f"these commands end:\n{commands}", lambda: done.exists() or self.shell.poll() is not None)
        expect(done.exists(), f"one of these commands has failed:\n{commands}")

    def holder(self) -> Machine | None:
        """The machine that has the virtual address."""
        return next((one for one in self.machines if f"{VIRTUAL}/" in one.attempt("ip", "address").stdout), None)

    def await_health(self) -> None:
        """The page does not require the machine that runs the test to have a tenth of its disk free."""
        wait_until(
            "the service is healthy", lambda: not self.machines[0].attempt(*CHECK, "--min-free", "1GB").returncode
        )


def procedure(site: Site) -> None:
    first = site.machines[0]
    for machine in site.machines:
        machine.boot()
    for place, commands in blocks():
        print(f"On {place}: {commands.splitlines()[0]}", flush=True)
        if place == "the client":
            site.on_client(commands)
        elif place == "each of a, b and c":
            for machine in site.machines:
                run(*machine.command("bash", "-ec", with_checks(commands)))
                machine.start_units()
        elif place == "the client, while one machine is off":
            for machine in site.machines:
                site.await_health()
                machine.power_off()
                site.on_client(commands)
                machine.boot()
        elif (place, tuple(commands.split())) == ("any of a, b and c", CHECK):
            site.await_health()
        elif place == "any of a, b and c":
            listing = ("bash", "-ec", commands)
            wait_until("all machines are listed", lambda one=listing: first.attempt(*one).stdout.count(" etcd") == 3, 1)
            wait_until("a machine has the virtual address", site.holder)
        else:
            raise Failure(f"'{place}' is not a known place")
    restart(site)


def restart(site: Site) -> None:
    """Follows the page's steps for a restart, on the machine that has the virtual address."""
    reserve, release = re.findall("`borealis (maintenance .*?)`", PAGE.read_text().replace(" DIR", f" {DIRECTORY}"))
    holder = wait_until("a machine has the virtual address", site.holder)
    run(*holder.command("borealis", *reserve.split()))
    holder.stop_service()
    successor = wait_until("the address has moved", lambda: site.holder() is not holder and site.holder())
    site.on_client('until psql -h "$shop" -c "INSERT INTO orders VALUES (1)"; do sleep 1; done')
    holder.start_units()
    site.await_health()
    run(*holder.command("borealis", *release.split()))
    run(*successor.command("borealis", "maintenance", DIRECTORY, "--wait", "2m"))


if __name__ == "__main__":
    isolate()
    run_scenarios(procedure, setup=Site)
