#!/usr/bin/env python3
"""Encryption at rest, used from outside. Usage: encryption.py BINARY [SCENARIO...]"""

import json
import os
import random
import shutil
import signal
import subprocess
import time
from pathlib import Path
from unittest import mock

from key_services import kms_server, vault, vault_server
from marks import MARK, contains, digests, files, marked, unlinked
from support.checks import equal, expect
from support.credentials import new_key, without_account
from support.hosts import Fleet, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.system import free_port

SINGLE = ("--replication", "single")
ROWS = 60000
DIGITS = "(SELECT 0 d UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6)"
FILL = {
    "sqlite": f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS}) "
    f"INSERT INTO t SELECT '{MARK}' || hex(randomblob(40)) FROM n",
    "postgresql": f"INSERT INTO t SELECT '{MARK}' || md5(i::text) || md5(i || 'x') FROM generate_series(1, {ROWS}) i",
    "mysql": f"INSERT INTO t SELECT CONCAT('{MARK}', SHA2(RAND(), 256)) "
    f"FROM {DIGITS} a, {DIGITS} b, {DIGITS} c, {DIGITS} d, {DIGITS} e, {DIGITS} f LIMIT {ROWS}",
}
# Statements that leave temporary files open until the session ends.
SPILL = {
    "sqlite": "PRAGMA temp_store = FILE; PRAGMA temp.cache_size = 10; "
    "CREATE TEMP TABLE s AS SELECT v FROM t ORDER BY v;",
    "postgresql": "SET work_mem = '64kB'; BEGIN; DECLARE c CURSOR FOR SELECT v FROM t ORDER BY v; MOVE 1 IN c;",
    "mysql": "SET sort_buffer_size = 65536; BEGIN; INSERT INTO t SELECT v FROM t ORDER BY v;",
}


def load(place: Place, engine: str = "sqlite") -> None:
    sql(place, "CREATE TABLE t (v varchar(200))", FILL.get(engine, FILL["mysql"]))


def count(place: Place, endpoint: str = "cluster") -> int:
    return int(sql(place, "SELECT count(*) FROM t", endpoint=endpoint))


def places_with_mark(binary: str, engine: str, is_encrypted: bool) -> set[str]:
    """Runs a cluster through a load, sorts, a failover, a spool and a second Region; returns where the mark is."""
    with Fleet(binary, engine) as fleet:
        keys = [["--key", new_key(fleet, name)] if is_encrypted else [] for name in ("first", "second")]
        listen, backup, found = f"127.0.0.1:{free_port()}", Path(fleet.work, "disk/backup"), set()
        backup.mkdir(parents=True)
        options = ["--engine", engine, "--replication", "majority", "--backup-to", str(backup), "--backup-spool"]
        options += ["--slow-query-time", "1ms", "--region", "one", "--listen", listen]
        primary = start(
            fleet.place("primary"), *options, *keys[0], *(["--audit-sql"] if engine in ("sqlite", "postgresql") else [])
        )
        load(primary, engine)
        follow = ["--follow", listen, "--region", "two", "--listen", f"127.0.0.1:{free_port()}", "--readers", "0"]
        secondary = start(fleet.place("secondary"), *follow, *SINGLE, *keys[1])
        fleet.until("the secondary has the rows", lambda: count(secondary, "reader") == ROWS)
        primary.ask("failover")
        settle(primary)
        sql(primary, f"SELECT missing FROM t WHERE v = '{MARK}'", fails=True)

        command = [binary, "sql", "--cluster", primary.directory]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as session:
            session.stdin.write(SPILL.get(engine, SPILL["mysql"]).replace("; ", ";\n") + "\n")
            session.stdin.flush()

            def spilled() -> list[bytes]:
                return [data for data in unlinked(primary) if len(data.replace(b"\0", b"")) > 1 << 20]

            if any(contains(data) for data in fleet.until("a sort has spilled", spilled) + unlinked(primary)):
                found.add("temporary files")
            session.stdin.close()

        primary.ask("snapshot", "loaded")
        backup.parent.rename(backup.parent.with_name("away"))
        backup.parent.write_text("The destination cannot be reached while this file is in its place.")
        sql(primary, f"INSERT INTO t SELECT v FROM t LIMIT {ROWS // 10}")
        spool = Path(primary.directory, "spool")
        fleet.until("the spool has the rows", lambda: sum(path.stat().st_size for path in files(spool)) > 100_000)
        # The first objects in the spool may hold only the rollback of the session above.
        time.sleep(3)
        fleet.until("the spool has the mark", lambda: is_encrypted or marked(str(spool)))
        if engine in ("sqlite", "postgresql"):
            fleet.until("the log shows the statement", lambda: MARK in primary.ask("logs", "--count", "10000"))
        kinds = {"/secondary/zone-": "secondary", "/zone-": "nodes", "/spool/": "spool", "/audit/": "audit"}
        kinds |= {"/backup/": "backup", "/log": "logs"}
        for path in marked(fleet.work):
            # The output of this test's own commands is not a file of the cluster.
            if not path.endswith("-up.log"):
                found.add(next((kind for part, kind in kinds.items() if part in path), path))
        if engine != "sqlite":
            password = primary.ask("secrets password").strip()
            equal(secondary.ask("secrets password").strip(), password)
            if marked(fleet.work, password) or marked(fleet.work, "PRIVATE KEY"):
                found.add("secrets")
        return found


def no_plaintext(binary: str, engine: str, more: set[str]) -> None:
    equal(places_with_mark(binary, engine, is_encrypted=True), set())
    plain = places_with_mark(binary, engine, is_encrypted=False)
    expected = {"nodes", "secondary", "backup", "spool", "temporary files"} | more
    expect(plain >= expected, f"without a key, the search does not find the mark in {expected - plain}")


def sqlite(binary: str) -> None:
    no_plaintext(binary, "sqlite", {"logs", "audit"})


def postgresql(binary: str) -> None:
    no_plaintext(binary, "postgresql", {"logs", "audit", "secrets"})


def mariadb(binary: str) -> None:
    no_plaintext(binary, "mariadb", {"secrets"})


def mysql(binary: str) -> None:
    no_plaintext(binary, "mysql", {"secrets"})


def expect_locked(place: Place, key: str, reason: str, *options: str) -> None:
    """Expects that a stopped cluster refuses to start, names the key, and stays as it is."""
    before = digests(place.directory)
    said = place.ask("up", *options, fails=True)
    expect(key in said and reason in said, said)
    equal(digests(place.directory), before)


def wrong_keys(binary: str) -> None:
    with Fleet(binary, "sqlite") as fleet:
        key, other = new_key(fleet), new_key(fleet, "other")
        path, shop = Path(key[5:]), start(fleet.place("shop"), "--key", key)
        load(shop)
        path.rename(path.with_suffix(".away"))
        fleet.until("the status names the key", lambda: "keyProblem" in shop.status()["security"])
        expect("key-unavailable" in shop.ask("check", fails=True), "`check` does not report the key")
        shop.ask("failover")
        equal(count(shop), ROWS)
        shop.kill()

        expect_locked(shop, key, "No such file")
        expect_locked(shop, other, "the data was encrypted with", "--key", other)
        shutil.copy(other[5:], path)
        expect_locked(shop, key, "not the key with which the data was encrypted")
        # The nodes are refused too if nothing else reveals the mistake.
        Path(shop.directory, "sqlite/demo/secrets/data-key").unlink()
        expect_locked(shop, key, "not the key with which the data was encrypted")
        path.with_suffix(".away").rename(path)
        path.chmod(0o644)
        expect_locked(shop, key, "chmod 600")
        path.chmod(0o600)
        equal(count(start(shop)), ROWS)
        expect(all(node["isRunning"] for node in shop.status()["nodes"]), "a locked node was taken for a lost one")
        shop.stop()

        # The same key as a systemd credential.
        shop.launch(
            "up", [binary, "up", shop.directory, "--key", "credential:first.key"], {"CREDENTIALS_DIRECTORY": fleet.work}
        )
        equal(settle(shop)["security"]["key"], "credential:first.key")
        plain = start(fleet.place("plain"), *SINGLE)
        plain.stop()
        expect_locked(plain, key, "borealis restore", "--key", key)
        inside = new_key(fleet, "plain/inside")
        expect("is inside" in fleet.tool("up", f"{fleet.work}/plain/..", "--key", inside, fails=True), inside)
        expect("was not changed" in fleet.tool("key", "create", str(path), fails=True), "a key was replaced")


def copies(binary: str) -> None:
    """Restores, clones and copies of snapshots inherit, add, change and remove the key."""
    with Fleet(binary, "sqlite") as fleet:
        first, second, backup = new_key(fleet), new_key(fleet, "second"), f"{fleet.work}/store"
        plain = start(fleet.place("plain"), *SINGLE)
        load(plain)

        def copy(name: str, command: str, source: str, *options: str) -> Place:
            place = fleet.place(name)
            fleet.tool(command, source, place.directory, *SINGLE, "--readers", "0", *options)
            equal(count(start(place)), ROWS)
            return place

        shop = copy("shop", "restore", plain.directory, "--key", first, "--backup-to", backup)
        fleet.until("the restore has copied its pages", lambda: "only commits before" in shop.ask("backups"))
        plain.stop()
        shop.ask("snapshot", "one")
        said = fleet.tool("restore", backup, f"{fleet.work}/refused", fails=True)
        expect(first in said and "--source-key" in said, said)
        expect(first in fleet.tool("backups", backup, "--source-key", second, fails=True), "a wrong key is not named")
        clone = copy("clone", "clone", shop.directory)
        equal(clone.status()["security"]["key"], first)
        equal(count(copy("again", "clone", clone.directory, "--key", second)), ROWS)
        shop.ask("snapshot copy", "one", "--to", f"{fleet.work}/archive", "--key", second)
        fleet.tool("backups", "verify", f"{fleet.work}/archive", "--source-key", second, "--rehearse")
        expect(str(ROWS) in shop.ask("at", "snapshot:one", "--", "SELECT count(*) FROM t"), "`at` has no rows")
        equal([path for path in marked(fleet.work) if not path.startswith(plain.directory)], [])

        opened = copy("opened", "restore", f"{fleet.work}/archive", "--source-key", second, "--key", "none")
        fleet.until("the plaintext is on disk", lambda: marked(opened.directory))
        layer = max(
            (path for path in files(backup) if "/audit/" not in str(path)), key=lambda path: path.stat().st_size
        )
        data = bytearray(layer.read_bytes())
        data[len(data) // 2] ^= 1
        layer.write_bytes(data)
        expect("PROBLEM" in shop.ask("backups verify", fails=True), "an altered object was not found")


def rotation(binary: str) -> None:
    """A rotation that is killed at any moment leaves a cluster that starts, and afterwards needs only the new key."""
    with Fleet(binary, "sqlite") as fleet:
        key = new_key(fleet, "0")
        shop = start(fleet.place("shop"), "--key", key)
        load(shop)
        shop.ask("snapshot", "loaded")
        expect("--to" in shop.ask("key rotate", fails=True), "a key file was rotated to itself")
        expect(
            "No such file" in shop.ask("key rotate", "--to", key + ".missing", fails=True), "a missing key was taken"
        )
        old, key = key, new_key(fleet, "uninterrupted")
        shop.ask("key rotate", "--to", key)
        os.unlink(old[5:])
        shop.ask("key check")
        for number in range(1, 1 + int(os.environ.get("BOREALIS_KILLS", "6"))):
            old, key = key, new_key(fleet, str(number))
            command = [binary, "key", "rotate", shop.directory, "--to", key]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as rotating:
                while key not in Path(shop.directory, "cluster.json").read_text() and rotating.poll() is None:
                    time.sleep(0.001)
                time.sleep(random.uniform(0, 0.05))
                shop.kill()
            # The service's options still name the old key.
            start(shop, "--key", old)
            shop.ask("key rotate", "--to", key)
            os.unlink(old[5:])
            sql(shop, "INSERT INTO t VALUES ('more')")
        shop.kill()
        equal(count(start(shop)), ROWS + number)
        shop.ask("audit", "--verify")
        fleet.tool("backups", "verify", f"{shop.directory}/backup", "--source-key", key)


def services(binary: str) -> None:
    """Keys in KMS and Vault: rotation between them, versions, revocation, and a service that does not answer."""
    with Fleet(binary, "sqlite") as fleet, kms_server() as kms, vault_server() as server:
        shop = start(fleet.place("shop"), "--key", "kms:alias/first")
        load(shop)
        key_id = kms.describe_key(KeyId="alias/first")["KeyMetadata"]["KeyId"]
        kms.disable_key(KeyId=key_id)
        expect("kms:alias/first" in shop.ask("key check", fails=True), "a disabled key is not named")
        shop.stop()
        expect_locked(shop, "kms:alias/first", "enable the key")
        kms.enable_key(KeyId=key_id)
        expect_locked(shop, "kms:alias/second", "encrypted with", "--key", "kms:alias/second")

        start(shop)
        expect("transit/frist" in shop.ask("key rotate", "--to", "vault:transit/frist", fails=True), "a typo was taken")
        shop.ask("key rotate", "--to", "vault:transit/first")
        kms.disable_key(KeyId=key_id)
        vault("transit/keys/first/rotate", {})
        shop.ask("key rotate")
        vault("transit/keys/first/config", {"min_decryption_version": 2})
        shop.ask("key check")
        shop.kill()
        equal(count(start(shop)), ROWS)
        shop.ask("backups verify")
        shop.ask("audit", "--verify")
        shop.stop()
        vault("transit/keys/first/rotate", {})
        vault("transit/keys/first/config", {"min_decryption_version": 3})
        expect_locked(shop, "vault:transit/first", "min_decryption_version")
        server.send_signal(signal.SIGSTOP)
        expect_locked(shop, "vault:transit/first", "timed out")
        equal(marked(fleet.work), [])


def machines(binary: str) -> None:
    """Three machines: a rotation reaches a machine that was down, and a locked machine is not replaced."""
    with Fleet(binary, "postgresql", backup="backup") as fleet:
        first, second = new_key(fleet), new_key(fleet, "second")
        named = [f"{name}={address}" for name, address in fleet.network.addresses.items()]
        fleet.tool("certs", f"{fleet.work}/keys", "--name", "orders", "--key", first, *named)
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        writer = fleet.whole()
        load(writer, "postgresql")
        up, down = fleet.others(writer)
        down.stop("host", "node")
        said = up.ask("key rotate", "--to", second)
        expect(f"storage machine {down.address}" in said, said)
        down.start("node", "host")
        fleet.whole()
        fleet.until("the host has followed", lambda: down.status()["security"]["key"] == second)
        fleet.until("the nodes have followed", lambda: second in Path(down.directory + ".node/node.json").read_text())
        os.unlink(first[5:])
        fleet.until("no process needs the first key", lambda: not down.status()["security"].get("problems"))

        down.stop("node")
        os.rename(second[5:], second[5:] + ".away")
        before = digests(down.directory + ".node")
        said = fleet.tool(*down.commands["node"][0][1:], fails=True)
        expect(second in said, said)
        equal(digests(down.directory + ".node"), before)
        os.rename(second[5:] + ".away", second[5:])
        down.start("node")
        fleet.whole()
        for machine in fleet.machines:
            machine.kill()
        fleet.unmount(fleet.work)
        for machine in fleet.machines:
            machine.start()
        writer = fleet.whole()
        writer.ask("failover")
        equal(count(fleet.whole()), ROWS)
        fleet.tool("backups", "verify", fleet.backup, "--source-key", second)
        equal([path for path in marked(fleet.work) if not path.endswith(".log")], [])
        nodes = json.loads(Path(writer.directory, "cluster.json").read_text())["nodes"]
        options = ["--name", "orders", "--engine", "postgresql", "--nodes", ",".join(nodes)]
        said = fleet.tool(
            "up", f"{fleet.work}/keyless", *options, "--bundle", f"{fleet.work}/keys/shop.pem", fails=True
        )
        expect(f"encrypted with the key {second}" in said, said)


def formats(binary: str) -> None:
    """The fixture was written when these formats were introduced, and its key is no secret."""
    with Fleet(binary, "sqlite") as fleet:
        shutil.unpack_archive(Path(__file__).with_name("Fixtures") / "format-1.tar.gz", fleet.work)
        with mock.patch.dict(os.environ, CREDENTIALS_DIRECTORY=fleet.work):
            shop, copy, key = fleet.place("shop"), fleet.place("copy"), "credential:fixture.key"
            backup = f"{shop.directory}/backup"
            said = fleet.tool("audit", backup, "--source-key", key, "--since", "2026-01-01 00:00")
            expect("snapshot create loaded" in said and "CREATE TABLE t" in said, said)
            fleet.tool("audit", backup, "--source-key", key, "--verify")
            fleet.tool("restore", backup, copy.directory, "--key", key, "--to", "snapshot:loaded")
            equal([count(start(place)) for place in (shop, copy)], [1000, 1000])
            expect("missing" in shop.ask("logs"), "the encrypted log cannot be read")


def ceph(binary: str) -> None:
    """Run under ../Ceph/cluster.sh. Another directory takes over, and no object has the mark or a secret."""

    def objects_with(text: str) -> list[str]:
        rados = ["rados", "--pool", "borealis"]
        listed = subprocess.run([*rados, "ls", "--all"], capture_output=True, text=True, check=True).stdout
        found = []
        for space, name in (line.split("\t") for line in listed.splitlines()):
            done = subprocess.run([*rados, "--namespace", space, "get", name, "-"], capture_output=True, check=False)
            found += [name] if contains(done.stdout, text) else []
        return found

    with Fleet(binary, "postgresql") as fleet:
        options = ["--engine", "postgresql", "--readers", "0", "--storage"]
        shop = start(fleet.place("shop"), *options, "rados:borealis/sealed", "--key", new_key(fleet))
        load(shop, "postgresql")
        password = shop.ask("secrets password").strip()
        shop.ask("key rotate", "--to", new_key(fleet, "second"))
        os.unlink(f"{fleet.work}/first.key")
        shop.stop()
        other = start(fleet.place("other"), "--storage", "rados:borealis/sealed")
        equal((count(other), other.ask("secrets password").strip()), (ROWS, password))
        other.stop()
        equal([objects_with(text) for text in (MARK, password, "PRIVATE KEY")], [[], [], []])
        plain = start(fleet.place("plain"), *options, "rados:borealis/plain")
        load(plain, "postgresql")
        plain.stop()
        expect(objects_with(MARK) and objects_with("PRIVATE KEY"), "without a key, the search finds nothing")


if __name__ == "__main__":
    run_scenarios(
        sqlite,
        postgresql,
        mariadb,
        mysql,
        wrong_keys,
        copies,
        rotation,
        services,
        machines,
        formats,
        ceph,
        setup=without_account,
    )
