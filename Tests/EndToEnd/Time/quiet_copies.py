#!/usr/bin/env python3
"""Copies run no scheduled jobs and archive no WAL unless that is requested.

Usage: quiet_copies.py BINARY [SCENARIO...]
"""

import re
import shlex

from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.places import address, settle, sql, start
from support.scenarios import run_scenarios
from support.system import free_port

SMALL = ("--replication", "single", "--readers", "0")
CRON = ("shared_preload_libraries=pg_cron", "cron.use_background_workers=on")
LAUNCHERS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_cron scheduler'"
CALLERS = "SELECT coalesce(string_agg(DISTINCT name, ' ' ORDER BY name), 'none') FROM calls"


def configure(place: Place, *parameters: str) -> None:
    place.ask("parameters", "set", *parameters)
    place.ask("patch")
    settle(place)


def copy_of(original: Place, command: str, name: str, *options: str) -> Place:
    copy = original.fleet.place(name)
    original.ask(command, copy.directory, "--name", name, *SMALL, *options)
    return start(copy)


def follow_advice(place: Place, subject: str) -> None:
    """Runs the commands that the status names for turning something on."""
    lines = [line for line in place.ask("status").splitlines() if subject in line]
    equal(len(lines), 1)
    for command in re.findall(r"`borealis ([^`]+)`", lines[0]):
        place.fleet.tool(*shlex.split(command))
    expect(subject not in place.ask("status"), f"the status still reports {subject}")


def postgresql(binary: str) -> None:
    """A job that runs at each start reports its instance to the original, which stands for a partner."""
    with Fleet(binary, "postgresql") as fleet:
        shop = start(fleet.place("shop"), "--engine", "postgresql", "--engine-version", "15", *SMALL)
        sql(shop, "ALTER SYSTEM SET archive_mode = on", "ALTER SYSTEM SET archive_command = 'true'")
        configure(shop, *CRON)
        host, port = address(shop).split(":")
        partner = f"host={host} port={port} user=postgres password={shop.ask('secrets password').strip()}"
        call = "format('INSERT INTO calls VALUES (%L)', current_setting('cluster_name'))"
        sql(shop, "CREATE EXTENSION dblink", "CREATE EXTENSION pg_cron", "CREATE TABLE calls (name text)")
        sql(shop, f"SELECT cron.schedule('@reboot', $$SELECT dblink_exec('{partner}', {call})$$)")

        quiet = copy_of(shop, "clone", "quiet")
        contains(shop.ask("at", "latest", "SELECT 'is ' || current_setting('archive_mode'), pg_sleep(2)"), "is off")
        shop.ask("backups verify", "--rehearse")
        live = copy_of(shop, "restore", "live", "--live")
        fleet.until("the live copy runs the job", lambda: "live-1" in sql(shop, CALLERS))
        equal(sql(shop, CALLERS), "live-1")
        equal([sql(place, "SHOW archive_mode") for place in (quiet, live)], ["off", "on"])
        expect("disabledActions" not in live.status(), live.ask("status"))
        live.stop()

        plan = quiet.ask("sql --cluster", "SET force_parallel_mode = on", "EXPLAIN ANALYZE TABLE calls")
        contains(plan, "Workers Launched: 1")
        contains(quiet.ask("status"), "WAL archiving is off", "subscriptions are off")
        follow_advice(quiet, "scheduled jobs")
        fleet.until("the clone runs the job on request", lambda: sql(shop, CALLERS) == "live-1 quiet-1")
        equal(sql(quiet, "SHOW archive_mode"), "off")


def events(binary: str, engine: str) -> None:
    with Fleet(binary, engine) as fleet:
        shop = start(fleet.place("shop"), "--engine", engine, *SMALL)
        shop.ask("parameters", "set", "event_scheduler=ON")
        sql(shop, "CREATE TABLE calls (server bigint)")
        sql(shop, "CREATE EVENT job ON SCHEDULE EVERY 1 SECOND DO INSERT INTO calls VALUES (@@server_id)")
        own = "SELECT count(*) > 0 FROM calls WHERE server = @@server_id"
        quiet = copy_of(shop, "clone", "quiet")
        state = "SELECT concat('is ', @@event_scheduler)"
        contains(shop.ask("at", "latest", "--parameter", "event_scheduler=ON", state), "is OFF")
        equal(sql(quiet, own), "0")
        follow_advice(quiet, "scheduled events")
        fleet.until("the clone runs the event on request", lambda: sql(quiet, own) == "1")


def mysql(binary: str) -> None:
    events(binary, "mysql")


def mariadb(binary: str) -> None:
    events(binary, "mariadb")


def blue_green(binary: str) -> None:
    """The jobs follow production, and a switch neither ends the WAL archiving nor mixes two clusters in one archive."""
    with Fleet(binary, "postgresql") as fleet:
        options = ("--engine", "postgresql", "--engine-version", "15", "--port", str(free_port()))
        blue, green = start(fleet.place("blue"), *options, "--replication", "single"), fleet.place("green")
        sql(blue, "ALTER SYSTEM SET archive_mode = on")
        configure(blue, *CRON, "wal_level=logical", "archive_command=true blue")

        def expect_jobs(production: Place, standby: Place) -> None:
            fleet.until(f"{production.name} runs jobs", lambda: sql(production, LAUNCHERS) == "1")
            equal(sql(standby, LAUNCHERS), "0")

        try:
            blue.ask("blue-green create", green.directory)
            expect_jobs(blue, green)
            equal(sql(green, "SHOW archive_mode"), "off")
            contains(blue.ask("blue-green switch", fails=True), "production archives its WAL")
            configure(green, "archive_mode=on")
            contains(blue.ask("blue-green switch", fails=True), "the same WAL archive")
            configure(green, "archive_command=true green")
            print(blue.ask("blue-green switch"), end="")
            expect_jobs(green, blue)
            equal(sql(green, "SHOW archive_mode"), "on")

            sql(blue, "SET default_transaction_read_only = off", "ALTER SYSTEM RESET archive_mode")
            blue.ask("patch", "--force")
            contains(blue.ask("blue-green switch", fails=True), "give up the archiving")
            green.ask("parameters", "set", "archive_mode=off")
            blue.ask("blue-green switch")
            expect_jobs(blue, green)
            blue.ask("blue-green finish")
            expect("scheduled jobs" not in blue.ask("status"), blue.ask("status"))
        finally:
            green.ask("down", fails=None)


if __name__ == "__main__":
    run_scenarios(postgresql, mysql, mariadb, blue_green)
