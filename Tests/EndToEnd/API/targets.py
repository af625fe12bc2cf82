#!/usr/bin/env python3
"""targets.py BINARY [SCENARIO...]: prints how fast and how small the service is. No time or size fails the test.

The variable CLUSTERS is the number of paused clusters, which is 50 by default.
"""

import contextlib
import http.client
import json
import os
import statistics
import subprocess
import time
from pathlib import Path

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support.checks import equal
from support.credentials import REGION
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import TIMEOUT, wait_until

PAUSE_SECONDS = 5


def first_query(service: Service) -> None:
    """From CreateDBCluster, through the waiter, to the first result."""
    seconds = []
    for _ in range(5):
        began = time.monotonic()
        login = service.create("shop", instances=0)
        service.add_instance("shop", "shop-1")
        service.rds.get_waiter("db_instance_available").wait(DBInstanceIdentifier="shop-1")
        equal(login.sql("SELECT 1"), "1")
        seconds.append(time.monotonic() - began)
        service.delete("shop")
    print(f"create to first query: median {statistics.median(seconds):.1f} s, maximum {max(seconds):.1f} s of 5")


def describe(service: Service) -> None:
    """DescribeDBClusters of 100 clusters without instances, until the last byte and without the client's parsing."""
    for number in range(100):
        service.create(f"c{number}", instances=0)
    body = b"Action=DescribeDBClusters&Version=2014-10-31"
    request = AWSRequest("POST", f"{service.endpoint}/", {"Content-Type": "application/x-www-form-urlencoded"}, body)
    SigV4Auth(Credentials(service.key, service.secret), "rds", REGION).add_auth(request)
    milliseconds = []
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", service.port, timeout=TIMEOUT)) as connection:
        for _ in range(300):
            began = time.monotonic()
            connection.request("POST", "/", body, dict(request.headers))
            answer = connection.getresponse().read()
            milliseconds.append((time.monotonic() - began) * 1000)
            equal(answer.count(b"<DBCluster>"), 100)
    median, p99 = statistics.median(milliseconds), statistics.quantiles(milliseconds, n=100)[98]
    print(f"describe of 100 clusters: median {median:.0f} ms, p99 {p99:.0f} ms of 300")


def processor_seconds(pids: list[int]) -> float:
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(ticks) for one in fields for ticks in one[11:15]) / os.sysconf("SC_CLK_TCK")


def proportional_mebibytes(pids: list[int]) -> float:
    lines = [line for pid in pids for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def paused(service: Service) -> None:
    """The service and all processes of its paused clusters, for one minute."""
    count = int(os.environ.get("CLUSTERS") or 50)
    capacity = {"MinCapacity": 0, "MaxCapacity": 1, "SecondsUntilAutoPause": PAUSE_SECONDS}
    logins = [service.create(f"c{number}", ServerlessV2ScalingConfiguration=capacity) for number in range(count)]
    time.sleep(PAUSE_SECONDS)

    def is_paused(directory: Path) -> bool:
        status = subprocess.run([service.binary, "status", directory, "--json"], capture_output=True, check=True)
        return json.loads(status.stdout).get("isPaused", False)

    wait_until("all clusters are paused", lambda: all(map(is_paused, service.cluster_directories())), 5)
    time.sleep(10)
    pids = [*service.processes(), *([service.process.pid] if service.process else [])]
    before = processor_seconds(pids)
    time.sleep(60)
    cores = (processor_seconds(pids) - before) / 60
    print(f"{count} paused clusters: {cores:.3f} cores, {proportional_mebibytes(pids):.0f} MiB PSS")
    equal(logins[0].sql("SELECT 1"), "1")


if __name__ == "__main__":
    run_scenarios(first_query, describe, paused, setup=lambda binary: Service(binary, "--replication", "aurora"))
