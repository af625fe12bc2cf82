#!/usr/bin/env python3
"""console.py BINARY [SCENARIO...]: uses the web console in Chromium."""

import json
import os
import shlex
import signal
import subprocess
import time

from running import Cluster, background, console, fetch
from support.browser import Browser
from support.checks import equal, expect
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import TIMEOUT, wait_until

MARKUP = "<img src=x onerror=alert(1)><b id=injected>"
PAGES = ("Overview", "Load", "Metrics", "Backups", "Query", "Events", "Logs", "Regions", "Cost", "Settings")
ENDLESS = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"


def expect_no_injection(browser: Browser) -> None:
    equal(browser.evaluate("document.querySelectorAll('#injected, img[onerror], body script').length"), 0)


def query(browser: Browser, sql: str, expected: str) -> None:
    browser.type("#sql", sql)
    browser.click("Run")
    browser.sees(expected, ".results")


def confirm(browser: Browser, title: str, command: str, name: str | None = None) -> None:
    """Opens an action, checks its command, and carries it out; `name` confirms a destructive one."""
    browser.click(title)
    browser.sees(command, "dialog code")
    if name:
        expect(browser.evaluate("document.querySelector('dialog [type=submit]').disabled"), "no name is required")
        browser.type("#confirmation", name)
    browser.click(title)
    wait_until(f"{title} has ended", lambda: not browser.text("dialog[open] [type=submit]"), 0.05)
    browser.press("Escape")


def access(binary: str) -> None:
    with Cluster(binary, "--replication", "single") as cluster, console(cluster) as (link, _):
        root, code = link.split("#code=")
        equal(fetch(root + "api/clusters", {})[0], 401)
        equal(fetch(root + "api/login", {"code": "0" * len(code)})[0], 400)
        equal(fetch(root + "api/login", {"code": ""})[0], 400)
        equal(fetch(root + "api/login", {"code": code}, Origin="http://other.invalid")[0], 403)
        equal(fetch(root + "api/login", {"code": code}, Host="other.invalid")[0], 403)
        token = {"Authorization": "Bearer " + json.loads(fetch(root + "api/login", {"code": code})[1])["token"]}
        equal(fetch(root + "api/login", {"code": code})[0], 400)
        equal(fetch(root + "../cluster.json")[0], 404)
        for call, body in (
            ("action", {"action": "stop"}),
            ("action", {"action": "stop", "confirmation": "other"}),
            ("action", {"action": "clone", "name": "../x", "time": 1}),
            ("action", {"action": "addReader", "name": "--help"}),
            ("action", {"action": "backtrack", "time": 2**64 - 1, "confirmation": "shop"}),
            ("load", {"start": 0, "end": 2**32 - 1, "period": 1}),
            ("metrics", {"start": 9, "end": 1, "period": 60}),
            ("query", {"sql": "SELECT 1;" * 101}),
            ("cluster", {"cluster": "../shop"}),
        ):
            equal((body, fetch(f"{root}api/{call}", {"cluster": "shop"} | body, **token)[0]), (body, 400))
        equal(cluster.status()["instances"][0]["state"], "available")
        # A link that has waited for too long is no longer valid.
        links = cluster.directory / "console-links"
        file = wait_until("there is a new link", lambda: next(links.glob("*.html"), None))
        late = file.read_text().split("#code=")[1][: len(code)]
        os.utime(file, (0, time.time() - 700))
        equal(fetch(root + "api/login", {"code": late})[0], 400)
        equal(fetch(root + "api/logout", {}, **token)[0], 200)
        equal(fetch(root + "api/clusters", {}, **token)[0], 401)


def topology(binary: str) -> None:
    with Cluster(binary) as cluster, console(cluster) as (link, process), Browser() as browser:
        browser.open(link)
        browser.sees("Healthy")
        expect("code" not in browser.evaluate("location.href"), "the code is still in the address")
        equal(browser.evaluate("document.cookie"), "")
        for _ in range(30):
            if browser.evaluate("document.activeElement.matches('a.name')"):
                break
            browser.press("Tab")
        browser.press("Enter")
        browser.sees("6 of 6 copies")
        browser.sees("shop-1", ".instance.writer")
        cluster.run("failover")
        began = time.monotonic()
        browser.sees("shop-2", ".instance.writer")
        print(f"the writer moved in the picture {time.monotonic() - began:.2f} s after the failover")
        wait_until("there is a reader", lambda: cluster.status()["instances"][1]["state"] == "available")
        confirm(browser, "Fail over", f"borealis failover {cluster.directory} shop-1")
        browser.sees("shop-1", ".instance.writer")
        wait_until("there is a reader", lambda: cluster.status()["instances"][1]["state"] == "available")
        confirm(browser, "Reboot", f"borealis reboot {cluster.directory} shop-2")
        browser.visit("Settings")
        browser.sees("balancing")
        browser.click("Change", "#setting-balancing button")
        browser.choose("dialog select", "zone-aware")
        browser.sees(f"borealis set {cluster.directory} balancing=zone-aware", "dialog code")
        browser.click("Change setting")
        browser.sees("balancing waits for a restart", "dialog")
        browser.press("Escape")
        cluster.run("set", "balancing=default")
        browser.visit("Overview")
        confirm(browser, "Lose zone c", "zone-down c", "shop")
        browser.sees("4 of 6 copies")
        browser.sees("Degraded")
        confirm(browser, "Restore zone c", "zone-up c")
        browser.sees("6 of 6 copies")
        browser.resize(400, 800, "dark")
        for page in PAGES:
            browser.visit(page)
            equal((page, browser.evaluate("document.documentElement.scrollWidth <= innerWidth")), (page, True))
        browser.visit("Metrics")
        browser.sees("Failover to shop-2")
        browser.visit("Overview")
        process.send_signal(signal.SIGSTOP)
        browser.sees("may be out of date")
        expect("Healthy" not in browser.text(), "a stale page says that the cluster is healthy")
        process.send_signal(signal.SIGCONT)
        browser.sees("Live")
        confirm(browser, "Stop", "borealis down", "shop")
        browser.sees("Not running")
        confirm(browser, "Start", "borealis up")
        browser.sees("6 of 6 copies")


def user_text(binary: str) -> None:
    with Cluster(binary, "--replication", "single") as cluster, console(cluster) as (link, _), Browser() as browser:
        browser.open(link)
        browser.click("shop")
        browser.visit("Query")
        query(browser, "CREATE TABLE t (n)", "readonly")
        browser.click("Allow writes")
        query(
            browser, f"CREATE TABLE t ([{MARKUP}]); INSERT INTO t VALUES ('{MARKUP}\u202e'); SELECT * FROM t", "1 row"
        )
        browser.sees(MARKUP, ".results th")
        browser.sees(MARKUP + "\\u{202e}", ".results td")
        query(browser, "BEGIN; DELETE FROM t", "rolled back")
        equal(cluster.sql("SELECT count(*) FROM t"), "1")
        query(browser, f"SELECT [{MARKUP}!] FROM t", "no such column")
        expect_no_injection(browser)
        browser.click("Allow writes")
        query(browser, f"{ENDLESS} SELECT n FROM c", "1000 rows; the rest")
        browser.visit("Logs")
        browser.sees(MARKUP + "!")
        expect_no_injection(browser)
        with background(*cluster.sql_command(f"{ENDLESS} SELECT count(*) AS [{MARKUP}] FROM c WHERE n <> 'secret'")):
            browser.visit("Load")
            browser.sees(f"[{MARKUP}] FROM c WHERE n <> ?", ".statement")
        expect_no_injection(browser)
        # The first third of the chart is before the start of the cluster.
        x, y = browser.center(".plot")
        for kind, at in (("Pressed", x / 3), ("Moved", x / 2), ("Released", x / 2)):
            browser.mouse(kind, at, y)
        browser.sees("No session was active")


def go_back(binary: str, engine: str) -> None:
    with Cluster(binary, "--engine", engine, "--replication", "single", "--readers", 0) as cluster:
        cluster.sql("CREATE TABLE t (n int)", "INSERT INTO t VALUES (1), (2), (3)")
        time.sleep(0.1)
        moment = round(time.time() * 1000)
        time.sleep(0.1)
        cluster.sql("DELETE FROM t WHERE n > 1")
        with console(cluster) as (link, _), Browser() as browser:
            browser.open(link)
            browser.click("shop")
            browser.visit("Query")
            query(browser, "SELECT 100 + sum(n) FROM t", "101")
            query(browser, "DELETE FROM t", "READ ONLY" if engine == "mariadb" else "only")
            browser.visit("Backups")
            confirm(browser, "Take snapshot", "borealis snapshot create")
            browser.sees("Snapshot shop-", ".branch")
            browser.evaluate(f"""(e => {{
                e.valueAsNumber = {moment} - new Date().getTimezoneOffset() * 60000;
                e.dispatchEvent(new Event("change"));
            }})(document.querySelector("#moment"))""")
            query(browser, "SELECT 100 + sum(n) FROM t", "106")
            confirm(browser, "Backtrack", "borealis backtrack", "shop")
            equal(cluster.sql("SELECT sum(n) FROM t"), "6")
            browser.click(browser.text(".branch.snapshot"))
            confirm(browser, "Restore", "borealis restore")
            browser.sees("shop-restored", "a.name")
            equal(cluster.sql("SELECT sum(n) FROM t", name="shop-restored"), "1")


def sqlite_history(binary: str) -> None:
    go_back(binary, "sqlite")


def postgresql_history(binary: str) -> None:
    go_back(binary, "postgresql")


def mariadb_history(binary: str) -> None:
    go_back(binary, "mariadb")


def service(binary: str) -> None:
    with Service(binary) as running, Browser() as browser:
        command = [binary, "console", str(running.directory), "--no-browser"]
        browser.open(subprocess.check_output(command, text=True, timeout=TIMEOUT).strip())
        browser.click("Create cluster")
        browser.type("#field-name", "shop")
        browser.type("#field-password", "first-Password-1")
        browser.sees("aws rds create-db-instance --region eu-west-1 --db-instance-identifier shop-2", "dialog code")
        expect("first-Password" not in browser.text(), "the password is shown")
        browser.click("Create cluster")
        browser.sees("shop", "a.name")
        wait_until("there are two instances", lambda: len(running.members("shop")) == 2)
        arn = running.wait("shop")["DBClusterArn"]
        running.rds.add_tags_to_resource(ResourceName=arn, Tags=[{"Key": "note", "Value": MARKUP}])
        browser.sees(MARKUP, ".tag")
        expect_no_injection(browser)
        running.login("shop").sql("CREATE TABLE t AS SELECT generate_series(1, 3) AS n")
        written = time.time()
        browser.click("shop")
        browser.sees("shop-1", ".instance.writer")
        # The command that the console shows does the same as its button.
        browser.click("Fail over")
        browser.sees("failover-db-cluster", "dialog code")
        running.aws(*shlex.split(browser.text("dialog code"))[1:])
        browser.click("Cancel")
        browser.sees("shop-2", ".instance.writer")
        for page in PAGES:
            browser.visit(page)
        browser.visit("Query")
        query(browser, "SELECT current_user || sum(n) FROM t", "master6")
        running.login("shop").sql("ALTER ROLE master SET DateStyle = 'ISO, DMY'")
        query(browser, "SELECT '03/04/2027'::date", "2027-04-03")
        wait_until("it is restorable", lambda: running.wait("shop")["LatestRestorableTime"].timestamp() > written + 2)
        browser.visit("Backups")
        query(browser, "SELECT 200 + sum(n) FROM t", "206")
        confirm(browser, "Restore", "aws rds restore-db-cluster-to-point-in-time")
        running.wait("shop-restored")
        equal(running.login("shop-restored").sql("SELECT sum(n) FROM t"), "6")
        browser.click("shop-restored")
        confirm(browser, "Delete", "aws rds delete-db-cluster", "shop-restored")
        wait_until("it is deleted", lambda: len(running.rds.describe_db_clusters()["DBClusters"]) == 1)
        browser.sees("The cluster was deleted.")
        browser.sees("shop-restored-final-1", ".snapshot")
        browser.click("Restore")
        browser.sees("restore-db-cluster-from-snapshot", "dialog code")
        browser.click("Restore snapshot")
        wait_until("it is restored", lambda: len(running.rds.describe_db_instances()["DBInstances"]) == 3)
        running.wait("shop-restored")
        equal(running.login("shop-restored").sql("SELECT sum(n) FROM t"), "6")
        browser.click("Delete")
        browser.type("#confirmation", "shop-restored-final-1")
        browser.click("Delete snapshot")
        wait_until("it is deleted", lambda: not running.rds.describe_db_cluster_snapshots()["DBClusterSnapshots"])
        running.rds.stop_db_cluster(DBClusterIdentifier="shop")
        browser.click("shop")
        for text in ("The cluster is stopped.", "shop-2", running.cluster("shop")["ReaderEndpoint"]):
            browser.sees(text)
        expect(running.instance("shop-2")["DbiResourceId"] not in browser.text(), "an internal name is shown")
        running.restart()
        browser.sees("Log in")


if __name__ == "__main__":
    run_scenarios(access, topology, user_text, sqlite_history, postgresql_history, mariadb_history, service)
