#!/usr/bin/env python3
"""run.py BINARY SCENARIO...: starts clusters whose S3 settings or disks are missing, late or different.

The scenarios with disks mount file systems, so run them as root under `unshare --mount`.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from store import Store
from support.waiting import wait_until

BINARY = os.path.realpath(sys.argv[1])
UNITS = Path(__file__).resolve().parents[3] / "Modules/Server/Debian"
PATIENCE = 300  # seconds
ADDRESS = "s3://backups/shop"
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
# Every HTTPS request goes to this server, which refuses it, so that a bug cannot send one to AWS.
PROXY = Store()
running: dict[str, subprocess.Popen[bytes]] = {}


def environment(variables: dict[str, str]) -> dict[str, str]:
    fixed = {"PATH": os.environ["PATH"], "HOME": os.getcwd(), "https_proxy": PROXY.endpoint}
    return fixed | {"AWS_EC2_METADATA_DISABLED": "true", "AWS_REGION": "eu-test-9"} | variables


def at(store: Store) -> dict[str, str]:
    return {"AWS_ENDPOINT_URL": store.endpoint, "AWS_REGION": "eu-test-1"}


def tool(*arguments: str, fails: bool = False, **variables: str) -> str:
    command = [BINARY, *arguments]
    done = subprocess.run(command, env=environment(variables), capture_output=True, text=True, timeout=PATIENCE)
    assert bool(done.returncode) == fails, f"{arguments}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr if fails else done.stdout


def log(name: str) -> str:
    return Path(f"{name}.log").read_text()


def up(name: str, *options: str, **variables: str) -> None:
    if not Path(name).exists():
        options += ("--replication", "single", "--readers", "0")
    with open(f"{name}.log", "w") as output:
        command = [BINARY, "up", name, *options]
        running[name] = subprocess.Popen(command, env=environment(variables), stdout=output, stderr=output)
    wait_until(f"{name} runs", lambda: "Ctrl-C stops it" in log(name) or running[name].poll() is not None)
    assert running[name].poll() is None, log(name)


def down(name: str) -> None:
    tool("down", name)
    assert running.pop(name).wait(PATIENCE) == 0, log(name)


def sql(name: str, statement: str) -> str:
    return tool("sql", "--cluster", name, "--mode", "list", ".headers off", statement).strip()


def backup(name: str) -> dict[str, object]:
    return json.loads(tool("status", name, "--json"))["backup"]


def stalls(name: str, reason: str) -> None:
    wait_until(f"the backup reports '{reason}'", lambda: reason in str(backup(name).get("trouble")))


def resumes(name: str) -> None:
    wait_until("the backup works", lambda: not (status := backup(name)).get("trouble") and status.get("latest"))


def credentials() -> None:
    """Missing credentials are refused for a new destination, and later stop only the backup."""
    store = Store()
    assert "no S3 credentials" in tool("up", "shop", "--backup-to", ADDRESS, fails=True, **at(store))
    shutil.rmtree("shop", ignore_errors=True)
    up("shop", "--backup-to", ADDRESS, **at(store), **KEYS)
    sql("shop", "CREATE TABLE t AS SELECT 1 AS n")
    down("shop")

    # The unit of a host repeats the option at every start.
    up("shop", "--backup-to", ADDRESS)
    sql("shop", "INSERT INTO t VALUES (2)")
    stalls("shop", "no S3 credentials")
    Path(".aws").mkdir()
    Path(".aws/credentials").write_text("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n")
    resumes("shop")
    down("shop")
    assert "2" in tool("at", ADDRESS, "latest", "SELECT max(n) FROM t", **at(store)).split()


def stores() -> None:
    """A cluster and its clone find their store in a shell with other settings, and follow it when it moves."""
    store, other = Store(), Store()
    up("shop", "--backup-to", ADDRESS, **at(store), **KEYS)
    sql("shop", "CREATE TABLE t AS SELECT 1 AS n")
    tool("clone", "shop", "clone", "--backup-to", "none", **KEYS)
    down("shop")
    for variables in ({}, at(other)):
        up("clone", **variables, **KEYS)
        assert sql("clone", "SELECT n FROM t") == "1"
        down("clone")
    up("shop", **at(other), **KEYS)
    resumes("shop")
    assert backup("shop")["place"] == ADDRESS and "if the store has moved" in log("shop")
    down("shop")
    assert store.regions == {"eu-test-1"} and not other.regions

    other.objects, before = store.objects.copy(), store.objects.copy()
    up("shop", "--backup-to", ADDRESS, **at(other), **KEYS)
    sql("shop", "INSERT INTO t VALUES (2)")
    down("shop")
    assert "2" in tool("at", "shop", "latest", "SELECT max(n) FROM t", **KEYS).split()
    assert store.objects == before

    other.archived = {key for key in other.objects if "/pages/" in key}
    assert "restore-object" in tool("at", "shop", "latest", "SELECT 1", fails=True, **KEYS)


def mount(disk: str, point: str) -> None:
    """Mounts a file system whose contents outlast an unmount at `point`."""
    if not Path(disk).exists():
        for path in (disk, point):
            Path(path).mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", disk], check=True)
    subprocess.run(["mount", "--bind", disk, point], check=True)


def unmount(point: str) -> None:
    subprocess.run(["umount", "--lazy", point], check=True)


def backup_disk() -> None:
    """A backup disk that is not mounted is reported, and one that was emptied gets a new backup."""
    mount("disk", "mnt")
    up("shop", "--backup-to", "mnt/backups")
    sql("shop", "CREATE TABLE t AS SELECT 1 AS n")
    down("shop")
    unmount("mnt")
    up("shop")
    sql("shop", "INSERT INTO t VALUES (2)")
    stalls("shop", "is not mounted")
    assert not os.listdir("mnt")
    mount("disk", "mnt")
    resumes("shop")
    down("shop")

    shutil.rmtree("mnt/backups")
    up("shop")
    resumes("shop")
    down("shop")
    assert "2" in tool("at", "mnt/backups", "latest", "SELECT max(n) FROM t").split()

    unmount("mnt")
    up("shop")
    stalls("shop", "shop/backup.mount")
    os.remove("shop/backup.mount")
    resumes("shop")
    assert os.listdir("mnt") == ["backups"]
    down("shop")


def data_disk() -> None:
    """The commands of the units create no data below the mount point of a disk that is late."""
    for unit in ("borealis@", "borealis-node@", "borealis-host@", "borealis-etcd@", "borealis-serve@"):
        text = (UNITS / f"{unit}.service").read_text()
        assert "\nRequiresMountsFor=" in text and "\nExecStartPre=+/usr/bin/borealis check-mount " in text, unit
    assert " --existing\n" in (UNITS / "borealis@.service").read_text()
    assert "contains no cluster" in tool("up", "shop", "--existing", fails=True)
    assert not Path("shop").exists()

    check = ["check-mount", os.path.abspath("mnt/shop.node"), "--records", "records"]
    mount("disk", "mnt")
    # A first start, and one after the directory was deleted on purpose.
    for _ in range(2):
        tool(*check, "--wait", "0")
    unmount("mnt")
    assert "is not mounted" in tool(*check, "--wait", "0", fails=True)
    waiting = running["check"] = subprocess.Popen([BINARY, *check, "--wait", str(PATIENCE)], stderr=subprocess.PIPE)
    assert waiting.stderr and b"waiting" in waiting.stderr.readline()
    mount("disk", "mnt")
    assert waiting.wait(PATIENCE) == 0
    unmount("mnt")
    os.remove("records/shop.node")
    tool(*check, "--wait", "0")


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in (credentials, stores, backup_disk, data_disk)}
    for name in sys.argv[2:]:
        os.chdir(folder := tempfile.mkdtemp(prefix="destinations."))
        print(f"{name} in {folder}")
        try:
            scenarios[name]()
            assert not PROXY.proxied, f"requests were addressed to {PROXY.proxied}"
        finally:
            while running:
                process = running.popitem()[1]
                process.kill()
                process.wait()
            for point in filter(os.path.ismount, ("mnt", "disk")):
                unmount(point)
        shutil.rmtree(folder)
    print("all scenarios passed")


if __name__ == "__main__":
    main()
