#!/usr/bin/env python3
"""Cancel requests and process IDs through the proxy. Usage: proxy_cancels.py BINARY [SCENARIO...]

The scenario `machines` needs root, and moves the script into namespaces of its own.
"""

import contextlib
import dataclasses
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
from proxy_answers import pool, take_turn
from proxy_wire import SYNC, Request, Session, occupied, outcome, parse, query, run
from support import places
from support.checks import equal
from support.credentials import without_account
from support.hosts import Fleet
from support.machines import Fleet as ServiceFleet
from support.machines import isolate
from support.places import settle, sql
from support.relay import Proxy as Relay
from support.scenarios import run_scenarios
from support.waiting import wait_until
from support.workload import PASSWORD, add_proxy, connect, create_ledger, proxy_address, value

Connection = psycopg.Connection[Any]
CANCELED = "57014"
SLEEPERS = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"


def interrupt(client: Connection, observer: Connection, cancel: Callable[[], object]) -> None:
    """Expects that `cancel` ends a running statement, and leaves its session usable."""
    with ThreadPoolExecutor() as threads:
        statement = threads.submit(client.execute, "SELECT pg_sleep(60)")
        wait_until("the statement runs", lambda: value(observer, SLEEPERS))
        cancel()
        equal(type(statement.exception()), psycopg.errors.QueryCanceled)
    equal(value(client, "SELECT 7"), 7)


def waiting(binary: str) -> None:
    """A statement that is canceled while it waits for a server connection fails during that wait, and never runs."""
    with pool(binary, 1) as (place, address):
        session, insert = Session(address), "INSERT INTO ledger VALUES (1)"

        def wait_for(count: int) -> None:
            place.fleet.until(f"{count} clients wait", lambda: place.status()["proxy"]["waitingClients"] == count)

        for request in (query(insert), Request(parse("named", insert) + run("named") + SYNC)):
            with occupied(address, 1):
                wait_for(0)
                session.send(request)
                wait_for(1)
                session.connection.cancel_safe()
                equal(outcome(session.receive()), [CANCELED])
                # A request that finds the client idle affects neither its next statement nor another client.
                session.connection.cancel_safe()
            equal(outcome(session.ask(query("SELECT count(*) FROM ledger"))), ["0"])
        equal(outcome(session.ask(Request(run("named") + SYNC))), ["26000"])


def process_ids(binary: str) -> None:
    """The ID of the login cancels the client's statement on any server connection, and never another client's."""
    with pool(binary, 2, readers=1) as (place, address), connect(address) as client, connect(address) as other:
        cancel = f"SELECT pg_cancel_backend({client.info.backend_pid})"
        sql(place, f"CREATE USER stranger PASSWORD '{PASSWORD}'")
        for _ in range(2):
            with connect(places.address(place)) as direct:
                for one in (other, direct):
                    take_turn(address, 2)
                    interrupt(client, direct, lambda one=one: equal(value(one, cancel), True))
                interrupt(client, direct, client.cancel_safe)
            place.ask("failover")
            settle(place)

        with connect(places.address(place)) as direct, connect(places.address(place), "stranger") as stranger:
            with occupied(address, 1):
                value(client, "SELECT 1")
                blocked = Session(address)
                direct.execute("SELECT pg_advisory_lock(1)")
                blocked.send(query("SELECT 7 FROM pg_advisory_xact_lock(1)"))
                place.fleet.until("it waits", lambda: value(direct, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
                direct.execute(cancel)
                with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
                    equal(value(stranger, f"SELECT pg_cancel_backend({blocked.connection.info.backend_pid})"), False)
                direct.execute("SELECT pg_advisory_unlock(1)")
                equal(outcome(blocked.receive()), ["7"])


def notifications(binary: str) -> None:
    """A listener recognizes its own notifications by the ID of its login."""
    with pool(binary, 2) as (_, address), connect(address) as listener, connect(address) as other:
        listener.execute("LISTEN news")
        for sender in (listener, other):
            sender.execute("NOTIFY news")
            (received,) = listener.notifies(timeout=120, stop_after=1)
            equal(received.pid == listener.info.backend_pid, sender is listener)


def hosts(binary: str) -> None:
    """A load balancer may send the request to any host, before and after a failover."""
    with Fleet(binary, "postgresql", backup="backup") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        create_ledger(fleet.whole())
        add_proxy(fleet.machines[0])
        addresses = [proxy_address(machine) for machine in fleet.machines]
        targets = [(host, int(port)) for host, port in (one.rsplit(":", 1) for one in addresses)]
        balancer = Relay(*targets[0])
        fleet.endings.append(balancer.close)
        with connect(balancer.address) as client, connect(addresses[1]) as other:
            by_id = f"SELECT pg_cancel_backend({client.info.backend_pid})"
            for has_failover in (False, True):
                if has_failover:
                    fleet.machines[0].ask("failover")
                    fleet.writer()
                for target in targets:
                    balancer.target = target
                    interrupt(client, other, client.cancel_safe)
                interrupt(client, other, lambda: equal(value(other, by_id), True))


def machines(binary: str) -> None:
    """In a service, a client stays on the former writer's host after a failover, but its cancel requests do not."""
    with ServiceFleet(binary) as fleet:
        login = fleet.create("orders", instances=2)
        settings = {"RoleArn": "arn:aws:iam::000000000000:role/proxy", "VpcSubnetIds": ["a"]}
        settings |= {"EngineFamily": "POSTGRESQL", "Auth": [{"IAMAuth": "DISABLED"}]}
        host = fleet.rds.create_db_proxy(DBProxyName="pool", **settings)["DBProxy"]["Endpoint"]
        fleet.rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["orders"])
        dataclasses.replace(login, host=host).sees("SELECT 7", "7")
        account = (f"{host}:{login.port}", login.user, login.password)
        with connect(*account, dbname=login.database) as earlier:
            fleet.rds.failover_db_cluster(DBClusterIdentifier="orders")
            wait_until("the writer has moved", lambda: fleet.members("orders")[0] == "orders-2")
            fleet.wait("orders")
            with connect(*account, dbname=login.database) as later:
                interrupt(later, earlier, later.cancel_safe)
                interrupt(earlier, later, earlier.cancel_safe)
                by_id = f"SELECT pg_cancel_backend({earlier.info.backend_pid})"
                interrupt(earlier, later, lambda: equal(value(later, by_id), True))


if __name__ == "__main__":
    if "machines" in sys.argv[2:] or len(sys.argv) == 2:
        isolate()
    run_scenarios(waiting, process_ids, notifications, hosts, machines, setup=without_account)
