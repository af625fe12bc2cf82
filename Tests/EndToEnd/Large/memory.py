#!/usr/bin/env python3
"""memory.py BOREALIS MIB...: measures the memory of a SQLite transaction that changes every row of MIB MiB.

The rows lie in one database, and then in eleven, which is as many as SQLite lets a connection have.

The storage node runs in a process of its own, and the caches are filled before, so that what the cluster's process
gains is the transaction's. Exit code 1 where that is more than 100 MiB.
"""
import os, re, shutil, subprocess, sys, tempfile, time

tool, sizes = os.path.abspath(sys.argv[1]), [int(size) for size in sys.argv[2:]]
work = tempfile.mkdtemp(prefix="borealis-memory-")
cluster, running = work + "/cluster", []


def start(*arguments):
    """Starts a command that runs until it is stopped; gives its process and what it has said."""
    with open(f"{work}/{arguments[0]}.log", "w") as log:
        running.append(subprocess.Popen([tool, *arguments], stdout=log, stderr=log))
    while "Ctrl-C stops it" not in (said := open(log.name).read()):
        if running[-1].poll() is not None:
            sys.exit(f"{arguments[0]} did not start:\n{said}")
        time.sleep(0.05)
    return running[-1], said


def sql(databases, *statements):
    """Runs statements on one connection that has the databases; gives the numbers that they print."""
    attached = [f"ATTACH '/{name}.db' AS {name}" for name in databases if name != "main"]
    command = [tool, "sql", "--cluster", cluster, "--mode", "list", ".headers off", *attached, *statements]
    done = subprocess.run(command, capture_output=True, text=True, timeout=3600)
    if done.returncode != 0:
        sys.exit(f"{statements[0]}: {done.stderr}")
    return [int(word) for word in done.stdout.split()]


def mebibytes(process, field):
    return int(re.search(field + r":\s+(\d+)", open(f"/proc/{process.pid}/status").read())[1]) // 1024


def measure(table, databases):
    """Gives the MiB that the transaction adds to the peak, for each size."""
    rows, gains = 0, []
    tables = [f"{name}.{table}" for name in databases]
    sql(databases, *[f"CREATE TABLE {one} (id INTEGER PRIMARY KEY, k INTEGER, v TEXT)" for one in tables])
    sums = [f"SELECT sum(k) FROM {one}" for one in tables]
    for size in sorted(sizes):
        last = size * 1024 // len(tables)
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {rows + 1} UNION ALL SELECT i + 1 FROM n WHERE i < {last})"
        sql(databases, *[f"{numbers} INSERT INTO {one} SELECT i, 0, printf('%.990c', 'x') FROM n" for one in tables])
        rows = last
        # A new process has no freed memory of the load that the UPDATE could take unseen.
        running[-1].terminate()
        running[-1].wait()
        server = start("up", cluster)[0]
        totals = sql(databases, *sums)
        before = mebibytes(server, "VmRSS")
        sql(databases, "BEGIN", *[f"UPDATE {one} SET k = k + 1, v = upper(v)" for one in tables], "COMMIT")
        if sql(databases, *sums) != [total + rows for total in totals]:
            sys.exit("the transaction is not whole")
        gains.append(mebibytes(server, "VmHWM") - before)
        print(f"{size} MiB in {len(tables)}: {before} MiB before, {gains[-1]} MiB more at the peak", flush=True)
    return gains


def main():
    address = re.search(r"listens on (\S+)", start("node", work + "/node", "--listen", "127.0.0.1:0", "--zone", "a")[1])[1]
    start("up", cluster, "--nodes", address, "--replication", "single", "--readers", "0", "--backup-to", "none")
    one, many = max(measure("t", ["main"])), max(measure("u", ["main"] + [f"d{i}" for i in range(10)]))
    print(f"a transaction of up to {max(sizes)} MiB takes {one} MiB at most, and {many} MiB over eleven databases")
    return max(one, many) > 100


try:
    sys.exit(main())
finally:
    for process in running:
        process.kill()
        process.wait()
    shutil.rmtree(work)
