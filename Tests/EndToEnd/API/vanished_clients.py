#!/usr/bin/env python3
"""Clients and machines vanish without closing their connections, and their sessions must release their locks.

It needs root. No scenario fails for being slow: each waits for less than the default six minutes, and prints its time.
"""

import dataclasses
import itertools
import time

import psycopg
import pymysql
from support import machines, places
from support.checks import equal
from support.credentials import without_account
from support.hosts import Fleet, Namespaces
from support.login import MYSQL, PASSWORD, POSTGRESQL, USER, Login
from support.machines import isolate
from support.scenarios import run_scenarios
from support.service import SMALL
from support.system import run
from support.waiting import wait_until

SERVER = "10.77.0.9"
SHORT = {
    POSTGRESQL: {"tcp_keepalives_idle": "2", "tcp_keepalives_interval": "1", "tcp_keepalives_count": "3"},
    MYSQL: {"tcp_keepalive_time": "2", "tcp_keepalive_interval": "1", "tcp_keepalive_probes": "3"},
}


class Session:
    """A client that holds a lock."""

    numbers = itertools.count(1)

    def __init__(self, login: Login, locks: bool = True) -> None:
        self.login = login
        target = {"host": login.host, "port": login.port, "user": login.user, "password": login.password}
        if login.engine == POSTGRESQL:
            self.connection = psycopg.connect(**target, dbname=login.database, autocommit=True)
        else:
            self.connection = pymysql.connect(**target, ssl={"check_hostname": False})
        if locks:
            self.lock()

    def lock(self) -> "Session":
        number = next(self.numbers)
        statement, self.question = {
            POSTGRESQL: (f"SELECT pg_advisory_lock({number})", f"SELECT pg_try_advisory_xact_lock({number})::int"),
            MYSQL: (f"DO GET_LOCK('{number}', 0)", f"SELECT IS_FREE_LOCK('{number}')"),
        }[self.login.engine]
        self.connection.cursor().execute(statement)
        return self

    def receiving(self, size: int) -> "Session":
        """Makes the server send a message ten times a second, which the client does not read."""
        loop = f"DO $$BEGIN LOOP RAISE NOTICE '%', repeat('x', {size}); PERFORM pg_sleep(0.1); END LOOP; END$$"
        if self.login.engine == POSTGRESQL:
            self.connection.pgconn.send_query(loop.encode())
        else:
            self.connection.query(f"BEGIN NOT ATOMIC LOOP SELECT repeat('x', {size}), SLEEP(0.1); END LOOP; END")
        return self

    def is_locked(self) -> bool:
        connection = Session(self.login, locks=False).connection
        with connection, connection.cursor() as cursor:
            cursor.execute(self.question)
            return cursor.fetchone()[0] == 0


def idle_and_busy(*logins: Login) -> list[Session]:
    return [session for login in logins for session in (Session(login), Session(login).receiving(1))]


def expect_release(what: str, sessions: list[Session]) -> None:
    began = time.monotonic()
    for session in sessions:
        wait_until(f"`{session.question}` gives 1", lambda one=session: not one.is_locked())
    print(f"{what}: the locks were released after {time.monotonic() - began:.1f} s", flush=True)


def vanish(*logins: Login) -> None:
    """Drops all packets of some clients. Idle clients and those that do not read must keep their sessions."""
    live = [session for login in logins for session in (Session(login), Session(login).receiving(4_000_000))]
    before = local_ports()
    lost = idle_and_busy(*logins)
    rule = f"tcp sport {{ {', '.join(local_ports() - before)} }} drop"
    run("nft", f"table ip lost {{ chain out {{ type filter hook output priority 0; {rule}; }}; }}")
    expect_release("clients vanished", lost)
    for session in live:
        equal(session.is_locked(), True)
        session.connection.close()
    run("nft", "delete table ip lost")


def local_ports() -> set[str]:
    return {line.split()[2].split(":")[1] for line in run("ss", "-4tnH", "state", "established").splitlines()}


def one_machine(binary: str, engine: str, kind: str) -> None:
    network = Namespaces("a")
    run("ip", "link", "add", engine, "type", "veth", "peer", "eth1", "netns", network.holders["a"].pid)
    run("ip", "link", "set", engine, "master", "hub", "up")
    run("ip", "neighbor", "flush", "dev", "hub")
    network.run("a", "ip -batch -", f"address add {SERVER}/24 dev eth1\nlink set eth1 up\n")
    with Fleet(binary, engine, lambda: network) as fleet:
        place = fleet.place("shop", network.inside("a"))
        places.start(place, "--engine", engine, *SMALL, "--readers", "0", "--port", "5432", "--listen", SERVER)
        place.ask("set", *(f"parameters.{name}={value}" for name, value in SHORT[kind].items()))
        if kind == POSTGRESQL:
            places.sql(place, f"CREATE USER {USER} PASSWORD '{PASSWORD}'")
            place.ask("proxy add", "--port", "6432")
            vanish(*(Login(kind, SERVER, port, database="postgres") for port in (5432, 6432)))
        else:
            places.sql(place, f"CREATE USER {USER} IDENTIFIED BY '{PASSWORD}'")
            place.ask("set", "parameters.net_write_timeout=3600")
            vanish(Login(kind, SERVER, 5432, database=""))
        run("ip", "link", "delete", engine)


def postgresql(binary: str) -> None:
    """The endpoint and the proxy follow the parameters without a restart."""
    one_machine(binary, "postgresql", POSTGRESQL)


def mariadb(binary: str) -> None:
    one_machine(binary, "mariadb", MYSQL)


def service(binary: str) -> None:
    """A machine with a gateway and a proxy is lost. Another gateway then follows the parameter group."""
    with machines.Fleet(binary) as fleet:
        group = {"DBClusterParameterGroupName": "times"}
        family = fleet.rds.describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"][0]
        fleet.rds.create_db_cluster_parameter_group(
            **group, DBParameterGroupFamily=family["DBParameterGroupFamily"], Description="times"
        )
        login = fleet.create("orders", **group)
        (first,) = fleet.hosts()
        mysql = fleet.create("shop", MYSQL)
        equal(fleet.hosts().count(first), 1)
        fleet.add_instance("orders", "orders-2")
        fleet.wait("orders")
        proxy = fleet.rds.create_db_proxy(
            DBProxyName="pool", EngineFamily="POSTGRESQL", RoleArn="arn:aws:iam::000000000000:role/proxy",
            VpcSubnetIds=["subnet-1"], Auth=[{"AuthScheme": "SECRETS", "IAMAuth": "DISABLED"}],
        )["DBProxy"]  # fmt: skip
        fleet.rds.register_db_proxy_targets(DBProxyName="pool", DBClusterIdentifiers=["orders"])
        pooled = dataclasses.replace(login, host=proxy["Endpoint"])
        pooled.sees("SELECT 1", "1")
        fleet.front = first
        fleet.route()
        # These clients stay with the proxy of the first machine, which then connects to another machine's server.
        early = [Session(pooled, locks=False) for _ in range(2)]
        fleet.rds.failover_db_cluster(DBClusterIdentifier="orders")
        wait_until("the writer has moved", lambda: fleet.members("orders")[0] == "orders-2")
        fleet.wait("orders")
        sessions = [early[0].lock(), early[1].lock().receiving(1), *idle_and_busy(login, pooled), Session(mysql)]
        started = login.sql("SELECT pg_postmaster_start_time()")
        fleet.machines[first].lose()
        expect_release("machine lost", sessions)
        equal(login.sql("SELECT pg_postmaster_start_time()"), started)

        changes = [
            {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "immediate"}
            for name, value in SHORT[POSTGRESQL].items()
        ]
        fleet.leader()
        fleet.rds.modify_db_cluster_parameter_group(**group, Parameters=changes)
        vanish(login, pooled)


if __name__ == "__main__":
    isolate()
    run_scenarios(postgresql, mariadb, service, setup=without_account)
