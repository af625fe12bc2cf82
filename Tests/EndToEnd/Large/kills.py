#!/usr/bin/env python3
"""kills.py BOREALIS MIB ROUNDS [SEED]: kills a SQLite cluster in the middle of large UPDATEs of a table of MIB MiB.

Rounds change every row, or a fifth of the pages, in turn. After each `kill -9` the cluster is started again: all of the
UPDATE is there or nothing, what was acknowledged is there, and `integrity_check` is clean. Exit code 1 where not.
"""
import os, random, shutil, subprocess, sys, tempfile, time

tool, mebibytes, rounds = os.path.abspath(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])
chance = random.Random(int(sys.argv[4]) if len(sys.argv) > 4 else 1)
work = tempfile.mkdtemp(prefix="borealis-kills-")
cluster, rows = work + "/cluster", mebibytes * 1024
# What each kind of round runs, and how many rows it changes.
updates = [("UPDATE t SET k = k + 1", rows), ("UPDATE t SET k = k + 1 WHERE id % 40 = 0", rows // 40)]
server = None


def up():
    global server
    with open(work + "/up.log", "w+") as log:
        server = subprocess.Popen([tool, "up", cluster, "--backup-to", "none"], stdout=log, stderr=log)
        while "Ctrl-C stops it" not in open(log.name).read():
            if server.poll() is not None:
                sys.exit("the cluster did not start:\n" + open(log.name).read())
            time.sleep(0.05)


def begin(statement):
    command = [tool, "sql", "--cluster", cluster, "--mode", "list", ".headers off", statement]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def sql(statement):
    client = begin(statement)
    out, errors = client.communicate(timeout=3600)
    if client.returncode != 0:
        sys.exit(f"{statement}: {errors}")
    return out.strip()


def main():
    up()
    sql(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER, v TEXT); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL "
        f"SELECT i + 1 FROM n WHERE i < {rows}) INSERT INTO t SELECT i, 1000, printf('%.990c', 'x') FROM n"
    )
    total, seconds, committed = 1000 * rows, [], 0
    for statement, changed in updates:
        start = time.monotonic()
        sql(statement)
        seconds.append(time.monotonic() - start)
        total += changed
    for number in range(rounds):
        statement, changed = updates[number % 2]
        client = begin(statement)
        # The first part of the time goes into the temporary file, and a kill there tries little.
        delay = seconds[number % 2] * chance.uniform(0.3, 1.15)
        time.sleep(delay)
        server.kill()
        server.wait()
        client.communicate(timeout=600)
        up()
        found, check = sql("SELECT sum(k) FROM t; PRAGMA integrity_check").split("\n", 1)
        allowed = [total + changed] if client.returncode == 0 else [total, total + changed]
        if int(found) not in allowed or check != "ok":
            sys.exit(f"round {number + 1}: the sum is {found}, not one of {allowed}; integrity_check: {check}")
        committed += int(found) != total
        print(f"round {number + 1}: killed after {delay:.1f} s, {'all' if int(found) != total else 'nothing'}", flush=True)
        total = int(found)
    print(f"{rounds} kills in UPDATEs of {mebibytes} MiB: {committed} whole, {rounds - committed} not there")


try:
    main()
except BaseException:
    print("the cluster is kept in", cluster, file=sys.stderr)
    work = None
    raise
finally:
    if server:
        server.kill()
        server.wait()
    if work:
        shutil.rmtree(work)
