"""The operations and rules for replication with a publisher and a subscriber outside Borealis."""

import threading
import time

from deployment import Deployment
from history import require
from outside_servers import MySQLPublisher, MySQLSubscriber, PostgreSQLMove, PostgreSQLPublisher, PostgreSQLSubscriber
from sessions import query
from sql_operations import operation

LEDGER = "SELECT n, part FROM ledger"


class Incoming:
    """Production replicates the table `feed`, to which the outside server keeps adding the rows 1, 2, 3 and so on."""

    def __init__(self, d: Deployment) -> None:
        self.d, self.publisher = d, (PostgreSQLPublisher if d.is_postgresql else MySQLPublisher)(d)
        self.rows, self.lock, self.rewinds = 0, threading.Lock(), d.writers.rewinds
        # The number of rows that production had when the user stopped the replication.
        self.stopped_at: int | None = None
        self.address = d.writer().address
        threading.Thread(target=self.publish, daemon=True).start()

    def publish(self) -> None:
        while True:
            with self.lock:
                self.publisher.sql(f"INSERT INTO feed VALUES ({self.rows + 1})")
                self.rows += 1
            time.sleep(0.25)

    def begin(self) -> None:
        with self.lock:
            self.d.eventually(self.publisher.remove)
            self.publisher.begin(self.rows)
        self.stopped_at = None
        self.await_rows()

    def received(self) -> int:
        count, last = self.d.eventually(lambda: query(self.d.master(), "SELECT count(*), max(n) FROM feed"))[0]
        require(count == "0" or count == last, "replication leaves no gap", f"production has {count} of {last} rows")
        return int(count)

    def await_rows(self) -> None:
        wanted = self.rows + 1
        rule = "replication from an outside server continues"
        self.d.eventually(lambda: require(self.received() >= wanted, rule, f"row {wanted} has not arrived"))

    def switch(self) -> None:
        is_stopped = self.stopped_at is not None
        self.publisher.switch(is_on=is_stopped)
        # A worker of PostgreSQL ends only after the statement has returned.
        workers = "SELECT 1 FROM pg_stat_subscription WHERE subname = 'feed' AND pid IS NOT NULL"
        if self.d.is_postgresql and not is_stopped:
            self.d.eventually(lambda: require(not query(self.d.master(), workers), "replication stops", "it runs"))
        self.stopped_at = None if is_stopped else self.received()

    def check(self) -> None:
        d, is_wanted, rule = self.d, "publisher" in self.d.partners, "stopped replication stays stopped"
        if self.rewinds != d.writers.rewinds:
            if d.eventually(self.publisher.is_on):
                # Only a copy that the user has declared live may resume what ran at its time.
                require(is_wanted and self.stopped_at is None or self.address != d.writer().address, rule, "it runs")
                self.await_rows()
            self.begin() if is_wanted else d.eventually(self.publisher.remove)
        elif is_wanted and self.stopped_at is None:
            self.await_rows()
        elif is_wanted:
            found = (d.eventually(self.publisher.is_on), self.received())
            require(found == (False, self.stopped_at), rule, f"{found} after a stop at row {self.stopped_at}")
        self.rewinds, self.address = d.writers.rewinds, d.writer().address


class Outgoing:
    """The outside server replicates the table `ledger`, to which the clients write during every operation."""

    def __init__(self, d: Deployment) -> None:
        self.d, self.subscriber = d, (PostgreSQLSubscriber if d.is_postgresql else MySQLSubscriber)(d)
        self.rewinds, self.address = d.writers.rewinds, ""

    def begin(self) -> None:
        """The clients must be stopped, because a dump lacks prepared transactions and a new slot waits for them."""
        self.d.eventually(self.subscriber.remove)
        self.subscriber.begin(self.d.writer())
        self.address = self.d.writer().address
        self.d.eventually(self.check_equal)

    def rows(self) -> tuple[set[tuple[str, ...]], ...]:
        """The rows of production and those of the subscriber."""
        return tuple(set(map(tuple, rows)) for rows in (query(self.d.writer(), LEDGER), self.subscriber.sql(LEDGER)))

    def check_equal(self) -> None:
        ours, theirs = self.rows()
        details = f"it lacks {sorted(ours - theirs)[:4]} and has {sorted(theirs - ours)[:4]}; {self.subscriber.error()}"
        require(ours == theirs, "an outside subscriber gets every commit", details)
        self.subscriber.forget_errors()

    def check_ended(self) -> None:
        """After a rewind, the subscriber may keep the undone rows, but it may not skip any of the later ones."""
        has_error, (ours, theirs) = self.subscriber.error(), self.rows()
        has_newest = max(ours, key=lambda row: int(row[0])) in theirs
        rule = "an outside subscriber gets every commit or an error"
        require(ours <= theirs or has_error and not has_newest, rule, f"it lacks {sorted(ours - theirs)[:4]}")

    def check(self) -> None:
        d, is_wanted = self.d, "subscriber" in self.d.partners
        if is_wanted and self.address != d.writer().address:
            self.address = d.writer().address
            self.subscriber.move(d.writer())
        if self.rewinds == d.writers.rewinds:
            if is_wanted:
                d.eventually(self.check_equal)
        elif is_wanted:
            d.eventually(self.check_ended)
            self.begin()
        else:
            d.eventually(self.subscriber.remove)
        self.rewinds = d.writers.rewinds


# A sequence has a process of its own. A partner's rule outlasts its replication, which a rewind could bring back.
incoming: list[Incoming] = []
outgoing: list[Outgoing] = []


def can_add(d: Deployment, partner: str) -> bool:
    return d.is_server and partner not in d.partners and d.allows_partners()


@operation("outside servers", weight=2, when=lambda d: can_add(d, "publisher"))
def subscribe(d: Deployment, number: int) -> None:
    """Lets production replicate from a plain server."""
    if not incoming:
        incoming.append(Incoming(d))
        d.rules["outside publisher"] = incoming[0].check
    incoming[0].begin()
    d.partners.add("publisher")


@operation("outside servers", weight=2, when=lambda d: can_add(d, "subscriber"))
def publish(d: Deployment, number: int) -> None:
    """Lets a plain server replicate from production."""
    if not outgoing:
        outgoing.append(Outgoing(d))
        d.rules["outside subscriber"] = outgoing[0].check
    d.stop_clients()
    d.check_data()
    outgoing[0].begin()
    d.partners.add("subscriber")


@operation("outside servers", when=lambda d: d.is_postgresql and d.allows_partners() and not d.repair)
def move_in(d: Deployment, number: int) -> None:
    """Moves a database from a plain server into production, and drops it again."""
    d.allow_logical_replication()
    # A new replication slot waits for the open transactions.
    d.stop_clients()
    d.check_data()
    move = PostgreSQLMove(d)
    move.sql("INSERT INTO items SELECT FROM generate_series(1, 100)")
    d.tool("cutover", "check", *move.arguments, prefix=move.prefix)
    move.sql("INSERT INTO items DEFAULT VALUES")
    d.tool("cutover", "switch", *move.arguments, prefix=move.prefix)
    found = move.on_target("INSERT INTO items DEFAULT VALUES", "SELECT count(*), max(id) FROM items")
    require(found == [["102", "102"]], "a cutover brings every row and sequence", found)
    move.remove()


@operation("outside servers", when=lambda d: d.is_postgresql and d.allows_partners() and not d.repair)
def copy_in(d: Deployment, number: int) -> None:
    """Copies a database of a plain server into production through a dump, and drops it again."""
    d.allow_logical_replication()
    move = PostgreSQLMove(d, subscribes=False)
    move.sql("INSERT INTO items SELECT FROM generate_series(1, 100)")
    d.tool("cutover", "copy", *move.arguments, prefix=move.prefix)
    found = move.on_target("INSERT INTO items DEFAULT VALUES", "SELECT count(*), max(id) FROM items")
    require(found == [["101", "101"]], "a copy brings every row and sequence", found)
    move.remove()


@operation("outside servers", weight=2, when=lambda d: "publisher" in d.partners)
def stop_or_start_replication(d: Deployment, number: int) -> None:
    incoming[0].switch()


@operation("outside servers", when=lambda d: d.partners)
def remove_outside_servers(d: Deployment, number: int) -> None:
    for one in incoming:
        d.eventually(one.publisher.remove)
    for other in outgoing:
        d.eventually(other.subscriber.remove)
    d.partners.clear()
