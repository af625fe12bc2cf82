#!/usr/bin/env python3
"""IAM tokens, password rotation and allow-lists, with real clients. Usage: logins.py BINARY [SCENARIO...]"""

import concurrent.futures
import contextlib
import datetime
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest import mock

from support.checks import equal, expect
from support.credentials import credentials_file, new_key, token, without_account
from support.hosts import Fleet, Namespaces, Place
from support.places import address, client, settle, sql, start
from support.scenarios import run_scenarios
from support.system import free_port

SINGLE = ("--replication", "single")
ROTATIONS = int(os.environ.get("BOREALIS_ROTATIONS", "4"))
SUPERUSERS = {"postgresql": "postgres", "mariadb": "admin", "mysql": "admin"}


def is_denied(error: str | None) -> bool:
    """Whether a login has failed because of its password, and not because of a failover."""
    return any(text in (error or "") for text in ("authentication failed", "Access denied"))


def tokens(binary: str, engine: str) -> None:
    with Fleet(binary, engine) as fleet:
        listen, options = f"127.0.0.1:{free_port()}", [*SINGLE, "--iam-credentials", credentials_file(fleet)]
        shop = start(fleet.place("shop"), "--engine", engine, *options, "--region", "one", "--listen", listen)
        for user in ("app", "other"):
            if engine == "postgresql":
                sql(shop, f"CREATE USER {user} PASSWORD 'unused'", f"GRANT rds_iam TO {user}")
            else:
                sql(shop, f"CREATE USER {user} IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
        follow = ["--follow", listen, "--region", "two", "--listen", f"127.0.0.1:{free_port()}", "--readers", "0"]
        far = start(fleet.place("far"), *follow, *options)
        writer = address(shop)
        command = ["aws", "rds", "generate-db-auth-token", "--username", "app", "--hostname", writer.split(":")[0]]
        good = subprocess.run([*command, "--port", writer.split(":")[1]], capture_output=True, text=True, check=True)
        good = good.stdout.strip()
        equal(client(engine, writer, "app", good), None)
        for target in (address(shop, "reader"), address(shop, "demo-2"), address(far, "reader"), address(far)):
            fleet.until(f"{target} takes a token", lambda at=target: not client(engine, at, "app", token(at, "app")))

        earlier = datetime.datetime.now(datetime.UTC).replace(tzinfo=None) - datetime.timedelta(minutes=16)
        with mock.patch("botocore.auth.get_current_datetime", return_value=earlier):
            expired = token(writer, "app")
        for name, bad in {
            "expired": expired,
            "altered": good[:-1] + ("0" if good[-1] != "0" else "1"),
            "prolonged": expired.replace("Expires=900", "Expires=9000"),
            "another user's": token(writer, "other"),
            "renamed": token(writer, "other").replace("DBUser=other", "DBUser=app"),
            "another cluster's": token(f"127.0.0.1:{free_port()}", "app"),
            "another secret's": token(writer, "app", secret="wrong"),
            "a limited key's": token(writer, "app", "LIMITED", "limited"),
            "no": "unused",
        }.items():
            expect(is_denied(client(engine, writer, "app", bad)), f"{name} token was not refused")
        expect(client(engine, writer, "app", good, tls=False), "a token was taken without TLS")
        equal(client(engine, writer, "other", token(writer, "other", "LIMITED", "limited")), None)

        shop.ask("failover")
        settle(shop)
        equal(client(engine, writer, "app", good), None)
        credentials = Path(options[-1])
        credentials.write_text(credentials.read_text().replace("database_users", "database-users"))
        for user in ("app", "other"):
            expect(is_denied(client(engine, writer, user, token(writer, user, "LIMITED", "limited"))), "a slip admits")
        fleet.until("the check warns", lambda: "is invalid in line 7" in shop.ask("check", fails=None))
        expect("is invalid in line 7" in fleet.place("new").ask("up", "--engine", engine, *options, fails=True), "up")
        credentials.write_text("")
        expect(is_denied(client(engine, writer, "app", good)), "the token of a removed key was taken")
        fleet.until("the status warns", lambda: "no readable access key" in shop.ask("status"))


@contextlib.contextmanager
def caching_clients(engine: str, places: list[Place]) -> Iterator[Callable[[], None]]:
    """Logs in all the time with cached passwords, and expects that no login is denied.

    Yields a function that waits until each client has used its old password, and has then read the secret again.
    """
    is_over, denials, logins = threading.Event(), [], []
    refreshes = [threading.Event() for _ in range(2)]

    def log_in(place: Place, endpoint: str, refresh: threading.Event) -> None:
        target, password = address(place, endpoint), place.ask("secrets password").strip()
        while not is_over.is_set():
            is_due = refresh.is_set()
            error = client(engine, target, SUPERUSERS[engine], password)
            (denials if is_denied(error) else logins).append(error)
            if is_due and (error is None or denials):
                password = place.ask("secrets password").strip()
                refresh.clear()

    def refresh_all() -> None:
        for refresh in refreshes:
            refresh.set()
        places[0].fleet.until("the clients have read the secret", lambda: not any(one.is_set() for one in refreshes))

    work = zip((places[0], places[-1]), ("cluster", "reader"), refreshes, strict=True)
    threads = [threading.Thread(target=log_in, args=arguments) for arguments in work]
    for thread in threads:
        thread.start()
    try:
        refresh_all()
        yield refresh_all
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
    equal(denials, [])
    print(f"{engine}: {logins.count(None)} logins in {ROTATIONS} rotations, of which none was denied", flush=True)


def rotations(binary: str, engine: str) -> None:
    with Fleet(binary, engine) as fleet:
        shop = start(fleet.place("shop"), "--engine", engine, *SINGLE, "--key", new_key(fleet))

        def password() -> str:
            return shop.ask("secrets password").strip()

        def works(text: str) -> bool:
            error = client(engine, address(shop), SUPERUSERS[engine], text)
            expect(error is None or is_denied(error), error)
            return error is None

        first = password()
        with caching_clients(engine, [shop]) as refresh:
            for number in range(ROTATIONS):
                before = password()
                shop.ask("secrets rotate", "--overlap", "1h")
                if number % 4 == 1:
                    shop.ask("failover")
                    settle(shop)
                refresh()
        equal((works(first), works(before), works(password())), (False, True, True))

        shop.kill()
        fleet.unmount(fleet.work)
        start(shop)
        expect(works(before), "a restart has ended the overlap")
        before = password()
        shop.ask("secrets rotate-password")
        equal((works(before), works(password())), (False, True))
        shop.ask("snapshot", "before")
        before = password()
        shop.ask("secrets rotate", "--overlap", "2s", "--every", "1h")
        fleet.until("the overlap has ended", lambda: "previousPasswordExpires" not in shop.status()["security"])
        equal((works(before), works(password())), (False, True))
        shop.ask("backtrack", "--to", "snapshot:before", "--yes")
        equal((works(before), works(password())), (False, True))
        settle(shop)
        shop.ask("secrets rotate", "--every", "2s")
        before = password()
        fleet.until("the schedule has rotated the password", lambda: password() != before)
        shop.ask("secrets rotate", "--every", "off")
        expect(works(password()) and "nextPasswordRotation" not in shop.status()["security"], shop.ask("status"))


def change_by_sql(place: Place, engine: str, password: str) -> str:
    clause = "PASSWORD" if engine == "postgresql" else "IDENTIFIED BY"
    sql(place, f"ALTER USER {SUPERUSERS[engine]} {clause} '{password}'")
    return password


def rotate(place: Place, *options: str) -> str:
    place.ask("secrets rotate", *options)
    return place.ask("secrets password").strip()


def replaced(binary: str, engine: str) -> None:
    """A replaced password stops working at once, and neither a new writer nor the end of an overlap sets it again."""
    with Fleet(binary, engine) as fleet:
        shop = start(fleet.place("shop"), "--engine", engine, *SINGLE)

        def accepted(*passwords: str, at: str = "cluster") -> list[bool]:
            errors = [client(engine, address(shop, at), SUPERUSERS[engine], one) for one in passwords]
            expect(all(error is None or is_denied(error) for error in errors), errors)
            return [error is None for error in errors]

        known = [shop.ask("secrets password").strip(), rotate(shop)]
        equal(accepted(*known) + accepted(*known, at="reader"), [False, True] * 2)
        known = [rotate(shop, "--every", "1d", "--overlap", "2h"), rotate(shop)]
        equal(accepted(*known), [False, True])

        known = [known[1], rotate(shop, "--overlap", "15s"), change_by_sql(shop, engine, "Changed-by-SQL-1")]
        shop.ask("failover")
        fleet.until("the overlap has ended", lambda: "previousPasswordExpires" not in settle(shop)["security"])
        equal(accepted(*known), [False, False, True])

        # A host that was down can still have the pending password of a rotation that has ended long ago.
        pending = Path(shop.directory, engine, "demo/secrets/superuser-password-pending")
        pending.write_text(known[1])
        fleet.until("the pending password is gone", lambda: not pending.exists())
        equal(accepted(*known), [False, False, True])


def lost_rotation(binary: str, engine: str) -> None:
    """A Region that has the secrets of a rotation, but not its commit, does not admit the replaced password."""
    with Fleet(binary, engine) as fleet:
        east, west, link = fleet.place("east"), fleet.place("west"), f"127.0.0.1:{free_port()}"
        start(east, "--engine", engine, *SINGLE, "--readers", "0", "--region", "east", "--listen", link)
        start(west, "--follow", link, "--listen", f"127.0.0.1:{free_port()}", *SINGLE, "--readers", "0")
        west.stop()
        old, new = east.ask("secrets password").strip(), rotate(east)
        east.stop()
        for name in "superuser-password", "password-rotation":
            (source,), (target,) = (Path(one.directory, engine).glob("*/secrets") for one in (east, west))
            (target / name).write_text((source / name).read_text())
        west.up().ask("global failover", "--allow-data-loss")
        user = SUPERUSERS[engine]
        fleet.until("the new password works", lambda: client(engine, address(west), user, new) is None)
        expect(is_denied(client(engine, address(west), user, old)), "the replaced password has returned")


@contextlib.contextmanager
def never_accepted(engine: str, targets: list[str], password: str) -> Iterator[None]:
    """Tries a password on all addresses for as long as the block runs, and once more afterwards."""
    is_over, accepted = threading.Event(), []

    def try_password(target: str) -> None:
        while True:
            is_last = is_over.wait(0.05)
            if client(engine, target, SUPERUSERS[engine], password) is None:
                accepted.append(target)
            if is_last:
                return

    with concurrent.futures.ThreadPoolExecutor(len(targets)) as pool:
        attempts = [pool.submit(try_password, target) for target in targets]
        try:
            yield
        finally:
            is_over.set()
    for attempt in attempts:
        attempt.result()
    equal(accepted, [])


def rewinds(binary: str, engine: str) -> None:
    """Neither a backtrack, nor a crash during one, nor a replacement revives a password of the superuser."""
    with Fleet(binary, engine) as fleet:
        shop = start(fleet.place("shop"), "--engine", engine, *SINGLE, "--port", str(free_port()))
        user, first = SUPERUSERS[engine], shop.ask("secrets password").strip()
        targets = [address(shop, name) for name in ("cluster", "reader", "demo-1", "demo-2")]
        if engine == "postgresql":
            shop.ask("proxy add", "--port", str(free_port()), "--mode", "session")
            targets.append(shop.status()["proxy"]["address"])
        shop.ask("snapshot", "first")
        shop.ask("secrets rotate", "--overlap", "1h")
        shop.ask("snapshot", "overlap")
        shop.ask("secrets rotate", "--overlap", "0")
        current = shop.ask("secrets password").strip()

        def check(place: Place, password: str) -> None:
            def is_accepted(target: str) -> bool:
                error = client(engine, target, user, password)
                expect(not is_denied(error), f"{target} refuses the current password: {error}")
                return error is None

            for target in [one["address"] for one in settle(place)["instances"]] + targets[:2] + targets[4:]:
                fleet.until(f"{target} accepts the current password", lambda at=target: is_accepted(at))

        fleet.until("the reader has the rotation", lambda: not client(engine, targets[1], user, current))
        with never_accepted(engine, targets, first):
            shop.ask("backtrack", "--to", "snapshot:overlap", "--yes")
            check(shop, current)

        # The stored password is out of date after this change, and must not return either.
        by_sql = change_by_sql(shop, engine, "Changed-by-SQL-1")
        command = [binary, "backtrack", shop.directory, "--to", "snapshot:first", "--yes"]
        writer = Path(shop.directory, engine, "demo/demo-1/log")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as backtrack:
            mark = Path(shop.directory, engine, "demo/secrets/superuser-password-unset")
            while not mark.exists() and backtrack.poll() is None:
                time.sleep(0.002)
            # The next line of the log comes from the server that starts on the rewound volume.
            size = writer.stat().st_size
            while writer.stat().st_size == size and backtrack.poll() is None:
                time.sleep(0.002)
            shop.kill()
        fleet.unmount(fleet.work)
        with never_accepted(engine, targets, first):
            check(start(shop), by_sql)
        expect(is_denied(client(engine, targets[0], user, current)), "the stored password has returned")

        shop.ask("secrets rotate-password")
        current = shop.ask("secrets password").strip()
        Path(fleet.work, "password").write_text(current)
        shop.stop()
        new = fleet.place("new")
        options = ["--replace", "--to", "snapshot:first", "--password-file", f"{fleet.work}/password"]
        shop.ask("restore", new.directory, *options)
        with never_accepted(engine, targets[:3], first):
            check(start(new), current)


def hosts(binary: str) -> None:
    """Rotations and tokens on three machines, with planned failovers and a writer that is killed in a rotation."""
    with Fleet(binary, "postgresql", backup="backup") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start("etcd", "node", "control")
            machine.start("host", options=["--iam-credentials", credentials_file(fleet)])
        writer = fleet.whole()
        fleet.until(
            "rds_iam exists", lambda: sql(writer, "SELECT to_regrole('rds_iam') IS NOT NULL") in ("t", "true", "1")
        )
        sql(writer, "CREATE USER app IN ROLE rds_iam")
        with caching_clients("postgresql", fleet.machines) as refresh:
            for number in range(ROTATIONS):
                fleet.machines[number % 3].ask("secrets rotate", "--overlap", "1h")
                if number % 4 == 1:
                    fleet.machines[0].ask("failover")
                    fleet.writer()
                refresh()
        for target in [address(machine, name) for machine in fleet.machines for name in ("cluster", "reader")]:
            equal(client("postgresql", target, "app", token(target, "app")), None)

        writer, before = fleet.whole(), fleet.machines[0].ask("secrets password").strip()
        writer.ask("snapshot", "before")
        writer.ask("secrets rotate", "--overlap", "0")
        with never_accepted("postgresql", [address(machine) for machine in fleet.machines], before):
            fleet.others(writer)[0].ask("backtrack", "--to", "snapshot:before", "--yes")
        marks = [Path(one.directory, "postgresql/orders/secrets/superuser-password-unset") for one in fleet.machines]
        fleet.until("no host would set the password again", lambda: not any(path.exists() for path in marks))

        writer = fleet.whole()
        others, before = fleet.others(writer), writer.ask("secrets password").strip()
        pending = [Path(one.directory, "postgresql/orders/secrets/superuser-password-pending") for one in others]
        command = [binary, "secrets", "rotate", writer.directory, "--overlap", "1h"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as rotating:
            while not all(path.exists() for path in pending) and rotating.poll() is None:
                time.sleep(0.005)
            time.sleep(0.6)
            writer.kill("host")
        fleet.writer(others)
        fleet.until("the rotation is complete", lambda: not any(path.exists() for path in pending))
        for machine in others:
            after = machine.ask("secrets password").strip()
            expect(after != before, "the new writer has not completed the rotation")
            equal([client("postgresql", address(machine), "postgres", text) for text in (before, after)], [None, None])
        expect("rotate-secret" in others[0].ask("audit"), "the audit trail lacks the requests of other hosts")
        others[0].ask("audit", "--verify")


def allow_list(binary: str, engine: str) -> None:
    """The cluster runs on machine a, and clients on b and c use its endpoints and the ports of its instances."""
    with Fleet(binary, engine, Namespaces) as fleet:
        network = fleet.network
        shop = fleet.place("shop", network.inside("a"))
        start(shop, "--engine", engine, *SINGLE, "--region", "one", "--listen", "192.0.2.1:7500", "--insecure")
        password = shop.ask("secrets password").strip()

        def admitted() -> str:
            result = ""
            for name in "abc":
                targets = [address(shop, path) for path in ("cluster", "reader", "demo-1", "demo-2")]
                errors = [
                    client(engine, at, SUPERUSERS[engine], password, prefix=network.inside(name)) for at in targets
                ]
                if any(errors):
                    expect(
                        all("allow-list" in (one or "") or "no pg_hba.conf" in (one or "") for one in errors), errors
                    )
                else:
                    result += name
            return result

        equal(admitted(), "abc")
        expect("may connect from all networks" in shop.ask("status"), "the status does not warn")
        shop.ask("allow", "192.0.2.2")
        equal(admitted(), "ab")
        expect("all networks" not in shop.ask("status"), "the status still warns")
        expect("not a network" in shop.ask("allow", "192.0.2.0/33", fails=True), "an invalid network was taken")
        shop.ask("failover")
        settle(shop)
        equal(admitted(), "ab")
        shop.stop()
        shop.ask("allow", "--remove", "192.0.2.2/32")
        start(shop)
        equal(admitted(), "a")
        shop.ask("allow", "--all")
        equal(admitted(), "abc")


def for_engine(scenario: Callable[[str, str], None], engine: str) -> Callable[[str], None]:
    def run(binary: str) -> None:
        scenario(binary, engine)

    run.__name__ = f"{engine}_{scenario.__name__}"
    return run


if __name__ == "__main__":
    for_each_engine = (tokens, rotations, replaced, lost_rotation, rewinds, allow_list)
    run_scenarios(
        *(for_engine(one, engine) for engine in SUPERUSERS for one in for_each_engine), hosts, setup=without_account
    )
