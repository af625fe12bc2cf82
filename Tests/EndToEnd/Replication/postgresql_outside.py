#!/usr/bin/env python3
"""Replication between a PostgreSQL cluster and outside servers continues, and is reported.

Usage: postgresql_outside.py BINARY [SCENARIO...]
"""

import signal
import subprocess
import time

from postgresql_partners import ENDED, FEED, Exchange, Shop, rows
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.outside_postgresql import OutsidePostgreSQL, connection_string
from support.scenarios import run_scenarios
from support.waiting import wait_until


def continues(space: Workspace) -> None:
    """Every commit arrives once across all operations that keep the history, and nothing is reported as ended."""
    shop = Shop(space).create(readers=1)
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop.login, outside)
        stopped = f"CREATE SUBSCRIPTION stopped CONNECTION '{outside.connection}' PUBLICATION feed WITH (enabled = off)"
        shop.login.sql(stopped)

        def kill_writer() -> None:
            before = shop.login.sql("SELECT pg_postmaster_start_time()")
            shop.ask("chaos", "kill-writer")
            shop.login.sees(f"SELECT pg_postmaster_start_time() <> '{before}'", "t")

        def kill_process() -> None:
            space.stop("shop", signal.SIGKILL)
            shop.up()

        def patch() -> None:
            shop.ask("parameters", "set", "max_files_per_process=900")
            shop.ask("patch")

        with OutsidePostgreSQL(shop.login, slot="standby") as slotted, OutsidePostgreSQL(shop.login) as slotless:
            for operation in (lambda: shop.ask("failover"), kill_writer, kill_process, shop.restart, patch):
                with exchange.load():
                    operation()
                exchange.flows()
                for standby in (slotted, slotless):
                    standby.sees(rows("sent"), shop.login.sql(rows("sent")))
            shop.reports(export="running", feed="running", standby="running", stopped="stopped")
            replicas = [name for name, one in (shop.replication() or {}).items() if one["kind"] == "replica"]
            equal(replicas, ["walreceiver at 127.0.0.1"])
        equal(shop.events(ENDED), [])


def not_durable(space: Workspace) -> None:
    """While the volume accepts no writes, no consumer gets a commit and the publisher gets no confirmation."""
    shop = Shop(space).create()
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop.login, outside)
        with OutsidePostgreSQL(shop.login) as standby:
            before = shop.login.sql(rows("sent"))
            session = subprocess.Popen(
                ["psql", "-XAtq", connection_string(shop.login)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )
            assert session.stdin and session.stdout
            print("SET synchronous_commit = off; BEGIN; INSERT INTO sent VALUES (-1); SELECT 1;", file=session.stdin)
            session.stdin.flush()
            session.stdout.readline()
            shop.ask("chaos", "kill-node", "n0")
            print("COMMIT;", file=session.stdin, flush=True)
            position = outside.sql("SELECT pg_current_wal_lsn()")
            outside.sql("INSERT INTO received VALUES (-2)")
            time.sleep(5)
            equal([one.sql(rows("sent")) for one in (outside, standby)], [before] * 2)
            unread = "SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn < pg_current_wal_lsn()"
            expect(outside.sql(unread) == "1", f"the cluster has confirmed the commit after {position}")
            space.stop("shop", signal.SIGKILL)
            session.kill()
            session.communicate()
            shop.up()
            exchange.flows()
            standby.sees(rows("sent"), shop.login.sql(rows("sent")))


def failures(space: Workspace) -> None:
    """Subscriptions whose workers keep failing are reported with the reason, until the cause is corrected."""
    shop = Shop(space).create()
    shop.ask("parameters", "set", "max_logical_replication_workers=12", "max_worker_processes=16")
    shop.restart()
    with OutsidePostgreSQL() as outside:
        cluster = shop.login
        names = ("conflict", "slow", "copy", "slotless", "cautious", "unreachable", "healthy")
        for name in names:
            for login in (cluster, outside.login):
                login.sql(f'CREATE TABLE "{name}" (n int PRIMARY KEY)')
            cluster.sql(f'INSERT INTO "{name}" VALUES (1)')
            outside.sql(f'CREATE PUBLICATION "{name}" FOR TABLE "{name}"')
        outside.sql('INSERT INTO "copy" VALUES (1)')
        for name in names:
            options = f"copy_data = {name == 'copy'}, disable_on_error = {name == 'cautious'}"
            source = f"CONNECTION '{outside.connection}' PUBLICATION \"{name}\""
            cluster.sql(f'CREATE SUBSCRIPTION "{name}" {source} WITH ({options})')
        # This worker runs for longer than the interval of the queries before each failure, whose text has a value.
        body = "BEGIN PERFORM pg_sleep(7); RAISE 'secret row'; END"
        cluster.sql(
            f"CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ {body} $$; CREATE TRIGGER refuse BEFORE "
            "INSERT ON slow FOR EACH ROW EXECUTE FUNCTION refuse(); ALTER TABLE slow ENABLE ALWAYS TRIGGER refuse"
        )
        outside.sql("INSERT INTO conflict VALUES (1); INSERT INTO cautious VALUES (1); INSERT INTO slow VALUES (2)")
        cluster.sql("ALTER SUBSCRIPTION slotless SET (slot_name = missing)")
        cluster.sql(f"ALTER SUBSCRIPTION unreachable CONNECTION '{outside.connection} password=wrong-password'")
        cluster.sql("SELECT pg_create_logical_replication_slot('unused', 'pgoutput')")
        shop.reports(**dict.fromkeys(names, "failed") | {"healthy": "running", "unused": "idle"})
        found = shop.replication() or {}
        for name, reason in (
            ("conflict", "duplicate key"),
            ("copy", "duplicate key"),
            ("cautious", "disable_on_error"),
            ("slotless", '"missing" does not exist'),
            ("unreachable", "could not connect"),
            ("slow", "the writer's log"),
        ):
            contains(found[name]["problem"], reason)
            contains(shop.failed_checks(), f"subscription {name} ")
        wait_until("each failure has one event", lambda: len(shop.events("has failed: ")) == len(names) - 1)
        events = shop.events("has failed: ")
        equal([text for text in ("wrong-password", "secret row") if text in f"{found}{events}"], [])

        cluster.sql('TRUNCATE conflict, "copy", cautious; DROP TRIGGER refuse ON slow')
        cluster.sql("ALTER SUBSCRIPTION cautious ENABLE; ALTER SUBSCRIPTION slotless SET (slot_name = slotless)")
        cluster.sql(f"ALTER SUBSCRIPTION unreachable CONNECTION '{outside.connection}'")
        shop.reports(**dict.fromkeys(names, "running") | {"unused": "idle"})
        wait_until("each recovery has one event", lambda: len(shop.events("runs again")) == len(names) - 1)
        equal(shop.failed_checks(), "")


def stays_awake(space: Workspace) -> None:
    """An enabled subscription prevents a pause while its publisher is down, and a disabled one does not."""
    shop = Shop(space).create("--class", "serverless 0-1 pause 3s")
    with OutsidePostgreSQL() as outside:
        for login in (shop.login, outside.login):
            login.sql("CREATE TABLE received (n int)")
        outside.sql("CREATE PUBLICATION feed FOR TABLE received")
        shop.login.sql(f"CREATE SUBSCRIPTION feed CONNECTION '{outside.connection}' PUBLICATION feed")
        shop.login.sees("SELECT srsubstate FROM pg_subscription_rel", "r")
        outside.stop("fast")
        wait_until("the outage ends", lambda: shop.status().get("isPaused") or FEED in shop.failed_checks(), 1)
        expect(not shop.status().get("isPaused"), "the cluster has paused")
        outside.start()
        position = outside.sql("INSERT INTO received VALUES (1); SELECT pg_current_wal_insert_lsn()")
        outside.sees(f"SELECT confirmed_flush_lsn > '{position}' FROM pg_replication_slots", "t")

        shop.login.sql("ALTER SUBSCRIPTION feed DISABLE")
        wait_until("the cluster pauses", lambda: shop.status().get("isPaused"))
        outside.sql("INSERT INTO received VALUES (2)")
        shop.login.sql("ALTER SUBSCRIPTION feed ENABLE")
        shop.login.sees(rows("received"), "2|2|3")


if __name__ == "__main__":
    run_scenarios(continues, not_durable, failures, stays_awake, setup=Workspace)
