#!/usr/bin/env python3
"""write_forwarding.py BINARY [SCENARIO...]: a secondary cluster forwards writes as the API says; needs root."""

import signal
import subprocess

from support.checks import equal
from support.login import POSTGRESQL, Login
from support.machines import CLIENT, Fleet, isolate
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import TIMEOUT, wait_until

WORLD = {"GlobalClusterIdentifier": "world"}
SECONDARY = {"MasterUsername": None, "MasterUserPassword": None, "DatabaseName": None, **WORLD}
INSERT, ROWS = "INSERT INTO t VALUES (1)", "SELECT count(*) FROM t"
READ_ONLY = "read-only transaction"


def open_session(login: Login) -> subprocess.Popen[str]:
    target = f"host={login.host} port={login.port} user={login.user} dbname={login.database} password={login.password}"
    pipe = subprocess.PIPE
    session = subprocess.Popen(["psql", "-XAtq", target], stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, text=True)
    print("SELECT 1;", file=session.stdin, flush=True)
    equal(session.stdout and session.stdout.readline(), "1\n")
    return session


def forward(service: Service) -> None:
    clients = {"home": service.rds, "away": service.client("rds", "eu-north-1")}
    clients["away"].authorize_db_security_group_ingress(DBSecurityGroupName="default", CIDRIP=f"{CLIENT}/32")

    def await_status(**wanted: str | None) -> None:
        """Waits until the global cluster and its members report these states, of which the primary has none."""

        def is_reported() -> bool:
            found = service.rds.describe_global_clusters(**WORLD)["GlobalClusters"][0]
            members = found["GlobalClusterMembers"]
            listed = {one["DBClusterArn"].split(":")[-1]: one.get("GlobalWriteForwardingStatus") for one in members}
            own = {name: service.cluster(name, rds).get("GlobalWriteForwardingStatus") for name, rds in clients.items()}
            return found["Status"] == "available" and listed == own == wanted

        wait_until(f"write forwarding is {wanted}", is_reported)
        for name, rds in clients.items():
            service.wait(name, rds=rds)

    def modify(name: str, **settings: object) -> None:
        clients[name].modify_db_cluster(DBClusterIdentifier=name, **settings)

    service.rds.create_global_cluster(Engine=POSTGRESQL, **WORLD)
    home = service.create("home", **WORLD)
    home.sql("CREATE TABLE t (n int)")
    away = service.create("away", rds=clients["away"], **SECONDARY)
    await_status(home=None, away="disabled")
    away.sees(ROWS, "0")
    away.denied(INSERT, READ_ONLY)
    modify("away", EnableGlobalWriteForwarding=True)
    await_status(home=None, away="enabled")
    away.sql(INSERT)

    with open_session(away) as session:
        modify("away", EnableGlobalWriteForwarding=False)
        modify("away", BackupRetentionPeriod=2)
        await_status(home=None, away="disabled")
        away.denied(INSERT, READ_ONLY)
        session.communicate(INSERT + ";\n", TIMEOUT)
    equal(home.sql(ROWS), "1")
    service.login("away", "ReaderEndpoint", clients["away"]).sees(ROWS, "1")

    # The setting does not affect a primary, and applies to the former primary at once.
    target = service.cluster("away", clients["away"])["DBClusterArn"]
    service.rds.switchover_global_cluster(TargetDbClusterIdentifier=target, **WORLD)
    await_status(home="disabled", away=None)
    away.sql(INSERT)
    home.sees(ROWS, "2")
    home.denied(INSERT, READ_ONLY)
    if not isinstance(service, Fleet):
        service.stop(signal.SIGTERM)
        wait_until("it has stopped", lambda: all(map(service.stop_cluster, service.directory.glob("clusters/home*"))))
        service.start()
        await_status(home="disabled", away=None)
        home.sees(ROWS, "2")
        home.denied(INSERT, READ_ONLY)
    modify("home", EnableGlobalWriteForwarding=True)
    await_status(home="enabled", away=None)
    home.sql(INSERT)
    equal((away.sql(ROWS), service.cluster("home")["GlobalWriteForwardingRequested"]), ("3", True))


def one_machine(binary: str) -> None:
    with Service(binary) as service:
        forward(service)


def three_machines(binary: str) -> None:
    with Fleet(binary) as fleet:
        forward(fleet)


if __name__ == "__main__":
    isolate()
    run_scenarios(one_machine, three_machines)
