#!/usr/bin/env python3
"""prometheus.py BINARY [SCENARIO...]: checks the metrics, the alert rules and the dashboard with Prometheus."""

import json
import re
import subprocess
import urllib.parse
from typing import Any

from running import Cluster, background, fetch
from support import ROOT
from support.checks import equal, expect
from support.scenarios import run_scenarios
from support.service import Service
from support.system import free_port
from support.waiting import TIMEOUT, wait_until

EXAMPLE = ROOT / "Examples/Monitoring"
# These need a service, a second Region, or the process of a machine's storage nodes.
ELSEWHERE = {"borealis_cluster_status", "borealis_global_replication_lag_seconds"}
ELSEWHERE |= {f"borealis_machine_{name}" for name in ("up", "is_leader", "instances", "disk_free_bytes")}
# Only a damaged backup has these metrics.
ELSEWHERE |= {f"borealis_backup_lost_{end}_timestamp_seconds" for end in ("from", "to")}
ELSEWHERE |= {"borealis_backup_unrestorable"}
# SQLite cannot replicate with outside servers.
ELSEWHERE |= {"borealis_external_replication_failures", "borealis_standby_lag_seconds"}
# Only the database servers have these metrics, which database_health.py checks.
ELSEWHERE |= {"borealis_transaction_id_age", "borealis_multixact_id_age", "borealis_oldest_transaction_seconds"}
ELSEWHERE |= {"borealis_replication_slot_retained_bytes"}
# SQLite has no local cache beside its own nodes; Damage/local_cache.py checks these metrics.
ELSEWHERE |= {f"borealis_local_cache_{name}" for name in ("bytes", "disk_bytes", "hits_total", "errors_total")}
ELSEWHERE |= {"borealis_local_cache_bypassed_ratio"}
OF_SERVICES = {"no-leader", "machine-problem", "machine-differs", "cluster-failed", "former-key"}
OF_NODES = {"borealis_node_flush_latency_seconds", "borealis_node_pages_served_total"}


def promtool(*arguments: object, text: str = "") -> None:
    command = ["promtool", *map(str, arguments)]
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    expect(done.returncode == 0, f"promtool {arguments}: {done.stdout}{done.stderr}")


def scrape(port: int, **headers: str) -> str:
    status, text = fetch(f"http://127.0.0.1:{port}/metrics", **headers)
    if status != 200:
        return ""
    promtool("check", "metrics", text=text)
    return text


def names(text: str) -> set[str]:
    return {re.sub(r"_(sum|count)$", "", name) for name in re.findall(r"\bborealis_[a-z_]+", text)}


def total(text: str, name: str) -> float:
    return sum(float(value) for value in re.findall(rf"^{name}\{{.*\}} (\S+)$", text, re.MULTILINE))


def alerts(binary: str) -> None:
    port, own = free_port(), free_port()
    with Cluster(binary, "--metrics", port, "--class", "serverless 0.5-2", "--parallel-query") as cluster:
        wait_until("there are samples", lambda: "borealis_commits_total" in scrape(port))
        before = total(scrape(port), "borealis_commits_total")
        cluster.sql("CREATE TABLE t (n)", *["INSERT INTO t VALUES (1)"] * 99)
        wait_until("the commits are counted", lambda: total(scrape(port), "borealis_commits_total") == before + 100)
        documented = names((ROOT / "Documentation/Reference/Metrics.md").read_text())
        wait_until(
            "every documented metric is served", lambda: names(scrape(port)) == documented - ELSEWHERE - OF_NODES
        )
        equal(fetch(f"http://127.0.0.1:{port}/metrics", Host="other.invalid")[0], 403)

        rules, dashboard = ((EXAMPLE / name).read_text() for name in ("alerts.yml", "grafana-dashboard.json"))
        equal(names(rules + dashboard) - documented, set())
        promtool("check", "rules", EXAMPLE / "alerts.yml")
        promtool("check", "config", "--syntax-only", EXAMPLE / "prometheus.yml")
        # Every reason of `borealis check` is served, with a severity that a rule selects.
        reasons = cluster.attempt("check", cluster.directory, "--ignore", "?").stdout.split("one of ")[1]
        served = dict(re.findall(r'reason="(.*?)",severity="(.*?)"', scrape(port)))
        # A scrape does not compare readers, so it may not report that they are equal.
        omitted = {"reader-differs", "reader-not-compared"} | OF_SERVICES
        equal(set(served), set(reasons.strip().split(", ")) - omitted)
        equal(set(served.values()), set(re.findall(r'borealis_check_findings\{severity="(.*?)"\}', rules)))

        # The rules are unchanged, except that the test does not wait for minutes.
        (cluster.work / "alerts.yml").write_text(re.sub(r"for: \w+", "for: 2s", rules))
        job = {"job_name": "borealis", "static_configs": [{"targets": [f"127.0.0.1:{port}"]}]}
        settings = {"global": {"scrape_interval": "2s", "evaluation_interval": "1s"}, "rule_files": ["alerts.yml"]}
        (cluster.work / "prometheus.yml").write_text(json.dumps(settings | {"scrape_configs": [job]}))
        options = [f"--config.file={cluster.work}/prometheus.yml", f"--storage.tsdb.path={cluster.work}/tsdb"]

        def ask(expression: str) -> list[Any] | None:
            status, text = fetch(f"http://127.0.0.1:{own}/api/v1/query?query={urllib.parse.quote(expression)}")
            return json.loads(text)["data"]["result"] if status == 200 else None

        def firing() -> set[tuple[str, str]]:
            found = [alert["metric"] for alert in ask('ALERTS{alertstate="firing"}')]
            return {(alert["alertname"], alert.get("reason") or alert.get("zone", "")) for alert in found}

        with background("prometheus", *options, f"--web.listen-address=127.0.0.1:{own}"):
            wait_until("Prometheus has scraped", lambda: ask("borealis_copies_available == 6"))
            for target in [target for panel in json.loads(dashboard)["panels"] for target in panel["targets"]]:
                expression = target["expr"].replace("$cluster", "shop").replace("$__rate_interval", "1m")
                expect(ask(expression) is not None, f"Prometheus refuses {expression}")
            cluster.run("chaos", "zone-down", "c")
            lost = {("BorealisZoneLost", "c"), ("BorealisDegraded", "copies-missing")}
            wait_until("the alerts fire", lambda: lost <= firing())
            cluster.run("chaos", "kill-node", "n0")
            lost |= {("BorealisLastFullCopy", ""), ("BorealisCritical", "too-few-full-copies")}
            wait_until("the last full copy is reported", lambda: lost <= firing())
            cluster.run("chaos", "start-node", "n0")
            cluster.run("chaos", "zone-up", "c")
            wait_until("the alerts end", lambda: not lost & firing())
            cluster.run("down")
            wait_until("the stop is noticed", lambda: ("BorealisScrapeFailed", "") in firing())


def nodes(binary: str) -> None:
    own, port = free_port(), free_port()
    cluster = Cluster(binary, "--nodes", f"127.0.0.1:{own}", "--replication", "single")
    node = [binary, "node", cluster.work / "node", "--listen", f"127.0.0.1:{own}", "--zone", "a", "--metrics", port]
    with background(*node), cluster:
        cluster.sql("CREATE TABLE t (n)")
        text = scrape(port)
        expect(names(text) >= OF_NODES and total(text, "borealis_node_flush_latency_seconds_sum") > 0, text)

        def has_disk_time() -> bool:
            cluster.sql("INSERT INTO t VALUES (1)")
            return "for a disk flush" in cluster.run("top")

        wait_until("the time of the other process's disk is known", has_disk_time)


def service(binary: str) -> None:
    with Service(binary) as running:
        running.create("shop", ServerlessV2ScalingConfiguration={"MinCapacity": 0.5, "MaxCapacity": 1})
        for headers in ({}, {"Authorization": "Bearer "}, {"Authorization": "Bearer " + "0" * 40}):
            equal(fetch(f"{running.endpoint}/metrics", **headers)[0], 401)
        token = {"Authorization": "Bearer " + (running.directory / "metrics-token").read_text().strip()}
        line = 'borealis_capacity_acu{cluster="shop",db_instance="shop-1",region="eu-west-1"}'
        wait_until("the instance has metrics", lambda: line in scrape(running.port, **token))
        running.rds.stop_db_cluster(DBClusterIdentifier="shop")
        running.wait("shop", "stopped")
        running.restart()
        of_backup = {"borealis_backup_verified_timestamp_seconds", "borealis_backup_damaged_objects"}
        wait_until("the backup is examined", lambda: names(scrape(running.port, **token)) >= of_backup)
        equal(names(scrape(running.port, **token)), {"borealis_cluster_status"} | of_backup)


if __name__ == "__main__":
    run_scenarios(alerts, nodes, service)
