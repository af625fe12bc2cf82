"""A standby cluster that follows production while the clients write."""

import time

from command_line import CommandLine, operation
from deployment import Refused
from history import Point, require
from history_commands import remove_directory
from sessions import query


def can_be_followed(d: CommandLine) -> bool:
    return d.is_postgresql and not d.repair and d.allows_partners()


@operation("outside servers", when=can_be_followed)
def standby_cluster(d: CommandLine, number: int) -> None:
    """The standby survives a crash or is copied again, refuses a second primary, and is then promoted by force."""
    place, master = d.fleet.place(f"copy{next(d.writers.numbers)}"), d.master()
    host, port = master.address.rsplit(":", 1)
    passwords = d.work / f"{place.name}.passwords"
    passwords.touch(0o600)
    passwords.write_text("*:*:*:*:" + master.password.replace("\\", "\\\\").replace(":", "\\:"))
    options = ["--standby-of", f"host={host} port={port} user={master.user} passfile={passwords}"]
    options += ["--standby-slot", "trial"] * (number % 2) + ["--key", d.new_key()] * d.is_encrypted
    d.start(place, *options, "--replication", "single", "--port", str(6000 + next(d.writers.numbers) % 200 * 2))
    if number % 3:
        place.kill() if number % 3 == 1 else d.stop(place)
        d.start(place, *["--copy-again"] * (number % 3 == 2))
    for command in "promote", "add-reader":
        try:
            d.ask(place, command)
        except Refused:
            continue
        require(False, "a standby cluster refuses a second primary and readers", command)
    began, position = time.time(), query(master, "SELECT pg_current_wal_flush_lsn()")[0][0]
    replayed = f"SELECT pg_last_wal_replay_lsn() >= '{position}'"
    rule = "a standby cluster follows its source"
    d.eventually(lambda: require(query(d.target_at(place), replayed) == [["True"]], rule, position))
    d.eventually(lambda: require(not (found := d.findings(place.directory)), rule, found))
    d.ask(place, "promote", "--force")
    d.check_copy(d.target_at(place), Point("the promoted standby", d.writers.epoch, began, time.time(), d.version))
    d.stop(place)
    remove_directory(d, place)
    drop = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'trial'"
    d.eventually(lambda: query(master, drop))
