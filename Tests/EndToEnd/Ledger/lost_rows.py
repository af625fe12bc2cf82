#!/usr/bin/env python3
"""lost_rows.py BINARY [SCENARIO...]: deletes an acknowledged row, and expects each kind of ledger to report it."""

from collections.abc import Callable

from support import places
from support.checks import Failure, contains
from support.hosts import Fleet, Place
from support.ledger import HostLedger, Ledger, LoginLedger, StreamLedger
from support.login import POSTGRESQL, Login
from support.scenarios import run_scenarios
from support.system import free_port
from support.workload import PASSWORD, SINGLE, USER, Load, shop


def reports(check: Callable[[], None], text: str) -> None:
    try:
        check()
    except Failure as failure:
        contains(str(failure), text)
    else:
        raise Failure(f"the ledger has not reported that the database {text}")


def detects_loss(place: Place, ledger: Ledger, check: Callable[[], None]) -> None:
    check()
    number = max(ledger.acknowledged)
    places.sql(place, f"DELETE FROM ledger WHERE n = {number}")
    reports(check, f"lacks commits that were acknowledged: [{number}]")


def sqlite(binary: str) -> None:
    with Fleet(binary, "sqlite") as fleet:
        place = places.start(fleet.place("shop"), *SINGLE)
        ledger = HostLedger(fleet, [place])
        ledger.check()

        # A refused number must not appear either.
        ledger.refused.add(0)
        ledger.check()
        places.sql(place, "INSERT INTO ledger VALUES (0, '')")
        reports(ledger.check, "has commits that were refused: [0]")
        ledger.refused.remove(0)

        detects_loss(place, ledger, ledger.check)


def postgresql(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        port = free_port()
        place = shop(fleet, *SINGLE, "--port", str(port))
        with Load(fleet, [places.address(place)], 2) as load:
            pass
        detects_loss(place, load, lambda: load.check(place, without_errors=True))

        places.sql(place, f"GRANT ALL ON SCHEMA public TO {USER}")
        for kind in (LoginLedger, StreamLedger):
            places.sql(place, "DROP TABLE ledger")
            ledger = kind(Login(POSTGRESQL, "127.0.0.1", port, USER, PASSWORD, "postgres"), 0.01)
            ledger.advance()
            ledger.end()
            detects_loss(place, ledger, ledger.verify)
            ledger.verify(count=1)

        places.sql(place, "DROP TABLE ledger")
        hosts = HostLedger(fleet, [place])
        detects_loss(place, hosts, hosts.check)


if __name__ == "__main__":
    run_scenarios(sqlite, postgresql)
