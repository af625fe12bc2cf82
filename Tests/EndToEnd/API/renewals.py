#!/usr/bin/env python3
"""renewals.py BINARY [SCENARIO...]: a service keeps its keys and backups when its credentials or options change."""

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from support import ROOT
from support.checks import contains, equal, expect
from support.credentials import REGION
from support.scenarios import run_scenarios
from support.service import SMALL, Service, restore_snapshot, take_snapshot
from support.system import run
from support.waiting import wait_until

KEYS = {"shop": "alias/default", "orders": "alias/orders"}


def join(binary: str) -> None:
    """A renewal of the certificates keeps named keys, and the key and the destination that the operator has chosen."""
    with tempfile.TemporaryDirectory() as work:
        keys, path = f"{work}/keys", Path(work, "etc/borealis/rds/environment")

        def install() -> tuple[str, str]:
            """Returns the options after --machine, and the warnings."""
            command = [binary, "join", f"{keys}/a.pem", "--root", work, "--force"]
            done = subprocess.run(command, capture_output=True, text=True, check=True)
            return re.findall(r"(?m)^BOREALIS_SERVE_OPTIONS=--machine \S+ (.*)", path.read_text())[0], done.stderr

        def edit(options: str) -> None:
            path.write_text(re.sub(r"(SERVE_OPTIONS=--machine \S+) .*", rf"\1 {options}", path.read_text()))

        machines = ["a=127.0.0.1", "b=127.0.0.2", "c=127.0.0.3"]
        run(binary, "certs", keys, "--service", "--name=rds", "--backup-to=/old", "--key=kms:alias/rds", *machines)
        first, named = "--backup-to /old --key kms:alias/rds", "--key orders=kms:alias/orders --key=blog=file:/blog"
        equal(install(), (first, ""))
        edit(f"{first} {named}")
        equal(install(), (f"{first} {named}", ""))
        edit(changed := f"--backup-to /new --key kms:alias/next {named} --other-key kms:alias/rds")
        options, warnings = install()
        equal(options, changed)
        contains(warnings, "certs DIRECTORY --backup-to /new", "certs DIRECTORY --key kms:alias/next")
        run(binary, "certs", keys, "--backup-to", "/new", "--key", "kms:alias/next")
        equal(install(), (changed, ""))
        run(binary, "certs", keys, "--key", "kms:alias/third")
        options, warnings = install()
        equal(options, changed.replace("next", "third"))
        contains(warnings, "has replaced --key kms:alias/next")


def units(_: str) -> None:
    """Every unit reads the file in which the manual puts the variables of a key service."""
    found = sorted((ROOT / "Modules/Server/Debian").glob("*.service"))
    expect(len(found) >= 6, found)
    for unit in found:
        contains(f"{unit.name}\n{unit.read_text()}", "EnvironmentFile=-/etc/borealis/%i/environment.local")


class KeyService(BaseHTTPRequestHandler):
    """A mock of Vault and KMS that accepts one credential, and whose ciphertext is the reversed plaintext."""

    credential = "first"

    def do_GET(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        text = next((value for name, value in request.items() if "text" in name and "Context" not in name), "")
        result = base64.b64encode(base64.b64decode(text)[::-1]).decode()
        answer = {"data": {"ciphertext": result, "plaintext": result}, "CiphertextBlob": result, "Plaintext": result}
        is_valid = self.credential in self.headers.get("X-Vault-Token", self.headers.get("Authorization", ""))
        self.send_response(200 if is_valid else 403)
        self.end_headers()
        self.wfile.write(json.dumps(answer if is_valid else {"__type": "AccessDeniedException"}).encode())

    do_POST = do_GET

    def log_message(self, *_: object) -> None:
        pass


def credentials(binary: str) -> None:
    """Running clusters use the files that replace their credentials, as the kubelet replaces a mounted Secret."""
    service = Service(binary, *SMALL, "--key", "vault:transit/rds", "--key", "orders=kms:alias/orders")
    mounted = service.work / "secret"

    def issue(name: str) -> None:
        (folder := service.work / name).mkdir()
        (folder / "token").write_text(f"{name}\n")
        (folder / "aws").write_text(f"[default]\naws_access_key_id = {name}\naws_secret_access_key = dummy\n")
        (service.work / "link").symlink_to(folder)
        (service.work / "link").replace(mounted)
        KeyService.credential = name

    with ThreadingHTTPServer(("127.0.0.1", 0), KeyService) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}"
        variables = {"VAULT_ADDR": address, "VAULT_TOKEN": "first", "VAULT_TOKEN_FILE": f"{mounted}/token"}
        variables |= {"AWS_ENDPOINT_URL_KMS": address, "AWS_SHARED_CREDENTIALS_FILE": f"{mounted}/aws"}
        variables |= {"AWS_REGION": REGION, "AWS_EC2_METADATA_DISABLED": "true"}
        service.environment |= variables
        issue("first")
        with service:
            logins = [service.create(name, StorageEncrypted=True, KmsKeyId=key) for name, key in KEYS.items()]
            started = [login.sql("SELECT pg_postmaster_start_time()") for login in logins]
            issue("second")
            # The cluster's own process performs a rotation, so it succeeds only with the new credentials.
            for directory in service.cluster_directories():
                command = [binary, "key", "rotate", directory]
                subprocess.run(command, env=service.environment | variables, check=True, stdout=sys.stderr)
            equal([login.sql("SELECT pg_postmaster_start_time()") for login in logins], started)
            expect("a running cluster keeps" not in service.log(), "the service warns about a file")
            service.environment |= variables | {"VAULT_TOKEN": "second", "VAULT_TOKEN_FILE": ""}
            service.restart()
            wait_until("the service warns", lambda: "a running cluster keeps the VAULT_TOKEN" in service.log())
        server.shutdown()


def destination(binary: str) -> None:
    """The service names the backups that stay in a former destination, for as long as it needs them."""
    with Service(binary) as service:

        def check() -> str:
            command = [binary, "check", service.directory, "--min-free=1GB", "--ignore=copies-missing"]
            return subprocess.run(command, capture_output=True, text=True, check=False).stdout

        service.create("shop").sql("CREATE TABLE t AS SELECT 7 AS n")
        take_snapshot(service, "shop", "early")
        wait_until("the audit trail is in the destination", lambda: any(service.directory.glob("backups/*/audit/*")))
        service.options = (*SMALL, "--backup-to", f"{service.work}/new")
        service.restart()
        notice = f"the backups of shop stay in {service.directory}/backups"
        expect(any(notice in event for event in service.events()), service.events())
        wait_until("the check names the destination", lambda: notice in check(), 1)
        equal(restore_snapshot(service, "early", "copy").sql("SELECT n FROM t"), "7")
        expect(any(service.work.glob("new/copy-*")), "the restored cluster does not use the new destination")
        contains(run(binary, "audit", service.directory, "--verify"), "is intact")
        service.delete("shop")
        wait_until("the check names the retained backup", lambda: "shop (deleted) stay in" in check(), 1)
        service.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="early")
        service.delete("copy")
        wait_until("no backup stays", lambda: "has 0 clusters\n" in check(), 1)
        equal(os.listdir(service.directory / "backups"), ["service"])


if __name__ == "__main__":
    run_scenarios(join, units, credentials, destination)
