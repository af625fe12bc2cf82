#!/usr/bin/env python3
"""Page images for the WAL that leaves a cluster, and data checksums. Usage: postgresql_pages.py BINARY [SCENARIO...]"""

import subprocess
from dataclasses import replace
from pathlib import Path

from postgresql_partners import Shop
from support.checks import equal, expect
from support.directory import Workspace
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.system import free_port
from support.waiting import wait_until

SETTING = "SHOW full_page_writes"
TABLE = "CREATE TABLE t AS SELECT n, 0 AS version FROM generate_series(1, 200) n"


def create(space: Workspace, readers: int = 1) -> Shop:
    options = ("--engine", "postgresql", "--replication", "single", "--readers", str(readers))
    return Shop(space).up("--port", str(free_port()), *options)


def torn_page(space: Workspace) -> None:
    """A standby repairs a page that a power failure has torn, with the WAL of a failover that it has missed."""
    shop = create(space)
    shop.login.sql(TABLE)
    equal(shop.login.sql(SETTING), "off")
    standby = OutsidePostgreSQL(shop.login)
    standby.create()
    shop.ask("failover")
    shop.login.sql("CHECKPOINT")
    shop.login.sql("DELETE FROM t WHERE n <= 100")
    shop.login.sql("VACUUM t")
    table = standby.path / "data" / shop.login.sql("SELECT pg_relation_filepath('t')")
    # The standby has the first half of a page that it had yet to replay, and the second half of the former one.
    shop.login.sql("CHECKPOINT")
    page = shop.login.sql("SELECT encode(pg_read_binary_file(pg_relation_filepath('t'), 0, 4096), 'hex')")
    with table.open("r+b") as file:
        file.write(bytes.fromhex(page))
    shop.login.sql("CREATE TABLE finished ()")
    with standby:
        standby.sees("SELECT count(*) FROM finished", "0")
        equal(standby.sql("SELECT count(*), min(n), max(n) FROM t"), shop.login.sql("SELECT 100, 101, 200"))


def other_clients(space: Workspace) -> None:
    """An archive and a slot turn the parameter on, a copy does not inherit it, and the user has the last word."""
    shop = create(space, readers=0)
    shop.login.sql("SELECT pg_create_physical_replication_slot('standby')")
    shop.login.sees(SETTING, "on")
    shop.login.sql("SELECT pg_drop_replication_slot('standby')")
    equal(shop.restart().login.sql(SETTING), "on")
    shop.ask("parameters", "set", "full_page_writes=off")
    shop.login.sees(SETTING, "off")
    shop.ask("parameters", "reset", "full_page_writes")
    shop.login.sees(SETTING, "on")
    shop.ask("clone", "copy", "--port", str(free_port()))
    copy = Shop(space, "copy").up()
    equal(copy.login.sql(SETTING), "off")
    copy.ask("parameters", "set", "archive_mode=on", "archive_command=true")
    equal(copy.restart().login.sql(SETTING), "on")


def data_checksums(space: Workspace) -> None:
    """A reader does not verify the checksums of blocks that it shares with the writer, which keeps them."""
    shop = create(space)
    shop.login.sql(TABLE)
    programs = shop.login.sql("SELECT setting FROM pg_config WHERE name = 'BINDIR'")
    space.stop("shop")
    Path("files").mkdir()
    space.launch("mount", space.binary, "mount", "shop", "files")
    wait_until("the volume is mounted", Path("files/pgdata/PG_VERSION").exists)
    done = subprocess.run(
        [f"{programs}/pg_checksums", "--enable", "-D", "files/pgdata"], capture_output=True, check=False
    )
    space.stop("mount")
    expect(done.returncode == 0, done.stderr)
    shop.up()
    for _ in range(2):
        host, port = shop.endpoint("reader").rsplit(":", 1)
        reader = replace(shop.login, host=host, port=int(port))
        state = "SELECT pg_is_in_recovery(), current_setting('data_checksums'), count(*) FROM t"
        reader.sees(state, shop.login.sql("SELECT true, 'off', 200"))
        equal(shop.login.sql(state), shop.login.sql("SELECT false, 'on', 200"))
        shop.ask("failover")


if __name__ == "__main__":
    run_scenarios(torn_page, other_clients, data_checksums, setup=Workspace)
