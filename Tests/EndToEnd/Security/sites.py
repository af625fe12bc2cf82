#!/usr/bin/env python3
"""Clusters, clients and key services for the security tests, all on this machine."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import boto3

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "Tests/EndToEnd/API"), str(ROOT / "Tests/EndToEnd/Machines")]
from fleet import Fleet, Namespaces, Place, family
from service import MYSQL, POSTGRESQL, REGION, TIMEOUT, Login, Service, equal, expect, free_port, refused, run_chosen

__all__ = ["MYSQL", "POSTGRESQL", "REGION", "Fleet", "Login", "Namespaces", "Place", "Service"]
__all__ += ["equal", "expect", "family", "free_port", "refused"]
ACCESS_KEY, SECRET_KEY = "BRLSTESTKEY", "test-secret"


def run_scenarios(*scenarios: Callable[[str], None]) -> None:
    """Runs each chosen scenario with the path of the program, in an environment that leads to no account."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "VAULT_")) or name.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull, AWS_REGION=REGION)
    os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY, AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(AWS_ENDPOINT_URL="http://127.0.0.1:9", AWS_DEFAULT_REGION=REGION)
    run_chosen(*scenarios, setup=contextlib.nullcontext)


def new_key(fleet: Fleet, name: str = "first") -> str:
    fleet.tool("key", "create", f"{fleet.work}/{name}.key")
    return f"file:{fleet.work}/{name}.key"


def start(place: Place, *options: str) -> Place:
    """Starts a cluster, and waits until all its instances are available."""
    place.up(*options)
    settle(place)
    return place


def settle(place: Place) -> dict[str, Any]:
    def available() -> dict[str, Any] | None:
        status = place.status()
        return status if status and {one["state"] for one in status["instances"]} == {"available"} else None

    return place.fleet.until(f"the instances of {place.name} are available", available)


def sql(place: Place, *statements: str, fails: bool = False, endpoint: str = "cluster") -> str:
    """Returns the last line of the output of `borealis sql`."""
    command = ["sql", "--cluster", place.directory, "--endpoint", endpoint, "--mode", "list", "--", *statements]
    return place.fleet.tool(*command, fails=fails, prefix=place.prefix).strip().split("\n")[-1]


def address(place: Place, name: str = "cluster") -> str:
    """The address of an endpoint or an instance."""
    status = place.fleet.until(f"{place.name} reports its status", place.status)
    known = {one["name"]: one.get("address") for one in status["endpoints"]}
    return (known | {one["identifier"]: one.get("address") for one in status["instances"]})[name]


def client(engine: str, target: str, user: str, password: str, *, tls: bool = True, prefix: Any = ()) -> str | None:
    """Logs in with the engine's own client, and returns the error or None."""
    host, port = target.rsplit(":", 1)
    environment = {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "PGPASSWORD": password, "MYSQL_PWD": password}
    if engine == "postgresql":
        mode = "require" if tls else "disable"
        command = ["psql", "-XAtqw", f"host={host} port={port} user={user} dbname=postgres sslmode={mode}", "-c"]
    else:
        command = ["mariadb", "--no-defaults", "--protocol=tcp", f"-h{host}", f"-P{port}", f"-u{user}"]
        command += ["--ssl" if tls else "--skip-ssl", "-BNe"]
    done = subprocess.run(
        [*prefix, *command, "SELECT 7"], env=environment, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    return None if done.stdout.strip() == "7" else done.stderr or "no output"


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


def request(url: str, body: object = None, **headers: str) -> Any:
    expect(url.startswith("http://127.0.0.1:"), f"{url} is not a server of this test")
    sent = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sent, timeout=TIMEOUT) as response:
        text = response.read()
        return json.loads(text) if text.startswith(b"{") else text


@contextlib.contextmanager
def server(command: list[str], probe: str, environment: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a server until the block ends, with `environment` set for the programs that the block starts."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    before = dict(os.environ)
    try:
        deadline = time.monotonic() + TIMEOUT
        while True:
            with contextlib.suppress(OSError):
                request(probe)
                break
            expect(process.poll() is None and time.monotonic() < deadline, f"{command[0]} has not started")
            time.sleep(0.1)
        os.environ.update(environment)
        yield process
    finally:
        os.environ.clear()
        os.environ.update(before)
        process.kill()
        process.wait()


def program(name: str, folder: str) -> str:
    path = shutil.which(name, path=f"{ROOT}/{folder}/bin:{os.environ['PATH']}")
    expect(path, f"{name} is missing; run Tests/install-dependencies.sh key-services")
    return str(path)


def vault(path: str, body: object = None) -> Any:
    return request(f"{os.environ['VAULT_ADDR']}/v1/{path}", body, **{"X-Vault-Token": "test-root"})


@contextlib.contextmanager
def vault_server() -> Iterator[subprocess.Popen[bytes]]:
    """A Vault with the transit keys `first` and `second`."""
    listen = f"127.0.0.1:{free_port()}"
    command = [
        program("vault", ".build-vault"),
        "server",
        "-dev",
        "-dev-no-store-token",
        "-dev-root-token-id=test-root",
    ]
    environment = {"VAULT_ADDR": f"http://{listen}", "VAULT_TOKEN": "test-root"}
    with server([*command, f"-dev-listen-address={listen}"], f"http://{listen}/v1/sys/health", environment) as process:
        while True:
            # The root token is created a moment after the server has become healthy.
            with contextlib.suppress(OSError):
                vault("sys/mounts/transit", {"type": "transit"})
                break
            expect(process.poll() is None, "Vault has exited")
            time.sleep(0.1)
        for name in ("first", "second"):
            vault(f"transit/keys/{name}", {})
        yield process


@contextlib.contextmanager
def kms_server() -> Iterator[Any]:
    """A moto server with the keys `alias/first` and `alias/second`; yields its KMS client."""
    port = free_port()
    endpoint = f"http://127.0.0.1:{port}"
    command = [program("moto_server", ".build-moto"), "-H", "127.0.0.1", "-p", str(port)]
    with server(command, f"{endpoint}/moto-api/", {"AWS_ENDPOINT_URL": endpoint}):
        kms = boto3.Session(ACCESS_KEY, SECRET_KEY, region_name=REGION).client("kms", endpoint_url=endpoint)
        for name in ("first", "second"):
            kms.create_alias(AliasName=f"alias/{name}", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])
        yield kms


if __name__ == "__main__":
    # Runs a command, such as the Swift tests of the key services, beside both servers.
    def beside_servers(_: str) -> None:
        with vault_server(), kms_server():
            subprocess.run(wrapped, env=os.environ | {"BOREALIS_KEY_SERVICES": "1"}, check=True)

    wrapped, sys.argv[2:] = sys.argv[1:], []
    run_scenarios(beside_servers)
