#!/usr/bin/env python3
"""commands.py BINARY [CASE...]: tests the backup commands on backups that are incomplete or have moved."""

import datetime
import re
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.waiting import wait_until

SMALL = ("--replication", "single", "--readers", "0")
ROWS = "SELECT count(*) FROM t"


def shop(work: Workspace, name: str, *options: str) -> None:
    work.up(name, *SMALL, *options)
    work.sql(name, "CREATE TABLE t (v); INSERT INTO t VALUES (randomblob(300000))")
    work.tool("snapshot", name, "First")


def add_row(work: Workspace, name: str) -> None:
    """Commits a row, and waits until it is in the backup."""
    work.sql(name, "INSERT INTO t VALUES (1)")
    work.tool("backups", "commits", name)


def suggested(error: str) -> str:
    match = re.search(r"lsn:\d+", error)
    expect(match, f"no point to restore is named in:\n{error}")
    return match[0] if match else ""


def gaps(work: Workspace) -> None:
    """`latest` never selects a commit before missing log."""
    shop(work, "a", "--backup-to", "place")
    add_row(work, "a")
    add_row(work, "a")
    work.stop("a")
    now = datetime.datetime.now(datetime.timezone.utc).isoformat()
    expect(work.at("a", now, ROWS) == "3", "a time after the stop does not select the last commit")
    # The last file is missed because of the checkpoint, and the one before it because of the later log.
    for index in (-1, -2):
        shutil.copytree("place", "damaged")
        sorted(Path("damaged").glob("*/log/*"))[index].unlink()
        for command in (("restore", "damaged", "r"), ("clone", "damaged", "r"), ("snapshot", "damaged", "s")):
            contains(work.tool(*command, code=1), "has a gap after")
        error = work.tool("at", "damaged", "latest", "--", ROWS, code=1)
        expect(work.at("damaged", suggested(error), ROWS) in ("1", "2", "3"), "the suggested point is not restored")
        work.tool("backups", "verify", "damaged", code=1)
        shutil.rmtree("damaged")
    work.up("a")
    work.sql("a", "INSERT INTO t VALUES (1)")
    work.stop("a", signal.SIGKILL)
    work.tool("down", "a")
    contains(work.tool("restore", "a", "r", code=1), "did not stop gracefully", "lsn:")
    expect(work.sql("a", ROWS) == "4" == work.at("a", "latest", ROWS), "a restart does not complete the backup")


def namesakes(work: Workspace) -> None:
    """Two backups of one name are listed, and a directory means its own."""
    shop(work, "a", "--backup-to", "place")
    add_row(work, "a")
    work.stop("a")
    shop(work, "b", "--backup-to", "place")
    work.stop("b")
    contains(work.log("b"), "already contains a backup of a cluster named 'demo'")
    expect(work.tool("backups", "place").count("restorable") == 2, "not all backups are listed")
    contains(work.tool("restore", "place", "r", code=1), "--backup", "last commit at")
    contains(work.tool("backups", ".", code=1), f"there are backups in {work.path}/place")
    expect([work.at(name, "latest", ROWS) for name in "ab"] == ["2", "1"], "a directory selects another backup")


def clones(work: Workspace) -> None:
    """A clone survives the move or the loss of its source."""
    shop(work, "parent")
    work.tool("clone", "parent", "near", *SMALL, "--at", "snapshot:First")
    work.tool("clone", "parent", "far", *SMALL, "--backup-to", "place")
    work.up("far")
    add_row(work, "far")
    wait_until("the backup is self-contained", lambda: "dependsOn" not in work.backup("far"))
    for name in ("far", "parent"):
        work.stop(name)
    Path("parent").rename("moved")
    contains(work.tool("backups", "place"), "self-contained")
    work.tool("backups", "verify", "place", "--rehearse")
    expect(work.at("place", "latest", ROWS) == "2" == work.sql("far", ROWS), "the clone needs its source")

    # Release 0.6.0 has left a clone no objects of its source.
    shutil.rmtree("near/backup/sources")
    contains(work.tool("up", "near", code=1), "--backup-source")
    work.up("near", "--backup-source", "moved")
    add_row(work, "near")
    wait_until("the source is kept", lambda: "dependsOn" not in work.backup("near"))
    expect(work.at("near/backup", "latest", ROWS) == "2", "the kept source is not found")
    work.tool("detach", "near", "--no-wait")
    work.stop("near", signal.SIGKILL)
    work.up("near")
    work.tool("detach", "near")
    work.stop("near")
    shutil.rmtree("moved")
    expect(work.at("near", "latest", "SELECT sum(length(v)) FROM t") == "300001", "the backup needs its source")
    expect(work.sql("near", "PRAGMA integrity_check") == "ok", "the detached clone is damaged")


def orphans(work: Workspace) -> None:
    """Clones and restores, with their own rows and snapshots, survive the deletion of their source's directory."""
    key = f"file:{work.path}/key"
    work.tool("key", "create", f"{work.path}/key")
    shop(work, "parent", "--key", key)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other_disk:
        for command, name in (("clone", "running"), ("clone", f"{other_disk}/copied"), ("restore", "unstarted")):
            work.tool(command, "parent", name, *SMALL)
        work.up("running")
        add_row(work, "running")
        work.tool("snapshot", "running", "keep")
        work.stop("parent")
        shutil.rmtree("parent")
        size = "SELECT sum(length(hex(v))) FROM t"
        for name, wanted in (("running", "600002"), (f"{other_disk}/copied", "600000"), ("unstarted", "600000")):
            equal(work.sql(name, size), wanted)
    contains(work.tool("backups", "verify", "running"), "intact")
    work.stop("running")
    work.tool("restore", "running/backup", "again", "--to", "snapshot:keep", "--key", key, *SMALL)
    shutil.rmtree("running")
    equal(work.sql("again", size), "600002")
    expect(not Path("parent").exists(), "the source's directory was created again")


def vanished(work: Workspace) -> None:
    """A snapshot whose entry vanishes is reported, can still be read, and is repaired."""
    shop(work, "a")
    add_row(work, "a")
    (entry,) = Path("a/backup").glob("*/snapshots/first")
    entry.unlink()
    message = "the entry of snapshot 'first' has vanished"
    contains(work.tool("backups", "verify", "a", code=1), message)
    contains(work.tool("check", "a", code=2), "backup-damaged", message)
    work.stop("a")
    contains(work.tool("check", "a", code=2), message)
    equal(work.at("a", "snapshot:first", ROWS), "1")
    work.up("a")
    contains(work.tool("backups", "repair", "a"), "was written again", "is intact")
    entry.unlink()
    work.tool("snapshot", "delete", "a", "first")
    contains(work.tool("backups", "verify", "a"), "intact")


def interrupted(work: Workspace) -> None:
    """An interrupted restore is no cluster, and can be repeated."""
    shop(work, "a")
    work.stop("a")
    work.tool("restore", "a", "r")
    # This is the state just before cluster.json is moved into place.
    moved = [path.name for path in Path("r").iterdir() if path.name != "cluster.json"]
    Path("r/restore.incomplete").mkdir()
    Path("r/cluster.json").rename("r/restore.incomplete/cluster.json")
    Path("r/restore.incomplete/.moved").write_text("\n".join(moved))
    Path("r/restore.incomplete/.hold").write_text(work.objects("backups", "a")[0]["holds"][0]["name"])
    contains(work.tool("up", "r", code=1), "unfinished restore")
    Path("r/notes").write_text("mine")
    contains(work.tool("restore", "a", "r", code=1), "is not empty")
    Path("r/notes").unlink()
    work.tool("restore", "a", "r", "--to", "snapshot:first", "--name", "copy", "--readers", "2")
    expect(len(work.objects("backups", "a")[0]["holds"]) == 1, "the first attempt's hold remains")
    contains(work.tool("restore", "a", "r", code=1), "is not empty")
    expect(work.sql("r", ROWS) == "1", "the repeated restore lacks rows")


def mistake(work: Workspace) -> None:
    """The list of commits leads to the state before a large update."""
    shop(work, "a")
    add_row(work, "a")
    work.sql("a", "UPDATE t SET v = randomblob(500000)")
    add_row(work, "a")
    work.environment["TZ"] = "IST-5:30"
    contains(work.tool("backups", "commits", "a", "--around", "0 s ago"), "+05:30", "UTC", "state before")
    (largest,) = work.objects("backups", "commits", "a", "--within", "1h", "--count", "1")
    expect(largest["bytes"] > 900000, f"the largest commit is {largest}")
    found = work.at("a", f"lsn:{largest['previousLSN']}", "SELECT sum(length(v)) FROM t")
    expect(found == "300001", f"the state before it has {found} bytes")


def main() -> None:
    for case in (gaps, namesakes, clones, orphans, vanished, interrupted, mistake):
        if case.__name__ in sys.argv[2:] or not sys.argv[2:]:
            with Workspace(BINARY) as work:
                case(work)
            print(f"commands: {case.__doc__}", flush=True)


if __name__ == "__main__":
    BINARY = str(Path(sys.argv[1]).resolve())
    main()
