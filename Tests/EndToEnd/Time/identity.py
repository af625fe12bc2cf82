#!/usr/bin/env python3
"""identity.py BINARY [SCENARIO...]: a copied, outdated or replaced directory never acts as its cluster."""

import hashlib
import re
import shlex
import shutil
import signal
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT, wait_until

SMALL = ("--replication", "single", "--readers", "0")
OUTSIDE = ("--backup-to", "place")
ROWS = "SELECT count(*) FROM t"


def shop(work: Workspace, *options: str) -> None:
    """Starts the cluster `a` with one row and a snapshot."""
    work.up("a", *SMALL, *options)
    work.sql("a", "CREATE TABLE t (v int)")
    add_row(work, "a")
    work.tool("snapshot", "a", "monthly")


def add_row(work: Workspace, name: str) -> None:
    """Commits a row, and waits until it is in the backup."""
    work.sql(name, "INSERT INTO t VALUES (1)")
    work.tool("backups", "commits", name)


def fingerprint(*folders: str) -> dict[Path, bytes]:
    files = [one for folder in folders for one in Path(folder).rglob("*") if one.is_file()]
    return {one: hashlib.sha1(one.read_bytes()).digest() for one in files}


def expect_refused(work: Workspace, name: str, *texts: str) -> None:
    """A start fails with the texts, and leaves the shared backup as it is."""
    before = fingerprint("place")
    work.launch(name, work.binary, "up", name)
    wait_until(f"{name} has ended", lambda: work.running[name].poll() is not None or "Ctrl-C" in work.log(name), 0.05)
    equal(work.running[name].poll(), 1)
    work.stop(name)
    contains(work.log(name), *texts)
    expect(fingerprint("place") == before, f"the start of {name} has changed the backup")


def linked_zones(work: Workspace) -> None:
    Path("a").mkdir()
    Path("disk").mkdir()
    Path("a/zone-a").symlink_to(work.path / "disk")
    shop(work)
    work.stop("a")
    work.run("cp", "-a", "a", "b")
    before = fingerprint("disk")
    expect_refused(work, "b", "is a copy of", "borealis claim b --as original")
    for command in (("sql", "--cluster", "b", "DELETE FROM t"), ("fs", "rm", "b", "/main.db")):
        contains(work.tool(*command, code=1), "is a copy of")
    contains(work.tool("claim", "b", "--as", "copy", code=1), "shares zone-a", "cp -aL")
    expect(fingerprint("disk") == before, "the copy has changed the original's zone")

    # A move needs no operator, and the zone then leads to the new path.
    Path("a").rename("moved")
    equal(work.sql("moved", ROWS), "1")
    expect_refused(work, "b", f"is a copy of {work.path}/moved")
    work.run("cp", "-aL", "moved", "c")
    work.tool("claim", "c", "--as", "copy")
    work.sql("c", "DELETE FROM t")
    equal((work.sql("moved", ROWS), work.at("c", "snapshot:monthly", ROWS)), ("1", "1"))


def outside_backup(work: Workspace, *options: str) -> None:
    shop(work, *OUTSIDE, *options)
    history = work.backup("a")["history"]
    work.stop("a")
    work.run("cp", "-aL", "a", "b")
    expect_refused(work, "b", "is a copy of", "borealis claim b --as copy")
    before = fingerprint("place")
    for command in (("snapshot", "delete", "b", "monthly"), ("snapshot", "b", "other"), ("audit", "b", "--verify")):
        contains(work.tool(*command, code=1), "is a copy of")
    expect(fingerprint("place") == before, "the copy has changed the original's backup")

    work.tool("claim", "b", "--as", "copy")
    before = fingerprint(f"place/{history}")
    work.up("b")
    add_row(work, "b")
    work.tool("snapshot", "delete", "b", "monthly", code=1)
    expect(fingerprint(f"place/{history}") == before, "the separate cluster has changed the original's backup")
    work.up("a")
    equal([work.at(name, "latest", ROWS) for name in "ab"], ["1", "2"])
    equal((work.backup("a")["history"], work.at("a", "snapshot:monthly", ROWS)), (history, "1"))


def encrypted_server(work: Workspace) -> None:
    work.tool("key", "create", f"file:{work.path}/key")
    outside_backup(work, "--engine", "postgresql", "--key", f"file:{work.path}/key", "--backup-spool")


def moved_by_copying(work: Workspace) -> None:
    shop(work, *OUTSIDE)
    work.stop("a")
    work.run("cp", "-a", "a", "b")
    work.up("a")
    contains(work.tool("claim", "b", "--as", "original", code=1), "is running")
    work.stop("a")

    # The claim does not accept the loss of commits that the user has not been told of.
    work.tool("claim", "b", "--as", "original")
    expect_refused(work, "b", "has later commits")
    shutil.rmtree("b")
    work.tool("claim", "a", "--as", "original")
    work.run("cp", "-a", "a", "b")
    contains(work.tool("claim", "b", "--as", "original"), "no longer starts")
    expect_refused(work, "a", "was moved", "borealis claim a --as original")
    contains(work.tool("snapshot", "delete", "a", "monthly", code=1), "was moved")
    work.up("b")
    equal(work.at("b", "snapshot:monthly", ROWS), "1")


def older_state(work: Workspace) -> None:
    """The directory returns to the state of a running cluster, as with a snapshot of a virtual machine."""
    shop(work, *OUTSIDE)
    work.stop("a", signal.SIGKILL)
    work.up("a")
    add_row(work, "a")
    history = work.backup("a")["history"]
    work.running["a"].send_signal(signal.SIGSTOP)
    work.run("cp", "-a", "a", "old")
    work.running["a"].send_signal(signal.SIGCONT)
    add_row(work, "a")
    work.stop("a")
    shutil.rmtree("a")
    Path("old").rename("a")
    for _ in range(2):
        expect_refused(work, "a", f"backup {history}", "has later commits")
    contains(work.tool("snapshot", "delete", "a", "monthly", code=1), "specify its destination")

    work.tool("down", "a")
    contains(work.tool("claim", "a", "--as", "original"), f"stay in backup {history}")
    work.up("a")
    equal(work.at("a", "latest", ROWS), "2")
    equal(work.at("place", "latest", ROWS, "--backup", history), "3")


def restore_of_older_state(work: Workspace) -> None:
    """The restore that the refusal names has the later commits, whether the older state was stopped or killed."""
    for how in (signal.SIGTERM, signal.SIGKILL):
        shop(work, *OUTSIDE)
        work.stop("a", how)
        work.run("cp", "-a", "a", "old")
        work.up("a")
        add_row(work, "a")
        work.stop("a")
        shutil.rmtree("a")
        Path("old").rename("a")
        expect_refused(work, "a", "has later commits")
        (command,) = re.findall(r"`borealis (restore [^`]*)`", work.log("a"))
        work.tool(*shlex.split(command.replace("NEW_DIRECTORY", "new")))
        equal(work.sql("new", ROWS), "2")
        for folder in ("a", "new", "place"):
            shutil.rmtree(folder)


def replaced(work: Workspace) -> None:
    shop(work)
    work.stop("a")
    work.tool("restore", "a", "new", "--replace")
    expect_refused(work, "a", "was replaced", f"{work.path}/new", "borealis claim a --as original")
    work.up("new")
    contains(work.tool("claim", "a", "--as", "original", code=1), "is running")
    contains(work.tool("restore", "a", "third", "--replace", code=1), "is running")
    work.stop("new")
    work.tool("claim", "a", "--as", "original")
    expect_refused(work, "new", "was moved")
    equal(work.sql("a", ROWS), "1")


def replaced_elsewhere(work: Workspace) -> None:
    """An idle original learns from its backup that it was replaced."""
    shop(work, *OUTSIDE)
    work.tool("restore", "place", "new", "--replace")
    equal(work.running["a"].wait(TIMEOUT), 1)
    work.stop("a")
    contains(work.log("a"), "was replaced")
    expect_refused(work, "a", "was replaced")

    # A destination that keeps the record, as with object locks, does not defeat the claim.
    shutil.copytree("place/successors", "kept")
    work.tool("claim", "a", "--as", "original")
    shutil.copytree("kept", "place/successors", dirs_exist_ok=True)
    equal(work.sql("a", ROWS), "1")


def salvaged(work: Workspace) -> None:
    shop(work, *OUTSIDE)
    work.stop("a")
    work.run("cp", "-a", "a", "rehearsal")
    work.tool("salvage", "rehearsal", "tried")
    equal(work.sql("a", ROWS), "1")
    work.tool("salvage", "a", "new")
    expect_refused(work, "a", "was salvaged", "borealis claim a --as original")
    work.tool("claim", "a", "--as", "original")
    equal(work.sql("a", ROWS), "1")


def service(work: Workspace) -> None:
    work.launch("rds", work.binary, "serve", "rds", "--port", "0")
    wait_until("the service runs", lambda: "accepts requests" in work.log("rds"), 0.1)
    contains(work.tool("up", "rds", code=1), "borealis serve rds")
    contains(work.tool("up", "rds/clusters/shop", code=1), "belongs to a service")
    expect(not Path("rds/clusters/shop").exists(), "the refused start has created a directory")


if __name__ == "__main__":
    copies = (linked_zones, outside_backup, encrypted_server, moved_by_copying, service)
    successors = (replaced, replaced_elsewhere, salvaged)
    run_scenarios(*copies, older_state, restore_of_older_state, *successors, setup=Workspace)
