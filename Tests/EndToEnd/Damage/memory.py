#!/usr/bin/env python3
"""memory.py BINARY: flips bits in the cache that the writer of a PostgreSQL cluster shares with its server.

Neither the server, the storage nodes nor the backup may ever get the damaged bytes.
"""

import errno
import os
from collections.abc import Iterator
from pathlib import Path

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.system import family
from support.waiting import wait_until

NAME = "shop"
PAGE = 8192
# The header of a heap page has the offset of its special space, which is empty, and the page size with the version.
HEAP_HEADER = (16, b"\x00\x20\x04\x20")


def cache_file(work: Workspace) -> Path:
    pid = work.running[NAME].pid
    for process in [pid, *family(pid)]:
        for descriptor in Path(f"/proc/{process}/fd").iterdir():
            try:
                if "borealis-cache" in os.readlink(descriptor):
                    return descriptor
            except FileNotFoundError:
                continue  # The process has closed the descriptor since the listing.
    raise AssertionError("the cluster shares no cache")


def frames(descriptor: int) -> Iterator[tuple[int, bytes]]:
    """Returns the offsets and contents of the frames in the allocated parts of the cache's sparse file."""
    offset = 0
    while True:
        try:
            offset = os.lseek(descriptor, offset, os.SEEK_DATA) // PAGE * PAGE
        except OSError as error:
            if error.errno == errno.ENXIO:
                return
            raise
        yield offset, os.pread(descriptor, PAGE, offset)
        offset += PAGE


def flip(work: Workspace, text: str) -> None:
    """Flips a bit of `text` in the cached pages of tables."""
    count = 0
    with cache_file(work).open("r+b") as file:
        for offset, page in frames(file.fileno()):
            if page.startswith(HEAP_HEADER[1], HEAP_HEADER[0]) and (at := page.find(text.encode())) >= 0:
                os.pwrite(file.fileno(), bytes([page[at] ^ 1]), offset + at)
                count += 1
    expect(count > 0, f"no cached page has {text}")


def create(work: Workspace, table: str) -> None:
    work.sql(NAME, f"CREATE TABLE {table} (id int, body text) WITH (autovacuum_enabled = off)")
    rows = f"SELECT i, '{table}-' || i || '-' || md5(i::text) || md5((-i)::text) FROM generate_series(1, 60) i"
    work.sql(NAME, f"INSERT INTO {table} {rows}")


def digest(work: Workspace, table: str, name: str = NAME) -> str:
    return work.sql(name, f"SELECT md5(string_agg(body, ',' ORDER BY id)) FROM {table}")


def flipped_bits(work: Workspace) -> None:
    work.up(NAME, "--engine", "postgresql", "--readers", "0")

    # The server has this page in its own buffers, and writes a correct version in which the rows have moved.
    create(work, "written")
    work.sql(NAME, "CHECKPOINT")
    flip(work, "written-30-")
    for statement in ("DELETE FROM written WHERE id = 1", "VACUUM written", "CHECKPOINT"):
        work.sql(NAME, statement)

    # VACUUM FULL bypasses the server's buffers, so the next statement copies this page from the shared cache.
    create(work, "copied")
    expected = {table: digest(work, table) for table in ("written", "copied")}
    work.sql(NAME, "VACUUM FULL copied")
    work.sql(NAME, "CHECKPOINT")
    flip(work, "copied-30-")
    work.sql(NAME, "UPDATE copied SET body = body WHERE id = 30")
    work.sql(NAME, "CHECKPOINT")

    equal(work.tool("scrub", NAME).count("is whole"), 6)
    wait_until("the damage is reported", lambda: "damaged in memory" in work.log(NAME))
    work.stop(NAME)
    contains(work.tool("backups", "verify", NAME), "intact")
    work.tool("restore", NAME, "restored")
    for name in (NAME, "restored"):
        work.up(name)
        equal({table: digest(work, table, name) for table in expected}, expected)
        work.stop(name)


if __name__ == "__main__":
    run_scenarios(flipped_bits, setup=Workspace)
