#!/usr/bin/env python3
"""insights.py BINARY [SCENARIO...]: checks Performance Insights, the logs and Enhanced Monitoring."""

import contextlib
import json
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from running import Cluster, background
from support.checks import equal, expect
from support.scenarios import run_scenarios
from support.service import Service, refused
from support.system import free_port
from support.waiting import wait_until

SECRET = "s3cret-literal"
SLOW = {
    "sqlite": "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 3000000) SELECT count(*) FROM c",
    "postgresql": "SELECT pg_sleep(0.3)",
    "mariadb": "SELECT SLEEP(0.3)",
    "mysql": "SELECT SLEEP(0.3)",
}


def observe(binary: str, engine: str, lock: str, wait: str) -> None:
    """Blocks a statement behind a transaction that has run `lock`, and looks for it with `top` and `logs`."""
    with Cluster(binary, "--engine", engine, "--readers", 0, "--slow-query-time", "50ms") as cluster:
        if engine != "sqlite":
            setting = "log_min_duration_statement=200" if engine == "postgresql" else "long_query_time=0.2"
            cluster.run("parameters", "set", setting)
        cluster.sql("CREATE TABLE t (name text)")
        blocked = f"INSERT INTO t VALUES ('{SECRET}')"
        with subprocess.Popen(cluster.sql_command(), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as holder:
            holder.stdin.write(lock.encode() + b"\n")
            holder.stdin.flush()

            def is_seen() -> bool:
                with background(*cluster.sql_command(blocked)):
                    time.sleep(2.5)
                return wait in cluster.run("top", "--last", "10m")

            wait_until("the blocked statement is sampled", is_seen)
        expect("INSERT INTO t VALUES (?)" in cluster.run("top", "--last", "10m"), cluster.run("top"))

        def has_commits() -> bool:
            cluster.sql(*[blocked] * 20)
            return "for a disk flush" in cluster.run("top")

        wait_until("the commits are explained", has_commits)
        equal(" mount\n" in cluster.run("top"), engine != "sqlite")
        expect(engine == "sqlite" or "shop-1" in cluster.run("top").split("machine:")[1], "no server process is shown")

        followed = cluster.work / "followed.log"
        with background(binary, "logs", cluster.directory, "--follow", "--slow", log=followed):
            cluster.sql(SLOW[engine])
            wait_until("the slow statement is shown", lambda: SLOW[engine] in followed.read_text())
        if engine in ("sqlite", "postgresql"):
            cluster.attempt(*cluster.sql_command('SELECT * FROM "missing\x1b[2J"')[1:])
            wait_until("the error is logged", lambda: "missing\ufffd[2J" in cluster.run("logs"))

        cluster.run("down")
        expect(wait in cluster.run("top", "--last", "1d"), "the history has not survived the stop")
        expect(SLOW[engine] in cluster.run("logs", "--slow"), "the log has not survived the stop")
        for file in (cluster.directory / "activity").iterdir():
            expect(SECRET not in file.read_text(), f"{file} contains a literal")
        cluster.process.wait()
        cluster.start()
        shutil.rmtree(cluster.directory / "activity")
        wait_until("sampling continues", lambda: "active sessions" in cluster.run("top"))


def sqlite(binary: str) -> None:
    observe(binary, "sqlite", "BEGIN IMMEDIATE;", "Lock:WriteLock")


def postgresql(binary: str) -> None:
    observe(binary, "postgresql", "BEGIN; LOCK TABLE t;", "Lock:relation")


def mariadb(binary: str) -> None:
    observe(binary, "mariadb", "LOCK TABLES t WRITE;", "Lock:Waiting for table metadata lock")


def mysql(binary: str) -> None:
    observe(binary, "mysql", "LOCK TABLES t WRITE;", "Lock:Waiting for table metadata lock")


def slow_node(binary: str) -> None:
    """The machine of zone c hangs for a second at a time, which the commits do not notice."""
    addresses = {zone: f"127.0.0.1:{free_port()}" for zone in "abc"}
    cluster = Cluster(binary, "--nodes", ",".join(addresses.values()))
    with contextlib.ExitStack() as stack:
        for zone, address in addresses.items():
            command = [binary, "node", cluster.work / zone, "--listen", address, "--zone", zone]
            last = stack.enter_context(background(*command))
        stack.enter_context(cluster)
        cluster.sql("CREATE TABLE t (n)")
        expected = {node["identifier"] for node in cluster.status()["nodes"] if node["zone"] == "c"}

        def are_named() -> bool:
            last.send_signal(signal.SIGSTOP)
            cluster.sql("INSERT INTO t VALUES (1)")
            time.sleep(1)
            last.send_signal(signal.SIGCONT)
            time.sleep(1)
            return set(re.findall(r"storage node (\w+) is slow:", cluster.run("top", "--last", "10s"))) == expected

        wait_until("the nodes of zone c are named", are_named)


def api(binary: str) -> None:
    with Service(binary) as service:
        login, began = service.create("shop"), time.time() - 2
        role = "arn:aws:iam::000000000000:role/monitoring"
        settings = {"MonitoringInterval": 1, "MonitoringRoleArn": role, "EnablePerformanceInsights": True}
        found = service.rds.modify_db_instance(DBInstanceIdentifier="shop-1", **settings)["DBInstance"]
        equal((found["MonitoringInterval"], found["PerformanceInsightsEnabled"]), (1, True))
        refused(
            "InvalidParameterValue", service.rds.modify_db_cluster, DBClusterIdentifier="shop", MonitoringInterval=2
        )
        pi, source = service.client("pi"), {"ServiceType": "RDS", "Identifier": found["DbiResourceId"]}
        statement = "SELECT pg_sleep(?), ?"

        def request(**members: object) -> dict[str, object]:
            return source | {"StartTime": began, "EndTime": time.time(), "PeriodInSeconds": 1} | members

        def peak() -> float:
            query = {"Metric": "db.load.avg", "GroupBy": {"Group": "db.wait_event"}}
            query["Filter"] = {"db.user.name": "master"}
            for series in pi.get_resource_metrics(**request(MetricQueries=[query]))["MetricList"]:
                if series["Key"].get("Dimensions", {}).get("db.wait_event.name") == "Timeout:PgSleep":
                    return max(point.get("Value", 0) for point in series["DataPoints"])
            return 0

        with ThreadPoolExecutor() as pool:
            for number in range(3):
                pool.submit(login.attempt, f"SELECT pg_sleep({300 + number}), '{SECRET}'")
            wait_until("three sessions are sampled", lambda: peak() == 3)
            login.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
        grouping = {"GroupBy": {"Group": "db.sql_tokenized"}, "PartitionBy": {"Group": "db.wait_event_type"}}
        reply = pi.describe_dimension_keys(**request(Metric="db.load.avg", **grouping))
        top = reply["Keys"][0]
        equal(top["Dimensions"]["db.sql_tokenized.statement"], statement)
        expect(abs(sum(top["Partitions"]) - top["Total"]) < 1e-9, reply)
        identifier = top["Dimensions"]["db.sql_tokenized.id"]
        details = pi.get_dimension_key_details(**source, Group="db.sql", GroupIdentifier=identifier)
        equal(details["Dimensions"][0]["Value"], statement)
        groups = pi.list_available_resource_dimensions(**source, Metrics=["db.load"])["MetricDimensions"][0]["Groups"]
        for group in groups:
            keys = pi.describe_dimension_keys(**request(Metric="db.load.avg", GroupBy={"Group": group["Group"]}))
            expect(keys["Keys"] and SECRET not in str(keys), keys)
        options = [
            "--service-type",
            "RDS",
            "--identifier",
            source["Identifier"],
            "--metric-queries",
            "Metric=db.load.avg",
        ]
        times = ["--start-time", str(int(began) - 3600), "--end-time", str(int(time.time()))]
        points = service.aws("pi", "get-resource-metrics", *options, *times)["MetricList"][0]["DataPoints"]
        expect("Value" not in points[0] and any(point.get("Value") for point in points), points)
        load = [{"Metric": "db.load.avg"}]
        for code, members in (
            ("NotAuthorizedException", {"MetricQueries": load, "Identifier": "db-UNKNOWN"}),
            ("InvalidArgumentException", {"MetricQueries": [{"Metric": "os.memory.free.avg"}]}),
            ("InvalidArgumentException", {"MetricQueries": load, "PeriodInSeconds": 7}),
            ("InvalidArgumentException", {"MetricQueries": load, "StartTime": 0, "PeriodInSeconds": 60}),
        ):
            refused(code, pi.get_resource_metrics, **request(**members))

        logs, stream = service.client("logs"), {"logGroupName": "RDSOSMetrics", "logStreamName": source["Identifier"]}
        wait_until("there are three events", lambda: len(logs.get_log_events(**stream)["events"]) >= 3)
        first = logs.get_log_events(**stream, startFromHead=True, limit=2)
        rest = logs.get_log_events(**stream, nextToken=first["nextForwardToken"])["events"]
        equal(first["events"] + rest[:1], logs.get_log_events(**stream, startFromHead=True, limit=3)["events"])
        message = json.loads(rest[-1]["message"])
        equal(message["instanceID"], "shop-1")
        expect(message["memory"]["total"] > message["memory"]["free"] > 0, message)
        expect(any("checkpointer" in process["name"] for process in message["processList"]), message)
        streams = logs.describe_log_streams(logGroupName="RDSOSMetrics")["logStreams"]
        equal([one["logStreamName"] for one in streams], [source["Identifier"]])


if __name__ == "__main__":
    run_scenarios(sqlite, postgresql, mariadb, mysql, slow_node, api)
