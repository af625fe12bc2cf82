"""Starts and uses the cluster of a `Place` with the command line tool and the clients of the engines."""

import os
import subprocess
from typing import Any

from support.hosts import Place
from support.waiting import TIMEOUT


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
