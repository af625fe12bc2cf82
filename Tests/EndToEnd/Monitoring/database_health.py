#!/usr/bin/env python3
"""database_health.py BINARY [SCENARIO...]: checks what `borealis check` and the metrics say about the database itself.

Each scenario causes a problem, and then ends it as the master user with the statement that the finding names.
"""

import contextlib
import dataclasses
import json
import re
import subprocess
import threading
from collections.abc import Iterator

from running import fetch
from support.checks import contains, equal, expect
from support.login import MYSQL, Login
from support.scenarios import run_scenarios
from support.service import Service
from support.system import run
from support.waiting import TIMEOUT, wait_until

REASONS = {"wraparound-near", "wraparound-imminent", "slot-retains-wal", "transaction-old", "database-unknown"}


def findings(service: Service, age: str) -> list[dict[str, str]] | None:
    """The findings for the database, or None if the service has not answered."""
    command = [service.binary, "check", service.directory, "--json", "--max-transaction-age", age]
    found = json.loads(subprocess.run(command, capture_output=True, timeout=TIMEOUT, check=False).stdout)["findings"]
    is_checked = not any(one["reason"] in {"no-leader", "cluster-not-responding"} for one in found)
    return [one for one in found if one["reason"] in REASONS] if is_checked else None


def reported(service: Service, reason: str, part: str, age: str = "1s") -> str:
    def messages() -> list[str]:
        return [one["message"] for one in findings(service, age) or [] if one["reason"] == reason]

    message = wait_until(f"{reason} has '{part}'", lambda: next((one for one in messages() if part in one), ""), 1)
    print(message, flush=True)
    return message


def await_silence(service: Service) -> None:
    wait_until("nothing is reported", lambda: findings(service, "1s") == [], 1)


def statements(message: str) -> list[str]:
    return re.findall("`(.*?)`", message)


def metric(service: Service, name: str, label: str = "") -> float:
    token = "Bearer " + (service.directory / "metrics-token").read_text().strip()
    pattern = re.compile(rf"^borealis_{name}{{\S*{label}\S*}} (\S+)$", re.MULTILINE)
    page = f"{service.endpoint}/metrics"
    return float(wait_until(f"{name} is served", lambda: pattern.search(fetch(page, Authorization=token)[1]))[1])


@contextlib.contextmanager
def running(login: Login, sql: str) -> Iterator[None]:
    """Runs SQL that does not end until the block has ended its session."""
    thread = threading.Thread(target=login.attempt, args=[sql], daemon=True)
    thread.start()
    yield
    thread.join(TIMEOUT)
    expect(not thread.is_alive(), "the session has not ended")


def postgresql(service: Service) -> None:
    group = {"DBClusterParameterGroupName": "small"}
    service.rds.create_db_cluster_parameter_group(
        **group, DBParameterGroupFamily="aurora-postgresql15", Description="-"
    )
    values = {"max_slot_wal_keep_size": "64", "max_prepared_transactions": "2", "rds.logical_replication": "1"}
    parameters = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=parameters)
    master = service.create("shop", instances=2, **group)
    master.sql("CREATE ROLE clerk LOGIN PASSWORD 'clerk'; CREATE TABLE t (n int); GRANT ALL ON t TO clerk")
    equal(metric(service, "oldest_transaction_seconds", '"shop-2"'), 0)
    expect(metric(service, "transaction_id_age") < 1e6, "a new database is old")

    for role, login in ("writer", master), ("reader", service.login("shop", "ReaderEndpoint")):
        login.sees("SELECT count(*) FROM t", "0")
        with running(dataclasses.replace(login, user="clerk", password="clerk"), "SELECT pg_sleep(1000)"):
            message = reported(service, "transaction-old", f"on {role} shop-")
            contains(message, "of user clerk in database shop")
            equal([one for one in findings(service, "6h") or [] if one["reason"] == "transaction-old"], [])
            login.sql(statements(message)[0])

    clerk = dataclasses.replace(master, user="clerk", password="clerk")
    clerk.sql("BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'it''s'")
    rollback = statements(reported(service, "transaction-old", "prepared transaction of user clerk"))[1]
    master.sql("GRANT clerk TO CURRENT_USER")
    master.sql(rollback, "options=-crole=clerk")

    master.sql("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
    master.sql("SELECT count(pg_logical_emit_message(true, 'x', repeat('x', 1000000))) FROM generate_series(1, 36)")
    message = reported(service, "slot-retains-wal", "slot feed")
    expect(metric(service, "replication_slot_retained_bytes", '"feed"') > 32e6, "the slot's WAL is not measured")
    master.sql(statements(message)[0])
    await_silence(service)
    wraparound(service, master)


def wraparound(service: Service, master: Login) -> None:
    """A billion transactions take too long, so the superuser ages a table that a transaction keeps vacuum from."""
    aged = "((txid_current() + (1::bigint << 32) - 1100000000) % (1::bigint << 32))::text::xid"
    multixact = "((1::bigint << 32) - 1900000000)::text::xid"
    master.sql("BEGIN; LOCK t IN SHARE MODE; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'forgotten'")
    changes = [f"UPDATE pg_class SET relfrozenxid = {aged}, relminmxid = {multixact} WHERE relname = 't'"]
    changes += [f"UPDATE pg_database SET datfrozenxid = {aged}, datminmxid = {multixact} WHERE datname = 'shop'"]
    run(service.binary, "sql", "--cluster", *service.cluster_directories(), "--database", "shop", "; ".join(changes))
    reported(service, "wraparound-near", "transaction ID of database shop has the age 1100 million")
    reported(service, "wraparound-imminent", "multixact ID of database shop has the age 1900 million")
    expect(metric(service, "transaction_id_age") > 1e9 < metric(service, "multixact_id_age"), "the ages are not served")
    master.sql(statements(reported(service, "transaction-old", "'forgotten'"))[1])
    await_silence(service)


def mysql(service: Service) -> None:
    """The server is MySQL if its `mysqld` is on the PATH, and otherwise MariaDB."""
    group = {"DBClusterParameterGroupName": "east"}
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily="aurora-mysql8.0", Description="-")
    zone = {"ParameterName": "time_zone", "ParameterValue": "+09:00", "ApplyMethod": "immediate"}
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=[zone])
    master = service.create("shop", MYSQL, instances=2, **group)
    print(master.sql("SELECT version(), @@time_zone"))
    master.sql("CREATE TABLE t (n int PRIMARY KEY); CREATE USER clerk IDENTIFIED BY 'clerk'; GRANT ALL ON t TO clerk")
    equal(metric(service, "oldest_transaction_seconds", '"shop-2"'), 0)

    for role, login in ("writer", master), ("reader", service.login("shop", "ReaderEndpoint")):
        clerk = dataclasses.replace(login, user="clerk", password="clerk")
        clerk.sees("SELECT count(*) FROM t", "0")
        with running(clerk, "BEGIN; SELECT * FROM t; DO SLEEP(1000)"):
            message = reported(service, "transaction-old", f"on {role} shop-")
            contains(message, "of user clerk in database shop")
            expect("hours" not in message, "the time zone was taken for the transaction's age")
            login.sql(statements(message)[0])

    dataclasses.replace(master, user="clerk", password="clerk").sql(
        "XA START 'x'; INSERT INTO t VALUES (1); XA END 'x'; XA PREPARE 'x'"
    )
    recover, _, rollback = statements(reported(service, "transaction-old", "prepared transaction"))
    master.sql(f"{rollback} '{master.sql(recover).split()[-1]}'")
    await_silence(service)


if __name__ == "__main__":
    run_scenarios(postgresql, mysql, setup=Service)
