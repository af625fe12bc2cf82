"""Dummy AWS keys, the tokens that they sign, and environments that lead to no AWS account."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import boto3

from support.hosts import Fleet

REGION = "eu-west-1"
ACCESS_KEY, SECRET_KEY = "BRLSTESTKEY", "test-secret"
# With this environment, a program can reach neither an AWS account nor the instance metadata service.
NO_ACCOUNT = {
    "AWS_ENDPOINT_URL": "http://127.0.0.1:9",
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
    "AWS_REGION": REGION,
    "AWS_EC2_METADATA_DISABLED": "true",
}


@contextlib.contextmanager
def without_account(binary: str) -> Iterator[str]:
    """A setup for `run_scenarios` that gives this process and its children the dummy keys and a closed endpoint."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "VAULT_")) or name.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull, AWS_REGION=REGION)
    os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY, AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(AWS_ENDPOINT_URL="http://127.0.0.1:9", AWS_DEFAULT_REGION=REGION)
    yield binary


def new_key(fleet: Fleet, name: str = "first") -> str:
    fleet.tool("key", "create", f"{fleet.work}/{name}.key")
    return f"file:{fleet.work}/{name}.key"


def credentials_file(fleet: Fleet) -> str:
    """A file with a key for all users, and a key only for the user `other`."""
    path = Path(fleet.work, "credentials")
    path.write_text(
        f"[default]\r\naws_access_key_id = {ACCESS_KEY}\r\naws_secret_access_key = {SECRET_KEY}\r\n"
        "[limited]\naws_access_key_id=LIMITED\naws_secret_access_key=limited\ndatabase_users = other, third\n"
    )
    return str(path)


def token(target: str, user: str, key: str = ACCESS_KEY, secret: str = SECRET_KEY) -> str:
    """Makes a token as an application does, which sends no request."""
    host, port = target.rsplit(":", 1)
    rds = boto3.Session(key, secret, region_name=REGION).client("rds", endpoint_url="http://127.0.0.1:9")
    return rds.generate_db_auth_token(host, int(port), user)
