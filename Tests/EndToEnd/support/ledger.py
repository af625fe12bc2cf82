"""The record of acknowledged commits, which decides whether one was lost, and the clients that fill it.

`Ledger` has the record and the check. Each subclass adapts it to one kind of client. `support.workload.Load`, which
needs asyncpg, is another one.
"""

import contextlib
import itertools
import os
import select
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from support.checks import expect
from support.hosts import Fleet, Place
from support.login import POSTGRESQL, Login
from support.sessions import Refusal, session, sql
from support.waiting import TIMEOUT, wait_until


class Commit(NamedTuple):
    client: object
    begin: float
    end: float


class Ledger:
    """The numbers that clients have inserted. Those that were acknowledged must stay, and refused ones must not appear.

    A number whose outcome is unknown is in neither collection. Clients add numbers from other threads at any time.
    """

    def __init__(self) -> None:
        self.acknowledged: dict[int, Commit] = {}
        self.refused: set[int] = set()
        # The times of all acknowledgments, including those of commits that a backtrack has undone.
        self.times: list[float] = []
        # The periods in which the test itself has stopped the clients.
        self.pauses: list[tuple[float, float]] = []

    def acknowledge(self, number: int, client: object, begin: float) -> None:
        commit = self.acknowledged[number] = Commit(client, begin, time.monotonic())
        self.times.append(commit.end)

    def expect_kept(self, stored: set[int], where: str, wanted: Iterable[int] | None = None) -> None:
        """Checks the numbers that a database has. By default, all that have been acknowledged so far are wanted."""
        lost = set(self.acknowledged if wanted is None else wanted) - stored
        expect(not lost, f"{where} lacks commits that were acknowledged: {sorted(lost)[:20]}")
        invented = stored & self.refused
        expect(not invented, f"{where} has commits that were refused: {sorted(invented)[:20]}")

    def longest_wait(self, since: float) -> float:
        """The most seconds for which the clients have tried to commit without any success."""

        def wait(earlier: float, later: float) -> float:
            return later - earlier - sum(max(0, min(later, end) - max(earlier, begin)) for begin, end in self.pauses)

        times = sorted([since] + [end for end in list(self.times) if end > since])
        return max(itertools.starmap(wait, itertools.pairwise(times)), default=0)


class HostLedger(Ledger):
    """On each place, one session inserts numbers through the writer endpoint, and one uses the reader endpoint."""

    def __init__(self, fleet: Fleet, places: list[Place]) -> None:
        super().__init__()
        self.fleet, self.places, self.numbers = fleet, places, itertools.count(1)
        self.failures: list[str] = []
        self.threads: list[threading.Thread] = []
        # The start time of the last statement that has succeeded, for each place and endpoint.
        self.succeeded: dict[tuple[Place, str], float] = {}
        self.reads = 0
        self.paused_at: float | None = None
        sql(places[0], "CREATE TABLE IF NOT EXISTS ledger (n BIGINT PRIMARY KEY, filling TEXT)")
        fleet.endings.append(self.pause)
        self.resume()

    def resume(self) -> None:
        if self.paused_at is not None:
            self.pauses.append((self.paused_at, time.monotonic()))
        self.is_paused, self.paused_at = False, None
        self.threads = []
        for place in self.places:
            for endpoint in ("cluster", "reader"):
                self.start(self.work, place, endpoint)

    def start(self, client: Callable[..., None], *arguments: object) -> None:
        """Runs a client, which must return when `is_paused` is set."""
        self.threads.append(threading.Thread(target=client, args=arguments, daemon=True))
        self.threads[-1].start()

    def pause(self) -> None:
        self.is_paused = True
        for thread in self.threads:
            thread.join()
        self.paused_at = self.paused_at or time.monotonic()

    def insert(self, line: Any) -> int:
        number = next(self.numbers)
        line.run(f"INSERT INTO ledger VALUES ({number}, '{'x' * 200}')")
        return number

    def settle(self, line: Any, place: Place, number: int, statement: str) -> None:
        """Runs the statement that commits a number, and records its outcome."""
        begin = time.monotonic()
        try:
            line.run(statement)
        except Refusal as error:
            if error.is_known:
                self.refused.add(number)
            raise
        self.acknowledge(number, place, begin)

    def work(self, place: Place, endpoint: str) -> None:
        line = None
        while not self.is_paused:
            begin = time.monotonic()
            try:
                line = line or session(place, endpoint)
                if endpoint == "reader":
                    line.run("SELECT max(n) FROM ledger")
                    self.reads += 1
                else:
                    number = next(self.numbers)
                    self.settle(line, place, number, f"INSERT INTO ledger VALUES ({number}, '{'x' * 200}')")
                self.succeeded[place, endpoint] = begin
                time.sleep(0.02)
            except Refusal as error:
                self.failures.append(f"{place.name}, {endpoint}: {error}")
                line = line and line.close()
                time.sleep(0.25)
        if line:
            line.close()

    def goes_on(self, places: list[Place] | None = None) -> None:
        """Waits until each client has succeeded with a statement that it began after this call."""
        now = time.monotonic()
        clients = [(place, endpoint) for place in places or self.places for endpoint in ("cluster", "reader")]
        try:
            self.fleet.until("all clients go on", lambda: all(self.succeeded.get(one, 0) > now for one in clients))
        except Exception:
            print("the last failures:", *self.failures[-8:], sep="\n   ")
            raise

    def numbers_on(self, place: Place, endpoint: str = "cluster") -> set[int]:
        return {int(row[0]) for row in sql(place, "SELECT n FROM ledger", endpoint=endpoint)}

    def check(self, places: list[Place] | None = None) -> None:
        """Checks the writer through each place, and waits until its reader has every acknowledged number too."""
        self.goes_on(places)
        wanted = set(self.acknowledged)
        for place in places or self.places:
            self.expect_kept(self.numbers_on(place), place.name, wanted)
            self.fleet.until(
                f"the reader of {place.name} has all", lambda place=place: wanted <= self.numbers_on(place, "reader")
            )


class LoginLedger(Ledger):
    """Inserts numbers through a `Login`, with a new connection for each of them."""

    creation = "CREATE TABLE ledger (n int PRIMARY KEY)"

    def __init__(self, login: Login, interval: float = 0.1) -> None:
        super().__init__()
        self.login, self.interval, self.is_stopped = login, interval, False
        login.sql(self.creation)
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def work(self) -> None:
        for number in itertools.count(1):
            time.sleep(self.interval)
            if self.is_stopped:
                return
            begin = time.monotonic()
            if self.login.attempt(f"INSERT INTO ledger VALUES ({number})").returncode == 0:
                self.acknowledge(number, self.login, begin)

    def advance(self) -> None:
        """Waits for a commit that began after this call."""
        count = len(self.acknowledged)
        wait_until(f"{self.login.host} commits again", lambda: len(self.acknowledged) > count + 1)

    def end(self, timeout: float | None = None) -> None:
        self.is_stopped = True
        self.thread.join(timeout)

    def verify(self, login: Login | None = None, count: int | None = None) -> None:
        """Expects the first `count` acknowledged numbers, or all, in this database or in another one."""
        login = login or self.login
        stored = set(map(int, login.sql("SELECT n FROM ledger").split()))
        expect(self.acknowledged, "no commit was acknowledged")
        self.expect_kept(stored, login.host, list(self.acknowledged)[:count])


class StreamLedger(LoginLedger):
    """Inserts numbers through one connection for as long as it works, and measures the pauses between the commits."""

    creation = "CREATE TABLE IF NOT EXISTS ledger (n bigint PRIMARY KEY)"

    def __init__(self, login: Login, interval: float) -> None:
        self.longest, self.last = 0.0, time.monotonic()
        super().__init__(login, interval)

    def client(self) -> subprocess.Popen[bytes]:
        login, environment = self.login, {"PATH": os.environ["PATH"], "PGCONNECT_TIMEOUT": "40"}
        if login.engine == POSTGRESQL:
            target = f"host={login.host} port={login.port} user={login.user} dbname={login.database}"
            command = ["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", target]
        else:
            command = ["mariadb", "--no-defaults", "-BNn", "--skip-reconnect", f"-h{login.host}", f"-P{login.port}"]
            command += [f"-u{login.user}", login.database]
        environment |= {"PGPASSWORD": login.password, "MYSQL_PWD": login.password}
        pipe = subprocess.PIPE
        return subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, bufsize=0)

    def work(self) -> None:
        number = time.time_ns() // 1000
        while not self.is_stopped:
            with self.client() as client, contextlib.suppress(BrokenPipeError):
                assert client.stdin and client.stdout
                while not self.is_stopped:
                    number, begin = number + 1, time.monotonic()
                    client.stdin.write(f"INSERT INTO ledger VALUES ({number});\nSELECT 1;\n".encode())
                    # A client whose gateway has moved learns of it only when it sends again.
                    if not select.select([client.stdout], [], [], 45)[0] or not client.stdout.readline():
                        break
                    self.acknowledge(number, self.login, begin)
                    if (waited := time.monotonic() - self.last) > 5:
                        print(f"{time.strftime('%X')} {self.login.host} has waited {waited:.1f} s", flush=True)
                    self.longest, self.last = max(self.longest, time.monotonic() - self.last), time.monotonic()
                    time.sleep(self.interval)
                client.kill()
            time.sleep(0.1)

    def measure_pause(self) -> float:
        """Waits for the next commit, and returns the longest pause since the last call."""
        self.advance()
        longest, self.longest = self.longest, 0.0
        return round(longest, 1)


@contextlib.contextmanager
def ledgers(*logins: Login, interval: float = 0.1) -> Iterator[list[StreamLedger]]:
    """Writes to the clusters during the block, and then checks that no acknowledged row is missing."""
    started = [StreamLedger(login, interval) for login in logins]
    try:
        for ledger in started:
            ledger.measure_pause()
        yield started
    finally:
        for ledger in started:
            ledger.is_stopped = True
    for ledger in started:
        ledger.end(TIMEOUT)
        ledger.verify()


def report(what: str, running: list[StreamLedger]) -> None:
    print(f"{what}: the longest pauses were {[ledger.measure_pause() for ledger in running]} s", flush=True)
