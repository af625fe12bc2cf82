#!/usr/bin/env python3
"""service_changes.py BINARY [SCENARIO...]: blue/green deployments, settings and upgrades on three machines; needs root.

BOREALIS_MEBIBYTES sets the size of a table in the blue cluster.
"""

import contextlib
import functools
import json
import os
import shlex
import shutil
import subprocess
import urllib.error
from pathlib import Path

from botocore.exceptions import ClientError
from machines import console
from service_regions import CHECKSUM, load
from support.branches import create_group
from support.checks import equal, expect
from support.ledger import ledgers, report
from support.login import POSTGRESQL
from support.machines import Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.service import Description, refused
from support.systemd import SYSTEMCTL, ends
from support.waiting import TIMEOUT, wait_until


def logical_group(fleet: Fleet) -> Description:
    group = {"DBClusterParameterGroupName": "logical"}
    family = fleet.rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["DBParameterGroupFamily"]
    fleet.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="-")
    logical = {"ParameterName": "rds.logical_replication", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    fleet.rds.modify_db_cluster_parameter_group(**group, Parameters=[logical])
    return group


def blue_green(fleet: Fleet) -> None:
    group = create_group(fleet, POSTGRESQL, {"rds.logical_replication": "1", "shared_preload_libraries": "pg_cron"})
    login = fleet.create("orders", instances=2, StorageEncrypted=True, **group)
    launchers = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_cron scheduler'"
    checksum = load(login)

    def reach(status: str) -> Description:
        def describe() -> Description | None:
            try:
                (found,) = fleet.rds.describe_blue_green_deployments()["BlueGreenDeployments"]
            except ClientError:
                return None
            expect(found["Status"] == status or found["Status"] != "SWITCHOVER_FAILED", found)
            return found if found["Status"] == status else None

        return wait_until(f"the deployment is {status}", describe)

    def deploy() -> tuple[Description, str]:
        source = fleet.cluster("orders")["DBClusterArn"]
        fleet.rds.create_blue_green_deployment(BlueGreenDeploymentName="next", Source=source)
        found = reach("AVAILABLE")
        return {"BlueGreenDeploymentIdentifier": found["BlueGreenDeploymentIdentifier"]}, found["Target"].split(":")[-1]

    def finish(name: Description) -> None:
        old = reach("SWITCHOVER_COMPLETED")["Source"].split(":")[-1]
        equal(login.sql(CHECKSUM, f"sslmode=verify-full sslrootcert={fleet.directory}/ca.crt"), checksum)
        login.sql("CREATE TABLE t (n int); DROP TABLE t")
        login.sees(launchers, "1")
        fleet.wait(old)
        equal(fleet.login(old).sql(launchers), "0")
        fleet.login(old).denied("DELETE FROM ledger", "read-only")
        fleet.rds.delete_blue_green_deployment(**name)
        fleet.delete(old)

    with ledgers(login) as running:
        name, green = deploy()
        equal((login.sql(launchers), fleet.login(green).sql(launchers)), ("1", "0"))
        writer = fleet.machines[fleet.instance(fleet.members("orders")[0])["AvailabilityZone"][-1]]
        writer.lose()
        report("the machine of both writers is lost", running)
        login.denied("CREATE TABLE t (n int)", "blue/green")
        writer.boot()
        settle(fleet)
        # A difference prevents the switchover, until it is gone.
        fleet.login(green).sql("BEGIN READ WRITE; INSERT INTO ledger VALUES (1); COMMIT")
        fleet.rds.switchover_blue_green_deployment(**name)
        expect("ledger" in reach("SWITCHOVER_FAILED")["StatusDetails"], "the difference is not named")
        fleet.login(green).sql("BEGIN READ WRITE; DELETE FROM ledger WHERE n = 1; COMMIT")
        report("a switchover was refused", running)
        fleet.rds.switchover_blue_green_deployment(**name)
        finish(name)
        report("green has taken over", running)

        # The leader is lost while the endpoints are closed, which ends a client's session.
        name, green = deploy()
        leader = fleet.leader()
        fleet.route(avoiding=leader.name)
        fleet.rds.switchover_blue_green_deployment(**name)
        login.attempt("SELECT pg_sleep(250)")
        leader.lose()
        report("the leader was lost in a switchover", running)
        leader.boot()
        fleet.wait_for_copies()
        listed = fleet.rds.describe_blue_green_deployments
        wait_until("the switchover has ended", lambda: "SWITCHOVER_IN_PROGRESS" not in str(listed()))
        settle(fleet)
        if "SWITCHOVER_FAILED" in str(listed()):
            fleet.rds.switchover_blue_green_deployment(**name)
        finish(name)
        report("green has taken over again", running)


def settings(fleet: Fleet) -> None:
    """The console changes each setting that it offers, on all hosts."""
    login = fleet.create("orders", instances=2, **logical_group(fleet))
    link = fleet.machines[fleet.front].borealis("console", fleet.directory, "--no-browser")
    session = console(fleet, "login", code=link.strip().split("#code=")[1])["token"]
    cluster = fleet.cluster("orders")

    def await_stored(name: str, value: object) -> None:
        def stored() -> list[object]:
            return [json.loads(path.read_text()).get(name) for path in fleet.work.glob("?/s/hosts/*/cluster.json")]

        wait_until(f"both hosts have {name}={value}", lambda: stored() == [value] * 2)

    values = {"backupDays": 9, "storageTier": "io-optimized", "balancing": "zone-aware", "maxReaderLag": 3}
    values |= {"backupInterval": 2, "backupScrubDays": 90, "auditDays": 30}
    own = {"cluster": cluster["DbClusterResourceId"]}
    others = {"parameters", "iamCredentials", "allow", "auditSQL", "ports", "proxy", "readerScaling"}
    equal(set(console(fleet, "settings", session, **own)["managed"]), {*values, *others})
    for name, value in values.items():
        console(fleet, "action", session, **own, action="set", name=name, value=str(value))
        await_stored(name, value)
    console(fleet, "action", session, **own, action="set", name="maxReaderLag", value="default")
    await_stored("maxReaderLag", None)
    console(fleet, "action", session, **own, action="set", name="iamCredentials", value="true")
    await_stored("iamCredentials", "../../credentials")
    for value, shown in (("7000", "7s"), ("default", "0")):
        console(fleet, "action", session, **own, action="set", name="parameters.lock_timeout", value=value)
        login.sees("SHOW lock_timeout", shown)
    resource = {"ResourceName": cluster["DBClusterArn"]}
    for name, value in (("auditDays", "0"), ("backupTo", "none"), ("balancing", "absent")):
        tags = [{"Key": f"borealis:setting:{name}", "Value": value}]
        refused("InvalidParameterValue", fleet.rds.add_tags_to_resource, **resource, Tags=tags)
    fleet.wait("orders")


def resource_settings(fleet: Fleet) -> None:
    """The console changes the settings that belong to other resources, and so do the commands that it shows."""
    fleet.create("orders", **logical_group(fleet))
    link = fleet.machines[fleet.front].borealis("console", fleet.directory, "--no-browser")
    session = console(fleet, "login", code=link.strip().split("#code=")[1])["token"]
    call = functools.partial(console, fleet, token=session, cluster=fleet.cluster("orders")["DbClusterResourceId"])

    def shown() -> dict[str, str]:
        return {one["name"]: one["value"] for one in call("settings")["settings"]}

    def in_console(name: str, value: str) -> None:
        call("action", action="set", name=name, value=value)

    def in_shell(name: str, value: str) -> None:
        for command in call("action", action="set", name=name, value=value, isPreview=True)["commands"]:
            fleet.aws(*shlex.split(command)[1:])

    before = shown()
    expect("parallelQuery" not in before, "an unsupported setting is listed")
    for change in in_console, in_shell:
        for name, value, wanted in (
            ("allow", "10.1.0.0/16,10.2.0.1", "10.1.0.0/16,10.2.0.1/32"),
            ("allow", "10.2.0.1,10.3.0.0/16", "10.2.0.1/32,10.3.0.0/16"),
            ("allow", "default", before["allow"]),
            ("readerScaling", "0-2 cpu 0.57", "0-2 cpu 0.57 cooldown 300/300"),
            ("readerScaling", "0-3 connections 50 cooldown 60/90", "0-3 connections 50 cooldown 60/90"),
            ("readerScaling", "default", "none"),
            ("proxy.maxConnectionsPercent", "40", '"maxConnectionsPercent":40'),
            ("proxy.requiresTLS", "true", '"requiresTLS":true'),
            ("proxy.sessionRoles", '["a","b"]', '"sessionRoles":["a","b"]'),
            ("proxy", "default", "none"),
            ("ports.cluster", "5440", '"cluster":5440'),
            ("ports", "default", '"cluster":5432'),
        ):
            change(name, value)
            fleet.wait("orders")
            found = shown()[name.split(".")[0]]
            expect(wanted in found.replace(": ", ":"), f"{name}={value} has resulted in {found}")
    for name, value in (
        ("allow", "10.1.0.0/16,10.0.0.0/33"),
        ("readerScaling", "predictive 1-2 cpu 0.5"),
        ("proxy.port", "6432"),
        ("proxy.requiresIAM", "true"),
        ("proxy.maxConnectionsPercent", "0"),
        ("ports.reader", "6000"),
        ("backupTo", "none"),
    ):
        with contextlib.suppress(urllib.error.HTTPError):
            in_console(name, value)
            expect(False, f"{name}={value} was accepted")
    equal((shown(), fleet.rds.describe_db_proxies()["DBProxies"]), (before, []))
    equal(fleet.login("orders").sql("SELECT 1"), "1")


def upgrade(fleet: Fleet) -> None:
    """`borealis upgrade` runs on all machines at once, with a substitute for systemd."""
    system, (first, second, _) = fleet.work / "system", fleet.machines.values()
    system.mkdir()
    (system / "systemctl").write_text(SYSTEMCTL)
    (system / "systemctl").chmod(0o755)
    for name in ("borealis", "borealis_access.so"):
        shutil.copy(Path(fleet.binary).with_name(name), system)

    def start(machine: Machine, command: str, *options: str) -> subprocess.Popen[str]:
        variables = {"PATH": f"{system}:{os.environ['PATH']}", "UNITS": str(system / machine.name)}
        words = machine.command(fleet.binary, command, machine.directory, *options)
        return subprocess.Popen(words, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def publish(machine: Machine, is_running: bool) -> None:
        search = machine.command("pgrep", "-of", " serve ")
        pid = wait_until("it runs", lambda: subprocess.run(search, capture_output=True, check=False).stdout)
        (system / machine.name).mkdir(exist_ok=True)
        (system / machine.name / "borealis-serve@s.service").write_bytes(pid if is_running else b"0")

    with ledgers(fleet.create("orders", instances=2), fleet.create("alone")) as running:
        ends(start(first, "maintenance", "--wait", "2min", "--reserve", "1h"), 0, "reserved until")
        ends(start(second, "maintenance"), 1, "machine a is reserved")
        ends(start(second, "maintenance", "--release", "--machine", "a"), 0, "any more")
        ends(start(second, "maintenance", "--machine", "z"), 2, "has no machine 'z'")
        first.lose()
        expect(start(second, "maintenance").wait(TIMEOUT), "a second machine may be taken down")
        first.boot()
        settle(fleet)
        report("a machine was lost", running)

        for machine in fleet.machines.values():
            publish(machine, True)
        runs = {machine: start(machine, "upgrade") for machine in fleet.machines.values()}
        for _ in runs:
            (request,) = wait_until("a restart is requested", lambda: list(system.glob("?/restart")))
            machine = fleet.machines[request.parent.name]
            expect("Every cluster has all" in fleet.listing(), "a machine restarts while a copy is missing")
            fleet.route(avoiding=machine.name)
            publish(machine, False)
            machine.stop()
            machine.binary = str(system / "borealis")
            machine.start()
            equal(list(system.glob("?/restart")), [request])
            request.unlink()
            publish(machine, True)
            ends(runs[machine], 0, "has caught up")
            report(f"{machine.name} is upgraded", running)
        ends(start(first, "upgrade"), 0, "already runs")


if __name__ == "__main__":
    isolate()
    run_scenarios(blue_green, settings, resource_settings, upgrade, setup=Fleet)
