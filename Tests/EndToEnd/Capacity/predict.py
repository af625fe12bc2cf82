#!/usr/bin/env python3
"""Uses the predictive and step scalers from the command line, and checks that the load history survives a restart.

Usage: predict.py BOREALIS
"""

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from support.waiting import wait_until

TOOL = str(Path(sys.argv[1]).resolve())
SIZE = "predictive 0.5-16 lead 900"
STEPS = "step 1-2 cpu above 0.7 add 1 below 0.3 remove 1"
until = partial(wait_until, interval=0.1, patience=120)


def borealis(*arguments: str | Path) -> str:
    return subprocess.run([TOOL, *arguments], check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout


@contextmanager
def running(cluster: Path, *options: str) -> Iterator[Path]:
    """Runs the cluster during the block, and yields the path of its output."""
    log = cluster.with_suffix(".log")
    with log.open("w") as output:
        server = subprocess.Popen([TOOL, "up", cluster, *options], stdout=output, stderr=output)
    try:
        until("the cluster runs", lambda: server.poll() is not None or "Ctrl-C" in log.read_text())
        assert server.poll() is None, log.read_text()
        yield log
    finally:
        server.terminate()
        server.wait()


def writer_acu(cluster: Path) -> float:
    return json.loads(borealis("status", cluster, "--json"))["instances"][0]["load"]["acu"]


def check_restarts(cluster: Path) -> None:
    history = cluster / "load-history.csv"
    with running(cluster, "--class", "serverless 0.5-16", "--reader-scaling", STEPS):
        assert json.loads(borealis("status", cluster, "--json"))["readerScaling"] == STEPS
        time.sleep(1.5)
        assert not history.exists(), "a cluster without a predictive scaler wrote a load history"
        borealis("modify", cluster, "demo-1", "--class", SIZE)
        until("the history is saved", history.exists)
    saved = json.loads((cluster / "cluster.json").read_text())
    assert (saved["instances"][0]["size"], saved["readerScaling"]) == (SIZE, STEPS), saved

    # At this time yesterday the writer used far more than its maximum. The second start reads what the first one saved.
    yesterday = int(time.time()) - 86_400
    history.write_text(f"time,processors\n{yesterday - 600},100\n{yesterday + 2400},100\n")
    for _ in range(2):
        with running(cluster, "--reader-scaling", "predictive 1-2 cpu 0.6"):
            until("the idle writer has grown", lambda: writer_acu(cluster) == 16)
            until("the history is saved", lambda: history.read_text().startswith("# borealis load trace"))

    history.write_text("not a trace\n")
    with running(cluster) as log:
        until("the invalid history is reported", lambda: "load-history.csv is ignored" in log.read_text())


def check_comparison(trace: Path) -> None:
    hours = [(hour * 3600, 2 if 9 <= hour % 24 < 17 else 0) for hour in range(48)]
    trace.write_text("time,processors\n" + "".join(f"{second},{cpus}\n" for second, cpus in hours))
    scalers = ["--scaler", "serverless 0-16", "--scaler", "predictive 0-16"]
    outcomes = [json.loads(line) for line in borealis("capacity", trace, *scalers, "--json").splitlines()]
    assert [outcome["coldStarts"] for outcome in outcomes] == [2, 1], "the second morning was not predicted"
    trace.write_text("time,processors\n0,1\n60,1\n")
    table = borealis("capacity", trace, *scalers, "--reader-scaling", STEPS, "--reader-scaling", "1-2 cpu 0.6")
    assert table.split("Cold starts")[1].count(" with readers ") == 4, table


with tempfile.TemporaryDirectory(prefix="borealis-predict-") as work:
    check_restarts(Path(work) / "cluster")
    check_comparison(Path(work) / "load.csv")
print("The scalers are saved in cluster.json, the load history survives a restart, and the comparison is complete.")
