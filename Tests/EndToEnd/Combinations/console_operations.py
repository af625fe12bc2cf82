"""The operations of the web console and of monitoring, with either front end."""

import contextlib
import json
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import command_line
import rds_api
from command_line import CommandLine
from deployment import CLIENT_ADDRESS, COMMAND_SECONDS, OUTSIDE_ADDRESS, Deployment, Refused, pick, registering
from history import require
from rds_api import API
from sessions import query

from cluster_commands import writer_place  # isort: skip

Console = Callable[..., dict[str, Any]]
command_operation, api_operation = registering(command_line.OPERATIONS), registering(rds_api.OPERATIONS)


def log_in(d: Deployment, link: str, cluster: str = "") -> Console:
    """Returns a function that makes a call of the console's pages for a cluster, by default the first one."""
    site, code = link.strip().split("#code=")
    context = ssl.create_default_context(cafile=d.work / "api.crt") if site.startswith("https") else None
    token = ""

    def call(path: str, /, **request: object) -> dict[str, Any]:
        body, headers = json.dumps({"cluster": cluster} | request).encode(), {"Authorization": f"Bearer {token}"}
        post = urllib.request.Request(f"{site}api/{path}", body, headers)
        try:
            with urllib.request.urlopen(post, context=context, timeout=COMMAND_SECONDS) as response:
                return dict(json.load(response))
        except urllib.error.HTTPError as error:
            raise Refused(error.read().decode()) from None

    token = call("login", code=code)["token"]
    cluster = cluster or call("clusters")["clusters"][0]["overview"]["id"]
    return call


@contextlib.contextmanager
def console_of(d: CommandLine | API) -> Iterator[Console]:
    if isinstance(d, API):
        cluster = d.describe(d.production)["DbClusterResourceId"]
        yield d.eventually(lambda: log_in(d, d.tool("console", d.service.directory, "--no-browser"), cluster))
        return
    command = [d.binary, "console", writer_place(d).directory, "--no-browser"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        try:
            assert process.stdout
            yield log_in(d, process.stdout.readline())
        finally:
            process.terminate()


def is_busy(d: Deployment) -> bool:
    return not d.repair and not d.should_be_paused


@command_operation("instances", when=is_busy)
@api_operation("instances")
def insights(d: CommandLine | API, number: int) -> None:
    """Performance Insights in the console shows a statement that has just run for seconds."""
    began, mark = int(time.time()), f"slow{next(d.writers.numbers)}"
    series = "WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 5000000)"
    statement = {"postgresql": f"SELECT pg_sleep(2) AS {mark}", "sqlite": f"{series} SELECT count(*) AS {mark} FROM s"}
    with console_of(d) as console:

        def is_shown() -> None:
            query(d.writer(), statement.get(d.engine, f"SELECT sleep(2) AS {mark}"))
            times = {"start": began - 60, "end": int(time.time()) + 60, "period": 60}
            shown = [console("load", **times, instance=name)["top"] for name in console("load", **times)["instances"]]
            require(mark in str(shown), "Performance Insights shows a slow statement", shown)

        d.eventually(is_shown)


# The audit of statements.


def has_audit_plugin(d: Deployment) -> bool:
    """The pinned builds of PostgreSQL lack pgaudit."""
    return d.engine in ("postgresql", "mariadb") and not d.is_upgradable


def check_audit(d: Deployment, directory: Callable[[], str]) -> None:
    name = f"audited{next(d.writers.numbers)}"
    # Regions and copies have keys of their own, and write to the same trail.
    keys = [f"--source-key=file:{path}" for path in sorted(d.work.glob("*.key"))]

    def is_recorded() -> None:
        query(d.writer(), f"UPDATE ledger SET n = n WHERE n < 0 AND '{name}' = ''")
        require(name in d.tool("audit", directory(), "--json", *keys), "a statement is audited", name)

    d.eventually(is_recorded)


def can_audit(d: CommandLine) -> bool:
    is_on = d.chosen[d.source()]["features"]["auditSQL"]
    return is_busy(d) and not d.standby and (has_audit_plugin(d) or is_on)


@command_operation("settings", when=can_audit)
def audit_statements(d: CommandLine, number: int) -> None:
    """Audits the statements of a server for a while. Option 8 turns the audit on for SQLite."""
    if d.is_server:
        d.ask(d.source(), "set", "auditSQL=true")
        d.ask(d.source(), "patch", "--force", "--patience", "0")
    check_audit(d, lambda: d.source().directory)
    if d.is_server:
        d.ask(d.source(), "set", "auditSQL=false")


def owns_parameter_group(d: API) -> bool:
    groups = [one["DBClusterParameterGroup"] for one in d.rds("describe_db_clusters")["DBClusters"]]
    return groups.count(d.production.settings["DBClusterParameterGroup"]) == 1


@api_operation("settings", when=lambda d: has_audit_plugin(d) and not d.secondary and owns_parameter_group(d))
def console_audit(d: API, number: int) -> None:
    with console_of(d) as console:
        console("action", action="set", name="auditSQL", value="true")
        d.settle()
        for name in sorted(d.production.instances):
            d.rds("reboot_db_instance", DBInstanceIdentifier=name)
            d.settle()
        check_audit(d, lambda: d.directory(d.production))
        console("action", action="set", name="auditSQL", value="false")
    d.settle()


@api_operation("settings")
def console_setting(d: API, number: int) -> None:
    """Changes a setting that the API keeps in another resource, and changes it back."""
    cluster, readers = d.production, len(d.production.instances)
    with console_of(d) as console:

        def change(name: str, value: str) -> None:
            console("action", action="set", name=name, value=value)

        kind = pick(["allow", "readerScaling"] + ["proxy"] * bool(d.proxy_address), number)
        if kind == "allow":
            change("allow", ",".join([CLIENT_ADDRESS] + [OUTSIDE_ADDRESS] * (not d.is_outsider_allowed)))
            d.settle()
            d.eventually(lambda: d.check_outsider(d.targets(), not d.is_outsider_allowed))
            change("allow", "default")
            cluster.settings["VpcSecurityGroups"] = d.settle()["VpcSecurityGroups"]
            d.eventually(lambda: d.check_outsider(d.targets(), d.is_outsider_allowed))
        elif kind == "readerScaling":
            change("readerScaling", f"{readers}-{readers} cpu 0.6")
            d.eventually(lambda: require(len(d.instances(cluster)) > readers, "auto scaling adds a reader", readers))
            change("readerScaling", "default")
        else:
            change("proxy.idleClientSeconds", str(1000 + number))
            found = d.rds("describe_db_proxies")["DBProxies"][0]["IdleClientTimeout"]
            require(found == 1000 + number, "settings are those chosen", f"the proxy's timeout is {found}")
