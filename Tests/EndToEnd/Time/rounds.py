#!/usr/bin/env python3
"""rounds.py BINARY ENGINE ROUNDS [SEED]: moves through time with the command line tool, and kills it with kill -9 meanwhile.

One client moves rows and notes the moment after each commit. Each round restores, clones or backtracks to one of all moments so
far, or kills the cluster while it archives. Commands that restore and clone are killed too, and so are the clusters that they
make. Whatever comes of a round must be right to the row, and pass integrity_check or pg_amcheck.
Exit code 1 where it is not; the folder is then kept.
"""
import datetime
import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from support.waiting import wait_until

BINARY, ENGINE, ROUNDS = os.path.realpath(sys.argv[1]), sys.argv[2], int(sys.argv[3])
SEED = int(sys.argv[4]) if len(sys.argv) > 4 else random.randrange(10**6)
PATIENCE = 300  # seconds
dice = random.Random(SEED)
folder = tempfile.mkdtemp(prefix="time.")
os.chmod(folder, 0o711)  # PostgreSQL's servers run as another user where this is root.
os.chdir(folder)
running = {}


def fail(what):
    sys.exit(f"time: {ENGINE}, seed {SEED}, in {folder}: {what}")


def tool(*arguments):
    done = subprocess.run([BINARY, *arguments], capture_output=True, text=True, timeout=PATIENCE)
    if done.returncode:
        fail(f"borealis {' '.join(arguments)}: {done.stdout}{done.stderr}")
    return done.stdout


def launch(name, *options):
    with open(f"{name}.log", "w") as log:
        running[name] = subprocess.Popen([BINARY, "up", name, *options], stdout=log, stderr=log)


def begin(*arguments):
    return subprocess.Popen([BINARY, *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def timed(*arguments):
    """Runs a command, and notes how long it takes: kills are aimed within that time, however fast the machine is."""
    start = time.monotonic()
    tool(*arguments)
    took[arguments[0]] = time.monotonic() - start


def wait_within(command, process):
    """Waits for a random part of the time that the command takes, and counts whether it is still under way then."""
    time.sleep(dice.uniform(0, took[command]))
    hits[command] = hits.get(command, 0) + (process.poll() is None)


def up(name, *options):
    launch(name, *options)
    what = f"{name} runs ({ENGINE}, seed {SEED}, in {folder})"
    wait_until(what, lambda: "Ctrl-C stops it" in open(f"{name}.log").read() or running[name].poll() is not None, 0.02)
    if "Ctrl-C stops it" not in (said := open(f"{name}.log").read()):
        fail(f"{name} does not come to run: {said[-2000:]}")


def end(name, how):
    process = running.pop(name)
    process.send_signal(how)
    process.wait(PATIENCE)


def sql(name, text):
    return tool("sql", "--cluster", name, "--mode", "csv", text).split()[-1:]


def rows(name):
    """The identifiers and values of all rows, as three numbers."""
    return tuple(map(int, sql(name, "SELECT count(*), sum(id), sum(id * v) FROM t")[0].split(",")))


def digest(table):
    return len(table), sum(table), sum(key * value for key, value in table.items())


def check(name, *allowed):
    """Gives the table that the cluster shows, which is one of `allowed`."""
    found = rows(name)
    for table in allowed:
        if digest(table) == found:
            return dict(table)
    known = [moment for moment, table in moments if digest(table) == found]
    fail(f"{name} has {found}, which it had at {known}, and not one of {[digest(table) for table in allowed]}")


def engine_check(name):
    if ENGINE == "sqlite":
        if sql(name, "PRAGMA integrity_check") != ["ok"]:
            fail(f"integrity_check of {name}")
        return
    host, port = json.loads(tool("status", name, "--json"))["instances"][0]["address"].split(":")
    with open(glob.glob(f"{name}/postgresql/*/secrets/superuser-password")[0]) as file:
        environment = {"PGHOST": host, "PGPORT": port, "PGUSER": "postgres", "PGPASSWORD": file.read().strip()}
    program = shutil.which("pg_amcheck") or max(glob.glob("/usr/lib/postgresql/*/bin/pg_amcheck"), default="pg_amcheck")
    done = subprocess.run(
        [program, "--install-missing", "--heapallindexed", "postgres"],
        env=environment, capture_output=True, text=True, timeout=PATIENCE)
    if done.returncode:
        fail(f"pg_amcheck of {name}: {done.stdout}{done.stderr}")


def commit(table):
    """Adds, changes and deletes rows in one transaction, and notes the moment."""
    first, count = max(table, default=0) + 1, dice.choice([1, 30, 2000])
    changed, deleted = dice.randrange(7), dice.randrange(50)
    sql("shop", f"""BEGIN;
      DELETE FROM t WHERE id % 50 = {deleted};
      UPDATE t SET v = v + 1 WHERE id % 7 = {changed};
      INSERT INTO t WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + count - 1})
        SELECT i, 1, '{"x" * 400}' FROM n;
      COMMIT""")
    for key in list(table):
        if key % 50 == deleted:
            del table[key]
        elif key % 7 == changed:
            table[key] += 1
    table.update((key, 1) for key in range(first, first + count))
    moments.append((datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds"), dict(table)))


def copy(command, option):
    """Restores or clones; the command is killed, and then the copy while it starts or copies."""
    moment, table = dice.choice(moments)
    arguments = [command, "shop", "copy", option, moment, "--backup-to", "none", "--readers", "0"]
    if command in took:
        process = begin(*arguments)
        wait_within(command, process)
        process.kill()
        process.wait(PATIENCE)
    # The directory has either a complete cluster or none, in which case the command can be repeated.
    if not os.path.exists("copy/cluster.json"):
        timed(*arguments)
    launch("copy")
    time.sleep(dice.uniform(0, 0.3 if ENGINE == "sqlite" else 2))
    end("copy", signal.SIGKILL)
    up("copy")
    check("copy", table)
    engine_check("copy")
    end("copy", signal.SIGTERM)
    shutil.rmtree("copy")


def kill_while_archiving(name):
    """A snapshot makes the archiver write the last commits at once."""
    process = begin("snapshot", "shop", name)
    wait_within("snapshot", process)
    end("shop", signal.SIGKILL)
    process.wait(PATIENCE)
    up("shop")


def backtrack(table, is_killed):
    moment, target = dice.choice(moments)
    if not is_killed:
        timed("backtrack", "shop", "--to", moment, "--yes")
        return check("shop", target)
    command = begin("backtrack", "shop", "--to", moment, "--yes")
    wait_within("backtrack", command)
    end("shop", signal.SIGKILL)
    is_done = command.wait(PATIENCE) == 0
    up("shop")
    return check("shop", target) if is_done else check("shop", target, table)


moments, took, hits = [], {}, {}
try:
    up("shop", "--engine", ENGINE)
    sql("shop", "CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT, pad TEXT); CREATE INDEX t_v ON t (v)")
    tool("snapshot", "shop", "first")  # It waits for the first full copy.
    timed("snapshot", "shop", "second")
    table = {}
    for number in range(ROUNDS):
        for _ in range(3):
            commit(table)
        action = ["restore", "kill", "backtrack", "clone", "backtrack, killed"][number % 5]
        print(f"{number + 1} of {ROUNDS}: {action}", flush=True)
        if action == "restore":
            copy("restore", "--to")
        elif action == "clone":
            copy("clone", "--at")
        elif action == "kill":
            kill_while_archiving(f"round-{number}")
            check("shop", table)
        else:
            table = backtrack(table, is_killed=action != "backtrack")
        if action not in ("restore", "clone"):
            engine_check("shop")
    tool("backups", "verify", "shop", "--rehearse")
    for moment, table in dice.sample(moments, min(len(moments), ROUNDS)):
        found = tool("at", "shop", moment, "--mode", "csv", "--", "SELECT count(*), sum(id), sum(id * v) FROM t").split()[-1]
        if tuple(map(int, found.split(","))) != digest(table):
            fail(f"at {moment} there is {found}, and not {digest(table)}")
finally:
    for name in list(running):
        end(name, signal.SIGTERM)
shutil.rmtree(folder)
print("time: kills that met a command under way: " + ", ".join(f"{name} {count}" for name, count in sorted(hits.items())))
print(f"time: {ROUNDS} rounds and {ROUNDS} views of the past on {ENGINE} are right to the row; seed {SEED}")
