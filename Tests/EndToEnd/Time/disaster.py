#!/usr/bin/env python3
"""disaster.py BINARY ENGINE: loses a cluster, and restores it from a real S3 server with read-only credentials.

The server is MinIO on the loopback interface. Under root, the cluster is restored into a mount point.
"""

import datetime
import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import signal
import socket
import sys
import urllib.parse
from pathlib import Path

from support import ROOT
from support.checks import contains, expect
from support.directory import Workspace
from support.waiting import TIMEOUT, wait_until

REGION, DESTINATION = "eu-test-1", "s3://backups/prod"
WRITER = {"AWS_ACCESS_KEY_ID": "borealis-test", "AWS_SECRET_ACCESS_KEY": "secret-of-the-test"}
READ_ONLY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": ["arn:aws:s3:::*"]}],
}
PARAMETERS = {"wal_level": "logical", "timezone": "Europe/Berlin", "work_mem": "32MB"}
ROWS = "SELECT count(*) FROM orders"


def free_ports(count: int) -> int:
    """Returns the first of some consecutive free ports, below the range that the system assigns to connections."""
    for first in range(23000 + os.getpid() % 90 * 10, 32000, 10):
        sockets = [socket.socket() for _ in range(count)]
        try:
            for offset, one in enumerate(sockets):
                one.bind(("127.0.0.1", first + offset))
        except OSError:
            continue
        else:
            return first
        finally:
            for one in sockets:
                one.close()
    sys.exit("no ports are free")


class Store:
    """MinIO with one bucket."""

    def __init__(self, work: Workspace, port: int) -> None:
        self.work, self.host = work, f"127.0.0.1:{port}"
        minio = shutil.which("minio", path=f"{ROOT}/.build-s3/bin:{os.environ['PATH']}")
        expect(minio, "MinIO is not installed; run 'make setup-s3'")
        work.launch(
            "minio",
            "env",
            f"MINIO_ROOT_USER={WRITER['AWS_ACCESS_KEY_ID']}",
            f"MINIO_ROOT_PASSWORD={WRITER['AWS_SECRET_ACCESS_KEY']}",
            "MINIO_UPDATE=off",
            "MINIO_BROWSER=off",
            f"MINIO_SITE_REGION={REGION}",
            f"HOME={work.path}",
            str(minio),
            "server",
            "--quiet",
            "--address",
            self.host,
            "minio-data",
        )
        wait_until("the bucket exists", lambda: self.request("s3", "PUT", "/backups")[0] == 200)
        query = {"Action": "AssumeRole", "Version": "2011-06-15", "Policy": json.dumps(READ_ONLY)}
        body = urllib.parse.urlencode(query)
        wait_until("MinIO issues credentials", lambda: self.request("sts", "POST", "/", body)[0] == 200)
        fields = dict(re.findall(r"<(\w+)>([^<]+)</", self.request("sts", "POST", "/", body)[1]))
        self.reader = {
            "AWS_ACCESS_KEY_ID": fields["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": fields["SecretAccessKey"],
            "AWS_SESSION_TOKEN": fields["SessionToken"],
        }
        work.environment |= {
            "AWS_ENDPOINT_URL": f"http://{self.host}",
            "AWS_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }

    def use(self, credentials: dict[str, str]) -> None:
        self.work.environment.pop("AWS_SESSION_TOKEN", None)
        self.work.environment |= credentials

    def request(self, service: str, method: str, path: str, body: str = "") -> tuple[int, str]:
        """Sends a request with Signature Version 4; the status is 0 while the server does not listen."""
        expect(self.work.running["minio"].poll() is None, f"MinIO has exited:\n{self.work.log('minio')}")
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
        digest, scope = hashlib.sha256(body.encode()).hexdigest(), f"{now[:8]}/{REGION}/{service}/aws4_request"
        headers = {"host": self.host, "x-amz-content-sha256": digest, "x-amz-date": now}
        names = ";".join(headers)
        canonical = "\n".join(
            [method, path, "", *(f"{name}:{value}" for name, value in headers.items()), "", names, digest]
        )
        key = f"AWS4{WRITER['AWS_SECRET_ACCESS_KEY']}".encode()
        for part in [
            *scope.split("/"),
            f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}",
        ]:
            key = hmac.digest(key, part.encode(), "sha256")
        credential = f"Credential={WRITER['AWS_ACCESS_KEY_ID']}/{scope}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 {credential}, SignedHeaders={names}, Signature={key.hex()}"
        if body:
            headers["content-type"] = "application/x-www-form-urlencoded"
        connection = http.client.HTTPConnection(self.host, timeout=TIMEOUT)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            return 0, ""
        finally:
            connection.close()


def settings(directory: str) -> dict:
    return json.loads(Path(directory, "cluster.json").read_text())


def edit_settings(directory: str, **changes: object) -> None:
    edited = Path(directory, "cluster.json.edited")
    edited.write_text(json.dumps(settings(directory) | changes))
    edited.replace(Path(directory, "cluster.json"))


class Drill:
    def __init__(self, work: Workspace, engine: str) -> None:
        self.work, self.engine, self.is_server = work, engine, engine == "postgresql"
        self.port = free_ports(3)
        self.store = Store(work, self.port + 2)
        self.original: dict = {}

    def client(self, statement: str, user: str = "app") -> str:
        """An application whose connection string never changes."""
        if not self.is_server:
            return self.work.sql("shop", statement)
        password = "app-password" if user == "app" else Path("password").read_text().strip()
        target = f"host=127.0.0.1 port={self.port} dbname=app user={user} sslmode=verify-full sslrootcert=ca.crt"
        return self.work.run("env", f"PGPASSWORD={password}", "psql", target, "-XAtqwc", statement).stdout.strip()

    def create(self) -> None:
        work = self.work
        self.store.use(WRITER)
        work.up(
            "shop",
            "--name",
            "shop",
            "--engine",
            self.engine,
            "--port",
            str(self.port),
            "--readers",
            "0",
            "--class",
            "serverless 0.5-2",
            "--tier",
            "io-optimized",
            "--replication",
            "single",
            "--backup-to",
            DESTINATION,
            "--backup-window",
            "7d",
        )
        if self.is_server:
            work.stop("shop")
            edit_settings("shop", parameters=PARAMETERS | {"timezone": "Asia/Tokyo"})
            work.up("shop")
            work.sql("shop", "CREATE ROLE app LOGIN PASSWORD 'app-password'")
            work.sql("shop", "CREATE DATABASE app OWNER app")
            shutil.copy("shop/postgresql/shop/secrets/superuser-password", "password")
            shutil.copy("shop/postgresql/shop/secrets/ca.crt", "ca.crt")
            self.client("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')", "postgres")
        self.client("CREATE TABLE orders (id int); INSERT INTO orders VALUES (1), (2), (3)")
        contains(work.tool("restore", "shop", "second", "--replace", code=1), "it is still running")
        # A snapshot includes the settings that were edited just before it.
        edit_settings("shop", backupDays=8, **({"parameters": PARAMETERS} if self.is_server else {}))
        work.tool("snapshot", "shop", "archived")
        self.original = settings("shop")

    def lose(self) -> None:
        self.work.stop("shop", signal.SIGKILL)
        self.work.tool("down", "shop")
        shutil.rmtree("shop")
        self.store.use(self.store.reader)
        contains(self.work.tool("snapshot", DESTINATION, "denied", code=1), "AccessDenied")

    def inspect(self) -> None:
        work = self.work
        contains(work.tool("backups", "s3://backups", code=1), f"there are backups in {DESTINATION}")
        contains(work.tool("clone", DESTINATION, "clone", code=1), "--independent")
        if self.is_server:
            query = f"SELECT ({ROWS}), current_setting('timezone'), current_setting('work_mem')"
            found = work.at(DESTINATION, "latest", query, "--database", "app", "--parameter", "work_mem=8MB")
            expect(found == "3,Europe/Berlin,8MB", f"a query of the backup returns {found}")
        else:
            contains(work.tool("backups", "verify", DESTINATION, "--rehearse"), "integrity check passed")

    def restore_copy(self) -> None:
        Path("disk/lost+found").mkdir(parents=True)
        Path("link").symlink_to("disk")
        output = self.work.tool("restore", DESTINATION, "link")
        contains(output, f"backed up to {self.work.path}/disk/backup", "Differences from the original", "no hold")
        restored = settings("disk")
        for key in ("identifier", "instances", "storageTier", "backupDays", "replication"):
            expect(restored[key] == self.original[key], f"the copy has {key} = {restored[key]}")
        self.work.up("disk")
        if self.is_server:
            query = "SELECT current_setting('timezone'), current_setting('max_logical_replication_workers')"
            found = self.work.sql("disk", query)
            expect(found == "Europe/Berlin,0", f"the copy has the parameters {found}")
        else:
            expect(self.work.sql("disk", ROWS) == "3", "the copy lacks rows")
        self.work.stop("disk")

    def replace(self) -> None:
        work = self.work
        Path("shop/lost+found").mkdir(parents=True)
        if os.geteuid() == 0:
            work.run("mount", "--bind", "shop", "shop")
            work.mounts.append("shop")
        command = ["restore", DESTINATION, "shop", "--replace"]
        if self.is_server:
            contains(work.tool(*command, code=1), "--password-file")
            Path("wrong").write_text("wrong\n")
            contains(work.tool(*command, "--password-file", "wrong", code=1), "password")
            command += ["--password-file", "password"]
        contains(work.tool(*command), f"backed up to {DESTINATION}", "credentials that can write")
        for key in ("identifier", "instances", "ports", "parameters", "storageTier", "backupTo", "backupDays"):
            found = settings("shop").get(key)
            expect(found == self.original.get(key), f"the replacement has {key} = {found}")
        self.store.use(WRITER)
        work.up("shop")
        self.client("INSERT INTO orders VALUES (4)")
        expect(self.client(ROWS) == "4", "the replacement lacks rows")
        if self.is_server:
            query = (
                "SELECT slot_name, current_setting('wal_level'), current_setting('timezone') FROM pg_replication_slots"
            )
            found = self.client(f"{query} WHERE slot_type = 'logical'", "postgres")
            expect(found == "cdc|logical|Europe/Berlin", f"the replacement has {found}")
        work.tool("snapshot", "shop", "replaced")
        backups = work.objects("backups", DESTINATION)
        expect([one["cluster"] for one in backups] == ["shop", "shop"], f"the destination has {backups}")


def main() -> None:
    binary, engine = sys.argv[1:]
    with Workspace(binary) as work:
        drill = Drill(work, engine)
        for step in (drill.create, drill.lose, drill.inspect, drill.restore_copy, drill.replace):
            print(f"disaster: {engine}: {step.__name__}", flush=True)
            step()
    print(f"disaster: a {engine} cluster was replaced from its bucket, and its client needed no change")


if __name__ == "__main__":
    main()
