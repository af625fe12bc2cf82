"""A container of the image, which is started with the command in the manual."""

import contextlib
import json
import re
import shlex
import time
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote, urlsplit

import boto3
from sandbox import IMAGE, ROOT, attempt, run, work
from support.checks import equal, expect
from support.credentials import REGION
from support.login import Login
from support.waiting import wait_until

NAME, API = "borealis", "http://127.0.0.1:7480"
MANUAL = (ROOT / "Documentation/Start/Container.md").read_text().replace("\\\n", "")
COMMAND = " ".join(re.findall(rf"^(podman run .*) {IMAGE}$", MANUAL, re.MULTILINE)[0].split())


def log() -> str:
    done = attempt("podman", "logs", NAME)
    return done.stdout + done.stderr


def state() -> dict[str, Any]:
    return json.loads(run("podman", "container", "inspect", NAME))[0]["State"]


def is_healthy() -> bool:
    expect(state()["Running"], f"the container has exited: {log()}")
    attempt("podman", "healthcheck", "run", NAME)
    return state()["Health"]["Log"][-1]["ExitCode"] == 0


def start(*options: str, image: str = IMAGE) -> None:
    began = time.monotonic()
    run(*shlex.split(COMMAND), *options, image)
    wait_until("the container is healthy", is_healthy, 1)
    print(f"The container was healthy after {time.monotonic() - began:.0f} s.")


def access() -> str:
    return run("podman", "exec", NAME, "borealis-container", "connect")


def exports() -> dict[str, str]:
    return dict(re.findall(r"export (\w+)=(\S+)", access()))


def client() -> Any:
    found = exports()
    equal(found["AWS_ENDPOINT_URL"], API)
    keys = {name.lower(): found[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
    return boto3.client("rds", REGION, endpoint_url=API, **keys)


def printed_login() -> Login:
    uri = urlsplit(re.findall(r"Database: (\S+)", access())[0])
    return Login(
        f"aurora-{uri.scheme}", uri.hostname, uri.port, uri.username, unquote(uri.password or ""), uri.path[1:]
    )


@contextlib.contextmanager
def cleanup(_: str) -> Iterator[None]:
    try:
        yield
    finally:
        (work() / "logs/container.log").write_text(log())
        run("podman", "rm", "--all", "--force", "--time=0")
        run("podman", "volume", "rm", "--all")
