"""`borealis branch`, as a client of a service runs it."""

import subprocess
from urllib.parse import unquote, urlsplit

from support.checks import equal, expect
from support.credentials import REGION
from support.login import MYSQL, POSTGRESQL, Login
from support.service import Service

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
