#!/usr/bin/env python3
"""local_cache.py BINARY [SCENARIO...]: damages the local caches of real servers, and fills their disk.

It needs root. In a mount namespace of its own, it reports a small memory limit, so that small tables exceed the memory.
"""

import contextlib
import os
import random
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.service import Service
from support.system import family, free_port, run
from support.waiting import PATIENCE, wait_until

NAME, MARK, MIB = "shop", "marked-value-", 1 << 20
ROWS, ROWS_PER_COMMIT = 80_000, 50
# The page cache of a serverless instance does not grow into free memory.
OPTIONS = ("--class", "serverless 0.5-1")
TABLE = "CREATE TABLE t (id int PRIMARY KEY, version int, digest char(32), body varchar(1000))"
POSTGRESQL_ROWS = f"""INSERT INTO t SELECT i, 0, md5(concat(0, b)), b FROM generate_series(1, {ROWS}) i, LATERAL
  (SELECT '{MARK}' || string_agg(md5(random()::text), '') b FROM generate_series(i, i + 25)) s"""
MYSQL_ROWS = f"""INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 399)
  SELECT 400 * a.i + b.i + 1, 0, '', concat('{MARK}', to_base64(random_bytes(620))) FROM n a, n b
  WHERE a.i < {ROWS // 400} ORDER BY 1"""
# A damaged page has a row with a wrong digest, and a stale page has versions that do not add up.
AUDIT = f"""SELECT count(*), sum(CASE WHEN digest = md5(concat(version, body)) THEN 0 ELSE 1 END),
  sum(CASE WHEN id = 1 THEN -{ROWS_PER_COMMIT} * version ELSE version END) FROM t"""


def limit_memory() -> None:
    """Hides the control groups behind files that report 512 MiB, which leaves each instance the smallest caches."""
    for line in Path("/proc/self/mounts").read_text().splitlines():
        _, point, kind, options = line.split()[:4]
        if kind == "cgroup2" or (kind == "cgroup" and "memory" in options.split(",")):
            run("mount", "-t", "tmpfs", "none", point)
            Path(point, "memory.max" if kind == "cgroup2" else "memory.limit_in_bytes").write_text(f"{512 * MIB}\n")


def cache_files(pid: int) -> dict[int, Path]:
    """Returns a descriptor of each cache file that a process has open, by the file's inode."""
    found = {}
    with contextlib.suppress(FileNotFoundError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                if "/local-cache-" in os.readlink(descriptor):
                    found[descriptor.stat().st_ino] = descriptor
    return found


def allocated(pid: int) -> int:
    total = 0
    for file in cache_files(pid).values():
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


class Shop:
    """A running cluster with one table."""

    def __init__(self, work: Workspace, engine: str, *options: str, has_reader: bool = True) -> None:
        self.work, self.port = work, free_port()
        work.up(NAME, "--engine", engine, "--readers", "0", "--metrics", str(self.port), *OPTIONS, *options)
        self.pid = work.running[NAME].pid
        work.sql(NAME, TABLE)
        work.sql(NAME, POSTGRESQL_ROWS if engine == "postgresql" else MYSQL_ROWS)
        if engine != "postgresql":
            work.sql(NAME, "UPDATE t SET digest = md5(concat(version, body))")
        else:
            # A reader keeps the pages that it has replayed or frozen itself, and never reads them from the volume.
            work.sql(NAME, "VACUUM FREEZE t")
            work.sql(NAME, "CHECKPOINT")
        if has_reader:
            work.tool("add-reader", NAME, *OPTIONS)

    def caches(self) -> dict[str, dict[str, Any]]:
        instances = self.work.objects("status", NAME)[0]["instances"]
        return {one["identifier"]: one.get("load", {}).get("localCache", {}) for one in instances}

    def total(self, counter: str) -> int:
        return sum(cache.get(counter, 0) for cache in self.caches().values())

    def audit(self) -> None:
        """Reads every row on every instance, without the help of the kernel's cache of the mounts."""
        for file in Path(NAME).glob("*/*/*/*/data-mount/*/**/*"):
            with contextlib.suppress(OSError):
                if file.is_file() and file.stat().st_size > 16 * MIB:
                    with file.open("rb") as opened:
                        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        for instance in self.caches():
            said = self.work.tool("sql", "--cluster", NAME, "--endpoint", instance, "--mode", "csv", AUDIT)
            contains(said, f"\n{ROWS},0,0\n")

    def warm(self) -> None:
        """Audits until every instance has had further hits."""
        before = self.caches()

        def has_hits() -> bool:
            self.audit()
            return all(now.get("hits", 0) > before[name].get("hits", 0) + 100 for name, now in self.caches().items())

        wait_until("every cache has hits", has_hits, patience=PATIENCE)

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Changes random rows meanwhile, and fails if a commit fails or is missing; row 1 counts the commits."""
        is_over, count = threading.Event(), "SELECT version FROM t WHERE id = 1"

        def write() -> int:
            commits = 0
            while not is_over.wait(0.5):
                ids = ",".join(map(str, [1, *random.sample(range(2, ROWS + 1), ROWS_PER_COMMIT)]))
                change = "digest = md5(concat(version + 1, body)), version = version + 1"
                self.work.sql(NAME, f"UPDATE t SET {change} WHERE id IN ({ids})")
                commits += 1
            return commits

        before = int(self.work.sql(NAME, count))
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                is_over.set()
            equal(before + writer.result(), int(self.work.sql(NAME, count)))

    def contents(self) -> dict[Path, bytes]:
        return {file: file.read_bytes() for file in cache_files(self.pid).values()}

    def damage(self, contents: dict[Path, bytes]) -> None:
        """Replaces the contents of the files, and audits until that has been noticed."""
        errors = self.total("errors")
        for file, data in contents.items():
            with file.open("r+b" if data else "wb") as opened:
                opened.write(data)
        wait_until("the damage is counted", lambda: self.audit() or self.total("errors") > errors, patience=PATIENCE)


def check_reports(shop: Shop) -> None:
    for command in ("status", "top"):
        contains(shop.work.tool(command, NAME), "local cache", "hits/s")
    with urllib.request.urlopen(f"http://127.0.0.1:{shop.port}/metrics", timeout=PATIENCE) as reply:
        lines = reply.read().decode().splitlines()
    for name in ("bytes", "disk_bytes", "hits_total", "errors_total", "bypassed_ratio"):
        values = [float(line.split()[-1]) for line in lines if line.startswith(f"borealis_local_cache_{name}{{")]
        equal(len(values), 2)
        expect(min(values) > 0 or name in ("errors_total", "bypassed_ratio"), f"{name}: {values}")


def check_access(shop: Shop) -> None:
    """Only the writer's server has a file, which is its own and read-only, and its user cannot open any."""
    servers = [pid for pid in family(shop.pid) if Path(f"/proc/{pid}").exists() and pid != shop.pid]
    shared = {inode: file for pid in servers for inode, file in cache_files(pid).items()}
    equal((len(shared), len(cache_files(shop.pid))), (1, 2))
    postmaster = next(pid for pid in servers if cache_files(pid))
    (file,) = cache_files(postmaster).values()
    expect(not file.lstat().st_mode & 0o200, "the server's descriptor is writable")
    owner = Path(f"/proc/{postmaster}").stat()
    directory = os.path.dirname(os.readlink(file))
    for command in [f": >> {file}", f": > {directory}/new", *(f": < {one}" for one in cache_files(shop.pid).values())]:
        user = {"user": owner.st_uid, "group": owner.st_gid, "extra_groups": []}
        done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False, **user)
        contains(done.stderr, "Permission denied")


def postgresql(work: Workspace) -> None:
    shop = Shop(work, "postgresql", "--replication", "single")
    shop.warm()
    with shop.load():
        shop.warm()
        check_reports(shop)
        check_access(shop)
        equal(shop.total("errors"), 0)
        older = shop.contents()
        expect(all(MARK.encode() in data for data in older.values()), "a cache has no row")
        shop.damage({file: random.randbytes(len(data)) for file, data in older.items()})
        shop.warm()
        shop.damage(older)
        shop.warm()
        shop.damage(dict.fromkeys(older, b""))
    work.tool("snapshot", NAME, "before")
    commits = work.sql(NAME, "SELECT version FROM t WHERE id = 1")
    work.tool("failover", NAME)
    with shop.load():
        shop.warm()
    work.tool("backtrack", NAME, "--to", "snapshot:before", "--yes")
    shop.warm()
    equal(work.sql(NAME, "SELECT version FROM t WHERE id = 1"), commits)

    for instance in shop.caches():
        work.tool("modify", NAME, instance, "--class", "serverless 0-1 pause 3s")
    wait_until("the cluster pauses", lambda: work.objects("status", NAME)[0].get("isPaused"), 1)
    wait_until("the space is released", lambda: allocated(shop.pid) == 0, patience=PATIENCE)
    equal(shop.total("diskBytes"), 0)
    equal(work.sql(NAME, AUDIT), f"{ROWS},0,0")


def mysql(work: Workspace) -> None:
    shop = Shop(work, "mysql", "--replication", "single")
    with shop.load():
        shop.warm()
        shop.damage({file: random.randbytes(len(data)) for file, data in shop.contents().items()})


def encrypted(work: Workspace) -> None:
    work.tool("key", "create", "key")
    shop = Shop(work, "postgresql", "--replication", "single", "--key", f"file:{work.path}/key", has_reader=False)
    shop.warm()
    for data in shop.contents().values():
        expect(len(data) > MIB and MARK.encode() not in data, "a cache is empty or has a plain row")
    equal(shop.total("errors"), 0)


def full_disk(work: Workspace) -> None:
    run("truncate", "--size", "8G", "image")
    run("mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1", "image")
    Path(NAME).mkdir()
    run("mount", "-o", "loop,noinit_itable", "image", NAME)
    work.mounts.append(str(work.path / NAME))
    shop = Shop(work, "postgresql", has_reader=False)
    shop.warm()
    with shop.load():
        # The file leaves less than the cache's reserve, but enough for the tables.
        disk, cached = os.statvfs(NAME), allocated(shop.pid)
        expect(cached > 0, "the cache is empty")
        length = (disk.f_bavail - disk.f_blocks // 5) * disk.f_frsize + cached - 384 * MIB
        run("fallocate", "--length", length, f"{NAME}/filler")
        wait_until("the cache is empty", lambda: allocated(shop.pid) == 0, patience=PATIENCE)
        work.sql(NAME, "CREATE TABLE more AS SELECT * FROM t LIMIT 5000")
        shop.audit()
    expect("disk-nearly-full" not in work.run("sh", "-c", f"'{work.binary}' check {NAME}; true").stdout, "a warning")
    Path(NAME, "filler").unlink()
    shop.warm()


def quota(work: Workspace) -> None:
    """The cache gives way to commits before any backup does, under a limit that `df` does not show."""
    run("truncate", "--size", "8G", "image")
    run("mkfs.btrfs", "-q", "image")
    Path(NAME).mkdir()
    run("mount", "-o", "loop", "image", NAME)
    work.mounts.append(str(work.path / NAME))
    shop = Shop(work, "postgresql", "--replication", "single", has_reader=False)
    wait_until("the cache is large", lambda: shop.audit() or allocated(shop.pid) > 40 * MIB, patience=PATIENCE)
    work.tool("backups", "commits", NAME)
    run("btrfs", "quota", "enable", NAME)
    run("btrfs", "quota", "rescan", "-W", NAME)
    run("sync", "--file-system", NAME)
    used = int(work.run("btrfs", "qgroup", "show", "--raw", NAME).stdout.splitlines()[-1].split()[1])
    run("btrfs", "qgroup", "limit", used + MIB, NAME)
    work.sql(NAME, "CREATE TABLE more AS SELECT * FROM t LIMIT 3000")
    work.tool("backups", "commits", NAME)
    wait_until("the cache is empty", lambda: allocated(shop.pid) == 0, patience=PATIENCE)
    expect("givenUpBefore" not in work.backup(NAME), "backups were given up")
    run("btrfs", "qgroup", "limit", "none", NAME)
    shop.audit()


def setting(work: Workspace) -> None:
    place = work.path / "disk"
    contains(work.tool("up", NAME, "--set", f"localCache={place}", code=1), "existing, writable directory")
    expect(not Path(NAME, "cluster.json").exists(), "a refused setting has created a cluster")
    work.up(NAME, "--engine", "postgresql", "--readers", "0", "--set", "localCache=off")
    equal(cache_files(work.running[NAME].pid), {})
    contains(work.tool("set", NAME, f"localCache={place}", code=1), "existing, writable directory")
    place.mkdir()
    work.tool("set", NAME, f"localCache={place},64MiB")
    work.stop(NAME)
    work.up(NAME)
    (file,) = cache_files(work.running[NAME].pid).values()
    equal(os.path.dirname(os.readlink(file)), str(place))
    work.stop(NAME)
    work.tool("restore", NAME, "restored")
    expect("localCache" not in Path("restored/cluster.json").read_text(), "a restore has taken the setting")

    # The loss of the disk does not keep the cluster from starting.
    place.rmdir()
    work.up(NAME)
    work.tool("add-reader", NAME)
    equal(work.log(NAME).count("without a local cache"), 1)
    work.tool("set", NAME, "localCache=auto")
    expect("localCache" not in Path(NAME, "cluster.json").read_text(), "the default is stored")


def service(work: Workspace) -> None:
    """Two clusters, each of which could fill the budget, come to share it."""
    budget = 32 * MIB
    with Service(work.binary, "--replication", "single", "--local-cache", f"{work.path},32MiB") as api:
        sizes = {"ServerlessV2ScalingConfiguration": {"MinCapacity": 0.5, "MaxCapacity": 1}}
        logins = [api.create(name, Port=free_port(), **sizes) for name in ("one", "two")]
        pids = [pid for pid, arguments in api.processes().items() if "up" in arguments]
        equal([os.path.dirname(os.readlink(*cache_files(pid).values())) for pid in pids], [str(work.path)] * 2)
        for login in logins:
            login.sql(f"{TABLE}; {POSTGRESQL_ROWS}")

        def have_equal_shares() -> bool:
            for login in logins:
                equal(login.sql("SELECT count(*) FROM t"), str(ROWS))
            return all(0.4 * budget <= allocated(pid) <= 0.55 * budget for pid in pids)

        wait_until("the caches have equal shares", have_equal_shares, patience=PATIENCE)
        for _ in range(5):
            wait_until("they keep their shares", have_equal_shares, patience=PATIENCE)


if __name__ == "__main__":
    if "BOREALIS_HAS_NAMESPACE" not in os.environ:
        os.execvpe("unshare", ["unshare", "--mount", *sys.argv], os.environ | {"BOREALIS_HAS_NAMESPACE": "1"})
    limit_memory()
    run_scenarios(postgresql, mysql, encrypted, full_disk, quota, setting, service, setup=Workspace)
