#!/usr/bin/env python3
"""Flips a bit in a backup, adds a second fault or an operation, and checks the reports and the data.

The scenarios with a service always use PostgreSQL, because the service has no SQLite.
"""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config

sys.dont_write_bytecode = True
from support.checks import contains, equal, expect
from support.credentials import NO_ACCOUNT, REGION
from support.directory import Workspace
from support.login import DATABASE, POSTGRESQL
from support.object_store import object_store
from support.service import SMALL, Service, open_copy, refused, restore_snapshot, take_snapshot
from support.system import free_port
from support.waiting import TIMEOUT, wait_until

DIGESTS = {
    "sqlite": "SELECT count(*) || '-' || sum(g) || '-' || sum(id * unicode(hex(substr(b, 500, 1)))) FROM a",
    "postgresql": "SELECT count(*) || '-' || sum(g) || '-' || sum(hashtext(b)) FROM a",
}
SNAPSHOTS = "DBClusterSnapshots"
SHOP = {"DBClusterIdentifier": "shop"}


class Destination:
    """The objects of a directory, or of MinIO's bucket if `s3` has the environment of its clients."""

    def __init__(self, folder: Path, s3: dict[str, str]) -> None:
        self.folder, self.environment = folder, s3
        self.address = "s3://backups/damage" if s3 else str(folder)
        self.bucket: Any = None
        if s3:
            session = boto3.Session(s3["AWS_ACCESS_KEY_ID"], s3["AWS_SECRET_ACCESS_KEY"], region_name=REGION)
            store = session.resource("s3", endpoint_url=s3["AWS_ENDPOINT_URL"], config=Config(proxies={}))
            self.bucket = store.Bucket("backups")

    def names(self, *kinds: str) -> list[str]:
        """The objects in the folders `kinds` of any history, the largest first."""
        if self.bucket:
            sizes = {one.key: one.size for one in self.bucket.objects.all()}
        else:
            paths = [path for kind in kinds for path in self.folder.glob(f"**/{kind}/**/*") if path.is_file()]
            sizes = {str(path): path.stat().st_size for path in paths}
        return sorted((name for name in sizes if any(f"/{kind}/" in name for kind in kinds)), key=lambda n: -sizes[n])

    def read(self, name: str) -> bytes:
        return self.bucket.Object(name).get()["Body"].read() if self.bucket else Path(name).read_bytes()

    def write(self, name: str, data: bytes) -> None:
        if self.bucket:
            self.bucket.put_object(Key=name, Body=data)
        else:
            Path(name).write_bytes(data)

    def delete(self, *names: str) -> None:
        for name in names:
            if self.bucket:
                self.bucket.Object(name).delete()
            else:
                Path(name).unlink(missing_ok=True)

    def flip(self, name: str) -> None:
        data = bytearray(self.read(name))
        data[len(data) // 2] ^= 1
        self.write(name, bytes(data))

    def make_scrub_overdue(self) -> None:
        (name,) = self.names("verified")
        self.write(f"{name[:-16]}{time.time_ns() - 8 * 86_400 * 10**9:016x}", self.read(name))
        self.delete(name)


class Trial:
    """A cluster whose snapshot needs a part with a flipped bit, which nothing has noticed yet."""

    def __init__(self, work: Workspace, backup: Destination, options: argparse.Namespace) -> None:
        self.work, self.backup, self.options = work, backup, options
        self.engine, self.directory = options.engine, "db"
        self.digest = self.part = ""
        self.expired: list[str] = []
        self.key = ["--key", f"file:{work.path}/key"] if options.encrypted else []
        if self.key:
            work.tool("key", "create", f"{work.path}/key")

    def load_statements(self) -> Iterator[str]:
        is_sqlite = self.engine == "sqlite"
        yield f"CREATE TABLE a (id INTEGER PRIMARY KEY, g INT, b {'BLOB' if is_sqlite else 'text'})"
        text = "(SELECT string_agg(md5(random()::text || i || j), '') FROM generate_series(1, 31) j)"
        numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)"
        for first in range(0, self.options.megabytes * 1000, 5000):
            yield f"{numbers} INSERT INTO a SELECT {first} + i, 2, {'randomblob(1000)' if is_sqlite else text} FROM n"
        if not is_sqlite:
            yield from ("VACUUM FREEZE ANALYZE", "CHECKPOINT")

    def write_bases(self) -> None:
        """Writes a full base backup, and an incremental one that shares its parts."""
        self.work.tool("backups", "commits", self.directory)
        self.expired = self.backup.names("base", "pages")
        self.work.tool("backups", "base", self.directory, "--full")
        self.work.tool("backups", "base", self.directory)

    def attempt(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command, environment = [self.work.binary, *arguments], self.work.environment
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    def damage(self, point: str, *options: str) -> None:
        """Flips a bit in a page of the table; the cluster must be stopped."""
        # Until the first base backup expires, it and the log have a second copy of every page.
        self.backup.delete(*self.expired)
        equal(self.work.at(self.directory, point, DIGESTS[self.engine], *options), self.digest)
        for part in self.backup.names("pages"):
            self.backup.flip(part)
            done = self.attempt("at", self.directory, point, *options, "--", DIGESTS[self.engine])
            records = self.backup.names("damaged")
            self.backup.delete(*records)
            # A page that the server needs in order to start is not one of the table.
            if done.returncode and "could not start" not in done.stderr:
                expect(records, f"the reader has not recorded the damage:\n{done.stderr}")
                self.part = part
                return
            self.backup.flip(part)
        expect(False, "the table needs no part of a base backup")

    def prepare(self) -> None:
        """Leaves the cluster `db` stopped, with the snapshot `before`."""
        options = ["--engine", self.engine, "--readers", "0", *SMALL, "--backup-to", self.backup.address, *self.key]
        self.work.up("db", *options, *([] if self.engine == "sqlite" else ["--port", str(free_port())]))
        for statement in self.load_statements():
            self.work.sql("db", statement)
        self.digest = self.rows()
        self.write_bases()
        self.work.tool("snapshot", "db", "before")
        self.work.stop("db")
        self.damage("snapshot:before")

    def rows(self, point: str = "") -> str:
        query = DIGESTS[self.engine]
        return self.work.at("db", point, query) if point else self.work.sql("db", query)

    def overwrite(self) -> str:
        self.work.sql("db", "UPDATE a SET g = 3")
        if self.engine != "sqlite":
            self.work.sql("db", "CHECKPOINT")
        return self.rows()

    def check(self) -> str:
        return self.attempt("check", "db", "--min-free", "0%").stdout

    def crash(self) -> None:
        self.work.stop("db", signal.SIGKILL)
        self.work.tool("down", "db")
        self.work.up("db")

    def start(self, service: Service) -> None:
        service.environment |= NO_ACCOUNT | self.backup.environment
        service.start()

    @contextlib.contextmanager
    def service(self) -> Iterator[Service]:
        """Runs a service with the loaded cluster `shop`."""
        service = Service(self.work.binary, *SMALL, "--backup-to", self.backup.address, *self.key)
        service.environment |= NO_ACCOUNT | self.backup.environment
        with service:
            shop = service.create("shop", StorageEncrypted=bool(self.key))
            self.engine, self.directory = "postgresql", str(service.cluster_directories()[0])
            for statement in self.load_statements():
                self.work.tool("sql", "--cluster", self.directory, "--database", DATABASE, statement)
            self.work.tool("sql", "--cluster", self.directory, "--database", DATABASE, "GRANT SELECT ON a TO PUBLIC")
            self.digest = shop.sql(DIGESTS[self.engine])
            self.write_bases()
            yield service


def backtrack(trial: Trial) -> None:
    """A backtrack that needs the damaged page is refused, and even the loss of the whole part harms no current data."""
    trial.prepare()
    trial.work.up("db")
    changed = trial.overwrite()
    contains(trial.work.tool("backtrack", "db", "--to", "snapshot:before", "--yes", code=1), "nothing was changed")
    equal(trial.rows(), changed)
    trial.backup.delete(trial.part)
    trial.crash()
    equal((trial.rows(), trial.rows("latest")), (changed, changed))


def scrub(trial: Trial) -> None:
    """An idle cluster finds and repairs the part, so that its snapshot survives the loss of the volume."""
    trial.prepare()
    trial.backup.make_scrub_overdue()
    contains(trial.check(), "cluster-not-running", "backup-scrub-overdue")
    trial.work.up("db")
    wait_until("the backup is scrubbed and repaired", lambda: trial.check().startswith("OK"))
    trial.work.stop("db")
    shutil.rmtree("db")
    key = ["--source-key", trial.key[1]] if trial.key else []
    equal(trial.work.at(trial.backup.address, "snapshot:before", DIGESTS[trial.engine], *key), trial.digest)


def period(trial: Trial) -> None:
    """With a longer period, a scrub is neither due nor overdue. A shorter one applies without a restart."""
    trial.prepare()
    trial.backup.make_scrub_overdue()
    verified = trial.backup.names("verified")
    trial.work.tool("set", "db", "backupScrubDays=30d")
    expect("backup-scrub-overdue" not in trial.check(), trial.check())
    trial.work.up("db")
    wait_until("the cluster is healthy", lambda: trial.check().startswith("OK"))
    trial.work.tool("backups", "base", "db")
    equal((trial.backup.names("verified"), trial.backup.names("damaged")), (verified, []))
    contains(trial.work.tool("set", "db", "backupScrubDays=0", code=1), "1 to 365")
    contains(trial.work.tool("set", "db", "backupScrubDays=3"), "backupScrubDays is applied")
    wait_until("the backup is scrubbed", lambda: verified[0] not in trial.backup.names("verified"))
    wait_until("the backup is repaired", lambda: trial.check().startswith("OK"))
    equal(trial.rows("snapshot:before"), trial.digest)


def repair(trial: Trial) -> None:
    """One command repairs the snapshot, after which a backtrack to it undoes a mistake."""
    trial.prepare()
    trial.work.up("db")
    contains(trial.work.tool("backups", "repair", "db"), "is intact")
    trial.overwrite()
    trial.work.tool("backtrack", "db", "--to", "snapshot:before", "--yes")
    trial.crash()
    equal(trial.rows(), trial.digest)


def remembered(trial: Trial) -> None:
    """Damage that cannot be repaired stays reported after a crash and after a stop."""
    trial.prepare()
    work, reports = trial.work, ("snapshot 'before' cannot be restored", "the time from", Path(trial.part).name)
    work.up("db")
    changed = trial.overwrite()
    contains(work.tool("backups", "verify", "db", code=1), "borealis backups repair db")
    contains(work.tool("backups", "repair", "db", code=1), "before cannot be restored", "Keep the damaged objects")
    trial.crash()
    equal(trial.rows("latest"), changed)
    for output in (trial.check(), work.tool("status", "db"), work.tool("backups", "db")):
        contains(output, *reports)
    work.stop("db")
    contains(trial.check(), *reports)
    contains(work.tool("restore", "db", "new", "--to", "snapshot:before", code=1), "cannot be restored")


def replace(trial: Trial) -> None:
    """A healthy cluster is not replaced with a damaged copy."""
    trial.prepare()
    contains(trial.work.tool("restore", "db", "new", "--replace", code=1), "cannot be restored")
    trial.work.up("db")
    trial.work.tool("backups", "repair", "db")
    trial.work.stop("db")
    trial.work.tool("restore", "db", "new", "--replace")
    trial.work.up("new")
    equal(trial.work.sql("new", DIGESTS[trial.engine]), trial.digest)


def stopped_in_service(trial: Trial) -> None:
    """The service finds the damage of a stopped cluster and remembers it, and the cluster's start repairs it."""
    with trial.service() as service:

        def wait_for(status: str) -> None:
            describe = service.rds.describe_db_cluster_snapshots
            wait_until(f"the snapshot is {status}", lambda: describe()["DBClusterSnapshots"][0]["Status"] == status)

        take_snapshot(service, "shop", "before")
        service.rds.stop_db_cluster(**SHOP)
        service.wait("shop", "stopped")
        service.stop()
        trial.damage("latest", "--database", DATABASE)
        trial.backup.make_scrub_overdue()
        for _ in range(2):
            service.stop(signal.SIGKILL)
            trial.start(service)
            wait_for("incompatible-restore")
        cluster = service.cluster("shop")
        contains(str(cluster["StatusInfos"]), "snapshot 'before'", "the time from")
        expect("LatestRestorableTime" not in cluster, f"a damaged time is shown as restorable: {cluster}")
        contains(str(service.events()), "Snapshot before cannot be restored", "The backup is damaged")
        arguments = {"DBClusterIdentifier": "new", "SnapshotIdentifier": "before", "Engine": POSTGRESQL}
        refused("InvalidDBClusterSnapshotStateFault", service.rds.restore_db_cluster_from_snapshot, **arguments)
        service.rds.start_db_cluster(**SHOP)
        service.wait("shop")
        wait_for("available")
        service.delete("shop")
        equal(restore_snapshot(service, "before", "new").sql(DIGESTS[trial.engine]), trial.digest)


def vanished_in_service(trial: Trial) -> None:
    """The service puts back the entry of a snapshot, but not of one that release 0.6.0 has deleted."""
    with trial.service() as service:
        for name in ("kept", "deleted"):
            take_snapshot(service, "shop", name)
        (kept,) = (name for name in trial.backup.names("snapshots") if "/kept-" in name)
        (receipt,) = (name for name in trial.backup.names("receipts") if "/deleted-" in name)
        contents = trial.backup.read(receipt)
        service.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="deleted")
        wait_until("the snapshot is deleted", lambda: len(service.rds.describe_db_cluster_snapshots()[SNAPSHOTS]) == 1)
        trial.backup.write(receipt, contents)
        trial.backup.delete(kept)
        wait_until("the loss is reported", lambda: "snapshot kept had vanished" in str(service.events()))
        wait_until("the receipt is removed", lambda: receipt not in trial.backup.names("receipts"))
        equal(trial.backup.names("snapshots"), [kept])


def period_in_service(trial: Trial) -> None:
    """The snapshot of a deleted cluster keeps the cluster's period, until a tag of its own replaces that."""
    with trial.service() as service:

        def tag(resource: str, days: str) -> None:
            tags = [{"Key": "borealis:setting:backupScrubDays", "Value": days}]
            service.rds.add_tags_to_resource(ResourceName=resource, Tags=tags)

        tag(service.cluster("shop")["DBClusterArn"], "30")
        service.wait("shop")
        contains(trial.work.tool("status", trial.directory, "--json").replace(" ", ""), '"scrubDays":30')
        service.delete("shop", FinalDBSnapshotIdentifier="last")
        service.stop()
        trial.backup.make_scrub_overdue()
        verified = trial.backup.names("verified")
        trial.start(service)
        # The service examines its backups every ten seconds.
        time.sleep(25)
        equal(trial.backup.names("verified"), verified)
        snapshot = service.rds.describe_db_cluster_snapshots()["DBClusterSnapshots"][0]["DBClusterSnapshotArn"]
        contains(refused("InvalidParameterValue", tag, resource=snapshot, days="never"), "1 to 365")
        tag(snapshot, "7d")
        wait_until("the backup is scrubbed", lambda: verified[0] not in trial.backup.names("verified"))


def final_snapshot(trial: Trial) -> None:
    """A cluster is not deleted if its final snapshot would be damaged."""
    with trial.service() as service:
        service.rds.delete_db_instance(DBInstanceIdentifier="shop-1")
        wait_until("the cluster has stopped", lambda: not service.members("shop") and not service.processes())
        trial.damage("latest", "--database", DATABASE)
        service.rds.delete_db_cluster(**SHOP, FinalDBSnapshotIdentifier="first")
        wait_until("the deletion is cancelled", lambda: "was not deleted" in str(service.events()))
        open_copy(service, "shop")
        trial.work.tool("backups", "repair", trial.directory)
        service.delete("shop", FinalDBSnapshotIdentifier="second")
        equal(restore_snapshot(service, "second", "new").sql(DIGESTS[trial.engine]), trial.digest)


def main() -> None:
    usual = (backtrack, scrub, period, repair, remembered, replace)
    in_service = (stopped_in_service, vanished_in_service, period_in_service, final_snapshot)
    known = {one.__name__: one for one in (*usual, *in_service)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.realpath)
    parser.add_argument("scenarios", nargs="*", help=f"{', '.join(known)}; by default, those without a service")
    parser.add_argument("--engine", choices=sorted(DIGESTS), default="sqlite")
    parser.add_argument("--encrypted", action="store_true")
    parser.add_argument("--s3", action="store_true", help="back up to MinIO")
    parser.add_argument("--megabytes", type=int, default=25, help="the size of the table, at least 25")
    options = parser.parse_intermixed_args()
    if unknown := set(options.scenarios) - set(known):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")
    # The runner stops a part with SIGTERM, and the clusters must then be stopped too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    for scenario in [known[name] for name in options.scenarios] or usual:
        began = time.monotonic()
        with Workspace(options.binary) as work, contextlib.ExitStack() as stack:
            s3 = stack.enter_context(object_store(work.path / "minio", free_port())) if options.s3 else {}
            work.environment |= NO_ACCOUNT | s3
            scenario(Trial(work, Destination(work.path / "place", s3), options))
            # The clusters stop before MinIO does.
            for name in list(work.running):
                work.stop(name)
        print(f"ok {scenario.__name__} ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
