#!/usr/bin/env python3
"""Checks that the commits of external clients appear in the status and in all three protocols of CloudWatch."""

import json
import subprocess
import time
from datetime import datetime, timedelta, timezone
from typing import Any
from unittest import mock

from botocore.model import ServiceModel
from support.checks import equal, expect
from support.login import MYSQL, POSTGRESQL, Login
from support.scenarios import run_scenarios
from support.service import Service, refused
from support.waiting import TIMEOUT, wait_until

START = datetime.now(timezone.utc).replace(second=0, microsecond=0) - timedelta(minutes=10)
TIMES = {"StartTime": START, "EndTime": START + timedelta(hours=2)}
STATISTICS = ["Average", "Sum", "Minimum", "Maximum", "SampleCount"]


def metric(name: str, **dimensions: str) -> dict[str, Any]:
    listed = [{"Name": key, "Value": value} for key, value in dimensions.items()]
    return {"Namespace": "AWS/RDS", "MetricName": name, "Dimensions": listed}


def points(watch: Any, name: str, **dimensions: str) -> list[dict[str, Any]]:
    return watch.get_metric_statistics(**metric(name, **dimensions), **TIMES, Period=60, Statistics=STATISTICS)[
        "Datapoints"
    ]


def commits(service: Service) -> int:
    command = [service.binary, "status", str(service.cluster_directories()[0]), "--json"]
    status = json.loads(subprocess.run(command, capture_output=True, timeout=TIMEOUT, check=True).stdout)
    return status["instances"][0]["commits"]


def count_commits(service: Service, login: Login) -> None:
    watch = service.client("cloudwatch")

    def total() -> float:
        return sum(point["Sum"] for point in points(watch, "CommitThroughput", DBInstanceIdentifier="shop-1"))

    login.sql("create table t (n int primary key)")
    wait_until("the first samples are stored", lambda: points(watch, "CommitThroughput", DBInstanceIdentifier="shop-1"))
    time.sleep(5)
    before, earlier = commits(service), total()
    login.sql("select 1; begin; insert into t values (-1); rollback")
    time.sleep(3)
    equal(commits(service), before)
    login.sql("".join(f"begin; insert into t values ({number}); commit;" for number in range(100)))
    wait_until("the status has the commits", lambda: commits(service) >= before + 100)
    equal(commits(service), before + 100)
    # A sample is a rate, and covers more than a second on a busy machine.
    wait_until("CloudWatch has the commits", lambda: total() >= earlier + 50)
    expect(total() <= earlier + 100.001, f"{total() - earlier} commits are reported instead of 100")
    latencies = points(watch, "CommitLatency", DBClusterIdentifier="shop", Role="WRITER")
    expect(latencies and all(point["Minimum"] > 0 for point in latencies), latencies)


def read_with(service: Service, protocol: str, content_type: str) -> list[Any]:
    """Reads the metrics in one protocol, and checks that the requests use it."""

    def check(request: Any, **_: object) -> None:
        expect(content_type in str(request.headers["Content-Type"]), request.headers["Content-Type"])

    with mock.patch.object(ServiceModel, "resolved_protocol", protocol):
        watch = service.client("cloudwatch")
        watch.meta.events.register("before-send", check)
        return read_everything(watch)


def data_query(name: str, statistic: str = "Average") -> dict[str, Any]:
    stat = {"Metric": metric(name, DBClusterIdentifier="shop"), "Period": 60, "Stat": statistic}
    return {"Id": name.lower(), "MetricStat": stat}


def read_everything(watch: Any) -> list[Any]:
    queries = [data_query("CPUUtilization"), data_query("VolumeBytesUsed", "Maximum")]
    cpu, size = watch.get_metric_data(MetricDataQueries=queries, **TIMES, ScanBy="TimestampAscending")[
        "MetricDataResults"
    ]
    found = points(watch, "CPUUtilization", DBClusterIdentifier="shop")
    pairs = list(zip(cpu["Timestamps"], cpu["Values"], strict=True))
    equal(pairs, [(point["Timestamp"], point["Average"]) for point in found])
    expect(found and all(0 <= point["Average"] <= 100 and point["Unit"] == "Percent" for point in found), found)
    expect(size["Values"][-1] > 1 << 20, size)
    pages = watch.get_paginator("get_metric_data").paginate(MetricDataQueries=queries, **TIMES, MaxDatapoints=1)
    values = [value for page in pages for result in page["MetricDataResults"] for value in result["Values"]]
    equal(values, cpu["Values"][::-1] + size["Values"][::-1])
    listed = watch.list_metrics(Namespace="AWS/RDS", Dimensions=[{"Name": "DBInstanceIdentifier"}])["Metrics"]
    expect(metric("AuroraReplicaLag", DBInstanceIdentifier="shop-2") in listed, listed)
    expect(metric("AuroraReplicaLag", DBInstanceIdentifier="shop-1") not in listed, listed)
    equal(points(watch, "CPUUtilization", DBInstanceIdentifier="other"), [])
    request = metric("CPUUtilization", DBClusterIdentifier="shop") | TIMES | {"Period": 60, "Statistics": ["Sum"]}
    for code, change in (
        ("InvalidParameterValue", {"Period": 10}),
        ("InvalidParameterValue", {"ExtendedStatistics": ["p99"]}),
        ("InvalidParameterValue", {"EndTime": START}),
        ("InvalidParameterCombination", {"EndTime": START + timedelta(minutes=1441)}),
    ):
        refused(code, watch.get_metric_statistics, **request | change)
    refused("ValidationError", watch.get_metric_data, MetricDataQueries=[{"Id": "e", "Expression": "1"}], **TIMES)
    return [found, size, listed]


def postgresql(service: Service) -> None:
    # An automatic ANALYZE would count as a commit.
    group = {"DBClusterParameterGroupName": "no-autovacuum"}
    family = service.rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="-")
    value = {"ParameterName": "autovacuum", "ParameterValue": "off", "ApplyMethod": "immediate"}
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=[value])
    count_commits(service, service.create("shop", POSTGRESQL, instances=2, **group))
    watch = service.client("cloudwatch")
    wait_until(
        "the nodes have coalesced the first pages",
        lambda: any(one["Maximum"] > 1 << 20 for one in points(watch, "VolumeBytesUsed", DBClusterIdentifier="shop")),
    )
    # The history of a stopped cluster can be read, and does not change between the requests.
    service.rds.stop_db_cluster(DBClusterIdentifier="shop")
    service.wait("shop", "stopped")
    protocols = {"query": "x-www-form-urlencoded", "json": "x-amz-json-1.0", "smithy-rpc-v2-cbor": "cbor"}
    first, *others = (read_with(service, *protocol) for protocol in protocols.items())
    equal(others, [first, first])
    equal(service.client("cloudwatch", "eu-central-1").list_metrics()["Metrics"], [])


def mysql(service: Service) -> None:
    count_commits(service, service.create("shop", MYSQL))


if __name__ == "__main__":
    run_scenarios(postgresql, mysql, setup=Service)
