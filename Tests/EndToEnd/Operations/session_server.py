"""Bare PostgreSQL servers that preload borealis_access.so, and connections that speak to them as the proxy does."""

import contextlib
import itertools
import os
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from support import ROOT
from support.checks import equal, expect
from support.system import run
from support.waiting import wait_until

SOURCES = ROOT / "Plugins/AccessLibrary"
IDS = itertools.count(1 << 23)
ACCOUNT = "nobody" if os.geteuid() == 0 else None
until = partial(wait_until, interval=0.02)


def message(kind: str, *parts: str | bytes) -> bytes:
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind.encode() + struct.pack("!i", len(body) + 4) + body


def parse(name: str, text: str) -> bytes:
    return message("P", name, text, bytes(2)) + message("S")


def execute(name: str) -> bytes:
    return message("B", "", name, bytes(6)) + message("E", "", bytes(4)) + message("S")


class Client:
    """What the proxy keeps for a client."""

    def __init__(self, name: str = "") -> None:
        self.id, self.name, self.state = next(IDS), name, {b"i": b"", b"s": b"", b"q": b""}


class Server:
    """A connection to the server whose socket is in the current directory."""

    def __init__(self, user: str = "app", is_proxy: bool = True) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(300)
        self.socket.connect(".s.PGSQL.5432")
        self.input, self.owner, self.pending = self.socket.makefile("rb"), None, 1
        self.reports, self.senders, self.parameters, self.notices = {}, [], [], []
        options = ["borealis.proxy", "1"] if is_proxy else []
        self.socket.sendall(message("", struct.pack("!i", 3 << 16), "user", user, "database", "postgres", *options, ""))
        equal((self.receive(), b"i" in self.reports), ("", is_proxy))

    @property
    def pins(self) -> list[str]:
        return self.reports[b"p"][1:].decode().split("\0")[:-1]

    def send(self, client: Client | None, request: str | bytes) -> None:
        data = message("Q", request) if isinstance(request, str) else request
        if client is not self.owner:
            lists = [struct.pack("!i", len(one)) + one for one in client.state.values()]
            change = message("b", struct.pack("!ib", client.id, 0), client.name, *lists)
            data = message("Q", "-- borealis: next client") + change + data
            self.owner, self.pending = client, self.pending + 1
        self.pending += 1
        self.socket.sendall(data)

    def receive(self) -> str:
        """Returns the first value of the last row, or the SQLSTATE of an error."""
        result = ""
        while self.pending:
            try:
                kind, length = struct.unpack("!ci", self.input.read(5))
            except (struct.error, ConnectionResetError):
                return result + " closed"
            body = self.input.read(length - 4)
            self.pending -= kind == b"Z"
            if kind == b"D":
                size = struct.unpack("!i", body[2:6])[0]
                result = "NULL" if size < 0 else body[6 : 6 + size].decode()
            elif kind == b"E":
                result = body.split(b"\0C")[1][:5].decode()
            elif kind == b"N":
                self.notices.append(body.split(b"\0M")[1].split(b"\0")[0].decode())
            elif kind == b"S":
                self.parameters.append(body.decode().split("\0")[:2])
            elif kind == b"A":
                self.senders.append(struct.unpack("!i", body[:4])[0])
            elif kind == b"b":
                self.reports[body[:1]] = body[1:]
                if self.owner and body[:1] in b"sq":
                    self.owner.state[body[:1]] = body[1:]
        return result

    def __call__(self, client: Client | None, request: str | bytes) -> str:
        self.send(client, request)
        return self.receive()


def administer(text: str) -> str:
    return Server("postgres", is_proxy=False)(None, text)


def major_version(programs: Path) -> int:
    return int(run(programs / "postgres", "--version").split()[2].split(".")[0])


def compile_with_headers(programs: Path, *arguments: object) -> None:
    roots = programs.parent / "include", Path("/usr/include/postgresql") / programs.parent.name
    root = next((root for root in roots if (root / "server/postgres.h").exists()), None)
    expect(root, f"The server in {programs} has no headers. Run Tests/install-dependencies.sh postgresql-versions.")
    # A server that was built for an old C library includes this file.
    Path("xlocale.h").touch()
    run(shutil.which("cc") or "clang", *(f"-I{path}" for path in (root / "server", root, SOURCES, ".")), *arguments)


@contextlib.contextmanager
def scratch_directory() -> Iterator[None]:
    """TMPDIR may be too long for a socket's path, or inaccessible to the server's user."""
    before = Path.cwd()
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        if ACCOUNT:
            shutil.chown(directory, ACCOUNT)
        os.chdir(directory)
        try:
            yield
        finally:
            os.chdir(before)


def initialize(programs: Path, library: Path) -> None:
    shutil.copy(library, "library.so")
    Path("library.so").chmod(0o755)
    command = [programs / "initdb", "--no-sync", "--no-locale", "-EUTF8", "-Atrust", "-Upostgres", "template"]
    subprocess.run(command, user=ACCOUNT, check=True, stdout=subprocess.DEVNULL)


@contextlib.contextmanager
def running(programs: Path, *options: str, crashes: int = 0, **variables: str) -> Iterator[None]:
    """Runs a server on a new copy of what `initialize` has created. `variables` are its environment."""
    shutil.rmtree("data", ignore_errors=True)
    run("cp", "-a", "template", "data")
    command = [programs / "postgres", "-Ddata", "-F", "-h", "", "-k", os.getcwd(), "--timezone=UTC", "--autovacuum=off"]
    log, variables = Path("log"), {"LD_PRELOAD": "./library.so"} | variables
    with log.open("w") as file:
        server = subprocess.Popen([*command, *options], user=ACCOUNT, env=variables, stderr=file)
    try:
        until("the server has started", lambda: "ready to accept" in log.read_text() or server.poll() is not None)
        expect(server.poll() is None, f"the server has exited: {log.read_text()}")
        yield
        equal(log.read_text().count("terminated by signal"), crashes)
    except BaseException:
        if server.poll() is None:
            print(log.read_text()[-2000:])
        raise
    finally:
        server.send_signal(signal.SIGQUIT)
        server.wait()
