#!/usr/bin/env python3
"""proofs.py BOREALIS [NAME...]: uses the tool on the Ceph of `cluster.sh run`, and kills and stops processes and OSDs under load.

A "host" is a directory with its own `borealis up`. Nothing that was acknowledged may be missing afterwards. Without names all
proofs run but `silence`, which measures. Exit code 1 where one fails.
"""
import hashlib, json, os, shutil, signal, subprocess, sys, tempfile, threading, time
from functools import partial
from support.checks import expect as check
from support.waiting import wait_until

tool, here = os.path.abspath(sys.argv[1]), os.path.dirname(os.path.abspath(__file__))
ceph = os.environ.get("CEPH_TEST_DIRECTORY") or sys.exit("run this under 'Tests/EndToEnd/Ceph/cluster.sh run'")
work = tempfile.mkdtemp(prefix="borealis-hosts-")
os.chmod(work, 0o711)  # PostgreSQL's servers run as another user where this is root.
children = []
# Seconds after which something is taken to hang; nothing here has to be quick.
PATIENCE = 240
until = partial(wait_until, interval=0.05, patience=PATIENCE)


def run(*command, code=0, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, stdin=subprocess.DEVNULL, **options)
    check(done.returncode == code, f"{' '.join(command)} has ended with {done.returncode}: {done.stdout}{done.stderr}")
    return (done.stderr if code else done.stdout).strip()


def refused(reason, *arguments, code=1):
    said = run(tool, *arguments, code=code)
    check(reason in said, f"{' '.join(arguments)} does not say '{reason}': {said}")


def rados(name, *arguments, pool="borealis"):
    return run("rados", "-p", pool, "-N", name, *arguments)


def has_ended(process):
    """Its last thread is gone, and with that its locks and ports."""
    try:
        status = open(f"/proc/{process}/status").read()
    except OSError:
        return True
    return "State:\tZ" in status and "Threads:\t1\n" in status


def signal_osds(number, *osds):
    processes = [int(open(f"{ceph}/osd.{n}.pid").read()) for n in osds]
    for process in processes:
        os.kill(process, number)
    if number == signal.SIGKILL:
        until("the OSDs have ended", lambda: all(map(has_ended, processes)))


def start_osds(*osds):
    run(here + "/cluster.sh", "osd", ceph, *map(str, osds))


class Host:
    def __init__(self, name):
        self.directory, self.process = f"{work}/{name}", None

    def up(self, *options):
        with open(self.directory + ".log", "w") as log:
            self.process = subprocess.Popen([tool, "up", self.directory, *options], stdout=log, stderr=log)
        children.append(self.process)
        until("the cluster runs", lambda: "Ctrl-C stops it" in self.said() or self.process.poll() is not None)
        check(self.process.poll() is None, f"the cluster did not start:\n{self.said()}")
        return self

    def said(self):
        return open(self.directory + ".log").read()

    def do(self, command, *arguments):
        return run(tool, command, self.directory, *arguments)

    def sql(self, statement, endpoint="cluster"):
        return run(tool, "sql", "--cluster", self.directory, "--endpoint", endpoint, "--mode", "list", ".headers off", statement)

    def status(self):
        return json.loads(self.do("status", "--json"))

    def kill(self):
        self.process.kill()
        self.process.wait()

    def down(self):
        self.do("down")
        check(self.process.wait(PATIENCE) == 0, f"'up' has not ended well:\n{self.said()}")


class Client:
    """A shell that is given one line after the other."""

    def __init__(self, host):
        command = [tool, "sql", "--cluster", host.directory, "--mode", "list"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        children.append(self.process)
        self.process.stdin.write(".headers off\n")

    def done(self, statements):
        """Whether the statements were acknowledged."""
        try:
            self.process.stdin.write(f"{statements};\nSELECT 'done';\n")
            self.process.stdin.flush()
        except BrokenPipeError:
            return False
        self.last = self.process.stdout.readline()
        return self.last == "done\n"


class Load(threading.Thread):
    """Inserts rows into t, each in a commit of its own, until one is not acknowledged or `end` is called."""

    def __init__(self, host):
        super().__init__(daemon=True)
        self.acknowledged = int(host.sql("SELECT coalesce(max(id), 0) FROM t"))
        self.client, self.longest, self.is_wanted = Client(host), 0, True
        self.start()
        self.goes_on()

    def run(self):
        while self.is_wanted:
            begin = time.monotonic()
            if not self.client.done(f"INSERT INTO t VALUES ({self.acknowledged + 1}, '{'x' * 500}')"):
                return
            self.acknowledged += 1
            self.longest = max(self.longest, time.monotonic() - begin)

    def goes_on(self):
        """Waits for more commits, and gives the seconds of the longest since the last call."""
        wanted = self.acknowledged + 50
        until("commits go on", lambda: self.acknowledged >= wanted or not self.is_alive())
        check(self.is_alive(), f"a commit has failed: {self.client.last}")
        longest, self.longest = self.longest, 0
        return longest

    def end(self):
        self.is_wanted = False
        self.join(PATIENCE)
        check(not self.is_alive(), "a commit hangs")
        self.client.process.kill()

    def is_whole_on(self, host):
        """All that was acknowledged is there, and at most the one row more that was under way."""
        count, last = map(int, host.sql("SELECT count(*), max(id) FROM t").split("|"))
        check(count == last and last - self.acknowledged in (0, 1), f"{self.acknowledged} acknowledged, {count} rows up to {last}")
        return count


TABLE = "CREATE TABLE t (id integer PRIMARY KEY, v text)"


def fail_over(host):
    def writers():
        return [one["identifier"] for one in host.status()["instances"] if one["role"] == "writer" and one["state"] == "available"]

    before = writers()
    host.do("chaos", "kill-writer")
    until("another instance writes", lambda: writers() not in ([], before))


def shows_rows(host, count):
    until("a reader shows all rows", lambda: host.sql("SELECT count(*) FROM t", "reader") == str(count))


def refusals():
    new = f"{work}/refused"
    refused("18 copies", "up", new, "--storage", "rados:borealis/refused", "--replication", "aurora")
    refused("pool 'none' does not exist", "up", new, "--storage", "rados:none")
    refused("rados:POOL", "up", new, "--storage", "/srv/volume")
    refused("--storage", "up", new, "--zone-pools", "zone-a,zone-b,zone-c", code=64)
    # What was refused binds nobody.
    host = Host("refused").up("--storage", "rados:borealis/refused")
    host.down()
    refused("rados:borealis/refused", "up", new, "--storage", "rados:coded")
    rados("refused", "rm", *rados("refused", "ls").split())
    refused("volume of this cluster is missing", "up", new)
    refused("volume of this cluster is missing", "sql", "--cluster", new, "SELECT 1")
    Host("successor").up("--storage", "rados:borealis/refused").down()
    refused("a different cluster", "up", new)
    return "bad places and policies are refused with the reason"


def lowered_minimum():
    host = Host("lowered").up("--storage", "rados:borealis/lowered")

    def set_minimum(value):
        run("ceph", "osd", "pool", "set", "borealis", "min_size", value, env=os.environ | {"CEPH_ARGS": ""})

    def is_reported():
        said = subprocess.run([tool, "check", host.directory], capture_output=True, text=True).stdout
        return "ceph osd pool set borealis min_size 2" in said

    set_minimum("1")
    try:
        until("the check reports the pool", is_reported, interval=1)
        host.down()
        host.up()
        check(is_reported(), "the check is silent after a restart")
    finally:
        set_minimum("2")
    until("the finding has ended", lambda: not is_reported(), interval=1)
    host.down()
    return "an existing volume starts in a pool whose min_size is too low, and the check reports it"


def kills():
    place, backups = "rados:borealis/kills", f"{work}/kills-backup"
    first = Host("kills-1").up("--storage", place, "--name", "shop", "--backup-to", backups)
    first.sql(TABLE + "; CREATE TABLE open (id)")
    first.do("add-reader")
    load = Load(first)
    refused(f"process {first.process.pid} on", "up", f"{work}/kills-2", "--storage", place, code=64)
    load.goes_on()
    signal_osds(signal.SIGKILL, 1)
    one = load.goes_on()
    signal_osds(signal.SIGKILL, 0, 2)
    start_osds(0, 1, 2)
    every = load.goes_on()
    refused(f"process {first.process.pid} on", "up", f"{work}/kills-2", "--storage", place, code=64)
    first.kill()
    load.end()
    shutil.rmtree(first.directory)
    begin = time.monotonic()
    second = Host("kills-2").up("--storage", place)
    takeover = time.monotonic() - begin
    count = load.is_whole_on(second)
    check([one["identifier"] for one in second.status()["instances"]] == ["shop-1", "shop-2", "shop-3"], "the instances differ")
    fail_over(second)
    shows_rows(second, count)
    # Now everything at once, with a transaction open.
    check(Client(second).done("BEGIN; INSERT INTO open VALUES (1)"), "no transaction could be begun")
    signal_osds(signal.SIGKILL, 0, 1, 2)
    second.kill()
    start_osds(0, 1, 2)
    second.up()
    check(load.is_whole_on(second) == count and second.sql("SELECT count(*) FROM open") == "0", "the open transaction has left rows")
    check(second.sql("PRAGMA integrity_check") == "ok", "integrity_check")
    second.do("restore", f"{work}/kills-3", "--storage", "rados:coded/restored")
    refused("already contains a volume", "restore", second.directory, f"{work}/kills-4", "--storage", "rados:coded/restored")
    second.down()
    check(load.is_whole_on(second) == count, "a stopped cluster shows other rows")
    check("main.db" in run(tool, "fs", "ls", second.directory), "a stopped cluster does not show its files")
    restored = Host("kills-5").up("--storage", "rados:coded/restored")
    load.is_whole_on(restored)
    restored.down()
    return f"{count} commits; longest {one:.1f} s with an OSD killed, {every:.1f} s with all; taken over in {takeover:.1f} s"


def stopped():
    def objects():
        copy = f"{work}/object"
        for name in sorted(rados("stopped", "ls").split()):
            rados("stopped", "get", name, copy)
            yield name, hashlib.sha256(open(copy, "rb").read()).hexdigest()

    first = Host("stopped-1").up("--storage", "rados:borealis/stopped")
    first.sql(TABLE)
    load = Load(first)
    first.process.send_signal(signal.SIGSTOP)
    second = Host("stopped-2").up("--storage", "rados:borealis/stopped")
    count = load.is_whole_on(second)
    second.sql("CREATE TABLE later AS SELECT * FROM t")
    second.do("add-reader")
    second.down()
    # Nobody has the volume now, and the first one has a commit and a change of its directory to write.
    described = json.load(open(first.directory + "/cluster.json"))
    json.dump(dict(described, backupDays=9), open(first.directory + "/cluster.json", "w"))
    before = list(objects())
    first.process.send_signal(signal.SIGCONT)
    check(first.process.wait(PATIENCE) == 64 and "took over the cluster" in first.said(), f"the first host goes on:\n{first.said()}")
    load.end()
    check(list(objects()) == before, "the first host has written after it was taken over from")
    first.up()
    check(load.is_whole_on(first) == count == int(first.sql("SELECT count(*) FROM later")), "the second host's commits are gone")
    check(len(first.status()["instances"]) == 3 and "cluster.json.edited" in first.said(), "the second host's reader is gone")
    # The second host's backup is not here, and the first one's has ended before.
    check(run(tool, "at", first.directory, "latest", "--mode", "csv", "--", "SELECT count(*) FROM later").split()[-1] == str(count),
          "the backup does not go on")
    first.down()
    return f"{len(before)} objects are unchanged after the stopped holder has gone on"


def cut_off():
    host = Host("cut-off").up("--storage", "rados:borealis/cut-off")
    host.sql(TABLE + "; SELECT * FROM t")
    client, monitor = Client(host), int(open(f"{ceph}/mon.a.pid").read())
    check(client.done("SELECT 1 WHERE 0"), "the client cannot connect")
    signal_osds(signal.SIGSTOP, 0, 1, 2)
    try:
        time.sleep(12)
        check(client.done("SELECT * FROM t"), "a read fails although the monitors confirm the lock")
        os.kill(monitor, signal.SIGSTOP)
        time.sleep(5)
        check(not client.done("SELECT * FROM t"), "a machine that is cut off answers from its cache")
    finally:
        os.kill(monitor, signal.SIGCONT)
        signal_osds(signal.SIGCONT, 0, 1, 2)
    until("the writer accepts clients", lambda: "Ceph answers again" in host.said())
    host.sql("INSERT INTO t VALUES (1, '')")
    host.down()
    return "a machine that Ceph does not answer serves no reads"


def postgresql():
    def secrets(host):
        folder = f"{host.directory}/postgresql/demo/secrets"
        names = ["superuser-password", "cluster-password", "ca.key", "ca.crt"]
        return [(open(f"{folder}/{name}").read(), os.stat(f"{folder}/{name}").st_mode) for name in names]

    first = Host("pg-1").up("--storage", "rados:borealis/pg", "--engine", "postgresql")
    first.sql(TABLE + "; CREATE TABLE open (id integer)")
    check(Client(first).done("BEGIN; INSERT INTO open VALUES (1)"), "no transaction could be begun")
    load = Load(first)
    signal_osds(signal.SIGKILL, 2)
    load.goes_on()
    start_osds(2)
    load.goes_on()
    first.kill()
    load.end()
    second = Host("pg-2").up("--storage", "rados:borealis/pg")
    count = load.is_whole_on(second)
    check(second.sql("SELECT count(*) FROM open") == "0", "the open transaction has left rows")
    check(secrets(second) == secrets(first), "the second host has other secrets")
    fail_over(second)
    shows_rows(second, count)
    second.do("snapshot", "moved")
    run(tool, "backups", "verify", second.directory, "--rehearse")
    second.down()
    # Its next start takes away the mounts that the kill has left.
    first.up()
    load.is_whole_on(first)
    first.down()
    return f"{count} commits, the password and the authority have moved to another host and back"


def majority():
    first = Host("majority-1").up("--storage", "rados:borealis/majority", "--zone-pools", "zone-a,zone-b,zone-c")
    first.sql(TABLE)
    load = Load(first)
    # The pool zone-a has no other disk: commits that waited for it would wait for good.
    signal_osds(signal.SIGSTOP, 0)
    longest = max(load.goes_on() for _ in range(4))
    signal_osds(signal.SIGCONT, 0)
    signal_osds(signal.SIGKILL, 1)
    load.goes_on()
    start_osds(1)
    first.kill()
    load.end()
    second = Host("majority-2").up("--storage", "rados:borealis/majority")
    count = load.is_whole_on(second)
    second.down()
    # A zone has lost its disk for good: it gets an empty one, and a new node there.
    rados("majority", "rm", *rados("majority", "ls", pool="zone-a").split(), pool="zone-a")
    described = json.load(open(second.directory + "/cluster.json"))
    json.dump(dict(described, spares=1), open(second.directory + "/cluster.json", "w"))
    second.up()
    check("restarted with an empty disk" in second.said(), f"the lost node is not told of:\n{second.said()}")
    load.is_whole_on(second)
    second.down()
    return f"{count} commits; longest {longest:.2f} s with an OSD stopped"


def stored():
    """Opens the objects that format 1 has left; the archive is never made anew."""
    folder = f"{work}/objects"
    os.mkdir(folder)
    run("tar", "--zstd", "-xf", here + "/Fixtures/objects-1.tar.zst", "-C", folder)
    for name in os.listdir(folder):
        rados("stored", "put", name, f"{folder}/{name}")
    host = Host("stored").up("--storage", "rados:borealis/stored")
    check(host.sql("SELECT count(*), sum(id) FROM t; PRAGMA integrity_check") == "6000|18003000\nok", "the rows differ")
    check(host.status()["identifier"] == "stored", "the name differs")
    host.down()
    return "format 1 is read"


def silence():
    """Stops each OSD in turn for as long as commits wait, or else for 40 s."""
    results = []
    for name, options in [("single", []), ("majority", ["--zone-pools", "zone-a,zone-b,zone-c"])]:
        host = Host("silence-" + name).up("--storage", "rados:borealis/silence-" + name, *options)
        host.sql(TABLE)
        load = Load(host)
        signal_osds(signal.SIGSTOP, 0)
        time.sleep(40)
        results.append(f"{name} {load.goes_on():.2f} s")
        signal_osds(signal.SIGCONT, 0)
        load.end()
        load.is_whole_on(host)
        host.down()
        until("the OSD is back", lambda: " 3 up" in run("ceph", "osd", "stat"))
    return "longest commit while an OSD is stopped for 40 s: " + ", ".join(results)


try:
    names = sys.argv[2:] or ["refusals", "lowered_minimum", "stored", "stopped", "cut_off", "kills", "postgresql", "majority"]
    for name in names:
        begin = time.monotonic()
        result = globals()[name]()
        print(f"{name} ({time.monotonic() - begin:.0f} s): {result}", flush=True)
    print(f"{len(names)} proofs hold")
finally:
    for child in children:
        child.kill()
        child.wait()
    for line in open("/proc/self/mounts"):
        if line.split()[1].startswith(work + "/"):
            subprocess.run(["fusermount3", "-uz", line.split()[1]])
    shutil.rmtree(work)
