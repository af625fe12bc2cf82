#!/usr/bin/env python3
"""targets.py BINARY [SCENARIO...]: prints how fast the console is and what sampling costs. No time fails the test."""

import contextlib
import os
import random
import struct
import time
from pathlib import Path

from running import Cluster, background, console
from support.browser import Browser
from support.scenarios import run_scenarios
from support.waiting import wait_until

INSTANCES = ("writer.shop-1", "reader.shop-2", "reader.shop-3")
WAITS = (("CPU", "CPU"), ("IO", "WALSync"), ("Lock", "transactionid"), ("IO", "DataFileRead"))


def crc32c(data: bytes) -> int:
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def write_day(directory: Path) -> None:
    """Writes a synthetic day before the last three minutes: 200 kinds of sessions, of which 50 are in each minute."""
    last = int(time.time()) // 60 - 3
    timings = ["commit", "quorum", *(f"{kind}/n{node}" for kind in ("ack", "disk") for node in range(6))]
    for minute in range(last - 1440, last):
        file = directory / f"activity/{minute // 60}.60.1.shop-1"
        if not file.exists():
            statements = [f"SELECT a, b, c FROM table_{number} WHERE id = ?" for number in range(50)]
            sessions = [
                "\t".join(["", *wait, text, "app", "shop", "", "10.0.0.9"]) for text in statements for wait in WAITS
            ]
            file.write_text("\n".join(["borealis-activity 1", *sessions, ""]))
        fields = [f"{number}:{random.randint(1, 9)}" for number in random.sample(range(200), 50)]
        with file.open("a") as output:
            print(
                minute * 60,
                60,
                *fields,
                *(f"{name}:9000:{random.randint(9, 11)}000000000" for name in timings),
                file=output,
            )
        for source in INSTANCES:
            metrics = [*range(1, 16), 21, 22, 23]
            entries = b"".join(
                struct.pack("<BHddd", metric, 60, random.uniform(600, 900), 10, 15) for metric in metrics
            )
            body = (struct.pack("<BBI", 1, len(metrics), minute) + entries).ljust(508, b"\0")
            descriptor = os.open(directory / f"metrics/{minute // 1440}.{source}", os.O_WRONLY | os.O_CREAT, 0o600)
            os.pwrite(descriptor, struct.pack("<I", crc32c(body)) + body, minute % 1440 * 512)
            os.close(descriptor)


def drawing(binary: str) -> None:
    """From the click on "24 h" until the page shows that day."""
    with Cluster(binary, "--readers", 2) as cluster, console(cluster) as (link, _), Browser() as browser:
        wait_until(
            "there are samples", lambda: all((cluster.directory / name).exists() for name in ("activity", "metrics"))
        )
        write_day(cluster.directory)
        browser.open(link)
        browser.click("shop")
        for page in ("Load", "Metrics"):
            seconds = []
            for _ in range(5):
                browser.visit("Overview")
                browser.visit(page)
                time.sleep(1)
                began = time.monotonic()
                browser.click("24 h")
                is_drawn = "!!document.querySelector('.plot svg[viewBox=\"0 0 144 100\"]')"
                wait_until("the day is drawn", lambda script=is_drawn: browser.evaluate(script), 0.01)
                seconds.append(time.monotonic() - began)
            print(f"{page} with a day of history: median {sorted(seconds)[2]:.2f} s, maximum {max(seconds):.2f} s of 5")


def sampling(binary: str) -> None:
    """All CPU time of a PostgreSQL cluster whose 32 sessions only sleep, which includes the health checks."""
    with Cluster(binary, "--engine", "postgresql", "--readers", 0) as cluster, contextlib.ExitStack() as stack:
        for number in range(32):
            stack.enter_context(background(*cluster.sql_command(f"SELECT pg_sleep(900) AS c{number}, '{'x' * 200}'")))
        time.sleep(75)

        def nanoseconds() -> int:
            total = 0
            for process in Path("/proc").glob("[0-9]*"):
                with contextlib.suppress(OSError):
                    if int(process.name) == cluster.process.pid or (process / "cwd").readlink().is_relative_to(
                        cluster.work
                    ):
                        total += sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:13]))
            return total * 10**9 // os.sysconf("SC_CLK_TCK")

        before = nanoseconds()
        time.sleep(60)
        print(f"32 active sessions: {(nanoseconds() - before) / 60e7:.2f} % of one core")


if __name__ == "__main__":
    run_scenarios(drawing, sampling)
