#!/usr/bin/env python3
"""Rotates, discards, withdraws and returns the keys of services. Usage: service_keys.py BINARY [SCENARIO...]"""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from key_services import vault, vault_server
from support.checks import contains, equal, expect
from support.credentials import without_account
from support.login import Login
from support.machines import CLIENT, Fleet, Machine, isolate
from support.released import private_place, unpack
from support.scenarios import run_scenarios
from support.service import SMALL, Service, open_copy, refused, restore_snapshot, take_snapshot
from support.system import run
from support.waiting import TIMEOUT, wait_until

FIRST, SECOND = "vault:transit/first", "vault:transit/second"
ORDERS, ROWS = {"KmsKeyId": "alias/orders"}, "20000"
PAUSING = {"ServerlessV2ScalingConfiguration": {"MinCapacity": 0, "MaxCapacity": 2, "SecondsUntilAutoPause": 5}}


@dataclass
class Keys:
    """The key files `old` and `new`, and the variables with which the machines of a test reach its Vault."""

    binary: str
    old: str
    new: str
    environment: dict[str, str]


def allow(*names: str) -> None:
    """Lets the token of the services use only these keys of Vault."""
    rules = [f'path "transit/+/{name}" {{ capabilities = ["read", "update"] }}' for name in names or ["none"]]
    vault("sys/policies/acl/rds", {"policy": "\n".join(rules)})


@contextlib.contextmanager
def with_keys(binary: str) -> Iterator[Keys]:
    with without_account(binary), tempfile.TemporaryDirectory() as folder:
        files = ["-keyout", f"{folder}/tls.key", "-out", f"{folder}/tls.crt", "-addext", f"subjectAltName=IP:{CLIENT}"]
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=vault", *files)
        tls = {"address": f"{CLIENT}:8200", "tls_cert_file": f"{folder}/tls.crt", "tls_key_file": f"{folder}/tls.key"}
        Path(folder, "vault.json").write_text(json.dumps({"listener": {"tcp": tls}}))
        for name in "old", "new":
            run(binary, "key", "create", f"{folder}/{name}")
        with vault_server(f"-config={folder}/vault.json"):
            allow("first", "second")
            token = vault("auth/token/create", {"policies": ["rds"]})["auth"]["client_token"]
            environment = {"VAULT_ADDR": f"https://{CLIENT}:8200", "VAULT_CACERT": f"{folder}/tls.crt"}
            yield Keys(binary, f"file:{folder}/old", f"file:{folder}/new", environment | {"VAULT_TOKEN": token})


def tool(service: Service, *words: object) -> subprocess.CompletedProcess[str]:
    command = [service.binary, *map(str, words)]
    if isinstance(service, Fleet):
        command = service.machines[service.front].command(*command)
    return subprocess.run(
        command, env=service.environment, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )


def status(service: Service) -> tuple[bool, str]:
    """Whether `key status` allows the removal of all former keys, and what it prints."""
    done = tool(service, "key", "status", service.directory)
    return done.returncode == 0, done.stdout + done.stderr


def await_status(service: Service, *parts: str, is_complete: bool = True) -> None:
    said = [""]

    def says() -> bool:
        found, text = status(service)
        if text != said[0]:
            print(text.split("The service does not know")[0], flush=True)
        said[0] = text
        return found == is_complete and all(part in text for part in parts)

    wait_until(f"key status says {parts}", says, 2)


def check(service: Service) -> str:
    return tool(service, "check", service.directory, "--min-free", "1GB", "--timeout", "60s").stdout


def await_finding(service: Service, *parts: str) -> None:
    wait_until(
        f"check says {parts}", lambda: any(all(map(line.__contains__, parts)) for line in check(service).split("\n")), 1
    )


def discard(key: str) -> None:
    if key.startswith("file:"):
        os.unlink(key.removeprefix("file:"))
    else:
        # Only a version that has never wrapped anything remains usable.
        vault(f"transit/keys/{key.split('/')[1]}/rotate", {})
        retire_versions(key)


def retire_versions(key: str) -> None:
    path = f"transit/keys/{key.split('/')[1]}"
    vault(f"{path}/config", {"min_decryption_version": vault(path)["data"]["latest_version"]})


def fill(service: Service, name: str, **settings: Any) -> Login:
    login = service.create(name, StorageEncrypted=True, **settings)
    login.sql(f"CREATE TABLE t AS SELECT i, md5(i::text) FROM generate_series(1, {ROWS}) i")
    return login


def has_rows(login: Login) -> None:
    equal(login.sql("SELECT count(*) FROM t"), ROWS)


def stop(service: Service, name: str) -> None:
    service.rds.stop_db_cluster(DBClusterIdentifier=name)
    service.wait(name, "stopped")


def start(service: Service, name: str) -> Login:
    service.rds.start_db_cluster(DBClusterIdentifier=name)
    service.wait(name)
    return service.login(name)


def clone(service: Service, source: str, name: str) -> Login:
    """Creates a clone with the default key, which reads the backup of a source that has another one."""
    options = {"RestoreType": "copy-on-write", "UseLatestRestorableTime": True, "KmsKeyId": "alias/aws/rds"}
    service.rds.restore_db_cluster_to_point_in_time(
        SourceDBClusterIdentifier=source, DBClusterIdentifier=name, **options
    )
    return open_copy(service, name)


def restart(service: Service, *options: str) -> None:
    service.stop()
    service.options = (*SMALL, *options)
    service.start()


def single(keys: Keys) -> Service:
    service = Service(keys.binary, *SMALL, f"--key={keys.old}", f"--key=orders={FIRST}")
    service.environment |= keys.environment
    return service


def one_machine(keys: Keys) -> None:
    """Both keys and then a version change while clusters are stopped, without instances, cloned and deleted."""
    with single(keys) as service:
        fill(service, "shop", **ORDERS)
        take_snapshot(service, "shop", "one")
        names = {"SourceDBClusterSnapshotIdentifier": "one", "TargetDBClusterSnapshotIdentifier": "far"}
        service.rds.copy_db_cluster_snapshot(**names, **ORDERS)
        copy = clone(service, "shop", "copy")
        stop(service, "shop")
        fill(service, "idle")
        service.rds.delete_db_instance(DBInstanceIdentifier="idle-1")
        fill(service, "gone")
        service.delete("gone", FinalDBSnapshotIdentifier="last")
        logs = {path: path.stat().st_ino for path in service.directory.glob("clusters/*/up.log")}
        contains(tool(service, "key", "rotate", service.directory).stderr, "borealis key status")

        service.stop()
        (backup,) = service.directory.glob("backups/gone-*")
        backup.rename(service.work / "away")
        restart(service, f"--key={keys.new}", f"--other-key={keys.old}", f"--key=orders={SECOND}")
        await_status(service, f"{keys.old}: former, keep it", "Not examined: the retained backup", is_complete=False)
        await_finding(service, "former-key", keys.old, "snapshots last")
        (service.work / "away").rename(backup)
        await_status(service, f"{keys.old}: former, may be", f"{FIRST}: former, may be", "does not know of")
        discard(keys.old)
        discard(FIRST)
        has_rows(copy)

        vault("transit/keys/second/rotate", {})
        wait_until("the service follows", lambda: any("before version 2" in event for event in service.events()), 1)
        await_status(service, "the versions before 2 may be discarded")
        retire_versions(SECOND)
        equal({path: path.stat().st_ino for path in logs}, logs)
        expect("former-key" not in check(service), check(service))
        has_rows(restore_snapshot(service, "far", "from-far"))

        restart(service, f"--key={keys.new}", f"--key=orders={SECOND}")
        has_rows(start(service, "shop"))
        has_rows(open_copy(service, "idle"))
        for snapshot in "one", "last":
            has_rows(restore_snapshot(service, snapshot, f"from-{snapshot}"))
        for directory in service.directory, *service.directory.glob("clusters/shop-*"):
            verified = tool(service, "audit", directory, "--verify")
            expect(verified.returncode == 0, verified)


@contextlib.contextmanager
def stored_service(keys: Keys) -> Iterator[tuple[Service, str]]:
    """Runs the service of release 0.5.0 with its current keys, and gives it with its former default key."""
    with private_place(keys.binary):
        folder = unpack("d8bf3f08", "keys")
        for name, backup in json.loads((folder / "vault.json").read_text()).items():
            vault(f"transit/restore/{name}", {"backup": backup, "force": True})
        vault("transit/keys/second/rotate", {})
        service = Service(keys.binary, *SMALL, f"--key=file:{folder}/new", f"--key=orders={SECOND}")
        service.directory = folder / "s"
        service.environment |= keys.environment
        with service:
            yield service, f"file:{folder}/old"


def earlier_release(keys: Keys) -> None:
    """Release 0.5.0 has rotated `live`, but not the stopped cluster `shop`, and the former keys still exist."""
    with stored_service(keys) as (service, old):
        service.wait("live")
        (directory,) = service.directory.glob("clusters/live-*")
        await_status(service, f"{old}: former, may be", "the versions before 2 may be discarded")
        discard(old)
        discard(FIRST)
        retire_versions(SECOND)
        equal(tool(service, "key", "check", directory).returncode, 0)
        stop(service, "live")
        has_rows(start(service, "shop"))
        has_rows(start(service, "live"))
        has_rows(restore_snapshot(service, "one", "from-one"))
        equal(tool(service, "audit", service.directory, "--verify").returncode, 0)


def withdrawn_key(keys: Keys) -> None:
    """A service starts without a named key, and keeps the backup of a cluster that is deleted meanwhile."""
    with single(keys) as service:
        fill(service, "shop", **ORDERS)
        take_snapshot(service, "shop", "one")
        allow()
        service.restart()
        await_finding(service, "machine-problem", FIRST)
        has_rows(fill(service, "other"))
        service.rds.delete_db_instance(DBInstanceIdentifier="shop-1")
        final = {"DBClusterIdentifier": "shop", "FinalDBSnapshotIdentifier": "last"}
        contains(refused("InvalidDBClusterStateFault", service.rds.delete_db_cluster, **final), FIRST)
        service.rds.delete_db_cluster(DBClusterIdentifier="shop", SkipFinalSnapshot=True, DeleteAutomatedBackups=True)
        wait_until("the backup is kept", lambda: any("is kept until you remove" in one for one in service.events()))
        allow("first")
        has_rows(restore_snapshot(service, "one", "from-one"))


def fleet_of(keys: Keys, default: str) -> Fleet:
    fleet = Fleet(keys.binary, f"--key={default}", f"--key=orders={FIRST}", has_key=False)
    fleet.environment |= keys.environment
    return fleet


def restart_machine(machine: Machine) -> None:
    machine.lose()
    machine.boot()


def await_rows(login: Login, patience: float = TIMEOUT) -> None:
    def works() -> bool:
        with contextlib.suppress(Exception):
            has_rows(login)
            return True
        return False

    wait_until("the cluster has its rows", works, 2, patience)


def machines(keys: Keys) -> None:
    """Both keys and then a version change while a cluster is paused, its clone runs and a machine is absent."""
    with fleet_of(keys, keys.old) as fleet:
        a, b, c = fleet.machines.values()
        shop = fill(fleet, "shop", **ORDERS, **PAUSING)
        take_snapshot(fleet, "shop", "one")
        copy = clone(fleet, "shop", "copy")
        wait_until("only the clone runs", lambda: len(fleet.hosts()) == 1, 1)
        starts = sum("resumed" in event for event in fleet.events())

        fleet.options = ("--memory", "64GiB", f"--key={keys.new}", f"--other-key={keys.old}", f"--key=orders={SECOND}")
        for machine in a, b:
            machine.stop()
            machine.start()
            fleet.wait_for_copies()
        fleet.route(avoiding="c")
        c.lose()
        await_status(fleet, f"{keys.old}: former, keep it", "Not examined: machine c", is_complete=False)
        await_finding(fleet, "former-key", keys.old, "machine c")
        c.boot()
        await_status(fleet, f"{keys.old}: former, may be", f"{FIRST}: former, may be")
        discard(keys.old)
        discard(FIRST)
        await_rows(copy)
        equal(sum("resumed" in event for event in fleet.events()), starts)

        await_rows(shop)
        vault("transit/keys/second/rotate", {})
        await_status(fleet, "the versions before 2 may be discarded")
        retire_versions(SECOND)
        fleet.options = ("--memory", "64GiB", f"--key={keys.new}", f"--key=orders={SECOND}")
        for machine in a, b, c:
            restart_machine(machine)
        fleet.route()
        for login in shop, copy:
            await_rows(login)
        fleet.wait_for_copies()
        has_rows(restore_snapshot(fleet, "one", "from-one"))
        equal(tool(fleet, "audit", fleet.leader().directory, "--verify").returncode, 0)


def returning_key(keys: Keys) -> None:
    """A withdrawal stops one cluster after ten minutes, and the cluster returns with its key on all machines."""
    with fleet_of(keys, SECOND) as fleet:
        shop = fill(fleet, "shop", **ORDERS)
        allow("second")
        leader = next(pid for pid, words in fleet.leader().processes().items() if "--lead" in words)
        os.kill(leader, 9)
        await_finding(fleet, "machine-problem", FIRST)
        other = fill(fleet, "other")
        stopped = "the storage nodes of shop"
        wait_until("the storage nodes have stopped", lambda: fleet.listing().count(stopped) == 3, 10, 720 + TIMEOUT)
        expect("Every cluster has all" not in fleet.listing(), fleet.listing())
        has_rows(other)
        allow("first", "second")
        await_rows(shop)
        shop.sql("CREATE TABLE later (n int)")
        fleet.wait_for_copies()

        allow("first")
        os.kill(next(pid for pid, words in fleet.leader().processes().items() if "--lead" in words), 9)
        await_finding(fleet, "no-leader", "default key", SECOND)
        allow("first", "second")
        fleet.leader()


if __name__ == "__main__":
    isolate()
    # A bridge otherwise changes its address when a machine leaves, and the others then lose Vault for a minute.
    run("ip", "link", "set", "hub", "address", "02:00:00:00:ff:01")
    run_scenarios(one_machine, earlier_release, withdrawn_key, machines, returning_key, setup=with_keys)
