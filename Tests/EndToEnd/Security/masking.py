#!/usr/bin/env python3
"""Runs the guide on masked data and the example of a CI job, and searches the new cluster for the original values."""

import re
import subprocess
from pathlib import Path

from marks import MARK, marked
from support.branches import PATIENCE, client_environment
from support.checks import contains, equal, expect
from support.machines import isolate
from support.scenarios import run_scenarios
from support.service import Service

ROOT, JOB = Path(__file__).resolve().parents[3], "Examples/BranchInCI/job.sh"
SCHEMA = f"""
    CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, email text NOT NULL UNIQUE);
    CREATE TABLE sessions (customer int REFERENCES customers, token text);
    INSERT INTO customers SELECT n, '{MARK} ' || n, '{MARK}' || n || '@example.org' FROM generate_series(1, 500) n;
    INSERT INTO sessions SELECT id, '{MARK}' FROM customers;
    CREATE MATERIALIZED VIEW names AS SELECT name FROM customers;
    ANALYZE customers, sessions, names"""


def shell(service: Service, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = client_environment(service) | variables
    environment["PATH"] = f"{Path(service.binary).parent}:{environment['PATH']}"
    return subprocess.run(
        arguments, env=environment, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def names(service: Service) -> list[str]:
    return [one["DBClusterIdentifier"] for one in service.rds.describe_db_clusters()["DBClusters"]]


def guide_and_example(service: Service) -> None:
    parent = service.create("shop")
    parent.sql(SCHEMA)
    blocks = re.findall(r"(?s)```sh\n(.*?)```", (ROOT / "Documentation/Guides/MaskedData.md").read_text())
    done = shell(service, "bash", "-euo", "pipefail", "-c", "".join(blocks))
    expect(done.returncode == 0, f"the guide has failed: {done.stdout}{done.stderr}")
    contains(done.stdout, "The tests have passed")
    equal(names(service), ["masked", "shop"])
    equal(parent.sql(f"SELECT count(*) FROM customers WHERE name LIKE '{MARK}%'"), "500")

    role = ("--role", "branches", "--clusters", "masked")
    profile = shell(service, "borealis", "access-key", "add", str(service.directory), "ci", *role).stdout
    keys = {name.upper(): value for name, value in re.findall(r"(?m)^(aws_\w+) = (.*)$", profile)}
    equal(len(keys), 2)
    failed = shell(service, JOB, "masked", "masked-pr-13", "sh", "-c", "exit 7", **keys)
    expect(failed.returncode == 7, f"the job has not reached its tests: {failed.stderr}")
    contains(shell(service, JOB, "shop", "shop-pr-13", **keys).stderr, "AccessDenied")
    equal(names(service), ["masked", "shop"])

    resource = service.cluster("masked")["DbClusterResourceId"]
    service.rds.stop_db_cluster(DBClusterIdentifier="masked")
    service.wait("masked", "stopped")
    for folder in service.directory / "clusters" / resource, service.directory / "backups" / resource:
        expect(marked(folder, "customer77@example.com"), f"the search does not find the masked values in {folder}")
        equal(marked(folder), [])
    (temporary,) = service.directory.glob("backups/shop-masking-*")
    expect(marked(temporary), "the guide says that the masked branch still has the original values")


if __name__ == "__main__":
    isolate()
    run_scenarios(guide_and_example, setup=Service)
