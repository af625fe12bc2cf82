#!/usr/bin/env python3
"""etcd_unit.py [ETCD]: the command of the unit `borealis-etcd@` logs everything but the warning about each request.

The command runs without systemd and without the unit's variables, so every version of etcd needs its filter.
"""

import http.client
import os
import shlex
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

from support import ROOT
from support.checks import contains, equal
from support.system import free_port
from support.waiting import TIMEOUT, wait_until

WARNING, REQUESTS = "ignoring common name in gRPC-gateway proxy request", 20


def command_of_unit(etcd: str) -> list[str]:
    unit = (ROOT / "Modules/Server/Debian/borealis-etcd@.service").read_text().replace("\\\n", " ")
    (line,) = (line for line in unit.splitlines() if line.startswith("ExecStart="))
    return shlex.split(line.removeprefix("ExecStart=").replace("$$", "$").replace("/usr/bin/etcd", etcd))


def log_of(command: list[str], folder: Path) -> str:
    """Runs a member with client certificates, sends it requests, and stops all its processes as systemd does."""
    key, certificate, port = str(folder / "key.pem"), str(folder / "certificate.pem"), free_port()
    create = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate]
    subprocess.run(
        [*create, "-subj", "/CN=a", "-addext", "subjectAltName=IP:127.0.0.1"], capture_output=True, check=True
    )
    clients, peers = f"https://127.0.0.1:{port}", f"http://127.0.0.1:{free_port()}"
    settings = {"DATA_DIR": tempfile.mkdtemp(dir=folder), "INITIAL_CLUSTER": f"default={peers}"}
    settings |= {"LISTEN_CLIENT_URLS": clients, "ADVERTISE_CLIENT_URLS": clients}
    settings |= {"LISTEN_PEER_URLS": peers, "INITIAL_ADVERTISE_PEER_URLS": peers}
    settings |= {"CERT_FILE": certificate, "KEY_FILE": key, "TRUSTED_CA_FILE": certificate, "CLIENT_CERT_AUTH": "true"}
    environment = {"PATH": os.environ["PATH"]} | {f"ETCD_{name}": value for name, value in settings.items()}
    tls = ssl.create_default_context(cafile=certificate)
    tls.load_cert_chain(certificate, key)

    def answers() -> bool:
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=tls, timeout=TIMEOUT)
        try:
            connection.request("POST", "/v3/kv/range", '{"key": "YQ=="}', {"Accept": "*/*"})
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()

    member = subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True, start_new_session=True)
    try:
        for _ in range(REQUESTS):
            wait_until("etcd answers", answers)
    finally:
        os.killpg(member.pid, signal.SIGTERM)
    return member.communicate(timeout=TIMEOUT)[1]


def main() -> None:
    etcd = sys.argv[1] if len(sys.argv) > 1 else shutil.which("etcd") or sys.exit("etcd is not installed")
    with tempfile.TemporaryDirectory() as folder:
        contains(log_of([etcd], Path(folder)), WARNING)
        log = log_of(command_of_unit(etcd), Path(folder))
    equal(log.count(WARNING), 0)
    contains(log, "ready to serve client requests", "shutting down")
    print("ok")


if __name__ == "__main__":
    main()
