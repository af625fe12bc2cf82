"""`borealis branch`, as a client of a service runs it."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch
from urllib.parse import unquote, urlsplit

from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL, POSTGRESQL, Login
from support.service import Service
from support.system import run

TAG = "borealis:branch"
PATIENCE = 660


def client_environment(service: Service) -> dict[str, str]:
    """The variables that direct the AWS tools at a service."""
    keys = {"AWS_ACCESS_KEY_ID": service.key, "AWS_SECRET_ACCESS_KEY": service.secret}
    return service.environment | keys | {"AWS_ENDPOINT_URL": service.endpoint, "AWS_REGION": REGION}


def branch(
    service: Service, *arguments: str, code: int = 0, environment: dict[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(
        [service.binary, "branch", *arguments],
        env=environment or client_environment(service),
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    expect(done.returncode == code, f"branch {arguments} has exited with {done.returncode}: {done.stderr}")
    return done


def parse_uri(text: str) -> Login:
    equal(len(text.splitlines()), 1)
    uri = urlsplit(text.strip())
    engine = {"postgresql": POSTGRESQL, "mysql": MYSQL}[uri.scheme]
    return Login(engine, uri.hostname, uri.port, unquote(uri.username), uri.password, unquote(uri.path[1:]))


def create_branch(service: Service, parent: str, name: str, *options: str) -> Login:
    return parse_uri(branch(service, "create", parent, name, *options).stdout)


def create_group(service: Service, engine: str, values: dict[str, str]) -> dict[str, str]:
    group = {"DBClusterParameterGroupName": "tuned"}
    version = {"EngineVersion": "15"} if engine == POSTGRESQL else {}
    found = service.rds.describe_db_engine_versions(Engine=engine, **version)["DBEngineVersions"][0]
    family_name = found["DBParameterGroupFamily"]
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family_name, Description="-")
    changes = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=changes)
    return group | version


@contextlib.contextmanager
def without_mysql() -> Iterator[None]:
    """Makes a service use MariaDB, although it prefers MySQL. The script must have its own mount namespace."""
    with contextlib.ExitStack() as stack, patch.dict(os.environ, PATH="/usr/local/bin:/usr/bin:/bin:/usr/sbin"):
        for folder in Path("/opt").glob("mysql*"):
            run("mount", "-t", "tmpfs", "none", folder)
            stack.callback(run, "umount", folder)
        yield
