#!/usr/bin/env python3
"""service_regions.py BINARY [SCENARIO...]: a global cluster on two services of three machines each; needs root.

BOREALIS_MEBIBYTES sets the size of a table that the PostgreSQL database has from the beginning.
"""

import contextlib
import itertools
import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from botocore.exceptions import ClientError
from support.checks import equal, expect
from support.credentials import REGION
from support.ledger import StreamLedger, ledgers, report
from support.login import DATABASE, MYSQL, POSTGRESQL, Login
from support.machines import Fleet, isolate, settle
from support.scenarios import run_scenarios
from support.service import Description, refused
from support.system import run
from support.waiting import wait_until

WORLD = {"GlobalClusterIdentifier": "world"}
# The ledgers keep their endpoints through switchovers.
FORWARDING = {"EnableGlobalWriteForwarding": True}
SECONDARY = {"MasterUsername": None, "MasterUserPassword": None, "DatabaseName": None, **WORLD, **FORWARDING}
CHECKSUM = "SELECT count(*), sum(hashtext(filler)::bigint) FROM bulk"


class Site(Fleet):
    """The service of one Region."""

    def __init__(self, binary: str, site: int, region: str) -> None:
        super().__init__(binary)
        self.site, self.region, self.endpoints = site, region, f"10.{88 + 8 * site}.0.0/13"
        self.addresses = {name: f"10.77.0.{10 * site + number}" for number, name in enumerate("abc", 1)}
        self.arn = f"arn:aws:rds:{region}:000000000000:cluster:orders"

    def client(self, name: str, region: str = "", key: str = "", secret: str = "", **settings: object) -> Any:
        os.environ["AWS_CA_BUNDLE"] = str(self.work / "api.crt")
        return super().client(name, region or self.region, key, secret, **settings)

    def world(self) -> Description:
        try:
            return self.rds.describe_global_clusters(**WORLD)["GlobalClusters"][0]
        except ClientError as error:
            return {"Status": str(error), "GlobalClusterMembers": []}

    def await_members(self, *sites: "Site", state: str = "connected") -> None:
        """Waits until this service lists exactly these members, the primary first."""

        def listed() -> list[object]:
            found = self.world()
            members = [(one["DBClusterArn"], one.get("SynchronizationStatus")) for one in found["GlobalClusterMembers"]]
            return [found["Status"], *members]

        wanted = ["available", *((one.arn, state if number else None) for number, one in enumerate(sites))]
        wait_until(f"{self.region} lists {wanted}", lambda: listed() == wanted, 0.5)

    def verified(self) -> str:
        return f"sslmode=verify-full sslrootcert={self.directory}/ca.crt"


@contextlib.contextmanager
def two_services(binary: str) -> Iterator[tuple[Site, Site]]:
    """Connects two services as the manual describes."""
    west, north = Site(binary, 0, REGION), Site(binary, 1, "eu-north-1")
    for own, other in ((west, north), (north, west)):
        own.options += ("--peer", f"{other.region}={','.join(other.addresses.values())}")
    with west:
        (north.work / "keys").mkdir()
        shutil.copy(west.work / "keys/authority.pem", north.work / "keys")
        with north:
            with (north.directory / "credentials").open("a") as keys:
                keys.write(f"\n[west]\naws_access_key_id = {west.key}\naws_secret_access_key = {west.secret}\n")

            def forwards() -> object:
                with contextlib.suppress(ClientError):
                    return west.client("rds", north.region).describe_db_clusters()

            wait_until("one endpoint serves both Regions", forwards, 1)
            yield west, north


def load(login: Login) -> str:
    rows = int(os.environ.get("BOREALIS_MEBIBYTES", "5")) * 1024
    filler = "repeat(md5(n::text), 30)"
    login.sql("CREATE TABLE bulk (n int PRIMARY KEY, filler text)")
    login.sql(f"INSERT INTO bulk SELECT n, {filler} FROM generate_series(1, {rows}) n")
    return login.sql(CHECKSUM)


def switch(asked: Site, old: Site, new: Site, running: list[StreamLedger]) -> None:
    asked.rds.switchover_global_cluster(**WORLD, TargetDbClusterIdentifier=new.arn)
    for site in (new, old):
        site.await_members(new, old)
        site.wait("orders")
    report(f"{new.region} has taken over", running)


def restart(site: Site, options: tuple[str, ...]) -> None:
    site.options = options
    for machine in site.machines.values():
        settle(site)
        site.route(avoiding=machine.name)
        machine.stop()
        machine.start()


def lose_service(lost: Site, other: Site) -> Login:
    """Loses the primary's service, and then the survivor's leader, before the failover."""
    with ledgers(lost.login("orders")) as (ledger,):
        time.sleep(2)
    other.login("orders", "ReaderEndpoint").sees(f"SELECT 1 FROM ledger WHERE n = {max(ledger.acknowledged)}", "1")
    for machine in lost.machines.values():
        machine.lose()
    leader = other.leader()
    leader.lose()
    began = time.monotonic()
    other.await_members(lost, other, state="pending-resync")
    refused(
        "InvalidDBClusterStateFault", other.rds.switchover_global_cluster, **WORLD, TargetDbClusterIdentifier=other.arn
    )

    def is_accepted() -> object:
        with contextlib.suppress(ClientError):
            return other.rds.failover_global_cluster(**WORLD, TargetDbClusterIdentifier=other.arn, AllowDataLoss=True)

    wait_until("the failover is accepted", is_accepted, 1)
    other.await_members(other, lost, state="pending-resync")
    login = other.login("orders")
    login.sql("INSERT INTO ledger SELECT min(n) - 1 FROM ledger")
    print(f"{other.region} commits {time.monotonic() - began:.0f} s after the loss of four machines", flush=True)
    ledger.verify(login)
    wait_until("the loss is reported", lambda: f"{lost.region} does not respond" in other.listing(), 1)
    leader.boot()
    return login


def postgresql(sites: tuple[Site, Site]) -> None:
    west, north = sites
    group = {"DBClusterParameterGroupName": "tuned"}
    family = west.rds.describe_db_engine_versions(Engine="aurora-postgresql")["DBEngineVersions"][0]
    for site in sites:
        new = {"DBParameterGroupFamily": family["DBParameterGroupFamily"], "Description": "-"}
        site.rds.create_db_cluster_parameter_group(**group, **new)
        value = {"ParameterName": "work_mem", "ParameterValue": str(7168 + 1024 * site.site)}
        site.rds.modify_db_cluster_parameter_group(**group, Parameters=[value | {"ApplyMethod": "immediate"}])
    first = west.create("orders", instances=2, StorageEncrypted=True, **group, **FORWARDING)
    checksum = load(first)
    west.rds.create_global_cluster(**WORLD, SourceDBClusterIdentifier=west.arn)
    with ledgers(first) as running:
        second = west.create("orders", rds=west.client("rds", north.region), **SECONDARY, **group)
        expect(north.cluster("orders")["StorageEncrypted"], "the secondary is not encrypted")
        west.await_members(west, north)
        report("the secondary has joined", running)
        reader = north.login("orders", "ReaderEndpoint")
        equal(reader.sql(CHECKSUM, north.verified()), checksum)
        reader.sees("SHOW work_mem", "7MB")
        refused("InvalidParameterCombination", north.rds.modify_global_cluster, **WORLD, DeletionProtection=True)

        # Both instances of the primary and that of the secondary are lost or moved, and get new addresses.
        lost = [west.machines[west.hosts()[0]], north.machines[north.hosts()[0]]]
        for machine in lost:
            machine.lose()
        report("each Region has lost a machine", running)
        reader.sees(f"SELECT 1 FROM ledger WHERE n = {max(running[0].acknowledged)}", "1")
        for machine in lost:
            machine.boot()
        for site in sites:
            settle(site)
        switch(west, west, north, running)
        equal(second.sql("SHOW work_mem", north.verified()), "8MB")
        switch(west, north, west, running)
        for site in sites:
            check = site.machines["a"].command(site.binary, "check", site.directory, "--min-free", "1GB")
            wait_until(f"{site.region} is healthy", lambda check=check: not subprocess.call(check), 5)

    with ledgers(lose_service(west, north)) as running:
        for machine in west.machines.values():
            machine.boot()
        west.leader()
        west.route()
        west.await_members(north, west)
        west.wait("orders")
        report("the lost service is back", running)
        equal(west.login("orders", "ReaderEndpoint").sql(CHECKSUM, west.verified()), checksum)
    north.rds.remove_from_global_cluster(**WORLD, DbClusterIdentifier=west.arn)
    west.await_members(north)
    west.wait("orders")
    running[0].verify(first)
    first.sql("DELETE FROM ledger")
    running[0].verify(second)
    west.rds.remove_from_global_cluster(**WORLD, DbClusterIdentifier=north.arn)
    west.rds.delete_global_cluster(**WORLD)
    equal(north.rds.describe_global_clusters()["GlobalClusters"], [])


def mysql(sites: tuple[Site, Site]) -> None:
    """The primary's service is rebuilt from its backup, and later lost for good."""
    west, north = sites
    west.rds.create_global_cluster(**WORLD, Engine=MYSQL)
    with ledgers(west.create("orders", MYSQL, **WORLD, **FORWARDING)):
        north.create("orders", MYSQL, **SECONDARY)
        north.await_members(west, north)
    with ledgers(lose_service(west, north)) as running:
        for machine in west.machines.values():
            machine.lose(with_disk=True)
            machine.boot()
        west.log_in()
        west.await_members(north, west)
        west.wait("orders")
        switch(north, north, west, running)
    with ledgers(lose_service(west, north)) as running:
        restart(north, north.options[:-2])
        north.await_members(north)
        north.rds.modify_global_cluster(**WORLD, DeletionProtection=True)
        settle(north)
        report("the lost service is forgotten", running)


def partition(sites: tuple[Site, Site]) -> None:
    """Both sides of a partition accept writes after a failover, and the former primary preserves its own."""
    west, north = sites

    def change_routes(action: str) -> None:
        for own, other in (sites, sites[::-1]):
            for machine, address in itertools.product(own.machines.values(), other.addresses.values()):
                run(*machine.command("ip", "route", action, address, "via", "10.77.0.253"))

    options, complaint = north.options, f"{north.region} does not contact this one"
    restart(north, options[:-2])
    wait_until("the missing --peer is reported", lambda: complaint in west.listing(), 1)
    restart(north, options)
    wait_until("the services follow each other", lambda: north.region not in (west.listing() or north.region), 1)
    settle(north)

    west.rds.create_global_cluster(**WORLD, Engine=POSTGRESQL)
    first = west.create("orders", **WORLD)
    first.sql("CREATE TABLE t AS SELECT 'shared' AS v")
    second = north.create("orders", **SECONDARY)
    north.await_members(west, north)
    rows = "SELECT string_agg(v, ',' ORDER BY v) FROM t"
    north.login("orders", "ReaderEndpoint").sees(rows, "shared")
    change_routes("add")
    first.sql("INSERT INTO t VALUES ('west')")
    north.await_members(west, north, state="pending-resync")
    north.rds.failover_global_cluster(**WORLD, TargetDbClusterIdentifier=north.arn, AllowDataLoss=True)
    north.await_members(north, west, state="pending-resync")
    second.sql("INSERT INTO t VALUES ('north')")
    change_routes("delete")
    for site in sites:
        site.await_members(north, west)
        site.login("orders", "ReaderEndpoint").sees(rows, "north,shared")

    (note,) = west.work.glob("?/s/*/*/diverged-*.txt")
    command = shlex.split(re.findall("`borealis (at .*?)`", note.read_text())[0])
    shown = west.machines[note.relative_to(west.work).parts[0]].borealis(*command, "--database", DATABASE, rows)
    expect("shared,west" in shown, f"the snapshot of the former primary shows {shown}")
    events = west.rds.describe_events()["Events"]
    expect(any("diverged-" in event["Message"] for event in events), f"no event names the snapshot: {events}")


def lone_primary(sites: tuple[Site, Site]) -> None:
    """Without its secondary, a primary survives the loss of its instance, but waits after its service was down."""
    west, north = sites
    west.rds.create_global_cluster(**WORLD, Engine=POSTGRESQL)
    login, insert = west.create("orders", **WORLD), "INSERT INTO t VALUES (1)"
    login.sql("CREATE TABLE t (n int)")
    north.create("orders", **SECONDARY)
    west.await_members(west, north)
    for machine in north.machines.values():
        machine.lose()
    lost = west.machines[west.hosts()[0]]
    lost.lose()
    wait_until("another machine runs the writer", lambda: not login.attempt(insert).returncode, 1)
    lost.boot()
    settle(west)

    for machine in west.machines.values():
        machine.lose()
    for machine in west.machines.values():
        machine.boot()
    west.leader()
    west.route()
    wait_until("clients learn of the wait", lambda: "FailoverGlobalCluster" in login.attempt(insert).stderr, 1)
    west.wait_for_copies()
    placed = west.hosts()
    time.sleep(150)  # A start that fails is given up after two minutes.
    equal((west.cluster("orders")["Status"], west.hosts()), ("available", placed))
    west.rds.failover_global_cluster(**WORLD, TargetDbClusterIdentifier=west.arn, AllowDataLoss=True)
    west.wait("orders")
    login.sql(insert)


if __name__ == "__main__":
    isolate()
    run_scenarios(postgresql, mysql, partition, lone_primary, setup=two_services)
