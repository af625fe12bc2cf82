#!/usr/bin/env python3
"""Tests which address MySQL sees for a relayed client, and that a service's endpoints avoid a reader that differs."""

import contextlib
import dataclasses
import sys
from typing import Any

sys.dont_write_bytecode = True
import pymysql
from support import hosts, machines
from support.checks import contains, equal
from support.login import MYSQL, Login
from support.places import start
from support.scenarios import run_scenarios
from support.service import Service
from support.sessions import login, sql
from support.waiting import TIMEOUT, wait_until

ACCOUNTS = ("CREATE USER IF NOT EXISTS near@'127.0.0.1'", "CREATE USER IF NOT EXISTS anywhere")
TLS = {"ssl": {"check_hostname": False}}


def attempt(host: str, port: int, user: str, source: str, **options: Any) -> str:
    """Logs in without a password from an address of this machine, and returns `USER()` or the error."""
    try:
        with pymysql.connect(host=host, port=port, user=user, bind_address=source, **options) as line:
            return str(ask(line, "SELECT USER()"))
    except pymysql.MySQLError as error:
        return str(error)


def ask(line: pymysql.Connection, query: str) -> object:
    with line.cursor() as cursor:
        cursor.execute(query)
        return cursor.fetchone()[0]


def expect_remote(host: str, port: int) -> None:
    equal(attempt(host, port, "anywhere", machines.CLIENT, **TLS), "anywhere@127.255.255.254")
    for source in (machines.CLIENT, "127.0.0.77"):
        contains(attempt(host, port, "near", source, **TLS), "Access denied")
    equal(attempt(host, port, "near", "127.0.0.1", **TLS), "near@127.0.0.1")


def listening(binary: str) -> None:
    """A client of `--listen` is remote for the accounts, needs TLS, and is admitted under an allow-list."""
    with hosts.Fleet(binary, "mariadb") as fleet:
        options = ["--engine", "mariadb", "--replication", "single", "--readers", "0", "--listen", machines.CLIENT]
        place = start(fleet.place("main"), *options, "--allow", f"{machines.CLIENT}/32")
        sql(place, *ACCOUNTS)
        port = login(place)["port"]
        expect_remote(machines.CLIENT, port)
        contains(attempt(machines.CLIENT, port, "anywhere", machines.CLIENT, ssl_disabled=True), "Access denied")


def on_hosts(binary: str) -> None:
    """The endpoint of each host, whichever has the writer, does not turn another address into 127.0.0.1."""
    with hosts.Fleet(binary, "mariadb") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        sql(fleet.writer(), *ACCOUNTS)
        for machine in fleet.machines:
            sql(machine, "DO 0")
            host, port = login(machine)["host"], login(machine)["port"]
            contains(attempt(host, port, "near", "127.0.0.77", **TLS), "Access denied")
            equal(attempt(host, port, "anywhere", "127.0.0.77", **TLS), "anywhere@127.0.0.77")


def one_machine(binary: str) -> None:
    """A client of a service's endpoint is remote for the accounts."""
    with Service(binary) as service:
        master = service.create("shop", MYSQL)
        master.sql("; ".join(ACCOUNTS))
        expect_remote(master.host, master.port)


def connect(account: Login) -> pymysql.Connection:
    return pymysql.connect(
        host=account.host, port=account.port, user=account.user, password=account.password, database=account.database,
        autocommit=True, read_timeout=TIMEOUT, **TLS,
    )  # fmt: skip


def is_closed(line: pymysql.Connection) -> bool:
    with contextlib.suppress(pymysql.OperationalError):
        return not ask(line, "SELECT 1")
    return True


def several_machines(binary: str) -> None:
    """A gateway's client is not local, and a custom endpoint leaves a reader that keeps differing."""
    fleet = machines.Fleet(binary)
    fleet.environment |= {"BOREALIS_MYSQL_READER_GUARDS": "off"}
    with fleet:
        master = fleet.create("shop", MYSQL, instances=2)
        master.sql("; ".join(ACCOUNTS))
        contains(attempt(master.host, master.port, "near", machines.CLIENT, **TLS), "Access denied")
        own = dataclasses.replace(master, host=fleet.instance(fleet.members("shop")[1])["Endpoint"]["Address"])
        made = fleet.rds.create_db_cluster_endpoint(
            DBClusterIdentifier="shop", DBClusterEndpointIdentifier="reports", EndpointType="ANY"
        )
        custom = dataclasses.replace(master, host=made["Endpoint"])
        master.sql("CREATE TABLE t (id INT PRIMARY KEY, body TEXT); INSERT INTO t VALUES (1, 'who will win')")
        differ = "SET innodb_ft_enable_stopword = OFF; CREATE FULLTEXT INDEX words ON t (body)"
        first = wait_until("the reader answers", lambda: own.attempt("SELECT @@server_id").stdout)
        master.sql(differ)
        wait_until("it is replaced", lambda: own.attempt("SELECT @@server_id").stdout not in ("", first))

        def on_reader() -> pymysql.Connection | None:
            with contextlib.suppress(pymysql.MySQLError):
                line = connect(custom)
                return line if ask(line, "SELECT @@read_only") else line.close()
            return None

        shared, direct = wait_until("the custom endpoint leads to the reader", on_reader), connect(own)
        master.sql("DROP INDEX words ON t; " + differ)
        wait_until("the client of the custom endpoint is disconnected", lambda: is_closed(shared))
        equal({custom.sql("SELECT @@read_only") for _ in range(12)}, {"0"})
        equal(ask(direct, "SELECT @@read_only"), 1)


if __name__ == "__main__":
    if sys.argv[2:] != ["on_hosts"]:
        machines.isolate()
    run_scenarios(listening, on_hosts, one_machine, several_machines)
