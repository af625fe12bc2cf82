#!/usr/bin/env python3
"""Changes running clusters: replaces, adds and removes machines, and renews certificates and passwords.

Usage: changes.py BOREALIS [setup|replace|grow|certificates|postgresql|own_name]...

The section `own_name` needs root, for a mount namespace with its own /etc/hosts.
"""

import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Machine, Place
from support.ledger import HostLedger
from support.waiting import PATIENCE

CERTIFICATE = r"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n"


def certs(fleet: Fleet, *arguments: str, fails: bool = False) -> str:
    return fleet.tool("certs", fleet.work + "/keys", *arguments, fails=fails)


def on(machine: Machine, command: str, *options: str, file: str = "", fails: bool = False) -> str:
    """Runs a command that takes the machine's file."""
    file = file or f"{machine.fleet.work}/keys/{machine.name}.pem"
    return machine.fleet.tool(*command.split(), file, "--root", machine.root, *options, fails=fails)


def started(fleet: Fleet) -> HostLedger:
    """Starts three machines, and clients on machine c, which no section takes away."""
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    fleet.whole()
    return HostLedger(fleet, fleet.machines[2:])


def etcd(machine: Machine, *arguments: str) -> subprocess.CompletedProcess[str]:
    folder = machine.root + "/etc/borealis/orders"
    keys = [f"--cert={folder}/bundle.pem", f"--key={folder}/bundle.pem", f"--cacert={folder}/authority.crt"]
    command = ["etcdctl", f"--endpoints=https://{machine.address}:7402", *keys, *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)


def etcd_members(machine: Machine) -> dict[str, int]:
    """Waits until the machine's member serves reads, and returns the identifiers of all members by name."""
    machine.fleet.until(f"etcd on {machine.name} works", lambda: etcd(machine, "get", "k").returncode == 0)
    members = json.loads(etcd(machine, "member", "list", "-w", "json").stdout)["members"]
    return {member.get("name", ""): member["ID"] for member in members}


def wait_for_copies(fleet: Fleet, place: Place) -> None:
    def is_complete() -> bool:
        nodes = (place.status() or {}).get("nodes", [])
        are_well = all(node["isRunning"] and not node.get("trouble") for node in nodes)
        return are_well and sum(node["segments"] for node in nodes) == 6

    fleet.until("six copies are complete", is_complete)


def survives_loss(fleet: Fleet, ledger: HostLedger, lost: Machine) -> None:
    """Makes a machine the writer, cuts its power, and expects a failover without a lost commit."""

    def is_writer() -> bool:
        if fleet.writer() is not lost:
            lost.ask("failover", f"orders-{lost.name}-1", fails=None)
        return fleet.writer() is lost

    fleet.until(f"{lost.name} is the writer", is_writer)
    lost.kill()
    ledger.check()


def setup(fleet: Fleet) -> None:
    """The set-up commands keep what the operator has added, and refuse what would do harm."""
    fleet.join()
    a, keys = fleet.machines[0], Path(fleet.work, "keys")
    path = Path(a.root, "etc/borealis/orders/environment")
    text = re.sub(r"(?m)^HOST_OPTIONS=(.*)$", r'HOST_OPTIONS="\1 \\\n  --readers=2"', path.read_text())
    path.write_text(text.replace("TIMEOUT=500", "TIMEOUT=900") + "# For the backup.\nAWS_REGION=eu-test-1\n")
    edited = path.read_text()
    on(a, "join")
    expect(path.read_text() == edited, "a second `join` has changed the file:\n" + path.read_text())

    certs(fleet, "d=127.0.0.9", "--zone", "a", "--server-names", "db.example.com")
    on(a, "join")
    for wanted in ("--readers=2", "TIMEOUT=900", "# For the backup.", "eu-test-1", "127.0.0.9:7400", "db.example.com"):
        expect(wanted in path.read_text(), f"{wanted} is missing in:\n{path.read_text()}")
    expect("--name orders" in path.read_text() and "127.0.0.9:7403" not in path.read_text(), path.read_text())

    for arguments, reason in [
        (["e=127.0.0.8"], "needs --zone"),
        (["e=127.0.0.8", "--zone", "x"], "needs --zone"),
        (["--server-names", "a b"], "not a valid host name"),
        (["--revoke", "unknown"], "no certificate"),
        (["--remove", "b"], "last machine of zone b"),
        (["--host", "a"], "used twice"),
        (["--rotate-authority", "switch"], "begin with"),
    ]:
        expect(reason in (said := certs(fleet, *arguments, fails=True)), said)

    # A directory of release 0.2.0 has no record.
    (keys / "certificates.json").unlink()
    stale = shutil.copy(keys / "a.pem", fleet.work)
    certs(fleet, "--remove", "shop")
    listed = certs(fleet, "--list")
    expect(re.search(r"shop +host .* revoked", listed) and re.search(r"d +machine .* valid", listed), listed)
    expect(not (keys / "shop.pem").exists(), "the file of a removed holder is still there")
    on(a, "join")
    expect("valid again" in on(a, "join", file=stale, fails=True), "a file without the revocation was installed")
    Path(stale).write_text((keys / "a.pem").read_text()[:-40])
    on(a, "join", file=stale, fails=True)

    signing = ["openssl", "x509", "-new", "-subj", "/CN=node a", "-key", str(keys / "a.pem"), "-days", "20"]
    brief = subprocess.run(signing, check=True, capture_output=True, text=True).stdout
    Path(stale).write_text(re.sub(CERTIFICATE, brief, (keys / "a.pem").read_text(), count=1))
    expect("expires within 20 days" in on(a, "join", file=stale), "`join` does not warn before the expiry")


def replace(fleet: Fleet) -> None:
    """A machine comes back with nothing but its address, and the loss of the next one is failed over."""
    ledger = started(fleet)
    old, *rest = fleet.machines
    before = etcd_members(rest[0])
    expect(is_accepted(rest[0], 7403, fleet.work + "/keys/a.pem"), "etcd refuses a peer's second address")
    expect("are kept" in on(old, "machine replace") and etcd_members(old) == before, "a sound machine was changed")
    elsewhere = fleet.tool(
        "machine", "replace", f"{fleet.work}/keys/{old.name}.pem", "--root", old.root + "2", fails=True
    )
    expect("stop the old machine" in elsewhere, elsewhere)

    old.kill()
    shutil.rmtree(old.root)
    ledger.goes_on()
    # The first attempt is killed after etcd has lost the old member.
    words = [fleet.binary, "machine", "replace", f"{fleet.work}/keys/{old.name}.pem", "--root", old.root]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as first:
        fleet.until("the old member is gone", lambda: before[old.name] not in etcd_members(rest[0]).values())
        first.kill()
    expect("are kept" in on(old, "machine replace"), "the nodes of the first attempt were not kept")
    old.start()
    after = etcd_members(old)
    expect(set(after) == {"a", "b", "c"} and after[old.name] != before[old.name], str(after))
    expect("works, and is kept" in on(old, "machine replace", file="orders"), "a second run replaced the member")
    fleet.whole()
    wait_for_copies(fleet, rest[0])
    survives_loss(fleet, ledger, rest[0])


def grow(fleet: Fleet) -> None:
    """A fourth machine takes a share of a zone, then all of it and the etcd member, and the first is removed."""
    ledger = started(fleet)
    a, b, _ = fleet.machines
    expect("add a machine to that zone" in b.ask("machine remove", "a", fails=True), "the only machine was drained")
    fleet.network.addresses["d"] = a.address[:-1] + "4"
    certs(fleet, "d=" + fleet.network.addresses["d"], "--zone", "a")
    d = Machine(fleet, "d")
    expect("machine add" in on(d, "machine replace", fails=True), "a machine that never existed was replaced")
    on(d, "machine add")
    on(d, "machine add")
    d.start()
    fleet.machines.append(d)

    def segments() -> dict[str, str]:
        return dict(re.findall(r"(?m)^ *(\w+) .* n\d+ +(\d+) ", b.ask("machine list")))

    fleet.until("a and d have one copy each", lambda: segments() == {"a": "1", "b": "2", "c": "2", "d": "1"})
    fleet.writer()
    ledger.check()

    expect("take it over: d" in b.ask("machine remove", "a", fails=True), "the etcd member has no successor")
    host = a.running.pop("host")
    fleet.endings.append(host.kill)
    expect("Start etcd here now" in d.ask("machine remove", "a"), "the etcd member has not moved")
    d.start("etcd")
    expect(host.wait(PATIENCE) == 0, "the host of the removed machine has not stopped gracefully")
    a.kill()
    fleet.machines.remove(a)
    expect("has been removed" in b.ask("machine remove", "a"), "a second removal does not say so")
    expect(set(etcd_members(d)) == {"b", "c", "d"}, str(etcd_members(d)))
    certs(fleet, "--remove", "a")

    # The services still list the removed machine, and not the new one.
    for machine in fleet.others(d):
        machine.stop("control")
        machine.start("control")
    fleet.whole()

    def etcd_machines() -> set[str]:
        return {one["machine"] for one in (b.status() or {}).get("fleet", {}).get("etcdMembers") or []}

    fleet.until("b knows where etcd is", lambda: etcd_machines() == {one.address for one in fleet.machines})
    wait_for_copies(fleet, b)
    survives_loss(fleet, ledger, b)


def is_accepted(machine: Machine, port: int, bundle: str) -> bool:
    """Whether a port answers the holder of a bundle; a server that rejects it sends an alert or nothing."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(bundle)
    source = (machine.address + "9", 0)  # No certificate lists this address.
    try:
        with context.wrap_socket(socket.create_connection((machine.address, port), PATIENCE, source)) as line:
            line.sendall(b"GET /version HTTP/1.0\r\n\r\n" if port != 7400 else b"")
            return bool(line.recv(1))
    except (ssl.SSLError, ConnectionError):
        return False


def install_all(fleet: Fleet) -> None:
    """Runs `join` on each machine, and restarts etcd where systemd would."""
    for machine in fleet.machines:
        if "restart it now" in on(machine, "join"):
            machine.stop("etcd")
            machine.start("etcd")
        etcd_members(machine)


def certificates(fleet: Fleet) -> None:
    """Bundles are renewed and revoked, and the authority is replaced, without a restart of any Borealis process."""
    ledger = started(fleet)
    a, shop = fleet.machines[0], fleet.work + "/keys/shop.pem"
    processes = [machine.running["host"].pid for machine in fleet.machines]

    def wait_until_refused(bundle: str) -> None:
        for port in (7400, 7402, 7403):
            fleet.until(f"port {port} refuses {bundle}", lambda port=port: not is_accepted(a, port, bundle))
            fleet.until(f"port {port} accepts the current bundle", lambda port=port: is_accepted(a, port, shop))

    first = shutil.copy(shop, fleet.work + "/first.pem")
    watcher = fleet.place("watcher")
    nodes, members = (",".join(f"{one.address}:{port}" for one in fleet.machines) for port in (7400, 7402))
    options = ["--name", "orders", "--nodes", nodes, "--etcd", members, "--bundle", first]
    watcher.launch("control", [fleet.binary, "control", *options])
    fleet.until("the holder of the first bundle is connected", lambda: "hosts: a, b, c" in watcher.said("control"))
    certs(fleet, "--renew")
    expect(Path(first).read_text() != Path(shop).read_text() and is_accepted(a, 7400, first), "no renewal")
    certs(fleet, "--revoke", "shop")
    install_all(fleet)
    wait_until_refused(first)
    fleet.until("its open connections are closed", lambda: "revoked" in watcher.said("control"))
    watcher.stop()
    ledger.check()

    second = shutil.copy(shop, fleet.work + "/second.pem")
    certs(fleet, "--rotate-authority", "start")
    # A step that is taken too early must not cut a machine off.
    early = shutil.copytree(fleet.work + "/keys", fleet.work + "/early")
    fleet.tool("certs", early, "--rotate-authority", "switch")
    expect("previous step" in on(a, "join", file=early + "/a.pem", fails=True), "an early file was installed")
    for step in ("start", "switch", "finish"):
        certs(fleet, "--rotate-authority", step)
        install_all(fleet)
        # The processes need a moment to read the files, which the next step relies on.
        wanted = early + "/shop.pem" if step == "start" else shop
        fleet.until("all nodes have the step", lambda w=wanted: all(is_accepted(m, 7400, w) for m in fleet.machines))
        ledger.goes_on()
    wait_until_refused(second)
    fleet.whole()
    expect(processes == [machine.running["host"].pid for machine in fleet.machines], "a host has been restarted")
    expect(a.ask("secrets show").count("cluster authority") == 1, a.ask("secrets show"))
    survives_loss(fleet, ledger, a)


def secret(place: Place, name: str) -> Path:
    return Path(place.directory, "postgresql/orders/secrets", name)


def psql(place: Place, target: str, password: str = "", authority: str = "") -> bool:
    """Whether a client can connect with full verification."""
    authority = authority or str(secret(place, "ca.crt"))
    words = ["psql", "-XAtwc", "select 1", f"{target} user=postgres sslmode=verify-full sslrootcert={authority}"]
    variables = {**os.environ, "PGPASSWORD": password or secret(place, "superuser-password").read_text().strip()}
    done = subprocess.run(place.prefix + words, env=variables, capture_output=True, timeout=PATIENCE, check=False)
    return done.returncode == 0


def postgresql(fleet: Fleet) -> None:
    """Every host's name verifies on every server, and the password and the authority change on any host."""
    fleet.join()
    fleet.machines[0].start("etcd", "node", "control")
    fleet.machines[0].start("host", options=["--server-names", "db.example.com"])
    for machine in fleet.machines[1:]:
        machine.start()
    writer = fleet.whole()
    reader = fleet.others(writer)[0]
    targets = [f"host={machine.address} port={port}" for machine in fleet.machines for port in (5432, 5433)]
    targets += [f"host=db.example.com hostaddr={machine.address} port=5433" for machine in fleet.machines]

    def wait_for_all(authority: str = "") -> None:
        for target in targets:
            fleet.until(f"{target} verifies", lambda target=target: psql(reader, target, authority=authority))

    wait_for_all()
    printed = reader.ask("endpoint connection-string").strip()
    expect("sslmode=verify-full" in printed and psql(reader, printed), printed)
    expect(not psql(reader, f"host=other.example.com hostaddr={reader.address}"), "any name verifies")

    old = secret(reader, "superuser-password").read_text().strip()
    reader.ask("secrets rotate-password")
    new = {secret(machine, "superuser-password").read_text().strip() for machine in fleet.machines}
    expect(len(new) == 1 and old not in new and not psql(reader, targets[0], old), "the old password is still there")
    chosen, words = "it's a \\ pässword", [fleet.binary, "secrets", "rotate-password", reader.directory, "--stdin"]
    subprocess.run(words, input=chosen + "\n", text=True, check=True, capture_output=True, timeout=PATIENCE)
    expect(psql(reader, targets[0], chosen) and psql(reader, targets[0]), "the chosen password does not work")
    expect("1 to 1000 bytes" in reader.ask("secrets rotate-password", "--stdin", fails=True), "an empty password")

    first = shutil.copy(secret(reader, "ca.crt"), fleet.work + "/first.crt")
    expect("is 'start'" in reader.ask("secrets rotate-authority", "switch", fails=True), "a step was skipped")
    reader.ask("secrets rotate-authority", "start")
    both = shutil.copy(secret(reader, "ca.crt"), fleet.work + "/both.crt")
    for step in ("switch", "finish"):
        reader.ask("secrets rotate-authority", step)
        wait_for_all(both)
    wait_for_all()
    expect(not psql(reader, targets[0], authority=first), "the old authority still verifies the writer")
    expect("PostgreSQL authority" in reader.ask("secrets show"), reader.ask("secrets show"))
    reader.ask("failover")
    fleet.whole()
    wait_for_all()


def own_name(fleet: Fleet) -> None:
    """A machine's own name resolves to a loopback address other than 127.0.1.1."""
    hosts = Path(fleet.work, "hosts")
    hosts.write_text("127.0.0.1 localhost\n127.0.2.1 db1\n")
    script = f"""mount --bind {hosts} /etc/hosts && ip link set lo up && ip link add near type veth peer name far &&
        ip address add 192.0.2.1/24 dev near && ip link set near up && ip link set far up &&
        ip route add default dev near && echo ready && exec cat"""
    pipe = subprocess.PIPE
    holder = subprocess.Popen(["unshare", "--mount", "--net", "sh", "-c", script], stdin=pipe, stdout=pipe)
    fleet.endings.append(holder.kill)
    expect(holder.stdout.readline() == b"ready\n", "no namespace can be made: this needs root")
    inside = ["nsenter", "--target", str(holder.pid), "--mount", "--net"]
    certs(fleet, "a=db1", "b=db2", "c=db3")
    bundle = ["--bundle", fleet.work + "/keys/a.pem"]
    node = fleet.place("node", inside)
    node.launch("node", [fleet.binary, "node", node.directory, "--listen", "db1:7400", "--zone", "a", *bundle])
    fleet.until("the node listens on all addresses", lambda: "db1:7400 (all addresses)" in node.said("node"))
    options = ["--name", "orders", "--engine", "postgresql", "--replication", "single", "--readers", "0"]
    options += ["--nodes", "192.0.2.1:7400", "--region", "eu", "--listen", "db1:7500", "--port", "5432"]
    region = fleet.place("region", inside).up(*options, *bundle)
    for target in ("host=db1", "host=db1 hostaddr=192.0.2.1"):
        fleet.until(f"{target} connects", lambda target=target: psql(region, target))


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test was stopped"))
    sections = {one.__name__: one for one in (setup, replace, grow, certificates, postgresql, own_name)}
    for section in sys.argv[2:] or sections:
        begin, engine = time.monotonic(), "postgresql" if section == "postgresql" else "sqlite"
        with Fleet(os.path.abspath(sys.argv[1]), engine) as machines:
            sections[section](machines)
        print(f"{section}: passed in {time.monotonic() - begin:.0f} s", flush=True)


if __name__ == "__main__":
    main()
