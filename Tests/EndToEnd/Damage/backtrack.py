#!/usr/bin/env python3
"""Damages a backup on which a backtrack, a stopped cluster or a recovery depends, and follows the advice."""

import argparse
import os
import re
import shutil
import signal
import sys

sys.dont_write_bytecode = True
from backups import DIGESTS, SHOP, Destination, Trial
from support.checks import contains, equal
from support.credentials import NO_ACCOUNT
from support.directory import Workspace
from support.login import DATABASE
from support.waiting import wait_until


def interrupted(trial: Trial) -> None:
    """A backtrack is undone after a crash and the loss of its target, whether or not its copy had ended."""
    work = trial.work
    trial.prepare()
    trial.backup.flip(trial.part)  # This restores the bit that `prepare` has flipped.
    work.up("db")
    changed, lists = trial.overwrite(), trial.backup.names("base")
    (undo,) = re.findall(r"--to (lsn:\d+)", work.tool("backtrack", "db", "--to", "snapshot:before", "--yes"))
    work.stop("db", signal.SIGKILL)
    work.tool("down", "db")
    trial.backup.delete(*lists)
    contains(work.tool("backtrack", "db", "--to", undo, "--replacing", "other", "--yes", code=1), "no unfinished")
    work.launch("db", work.binary, "up", "db")
    process = work.running["db"]
    wait_until("the start has ended", lambda: "Ctrl-C stops it" in work.log("db") or process.poll() is not None)
    if process.poll() is None:
        print("The copy had ended before the crash.")
        work.tool("backtrack", "db", "--to", undo, "--yes")
    else:
        contains(work.log("db"), f"--to {undo} --replacing")
        options = re.findall(r"`borealis backtrack DIRECTORY ([^`]+)`", work.log("db"))[0]
        work.tool("backtrack", "db", *options.split(), "--yes")
        work.up("db")
    equal((trial.rows(), trial.rows("latest")), (changed, changed))


def unreachable(trial: Trial) -> None:
    """The check of a stopped cluster reports that its destination is gone."""
    trial.work.up("db", "--readers", "0", "--backup-to", trial.backup.address)
    trial.work.tool("snapshot", "db", "first")
    trial.work.stop("db")
    equal("backup-stalled" in trial.check(), False)
    shutil.rmtree(trial.backup.folder)
    contains(trial.check(), "cluster-not-running", "backup-stalled", "the backup cannot be read")


def recovered(trial: Trial) -> None:
    """A service warns when it recovers a lost cluster from a damaged backup."""
    with trial.service() as service:
        service.rds.stop_db_cluster(**SHOP)
        service.wait("shop", "stopped")
        service.stop()
        trial.damage("latest", "--database", DATABASE)
        trial.work.tool("backups", "verify", trial.directory, code=1)
        shutil.rmtree(trial.directory)
        trial.start(service)
        wait_until("the service warns", lambda: "the cluster is restored is damaged" in str(service.events()))


def main() -> None:
    known = {one.__name__: one for one in (interrupted, unreachable, recovered)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.realpath)
    parser.add_argument("scenarios", nargs="+", choices=list(known))
    parser.add_argument("--engine", choices=sorted(DIGESTS), default="sqlite")
    parser.set_defaults(encrypted=False, megabytes=25)
    options = parser.parse_args()
    # The runner stops a part with SIGTERM, and the clusters must then be stopped too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    for name in options.scenarios:
        with Workspace(options.binary) as work:
            work.environment |= NO_ACCOUNT
            known[name](Trial(work, Destination(work.path / "place", {}), options))
        print(f"ok {name}", flush=True)


if __name__ == "__main__":
    main()
