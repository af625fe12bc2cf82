#!/usr/bin/env python3
"""Monitors, scales and repairs a service of several machines, as its operator does."""

import datetime
import json
import os
import re
import signal
import subprocess
import time

from machines import etcdctl, pausing, scrape
from partial_faults import suspended
from support.checks import equal, expect
from support.credentials import REGION
from support.ledger import ledgers
from support.login import DATABASE, PASSWORD, USER
from support.machines import Fleet, isolate, settle
from support.scenarios import run_scenarios
from support.waiting import wait_until

IDENTIFIER = "SELECT aurora_db_instance_identifier()"


def attempt(fleet: Fleet, *arguments: object) -> subprocess.CompletedProcess[str]:
    command = fleet.machines[fleet.front].command(fleet.binary, *arguments)
    return subprocess.run(command, capture_output=True, text=True, check=False)


def findings(fleet: Fleet) -> set[tuple[str, str]]:
    """The reasons and the subjects that `borealis check` reports."""
    done = attempt(fleet, "check", fleet.directory, "--json", "--min-free", "1GB")
    found = {(one["reason"], one.get("subject", "")) for one in json.loads(done.stdout)["findings"]}
    equal(done.returncode == 0, not found)
    return found


def alerting(fleet: Fleet) -> list[str]:
    """The series on which the supplied alerts for findings would fire."""
    return re.findall(r"^borealis_check_findings(\S+) [1-9]", scrape(fleet)[1], re.MULTILINE)


def monitoring(fleet: Fleet) -> None:
    """`borealis check` and the metrics are silent on a healthy service, and report each of three faults."""
    pausing(fleet, 1)
    fleet.create("orders", instances=2)
    fleet.create("alone")
    wait_until("the service is healthy", lambda: not findings(fleet) and not alerting(fleet), 1)
    expect("3 clusters on 3 machines" in attempt(fleet, "check", fleet.directory).stdout, "the summary is wrong")
    for series in "replica_lag_seconds", "connections":
        pattern = re.compile(rf'^borealis_{series}{{\S*"orders-2"', re.MULTILINE)
        wait_until(f"the reader has {series}", lambda: pattern.search(scrape(fleet)[1]))  # noqa: B023
    expect(re.search(r'borealis_cluster_paused{cluster="idle0"\S* 1', scrape(fleet)[1]), "the pause is not shown")

    began, machine = time.monotonic(), fleet.machines["b"]
    with suspended([process for process, words in machine.processes().items() if words[0].endswith("etcd")]):
        wait_until("the etcd member is reported", lambda: findings(fleet) == {("machine-problem", "b")}, 1)
        print(f"A hung etcd member was reported after {time.monotonic() - began:.0f} s.")
    began = time.monotonic()
    machine.lose()
    wait_until("the loss is shown", lambda: findings(fleet) > {("machine-problem", "b"), ("copies-missing", "idle0")})
    wait_until("the alerts fire", lambda: all(name in str(alerting(fleet)) for name in ('"idle0"', 'machine="b"')))
    print(f"A lost machine was reported after {time.monotonic() - began:.0f} s.")
    expect('borealis_machine_up{machine="b",zone="b"} 0' in scrape(fleet)[1], "the machine is not shown as down")
    instances = fleet.rds.describe_db_instances
    wait_until(
        "the running instances are in other zones",
        lambda: f"{REGION}b" not in [one["AvailabilityZone"] for one in instances()["DBInstances"][1:]],
    )
    fleet.machines["a"].lose()
    wait_until("the missing leader is reported", lambda: findings(fleet) == {("no-leader", "")})
    wait_until("the scrape names the machines", lambda: "do not respond: a, b" in scrape(fleet)[1])
    equal(scrape(fleet)[0], 503)
    for name in "ab":
        fleet.machines[name].boot()
    wait_until("the service is healthy again", lambda: not findings(fleet) and not alerting(fleet), 1)


def reader_scaling(fleet: Fleet) -> None:
    """After a failover and a change of the leader, the load of a reader adds another one, which gets clients."""
    writer = fleet.create("orders", instances=2)
    reader, scaler = fleet.login("orders", "ReaderEndpoint"), fleet.client("application-autoscaling")
    target = {"ServiceNamespace": "rds", "ResourceId": "cluster:orders"}
    target["ScalableDimension"] = "rds:cluster:ReadReplicaCount"
    scaler.register_scalable_target(MinCapacity=1, MaxCapacity=2, **target)
    metric = {"PredefinedMetricType": "RDSReaderAverageDatabaseConnections"}
    policy = {"TargetValue": 2, "PredefinedMetricSpecification": metric, "ScaleOutCooldown": 10, "ScaleInCooldown": 5}
    scaler.put_scaling_policy(
        PolicyName="clients",
        PolicyType="TargetTrackingScaling",
        TargetTrackingScalingPolicyConfiguration=policy,
        **target,
    )
    with ledgers(writer):
        fleet.rds.failover_db_cluster(DBClusterIdentifier="orders")
        wait_until("the failover has finished", lambda: fleet.members("orders") == ["orders-2", "orders-1"])
        fleet.wait("orders")
        os.kill(next(one for one, words in fleet.leader().processes().items() if "--lead" in words), signal.SIGKILL)
        reader.sees(IDENTIFIER, "orders-1")
        command = ["psql", "-X", f"host={reader.host} user={USER} dbname={DATABASE} password={PASSWORD}"]
        clients = [subprocess.Popen(command, stdin=subprocess.PIPE) for _ in range(4)]
        (added,) = wait_until("a reader is added", lambda: fleet.members("orders")[2:])
        fleet.wait("orders")
        equal(sorted(fleet.hosts()), ["a", "b", "c"])
        reader.sees(IDENTIFIER, added)
        for client in clients:
            client.communicate()
        wait_until("the reader is leaving", lambda: any("from 2 to 1" in event for event in fleet.events()))
        wait_until("it gets no clients", lambda: {reader.sql(IDENTIFIER) for _ in range(12)} == {"orders-1"})
        wait_until("the reader is removed", lambda: len(fleet.hosts()) == len(fleet.members("orders")) == 2)
        scaler.register_scalable_target(MinCapacity=2, MaxCapacity=2, **target)
        wait_until("the new minimum applies", lambda: len(fleet.members("orders")) == 3)
    for name in "orders-1", "orders-2":
        fleet.rds.delete_db_instance(DBInstanceIdentifier=name)
    fleet.rds.delete_db_cluster(DBClusterIdentifier="orders", SkipFinalSnapshot=True)
    wait_until("etcd has no key of the cluster", lambda: not etcdctl(fleet, "get", "--prefix", "/borealis/"), 1)


def two_disks(fleet: Fleet) -> None:
    """The error names the command that brings the API back, and a running and a paused cluster can be restored."""
    pausing(fleet, 1)
    with ledgers(fleet.create("orders", instances=2)) as (ledger,):
        expect("etcd works" in attempt(fleet, "machine", "reset-etcd", fleet.directory).stderr, "etcd was reset")
    ended = datetime.datetime.now(datetime.UTC)
    wait_until("the rows are archived", lambda: fleet.cluster("orders").get("LatestRestorableTime", ended) > ended)
    for name in "ab":
        fleet.machines[name].lose(with_disk=True)
    for name in "ab":
        fleet.machines[name].boot()
    wait_until("the remedy is named", lambda: "reset-etcd" in attempt(fleet, "machine", "list", fleet.directory).stderr)
    fleet.machine("reset-etcd")
    wait_until("both fail", lambda: findings(fleet) > {("cluster-failed", "orders"), ("cluster-failed", "idle0")})
    equal(len([event for event in fleet.events() if "a and b have lost their copies" in event]), 2)
    wait_until("the API tells the restorable time", lambda: "LatestRestorableTime" in fleet.cluster("orders"))
    for name in "orders", "idle0":
        source = {"SourceDBClusterIdentifier": name, "UseLatestRestorableTime": True}
        fleet.rds.restore_db_cluster_to_point_in_time(DBClusterIdentifier=f"{name}-new", **source)
        fleet.add_instance(f"{name}-new", f"{name}-new-1")
        fleet.wait(f"{name}-new")
        fleet.delete(name)
    settle(fleet)
    fleet.machines["c"].lose()
    fleet.login("idle0-new").sees("SELECT n FROM t", "7")
    fleet.login("orders-new").sees("SELECT 1", "1")
    ledger.verify(fleet.login("orders-new"))


if __name__ == "__main__":
    isolate()
    run_scenarios(monitoring, reader_scaling, two_disks, setup=Fleet)
