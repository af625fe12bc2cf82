#!/usr/bin/env python3
"""Checks who can reach a cluster: other local users, applications, replaced authorities, and readers of its files.

Usage, as root: access.py BOREALIS [users|store|applications|files]...
"""

import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

from support.checks import expect
from support.hosts import Fleet, Place
from support.waiting import PATIENCE

AS_STRANGER = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
SAME_USER = "run both as the same user"
# The files that another user may read. None of them contains data, parameters or a private key.
READABLE = [
    r"[^/]+/(volume\.id|volume\.meta|nodes/\d+)",  # The volume's identity and geometry.
    r"[^/]+/(up\.pid|up\.inode)",  # The process that runs the cluster.
    r"[^/]+/(usage\.json|load[^/]*)",  # Counters for the cost estimate and for scaling.
    r"pg/postgresql/demo/user-id",  # The user that the servers run as.
    r"pg/postgresql/demo/[^/]+/address",  # A server's port.
    r"pg/postgresql/demo/[^/]+/\d+/server/borealis_access\.so",  # A copy of the package's library.
    r"pg/postgresql/demo/(secrets/ca\.crt|[^/]+/certificates/(ca\.crt|server\.crt|server\.csr|serial))",
]


def free_address(host: str = "127.0.0.1") -> str:
    is_six = ":" in host
    with socket.create_server((host, 0), family=socket.AF_INET6 if is_six else socket.AF_INET) as listener:
        return f"{f'[{host}]' if is_six else host}:{listener.getsockname()[1]}"


def stranger(fleet: Fleet, name: str) -> Place:
    """A cluster directory that belongs to another user, with a copy of the program that this user can run."""
    place = fleet.place(name, AS_STRANGER)
    place.binary = fleet.work + "/borealis"
    if not os.path.exists(place.binary):
        shutil.copy(fleet.binary, place.binary)
    os.mkdir(place.directory, 0o755)
    os.chown(place.directory, 65534, 65534)
    return place


def fails(place: Place, reason: str, command: str, *options: str) -> None:
    """Runs a service, which must exit with an error that gives the reason."""
    words = [*place.prefix, place.binary, command, place.directory, *options]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
    expect(done.returncode > 0 and reason in done.stderr, f"{words}: {done.returncode}: {done.stdout}{done.stderr}")


def sql(fleet: Fleet, place: Place, text: str) -> str:
    return fleet.tool("sql", "--cluster", place.directory, text)


def start_node(fleet: Fleet, place: Place, address: str, *options: str) -> None:
    place.launch("node", [place.binary, "node", place.directory, "--listen", address, "--zone", "a", *options])
    fleet.until("the node listens", lambda: "listens on" in place.said("node"))


def users(fleet: Fleet) -> None:
    small = ["--replication", "single", "--readers", "0"]
    for number, host in enumerate(["127.0.0.1", "::1"]):
        address = free_address(host)
        primary = fleet.place(f"eu{number}").up("--region", "eu", "--listen", address, *small)
        sql(fleet, primary, "CREATE TABLE t (v); INSERT INTO t VALUES ('tea')")
        follow = ["--follow", address, *small]
        fails(stranger(fleet, f"other{number}"), SAME_USER, "up", *follow, "--listen", free_address(host))
        secondary = fleet.place(f"us{number}").up(*follow, "--listen", free_address(host))
        expect("tea" in sql(fleet, secondary, "SELECT v FROM t"), "the same user cannot follow")
        secondary.stop()
        primary.stop()

    address = free_address()
    node = fleet.place("node")
    start_node(fleet, node, address)
    remote = ["--nodes", address, *small]
    fails(stranger(fleet, "other-up"), SAME_USER, "up", *remote)
    failover = ["--listen", free_address(), "--etcd", free_address(), "--host-name", "x"]
    fails(stranger(fleet, "other-host"), SAME_USER, "host", *remote, *failover)
    node.stop()

    # Another user listens first. With --insecure, that listener would accept root, so the refusal is the client's.
    first = stranger(fleet, "first")
    start_node(fleet, first, address, "--insecure")
    fails(fleet.place("victim"), SAME_USER, "up", *remote)
    expect(not os.listdir(first.directory), "the other user's node was given a volume")
    first.stop()

    # Bundles connect different users.
    fleet.tool("certs", fleet.work + "/keys", "--host", "eu", "--host", "us")
    address, other = free_address(), stranger(fleet, "invited")
    shutil.chown(shutil.copy(fleet.work + "/keys/us.pem", fleet.work), 65534)
    primary = fleet.place("eu").up(
        "--region", "eu", "--listen", address, "--bundle", fleet.work + "/keys/eu.pem", *small
    )
    sql(fleet, primary, "CREATE TABLE t (v); INSERT INTO t VALUES ('tea')")
    other.up("--follow", address, "--listen", free_address(), "--bundle", fleet.work + "/us.pem", *small)
    expect("tea" in sql(fleet, other, "SELECT v FROM t"), "another user cannot follow with a bundle")


def store(fleet: Fleet) -> None:
    """A host takes no settings from an etcd that every local user can write to, unless it runs with --insecure."""
    etcd, client, peer = fleet.place("etcd"), free_address(), free_address()
    urls = [f"--{name}-client-urls=http://{client}" for name in ("listen", "advertise")]
    etcd.launch("etcd", ["etcd", "--data-dir", etcd.directory, *urls, f"--listen-peer-urls=http://{peer}"])
    node, address = fleet.place("node"), free_address()
    start_node(fleet, node, address)

    def retention(name: str, *options: str) -> int | None:
        host = fleet.place(name)
        words = ["--nodes", address, "--replication", "single", "--readers", "0", "--etcd", client, *options]
        host.launch(
            "host", [host.binary, "host", host.directory, "--host-name", name, "--listen", free_address(), *words]
        )
        fleet.until(f"host {name} runs", host.status)
        host.stop()
        return json.loads(Path(host.directory, "cluster.json").read_text()).get("backupDays")

    definition = {"format": 1, "entries": {"backupDays": {"value": "9", "revision": 1, "time": 1}}}
    put = [*AS_STRANGER, "etcdctl", "--endpoints", client, "put", "/borealis/demo/definition", json.dumps(definition)]
    fleet.until("etcd accepts a change", lambda: subprocess.run(put, capture_output=True, check=False).returncode == 0)
    expect(retention("a") is None, "a host has taken a setting from an etcd without TLS")
    expect(retention("b", "--insecure") == 9, "a host with --insecure has ignored the definition")


def etcd_accepts(address: str, port: int, bundle: str) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(bundle)
    connection = http.client.HTTPSConnection(address, port, context=context, timeout=PATIENCE)
    try:
        connection.request("GET", "/version")
        return connection.getresponse().status == 200
    except (ssl.SSLError, ConnectionError):
        return False
    finally:
        connection.close()


def applications(fleet: Fleet) -> None:
    fleet.join()
    keys, small = fleet.work + "/keys", ["--readers", "0"]
    fleet.tool("certs", keys, "--application", "app")
    for machine in fleet.machines:
        machine.start()
    writer = fleet.whole()
    sql(fleet, writer, "CREATE TABLE t (v); INSERT INTO t VALUES ('tea')")
    for port in (7402, 7403):
        expect(etcd_accepts(writer.address, port, keys + "/shop.pem"), f"port {port} of etcd refuses a host")
        expect(not etcd_accepts(writer.address, port, keys + "/app.pem"), f"port {port} of etcd accepts an application")
    nodes = ["--name", "orders", "--nodes", ",".join(machine.address + ":7400" for machine in fleet.machines), *small]
    fails(fleet.place("takeover"), "borealis certs --host", "up", *nodes, "--bundle", keys + "/app.pem")
    poses_as_node(fleet, keys)

    # The manual's steps for replacing the authority.
    for service in ("host", "control", "node", "etcd"):
        for machine in fleet.machines:
            machine.stop(service)
    fresh = fleet.work + "/fresh"
    fleet.tool("certs", fresh, "--name", "orders", *[f"{one.name}={one.address}" for one in fleet.machines])
    for machine in fleet.machines:
        fleet.tool("join", f"{fresh}/{machine.name}.pem", "--root", machine.root)
        machine.start()
    writer = fleet.whole()
    expect("tea" in sql(fleet, writer, "SELECT v FROM t"), "the data is gone")
    expect(not etcd_accepts(writer.address, 7402, keys + "/shop.pem"), "etcd accepts a bundle of the old authority")
    fails(fleet.place("old"), "same certificate authority", "up", *nodes, "--bundle", keys + "/shop.pem")
    joins_expired(fleet, fresh, writer.root)


def poses_as_node(fleet: Fleet, keys: str) -> None:
    """A listener with an application's certificate does not get through the handshake."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(keys + "/app.pem")
    place = fleet.place("deceived")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        options = ["--nodes", f"127.0.0.1:{listener.getsockname()[1]}", "--bundle", keys + "/shop.pem"]
        place.launch("up", [place.binary, "up", place.directory, *options])
        try:
            context.wrap_socket(listener.accept()[0], server_side=True).close()
            expect(False, "a host accepts an application as a server")
        except ssl.SSLError as error:
            expect("UNSUPPORTED_CERTIFICATE" in str(error), str(error))
    place.kill()


def joins_expired(fleet: Fleet, keys: str, root: str) -> None:
    """`join` refuses an expired file, and keeps the bundle that works."""
    signing = ["openssl", "x509", "-new", "-subj", "/CN=node a", "-key", keys + "/a.pem", "-days", "-1"]
    expired = subprocess.run(signing, check=True, capture_output=True, text=True).stdout
    pattern = r"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n"
    Path(keys, "expired.pem").write_text(re.sub(pattern, expired, Path(keys, "a.pem").read_text(), count=1))
    installed = Path(root, "etc/borealis/orders/bundle.pem")
    before = installed.read_text()
    said = fleet.tool("join", keys + "/expired.pem", "--root", root, fails=True)
    expect("expired on" in said and installed.read_text() == before, said)


def exposed(folder: Path) -> list[str]:
    """Everything that another user can change, and the files that one can read and that are not in READABLE."""
    found = []
    for parent, folders, names in os.walk(folder):
        for name in folders + names:
            path = Path(parent, name)
            try:
                mode = path.lstat().st_mode
            except FileNotFoundError:
                continue
            relative = str(path.relative_to(folder))
            if name in folders and not mode & 0o001:
                folders.remove(name)
            is_readable = path.is_file() and mode & 0o004 and not any(re.fullmatch(one, relative) for one in READABLE)
            if (mode & 0o022 or is_readable) and not path.is_symlink():
                found.append(f"{mode & 0o777:o} {relative}")
    return found


def files(fleet: Fleet) -> None:
    root = Path(fleet.work, "all")
    root.mkdir(0o755)
    os.umask(0)
    small = ["--replication", "single", "--readers", "1"]
    lite = Place(fleet, "lite", f"{root}/lite").up(*small, "--backup-to", f"{root}/far/lite", "--backup-spool")
    server = Place(fleet, "pg", f"{root}/pg").up(*small, "--engine", "postgresql")
    for place in (lite, server):
        sql(fleet, place, "CREATE TABLE t (v text)")
        place.ask("snapshot create", "first")
        place.ask("failover")
    sql(fleet, lite, f"VACUUM INTO '{root}/export.db'")
    fleet.tool("snapshot", "copy", lite.directory, "first", "--to", f"{root}/far/copy")
    fleet.tool("clone", lite.directory, f"{root}/clone")
    fleet.tool("restore", server.directory, f"{root}/restored")
    fleet.tool(
        "certs", f"{root}/keys", "a=127.0.0.1", "b=127.0.0.2", "c=127.0.0.3", "--host", "d", "--application", "e"
    )
    fleet.tool("join", f"{root}/keys/a.pem", "--root", f"{root}/machine")
    node, address = Place(fleet, "node", f"{root}/node"), free_address()
    start_node(fleet, node, address)
    remote = Place(fleet, "remote", f"{root}/remote")
    remote.up(*small, "--nodes", address, "--region", "eu", "--listen", free_address())
    running = exposed(root)
    for place in (remote, node, lite, server):
        place.stop()
    fleet.tool("fs", "get", lite.directory, "/main.db", f"{root}/main.db")
    found = sorted(set(running + exposed(root)))
    expect(not found, "other users can read or change:\n" + "\n".join(found))
    expect(Path(root, "export.db").exists() and Path(root, "main.db").exists(), "the exports are missing")


SECTIONS = {"users": users, "store": store, "applications": applications, "files": files}
if os.geteuid() != 0:
    sys.exit("this test needs root, because it starts processes of another user")
for section in sys.argv[2:] or SECTIONS:
    started = time.monotonic()
    with Fleet(os.path.abspath(sys.argv[1]), "sqlite") as machines:
        SECTIONS[section](machines)
    print(f"{section}: passed in {time.monotonic() - started:.0f} s")
