"""PostgreSQL's protocol without a driver, and the small pools that the tests of the proxy share."""

import base64
import contextlib
import hashlib
import hmac
import os
import re
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

import psycopg
from support import places
from support.hosts import Place
from support.places import settle, sql
from support.workload import PASSWORD, USER, add_proxy, connect, value

Reply = tuple[bytes, object]
HEADER = struct.Struct("!ci")


def message(kind: str, *parts: str | bytes) -> bytes:
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind.encode() + struct.pack("!i", len(body) + 4) + body


def arguments(*values: str) -> bytes:
    """The end of a Bind or FunctionCall message, with the arguments and the result as text."""
    encoded = b"".join(struct.pack("!i", len(one)) + one for one in map(str.encode, values))
    return struct.pack("!hh", 0, len(values)) + encoded + b"\0\0"


def parse(name: str, text: str) -> bytes:
    return message("P", name, text, b"\0\0")


def run(name: str, *values: str, rows: int = 0) -> bytes:
    return message("B", "", name, arguments(*values)) + message("E", "", struct.pack("!i", rows))


SYNC = message("S")


class Request(NamedTuple):
    """Messages that are sent at once, and the number of ReadyForQuery messages that answer them."""

    data: bytes
    batches: int = 1

    def __str__(self) -> str:
        words, offset = [], 0
        while offset < len(self.data):
            kind, length = HEADER.unpack_from(self.data, offset)
            body = re.sub(rb"[\0-\x1f]+", b" ", self.data[offset + 5 : offset + 1 + length]).strip()
            words.append((kind + (b"[%s]" % body if body else b"")).decode(errors="replace"))
            offset += 1 + length
        return " ".join(words)


def query(text: str) -> Request:
    return Request(message("Q", text))


def pipeline(*requests: Request) -> Request:
    return Request(b"".join(one.data for one in requests), sum(one.batches for one in requests))


class Session:
    """A connection that libpq has opened, and that the test then uses without a driver."""

    def __init__(self, address: str, database: str = "postgres", name: str = "") -> None:
        self.connection = connect(address, dbname=database, sslmode="disable", application_name=name)
        self.process = struct.pack("!i", self.connection.info.backend_pid)
        self.parameters: dict[bytes, bytes] = {}
        self.socket = socket.socket(fileno=os.dup(self.connection.fileno()))
        self.socket.settimeout(120)
        self.stream = self.socket.makefile("rb")

    def close(self) -> None:
        for one in (self.stream, self.socket, self.connection):
            one.close()

    def ask(self, request: Request) -> list[Reply]:
        self.send(request)
        return self.receive(request.batches)

    def send(self, request: Request) -> None:
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(request.data)

    def receive(self, batches: int = 1) -> list[Reply]:
        """Returns the replies without what differs between any two sessions. The last is `closed` or `timeout` if
        the server does not send them all."""
        replies: list[Reply] = []
        changed: dict[bytes, bytes] = {}
        while batches > 0:
            try:
                kind, length = HEADER.unpack(self.stream.read(5))
                body = self.stream.read(length - 4)
            except (struct.error, ConnectionError, TimeoutError) as error:
                return [*replies, (b"timeout" if isinstance(error, TimeoutError) else b"closed", b"")]
            if kind == b"Z":
                batches -= 1
                for name, text in sorted(changed.items()):
                    if text != self.parameters.get(name, self.connection.pgconn.parameter_status(name)):
                        self.parameters[name] = text
                        replies.append((b"S", name + b"=" + text))
            elif kind == b"S":
                name, text, _ = body.split(b"\0")
                changed[name] = text
                continue
            elif kind in b"EN":
                body = b" ".join(sorted(field for field in body.split(b"\0") if field[:1] in (b"C", b"M")))[1:]
                # A server describes the parameters of a statement before it notices that the result has changed.
                if kind == b"E" and replies and replies[-1][0] == b"t":
                    replies.pop()
            elif kind == b"T":
                # The numbers of tables differ between databases.
                body = re.findall(rb"(?s)([^\0]*)\0.{6}(.{12})", body[2:])
            elif kind == b"A":
                kind, body = b"A" if body[:4] == self.process else b"foreign", body[4:]
            elif kind == b"G":
                # The server has ignored the first Sync, as it does with libpq.
                self.send(Request(message("d", b"7\n") + message("c") + SYNC))
            replies.append((kind, body))
        return replies


def outcome(replies: list[Reply]) -> list[str]:
    """The values of a result with one column, the SQLSTATE of each error, and the loss of the connection."""
    texts = {b"D": slice(6, None), b"E": slice(5)}
    found = [body[texts[kind]] if kind in texts else kind for kind, body in replies if kind in texts or len(kind) > 1]
    return [one.decode() for one in found]


def speed_up_logins(place: Place) -> None:
    """Stores the password with one round of hashing, because asyncpg takes 50 ms for the usual 4,096 rounds."""
    salt = os.urandom(16)
    key = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, 1)
    stored = hashlib.sha256(hmac.digest(key, b"Client Key", "sha256")).digest()
    parts = [base64.b64encode(part).decode() for part in (salt, stored, hmac.digest(key, b"Server Key", "sha256"))]
    sql(place, f"ALTER USER {USER} PASSWORD 'SCRAM-SHA-256$1:{parts[0]}${parts[1]}:{parts[2]}'")


def small_proxy(place: Place, connections: int) -> str:
    """Adds a proxy that has so many server connections for its clients."""
    offered = int(sql(place, "SELECT current_setting('max_connections')::int - 5"))
    return add_proxy(place, "--max-connections-percent", str(-(-100 * (connections + 1) // offered)))


@contextlib.contextmanager
def occupied(address: str, connections: int, database: str = "postgres") -> Iterator[None]:
    """New clients hold so many server connections during the block, which they take from the idle clients."""
    with contextlib.ExitStack() as stack:
        for _ in range(connections):
            value(stack.enter_context(connect(address, dbname=database, autocommit=False)), "SELECT 1")
        yield


def kill_writer(place: Place) -> None:
    """Returns when the writer's sessions have ended, and the cluster has recovered."""
    with connect(places.address(place)) as witness:
        place.ask("chaos", "kill-writer")
        with contextlib.suppress(psycopg.OperationalError):
            witness.execute("SELECT pg_sleep(600)")
    settle(place)
