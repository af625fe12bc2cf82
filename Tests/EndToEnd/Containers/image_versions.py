#!/usr/bin/env python3
"""image_versions.py PACKAGE [SCENARIO...]: uses each version of PostgreSQL in the image; needs root."""

import json
import os
import re
import shlex
from pathlib import Path
from typing import Any

from container import API, COMMAND, MANUAL, NAME, cleanup, client, exports, is_healthy, printed_login, start, state
from sandbox import HERE, IMAGE, ROOT, attempt, build_released_image, enter, run, work
from support.checks import contains, equal
from support.ledger import ledgers
from support.login import PASSWORD, POSTGRESQL, USER, Login
from support.scenarios import run_scenarios
from support.waiting import wait_until

VERSIONS = ["14", "15", "17", "18"]
PORTS = "--publish=127.0.0.1:5433-5436:5433-5436"
DIRECTORY = "/var/lib/borealis/rds"
MAJOR = "SELECT current_setting('server_version_num')::int / 10000"
NEAREST = "SELECT n FROM items ORDER BY v <-> '[41.9,1]' LIMIT 1"


def create(rds: Any, name: str, port: int, instances: int = 1, **settings: str) -> Login:
    account = {"MasterUsername": USER, "MasterUserPassword": PASSWORD, "DatabaseName": name}
    rds.create_db_cluster(DBClusterIdentifier=name, Engine=POSTGRESQL, Port=port, **account, **settings)
    add_instances(rds, name, instances)
    return Login(POSTGRESQL, "127.0.0.1", port, database=name)


def add_instances(rds: Any, name: str, count: int = 1) -> None:
    common = {"DBClusterIdentifier": name, "Engine": POSTGRESQL, "DBInstanceClass": "db.t4g.medium"}
    for number in range(1, count + 1):
        rds.create_db_instance(DBInstanceIdentifier=f"{name}-{number}", **common)
    wait_for(rds, name)


def cluster(rds: Any, name: str) -> dict[str, Any]:
    return rds.describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]


def wait_for(rds: Any, name: str) -> None:
    def states() -> set[str]:
        found = rds.describe_db_instances(Filters=[{"Name": "db-cluster-id", "Values": [name]}])["DBInstances"]
        return {cluster(rds, name)["Status"], *(one["DBInstanceStatus"] for one in found)}

    wait_until(f"{name} is available", lambda: states() == {"available"}, 2)


def default_version(rds: Any) -> str:
    (found,) = rds.describe_db_engine_versions(Engine=POSTGRESQL, DefaultOnly=True)["DBEngineVersions"]
    return found["MajorEngineVersion"]


def superuser_sql(rds: Any, name: str, statement: str) -> str:
    folder = f"{DIRECTORY}/clusters/{cluster(rds, name)['DbClusterResourceId']}"
    return run("podman", "exec", NAME, "borealis", "sql", "--cluster", folder, statement)


def replace_container(*options: str, image: str = IMAGE) -> None:
    run("podman", "stop", NAME)
    run("podman", "rm", NAME)
    start(PORTS, *options, image=image)


def add_vectors(login: Login) -> None:
    login.sql("CREATE EXTENSION IF NOT EXISTS vector")
    login.sql("CREATE TABLE items AS SELECT n, ARRAY[n, 1]::vector(2) v FROM generate_series(1, 2000) n")
    login.sql("CREATE INDEX nearby ON items USING hnsw (v vector_l2_ops); ANALYZE items")
    check_vectors(login)


def check_vectors(login: Login) -> None:
    contains(login.sql(f"SET enable_seqscan = off; EXPLAIN {NEAREST}"), "nearby")
    equal(login.sql(f"SET enable_seqscan = off; {NEAREST}"), "42")


def documented_extensions(version: str) -> tuple[set[str], set[str]]:
    """Returns the extensions that the manual lists for a version, and those of them that the master user can create."""
    rows = re.findall(r"^\| (`.*`) \| (.*) \| (.*) \|$", MANUAL.partition("\n## Extensions")[2].split("\n## ")[0], re.M)
    present, allowed = (
        {name for row in rows if version in row[column] for name in re.findall("`(.+?)`", row[0])} for column in (1, 2)
    )
    return present, allowed


def extensions(_: None) -> None:
    """Each version has exactly the extensions in the manual, which also says who can create them."""
    start(PORTS, "--env=BOREALIS_ENGINE=none")
    rds = client()
    offered = rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"]
    equal(sorted(one["MajorEngineVersion"] for one in offered), VERSIONS)
    equal(json.loads(run("podman", "image", "inspect", IMAGE))[0]["Labels"]["borealis.postgresql"].split(), VERSIONS)
    equal(run("podman", "exec", NAME, "getconf", "GNU_LIBC_VERSION"), "glibc 2.36")
    for port, version in enumerate(VERSIONS, 5433):
        login = create(rds, f"v{version}", port, EngineVersion=version)
        login.sees(MAJOR, version)
        present, allowed = documented_extensions(version)
        equal(set(login.sql("SELECT name FROM pg_available_extensions").split()) ^ present, set())
        statements = {name: f'CREATE EXTENSION IF NOT EXISTS "{name}" CASCADE' for name in sorted(present)}
        equal({name for name, text in statements.items() if login.attempt(text).returncode == 0} ^ allowed, set())
        superuser_sql(rds, f"v{version}", "; ".join(statements.values()))
        add_vectors(login)
        # A server from conda-forge finds its time zones only if it was relocated correctly.
        equal(login.sql("SELECT timestamptz '2020-01-01 00:00Z' AT TIME ZONE 'Asia/Tokyo'"), "2020-01-01 09:00:00")
        equal(login.sql("SELECT 'apple' < 'Zebra'"), "t")
        equal(login.sql("SET jit_above_cost = 0; SELECT sum(n) FROM items"), "2001000")


def failures(_: None) -> None:
    """A new volume gets 18. Clusters of 17 and 18 keep their commits through a failover and a killed container."""
    start(PORTS, "--env=BOREALIS_ENGINE=none")
    rds = client()
    equal(default_version(rds), "18")
    logins = {"17": create(rds, "v17", 5433, 2, EngineVersion="17"), "18": create(rds, "v18", 5434, 2)}

    def writer(name: str) -> set[str]:
        return {one["DBInstanceIdentifier"] for one in cluster(rds, name)["DBClusterMembers"] if one["IsClusterWriter"]}

    for version, login in logins.items():
        login.sees(MAJOR, version)
    with ledgers(*logins.values()) as running:
        for login, ledger in zip(logins.values(), running, strict=True):
            name = login.database
            rds.failover_db_cluster(DBClusterIdentifier=name, TargetDBInstanceIdentifier=f"{name}-2")
            wait_until(f"{name} has failed over", lambda name=name: writer(name) == {f"{name}-2"}, 1)
            ledger.advance()
        run("podman", "kill", NAME)
        wait_until("the container has exited", lambda: not state()["Running"])
        run("podman", "start", NAME)
        wait_until("the container is healthy", is_healthy, 1)
        for ledger in running:
            ledger.advance()
    equal(default_version(rds), "18")


def upgrade(rds: Any, login: Login, version: str) -> str:
    """Requests a major upgrade, and returns the events of its failure, if any."""
    name = login.database
    rds.modify_db_cluster(
        DBClusterIdentifier=name, EngineVersion=version, AllowMajorVersionUpgrade=True, ApplyImmediately=True
    )

    def failure() -> str:
        events = rds.describe_events(SourceType="db-cluster", SourceIdentifier=name, EventCategories=["failure"])
        return "".join(one["Message"] for one in events["Events"])

    wait_until("the upgrade ends", lambda: login.attempt(MAJOR).stdout.strip() == version or failure(), 2, 1200)
    wait_for(rds, name)
    check_vectors(login)
    return failure()


def major_upgrades(_: None) -> None:
    """An index of vectors survives upgrades between the servers of all three origins, which leave the default alone."""
    start(PORTS, "--env=BOREALIS_DEFAULT_POSTGRESQL=15")
    rds, app = client(), printed_login()
    old, other = create(rds, "old", 5433, EngineVersion="14"), create(rds, "other", 5434)
    for login in (app, old, other):
        add_vectors(login)
    equal(app.sql(MAJOR), "15")
    for login, version in ((app, "17"), (old, "15"), (old, "18")):
        equal(upgrade(rds, login, version), "")
    # conda-forge may not have the latest minor version of 18 yet. A cluster with tables that were created
    # by the latest 15 must then stay as it is.
    if failure := upgrade(rds, other, "18"):
        print(f"The upgrade from 15 to 18 was refused: {failure.splitlines()[0]}")
        contains(failure, "released no earlier than the current server")
        equal(other.sql(MAJOR), "15")
    equal(default_version(rds), "15")


def tofu(*arguments: str) -> None:
    prefix = Path(os.environ["BOREALIS_TOFU"] or ROOT / ".build-tofu").resolve()
    variables = exports() | {"CHECKPOINT_DISABLE": "1", "TF_VAR_endpoint": API, "TF_VAR_password": PASSWORD}
    command = ["env", "-C", work(), *map("=".join, variables.items()), prefix / "bin/tofu"]
    if not (work() / "main.tf").exists():
        provider = (ROOT / "Examples/Terraform/main.tf").read_text().partition("\nresource ")[0]
        (work() / "main.tf").write_text(provider + (HERE / "default_version.tf").read_text())
        run(*command, "init", f"-plugin-dir={prefix}/plugins")
    run(*command, *arguments)


def earlier_volume(_: None) -> None:
    """A volume of the 0.5.0 image keeps 15 for the API, Terraform and pg_dump, and can return to that image."""
    released = build_released_image()
    start(PORTS, image=released)
    rds, app = client(), printed_login()
    add_vectors(app)
    rds.create_db_cluster_snapshot(DBClusterIdentifier="app", DBClusterSnapshotIdentifier="before")
    tofu("apply", "-auto-approve")
    rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="before")

    replace_container()
    check_vectors(app)
    equal(default_version(rds), "15")
    tofu("plan", "-detailed-exitcode")
    create(rds, "plain", 5433, DBClusterParameterGroupName="default.aurora-postgresql15").sees(MAJOR, "15")
    equal(
        rds.create_global_cluster(GlobalClusterIdentifier="g", Engine=POSTGRESQL)["GlobalCluster"]["EngineVersion"][:3],
        "15.",
    )
    restore = {"SnapshotIdentifier": "before", "Engine": POSTGRESQL, "Port": 5434}
    rds.restore_db_cluster_from_snapshot(DBClusterIdentifier="copy", **restore)
    add_instances(rds, "copy")
    Login(POSTGRESQL, app.host, 5434, app.user, app.password, "app").sees(MAJOR, "15")
    # The output of a newer pg_dump has statements that version 15 rejects.
    endpoint = f"postgresql://{USER}@{cluster(rds, 'app')['Endpoint']}"
    dump = f"pg_dump -Fc {endpoint}/app -t items | pg_restore --exit-on-error -d {endpoint}/second"
    app.sql("CREATE DATABASE second")
    Login(POSTGRESQL, app.host, app.port, app.user, app.password, "second").sql("CREATE EXTENSION vector")
    run("podman", "exec", f"--env=PGPASSWORD={app.password}", NAME, "bash", "-o", "pipefail", "-c", dump)
    contains(superuser_sql(rds, "app", ".dump"), "Dumped by pg_dump version 15.")
    new = create(rds, "new", 5435, EngineVersion="18")
    new.sees(MAJOR, "18")
    add_vectors(new)

    replace_container(image=released)
    app.sql("INSERT INTO items VALUES (0, '[0,0]')")
    wait_until("the cluster of 18 has failed", lambda: cluster(rds, "new")["Status"] == "failed", 2)
    contains(str(rds.describe_events(SourceType="db-cluster", SourceIdentifier="new")), "PostgreSQL 18")

    replace_container()
    wait_for(rds, "new")
    check_vectors(new)
    equal((app.sql("SELECT count(*) FROM items"), default_version(rds)), ("2001", "15"))
    equal(upgrade(rds, app, "17"), "")
    replace_container("--env=BOREALIS_DEFAULT_POSTGRESQL=17")
    equal(default_version(rds), "17")


def own_command(_: None) -> None:
    """A volume also keeps its default version if `borealis serve` is the container's command."""
    # The API listens only inside the container, so the entry point's client asks it.
    call = 'rds.API().call("DescribeDBEngineVersions", Engine="aurora-postgresql", DefaultOnly=True)'
    script = f'import rds; print({call}.findtext(".//MajorEngineVersion"))'
    ask = ["podman", "exec", "--workdir=/usr/lib/borealis/entrypoint", NAME, "python3", "-c", script]
    for image in (build_released_image(), IMAGE):
        run(*shlex.split(COMMAND), image, "borealis", "serve", DIRECTORY)
        equal(wait_until("the API responds", lambda: attempt(*ask).stdout.strip(), 1), "15")
        run("podman", "rm", "--force", NAME)


if __name__ == "__main__":
    enter()
    run_scenarios(extensions, failures, major_upgrades, earlier_volume, own_command, setup=cleanup)
