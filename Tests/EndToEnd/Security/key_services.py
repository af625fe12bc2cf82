#!/usr/bin/env python3
"""key_services.py COMMAND...: runs a command beside Vault and a mock of KMS, which the security tests also use."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

import boto3
from support import ROOT
from support.checks import expect
from support.credentials import ACCESS_KEY, REGION, SECRET_KEY, without_account
from support.scenarios import run_scenarios
from support.system import free_port
from support.waiting import TIMEOUT, wait_until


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

    def answers() -> bool:
        with contextlib.suppress(OSError):
            request(probe)
            return True
        expect(process.poll() is None, f"{command[0]} has not started")
        return False

    try:
        wait_until(f"{command[0]} has started", answers, 0.1)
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
def vault_server(*options: str) -> Iterator[subprocess.Popen[bytes]]:
    """A Vault with the transit keys `first` and `second`."""
    listen = f"127.0.0.1:{free_port()}"
    command = [
        program("vault", ".build-vault"),
        "server",
        "-dev",
        "-dev-no-store-token",
        "-dev-root-token-id=test-root",
        *options,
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
    run_scenarios(beside_servers, setup=without_account)
