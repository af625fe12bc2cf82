#!/usr/bin/env python3
"""Opens the clusters that release 0.5.0 (commit d8bf3f08) made.

The data names the folder in which it was made, and fixed ports. Private namespaces provide both, so the script needs
root. It also needs zstd, PostgreSQL and boto3.
"""

import json
import sys

sys.dont_write_bytecode = True
from stored import TOTALS, WRITE, WRITTEN, query, run_checks, running, value
from support.checks import equal
from support.login import POSTGRESQL, Login
from support.released import unpack
from support.system import run

COMMIT = "d8bf3f08"
CONTENTS = "SELECT md5(string_agg(t::text, '' ORDER BY id)) FROM t"
DIGEST = "08d449237a4a5f33ad42a53196fc2dfc"  # The release itself returns this.


def pg(binary: str) -> None:
    """The cluster was killed, so its storage nodes and its backup both have log records that move rows within pages."""
    directory, totals = unpack(COMMIT, "pg"), "10000,50005000,660000"
    with running(binary, directory):
        equal(json.loads(run(binary, "status", directory, "--json"))["formatLevel"], 4)
        password = (directory / "postgresql/pg/secrets/superuser-password").read_text().strip()
        login = Login(POSTGRESQL, "127.0.0.1", 29930, "postgres", password, "postgres")
        login.sees(TOTALS, totals)
        equal(login.sql(CONTENTS), DIGEST)
        login.sql("CREATE EXTENSION IF NOT EXISTS amcheck")
        equal(login.sql("SELECT count(*) FROM verify_heapam('t')"), "0")
        login.sql("SELECT bt_index_check('t_pkey', heapallindexed => true)")
        login.sql(WRITE)
        equal(value(binary, "at", directory, "snapshot:moved", "--mode", "csv", TOTALS), "10000,50005000,650000")
        latest = f"SELECT ({CONTENTS}) || ',' || ({WRITTEN})"
        equal(value(binary, "at", directory, "latest", "--mode", "csv", latest), f"{DIGEST},10000")
        run(binary, "backups", "verify", directory)


def three(binary: str) -> None:
    """Three of the six copies were declared lost, and there is no backup. The other three serve reads and commits."""
    directory = unpack(COMMIT, "three")
    with running(binary, directory):
        status = json.loads(run(binary, "status", directory, "--json"))
        equal(status["formatLevel"], 4)
        equal({node["identifier"] for node in status["nodes"] if node["isRunning"]}, {"n2", "n4", "n5"})
        equal(query(binary, directory, TOTALS), "3001,4504501,1200005")
        equal(query(binary, directory, "PRAGMA integrity_check"), "ok")
        run(binary, "sql", "--cluster", directory, WRITE)
    with running(binary, directory):
        equal(query(binary, directory, WRITTEN), "3001")


if __name__ == "__main__":
    run_checks(pg, three)
