#!/usr/bin/env python3
"""use.py BOREALIS [ROUNDS]: scales, pauses and bills a PostgreSQL cluster as a user does, with psql. Exit code 1 where it fails.

ROUNDS clients come at random moments while the cluster pauses and wakes, led by the kernel where it can and by the relay.
"""
import json, os, random, shutil, socket, subprocess, sys, tempfile, time
from functools import partial
from support.waiting import wait_until

tool, rounds = os.path.abspath(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else 4
fixtures = os.path.join(os.path.dirname(os.path.abspath(__file__)), "Fixtures")
work = tempfile.mkdtemp(prefix="borealis-capacity-")
os.chmod(work, 0o755)
cluster, trace, server = work + "/cluster", work + "/load.csv", None
size = "serverless 0-4 pause 1"
until = partial(wait_until, interval=0.1)


def borealis(*arguments):
    return subprocess.run([tool, *arguments], check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout


def status():
    return json.loads(borealis("status", cluster, "--json"))


def states():
    return [instance["state"] for instance in status()["instances"]]


def up(*options):
    global server
    with open(work + "/up.log", "w") as log:
        server = subprocess.Popen([tool, "up", cluster, "--record-load", trace, *options], stdout=log, stderr=log)
    until("it runs", lambda: server.poll() is not None or "Ctrl-C stops it" in open(work + "/up.log").read())
    assert server.poll() is None, open(work + "/up.log").read()


def ports():
    return json.load(open(cluster + "/cluster.json"))["ports"]


def psql(endpoint, *arguments):
    password = open(cluster + "/postgresql/demo/secrets/superuser-password").read().strip()
    command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", str(ports()[endpoint]), "-U", "postgres"]
    return subprocess.Popen(
        command + list(arguments), env={**os.environ, "PGPASSWORD": password}, stdin=subprocess.PIPE,
        stdout=subprocess.PIPE, text=True)


def finish(client, rest=""):
    out = client.communicate(rest, timeout=300)[0]
    assert client.returncode == 0, "psql has failed"
    return out.strip()


def opened(endpoint, statement):
    """A client that stays connected after a statement; and the first line of the answer."""
    client = psql(endpoint)
    client.stdin.write(statement + "\n")
    client.stdin.flush()
    return client, client.stdout.readline().strip()


def clients(chance):
    for _ in range(rounds):
        time.sleep(chance.uniform(0.9, 2.6))
        finish(psql("cluster", "-c", "INSERT INTO t VALUES (1)"))


def pauses():
    finish(psql("cluster", "-c", "CREATE TABLE t (id int)"))
    client, _ = opened("cluster", "BEGIN; INSERT INTO t VALUES (1) RETURNING id;")
    time.sleep(3)
    finish(client, "COMMIT;")
    until("it pauses", lambda: set(states()) == {"paused"})
    assert not [line for line in open("/proc/mounts") if cluster in line], "a paused cluster has mounts"
    # A client that has connected, and takes its time to say who it is.
    with socket.create_connection(("127.0.0.1", ports()["cluster"])) as slow:
        until("it wakes", lambda: set(states()) == {"available"})
        time.sleep(4)
        slow.sendall(bytes.fromhex("0000000804d2162f"))
        assert slow.recv(1) == b"S", "a client was cut off while it logged in"
    until("it pauses", lambda: set(states()) == {"paused"})
    with socket.socket(type=socket.SOCK_DGRAM) as names:
        names.settimeout(120)
        question = bytes.fromhex("000701000001000000000000") + b"\4demo\7cluster\5local\0\0\1\0\1"
        names.sendto(question, ("127.0.0.1", ports()["name server"]))
        socket.create_connection((socket.inet_ntoa(names.recv(512)[-4:]), 5432)).close()
    clients(random.Random(1))


def readers():
    up("--forwarding", "relay", "--reader-scaling", "2-3 connections 50")
    described = status()
    assert [one["size"] for one in described["instances"]] == [size] * 3, "the size has not outlasted the restart"
    assert described["instances"][2]["identifier"] == "demo-auto-1" and described["storageTier"] == "ioOptimized"
    clients(random.Random(2))
    assert finish(psql("cluster", "-c", "SELECT count(*) FROM t")) == str(1 + 2 * rounds), "rows are missing"
    borealis("modify", cluster, "demo-2", "--class", "300 MiB")
    written = json.load(open(cluster + "/cluster.json"))["instances"]
    assert [one["size"] for one in written] == [size, "300 MiB"], written


def bills():
    bill = json.loads(borealis("cost", cluster, "--json", "--period", time.strftime("%Y", time.gmtime())))
    assert 0 < bill["usage"]["pausedSeconds"] < bill["usage"]["seconds"] and bill["standard"]["io"] > 0, bill
    assert "paused for" in borealis("capacity", trace, "--scaler", size)
    # Files of format 1, with sums made by hand.
    shutil.copy(fixtures + "/usage-1.json", cluster + "/usage.json")
    old = json.loads(borealis("cost", cluster, "--json", "--period", "2026-11", "--prices", fixtures + "/prices-1.json"))
    assert [round(old[tier]["total"], 2) for tier in ("standard", "ioOptimized")] == [7.0, 8.0], old
    forecast = json.loads(borealis("capacity", fixtures + "/load-1.csv", "--json"))
    assert [point["acu"] for point in forecast["points"]] == [1, 12, 12], forecast


try:
    up("--engine", "postgresql", "--class", size, "--tier", "io-optimized")
    pauses()
    borealis("down", cluster)
    readers()
    borealis("down", cluster)
    bills()
    print(f"{2 * rounds} clients of a cluster that pauses were served; sizes outlast a restart; the bills are right")
finally:
    if server and server.poll() is None:
        server.terminate()
    if server:
        server.wait()
    shutil.rmtree(work)
