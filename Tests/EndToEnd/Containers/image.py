#!/usr/bin/env python3
"""image.py PACKAGE [SCENARIO...]: builds the image, and uses it with Podman as the manual says; needs root."""

import json
import os
import re
import shlex
import subprocess
import sys
import time
import urllib.request
from dataclasses import replace

from container import API, COMMAND, NAME, access, cleanup, client, is_healthy, log, printed_login, start, state
from sandbox import IMAGE, ROOT, attempt, enter, run, work
from support.checks import equal, expect
from support.login import MYSQL, PASSWORD, POSTGRESQL, USER, Login
from support.scenarios import run_scenarios
from support.service import refused
from support.waiting import wait_until


def first_run(_: None) -> None:
    """The printed links work, and the data survives a new container and a killed one."""
    start()
    login = printed_login()
    login.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (1)")
    code = re.findall(rf"{API}/console\S*#code=(\S+)", access())[0]
    expect(login.password not in log() and "#code=" not in log(), "the log has a secret")
    with urllib.request.urlopen(f"{API}/console/api/login", json.dumps({"code": code}).encode()) as response:
        expect(json.load(response)["token"], "the console has returned no session")
    began = time.monotonic()
    run("podman", "stop", NAME)
    print(f"The container stopped in {time.monotonic() - began:.1f} s.")
    equal(state()["ExitCode"], 0)
    expect("all clusters have stopped" in log(), log())
    run("podman", "rm", NAME)
    start()
    login.sql("INSERT INTO t VALUES (2)")
    run("podman", "kill", NAME)
    wait_until("the container has exited", lambda: not state()["Running"])
    run("podman", "start", NAME)
    wait_until("the container is healthy", is_healthy, 1)
    equal(login.sql("SELECT sum(n) FROM t"), "3")


def further_packages(_: None) -> None:
    """IMAGE_PACKAGES adds a package. The sandbox has no network, so a copy of the base gets a local repository."""
    folder, base, image = work() / "further", work() / "base.tar", f"{IMAGE}-further"
    files = {
        "package/DEBIAN/control": "Package: further\nVersion: 1\nArchitecture: all\n",
        "package/opt/further": "installed",
        "repository/sources.list": "deb [trusted=yes] file:/repository ./\n",
        "etc/apt/apt.conf.d/local": 'Dir::Etc::SourceList "/repository/sources.list";\n',
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    run("dpkg-deb", "--build", folder / "package", folder / "repository")
    (folder / "repository/Packages").write_text(run("env", "-C", folder / "repository", "dpkg-scanpackages", "."))
    run("cp", os.environ["BASE_ARCHIVE"], base)
    run("tar", "--append", "--file", base, "--directory", folder, "./repository", "./etc/apt/apt.conf.d/local")
    cached = set(run("podman", "images", "--quiet").split())
    try:
        make = ROOT / "Modules/Server/Container/make.sh"
        run("env", f"BASE_ARCHIVE={base}", "IMAGE_PACKAGES=further", make, sys.argv[1], image)
        equal(run("podman", "run", "--rm", image, "cat", "/opt/further"), "installed")
    finally:
        attempt("podman", "rmi", *(one for one in run("podman", "images", "--quiet").split() if one not in cached))


def more_clusters(_: None) -> None:
    """Each port leads to its oldest cluster, and a first cluster that was deleted does not return."""
    password = "a$(b)&c=%41+;`d`"
    start("-p", "127.0.0.1:3306:3306", "-e", f"BOREALIS_ENGINE={MYSQL}", "-e", f"BOREALIS_PASSWORD={password}")
    equal(printed_login().password, "")
    equal(replace(printed_login(), password=password).sql("SELECT database()"), "app")
    rds, login = client(), Login(POSTGRESQL, "127.0.0.1", 5432)
    for name in ("older", "newer"):
        common = {"DBClusterIdentifier": name, "Engine": POSTGRESQL}
        rds.create_db_cluster(MasterUsername=USER, MasterUserPassword=PASSWORD, DatabaseName=name, **common)
        rds.create_db_instance(DBInstanceIdentifier=f"{name}-1", DBInstanceClass="db.t4g.medium", **common)
    replace(login, database="older").sees("SELECT current_database()", "older")
    for name in ("older", "app"):
        rds.delete_db_instance(DBInstanceIdentifier=f"{name}-1")
        rds.delete_db_cluster(DBClusterIdentifier=name, SkipFinalSnapshot=True)
    replace(login, database="newer").sees("SELECT current_database()", "newer")
    wait_until("the clusters are deleted", lambda: len(rds.describe_db_clusters()["DBClusters"]) == 1)
    run("podman", "rm", "--force", NAME)
    start()
    equal([one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]], ["newer"])


def memory_limit(_: None) -> None:
    """A table can be larger than the limit, and instances that do not fit are refused."""
    start("--memory", "1g")
    login = printed_login()
    login.sql("CREATE TABLE t AS SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, 1100000) n")
    equal(login.sql("SELECT count(*), pg_table_size('t') > 2 ^ 30 FROM t"), "1100000|t")
    counters = run("podman", "exec", NAME, "cat", "/sys/fs/cgroup/memory/memory.oom_control")
    expect("oom_kill 0" in counters, counters)
    rds, common = client(), {"DBClusterIdentifier": "app", "Engine": POSTGRESQL, "DBInstanceClass": "db.r6g.large"}
    for name in ("app-2", "app-3"):
        rds.create_db_instance(DBInstanceIdentifier=name, **common)
    refused("InsufficientDBInstanceCapacity", rds.create_db_instance, DBInstanceIdentifier="app-4", **common)


def mistakes(_: None) -> None:
    def fails(command: str, message: str) -> None:
        run(*shlex.split(command))
        wait_until("the container has exited", lambda: not state()["Running"])
        expect(state()["ExitCode"] != 0 and message in log(), f"`{command}` gave: {log()}")
        run("podman", "rm", NAME)

    for option in ("--device /dev/fuse", "--cap-add SYS_ADMIN", "--cap-add SYS_PTRACE"):
        fails(f"{COMMAND.replace(option, '')} {IMAGE}", f": {option}\n")
    fails(f"{COMMAND} --user 1000 {IMAGE}", "--user root")
    fails(f"{COMMAND} -e BOREALIS_ENGINE=oracle {IMAGE}", "BOREALIS_ENGINE must be")
    fails(f"{COMMAND} -e BOREALIS_DEFAULT_POSTGRESQL=16 {IMAGE}", "only these versions: 14, 15, 17, 18")
    fails(f"{COMMAND} -e BOREALIS_ACCESS_KEY_ID=key {IMAGE}", "set both")
    fails(f"{COMMAND} -e BOREALIS_PASSWORD=short {IMAGE}", "CreateDBCluster failed")
    fails(f"{COMMAND} {IMAGE} --port=1", "does not take --port")
    fails(f"{COMMAND} {IMAGE} --memory much", "--memory must be")


def compose(_: None) -> None:
    """Docker Compose runs the file, and its keys and the endpoints work in the shared network namespace."""
    socket, file = work() / "podman.sock", ROOT / "Modules/Server/Container/compose.yaml"
    command = ["env", f"DOCKER_HOST=unix://{socket}", "docker-compose", "--project-name", "test", "--file", file]
    container = "test-borealis-1"
    check = ["podman", "healthcheck", "run", container]
    with subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{socket}"]) as engine:
        try:
            wait_until("Podman listens", socket.exists)
            tests = subprocess.Popen([*command, "run", "--rm", "tests"], stdout=subprocess.PIPE, text=True)
            # Without systemd, Podman runs no health checks by itself.
            wait_until("the tests end", lambda: attempt(*check) and tests.poll() is not None, 1)
            expect(tests.returncode == 0 and "PostgreSQL" in tests.stdout.read(), "the query has no result")
            variables = re.findall(r"^AWS_.*", run(*command, "run", "--rm", "--no-deps", "tests", "env"), re.MULTILINE)
            inside = ["nsenter", "--net", "--target", run("podman", "inspect", "--format={{.State.Pid}}", container)]
            found = json.loads(run(*inside, "env", *variables, "aws", "rds", "describe-db-clusters"))["DBClusters"][0]
            uri = f"postgresql://master:test-password@{found['ReaderEndpoint']}/app"
            equal(run(*command, "run", "--rm", "--no-deps", "tests", "psql", uri, "-Atc", "SELECT 7"), "7")
        finally:
            engine.terminate()


if __name__ == "__main__":
    enter()
    run_scenarios(first_run, further_packages, more_clusters, memory_limit, mistakes, compose, setup=cleanup)
