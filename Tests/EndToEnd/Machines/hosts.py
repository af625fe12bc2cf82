"""Scenarios for three machines with all four services. Each gets a cluster that is whole and under load, and leaves it so."""
import concurrent.futures, datetime, os, random, re, signal, subprocess, time
from support.checks import expect
from support.hosts import SERVICES, fail_over
from support.sessions import Refusal, session, sql
from support.system import family, send


def commit_fails_or_stays(ledger, line, place, number):
    """Commits a transaction that was open during some trouble; the ledger holds the cluster to the answer."""
    try:
        ledger.settle(line, place, number, "COMMIT")
    except Refusal:
        pass
    line.close()


def open_transaction(ledger, place):
    def begun():
        line = None
        try:
            line = session(place)
            line.run("BEGIN IMMEDIATE" if place.fleet.engine == "sqlite" else "BEGIN")
            return line, ledger.insert(line)
        except Refusal:
            return line and line.close()

    return place.fleet.until("a transaction is open", begun)


def planned(fleet, ledger):
    """`borealis failover`, asked of a host that does not write."""
    old = fleet.writer()
    fleet.others(old)[0].ask("failover")
    expect(fleet.writer() is not old, "the writer has not moved")


def kills(fleet, ledger):
    """kill -9 of each kind of process on the writer's machine, and its restart."""
    for service in ["node", "control", "etcd", "host"]:
        machine = fleet.writer()
        process = machine.running.pop(service)
        process.kill()
        process.wait()
        ledger.goes_on(fleet.others(machine))
        machine.start(service)
        fleet.whole()


def servers(fleet, ledger):
    """kill -9 of the postmaster of the writer and of a reader, and of a backend; with SQLite `chaos kill-writer`."""
    if fleet.engine == "sqlite":
        fleet.others(fleet.writer())[0].ask("chaos", "kill-writer")
        return
    if fleet.engine != "postgresql":
        for role in ("--read_only=OFF", "--read_only=ON"):
            fleet.whole()
            processes = [pid for machine in fleet.machines for pid in family(machine.running["host"].pid)]
            send([next(pid for pid in processes if role in open(f"/proc/{pid}/cmdline").read())], signal.SIGKILL)
            ledger.check()
        return
    for endpoint, is_postmaster in [("cluster", True), ("reader", True), ("cluster", False)]:
        ledger.goes_on()
        line = session(fleet.others(fleet.writer())[0], endpoint)
        pid = int(line.run("SELECT pg_backend_pid()")[0][0])
        if is_postmaster:
            pid = int(re.search(r"PPid:\s+(\d+)", open(f"/proc/{pid}/status").read())[1])
        expect(any(pid in family(machine.running["host"].pid) for machine in fleet.machines), f"{pid} is no server of these hosts")
        send([pid], signal.SIGKILL)
        line.close()
        ledger.check()


def machine_lost(fleet, ledger):
    """The writer's machine loses its power while another host's client has a transaction open, and comes back."""
    old = fleet.writer()
    rest = fleet.others(old)
    line, number = open_transaction(ledger, rest[0])
    old.kill()
    fleet.writer(rest)
    commit_fails_or_stays(ledger, line, rest[0], number)
    expect(number not in ledger.acknowledged, "a transaction was committed whose writer is gone")
    ledger.check(rest)
    expect(f"host {old.name} has been unreachable" in rest[0].ask("status"), "the status does not miss the machine")
    old.start()


def read_on(line, number: int) -> bool | None:
    """Whether a session sees a number; None if the statement fails."""
    try:
        return line.run(f"SELECT count(*) FROM ledger WHERE n = {number}") == [["1"]]
    except Refusal:
        return None


def commit_through(ledger, place) -> int:
    number = next(ledger.numbers)
    sql(place, f"INSERT INTO ledger VALUES ({number}, '') ON CONFLICT DO NOTHING")
    return number


def frozen(fleet, ledger):
    """The writer's machine is suspended and replaced. When it resumes, it commits nothing and answers no read with old data."""
    old = fleet.writer()
    readers = [session(old) for _ in range(3)]
    line, number = open_transaction(ledger, old)
    old.freeze()
    ledger.goes_on(fleet.others(old))
    latest = commit_through(ledger, fleet.others(old)[0])
    with concurrent.futures.ThreadPoolExecutor() as threads:
        reads = [threads.submit(read_on, reader, latest) for reader in readers]
        time.sleep(0.3)  # The reads are most likely to be stale if they are already waiting.
        old.thaw()
        expect(False not in [read.result() for read in reads], "the old writer has answered a read with old data")
    for reader in readers:
        reader.close()
    commit_fails_or_stays(ledger, line, old, number)
    expect(number not in ledger.acknowledged, "a writer that was fenced has acknowledged a commit")


def stopped(fleet, ledger):
    """SIGTERM to the writer's host hands the writer over, even without a failover controller."""
    old = fleet.writer()
    for machine in fleet.machines:
        machine.stop("control")
    old.stop("host")
    ledger.check(fleet.others(old))
    cause = fleet.writer(fleet.others(old)).status()["failovers"][-1]["cause"]
    expect(cause == "planned", f"the failover was not planned: {cause}")
    for machine in fleet.machines:
        machine.start("control")
    old.start("host")


def alone(fleet, ledger):
    """The other machines fall silent, which the writer's host cannot tell from a partition: it stops serving until they return."""
    old = fleet.writer()
    line = session(old)
    for machine in fleet.others(old):
        machine.freeze()
    begin = time.monotonic()
    fleet.until("the open connection is closed", lambda: read_on(line, 0) is None)
    took = time.monotonic() - begin
    line.close()
    fleet.until("the status says why", lambda: "is cut off" in old.ask("status"))
    if fleet.engine == "postgresql":
        fleet.until("the port is closed", lambda: "Connection refused" in through_any([old], "SELECT 1"))
    for machine in fleet.others(old):
        machine.thaw()
    return f"fenced after {took:.1f} s"


def through_any(machines, statement: str) -> str:
    """The output of psql with a list of hosts, on the first of them."""
    secrets = f"{machines[0].directory}/postgresql/orders/secrets"
    hosts = ",".join(machine.address for machine in machines)
    target = f"host={hosts} port=5432 user=postgres sslmode=verify-ca sslrootcert={secrets}/ca.crt target_session_attrs=read-write"
    environment = {**os.environ, "PGPASSWORD": open(secrets + "/superuser-password").read().strip(), "LC_ALL": "C"}
    done = subprocess.run([*machines[0].prefix, "psql", "-XqAtw", target, "-c", statement], env=environment, capture_output=True, text=True, timeout=120)
    return (done.stdout + done.stderr).strip()


def without_etcd(fleet, ledger):
    """All members of etcd are gone: no commit and no read fails, and a failover is refused."""
    ledger.goes_on()
    failures, commits, reads = len(ledger.failures), len(ledger.acknowledged), ledger.reads
    for machine in fleet.machines:
        machine.kill("etcd")
    end = time.monotonic() + fleet.seconds_without_etcd
    writer = fleet.writer()
    expect("a failover needs the cluster store" in writer.ask("failover", fails=True), "the refusal of a failover does not name the store")
    fleet.until("the status misses etcd", lambda: "failover is unavailable" in writer.ask("status"))
    fleet.until("the time is over", lambda: time.monotonic() > end, fleet.seconds_without_etcd + 1)
    ledger.goes_on()
    expect(len(ledger.failures) == failures, f"without etcd there were failures: {ledger.failures[failures:][:5]}")
    for machine in fleet.machines:
        machine.start("etcd")
    return f"{len(ledger.acknowledged) - commits} commits, {ledger.reads - reads} reads, no failure"


def etcd_forgets(fleet, ledger):
    """etcd is wiped as a whole while the writer's host is lost."""
    old = fleet.writer()
    for machine in fleet.machines:
        machine.kill("etcd")
        machine.wipe("etcd")
    old.kill("host")
    for machine in fleet.machines:
        machine.start("etcd")
    ledger.check(fleet.others(old))
    old.start("host")


def replace_disk(fleet, machine, place):
    """Gives a machine whose nodes do not run new ones, and waits until they are members of all groups, with the data."""
    machine.start("node", options=["--replace"])
    wait_for_copies(fleet, place)


def wait_for_copies(fleet, place):
    def has_copied():
        nodes = (place.status() or {}).get("nodes", [])
        return nodes and all(node["isRunning"] and not node.get("trouble") and node["segments"] == nodes[0]["segments"] > 0 for node in nodes)

    fleet.until("the new nodes have their data", has_copied, 900)


def disk_lost(fleet, ledger):
    """A node's directory is emptied: it is refused, and replaced; then the cluster needs the new nodes."""
    writer = fleet.writer()
    empty, other = fleet.others(writer)
    empty.kill("node")
    empty.wipe("node")
    empty.start("node")
    fleet.until("the status says why", lambda: all("restarted with an empty directory" in m.ask("status") for m in (writer, other)))
    fleet.until("the node says why", lambda: "--replace creates new nodes" in empty.said("node"))
    ledger.goes_on()
    empty.stop("node")
    replace_disk(fleet, empty, writer)
    writer.kill()
    ledger.check([empty, other])
    writer.start()


def machine_replaced(fleet, ledger):
    """The writer's machine comes back with nothing but its invitation: no nodes, no host's directory, no etcd."""
    old = fleet.writer()
    old.kill()
    rest = fleet.others(old)
    ledger.goes_on(rest)
    fleet.unmount(old.root)
    for service in ("node", "host", "etcd"):
        old.wipe(service)
    fleet.tool("machine", "replace", f"{fleet.work}/keys/{old.name}.pem", "--root", old.root)
    old.start()
    wait_for_copies(fleet, rest[0])
    fleet.whole()
    fail_over(fleet, old)


def directory_lost(fleet, ledger):
    """The appointed host loses its directory while no host runs, and starts first: passwords and the authority stay."""

    def secrets():
        paths = [f"{machine.directory}/postgresql/orders/secrets/{name}" for machine in fleet.machines for name in ("superuser-password", "ca.crt")]
        return [open(path).read() for path in paths if os.path.exists(path)]

    before, writer = secrets(), fleet.writer()
    for machine in fleet.others(writer) + [writer]:
        machine.stop("host")
    expect("`borealis host " in writer.ask("status", fails=True), "a stopped host's status names another command")
    writer.wipe("host")
    writer.start("host")
    fleet.until("the host runs", writer.status)
    for machine in fleet.others(writer):
        machine.start("host")
    fleet.whole()
    expect(secrets() == before, "the clients' password or authority has changed")


def restart(fleet, ledger):
    """All twelve services are stopped, and started again, in any order."""
    services = [(machine, service) for machine in fleet.machines for service in SERVICES]
    stops = []
    for machine, service in random.sample(services, len(services)):
        begin = time.monotonic()
        machine.stop(service)
        stops.append(f"{service} {machine.name} {time.monotonic() - begin:.0f} s")
    for machine, service in random.sample(services, len(services)):
        machine.start(service)
        time.sleep(random.uniform(0, 0.3))
    return "the stops took: " + ", ".join(stops)


def power_cut(fleet, ledger):
    """All machines lose their power, and two come back first."""
    for machine in fleet.machines:
        machine.kill()
    late = random.choice(fleet.machines)
    for machine in fleet.others(late):
        machine.start()
    ledger.check(fleet.others(late))
    late.start()


def instances(fleet, ledger):
    """Readers come and go on any host, are named on any other, and one of them gets the writer."""
    first, second = fleet.others(fleet.writer())
    first.ask("add-reader")
    added = next(one["identifier"] for one in first.status()["instances"] if one["host"] == first.name and not one["identifier"].endswith("-1"))
    fleet.writer()
    fleet.tool("sql", "--cluster", second.directory, "--endpoint", added, "SELECT count(*) FROM ledger", prefix=second.prefix)
    second.ask("failover", added)
    expect(fleet.writer() is first, "the writer is not where it was sent")
    ledger.check()
    second.ask("remove", added)
    expect(added not in [one["identifier"] for one in first.status()["instances"]], "the instance is still there")


def restored(fleet, ledger, source, wanted, *options, command="restore"):
    """Makes a cluster of a backup, which must have the numbers `wanted`; gives all that it has."""
    copy = fleet.place(f"copy-{len(fleet.places)}")
    fleet.tool(command, source, copy.directory, "--readers", "0", "--backup-to", "none", *options)
    found = ledger.numbers_on(copy.up())
    copy.stop()
    expect(wanted <= found, f"the {command} lacks {len(wanted - found)} commits, from {min(wanted - found, default=0)} on")
    return found


def backtrack(fleet, ledger, place, places):
    """Takes the cluster back to a snapshot, and sees that through all places."""
    ledger.pause()
    wanted, name = ledger.numbers_on(place), f"s{next(ledger.numbers)}"
    place.ask("snapshot", name)
    ledger.resume()
    ledger.goes_on()
    yield name, wanted
    ledger.pause()
    place.ask("backtrack", "--to", "snapshot:" + name, "--yes")
    for other in places:
        expect(ledger.numbers_on(other) == wanted, f"the backtrack has not brought the snapshot to {other.name}")
        fleet.until("the readers show the snapshot", lambda: ledger.numbers_on(other, "reader") == wanted)
    ledger.acknowledged = {number: told for number, told in ledger.acknowledged.items() if number in wanted}
    ledger.resume()


def shared_backup(fleet, ledger):
    """One backup goes on across failovers: it is verified and restored, and the cluster goes back in it."""
    for name, wanted in backtrack(fleet, ledger, fleet.others(fleet.writer())[0], fleet.machines):
        fail_over(fleet)
        ledger.goes_on()
        reader = fleet.others(fleet.writer())[0]
        restored(fleet, ledger, reader.directory, set(ledger.acknowledged), "--replication", "single")
        fleet.tool("backups", "verify", fleet.backup)
    fail_over(fleet)


def own_backups(fleet, ledger):
    """Each host backs up to its own directory while it writes: there and back, a restore has all."""
    first = fleet.writer()
    moments = []
    for target in (fleet.others(first)[0], first):
        fail_over(fleet, target)
        ledger.goes_on()
        restored(fleet, ledger, target.directory, set(ledger.acknowledged), "--replication", "single")
        ledger.pause()
        moments.append((datetime.datetime.now(datetime.timezone.utc).isoformat(" ", "milliseconds"), ledger.numbers_on(target)))
        ledger.resume()
    # Of a time at which another host wrote, a backup has the truth or a gap.
    moment, wanted = moments[0]
    if "gap" not in fleet.tool("clone", first.directory, fleet.work + "/trial", "--at", moment, fails=None):
        expect(restored(fleet, ledger, first.directory, wanted, "--to", moment, "--replication", "single") == wanted, "the moment is another one")
    reader = fleet.others(first)[0]
    expect(f"host {first.name}" in fleet.tool("restore", reader.directory, fleet.work + "/stale", fails=True), "no host is named")
    expect("same --backup-to" in first.ask("backtrack", "--to", "latest", "--yes", fails=True), "a backtrack is not refused")


def large(fleet, ledger):
    """With much data: a failover, the loss of the writer's machine and a replaced disk, each under open transactions."""
    rows = fleet.mebibytes * 1024
    ledger.pause()
    sql(fleet.writer(), "CREATE TABLE big (id BIGINT PRIMARY KEY, v TEXT)")
    for first in range(0, rows, 32768):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first + 1} UNION ALL SELECT i + 1 FROM n WHERE i < {min(rows, first + 32768)})"
        sql(fleet.writer(), f"{numbers} INSERT INTO big SELECT i, '{'x' * 990}' FROM n WHERE true ON CONFLICT DO NOTHING")
    total, wanted = "SELECT count(*), sum(id), sum(length(v)) FROM big", [[str(rows), str(rows * (rows + 1) // 2), str(rows * 990)]]

    def lose_machine(writer, rest):
        writer.kill()
        ledger.goes_on(rest)
        writer.start()

    def lose_disk(writer, rest):
        rest[0].kill("node")
        rest[0].wipe("node")
        replace_disk(fleet, rest[0], writer)

    for name, trouble in [("failover", lambda writer, rest: fail_over(fleet)), ("disk", lose_disk), ("machine", lose_machine)]:
        writer = fleet.whole()
        rest = fleet.others(writer)
        ledger.pause()
        # SQLite lets one transaction write at a time.
        places = [writer, rest[0]] if fleet.engine == "postgresql" else [rest[0] if name != "failover" else writer]
        opened = [(place, *open_transaction(ledger, place)) for place in places]
        reading = session(rest[1], "reader")
        reading.patience = max(120, fleet.mebibytes)  # It shares the processors with the copy to a new disk.
        reading.run("BEGIN")
        reading.run("SELECT count(*) FROM ledger")
        ledger.resume()
        with concurrent.futures.ThreadPoolExecutor() as threads:
            read, begin, ends = threads.submit(reading.run, total), time.monotonic(), []
            read.add_done_callback(lambda _: ends.append(time.monotonic()))
            trouble(writer, rest)
            took = time.monotonic() - begin
            for place, line, number in opened:
                commit_fails_or_stays(ledger, line, place, number)
            expect(read.exception() or read.result() == wanted, "a long read has given wrong rows")
            expect(name != "disk" or not read.exception(), f"a lost disk has ended a read: {read.exception()}")
        reading.close()
        ledger.check()
        kept = sum(number in ledger.acknowledged for _, _, number in opened)
        print(f"{fleet.engine}, {name}: {took:.1f} s, {kept} of {len(opened)} transactions go on, the read after {ends[0] - begin:.0f} s: {read.exception() or 'right'}", flush=True)
    expect(sql(fleet.whole(), total) == wanted, "the table has changed")


# Partitions, which need network namespaces.


def cut(fleet, pairs, rule=""):
    for source, target in pairs:
        fleet.network.drop(source.name, target.name, rule)


def cut_off(fleet, ledger, ways):
    """Cuts the writer's machine off while its own clients go on talking to it."""
    old = fleet.writer()
    rest = fleet.others(old)
    line = session(old)
    # Connections to the other machines' endpoints stand for those of a client that reaches all machines.
    # The ports are sets because nftables 1.0.6 merges two plain inequalities into one, which drops these connections too.
    cut(fleet, [pair for other in rest for pair in ways(old, other)], "tcp sport != { 5432, 5433 } tcp dport != { 5432, 5433 }")
    begin = time.monotonic()
    fleet.writer(rest)
    fenced = time.monotonic()
    latest = commit_through(ledger, rest[0])
    fleet.until("the old writer answers no more reads", lambda: read_on(line, latest) is not False)
    took = time.monotonic() - begin
    line.close()
    if fleet.engine == "postgresql":
        query = f"SELECT count(*) FROM ledger WHERE n = {latest}"
        fleet.until("libpq moves on to the next host", lambda: through_any([old, *rest], query) == "1")
    ledger.check(rest)
    time.sleep(5)
    late = [number for number, (place, begin, _) in list(ledger.acknowledged.items()) if place is old and begin > fenced]
    expect(not late, f"the writer that is cut off has acknowledged {late[:20]}")
    fleet.network.heal()
    expect(fleet.whole() is not old, "the old writer has not come back as a reader")
    return f"no stale read after {took:.1f} s"


def isolated(fleet, ledger):
    """The writer's machine neither hears nor is heard."""
    return cut_off(fleet, ledger, lambda old, other: [(old, other), (other, old)])


def mute(fleet, ledger):
    """The writer's machine hears, and is not heard."""
    return cut_off(fleet, ledger, lambda old, other: [(old, other)])


def deaf(fleet, ledger):
    """The writer's machine is heard, and hears nothing."""
    return cut_off(fleet, ledger, lambda old, other: [(other, old)])


def one_link(fleet, ledger):
    """The writer's machine and one other do not hear each other, and the third hears both."""
    writer = fleet.writer()
    far, near = fleet.others(writer)
    cut(fleet, [(writer, far), (far, writer)])
    time.sleep(8)
    ledger.check([writer, near])
    fleet.network.heal()


def reader_isolated(fleet, ledger):
    """A machine that only reads is cut off: the writer stays."""
    writer = fleet.writer()
    far = fleet.others(writer)[0]
    cut(fleet, [pair for other in fleet.others(far) for pair in [(far, other), (other, far)]])
    time.sleep(8)
    ledger.check(fleet.others(far))
    fleet.network.heal()
    expect(fleet.whole() is writer, "the writer has moved for nothing")


def all_apart(fleet, ledger):
    """No machine hears another: nothing is acknowledged until they do again."""
    cut(fleet, [(machine, other) for machine in fleet.machines for other in fleet.others(machine)])
    since = time.monotonic()
    time.sleep(10)
    expect(all(begin < since for _, begin, _ in list(ledger.acknowledged.values())), "a commit was acknowledged without a quorum")
    fleet.network.heal()


def lossy(fleet, ledger):
    """A tenth of all packets is lost."""
    cut(fleet, [(machine, other) for machine in fleet.machines for other in fleet.others(machine)], "numgen random mod 10 0")
    time.sleep(10)
    fleet.network.heal()
