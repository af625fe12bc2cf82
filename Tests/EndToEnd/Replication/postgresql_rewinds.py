#!/usr/bin/env python3
"""A rewind or a copy of a PostgreSQL cluster ends its replication with outside servers, and never leaves a gap.

Usage: postgresql_rewinds.py BINARY [SCENARIO...]
"""

import dataclasses
import signal
import subprocess
from pathlib import Path

from postgresql_partners import ENDED, FEED, SLOT, Exchange, Shop, expect_ended, rows
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.outside_postgresql import OutsidePostgreSQL, connection_string
from support.scenarios import run_scenarios
from support.system import free_port
from support.waiting import TIMEOUT, wait_until
from support.workload import installation

NO_HISTORY = ("could not receive timeline history file", "is behind recovery timeline")
TIMELINE = "SELECT timeline_id FROM pg_control_checkpoint()"


def use_programs(space: Workspace, *directories: str) -> None:
    space.environment["PATH"] = ":".join([space.environment["PATH"], *directories])


def rewind(shop: Shop, outside: OutsidePostgreSQL, snapshot: str = "before") -> int:
    """Backtracks, and returns the former length of the outside server's log."""
    length = len(outside.log())
    shop.ask("backtrack", "--to", f"snapshot:{snapshot}", "--yes")
    return length


def prepare(shop: Shop, outside: OutsidePostgreSQL) -> Exchange:
    """Starts the replication, takes the snapshot `before`, and replicates further commits."""
    exchange = Exchange(shop.login, outside)
    shop.ask("snapshot", "before")
    shop.login.sql("CREATE TABLE scratch AS SELECT generate_series(1, 20000)")
    exchange.flows()
    return exchange


def backtrack(space: Workspace) -> None:
    """Slots, subscriptions and standbys end with errors, while the cluster's own reader continues."""
    shop = Shop(space).create(readers=1)
    with OutsidePostgreSQL() as outside:
        exchange = prepare(shop, outside)
        with OutsidePostgreSQL(shop.login) as standby:
            wait_until("the standby is reported", lambda: "walreceiver at 127.0.0.1" in (shop.replication() or {}))
            expect_ended(shop, exchange, rewind(shop, outside), "backtracked")
            standby.await_log(*NO_HISTORY)
        contains(shop.events(ENDED)[0], "replication to walreceiver at 127.0.0.1")
        reader = dataclasses.replace(shop.login, port=int(shop.endpoint("reader").rsplit(":", 1)[1]))
        reader.sees(f"SELECT pg_is_in_recovery(), * FROM ({rows('sent')}) r", f"t|{shop.login.sql(rows('sent'))}")
        shop.ask("failover")
        exchange.flows()
        equal(len(shop.events(ENDED)), 1)


def undo(space: Workspace) -> None:
    """No timeline is used twice, and a subscription that was disabled after the target stays disabled."""
    shop = Shop(space).create()
    with OutsidePostgreSQL() as outside:
        exchange = prepare(shop, outside)
        shop.login.sql("SELECT pg_create_physical_replication_slot('old', true); ALTER SUBSCRIPTION feed DISABLE")
        shop.ask("snapshot", "after")
        timelines = [shop.login.sql(TIMELINE)]
        for snapshot in ("before", "after", "before"):
            with OutsidePostgreSQL(shop.login, slot=f"standby_{len(timelines)}") as standby:
                (standby.path / "wal").mkdir()
                (standby.path / "wal").chmod(0o777)
                command = standby.command("pg_receivewal", "-n", "-D", "wal", "-d", connection_string(shop.login))
                with subprocess.Popen(command, cwd=standby.path, stderr=subprocess.DEVNULL):
                    wait_until("WAL is received", lambda: list((standby.path / "wal").glob("*.partial")))  # noqa: B023
                    length = rewind(shop, outside, snapshot)
                exchange.has_ended(length)
                standby.await_log(*NO_HISTORY)
                again = subprocess.run(
                    command, cwd=standby.path, capture_output=True, text=True, timeout=TIMEOUT, check=False
                )
                expect(again.returncode != 0 and "history" in again.stderr, f"pg_receivewal: {again.stderr}")
            timelines.append(shop.login.sql(TIMELINE))
            shop.reports(export="failed", feed="failed")
        equal(len(set(timelines)), len(timelines))
        shop.restart().reports(export="failed", feed="failed")


def keeps_data(space: Workspace) -> None:
    """The new timeline keeps prepared transactions and commit timestamps, and the WAL archive continues."""
    archive = space.path / "archive"
    archive.mkdir()
    archive.chmod(0o777)
    shop = Shop(space).create(readers=1)
    command = f"archive_command=test ! -e {archive}/%f && /bin/cp %p {archive}/%f"
    shop.ask(
        "parameters", "set", "max_prepared_transactions=2", "track_commit_timestamp=on", "archive_mode=on", command
    )
    cluster = shop.restart().login
    cluster.sql("CREATE TABLE t AS SELECT 1 AS n")
    timestamp = "SELECT pg_xact_commit_timestamp(xmin) FROM t WHERE n = 1"
    committed_at = cluster.sql(timestamp)
    cluster.sql("BEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'open'")
    shop.ask("snapshot", "before")
    # No checkpoint has written the transaction's file, from which a writer would learn that it needs the parameter.
    space.tool("clone", "shop", "copy", "--readers", "0", "--parameter", "max_prepared_transactions=0")
    copy = Shop(space, "copy").up().login
    copy.sql("COMMIT PREPARED 'open'")
    equal((copy.sql("SELECT sum(n) FROM t"), copy.sql(timestamp)), ("3", committed_at))
    space.stop("copy")
    for _ in range(2):
        cluster.sql("COMMIT PREPARED 'open'")
        equal((cluster.sql("SELECT sum(n) FROM t"), cluster.sql(timestamp)), ("3", committed_at))
        segment = cluster.sql("SELECT pg_walfile_name(pg_switch_wal())")
        cluster.sees("SELECT last_archived_wal, failed_count FROM pg_stat_archiver", f"{segment}|0")
        shop.ask("backtrack", "--to", "snapshot:before", "--yes")
    equal(shop.events(ENDED), [])


def interrupted(space: Workspace) -> None:
    """The process is killed before the first server starts, and before, during and after `pg_resetwal`."""
    real, programs, gate = Path(installation("17.10"), "bin"), space.path / "bin", space.path / "gate"
    programs.mkdir()
    gate.mkdir()
    gate.chmod(0o777)
    stop = f"stop() {{ if [ -e {gate}/$1 ]; then : >{gate}/reached; exec /bin/sleep 600; fi; }}"
    scripts = {
        "postgres": f'case "$*" in *max_worker_processes=0*) stop start ;; esac; exec {real}/postgres "$@"',
        "pg_resetwal": f'stop before; {real}/pg_resetwal "$@" || exit; '
        f'if [ -e {gate}/during ]; then /bin/rm "$4"/pg_wal/{"?" * 24}; fi; stop during; stop after',
    }
    for program in real.iterdir():
        if program.name in scripts:
            (programs / program.name).write_text(f"#!/bin/sh\n{stop}\n{scripts[program.name]}\n")
            (programs / program.name).chmod(0o755)
        else:
            (programs / program.name).symlink_to(program)
    use_programs(space, str(programs))
    shop = Shop(space).create()
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop.login, outside)
        for step in ("start", "before", "during", "after"):
            shop.ask("snapshot", step)
            exchange.flows()
            (gate / step).touch()
            length = len(outside.log())
            space.launch("backtrack", space.binary, "backtrack", "shop", "--to", f"snapshot:{step}", "--yes")
            wait_until(f"the step {step} is reached", (gate / "reached").exists)
            wait_until("the pages are copied", lambda: "origin" not in space.backup("shop"))
            for name in ("shop", "backtrack"):
                space.stop(name, signal.SIGKILL)
            for name in (step, "reached"):
                (gate / name).unlink()
            expect_ended(shop.up(), exchange, length, "backtracked")


def copies(space: Workspace) -> None:
    """A copy neither consumes nor drops the original's slot on the publisher, and a replacement ends everything."""
    shop = Shop(space).create("--backup-to", str(space.path / "backups"))
    with OutsidePostgreSQL() as outside:
        exchange = prepare(shop, outside)
        equal(space.at("shop", "latest", "SELECT count(*) FROM pg_subscription WHERE subenabled"), "0")
        for name, command, *options in (("clone", "clone"), ("restored", "restore"), ("live", "clone", "--live")):
            space.tool(command, "shop", name, "--readers", "0", "--replication", "single", *options)
            space.stop("shop")  # The publisher's slot is now free for the copy.
            outside.sql("INSERT INTO received VALUES (0)")
            copy = Shop(space, name).up()
            copy.reports(**({"export": "failed", "feed": "failed"} if options else {"feed": "stopped"}))
            contains(copy.events(ENDED)[0], SLOT, FEED)
            copy.login.denied("ALTER SUBSCRIPTION feed ENABLE", "does not have a slot name")
            copy.login.sql("DROP SUBSCRIPTION feed")
            space.stop(name)
            shop.up()
            exchange.flows()

        with OutsidePostgreSQL(shop.login) as standby:
            space.stop("shop")
            length = len(outside.log())
            space.environment["BOREALIS_SUPERUSER_PASSWORD"] = shop.login.password
            space.tool("restore", "shop", "replacement", "--replace", "--to", "snapshot:before")
            expect_ended(Shop(space, "replacement").up(), exchange, length, "restored")
            standby.await_log(*NO_HISTORY)

        # A user who knows that the copy has all commits can resume its subscription.
        space.stop("replacement")
        outside.sql("INSERT INTO received VALUES (0)")
        space.tool("restore", "replacement", "moved", "--live")
        moved = Shop(space, "moved").up()
        moved.login.sql("ALTER SUBSCRIPTION feed SET (slot_name = 'feed'); ALTER SUBSCRIPTION feed ENABLE")
        moved.login.sees(rows("received"), outside.sql(rows("received")))
        moved.reports(export="failed", feed="running")


def regions(space: Workspace) -> None:
    """A switchover keeps the replication, a failover ends it, and a detached Region is a copy."""
    address = f"127.0.0.1:{free_port()}"
    first = Shop(space, "eu").create("--region", "eu", "--listen", address)

    def follow(name: str) -> Shop:
        own = f"127.0.0.1:{free_port()}"
        space.up(name, "--follow", address, "--listen", own, "--replication", "single", "--readers", "1")
        region = Shop(space, name)
        wait_until(
            f"{name} has a reader", lambda: any(one["state"] == "available" for one in region.status()["instances"])
        )
        return region

    with OutsidePostgreSQL() as outside:
        exchange = Exchange(first.login, outside)
        second, third = follow("us"), follow("asia")
        for primary in (second, first):
            with exchange.load():
                primary.ask("global switchover", primary.name)
            exchange.flows()
            equal(primary.events(ENDED), [])
        space.stop("us")
        exchange.flows()  # The third Region is now ahead of the next primary.
        space.stop("eu")
        length = len(outside.log())
        space.launch("us", space.binary, "up", "us")
        attempt = ["sh", "-c", '"$0" global failover us us --allow-data-loss || echo refused', space.binary]
        wait_until("us takes over", lambda: "refused" not in space.run(*attempt).stdout, 1)
        exchange.cluster = dataclasses.replace(first.login, port=int(second.endpoint("cluster").rsplit(":", 1)[1]))
        outside.sql(f"ALTER SUBSCRIPTION export CONNECTION '{connection_string(exchange.cluster)}'")
        expect_ended(second, exchange, length, "another Region")
        reader = dataclasses.replace(first.login, port=int(third.endpoint("reader").rsplit(":", 1)[1]))
        reader.sees(rows("sent"), exchange.cluster.sql(rows("sent")))

        third.ask("global detach", "asia")
        third.reports(feed="stopped")
        third.ask("sql --cluster", "CREATE TABLE detached AS SELECT 1")
        reader.sees("TABLE detached", "1")
        exchange.flows()


def versions(space: Workspace) -> None:
    """A backtrack ends the replication in the other versions too."""
    for version in ("13.23", "14.23", "16.14", "18.6"):
        use_programs(space, f"{installation(version)}/bin")
        shop = Shop(space, f"shop{version[:2]}").create("--engine-version", version[:2], readers=1)
        with OutsidePostgreSQL() as outside:
            expect_ended(shop, prepare(shop, outside), rewind(shop, outside), "backtracked")
        space.stop(shop.name)


def major_upgrade(space: Workspace) -> None:
    """From version 17, slots and subscriptions continue, and the rehearsal's clone does not disturb them."""
    use_programs(space, *(f"{installation(version)}/bin" for version in ("17.10", "18.6")))
    shop = Shop(space).create("--engine-version", "17")
    with OutsidePostgreSQL() as outside:
        exchange = prepare(shop, outside)
        exchange.has_ended(rewind(shop, outside))
        contains(shop.ask("upgrade", "--engine-version", "18", code=1), "slot export")
        exchange.set_up_again()
        outside.sql("ALTER SUBSCRIPTION export DISABLE")
        shop.reports(export="idle", feed="running")
        exchange.write()
        started = shop.login.sql("SELECT pg_postmaster_start_time()")
        contains(shop.ask("upgrade", "--engine-version", "18", code=1), "slot export has changes")
        equal(shop.login.sql("SELECT pg_postmaster_start_time()"), started)
        outside.sql("ALTER SUBSCRIPTION export ENABLE")
        exchange.flows()
        with OutsidePostgreSQL(shop.login, programs=f"{installation('17.10')}/bin") as standby:
            with exchange.load():
                shop.ask("upgrade", "--engine-version", "18")
            standby.await_log("system identifier differs")
        exchange.flows()
        shop.reports(export="running", feed="running")


def idle_slot(space: Workspace) -> None:
    """A major upgrade keeps a slot whose database has not changed, if the new version allows its plugin."""
    use_programs(space, *(f"{installation(version)}/bin" for version in ("17.10", "18.6")))
    shop = Shop(space).create("--engine-version", "17")
    shop.login.sql("CREATE DATABASE quiet")
    quiet = dataclasses.replace(shop.login, database="quiet")
    quiet.sql("SELECT pg_create_logical_replication_slot('idle', 'test_decoding')")
    shop.login.sql("CREATE TABLE t ()")
    shop.ask("parameters", "set", "output_plugin_libraries=pgoutput")
    contains(shop.ask("upgrade", "--engine-version", "18", code=1), "slot idle uses the plugin test_decoding")
    shop.ask("parameters", "reset", "output_plugin_libraries")
    shop.ask("upgrade", "--engine-version", "18")
    shop.reports(idle="idle")


def blue_green(space: Workspace) -> None:
    """The deployment's own replication is not reported, and a standby of blue gets an error from green."""
    blue, green = Shop(space, "blue").create(), Shop(space, "green")
    blue.login.sql("CREATE TABLE t (n int PRIMARY KEY)")
    try:
        with OutsidePostgreSQL(blue.login) as standby:
            blue.ask("blue-green create", "green")
            blue.login.sql("INSERT INTO t VALUES (1)")
            blue.ask("blue-green switch")
            standby.await_log(*NO_HISTORY)
        equal(blue.login.sql("SELECT n FROM t"), "1")
        for side in (blue, green):
            side.reports()
            equal(side.events(ENDED), [])
    finally:
        subprocess.run([space.binary, "down", "green"], capture_output=True, timeout=TIMEOUT, check=False)


if __name__ == "__main__":
    run_scenarios(
        backtrack,
        undo,
        keeps_data,
        interrupted,
        copies,
        regions,
        versions,
        major_upgrade,
        idle_slot,
        blue_green,
        setup=Workspace,
    )
