#!/usr/bin/env python3
"""Sends the same random sessions to the proxy and to an endpoint, and compares every answer.

Usage: proxy_sessions.py BINARY [SCENARIO...]

BOREALIS_PROXY_SEED        The seed. It fixes the requests, but not the server connections that they get.
BOREALIS_PROXY_STEPS       The number of requests.
BOREALIS_PROXY_WITHOUT     Kinds and carriers of proxy_grammar.py to leave out, with commas, to narrow down a failure.
BOREALIS_PROXY_HISTORY     How many of a client's requests a failure shows.
BOREALIS_PROXY_POSTGRESQL  The prefix of another PostgreSQL, or a version that install-dependencies.sh provides.
"""

import collections
import contextlib
import itertools
import os
import random
import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from proxy_grammar import CLIENTS, EVERYTHING, RELEASE, Grammar, Script
from proxy_wire import Reply, Request, Session, kill_writer, outcome, query, small_proxy, speed_up_logins
from support import places
from support.checks import expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import settle, sql
from support.scenarios import run_scenarios
from support.system import environment
from support.workload import SINGLE, USER, connect, installation, shop, value

SEED = int(os.environ.get("BOREALIS_PROXY_SEED", 12))
STEPS = int(os.environ.get("BOREALIS_PROXY_STEPS", 3000))
HISTORY = int(os.environ.get("BOREALIS_PROXY_HISTORY", 12))
CHOSEN = set(EVERYTHING) - set(os.environ.get("BOREALIS_PROXY_WITHOUT", "").split(","))
# One server connection remains when all clients that may be pinned are.
CONNECTIONS, PINNING_CLIENTS = 3, 2


class Difference(Exception):
    """Both sides have answered a request, but differently."""


class Side(NamedTuple):
    place: Place
    address: str
    database: str

    def administer(self, statements: str) -> None:
        with connect(places.address(self.place), dbname=self.database) as connection:
            connection.execute(f"SET synchronous_commit = on; {statements}")


class Client:
    """A session on each side."""

    def __init__(self, sides: list[Side], script: Script) -> None:
        self.script = script
        self.sessions = [Session(one.address, one.database, f"client {script.slot % 2}") for one in sides]
        self.history: collections.deque[tuple[int, Request, list[Reply]]] = collections.deque(maxlen=HISTORY)
        self.port: list[str] = []

    def send(self, request: Request) -> None:
        for session in self.sessions:
            session.send(request)

    def close(self) -> None:
        for session in self.sessions:
            session.close()


class Comparison:
    """`shares` is whether clients are expected to share server connections, and `width` of them send at a time."""

    def __init__(self, *sides: Side, shares: bool = True, width: int = 4) -> None:
        self.sides, self.place, self.shares, self.width = list(sides), sides[1].place, shares, width
        self.grammar, self.random = Grammar(CHOSEN), random.Random(SEED)
        self.counts: collections.Counter[str] = collections.Counter()
        self.clients: dict[int, Client] = {}
        self.has_new_writer = False
        for side in sides:
            side.administer(self.grammar.schema)

    def replace(self, slot: int) -> None:
        """The client leaves with whatever state and transaction it has, and a new one connects."""
        if slot in self.clients:
            self.clients[slot].close()
        self.counts["clients"] += 1
        script = Script(self.grammar, f"{SEED} {self.counts['clients']}", slot, slot < PINNING_CLIENTS)
        client = self.clients[slot] = Client(self.sides, script)
        for request in script.opening():
            if self.clients[slot] is client:
                self.ask({slot: request})

    def ask(self, requests: dict[int, Request]) -> None:
        for slot, request in requests.items():
            self.clients[slot].send(request)
        for slot in [slot for slot, request in requests.items() if not self.compare(self.clients[slot], request)]:
            self.counts["pinned clients that a failover disconnected"] += 1
            self.replace(slot)

    def compare(self, client: Client, request: Request) -> bool:
        """Returns whether the client is still connected."""
        answers = [session.receive(request.batches) for session in client.sessions]
        if not self.shares:
            # Only the library puts the process ID of a client's login into its notifications.
            own = {body for kind, body in answers[0] if kind == b"A"}
            delivered = {body for kind, body in answers[1] if kind in (b"A", b"foreign")}
            expect(own <= delivered or answers[1][-1][0] == b"closed", f"a notification is missing after {request}")
            answers = [[reply for reply in replies if reply[0] != b"A"] for replies in answers]
        if client.script.may_pin:
            # The notifications of other clients arrive at any time.
            answers = [[reply for reply in replies if reply[0] != b"foreign"] for replies in answers]
        expected, actual = answers
        self.counts["requests"] += 1
        self.counts["requests with errors"] += any(kind == b"E" for kind, _ in expected)
        client.history.append((self.counts["requests"], request, expected))
        if expected == actual and actual[-1][0] == b"Z":
            return True
        if actual[-1][0] == b"closed" and self.has_new_writer and (client.script.may_pin or not self.shares):
            received = list(itertools.takewhile(lambda reply: reply[0] not in (b"E", b"N", b"closed"), actual))
            if received == expected[: len(received)]:
                return False
        report = self.report(client, expected, actual)
        expect(actual[-1][0] == expected[-1][0] == b"Z", f"{report}\n{self.place.ask('proxy')}")
        raise Difference(report)

    def report(self, failed: Client, expected: list[Reply], actual: list[Reply]) -> str:
        def hidden(found: re.Match[str]) -> str:
            return f"{found[0]} /* {self.grammar.changes[int(found[1])].statement:.70} */"

        lines = [f"seed {SEED}, request {self.counts['requests']}"]
        for client in sorted(self.clients.values(), key=lambda one: one is failed):
            lines.append(f"Client {client.script.slot}:")
            for number, request, replies in list(client.history)[0 if client is failed else -1 - HISTORY // 12 :]:
                text = re.sub(r"(?:public\.\w+(?: VALUES )?\(|id = )(\d+)(?![.\d])", hidden, str(request))
                text = re.sub(r"coalesce\(current_setting\('(.*?)', true\), ''\)", r"<\1>", text)
                errors = [body[:5].decode() for kind, body in replies if kind == b"E"]
                lines.append(f"  {number}: {text} -> {' '.join(errors) or 'ok'}")
        first = next((n for n, (one, other) in enumerate(zip(expected, actual, strict=False)) if one != other), 0)
        lines += [f"The answers agree in {b' '.join(kind for kind, _ in expected[:first]).decode() or 'nothing'}."]
        lines += [f"Endpoint: {expected[first : first + 3]}", f"Proxy:    {actual[first : first + 3]}"]
        return re.sub("x{20,}", "x…", "\n".join(lines))

    def advance(self, requests: int) -> None:
        while self.counts["requests"] < requests:
            slots = self.random.sample(range(CLIENTS), self.random.choice([1, 1, self.width]))
            # A notification can wait for the commit of another client's.
            slots = [slot for slot in slots if slot >= PINNING_CLIENTS or slot == min(slots)]
            # A short run needs many clients too, but a login costs as much as a hundred requests.
            if self.random.random() < (0.015 if self.counts["clients"] < 100 else 0.003):
                self.replace(self.random.choice([slots[0], slots[0] % PINNING_CLIENTS]))
            self.ask({slot: self.clients[slot].script.request(len(slots) == 1) for slot in slots})

    def check_release(self) -> None:
        """No lock and no pin remains when the clients have only state that can move."""
        for slot, client in list(self.clients.items()):
            self.ask({slot: query(RELEASE if client.script.may_pin else "SELECT 1")})
        self.has_new_writer = False
        for slot in range(PINNING_CLIENTS):
            if self.clients[slot].script.may_seed:
                self.replace(slot)
        until = self.place.fleet.until
        with connect(places.address(self.place)) as observer:
            locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
            until("the locks of former clients are released", lambda: value(observer, locks) == 0)
        if not self.shares:
            return
        # Each group takes all server connections at once, which is impossible if any other client is pinned.
        # The first three groups have four clients, which cannot all keep their server connections.
        order = self.random.sample(range(CLIENTS), CLIENTS)
        for group in [*itertools.combinations(order[: CONNECTIONS + 1], CONNECTIONS)][:3] + [order[-CONNECTIONS:]]:
            for slot in group:
                self.ask({slot: query("BEGIN")})
                client = self.clients[slot]
                _, port = (outcome(one.ask(query("SELECT inet_client_port()"))) for one in client.sessions)
                self.counts["observed moves"] += client.port not in ([], port)
                client.port = port
            self.ask(dict.fromkeys(group, query("COMMIT")))
        until("no client is pinned", lambda: self.place.status()["proxy"]["pinnedClients"] == 0)

    def run(self, failovers: int = 0) -> None:
        """Planned failovers happen during the requests, and the writer is killed between two of them."""
        rounds = max(6, 2 * failovers, STEPS // 5000)
        faults = {number * rounds // failovers: number % 2 for number in range(failovers)}
        try:
            for slot in range(CLIENTS):
                self.replace(slot)
            for number in range(rounds):
                self.advance(int(STEPS * (number + 0.2) / rounds))
                self.has_new_writer = number in faults
                if faults.get(number) == 1:
                    kill_writer(self.place)
                    self.counts["killed writers"] += 1
                if faults.get(number) == 0:
                    with ThreadPoolExecutor() as threads:
                        failover = threads.submit(self.place.ask, "failover")
                        self.advance(STEPS * (number + 1) // rounds)
                        failover.result()
                    settle(self.place)
                    self.counts["planned failovers"] += 1
                self.advance(STEPS * (number + 1) // rounds)
                self.check_release()
                for side in self.sides:
                    side.administer("ALTER TABLE shape " + ("DROP b" if number % 2 else "ADD b int"))
        finally:
            for client in self.clients.values():
                client.close()
        expect(self.counts["observed moves"] or not self.shares, "no client has moved to another server connection")
        print(f"Seed {SEED} had the same answers:", ", ".join(f"{n} {what}" for what, n in self.counts.items()))


@contextlib.contextmanager
def chosen_version() -> Iterator[tuple[str, ...]]:
    """Yields the options of `borealis up`."""
    if not (chosen := os.environ.get("BOREALIS_PROXY_POSTGRESQL")):
        yield ()
        return
    prefix = chosen if "/" in chosen else installation(chosen)
    version = subprocess.check_output([f"{prefix}/bin/postgres", "--version"], text=True)
    with environment(PATH=f"{os.environ['PATH']}:{prefix}/bin"):
        yield "--engine-version", re.findall(r"\d+", version)[0]


def cluster(fleet: Fleet, name: str = "shop", readers: int = 0) -> Place:
    with chosen_version() as options:
        place = shop(fleet, *SINGLE, "--readers", str(readers), *options, name=name)
    speed_up_logins(place)
    roles = [f"CREATE ROLE {role} ROLE {USER}" for role in ("t1", "t2")]
    sql(place, *roles, f"ALTER ROLE {USER} SET synchronous_commit = off")
    return place


def side(place: Place, database: str, address: str = "") -> Side:
    sql(place, f"CREATE DATABASE {database} OWNER {USER}")
    return Side(place, address or places.address(place), database)


def sessions(binary: str) -> None:
    """One client sends at a time, so that a run depends on timing as little as possible."""
    with Fleet(binary, "postgresql") as fleet:
        place = cluster(fleet)
        Comparison(side(place, "direct"), side(place, "pooled", small_proxy(place, CONNECTIONS)), width=1).run()


def failovers(binary: str) -> None:
    """The endpoint is that of a second cluster, whose sessions outlast the failovers of the first."""
    with Fleet(binary, "postgresql") as fleet:
        reference, place = cluster(fleet, "reference"), cluster(fleet, readers=1)
        pooled = side(place, "pooled", small_proxy(place, CONNECTIONS))
        Comparison(side(reference, "direct"), pooled).run(failovers=max(2, STEPS // 25_000))


def without_library(binary: str) -> None:
    """The answers are also right if the server cannot report its sessions' state."""
    with Fleet(binary, "postgresql") as fleet:
        # The program prefers the library beside it to that of an installed package, and this one is empty.
        fleet.binary = shutil.copy(binary, fleet.work)
        library = Path(fleet.work, "borealis_access.so")
        subprocess.run(["cc", "-shared", "-x", "c", os.devnull, "-o", library], check=True)
        reference, place = cluster(fleet, "reference"), cluster(fleet, readers=1)
        pooled = side(place, "pooled", small_proxy(place, CLIENTS + 1))
        Comparison(side(reference, "direct"), pooled, shares=False).run(failovers=2)


def endpoints(binary: str) -> None:
    """Checks the test itself: without a proxy, no answer depends on chance."""
    with Fleet(binary, "postgresql") as fleet:
        place = cluster(fleet)
        Comparison(side(place, "direct"), side(place, "other"), shares=False).run()


if __name__ == "__main__":
    run_scenarios(sessions, failovers, without_library, endpoints, setup=without_account)
