#!/usr/bin/env python3
"""memory.py BOREALIS MIB...: measures the memory that one UPDATE of a whole SQLite table takes, for tables of MIB MiB.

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


def sql(statement):
    command = [tool, "sql", "--cluster", cluster, "--mode", "list", ".headers off", statement]
    done = subprocess.run(command, capture_output=True, text=True, timeout=3600)
    if done.returncode != 0:
        sys.exit(f"{statement}: {done.stderr}")
    return done.stdout.strip()


def mebibytes(process, field):
    return int(re.search(field + r":\s+(\d+)", open(f"/proc/{process.pid}/status").read())[1]) // 1024


def main():
    address = re.search(r"listens on (\S+)", start("node", work + "/node", "--listen", "127.0.0.1:0", "--zone", "a")[1])[1]
    options = ["--nodes", address, "--replication", "single", "--readers", "0", "--backup-to", "none"]
    server, rows, gains = start("up", cluster, *options)[0], 0, []
    sql("CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER, v TEXT)")
    for size in sorted(sizes):
        sql(
            f"WITH RECURSIVE n(i) AS (SELECT {rows + 1} UNION ALL SELECT i + 1 FROM n WHERE i < {size * 1024}) "
            "INSERT INTO t SELECT i, 0, printf('%.990c', 'x') FROM n"
        )
        rows = size * 1024
        # A new process has no freed memory of the load that the UPDATE could take unseen.
        server.terminate()
        server.wait()
        server = start("up", cluster)[0]
        total = int(sql("SELECT sum(k) FROM t"))
        before = mebibytes(server, "VmRSS")
        sql("UPDATE t SET k = k + 1, v = upper(v)")
        if int(sql("SELECT sum(k) FROM t")) != total + rows:
            sys.exit("the UPDATE is not whole")
        gains.append(mebibytes(server, "VmHWM") - before)
        print(f"{size} MiB: {before} MiB before, {gains[-1]} MiB more at the peak", flush=True)
    print(f"an UPDATE of up to {max(sizes)} MiB takes {max(gains)} MiB at most")
    return max(gains) > 100


try:
    sys.exit(main())
finally:
    for process in running:
        process.kill()
        process.wait()
    shutil.rmtree(work)
