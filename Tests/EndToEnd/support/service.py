"""A `borealis serve` in a temporary directory, with AWS clients that can only reach it, and SQL on its endpoints."""

import configparser
import contextlib
import datetime
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from support.checks import Failure, equal, expect
from support.credentials import REGION
from support.login import DATABASE, PASSWORD, POSTGRESQL, USER, Login
from support.system import free_port
from support.waiting import TIMEOUT, wait_until

SMALL = ("--replication", "single")
SHOP = {"DBClusterIdentifier": "shop"}
Description = dict[str, Any]


def refused(code: str, operation: Callable[..., object], **arguments: object) -> str:
    """Expects an operation to fail with an AWS error code, and returns the message."""
    try:
        operation(**arguments)
    except ClientError as error:
        expect(error.response["Error"]["Code"] == code, f"expected {code} for {arguments}, but got: {error}")
        expect(error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, f"clients would retry: {error}")
        return error.response["Error"]["Message"]
    raise Failure(f"{operation.__name__} accepted {arguments}, but {code} was expected")


def window(hours: int) -> str:
    """Returns a maintenance window of two hours that begins after a number of hours."""
    start = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=hours)
    return "-".join(f"{time:%a:%H:%M}" for time in (start, start + datetime.timedelta(hours=2)))


class Service:
    """Starts the service when it is entered. When it is left, stops all clusters and checks that nothing remains.

    The directory is kept if the test has failed.
    """

    def __init__(self, binary: str, *options: str) -> None:
        self.binary = os.path.realpath(binary)
        self.options = options or SMALL
        self.work = Path(tempfile.mkdtemp(prefix="api.")).resolve()
        self.work.chmod(0o711)  # Under root, the database servers run as other users.
        self.directory = self.work / "s"
        self.port = free_port()
        self.database_port = free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.process: subprocess.Popen[bytes] | None = None
        self.exports: dict[str, str] = {}
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.work), "LC_ALL": "C.UTF-8"}
        self.environment |= {name: value for name, value in os.environ.items() if name.startswith("PYENV_")}
        # boto3 reads this process's environment, which must lead neither to an account nor to a proxy.
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            del os.environ[name]
        os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull)
        os.environ.update(AWS_SHARED_CREDENTIALS_FILE=os.devnull)

    def __enter__(self) -> "Service":
        self.start()
        self.rds = self.client("rds")
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.stop()
        for cluster in self.cluster_directories():
            with contextlib.suppress(Failure):
                wait_until(f"{cluster} is stopped", lambda cluster=cluster: self.stop_cluster(cluster))
        if failure is not None:
            print(f"The files are kept in {self.work}. The service printed:\n{self.log()[-3000:]}", file=sys.stderr)
            return
        self.expect_nothing_runs()
        shutil.rmtree(self.work)

    # The process.

    def start(self) -> None:
        command = [self.binary, "serve", str(self.directory), "--port", str(self.port), *self.options]
        earlier = len(self.log())
        with (self.work / "serve.log").open("a") as log:
            process = subprocess.Popen(command, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.process = process

        def has_started() -> bool:
            expect(process.poll() is None, f"the service has exited:\n{self.log()[earlier:]}")
            lines = [line for line in self.log()[earlier:].splitlines() if line.startswith("export ")]
            self.exports = dict(shlex.split(line)[1].split("=", 1) for line in lines)
            return len(self.exports) >= 5

        wait_until("the service accepts requests", has_started, 0.05)
        equal(self.exports["AWS_ENDPOINT_URL"], self.endpoint)
        equal(self.exports["AWS_REGION"], REGION)
        self.environment |= self.exports | {"AWS_DEFAULT_REGION": REGION, "AWS_EC2_METADATA_DISABLED": "true"}
        profiles = configparser.ConfigParser()
        profiles.read(self.exports["AWS_SHARED_CREDENTIALS_FILE"])
        self.key, self.secret = (profiles["default"][name] for name in ("aws_access_key_id", "aws_secret_access_key"))

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(TIMEOUT)
            self.process = None

    def stop_cluster(self, directory: Path) -> bool:
        """Runs `borealis down`, and returns whether the cluster's process is gone.

        The command does not find a process that the service started just before its own end, until that process has
        locked the directory.
        """
        subprocess.run([self.binary, "down", directory], capture_output=True, timeout=TIMEOUT, check=False)
        return not any(arguments[1:3] == ["up", str(directory)] for arguments in self.processes().values())

    def restart(self, how: signal.Signals = signal.SIGKILL) -> None:
        self.stop(how)
        self.start()

    def log(self) -> str:
        path = self.work / "serve.log"
        return path.read_text(errors="replace") if path.exists() else ""

    def cluster_directories(self) -> list[Path]:
        return sorted(self.directory.glob("clusters/*/"))

    def processes(self) -> dict[int, list[str]]:
        """The arguments of each process, except the service, that names a cluster's directory or works in one."""
        found, folder = {}, f"{self.directory}/clusters/"
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                arguments = (entry / "cmdline").read_text(errors="replace")
                if folder in arguments or os.readlink(entry / "cwd").startswith(folder):
                    found[int(entry.name)] = arguments.rstrip("\0").split("\0")
        return found

    def expect_nothing_runs(self) -> None:
        with contextlib.suppress(Failure):
            wait_until("all processes have exited", lambda: not self.processes())
        equal(self.processes(), {})
        equal([line for line in Path("/proc/mounts").read_text().splitlines() if str(self.work) in line], [])

    def expect_nothing_is_stored(self) -> None:
        """Waits until the directories and backups of the deleted clusters are gone."""
        self.expect_nothing_runs()
        wait_until("no cluster has a directory", lambda: not self.cluster_directories())
        wait_until("no backup is left", lambda: {path.name for path in self.directory.glob("backups/*")} <= {"service"})

    # Clients.

    def client(self, name: str, region: str = REGION, key: str = "", secret: str = "", **settings: object) -> Any:
        """A boto3 client that never retries. `settings` are those of botocore's `Config`."""
        expect(region != "us-east-1", "some clients replace the endpoint in us-east-1")
        config = Config(retries={"total_max_attempts": 1}, read_timeout=TIMEOUT, proxies={}, **settings)
        session = boto3.Session(key or self.key, secret or self.secret, region_name=region)
        return session.client(name, endpoint_url=self.endpoint, config=config)

    def aws(self, *arguments: str) -> Any:
        """Runs the AWS CLI, which must succeed, and returns its decoded output."""
        command = ["aws", "--endpoint-url", self.endpoint, "--region", REGION, "--output", "json", *arguments]
        done = subprocess.run(
            command, env=self.environment, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        expect(done.returncode == 0, f"{shlex.join(command)} failed:\n{done.stderr}")
        return json.loads(done.stdout or "null")

    # Resources. `rds` is the client of another Region.

    def cluster(self, name: str, rds: Any = None) -> Description:
        return (rds or self.rds).describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]

    def instance(self, name: str, rds: Any = None) -> Description:
        return (rds or self.rds).describe_db_instances(DBInstanceIdentifier=name)["DBInstances"][0]

    def members(self, name: str, rds: Any = None) -> list[str]:
        """The instances of a cluster, the writer first."""
        members = sorted(self.cluster(name, rds)["DBClusterMembers"], key=lambda member: not member["IsClusterWriter"])
        return [member["DBInstanceIdentifier"] for member in members]

    def events(self, rds: Any = None, **selection: object) -> list[str]:
        pages = (rds or self.rds).get_paginator("describe_events").paginate(**selection)
        return [event["Message"] for page in pages for event in page["Events"]]

    def wait(self, name: str, status: str = "available", rds: Any = None) -> Description:
        """Waits until a cluster and all its instances have a status, and returns the cluster."""

        def reached() -> Description | None:
            cluster = self.cluster(name, rds)
            selection = [{"Name": "db-cluster-id", "Values": [name]}]
            instances = (rds or self.rds).describe_db_instances(Filters=selection)["DBInstances"]
            statuses = {cluster["Status"], *(instance["DBInstanceStatus"] for instance in instances)}
            if "failed" in statuses:
                raise Failure(f"{name} has failed: {self.events(rds)[-5:]}")
            return cluster if statuses == {status} else None

        return wait_until(f"{name} is {status}", reached)

    def add_instance(self, cluster: str, name: str, rds: Any = None, **settings: object) -> None:
        defaults = {"Engine": self.cluster(cluster, rds)["Engine"], "DBInstanceClass": "db.t4g.medium"}
        (rds or self.rds).create_db_instance(
            DBClusterIdentifier=cluster, DBInstanceIdentifier=name, **defaults | settings
        )

    def create(
        self, name: str, engine: str = POSTGRESQL, instances: int = 1, rds: Any = None, **settings: object
    ) -> Login:
        """Creates a cluster with the instances NAME-1, NAME-2 and so on, and waits until it is available.

        `settings` are further arguments of CreateDBCluster, and None removes a default.
        """
        defaults = {"MasterUsername": USER, "MasterUserPassword": PASSWORD, "DatabaseName": DATABASE}
        arguments = defaults | {"Port": self.database_port} | settings
        arguments = {key: value for key, value in arguments.items() if value is not None}
        (rds or self.rds).create_db_cluster(DBClusterIdentifier=name, Engine=engine, **arguments)
        size = {"DBInstanceClass": "db.serverless"} if "ServerlessV2ScalingConfiguration" in settings else {}
        for number in range(1, instances + 1):
            self.add_instance(name, f"{name}-{number}", rds, **size)
        self.wait(name, rds=rds)
        return self.login(name, rds=rds)

    def login(self, name: str, endpoint: str = "Endpoint", rds: Any = None, password: str = PASSWORD) -> Login:
        """The master user's login at a cluster's `Endpoint` or `ReaderEndpoint`."""
        found = self.cluster(name, rds)
        user, database = found["MasterUsername"], found.get("DatabaseName", "")
        return Login(found["Engine"], found[endpoint], found["Port"], user, password, database)

    def delete(self, name: str, rds: Any = None, **settings: object) -> None:
        """Deletes a cluster with its instances and its backup, and waits until it is gone."""
        rds = rds or self.rds
        for member in reversed(self.members(name, rds)):
            rds.delete_db_instance(DBInstanceIdentifier=member)
        defaults = {"SkipFinalSnapshot": "FinalDBSnapshotIdentifier" not in settings, "DeleteAutomatedBackups": True}
        rds.delete_db_cluster(DBClusterIdentifier=name, **defaults | settings)
        selection = [{"Name": "db-cluster-id", "Values": [name]}]
        wait_until(f"{name} is gone", lambda: not rds.describe_db_clusters(Filters=selection)["DBClusters"])


def take_snapshot(service: Service, cluster: str, name: str) -> None:
    service.rds.create_db_cluster_snapshot(DBClusterIdentifier=cluster, DBClusterSnapshotIdentifier=name)
    service.rds.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier=name)


def open_copy(service: Service, name: str) -> Login:
    """Gives a restored cluster an instance."""
    service.add_instance(name, f"{name}-1")
    service.wait(name)
    return service.login(name)


def restore_snapshot(service: Service, snapshot: str, name: str, engine: str = POSTGRESQL) -> Login:
    service.rds.restore_db_cluster_from_snapshot(
        DBClusterIdentifier=name, SnapshotIdentifier=snapshot, Engine=engine, Port=service.database_port
    )
    return open_copy(service, name)
