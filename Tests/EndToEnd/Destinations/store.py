"""A small S3 store on the loopback that checks no signatures, and in which a test can archive objects."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit


class Store(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.archived: set[str] = set()
        self.regions: set[str] = set()
        # The hosts that clients have tried to reach with this server as their proxy.
        self.proxied: list[str] = []
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Store

    def log_message(self, *arguments: object) -> None:
        pass

    def answer(self, status: int, body: bytes = b"") -> None:
        self.wfile.write(f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)

    @property
    def key(self) -> str:
        self.server.regions.add(self.headers["authorization"].split("/")[2])
        return unquote(urlsplit(self.path).path).removeprefix("/backups").lstrip("/")

    def do_CONNECT(self) -> None:
        self.server.proxied.append(self.path)
        self.answer(403)

    def do_PUT(self) -> None:
        body = self.rfile.read(size := int(self.headers["content-length"]))
        if len(body) == size:
            self.server.objects[self.key] = body
            self.server.archived.discard(self.key)
            self.answer(200)

    def do_DELETE(self) -> None:
        self.server.objects.pop(self.key, None)
        self.answer(204)

    def do_GET(self) -> None:
        if not self.key:
            self.answer(200, self.listing().encode())
        elif (body := self.server.objects.get(self.key)) is None:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        elif self.key in self.server.archived:
            self.answer(403, b"<Error><Code>InvalidObjectState</Code></Error>")
        else:
            self.answer(200, body)

    def listing(self) -> str:
        query = {name: values[0] for name, values in parse_qs(urlsplit(self.path).query).items()}
        entries = [
            f"<Contents><Key>{key}</Key><Size>{len(body)}</Size>"
            f"<StorageClass>{'GLACIER' if key in self.server.archived else 'STANDARD'}</StorageClass></Contents>"
            for key, body in sorted(self.server.objects.copy().items())
            if key.startswith(query.get("prefix", "")) and key > query.get("start-after", "")
        ]
        return f"<ListBucketResult>{''.join(entries)}</ListBucketResult>"
