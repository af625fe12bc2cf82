"""Damage to the files of a storage node and of the backup, and the commands that find and repair it."""

import random
from pathlib import Path

from cluster_commands import cut_power, is_whole, wait_for_instances
from command_line import CommandLine, operation
from deployment import Refused, pick
from history import require
from history_commands import check_past_rows, snapshot

BLOCK = 4096


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def crash(d: CommandLine) -> None:
    cut_power(d, d.places)
    wait_for_instances(d)
    d.eventually(d.check_settings)


@operation("damage")
def scrub(d: CommandLine, number: int) -> None:
    place = d.any_place(number)
    nodes = [one["identifier"] for one in d.report(place)["nodes"]]
    d.ask(place, "scrub", *[pick(nodes, number // 6)] * (number // 3 % 2))


@operation("damage", when=lambda d: is_whole(d) and d.has_six_copies)
def damage_node(d: CommandLine, number: int) -> None:
    """Zeroes blocks of a running node, and sometimes kills the cluster before the scrub."""
    root = Path(pick(d.machines, number).directory + ".node" if d.machines else d.source().directory)
    log = pick(sorted(root.glob("node-*/log" if d.machines else "zone-*/node-*/log")), number // 3)
    with log.open("rb") as file:
        used = [n for n, block in enumerate(iter(lambda: file.read(BLOCK), b"")) if any(block)]
    # Damage to the last write cannot be told from a write that a crash has interrupted.
    older = used[1 : len(used) // 2]
    for n in random.Random(number).sample(older, min(len(older), 20)):
        overwrite(log, n * BLOCK, bytes(BLOCK))
    d.keep_clients_writing()
    if number // 18 % 2:
        crash(d)
    d.eventually(lambda: d.ask(d.source(), "scrub"), "the other copies repair a damaged node")


@operation("history", weight=2)
def base_backup(d: CommandLine, number: int) -> None:
    """Most of these are incremental, so that later copies and backtracks read parts that several of them share."""
    d.ask(d.source(), "backups base", *["--full"] * (number % 4 == 3))


@operation("damage")
def repair_backup(d: CommandLine, number: int) -> None:
    d.ask(d.any_place(number), "backups repair")


@operation("damage", when=lambda d: is_whole(d) and not d.standby)
def damage_backup(d: CommandLine, number: int) -> None:
    """Flips a bit in a part that a snapshot needs, sometimes adds a base backup or a crash, and repairs the part."""
    place = d.source()
    folder = Path(d.fleet.backup, d.report(place)["backup"]["history"], "pages")
    d.stop_clients()
    earlier = set(folder.glob("[0-9a-f]*"))
    d.ask(place, "backups base", "--full")
    snapshot(d, number)
    # The last part has only internal state, and a clone that has changed nothing has no other.
    if not (parts := sorted(set(folder.glob("[0-9a-f]*")) - earlier)[:-1]):
        return
    part = pick(parts, number // 3)
    intact = part.read_bytes()
    middle = len(intact) // 2
    overwrite(part, middle, bytes([intact[middle] ^ 1 << number % 8]))
    if number % 3 == 1:
        d.ask(place, "backups base")
    elif number % 3 == 2:
        crash(d)
    try:
        d.ask(place, "backups repair")
    except Refused as failure:
        # A database server and a recovery change pages even without clients.
        require(d.is_server or number % 3 == 2, "a part whose pages are unchanged is repaired", failure)
        rule = "check reports a problem if and only if there is one"
        d.eventually(lambda: require("backup-objects-damaged" in str(d.findings(place.directory)), rule, part))
        overwrite(part, 0, intact)
        d.ask(place, "backups repair")
    d.ask(place, "backups verify")
    check_past_rows(d, place.directory, d.points[-1])
