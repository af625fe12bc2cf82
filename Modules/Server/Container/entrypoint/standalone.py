"""Runs a service of one machine, with a first cluster."""

import io
import os
import re
import shlex

import clusters
import default_version
import privileges
import rds
from relays import Relays
from system import (
    API_PORT,
    DIRECTORY,
    FAILURES,
    READY,
    VOLUME,
    Problem,
    Server,
    prepare_directories,
    repeat,
    run,
    write_private,
)

CLUSTER = (os.environ.get("BOREALIS_FIRST_CLUSTER") or "app").lower()
ENGINE = os.environ.get("BOREALIS_ENGINE") or "aurora-postgresql"
# This file keeps a first cluster that the user has deleted from being created again.
INITIALIZED = VOLUME / "initialized"
FIXED_OPTIONS = {"--port", "--listen", "--tls-certificate", "--tls-key", "--machine"}
api = rds.API()


def serve(options: list[str]) -> int:
    if missing := privileges.missing_options():
        raise Problem(f"the container lacks privileges; add this to `podman run` or `docker run`: {' '.join(missing)}")
    if ENGINE not in [*clusters.SCHEMES, "none"]:
        raise Problem(f"BOREALIS_ENGINE must be {', '.join(clusters.SCHEMES)} or none")
    if fixed := FIXED_OPTIONS & {option.partition("=")[0] for option in options}:
        raise Problem(f"the image does not take {min(fixed)}; to use it, run `borealis serve DIRECTORY` as the command")
    key, password = given_key(), os.environ.pop("BOREALIS_PASSWORD", "")
    prepare_directories()
    default_version.keep(DIRECTORY)
    server = Server("--stop-clusters", *options)
    try:
        if server.wait_until(responds):
            install_key(key)
            start(server, password)
        server.wait_until()
    finally:
        code = server.stop()
    return code


def start(server: Server, password: str) -> None:
    is_new = not INITIALIZED.exists()
    if is_new and ENGINE != "none":
        parameters = {"MasterUserPassword": password} if password else {}
        clusters.create(api, CLUSTER, {"engine": ENGINE, "instances": 1}, **parameters)
    INITIALIZED.touch()
    relays = Relays(api)
    relays.update()
    repeat("relay the published ports", 0.5, relays.update)
    if server.wait_until(has_started):
        print("Borealis is ready.")
        print("For the password, the access key and a console link, run `borealis-container connect` in the container.")
        READY.touch()


def responds() -> bool:
    try:
        api.describe("DBCluster", "any")
    except FAILURES:
        return False
    return True


def has_started() -> bool:
    states = {one.findtext("DBInstanceStatus") for one in api.describe("DBInstance")}
    return not states & {"creating", "starting", "rebooting"}


def check_health() -> None:
    if not READY.exists():
        raise Problem("the service is starting or stopping")
    if any(one.findtext("Status") == "failed" for one in api.describe("DBCluster", CLUSTER)):
        raise Problem(f"the cluster {CLUSTER} has failed; the container's log has the reason")


def given_key() -> dict[str, str]:
    """Returns the profile for the access key in the environment, which is empty if there is none."""
    key, secret = (os.environ.pop(f"BOREALIS_{name}", "") for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
    if not key and not secret:
        return {}
    if not re.fullmatch(r"[\w-]+", key, re.ASCII) or not re.fullmatch(r"[\w/+=-]+", secret, re.ASCII):
        raise Problem("set both BOREALIS_ACCESS_KEY_ID and BOREALIS_SECRET_ACCESS_KEY, to letters, digits, - and _")
    return {"aws_access_key_id": key, "aws_secret_access_key": secret}


def install_key(profile: dict[str, str]) -> None:
    """Replaces the key that an earlier container has taken from its environment."""
    profiles, text = rds.profiles(), io.StringIO()
    if profiles.remove_section("container") or profile:
        profiles.read_dict({"container": profile} if profile else {})
        profiles.write(text)
        write_private(rds.CREDENTIALS, text.getvalue())


def print_access() -> None:
    """Prints a text that a shell can evaluate."""
    for cluster in api.describe("DBCluster", CLUSTER):
        print(f"# Database: {clusters.uri(clusters.login(api, cluster), '127.0.0.1')}")
    print(f"# Console:  {run('borealis', 'console', DIRECTORY, '--no-browser').strip()}")
    for name, value in rds.client_environment(f"http://127.0.0.1:{API_PORT}").items():
        print(f"export {name}={shlex.quote(value)}")
