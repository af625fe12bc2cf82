#!/usr/bin/env python3
"""terraform.py BINARY: applies, changes and destroys Examples/Terraform with OpenTofu and the AWS provider.

BOREALIS_TOFU names a conda prefix with both. The default is the one of `Tests/install-dependencies.sh opentofu`.
"""

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from support import ROOT
from support.checks import equal, expect
from support.login import PASSWORD, POSTGRESQL
from support.scenarios import run_scenarios
from support.service import Service

PREFIX = Path(os.environ.get("BOREALIS_TOFU") or ROOT / ".build-tofu").resolve()
COMMAND_TIMEOUT = 900  # seconds


def example(service: Service) -> None:
    folder = service.work / "terraform"
    folder.mkdir()
    shutil.copy(ROOT / "Examples/Terraform/main.tf", folder)
    version = service.rds.describe_db_engine_versions(Engine=POSTGRESQL)["DBEngineVersions"][0]["EngineVersion"]
    variables = {"endpoint": service.endpoint, "password": PASSWORD, "port": str(service.database_port)}
    variables["postgresql_version"] = version.split(".")[0]

    def tofu(*arguments: str) -> str:
        environment = service.environment | {f"TF_VAR_{name}": value for name, value in variables.items()}
        environment |= {"CHECKPOINT_DISABLE": "1", "TF_INPUT": "0", "TF_CLI_ARGS": "-no-color"}
        done = subprocess.run(
            [PREFIX / "bin/tofu", *arguments],
            cwd=folder,
            env=environment,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT,
            check=False,
        )
        expect(done.returncode == 0, f"tofu {arguments[0]} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done.stdout

    def apply() -> None:
        summary = [line for line in tofu("apply", "-auto-approve").splitlines() if "Apply complete" in line]
        print(*summary, flush=True)
        expect("0 destroyed" in summary[0], "a resource was replaced")
        tofu("plan", "-detailed-exitcode")  # The exit code is 2 unless the plan is empty.

    tofu("init", f"-plugin-dir={PREFIX}/plugins")
    apply()
    writer = replace(service.login("shop"), host=tofu("output", "-raw", "writer"))
    writer.sql("CREATE TABLE t (n int); INSERT INTO t VALUES (1)")
    for name in ("reader", "reports"):
        replace(writer, host=tofu("output", "-raw", name)).sees("SELECT n FROM t", "1")
    settings = ("work_mem", "max_files_per_process", "log_min_duration_statement")
    equal([writer.sql(f"SHOW {name}") for name in settings], ["8MB", "500", "1s"])

    variables |= {"work_mem": "16384", "max_capacity": "2", "password": "second-Password"}
    apply()
    replace(writer, password=variables["password"]).sees("SELECT current_setting('work_mem'), n FROM t", "16MB|1")

    tofu("destroy", "-auto-approve")
    equal(service.rds.describe_db_clusters()["DBClusters"], [])
    service.expect_nothing_is_stored()


if __name__ == "__main__":
    run_scenarios(example, setup=Service)
