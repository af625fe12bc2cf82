"""The deployments on which `same_sql.py` compares `borealis sql` with the engine's own client."""

import contextlib
import json
import os
import re
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from support import hosts, places
from support.checks import expect
from support.sessions import login
from support.waiting import TIMEOUT, wait_until

Done = subprocess.CompletedProcess[bytes]
# Runs statements in a database, and returns an error or an empty string.
Sender = Callable[[list[str], str], str]


@dataclass
class Site:
    """A cluster, with the command that runs the tool where its directory is, and the master user's login."""

    engine: str
    tool: list[str]
    directory: str
    work: Path
    login: dict[str, object]
    fail_over: Callable[[], object]
    sets_parameters: bool = False
    has_past: bool = False
    senders: dict[str, Sender] = field(default_factory=dict)

    @property
    def is_postgresql(self) -> bool:
        return self.engine == "postgresql"

    @property
    def default_database(self) -> str:
        return "postgres" if self.is_postgresql else "main"

    def run(self, *arguments: str, data: bytes = b"", file: Path | None = None) -> Done:
        """Runs the tool with `data` in a pipe, or with a file, as its standard input."""
        with (file or Path(os.devnull)).open("rb") as source:
            stdin = {"stdin": source} if file else {"input": data}
            return subprocess.run(
                [*self.tool, *arguments],
                **stdin,
                capture_output=True,
                timeout=TIMEOUT,
                check=False,
            )

    def sql(self, *arguments: str, data: bytes = b"", file: Path | None = None) -> Done:
        return self.run("sql", "--cluster", self.directory, *arguments, data=data, file=file)

    def program(self, is_dump: bool, database: str, *options: str, data: bytes = b"") -> Done:
        """Runs the engine's own client or dump program, as in a UTF-8 terminal."""
        host, port, user, password = (str(self.login[name]) for name in ("host", "port", "user", "password"))
        if self.is_postgresql:
            command = ["pg_dump"] if is_dump else ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1"]
            command += ["-w", "-h", host, "-p", port, "-U", user]
        else:
            names = ("mariadb", "mariadb-dump") if self.engine == "mariadb" else ("mysql", "mysqldump")
            command = [
                names[is_dump],
                "--no-defaults",
                "--protocol=tcp",
                "-h",
                host,
                "-P",
                port,
                "-u",
                user,
            ]
            command += [
                "--default-character-set=utf8mb4",
                *([] if is_dump else ["-BN", "--skip-reconnect"]),
            ]
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": "/nonexistent",
            "PGCLIENTENCODING": "UTF8",
        }
        variables |= {"PGPASSWORD": password, "MYSQL_PWD": password}
        return subprocess.run(
            [*command, *options, database],
            input=data,
            env=variables,
            capture_output=True,
            timeout=TIMEOUT,
            check=False,
        )

    def ask(self, text: str, database: str = "") -> str:
        """Runs SQL that must succeed with the engine's own client."""
        done = self.program(False, database or self.default_database, data=text.encode())
        expect(
            done.returncode == 0,
            f"{text}\nfailed: {done.stderr.decode(errors='replace')}",
        )
        return done.stdout.decode()

    def wait_for_writer(self) -> None:
        write = b"CREATE TABLE probe (n int); DROP TABLE probe;"
        wait_until(
            "there is a writer",
            lambda: self.program(False, self.default_database, data=write).returncode == 0,
        )


def account(place: hosts.Place) -> dict[str, object]:
    return login(place) | ({"user": "postgres"} if place.fleet.engine == "postgresql" else {})


@contextlib.contextmanager
def console(place: hosts.Place) -> Iterator[Sender]:
    place.launch("console", [place.binary, "console", place.directory, "--no-browser"])
    link = wait_until(
        "there is a link",
        lambda: re.search(r"(http://127\.0\.0\.1:\S+)#code=(\S+)\n", place.said("console")),
    )

    def post(call: str, body: object, **headers: str) -> dict:
        request = urllib.request.Request(f"{link[1]}api/{call}", json.dumps(body).encode(), headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT) as response:
            return json.load(response)

    token = post("login", {"code": link[2]})["token"]

    def send(statements: list[str], database: str) -> str:
        body = {
            "cluster": place.name,
            "database": database,
            "sql": ";\n".join(statements),
            "allowsWrites": True,
        }
        try:
            results = post("query", body, Authorization=f"Bearer {token}")["results"]
        except OSError as error:
            return str(error)
        return "".join(result.get("error") or "" for result in results)

    yield send
    place.kill("console")


@contextlib.contextmanager
def one_process(binary: str, engine: str) -> Iterator[Site]:
    with hosts.Fleet(binary, engine) as fleet:
        place = places.start(
            fleet.place("shop"),
            "--engine",
            engine,
            "--readers",
            "1",
            "--replication",
            "single",
        )

        def fail_over() -> None:
            places.settle(place)
            place.ask("failover")

        with console(place) as sender:
            work, senders = Path(fleet.work), {"console": sender}
            yield Site(
                engine,
                [binary],
                place.directory,
                work,
                account(place),
                fail_over,
                True,
                True,
                senders,
            )


@contextlib.contextmanager
def three_hosts(binary: str, engine: str) -> Iterator[Site]:
    """The tool runs on a host that never has the writer."""
    with hosts.Fleet(binary, engine) as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        own = fleet.others(fleet.whole())[0]

        def fail_over() -> None:
            hosts.fail_over(
                fleet,
                next(one for one in fleet.others(fleet.writer()) if one is not own),
            )

        yield Site(engine, [binary], own.directory, Path(fleet.work), account(own), fail_over)


@contextlib.contextmanager
def service(binary: str, engine: str) -> Iterator[Site]:
    """The tool runs on the leader of a service of three machines, whose writer moves among the other two."""
    from botocore.exceptions import ClientError
    from support import machines
    from support.login import MYSQL, POSTGRESQL

    with machines.Fleet(binary) as fleet:
        is_postgresql = engine == "postgresql"
        options = {
            "EnableHttpEndpoint": True,
            "DatabaseName": None if is_postgresql else "main",
        }
        master = fleet.create("shop", POSTGRESQL if is_postgresql else MYSQL, 3, **options)
        leader = fleet.leader()

        def fail_over() -> None:
            fleet.wait("shop")
            target = next(name for name in fleet.members("shop")[1:] if machine_of(name) != leader.name)
            fleet.rds.failover_db_cluster(DBClusterIdentifier="shop", TargetDBInstanceIdentifier=target)
            wait_until("the writer has moved", lambda: fleet.members("shop")[0] == target)
            fleet.wait("shop")

        def machine_of(instance: str) -> str:
            return fleet.instance(instance)["AvailabilityZone"][-1]

        if machine_of(fleet.members("shop")[0]) == leader.name:
            fail_over()
        secret = json.dumps({"username": master.user, "password": master.password})
        target = {"resourceArn": fleet.cluster("shop")["DBClusterArn"]}
        target["secretArn"] = fleet.client("secretsmanager").create_secret(Name="master", SecretString=secret)["ARN"]
        client = fleet.client("rds-data")

        def send(statements: list[str], database: str) -> str:
            try:
                for statement in statements:
                    client.execute_statement(**target, database=database, sql=statement)
            except ClientError as error:
                return str(error)
            return ""

        (directory,) = leader.directory.glob("clusters/*/")
        site = Site(
            engine,
            leader.command(binary),
            str(directory),
            fleet.work,
            vars(master),
            fail_over,
        )
        site.senders["data-api"] = send
        yield site
