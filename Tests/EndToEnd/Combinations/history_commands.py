"""The commands that copy a cluster or return to its past: snapshots, restores, clones, backtracks and blue/green."""

import json
import re
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

from command_line import CommandLine, operation, reported_time
from deployment import NEW_VERSION, pick
from exports import check_export, check_program
from history import PRECISION, PREPARED, Point, differences, require
from sessions import Refusal, query
from support.hosts import Place

# A copy that lacks one of these settings must say so with this word.
REPORTED_SETTINGS = {"proxy": "proxy", "allow": "allow-list", "tokens": "IAM", "key": "key", "window": "retention"}
REPORTED_SETTINGS |= {"models": "model", "parallelQuery": "parallel", "multipleWriters": "writers", "auditSQL": "audit"}
REPORTED_SETTINGS |= {"readerLag": "maxReaderLag", "scrub": "backupScrubDays"}


def present_point(d: CommandLine, name: str, began: float, said: str) -> Point:
    """The point of a request for the present, which has every earlier commit and the time that was reported."""
    reported = reported_time(said)
    require(reported <= time.time(), "a copy's time is not later than the answer", said)
    return Point(name, d.writers.epoch, max(began, reported), reported + PRECISION, d.version)


def snapshots(d: CommandLine) -> list[Point]:
    return [point for point in d.points if point.name.startswith("snapshot:")]


def past_point(d: CommandLine, number: int) -> Point:
    return pick(reversed(snapshots(d) if number % 2 and snapshots(d) else d.points), number // 2)


def change_version(d: CommandLine, version: str) -> None:
    if version != NEW_VERSION and d.parameters.pop("transaction_timeout", None):
        # The servers run without this parameter, and `check` reports it until it is reset.
        d.ask(d.source(), "parameters", "reset", "transaction_timeout")
    d.version = version


@operation("history")
def snapshot(d: CommandLine, number: int) -> None:
    name, began = f"s{next(d.writers.numbers)}", time.time()
    d.points.append(present_point(d, f"snapshot:{name}", began, d.ask(d.source(), "snapshot create", name)))


@operation("history", when=snapshots)
def delete_snapshot(d: CommandLine, number: int) -> None:
    """Deletes a snapshot, whose copy in another destination must remain complete."""
    point, archive = pick(snapshots(d), number), d.work / f"archive{next(d.writers.numbers)}"
    name, key = point.name.split(":")[1], d.chosen[d.source()]["key"]
    d.ask(d.source(), "snapshot copy", name, "--to", archive)
    d.ask(d.source(), "snapshot delete", name)
    d.points.remove(point)
    check_past_rows(d, archive, point, *["--source-key", key] * bool(key))


def check_past_rows(d: CommandLine, source: object, point: Point, *options: str) -> None:
    table = "shop.ledger" if d.writer().is_mysql else "ledger"
    options += ("--database", "shop") * d.is_postgresql
    said = d.tool(
        "at", source, point.name, "--mode", "csv", *options, "--", f"SELECT n, count(*) FROM {table} GROUP BY n"
    )
    rows = {f"row {n}": count for n, count in re.findall(r"(?m)^(\d+),(\d+)\s*$", said)}
    choices = {key: values for key, values in point.choices().items() if key.startswith("row ")}
    wrong = differences(rows, {key: {None if v == PREPARED else v for v in values} for key, values in choices.items()})
    require(not wrong, "a copy has the state of its time", f"{point.name}: {wrong[:4]}")


@operation("history", when=lambda d: d.points)
def query_the_past(d: CommandLine, number: int) -> None:
    check_past_rows(d, d.source().directory, past_point(d, number))
    d.ask(d.source(), "backups verify")


@operation("history")
def export(d: CommandLine, number: int) -> None:
    if d.points and number % 2:
        check_export(d, d.source().directory, past_point(d, number // 2))
    else:
        check_export(d, d.source().directory)


@operation("history", when=lambda d: d.points and d.is_server)
def run_on_the_past(d: CommandLine, number: int) -> None:
    point = past_point(d, number)
    check_program(d, d.source().directory, point.name, point)


@operation("history", weight=2, when=lambda d: d.points, may_refuse=lambda d: d.layout == "regions")
def backtrack(d: CommandLine, number: int) -> None:
    point, began = past_point(d, number), time.time()
    d.ask(d.any_place(number) if d.layout == "hosts" else d.source(), "backtrack", "--to", point.name, "--yes")
    d.writers.rewind(point, began)
    change_version(d, point.version)


def check_differences(d: CommandLine, copy: Place, said: str) -> None:
    """A restore has each setting of its original, or says that it differs."""
    original, found = (settings | settings["features"] for settings in (d.chosen[d.source()], d.chosen[copy]))
    for name, word in REPORTED_SETTINGS.items():
        is_reported = found[name] == original[name] or word.lower() in said.lower()
        require(is_reported, "a restore reports what differs", f"{name} is {found[name]}, not {original[name]}: {said}")


def remove_directory(d: CommandLine, place: Place) -> None:
    d.fleet.unmount(place.directory)
    shutil.rmtree(place.directory)


def holds(d: CommandLine) -> set[str]:
    return {hold["name"] for hold in json.loads(d.ask(d.source(), "backups list", "--json").splitlines()[0])["holds"]}


def copy(d: CommandLine, command: str, number: int) -> None:
    """Starts and checks a copy. On a single machine, the application then sometimes moves to it."""
    source, place = d.source(), d.fleet.place(f"copy{next(d.writers.numbers)}")
    is_move = number % 3 == 0 and d.layout == "single" and not d.repair and not d.standby
    options = ["--backup-to", d.fleet.backup, "--live"] if is_move else ["--replication", "single", "--readers", "0"]
    options += ["--port", str(6000 + next(d.writers.numbers) % 200 * 2)] * d.is_server
    earlier_holds = holds(d)
    if d.points and number % 5 > 1:
        point = past_point(d, number // 5)
        said = d.ask(source, command, place.directory, "--at" if command == "clone" else "--to", point.name, *options)
    else:
        began, said = time.time(), d.ask(source, command, place.directory, *options)
        point = present_point(d, "the latest commit", began, said)
    d.start(place)
    d.adopt(place)
    state = d.check_copy(d.target_at(place), point)
    if command == "restore":
        check_differences(d, place, said)
    if not is_move:
        d.stop(place)
        remove_directory(d, place)
        for hold in sorted(holds(d) - earlier_holds) if command == "clone" else []:
            d.ask(source, "backups release", hold)
        return
    d.stop_clients()
    d.check_data()
    d.stop(source)
    d.places, d.points, d.is_clone = [place], [], command == "clone"
    d.writers.begin_epoch(state)
    d.writers.rewinds += 1
    d.trust(place)
    change_version(d, point.version)
    d.has_tokens, d.has_six_copies = d.chosen[place]["tokens"], d.chosen[place]["copies"] == 6


@operation("history")
def restore(d: CommandLine, number: int) -> None:
    copy(d, "restore", number)


@operation("history")
def clone(d: CommandLine, number: int) -> None:
    copy(d, "clone", number)


@operation("history", when=lambda d: d.layout == "single" and not d.repair and not d.standby and not d.should_be_paused)
def salvage(d: CommandLine, number: int) -> None:
    """Salvages the disks of a cluster that was killed while clients wrote, and then claims and starts it."""
    source, place, began = d.source(), d.fleet.place(f"copy{next(d.writers.numbers)}"), time.time()
    source.kill()
    d.fleet.unmount(source.directory)
    point = Point("the salvaged commit", d.writers.epoch, began, time.time() + PRECISION, d.version)
    d.ask(source, "salvage", place.directory)
    d.ask(source, "claim", "--as", "original")
    d.start(source)
    d.start(place)
    d.adopt(place)
    d.check_copy(d.target_at(place), point)
    d.stop(place)
    remove_directory(d, place)


@operation("history", when=lambda d: d.layout == "single" and not d.repair and not d.standby and not d.should_be_paused)
def copy_directory(d: CommandLine, number: int) -> None:
    """Copies the directory of a stopped cluster, which runs beside its original once it is claimed as a copy."""
    source, place, began = d.source(), d.fleet.place(f"copy{next(d.writers.numbers)}"), time.time()
    d.stop(source)
    point = Point("the copied directory", d.writers.epoch, began, time.time() + PRECISION, d.version)
    subprocess.run(["cp", "-a", source.directory, place.directory], check=True)
    d.start(source)
    try:
        d.ask(place, "claim", "--as", "copy")
        d.start(place)
        d.adopt(place)
        d.check_copy(d.target_at(place), point)
        d.stop(place)
    finally:
        remove_directory(d, place)


@operation("history", when=lambda d: d.is_clone)
def detach_clone(d: CommandLine, number: int) -> None:
    d.ask(d.places[0], "detach")
    d.is_clone = False


def await_definition(d: CommandLine, place: Place) -> None:
    """Waits for the backup of the instances and endpoints, which runs after their commands have returned.

    A revision that changes no setting is not stored, so the wait can also end after a minute. The check of the restored
    settings then decides.
    """
    changed = Path(place.directory, "definition.json").stat().st_mtime_ns
    folder = Path(d.fleet.backup, d.report(place)["backup"]["history"], "definitions")
    while time.time_ns() < changed + 60e9:
        # The name of an object is the time at which it was written.
        if any(int(one.name, 16) > changed for one in folder.glob("[0-9a-f]" * 16)):
            return
        time.sleep(0.1)


@operation("history", when=lambda d: d.layout != "regions" and not d.repair and not d.standby)
def lose_directory(d: CommandLine, number: int) -> None:
    """Loses the directory of a cluster or a host, and recovers as the manual says."""
    place = d.any_place(number)
    key = d.chosen[place]["key"]

    def archived() -> dict[str, Any]:
        """The model knows the commits of this step, of which the backup may lack the last seconds."""
        backup = d.report(place).get("backup", {})
        require(backup.get("latest", 0) / 1e9 > d.writers.epoch.began, "the backup keeps up", backup)
        return backup

    if d.layout != "hosts":
        await_definition(d, place)
    backup = d.eventually(archived) if d.layout == "single" else {}
    began = time.time()
    place.kill(*["host"] * (d.layout == "hosts"))
    if d.layout == "nodes":
        secrets = Path(d.engine, "orders/secrets")
        kept = d.is_server and shutil.copytree(place.directory / secrets, d.work / f"secrets{next(d.writers.numbers)}")
    remove_directory(d, place)
    if d.layout == "hosts":
        place.start("host", options=d.options(key))
    elif d.layout == "nodes":
        if kept:
            shutil.copytree(kept, place.directory / secrets)
        options = [key if word.startswith("file:") else word for word in d.first_options]
        # These two can have changed since the first start, and an option takes precedence over the backup.
        for name in ("--backup-window", "--tier"):
            del options[options.index(name) : options.index(name) + 2]
        d.start(place, *options)
        rule = "settings come back from the backup"
        d.eventually(lambda: require("this directory is new" in d.ask(place, "events"), rule, place.name))
        d.stop(place)
        d.start(place)
    else:
        (d.work / "password").write_text(d.password + "\n")
        # A copy that depends on its source's backup also needs the former key, which the user was told to keep.
        keys = [*sorted({f"file:{path}" for path in d.work.glob("*.key")} - {key}), key] if key else []
        options = ["--backup", backup["history"], *(f"--source-key={one}" for one in keys)]
        options += ["--password-file", d.work / "password"] * d.is_server
        said = d.tool("restore", d.fleet.backup, place.directory, "--replace", *options)
        # The backup has everything up to the time that the status has last called restorable.
        reported = reported_time(said)
        earliest = max(backup["latest"] / 1e9, reported)
        d.writers.rewind(Point("the backup", d.writers.epoch, earliest, reported + PRECISION), began)
        d.points, d.is_clone = [], False
        # A backup must not decide where data is sent, so the user configures the models again.
        models = d.chosen[place]["features"]["models"] or {}
        require(not models or "models" in said, "a restore reports what differs", said)
        d.start(place, *[f"--model={name}={model}" for name, model in models.items()])


# Blue/green deployments.


def has_obstacle(d: CommandLine) -> bool:
    return d.layout != "single" or "table t0" in d.writers.state or bool(d.partners)


@operation(
    "blue-green",
    weight=3,
    when=lambda d: d.is_postgresql and not d.standby,
    may_refuse=has_obstacle,
    has_only_rows=True,
)
def create_standby(d: CommandLine, number: int) -> None:
    place, version = (
        d.fleet.place(f"green{next(d.writers.numbers)}"),
        NEW_VERSION if d.is_upgradable and number % 4 else d.version,
    )
    d.ask(d.source(), "blue-green create", place.directory, "--engine-version", version)
    # The driver must be the parent of the process in order to kill it.
    d.ask(place, "down")
    d.start(place)
    d.standby, d.standby_version, d.standby_since = place, version, len(d.performed)
    d.standby_snapshot = f"s{next(d.writers.numbers)}"
    d.ask(place, "snapshot create", d.standby_snapshot)


@operation("blue-green", weight=3, when=lambda d: d.standby)
def use_standby(d: CommandLine, number: int) -> None:
    """Tests the standby as the manual invites: with a write, with a backtrack that undoes a test, or with a crash."""
    assert d.standby
    if number % 3 == 0:
        target = d.target_at(d.standby)
        try:
            query(target, "SET default_transaction_read_only = off", "DELETE FROM ledger WHERE n % 2 = 0")
        except Refusal:
            return
    elif number % 3 == 1:
        d.ask(d.standby, "backtrack", "--to", f"snapshot:{d.standby_snapshot}", "--yes")
    else:
        d.standby.kill()
        d.start(d.standby)


@operation("blue-green", weight=5, when=lambda d: d.standby)
def switch_to_standby(d: CommandLine, number: int) -> None:
    """Everything that the user has chosen stays as it is, except for the version."""
    assert d.standby
    blue, green = d.places[0], d.standby
    d.ask(pick((blue, green), number), "blue-green switch", "--timeout", "30s")
    d.chosen[green], d.addresses[green] = d.chosen[blue], d.addresses[blue]
    d.places, d.standby, d.points, d.is_clone = [green], blue, [], False
    version, d.standby_version = d.standby_version, d.version
    change_version(d, version)
    d.standby_snapshot = f"s{next(d.writers.numbers)}"
    d.ask(blue, "snapshot create", d.standby_snapshot)


@operation("blue-green", weight=2, when=lambda d: d.standby)
def finish_deployment(d: CommandLine, number: int) -> None:
    assert d.standby
    d.ask(d.places[0], "blue-green finish")
    d.stop(d.standby)
    d.standby = None
