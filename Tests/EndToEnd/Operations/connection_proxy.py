#!/usr/bin/env python3
"""The connection proxy, with real drivers. Usage: connection_proxy.py BINARY [SCENARIO...]"""

import asyncio
import re
import resource
import subprocess
import time
from pathlib import Path

import asyncpg
import psycopg
from proxy_wire import speed_up_logins
from support import places
from support.checks import equal, expect
from support.credentials import credentials_file, new_key, token, without_account
from support.hosts import Fleet, Namespaces, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.system import free_port
from support.workload import (
    IS_FULL_SIZE,
    PASSWORD,
    SINGLE,
    USER,
    Load,
    add_proxy,
    connect,
    create_ledger,
    proxy_address,
    shop,
    value,
)


def memory(place: Place) -> int:
    (process,) = place.running.values()
    return int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0]) * 1024


async def open_clients(address: str, count: int) -> list[asyncpg.Connection]:
    host, port = address.rsplit(":", 1)
    limit = asyncio.Semaphore(200)

    async def open_one() -> asyncpg.Connection:
        async with limit:
            return await asyncpg.connect(
                host=host, port=port, user=USER, password=PASSWORD, database="postgres", ssl=False, timeout=300
            )

    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    return await asyncio.gather(*(open_one() for _ in range(count)))


async def ask_all(clients: list[asyncpg.Connection]) -> None:
    answers = await asyncio.gather(*(one.fetchval("SELECT $1::int", i) for i, one in enumerate(clients)))
    equal(answers, list(range(len(clients))))


def drivers(binary: str) -> None:
    """psycopg, asyncpg and pgjdbc prepare statements on the server at their defaults."""
    with Fleet(binary, "postgresql") as fleet:
        address = add_proxy(shop(fleet, *SINGLE, "--readers", "0"), "--max-connections-percent", "12")
        with connect(address, autocommit=False) as first, connect(address, autocommit=False) as second:
            for number in range(40):
                connection = (first, second)[number % 2]
                equal(connection.execute("SELECT %s + 1", [number]).fetchall(), [(number + 1,)])
                if number % 3 == 0:
                    connection.commit()
                if number % 16 == 15:
                    connection.rollback()
            with first.cursor().copy("COPY ledger (n) FROM STDIN") as copy:
                copy.write("-1\n-2\n")
            first.commit()
            equal(value(second, "SELECT count(*) FROM ledger"), 2)

        async def use_asyncpg() -> None:
            clients = await open_clients(address, 50)
            for _ in range(3):
                await ask_all(clients)
            # The driver cancels the statement at its timeout.
            await asyncio.gather(clients[0].execute("SELECT pg_sleep(600)", timeout=0.5), return_exceptions=True)
            await ask_all(clients)

        asyncio.run(use_asyncpg())
        url = f"jdbc:postgresql://{address}/postgres?user={USER}&password={PASSWORD}"
        command = ["java", "-cp", "/usr/share/java/postgresql.jar", str(Path(__file__).with_name("Drivers.java")), url]
        equal(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout, "820\n")


def session_roles(binary: str) -> None:
    """A client keeps its server process only if its role has session pooling."""
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0")
        address = add_proxy(place)
        for option, pinned in [("--session-role", 1), ("--remove-session-role", 0)]:
            place.ask("proxy modify", option, USER)
            with connect(address) as connection:
                equal(value(connection, "SELECT 7"), 7)

                def is_counted(pinned: int = pinned) -> bool:
                    status = place.status()["proxy"]
                    return (status["clients"], status["pinnedClients"]) == (1, pinned)

                fleet.until(f"{pinned} clients are pinned", is_counted)


def failovers(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet)
        address = add_proxy(place)
        rounds, clients = (20, 200) if IS_FULL_SIZE else (3, 40)
        with Load(fleet, [address], clients) as load:
            for _ in range(rounds):
                place.ask("failover")
                settle(place)
                load.goes_on()
        load.check(place, without_errors=True)
        print(f"{rounds} failovers, {clients} clients, {sum(load.counts)} commits: {load.longest_pause:.2f} s at most")

        # Only statements in flight fail when the writer is killed, and they are not repeated.
        with connect(address) as idle, Load(fleet, [address], clients) as load:
            place.ask("chaos", "kill-writer")
            load.goes_on()
            equal(value(idle, "SELECT pg_is_in_recovery()"), False)
        load.check(place, without_errors=False)
        settle(place)
        with connect(address, autocommit=False) as unfinished:
            unfinished.execute("INSERT INTO ledger VALUES (-1)")
            place.ask("failover")
            try:
                unfinished.commit()
                expect(False, "a transaction has been committed that the old writer had begun")
            except psycopg.OperationalError:
                equal(sql(place, "SELECT count(*) FROM ledger WHERE n = -1"), "0")


def supervision(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--key", new_key(fleet))
        taken = places.address(place).split(":")[1]
        expect("cannot listen" in place.ask("proxy add", "--port", taken, fails=True), "a used port was taken")
        address = add_proxy(place, "--reader-port", str(free_port()))
        expect("already has" in place.ask("proxy add", fails=True), "a second proxy was added")
        with connect(place.status()["proxy"]["readerAddress"]) as reader:
            equal(value(reader, "SELECT pg_is_in_recovery()"), True)

        def works(user: str = USER, password: str = PASSWORD) -> bool:
            return places.client("postgresql", address, user, password) is None

        equal((works(), works(password="wrong"), works("unknown")), (True, False, False))
        sql(place, f"ALTER USER {USER} PASSWORD 'second'")
        equal((works(), works(password="second")), (False, True))
        sql(place, f"ALTER USER {USER} PASSWORD '{PASSWORD}'")
        place.kill()
        fleet.unmount(fleet.work)
        start(place)
        fleet.until("the proxy has its port after a restart", works)
        place.ask("secrets rotate-password")
        expect(works("postgres", place.ask("secrets password").strip()), "the new password does not work")
        place.ask("proxy remove")
        equal(works(), False)


def tokens(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--iam-credentials", credentials_file(fleet))
        sql(place, "CREATE USER other IN ROLE rds_iam", "CREATE USER third IN ROLE rds_iam")
        address = add_proxy(place, "--iam")
        good = token(address, "other")
        with connect(address, "other", good) as connection:
            equal(value(connection, "SELECT current_user"), "other")
            for user, bad in [("third", good), ("other", good[:-1] + "x"), (USER, PASSWORD), ("other", "")]:
                expect(places.client("postgresql", address, user, bad), f"{user} has logged in with {bad[-9:]!r}")
            expect(places.client("postgresql", address, "other", good, tls=False), "a token was taken without TLS")
            place.ask("failover")
            equal(value(connection, "SELECT current_user"), "other")


def revocations(binary: str) -> None:
    """A client that the cluster endpoint would refuse is refused, although another one keeps its pool busy."""
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0", "--iam-credentials", credentials_file(fleet))
        sql(place, 'CREATE DATABASE "H R"', "CREATE ROLE staff", "CREATE ROLE tokens IN ROLE rds_iam")
        for options in [(), ("--iam",)]:
            address = add_proxy(place, *options)
            secret = token(address, "ann") if options else PASSWORD
            membership = ("GRANT tokens TO ann", "REVOKE tokens FROM ann")
            create = f"CREATE USER ann PASSWORD '{PASSWORD}' IN ROLE {'tokens' if options else 'staff'}"

            def is_admitted(database: str = "H R", at: str = address, secret: str = secret) -> bool:
                try:
                    with connect(at, "ann", secret, dbname=database) as connection:
                        return value(connection, "SELECT 7") == 7
                except psycopg.OperationalError:
                    return False

            sql(place, create)
            for revoke, grant in [
                ('REVOKE CONNECT ON DATABASE "H R" FROM PUBLIC', 'GRANT CONNECT ON DATABASE "H R" TO PUBLIC'),
                ('ALTER DATABASE "H R" ALLOW_CONNECTIONS false', 'ALTER DATABASE "H R" ALLOW_CONNECTIONS true'),
                ('ALTER DATABASE "H R" CONNECTION LIMIT 0', 'ALTER DATABASE "H R" CONNECTION LIMIT -1'),
                ("ALTER ROLE ann NOLOGIN", "ALTER ROLE ann LOGIN"),
                ("ALTER ROLE ann CONNECTION LIMIT 0", "ALTER ROLE ann CONNECTION LIMIT -1"),
                membership[::-1] if options else membership,
                ("DROP ROLE ann", None),
            ]:
                fleet.until(f"a client is admitted before {revoke}", is_admitted)
                # The open transaction keeps its server connection from expiring.
                with connect(address, "ann", secret, dbname="H R", autocommit=False) as earlier:
                    value(earlier, "SELECT 7")
                    sql(place, revoke)
                expect(not is_admitted() and not is_admitted(), f"a new client is admitted after {revoke}")
                expect(is_admitted("postgres") == ("H R" in revoke), f"another database is wrong after {revoke}")
                if grant:
                    sql(place, grant)
            place.ask("proxy remove")


def allow_list(binary: str) -> None:
    """A change of the allow-list applies to the proxy when the command returns, with passwords and with tokens."""
    with Fleet(binary, "postgresql", Namespaces) as fleet:
        place = fleet.place("shop", fleet.network.inside("a"))
        listen = ("--region", "one", "--listen", "192.0.2.1:7500", "--insecure")
        start(place, "--engine", "postgresql", *SINGLE, *listen, "--iam-credentials", credentials_file(fleet))
        sql(place, f"CREATE USER {USER} PASSWORD '{PASSWORD}'", "CREATE USER other IN ROLE rds_iam")

        def is_admitted(address: str, user: str, secret: str) -> bool:
            return places.client("postgresql", address, user, secret, prefix=fleet.network.inside("c")) is None

        for options in [(), ("--iam",)]:
            address = add_proxy(place, *options)
            login = ("other", token(address, "other")) if options else (USER, PASSWORD)
            for _ in range(3):
                expect(is_admitted(address, *login), "an allowed client is refused")
                place.ask("allow", "192.0.2.2")
                expect(not is_admitted(address, *login), "a client outside the allow-list is admitted")
                place.ask("allow", "--all")
            place.ask("proxy remove")


def pause(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0", "--class", "serverless 0-2 pause 5s")
        speed_up_logins(place)
        address = add_proxy(place)

        async def idle_and_wake() -> None:
            clients = await open_clients(address, 1000 if IS_FULL_SIZE else 100)
            for _ in range(2):
                await ask_all(clients)
                fleet.until("the writer has paused", lambda: place.status()["instances"][0]["state"] == "paused")
                equal(place.status()["proxy"]["clients"], len(clients))
            begin = time.monotonic()
            await ask_all(clients[:1])
            print(f"{len(clients)} idle clients: the first answer after a pause took {time.monotonic() - begin:.2f} s")

        asyncio.run(idle_and_wake())


def many_clients(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, "--readers", "0", "--class", "local.small")
        speed_up_logins(place)
        address = add_proxy(place)

        async def use() -> None:
            before = memory(place)
            clients = await open_clients(address, 10_000 if IS_FULL_SIZE else 500)
            for _ in range(3):
                await ask_all(clients)
            used = memory(place) - before
            print(f"{len(clients)} clients: the cluster's process has grown by {used / 1e6:.0f} MB")
            expect(used < 200e6, "the proxy has used too much memory")

        asyncio.run(use())


def hosts(binary: str) -> None:
    """Every host runs the proxy, and holds its clients when another host asks for a failover."""
    with Fleet(binary, "postgresql", backup="backup") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        create_ledger(fleet.whole())
        add_proxy(fleet.machines[0])
        addresses = [proxy_address(machine) for machine in fleet.machines]
        with Load(fleet, addresses, 30) as load:
            for machine in fleet.machines:
                machine.ask("failover")
                fleet.writer()
                load.goes_on()
            expect("was restarted" in fleet.machines[1].ask("patch", "--force"), "nothing was restarted")
        load.check(fleet.machines[0], without_errors=True)
        print(f"three failovers and a patch on three hosts: {load.longest_pause:.2f} s at most")


if __name__ == "__main__":
    run_scenarios(
        drivers,
        session_roles,
        failovers,
        supervision,
        tokens,
        revocations,
        allow_list,
        pause,
        many_clients,
        hosts,
        setup=without_account,
    )
