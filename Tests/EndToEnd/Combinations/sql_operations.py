"""Operations that a user performs with SQL, with either front end."""

import contextlib
from dataclasses import replace

from deployment import Deployment, Operation, registering
from history import ANY, require
from sessions import DATABASE, Refusal, connected, is_admitted, query

OPERATIONS: dict[str, Operation] = {}
operation = registering(OPERATIONS)


@operation("access", when=lambda d: d.is_server)
def lock_out_guest(d: Deployment, number: int) -> None:
    """Revokes the guest's access just after a login, which a pool may still hold, or grants it again."""
    is_allowed = d.writers.state["guest connects"] == "1"
    for target in d.targets():
        is_admitted(replace(target, user="guest"))
    privilege = f"CONNECT ON DATABASE {DATABASE}" if d.is_postgresql else f"SELECT ON {DATABASE}.*"
    statement = f"REVOKE {privilege} FROM guest" if is_allowed else f"GRANT {privilege} TO guest"
    d.commit(statement, {"guest connects": "0" if is_allowed else "1"}, as_master=True)


@operation("schema", when=lambda d: d.is_postgresql)
def role_setting(d: Deployment, number: int) -> None:
    setting = f"work_mem={next(d.writers.numbers) + 64}"
    d.commit(f"ALTER ROLE guest IN DATABASE {DATABASE} SET {setting}", {"guest setting": setting}, as_master=True)


@operation("schema", when=lambda d: d.is_postgresql)
def concurrent_index(d: Deployment, number: int) -> None:
    """These statements consist of several transactions."""
    if indexes := [key for key in d.writers.state if key.startswith("index ")]:
        d.commit(f"DROP INDEX CONCURRENTLY {indexes[0].split()[1]}", {indexes[0]: None})
    else:
        name = f"i{next(d.writers.numbers)}"
        d.commit(f"CREATE INDEX CONCURRENTLY {name} ON ledger (part)", {f"index {name}": "1"})


@operation("schema", when=lambda d: d.is_postgresql)
def keyless_table(d: Deployment, number: int) -> None:
    """Adds or drops a table whose rows a subscriber cannot find, and updates it after every step."""
    if "table t0" in d.writers.state:
        d.commit("DROP TABLE t0", {"table t0": None, "cells t0": None})
        return
    create = "CREATE TABLE t0 AS SELECT 0 AS n, '{}'::json AS j; ALTER TABLE t0 REPLICA IDENTITY FULL"
    d.commit(create, {"table t0": "2", "cells t0": ANY})

    def update() -> None:
        if "table t0" in d.writers.state:
            d.eventually(lambda: query(d.writer(), "UPDATE t0 SET n = n"), "clients can commit")

    d.rules["keyless table"] = update


@operation("schema", when=lambda d: d.engine in ("mysql", "mariadb") and d.eventually(d.readers))
def xa_on_reader(d: Deployment, number: int) -> None:
    """Sends the commit of a prepared transaction to a reader, as a transaction manager with a wrong address would."""
    d.stop_clients()
    with connected(d.writer()) as session:
        prepared = d.writers.prepare(session)
    with connected(d.writer()) as session:
        d.writers.insert(session)
        last = max(int(key.split()[1]) for write in d.writers.epoch.writes[-1:] for key in write.changes)

    def has_row(number: int) -> bool:
        return bool(query(d.readers()[0], f"SELECT 1 FROM ledger WHERE n = {number}"))

    d.eventually(lambda: require(has_row(last), "every reader has the writer's rows", f"row {last} is missing"))
    with contextlib.suppress(Refusal):
        query(d.eventually(d.readers)[0], f"XA COMMIT '{prepared}'")
    is_shown = d.eventually(lambda: has_row(prepared))
    require(not is_shown, "a reader has no row that the writer did not have", f"row {prepared}")
    d.eventually(lambda: d.commit(f"XA ROLLBACK '{prepared}'", {f"row {prepared}": None}))
