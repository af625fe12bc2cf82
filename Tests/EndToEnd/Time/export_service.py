#!/usr/bin/env python3
"""Exports the clusters of a service on one machine and on several, whose master user is no superuser; needs root."""

import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from export import fill, rows_of
from support.checks import contains, equal
from support.exported import Exported
from support.login import Login
from support.machines import Fleet, isolate
from support.scenarios import run_scenarios
from support.service import SHOP, Service
from support.system import free_port, run

# The trigger would refuse the removal of the cluster's functions, and must not run as the superuser.
TRIGGER = """
CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''refused''; END';
CREATE EVENT TRIGGER audit ON ddl_command_start WHEN TAG IN ('DROP FUNCTION') EXECUTE FUNCTION note();
ALTER EVENT TRIGGER audit ENABLE ALWAYS
"""


def check(
    tool: Callable[..., str], source: Path, login: Login, rows: list[list[str]], sentence: str, *options: str
) -> None:
    port, directory = free_port(), next(one for one in source.parents if one.name.startswith("api.")) / "plain"
    said = tool("export", source, directory, f"--parameter=port={port}", *options)
    contains(said, sentence)
    with Exported(said) as server:
        equal(rows_of(replace(login, host="127.0.0.1", port=port)), rows)
        administrator = "dba" if login.user == "postgres" else "postgres"
        roles = "SELECT rolname, rolsuper, rolpassword IS NULL FROM pg_authid WHERE rolcanlogin ORDER BY 2"
        equal(server.administer(roles), f"{login.user}|f|f\n{administrator}|t|t")
        server.administer("CREATE DATABASE fresh TEMPLATE template0")
        functions = "SELECT proname FROM pg_proc WHERE proname ~ '^(aurora|borealis)'"
        equal([server.administer(functions, name) for name in ("fresh", "template1", "shop")], [""] * 3)
        equal(server.administer("SELECT extname FROM pg_extension", "shop"), "plpgsql")
        equal(server.administer("SELECT evtname FROM pg_event_trigger WHERE evtenabled <> 'A'", "shop"), "")
    shutil.rmtree(directory)


def leave(service: Service, tool: Callable[..., str], folder: Path, login: Login) -> list[list[str]]:
    """Dumps and exports the running cluster, and exports it again after it has stopped. Returns its last rows."""
    source = folder / "clusters" / service.cluster("shop")["DbClusterResourceId"]
    rows = fill(login)
    login.sql("CREATE EXTENSION aurora_stat_utils")
    dump = tool("at", source, "latest", "--exec", "pg_dump", "--table", "orders", "shop")
    contains(dump, "".join("\t".join(row) + "\n" for row in rows))
    check(tool, source, login, rows, "still running")
    login.sql("INSERT INTO orders VALUES (20000, 'last')")
    rows = rows_of(login)
    service.rds.stop_db_cluster(**SHOP)
    service.wait("shop", "stopped")
    check(tool, source, login, rows, "before the cluster was stopped")
    return rows


def one_machine(binary: str) -> None:
    with Service(binary) as service:
        login = service.create("shop", MasterUsername="postgres")
        run(binary, "sql", "--cluster", *service.cluster_directories(), "--database", "shop", TRIGGER)
        leave(service, lambda *words: run(binary, *words), service.directory, login)


def several_machines(binary: str) -> None:
    with Fleet(binary) as fleet:
        login = fleet.create("shop", StorageEncrypted=True)
        leader, backup = fleet.leader(), fleet.work / "backups" / fleet.cluster("shop")["DbClusterResourceId"]
        rows = leave(fleet, leader.borealis, leader.directory, login)
        for machine in fleet.machines.values():
            machine.lose(with_disk=True)
        key = f"--source-key=file:{fleet.work}/key"
        check(lambda *words: run(binary, *words), backup, login, rows, "last commit in the backup", key)


if __name__ == "__main__":
    isolate()
    run_scenarios(one_machine, several_machines)
