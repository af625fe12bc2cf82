"""Checks the tables and indexes of a PostgreSQL cluster with pg_amcheck."""

import subprocess

from support.checks import expect
from support.hosts import Place
from support.sessions import PSQLSession, sql
from support.system import run
from support.waiting import TIMEOUT


def expect_no_corruption(place: Place) -> None:
    sql(place, "CREATE EXTENSION IF NOT EXISTS amcheck")
    line = PSQLSession(place, "cluster")
    line.close()
    command = [run("pg_config", "--bindir").strip() + "/pg_amcheck", "--heapallindexed", "--parent-check", line.target]
    done = subprocess.run(command, env=line.environment, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    expect(done.returncode == 0, f"pg_amcheck has failed on {place.name}: {done.stdout}{done.stderr}")
