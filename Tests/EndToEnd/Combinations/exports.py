"""The checks of `borealis export` and `borealis at --exec`, which all layouts share."""

import re
import shutil
import time
from types import SimpleNamespace

from command_line import reported_time
from deployment import Deployment
from history import PRECISION, PREPARED, Point, differences, require
from sessions import DATABASE, Target, state_in
from support.exported import Exported
from support.outside_mysql import program
from support.system import free_port


def latest_point(d: Deployment, began: float, said: str) -> Point:
    """The point of `latest`, which has every commit that was acknowledged before the command began."""
    return Point("the latest commit", d.writers.epoch, began, max(began, reported_time(said)) + PRECISION, d.version)


def check_export(d: Deployment, source: object, point: Point | None = None) -> None:
    """Exports a point or the latest commit, and reads the whole state with a plain server."""
    directory, began = d.work / f"export{next(d.writers.numbers)}", time.time()
    options = ["--to", point.name] if point else []
    options += ["--parameter", f"port={free_port()}"] * d.is_server
    said = d.tool("export", source, directory, *options)
    with Exported(said) as server:
        session = SimpleNamespace(run=lambda statement: server.rows(statement, DATABASE))
        state = state_in(session, Target(d.engine, ""))
    (point or latest_point(d, began, said)).expect(state)
    shutil.rmtree(directory)


def check_program(d: Deployment, source: object, when: str, point: Point | None = None) -> None:
    """Reads the rows of a point or of the latest commit with the engine's client."""
    client = ["psql", "-XAt", "-F", "\t", "-c"] if d.is_postgresql else [program(d.engine, d.engine), "-BN", "-e"]
    began, query = time.time(), "SELECT n, count(*) FROM ledger GROUP BY n"
    said = d.tool("at", source, when, "--database", DATABASE, "--exec", *client, query)
    rows = {f"row {n}": count for n, count in re.findall(r"(?m)^(\d+)\t(\d+)$", said)}
    choices = (point or latest_point(d, began, said)).choices()
    committed = {key: {None if one == PREPARED else one for one in values} for key, values in choices.items()}
    wrong = differences(rows, {key: values for key, values in committed.items() if key.startswith("row ")})
    require(not wrong, "a copy has the state of its time", f"{when}: {wrong[:4]}")
