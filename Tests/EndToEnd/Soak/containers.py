"""Machines that are containers: each boots Debian with systemd in a network namespace of its own."""

import contextlib
import json
import os
import platform
import shutil
import signal
import subprocess
import time
from pathlib import Path

from packages import Package, output
from support.checks import Failure, expect
from support.hosts import Fleet, Namespaces, Place
from support.system import send
from support.waiting import PATIENCE

DIRECTORY = "/var/lib/borealis/orders"
DEPENDENCIES = "etcd-server postgresql fuse3 iproute2 openssl tzdata libcurl4 libsqlite3-0 librados2 libmariadb3"
# A wait for a rolling upgrade covers the restarts of all machines.
LONG_PATIENCE = 10 * PATIENCE


def prepare_image(image: Path) -> None:
    """Installs Debian and the package's dependencies in a folder, unless an earlier run has done that."""
    if (image / "complete").exists():
        return
    print(f"installing Debian in {image}", flush=True)
    image.mkdir(parents=True, exist_ok=True)
    image.chmod(0o755)
    if not (image / "sbin/init").is_symlink():
        suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
        output("debootstrap", "--variant=minbase", "--include=systemd,systemd-sysv,dbus", suite, image)
    script = f"""
        printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
        chmod 755 /usr/sbin/policy-rc.d
        mkdir -p /etc/postgresql-common/createcluster.d
        echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/none.conf
        apt-get update -q
        DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends {DEPENDENCIES}
        systemctl mask etcd.service postgresql.service apt-daily.timer apt-daily-upgrade.timer
        rm /usr/sbin/policy-rc.d
        : >/etc/machine-id
    """
    output("chroot", image, "sh", "-ec", script)
    (image / "complete").touch()


def control_groups(name: str) -> list[Path]:
    """Returns new control groups below this process's, in the hierarchies in which systemd follows processes."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    groups = []
    for line in Path("/proc/mounts").read_text().splitlines():
        _, point, kind, options, *_ = line.split()
        if kind == "cgroup2" or (kind == "cgroup" and "name=systemd" in options):
            groups.append(Path(point + own["" if kind == "cgroup2" else "name=systemd"], f"soak-{os.getpid()}-{name}"))
    return groups


class Container(Place):
    """One machine. Its clients run outside, but in its network namespace, so they share its side of a partition."""

    def __init__(self, site: "Site", name: str) -> None:
        self.site, self.folder, self.address = site, Path(site.work, name), site.network.addresses[name]
        super().__init__(site, name, f"{self.folder}/data/orders", site.network.inside(name))
        self.root, self.nspawn = self.folder / "root", None
        self.format()

    def format(self) -> None:
        """Gives the machine a fresh system and an empty data disk."""
        if self.root.is_mount():
            output("umount", self.root)
        shutil.rmtree(self.folder, ignore_errors=True)
        for part in ("root", "upper", "scratch", "data"):
            (self.folder / part).mkdir(parents=True)
        layers = f"lowerdir={self.site.image},upperdir={self.folder}/upper,workdir={self.folder}/scratch"
        output("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        (self.root / "etc/hostname").write_text(self.name + "\n")

    def connect(self, is_connected: bool) -> None:
        """Plugs the machine into the switch or unplugs it, so that packets in both directions are lost."""
        change = "master hub" if is_connected else "nomaster"
        self.site.network.run("bridge", "ip -batch -", f"link set to-{self.name} {change}\n")

    def boot(self) -> None:
        groups = control_groups(self.name)
        for group in groups:
            group.mkdir(exist_ok=True)
        enter = "".join(f"echo $$ >{group}/cgroup.procs; " for group in groups) + 'exec "$@"'
        command = ["sh", "-ec", enter, "sh", "systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit"]
        command += ["--console=passive", "--link-journal=no", "--resolv-conf=off", f"--machine={self.name}"]
        command += [f"--directory={self.root}", "--bind=/dev/fuse", f"--bind={self.folder}/data:/var/lib/borealis"]
        command += [f"--network-namespace-path=/proc/{self.site.network.holders[self.name].pid}/ns/net"]
        command += [f"--bind-ro={folder}" for folder in self.site.shared]
        self.connect(True)
        with open(self.log("boot"), "a") as log:
            environment = {**os.environ, "SYSTEMD_NSPAWN_LOCK": "0"}
            self.nspawn = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def has_booted() -> bool:
            expect(self.nspawn.poll() is None, f"{self.name} does not boot: {self.said('boot')}")
            return bool(self.init()) and self.attempt("systemctl", "is-active", "multi-user.target").returncode == 0

        self.site.until(f"{self.name} has booted", has_booted)

    def init(self) -> int | None:
        with contextlib.suppress(OSError):
            for child in Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children").read_text().split():
                if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    return int(child)
        return None

    def begin_shutdown(self) -> None:
        """Has systemd stop all units and power off."""
        send([self.init()], signal.SIGRTMIN + 4)

    def await_end(self) -> None:
        self.nspawn.wait(LONG_PATIENCE)
        self.nspawn = None
        self.connect(False)
        for group in control_groups(self.name):
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)

    def kill(self) -> None:
        """Cuts the power. The other machines are not told that their connections have ended."""
        if self.nspawn:
            self.connect(False)
            send([self.init() or self.nspawn.pid], signal.SIGKILL)
            self.await_end()

    def spawn(self, *words: str) -> subprocess.Popen[str]:
        enter = ["nsenter", "--target", str(self.init()), "--all", "--root", "--wd", "env", "-i"]
        environment = ["PATH=/usr/sbin:/usr/bin", "AWS_EC2_METADATA_DISABLED=true"]
        return subprocess.Popen(
            [*enter, *environment, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        process = self.spawn(*words)
        said, _ = process.communicate(timeout=LONG_PATIENCE)
        return subprocess.CompletedProcess(words, process.returncode, said)

    def run(self, *words: str) -> str:
        done = self.attempt(*words)
        expect(done.returncode == 0, f"{self.name}: {' '.join(words)}: exit code {done.returncode}: {done.stdout}")
        return done.stdout

    def json(self, *words: str) -> dict:
        return json.loads(self.run("borealis", *words, DIRECTORY, "--json"))

    def status(self) -> dict | None:
        """Returns the status, with the path of the certificate authority as the clients outside see it."""
        status = super().status()
        if status and "certificateAuthority" in status:
            status["certificateAuthority"] = status["certificateAuthority"].replace(DIRECTORY, self.directory)
        return status

    def processes(self) -> list[str]:
        """Returns the main processes of the package's services."""
        return self.run("systemctl", "show", "--value", "--property=MainPID", "borealis*.service").split()

    def install(self, package: Package) -> None:
        before = self.processes()
        self.run("dpkg", "--install", str(package.path))
        expect(sorted(self.processes()) == sorted(before), f"installing the package restarted a service on {self.name}")

    def journal(self, *options: str) -> str:
        """Reads the journal from outside, which also works while the machine is off."""
        words = ["journalctl", "--no-pager", "--quiet", f"--directory={self.root}/var/log/journal", *options]
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout


class Site(Fleet):
    """The containers of one trial. The caller must run in a private mount namespace."""

    def __init__(self, engine: str, names: list[str], image: Path, shared: list[str]) -> None:
        super().__init__("borealis", engine, lambda: Namespaces(names))
        self.image, self.shared, self.machines = image, shared, []

    def add(self, name: str, package: Package) -> Container:
        machine = Container(self, name)
        machine.boot()
        machine.install(package)
        return machine

    def __exit__(self, kind: type | None, *rest: object) -> None:
        for machine in self.places:
            if kind:
                print(f"-- {machine.name}:\n{machine.journal('--lines=15', '--unit=borealis*')}")
            with contextlib.suppress(Failure, OSError, subprocess.SubprocessError):
                machine.kill()
            Path(machine.log("journal")).write_text(machine.journal("--output=short-precise"))
            subprocess.run(["umount", "--lazy", machine.root], check=False)
        super().__exit__(kind, *rest)


def finish(processes: dict[Container, subprocess.Popen[str]]) -> dict[Container, str]:
    """Waits for commands that run at the same time, and returns their output."""
    deadline, said = time.monotonic() + LONG_PATIENCE, {}
    for machine, process in processes.items():
        said[machine], _ = process.communicate(timeout=deadline - time.monotonic())
        with open(machine.log("commands"), "a") as log:
            log.write(said[machine])
        expect(process.returncode == 0, f"{machine.name}: exit code {process.returncode}: {said[machine]}")
    return said
